-- ARGV[2] = ttl in ms
-- ARGV[3] = 'extend' shortens no TTL; 'heal' also sets missing keys again; 'reset' may shorten a TTL;
--           'hold' sets missing keys again and may shorten a TTL
-- ARGV[4] = the fence; '' for none, '0' to read the numbers only
-- ARGV[5] = how long the numbers live, in ms
-- ARGV[6] = a former token, if any; it counts as ours, and is replaced
--
-- Returns a list:
-- {1, shortest PTTL until now, largest number until now}: the token was there and has the new life
-- {2}: a key was missing and was set again (healed)
-- {3}: a key is missing, and nothing was done
-- {0}: a key holds another token, and nothing was done
--
-- Numbers below the fence are raised to it, and each gets a new life. A number of 2^53 or more stays
-- as it is. Reading such a number, or raising numbers to such a fence, is an error, and nothing is
-- done.
-- include: fences
local n = ARGV[4] == '' and #KEYS or #KEYS / 2
local effects = ARGV[4] ~= '' and redis.replicate_commands and redis.replicate_commands() -- Redis 3.2 to 4 write nothing after TIME without it
local missing, left, ours, ends = false, nil, {}, {}
for i = 1, n do
	local value = redis.call('GET', KEYS[i])
	ours[i] = value == ARGV[1]
	if value and not ours[i] and value ~= ARGV[6] then
		return {0}
	end
	missing = missing or not value
	ends[i] = value and redis.call('PTTL', KEYS[i]) or -2
	left = math.min(left or ends[i], ends[i])
end
local heals = ARGV[3] == 'heal' or ARGV[3] == 'hold'
local shortens = ARGV[3] == 'reset' or ARGV[3] == 'hold'
if missing and not heals then
	return {3}
end
local fence, numbers, largest = tonumber(ARGV[4]), {}, 0
for i = n + 1, #KEYS do
	local number = readFence(KEYS[i])
	if fence >= 2 ^ 53 or fence == 0 and number == 2 ^ 53 then
		return {err = 'FENCEFULL the number of key ' .. i - n .. ' of ' .. n .. ' (sorted) is 2^53 or more'}
	end
	largest = number < 2 ^ 53 and math.max(largest, number) or largest
	numbers[i] = number
end
local longest = ARGV[2] -- of the keys' lives; their numbers must not end sooner
-- A full server refuses SET, unless the script has written before. So PEXPIRE comes first.
for i = 1, n do
	local keeps = not shortens and ends[i] > tonumber(ARGV[2])
	local life = keeps and string.format('%.0f', ends[i] + 1) or ARGV[2] -- PTTL rounds down
	if keeps and tonumber(life) > tonumber(longest) then
		longest = life
	end
	local lives = ends[i] ~= -2 and redis.call('PEXPIRE', KEYS[i], life) == 1
	if not (ours[i] and lives) then
		redis.call('SET', KEYS[i], ARGV[1], 'PX', life)
	end
end
local now = effects and redis.pcall('TIME') or {}
for i = n + 1, #KEYS do
	writeFence(KEYS[i], math.max(numbers[i], fence), now, ARGV[5], longest)
end
if n < #KEYS and not effects then
	dateFences(n + 1, #KEYS, ARGV[5], longest)
end
if missing then
	return {2}
end
return {1, left, largest}
