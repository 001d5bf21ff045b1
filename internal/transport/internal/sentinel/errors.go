package sentinel

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/redlock-go/redlock/internal/phrase"
	"github.com/redlock-go/redlock/internal/wire"
)

// setError is an error that the Sentinels have caused, and not the primary. It wraps nothing, because other layers
// would mistake a Sentinel's reply for a reply of the primary, and add the wrong advice.
type setError struct {
	text  string
	facts error // sealed
}

func newSetError(text string, facts ...error) error {
	return &setError{text, wire.Sealed(errors.Join(append(facts, wire.ErrOfSet)...))}
}

func (e *setError) Error() string        { return wire.Printable(e.text) }
func (e *setError) Is(target error) bool { return errors.Is(e.facts, target) }

var (
	errNoAnswer = wire.Mark(errors.New("no answer in time"), wire.ErrTimedOut)
	errStranger = errors.New("seems to belong to another set; if it does not, add it to the URL")
)

// Err returns why no Sentinel names the primary, or nil if one does or may still do so.
func (s *Set) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !allFailed(s.members) {
		return nil
	}
	return s.outage()
}

// outage returns an error that says why each configured Sentinel has failed. The caller holds s.mu.
func (s *Set) outage() error {
	var faults wire.Faults
	for i, m := range s.members {
		if i >= len(s.given) && m.err != errStranger {
			continue
		}
		faults = append(faults, wire.Fault{Node: m.addr, Err: cmp.Or(m.err, m.explain(context.DeadlineExceeded))})
	}
	return newSetError(fmt.Sprintf("%v: %v", wire.ErrNoSentinel, faults), append(faults.Errs(), wire.ErrNoSentinel)...)
}

// Delay returns for which Sentinels the primary's replies or a dial are waiting, or nil. A timeout is then not the primary's fault.
func (s *Set) Delay() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.delay()
}

func (s *Set) delay() error {
	if !s.needed.Over(s.inTouch) {
		return s.silence()
	}
	var faults wire.Faults
	for _, m := range s.members {
		if m.err == nil && m.owes(s.asked) {
			faults = append(faults, wire.Fault{Node: m.addr, Err: errNoAnswer})
		}
	}
	if faults == nil || s.waiting.Load() == 0 {
		return nil
	}
	return newSetError(fmt.Sprintf("waiting for Sentinel %v", faults), wire.ErrTimedOut, wire.ErrSilentSet)
}

// silence says why each Sentinel of the URL does not confirm the primary. The caller holds s.mu.
func (s *Set) silence() error {
	if allFailed(s.members) {
		return s.outage()
	}
	var faults wire.Faults
	cure := "locks go on when half of the URL's Sentinels confirm it; take any that are retired out of the URL"
	for _, m := range s.given {
		why := cmp.Or(m.err, errNoAnswer)
		switch {
		case s.needed.Over(m.answeredAt):
			continue
		case m.err != nil, m.owes(s.needed):
		case s.mayNameSuccessor(m):
			why = fmt.Errorf("names %s", m.named)
		case !m.view.reaches(s.peersToReach(m)):
			why = fmt.Errorf("answers, but must reach %d of its %d peers", s.peersToReach(m), m.view.peers.listed)
			cure = "start those peers, or restore the network; only if they are gone for good, run SENTINEL RESET there"
		}
		faults = append(faults, wire.Fault{Node: m.addr, Err: why})
	}
	return newSetError(fmt.Sprintf("%v, and the others may have replaced it: %v (%s)", wire.ErrSilentSet, faults, cure),
		append(faults.Errs(), wire.ErrSilentSet)...)
}

// disagreement lists the answers of the Sentinels. The caller holds s.mu.
func (s *Set) disagreement() error {
	var answers []string
	for _, m := range s.members {
		if m.named != "" {
			answers = append(answers, m.addr+" names "+m.named)
		}
	}
	return newSetError("the Sentinels disagree about the primary: " + strings.Join(answers, ", ") +
		" (unless a failover is under way, check that they can reach each other)")
}

