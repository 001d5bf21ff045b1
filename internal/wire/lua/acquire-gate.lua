-- The rest of acquire.lua, at a gate. It expects all locals from there.
--
-- KEYS are a choice of permits, of which a plain lock has one. The caller takes the first that is free, unless that is
-- another waiter's turn. Otherwise it enters the list, and is refused with the permit that may be free soonest.
local width = tonumber(ARGV[10]) -- keys in each permit
local listed = tonumber(ARGV[11]) -- how many of them stand before the key of the list
-- include: turns
-- include: moving
-- include: listing

-- reservedFor returns for how many ms a free key is another waiter's, or nil if the caller may have it.
-- A key that has expired is reserved for nobody yet, so this wakes a waiter that came before the caller.
local function reservedFor(key, claim)
	if claim == 'now' then
		return nil
	end
	local reservation = reservationOf(list, key)
	local heir = try('GET', reservation)
	if type(heir) == 'string' then
		return heir ~= entry and try('PTTL', reservation) or nil
	end
	if not votes or claim == 'yielded' then
		return nil
	end
	return wake(list, key, tonumber(since) or math.huge) and reservationTTL or nil
end

-- choose returns where the caller's permit begins, or nil and the refusal.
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

-- handOut reserves the free permits from here on for the other waiters, for as long as there are any.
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
-- A woken waiter that meets a short hold keeps its reservation beyond it. Otherwise one that has yielded might find
-- the key free first.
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

-- The other nodes may still refuse the caller. Its reservation then keeps the next waiters from taking turns
-- at a gate that lacks the holder's token, which leaves the holder room to store it.
try('SET', reservationOf(list, KEYS[first + listed]), entry, 'NX', 'PX', reservationTTL)
if permitsOf(entry) == 1 then -- only its own release can free the key, and that takes it off the list
	return enter({granted, fence, first - 1})
end

try('ZREM', list, entry)
handOut(first + width)
return reply({granted, fence, first - 1}, since)
