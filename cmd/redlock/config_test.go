package main

import (
	"strings"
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

func TestOnlyVariablesInSettingsThatAreUsedCauseAWarning(t *testing.T) {
	overrides := map[string]string{"REDLOCK_NODES": "127.0.0.1:1", "REDLOCK_USERNAME": "u", "REDLOCK_PASSWORD": "p"}
	for line, warns := range map[string]bool{
		"password: ${HUNTER}": true, "password: $HUNTER": true, "username: $hunter": true,
		"sni: ${HUNTER}.example":              true,
		"nodes: redis://:$HUNTER@127.0.0.1:1": true, "nodes: ${HUNTER}:6379": true,
		"password: a$HUNTER%b%": false, "password: $hunter": false, "prefix: '{app}:5$:9%'": false,
		"nodes: redis://:%C3%A4$HUNTER@127.0.0.1:1": false, "prefix: a # or ${APP}": false,
	} {
		// The unknown mode ends the command before it connects.
		args := []string{"status", "job", "--restart-guard=none", "--config", fileWith(t, line)}
		got := invocation{}.run(t, args...)
		assert.Equal(t, warns, strings.Contains(got.err, "warning"), "%s: %s", line, got.err)
		assert.NotContains(t, got.err, "seems to have a variable")
		assert.NotContains(t, strings.ToLower(got.err), "hunter")
		assert.NotContains(t, invocation{env: overrides}.run(t, append(args, "--prefix=", "--sni=a")...).err, "warning")
	}
}

func TestConfigErrorsGiveTrueAdvice(t *testing.T) {
	for line, want := range map[string]string{
		"ttl: 30s":                      "give --ttl on the command line of redlock acquire, renew or run",
		"max_hold: 1h":                  "give --max-hold on the command line of redlock run",
		"password-file: hunter":         "environment variable REDLOCK_PASSWORD_FILE",
		"REDLOCK_PASSWORD_FILE: hunter": "environment variable REDLOCK_PASSWORD_FILE",
		"REDLOCK_PASSWORD: hunter":      "did you mean password?",
		"REDLOCK_KEY: job":              "redlock run sets that variable",
		"config: other.yaml":            "only --config or REDLOCK_CONFIG",
		"keys: job":                     "is an argument",
		"key-prefix: a":                 "did you mean prefix?",
		"tls-cert: a.pem":               "did you mean cert?",
		"prefix: {{ hunter }}":          "does not expand variables",
		"prefix: %HUNTER%":              "does not expand variables",
		"max-ttl: ${HUNTER}":            "does not expand variables",
		"nodes: [${HUNTER}:1]":          "does not expand variables",
	} {
		got := invocation{}.run(t, "status", "job", "--config", fileWith(t, line))
		assert.Equal(t, cli.ExitUsage, got.status)
		assert.Contains(t, got.err, want)
		assert.NotContains(t, strings.ToLower(got.err), "hunter")
	}
}

func TestAFlagOfAnotherCommandIsNotTakenForATypo(t *testing.T) {
	got := invocation{}.run(t, "release", "job", "--ttl", "5s")
	assert.Contains(t, got.err, "unknown flag --ttl; it belongs to redlock acquire, renew or run")
}
