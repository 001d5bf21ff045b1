package redlock

import (
	"context"
	"crypto/tls"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/address"
	"github.com/redlock-go/redlock/internal/clock"
)

// Nothing listens there: should a test send anything after all, it reaches nobody.
const closedPort = "127.0.0.1:1"

func requireNames(t *testing.T, err error, parts ...string) {
	t.Helper()
	require.Error(t, err)
	require.True(t, strings.HasPrefix(err.Error(), "redlock: "), "%v", err)
	for _, part := range parts {
		require.ErrorContains(t, err, part)
	}
}

func TestEveryOptionOutOfRangeIsAnErrorThatNamesItAndItsRange(t *testing.T) {
	const year = "8784h0m0s"
	for _, c := range []struct {
		name  string
		bad   Option
		parts []string
	}{
		{"smaller factor", WithDrift(0.0099, 2*time.Millisecond), []string{"WithDrift", "factor 0.0099", "0.01 ≤ factor < 1"}},
		{"factor 1", WithDrift(1, 2*time.Millisecond), []string{"WithDrift", "factor 1 ", "0.01 ≤ factor < 1"}},
		{"negative factor", WithDrift(-1, 2*time.Millisecond), []string{"WithDrift", "factor -1", "factor < 1"}},
		{"factor not a number", WithDrift(math.NaN(), 2*time.Millisecond), []string{"WithDrift", "NaN", "factor < 1"}},
		{"infinite factor", WithDrift(math.Inf(1), 2*time.Millisecond), []string{"WithDrift", "+Inf", "factor < 1"}},
		{"smaller constant", WithDrift(0.01, 2*time.Millisecond-1), []string{"WithDrift", "constant 1.999999ms", "2ms … " + year}},
		{"negative constant", WithDrift(0.01, -time.Second), []string{"WithDrift", "constant -1s", "2ms … " + year}},
		{"huge constant", WithDrift(0.01, math.MaxInt64), []string{"WithDrift", "constant", "2ms … " + year}},
		{"no node timeout", WithNodeTimeout(0), []string{"WithNodeTimeout", "0s", "1ms … " + year}},
		{"short node timeout", WithNodeTimeout(time.Millisecond - 1), []string{"WithNodeTimeout", "999.999µs", "1ms … " + year}},
		{"negative node timeout", WithNodeTimeout(-1), []string{"WithNodeTimeout", "-1ns", "1ms … " + year}},
		{"huge node timeout", WithNodeTimeout(maxTTL + 1), []string{"WithNodeTimeout", "1ms … " + year}},
		{"no base", WithBackoff(0, time.Second), []string{"WithBackoff", "base 0s", "below 1ms"}},
		{"negative base", WithBackoff(-time.Second, time.Second), []string{"WithBackoff", "base -1s", "below 1ms"}},
		{"base above max", WithBackoff(2*time.Second, time.Second), []string{"WithBackoff", "max 1s", "base (2s) … " + year}},
		{"huge max", WithBackoff(time.Second, math.MaxInt64), []string{"WithBackoff", "max", "base (1s) … " + year}},
		{"fence life without fences", WithFenceLife(time.Hour), []string{"WithFenceLife", "1h0m0s", "without WithFencing"}},
		{"negative wait", WithWait(-1), []string{"WithWait", "-1ns", "0 (no limit) … 8784h0m0s"}},
		{"empty owner", WithOwner(""), []string{"WithOwner", `""`, "non-empty, without spaces and control characters"}},
		{"owner with space", WithOwner("a b"), []string{"WithOwner", `"a b"`, "without spaces"}},
		{"owner with newline", WithOwner("a\nb"), []string{"WithOwner", `"a\nb"`, "control characters"}},
		{"owner with NUL", WithOwner("\x00"), []string{"WithOwner", `"\x00"`, "control characters"}},
		{"owner of 1,001 bytes", WithOwner(strings.Repeat("\x01", 1_001)), []string{"WithOwner", "(1,001 bytes)", "1,000 bytes at most"}},
		{"owner with DEL", WithOwner("a\x7f"), []string{"WithOwner", "control characters"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := Open([]string{"redis://" + closedPort}, c.bad)
			requireNames(t, err, c.parts...)

			l, fromOpen := Open([]string{"redis://" + closedPort}, WithWait(time.Second), c.bad)
			require.Equal(t, err, fromOpen)
			require.Nil(t, l)

			client := redis.NewClient(&redis.Options{Addr: closedPort})
			defer client.Close()
			l, fromNew := New([]redis.UniversalClient{client}, c.bad)
			require.Equal(t, err, fromNew)
			require.Nil(t, l)
			require.Zero(t, client.PoolStats().Misses, "it was used")
		})
	}
}

