//go:build windows

package main

import _ "github.com/redlock-go/redlock/internal/test/cleanenv"
