package cli

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/redis/go-redis/v9"
	"github.com/spf13/pflag"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/address"
)

// Settings name the nodes and say how to speak to them. A flag comes before the environment, and
// that before the config file.
type Settings struct {
	Nodes       []string
	Username    string
	Password    string
	Prefix      string
	NodeTimeout time.Duration
	MaxTTL      time.Duration
	Guard       string
	TLS

	file           string         // the config file, if one was read
	source         string         // where the nodes were set: file, a variable or a flag
	prefixSource   string         // the same for the prefix
	passwordSource string         // and for the password
	lines          map[string]int // the line of each setting that comes from file
}

// nodeFlags are the common flags of all commands.
type nodeFlags struct {
	set    *pflag.FlagSet
	nodes  string
	config string
	given  Settings
}

// Register adds the flags.
func (f *nodeFlags) Register(flags *pflag.FlagSet) {
	f.set = flags
	flags.StringVar(&f.nodes, "nodes", "", "the `nodes`: host:port or URLs, separated by commas "+
		"(default $REDLOCK_NODES)")
	flags.StringVar(&f.config, "config", "", "the config `file` (default $REDLOCK_CONFIG)")
	flags.StringVar(&f.given.Prefix, "prefix", "", "`text` to put before every key")
	flags.DurationVar(&f.given.NodeTimeout, "node-timeout", 0, "how long to wait for a node's answer (default 200ms)")
	flags.DurationVar(&f.given.MaxTTL, "max-ttl", 0, "the longest ttl that anybody uses on these nodes, if ttls differ")
	flags.StringVar(&f.given.Guard, "restart-guard", "", "what to do with nodes that may have lost keys in a "+
		"restart: `mode` auto, strict, brief or off (default auto)")
	f.given.register(flags)
}

// Settings returns the settings for this run. An error says where they come from.
func (a *App) Settings() (Settings, error) {
	s, skipped, err := a.readConfig()
	if err != nil {
		return s, err
	}
	list := strings.Join(s.Nodes, ",")
	if text := a.Getenv("REDLOCK_NODES"); text != "" {
		list, s.source = text, "REDLOCK_NODES"
		delete(s.lines, "nodes")
	}
	if a.Nodes.nodes != "" {
		list, s.source = a.Nodes.nodes, "--nodes"
	}
	if err := a.password(&s); err != nil {
		return s, err
	}
	a.override(&s)
	a.warnOfVariables(s)
	if s.Nodes, err = split(list); err != nil {
		return s, WrongSettings(fmt.Errorf("%s: %w", s.where("nodes"), err))
	}
	if len(s.Nodes) == 0 {
		return s, WrongSettings(errors.New(a.noNodes(s.file, skipped)))
	}
	a.warnOfSkipped(skipped)
	for i, node := range s.Nodes {
		if s.Nodes[i], err = s.url(node); err != nil {
			return s, WrongSettings(fmt.Errorf("%s: number %d: %w", s.where("nodes"), i+1, err))
		}
	}
	a.used = s
	return s, a.checkFullKeys(s)
}

func (a *App) noNodes(file string, skipped []skippedFile) string {
	text := "no nodes given; "
	for _, f := range skipped {
		text += f.String() + "; "
	}
	switch {
	case a.Getenv("REDLOCK_TOKEN") != "":
		return text + "redlock run hides REDLOCK_NODES from its command, unless it has --pass-nodes"
	case file != "":
		return text + "add nodes: [host:port, host:port, host:port] to " + file + ", or set REDLOCK_NODES"
	case len(skipped) > 0:
		return text + "make it readable for this user, or set REDLOCK_NODES"
	}
	return text + "set REDLOCK_NODES=host:port,host:port,host:port, or see redlock --help"
}

// override replaces settings of the config file by flags.
func (a *App) override(s *Settings) {
	given := &a.Nodes.given
	if a.Nodes.set.Changed("prefix") { // to nothing, too
		s.Prefix, s.prefixSource = given.Prefix, "--prefix"
	}
	s.NodeTimeout = cmp.Or(given.NodeTimeout, s.NodeTimeout)
	s.MaxTTL = cmp.Or(given.MaxTTL, s.MaxTTL)
	s.Guard = cmp.Or(given.Guard, s.Guard)
	s.TLS.override(given.TLS)
	maps.DeleteFunc(s.lines, func(name string, _ int) bool { return a.Nodes.set.Changed(name) })
}

// split takes a list apart. It may come from a file of variables: commas, spaces and line ends
// separate elements, and some are empty. Errors give an element's number and not its text, which
// may hold a password.
func split(list string) ([]string, error) {
	elements := elementsOf(list)
	for i, e := range elements {
		if problem := misspelt(e); problem != "" {
			return nil, fmt.Errorf("number %d %s", i+1, problem)
		}
	}
	return elements, nil
}

