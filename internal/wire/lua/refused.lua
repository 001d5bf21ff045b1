-- This file is included by renew and share. It uses no locals of the including script.

-- A healing returns {shown, shortest PTTL} if the server has the whole lock, but refuses to extend it.
local shown = 4

-- isRefused runs a write, and reports whether it was refused by a primary that still answers reads.
local function isRefused(...)
	local answer = redis.pcall(...)
	local refusal = type(answer) == 'table' and answer.err or ''
	return string.find(refusal, 'NOREPLICAS') or string.find(refusal, 'MISCONF') or string.find(refusal, 'OOM ')
end
