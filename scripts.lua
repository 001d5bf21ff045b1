-- The scripts that run on the nodes. A plain acquire needs none: it is SET key token NX PX ttl. What
-- follows must first compare the token, in one step with the change, because the key may have expired
-- and gone to another client meanwhile. For a plain lock, the first two scripts come down to this:
--
--   renew     if GET key == token then PEXPIRE key ttl
--   release   if GET key == token then DEL key
--
-- renew also heals: a holder may ask it to store a missing key again, which never counts as a vote.
-- The rest serves options (several keys, fences, permits) and wakes waiting clients.
--
--   acquire   replaces SET NX for those options, and for a client that waits
--   share     does everything for the readers of a shared lock
--   inspect   tells who holds a key, and survey does so for many
--
-- Each section starts at "-- script: name". wire.SplitScripts cuts the file there, and joins the
-- sections of each script with the helpers that it uses, which are at the end. A script has its plain
-- case first, and returns early from that.
--
-- KEYS are the keys of one lock, followed by the keys of their fence numbers if the lock has a
-- fence. ARGV[1] is the token. release, share, inspect and survey differ, as their sections say.
--
-- While a cluster moves a slot, a script with several KEYS runs only on a server that has them all. The
-- slot's source refuses every command for a key that it lacks, even one that the script has just deleted
-- or emptied, so read first. At its target, a side key that is not in KEYS may not have arrived yet.

-- script: renew
-- ARGV[2] = ttl in ms
-- ARGV[3] = 'extend' shortens no TTL; 'heal' also sets missing keys again; 'reset' may shorten a TTL;
--           'hold' sets missing keys again and may shorten a TTL
-- ARGV[4] = the fence; '' for none, '0' to read the numbers only
-- ARGV[5] = how long the numbers live, in ms
-- ARGV[6] = a former token, if any; it counts as ours, and is replaced
--
-- Returns a list:
-- {1, shortest PTTL until now, largest number until now}: the token was there and has the new life
-- {2}: a key was missing and was set again (healed)
-- {3}: a key is missing, and nothing was done
-- {0}: a key holds another token, and nothing was done
--
-- Numbers below the fence are raised to it, and each gets a new life. A number of 2^53 or more stays
-- as it is. Reading such a number, or raising numbers to such a fence, is an error, and nothing is
-- done.
local n = ARGV[4] == '' and #KEYS or #KEYS / 2
local effects = ARGV[4] ~= '' and redis.replicate_commands and redis.replicate_commands() -- Redis 3.2 to 4 write nothing after TIME without it
local missing, left, ours, ends = false, nil, {}, {}
for i = 1, n do
	local value = redis.call('GET', KEYS[i])
	ours[i] = value == ARGV[1]
	if value and not ours[i] and value ~= ARGV[6] then
		return {0}
	end
	missing = missing or not value
	ends[i] = value and redis.call('PTTL', KEYS[i]) or -2
	left = math.min(left or ends[i], ends[i])
end
local heals = ARGV[3] == 'heal' or ARGV[3] == 'hold'
local shortens = ARGV[3] == 'reset' or ARGV[3] == 'hold'
if missing and not heals then
	return {3}
end
local fence, numbers, largest = tonumber(ARGV[4]), {}, 0
for i = n + 1, #KEYS do
	local number = readFence(KEYS[i])
	if fence >= 2 ^ 53 or fence == 0 and number == 2 ^ 53 then
		return {err = 'FENCEFULL the number of key ' .. i - n .. ' of ' .. n .. ' (sorted) is 2^53 or more'}
	end
	largest = number < 2 ^ 53 and math.max(largest, number) or largest
	numbers[i] = number
end
local longest = ARGV[2] -- of the keys' lives; their numbers must not end sooner
-- A full server refuses SET, unless the script has written before. So PEXPIRE comes first.
for i = 1, n do
	local keeps = not shortens and ends[i] > tonumber(ARGV[2])
	local life = keeps and string.format('%.0f', ends[i] + 1) or ARGV[2] -- PTTL rounds down
	if keeps and tonumber(life) > tonumber(longest) then
		longest = life
	end
	local lives = ends[i] ~= -2 and redis.call('PEXPIRE', KEYS[i], life) == 1
	if not (ours[i] and lives) then
		redis.call('SET', KEYS[i], ARGV[1], 'PX', life)
	end
