#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# dfw takes the place of pve-firewall on the test bed, and gives it back.
# shellcheck source=selftests/support/lib.sh disable=SC2015,SC2119,SC2317
. "$(dirname "$0")/../support/lib.sh"
# shellcheck source=selftests/support/nspawn/bed.sh
. "$HERE/support/nspawn/bed.sh"
# shellcheck source=selftests/support/nspawn/proxmox.sh
. "$HERE/support/nspawn/proxmox.sh"
pve_up

scenario "a guest migrates between nodes with pve-firewall" qm_migrate db1 c
scenario "a node is set up" pve_setup a
