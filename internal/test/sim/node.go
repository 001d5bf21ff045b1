package sim

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"

	"github.com/redlock-go/redlock/internal/test/luascript"
	words "github.com/redlock-go/redlock/internal/wire"
)

var errSilent = errors.New("no answer")

// node is one simulated server: miniredis for its data, a clock and the ways in which it may fail.
// It executes one command at a time.
type node struct {
	id       int
	name     string
	log      *eventLog
	clock    nodeClock
	observer func(execution)

	mu        sync.Mutex
	data      *miniredis.Miniredis
	scripts   scripts
	sessions  []*session
	hangs     int           // the number of faults that stop the process now
	crashes   int           // the number of faults that have ended it
	silent    bool          // the machine is down too, so nobody refuses connections
	backlog   []parcel      // the data in the sockets of a hung process
	labour    time.Duration // the time for one command
	free      time.Time     // when the node has executed all that has arrived
	restarts  int
	deletions int       // by drop
	loaded    int       // keys that survived the last restart
	started   time.Time // of the process, by the node's clock
	ready     time.Time // the end of its loading, in true time
	reachable time.Time // until then a readiness probe hides it, as if it were still down
	modern    bool      // it tells server_time_usec
	full      bool      // it is out of memory
	written   bool      // the present command has written something
	report    report

	isPromoted     bool // it was a replica
	offersTracking bool // it tells of flushes (flush.go)

	subscribers map[string][]*session // by channel
	published   []wakeUp              // by the present command
	executing   string                // the waiting list of the present command
	popped      string                // the waiting list that a waiter was last taken from
	told        map[string]int64      // by waiting list: the last answer to TIME, in µs
}

type parcel struct {
	session *session
	data    []byte // nil: the client has closed the connection
	late    lateness
}

func newNode(id int, log *eventLog, clock nodeClock, age time.Duration) *node {
	n := &node{
		id: id, name: fmt.Sprintf("node %d", id), log: log, clock: clock,
		data: miniredis.NewMiniRedis(), started: clock.now().Add(-age),
		subscribers: make(map[string][]*session), told: make(map[string]int64),
	}
	n.data.SetTime(clock.now())
	n.data.ClockTTL(true)
	c, err := n.data.Dial() // makes the server
	if err != nil {
		panic(err)
	}
	_ = c.Close()
	n.forgetScripts()
	return n
}

func (n *node) forgetScripts() { n.scripts = make(scripts) }

func (n *node) accept(c *conn) (*session, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch isAway := n.crashes > 0 || time.Now().Before(n.reachable); {
	case isAway && n.silent:
		return nil, errSilent
	case isAway:
		return nil, errRefused
	}
	// The kernel accepts connections for a hung process, too.
	s := &session{node: n, conn: c, flow: flow{lane: c.flow.lane, slot: c.flow.slot}}
	s.peer = server.NewPeer(bufio.NewWriter(s))
	n.sessions = append(n.sessions, s)
	return s, nil
}

// receive is called when data arrives at the node's machine.
func (s *session) receive(data []byte, late lateness) {
	n := s.node
	n.mu.Lock()
	defer n.mu.Unlock()
	if due := n.dueAt(time.Now(), data); due > 0 {
		time.AfterFunc(due, func() {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.take(s, data, late)
		})
		return
	}
	n.take(s, data, late)
}

// dueAt returns how long the node needs for data that arrives now and for all before it. The result
// stays on the instants of the link (link.onSlot).
func (n *node) dueAt(now time.Time, data []byte) time.Duration {
	if n.labour == 0 && !n.free.After(now) {
		return 0
	}
	begin := now
	if n.free.After(begin) {
		begin = n.free
	}
	n.free = begin.Add(time.Microsecond + n.labour*time.Duration(1+bytes.Count(data, []byte("\r\n*"))))
	slot := now.Sub(now.Truncate(time.Microsecond))
	n.free = n.free.Truncate(time.Microsecond).Add(time.Microsecond + slot)
	return n.free.Sub(now)
}

// labours sets the time for one command.
func (n *node) labours(d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.labour = d
}

// take receives data when the node is ready for it. n.mu is held.
func (n *node) take(s *session, data []byte, late lateness) {
	switch {
	case n.crashes > 0:
	case s.dead && data != nil:
		s.send(nil, errReset)
	case n.hangs > 0:
		n.backlog = append(n.backlog, parcel{s, data, late})
	default:
		n.process(parcel{s, data, late})
	}
}

