package handshake

import (
	"context"
	"crypto/tls"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	miniserver "github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/transport/address"
	"github.com/redlock-go/redlock/internal/wire"
)

func withServer(t *testing.T, test func(t *testing.T, server *fakenode.Node, d *Dialer)) {
	synctest.Test(t, func(t *testing.T) {
		server, script := fakenode.New(t, 0), wire.ScriptOf("return 0")
		defer server.End()
		test(t, server, &Dialer{Greeter: Greeter{
			Pulse: pulse.New(clock.Now), Scripts: []wire.Script{script}, Release: script, AsksPlain: new(atomic.Bool),
			Promotions: &Promotions{WasSeenAsReplica: func(string) bool { return false }},
			Settings:   address.Tuned(&redis.Options{Addr: server.Addr, Dialer: server.Dial}, time.Second),
		}})
	})
}

func TestAGreetingTellsWhoTheServerIsAndLeavesTheLoginOutOfItsRoundTrip(t *testing.T) {
	withServer(t, func(t *testing.T, server *fakenode.Node, d *Dialer) {
		server.Server().RequireAuth("a long password")
		d.Settings.Password = "a long password"
		server.Delay(100 * time.Millisecond)
		socket, err := d.Dial(t.Context(), time.Second)
		require.NoError(t, err)
		defer socket.HangUp()
		require.Contains(t, socket.Greeting.Identity.RunID, server.RunID())
		require.Equal(t, wire.Loaded, socket.Greeting.Scripting)
		require.Equal(t, 100*time.Millisecond, socket.Greeting.RoundTrip.Round(100*time.Millisecond))

		reply := wire.Value{Kind: wire.Failure, Text: "ERR a long password"}
		socket.Login.Redact(&reply)
		require.Equal(t, "ERR [password]", reply.Text)
	})
}

// refuse returns a fault in which the server gives an error reply to the commands that begin with part.
func refuse(part, reply string) func(*fakenode.Node, *Dialer) {
	return func(server *fakenode.Node, _ *Dialer) {
		server.Answer(func(c *miniserver.Peer, command string) bool {
			refuses := strings.HasPrefix(command, part)
			if refuses {
				c.WriteError(reply)
			}
			return refuses
		})
	}
}

func TestADialFailsUnlessTheServerIsFitForEveryCall(t *testing.T) {
	for want, fault := range map[string]func(*fakenode.Node, *Dialer){
		"not connected within 1s": func(server *fakenode.Node, _ *Dialer) { server.Hang() },
		"BUSY":                    refuse("INFO", "BUSY"),
		"unknown command":         refuse("EVAL", "ERR unknown command"),
		"dialer panicked": func(_ *fakenode.Node, d *Dialer) {
			d.Settings.Dialer = func(context.Context, string, string) (net.Conn, error) { panic("bug") }
		},
		"provider panicked": func(_ *fakenode.Node, d *Dialer) {
			d.Settings.CredentialsProvider = func() (string, string) { panic("bug") }
		},
	} {
		withServer(t, func(t *testing.T, server *fakenode.Node, d *Dialer) {
			fault(server, d)
			_, err := d.Dial(t.Context(), time.Second)
			require.ErrorContains(t, err, want)
		})
	}
}

func TestOnlyATrustedServerMayAnswerINFOWithAnUnknownError(t *testing.T) {
	for _, test := range []struct {
		reply             string
		trusted, connects bool
	}{
		{reply: "ERR something new"},
		{reply: "ERR something new", trusted: true, connects: true},
		{reply: "BUSY running a script", trusted: true},
		{reply: "NOPERM no permissions to run the 'info' command", connects: true},
	} {
		withServer(t, func(t *testing.T, server *fakenode.Node, d *Dialer) {
			refuse("INFO", test.reply)(server, d)
			d.Trusted = test.trusted
			socket, err := d.Dial(t.Context(), time.Second)
			if err == nil {
				socket.HangUp()
			}
			require.Equal(t, test.connects, err == nil, "%+v: %v", test, err)
		})
	}
}

func TestADialerThatHasDroppedItsErrorCostsOnlyItsDial(t *testing.T) {
	withServer(t, func(t *testing.T, _ *fakenode.Node, d *Dialer) {
		for _, conn := range []net.Conn{(*tls.Conn)(nil), (*net.TCPConn)(nil), (*net.UnixConn)(nil)} {
			d.Settings.Dialer = func(context.Context, string, string) (net.Conn, error) { return conn, nil }
			_, err := d.Dial(t.Context(), time.Second)
			require.Error(t, err)
		}
	})
}
