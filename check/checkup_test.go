package check

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// scriptedNode gives the answers for each command in turn, and an empty one when it has none left.
type scriptedNode struct {
	Node
	answers map[string][]Answer
}

func (n scriptedNode) Put(_ context.Context, args ...any) func() Answer {
	var a Answer
	if name := args[0].(string); len(n.answers[name]) > 0 {
		a, n.answers[name] = n.answers[name][0], n.answers[name][1:]
	}
	return func() Answer { return a }
}

func (scriptedNode) Owe(string, string, time.Duration) {}

func triedKey(t *testing.T, answers map[string][]Answer) facts {
	t.Helper()
	settings := soundSurvey(1).Settings
	settings.Token = func(owner string) string { return owner + "/random" }
	c := checkup{Node: scriptedNode{answers: answers}, ctx: t.Context(), settings: &settings}
	require.NoError(t, c.tryKey())
	return c.facts
}

func TestAPTTLThatOvertakesARepeatedSetIsAskedAgain(t *testing.T) {
	f := triedKey(t, map[string][]Answer{
		"set":  {{Reply: "OK", Repeated: true}},
		"pttl": {{Reply: int64(-2)}, {Reply: int64(-2)}, {Reply: int64(4567)}}, // the second is for the waiting list
	})
	require.Equal(t, expiry{known: true, millis: 4567}, f.expiry)
}

func TestTheFastestWriteOfTheProbeIsKept(t *testing.T) {
	after := func(d time.Duration, reply any) Answer { return Answer{Reply: reply, Heard: Instant{}.Add(d)} }
	renewed, released := []any{int64(1), int64(4567), int64(0)}, []any{int64(1)}
	f := triedKey(t, map[string][]Answer{
		"set":     {after(3*time.Second, "OK")},
		"evalsha": {{}, after(time.Second, renewed), after(2*time.Second, released)},
	})
	require.Equal(t, time.Second, f.fastestWrite)
}

func TestOnlyARepetitionExcusesARefusedSetOrAMissingKey(t *testing.T) {
	f := triedKey(t, map[string][]Answer{
		"set":     {{}},
		"evalsha": {{}, {}, {Reply: []any{int64(2)}}}, // the third releases
	})
	require.Equal(t, errOtherToken, f.set)
	require.Equal(t, errMissing, f.release)
}
