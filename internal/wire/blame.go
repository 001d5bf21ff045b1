package wire

import (
	"errors"
	"fmt"
	"net"
	"time"
)

// ErrNoAnswer is matched by the error of a node that was waited for in vain.
var ErrNoAnswer = errors.New("no answer")

var errTimedOut = errors.New("timed out") // a client's own time limit has ended

// These are wrapped by a timeout for which the server is not to blame. Their wording leaves the [Cause] a timeout.
var (
	ErrSlowLogin  = errors.New("the login is waiting for the client's provider of credentials")
	ErrSlowLookUp = errors.New("check the name server")
)

// NoAnswerWithin returns an ErrNoAnswer that tells how long the wait was.
func NoAnswerWithin(limit time.Duration) error { return fmt.Errorf("%w within %v", ErrNoAnswer, limit) }

// BlamesNameServer reports whether err tells of a slow or failed look-up. Advice about the server would then mislead.
func BlamesNameServer(err error) bool {
	_, failed := errors.AsType[*net.DNSError](err)
	return failed || errors.Is(err, ErrSlowLookUp)
}

// IsSilence reports whether err is a timeout that the server, or the network on the way to it, may have caused.
func IsSilence(err error) bool {
	isTimeout := errors.Is(err, ErrNoAnswer) || errors.Is(err, errTimedOut)
	return isTimeout && !errors.Is(err, ErrSlowLogin) && !BlamesNameServer(err)
}
