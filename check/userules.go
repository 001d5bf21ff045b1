package check

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/phrase"
	"github.com/redlock-go/redlock/internal/wire"
)

// These rules are about the rights of the node's user, and about the node's time and keys.

// sameAnswer returns the node's answer if all steps of the probe got the same one, else "".
func (f *facts) sameAnswer() string {
	if f.set == nil {
		return ""
	}
	for _, err := range []error{f.renewal, f.release, f.publish} {
		if err == nil || replyText(err) != replyText(f.set) {
			return ""
		}
	}
	return replyText(f.set)
}

func (s *survey) noKeyPermission(f *facts) remark {
	if f.sameAnswer() != "" {
		return remark{}
	}
	if wire.DeniesDatabase(f.set) {
		return critical("no locks can be acquired there: %s", cleanError(f.set))
	}
	switch denialIn(f.set) {
	case commandDenied:
		return critical("%s (%s): no locks can be acquired there; docs/nodes.md lists the commands that locks need",
			barred("SET", f.set), replyText(f.set))
	case keyDenied:
		return warning("the node's user may not write the key that was tried, so the rest could not be checked; "+
			"if your own keys are allowed, give the check alone a %v that the user may write", phrase.KeyPrefix)
	}
	return remark{}
}

// unfit returns the reason if the locker reaches a node but does not use it. It is nil for any
// other error.
func (f *facts) unfit() error {
	_, unreached := errors.AsType[*wire.Unreached](f.Err) // it wants a password
	if unfit, ok := errors.AsType[*wire.Unfit](f.Err); ok && !unreached {
		return unfit
	}
	return nil
}

func (s *survey) noScriptPermission(f *facts) remark {
	if f.sameAnswer() != "" || f.isSentinel() || wire.DeniesDatabase(f.set) {
		return remark{}
	}
	if why := f.unfit(); why != nil {
		return critical("%s", cleanError(why))
	}
	for _, step := range []struct {
		what string
		err  error
	}{
		{"a command of the renew script", f.renewal}, {"a command of the release script", f.release},
	} {
		if denialIn(step.err) == commandDenied || answered(step.err, "NOSCRIPT") {
			return critical("%s (%s): locks cannot be renewed or released there; "+
				"they need EVAL, EVALSHA, and GET, SET, DEL, EXISTS, PTTL, PEXPIRE",
				barred(step.what, step.err), replyText(step.err))
		}
	}
	return remark{}
}

// barred says why a command cannot be used, as far as the node's answer tells.
func barred(command string, err error) string {
	if strings.Contains(strings.ToLower(replyText(err)), "unknown ") {
		return "the node lacks " + command + ", or has renamed it"
	}
	return "the node's user may not run " + command
}

// noPermissionBeside is about the keys of fences and permits, about what waiters need to take turns, and about moving slots.
func (s *survey) noPermissionBeside(f *facts) remark {
	pattern := "~{" + s.Prefix + "*"
	var missing string
	switch {
	case f.sameAnswer() != "":
		return remark{}
	case s.Fencing && denialIn(f.fence) == keyDenied:
		return critical("the node's user may not use {key}%s, where fences are stored: "+
			"no locks can be acquired there; allow keys like %s", wire.FenceSuffix, pattern)
	case denialIn(f.set) != allowed:
		return remark{}
	case denialIn(f.waiters) == keyDenied:
		missing = fmt.Sprintf("the node's user may not use {key}%s, the waiting lists: "+
			"waiting callers are not woken and retry; allow keys like %s", wire.ListSuffix, pattern)
	default:
		missing = together(s.noReservations(f), f.noArrivalTimes())
	}
	if wire.DeniesCommand(f.asking) && !strings.Contains(replyText(f.asking), "'eval'") { // without EVAL, ASKING was not tried
		missing = together(wire.ErrNoAsking.Error(), missing)
	}
	if missing == "" { // only for information, because most users have neither permits nor fences
		return info("%s", f.noPermitsOrFences(pattern))
	}
	return warning("%s", together(missing, f.noPermitsOrFences(pattern)))
}

