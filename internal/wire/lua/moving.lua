-- For acquire, share and inspect. It expects nothing.

-- isMoving reports whether a cluster is moving the slot, and this server lacks KEYS[1] or the side key.
-- Only the refusal of a command with both keys tells that. Its wording depends on the server's version.
local function isMoving(sideKey)
	local answer = redis.pcall('EXISTS', KEYS[1], sideKey)
	local refusal = type(answer) == 'table' and answer.err or ''
	return string.find(refusal, 'non local key', 1, true) or string.find(refusal, 'rehashing', 1, true)
end
