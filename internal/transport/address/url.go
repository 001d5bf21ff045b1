package address

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// schemes maps the schemes of URLs to the names that go-redis has for them.
var schemes = map[string]string{"redis": "redis", "rediss": "rediss", "valkey": "redis", "valkeys": "rediss",
	"unix": "unix"}

// parse returns the node that a URL names. It checks all parameters, but applies only those listed in [effective].
func parse(raw string) (Node, error) {
	raw, isMarked, err := CutMark(raw)
	if err != nil {
		return Node{}, err
	}
	scheme, _, _ := strings.Cut(strings.ToLower(raw), ":")
	plainScheme, k := splitScheme(scheme)
	u, err := url.Parse(raw)
	if err != nil || u.Scheme == "" {
		return Node{}, k.malformed()
	}
	u.Scheme = plainScheme
	parameters := parametersOf(u.RawQuery)
	cutsPassword := k == sentinelSet && strings.Contains(raw, "#")
	mayMisreadPassword := cutsPassword || endsPasswordLate(u, parameters)
	if !plainPlace(u) || mayMisreadPassword {
		return Node{}, k.malformed()
	}
	if strayPassword.MatchString(u.Path) {
		return Node{}, errors.New("the path seems to include a password; the form is " + k.form())
	}
	if err := k.checkAddressCount(parameters); err != nil {
		return Node{}, err
	}
	u.RawQuery, err = k.effectiveQuery(parameters, u.Scheme)
	if err != nil {
		return Node{}, err
	}
	lacksPort := u.Host != "" && u.Port() == ""
	if k == sentinelSet && lacksPort {
		u.Host += ":26379"
	}
	n, err := k.read(u.String())
	switch {
	case err != nil:
		return Node{}, k.malformed()
	case strings.ContainsFunc(n.ClientName, func(r rune) bool { return r < '!' || r > '~' }):
		return Node{}, errors.New("client_name has a space or another character that servers refuse; take printable ASCII")
	}
	n.LastGate = isMarked
	return n, checkSet(u, n)
}

// plainPlace reports whether the address in a URL is unambiguous. If a password has special characters, the parser
// may take a piece of it for the host. This piece would be looked up, and shown with every failure of the node.
func plainPlace(u *url.URL) bool {
	if u.Scheme == "" || u.Opaque != "" { // go-redis would take "redis:6379" for localhost
		return false
	}
	host, port := u.Hostname(), u.Port()
	if port != "" && !isPort(port) {
		return false
	}
	if strings.HasPrefix(u.Host, "[") {
		_, err := netip.ParseAddr(host)
		return err == nil
	}
	return !strings.ContainsFunc(host, func(r rune) bool { return !fitsHostName(r) })
}

func isPort(text string) bool {
	n, err := strconv.ParseUint(text, 10, 16)
	return err == nil && n != 0
}

func fitsHostName(r rune) bool {
	return unicode.IsLetter(r) || unicode.IsDigit(r) || strings.ContainsRune("-._", r)
}

// endsPasswordLate reports whether an @ follows the host. Then a password may have a /, ? or # that is not encoded,
// and its pieces would pass for the host, the path or parameters.
func endsPasswordLate(u *url.URL, parameters []parameter) bool {
	if u.User == nil && u.Host == "" { // no password has begun, as in unix:///run/redis@1.sock
		return false
	}
	return strings.Contains(u.EscapedPath()+u.Fragment, "@") || slices.ContainsFunc(parameters, func(p parameter) bool {
		return p.name != "client_name" && strings.Contains(p.text, "@")
	})
}

type parameter struct {
	text string // name=value, as it is written in the URL
	name string // the name without its URL escapes; "" if they are invalid
}

// parametersOf keeps the order and the invalid parts of a query, which url.ParseQuery does not.
func parametersOf(query string) (parameters []parameter) {
	for text := range strings.FieldsFuncSeq(query, func(r rune) bool { return r == '&' }) {
		name, _, _ := strings.Cut(text, "=")
		name, _ = url.QueryUnescape(name)
		parameters = append(parameters, parameter{text: text, name: name})
	}
	return parameters
}

