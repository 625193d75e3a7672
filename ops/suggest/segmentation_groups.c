// SPDX-License-Identifier: GPL-2.0
/* Groups vports for `policy suggest`: by the tags that explain their traffic, then by their names,
 * and by the traffic itself where neither tells them apart.
 *
 * Vports are compared by their traffic profile: the set of (peer, service, direction) of their
 * answered flows. In doubt a group is split, since that costs a longer rule, while a wrong merger
 * opens traffic. The NICs of a VM are compared as one, unless their tags differ.
 *
 * A stem is a vport's name without the part that tells replicas apart: "crm-web" for "crm-web2". A
 * vport is untidy if one of its grouping tags is missing. Values that are merely similar, such as
 * "prod" and "preprod", are different values: only the comments mention their likeness. */
#include <fnmatch.h>

#include "common/base/log.h"
#include "ops/suggest/segmentation_labels.h"
#include "common/base/util.h"
#include "common/base/word_list.h"
#include "common/base/sorted.h"

#define MAX_GROUPING_KEYS 12
#define MAX_SPELLINGS	  4
#define MAX_STRANGERS	  256 /* tags that so many vports of other groups have are of no use */
#define GENERIC_STEMS	  "vm ct srv server host node guest instance" /* these imply no role */
/* Profiles that overlap by less than this belong to different roles. */
#define OVERLAP_OF_TAGS	   0.25
#define OVERLAP_OF_STEMS   0.75
#define OVERLAP_OF_MEMBERS 0.2

struct partition {
	LIST_OF(struct node_list);
};

struct grouper {
	struct segmentation *graph;
	struct arena *arena;
	struct fleet_keys keys; /* the tag keys by which the vports are grouped */
	struct fleet_keys other_role_keys;
	struct hash_table tagged; /* maps "KEY=VALUE" to a struct node_list */
	/* These are indexed by a node's id. */
	const char **stems;
	/* a text for each node; split_by_marks() puts nodes with equal texts together */
	const char **marks;
	bool *untidy; /* one of the tags is missing */
};

static bool stem_is_telling(const char *stem)
{
	return stem[0] && !word_listed(GENERIC_STEMS, stem);
}

/* Whether its tags tell what the vport does, even if one of them is missing. */
static bool has_role_of_application(const struct grouper *grouper, const struct traffic_node *node)
{
	bool has_role = false;

	list_for_each (key, &grouper->keys) {
		if ((*key)->values[node->id] && (*key)->names_role)
			has_role = true;
		if (!(*key)->values[node->id] && !(*key)->names_scope && !(*key)->optional)
			return false;
	}
	return has_role;
}

/* ---- Traffic profiles ------------------------------------------------------------------------ */

#define DHCP_SERVER_ENTRY (-1)

enum peer_detail { PEER_NODES, PEER_GROUPS, PEER_TIDY_GROUPS };