func TestTheLimitsOfEveryOptionAreAccepted(t *testing.T) {
	for _, good := range []Option{
		WithDrift(0.01, 2*time.Millisecond),
		WithDrift(math.Nextafter(1, 0), maxTTL),
		WithNodeTimeout(time.Millisecond),
		WithNodeTimeout(maxTTL),
		WithBackoff(time.Millisecond, time.Millisecond),
		WithBackoff(maxTTL, maxTTL),
		WithWait(0),
		WithWait(time.Hour),
		WithOwner("a"),
		WithOwner("büro/7"),
		WithKeyPrefix(""),
		WithKeyPrefix("any thing\n"),
	} {
		inWorld(t, 1, func(_ *testing.T, w *world) { w.open(good) }) // it fails the test if New fails
	}
}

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

func TestTheLastOfTwoOptionsCounts(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		l := w.open(WithWait(-1), WithWait(time.Second), WithOwner(""), WithOwner("me"))
		k, err := l.Acquire(t.Context(), "orders", time.Minute)
		require.NoError(t, err)
		begin := time.Now()
		_, err = l.Acquire(t.Context(), "orders", time.Minute)
		require.ErrorIs(t, err, ErrHeld)
		require.Equal(t, time.Second, time.Since(begin))
		require.Equal(t, "me", k.Owner())
	})
}

func TestAnOwnerHasNoSpacesOrControlCharactersOfAnyKind(t *testing.T) {
	for _, owner := range []string{"a\u00a0b", "a\u2003b", "a\u2028b", "a\u0085b", "a\u009bb", "a\u3000b"} {
		_, err := Open([]string{"redis://" + closedPort}, WithOwner(owner))
		require.ErrorContains(t, err, "WithOwner", "%q", owner)
	}
}

func TestANilOptionIsAnErrorAndNoPanic(t *testing.T) {
	require.NotPanics(t, func() {
		_, err := Open([]string{"redis://" + closedPort}, nil)
		require.Error(t, err)
	})
	inWorld(t, 1, func(t *testing.T, w *world) {
		l := w.openSilent()
		require.NotPanics(t, func() {
			_, err := l.TryAcquire(t.Context(), "k", time.Second, nil)
			require.Error(t, err)
		})
	})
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

// expectSilence fails the test if a node gets a command between now and the end of the test.
func (w *world) expectSilence() {
	w.all((*fakeNode).Record)
	w.t.Cleanup(func() {
		time.Sleep(10 * time.Millisecond) // for what is on its way
		w.all(func(f *fakeNode) { require.Empty(w.t, f.Commands(""), "something was sent") })
	})
}

// openSilent makes a locker that must send nothing after its first contact.
func (w *world) openSilent(opts ...Option) *Locker {
	w.t.Helper()
	l := w.open(opts...)
	w.expectSilence()
	return l
}

func TestEveryBadArgumentOfAnAcquireIsNamedAndNothingIsSent(t *testing.T) {
	const ttl = 10 * time.Second
	const ttlRange = "10ms … 8784h0m0s"
	for _, c := range []struct {
		name    string
		locker  []Option
		key     string
		ttl     time.Duration
		options []AcquireOption
		parts   []string
	}{
		{"empty key", nil, "", ttl, nil, []string{"key is empty"}},
		{"ttl 0", nil, "k", 0, nil, []string{"ttl 0s", ttlRange}},
		{"negative ttl", nil, "k", -time.Second, nil, []string{"ttl -1s", ttlRange}},
		{"ttl in the wrong unit", nil, "k", 30, nil, []string{"ttl 30ns", ttlRange}},
		{"ttl just too short", nil, "k", minTTL - 1, nil, []string{"ttl 9.999999ms", ttlRange}},
		{"ttl just too long", nil, "k", maxTTL + 1, nil, []string{"ttl 8784h0m0.000000001s", ttlRange}},
		{"longest of durations", nil, "k", math.MaxInt64, nil, []string{"ttl 2562047h", ttlRange}},
		{"ttl at the node timeout", []Option{WithNodeTimeout(time.Second)}, "k", time.Second, nil, []string{"ttl 1s", "above the node timeout of 1s"}},
		{"ttl below the node timeout", []Option{WithNodeTimeout(time.Second)}, "k", minTTL, nil, []string{"ttl 10ms", "above the node timeout of 1s"}},
		{"ttl all drift", []Option{WithDrift(0.01, time.Second)}, "k", time.Second, nil, []string{"ttl 1s", "above the drift allowance of 1.01s"}},
		{"ttl mostly drift", []Option{WithDrift(0.9, time.Second)}, "k", 10 * time.Second, nil, []string{"ttl 10s", "above the drift allowance of 10s"}},
		{"negative Wait", nil, "k", ttl, []AcquireOption{Wait(-1)}, []string{"Wait", "-1ns", "0 (no limit) … 8784h0m0s"}},
		{"MaxHold below ttl", nil, "k", ttl, []AcquireOption{MaxHold(ttl - 1)}, []string{"MaxHold", "9.999999999s", "ttl (10s) … 8784h0m0s"}},
		{"MaxHold 0", nil, "k", ttl, []AcquireOption{MaxHold(0)}, []string{"MaxHold", "0s", "ttl (10s) …"}},
		{"negative MaxHold", nil, "k", ttl, []AcquireOption{MaxHold(-ttl)}, []string{"MaxHold", "-10s", "ttl (10s) …"}},
		{"huge MaxHold", nil, "k", ttl, []AcquireOption{MaxHold(maxTTL + 1)}, []string{"MaxHold", "… 8784h0m0s"}},
		{"empty Owner", nil, "k", ttl, []AcquireOption{Owner("")}, []string{"Owner", `""`, "non-empty"}},
		{"Owner with tab", nil, "k", ttl, []AcquireOption{Owner("a\tb")}, []string{"Owner", `"a\tb"`, "control characters"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			inWorld(t, 1, func(t *testing.T, w *world) {
				l := w.openSilent(c.locker...)
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				k, err := l.TryAcquire(ctx, c.key, c.ttl, c.options...)
				requireNames(t, err, c.parts...)
				require.Nil(t, k)
				require.NotErrorIs(t, err, ErrNotAcquired, "a mistake is not worth a second try")

				k, again := l.Acquire(ctx, c.key, c.ttl, c.options...)
				require.Equal(t, err, again)
				require.Nil(t, k)

				again = l.Do(ctx, c.key, c.ttl, func(context.Context, *Lock) error { panic("it ran") }, c.options...)
				require.Equal(t, err, again)
			})
		})
	}
}

func TestTryAcquireRefusesToWait(t *testing.T) {
	for _, wait := range []time.Duration{0, time.Second} {
		inWorld(t, 1, func(t *testing.T, w *world) {
			_, err := w.openSilent().TryAcquire(t.Context(), "k", time.Second, Wait(wait))
			requireNames(t, err, "Wait", "TryAcquire does not wait", "Acquire")
		})
	}
}

func TestABadTTLOfARenewalIsNamedAndNothingIsSent(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		l := w.open(WithNodeTimeout(50 * time.Millisecond))
		k := w.hold(l, "k", time.Second)
		w.expectSilence()
		for ttl, part := range map[time.Duration]string{
			0: "10ms … 8784h0m0s", maxTTL + 1: "10ms … 8784h0m0s", minTTL: "node timeout of 50ms",
		} {
			requireNames(t, k.Renew(t.Context(), ttl), "ttl", part)
		}
	})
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

