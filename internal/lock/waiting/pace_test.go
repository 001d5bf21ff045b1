package waiting

import (
	"context"
	"math"
	"math/big"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/redlock-go/redlock/internal/clock"
)

const longest = 366 * 24 * time.Hour // of all settings

var (
	beginning = time.Now()
	almostOne = math.Nextafter(1, 0)
)

// after is the moment at which so much time has passed since the beginning.
func after(d time.Duration) clock.Instant { return clock.At(beginning.Add(d), 0) }

// checkBackoff compares with random × min(most, base × 2ⁿ) in whole and rational numbers.
func checkBackoff(t require.TestingT, base, most time.Duration, n int, random float64) {
	ceiling := big.NewInt(int64(most))
	if n < 63 {
		if grown := new(big.Int).Lsh(big.NewInt(int64(base)), uint(n)); grown.Cmp(ceiling) < 0 {
			ceiling = grown
		}
	}
	delay := Backoff(base, most, n, random)
	require.GreaterOrEqual(t, delay, time.Duration(0))
	require.Less(t, int64(delay), ceiling.Int64(), "retry %d of base %v, most %v", n, base, most)

	exact := new(big.Rat).SetFloat64(random)
	exact.Mul(exact, new(big.Rat).SetInt(ceiling))
	short := exact.Sub(exact, new(big.Rat).SetInt64(int64(delay)))
	tolerance := new(big.Rat).Add(big.NewRat(1, 1), big.NewRat(int64(most), 1<<52)) // of a float64
	require.LessOrEqual(t, short.Abs(short).Cmp(tolerance), 0, "retry %d of base %v, most %v: %v for %v", n, base, most, delay, random)
}

func TestBackoffIsARandomPartOfTheDoubledBaseWithinTheLimit(t *testing.T) {
	for n, want := range []time.Duration{50, 100, 200, 400, 500, 500, 500} {
		want *= time.Millisecond
		require.InDelta(t, want, Backoff(50*time.Millisecond, 500*time.Millisecond, n, almostOne), 1, "retry %d", n)
		require.InDelta(t, want/2, Backoff(50*time.Millisecond, 500*time.Millisecond, n, 0.5), 1, "retry %d", n)
		require.Zero(t, Backoff(50*time.Millisecond, 500*time.Millisecond, n, 0))
	}
	checkBackoff(t, 1_000_001, 2_000_003, 1, almostOne)
	checkBackoff(t, time.Millisecond, longest, 32, almostOne)
	rapid.Check(t, func(t *rapid.T) {
		most := rapid.Int64Range(int64(time.Millisecond), int64(longest)).Draw(t, "most")
		base := rapid.Int64Range(int64(time.Millisecond), most).Draw(t, "base")
		n := rapid.OneOf(rapid.IntRange(0, 70), rapid.IntMin(0)).Draw(t, "n")
		random := rapid.OneOf(rapid.Just(almostOne), rapid.Float64Range(0, almostOne)).Draw(t, "random")
		checkBackoff(t, time.Duration(base), time.Duration(most), n, random)
	})
}

func FuzzBackoff(f *testing.F) {
	f.Add(int64(50*time.Millisecond), int64(500*time.Millisecond), 3, 0.5)
	f.Add(int64(time.Millisecond), int64(time.Millisecond), math.MaxInt, almostOne)
	f.Add(int64(time.Millisecond), int64(longest), 32, almostOne)
	f.Add(int64(1_000_001), int64(2_000_003), 1, almostOne)
	f.Fuzz(func(t *testing.T, base, most int64, n int, random float64) {
		if base >= int64(time.Millisecond) && base <= most && most <= int64(longest) && n >= 0 && random >= 0 && random < 1 {
			checkBackoff(t, time.Duration(base), time.Duration(most), n, random)
		}
	})
}

// waited is what became of one bounded wait.
type waited struct {
	attempts int           // after the first
	last     time.Duration // when the last of them was, from the beginning
	unused   time.Duration // what was left when it was over
	rests    int           // delays longer than what was left, shortened to fit
}

