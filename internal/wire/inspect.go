package wire

import (
	"fmt"
	"slices"
	"time"
)

// MaxListedReaders is how many readers lua/inspect.lua lists at most.
const MaxListedReaders = 10_000

// Reading is one node's answer about a key.
type Reading struct {
	Answered bool
	Holds    bool // the key has a string: it can be a token, even if it is empty
	Token    string
	Left     time.Duration // the remaining life; -1: no expiry
	Fence    int64
	Err      error // why there is no answer, or a fault in the value there

	Readers map[string]time.Duration // the remaining life by token, if Token is Readers
}

// As returns the reading as one reader sees it: that of a key that holds its token, or that of a free key if the
// node has only other readers.
func (r Reading) As(reader string) Reading {
	if r.Token != Readers || r.Err != nil {
		return r
	}
	if left, found := r.Readers[reader]; found {
		return Reading{Answered: true, Holds: true, Token: reader, Left: left}
	}
	return Reading{Answered: true}
}

// InspectArgs asks who holds a key. Unless reader is "", the reply leaves out all other readers. The side keys are
// not among the KEYS, because a server checks the rights to all KEYS first. So a user without rights to them can
// still inspect the key. The last argument shows the script what a hook has put around the key.
func InspectArgs(s Script, key, reader string) []any {
	return []any{"evalsha", s.SHA, 1, key, FenceName(key), ReadersName(key), reader, key}
}

// ReadInspection reads the reply to InspectArgs. err is not nil if there is none.
func ReadInspection(v Value, err error) Reading {
	if err != nil {
		return Reading{Err: err}
	}
	if r, ok := readInspection(v); ok {
		return r
	}
	return Reading{Err: Unexpected(v, "inspect")}
}

func readInspection(v Value) (Reading, bool) {
	var numbers [4]int64
	n, list := v.numbers(&numbers), v.List
	switch {
	case len(list) == 1 && n == 1 && numbers[0] == 0:
		return Reading{Answered: true}, true
	case len(list) == 3 && n == 1 && numbers[0] == 2 && list[1].isString():
		return readLife(list[2], Reading{Err: fmt.Errorf("holds a %.100s, not a lock", Printable(list[1].Text))})
	case len(list) == 4 && n == 1 && numbers[0] == 1 && list[1].isString() && list[3].isString():
		fence, err := readFence(list[3].Text)
		return readLife(list[2], Reading{Holds: true, Token: list[1].Text, Fence: fence, Err: err})
	case len(list) == 3 && n == 2 && numbers[0] == 3 && list[2].isString():
		err := fmt.Errorf("its readers cannot be listed: %.200s", Printable(RedactReply(list[2].Text)))
		return readLife(list[1], Reading{Holds: true, Token: Readers, Err: err})
	case len(list) == 3 && n == 2 && numbers[0] == 3:
		if readers, ok := readReaders(list[2]); ok {
			return readLife(list[1], Reading{Holds: true, Token: Readers, Readers: readers})
		}
	}
	return Reading{}, false
}

// readReaders reads a list of tokens, each followed by its remaining life.
func readReaders(v Value) (readers map[string]time.Duration, ok bool) {
	if v.Kind != List || len(v.List)%2 != 0 {
		return nil, false
	}
	readers = make(map[string]time.Duration, len(v.List)/2)
	for pair := range slices.Chunk(v.List, 2) {
		token, left := pair[0], pair[1]
		if !token.isString() || left.Kind != Int {
			return nil, false
		}
		readers[token.Text] = Millis(left.Int)
	}
	return readers, true
}

// readLife completes a reading with the reply to PTTL. This may say that the key is missing: some
// nodes' clocks go on inside scripts, so a key may expire between two commands.
func readLife(v Value, r Reading) (Reading, bool) {
	switch {
	case v.Kind != Int || v.Int < Gone:
		return Reading{}, false
	case v.Int == Gone:
		return Reading{Answered: true}, true
	case v.Int == -1:
		r.Left = -1
	default:
		r.Left = Millis(v.Int)
	}
	r.Answered = true
	return r, true
}

func readFence(text string) (int64, error) {
	if text == "" {
		return 0, nil
	}
	number, ok := Whole(text)
	if !ok {
		return 0, fmt.Errorf("its fence %.100q is not a number", text)
	}
	return number, nil
}

func (v Value) isString() bool { return v.Kind == Text || v.Kind == Status }
