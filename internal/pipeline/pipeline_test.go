package pipeline

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// A SET NX that go-redis retried would meet its own key and look like a refusal.
func TestNoCommandIsSentAgainByTheClient(t *testing.T) {
	require.True(t, new(Command).NoRetry())
}
