package sim

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	luaparse "github.com/yuin/gopher-lua/parse"
)

// mutant is a mutation, and the number of the control that it belongs to.
type mutant struct {
	mutation
	number string // from 1
}

// inGo returns the mutation of a Go file that stands for one of the scripts.
func (m mutation) inGo() mutation {
	if m.file != "scripts.lua" {
		return m
	}
	const first = "var body strings.Builder" // it stays, for a second mutation of the same control
	return mutation{
		"internal/wire/scripts.go", first, fmt.Sprintf("source = strings.Replace(source, %q, %q, 1)\n%s", m.old, m.new, first),
	}
}

// withMutants puts all mutants of a file into its text, so one build has them all. A function with a mutant
// begins with a changed copy of its body. The copy runs if the environment names the mutant.
func withMutants(t *testing.T, mutants []mutant, file, text string) string {
	t.Helper()
	if !slices.ContainsFunc(mutants, func(m mutant) bool { return m.inGo().file == file }) {
		return text
	}
	set := token.NewFileSet()
	parsed, err := parser.ParseFile(set, file, text, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	chosen, changed := "mutant_"+strings.TrimSuffix(path.Base(file), ".go"), text
	for _, d := range slices.Backward(parsed.Decls) {
		f, ok := d.(*ast.FuncDecl)
		if !ok || f.Body == nil {
			continue
		}
		begin, end := set.Position(f.Body.Lbrace).Offset+1, set.Position(f.Body.Rbrace).Offset
		copies, bodies := "", make(map[string]string) // by number: a control may change a function twice
		for _, m := range mutants {
			if change := m.inGo(); change.file == file && strings.Contains(text[begin:end], change.old) {
				bodies[m.number] = change.apply(t, cmp.Or(bodies[m.number], text[begin:end]))
			}
		}
		for _, number := range slices.Sorted(maps.Keys(bodies)) {
			body := bodies[number]
			if f.Type.Results == nil {
				body += "\nreturn"
			}
			copies += fmt.Sprintf("\nif %s == %q {\n//line mutant-%s:1\n%s\n}", chosen, number, number, body)
		}
		if copies != "" {
			changed = fmt.Sprintf("%s%s\n//line %s:%d\n%s", changed[:begin], copies, path.Base(file),
				set.Position(f.Body.Lbrace).Line, changed[begin:])
		}
	}
	if changed == text {
		return text
	}
	name := set.Position(parsed.Name.End()).Offset
	return fmt.Sprintf("%s; import mutants \"os\"%s\nvar %s = mutants.Getenv(%q)\n", changed[:name], changed[name:], chosen, envMutant)
}

// buildWithMutants compiles the simulator with all mutants.
func buildWithMutants(t *testing.T, mutants []mutant) *child {
	t.Helper()
	return &child{t, compile(t, false, func(t *testing.T, file, text string) string {
		return seeded(t, file, withMutants(t, mutants, file, text))
	})}
}

// checkFit fails unless each mutant changes one place inside a function or a script, and the result parses.
func checkFit(t *testing.T, mutants []mutant) {
	t.Helper()
	texts := make(map[string]string)
	for _, m := range mutants {
		after := m.apply(t, read(t, filepath.Join(root, m.file)))
		for _, script := range strings.Split(after, "-- script: ")[1:] {
			if _, err := luaparse.Parse(strings.NewReader("--"+script), m.file); err != nil {
				t.Errorf("mutant %s: %v", m.number, err)
			}
		}
		file := m.inGo().file
		if texts[file] == "" {
			texts[file] = withMutants(t, mutants, file, read(t, filepath.Join(root, file)))
			if _, err := parser.ParseFile(token.NewFileSet(), file, texts[file], parser.SkipObjectResolution); err != nil {
				t.Error(err)
			}
		}
		if !strings.Contains(texts[file], fmt.Sprintf(" == %q {", m.number)) {
			t.Errorf("mutant %s: %q in %s is outside of functions", m.number, m.old, m.file)
		}
	}
}
