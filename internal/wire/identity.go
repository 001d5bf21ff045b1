package wire

import "strings"

// These are three commands, because INFO takes only one section before Redis 7.
var (
	InfoServer      = []any{"info", "server"}
	InfoPersistence = []any{"info", "persistence"}
	InfoReplication = []any{"info", "replication"}
)

// Both of these ask for the default sections, which include the three above and those that package eviction reads.
var (
	InfoDefault = []any{"info", "default"} // Envoy answers it with nothing
	InfoPlain   = []any{"info"}            // miniredis panics if it is closed meanwhile
)

// Identity is what a server has said about itself.
type Identity struct {
	Server, Persistence Value
	Replication         Value // may have other sections too
}

// Section returns the reply for a section of INFO.
func (id *Identity) Section(name string) Value {
	switch name {
	case "persistence":
		return id.Persistence
	case "replication":
		return id.Replication
	}
	return id.Server
}

// Doubt returns an error with which the server has answered, unless it will always answer so.
func (id *Identity) Doubt() error {
	for _, reply := range []Value{id.Server, id.Persistence, id.Replication} {
		if err := reply.Err(); err != nil && !IsLasting(err) {
			return err
		}
	}
	return nil
}

// IsMiniredis reports whether the server has refused INFO server in the words of miniredis.
func (id *Identity) IsMiniredis() bool {
	return strings.HasSuffix(id.Server.Text, "section (server) is not supported")
}

// IsReplica reports whether the server has said that it is a replica.
func (id *Identity) IsReplica() bool { return IsReplicasInfo(id.Replication.Text) }

// InClusterMode looks for the field redis_mode, or server_mode in Valkey.
func (id *Identity) InClusterMode() bool { return strings.Contains(id.Server.Text, "_mode:cluster") }

// IsSentinel reports whether the server is a Sentinel.
func (id *Identity) IsSentinel() bool { return strings.Contains(id.Server.Text, "_mode:sentinel") }

// Run returns the [RunName] that the server has told.
func (id *Identity) Run() string { return RunOf(id.Server.Text) }

// Role returns the role that the server has told, or "".
func (id *Identity) Role() string { return InfoField(id.Replication.Text, "role") }

// IsReplicasInfo reports whether a reply to INFO comes from a replica.
func IsReplicasInfo(info string) bool { return InfoField(info, "role") == "slave" }
