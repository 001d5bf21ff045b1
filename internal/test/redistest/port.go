package redistest

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strconv"
	"testing"
)

// From 32768 on, systems give ports to outgoing connections. A client could get the port of a killed
// server there, and connect to itself. A server in cluster mode also listens 10,000 above its port.
const (
	firstPort = 17768
	lastPort  = 22767
	ports     = lastPort - firstPort + 1
	portTries = 20 // ports tried for one server
)

// PortForTest returns a free port of 127.0.0.1 that no other test gets until this one ends.
func PortForTest(tb testing.TB) string {
	tb.Helper()
	port, claim, err := freePort()
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = claim.Close() })
	return strconv.Itoa(port)
}

// freePort returns a port without a listener. No other call returns it, in any process, until claim
// is closed.
func freePort() (port int, claim io.Closer, err error) {
	for range portTries {
		port = firstPort + rand.IntN(ports)
		if claim, err = claimPort(port); err == nil {
			return port, claim, nil
		}
	}
	return 0, nil, fmt.Errorf("redistest: no free port in %d tries: %w", portTries, err)
}

// claimPort reserves a port by listening on its counterpart below firstPort. That is not in the
// server's way, lasts while the server is down, and ends with this process.
func claimPort(port int) (io.Closer, error) {
	claim, err := net.Listen("tcp", address(port-ports))
	if err != nil {
		return nil, err
	}
	listener, err := net.Listen("tcp", address(port))
	if err == nil {
		err = listener.Close()
	}
	if err != nil {
		return nil, errors.Join(err, claim.Close())
	}
	return claim, nil
}

func address(port int) string {
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
}
