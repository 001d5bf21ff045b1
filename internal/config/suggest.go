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
	best, like := partial, []string(nil)
	for _, name := range names {
		known := folded(name)
		d := distance(known, typed)
		if d > max(len(known), len(typed))/3 || d > partial {
			if len(typed) < 2 || !strings.HasPrefix(known, typed) && !strings.HasPrefix(typed, known) &&
				!strings.HasSuffix(name, "-"+typed) {
				continue
			}
			d = partial
		}
		if d < best {
			best, like = d, nil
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
			case i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1]:
				d[i][j] = 1 + min(d[i-2][j-2], d[i-1][j], d[i][j-1])
			default:
				d[i][j] = 1 + min(d[i-1][j-1], d[i-1][j], d[i][j-1])
			}
		}
	}
	return d[len(a)][len(b)]
}
