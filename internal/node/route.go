package node

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/handshake"
	"github.com/redlock-go/redlock/internal/pipeline"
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

// infoDefault asks for the default sections of INFO, which include all sections that an [wire.Identity] needs.
var infoDefault = []any{"info"}

// infoQuestion asks a server about itself, either with commands or with a script. Only the first command must succeed.
type infoQuestion struct {
	commands [][]any
	script   string
}

var (
	withoutCounts = infoQuestion{[][]any{infoDefault}, `return redis.call('INFO')`}

	// withCounts adds the statistics that the dates of the slots need.
	withCounts = infoQuestion{
		[][]any{infoDefault, {"info", "commandstats"}},
		`local info, counts = redis.call('INFO'), redis.pcall('INFO', 'commandstats')
return info .. (type(counts) == 'string' and counts or '')`,
	}
)

// infoOf asks the primary that serves key, and returns the reply.
func (o *opaqueClient) infoOf(ctx context.Context, key string, q infoQuestion) (wire.Value, error) {
	script := []any{"eval", q.script, 1, key}
	if !o.showsPrimaries() {
		reply, err := o.Ask(ctx, o.Client, script)
		return reply, refusalOf(err, "INFO in scripts, which a wrapped ClusterClient needs (give the client itself to New)")
	}
	client, err := o.primaryOf(ctx, key)
	if err != nil {
		return wire.Value{}, err
	}
	reply, err := o.infoFrom(ctx, client, q)
	if err != nil {
		return reply, refusalOf(err, "INFO")
	}
	o.witnesses.add(wire.RunOf(reply.Text), client)
	if wire.IsReplicasInfo(reply.Text) { // the client's map is out of date, but the script follows a redirection
		o.reload()
		if redirected, err := o.Ask(ctx, o.Client, script); err == nil {
			return redirected, nil
		}
	}
	return reply, nil
}

// identify returns the reply of p to INFO, with its statistics. A client picks any server for a slot that its map lacks,
// as it may while the slot's primary has failed. So a server at another address must not redirect the route.
func (o *opaqueClient) identify(ctx context.Context, p primary) (wire.Value, error) {
	info, err := o.infoOf(ctx, p.route, withCounts)
	server := o.witnesses.of(wire.RunOf(info.Text))
	if err != nil || server == nil || p.addr() == server.Options().Addr || p.addr() == server.Options().NodeAddress {
		return info, err
	}
	reply, _ := o.Ask(ctx, server, []any{"exists", p.route}) // any other failure says nothing about the slot
	if strings.HasPrefix(reply.Text, "MOVED ") || isFromRemovedServer(reply) {
		return info, errStaleSlots
	}
	return info, nil
}

// infoFrom asks one server directly, and joins its replies. It returns an error reply as an error, which is not redacted.
func (o *opaqueClient) infoFrom(ctx context.Context, server pipeline.Client, q infoQuestion) (wire.Value, error) {
	replies, err := o.SendBy(ctx, server, q.commands...)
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

func (o *opaqueClient) showsPrimaries() bool {
	_, shows := o.Client.(clusterClient)
	return shows
}

// primaryOf returns the client for the primary of a key, by the client's own map of slots. The caller has
// checked [opaqueClient.showsPrimaries].
func (o *opaqueClient) primaryOf(ctx context.Context, key string) (client *redis.Client, err error) {
	defer pipeline.Rescue("the client", &err)
	client, err = o.Client.(clusterClient).MasterForKey(ctx, key)
	if err != nil {
		return nil, &wire.Unreached{Err: wire.Redact(err)}
	}
	return client, nil
}

// route gives each primary of t its route. Each discovery uses new keys as routes, because a key whose slot is moving
// leads to two primaries.
func (o *opaqueClient) route(t *topology) {
	stem := o.node.Prefix + handshake.GreetingKey
	if allowed := o.allowedKey.Load(); allowed != nil {
		stem = *allowed
	}
	stem += "-" + strconv.FormatUint(uint64(o.discoveries.Add(1)), 10) + "-"
	for i := range t.primaries {
		t.primaries[i].route = keyOn(&t.primaries[i], stem)
	}
}

// keyOn returns a key in one of p's slots. The key begins with as much of stem as possible.
func keyOn(p *primary, stem string) string {
	if p.serves(wire.Slot(stem)) {
		return stem
	}
	stem, _, _ = strings.Cut(stem, "}") // a {tag} would decide the slot
	for n := 0; ; n++ {
		key := stem + strconv.Itoa(n)
		if p.serves(wire.Slot(key)) {
			return key
		}
	}
}

func (p *primary) serves(slot int) bool {
	return slices.ContainsFunc(p.slots, func(s redis.ClusterSlot) bool { return s.Start <= slot && slot <= s.End })
}

// maxStem is how many bytes of a lock's key are copied into a route at most. No key pattern in an ACL needs more.
const maxStem = 256

// noteAllowed records a key that the user has the right to, so that later routes begin like this key.
func (o *opaqueClient) noteAllowed(key string) {
	o.allowedKey.Store(new(key[:min(len(key), maxStem)]))
}
