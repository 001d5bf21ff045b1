-- This file puts the caller into the waiting list, for acquire and share at a gate. It uses the script's locals try,
-- ttl and list, and must be included after reply.lua, turns.lua and moving.lua.
local entry = ARGV[6] or '' -- the caller's name in the list, or '' if it does not wait
local since = ARGV[7] -- when the caller first entered the list, in µs; '' for now
local polls = ARGV[8] == 'polls' -- whether the caller cannot hear wake-ups
-- claim is the caller's right to the first permit. With 'now' the caller ignores turns. With 'yielded' it has waited
-- out a reservation, and goes ahead of the list.
local claim = ARGV[9]
local callersTime = ARGV[12] -- in µs; used if the node does not tell its own time
-- From the index others on, ARGV holds a time of arrival and an entry for each other waiter of the caller's process
-- that must enter the list again. Such a waiter has no time yet if the gate has missed its own attempt.
local others = 13
local votes = ttl ~= '0'

-- orNow returns a waiter's time of arrival, or the present time if the waiter has none.
local function orNow(arrival)
	if arrival ~= '' then
		return arrival
	end
	local now = try('TIME')
	return now[1] and string.format('%.0f', now[1] * 1000000 + now[2]) or callersTime
end

-- scoreOf returns the score of a waiter of the caller's process. If the caller has the mark of a waiter that polls,
-- the others need it too: a cluster's gate cannot see that they listen, and would drop them as dead.
local function scoreOf(arrival)
	return orNow(arrival) .. (polls and '.5' or '')
end

if entry ~= '' then
	since = orNow(since)
end

-- While a cluster moves the slot, the list may be on the other server, and creating a second list here would make
-- MIGRATE fail. So the caller then stays out of the list. Only callers that poll need this check, because in a cluster
-- every caller polls.
local staysOut = entry ~= '' and polls and isMoving(list) and try('EXISTS', list) ~= 1
if staysOut then
	entry = ''
end

-- enter adds the caller to the list if the caller waits, and returns the script's reply for the given result.
local function enter(result)
	local added = entry ~= '' and try('ZADD', list, scoreOf(since), entry)
	if type(added) ~= 'number' then
		return reply(result, since)
	end
	return reply(result, since, limitTTL(list), added)
end

if ARGV[others] and not staysOut then
	local members = {unpack(ARGV, others)}
	for i = 1, #members, 2 do
		members[i] = scoreOf(members[i])
	end
	try('ZADD', list, unpack(members))
	limitTTL(list)
end
