name: Test

on:
  pull_request:
  push:
    branches: [main]
  workflow_call: # for a release

permissions:
  contents: read

jobs:
  test:
    name: ${{ matrix.command }}
    runs-on: ubuntu-latest
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        command:
          - .ci/foreign make test
          - make check
          - make test-full PARTS="slow race kernel"
          - make test-full PARTS=labs
          - make test-full PARTS=idle
          - make test-full PARTS=race-packages
    # The tests compare keepmesh with Debian 12's keepalived, and create namespaces.
    container:
      image: golang:1.27-bookworm
      options: --privileged --init
    env:
      GOTOOLCHAIN: auto
      HA_REQUIRE: all
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the upgrade tests build the previous release
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Allow user namespaces, which Ubuntu's runners restrict
        run: |
          setting=/proc/sys/kernel/apparmor_restrict_unprivileged_userns
          [ ! -e $setting ] || echo 0 >$setting
      - run: ${{ matrix.command }}
