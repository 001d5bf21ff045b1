package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/phrase"
	"github.com/redlock-go/redlock/internal/wire"
)

// NodeErrors returns the errors of the nodes that err tells of, which errors.Is does not find in it.
func NodeErrors(err error) []error {
	faults, _ := errors.AsType[wire.Faults](err)
	errs := faults.Errs()
	if one, ok := errors.AsType[redlock.NodeError](err); ok {
		errs = append(errs, one.Err)
	}
	if round, ok := errors.AsType[*redlock.QuorumError](err); ok {
		for _, n := range round.Nodes {
			errs = append(errs, n.Err)
		}
	}
	return errs
}

// Explain adds a [Settings.Hint] to the error of a call.
func (s Settings) Explain(err error) error {
	if hint := s.Hint(NodeErrors(err)...); hint != "" {
		return fmt.Errorf("%w; %s", err, hint)
	}
	return err
}

// Hint names the setting that may have caused the errors of nodes, if they are about the password or TLS. Otherwise it returns "".
func (s Settings) Hint(errs ...error) string {
	err := errors.Join(errs...)
	if err == nil {
		return ""
	}
	says := func(words string) bool { return strings.Contains(err.Error(), words) } // those of servers and of crypto/tls
	is := func(facts ...error) bool {
		return slices.ContainsFunc(facts, func(fact error) bool { return errors.Is(err, fact) })
	}
	switch {
	case is(phrase.CheckPassword):
		return s.passwordFrom.hint(s.Password)
	case is(phrase.CheckSentinelPassword):
		return s.sentinelPasswordFrom.hint(s.SentinelPassword)
	case says("unknown authority"):
		return fmt.Sprint(phrase.CACert, " gives the authority to trust")
	case says("IP SANs"), says("certificate is valid for"):
		return fmt.Sprint(phrase.SNI, " gives the name in the certificates")
	case says("certificate required"):
		return fmt.Sprint(phrase.Cert, " and ", phrase.Key, " give a client certificate")
	case s.UsesTLS() && is(wire.ErrNoAnswer) && !is(wire.ErrTellsOfTLS, wire.ErrSlowLookUp, wire.ErrOfSet):
		// A plain server waits for the rest of a TLS greeting.
		return fmt.Sprint("if the nodes do not speak TLS, leave out ", phrase.UseTLS, ", the certificates and rediss://")
	}
	return ""
}
