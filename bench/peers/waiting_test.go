package main

import (
	"strings"
	"testing"
	"time"

	"github.com/redlock-go/redlock/internal/test/redistest"
)

var shortPlan = plan{
	handOver: handOverPlan{
		pairs: 1, ours: 2, theirs: 1, box: 2 * time.Second, waited: 20 * time.Millisecond, spread: 10 * time.Millisecond,
	},
	contest: 200 * time.Millisecond,
	lockers: 3,
}

func TestEverySectionMeasuresEveryLibraryOnRealServers(t *testing.T) {
	out := ran(t, "-waiting -rounds 1")
	handOver, rest, _ := strings.Cut(out, "Contention:")
	contention, distant, _ := strings.Cut(rest, "Distant node:")
	mustContain(t, handOver, "Hand-over:")
	mustContain(t, distant, "| redlock, marked ")
	for _, table := range []string{handOver, contention, distant} {
		mustContain(t, table, "| redlock ", "| redsync ", "| redsync-failfast ", "| rueidislock ")
	}
}

func TestSectionsCanBePicked(t *testing.T) {
	got := ran(t, "-waiting -rounds 1 -only redlock -sections contention")
	if !strings.Contains(got, "Contention:") || strings.Contains(got, "Hand-over:") {
		t.Errorf("got\n%s", got)
	}
}

func TestWaitOfOursHasNoLimitButCtx(t *testing.T) {
	const byDefault = 750 * time.Millisecond // the wait limit of Acquire where ctx has no deadline
	servers := redistest.ForTest(t, 1)
	s, err := openRedlock(t.Context(), redistest.URLs(servers), 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = s.close() }()
	first, err := s.acquire(t.Context(), "key")
	if err != nil {
		t.Fatal(err)
	}
	time.AfterFunc(byDefault+250*time.Millisecond, func() { _ = first.Release(t.Context()) })
	if _, err := s.(waiter).wait(t.Context(), "key"); err != nil {
		t.Error(err)
	}
}

func TestOnlyOurOwnBrokenPromisesFailTheRun(t *testing.T) {
	b := bench{}
	b.mustBeZero(library{name: nameRedsync}, "contention", "violations", 1)
	b.mustBeZero(library{name: nameRedlock}, "contention", "violations", 0)
	if len(b.broken) != 0 {
		t.Errorf("broken: %v", b.broken)
	}
	b.mustBeZero(library{name: nameRedlock}, "contention", "violations", 2)
	if len(b.broken) != 1 || b.broken[0].Error() != "contention: redlock: 2 violations, must be none" {
		t.Errorf("broken: %v", b.broken)
	}
}
