package contend

import _ "github.com/redlock-go/redlock/internal/test/cleanenv"
