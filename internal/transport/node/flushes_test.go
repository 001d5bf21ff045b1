package node

import (
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/wire"
)

func TestARunThatHasNeverAgreedToTrackIsAskedAgainOnlyAfterOneSilence(t *testing.T) {
	type answer struct{ denial, silence error }
	agrees, denies, isBusy := answer{}, answer{denial: wire.Error("NOPERM no")}, answer{denial: wire.Error("BUSY a script")}
	hangsUp, isSilent, babbles := answer{silence: Broken(io.EOF)}, answer{silence: wire.ErrNoAnswer}, answer{silence: wire.ErrProtocol}
	for name, c := range map[string]struct {
		answers      []answer
		isAskedAgain bool
	}{
		"a denial":                    {[]answer{denies}, false},
		"a denial after an agreement": {[]answer{agrees, denies}, false},
		"a hang-up":                   {[]answer{hangsUp}, false},
		"another protocol":            {[]answer{babbles}, false},
		"one silence":                 {[]answer{isSilent}, true},
		"a passing error":             {[]answer{isBusy}, true},
		"two silences":                {[]answer{isSilent, isSilent}, false},
		"faults after an agreement":   {[]answer{agrees, hangsUp, isSilent, isSilent}, true},
	} {
		var tracked tracking
		for _, a := range c.answers {
			require.True(t, tracked.mayAsk("run"), name)
			require.False(t, tracked.note(a.denial, a.silence), name)
		}
		require.Equal(t, c.isAskedAgain, tracked.mayAsk("run"), name)
		require.True(t, tracked.mayAsk("another run"), name)
	}
}

func TestOnlyASecondSocketOfTheSameRunMayHaveMissedANotice(t *testing.T) {
	var tracked tracking
	for i, run := range []string{"a", "a", "b"} {
		require.True(t, tracked.mayAsk(run))
		require.Equal(t, i == 1, tracked.note(nil, nil))
	}
}
