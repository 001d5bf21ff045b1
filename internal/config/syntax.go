package config

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"sort"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

const (
	quoteIt           = "put the value in single quotes"
	needsNameAndValue = `write each setting as "name: value", with a space after the colon`
	backslashes       = "a backslash in double quotes starts an escape; use single quotes"
	noBreakSpace      = "has a no-break space, as in text copied from a web page; use ordinary spaces"
)

// indicators lists the characters that YAML does not take literally at the start of a value.
var indicators = map[rune]string{
	'!': "a tag", '#': "a comment", '&': "an anchor", '*': "an alias", '|': "a block", '>': "a block",
	'@': "syntax", '`': "syntax", '%': "syntax", ',': "syntax", ']': "syntax", '}': "syntax",
	'-': "syntax", '?': "syntax",
}

func readAs(first rune) string {
	return fmt.Sprintf("YAML reads the start of the value as %s; %s", indicators[first], quoteIt)
}

// documents returns the root of each YAML document that is not empty.
func documents(text string) (roots []*yaml.Node, err error) {
	decoder := yaml.NewDecoder(strings.NewReader(text))
	for {
		var document yaml.Node
		switch err := decoder.Decode(&document); {
		case errors.Is(err, io.EOF):
			return roots, nil
		case err != nil:
			return nil, err
		case document.Content[0].Tag != "!!null":
			roots = append(roots, document.Content[0])
		}
	}
}

var (
	nodesInBrackets = regexp.MustCompile(`(?i)\bnodes["']?\s*:(\s#.*|\s)*\[(\s#.*|'[^']*'|"[^"]*"|[^\]])*\]`)
	listElement     = regexp.MustCompile(`#.*|'[^']*'|"[^"]*"|[^\s'"\[\],]+`) // or a comment
	unquotedMark    = regexp.MustCompile(`(?i)^[^'"#].*[?&]gate\b`)
)

// quoteMarked puts quotes around the marked nodes of a list in brackets. The YAML reader refuses a question mark there,
// although YAML 1.2 allows it.
func quoteMarked(text string) string {
	return nodesInBrackets.ReplaceAllStringFunc(text, func(list string) string {
		return listElement.ReplaceAllStringFunc(list, func(element string) string {
			if unquotedMark.MatchString(element) {
				return "'" + element + "'"
			}
			return element
		})
	})
}

var (
	errorPrefix = regexp.MustCompile(`^yaml: (line \d+: )?`)
	leadingName = regexp.MustCompile(`^\s*["']?([\w-]*)`)
	beforeValue = regexp.MustCompile(`^\s*(-|["']?[\w-]+["']?\s*:)(\s+|$)`)
)

// settingOn returns the setting with which a line begins, or "".
func settingOn(line string) string { return settingNamed(leadingName.FindStringSubmatch(line)[1]) }

// syntaxError rewords an error of the YAML reader, whose text may quote a password and whose line
// number is often missing or that of the enclosing block. The line at fault is the first one after
// which the file, if it ended there, would fail in the same way.
func syntaxError(lines []string, err error) error {
	problem := errorPrefix.ReplaceAllString(err.Error(), "")
	at := sort.Search(len(lines)-1, func(i int) bool {
		_, err := documents(strings.Join(lines[:i+1], ""))
		return err != nil && strings.HasSuffix(err.Error(), problem)
	})
	// Text without a colon is a valid start of a file, so the reader fails only on a later line.
	above, _ := documents(strings.Join(lines[:at], ""))
	if len(above) > 0 && above[0].Kind != yaml.MappingNode {
		at = min(at, above[0].Line-1)
		problem = "expected ':'"
	}
	owner := at
	for owner > 0 && continuesSetting(lines[owner]) {
		owner--
	}
	return mistake(at+1, settingOn(lines[owner]), syntaxReason(lines[at], problem))
}

// continuesSetting reports whether a line belongs to the setting above it: it names none itself, and is indented,
// empty, a comment or an element of a list.
func continuesSetting(line string) bool {
	return settingOn(line) == "" && strings.IndexAny(line, " \t\n#-") == 0
}

func syntaxReason(line, problem string) string {
	says := func(part string) bool { return strings.Contains(problem, part) }
	value := strings.TrimSpace(beforeValue.ReplaceAllString(line, ""))
	first, _ := utf8.DecodeRuneInString(value)
	switch {
	case says("control characters"):
		return "has control characters or a mix of encodings; save the file as plain text in UTF-8"
	case strings.Contains(line, "\u00A0"):
		return noBreakSpace
	case strings.HasPrefix(line, "```"):
		return "remove the Markdown fences around the settings"
	case strings.HasPrefix(line, "//"), strings.HasPrefix(line, ";"):
		return "comments begin with #"
	case says("escape"), says("hexdecimal"), says("hexadecimal"):
		return backslashes
	case says("end of stream"):
		return "a closing quote is missing"
	case says("expected ','"), says("node content") && indicators[first] == "":
		return "a comma or a closing bracket is missing, or a value in the brackets needs quotes"
	case strings.HasPrefix(strings.TrimLeft(line, " "), "\t"):
		return "indent with spaces, not tabs"
	case says("expected ':'"), !beforeValue.MatchString(line):
		return needsNameAndValue
	}
	if _, err := documents(line); err == nil {
		return "does not fit the lines above; check their indentation and closing quotes"
	}
	switch {
	case indicators[first] != "":
		return readAs(first)
	case says("mapping values"):
		return "YAML reads a colon at the end or before a space as another setting; " + quoteIt
	}
	return "YAML cannot read the value; " + quoteIt + ", and double any single quote within it"
}
