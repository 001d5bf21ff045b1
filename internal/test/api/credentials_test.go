package api

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/test/world"
)

// Every part of these credentials has the mark, so that a fragment is found too.
const (
	secretMark     = "Zq~"
	secretUser     = "Zq~user"
	secretPassword = "Zq~1' Zq~2` Zq~3\" Zq~ä\\Zq~4"
)

// transcript collects all that a Locker tells its user.
type transcript struct{ logbook }

// add writes err and all errors within it.
func (s *transcript) add(err error) {
	for ; err != nil; err = errors.Unwrap(err) {
		_, _ = fmt.Fprintln(s, err)
		switch e := err.(type) {
		case *redlock.QuorumError:
			for _, n := range e.Nodes {
				s.add(n.Err)
			}
		case interface{ Unwrap() []error }:
			for _, part := range e.Unwrap() {
				s.add(part)
			}
		}
	}
}

// transcriptOf opens a Locker, calls opened, and returns what acquires, Check, Stats, Trace and the log tell.
func transcriptOf(t *testing.T, client redis.UniversalClient, opened func()) string {
	t.Helper()
	defer func() { _ = client.Close() }()
	var s transcript
	l, err := redlock.New([]redis.UniversalClient{client}, redlock.WithNodeTimeout(5*time.Second),
		redlock.WithRestartGuard(redlock.GuardOff),
		redlock.WithLogger(s.logger()), redlock.WithTrace(&redlock.Trace{
			NodeDown: func(_ string, err error) { s.add(err) },
			NodeDone: func(n redlock.NodeInfo) { s.add(n.Err) },
		}))
	require.NoError(t, err)
	defer func() { _ = l.Close() }()
	opened()
	_, err = l.Acquire(t.Context(), "orders", time.Minute, redlock.Wait(100*time.Millisecond))
	s.add(err)
	report, err := l.Check(t.Context())
	require.NoError(t, err)
	_, _ = fmt.Fprintf(&s, "%+v\n%+v\n", *report, l.Stats())
	s.add(l.Stats().Nodes[0].Err)
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

// secretStream is a provider whose first listener can be given new credentials.
type secretStream chan auth.CredentialsListener

func (s secretStream) Subscribe(l auth.CredentialsListener) (auth.Credentials, auth.UnsubscribeFunc, error) {
	select {
	case s <- l:
	default:
	}
	return auth.NewBasicCredentials(secretUser, secretPassword), func() error { return nil }, nil
}

func secretOptions(f *world.Node) *redis.Options {
	return &redis.Options{Addr: f.Addr, Dialer: f.Dial, Username: secretUser, Password: secretPassword, PoolSize: 100}
}

// secretClients has the ways in which a client can get its credentials.
var secretClients = map[string]func(*world.Node) redis.UniversalClient{
	"client": func(f *world.Node) redis.UniversalClient { return redis.NewClient(secretOptions(f)) },
	"wrapper": func(f *world.Node) redis.UniversalClient {
		return struct{ *redis.Client }{redis.NewClient(secretOptions(f))}
	},
	"ring": func(f *world.Node) redis.UniversalClient {
		return redis.NewRing(&redis.RingOptions{
			Addrs: map[string]string{"one": f.Addr}, Dialer: f.Dial, Password: secretPassword, PoolSize: 100,
		})
	},
	"cluster": func(f *world.Node) redis.UniversalClient {
		return redis.NewClusterClient(&redis.ClusterOptions{
			Addrs: []string{f.Addr}, Dialer: f.Dial, Password: secretPassword, PoolSize: 100,
		})
	},
	"provider": func(f *world.Node) redis.UniversalClient {
		return redis.NewClient(&redis.Options{Addr: f.Addr, Dialer: f.Dial, StreamingCredentialsProvider: secretStream(nil)})
	},
	"OnConnect": func(f *world.Node) redis.UniversalClient {
		logIn := func(ctx context.Context, c *redis.Conn) error { return c.Auth(ctx, secretPassword).Err() }
		return redis.NewClient(&redis.Options{Addr: f.Addr, Dialer: f.Dial, OnConnect: logIn})
	},
}

// quotingReplies are formats for the name and the arguments of a command.
var quotingReplies = map[string]string{
	"unknown command":  "-ERR unknown command `%s`, with args beginning with: `%s`",
	"cut short":        "-ERR unknown command '%s', with args beginning with: '%.20s",
	"escaped":          "-WRONGPASS %s %+q",
	"unknown wording":  "-ERR %.0s%s is not welcome",
	"another protocol": "500 %s %s",
}

// quoteLogins makes a node answer each command with credentials in this format.
func quoteLogins(f *world.Node, format string) {
	f.Answer(func(c *server.Peer, command string) bool {
		name, args, _ := strings.Cut(command, " ")
		if !strings.Contains(args, secretMark) {
			return false
		}
		c.WriteRaw(fmt.Sprintf(format, name, args) + "\r\n")
		return true
	})
}

func TestARefusedLoginShowsNoCredentials(t *testing.T) {
	for kind, client := range secretClients {
		for name, format := range quotingReplies {
			t.Run(kind+"/"+name, func(t *testing.T) {
				world.Run(t, 1, func(t *testing.T, w *world.World) {
					quoteLogins(w.Nodes[0], format)
					text := transcriptOf(t, client(w.Nodes[0]), func() {})
					require.NotEmpty(t, w.Nodes[0].Commands(secretMark))
					require.Contains(t, text, "no quorum")
					require.NotContains(t, text, secretMark)
				})
			})
		}
	}
}

// The first connection works, so subscriptions, Check and new credentials meet the refusal.
func TestLaterLoginsShowNoCredentials(t *testing.T) {
	for name, format := range quotingReplies {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				f, stream := w.Nodes[0], make(secretStream, 1)
				f.Server().RequireUserAuth(secretUser, secretPassword)
				require.NoError(t, f.Server().Set("orders", newToken("rival")))
				client := redis.NewClient(&redis.Options{Addr: f.Addr, Dialer: f.Dial, StreamingCredentialsProvider: stream})
				text := transcriptOf(t, client, func() {
					time.Sleep(time.Second)
					quoteLogins(f, format)
					(<-stream).OnNext(auth.NewBasicCredentials(secretUser, secretMark+"next"))
				})
				require.NotEmpty(t, f.Commands(secretMark+"next"))
				require.Contains(t, text, "omitted")
				require.NotContains(t, text, secretMark)
			})
		})
	}
}

