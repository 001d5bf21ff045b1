package main

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"io"
	"net"
	"os"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/bench/internal/nodes"
	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/settings"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/transport/address"
)

func TestMain(m *testing.M) {
	// The default is set before the flags are parsed, so -parallel still decides.
	if !long.Enabled() && runtime.GOOS != "windows" {
		_ = flag.Set("test.parallel", "16") // paced runs mostly wait
	}
	logging.Disable() // as main does
	// A client of go-redis that is closed while its dials fail sleeps off a second before it ends.
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/redis/go-redis/v9/internal/pool.(*ConnPool).tryDial"))
}

// unreachable returns a URL, with a password, that refuses connections. Its port is the client's end of a
// connection, so no server can take it during the test.
func unreachable(t *testing.T) string {
	t.Helper()
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}}
	conn, err := dialer.Dial("tcp", miniredis.RunT(t).Addr())
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return "redis://:s3cret@" + conn.LocalAddr().String()
}

// patient keeps a node that waits for a processor from failing a call.
var patient = redlock.WithNodeTimeout(2 * time.Second)

// paced is a flag that keeps a closed loop from taking a whole processor, except in the long tests. A shorter run
// would save as much, but a stall of the machine could cover all of it.
var paced = "-hold=" + long.Size("20ms", "0s")

func runWith(ctx context.Context, args []string, options ...redlock.Option) (status int, stdout, stderr string) {
	var out, errs bytes.Buffer
	status = (&command{stdout: &out, stderr: &errs, options: options}).run(ctx, args)
	return status, out.String(), errs.String()
}

func runFor(t *testing.T, ctx context.Context, args ...string) (status int, stdout, stderr string) {
	t.Helper()
	return runWith(ctx, args, patient)
}

func runJSON(t *testing.T, ctx context.Context, args ...string) (int, result.Result, string) {
	t.Helper()
	status, stdout, stderr := runFor(t, ctx, append(args, "-json")...)
	var r result.Result
	decoder := json.NewDecoder(strings.NewReader(stdout))
	decoder.DisallowUnknownFields()
	require.NoError(t, decoder.Decode(&r), stdout)
	require.False(t, decoder.More(), "one document")
	return status, r, stderr
}

// runInterrupted interrupts a run at the first release of a cycle that began after the warm-up. The
// arguments must ask for one caller and a closed loop, or for a sweep that begins so.
func runInterrupted(t *testing.T, args ...string) (status int, stdout, stderr string) {
	t.Helper()
	ctx, interrupt := context.WithTimeout(t.Context(), time.Minute)
	defer interrupt()
	warmUp := settings.Settings{Duration: time.Hour}.WarmUp()
	var ends []time.Time // the first is that of the call before the warm-up
	var mu sync.Mutex    // the trial locks after the run are released together
	trace := &redlock.Trace{Released: func(context.Context, redlock.ReleaseInfo) {
		mu.Lock()
		defer mu.Unlock()
		if len(ends) > 1 && ends[len(ends)-1].Sub(ends[1]) > warmUp {
			interrupt()
		}
		ends = append(ends, time.Now())
	}}
	return runWith(ctx, args, patient, redlock.WithTrace(trace))
}

// virtualNodes returns a value for -nodes that leads to the nodes of w. In virtual time, a run of fixed length makes the same
// progress on any machine. The test must not be parallel, because all dials of the process lead to w until it ends.
func virtualNodes(w *world.World) string {
	var urls []string
	byAddr := make(map[string]*world.Node)
	for _, n := range w.Nodes {
		urls = append(urls, "redis://"+n.Addr)
		byAddr[n.Addr] = n
	}
	w.MayExhaustPool()
	connect := address.Connect
	address.Connect = func(ctx context.Context, network, addr string) (net.Conn, error) {
		return byAddr[addr].Dial(ctx, network, addr)
	}
	w.T.Cleanup(func() {
		time.Sleep(time.Minute) // the dials of closed clients must end before the bubble does
		synctest.Wait()         // a sleep does not order their reads before this write
		address.Connect = connect
	})
	return strings.Join(urls, ",")
}

