package node

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCallsKeepTheirOrderAfterNoscript(t *testing.T) {
	for _, pooled := range []bool{false, true} {
		inBubble(t, pooled, func(t *testing.T, b *bench) {
			var executed []string
			loaded := false
			b.set(func(args []string) []byte {
				switch loaded = loaded || args[0] == "script"; {
				case args[0] != "evalsha" || isTrial(args):
				case !loaded:
					return []byte("-NOSCRIPT No matching script\r\n")
				default:
					executed = append(executed, args[3])
				}
				return nil
			})
			for _, key := range []string{"a", "b", "c"} {
				b.submit(Renew, "evalsha", b.node.Release.SHA, 1, key)
			}
			time.Sleep(nodeTimeout)
			b.note(func() { require.Equal(t, []string{"a", "b", "c"}, executed) })
		})
	}
}

func TestNoscriptTakesNoCallTwiceAndRewritesNoDroppedOne(t *testing.T) {
	both(t, func(t *testing.T, b *bench) {
		b.set(func(args []string) []byte {
			if args[0] == "evalsha" {
				return []byte("-NOSCRIPT No matching script\r\n")
			}
			return nil
		})
		dropped := &told{args: []any{"evalsha", b.node.Release.SHA, 1, "dropped"}}
		c := &Call{Owner: dropped, Class: Renew}
		require.NoError(t, b.node.Submit(c, b.node.Clock()))
		kept := b.submit(Renew, "evalsha", b.node.Release.SHA, 1, "kept")
		time.Sleep(time.Microsecond)
		c.Drop()
		time.Sleep(nodeTimeout)
		require.Equal(t, 1, kept.sent())
		require.Equal(t, "OK", kept.all()[0].Reply.Text)
		require.Equal(t, []Answer{{Err: errDropped, Unsent: true}}, dropped.all())
		require.Len(t, b.commands(), 2+maxMisses)
	})
}
