package ask

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/phrase"
)

const (
	inspectsAtOnce = 16
	minWatch       = 100 * time.Millisecond
)

// status is one `redlock status`.
type status struct {
	app   *cli.App
	json  bool
	nodes bool
	watch bool
	every time.Duration // of watch

	settings cli.Settings
}

// StatusCommand is `redlock status`.
func StatusCommand(a *cli.App) *cobra.Command {
	s := &status{app: a}
	c := &cobra.Command{
		Use:   "status [KEY…]",
		Short: "Show who holds keys, and for how long",
		Long: `Without a KEY it lists the locks under --prefix; locks of other programs are not listed. The list
ends after 1,000 locks or five million keys, and says so. The command changes nothing. It takes at
most 1,000 keys. It spares small servers by looking at three of them at a time, so many keys take
long at a distance.

A key is held if a majority of the nodes has the same token. TTL is how long they will keep it
without a renewal. A token begins with the name of its holder, if redlock wrote it. Nodes that
disagree are listed below the key; --all-nodes lists every node.

AGE is how long the holder has had the lock, provided that its clock agrees with this one. With
--json it is "age_ms". A lock whose token carries no time has none.

A job that has ended within its --min-hold shows as "ended, kept until" a local time, whether it
has succeeded or failed. With --json it has "finished" and "kept_until", and "held" is still true,
because the key is not free.

A value that release --force refuses shows as "may be data". With --json the key has "may_be_data",
and "held" is still true if a majority has that value.

A key with several holders (--holders) has a line for each, with its number under PERMIT. With
--json, "holders" lists them all, and the other fields describe the one with the longest TTL.

The readers of a key (--shared) are listed below it, and its TTL is the longest of theirs. With
--json, "shared" is true and "readers" lists them. They count as one holder, with number 0. If a
node cannot list them all, as beyond 10,000, "readers_incomplete" is true.

Clients that wait for a key are counted below it, and under "waiting" with --json. That is null if
the user may not read {KEY}:redlock-waiters with ZRANGE. Several callers in one process may count
as one. A client that has crashed, or that has got the key and now holds it, counts for up to 30s.
The count ends at 10,000, and then has "incomplete".

Exit status: 0, or 69 if too few nodes answered or the list ended before any lock was found.`,
		Example: `  sh:          redlock status lock:jobprocessor lock:invoices
               redlock status --watch lock:jobprocessor
               redlock status --prefix lock:        # all that is held there
               redlock status --json lock:jobprocessor | jq -r '.[0].token'
  PowerShell:  redlock status lock:jobprocessor lock:invoices
               (redlock status --json lock:jobprocessor | ConvertFrom-Json)[0].token`,
		ValidArgsFunction: completeKeys(a),
		Args: func(c *cobra.Command, keys []string) error {
			if len(keys) > maxListed {
				return cli.UsageError(c, fmt.Sprintf("%d keys given, but the limit is %d; "+
					"ask for fewer at a time, or give no KEY to list the locks under --prefix", len(keys), maxListed))
			}
			return cli.NeedKeys(0, 0)(c, keys)
		},
		RunE: func(c *cobra.Command, keys []string) error {
			if s.every < minWatch {
				return cli.UsageError(c, fmt.Sprintf("--every %v is below %v", phrase.Duration(s.every), minWatch))
			}
			return a.WithNodes(func(ctx context.Context, nodes cli.Settings, l *redlock.Locker) error {
				s.settings = nodes
				return s.execute(ctx, l, keys)
			})
		},
	}
	flags := c.Flags()
	flags.BoolVar(&s.json, "json", false, "print a JSON array with an element for each key; with --watch, a line for "+
		"each key and look")
	flags.BoolVar(&s.nodes, "all-nodes", false, "list what every node has")
	flags.BoolVar(&s.watch, "watch", false, "show it again and again until Ctrl-C")
	flags.DurationVar(&s.every, "every", time.Second, "`time` between two looks with --watch")
	return c
}