// effective lists the parameters that apply to the connections of locks, if the kind of URL has them. The others tune
// pools, timeouts, retries, the protocol and the use of replicas for an application's own client.
//
// It is not the list of valid parameters, because go-redis decides that ([kind.knows]). A new form of address must also
// pass internal/config/nodes.go and cmd/redlock/internal/cli/nodes.go, which parse addresses again.
var effective = []string{
	"master_name", "addr", "username", "password", "db", "client_name", "skip_verify",
	"auth_empty_password", "sentinel_auth_empty_password", "tls_verify_node_host",
}

// strayPassword matches a password parameter inside a path or another value, where errors or the server would show the password.
var strayPassword = regexp.MustCompile(`(?i)(pass|password|passwd|pwd)=`)

// swallowsParameter reports whether the value of p includes another parameter, after a wrong separator.
func (p parameter) swallowsParameter() bool {
	_, value, _ := strings.Cut(p.text, "=")
	value, _ = url.QueryUnescape(value)
	_, afterQuestionMark, _ := strings.Cut(value, "?")
	switch p.name {
	case "master_name":
		return strayPassword.MatchString(value) || strings.Contains(afterQuestionMark, "=")
	case "client_name", "username":
		return strayPassword.MatchString(value)
	}
	return false
}

// effectiveQuery checks all parameters and returns those that have an effect. It reports only the first fault,
// because whatever follows ?password= may be the rest of that password.
func (k kind) effectiveQuery(parameters []parameter, scheme string) (string, error) {
	var kept []string
	afterPassword := false
	for i, p := range parameters {
		isRepeated := slices.ContainsFunc(parameters[i+1:], func(later parameter) bool { return later.name == p.name })
		switch {
		case !k.knows(p.name):
			return "", k.unknownParameter(p, i+1, afterPassword)
		case isRepeated && p.name != "addr": // skip p, because the last parameter of a name counts
		case !k.takes(p.text):
			return "", fmt.Errorf("parameter %s has an invalid value; correct it", p.name)
		case p.swallowsParameter():
			return "", fmt.Errorf("the value of %s includes another parameter; "+
				"put ? only before the first parameter, and & before the others", p.name)
		case p.name == "skip_verify" && scheme != "rediss":
			return "", fmt.Errorf("parameter skip_verify needs TLS; use rediss%s://, or remove it", k)
		case slices.Contains(effective, p.name):
			kept = append(kept, p.text)
		}
		afterPassword = afterPassword || p.name == "password"
	}
	return strings.Join(kept, "&"), nil
}

// knows reports whether name is a valid parameter for this kind of URL.
func (k kind) knows(name string) bool {
	return k.takes(url.QueryEscape(name)+"=") || k != server && name == "addr"
}

// takes reports whether go-redis accepts a query. It does not return the error, which might quote a password.
func (k kind) takes(query string) bool {
	if _, err := url.ParseQuery(query); err != nil { // go-redis would silently ignore a malformed parameter
		return false
	}
	_, err := k.read("rediss://host?" + query)
	return err == nil
}

// nameAndValue matches parameters whose name is safe to show in an error, like ssl_cert_reqs=none or connectTimeout=5. It does
// not match what may be a password: a lone word, or a generated secret with digits, random capitals or padding.
var nameAndValue = regexp.MustCompile(
	`^([A-Z]{1,12}|[A-Z]?[a-z]{1,16})([_.-][a-zA-Z]{1,16}|[A-Z][a-z]{1,16}){0,4}=[^=]`)

func (k kind) unknownParameter(p parameter, number int, afterPassword bool) error {
	what := p.name + " is unknown"
	if afterPassword || !nameAndValue.MatchString(p.text) {
		what = fmt.Sprintf("number %d is unknown, and not shown because it may be a password", number)
	}
	return fmt.Errorf("parameter %s; leave it out unless it chooses the server, the database, TLS, the login or a prefix, "+
		"which belong in the form %s", what, k.form())
}

// isHostAndPort reports whether raw is an address as go-redis takes it. A bare name is not, because it may be a part of
// a password that was cut at a comma.
func isHostAndPort(raw string) bool {
	host, port, err := net.SplitHostPort(raw)
	return err == nil && host != "" && isPort(port) && isPlainAddr(raw)
}
