package lookup_test

import (
	"context"
	"net"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/dns"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/transport/address"
	"github.com/redlock-go/redlock/internal/transport/internal/lookup"
)

// site has a name server that loses queries, and gives every name the same address.
type site struct {
	*world.World
	queries, toLose atomic.Int32
	owner           atomic.Int32 // the index of the node that has the address
}

const allQueries = 1 << 30

func withSite(t *testing.T, test func(t *testing.T, s *site)) {
	dns.Prepare()
	resolver, connect := net.DefaultResolver, address.Connect
	defer func() { net.DefaultResolver, address.Connect = resolver, connect }()
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		s := &site{World: w}
		server := dns.Resolver(func(string) net.IP {
			s.queries.Add(1)
			if s.toLose.Add(-1) >= 0 {
				time.Sleep(time.Minute)
			}
			return net.IPv4(10, 0, 0, 1)
		})
		net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
			if err := ctx.Err(); err != nil {
				return nil, err
			}
			return server.Dial(ctx, network, addr)
		}}
		address.Connect = func(ctx context.Context, network, addr string) (net.Conn, error) {
			return w.Nodes[s.owner.Load()].Dial(ctx, network, addr)
		}
		t.Cleanup(func() { time.Sleep(5 * time.Minute) }) // lost queries must end before the bubble does
		test(t, s)
	})
}

func (s *site) open(url string) *redlock.Locker {
	l, err := redlock.Open([]string{url}, world.WithClocks(world.Now, time.Now))
	require.NoError(s.T, err)
	s.CloseAtEnd(l)
	return l
}

func TestALookUpIsRepeatedOnlyIfItsQueryIsLost(t *testing.T) {
	for lost, took := range []time.Duration{0, 500 * time.Millisecond} {
		withSite(t, func(t *testing.T, s *site) {
			s.toLose.Store(int32(lost))
			var events []string
			ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{
				DNSStart: func(info httptrace.DNSStartInfo) { events = append(events, info.Host) },
				DNSDone:  func(httptrace.DNSDoneInfo) { events = append(events, "done") },
			})
			begin := time.Now()
			ips, err := new(lookup.Resolver).LookUp(ctx, "locks.test.")
			require.NoError(t, err)
			require.Len(t, ips, 1)
			require.Equal(t, took, time.Since(begin))
			time.Sleep(time.Minute)
			require.EqualValues(t, 1+lost, s.queries.Load(), "the look-up that has lost the race asks no more")
			require.Equal(t, []string{"locks.test.", "done"}, events)
		})
	}
}

func TestAnyNumberOfDialsToANodeHaveTwoLookUpsOpen(t *testing.T) {
	for _, url := range []string{"redis://locks.test.", "redis+cluster://locks.test.:1", "redis+sentinel://locks.test.:1?master_name=m"} {
		withSite(t, func(t *testing.T, s *site) {
			nodes, err := address.Parse([]string{url}, time.Second)
			require.NoError(t, err)
			s.toLose.Store(allQueries)
			ctx, cancel := context.WithTimeout(t.Context(), 900*time.Millisecond)
			defer cancel()
			var group sync.WaitGroup
			for range 20 {
				settings, sentinels := nodes[0].Settings()
				if sentinels != nil {
					defer func() { _ = sentinels.Close() }()
				}
				group.Go(func() { _, _ = settings.Dialer(ctx, "tcp", "locks.test.:1") })
			}
			group.Wait()
			require.EqualValues(t, 2, s.queries.Load(), url)
		})
	}
}

func TestAnErrorThatBlamesTheNameServerGivesNoOtherAdvice(t *testing.T) {
	for _, url := range []string{"redis://locks.test.", "rediss://locks.test.", "redis+cluster://locks.test.:1"} {
		withSite(t, func(t *testing.T, s *site) {
			s.toLose.Store(allQueries)
			s.MayExhaustPool()
			l := s.open(url)
			report, err := l.Check(t.Context())
			require.NoError(t, err)
			require.Regexp(t, "look-?up", report.Findings[0].Text)
			require.NotRegexp(t, "TLS|MTU", report.Findings[0].Text)
			for range 30 {
				time.Sleep(time.Second)
				_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
				require.Regexp(t, "look-?up", err.Error())
				require.NotRegexp(t, "TLS|WithNodeTimeout|CLUSTER SLOTS", err.Error())
			}
		})
	}
}

// A connection would give the stranger the password, before any run_id could be compared.
func TestAStrangerAtTheFormerAddressIsNotDialedWhileTheNameServerIsSilent(t *testing.T) {
	for _, leave := range []func(*world.Node){(*world.Node).Stop, (*world.Node).Hang} {
		withSite(t, func(t *testing.T, s *site) {
			l := s.open("redis://locks.test.")
			s.Hold(l, "before", time.Minute)
			s.toLose.Store(allQueries)
			s.owner.Store(1)
			leave(s.Nodes[0])
			for range 60 {
				_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
				require.Zero(t, s.Nodes[1].Dials())
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
				time.Sleep(time.Second)
			}
		})
	}
}
