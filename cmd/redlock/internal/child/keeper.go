package child

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
)

// GoOn allows the command to run for d from now. If the next call does not come in time, because we
// were suspended or have too much to do, the keeper kills the command.
func (c *Child) GoOn(d time.Duration) { c.keeper.goOn(d) }

// goOn tells the keeper that the command may run for d more. The line includes the time, because a keeper that is
// still starting reads it late.
func (k *keeper) goOn(d time.Duration) { k.tell("on %d %d", d.Milliseconds(), systemMillis()) }

// kept is the command, as the keeper knows it. It belongs to the loop of [keep].
type kept struct {
	target target
	end    clock.Instant // when to kill it; zero before the first "on" line, and after the kill
}

// keep obeys the lines of in, and kills the command when its time is over or the input ends. It
// returns at the end of the input, or after the line "done".
func keep(in io.Reader) {
	lines := make(chan string)
	go func() {
		defer close(lines)
		for s := bufio.NewScanner(in); s.Scan(); {
			lines <- s.Text()
		}
	}()
	var k kept
	for {
		select {
		case line, more := <-lines:
			if !more {
				k.target.kill()
				return
			}
			if line == "done" {
				return
			}
			k.learn(line)
		case <-time.After(k.nextLook()):
			if k.isOver() {
				k.target.kill()
				k.end = clock.Instant{} // once: the group's number may soon be another's
			}
			k.target.watch()
		}
	}
}

// nextLook returns how long to wait before checking whether the command's time is over. That is never long, because
// timers stand still while a machine is suspended.
func (k *kept) nextLook() time.Duration {
	const soon = 100 * time.Millisecond
	if !k.hasDeadline() {
		return soon
	}
	return min(soon, max(0, k.end.Left(clock.Now())))
}

func (k *kept) hasDeadline() bool { return k.target.isKnown() && k.end != (clock.Instant{}) }

func (k *kept) isOver() bool { return k.hasDeadline() && k.end.Over(clock.Now()) }

func (k *kept) learn(line string) {
	what, value, _ := strings.Cut(line, " ")
	if what != "on" {
		k.target.learn(what, value)
		return
	}
	now := clock.Now()
	var millis, sent int64
	_, _ = fmt.Sscan(value, &millis, &sent) // as goOn wrote them
	millis -= systemMillis() - sent
	k.end = now.Add(time.Duration(millis) * time.Millisecond)
}
