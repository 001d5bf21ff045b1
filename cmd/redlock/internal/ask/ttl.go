package ask

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
)

// TTLCommand is `redlock ttl`.
func TTLCommand(a *cli.App) *cobra.Command {
	var inMillis bool
	c := &cobra.Command{
		Use:   "ttl KEY",
		Short: "Print how long a key will be held",
		Long: `It prints how many seconds the key stays held without a renewal, rounded up. Like redis-cli TTL,
it prints -1 for a lock that does not expire and -2 for a key that is not held. If the key has
several holders (--holders) or readers (--shared), it prints the longest of their times. The key of
a job that has ended counts as held until its --min-hold ends.

Exit status: 0 if the key is held, 1 if it is not, 69 if too few nodes answered.`,
		Example: `  sh:          redlock ttl lock:jobprocessor
               if redlock ttl lock:jobprocessor >/dev/null; then echo busy; fi
  PowerShell:  redlock ttl lock:jobprocessor
               if ($LASTEXITCODE -eq 0) { "busy" }`,
		ValidArgsFunction: completeKey(a),
		Args:              cli.NeedKeys(1, 1),
		RunE: func(_ *cobra.Command, keys []string) error {
			return a.WithNodes(func(ctx context.Context, s cli.Settings, l *redlock.Locker) error {
				found, err := findPermits(ctx, s, l, keys[0])
				if err := cmp.Or(err, found.err()); err != nil {
					return err
				}
				state := found.summary().state
				if _, err := fmt.Fprintln(a.Out, ttlNumber(state, inMillis)); err != nil {
					return err
				}
				if !state.Held {
					return cli.Exit(cli.ExitNo, nil)
				}
				return nil
			})
		},
	}
	c.Flags().BoolVar(&inMillis, "ms", false, "print milliseconds, like redis-cli PTTL")
	return c
}

func ttlNumber(state *redlock.State, inMillis bool) int64 {
	switch {
	case !state.Held:
		return -2
	case state.TTL < 0:
		return -1
	case inMillis:
		return state.TTL.Milliseconds()
	}
	return int64((state.TTL + time.Second - 1) / time.Second)
}
