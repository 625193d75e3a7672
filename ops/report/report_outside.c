// SPDX-License-Identifier: GPL-2.0
/* Makes zones of the policy's groups of outside addresses. A zone is a plain list of prefixes, so
 * it means the same under a draft and under the active policy. */
#include "common/base/addr.h"
#include "ops/report/reporting.h"
#include "policy/followed.h"
#include "policy/parts.h"

#define MAX_GROUP_ZONES	   200
#define MAX_GROUP_PREFIXES 1000 /* a longer list is a feed or a country, and no set of machines */
#define MAX_ALL_PREFIXES   5000
#define MAX_STEPS	   10000000 /* for all groups, which may be nested */
#define WIDEST_PREFIX	   8	    /* a shorter one stands for much of the internet */

struct group_reading {
	struct arena *arena;
	struct zone_prefix_list *added; /* by group: its first members from run time */
	struct hash_table of_vports;	/* the addresses of vports */
	int64_t steps_left;
};

static bool prefix_covers(const struct zone_prefix *outer, const struct zone_prefix *inner)
{
	return outer->bits <= inner->bits &&
	       prefix_has(&outer->address, outer->bits, &inner->address);
}

/* Adds those parts of `prefix` to the list that are not in `hole`. */
static void add_without(struct arena *arena, struct zone_prefix_list *list,
			struct zone_prefix prefix, const struct zone_prefix *hole)
{
	struct zone_prefix upper;

	if (prefix_covers(hole, &prefix))
		return;
	if (!prefix_covers(&prefix, hole)) {
		*list_push(arena, list) = prefix;
		return;
	}
	upper = prefix;
	upper.address.bytes[prefix.bits / 8] |= 0x80 >> prefix.bits % 8;
	upper.bits = ++prefix.bits;
	add_without(arena, list, prefix, hole);
	add_without(arena, list, upper, hole);
}

static bool read_group(struct group_reading *reading, const struct group *group,
		       struct zone_prefix_list *prefixes);

/* Adds the addresses that the operands name. Returns false if there are too many. */
static bool read_operands(struct group_reading *reading, const struct operand_list *operands,
			  struct zone_prefix_list *prefixes)
{
	static const struct zone_prefix all_v4 = {{{[10] = 0xff, 0xff}}, DFW_V4_PREFIX_BITS};
	struct model_prefix named;

	list_for_each (operand, operands) {
		if (operand->kind == OPERAND_GROUP &&
		    !read_group(reading, operand->group, prefixes))
			return false;
		if (operand->kind == OPERAND_ANY) {
			*list_push(reading->arena, prefixes) = all_v4;
			*list_push(reading->arena, prefixes) = (struct zone_prefix){};
		}
		for (size_t n = 0; !operand->fqdn && operand_prefix(operand, n, &named); n++)
			*list_push(reading->arena, prefixes) =
				(struct zone_prefix){named.address, named.bits};
		if (prefixes->nr > MAX_GROUP_PREFIXES || reading->steps_left-- < 0)
			return false;
	}
	return true;
}

static bool read_group(struct group_reading *reading, const struct group *group,
		       struct zone_prefix_list *prefixes)
{
	struct zone_prefix_list members = {}, holes = {};

	list_for_each (added, &reading->added[group->index])
		*list_push(reading->arena, &members) = *added;
	if (!read_operands(reading, &group->members, &members) ||
	    !read_operands(reading, &group->exceptions, &holes))
		return false;
	list_for_each (hole, &holes) {
		struct zone_prefix_list rest = {};

		list_for_each (member, &members)
			add_without(reading->arena, &rest, *member, hole);
		members = rest;
		reading->steps_left -= (int64_t)members.nr;
		if (members.nr > MAX_GROUP_PREFIXES)
			return false;
	}
	list_for_each (member, &members)
		*list_push(reading->arena, prefixes) = *member;
	reading->steps_left -= (int64_t)members.nr;
	return prefixes->nr <= MAX_GROUP_PREFIXES && reading->steps_left >= 0;
}

static int compare_zone_prefixes(const void *a, const void *b)
{
	const struct zone_prefix *left = a, *right = b;
	const int order = memcmp(&left->address, &right->address, sizeof(left->address));

	if (order != 0)
		return order;
	return COMPARE(left->bits, right->bits);
}

/* Returns the prefixes in their order, without those that lie in others or that a vport has. */
static struct zone_prefix_list outside_prefixes(struct arena *arena,
						const struct group_reading *reading,
						struct zone_prefix_list all)
{
	struct zone_prefix_list kept = {};

	list_sort(&all, compare_zone_prefixes);
	list_for_each (prefix, &all) {
		if (kept.nr && prefix_covers(&kept.items[kept.nr - 1], prefix))
			continue;
		if (prefix->bits < DFW_ADDR_BITS ||
		    !hash_table_find(&reading->of_vports, &prefix->address,
				     sizeof(prefix->address)))
			*list_push(arena, &kept) = *prefix;
	}
	return kept;
}

