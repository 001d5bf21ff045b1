package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/internal/handshake"
	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/wire"
)

// runIDScript returns the run of the server that executes it. It is sent after a command, with the same key, so that it
// follows the same redirections as the command. The script also returns the server's role, because a former primary
// does not redirect the script if the client reads from replicas. The key comes last, as a hook may have renamed it.
// It searches for plain text first, because Lua would try a pattern at every position.
const runIDScript = `local info = redis.call('INFO', 'server') .. redis.call('INFO', 'replication')
local function line(name)
	local at = string.find(info, name .. ':', 1, true)
	return (at and string.match(info, '^%S+', at) or '') .. '\n'
end
return line('run_id') .. line('process_id') .. line('role') .. 'key:' .. KEYS[1]`

var errFoundRoute = errors.New("the cluster can be asked who it is now")

// Link sends pipelines to a cluster, several at a time. It belongs to one topology, as a connection belongs to one run of a
// server. Any sign of a different primary ends the Link, and the next greeting finds out what has changed.
type Link struct {
	// These are set by the greeting, and do not change afterwards.
	Greeting handshake.Greeting
	cluster  *Cluster
	life     context.Context // ends when the Link is closed, which stops its background work
	topology *topology       // nil if the primaries refuse to be discovered
	heard    clock.Instant   // the primaries of the topology had said who they are by then
	seeksKey bool            // the discovery failed only because the ACL denies the keys that it made up to reach primaries

	isRedirected bool // the client follows MOVED and ASK

	// asksDirectly means that votes are checked with a separate INFO to each primary. It is set permanently once a primary has
	// refused runIDScript, provided that the cluster client gives access to its client for each primary. All keys are still served.
	asksDirectly atomic.Bool

	// These have an entry for each primary of the topology.
	isStamped []atomic.Bool // the script has confirmed a stamp of the client
	isPaused  []atomic.Bool // see [Link.findPauses]

	checks checks

	mu           sync.Mutex    // guards the field below
	rediscovered clock.Instant // when a vote from an unknown server has last led to a discovery
}

type keyedCommand struct {
	args   []any
	key    string      // the command's first key
	index  int         // the command's position in the pipeline
	hooked []any       // args as the client's hooks have left them
	reply  *wire.Value // where the command's reply is stored
	script wire.Value  // the reply to the runIDScript that followed the command; zero if no script was sent
	voter  string      // the run of the primary that has answered, by the script or else by the client's stamp; "" if unknown
}

// Send sends one pipeline, and returns an empty reply for each of these sections of INFO, followed by those to the
// commands. If there are sections, it verifies [Link.Identity] by the rule for votes in the package comment.
func (l *Link) Send(ctx context.Context, sections []string, commands [][]any) ([]wire.Value, error) {
	replies := make([]wire.Value, len(sections)+len(commands))
	identifies := sections != nil && l.topology != nil
	var ofAll *check
	if identifies {
		ofAll = l.checkForVotes()
	}
	cfg := &l.cluster.cfg
	begin, byScript := cfg.Clock(), identifies && !l.asksDirectly.Load()
	votes, err := l.send(ctx, commands, replies[len(sections):], byScript)
	if err == nil && identifies && cfg.Clock().Since(begin) > cfg.Pulse.Allow(cmp.Or(cfg.UrgentTimeout, cfg.Timeout)) {
		ofAll = l.checkForVotes() // the client may have held the votes back until the first check no longer covered them
	}
	if err == nil && identifies {
		err = pipeline.MayHaveRun(l.checkVotes(ctx, votes))
	}
	if err == nil && l.seeksKey {
		err = l.findKey(votes)
	}
	if err != nil {
		return nil, err
	}
	// If go-redis cannot log in after a redirection, it returns that error as the reply, and the error may quote a password.
	for i := len(sections); i < len(replies); i++ {
		replies[i] = wire.RedactUnknown(replies[i])
	}
	return replies, pipeline.MayHaveRun(ofAll.await(ctx))
}