func givenNodes(t *testing.T, n int) ([]string, []*miniredis.Miniredis) {
	t.Helper()
	var urls []string
	var servers []*miniredis.Miniredis
	for range n {
		server := miniredis.RunT(t)
		server.ClockTTL(true)
		servers = append(servers, server)
		urls = append(urls, "redis://"+server.Addr())
	}
	return urls, servers
}

func TestWithoutServersEmbeddedNodesAreMeasured(t *testing.T) {
	t.Setenv("REDIS_SERVER", "no-such-server")
	status, r, stderr := runJSON(t, t.Context(), "-d", "1s", "-c", "4", paced)
	require.Equal(t, exitMeasured, status, stderr)
	require.Empty(t, stderr)
	require.Equal(t, "embedded", r.Inputs.Nodes)
	require.Equal(t, 4, r.Inputs.Keys, "one per caller")
	require.Len(t, r.Nodes, 5)
	require.Equal(t, 3, r.Quorum)
	require.False(t, r.Partial)
	require.GreaterOrEqual(t, r.MeasuredMs, 1000.0)
	require.Empty(t, r.Failures)
	for _, op := range r.Results {
		require.Positive(t, op.Count, op.Operation)
		require.Positive(t, op.PerSecond, op.Operation)
		require.LessOrEqual(t, op.P50, op.P99)
		require.LessOrEqual(t, op.P999, op.Max)
	}
	for _, n := range r.Nodes {
		require.Contains(t, n.Version, "miniredis")
		require.Positive(t, n.Ping.Count)
		require.Zero(t, n.Failures)
	}
	require.Nil(t, r.Floor, "there is no network")
}

func TestSpawnedNodesAreIdentifiedAndStopped(t *testing.T) {
	t.Parallel()
	redistest.ForTest(t, 1) // skips where there is none
	status, r, stderr := runJSON(t, t.Context(), "-spawn", "3", "-d", "1s", "-c", "4", paced)
	require.Equal(t, exitMeasured, status, stderr)
	require.Equal(t, "spawned", r.Inputs.Nodes)
	require.Equal(t, 2, r.Quorum)
	require.Positive(t, r.Locks())
	for _, n := range r.Nodes {
		require.Regexp(t, `^(Redis|Valkey|Memurai) \d`, n.Version)
		client := redis.NewClient(&redis.Options{Addr: n.Node, MaxRetries: -1, DialerRetries: 1})
		require.Error(t, client.Ping(t.Context()).Err(), "stopped")
		require.NoError(t, client.Close())
	}
}

func TestAbandonStopsSpawnedNodes(t *testing.T) {
	redistest.ForTest(t, 1) // skips where there is none
	nodes, err := nodes.Open(nodes.Wanted{Spawn: 1})
	require.NoError(t, err)
	c := &command{stdout: os.Stdout, stderr: os.Stderr}
	c.nodes.Store(nodes)
	c.abandon()
	options, err := redis.ParseURL(nodes.URLs[0])
	require.NoError(t, err)
	options.MaxRetries, options.DialerRetries = -1, 1
	client := redis.NewClient(options)
	defer client.Close()
	require.Error(t, client.Ping(t.Context()).Err())
	require.NoError(t, nodes.Stop(), "stopping again does nothing")
}

func TestUnreachableMinorityIsNamedAndTheRunGoesOn(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		down := w.Nodes[2]
		down.Stop()
		urls := strings.Replace(virtualNodes(w), down.Addr, ":s3cret@"+down.Addr, 1)
		status, stdout, stderr := runFor(t, t.Context(), "-nodes", urls, "-d", "500ms", "-c", "2", "-hold=20ms")
		require.Equal(t, exitMeasured, status, stderr)
		require.Contains(t, stdout, "3 nodes; a quorum is 2")
		require.Contains(t, stdout, down.Addr+" left pings unanswered: ")
		require.Contains(t, stdout, "refused")
		require.NotContains(t, stdout+stderr, "s3cret")
		for _, n := range w.Nodes[:2] {
			require.Empty(t, n.Server().Keys(), "nothing is left on the nodes")
		}
	})
}

