/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_PORT_PROBE_H
#define DFW_PORT_PROBE_H

#include <dfw/types.h>

/*
 * If the ports of an adopted TCP connection do not tell its server, and the verdict depends on
 * that, the VM is asked whether it listens on its port:
 *
 *   1. The datapath sends DFW_EVENT_PORT, and drops the connection's segments meanwhile.
 *   2. dfwd sends the VM a SYN and then a RST, from the peer's address and DFW_PORT_PROBE_SOURCE.
 *   3. The datapath notes the VM's SYN-ACK or RST, and drops it.
 *
 * Without an answer, <dfw/midstream.h> decides. A VM gains nothing by lying, since the rules for
 * the direction that it claims must allow the connection.
 */
#define DFW_PORT_PROBE_SOURCE 9 /* discard */

/* The `kind` of its entry in the map `probes`. The value is the time of the probe, with an enum
 * dfw_port_answer in its lowest bits. */
#define DFW_PROBE_PORT(port) ((__u32)(port) << 16 | 0xffff)

#define DFW_PORT_ANSWER_NS 500000000ULL	  /* how long the connection waits */
#define DFW_PORT_VALID_NS  60000000000ULL /* the age at which a probe is repeated */

enum dfw_port_answer {
	DFW_PORT_AWAITED,
	DFW_PORT_LISTENS,
	DFW_PORT_CLOSED,
	DFW_PORT_UNKNOWN,
};
#define DFW_PORT_ANSWER_MASK 3ULL

#endif
