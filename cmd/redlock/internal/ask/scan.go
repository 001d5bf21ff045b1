package ask

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/wire"
	"github.com/redlock-go/redlock/internal/wire/keyname"
)

// reading is a way to read values. If a node refuses one, the next is tried.
type reading int

const (
	byMGet     reading = iota // the least work for the node, but only if its values are small
	byGetRange                // reads only the end of each value
	byGet                     // needs no more rights than a lock
)

// minSearchTimeout is generous, because a node that has begun to answer may have many values to read.
const minSearchTimeout = 5 * time.Second

// smallKey is the average memory per key, in bytes, up to which values are read whole.
const smallKey = 256

// scanner is [listKeys] for one server. It belongs to one goroutine.
type scanner struct {
	prefix  string         // the prefix of all keys on the nodes
	start   string         // what the wanted keys begin with, after the prefix
	keys    map[string]int // the keys found so far, each with its highest permit in use plus 1
	reading reading        // only moves forward, so a refused reading is not tried again
}

// scan fills s.keys. It fetches the next page of names while it reads the values of this one.
func (s *scanner) scan(ctx context.Context, c *redis.Client) (cut bool, err error) {
	pattern := ""
	if s.prefix+s.start != "" {
		pattern = "*" + escaped(s.prefix+s.start) + "*" // the names of permits may begin with a brace
	}
	names, cursor, err := c.Scan(ctx, 0, pattern, scanStep).Result()
	if err != nil {
		return false, err
	}
	c = c.WithTimeout(max(c.Options().ReadTimeout, minSearchTimeout))
	if cursor == 0 || !hasSmallValues(ctx, c) {
		s.reading = byGetRange
	}
	for examined := 0; err == nil; {
		names = slices.DeleteFunc(names, func(name string) bool {
			name = wire.WithoutSlot(name)
			return !strings.HasPrefix(name, s.prefix+s.start) && !strings.HasPrefix(name, "{"+s.prefix+s.start)
		})
		next := make(chan *redis.ScanCmd, 1)
		if cursor != 0 {
			go func() { next <- c.Scan(ctx, cursor, pattern, scanStep) }()
		} else {
			close(next)
		}
		err = s.read(ctx, c, names)
		page := <-next
		if err != nil || cursor == 0 {
			break
		}
		examined += len(names)
		if examined >= maxExamined || len(s.keys) >= maxFound {
			break
		}
		names, cursor, err = page.Result()
	}
	return cursor != 0, err
}

// read keeps the locks among the names, by the best reading that the node allows.
func (s *scanner) read(ctx context.Context, c *redis.Client, names []string) error {
	for ; ; s.reading++ {
		values, err := s.readValues(ctx, c, names)
		if err == nil {
			s.keepLocks(names, values)
			return nil
		}
		if !wire.IsReply(err) || s.reading == byGet {
			return err
		}
	}
}

func hasSmallValues(ctx context.Context, c *redis.Client) bool {
	used, err := strconv.ParseInt(c.InfoMap(ctx, "memory").Item("Memory", "used_memory"), 10, 64)
	return err == nil && used <= smallKey*c.DBSize(ctx).Val()
}

// readValues returns the value of each name, or its end. It is "" for what cannot be a lock.
func (s *scanner) readValues(ctx context.Context, c *redis.Client, names []string) (values []string, err error) {
	if s.reading == byMGet && len(names) > 0 {
		replies, err := c.MGet(ctx, names...).Result()
		for _, reply := range replies {
			value, _ := reply.(string)
			values = append(values, value)
		}
		return values, err
	}
	pipeline := c.Pipeline()
	replies := make([]*redis.StringCmd, len(names))
	for i, name := range names {
		if s.reading == byGet {
			replies[i] = pipeline.Get(ctx, name)
		} else {
			replies[i] = pipeline.GetRange(ctx, name, -tokenEnd, -1)
		}
	}
	if _, err := pipeline.Exec(ctx); err != nil && !wire.IsReply(err) && !errors.Is(err, redis.Nil) {
		return nil, err
	}
	for _, reply := range replies {
		if err := reply.Err(); err != nil && !isOtherData(err) {
			return nil, err
		}
		values = append(values, reply.Val())
	}
	return values, nil
}

func (s *scanner) keepLocks(names, values []string) {
	for i, value := range values[:min(len(values), len(names))] {
		if !endsLikeAToken(value) {
			continue
		}
		stored, permit := wire.SplitPermit(wire.WithoutSlot(names[i]))
		key, hasPrefix := strings.CutPrefix(stored, s.prefix)
		if !hasPrefix || permit >= keyname.MaxPermits {
			continue
		}
		if keyname.Check([]string{key}, s.prefix) == nil {
			s.keys[key] = max(s.keys[key], permit+1)
		}
	}
}

// isOtherData reports whether a read failed because the key is gone, is not a string, or is outside the
// user's keys.
func isOtherData(err error) bool {
	return errors.Is(err, redis.Nil) || redis.HasErrorPrefix(err, "WRONGTYPE") || wire.DeniesKey(err)
}

// escaped makes a text stand for itself in a pattern.
func escaped(text string) string {
	return strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`).Replace(text)
}
