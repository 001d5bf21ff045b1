package wire

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

var (
	renews   = ScriptOf("renew")
	acquires = ScriptOf("acquire")
	releases = ScriptOf("release")
)

func number(i int64) Value      { return Value{Kind: Int, Int: i} }
func text(s string) Value       { return Value{Kind: Text, Text: s} }
func list(items ...Value) Value { return Value{Kind: List, List: items} }

const week = 7 * 24 * time.Hour

func TestTheCommandsOnTheWire(t *testing.T) {
	ttl := 1500*time.Millisecond + 999*time.Microsecond
	require.Equal(t, []any{"set", "orders", "me/x", "nx", "px", int64(1500)}, Set{"orders", "me/x", ttl}.Args())
	require.Equal(t, []any{"evalsha", renews.SHA, 1, "orders", "me/x", int64(1500), "heal", "", int64(604800000)},
		RenewArgs(renews, []any{"orders"}, "me/x", ttl, Heals, "", week))
	require.Equal(t, []any{"evalsha", renews.SHA, 4, "a", "b", "{a}:redlock-fence", "{b}:redlock-fence", "me/x",
		int64(1500), "reset", "17", int64(604800000)}, RenewArgs(renews, []any{"a", "b"}, "me/x", ttl, Resets, "17", week))
	require.Equal(t, []any{"evalsha", acquires.SHA, 2, "a", "b", "me/x", int64(1500), "", int64(604800000)},
		AcquireArgs(acquires, []any{"a", "b"}, "me/x", ttl, "", week, Listing{}))
	require.Equal(t, []any{"evalsha", acquires.SHA, 2, "a", "{a}:redlock-fence", "me/x", int64(1500), "17",
		int64(604800000), "{a}:redlock-waiters", "redlock/me", "23", "polls", "yielded", 1, 0, int64(31), "29", "redlock/me 2 7+"},
		AcquireArgs(acquires, []any{"a"}, "me/x", ttl, "17", week, Listing{
			Name: "{a}:redlock-waiters", Caller: Waiter{"redlock/me", 23}, Polls: true, Claim: Yielded, Width: 1,
			Time: 31, Others: []Waiter{{"redlock/me 2 7+", 29}},
		}))
	require.Equal(t, []any{"evalsha", releases.SHA, 2, "a", "b", "me/x", "me/x"}, ReleaseAllArgs(releases, []any{"a",
		"b"}, "me/x"))
}

func TestReleasesTravelTogetherAndThoseThatConcernAListComeLastAndNameIt(t *testing.T) {
	together := []Release{
		{Key: "b", Token: "me/2"}, {Key: "e", Token: "me/5"},
		{Key: "a", Token: "me/1", Listed: true, Wake: WakeAlways}, {Key: "{d}", Token: "me/4", Listed: true, Channel: "redlock/me"},
	}
	args := ReleaseArgs(releases, together)
	require.Equal(t, []any{
		"evalsha", releases.SHA, 4, "b", "e", "a", "{d}", "me/2", "me/5", "me/1", "me/4",
		"{a}:redlock-waiters", "{d}:redlock-waiters", "", "redlock/me", int64(-1), int64(0),
	}, args)
	require.Equal(t, string(AppendCommand(nil, args)), string(AppendReleases(nil, releases, together)))
	for i := range 2 {
		part, ok := ReplyToRelease(list(number(1), number(2)), i, 2)
		require.True(t, ok)
		require.Equal(t, number(int64(i+1)), part)
		part, ok = ReplyToRelease(text("OK"), i, 2)
		require.True(t, ok)
		require.Equal(t, number(1), part)
		for _, v := range []Value{list(number(1)), number(1), text("OKAY"), {}} {
			_, ok := ReplyToRelease(v, i, 2)
			require.False(t, ok)
		}
	}
}

