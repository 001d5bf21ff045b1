package redlock

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	remote "github.com/redlock-go/redlock/internal/node"
)

func TestCloseNamesANodeThatHangsWhenItIsPaidWhatIsOwed(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.openHidden() // whose clients sit out a hang for 5 s
		time.Sleep(time.Second)
		l.nodes[1].OweAgain(remote.Debt{Key: "orders", Token: "me"})
		w.nodes[1].Hang()
		require.ErrorContains(t, l.Close(), "node 1")
	})
}
