#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# netns/kernels.sh with packets on Linux 6.1, and with Linux 7.0 and 7.3.
DFW_LONG=1 exec bash "$(dirname "$0")/../netns/kernels.sh"
