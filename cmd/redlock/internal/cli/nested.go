package cli

import (
	"context"
	"slices"
	"strings"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/wire"
)

// These variables tell a command under which locks it runs.
const (
	TokenVariable       = "REDLOCK_TOKEN"        // the innermost one
	OuterTokensVariable = "REDLOCK_OUTER_TOKENS" // the others, separated by spaces
)

// Outer has the tokens of the locks under which this process was started.
type Outer []string

// Outer reads them from the environment.
func (a *App) Outer() Outer {
	return strings.Fields(unquote(a.Getenv(TokenVariable)) + " " + a.Getenv(OuterTokensVariable))
}

// Admit returns the ctx for acquiring key. If the caller and an outer lock are both readers of key, the caller does not
// wait behind a writer, because that writer waits for the outer lock. The same applies if the nodes do not tell, since
// overtaking a writer does less harm than a deadlock.
func (o Outer) Admit(ctx context.Context, l *redlock.Locker, key string, reader bool) context.Context {
	if !reader || !slices.ContainsFunc(o, wire.IsReader) {
		return ctx
	}
	if state, err := l.Inspect(ctx, key); err == nil && !o.holds(state) {
		return ctx
	}
	return context.WithValue(ctx, seam.OuterReader{}, true)
}

func (o Outer) holds(s *redlock.State) bool {
	return slices.Contains(o, s.Token) ||
		slices.ContainsFunc(s.Readers, func(r redlock.Reader) bool { return slices.Contains(o, r.Token) })
}

func (o Outer) explain(found [][]*redlock.State, refusal error) error {
	for _, permits := range found {
		if permits != nil && !slices.ContainsFunc(permits, func(s *redlock.State) bool { return !o.holds(s) }) {
			const state = "held by the lock under which this command runs, so it would wait for itself; " +
				"leave out the inner lock, or give --shared to both"
			return &heldError{key: permits[0].Key, state: state, noWait: true, err: refusal}
		}
	}
	return nil
}
