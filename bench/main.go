// Command bench measures the cost of a lock on a quorum: on your own nodes, or on nodes it starts.
//
//	go run ./bench                     five servers on this machine; a few seconds
//	go run ./bench -spawn 5 -c 64      64 callers
//	go run ./bench -nodes a:6379,b:6379,c:6379 -c 64 -d 30s
//	go run ./bench -config /etc/redlock/config.yaml
//
// Without redis-server, memurai or valkey-server the nodes run inside the process.
//
// Each caller acquires, renews and releases keys of its own, over and over. Meanwhile every node
// gets pings over a connection of its own, and so does every primary of a Cluster. The output compares
// an acquire with the floor: the round trip to the slowest node needed for a quorum.
//
// A caller starts its next cycle when the last one is over. With -rate cycles start on schedule
// and count from it, so a stall shows in every cycle that it delays. With -contend callers wait for
// each other. -fault causes outages of started nodes, and -rtt puts them at a distance.
//
// -sweep measures with more and more callers, nodes or distance. -json prints one document instead
// of the table: type Result or SweepResult of internal/result. -report writes a page with charts.
// bench compare a.json b.json prints the runs in two files side by side, with a ratio
// where chance cannot explain it.
//
// Exit status: 0 measured; 1 no lock, no nodes, or a file not written; 2 wrong flags or
// settings; 130 interrupted. An interrupted run prints its figures, marks them as partial, and
// writes its files. A second Ctrl-C ends the command at once, and still stops the started servers.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/bench/internal/faults"
	"github.com/redlock-go/redlock/bench/internal/load"
	"github.com/redlock-go/redlock/bench/internal/nodes"
	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/settings"
	"github.com/redlock-go/redlock/bench/internal/show"
	"github.com/redlock-go/redlock/bench/internal/units"
	"github.com/redlock-go/redlock/internal/config"
	"github.com/redlock-go/redlock/internal/config/textfile"
	"github.com/redlock-go/redlock/internal/phrase"
)

const (
	exitMeasured    = 0
	exitNothing     = 1
	exitUsage       = 2
	exitInterrupted = 130
)

func init() { phrase.Choose(phrase.Bench) }

func main() {
	logging.Disable() // go-redis prints every failed dial; here failures are counted and shown
	ctx, cancel := context.WithCancel(context.Background())
	c := &command{stdout: os.Stdout, stderr: os.Stderr}
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // by nohup
		signal.Notify(signals, syscall.SIGHUP)
	}
	// Ctrl-C also ends the other programs of a pipeline, and the files must be written all the same.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	go func() {
		<-signals
		cancel()
		<-signals
		c.abandon()
		os.Exit(exitInterrupted)
	}()
	os.Exit(c.run(ctx, os.Args[1:]))
}

// command is one run of the tool.
type command struct {
	stdout, stderr io.Writer
	options        []redlock.Option          // of the Lockers, beside those that flags set
	nodes          atomic.Pointer[nodes.Set] // set while there are nodes to stop
	total          *result.Recorder          // what all callers recorded, once measured
	sweep          sweepProgress
	told           []string // the classes of failures that were shown while the load ran
}

// abandon stops the nodes without waiting for the callers.
func (c *command) abandon() {
	if set := c.nodes.Load(); set != nil {
		_ = set.Stop() // nobody is left to tell
	}
}

// run is the whole command: it measures until the duration or ctx ends, prints and returns the exit status.
func (c *command) run(ctx context.Context, args []string) int {
	if len(args) > 0 && args[0] == "compare" {
		if err := settings.RefuseStrayLogins(new(flag.FlagSet), args); err != nil {
			c.complain(err)
			return exitUsage
		}
		return c.compare(args[1:])
	}
	s, err := settings.Parse(args)
	for _, notice := range s.Notices {
		c.complain(errors.New(notice))
	}
	switch {
	case errors.Is(err, flag.ErrHelp):
		fmt.Fprint(c.stdout, settings.Usage())
		return exitMeasured
	case err != nil:
		c.complain(err)
		return exitUsage
	}
	if err := checkOutputs(s.Outputs); err != nil {
		c.complain(err)
		return exitNothing
	}
	if s.Sweep != "" {
		return c.runSweep(ctx, s)
	}
	r, err := c.measure(ctx, s)
	var missing []error
	if err == nil {
		err = c.print(s, r)
		missing = writeOutputs(s.Outputs, r, c.total)
	}
	for _, m := range missing {
		c.complain(m)
	}
	if err != nil {
		c.complain(err)
		return statusOf(err)
	}
	switch {
	case r.Partial:
		c.complain(fmt.Errorf("interrupted after %s of %s: the result is partial", units.Time(r.MeasuredMs),
			units.Time(r.Inputs.DurationMs)))
		return exitInterrupted
	case r.Locks() == 0 && r.FirstFailure().Err == nil:
		c.complain(errors.New("no cycle began and ended within the measured time: measure for longer (-d)"))
		return exitNothing
	case r.Locks() == 0:
		c.complain(fmt.Errorf("no lock could be taken; %d of %d nodes answered pings, %d needed: %w",
			r.Answering(), len(r.Nodes), r.Quorum, s.Config.Explain(r.FirstFailure().Err)))
		return exitNothing
	case len(missing) > 0:
		return exitNothing
	}
	return exitMeasured
}