// playOut runs p until it is over. Every attempt takes as long as took says, and wants the delay that
// wanted gives.
func playOut(t require.TestingT, p *Pace, took, wanted func() time.Duration, random func() float64) (w waited) {
	now := after(0)
	for {
		now = now.Add(took())
		left := max(0, p.end.Left(now))
		full := wanted()
		delay, over := p.Fit(full, now, random())
		if over {
			require.Equal(t, left+p.slack, delay, "what is left at the end is waited for")
			w.unused = left
			again, stillOver := p.Fit(wanted(), now.Add(delay), random())
			require.True(t, stillOver, "over once is over for good")
			require.Equal(t, p.slack, again)
			return w
		}
		require.GreaterOrEqual(t, delay, time.Duration(0))
		require.Less(t, delay, left, "an attempt after the end")
		if delay != full {
			w.rests++
		}
		now = now.Add(delay)
		w.attempts++
		w.last = now.Since(after(0))
		require.Less(t, w.attempts, 1_000_000, "no end")
	}
}

func TestEveryDelayOfAPaceEndsWithinItsBoundWithOneLastAttemptBeforeItIsOver(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		ms := func(name string, least, most int64) time.Duration {
			return time.Duration(rapid.Int64Range(least*int64(time.Millisecond), most*int64(time.Millisecond)).Draw(t, name))
		}
		wait := ms("wait", 1, 1500)
		p := &Pace{most: ms("most", 1, 2000), bounded: true, end: after(wait), slack: rapid.SampledFrom([]time.Duration{0, time.Second}).Draw(t, "slack")}
		took := func() time.Duration { return ms("took", 1, 50) }
		wanted := func() time.Duration { return ms("wanted", 0, 1000) }
		random := func() float64 { return rapid.Float64Range(0, almostOne).Draw(t, "random") }

		w := playOut(t, p, took, wanted, random)
		require.LessOrEqual(t, w.rests, 1, "what is left is drawn from only once")
		if w.attempts > 0 {
			require.Less(t, w.last, wait)
		}
		if w.unused > 0 {
			require.Equal(t, 1, w.rests, "gave up with time left and without a last attempt")
		}
	})
}

func TestAPaceWhoseFirstDelayIsTooLongStillTriesOnceMore(t *testing.T) {
	p := &Pace{most: time.Second, bounded: true, end: after(4 * time.Second)}
	delay, _ := p.Fit(time.Minute, after(0), 0.5)
	require.Equal(t, 3500*time.Millisecond, delay, "within the last back-off, even after a long sleep")

	p = &Pace{most: time.Second, bounded: true, end: after(100 * time.Millisecond)}
	delay, over := p.Fit(time.Second, after(0), 0.53)
	require.False(t, over)
	require.Equal(t, 53*time.Millisecond, delay, "a random moment of the 100 ms that are left")
	delay, over = p.Fit(time.Second, after(60*time.Millisecond), 0.5)
	require.True(t, over)
	require.Equal(t, 40*time.Millisecond, delay)
}

func TestAPaceIsOverAtOnceWhenNothingIsLeft(t *testing.T) {
	for _, now := range []clock.Instant{
		after(time.Second),
		after(2 * time.Second),
		clock.At(beginning.Add(time.Millisecond), time.Hour), // suspended meanwhile
	} {
		p := &Pace{bounded: true, end: after(time.Second), slack: time.Minute}
		delay, over := p.Fit(time.Millisecond, now, 0.5)
		require.True(t, over)
		require.Equal(t, time.Minute, delay)
	}
}

func TestAnUnboundedPaceIsNeverOver(t *testing.T) {
	delay, over := new(Pace).Fit(time.Minute, after(time.Hour), 0.5)
	require.False(t, over)
	require.Equal(t, time.Minute, delay)
}

