package nodeset_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/transport/address"
)

// openNamed returns a set that knows the nodes of w under these names.
func openNamed(w *world.World, names ...string) *nodeset.Set {
	endpoints := w.Endpoints()
	for i, name := range names {
		endpoints[i].Addr = name
	}
	l := w.OpenAt(endpoints)
	time.Sleep(10 * time.Millisecond)
	return nodesOf(l)
}

// Lockers of different versions of this library must agree, so what the gate is may not change.
func TestTheGatesOfSomeKeys(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		p := openNamed(w, "10.0.0.1:6379", "10.0.0.2:6379", "10.0.0.3:6379", "10.0.0.4:6379", "10.0.0.5:6379")
		gates := make(map[string]int)
		for _, key := range []string{"orders", "lock:jobprocessor", "order:4711", "order:4712", "", "ключ"} {
			gates[key] = p.Gate(key, world.Now())
		}
		require.Equal(t, map[string]int{"orders": 3, "lock:jobprocessor": 0, "order:4711": 1, "order:4712": 3, "": 4, "ключ": 3}, gates)
	})
}

func TestTheGateDependsOnTheAddressAndNotOnTheOrderOfTheNodes(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		p, q := openNamed(w, "a:1", "b:1", "c:1", "d:1", "e:1"), openNamed(w, "E:1", "c:01", "a:1", "b.:1", "d:1")
		counts := make(map[string]int)
		for i := range 5000 {
			key := fmt.Sprint("key", i)
			name := p.Node(p.Gate(key, world.Now())).Name
			require.Equal(t, name, address.Canonical(q.Node(q.Gate(key, world.Now())).Name))
			counts[name]++
		}
		for name, n := range counts {
			require.InDelta(t, 1000, n, 150, name)
		}
	})
}

func TestANodeThatIsDownMovesNoGatesButItsOwn(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		l := w.Open()
		before := make([]int, 1000)
		for i := range before {
			before[i] = nodesOf(l).Gate(fmt.Sprint("key", i), world.Now())
		}
		w.Nodes[1].Stop()
		w.Nodes[3].Hang()
		w.Hold(l, "orders", 10*time.Second)
		time.Sleep(time.Second)
		for i := range before {
			now := nodesOf(l).Gate(fmt.Sprint("key", i), world.Now())
			if before[i] == 1 || before[i] == 3 {
				require.NotContains(t, []int{1, 3}, now)
			} else {
				require.Equal(t, before[i], now)
			}
		}
		for _, f := range []int{0, 2, 4} {
			w.Nodes[f].Stop()
		}
		time.Sleep(time.Second)
		require.NotPanics(t, func() { nodesOf(l).Gate("key", world.Now()) })
	})
}
