name: ci
on:
  push: {branches: [main]}
  pull_request:
  schedule: [{cron: "17 4 * * 1"}] # new advisories come without a push
permissions: {contents: read}
concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  linux:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0} # the linter compares with the released commit
      - uses: actions/setup-go@v6
        with: {go-version-file: go.mod, cache-dependency-path: "**/go.sum"}
      - run: sudo apt-get update && sudo apt-get install -y --no-install-recommends prometheus redis-server spin
      - run: sudo systemctl disable --now prometheus redis-server # tests start their own
      - run: .ci/run

  others: # the tests that need no redis-server
    strategy:
      fail-fast: false
      matrix: {os: [windows-latest, macos-latest]}
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    env: {SIM_CONTROLS: none}
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with: {go-version-file: go.mod, cache-dependency-path: "**/go.sum"}
      - run: go test ./...

  analysis:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with: {go-version-file: go.mod, cache-dependency-path: "**/go.sum"}
      - run: scripts/analysis
