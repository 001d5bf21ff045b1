package node

import (
	"fmt"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/test/resp"
	"github.com/redlock-go/redlock/internal/transport/internal/handshake"
	"github.com/redlock-go/redlock/internal/transport/internal/opaque"
	"github.com/redlock-go/redlock/internal/wire"
)

func both(t *testing.T, test func(t *testing.T, b *bench)) {
	t.Run("Open", func(t *testing.T) { inBubble(t, false, test) })
	t.Run("Over", func(t *testing.T) { inBubble(t, true, test) })
}

func TestACallTakesOneRoundTripWhateverElseIsUnderWay(t *testing.T) {
	inBubble(t, false, func(t *testing.T, b *bench) {
		b.mu.Lock()
		b.delay = 45 * time.Millisecond // less than the silence after which another connection is tried
		b.mu.Unlock()
		for i := range 20 {
			begin := time.Now()
			o := b.submit(Acquire, "set", fmt.Sprint("k", i))
			time.Sleep(5 * time.Millisecond)
			require.Empty(t, o.all())
			go func() {
				for len(o.all()) == 0 {
					time.Sleep(time.Millisecond)
				}
				require.Less(t, time.Since(begin), 60*time.Millisecond)
			}()
		}
		time.Sleep(time.Second)
		synctest.Wait()
		require.Equal(t, 1, b.dialled())
		require.Len(t, b.commands(), 20)
	})
}

func TestACallWhoseConnectionBreaksFailsAsBroken(t *testing.T) {
	both(t, func(t *testing.T, b *bench) {
		time.Sleep(3 * time.Second)
		cuts := 0
		b.set(func(args []string) []byte {
			if args[0] == "set" && cuts == 0 {
				cuts++
				go b.cut()
				return []byte{}
			}
			return nil
		})
		o := b.submit(Acquire, "set", "k")
		time.Sleep(150 * time.Millisecond)
		synctest.Wait()
		require.Equal(t, []string{"set k"}, b.commands())
		require.Len(t, o.all(), 1)
		a := o.all()[0]
		require.ErrorIs(t, a.Err, ErrBroken)
		require.False(t, a.Unsent)
		require.EqualValues(t, 1, b.node.Ended())
		require.Empty(t, b.faults(), "the node has not failed")
	})
}

// Its round counts it as under way until then.
func TestACallThatWasSentIsAnsweredThoughNobodyWantsItAnyMore(t *testing.T) {
	both(t, func(t *testing.T, b *bench) {
		time.Sleep(3 * time.Second)
		b.set(func(args []string) []byte {
			if args[0] == "set" {
				go b.cut()
				return []byte{}
			}
			return nil
		})
		dropped, refused := &told{args: []any{"set", "k"}}, &told{args: []any{"set", "l"}}
		c := &Call{Owner: dropped, Class: Acquire}
		require.NoError(t, b.node.Submit(c, clock.Now()))
		require.NoError(t, b.node.Submit(&Call{Owner: refused, Class: Acquire}, clock.Now()))
		time.Sleep(100 * time.Microsecond)
		require.Equal(t, 1, dropped.sent())
		c.Drop()
		refused.mu.Lock()
		refused.dead = true
		refused.mu.Unlock()
		time.Sleep(150 * time.Millisecond)
		synctest.Wait()
		require.Len(t, dropped.all(), 1)
		require.Len(t, refused.all(), refused.sent(), "it may have missed the first pipeline")
	})
}

func TestASilentConnectionIsReplacedWhereTheServerStillGreets(t *testing.T) {
	both(t, func(t *testing.T, b *bench) {
		b.mu.Lock()
		b.deaf = b.conns[:1]
		b.mu.Unlock()
		o := b.submit(Renew, "renew", "k")
		time.Sleep(90 * time.Millisecond)
		require.Len(t, o.all(), 1)
		require.ErrorIs(t, o.all()[0].Err, ErrBroken)
		synctest.Wait()
		require.Equal(t, 2, b.dialled())
		require.Empty(t, b.faults())
	})
}

