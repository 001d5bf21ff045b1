package run

import (
	"io/fs"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestACommandThatIsNotFoundGetsAHintAtTheLikelyMistake(t *testing.T) {
	notFound := exec.ErrNotFound.Error()
	for _, test := range []struct {
		command []string
		want    string
	}{
		{[]string{""}, "the command after -- is empty"},
		{[]string{"--ttl", "1m", "backup"}, notFound + "; redlock's own flags come before --"},
		{[]string{"backup | gzip"}, notFound + "; a line for the shell is given as: -- sh -c '…'"},
		{[]string{"my backup", "--all"}, notFound},
		{[]string{"backup"}, notFound},
	} {
		r := run{command: test.command}
		assert.EqualError(t, r.withHint(exec.ErrNotFound), test.want, "%q", test.command)
	}
}

func TestAScriptThatWindowsCannotStartGetsAHint(t *testing.T) {
	r := run{command: []string{"report.ps1"}}
	assert.ErrorContains(t, r.withHint(&fs.PathError{Op: "fork/exec", Err: errBadExeFormat}), "needs its interpreter")
}

func TestBackgroundProcessesKeepTheirNames(t *testing.T) {
	var out strings.Builder
	r := &run{messages: newPrinter(&out)}
	r.tellBackground([]string{"MinHold (7)", "1h0m0s (8)", "a\x1b[2J (9)"})
	r.messages.close()
	assert.Contains(t, out.String(), "processes end: MinHold (7), 1h0m0s (8), a\uFFFD[2J (9); ")
}
