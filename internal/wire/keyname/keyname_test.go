package keyname

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
)

func numbered(n int, format string) []string {
	keys := make([]string, n)
	for i := range keys {
		keys[i] = fmt.Sprintf(format, i)
	}
	return keys
}

func TestNoLockHasTheNameOfAKeyBesideALock(t *testing.T) {
	for _, key := range []string{"{k}:redlock-fence", "{k}:redlock-waiters", ":redlock-fence", "a{b}c:redlock-waiters"} {
		require.ErrorContains(t, Check([]string{key}, ""), "redlock keeps names that end in")
		require.ErrorContains(t, Check([]string{"a", key}, ""), "keys[1]")
	}
	require.ErrorContains(t, Check([]string{"fence"}, "app:redlock-"), `":redlock-fence"`)
	for _, key := range []string{"{k}:fence", "{k}:waiters", "redlock-fence", "{k}:redlock-fences", ":redlock-fence ", "k:Redlock-fence"} {
		require.NoError(t, Check([]string{key}, ""), key)
	}
}

func TestALockHasAThousandKeysAtMost(t *testing.T) {
	keys := numbered(1001, "order:%d")
	require.NoError(t, Check(keys[:1000], ""))
	require.EqualError(t, Check(keys, ""), "redlock: keys: 1,001 given; a lock has at most 1,000")
}

// A thousand keys took half a million comparisons once.
func TestTheKeysOfALockAreComparedInLinearTime(t *testing.T) {
	keys := numbered(1000, strings.Repeat("x", 2000)+"%04d") // alike but for the end
	least := func(check func()) time.Duration {
		took := time.Hour
		for range 3 {
			begin := time.Now()
			check()
			took = min(took, time.Since(begin))
		}
		return took
	}
	eachWithEach := least(func() {
		for i, key := range keys {
			require.Equal(t, i, slices.Index(keys, key))
		}
	})
	hashing := least(func() { // which is slow in an emulator
		first := make(map[string]int, len(keys))
		for i, key := range keys {
			if _, found := first[key]; !found {
				first[key] = i
			}
		}
	})
	require.Less(t, least(func() { require.NoError(t, checkList(keys)) })-hashing, eachWithEach/10)
	keys[999] = keys[3]
	require.ErrorContains(t, checkList(keys), "keys[3] and keys[999]: both are")
	require.Less(t, len(checkList(keys).Error()), 300)
}

func TestTheLengthOfKeysIsBounded(t *testing.T) {
	long := strings.Repeat("k", 1<<20)
	require.NoError(t, Check([]string{long}, ""))
	require.ErrorContains(t, Check([]string{long + "k"}, ""), "1,048,577 bytes long; a key has at most 1,048,576")
	require.ErrorContains(t, Check([]string{long}, "app:"), "1,048,580 bytes long")
	keys := numbered(9, long[1:]+"%d")
	require.NoError(t, Check(keys[:8], ""))
	require.EqualError(t, Check(keys, ""),
		"redlock: keys: 9,437,184 bytes together; the keys of a lock have at most 8,388,608")
}

func TestLongKeysAndLongListsAreShortened(t *testing.T) {
	require.Equal(t, `"a", "b\n"`, List([]string{"a", "b\n"}))
	hundred := strings.Repeat("h", 100)
	require.Equal(t, `"`+hundred+`"`, Quote(hundred))
	got := Quote("begin" + strings.Repeat("m", 1<<20) + "end")
	require.Regexp(t, `^"beginm{40}…m{42}end" \(1,048,584 bytes\)$`, got)
	for i := range 4 { // characters of three bytes are not cut
		got := Quote(strings.Repeat("x", i) + strings.Repeat("€", 100))
		require.NotContains(t, got, `\x`)
		require.True(t, utf8.ValidString(got))
	}
	require.Less(t, len(Quote(strings.Repeat("\xff", 1000))), 500)

	keys := numbered(1000, "k%d")
	require.Equal(t, `"k0", "k1", "k2", "k3", "k4", "k5", "k6", "k7", "k8", "k9" and 990 more`, List(keys))
	require.NotContains(t, List(keys[:10]), "more")
}

func TestThousandsAreGrouped(t *testing.T) {
	for n, text := range map[int]string{0: "0", 999: "999", 1000: "1,000", 1_000_000: "1,000,000", 12_345: "12,345"} {
		require.Equal(t, text, Grouped(n))
	}
}
