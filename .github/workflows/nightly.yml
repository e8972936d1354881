name: Nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  nightly:
    runs-on: ubuntu-latest
    # A job may take six hours, so each part is one.
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        part: [raft, vsr, bft, mutations, searches, tests, soaks, everything]
    # Some tests and soaks mount a small disk or make network namespaces, so they run as root in Debian.
    container:
      image: node:26-trixie
      options: --init --privileged
    steps:
      - uses: actions/checkout@v7
        with:
          # A test builds the previous release from the history.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/nightly ${{ matrix.part }}
