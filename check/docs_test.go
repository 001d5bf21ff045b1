package check

import (
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

var listedCode = regexp.MustCompile("[|,] `([a-z-]+)`")

func TestThePageOfCheckListsTheCodesThatThereAre(t *testing.T) {
	page, err := os.ReadFile("../docs/check.md")
	require.NoError(t, err)
	var listed, codes []string
	for _, found := range listedCode.FindAllSubmatch(page, -1) {
		listed = append(listed, string(found[1]))
	}
	for _, r := range rules {
		codes = append(codes, r.code)
	}
	require.ElementsMatch(t, codes, listed)
}
