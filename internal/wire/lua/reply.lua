-- Helper of acquire and share.
--
-- reply ends a result with the caller's time of arrival, the PTTL of the list, and 1 if the caller was
-- added to it. The PTTL is -1 if the caller has made the list, and -2 if the caller is not in it.
local function reply(result, since, left, added)
	local n = #result
	result[n + 1], result[n + 2], result[n + 3] = since or '', left or -2, added or 0
	return result
end
