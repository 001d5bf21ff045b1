package redlock

import (
	"math"
	"math/big"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/redlock-go/redlock/internal/clock"
)

var beginning = time.Now()

// after is the moment at which so much time has passed since the beginning.
func after(d time.Duration) clock.Instant { return afterSleep(d, 0) }

// afterSleep is the same on a machine that was suspended meanwhile, which its monotonic clock has
// not seen.
func afterSleep(monotonic, slept time.Duration) clock.Instant {
	return clock.At(beginning.Add(monotonic), slept)
}

// anyTime draws a reading within two years of the beginning, often near it, with or without a
// suspension.
func anyTime(t *rapid.T, name string) clock.Instant {
	near := rapid.Int64Range(-int64(time.Minute), int64(time.Minute))
	far := rapid.Int64Range(-int64(2*maxTTL), int64(2*maxTTL))
	monotonic := rapid.OneOf(near, far).Draw(t, name+" monotonic")
	slept := rapid.OneOf(rapid.Just(int64(0)), rapid.Int64Range(0, int64(maxTTL))).Draw(t, name+" slept")
	return afterSleep(time.Duration(monotonic), time.Duration(slept))
}

func anyTTL(t *rapid.T) time.Duration {
	return time.Duration(rapid.OneOf(
		rapid.Int64Range(int64(minTTL), int64(time.Minute)),
		rapid.Int64Range(int64(minTTL), int64(maxTTL)),
	).Draw(t, "ttl"))
}

func anyDrift(t *rapid.T) drift {
	return drift{
		factor:   rapid.OneOf(rapid.Just(0.01), rapid.Float64Range(0.01, 1)).Filter(func(f float64) bool { return f < 1 }).Draw(t, "factor"),
		constant: time.Duration(rapid.Int64Range(int64(2*time.Millisecond), int64(time.Hour)).Draw(t, "constant")),
		step:     time.Duration(rapid.Int64Range(0, int64(time.Second)).Draw(t, "step")),
		slew:     rapid.SampledFrom([]float64{0, slewFactor}).Draw(t, "slew"),
	}
}

// A lock ends by Over and tells its validity by Left: a holder must not learn two truths.
func TestAnEndIsOverExactlyWhenNothingIsLeft(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		now, end := anyTime(t, "now"), anyTime(t, "end")
		require.Equal(t, end.Left(now) <= 0, end.Over(now))
	})
}

// exactDrift is max(factor, slew) × ttl + constant + step in rational numbers.
func exactDrift(d drift, ttl time.Duration) *big.Rat {
	product := new(big.Rat).SetFloat64(max(d.factor, d.slew))
	product.Mul(product, new(big.Rat).SetInt64(int64(ttl)))
	return product.Add(product, new(big.Rat).SetInt64(int64(d.constant+d.step)))
}

// grain is what a float64 of that size cannot tell apart: far below a nanosecond for leases of less
// than a month, a few of them for a year.
func grain(ttl time.Duration) *big.Rat { return big.NewRat(int64(ttl), 1<<52) }

func checkLease(t require.TestingT, d drift, ttl time.Duration, start, now clock.Instant) {
	validity := d.Until(start, ttl).Left(now)
	elapsed := now.Since(start)

	exact := new(big.Rat).SetInt64(int64(ttl - elapsed))
	exact.Sub(exact, exactDrift(d, ttl))
	over := new(big.Rat).SetInt64(int64(validity))
	over.Sub(over, exact)
	require.LessOrEqual(t, over.Cmp(grain(ttl)), 0, "validity %v is %v ns above ttl − elapsed − drift", validity, over.FloatString(3))
	least := new(big.Rat).Add(big.NewRat(1, 1), grain(ttl))
	require.LessOrEqual(t, new(big.Rat).Neg(over).Cmp(least), 0, "validity %v is %v ns below ttl − elapsed − drift", validity, over.FloatString(3))
}

func TestValidityNeverExceedsTTLMinusElapsedMinusDrift(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		checkLease(t, anyDrift(t), anyTTL(t), anyTime(t, "start"), anyTime(t, "now"))
	})
}

