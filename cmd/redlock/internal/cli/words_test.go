package cli

import (
	"errors"
	"go/scanner"
	"go/token"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestOnlyTheVerbatimPartOfAnErrorKeepsItsWords(t *testing.T) {
	err := errors.Join(Verbatim(errors.New("no program MinHold")), errors.New("only MinHold keeps its key"))
	assert.Equal(t, "redlock: no program MinHold; only --min-hold keeps its key", ErrorLine(err))
}

// These files have the advice that nodes and refusals come with, whatever the caller has passed.
func TestTheLibrarysAdviceNamesNoGoAPI(t *testing.T) {
	for _, name := range []string{
		"errors.go", "pause.go", "check/userules.go", "check/restartrules.go", "check/noderules.go", "internal/lock/lease/end.go",
		"internal/wire/advice.go", "internal/wire/scripting.go", "internal/transport/internal/handshake/greeting.go",
	} {
		for _, text := range textsIn(t, filepath.Join("../../../..", name)) {
			assert.NotRegexp(t, `\b(With[A-Z]|Guard[A-Z]|M..Hold|redlock\.[A-Z]|to New|New takes|Reentrant|AutoRenew|TLSConfig)`,
				Words(" ("+text+")"), name)
		}
	}
}

// textsIn returns the strings in a Go file. Those with only a + between them count as one.
func textsIn(t *testing.T, path string) (texts []string) {
	source, err := os.ReadFile(path)
	require.NoError(t, err)
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile(path, -1, len(source)), source, nil, 0)
	var text string
	for _, kind, literal := s.Scan(); kind != token.EOF; _, kind, literal = s.Scan() {
		if kind == token.STRING {
			part, _ := strconv.Unquote(literal)
			text += part
		} else if kind != token.ADD && text != "" {
			texts, text = append(texts, text), ""
		}
	}
	return texts
}
