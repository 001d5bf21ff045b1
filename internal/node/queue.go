package node

// fifo is a queue. It reuses its memory.
type fifo[T any] struct {
	items []T // the queue begins at head
	head  int
}

func (f *fifo[T]) len() int { return len(f.items) - f.head }

func (f *fifo[T]) push(items ...T) {
	if f.head > 32 && f.head > len(f.items)/2 {
		n := copy(f.items, f.items[f.head:])
		clear(f.items[n:])
		f.items, f.head = f.items[:n], 0
	}
	f.items = append(f.items, items...)
}

func (f *fifo[T]) pop() T {
	item := f.items[f.head]
	var none T
	f.items[f.head] = none
	if f.head++; f.head == len(f.items) {
		f.items, f.head = f.items[:0], 0
	}
	return item
}

func (f *fifo[T]) takeAll() []T {
	items := f.items[f.head:]
	*f = fifo[T]{}
	return items
}

// calls is a queue of calls.
type calls struct{ fifo[*Call] }

// pushFront puts calls back at the front, in their order.
func (q *calls) pushFront(back []*Call) {
	if len(back) > 0 {
		q.items, q.head = append(append(make([]*Call, 0, len(back)+q.len()), back...), q.items[q.head:]...), 0
	}
}

// live drops unwanted calls from the front. It returns the first wanted call, nil for none.
func (q *calls) live() *Call {
	for q.len() > 0 {
		if c := q.items[q.head]; c.wanted() {
			return c
		}
		q.pop()
	}
	return nil
}

// purge drops all unwanted calls.
func (q *calls) purge() {
	kept := q.items[:0]
	for _, c := range q.items[q.head:] {
		if c.wanted() {
			kept = append(kept, c)
		}
	}
	clear(q.items[len(kept):])
	q.items, q.head = kept, 0
}

func (c *Call) wanted() bool { return !c.gone.Load() }
