-- KEYS has one key. ARGV[1] is the key of its fence number, and ARGV[2] the set of its readers. ARGV[3]
-- is the token of the only reader to list, or '' for all. Changes nothing.
--
-- Returns:
-- {0}: the key is missing
-- {1, value, PTTL, fence}: the fence is '' if there is none
-- {2, type, PTTL}: the key holds no string, or one that is too long for a token
-- {3, PTTL, {token, PTTL, …}}: readers hold the key; an error in listing them takes the place of the list
--
-- The side keys are not in KEYS. Commands that need more rights than a lock may fail, and the script
-- goes on.
-- include: moving
local value = redis.pcall('GET', KEYS[1])
if not value then
	return {0}
end
if type(value) == 'table' then
	if not string.find(value.err, 'WRONGTYPE', 1, true) then
		return value
	end
	return {2, redis.pcall('TYPE', KEYS[1]).ok or 'value of another type', redis.call('PTTL', KEYS[1])}
end
if #value > 65536 then
	return {2, 'string of ' .. #value .. ' bytes', redis.call('PTTL', KEYS[1])}
end
local function listReaders()
	if isMoving(ARGV[2]) then -- the set may be on the other server, which must not look like an empty one
		return 'the cluster is moving the slot of this key'
	end
	local time, found = redis.pcall('TIME'), nil
	if time.err then
		return 'the node refuses TIME: ' .. time.err
	elseif ARGV[3] == '' then
		found = redis.pcall('ZRANGE', ARGV[2], '-10000', '-1', 'WITHSCORES')
	else
		local expiry = redis.pcall('ZSCORE', ARGV[2], ARGV[3])
		found = type(expiry) == 'string' and {ARGV[3], expiry} or expiry or {}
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
if value == 'readers/redlock-shared-holders' then
	return {3, redis.call('PTTL', KEYS[1]), listReaders()}
end
local fence = redis.pcall('GET', ARGV[1])
if type(fence) ~= 'string' then
	fence = ''
end
local first = redis.pcall('GET', string.sub(ARGV[1], 1, -14) .. 'fence') -- see readFence
if type(first) == 'string' and #first < 17 and string.find(first, '^[1-9]%d*$') and tonumber(first) > (tonumber(fence) or 0) then
	fence = first
end
return {1, value, redis.call('PTTL', KEYS[1]), fence}
