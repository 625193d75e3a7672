# SPDX-License-Identifier: GPL-2.0
namespace: dfw
name: firewall
version: 1.0.0
readme: README.md
authors:
  - The dfw authors
description: The policy, vports and groups of dfw, the distributed firewall for VMs
license:
  - GPL-2.0-only
