package config

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/redlock-go/redlock/internal/config/textfile"
)

// fields maps the name of each setting to the place of its value.
func (s *Settings) fields() map[string]any {
	return map[string]any{
		"nodes": &s.Nodes, "username": &s.Username, "password": &s.Password, "prefix": &s.Prefix,
		"sentinel-username": &s.SentinelUsername, "sentinel-password": &s.SentinelPassword,
		"node-timeout": &s.NodeTimeout, "max-ttl": &s.MaxTTL, "restart-guard": &s.Guard,
		"tls": &s.On, "cacert": &s.CACert, "cert": &s.Cert, "key": &s.Key, "sni": &s.SNI, "insecure": &s.Insecure,
	}
}

var settingNames = slices.Sorted(maps.Keys(new(Settings).fields()))

// settingNamed returns the usual spelling of a setting's name, or "" if there is no such setting.
func settingNamed(typed string) string {
	for _, name := range settingNames {
		if folded(name) == folded(typed) {
			return name
		}
	}
	return ""
}

// configParser fills in settings from a YAML tree.
type configParser struct {
	settings Settings
	lines    []string   // the source, for what the tree does not show
	notUTF8  bool       // so U+FFFD stands for bytes that could not be read, which is harmless in comments
	advice   FlagAdvice // may be nil
}

// tabsBeforeNothing matches the tabs of blank lines and comment lines, which the YAML reader refuses.
var tabsBeforeNothing = regexp.MustCompile(`(?m)^\t[ \t]*(#|$)`)

// parseConfig reads the content of a config file. An error names the line, the setting and the
// reason. It never quotes a value, because a password can end up anywhere in a faulty file.
func parseConfig(data []byte, advice FlagAdvice) (Settings, error) {
	text := strings.ToValidUTF8(string(textfile.Decode(data)), "\uFFFD")
	text = strings.TrimSuffix(text, "\x1a") // copy /a appends Ctrl-Z
	text = tabsBeforeNothing.ReplaceAllString(text, "$1")
	text = quoteMarked(text)
	p := configParser{
		settings: Settings{lines: map[string]int{}},
		lines:    strings.SplitAfter(text, "\n"),
		notUTF8:  !utf8.Valid(data),
		advice:   advice,
	}
	roots, err := documents(text)
	switch {
	case err != nil:
		err = syntaxError(p.lines, err)
	case len(roots) > 1:
		err = mistake(roots[1].Line, "", "the file has more than one document; remove the --- above")
	case len(roots) == 1:
		err = p.mapping(roots[0])
	}
	if fault, ok := errors.AsType[*lineError](err); ok && loneVariable.MatchString(p.line(fault.line)) {
		err = fmt.Errorf("%w; note that %s", err, notExpanded)
	}
	return p.settings, err
}

// lineError is a mistake on one line of the config file.
type lineError struct {
	line   int
	reason string
}

func (e *lineError) Error() string { return fmt.Sprintf("line %d: %s", e.line, e.reason) }

func mistake(line int, setting, reason string) error {
	if setting != "" {
		reason = setting + ": " + reason
	}
	return &lineError{line: line, reason: reason}
}

func (p *configParser) mapping(m *yaml.Node) error {
	if m.Kind != yaml.MappingNode {
		return mistake(m.Line, settingOn(p.source(m)), needsNameAndValue)
	}
	if err := p.merge(m); err != nil {
		return err
	}
	seen := map[string]int{}
	for pair := range slices.Chunk(m.Content, 2) {
		key, value := pair[0], pair[1]
		name := settingNamed(key.Value)
		switch {
		case key.Tag == "!!merge":
			continue
		case name == "":
			return mistake(key.Line, "", unknownSetting(key, value, p.advice))
		case seen[name] != 0:
			return mistake(key.Line, name, fmt.Sprintf("already set on line %d; remove one of the two", seen[name]))
		}
		seen[name] = key.Line
		p.settings.lines[name] = key.Line
		if err := p.set(name, value); err != nil {
			return err
		}
	}
	return nil
}

// merge reads the defaults under YAML's key <<, of which the first has priority.
func (p *configParser) merge(m *yaml.Node) error {
	for pair := range slices.Chunk(m.Content, 2) {
		if pair[0].Tag != "!!merge" {
			continue
		}
		for _, defaults := range slices.Backward(elements(pair[1])) {
			if err := p.mapping(defaults); err != nil {
				return err
			}
		}
	}
	return nil
}

// elements treats a single value as a list of one.
func elements(n *yaml.Node) []*yaml.Node {
	if n.Kind == yaml.SequenceNode {
		return n.Content
	}
	return []*yaml.Node{n}
}

func (p *configParser) set(name string, value *yaml.Node) error {
	values := []*yaml.Node{value}
	if name == "nodes" {
		values = elements(value)
		p.settings.Nodes = nil // the list replaces one from merged defaults
	}
	for _, n := range values {
		if n.Alias != nil {
			n = n.Alias
		}
		if reason := p.misread(name, n); reason != "" {
			return mistake(n.Line, name, reason)
		}
		var text string
		if n.Decode(&text) != nil {
			return mistake(n.Line, name, readAs('!'))
		}
		if n.Style&blockStyles != 0 && name != "prefix" { // a different prefix would mean different locks
			text = strings.TrimRight(text, "\n")
		}
		if err := store(p.settings.fields()[name], text); err != nil {
			return mistake(n.Line, name, err.Error())
		}
	}
	return nil
}

