-- The script share acquires, renews and releases a key for a reader.
--
-- KEYS holds the key and the sorted set of its readers. The set has the readers' tokens, scored by their expiry in ms
-- on the node's clock. While the set has a reader, the key holds a marker, so other clients see an ordinary lock.
local key, readers = KEYS[1], KEYS[2]
local token = ARGV[1]
local ttl = ARGV[2] -- in ms; '0' stores no token
local action = ARGV[3] -- 'acquire', 'release', a mode of renew other than 'hold', or at a gate 'admit'
local list = ARGV[5] -- the waiting list; nil except at a gate, where listing.lua reads more ARGV

-- Each action replies in the same format as the script of the same name (acquire, renew or release) does for one key.
local refused, granted = 0, 1 -- acquire
local otherToken, renewed, healed, notThere = 0, 1, 2, 3 -- renew
local deleted, missing, wokeWaiter = 1, 2, 4 -- release, which also uses otherToken

local marker = 'readers/redlock-shared-holders'
local try = redis.pcall
-- include: reply
local holder = redis.call('GET', key)
local open = not holder or holder == marker -- no writer has the key
local time = try('TIME')
-- A release that finds no marker returns its result even if the node refuses TIME, because after an error the client
-- would keep repeating the release for a whole TTL.
if time.err and action == 'release' and holder ~= marker then
	return open and missing or otherToken
elseif time.err then
	return {err = 'NOTIME the node refuses TIME: ' .. time.err} -- the server's text may not name the command
end

local now = time[1] * 1000 + math.floor(time[2] / 1000)

local function whole(number)
	return string.format('%.0f', number)
end

if action == 'heal' and holder == marker then
-- include: refused
	local expiry = tonumber(redis.call('ZSCORE', readers, token) or '')
	if expiry and isRefused('ZREMRANGEBYSCORE', readers, '-inf', whole(now)) then
		return {shown, math.min(expiry - now, redis.call('PTTL', key))}
	end
end

-- Remove the expired readers. If the marker is missing, remove all readers, because a writer may have had the key since
-- they were stored.
if open then
	redis.call('ZREMRANGEBYSCORE', readers, '-inf', holder and whole(now) or '+inf')
end

-- lastOfOthers returns when the last reader other than the caller expires, or nil if there is none.
local function lastOfOthers()
	local tail = redis.call('ZRANGE', readers, '-2', '-1', 'WITHSCORES')
	for i = #tail - 1, 1, -2 do
		if tail[i] ~= token then
			return tonumber(tail[i + 1])
		end
	end
	return nil
end

-- mark stores the marker, and makes the marker and the set expire at the time last. If last is nil, mark deletes the
-- marker.
local function mark(last)
	if not last then
		return redis.call('DEL', key)
	end
	redis.call('PEXPIRE', readers, whole(last - now))
	redis.call('SET', key, marker, 'PX', whole(last - now))
end

local function store(expiry)
	local last = math.max(expiry, lastOfOthers() or 0)
	redis.call('ZADD', readers, whole(expiry), token)
	mark(last)
end

local function renew()
	if not open then
		return {otherToken}
	end
	local expiry = tonumber(redis.call('ZSCORE', readers, token) or '')
	if not expiry and action ~= 'heal' then
		return {notThere}
	end
	local keptExpiry = action ~= 'reset' and expiry or 0
	store(math.max(now + ttl, keptExpiry))
	return expiry and {renewed, expiry - now, 0} or {healed}
end

local function release()
	if not open then
		return otherToken
	end
	local last = lastOfOthers() -- first, because a moving slot refuses to read the set once it is empty
	local found = redis.call('ZREM', readers, token) == 1
	mark(last)
	return found and deleted or missing
end

local function refusal()
	return {refused, 1, redis.call('PTTL', key), string.sub(holder, 1, 1024)}
end

local isRenewal = action ~= 'acquire' and action ~= 'release' and action ~= 'admit'
if isRenewal then
	return renew()
elseif not list and action == 'release' then
	return release()
elseif not list and not open then
	return reply(refusal())
elseif not list then
	store(now + ttl)
	return reply({granted, 0, 0})
end
-- include: share-gate
