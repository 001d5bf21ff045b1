package redlockprom

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/printing"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestValuesCanBePrintedWhileTheyAreInUse(t *testing.T) {
	c, locker := New(), redlocktest.Nodes(t, 1).Locker()
	require.Contains(t, printing.During(func() { c.Watch(locker) }, c), "value=redlockprom.Collector")
}
