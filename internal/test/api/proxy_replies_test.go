package api

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

func TestAServerWithoutINFOHasNoVoteInAnyWording(t *testing.T) {
	for _, reply := range []string{
		"ERR unknown command 'info', with args beginning with: 'server' ", "ERR unknown command `INFO`", "unsupported command 'info'",
		"ERR command 'INFO' is disabled", "ERR Command is not available: 'INFO'", "ERR command not supported",
	} {
		onEachTransport(t, func(t *testing.T, w *world.World, f *world.Node, open func() *redlock.Locker) {
			refuse(f, "INFO", reply)
			_, err := open().TryAcquire(t.Context(), "orders", time.Minute)
			require.ErrorIs(t, err, redlock.ErrNoQuorum, reply)
			require.ErrorContains(t, err, "enable INFO", reply)
			w.Hold(w.Open(redlock.WithRestartGuard(redlock.GuardOff)), "orders", time.Minute)
		})
	}
}

func TestCallsNameTheRightToINFOAfterItIsRevoked(t *testing.T) {
	onEachTransport(t, func(t *testing.T, w *world.World, f *world.Node, open func() *redlock.Locker) {
		l := open()
		w.Hold(l, "stock", time.Minute)
		refuse(f, "INFO", infoDenied)
		time.Sleep(11 * time.Second)
		_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
		require.ErrorContains(t, err, "add +info")
		f.Answer(nil)
		time.Sleep(11 * time.Second)
		w.Hold(l, "orders", time.Minute)
	})
}

// Whichever form of INFO a proxy answers with nothing, the other form shows that a server which accepts writes is a replica.
func TestAReplicaIsKnownByEitherFormOfINFO(t *testing.T) {
	for tells, isEmpty := range map[string]string{"INFO": "INFO replication", "INFO replication": "INFO"} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			answerWith(w.Nodes[0], map[string]string{tells: "role:slave\r\n", isEmpty: ""})
			l := w.Open()
			_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
			require.ErrorContains(t, err, "replica", tells)
			answerWith(w.Nodes[0], map[string]string{tells: "role:master\r\n", isEmpty: ""})
			time.Sleep(3 * time.Second)
			require.NoError(t, l.Ping(t.Context()), tells)

			answerWith(w.Nodes[0], map[string]string{tells: "role:slave\r\n", isEmpty: ""})
			time.Sleep(11 * time.Second)
			_, err = l.TryAcquire(t.Context(), "orders", time.Minute)
			require.ErrorContains(t, err, "replica", "%s, after a demotion", tells)
		})
	}
}

// The proxy answers INFO default with nothing, as Envoy does.
func TestAFullServerIsKnownBehindAProxyThatAnswersOnlyPlainINFO(t *testing.T) {
	onEachTransport(t, func(t *testing.T, w *world.World, f *world.Node, open func() *redlock.Locker) {
		var inVain atomic.Int32
		f.Intercept(func(c *server.Peer, args []string) bool {
			isEmpty := slices.Equal(args, []string{"INFO", "default"})
			if isEmpty {
				inVain.Add(1)
				c.WriteBulk("")
			}
			return isEmpty
		})
		m, l := mayEvict(f, "volatile-lru", 1000), open()
		_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
		require.ErrorContains(t, err, "nearly full")
		m.used.Store(500)
		f.Cut()
		time.Sleep(11 * time.Second)
		w.Hold(l, "orders", time.Minute)
		require.LessOrEqual(t, inVain.Load(), int32(1), "later greetings take no further round trip")
	})
}

// A question can be under way when a test closes its Locker and then its miniredis. Plain INFO would make that panic.
func TestMiniredisIsNeverAskedPlainINFO(t *testing.T) {
	for _, hides := range []bool{false, true} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			w.Nodes[0].SetRunID("")
			w.Nodes[0].Intercept(func(_ *server.Peer, args []string) bool {
				assert.NotEqual(t, []string{"INFO"}, args)
				return false
			})
			l := openGiven(w, hides, func(*redis.Options) {})
			w.Hold(l, "orders", time.Minute)
			time.Sleep(time.Minute)
			w.Hold(l, "stock", time.Minute)
		})
	}
}

func answerWith(f *world.Node, texts map[string]string) {
	f.Answer(func(c *server.Peer, command string) bool {
		text, found := texts[command]
		if found {
			c.WriteBulk(text)
		}
		return found
	})
}

func TestPingFailsInClusterModeOnlyIfAKeyIsRedirected(t *testing.T) {
	const third = wire.Slots / 3
	for name, test := range map[string]struct {
		owners []int // of each third of the slots
		serves func(slot int) bool
		passes bool
	}{
		"a proxy":                   {[]int{1, 2, 3}, func(int) bool { return true }, true},
		"the owner of all ranges":   {[]int{1, 1, 1}, func(int) bool { return true }, true},
		"the owner of the middle":   {[]int{1, 2, 1}, func(slot int) bool { return slot/third == 1 }, false},
		"the owner of the two ends": {[]int{1, 2, 1}, func(slot int) bool { return slot/third != 1 }, false},
	} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			w.Nodes[0].Answer(func(c *server.Peer, command string) bool {
				key, isPTTL := strings.CutPrefix(command, "PTTL ")
				switch {
				case command == "INFO server":
					c.WriteBulk("redis_mode:cluster\r\nrun_id:a\r\nuptime_in_seconds:86400\r\n")
				case command == "CLUSTER slots":
					c.WriteLen(len(test.owners))
					for i, port := range test.owners {
						c.WriteRaw(fmt.Sprintf("*3\r\n:%d\r\n:%d\r\n*2\r\n$4\r\nhost\r\n:%d\r\n", i*third, (i+1)*third-1, port))
					}
				case isPTTL && !test.serves(wire.Slot(key)):
					c.WriteError(fmt.Sprintf("MOVED %d host:9", wire.Slot(key)))
				default:
					return false
				}
				return true
			})
			if err := w.Open().Ping(t.Context()); test.passes {
				require.NoError(t, err, name)
			} else {
				require.ErrorContains(t, err, "is one server of a Cluster", name)
			}
		})
	}
}
