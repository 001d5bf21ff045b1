package lease

import (
	"errors"

	"github.com/redlock-go/redlock/internal/lock/round"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

type command struct {
	op     Op
	class  node.Class // the priority in a node's queue; votes of class Acquire may be withheld after a restart
	effect effect
	late   wire.Late // what the command does if it arrives after it was cut off
	read   func(reply wire.Value, keys int) wire.Result
}

// A command that we have given up can still arrive: at the end of a stall, in which the node keeps its socket for 4 s, or a
// minute later, because the kernel or a proxy goes on sending it. Its reply is never a vote. The node prevents both for a command
// that is [wire.Harmful], by resetting its socket at the timeout. It cannot do so through a wrapped client or a proxy,
// or if the process is killed before the timeout, and docs/limits.md names what remains then. If it arrives:
//
//   - An acquire locks a free key, but never takes another's. After a stall, its rollback follows on the same socket, and through
//     a client, the repeats of its rollback free the key. If the other nodes have granted the lock, the token is the holder's,
//     and its release or hold is owed. If the program has exited, the key can stay for a TTL, because a server drops what it has
//     not read when it finds the socket closed: it runs the first few hundred releases, but with TLS perhaps none. The acquire
//     may also leave an entry in a waiting list, which delays the next waiter.
//   - A confirmation or a renewal extends the key only if that has the token. It never lowers a fence, and the validity does not
//     count on it. After a stall, a release of the token comes behind it.
//   - The swap of Resume replaces the former token after the undo, so that the key is locked for nobody. Even before the
//     undo, it would make the former holder's renewal find its lock lost. So it is Harmful.
//   - A renewal that shortens ends the key early. Its own lease allows for that (presence.cut), but another handle with
//     KeepToken does not, and then there are two holders. So it is Harmful.
//   - A healing or a restore locks a free key like an acquire, so it is [wire.Blocking]. It never replaces another token. A
//     restore stays open in a stall, so gap.go judges it by the time of its reply.
//   - A release, a rollback, the undo of a swap and a forced release compare the token, and spare a later holder.
//   - That fails for a value that a later holder stores again: the readers' marker, which the command's forced release
//     deletes, another library's value, or one of the redsync adapter's caller. Then there are two holders, so such a
//     release is Harmful. So is a healing with such a value, because no release is owed for it.
//   - A hold replaces only its own token, but counts its time from its arrival, so it ends later and could skip a job. One
//     that is sent as a healing also takes a free key. So a stalled socket gets no further hold, and after the stall the hold is
//     set again with the time that is left, or deleted. A reset could lose the hold instead, and repeat the job.
//   - A command for a waiting list costs a waiter its place or its reservation, or wakes it in vain.
//   - Greetings, questions and the write probe change nothing, and Check locks only keys of its own. The listener's
//     connection only subscribes and pings, and the server ends that subscription with the connection.
var (
	setCmd     = &command{OpAcquire, node.Acquire, takes, wire.Revocable, readSet}          // SET NX PX
	acquireCmd = &command{OpAcquire, node.Acquire, takes, wire.Revocable, wire.ReadAcquire} // for several keys, a fence, a gate or a reader
	confirmCmd = &command{OpAcquire, node.Acquire, extends, wire.Harmless, readRenewal}
	resumeCmd  = &command{OpResume, node.Acquire, extends, wire.Harmful, readRenewal}
	renewCmd   = &command{OpRenew, node.Renew, extends, wire.Harmless, readRenewal}
	shortenCmd = &command{OpRenew, node.Renew, shortens, wire.Harmful, readRenewal} // a renewal with a shorter TTL
	releaseCmd = &command{OpRelease, node.Release, deletes, wire.Useful, wire.ReadReleases}
	recheckCmd = &command{OpRelease, node.Release, deletes, wire.Useful, wire.ReadReleases} // a release that is repeated
	keepCmd    = &command{OpRelease, node.Renew, keeps, wire.Useful, readRenewal}           // a release within MinHold
)

func readSet(v wire.Value, _ int) wire.Result     { return wire.ReadSet(v) }
func readRenewal(v wire.Value, _ int) wire.Result { return wire.ReadRenewal(v) }

type answer struct {
	wire.Result
	delivery    delivery
	intercepted bool // a hook of the client or the node's ACL has stopped the command
	vote        round.Vote
	err         error // nil only for a grant
}

func (c *command) answerTo(from *node.Answer, keys int) answer {
	switch {
	case from.Err != nil:
		a := failed(cutOff, from.Err)
		if from.Unsent {
			a.delivery = unsent
		}
		a.intercepted = from.Intercepted
		return a
	case from.Reply.Kind == wire.Failure:
		a := failed(answered, wire.Explain(from.Reply.Err()))
		if (c.effect == takes || c.effect == deletes) && wire.WasDeniedUnrun(from.Reply.Err()) {
			// The ACL has denied the command. Treat it as unsent, or we would owe the node a release that it may deny too.
			a.delivery, a.intercepted = unsent, true
		}
		return a
	}
	result := c.read(from.Reply, keys)
	if o := result.Outcome; o == wire.Unknown || o == wire.Healed || o == wire.Shown { // no round asks for a healing
		return failed(answered, wire.Unexpected(from.Reply, string(c.op)))
	}
	vote, err := c.vote(result.Outcome)
	return answer{Result: result, vote: vote, err: err}
}

// vote returns how an outcome counts and, unless the vote is a grant, the reason.
func (c *command) vote(outcome wire.Outcome) (round.Vote, error) {
	switch {
	case outcome == wire.Done:
		return round.Granted, nil
	case outcome == wire.OtherToken:
		return round.Refused, ErrOtherToken
	case c == confirmCmd: // the key has vanished during the acquire; Refused would wrongly report another holder
		return round.Failed, ErrMissing
	}
	return round.Refused, ErrMissing
}

func failed(d delivery, err error) answer {
	if isTransient(err) {
		return answer{delivery: d, vote: round.Retry, err: err}
	}
	return answer{delivery: d, vote: round.Failed, err: err}
}

// isTransient reports whether a node that failed for this reason is worth asking again at once.
func isTransient(err error) bool { return err == errForgot || errors.Is(err, node.ErrBroken) }
