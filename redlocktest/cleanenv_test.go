package redlocktest_test

import _ "github.com/redlock-go/redlock/internal/test/cleanenv"
