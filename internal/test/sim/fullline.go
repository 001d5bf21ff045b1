package sim

import (
	"context"
	"math/rand/v2"
	"time"
)

// readerPlaces is how many readers of a key a Locker lets into the waiting list. The others queue in the Locker.
const readerPlaces = 1024

// fullReaderLine gives a quiet plan a single node, because only the gate knows whose turn it is, and more nodes
// would take longer to simulate.
func (p *plan) fullReaderLine(rng *rand.Rand) {
	p.nodes, p.permits, p.nodeTimeout, p.ttl = 1, 1, 0, time.Minute
	p.equip(rng)
}

// fullReaderLine fills all places of a Locker's line with readers. Then a writer comes, and behind it more readers.
// These get the places of earlier ones, but must not get their turns. Most of the earlier ones give up waiting,
// because it takes seconds to simulate a thousand readers that hold the key.
func (e *episode) fullReaderLine() {
	const key = "catalog"
	first := e.take(e.holder, []string{key}, e.ttl)
	if first == nil {
		return
	}
	all, cancel := context.WithCancel(context.Background())
	defer cancel()
	impatient, giveUp := context.WithCancel(all)
	defer giveUp()

	patient := 1 + e.rng.IntN(32)
	early := e.queueReaders(all, key, patient)
	e.queueReaders(impatient, key, readerPlaces-patient)
	grant := e.await(all, e.rival, key, false)
	time.Sleep(e.joining())
	late := e.queueReaders(all, key, 1+e.rng.IntN(32))
	giveUp()
	e.breathe()

	e.calls.release(first)
	limit := e.handOver() + e.reading() + e.handOver()
	defer time.AfterFunc(limit, cancel).Stop()
	writer := <-grant
	cancel()
	e.dismiss()
	e.check.expect(writer != nil, WriterGetsTurn, "the writer has no key after %v", limit)
	e.check.expect(len(early) == patient && len(late) == 0, WriterGetsTurn,
		"the writer came after %d of the %d readers before it, and after %d behind it", len(early), patient, len(late))
	if writer != nil {
		e.calls.release(writer)
	}
}

// reading is how long a reader in that line holds the key. That outlasts a wake-up and the attempt that follows,
// because readers and a writer that are woken within a round trip race each other (redlock.Shared).
func (e *episode) reading() time.Duration { return 6 * e.batch() }

// queueReaders makes n readers of one locker wait for a key. The result has a value for each that has had it.
func (e *episode) queueReaders(ctx context.Context, key string, n int) <-chan struct{} {
	served := make(chan struct{}, n)
	for range n {
		grant := e.await(ctx, e.bystander, key, true)
		e.extras.Go(func() {
			if o := <-grant; o != nil {
				served <- struct{}{}
				time.Sleep(e.reading())
				e.calls.release(o)
			}
		})
		time.Sleep(upTo(e.rng, e.way/16))
	}
	time.Sleep(e.joining())
	return served
}
