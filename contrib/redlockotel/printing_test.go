package redlockotel

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/printing"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestValuesCanBePrintedWhileTheyAreInUse(t *testing.T) {
	telemetry, err := New()
	require.NoError(t, err)
	locker := redlocktest.Nodes(t, 1).Locker()
	text := printing.During(func() { require.NoError(t, telemetry.Watch(locker)) }, telemetry)
	require.Contains(t, text, "value=redlockotel.Telemetry")
}
