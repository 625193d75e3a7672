// SPDX-License-Identifier: GPL-2.0
/* Reads a vport's rules and their hit counters from the pinned maps. */
#include <bpf/bpf.h>

#include "common/base/util.h"
#include "libdfw/pins/view_pins.h"

#define TRIES 5 /* a policy may become active while we read */

/* Adds the counters, and keeps the later of the last hits. */
void view_hits_add(struct dfw_rule_hits *sum, const struct dfw_rule_hits *part)
{
	sum->packets += part->packets;
	sum->bytes += part->bytes;
	sum->flows += part->flows;
	if (part->last_hit_ns > sum->last_hit_ns)
		sum->last_hit_ns = part->last_hit_ns;
}

struct rules_reader {
	struct view_rule *rules;
	uint32_t nr;
	uint32_t hits_base;
	uint32_t hits_count;
};

/* Callback for map_each(): stores the description of one rule. */
static int take_info(const void *key, const void *value, void *data)
{
	const uint32_t index = *(const uint32_t *)key;
	struct rules_reader *reader = data;

	if (index < reader->nr)
		reader->rules[index].info = *(const struct dfw_rule_info *)value;
	return 0;
}

/* Adds an element of the vport's `hits` map to its rule. The map has several copies of each
 * counter, so that CPUs do not contend. */
static int take_hits(const void *key, const void *value, void *data)
{
	struct rules_reader *reader = data;
	const uint32_t index = *(const uint32_t *)key % reader->hits_count;

	if (index >= reader->hits_base && index - reader->hits_base < reader->nr)
		view_hits_add(&reader->rules[index - reader->hits_base].hits, value);
	return 0;
}

/* Gives `take` each element of the BPF map at `index` in the instance's array of maps `part`. */
static int read_inner_map(const char *instance, const char *part, uint32_t index, size_t value_size,
			  int (*take)(const void *key, const void *value, void *data),
			  struct rules_reader *reader)
{
	_cleanup_close_ int fd = inner_map_open(instance, part, index, value_size);

	if (fd < 0)
		return fd;
	return map_each(fd, take, reader);
}

/* Adds the hits that rules with the same id and direction had in earlier revisions. */
static int add_totals(const char *instance, const char *vport, enum dfw_direction direction,
		      struct rules_reader *reader)
{
	_cleanup_close_ int fd =
		vport_map_open(instance, vport, "rule_totals", sizeof(struct dfw_rule_hits));

	if (fd < 0)
		return fd == -ENOENT ? 0 : fd;
	for (uint32_t i = 0; i < reader->nr; i++) {
		const struct dfw_rule_total_key key = {.rule = reader->rules[i].info.id,
						       .direction = direction};
		struct dfw_rule_hits total;
		int r = bpf_map_lookup_elem(fd, &key, &total);

		if (r == 0)
			view_hits_add(&reader->rules[i].hits, &total);
		else if (r != -ENOENT)
			return r;
	}
	return 0;
}

bool vport_has_no_hits(const char *instance, const char *vport)
{
	static const struct dfw_direction_counters none[DFW_DIRECTIONS];
	struct dfw_direction_counters counters[DFW_DIRECTIONS];
	struct dfw_rule_total_key first;
	_cleanup_close_ int totals = -1;

	/* A vport that has judged no packet has no hits, except for totals kept across an
	 * upgrade. */
	if (view_counters(instance, vport, counters) < 0 ||
	    memcmp(counters, none, sizeof(none)) != 0)
		return false;
	totals = vport_map_open(instance, vport, "rule_totals", sizeof(struct dfw_rule_hits));
	return totals >= 0 && bpf_map_get_next_key(totals, NULL, &first) == -ENOENT;
}

/* One attempt of view_rules(). The result is invalid if another policy is activated meanwhile. */
static int read_vport_rules(const char *instance, const char *vport, enum dfw_direction direction,
			    struct view_rule **rules, size_t *nr, struct dfw_ruleset *header)
{
	_cleanup_free_ struct view_rule *read = NULL;
	struct rules_reader reader;
	struct dfw_vport_config config;
	uint32_t bank;
	int r = vport_read_config(instance, vport, &config, &bank);

	if (r < 0)
		return r;
	*rules = NULL;
	*nr = 0;
	memset(header, 0, sizeof(*header));
	/* Without a policy all packets are dropped, but there is no rule to list. */
	if (!(config.flags & DFW_VPORT_READY))
		return 0;
	r = instance_map_read(instance, "rulesets", config.ruleset[direction], header,
			      sizeof(*header));
	if (r < 0)
		return r;
	if (header->nr_rules > DFW_MAX_RULES)
		return -ESTALE;
	read = must_have(calloc(header->nr_rules + 1, sizeof(*read)));
	reader = (struct rules_reader){
		.rules = read,
		.nr = header->nr_rules + 1,
		.hits_base = config.hits_base[direction],
		.hits_count = config.hits_count,
	};
	r = read_inner_map(instance, "rule_infos", config.ruleset[direction], sizeof(read->info),
			   take_info, &reader);
	if (r == 0 && reader.hits_count)
		r = read_inner_map(instance, "hits", config.slot * DFW_BANKS + bank,
				   sizeof(read->hits), take_hits, &reader);
	if (r == 0)
		r = add_totals(instance, vport, direction, &reader);
	if (r < 0)
		return r;
	*nr = reader.nr;
	*rules = TAKE_PTR(read);
	return 0;
}

int view_rules(const char *instance, const char *vport, enum dfw_direction direction,
	       struct view_rule **rules, size_t *nr, struct dfw_ruleset *header)
{
	struct dfw_revision before, after;
	int r = view_active(instance, &before);

	for (int tries = 0; r == 0 && tries < TRIES; tries++) {
		int read = read_vport_rules(instance, vport, direction, rules, nr, header);

		r = view_active(instance, &after);
		if (r == 0 && memcmp(&before, &after, sizeof(before)) == 0)
			return read;
		if (read == 0)
			free(TAKE_PTR(*rules));
		before = after;
	}
	if (r < 0)
		return r;
	return -EAGAIN;
}
