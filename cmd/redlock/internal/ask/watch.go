package ask

import (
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
	table := viewsText(slices.Concat(views...), s.nodes)
	if !s.app.Redraws {
		_, err := fmt.Fprintln(s.app.Out, table)
		return err
	}
	head := fmt.Sprintf("%s, every %v; Ctrl-C ends it\n%s\n", time.Now().Format(time.DateTime), s.every, s.app.Origin())
	_, err := fmt.Fprint(s.app.Out, inPlace(head+table))
	return err
}

// printLines prints a JSON document in a line for each key, for programs.
func (s *status) printLines(views []permits) error {
	encoder := json.NewEncoder(s.app.Out)
	encoder.SetEscapeHTML(false)
	for _, document := range s.documents(views) {
		if err := encoder.Encode(document); err != nil {
			return err
		}
	}
	return nil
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
