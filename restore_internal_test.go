package redlock

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRestoreIsNoRenewalAndCarriesFencesAndMinHold(t *testing.T) {
	for name, restart := range map[string]func(*fakeNode){"closed": (*fakeNode).RestartEmpty, "silent": (*fakeNode).Move} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 3, func(t *testing.T, w *world) {
				l := w.open(WithFencing())
				k, err := l.TryAcquireAll(t.Context(), []string{"a", "b"}, time.Minute)
				require.NoError(t, err)
				job := w.hold(l, "job", time.Second, MinHold(20*time.Second))
				require.NoError(t, job.Release(t.Context()))
				require.NoError(t, w.hold(l, "over", time.Minute).Release(t.Context()))
				until := k.Until()
				time.Sleep(10 * time.Second)
				w.all(restart)
				time.Sleep(time.Second)
				require.Equal(t, until, k.Until())
				require.Equal(t, 1, l.Stats().Holding)
				require.Equal(t, 3, w.count("job", released(job)))
				w.keyless("over")
				w.all(func(f *fakeNode) {
					require.Equal(t, k.Fence(), f.number("b"))
					require.Equal(t, job.Fence(), f.number("job"))
					require.InDelta(t, k.Validity()*101/100, f.TTL("b"), float64(50*time.Millisecond))
				})
				time.Sleep(10 * time.Second)
				w.keyless("job")
				require.Len(t, l.locks(), 1)
			})
		})
	}
}
