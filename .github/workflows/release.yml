# SPDX-License-Identifier: GPL-2.0
# Tests a pushed tag, and publishes its packages, apt repository, chart and manual.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

concurrency: release

jobs:
  check-long:
    uses: ./.github/workflows/shards.yml
    with:
      goal: check-long
      shards: "[1, 2, 3, 4, 5, 6]"

  publish:
    needs: check-long
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    environment: release
    permissions:
      contents: write
    # Packages that were built on Debian 12 also install on Debian 13.
    container: debian:bookworm
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git make
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2 # for GCC 16
        with:
          init-shell: none
      - uses: azure/setup-helm@v4
      - run: make release
        env:
          TAG: ${{ github.ref_name }}
          SIGNING_KEY: ${{ secrets.SIGNING_KEY }}
      - run: make publish
        env:
          PUBLISH_TO: ${{ github.server_url }}/${{ github.repository }}
          PUBLISH_TOKEN: ${{ github.token }}