func TestEachGoodReplyIsReadAsTheTableSays(t *testing.T) {
	timed := func(o Outcome, left time.Duration) Result { return Result{Outcome: o, Timed: left >= 0, Left: left} }
	unlisted, no := number(Gone), number(0)
	alone := Place{Since: 17, Listed: true, Added: true, Alone: true, ListLeft: ListTTL}
	blocked := timed(OtherToken, 5*time.Millisecond)
	blocked.Blocked, blocked.Holder = 1, "me/x"
	blocked.Place = Place{Since: 17, Listed: true, ListLeft: time.Second}
	endless := Result{Outcome: OtherToken, Holder: ""}
	longest := timed(OtherToken, Millis(math.MaxInt64))
	longest.Holder = "me/x"
	renewed := timed(Done, 1500*time.Millisecond)
	renewed.Fence = 7
	for _, c := range []struct {
		got, want Result
	}{
		{ReadSet(Value{Kind: Status, Text: "OK"}), Result{Outcome: Done}},
		{ReadSet(text("OK")), Result{Outcome: Done}},
		{ReadSet(Value{}), Result{Outcome: OtherToken}},
		{ReadAcquire(list(number(1), number(5), number(0), text("17"), number(-1), number(1)), 1), Result{Outcome: Done, Fence: 5, Place: alone}},
		{ReadAcquire(list(number(1), number(0), number(1), text(""), unlisted, no), 2), Result{Outcome: Done, Chosen: 1}},
		{ReadAcquire(list(number(1), number(MaxFence), number(0), text(""), unlisted, no), 1), Result{Outcome: Done, Fence: MaxFence}},
		{ReadAcquire(list(number(0), number(2), number(5), text("me/x"), text("17"), number(1000), no), 2), blocked},
		{ReadAcquire(list(number(0), number(1), number(-1), text(""), text("0"), unlisted, no), 2), endless},
		{ReadAcquire(list(number(0), number(1), number(-2), text(""), text(""), unlisted, no), 2), endless},
		{ReadAcquire(list(number(0), number(1), number(math.MaxInt64), text("me/x"), text(""), unlisted, no), 2), longest},
		{ReadRenewal(list(number(1), number(1500), number(7))), renewed},
		{ReadRenewal(list(number(2))), Result{Outcome: Healed}},
		{ReadRenewal(list(number(3))), Result{Outcome: Missing}},
		{ReadRenewal(list(number(0))), Result{Outcome: OtherToken}},
		{ReadRelease(number(0)), Result{Outcome: OtherToken}},
		{ReadRelease(number(1)), Result{Outcome: Done}},
		{ReadRelease(number(2)), Result{Outcome: Missing}},
		{ReadRelease(number(4)), Result{Outcome: OtherToken, Woke: true}},
		{ReadRelease(number(5)), Result{Outcome: Done, Woke: true}},
		{ReadRelease(number(6)), Result{Outcome: Missing, Woke: true}},
		{ReadReleases(list(number(1), number(1)), 2), Result{Outcome: Done}},
		{ReadReleases(list(number(1), number(2)), 2), Result{Outcome: Missing}},
		{ReadReleases(list(number(0), number(1)), 2), Result{Outcome: OtherToken}},
	} {
		require.Equal(t, c.want, c.got)
	}
}

