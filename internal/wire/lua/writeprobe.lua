-- The script writeprobe has the KEYS of an acquire or a renewal, and returns the texts of the errors that its commands
-- get. It changes nothing, because the TTLs are invalid, and no reader has an empty token or a negative expiry.
-- SET comes first, since a full server lets a script go on once it has tried to write.
local key, readers = KEYS[1], KEYS[2]
local errors = {}

local function try(...)
	local reply = redis.pcall(...)
	if type(reply) == 'table' and reply.err then
		errors[#errors + 1] = reply.err
	end
end

try('SET', key, '', 'NX', 'PX', 'never')
try('PEXPIRE', key, 'never')
try('GET', key)
try('PTTL', key)
if readers and string.find(readers, ':redlock%-readers$') then
	try('ZADD', readers, 'XX', '0', '')
	try('ZREMRANGEBYSCORE', readers, '-1', '-1')
	try('ZRANGE', readers, '0', '0')
	try('ZSCORE', readers, '')
	try('TIME')
end

return errors
