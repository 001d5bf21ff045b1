package config

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/phrase"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/transport/address"
)

var guards = map[string]redlock.GuardMode{
	"": redlock.GuardAuto, "auto": redlock.GuardAuto, "strict": redlock.GuardStrict, "off": redlock.GuardOff,
	"brief": redlock.GuardBrief,
}

// Open opens a Locker on the nodes. An error is an [*Error].
func (s Settings) Open(opts ...redlock.Option) (*redlock.Locker, error) {
	guard, known := guards[strings.ToLower(s.Guard)]
	if !known {
		return nil, &Error{fmt.Errorf("%s: takes auto, strict, brief or off", s.Where("restart-guard"))}
	}
	opts = append(opts, redlock.WithKeyPrefix(s.Prefix), redlock.WithRestartGuard(guard), seam.Quiet.(redlock.Option))
	if s.NodeTimeout != 0 {
		opts = append(opts, redlock.WithNodeTimeout(s.NodeTimeout))
	}
	if s.MaxTTL != 0 {
		opts = append(opts, redlock.WithMaxTTL(s.MaxTTL))
	}
	settings, secrets, err := s.security()
	if err != nil {
		return nil, &Error{err}
	}
	if settings != nil {
		opts = append(opts, redlock.WithTLS(settings))
	}
	l, err := redlock.Open(s.Nodes, append(opts, seam.WithSecrets(secrets).(redlock.Option))...)
	if err != nil {
		return nil, s.refusal(err)
	}
	return l, nil
}

// security returns the settings for TLS, or nil for none, and the secrets of each node.
func (s Settings) security() (settings *tls.Config, secrets []address.Secrets, err error) {
	for _, url := range s.Nodes {
		secrets = append(secrets, s.secrets[url])
	}
	if !s.wantsTLS() {
		return nil, secrets, nil
	}
	settings, err = s.tlsConfig(s.readPEM)
	if err != nil {
		return nil, nil, err
	}
	certificates := s.latestCertificates(settings)
	for i := range secrets {
		secrets[i].Certificates = certificates
	}
	return settings, secrets, nil
}

// refusal names the setting that the library has refused with err, and where that setting comes from.
func (s Settings) refusal(err error) *Error {
	invalid, _ := errors.AsType[phrase.Invalid](err)
	switch invalid.Setting {
	case nil:
		return &Error{fmt.Errorf("%s: %s", s.Where("nodes"), strings.TrimPrefix(err.Error(), "redlock: "))}
	case phrase.NodeTimeout:
		return &Error{fmt.Errorf("%s: %w", s.Where("node-timeout"), invalid.Why)}
	case phrase.MaxTTL:
		return &Error{fmt.Errorf("%s: %w", s.Where("max-ttl"), invalid.Why)}
	}
	return &Error{fmt.Errorf("%w: %w", invalid.Setting, invalid.Why)}
}

// ClientOptions returns how to make a client for each node, for other commands than those of locks. An error is an
// [*Error]. As a method, it would lead from Settings to go-redis's client, which takes seconds to compile in each package.
func ClientOptions(s Settings) ([]address.Node, error) {
	options, err := address.Parse(s.Nodes, s.Timeout())
	if err != nil {
		return nil, s.refusal(err)
	}
	settings, secrets, err := s.security()
	if err != nil {
		return nil, &Error{err}
	}
	if err := address.WithTLS(options, settings); err != nil {
		return nil, s.refusal(err)
	}
	for i := range options {
		options[i].Secrets = secrets[i]
	}
	return options, nil
}

// DefaultNodeTimeout is the library's.
const DefaultNodeTimeout = address.DefaultNodeTimeout

// Timeout returns the node timeout that is in effect.
func (s Settings) Timeout() time.Duration { return cmp.Or(s.NodeTimeout, DefaultNodeTimeout) }
