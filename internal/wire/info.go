package wire

import "strings"

// InfoField returns the last value of a field in a reply to INFO, or "".
func InfoField(info, name string) (value string) {
	for line := range strings.Lines(info) {
		if key, rest, _ := strings.Cut(strings.TrimSpace(line), ":"); key == name {
			value = rest
		}
	}
	return value
}

// RunOf returns the RunName in a reply to INFO server.
func RunOf(info string) string {
	return RunName(InfoField(info, "run_id"), InfoField(info, "process_id"))
}

// RunName names one run of one server, or is "" without a run_id. That alone would not do, because servers without
// a source of random numbers, as Redis 5 for Windows, draw it from a few thousand values.
func RunName(runID, processID string) string {
	if runID == "" || processID == "" {
		return runID
	}
	return runID + "/" + processID
}
