// Package borrow makes strings whose bytes are reused, like those that Fiber gives to a handler.
package borrow

import "unsafe"

// Lender keeps the bytes of the strings that it has made. Its zero value is ready to use.
type Lender struct{ buffers [][]byte }

// String returns a copy of text that is valid until Reuse.
func (l *Lender) String(text string) string {
	buffer := []byte(text)
	l.buffers = append(l.buffers, buffer)
	return unsafe.String(unsafe.SliceData(buffer), len(buffer))
}

// Reuse overwrites all strings so far.
func (l *Lender) Reuse() {
	for _, buffer := range l.buffers {
		for i := range buffer {
			buffer[i] = 'x'
		}
	}
}
