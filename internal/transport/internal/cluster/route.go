package cluster

import (
	"context"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/wire"
)

// A cluster client sends INFO to an arbitrary server. A question for a particular primary therefore needs a route: a
// key in one of that primary's slots. A ClusterClient exposes the client that it uses for the key's primary. A wrapper
// does not, so the question is sent as a script that declares the key. The server then checks the user's right to the
// key, although the script does not touch the key.

// clusterClient is a *redis.ClusterClient, or a type that embeds one.
type clusterClient interface {
	MasterForKey(ctx context.Context, key string) (*redis.Client, error)
	ReloadState(ctx context.Context)
	Options() *redis.ClusterOptions
}

// infoQuestion asks a server about itself, either with commands or with a script. Only the first command must succeed.
type infoQuestion struct {
	commands [][]any
	script   string
}

var (
	// runAndRole asks for a fifth of the default sections' bytes.
	runAndRole = infoQuestion{
		[][]any{{"info", "server", "replication"}},
		`return redis.call('INFO', 'replication') .. redis.call('INFO', 'server')`,
	}

	// runAndRoleApart asks for each section separately. Only the first command must succeed, so the role comes first. Otherwise a
	// replica could report its run without its role, and pass for a primary.
	runAndRoleApart = infoQuestion{[][]any{wire.InfoReplication, wire.InfoServer}, runAndRole.script}

	// withMemory asks for the default sections, from which package eviction learns how full the server is.
	withMemory = infoQuestion{[][]any{wire.InfoPlain}, `return redis.call('INFO')`}

	// withCounts asks for the default sections, and for commandstats, from which package slotdate learns that keys have moved.
	withCounts = infoQuestion{
		[][]any{wire.InfoPlain, {"info", "commandstats"}},
		`local info, counts = redis.call('INFO'), redis.pcall('INFO', 'commandstats')
return info .. (type(counts) == 'string' and counts or '')`,
	}
)

// runAndRoleOf asks the primary of a key, with one command if it can, because some services bill by the request.
func (c *Cluster) runAndRoleOf(ctx context.Context, key string) (wire.Value, error) {
	if c.showsPrimaries() && !c.takesOneSection.Load() {
		info, err := c.infoOf(ctx, key, runAndRole)
		isRefused := info.Kind == wire.Failure && !wire.IsPassing(info.Err())
		isPartial := err == nil && wire.RoleOf(info.Text) == wire.Untold
		if !isRefused && !isPartial {
			return info, err
		}
		c.takesOneSection.Store(true)
	}
	return c.infoOf(ctx, key, runAndRoleApart)
}

func (c *Cluster) infoOf(ctx context.Context, key string, q infoQuestion) (wire.Value, error) {
	script := []any{"eval", q.script, 1, key}
	if !c.showsPrimaries() {
		reply, err := c.sender.Ask(ctx, c.sender.Client, script)
		return reply, refusalOf(err, "INFO in scripts, which a wrapped ClusterClient needs (give the client itself to New)")
	}
	client, err := c.primaryOf(ctx, key)
	if err != nil {
		return wire.Value{}, err
	}
	reply, err := c.infoFrom(ctx, client, q)
	if err != nil {
		return reply, refusalOf(err, "INFO")
	}
	c.witnesses.add(wire.RunOf(reply.Text), client)
	if successor := c.successorOf(reply.Text, key); successor != nil {
		c.reload()
		if later, err := c.infoFrom(ctx, successor, q); err == nil {
			reply = later
		}
	}
	// The client's outdated map of slots has led to a replica. Unlike INFO, a script with a key is redirected to the primary.
	if wire.RoleOf(reply.Text) == wire.Replica {
		c.reload()
		if redirected, err := c.sender.Ask(ctx, c.sender.Client, script); err == nil {
			return redirected, nil
		}
	}
	return reply, nil
}

// identify returns the reply of p to INFO, with its statistics. If p has failed, the client's map may lack p's slots, and the
// client then picks any server. So if the reply comes from another address than p's, identify sends that server EXISTS for one
// of p's keys, and returns errStaleSlots if the server says that it does not serve the slot.
func (c *Cluster) identify(ctx context.Context, p primary) (wire.Value, error) {
	info, err := c.infoOf(ctx, p.route, withCounts)
	server := c.otherServerFor(p, info.Text)
	if err != nil || server == nil {
		return info, err
	}
	reply, _ := c.sender.Ask(ctx, server, []any{"exists", p.route}) // only the two errors below show a wrong server
	if strings.HasPrefix(reply.Text, "MOVED ") || isFromRemovedServer(reply) {
		return info, errStaleSlots
	}
	return info, nil
}

// infoFrom asks one server directly, and joins its replies. It returns an error reply as an error, which is not redacted.
func (c *Cluster) infoFrom(ctx context.Context, server pipeline.Client, q infoQuestion) (wire.Value, error) {
	replies, err := c.sender.SendBy(ctx, server, q.commands...)
	if err != nil {
		return wire.Value{}, err
	}
	info := replies[0]
	for _, more := range replies[1:] {
		if info.Kind == wire.Text && more.Kind == wire.Text {
			info.Text += "\r\n" + more.Text
		}
	}
	return info, info.Err()
}

func (c *Cluster) showsPrimaries() bool {
	_, shows := c.sender.Client.(clusterClient)
	return shows
}

// primaryOf returns the client for the primary of a key, by the client's own map of slots. The caller has
// checked [Cluster.showsPrimaries].
func (c *Cluster) primaryOf(ctx context.Context, key string) (client *redis.Client, err error) {
	defer pipeline.Rescue("the client", &err)
	client, err = c.sender.Client.(clusterClient).MasterForKey(ctx, key)
	if err != nil {
		return nil, &wire.Unreached{Err: wire.Redact(err)}
	}
	return client, nil
}

// route gives each primary of t a key in one of its slots, by which commands reach it. Each discovery uses new keys, so that it
// does not keep hitting a slot that is moving, whose keys may lead to either of two primaries.
func (c *Cluster) route(t *topology) {
	stem := c.cfg.Prefix + wire.GreetingKey
	if allowed := c.allowedKey.Load(); allowed != nil {
		stem = *allowed
	}
	stem += "-" + strconv.FormatUint(uint64(c.discoveries.Add(1)), 10) + "-"
	for i := range t.primaries {
		t.primaries[i].route = keyOn(&t.primaries[i], stem)
	}
}

// keyOn returns a key in one of p's slots. The key begins with as much of stem as possible.
func keyOn(p *primary, stem string) string {
	if p.serves(wire.Slot(stem)) {
		return stem
	}
	stem, _, _ = strings.Cut(stem, "}") // with a complete {tag}, the suffix below could not change the slot
	for n := 0; ; n++ {
		key := stem + strconv.Itoa(n)
		if p.serves(wire.Slot(key)) {
			return key
		}
	}
}

// maxStem is how many bytes of a key noteAllowed keeps at most, which is enough to match the key pattern of an ACL.
const maxStem = 256

// noteAllowed records a key that the ACL allows the Redis user to access. Later discoveries reach each primary with a key
// that begins the same way (see [Cluster.route]), and so probably matches the same ACL pattern.
func (c *Cluster) noteAllowed(key string) {
	c.allowedKey.Store(new(key[:min(len(key), maxStem)]))
}
