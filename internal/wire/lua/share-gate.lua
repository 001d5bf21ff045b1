-- At a gate, a reader may join unless a writer has come before it. That writer is then woken and promised
-- the key as if that were free. It enters the list again if it is alive, and the promise keeps readers
-- out meanwhile. So a dead writer costs them one promise, and not the life of the list.
-- include: turns
-- include: moving
-- include: listing
local probeLife = 1000 -- of such a promise, in ms; a writer that stalls for longer is overtaken
local promise = promiseOf(list, key)
local heir = try('GET', promise)
heir = type(heir) == 'string' and heir
local onItsWay = heir and type(try('ZSCORE', list, heir)) ~= 'string'
local function isReader(entry)
	return string.find(entry, '^%S+ 1 ') ~= nil
end
-- probe is wake for a key that readers may still hold.
local function probe(before)
	local woke = wake(list, key, before)
	if woke and try('GET', key) == marker then -- a moving slot refuses this after the last reader's release
		try('PEXPIRE', promise, probeLife)
		try('PEXPIRE', list, listLife) -- readers would slip in between its expiry and the writer's return
	end
	return woke
end
if action == 'release' then -- the first waiter is woken even if readers remain, to learn when they expire
	local result = release()
	return not onItsWay and probe(math.huge) and result + 4 or result
end
-- admitReaders wakes the readers at the head of the list if they can have the key. A free key is promised to
-- the first of them, or a nearer writer would take it. It returns the entry and the time of arrival of the
-- writer that is at the head then, or nothing.
local function admitReaders(isOpen)
	while true do
		local first = try('ZRANGE', list, '0', '0', 'WITHSCORES')
		if not first[1] or not isReader(first[1]) then
			return first[1], tonumber(first[2] or 0)
		elseif not isOpen or try('ZREM', list, first[1]) ~= 1 then
			return nil
		elseif first[1] ~= entry then
			publish(first[1], key, '')
			if not holder and not heir then
				heir = first[1]
				try('SET', promise, heir, 'PX', promiseLife)
			end
		end
	end
end
local writerIsOnItsWay = onItsWay and not isReader(heir)
local function dropReadersPromise()
	if heir and isReader(heir) then -- all readers whose turn it is have been woken
		try('DEL', promise)
	end
end
-- A gate with a dead token, or without a vote, cannot tell that the key is open to readers. So a reader that
-- has got it from the other nodes says so, and leaves the list.
if action == 'admit' then
	try('ZREM', list, entry)
	if not writerIsOnItsWay then
		admitReaders(true)
	end
	dropReadersPromise()
	return 1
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
		elseif heir or probe(arrival + 0.5) then -- a probe would take the promise from a reader that was woken
			return true
		end
		passed = writer
	end
end
-- A caller without an entry asks the other nodes too, so it must learn of the turn even if a writer's token is
-- here. That may be an attempt which the readers on those nodes are about to refuse.
if (open or entry == '') and isWritersTurn() and claim ~= 'now' then
	return enter({0, 1, promiseLife, 'redlock/promised-to-the-writer'})
elseif not open then
	return enter(refusal())
elseif not votes then
	return enter({1, 0, 0})
end
store(now + ttl)
if entry ~= '' then
	try('ZREM', list, entry)
end
dropReadersPromise()
return reply({1, 0, 0}, since)