func TestHungNodeIsNamedThoughItNeverRefuses(t *testing.T) {
	long.Test(t)
	t.Parallel()
	urls, _ := givenNodes(t, 2)
	hung, err := net.Listen("tcp", "127.0.0.1:0") // the kernel connects, nobody answers
	require.NoError(t, err)
	defer func() { _ = hung.Close() }()
	nodes := strings.Join(append(urls, "redis://"+hung.Addr().String()), ",")
	status, r, stderr := runJSON(t, t.Context(), "-nodes", nodes, "-d", "1s", "-c", "2", paced)
	require.Equal(t, exitMeasured, status, stderr)
	require.Positive(t, r.Locks())
	require.Zero(t, r.Nodes[2].Ping.Count)
	require.Positive(t, r.Nodes[2].Failures)
	require.Regexp(t, "no answer within|i/o timeout", r.Nodes[2].Error, "the run or the ping's limit ends first")
	require.Equal(t, 2, r.Answering(), "a quorum answers")
}

func TestNoLockAtAllIsStatusOneWithTheReason(t *testing.T) {
	nodes := unreachable(t) + "," + unreachable(t)
	status, r, stderr := runJSON(t, t.Context(), "-nodes", nodes, "-d", "50ms")
	require.Equal(t, exitNothing, status)
	require.Contains(t, stderr, "no lock could be taken; 0 of 2 nodes answered pings, 2 needed: ")
	require.Contains(t, stderr, "refused")
	require.Regexp(t, `^bench: warning: .* REDLOCK_PASSWORD.*\nbench: first failure .*\nbench: no lock .*\n$`, stderr, "a line for each")
	require.NotContains(t, stderr, "s3cret")
	require.Nil(t, r.Floor)
	require.Len(t, r.Failures, 1)
	require.Equal(t, "no quorum", r.Failures[0].Class)
	require.Positive(t, r.Failures[0].Count)
	require.NotEmpty(t, r.Failures[0].Example)
	require.Equal(t, result.Latencies{}, r.Results[result.Acquire].Latencies)
}

func TestARunThatIsTooShortForACycleSaysSo(t *testing.T) {
	urls, _ := givenNodes(t, 1)
	status, _, stderr := runJSON(t, t.Context(), "-nodes", urls[0], "-rate", "1", "-d", "50ms") // one start, in the warm-up
	require.Equal(t, exitNothing, status)
	require.Equal(t, "bench: no cycle began and ended within the measured time: measure for longer (-d)\n", stderr)
}

func TestANodeThatWantsAPasswordIsNotSentForItToTheCommandLine(t *testing.T) {
	urls, servers := givenNodes(t, 1)
	servers[0].RequireAuth("s3cret")
	status, _, stderr := runJSON(t, t.Context(), "-nodes", urls[0], "-d", "50ms")
	require.Equal(t, exitNothing, status)
	require.Contains(t, stderr, "the node wants a password: set REDLOCK_PASSWORD")
}

func TestInterruptedRunPrintsWhatItHasAsPartial(t *testing.T) {
	t.Parallel()
	urls, servers := givenNodes(t, 1)
	status, stdout, stderr := runInterrupted(t, "-nodes", urls[0], "-d", "1h", paced)
	require.Equal(t, exitInterrupted, status, stderr)
	require.Regexp(t, `PARTIAL: interrupted after .* of 1h`, stdout)
	require.Regexp(t, `acquire +[1-9]`, stdout)
	require.Empty(t, servers[0].Keys(), "nothing is left on the nodes")
}

func TestInterruptBeforeTheLoadMeasuresNothing(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	status, r, _ := runJSON(t, ctx, "-d", "1h")
	require.Equal(t, exitInterrupted, status)
	require.True(t, r.Partial)
	require.Zero(t, r.MeasuredMs)
}

func TestFewerKeysThanCallersShowRefusals(t *testing.T) {
	t.Parallel()
	urls, servers := givenNodes(t, 1)
	status, stdout, stderr := runFor(t, t.Context(), "-nodes", urls[0], "-d", "1s", "-c", "8", "-keys", "1", "-hold", "20ms")
	require.Equal(t, exitMeasured, status, stderr)
	require.NotContains(t, stderr, "first failure (held", "they are meant to be refused")
	require.Regexp(t, `acquire +held +[1-9]`, stdout)
	require.Contains(t, stdout, "acquire, held, for example:")
	require.Contains(t, stdout, "the key is held")
	require.Empty(t, servers[0].Keys())
}

