-- The rest of release in scripts.lua, for when a key lacks its token or a client waits. It expects values and
-- nobodyWaits from there, and the locals of release-args.lua.
--
-- Returns for each key the text of an error, or one of these codes, plus wokeWaiter if it has woken one:
local otherToken, deleted, missing, wokeWaiter = 0, 1, 2, 4
-- include: turns

-- deleteOurs deletes the keys that hold their token, and returns the result for each.
local function deleteOurs()
	local results, ours, gone = {}, {}, {}
	for i = 1, count do
		local value = values[i]
		if values.err then -- MGET costs less than a GET for each key, but may be refused where that is not
			value = try('GET', KEYS[i])
		end
		if value == ARGV[i] then
			ours[#ours + 1] = KEYS[i]
			gone[KEYS[i]] = true
			results[i] = deleted
		elseif type(value) == 'table' then
			results[i] = value.err
		else
			results[i] = value and otherToken or missing
		end
	end
	if #ours > 0 then
		redis.call('DEL', unpack(ours))
	end
	return results, gone
end

-- passTurn gives up the caller's reservation, and reports whether it has woken the next waiter. If due, a
-- lock has just ended, so a reservation for another waiter is out of date too.
local function passTurn(list, key, entry, due, result)
	local reservation = reservationOf(list, key)
	local heir = not due and try('GET', reservation)
	if type(heir) == 'string' and heir ~= entry then
		return false
	end
	try('DEL', reservation)
	local isFree = due or result == missing
	return isFree and wake(list, key, math.huge, result == otherToken)
end

local results, gone = deleteOurs()
if nobodyWaits then
	return results
end

for i = 1, atGate do -- first, so that none of these callers is woken
	if ARGV[entries + i] ~= '' then
		try('ZREM', ARGV[lists + i], ARGV[entries + i])
	end
end

local woken = {}
for i = 1, atGate do
	local at = count - atGate + i
	local key, result = KEYS[at], results[at]
	if result == otherToken and gone[key] then -- it held another of the given tokens
		result = missing
	end
	if type(result) == 'number' and not woken[key] then
		local due = result == deleted or ARGV[flags + i] == 'always'
		woken[key] = passTurn(ARGV[lists + i], key, ARGV[entries + i], due, result)
		result = woken[key] and result + wokeWaiter or result
	end
	results[at] = result
end

return results
