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
				case args[0] != "evalsha" || args[2] == "0":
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
