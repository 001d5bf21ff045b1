-- The scripts that run on the nodes. A plain acquire needs none: it is SET key token NX PX ttl. What
-- follows must first compare the token, in one step with the change, because the key may have expired
-- and gone to another client meanwhile. For a plain lock, the first two scripts come down to this:
--
--   renew     if GET key == token then PEXPIRE key ttl
--   release   if GET key == token then DEL key
--
-- renew also heals: a holder may ask it to store a missing key again, which never counts as a vote.
-- The rest serves options (several keys, fences, permits) and wakes waiting clients.
--
--   acquire   replaces SET NX for those options, and for a client that waits
--   inspect   tells who holds a key
--
-- Each section starts at "-- script: name". wire.SplitScripts cuts the file there, and puts the helpers
-- of the last two sections before the scripts that use them.
--
-- KEYS are the keys of one lock, followed by the keys of their fence numbers if the lock has a
-- fence. ARGV[1] is the token. release and inspect differ, as their sections say.

-- script: renew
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
for i = 1, n do
	local keeps = not shortens and ends[i] > tonumber(ARGV[2])
	if not ours[i] or not keeps and redis.call('PEXPIRE', KEYS[i], ARGV[2]) == 0 then
		redis.call('SET', KEYS[i], ARGV[1], 'PX', keeps and string.format('%.0f', ends[i] + 1) or ARGV[2]) -- PTTL rounds down
	end
end
local now = effects and redis.pcall('TIME') or {}
for i = n + 1, #KEYS do
	writeFence(KEYS[i], math.max(numbers[i], fence), now, ARGV[5], ARGV[2])
end
if missing then
	return {2}
end
return {1, left, largest}

