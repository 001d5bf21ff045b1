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
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/redlock-go/redlock/internal/config/textfile"
	"github.com/redlock-go/redlock/internal/transport/address"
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

var withoutSeparators = strings.NewReplacer("-", "", "_", "", " ", "")

// folded makes node-timeout, NODE_TIMEOUT and nodeTimeout equal.
func folded(name string) string { return withoutSeparators.Replace(strings.ToLower(name)) }

// IsName reports whether text looks enough like the name of a flag or setting to be shown.
func IsName(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsLetter(r) && r != '-' && r != '_' })
}

// configParser fills in settings from a YAML tree.
type configParser struct {
	settings Settings
	lines    []string // the source, for what the tree does not show
	notUTF8  bool     // so U+FFFD stands for bytes that could not be read, which is harmless in comments
}

// tabsBeforeNothing matches the tabs of blank lines and comment lines, which the YAML reader refuses.
var tabsBeforeNothing = regexp.MustCompile(`(?m)^\t[ \t]*(#|$)`)

// parseConfig reads the content of a config file. An error names the line and the reason. It never quotes a value,
// because a password can end up anywhere in a faulty file.
func parseConfig(data []byte) (Settings, error) {
	text := strings.ToValidUTF8(string(textfile.Decode(data)), "\uFFFD")
	text = strings.TrimSuffix(text, "\x1a") // copy /a appends Ctrl-Z
	text = tabsBeforeNothing.ReplaceAllString(text, "$1")
	text = markInWord.ReplaceAllString(text, "${1}"+questionMark)
	p := configParser{
		settings: Settings{lines: map[string]int{}},
		lines:    strings.SplitAfter(text, "\n"),
		notUTF8:  !utf8.Valid(data),
	}
	roots, err := documents(text)
	switch {
	case err != nil:
		err = syntaxError(p.lines, err)
	case len(roots) > 1:
		err = fmt.Errorf("line %d: the file has more than one document; remove the --- above", roots[1].Line)
	case len(roots) == 1:
		err = p.mapping(roots[0])
	}
	return p.settings, err
}

func (p *configParser) mapping(m *yaml.Node) error {
	if m.Kind != yaml.MappingNode {
		return fmt.Errorf("line %d: %s", m.Line, form)
	}
	for pair := range slices.Chunk(m.Content, 2) {
		key, value := pair[0], pair[1]
		name := settingNamed(key.Value)
		if name == "" {
			return unknownSetting(key, value)
		}
		if earlier := p.settings.lines[name]; earlier != 0 {
			return fmt.Errorf("line %d: %s: already set on line %d; remove one of the two", key.Line, name, earlier)
		}
		p.settings.lines[name] = key.Line
		values := []*yaml.Node{value}
		if name == "nodes" && value.Kind == yaml.SequenceNode {
			values = value.Content
		}
		for _, n := range values {
			n = cmp.Or(n.Alias, n)
			if err := p.set(name, n); err != nil {
				return fmt.Errorf("line %d: %s: %w", n.Line, name, err)
			}
		}
	}
	return nil
}

// unknownSetting says how to keep the database and TLS. A user who only removed "db: 2" would lock beside the other clients, and one
// who removed "ssl: true" would send the password unencrypted.
func unknownSetting(key, value *yaml.Node) error {
	what := "unknown setting"
	if IsName(key.Value) && value.Tag != "!!null" { // in {password: a,b}, b is a key without a value
		what += " " + key.Value
	}
	return fmt.Errorf("line %d: %s; the settings are %s; write TLS as tls: true, a database after each node, as in host:6379/2, "+
		"and all else as flags or variables (see redlock help config)", key.Line, what, strings.Join(settingNames, ", "))
}

func (p *configParser) set(name string, n *yaml.Node) error {
	if name == "nodes" && n.Kind != yaml.ScalarNode {
		return errors.New(address.OneLine + ", such as host:6379 or redis://host:6379/2")
	}
	if cause := p.misread(name, n); cause != "" {
		return errors.New(cause + "; " + form)
	}
	var text string
	if n.Decode(&text) != nil { // its error would quote the value
		return errors.New("the value does not fit its tag; " + form)
	}
	if n.Style&blockStyles != 0 && name != "prefix" { // a different prefix would mean different locks
		text = strings.TrimRight(text, "\n")
	}
	return store(p.settings.fields()[name], strings.ReplaceAll(text, questionMark, "?"))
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
	leadingName = regexp.MustCompile(`^\s*["']?([\w-]*)`)
)

// misread says how YAML reads a value differently from what was probably meant, or returns "". Such a prefix would select
// other locks.
func (p *configParser) misread(name string, n *yaml.Node) string {
	source, unquoted := p.source(n), n.Style == 0
	isPadded := isFreeText(name) && strings.Trim(n.Value, "\u00A0") != n.Value
	mayBePath := !isFreeText(name) && name != "nodes"
	switch {
	case n.Kind != yaml.ScalarNode:
		return "YAML reads a list or further settings in place of one value"
	case startsAsSyntax(name, n, source):
		return "YAML reads the start of the value as syntax"
	case unquoted && p.swallowsNextSetting(n):
		return "the next line is indented, so YAML reads it as part of this value"
	case unquoted && (isPadded || curlyQuotes.MatchString(n.Value)):
		return "typographic quotes or no-break spaces would become part of the value, so delete them"
	case mayBePath && strings.HasPrefix(source, `"`) && strings.ContainsFunc(n.Value, unicode.IsControl):
		return "a backslash in double quotes starts an escape"
	case p.notUTF8 && strings.Contains(n.Value, "\uFFFD"):
		return "has characters in an unknown encoding"
	}
	return ""
}

// isFreeText reports whether the value of a setting may have any characters.
func isFreeText(name string) bool {
	return strings.HasSuffix(name, "password") || strings.HasSuffix(name, "username") || name == "prefix"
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
	return settingNamed(leadingName.FindStringSubmatch(p.line(n.Line + 1))[1]) != ""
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
	if err != nil && text != "" {
		return 0, errors.New("takes a time with a unit, like 300ms, 1.5s, 5m or 24h")
	}
	return d, nil
}
