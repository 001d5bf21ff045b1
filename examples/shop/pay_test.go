package main

import (
	"context"
	"errors"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestTheCommentOfDoShowsTheSwitchThatIsTested(t *testing.T) {
	answerIn := func(file string) string {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		plain := strings.NewReplacer("\r", "", "//\t", "").Replace(string(text))
		function := regexp.MustCompile(`(?s)\nfunc answer\(.*?\n}\n`).FindString(plain)
		require.NotEmpty(t, function, file)
		return function
	}
	require.Equal(t, answerIn("main.go"), answerIn("../../do.go"))
}

// purchase is one order, as the bank and the customer see it.
type purchase struct {
	takes    time.Duration // until the bank confirms a charge
	charges  int
	paid     bool  // the bank has confirmed a charge
	readErr  error // of IsPaid
	warnings int   // answers that said that it may have been charged
	statuses []int
}

func (p *purchase) IsPaid(context.Context, string) (bool, error) { return p.paid, p.readErr }

// Charge takes the money at once, but marks the order paid only when the bank confirms it.
func (p *purchase) Charge(ctx context.Context, _ string) error {
	p.charges++
	select {
	case <-time.After(p.takes):
		p.paid = true
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// submit is a client that retries after every failure.
func (p *purchase) submit(ctx context.Context, locker *redlock.Locker, order string) {
	for range 10 {
		status, text := answer(pay(ctx, locker, p, "of "+order, order))
		p.statuses = append(p.statuses, status)
		if status == 200 {
			return
		}
		if strings.HasPrefix(text, "may have been charged") {
			p.warnings++
		}
		p.takes = time.Second
		time.Sleep(15 * time.Second)
	}
}

func TestSimultaneousRequestsChargeAnOrderOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 3)
		p := purchase{takes: 300 * time.Millisecond} // less than the other request waits
		var statuses [2]int
		var requests sync.WaitGroup
		for i := range statuses {
			locker := nodes.Locker()
			requests.Go(func() { statuses[i], _ = answer(pay(t.Context(), locker, &p, "anna", "4711")) })
		}
		requests.Wait()
		require.Equal(t, [2]int{200, 200}, statuses)
		require.Equal(t, 1, p.charges)
	})
}

func TestAClientThatHangsUpAndAsksAgainIsChargedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locker, p := redlocktest.Nodes(t, 3).Locker(), purchase{takes: time.Second}
		hangsUp, cancel := context.WithTimeout(t.Context(), p.takes/2)
		defer cancel()
		_ = pay(hangsUp, locker, &p, "anna", "4711") // nobody reads the answer
		require.NoError(t, pay(t.Context(), locker, &p, "anna", "4711"))
		require.Equal(t, 1, p.charges)
	})
}

func TestTheHandlerChargesNothingIfItCannotReadTheOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := purchase{readErr: errors.New("the database is down")}
		_, text := answer(pay(t.Context(), redlocktest.Nodes(t, 3).Locker(), &p, "anna", "4711"))
		require.Equal(t, "failed", text)
		require.Zero(t, p.charges)
	})
}

func TestNoOrderIsChargedTwiceWithoutAWarning(t *testing.T) {
	t.Parallel()
	const s = time.Second
	for _, c := range []struct {
		silent            string
		work, from, until time.Duration // the orders arrive after 1 s
		first             int           // the status of the first answer
		charges           int
	}{
		{"at the acquire", s, s / 2, 3 * s, 503, 1},
		{"for less than the TTL", 8*s + s/2, 2 * s, 9*s + s/4, 200, 1}, // the first renewals fail
		{"for longer than the TTL", 21 * s, 2 * s, 25 * s, 500, 2},
		{"at the release", 2 * s, 2 * s, 5 * s, 200, 1},
	} {
		t.Run(c.silent, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes := redlocktest.Nodes(t, 3)
				locker := nodes.Locker()
				time.AfterFunc(c.from, nodes.Hang)
				time.AfterFunc(c.until, nodes.Resume)
				time.Sleep(s)
				orders := slices.Repeat([]purchase{{takes: c.work}}, long.Size(100, 1000))
				var clients sync.WaitGroup
				for i := range orders {
					clients.Go(func() { orders[i].submit(t.Context(), locker, strconv.Itoa(i)) })
				}
				clients.Wait()
				for i, p := range orders {
					require.Equal(t, 1+p.warnings, p.charges, "order %d: %v", i, p.statuses)
					require.Equal(t, c.charges, p.charges, "order %d: %v", i, p.statuses)
					require.Equal(t, c.first, p.statuses[0], "order %d", i)
					require.Contains(t, p.statuses, 200, "order %d", i)
				}
			})
		})
	}
}

func TestTheHandlerChargesNothingWithoutTheLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 3)
		_, err := nodes.Locker().TryAcquire(t.Context(), "lock:account:anna", time.Minute)
		require.NoError(t, err)
		var p purchase
		locker := nodes.Locker()
		status, _ := answer(pay(t.Context(), locker, &p, "anna", "1"))
		require.Equal(t, 409, status)
		require.NoError(t, locker.Close())
		_, text := answer(pay(t.Context(), locker, &p, "anna", "2"))
		require.Equal(t, "failed", text)
		require.Zero(t, p.charges)
	})
}

func TestAClientThatHangsUpDuringAPauseIsNotCharged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 3)
		nodes.RestartEmpty()
		locker, p := nodes.Locker(), purchase{takes: time.Second}
		request, hangUp := context.WithCancel(t.Context()) // a request's context has no deadline
		time.AfterFunc(2*time.Second, hangUp)
		require.Error(t, pay(request, locker, &p, "anna", "4711"))
		require.Zero(t, p.charges)

		require.NoError(t, pay(t.Context(), locker, &p, "anna", "4711"), "a patient client waits for the end of the pause")
		require.Equal(t, 1, p.charges)
	})
}

func TestAClientThatRetriesWhenItIsToldToIsCharged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, header := redlocktest.Nodes(t, 1), make(http.Header)
		locker := nodes.Locker()
		var p purchase
		require.NoError(t, locker.Ping(t.Context()))
		nodes.Stop()
		adviseRetry(header, pay(t.Context(), locker, &p, "anna", "4711"))
		require.Empty(t, header, "the end of an outage is unknown")

		nodes.Start()
		time.Sleep(5 * time.Second)
		adviseRetry(header, pay(t.Context(), locker, &p, "anna", "4711"))
		wait, err := time.ParseDuration(header.Get("Retry-After") + "s")
		require.NoError(t, err)
		require.InDelta(t, 16, wait.Seconds(), 2, "the rest of the TTL")
		time.Sleep(wait)
		require.NoError(t, pay(t.Context(), locker, &p, "anna", "4711"))
	})
}
