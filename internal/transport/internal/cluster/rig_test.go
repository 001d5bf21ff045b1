package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/test/seeded"
	"github.com/redlock-go/redlock/internal/transport/address"
	"github.com/redlock-go/redlock/internal/transport/eviction"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/transport/slotdate"
	"github.com/redlock-go/redlock/internal/wire"
)

const nodeTimeout = 300 * time.Millisecond

var (
	scripts   = wire.Scripts{Acquire: wire.ScriptOf("acquire"), Renew: wire.ScriptOf("renew"), Release: wire.ScriptOf("release")}
	errClosed = errors.New("closed")
)

func slotIn(block int) int   { return block*blockSize + 7 }
func keyOf(block int) string { return wire.KeyIn(slotIn(block)) }

// rig is a Cluster in front of a site. It checks each answer against the promises that always hold.
type rig struct {
	*site
	*Cluster
	t     *testing.T
	dice  *seeded.Dice
	slept atomic.Int64 // for how long the process was frozen
	looks atomic.Int32 // calls of Hooks.Flushed

	// The site's lock guards these.
	announcements []announcement
	onMet         func(id wire.Identity) (told bool, unfit error) // may be nil
	calls         []*call
}

// announcement is a call of Hooks.Met.
type announcement struct {
	wire.Identity
	heard clock.Instant
}

// withRig runs a test in virtual time, a second after the first contact. prepare may change the site and the Config before that.
func withRig(t *testing.T, test func(t *testing.T, r *rig), prepare ...func(r *rig)) {
	t.Helper()
	seeded.Test(t, func(t *testing.T, dice *seeded.Dice) {
		r := &rig{site: newSite(), t: t, dice: dice}
		now, ignore := func() clock.Instant { return clock.At(time.Now(), time.Duration(r.slept.Load())) }, func(error, time.Duration) {}
		r.Cluster = New(Config{
			Options: node.Options{
				Timeout: nodeTimeout, Clock: now, Pulse: pulse.New(now), Chance: dice.Split(), Closed: errClosed,
				Scripts: []wire.Script{scripts.Acquire, scripts.Renew, scripts.Release}, Release: scripts.Release, Renew: scripts.Renew,
				Dates: new(slotdate.Book), Memory: new(eviction.Book), Explain: func(err error) error { return err },
				Hooks: node.Hooks{Met: r.met, Changed: ignore, Log: ignore, Introduced: func() {}, Down: func() {}, Flushed: r.flushed},
			},
			Seeds: []string{r.b.addr},
			Settings: func(addr string) *redis.Options {
				return address.Tuned(&redis.Options{Addr: addr, Dialer: r.dial}, r.Timeout)
			},
			LogPrimary: func(string, error, time.Duration) {},
		})
		for _, f := range prepare {
			f(r)
		}
		go func() { _ = r.Run() }()
		defer r.close()
		r.until(r.Introduced)
		time.Sleep(time.Second)
		test(t, r)
	})
}

func timeoutOf(d time.Duration) func(*rig) { return func(r *rig) { r.Timeout = d } }

func (r *rig) close() {
	r.Stop()
	<-r.Exited()
	if r.Client != nil {
		_ = r.Client.inner.Close()
	}
	r.with(func() {
		for _, v := range r.servers {
			v.crash()
		}
	})
	r.site.group.Wait()
	time.Sleep(time.Second) // until the pulse rests
}

func (r *rig) met(id wire.Identity, heard clock.Instant) (told bool, unfit error) {
	var onMet func(wire.Identity) (bool, error)
	r.with(func() { onMet = r.onMet })
	told = true
	if onMet != nil {
		told, unfit = onMet(id)
	}
	if told {
		r.with(func() { r.announcements = append(r.announcements, announcement{id, heard}) })
	}
	return told, unfit
}

func (r *rig) flushed(bool) { r.looks.Add(1) }

// told returns what the guard has heard last.
func (r *rig) told() (m announcement) {
	r.with(func() { m = r.announcements[len(r.announcements)-1] })
	return m
}

// knows reports whether the guard has heard last that the server's present run is a primary.
func (r *rig) knows(v *server) bool { return strings.Contains(r.told().RunID, v.run) }

// areAllUp reports whether every primary has answered the latest discovery.
func (r *rig) areAllUp() bool { return r.told().History != "" }

// until waits for a condition, and returns how long that took.
func (r *rig) until(isMet func() bool) time.Duration {
	r.t.Helper()
	begin := time.Now()
	for synctest.Wait(); !isMet(); synctest.Wait() {
		require.Less(r.t, time.Since(begin), 10*time.Second, "the condition was not met")
		time.Sleep(time.Millisecond)
	}
	return time.Since(begin)
}

// rediscover waits until a discovery is due on request, applies a change, and returns how long that discovery takes.
func (r *rig) rediscover(change func()) time.Duration {
	r.t.Helper()
	time.Sleep(codePause)
	former := r.topology.Load()
	r.with(change)
	r.RefreshRole()
	return r.until(func() bool { return r.topology.Load() != former })
}

