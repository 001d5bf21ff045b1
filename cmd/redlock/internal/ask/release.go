package ask

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/phrase"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/wire"
)

const minReleaseTTL = 10 * time.Second // of the lock between its adoption and its release

// release is one `redlock release`.
type release struct {
	app   *cli.App
	key   string
	token string
	force bool
	yes   bool
}

// ReleaseCommand is `redlock release`.
func ReleaseCommand(a *cli.App) *cobra.Command {
	r := &release{app: a}
	c := &cobra.Command{
		Use:   "release KEY {--token T | --force}",
		Short: "Release a lock that acquire took, or that of a holder that has crashed",
		Long: `With --token, the lock is released if this token holds it. With --force, the key is released
whoever holds it, also on nodes that disagree. The holder may still be at work: it notices the
loss only at its next renewal, and until then somebody else may work too. --force asks for
confirmation; where nobody can answer, add --yes.

--force also frees the locks of other libraries. It releases nothing if a value on any node may be
data: one that never expires, or that is not redlock's token and has a double quote or over 128
bytes. If such a value is a lock, give it with --token. Other short strings pass for locks.

If the key has several holders (--holders) or readers (--shared), --token releases one of them and
--force all of them.

Exit status: 0 if the lock was released; 1 if the key or this token does not hold a lock, if
it may be data, or if you said no; 69 if too few nodes answered. In that case the lock may be gone
on some nodes.`,
		Example: `  sh:          redlock release lock:jobprocessor --token "$REDLOCK_TOKEN"
               redlock release lock:jobprocessor --force
  PowerShell:  redlock release lock:jobprocessor --token $lock.token
               redlock release lock:jobprocessor --force --yes`,
		ValidArgsFunction: completeKey(a),
		Args: func(c *cobra.Command, args []string) error {
			if r.force == (r.token != "") {
				return cli.UsageError(c, "give either --token or --force")
			}
			if r.token == wire.Readers { // it would also release readers that have come since
				return cli.UsageError(c, notOneReader+", and --force releases them all")
			}
			return cli.NeedKeys(1, 1)(c, args)
		},
		RunE: func(_ *cobra.Command, keys []string) error {
			r.key, r.token = cli.Unquoted(keys[0], r.token)
			return a.WithNodes(r.execute)
		},
	}
	flags := c.Flags()
	flags.StringVar(&r.token, "token", "", "release the lock only if this `token` holds it")
	flags.BoolVar(&r.force, "force", false, "release the lock whoever holds it")
	flags.BoolVar(&r.yes, "yes", false, "do not ask for confirmation")
	return c
}

func (r *release) execute(ctx context.Context, s cli.Settings, l *redlock.Locker) error {
	if !r.force {
		return r.releaseToken(ctx, s, l)
	}
	found, err := findPermits(ctx, s, l, r.key)
	switch {
	case err != nil:
		return err
	case errors.Is(found.err(), redlock.ErrNoQuorum):
		return found.err()
	}
	var holders []holding
	for _, v := range found {
		holders = append(holders, holdings(v.state)...)
	}
	if holders == nil {
		return r.nothing(found[0].state)
	}
	if err := r.refuseData(s, found); err != nil {
		return err
	}
	if err := r.confirm(ctx, found); err != nil {
		return err
	}
	return r.releaseConfirmed(ctx, l, holders)
}

// releaseToken releases r.token if it holds the lock. A value that may be data is released even on a minority of the nodes,
// because --force refuses it. Such a value is looked for first, since a Resume that fails may still give it an expiry.
func (r *release) releaseToken(ctx context.Context, s cli.Settings, l *redlock.Locker) error {
	if !nodeset.IsToken(r.token) || !wire.IsReader(r.token) && r.lacksQuorum(ctx, s, l) {
		if data := r.findAsData(ctx, s, l); data != nil {
			return r.releaseConfirmed(ctx, l, data)
		}
	}
	ttl := max(minReleaseTTL, 2*s.NodeTimeout) // the library takes none below the node timeout,
	if s.MaxTTL != 0 {                         // and none above the longest
		ttl = min(ttl, s.MaxTTL)
	}
	lock, err := resume(ctx, s, l, r.key, r.token, ttl)
	switch {
	case err == nil:
		err = lock.Release(ctx)
	case errors.Is(err, redlock.ErrLost) && strings.HasSuffix(r.token, cli.Ellipsis):
		return cli.Exit(cli.ExitNo, errors.New("this token seems to be shortened; redlock status --json shows all of it"))
	}
	return r.report(holding{token: r.token}, err)
}

// lacksQuorum reports whether a quorum of the nodes has answered, but the key does not have r.token on a quorum. Unlike findAsData,
// it does not wait for a silent node if the others have the token.
func (r *release) lacksQuorum(ctx context.Context, s cli.Settings, l *redlock.Locker) bool {
	nodes := seam.LayersOf(l).Nodes
	holds := func(all []nodeset.Readings, _ int) bool { return all[0].OnQuorum(nodes.Quorum).Token == r.token }
	nodes.AwaitQuorumContact(ctx)
	all, err := nodes.Inspect(ctx, []string{s.Prefix + r.key}, s.Timeout(), holds)
	return err == nil && all[0].Answered() >= nodes.Quorum && !holds(all, 0)
}

// findAsData returns where r.token is stored, if it may be data on any node, and otherwise nil.
func (r *release) findAsData(ctx context.Context, s cli.Settings, l *redlock.Locker) []holding {
	found, _ := findPermits(ctx, s, l, r.key) // if the nodes or the key are at fault, resume says so
	for _, v := range found {
		if slices.ContainsFunc(v.dataNodes(), func(n redlock.NodeState) bool { return n.Token == r.token }) {
			return slices.DeleteFunc(holdings(v.state), func(h holding) bool { return h.token != r.token })
		}
	}
	return nil
}

