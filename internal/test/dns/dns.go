// Package dns is a name server in memory, so that tests can use host names without a network.
package dns

import (
	"bytes"
	"context"
	"encoding/binary"
	"net"
)

// Resolver returns a resolver that asks addressOf for the IPv4 address of a name, once for each look-up. addressOf gets
// the first label of the name, and returns nil if the name has no address.
func Resolver(addressOf func(label string) net.IP) *net.Resolver {
	return &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		go answer(far, addressOf)
		return near, nil
	}}
}

// answer answers one question.
func answer(conn net.Conn, addressOf func(label string) net.IP) {
	defer func() { _ = conn.Close() }()
	const length, header, typeA = 2, 12, 1
	message := make([]byte, 512)
	if _, err := conn.Read(message); err != nil {
		return
	}
	message = message[length:]
	endOfName := header + bytes.IndexByte(message[header:], 0)
	reply := message[:endOfName+5]
	copy(reply[2:], []byte{0x81, 0x80, 0, 1, 0, 0, 0, 0, 0, 0})
	if reply[endOfName+2] == typeA {
		if ip := addressOf(string(message[header+1:][:message[header]])); ip != nil {
			reply[7] = 1 // answer
			reply = append(reply, 0xc0, header, 0, typeA, 0, 1, 0, 0, 0, 0, 0, 4)
			reply = append(reply, ip.To4()...)
		}
	}
	_, _ = conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(reply))), reply...))
}

// Prepare must be called outside a bubble of virtual time, before look-ups in bubbles. Package net makes channels at its
// first look-up, and those of one bubble cannot be used in the next.
func Prepare() {
	_, _ = Resolver(func(string) net.IP { return nil }).LookupHost(context.Background(), "first.test")
}
