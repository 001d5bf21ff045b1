// Package roletest lets a test program play the commands that its tests start.
package roletest
