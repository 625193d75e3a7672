#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# Each fuzzer searches for half a minute. `make check` only replays the corpora.
exec make -s -j"$(nproc)" -C "$(dirname "$0")/../.." fuzz FUZZ_SECONDS=30
