// Package textfile reads text in the forms in which editors and shells save it: UTF-8 with or without
// a byte order mark, or UTF-16 with one, and with the line endings of any system.
package textfile

import (
	"bytes"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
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

// UTF8 drops a byte order mark, and converts UTF-16 that has one to UTF-8, with U+FFFD where it is
// damaged. Other bytes stay as they are, because a password need not be valid UTF-8. So UTF-32, and
// UTF-16 without a mark, keep their zero bytes, which the caller must refuse.
func UTF8(data []byte) []byte {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), data) // it accepts any bytes
	// A file that iconv has converted has two marks if its original had one.
	return bytes.TrimLeft(text, mark)
}
