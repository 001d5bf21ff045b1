package kernel

import (
	"bytes"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// Cable carries the packets between the local host and the router through this process, which delays them. Unlike behind a
// proxy, a handshake then takes a round trip, and a new connection begins with a small window.
type Cable struct {
	roundTrip atomic.Int64
	loss      atomic.Pointer[loss]
}

// NewCable replaces the cable of the local host, and skips the test if there are no TUN devices. Call it at most once.
func (n *Network) NewCable(roundTrip time.Duration) *Cable {
	c := new(Cable)
	c.SetRoundTrip(roundTrip)
	near := n.newTUN(n.Local, "10.0.0.0/16 src "+n.Local.IP)
	far := n.newTUN(n.router, n.Local.IP)
	go c.carry(near, far, func(packet []byte) bool { return c.loss.Load().hits(packet) })
	go c.carry(far, near, func([]byte) bool { return false })
	return c
}

// SetRoundTrip changes the delay of the packets that are sent from now on.
func (c *Cable) SetRoundTrip(d time.Duration) { c.roundTrip.Store(int64(d)) }

// LoseOne drops the local host's next packet that contains text. It also drops the repeats of that packet until during
// returns, so that the order of events is the same on a busy machine. It reports whether there was such a packet.
func (c *Cable) LoseOne(text string, during func()) (wasLost bool) {
	l := &loss{text: []byte(text)}
	c.loss.Store(l)
	defer c.loss.Store(nil)
	during()
	return l.hasHit.Load()
}

// loss is the state of LoseOne. Only the goroutine that carries the local host's packets uses id.
type loss struct {
	text   []byte
	id     []byte // the ports and the sequence number of the lost packet
	hasHit atomic.Bool
}

func (l *loss) hits(packet []byte) bool {
	if l == nil || !bytes.Contains(packet, l.text) {
		return false
	}
	l.hasHit.Store(true)
	id := packet[ipHeader:][:8]
	if l.id == nil {
		l.id = id
	}
	return bytes.Equal(id, l.id)
}

// newTUN returns a device from which the test reads the packets that h sends on a route.
func (n *Network) newTUN(h *Host, route string) *os.File {
	var fd int
	err := h.do(func() (err error) {
		fd, err = unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
		return err
	})
	if err != nil {
		n.t.Skipf("needs /dev/net/tun: %v", err)
	}
	request, err := unix.NewIfreq("cable")
	require.NoError(n.t, err)
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	require.NoError(n.t, unix.IoctlIfreq(fd, unix.TUNSETIFF, request))
	device := os.NewFile(uintptr(fd), "cable") // only now, because Go cannot poll a device without a name
	n.t.Cleanup(func() { _ = device.Close() })
	n.run(h, fmt.Sprintf(`link set cable txqueuelen %d up
		route replace %s dev cable %s`, maxUnderWay, route, congestionControl), nil, "ip", "-batch", "-")
	return device
}

const (
	maxUnderWay = 10_000 // packets; enough that a busy machine loses none
	mtu         = 1500
	ipHeader    = 20
)

// carry passes packets on in their order, half a round trip late, until from is closed.
func (c *Cable) carry(from, to *os.File, isLost func(packet []byte) bool) {
	type packet struct {
		data []byte
		due  time.Time
	}
	underWay := make(chan packet, maxUnderWay)
	defer close(underWay)
	go func() {
		for p := range underWay {
			time.Sleep(time.Until(p.due))
			_, _ = to.Write(p.data) // fails only at the end of the test
		}
	}()
	for {
		data := make([]byte, mtu)
		size, err := from.Read(data)
		if err != nil {
			return
		}
		if isLost(data[:size]) {
			continue
		}
		underWay <- packet{data[:size], time.Now().Add(time.Duration(c.roundTrip.Load()) / 2)}
	}
}
