package ask

import (
	"context"
	"regexp"
	"slices"

	"github.com/spf13/cobra"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
)

// completionTimeouts is how long a shell waits for keys, in node timeouts.
const completionTimeouts = 10

// plainKey matches the keys that need no quotes. Others have chosen them, and a shell may expand what
// it is offered.
var plainKey = regexp.MustCompile(`^[\pL\pN_/.][\pL\pN_/.:@=+-]*$`)

// completeKeys offers the held keys that are not on the command line yet. After an error it offers none.
func completeKeys(a *cli.App) cobra.CompletionFunc {
	return func(_ *cobra.Command, given []string, start string) (keys []string, _ cobra.ShellCompDirective) {
		_ = a.WithNodes(func(ctx context.Context, s cli.Settings, l *redlock.Locker) error {
			ctx, cancel := context.WithTimeout(ctx, completionTimeouts*s.Timeout())
			defer cancel()
			views, _, err := listLocks(ctx, s, l, start)
			for _, p := range views {
				key := p[0].state.Key
				if plainKey.MatchString(key) && !slices.Contains(given, key) {
					keys = append(keys, key)
				}
			}
			return err
		})
		return keys, cobra.ShellCompDirectiveNoFileComp
	}
}

func completeKey(a *cli.App) cobra.CompletionFunc {
	return func(c *cobra.Command, given []string, start string) ([]string, cobra.ShellCompDirective) {
		if len(given) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return completeKeys(a)(c, given, start)
	}
}