func TestValidityOfTheDefaultsIsThatOfTheDescription(t *testing.T) {
	d := defaultConfig().drift
	require.Equal(t, clock.Step, d.step)
	d.step = 0
	start := after(0)
	now := after(30 * time.Millisecond)
	require.Equal(t, 10*time.Second-30*time.Millisecond-902*time.Millisecond, d.Until(start, 10*time.Second).Left(now))
	require.Equal(t, 102*time.Millisecond, d.Allowance(10*time.Second))
	require.Equal(t, 2100*time.Microsecond, d.Allowance(10*time.Millisecond))
}

func TestWithDriftNeverTakesLessThanNinePercentOffAValidity(t *testing.T) {
	for factor, want := range map[float64]time.Duration{0.01: 910 * time.Millisecond, 0.05: 910 * time.Millisecond, 0.25: 2510 * time.Millisecond} {
		c, err := newConfig([]Option{WithDrift(factor, 10*time.Millisecond)})
		require.NoError(t, err)
		require.Equal(t, want+clock.Step, c.drift.Margin(10*time.Second), "factor %v", factor)
	}
}

// A node on Windows may expire a key one step of its clock early, and that clock may also be 1 % fast.
func TestTheMarginCoversTheStepOfANodesClockFromATTLOf200ms(t *testing.T) {
	const ttl = 200 * time.Millisecond
	require.Greater(t, defaultConfig().drift.Margin(ttl), ttl/100+time.Second/64)
}

func FuzzLease(f *testing.F) {
	f.Add(int64(10*time.Second), 0.01, int64(2*time.Millisecond), int64(30*time.Millisecond), int64(30*time.Millisecond))
	f.Add(int64(minTTL), 0.5, int64(2*time.Millisecond), int64(0), int64(time.Hour))
	f.Add(int64(maxTTL), 0.999999, int64(2*time.Millisecond), int64(5*time.Second), -int64(time.Hour))
	f.Add(int64(-1), math.NaN(), int64(0), int64(math.MinInt64), int64(math.MaxInt64))
	f.Add(int64(10*time.Second)+999_999, math.Inf(1), int64(math.MaxInt64), int64(0), int64(0))
	f.Fuzz(func(t *testing.T, ttl int64, factor float64, constant, monotonic, slept int64) {
		c, err := newConfig([]Option{WithDrift(factor, time.Duration(constant))})
		if err != nil {
			return
		}
		held, err := c.checkTTL(time.Duration(ttl))
		if err != nil {
			return
		}
		require.LessOrEqual(t, held, time.Duration(ttl))
		start := after(0)
		full := c.drift.Until(start, held).Left(start)
		require.Positive(t, full, "an accepted ttl leaves something to hold")
		require.Less(t, full, held)
		const years = int64(2 * maxTTL)
		checkLease(t, c.drift, held, start, afterSleep(time.Duration(monotonic%years), time.Duration(max(0, slept%years))))
	})
}

func TestTheDriftAllowanceIsRoundedUp(t *testing.T) {
	for _, c := range []struct {
		factor float64
		ttl    time.Duration
		want   time.Duration
	}{
		{0.01, 10_000_000, 100_000},
		{0.01, 10_000_001, 100_001},
		{0.01, 10_000_099, 100_001},
		{0.01, 10_000_100, 100_001},
		{0.5, 10_000_001, 5_000_001},
	} {
		require.Equal(t, c.want, drift{factor: c.factor}.Allowance(c.ttl), "%v of %d ns", c.factor, c.ttl)
	}
}

func TestTheDriftAllowanceGrowsWithTheTTLAndSoDoesWhatItLeaves(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		d := anyDrift(t)
		a, b := wholeMillis(t, anyTTL(t)), wholeMillis(t, anyTTL(t))
		a, b = min(a, b), max(a, b)
		require.LessOrEqual(t, d.Allowance(a), d.Allowance(b))
		require.GreaterOrEqual(t, d.Allowance(a), d.constant)
		const rounding = 8 * time.Nanosecond // of a float64 near maxTTL
		require.LessOrEqual(t, a-d.Allowance(a), b-d.Allowance(b)+rounding)
	})
}

// usualStep is read before TestMain sets the step to 0.
var usualStep = clock.Step

