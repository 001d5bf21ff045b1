package e2e

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"
)

// grant is one lock that was held, in times since the history began, all from one monotonic clock.
type grant struct {
	worker     int
	key, token string
	asked      time.Duration // the acquire was called
	got        time.Duration // it returned: the holder may act from here …
	end        time.Duration // … to here: Until, or the call of Release or the end of Done where that came first
	how        string        // released, lost or abandoned
	fence      int64         // 0 without WithFencing
	shared     bool
	permits    int // the n of Permits; 0 without that option
	permit     int
}

// lock names what the grant holds. Each permit is a lock of its own.
func (g grant) lock() string {
	if g.permit == 0 {
		return g.key
	}
	return fmt.Sprintf("%s, permit %d", g.key, g.permit)
}

func (g grant) String() string {
	return fmt.Sprintf("%s: worker %d as %s, fence %d, %v to %v, %s", g.lock(), g.worker, g.token, g.fence, g.got, g.end, g.how)
}

// history records grants and what else the workers saw. Safe for concurrent use.
type history struct {
	begin time.Time

	mu      sync.Mutex
	grants  []grant
	counts  map[string]int
	reached map[milestone]time.Duration // when it last happened
}

func newHistory() *history {
	return &history{begin: time.Now(), counts: make(map[string]int), reached: make(map[milestone]time.Duration)}
}

func (h *history) now() time.Duration { return time.Since(h.begin) }

func (h *history) add(g grant) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if g.end <= g.got { // the machine stood still, so the holder could never act
		h.counts["ended: before the holder saw it"]++
		return
	}
	h.grants = append(h.grants, g)
	h.counts["ended: "+g.how]++
}

func (h *history) count(what string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.counts[what]++
}

// counted lists the counters whose names begin with prefix, without it.
func (h *history) counted(prefix string) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return listed(h.counts, prefix)
}

func listed(counts map[string]int, prefix string) string {
	var list []string
	for name, n := range counts {
		if rest, ok := strings.CutPrefix(name, prefix); ok {
			list = append(list, fmt.Sprintf("%d %s", n, rest))
		}
	}
	slices.Sort(list)
	if len(list) == 0 {
		return "none"
	}
	return strings.Join(list, ", ")
}

// overlaps is the naive twin of the model. It compares every grant of a lock with the one that lasts
// longest of those before it that it excludes, and every fence with the largest before it. It returns
// the number of comparisons and what it found.
func (h *history) overlaps() (checked int, found []string) {
	byLock := make(map[string][]grant)
	for _, g := range h.grants {
		byLock[g.lock()] = append(byLock[g.lock()], g)
		if g.permit < 0 || g.permit >= max(g.permits, 1) { // or there could be more than n holders
			found = append(found, fmt.Sprintf("not one of %d permits:\n\t%v", g.permits, g))
		}
	}
	for _, grants := range byLock {
		slices.SortFunc(grants, func(a, b grant) int { return cmp.Compare(a.got, b.got) })
		var last, lastWriter, highest grant
		for _, g := range grants {
			checked++
			rival := last
			if g.shared {
				rival = lastWriter
			}
			if g.got < rival.end {
				found = append(found, fmt.Sprintf("%v too early:\n\t%v\n\t%v", rival.end-g.got, rival, g))
			}
			if g.end > last.end {
				last = g
			}
			if !g.shared && g.end > lastWriter.end {
				lastWriter = g
			}
			if g.fence != 0 && g.fence <= highest.fence {
				found = append(found, fmt.Sprintf("the fence did not grow:\n\t%v\n\t%v", highest, g))
			}
			if g.fence > highest.fence {
				highest = g
			}
		}
	}
	slices.Sort(found)
	return checked, found
}

// step is the input of an operation on the model: a lock taken, or given up.
type step struct {
	acquire    bool
	shared     bool
	key, token string
	how        string
	fence      int64
}

// holding is the state of a lock.
type holding struct {
	token   string // "" while no writer holds it
	readers int
	fence   int64 // the last one given
}

// lockModel is a lock per key that either one writer or any number of readers hold. Each fence is
// larger than the last.
var lockModel = porcupine.Model{
	Partition: func(all []porcupine.Operation) (parts [][]porcupine.Operation) {
		byKey := make(map[string][]porcupine.Operation)
		for _, op := range all {
			key := op.Input.(step).key
			byKey[key] = append(byKey[key], op)
		}
		for _, part := range byKey {
			parts = append(parts, part)
		}
		return parts
	},
	Init: func() any { return holding{} },
	Step: func(state, input, _ any) (bool, any) {
		h, s := state.(holding), input.(step)
		switch {
		case s.shared && s.acquire:
			h.readers++
			return h.token == "", h
		case s.shared:
			h.readers--
			return h.readers >= 0, h
		case s.acquire:
			grows := s.fence == 0 || s.fence > h.fence
			return h.token == "" && h.readers == 0 && grows, holding{token: s.token, fence: max(s.fence, h.fence)}
		default:
			return h.token == s.token, holding{fence: h.fence}
		}
	},
	DescribeOperation: func(input, _ any) string {
		s := input.(step)
		if s.acquire {
			return fmt.Sprintf("acquire %s as %s, fence %d", s.key, s.token, s.fence)
		}
		return fmt.Sprintf("%s %s of %s", s.how, s.key, s.token)
	},
	DescribeState: func(state any) string {
		h := state.(holding)
		return fmt.Sprintf("held by %q and %d readers, last fence %d", h.token, h.readers, h.fence)
	},
}

// operations are an acquire, which took effect between its call and its return, and an end, a
// moment, for each grant. Ends that no call caused have clients of their own in the picture.
func (h *history) operations(workers int) (ops []porcupine.Operation) {
	for _, g := range h.grants {
		token := g.token[strings.LastIndex(g.token, "/")+1:][:8]
		if g.shared { // this is stricter, and spares porcupine the orders of readers that wait together
			g.asked = g.got
		}
		ops = append(ops, porcupine.Operation{
			ClientId: g.worker, Call: int64(g.asked), Return: int64(g.got),
			Input: step{acquire: true, shared: g.shared, key: g.lock(), token: token, fence: g.fence},
		})
		client := g.worker
		if g.how != "released" {
			client += workers
		}
		ops = append(ops, porcupine.Operation{
			ClientId: client, Call: int64(max(g.end, g.got)), Return: int64(max(g.end, g.got)),
			Input: step{shared: g.shared, key: g.lock(), token: token, how: g.how},
		})
	}
	return ops
}

// check returns why the history is not that of a lock, nil if it is. The error names the file
// with porcupine's picture of it.
func (h *history) check(workers int) error {
	result, info := porcupine.CheckOperationsVerbose(lockModel, h.operations(workers), 30*time.Second)
	_, found := h.overlaps()
	if result == porcupine.Ok && len(found) == 0 {
		return nil
	}
	text := fmt.Sprintf("porcupine says %v, the twin finds %d faults", result, len(found))
	if len(found) > 0 {
		text += ":\n" + strings.Join(found[:min(len(found), 10)], "\n")
	}
	file, err := os.CreateTemp("", "redlock-soak-*.html")
	if err != nil {
		return fmt.Errorf("%s\nno picture: %w", text, err)
	}
	defer file.Close()
	if err := porcupine.Visualize(lockModel, info, file); err != nil {
		return fmt.Errorf("%s\nno picture: %w", text, err)
	}
	return fmt.Errorf("%s\npicture: %s", text, file.Name())
}
