// SPDX-License-Identifier: GPL-2.0
/* Groups vports for `policy suggest`: by the tags that explain their traffic, then by their names,
 * and by the traffic itself where neither tells them apart.
 *
 * Vports are compared by their traffic profile: the set of (peer, service, direction) of their
 * answered flows. In doubt a group is split, since that costs a longer rule, while a wrong merger
 * opens traffic.
 *
 * A stem is a vport's name without the part that tells replicas apart: "crm-web" for "crm-web2". A
 * vport is untidy if one of its grouping tags is missing or misspelt. */
#include "log.h"
#include "segmentation_labels.h"
#include "util.h"
#include "word_list.h"
#include "sorted.h"

#define MAX_GROUPING_KEYS 12
#define GENERIC_STEMS	  "vm ct srv server host node guest instance" /* these imply no role */
/* Profiles that overlap by less than this belong to different roles. */
#define OVERLAP_OF_TAGS	   0.25
#define OVERLAP_OF_STEMS   0.75
#define OVERLAP_OF_MEMBERS 0.2

struct partition {
	struct node_list *items;
	size_t nr, capacity;
};

struct grouper {
	struct segmentation *graph;
	struct arena *arena;
	struct tag_keys keys; /* the tag keys by which the vports are grouped */
	/* These are indexed by a node's id. */
	const char **stems;
	/* a text for each node; split_by_marks() puts nodes with equal texts together */
	const char **marks;
	bool *untidy; /* one of the tags is missing or misspelt */
};

static bool stem_is_telling(const char *stem)
{
	return stem[0] && !word_listed(GENERIC_STEMS, stem);
}

/* ---- Traffic profiles ------------------------------------------------------------------------ */

enum peer_detail { PEER_NODES, PEER_GROUPS, PEER_TIDY_GROUPS };

static void add_to_profile(const struct grouper *grouper, struct arena *arena,
			   struct i64_list *profile, const struct traffic_node *node,
			   enum peer_detail detail)
{
	list_for_each (item, &node->edges) {
		const struct traffic_edge *edge = *item;
		const struct traffic_node *peer = edge->to;
		uint32_t own_fan = edge->fan_out, peer_fan = edge->fan_in;
		int64_t direction = DFW_OUT, peer_id = 0;

		if (edge->to == node) {
			peer = edge->from;
			own_fan = edge->fan_in;
			peer_fan = edge->fan_out;
			direction = DFW_IN;
		}
		/* Skip services that much of the fleet uses, such as DNS: they say nothing about a
		 * vport's role. */
		if (edge->kind != EDGE_ANSWERED || is_shared_service(grouper->graph, peer_fan))
			continue;
		if (detail == PEER_TIDY_GROUPS && grouper->untidy[peer->id])
			continue;
		if (detail == PEER_NODES && peer->end.inside)
			peer_id = peer->id;
		else if (peer->group && !is_shared_service(grouper->graph, own_fan))
			peer_id = peer->group->id;
		*list_push(arena, profile) =
			peer_id << 32 | (int64_t)edge->service << 1 | direction;
	}
}

/* Returns the joint profile of the nodes, sorted and without duplicates. */
static struct i64_list profile_of(const struct grouper *grouper, struct arena *arena,
				  struct node_list nodes, enum peer_detail detail)
{
	struct i64_list profile = {};
	size_t nr = 0;

	list_for_each (node, &nodes)
		add_to_profile(grouper, arena, &profile, *node, detail);
	list_sort(&profile, compare_i64);
	list_for_each (entry, &profile)
		if (!nr || profile.items[nr - 1] != *entry)
			profile.items[nr++] = *entry;
	profile.nr = nr;
	return profile;
}

static struct node_list only_node(struct traffic_node **node)
{
	return (struct node_list){.items = node, .nr = 1};
}

static const char *profile_text(struct arena *arena, struct i64_list profile)
{
	struct string_list entries = {};

	list_for_each (entry, &profile)
		*list_push(arena, &entries) = arena_printf(arena, "%llx", (long long)*entry);
	return strings_joined(arena, &entries, " ");
}

