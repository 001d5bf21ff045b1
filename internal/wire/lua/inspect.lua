-- The script inspect returns who holds a key, and changes nothing. The side keys, which store the fence and the
-- readers, are not in KEYS. A command that needs more permissions than locking does may fail without ending the script.
local key = KEYS[1]
local fenceKey, readersKey = ARGV[1], ARGV[2]
local onlyReader = ARGV[3] -- the token of the only reader to list, or '' for all
local givenKey = ARGV[4] -- the key before a hook of the client has renamed it

-- The script returns one of these lists:
--   {missing}
--   {held, value, PTTL, fence}         the fence is '' if the key has no fence
--   {noToken, type, PTTL}              the key holds no string, or a string that is too long for a token
--   {shared, PTTL, {token, PTTL, …}}   if the readers cannot be listed, an error text replaces the inner list
local missing, held, noToken, shared = 0, 1, 2, 3
-- include: moving

local value = redis.pcall('GET', key)
if not value then
	return {missing}
end

if type(value) == 'table' then
	if not string.find(value.err, 'WRONGTYPE', 1, true) then
		return value
	end
	return {noToken, redis.pcall('TYPE', key).ok or 'value of another type', redis.call('PTTL', key)}
end

if #value > 65536 then
	return {noToken, 'string of ' .. #value .. ' bytes', redis.call('PTTL', key)}
end

-- readersIn returns the readers in a set with their PTTLs, or an error text.
local function readersIn(set)
	if isMoving(set) then -- the set may be on the other server, and must not be reported as empty
		return 'the cluster is moving the slot of this key'
	end
	local time, found = redis.pcall('TIME'), nil
	if time.err then
		return 'the node refuses TIME: ' .. time.err
	elseif onlyReader == '' then
		found = redis.pcall('ZRANGE', set, '-10000', '-1', 'WITHSCORES')
	else
		local expiry = redis.pcall('ZSCORE', set, onlyReader)
		found = type(expiry) == 'string' and {onlyReader, expiry} or expiry or {}
	end
	if found.err then
		return found.err
	end
	local readers, now = {}, time[1] * 1000 + math.floor(time[2] / 1000)
	for i = 1, #found, 2 do
		local left, n = found[i + 1] - now, #readers
		if left > 0 then
			readers[n + 1], readers[n + 2] = found[i], left
		end
	end
	return readers
end

-- listReaders gives the name of the set the prefix and the suffix that a hook has given the key. If the key is "1" and the
-- suffix is ":v1", the name can be split in two ways. So each way is tried, until one names a set that exists.
-- The last way comes first, because a prefix alone is usual, and Valkey refuses all commands after one for another slot.
local function listReaders()
	local result
	for at = #key - #givenKey + 1, 1, -1 do
		if string.sub(key, at, at + #givenKey - 1) == givenKey then
			local set = string.sub(key, 1, at - 1) .. readersKey .. string.sub(key, at + #givenKey)
			local found = readersIn(set)
			if type(found) == 'table' and (#found > 0 or redis.pcall('EXISTS', set) == 1) then
				return found
			elseif type(result) ~= 'string' then
				result = found
			end
		end
	end
	return result or 'a hook of the client has replaced the name of the key'
end

if value == 'readers/redlock-shared-holders' then
	return {shared, redis.call('PTTL', key), listReaders()}
end

local fence = redis.pcall('GET', fenceKey)
if type(fence) ~= 'string' then
	fence = ''
end

local old = redis.pcall('GET', string.sub(fenceKey, 1, -#'redlock-fence' - 1) .. 'fence') -- see fences.lua
local isNumber = type(old) == 'string' and #old < 17 and string.find(old, '^[1-9]%d*$')
if isNumber and tonumber(old) > (tonumber(fence) or 0) then
	fence = old
end

return {held, value, redis.call('PTTL', key), fence}