func TestOpenAndNewRefuseToBeWithoutNodes(t *testing.T) {
	_, err := Open(nil)
	requireNames(t, err, "urls", "no nodes given", "1 or more")
	_, err = Open([]string{})
	requireNames(t, err, "urls", "no nodes given")
	_, err = New(nil)
	requireNames(t, err, "clients", "no nodes given", "1 or more")
}

func TestOpenNeedsNoNodeThatIsUp(t *testing.T) {
	var urls []string
	var servers []*miniredis.Miniredis
	for range 3 {
		s := miniredis.RunT(t)
		urls, servers = append(urls, "redis://"+s.Addr()), append(servers, s)
	}
	for _, s := range servers {
		s.Close()
	}
	l, err := Open(urls)
	require.NoError(t, err)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = l.TryAcquire(ended, "orders", time.Minute)
	var failure *QuorumError
	require.ErrorAs(t, err, &failure)
	require.Equal(t, 2, failure.Quorum)
	require.NoError(t, l.Close())
}

func TestWithTLSIsForTheNodesThatAreReachedByTLS(t *testing.T) {
	options, err := address.Parse([]string{"redis://f", "rediss://g", "valkeys://h:7000?skip_verify=true"}, time.Second)
	require.NoError(t, err)
	mine := &tls.Config{Certificates: []tls.Certificate{{}}}
	require.NoError(t, address.WithTLS(options, mine))
	require.Nil(t, options[0].TLSConfig)
	require.Equal(t, []string{"g", "h"}, []string{options[1].TLSConfig.ServerName, options[2].TLSConfig.ServerName})
	require.Equal(t, []bool{false, true}, []bool{options[1].TLSConfig.InsecureSkipVerify, options[2].TLSConfig.InsecureSkipVerify})
	require.Len(t, options[1].TLSConfig.Certificates, 1)
	require.Equal(t, uint16(tls.VersionTLS12), options[1].TLSConfig.MinVersion)
	require.Empty(t, mine.ServerName, "a copy was changed")

	_, err = Open([]string{"redis://h"}, WithTLS(mine))
	requireNames(t, err, "WithTLS", "rediss://")
	_, err = Open([]string{"rediss://h"}, WithTLS(nil))
	requireNames(t, err, "WithTLS", "nil")
	client := redis.NewClient(&redis.Options{})
	defer client.Close()
	_, err = New([]redis.UniversalClient{client}, WithTLS(mine))
	requireNames(t, err, "WithTLS", "New")
}

func TestTheDefaultOwnerHasOnlyWhatAnOwnerMayHave(t *testing.T) {
	require.Equal(t, "my-laptop-of-mine:1", allowedOwner("my laptop\tof mine:1"))
	require.NoError(t, checkOwner("", allowedOwner("a b:1")))
}