func TestAnyOtherReplyIsAFailureAndNeverAVote(t *testing.T) {
	for _, v := range []Value{
		text("ok"), text(""), number(1), {Kind: Failure, Text: "OK"}, list(), list(text("OK")),
	} {
		require.Equal(t, Unknown, ReadSet(v).Outcome, "%v", v)
	}
	grant := func(fence, chosen int64, since, life Value) Value {
		return list(number(1), number(fence), number(chosen), since, life, number(0))
	}
	since, life := text("17"), number(1000)
	for _, v := range []Value{
		{}, text("OK"), list(), list(number(1), number(5), since), list(number(2), number(5), number(0), since, life, number(0)),
		list(number(1), number(5), number(0), since, life, text("1")),
		grant(-5, 0, since, life), grant(MaxFence+1, 0, since, life), grant(5, -1, since, life), grant(5, 2, since, life),
		grant(5, 0, number(5), life), grant(5, 0, text("soon"), life), grant(5, 0, Value{}, life),
		grant(5, 0, since, number(-3)), grant(5, 0, since, text("1000")),
	} {
		require.Equal(t, Result{}, ReadAcquire(v, 2), "%v", v)
	}
	refusal := func(index, left, since, holder Value) Value {
		return list(number(0), index, left, holder, since, life, number(0))
	}
	for _, v := range []Value{
		list(number(0), number(1), number(5), since, life, number(0)),
		list(number(0), number(1), number(5), text("me/x"), text("me/y"), since, life, number(0)),
		refusal(number(1), number(5), text("17"), number(5)), refusal(number(1), number(5), text("17"), Value{}),
		refusal(number(1), text("soon"), text("17"), text("me/x")), refusal(number(1), number(-3), text("17"),
			text("me/x")),
	} {
		require.Equal(t, Result{}, ReadAcquire(v, 2), "%v", v)
	}
	for _, index := range []int64{0, 3, 99, -1, 1 << 40, math.MaxInt64, math.MinInt64} {
		require.Equal(t, Result{}, ReadAcquire(refusal(number(index), number(5), text("17"), text("me/x")), 2), index)
	}
	for _, since := range []string{"nonsense", "-1", "+17", "017", "9223372036854775808"} {
		require.Equal(t, Result{}, ReadAcquire(refusal(number(1), number(5), text(since), text("me/x")), 2), since)
	}
	for _, v := range []Value{
		{}, number(1), list(), list(number(1)), list(number(1), number(5)), list(number(1), number(5), number(-1)),
		list(number(1), text("5"), number(1)), list(number(2), number(2)), list(number(1), number(1), number(1),
			number(1), number(1)),
	} {
		require.Equal(t, Result{}, ReadRenewal(v), "%v", v)
	}
	for _, v := range []Value{{}, text("1"), number(3), number(7), number(-1), list(number(1))} {
		require.Equal(t, Result{}, ReadRelease(v), "%v", v)
	}
}

func TestMillisecondsThatNoDurationCanBeSaturate(t *testing.T) {
	for _, ms := range []int64{9000000000 * 1000, 9999999999 * 1000, math.MaxInt64} { // "for ever", as people write it
		require.Greater(t, Millis(ms), 140*365*24*time.Hour)
		require.Greater(t, Millis(ms)+Millis(ms), Millis(ms))
	}
	require.Zero(t, Millis(math.MinInt64))
	require.Zero(t, Millis(-1))
	require.Equal(t, time.Second, Millis(1000))
}

func TestOnlyErrorsOfTheNodeAreReplies(t *testing.T) {
	for _, err := range []error{
		redis.Nil, Error("ERR"), redis.ErrNoScript, fmt.Errorf("exec: %w", Error("LOADING")), errors.Join(io.EOF,
			Error("ERR")),
	} {
		require.True(t, IsReply(err), "%v", err)
	}
	for _, err := range []error{
		nil, io.EOF, context.DeadlineExceeded, redis.ErrClosed, redis.ErrPoolTimeout, errors.New("ERR looks like one"),
		&net.OpError{Op: "dial", Err: io.EOF}, &Unreached{Error("WRONGPASS")}, &Unreached{nil}, fmt.Errorf("exec: %w",
			&Unreached{Error("NOAUTH")}),
	} {
		require.False(t, IsReply(err), "%v", err)
	}
}

