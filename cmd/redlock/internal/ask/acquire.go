package ask

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/dropin"
	"github.com/redlock-go/redlock/internal/phrase"
	"github.com/redlock-go/redlock/internal/wire"
)

// acquire is one `redlock acquire` or `redlock renew`.
type acquire struct {
	cli.Request
	app   *cli.App
	token string // of renew
	json  bool
}

// AcquireCommand is `redlock acquire`.
func AcquireCommand(a *cli.App) *cobra.Command {
	q := &acquire{app: a}
	c := &cobra.Command{
		Use:   "acquire KEY… --ttl TIME",
		Short: "Take a lock and exit, for scripts that run cannot wrap",
		Long: `The lock ends after --ttl, unless "redlock renew" comes in time. Then another client can get it,
whatever your script is doing. Use "redlock run" where you can: it renews the lock, and stops the
command if the lock is lost. Do not release in a trap, because the work may outlive the script.

It prints REDLOCK_KEY, REDLOCK_TOKEN, REDLOCK_UNTIL and, with --fence, REDLOCK_FENCE, as variables
for a shell. With --json it prints one document. Several keys are locked together or not at all;
release each of them.

With --holders 3, up to three clients hold the key at a time, and REDLOCK_PERMIT is 0, 1 or 2.
renew and release need only the key and the token.

With --shared, you hold one key as a reader: together with other readers, but never with a writer,
which is a client without --shared. Your token renews and releases only your own part.

Nodes that have just started grant no lock for one --ttl. acquire waits for that if --ttl is at
most 1m, and otherwise needs --wait. See "redlock help restarts".

Exit status: 0 if you have the lock, 75 if somebody else has it, 69 if too few nodes can vote.`,
		Example: `  sh:          lock=$(redlock acquire deploy --ttl 1m) || exit; eval "$lock"
               result=0; ./deploy.sh || result=$?
               redlock release deploy --token "$REDLOCK_TOKEN" || exit
               [ $result = 0 ] || exit $result
  PowerShell:  $ErrorActionPreference = 'Stop'
               $lock = redlock acquire deploy --ttl 1m --json | ConvertFrom-Json
               if ($LASTEXITCODE -ne 0) { exit $LASTEXITCODE }
               $result = 1    # deploy.ps1 must exit with its result
               try { .\deploy.ps1; $result = $LASTEXITCODE } catch { Write-Warning $_ }
               redlock release deploy --token $lock.token
               if ($LASTEXITCODE -ne 0) { exit $LASTEXITCODE }
               if ($result -ne 0) { exit $result }`,
		Args: q.needTTL(cli.NeedKeys(1, 0)),
		RunE: func(c *cobra.Command, keys []string) error {
			q.Keys = keys
			if err := q.CheckHolders(c); err != nil {
				return err
			}
			if err := q.CheckShared(); err != nil {
				return cli.UsageError(c, err.Error())
			}
			return q.acquire()
		},
	}
	flags := c.Flags()
	q.flags(c)
	q.Register(c)
	flags.Var(&q.Wait, "wait", "how long to wait for the lock: a `time`, or forever (default: not at all)")
	flags.BoolVar(&q.Fence, "fence", false, "get a fencing token: a number that grows with each lock on the key")
	return c
}

// RenewCommand is `redlock renew`.
func RenewCommand(a *cli.App) *cobra.Command {
	q := &acquire{app: a}
	c := &cobra.Command{
		Use:   "renew KEY --token T --ttl TIME",
		Short: "Renew a lock that acquire took",
		Long: `The lock then lasts for --ttl from now. It prints what acquire prints, except the fence and the
permit, which stay the same.

Exit status: 0 if it was renewed; 1 if this token does not hold the key any more; 69 if too few
nodes answered. In that case the lock lasts at least until the time that was printed last.`,
		Example: `  sh:          redlock renew deploy --token "$REDLOCK_TOKEN" --ttl 1m || exit
  PowerShell:  $ErrorActionPreference = 'Stop'
               redlock renew deploy --token $lock.token --ttl 1m
               if ($LASTEXITCODE -ne 0) { exit $LASTEXITCODE }`,
		ValidArgsFunction: completeKey(a),
		Args: q.needTTL(func(c *cobra.Command, args []string) error {
			switch q.token {
			case "":
				return cli.UsageError(c, "--token is missing")
			case wire.Readers: // a shorter TTL would let a writer in beside them
				return cli.UsageError(c, notOneReader)
			}
			return cli.NeedKeys(1, 1)(c, args)
		}),
		RunE: func(_ *cobra.Command, keys []string) error {
			q.Keys = keys
			q.Keys[0], q.token = cli.Unquoted(keys[0], q.token)
			return q.renew()
		},
	}
	q.flags(c)
	c.Flags().StringVar(&q.token, "token", "", "the `token` that acquire printed")
	return c
}