/* Splits the nodes into parts with equal grouper->marks. A node without a mark is left out. */
static struct partition split_by_marks(const struct grouper *grouper, struct arena *arena,
				       struct node_list nodes)
{
	struct hash_table numbers = {};
	struct partition parts = {};

	list_for_each (node, &nodes) {
		const char *mark = grouper->marks[(*node)->id];
		uint32_t number;

		if (!mark)
			continue;
		if (hash_table_number(arena, &numbers, mark, strlen(mark) + 1, &number))
			list_push(arena, &parts);
		*list_push(arena, &parts.items[number]) = *node;
	}
	return parts;
}

/* shared / total is 1 if all parts have the same profile, and 0 if they have nothing in common. For
 * two parts it is the Jaccard index. */
struct overlap {
	double shared, total;
	size_t nr_parts;
};

/* Adds the overlap of the parts into which the marks split these nodes. */
static void add_overlap(const struct grouper *grouper, struct node_list nodes,
			enum peer_detail detail, struct overlap *sum)
{
	_cleanup_arena_ struct arena scratch = {};
	const struct partition parts = split_by_marks(grouper, &scratch, nodes);
	struct hash_table distinct = {};
	size_t nr_entries = 0, nr_parts = 0;

	if (parts.nr < 2)
		return;
	list_for_each (part, &parts) {
		const struct i64_list profile = profile_of(grouper, &scratch, *part, detail);

		list_for_each (entry, &profile)
			hash_table_add(&scratch, &distinct, entry, sizeof(*entry), entry);
		nr_entries += profile.nr;
		if (profile.nr)
			nr_parts++;
	}
	if (nr_parts < 2)
		return;
	sum->shared += (double)(nr_entries - distinct.nr) / (double)(nr_parts - 1);
	sum->total += (double)distinct.nr;
	sum->nr_parts += nr_parts;
}

/* Makes a group of each part, and adds the parts to *all. */
static void make_groups(struct grouper *grouper, struct partition parts, struct partition *all)
{
	list_for_each (part, &parts) {
		node_group_new(grouper->graph, *part);
		*list_push(grouper->arena, all) = *part;
	}
}

/* ---- Choosing the tags ----------------------------------------------------------------------- */

/* Returns the value with any misspelling corrected, or NULL. */
static const char *meant_value(const struct tag_key *key, const struct traffic_node *node)
{
	const struct tag_label *value = key->values[node->id];

	if (!value)
		return NULL;
	return value->meant ? value->meant->text : value->text;
}

/* Returns a text that is equal for the nodes with the same values of the chosen keys. */
static const char *tags_text(const struct grouper *grouper, const struct traffic_node *node,
			     bool corrected)
{
	struct string_list values = {};

	list_for_each (key, &grouper->keys) {
		const struct tag_label *value = (*key)->values[node->id];

		if (value && value->meant && corrected)
			value = value->meant;
		*list_push(grouper->arena, &values) = value ? value->text : "\t";
	}
	return strings_joined(grouper->arena, &values, "\n");
}

static bool has_untidy_tags(const struct grouper *grouper, const struct traffic_node *node)
{
	bool tagged = false;

	list_for_each (key, &grouper->keys) {
		const struct tag_label *value = (*key)->values[node->id];

		if (value ? value->meant != NULL : !(*key)->optional)
			return true;
		if (value)
			tagged = true;
	}
	return !tagged;
}

/* Groups the vports by the keys that are chosen so far. */
static struct partition group_by_keys(struct grouper *grouper)
{
	const struct node_list vports = grouper->graph->vports;
	struct partition groups = {};

	list_for_each (vport, &vports) {
		grouper->marks[(*vport)->id] = tags_text(grouper, *vport, true);
		grouper->untidy[(*vport)->id] =
			grouper->keys.nr && has_untidy_tags(grouper, *vport);
	}
	make_groups(grouper, split_by_marks(grouper, grouper->arena, vports), &groups);
	return groups;
}

