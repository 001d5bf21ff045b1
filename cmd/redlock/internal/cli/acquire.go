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
	limit *time.Duration // 0: none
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
		w.limit = new(time.Duration)
	case err != nil || d < 0:
		return errors.New("neither a time nor forever")
	case d == 0:
		w.limit = nil
	default:
		w.limit = &d
	}
	return nil
}

// Type names the value in errors.
func (w *Wait) Type() string { return "wait" }

func (w *Wait) String() string {
	switch {
	case w.limit == nil:
		return ""
	case *w.limit == 0:
		return forever
	}
	return w.limit.String()
}

// Option returns the option for the library, or nil for one attempt.
func (w *Wait) Option() redlock.AcquireOption {
	if w.limit == nil {
		return nil
	}
	return redlock.Wait(*w.limit)
}

// patienceWithNodes is how long TryAcquire repeats an attempt if too few nodes answer.
const patienceWithNodes = 2 * time.Second

// TryAcquire does not wait for a holder, but it has patience with the nodes. A busy
// machine or network may be slow for a moment. A wait for l's pause p does not use up that patience.
func TryAcquire(
	ctx context.Context, l *redlock.Locker, p *Pause, keys []string, h Holders, ttl time.Duration,
	opts ...redlock.AcquireOption,
) (*redlock.Lock, error) {
	for begun := time.Now(); ; {
		lock, err := l.TryAcquireAll(ctx, keys, ttl, opts...)
		isOutage := errors.Is(err, redlock.ErrNoQuorum) || MayBeOwnRefusal(l, keys, h, err)
		if !isOutage || p.since(begun) > patienceWithNodes {
			return lock, err
		}
		if !clock.Sleep(ctx, 50*time.Millisecond+rand.N(100*time.Millisecond)) {
			return nil, err
		}
	}
}

// SuggestWait adds the advice to wait to the result of [NameHolder], if waiting would help. It is not for scheduled jobs,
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
