-- This is the part of acquire.lua that runs only at a gate. It uses all locals of acquire.lua.
--
-- KEYS holds the permits to choose from; a plain lock has a single permit. The caller takes the first permit that is
-- free, unless it is another waiter's turn for that permit. If the caller can take no permit, it enters the waiting
-- list, and the refusal names the permit that may be free soonest.
local width = tonumber(ARGV[10]) -- the number of keys in each permit
local listed = tonumber(ARGV[11]) -- the offset, within a permit, of the key that the waiting list belongs to
-- include: turns
-- include: moving
-- include: listing

-- reservedFor returns for how many ms a free key is reserved for another waiter, or nil if the caller may take the key.
-- A key that became free by expiring has no reservation yet, so reservedFor wakes a waiter that arrived before the
-- caller, if there is any.
local function reservedFor(key, claim)
	if claim == 'now' then
		return nil
	end
	local reservation = reservationOf(list, key)
	local reservedForEntry = try('GET', reservation)
	if type(reservedForEntry) == 'string' then
		return reservedForEntry ~= entry and try('PTTL', reservation) or nil
	end
	if not votes or claim == 'yielded' then
		return nil
	end
	return wake(list, key, tonumber(since) or math.huge) and reservationTTL or nil
end

-- choose returns the index in KEYS of the first key of the permit that the caller may take. If there is no such permit,
-- it returns nil and a table that describes the permit that may be free soonest.
local function choose()
	local soonest
	for first = 1, count, width do
		local taken, left = findTaken(first, first + width - 1)
		left = left or reservedFor(KEYS[first + listed], first == 1 and claim)
		if not left then
			return first
		end
		local ends = left == noExpiry and math.huge or left
		if not soonest or ends < soonest.ends then
			soonest = {ends = ends, left = left, index = taken or first + listed, reserved = not taken}
		end
	end
	return nil, soonest
end

-- handOut reserves the free permits, starting at KEYS[from], for the other waiters, until it runs out of permits or of
-- waiters.
local function handOut(from)
	if from > count or try('EXISTS', list) ~= 1 then
		return
	end
	for first = from, count, width do
		local key = KEYS[first + listed]
		local open = not findTaken(first, first + width - 1) and not try('GET', reservationOf(list, key))
		if open and not wake(list, key, math.huge) then
			return
		end
	end
end

local first, refusal = choose()
-- If a woken waiter finds that the key is still held for a short time, its reservation is extended beyond the key's
-- expiry. Otherwise a waiter that has yielded might be the first to find the key free.
if refusal then
	if claim == 'now' and entry ~= '' and refusal.ends < reservationTTL then
		try('SET', reservationOf(list, KEYS[refusal.index]), entry, 'XX', 'PX', refusal.left + reservationTTL)
	end
	local holder = refusal.reserved and 'redlock/promised-to-the-waiter' or holderOf(refusal.index)
	return enter({refused, refusal.index, refusal.left, holder})
elseif not votes then
	return enter({granted, 0, first - 1})
end

local fence, failure = take(first, first + width - 1)
if failure or entry == '' then
	return failure or reply({granted, fence, first - 1})
end

-- The other nodes may still refuse the caller, because another client holds the key and this gate lacks its token. A
-- reservation for the caller then keeps the next waiters from taking the key here in turn, which gives the holder time
-- to store its token.
try('SET', reservationOf(list, KEYS[first + listed]), entry, 'NX', 'PX', reservationTTL)
-- A caller with a single permit stays in the list. Only its own release can free the key, and that release takes the
-- caller off the list.
if permitsOf(entry) == 1 then
	return enter({granted, fence, first - 1})
end

try('ZREM', list, entry)
handOut(first + width)
return reply({granted, fence, first - 1}, since)
