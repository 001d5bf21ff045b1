package wire

import (
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/redlock-go/redlock/internal/phrase"
)

// Fact is something about a node's error by which code decides. errors.Is finds it, so the words of the error never matter.
type Fact string

func (f Fact) Error() string { return string(f) }

const (
	ErrNoAnswer  Fact = "no answer" // the node was waited for in vain, and the error tells for how long
	ErrTimedOut  Fact = "timed out" // any other timeout
	ErrDuplicate Fact = "the same server"
	ErrFull      Fact = "full, or about to evict"
	ErrKeyDenied Fact = "the user may not use a key"
	ErrMisnamed  Fact = "the client may give one lock two keys" // asking again cannot help
	ErrLoading   Fact = "loading its data"
	ErrProvider  Fact = "the credentials provider" // it has panicked
	ErrSpeaksTLS Fact = "the node speaks TLS"

	ErrTellsOfTLS Fact = "tells that only one side may speak TLS"
	ErrOfSet      Fact = "tells whether the Sentinels or their primary have failed"
	ErrSilentSet  Fact = "too few Sentinels confirm the primary"
	ErrNoSentinel Fact = "no Sentinel names the primary"
	errAdvised    Fact = "has advice"
)

// Mark returns an error with the text of err, which wraps both err and the fact.
func Mark(err error, fact Fact) error { return marked{err, fact} }

type marked struct {
	error
	facts error
}

func (m marked) Unwrap() error        { return m.error }
func (m marked) Is(target error) bool { return errors.Is(m.facts, target) }

// Sealed returns an error with the text of err, in which errors.Is finds only facts and phrases, and errors.As nothing.
func Sealed(err error) error { return &sealed{err} }

type sealed struct{ error }

func (s *sealed) Is(target error) bool {
	switch target.(type) {
	case Fact, *phrase.Phrase:
		return errors.Is(s.error, target)
	}
	return false
}

// These are wrapped by a timeout for which the server is not to blame.
var (
	ErrSlowLogin  = errors.New("the login is waiting for the client's provider of credentials")
	ErrSlowLookUp = errors.New("check the name server")
)

// NoAnswerWithin returns an ErrNoAnswer that tells how long the wait was.
func NoAnswerWithin(limit time.Duration) error {
	return fmt.Errorf("%w within %v", ErrNoAnswer, phrase.Duration(limit))
}

// BlamesNameServer reports whether err tells of a slow or failed look-up. Advice about the server would then mislead.
func BlamesNameServer(err error) bool {
	_, failed := errors.AsType[*net.DNSError](err)
	return failed || errors.Is(err, ErrSlowLookUp)
}