// written returns the commands since an instant that have these arguments in a row.
func (r *rig) written(since time.Time, args string) (found []command) {
	r.with(func() {
		for _, cmd := range r.commands {
			if !cmd.written.Before(since) && strings.Contains(" "+strings.Join(cmd.args, " ")+" ", " "+args+" ") {
				found = append(found, *cmd)
			}
		}
	})
	return found
}

// call is a command with a token of its own.
type call struct {
	node.Call
	rig       *rig
	cmd       wire.Command
	ctx       context.Context // may be nil
	token     string
	submitted time.Time
	line      string // calls keep their order if they have the same; see [rig.countMoves]

	// The site's lock guards these.
	takes    int
	answers  []node.Answer // or the error of Submit
	answered time.Time
	knownRun string // of the Cluster, by the guard, at the answer
}

// newCall returns a call that has not been submitted. An acquire is a plain SET.
func (r *rig) newCall(class node.Class, block int) *call {
	c := &call{rig: r, submitted: time.Now()}
	r.with(func() {
		c.token = fmt.Sprint("token", len(r.calls))
		r.calls = append(r.calls, c)
	})
	c.Owner, c.Key, c.Class, c.Deletes = c, keyOf(block), class, class == node.Release
	switch class {
	case node.Acquire:
		c.cmd = wire.Command{Set: wire.Set{Key: c.Key, Token: c.token, TTL: time.Minute}, Late: wire.Revocable}
	case node.Release:
		c.cmd = wire.Command{Release: wire.Release{Key: c.Key, Token: c.token}, Late: wire.Useful}
	default:
		c.cmd = wire.Command{Args: append(scripts.Renew.Trial(c.Key), c.token)}
	}
	return c
}

func (c *call) submit() *call {
	if err := c.rig.Submit(&c.Call, c.rig.Clock()); err != nil {
		c.Reject(err)
	}
	return c
}

func (r *rig) acquire(block int) *call { return r.newCall(node.Acquire, block).submit() }
func (r *rig) renewal(block int) *call { return r.newCall(node.Renew, block).submit() }
func (r *rig) release(block int) *call { return r.newCall(node.Release, block).submit() }

// debt owes a release, and returns a call that only stands for its token.
func (r *rig) debt(block int) *call {
	c := r.newCall(node.Release, block)
	r.Owe(node.Debt{Key: c.Key, Token: c.token, Expires: r.Clock().Add(time.Hour)})
	return c
}

func (c *call) Context() context.Context { return c.ctx }

func (c *call) FirstKey() string { return wire.FirstKey(c.cmd.Args) }

func (c *call) Take(*node.Call) (wire.Command, bool) {
	c.rig.with(func() {
		c.takes++
		assert.Equal(c.rig.t, 1, c.takes, "%s was taken again", c.token)
	})
	return c.cmd, true
}

func (c *call) Answer(_ *node.Call, a node.Answer) {
	r := c.rig
	r.site.mu.Lock()
	defer r.site.mu.Unlock()
	assert.Empty(r.t, c.answers, "%s was answered again", c.token)
	a.Reply = a.Reply.Clone()
	c.answers, c.answered = append(c.answers, a), time.Now()
	if len(r.announcements) > 0 {
		c.knownRun = r.announcements[len(r.announcements)-1].RunID
	}
	if c.Class != node.Acquire || !a.Known || errorOf(a) != nil {
		return
	}
	for _, cmd := range slices.Backward(r.commands) {
		if cmd.run != "" && slices.Contains(cmd.args, c.token) {
			wasTold := slices.ContainsFunc(r.announcements, func(m announcement) bool { return strings.Contains(m.RunID, cmd.run) })
			assert.True(r.t, wasTold, "%s was granted by %s, which the guard does not know", c.token, cmd.run)
			return
		}
	}
	assert.Fail(r.t, "no server has granted "+c.token)
}

func errorOf(a node.Answer) error { return errors.Join(a.Err, a.Reply.Err()) }

func (c *call) isAnswered() (is bool) {
	c.rig.with(func() { is = len(c.answers) > 0 })
	return is
}

func (c *call) answer() node.Answer {
	c.rig.t.Helper()
	c.rig.until(c.isAnswered)
	return c.answers[0]
}

func (c *call) err() error { return errorOf(c.answer()) }

// route returns the IDs of the servers to which the command was written.
func (c *call) route() (ids []string) {
	for _, cmd := range c.rig.written(c.submitted, c.token) {
		ids = append(ids, cmd.to.id)
	}
	return ids
}

// hasRunOn reports whether a server has executed the command.
func (c *call) hasRunOn(v *server) bool {
	return slices.ContainsFunc(c.rig.written(c.submitted, c.token), func(cmd command) bool { return cmd.to == v && cmd.run != "" })
}

// succeedsOn requires that a server answers the call, and that the answer counts.
func (c *call) succeedsOn(v *server) *call {
	t := c.rig.t
	t.Helper()
	require.NoError(t, c.err())
	require.True(t, c.answer().Known)
	require.True(t, c.hasRunOn(v), "it went to %v", c.route())
	return c
}
