// SPDX-License-Identifier: GPL-2.0
/* Turns the entries of the kernel's flow tables into records. */
#include <netinet/in.h>

#include <dfw/server_name.h>

#include "common/base/addr.h"
#include "libdfw/pins/flow_records.h"
#include "policy/language/words.h"

#define STATE_NAME(symbol, name, seconds) [DFW_FLOW_##symbol] = name,
ENUM_DEFINE(dfw_flow_state, [DFW_FLOW_STATES] = "unknown", DFW_FLOW_STATES_LIST(STATE_NAME));
OPTIONAL_DEFINE(dfw_flow_state);
/* The conntrack helpers. That for DNS opens no related flows, so it is not shown. */
ENUM_DEFINE(dfw_helper, [DFW_HELPER_TFTP] = "tftp", [DFW_HELPER_FTP] = "ftp",
	    [DFW_HELPER_FTP_BACK] = "ftp-active", [DFW_HELPER_SIP] = "sip",
	    [DFW_HELPER_SIP_STREAM] = "sip-stream", [DFW_HELPER_SIP_BACK] = "sip-answer");

RECORD_DEFINE(flow_tuple, FLOW_TUPLE_FIELDS);
RECORD_DEFINE(flow_names, FLOW_NAMES_FIELDS);
RECORD_DEFINE(leg_counts, LEG_COUNTS_FIELDS);
RECORD_DEFINE(active_flow, ACTIVE_FLOW_FIELDS);

uint64_t add_saturating(uint64_t a, uint64_t b)
{
	uint64_t sum;

	if (__builtin_add_overflow(a, b, &sum) || sum > INT64_MAX)
		return INT64_MAX;
	return sum;
}

uint64_t both_legs(const struct leg_counts *counts)
{
	return add_saturating(counts->orig, counts->reply);
}

static const char *protocol_text(struct arena *arena, uint8_t protocol)
{
	char text[16];

	return arena_strdup(arena, protocol_name(protocol, text));
}

/* Returns the tuple with the flow's initiator as the source. */
static struct flow_tuple tuple_of(struct arena *arena, const struct view_flow *entry)
{
	const struct dfw_flow_key *key = &entry->key;
	const char *local = addr_format(&key->local, arena_alloc(arena, ADDR_TEXT_LEN));
	const char *remote = addr_format(&key->remote, arena_alloc(arena, ADDR_TEXT_LEN));
	struct flow_tuple tuple = {.proto = protocol_text(arena, key->protocol)};

	if (entry->flow.initiator == DFW_OUT) {
		tuple.src = local;
		tuple.sport = SOME_I64(key->local_port);
		tuple.dst = remote;
		tuple.dport = SOME_I64(key->remote_port);
	} else {
		tuple.src = remote;
		tuple.sport = SOME_I64(key->remote_port);
		tuple.dst = local;
		tuple.dport = SOME_I64(key->local_port);
	}
	/* The key keeps ICMP's identifier and type in its ports: see struct dfw_flow_key. */
	if (key->protocol == IPPROTO_ICMP || key->protocol == IPPROTO_ICMPV6) {
		tuple.sport = tuple.dport = SOME_I64(0);
		tuple.icmp_id = SOME_I64(key->local_port);
		tuple.icmp_type = SOME_I64(key->remote_port & 0xff);
	}
	return tuple;
}

/* Unpacks the header fields, such as the DSCP, that a flow keeps of its first packet. */
static struct u64_map unpack_fields(struct arena *arena, uint16_t packed)
{
	struct u64_map fields = {};

	if (!dfw_fields_known(packed))
		return fields;
	for (size_t i = 0; i < DFW_FIELD_VLAN; i++) {
		const struct header_field *field = &match_fields[i];

		*list_push(arena, &fields) =
			(struct u64_entry){field->key, match_field_value(field, packed)};
	}
	return fields;
}

struct active_flow active_flow_of(struct arena *arena, const struct view_flow *entry,
				  const char *vport, const char *rule)
{
	const struct dfw_flow *flow = &entry->flow;
	const enum dfw_helper helper = flow->flags >> DFW_FLOW_HELPER_SHIFT;
	struct active_flow record = {
		.vport = arena_strdup(arena, vport),
		.initiator = flow->initiator,
		.tuple = tuple_of(arena, entry),
		.state = MIN(flow->state, DFW_FLOW_STATES),
		.rule = arena_strdup(arena, rule),
		.generation = flow->generation,
		.packets = {flow->legs[DFW_ORIG].packets, flow->legs[DFW_REPLY].packets},
		.bytes = {flow->legs[DFW_ORIG].bytes, flow->legs[DFW_REPLY].bytes},
		.age_ms = entry->age_ms,
		.idle_ms = entry->idle_ms,
		.expires_ms = entry->expires_ms,
		.vlan = entry->key.vlan,
		.fields = unpack_fields(arena, dfw_flow_fields(flow)),
		.would_drop = flow->on_change == DFW_ON_CHANGE_MONITORED,
		.undecided = dfw_hello_undecided(dfw_flow_hello(flow)),
	};

	if (entry->name)
		record.name = arena_strdup(arena, entry->name);
	if (enum_name(&type_dfw_helper, helper)) {
		record.helper = helper;
		record.asked_proto = protocol_text(arena, dfw_asked_protocol(&entry->key, flow));
		record.asked_port = SOME_I64(dfw_asked_port(flow));
	}
	return record;
}
