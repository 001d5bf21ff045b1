package api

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

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/transport/address"
	"github.com/redlock-go/redlock/internal/wire"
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
	const year = "366 days"
	for _, c := range []struct {
		name  string
		bad   redlock.Option
		parts []string
	}{
		{"smaller factor", redlock.WithDrift(0.0099, 2*time.Millisecond),
			[]string{"WithDrift", "factor 0.0099", "0.01 ≤ factor < 1"}},
		{"factor 1", redlock.WithDrift(1, 2*time.Millisecond), []string{"WithDrift", "factor 1 ", "0.01 ≤ factor < 1"}},
		{"negative factor", redlock.WithDrift(-1, 2*time.Millisecond), []string{"WithDrift", "factor -1", "factor < 1"}},
		{"factor not a number", redlock.WithDrift(math.NaN(), 2*time.Millisecond),
			[]string{"WithDrift", "NaN", "factor < 1"}},
		{"infinite factor", redlock.WithDrift(math.Inf(1), 2*time.Millisecond),
			[]string{"WithDrift", "+Inf", "factor < 1"}},
		{"smaller constant", redlock.WithDrift(0.01, 2*time.Millisecond-1),
			[]string{"WithDrift", "constant 1.999999ms", "2ms … " + year}},
		{"negative constant", redlock.WithDrift(0.01, -time.Second),
			[]string{"WithDrift", "constant -1s", "2ms … " + year}},
		{"huge constant", redlock.WithDrift(0.01, math.MaxInt64), []string{"WithDrift", "constant", "2ms … " + year}},
		{"unknown guard", redlock.WithRestartGuard(redlock.GuardBrief + 1), []string{"WithRestartGuard", "4 is none of"}},
		{"no node timeout", redlock.WithNodeTimeout(0), []string{"WithNodeTimeout", "0s", "1ms … " + year}},
		{"short node timeout", redlock.WithNodeTimeout(time.Millisecond - 1),
			[]string{"WithNodeTimeout", "999.999µs", "1ms … " + year}},
		{"negative node timeout", redlock.WithNodeTimeout(-1), []string{"WithNodeTimeout", "-1ns", "1ms … " + year}},
		{"huge node timeout", redlock.WithNodeTimeout(maxTTL + 1), []string{"WithNodeTimeout", "1ms … " + year}},
		{"no base", redlock.WithBackoff(0, time.Second), []string{"WithBackoff", "base 0s", "below 1ms"}},
		{"negative base", redlock.WithBackoff(-time.Second, time.Second), []string{"WithBackoff", "base -1s", "below 1ms"}},
		{"base above max", redlock.WithBackoff(2*time.Second, time.Second),
			[]string{"WithBackoff", "max 1s", "base (2s) … " + year}},
		{"huge max", redlock.WithBackoff(time.Second, math.MaxInt64),
			[]string{"WithBackoff", "max", "base (1s) … " + year}},
		{"fence life without fences", redlock.WithFenceLife(time.Hour),
			[]string{"WithFenceLife", "1h0m0s", "without WithFencing"}},
		{"negative wait", redlock.WithWait(-1), []string{"WithWait", "-1ns", "0 (no limit) … 366 days"}},
		{"empty owner", redlock.WithOwner(""),
			[]string{"WithOwner", `""`, "non-empty, without spaces and control characters"}},
		{"owner with space", redlock.WithOwner("a b"), []string{"WithOwner", `"a b"`, "without spaces"}},
		{"owner with newline", redlock.WithOwner("a\nb"), []string{"WithOwner", `"a\nb"`, "control characters"}},
		{"owner with NUL", redlock.WithOwner("\x00"), []string{"WithOwner", `"\x00"`, "control characters"}},
		{"owner of 1,001 bytes", redlock.WithOwner(strings.Repeat("\x01", 1_001)),
			[]string{"WithOwner", "(1,001 bytes)", "1,000 bytes at most"}},
		{"owner with DEL", redlock.WithOwner("a\x7f"), []string{"WithOwner", "control characters"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := redlock.Open([]string{"redis://" + closedPort}, c.bad)
			requireNames(t, err, c.parts...)

			l, fromOpen := redlock.Open([]string{"redis://" + closedPort}, redlock.WithWait(time.Second), c.bad)
			require.Equal(t, err, fromOpen)
			require.Nil(t, l)

			client := redis.NewClient(&redis.Options{Addr: closedPort})
			defer func() { _ = client.Close() }()
			l, fromNew := redlock.New([]redis.UniversalClient{client}, c.bad)
			require.Equal(t, err, fromNew)
			require.Nil(t, l)
			require.Zero(t, client.PoolStats().Misses, "it was used")
		})
	}
}

