-- This file reads and writes fence numbers, for renew and acquire. It uses no locals of the including script.
-- A vote fails at the limit, because starting over would make the guarded resource reject every holder.
local fenceLimit = 2 ^ 53 -- Lua cannot count exactly from here on

-- readFence returns the number stored under a fence key, capped at fenceLimit, or 0 if no number is stored.
--
-- An earlier format has the number under {key}:fence, so the larger of the two numbers counts. That key is never
-- written, because it may be the application's own. It is not in KEYS, because the Redis user may have no right to it.
local function readFence(key)
	local number = tonumber(redis.call('GET', key) or '') or 0
	number = number > 0 and math.min(math.floor(number), fenceLimit) or 0 -- Lua reads 'nan' as a number
	local name = string.sub(key, 1, -#'redlock-fence' - 1) .. 'fence'
	local text = redis.pcall('GET', name)
	local isNumber = type(text) == 'string' and #text < 17 and string.find(text, '^%d+$')
	if isNumber and tonumber(text) < fenceLimit then
		number = math.max(number, tonumber(text))
	end
	return number
end

-- ttlOfFence returns the TTL in ms for a fence number: fenceTTL plus the number's lead, and at least ttl. The lead is
-- how far the number, read as a time in µs, is ahead of the node's clock. now is the reply to TIME, or a table without
-- a time if the time is not known.
local function ttlOfFence(number, now, fenceTTL, ttl)
	local lead = 31622400000 -- 366 days, if the node does not tell the time
	if now[1] then
		lead = math.max(0, number / 1000 - now[1] * 1000 - now[2] / 1000)
	end
	if lead == 0 and #fenceTTL > #ttl then -- formatting a number costs as much as a SET
		return fenceTTL
	end
	return string.format('%.0f', math.max(tonumber(fenceTTL) + lead, tonumber(ttl)))
end

local function writeFence(key, number, now, fenceTTL, ttl)
	fenceTTL = ttlOfFence(number, now, fenceTTL, ttl)
	if number == 0 or number == fenceLimit then
		return redis.call('PEXPIRE', key, fenceTTL)
	end
	redis.call('SET', key, string.format('%.0f', number), 'PX', fenceTTL)
end
