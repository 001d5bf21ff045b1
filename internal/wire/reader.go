package wire

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
)

// Bounds of one reply. An announced length costs nothing before the bytes arrive.
const (
	maxLine    = 1 << 16 // of a status, an error or a length
	maxText    = 1 << 20 // kept of one string; a longer one is skipped, and becomes a Failure
	maxReply   = 1 << 24 // bytes kept of all strings of a reply
	maxEntries = 1 << 20 // entries of all lists of a reply
	maxNesting = 8
	maxLength  = 1 << 30 // the protocol ends at 512 MB
)

// ErrProtocol is the class of errors for invalid replies. After one, nothing else on the connection
// can be understood.
var ErrProtocol = errors.New("not the Redis protocol")

// Reader reads the replies of a server, one after the other. It keeps no more than the
// bounds above, whatever the server sends. It reads strictly: after an invalid reply the connection
// is of no more use. Of RESP3 it knows pushes, and the forms that replies to our commands have: null,
// verbatim text and maps. It returns those as RESP2 would have them.
type Reader struct {
	src     *bufio.Reader
	list    []Value // of the latest reply
	text    int     // bytes left for the strings of the present reply
	entries int
}

// NewReader returns a Reader of src.
func NewReader(src io.Reader) *Reader { return &Reader{src: bufio.NewReaderSize(src, maxLine)} }

// Read returns the next reply. The next Read may overwrite its list; its strings stay. The error is
// an ErrProtocol, or comes from the source. io.EOF comes only between two replies.
func (r *Reader) Read() (Value, error) {
	if err := r.Await(); err != nil {
		return Value{}, err
	}
	r.text, r.entries = maxReply, maxEntries
	v, err := r.value(0)
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return v, err
}

// Await waits for the first byte of the next reply. After an error of the source, such as a timeout, the Reader can go on.
func (r *Reader) Await() error {
	_, err := r.src.Peek(1)
	return err
}

// IsEmpty reports whether the Reader has taken no bytes from its source beyond the latest reply.
func (r *Reader) IsEmpty() bool { return r.src.Buffered() == 0 }

func (r *Reader) value(depth int) (Value, error) {
	line, err := r.line()
	if err != nil {
		return Value{}, err
	}
	kind, rest := line[0], line[1:]
	switch kind {
	case '+':
		if string(rest) == "OK" { // the usual reply needs no allocation
			return Value{Kind: Status, Text: "OK"}, nil
		}
		return Value{Kind: Status, Text: string(rest)}, nil
	case '-':
		return Value{Kind: Failure, Text: string(rest)}, nil
	case '_':
		if len(rest) == 0 {
			return Value{}, nil
		}
	}
	n, err := strconv.ParseInt(string(rest), 10, 64)
	switch {
	case err != nil || rest[0] == '+':
	case kind == ':':
		return Value{Kind: Int, Int: n}, nil
	case n == -1 && (kind == '$' || kind == '*'):
		return Value{}, nil
	case n < 0 || n > maxLength:
	case kind == '$':
		return r.bulk(int(n))
	case kind == '*' && depth < maxNesting && n <= int64(r.entries):
		return r.entriesOf(int(n), depth)
	case kind == '%' && depth < maxNesting && 2*n <= int64(r.entries):
		return r.entriesOf(2*int(n), depth)
	case kind == '>' && depth == 0 && n <= int64(r.entries):
		v, err := r.entriesOf(int(n), depth)
		return Value{Kind: Push, List: v.List}, err
	case kind == '=':
		v, err := r.bulk(int(n))
		v.Text = strings.TrimPrefix(v.Text, "txt:")
		return v, err
	}
	return Value{}, fmt.Errorf("%w: %.40q", ErrProtocol, line)
}

func (r *Reader) entriesOf(n, depth int) (Value, error) {
	r.entries -= n
	var list []Value
	if depth == 0 {
		list = r.list[:0]
	}
	for range n {
		v, err := r.value(depth + 1)
		if err != nil {
			return Value{}, err
		}
		list = append(list, v)
	}
	if depth == 0 && cap(list) <= 1<<12 {
		r.list = list
	}
	return Value{Kind: List, List: list}, nil
}

// bulk reads a string of n bytes and its line end.
func (r *Reader) bulk(n int) (Value, error) {
	if n > maxText || n > r.text {
		if _, err := r.src.Discard(n); err != nil {
			return Value{}, err
		}
		return Value{Kind: Failure, Text: fmt.Sprintf("a string of %d bytes is too long for a reply", n)}, r.lineEnd()
	}
	r.text -= n
	var text strings.Builder
	for text.Len() < n {
		part, err := r.take(min(n-text.Len(), maxLine))
		if err != nil {
			return Value{}, err
		}
		text.Write(part)
	}
	return Value{Kind: Text, Text: text.String()}, r.lineEnd()
}

func (r *Reader) lineEnd() error {
	end, err := r.take(2)
	if err == nil && string(end) != "\r\n" {
		return fmt.Errorf("%w: a string is longer than announced", ErrProtocol)
	}
	return err
}

// take returns the next n bytes, at most maxLine. They are valid until the next read.
func (r *Reader) take(n int) ([]byte, error) {
	taken, err := r.src.Peek(n)
	_, _ = r.src.Discard(len(taken)) // cannot fail for bytes in the buffer
	return taken, err
}

// line returns the next line, which is not empty, without its end. It is valid until the next read.
func (r *Reader) line() ([]byte, error) {
	line, err := r.src.ReadSlice('\n')
	line, hasEnd := bytes.CutSuffix(line, []byte("\r\n"))
	switch {
	case err == bufio.ErrBufferFull:
		return nil, fmt.Errorf("%w: a line of more than %d bytes", ErrProtocol, maxLine)
	case err != nil:
		return nil, err
	case !hasEnd:
		return nil, fmt.Errorf("%w: a line without a carriage return", ErrProtocol)
	case len(line) == 0:
		return nil, fmt.Errorf("%w: an empty line", ErrProtocol)
	}
	return line, nil
}