func (q *acquire) flags(c *cobra.Command) {
	c.Flags().DurationVar(&q.TTL, "ttl", 0, "how long the lock lasts; it has to be given")
	c.Flags().BoolVar(&q.json, "json", false, "print one JSON document")
}

// needTTL refuses a command line without --ttl, then asks next.
func (q *acquire) needTTL(next cobra.PositionalArgs) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		switch {
		case !c.Flags().Changed("ttl"):
			return cli.UsageError(c, "--ttl is missing")
		case q.TTL <= 0:
			return cli.UsageError(c, fmt.Sprintf("--ttl %v is no time for a lock", phrase.Duration(q.TTL)))
		}
		return next(c, args)
	}
}

func (q *acquire) acquire() error {
	signal.Ignore(syscall.SIGPIPE) // without a reader we still have to release the lock
	return q.app.WithNodes(func(ctx context.Context, s cli.Settings, l *redlock.Locker) error {
		lock, err := q.take(q.app.Outer().Admit(ctx, l, q.Keys[0], q.Shared), s, l)
		switch err = cli.SuggestWait(q.NameHolder(l, q.app.Outer(), err)); {
		case errors.Is(err, redlock.ErrHeld):
			return cli.Exit(cli.ExitHeld, err)
		case err != nil:
			return cli.Refused(err)
		}
		awaitAllNodes(ctx, lock, s)
		if err := q.print(lock); err != nil { // nobody learns the token, so nobody could release the lock
			return errors.Join(err, lock.Release(context.Background()))
		}
		return nil
	}, q.LockerOptions(q.tell)...)
}

// awaitAllNodes gives the nodes behind the quorum their time to store the lock. Nobody renews it,
// so they would not get it later.
func awaitAllNodes(ctx context.Context, lock *redlock.Lock, s cli.Settings) {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout())
	defer cancel()
	for lock.Nodes() < len(s.Nodes) {
		if !clock.Sleep(ctx, time.Millisecond) {
			return
		}
	}
}

func (q *acquire) take(ctx context.Context, s cli.Settings, l *redlock.Locker) (*redlock.Lock, error) {
	if q.Wait.IsOn() {
		onWait, stop := cli.TellOutages(&q.Pause, func(err error) { q.tell(cli.ErrorLine(s.Explain(err))) })
		defer stop()
		return l.AcquireAll(ctx, q.Keys, q.TTL, append(q.AcquireOptions(), onWait)...)
	}
	return q.TryAcquire(ctx, l, q.AcquireOptions()...)
}

// tell prints a line for people. It stays out of the output, which a shell or a JSON parser reads.
func (q *acquire) tell(line string) { _, _ = fmt.Fprintln(q.app.Err, line) }

func (q *acquire) renew() error {
	return q.app.WithNodes(func(ctx context.Context, s cli.Settings, l *redlock.Locker) error {
		lock, err := resume(ctx, s, l, q.Keys[0], q.token, q.TTL)
		if err == nil { // store the key again on nodes that have lost it
			if failure := dropin.RenewOnce(ctx, lock, q.TTL); errors.Is(failure, redlock.ErrLost) {
				err = failure
			}
		}
		switch {
		case errors.Is(err, redlock.ErrLost):
			return cli.Exit(cli.ExitNo, fmt.Errorf("this token does not hold %q any more", q.Keys[0]))
		case err != nil:
			return cli.Refused(err)
		}
		awaitAllNodes(ctx, lock, s)
		return q.print(lock)
	})
}

// grant is a lock as acquire and renew print it.
type grant struct {
	Key   string    `json:"key"`
	Token string    `json:"token"`
	Fence int64     `json:"fence,omitempty"`
	Until time.Time `json:"until"`
	Nodes int       `json:"nodes"`

	Permit *int `json:"permit,omitempty"` // with --holders
}

func (q *acquire) print(lock *redlock.Lock) error {
	g := grant{
		Key: lock.Key(), Token: lock.Token(), Fence: lock.Fence(), Nodes: lock.Nodes(),
		Until: lock.Until().UTC().Truncate(time.Millisecond),
	}
	if q.Holders != 0 {
		g.Permit = new(lock.Permit())
	}
	if q.json {
		return writeJSON(q.app.Out, g)
	}
	var b strings.Builder
	assign := func(name, value string) { fmt.Fprintf(&b, "%s=%s\n", name, cli.Quoted(value)) }
	assign("REDLOCK_KEY", g.Key)
	assign(cli.TokenVariable, g.Token)
	if g.Fence != 0 {
		assign("REDLOCK_FENCE", strconv.FormatInt(g.Fence, 10))
	}
	if g.Permit != nil {
		assign("REDLOCK_PERMIT", strconv.Itoa(*g.Permit))
	}
	assign("REDLOCK_UNTIL", g.Until.Format("2006-01-02T15:04:05.000Z"))
	_, err := io.WriteString(q.app.Out, b.String())
	return err
}
