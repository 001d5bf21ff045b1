package wire

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// Slots is the number of slots over which a cluster spreads its keys.
const Slots = 16384

// Slot returns the slot of a key: the CRC-16 (XMODEM) of its first {tag}, or of the whole key if it has none.
func Slot(key string) int {
	if HasTag(key) {
		_, key, _ = strings.Cut(key, "{")
		key, _, _ = strings.Cut(key, "}")
	}
	var sum uint16
	for i := range len(key) {
		sum ^= uint16(key[i]) << 8
		for range 8 {
			overflows := sum&0x8000 != 0
			sum <<= 1
			if overflows {
				sum ^= 0x1021
			}
		}
	}
	return int(sum) % Slots
}

// KeyIn returns the smallest number that lies in a slot if it is used as a key.
func KeyIn(slot int) string { return strconv.Itoa(int(smallestKeys()[slot])) }

var smallestKeys = sync.OnceValue(func() *[Slots]int32 {
	var keys [Slots]int32
	var found [Slots]bool
	missing := Slots
	for n := 0; missing > 0; n++ {
		if slot := Slot(strconv.Itoa(n)); !found[slot] {
			keys[slot] = int32(n)
			found[slot] = true
			missing--
		}
	}
	return &keys
})

// KeysOf returns the keys of a SET, GET, EXISTS, PTTL or script call, and nil for other commands.
func KeysOf(command []any) (keys []string) {
	var args []any
	switch command[0] {
	case "set", "get", "exists", "pttl":
		args = command[1:2]
	case "eval", "evalsha":
		numKeys := command[2].(int)
		args = command[3:][:numKeys]
	}
	for _, key := range args {
		keys = append(keys, key.(string))
	}
	return keys
}

// FirstKeyIndex returns where a SET, GET, EXISTS, PTTL or script call has its first key, and 0 if it has none or is another command.
func FirstKeyIndex(command []any) int {
	switch command[0] {
	case "set", "get", "exists", "pttl":
		return 1
	case "eval", "evalsha":
		if command[2] != 0 {
			return 3
		}
	}
	return 0
}

// slotInfix follows the tag that [Colocated] puts before a name.
const slotInfix = ":redlock-slot:"

var slotPrefix = regexp.MustCompile(`\{\d+\}` + slotInfix)

// Colocated returns a command with other names for the side keys that a cluster would keep in another slot than
// their lock. That happens to a key with a } but no tag, which cannot serve as a tag itself. The new name is
// {number}:redlock-slot:name.
func Colocated(command []any) []any {
	var homes []string
	for _, name := range KeysOf(command) {
		if key := KeyOf(name); isAway(key) {
			homes = append(homes, key)
		}
	}
	if homes == nil {
		return command
	}
	command = slices.Clone(command)
	for i, arg := range command {
		word, _ := arg.(string)
		for _, key := range homes {
			if name := ColocatedName(key, word); name != word {
				command[i] = name
				break
			}
		}
	}
	return command
}

// ColocatedName is [Colocated] for one name, which may be that of a side key of key.
func ColocatedName(key, name string) string {
	if isAway(key) && strings.Contains(name, "{"+key+"}:redlock-") {
		return "{" + KeyIn(Slot(key)) + "}" + slotInfix + name
	}
	return name
}

// isAway reports whether the side keys of a key lie in other slots than the key.
func isAway(key string) bool { return strings.Contains(key, "}") && !HasTag(key) }

// WithoutSlot undoes [Colocated] for a name, or for the key in a wake-up.
func WithoutSlot(text string) string {
	if !strings.Contains(text, slotInfix) { // a listing brings millions of names here
		return text
	}
	return slotPrefix.ReplaceAllLiteralString(text, "")
}