func TestTheWaitIsBoundedByTheEarlierOfCtxAndWait(t *testing.T) {
	const none = time.Duration(-1)
	for name, c := range map[string]struct {
		limit    time.Duration
		asked    bool
		deadline time.Duration
		want     time.Duration
		byCtx    bool
	}{
		"nothing said":                          {750 * time.Millisecond, false, none, 750 * time.Millisecond, false},
		"a deadline alone overrides the limit":  {750 * time.Millisecond, false, 10 * time.Second, 10 * time.Second, true},
		"a deadline sooner than the limit":      {750 * time.Millisecond, false, time.Millisecond, time.Millisecond, true},
		"a limit that was asked for":            {3 * time.Second, true, none, 3 * time.Second, false},
		"… before the deadline":                 {3 * time.Second, true, 10 * time.Second, 3 * time.Second, false},
		"… after the deadline":                  {30 * time.Second, true, 10 * time.Second, 10 * time.Second, true},
		"no limit was asked for":                {0, true, none, none, false},
		"… beside a deadline":                   {0, true, 10 * time.Second, 10 * time.Second, true},
		"no limit is the default":               {0, false, none, none, false},
		"… beside a deadline, without a choice": {0, false, time.Second, time.Second, true},
		"the deadline has passed":               {750 * time.Millisecond, false, -time.Minute, -time.Minute, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx := context.Background()
				if c.deadline != none {
					var cancel context.CancelFunc
					ctx, cancel = context.WithDeadline(ctx, time.Now().Add(c.deadline))
					defer cancel()
				}
				begin := after(0)
				p := NewPace(ctx, begin, c.limit, c.asked, 1, 1)
				require.Equal(t, c.want != none, p.bounded)
				if p.bounded {
					require.Equal(t, c.want, p.end.Since(begin))
				}
				require.Equal(t, c.byCtx, p.slack > 0, "only ctx may still end the last sleep")
			})
		})
	}
}

// Retries after split votes must wait even if a coarse clock, as on Windows, shows no elapsed time.
func TestTheDelayAfterALostAttemptFollowsItsReason(t *testing.T) {
	const base, most = 50 * time.Millisecond, 500 * time.Millisecond
	refused := Loss{Held: true, Gated: true, Refused: true}
	ending := func(left time.Duration, listed bool) Loss {
		l := refused
		l.Timed, l.Left, l.Listed = true, left, listed
		return l
	}
	listed := refused
	listed.Listed = true
	elsewhere := Loss{Held: true, Gated: true, Elapsed: time.Millisecond}
	outage := Loss{}

	p := Pace{base: base, most: most, restarted: after(0)}
	next := func(l Loss) time.Duration { return p.backoff(l, after(0), almostOne) }
	near := func(want, got time.Duration) { t.Helper(); require.InDelta(t, want, got, 2) }
	require.Zero(t, next(Loss{Held: true}), "from a first attempt on to the gate")
	near(most, next(listed))
	near(most/2, p.backoff(listed, after(0), 0))
	near(2*most, p.backoff(listed, after(4*most), almostOne))
	near(8*most, p.backoff(listed, after(time.Hour), almostOne))
	near(most, next(ending(time.Minute, true)))
	near(102*time.Millisecond, next(ending(100*time.Millisecond, true)))
	near(expiryGrain, next(ending(0, true)))

	p.Restart(after(0))
	for _, want := range []time.Duration{base, 2 * base, 4 * base, 8 * base, most, most} { // nobody would wake it
		near(want, next(ending(time.Minute, false)))
	}
	near(time.Millisecond, next(elsewhere))
	near(2*time.Millisecond, next(elsewhere))
	near(base, next(outage))
	near(2*base, next(outage))
	near(time.Millisecond, next(elsewhere))
	near(base, next(ending(time.Minute, false)))
	for range 70 {
		require.LessOrEqual(t, next(elsewhere), most)
	}
	near(most, next(elsewhere))

	p.Restart(after(0))
	unseen := elsewhere
	unseen.Elapsed = 0 // by a clock that stood still meanwhile
	near(time.Millisecond, next(unseen))
	near(2*time.Millisecond, next(unseen))
}

