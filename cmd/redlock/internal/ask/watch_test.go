package ask

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
)

func TestWatchShowsTheKeysAnewUntilItIsInterrupted(t *testing.T) {
	server, l := lockerOnOne(t)
	ctx, cancel := context.WithCancel(t.Context())
	var out watched
	out.seen = func(frames int) {
		switch frames {
		case 1:
			require.NoError(t, server.Set("job", "me"))
			server.SetTTL("job", time.Minute)
		case 3:
			cancel()
		}
	}
	s := status{app: &cli.App{Out: &out, Redraws: true}, watch: true, every: 10 * time.Millisecond}
	s.settings.Nodes = []string{"redis://" + server.Addr()}
	require.NoError(t, s.execute(ctx, l, []string{"job"}))
	require.NoError(t, s.execute(ctx, l, []string{"job"}), "the end is no failure while the nodes are asked either")
	frames := strings.Split(out.String(), home)[1:]
	require.GreaterOrEqual(t, len(frames), 3)
	assert.Regexp(t, `every 10ms; Ctrl-C ends it\x1b\[K\n\x1b\[K\nKEY .*\x1b\[K\njob +no .*\x1b\[K\n\x1b\[J$`, frames[0])
	assert.Regexp(t, `\njob +yes `, frames[2])
}

func TestWatchThatCannotRedrawWritesNoEscapesAndEndsAtOnce(t *testing.T) {
	server, l := lockerOnOne(t)
	ctx, cancel := context.WithCancel(t.Context())
	out := watched{seen: func(int) { cancel() }}
	s := status{app: &cli.App{Out: &out}, watch: true, every: time.Hour}
	s.settings.Nodes = []string{"redis://" + server.Addr()}
	require.NoError(t, s.execute(ctx, l, []string{"job"}))
	assert.Regexp(t, `^KEY [^\x1b]*\n\n$`, out.String())
}

func TestWatchWithJSONPrintsALineForEachKeyEvenAtATerminal(t *testing.T) {
	server, l := lockerOnOne(t)
	ctx, cancel := context.WithCancel(t.Context())
	out := watched{seen: func(int) { cancel() }}
	s := status{app: &cli.App{Out: &out, Redraws: true}, json: true, watch: true, every: time.Hour}
	s.settings.Nodes = []string{"redis://" + server.Addr()}
	require.NoError(t, s.execute(ctx, l, []string{"a&b", "job"}))
	assert.Regexp(t, `^\{.*"key":"a&b".*\}\n\{.*"key":"job".*\}\n$`, out.String())
}

func TestWatchGoesOnThroughAnOutageUnlessItBeganInOne(t *testing.T) {
	server, l := lockerOnOne(t)
	ctx, cancel := context.WithCancel(t.Context())
	failures := watched{seen: func(int) { require.NoError(t, server.Restart()) }}
	out := watched{seen: func(frames int) {
		if frames == 1 {
			server.Close()
		} else {
			cancel()
		}
	}}
	s := status{
		app: &cli.App{Out: &out, Err: &failures, Redraws: true}, watch: true, every: 10 * time.Millisecond,
		settings: cli.Settings{Nodes: []string{"redis://" + server.Addr()}},
	}
	require.NoError(t, s.execute(ctx, l, nil))
	assert.Regexp(t, `^redlock: too few nodes listed their keys: `, failures.String())

	server.Close()
	assert.ErrorContains(t, s.execute(t.Context(), l, nil), "too few nodes")
}

func TestAListThatIsCutShortIsAnError(t *testing.T) {
	server, l := lockerOnOne(t)
	require.NoError(t, server.Set("job", "me/AAAAAAAAAAAAAAAAAAAAAA"))
	require.NoError(t, l.Close())
	s := status{app: &cli.App{}, settings: cli.Settings{Nodes: []string{"redis://" + server.Addr()}}}
	_, err := s.look(t.Context(), l, nil)
	assert.ErrorIs(t, err, redlock.ErrClosed)
}

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// watched is an output that counts what is written.
type watched struct {
	bytes.Buffer
	frames int
	seen   func(frames int)
}

func (w *watched) Write(b []byte) (int, error) {
	n, err := w.Buffer.Write(b)
	w.frames++
	w.seen(w.frames)
	return n, err
}

// lockerOnOne returns a node inside the test and a Locker on it.
func lockerOnOne(t *testing.T) (*miniredis.Miniredis, *redlock.Locker) {
	t.Helper()
	server := miniredis.RunT(t)
	server.ClockTTL(true)
	l, err := redlock.Open([]string{"redis://" + server.Addr()}, redlock.WithNodeTimeout(20*time.Second))
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return server, l
}
