package phrase

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestEachAudienceGetsItsOwnWords(t *testing.T) {
	defer Choose(Library)
	for a, want := range map[Audience][]string{
		Library: {"WithNodeTimeout(2m0s)", "urls[0]", "Lockers that are never closed"},
		Command: {"--node-timeout 2m", "number 1", "programs that never close them"},
		Bench:   {"-node-timeout 2m", "number 1", "programs that never close them"},
	} {
		Choose(a)
		assert.Equal(t, want, []string{Set(NodeTimeout, Duration(2*time.Minute)), Node(0), UnclosedLockers.Error()})
	}
}

func TestShortLeavesOutOnlyPartsThatAreZero(t *testing.T) {
	for _, want := range []string{"0s", "10s", "1m10s", "10m", "-2m", "1h", "1h10m", "1h0m30s", "8784h"} {
		d, _ := time.ParseDuration(want)
		assert.Equal(t, want, Short(d))
	}
}

func TestAnArgumentIsQuotedOnlyAsFarAsNeeded(t *testing.T) {
	for text, want := range map[string]string{"app:a-1": "app:a-1", "a,b": "'a,b'", "": "''", "o'b": `"o'b"`, "$o'b": `'$o'\''b'`} {
		assert.Equal(t, want, Argument(text))
	}
}
