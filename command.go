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
	keepCmd    = &command{opRelease, remote.Renew, keeps, ErrLost, readRenewal} // a release within MinHold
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
	a := answer{Result: c.read(from.Reply, keys)}
	switch a.Outcome {
	case wire.Done:
		a.vote = granted
	case wire.OtherToken:
		a.vote, a.err = refused, errOtherToken
	case wire.Missing:
		if a.vote, a.err = refused, errMissing; c == confirmCmd {
			a.vote = failed // a refusal would say that another client holds the key
		}
	default:
		a = answer{vote: failed, err: wire.Unexpected(from.Reply, c.op)}
	}
	return a
}
