package wire

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func held(token string, left time.Duration, fence int64) Reading {
	return Reading{Answered: true, Holds: true, Token: token, Left: left, Fence: fence}
}

func TestEachGoodReplyToInspectIsReadAsTheTableSays(t *testing.T) {
	longest := time.Duration(1<<62/1_000_000) * time.Millisecond
	for _, c := range []struct {
		reply Value
		want  Reading
	}{
		{list(number(0)), Reading{Answered: true}},
		{list(number(1), text("x"), number(1500), text("")), held("x", 1500*time.Millisecond, 0)},
		{list(number(1), text(""), number(0), text("42")), held("", 0, 42)},
		{list(number(1), text("x"), number(-1), text("0")), held("x", -1, 0)},
		{list(number(1), text("x"), number(-2), text("42")), Reading{Answered: true}},
		{list(number(1), text("x"), number(math.MaxInt64), text("9223372036854775807")), held("x", longest,
			math.MaxInt64)},
		{list(number(2), text("list"), number(-1)), Reading{Answered: true, Left: -1,
			Err: errors.New("holds a list, not a lock")}},
		{list(number(2), text("stream"), number(7)), Reading{Answered: true, Left: 7 * time.Millisecond,
			Err: errors.New("holds a stream, not a lock")}},
		{list(number(2), text("list"), number(-2)), Reading{Answered: true}},
	} {
		got := ReadInspection(c.reply, nil)
		if c.want.Err != nil {
			require.EqualError(t, got.Err, c.want.Err.Error())
			got.Err, c.want.Err = nil, nil
		}
		require.Equal(t, c.want, got, "%v", c.reply)
	}
	for _, fence := range []string{"x", "-1", "1.5", " 1", "1e3", "9223372036854775808", "inf", "WRONGTYPE Operation"} {
		got := ReadInspection(list(number(1), text("x"), number(5), text(fence)), nil)
		require.EqualError(t, got.Err, fmt.Sprintf("its fence %q is not a number", fence))
		got.Err = nil
		require.Equal(t, held("x", 5*time.Millisecond, 0), got, "the rest of it counts")
	}
}

// inspectReply draws replies that are good but for at most one element.
func inspectReply(t *rapid.T) Value {
	millis := rapid.OneOf(rapid.Int64Range(-4, 4), rapid.Int64())
	fence := rapid.OneOf(rapid.Just(""), rapid.StringN(0, 3, 9), rapid.Map(rapid.Int64(),
		func(i int64) string { return strconv.FormatInt(i, 10) }))
	var reply Value
	switch rapid.IntRange(0, 2).Draw(t, "code") {
	case 0:
		reply = list(number(0))
	case 1:
		reply = list(number(1), text(rapid.String().Draw(t, "token")), number(millis.Draw(t, "left")),
			text(fence.Draw(t, "fence")))
	case 2:
		reply = list(number(2), text(rapid.String().Draw(t, "type")), number(millis.Draw(t, "left")))
	}
	switch rapid.IntRange(0, 5).Draw(t, "spoilt") {
	case 0:
		reply.List[rapid.IntRange(0, len(reply.List)-1).Draw(t, "at")] = anyValue(1).Draw(t, "odd")
	case 1:
		reply.List = append(reply.List, anyValue(1).Draw(t, "more"))
	case 2:
		reply.List = reply.List[:len(reply.List)-1]
	case 3:
		return anyValue(1).Draw(t, "any")
	}
	return reply
}

// isGoodInspect tells by kinds and value, apart from the decoder, whether a reply is one of the script's.
func isGoodInspect(reply Value) bool {
	kinds := ""
	for _, v := range reply.List {
		kinds += map[Kind]string{Int: "i", Text: "t", Status: "t"}[v.Kind] + " "
	}
	switch kinds {
	case "i ":
		return reply.List[0].Int == 0
	case "i t i ":
		return reply.List[0].Int == 2 && reply.List[2].Int >= -2
	case "i t i t ":
		return reply.List[0].Int == 1 && reply.List[2].Int >= -2
	}
	return false
}

func checkInspectReply(t *rapid.T) {
	reply := inspectReply(t)
	got := ReadInspection(reply, nil)
	if len(reply.List) == 3 && reply.List[0].Int == 3 {
		return // see checkReadersReply
	}
	if !isGoodInspect(reply) {
		require.ErrorContains(t, got.Err, "unexpected reply")
		require.ErrorContains(t, got.Err, "inspect")
		require.Equal(t, Reading{Err: got.Err}, got, "it tells nothing else")
		return
	}
	require.True(t, got.Answered)
	require.GreaterOrEqual(t, got.Left, time.Duration(-1))
	require.GreaterOrEqual(t, got.Fence, int64(0))
	items := reply.List
	gone := len(items) == 1 || items[2].Int == -2
	require.Equal(t, len(items) == 4 && !gone, got.Holds)
	if got.Holds {
		require.Equal(t, items[1].Text, got.Token)
		fence := items[3].Text
		number, err := strconv.ParseUint(fence, 10, 63)
		require.Equal(t, fence != "" && (err != nil || fmt.Sprint(number) != fence), got.Err != nil, "%v", got.Err)
		if got.Err == nil {
			require.EqualValues(t, number, got.Fence)
		}
	} else {
		require.Empty(t, got.Token)
		require.Equal(t, !gone, got.Err != nil)
	}
	if !gone && items[2].Int <= 1<<62/1_000_000 {
		require.Equal(t, max(-1, time.Duration(items[2].Int)*time.Millisecond), got.Left)
	}
}

func TestAnyOtherReplyToInspectIsAnErrorAndNeverAToken(t *testing.T) {
	rapid.Check(t, checkInspectReply)
}

func FuzzInspectReply(f *testing.F) { f.Fuzz(rapid.MakeFuzz(checkInspectReply)) }

// checkReadersReply reads a list of readers that is good but for at most one element.
func checkReadersReply(t *rapid.T) {
	want := rapid.MapOf(rapid.String(), rapid.Int64Range(1, 1<<40)).Draw(t, "readers")
	pairs := list()
	for token, left := range want {
		pairs.List = append(pairs.List, text(token), number(left))
	}
	good := rapid.Bool().Draw(t, "good")
	if !good {
		odd := anyValue(1).Filter(func(v Value) bool { return v.Kind != Int }).Draw(t, "odd")
		pairs.List = append(pairs.List, []Value{text("x"), odd}[:rapid.IntRange(1, 2).Draw(t, "extra")]...)
	}
	got := ReadInspection(list(number(3), number(7), pairs), nil)
	if !good {
		require.ErrorContains(t, got.Err, "unexpected reply")
		require.Equal(t, Reading{Err: got.Err}, got, "it tells nothing else")
		return
	}
	require.Equal(t, Readers, got.Token)
	require.Len(t, got.Readers, len(want))
	for token, left := range want {
		require.Equal(t, held(token, time.Duration(left)*time.Millisecond, 0), got.As(token))
	}
	require.Equal(t, Reading{Answered: true}, got.As(ReaderToken(NewToken("other"))))
}

func TestListOfReadersIsReadWholeOrNotAtAll(t *testing.T) { rapid.Check(t, checkReadersReply) }

func FuzzReadersReply(f *testing.F) { f.Fuzz(rapid.MakeFuzz(checkReadersReply)) }
