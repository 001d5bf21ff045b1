package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// topic is a page of redlock help that belongs to no command. scripts/manpages makes a man page of each.
type topic struct{ name, short, text string }

var topics = []topic{
	{"config", "Nodes, passwords and the config file", configTopic},
	{"jobs", "Scheduled jobs, several holders and readers", jobsTopic},
	{"signals", "How run starts and stops its command", signalsTopic},
	{"restarts", "Why a node has no vote after its start", restartsTopic},
}

func listTopics() string {
	var b strings.Builder
	b.WriteString("More help:\n")
	for _, t := range topics {
		fmt.Fprintf(&b, "  redlock help %-10s%s\n", t.name, t.short)
	}
	return b.String()
}

// addTopics makes cobra's command help show the topics too. It also makes it refuse a misspelled command, for which
// cobra would print the general help.
func addTopics(help *cobra.Command) {
	helpOnCommand := help.Run
	help.Run = nil
	help.RunE = func(c *cobra.Command, args []string) error {
		for _, t := range topics {
			if len(args) > 0 && args[0] == t.name {
				_, err := fmt.Fprintf(c.OutOrStdout(), "%s.\n\n%s\n", t.short, t.text)
				return err
			}
		}
		about, rest, err := c.Root().Find(args)
		if err == nil && about.HasSubCommands() && len(rest) > 0 {
			return unknownCommand(about, rest[:1])
		}
		helpOnCommand(c, args)
		return nil
	}
}

const configTopic = `Nodes are host:port, unix:///path/to/socket, or URLs like redis://user@host:port/database, with
rediss:// for TLS. A Sentinel set or a Cluster is one node, with rediss+ for TLS:

    redis+sentinel://host:26379?master_name=NAME&addr=host2:26379
    redis+cluster://host:7000?addr=host2:7000

A URL's scheme, login and database apply only to its own node, so repeat them for each node.
rediss://a,b,c and a,b,c/2 are refused. Stop all clients before you change a node's database.
The parameters of go-redis for pools, timeouts, retries and the protocol are accepted and ignored.
host:port?gate=last, or gate=last in a URL, keeps waiting lists off a distant node. All clients of
a key must mark the same nodes, and fewer than half of them.
Give --nodes or REDLOCK_NODES one list, with commas and without blanks, or use a config file:

    nodes: [10.0.0.1:6379, 10.0.0.2:6379, 10.0.0.3:6379]
    # All others are optional:
    username: locks
    password: '…'               # then only you should be able to read the file: chmod 600
    cacert: /etc/redlock/ca.pem # TLS; also cert, key, sni, insecure and tls, like the flags
    prefix: "app1:"             # like --prefix; also node-timeout, max-ttl and restart-guard

The config file is --config, $REDLOCK_CONFIG, ~/.config/redlock/config.yaml or
/etc/redlock/config.yaml, in that order. $XDG_CONFIG_HOME replaces ~/.config, but on macOS
~/Library/Application Support does. On Windows, the last two are %AppData%\redlock\config.yaml and
%ProgramData%\redlock\config.yaml. A flag comes before the environment, and that before the file.
Files may have 4 MiB, in UTF-8 or in UTF-16 with a byte order mark, with any line endings. Values
are used literally: variables like ${APP} are not expanded, and are refused in the prefix.
redlock reads only the variables that its help names. Another one that is named like a flag gets a
warning, or status 64 if ignoring it is unsafe, as with REDLOCK_PREFIX or REDLOCK_RESTART_GUARD.

The password comes from REDLOCK_PASSWORD, from the file that REDLOCK_PASSWORD_FILE names, from
REDLOCK_NODES or from the config file. --nodes takes none: every user of a machine can read command
lines. The user's name comes from REDLOCK_USERNAME, from the URLs or from the config file.

In a Sentinel set, that login is for the primary. The Sentinels have their own: the variables
REDLOCK_SENTINEL_USERNAME, REDLOCK_SENTINEL_PASSWORD and REDLOCK_SENTINEL_PASSWORD_FILE, or the
settings sentinel-username and sentinel-password.

Password files, the two password settings, and the files of cacert, cert and key are read again for
each new connection, so they can change while redlock runs. The old secret stays in use while a
file is missing or half written, or a server refuses the new password. Everything else is read
once, including the nodes and any password in their URLs.`

const restartsTopic = `A node that has just started may have forgotten locks that are still held, and no client can tell
it from a new one. So it has no vote until it has run for one --ttl, or for --max-ttl if that is
set. After a failover, that time counts from the promotion. If the other nodes are a majority,
you notice nothing. But after a single server or most nodes have started, new locks pause for that
long.

run and acquire wait for a pause that they find at their start, if it ends within 105s. That covers
a TTL of 100s. They say so on stderr, and wait even with -n; the time of --wait counts from the
pause's end. For a longer pause, or a restart while they wait, they need a --wait that is long
enough, or they exit with 69.

If you know that no held lock was lost, redlock intact ends a pause; see its help. In a test that
has just started its server, and never in a start script, this line does the same, except in a
Cluster:

    redis-cli INFO replication | redis-cli -e -x SET redlock-greeting-intact

A scheduled job waits only if the pause ends within a quarter of its --min-hold, because a later
start could repeat the job. So give it a --min-hold of five times --ttl, or more. Otherwise it may
exit with 69 in the pause, as may a run with only --exit-held 0. A job waits in silence, except at
a terminal or with -v.

--restart-guard changes these rules:

    auto    the default, as described above
    strict  waits only with --wait, or in a job's retries. A node also has no vote until it has run
            for --min-hold, so a job runs once even if the nodes forget that it has finished.
    brief   pauses for 2s, in which each redlock run restores its lock. A second client can then
            get the lock of a run that is paused or cut off, and any lock of redlock acquire.
    off     never pauses, so any restart can give a lock to a second client. Use it only in tests.`

