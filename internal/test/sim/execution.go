package sim

import (
	"slices"
	"strconv"
	"strings"

	words "github.com/redlock-go/redlock/internal/wire"
)

// execution is one command that a node ran.
type execution struct {
	node   *node
	client int
	args   []string
	reply  words.Value
	isRead func() bool // reports whether the client has read the reply
	late   lateness
	wakes  []wakeUp

	locks
	before, after []string // the values of the keys, "" for none; a reader sees its token instead of the marker
	ousted        []string // the readers of the keys that the command has removed before they expired
	numbers       []int64  // the fence numbers of the keys afterwards; nil without fences
}

// locks are the keys of a command, with a token for each.
type locks struct {
	keys, tokens []string
	apart        bool     // each key is a separate lock with a separate result
	fences       []string // the keys of the fence numbers; nil for none
	list         string   // the waiting list that the client enters, "" for none
}

// locksOf reads the arguments of SET and of the library's scripts. release has a token for each
// key. acquire and renew have one token for all keys, and the keys of the fence numbers may follow.
// share has one key, followed by the set of its readers.
func (s scripts) locksOf(args []string) locks {
	if strings.EqualFold(args[0], "set") {
		return locks{keys: args[1:2], tokens: args[2:3]}
	}
	if !strings.EqualFold(args[0], "evalsha") {
		return locks{}
	}
	n, _ := strconv.Atoi(args[2])
	keys, rest := args[3:3+n], args[3+n:]
	switch script := s[args[1]]; {
	case n == 0 || len(rest) == 0:
		return locks{}
	case script.shares:
		l := locks{keys: keys[:1], tokens: rest[:1], apart: rest[2] == "release"}
		if rest[2] == "acquire" && len(rest) > 4 {
			l.list = rest[4]
		}
		return l
	case script.deletes:
		return locks{keys: keys, tokens: rest[:n], apart: true}
	case script.sets:
		l := locks{keys: keys}
		isFence := func(key string) bool { return strings.HasSuffix(key, ":redlock-fence") }
		if i := slices.IndexFunc(keys, isFence); i > 0 {
			l.keys, l.fences = keys[:i], keys[i:]
		}
		l.tokens = slices.Repeat(rest[:1], len(l.keys))
		if script.enters && len(rest) > 4 {
			l.list = rest[4]
		}
		return l
	}
	return locks{}
}

// has counts the keys that hold a token.
func has(values []string, token string) (n int) {
	for _, v := range values {
		if v == token {
			n++
		}
	}
	return n
}

func (n *node) stored(keys []string) []string {
	values := make([]string, len(keys))
	for i, key := range keys {
		values[i], _ = n.data.Get(key)
	}
	return values
}

// seen returns the values of a command's keys as its sender sees them, and the readers of these keys.
func (n *node) seen(l locks) (values, readers []string) {
	values = n.stored(l.keys)
	for i, key := range l.keys {
		if values[i] != words.Readers {
			continue
		}
		readers = append(readers, n.holders(key)...)
		if slices.Contains(readers, l.tokens[i]) {
			values[i] = l.tokens[i]
		}
	}
	return values, readers
}

// numbers returns the stored fence numbers, 0 for none.
func (n *node) numbers(names []string) (numbers []int64) {
	for _, v := range n.stored(names) {
		number, _ := strconv.ParseInt(v, 10, 64)
		numbers = append(numbers, number)
	}
	return numbers
}
