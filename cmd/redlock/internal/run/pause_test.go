package run

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/test/world"
)

// firstRun is what a run has come to on a server that started together with it.
type firstRun struct {
	took        time.Duration
	said, error string
}

// runOnNewServer acquires with these flags in virtual time. meanwhile may be nil, or plan what else happens.
func runOnNewServer(t *testing.T, flags string, meanwhile func(*run, *world.World)) (got firstRun) {
	var out strings.Builder
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		r := &run{app: &cli.App{}, Keys: []string{"job"}, messages: newPrinter(&out)}
		defer r.messages.close()
		c := r.cobraCommand()
		require.NoError(t, c.ParseFlags(strings.Fields(flags)))
		require.NoError(t, r.settings(c.Flags().Changed))
		w.Nodes[0].RestartEmpty()
		r.locker = w.OpenDefault(r.Pause.Option(r.tellPause), redlock.WithTrace(r.trace()))
		if meanwhile != nil {
			meanwhile(r, w)
		}
		begun := time.Now()
		_, err := r.acquire(nil)
		got.took = time.Since(begun)
		if err != nil {
			got.error = cli.ErrorLine(r.advise(err))
		}
	})
	got.said = out.String()
	return got
}

const pauseLine = `^redlock: new locks must wait 2\ds, .* --restart-guard off\n`

func TestARunWaitsForANewServerAndOnlyAJobDoesSoInSilence(t *testing.T) {
	for flags, said := range map[string]string{
		"":                             pauseLine + "$",
		"-n":                           pauseLine + "$",
		"--wait 100ms":                 pauseLine + "$",
		"--wait forever":               pauseLine + "$",
		"--max-hold 20s":               pauseLine + "$",
		"-v --wait 1m":                 pauseLine + "redlock: job: waiting; the nodes have no vote yet\n$",
		"-E 0":                         "^$",
		"-E 0 --min-hold 100s":         "^$",
		"-n --min-hold 5m":             "^$",
		"--wait forever --min-hold 5s": "^$",
		"-v --min-hold 5m":             pauseLine + "$",
	} {
		got := runOnNewServer(t, flags, nil)
		assert.Empty(t, got.error, flags)
		assert.Regexp(t, said, got.said, flags)
		assert.InDelta(t, 21, got.took.Seconds(), 2, flags)
	}
}

func TestAJobTellsOfAPauseAtATerminal(t *testing.T) {
	got := runOnNewServer(t, "--min-hold 5m", func(r *run, _ *world.World) { r.app.Asks = true })
	assert.Regexp(t, pauseLine+"$", got.said)
}

func TestARunThatCannotOutlastAPauseSaysWhy(t *testing.T) {
	for flags, end := range map[string]string{
		"--ttl 5m":           "; --wait forever waits for its end",
		"--ttl 5m --wait 1s": " (allow more with --wait)",
		"-E 0 --ttl 5m":      "it can get a second holder)",
		"--min-hold 30s":     "; no more retries: a job waits for that pause only within a quarter of its hold",
		"-n --min-hold 30s":  "; a job waits for that pause only within a quarter of its hold",
	} {
		got := runOnNewServer(t, flags, nil)
		assert.Empty(t, got.said, flags)
		advice := "only in tests, avoid this with --restart-guard off)"
		if strings.Contains(flags, "--ttl 5m") {
			advice = "if you know that no lock"
		}
		assert.Contains(t, got.error, "ends by itself; "+advice, flags)
		assert.True(t, strings.HasSuffix(got.error, end), "%s: %s", flags, got.error)
	}
}

func TestAPauseDoesNotUseUpThePatienceWithASlowNode(t *testing.T) {
	pause := runOnNewServer(t, "", nil).took
	got := runOnNewServer(t, "", func(_ *run, w *world.World) {
		time.AfterFunc(pause-100*time.Millisecond, w.Nodes[0].Hang)
		time.AfterFunc(pause+time.Second, w.Nodes[0].Resume)
	})
	assert.Empty(t, got.error)
}

func TestAStandbyThatSeesItsOnlyServerRestartIsToldThatThePauseEnds(t *testing.T) {
	got := runOnNewServer(t, "--wait forever", func(_ *run, w *world.World) {
		time.AfterFunc(10*time.Second, w.Nodes[0].RestartEmpty)
	})
	assert.Empty(t, got.error)
	assert.Regexp(t, `ends by itself\); still trying\n`, got.said)
}

func TestAJobIsNeverToldToWaitOutAPause(t *testing.T) {
	for _, flags := range []string{"-E 0", "-E 0 --shared", "-E 0 --min-hold 0", "-E 0 --wait 1s", "--min-hold 1m --wait 1s"} {
		got := runOnNewServer(t, "--ttl 5m "+flags, nil)
		assert.Contains(t, got.error, "ends by itself", flags)
		assert.NotContains(t, got.error, "--wait", flags)
	}
}

func TestOnlyAHoldThatNobodyHasChosenBeginsAfterThePause(t *testing.T) {
	for flags, want := range map[string]time.Duration{"-E 0": 3 * time.Second, "-n --min-hold 100s": 80 * time.Second} {
		var r *run
		runOnNewServer(t, flags, func(started *run, _ *world.World) { r = started })
		assert.InDelta(t, want.Seconds(), r.keptUntil.Sub(r.granted).Seconds(), 0.5, flags)
	}
}

// Another machine's Sentinel may date the failover a little later, so that machine is still waiting with the same tick.
func TestAHoldThatNobodyHasChosenIsLongerOnlyJustAfterAPause(t *testing.T) {
	for age, want := range map[time.Duration]time.Duration{22 * time.Second: 3 * time.Second, 25 * time.Second: shortHold} {
		var r *run
		got := runOnNewServer(t, "-E 0", func(started *run, _ *world.World) {
			r = started
			time.Sleep(age - time.Second)
		})
		assert.Less(t, got.took, 100*time.Millisecond)
		assert.InDelta(t, want.Seconds(), r.keptUntil.Sub(r.granted).Seconds(), 0.1, age)
	}
}
