package main

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/test/redistest"
)

const distantRoundTrip = 70 * time.Millisecond

// runDistantNode measures how often one caller can lock the same key while one node is far away. Each node takes a turn
// as the distant one, so one turn hits the key's gate.
func (b *bench) runDistantNode(ctx context.Context) (err error) {
	proxies, err := proxiesOf(b.servers)
	defer func() { err = errors.Join(err, closeProxies(proxies)) }()
	if err != nil {
		return err
	}
	clients, err := newClients(b.urls, 1)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, closeClients(clients)) }()
	direct := b.urls
	defer func() { b.urls = direct }()
	b.urls = proxyURLs(proxies)

	r := newReport("library", shown("worst node", formatWhole), shown("best node", formatWhole), summed(columnFailed))
	each := b.cfg.plan.contest / time.Duration(len(proxies))
	err = b.turns(ctx, b.libraries(), func(lib library) error {
		return b.withLockers(ctx, lib, 1, func(all lockers) error {
			c := contest{key: newKey(), length: each}
			turns := mapped(proxies, func(p *redistest.Proxy) served {
				p.Delay(distantRoundTrip/2, distantRoundTrip/2)
				o := c.run(ctx, []contender{waits(all[0], contendedWork, contendedPause)})
				p.Delay(0, 0)
				sleep(ctx, distantRoundTrip) // for the replies that are still under way
				// A token that this turn has left behind would cost the next turn a vote.
				if err := forAll(clients, func(node *redis.Client) error { return node.Del(ctx, c.key).Err() }); err != nil {
					o.fail(err)
				}
				return o.served
			})
			rates := mapped(turns, func(s served) float64 { return float64(s.grants) / each.Seconds() })
			overall := total(turns)
			r.add(lib.name, overall.failure, slices.Min(rates), slices.Max(rates), float64(overall.failed))
			return nil
		})
	})
	b.print(r, "Distant node: locks a second of one caller on one key, %v of work, then a pause of %v; each node "+
		"in turn is %v away for %v", contendedWork, contendedPause, distantRoundTrip, each)
	return err
}