/* Such a zone would leave (internet) closed merely for lack of addresses. */
static bool has_much_of_internet(const struct zone_prefix_list *prefixes)
{
	list_for_each (prefix, prefixes) {
		const uint8_t *bytes = prefix->address.bytes;

		/* Multicast and unique local addresses begin above these. */
		if (addr_is_v4(&prefix->address) &&
		    prefix->bits < DFW_V4_PREFIX_BITS + WIDEST_PREFIX && bytes[12] < 224)
			return true;
		if (prefix->bits < WIDEST_PREFIX && bytes[0] < 0x40)
			return true;
	}
	return false;
}

/* The groups of tenants and of platforms must not take addresses out of the operator's zones. */
static bool is_operators_address_group(const struct group *group)
{
	if (group->built_in || group->has_vports || group->has_names || group->owner)
		return false;
	return !begins_with(group->name, OWN_PREFIX) && !file_is_followed(group->place.file) &&
	       !tenant_of_file(string_or(group->place.file, ""));
}

static void index_addresses(struct group_reading *reading, const struct compile_input *input)
{
	reading->added =
		arena_new(reading->arena, struct zone_prefix_list, input->policy->groups.nr);
	for (size_t i = 0; i < input->nr_members; i++) {
		const struct policy_member *member = &input->members[i];
		struct zone_prefix_list *added = &reading->added[member->group->index];

		if (added->nr <= MAX_GROUP_PREFIXES)
			*list_push(reading->arena, added) =
				(struct zone_prefix){member->address, member->prefix_bits};
	}
	for (size_t i = 0; i < input->nr_vports; i++)
		for (size_t k = 0; k < input->vports[i].nr_addresses; k++)
			hash_table_add(reading->arena, &reading->of_vports,
				       &input->vports[i].addresses[k], sizeof(struct dfw_addr),
				       reading);
}

uint32_t reporting_add_outside(struct reporting *work, const char *name,
			       struct zone_prefix_list prefixes)
{
	struct report_zone *zone = list_push(work->arena, &work->report->zones);
	char text[PREFIX_TEXT_LEN];

	zone->name = arena_strdup(work->arena, name);
	zone->kind = END_KIND_GROUP;
	list_for_each (prefix, &prefixes)
		*list_push(work->arena, &zone->addresses) = arena_strdup(
			work->arena, prefix_format(&prefix->address, prefix->bits, text));
	list_push(work->arena, &work->inputs.analysis.question.outside)->prefixes = prefixes;
	return (uint32_t)work->report->zones.nr - 1;
}

void reporting_add_groups(struct reporting *work)
{
	const struct outside_zone_list *zones = &work->inputs.analysis.question.outside;
	const struct string_list *only = &work->arguments->only;
	_cleanup_arena_ struct arena scratch = {};
	struct group_reading reading = {&scratch, .steps_left = MAX_STEPS};
	struct string_list left_out = {};
	size_t nr_prefixes = 0;

	index_addresses(&reading, &work->inputs.analysis.variants.items[0]);
	list_for_each (group, &reported_policy(work)->groups) {
		struct zone_prefix_list prefixes = {};

		if (!is_operators_address_group(*group) ||
		    (only->nr && !string_list_has(only, (*group)->name)))
			continue;
		if (!read_group(&reading, *group, &prefixes) || zones->nr == MAX_GROUP_ZONES ||
		    nr_prefixes + prefixes.nr > MAX_ALL_PREFIXES) {
			*list_push(&scratch, &left_out) = (*group)->name;
			continue;
		}
		prefixes = outside_prefixes(work->arena, &reading, prefixes);
		if (!prefixes.nr || has_much_of_internet(&prefixes))
			continue;
		nr_prefixes += prefixes.nr;
		reporting_add_outside(work, (*group)->name, prefixes);
	}
	if (left_out.nr)
		*list_push(work->arena, &work->report->notes) = arena_printf(
			work->arena, "these groups are too large or too many to be zones: %.500s",
			strings_joined(&scratch, &left_out, ", "));
}

/* Whether the zone has a part of the prefix, but not its first address. */
static bool zone_lies_within(const struct outside_zone *zone, const struct zone_prefix *outer)
{
	bool has_part = false;

	list_for_each (prefix, &zone->prefixes) {
		if (prefix_has(&prefix->address, prefix->bits, &outer->address))
			return false;
		has_part |= prefix_covers(outer, prefix);
	}
	return has_part;
}

/* Where a VM has had very many peers, the log has only their prefix, or "(many)". */
struct u32_list reporting_zones_outside(const struct reporting *work,
					const struct traffic_path *path,
					const struct traffic_end *end)
{
	const struct matrix_question *question = &work->inputs.analysis.question;
	struct u32_list zones = {};
	struct zone_prefix peer;

	if (streq(end->name, "(many)")) {
		for (uint32_t zone = 0; zone < ZONE_FIRST_NAMED + question->outside.nr; zone++)
			*list_push(work->arena, &zones) = zone;
		return zones;
	}
	if (prefix_parse(string_or(path->address, end->name), &peer.address, &peer.bits) < 0) {
		*list_push(work->arena, &zones) = ZONE_OUTSIDE;
		return zones;
	}
	zones = matrix_zones_of(work->arena, question, &peer.address);
	for (uint32_t i = 0; i < question->outside.nr && peer.bits < DFW_ADDR_BITS; i++)
		if (zone_lies_within(&question->outside.items[i], &peer))
			*list_push(work->arena, &zones) = ZONE_FIRST_NAMED + i;
	return zones;
}
