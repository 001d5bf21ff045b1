package sim

import (
	"fmt"

	"github.com/redlock-go/redlock/internal/test/resp"
	words "github.com/redlock-go/redlock/internal/wire"
)

// parseCommand reads the first command of data. ok is false while it is incomplete.
func parseCommand(data []byte) (args []string, rest []byte, ok bool) {
	args, rest, ok, err := resp.ParseCommand(data)
	if err != nil {
		panic(fmt.Sprintf("sim: a client sent %v", err))
	}
	return args, rest, ok
}

// parseReply reads the first reply in data.
func parseReply(data []byte) words.Value {
	reply, _, err := resp.ParseReply(data)
	if err != nil {
		panic(fmt.Sprintf("sim: a server sent %q: %v", data, err))
	}
	return reply
}

// valueOf returns a reply of our own: an int64, a string, an error or a []any of them.
func valueOf(reply any) words.Value {
	v, ok := words.Of(reply)
	if !ok {
		panic(fmt.Sprintf("sim: no reply can be %T", reply))
	}
	return v
}
