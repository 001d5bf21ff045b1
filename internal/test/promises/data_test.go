package promises

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/redistest"
)

const (
	patience = time.Minute

	// The longest backoff of a peer.
	polling    = "50ms"
	notPolling = "1h"
)

// Side keys are named differently for keys with a hash tag.
var keys = []string{"plain", "{tagged}:key"}

func TestOldLocksAreRespectedAndResumed(t *testing.T) {
	needsRelease(t)
	n := startNodes(t)
	before, now := n.peer(t, old, polling), n.peer(t, current, polling)
	fence, token := before.do("try", "key")
	n.awaitAll(t, "key")
	now.requireHeld("key")
	resumed, _ := now.do("resume", "key", token)
	require.GreaterOrEqual(t, resumed, fence)
	before.requireHeld("key")
	now.do("release", "key")
	before.do("acquire", "key")
}

func TestDatedTokensAreUnderstoodAndOlderOnesHaveNoAge(t *testing.T) {
	needsRelease(t)
	n := startNodes(t)
	before, now, config := n.peer(t, old, polling), n.peer(t, current, polling), n.config(t)
	status := func(v version, key string) string {
		n.awaitAll(t, key)
		return v.output(t, "redlock", "status", "--config", config, "--prefix=", "--json", key)
	}
	_, token := now.do("try", "dated")
	require.Contains(t, status(current, "dated"), "age_ms")
	require.Contains(t, status(old, "dated"), fmt.Sprintf(`"owner": %q`, path.Dir(token)))
	before.requireHeld("dated")
	before.do("resume", "dated", token)
	before.do("try", "older")
	require.Contains(t, status(current, "older"), "age_ms")
	n.store(t, "SET", "undated", undatedToken, "EX", 3600)
	undated := status(current, "undated")
	require.Contains(t, undated, `"owner": "vm:4711"`)
	require.NotContains(t, undated, "age_ms")
}

func TestOldFencesAreContinued(t *testing.T) {
	needsRelease(t)
	n := startNodes(t)
	for _, key := range keys {
		n.fencesContinue(t, key)
	}
}

func (n nodes) fencesContinue(t *testing.T, key string) {
	const lead = 3600e6 // an hour: fences follow the clock, so they would grow even if nobody read them
	before, now := n.peer(t, old, polling), n.peer(t, current, polling)
	last, _ := before.do("try", key)
	last += lead
	n.awaitAll(t, key)
	for _, node := range n.clients {
		require.NoError(t, node.IncrBy(t.Context(), sideKey(node, key, "fence"), lead).Err())
	}
	before.do("release", key)
	for _, p := range []*peer{now, before, now} {
		fence, _ := p.do("acquire", key)
		require.Greater(t, fence, last, "the fence of %s for %q", p.version, key)
		last = fence
		p.do("release", key)
	}
}

// Only a wake-up ends the wait in time, so both sides must agree on the gate and the list.
func TestWaitersAreServedAcrossVersions(t *testing.T) {
	needsRelease(t)
	n := startNodes(t)
	holder, waiter := n.peer(t, old, notPolling), n.peer(t, current, notPolling)
	for i := range 20 {
		key := fmt.Sprintf("%s%02d", keys[i/2%2], i)
		holder.do("try", key)
		n.awaitAll(t, key)
		waiter.send("acquire", key)
		n.awaitListeners(t, key, 1)
		holder.do("release", key)
		waiter.wokenGrant()
		waiter.do("release", key)
		holder, waiter = waiter, holder
	}
}

func TestReleasedAndCurrentLockersRunSideBySide(t *testing.T) {
	needsRelease(t)
	n := startNodes(t)
	var holders, last atomic.Int64
	var group sync.WaitGroup
	for _, v := range slices.Repeat([]version{old, current}, 4) {
		group.Go(func() { // t.Parallel might not run them all at once
			t.Run(string(v), func(t *testing.T) {
				p := n.peer(t, v, polling)
				for end := time.Now().Add(3 * time.Second); time.Now().Before(end); {
					fence, _ := p.do("acquire", "key")
					require.EqualValues(t, 1, holders.Add(1), "holders at a time")
					require.Greater(t, fence, last.Swap(fence))
					time.Sleep(time.Millisecond)
					holders.Add(-1)
					p.do("release", "key")
				}
			})
		})
	}
	group.Wait()
}