func TestTheLimitsOfEveryOptionAreAccepted(t *testing.T) {
	for _, good := range []redlock.Option{
		redlock.WithDrift(0.01, 2*time.Millisecond),
		redlock.WithDrift(math.Nextafter(1, 0), maxTTL),
		redlock.WithNodeTimeout(time.Millisecond),
		redlock.WithNodeTimeout(maxTTL),
		redlock.WithBackoff(time.Millisecond, time.Millisecond),
		redlock.WithBackoff(maxTTL, maxTTL),
		redlock.WithWait(0),
		redlock.WithWait(time.Hour),
		redlock.WithOwner("a"),
		redlock.WithOwner("büro/7"),
		redlock.WithKeyPrefix(""),
		redlock.WithKeyPrefix("any thing\n"),
	} {
		world.Run(t, 1, func(_ *testing.T, w *world.World) { w.Open(good) }) // it fails the test if New fails
	}
}

func TestTheLastOfTwoOptionsCounts(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithWait(-1), redlock.WithWait(time.Second), redlock.WithOwner(""), redlock.WithOwner("me"))
		k, err := l.Acquire(t.Context(), "orders", time.Minute)
		require.NoError(t, err)
		begin := time.Now()
		_, err = l.Acquire(t.Context(), "orders", time.Minute)
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.Equal(t, time.Second, time.Since(begin))
		require.Equal(t, "me", k.Owner())
	})
}

func TestAnOwnerHasNoSpacesOrControlCharactersOfAnyKind(t *testing.T) {
	for _, owner := range []string{"a\u00a0b", "a\u2003b", "a\u2028b", "a\u0085b", "a\u009bb", "a\u3000b"} {
		_, err := redlock.Open([]string{"redis://" + closedPort}, redlock.WithOwner(owner))
		require.ErrorContains(t, err, "WithOwner", "%q", owner)
	}
}

func TestANilOptionIsAnErrorAndNoPanic(t *testing.T) {
	require.NotPanics(t, func() {
		_, err := redlock.Open([]string{"redis://" + closedPort}, nil)
		require.Error(t, err)
	})
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := openSilent(w)
		require.NotPanics(t, func() {
			_, err := l.TryAcquire(t.Context(), "k", time.Second, nil)
			require.Error(t, err)
		})
	})
}

// expectSilence fails the test if a node gets a command between now and the end of the test.
func expectSilence(w *world.World) {
	w.Each((*world.Node).Record)
	w.T.Cleanup(func() {
		time.Sleep(10 * time.Millisecond) // for what is on its way
		w.Each(func(f *world.Node) { require.Empty(w.T, f.Commands(""), "something was sent") })
	})
}

// openSilent makes a locker that must send nothing after its first contact.
func openSilent(w *world.World, opts ...redlock.Option) *redlock.Locker {
	w.T.Helper()
	l := w.Open(opts...)
	expectSilence(w)
	return l
}

