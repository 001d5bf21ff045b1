package wire

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// The numbers are the answers of a server to CLUSTER KEYSLOT.
func TestSlotIsThatOfACluster(t *testing.T) {
	for key, slot := range map[string]int{"": 0, "123456789": 12739, "foo": 12182, "a{foo}{bar}": 12182} {
		require.Equal(t, slot, Slot(key), key)
	}
	require.NotEqual(t, Slot("foo"), Slot("{}{foo}"))
	for slot := range Slots {
		require.Equal(t, slot, Slot(KeyIn(slot)))
	}
}

func TestColocateGivesEachSideKeyOneNameInTheSlotOfItsLock(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		key := rapid.StringMatching(`[a{}:]{1,6}`).Draw(t, "key")
		permit := PermitName(key, rapid.IntRange(0, 2).Draw(t, "permit"))
		at := Listing{Name: ListName(key), Width: 1}
		acquire := Colocated(AcquireArgs(Script{}, []any{permit}, "token", time.Second, "1", time.Hour, at))
		keys, list := KeysOf(acquire), acquire[9].(string)
		for _, name := range append(slices.Clone(keys), list) {
			require.Equal(t, Slot(key), Slot(name), name)
		}
		require.Equal(t, permit, WithoutSlot(keys[0]))
		require.Equal(t, at.Name, WithoutSlot(list))
		if permit == key {
			require.Equal(t, key, keys[0], "other clients know a lock by its name")
		}

		require.Equal(t, keys[:1], KeysOf(Colocated(Set{Key: permit, Token: "token"}.Args())))
		release := Colocated(ReleaseArgs(Script{}, []Release{{Key: permit, Token: "token", Listed: true}}))
		require.Equal(t, keys[:1], KeysOf(release))
		require.Contains(t, release, list)
		require.Subset(t, Colocated(InspectArgs(Script{}, permit, "")), keys)

		reader := Colocated(Share{Key: key, Token: "token"}.ReleaseArgs(true))
		readers := KeysOf(reader)[1]
		require.Equal(t, Slot(key), Slot(readers))
		require.Contains(t, reader, list)
		require.Contains(t, Colocated(InspectArgs(Script{}, key, "")), readers)
	})
}
