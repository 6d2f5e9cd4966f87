name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: write

jobs:
  test:
    uses: ./.github/workflows/pull-request.yml
  more:
    name: make ${{ matrix.target }}
    runs-on: ubuntu-latest
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        target: [test-release, platforms]
    container:
      image: golang:1.27-bookworm
      options: --privileged --init
    env:
      GOTOOLCHAIN: auto
      HA_REQUIRE: all
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the tests build the previous release
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Allow user namespaces, which Ubuntu's runners restrict
        run: |
          setting=/proc/sys/kernel/apparmor_restrict_unprivileged_userns
          [ ! -e $setting ] || echo 0 >$setting
      - run: apt-get -qq update && make ${{ matrix.target }}
  release:
    needs: [test, more]
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version-file: go.mod
      - run: make vuln packages VERSION="$GITHUB_REF_NAME"
      - run: gh release create "$GITHUB_REF_NAME" --draft --notes-file CHANGELOG.md dist/keepmesh[-_]* dist/SHA256SUMS
        env:
          GH_TOKEN: ${{ github.token }}