// A middlebox that loses its state ends all connections, also one that is just being made beside a silent one.
func TestADialThatDiesWithTheConnectionBesideItDoesNotTakeTheNodeDown(t *testing.T) {
	for name, die := range map[string]func(b *bench, conn net.Conn){
		"reset":     func(_ *bench, conn net.Conn) { _ = conn.Close() },
		"forgotten": func(b *bench, conn net.Conn) { b.deaf = append(b.deaf, conn) },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, false, func(t *testing.T, b *bench) {
				b.note(func() { b.deaf, b.delay = slices.Clone(b.conns), 10*time.Millisecond })
				b.submit(Renew, "renew", "k")
				time.Sleep(nodeTimeout/4 + 5*time.Millisecond)
				require.Equal(t, 2, b.dialled(), "the second is in its greeting")

				b.note(func() { _ = b.conns[0].Close() })
				time.Sleep(time.Millisecond)
				b.note(func() { die(b, b.conns[1]) })
				o := b.submit(Release, "release", "k")
				time.Sleep(2 * nodeTimeout)
				require.Empty(t, b.faults())
				require.Len(t, o.all(), 1)
				require.NoError(t, o.all()[0].Err)
			})
		})
	}
}

// The pulse may stand still during a round trip, if the machine is busy. The next silent connection is still
// replaced before the node timeout.
func TestARoundTripThatSeemedToTakeNoTimeCounts(t *testing.T) {
	n := Open(Options{Timeout: time.Second}, nil)
	n.measured(0)
	require.Positive(t, n.RoundTrip())
	require.Equal(t, n.Timeout/4, n.patience())
}

func TestAClientThatSitsOnAPipelineHoldsUpTheOthersForAMoment(t *testing.T) {
	inBubble(t, true, func(t *testing.T, b *bench) {
		b.note(func() { b.deaf = b.conns[:1] })
		b.submit(Acquire, "set", "k")
		time.Sleep(time.Second)
		require.True(t, b.node.InClient())
		require.NoError(t, b.node.Stats().Fault)
		for range 10 {
			o := b.submit(Acquire, "set", "k")
			time.Sleep(10 * time.Millisecond)
			require.Len(t, o.all(), 1)
			require.NoError(t, o.all()[0].Err)
		}
		require.True(t, b.node.InClient())
	})
}

// The client hands out one after the other, and waits for 5 s on each.
func TestTheDeadConnectionsOfAClientAreUsedUpTogether(t *testing.T) {
	inBubble(t, true, func(t *testing.T, b *bench) {
		for range 8 {
			go func() { b.node.client.RefusesAll(t.Context()) }()
		}
		time.Sleep(100 * time.Millisecond)
		b.note(func() {
			b.deaf = slices.Clone(b.conns)
		})
		b.submit(Release, "release", "k")
		time.Sleep(10 * time.Second)
		require.NoError(t, b.node.Stats().Fault)
		o := b.submit(Acquire, "set", "k")
		time.Sleep(10 * time.Millisecond)
		require.Len(t, o.all(), 1)
		require.NoError(t, o.all()[0].Err)
	})
}

func TestAServerThatSaysNothingIsDownAfterTheNodeTimeout(t *testing.T) {
	both(t, func(t *testing.T, b *bench) {
		b.set(func([]string) []byte { return []byte{} })
		o := b.submit(Acquire, "set", "k")
		time.Sleep(190 * time.Millisecond)
		require.Empty(t, o.all())
		synctest.Wait()
		require.Empty(t, b.faults())
		time.Sleep(20 * time.Millisecond)
		synctest.Wait()
		require.Len(t, b.faults(), 1)
		require.Len(t, o.all(), 1)
		require.ErrorContains(t, o.all()[0].Err, "no answer within 200ms")
		require.Error(t, b.node.Submit(&Call{Owner: o, Class: Release}, clock.Now()))
	})
}

// The buffers of the network are full, so a write does not come back.
func TestAServerThatReadsNothingIsDownAfterTheNodeTimeout(t *testing.T) {
	inBubble(t, false, func(t *testing.T, b *bench) {
		b.note(func() { b.full = true })
		for range 3 {
			b.submit(Release, "release", "k")
			time.Sleep(time.Millisecond)
		}
		time.Sleep(2*nodeTimeout + pulse.Period)
		synctest.Wait()
		require.Len(t, b.faults(), 1)
		b.note(func() { b.full = false })
		time.Sleep(3 * time.Second)
		require.NoError(t, b.node.Stats().Fault)
	})
}

// Its answers are there when another connection is, and are not thrown away.
func TestASlowConnectionIsHeardBeforeItIsGivenUp(t *testing.T) {
	inBubble(t, false, func(t *testing.T, b *bench) {
		b.note(func() { b.lag = map[net.Conn]time.Duration{b.conns[0]: 55 * time.Millisecond} })
		o := b.submit(Renew, "renew", "k")
		time.Sleep(90 * time.Millisecond)
		synctest.Wait()
		require.Equal(t, 2, b.dialled())
		require.Len(t, o.all(), 1)
		require.NoError(t, o.all()[0].Err)
	})
}

