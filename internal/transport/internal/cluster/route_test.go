package cluster

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

func TestEachCommandGoesStraightToTheOwnerOfItsKey(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		for block, owner := range r.owners {
			begin, anyKey := time.Now(), r.newCall(node.Renew, block)
			anyKey.Key = node.AnyKey
			require.NoError(t, r.Ask([]any{"get", keyOf(block)}, r.Clock(), func(wire.Value, error) {}))
			r.debt(block)
			r.acquire(block)
			anyKey.submit().succeedsOn(owner)
			time.Sleep(10 * time.Millisecond)
			commands := r.written(begin, keyOf(block))
			require.Len(t, commands, 4)
			for _, cmd := range commands {
				require.Equal(t, owner.id, cmd.to.id, cmd.args)
			}
		}
	})
}

func TestAShardInTroubleDelaysNoOtherAndServesAgainAfterwards(t *testing.T) {
	for name, set := range map[string]func(v *server, on bool){
		"hung":    func(v *server, on bool) { v.isHung = on },
		"paused":  func(v *server, on bool) { v.isPaused = on },
		"loading": func(v *server, on bool) { v.isLoading = on },
		"down":    func(v *server, on bool) { v.hangUp(); v.isDown = on },
	} {
		t.Run(name, func(t *testing.T) {
			withRig(t, func(t *testing.T, r *rig) {
				run := r.told().RunID
				r.with(func() { set(r.a, true) })
				for range 100 {
					r.acquire(onA)
					c := r.acquire(onB).succeedsOn(r.b)
					require.Equal(t, time.Millisecond, c.answered.Sub(c.submitted))
					time.Sleep(20 * time.Millisecond)
				}
				blamed, ok := errors.AsType[*wire.ShardError](r.Blame(keyOf(onA), r.acquire(onA).err()))
				require.True(t, ok)
				require.Equal(t, r.a.addr, blamed.Addr)
				require.NoError(t, r.Fault())
				require.Len(t, r.Stats().Primaries, 1)

				r.with(func() { set(r.a, false) })
				time.Sleep(2 * time.Second)
				require.Equal(t, run, r.acquire(onA).succeedsOn(r.a).knownRun)
			})
		})
	}
}

func TestAFormerPrimarysOpenCallsFailAsBroken(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.with(func() { r.a.isHung = true })
		open := r.acquire(onA)
		time.Sleep(time.Millisecond)
		r.rediscover(func() { r.promote(r.a2) })
		require.ErrorIs(t, open.err(), node.ErrBroken)
		require.False(t, open.answer().Unsent)
		require.Equal(t, []string{"a"}, open.route())
	}, timeoutOf(time.Minute))
}

func TestAFormerPrimarysQueuedCallsAndDebtsGoToItsSuccessorInTheirOrder(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.with(func() {
			r.a.hangUp()
			r.a.dialDelay = time.Hour
		})
		time.Sleep(time.Millisecond)
		calls, debt := []*call{r.acquire(onA), r.acquire(onA)}, r.debt(onA)
		r.with(func() {
			r.promote(r.a2)
			r.onMet = func(wire.Identity) (bool, error) { // this call waits for the discovery, and must stay behind the others
				if r.topology.Load().has(func(p *primary) bool { return p.addr == r.a2.addr }) {
					r.with(func() { r.onMet = nil })
					r.acquire(onA)
				}
				return true, nil
			}
		})
		for _, c := range calls {
			require.Equal(t, []string{"a2"}, c.succeedsOn(r.a2).route())
		}
		require.Less(t, r.until(func() bool { return debt.hasRunOn(r.a2) }), troublePause)
		var tokens []string
		for _, cmd := range r.written(debt.submitted, "set "+keyOf(onA)) {
			tokens = append(tokens, cmd.args[2])
		}
		require.Equal(t, []string{"token0", "token1", "token3"}, tokens)
	}, timeoutOf(5*time.Second))
}

func TestADroppedCallIsNotWrittenAfterALaterOneHasOvertakenItInAMove(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.with(func() {
			r.a.hangUp()
			r.a.dialDelay = time.Hour
			r.move(onA, r.b)
		})
		time.Sleep(time.Millisecond / 2)
		first := r.acquire(onA)
		time.Sleep(time.Second) // a discovery has seen the move
		first.Drop()
		r.release(onA).succeedsOn(r.b)
		r.with(func() { r.promote(r.a2) })
		r.until(func() bool { return r.knows(r.a2) })
		time.Sleep(time.Second)
		require.Empty(t, first.route())
	}, timeoutOf(5*time.Second))
}

func TestADebtFromBeforeTheFirstContactIsPaid(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		require.Error(t, r.Fault())
		require.True(t, r.acquire(onA).answer().Unsent)
		debt := r.debt(onA)
		r.with(func() { r.b.isDown = false })
		r.until(func() bool { return debt.hasRunOn(r.a) })
		require.NoError(t, r.Fault())
	}, func(r *rig) { r.b.isDown = true })
}

func TestThreeRefusalsInARowOnAnyMembersCountUntilASuccess(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		full := map[string]string{"set": "OOM command not allowed when used memory > 'maxmemory'."}
		r.with(func() { r.a.refusals, r.b.refusals = full, full })
		for _, block := range []int{onA, onB, onA} {
			require.NoError(t, r.Refusal())
			require.Error(t, r.acquire(block).err())
		}
		require.True(t, wire.RefusesWrites(r.Refusal()))
		require.False(t, r.Answers(r.Clock()))
		r.acquire(onC).succeedsOn(r.c)
		require.NoError(t, r.Refusal())
	})
}

func TestAnErrorReplyLosesWhatItQuotes(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.with(func() {
			r.a.refusals = map[string]string{"set": "ERR unknown command 'auth', with args beginning with: 'hunter2'"}
		})
		err := r.acquire(onA).err()
		require.Error(t, err)
		require.NotContains(t, err.Error(), "hunter2")
	})
}
