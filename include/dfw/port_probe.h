/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_PORT_PROBE_H
#define DFW_PORT_PROBE_H

#include <dfw/types.h>

/*
 * Anybody can connect from a service's port, so ports do not prove who is the server of an adopted
 * TCP connection. If the verdict depends on that, the datapath asks the VM whether it listens:
 *
 *   1. Until there is an answer, it turns each segment of the connection into a SYN to the VM's
 *      port, from the peer's address and DFW_PORT_PROBE_SOURCE.
 *   2. It notes the VM's SYN-ACK or RST, and drops it. A SYN-ACK gets a RST.
 *   3. The retransmitted segment is decided.
 *
 * A connection waits as long as the VM cannot be asked. Only if the VM stays silent does
 * <dfw/midstream.h> decide. A VM gains nothing by lying, since the rules for the direction that it
 * claims must allow the connection.
 */
#define DFW_PORT_PROBE_SOURCE 9 /* discard */

#define DFW_MAX_PORT_PROBES	   32768
#define DFW_PORT_PROBES_PER_SECOND 1000 /* new entries of one vport */
#define DFW_PORT_PROBES_BURST	   8192

/* How long a connection waits for the answer: the shortest usual retransmission timeout. */
#define DFW_PORT_ANSWER_NS 200000000ULL
/* The age at which a probe is repeated. It exceeds the intervals of retransmissions and keepalives,
 * or each of them would become a probe. */
#define DFW_PORT_VALID_NS 600000000000ULL

/* The key of the map `port_probes`. The value is the time of the probe, with an enum
 * dfw_port_answer in its lowest bits. */
struct dfw_port_probe_key {
	struct dfw_addr address;
	__u32 slot;
	__u16 port;
	__u16 vlan;
};
DFW_ASSERT_SIZE(struct dfw_port_probe_key, 24);

enum dfw_port_answer {
	DFW_PORT_AWAITED,
	DFW_PORT_LISTENS,
	DFW_PORT_CLOSED,
	DFW_PORT_UNKNOWN,
};
#define DFW_PORT_ANSWER_MASK 3ULL

#endif
