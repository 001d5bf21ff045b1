package listener

import (
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/chance"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/transport/address"
	"github.com/redlock-go/redlock/internal/transport/internal/handshake"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// rig is a Listener at a server in memory, and counts what it reports.
type rig struct {
	*Listener
	server               *fakenode.Node
	woken, missed, polls atomic.Int32
}

func newRig(t *testing.T) *rig {
	r, script := &rig{server: fakenode.New(t, 0)}, wire.ScriptOf("return 0")
	settings := address.Tuned(&redis.Options{Addr: r.server.Addr, Dialer: r.server.Dial}, time.Second)
	n := node.Open(node.Options{
		Timeout: time.Second, Clock: clock.Now, Pulse: pulse.New(clock.Now), Chance: chance.Runtime{},
		Scripts: []wire.Script{script}, Release: script, Closed: net.ErrClosed,
		Hooks: node.Hooks{Met: func(wire.Identity, clock.Instant) (bool, error) { return true, nil }, Introduced: func() {}},
	}, settings)
	client := handshake.NewSubscriber(settings)
	r.Listener = &Listener{
		Node: n, Options: n.Options, Ctx: handshake.Subscribing(t.Context()), Channel: "redlock/test",
		Client: func(string) (Subscriber, error) { return client, nil },
		Wake:   func(string) { r.woken.Add(1) }, Missed: func() { r.missed.Add(1) }, Polls: func(error) { r.polls.Add(1) },
	}
	spawn(n.Run)
	t.Cleanup(func() {
		<-r.Running()
		n.Stop()
		<-n.Exited()
		_ = client.Close()
		r.server.End()
	})
	return r
}

func spawn(f func() error) bool {
	go func() { _ = f() }()
	return true
}

func TestAListenerHearsThroughABrokenConnectionForAsLongAsThereIsAWaiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.Join("k", spawn)
		time.Sleep(10 * time.Second)
		require.EqualValues(t, 1, r.missed.Load())
		r.server.Cut()
		time.Sleep(time.Second)
		require.EqualValues(t, 3, r.missed.Load(), "at the end of one subscription, and at the start of the next")
		r.server.Server().Publish(r.Channel, "k")
		time.Sleep(time.Second)
		require.EqualValues(t, 1, r.woken.Load())

		r.Quit()
		time.Sleep(ListenPeriod)
		require.False(t, r.IsHearing())
	})
}

func TestARefusedSubscriptionIsReportedOnceAndShowsInASample(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.server.FailPrefix("SUBSCRIBE", "NOPERM")
		r.Join("k", spawn)
		time.Sleep(10 * time.Second)
		require.EqualValues(t, 1, r.polls.Load())
		require.ErrorContains(t, r.Polling(), "cannot subscribe")

		infos, connect, err := r.Sample(t.Context(), 2)
		require.NoError(t, connect)
		require.ErrorContains(t, err, "NOPERM")
		require.Len(t, infos, 2)
		require.Contains(t, infos[0], r.server.RunID())
	})
}
