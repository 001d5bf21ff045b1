package docs

import (
	"go/parser"
	"go/token"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestLayersKeepTheirWalls(t *testing.T) {
	for files, forbidden := range map[string]string{
		`^internal/lock/`:         `/go-redis/`,
		`^internal/transport/`:    `/internal/lock\b`,
		`^internal/(wire|clock)/`: `/internal/(lock|transport)\b`,
		`^(\w+\.go|check/|internal/(lock|transport|wire|clock|seam|dropin)/)`: `/internal/test\b`,
	} {
		for name, source := range readFiles(t, files) {
			if !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
				continue
			}
			file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.ImportsOnly)
			require.NoError(t, err)
			for _, spec := range file.Imports {
				assert.NotRegexp(t, regexp.MustCompile(forbidden), spec.Path.Value, "imported by %s", name)
			}
		}
	}
}
