package cli

import (
	"strings"

	"github.com/spf13/pflag"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/phrase"
	"github.com/redlock-go/redlock/internal/seam"
)

// intactLine makes errors offer redlock intact, with the flags by which this run has reached its nodes.
func (a *App) intactLine() redlock.Option {
	var flags string // none has a password, which --nodes refuses
	a.Nodes.set.VisitAll(func(f *pflag.Flag) {
		switch {
		case !f.Changed, f.Name == "max-ttl", f.Name == "restart-guard":
		case f.Value.Type() == "bool":
			flags += " --" + f.Name + strings.TrimSuffix("="+f.Value.String(), "=true")
		case f.Name == "nodes":
			flags += " --nodes " + phrase.Argument(a.Nodes.nodes.text)
		default:
			flags += " --" + f.Name + " " + phrase.Argument(f.Value.String())
		}
	})
	line := func(codes []string) string { return "redlock intact " + strings.Join(codes, " ") + flags }
	return seam.WithIntactLine(line).(redlock.Option)
}
