package redistest

import (
	"bytes"
	"strconv"
)

const (
	scanHead  = 32      // bytes kept of a line: a kind and a count
	scanDepth = 64      // of nested values
	scanCount = 1 << 30 // of a length; the protocol ends at 512 MB
)

// scanner finds the ends of requests and replies in a stream of RESP2 or RESP3. The stream may be
// cut into pieces anywhere. scanner keeps only the start of an unfinished line. An unknown line
// counts as a complete value, like an inline command. The zero value is ready.
type scanner struct {
	head []byte // of the line under way
	body int    // bytes to come of a bulk string, its line end included
	open []int  // values to come in each open aggregate, the outermost first
	push bool   // the present value is a push: it answers no request
}

// Idle reports whether the stream is between two values.
func (s *scanner) Idle() bool { return len(s.head) == 0 && s.body == 0 && len(s.open) == 0 }

// Next reads up to the end of the next value, and no further. It returns the number of bytes read,
// and whether a request or a reply has ended there. If ended is false, the piece is used up, or the
// value was a push or an empty line.
func (s *scanner) Next(piece []byte) (n int, ended bool) {
	for n < len(piece) {
		if s.body > 0 {
			taken := min(s.body, len(piece)-n)
			s.body -= taken
			n += taken
			if s.body > 0 || !s.close() {
				continue
			}
			return n, !s.push
		}
		line, whole := upToLineEnd(piece[n:])
		n += len(line)
		s.head = append(s.head, line[:min(len(line), scanHead-len(s.head))]...)
		if !whole {
			continue
		}
		kind, count, empty := s.parseHead()
		if s.Idle() {
			if empty {
				return n, false
			}
			s.push = kind == '>'
		}
		if s.begin(kind, count) && s.close() {
			return n, !s.push
		}
	}
	return n, false
}

func upToLineEnd(piece []byte) (line []byte, whole bool) {
	if i := bytes.IndexByte(piece, '\n'); i >= 0 {
		return piece[:i+1], true
	}
	return piece, false
}

// parseHead takes the line under way. count is -1 if the line has no valid count.
func (s *scanner) parseHead() (kind byte, count int, empty bool) {
	line := bytes.TrimRight(s.head, "\r\n")
	s.head = s.head[:0]
	if len(line) == 0 {
		return 0, 0, true
	}
	count, err := strconv.Atoi(string(line[1:]))
	if err != nil || count < 0 || count > scanCount {
		return line[0], -1, false
	}
	return line[0], count, false
}

// begin starts a value. It reports whether the first line is the whole value.
func (s *scanner) begin(kind byte, count int) bool {
	values := 0
	switch kind {
	case '$', '=', '!':
		if count >= 0 {
			s.body = count + len("\r\n")
			return false
		}
	case '*', '~', '>':
		values = count
	case '%':
		values = 2 * count
	case '|':
		values = 2*count + 1 // attributes, and then their value
	}
	if values <= 0 || len(s.open) == scanDepth {
		return true
	}
	s.open = append(s.open, values)
	return false
}

// close ends a value, and each aggregate complete with it. It reports whether no aggregate is left
// open.
func (s *scanner) close() bool {
	for last := len(s.open) - 1; last >= 0; last-- {
		if s.open[last]--; s.open[last] > 0 {
			return false
		}
		s.open = s.open[:last]
	}
	return true
}
