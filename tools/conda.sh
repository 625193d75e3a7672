#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# conda.sh FOLDER [OPTION|PACKAGE]...: installs packages of conda-forge into FOLDER. The calls on a
# machine take turns, since they share micromamba's cache.
program=$(command -v micromamba) || { echo "needs micromamba" >&2 && exit 1; }
exec flock "$program" "$program" create -y -q -c conda-forge -p "$@"
