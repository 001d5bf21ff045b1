package node

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"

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

// infoDefault asks for the default sections of INFO, which include all sections that an [identity] needs.
var infoDefault = []any{"info"}

const infoScript = `return redis.call('INFO')`

// infoOf sends INFO to the primary that serves key, and returns the reply.
func (o *opaqueClient) infoOf(ctx context.Context, key string) (wire.Value, error) {
	if !o.showsPrimaries() {
		reply, err := o.ask(ctx, o.Client, []any{"eval", infoScript, 1, key})
		return reply, refusalOf(err, "INFO in scripts, which a wrapped ClusterClient needs (give the client itself to New)")
	}
	client, err := o.primaryOf(ctx, key)
	if err != nil {
		return wire.Value{}, err
	}
	reply, err := o.ask(ctx, client, infoDefault)
	return reply, refusalOf(err, "INFO")
}

func (o *opaqueClient) showsPrimaries() bool {
	_, shows := o.Client.(clusterClient)
	return shows
}

// primaryOf returns the client for the primary of a key, by the client's own map of slots. The caller has
// checked [opaqueClient.showsPrimaries].
func (o *opaqueClient) primaryOf(ctx context.Context, key string) (client *redis.Client, err error) {
	defer rescue("the client", &err)
	client, err = o.Client.(clusterClient).MasterForKey(ctx, key)
	if err != nil {
		return nil, &wire.Unreached{Err: wire.Redact(err)}
	}
	return client, nil
}

// route gives each primary of t its route. Each discovery uses new keys as routes, because a key whose slot is moving
// leads to two primaries.
func (o *opaqueClient) route(t *topology) {
	stem := o.node.Prefix + greetingKey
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
