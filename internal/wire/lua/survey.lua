-- KEYS are any number of keys. Changes nothing. Returns for each '' if it is free, and otherwise '=' and
-- the end of its token.
local values = redis.pcall('MGET', unpack(KEYS))
local holders = {}
for i = 1, #KEYS do
	local value = values[i]
	if values.err then
		value = redis.pcall('GET', KEYS[i])
	end
	holders[i] = value and '=' .. (type(value) == 'string' and string.sub(value, -32) or '') or ''
end
return holders
