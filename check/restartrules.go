package check

import (
	"cmp"
	"fmt"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/phrase"
	"github.com/redlock-go/redlock/internal/wire"
)

// These rules are about restarts, and about the votes that the guard withholds.

func (s *survey) noRunID(f *facts) remark {
	if f.Err != nil || !f.hidesRun() || f.seen.Barred != "" || f.sameAnswer() != "" {
		return remark{}
	}
	const fact = "does not report a run_id, so restarts and duplicate addresses go unnoticed"
	advice := "use a server that reports one in INFO, such as Redis, Valkey or Memurai"
	switch {
	case f.info != nil:
		advice = cmp.Or(ifDenied(f.info, "allow INFO"), "INFO ended with: "+cleanError(f.info))
	case f.RunID != unknown:
		advice = clean(f.seen.Unguarded)
	}
	if f.isDurable() {
		return warning(fact+"; %s", advice)
	}
	return critical(fact+", and it is not known to fsync every write: "+
		"after a restart it may grant a lock that is still held; %s", advice)
}

// hidesRun reports whether the guard lacks the node's run_id. In a cluster it does so even if one primary tells its own.
func (f *facts) hidesRun() bool { return f.RunID == unknown || f.seen.Unguarded != "" }

func (s *survey) noUptime(f *facts) remark {
	if f.hidesRun() || f.Uptime >= 0 || s.GuardOff {
		return remark{}
	}
	return warning("tells its run_id but not its uptime, so every new client takes it for just started, and ignores its " +
		"vote for a TTL: use a server whose INFO has uptime_in_seconds")
}

// isDurable reports whether a node is known to keep every write through a power cut.
func (f *facts) isDurable() bool { return f.Persistence == fsyncAlways && !f.pausesFsync }

func (s *survey) forgetsOnRestart(f *facts) remark {
	fact := "loses keys in a restart because it does not fsync every write"
	advice := "appendonly yes with appendfsync always"
	if f.pausesFsync {
		fact += " (" + noFsyncOnRewrite + " is on)"
		advice += " and " + noFsyncOnRewrite + " no"
	}
	advice += ", which slows every write; turn appendonly on with CONFIG SET before you put it in the config file, or a restart drops all data"
	switch {
	case f.Persistence == unknown || f.isDurable():
		return remark{}
	case s.GuardOff:
		return critical("%s, and %v ignores that: use %v, or %s", fact, phrase.GuardOff, phrase.GuardAuto, advice)
	}
	return info("%s; the restart guard handles this", fact)
}

// voteWithheld is about votes withheld by the restart guard, except those of young nodes.
func (s *survey) voteWithheld(f *facts) remark {
	switch {
	case f.seen.Barred != "":
		return critical("%s", oneLine(f.seen.Barred, 1000))
	case f.seen.RanAhead >= 0 && f.seen.RanAhead < max(youngAge, s.MaxTTL):
		return warning("its clock ran ahead %v ago, so keys may have expired early: "+
			"it keeps its vote; correct its clock (chrony: maxslewrate 1000), "+
			"unless a TTL was changed by hand", clock.Rounded(f.seen.RanAhead))
	}
	return remark{}
}

func (s *survey) missesFlushes(f *facts) remark {
	const fact = "does not tell of a flush, so after FLUSHDB or FLUSHALL a holder goes on until its next renewal: "
	switch why := f.seen.Untracked; {
	case why == nil || f.Err != nil:
		return remark{}
	case wire.DeniesCommand(why):
		return warning(fact + "add +client|tracking to the rights of its user, and restart the clients")
	default:
		return info(fact+"%s", oneLine(why.Error(), 300))
	}
}

// youngAge is the uptime below which a node is reported. WithMaxTTL can raise it.
const youngAge = time.Minute

// age returns how long ago a node started. young reports whether this was recent.
func (s *survey) age(f *facts) (age time.Duration, young bool) {
	age = f.Uptime
	if f.seen.Restarted >= 0 && (age < 0 || f.seen.Restarted < age) {
		age = f.seen.Restarted
	}
	return age, age >= 0 && age < max(youngAge, s.MaxTTL)
}

func (s *survey) restartedRecently(f *facts) remark {
	age, young := s.age(f)
	if !young {
		return remark{}
	}
	all := s.count(func(f *facts) bool { _, young := s.age(f); return young }) == len(s.nodes)
	what, weigh := "was started %v ago: ", warning
	if f.seen.Restarted >= 0 {
		what = "restarted %v ago, while this process ran: "
	}
	if all {
		weigh = info
	}
	return weigh(what+s.guardsAnswer(f), clock.Rounded(age))
}

// guardsAnswer says whether a young node votes, and why.
func (s *survey) guardsAnswer(f *facts) string {
	switch {
	case f.loading || answered(f.set, "LOADING"):
		return "it is still loading its data, and cannot vote before it has finished; check again then"
	case s.GuardOff:
		return fmt.Sprintf("it votes (%v), even if it lost keys that are held", phrase.GuardOff)
	case f.seen.Barred != "":
		return "it has no vote, for the reason that vote-withheld gives"
	case s.GuardBrief:
		return fmt.Sprintf("it votes after 2s (%v), which holders have to restore their keys", phrase.GuardBrief)
	}
	return fmt.Sprintf("it has no vote until it has run for one TTL (or %v), unless it is declared intact; "+
		"that ends by itself, but find out why it restarted unless it is new", phrase.MaxTTL)
}
