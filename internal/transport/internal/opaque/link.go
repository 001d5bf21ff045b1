package opaque

import (
	"context"

	"github.com/redlock-go/redlock/internal/transport/internal/cluster"
	"github.com/redlock-go/redlock/internal/transport/internal/handshake"
	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/wire"
)

// Link sends pipelines to a server that has been greeted. Several may be under way at a time, and they may overtake
// each other.
type Link struct {
	Greeting handshake.Greeting

	client   *Client
	cluster  *cluster.Link // nil for a single server
	pipeline pipelineFunc
	life     context.Context // ends at Close; like all fields, it is set by the greeting and never changes
	end      context.CancelFunc
}

// pipelineFunc sends one pipeline. It returns a reply for each of the sections of INFO, followed by the replies to the
// commands, although it asks for INFO after the commands. It is safe for concurrent use.
type pipelineFunc func(ctx context.Context, sections []string, commands [][]any) ([]wire.Value, error)

// Send sends the commands as one pipeline, and returns the replies in their order. Leading INFO commands are sent last,
// so that their replies tell which server has run the other commands. The error may be a [pipeline.HookError].
//
// Send returns both replies and an error if the pipeline has come back, but Send could not check whether the client's hooks
// rename its keys consistently. Such replies must not count.
func (l *Link) Send(ctx context.Context, commands [][]any, callers []Caller) ([]wire.Value, error) {
	p := &pipelineCtx{Context: ctx, client: l.client, callers: callers}
	sections, commands := splitInfo(commands)
	replies, err := l.pipeline(p, sections, commands)
	if err != nil {
		return nil, err
	}
	return replies, pipeline.MayHaveRun(l.checkNames(p))
}

// IsCluster reports whether the keys of several locks may lie on different servers.
func (l *Link) IsCluster() bool { return l.cluster != nil }

// ClusterIdentity is [cluster.Link.Identity]. The Link must lead to a cluster.
func (l *Link) ClusterIdentity(withHistory bool) wire.Identity {
	return l.cluster.Identity(withHistory)
}

// ClusterPromotion is [cluster.Link.Promotion], and is only for a Cluster.
func (l *Link) ClusterPromotion() handshake.Promotion { return l.cluster.Promotion() }

// IsLeftOver is [cluster.Link.IsLeftOver]. It returns false for one server.
func (l *Link) IsLeftOver(reply wire.Value) bool {
	return l.cluster != nil && l.cluster.IsLeftOver(reply)
}

// Watch watches a Cluster in the background, and calls changed once the Link must be replaced. It does nothing for one server.
func (l *Link) Watch(changed func(why error)) {
	if l.cluster != nil {
		l.cluster.Watch(changed)
	}
}

// Context returns a ctx that ends at Close.
func (l *Link) Context() context.Context { return l.life }

// Close ends the Link's background work. It does not wait.
func (l *Link) Close() { l.end() }

func splitInfo(commands [][]any) (sections []string, rest [][]any) {
	for len(commands) > 0 && asksForSection(commands[0]) {
		sections = append(sections, commands[0][1].(string))
		commands = commands[1:]
	}
	return sections, commands
}

func asksForSection(command []any) bool { return len(command) == 2 && command[0] == "info" }
