package fakesite_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/fakesite"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/transport/slotdate"
	"github.com/redlock-go/redlock/internal/wire"
)

// patience is long, because a Sentinel that had no processor for two seconds does nothing for the next thirty.
const patience = 90 * time.Second

// stage is either real servers or their imitation. A scene makes an event happen on it, and notes what a Locker would see.
type stage struct {
	t       *testing.T
	site    *fakesite.Site     // nil if the servers are real
	cluster *redistest.Cluster // nil unless they are a real Cluster
	servers map[string]*server // p0 and r0 begin as the primary and the replica of shard 0, and s0 is a Sentinel
	aliases map[string]string  // of the addresses and IDs, which differ between the stages
	notes   []string
}

// server has either real or fake.
type server struct {
	name, addr string
	real       *redistest.Server
	fake       *fakesite.Server
	stats      string    // its INFO at the latest look
	namedBy    time.Time // a Sentinel's role-reported-time at the latest look, as the latest instant that it can mean
}

type scene struct {
	name string
	play func(*stage)
}

var oneSite sync.Mutex // fakesite.New replaces the dialer of the process

// compare plays the scenes one after the other on both stages, and expects the same notes.
func compare(real *stage, imitate func(*stage), scenes ...scene) {
	for _, v := range real.servers {
		if strings.HasPrefix(wire.InfoField(real.ask(v, "info server").Text, "redis_version"), "6.") {
			real.t.Skip("needs Redis 7, which the imitation follows")
		}
	}
	play := func(s *stage) (notes []string) {
		for _, scene := range scenes {
			s.notes = nil
			scene.play(s)
			notes = append(notes, strings.Join(s.notes, "\n"))
		}
		return notes
	}
	var got []string
	want := play(real)
	oneSite.Lock()
	defer oneSite.Unlock()
	synctest.Test(real.t, func(t *testing.T) {
		s := newStage(t)
		imitate(s)
		got = play(s)
	})
	for i, scene := range scenes {
		real.t.Run(scene.name, func(t *testing.T) {
			t.Log("the real servers:\n" + want[i])
			assert.Equal(t, want[i], got[i])
		})
	}
}

func newStage(t *testing.T) *stage {
	return &stage{t: t, servers: make(map[string]*server), aliases: map[string]string{strings.Repeat("0", 40): "none"}}
}

func (s *stage) addReal(name string, v *redistest.Server) {
	s.add(&server{name: name, addr: v.Addr(), real: v})
}
func (s *stage) addFake(name string, v *fakesite.Server) {
	s.add(&server{name: name, addr: v.Addr, fake: v})
}
func (s *stage) add(v *server) { s.servers[v.name], s.aliases[v.addr] = v, v.name }

// alias numbers values in the order of their first appearance, so notes show which values are equal.
func (s *stage) alias(value string) string {
	if s.aliases[value] == "" {
		s.aliases[value] = fmt.Sprint("#", len(s.aliases))
	}
	return s.aliases[value]
}

func (s *stage) note(format string, args ...any) {
	s.notes = append(s.notes, fmt.Sprintf(format, args...))
}

// either makes one step of an event.
func (s *stage) either(imitated, real func()) {
	if s.site != nil {
		imitated()
	} else {
		real()
	}
}

func (s *stage) ifReal(step func()) { s.either(func() {}, step) }

// await returns the first description that contains want.
func (s *stage) await(want string, describe func() string) string {
	s.t.Helper()
	for limit := time.Now().Add(patience); ; time.Sleep(50 * time.Millisecond) {
		got := describe()
		if strings.Contains(got, want) {
			return got
		}
		require.False(s.t, time.Now().After(limit), "waited for %q (imitation: %t), and got %q", want, s.site != nil, got)
	}
}

func (s *stage) awaitReply(v *server, want, command string) {
	s.t.Helper()
	s.await(want, func() string { return s.describe(s.ask(v, command)) })
}

func (s *stage) crash(v *server) {
	s.either(func() { v.fake.Crash() }, func() { require.NoError(s.t, v.real.Kill()) })
}

func (s *stage) boot(v *server, keepsKeys bool) {
	s.either(func() { v.fake.Boot(keepsKeys) }, func() { require.NoError(s.t, v.real.Restart()) })
	v.stats = ""
}

func (s *stage) freeze(names ...string) (thaw func()) {
	var thaws []func()
	for _, name := range names {
		v := s.servers[name]
		s.either(func() { thaws = append(thaws, v.fake.Freeze()) }, func() {
			v.real.PauseForTest(s.t)
			thaws = append(thaws, func() { require.NoError(s.t, v.real.Resume()) })
		})
	}
	return func() {
		for _, thaw := range thaws {
			thaw()
		}
	}
}

