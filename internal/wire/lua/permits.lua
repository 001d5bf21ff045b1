-- The script permits returns the smallest n that includes every permit of a key that is in use, and changes nothing.
-- KEYS has the names of permit 1 and of the last one, whose number is ARGV[1]. The script makes up the names between
-- them, which would take 30 kB to send. It fails on a server that allows only declared keys.
local stem, last = string.sub(KEYS[1], 1, -2), tonumber(ARGV[1])
local names = {}
for i = 1, last do
	names[i] = stem .. i
end
if names[last] ~= KEYS[2] then
	return {err = 'ERR a hook has changed the ends of the keys'}
end

local values = redis.pcall('MGET', unpack(names))
for i = last, 1, -1 do
	if values[i] or values.err and redis.call('GET', names[i]) then
		return i + 1
	end
end

return 1
