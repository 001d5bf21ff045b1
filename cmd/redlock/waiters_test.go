package main

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/wire"
)

// waitingInJSON returns the field "waiting" of the key "db".
func (i invocation) waitingInJSON(t *testing.T) string {
	t.Helper()
	got := i.patiently(t, "status --json db")
	require.Zero(t, got.status, got.err)
	var keys []struct{ Waiting json.RawMessage }
	require.NoError(t, json.Unmarshal([]byte(got.out), &keys))
	return string(keys[0].Waiting)
}

func TestStatusCountsTheWaiters(t *testing.T) {
	writer, forPermit, reader := wire.Entry("redlock/a", 1, 1), wire.Entry("redlock/b", 10, 1), wire.ReaderEntry("redlock/c", 1)
	for _, test := range []struct {
		holder     string
		entries    []string
		line, json string
	}{
		{token, nil, "", `{"writers": 0, "readers": 0}`},
		{token, []string{writer, forPermit}, "2 clients\n", `{"writers": 2, "readers": 0}`},
		{token, []string{writer, reader}, "1 writer and 1 reader\n", `{"writers": 1, "readers": 1}`},
		{token, []string{reader}, "1 reader\n", `{"writers": 0, "readers": 1}`},
		{wire.Readers, []string{writer}, "1 writer, so new readers are kept out\n", `{"writers": 1, "readers": 0}`},
	} {
		servers, i := embedded(t, 3)
		put(t, "db", test.holder, time.Hour, servers...)
		for _, gate := range servers[1:] { // the present one, and a former one
			for _, entry := range test.entries {
				_, err := gate.ZAdd(wire.ListName("db"), 1, entry)
				require.NoError(t, err)
			}
		}
		for _, command := range []string{"status", "status db", "status --prefix d b"} {
			_, line, _ := strings.Cut(i.patiently(t, command).out, "\n  waiting: ")
			assert.Equal(t, test.line, line, command)
		}
		assert.JSONEq(t, test.json, i.waitingInJSON(t))
	}
}

func TestStatusNeedsNoRightToTheWaitingList(t *testing.T) {
	servers, i := embedded(t, 1)
	put(t, "db", token, time.Hour, servers...)
	failCommands(servers[0], func(args []string) bool { return slices.Contains(args, wire.ListName("db")) })
	got := i.patiently(t, "status db")
	assert.Equal(t, outcome{out: got.out}, got)
	assert.Regexp(t, `\ndb +yes .*\n$`, got.out)
	assert.Equal(t, "null", i.waitingInJSON(t))
}
