package result

import "github.com/redlock-go/redlock/internal/phrase"

func init() { phrase.Choose(phrase.Bench) }