func elementsOf(list string) []string {
	elements := address.Split(list, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
	return slices.DeleteFunc(elements, func(e string) bool { return e == "" })
}

const quotes = "\"'`“”‘’"

// misspelt says how the name of a node is wrong; "" if nothing is, or if the library has to
// judge a URL.
func misspelt(node string) string {
	first, _ := utf8.DecodeRuneInString(node)
	last, _ := utf8.DecodeLastRuneInString(node)
	switch {
	case strings.ContainsRune(quotes, first):
		return "begins with a quotation mark; give the list without quotes"
	case strings.ContainsRune(quotes, last):
		return "ends with a quotation mark; give the list without quotes"
	case first == '-':
		return "begins with a dash; in a YAML list, align the dashes and put a space after each"
	case strings.Trim(node, "0123456789") == "":
		return "is a bare number; write host:port, without a space after the colon"
	case address.HasScheme(node):
		return ""
	case strings.Contains(node, ";"):
		return "has a semicolon; separate the nodes by commas"
	case strings.Count(node, "[") != strings.Count(node, "]"):
		return "has a single bracket; give the list without brackets"
	}
	if strings.Contains(node, "=") {
		return "is not host:port; REDLOCK_PASSWORD is for the password"
	}
	u, err := url.Parse("redis://" + node)
	if err != nil || u.Hostname() == "" || strings.Trim(u.Path, "/0123456789") != "" {
		return "is not host:port"
	}
	if port, err := strconv.Atoi(u.Port()); u.Port() != "" && (err != nil || port < 1 || port > 65535) {
		return "has no port from 1 to 65535"
	}
	return ""
}

// url completes the name of a node to a URL. The library judges a text that is none; its errors do
// not show it.
func (s Settings) url(node string) (string, error) {
	switch {
	case address.HasScheme(node):
	case s.wanted():
		node = "rediss://" + node
	default:
		node = "redis://" + node
	}
	u, err := url.Parse(node)
	if err != nil {
		return node, nil
	}
	switch _, has := u.User.Password(); {
	case has && s.source == "--nodes":
		return "", errors.New("every user of this machine can read a password on the command line; " +
			"set REDLOCK_PASSWORD, or use a config file")
	case !has && s.Password != "":
		address.SetPassword(u, s.Username, s.Password)
	}
	return u.String(), nil
}

var guards = map[string]redlock.GuardMode{
	"": redlock.GuardAuto, "auto": redlock.GuardAuto, "strict": redlock.GuardStrict, "off": redlock.GuardOff,
	"brief": redlock.GuardBrief,
}

// Open opens a Locker on the nodes.
func (s Settings) Open(opts ...redlock.Option) (*redlock.Locker, error) {
	guard, known := guards[strings.ToLower(s.Guard)]
	if !known {
		return nil, WrongSettings(fmt.Errorf("%s: takes auto, strict, brief or off", s.where("restart-guard")))
	}
	opts = append(opts, redlock.WithKeyPrefix(s.Prefix), redlock.WithRestartGuard(guard))
	if s.NodeTimeout != 0 {
		opts = append(opts, redlock.WithNodeTimeout(s.NodeTimeout))
	}
	if s.MaxTTL != 0 {
		opts = append(opts, redlock.WithMaxTTL(s.MaxTTL))
	}
	if s.wanted() {
		settings, err := s.tlsConfig()
		if err != nil {
			return nil, WrongSettings(err)
		}
		opts = append(opts, redlock.WithTLS(settings))
	}
	l, err := redlock.Open(s.Nodes, opts...)
	if err != nil {
		return nil, WrongSettings(errors.New(s.inWords(err)))
	}
	return l, nil
}

// inWords says an error of the library in the words of the command.
func (s Settings) inWords(err error) string {
	text := strings.TrimPrefix(err.Error(), "redlock: ")
	for i := range s.Nodes {
		text = strings.ReplaceAll(text, fmt.Sprintf("urls[%d]", i), fmt.Sprintf("number %d", i+1))
	}
	about := s.where("nodes")
	for option, flag := range flagOf {
		if rest, found := strings.CutPrefix(text, option+": "); found {
			about, text = flag, rest
			if setting, ok := strings.CutPrefix(flag, "--"); ok {
				about = s.where(setting)
			}
		}
	}
	return fmt.Sprintf("%s: %s", about, text)
}

// flagOf names the flags for options of the library.
var flagOf = map[string]string{
	"WithNodeTimeout": "--node-timeout", "WithMaxTTL": "--max-ttl", "WithKeyPrefix": "--prefix",
	"WithTLS": "the settings for TLS",
}

// Clients makes a client for each node, for other commands than those of locks. The caller closes
// them.
func (s Settings) Clients() ([]*redis.Client, error) {
	options, err := address.Parse(s.Nodes, cmp.Or(s.NodeTimeout, DefaultNodeTimeout))
	if err != nil {
		return nil, WrongSettings(errors.New(s.inWords(err)))
	}
	if s.wanted() {
		settings, err := s.tlsConfig()
		if err == nil {
			err = address.WithTLS(options, settings)
		}
		if err != nil {
			return nil, WrongSettings(err)
		}
	}
	clients := make([]*redis.Client, len(options))
	for i, o := range options {
		clients[i] = redis.NewClient(o)
	}
	return clients, nil
}

// DefaultNodeTimeout is the library's.
const DefaultNodeTimeout = 200 * time.Millisecond