// The server answers after 350 ms, of which this process was stopped for 300.
func TestAnIdleNodeIsNotBlamedForAStopOfThisProcess(t *testing.T) {
	both(t, func(t *testing.T, b *bench) {
		b.set(func(args []string) []byte {
			if args[0] == "info" && b.delay < 350*time.Millisecond {
				b.delay = 350 * time.Millisecond
				time.AfterFunc(25*time.Millisecond, func() { b.stopped.Store(int64(300 * time.Millisecond)) })
				time.AfterFunc(36*time.Millisecond, func() { b.stopped.Store(0) })
			}
			return nil
		})
		for asked := false; !asked; b.note(func() { asked = b.delay > time.Millisecond }) {
			time.Sleep(time.Second)
		}
		time.Sleep(time.Second)
		require.Empty(t, b.faults())
	})
}

// The server greets after 2 s, of which this process was stopped for 1.9.
func TestAServerIsNotBlamedForAStopOfThisProcessDuringItsGreeting(t *testing.T) {
	inBubble(t, false, func(t *testing.T, b *bench) {
		greeted := false
		b.set(func(args []string) []byte {
			if args[0] == "hello" && !greeted {
				greeted = true
				b.delay = 2000 * time.Millisecond
				time.AfterFunc(25*time.Millisecond, func() { b.stopped.Store(int64(1900 * time.Millisecond)) })
				time.AfterFunc(36*time.Millisecond, func() { b.stopped.Store(0) })
				time.AfterFunc(time.Second, func() { b.note(func() { b.delay = time.Millisecond }) })
			}
			return nil
		})
		b.cut()
		synctest.Wait()
		o := b.submit(Renew, "get", "k")
		time.Sleep(5 * time.Second)
		require.Empty(t, b.faults())
		require.NoError(t, o.all()[0].Err)
	})
}

func TestADebtThatTheServerRefusesStaysOwed(t *testing.T) {
	both(t, func(t *testing.T, b *bench) {
		loading, paid := true, 0
		b.set(func(args []string) []byte {
			switch {
			case args[0] != "evalsha" || args[2] == "0":
				return nil
			case loading:
				return []byte("-LOADING Redis is loading the dataset in memory\r\n")
			}
			paid++
			return []byte("*1\r\n:1\r\n")
		})
		b.node.Owe(Debt{Key: "k", Token: "t", Expires: clock.Now().Add(time.Minute)})
		b.node.Owe(Debt{Key: "gone", Token: "t", Expires: clock.Now().Add(time.Second)})
		time.Sleep(5 * time.Second)
		b.note(func() { loading = false })
		time.Sleep(2 * time.Second)
		b.note(func() { require.Equal(t, 2, paid, "once, and once more") })
		require.Zero(t, b.node.Stats().Debts)
	})
}

func TestAServerThatRefusesEveryPaymentIsAskedForOneBatchAtATime(t *testing.T) {
	both(t, func(t *testing.T, b *bench) {
		loading, asked := true, 0
		b.set(func(args []string) []byte {
			if args[0] != "evalsha" || args[2] == "0" || !loading {
				return nil
			}
			asked++
			return []byte("-LOADING Redis is loading the dataset in memory\r\n")
		})
		for i := range 5000 {
			b.node.Owe(Debt{Key: fmt.Sprint("k", i), Token: "t", Expires: clock.Now().Add(time.Hour)})
		}
		time.Sleep(10 * time.Second)
		b.note(func() {
			require.Less(t, asked, 50)
			loading = false
		})
		time.Sleep(2 * time.Second)
		require.Zero(t, b.node.Stats().Debts, "all are paid, and once more")
	})
}

func TestAnOverdueNodeRefusesAcquiresAlone(t *testing.T) {
	inBubble(t, false, func(t *testing.T, b *bench) {
		b.set(func([]string) []byte { return []byte{} })
		b.submit(Question, "slow", "k")
		for range 25 { // a reply that trickles in keeps the node from being down
			time.Sleep(10 * time.Millisecond)
			b.note(func() { _, _ = b.conns[0].Write([]byte("+")) })
		}
		require.False(t, b.node.Answers(clock.Now()))
		o := b.submit(Acquire, "set", "k")
		require.ErrorContains(t, o.all()[0].Err, "no answer for")
		require.True(t, o.all()[0].Unsent)
		require.NoError(t, b.node.Submit(&Call{Owner: &told{args: []any{"renew", "k"}}, Class: Renew}, clock.Now()))
	})
}