static struct overlap overlap_of_key(struct grouper *grouper, const struct partition *groups,
				     const struct tag_key *key)
{
	struct overlap overlap = {};

	list_for_each (vport, &grouper->graph->vports) {
		const char *value = meant_value(key, *vport);

		if (key->optional)
			value = string_or(value, "\t");
		grouper->marks[(*vport)->id] = grouper->untidy[(*vport)->id] ? NULL : value;
	}
	list_for_each (group, groups)
		add_overlap(grouper, *group, PEER_TIDY_GROUPS, &overlap);
	return overlap;
}

/* Whether nearly each vport has a value of its own, as with a serial number. */
static bool identifies_vports(const struct segmentation *graph, const struct tag_key *key)
{
	size_t nr_unique = 0;

	list_for_each (vport, &graph->vports)
		if (key->values[(*vport)->id] && key->values[(*vport)->id]->uses == 1)
			nr_unique++;
	return nr_unique > 8 && 10 * nr_unique > 9 * key->label.uses;
}

/* Returns the key that best separates different roles within the present groups, or NULL. */
static struct tag_key *most_telling_key(struct grouper *grouper, const struct tag_keys *candidates)
{
	const struct partition groups = group_by_keys(grouper);
	double least = OVERLAP_OF_TAGS;
	struct tag_key *best = NULL;

	list_for_each (key, candidates) {
		const struct overlap overlap = overlap_of_key(grouper, &groups, *key);

		if (overlap.shared < least * overlap.total) {
			least = overlap.shared / overlap.total;
			best = *key;
		}
	}
	return best;
}

static void choose_keys(struct grouper *grouper, const struct tag_keys *all)
{
	struct tag_keys candidates = {};

	list_for_each (key, all) {
		if ((*key)->conventional)
			*list_push(grouper->arena, &grouper->keys) = *key;
		else if (!(*key)->optional && !identifies_vports(grouper->graph, *key))
			*list_push(grouper->arena, &candidates) = *key;
	}
	list_for_each (key, &candidates) {
		struct partition groups;

		if (grouper->keys.nr == MAX_GROUPING_KEYS ||
		    !key_confines_traffic(grouper->graph, *key))
			continue;
		groups = group_by_keys(grouper);
		if (overlap_of_key(grouper, &groups, *key).nr_parts)
			*list_push(grouper->arena, &grouper->keys) = *key;
	}
	while (grouper->keys.nr < MAX_GROUPING_KEYS) {
		struct tag_key *key = most_telling_key(grouper, &candidates);

		if (!key)
			break;
		*list_push(grouper->arena, &grouper->keys) = key;
	}
}

static int compare_key_texts(const void *a, const void *b)
{
	const struct tag_key *x = *(void *const *)a, *y = *(void *const *)b;

	return strcmp(x->label.text, y->label.text);
}

static int take_keys(struct grouper *grouper)
{
	struct segmentation *graph = grouper->graph;
	const struct tag_keys all = collect_tag_keys(graph);

	list_for_each (key, &all)
		*list_push(grouper->arena, &graph->all_keys) = (*key)->label.text;
	if (graph->keys.nr > MAX_GROUPING_KEYS)
		return fail(-EINVAL, "at most %d tags can be combined", MAX_GROUPING_KEYS);
	list_for_each (text, &graph->keys) {
		struct tag_key *key = find_tag_key(grouper->arena, &all, *text);

		if (!key)
			return fail(-EINVAL, "no vport has the tag \"%s\"", *text);
		key->optional = false;
		*list_push(grouper->arena, &grouper->keys) = key;
	}
	list_for_each (key, &all)
		find_misspellings(graph, *key);
	if (graph->grouping == GROUP_AUTOMATICALLY) {
		choose_keys(grouper, &all);
		list_sort(&grouper->keys, compare_key_texts);
	}
	graph->keys = (struct string_list){};
	list_for_each (key, &grouper->keys)
		*list_push(grouper->arena, &graph->keys) = (*key)->label.text;
	return 0;
}