func TestEveryBadArgumentOfAnAcquireIsNamedAndNothingIsSent(t *testing.T) {
	const ttl = 10 * time.Second
	const ttlRange = "10ms … 366 days"
	for _, c := range []struct {
		name    string
		locker  []redlock.Option
		key     string
		ttl     time.Duration
		options []redlock.AcquireOption
		parts   []string
	}{
		{"empty key", nil, "", ttl, nil, []string{"key is empty"}},
		{"ttl 0", nil, "k", 0, nil, []string{"ttl 0s", ttlRange}},
		{"negative ttl", nil, "k", -time.Second, nil, []string{"ttl -1s", ttlRange}},
		{"ttl in the wrong unit", nil, "k", 30, nil, []string{"ttl 30ns", ttlRange}},
		{"ttl just too short", nil, "k", minTTL - 1, nil, []string{"ttl 9.999999ms", ttlRange}},
		{"ttl just too long", nil, "k", maxTTL + 1, nil, []string{"ttl 8784h0m0.000000001s", ttlRange}},
		{"longest of durations", nil, "k", math.MaxInt64, nil, []string{"ttl 2562047h", ttlRange}},
		{"ttl at the node timeout", []redlock.Option{redlock.WithNodeTimeout(time.Second)}, "k", time.Second, nil,
			[]string{"ttl 1s", "above the node timeout of 1s"}},
		{"ttl below the node timeout", []redlock.Option{redlock.WithNodeTimeout(time.Second)}, "k", minTTL, nil,
			[]string{"ttl 10ms", "above the node timeout of 1s"}},
		{"ttl all drift", []redlock.Option{redlock.WithDrift(0.01, time.Second)}, "k", time.Second, nil,
			[]string{"ttl 1s", "above the drift allowance of 1.09s"}},
		{"ttl mostly drift", []redlock.Option{redlock.WithDrift(0.9, time.Second)}, "k", 10 * time.Second, nil,
			[]string{"ttl 10s", "above the drift allowance of 10s"}},
		{"negative Wait", nil, "k", ttl, []redlock.AcquireOption{redlock.Wait(-1)},
			[]string{"Wait", "-1ns", "0 (no limit) … 366 days"}},
		{"MaxHold below ttl", nil, "k", ttl, []redlock.AcquireOption{redlock.MaxHold(ttl - 1)},
			[]string{"MaxHold", "9.999999999s", "below the ttl of 10s", "use a shorter ttl"}},
		{"MaxHold 0", nil, "k", ttl, []redlock.AcquireOption{redlock.MaxHold(0)}, []string{"MaxHold", "0s", "below the ttl of 10s"}},
		{"negative MaxHold", nil, "k", ttl, []redlock.AcquireOption{redlock.MaxHold(-ttl)},
			[]string{"MaxHold", "-10s", "below the ttl of 10s"}},
		{"huge MaxHold", nil, "k", ttl, []redlock.AcquireOption{redlock.MaxHold(maxTTL + 1)},
			[]string{"MaxHold", "above 366 days"}},
		{"empty Owner", nil, "k", ttl, []redlock.AcquireOption{redlock.Owner("")}, []string{"Owner", `""`, "non-empty"}},
		{"Owner with tab", nil, "k", ttl, []redlock.AcquireOption{redlock.Owner("a\tb")},
			[]string{"Owner", `"a\tb"`, "control characters"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				l := openSilent(w, c.locker...)
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				k, err := l.TryAcquire(ctx, c.key, c.ttl, c.options...)
				requireNames(t, err, c.parts...)
				require.Nil(t, k)
				require.NotErrorIs(t, err, redlock.ErrNotAcquired, "a mistake is not worth a second try")

				k, again := l.Acquire(ctx, c.key, c.ttl, c.options...)
				require.Equal(t, err, again)
				require.Nil(t, k)

				again = l.Do(ctx, c.key, c.ttl, func(context.Context, *redlock.Lock) error {
					panic("it ran")
				}, c.options...)
				require.Equal(t, err, again)
			})
		})
	}
}

