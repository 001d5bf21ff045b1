package settings

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCallersAreAsManyAsASecondStarts(t *testing.T) {
	require.Equal(t, 1, Settings{}.defaultCallers(), "closed loop")
	require.Equal(t, 256, Settings{Rate: 1}.defaultCallers())
	require.Equal(t, 500, Settings{Rate: 500}.defaultCallers())
	require.Equal(t, 1024, Settings{Rate: maxRate}.defaultCallers())
}

func TestFlagsOfTheLoadAreTaken(t *testing.T) {
	s, err := Parse([]string{"-rate", "500", "-wait", "0s", "-rtt", "1ms, 0s,2.5ms", "-fault", "kill:2@1s"})
	require.NoError(t, err)
	require.Equal(t, 3, s.spawn, "implied")
	require.Equal(t, 500, s.Callers)
	require.Zero(t, s.Wait)
	require.Equal(t, []time.Duration{time.Millisecond, 0, 2500 * time.Microsecond}, s.RTTs)
	require.Len(t, s.Faults, 1)
	s, err = Parse([]string{"-fault", "kill:4@1s"})
	require.NoError(t, err)
	require.Equal(t, 5, s.spawn, "as usual")
	s, err = Parse([]string{"-rate", "5", "-c", "3"})
	require.NoError(t, err)
	require.Equal(t, 3, s.Callers)
	require.Equal(t, defaultWait, s.Wait)
}

func TestWrongFlagsOfTheLoadAreRefused(t *testing.T) {
	for want, args := range map[string][]string{
		"1 to 100000":                   {"-rate", "0"},
		"add -rate N or -contend":       {"-wait", "1s"},
		"exclude each other":            {"-rate", "5", "-contend"},
		"add -contend":                  {"-lockers", "2"},
		"more than 0s":                  {"-contend", "-wait", "0s"},
		"1 to 256":                      {"-contend", "-lockers", "0"},
		"0s to 1m":                      {"-rate", "1", "-wait", "2m"},
		"-fault is for spawned nodes":   {"-nodes", "redis://a", "-fault", "kill:0@1s"},
		`-fault: "kill:3@1s": there is`: {"-spawn", "3", "-fault", "kill:3@1s"},
		`-fault: "x": not a fault`:      {"-spawn", "3", "-fault", "x"},
		"docs/set-ups.md":               {"-nodes", "redis+cluster://a:1", "-fault", "kill:0@1s"},
		"leave out -nodes":              {"-nodes", "redis://a", "-rtt", "1ms"},
		"has 2 round trips for the 3":   {"-spawn", "3", "-rtt", "1ms,2ms"},
		`number 2, "5"`:                 {"-rtt", "1ms,5"},
		`number 2, "5ms?gate=first"`:    {"-rtt", "1ms,5ms?gate=first,1ms"},
		"mark fewer":                    {"-rtt", "1ms,5ms?gate=last"},
		`number 1, "-1ms"`:              {"-rtt", "-1ms"},
	} {
		_, err := Parse(args)
		require.ErrorContains(t, err, want, args)
		require.NotContains(t, err.Error(), "\n", args)
	}
}
