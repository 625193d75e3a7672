// SPDX-License-Identifier: GPL-2.0
/* How previous layouts stored their flows. Never change these definitions: such pins may be found
 * at an upgrade. A layout that stores flows differently gets its own reader here when the next
 * layout replaces it. */
#include <errno.h>
#include <limits.h>
#include <string.h>

#include "api/pins/flow_table.h"
#include "previous.h"
#include "maps.h"
#include "util.h"
#include "api/pins/view.h"
#include "api/pins/view_pins.h"

/* ---- Layouts 9 to 11: pages of four buckets, which overflow into more_flows ------------------ */

struct leg9 {
	uint64_t packets;
	uint64_t bytes;
	uint32_t words[4];
};

struct entry9 {
	struct dfw_flow_key key;
	uint32_t lock;
	uint32_t generation;
	uint64_t last_seen_ns;
	uint32_t incarnation;
	uint32_t rule;
	uint8_t state;
	uint8_t initiator;
	uint8_t on_change;
	uint8_t orig_scale;
	uint8_t reply_scale;
	uint8_t leg_flags[2];
	uint8_t flags;
	uint32_t created_cs;
	uint16_t rule_slot;
	uint16_t revision;
	struct leg9 legs[2];
};
DFW_ASSERT_SIZE(struct entry9, 144);

struct page9 {
	uint64_t tags[4];
	uint32_t strays[4];
	uint32_t lock;
	uint32_t elsewhere;
	uint64_t zero;
	struct entry9 entries[4][7];
};
DFW_ASSERT_SIZE(struct page9, 4096);

struct reading {
	int (*each)(const struct dfw_flow_key *key, const struct dfw_flow *flow, bool half_open,
		    void *data);
	void *data;
	bool half_open;
};

static int read_entry9(const struct entry9 *entry, const struct reading *reading)
{
	struct dfw_flow flow = {
		.last_seen_ns = entry->last_seen_ns,
		.incarnation = entry->incarnation,
		.rule = entry->rule,
		.state = entry->state,
		.initiator = entry->initiator,
		.on_change = entry->on_change,
		.orig_scale = entry->orig_scale,
		.reply_scale = entry->reply_scale,
		.leg_flags = {entry->leg_flags[0], entry->leg_flags[1]},
		.flags = entry->flags & DFW_FLOW_HELPER,
		.created_cs = entry->created_cs,
	};

	if (entry->state == DFW_FLOW_DEAD)
		return 0;
	for (int i = 0; i < 2; i++) {
		const struct leg9 *leg = &entry->legs[i];

		flow.legs[i].counted = leg->packets; /* with the port that a helper was asked at */
		flow.legs[i].bytes = leg->bytes;
		flow.legs[i].end = leg->words[0];
		flow.legs[i].max_end = leg->words[1];
		flow.legs[i].max_window = leg->words[2];
		flow.legs[i].ack = leg->words[3];
	}
	return reading->each(&entry->key, &flow, reading->half_open, reading->data);
}

static int read_page9(const void *key, const void *value, void *data)
{
	const struct page9 *page = value;
	int r = 0;

	(void)key;
	for (int bucket = 0; bucket < 4; bucket++)
		for (int i = 0; i < 7 && r == 0; i++)
			if (page->tags[bucket] >> (8 * i) & 0xff)
				r = read_entry9(&page->entries[bucket][i], data);
	return r;
}

static int read_more9(const void *key, const void *value, void *data)
{
	(void)key;
	return read_entry9(value, data);
}

static int read_vport9(const char *instance, const char *name, struct reading *reading)
{
	static const struct {
		const char *pin;
		size_t value_bytes;
		int (*read)(const void *key, const void *value, void *data);
		bool half_open;
	} maps[] = {
		/* In this order, a flow confirmed meanwhile is seen twice and never missed. */
		{"half_open", sizeof(struct page9), read_page9, true},
		{"flows", sizeof(struct page9), read_page9, false},
		{"more_flows", sizeof(struct entry9), read_more9, false},
	};
	int r = 0;

	for (size_t i = 0; i < ARRAY_SIZE(maps) && r == 0; i++) {
		_cleanup_close_ int map =
			vport_map_open(instance, name, maps[i].pin, maps[i].value_bytes);

		reading->half_open = maps[i].half_open;
		r = map < 0 ? map : map_each(map, maps[i].read, reading);
	}
	return r;
}

/* ---- Since layout 12: this build's own tables, with the entries of layout 9 ------------------ */

_Static_assert(DFW_FLOWS_SINCE == 12, "layout 12 needs a reader that does not use flow_table.h");

static int read_entry12(const struct dfw_flow_entry *entry, void *data)
{
	struct entry9 copy;

	memcpy(&copy, entry, sizeof(copy));
	return read_entry9(&copy, data);
}

static int read_vport12(const char *instance, const char *name, struct reading *reading)
{
	const size_t bytes = sizeof(struct dfw_flow_page);
	_cleanup_close_ int more = vport_map_open(instance, name, "more_flows", bytes);
	int r = more < 0 ? more : 0;

	for (int half_open = 1; half_open >= 0 && r == 0; half_open--) {
		_cleanup_close_ int table =
			vport_map_open(instance, name, half_open ? "half_open" : "flows", bytes);

		reading->half_open = half_open;
		r = table < 0 ? table : flow_table_each(table, more, read_entry12, reading);
	}
	return r;
}

/* ---- All ------------------------------------------------------------------------------------- */

static const struct {
	uint32_t first; /* layout versions */
	uint32_t last;
	int (*read)(const char *instance, const char *name, struct reading *reading);
} readers[] = {
	{9, 11, read_vport9},
	{DFW_FLOWS_SINCE, DFW_LAYOUT_VERSION, read_vport12},
};

/* A layout newer than ours names the version whose flow format it uses. */
static size_t find_reader(const struct dfw_layout *layout)
{
	const uint32_t version = layout->flows ? layout->flows : layout->version;
	size_t i = 0;

	while (i < ARRAY_SIZE(readers) && (version < readers[i].first || version > readers[i].last))
		i++;
	return i;
}

bool previous_readable(const struct dfw_layout *layout)
{
	return find_reader(layout) < ARRAY_SIZE(readers);
}

int previous_flows(const struct previous *previous, const struct vport *vport,
		   int (*each)(const struct dfw_flow_key *key, const struct dfw_flow *flow,
			       bool half_open, void *data),
		   void *data)
{
	struct reading reading = {.each = each, .data = data};
	struct dfw_layout layout;
	const uint32_t zero = 0;
	char path[PATH_MAX];
	_cleanup_close_ int map = pin_open(pin_path(previous->instance, "layout", path));
	int r = map < 0 ? map : map_get(map, &zero, &layout);

	if (r < 0)
		return r;
	return previous_readable(&layout) ? readers[find_reader(&layout)].read(
						    previous->instance, vport->spec->name, &reading)
					  : -ESTALE;
}
