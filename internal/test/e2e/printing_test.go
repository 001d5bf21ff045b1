package e2e

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/printing"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

func TestPrintingShowsNoPasswordAndNoTokenOfAHandle(t *testing.T) {
	t.Parallel()
	const password = "a-long-random-password"
	server := redistest.ForTest(t, 1, "--requirepass", password)[0]
	l := openURLs(t, []string{"redis://:" + password + "@" + server.Addr()})
	require.NoError(t, l.Do(t.Context(), "orders", ampleTTL, func(ctx context.Context, k *redlock.Lock) error {
		_, refusal := l.TryAcquire(t.Context(), "orders", ampleTTL)
		report, err := l.Check(ctx)
		require.NoError(t, err)
		guard := new(redlock.FenceGuard)
		text := printing.During(func() {
			guard.Admit("orders", 1)
			require.NoError(t, k.Renew(ctx, ampleTTL))
		}, guard, k, l, ctx, refusal, report, l.Stats())
		text += fmt.Sprintf("%#v %#v", k, l)
		require.NotContains(t, text, password)
		require.NotContains(t, text, k.Token())
		require.Contains(t, text, "value=orders")
		require.Contains(t, text, "value=redlock.FenceGuard")
		return nil
	}))
}
