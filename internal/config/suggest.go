package config

import (
	"strings"
	"unicode"
)

// DidYouMean returns "; did you mean a or b?" with the names closest to typed, or "" if none is
// close. It does not quote typed, which may be a password.
func DidYouMean(typed string, names []string) string {
	const partial = 3 // a part of a name ranks behind a typo
	typed = folded(typed)
	best := partial
	var like []string // the names at the distance best
	for _, name := range names {
		known := folded(name)
		d := distance(known, typed)
		isTypo := d <= min(partial, max(len(known), len(typed))/3)
		if !isTypo {
			if !sharesPart(typed, name) {
				continue
			}
			d = partial
		}
		if d < best {
			best = d
			like = nil
		}
		if d == best {
			like = append(like, name)
		}
	}
	if like == nil {
		return ""
	}
	return "; did you mean " + strings.Join(like, " or ") + "?"
}

// sharesPart reports whether typed, which is folded, is the start of a name, begins with it, or is its last word.
func sharesPart(typed, name string) bool {
	if len(typed) < 2 {
		return false
	}
	known := folded(name)
	return strings.HasPrefix(known, typed) || strings.HasPrefix(typed, known) || strings.HasSuffix(name, "-"+typed)
}

var withoutSeparators = strings.NewReplacer("-", "", "_", "", " ", "")

// folded makes node-timeout, NODE_TIMEOUT and nodeTimeout equal.
func folded(name string) string { return withoutSeparators.Replace(strings.ToLower(name)) }

// SameName reports whether two names differ only in case and in the separators between their words.
func SameName(a, b string) bool { return folded(a) == folded(b) }

// IsName reports whether text looks enough like the name of a flag or setting to be shown.
func IsName(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsLetter(r) && r != '-' && r != '_' })
}

// distance counts the letters to add, remove, change or swap with a neighbor to get from a to b.
func distance(a, b string) int {
	d := make([][]int, len(a)+1)
	for i := range d {
		d[i] = make([]int, len(b)+1)
		for j := range d[i] {
			switch {
			case i == 0 || j == 0:
				d[i][j] = i + j
			case a[i-1] == b[j-1]:
				d[i][j] = d[i-1][j-1]
			case endSwapped(a[:i], b[:j]):
				d[i][j] = 1 + min(d[i-2][j-2], d[i-1][j], d[i][j-1])
			default:
				d[i][j] = 1 + min(d[i-1][j-1], d[i-1][j], d[i][j-1])
			}
		}
	}
	return d[len(a)][len(b)]
}

// endSwapped reports whether a and b end with the same two letters in opposite order.
func endSwapped(a, b string) bool {
	i, j := len(a), len(b)
	if i < 2 || j < 2 {
		return false
	}
	return a[i-1] == b[j-2] && a[i-2] == b[j-1]
}