/* ---- Vports with untidy tags ----------------------------------------------------------------- */

struct group_match {
	struct node_group *group; /* NULL if several groups match */
	struct i64_list profile;
};

struct group_index {
	struct hash_table by_tags, by_stem, by_profile;
};

static void add_match(struct arena *arena, struct hash_table *table, const char *text,
		      const struct group_match *match)
{
	struct group_match *first =
		hash_table_add_name(arena, table, text, arena_copy(arena, match, sizeof(*match)));

	if (first->group != match->group || !text[0])
		first->group = NULL;
}

static void index_group(const struct grouper *grouper, struct group_index *index,
			struct node_list members)
{
	struct arena *arena = grouper->arena;
	const struct group_match match = {members.items[0]->group,
					  profile_of(grouper, arena, members, PEER_TIDY_GROUPS)};

	if (!grouper->untidy[members.items[0]->id])
		add_match(arena, &index->by_tags, tags_text(grouper, members.items[0], false),
			  &match);
	add_match(arena, &index->by_profile, profile_text(arena, match.profile), &match);
	list_for_each (member, &members)
		if (stem_is_telling(grouper->stems[(*member)->id]))
			add_match(arena, &index->by_stem, grouper->stems[(*member)->id], &match);
}

/* Whether the node fits the group of `match`: none of its tags contradicts the group's, and all of
 * its traffic (`profile`) also occurs in the group's profile. */
static bool fits_group(const struct grouper *grouper, const struct traffic_node *node,
		       struct i64_list profile, const struct group_match *match)
{
	if (!match || !match->group || profile.nr > match->profile.nr)
		return false;
	list_for_each (key, &grouper->keys) {
		const char *value = meant_value(*key, node);

		if (value && !streq(value, meant_value(*key, match->group->members.items[0])))
			return false;
	}
	list_for_each (entry, &profile)
		if (!bsearch(entry, match->profile.items, match->profile.nr, sizeof(*entry),
			     compare_i64))
			return false;
	return true;
}

/* Returns the group that the vport's tags, name or traffic point to, or NULL. */
static struct node_group *presumed_group(const struct grouper *grouper,
					 const struct group_index *index, struct traffic_node *node,
					 struct i64_list profile)
{
	const struct group_match *matches[] = {
		hash_table_find_name(&index->by_tags, tags_text(grouper, node, true)),
		hash_table_find_name(&index->by_stem, grouper->stems[node->id]),
		hash_table_find_name(&index->by_profile, profile_text(grouper->arena, profile)),
	};

	for (size_t i = 0; i < ARRAY_SIZE(matches); i++)
		if (fits_group(grouper, node, profile, matches[i]))
			return matches[i]->group;
	return NULL;
}

/* Adds the untidy vports to the groups that their traffic confirms. Returns the others. A name or a
 * similar tag alone is not enough, since a guest's owner may have chosen it. */
static struct node_list adopt_untidy(struct grouper *grouper, struct partition *groups,
				     struct node_list untidy)
{
	struct group_index index = {};
	struct node_list rest = {};

	list_for_each (group, groups)
		index_group(grouper, &index, *group);
	list_for_each (vport, &untidy) {
		const struct i64_list profile =
			profile_of(grouper, grouper->arena, only_node(vport), PEER_TIDY_GROUPS);
		struct node_group *group = presumed_group(grouper, &index, *vport, profile);

		if (group && profile.nr) {
			*list_push(grouper->arena, &group->members) = *vport;
			(*vport)->group = group;
		} else {
			*list_push(grouper->arena, &rest) = *vport;
		}
	}
	list_for_each (group, groups)
		*group = group->items[0]->group->members;
	return rest;
}

/* Assigns each deleted vport to the group that its tags or name point to, so that its logged
 * traffic yields rules for the VMs that have replaced it. */
static void place_deleted_vports(struct grouper *grouper, const struct partition *groups)
{
	struct group_index index = {};

	list_for_each (group, groups)
		index_group(grouper, &index, *group);
	list_for_each (node, &grouper->graph->nodes)
		if ((*node)->end.gone)
			(*node)->group =
				presumed_group(grouper, &index, *node, (struct i64_list){});
}

