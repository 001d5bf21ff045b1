# `make check` is for each change. CI runs .ci/run, which takes much longer.

FUZZTIME ?= 30s
BENCH    ?= -spawn 5 -c 64 -d 10s
PEERS    ?=
SEEDS    ?= 10000
FOR      ?= 10m

# With these flags, all checkouts and .ci/run share Go's cache. -count=1 keeps that cache from standing in for a test.
export GOFLAGS := $(shell go env GOFLAGS) -trimpath -count=1 -vet=off -gcflags=all=-dwarf=false

.PHONY: check lint test race contrib windows fuzz bench peers sim controls soak model

check: lint test race

# gofmt, and go vet for this system, Windows and macOS.
lint:
	@.ci/run lint

# Tests that need redis-server are skipped where there is none.
test:
	go test ./...

# The race detector on the core of the library. `.ci/run race` has all packages.
race:
	go test -race . ./redlocktest ./internal/lock/... ./internal/transport/...

# All tests of the adapters, also the long ones, on real servers.
contrib:
	@.ci/run contrib_long

# All tests as Windows programs, under wine, on real servers of this machine.
windows:
	@scripts/test-windows

# Every fuzz test of the module, one after the other, FUZZTIME each.
fuzz:
	@set -e; go list ./... | while read -r package; do \
		for name in $$(go test -list '^Fuzz' "$$package" | grep '^Fuzz' || true); do \
			echo "== $$name in $$package"; \
			go test -run '^$$' -fuzz "^$$name\$$" -fuzztime $(FUZZTIME) "$$package" </dev/null; \
		done; \
	done

# The benchmark tool; BENCH holds its flags.
bench:
	go run ./bench $(BENCH)

# The comparison with other libraries; PEERS holds its flags.
peers:
	cd bench/peers && go run . $(PEERS)

# The simulator, over many seeds.
sim:
	SIM_SEEDS=$(SEEDS) go test -timeout 0 -v -run '^TestSeeds$$' ./internal/test/sim

# All negative controls of the simulator.
controls:
	@.ci/run controls

# The models of the protocol, with more restarts and finer ticks than in CI.
model:
	@model/check large

# Workers and faults on five real servers, for long.
soak:
	SOAK_FOR=$(FOR) REDLOCK_REQUIRE_SERVERS=1 go test -timeout 0 -v -run '^TestSoak$$' ./internal/test/e2e
