package cli

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/config"
	"github.com/redlock-go/redlock/internal/wire"
)

// inOurWords replaces the library's words by those of the command: flags stand for options.
var inOurWords = strings.NewReplacer(append([]string{
	"WithNodeTimeout", "--node-timeout", "WithMaxTTL", "--max-ttl", "WithKeyPrefix", "--prefix",
	"redlock.WithRestartGuard redlock.GuardOff", "--restart-guard off", "WithRestartGuard", "--restart-guard",
	"GuardAuto", "--restart-guard auto", "GuardStrict", "--restart-guard strict", "GuardOff", "--restart-guard off",
	"GuardBrief", "--restart-guard brief",
	"MaxHold", "--max-hold", "MinHold", "--min-hold", "WithOwner", "--owner", "WithWait", "--wait", "WithTLS", "TLS",
	"8784h", "366 days", "redlock.Wait", "--wait",
	wire.GivePassword, "set REDLOCK_PASSWORD, or REDLOCK_PASSWORD_FILE",
	wire.CheckPassword, config.CheckPassword,
	" (" + wire.TrustCertificate + ")", "", // config.Settings.Explain names the flag
}, config.SentinelAdvice...)...)

// roundTime finds durations as Go prints them, with parts that are zero: 2m0s, 8784h0m0s.
var roundTime = regexp.MustCompile(`(\d[hm])(0m)?0s\b`)

var optionCall = regexp.MustCompile(`\b(With\w+)\(([^()]*)\)`)

// Words says a text of the library in the words of the command.
func Words(text string) string {
	text = roundTime.ReplaceAllString(text, "$1")
	return inOurWords.Replace(optionCall.ReplaceAllString(text, "$1 $2"))
}

// Rounded rounds a duration for people: 250ms, 19.5s, 1h0m36s.
func Rounded(d time.Duration) time.Duration {
	switch {
	case d < time.Second:
		return d.Round(time.Millisecond)
	case d < time.Minute:
		return d.Round(100 * time.Millisecond)
	}
	return d.Round(time.Second)
}

// Counted returns a phrase like "1 writer" or "2 writers".
func Counted(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
