package wire

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestWakeUpsOfAllVersionsAreRead(t *testing.T) {
	const channel = "redlock/me"
	entry, permit := Entry(channel, 5, 7), PermitName("a+b c", 3)
	require.Equal(t, channel, Entry(channel, 1, 7))
	for message, want := range map[string]WakeUp{
		"orders":                    {Entry: channel, Key: "orders"},
		"orders" + ListSuffix:       {Entry: channel, Key: "orders", Second: true},
		"a+b c":                     {Entry: channel, Key: "a+b c"},
		entry:                       {Entry: entry},
		entry + permit:              {Entry: entry, Key: permit},
		entry + permit + ListSuffix: {Entry: entry, Key: permit, Second: true},
		channel + " 5 7@1500+a@1+b": {Entry: entry, Key: "a@1+b", HeldFor: 1500 * time.Millisecond},
		channel + " 5 7@x+orders":   {Entry: entry, Key: "orders"},
		channel + " 1 7+a@1":        {Entry: ReaderEntry(channel, 7), Key: "a@1"},
	} {
		require.Equal(t, want, ReadWakeUp(channel, message))
	}
}

func FuzzWakeUpKeepsItsKey(f *testing.F) {
	f.Add("orders", true)
	f.Fuzz(func(t *testing.T, key string, second bool) {
		if strings.HasSuffix(key, ListSuffix) { // no lock has such a key
			return
		}
		entry := Entry("redlock/me", 5, 7)
		message := entry + key
		if second {
			message += ListSuffix
		}
		require.Equal(t, WakeUp{Entry: entry, Key: key, Second: second}, ReadWakeUp("redlock/me", message))
	})
}

func TestTheScriptsHaveTheSameTimesForListsAndReservations(t *testing.T) {
	require.EqualValues(t, 30000, ListTTL.Milliseconds())
	require.EqualValues(t, 250, ReservationTTL.Milliseconds())
	require.Contains(t, luaFile("turns"), "listTTL, reservationTTL = 30000, 250")
}

func TestASurveyHasOneHolderForEachKey(t *testing.T) {
	token := NewToken(strings.Repeat("long", 100))
	holders, err := ReadSurvey(list(text(""), text("="+token[len(token)-holderLength:]), text("=")), 3)
	require.NoError(t, err)
	require.Equal(t, []Holder{Free, HolderOf(token), HolderOf("")}, holders)
	for _, v := range []Value{{}, text(""), list(text("")), list(text(""), number(0)), list(text(""), text(""), text(""))} {
		_, err := ReadSurvey(v, 2)
		require.ErrorContains(t, err, "unexpected reply", "%v", v)
	}
}
