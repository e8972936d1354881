# When a release is published on GitHub, this runs the gate and the release check, and then publishes both packages to npm.
# The tag is `v` and the version of package.json.
name: Release

on:
  release:
    types: [published]

permissions:
  contents: read

jobs:
  check:
    runs-on: ubuntu-latest
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        command: [.ci/run, .ci/run release]
    # Some tests mount a small disk and need Debian's packages, so they run as root in Debian.
    container:
      image: node:26-trixie
      options: --init --privileged
    steps:
      - uses: actions/checkout@v7
        with:
          # Tests build earlier releases from the history.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: ${{ matrix.command }}

  pack:
    needs: check
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - name: Compare the tag with the version
        run: test "$GITHUB_REF_NAME" = "v$(node -p 'require("./package.json").version')"
      - run: npm ci
      # Provenance needs the field `repository`. It is set after the build, so that `cairn --version` is that of the tag.
      - name: Pack both packages
        run: |
          for folder in . dist/client; do
            (cd "$folder" && npm pkg set repository.type=git "repository.url=git+$GITHUB_SERVER_URL/$GITHUB_REPOSITORY.git")
          done
          npm pack --ignore-scripts . ./dist/client
      - uses: actions/upload-artifact@v7
        with:
          name: tarballs
          path: "*.tgz"

  # Each package has a job of its own, so a failed one can be repeated alone. There is no secret: npm trusts this file by
  # its name (trusted publishing), which needs npm 11.5.1, as Node.js 26 has it.
  publish:
    needs: pack
    runs-on: ubuntu-latest
    timeout-minutes: 10
    permissions:
      id-token: write
    strategy:
      fail-fast: false
      matrix:
        package: [cairn-ledger, cairn-ledger-client]
    steps:
      - uses: actions/setup-node@v7
        with:
          node-version: 26
          check-latest: true
      - uses: actions/download-artifact@v8
        with:
          name: tarballs
      - run: npm publish "./${{ matrix.package }}-${GITHUB_REF_NAME#v}.tgz"
