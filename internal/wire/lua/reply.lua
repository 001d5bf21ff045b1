-- This file builds the replies of acquire and share. It uses no locals of the including script.
local notInList = -2 -- sent instead of the list's PTTL if the caller is not in the list

-- reply appends three values to result, and returns result: the caller's time of arrival, the PTTL of the waiting list,
-- and 1 if the caller was newly added to the list or else 0. The PTTL is -1 if the caller has just created the list.
local function reply(result, since, left, added)
	local n = #result
	result[n + 1], result[n + 2], result[n + 3] = since or '', left or notInList, added or 0
	return result
end