func TestTheStepOfTheClockIsTakenOffEachValidity(t *testing.T) {
	if usualStep == 0 {
		t.Skip("this system's clock does not move in steps")
	}
	clock.Step = usualStep
	defer func() { clock.Step = 0 }()
	c, err := newConfig([]Option{WithDrift(0.02, time.Second)})
	require.NoError(t, err)
	require.Equal(t, time.Second+90*time.Millisecond+15625*time.Microsecond, c.drift.Margin(time.Second))
}

func TestTheTTLForAValidityGivesItAndHardlyMore(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		d := drift{factor: 0.01, constant: 2 * time.Millisecond, step: time.Duration(rapid.Int64Range(0, int64(time.Second)).Draw(t, "step"))}
		d.slew = rapid.SampledFrom([]float64{0, slewFactor}).Draw(t, "slew")
		validity := anyTTL(t)
		ttl := d.TTLFor(validity)
		require.Zero(t, ttl%time.Millisecond)
		given := ttl - d.Margin(ttl)
		require.GreaterOrEqual(t, given, validity-time.Microsecond)
		require.Less(t, given, validity+2*time.Millisecond)
	})
}

// wholeMillis returns what checkTTL makes of a TTL that the defaults allow.
func wholeMillis(t require.TestingT, ttl time.Duration) time.Duration {
	c := defaultConfig()
	whole, err := c.checkTTL(ttl)
	require.NoError(t, err)
	return whole
}

func TestWholeMillisNeverRoundsUpAndLosesLessThanOne(t *testing.T) {
	require.Equal(t, 10*time.Millisecond, wholeMillis(t, 10*time.Millisecond))
	require.Equal(t, 10*time.Millisecond, wholeMillis(t, 10*time.Millisecond+999_999))
	rapid.Check(t, func(t *rapid.T) {
		ttl := anyTTL(t)
		whole := wholeMillis(t, ttl)
		require.Zero(t, whole%time.Millisecond)
		require.Equal(t, ttl.Milliseconds(), whole.Milliseconds())
		require.Less(t, ttl-whole, time.Millisecond)
		require.GreaterOrEqual(t, ttl, whole)
	})
}

func TestATTLIsRoundedDownToWholeMilliseconds(t *testing.T) {
	c := defaultConfig()
	for in, want := range map[time.Duration]time.Duration{
		minTTL:                         minTTL,
		minTTL + 1:                     minTTL,
		minTTL + 999_999:               minTTL,
		1500*time.Millisecond + 10_000: 1500 * time.Millisecond,
		maxTTL:                         maxTTL,
	} {
		got, err := c.checkTTL(in)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}

func TestATTLIsStillAboveTheNodeTimeoutOnceRoundedDown(t *testing.T) {
	c, err := newConfig([]Option{WithNodeTimeout(200*time.Millisecond + 200_000)})
	require.NoError(t, err)
	ttl, err := c.checkTTL(200*time.Millisecond + 500_000)
	if err == nil {
		require.Greater(t, ttl, c.nodeTimeout)
	}
}

func TestTheDefaultsAreThoseOfTheDocumentation(t *testing.T) {
	c, err := newConfig(nil)
	require.NoError(t, err)
	require.Equal(t, drift{0.01, 2 * time.Millisecond, clock.Step, 0.09}, c.drift)
	require.Equal(t, 300*time.Millisecond, c.nodeTimeout)
	require.False(t, c.nodeTimeoutSet)
	require.Equal(t, 50*time.Millisecond, c.backoffBase)
	require.Equal(t, 500*time.Millisecond, c.backoffMax)
	require.Equal(t, 750*time.Millisecond, c.wait)
	require.Empty(t, c.prefix)
	require.Regexp(t, `^\S+:\d+$`, c.owner)
}

func TestAnyTwoQuorumsShareANodeAndAMinorityMayBeDown(t *testing.T) {
	for nodes, quorum := range map[int]int{1: 1, 2: 2, 3: 2, 4: 3, 5: 3, 6: 4, 7: 4, 8: 5, 9: 5} {
		require.Equal(t, quorum, majority(nodes), "%d nodes", nodes)
	}
	for nodes := 1; nodes < 100; nodes++ {
		require.Greater(t, 2*majority(nodes), nodes)
		require.LessOrEqual(t, majority(nodes), nodes-(nodes-1)/2)
	}
}
