name: ci
on:
  push: {branches: [main]}
  pull_request:
  schedule: [{cron: "17 4 * * 1"}] # new advisories and releases of go-redis come without a push
permissions: {contents: read}
concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }} # a push must not cancel the weekly run
  cancel-in-progress: true

jobs:
  check: # with the oldest supported Go, which the pinned linters understand
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(github.event_name == 'schedule' && '["all"]' || '["", "release"]') }}
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ matrix.part == 'all' && 360 || 60 }}
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0} # some steps compare with earlier commits
      - uses: actions/setup-go@v6
        with: {go-version: 1.27.x, check-latest: true, cache-dependency-path: "**/go.sum"}
      - uses: mamba-org/setup-micromamba@v3
        with: {init-shell: none}
      - run: sudo sysctl -ew kernel.apparmor_restrict_unprivileged_userns=0 # the tests in containers need namespaces
      - run: .ci/run ${{ matrix.part }}
        env: {CI_STRICT: "1"} # it installs what it needs with sudo, and a check that cannot run fails

  test: # the tests that need no redis-server, with the latest Go
    strategy:
      fail-fast: false
      matrix: {os: [ubuntu-24.04, windows-latest, macos-latest]}
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    steps:
      - run: git config --global core.autocrlf false # tests read the docs and compare text files
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with: {go-version: stable, cache-dependency-path: "**/go.sum"}
      - run: go test ./...
