// SPDX-License-Identifier: GPL-2.0
#include <time.h>

#include <glib.h>

#include "lib/addr.h"
#include "lib/duration.h"
#include "lib/json.h"
#include "api/pins/view.h"
#include "exported_flow.h"

/* ---- Reading --------------------------------------------------------------------------------- */

static void read_legs(const json_t *event, const char *key, uint64_t legs[DFW_LEGS])
{
	const json_t *counters = json_object_get(event, key);

	legs[DFW_ORIG] = (uint64_t)json_number(counters, "orig");
	legs[DFW_REPLY] = (uint64_t)json_number(counters, "reply");
}

static bool read_ends(const json_t *event, struct exported_flow *flow)
{
	const int number = protocol_parse(json_text_or(event, "proto", ""));

	if (number < 0 || addr_parse(json_text_or(event, "src", ""), &flow->source) < 0 ||
	    addr_parse(json_text_or(event, "dst", ""), &flow->destination) < 0)
		return false;
	flow->protocol = (uint8_t)number;
	flow->source_port = (uint16_t)(json_number(event, "sport") + json_number(event, "icmp_id"));
	flow->destination_port = (uint16_t)json_number(event, "dport");
	flow->icmp_type = (uint8_t)json_number(event, "icmp_type");
	flow->vlan = (uint16_t)json_number(event, "vlan");
	return true;
}

bool exported_flow_read(const json_t *event, struct exported_flow *flow)
{
	const char *name = json_text_or(event, "event", "");
	const int64_t time = time_parse_us(json_text(event, "time")) / 1000;

	*flow = (struct exported_flow){
		.vport = json_text_or(event, "vport", ""),
		.rule = json_text_or(event, "rule", ""),
		.network = json_text(event, "network"),
		.reason = json_text_or(event, "reason", ""),
		.name = json_text_or(event, "name", ""),
		.active = strcmp(name, "flow-active") == 0,
		.denied = strncmp(name, "flow-", 5) != 0,
		.would_drop = json_is_true(json_object_get(event, "would_drop")),
		.to_vm = strcmp(json_text_or(event, "direction", ""), direction_name(DFW_IN)) == 0,
		.start_ms = time - json_number(event, "age_ms"),
		.end_ms = time - json_number(event, "idle_ms"),
	};
	if (!read_ends(event, flow))
		return false;
	if (!flow->denied) {
		read_legs(event, "packets", flow->packets);
		read_legs(event, "bytes", flow->bytes);
		return true;
	}
	flow->packets[DFW_ORIG] = 1;
	flow->bytes[DFW_ORIG] = (uint64_t)json_number(event, "ip_bytes");
	return strcmp(json_text_or(event, "action", ""), action_name(DFW_ACTION_ALLOW)) != 0;
}

/* ---- Flows that are reported more than once -------------------------------------------------- */

#define MAX_FLOWS 200000 /* long-lived flows; others are reported in full when they end */
#define FORGET_MS (2 * 86400 * 1000LL)

struct reported {
	int64_t end_ms;
	uint64_t packets[DFW_LEGS];
	uint64_t bytes[DFW_LEGS];
};

static GHashTable *exported_flows;
static int64_t begin_ms; /* the start of this process */

static gboolean is_old(gpointer key, gpointer value, gpointer now_ms)
{
	const struct reported *reported = value;

	(void)key;
	return *(const int64_t *)now_ms - reported->end_ms > FORGET_MS;
}

/* The key of a flow is its ends, which are the same in each report. */
static char *key_of_flow(const struct exported_flow *flow)
{
	char source[ADDR_TEXT_LEN], destination[ADDR_TEXT_LEN];

	return g_strdup_printf("%s %u %u %s %u %s %u", flow->vport, flow->protocol, flow->vlan,
			       addr_format(&flow->source, source), flow->source_port,
			       addr_format(&flow->destination, destination),
			       flow->icmp_type + flow->destination_port);
}

static void remember_flow(char *key, const struct exported_flow *flow)
{
	struct reported *reported = g_new(struct reported, 1);

	reported->end_ms = flow->end_ms;
	memcpy(reported->packets, flow->packets, sizeof(reported->packets));
	memcpy(reported->bytes, flow->bytes, sizeof(reported->bytes));
	g_hash_table_replace(exported_flows, key, reported);
}

static void take_off(struct exported_flow *flow, const struct reported *before)
{
	/* Lower counters belong to a new flow with the same ends; the old flow's end was missed. */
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
	g_autofree char *key = NULL;

	if (!exported_flows) {
		begin_ms = (int64_t)time(NULL) * 1000;
		exported_flows = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
	}
	if (flow->denied)
		return true;
	key = key_of_flow(flow);
	before = g_hash_table_lookup(exported_flows, key);
	if (before)
		take_off(flow, before);
	if (flow->active && !before && g_hash_table_size(exported_flows) >= MAX_FLOWS &&
	    !g_hash_table_foreach_remove(exported_flows, is_old, &flow->end_ms))
		return false;
	if (flow->active) {
		remember_flow(TAKE_PTR(key), &whole);
		return flow->packets[DFW_ORIG] + flow->packets[DFW_REPLY] &&
		       (before || flow->start_ms >= begin_ms);
	}
	g_hash_table_remove(exported_flows, key);
	return !before || flow->packets[DFW_ORIG] + flow->packets[DFW_REPLY];
}
