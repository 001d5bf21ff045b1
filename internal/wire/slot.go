package wire

import (
	"regexp"
	"strconv"
	"strings"
	"sync"
)

// Slots is the number of slots over which a cluster spreads its keys.
const Slots = 16384

// Slot returns the slot of a key: the CRC-16 (XMODEM) of its first {tag}, or of the whole key if it has none.
func Slot(key string) int {
	if tagged(key) {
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
	for n, missing := 0, Slots; missing > 0; n++ {
		if slot := Slot(strconv.Itoa(n)); !found[slot] {
			keys[slot], found[slot] = int32(n), true
			missing--
		}
	}
	return &keys
})

// KeysOf returns the keys of a SET or of a call of a script, and nil for other commands.
func KeysOf(command []string) []string {
	switch command[0] {
	case "set":
		return command[1:2]
	case "eval", "evalsha":
		n, _ := strconv.Atoi(command[2])
		return command[3:][:n]
	}
	return nil
}

// slotInfix follows the tag that Colocate puts before a name.
const slotInfix = ":redlock-slot:"

var slotPrefix = regexp.MustCompile(`\{\d+\}` + slotInfix)

// Colocate renames the side keys in a command that a cluster would keep in another slot than their lock. That
// happens to a key with a } but no tag, which cannot serve as a tag itself. The new name is
// {number}:redlock-slot:name.
func Colocate(command []string) {
	var homes []string
	for _, name := range KeysOf(command) {
		if key := KeyOf(name); strings.Contains(key, "}") && !tagged(key) {
			homes = append(homes, key)
		}
	}
	if homes == nil {
		return
	}
	for i, word := range command {
		for _, key := range homes {
			if strings.Contains(word, "{"+key+"}:redlock-") {
				command[i] = "{" + KeyIn(Slot(key)) + "}" + slotInfix + word
				break
			}
		}
	}
}

// WithoutSlot undoes Colocate for the key in a wake-up.
func WithoutSlot(message string) string { return slotPrefix.ReplaceAllLiteralString(message, "") }
