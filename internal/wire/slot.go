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
		sum = sum<<8 ^ crcTable[byte(sum>>8)^key[i]]
	}
	return int(sum) % Slots
}

// crcTable has the CRC-16 of each byte.
var crcTable = func() (table [256]uint16) {
	for i := range table {
		sum := uint16(i) << 8
		for range 8 {
			overflows := sum&0x8000 != 0
			sum <<= 1
			if overflows {
				sum ^= 0x1021
			}
		}
		table[i] = sum
	}
	return table
}()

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

// KeysOf returns the keys of any command that we send.
func KeysOf(command []any) (keys []string) {
	first, count := keysIn(command)
	for _, key := range command[first:][:count] {
		keys = append(keys, key.(string))
	}
	return keys
}

// FirstKeyIndex returns where a command has its first key, or 0 if it has none.
func FirstKeyIndex(command []any) int {
	first, _ := keysIn(command)
	return first
}

// FirstKey returns the first key of a command, or "".
func FirstKey(command []any) string {
	if first := FirstKeyIndex(command); first > 0 {
		return command[first].(string)
	}
	return ""
}

func keysIn(command []any) (first, count int) {
	switch command[0] {
	case "set", "get", "del", "exists", "pttl", "pexpire", "zrange", "zscore":
		return 1, 1
	case "eval", "evalsha":
		if command[2] != 0 {
			return 3, command[2].(int)
		}
	}
	return 0, 0
}

// slotInfix follows the tag that [Colocated] puts before a name.
const slotInfix = ":redlock-slot:"

var slotPrefix = regexp.MustCompile(`\{\d+\}` + slotInfix)

// Colocated returns a command with other names for the side keys that a cluster would keep in another slot than
// their lock. That happens to a key with a } but no tag, which cannot serve as a tag itself. The new name is
// {number}:redlock-slot:name.
func Colocated(command []any) []any {
	var homes []string
	first, count := keysIn(command)
	for _, name := range command[first:][:count] {
		if key := KeyOf(name.(string)); isAway(key) {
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
