# SPDX-License-Identifier: GPL-2.0
# `make check` and the packages for each change. `make check-long` each night and on request.
name: tests

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  check:
    uses: ./.github/workflows/shards.yml
    with:
      goal: check
      shards: "[1, 2]"

  check-long:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    uses: ./.github/workflows/shards.yml
    with:
      goal: check-long
      shards: "[1, 2, 3, 4, 5, 6]"

  packages:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    strategy:
      matrix:
        suite: [bookworm, trixie]
    container: debian:${{ matrix.suite }}
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git make
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2 # for GCC 16
        with:
          init-shell: none
      - run: make deb
      - uses: actions/upload-artifact@v4
        with:
          name: packages-${{ matrix.suite }}
          path: build/deb/*.deb
          if-no-files-found: error
