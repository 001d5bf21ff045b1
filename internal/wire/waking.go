package wire

import (
	"fmt"
	"strings"
)

// WakingProbe tries the commands with which scripts wake waiters, and changes nothing. Like those
// scripts, it does not declare the list among its keys. It returns the first refusal, or "".
//
// ZPOPMIN gets an invalid count, which a server notices only after it has allowed the command.
var WakingProbe = ScriptOf(`local list, nobody = ARGV[1], ARGV[2]
local tries = {{'ZADD', list, 'XX', '0', nobody}, {'ZREM', list, nobody}, {'ZPOPMIN', list, 'none'},
	{'PUBLISH', nobody, ''}}
for i = 1, #tries do
	local reply = redis.pcall(unpack(tries[i]))
	if type(reply) == 'table' and reply.err and not (i == 3 and (string.find(reply.err, 'range', 1, true)
		or string.find(reply.err, 'integer', 1, true))) then
		return tries[i][1] .. ': ' .. reply.err
	end
end
return ''
`)

// WakingProbeArgs returns the arguments to call WakingProbe for the waiting list of a key.
func WakingProbeArgs(key string) []any {
	return []any{"evalsha", WakingProbe.SHA, 1, key, ListName(key), "redlock/nobody"}
}

// ReadWakingProbe returns why waiters cannot be woken, or nil if they can.
func ReadWakingProbe(reply string) error {
	if reply == "" {
		return nil
	}
	err := fmt.Errorf("%.200s", Printable(RedactReply(reply)))
	_, refusal, _ := strings.Cut(reply, ": ") // after the name of the command
	if !IsLasting(Error(refusal)) && !strings.Contains(refusal, "undeclared key") {
		return Advised(err, refusal)
	}
	return fmt.Errorf("%w (scripts need ZADD, ZREM and ZPOPMIN on the undeclared key {key}%s, "+
		"and PUBLISH on the channels redlock/*)", err, ListSuffix)
}
