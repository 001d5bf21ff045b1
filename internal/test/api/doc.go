// Package api holds the tests of the library's public API. Nearly all of them run on nodes in memory and in virtual
// time (see package world). They know no private name of the library, and nothing imports this package.
//
// Each file has one subject. A large subject has several files that begin alike, such as wait_list_test.go and
// wait_turns_test.go.
package api
