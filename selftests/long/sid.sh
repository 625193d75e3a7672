#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# long/trixie.sh with Debian unstable: its compilers and libraries are the newest.
DFW_SUITE=sid exec bash "$(dirname "$0")/trixie.sh"
