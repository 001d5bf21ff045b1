package lookup

import (
	"context"
	"net"
	"net/http/httptrace"
	"net/netip"
	"slices"
	"sync/atomic"

	"github.com/redlock-go/redlock/internal/wire"
)

// Origin is the host name by which a connection was made, and the address that the name had then. It is zero if the
// connection was made in any other way.
type Origin struct {
	Host string
	ip   netip.Addr
}

// Trace returns a ctx for one dial, and a function that tells the origin of the resulting connection. presumed is the
// host:port to assume if the dialer does not pass the ctx on, or "".
func Trace(ctx context.Context, presumed string) (_ context.Context, originOf func(net.Conn) Origin) {
	var latest atomic.Pointer[string]
	host, _, _ := net.SplitHostPort(presumed)
	latest.Store(&host)
	trace := &httptrace.ClientTrace{DNSStart: func(info httptrace.DNSStartInfo) { latest.Store(&info.Host) }}
	return httptrace.WithClientTrace(ctx, trace), func(conn net.Conn) Origin {
		host := *latest.Load()
		if _, err := netip.ParseAddr(host); err == nil || host == "" || wire.MayHoldLogin(host) {
			return Origin{}
		}
		if peer, ok := conn.RemoteAddr().(*net.TCPAddr); ok && peer.AddrPort().IsValid() {
			return Origin{Host: host, ip: plain(peer.AddrPort().Addr())}
		}
		return Origin{}
	}
}

// IsListed looks the host up again, for at most [Limit], and reports whether it still has the address.
func (o Origin) IsListed(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, Limit)
	defer cancel()
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", o.Host)
	return slices.ContainsFunc(ips, func(ip netip.Addr) bool { return plain(ip) == o.ip }), err
}

// plain returns the form in which two addresses can be compared.
func plain(ip netip.Addr) netip.Addr { return ip.Unmap().WithZone("") }
