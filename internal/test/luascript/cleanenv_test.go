package luascript

import _ "github.com/redlock-go/redlock/internal/test/cleanenv"
