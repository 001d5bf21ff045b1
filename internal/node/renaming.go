package node

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"

	"github.com/redlock-go/redlock/internal/wire"
)

// A pipeline has the values of its caller's ctx only if it has a single call. If a hook makes the name of a key from
// such a value, one lock has two names, and can have two holders. So a pipeline watches which values the hooks ask for.
// If one may have decided on a key, that key is sent again in a harmless command, with the values if they were missing
// and otherwise without them. If the names differ, the node refuses all acquires from then on.

var errRenames = errors.New("a hook of the client names keys by a value in the ctx, which calls that share a pipeline " +
	"do not have, so a lock could get two holders: put that value, such as the tenant, into the name of the lock")

// maxVetted bounds the memory of what was found harmless. Beyond it, the comparison is repeated each time.
const maxVetted = 256

// caller is a call in a batch that has the application's ctx.
type caller struct {
	ctx      context.Context
	key      string // the first that its command declares; "" unless it is an acquire
	isLender bool   // it is the only call, so the pipeline has its values
}

// pipelineCtx is the ctx of one pipeline. It does not end with that of any caller.
type pipelineCtx struct {
	context.Context
	client  *opaqueClient
	callers []caller

	mu       sync.Mutex // hooks may run on several goroutines
	watched  *caller    // the first acquire that has a value for which a hook has asked
	valueKey any        // of that value
	sentAs   string     // the name of its key after the hooks
}

type pipelineKey struct{}

// Value returns the value of a lone caller, and notes if a hook asks for one that an acquire has.
func (p *pipelineCtx) Value(key any) any {
	if key == (pipelineKey{}) {
		return p
	}
	if value := p.Context.Value(key); value != nil { // package context asks for its own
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

// noteNames records what the hooks have made of the watched key. sent has the commands that they have seen.
func noteNames(ctx context.Context, commands [][]any, sent []command) {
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

// seen returns the watched acquire of a pipeline that is over, or nil, and the name under which its key was sent.
func (p *pipelineCtx) seen() (watched *caller, sentAs string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.watched, p.sentAs
}

// affixes are what a hook has put around a key.
type affixes struct{ before, after string }

// checkNames follows a pipeline, before its replies count. It returns an error only if the comparison has failed.
func (br *bridge) checkNames(p *pipelineCtx) error {
	watched, sentAs := p.seen()
	if watched == nil {
		return nil
	}
	twin := &pipelineCtx{Context: p.Context, client: br.client, watched: watched, sentAs: watched.key}
	harmless := p.valueKey // what need not be compared again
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

// vetted has the keys of ctx values that have changed no name, and the [affixes] that do not depend on any value.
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