func TestADroppedCallLeavesTheQueueUnsentAndUnanswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(Options{Timeout: nodeTimeout, Clock: clock.Now, Pulse: pulse.New(clock.Now)}, nil)
		o := &told{args: []any{"set", "k"}}
		for range 10 * minPurge {
			c := &Call{Owner: o, Class: Acquire}
			require.NoError(t, n.Submit(c, clock.Now()))
			c.Drop()
		}
		require.LessOrEqual(t, n.Stats().Queued, minPurge+1, "dead calls do not pile up")
		require.Empty(t, n.queue.take(nil, maxChunk))
		require.Empty(t, o.sent())
		require.Empty(t, o.all())
	})
}

func TestRenewalsAndReleasesLeaveTheQueueFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(Options{Timeout: nodeTimeout, Clock: clock.Now, Pulse: pulse.New(clock.Now)}, nil)
		for i, class := range []Class{Acquire, Question, Renew, Acquire, Release} {
			require.NoError(t, n.Submit(&Call{Owner: &told{}, Class: class, Index: uint16(i)}, clock.Now()))
		}
		for i := range maxChunk {
			n.Owe(Debt{Key: fmt.Sprint(i), Late: true})
		}
		w := worker{Node: n}
		w.collect(n.Pulse.Moment())
		require.Len(t, w.calls, maxChunk/2+5, "debts take half of a batch")
		var order []int32
		for _, c := range w.calls[maxChunk/2:] {
			order = append(order, int32(c.Index))
		}
		require.Equal(t, []int32{2, 4, 0, 1, 3}, order)
	})
}

// The acquire may be for the key that the release frees.
func TestReleasesComeFirstInABatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(Options{Timeout: nodeTimeout, Clock: clock.Now, Pulse: pulse.New(clock.Now)}, nil)
		require.NoError(t, n.Submit(&Call{Owner: &told{args: []any{"set"}}, Class: Acquire}, clock.Now()))
		require.NoError(t, n.Submit(Hint(Debt{Key: "orders", Token: "channel", Channel: "channel"}), clock.Now()))
		c := newConn(n, handshake.Greeting{}, nil)
		c.out.addCalls(n.queue.take(nil, maxChunk))
		_, sent := c.out.take()
		require.Regexp(t, `(?s)evalsha.*set`, string(sent))
	})
}

func TestAnIdleNodeIsAskedSomethingAndABrokenConnectionNoticedAtOnce(t *testing.T) {
	inBubble(t, false, func(t *testing.T, b *bench) {
		time.Sleep(61 * time.Second)
		synctest.Wait()
		met := b.meetings()
		require.InDelta(t, 7, met, 1)
		b.cut()
		time.Sleep(100 * time.Millisecond)
		synctest.Wait()
		require.Equal(t, met+1, b.meetings(), "connected anew and asked who it is, without a call")
	})
}

// A path may carry the short packets of a greeting and lose the long ones.
func TestAServerThatOnlyGreetsIsDownAndSeldomDialled(t *testing.T) {
	both(t, func(t *testing.T, b *bench) {
		b.set(func(args []string) []byte {
			if args[0] == "hello" || args[0] == "ping" {
				return nil
			}
			return []byte{}
		})
		time.Sleep(time.Minute)
		require.Len(t, b.faults(), 1)
		require.Less(t, b.dialled(), 60+opaque.MaxStuck)
		b.set(nil)
		time.Sleep(5 * time.Second)
		require.NoError(t, b.node.Stats().Fault)
	})
}

func TestAServerThatLostTheScriptsIsAskedWhoItIs(t *testing.T) {
	inBubble(t, false, func(t *testing.T, b *bench) {
		met, lost := b.meetings(), true
		b.set(func(args []string) []byte {
			if args[0] == "evalsha" && args[2] != "0" && lost {
				lost = false
				return []byte("-NOSCRIPT No matching script\r\n")
			}
			return nil
		})
		o := b.submit(Renew, "evalsha", "x", "1", "k")
		time.Sleep(time.Second)
		require.NoError(t, o.all()[0].Reply.Err())
		require.Equal(t, met+1, b.meetings())
	})
}

func TestANodeThatAnswersEveryCommandWithAnErrorIsToldOnce(t *testing.T) {
	both(t, func(t *testing.T, b *bench) {
		b.set(func(args []string) []byte {
			if args[0] == "set" {
				return []byte("-OOM command not allowed\r\n")
			}
			return nil
		})
		for range 10 {
			b.submit(Acquire, "set", "k")
			time.Sleep(10 * time.Millisecond)
		}
		synctest.Wait()
		require.Len(t, b.reports(), 1)
		require.ErrorContains(t, b.reports()[0], "out of memory")
		require.ErrorContains(t, b.node.Refusal(), "OOM")
		require.Empty(t, b.faults())
		b.set(nil)
		b.submit(Acquire, "set", "k")
		time.Sleep(10 * time.Millisecond)
		synctest.Wait()
		require.Len(t, b.reports(), 2)
		require.NoError(t, b.reports()[1])
	})
}