static void add_to_profile(const struct grouper *grouper, struct arena *arena,
			   struct i64_list *profile, const struct traffic_node *node,
			   enum peer_detail detail)
{
	list_for_each (item, &node->edges) {
		const struct traffic_edge *edge = *item;
		const struct traffic_node *peer = edge->to;
		const bool is_served =
			edge->kind == EDGE_ANSWERED ||
			(edge->kind == EDGE_ONE_WAY && needs_no_answer(&edge->row->path));
		uint32_t own_fan = edge->fan_out, peer_fan = edge->fan_in;
		int64_t direction = DFW_OUT, peer_id = 0;

		if (edge->to == node) {
			peer = edge->from;
			own_fan = edge->fan_in;
			peer_fan = edge->fan_out;
			direction = DFW_IN;
		}
		if (edge->kind == EDGE_DHCP)
			*list_push(arena, profile) = DHCP_SERVER_ENTRY;
		/* Skip services that much of the fleet uses, such as DNS: they say nothing about a
		 * vport's role. */
		if (!is_served || edge->two_way || is_shared_service(grouper->graph, peer_fan))
			continue;
		if (detail == PEER_TIDY_GROUPS && grouper->untidy[peer->id])
			continue;
		/* The members of a cluster have different peers, but are alike. */
		if (peer->group && peer->group == node->group &&
		    has_role_of_application(grouper, node))
			peer_id = node->group->id;
		else if (detail == PEER_NODES && peer->end.inside)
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

/* Returns a text that is equal for all of vport->nics. */
static const char *vm_mark(const struct traffic_node *vport)
{
	return vport->nics.items[0]->end.name;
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

/* Returns the node's value, or NULL. */
static const char *usual_value(const struct tag_key *key, const struct traffic_node *node)
{
	const struct tag_label *value = key->values[node->id];

	if (!value)
		return NULL;
	return value->text;
}

/* Returns a text that is equal for the nodes with the same values of the chosen keys. */
static const char *tags_text(const struct grouper *grouper, const struct traffic_node *node)
{
	struct string_list values = {};

	list_for_each (key, &grouper->keys)
		*list_push(grouper->arena, &values) = string_or(usual_value(*key, node), "\t");
	return strings_joined(grouper->arena, &values, "\n");
}

static bool has_untidy_tags(const struct grouper *grouper, const struct traffic_node *node)
{
	bool tagged = false;

	list_for_each (key, &grouper->keys) {
		const struct tag_label *value = (*key)->values[node->id];

		if (!value && !(*key)->optional)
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
		grouper->marks[(*vport)->id] = tags_text(grouper, *vport);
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
		const char *value = usual_value(key, *vport);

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
static struct tag_key *most_telling_key(struct grouper *grouper,
					const struct fleet_keys *candidates)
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

static void choose_keys(struct grouper *grouper, const struct fleet_keys *all)
{
	struct fleet_keys candidates = {};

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
	const struct fleet_keys all = collect_tag_keys(graph);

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
	if (graph->grouping == GROUP_AUTOMATICALLY) {
		choose_keys(grouper, &all);
		list_sort(&grouper->keys, compare_key_texts);
		list_for_each (key, &all)
			if ((*key)->names_role &&
			    !find_tag_key(grouper->arena, &grouper->keys, (*key)->label.text))
				*list_push(grouper->arena, &grouper->other_role_keys) = *key;
	}
	graph->keys = (struct string_list){};
	list_for_each (key, &grouper->keys) {
		*list_push(grouper->arena, &graph->keys) = (*key)->label.text;
		find_similar_values(graph, *key);
	}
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
		add_match(arena, &index->by_tags, tags_text(grouper, members.items[0]), &match);
	add_match(arena, &index->by_profile, profile_text(arena, match.profile), &match);
	list_for_each (member, &members)
		if (stem_is_telling(grouper->stems[(*member)->id]))
			add_match(arena, &index->by_stem, grouper->stems[(*member)->id], &match);
}

static bool profile_has(struct i64_list profile, int64_t entry)
{
	return profile.nr && bsearch(&entry, profile.items, profile.nr, sizeof(entry), compare_i64);
}

/* Whether the node fits the group of `match`: none of its tags contradicts the group's, and all of
 * its traffic (`profile`) also occurs in the group's profile. */
static bool fits_group(const struct grouper *grouper, const struct traffic_node *node,
		       struct i64_list profile, const struct group_match *match)
{
	if (!match || !match->group)
		return false;
	list_for_each (key, &grouper->keys) {
		const char *value = usual_value(*key, node);

		if (value && !streq(value, usual_value(*key, match->group->members.items[0])))
			return false;
	}
	list_for_each (entry, &profile) {
		/* The nodes of a cluster call each other. A group of one tidy node lacks that. */
		const bool is_mutual =
			*entry >> 32 == match->group->id && profile_has(profile, *entry ^ 1);

		if (!is_mutual && !profile_has(match->profile, *entry))
			return false;
	}
	return true;
}

/* Returns the group that the vport's tags, name or traffic point to, or NULL. */
static struct node_group *presumed_group(const struct grouper *grouper,
					 const struct group_index *index, struct traffic_node *node,
					 struct i64_list profile)
{
	const struct group_match *matches[] = {
		hash_table_find_name(&index->by_tags, tags_text(grouper, node)),
		hash_table_find_name(&index->by_stem, grouper->stems[node->id]),
		hash_table_find_name(&index->by_profile, profile_text(grouper->arena, profile)),
	};

	for (size_t i = 0; i < ARRAY_SIZE(matches); i++)
		if (fits_group(grouper, node, profile, matches[i]))
			return matches[i]->group;
	return NULL;
}

/* Whether the vport and a peer both have a role but lack a scope, such as the environment. They
 * may form one of their own, and the profile that would show this leaves such peers out. */
static bool shares_missing_scope(const struct grouper *grouper, const struct traffic_node *vport)
{
	if (!has_role_of_application(grouper, vport))
		return false;
	list_for_each (item, &vport->edges) {
		const struct traffic_edge *edge = *item;
		const bool is_client = edge->from == vport;
		const struct traffic_node *peer = is_client ? edge->to : edge->from;

		if (is_shared_service(grouper->graph, is_client ? edge->fan_in : edge->fan_out))
			continue;
		if (grouper->untidy[peer->id] && has_role_of_application(grouper, peer))
			return true;
	}
	return false;
}

/* Adds the untidy vports to the groups that their traffic confirms. Returns the others. A name
 * alone is not enough, since a guest's owner may have chosen it. */
static struct node_list adopt_untidy(struct grouper *grouper, struct partition *groups,
				     struct node_list untidy)
{
	struct group_index index = {};
	struct node_list rest = {};

	list_for_each (group, groups)
		index_group(grouper, &index, *group);
	list_for_each (vport, &untidy) {
		const struct i64_list profile =
			profile_of(grouper, grouper->arena, (*vport)->nics, PEER_TIDY_GROUPS);
		struct node_group *group = presumed_group(grouper, &index, *vport, profile);

		if (group && profile.nr && !shares_missing_scope(grouper, *vport)) {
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

	if (grouper->untidy[first] && !stem_is_telling(grouper->stems[first]) &&
	    !has_role_of_application(grouper, members.items[0]))
		return true;
	list_for_each (member, &members)
		grouper->marks[(*member)->id] = vm_mark(*member);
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
				profile_of(grouper, arena, (*member)->nics, PEER_NODES);

			grouper->marks[(*member)->id] = vm_mark(*member);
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
		const struct tag_label *value = (*item)->values[vport->id];
		const char *key = (*item)->label.text;
		const char *written = string_map_get(&vport->end.tags, key);

		if (!value && !(*item)->optional)
			*list_push(arena, &problems) = arena_printf(arena, "no tag %s", key);
		if (!value)
			continue;
		if (!written)
			*list_push(arena, &problems) =
				arena_printf(arena, "the key %s is spelt differently", key);
		if (value->similar)
			*list_push(arena, &problems) =
				arena_printf(arena, "%s=%s resembles %s, but is kept apart", key,
					     value->text, value->similar->text);
	}
	if (!problems.nr)
		return NULL;
	return strings_joined(arena, &problems, ", ");
}

static struct node_list *vports_with_tag(struct grouper *grouper, const struct string_entry *tag)
{
	struct arena *arena = grouper->arena;

	return hash_table_add_name(arena, &grouper->tagged,
				   arena_printf(arena, "%s=%s", tag->key, tag->value),
				   arena_new(arena, struct node_list, 1));
}

static bool has_tags(const struct traffic_node *vport, const struct string_map *tags)
{
	list_for_each (tag, tags)
		if (!streq(string_map_get(&vport->end.tags, tag->key), tag->value))
			return false;
	return true;
}

static bool has_group_tags(const struct traffic_node *vport, const struct node_group *group)
{
	list_for_each (tags, &group->tags)
		if (has_tags(vport, tags))
			return true;
	return false;
}

/* Returns the vports of other groups that have the group's tags. It stops at MAX_STRANGERS. */
static struct node_list strangers_with_tags(struct grouper *grouper, const struct node_group *group)
{
	struct node_list strangers = {};

	list_for_each (tags, &group->tags) {
		const struct node_list *fewest = &grouper->graph->vports;

		list_for_each (tag, tags)
			if (tag->value && vports_with_tag(grouper, tag)->nr < fewest->nr)
				fewest = vports_with_tag(grouper, tag);
		list_for_each (vport, fewest) {
			if ((*vport)->group != group && has_tags(*vport, tags))
				*list_push(grouper->arena, &strangers) = *vport;
			if (strangers.nr == MAX_STRANGERS)
				return strangers;
		}
	}
	return strangers;
}

/* Sets the group's tags to those of its first member: in their usual spelling, and as other members
 * spell them. Sets none if they are incomplete, and do not say what the vport does. */
static void take_tags(struct grouper *grouper, struct node_group *group,
		      const struct fleet_keys *keys)
{
	const uint32_t first = group->members.items[0]->id;
	bool telling = !grouper->untidy[first];
	struct string_map usual = {};

	list_for_each (key, keys) {
		const struct tag_label *value = (*key)->values[first];

		*list_push(grouper->arena, &usual) =
			(struct string_entry){(*key)->label.text, value ? value->text : NULL};
		if (value && !(*key)->names_scope)
			telling = true;
	}
	group->tags.nr = 0;
	if (!telling)
		return;
	*list_push(grouper->arena, &group->tags) = usual;
	list_for_each (member, &group->members) {
		struct string_map written = {};

		list_for_each (key, keys)
			if ((*key)->values[(*member)->id] == (*key)->values[first])
				*list_push(grouper->arena, &written) =
					tag_as_written(*member, (*key)->label.text);
		if (written.nr == keys->nr && group->tags.nr < MAX_SPELLINGS &&
		    !has_group_tags(*member, group))
			*list_push(grouper->arena, &group->tags) = written;
	}
}

static bool matches_any(const char *pattern, const struct node_list *vports)
{
	list_for_each (vport, vports)
		if (fnmatch(pattern, (*vport)->end.name, 0) == 0)
			return true;
	return false;
}

/* Tells the members from `strangers` with the same tags by patterns for their names. */
static void take_patterns(const struct grouper *grouper, struct node_group *group,
			  const struct node_list *strangers)
{
	bool has_wildcard = false;

	list_for_each (member, &group->members) {
		const char *name = (*member)->end.name, *stem = grouper->stems[(*member)->id];
		const char *pattern = replicas_pattern(grouper->arena, name, stem, false);

		if (!has_group_tags(*member, group) || string_list_has(&group->patterns, pattern))
			continue;
		if (matches_any(pattern, strangers))
			pattern = replicas_pattern(grouper->arena, name, stem, true);
		if (matches_any(pattern, strangers) || !stem_is_telling(stem))
			pattern = name;
		if (!streq(pattern, name))
			has_wildcard = true;
		if (!string_list_has(&group->patterns, pattern))
			*list_push(grouper->arena, &group->patterns) = pattern;
	}
	if (!has_wildcard)
		group->tags.nr = group->patterns.nr = 0;
}

/* Decides how the group selects its members, so that it includes their future replicas. Returns
 * whether its tags are enough for that, or it has none. */
static bool choose_selectors(struct grouper *grouper, struct node_group *group)
{
	const uint32_t first = group->members.items[0]->id;
	struct fleet_keys keys = {};
	struct node_list strangers;
	bool has_role = false;

	take_tags(grouper, group, &grouper->keys);
	if (!strangers_with_tags(grouper, group).nr)
		return true;
	list_for_each (key, &grouper->keys)
		*list_push(grouper->arena, &keys) = *key;
	list_for_each (key, &grouper->other_role_keys)
		if ((*key)->values[first])
			*list_push(grouper->arena, &keys) = *key;
	list_for_each (key, &keys)
		if ((*key)->names_role && (*key)->values[first])
			has_role = true;
	take_tags(grouper, group, &keys);
	strangers = strangers_with_tags(grouper, group);
	/* If the tags name a role, a minority with other traffic is wrongly tagged. */
	if (strangers.nr == MAX_STRANGERS || (has_role && strangers.nr >= 2 * group->members.nr)) {
		group->tags.nr = 0;
		return false;
	}
	if (group->members.nr >= 2 * strangers.nr &&
	    (has_role || !stem_is_telling(grouper->stems[first]))) {
		group->excepted = strangers;
		return true;
	}
	take_patterns(grouper, group, &strangers);
	return false;
}

/* `distinct`: no other group has the tags of the vport's group. */
static void propose_tags(const struct grouper *grouper, struct traffic_node *vport, bool distinct)
{
	const struct node_group *group = vport->group;

	vport->tag_problem = tag_problem_of(grouper, vport);
	if (!vport->tag_problem && !distinct)
		vport->tag_problem = "vports with other traffic have the same tags";
	list_for_each (key, &grouper->keys) {
		const struct string_entry tag = {(*key)->label.text,
						 usual_value(*key, group->members.items[0])};

		if (tag.value && !streq(string_map_get(&vport->end.tags, tag.key), tag.value))
			*list_push(grouper->arena, &vport->wanted_tags) = tag;
	}
	if ((!distinct || !group->tags.nr) && !group->unidentified &&
	    !string_map_get(&vport->wanted_tags, "role"))
		*list_push(grouper->arena, &vport->wanted_tags) =
			(struct string_entry){"role", group->name};
}

/* Proposes the group's name and selectors, and the tags that its members lack. */
static void describe_group(struct grouper *grouper, struct node_group *group)
{
	struct arena *arena = grouper->arena;
	const struct traffic_node *first = group->members.items[0];
	const char *stem = grouper->stems[first->id];
	const bool replicated = group->nr_vms > 1 || strpbrk(first->end.name, "0123456789");
	const bool distinct = choose_selectors(grouper, group);
	struct string_list values = {};

	group->unidentified = !stem_is_telling(stem);
	list_for_each (key, &grouper->keys)
		if (usual_value(*key, first))
			group->unidentified = false;
	if (distinct && group->tags.nr)
		list_for_each (tag, &group->tags.items[0])
			if (tag->value)
				*list_push(arena, &values) = tag->value;
	if (values.nr)
		group->name = strings_joined(arena, &values, "-");
	else if (stem_is_telling(stem) && replicated && grouper->graph->grouping != GROUP_BY_VPORT)
		group->name = stem;
	else if (group->nr_vms > 1)
		group->name = arena_printf(arena, "like-%s", first->end.name);
	else
		group->name = first->end.name;
	group->name = string_or(first->policy_group, group->name);
	list_for_each (member, &group->members) {
		if (!has_group_tags(*member, group))
			*list_push(arena, &group->listed) = *member;
		propose_tags(grouper, *member, distinct);
	}
}

static void describe_groups(struct grouper *grouper, const struct partition *groups)
{
	list_for_each (vport, &grouper->graph->vports)
		list_for_each (tag, &(*vport)->end.tags)
			*list_push(grouper->arena, vports_with_tag(grouper, tag)) = *vport;
	list_for_each (members, groups) {
		members->items[0]->group->nr_vms = count_vms(members);
		describe_group(grouper, members->items[0]->group);
		*list_push(grouper->arena, &grouper->graph->groups) = members->items[0]->group;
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
	if (grouping == GROUP_AUTOMATICALLY && has_role_of_application(grouper, vport))
		return tags_text(grouper, vport);
	if (grouping == GROUP_BY_VPORT || (grouping != GROUP_AUTOMATICALLY && !telling))
		return vport->end.name;
	return arena_printf(grouper->arena, "%s\n%s", tags_text(grouper, vport), stem);
}

/* Sets each vport's `nics`, and gives the NICs of a VM the stem of its first. */
static void find_nics(struct grouper *grouper)
{
	const struct node_list vports = grouper->graph->vports;
	struct partition vms;

	list_for_each (vport, &vports) {
		const char *vm = (*vport)->vm_id;

		if (grouper->graph->grouping == GROUP_BY_VPORT)
			vm = (*vport)->end.name;
		grouper->marks[(*vport)->id] =
			arena_printf(grouper->arena, "%s\n%s", vm, tags_text(grouper, *vport));
	}
	vms = split_by_marks(grouper, grouper->arena, vports);
	grouper->graph->nr_vms = vms.nr;
	list_for_each (nics, &vms)
		list_for_each (nic, nics) {
			(*nic)->nics = *nics;
			grouper->stems[(*nic)->id] = grouper->stems[nics->items[0]->id];
		}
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
	struct partition groups = {}, others = {};
	int r = take_keys(&grouper);

	if (r < 0)
		return r;
	find_nics(&grouper);
	list_for_each (vport, &graph->vports) {
		grouper.marks[(*vport)->id] = tags_text(&grouper, *vport);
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
	make_groups(&grouper, split_by_marks(&grouper, arena, untidy), &others);
	if (graph->grouping == GROUP_AUTOMATICALLY)
		others = split_by_stems(&grouper, &others);
	list_for_each (group, &others)
		*list_push(arena, &groups) = *group;
	if (graph->grouping == GROUP_AUTOMATICALLY)
		groups = split_by_traffic(&grouper, &groups);
	describe_groups(&grouper, &groups);
	place_deleted_vports(&grouper, &groups);
	return 0;
}