func TestExplainSaysWhatToDoAboutRepliesThatALockCannotWorkWith(t *testing.T) {
	for reply, want := range map[string]string{
		"READONLY You can't write against a read only replica.":                             "primary, unless a failover",
		"MASTERDOWN Link with MASTER is down":                                               "primary",
		"NOREPLICAS Not enough good replicas to write.":                                     "min-replicas-to-write",
		"MOVED 3999 127.0.0.1:6381":                                                         "redis+cluster://127.0.0.1:6381",
		"The user executing the script can't run this command or subcommand":                "EVALSHA",
		"The user executing the script can't access at least one of the keys":               "on this key",
		"ACL failure in script: User x has no permissions to run the 'pexpire' command":     "EVALSHA",
		"CROSSSLOT Keys in request":                                                         "independent nodes",
		"CLUSTERDOWN Hash slot not served":                                                  "wait for its failover",
		"TRYAGAIN Multiple keys request during rehashing of slot":                           "moving the slot",
		"NOAUTH Authentication required.":                                                   "put it into the node's URL",
		"WRONGPASS invalid username-password pair":                                          "check user and password",
		"NOPERM this user has no permissions to run the 'select' command":                   "add +select",
		"NOPERM this user has no permissions to run the 'client' command or its subcommand": "add +client|setname",
		"NOPERM User u has no permissions to run the 'client|setname' command":              "add +client|setname",
		"invalid password": "check user and password",
		"wrong number of arguments for 'auth' command":                   "only a password",
		"NOPERM this user has no permissions":                            "EVALSHA",
		"unknown command 'SET', with args beginning with: 'k'":           "renamed",
		"Unknown Redis command called from script":                       "renamed",
		"This instance has cluster support disabled":                     "remove +cluster",
		"unknown command 'cluster', with args beginning with: 'slots'":   "+sentinel",
		"NOTIME the node refuses TIME: ERR Unknown Redis command":        "other locks work",
		"WRONGTYPE Operation against a key":                              "something else than a lock",
		"FENCEFULL the next number of key 1 of 1 (sorted) would be 2^53": "redlock-fence",
		"MISCONF Errors writing to the AOF file":                         "its disk",
		"BUSY Redis is busy running a script.":                           "blocks the node",
		"NOPERM No permissions to access database":                       "db=0,2",
		"redis: nil":              "master name",
		"OOM command not allowed": "do not flush",
		"LOADING Redis is loading the dataset in memory": "still loading",
		"max number of clients reached":                  "leaked connections",
		"DENIED Redis is running in protected mode":      "protected mode:",
	} {
		for _, err := range []error{
			Error(reply), Error("ERR " + reply), &Unreached{Error(reply)}, fmt.Errorf("exec: %w", Error(reply)),
			Error("ERR Error running script (call to f_1): @user_script:4: " + reply),
			Error("ERR Error running script (call to f_1): @user_script:4: @user_script: 4: -" + reply),
			Error("ERR Error running script (call to f_1): @user_script:14: @user_script: 14: " + reply),
			Error("ERR Error running script (call to f_1): " + reply),
			Error("@user_script: 4: -" + reply), // caught by the script
		} {
			got := Explain(err)
			require.ErrorContains(t, got, reply)
			require.ErrorContains(t, got, want)
			require.ErrorIs(t, got, err)
			require.Equal(t, IsReply(err), IsReply(got), "advice does not change whose error it is")
			require.Equal(t, got.Error(), Explain(got).Error(), "said once")
		}
		require.Equal(t, errors.New(reply), Explain(errors.New(reply)), "not said by a node")
	}
	require.Len(t, advice, 21, "the table above has them all")
}

func TestExplainLeavesOtherErrorsAsTheyAre(t *testing.T) {
	for _, err := range []error{io.EOF, redis.ErrClosed, Error("ERR syntax error"), &net.OpError{Op: "dial",
		Err: io.EOF}, context.Canceled} {
		require.Equal(t, err, Explain(err))
	}
}

func TestADeadlineOfTheWorkerIsNotTakenForTheCallers(t *testing.T) {
	for _, err := range []error{
		context.DeadlineExceeded, fmt.Errorf("read: %w", context.DeadlineExceeded),
		&Unreached{context.DeadlineExceeded}, errors.Join(Error("READONLY"), context.DeadlineExceeded),
	} {
		got := Explain(err)
		require.EqualError(t, got, "timed out")
		require.NotErrorIs(t, got, context.DeadlineExceeded)
	}
}
