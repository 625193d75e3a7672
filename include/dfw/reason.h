/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_REASON_H
#define DFW_REASON_H

#include <dfw/types.h>

#define DFW_ADDRESS_ADVICE                                                                         \
	"if the vport does not learn, and the guest may use the address: `dfwctl vport set VPORT " \
	"--ip +ADDR`, or --shared-ip at each VM if it fails over"

/* Every verdict of the datapath: X(enumerator, counter field as bpftool shows it, name on the
 * command line and in JSON, meaning, advice for the operator). Within `..`, ops/trace/advice.c
 * replaces VPORT, MAC, ADDR, VLAN, TYPE (the EtherType) and RULE (one that would allow the packet)
 * by a packet's values. `passed` is first; all others are drops. Append only: the order is the
 * layout of the counters' map. */
#define DFW_REASONS(X)                                                                             \
	X(PASSED, passed, "passed", "forwarded", "no action is needed: the packet was forwarded")  \
	X(NO_VPORT, no_vport, "no-vport", "the device belongs to no vport",                        \
	  "add a vport for the device; no action is needed if the device has just left its vport") \
	X(NOT_READY, not_ready, "not-ready", "the vport has no active policy yet",                 \
	  "apply a policy; `dfwctl status` tells why none is active")                              \
	X(RULE, rule, "rule", "dropped by a rule",                                                 \
	  "look at the rule in `dfwctl rules VPORT`; put an allow rule before it if the packet "   \
	  "is wanted")                                                                             \
	X(DEFAULT, default_, "default", "no rule allows it",                                       \
	  "if the packet is wanted, add a rule such as `RULE`, or find out why the intended rule " \
	  "did not match: `dfwctl rules VPORT`")                                                   \
	X(REJECTED, rejected, "rejected", "rejected by a rule",                                    \
	  "look at the rule in `dfwctl rules VPORT`; the sender got a TCP reset or ICMP error")    \
	X(REJECT_LIMIT, reject_limit, "reject-limit",                                              \
	  "rejected silently: responses are rate limited",                                         \
	  "no action is needed: the policy refuses the packet; only the answer to the sender was " \
	  "left out")                                                                              \
	X(REJECT_SILENT, reject_silent, "reject-silent",                                           \
	  "rejected silently: RFCs forbid a response, or a new vport's names are being looked up", \
	  "no action is needed: the policy refuses the packet; only the answer to the sender was " \
	  "left out")                                                                              \
	X(TRUNCATED, truncated, "truncated", "the frame ends within a header",                     \
	  "look for a broken driver or offload at the sender; no working stack sends this")        \
	X(ETHERTYPE, ethertype, "ethertype", "an EtherType that rules do not decide",              \
	  "if the guest needs it, put `ethertype TYPE` into the vport's profile")                  \
	X(LLC, llc, "llc", "an 802.3 length instead of an EtherType (LLC, SNAP)",                  \
	  "no action is needed for spanning tree; a profile with `ethertype llc` lets such "       \
	  "frames pass")                                                                           \
	X(VLAN, vlan, "vlan", "a VLAN tag that the vport does not own",                            \
	  "if the guest may use the VLAN: `dfwctl vport set VPORT --vlan +VLAN`")                  \
	X(SOURCE_MAC, source_mac, "source-mac", "the VM sends from a MAC that is not its own",     \
	  "if the guest may use the MAC: `dfwctl vport set VPORT --mac +MAC`")                     \
	X(DESTINATION_MAC, destination_mac, "destination-mac", "a frame for another station",      \
	  "no action is needed if this is rare: a bridge floods frames for unknown receivers")     \
	X(OWN_MAC, own_mac, "own-mac", "another machine sends from the VM's MAC",                  \
	  "look for a second machine with the MAC `MAC`, or for a loop in the network; a bridge "  \
	  "port in hairpin mode returns the VM's own broadcasts, which is harmless")               \
	X(SOURCE_ADDRESS, source_address, "source-address",                                        \
	  "the VM sends from an address that is not its own",                                      \
	  "a router needs a profile with guard-address off; " DFW_ADDRESS_ADVICE)                  \
	X(OWN_ADDRESS, own_address, "own-address", "another machine sends from the VM's address",  \
	  "look for a second machine with the address `ADDR`; its MAC is `MAC`")                   \
	X(MARTIAN, martian, "martian",                                                             \
	  "an address that is not valid in this place (loopback, multicast source, ...)",          \
	  "look at the sender's routes and addresses: no network forwards this")                   \
	X(LAND, land, "land", "source and destination are the same",                               \
	  "no action is needed: this is an old attack, and no working stack sends such packets")   \
	X(ARP, arp, "arp", "malformed ARP or RARP, or of a kind that is not allowed",              \
	  "look at the sender: no working stack sends this")                                       \
	X(ARP_SPOOF, arp_spoof, "arp-spoof", "ARP that claims another machine's address or MAC",   \
	  DFW_ADDRESS_ADVICE)                                                                      \
	X(ND, nd, "nd", "neighbour discovery: malformed, or not allowed",                          \
	  "look at the sender: the message may come from another link")                            \
	X(ND_SPOOF, nd_spoof, "nd-spoof",                                                          \
	  "neighbour discovery with an address or MAC that its sender may not use",                \
	  DFW_ADDRESS_ADVICE)                                                                      \
	X(ROUTER_ADVERTISEMENT, router_advertisement, "router-advertisement",                      \
	  "a router's message from a VM",                                                          \
	  "use a profile with `guard-ra off` if this guest is a router")                           \
	X(DHCP_SERVER, dhcp_server, "dhcp-server", "a DHCP server's message from a VM",            \
	  "use a profile with `guard-dhcp off` if this guest is a DHCP server")                    \
	X(IP_HEADER, ip_header, "ip-header", "the IP version or header length is wrong",           \
	  "look at the sender: no working stack sends this")                                       \
	X(IP_LENGTH, ip_length, "ip-length", "the IP length does not fit the frame",               \
	  "look for a broken driver or offload at the sender")                                     \
	X(IP_CHECKSUM, ip_checksum, "ip-checksum", "wrong IPv4 header checksum",                   \
	  "look for a broken driver or offload at the sender")                                     \
	X(IP_OPTION, ip_option, "ip-option", "IPv4 options that the profile forbids",              \
	  "use a profile with `ip-options on` if the guest needs them")                            \
	X(EXTENSION, extension, "extension",                                                       \
	  "IPv6 extension headers out of order, too many, or forbidden",                           \
	  "look at the sender: few programs send such headers, and routers drop them, too")        \
	X(PROTOCOL, protocol, "protocol", "an IP protocol that cannot be decided",                 \
	  "look at the sender: no rule can allow this protocol")                                   \
	X(FRAGMENT, fragment, "fragment",                                                          \
	  "a malformed fragment: a tiny first one, a wrong length, beyond 64 kB, or a SYN on a "   \
	  "live flow",                                                                             \
	  "look at the sender; lower its MTU so that it need not fragment")                        \
	X(FRAGMENT_ORPHAN, fragment_orphan, "fragment-orphan",                                     \
	  "a later fragment whose first fragment was not seen or not allowed",                     \
	  "no action is needed if this is rare: the first fragment was lost or dropped; if it "    \
	  "was dropped, look at the reason for that drop")                                         \
	X(FRAGMENT_OVERLAP, fragment_overlap, "fragment-overlap", "fragments that overlap",        \
	  "look at the sender: evasion tools send this, but no working stack does")                \
	X(L4_HEADER, l4_header, "l4-header",                                                       \
	  "the transport header is truncated or its length is wrong",                              \
	  "look at the sender: no working stack sends this")                                       \
	X(L4_CHECKSUM, l4_checksum, "l4-checksum", "wrong transport checksum",                     \
	  "look for a broken driver or offload at the sender: try `ethtool -K DEVICE tx off`")     \
	X(PORT_ZERO, port_zero, "port-zero", "port 0 where it is reserved",                        \
	  "look at the sender: scanners send this")                                                \
	X(TCP_FLAGS, tcp_flags, "tcp-flags", "an impossible combination of TCP flags",             \
	  "look at the sender: scanners send this")                                                \
	X(TCP_NO_FLOW, tcp_no_flow, "tcp-no-flow",                                                 \
	  "TCP that opens no connection and belongs to none",                                      \
	  "no action is needed if this is rare: the connection had ended; otherwise look for "     \
	  "packets that bypass the vport")                                                         \
	X(TCP_WINDOW, tcp_window, "tcp-window", "a TCP segment outside the window",                \
	  "look for packets of the connection that bypass the vport")                              \
	X(TCP_ACK, tcp_ack, "tcp-ack",                                                             \
	  "a TCP acknowledgement of data that was never sent, or far too old",                     \
	  "look for packets of the connection that bypass the vport")                              \
	X(TCP_RST, tcp_rst, "tcp-rst", "a RST outside of its receiver's window",                   \
	  "no action is needed if this is rare; many such drops indicate an attack on the "        \
	  "connection")                                                                            \
	X(TCP_STATE, tcp_state, "tcp-state", "a TCP segment that the connection's state forbids",  \
	  "no action is needed if this is rare: a packet overtook another")                        \
	X(SCTP_CHUNK, sctp_chunk, "sctp-chunk", "malformed or forbidden SCTP chunks",              \
	  "look at the sender: no working stack sends this")                                       \
	X(SCTP_NO_FLOW, sctp_no_flow, "sctp-no-flow",                                              \
	  "SCTP that opens no association and belongs to none",                                    \
	  "no action is needed if this is rare: the association had ended")                        \
	X(SCTP_TAG, sctp_tag, "sctp-tag", "a wrong SCTP verification tag",                         \
	  "no action is needed if this is rare; many such drops indicate an attack on the "        \
	  "association")                                                                           \
	X(ICMP_TYPE, icmp_type, "icmp-type", "an ICMP message that is never forwarded",            \
	  "no action is needed: such messages are obsolete")                                       \
	X(ICMP_NO_FLOW, icmp_no_flow, "icmp-no-flow", "an ICMP reply without a request",           \
	  "no action is needed if this is rare: the answer came late")                             \
	X(ICMP_ERROR, icmp_error, "icmp-error",                                                    \
	  "an ICMP error that quotes no live flow, or quotes it wrongly",                          \
	  "no action is needed if this is rare: the flow had ended")                               \
	X(FLOW_KILLED, flow_killed, "flow-killed",                                                 \
	  "the flow was stopped by a policy change or by the operator",                            \
	  "no action is needed: the two ends begin a new flow if the policy allows one")           \
	X(FLOW_LIMIT, flow_limit, "flow-limit", "the vport's quota of flows is full",              \
	  "look at the vport's flows for a scan; raise `max-flows` in its profile if the load is " \
	  "wanted")                                                                                \
	X(FLOW_MEMORY, flow_memory, "flow-memory", "the kernel had no memory for a flow",          \
	  "check whether the host, or a cgroup that contains dfwd, is short of memory")            \
	X(FLOW_BUSY, flow_busy, "flow-busy", "another CPU held the flow for too long",             \
	  "report this if it happens often: the host's processors are overloaded")                 \
	X(RATE_LIMIT, rate_limit, "rate-limit",                                                    \
	  "the vport has reached its limit of new flows a second",                                 \
	  "look at the vport's flows for a scan; raise `new-per-second` in its profile if the "    \
	  "load is wanted")                                                                        \
	X(RULE_LIMIT, rule_limit, "rule-limit", "the rule has reached its limit of flows",         \
	  "raise `limit` in the rule if the load is wanted")                                       \
	X(SOURCE_LIMIT, source_limit, "source-limit",                                              \
	  "one source has reached the rule's limit of flows",                                      \
	  "raise `limit` in the rule if the load of this source is wanted")                        \
	X(SYN_CHALLENGE, syn_challenge, "syn-challenge",                                           \
	  "a SYN during a flood: the sender got a challenge, to prove that it exists",             \
	  "no action is needed: real senders answer and get through")                              \
	X(SYN_PROVEN, syn_proven, "syn-proven",                                                    \
	  "the answer to a SYN challenge: its sender's next SYN passes",                           \
	  "no action is needed: the sender's next SYN passes")                                     \
	X(INTERNAL, internal, "internal",                                                          \
	  "a map of the datapath is missing: a bug, or somebody removed it",                       \
	  "restart dfwd, and report the fault")                                                    \
	X(MOVING, moving, "moving", "the vport is migrating, or has arrived before its rules",     \
	  "no action is needed: the vport becomes active when the migration ends; `dfwctl "        \
	  "status` lists stuck migrations")                                                        \
	X(NO_SERVER_NAME, no_server_name, "no-server-name",                                        \
	  "a rule asks for the server's name, and the connection has shown none",                  \
	  "give the client the host name, or allow it by a rule without `server-name`; a "         \
	  "connection that is older than the rule must be opened again")                           \
	X(OTHER_SERVER_NAME, other_server_name, "other-server-name",                               \
	  "the server's name is not the rule's, or DNS gave the VM another address for it",        \
	  "if the name is wanted, add it to the rule's group; the VM must resolve it by plain "    \
	  "DNS")                                                                                   \
	X(HELLO_SEGMENT, hello_segment, "hello-segment",                                           \
	  "a segment that could hide the server's name: out of order, changed, urgent, "           \
	  "fragmented, or data in a SYN",                                                          \
	  "no action is needed if this is rare: the sender repeats the segment")                   \
	X(DNS_NAME, dns_name, "dns-name",                                                          \
	  "a DNS query for a name that no rule of the vport allows",                               \
	  "add the name to an `allow` rule if the VM needs it; `dfwctl drops` shows the name")     \
	X(DNS_UNREADABLE, dns_unreadable, "dns-unreadable",                                        \
	  "a packet to port 53 that is not a plain DNS query, under `guard-dns`",                  \
	  "look at the VM: it may try to send data past the guard; give `dfwctl trace` a name "    \
	  "with --query")                                                                          \
	X(OFFLOAD, offload, "offload",                                                             \
	  "checksum or segmentation offload that does not match the packet's headers",             \
	  "look at the sender: its driver is broken, or it tries to have the packet changed "      \
	  "behind the firewall; `ethtool -K DEVICE tx off` in the guest avoids a driver's fault")  \
	X(DNS_SEGMENT, dns_segment, "dns-segment",                                                 \
	  "a segment of DNS over TCP that cannot be read: it is out of order, or dfw has missed "  \
	  "a part of its connection",                                                              \
	  "no action is needed if this is rare: the sender repeats it, or connects again")         \
	X(INSPECTOR_DOWN, inspector_down, "inspector-down",                                        \
	  "the rule's inspector is missing, silent or full, and the rule fails closed",            \
	  "start the inspector; `dfwctl status` on the vport's host shows its state")              \
	X(INSPECTOR_BUSY, inspector_busy, "inspector-busy",                                        \
	  "the vport has too many packets, new flows or fragments at the inspector, or too much "  \
	  "data in its memory",                                                                    \
	  "no action is needed if this is rare: the sender slows down; `first 1M` in the rule "    \
	  "relieves the inspector, and a `limit` above 2000/second lifts the vport's quota")       \
	X(FOR_OTHERS, for_others, "for-others",                                                    \
	  "a neighbour's DHCP, IGMP, MLD, ND or RARP message that is meant for other machines",    \
	  "no action is needed, unless the VM is a DHCP server, which needs `guard-dhcp off`, "    \
	  "or a router, which needs `guard-ra off`")                                               \
	X(ADDRESS_PENDING, address_pending, "address-pending",                                     \
	  "the VM's address is still being learned, or other hosts may not know it yet",           \
	  "no action is needed if this ends within seconds; a router needs a profile with "        \
	  "`guard-address off`")                                                                   \
	X(ADOPTING, adopting, "adopting",                                                          \
	  "the VM is being asked whether it is the server of a connection older than its vport",   \
	  "no action is needed: the segment is sent again, and the rules then decide")

