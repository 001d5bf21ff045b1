-- This file is included by acquire, share and inspect. It uses no locals of the including script.

-- isMoving reports whether a cluster is moving the slot, and this server lacks KEYS[1] or the side key. The only way to
-- find out is to send a command with both keys and see whether the server refuses it. The wording of the refusal
-- depends on the server's version.
local function isMoving(sideKey)
	local answer = redis.pcall('EXISTS', KEYS[1], sideKey)
	local refusal = type(answer) == 'table' and answer.err or ''
	return string.find(refusal, 'non local key', 1, true) or string.find(refusal, 'rehashing', 1, true)
end
