/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_EXPORT_EXPORTED_FLOW_H
#define DFW_EXPORT_EXPORTED_FLOW_H

#include <stdint.h>

#include "libdfw/pins/event_records.h"

#include <dfw/flow.h>

/* A packet or an interval of a flow, for the exporters. The strings belong to the event. */
struct exported_flow {
	const struct event_packet *packet; /* the event's own fields */
	uint32_t ifindex;
	int family; /* AF_INET or AF_INET6; 0: a frame without an IP header */
	const char *vport;
	const char *network; /* the name of the VM's network; NULL: none */
	const char *rule;    /* "": no rule was evaluated */
	const char *reason;
	const char *name; /* the host name that the VM has asked for; "": none */
	bool is_packet;	  /* a packet that is denied or logged, and not a flow */
	bool denied;
	bool would_drop; /* it was denied, but passed because the firewall only monitors */
	bool to_vm;	 /* direction of the first packet */
	enum flow_end_reason ending;
	uint8_t protocol;
	uint8_t icmp_type; /* of a flow: the type of the request */
	uint16_t vlan;
	uint16_t source_port; /* for ICMP: the identifier */
	uint16_t destination_port;
	struct dfw_addr source; /* the initiator */
	struct dfw_addr destination;
	int64_t start_ms; /* the start of the interval, since 1970 */
	int64_t end_ms;	  /* its last packet */
	uint64_t packets[DFW_LEGS];
	uint64_t bytes[DFW_LEGS]; /* without the Ethernet header */
};

/* Returns false for an event that has nothing to export. */
bool exported_flow_read(const struct event_record *event, struct exported_flow *flow);

#endif
