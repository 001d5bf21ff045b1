package redlocktest_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/redlocktest"
)

// A holder is cut off from the nodes, and a rival takes over. In a file of yours, begin the name with Test.
func testALateWriteIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 3)
		holder, rival := nodes.Locker(redlock.WithFencing()), nodes.Locker(redlock.WithFencing())
		var account redlock.FenceGuard // stands for your database

		first, err := holder.Acquire(t.Context(), "account", 10*time.Second, redlock.AutoRenew())
		if err != nil {
			t.Fatal(err)
		}
		nodes.CutOff(holder)

		second, err := rival.Acquire(t.Context(), "account", 10*time.Second, redlock.Wait(time.Minute))
		if err != nil {
			t.Fatal("the rival did not take over:", err)
		}
		if !errors.Is(first.Err(), redlock.ErrLost) {
			t.Error("the holder has not learned of its loss:", first.Err())
		}
		if !account.Admit("account", second.Fence()) {
			t.Error("the rival may not write")
		}

		nodes.Rejoin(holder)
		if account.Admit("account", first.Fence()) {
			t.Error("the former holder's late write went through")
		}
	})
}

func Example() {
	tests := []testing.InternalTest{{Name: "TestALateWriteIsRejected", F: testALateWriteIsRejected}}
	testing.Main(func(string, string) (bool, error) { return true, nil }, tests, nil, nil) // go test does this for you
}
