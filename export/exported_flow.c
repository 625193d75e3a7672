// SPDX-License-Identifier: GPL-2.0
/* Makes flow records for IPFIX and logs from events. */
#include <arpa/inet.h>
#include <net/ethernet.h>

#include "common/base/addr.h"
#include "common/base/duration.h"
#include "libdfw/pins/view.h"
#include "export/exported_flow.h"

static void read_legs(const struct leg_counts *counts, uint64_t legs[DFW_LEGS])
{
	legs[DFW_ORIG] = counts->orig;
	legs[DFW_REPLY] = counts->reply;
}

/* Returns the address's family, or 0. A dropped IPv6 packet may have an IPv4-mapped address. */
static int read_address(const char *text, struct dfw_addr *address)
{
	if (!text)
		return 0;
	if (inet_pton(AF_INET6, text, address) == 1)
		return AF_INET6;
	if (addr_parse(text, address) == 0)
		return AF_INET;
	return 0;
}

static void read_ends(const struct flow_tuple *tuple, struct exported_flow *flow)
{
	const int protocol = protocol_parse(string_or(tuple->proto, ""));

	flow->family = read_address(tuple->src, &flow->source);
	read_address(tuple->dst, &flow->destination);
	flow->protocol = (uint8_t)MAX(protocol, 0);
	flow->source_port = (uint16_t)tuple->sport.value;
	flow->destination_port = (uint16_t)tuple->dport.value;
	flow->icmp_type = (uint8_t)tuple->icmp_type.value;
	if (tuple->icmp_id.set)
		flow->source_port = (uint16_t)tuple->icmp_id.value;
}

static bool read_delta(const struct flow_delta *delta, struct exported_flow *flow)
{
	if (!delta)
		return false;
	flow->ending = delta->ending;
	flow->start_ms = MIN(flow->start_ms - (int64_t)delta->age_ms, flow->end_ms);
	read_legs(&delta->packets, flow->packets);
	read_legs(&delta->bytes, flow->bytes);
	return true;
}

bool exported_flow_read(const struct event_record *event, struct exported_flow *flow)
{
	const struct event_packet *packet = &event->packet;
	const int64_t time_ms = time_parse_us(event->head.time) / 1000;

	*flow = (struct exported_flow){
		.packet = packet,
		.ifindex = event->ifindex,
		.vport = string_or(event->head.vport, ""),
		.rule = string_or(packet->rule, ""),
		.network = packet->names.network,
		.reason = packet->reason,
		.name = string_or(packet->name, ""),
		.is_packet = !is_flow_event(&event->head),
		.would_drop = packet->would_drop,
		.to_vm = event_packet_goes(packet, DFW_IN),
		.vlan = packet->vlan,
		.start_ms = time_ms,
		.end_ms = time_ms - event->idle_ms.value,
	};
	read_ends(&packet->tuple, flow);
	if (!flow->family && !packet->ethertype.set)
		return false;
	if (!flow->is_packet)
		return read_delta(event->delta, flow);
	flow->packets[DFW_ORIG] = 1;
	flow->bytes[DFW_ORIG] = (uint64_t)event->ip_bytes.value;
	if (!flow->family && event->frame_bytes > ETH_HLEN)
		flow->bytes[DFW_ORIG] = event->frame_bytes - ETH_HLEN;
	/* The action does not tell: a limit drops packets that their rule allows. */
	flow->denied = !streq(flow->reason, reason_name(DFW_REASON_PASSED));
	return true;
}
