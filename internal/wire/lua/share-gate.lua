-- This is the part of share.lua that runs only at a gate. It uses all locals of share.lua.
--
-- A reader may join unless a writer has arrived before it. In that case the script probes whether the writer is alive:
-- it wakes the writer, and reserves the key for the writer as if the key were free. A writer that is alive enters the
-- list again, and the reservation keeps readers out meanwhile. So a dead writer delays the readers for one reservation,
-- and not for the TTL of the list. In all, a writer that freezes or crashes keeps readers out for about 2.3 s, and each
-- further one adds a second. A writer whose connection has closed is skipped, unless it polls, as all do in a Cluster.
--
-- A writer loses its turn if it stalls for longer than probeTTL, or if the gate restarts or does not answer a reader in
-- time. If readers and a writer are woken within one round trip, either may win. A reader also loses its turn if it
-- reaches a node before the holder's release does.
-- include: turns
-- include: moving
-- include: listing
local probeTTL = 1000 -- the TTL of a probe's reservation, in ms; a writer that stalls for longer is overtaken
local reservation = reservationOf(list, key)
local reservedFor = try('GET', reservation)
reservedFor = type(reservedFor) == 'string' and reservedFor -- the entry of the woken waiter, or false
-- onItsWay is true if a waiter was woken, and has not entered the list again yet.
local onItsWay = reservedFor and type(try('ZSCORE', list, reservedFor)) ~= 'string'

local function isReader(entry)
	return string.find(entry, '^%S+ 1 ') ~= nil
end

-- probe calls wake for a key that readers may still hold, and reports whether a waiter was woken. If readers do hold
-- the key, probe extends the reservation to probeTTL and resets the TTL of the list. Otherwise the list could expire
-- before the writer returns, and readers would slip in.
local function probe(before)
	local woke = wake(list, key, before)
	if woke and try('GET', key) == marker then -- a moving slot refuses this GET after the last reader's release
		try('PEXPIRE', reservation, probeTTL)
		try('PEXPIRE', list, listTTL)
	end
	return woke
end

if action == 'release' then -- wake the first waiter even if readers remain, so that it learns when they expire
	local result = release()
	local woke = not onItsWay and probe(math.huge)
	return woke and result + wokeWaiter or result
end

-- admitReaders wakes the readers at the head of the list if isOpen says that readers can have the key. A free key is
-- reserved for the first of these readers, because a writer that is nearer to the gate would otherwise take it. If a
-- writer is then at the head of the list, admitReaders returns the writer's entry and time of arrival. Otherwise the
-- entry that it returns is nil.
local function admitReaders(isOpen)
	while true do
		local head = try('ZRANGE', list, '0', '0', 'WITHSCORES')
		if not head[1] or not isReader(head[1]) then
			return head[1], tonumber(head[2] or 0)
		elseif not isOpen or try('ZREM', list, head[1]) ~= 1 then
			return nil
		elseif head[1] ~= entry then
			publish(head[1], key, '')
			if not holder and not reservedFor then
				reservedFor = head[1]
				try('SET', reservation, reservedFor, 'PX', reservationTTL)
			end
		end
	end
end

local writerIsOnItsWay = onItsWay and not isReader(reservedFor)

local function dropReadersReservation()
	if reservedFor and isReader(reservedFor) then -- all readers whose turn it is have been woken
		try('DEL', reservation)
	end
end

-- A gate that has a dead token, or has no vote, cannot tell that the key is open to readers. So a reader that has got
-- the key from the other nodes tells the gate with the action 'admit', and leaves the list.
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
		elseif reservedFor or probe(arrival + 0.5) then -- a probe would take a woken reader's reservation
			return true
		end
		passed = writer
	end
end

-- A caller without an entry asks the other nodes too, so it must learn that it is a writer's turn even if this node has
-- a writer's token. The token may belong to an attempt that the other nodes are about to refuse, because readers hold
-- the key there.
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
