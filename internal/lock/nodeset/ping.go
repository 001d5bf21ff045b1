package nodeset

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/wire"
)

const (
	pingTime  = time.Second // a node that is down is dialed at least every 900 ms, so a server that has just started is found
	pingPause = 50 * time.Millisecond
)

// pong is the end of one try to ping a node.
type pong struct {
	node, try int
	err       error
}

// Ping asks all nodes, and returns as soon as a quorum has answered and is up. It asks a node that has failed again, for pingTime
// or while a first contact is open. The answers have each node's latest result, or unheard. The error is that of [Set.Err].
func (s *Set) Ping(ctx context.Context, unheard error) (Answers[wire.Value], error) {
	answers := Answers[wire.Value]{Errs: slices.Repeat([]error{unheard}, s.Len())}
	retryBy, limit := s.Deadline(s.Now(), pingTime), s.Deadline(s.Now(), pingTime+askTimeouts*s.Timeout())
	pongs := make(chan *pong, s.Len()) // each node has one try open at a time
	ask := func(node, try int) {
		s.nodes[node].Ping(try, func(err error) { pongs <- &pong{node, try, err} })
	}
	for i := range s.nodes {
		ask(i, 0)
	}
	for open := s.Len(); open > 0 && answers.Count() < s.Quorum; {
		p, _ := Receive(ctx, s, limit, pongs)
		if p == nil {
			break
		}
		answers.Errs[p.node] = cmp.Or(s.nodes[p.node].OverallHealth(), p.err)
		if answers.Errs[p.node] != nil && (s.Left(retryBy) > 0 || s.connecting.Load() > 0) {
			time.AfterFunc(pingPause, func() { ask(p.node, p.try+1) })
		} else {
			open--
		}
	}
	return answers, s.Err(ctx)
}
