package keyname

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"
)

// List shows at most ten keys.
func List(keys []string) string {
	const most = 10
	shown := keys[:min(len(keys), most)]
	q := make([]string, len(shown))
	for i, k := range shown {
		q[i] = Quote(k)
	}
	text := strings.Join(q, ", ")
	if more := len(keys) - len(shown); more > 0 {
		text += fmt.Sprintf(" and %s more", Grouped(more))
	}
	return text
}

// maxShown is the longest key, in bytes, shown in full.
const maxShown = 100

// Quote shows a key in quotes. It leaves out the middle of a long key.
func Quote(key string) string {
	if len(key) <= maxShown {
		return strconv.Quote(key)
	}
	return fmt.Sprintf("%q (%s bytes)", Shorten(key), Grouped(len(key)))
}

// Shorten leaves out the middle of a long key.
func Shorten(key string) string {
	if len(key) <= maxShown {
		return key
	}
	const side = 45
	head, tail := side, len(key)-side
	for ; head > 0 && !utf8.RuneStart(key[head]); head-- {
	}
	for ; tail < len(key) && !utf8.RuneStart(key[tail]); tail++ {
	}
	return key[:head] + "…" + key[tail:]
}

// Grouped shows a number with a comma between thousands.
func Grouped(n int) string {
	text := strconv.Itoa(n)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}
