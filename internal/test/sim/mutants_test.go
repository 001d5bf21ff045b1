package sim

import (
	"bytes"
	"cmp"
	_ "embed"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	luaparse "github.com/yuin/gopher-lua/parse"
)

// mutants.txt explains its form.
//
//go:embed mutants.txt
var mutantsTxt string

// mutant is a small change of the library that a test must notice.
type mutant struct {
	mutation
	number   string // from 1
	by       string // the test of the root package to try first, or bySeeds
	survives string // why nothing notices it
}

const bySeeds = "seeds" // the simulator notices it

func readMutants(t *testing.T) (mutants []mutant) {
	for _, entry := range strings.Split(strings.TrimSpace(mutantsTxt), "\n\n") {
		var m mutant
		for _, line := range strings.Split(entry, "\n") {
			switch rest, isBy := strings.CutPrefix(line, "by "); {
			case line[0] == '#':
			case line[0] == '-':
				m.old += "\n" + line[1:]
			case line[0] == '+':
				m.new += "\n" + line[1:]
			case isBy:
				m.by = rest
			case strings.HasPrefix(line, "survives: "):
				m.survives = strings.TrimPrefix(line, "survives: ")
			case m.file == "":
				m.file = line
			default:
				t.Fatalf("mutants.txt: %q in\n%s", line, entry)
			}
		}
		if m.file != "" {
			m.old, m.new = strings.TrimPrefix(m.old, "\n"), strings.TrimPrefix(m.new, "\n")
			m.number = fmt.Sprint(len(mutants) + 1)
			mutants = append(mutants, m)
		}
	}
	return mutants
}

// inGo returns the mutation of a Go file that stands for one of the scripts.
func (m mutation) inGo() mutation {
	if m.file != "scripts.lua" {
		return m
	}
	const cut = "strings.Cut("
	return mutation{"scripts.go", cut + "scriptsLua", fmt.Sprintf(cut+"strings.Replace(scriptsLua, %q, %q, 1)", m.old, m.new)}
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
	return &child{t, compile(t, "internal/test/sim", false, func(t *testing.T, file, text string) string {
		return seeded(t, file, withMutants(t, mutants, file, text))
	})}
}

// TestEveryMutantStillFitsTheCode keeps the list from falling behind the library.
func TestEveryMutantStillFitsTheCode(t *testing.T) {
	mutants, tests := readMutants(t), ""
	files, _ := filepath.Glob(filepath.Join(root, "*_test.go"))
	for _, file := range files {
		tests += read(t, file)
	}
	for _, m := range mutants {
		if m.by != "" && m.by != bySeeds && !strings.Contains(tests, "func "+m.by+"(") {
			t.Errorf("mutant %s: there is no %s any more", m.number, m.by)
		}
	}
	checkFit(t, mutants)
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

// TestMutants runs the quick tests, and then the simulator, on each mutant. It fails if they notice nothing,
// and if they notice a mutant that is said to survive.
func TestMutants(t *testing.T) {
	if os.Getenv(envMutants) == "" {
		t.Skip("takes long: make mutants")
	}
	mutants := readMutants(t)
	change := func(t *testing.T, file, text string) string { return withMutants(t, mutants, file, text) }
	suites := make(map[string]suite)
	for _, m := range append(mutants, mutant{}) { // the last one stands for the root package
		if room := path.Dir(m.file); suites[room].command == nil {
			suites[room] = newSuite(room, compile(t, room, false, change))
		}
	}
	simulator := buildWithMutants(t, mutants)
	for _, m := range mutants {
		t.Run(m.number+" "+strings.ReplaceAll(m.file, "/", "."), func(t *testing.T) { // go test -run splits names at a slash
			t.Parallel()
			what := fmt.Sprintf("%s: %s → %s", m.file, strings.TrimSpace(m.old), strings.TrimSpace(m.new))
			switch killer := m.killer(suites, simulator); {
			case killer != "" && m.survives != "":
				t.Errorf("%s notices this, so the reason is wrong: %s", killer, what)
			case killer != "":
				t.Logf("%s notices %s", killer, what)
			case m.survives != "":
				t.Logf("SURVIVES: %s\n%s", what, m.survives)
			default:
				t.Errorf("SURVIVES: %s", what)
			}
		})
	}
}

// killer returns the test that notices a mutant, or "". The cheap ones come first: those of the package, then
// the one that the list names, then all of the root package, then the simulator.
func (m mutant) killer(suites map[string]suite, simulator *child) (killer string) {
	if room := path.Dir(m.file); room != "." {
		killer = suites[room].firstToFail(m, ".")
	}
	if killer == "" && m.by != "" && m.by != bySeeds {
		killer = suites["."].firstToFail(m, "^"+m.by+"$")
	}
	if killer == "" && m.by != bySeeds {
		killer = suites["."].firstToFail(m, ".")
	}
	if killer != "" {
		return killer
	}
	output, failed := simulator.run(envMutant+"="+m.number, envSeeds+"=300")
	if !failed {
		return ""
	}
	return cmp.Or(regexp.MustCompile(`seed \d+: \w+`).FindString(output), "the simulator")
}

// suite is the compiled tests of a package, with all mutants.
type suite struct {
	dir     string
	command []string
}

func newSuite(room, binary string) suite {
	s := suite{filepath.Join(root, room), []string{binary, "-test.short", "-test.failfast"}}
	if data, err := os.ReadFile(binary); err == nil && bytes.Contains(data, []byte("rapid.nofailfile")) {
		s.command = append(s.command, "-rapid.shrinktime=1ms", "-rapid.nofailfile") // leave nothing in the tree
	}
	return s
}

// firstToFail returns the first test that fails or hangs with a mutant. A failure counts if the test fails again
// alone, and passes alone without the mutant. Otherwise the test is left out: it is flaky.
func (s suite) firstToFail(m mutant, pattern string) string {
	for leftOut := "^$"; ; {
		output, passes := s.run(m.number, pattern, leftOut)
		if passes {
			return ""
		}
		name := regexp.MustCompile(`(?m)^(?:--- FAIL: |\t\t)(Test\w+)`).FindStringSubmatch(output)
		if name == nil {
			return "a panic"
		}
		alone := "^" + name[1] + "$"
		_, again := s.run(m.number, alone, "^$")
		if _, without := s.run("", alone, "^$"); !again && without {
			return name[1]
		}
		leftOut += "|" + alone
	}
}

// run reports whether the tests that match a pattern pass. All tests of the root package get ten minutes, others
// 20 s: a mutant may loop for ever.
func (s suite) run(number, pattern, leftOut string) (output string, passes bool) {
	limit := "20s"
	if pattern == "." && s.dir == root {
		limit = "10m"
	}
	args := append(slices.Clone(s.command[1:]), "-test.timeout", limit, "-test.run", pattern, "-test.skip", leftOut)
	cmd := exec.Command(s.command[0], args...)
	cmd.Dir, cmd.Env = s.dir, append(os.Environ(), envMutant+"="+number)
	combined, err := cmd.CombinedOutput()
	return string(combined), err == nil
}