-- script: release
-- KEYS are any number of keys, each a separate lock. ARGV has one token per key. Then it has the
-- names of the waiting lists of the last m keys, and m entries to take off these lists ('' for
-- none).
--
-- Returns OK if every key was deleted and nobody waits. That is the usual case. Else returns for each
-- key:
-- 1: the key was deleted
-- 2: the key was missing, or it held another of the given tokens and was deleted too
-- 0: the key holds another token
-- the text of the error, if the key cannot be read
--
-- If the key is free now, the script wakes the first waiter in its list that can use this permit, and
-- adds 4 to the result. It drops waiters that no longer listen. A waiter that leaves passes on what it
-- was promised. The lists are not in KEYS, and errors about them are ignored:
-- a release must work even without rights to the lists.
local keys, args, try = KEYS, ARGV, redis.pcall
local n = #keys
local m = (#args - n) / 2
if n == 0 then -- a trial
	return {}
end
local values = try('MGET', unpack(keys)) -- costs less than a GET for each, but may be refused where that is not
local quiet = m == 0 or try('EXISTS', unpack(args, n + 1, n + m)) == 0 -- one question for all lists
local same = 0
while same < n and values[same + 1] == args[same + 1] do
	same = same + 1
end
if quiet and same == n then
	redis.call('DEL', unpack(keys))
	return {ok = 'OK'}
end
local results, ours, deleted = {}, {}, {}
for i = 1, n do
	local value = values[i]
	if values.err then
		value = try('GET', keys[i])
	end
	if value == args[i] then
		ours[#ours + 1] = keys[i]
		deleted[keys[i]] = true
		results[i] = 1
	elseif not value then
		results[i] = 2
	elseif type(value) == 'table' then
		results[i] = value.err
	else
		results[i] = 0
	end
end
if #ours > 0 then
	redis.call('DEL', unpack(ours))
end
local function wake(list, key, permit)
	local woke, skipped = false, {}
	local first = try('ZPOPMIN', list)
	while first[1] do
		local channel, permits = string.match(first[1], '^(%S+) (%d+) ')
		if tonumber(permit) >= tonumber(permits or 1) then
			skipped[#skipped + 1] = first
		elseif try('PUBLISH', channel or first[1], channel and first[1] or key) ~= 0 then
			woke = true
			if channel then
				try('SET', promiseOf(list, permit), first[1], 'PX', '250')
			end
			break
		end
		first = try('ZPOPMIN', list)
	end
	for i = 1, #skipped do
		try('ZADD', list, skipped[i][2], skipped[i][1])
	end
	if skipped[1] and try('PTTL', list) == -1 then -- the list was empty for a moment
		try('PEXPIRE', list, '30000')
	end
	return woke
end
for i = 1, m do
	local k, list, entry = n - m + i, args[n + i], args[n + m + i]
	if entry ~= '' and not quiet then
		try('ZREM', list, entry)
	end
	if results[k] == 0 and deleted[keys[k]] and not quiet then
		results[k] = 2
	end
	local permits = entry == args[k] and string.match(entry, ' (%d+) ')
	for permit = 0, tonumber(permits or 0) - 1 do
		if try('GET', promiseOf(list, permit)) == entry then
			try('DEL', promiseOf(list, permit))
			wake(list, keys[k], permit)
		end
	end
	local free = results[k] == 1 or results[k] == 2
	if free and not quiet and not permits and wake(list, keys[k], permitOf(keys[k])) then
		results[k] = results[k] + 4
	end
end
return results

-- script: acquire
-- ARGV[2] = ttl in ms; '0' to take nothing, at a gate that has no vote
-- ARGV[3] = the proposal for the fence; '' for none
-- ARGV[4] = how long the numbers live, in ms
-- At a gate also:
-- ARGV[5] = the name of the waiting list
-- ARGV[6] = the caller's entry; '' if it does not wait
-- ARGV[7] = when it first entered the list, in µs; '' if it enters now
-- ARGV[8] = how long a new list lives, in ms
-- ARGV[9] = if given, KEYS are a choice of permits with so many keys each
--
-- Takes all keys if they are free, or none. Stores the same number for each key: the proposal, or a
-- larger one if a stored number is not below it. The number lives as long as in renew. A number of
-- 2^53 or more is an error, and nothing is done: Lua cannot count exactly from there.
--
-- Returns {1, number, when entered}, or {0, index of the first key that is not free, its PTTL, when
-- entered, its token}. The token is cut to 1,024 bytes, and is '' if the key holds no string.
--
-- Of several permits it takes the one promised to the caller, or else the first free one, and returns
-- {1, number, how many keys stand before it, when entered} if any do. It refuses with the permit that
-- is free soonest. A caller that gets one leaves the list, where it would swallow the next wake-up.
--
-- A waiting caller enters the list even if it took the keys here, because other nodes may still
-- refuse it. A release takes its channel off the list. Entering does not extend the life of the
-- list, so no entry outlives it. Callers that still wait then enter again, with their old place.
local keys, args, call = KEYS, ARGV, redis.call
local proposal = tonumber(args[3])
local n = proposal and #keys / 2 or #keys
local effects = proposal and redis.replicate_commands and redis.replicate_commands() -- Redis 3.2 to 4 write nothing after TIME without it
local width, offset, promised = tonumber(args[9] or ''), 0, nil
if width then
	local soonest
	for at = 0, n - 1, width do
		local left = -2
		for i = at + 1, at + width do
			local ends = call('PTTL', keys[i])
			left = math.max(left, ends == -1 and 2 ^ 53 or ends)
		end
		local promise = promiseOf(args[5], permitOf(keys[at + 1]))
		local heir = redis.pcall('GET', promise)
		if left == -2 and heir == args[6] then
			redis.pcall('DEL', promise)
			left = -3
		elseif left == -2 and type(heir) == 'string' then
			left = -1
		end
		if not soonest or left < soonest then
			soonest, offset, promised = left, at, left == -1 and promise
		end
	end
	keys = {unpack(KEYS, offset + 1, offset + width)}
	for i = 1, proposal and width or 0 do
		keys[width + i] = KEYS[n + offset + i]
	end
	n = width
end
local number = proposal or 0
for i = n + 1, #keys do
	local stored = readFence(keys[i])
	if stored >= number then
		number = stored + 1
	end
	if number >= 2 ^ 53 then
		return {err = 'FENCEFULL the next number of key ' .. i - n .. ' of ' .. n .. ' (sorted) would be 2^53 or more'}
	end
end
local blocked, takes = nil, args[2] ~= '0'
if promised then
	blocked = 1
elseif n == 1 and takes then
	blocked = not call('SET', keys[1], args[1], 'NX', 'PX', args[2]) and 1 or nil
else
	for i = n, 1, -1 do
		if call('EXISTS', keys[i]) == 1 then
			blocked = i
		end
	end
	for i = 1, takes and not blocked and n or 0 do
		call('SET', keys[i], args[1], 'PX', args[2])
	end
end
if proposal and not blocked then
	local now = effects and redis.pcall('TIME') or {}
	for i = n + 1, #keys do
		writeFence(keys[i], number, now, args[4], args[2])
	end
end
local since = args[7] or ''
if args[6] and args[6] ~= '' then
	if since == '' then
		local now = redis.pcall('TIME')
		since = now[1] and string.format('%.0f', now[1] * 1000000 + now[2]) or '0'
	end
	if width and takes and not blocked then
		redis.pcall('ZREM', args[5], args[6])
	elseif redis.pcall('ZADD', args[5], 'NX', since, args[6]) == 1 and redis.pcall('PTTL', args[5]) == -1 then
		redis.pcall('PEXPIRE', args[5], args[8])
	end
end
if promised then
	return {0, offset + 1, call('PTTL', promised), since, 'redlock/promised-to-the-waiter'}
elseif blocked then
	local holder = redis.pcall('GET', keys[blocked])
	holder = type(holder) == 'string' and string.sub(holder, 1, 1024) or ''
	return {0, offset + blocked, call('PTTL', keys[blocked]), since, holder}
elseif offset > 0 then
	return {1, number, offset, since}
end
return {1, number, since}

-- script: inspect
-- KEYS has one key. ARGV[1] is the key of its fence number. Changes nothing.
--
-- Returns:
-- {0}: the key is missing
-- {1, value, PTTL, fence}: the fence is '' if there is none
-- {2, type, PTTL}: the key holds no string, or one that is too long for a token
--
-- The fence is not in KEYS. Commands that need more rights than a lock may fail, and the script
-- goes on.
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
local fence = redis.pcall('GET', ARGV[1])
if type(fence) ~= 'string' then
	fence = ''
end
local first = redis.pcall('GET', string.sub(ARGV[1], 1, -14) .. 'fence') -- see readFence
if type(first) == 'string' and #first < 17 and string.find(first, '^[1-9]%d*$') and tonumber(first) > (tonumber(fence) or 0) then
	fence = first
end
return {1, value, redis.call('PTTL', KEYS[1]), fence}

-- script: fences
-- This section is put before renew and acquire.
--
-- readFence returns the number under the key of a fence, at most 2^53, and 0 for none. The first
-- format has it under {key}:fence. While a number is there too, the larger one counts, and
-- writeFence writes both. That key is not in KEYS, because the node's user may have no right to it.
local first = {}
local function readFence(key)
	local number = tonumber(redis.call('GET', key) or '') or 0
	number = number > 0 and math.min(math.floor(number), 2 ^ 53) or 0 -- Lua reads 'nan' as a number
	local name = string.sub(key, 1, -14) .. 'fence'
	local text = redis.pcall('GET', name)
	if type(text) == 'string' and #text < 17 and string.find(text, '^%d+$') and tonumber(text) < 2 ^ 53 then
		first[key] = name
		number = math.max(number, tonumber(text))
	end
	return number
end
-- A number lives for life plus its lead on the node's clock, and at least for ttl.
local function writeFence(key, number, now, life, ttl)
	local lead = 31622400000 -- 366 days, where the node does not tell the time
	if now[1] then
		lead = math.max(0, number / 1000 - now[1] * 1000 - now[2] / 1000)
	end
	life = string.format('%.0f', math.max(tonumber(life) + lead, tonumber(ttl)))
	if number == 0 or number == 2 ^ 53 then
		return redis.call('PEXPIRE', key, life)
	end
	redis.call('SET', key, string.format('%.0f', number), 'PX', life)
	if first[key] then
		redis.pcall('SET', first[key], string.format('%.0f', number), 'PX', life)
	end
end

-- script: permits
-- This section is put before release and acquire.
--
-- A caller that takes any of n permits has the entry "channel n id" in a waiting list. With several
-- holders there is nearly always a hand-over under way, and newcomers would overtake the list all the
-- time. So the gate promises a released permit to the waiter that it wakes, for a moment.
local function permitOf(key)
	return string.match(key, ':redlock%-permit%-(%d+)$') or '0'
end
local function promiseOf(list, permit)
	return string.sub(list, 1, -8) .. 'permit-' .. permit .. ':redlock-waiters'
end
