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
-- An include line stands for the file of that name in internal/wire/lua.
--
-- KEYS are the keys of one lock, followed by the keys of their fence numbers if the lock has a
-- fence. ARGV[1] is the token. release, share, inspect and survey differ, as their sections say.
--
-- While a cluster moves a slot, a script with several KEYS runs only on a server that has them all. The
-- slot's source refuses every command for a key that it lacks, even one that the script has just deleted
-- or emptied, so read first. At its target, a side key that is not in KEYS may not have arrived yet.

-- script: renew
-- include: renew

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
-- include: release
