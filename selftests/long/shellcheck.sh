#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The whole check of the scripts. In `make check` it does not read the files that they source.
exec "$(dirname "$0")/../../tools/lint.sh" shell
