-- The start of release in scripts.lua. It expects nothing.
--
-- The last keys of a release may be at their gate. After the tokens, ARGV has three more lists, with one value for each
-- of those keys:
--   lists     the name of its waiting list
--   entries   the caller's entry in that list, or ''
--   flags     'always' wakes the next waiter even if the key holds another token here
if #ARGV == 0 then -- a trial, which only shows that the script may be called
	return {}
end

local try, count = redis.pcall, #KEYS
local atGate = (#ARGV - count) / 3 -- how many keys
local lists, entries, flags = count, count + atGate, count + 2 * atGate -- where they begin in ARGV

-- listsAreEmpty reports whether the release has nothing to do in any waiting list.
local function listsAreEmpty()
	for i = 1, atGate do
		if ARGV[entries + i] ~= '' then -- a caller with an entry may have a reservation to give back
			return false
		end
	end
	return atGate == 0 or try('EXISTS', unpack(ARGV, lists + 1, lists + atGate)) == 0
end
