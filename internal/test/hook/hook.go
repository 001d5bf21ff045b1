// Package hook makes a go-redis hook of a function.
package hook

import (
	"context"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/wire"
)

// Pipeline is a redis.Hook that sees only pipelines.
type Pipeline func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error

func (Pipeline) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (Pipeline) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (h Pipeline) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error { return h(ctx, cmds, next) }
}

// Single is a redis.Hook that sees only commands outside pipelines, each as a pipeline of one.
type Single Pipeline

func (Single) DialHook(next redis.DialHook) redis.DialHook { return next }

func (Single) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func (h Single) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		return h(ctx, []redis.Cmder{cmd}, func(ctx context.Context, cmds []redis.Cmder) error { return next(ctx, cmds[0]) })
	}
}

// AddEverywhere lets h see all commands of a client, in and outside pipelines.
func AddEverywhere(client redis.UniversalClient, h Pipeline) {
	client.AddHook(h)
	client.AddHook(Single(h))
}

// Renaming returns a hook that puts a prefix before each key of these commands, or of all commands if none is named.
func Renaming(prefix string, only ...string) Pipeline {
	return func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
		for _, cmd := range cmds {
			if args := cmd.Args(); only == nil || slices.Contains(only, cmd.Name()) {
				for i, key := range wire.KeysOf(args) {
					args[wire.FirstKeyIndex(args)+i] = prefix + key
				}
			}
		}
		return next(ctx, cmds)
	}
}