/* ---- Splitting groups ------------------------------------------------------------------------ */

/* Splits the groups in which vports with different stems also have different traffic. */
static struct partition split_by_stems(struct grouper *grouper, const struct partition *groups)
{
	struct partition result = {};

	list_for_each (group, groups) {
		struct overlap overlap = {};

		list_for_each (member, group) {
			const char *stem = grouper->stems[(*member)->id];

			grouper->marks[(*member)->id] = stem[0] ? stem : NULL;
		}
		add_overlap(grouper, *group, PEER_NODES, &overlap);
		if (overlap.shared >= OVERLAP_OF_STEMS * overlap.total) {
			*list_push(grouper->arena, &result) = *group;
			continue;
		}
		list_for_each (member, group)
			grouper->marks[(*member)->id] = grouper->stems[(*member)->id];
		make_groups(grouper, split_by_marks(grouper, grouper->arena, *group), &result);
	}
	return result;
}

static bool mixes_roles(struct grouper *grouper, struct node_list members)
{
	const uint32_t first = members.items[0]->id;
	struct overlap overlap = {};

	if (grouper->untidy[first] && !stem_is_telling(grouper->stems[first]))
		return true;
	list_for_each (member, &members)
		grouper->marks[(*member)->id] = (*member)->end.name;
	add_overlap(grouper, members, PEER_GROUPS, &overlap);
	if (!grouper->untidy[first] && overlap.nr_parts < 3)
		return false;
	return overlap.shared < OVERLAP_OF_MEMBERS * overlap.total;
}

/* Splits the groups whose members have little in common into vports with the same peers. */
static struct partition split_by_traffic(struct grouper *grouper, const struct partition *groups)
{
	struct arena *arena = grouper->arena;
	struct partition result = {}, mixed = {};

	list_for_each (group, groups) {
		if (mixes_roles(grouper, *group))
			*list_push(arena, &mixed) = *group;
		else
			*list_push(arena, &result) = *group;
	}
	list_for_each (group, &mixed) {
		list_for_each (member, group) {
			const struct i64_list profile =
				profile_of(grouper, arena, only_node(member), PEER_NODES);

			grouper->marks[(*member)->id] = (*member)->end.name;
			if (profile.nr)
				grouper->marks[(*member)->id] = profile_text(arena, profile);
		}
		make_groups(grouper, split_by_marks(grouper, arena, *group), &result);
	}
	return result;
}

/* ---- Describing the groups ------------------------------------------------------------------- */

static const char *tag_problem_of(const struct grouper *grouper, const struct traffic_node *vport)
{
	struct arena *arena = grouper->arena;
	struct string_list problems = {};

	list_for_each (item, &grouper->keys) {
		const char *key = (*item)->label.text, *meant = meant_value(*item, vport);
		const char *written = string_map_get(&vport->end.tags, key);

		if (!meant && !(*item)->optional)
			*list_push(arena, &problems) = arena_printf(arena, "no tag %s", key);
		else if (meant && !written)
			*list_push(arena, &problems) =
				arena_printf(arena, "the key %s is spelt differently", key);
		else if (meant && !streq(written, meant))
			*list_push(arena, &problems) =
				arena_printf(arena, "%s=%s resembles %s", key, written, meant);
	}
	if (!problems.nr)
		return NULL;
	return strings_joined(arena, &problems, ", ");
}

/* Proposes a name for the group, and decides which members are selected by tags and which are
 * listed by name. `by_tags` says that tags can be used, because no other group has vports with the
 * tags of the first member. */