// Explain says whether the primary or the Sentinels are to blame for the failure of a connection.
func (s *Set) Explain(err error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, explained := errors.AsType[*setError](err); explained {
		return err
	}
	if s.primary == nil && s.servers.anyOpen() {
		return s.disagreement()
	}
	if s.primary == nil {
		return s.outage()
	}
	if why := s.delay(); why != nil && wire.Cause(err) == "timeout" {
		return why
	}
	err = wire.Mark(fmt.Errorf("primary %s: %w", s.primary.addr, err), wire.ErrOfSet)
	switch {
	case errors.Is(err, phrase.GivePassword), errors.Is(err, phrase.CheckPassword):
		err = fmt.Errorf("%w; in a Sentinel URL, the primary's login is &username= and &password=, with %%2B for a +", err)
	case errors.Is(err, wire.ErrSpeaksTLS), errors.Is(err, wire.ErrTellsOfTLS):
		err = fmt.Errorf("%w; the Sentinels and the primary must agree on TLS, so compare their tls-replication", err)
	}
	if allFailed(s.members) {
		err = fmt.Errorf("%w; also, %w", err, wire.Sealed(s.outage()))
	}
	return err
}

func unknownMaster(name string, known []string) error {
	text := fmt.Sprintf("knows no primary named %q: correct master_name", name)
	if len(known) > 0 {
		text += fmt.Sprintf(" (it knows %.100s)", strings.Join(known, ", "))
	}
	return errors.New(text)
}

// explain returns the error of a Sentinel with its remedy, and without anything that may quote a password.
func (m *member) explain(err error) error {
	if wire.IsReply(err) {
		return m.explainReply(err)
	}
	speaksTLS := m.settings.TLSConfig != nil
	netErr, _ := errors.AsType[net.Error](err)
	op, _ := errors.AsType[*net.OpError](err)
	_, notTLS := errors.AsType[tls.RecordHeaderError](err)
	timedOut := netErr != nil && netErr.Timeout()
	connected := op == nil || op.Op != "dial"
	if slow := m.lookUps.Err(); timedOut && slow != nil {
		return slow
	}
	if _, inLookUp := errors.AsType[*net.DNSError](err); timedOut && !inLookUp {
		err = errNoAnswer
	}
	switch err = m.redact(err); {
	case m.reached.Load() || !connected:
		return err
	case speaksTLS && (timedOut || notTLS):
		return fmt.Errorf("%w (if it does not speak TLS, use redis+sentinel://)", err)
	case !speaksTLS && !timedOut:
		return fmt.Errorf("%w (if it speaks TLS, use rediss+sentinel://)", err)
	}
	return err
}

func (m *member) explainReply(err error) error {
	text := strings.ToLower(strings.NewReplacer("`", "'", `"`, "'").Replace(err.Error()))
	has := func(part string) bool { return strings.Contains(text, part) }
	switch {
	case has("unknown command 'sentinel'"):
		return errors.New("is not a Sentinel: give the port of the Sentinels, which is usually 26379")
	case has("unknown command 'auth'"), has("no password is set"), has("without any password configured"):
		return fmt.Errorf("takes no password: %w", phrase.DropSentinelPassword)
	case has("wrongpass"), has("invalid password"):
		return fmt.Errorf("has refused the login (WRONGPASS): %w", phrase.CheckSentinelPassword)
	case has("noauth"):
		return fmt.Errorf("wants a login (NOAUTH): %w", phrase.GiveSentinelPassword)
	case has("noperm"):
		return fmt.Errorf("%v (the Sentinels' user needs +sentinel|get-master-addr-by-name, "+
			"and +client|setname for a client_name)", m.redact(err))
	}
	return wire.Sealed(wire.Explain(m.redact(err)))
}

// redact removes text that may quote a password from err. If the Sentinel's settings have no password, err is unchanged.
func (m *member) redact(err error) error {
	if m.settings.Password == "" {
		return err
	}
	return wire.Redact(err)
}
