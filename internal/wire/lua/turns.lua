-- This file manages waiting lists and turns, for release, acquire and share at a gate. It uses the script's local try,
-- which is redis.pcall.
--
-- A waiting list is a sorted set of entries, scored by their time of arrival in µs. An extra half µs in the score marks
-- a waiter that polls because it cannot hear wake-ups. An entry is the channel of the waiter's process, or "channel n
-- id@+" if the waiter takes any of n > 1 permits, or "channel 1 id+" for a reader.
--
-- When a key becomes free, wake takes the first waiter off the list, sends it a wake-up, and briefly reserves the key
-- for that waiter. Meanwhile the gate refuses the other waiters, so that a waiter nearer to the gate cannot overtake
-- the woken waiter.
--
-- Lists and reservations are not in KEYS, and errors from commands on them are ignored, because locks must work for a
-- Redis user without permission for these keys.
local listTTL, reservationTTL = 30000, 250 -- in ms

local function permitsOf(entry)
	return tonumber(string.match(entry, '^%S+ (%d+) ') or 1)
end

local function permitOf(key)
	return string.match(key, ':redlock%-permit%-(%d+)$') or '0'
end

-- reservationOf returns the name of a key's reservation, which holds the entry of the woken waiter.
local function reservationOf(list, key)
	return string.sub(list, 1, -#'waiters' - 1) .. 'permit-' .. permitOf(key) .. ':redlock-waiters'
end

-- limitTTL sets the TTL of a new list. It returns the PTTL that the list had before, which is -1 for a new list.
-- limitTTL never extends a TTL, so the entries of crashed waiters expire with the list. Waiters that are alive then
-- enter a new list with their original time of arrival. Only probe in share-gate.lua extends the TTL of a list.
local function limitTTL(list)
	local left = try('PTTL', list)
	local isNew = left == -1
	if isNew then
		try('PEXPIRE', list, listTTL)
	end
	return type(left) == 'number' and left or -2 -- as for a list that does not exist
end

-- publish sends a waiter a wake-up for a key, and returns the reply to PUBLISH. If heldFor is given, it goes behind the
-- @ of a waiter for permits, and tells that waiter in how many ms to ask. Any other waiter asks at once.
local function publish(entry, key, suffix, heldFor)
	local channel, message = string.match(entry, '^%S*'), entry .. key
	if channel == entry then
		message = key
	elseif heldFor and string.sub(entry, -2) == '@+' then
		message = string.sub(entry, 1, -2) .. heldFor .. '+' .. key
	end
	return try('PUBLISH', channel, message .. suffix)
end

-- notifyFirst pops entries off the list until it has notified a waiter that can use the key, and returns that waiter as
-- {entry, score}. It returns nil if the list runs out, or at the first waiter that did not arrive earlier than the time
-- before. Waiters that neither listen nor poll are dropped. Any other waiter that is popped and not returned is
-- appended to the table stay, so that wake can put it back.
local function notifyFirst(list, key, before, suffix, stay, heldFor)
	while true do
		local waiter = try('ZPOPMIN', list)
		local entry, arrival = waiter[1], tonumber(waiter[2] or 0) or 0
		if not entry then
			return nil
		elseif arrival >= before then
			stay[#stay + 1] = waiter
			return nil
		elseif tonumber(permitOf(key)) >= permitsOf(entry) then
			stay[#stay + 1] = waiter
		else
			local listeners = publish(entry, key, suffix, heldFor)
			local polls = arrival % 1 > 0
			local listens = type(listeners) == 'number' and listeners > 0
			if polls or listens then
				return waiter
			elseif listeners ~= 0 then -- this user may not PUBLISH, but another one may
				stay[#stay + 1] = waiter
			end
		end
	end
end

-- wake reserves a key for the first waiter and wakes that waiter. It reports whether it has found a waiter. Only
-- waiters that arrived earlier than the time before count, so a caller that finds the key free wakes no waiter behind
-- itself. The second waiter is told to try when the reservation ends, in case the first waiter is frozen.
--
-- The first waiter leaves the list, with two exceptions:
-- 1. If the Redis user may not store the reservation, the waiter stays, because its entry also keeps later waiters out.
-- 2. If taken is true, the key is not free yet, as during MinHold. A waiter that would take any of several permits then
--    stays, or it would miss another permit that becomes free sooner. For the same reason it gets no turn for a hold,
--    but is told heldFor, the ms until the hold ends.
local function wake(list, key, before, taken, heldFor)
	local stay = {}
	local first = notifyFirst(list, key, before, '', stay, taken and heldFor)
	if first then
		local second = notifyFirst(list, key, before, ':redlock-waiters', stay) -- the suffix says "you are second"
		stay[#stay + 1] = second
		local waitsOn = taken and permitsOf(first[1]) > 1
		if waitsOn or try('SET', reservationOf(list, key), first[1], 'PX', reservationTTL).err then
			stay[#stay + 1] = first
		end
	end
	for i = 1, #stay do
		try('ZADD', list, stay[i][2], stay[i][1])
	end
	if stay[1] then -- the list may have been empty for a moment
		limitTTL(list)
	end
	return first ~= nil
end
