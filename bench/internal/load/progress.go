package load

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/term"

	"github.com/redlock-go/redlock/bench/internal/units"
)

const progressEvery = 200 * time.Millisecond

// Progress redraws one line on a terminal while the load runs; elsewhere it does nothing.
type Progress struct {
	done  chan struct{}
	group sync.WaitGroup
}

// StartProgress draws the line on w if w is a terminal. The line begins with what prefix returns.
func StartProgress(w io.Writer, l *Load, prefix func(now time.Time) string) *Progress {
	p := &Progress{done: make(chan struct{})}
	if file, ok := w.(*os.File); !ok || !term.IsTerminal(int(file.Fd())) {
		return p
	}
	p.group.Go(func() { p.draw(w, l, prefix) })
	return p
}

// Stop wipes the line.
func (p *Progress) Stop() {
	close(p.done)
	p.group.Wait()
}

func (p *Progress) draw(w io.Writer, l *Load, prefix func(time.Time) string) {
	tick := time.NewTicker(progressEvery)
	defer tick.Stop()
	width := 0
	for {
		select {
		case <-p.done:
			fmt.Fprintf(w, "\r%s\r", strings.Repeat(" ", width))
			return
		case now := <-tick.C:
			line := prefix(now) + progressLine(l, now)
			fmt.Fprintf(w, "\r%-*s", width, line)
			width = max(width, len([]rune(line)))
		}
	}
}

func progressLine(l *Load, now time.Time) string {
	locks := units.Count(l.locks()) + " locks"
	if now.Before(l.From) {
		return "warming up: " + locks
	}
	whole := l.until.Sub(l.From)
	elapsed := min(now.Sub(l.From), whole)
	return fmt.Sprintf("measuring: %.1f s of %.1f s, %s", elapsed.Seconds(), whole.Seconds(), locks)
}
