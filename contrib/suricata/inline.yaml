%YAML 1.1
---
# SPDX-License-Identifier: GPL-2.0
#
# Suricata as the IPS of dfw's rules with `inspect ips`. Enable dfw-inspector@ips.service, and end
# /etc/suricata/suricata.yaml with this line:
#
#   include: /usr/share/dfw/suricata/inline.yaml

af-packet:
  - interface: ips0
    copy-iface: ips1
    cluster-id: 98
  - interface: ips1
    copy-iface: ips0
    cluster-id: 97
  - interface: default
    copy-mode: ips
    cluster-type: cluster_flow
    # A datagram that the kernel has reassembled is too large to be sent on.
    defrag: no
    # dfw lets each vport queue 1,024 packets, and learns from its probes how many have left the
    # queue. That needs one queue for each device, with room for several vports.
    threads: 1
    ring-size: 8192

# Resets for `reject` leave by the packet's own device, and not by the host's routes.
host-mode: sniffer-only

# dfw lets a vport begin 2,000 inspected flows a second, and Suricata keeps a flow for up to ten
# minutes. That is 1.3 million flows, and these limits hold twice as many. The memory is taken only
# when it is needed.
flow.memcap: 1gb
flow.hash-size: 262144
stream.memcap: 1gb
# A vport may send as many fragments, which are kept for a minute.
defrag.max-frags: 500000
defrag.memcap: 128mb

# dfw lets Suricata hold 2 GiB of one vport's TCP data. A connection between two VMs of a host is
# held twice.
stream.reassembly.memcap: 5gb
# dfw's accounting depends on these four, so do not raise them. Suricata frees a stream's buffer at
# this depth, which a download under `first 1M` must reach although its request counts, too.
stream.reassembly.depth: 1000kb
app-layer.protocols.smb.stream-depth: 1000kb
flow-timeouts.tcp.established: 600
flow-timeouts.tcp.closed: 10
# dfw cannot count the connections inside a guest's tunnel, and they lack the tags that keep tenants
# apart. Signatures still match the tunnel's payload.
decoder.vxlan.enabled: false
decoder.geneve.enabled: false
decoder.teredo.enabled: false

# Otherwise open connections hang after a migration, and after a restart of Suricata.
stream.midstream: true
# The outer VLAN tag names the vport, and the inner one tells a connection from an earlier one with
# the same ports.
vlan.use-for-tracking: true
# The two directions of a connection arrive on different devices.
livedev.use-for-tracking: false
