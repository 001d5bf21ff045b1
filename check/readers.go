package check

import (
	"cmp"

	"github.com/redlock-go/redlock/internal/wire"
)

// readerSuffix turns the probe key into that of the shared lock.
const readerSuffix = ":shared"

// readerTrial is the life of one reader on a node. Its commands are sent together with the first ones of the
// probe key, because another round trip could make a slow node miss the time limit of a check.
type readerTrial struct {
	checkup *checkup
	share   wire.Share
	asked   []func() Answer // each waits for the answer to one command; empty if readers are not tried
	gone    bool            // no release is owed: nothing was sent, or the node has run each command once
}

// tryReader sends the commands of a reader of key, and tries the rights by which it learns of waiting writers.
func (c *checkup) tryReader(key string) *readerTrial {
	r := &readerTrial{checkup: c, gone: true}
	if c.settings.ShareScript.SHA == "" {
		return r
	}
	r.share = wire.Share{Script: c.settings.ShareScript, Key: key, Token: wire.ReaderToken(wire.NewToken("redlock-check"))}
	r.gone = false
	r.asked = []func() Answer{
		c.put(r.share.AcquireArgs(probeTTL, wire.Listing{})...),
		c.put(r.share.RenewArgs(probeTTL, wire.Resets)...),
		c.put(r.share.ReleaseArgs(false)...),
		c.put("zrange", wire.ListName(key), 0, 0),
		c.put("zscore", wire.ListName(key), "nobody"),
		c.put("pexpire", wire.ReservationName(key, 0), wire.ReservationTTL.Milliseconds()), // the key does not exist
		c.put("del", key), c.put("del", wire.ReadersName(key)), // in case the release is refused
	}
	return r
}

func (r *readerTrial) await() error {
	if len(r.asked) == 0 {
		return nil
	}
	answers := make([]Answer, len(r.asked))
	repeated := false
	for i, awaitAnswer := range r.asked {
		answers[i] = awaitAnswer()
		if err := answers[i].lost(); err != nil {
			return err
		}
		repeated = repeated || answers[i].Repeated
	}
	acquire, renewal, release := answers[0], answers[1], answers[2]
	zrange, zscore, pexpire := answers[3], answers[4], answers[5]
	f := &r.checkup.facts
	f.turns = cmp.Or(zrange.Err, zscore.Err, pexpire.Err)
	if repeated { // the commands may have run in any order, so only an error means anything
		f.reader = cmp.Or(acquire.Err, renewal.Err, release.Err)
		return nil
	}
	const script = "the share script"
	f.reader = cmp.Or(
		outcome(acquire, script, func(v wire.Value) wire.Result { return wire.ReadAcquire(v, 1) }),
		outcome(renewal, script, wire.ReadRenewal),
		outcome(release, script, wire.ReadRelease),
	)
	r.gone = true
	return nil
}

// cleanUp owes the node the release of a reader that it may still have, or may yet store.
func (r *readerTrial) cleanUp() {
	if !r.gone {
		r.checkup.Owe(r.share.Key, r.share.Token, probeTTL)
	}
}

// noSharedLocks is about what only readers need. It is for information, because most users have no readers.
func (s *survey) noSharedLocks(f *facts) remark {
	const otherwise = "plain locks still work"
	switch {
	case cmp.Or(f.set, f.renewal, f.release) != nil: // other rules tell
	case denialIn(f.reader) == keyDenied:
		return info("shared locks do not work there, because the node's user may not use %s; %s; allow keys like ~%s",
			wire.ReadersName("key"), otherwise, wire.ReadersName(s.Prefix+"*"))
	case denialIn(f.reader) != allowed:
		return info("shared locks do not work there, because %s (%s); %s; readers need %s on %s",
			barred("a command of the share script", f.reader), replyText(f.reader), otherwise,
			wire.ReaderCommands, wire.ReadersName("key"))
	case f.reader != nil:
		return info("shared locks do not work there: a reader's command ended with: %s; %s",
			cleanError(f.reader), otherwise)
	case f.turns != nil:
		advice := "; allow ZRANGE and ZSCORE on " + wire.ListName("key") + ", and PEXPIRE on " + wire.ReservationName("key", 0)
		return info("shared locks work there, but readers may keep a waiting writer out (%s)%s",
			replyText(f.turns), ifDenied(f.turns, advice))
	}
	return remark{}
}
