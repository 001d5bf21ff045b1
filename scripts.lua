-- The scripts that run on the nodes for a plain lock. Acquire needs none: it is SET key token NX PX ttl.
--
-- Renew and release compare the token in one step with the change, because the key may have expired and gone to
-- another client meanwhile. An include stands for the file of that name in internal/wire/lua. Those files handle
-- what is left: refusals, a shorter TTL, several keys, fencing tokens, and waiting clients.

-- script: renew
-- Extends the key to the TTL if it holds the token. Returns renewed, the ms that it had left, and no fencing token.
local token, ttl = ARGV[1], ARGV[2] -- ttl is in ms
local renewed, noFence = 1, 0
if #KEYS == 1 and redis.call('GET', KEYS[1]) == token then
	local left = redis.call('PTTL', KEYS[1])
	if left <= tonumber(ttl) and redis.pcall('PEXPIRE', KEYS[1], ttl) == 1 then
		return {renewed, left, noFence}
	end
end
-- include: renew

-- script: release
-- Deletes the keys if they hold their tokens, and returns OK. One call may release many locks, so each of KEYS has its
-- token at the same index of ARGV.
-- include: release-args
local values = redis.pcall('MGET', unpack(KEYS))
local allOurs = true
for i = 1, #KEYS do
	allOurs = allOurs and values[i] == ARGV[i]
end
local nobodyWaits = listsAreEmpty() -- from release-args; a waiting client would have to be woken
if allOurs and nobodyWaits then
	redis.call('DEL', unpack(KEYS))
	return {ok = 'OK'}
end
-- include: release