// together joins the texts that are not empty.
func together(texts ...string) string {
	return strings.Join(slices.DeleteFunc(texts, func(text string) bool { return text == "" }), "; also, ")
}

// noPermitsOrFences describes missing rights to the keys of permits and fences. It returns "" if none is missing.
func (f *facts) noPermitsOrFences(pattern string) string {
	var kinds []string
	if denialIn(f.permit) == keyDenied {
		kinds = append(kinds, "permits")
	}
	if denialIn(f.fence) == keyDenied {
		kinds = append(kinds, "fences")
	}
	if kinds == nil {
		return ""
	}
	return strings.Join(kinds, " and ") + " do not work there, because the node's user may not use their keys; " +
		"if you need them, allow keys like " + pattern
}

// noReservations describes a missing right to the key under which a gate keeps a plain lock for the next waiter. It
// returns "" if none is missing.
func (s *survey) noReservations(f *facts) string {
	var verb string
	switch read, write := denialIn(f.getReservation) == keyDenied, denialIn(f.setReservation) == keyDenied; {
	case read && write:
		verb = "use"
	case read:
		verb = "read"
	case write:
		verb = "write"
	default:
		return ""
	}
	return fmt.Sprintf("the node's user may not %s %s, which reserves a released key for the next waiter: "+
		"locks work, but waiting callers may be served out of order; allow keys like ~%s",
		verb, wire.ReservationName("key", 0), wire.ReservationName(s.Prefix+"*", 0))
}

// noArrivalTimes describes a refusal of TIME, by which a gate sorts its waiting lists. It returns "" if there was none.
func (f *facts) noArrivalTimes() string {
	if denialIn(f.time) != commandDenied {
		return ""
	}
	return barred("TIME", f.time) + ": locks work, but waiting callers are put in order by their own clocks; allow TIME"
}

func (s *survey) noPublishPermission(f *facts) remark {
	if f.waking != nil && f.publish == nil && f.set == nil && denialIn(f.waiters) != keyDenied {
		return warning("waiting callers cannot be woken there, so they poll: %s", cleanError(f.waking))
	}
	command, err := "PUBLISH", f.publish
	if err == nil {
		command, err = "SUBSCRIBE", f.subscribe
	}
	if err == nil || f.sameAnswer() != "" || answered(err, "OOM") { // a full Redis 8.8 refuses SUBSCRIBE too
		return remark{}
	}
	return warning("waiting callers cannot be woken there (%s: %s), so they poll%s", command, replyText(err),
		ifDenied(err, "; allow PUBLISH and SUBSCRIBE on the channels redlock/*"))
}

// ifDenied returns advice about rights if err says that a right or a command is missing, and otherwise "".
func ifDenied(err error, advice string) string {
	if denialIn(err) == allowed {
		return ""
	}
	return advice
}

// probeFailed is about failures that no other rule explains.
func (s *survey) probeFailed(f *facts) remark {
	if s.replica(f).text != "" || f.isClusterMember() {
		return remark{}
	}
	if same := f.sameAnswer(); same != "" {
		return critical("no locks can be acquired there now: every command ended with: %s", cleanError(f.set))
	}
	for _, step := range []struct {
		what string
		err  error
	}{
		{"SET", f.set},
		{"the renew script", f.renewal}, {"the release script", f.release},
	} {
		switch {
		case step.err == nil || denialIn(step.err) != allowed || answered(step.err, "NOSCRIPT"):
		case f.set != nil && (step.err == errMissing || step.err == errHealed): // as it must be
		case f.set == nil && f.expiry.isBroken(s.Allowance):
		default:
			return critical("no locks can be acquired there now: %s ended with: %s", step.what, cleanError(step.err))
		}
	}
	return remark{}
}

// isBroken reports whether a node dropped the probe key before its TTL, or would keep it longer.
func (e expiry) isBroken(allowance func(ttl time.Duration) time.Duration) bool {
	left := wire.Millis(e.millis)
	return e.known && (e.millis == -1 || left > probeTTL || left < probeTTL-e.within-allowance(probeTTL))
}

