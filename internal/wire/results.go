package wire

import (
	"strconv"
	"time"
)

// Outcome is the effect of a lock command on a node.
type Outcome uint8

const (
	Unknown    Outcome = iota // the command has no such reply
	Done                      // the key was free and has been taken; the token was there and was renewed or deleted
	OtherToken                // the key holds another token
	Missing                   // the key was missing
	Healed                    // the key was missing and was set again
)

// Result is the meaning of a reply to a lock command.
type Result struct {
	Outcome Outcome
	Timed   bool          // a renewal, or a refusal at the gate, found the key with an expiry …
	Left    time.Duration // … this far away
	Woke    bool          // a release woke a waiter
	Since   int64         // when this process entered the gate's list, in µs by the node's clock; 0: it is not there
	Blocked int           // index of the first key that is not free …
	Holder  string        // … and the token there, "" if it is not known
	Chosen  int           // index of the first key of the permit that a gate has taken
	Fence   int64         // the number of a grant
}

// ReadSet reads the reply to a Set.
func ReadSet(v Value) Result {
	switch {
	case isOK(v):
		return Result{Outcome: Done}
	case v.Kind == Nil:
		return Result{Outcome: OtherToken}
	}
	return Result{}
}

// isOK reports whether a reply is OK. From the client library it comes as a Text.
func isOK(v Value) bool { return (v.Kind == Status || v.Kind == Text) && v.Text == "OK" }

// ReadAcquire reads the reply to AcquireArgs. keys is the number of keys in the command.
func ReadAcquire(v Value, keys int) Result {
	var numbers [4]int64
	n := v.numbers(&numbers)
	switch {
	case len(v.List) == 3 && n == 2 && numbers[0] == 1 && isFence(numbers[1]):
		if since, ok := sinceOf(v.List[2]); ok {
			return Result{Outcome: Done, Fence: numbers[1], Since: since}
		}
	case len(v.List) == 4 && n == 3 && numbers[0] == 1 && isFence(numbers[1]):
		if since, ok := sinceOf(v.List[3]); ok && numbers[2] > 0 && numbers[2] < int64(keys) {
			return Result{Outcome: Done, Fence: numbers[1], Chosen: int(numbers[2]), Since: since}
		}
	case len(v.List) != 5 || n != 3 || numbers[0] != 0:
	case numbers[1] > 0 && numbers[1] <= int64(keys) && numbers[2] >= Gone:
		since, ok := sinceOf(v.List[3])
		if holder := v.List[4]; ok && holder.Kind == Text {
			return Result{
				Outcome: OtherToken, Since: since, Blocked: int(numbers[1] - 1), Holder: holder.Text,
				Left: Millis(numbers[2]), Timed: numbers[2] >= 0,
			}
		}
	}
	return Result{}
}

// Gone is the reply of PTTL for a missing key. For a key without expiry it is -1. No reply is
// smaller than Gone.
const Gone = -2

// MaxFence is the largest number a script can count to.
const MaxFence = 1<<53 - 1

func isFence(n int64) bool { return n >= 0 && n <= MaxFence }

// sinceOf reads when somebody entered a waiting list. The text is "" if nobody did, and since is 0
// then.
func sinceOf(v Value) (since int64, ok bool) {
	if v.Kind != Text || v.Text == "" {
		return 0, v.Kind == Text
	}
	return Whole(v.Text)
}

// Whole reads a number as scripts write it: only digits.
func Whole(text string) (int64, bool) {
	n, err := strconv.ParseInt(text, 10, 64)
	return n, err == nil && n >= 0 && strconv.FormatInt(n, 10) == text
}

// ReadRenewal reads the reply to RenewArgs.
func ReadRenewal(v Value) Result {
	var numbers [4]int64
	if n := v.numbers(&numbers); v.Kind != List || n != len(v.List) {
		return Result{}
	}
	switch {
	case len(v.List) == 3 && numbers[0] == 1 && numbers[1] >= Gone && isFence(numbers[2]):
		return Result{Outcome: Done, Left: Millis(numbers[1]), Timed: numbers[1] >= 0, Fence: numbers[2]}
	case len(v.List) != 1:
	case numbers[0] == 2:
		return Result{Outcome: Healed}
	case numbers[0] == 3:
		return Result{Outcome: Missing}
	case numbers[0] == 0:
		return Result{Outcome: OtherToken}
	}
	return Result{}
}

// ReadRelease reads a node's reply to the release of one key.
func ReadRelease(v Value) Result {
	if v.Kind != Int {
		return Result{}
	}
	switch v.Int {
	case 0:
		return Result{Outcome: OtherToken}
	case 1, 5:
		return Result{Outcome: Done, Woke: v.Int == 5}
	case 2, 6:
		return Result{Outcome: Missing, Woke: v.Int == 6}
	}
	return Result{}
}

// ReadReleases reads the reply to the release of one lock. It is a list if the lock has several
// keys. The outcome is Done only if every key held the token.
func ReadReleases(v Value, keys int) Result {
	if keys == 1 {
		return ReadRelease(v)
	}
	var worst Result
	for i := range keys {
		part, _ := ReplyToRelease(v, i, keys)
		r := ReadRelease(part)
		if i == 0 || r.Outcome != Done {
			worst = r
		}
		if r.Outcome == Unknown {
			break
		}
	}
	return worst
}

// Millis converts a number of milliseconds from a node. It returns 146 years at most, so the sum of
// two results does not overflow. It returns 0 for the negative replies of PTTL.
func Millis(ms int64) time.Duration {
	const most = (1 << 62) / int64(time.Millisecond)
	return time.Duration(min(max(ms, 0), most)) * time.Millisecond
}