enum dfw_reason {
#define DFW_REASON_ENUM(symbol, field, name, help, advice) DFW_REASON_##symbol,
	DFW_REASONS(DFW_REASON_ENUM)
#undef DFW_REASON_ENUM
		DFW_REASON_COUNT
};

#define DFW_REASON_CAPACITY 80
DFW_ASSERT_FITS(DFW_REASON_COUNT + 2, DFW_REASON_CAPACITY);

struct dfw_reason_counter {
	__u64 packets; /* a GSO frame counts as its number of segments */
	__u64 bytes;   /* IP bytes, link-layer headers not counted */
};

/* One per direction and CPU in a vport's `counters` map; in = [DFW_IN], out = [DFW_OUT]. */
struct dfw_direction_counters {
#define DFW_REASON_FIELD(symbol, field, name, help, advice) struct dfw_reason_counter field;
	DFW_REASONS(DFW_REASON_FIELD)
#undef DFW_REASON_FIELD
	struct dfw_reason_counter reserved[DFW_REASON_CAPACITY - DFW_REASON_COUNT - 2];
	/* Only for DFW_IN: the rate limit of the vport's packet events on this CPU. */
	struct {
		__u64 bucket_ns;
		__u64 suppressed; /* since the last event */
	} events;
	/* Counts new flows. It is padded to the size of the other counters, so that the map's value
	 * can be read as an array. */
	struct {
		__u64 flows; /* flows initiated in this direction */
		__u64 zero;
	} begun;
};
DFW_ASSERT_SIZE(struct dfw_direction_counters, DFW_REASON_CAPACITY * 16);

#endif
