// Package api holds the tests of the library's public API. Nearly all of them run on nodes in memory and in virtual
// time (see package world). They know no private name of the library, and nothing imports this package.
package api
