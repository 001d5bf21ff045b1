-- This is the rest of the script release in scripts.lua. It runs if a key does not hold its token, or if a client
-- waits. It uses the locals values and nobodyWaits of scripts.lua, and the locals of release-args.lua.
--
-- For each key, the script returns either the text of an error or one of the following codes. wokeWaiter is added to
-- the code if the script has woken a waiter for the key.
local otherToken, deleted, missing, wokeWaiter = 0, 1, 2, 4
-- include: turns

-- deleteOurs deletes the keys that hold their token. It returns the result for each key, and the set of deleted keys.
local function deleteOurs()
	local results, ours, gone = {}, {}, {}
	for i = 1, count do
		local value = values[i]
		if values.err then -- MGET costs less than a GET for each key, but a node may refuse MGET and allow GET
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

-- passTurn deletes the caller's reservation, and wakes the next waiter if due is true or the key is missing. It reports
-- whether it has woken a waiter. due means that a lock has just ended, so a reservation for another waiter is out of
-- date and is deleted too. Without due, another waiter's reservation stays, and no waiter is woken.
local function passTurn(list, key, entry, due, result, heldFor)
	local reservation = reservationOf(list, key)
	local reservedFor = not due and try('GET', reservation)
	if type(reservedFor) == 'string' and reservedFor ~= entry then
		return false
	end
	try('DEL', reservation)
	local isFree = due or result == missing
	return isFree and wake(list, key, math.huge, result == otherToken, heldFor)
end

local results, gone = deleteOurs()
if nobodyWaits then
	return results
end

for i = 1, atGate do -- take the releasing callers off the lists first, so that they are not woken
	if ARGV[entries + i] ~= '' then
		try('ZREM', ARGV[lists + i], ARGV[entries + i])
	end
end

local woken = {}
for i = 1, atGate do
	local at = count - atGate + i
	local key, result = KEYS[at], results[at]
	if result == otherToken and gone[key] then -- the key was deleted for another token of this call
		result = missing
	end
	if type(result) == 'number' and not woken[key] then
		local flag = ARGV[flags + i]
		local due, heldFor = result == deleted or flag ~= '0', tonumber(flag) > 0 and flag
		woken[key] = passTurn(ARGV[lists + i], key, ARGV[entries + i], due, result, heldFor)
		result = woken[key] and result + wokeWaiter or result
	end
	results[at] = result
end

return results
