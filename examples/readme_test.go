package examples_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/need"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/test/tempfile"
)

// readmeServers starts the README's three servers, and returns their addresses.
func readmeServers(t *testing.T) (addrs []string) {
	t.Helper()
	for _, server := range redistest.ForTest(t, 3, "--requirepass", "secret") {
		addrs = append(addrs, server.Addr())
	}
	return addrs
}

// readmeListings returns the README's listings in a language, with other text for the addresses of its servers.
func readmeListings(t *testing.T, language string, addrs ...string) (listings []string) {
	t.Helper()
	page, err := os.ReadFile("../README.md")
	require.NoError(t, err)
	var pairs []string
	for i, addr := range addrs {
		pairs = append(pairs, fmt.Sprint("127.0.0.1:", 6379+i), addr)
	}
	for _, found := range regexp.MustCompile("(?s)```"+language+"(.*?)```").FindAllStringSubmatch(string(page), -1) {
		listings = append(listings, strings.NewReplacer(pairs...).Replace(found[1]))
	}
	return listings
}

// listingWith returns the first listing that has this text.
func listingWith(t *testing.T, text string, listings []string) string {
	t.Helper()
	i := slices.IndexFunc(listings, func(listing string) bool { return strings.Contains(listing, text) })
	require.NotEqual(t, -1, i, "the README has no listing with %q", text)
	return listings[i]
}

func TestTheProgramOfTheReadmeWorksOnlyWhenItHasTheLock(t *testing.T) {
	t.Parallel()
	needGo(t)
	addr := redistest.ForTest(t, 1)[0].Addr()
	program := filepath.Join(t.TempDir(), "readme.exe")
	overlay := tempfile.Overlay(t, "main.go", listingWith(t, "package main", readmeListings(t, "go", addr)))
	run(t, "go", "build", "-buildvcs=false", "-ldflags=-s -w", overlay, "-o", program, "main.go")
	require.Contains(t, run(t, program), "one process at a time")

	locker, err := redlock.Open([]string{addr})
	require.NoError(t, err)
	defer func() { _ = locker.Close() }()
	_, err = locker.Acquire(t.Context(), "lock:orders", 20*time.Second, redlock.AutoRenew(), redlock.Wait(time.Minute))
	require.NoError(t, err)
	output := run(t, program)
	require.Contains(t, output, "still holds the lock")
	require.NotContains(t, output, "one process at a time")
}

func TestTheCommandsOfTheReadmeRunInAClone(t *testing.T) {
	long.Test(t)
	needGo(t)
	lines := regexp.MustCompile(`(?m)^go run [^#\n]*`).FindAllString(listingWith(t, "git clone", readmeListings(t, "sh")), -1)
	require.NotEmpty(t, lines)
	for _, line := range lines {
		run(t, "go", append([]string{"-C", ".."}, strings.Fields(line)[1:]...)...)
	}
}

func TestTheCommandLinesOfTheReadmeRunTheNightlyJobOnce(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the lines are for a Unix shell")
	}
	need.Program(t, "sh")
	t.Parallel()
	dir := t.TempDir()
	for _, job := range []string{"report", "post"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, job), []byte("#!/bin/sh\necho ran $0\n"), 0o700))
	}
	require.NoError(t, os.Rename(build(t, "../cmd/redlock"), filepath.Join(dir, "redlock")))
	_, lines, found := strings.Cut(listingWith(t, "go install", readmeListings(t, "sh", readmeServers(t)...)), "@latest\n")
	require.True(t, found, "the first line installs the command")

	const enter = `cd "$1" || exit; PATH=$1:$PATH` + "\n"
	script := enter + strings.Repeat(lines, 3) + "true" // three machines; the status of a held key is not 0
	output := run(t, "sh", "-c", script, "sh", dir)
	require.Equal(t, 1, strings.Count(output, "ran ./report"), output)
	require.Equal(t, 3, strings.Count(output, "ran ./post"), output)
	require.Regexp(t, "ended.*kept until", output)
}
