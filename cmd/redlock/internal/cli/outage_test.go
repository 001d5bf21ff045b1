package cli

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/redlock-go/redlock"
)

func TestOutageIsToldOnceAMinuteWhenItLasts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		second := 0
		outage := func() error {
			second++
			if second <= 2 || second >= 10 && second < 100 {
				return redlock.ErrNoQuorum
			}
			return nil
		}
		var told []string
		watchOutages(ctx, outage, func(err error) { told = append(told, fmt.Sprint(second, ": ", err)) })
		assert.Equal(t, []string{
			"12: no quorum; still trying", "72: no quorum; still trying", "100: a majority of the nodes is available again",
		}, told)
	})
}
