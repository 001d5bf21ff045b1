-- Takes all keys if they are free, or none. With a proposal it stores one fence for all of them: the
-- proposal, or a larger number if a stored one is not below it. It lives as long as in renew. A
-- number of 2^53 or more is an error, and nothing is done: Lua cannot count exactly from there.
--
-- Returns just the fence in the usual case. Otherwise it returns one of these, followed by three values
-- about the waiting list (see reply):
--   {1, fence, how many keys stand before those that were taken}
--   {0, index of a key that is not free, its PTTL, its token}
-- The token is cut to 1,024 bytes, and is '' if the key holds no string.
-- include: fences
-- include: reply
local token = ARGV[1]
local ttl = ARGV[2] -- in ms; '0' takes nothing, at a gate that has no vote
local proposal = tonumber(ARGV[3]) -- nil without fences
local fenceLife = ARGV[4] -- in ms
local list = ARGV[5] -- the waiting list; nil except at a gate
local try, count = redis.pcall, proposal and #KEYS / 2 or #KEYS
local effects = (proposal or list) and redis.replicate_commands and redis.replicate_commands() -- Redis 3.2 to 4 write nothing after TIME without it
-- The usual call has one free key, and a proposal above the stored number, which is in today's format.
if count == 1 and proposal and effects and not list then
	local grows = readFence(KEYS[2]) < proposal and proposal < 2 ^ 53 and not first[KEYS[2]]
	if grows and redis.call('SET', KEYS[1], token, 'NX', 'PX', ttl) then
		redis.call('SET', KEYS[2], ARGV[3], 'PX', lifeOfFence(proposal, try('TIME'), fenceLife, ttl))
		return proposal
	end
end
-- findTaken returns the index and PTTL of the first of these keys that is not free, or nothing.
local function findTaken(first, last)
	for i = first, last do
		local left = redis.call('PTTL', KEYS[i])
		if left ~= -2 then
			return i, left
		end
	end
end
local function holderOf(i)
	local holder = try('GET', KEYS[i])
	return type(holder) == 'string' and string.sub(holder, 1, 1024) or ''
end
-- take stores the token under these keys. It returns their fence, or nil and an error.
local function take(first, last)
	local fence = proposal or 0
	for i = first, proposal and last or 0 do
		fence = math.max(fence, readFence(KEYS[count + i]) + 1)
		if fence >= 2 ^ 53 then
			local which = (i - first + 1) .. ' of ' .. (last - first + 1)
			return nil, {err = 'FENCEFULL the next number of key ' .. which .. ' (sorted) would be 2^53 or more'}
		end
	end
	local now = proposal and effects and try('TIME') or {}
	for i = first, last do
		redis.call('SET', KEYS[i], token, 'PX', ttl)
		if proposal then
			writeFence(KEYS[count + i], fence, now, fenceLife, ttl)
		end
	end
	if proposal and not effects then
		dateFences(count + first, count + last, fenceLife, ttl)
	end
	return fence
end
if not list then
	local taken, left = findTaken(1, count)
	if taken then
		return reply({0, taken, left, holderOf(taken)})
	end
	local fence, failure = take(1, count)
	return failure or reply({1, fence, 0})
end
-- include: acquire-gate
