-- Fence numbers, for renew and acquire. It expects nothing.
local fenceLimit = 2 ^ 53 -- Lua cannot count exactly from here on

-- The first released format has the number under {key}:fence. While one is there too, the larger counts, and both are
-- written. That key is not in KEYS, because the node's user may have no right to it.
local oldNames = {} -- by the key of a fence, if readFence has found a number under its old name

-- readFence returns the number under the key of a fence, at most fenceLimit, and 0 for none.
local function readFence(key)
	local number = tonumber(redis.call('GET', key) or '') or 0
	number = number > 0 and math.min(math.floor(number), fenceLimit) or 0 -- Lua reads 'nan' as a number
	local name = string.sub(key, 1, -#'redlock-fence' - 1) .. 'fence'
	local text = redis.pcall('GET', name)
	local isNumber = type(text) == 'string' and #text < 17 and string.find(text, '^%d+$')
	if isNumber and tonumber(text) < fenceLimit then
		oldNames[key] = name
		number = math.max(number, tonumber(text))
	end
	return number
end

-- ttlOfFence returns how long a number lives: for life plus its lead on the node's clock, and at least for ttl. now is
-- the reply to TIME, or a table without one.
local function ttlOfFence(number, now, life, ttl)
	local lead = 31622400000 -- 366 days, where the node does not tell the time
	if now[1] then
		lead = math.max(0, number / 1000 - now[1] * 1000 - now[2] / 1000)
	end
	if lead == 0 and #life > #ttl then -- formatting a number costs as much as a SET
		return life
	end
	return string.format('%.0f', math.max(tonumber(life) + lead, tonumber(ttl)))
end

local function writeFence(key, number, now, life, ttl)
	life = ttlOfFence(number, now, life, ttl)
	if number == 0 or number == fenceLimit then
		return redis.call('PEXPIRE', key, life)
	end
	redis.call('SET', key, string.format('%.0f', number), 'PX', life)
	if oldNames[key] then
		redis.pcall('SET', oldNames[key], string.format('%.0f', number), 'PX', life)
	end
end

-- Redis 3.2 to 4 write nothing after TIME unless the script has called replicate_commands. A server without that
-- function either needs none, or never writes after TIME. There the numbers are written without the time, and
-- dateFences then corrects their lives if it may.
local function dateFences(from, to, life, ttl)
	local now = redis.pcall('TIME')
	if not now[1] then
		return
	end
	for i = from, to do
		local left = ttlOfFence(readFence(KEYS[i]), now, life, ttl)
		redis.pcall('PEXPIRE', KEYS[i], left)
		if oldNames[KEYS[i]] then
			redis.pcall('PEXPIRE', oldNames[KEYS[i]], left)
		end
	end
end
