-- The rest of share.lua, at a gate. It expects all locals from there.
--
-- A reader may join unless a writer has come before it. That writer is then woken, and the key is reserved for it as if
-- it were free. It enters the list again if it is alive, and the reservation keeps readers out meanwhile. So a dead
-- writer costs them one reservation, and not the life of the list.
-- include: turns
-- include: moving
-- include: listing
local probeTTL = 1000 -- of such a reservation, in ms; a writer that stalls for longer is overtaken
local reservation = reservationOf(list, key)
local heir = try('GET', reservation)
heir = type(heir) == 'string' and heir -- the waiter for which the key is reserved, or false
local onItsWay = heir and type(try('ZSCORE', list, heir)) ~= 'string' -- it was woken, and is not back in the list

local function isReader(entry)
	return string.find(entry, '^%S+ 1 ') ~= nil
end

-- probe is wake for a key that readers may still hold.
local function probe(before)
	local woke = wake(list, key, before)
	if woke and try('GET', key) == marker then -- a moving slot refuses this after the last reader's release
		try('PEXPIRE', reservation, probeTTL)
		try('PEXPIRE', list, listTTL) -- readers would slip in between its expiry and the writer's return
	end
	return woke
end

if action == 'release' then -- the first waiter is woken even if readers remain, to learn when they expire
	local result = release()
	local woke = not onItsWay and probe(math.huge)
	return woke and result + wokeWaiter or result
end

-- admitReaders wakes the readers at the head of the list if they can have the key. A free key is reserved for
-- the first of them, or a nearer writer would take it. It returns the entry and the time of arrival of the
-- writer that is at the head then, or nothing.
local function admitReaders(isOpen)
	while true do
		local head = try('ZRANGE', list, '0', '0', 'WITHSCORES')
		if not head[1] or not isReader(head[1]) then
			return head[1], tonumber(head[2] or 0)
		elseif not isOpen or try('ZREM', list, head[1]) ~= 1 then
			return nil
		elseif head[1] ~= entry then
			publish(head[1], key, '')
			if not holder and not heir then
				heir = head[1]
				try('SET', reservation, heir, 'PX', reservationTTL)
			end
		end
	end
end

local writerIsOnItsWay = onItsWay and not isReader(heir)

local function dropReadersReservation()
	if heir and isReader(heir) then -- all readers whose turn it is have been woken
		try('DEL', reservation)
	end
end

-- A gate with a dead token, or without a vote, cannot tell that the key is open to readers. So a reader that
-- has got it from the other nodes says so, and leaves the list.
if action == 'admit' then
	try('ZREM', list, entry)
	if not writerIsOnItsWay then
		admitReaders(true)
	end
	dropReadersReservation()
	return granted
end

-- isWritersTurn reports whether a writer that has come before the caller is still waiting.
local function isWritersTurn()
	if writerIsOnItsWay then
		return true
	end
	local passed -- a writer that could not be woken
	while true do
		local writer, arrival = admitReaders(open and votes)
		if not writer or writer == passed or arrival >= (tonumber(since) or math.huge) then
			return false
		elseif heir or probe(arrival + 0.5) then -- a probe would take the reservation from a reader that was woken
			return true
		end
		passed = writer
	end
end

-- A caller without an entry asks the other nodes too, so it must learn of the turn even if a writer's token is
-- here. That may be an attempt which the readers on those nodes are about to refuse.
local asksForTurn = open or entry == ''
if asksForTurn and isWritersTurn() and claim ~= 'now' then
	return enter({refused, 1, reservationTTL, 'redlock/promised-to-the-writer'})
elseif not open then
	return enter(refusal())
elseif not votes then
	return enter({granted, 0, 0})
end

store(now + ttl)
if entry ~= '' then
	try('ZREM', list, entry)
end

dropReadersReservation()
return reply({granted, 0, 0}, since)