end
local now = effects and redis.pcall('TIME') or {}
for i = n + 1, #KEYS do
	writeFence(KEYS[i], math.max(numbers[i], fence), now, ARGV[5], longest)
end
if n < #KEYS and not effects then
	dateFences(n + 1, #KEYS, ARGV[5], longest)
end
if missing then
	return {2}
end
return {1, left, largest}

-- script: release
-- KEYS are any number of keys, each a separate lock, and ARGV begins with a token for each. The last
-- m keys are at their gate, and have three more arguments each:
--   m lists     the name of the waiting list
--   m entries   the caller's entry in it, or ''
--   m flags     'always' wakes the next waiter even if the key holds another token here
--
-- Returns OK if every key was deleted and nobody waits. That is the usual case. Otherwise it returns for
-- each key the text of an error, or one of the results below, plus 4 if a waiter was woken.
local otherToken, deleted, missing = 0, 1, 2
local try, count = redis.pcall, #KEYS
local m = (#ARGV - count) / 3
local lists, entries, flags = count, count + m, count + 2 * m -- where they begin in ARGV
if #ARGV == 0 then -- a trial
	return {}
end
local values = try('MGET', unpack(KEYS)) -- costs less than a GET for each, but may be refused where that is not
local allOurs, quiet = true, true
for i = 1, count do
	allOurs = allOurs and values[i] == ARGV[i]
end
for i = 1, m do
	quiet = quiet and ARGV[entries + i] == '' -- a caller with an entry may have a promise to give back
end
quiet = quiet and (m == 0 or try('EXISTS', unpack(ARGV, lists + 1, lists + m)) == 0)
if allOurs and quiet then
	redis.call('DEL', unpack(KEYS))
	return {ok = 'OK'}
end

-- script: release and wake
-- deleteOurs deletes the keys that hold their token, and returns the result for each.
local function deleteOurs()
	local results, ours, gone = {}, {}, {}
	for i = 1, count do
		local value = values[i]
		if values.err then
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
-- passTurn gives up the caller's promise, and reports whether it has woken the next waiter. If due, a
-- lock has just ended, so a promise to anybody else is out of date too.
local function passTurn(list, key, entry, due, result)
	local promise = promiseOf(list, key)
	local heir = not due and try('GET', promise)
	if type(heir) == 'string' and heir ~= entry then
		return false
	end
	try('DEL', promise)
	return (due or result == missing) and wake(list, key, math.huge, result == otherToken)
end
local results, gone = deleteOurs()
if quiet then
	return results
end
for i = 1, m do -- first, so that none of these callers is woken
	if ARGV[entries + i] ~= '' then
		try('ZREM', ARGV[lists + i], ARGV[entries + i])
	end
end
local woken = {}
for i = 1, m do
	local at = count - m + i
	local key, result = KEYS[at], results[at]
	if result == otherToken and gone[key] then -- it held another of the given tokens
		result = missing
	end
	if type(result) == 'number' and not woken[key] then
		local due = result == deleted or ARGV[flags + i] == 'always'
		woken[key] = passTurn(ARGV[lists + i], key, ARGV[entries + i], due, result)
		result = woken[key] and result + 4 or result
	end
	results[at] = result
end
return results

-- script: acquire
-- Takes all keys if they are free, or none. With a proposal it stores one fence for all of them: the
-- proposal, or a larger number if a stored one is not below it. It lives as long as in renew. A
-- number of 2^53 or more is an error, and nothing is done: Lua cannot count exactly from there.
--
-- Returns just the fence in the usual case. Otherwise it returns one of these, followed by three values
-- about the waiting list (see reply):
--   {1, fence, how many keys stand before those that were taken}
--   {0, index of a key that is not free, its PTTL, its token}
-- The token is cut to 1,024 bytes, and is '' if the key holds no string.
local token = ARGV[1]
local ttl = ARGV[2] -- in ms; '0' takes nothing, at a gate that has no vote
local proposal = tonumber(ARGV[3]) -- nil without fences
local fenceLife = ARGV[4] -- in ms
local list = ARGV[5] -- the waiting list; nil except at a gate
local try, count = redis.pcall, proposal and #KEYS / 2 or #KEYS
local effects = (proposal or list) and redis.replicate_commands and redis.replicate_commands() -- Redis 3.2 to 4 write nothing after TIME without it
-- The usual call has one free key, and a proposal above the stored number, which is in today's format.
if count == 1 and proposal and effects and not list then
	local grows = readFence(KEYS[2]) < proposal and proposal < 2 ^ 53 and not first[KEYS[2]]
	if grows and redis.call('SET', KEYS[1], token, 'NX', 'PX', ttl) then
		redis.call('SET', KEYS[2], ARGV[3], 'PX', lifeOfFence(proposal, try('TIME'), fenceLife, ttl))
		return proposal
	end
end
-- findTaken returns the index and PTTL of the first of these keys that is not free, or nothing.
local function findTaken(first, last)
	for i = first, last do
		local left = redis.call('PTTL', KEYS[i])
		if left ~= -2 then
			return i, left
		end
	end
end
local function holderOf(i)
	local holder = try('GET', KEYS[i])
	return type(holder) == 'string' and string.sub(holder, 1, 1024) or ''
end
-- take stores the token under these keys. It returns their fence, or nil and an error.
local function take(first, last)
	local fence = proposal or 0
	for i = first, proposal and last or 0 do
		fence = math.max(fence, readFence(KEYS[count + i]) + 1)
		if fence >= 2 ^ 53 then
			local which = (i - first + 1) .. ' of ' .. (last - first + 1)
			return nil, {err = 'FENCEFULL the next number of key ' .. which .. ' (sorted) would be 2^53 or more'}
		end
	end
	local now = proposal and effects and try('TIME') or {}
	for i = first, last do
		redis.call('SET', KEYS[i], token, 'PX', ttl)
		if proposal then
			writeFence(KEYS[count + i], fence, now, fenceLife, ttl)
		end
	end
	if proposal and not effects then
		dateFences(count + first, count + last, fenceLife, ttl)
	end
	return fence
end
if not list then
	local taken, left = findTaken(1, count)
	if taken then
		return reply({0, taken, left, holderOf(taken)})
	end
	local fence, failure = take(1, count)
	return failure or reply({1, fence, 0})
end

-- script: acquire in turn
-- At a gate, KEYS are a choice of permits, of which a plain lock has one. The caller takes the first
-- that is free, unless that is another waiter's turn. Otherwise it enters the list, and is refused with
-- the permit that may be free soonest.
local width = tonumber(ARGV[10]) -- keys in each permit
local listed = tonumber(ARGV[11]) -- how many of them stand before the key of the list
-- promisedFor returns for how many ms a free key is another waiter's, or nil if the caller may have it.
-- A key that has expired is promised to nobody yet, so this wakes a waiter that came before the caller.
local function promisedFor(key, claim)
	if claim == 'now' then
		return nil
	end
	local promise = promiseOf(list, key)
	local heir = try('GET', promise)
	if type(heir) == 'string' then
		return heir ~= entry and try('PTTL', promise) or nil
	end
	return votes and claim ~= 'yielded' and wake(list, key, tonumber(since) or math.huge) and promiseLife or nil
end
-- choose returns where the caller's permit begins, or nil and the refusal.
local function choose()
	local soonest
	for first = 1, count, width do
		local taken, left = findTaken(first, first + width - 1)
		left = left or promisedFor(KEYS[first + listed], first == 1 and claim)
		if not left then
			return first
		end
		local ends = left == -1 and math.huge or left
		if not soonest or ends < soonest.ends then
			soonest = {ends = ends, left = left, index = taken or first + listed, promised = not taken}
		end
	end
	return nil, soonest
end
-- handOut promises the free permits from here on to the other waiters, for as long as there are any.
local function handOut(from)
	if from > count or try('EXISTS', list) ~= 1 then
		return
	end
	for first = from, count, width do
		local key = KEYS[first + listed]
		local open = not findTaken(first, first + width - 1) and not try('GET', promiseOf(list, key))
		if open and not wake(list, key, math.huge) then
			return
		end
	end
end
local first, refusal = choose()
-- A woken waiter that meets a short hold keeps its promise beyond it. Otherwise one that has yielded might find
-- the key free first.
if refusal then
	if claim == 'now' and entry ~= '' and refusal.ends < promiseLife then
		try('SET', promiseOf(list, KEYS[refusal.index]), entry, 'XX', 'PX', refusal.left + promiseLife)
	end
	local holder = refusal.promised and 'redlock/promised-to-the-waiter' or holderOf(refusal.index)
	return enter({0, refusal.index, refusal.left, holder})
elseif not votes then
	return enter({1, 0, first - 1})
end
local fence, failure = take(first, first + width - 1)
if failure or entry == '' then
	return failure or reply({1, fence, first - 1})
end
-- The other nodes may still refuse the caller. Its promise then keeps the next waiters from taking turns
-- at a gate that lacks the holder's token, which leaves the holder room to store it.
try('SET', promiseOf(list, KEYS[first + listed]), entry, 'NX', 'PX', promiseLife)
if permitsOf(entry) == 1 then -- only its own release can free the key, and that takes it off the list
	return enter({1, fence, first - 1})
end
try('ZREM', list, entry)
handOut(first + width)
return reply({1, fence, first - 1}, since)

-- script: share
-- KEYS are a key and the set of its readers, which sorts their tokens by expiry, in ms by the node's
-- clock. While the set has a reader, the key holds a marker, so other clients see an ordinary lock.
--
-- ARGV[3] is 'acquire', 'release' or a mode of renew other than 'hold'. The reply is that of the script
-- with this name, for one key. At a gate, the arguments from ARGV[5] on are those of acquire, and ARGV[3]
-- may also be 'admit'.
local marker = 'readers/redlock-shared-holders'
local key, readers = KEYS[1], KEYS[2]
local token, ttl, action, list = ARGV[1], ARGV[2], ARGV[3], ARGV[5]
local try = redis.pcall
local effects = not redis.replicate_commands or redis.replicate_commands() -- Redis 3.2 to 4 write nothing after TIME without it
local holder = redis.call('GET', key)
local open = not holder or holder == marker
local time = try('TIME')
if time.err and action == 'release' and holder ~= marker then -- after an error, the client would repeat it for a TTL
	return open and 2 or 0
elseif time.err then
	return {err = 'NOTIME the node refuses TIME: ' .. time.err} -- the server's text may not name the command
end
local now = time[1] * 1000 + math.floor(time[2] / 1000)
local function whole(number)
	return string.format('%.0f', number)
end
-- The set counts only under the marker. Without that, a writer may have had the key meanwhile.
if open then
	redis.call('ZREMRANGEBYSCORE', readers, '-inf', holder and whole(now) or '+inf')
end
-- lastOfOthers returns when the last reader other than the caller expires, or nil if there is none.
local function lastOfOthers()
	local tail = redis.call('ZRANGE', readers, '-2', '-1', 'WITHSCORES')
	for i = #tail - 1, 1, -2 do
		if tail[i] ~= token then
			return tonumber(tail[i + 1])
		end
	end
	return nil
end
-- mark makes the marker and the set expire at last, or deletes the marker if that is nil.
local function mark(last)
	if not last then
		return redis.call('DEL', key)
	end
	redis.call('PEXPIRE', readers, whole(last - now))
	redis.call('SET', key, marker, 'PX', whole(last - now))
end
local function store(expiry)
	local last = math.max(expiry, lastOfOthers() or 0)
	redis.call('ZADD', readers, whole(expiry), token)
	mark(last)
end
local function renew()
	if not open then
		return {0}
	end
	local expiry = tonumber(redis.call('ZSCORE', readers, token) or '')
	if not expiry and action ~= 'heal' then
		return {3}
	end
	store(math.max(now + ttl, action ~= 'reset' and expiry or 0))
	return expiry and {1, expiry - now, 0} or {2}
end
local function release()
	if not open then
		return 0
	end
	local last = lastOfOthers() -- first, because a moving slot refuses to read the set once it is empty
	local found = redis.call('ZREM', readers, token) == 1
	mark(last)
	return found and 1 or 2
end
local function refusal()
	return {0, 1, redis.call('PTTL', key), string.sub(holder, 1, 1024)}
end
if action ~= 'acquire' and action ~= 'release' and action ~= 'admit' then
	return renew()
elseif not list and action == 'release' then
	return release()
elseif not list and not open then
	return reply(refusal())
elseif not list then
	store(now + ttl)
	return reply({1, 0, 0})
end

-- script: share in turn
-- At a gate, a reader may join unless a writer has come before it. That writer is then woken and promised
-- the key as if that were free. It enters the list again if it is alive, and the promise keeps readers
-- out meanwhile. So a dead writer costs them one promise, and not the life of the list.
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

-- script: inspect
-- KEYS has one key. ARGV[1] is the key of its fence number, and ARGV[2] the set of its readers. ARGV[3]
-- is the token of the only reader to list, or '' for all. Changes nothing.
--
-- Returns:
-- {0}: the key is missing
-- {1, value, PTTL, fence}: the fence is '' if there is none
-- {2, type, PTTL}: the key holds no string, or one that is too long for a token
-- {3, PTTL, {token, PTTL, …}}: readers hold the key; an error in listing them takes the place of the list
--
-- The side keys are not in KEYS. Commands that need more rights than a lock may fail, and the script
-- goes on.
local value = redis.pcall('GET', KEYS[1])
if not value then
	return {0}
end
if type(value) == 'table' then
	if not string.find(value.err, 'WRONGTYPE', 1, true) then
		return value
	end
	return {2, redis.pcall('TYPE', KEYS[1]).ok or 'value of another type', redis.call('PTTL', KEYS[1])}
end
if #value > 65536 then
	return {2, 'string of ' .. #value .. ' bytes', redis.call('PTTL', KEYS[1])}
end
local function listReaders()
	if isMoving(ARGV[2]) then -- the set may be on the other server, which must not look like an empty one
		return 'the cluster is moving the slot of this key'
	end
	local time, found = redis.pcall('TIME'), nil
	if time.err then
		return 'the node refuses TIME: ' .. time.err
	elseif ARGV[3] == '' then
		found = redis.pcall('ZRANGE', ARGV[2], '-10000', '-1', 'WITHSCORES')
	else
		local expiry = redis.pcall('ZSCORE', ARGV[2], ARGV[3])
		found = type(expiry) == 'string' and {ARGV[3], expiry} or expiry or {}
	end
	if found.err then
		return found.err
	end
	local readers, now = {}, time[1] * 1000 + math.floor(time[2] / 1000)
	for i = 1, #found, 2 do
		local left, n = found[i + 1] - now, #readers
		if left > 0 then
			readers[n + 1], readers[n + 2] = found[i], left
		end
	end
	return readers
end
if value == 'readers/redlock-shared-holders' then
	return {3, redis.call('PTTL', KEYS[1]), listReaders()}
end
local fence = redis.pcall('GET', ARGV[1])
if type(fence) ~= 'string' then
	fence = ''
end
local first = redis.pcall('GET', string.sub(ARGV[1], 1, -14) .. 'fence') -- see readFence
if type(first) == 'string' and #first < 17 and string.find(first, '^[1-9]%d*$') and tonumber(first) > (tonumber(fence) or 0) then
	fence = first
end
return {1, value, redis.call('PTTL', KEYS[1]), fence}

-- script: survey
-- KEYS are any number of keys. Changes nothing. Returns for each '' if it is free, and otherwise '=' and
-- the end of its token.
local values = redis.pcall('MGET', unpack(KEYS))
local holders = {}
for i = 1, #KEYS do
	local value = values[i]
	if values.err then
		value = redis.pcall('GET', KEYS[i])
	end
	holders[i] = value and '=' .. (type(value) == 'string' and string.sub(value, -32) or '') or ''
end
return holders

-- script: fences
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

-- script: moving
-- Helper of acquire, share and inspect.
--
-- isMoving reports whether a cluster is moving the slot, and this server lacks KEYS[1] or the side key.
-- Only the refusal of a command with both keys tells that. Its wording depends on the server's version.
local function isMoving(sideKey)
	local answer = redis.pcall('EXISTS', KEYS[1], sideKey)
	local refusal = type(answer) == 'table' and answer.err or ''
	return string.find(refusal, 'non local key', 1, true) or string.find(refusal, 'rehashing', 1, true)
end

-- script: turns
-- Helpers of release, acquire and share.
--
-- A waiting list is a sorted set of entries, by the time of their arrival in µs. Half a µs more marks a
-- waiter that polls because it cannot hear wake-ups. An entry is the channel of the waiter's process,
-- or "channel n id+" if the waiter takes any of n > 1 permits, or "channel 1 id+" for a reader. A free key
-- is promised to the first waiter for a moment, so that a nearer one cannot overtake it.
--
-- Lists and promises are not in KEYS, and errors about them are ignored, because locks must work without
-- the right to them.
local listLife, promiseLife = 30000, 250 -- in ms
local function permitsOf(entry)
	return tonumber(string.match(entry, '^%S+ (%d+) ') or 1)
end
local function permitOf(key)
	return string.match(key, ':redlock%-permit%-(%d+)$') or '0'
end
local function promiseOf(list, key)
	return string.sub(list, 1, -#'waiters' - 1) .. 'permit-' .. permitOf(key) .. ':redlock-waiters'
end
-- limitLife gives a new list its expiry, and returns the PTTL that it had. The life is never extended,
-- so the entries of crashed waiters end with it. The others enter again, with their old time.
local function limitLife(list)
	local left = try('PTTL', list)
	if left == -1 then
		try('PEXPIRE', list, listLife)
	end
	return type(left) == 'number' and left or -2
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
			if arrival % 1 > 0 or type(listeners) == 'number' and listeners > 0 then
				return waiter
			elseif listeners ~= 0 then -- this user may not PUBLISH, but another one may
				stay[#stay + 1] = waiter
			end
		end
	end
end
-- wake promises a key to the first waiter that arrived before a time, and reports whether there was
-- one. The second is told to try when the promise ends, in case the first is frozen. Without the right
-- to store the promise, the first waiter stays in the list, where it keeps later ones out too.
-- So does a waiter for permits if this one is still taken, as within MinHold: it would miss another that
-- is free meanwhile.
local function wake(list, key, before, taken)
	local stay = {}
	local first = notifyFirst(list, key, before, '', stay)
	if first then
		local second = notifyFirst(list, key, before, ':redlock-waiters', stay)
		stay[#stay + 1] = second
		local waitsOn = taken and permitsOf(first[1]) > 1
		if waitsOn or try('SET', promiseOf(list, key), first[1], 'PX', promiseLife).err then
			stay[#stay + 1] = first
		end
	end
	for i = 1, #stay do
		try('ZADD', list, stay[i][2], stay[i][1])
	end
	if stay[1] then -- the list may have been empty for a moment
		limitLife(list)
	end
	return first ~= nil
end

-- script: listing
-- Helpers of acquire and share at a gate: the caller's place in the waiting list.
local entry = ARGV[6] or '' -- '' if the caller does not wait
local since = ARGV[7] -- when it first entered the list, in µs; '' for now
local polls = ARGV[8] == 'polls' -- it cannot hear wake-ups
local claim = ARGV[9] -- to the first permit: 'now' ignores turns; 'yielded' has waited out a promise
local callersTime = ARGV[12] -- in µs, for a node that does not tell its own
local others = 13 -- from here on: since and entry of the process's other waiters, if they must enter again
local votes = ttl ~= '0'
if entry ~= '' and since == '' then
	local now = effects and try('TIME') or {}
	since = now[1] and string.format('%.0f', now[1] * 1000000 + now[2]) or callersTime
end
-- The list may be on the other server of a moving slot, and a second one here would make MIGRATE fail. So
-- the caller stays out of it. In a cluster, every caller polls.
local staysOut = entry ~= '' and polls and isMoving(list) and try('EXISTS', list) ~= 1
if staysOut then
	entry = ''
end
local function enter(result)
	local added = entry ~= '' and try('ZADD', list, polls and since .. '.5' or since, entry)
	if type(added) ~= 'number' then
		return reply(result, since)
	end
	return reply(result, since, limitLife(list), added)
end
if ARGV[others] and not staysOut then
	try('ZADD', list, unpack(ARGV, others))
	limitLife(list)
end

-- script: reply
-- Helper of acquire and share.
--
-- reply ends a result with the caller's time of arrival, the PTTL of the list, and 1 if the caller was
-- added to it. The PTTL is -1 if the caller has made the list, and -2 if the caller is not in it.
local function reply(result, since, left, added)
	local n = #result
	result[n + 1], result[n + 2], result[n + 3] = since or '', left or -2, added or 0
	return result
end