// Identity returns who the server is that the cluster poses as. It has a history only if withHistory is set. A primary's history
// changes when its first replica connects, which only a later discovery shows.
func (l *Link) Identity(withHistory bool) wire.Identity {
	id := l.Greeting.Identity
	if latest := l.cluster.topology.Load(); !withHistory {
		id.History = ""
	} else if l.topology != nil && latest.hasRunsOf(l.topology) {
		id.History = latest.history()
	}
	return id
}

// IsLeftOver reports whether a reply is a redirection that the client should have followed. If server A redirects a command to B,
// and B does not reply, go-redis returns A's MOVED or ASK as the result, although the command may have run on B.
func (l *Link) IsLeftOver(reply wire.Value) bool {
	isRedirection := strings.HasPrefix(reply.Text, "MOVED ") || strings.HasPrefix(reply.Text, "ASK ")
	return l.isRedirected && reply.Kind == wire.Failure && isRedirection
}

// takeTurn reports whether the caller should repeat the discovery, which one caller may do in each CheckPeriod.
func (l *Link) takeTurn() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.cluster.cfg.Clock()
	if now.Since(l.rediscovered) < l.cluster.cfg.CheckPeriod {
		return false
	}
	l.rediscovered = now
	return true
}

// send sends the commands as one pipeline, and stores their replies in replies. It returns the commands whose replies
// may be votes. If byScript is true, [runIDScript] follows each such command, unless its stamp can be trusted. Reads are not
// among them, or [Link.findKey] would settle on a key that the user may only read, and restarts would go unnoticed.
func (l *Link) send(
	ctx context.Context, commands [][]any, replies []wire.Value, byScript bool,
) (votes []*keyedCommand, err error) {
	var sent [][]any
	var into []*wire.Value // where the reply to each command of the pipeline goes
	for i, args := range commands {
		if args[0] == "info" && l.cluster.showsPrimaries() {
			if replies[i], err = l.info(ctx, args); err != nil {
				return nil, err
			}
			continue
		}
		if l.Greeting.Identity.Mode == wire.ClusterMode {
			args = wire.Colocated(args)
		}
		keys := wire.KeysOf(args)
		if outage := l.outageOf(keys); outage != nil { // go-redis would wait for that primary, delaying the whole pipeline
			replies[i] = wire.Value{Kind: wire.Failure, Text: outage.Error()}
			continue
		}
		sent = append(sent, args)
		into = append(into, &replies[i])
		if len(keys) == 0 || args[0] == "pttl" || args[0] == "get" || callsScript(args, l.cluster.cfg.Release) {
			continue
		}
		vote := &keyedCommand{args: args, key: keys[0], index: len(sent) - 1, reply: &replies[i]}
		votes = append(votes, vote)
		if byScript && !l.trustsStamp(vote.key) {
			sent = append(sent, []any{"eval", runIDScript, 1, vote.key})
			into = append(into, &vote.script)
		}
	}
	if sent == nil {
		return nil, nil
	}
	answers, hooked, err := l.cluster.sender.SendAndShow(ctx, sent)
	isUnanswered := err != nil && (ctx.Err() != nil || !pipeline.IsHookError(err)) // a hook's error counts if we gave up waiting
	if isUnanswered || slices.ContainsFunc(answers, mayHaveSuccessor) {
		// The client may map a slot to a server that is gone. A greeting would reload the map, but none comes if this Link survives.
		l.cluster.reload()
	}
	if err != nil {
		return nil, err
	}
	for i, answer := range answers {
		*into[i] = answer
	}
	for _, v := range votes {
		v.hooked, v.voter = hooked[v.index].Args(), hooked[v.index].Run
		if v.hooked[wire.FirstKeyIndex(v.args)] != v.key && v.route() != v.key {
			l.cluster.movesKeys.Store(true)
		}
		if v.script.Kind != wire.Nil {
			l.readScript(v, hooked[v.index+1].Run)
		}
	}
	return votes, nil
}

