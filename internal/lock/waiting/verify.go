package waiting

import "time"

// While locks of this process have all places of a line, the queued callers ask no node. But the key of one of these
// locks may have been deleted, and a lock that is not renewed would not notice, and would keep its place until its
// validity ends. So the line verifies that its locks still have their keys: soon after a caller joins the queue, and
// then at longer and longer intervals.

const (
	verifyDelayMin = 250 * time.Millisecond // also the age at which a lock is first verified
	verifyDelayMax = 4 * time.Second
)

// verifySoon verifies the line's locks within verifyDelayMin, and resets the interval between verifications. Lines.mu is held.
func (ln *line) verifySoon() {
	ln.verifyDelay = verifyDelayMin
	now := ln.lines.cfg.Now()
	delay := verifyDelayMin - now.Since(ln.verified)
	// If the check is due, start it without a timer: under synctest, a timer with no delay can crash the race detector.
	if delay <= 0 {
		ln.verified, delay = now, verifyDelayMin
		go ln.verify()
	}
	if ln.verifier == nil {
		ln.verifier = time.AfterFunc(delay, ln.verify)
	} else {
		ln.verifier.Reset(delay)
	}
}

// stopVerifying stops the timer once the queue is empty. Lines.mu is held.
func (ln *line) stopVerifying() {
	if ln.verifier != nil && len(ln.queue) == 0 {
		ln.verifier.Stop()
	}
}

func (ln *line) verify() {
	if tokens := ln.takeUnverified(); len(tokens) > 0 {
		ln.lines.cfg.Verify(ln.Key, tokens)
	}
}

// takeUnverified returns the tokens of the locks to verify now, and sets the timer again.
func (ln *line) takeUnverified() (tokens []string) {
	ln.lines.mu.Lock()
	defer ln.lines.mu.Unlock()
	if len(ln.queue) == 0 {
		return nil
	}
	now := ln.lines.cfg.Now()
	for _, p := range ln.places {
		if p.state == held && now.Since(p.granted) >= verifyDelayMin {
			tokens = append(tokens, p.token)
		}
	}
	ln.verified = now
	ln.verifyDelay = min(2*ln.verifyDelay, verifyDelayMax)
	if len(tokens) == 0 {
		ln.verifyDelay = verifyDelayMin
	}
	ln.verifier.Reset(ln.verifyDelay)
	return tokens
}