func (s *status) execute(ctx context.Context, l *redlock.Locker, keys []string) error {
	if s.watch {
		s.printOrigin()
		return s.follow(ctx, l, keys)
	}
	views, err := s.look(ctx, l, keys)
	if err != nil {
		return err
	}
	uncertain := slices.Concat(views...).err()
	if uncertain == nil { // an error names the origin itself
		s.printOrigin()
	}
	if len(views) == 0 && !s.json {
		_, _ = fmt.Fprintln(s.app.Err, "redlock: no locks of redlock are held here; name a key to see that of another library")
		return nil
	}
	if err := s.print(views); err != nil {
		return err
	}
	s.warnOfPatterns(views)
	return uncertain
}

// warnOfPatterns keeps the answer for a key like n* from being read as "no such lock is held".
func (s *status) warnOfPatterns(views []permits) {
	for _, p := range views {
		state := p.summary().state
		if hint := cli.PatternHint(state.Key); hint != "" && !state.Held {
			_, _ = fmt.Fprintln(s.app.Err, "redlock:", hint)
			return
		}
	}
}

// printOrigin uses standard error, so that scripts read only the table.
func (s *status) printOrigin() {
	if origin := s.app.Origin(); origin != "" && !s.json {
		_, _ = fmt.Fprintln(s.app.Err, "redlock:", origin)
	}
}

// look asks who holds the keys, and who waits for them.
func (s *status) look(ctx context.Context, l *redlock.Locker, keys []string) ([]permits, error) {
	views, err := s.findHolders(ctx, l, keys)
	if err != nil {
		return nil, err
	}
	addWaiters(ctx, s.settings, l, views)
	return views, ctx.Err()
}

// findHolders asks about the keys. Without keys it asks about all locks under the prefix.
func (s *status) findHolders(ctx context.Context, l *redlock.Locker, keys []string) ([]permits, error) {
	if len(keys) > 0 {
		return inspectAll(keys, func(key string) (permits, error) { return findPermits(ctx, s.settings, l, key) })
	}
	views, cut, err := listLocks(ctx, s.settings, l, "")
	switch {
	case cut && len(views) == 0:
		return nil, cli.Exit(cli.ExitNoQuorum, errors.New(
			"too many keys to tell whether any lock is held; name the keys, or narrow the search with --prefix"))
	case cut:
		_, _ = fmt.Fprintln(s.app.Err, "redlock: too many keys, so some locks may be missing here; --prefix narrows the search")
	}
	return views, err
}

// listLocks returns the locks whose keys begin with start, sorted. With cut, some may be missing.
func listLocks(
	ctx context.Context, s cli.Settings, l *redlock.Locker, start string,
) (views []permits, cut bool, err error) {
	listed, cut, err := listKeys(ctx, s, start)
	if err != nil {
		return nil, false, err
	}
	views, err = inspectAll(slices.Sorted(maps.Keys(listed)), func(key string) (permits, error) {
		found, err := inspectPermits(ctx, l, key, listed[key])
		return slices.DeleteFunc(found, isForeign), err
	})
	if err != nil {
		return nil, false, err
	}
	if views = slices.DeleteFunc(views, func(p permits) bool { return len(p) == 0 }); len(views) > maxListed {
		views, cut = views[:maxListed], true
	}
	return views, cut, nil
}

func (s *status) print(views []permits) error {
	if s.json {
		return writeJSON(s.app.Out, s.documents(views))
	}
	_, err := fmt.Fprint(s.app.Out, viewsText(slices.Concat(views...), s.nodes))
	return err
}

// follow shows the keys until ctx ends. It goes on through outages, unless the first look failed.
func (s *status) follow(ctx context.Context, l *redlock.Locker, keys []string) error {
	tick := time.NewTicker(s.every)
	defer tick.Stop()
	for first := true; ; first = false {
		views, err := s.look(ctx, l, keys)
		switch {
		case ctx.Err() != nil:
			return nil
		case err == nil:
			err = s.redraw(views)
		case !first:
			_, err = fmt.Fprintln(s.app.Err, cli.ErrorLine(err))
		}
		if err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// inspectAll calls inspect for all keys, several at a time.
func inspectAll(keys []string, inspect func(key string) (permits, error)) ([]permits, error) {
	views := make([]permits, len(keys))
	var group errgroup.Group
	group.SetLimit(inspectsAtOnce)
	for i, key := range keys {
		group.Go(func() (err error) {
			views[i], err = inspect(key)
			return err
		})
	}
	return views, group.Wait()
}
