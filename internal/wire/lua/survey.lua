-- The script survey returns who holds each of any number of KEYS, and changes nothing. The result for a key is '' if
-- the key is free, and otherwise '=' followed by the last 32 bytes of its token.
local values = redis.pcall('MGET', unpack(KEYS))
local holders = {}
for i = 1, #KEYS do
	local value = values[i]
	if values.err then
		value = redis.pcall('GET', KEYS[i])
	end
	if type(value) == 'string' then
		holders[i] = '=' .. string.sub(value, -32)
	else
		holders[i] = value and '=' or '' -- an error also shows that the key is not free
	end
end

return holders
