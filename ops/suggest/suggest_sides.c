// SPDX-License-Identifier: GPL-2.0
/* Chooses the groups and addresses that stand for the two ends of a suggested rule. */
#include "ops/suggest/segmentation_labels.h"
#include "ops/suggest/suggest_draft.h"

#define MAX_INLINE 4 /* members of a rule's source or destination; more become a group */
/* A service is shared if at least so many groups use it, and few others do not. */
#define MIN_SHARING_GROUPS   5
#define SHARING_PER_EXCEPTED 4

static void add_to_side(struct draft *made, struct side_text *text, const char *label,
			const char *member)
{
	text->label = text->members.nr ? NULL : label;
	*list_push(made->arena, &text->members) = member;
}

static void add_group_to_side(struct draft *made, struct side_text *text, const char *name)
{
	add_to_side(made, text, name, quoted_if_needed(made->arena, name));
}

/* The vports with a tag, or all vports; and those of their groups that a rule leaves out. */
struct shared_scope {
	struct string_entry tag; /* its key is NULL for all vports */
	LIST_OF(const struct node_group *) excepted;
};

static size_t count_with_tag(const struct node_group *group, struct string_entry tag)
{
	size_t nr = 0;

	list_for_each (member, &group->members)
		if (!tag.key || streq(string_map_get(&(*member)->end.tags, tag.key), tag.value))
			nr++;
	return nr;
}

/* Finds the exceptions of *scope. Returns false if the side has a vport outside it. */
static bool fit_scope(struct draft *made, const struct rule_side *side, struct shared_scope *scope)
{
	bool *is_in_side = arena_new(made->arena, bool, made->graph->last_id + 1);

	list_for_each (group, &side->groups) {
		if (count_with_tag(*group, scope->tag) < (*group)->members.nr)
			return false;
		is_in_side[(*group)->id] = true;
	}
	list_for_each (group, &made->graph->groups)
		if (!is_in_side[(*group)->id] && count_with_tag(*group, scope->tag))
			*list_push(made->arena, &scope->excepted) = *group;
	return true;
}

/* Whether the side has nearly all groups of the site, or of one environment or tenant. */
static bool find_shared_scope(struct draft *made, const struct rule_side *side,
			      struct shared_scope *best)
{
	if (side->groups.nr < MIN_SHARING_GROUPS)
		return false;
	fit_scope(made, side, best);
	list_for_each (tag, &side->groups.items[0]->members.items[0]->end.tags) {
		struct shared_scope scope = {.tag = *tag};

		if (key_names_scope(tag->key) && fit_scope(made, side, &scope) &&
		    scope.excepted.nr < best->excepted.nr)
			*best = scope;
	}
	/* The groups of a policy may overlap, so that an exception would take out too much. */
	if (made->graph->grouping == GROUP_BY_POLICY)
		return best->excepted.nr == 0;
	return best->excepted.nr * SHARING_PER_EXCEPTED <= side->groups.nr;
}

/* Adds the scope, which has the same vports as the side's groups, and also future ones. */
static void add_scope_to_side(struct draft *made, struct side_text *text,
			      struct shared_scope *scope, const char *wanted)
{
	struct string_list members = {};

	text->inherited = true;
	if (scope->tag.key)
		*list_push(made->arena, &members) =
			tags_selector(made->arena, &(struct string_map){&scope->tag, .nr = 1});
	else
		*list_push(made->arena, &members) = vport_selector(made->arena, "*");
	list_for_each (group, &scope->excepted)
		add_text(made, &members, "not %s",
			 quoted_if_needed(made->arena, suggest_name_of_group(made, *group)));
	if (scope->tag.key || scope->excepted.nr)
		add_group_to_side(made, text, suggest_define_last_group(made, wanted, &members));
	else
		add_to_side(made, text, NULL, "any-vport");
	text->label = NULL;
}

/* Returns the text for a rule's source or destination that consists of vports. A long list is
 * replaced by a new group, whose name is based on `wanted`. */
static struct side_text inside_text(struct draft *made, const struct rule_side *side,
				    const char *wanted)
{
	struct side_text text = {}, named = {};
	struct shared_scope scope = {};

	if (find_shared_scope(made, side, &scope))
		add_scope_to_side(made, &text, &scope, wanted);
	else
		list_for_each (group, &side->groups)
			add_group_to_side(made, &text, suggest_name_of_group(made, *group));
	/* Wrap each single vport in a group. In a tier with `applied-to`, a bare `vport` selector
	 * would match only that tier's vports. */
	list_for_each (vport, &side->nodes) {
		const char *name = (*vport)->end.name;
		struct string_list member = {};

		*list_push(made->arena, &member) = vport_selector(made->arena, name);
		if ((*vport)->group)
			suggest_confine_to_tags(made, (*vport)->group, &member);
		add_group_to_side(made, &text, suggest_define_group(made, name, &member));
	}
	if (text.members.nr <= MAX_INLINE)
		return text;
	named.inherited = text.inherited;
	add_group_to_side(made, &named, suggest_define_group(made, wanted, &text.members));
	named.label = NULL;
	return named;
}

