package result

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/redlock-go/redlock/internal/config/textfile"
)

const maxFileMiB, maxRuns = 64, 500

// Read reads a file to which one or more runs of -json were appended. An error names the file and the run, and says what to do.
func Read(path string) ([]*Result, error) {
	text, err := textfile.Read(path, maxFileMiB)
	if err != nil {
		return nil, fmt.Errorf("%w; name a result of bench -json", err)
	}
	runs, err := Parse(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return runs, nil
}

// Parse reads one or more documents of -json, also after an editor, a shell or a JSON tool has rewritten them.
func Parse(text []byte) ([]*Result, error) {
	text = textfile.Decode(text)
	if len(bytes.TrimSpace(text)) == 0 {
		return nil, errors.New("it is empty; run the command that was to fill it, and read its error")
	}
	documents, err := split(text)
	if err != nil {
		return nil, err
	}
	runs := make([]*Result, len(documents))
	for i, d := range documents {
		if runs[i], err = parseRun(d.text); err != nil {
			return nil, d.name(err)
		}
	}
	return runs, nil
}

// document is the text of one run in a file.
type document struct {
	run, line int // both count from 1
	text      json.RawMessage
}

func (d document) name(err error) error {
	return fmt.Errorf("run %d, from line %d: %w", d.run, d.line, err)
}

// split finds the documents in a text. It is far quicker than reading them, so a large broken file is refused soon.
func split(text []byte) ([]document, error) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	var documents []document
	for {
		rest := bytes.TrimLeft(text[decoder.InputOffset():], " \t\n")
		if len(rest) == 0 {
			return documents, nil
		}
		d := document{run: len(documents) + 1, line: lineAt(text, len(text)-len(rest))}
		if d.run > maxRuns {
			return nil, d.name(fmt.Errorf("a file may have %d runs; measure again into new files", maxRuns))
		}
		if decoder.Decode(&d.text) != nil {
			return nil, d.name(invalidJSON(text, rest))
		}
		documents = append(documents, d)
	}
}

// invalidJSON says where in text the first document of its rest goes wrong.
func invalidJSON(text, rest []byte) error {
	err := json.Unmarshal(rest, new(json.RawMessage)) // unlike a Decoder, it also tells an offset if the text ends early
	offset := len(text)
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		offset += max(int(syntax.Offset)-1, 0) - len(rest)
	}
	return fmt.Errorf("it is not valid JSON (line %d: %w); save only the standard output of bench -json, "+
		"and append to a file only with the shell that has begun it", lineAt(text, offset), err)
}

func lineAt(text []byte, offset int) int { return 1 + bytes.Count(text[:offset], []byte("\n")) }

func parseRun(text []byte) (*Result, error) {
	text, err := canonical(text)
	if err != nil {
		return nil, err
	}
	var head struct {
		Tool   string `json:"tool"`
		Format int    `json:"format"`
		Sweep  any    `json:"sweep"`
	}
	if err := json.Unmarshal(text, &head); err != nil {
		return nil, wrongValue(err)
	}
	switch {
	case head.Tool != "redlock-bench":
		return nil, errors.New("it is not a result of this tool; make one with bench -json")
	case head.Format != 1 && head.Format != 2:
		return nil, fmt.Errorf("it has format %d, and 1 and 2 are known here; "+
			"compare with the version that wrote it", head.Format)
	}
	if head.Sweep != nil {
		return nil, errors.New("it is of bench -sweep, and single results are compared; take one out of its sweep.runs")
	}
	r := new(Result)
	if err := json.Unmarshal(text, r); err != nil {
		return nil, wrongValue(err)
	}
	if r.Format == 1 {
		r.Inputs.Loop = ClosedLoop // there was no other
	}
	r.Inputs.NodeTimeoutMs = cmp.Or(r.Inputs.NodeTimeoutMs, 200) // versions without these fields had no other values
	r.Inputs.Lockers = cmp.Or(r.Inputs.Lockers, 1)
	if len(r.Results) != int(Operations) {
		return nil, fmt.Errorf("it has figures of %d operations where bench -json writes %d; "+
			"it was cut or edited", len(r.Results), Operations)
	}
	for o := range Operations {
		if r.Results[o].Operation != o.String() {
			return nil, fmt.Errorf("it has %q where bench -json writes %q; it was edited", r.Results[o].Operation, o)
		}
	}
	if !slices.Contains([]string{"embedded", "spawned", "given"}, r.Inputs.Nodes) {
		return nil, fmt.Errorf("it has %q at inputs.nodes, not embedded, spawned or given", r.Inputs.Nodes)
	}
	return r, nil
}

// nullFigure finds a measurement that was replaced by null, which would otherwise be read as 0.
var nullFigure = regexp.MustCompile(`"(\w+_[mu]s|count|per_second)"\s*:\s*null`)

// canonical decodes and encodes a document, which turns 2.0 and 2e0 into the 2 that an integer field needs.
func canonical(text []byte) ([]byte, error) {
	var document map[string]any
	if err := json.Unmarshal(text, &document); err != nil {
		return nil, wrongValue(err)
	}
	if bytes.Contains(text, []byte(`"@{`)) {
		return nil, errors.New("it was cut by ConvertTo-Json; add -Depth 10 to that command")
	}
	if found := nullFigure.FindSubmatch(text); found != nil {
		return nil, wrongValue(fmt.Errorf("unexpected null at %s", found[1]))
	}
	if started, ok := document["started"].(string); ok { // Python and databases put a space after the date
		document["started"] = strings.Replace(started, " ", "T", 1)
	}
	return json.Marshal(document)
}

func wrongValue(err error) error {
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		err = fmt.Errorf("unexpected %s at %s", wrong.Value, cmp.Or(wrong.Field, "the top level"))
	}
	return fmt.Errorf("it is not as bench -json writes it: %w", err)
}

// WriteJSON prints a [Result] or a [SweepResult] as one document.
func WriteJSON(w io.Writer, document any) error {
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false) // error messages are for people
	encoder.SetIndent("", "  ")
	return encoder.Encode(document)
}