static void describe_group(const struct grouper *grouper, struct node_group *group, bool by_tags)
{
	struct arena *arena = grouper->arena;
	const struct traffic_node *first = group->members.items[0];
	const char *stem = grouper->stems[first->id];
	const bool replicated = group->members.nr > 1 || strpbrk(first->end.name, "0123456789");
	struct string_list values = {};

	list_for_each (key, &grouper->keys) {
		const char *value = meant_value(*key, first);

		if (value)
			*list_push(arena, &values) = value;
		if (by_tags)
			*list_push(arena, &group->tags) =
				(struct string_entry){(*key)->label.text, value};
	}
	list_for_each (member, &group->members)
		if (!by_tags || (*member)->tag_problem || grouper->untidy[(*member)->id])
			*list_push(arena, &group->listed) = *member;
	group->unidentified = !values.nr && !stem_is_telling(stem);
	if (by_tags)
		group->name = strings_joined(arena, &values, "-");
	else if (stem_is_telling(stem) && replicated && grouper->graph->grouping != GROUP_BY_VPORT)
		group->name = stem;
	else if (group->members.nr > 1)
		group->name = arena_printf(arena, "like-%s", first->end.name);
	else
		group->name = first->end.name;
	group->name = string_or(first->policy_group, group->name);
}

static void describe_groups(struct grouper *grouper, const struct partition *groups)
{
	struct arena *arena = grouper->arena;
	struct hash_table by_tags = {};

	list_for_each (vport, &grouper->graph->vports) {
		(*vport)->tag_problem = tag_problem_of(grouper, *vport);
		add_match(arena, &by_tags, tags_text(grouper, *vport, false),
			  &(struct group_match){.group = (*vport)->group});
	}
	list_for_each (members, groups) {
		const struct traffic_node *first = members->items[0];
		const struct group_match *match =
			hash_table_find_name(&by_tags, tags_text(grouper, first, false));

		describe_group(grouper, first->group, match->group && !grouper->untidy[first->id]);
		*list_push(arena, &grouper->graph->groups) = first->group;
	}
}

/* Returns a text that is equal for the vports that form a group although they lack tidy tags. */
static const char *fallback_mark(const struct grouper *grouper, const struct traffic_node *vport)
{
	const enum grouping grouping = grouper->graph->grouping;
	const char *stem = grouper->stems[vport->id];
	const bool telling = stem_is_telling(stem);

	if (vport->policy_group)
		return arena_printf(grouper->arena, "group %s", vport->policy_group);
	if (grouping == GROUP_BY_VPORT || (grouping != GROUP_AUTOMATICALLY && !telling))
		return vport->end.name;
	return arena_printf(grouper->arena, "%s\n%s", tags_text(grouper, vport, false), stem);
}

int segmentation_find_groups(struct segmentation *graph)
{
	struct arena *arena = graph->arena;
	struct grouper grouper = {
		.graph = graph,
		.arena = arena,
		.stems = find_name_stems(graph),
		.marks = arena_new(arena, const char *, graph->nodes.nr + 1),
		.untidy = arena_new(arena, bool, graph->nodes.nr + 1),
	};
	struct node_list tidy = {}, untidy = {};
	struct partition groups = {};
	int r = take_keys(&grouper);

	if (r < 0)
		return r;
	list_for_each (vport, &graph->vports) {
		grouper.marks[(*vport)->id] = tags_text(&grouper, *vport, false);
		grouper.untidy[(*vport)->id] = has_untidy_tags(&grouper, *vport);
		if (grouper.untidy[(*vport)->id])
			*list_push(arena, &untidy) = *vport;
		else
			*list_push(arena, &tidy) = *vport;
	}
	make_groups(&grouper, split_by_marks(&grouper, arena, tidy), &groups);
	if (graph->grouping == GROUP_AUTOMATICALLY)
		groups = split_by_stems(&grouper, &groups);
	untidy = adopt_untidy(&grouper, &groups, untidy);
	list_for_each (vport, &untidy)
		grouper.marks[(*vport)->id] = fallback_mark(&grouper, *vport);
	make_groups(&grouper, split_by_marks(&grouper, arena, untidy), &groups);
	if (graph->grouping == GROUP_AUTOMATICALLY)
		groups = split_by_traffic(&grouper, &groups);
	describe_groups(&grouper, &groups);
	place_deleted_vports(&grouper, &groups);
	return 0;
}
