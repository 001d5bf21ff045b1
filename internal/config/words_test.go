package config

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestWordingReplacesOnlyTheWordsOfTheLibrary(t *testing.T) {
	wording := NewWording("MinHold", "--min-hold", "WithMaxTTL", "--max-ttl", "call it twice", "run it twice")
	for message, want := range map[string]string{
		"MinHold: 2m0s is above 1h0m0s, 1h10m0s and 1m10s.": "--min-hold: 2m is above 1h, 1h10m and 1m10s.",
		`"a": use WithMaxTTL(1m0s) (or call it twice)`:      `"a": use --max-ttl 1m (or run it twice)`,
	} {
		assert.Equal(t, want, wording.Of(message))
	}
	for _, message := range []string{
		`acquire "1h0m0s", "a \" MinHold b", "call it twice"`, "held by MinHold; waited 1s", "a:1: ERR MinHold in 1m0s",
		"/run/MinHold/1h0m0s: refused", "MinHold:6379: refused", "db-1m0s.example:6379", "WithSugar(2)",
	} {
		assert.Equal(t, message, wording.Of(message))
	}
}

func TestAKeyDoesNotChooseTheHint(t *testing.T) {
	const message = `acquire "unknown authority": the key is held`
	assert.Equal(t, message, Settings{}.ExplainText(message))
}
