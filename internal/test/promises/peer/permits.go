//go:build !nopermits

package main

import (
	"flag"
	"strconv"

	"github.com/redlock-go/redlock"
)

func init() {
	flag.Func("permits", "of every key", func(text string) error {
		n, err := strconv.Atoi(text)
		options = append(options, redlock.Permits(n))
		return err
	})
}
