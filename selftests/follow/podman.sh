#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# dfw-follow with the real Podman of Debian 13.
exec "$(dirname "$0")/docker.sh" podman
