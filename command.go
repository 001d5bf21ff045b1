package redlock

import (
	"errors"

	remote "github.com/redlock-go/redlock/internal/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// command is one kind of request to the nodes, and the strict reading of its reply.
type command struct {
	op      string       // the operation that it belongs to, for errors
	class   remote.Class // its priority in a node's queue; the restart guard may withhold an Acquire
	effect  effect
	blocked error // the class of the error when refusals alone prevent a quorum
	read    func(reply wire.Value, keys int) wire.Result
}

var (
	setCmd     = &command{opAcquire, remote.Acquire, takes, ErrHeld, readSet}          // SET NX PX
	acquireCmd = &command{opAcquire, remote.Acquire, takes, ErrHeld, wire.ReadAcquire} // several keys, a fence, a gate
	confirmCmd = &command{opAcquire, remote.Acquire, extends, ErrHeld, readRenewal}
	resumeCmd  = &command{opResume, remote.Acquire, extends, ErrLost, readRenewal}
	renewCmd   = &command{opRenew, remote.Renew, extends, ErrLost, readRenewal}
	shortenCmd = &command{opRenew, remote.Renew, shortens, ErrLost, readRenewal} // a renewal with a shorter TTL
	releaseCmd = &command{opRelease, remote.Release, deletes, ErrLost, wire.ReadReleases}
	recheckCmd = &command{opRelease, remote.Release, deletes, ErrLost, wire.ReadReleases} // a release that is repeated
	keepCmd    = &command{opRelease, remote.Renew, keeps, ErrLost, readRenewal}           // a release within MinHold
)

func readSet(v wire.Value, _ int) wire.Result     { return wire.ReadSet(v) }
func readRenewal(v wire.Value, _ int) wire.Result { return wire.ReadRenewal(v) }

// Reasons why a node's answer does not count.
var (
	errUnidentified = errors.New("connected anew, and has not told whether it restarted")
	errForgot       = errors.New("had lost the key in a restart")
)

// answer is the outcome of a command on one node.
type answer struct {
	wire.Result
	delivery delivery
	vote     vote
	err      error // nil only for a grant
}

// answerTo reads what came back for a command about so many keys.
func (c *command) answerTo(from *remote.Answer, keys int) answer {
	switch {
	case from.Unsent:
		return answer{delivery: unsent, vote: failed, err: from.Err}
	case from.Err != nil:
		return answer{delivery: cutOff, vote: failed, err: from.Err}
	case from.Reply.Kind == wire.Failure:
		return answer{vote: failed, err: wire.Explain(from.Reply.Err())}
	}
	result := c.read(from.Reply, keys)
	if result.Outcome == wire.Unknown || result.Outcome == wire.Healed { // no round heals
		return answer{vote: failed, err: wire.Unexpected(from.Reply, c.op)}
	}
	return c.vote(result)
}

// vote returns how a result counts.
func (c *command) vote(result wire.Result) answer {
	switch {
	case result.Outcome == wire.Done:
		return answer{Result: result, vote: granted}
	case c == recheckCmd: // the first release may have freed the key, and the next holder may have it
		return answer{Result: result, vote: granted}
	case result.Outcome == wire.OtherToken:
		return answer{Result: result, vote: refused, err: errOtherToken}
	case c == confirmCmd: // a refusal would say that another client holds the key
		return answer{Result: result, vote: failed, err: errMissing}
	}
	return answer{Result: result, vote: refused, err: errMissing}
}