// info answers a caller's INFO outside the pipeline. Servers tag INFO as a command for all shards, and a ClusterClient that
// follows such tags refuses the whole pipeline, including the locks in it. A section gets an empty reply, as in [Link.Send].
func (l *Link) info(ctx context.Context, args []any) (wire.Value, error) {
	c := l.cluster
	if len(args) > 1 {
		return wire.Value{}, nil
	}
	key := c.cfg.Prefix + wire.GreetingKey
	if l.topology != nil {
		key = l.topology.youngest().route // a primary that has answered the discovery
	}
	primary, err := c.primaryOf(ctx, key)
	if err != nil {
		return wire.Value{}, err
	}
	replies, err := c.sender.SendBy(ctx, primary, args)
	if err != nil {
		return wire.Value{}, err
	}
	return replies[0], nil
}

// trustsStamp reports whether the client is known to stamp the replies of a key's primary with the right run. Suppose a slot moves
// after the greeting from A, which has stamps, to B, which has none. The Link still expects A and omits the script, so B's vote
// has an unknown voter. After such a vote, no stamp is trusted until the primaries change or [Link.refreshDates] clears
// Cluster.doubted.
func (l *Link) trustsStamp(key string) bool {
	i := l.topology.indexOfOwner(wire.Slot(key))
	return i >= 0 && l.isStamped[i].Load() && l.cluster.doubted.Load() == nil
}

// readScript sets the voter of v from the reply to [runIDScript]. stamp is the client's stamp on that reply.
func (l *Link) readScript(v *keyedCommand, stamp string) {
	v.voter = ""
	if info, _ := v.servedBy(); v.script.Kind == wire.Text && wire.RoleOf(info) != wire.Replica {
		v.voter = wire.RunOf(info)
	}
	if i := l.topology.indexOfRun(v.voter); i >= 0 && v.voter == stamp {
		l.isStamped[i].Store(true)
	}
}

func callsScript(args []any, s wire.Script) bool {
	if args[0] == "set" {
		return false
	}
	return args[1] == s.SHA || args[1] == s.Body
}

// checkVotes makes sure that only votes from primaries of the topology count. It returns an error if the Link must end.
func (l *Link) checkVotes(ctx context.Context, votes []*keyedCommand) error {
	votes = slices.DeleteFunc(slices.Clone(votes), l.needsNoCheck)
	refused := func(v *keyedCommand) bool { return wire.IsLasting(v.script.Err()) }
	if l.cluster.showsPrimaries() && slices.ContainsFunc(votes, refused) {
		l.cluster.cfg.Dates.Abandon()
		l.asksDirectly.Store(true)
	}
	if l.asksDirectly.Load() {
		return l.checkDirectly(ctx, votes)
	}
	for _, v := range votes {
		if l.topology.indexOfRun(v.voter) < 0 {
			if !l.outlivesUnknownVoter(ctx) {
				return errClusterChanged
			}
			*v.reply = unknownVoter
		}
	}
	// A vote from an undiscovered primary would erase its slot's date, so votes are noted only after all have been checked.
	for _, v := range votes {
		if v.reply.Kind != wire.Failure {
			l.cluster.noteVote(v)
		}
	}
	return nil
}

// unknownVoter replaces the vote of a server that is importing a slot, since a restart of that server might go unnoticed.
var unknownVoter = wire.Value{Kind: wire.Failure, Text: "TRYAGAIN the server that has answered does not own the slot yet"}

// outlivesUnknownVoter reports whether the Link can go on after a vote from a server outside its topology. Such a vote may mean
// a failover, so the first such vote ends the Link. But a vote may also come from a new primary that is importing its first slot.
// So after further such votes, the Link goes on for as long as discoveries find the same primaries.
func (l *Link) outlivesUnknownVoter(ctx context.Context) bool {
	if doubted := l.cluster.doubted.Swap(l.topology); doubted == nil || !doubted.isLike(l.topology) {
		return false
	}
	if !l.takeTurn() {
		return true
	}
	found, err := l.cluster.discoverTopology(ctx)
	return err == nil && found.isLike(l.topology)
}

