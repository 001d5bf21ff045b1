package cli

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/wire/keyname"
)

// Request is the lock that run or acquire asks for.
type Request struct {
	Keys    []string
	TTL     time.Duration
	Wait    Wait
	Holders int // 0 without --holders
	Shared  bool
	Owner   string
	Fence   bool
	Pause   Pause // of the Locker that has got [Request.LockerOptions]
}

// Register adds the flags that are the same for both commands.
func (r *Request) Register(c *cobra.Command) {
	c.Flags().IntVar(&r.Holders, "holders", 0, "admit `n` holders at a time, at most 1,024; each gets a REDLOCK_PERMIT")
	c.Flags().BoolVarP(&r.Shared, "shared", "s", false, "hold the key as a reader, beside any number of other readers")
	c.Flags().StringVar(&r.Owner, "owner", "", "`name` of the holder, shown to others (default host:pid)")
}

// CheckHolders refuses a number out of range.
func (r *Request) CheckHolders(c *cobra.Command) error {
	inRange := 1 <= r.Holders && r.Holders <= keyname.MaxPermits
	switch {
	case c.Flags().Changed("holders") && !inRange:
		return UsageError(c, fmt.Sprintf("--holders %d is outside 1 … %d", r.Holders, keyname.MaxPermits))
	case r.Holders*len(r.Keys) > keyname.MaxPermits:
		return UsageError(c, fmt.Sprintf("--holders %d times %d keys is above %d", r.Holders, len(r.Keys), keyname.MaxPermits))
	}
	return nil
}

// CheckShared refuses what a reader cannot have in any command.
func (r *Request) CheckShared() error {
	switch {
	case !r.Shared:
	case len(r.Keys) > 1:
		return errors.New("--shared takes one key")
	case r.Permits() > 1:
		return errors.New("give either --shared or --holders: readers are not counted")
	case r.Fence:
		return errors.New("give either --shared or --fence: readers have no fencing token")
	}
	return nil
}

// Permits returns how many clients may hold the key.
func (r *Request) Permits() int { return max(1, r.Holders) }

// LockerOptions returns what the request needs of its Locker. tell gets the line for people about a pause.
func (r *Request) LockerOptions(tell func(line string)) []redlock.Option {
	options := []redlock.Option{r.Pause.Option(tell)}
	if r.Fence {
		options = append(options, redlock.WithFencing())
	}
	return options
}

// AcquireOptions returns the options for the library's call.
func (r *Request) AcquireOptions() []redlock.AcquireOption {
	options := []redlock.AcquireOption{redlock.Permits(r.Permits())}
	if r.Shared {
		options = append(options, redlock.Shared())
	}
	if r.Owner != "" {
		options = append(options, redlock.Owner(r.Owner))
	}
	if r.Wait.IsOn() {
		options = append(options, r.Wait.option)
	}
	return options
}
