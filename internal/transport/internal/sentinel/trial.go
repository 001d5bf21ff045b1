package sentinel

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/wire"
)

// Trial is what a new client would get from one Sentinel.
type Trial struct {
	Addr    string
	Primary string // the address that the Sentinel names; "" if Err is set
	RunID   string // the run_id of Primary, which shows whether two addresses mean one server; "" if unknown
	Err     error
	Deaf    bool // the Sentinel answers, but refuses the subscription to its failovers

	// Remembered is the size of the set as the Sentinel knows it, and Dead is how many of those it takes for down. Both are 0 if its
	// user may not ask.
	Remembered, Dead int
}

// Try asks each Sentinel of the URL on a new connection. Those that have not answered when ctx ends have an Err.
func (s *Set) Try(ctx context.Context) []Trial {
	trials := make([]Trial, len(s.given))
	var group sync.WaitGroup
	for i, m := range s.given {
		group.Go(func() {
			t := m.try(ctx)
			// Ask the primary for its run_id now. If this waited for all Sentinels, one that hangs would use up the time of ctx.
			if t.Err == nil && len(s.given) > 1 {
				t.RunID = s.identify(ctx, t.Primary).RunID
			}
			trials[i] = t
		})
	}
	group.Wait()
	return trials
}

func (m *member) try(ctx context.Context) Trial {
	t := Trial{Addr: m.addr}
	client, err := m.connect(ctx, nil)
	if err == nil {
		peers := redis.NewMapStringStringSliceCmd(ctx, "sentinel", "sentinels", m.set.cfg.Master)
		t.Primary, err = m.ask(ctx, client, peers)
		client.close()
		if err == nil && peers.Err() == nil {
			isAlive := func(peer map[string]string) bool { return !strings.Contains(peer["flags"], "s_down") }
			t.Remembered = 1 + len(peers.Val())
			t.Dead = len(slices.DeleteFunc(peers.Val(), isAlive))
		}
	}
	switch {
	case err == nil:
		t.Deaf = wire.Barred(m.subscribe(ctx, func() (goOn bool) { return false }))
	case ctx.Err() != nil: // the end of ctx has closed the connection, so err says nothing about the Sentinel
		t.Err = m.explain(context.DeadlineExceeded)
	default:
		t.Err = err
	}
	return t
}
