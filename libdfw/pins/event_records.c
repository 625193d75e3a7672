// SPDX-License-Identifier: GPL-2.0
/* Defines the records of events and dropped packets, and merges those of several hosts. */
#include "libdfw/pins/event_records.h"

ENUM_DEFINE(
	event_kind, [EVENT_KIND_FLOW_NEW] = "flow-new",
	[EVENT_KIND_FLOW_CONFIRMED] = "flow-confirmed", [EVENT_KIND_FLOW_ACTIVE] = "flow-active",
	[EVENT_KIND_FLOW_CLOSED] = "flow-closed", [EVENT_KIND_VERDICT] = "verdict",
	[EVENT_KIND_DROP] = "drop", [EVENT_KIND_ADDRESS] = "address",
	[EVENT_KIND_POLICY] = "policy", [EVENT_KIND_GROUP] = "group", [EVENT_KIND_VPORT] = "vport",
	[EVENT_KIND_PINS] = "pins", [EVENT_KIND_DEVICE] = "device", [EVENT_KIND_UPLINK] = "uplink",
	[EVENT_KIND_SCAN] = "scan", [EVENT_KIND_LOST] = "events-lost",
	[EVENT_KIND_UNKNOWN] = "unknown");
ENUM_DEFINE(claim_outcome, [OUTCOME_LEARNED] = "learned", [OUTCOME_MOVED] = "moved",
	    [OUTCOME_LIMIT] = "limit", [OUTCOME_TAKEN] = "taken", [OUTCOME_IN_USE] = "in-use",
	    [OUTCOME_UNSTEADY] = "unsteady", [OUTCOME_ENDED] = "ended");
ENUM_DEFINE(flow_end_reason, [ENDING_CLOSED] = "closed", [ENDING_EXPIRED] = "expired",
	    [ENDING_EVICTED] = "evicted", [ENDING_FORCED] = "forced");

RECORD_DEFINE(flow_delta, FLOW_DELTA_FIELDS);
RECORD_DEFINE(event_head, EVENT_HEAD_FIELDS);
RECORD_DEFINE(event_packet, EVENT_PACKET_FIELDS);
RECORD_DEFINE(logged_drop, LOGGED_DROP_FIELDS);
RECORD_DEFINE(event_record, EVENT_RECORD_FIELDS);
RECORD_DEFINE(event_poll, EVENT_POLL_FIELDS);
RECORD_DEFINE(event_backlog, EVENT_BACKLOG_FIELDS);

bool is_flow_event(const struct event_head *head)
{
	return head->kind >= EVENT_KIND_FLOW_NEW && head->kind <= EVENT_KIND_FLOW_CLOSED;
}

bool event_packet_goes(const struct event_packet *packet, enum dfw_direction direction)
{
	return packet->direction && *packet->direction == direction;
}

const char *event_packet_direction_text(const struct event_packet *packet)
{
	if (!packet->direction)
		return "-";
	return direction_name(*packet->direction);
}

bool event_packet_is_known_by_mac(const struct event_packet *packet)
{
	return !packet->tuple.src || streq(packet->reason, reason_name(DFW_REASON_SOURCE_MAC)) ||
	       streq(packet->reason, reason_name(DFW_REASON_OWN_MAC));
}

static const char *quoted_end(struct arena *arena, const char *address, int64_t port)
{
	if (!address || !port)
		return string_or(address, "-");
	if (strchr(address, ':'))
		return arena_printf(arena, "[%s]:%d", address, (int)port);
	return arena_printf(arena, "%s:%d", address, (int)port);
}

const char *event_packet_quoted_text(struct arena *arena, const struct flow_tuple *quoted)
{
	return arena_printf(arena, "%s %s > %s", string_or(quoted->proto, "-"),
			    quoted_end(arena, quoted->src, quoted->sport.value),
			    quoted_end(arena, quoted->dst, quoted->dport.value));
}

void event_merge_add(struct arena *arena, struct event_merge *merge, const char *host,
		     const char *time, void *record)
{
	if (!time[0])
		return;
	if (merge->list.nr) {
		const struct merged_event *last = &merge->list.items[merge->list.nr - 1];

		if (streq(last->host, host) && strcmp(last->time, time) > 0)
			time = last->time;
	}
	*list_push(arena, &merge->list) = (struct merged_event){time, host, record};
}

/* Times in RFC 3339 and UTC sort like their texts. */
static int compare_times(const void *a, const void *b)
{
	const struct merged_event *left = a, *right = b;

	return strcmp(left->time, right->time);
}

void event_merge_sort(struct event_merge *merge)
{
	list_sort(&merge->list, compare_times);
}
