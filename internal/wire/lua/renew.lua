-- The rest of renew in scripts.lua. It expects token, ttl and renewed from there.
--
-- KEYS are the keys of one lock, followed by the keys of their fence numbers if the lock has a fence. Numbers below the
-- fence are raised to it, and each gets a new life. A number of 2^53 or more stays as it is. Reading such a number, or
-- raising numbers to such a fence, is an error, and nothing is done.
local mode = ARGV[3]
local heals = mode == 'heal' or mode == 'hold' -- it sets missing keys again, which never counts as a vote
local shortens = mode == 'reset' or mode == 'hold' -- it may shorten a TTL; 'extend' does neither
local isFenced = ARGV[4] ~= ''
local fence = tonumber(ARGV[4]) -- 0 only reads the numbers
local fenceLife = ARGV[5] -- in ms
local formerToken = ARGV[6] -- counts as ours, and is replaced; nil for none

-- Returns {renewed, shortest PTTL until now, largest number until now}, or a list with one of these codes:
local otherToken = 0 -- a key holds another token, and nothing was done
local healed = 2 -- a key was missing, and was set again
local notThere = 3 -- a key is missing, and nothing was done

local noKey = -2 -- as a PTTL
local count = isFenced and #KEYS / 2 or #KEYS
-- include: fences
local writesAfterTime = isFenced and redis.replicate_commands and redis.replicate_commands() -- see dateFences

-- Read everything first.
local missing, shortest, ours, left = false, nil, {}, {}
for i = 1, count do
	local value = redis.call('GET', KEYS[i])
	ours[i] = value == token
	if value and not ours[i] and value ~= formerToken then
		return {otherToken}
	end
	missing = missing or not value
	left[i] = value and redis.call('PTTL', KEYS[i]) or noKey
	shortest = math.min(shortest or left[i], left[i])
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
end

-- Write the keys. A full server refuses SET unless the script has written before, so PEXPIRE comes first.
local longest = ttl -- of the keys' lives; their numbers must not end sooner
for i = 1, count do
	local keeps = not shortens and left[i] > tonumber(ttl)
	local life = keeps and string.format('%.0f', left[i] + 1) or ttl -- PTTL rounds down
	if keeps and tonumber(life) > tonumber(longest) then
		longest = life
	end
	local lives = left[i] ~= noKey and redis.call('PEXPIRE', KEYS[i], life) == 1
	if not (ours[i] and lives) then
		redis.call('SET', KEYS[i], token, 'PX', life)
	end
end

-- Write the numbers.
local now = writesAfterTime and redis.pcall('TIME') or {}
for i = count + 1, #KEYS do
	writeFence(KEYS[i], math.max(numbers[i], fence), now, fenceLife, longest)
end

if isFenced and not writesAfterTime then
	dateFences(count + 1, #KEYS, fenceLife, longest)
end

if missing then
	return {healed}
end

return {renewed, shortest, largest}
