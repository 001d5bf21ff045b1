// Package keyname says which keys a lock may have, and shows keys in error texts. It is pure.
//
//	err := keyname.Check([]string{"order:4711"}, "app:")
//	text := fmt.Sprintf("redlock: release %s: …", keyname.List(keys))
package keyname

import (
	"errors"
	"fmt"
	"strings"

	"github.com/redlock-go/redlock/internal/phrase"
	"github.com/redlock-go/redlock/internal/wire"
)

// The limits of one lock. A command with many keys blocks its node for all other clients.
const (
	MaxBytes   = 1 << 20 // of one key
	MaxPermits = 1024    // ten bits, as for the worker's number in an ID

	maxKeys     = 1000
	maxAllBytes = 8 << 20
)

// Check refuses an empty list, too many keys, duplicates, and invalid keys. The nodes store each key
// with the prefix, so length and ending are checked with it.
func Check(keys []string, prefix string) error {
	if err := checkList(keys); err != nil {
		return err
	}
	all := 0
	for i, key := range keys {
		stored := prefix + key
		all += len(stored)
		if len(stored) > MaxBytes {
			return fmt.Errorf("redlock: %s %s: %s bytes long; a key has at most %s",
				argument(keys, i), Quote(key), Grouped(len(stored)), Grouped(MaxBytes))
		}
		if before, _, found := wire.CutPermit(stored); found {
			return reserved(keys, i, stored[len(before):])
		}
		for _, suffix := range []string{wire.ListSuffix, wire.FenceSuffix} {
			if strings.HasSuffix(stored, suffix) {
				return reserved(keys, i, suffix)
			}
		}
	}
	if all > maxAllBytes {
		return fmt.Errorf("redlock: keys: %s bytes together; the keys of a lock have at most %s",
			Grouped(all), Grouped(maxAllBytes))
	}
	return nil
}

func reserved(keys []string, i int, suffix string) error {
	return fmt.Errorf("redlock: %s %s: redlock keeps names that end in %q for itself",
		argument(keys, i), Quote(keys[i]), suffix)
}

// MostPermits returns how many permits fit into one command, because the gate may be sent all of them.
func MostPermits(keys []string, prefix string) int {
	all := 0
	for _, key := range keys {
		all += len(prefix) + len(key)
	}
	return min(MaxPermits/len(keys), maxAllBytes/all)
}

// CheckPermits refuses a number of permits that is out of range.
func CheckPermits(keys []string, prefix string, permits int) error {
	if most := MostPermits(keys, prefix); permits < 1 || permits > most {
		return fmt.Errorf("redlock: %v: %d is outside 1 … %s", phrase.Permits, permits, Grouped(most))
	}
	return nil
}

func checkList(keys []string) error {
	switch {
	case len(keys) == 0:
		return errors.New("redlock: keys: none given")
	case len(keys) == 1 && keys[0] == "":
		return errors.New("redlock: key is empty")
	case len(keys) == 1:
		return nil
	case len(keys) > maxKeys:
		return fmt.Errorf("redlock: keys: %s given; a lock has at most %s", Grouped(len(keys)), Grouped(maxKeys))
	}
	seen := make(map[string]int, len(keys))
	for i, key := range keys {
		if key == "" {
			return fmt.Errorf("redlock: keys[%d]: is empty", i)
		}
		if j, ok := seen[key]; ok {
			return fmt.Errorf("redlock: keys[%d] and keys[%d]: both are %s", j, i, Quote(key))
		}
		seen[key] = i
	}
	return nil
}

// argument returns the name of keys[i] for an error text: the caller may have given a single key.
func argument(keys []string, i int) string {
	if len(keys) == 1 {
		return "key"
	}
	return fmt.Sprintf("keys[%d]", i)
}
