-- Waiting lists and turns, for release, acquire and share at a gate. It expects try, which is redis.pcall.
--
-- A waiting list is a sorted set of entries, by the time of their arrival in µs. Half a µs more marks a waiter that
-- polls because it cannot hear wake-ups. An entry is the channel of the waiter's process, or "channel n id+" if the
-- waiter takes any of n > 1 permits, or "channel 1 id+" for a reader.
--
-- When a key becomes free, wake takes the first waiter off the list, tells it so, and reserves the key for it for a
-- moment. Meanwhile the gate refuses the other waiters, so that a nearer one cannot overtake it.
--
-- Lists and reservations are not in KEYS, and errors about them are ignored, because locks must work without the right
-- to them.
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

-- limitTTL gives a new list its expiry, and returns the PTTL that it had. The life is never extended,
-- so the entries of crashed waiters end with it. The others enter again, with their old time.
local function limitTTL(list)
	local left = try('PTTL', list)
	local isNew = left == -1
	if isNew then
		try('PEXPIRE', list, listTTL)
	end
	return type(left) == 'number' and left or -2 -- as for a list that does not exist
end

-- publish tells a waiter about a key. Entries without a + come from versions that expect only the entry.
local function publish(entry, key, suffix)
	local channel, message = string.match(entry, '^%S*'), entry
	if channel == entry then
		message = key
	elseif string.sub(entry, -1) == '+' then
		message = entry .. key
	end
	return try('PUBLISH', channel, message .. suffix)
end

-- notifyFirst pops entries until it has notified a waiter that can use the key, and returns that one.
-- It drops those that no longer listen, adds the others to stay, and stops at the time before.
local function notifyFirst(list, key, before, suffix, stay)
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
			local listeners = publish(entry, key, suffix)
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

-- wake reserves a key for the first waiter, and reports whether there was one. Only those count that arrived before
-- the time before, so a caller that finds the key free wakes no waiter behind itself. The second waiter is told to try
-- when the reservation ends, in case the first is frozen.
--
-- The first waiter leaves the list, with two exceptions. Without the right to store the reservation it stays, where
-- it keeps later ones out too. And taken says that the key is not free yet, as within MinHold: a waiter that would
-- take any of several permits then stays, or it would miss another that becomes free sooner.
local function wake(list, key, before, taken)
	local stay = {}
	local first = notifyFirst(list, key, before, '', stay)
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
