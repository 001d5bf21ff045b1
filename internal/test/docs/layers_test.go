package docs

import (
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"iter"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/need"
)

func TestLayersKeepTheirWalls(t *testing.T) {
	for files, forbidden := range map[string]string{
		`^internal/lock/`:         `/go-redis/|/redlock/check"`,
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

// The compiler makes over a thousand wrappers for the client of go-redis in every package that can reach its type.
func TestOnlyNewLeadsToATypeOfGoRedis(t *testing.T) {
	need.Program(t, "go")
	const library = "github.com/redlock-go/redlock"
	api, err := importer.ForCompiler(token.NewFileSet(), "gc", exportData(t, []string{library})).Import(library)
	require.NoError(t, err)
	for _, name := range api.Scope().Names() {
		if token.IsExported(name) {
			way := wayToGoRedis(api.Scope().Lookup(name).Type(), make(map[types.Type]bool))
			assert.Equal(t, name == "New", way != "", "%s%s", name, way)
		}
	}
}

func TestSettingsLeadToNoTypeOfGoRedis(t *testing.T) {
	need.Program(t, "go")
	const path = "github.com/redlock-go/redlock/internal/config"
	config, err := importer.ForCompiler(token.NewFileSet(), "gc", exportData(t, []string{path})).Import(path)
	require.NoError(t, err)
	assert.Empty(t, wayToGoRedis(config.Scope().Lookup("Settings").Type(), make(map[types.Type]bool)))
}

// wayToGoRedis returns the named types through which a type leads to one of go-redis, or "".
func wayToGoRedis(from types.Type, seen map[types.Type]bool) (way string) {
	from = types.Unalias(from)
	if seen[from] {
		return ""
	}
	seen[from] = true
	if named, ok := from.(*types.Named); ok {
		way = " → " + named.String()
	}
	if strings.Contains(way, "/go-redis/") {
		return way
	}
	for _, part := range partsOf(from) {
		if rest := wayToGoRedis(part, seen); rest != "" {
			return way + rest
		}
	}
	return ""
}

// partsOf includes private fields and methods.
func partsOf(whole types.Type) []types.Type {
	switch t := whole.(type) {
	case *types.Named:
		return append(typesOf(t.Methods()), t.Underlying())
	case *types.Interface:
		return typesOf(t.Methods())
	case *types.Struct:
		return typesOf(t.Fields())
	case *types.Signature:
		return append(typesOf(t.Params().Variables()), typesOf(t.Results().Variables())...)
	case *types.Map:
		return []types.Type{t.Key(), t.Elem()}
	case interface{ Elem() types.Type }:
		return []types.Type{t.Elem()}
	}
	return nil
}

func typesOf[O types.Object](objects iter.Seq[O]) (all []types.Type) {
	for o := range objects {
		all = append(all, o.Type())
	}
	return all
}
