package load

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/term"

	"github.com/redlock-go/redlock/bench/internal/units"
	"github.com/redlock-go/redlock/internal/clock"
)

const progressEvery = 200 * time.Millisecond

// failure is a call that has failed.
type failure struct {
	err      error
	inWarmUp bool
}

// fail notes a failed call for the progress. An interrupt needs no explanation.
func (l *Load) fail(err error, at time.Time) {
	l.failures.Add(1)
	if l.untold.Load() == nil && !errors.Is(err, context.Canceled) {
		l.untold.CompareAndSwap(nil, &failure{err, at.Before(l.From)})
	}
}

// Progress tells of failures while the load runs. On a terminal, it also redraws one line with the figures so far.
type Progress struct {
	Out    io.Writer
	Prefix func(now time.Time) string // the beginning of the line

	// Tell returns a line about a failed call, or "" for none. It gets the first failure after each redraw.
	Tell func(err error, inWarmUp bool) string

	width int // of the line on the terminal
}

// Start follows a load until stop is called, which wipes the line.
func (p *Progress) Start(l *Load) (stop func()) {
	file, isFile := p.Out.(*os.File)
	isTerminal := isFile && term.IsTerminal(int(file.Fd()))
	ctx, cancel := context.WithCancel(context.Background())
	var following sync.WaitGroup
	following.Go(func() {
		defer p.wipe()
		p.tell(l)
		for clock.Sleep(ctx, progressEvery) {
			p.tell(l)
			if now := time.Now(); isTerminal {
				p.draw(p.Prefix(now) + progressLine(l, now))
			}
		}
	})
	return func() {
		cancel()
		following.Wait()
	}
}

func (p *Progress) tell(l *Load) {
	f := l.untold.Swap(nil)
	if f == nil {
		return
	}
	if line := p.Tell(f.err, f.inWarmUp); line != "" {
		p.wipe()
		_, _ = fmt.Fprintln(p.Out, line)
	}
}

func (p *Progress) draw(line string) {
	_, _ = fmt.Fprintf(p.Out, "\r%-*s", p.width, line)
	p.width = max(p.width, len([]rune(line)))
}

func (p *Progress) wipe() {
	if p.width > 0 {
		_, _ = fmt.Fprintf(p.Out, "\r%s\r", strings.Repeat(" ", p.width))
		p.width = 0
	}
}

func progressLine(l *Load, now time.Time) string {
	locks := units.Count(l.locks()) + " locks"
	if failed := l.failures.Load(); failed > 0 {
		locks += ", " + units.Counted(int(failed), "failure")
	}
	if now.Before(l.From) {
		return "warming up: " + locks
	}
	whole := l.until.Sub(l.From)
	elapsed := min(now.Sub(l.From), whole)
	return fmt.Sprintf("measuring: %.1f s of %.1f s, %s", elapsed.Seconds(), whole.Seconds(), locks)
}