func (s *stage) dial(addr string) (net.Conn, error) {
	if s.site != nil {
		return s.site.Dial(context.Background(), "tcp", addr)
	}
	return net.Dial("tcp", addr)
}

type connection struct {
	net.Conn
	replies *wire.Reader
}

// open connects to v, sends the commands, which semicolons separate, and returns the last reply.
func (s *stage) open(v *server, commands string) (c connection, reply wire.Value) {
	s.t.Helper()
	conn, err := s.dial(v.addr)
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = conn.Close() })
	c = connection{conn, wire.NewReader(conn)}
	for command := range strings.SplitSeq(commands, ";") {
		c.send(command)
		reply, err = c.read(patience)
		require.NoError(s.t, err, "%s: %s", v.name, command)
	}
	return c, reply
}

func (c connection) send(command string) {
	var args []any
	for word := range strings.FieldsSeq(command) {
		args = append(args, word)
	}
	_, _ = c.Write(wire.AppendCommand(nil, args)) // the next read shows a failure
}

func (c connection) read(limit time.Duration) (wire.Value, error) {
	_ = c.SetReadDeadline(time.Now().Add(limit)) // fails only if the read does
	reply, err := c.replies.Read()
	return reply.Clone(), err
}

// ask is open for a connection that ends after the reply.
func (s *stage) ask(v *server, commands string) wire.Value {
	s.t.Helper()
	c, reply := s.open(v, commands)
	_ = c.Close()
	return reply
}

// must sends a command that stages an event.
func (s *stage) must(v *server, command string) {
	s.t.Helper()
	require.NoError(s.t, s.ask(v, command).Err(), "%s: %s", v.name, command)
}

// try notes the reply to commands.
func (s *stage) try(v *server, commands string) {
	s.note("%s: %s: %s", v.name, commands, s.describe(s.ask(v, commands)))
}

// hear notes what next comes on a connection.
func (s *stage) hear(c connection, what string) {
	reply, err := c.read(patience)
	if err != nil {
		require.NotContains(s.t, err.Error(), "timeout", "%s (imitation: %t)", what, s.site != nil)
		s.note("%s: the connection has ended", what)
		return
	}
	s.note("%s: %s", what, s.describe(reply))
}

// hearNothing notes whether the connection stays silent for a moment.
func (s *stage) hearNothing(c connection, what string) {
	_ = c.SetReadDeadline(time.Now().Add(100 * time.Millisecond)) // fails only if the read does
	_, err := c.Read(make([]byte, 1))
	s.note("%s is unanswered: %t", what, err != nil && strings.Contains(err.Error(), "timeout"))
}

// describe reduces an error to its first word, and to where it points.
func (s *stage) describe(reply wire.Value) string {
	switch words := strings.Fields(reply.Text); {
	case wire.IsRedirection(reply) && len(words) == 3:
		return fmt.Sprint(words[0], " ", words[1], " ", s.alias(words[2]))
	case reply.Err() != nil:
		return words[0]
	case reply.TellsOfFlush():
		return "the notice of a flush"
	}
	return fmt.Sprint(reply.Any())
}

// look notes what Lockers read in INFO. Counts are compared with those of the latest look at the same run.
func (s *stage) look(servers ...*server) {
	for _, v := range servers {
		info := s.ask(v, "info default").Text + s.ask(v, "info commandstats").Text
		id := wire.ReadInfo(info)
		s.note("%s: mode %d, role %s, run %s, history %s after %s, replica %t, young %t, loaded %t, can track %t", v.name, id.Mode,
			wire.InfoField(info, "role"), s.alias(id.RunID), s.alias(id.History), s.alias(wire.InfoField(info, "master_replid2")),
			id.HasReplica, id.AtMost < 9*time.Minute, id.Loaded, wire.InfoField(info, "tracking_clients") != "")
		if v.stats != "" {
			promotions := wire.PromotionCalls(info) - wire.PromotionCalls(v.stats)
			if id.Role == wire.Replica {
				promotions = min(promotions, 1) // several Sentinels may demote it at once
			}
			s.note("%s: promotions +%d, has exported %t", v.name, promotions,
				slotdate.ReadServer(info).HasExportedSince(slotdate.ReadServer(v.stats)))
		}
		v.stats = info
	}
}

// awaitReplica waits until the primary's replica has finished its SYNC, and notes whether their link was made after since.
func (s *stage) awaitReplica(primary *server, since time.Time) {
	clients := s.await(" cmd=replconf", func() string { return s.ask(primary, "client list type slave").Text })
	var age time.Duration
	_, rest, _ := strings.Cut(clients, " age=")
	_, err := fmt.Sscan(rest, &age)
	require.NoError(s.t, err)
	s.note("%s: the link of its replica is new: %t", primary.name, (age-1)*time.Second <= time.Since(since))
}