func (s *survey) noExpiryPrecision(f *facts) remark {
	const advice = "keys do not expire when they should, so locks can be lost early or block for long; " +
		"use Redis, Valkey or Memurai"
	switch e := f.expiry; {
	case !e.isBroken(s.Allowance):
		return remark{}
	case e.millis == -1:
		return critical("a key set for %v has no expiry: %s", probeTTL, advice)
	case e.millis < 0:
		return critical("a key set for %v was gone after %v at most: %s", probeTTL, clock.Rounded(e.within), advice)
	default:
		return critical("a key set for %v had %d ms left after %v at most: %s", probeTTL, e.millis,
			clock.Rounded(e.within), advice)
	}
}

// clockTolerance is the allowed difference between two clocks, beside the error of measuring.
const clockTolerance = time.Second

func (f *facts) isOff() bool {
	return f.ClockError >= 0 && f.ClockOffset.Abs() > f.ClockError+clockTolerance
}

// withClocks returns the nodes whose clocks are known.
func (s *survey) withClocks() []facts {
	return slices.DeleteFunc(slices.Clone(s.nodes), func(f facts) bool { return f.ClockError < 0 })
}

// allOff reports whether all known clocks are off by about the same. It needs at least two clocks.
func (s *survey) allOff() bool {
	known := s.withClocks()
	if len(known) < 2 || s.count((*facts).isOff) < len(known) {
		return false
	}
	byOffset := func(a, b facts) int { return cmp.Compare(a.ClockOffset, b.ClockOffset) }
	least, most := slices.MinFunc(known, byOffset), slices.MaxFunc(known, byOffset)
	return most.ClockOffset-least.ClockOffset <= clockTolerance+most.ClockError+least.ClockError
}

const clockAdvice = "if it is corrected too quickly, locks end early or late; " +
	"run a time service that corrects it slowly (chrony: maxslewrate 1000)"

func (s *survey) clockOffsetOfAll() remark {
	if !s.allOff() {
		return remark{}
	}
	return warning("all nodes are %s this machine's clock by about the same, "+
		"so this clock is probably wrong: %s", aheadOrBehind(&s.withClocks()[0]), clockAdvice)
}

func (s *survey) clockOffset(f *facts) remark {
	if !f.isOff() || s.allOff() {
		return remark{}
	}
	return warning("its clock is %s this machine's, give or take %v: %s", aheadOrBehind(f),
		clock.Rounded(f.ClockError), clockAdvice)
}

func aheadOrBehind(f *facts) string {
	d := clock.Rounded(f.ClockOffset.Abs()).String()
	if f.ClockOffset < 0 {
		return d + " behind"
	}
	return d + " ahead of"
}

func (s *survey) slowForTimeout(f *facts) remark {
	what, took, remedy := "round trip", f.RoundTrip, "a nearer node"
	if f.Persistence == fsyncAlways && f.fastestWrite > 2*f.RoundTrip { // the disk takes longer than the network
		what, took, remedy = "fastest write", f.fastestWrite, "a faster disk, for which appendfsync always waits"
	}
	if took <= s.NodeTimeout/10 {
		return remark{}
	}
	return warning("its %s of %v is above a tenth of the node timeout (%v), "+
		"so under load its vote may come too late: use %s or more, or %s",
		what, clock.Rounded(took), phrase.Duration(s.NodeTimeout), phrase.Set(phrase.NodeTimeout, clock.Rounded(10*took)), remedy)
}

func (s *survey) distantNode(f *facts) remark {
	isMuchNearer := func(other *facts) bool {
		return other.Err == nil && other.RoundTrip >= 0 && 3*other.RoundTrip+5*time.Millisecond < f.RoundTrip
	}
	if f.Err != nil || f.LastGate || s.count(isMuchNearer) < s.Quorum {
		return remark{}
	}
	return info("its round trip of %v is far above that of a quorum, which slows the keys whose waiting lists it keeps; "+
		"if it is far away and not just busy, give every client ?gate=last on this address "+
		"and on no nearer one (%vsee docs/nodes.md#a-distant-node)", clock.Rounded(f.RoundTrip), phrase.NewTakesNoMark)
}
