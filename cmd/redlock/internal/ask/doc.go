// Package ask has the commands for single questions and requests: status, ttl, check, acquire,
// renew and release.
//
// Tables are for people, --json is for programs; both come from the same views. status and ttl
// change nothing on the nodes.
package ask
