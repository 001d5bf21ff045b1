package cli

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/phrase"
)

// Wait is the value of --wait: a time, or forever. Without it there is one attempt.
type Wait struct {
	text   string
	option redlock.AcquireOption // nil for one attempt
}

const forever = "forever"

// Set reads the value. A bare number means seconds, as it does for flock -w.
func (w *Wait) Set(text string) error {
	if strings.Trim(text, "0123456789.") == "" {
		text += "s"
	}
	d, err := time.ParseDuration(text)
	switch {
	case text == forever:
		w.option = redlock.WaitForever()
	case err != nil || d < 0:
		return errors.New("neither a time nor forever")
	case d == 0:
		w.option = nil
	default:
		w.option = redlock.Wait(d)
	}
	w.text = text
	return nil
}

// Type names the value in errors.
func (w *Wait) Type() string { return "wait" }

func (w *Wait) String() string { return w.text }

// IsOn reports whether there is more than one attempt.
func (w *Wait) IsOn() bool { return w.option != nil }

// patienceWithNodes is how long TryAcquire repeats an attempt if too few nodes answer.
const patienceWithNodes = 2 * time.Second

// TryAcquire does not wait for a holder, but it has patience with the nodes. A busy
// machine or network may be slow for a moment. A wait for l's pause does not use up that patience.
func (r *Request) TryAcquire(ctx context.Context, l *redlock.Locker, opts ...redlock.AcquireOption) (*redlock.Lock, error) {
	for begun := time.Now(); ; {
		lock, err := l.TryAcquireAll(ctx, r.Keys, r.TTL, opts...)
		isOutage := errors.Is(err, redlock.ErrNoQuorum) || r.MayBeOwnRefusal(l, err)
		if !isOutage || r.Pause.since(begun) > patienceWithNodes {
			return lock, err
		}
		if !clock.Sleep(ctx, 50*time.Millisecond+rand.N(100*time.Millisecond)) {
			return nil, err
		}
	}
}

// SuggestWait adds the advice to wait to the result of [Request.NameHolder], if waiting would help. It is not for scheduled jobs,
// which would then run on every machine in turn.
func SuggestWait(err error) error {
	held, isNamed := errors.AsType[*heldError](err)
	switch {
	case err == nil, isNamed && held.noWait, isOfData(err), errors.Is(err, phrase.AllowMore):
		return err
	case errors.Is(err, phrase.PauseEnds):
		return fmt.Errorf("%w; --wait forever waits for its end", err)
	case errors.Is(err, redlock.ErrHeld):
		return fmt.Errorf("%w (--wait forever waits until it is free)", err)
	}
	return err
}
