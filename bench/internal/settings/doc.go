// Package settings reads the flags, and the config file that they name.
//
// [Parse] returns checked [Settings], or an error of one line that names the flag and what it accepts.
// No error shows a password: nodes are named by position or address. The package starts nothing.
package settings
