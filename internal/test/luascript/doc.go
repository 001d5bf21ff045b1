// Package luascript runs the library's Lua scripts on nodes in memory. miniredis can do that too,
// but it makes a new interpreter for each call, which takes longer than the rest of a test. Here
// calls reuse interpreters.
//
// An interpreter knows only what these scripts need: of redis call and pcall,
// and no cjson. Scripts must not set global variables, because the next call would see them.
package luascript
