// SPDX-License-Identifier: GPL-2.0
/* Sizes and sweeps a vport's map `limits`, which has the token buckets and flow counts of its rules
 * with `limit` or `max-flows`. */
#include <limits.h>

#include "libdfw/pins/view_pins.h"
#include "common/base/hash_table.h"
#include "loader/kernel/limit_map.h"
#include "loader/kernel/maps.h"

/* Returns the map's size for this config. It is a power of two, since the kernel rounds its hash
 * buckets, of 16 bytes each, up to one anyway. Each rule counts twice, since old and new rules both
 * have entries during a change of policy. */
static uint32_t entries_needed(const struct dfw_vport_config *config)
{
	uint32_t entries = 1;

	while (config->limited_rules && entries < DFW_LIMIT_SOURCES + 2 * config->limited_rules)
		entries *= 2;
	return entries;
}

int limit_map_make(const struct object *object, const struct dfw_vport_config *config)
{
	return object_make_map(object, &object->limits.inner, "limits", entries_needed(config));
}

static int copy_limit(const void *key, const void *value, void *map)
{
	return map_put(*(const int *)map, key, value);
}

/* Flows that begin or end between copying the map and installing the larger copy are miscounted.
 * That is rare: a map that is in use grows only for more than 512 rules with limits. */
int limit_map_grow(const struct object *object, const struct vport *vport,
		   const struct dfw_vport_config *next, struct outer_batch *batch)
{
	_cleanup_close_ int old = -1, new = -1;
	struct bpf_map_info info;
	char path[PATH_MAX];
	int r;

	if (entries_needed(next) <= entries_needed(&vport->config))
		return 0;
	old = map_open_inner(object->limits.fd, vport->slot);
	if (old < 0)
		return old;
	r = map_info(old, &info);
	if (r < 0 || info.max_entries >= entries_needed(next))
		return r;
	new = limit_map_make(object, next);
	if (new < 0)
		return new;
	r = map_each(old, copy_limit, &new);
	if (r < 0)
		return r;
	r = pin_replace(new, pin_vport_path(object->instance, vport->spec->name, "limits", path));
	if (r < 0)
		return r;
	return outer_batch_add(batch, object->limits.fd, vport->slot, TAKE_FD(new));
}

struct limit_sweep {
	struct arena *arena;
	struct hash_table limited; /* the ids of the vport's rules with limits */
	LIST_OF(struct dfw_limit_key) unused;
	bool is_complete;
};

static int note_limited_rule(const void *key, const void *value, void *data)
{
	const struct dfw_rule_info *rule = value;
	struct limit_sweep *sweep = data;
	uint32_t number;

	(void)key;
	if (rule->max_flows || rule->new_flows)
		hash_table_number(sweep->arena, &sweep->limited, &rule->id, sizeof(rule->id),
				  &number);
	return 0;
}

static int note_unused_limit(const void *key, const void *value, void *data)
{
	const struct dfw_limit_key *entry = key;
	const struct dfw_limit *limit = value;
	struct limit_sweep *sweep = data;

	if (!entry->rule && sweep->limited.nr)
		return 0;
	if (hash_table_find(&sweep->limited, &entry->rule, sizeof(entry->rule)))
		return 0;
	/* Keep the entry of a removed rule while it still counts flows. Each is subtracted when it
	 * ends, which would corrupt a new entry if the rule had been added again by then. */
	if (limit->flows > 0)
		sweep->is_complete = false;
	else
		*list_push(sweep->arena, &sweep->unused) = *entry;
	return 0;
}

int limit_map_sweep(const struct object *object, struct vport *vport)
{
	_cleanup_arena_ struct arena arena = {};
	struct limit_sweep sweep = {.arena = &arena, .is_complete = true};
	_cleanup_close_ int map = -1;
	int r;

	if (vport->limits_swept || !(vport->config.flags & DFW_VPORT_READY))
		return 0;
	for (int i = 0; vport->config.limited_rules && i < DFW_DIRECTIONS; i++) {
		_cleanup_close_ int rules =
			map_open_inner(object->rule_infos.fd, vport->config.ruleset[i]);

		if (rules < 0)
			return rules;
		r = map_each(rules, note_limited_rule, &sweep);
		if (r < 0)
			return r;
	}
	map = map_open_inner(object->limits.fd, vport->slot);
	if (map < 0)
		return map;
	r = map_each(map, note_unused_limit, &sweep);
	for (size_t i = 0; i < sweep.unused.nr && r == 0; i++)
		r = map_remove(map, &sweep.unused.items[i]);
	vport->limits_swept = r == 0 && sweep.is_complete;
	return r;
}
