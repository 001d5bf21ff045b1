// Package hook makes a go-redis hook of a function.
package hook

import (
	"context"

	"github.com/redis/go-redis/v9"
)

// Pipeline is a redis.Hook that sees only pipelines.
type Pipeline func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error

func (Pipeline) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (Pipeline) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (h Pipeline) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error { return h(ctx, cmds, next) }
}
