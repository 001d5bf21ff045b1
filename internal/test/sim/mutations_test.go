package sim

import (
	"cmp"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	luaparse "github.com/yuin/gopher-lua/parse"
)

const (
	root   = "../../.." // the library
	luaDir = "internal/wire/lua/"
)

// mutation replaces a text in a file of the library, named by its path from the module's root. The
// text is there exactly once.
type mutation struct{ file, old, new string }

func (m mutation) apply(t *testing.T, text string) string {
	t.Helper()
	if n := strings.Count(text, m.old); n != 1 {
		t.Fatalf("%s has the text to mutate %d times, not once:\n%s\nadapt the control to the library",
			m.file, n, m.old)
	}
	return strings.Replace(text, m.old, m.new, 1)
}

// mutant is a mutation, and the name of the control that it belongs to.
type mutant struct {
	mutation
	control string
}

func (m mutation) isLua() bool { return path.Ext(m.file) == ".lua" }

// inGo returns the mutation of a Go file that stands for one of the scripts.
func (m mutation) inGo() mutation {
	if !m.isLua() {
		return m
	}
	const first = "var body strings.Builder" // it stays, for a second mutation of the same control
	return mutation{
		"internal/wire/scripts.go", first, fmt.Sprintf("source = strings.Replace(source, %q, %q, 1)\n%s", m.old, m.new, first),
	}
}

// withMutants puts all mutants of a file into its text, so one build has them all. A function with a mutant
// begins with a changed copy of its body. The copy runs if the environment names its control.
func withMutants(t *testing.T, mutants []mutant, file, text string) string {
	t.Helper()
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
		copies, bodies := "", make(map[string]string) // by control: a control may change a function twice
		for _, m := range mutants {
			if change := m.inGo(); change.file == file && strings.Contains(text[begin:end], change.old) {
				bodies[m.control] = change.apply(t, cmp.Or(bodies[m.control], text[begin:end]))
			}
		}
		for _, control := range slices.Sorted(maps.Keys(bodies)) {
			body := bodies[control]
			if f.Type.Results == nil {
				body += "\nreturn"
			}
			copies += fmt.Sprintf("\nif %s == %q {\n//line mutant-%s:1\n%s\n}", chosen, control, control, body)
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
	return fmt.Sprintf("%s; import mutants \"os\"%s\nvar %s = mutants.Getenv(%q)\n", changed[:name], changed[name:], chosen, envControl)
}

// buildWithControls compiles the simulator over a copy of the library that has the mutants of all controls.
func buildWithControls(t *testing.T) simulator {
	t.Helper()
	dir := t.TempDir()
	binary := filepath.Join(dir, "sim.test.exe")
	cmd := exec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-ldflags=-s -w",
		"-overlay", writeOverlay(t, dir, controlMutants()), "-o", binary, ".")
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", cmd, err, output)
	}
	return simulator{binary}
}

// writeOverlay writes the changed files to dir, and returns their list for go build -overlay.
func writeOverlay(t *testing.T, dir string, mutants []mutant) (list string) {
	t.Helper()
	library, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	copies := make(map[string]string)
	for _, m := range mutants {
		file := m.inGo().file
		if original := filepath.Join(library, file); copies[original] == "" {
			copies[original] = filepath.Join(dir, strings.ReplaceAll(file, "/", "+"))
			write(t, copies[original], []byte(withMutants(t, mutants, file, read(t, original))))
		}
	}
	data, err := json.Marshal(struct{ Replace map[string]string }{copies})
	if err != nil {
		t.Fatal(err)
	}
	list = filepath.Join(dir, "overlay.json")
	write(t, list, data)
	return list
}

func write(t *testing.T, file string, data []byte) {
	t.Helper()
	if err := os.WriteFile(file, data, 0o600); err != nil {
		t.Fatal(err)
	}
}

// checkFit fails unless each mutant changes one place inside a function or a script, and the result parses.
func checkFit(t *testing.T, mutants []mutant) {
	t.Helper()
	texts := make(map[string]string)
	for _, m := range mutants {
		after := m.apply(t, read(t, filepath.Join(root, m.file)))
		if m.isLua() {
			checkLua(t, m, after)
		}
		file := m.inGo().file
		if texts[file] == "" {
			texts[file] = withMutants(t, mutants, file, read(t, filepath.Join(root, file)))
			if _, err := parser.ParseFile(token.NewFileSet(), file, texts[file], parser.SkipObjectResolution); err != nil {
				t.Error(err)
			}
		}
		if !strings.Contains(texts[file], fmt.Sprintf(" == %q {", m.control)) {
			t.Errorf("mutant %s: %q in %s is outside of functions", m.control, m.old, m.file)
		}
	}
}

// checkLua fails unless the changed file parses, and no other Lua file has the text, because inGo would change that too.
func checkLua(t *testing.T, m mutant, after string) {
	t.Helper()
	for script := range strings.SplitSeq(after, "-- script:") {
		if _, err := luaparse.Parse(strings.NewReader("--"+script), m.file); err != nil {
			t.Errorf("mutant %s: %v", m.control, err)
		}
	}
	files, err := filepath.Glob(filepath.Join(root, luaDir, "*.lua"))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range append(files, filepath.Join(root, "scripts.lua")) {
		if file != filepath.Join(root, m.file) && strings.Contains(read(t, file), m.old) {
			t.Errorf("mutant %s: %s has its text too", m.control, file)
		}
	}
}
