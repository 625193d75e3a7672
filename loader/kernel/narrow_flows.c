// SPDX-License-Identifier: GPL-2.0
/* Reads the flows and notes of release 0.6, for an upgrade. */
#include <dfw/note.h>

#include "common/base/util.h"
#include "libdfw/pins/view_pins.h"
#include "loader/kernel/narrow_flows.h"

struct narrow_flow {
	uint8_t unchanged[offsetof(struct dfw_flow, assured_in_ns)];
	uint32_t created_cs;
	uint32_t incarnation;
	uint32_t queue_position;
	uint64_t inspected_bytes;
};
DFW_ASSERT_SIZE(struct narrow_flow, 120);

struct narrow_note {
	uint32_t lock;
	uint32_t queue_position;
	uint64_t last_seen_ns;
	uint32_t created_cs;
	uint32_t stamp;
	uint32_t progress;
	uint8_t timeout;
	uint8_t kind;
	uint8_t zero[2];
	struct dfw_note_part part;
};
DFW_ASSERT_SIZE(struct narrow_note, 96);

struct narrow_walk {
	int (*each)(const struct dfw_flow_entry *entry, void *data);
	void *data;
};

/* Returns the latest past time that has these lower 32 bits, in centiseconds of CLOCK_MONOTONIC. */
static int64_t narrow_time_widen(uint32_t time_cs)
{
	const int64_t now_cs = dfw_centiseconds(monotonic_ns());

	return now_cs - (uint32_t)((uint32_t)now_cs - time_cs);
}

static int visit_entry(const struct narrow_walk *walk, const struct dfw_flow_entry *entry)
{
	if (entry->flow.state == DFW_FLOW_DEAD || dfw_key_is_reopening(&entry->key))
		return 0;
	return walk->each(entry, walk->data);
}

static int visit_narrow_flow(const void *key, const void *value, void *walk)
{
	const struct narrow_flow *old = value;
	struct dfw_flow_entry entry = {
		.key = *(const struct dfw_flow_key *)key,
		.flow = {.created_cs = narrow_time_widen(old->created_cs),
			 .incarnation = old->incarnation},
	};

	memcpy(&entry.flow, old->unchanged, sizeof(old->unchanged));
	return visit_entry(walk, &entry);
}

static int visit_narrow_note(const void *key, const void *value, void *walk)
{
	const struct narrow_note *old = value;
	const struct dfw_note note = {
		.last_seen_ns = old->last_seen_ns,
		.created_cs = narrow_time_widen(old->created_cs),
		.stamp = old->stamp,
		.progress = old->progress,
		.timeout = old->timeout,
		.kind = old->kind,
		.part = old->part,
	};
	struct dfw_flow_entry entry = {.key = *(const struct dfw_flow_key *)key};

	dfw_note_to_flow(&entry.key, &note, &entry.flow);
	return visit_entry(walk, &entry);
}

int narrow_flows_each(const char *instance, const char *vport,
		      int (*each)(const struct dfw_flow_entry *entry, void *data), void *data)
{
	_cleanup_close_ int flows =
		vport_map_open(instance, vport, "flows", sizeof(struct narrow_flow));
	_cleanup_close_ int notes =
		vport_map_open(instance, vport, "notes", sizeof(struct narrow_note));
	struct narrow_walk walk = {each, data};
	int r;

	if (flows < 0)
		return flows;
	if (notes < 0)
		return notes;
	r = map_each(notes, visit_narrow_note, &walk);
	if (r)
		return r;
	return map_each(flows, visit_narrow_flow, &walk);
}
