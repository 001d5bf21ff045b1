package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/wire/keyname"
)

// Holders is the value of --holders, or 0 without the flag.
type Holders int

// Register adds the flag to a command.
func (h *Holders) Register(c *cobra.Command) {
	c.Flags().IntVar((*int)(h), "holders", 0, "admit `n` holders at a time, at most 1,024; each gets a REDLOCK_PERMIT")
}

// Check refuses a number out of range.
func (h Holders) Check(c *cobra.Command, keys []string) error {
	inRange := 1 <= h && h <= keyname.MaxPermits
	switch {
	case c.Flags().Changed("holders") && !inRange:
		return UsageError(c, fmt.Sprintf("--holders %d is outside 1 … %d", h, keyname.MaxPermits))
	case int(h)*len(keys) > keyname.MaxPermits:
		return UsageError(c, fmt.Sprintf("--holders %d times %d keys is above %d", h, len(keys), keyname.MaxPermits))
	}
	return nil
}

// Permits returns how many clients may hold the key.
func (h Holders) Permits() int { return max(1, int(h)) }

// Option returns the option for the library.
func (h Holders) Option() redlock.AcquireOption { return redlock.Permits(h.Permits()) }