func TestTryAcquireRefusesToWait(t *testing.T) {
	for _, wait := range []time.Duration{0, time.Second} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			_, err := openSilent(w).TryAcquire(t.Context(), "k", time.Second, redlock.Wait(wait))
			requireNames(t, err, "Wait", "TryAcquire does not wait", "Acquire")
		})
	}
}

func TestABadTTLOfARenewalIsNamedAndNothingIsSent(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithNodeTimeout(50 * time.Millisecond))
		k := w.Hold(l, "k", time.Second)
		expectSilence(w)
		for ttl, part := range map[time.Duration]string{
			0: "10ms … 366 days", maxTTL + 1: "10ms … 366 days", minTTL: "node timeout of 50ms",
		} {
			requireNames(t, k.Renew(t.Context(), ttl), "ttl", part)
		}
	})
}

func TestOpenAndNewRefuseToBeWithoutNodes(t *testing.T) {
	_, err := redlock.Open(nil)
	requireNames(t, err, "urls", "no nodes given", "1 or more")
	_, err = redlock.Open([]string{})
	requireNames(t, err, "urls", "no nodes given")
	_, err = redlock.New(nil)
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
	l, err := redlock.Open(urls)
	require.NoError(t, err)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = l.TryAcquire(ended, "orders", time.Minute)
	var failure *redlock.QuorumError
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

	_, err = redlock.Open([]string{"redis://h"}, redlock.WithTLS(mine))
	requireNames(t, err, "WithTLS", "rediss://")
	_, err = redlock.Open([]string{"rediss://h"}, redlock.WithTLS(nil))
	requireNames(t, err, "WithTLS", "nil")
	client := redis.NewClient(&redis.Options{Addr: closedPort})
	defer func() { _ = client.Close() }()
	_, err = redlock.New([]redis.UniversalClient{client}, redlock.WithTLS(mine))
	requireNames(t, err, "WithTLS", "New")
}

func TestADefaultNodeTimeoutGivesWayToAShortTTL(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Hold(l, "orders", minTTL)
		w.Nodes[0].Hang()
		begin := time.Now()
		_, err := l.TryAcquire(t.Context(), "stock", minTTL)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.Equal(t, minTTL/4, time.Since(begin))
	})
}

func TestTheOptionsOfAnAcquireOverrideThoseOfTheLocker(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithOwner("locker"), redlock.WithWait(100*time.Millisecond))
		plain := w.Hold(l, "orders", time.Second)
		require.Equal(t, "locker", plain.Owner())
		_, err := l.Acquire(t.Context(), "orders", time.Second)
		require.ErrorIs(t, err, redlock.ErrHeld, "there is one permit, and the Locker's limit ends the wait")

		k, err := l.Acquire(t.Context(), "orders", time.Second,
			redlock.Owner("call"), redlock.Wait(0), redlock.MaxHold(3*time.Second), redlock.AutoRenew())
		require.NoError(t, err)
		require.ErrorIs(t, plain.Err(), redlock.ErrLost, "it was not renewed")
		require.Equal(t, "call", k.Owner())
		require.Zero(t, k.Permit())
		time.Sleep(2900 * time.Millisecond)
		require.NoError(t, k.Err(), "it renews itself")
		time.Sleep(100 * time.Millisecond)
		require.ErrorIs(t, k.Err(), redlock.ErrLost, "until MaxHold")

		other := w.Hold(l, "stock", time.Second, redlock.MaxHold(time.Second)) // as short as the TTL
		require.Equal(t, "locker", other.Owner(), "options last for one call")
	})
}

func TestTheDefaultOwnerHasOnlyWhatAnOwnerMayHave(t *testing.T) {
	require.Equal(t, "my-laptop-of-mine:1", wire.CleanOwner("my laptop\tof mine:1"))
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		w.Open(redlock.WithOwner(wire.CleanOwner("a b:1"))) // fails if the owner is refused
	})
}
