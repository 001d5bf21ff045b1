package redlock

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/jobretry"
	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/phrase"
)

// Scheduled makes TryDo or TryAcquire run a job on one of the instances that start it at about the same time.
// That needs starts at a time of day. Tickers and "@every" start at different times on each instance, so use Lead for those.
//
// minHold is as for [MinHold], and keeps an instance that starts late from repeating the job. Make it a third
// longer than the difference between the instances' start times, and shorter than the interval between runs.
// maxHold is as for [MaxHold], and ends a job that hangs. Make it longer than any normal run, even if that
// exceeds the interval, because starts during a run are skipped. Zero turns either off.
//
// [ErrHeld] then means that another instance runs the job or has run it, so it is the only error to ignore. Any other
// holder of the key is taken for the job, so give the job a key of its own. The call does not wait for a running job.
//
// In an outage the call [retries] for at most a quarter of minHold. If it gets neither the key nor a sign of the job, the
// job may have run nowhere, and the error is an [ErrNotAcquired] that gives the reason. If that is another library's lock,
// errors.As finds the refusal. Some faults can [repeat or skip a job]. Without a minHold, the call does not retry, and waits
// for servers that have just started as TryAcquire does.
//
// MinHold, MaxHold, Shared, Permits, Reentrant and several keys are refused beside this option. Calls that wait, and
// Resume, refuse it.
//
// [retries]: https://github.com/redlock-go/redlock/blob/main/docs/limits.md#scheduled-jobs
// [repeat or skip a job]: https://github.com/redlock-go/redlock/blob/main/docs/limits.md#scheduled-jobs
func Scheduled(minHold, maxHold time.Duration) AcquireOption {
	return func(c *acquireConfig) { c.scheduled, c.minHold, c.maxHold = true, minHold, maxHold }
}

const (
	retryPause = 250 * time.Millisecond

	// Each other job that is retrying adds up to pausePerJob, so that a Locker makes about 1,000 retries a second however
	// many jobs an outage has held up. Otherwise they would keep making each other time out.
	pausePerJob = 2 * time.Millisecond

	// In this last part of a job's time, nothing is added to its pauses, so that they cannot cost it the last retry.
	lastRetries = 2 * time.Second
)

var errScheduledWaits = errors.New("redlock: Scheduled: a call that waits would run the job on every instance in turn; " +
	"use TryDo or TryAcquire")

// checkScheduled refuses the options that a scheduled job cannot have. longest is the largest minHold.
func (c *acquireConfig) checkScheduled(keys int, ttl, longest time.Duration) error {
	switch {
	case c.minSet || c.holdSet:
		return errors.New("redlock: Scheduled: it sets MinHold and MaxHold itself; leave those out")
	case c.shared:
		return errors.New("redlock: Scheduled: with Shared, every instance would run the job")
	case c.permits != 1:
		return errors.New("redlock: Scheduled: with Permits, several instances would run the job")
	case c.reentrant:
		return errors.New("redlock: Scheduled: with Reentrant, the holds of an outer call would apply")
	case c.resumes:
		return errors.New("redlock: Scheduled: Resume does not start a job; pass MinHold and MaxHold")
	case keys > 1:
		return errors.New("redlock: Scheduled: a job has one key; lock the others inside the job")
	case c.minHold != 0 && (c.minHold < time.Millisecond || c.minHold > longest):
		return fmt.Errorf("redlock: Scheduled: minHold %v is neither 0 nor within 1ms … %v", c.minHold, limitInWords(longest))
	case c.maxHold != 0:
		return checkMaxHold("Scheduled: maxHold", c.maxHold, ttl)
	}
	return nil
}

func (l *Locker) tryScheduled(ctx context.Context, q *request) (*Lock, error) {
	if q.job != nil {
		q.retriedAfter = q.job.Late
		defer func() { q.job.Late = q.retriedAfter }()
	}
	k, err := l.retryJob(ctx, q)
	if done := l.observer.trace.ScheduledDone; done != nil {
		done(ctx, ScheduledInfo{Key: q.keys[0], Err: err})
	}
	return k, err
}

// retryJob repeats tryOnce until it has the lock, has seen a run of the job, or is out of time.
func (l *Locker) retryJob(ctx context.Context, q *request) (*Lock, error) {
	begin, limit := l.nodes.Now().Add(-q.retriedAfter), jobretry.Limit(q.minHold, 0)
	left := func() time.Duration {
		now := l.nodes.Now()
		if pause := l.nodes.QuorumIn(q.forGuard(), now); pause > 0 {
			limit = max(limit, jobretry.Limit(q.minHold, now.Since(begin)+pause))
		}
		return limit - now.Since(begin)
	}
	k, err := l.tryOnce(ctx, q)
	retry, err := l.judgeAttempt(ctx, q, err, begin.Add(limit))
	if retry {
		l.retrying.Add(1)
		defer l.retrying.Add(-1)
	}
	for retry {
		l.advisers.AnnouncePause(q.forAdvisers(), left()) // a server that was down at first is young once it is up
		// The time is checked after the pause too, because timers stand still while the machine is suspended.
		if l.nodes.Sleep(ctx, l.pauseBeforeRetry(ctx, q, left())) != nil || left() <= 0 {
			return nil, l.lastJobError(ctx, q, err)
		}
		q.retriedAfter = l.nodes.Now().Since(begin)
		limited, cancel := context.WithTimeout(ctx, left())
		var failure error
		k, failure = l.tryOnce(limited, q)
		isCutOff := failure != nil && limited.Err() != nil // then it does not tell the reason
		cancel()
		if !isCutOff {
			retry, err = l.judgeAttempt(ctx, q, failure, begin.Add(limit))
		}
	}
	return k, err
}