type nodes struct {
	urls    []string
	clients []*redis.Client // in a Cluster, only that of the primary with the test's keys

	otherPrimaries []*redis.Client // of a Cluster; a waiter may subscribe at any of them
	flags          []string        // of every peer
}

func startNodes(t *testing.T) nodes { return connect(t, redistest.ForTest(t, 3)) }

func connect(t *testing.T, servers []*redistest.Server) (n nodes) {
	for _, server := range servers {
		client := redis.NewClient(&redis.Options{Addr: server.Addr(), ReadTimeout: patience})
		t.Cleanup(func() { _ = client.Close() })
		n.urls, n.clients = append(n.urls, server.URL()), append(n.clients, client)
	}
	return n
}

// store runs a command on every node.
func (n nodes) store(t *testing.T, command ...any) {
	for _, node := range n.clients {
		require.NoError(t, node.Do(t.Context(), command...).Err())
	}
}

// awaitAll waits until every node has key, because a grant needs only a quorum.
func (n nodes) awaitAll(t *testing.T, key string) {
	for _, node := range n.clients {
		require.Eventually(t, func() bool { return node.Exists(t.Context(), key).Val() == 1 }, patience, time.Millisecond)
	}
}

// sideKey finds a side key by the end of its name. It returns "" if there is none.
func sideKey(node *redis.Client, key, suffix string) string {
	return cmp.Or(node.Keys(context.Background(), "*"+key+"*"+suffix).Val()...)
}

// entriesOf returns the entries of the waiting list of key.
func entriesOf(node *redis.Client, key string) (entries []string) {
	ctx := context.Background()
	for _, list := range node.Keys(ctx, "*"+key+"*waiters").Val() { // reservations match too, but have no entries
		entries = append(entries, node.ZRange(ctx, list, 0, -1).Val()...)
	}
	return entries
}

// listeners returns how many callers are in a waiting list of key and have subscribed to its wake-ups.
func (n nodes) listeners(key string) (count int) {
	for _, node := range n.clients {
		for _, entry := range entriesOf(node, key) {
			channel, _, _ := strings.Cut(entry, " ")
			for _, server := range append([]*redis.Client{node}, n.otherPrimaries...) {
				count += int(server.PubSubNumSub(context.Background(), channel).Val()[channel])
			}
		}
	}
	return count
}

func (n nodes) awaitListeners(t *testing.T, key string, count int) {
	t.Helper()
	require.Eventually(t, func() bool { return n.listeners(key) >= count }, patience, time.Millisecond)
}

// peer is a running ./peer.
type peer struct {
	t        *testing.T
	version  version
	requests io.Writer
	replies  *bufio.Scanner
	kill     func()
}

func (n nodes) peer(t *testing.T, v version, backoff string, flags ...string) *peer {
	ctx, kill := context.WithCancel(t.Context())
	t.Cleanup(kill)
	cmd := exec.CommandContext(ctx, v.path("peer"), slices.Concat(n.flags, flags, []string{backoff}, n.urls)...)
	cmd.Stderr = os.Stderr
	requests, err := cmd.StdinPipe()
	require.NoError(t, err)
	replies, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	return &peer{t, v, requests, bufio.NewScanner(replies), kill}
}

func (p *peer) send(words ...string) {
	_, err := fmt.Fprintln(p.requests, strings.Join(words, " "))
	require.NoError(p.t, err)
}

func (p *peer) reply() string {
	defer time.AfterFunc(patience, p.kill).Stop()
	require.True(p.t, p.replies.Scan(), "%s did not reply in time", p.version)
	return p.replies.Text()
}

// grant reads a reply that must be a success.
func (p *peer) grant() (fence int64, token string) {
	reply := p.reply()
	_, err := fmt.Sscanf(reply, "ok %d %s", &fence, &token)
	require.NoError(p.t, err, "%s replied: %s", p.version, reply)
	return fence, token
}

// wokenGrant is grant for a waiter that must not get it by asking again when its waiting list expires, after 30 s.
func (p *peer) wokenGrant() {
	defer time.AfterFunc(20*time.Second, p.kill).Stop()
	p.grant()
}

func (p *peer) requireHeld(key string) {
	p.t.Helper()
	p.send("try", key)
	require.Equal(p.t, "held", p.reply(), "%s tries %q", p.version, key)
}

func (p *peer) do(words ...string) (fence int64, token string) {
	p.send(words...)
	return p.grant()
}
