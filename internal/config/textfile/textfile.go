// Package textfile reads text in the forms in which editors and shells save it: UTF-8, UTF-16 or
// UTF-32, with or without a byte order mark, and with the line endings of any system.
package textfile

import (
	"bytes"
	"encoding/binary"
	"unicode/utf16"
	"unicode/utf8"
)

const mark = "\uFEFF"

// Decode is [UTF8] with every line ending turned into \n. It also drops byte order marks at the
// start of later lines, which remain when files are concatenated.
func Decode(data []byte) []byte {
	data = UTF8(data)
	for _, ending := range []string{"\r\n", "\r", "\n" + mark} {
		data = bytes.ReplaceAll(data, []byte(ending), []byte("\n"))
	}
	return data
}

// UTF8 converts text to UTF-8 without a byte order mark. UTF-16 and UTF-32 are recognized by their
// mark, or by two ASCII characters at the start. Anything else is returned as it is, including
// damaged UTF-16, so the result need not be valid UTF-8.
func UTF8(data []byte) []byte {
	for _, size := range []int{4, 2} { // the mark of UTF-32LE begins with that of UTF-16LE
		for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
			if text, ok := (encoding{size, order}).decode(data); ok {
				return bytes.TrimLeft(text, mark)
			}
		}
	}
	return bytes.TrimLeft(data, mark)
}

// encoding is UTF-16 or UTF-32 in one byte order.
type encoding struct {
	size  int // bytes per code unit
	order binary.ByteOrder
}

// unit returns code unit i, or 0 past the end.
func (e encoding) unit(data []byte, i int) rune {
	switch {
	case i >= len(data)/e.size:
		return 0
	case e.size == 2:
		return rune(e.order.Uint16(data[2*i:]))
	}
	return rune(e.order.Uint32(data[4*i:]))
}

func (e encoding) decode(data []byte) (text []byte, ok bool) {
	first, second := e.unit(data, 0), e.unit(data, 1)
	ascii := min(first, second) > 0 && max(first, second) < utf8.RuneSelf
	recognized := string(first) == mark || ascii
	if !recognized || len(data)%e.size != 0 {
		return nil, false
	}
	for i := 0; i < len(data)/e.size; i++ {
		r := e.unit(data, i)
		if pair := utf16.DecodeRune(r, e.unit(data, i+1)); pair != utf8.RuneError {
			r = pair
			i++
		}
		if !utf8.ValidRune(r) {
			return nil, false
		}
		text = utf8.AppendRune(text, r)
	}
	return text, true
}
