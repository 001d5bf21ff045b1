package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/redlock-go/redlock/bench/internal/nodes"
	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/settings"
	"github.com/redlock-go/redlock/bench/internal/show"
	"github.com/redlock-go/redlock/bench/internal/units"
)

// runSweep is the whole command with -sweep.
func (c *command) runSweep(ctx context.Context, s settings.Settings) int {
	swept, err := c.measureSweep(ctx, s)
	c.complain(err)
	if err != nil && len(swept.Sweep.Runs) == 0 {
		return statusOf(err)
	}
	printErr, missing := c.printSweep(s, swept), writeSweepOutputs(s.Outputs, swept)
	c.complain(printErr)
	c.complain(missing)
	switch {
	case err == nil && printErr == nil && swept.Partial: // as of a single run, where a missing file comes second
		c.complain(fmt.Errorf("interrupted with %d of %d runs measured, at least in part: the sweep is partial",
			len(swept.Sweep.Runs), c.sweep.steps))
		return exitInterrupted
	case swept.Sweep.Locks() == 0:
		c.complain(fmt.Errorf("no lock could be taken in any run: %w", s.Config.Explain(swept.Sweep.Runs[0].FirstFailure().Err)))
		return exitNothing
	case err != nil, printErr != nil, missing != nil:
		return exitNothing
	}
	return exitMeasured
}

// measureSweep runs the load at each step, all steps several times over, until ctx ends. After an
// error it also returns the runs measured so far.
func (c *command) measureSweep(ctx context.Context, s settings.Settings) (*result.SweepResult, error) {
	swept := &result.SweepResult{
		Tool: "redlock-bench", Format: result.Format,
		Sweep: result.Sweep{Over: s.Sweep, Runs: []*result.Result{}},
	}
	c.sweep = sweepProgress{steps: s.Runs * len(result.Steps(s.Sweep)), each: s.WarmUp() + s.Duration}
	measure := func(set *nodes.Set, step result.Step) error {
		if step.RTT > 0 {
			set.SetRTT(step.RTT)
		}
		c.sweep.next(time.Now())
		r, err := c.measureOn(ctx, s.At(step), set)
		if err == nil && (!r.Partial || r.MeasuredMs > 0) { // an interrupted warm-up measured nothing
			swept.Sweep.Runs = append(swept.Sweep.Runs, r)
			_, _ = fmt.Fprintln(c.stderr, c.sweep.text(time.Now())+show.SweepRow(step, r))
		}
		return err
	}
	all := func(measure func(result.Step) error) error {
		for range s.Runs {
			for _, step := range result.Steps(s.Sweep) {
				if ctx.Err() != nil {
					return nil
				}
				if err := measure(step); err != nil {
					return err
				}
			}
		}
		return nil
	}
	var err error
	if s.Sweep == result.OverNodes { // other sweeps keep their nodes
		err = all(func(step result.Step) error {
			return c.onNodes(s.At(step), func(set *nodes.Set) error { return measure(set, step) })
		})
	} else {
		err = c.onNodes(s.At(result.Steps(s.Sweep)[0]), func(set *nodes.Set) error {
			return all(func(step result.Step) error { return measure(set, step) })
		})
	}
	swept.Partial = ctx.Err() != nil
	return swept, err
}

func (c *command) printSweep(s settings.Settings, swept *result.SweepResult) error {
	return c.printFigures(swept.Partial, func(w io.Writer) error {
		if s.JSON {
			return result.WriteJSON(w, swept)
		}
		return show.WriteSweepTable(w, swept)
	})
}

// sweepProgress is how far a sweep has come. The zero value stands for a single run, and has no text.
type sweepProgress struct {
	step, steps  int
	each         time.Duration // as planned at first, then the mean of the steps so far
	first, begun time.Time     // when the first and the current step began
}

func (p *sweepProgress) next(now time.Time) {
	if p.step == 0 {
		p.first = now
	} else {
		p.each = now.Sub(p.first) / time.Duration(p.step)
	}
	p.step, p.begun = p.step+1, now
}

// leaveOut keeps a wait in the current step out of the estimate, because the later steps do not repeat it.
func (p *sweepProgress) leaveOut(wait time.Duration) {
	p.first, p.begun = p.first.Add(wait), p.begun.Add(wait)
}

func (p *sweepProgress) text(now time.Time) string {
	if p.steps == 0 {
		return ""
	}
	left := time.Duration(p.steps-p.step)*p.each + max(p.each-now.Sub(p.begun), 0)
	return fmt.Sprintf("step %d of %d, %s left; ", p.step, p.steps, units.Short(left.Round(time.Second)))
}
