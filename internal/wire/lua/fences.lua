-- Helpers of renew and acquire.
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
local function lifeOfFence(number, now, life, ttl)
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
	life = lifeOfFence(number, now, life, ttl)
	if number == 0 or number == 2 ^ 53 then
		return redis.call('PEXPIRE', key, life)
	end
	redis.call('SET', key, string.format('%.0f', number), 'PX', life)
	if first[key] then
		redis.pcall('SET', first[key], string.format('%.0f', number), 'PX', life)
	end
end
-- Without replicate_commands, a server either needs none or writes nothing after TIME. So the numbers are
-- written without the time, and dateFences then corrects their lives if it may.
local function dateFences(from, to, life, ttl)
	local now = redis.pcall('TIME')
	for i = from, now[1] and to or 0 do
		local left = lifeOfFence(readFence(KEYS[i]), now, life, ttl)
		redis.pcall('PEXPIRE', KEYS[i], left)
		if first[KEYS[i]] then
			redis.pcall('PEXPIRE', first[KEYS[i]], left)
		end
	end
end
