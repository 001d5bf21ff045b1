package config

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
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
	opts = append(opts, redlock.WithKeyPrefix(s.Prefix), redlock.WithRestartGuard(guard))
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
		return nil, &Error{errors.New(s.inWords(err))}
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

// inWords says an error of the library in the words of the command.
func (s Settings) inWords(err error) string {
	text := strings.TrimPrefix(err.Error(), "redlock: ")
	for i := range s.Nodes {
		text = strings.ReplaceAll(text, fmt.Sprintf("urls[%d]", i), fmt.Sprintf("number %d", i+1))
	}
	about := s.Where("nodes")
	for option, flag := range flagOf {
		if rest, found := strings.CutPrefix(text, option+": "); found {
			about = flag
			text = rest
			if setting, ok := strings.CutPrefix(flag, "--"); ok {
				about = s.Where(setting)
			}
		}
	}
	return fmt.Sprintf("%s: %s", about, NewWording(LibraryAdvice...).Of(text))
}

// flagOf names the flags for options of the library.
var flagOf = map[string]string{
	"WithNodeTimeout": "--node-timeout", "WithMaxTTL": "--max-ttl", "WithKeyPrefix": "--prefix",
	"WithTLS": "the settings for TLS",
}

// ClientOptions returns how to make a client for each node, for other commands than those of locks. An error is an
// [*Error]. As a method, it would lead from Settings to go-redis's client, which takes seconds to compile in each package.
func ClientOptions(s Settings) ([]address.Node, error) {
	options, err := address.Parse(s.Nodes, s.Timeout())
	if err != nil {
		return nil, &Error{errors.New(s.inWords(err))}
	}
	settings, secrets, err := s.security()
	if err != nil {
		return nil, &Error{err}
	}
	if err := address.WithTLS(options, settings); err != nil {
		return nil, &Error{errors.New(s.inWords(err))}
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
