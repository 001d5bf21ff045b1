package node

import (
	"slices"
	"time"
)

// minPurge is the length below which a queue is not searched for dropped calls.
const minPurge = 64

// queue holds the calls that wait for the worker.
type queue struct {
	urgent, others fifo[*Call]
	purgeAt        int // the length at which dropped calls are removed
}

func (q *queue) len() int { return q.urgent.len() + q.others.len() }

func (q *queue) push(c *Call) {
	if q.len() >= max(minPurge, q.purgeAt) {
		q.urgent.remove((*Call).IsDropped)
		q.others.remove((*Call).IsDropped)
		q.purgeAt = 2 * q.len()
	}
	switch {
	case c.isFirst:
		q.urgent.insert(c)
	case c.Class == Renew, c.Class == Release:
		q.urgent.push(c)
	default:
		q.others.push(c)
	}
}

// take moves calls to the end of a list, urgent ones first, until its length is limit.
func (q *queue) take(calls []*Call, limit int) []*Call {
	for _, f := range [...]*fifo[*Call]{&q.urgent, &q.others} {
		for len(calls) < limit && f.len() > 0 {
			if c := f.pop(); !c.IsDropped() {
				calls = append(calls, c)
			}
		}
	}
	return calls
}

// takeIf moves the calls that fit to the end of a list, urgent ones first, until its length is limit.
func (q *queue) takeIf(calls []*Call, limit int, fits func(*Call) bool) []*Call {
	for _, f := range [...]*fifo[*Call]{&q.urgent, &q.others} {
		f.remove(func(c *Call) bool {
			if !c.IsDropped() && len(calls) < limit && fits(c) {
				calls = append(calls, c)
				return true
			}
			return c.IsDropped()
		})
	}
	return calls
}

// oldest returns when the oldest call was submitted, or never if all have been dropped.
func (q *queue) oldest() time.Duration {
	oldest := never
	for _, f := range [...]*fifo[*Call]{&q.urgent, &q.others} {
		for f.len() > 0 && f.first().IsDropped() {
			f.pop()
		}
		if f.len() > 0 {
			oldest = min(oldest, f.first().at)
		}
	}
	return oldest
}

// fifo is a queue. It reuses its memory.
type fifo[T any] struct {
	items []T // the queue begins at head
	head  int
}

func (f *fifo[T]) len() int { return len(f.items) - f.head }
func (f *fifo[T]) first() T { return f.items[f.head] }
func (f *fifo[T]) all() []T { return f.items[f.head:] }

func (f *fifo[T]) push(item T) {
	if f.head > 32 && f.head > len(f.items)/2 {
		n := copy(f.items, f.items[f.head:])
		clear(f.items[n:])
		f.items, f.head = f.items[:n], 0
	}
	f.items = append(f.items, item)
}

// insert puts items before all others.
func (f *fifo[T]) insert(items ...T) { f.items = slices.Insert(f.items, f.head, items...) }

func (f *fifo[T]) pop() T {
	item := f.items[f.head]
	var none T
	f.items[f.head] = none
	if f.head++; f.head == len(f.items) {
		f.items, f.head = f.items[:0], 0
	}
	return item
}

func (f *fifo[T]) remove(unwanted func(T) bool) {
	f.items = f.items[:f.head+len(slices.DeleteFunc(f.items[f.head:], unwanted))]
}
