package docs

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// These files may still use such a name if an older file declares it.
func TestTheCodeOfClustersAndFlushesDeclaresPlainNames(t *testing.T) {
	const (
		files   = `^internal/(transport/(internal/cluster/\w+|node/(member|flushes))|lock/(lease|guard)/flush)\.go$`
		obscure = `^(rouse|heed|meet)|Rouse|Heed|Meet` // write wake, onReply, recordIdentity
	)
	for name, source := range readFiles(t, files) {
		positions := token.NewFileSet()
		file, err := parser.ParseFile(positions, name, source, parser.SkipObjectResolution)
		require.NoError(t, err)
		// One file without its imports has type errors, but the checker goes on, and lists what it declares.
		info, checker := types.Info{Defs: make(map[*ast.Ident]types.Object)}, types.Config{Error: func(error) {}}
		_, _ = checker.Check(name, positions, []*ast.File{file}, &info)
		for declared := range info.Defs {
			assert.NotRegexp(t, obscure, declared.Name, positions.Position(declared.Pos()).String())
		}
	}
}
