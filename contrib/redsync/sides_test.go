package redsync_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	upstream "github.com/go-redsync/redsync/v4"
	upstreamredis "github.com/go-redsync/redsync/v4/redis"
	upstreampool "github.com/go-redsync/redsync/v4/redis/goredis/v9"
	goredislib "github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/contrib/redsync"
	"github.com/redlock-go/redlock/contrib/redsync/redis"
	"github.com/redlock-go/redlock/contrib/redsync/redis/goredis/v9"
	"github.com/redlock-go/redlock/redlocktest"
)

// mutex is what the Mutex of both libraries has.
type mutex interface {
	TryLockContext(context.Context) error
	LockContext(context.Context) error
	UnlockContext(context.Context) (bool, error)
	ExtendContext(context.Context) (bool, error)
	ValidContext(context.Context) (bool, error)
	Value() string
}

// library starts a process over these clients, and returns its NewMutex.
type library func(t *testing.T, clients []goredislib.UniversalClient) func(m settings, value string) mutex

const (
	tries = 3
	delay = 50 * time.Millisecond
)

func original(_ *testing.T, clients []goredislib.UniversalClient) func(settings, string) mutex {
	var pools []upstreamredis.Pool
	for _, c := range clients {
		pools = append(pools, upstreampool.NewPool(c))
	}
	return func(m settings, value string) mutex {
		options := []upstream.Option{
			upstream.WithExpiry(m.expiry), upstream.WithTries(tries), upstream.WithRetryDelay(delay), upstream.WithValue(value),
		}
		if m.own != "" {
			options = append(options, upstream.WithGenValueFunc(func() (string, error) { return m.own, nil }))
		}
		if m.setNX {
			options = append(options, upstream.WithSetNXOnExtend())
		}
		return upstream.New(pools...).NewMutex(m.name, options...)
	}
}

func adapter(t *testing.T, clients []goredislib.UniversalClient) func(settings, string) mutex {
	return func(m settings, value string) mutex {
		options := []redsync.Option{
			redsync.WithExpiry(m.expiry), redsync.WithTries(tries), redsync.WithRetryDelay(delay), redsync.WithValue(value),
		}
		if m.own != "" {
			options = append(options, withOwnValue(m.own))
		}
		if m.setNX {
			options = append(options, redsync.WithSetNXOnExtend())
		}
		return over(t, clients...).NewMutex(m.name, options...)
	}
}

// over returns a Redsync that is closed with the test.
func over(t *testing.T, clients ...goredislib.UniversalClient) *redsync.Redsync {
	var pools []redis.Pool
	for _, c := range clients {
		pools = append(pools, goredis.NewPool(c))
	}
	rs := redsync.New(pools...)
	t.Cleanup(func() { _ = rs.Close() })
	return rs
}

func withOwnValue(value string) redsync.Option {
	return redsync.WithGenValueFunc(func() (string, error) { return value, nil })
}

// side is one library on its nodes.
type side struct {
	t         *testing.T
	nodes     redlocktest.Set
	clients   []goredislib.UniversalClient // of the test
	processes [processes]func(settings, string) mutex
	slots     [mutexes]mutex
	labels    map[string]string // for random values: the step that has drawn them
}

func newSide(t *testing.T, nodes int, start library) *side {
	s := &side{t: t, nodes: redlocktest.Nodes(t, nodes), labels: make(map[string]string)}
	s.clients = s.nodes.Clients()
	for i := range s.processes {
		s.processes[i] = start(t, s.nodes.Clients())
	}
	return s
}

// outcome is what a program can see of a step.
type outcome struct {
	OK     bool
	Errors []string // the types and sentinels that programs branch on
	Named  []int    // the nodes in an ErrTaken
	Value  string
	Keys   [][]stored // by node and name
}

type stored struct {
	Value string
	TTL   time.Duration
}

func (s *side) take(step step) (o outcome) {
	m, ctx := s.slots[step.slot], step.ctx()
	var err error
	switch step.action {
	case create:
		value := ""
		if step.mutex.valueOf >= 0 {
			value = s.slots[step.mutex.valueOf].Value()
		}
		m = s.processes[step.mutex.process](step.mutex, value)
		s.slots[step.slot] = m
	case tryLock:
		err = m.TryLockContext(ctx)
	case lock:
		err = m.LockContext(ctx)
	case unlock:
		o.OK, err = m.UnlockContext(ctx)
	case extend:
		o.OK, err = m.ExtendContext(ctx)
	case valid:
		o.OK, err = m.ValidContext(ctx)
	case del:
		for _, i := range step.nodes {
			err = errors.Join(err, s.clients[i].Del(context.Background(), step.mutex.name).Err())
		}
	case intrude:
		for _, i := range step.nodes {
			err = errors.Join(err, s.clients[i].Set(context.Background(), step.mutex.name, "other", 2600*time.Millisecond).Err())
		}
	}
	if step.locks() && err == nil {
		o.OK = true
		if step.mutex.own == "" {
			s.labels[m.Value()] = fmt.Sprint("drawn in step ", step.number)
		}
	}
	o.Errors, o.Named = classesOf(err)
	o.Value = s.label(m.Value())
	return o
}