// The address may lead to another server by now.
func TestAServerThatRefusesEverythingIsConnectedAnew(t *testing.T) {
	inBubble(t, false, func(t *testing.T, b *bench) {
		b.set(func(args []string) []byte {
			if args[0] == "set" && b.dials == 1 {
				return []byte("-MISCONF Redis is unable to persist to disk.\r\n")
			}
			return nil
		})
		for range maxErrors {
			b.submit(Acquire, "set", "k")
			time.Sleep(10 * time.Millisecond)
		}
		synctest.Wait()
		require.Len(t, b.reports(), 1)
		time.Sleep(idlePeriod)
		require.Equal(t, 2, b.dialled())
		o := b.submit(Acquire, "set", "k")
		time.Sleep(10 * time.Millisecond)
		require.NoError(t, o.all()[0].Reply.Err())
		time.Sleep(time.Minute)
		require.Equal(t, 2, b.dialled())
		require.Empty(t, b.faults())
	})
}

func TestStopPaysAllDebts(t *testing.T) {
	inBubble(t, false, func(t *testing.T, b *bench) {
		b.set(func(args []string) []byte {
			if args[0] != "evalsha" {
				return nil
			}
			var n int
			_, _ = fmt.Sscan(args[2], &n)
			v := wire.Value{Kind: wire.List}
			for range n {
				v.List = append(v.List, wire.Value{Kind: wire.Int, Int: 1})
			}
			return resp.AppendReply(nil, v)
		})
		for i := range 5000 {
			b.node.Owe(Debt{Key: fmt.Sprint(i), Token: "t", Late: true})
		}
		begin := time.Now()
		b.node.Stop()
		<-b.node.Exited()
		require.Less(t, time.Since(begin), nodeTimeout)
		paid := 0
		for _, command := range b.commands() {
			var sha string
			var n int
			_, _ = fmt.Sscanf(command, "evalsha %s %d", &sha, &n)
			paid += n
		}
		require.GreaterOrEqual(t, paid, 5000)
	})
}

// The debt has expired, and the node is being tried once more when it is stopped.
func TestANodeWithNothingLeftToSendExits(t *testing.T) {
	inBubble(t, false, func(t *testing.T, b *bench) {
		b.set(func(args []string) []byte {
			if args[0] == "hello" || args[0] == "ping" {
				return nil
			}
			return []byte{}
		})
		b.cut()
		time.Sleep(time.Minute)
		for dialled := b.dialled(); b.dialled() == dialled; {
			time.Sleep(100 * time.Microsecond)
		}
		b.node.Owe(Debt{Key: "k", Token: "x", Expires: clock.Now()})
		b.node.Stop()
		<-b.node.Exited()
	})
}

// The client's own limit and that of the node end together, and either may close the connection.
func TestANodeThatNeverGreetsIsToldAsNotConnected(t *testing.T) {
	inBubble(t, false, func(t *testing.T, b *bench) {
		b.set(func([]string) []byte { return []byte{} })
		b.cut()
		for range 50 {
			time.Sleep(time.Second)
			for _, a := range b.submit(Acquire, "set", "k").all() {
				require.Regexp(t, "not connected within |no answer for ", a.Err)
			}
		}
		require.Error(t, b.node.Submit(&Call{Class: Acquire}, b.node.Clock()))
	})
}

func TestAReplyToNoCommandEndsTheConnection(t *testing.T) {
	for _, extra := range []string{"+OK\r\n", "-ERR idle for too long\r\n"} {
		inBubble(t, false, func(t *testing.T, b *bench) {
			time.Sleep(3 * time.Second)
			b.set(func(args []string) []byte {
				if args[0] == "get" {
					return []byte("+OK\r\n" + extra)
				}
				return nil
			})
			b.submit(Acquire, "get", "k")
			time.Sleep(10 * time.Millisecond)
			require.EqualValues(t, 1, b.node.Ended(), extra)

			time.Sleep(time.Second)
			next := b.submit(Acquire, "set", "k")
			time.Sleep(nodeTimeout)
			require.Len(t, next.all(), 1)
			require.NoError(t, next.all()[0].Err)
			require.Equal(t, 2, b.dialled())
		})
	}
}
