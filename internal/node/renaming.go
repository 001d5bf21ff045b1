package node

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"

	"github.com/redlock-go/redlock/internal/pipeline"
	"github.com/redlock-go/redlock/internal/wire"
)

// A pipeline has the values of its caller's ctx only if the pipeline carries a single call. If a hook builds the name
// of a key from a ctx value, one lock therefore has two names, and can have two holders. To detect this, a pipeline
// records which values the hooks ask for. If a value may have changed the name of a key, the key is sent again in a
// harmless command: with the caller's values if the pipeline lacked them, and otherwise without them. If the hooks give
// the key a different name the second time, the node refuses all acquires from then on.

var errRenames = errors.New("a hook of the client names keys by a value in the ctx, which calls that share a pipeline " +
	"do not have, so a lock could get two holders: put that value, such as the tenant, into the name of the lock")

// maxVetted is the most entries that [vetted] stores. For anything that does not fit, the names are compared again each
// time.
const maxVetted = 256

// caller describes a call in a batch, if the call has a ctx from the application.
type caller struct {
	ctx      context.Context
	key      string // the first key that the call's command declares; "" unless the call is an acquire
	isLender bool   // this is the only call in the batch, so the pipeline has the values of ctx
}

// pipelineCtx is the ctx of one pipeline. It is not cancelled when the ctx of a caller is.
type pipelineCtx struct {
	context.Context
	client  *opaqueClient
	callers []caller

	mu       sync.Mutex // hooks may run on several goroutines
	watched  *caller    // the first acquire whose ctx has a value that a hook has asked for
	valueKey any        // the ctx key with which the hook has asked for the value
	sentAs   string     // the name of the watched acquire's key after the hooks have run
}

type pipelineKey struct{}

// Value implements [context.Context]. It returns a value from a caller's ctx only if that caller is alone in the
// pipeline. If a hook asks for a value that the ctx of an acquire has, Value marks the acquire as watched.
func (p *pipelineCtx) Value(key any) any {
	if key == (pipelineKey{}) {
		return p
	}
	if value := p.Context.Value(key); value != nil { // package context looks up values of its own
		return value
	}
	for i := range p.callers {
		c := &p.callers[i]
		value := c.ctx.Value(key)
		if value == nil {
			continue
		}
		if c.key != "" {
			p.watch(c, key)
		}
		if c.isLender {
			return value
		}
		if c.key != "" {
			break
		}
	}
	return nil
}

func (p *pipelineCtx) watch(c *caller, valueKey any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.watched == nil && (c.isLender || !p.client.vetted.has(valueKey)) {
		p.watched, p.valueKey, p.sentAs = c, valueKey, c.key
	}
}

// noteNames records the name that the hooks have given to the watched key. commands has the arguments as they were
// before the hooks ran, and sent has the same commands afterwards.
func noteNames(ctx context.Context, commands [][]any, sent []pipeline.Command) {
	p, ok := ctx.Value(pipelineKey{}).(*pipelineCtx)
	if !ok {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := 0; p.watched != nil && i < len(commands); i++ {
		if at := wire.FirstKeyIndex(commands[i]); at > 0 && commands[i][at] == p.watched.key && p.sentAs == p.watched.key {
			p.sentAs = fmt.Sprint(sent[i].Args()[at])
		}
	}
}

// seen is called when the pipeline is over. It returns the watched acquire, or nil, and the name under which the
// acquire's key was sent.
func (p *pipelineCtx) seen() (watched *caller, sentAs string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.watched, p.sentAs
}

// affixes are what a hook has put around a key.
type affixes struct{ before, after string }

// checkNames is called after a pipeline, before the replies count. If a ctx value may have changed the name of the
// watched key, checkNames sends the key again and compares the two names. If they differ, it marks the node as
// misnamed. It returns an error only if the second pipeline fails, so that the names cannot be compared.
func (br *bridge) checkNames(p *pipelineCtx) error {
	watched, sentAs := p.seen()
	if watched == nil {
		return nil
	}
	twin := &pipelineCtx{Context: p.Context, client: br.client, watched: watched, sentAs: watched.key}
	harmless := p.valueKey // the entry to add to vetted if the names match
	if watched.isLender {
		before, after, _ := strings.Cut(sentAs, watched.key)
		harmless = affixes{before, after}
		if sentAs == watched.key || br.client.vetted.has(harmless) {
			return nil
		}
	} else {
		twin.callers = []caller{{ctx: watched.ctx, isLender: true}}
	}
	n := br.conn.node
	if _, err := br.pipeline(twin, nil, [][]any{n.Release.Trial(watched.key)}); err != nil {
		return err
	}
	if _, twinSentAs := twin.seen(); twinSentAs == sentAs {
		br.client.vetted.add(harmless)
	} else if !n.misnamed.Swap(true) && n.Hooks.Refusing != nil {
		n.Hooks.Refusing(errRenames)
	}
	return nil
}

// vetted remembers what was found harmless: the ctx keys whose values have changed no name, and the [affixes] that do
// not depend on any ctx value.
type vetted struct {
	mu  sync.Mutex
	all map[any]bool
}

func (v *vetted) has(key any) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return reflect.ValueOf(key).Comparable() && v.all[key]
}

func (v *vetted) add(key any) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.all == nil {
		v.all = make(map[any]bool)
	}
	if len(v.all) < maxVetted && reflect.ValueOf(key).Comparable() {
		v.all[key] = true
	}
}
