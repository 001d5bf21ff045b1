package run

const (
	short = "Run a command while a lock is held"

	long = `Run a command while a lock on KEY is held, like flock(1), but across machines. With several keys
the lock covers all of them or none.

redlock renews the lock while the command runs, and releases it afterwards. If the nodes do not
renew it, the command gets SIGTERM (on Windows Ctrl-Break) --grace before the lock ends, and is
killed before anybody else can get the lock. If somebody deletes the key, the command is stopped
in the same way, but another one may start meanwhile; --grace 0s kills at once.

Scheduled jobs: a lock is not a calendar. Machines start a job at slightly different times, and a
short job may be over when the last machine starts it. --min-hold 5m keeps the key for 5m from
the start, so the job runs once. Make it longer than the start times differ, and shorter than the
interval between runs. A start in the last second of a hold (the last fifth, below 5s) waits for
its end. If a majority of the nodes restarts empty, it forgets finished jobs. With
--restart-guard strict the job runs once even then: a node has no vote until it has run for
--min-hold.

--max-hold stops a job that hangs, which would otherwise block all later runs. Set it well above
a normal run, and below the interval. Keep --ttl short: it does not limit the job, it
says how long a crashed machine blocks the others.

With --exit-held 0 it is not a failure when another machine has the lock. Such a job keeps the key
for at least 1s, unless it fails or is --shared, or --wait or --min-hold says otherwise. A skip is
silent only if another machine runs the job or has run it; any other is reported on stderr. To wait
for readers of db and still run once, give the job a key of its own:

    redlock run --exit-held 0 --min-hold 5m --max-hold 2h --pass-nodes cleanup -- \
        redlock run --wait 1h db -- ./cleanup

With --holders 3, up to three commands run at a time. Each finds a number that it has alone, 0, 1
or 2, in REDLOCK_PERMIT. Use the same --holders everywhere, because the largest is the limit.

With --shared, the command is a reader. Any number of readers run at a time, but none beside a
writer, which is a command without --shared. Once a writer waits (--wait), new readers wait behind
it or are refused. But a writer of several keys waits for one at a time, so readers of the others
can keep it out indefinitely. A reader has one key, and cannot have --holders, --fence or
--min-hold.

The command inherits stdin, stdout, stderr and the terminal. It finds REDLOCK_KEY (the first key),
REDLOCK_TOKEN and, with --fence, REDLOCK_FENCE in its environment. It does not find REDLOCK_NODES
and the password, unless you give --pass-nodes.

Signals to redlock are passed on. After SIGTERM, SIGINT and SIGQUIT the lock is released when the
command and all that it started have ended; --grace after the command, the rest is killed.
While it waits for the lock without a terminal, redlock ignores SIGHUP, SIGUSR1 and SIGUSR2.

If redlock is killed or stopped, a second process (lock-keeper) kills the command and all that it
started. If the keeper is killed, redlock does the same. If both are killed at once, processes
can run on without the lock. When the command ends by itself, its background processes run
on without the lock. On Windows they end with it, and the command survives a killed keeper.
Processes started through WMI escape, and reportedly so do children of the MSIX build of pwsh.

Exit status: that of the command, or 128+n if signal n ended it; 126 or 127 if it cannot be
started. 75: somebody else has the lock. 69: too few nodes answered, or may vote. 74: the command
reached --max-hold, or the lock was lost while it ran, even if only the release finds that out.
64: wrong arguments or settings. A release that too few nodes confirm is reported, but does not
change the status.`

	examples = `  sh:          redlock run --exit-held 0 --min-hold 5m --max-hold 1h nightly -- ./report.sh --all
               redlock run --exit-held 0 --min-hold 30s --max-hold 50s sync -- ./sync.sh # each minute
               redlock run --wait forever worker -- ./worker       # one works, the others stand by
               redlock run --holders 3 --wait 1h exports -- ./export.sh    # three at a time
               redlock run --shared --wait 1h db -- ./job.sh       # any number, but no writer
               redlock run --wait 30s deploy -- sh -c './build && ./install'
  PowerShell:  redlock run --min-hold 5m --max-hold 1h nightly -- powershell -NonInteractive -File report.ps1`
)