/* Replaces the addresses of each crowded subnet by that subnet, a /24 or one of `v6_bits`. */
static struct string_list summarised(struct arena *arena, struct string_list addresses,
				     uint32_t v6_bits)
{
	struct hash_table counts = {};
	struct name_set result = {};

	list_for_each (address, &addresses) {
		size_t *count =
			hash_table_add_name(arena, &counts, subnet_around(arena, *address, v6_bits),
					    arena_new(arena, size_t, 1));

		++*count;
	}
	list_for_each (address, &addresses) {
		const char *subnet = subnet_around(arena, *address, v6_bits);
		const size_t *count = hash_table_find_name(&counts, subnet);

		suggest_set_add(arena, &result, *count > MAX_ADDRESSES ? subnet : *address);
	}
	return result.names;
}

/* Appends exceptions to `members`, so that a rule for whole subnets admits neither the vports nor
 * the port scanners within them. `subnets` is NULL if the rule covers the internet. */
static void add_exceptions(struct draft *made, struct string_list *members,
			   const struct name_set *subnets)
{
	if (subnets)
		add_text(made, members, "not any-vport");
	list_for_each (scanner, &made->scanners)
		if (!subnets || suggest_set_has(subnets, subnet_around(made->arena, *scanner, 48)))
			add_text(made, members, "not %s", *scanner);
}

/* Returns the text for a rule's source or destination that consists of peers other than vports.
 * `wanted` names the group of their addresses, unless that is one address or subnet. */
static struct side_text outside_text(struct draft *made, const struct rule_side *side,
				     const char *wanted)
{
	struct arena *arena = made->arena;
	struct string_list addresses = side->addresses;
	struct name_set subnets = {};
	struct side_text text = {};

	if (side->internet) {
		const struct group *group = policy_group(made->active, POLICY_INTERNET);
		const bool is_redefined = group && !group_is_internet(group);

		add_to_side(made, &text, POLICY_INTERNET,
			    is_redefined ? INTERNET_MEMBERS : POLICY_INTERNET);
		add_exceptions(made, &text.members, NULL);
		text.wide = true;
		return text;
	}
	list_for_each (peer, &side->nodes) {
		const struct traffic_end *end = &(*peer)->end;
		struct string_list fqdn = {};

		if (end->kind == END_KIND_GROUP)
			add_group_to_side(made, &text, end->name);
		if (end->kind != END_KIND_NAME)
			continue;
		add_text(made, &fqdn, "fqdn %s", suggest_in_quotes(arena, end->name));
		add_group_to_side(made, &text, suggest_define_group(made, end->name, &fqdn));
	}
	if (!addresses.nr)
		return text;
	list_for_each (address, &addresses)
		suggest_set_add(arena, &subnets, subnet_around(arena, *address, 48));
	addresses = summarised(arena, summarised(arena, addresses, 64), 48);
	list_for_each (address, &addresses)
		if (strchr(*address, '/'))
			text.wide = true;
	text.by_address = subnets.names.nr == 1 && (text.wide || addresses.nr == 1);
	if (addresses.nr == 1 && !text.wide)
		wanted = arena_printf(arena, "host-%s", addresses.items[0]);
	else if (text.by_address)
		wanted = arena_printf(arena, "net-%.*s", (int)strcspn(subnets.names.items[0], "/"),
				      subnets.names.items[0]);
	if (text.wide)
		add_exceptions(made, &addresses, &subnets);
	add_group_to_side(made, &text, suggest_define_group(made, wanted, &addresses));
	return text;
}

/* Returns the text for a destination that consists of shared or multicast addresses. */
static struct side_text literal_text(struct draft *made, const struct rule_side *side)
{
	struct side_text text = {.members = side->addresses};

	if (side->groups.nr == 1)
		text.label = arena_printf(made->arena, "%s-vip", side->groups.items[0]->name);
	return text;
}

struct side_text suggest_text_of_side(struct draft *made, const struct rule_side *side,
				      const char *wanted)
{
	if (side->inside && side->addresses.nr)
		return literal_text(made, side);
	if (side->inside)
		return inside_text(made, side, wanted);
	return outside_text(made, side, wanted);
}
