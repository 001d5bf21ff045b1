//go:build !windows

// Service is a Windows service; main.go has the example.
package main

import "log"

func main() {
	log.SetFlags(0)
	log.Fatal("This example is a Windows service. Build it with GOOS=windows, or try go run ./examples/leader.")
}