func TestHelpShowsTwoExamples(t *testing.T) {
	status, stdout, stderr := runFor(t, t.Context(), "-h")
	require.Equal(t, exitMeasured, status)
	require.Empty(t, stderr)
	require.Equal(t, 2, strings.Count(stdout, "  go run ./bench "))
}

func TestWrongFlagsAreStatusTwoAndOneLine(t *testing.T) {
	status, stdout, stderr := runFor(t, t.Context(), "-c", "0")
	require.Equal(t, exitUsage, status)
	require.Empty(t, stdout)
	require.Equal(t, 1, strings.Count(stderr, "\n"))
}

// interrupting cancels a run as soon as it writes to standard error.
type interrupting struct {
	strings.Builder
	cancel context.CancelFunc
}

func (w *interrupting) Write(p []byte) (int, error) {
	defer w.cancel()
	return w.Builder.Write(p)
}

func TestAnInvalidNodeIsStatusTwoAndNamedWithoutItsPassword(t *testing.T) {
	for list, want := range map[string]string{
		"redis://u:s3cret@localhost:99999": "number 1", "redis://u:s3cret@localhost:1/x": "number 1", "unix://s3cret": "number 1",
		"redis://localhost:1?timeout=s3cret": "number 1: parameter", "http://u:s3cret@localhost:1": "number 1",
		"redis://u:s3cret/@localhost:1": "number 1", "redis://u:s3cret@localhost:1,rediss://localhost:1/1": "number 1 and number 2",
	} {
		status, stdout, stderr := runWith(t.Context(), []string{"-nodes", list})
		require.Equal(t, exitUsage, status, list)
		require.Contains(t, stderr, "-nodes: "+want)
		require.NotContains(t, stdout+stderr, "s3cret")
	}
}

func TestAWrongPasswordIsShownWithItsAdviceWhileCallersStillWait(t *testing.T) {
	urls, servers := givenNodes(t, 1)
	servers[0].RequireAuth("right")
	ctx, cancel := context.WithCancel(t.Context())
	stderr := &interrupting{cancel: cancel}
	c := &command{stdout: io.Discard, stderr: stderr}
	require.Equal(t, exitInterrupted, c.run(ctx, []string{"-nodes", urls[0], "-contend", "-wait", "1m", "-d", "1m"}))
	require.Regexp(t, `^bench: first failure \(no quorum, in the warm-up\): .*set REDLOCK_PASSWORD`, stderr.String())
}

func TestANodeInTheWrongPlaceShowsNoPartOfItsPassword(t *testing.T) {
	places := []string{
		"", "-", "-nodes a:1, ", "-config ", "-config=", "-spawn ", "-d ", "-rtt ", "-sweep ", "-fault ", "-fault=",
		"-fault kill:0@1s,", "-report ", "-hgrm ", "compare a.json ", "compare a.json -nodes=", "-sweep -nodes=", "---nodes=",
	}
	for _, node := range []string{
		"redis://locks:s3cret@127.0.0.1:1",
		"redis://locks:s3cret,s3cret/s3cret@127.0.0.1:1",
		`redis://:s3cret"@127.0.0.1:1`,
		"locks:s3cret,s3cret/s3cret@127.0.0.1:1",
		"redis+sentinel://127.0.0.1:1?master_name=locks&password=s3cret,s3cret",
		"127.0.0.1:1,Password=s3cret",
	} {
		for _, place := range places {
			status, stdout, stderr := runFor(t, t.Context(), strings.Fields(place+node)...)
			require.Equal(t, exitUsage, status, place+node)
			require.NotContains(t, stdout+stderr, "s3cret", place+node)
		}
	}
}

func TestAFaultOrAFileIsNotTakenForALogin(t *testing.T) {
	for args, want := range map[string]string{
		"-fault kill:1@1s,kill:0@9s":    `"kill:0@9s": begins after the end`,
		"--fault=hang:1@1s":             "as in hang:1@1s+2s",
		"-fault kill:1@1s,pause:0@2s":   `"pause": not a fault`,
		"-fault delay:0=5ms@0s -c none": "flag -c",
		"compare 9:30@a.json b.json":    "9:30@a.json",
	} {
		_, _, stderr := runFor(t, t.Context(), strings.Fields(args)...)
		require.Contains(t, stderr, want, args)
	}
}
