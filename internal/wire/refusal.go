package wire

import (
	"errors"
	"regexp"
	"strings"
)

var (
	// passingCause matches the errors that depend on the state of a server or of a login.
	passingCause = regexp.MustCompile(
		`^(BUSY|CLUSTERDOWN|LOADING|MASTERDOWN|MISCONF|NOAUTH|OOM|TRYAGAIN|WRONGPASS|max number of clients)\b`)

	// writeCause matches the errors of a server that still answers reads.
	writeCause = regexp.MustCompile(`^(MISCONF|NOREPLICAS|OOM)\b`)

	// keyCause matches the errors that depend on the key of a command.
	keyCause = regexp.MustCompile(`^(WRONGTYPE|CROSSSLOT|TRYAGAIN|FENCEFULL)\b|permissions to access|can't access`)

	// aclCause matches the refusals of an ACL.
	aclCause = regexp.MustCompile(`(?i)\bNOPERM\b|ACL failure in script|the user executing the script can't`)

	// deniedKey matches those refusals of an ACL that are about a key, and not about a channel or a database.
	deniedKey = regexp.MustCompile(`(permissions to|can't) access (a key|the '.*' key|(at least )?one of the keys)`)

	// argumentCause matches the errors of a server that knows a command, but not its arguments.
	argumentCause = regexp.MustCompile(`(?i)section|subcommand|wrong number of arguments|syntax error`)

	// lastingCause matches the wording with which servers, scripts and proxies refuse a command for what it is.
	lastingCause = regexp.MustCompile(`(?i)` + strings.Join([]string{
		`^NOPERM\b`, `ACL failure in script`, `the user executing the script can't`,
		`(unknown|unsupported|invalid) (\w+ )?(command|subcommand|section)`,
		`disabled`, `not (support|allow|enabled|implemented)`, `command.* not available`,
		`wrong number of arguments`, `syntax error`,
	}, "|"))
)

// IsLasting reports whether err is a reply that the command will get for as long as the server and the user's rights
// stay as they are. Any other error may pass, also one that is not known here.
func IsLasting(err error) bool { return replyMatches(err, lastingCause) && !IsPassing(err) }

// IsPassing reports whether err is a reply that is known to pass.
func IsPassing(err error) bool { return replyMatches(err, passingCause) }

// RefusesWrites reports whether err is a reply that a command which only reads would not get.
func RefusesWrites(err error) bool { return replyMatches(err, writeCause) }

func replyMatches(err error, cause *regexp.Regexp) bool {
	reply, _ := errors.AsType[serverError](err)
	return IsReply(err) && cause.MatchString(causeIn(reply.Error()))
}

// DeniesKey reports whether err says that the user may run a command, but not with this key.
func DeniesKey(err error) bool {
	return answers(err, "noperm") && strings.Contains(err.Error(), "permissions to access")
}

// DeniesCommand reports whether err says that the user may not run a command, whatever its key.
func DeniesCommand(err error) bool { return replyMatches(err, aclCause) && !IsAboutKey(err) }

// LacksInfo reports whether err, the answer to a question who a node is, says in any wording that INFO is renamed or turned off.
// That is not so if the server only lacks a section, as miniredis does.
func LacksInfo(err error) bool {
	return IsLasting(err) && !IsAboutKey(err) && !replyMatches(err, argumentCause)
}

// CrossesSlots reports whether err says that the keys of a command lie in different slots.
func CrossesSlots(err error) bool { return answers(err, "crossslot") }

// WasDeniedUnrun reports whether the server has refused a command for its key before any part of it ran.
func WasDeniedUnrun(err error) bool {
	return DeniesKey(err) && !strings.Contains(err.Error(), "script")
}

// IsAboutKey reports whether err is a reply that the same command with another key need not get.
func IsAboutKey(err error) bool { return replyMatches(err, keyCause) }
