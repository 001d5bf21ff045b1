package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/transport/address"
)

// Settings name the nodes and say how to speak to them. A flag comes before the environment, and
// that before the config file.
type Settings struct {
	Nodes    []string
	Username string
	Password string

	SentinelUsername string
	SentinelPassword string

	Prefix      string
	NodeTimeout time.Duration
	MaxTTL      time.Duration
	Guard       string
	TLS

	// These say where the settings come from, for messages. A source is the path of a file, or the name of a variable
	// or flag.
	file         string         // the config file, if one was read
	source       string         // where the nodes were set
	prefixSource string         // where the prefix was set
	lines        map[string]int // the line of each setting in the file; a flag, or REDLOCK_NODES, removes its entry

	passwordFrom, sentinelPasswordFrom passwordOrigin
	secrets                            map[string]address.Secrets // the passwords that can change, by the URL of their node
	warnLater                          func(text string)
}

// Error is a fault of the settings, and not of the nodes.
type Error struct{ error }

func (e *Error) Unwrap() error { return e.error }

// Sources are the places from which a tool takes its settings.
type Sources struct {
	File   string   // the config file, which must exist; "" for the first of Places that does
	Places []string // may be empty

	NodesFlag string          // the name of the flag that gave Flags.Nodes; "" if none did
	Flags     Settings        // the values of flags
	Given     map[string]bool // the settings whose flags were given, even with an empty value

	// KeepFileNodes makes it an error if REDLOCK_NODES would replace other nodes of the file.
	KeepFileNodes bool

	Getenv    func(string) string
	Warn      func(text string)
	WarnLater func(text string) // is called on a goroutine of its own, after Load has returned; may block, or be nil
}

// Load returns settings with at least one node, each as a URL with its password. An error is an [*Error] and says
// where the faulty setting comes from.
func Load(from Sources) (Settings, error) {
	s, err := from.load()
	if err != nil {
		return Settings{}, &Error{err}
	}
	return s, nil
}

// anyVariable matches $APP, ${APP}, $(APP), %APP% and {{ app }}.
var anyVariable = regexp.MustCompile(`\$[A-Za-z_]|\$\{[^}]+\}|\$\([A-Za-z_]\w*\)|%[A-Za-z_]\w*%|\{\{.+\}\}`)

func (from Sources) load() (Settings, error) {
	s, skipped, err := from.readFile()
	if err != nil {
		return s, err
	}
	list := strings.Join(s.Nodes, ",")
	if text := from.Getenv("REDLOCK_NODES"); text != "" && from.NodesFlag == "" {
		inFile := elementsOf(list)
		replacesOthers := len(inFile) > 0 && !slices.Equal(inFile, elementsOf(text))
		if from.KeepFileNodes && replacesOthers {
			return s, fmt.Errorf("%s: REDLOCK_NODES names other nodes; unset it to use those of the file",
				s.Where("nodes"))
		}
		if len(elementsOf(text)) < UsualNodes && strings.HasSuffix(text, ",") {
			return s, errors.New("REDLOCK_NODES " + CutList)
		}
		list = text
		s.source = "REDLOCK_NODES"
		delete(s.lines, "nodes")
	}
	for _, l := range s.logins() {
		if err := from.takeLogin(&s, l); err != nil {
			return s, err
		}
	}
	from.override(&s)
	if s.lines["prefix"] != 0 && anyVariable.MatchString(s.Prefix) { // clients that expand it would have other locks
		return s, fmt.Errorf("%s: the value seems to have a variable, but redlock does not expand variables or templates "+
			"in this file; write it out, or give it with the flag --prefix of redlock", s.Where("prefix"))
	}
	if from.NodesFlag != "" {
		s.Nodes = slices.Clone(from.Flags.Nodes)
		s.source = from.NodesFlag
		delete(s.lines, "nodes")
	} else {
		s.Nodes, err = Split(list)
		if err != nil {
			return s, fmt.Errorf("%s: %w", s.Where("nodes"), err)
		}
	}
	if len(s.Nodes) == 0 {
		return s, errors.New(from.noNodes(s.file, skipped))
	}
	from.warnOfSkipped(skipped)
	if err := cmp.Or(address.CheckCount(len(s.Nodes)), from.refuseMissingTLS(s)); err != nil {
		return s, fmt.Errorf("%s: %w", s.Where("nodes"), err)
	}
	if endsInItsOnlyDatabase(s.Nodes) {
		return s, fmt.Errorf("%s: %s", s.Where("nodes"), lastDatabaseRefusal)
	}
	s.secrets, s.warnLater = make(map[string]address.Secrets), from.WarnLater
	for i, node := range s.Nodes {
		url, secrets := s.url(node)
		s.Nodes[i], s.secrets[url] = url, secrets
	}
	return s, nil
}

func (from Sources) noNodes(file string, skipped []skippedFile) string {
	text := "no nodes given; "
	for _, f := range skipped {
		text += f.String() + "; "
	}
	switch {
	case from.Getenv("REDLOCK_TOKEN") != "":
		return text + "inside redlock run, repeat all its flags for the nodes, such as --nodes, --config and --cacert; " +
			"--pass-nodes passes on only variables like REDLOCK_NODES"
	case file == "" && len(skipped) > 0: // another file would lack its prefix
		return text + "make it readable for this user, or set REDLOCK_NODES"
	}
	return text + "set REDLOCK_NODES=host:port,host:port,host:port, or put nodes: [host:port, host:port, host:port] into " +
		cmp.Or(file, strings.Join(from.Places, " or ")) + " (see redlock help config)"
}

// override replaces settings of the config file by flags.
func (from Sources) override(s *Settings) {
	given := from.Flags
	if from.Given["prefix"] { // even an empty one
		s.Prefix = given.Prefix
		s.prefixSource = "--prefix"
	}
	s.NodeTimeout = cmp.Or(given.NodeTimeout, s.NodeTimeout)
	s.MaxTTL = cmp.Or(given.MaxTTL, s.MaxTTL)
	s.Guard = cmp.Or(given.Guard, s.Guard)
	s.On = given.On || s.On
	s.CACert = cmp.Or(given.CACert, s.CACert)
	s.Cert = cmp.Or(given.Cert, s.Cert)
	s.Key = cmp.Or(given.Key, s.Key)
	s.SNI = cmp.Or(given.SNI, s.SNI)
	s.Insecure = given.Insecure || s.Insecure
	maps.DeleteFunc(s.lines, func(name string, _ int) bool { return from.Given[name] })
}
