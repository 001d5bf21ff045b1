package result

import (
	"slices"
	"time"
)

// What can grow in a sweep. Over round trips, each of them is measured with several numbers of callers.
const OverCallers, OverNodes, OverRTTs = "callers", "nodes", "rtt"

// SweepResult is the whole outcome of a sweep: -json prints it as it stands.
type SweepResult struct {
	Tool    string `json:"tool"`    // "redlock-bench"
	Format  int    `json:"format"`  // as of a single result; those have no field sweep
	Partial bool   `json:"partial"` // interrupted before the last run was over
	Sweep   Sweep  `json:"sweep"`
}

// Sweep is the same workload with something growing from run to run.
type Sweep struct {
	Over string    `json:"over"` // "callers", "nodes" or "rtt"
	Runs []*Result `json:"runs"` // each step once, then each step again, and so on
}

// Step is one place of a sweep. A zero field is as the other flags say.
type Step struct {
	Nodes   int
	Callers int
	RTT     time.Duration // of all nodes
}

// Steps are the places of a sweep, in growing order.
func Steps(over string) []Step {
	var steps []Step
	switch over {
	case OverCallers:
		for _, callers := range []int{1, 4, 16, 64, 256, 1024, 4096} {
			steps = append(steps, Step{Callers: callers})
		}
	case OverNodes:
		for _, nodes := range []int{1, 3, 5, 7, 9} {
			steps = append(steps, Step{Nodes: nodes})
		}
	case OverRTTs:
		for _, millis := range []time.Duration{1, 5, 20, 50} {
			for _, callers := range []int{1, 16, 256, 4096} {
				steps = append(steps, Step{Callers: callers, RTT: millis * time.Millisecond})
			}
		}
	}
	return steps
}

// StepOf is the place of a run.
func (s Sweep) StepOf(r *Result) Step {
	switch {
	case s.Over == OverNodes:
		return Step{Nodes: len(r.Nodes)}
	case s.Over == OverRTTs && len(r.Nodes) > 0:
		return Step{Callers: r.Inputs.Callers, RTT: time.Duration(r.Nodes[0].RTTMs * 1e6)}
	}
	return Step{Callers: r.Inputs.Callers}
}

// Point is a step with its runs.
type Point struct {
	Step
	Runs []*Result
}

// Points are the measured steps, in the order of their first runs.
func (s Sweep) Points() []Point {
	var points []Point
	for _, r := range s.Runs {
		step := s.StepOf(r)
		i := slices.IndexFunc(points, func(p Point) bool { return p.Step == step })
		if i < 0 {
			i = len(points)
			points = append(points, Point{Step: step})
		}
		points[i].Runs = append(points[i].Runs, r)
	}
	return points
}

// Over returns the spread of a figure. A run without the figure has 0 there.
func (p Point) Over(figure func(*Result) float64) Spread {
	var all []float64
	for _, r := range p.Runs {
		all = append(all, figure(r))
	}
	return SpreadOf(all)
}

// Rate is full cycles a second.
func (p Point) Rate() Spread {
	return p.Over(func(r *Result) float64 { return r.Results[Cycle].PerSecond })
}

// Locks is the number of locks acquired in all runs.
func (s Sweep) Locks() (n int64) {
	for _, r := range s.Runs {
		n += r.Locks()
	}
	return n
}
