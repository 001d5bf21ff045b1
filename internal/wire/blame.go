package wire

import (
	"errors"
	"net"
)

// These are wrapped by a timeout for which the server is not to blame. Their wording leaves the [Cause] a timeout.
var (
	ErrSlowLogin  = errors.New("the login is waiting for the client's provider of credentials")
	ErrSlowLookUp = errors.New("check the name server")
)

// BlamesNameServer reports whether err tells of a slow or failed look-up. Advice about the server would then mislead.
func BlamesNameServer(err error) bool {
	_, failed := errors.AsType[*net.DNSError](err)
	return failed || errors.Is(err, ErrSlowLookUp)
}
