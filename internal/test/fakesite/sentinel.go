package fakesite

import (
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/wire"
)

// MasterName is the name under which the Sentinels know the primary.
const MasterName = "locks"

// Opinion is what a Sentinel knows. It is guarded by site.mu.
type Opinion struct {
	Named       *Server   // the primary
	ConfigEpoch int       // of the failover to Named
	Since       time.Time // when it has switched to Named, started or been reset

	PartedSince time.Time // since when it has not reached the other Sentinels; zero if it does
	DeafSince   time.Time // since when it has got no news from them; [Site.Tell] clears it
	lonelyUntil time.Time // after a reset, it knows no peer until then
}

// addSentinels starts three that answer without delay, because a failover client holds a mutex while it asks them, and a goroutine
// that waits for a mutex stops virtual time.
func (s *Site) addSentinels() {
	for range 3 {
		v := s.addServer(Sentinel)
		v.Up, v.Down = fakenode.NewLink(0), fakenode.NewLink(0)
		v.Named, v.Since = s.Shards[0].Primary, time.Now().Add(-time.Hour)
		s.Sentinels = append(s.Sentinels, v)
	}
}

// Tell lets Sentinels hear of the latest failover. Each that did not know of it announces it to its subscribers.
func (s *Site) Tell(sentinels ...*Server) {
	for _, v := range sentinels {
		var former, next *Server
		s.Locked(func() {
			former, next, v.DeafSince = v.Named, s.Shards[0].Primary, time.Time{}
			if v.ConfigEpoch != s.Epoch {
				v.Named, v.ConfigEpoch, v.Since = next, s.Epoch, time.Now()
			}
		})
		if former != next {
			formerHost, port := former.hostAndPort()
			nextHost, _ := next.hostAndPort()
			v.Server().Publish("+switch-master", fmt.Sprintf("%s %s %s %s %s", MasterName, formerHost, port, nextHost, port))
		}
	}
}

// Reset is SENTINEL RESET. After lonely, the Sentinel lists each peer again from which it hears.
func (v *Server) Reset(lonely time.Duration) {
	v.site.Locked(func() { v.Since, v.lonelyUntil = time.Now(), time.Now().Add(lonely) })
}

func (v *Server) hostAndPort() (host, port string) {
	host, port, _ = net.SplitHostPort(v.Addr) // package fakenode has made the address
	return host, port
}

func texts(items ...string) wire.Value {
	var values []wire.Value
	for _, item := range items {
		values = append(values, text(item))
	}
	return list(values...)
}

func millis(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }

// answerAsSentinel returns the reply to a subcommand of SENTINEL. The caller holds site.mu.
func (v *Server) answerAsSentinel(subcommand string) wire.Value {
	host, port := v.Named.hostAndPort()
	switch subcommand {
	case "get-master-addr-by-name":
		return texts(host, port)
	case "master":
		return texts("ip", host, "port", port, "config-epoch", strconv.Itoa(v.ConfigEpoch),
			"role-reported-time", millis(time.Since(v.Since)))
	case "sentinels":
		var others []wire.Value
		for _, other := range v.site.Sentinels {
			if heard := time.Now().Add(-v.silenceOf(other)); other != v && !heard.Before(v.lonelyUntil) {
				others = append(others, v.describePeer(other))
			}
		}
		return list(others...)
	}
	return failure("ERR unknown subcommand '" + subcommand + "'")
}

// silenceOf returns for how long v has not heard from a peer, or 0 if it does. The caller holds site.mu.
func (v *Server) silenceOf(peer *Server) (silence time.Duration) {
	for _, since := range []time.Time{peer.silentSince, peer.PartedSince, v.PartedSince} {
		if !since.IsZero() {
			silence = max(silence, time.Since(since))
		}
	}
	return silence
}

// describePeer returns an entry of SENTINEL SENTINELS. The caller holds site.mu.
func (v *Server) describePeer(peer *Server) wire.Value {
	const usualAge = 100 * time.Millisecond
	pending := v.silenceOf(peer)
	heard := pending + usualAge
	if uptime := time.Since(v.Started()); pending > uptime { // it knows the peer only from its file, and dates all from its start
		pending, heard = uptime, uptime
	}
	withoutNews := heard
	if !v.DeafSince.IsZero() { // when a partition ends, pings are answered before the next hello comes
		withoutNews = max(heard, min(time.Since(v.DeafSince), time.Since(v.Started())))
	}
	flags := "sentinel"
	if peer.isStopped {
		flags += ",disconnected"
	}
	host, port := peer.hostAndPort()
	return texts("ip", host, "port", port, "runid", peer.id, "flags", flags, "last-ping-sent", millis(pending),
		"last-ok-ping-reply", millis(heard), "last-hello-message", millis(withoutNews))
}