// process executes the commands in p and sends the replies. n.mu is held.
func (n *node) process(p parcel) {
	s := p.session
	if s.dead {
		return
	}
	if p.data == nil {
		s.close()
		n.sessions = slices.DeleteFunc(n.sessions, func(t *session) bool { return t == s })
		return
	}
	s.hold()
	defer s.release()
	s.in = append(s.in, p.data...)
	for {
		args, rest, ok := parseCommand(s.in)
		if !ok {
			return
		}
		s.in = rest
		n.observer(n.execute(s, args, p.late))
	}
}

func (n *node) execute(s *session, args []string, late lateness) execution {
	n.data.SetTime(n.clock.now())
	if strings.EqualFold(args[0], "eval") { // it leaves the script in the cache
		args = append([]string{"evalsha", n.load(args[1]).Text}, args[2:]...)
	}
	e := execution{node: n, client: s.conn.client, args: args, late: late, locks: n.scripts.locksOf(args)}
	var earlier, later []string // readers
	e.before, earlier = n.seen(e.locks)
	n.published, n.executing, n.written = nil, e.list, false
	e.reply = n.run(s, args)
	e.isRead = s.mark()
	e.wakes = n.published
	e.after, later = n.seen(e.locks)
	e.ousted = slices.DeleteFunc(earlier, func(token string) bool { return slices.Contains(later, token) })
	e.numbers = n.numbers(e.fences)
	return e
}

func (n *node) run(s *session, args []string) words.Value {
	if n.isLoading() && !worksWhileLoading(args[0]) {
		return s.reply(valueOf(words.Error("LOADING Redis is loading the dataset in memory")))
	}
	if n.lacksRoomFor(args[0]) {
		return s.reply(valueOf(outOfMemory))
	}
	if n.offersTracking {
		if reply, ok := s.track(args); ok {
			return reply
		}
	}
	switch strings.ToUpper(args[0]) {
	case "INFO":
		return s.reply(valueOf(n.info(args[1:])))
	case "CLIENT":
		if strings.EqualFold(args[1], "list") { // it has no replicas
			return s.reply(valueOf(""))
		}
	case "SCRIPT":
		if strings.EqualFold(args[1], "load") {
			return s.reply(n.load(args[2]))
		}
	case "EVALSHA":
		return s.reply(n.evalsha(args[1:]))
	case "SUBSCRIBE":
		s.subscribe(args[1:])
		return words.Value{}
	case "PING":
		if len(s.channels) > 0 {
			return s.reply(valueOf([]any{"pong", ""}))
		}
	}
	return s.dispatch(args)
}

// direct runs one command of a script.
func (n *node) direct(args []string) words.Value {
	if n.lacksRoomFor(args[0]) {
		return valueOf(outOfMemory)
	}
	switch strings.ToUpper(args[0]) {
	case "ZPOPMIN":
		n.popped = args[1]
	case "PUBLISH":
		return valueOf(int64(n.publish(args[1], args[2])))
	case "TIME": // never the same twice for a list, or the channels' random names would decide the order in it
		told := max(n.told[n.executing]+1, n.clock.now().UnixMicro())
		n.told[n.executing] = told
		return valueOf([]any{strconv.FormatInt(told/1e6, 10), strconv.FormatInt(told%1e6, 10)})
	}
	return luascript.Dispatch(n.data.Server(), nil, args...)
}

// value returns the value of a key, "" for none.
func (n *node) value(key string) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.data.SetTime(n.clock.now())
	v, _ := n.data.Get(key)
	return v
}

// tokens returns the token under a key, or those of its readers.
func (n *node) tokens(key string) []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.data.SetTime(n.clock.now())
	return n.holders(key)
}

// keeps returns for how much true time a key still has this token.
func (n *node) keeps(key, token string) time.Duration {
	if !slices.Contains(n.tokens(key), token) {
		return 0
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	left := n.data.TTL(key)
	if words.IsReader(token) {
		left = min(left, n.readerLife(key, token))
	}
	return stretched(left, n.clock.ppm)
}

// skip lets d pass at once.
func (n *node) skip(d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.clock.shift += atRate(d, n.clock.ppm)
}

// waitingLists returns the keys of all waiting lists and promises.
func (n *node) waitingLists() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.data.SetTime(n.clock.now())
	isOther := func(key string) bool { return !strings.HasSuffix(key, ":redlock-waiters") }
	return slices.DeleteFunc(n.data.Keys(), isOther)
}

func (n *node) close() {
	n.crash(true)
	n.data.Close()
}
