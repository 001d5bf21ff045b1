package opaque

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"

	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/wire"
)

// A pipeline has the values of its caller's ctx only if the pipeline carries a single call. If a hook builds the name
// of a key from a ctx value, one lock therefore has two names, and can have two holders. To detect this, a pipeline
// records which values the hooks ask for. If a value may have changed the name of a key, the key is sent again in a
// harmless command: with the caller's values if the pipeline lacked them, and otherwise without them. If the hooks give
// the key a different name the second time, the node refuses all acquires from then on. The key of that first lock may stay
// until it expires.

var errNamedByCtx = errors.New("a hook of the client names keys by a value in the ctx, which calls that share a pipeline " +
	"do not have, so a lock could get two holders: put that value, such as the tenant, into the name of the lock")

// maxVetted limits the size of the cache [vetted]. Once it is full, the check for a renamed key is repeated for new entries.
const maxVetted = 256

// Caller describes a call in a pipeline, if the call has a ctx from the application.
type Caller struct {
	Ctx      context.Context
	Key      string // the first key that the call's command declares; "" unless the call is an acquire
	IsLender bool   // this is the only call, so the pipeline has the values of Ctx
}

// pipelineCtx is the ctx of one pipeline. It is not cancelled when the ctx of a caller is.
type pipelineCtx struct {
	context.Context
	client  *Client
	callers []Caller

	mu       sync.Mutex // guards the fields below, because hooks may run on several goroutines
	watched  *Caller    // the first acquire whose ctx has a value that a hook has asked for
	valueKey any        // the ctx key with which the hook has asked for the value
	sentAs   string     // the name of the watched acquire's key after the hooks have run
}

type pipelineKey struct{}

// Value implements [context.Context]. It returns a value from a caller's ctx only if that caller is alone in the
// pipeline. If a hook asks for a value in the ctx of an acquire, Value notes the acquire, to check if its key gets renamed.
func (p *pipelineCtx) Value(key any) any {
	if key == (pipelineKey{}) {
		return p
	}
	if value := p.Context.Value(key); value != nil { // such as the internal key by which package context finds a parent
		return value
	}
	for i := range p.callers {
		c := &p.callers[i]
		value := c.Ctx.Value(key)
		if value == nil {
			continue
		}
		if c.Key != "" {
			p.watch(c, key)
		}
		if c.IsLender {
			return value
		}
		if c.Key != "" {
			break
		}
	}
	return nil
}

func (p *pipelineCtx) watch(c *Caller, valueKey any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.watched == nil && (c.IsLender || !p.client.vetted.has(valueKey)) {
		p.watched, p.valueKey, p.sentAs = c, valueKey, c.Key
	}
}

// noteNames records the name that the hooks have given to the key of [pipelineCtx.watched]. commands has the arguments as
// they were before the hooks ran, and sent has the same commands afterwards.
func noteNames(ctx context.Context, commands [][]any, sent []pipeline.Command) {
	p, ok := ctx.Value(pipelineKey{}).(*pipelineCtx)
	if !ok {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := 0; p.watched != nil && i < len(commands); i++ {
		if at := wire.FirstKeyIndex(commands[i]); at > 0 && commands[i][at] == p.watched.Key && p.sentAs == p.watched.Key {
			p.sentAs = fmt.Sprint(sent[i].Args()[at])
		}
	}
}

// seen is called when the pipeline is over. It returns the acquire whose ctx values a hook has asked for, or nil, and the
// name under which the acquire's key was sent.
func (p *pipelineCtx) seen() (watched *Caller, sentAs string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.watched, p.sentAs
}

// affixes are what a hook has put around a key.
type affixes struct{ before, after string }

// checkNames is called after a pipeline, before the replies count. If a hook may have renamed an acquire's key by a ctx
// value, checkNames sends the key again and compares the two names. If they differ, it refuses the client.
// It returns an error only if the second pipeline fails, so that the names cannot be compared.
func (c *Client) checkNames(p *pipelineCtx) error {
	watched, sentAs := p.seen()
	if watched == nil {
		return nil
	}
	twin := &pipelineCtx{Context: p.Context, client: c, watched: watched, sentAs: watched.Key}
	harmless := p.valueKey // remembered if the names match, so that this check need not be repeated
	if watched.IsLender {
		before, after, _ := strings.Cut(sentAs, watched.Key)
		harmless = affixes{before, after}
		if sentAs == watched.Key || c.vetted.has(harmless) {
			return nil
		}
	} else {
		twin.callers = []Caller{{Ctx: watched.Ctx, IsLender: true}}
	}
	if _, err := c.sender.Send(twin, c.cfg.Release.Trial(watched.Key)); err != nil {
		return err
	}
	if _, twinSentAs := twin.seen(); twinSentAs == sentAs {
		c.vetted.add(harmless)
	} else {
		_ = c.cfg.Names.Refuse(errNamedByCtx)
		c.cfg.Wake()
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
	if len(v.all) < maxVetted && reflect.ValueOf(key).Comparable() {
		v.all[key] = true
	}
}
