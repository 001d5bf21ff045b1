package cluster

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/wire"
)

var (
	rejoins   = map[string]string{"evalsha": "CLUSTERDOWN The cluster is down", "pexpire": "CLUSTERDOWN The cluster is down"}
	onlyReads = map[string]string{"pexpire": "CLUSTERDOWN The cluster is down and only accepts read commands"}
	deniesKey = map[string]string{"evalsha": "NOPERM this user has no permissions to access one of the keys used as arguments"}
)

func TestTheYoungestPrimaryIsTriedWithAWriteInItsFirstSixMinutes(t *testing.T) {
	for name, test := range map[string]struct {
		uptime   time.Duration
		refusals map[string]string
		isPaused bool
		want     wire.Service
	}{
		"it serves keys":              {want: wire.ServesKeys},
		"it has not rejoined":         {refusals: rejoins, want: wire.RefusesKeys},
		"it does not answer":          {isPaused: true, want: wire.ServesReads},
		"an ACL hides the answer":     {uptime: 3 * time.Second, refusals: deniesKey, want: wire.HidesService},
		"it is too young to rejoin":   {uptime: 2 * time.Second, refusals: deniesKey, want: wire.RefusesKeys},
		"it only reads after 6 min":   {uptime: 360 * time.Second, refusals: onlyReads, want: wire.ServesReads},
		"it is too old to be doubted": {uptime: 361 * time.Second, refusals: onlyReads, want: wire.ServesKeys},
	} {
		t.Run(name, func(t *testing.T) {
			withRig(t, func(t *testing.T, r *rig) {
				r.rediscover(func() {
					r.a.run, r.a.started = "another", time.Now().Add(-test.uptime)
					r.a.refusals, r.a.isPaused = test.refusals, test.isPaused
				})
				require.Equal(t, test.want, r.told().Service)
				r.rediscover(func() { r.a.isPaused = false }) // the guard may have missed the first report, so this one must claim no more
				require.Contains(t, []wire.Service{test.want, wire.Untried}, r.told().Service)
				require.Equal(t, wire.ClusterMode, r.told().Mode)
			})
		})
	}
}

func TestALoadIsEvidentOnlyIfEveryRivalFindsThatPrimaryRefusingKeys(t *testing.T) {
	const evident, hidden, none = "evident", "hidden", "none"
	for name, test := range map[string]struct {
		refusals map[string]string
		change   func(r *rig)
		want     string
	}{
		"the only young primary":       {rejoins, func(*rig) {}, evident},
		"the user may not try a key":   {deniesKey, func(*rig) {}, evident},
		"it allows reads":              {onlyReads, func(*rig) {}, evident},
		"it serves keys":               {nil, func(*rig) {}, hidden},
		"another is a little older":    {rejoins, func(r *rig) { r.b.started = r.a.started.Add(-3 * time.Second) }, evident},
		"another is about as young":    {rejoins, func(r *rig) { r.b.started = r.a.started.Add(-2 * time.Second) }, hidden},
		"another is silent":            {rejoins, func(r *rig) { r.b.isHung = true }, hidden},
		"another run was seen loading": {rejoins, func(r *rig) { r.a.run = "a third" }, none},
		"the load was over 2 s ago":    {rejoins, func(r *rig) { r.slept.Store(int64(2 * time.Second)) }, none},
	} {
		t.Run(name, func(t *testing.T) {
			withRig(t, func(t *testing.T, r *rig) {
				r.with(func() {
					r.restart(r.a)
					r.a.isLoading = true
				})
				time.Sleep(4 * time.Second)
				require.False(t, r.knows(r.a))
				loaded := time.Now()
				r.with(func() {
					r.a.isLoading, r.a.refusals = false, test.refusals
					test.change(r)
				})
				r.until(func() bool { return r.knows(r.a) })
				load := r.Dates.LatestLoad.Load()
				if test.want == none {
					require.Nil(t, load)
					return
				}
				require.NotNil(t, load)
				require.Equal(t, test.want == evident, load.IsEvident)
				require.WithinRange(t, load.EndedAfter.Time(), loaded.Add(-2*troublePause), loaded)
			})
		})
	}
}