// refuseData returns an error if the value of any permit on any node may be data.
func (r *release) refuseData(s cli.Settings, found permits) error {
	for _, v := range found {
		if data := v.dataNodes(); len(data) > 0 {
			cure := "give --token with the value that redlock status --json shows"
			if value := data[0].Token; value == "" || !utf8.ValidString(value) || strings.Contains(value, "\x00") {
				stored := wire.PermitName(s.Prefix+r.key, v.permit)
				cure = fmt.Sprintf("delete %q with redis-cli DEL, because --token cannot take this value", stored)
			}
			return cli.Exit(cli.ExitNo, fmt.Errorf("nothing was released: the value of %q on %s may be data, because %s; "+
				"to free a lock there, %s", r.key, data[0].Node, cli.WhyData(r.key, data[0]), cure))
		}
	}
	return nil
}

// releaseConfirmed releases the holders that were found. If one has gone meanwhile, it releases the others.
func (r *release) releaseConfirmed(ctx context.Context, l *redlock.Locker, confirmed []holding) error {
	released := make(map[string]bool)
	only := func(token string) bool {
		released[token] = slices.ContainsFunc(confirmed, func(h holding) bool { return h.token == token })
		return released[token]
	}
	if _, err := l.ForceRelease(context.WithValue(ctx, seam.AllReaders{}, true), r.key, only); err != nil {
		return cli.Refused(err)
	}
	var failed []error
	for _, h := range confirmed {
		var gone error
		if !released[h.token] {
			gone = redlock.ErrLost
			if n := l.Stats().Nodes[h.nodes[0]]; n.Err != nil {
				gone = fmt.Errorf("%w: %s may still have %q: %v", redlock.ErrNoQuorum, n.Node, r.key, n.Err)
			}
		}
		failed = append(failed, r.report(h, gone))
	}
	return errors.Join(failed...)
}

// holding is a token and its nodes, by position.
type holding struct {
	token string
	nodes []int
	state *redlock.State // has the readers, if the token is their marker
}

// String describes the holder, as in "held with TOKEN".
func (h holding) String() string {
	if h.token == wire.Readers {
		return "by " + cli.NameReaders(h.state)
	}
	return "with " + cli.Printable(h.token)
}

// holdings returns the tokens on the nodes, in the order of the nodes.
func holdings(state *redlock.State) (found []holding) {
	for i, n := range state.Nodes {
		if n.Token == "" {
			continue
		}
		at := slices.IndexFunc(found, func(h holding) bool { return h.token == n.Token })
		if at < 0 {
			found = append(found, holding{token: n.Token, state: state})
			at = len(found) - 1
		}
		found[at].nodes = append(found[at].nodes, i)
	}
	return found
}

// report prints that h was released, or returns the command's error for err.
func (r *release) report(h holding, err error) error {
	if errors.Is(err, redlock.ErrLost) {
		return cli.Exit(cli.ExitNo, fmt.Errorf("this token does not hold %q; redlock status shows who does", r.key))
	}
	if err != nil {
		return cli.Refused(err)
	}
	what, state := cli.Printable(r.key), "held"
	switch {
	case wire.IsReader(h.token):
		what = "one reader of " + what
	case cli.IsFinished(h.token, 0):
		state = "ended and kept"
	}
	_, err = fmt.Fprintf(r.app.Out, "released %s, %s %s\n", what, state, h)
	return err
}

// nothing is the answer where no node holds a token.
func (r *release) nothing(state *redlock.State) error {
	for _, n := range state.Nodes {
		if n.Err == nil && n.TTL != 0 {
			n.Err = fmt.Errorf("holds an empty value, not a lock; it %w", phrase.MayBeData)
		}
		if n.Err != nil {
			return cli.Exit(cli.ExitNo, fmt.Errorf("%q is not held; %w", r.key, redlock.NodeError{Node: n.Node, Err: n.Err}))
		}
	}
	return cli.Exit(cli.ExitNo, fmt.Errorf("%q is not held", r.key))
}

// confirm asks a person; an error means no, as ctx's end does.
func (r *release) confirm(ctx context.Context, found permits) error {
	if r.yes {
		return nil
	}
	if !r.app.Asks {
		return cli.WrongSettings(errors.New("the input is not a terminal; --force --yes releases without confirmation"))
	}
	if _, err := fmt.Fprint(r.app.Err, viewsText(found, true)); err != nil {
		return err
	}
	question := "Release %s? Its holder may still be at work. [y/N] "
	switch {
	case !slices.ContainsFunc(found, func(v view) bool { return !v.isFinished() }):
		question = "Release %s? Its job has ended, and could then run again. [y/N] "
	case len(found) > 1:
		question = "Release all permits of %s? Their holders may still be at work. [y/N] "
	case found[0].state.Shared:
		question = "Release all readers of %s? They may still be at work. [y/N] "
	}
	_, _ = fmt.Fprintf(r.app.Err, question, cli.Printable(r.key))
	answer := make(chan string, 1)
	go func() { // it ends with the program, where nobody answers
		line, _ := bufio.NewReader(r.app.In).ReadString('\n')
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case <-ctx.Done():
		fmt.Fprintln(r.app.Err)
		return ctx.Err()
	case line := <-answer:
		if line == "y" || line == "yes" {
			return nil
		}
	}
	return cli.Exit(cli.ExitNo, errors.New("nothing was released"))
}
