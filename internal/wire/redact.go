package wire

import (
	"errors"
	"fmt"
	"net"
	"regexp"
	"strings"
)

// A server may quote the arguments of AUTH or HELLO, escaped or cut short, and a client may hide its
// password from us. Searching for the password is therefore not enough: of an error that may answer a
// login, only wording that is known in advance is kept.

const omitted = "[text omitted: it may quote credentials]"

// knownCommand matches the quoted name of a command that can be the first to fail on a connection.
const knownCommand = "['`\"](auth|hello|select|client|client\\|setname|subscribe|ping|scan|get|mget)['`\"]"

var (
	// knownWording matches the start of an error for as long as it is fixed text.
	knownWording = regexp.MustCompile(`(?i)^(ERR\b ?)?(` + strings.Join([]string{
		`WRONGPASS( invalid user name or password( or user is disabled)?)?`,
		`NOAUTH( Authentication required| HELLO must be called with the client already authenticated)?`,
		`invalid password`,
		`Client sent AUTH, but no password is set`,
		`AUTH <password> called without any password configured for the default user` +
			`(\. Are you sure your configuration is correct\?)?`,
		`This instance has cluster support disabled`,
		`CLUSTERDOWN( The cluster is down| Hash slot not served)?`,
		"unknown command .cluster., with args beginning with: .(slots|shards).,? ?",
		`(unknown|unsupported) command( ` + knownCommand + `)?`,
		`wrong number of arguments for ` + knownCommand + ` command`,
		`Protocol error(: unauthenticated (multi)?bulk length)?`,
		`DB index is out of range|invalid DB index|SELECT is not allowed in cluster mode`,
		`max number of clients( \+ cluster connections)?( reached)?`,
		`LOADING( (Redis|Valkey) is loading the dataset in memory)?`,
		`BUSY( (Redis|Valkey) is busy running a script)?`,
		`DENIED( (Redis is |Valkey is )?running in protected mode)?`,
		`value is not an integer or out of range`,
		`redis: nil`, // go-redis passes this off as a server's error
		`ASK|CLUSTERDOWN|MASTERDOWN|MISCONF|MOVED|NOPERM|NOPROTO|NOREPLICAS|NOSCRIPT|OOM|READONLY|TRYAGAIN`,
	}, "|") + `)?\.?`)

	aboutLogin = regexp.MustCompile("WRONGPASS|NOAUTH|(?i)[ '`\"[](auth|hello)[ '`\"]|" +
		` (password|credentials?|authentication)[ :=]`)

	// beforeQuote matches other errors up to where they quote a server: those of parsers, and those that
	// have taken over the text of a refused login, as for a Sentinel.
	beforeQuote = regexp.MustCompile("(?i)command ['`\"]?(auth|hello)\\b['`\"]?|" +
		`redis: (can't parse|invalid reply|unsupported pubsub message)|strconv\.\w+: parsing|` + ErrProtocol.Error())

	namedUser = regexp.MustCompile(`User \S+ has no permissions`)

	// loginInAddress matches an error that quotes an address with a login. The path of a socket may have an @ of its own.
	loginInAddress = regexp.MustCompile(`(?im)((^|: )(address|lookup) ` + inAddress + `|(redis|valkey)s?://\S*)` + endOfLogin +
		`|\bdial ` + inAddress + `(:[^ ]` + inAddress + `@|(pass|password|passwd|pwd)=)`)
)

const (
	inAddress  = `([^:]|:\S)*:?` // package net ends an address with a colon and a space
	endOfLogin = `(@|(pass|password|passwd|pwd)=)`
)

// errLoginInAddress is a net.Error like those that it replaces, so that no hook is blamed for it.
var errLoginInAddress error = &net.AddrError{Err: "cannot dial the address, which is not shown because it seems to " +
	"include a login (go-redis takes host:port there; read a URL with redis.ParseURL)"}

// MayHoldLogin reports whether an address from the options of a client must not be shown.
func MayHoldLogin(addr string) bool { return strings.ContainsAny(addr, "@=") }

// RedactReply returns the text of a server's error to any command, without what it tells of the login.
func RedactReply(text string) string {
	text = namedUser.ReplaceAllString(text, "this user has no permissions")
	// A search for leaked passwords may take this wording for one.
	text = strings.Replace(text, "username-password pair", "user name or password", 1)
	quotesKey := strings.Contains(text, "no permissions to access") // a key may have any name
	if aboutLogin.MatchString(text) && !quotesKey {
		return cutAfter(knownWording, text)
	}
	return text
}

// Redact makes an error safe to show if it may stem from a login, as any error of a go-redis client
// may. It returns err itself if there is nothing to omit, and otherwise an error that does not wrap it.
func Redact(err error) error {
	if err == nil {
		return nil
	}
	if u, ok := err.(*Unreached); ok {
		return &Unreached{Redact(u.Err)}
	}
	if reply, ok := errors.AsType[serverError](err); ok {
		text := RedactReply(reply.Error())
		if !hasPrefix(text, "NOPERM") { // a login needs no rights
			text = cutAfter(knownWording, text)
		}
		if text != reply.Error() {
			return Error(text)
		}
		if err.Error() == reply.Error() {
			return err
		}
		if before, after, _ := strings.Cut(err.Error(), text); strings.Contains(after, "\n") {
			err = fmt.Errorf("%s%w", before, reply) // errors.Join may have added other replies
		}
	}
	if loginInAddress.MatchString(err.Error()) {
		return errLoginInAddress
	}
	if text := cutAfter(beforeQuote, err.Error()); text != err.Error() {
		return errors.New(text)
	}
	return err
}

func cutAfter(keep *regexp.Regexp, text string) string {
	match := keep.FindStringIndex(text)
	if match == nil || match[1] == len(text) {
		return text
	}
	return strings.TrimSpace(strings.TrimSpace(text[:match[1]]) + " " + omitted)
}
