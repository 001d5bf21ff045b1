package redlocktest_test

import (
	"context"
	"errors"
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

func handle(ctx context.Context, locker *redlock.Locker, account, order string) (int, string) {
	err := locker.Do(ctx, "account:"+account, 20*time.Second,
		func(ctx context.Context, _ *redlock.Lock) error {
			if paid, err := isPaid(ctx, order); paid || err != nil {
				return err // a lock does not remember finished work
			}
			return charge(ctx, order) // marks it paid; ctx ends if the lock is lost
		}, redlock.Wait(500*time.Millisecond)) // leaves the rest of ctx's time to the work
	switch {
	case err == nil:
		return 200, "charged"
	case errors.Is(err, redlock.ErrHeld): // charge did not run
		return 409, "the account is busy: try again"
	case errors.Is(err, redlock.ErrNoQuorum): // charge did not run
		return 503, "not charged: try again"
	case errors.Is(err, redlock.ErrLost): // charge may have run, at least in part
		return 500, "may have been charged: check before you retry"
	default: // isPaid or charge failed, or the call ended before it asked the nodes
		return 500, "failed"
	}
}

func TestTheDocsShowTheHandlerThatIsTested(t *testing.T) {
	handlerIn := func(file string) string {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		plain := strings.NewReplacer("\r", "", "//\t", "").Replace(string(text))
		handler := regexp.MustCompile(`(?s)\nfunc handle\(.*?\n}\n`).FindString(plain)
		require.NotEmpty(t, handler, file)
		return handler
	}
	for _, file := range []string{"../README.md", "../doc.go"} {
		require.Equal(t, handlerIn("handler_test.go"), handlerIn(file), file)
	}
}

// purchase is one order, as the bank and the customer see it.
type purchase struct {
	takes    time.Duration // until the bank confirms a charge
	charges  int
	paid     bool  // the bank has confirmed a charge
	readErr  error // of isPaid
	warnings int   // answers that said that it may have been charged
	statuses []int
}

type purchaseKey struct{}

func isPaid(ctx context.Context, _ string) (bool, error) {
	p := ctx.Value(purchaseKey{}).(*purchase)
	return p.paid, p.readErr
}

// charge takes the money at once, but marks the order paid only when the bank confirms it.
func charge(ctx context.Context, _ string) error {
	p := ctx.Value(purchaseKey{}).(*purchase)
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
		status, text := handle(context.WithValue(ctx, purchaseKey{}, p), locker, "of "+order, order)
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
		ctx := context.WithValue(t.Context(), purchaseKey{}, &p)
		var statuses [2]int
		var requests sync.WaitGroup
		for i := range statuses {
			locker := nodes.Locker()
			requests.Go(func() { statuses[i], _ = handle(ctx, locker, "anna", "4711") })
		}
		requests.Wait()
		require.Equal(t, [2]int{200, 200}, statuses)
		require.Equal(t, 1, p.charges)
	})
}

func TestTheHandlerChargesNothingIfItCannotReadTheOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := purchase{readErr: errors.New("the database is down")}
		ctx := context.WithValue(t.Context(), purchaseKey{}, &p)
		_, text := handle(ctx, redlocktest.Nodes(t, 3).Locker(), "anna", "4711")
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
		_, err := nodes.Locker().TryAcquire(t.Context(), "account:anna", time.Minute)
		require.NoError(t, err)
		var p purchase
		ctx, cancel := context.WithCancel(context.WithValue(t.Context(), purchaseKey{}, &p))
		status, _ := handle(ctx, nodes.Locker(), "anna", "1")
		cancel()
		require.Equal(t, 409, status)
		_, text := handle(ctx, nodes.Locker(), "anna", "2")
		require.Equal(t, "failed", text)
		require.Zero(t, p.charges)
	})
}
