package lease

import (
	"errors"

	"github.com/redlock-go/redlock/internal/lock/round"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// command describes one kind of request to the nodes, and how to parse its reply.
type command struct {
	op     Op
	class  node.Class // the priority in a node's queue; votes of class Acquire may be withheld after a restart
	effect effect
	read   func(reply wire.Value, keys int) wire.Result
}

var (
	setCmd     = &command{OpAcquire, node.Acquire, takes, readSet}          // SET NX PX
	acquireCmd = &command{OpAcquire, node.Acquire, takes, wire.ReadAcquire} // for several keys, a fence, a gate or a reader
	confirmCmd = &command{OpAcquire, node.Acquire, extends, readRenewal}
	resumeCmd  = &command{OpResume, node.Acquire, extends, readRenewal}
	renewCmd   = &command{OpRenew, node.Renew, extends, readRenewal}
	shortenCmd = &command{OpRenew, node.Renew, shortens, readRenewal} // a renewal with a shorter TTL
	releaseCmd = &command{OpRelease, node.Release, deletes, wire.ReadReleases}
	recheckCmd = &command{OpRelease, node.Release, deletes, wire.ReadReleases} // a release that is repeated
	keepCmd    = &command{OpRelease, node.Renew, keeps, readRenewal}           // a release within MinHold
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

// answerTo interprets a node's answer to the command. keys is the number of keys in the command.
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
	case c == recheckCmd: // the token is gone, perhaps through our first release, so the repeated release succeeds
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
