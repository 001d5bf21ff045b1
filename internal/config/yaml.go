package config

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"sort"
	"strings"

	"go.yaml.in/yaml/v3"
)

// form is the advice for any line that YAML does not read as a setting.
const form = `write each setting as "name: value" at the start of a line, without tabs, no-break spaces or variables; ` +
	"put a value with special characters in single quotes (and double any within it), and save the file as plain text in UTF-8"

// questionMark is a noncharacter that stands for ? within words while the file is parsed. The YAML reader refuses a question
// mark in brackets, as in [redis://host?db=2], although YAML 1.2 allows it.
const questionMark = "\uFDD0"

var markInWord = regexp.MustCompile(`(\S)\?`)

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
	errorPrefix = regexp.MustCompile(`^yaml: (line \d+: )?`)
	anchorName  = regexp.MustCompile(`(unknown anchor) .*`) // no other problem quotes the file, which may have a password
)

// syntaxError adds the line to an error of the YAML reader, whose own number is often missing or that of the enclosing
// block. The line at fault is the first one after which the file, if it ended there, would fail in the same way.
func syntaxError(lines []string, err error) error {
	problem := errorPrefix.ReplaceAllString(err.Error(), "")
	at := sort.Search(len(lines)-1, func(i int) bool {
		_, err := documents(strings.Join(lines[:i+1], ""))
		return err != nil && strings.HasSuffix(err.Error(), problem)
	})
	// Text without a colon is a valid start of a file, so the reader fails only on a later line.
	if above, _ := documents(strings.Join(lines[:at], "")); len(above) > 0 && above[0].Kind != yaml.MappingNode {
		return fmt.Errorf("line %d: %s", above[0].Line, form)
	}
	return fmt.Errorf("line %d: not valid YAML (%s); %s", at+1, anchorName.ReplaceAllString(problem, "$1"), form)
}
