//go:build !noreaders

package main

import (
	"flag"

	"github.com/redlock-go/redlock"
)

func init() {
	flag.BoolFunc("shared", "be a reader", func(string) error {
		options = append(options, redlock.Shared())
		return nil
	})
}
