package lookup

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"time"
)

// repeatAfter is how long a look-up runs alone. The system's resolver repeats a lost query only after 5 s.
const repeatAfter = 500 * time.Millisecond

// Resolver looks up the host names of one node. It remembers no address, because a stranger may have taken it since.
// The zero value is ready, and safe for concurrent use. A nil Resolver repeats no look-up.
type Resolver struct {
	mu             sync.Mutex // guards the fields below
	original, copy *net.Resolver
}

// LookUp returns the addresses of host from [net.DefaultResolver]. Without an answer after [repeatAfter], it also asks
// a copy of that resolver, since each resolver merges its look-ups of a name. So any number of calls have two look-ups open.
// The httptrace hooks of ctx see only the first, which is cancelled as soon as the second has found an address.
func (r *Resolver) LookUp(ctx context.Context, host string) ([]net.IPAddr, error) {
	resolver := net.DefaultResolver
	if _, err := netip.ParseAddr(host); err == nil || r == nil || resolver == nil {
		return resolver.LookupIPAddr(ctx, host)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	repeated := make(chan []net.IPAddr, 1)
	timer := time.AfterFunc(repeatAfter, func() {
		ips, err := r.copyOf(resolver).LookupIPAddr(untraced{ctx}, host)
		if err == nil {
			cancel()
		}
		repeated <- ips
	})
	ips, err := resolver.LookupIPAddr(ctx, host)
	if !timer.Stop() {
		cancel()
		if second := <-repeated; err != nil && len(second) > 0 {
			return second, nil
		}
	}
	return ips, err
}

// copyOf returns the same copy until the application replaces its resolver.
func (r *Resolver) copyOf(original *net.Resolver) *net.Resolver {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.original != original {
		r.original = original
		r.copy = &net.Resolver{PreferGo: original.PreferGo, StrictErrors: original.StrictErrors, Dial: original.Dial}
	}
	return r.copy
}

// untraced is a ctx without values, and so without httptrace hooks.
type untraced struct{ context.Context }

func (untraced) Value(any) any { return nil }