func TestThePollBehindAForeignHolderFollowsTheTimeItHasHeld(t *testing.T) {
	for _, c := range []struct {
		seen        time.Duration
		least, most time.Duration
	}{
		{0, 10, 10}, {20, 10, 10}, {40, 10, 15}, {80, 10, 30}, {200, 25, 75}, {400, 50, 100}, {3_600_000, 50, 100}, {math.MaxInt64 / 1_000_000, 50, 100},
	} {
		require.Equal(t, c.least*time.Millisecond, foreignPoll(c.seen*time.Millisecond, 0), "%d ms", c.seen)
		require.InDelta(t, c.most*time.Millisecond, foreignPoll(c.seen*time.Millisecond, almostOne), 2, "%d ms", c.seen)
	}
	for hold := 10 * time.Millisecond; hold < time.Hour; hold *= 2 {
		polls, at := 0, time.Duration(0)
		for ; at < hold; polls++ {
			at += foreignPoll(at, 0.5)
		}
		require.LessOrEqual(t, at-hold, max(hold/4, foreignLeast))
		require.LessOrEqual(t, polls, 20+int(hold/foreignMost))
	}
}

// anyLoss draws an attempt that was lost, whatever the nodes said.
func anyLoss(t *rapid.T) Loss {
	bit := rapid.Bool()
	l := Loss{
		Held: bit.Draw(t, "held"), Gated: bit.Draw(t, "gated"), Refused: bit.Draw(t, "refused"), Listed: bit.Draw(t, "listed"),
		Deaf: bit.Draw(t, "deaf"), Timed: bit.Draw(t, "timed"), Foreign: NotForeign,
		Left:    time.Duration(rapid.OneOf(rapid.Int64Min(0), rapid.Just(int64(0))).Draw(t, "left")),
		Elapsed: time.Duration(rapid.Int64Range(0, int64(time.Second)).Draw(t, "elapsed")),
	}
	l.Left = min(l.Left, 1<<62)
	if bit.Draw(t, "foreign") {
		l.Foreign = time.Duration(rapid.Int64Min(0).Draw(t, "seen"))
	}
	return l
}

func checkPaceEnds(t *rapid.T) {
	wait := time.Duration(rapid.Int64Range(1, int64(3*time.Second)).Draw(t, "wait"))
	slack := rapid.SampledFrom([]time.Duration{0, time.Second}).Draw(t, "slack")
	begin := after(0)
	now := begin
	p := &Pace{base: 50 * time.Millisecond, most: 500 * time.Millisecond, bounded: true, end: begin.Add(wait), slack: slack}
	fair := rapid.Bool().Draw(t, "fair dice")
	random := func() float64 {
		if !fair {
			return 0
		}
		return rapid.Float64Range(0, almostOne).Draw(t, "random")
	}
	for attempts := 1; ; attempts++ {
		require.Less(t, now.Since(begin), wait+time.Nanosecond, "an attempt after the end")
		took := time.Duration(rapid.Int64Range(0, int64(5*time.Millisecond)).Draw(t, "took"))
		now = now.Add(took)
		l := Loss{Held: true, Foreign: NotForeign}
		if attempts > 1 {
			l = anyLoss(t)
			l.Gated = true // as all but the first
		}
		delay, over := p.Fit(p.Delay(l, now, random), now, random())
		require.GreaterOrEqual(t, delay, time.Duration(0))
		if over {
			require.LessOrEqual(t, now.Add(delay).Since(begin), wait+took+slack)
			return
		}
		now = now.Add(delay)
		require.LessOrEqual(t, attempts, 10+5*int(wait/time.Millisecond), "it spins")
	}
}

// TestTheWaitingEndsByItsLimitWhateverANodeAnswers is about the delays. The node timeout limits each attempt.
func TestTheWaitingEndsByItsLimitWhateverANodeAnswers(t *testing.T) { rapid.Check(t, checkPaceEnds) }

func FuzzTheWaitingEndsByItsLimit(f *testing.F) { f.Fuzz(rapid.MakeFuzz(checkPaceEnds)) }

func TestLimitMovesBackWhenALaterBeginIsTakenBack(t *testing.T) {
	begin := clock.At(time.Now(), 0)
	p := NewPace(context.Background(), begin, time.Second, true, time.Millisecond, time.Second)
	require.True(t, p.CountFrom(begin.Add(2*time.Second)))
	require.Equal(t, 3*time.Second, p.Rest(begin))
	require.False(t, p.CountFrom(clock.Instant{}))
	require.Equal(t, time.Second, p.Rest(begin))
}
