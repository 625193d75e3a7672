# SPDX-License-Identifier: GPL-2.0
# Runs one tier of selftests/table, with a machine for each shard.
name: shards

on:
  workflow_call:
    inputs:
      goal:
        description: The goal of make
        type: string
        required: true
      shards:
        description: The numbers from 1 to N, as a JSON array
        type: string
        required: true

permissions:
  contents: read

jobs:
  shard:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    strategy:
      fail-fast: false
      matrix:
        shard: ${{ fromJSON(inputs.shards) }}
    # The test bed needs packages that were built on Debian. Its machines are overlays in /tmp,
    # which therefore must not be on the container's own overlay.
    container:
      image: debian:bookworm
      options: --privileged --init --cgroupns host --shm-size 4g
      volumes:
        - /tmp
        - /lib/modules:/lib/modules:ro
    steps:
      - run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates git kmod make zstd
          modprobe br_netfilter
          git config --global safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the tests of upgrades build the previous release
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2 # for GCC 16
        with:
          init-shell: none
      - if: inputs.goal == 'check-long'
        uses: actions/setup-node@v4
        with:
          node-version: 26
      # Without privileges, `make check` would leave out the tests with real packets, and succeed.
      - run: tools/privileges.sh
      - run: make ${{ inputs.goal }} ARGS="--shard ${{ matrix.shard }}/${{ strategy.job-total }}"
        env:
          WERROR: 1
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: results-${{ inputs.goal }}-${{ matrix.shard }}
          path: build/results
