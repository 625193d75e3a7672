#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
# The follower of Proxmox VE with VLAN-aware bridges, bonds, rate=, Open vSwitch and a VRF, in a
# guest with Debian 13's kernel. That has tcx, as Proxmox VE's has.
export DFW_GUEST_KERNEL=${DFW_GUEST_KERNEL:-6.12}
exec "$(dirname "$0")/../vports/shapes61.sh" proxmox.guest
