package redlock

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/lock/round"
	"github.com/redlock-go/redlock/internal/wire"
)

var allClasses = []error{ErrNotAcquired, ErrHeld, ErrNoQuorum, ErrLost, ErrReleased, ErrClosed}

func TestErrHeldAndErrNoQuorumAreErrNotAcquiredAndNoOtherClassIsAnother(t *testing.T) {
	wider := map[error]error{ErrHeld: ErrNotAcquired, ErrNoQuorum: ErrNotAcquired}
	for _, err := range allClasses {
		for _, class := range allClasses {
			want := err == class || wider[err] == class
			require.Equal(t, want, errors.Is(err, class), "%v is %v", err, class)
			require.Equal(t, want, errors.Is(fmt.Errorf("%w", err), class), "%v is %v", err, class)
			require.Equal(t, want, errors.Is(&QuorumError{Op: "acquire", class: err}, class), "%v is %v", err, class)
		}
	}
}

func TestTheTextOfAQuorumErrorNamesOperationReasonVotesAndNodes(t *testing.T) {
	const gone = " (the key was deleted, evicted or released by force, or the server lost its data, " +
		"or the lock was resumed elsewhere)"
	ioTimeout := errors.New("i/o timeout")
	for _, c := range []struct {
		name string
		err  *QuorumError
		want string
	}{
		{"held", &QuorumError{
			Op: "acquire", Keys: []string{"orders"}, Quorum: 2, Refused: 2, Failed: 1,
			Nodes: []NodeError{{"a:1", lease.ErrOtherToken}, {"b:1", lease.ErrOtherToken}, {"c:1", ioTimeout}},
			class: ErrHeld,
		}, `redlock: acquire "orders": the key is held; c:1: i/o timeout`},
		{"no quorum", &QuorumError{
			Op: "acquire", Keys: []string{"orders"}, Quorum: 3, Granted: 2, Refused: 1, Failed: 2,
			Nodes: []NodeError{{"a:1", nil}, {"b:1", lease.ErrOtherToken}, {"c:1", ioTimeout}, {"d:1", errors.New("connection refused")}, {"e:1", nil}},
			class: ErrNoQuorum,
		}, `redlock: acquire "orders": no quorum (needs 3 of 5 nodes): b:1: holds another token; c:1: i/o timeout; d:1: connection refused`},
		{"cancelled", &QuorumError{
			Op: "acquire", Keys: []string{"orders"}, Quorum: 2, Granted: 1,
			Nodes: []NodeError{{"a:1", nil}, {"b:1", round.ErrNotHeard}, {"c:1", round.ErrNotHeard}},
			class: ErrNoQuorum, cause: context.Canceled,
		}, `redlock: acquire "orders": context canceled: no quorum (needs 2 of 3 nodes): b:1, c:1: no answer yet`},
		{"not asked", &QuorumError{
			Op: "acquire", Keys: []string{"orders"}, Quorum: 2, class: ErrNotAcquired, cause: ErrClosed,
		}, `redlock: acquire "orders": locker closed: no node was asked`},
		{"too late", &QuorumError{
			Op: "acquire", Keys: []string{"orders"}, Quorum: 1, Granted: 1, Nodes: []NodeError{{"a:1", nil}},
			class: ErrNoQuorum, cause: errors.New("answered after 312ms of a 300ms ttl"),
		}, `redlock: acquire "orders": answered after 312ms of a 300ms ttl`},
		{"renewal of healed nodes", &QuorumError{
			Op: "renew", Keys: []string{"orders"}, Quorum: 2, Refused: 3,
			Nodes: []NodeError{{"a:1", lease.ErrMissing}, {"b:1", lease.ErrMissing}, {"c:1", lease.ErrOtherToken}},
			class: ErrLost,
		}, `redlock: renew "orders": lock lost: a:1, b:1: did not have the key; c:1: holds another token` + gone},
		{"release found nothing", &QuorumError{
			Op: "release", Keys: []string{"orders"}, Quorum: 2, Granted: 1, Refused: 2,
			Nodes: []NodeError{{"a:1", nil}, {"b:1", lease.ErrMissing}, {"c:1", lease.ErrOtherToken}},
			class: ErrLost,
		}, `redlock: release "orders": lock lost: b:1: did not have the key; c:1: holds another token` + gone},
		{"release not confirmed", &QuorumError{
			Op: "release", Keys: []string{"orders"}, Quorum: 2, Failed: 2,
			Nodes: []NodeError{{"a:1", ioTimeout}, {"node 1", io.EOF}, {"c:1", round.ErrNotHeard}},
			class: ErrNoQuorum,
		}, `redlock: release "orders": no quorum (needs 2 of 3 nodes): a:1: i/o timeout; node 1: EOF`},
		{"several keys with odd characters", &QuorumError{
			Op: "acquire", Keys: []string{"a b", "c\n"}, Quorum: 1, class: ErrHeld, Refused: 1,
			Nodes: []NodeError{{"a:1", lease.ErrOtherToken}},
		}, `redlock: acquire "a b", "c\n": the key is held`},
		{"the only node is down", &QuorumError{
			Op: "acquire", Keys: []string{"orders"}, Quorum: 1, Failed: 1, class: ErrNoQuorum, Nodes: []NodeError{{"a:1", io.EOF}},
		}, `redlock: acquire "orders": no quorum: a:1: EOF`},
		{"zero value", &QuorumError{}, `redlock: : no node was asked`},
	} {
		t.Run(c.name, func(t *testing.T) { require.EqualError(t, c.err, c.want) })
	}
}

