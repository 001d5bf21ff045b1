package node

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The server is demoted, and an acquire finds that out. The release behind it is repeated at the new primary only if it has
// failed. Repeating a release that has succeeded would find no token, and report the lock as lost.
func TestAReleaseBehindTheFirstSignOfAReplicaIsBrokenOnlyIfItHasFailed(t *testing.T) {
	const refusal = "-READONLY You can't write against a read only replica.\r\n"
	for reply, want := range map[string]error{refusal: ErrBroken, ":1\r\n": nil} {
		inBubble(t, false, func(t *testing.T, b *bench) {
			b.set(func(args []string) []byte {
				return map[string][]byte{"set": {}, "release": []byte(refusal + reply)}[args[0]] // both replies in one packet
			})
			b.submit(Acquire, "set", "a")
			time.Sleep(time.Millisecond)
			release := b.submit(Release, "release", "b")
			time.Sleep(10 * time.Millisecond)
			require.ErrorIs(t, release.all()[0].Err, want)
		})
	}
}

// A hook that renames keys makes acquires unsafe, but the locks that are held already must not be lost for that.
func TestAMisnamedNodeStillRenews(t *testing.T) {
	inBubble(t, true, func(t *testing.T, b *bench) {
		_ = b.node.Names.Refuse(errors.New("a hook renames keys"))
		renewal := b.submit(Renew, "renew", "k")
		time.Sleep(10 * time.Millisecond)
		require.NoError(t, renewal.all()[0].Err)
		require.NoError(t, renewal.all()[0].Reply.Err())
	})
}

// Releases need no INFO through a client, and leave the queue first. The grant at the end of their pipeline must count anyway.
func TestAnAcquireBehindAFullChunkOfReleasesIsKnown(t *testing.T) {
	inBubble(t, true, func(t *testing.T, b *bench) {
		b.submit(Question, "get", "k") // the others queue up behind it
		time.Sleep(time.Millisecond / 2)
		for range maxChunk {
			require.NoError(t, b.node.Submit(&Call{Owner: witness(func(Answer) {}), Class: Release, Deletes: true}, b.node.Clock()))
		}
		acquire := b.submit(Acquire, "set", "k")
		time.Sleep(nodeTimeout)
		require.True(t, acquire.all()[0].Known)
	})
}
