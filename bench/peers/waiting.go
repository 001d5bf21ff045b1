package main

import (
	"context"
	"fmt"
	"time"
)

// waitingEach is the default of -d with -waiting. A wait can take seconds, and the longest of several is of interest.
const waitingEach = 6 * time.Second

// Names of sections as they stand in -sections.
const (
	sectionHandOver   = "handover"
	sectionContention = "contention"
	sectionDistant    = "distant"
)

// A section of -waiting is one question, with a table of its own.
type section struct {
	name string
	run  func(b *bench, ctx context.Context) error
}

func sections() []section {
	return []section{
		{sectionHandOver, (*bench).runHandOver},
		{sectionContention, (*bench).runContention},
		{sectionDistant, (*bench).runDistantNode},
	}
}

func sectionNames() []string { return mapped(sections(), func(s section) string { return s.name }) }

// A plan says how much of everything a run with -waiting does. Tests make it small.
type plan struct {
	handOver handOverPlan
	contest  time.Duration // contention, and all turns of a distant node together
	lockers  int           // contention
}

func planOf(c config) plan {
	return plan{
		handOver: handOverPlan{
			pairs: 4, ours: 100, theirs: 40, box: 20 * time.Second,
			waited: 300 * time.Millisecond, spread: 150 * time.Millisecond,
		},
		contest: c.each,
		lockers: c.lockers,
	}
}

// runWaiting runs the wanted sections.
func (b *bench) runWaiting(ctx context.Context) error {
	for _, s := range sections() {
		if !b.cfg.wantsSection(s.name) {
			continue
		}
		if err := s.run(b, ctx); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	return nil
}

// mustBeZero notes a broken promise of this library. The tables show those of others.
func (b *bench) mustBeZero(lib library, section, what string, n int) {
	if lib.name == nameRedlock && n > 0 {
		b.broken = append(b.broken, fmt.Errorf("%s: %s: %d %s, must be none", section, lib.name, n, what))
	}
}
