package wire

import "slices"

// Naming says under which names a Cluster stores our keys. The zero Naming changes no name.
type Naming struct {
	Prefix, Suffix string // what a hook of the application's client puts around each key
	IsColocated    bool   // see [Colocated]
}

// Changes reports whether a key or one of its side keys gets another name.
func (n Naming) Changes(key string) bool {
	return n.Prefix != "" || n.Suffix != "" || n.IsColocated && isAway(KeyOf(key))
}

// Name returns the name under which a key, or one of its permits, is stored.
func (n Naming) Name(key string) string {
	if !n.Changes(key) {
		return key
	}
	if n.IsColocated {
		key = ColocatedName(KeyOf(key), key)
	}
	return n.Prefix + key + n.Suffix
}

// Apply returns a command with the stored names, and does not change its argument. Like a hook, it adds the prefix and the
// suffix only to the keys that the command declares.
func (n Naming) Apply(command []any) []any {
	if n.IsColocated {
		command = Colocated(command)
	}
	if n.Prefix == "" && n.Suffix == "" {
		return command
	}
	command = slices.Clone(command)
	first, count := keysIn(command)
	for i := first; i < first+count; i++ {
		command[i] = n.Prefix + command[i].(string) + n.Suffix
	}
	return command
}
