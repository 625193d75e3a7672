// SPDX-License-Identifier: GPL-2.0
/* Makes flow records for IPFIX and logs from events, with the counts since the previous report. */
#include <arpa/inet.h>
#include <net/ethernet.h>
#include <time.h>

#include "common/base/addr.h"
#include "common/base/arena.h"
#include "common/base/dict.h"
#include "common/base/duration.h"
#include "libdfw/pins/view.h"
#include "export/exported_flow.h"

/* ---- Reading --------------------------------------------------------------------------------- */

static void read_legs(const struct leg_counts *counts, uint64_t legs[DFW_LEGS])
{
	if (!counts)
		return;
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
		.active = event->head.kind == EVENT_KIND_FLOW_ACTIVE,
		.denied = !is_flow_event(&event->head),
		.would_drop = packet->would_drop,
		.to_vm = event_packet_goes(packet, DFW_IN),
		.vlan = packet->vlan,
		.start_ms = time_ms - event->age_ms.value,
		.end_ms = time_ms - event->idle_ms.value,
	};
	read_ends(&packet->tuple, flow);
	if (!flow->family && !packet->ethertype.set)
		return false;
	if (!flow->denied) {
		read_legs(event->packets, flow->packets);
		read_legs(event->bytes, flow->bytes);
		return true;
	}
	flow->packets[DFW_ORIG] = 1;
	flow->bytes[DFW_ORIG] = (uint64_t)event->ip_bytes.value;
	if (!flow->family && event->frame_bytes > ETH_HLEN)
		flow->bytes[DFW_ORIG] = event->frame_bytes - ETH_HLEN;
	/* The action does not tell: a limit drops packets that their rule allows. */
	return !streq(flow->reason, reason_name(DFW_REASON_PASSED));
}

/* ---- Flows that are reported more than once -------------------------------------------------- */

/* Limits on the active flows whose reported counts are remembered. Until there are COMMON_FLOWS in
 * total, any vport may add more. From there up to MAX_FLOWS, only vports with fewer than OWN_FLOWS
 * may. A flow that is not remembered is reported only when it ends. */
#define COMMON_FLOWS 200000
#define MAX_FLOWS    400000
#define OWN_FLOWS    256
#define FORGET_MS    (2 * 86400 * 1000LL)
#define SWEEP_MS     60000

struct reported {
	size_t *nr_of_vport; /* in `nr_flows` */
	int64_t at_ms;
	uint64_t packets[DFW_LEGS];
	uint64_t bytes[DFW_LEGS];
};

static DICT_OF(struct reported) exported_flows;
static DICT_OF(size_t) nr_flows; /* the remembered flows of each vport, by its name */
static int64_t swept_ms;
static int64_t begin_ms; /* when this process handled its first event */

/* Returns a flow's key. It is made from the endpoints, which are the same in each report. */
static char *key_of_flow(struct arena *arena, const struct exported_flow *flow)
{
	char source[ADDR_TEXT_LEN], destination[ADDR_TEXT_LEN];

	return arena_printf(arena, "%s %u %u %s %u %s %u", flow->vport, flow->protocol, flow->vlan,
			    addr_format(&flow->source, source), flow->source_port,
			    addr_format(&flow->destination, destination),
			    flow->icmp_type + flow->destination_port);
}

static void forget_flow(void *value)
{
	struct reported *reported = value;

	--*reported->nr_of_vport;
	free(reported);
}

/* Forgets the flows whose end was missed. */
static void sweep_reported(int64_t now_ms)
{
	if (llabs(now_ms - swept_ms) < SWEEP_MS)
		return;
	swept_ms = now_ms;
	dict_for_each (reported, &exported_flows)
		if (now_ms - reported->at_ms > FORGET_MS)
			dict_remove(&exported_flows, dict_key(reported));
	dict_for_each (nr, &nr_flows)
		if (*nr == 0)
			dict_remove(&nr_flows, dict_key(nr));
}

static bool may_remember(const char *vport)
{
	const size_t *nr = dict_get(&nr_flows, vport);
	const bool has_few = !nr || *nr < OWN_FLOWS;

	return dict_size(&exported_flows) < (has_few ? MAX_FLOWS : COMMON_FLOWS);
}

static void remember_flow(const char *key, const struct exported_flow *flow)
{
	struct reported *reported = dict_ensure(&exported_flows, key, forget_flow);

	if (!reported->nr_of_vport) {
		reported->nr_of_vport = dict_ensure(&nr_flows, flow->vport, free);
		++*reported->nr_of_vport;
	}
	reported->at_ms = (int64_t)time(NULL) * 1000;
	memcpy(reported->packets, flow->packets, sizeof(reported->packets));
	memcpy(reported->bytes, flow->bytes, sizeof(reported->bytes));
}

static void take_off(struct exported_flow *flow, const struct reported *before)
{
	/* Subtract nothing if the counters have gone down: this is a new flow with the same
	 * addresses and ports, and the event for the old flow's end was missed. */
	if (flow->packets[DFW_ORIG] < before->packets[DFW_ORIG] ||
	    flow->packets[DFW_REPLY] < before->packets[DFW_REPLY])
		return;
	for (int leg = 0; leg < DFW_LEGS; leg++) {
		flow->packets[leg] -= before->packets[leg];
		flow->bytes[leg] -= before->bytes[leg];
	}
}

bool exported_flow_since(struct exported_flow *flow)
{
	const struct exported_flow whole = *flow;
	const struct reported *before;
	_cleanup_arena_ struct arena arena = {};
	const char *key;

	if (!begin_ms)
		begin_ms = (int64_t)time(NULL) * 1000;
	if (flow->denied)
		return true;
	sweep_reported((int64_t)time(NULL) * 1000);
	key = key_of_flow(&arena, flow);
	before = dict_get(&exported_flows, key);
	if (before)
		take_off(flow, before);
	if (flow->active && !before && !may_remember(flow->vport))
		return false;
	if (flow->active) {
		remember_flow(key, &whole);
		return flow->packets[DFW_ORIG] + flow->packets[DFW_REPLY] &&
		       (before || flow->start_ms >= begin_ms);
	}
	dict_remove(&exported_flows, key);
	return !before || flow->packets[DFW_ORIG] + flow->packets[DFW_REPLY];
}
