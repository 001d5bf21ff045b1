package wire

import (
	"strconv"
	"strings"
)

// PermitInfix stands before the number at the end of a permit's name.
const PermitInfix = ":redlock-permit-"

// PermitName returns the key under which permit i of a key is locked. Permit 0 is the key itself.
func PermitName(key string, i int) string {
	if i == 0 {
		return key
	}
	return besideOnly(key, PermitInfix+strconv.Itoa(i))
}

// SplitPermit is the reverse of [PermitName].
func SplitPermit(name string) (key string, i int) {
	key, number, found := CutPermit(name)
	if !found || len(key) < 3 {
		return name, 0
	}
	if key[len(key)-1] == '}' {
		key = key[1:]
	}
	key = key[:len(key)-1]
	i, _ = strconv.Atoi(number)
	if PermitName(key, i) != name {
		return name, 0
	}
	return key, i
}

// CutPermit cuts [PermitInfix] and a number off the end of a name.
func CutPermit(name string) (before, number string, found bool) {
	end := len(strings.TrimRight(name, "0123456789"))
	before, found = strings.CutSuffix(name[:end], PermitInfix)
	return before, name[end:], found && end < len(name)
}

// KeyOf returns the key that a permit belongs to.
func KeyOf(name string) string {
	key, _ := SplitPermit(name)
	return key
}

// PermitNames returns the names of the first n permits of a key.
func PermitNames(key string, n int) []string {
	names := make([]string, n)
	for i := range names {
		names[i] = PermitName(key, i)
	}
	return names
}
