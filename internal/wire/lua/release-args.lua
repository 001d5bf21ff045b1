-- This is the start of the script release in scripts.lua. It uses no locals of that script.
--
-- This node may be the gate of some of the keys, which then come last in KEYS. After the tokens, ARGV has three more
-- sections, each with one value for each of those keys:
--   lists     the name of the key's waiting list
--   entries   the caller's entry in that list, or ''
--   flags     any number but 0 wakes the next waiter even if the key holds another token here; a positive one
--             is the rest of the key's MinHold in ms
if #ARGV == 0 then -- a trial, which only shows that the script may be called
	return {}
end

local try, count = redis.pcall, #KEYS
local atGate = (#ARGV - count) / 3 -- the number of keys whose gate is this node
local lists, entries, flags = count, count + atGate, count + 2 * atGate -- the offsets of the sections in ARGV

-- listsAreEmpty reports whether the release has nothing to do in any waiting list.
local function listsAreEmpty()
	for i = 1, atGate do
		if ARGV[entries + i] ~= '' then -- a caller with an entry may have a reservation to give back
			return false
		end
	end
	return atGate == 0 or try('EXISTS', unpack(ARGV, lists + 1, lists + atGate)) == 0
end