// line returns the line with this number, or the last one for a place after the end.
func (p *configParser) line(number int) string { return p.lines[min(number, len(p.lines))-1] }

// source returns the rest of the line on which n begins.
func (p *configParser) source(n *yaml.Node) string {
	line := []rune(p.line(n.Line))
	return strings.TrimSpace(string(line[min(n.Column-1, len(line)):]))
}

const blockStyles = yaml.LiteralStyle | yaml.FoldedStyle

var (
	standardTag = regexp.MustCompile(`^!!(str|int|float|bool|null|binary)(\s|$)`)
	hashedValue = regexp.MustCompile(`^#+[^\s#]\S*$`) // "# words" is an ordinary comment
	curlyQuotes = regexp.MustCompile(`^[“”„‘’‚«].*[“”‘’»]$`)
)

// misread explains how YAML reads a value differently from what was probably meant, or returns "".
func (p *configParser) misread(name string, n *yaml.Node) string {
	source := p.source(n)
	first, _ := utf8.DecodeRuneInString(source)
	if n.Kind != yaml.ScalarNode {
		return misreadCollection(name, n)
	}
	unquoted := n.Style == 0
	paddedWithNoBreakSpace := isFreeText(name) && strings.Trim(n.Value, "\u00A0") != n.Value
	mayBePath := !isFreeText(name) && name != "nodes"
	hasEscapes := first == '"' && strings.ContainsFunc(n.Value, unicode.IsControl)
	switch {
	case startsAsSyntax(name, n, source):
		return readAs(first)
	case unquoted && p.swallowsNextSetting(n):
		return "the next line is indented, so YAML reads it as part of this value"
	case unquoted && curlyQuotes.MatchString(n.Value):
		return "typographic quotes would become part of the value; use straight quotes"
	case unquoted && paddedWithNoBreakSpace:
		return noBreakSpace
	case mayBePath && hasEscapes:
		return backslashes
	case p.notUTF8 && strings.Contains(n.Value, "\uFFFD"):
		return "has characters in an unknown encoding; save the file as UTF-8"
	}
	return ""
}

// isFreeText reports whether the value of a setting may have any characters.
func isFreeText(name string) bool {
	return strings.HasSuffix(name, "password") || strings.HasSuffix(name, "username") || name == "prefix"
}

// misreadCollection is [configParser.misread] for a list or mapping in the place of a single value.
func misreadCollection(name string, n *yaml.Node) string {
	switch {
	case name == "nodes":
		return "write each node as host:port, without a space after the colon, and IPv6 addresses in quotes"
	case n.Style&yaml.FlowStyle != 0 && isFreeText(name):
		return "YAML reads brackets and braces as a collection; " + quoteIt
	}
	return "takes a single value, not a list or nested settings"
}

// startsAsSyntax reports whether YAML has taken the start of a value for a tag, an anchor, a block or a comment.
// source is the value as it was written.
func startsAsSyntax(name string, n *yaml.Node, source string) bool {
	first, _ := utf8.DecodeRuneInString(source)
	if first == '!' && !standardTag.MatchString(source) {
		return true
	}
	if n.Value != "" { // the others leave nothing of the value
		return false
	}
	isAnchorOrBlock := strings.ContainsRune("&|>", first) && n.Style&^blockStyles == 0
	isComment := isFreeText(name) && hashedValue.MatchString(source)
	return isAnchorOrBlock || isComment
}

// swallowsNextSetting reports whether a value goes on in the next line, although that begins like a setting.
func (p *configParser) swallowsNextSetting(n *yaml.Node) bool {
	endsOnItsLine := strings.Contains(p.source(n), n.Value)
	if endsOnItsLine || n.Line >= len(p.lines) {
		return false
	}
	return settingOn(p.line(n.Line+1)) != ""
}

// store converts text to the type of field. Empty text selects the default.
func store(field any, text string) (err error) {
	switch field := field.(type) {
	case *string:
		*field = text
	case *[]string:
		*field = append(*field, text)
	case *time.Duration:
		*field, err = parseDuration(strings.TrimSpace(text))
	case *bool:
		word := strings.ToLower(strings.TrimSpace(text))
		*field = slices.Contains([]string{"true", "yes", "y", "on", "1"}, word)
		if !*field && !slices.Contains([]string{"false", "no", "n", "off", "0", ""}, word) {
			err = errors.New("takes true or false")
		}
	}
	return err
}

var spacedUnit = regexp.MustCompile(`\pZ*(\pL+)\pZ*`)

func parseDuration(text string) (time.Duration, error) {
	d, err := time.ParseDuration(spacedUnit.ReplaceAllString(text, "$1"))
	switch {
	case err == nil || text == "":
		return d, nil
	case strings.Trim(text, "0123456789.") == "":
		return 0, errors.New("the number needs a unit, like 300ms or 30s")
	}
	return 0, errors.New("takes a time like 300ms, 1.5s, 5m or 24h")
}
