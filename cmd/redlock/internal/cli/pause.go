package cli

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/phrase"
	"github.com/redlock-go/redlock/internal/seam"
)

// Pause is the time in which nodes that have just started grant no locks, as far as a Locker has announced it. The zero
// value knows of no pause. It is safe for concurrent use.
type Pause struct {
	end atomic.Pointer[time.Time]
}

// Option returns the option by which a Locker announces a pause to p. tell then gets the line for people.
func (p *Pause) Option(tell func(line string)) redlock.Option {
	return seam.OnPause(func(left time.Duration, until string) {
		p.end.Store(new(time.Now().Add(left)))
		tell(fmt.Sprintf("redlock: new locks must wait %v, %s", phrase.Duration(left.Round(time.Second)), until))
	}).(redlock.Option)
}

// IsOn reports whether the pause lasts. That includes one more second, in which the latest attempt may still be from the pause.
func (p *Pause) IsOn() bool {
	end := p.end.Load()
	return end != nil && time.Since(*end) < time.Second
}

// since returns the time since begun, or since the end of the pause if that lies in between.
func (p *Pause) since(begun time.Time) time.Duration {
	if end := p.end.Load(); end != nil && end.After(begun) && time.Since(*end) >= 0 {
		return time.Since(*end)
	}
	return time.Since(begun)
}
