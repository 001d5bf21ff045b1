package wire

import (
	"fmt"
	"strconv"
)

// AppendCommand appends a command to b. Its arguments are strings and integers.
// Anything else is a mistake of the caller, and panics.
func AppendCommand(b []byte, args []any) []byte {
	b = appendHead(b, '*', int64(len(args)))
	for _, arg := range args {
		b = appendArg(b, arg)
	}
	return b
}

func appendArg(b []byte, arg any) []byte {
	switch arg := arg.(type) {
	case string:
		return appendText(b, arg)
	case int64:
		return appendInt(b, arg)
	case int:
		return appendInt(b, int64(arg))
	}
	panic(fmt.Sprintf("wire: a %T is no argument", arg))
}

func appendHead(b []byte, kind byte, n int64) []byte {
	return append(strconv.AppendInt(append(b, kind), n, 10), "\r\n"...)
}

func appendText(b []byte, s string) []byte {
	b = append(appendHead(b, '$', int64(len(s))), s...)
	return append(b, "\r\n"...)
}

func appendInt(b []byte, i int64) []byte {
	var room [20]byte
	digits := strconv.AppendInt(room[:0], i, 10)
	b = append(appendHead(b, '$', int64(len(digits))), digits...)
	return append(b, "\r\n"...)
}