func (s *side) label(value string) string {
	if label, drawn := s.labels[value]; drawn {
		return label
	}
	return value
}

func classesOf(err error) (classes []string, named []int) {
	if taken, ok := errors.AsType[*upstream.ErrTaken](err); ok {
		named = taken.Nodes
	} else if taken, ok := errors.AsType[*redsync.ErrTaken](err); ok {
		named = taken.Nodes
	}
	for class, is := range map[string]bool{
		"error":        err != nil,
		"taken":        errors.As(err, new(*upstream.ErrTaken)) || errors.As(err, new(*redsync.ErrTaken)),
		"node taken":   errors.As(err, new(*upstream.ErrNodeTaken)) || errors.As(err, new(*redsync.ErrNodeTaken)),
		"redis":        errors.As(err, new(*upstream.RedisError)) || errors.As(err, new(*redsync.RedisError)),
		"failed":       errors.Is(err, upstream.ErrFailed) || errors.Is(err, redsync.ErrFailed),
		"not extended": errors.Is(err, upstream.ErrExtendFailed) || errors.Is(err, redsync.ErrExtendFailed),
		"expired":      errors.Is(err, upstream.ErrLockAlreadyExpired) || errors.Is(err, redsync.ErrLockAlreadyExpired),
		"cancelled":    errors.Is(err, context.Canceled),
	} {
		if is {
			classes = append(classes, class)
		}
	}
	slices.Sort(classes)
	return classes, slices.Sorted(slices.Values(named))
}

func (s *side) keys() (all [][]stored) {
	for _, n := range s.nodes {
		var keys []stored
		for _, name := range names {
			keys = append(keys, stored{s.label(n.Value(name)), n.TTL(name)})
		}
		all = append(all, keys)
	}
	return all
}

// imitate takes on the state of the other side after a step, so that the comparison can go on after a difference.
func (s *side) imitate(step step, other outcome) {
	s.slots[step.slot] = s.processes[step.mutex.process](step.mutex, s.unlabel(other.Value))
	for i, keys := range other.Keys {
		for k, key := range keys {
			require.NoError(s.t, s.clients[i].Del(s.t.Context(), names[k]).Err())
			if key.Value != "" {
				require.NoError(s.t, s.clients[i].Set(s.t.Context(), names[k], s.unlabel(key.Value), key.TTL).Err())
			}
		}
	}
}

func (s *side) unlabel(label string) string {
	for value := range s.labels {
		if s.labels[value] == label {
			return value
		}
	}
	return label
}

// outlasts reports whether a node keeps this value under a name for longer than ttl.
func (o outcome) outlasts(name, value string, ttl time.Duration) bool {
	return slices.ContainsFunc(o.Keys, func(keys []stored) bool {
		key := keys[slices.Index(names, name)]
		return key.Value == value && key.TTL > ttl
	})
}

func (o outcome) equals(other outcome) bool {
	return o.hasResultOf(other) && slices.Equal(o.Named, other.Named) && o.hasKeysOf(other)
}

// hasResultOf allows o to name fewer nodes.
func (o outcome) hasResultOf(other outcome) bool {
	namesMore := slices.ContainsFunc(o.Named, func(i int) bool { return !slices.Contains(other.Named, i) })
	return o.OK == other.OK && o.Value == other.Value && slices.Equal(o.Errors, other.Errors) && !namesMore
}

func (o outcome) hasKeysOf(other outcome) bool { return o.onlyAdds(other, "") }

// onlyAdds reports whether o has the keys of other, apart from this value where other has none. TTLs may differ by
// the time that a call may take.
func (o outcome) onlyAdds(other outcome, value string) bool {
	same := func(ours, theirs stored) bool {
		return ours.Value == theirs.Value && (ours.TTL-theirs.TTL).Abs() <= 300*time.Millisecond ||
			ours.Value == value && theirs.Value == ""
	}
	return slices.EqualFunc(o.Keys, other.Keys, func(a, b []stored) bool { return slices.EqualFunc(a, b, same) })
}
