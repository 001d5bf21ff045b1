//go:build permits

package main

import "github.com/redlock-go/redlock"

// With this tag, every key has two permits. The first released version cannot be built with it.
func init() { options = append(options, redlock.Permits(2)) }
