-- The script acquire is used instead of SET NX for a lock with several keys, for a lock with a fence, and at a gate. It
-- takes all keys if all are free, and otherwise takes no key.
--
-- KEYS holds the keys of one lock. If the caller proposes a fence, the keys that store their fence numbers follow. All
-- keys get the same fence: the proposal, or the largest stored number plus 1 if that is larger. If the fence would be
-- 2^53 or more, the script returns an error and changes nothing.
local token = ARGV[1]
local ttl = ARGV[2] -- in ms; '0' stores no token, for a gate that has no vote
local proposalText = ARGV[3] -- the proposed fence, or '' without fencing
local fenceTTL = ARGV[4] -- in ms
local list = ARGV[5] -- the waiting list; nil except at a gate, where listing.lua and acquire-gate.lua read more ARGV

-- In the usual case the script returns just the fence. Otherwise it returns one of these lists, to which the function
-- reply appends three values:
--   {granted, fence, how many KEYS come before the first key that was taken}
--   {refused, index of a key that is not free, its PTTL, its token}
local refused, granted = 0, 1

local try = redis.pcall
local noKey, noExpiry = -2, -1 -- as a PTTL
local proposal = tonumber(proposalText)
local count = proposal and #KEYS / 2 or #KEYS
-- include: fences
-- include: reply

-- This is the usual case: one free key, and a proposal above the stored number.
if count == 1 and proposal and not list then
	local key, fenceKey = KEYS[1], KEYS[2]
	local grows = readFence(fenceKey) < proposal and proposal < fenceLimit
	if grows and redis.call('SET', key, token, 'NX', 'PX', ttl) then
		redis.call('SET', fenceKey, proposalText, 'PX', ttlOfFence(proposal, try('TIME'), fenceTTL, ttl))
		return proposal
	end
end

-- findTaken returns the index and PTTL of the first key from KEYS[first] to KEYS[last] that is not free. It returns
-- nothing if all are free.
local function findTaken(first, last)
	for i = first, last do
		local left = redis.call('PTTL', KEYS[i])
		if left ~= noKey then
			return i, left
		end
	end
end

-- holderOf returns the token of a key, cut to 1,024 bytes, or '' if the key holds no string.
local function holderOf(i)
	local holder = try('GET', KEYS[i])
	return type(holder) == 'string' and string.sub(holder, 1, 1024) or ''
end

-- take stores the token under KEYS[first] to KEYS[last]. It returns the fence of these keys, or nil and an error.
local function take(first, last)
	local fence = proposal or 0
	for i = first, proposal and last or 0 do
		fence = math.max(fence, readFence(KEYS[count + i]) + 1)
		if fence >= fenceLimit then
			local which = (i - first + 1) .. ' of ' .. (last - first + 1)
			return nil, {err = 'FENCEFULL the next number of key ' .. which .. ' (sorted) would be 2^53 or more'}
		end
	end
	local now = proposal and try('TIME') or {}
	for i = first, last do
		redis.call('SET', KEYS[i], token, 'PX', ttl)
		if proposal then
			writeFence(KEYS[count + i], fence, now, fenceTTL, ttl)
		end
	end
	return fence
end

if not list then
	local taken, left = findTaken(1, count)
	if taken then
		return reply({refused, taken, left, holderOf(taken)})
	end
	local fence, failure = take(1, count)
	return failure or reply({granted, fence, 0})
end
-- include: acquire-gate
