package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"golang.org/x/term"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/cmd/redlock/internal/child"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/clock"
)

// quietWait is how long a wait lasts before it is shown. A free lock is usually granted sooner.
const quietWait = 250 * time.Millisecond

// obstacle is what keeps a waiting run from its lock.
type obstacle struct {
	key   string
	state string // a description for people; "" if it is unknown
	id    string // stands for state in comparisons, if state includes a time
	cause error  // nil if the key is merely held
}

func (o obstacle) isSame(other obstacle) bool {
	return o.key == other.key && cmp.Or(o.id, o.state) == cmp.Or(other.id, other.state)
}

// showWaiting reports what look finds each second, until ctx ends. A terminal gets one line that is
// redrawn; --verbose elsewhere gets a line for each change.
func (r *run) showWaiting(ctx context.Context, look func(context.Context) obstacle) {
	defer r.messages.clear()
	begun := time.Now()
	last := obstacle{key: r.Keys[0]}
	for pause := quietWait; clock.Sleep(ctx, pause); pause = time.Second {
		now := look(ctx)
		if ctx.Err() != nil {
			return
		}
		columns := r.columns()
		if now.state != "" && !now.isSame(last) {
			last = now
			if now.cause != nil {
				r.tell("%w", cli.StillTrying(r.nodes.Explain(now.cause)))
			} else if columns == 0 {
				r.note("%s: waiting; %s", r.named(now.key), now.state)
			}
		}
		if columns > 0 {
			r.messages.draw(cli.PrintableLine(fmt.Sprintf("redlock: waiting since %s (%v) for %q: %s",
				begun.Format(time.TimeOnly), time.Since(begun).Truncate(time.Second), r.named(now.key),
				cmp.Or(now.state, "asking the nodes"))), columns)
		}
	}
}

func (r *run) obstacle(ctx context.Context) obstacle {
	const outage = "no quorum, still trying"
	found := obstacle{key: r.Keys[0]}
	for _, key := range r.Keys {
		states, err := r.locker.InspectPermits(ctx, key, r.Permits())
		if len(states) == 1 {
			if blocked := cli.Blocked(states[0]); blocked != nil {
				return obstacle{key: key, state: "not a lock, still trying", cause: blocked}
			}
		}
		if err != nil {
			return obstacle{key: key, state: outage, cause: cmp.Or(r.lastOutage(), err)}
		}
		if r.Shared && cli.IsOpenToReaders(states[0]) {
			if r.lastFailure(redlock.ErrHeld) != nil { // or it may be waiting for the nodes
				found.state = cli.WritersTurn
			}
			break
		}
		if o := cli.OccupantsOf(states); o.String() != "" {
			found = obstacle{key: key, state: o.String(), id: o.ID()}
		}
		hasFreePermit := slices.ContainsFunc(states, func(s *redlock.State) bool { return !s.Held })
		if !hasFreePermit {
			return found
		}
	}
	if r.Pause.IsOn() { // tellPause has given the details
		return obstacle{key: r.Keys[0], state: "the nodes have no vote yet"}
	}
	if err := r.lastOutage(); err != nil { // nodes that have just restarted answer, but have no vote
		return obstacle{key: r.Keys[0], state: outage, cause: err}
	}
	return found
}

func (r *run) lastOutage() error { return r.lastFailure(redlock.ErrNoQuorum) }

func (r *run) lastFailure(class error) error {
	if last := r.attempt.Load(); last != nil && errors.Is(last.Err, class) {
		return last.Err
	}
	return nil
}

// columns returns the width of the terminal, or 0 if no line should be drawn. A job in the
// background would draw over the shell's prompt.
func (r *run) columns() int {
	file, isFile := r.app.Err.(*os.File)
	switch {
	case !r.app.Asks:
		return 0
	case isFile && child.InBackground():
		return 0
	case isFile:
		if columns, _, _ := term.GetSize(int(file.Fd())); columns > 0 {
			return columns
		}
	}
	return 80
}
