package run

const (
	short = "Run a command while a lock is held, like flock(1) but across machines"

	long = `Exit status: that of the command (128+n after signal n), or 126 or 127 if it cannot be started.
75: the lock is held. 69: too few nodes can vote. 74: the lock was lost, or --max-hold was reached.
64: wrong arguments or settings.

With several keys, the lock covers all of them or none. "redlock help jobs" explains --min-hold,
--holders and --shared, and "redlock help signals" how the command is started and stopped. In
PowerShell, write '--' in quotes, or it splits an argument such as -p:Mode=Release.

If the nodes have just started, run first waits for up to one --ttl. See "redlock help restarts".`

	examples = `  sh:          redlock run --wait 30s deploy -- sh -c './build && ./install'
               redlock run --exit-held 0 --min-hold 5m --max-hold 1h nightly -- ./report.sh --all
               redlock run -E 0 --min-hold 30s --ttl 5s --max-hold 10m sync -- ./sync.sh # each minute
               redlock run --wait forever worker -- ./worker       # one works, the others stand by
               redlock run --holders 3 --wait 1h exports -- ./export.sh    # three at a time
               redlock run --shared --wait 1h db -- ./job.sh       # any number, but no writer
  PowerShell:  redlock run --min-hold 5m --max-hold 1h nightly '--' powershell -NonInteractive -File report.ps1`
)
