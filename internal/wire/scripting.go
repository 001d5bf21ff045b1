package wire

import (
	"fmt"
	"regexp"

	"github.com/redlock-go/redlock/internal/phrase"
)

// Scripting is the way in which a server gets its scripts.
type Scripting uint8

const (
	Loaded     Scripting = iota // by SCRIPT LOAD, if only by that of another user
	EvalFirst                   // by EVAL with the first call; later calls use EVALSHA
	EvalAlways                  // by EVAL with each call
)

// ByEval turns a call of the script by EVALSHA into one by EVAL.
func (s Script) ByEval(args []any) []any { return append([]any{"eval", s.Body}, args[2:]...) }

// ScriptingOf returns how to call scripts on a server, or an Unfit if there is no way. load and trial
// are the server's errors to SCRIPT LOAD and to an EVALSHA after it. eval tries EVAL, and is called
// only if the others are not enough.
func ScriptingOf(load, trial error, eval func() error) (Scripting, error) {
	if answers(trial, "noauth") { // the server may hang up at the next command
		why := Explain(&Unreached{trial})
		return 0, &Unfit{Text: why.Error(), Err: why}
	}
	useless := refuses(trial) || answers(trial, "noscript")
	if !useless && (load == nil || trial != nil && !refuses(load)) { // all is well, or the server is busy
		return Loaded, nil
	}
	switch err := eval(); {
	case err != nil && !IsReply(err):
		return 0, err
	case !refuses(err) && refuses(trial):
		return EvalAlways, nil
	case !refuses(err):
		return EvalFirst, nil
	case !useless:
		return Loaded, nil
	case isTurnedOff(err):
		return 0, unfit("has scripts turned off, so no lock could be released there; turn them on "+
			"(Garnet: --lua --lua-transaction-mode)", err)
	case answers(err, "noperm"):
		return 0, unfit("its user may not call scripts, so no lock could be released there; "+
			"allow EVAL and EVALSHA", err)
	default:
		return 0, unfit("knows no scripts, so no lock could be released there; "+
			"if it is a Sentinel, write redis+sentinel://host:port?master_name=NAME (rediss+ for TLS)"+phrase.OrFailoverClient.Error(), err)
	}
}

// Barred reports whether err says that the server lacks a command, or the user the right to it.
func Barred(err error) bool {
	return answers(err, "noperm") || answers(err, "unknown command") || answers(err, "unsupported command")
}

// turnedOff matches the wording of servers and proxies that know a command, but do not run it.
var turnedOff = regexp.MustCompile(`(?i)^ERR .*(disabled|not (support|allow|enabled|available))`)

func isTurnedOff(err error) bool { return IsReply(err) && turnedOff.MatchString(err.Error()) }

// refuses reports whether err says that scripts may not be called. A server checks the right to a key only after that
// to the command.
func refuses(err error) bool { return !DeniesKey(err) && (Barred(err) || isTurnedOff(err)) }

func unfit(text string, err error) error {
	return &Unfit{Text: fmt.Sprintf("%s (%.100s)", text, err), Err: err}
}
