package redlock

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/clock"
)

func TestTheDefaultsAreThoseOfTheDocumentation(t *testing.T) {
	c, err := newConfig(nil)
	require.NoError(t, err)
	require.Equal(t, drift{0.01, 2 * time.Millisecond, clock.Step}, c.drift)
	require.Equal(t, 200*time.Millisecond, c.nodeTimeout)
	require.False(t, c.nodeTimeoutSet)
	require.Equal(t, 50*time.Millisecond, c.backoffBase)
	require.Equal(t, 500*time.Millisecond, c.backoffMax)
	require.Equal(t, 750*time.Millisecond, c.wait)
	require.Empty(t, c.prefix)
	require.Regexp(t, `^\S+:\d+$`, c.owner)
}

// deafLocker has nodes without workers: what would be sent stays in their queues.
func deafLocker(t *testing.T, opts ...Option) *Locker {
	t.Helper()
	cfg, err := newConfig(opts)
	require.NoError(t, err)
	l := &Locker{nodeSet: nodeSet{cfg: cfg, clock: virtualNow, quorum: 1, observer: &observer{}}, held: make(map[any]*Lock)}
	l.nodes = []*node{deafNode("a:1", cfg.nodeTimeout, virtualNow)}
	t.Cleanup(func() { require.Zero(t, l.nodes[0].Stats().Queued, "something was sent") })
	return l
}

func TestATTLIsRoundedDownToWholeMilliseconds(t *testing.T) {
	c := defaultConfig()
	for in, want := range map[time.Duration]time.Duration{
		minTTL:                         minTTL,
		minTTL + 1:                     minTTL,
		minTTL + 999_999:               minTTL,
		1500*time.Millisecond + 10_000: 1500 * time.Millisecond,
		maxTTL:                         maxTTL,
	} {
		got, err := c.checkTTL(in)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}

func TestADefaultNodeTimeoutGivesWayToAShortTTL(t *testing.T) {
	l := deafLocker(t)
	_, err := l.cfg.checkTTL(minTTL)
	require.NoError(t, err)
	require.Equal(t, minTTL/4, l.nodeTimeout(minTTL))
}

func TestATTLIsStillAboveTheNodeTimeoutOnceRoundedDown(t *testing.T) {
	c, err := newConfig([]Option{WithNodeTimeout(200*time.Millisecond + 200_000)})
	require.NoError(t, err)
	ttl, err := c.checkTTL(200*time.Millisecond + 500_000)
	if err == nil {
		require.Greater(t, ttl, c.nodeTimeout)
	}
}

func TestTheOptionsOfAnAcquireOverrideThoseOfTheLocker(t *testing.T) {
	c, err := newConfig([]Option{WithOwner("locker")})
	require.NoError(t, err)
	a, err := c.forAcquire(time.Second, nil)
	require.NoError(t, err)
	require.Equal(t, acquireConfig{permits: 1, owner: "locker"}, a)
	a, err = c.forAcquire(time.Second, []AcquireOption{Owner("call"), Wait(0), MaxHold(time.Second), AutoRenew()})
	require.NoError(t, err)
	require.Equal(t, acquireConfig{permits: 1, owner: "call", ownerSet: true, waitSet: true, maxHold: time.Second, holdSet: true, autoRenew: true}, a)
}

func TestTheDefaultOwnerHasOnlyWhatAnOwnerMayHave(t *testing.T) {
	require.Equal(t, "my-laptop-of-mine:1", allowedOwner("my laptop\tof mine:1"))
	require.NoError(t, checkOwner("", allowedOwner("a b:1")))
}
