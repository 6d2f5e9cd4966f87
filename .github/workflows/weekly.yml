name: Weekly

on:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    name: ${{ matrix.command }}
    runs-on: ubuntu-latest
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        command:
          - make test-release
          - make recipes
          - make soak SOAK=2m SOAK_PARTS="soak-simulations properties"
          - make soak SOAK=2m SOAK_PARTS=soak-labs
          - make vuln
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
      - run: apt-get -qq update && ${{ matrix.command }}
