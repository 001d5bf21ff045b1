// Package resp has the parts of the Redis protocol that only test servers and relays need.
package resp

import (
	"bytes"
	"fmt"
	"io"
	"strconv"

	"github.com/redlock-go/redlock/internal/wire"
)

const (
	maxArgs   = 1 << 20 // in a command
	maxLine   = 1 << 16
	maxLength = 1 << 30 // of an argument
)

// ParseCommand takes one command off the front of data, as a server does. ok is false while the
// command is incomplete. Clients send arrays of strings. Anything else is a wire.ErrProtocol.
func ParseCommand(data []byte) (args []string, rest []byte, ok bool, err error) {
	n, rest, ok, err := parseHead(data, '*', maxArgs)
	if !ok {
		return nil, data, false, err
	}
	args = make([]string, 0, min(n, 64))
	for range n {
		var size int
		if size, rest, ok, err = parseHead(rest, '$', maxLength); !ok || len(rest) < size+2 {
			return nil, data, false, err
		}
		if rest[size] != '\r' || rest[size+1] != '\n' {
			return nil, data, false, fmt.Errorf("%w: a string is longer than announced", wire.ErrProtocol)
		}
		args = append(args, string(rest[:size]))
		rest = rest[size+2:]
	}
	return args, rest, true, nil
}

func parseHead(data []byte, kind byte, most int64) (n int, rest []byte, ok bool, err error) {
	line, rest, found := bytes.Cut(data, []byte("\r\n"))
	switch {
	case !found && len(data) > maxLine:
		return 0, data, false, fmt.Errorf("%w: a line of more than %d bytes", wire.ErrProtocol, maxLine)
	case !found:
		return 0, data, false, nil
	case len(line) == 0 || line[0] != kind:
		return 0, data, false, fmt.Errorf("%w: %.40q where %q was due", wire.ErrProtocol, line, kind)
	}
	count, err := strconv.ParseInt(string(line[1:]), 10, 64)
	if err != nil || count < 0 || count > most {
		return 0, data, false, fmt.Errorf("%w: %.40q", wire.ErrProtocol, line)
	}
	return int(count), rest, true, nil
}

// AppendReply appends a server's reply to b. Line ends in a Status or Failure become spaces,
// because they would end the reply.
func AppendReply(b []byte, v wire.Value) []byte {
	switch v.Kind {
	case wire.Int:
		return fmt.Appendf(b, ":%d\r\n", v.Int)
	case wire.Text:
		return fmt.Appendf(b, "$%d\r\n%s\r\n", len(v.Text), v.Text)
	case wire.Status:
		return appendLine(b, '+', v.Text)
	case wire.Failure:
		return appendLine(b, '-', v.Text)
	case wire.List:
		b = fmt.Appendf(b, "*%d\r\n", len(v.List))
		for _, e := range v.List {
			b = AppendReply(b, e)
		}
		return b
	}
	return append(b, "$-1\r\n"...)
}

func appendLine(b []byte, kind byte, text string) []byte {
	b = append(b, kind)
	for i := range len(text) {
		c := text[i]
		if c == '\r' || c == '\n' {
			c = ' '
		}
		b = append(b, c)
	}
	return append(b, "\r\n"...)
}

// ParseReply reads the reply at the start of data, and returns the rest of data. It fails if the reply is incomplete.
func ParseReply(data []byte) (v wire.Value, rest []byte, err error) {
	line, rest, found := bytes.Cut(data, []byte("\r\n"))
	if !found || len(line) == 0 {
		return v, data, io.ErrUnexpectedEOF
	}
	kind, text := line[0], string(line[1:])
	switch kind {
	case '+':
		return wire.Value{Kind: wire.Status, Text: text}, rest, nil
	case '-':
		return wire.Value{Kind: wire.Failure, Text: text}, rest, nil
	}
	switch n, err := strconv.ParseInt(text, 10, 64); {
	case err != nil:
	case kind == ':':
		return wire.Value{Kind: wire.Int, Int: n}, rest, nil
	case n < 0:
		return wire.Value{Kind: wire.Nil}, rest, nil
	case kind == '$' && n > int64(len(rest)-2):
		return v, data, io.ErrUnexpectedEOF
	case kind == '$':
		return wire.Value{Kind: wire.Text, Text: string(rest[:n])}, rest[n+2:], nil
	case kind == '*':
		return parseList(rest, n)
	}
	return v, data, fmt.Errorf("%w: %.40q", wire.ErrProtocol, line)
}

func parseList(data []byte, n int64) (wire.Value, []byte, error) {
	list := wire.Value{Kind: wire.List}
	for range n {
		entry, rest, err := ParseReply(data)
		if err != nil {
			return wire.Value{}, data, err
		}
		list.List = append(list.List, entry)
		data = rest
	}
	return list, data, nil
}