// servedBy reads the reply to [runIDScript]: what the server has said about itself, and the key that it has seen.
func (v *keyedCommand) servedBy() (info, key string) {
	info, key, _ = strings.Cut(v.script.Text, "\nkey:")
	return info, key
}

// route returns a key in the slot to which the command went. If a go-redis hook has renamed the key within its slot, route
// returns the original name, because a hook may rename the result again, and the ACL may deny a key that is renamed twice.
func (v *keyedCommand) route() string {
	if renamed := fmt.Sprintf("%s", v.hooked[wire.FirstKeyIndex(v.args)]); wire.Slot(renamed) != wire.Slot(v.key) {
		return renamed
	}
	return v.key
}

// needsNoCheck reports whether a reply means the same whichever server has given it. This is true of an error, which is
// not a vote. It is also true of a successful renewal, because a server that still had the token has not lost it. That
// server may be a new primary to which the key has just moved.
func (l *Link) needsNoCheck(v *keyedCommand) bool {
	if v.reply.Kind == wire.Failure {
		return true
	}
	return callsScript(v.args, l.cluster.cfg.Renew) && wire.ReadRenewal(*v.reply).Outcome == wire.Done
}

// checkDirectly does the work of [Link.checkVotes] without [runIDScript]: it asks the primaries for INFO,
// which costs a second round trip. The client's map of slots may be out of date, so each primary must also show that it
// serves the keys, by answering EXISTS for them without a redirection.
func (l *Link) checkDirectly(ctx context.Context, votes []*keyedCommand) error {
	var primaries []*redis.Client
	questions, about := make(map[*redis.Client][][]any), make(map[*redis.Client][]*keyedCommand)
	for _, v := range votes {
		key := v.route()
		primary, err := l.cluster.primaryOf(ctx, key)
		if err != nil {
			return err
		}
		if questions[primary] == nil {
			primaries = append(primaries, primary)
		}
		questions[primary] = append(questions[primary], []any{"exists", key})
		about[primary] = append(about[primary], v)
	}
	return allAgree(l.cluster.sender, len(primaries), func(i int) (bool, error) {
		replies, err := l.cluster.sender.SendBy(ctx, primaries[i], append(questions[primaries[i]], wire.InfoPlain)...)
		if err != nil {
			return false, err
		}
		for j, v := range about[primaries[i]] {
			if strings.HasPrefix(replies[j].Text, "ASK ") {
				*v.reply = unknownVoter
			} else if replies[j].Kind == wire.Failure {
				return false, nil
			}
		}
		return l.topology.has(replies[len(replies)-1].Text), nil
	})
}

// allAgree calls confirms concurrently for n primaries, to learn whether the topology is still correct. It returns an
// error as soon as a primary fails to confirm the topology.
func allAgree(sender *pipeline.Sender, n int, confirms func(i int) (bool, error)) error {
	results := askEach(sender, n, func(i int) (wire.Value, error) {
		ok, err := confirms(i)
		if err == nil && !ok {
			err = errClusterChanged
		}
		return wire.Value{}, err
	})
	for range n {
		if r := <-results; r.err != nil {
			return r.err
		}
	}
	return nil
}

// findKey looks for a command that has succeeded, which shows that the ACL allows its key. If there is one, findKey passes
// the key to [Cluster.noteAllowed], and returns errFoundRoute to end the Link, so that the discovery is tried again.
func (l *Link) findKey(votes []*keyedCommand) error {
	for _, v := range votes {
		if v.reply.Kind != wire.Failure {
			l.cluster.noteAllowed(v.key)
			return errFoundRoute
		}
	}
	return nil
}
