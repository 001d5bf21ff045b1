package main

import (
	"encoding/json"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestOverloadCountsRefusedKeysAndLostLocks(t *testing.T) {
	for name, c := range map[string]struct {
		plot          plot
		refused, lost string
	}{
		"no fault":                   {plot{}, "0 % of 20", "0 of 20"},
		"an outage":                  {plot{down: interval{2500, 7500}}, "25 % of 20", "0 of 20"},
		"late grants are not faults": {plot{slow: interval{500, 1e6}}, "0 % of 20", "0 of 20"},
		"renewals are refused":       {plot{unrenewable: interval{500, 1e6}}, "0 % of 20", "20 of 20"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &stage{ctx: t.Context(), tb: t, begin: time.Now()}
				handlers := []*handler{s.newHandler(c.plot.entrant())}
				requests, sender := io.Pipe()
				go func() {
					defer func() { _ = sender.Close() }()
					for range 20 {
						time.Sleep(time.Second)
						_ = json.NewEncoder(sender).Encode(time.Now())
					}
				}()
				got := s.overloadResult(handlers, handleRequests(t.Context(), requests, handlers)).Rows
				if len(got) != 1 || !slices.Equal(got[0][2:4], []string{c.refused, c.lost}) {
					t.Errorf("got %q, want %s refused and %s lost", got, c.refused, c.lost)
				}
			})
		})
	}
}

func TestOverloadHasNoMedianWithoutAGrant(t *testing.T) {
	if got := formatMedian(nil); got != "none" {
		t.Errorf("got %q", got)
	}
}

func TestOverloadedClientWaitsForAProcessor(t *testing.T) {
	out := outputOf(t, "-overload -sections three -d 1s")
	mustContain(t, out, "GOMAXPROCS=1", " three servers |", " redsync |")
	mustStandApart(t, out)
	if cellsOf(out, "server") != nil {
		t.Errorf("a section ran that was not selected:\n%s", out)
	}
	cells := cellsOf(out, "three")
	wait, err := time.ParseDuration(strings.ReplaceAll(cells[len(cells)-1], " ", ""))
	if least := busyGoroutines * busySlice / 2; err != nil || wait < least {
		t.Errorf("a request must wait for at least %v: %q, %v", least, cells, err)
	}
}
