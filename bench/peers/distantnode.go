package main

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
)

const distantRoundTrip = 70 * time.Millisecond

// runDistantNode measures how often one caller can lock the same key while one node is far away. Each node takes a turn
// as the distant one, so one turn hits the key's gate. redlock runs a second time with that node marked.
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

	r := newReport("library", shown("worst node", formatWhole), shown("best node", formatWhole), summed(columnFailed))
	key, each := newKey(), b.cfg.plan.contest/time.Duration(len(proxies))
	measure := func(lib library, row, mark string) error {
		turns := make([]served, len(proxies))
		for i, p := range proxies {
			b.urls = proxyURLs(proxies)
			b.urls[i] += mark
			err := b.withLockers(ctx, lib, 1, func(all lockers) error {
				p.Delay(distantRoundTrip/2, distantRoundTrip/2)
				defer p.Delay(0, 0)
				c := contest{key: key, length: each}
				turns[i] = c.run(ctx, []contender{waits(all[0], contendedWork, contendedPause)}).served
				return nil
			})
			sleep(ctx, distantRoundTrip) // for the commands that are still under way
			// A token that this turn has left behind would cost the next turn a vote.
			if err := errors.Join(err, forAll(clients, func(node *redis.Client) error { return node.Del(ctx, key).Err() })); err != nil {
				return err
			}
		}
		rates := mapped(turns, func(s served) float64 { return float64(s.grants) / each.Seconds() })
		overall := total(turns)
		r.add(row, overall.failure, slices.Min(rates), slices.Max(rates), float64(overall.failed))
		return nil
	}
	err = b.turns(ctx, b.libraries(), func(lib library) error {
		if err := measure(lib, lib.name, ""); err != nil || lib.name != nameRedlock || len(proxies) < 3 {
			return err
		}
		return measure(lib, lib.name+", marked", "?gate=last")
	})
	b.print(r, "Distant node: locks a second of one caller on one key, %v of work, then a pause of %v; each node "+
		"in turn is %v away for %v", contendedWork, contendedPause, distantRoundTrip, each)
	return err
}