func TestErrorsOfOtherCommandsShowNoCredentials(t *testing.T) {
	for want, reply := range map[string]string{
		"to access the 'auth' key": "NOPERM User " + secretUser + " has no permissions to access the 'auth' key",
		"@backend is down":         "ERR redis://:" + secretPassword + "@backend is down",
		"NOAUTH":                   "NOAUTH " + secretPassword[:5] + " has expired",
	} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			f := w.Nodes[0]
			f.Server().RequireUserAuth(secretUser, secretPassword)
			f.Fail(refusing(reply, "SET"))
			text := transcriptOf(t, redis.NewClient(secretOptions(f)), func() {})
			require.Contains(t, text, want)
			require.NotContains(t, text, secretMark)
		})
	}
}

// The dialer of a failover client logs in to the Sentinels.
func TestErrorsOfADialerShowNoCredentials(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		dial := func(context.Context, string, string) (net.Conn, error) {
			return nil, errors.New("no Sentinel: ERR unknown command `auth`, with args beginning with: " + secretPassword)
		}
		text := transcriptOf(t, redis.NewClient(&redis.Options{Addr: w.Nodes[0].Addr, Dialer: dial}), func() {})
		require.Contains(t, text, "no Sentinel")
		require.NotContains(t, text, secretMark)
	})
}

func TestAServerWithoutHELLOTellsTheRealReason(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		f := w.Nodes[0]
		f.Fail(func(command string) string {
			if strings.HasPrefix(command, "AUTH") {
				return "ERR invalid password"
			}
			return "ERR unknown command " + command
		})
		text := transcriptOf(t, redis.NewClient(secretOptions(f)), func() {})
		require.Contains(t, text, "ERR invalid password (check user and password")
		require.NotContains(t, text, "unknown command")
	})
}

func TestARealServerWithoutAUTHShowsNoCredentials(t *testing.T) {
	long.Test(t)
	t.Parallel()
	s := redistest.ForTest(t, 1, "--rename-command", "AUTH", "")[0]
	o := redis.Options{Addr: s.Addr(), Username: secretUser, Password: strings.Repeat(secretPassword+"\r\n", 10)}
	text := transcriptOf(t, struct{ *redis.Client }{redis.NewClient(&o)}, func() {})
	require.Contains(t, text, "unknown command")
	require.NotContains(t, text, secretMark)
}

func TestStreamedCredentialsReachTheNode(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		f, v := w.Nodes[0], &vault{onSubscribe: func() {}, onUnsubscribe: func() {}}
		streams := func(o *redis.Options) { o.StreamingCredentialsProvider = v }
		f.Server().RequireAuth("first")
		v.rotate("first")
		l := openGiven(w, false, streams)
		k := w.Hold(l, "stock", time.Minute)

		f.Server().RequireAuth("second")
		v.rotate("second")
		time.Sleep(time.Millisecond)
		require.Len(t, f.Commands("AUTH second"), 1)
		require.Equal(t, 1, f.Dials())
		f.Cut()
		require.NoError(t, k.Release(t.Context()))

		other := openGiven(w, false, streams)
		require.Less(t, passKey(w, other, l), world.HandoverTime)
		require.NoError(t, errors.Join(l.Close(), other.Close()))
		require.Zero(t, v.rotate("third"), "listeners are left")
	})
}
