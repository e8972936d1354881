# The gate for each change.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        shard: [checks, unit, sweeps, sim, io, built]
    # Some tests mount a small disk and need Debian's packages, so they run as root in Debian.
    container:
      image: node:26-trixie
      options: --init --privileged
    steps:
      - uses: actions/checkout@v7
        with:
          # A test builds the previous release from the history.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run ${{ matrix.shard }}

  # The commands that a developer uses. On Linux, the release check runs the same test.
  portable:
    strategy:
      fail-fast: false
      matrix:
        os: [windows-latest, macos-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: npm ci
      - run: npx vitest run test/e2e/package/portable.test.ts
      - run: node bin/cairn.js new ../desk
      - run: npm test --prefix ../desk
      - run: npm run typecheck --prefix ../desk