func TestErrorsShortenLongKeysAndLongLists(t *testing.T) {
	keys := make([]string, 1000)
	for i := range keys {
		keys[i] = fmt.Sprint("k", i)
	}
	e := &QuorumError{Op: "acquire", Keys: keys, Quorum: 2, class: ErrHeld}
	require.Less(t, len(e.Error()), 200)
}

func TestAQuorumErrorIsItsClassAndItsCauseButNoneOfItsNodesErrors(t *testing.T) {
	timeout := &net.OpError{Op: "read", Net: "tcp", Err: os.ErrDeadlineExceeded}
	inNodes := []error{context.DeadlineExceeded, context.Canceled, timeout, io.EOF, os.ErrDeadlineExceeded, ErrClosed, ErrReleased}
	e := &QuorumError{Op: "acquire", class: ErrNoQuorum}
	for _, err := range inNodes {
		e.Nodes = append(e.Nodes, NodeError{"a:1", fmt.Errorf("dial: %w", err)})
	}
	wrapped := fmt.Errorf("job: %w", e)
	for _, err := range inNodes {
		require.NotErrorIs(t, wrapped, err)
	}
	_, isTimeout := errors.AsType[net.Error](wrapped)
	require.False(t, isTimeout)
	_, isNode := errors.AsType[NodeError](wrapped)
	require.False(t, isNode)
	found, ok := errors.AsType[*QuorumError](wrapped)
	require.True(t, ok)
	require.Same(t, e, found)

	e.cause = context.DeadlineExceeded
	require.ErrorIs(t, wrapped, context.DeadlineExceeded, "this one is the caller's")
	require.ErrorIs(t, wrapped, ErrNoQuorum)
	require.ErrorIs(t, wrapped, ErrNotAcquired)
	require.NotErrorIs(t, wrapped, ErrHeld)
}

func TestTheUnwrappedErrorsOfAQuorumErrorAreNeverNil(t *testing.T) {
	require.Empty(t, (&QuorumError{}).Unwrap())
	require.Equal(t, []error{ErrHeld}, (&QuorumError{class: ErrHeld}).Unwrap())
	require.Equal(t, []error{io.EOF}, (&QuorumError{cause: io.EOF}).Unwrap())
	require.Equal(t, []error{ErrHeld, io.EOF}, (&QuorumError{class: ErrHeld, cause: io.EOF}).Unwrap())
}

func TestASilentPrimaryOfAClusterMayBeBusy(t *testing.T) {
	require.True(t, mayBeBusy(&wire.ShardError{Addr: "10.0.0.1:7000", Err: wire.NoAnswerWithin(time.Second)}))
}

func TestAnOwnerIsQuotedOnlyIfItIsNotPrintable(t *testing.T) {
	random := strings.Repeat("A", 22)
	require.Equal(t, `CORP\anna`, ownerAtGate(`CORP\anna/`+random))
	require.Equal(t, `"a\x1b[2J"`, ownerAtGate("a\x1b[2J/"+random))
}