// jobStart has the readings of the clock and of the pulse's TotalDelay at the start of a call.
type jobStart struct {
	at      clock.Instant
	delayed time.Duration
}

// allowForWait adjusts the hold of a call that has waited for votes since begin. A hold that began late would also refuse
// the next run of the work, so it counts from the start of a call that does not wait for a holder.
func (l *Locker) allowForWait(q *request, begin clock.Instant, wasPause bool) {
	switch now := l.nodes.Now(); {
	case q.began == nil:
	case wasPause && q.holdFollowsPause:
		*q.began = jobStart{at: now, delayed: l.nodes.Pulse.TotalDelay()}
	case wasPause, q.retriedAfter > 0: // after a brief wait, a first attempt keeps its hold, because a later instance may wait as long
		q.retriedAfter += now.Since(begin)
	}
}

// These say by how much the ends of one pause can differ between machines. Each Sentinel dates a failover by when it has heard of
// it. Sentinels exchange news every 2 s, and one that is busy can miss an exchange.
const (
	pauseSpread    = 2 * time.Second
	sentinelSpread = 5 * time.Second
)

// coverPauseEnd lengthens a hold that nobody has chosen, if another machine with the same tick may still be waiting out a pause.
func (l *Locker) coverPauseEnd(q *request) {
	now, spread := l.nodes.Now(), pauseSpread
	if slices.ContainsFunc(l.nodes.All(), func(n *nodeset.Node) bool { return n.Sentinels != nil }) {
		spread = sentinelSpread
	}
	if end, ok := l.nodes.QuorumAt(q.forGuard(), now, true); ok && now.Since(end) < spread {
		q.minHold = max(q.minHold, time.Second+spread)
	}
}

// refuseLateStart fails a won round if the job may have run on another instance whose hold is over by now. Like a retry,
// a first attempt gets a quarter of the hold. It may take longer only while it waits for the nodes, as it then does on
// every instance, but not because this process is busy. After a wait under GuardBrief, the hold ends later too.
func (l *Locker) refuseLateStart(q *request, grants lease.Grants) *lease.Failure {
	took, delayed := l.nodes.Now().Since(q.began.at), l.nodes.Pulse.TotalDelay()-q.began.delayed
	if took <= q.minHold/4 || delayed <= l.nodes.Pulse.Allow(l.nodes.Timeout()) {
		return nil
	}
	return grants.Overrule(fmt.Errorf("granted after %v in a busy process, so a hold of %v may have ended meanwhile",
		clock.Rounded(took), phrase.Duration(q.minHold)))
}

func (l *Locker) pauseBeforeRetry(ctx context.Context, q *request, left time.Duration) time.Duration {
	spare := left - lastRetries
	if deadline, ok := ctx.Deadline(); ok {
		untilDeadline := time.Until(deadline)
		spare = min(spare, untilDeadline-lastRetries, untilDeadline/4) // the job needs time for its work too
	}
	spread := min(time.Duration(l.retrying.Load()-1)*pausePerJob, max(0, spare))
	return min(retryPause+time.Duration(l.nodes.Chance.Float64(q.owner)*float64(spread)), left)
}

// judgeAttempt reports whether an attempt of a job should be repeated, and returns the job's error if it is not. end is
// when the time for retries is over.
func (l *Locker) judgeAttempt(ctx context.Context, q *request, err error, end clock.Instant) (retry bool, _ error) {
	switch {
	case isFinal(err):
		return false, err
	case errors.Is(err, ErrNoQuorum):
		return l.explainOutage(ctx, q, err)
	case !errors.Is(err, ErrHeld), errors.Is(err, jobretry.ErrHasRun):
		return false, err
	case q.job != nil:
		return q.job.IsOutage(err), err
	}
	return l.explainRefusal(ctx, q, err, end)
}

// lastJobError adds to the error of a job's last complete attempt why there are no more, unless time has simply run out.
func (l *Locker) lastJobError(ctx context.Context, q *request, err error) error {
	if ended := l.nodes.Err(ctx); ended != nil && !errors.Is(err, ended) {
		return fmt.Errorf("%w; no more retries: %w", err, ended)
	}
	if q.minHold > 0 && l.nodes.QuorumIn(q.forGuard(), l.nodes.Now()) > 0 {
		return fmt.Errorf("%w; no more retries: a job waits for that pause only within a quarter of its hold", err)
	}
	return err
}
