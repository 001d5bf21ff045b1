package main

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
)

func TestAPrefixWithAVariableIsRefusedInTheConfigFileButNotAsAFlag(t *testing.T) {
	servers, i := embedded(t, 1)
	for _, prefix := range []string{"${APP}", "$APP:", "a-$app-", "$(APP)", "%APP%:", "{{ .Values.app }}"} {
		put(t, prefix+"job", "me", 0, servers...)
		file := fileWith(t, "node-timeout: 3s\nprefix: '"+prefix+"'")
		got := i.run(t, "release", "job", "--token", "me", "--config", file)
		assert.Equal(t, cli.ExitUsage, got.status)
		assert.Contains(t, got.err, "config file "+file+": line 2: prefix: the value seems to have a variable")
		got = i.run(t, "release", "job", "--token", "me", "--config", file, "--prefix", prefix)
		assert.Zero(t, got.status, got.err)
	}
}

func TestAPrefixMayHaveSignsThatAreNotAVariable(t *testing.T) {
	servers, i := embedded(t, 1)
	put(t, "{app}:5$:9%job", "me", 0, servers...)
	got := i.run(t, "release", "job", "--token", "me", "--config", fileWith(t, "node-timeout: 3s\nprefix: '{app}:5$:9%' # or ${APP}"))
	assert.Zero(t, got.status, got.err)
}
