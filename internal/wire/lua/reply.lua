-- The replies of acquire and share. It expects nothing.
local notInList = -2 -- in place of the list's PTTL, which is -1 if the caller has just made the list

-- reply ends a result with the caller's time of arrival, the PTTL of the list, and 1 if the caller was added to it.
local function reply(result, since, left, added)
	local n = #result
	result[n + 1], result[n + 2], result[n + 3] = since or '', left or notInList, added or 0
	return result
end
