#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# fuzz.sh [SECONDS]: each fuzzer searches for that long, one after the other. The tests of the kind
# fuzz only replay the corpora.
exec make -s -C "$(dirname "$0")/../.." fuzz FUZZ_SECONDS="${1:-5}"
