package docs

import (
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	nameInGo = regexp.MustCompile(`\b(With[A-Z]|Guard[A-Z]|M(in|ax)Hold|Permits|redlock\.[A-Z]|to New|New takes|Reentrant|AutoRenew|TLSConfig)`)
	toolFlag = regexp.MustCompile(`(^|[ (])--([a-km-z]|l[^u])|REDLOCK_[A-Z]`) // --lua is Garnet's

	// misuse matches the messages about calls and options that the tools never use so.
	misuse = regexp.MustCompile(`^redlock: (WithDrift|WithBackoff|WithRestartGuard|WithFenceLife|Shared|Scheduled|Reentrant): |` +
		`^With(TLS|Trace|Logger)$|^redlock\.(Lock|Locker|FenceGuard)\b|` +
		`WithTLS: clients that are given|^redlock: the leader's|a wrapped ClusterClient`)
)

// Package phrase has every text that is only for one audience.
func TestNoGoNameReachesTheUsersOfAToolAndNoFlagThoseOfTheLibrary(t *testing.T) {
	for name, source := range readFiles(t, `^(\w+\.go|check/|internal/(lock|transport|wire|clock|phrase|config)/|cmd/).*`) {
		if !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, source, 0)
		require.NoError(t, err)
		isOfTool := strings.HasPrefix(name, "cmd/") || strings.HasPrefix(name, "internal/config/")
		ast.Inspect(file, func(n ast.Node) bool {
			if texts, ok := textsOfPhrase(n); ok {
				assert.NotRegexp(t, toolFlag, texts[0], name)
				assert.NotRegexp(t, nameInGo, texts[1]+" "+texts[2], name)
				return false
			}
			text := textOf(n)
			isHelp := strings.HasPrefix(name, "cmd/") && strings.Contains(text, "\n") // it may explain the library
			if !misuse.MatchString(text) && !isHelp {
				assert.NotRegexp(t, nameInGo, text, name)
			}
			if !isOfTool && !strings.HasSuffix(name, "scripts.go") { // Lua's comments look like flags
				assert.NotRegexp(t, toolFlag, text, name)
			}
			return text == ""
		})
	}
}

// textOf returns the value of a string literal, or of the literals in a sum.
func textOf(n ast.Node) string {
	switch n := n.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(n.Value)
		return text
	case *ast.BinaryExpr:
		if n.Op == token.ADD {
			return textOf(n.X) + textOf(n.Y)
		}
	}
	return ""
}

// textsOfPhrase returns the texts for the library, the command and bench, if n is the literal of a phrase.
func textsOfPhrase(n ast.Node) (texts [3]string, ok bool) {
	literal, ok := n.(*ast.CompositeLit)
	if !ok {
		return texts, false
	}
	if kind, _ := literal.Type.(*ast.Ident); kind == nil || kind.Name != "Phrase" {
		return texts, false
	}
	for i, field := range literal.Elts {
		if keyed, ok := field.(*ast.KeyValueExpr); ok {
			i, field = slices.Index([]string{"library", "command", "bench"}, keyed.Key.(*ast.Ident).Name), keyed.Value
		}
		texts[i] = textOf(field)
	}
	return texts, true
}

// A tool chooses its audience only after the variables of its packages have got their values.
func TestNoPhraseIsPrintedIntoAVariableOfAPackage(t *testing.T) {
	for name, source := range readFiles(t, `\.go$`) {
		file, err := parser.ParseFile(token.NewFileSet(), name, source, 0)
		if err != nil || strings.HasSuffix(name, "_test.go") {
			continue
		}
		for _, declaration := range file.Decls {
			ast.Inspect(declaration, func(n ast.Node) bool {
				switch n := n.(type) {
				case *ast.FuncDecl, *ast.FuncLit:
					return false
				case *ast.CallExpr:
					assert.NotRegexp(t, `\bphrase\.[A-Z]`, source[n.Pos()-1:n.End()-1], name)
				}
				return true
			})
		}
	}
}
