package luascript

import (
	"bufio"
	"bytes"
	"fmt"

	"github.com/alicebob/miniredis/v2/server"

	"github.com/redlock-go/redlock/internal/test/resp"
	"github.com/redlock-go/redlock/internal/wire"
)

// Dispatch runs a command in a miniredis, as a client with the state ctx (see server.Peer).
func Dispatch(s *server.Server, ctx any, args ...string) wire.Value {
	var out bytes.Buffer
	peer := server.NewPeer(bufio.NewWriterSize(&out, 128))
	peer.Ctx = ctx
	s.Dispatch(peer, args)
	peer.Flush()
	reply, _, err := resp.ParseReply(out.Bytes())
	if err != nil {
		panic(fmt.Sprintf("luascript: %q got the reply %q: %v", args, out.Bytes(), err))
	}
	return reply
}
