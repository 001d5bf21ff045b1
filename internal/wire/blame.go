package wire

import (
	"errors"
	"fmt"
	"net"
	"time"
)

// ErrNoAnswer is matched by the error of a node that was waited for in vain.
var ErrNoAnswer = errors.New("no answer")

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
