package main

import (
	"io"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestFlagsHaveDefaults(t *testing.T) {
	c, err := parseFlags(nil, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	if c.each != time.Second || c.rounds != 3 || c.nodes != 5 || !slices.Equal(c.callers, []int{1, 64, 256}) {
		t.Errorf("defaults are %+v", c)
	}
	for _, name := range libraryNames() {
		if !c.wants(name) {
			t.Errorf("%s is left out by default", name)
		}
	}
}

func TestWaitingHasDefaultsOfItsOwn(t *testing.T) {
	for args, want := range map[string]time.Duration{"-waiting": waitingEach, "-waiting -d 1s": time.Second} {
		c, err := parseFlags(strings.Fields(args), io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		if !c.waiting || c.each != want || c.lockers != 16 || len(c.sections) != 0 {
			t.Errorf("%s gives %+v", args, c)
		}
		if p := planOf(c); p.contest != want || p.lockers != 16 {
			t.Errorf("%s plans %+v", args, p)
		}
	}
}

func TestWaitingRunsTheLibrariesThatCanWait(t *testing.T) {
	b := bench{cfg: config{waiting: true}}
	var got []string
	for _, lib := range b.libraries() {
		got = append(got, lib.name)
	}
	if !slices.Equal(got, []string{nameRedlock, nameRedsync, nameRedsyncFailFast, nameRueidislock}) {
		t.Errorf("waiting: %v", got)
	}
}

func TestOnlyPicksLibraries(t *testing.T) {
	c, err := parseFlags([]string{"-only", "redlock, redislock"}, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	if !c.wants(nameRedlock) || !c.wants(nameRedislock) || c.wants(nameRedsync) {
		t.Errorf("wants %v", c.only)
	}
}

func TestBadFlagsAreNamed(t *testing.T) {
	for args, name := range map[string]string{
		"-callers 1,x":       "-callers",
		"-callers 0":         "-callers",
		"-callers 4,4":       "-callers",
		"-only redlock,foo":  "-only",
		"-d 1ms":             "-d",
		"-pool 7":            "-pool",
		"-rounds 0":          "-rounds",
		"-nodes 0":           "-nodes",
		"-d 1s stray":        "stray",
		"-lockers 8":         "only with -waiting",
		"-sections handover": "only with -waiting",

		"-shards 3,1":           "at least 2",
		"-shards 3 -nodes 3":    "not with -shards",
		"-tls -waiting":         "not with -tls",
		"-shards 3 -only floor": "-only",

		"-every 0s":            "-every",
		"-every 1s -callers 8": "not with -every",
		"-every 1s -trials":    "not with -every",

		"-waiting -callers 1":      "-callers",
		"-waiting -lockers 1":      "-lockers",
		"-waiting -sections queue": "-sections",
		"-waiting -only redislock": "-only",
	} {
		_, err := parseFlags(strings.Fields(args), io.Discard)
		if err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: %v, want an error that names %s", args, err, name)
		}
	}
}

func TestNoFlagShowsAPassword(t *testing.T) {
	for _, flag := range []string{"-nodes ", "-nodes=", "-rtt ", "-only ", "-pool ", "-callers ", "-", ""} {
		for _, node := range []string{"redis://u:s3cret,s3cret@a", "u:s3cret@a", "redis+sentinel://a?password=s3cret"} {
			var out strings.Builder
			_, err := parseFlags(strings.Fields(flag+node), &out)
			if err == nil || strings.Contains(err.Error()+out.String(), "s3cret") {
				t.Errorf("%s%s: %v, after %q", flag, node, err, out.String())
			}
		}
	}
}

func TestPoolIsRaisedToTheCallersAndNeverBelowTheDefault(t *testing.T) {
	raised, byDefault := config{pool: poolRaised}, config{pool: poolDefault}
	if got := raised.poolSize(100_000); got != 100_000 {
		t.Errorf("raised for 100000 callers: %d", got)
	}
	if raised.poolSize(1) != byDefault.poolSize(1) || byDefault.poolSize(1) != byDefault.poolSize(100_000) {
		t.Errorf("one caller: raised %d, default %d", raised.poolSize(1), byDefault.poolSize(1))
	}
}

func TestNodesAtADistanceHaveCallersOfTheirOwn(t *testing.T) {
	c, err := parseFlags([]string{"-rtt", "1ms, 50ms"}, io.Discard)
	if err != nil || !slices.Equal(c.rtts, []time.Duration{time.Millisecond, 50 * time.Millisecond}) || !slices.Equal(c.callers, []int{1, 16, 64}) {
		t.Errorf("%+v, %v", c, err)
	}
	for _, args := range []string{"-rtt 1", "-rtt 2s", "-rtt 1ms -waiting", "-trials -rounds 3", "-trials -sections handover", "-sections tie3",
		"-maintenance -rounds 2", "-maintenance -sections tie3"} {
		if _, err := parseFlags(strings.Fields(args), io.Discard); err == nil {
			t.Errorf("%s is accepted", args)
		}
	}
}
