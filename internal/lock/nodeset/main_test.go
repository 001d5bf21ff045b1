package nodeset_test

import (
	"testing"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/world"
)

func TestMain(m *testing.M) { world.Main(m) }

func nodesOf(l *redlock.Locker) *nodeset.Set { return seam.LayersOf(l).Nodes }
