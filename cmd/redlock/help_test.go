package main

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestHelpBeginsWithOneSentenceAndTheUsageAndFitsAScreen(t *testing.T) {
	for _, command := range []string{"", "run", "acquire", "renew", "release", "status", "ttl", "check"} {
		got := invocation{}.run(t, strings.Fields("help "+command)...)
		assert.Zero(t, got.status, command)
		assert.Regexp(t, `^[^\n]+\.\n\nUsage:\n[^\n]+\n\nExamples:\n(?s:.*)\nFlags:\n`, got.out, command)
		assert.LessOrEqual(t, strings.Count(got.out, "\n"), 60, command)
	}
}

func TestEveryTopicIsListedAndShownButIsNotACommand(t *testing.T) {
	general := invocation{}.run(t, "--help").out
	assert.Regexp(t, `https://\S+/docs\n`, general, "the topics name pages that no package has")
	for _, topic := range topics {
		assert.Contains(t, general, "redlock help "+topic.name)
		got := invocation{}.run(t, "help", topic.name)
		assert.Zero(t, got.status)
		assert.Contains(t, got.out, topic.text)
		for line := range strings.Lines(topic.text) {
			assert.LessOrEqual(t, len([]rune(line)), 100, line)
		}
		assert.NotZero(t, invocation{}.run(t, topic.name).status)
	}
}

func TestAKeyThatLooksLikeAPatternGetsAHintUnlessItIsHeld(t *testing.T) {
	const hint = "is not a pattern"
	servers, i := embedded(t, 3)
	put(t, "nightly", token, time.Hour, servers...)
	put(t, "star*", token, time.Hour, servers...)
	assert.Contains(t, i.run(t, "status", "n*").err, hint)
	assert.Contains(t, i.run(t, "release", "--force", "--yes", "n*").err, hint)
	assert.NotContains(t, i.run(t, "status", "star*", "free").err, hint)
}