const jobsTopic = `To run a scheduled job on one machine, give it these three flags on every machine:

    redlock run --exit-held 0 --min-hold 5m --max-hold 1h nightly -- ./report.sh

--min-hold keeps the key for 5m from the start, so that a machine that starts late skips the job,
even if it has failed. Keep it below the interval between runs. --max-hold stops a job that hangs,
so make it longer than any normal run; starts during a run are skipped. --exit-held 0 makes a skip
a success. In an outage, redlock retries for 10s, or until 10s after restarted nodes may vote
again, but at most for a quarter of --min-hold; -n limits the retries to 2s. To outlast a restart
of a single server, --min-hold must be about five times --ttl. See "redlock help restarts".

Your shell carries out &&, | and > even after a skip, so "-- dump >file" would empty the file. Put
them inside the job: -- bash -o pipefail -c 'dump | gzip >file'

Give each job a key of its own. If the job needs a key that others use too, lock it inside the job.
The inner run inherits no flags, so repeat those for the nodes, such as --config and --prefix:

    redlock run --exit-held 0 --min-hold 5m --max-hold 2h --pass-nodes cleanup -- \
        redlock run --wait 1h db -- ./cleanup

--holders 3 runs up to three commands at a time; use the same number everywhere. --shared runs any
number of commands at a time, but none beside a command without --shared. --min-hold applies to
each holder separately, and not to readers. Readers can starve a writer of several keys, so nest
one run for each key, with --pass-nodes and always in the same order.

All words before the first -- are keys. If any but the first looks like a program, a path to one,
"exec" or "run", redlock suspects a missing -- and exits with 64. Machines have different programs,
so add --several-keys to every line that is meant to lock several keys.

docs/jobs.md has the details, and examples for cron, systemd and Kubernetes.`

const signalsTopic = `The command inherits stdin, stdout, stderr and the terminal. It finds REDLOCK_KEY (the first key),
REDLOCK_TOKEN and, with --fence, REDLOCK_FENCE in its environment. It does not find REDLOCK_NODES
and the passwords, unless you give --pass-nodes. If one run is inside another, REDLOCK_OUTER_TOKENS
has the tokens of the outer locks, but the outer REDLOCK_FENCE and REDLOCK_PERMIT are not passed
on. The inner run inherits no flags, so repeat those for the nodes. If the outer run has TLS
settings, it sets REDLOCK_OUTER_TLS, and the inner one refuses to send a password unencrypted to a
bare host:port. Write redis:// if you want that.

redlock renews the lock while the command runs, and releases it afterwards. If the nodes do not
renew it, the command gets SIGTERM (on Windows Ctrl-Break) --grace before the lock ends, and is
killed before another client can get the lock. If the key is deleted, the command is stopped in the
same way, but another one may start meanwhile; --grace 0s kills it immediately. Both exit with 74,
as does a loss that only the release finds. A release that too few nodes confirm is reported, but
does not change the exit status.

Signals to redlock are passed on to the command's process group. The exceptions are KILL, STOP,
CHLD and PIPE, and those of Go's runtime: URG, PROF, ILL, TRAP, BUS, FPE, SEGV, SYS and 32 to 34.
TTIN and TTOU go only to the command itself, which is continued if they stop it.
At a terminal, CONT, TTIN and TTOU serve the shell's job control instead. These three and TSTP
are not passed on if they arrive while the command is being started.

TERM, INT, QUIT and ABRT ask the command to end. Once it has exited, the processes that it started
have --grace, at least 1s, before they are killed and the lock is released. These four also end a
wait for the lock, as do HUP, USR1 and USR2 at a terminal. Other signals are ignored during the
wait, and a standby that has just taken over gives its command 250ms to start before it passes them
on.
On Linux, a process with a group and an environment of its own, as under "su -", gets TERM only
when its own parent has ended, and usually only after the command's group has ended too. If that
parent has passed TERM on without waiting for the process, this is its second.

At a terminal, Ctrl-C also stops the script that has called redlock: the lock is released, the
script gets INT, and redlock dies of it. Ctrl-\ reaches the script in the same way. Neither happens
if the command handles the key and exits with 0, or is an interactive shell on Linux. A shell
in the command's process group notices the keys, and takes any INT or QUIT to that group for one,
unless the command ends with 124 or by KILL, as timeout does. So add --foreground to
"timeout --preserve-status -s INT".

With --single-child, only the command gets the signals, so a worker can let its tasks finish. The
processes that remain when it exits always get TERM, and --grace as above. A lost lock, --max-hold,
TSTP, CONT and the keys of a terminal still reach all processes. On Windows, Ctrl-Break always
reaches the whole group, and the remaining processes are killed at once.

If redlock is killed, or stays stopped until the lock ends, a second process (lock-keeper) kills
the command and its processes. If the keeper is killed, redlock does the same and exits with 137.
docs/limits.md says when processes escape, for example if both are killed at once.

If the command dies of a signal other than INT, QUIT and PIPE, or exits with 129, 137 or 143, it
counts as killed. Its processes then get TERM and --grace, even its daemons, and redlock says so.

When the command ends by itself, the lock is kept until its process group is empty, unless you give
--close. On Linux, it is also kept for processes with a group of their own, as under timeout.
Daemons that call setsid are neither awaited nor stopped. TERM, INT, QUIT and ABRT end that wait:
the processes get TERM and --grace, and the status is 128+n unless the command failed.

On Windows, redlock waits for daemons too, and the command survives a killed keeper.
Processes started through WMI escape, and reportedly so do children of the MSIX build of pwsh.`
