-- The caller's place in the waiting list, for acquire and share at a gate. It expects try, ttl, list and writesAfterTime
-- from the script, and reply.lua, turns.lua and moving.lua before it.
local entry = ARGV[6] or '' -- '' if the caller does not wait
local since = ARGV[7] -- when it first entered the list, in µs; '' for now
local polls = ARGV[8] == 'polls' -- it cannot hear wake-ups
local claim = ARGV[9] -- to the first permit: 'now' ignores turns; 'yielded' has waited out a reservation
local callersTime = ARGV[12] -- in µs, for a node that does not tell its own
local others = 13 -- from here on: since and entry of the process's other waiters, if they must enter again
local votes = ttl ~= '0'
if entry ~= '' and since == '' then
	local now = writesAfterTime and try('TIME') or {}
	since = now[1] and string.format('%.0f', now[1] * 1000000 + now[2]) or callersTime
end

-- The list may be on the other server of a moving slot, and a second one here would make MIGRATE fail. So
-- the caller stays out of it. In a cluster, every caller polls.
local staysOut = entry ~= '' and polls and isMoving(list) and try('EXISTS', list) ~= 1
if staysOut then
	entry = ''
end

-- enter puts the caller into the list, if it waits, and returns the reply for a result.
local function enter(result)
	local added = entry ~= '' and try('ZADD', list, polls and since .. '.5' or since, entry)
	if type(added) ~= 'number' then
		return reply(result, since)
	end
	return reply(result, since, limitTTL(list), added)
end

if ARGV[others] and not staysOut then
	try('ZADD', list, unpack(ARGV, others))
	limitTTL(list)
end