// statusOf returns the exit status for an error that left nothing to print.
func statusOf(err error) int {
	if isOfConfig(err) {
		return exitUsage
	}
	return exitNothing
}

func isOfConfig(err error) bool {
	_, is := errors.AsType[*config.Error](err)
	return is
}

// firstOfItsClass returns a line about a failure, or "" if one of its class has been shown. Callers that share keys without
// waiting are meant to be refused.
func (c *command) firstOfItsClass(s settings.Settings, err error, inWarmUp bool) string {
	class := result.ClassOf(err)
	isMeant := errors.Is(err, redlock.ErrHeld) && s.Keys < s.Callers && s.Wait == 0
	if isMeant || slices.Contains(c.told, class) {
		return ""
	}
	c.told = append(c.told, class)
	if inWarmUp {
		class += ", in the warm-up"
	}
	return fmt.Sprintf("bench: first failure (%s): %s", class, textfile.Printable(s.Config.Explain(err).Error()))
}

// measure sets up the nodes, runs the load on them and takes them down again.
func (c *command) measure(ctx context.Context, s settings.Settings) (r *result.Result, err error) {
	err = c.onNodes(s, func(set *nodes.Set) (err error) {
		r, err = c.measureOn(ctx, s, set)
		return err
	})
	return r, err
}

func (c *command) onNodes(s settings.Settings, use func(*nodes.Set) error) error {
	set, err := nodes.Open(s.Nodes())
	if err != nil {
		return err
	}
	c.nodes.Store(set)
	defer func() {
		c.complain(set.Stop())
		c.nodes.Store(nil)
	}()
	return use(set)
}

// measureOn runs the load.
func (c *command) measureOn(ctx context.Context, s settings.Settings, set *nodes.Set) (*result.Result, error) {
	layout := nodes.ListClusters(ctx, set)
	l, err := load.Open(ctx, set.Config(), layout, s, c.onWait, c.options...)
	if err != nil {
		return nil, err
	}
	stopProbes := nodes.StartProbes(set, layout, l.From, s.Duration)
	progress := load.Progress{Out: c.stderr, Prefix: c.sweep.text, Tell: func(err error, inWarmUp bool) string {
		return c.firstOfItsClass(s, err, inWarmUp)
	}}
	stopProgress := progress.Start(l)
	faults := faults.Start(set.Spawned, s.Faults, l.From)
	l.Run(ctx)
	partial := ctx.Err() != nil
	spans := faults.Stop() // before anything that needs the nodes to answer
	stopProgress()
	pinged := stopProbes()
	if !partial { // a second Ctrl-C stops them while this goes on
		c.complain(set.Died())
	}
	l.TryVotes()
	c.complain(l.Close()) // what was measured stands
	r := l.Result(s, set.Kind, pinged, partial)
	r.Faults = spans
	c.total = l.Total()
	return r, nil
}

// onWait tells of a wait for young nodes.
func (c *command) onWait(wait time.Duration) {
	c.sweep.leaveOut(wait)
	c.complain(fmt.Errorf("waiting %s before measuring, until the nodes have run for a ttl: they have just started or failed over, "+
		"and may have forgotten locks that are still held", units.Short(wait.Round(time.Second))))
}

func (c *command) print(s settings.Settings, r *result.Result) error {
	return c.printFigures(r.Partial, func(w io.Writer) error {
		if s.JSON {
			return result.WriteJSON(w, r)
		}
		return show.WriteTable(w, r)
	})
}

// printFigures writes to standard output. If an interrupt has ended its reader, it writes to standard error instead.
func (c *command) printFigures(interrupted bool, write func(io.Writer) error) error {
	err := write(c.stdout)
	if err != nil && interrupted {
		c.complain(fmt.Errorf("%w; here are the figures", err))
		_ = write(c.stderr) // it may lead to the same reader
		return nil
	}
	return err
}

func (c *command) complain(err error) {
	if err == nil {
		return
	}
	lines := strings.Split(err.Error(), "\n")
	for i, line := range lines {
		lines[i] = textfile.Printable(line)
	}
	_, _ = fmt.Fprintln(c.stderr, "bench:", strings.Join(lines, "\n"))
}
