package config

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"os"
	"regexp"
	"slices"
	"sync"
)

// Secrets change while a command runs for months, so their files are read again for each new connection. The nodes and
// all other settings are read once.

// canReadAgain reports whether these files are regular ones. A pipe has its content only once, and may be the input of
// the job. An empty name stands for no file.
func canReadAgain(files ...string) bool {
	return !slices.ContainsFunc(files, func(file string) bool {
		info, err := os.Stat(file)
		return file != "" && (err != nil || !info.Mode().IsRegular())
	})
}

// readAgain returns a function that reads a secret, and is safe for concurrent use. If reading fails, that function
// returns the last good value, and tells warn (which may be nil) of the first failure in a row. It is called
// within a dial, so it does not wait for warn, whose reader may have paused.
func readAgain[T any](good T, read func() (T, error), warn func(text string)) func() T {
	var mu sync.Mutex
	failing := false
	return func() T {
		mu.Lock()
		defer mu.Unlock()
		value, err := read()
		if err == nil {
			good = value
		} else if !failing && warn != nil {
			go warn(err.Error() + "; its former content stays in use")
		}
		failing = err != nil
		return good
	}
}

// latestCertificates returns a function for [address.Secrets], or nil if no file can change. first has their content
// at the start.
func (s Settings) latestCertificates(first *tls.Config) func(settings *tls.Config) {
	if s.CACert == "" && s.Cert == "" || !canReadAgain(s.CACert, s.Cert, s.Key) {
		return nil
	}
	latest := readAgain(first, func() (*tls.Config, error) { return s.tlsConfig(s.readWholePEM) }, s.warnLater)
	return func(settings *tls.Config) {
		files := latest()
		settings.RootCAs, settings.Certificates = files.RootCAs, files.Certificates
	}
}

var endLine = regexp.MustCompile(`-----END [^-]+-----`)

// readWholePEM is [Settings.readPEM] for a file that may be half written. The first certificates of a bundle or a chain
// would pass for all of it.
func (s Settings) readWholePEM(setting, path string) ([]byte, error) {
	text, err := s.readPEM(setting, path)
	if begun := bytes.Count(text, []byte("-----BEGIN ")); len(endLine.FindAll(text, -1)) < begun {
		return nil, fmt.Errorf("%s: %s ends within a certificate or key", s.Where(setting), path)
	}
	return text, err
}
