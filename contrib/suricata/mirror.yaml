%YAML 1.1
---
# SPDX-License-Identifier: GPL-2.0
#
# Suricata as the IDS of dfw's rules with `mirror ids`. Enable dfw-mirror@ids.service, and end
# /etc/suricata/suricata.yaml with this line:
#
#   include: /usr/share/dfw/suricata/mirror.yaml

af-packet:
  - interface: ids0
    cluster-id: 99
    cluster-type: cluster_flow
    # The kernel would reassemble fragments without regard to their VLAN tags.
    defrag: no
    # Copies are not segmented. Without these two settings, Suricata 7 cuts them to the MTU.
    tpacket-v3: yes
    block-size: 1048576
    ring-size: 8192

# Resets for `reject` end at the mirror's device, and do not follow the host's routes.
host-mode: sniffer-only
# A VM that migrates to this host brings open connections.
stream.midstream: true
# The VLAN tag names the vport, and keeps tenants with the same addresses apart.
vlan.use-for-tracking: true
