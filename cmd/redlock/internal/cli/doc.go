// Package cli has the common parts of all commands: the flags for the nodes, a Locker on these
// nodes, help texts, error lines and exit statuses.
//
// No text shows a password, and no text of a node reaches the terminal unescaped. The package does
// not know the commands.
package cli
