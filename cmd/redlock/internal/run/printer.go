package run

import (
	"io"
	"strings"
	"time"
)

// printer prints messages on a goroutine of its own. The reader may have paused them (Ctrl-S, a
// pager), and neither the lock nor the end of the command may wait for that.
type printer struct {
	out   io.Writer
	jobs  chan func()   // a nil job is the last
	ended chan struct{} // closed when all jobs are done
	drawn int           // the width of the line that draw has left; only jobs use it
}

func newPrinter(out io.Writer) *printer {
	p := &printer{out: out, jobs: make(chan func(), 100), ended: make(chan struct{})}
	go func() {
		defer close(p.ended)
		for job := <-p.jobs; job != nil; job = <-p.jobs {
			job()
		}
	}()
	return p
}

// queue never blocks. While nobody reads, jobs beyond the first hundred get lost.
func (p *printer) queue(job func()) {
	select {
	case p.jobs <- job:
	default:
	}
}

// replace writes text in place of the drawn line. It erases with blanks, which every console knows.
func (p *printer) replace(text string, drawn int) {
	if p.drawn > 0 {
		text = "\r" + strings.Repeat(" ", p.drawn) + "\r" + text
	}
	if p.drawn = drawn; text != "" {
		_, _ = io.WriteString(p.out, text)
	}
}

// print prints a line that stays.
func (p *printer) print(line string) { p.queue(func() { p.replace(line+"\n", 0) }) }

// draw shows a line until the next message. It is cut to fit, because a wrapped line cannot be erased.
func (p *printer) draw(line string, columns int) {
	width := 0
	for i, r := range line {
		if width >= columns-5 {
			line, width = line[:i]+"…", width+1
			break
		}
		if width++; r >= 0x1100 { // from here on, characters may take two columns
			width++
		}
	}
	p.queue(func() {
		p.drawn = min(p.drawn, columns-1) // the window may have shrunk
		p.replace(line, width+len("^C"))  // which the terminal may echo behind it
	})
}

// clear erases the drawn line. It waits a moment for that, since the command writes there next.
func (p *printer) clear() {
	cleared := make(chan struct{})
	p.queue(func() {
		p.replace("", 0)
		close(cleared)
	})
	select {
	case <-cleared:
	case <-time.After(100 * time.Millisecond):
	}
}

// patienceWithReaders is how long the end of the program waits for its messages to be read.
const patienceWithReaders = time.Second

// close waits until the messages are read, but not for long. Messages after its return are not printed.
func (p *printer) close() {
	go func() { p.jobs <- nil }() // the queue may be full
	select {
	case <-p.ended:
	case <-time.After(patienceWithReaders):
	}
}
