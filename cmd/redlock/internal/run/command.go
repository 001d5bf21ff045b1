package run

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/phrase"
)

const (
	defaultTTL = 20 * time.Second
	minTTL     = time.Second // below it, starting and ending processes takes too large a part of it
	shortHold  = time.Second // --min-hold of scheduled jobs: machines begin the same minute within it
)

// run is one `redlock run`.
type run struct {
	cli.Request
	app     *cli.App
	nodes   cli.Settings
	outer   cli.Outer
	locker  *redlock.Locker
	command []string

	messages *printer                            // for people
	attempt  atomic.Pointer[redlock.AttemptInfo] // the last one

	detached  bool // none of the standard streams was a terminal at the start
	granted   time.Time
	keptUntil time.Time     // the end of minHold
	linger    time.Duration // how long Close may take to bring the hold to the last nodes

	maxHold   time.Duration
	minHold   time.Duration
	scheduled bool // minHold is shortHold because nobody chose it
	retries   bool // an outage is retried as with redlock.Scheduled
	grace     time.Duration
	verbose   bool
	passNodes bool
	nonblock  bool
	exclusive bool

	singleChild bool
	close       bool
	severalKeys bool

	exitHeld, exitNoQuorum, exitLost int
}

// Command is `redlock run`.
func Command(a *cli.App) *cobra.Command {
	r := &run{app: a}
	return r.cobraCommand()
}

// cobraCommand returns the command whose flags fill in r.
func (r *run) cobraCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "run [flags] KEY… -- command args…",
		Short:   short,
		Long:    long,
		Example: examples,
		Args:    r.arguments,
		RunE:    func(*cobra.Command, []string) error { return r.execute() },
	}
	flags := c.Flags()
	flags.DurationVar(&r.TTL, "ttl", defaultTTL, "how long the lock lasts without a renewal, at least 1s")
	flags.VarP(&r.Wait, "wait", "w", "how long to wait for the lock: a `time`, or forever; also --timeout")
	flags.BoolVarP(&r.nonblock, "nonblock", "n", false, "do not wait for a holder (the default)")
	flags.BoolVarP(&r.exclusive, "exclusive", "x", false, "keep out readers and other exclusive holders (the default); also -e")
	flags.BoolVarP(&r.exclusive, "e", "e", false, "") // pflag has one letter for each flag, and flock has two
	flags.Lookup("e").Hidden = true
	r.Register(c)
	flags.DurationVar(&r.minHold, "min-hold", 0, "keep the key this long from the start, even if the command ends sooner")
	flags.DurationVar(&r.maxHold, "max-hold", 0, "stop the command and end the lock within this `time` (default: no limit)")
	flags.DurationVar(&r.grace, "grace", 0, "`time` from asking the command to stop until killing it, at most ttl/3 "+
		"(default ttl/4)")
	flags.BoolVar(&r.singleChild, "single-child", false, "pass signals only to the command, not to the processes it starts")
	flags.BoolVarP(&r.close, "close", "o", false, "release the lock when the command ends, and let its background processes run on")
	flags.BoolVar(&r.severalKeys, "several-keys", false, "take all words before -- for keys, even those that look like a command")
	flags.BoolVar(&r.Fence, "fence", false, "set REDLOCK_FENCE to a number that grows with each lock on the key")
	flags.BoolVar(&r.passNodes, "pass-nodes", false,
		"leave REDLOCK_NODES and the password in the command's environment")
	flags.BoolVarP(&r.verbose, "verbose", "v", false,
		"say what is waited for, who holds it, and what becomes of the lock")
	flags.IntVarP(&r.exitHeld, "exit-held", "E", cli.ExitHeld, "exit `status` if the lock is held; also --conflict-exit-code")
	flags.IntVar(&r.exitNoQuorum, "exit-no-quorum", cli.ExitNoQuorum, "exit `status` if too few nodes can vote")
	flags.IntVar(&r.exitLost, "exit-lost", cli.ExitLost, "exit `status` if the lock was lost while the command ran")
	flags.SetNormalizeFunc(cli.AcceptFlocksNames)
	return c
}

// arguments checks the command line, and fills in defaults.
func (r *run) arguments(c *cobra.Command, args []string) error {
	keys := c.ArgsLenAtDash()
	switch {
	case keys < 0:
		return cli.UsageError(c, "the command must follow after --: "+c.UseLine())
	case keys == 0:
		return cli.UsageError(c, "a key is missing before --: "+c.UseLine())
	case len(args) == keys:
		return cli.UsageError(c, "the command is missing after --: "+c.UseLine())
	}
	r.Keys, r.command = args[:keys], args[keys:]
	if err := cmp.Or(r.CheckShared(), r.settings(c.Flags().Changed)); err != nil {
		return cli.UsageError(c, err.Error())
	}
	return cmp.Or(cli.CheckKeys(c, r.Keys), r.CheckHolders(c), r.checkDashes(c))
}

func (r *run) settings(given func(flag string) bool) error {
	if r.maxHold != 0 && !given("ttl") {
		r.TTL = min(r.TTL, r.maxHold)
	}
	if !given("grace") {
		r.grace = r.TTL / 4
	}
	r.retries = r.minHold > 0 && !r.nonblock && !given("wait")
	if r.exitHeld == 0 && !r.Wait.IsOn() && !given("min-hold") && !r.Shared {
		r.minHold, r.scheduled = shortHold, true
	}
	switch {
	case r.nonblock && r.Wait.IsOn():
		return errors.New("give either --nonblock or --wait")
	case r.exclusive && r.Permits() > 1:
		return errors.New("give either --exclusive or --holders")
	case r.close && r.singleChild:
		return errors.New("give either --close, which lets background processes run on, or --single-child, which ends them")
	case r.Shared && r.exclusive:
		return errors.New("give either --shared or --exclusive")
	case r.Shared && r.minHold != 0:
		return errors.New("give either --shared or --min-hold: a reader cannot keep other readers out")
	case r.maxHold < 0 || r.maxHold != 0 && r.maxHold < minTTL:
		return fmt.Errorf("--max-hold %v is below %v", phrase.Duration(r.maxHold), minTTL)
	case r.TTL < minTTL:
		return fmt.Errorf("--ttl %v is below %v", phrase.Duration(r.TTL), minTTL)
	case r.maxHold != 0 && r.maxHold < r.TTL:
		return fmt.Errorf("--max-hold %v is below --ttl %v", phrase.Duration(r.maxHold), phrase.Duration(r.TTL))
	case r.minHold < 0:
		return fmt.Errorf("--min-hold %v is below 0s", phrase.Duration(r.minHold))
	case r.grace < 0 || r.grace > r.TTL/3:
		return fmt.Errorf("--grace %v is outside 0s … %v, a third of the ttl", phrase.Duration(r.grace), round(r.TTL/3))
	}
	for flag, status := range map[string]int{"held": r.exitHeld, "no-quorum": r.exitNoQuorum, "lost": r.exitLost} {
		if status < 0 || status > 255 {
			return fmt.Errorf("--exit-%s %d is outside 0 … 255", flag, status)
		}
	}
	return nil
}

func (r *run) options() []redlock.AcquireOption {
	options := append(r.AcquireOptions(), redlock.AutoRenew())
	if r.maxHold != 0 {
		options = append(options, redlock.MaxHold(r.maxHold))
	}
	if r.minHold != 0 {
		options = append(options, redlock.MinHold(r.minHold))
	}
	return options
}
