-- This is the rest of the script renew in scripts.lua. It uses the locals token, ttl and renewed of scripts.lua.
--
-- KEYS holds the keys of one lock, followed by the keys of their fence numbers if the lock has a fence. Stored numbers
-- below the lock's fence are raised to the fence, and every number gets a new TTL. A stored number of 2^53 or more
-- stays as it is. The script returns an error and changes nothing if the lock's fence is 2^53 or more, or if the script
-- is asked only to read the numbers and finds a number that large.
local mode = ARGV[3]
local heals = mode == 'heal' or mode == 'hold' -- these modes set missing keys again, which never counts as a vote
local shortens = mode == 'reset' or mode == 'hold' -- these modes may shorten a TTL; 'extend' neither heals nor shortens
local isFenced = ARGV[4] ~= ''
local fence = tonumber(ARGV[4]) -- 0 only reads the numbers
local fenceTTL = ARGV[5] -- in ms
local formerToken = ARGV[6] -- a token that is accepted too, and replaced by token; may be nil

-- On success the script returns {renewed, shortest PTTL, largest fence number}, with the values from before the
-- renewal. Otherwise it returns a list with one of these codes:
local otherToken = 0 -- a key holds another token, and nothing was done
local healed = 2 -- a key was missing, and was set again
local notThere = 3 -- a key is missing, and nothing was done

local noKey = -2 -- as a PTTL
local count = isFenced and #KEYS / 2 or #KEYS
-- include: fences

-- Read everything first.
local missing, shortest, ours, left = false, nil, {}, {}
local isWhole = true -- all keys have the token, and no number is below the fence
for i = 1, count do
	local value = redis.call('GET', KEYS[i])
	ours[i] = value == token
	if value and not ours[i] and value ~= formerToken then
		return {otherToken}
	end
	missing = missing or not value
	left[i] = value and redis.call('PTTL', KEYS[i]) or noKey
	shortest = math.min(shortest or left[i], left[i])
	if not ours[i] then
		isWhole = false
	end
end

if missing and not heals then
	return {notThere}
end

local numbers, largest = {}, 0
for i = count + 1, #KEYS do
	local number = readFence(KEYS[i])
	local readsFullNumber = fence == 0 and number == fenceLimit
	if fence >= fenceLimit or readsFullNumber then
		return {err = 'FENCEFULL the number of key ' .. i - count .. ' of ' .. count .. ' (sorted) is 2^53 or more'}
	end
	if number < fenceLimit then
		largest = math.max(largest, number)
	end
	numbers[i] = number
	if number < fence then
		isWhole = false
	end
end

if mode == 'heal' and isWhole then
-- include: refused
	if isRefused('PEXPIRE', KEYS[1], string.format('%.0f', math.max(left[1] + 1, tonumber(ttl)))) then
		return {shown, shortest}
	end
end

-- Write the keys. A full server refuses SET unless the script has written before, so PEXPIRE comes first.
local longest = ttl -- the longest new TTL of the keys; their fence numbers must not expire sooner
for i = 1, count do
	local keeps = not shortens and left[i] > tonumber(ttl)
	local newTTL = keeps and string.format('%.0f', left[i] + 1) or ttl -- PTTL rounds down
	if keeps and tonumber(newTTL) > tonumber(longest) then
		longest = newTTL
	end
	local lives = left[i] ~= noKey and redis.call('PEXPIRE', KEYS[i], newTTL) == 1
	if not (ours[i] and lives) then
		redis.call('SET', KEYS[i], token, 'PX', newTTL)
	end
end

-- Write the numbers.
local now = isFenced and redis.pcall('TIME') or {}
for i = count + 1, #KEYS do
	writeFence(KEYS[i], math.max(numbers[i], fence), now, fenceTTL, longest)
end

if missing then
	return {healed}
end

return {renewed, shortest, largest}
