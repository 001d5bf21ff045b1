package main

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-redsync/redsync/v4"
)

// A plot says what the servers answer at each time since the start. The zero value is healthy.
type plot struct {
	down, slow, forgetful, unrenewable interval
}

type interval struct{ fromMillis, toMillis int64 }

// plottedMutex follows a plot.
type plottedMutex struct {
	plot  plot
	begin time.Time
	taken bool
}

func (m plottedMutex) is(i interval) bool {
	now := time.Since(m.begin).Milliseconds()
	return i.fromMillis <= now && now < i.toMillis
}

func (m plottedMutex) TryLockContext(context.Context) error {
	if m.is(m.plot.slow) {
		time.Sleep(2 * tryLimit)
	}
	if m.is(m.plot.down) || m.taken && !m.is(m.plot.forgetful) {
		return errFake
	}
	return nil
}

func (m plottedMutex) ExtendContext(context.Context) (bool, error) {
	switch {
	case m.is(m.plot.down):
		return false, errFake
	case m.is(m.plot.unrenewable):
		return false, &redsync.ErrTaken{}
	}
	return true, nil
}

func (plottedMutex) UnlockContext(context.Context) (bool, error) { return true, nil }

func (plottedMutex) Until() time.Time { return time.Now().Add(maintenanceTTL) }

// entrant takes every key that was asked for before as held by another.
func (p plot) entrant() entrant {
	var seen sync.Map
	return entrant{"plot", guardBrief, func(s *stage) service {
		return mutexService{s, func(key string) anyMutex {
			_, taken := seen.LoadOrStore(key, true)
			return plottedMutex{p, s.begin, taken}
		}}
	}}
}

func TestMaintenanceCountsRefusedSecondsLostLocksAndSecondGrants(t *testing.T) {
	const never = 1e6
	for name, c := range map[string]struct {
		plot plot
		want string
	}{
		"no fault":                           {plot{}, "0.0 / 0 / 0"},
		"a short outage delays a renewal":    {plot{down: interval{9000, 11400}}, "2.4 / 0 / 0"},
		"an outage outlasts the event":       {plot{down: interval{2000, 32000}}, "30.0 / 1500 / 0"},
		"an outage outlasts the limit":       {plot{down: interval{2000, 87000}}, ">85.0 / 1500 / 0"},
		"late grants are refusals":           {plot{slow: interval{2000, 5000}}, "3.0 / 0 / 0"},
		"only the last renewal finds a loss": {plot{unrenewable: interval{11000, never}}, "0.0 / 1500 / 0"},
		"the rival gets one lock":            {plot{forgetful: interval{2000, 2100}}, "0.0 / 0 / 1"},
		"each lock counts once":              {plot{forgetful: interval{2000, never}}, "0.0 / 0 / 3"},
		"a grant after a known loss is fair": {
			plot{unrenewable: interval{2000, never}, forgetful: interval{11000, never}}, "0.0 / 1500 / 0",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				rows, err := event{name: name, play: func(s *stage) {
					s.measure([]entrant{c.plot.entrant()}, allKeys, func() { s.sleep(12 * time.Second) })
				}}.run(t.Context())
				want := []string{name, "plot", "all", "not measured", c.want}
				if err != nil || len(rows) != 1 || !slices.Equal(rows[0][:len(want)], want) {
					t.Errorf("got %q, %v; want %q", rows, err, want)
				}
			})
		})
	}
}

func TestMaintenanceCountsLostLocksByShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rows, err := event{play: func(s *stage) {
			sets := []keySet{{"affected", []string{"a"}}, {"others", []string{"b", "c"}}}
			s.measure([]entrant{plot{unrenewable: interval{2000, 1e6}}.entrant()}, sets, func() {})
		}}.run(t.Context())
		if err != nil || len(rows) != 2 || rows[0][4] != "0.0 / 500 / 0" || rows[1][4] != "0.0 / 1000 / 0" {
			t.Errorf("got %q, %v", rows, err)
		}
	})
}

func TestMaintenanceCountsTheFailedShareOfABurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := mutexService{newMutex: func(key string) anyMutex { return plottedMutex{taken: key == "b"} }}
		var refused refusals
		burst(t.Context(), s, []string{"a", "b", "c", "d"}, &refused)
		if refused.total != burstPeriod/4 {
			t.Errorf("one of four keys failed, which counts as %v", refused.total)
		}
	})
}

func TestMaintenanceReportsAFailedRigAndCleansUp(t *testing.T) {
	var steps []string
	_, err := event{name: "broken", play: func(s *stage) {
		s.tb.Cleanup(func() { steps = append(steps, "servers") })
		s.tb.Cleanup(func() { steps = append(steps, "clients") })
		s.must(errFake)
		steps = append(steps, "measurement")
	}}.run(t.Context())
	if err == nil || !strings.Contains(err.Error(), "broken: "+errFake.Error()) {
		t.Errorf("the error is %v", err)
	}
	if !slices.Equal(steps, []string{"clients", "servers"}) {
		t.Errorf("after the failure came %q", steps)
	}
}
