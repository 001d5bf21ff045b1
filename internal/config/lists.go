package config

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"github.com/redlock-go/redlock/internal/transport/address"
)

// Many programs read rediss://:password@a,b,c/2 as three hosts with TLS, one password and database 2. Here it is three nodes, of
// which only the first has the scheme and the login, and only the last has the database. Applying them to all nodes would change
// the quorum of lists that are in use. A missing login only makes a node fail. But missing TLS exposes the
// password, and a missing database selects other locks, so such lists are refused.

const lastDatabaseRefusal = "only the last node has a database, so the others would use database 0; " +
	"stop all clients and give every node the database, or if 0 is intended, add /0 to the other nodes (?db=0 to a socket)"

// headOf returns the scheme and the login with which the name of a node begins, as they are written.
func headOf(node string) string {
	if at := strings.LastIndex(node, "@"); at >= 0 || !address.HasScheme(node) {
		return node[:at+1]
	}
	scheme, _, _ := strings.Cut(node, ":")
	return scheme
}

// databaseOf returns the number of the database that the name of a node gives, or "".
func databaseOf(node string) string {
	if !address.HasScheme(node) {
		node = "redis://" + node
	}
	u, err := url.Parse(node)
	switch {
	case err != nil:
		return ""
	case u.Scheme == "unix":
		return u.Query().Get("db")
	}
	return cmp.Or(u.Query().Get("db"), strings.Trim(u.Path, "/"))
}

// Database returns the number of the database in which node i has the locks.
func (s Settings) Database(i int) string { return cmp.Or(databaseOf(s.Nodes[i]), "0") }

// endsInItsOnlyDatabase reports whether a database at the end of a list seems to be meant for all nodes. That is not so if the
// last node is a URL whose scheme or login differs from another node's, as when a shared server has joined the list.
func endsInItsOnlyDatabase(nodes []string) bool {
	others, last := nodes[:len(nodes)-1], nodes[len(nodes)-1]
	if len(others) == 0 || slices.ContainsFunc(others, func(node string) bool { return databaseOf(node) != "" }) {
		return false
	}
	standsApart := headOf(last) != "" && slices.ContainsFunc(others, func(node string) bool { return headOf(node) != headOf(last) })
	return strings.Trim(databaseOf(last), "0") != "" && !standsApart
}
