package ask

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/wire"
)

var validCode = regexp.MustCompile(`^[0-9a-f]{8}$`)

// IntactCommand is `redlock intact`.
func IntactCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "intact [CODE...]",
		Short: "End the pause after a start or failover, by declaring that no held lock was lost",
		Long: `A node that has just started or failed over has no vote for a ttl, because it may have lost locks.
If you know that it has every lock that is still held, give its code, and it votes within 2s. If
you are wrong, a lock can get a second holder. Make sure that at least one of these is true:

  - No client has taken these locks yet, on any server.
  - The node has kept every key, and its previous pause was over by then.
  - redlock status shows every lock that is in use, with the TTL that its holder expects.

The error of a long pause has the codes. Without codes, this command only lists them. A declaration
covers one prefix and database, so give the --prefix and the URLs that the paused clients use. It
ends with the node's next start or promotion. Clients that have seen their address move to an older
server, as in a rollback, ignore it.

Exit status: 0 if each code is stored; 1 if no node has one of them; 69 if a node has not stored
its code, or for a list if no majority has answered.`,
		Example: `  sh:          redlock intact
               redlock intact 3f9c01d2 b7e4a650
  PowerShell:  redlock intact 3f9c01d2 b7e4a650`,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(c *cobra.Command, args []string) error {
			codes := strings.Fields(strings.ToLower(strings.ReplaceAll(strings.Join(args, " "), ",", " ")))
			// The argument is not quoted, because it may be a URL with a password. An empty one comes from a script that has no code.
			isInvalid := func(code string) bool { return !validCode.MatchString(code) }
			if len(args) > 0 && len(codes) == 0 || slices.ContainsFunc(codes, isInvalid) {
				return cli.UsageError(c, "a code has 8 digits from 0 to f; redlock intact without arguments lists them")
			}
			return a.WithNodes(func(ctx context.Context, s cli.Settings, l *redlock.Locker) error {
				return declare(ctx, a, s, seam.LayersOf(l).Nodes, codes)
			})
		},
	}
}

// declare stores each code on the node that has it, and prints a line for each node.
func declare(ctx context.Context, a *cli.App, s cli.Settings, nodes *nodeset.Set, codes []string) error {
	values, err := storeCodes(ctx, nodes, codes)
	if err != nil {
		return err
	}
	var lines strings.Builder
	var failed wire.Faults
	clients := "without a prefix"
	if s.Prefix != "" {
		clients = fmt.Sprintf("with the prefix %q", s.Prefix)
	}
	stale, isList := slices.Clone(codes), len(codes) == 0
	for i, n := range nodes.All() {
		code, err := n.Identity().Code(), values.Errs[i] // a node that has restarted meanwhile has another code by now
		scope := fmt.Sprintf(" for clients %s in database %s", clients, s.Database(i))
		state := code + " not declared" + scope
		switch {
		case err != nil:
			state = strings.TrimSpace(code + " " + err.Error())
		case code == "":
			state = "has no code: it is a replica, does not tell its master_replid, or is a Cluster with a primary down"
		case strings.Contains(values.Values[i], code):
			state = code + " declared intact" + scope
		case slices.Contains(codes, code):
			err = errors.New("its key has another value by now; try again")
		}
		if err != nil && (isList || slices.Contains(codes, code)) {
			failed = append(failed, wire.Fault{Node: n.Name, Err: err})
		}
		stale = slices.DeleteFunc(stale, func(given string) bool { return given == code })
		lines.WriteString(cli.PrintableLine(n.Name+": "+state) + "\n")
	}
	if _, err := fmt.Fprint(a.Out, lines.String()); err != nil {
		return err
	}
	switch {
	case isList && nodes.Len()-len(failed) < nodes.Quorum:
		return cli.Exit(cli.ExitNoQuorum, fmt.Errorf("too few nodes have answered: %w", failed))
	case !isList && len(failed) > 0:
		return cli.Exit(cli.ExitNoQuorum, fmt.Errorf("%q was not stored: %w", nodes.IntactKey(), failed))
	case len(stale) > 0:
		return cli.Exit(cli.ExitNo, fmt.Errorf("no node that answers has the code %s; if it has restarted or failed over since, "+
			"judge again whether it lacks a lock", strings.Join(stale, ", ")))
	}
	return nil
}

// storeCodes returns what each node has under the key for declarations, after those with one of the codes have stored it.
func storeCodes(ctx context.Context, nodes *nodeset.Set, codes []string) (values nodeset.Answers[string], err error) {
	silent := nodes.AwaitAllContacts(ctx)
	get := []any{"get", nodes.IntactKey()}
	set := func(_, node int) []any {
		if code := nodes.Node(node).Identity().Code(); slices.Contains(codes, code) {
			return []any{"set", nodes.IntactKey(), code}
		}
		return get
	}
	text := func(reply wire.Value, err error) (string, error) {
		if wire.DeniesKey(err) && !wire.DeniesDatabase(err) { // the usual advice is about the rights for locks
			err = fmt.Errorf("NOPERM its user needs GET and SET on %q", nodes.IntactKey())
		}
		return reply.Text, err
	}
	stored, err := nodeset.Ask(ctx, nodes, silent, 1, set, text)
	if err != nil {
		return values, err
	}
	read, err := nodeset.Ask(ctx, nodes, stored[0].Errs, 1, func(int, int) []any { return get }, text)
	return read[0], err
}
