-- The script survey tells who holds any number of KEYS, and changes nothing. Returns for each '' if it is free, and
-- otherwise '=' and the end of its token.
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
