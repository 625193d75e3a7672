// SPDX-License-Identifier: GPL-2.0
/* Reads the flow tables of release 0.5, for an upgrade.
 *
 * A vport has two arrays of pages there, `half_open` and `flows`. Both grow by pages in the hash
 * map `more_flows`. */
#include "libdfw/pins/view_pins.h"
#include "loader/kernel/narrow_flows.h"
#include "loader/kernel/paged_flows.h"
#include "common/base/util.h"

#define BUCKETS	       4
#define BUCKET_ENTRIES 6
/* The keys of `more_flows` from this one on belong to `half_open`. */
#define FIRST_HALF_OPEN_PAGE ((1U << 25) - 192)

struct paged_flow {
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
	uint8_t leg_flags[DFW_LEGS];
	uint8_t flags;
	uint32_t created_cs;
	uint16_t rule_slot;
	uint16_t revision;
	struct dfw_leg legs[DFW_LEGS];
};

struct flow_page {
	uint64_t tags[BUCKETS]; /* byte i of a bucket's word is 0 if its entry i is free */
	uint8_t unread[32];
	struct paged_flow flows[BUCKETS][BUCKET_ENTRIES];
};
DFW_ASSERT_SIZE(struct flow_page, 55 * 64);

struct page_walk {
	bool half_open; /* the table that is being read */
	int (*each)(const struct dfw_flow_entry *entry, void *data);
	void *data;
};

static int visit_paged_flow(const struct page_walk *walk, const struct paged_flow *old)
{
	const struct dfw_flow_entry entry = {
		.key = old->key,
		.flow = {.generation = old->generation,
			 .last_seen_ns = old->last_seen_ns,
			 .state = old->state,
			 .initiator = old->initiator,
			 .on_change = old->on_change,
			 .orig_scale = old->orig_scale,
			 .reply_scale = old->reply_scale,
			 .leg_flags = {old->leg_flags[DFW_ORIG], old->leg_flags[DFW_REPLY]},
			 .flags = old->flags & DFW_FLOW_HELPER,
			 .rule_slot = old->rule_slot,
			 .revision = old->revision,
			 .kind = walk->half_open ? DFW_KIND_OTHER_IN : DFW_KIND_LIVE,
			 .legs = {old->legs[DFW_ORIG], old->legs[DFW_REPLY]},
			 .rule = old->rule,
			 .created_cs = narrow_time_widen(old->created_cs),
			 .incarnation = old->incarnation},
	};

	if (old->state == DFW_FLOW_DEAD)
		return 0;
	return walk->each(&entry, walk->data);
}

static int visit_page(const void *key, const void *value, void *walk)
{
	const struct flow_page *page = value;
	int r = 0;

	(void)key;
	for (unsigned int bucket = 0; bucket < BUCKETS; bucket++)
		for (unsigned int i = 0; i < BUCKET_ENTRIES && r == 0; i++)
			if (page->tags[bucket] >> (8 * i) & 0xff)
				r = visit_paged_flow(walk, &page->flows[bucket][i]);
	return r;
}

static int visit_added_page(const void *key, const void *value, void *data)
{
	const bool half_open = *(const uint32_t *)key >= FIRST_HALF_OPEN_PAGE;
	struct page_walk *walk = data;

	if (half_open != walk->half_open)
		return 0;
	return visit_page(key, value, walk);
}

static int walk_table(const char *instance, const char *vport, struct page_walk *walk)
{
	const char *pin = walk->half_open ? "half_open" : "flows";
	const size_t bytes = sizeof(struct flow_page);
	_cleanup_close_ int table = vport_map_open(instance, vport, pin, bytes);
	_cleanup_close_ int more = vport_map_open(instance, vport, "more_flows", bytes);
	int r;

	if (table < 0)
		return table;
	if (more < 0)
		return more;
	r = map_each(table, visit_page, walk);
	if (r)
		return r;
	return map_each(more, visit_added_page, walk);
}

int paged_flows_each(const char *instance, const char *vport,
		     int (*each)(const struct dfw_flow_entry *entry, void *data), void *data)
{
	struct page_walk walk = {.half_open = true, .each = each, .data = data};
	/* In this order, a flow that is confirmed meanwhile is not missed. */
	int r = walk_table(instance, vport, &walk);

	if (r)
		return r;
	walk.half_open = false;
	return walk_table(instance, vport, &walk);
}
