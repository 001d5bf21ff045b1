package ask

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
)

// redraw shows the views in place of the ones before. If the output cannot be redrawn, it shows
// them below.
func (s *status) redraw(views []permits) error {
	if s.json {
		return s.printLines(views)
	}
	if !s.app.Redraws {
		if err := s.print(views); err != nil {
			return err
		}
		_, err := fmt.Fprintln(s.app.Out)
		return err
	}
	var frame bytes.Buffer
	fmt.Fprintf(&frame, "%s, every %v; Ctrl-C ends it\n%s\n", time.Now().Format(time.DateTime), s.every, s.app.Origin())
	if err := writeViews(&frame, slices.Concat(views...), s.nodes); err != nil {
		return err
	}
	_, err := fmt.Fprint(s.app.Out, inPlace(frame.String()))
	return err
}

// printLines prints a JSON document in a line for each key, for programs.
func (s *status) printLines(views []permits) error {
	var lines bytes.Buffer
	encoder := json.NewEncoder(&lines)
	encoder.SetEscapeHTML(false)
	for _, document := range s.documents(views) {
		if err := encoder.Encode(document); err != nil {
			return err
		}
	}
	_, err := s.app.Out.Write(lines.Bytes())
	return err
}

const (
	home      = "\x1b[H"
	lineRest  = "\x1b[K" // wipes it
	belowRest = "\x1b[J"
)

// inPlace writes a frame over the one before. Clearing the screen in between would flicker.
func inPlace(frame string) string {
	return home + strings.ReplaceAll(frame, "\n", lineRest+"\n") + belowRest
}
