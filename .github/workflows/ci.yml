name: ci
on:
  push: {branches: [main]}
  pull_request:
  schedule: [{cron: "17 4 * * 1"}] # new advisories and releases of go-redis come without a push
permissions: {contents: read}
concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  check: # with the oldest supported Go, which the pinned linters understand
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0} # some steps compare with the released commits
      - uses: actions/setup-go@v6
        with: {go-version: 1.26.x, check-latest: true, cache-dependency-path: "**/go.sum"}
      - run: sudo apt-get update && sudo apt-get install -y --no-install-recommends prometheus redis-server spin
      - run: sudo systemctl disable --now prometheus redis-server # tests start their own
      - run: .ci/run ${{ github.event_name == 'schedule' && 'all' || '' }}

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
