package cluster

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/redlock-go/redlock/internal/wire"
)

// whyNoMap returns why no server has told a map of slots.
func (q *topologyQuery) whyNoMap() error {
	var addrs []string
	if q.former != nil && !q.isFromSeeds {
		addrs = []string{q.former.primaries[0].member.addr}
	}
	for _, span := range q.given {
		addrs = append(addrs, span.Nodes[0].Addr)
	}
	var silence, refusal error
	for _, addr := range append(addrs, q.cluster.Seeds...) {
		if r := q.reports[addr]; r != nil && !r.hasAnswered && isSilence(r.err) {
			silence = cmp.Or(silence, r.member.blame(r.err))
		} else if r != nil {
			refusal = cmp.Or(refusal, r.member.blame(r.err))
		}
	}
	return cmp.Or(q.err, refusal, silence, errNoSlots)
}

// isSilence is false for a refused login or certificate, which tells a user more than a seed that is down.
func isSilence(err error) bool {
	cause := wire.Cause(err)
	return cause != "auth" && cause != "tls"
}

// whyRefused returns why the server of a primary has answered and is not admitted, or else nil. failure is that of the discovery.
func (q *topologyQuery) whyRefused(m *member, t *topology, failure error) error {
	r := q.reports[m.addr]
	switch {
	case r != nil && !r.hasAnswered: // the member reports its silence itself
		return nil
	case r != nil && r.err != nil:
		return r.err
	case failure != nil:
		return failure
	}
	for _, p := range t.primaries {
		if p.member == m && p.err != nil {
			return p.err
		}
	}
	return nil
}

// whyNoPrimary returns why no primary of t is up.
func (q *topologyQuery) whyNoPrimary(t *topology) error {
	p := t.primaries[0]
	err := p.err
	if q.former == nil && q.given == nil && !q.reports[p.addr].hasAnswered {
		err = fmt.Errorf("%w; the addresses in CLUSTER SLOTS must be reachable too", err)
	}
	if _, isNamed := errors.AsType[*wire.ShardError](err); isNamed {
		return err
	}
	return &wire.ShardError{Addr: p.addr, Err: err}
}
