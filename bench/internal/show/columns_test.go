package show

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTablesAndParagraphsPassNoEscapeSequence(t *testing.T) {
	var b strings.Builder
	var versions table
	versions.row("7\x1b[2J")
	versions.write(&b)
	require.Equal(t, "\n7\uFFFD[2J\n", b.String())
	require.Equal(t, "a \uFFFD2J\n", wrapped("a \u009b2J", ""))
}
