//go:build !nopermits

package main

import (
	"flag"
	"strconv"
	"time"

	"github.com/redlock-go/redlock"
)

func init() {
	flag.Func("permits", "of every key", func(text string) error {
		n, err := strconv.Atoi(text)
		options = append(options, redlock.Permits(n))
		return err
	})
	flag.Func("min-hold", "of every lock", func(text string) error {
		d, err := time.ParseDuration(text)
		options = append(options, redlock.MinHold(d))
		return err
	})
}
