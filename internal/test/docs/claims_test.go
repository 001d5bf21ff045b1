package docs

import (
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// codeOfClaim matches the last cell of a row: a package or file, and perhaps a function or Type.Method.
var codeOfClaim = regexp.MustCompile("\\| `([\\w./-]+)`(?: `(?:(\\w+)\\.)?(\\w+)`)? \\|$")

// claims returns the rows of the tables of claims. TestDocsNameOnlyTestsThatExist checks their tests.
func claims(t *testing.T) (rows []string) {
	_, section, _ := strings.Cut(readFiles(t, `^model/README\.md$`)["model/README.md"], "## From the argument to the code")
	section, _, _ = strings.Cut(section, "\n## ")
	for line := range strings.SplitSeq(section, "\n") {
		if strings.HasPrefix(line, "| ") && !strings.HasPrefix(line, "| claim |") {
			rows = append(rows, line)
		}
	}
	require.NotEmpty(t, rows)
	return rows
}

func TestClaimsNameOnlyCodeThatExists(t *testing.T) {
	sources := readFiles(t, `\.(go|lua)$`)
	for _, row := range claims(t) {
		assert.True(t, namedTest.MatchString(row) || strings.Contains(row, "| none: "), "no test in %s", row)
		cell := codeOfClaim.FindStringSubmatch(row)
		require.NotNil(t, cell, "no code in %s", row)
		place, receiver, function := cell[1], cell[2], cell[3]
		var code strings.Builder
		for file, text := range sources {
			if file == place || path.Dir(file) == place && !strings.HasSuffix(file, "_test.go") {
				code.WriteString(text)
			}
		}
		definition := `(?m)^(func (\(\w+ \*?\w+\) )?|local function |-- script: )` + function + `\b`
		if receiver != "" {
			definition = `(?m)^func \(\w+ \*?` + receiver + `\) ` + function + `\(`
		}
		isFound := code.Len() > 0 && (function == "" || regexp.MustCompile(definition).MatchString(code.String()))
		assert.True(t, isFound, "the code of this claim does not exist: %s", row)
	}
}

func TestEveryRuleOfSafetyHasAClaim(t *testing.T) {
	_, section, _ := strings.Cut(readFiles(t, `^docs/safety\.md$`)["docs/safety.md"], "## What every user must know")
	section, _, _ = strings.Cut(section, "\n## ")
	rules := regexp.MustCompile(`(?m)^(\d+)\. `).FindAllStringSubmatch(section, -1)
	require.NotEmpty(t, rules)
	table := strings.Join(claims(t), "\n")
	for _, rule := range rules {
		assert.True(t, strings.Contains(table, "| rule "+rule[1]+": "), "rule %s has no claim", rule[1])
	}
}

func TestTheRulesOfSafetyNeedNoLongTest(t *testing.T) {
	sources := readFiles(t, `_test\.go$`)
	for _, row := range claims(t) {
		if !strings.HasPrefix(row, "| rule ") {
			continue
		}
		for _, name := range regexp.MustCompile(`Test\w+`).FindAllString(row, -1) {
			for _, source := range sources {
				_, body, _ := strings.Cut(source, "\nfunc "+name+"(")
				body, _, _ = strings.Cut(body, "\n}")
				assert.NotContains(t, body, "\n\tlong.Test(", name)
			}
		}
	}
}
