// SPDX-License-Identifier: GPL-2.0
/* Writes the groups and rules of `policy suggest` in the policy language, with their evidence in
 * comments. The selection is the set of vports for which rules are wanted. */
#include <ctype.h>

#include "common/base/addr.h"
#include "common/base/hash.h"
#include "libdfw/pins/view.h"
#include "policy/analyse/lookup.h"
#include "policy/analyse/multicast.h"
#include "policy/followed.h"
#include "policy/language/model.h"
#include "policy/language/text_write.h"
#include "policy/language/words.h"
#include "ops/suggest/segmentation_labels.h"
#include "ops/suggest/suggest_text.h"
#include "libdfw/model/policy/policy_members.h"

#define MAX_INLINE 4   /* members of a rule's source or destination; more become a group */
#define MAX_LISTED 100 /* scanners or vports that a comment lists */

/* At the VM's end of a rule, `any` would leave out multicast and routed addresses. */
#define ALL_ADDRESSES "0.0.0.0/0, ::/0"

#define UNICAST_ADDRESSES "1.0.0.0-223.255.255.255, 2000::/3, fc00::/7"

/* A service is shared if at least so many groups use it, and few others do not. */
#define MIN_SHARING_GROUPS   5
#define SHARING_PER_EXCEPTED 4
#define MAX_WANTED_NAME	     54

#define MEMBERS_WIDTH 88 /* columns for the members on one line of a group */
/* Each `only tag` costs the compiler a set of nearly all vports, so larger fleets do without. */
#define MAX_VPORTS_FOR_ONLY 500

/* caps a row's flow count, so that no host's report can overflow a sum */
#define MAX_FLOWS_OF_ROW (1ULL << 40)

/* A set that keeps the order of insertion. It does not copy its strings. */
struct name_set {
	struct string_list names;
	struct hash_table table;
};

/* The suggestion while it is being written. */
struct draft {
	struct arena *arena;
	const struct segmentation *graph;
	const struct merge_plan *plan;
	const struct policy *active;
	const struct suggest_arguments *arguments;
	struct policy_suggestion *result;
	/* the clause " applied-to ..." for the new rules, or "" for all vports */
	const char *selection;
	const char *tier; /* the name of the tier that gets them */

	struct hash_table group_names; /* maps a wanted name and a members_key() to a name */
	const char **names_by_id;      /* of the graph's groups; NULL before the first use */
	struct hash_table taken;       /* maps "group web", "rule ssh", ... to its last suffix */
	struct string_list scanners;   /* their outside addresses */
	struct string_list groups;     /* the lines that define the new groups */
	/* those that overlap others; they come last, since the flow history shows each vport
	 * under the first group that contains it */
	struct string_list last_groups;
	struct hash_table active_groups; /* maps a members_key() to an operator's group */
	/* flow log rows that are reported only by a host that lacks their vports */
	size_t nr_unconfirmed;
};

#define add_text(made, list, ...) \
	(*list_push((made)->arena, list) = arena_printf((made)->arena, __VA_ARGS__))

/* ---- Names ----------------------------------------------------------------------------------- */

static bool set_has(const struct name_set *set, const char *name)
{
	return hash_table_find_name(&set->table, name);
}

static void set_add(struct arena *arena, struct name_set *set, const char *name)
{
	if (set_has(set, name))
		return;
	hash_table_add_name(arena, &set->table, name, (void *)name);
	*list_push(arena, &set->names) = name;
}

static bool is_prefix(const char *text)
{
	struct dfw_addr address;
	uint32_t bits;

	return prefix_parse(text, &address, &bits) == 0;
}

const char *on_one_line(struct arena *arena, const char *text)
{
	char *copy = arena_strdup(arena, text);

	for (char *at = copy; *at; at++)
		if (iscntrl((unsigned char)*at))
			*at = '?';
	return copy;
}

/* Returns a quoted and escaped string of the policy language. */
static const char *in_quotes(struct arena *arena, const char *text)
{
	char *quoted = arena_alloc(arena, 2 * strlen(text) + 3), *end = quoted;

	*end++ = '"';
	for (text = on_one_line(arena, text); *text; text++) {
		if (strchr("\"\\", *text))
			*end++ = '\\';
		*end++ = *text;
	}
	*end = '"';
	return quoted;
}

const char *quoted_if_needed(struct arena *arena, const char *name)
{
	return name_plain(name) ? name : in_quotes(arena, name);
}

const char *vport_selector(struct arena *arena, const char *name)
{
	return arena_printf(arena, "vport %s", in_quotes(arena, name));
}

/* Returns the test KEY=VALUE, or `not KEY` for a NULL value. */
static struct tag_expr *tag_test(struct arena *arena, const struct string_entry *tag)
{
	struct tag_expr *test = arena_new(arena, struct tag_expr, 1);
	struct tag_expr *negation;

	test->key = on_one_line(arena, tag->key);
	if (tag->value) {
		test->kind = TAG_EQUALS;
		test->value = on_one_line(arena, tag->value);
		return test;
	}
	test->kind = TAG_PRESENT;
	negation = arena_new(arena, struct tag_expr, 1);
	negation->kind = TAG_NOT;
	*list_push(arena, &negation->children) = test;
	return negation;
}

const char *tags_selector(struct arena *arena, const struct string_map *tags)
{
	struct tag_expr all = {.kind = TAG_AND};

	list_for_each (tag, tags)
		*list_push(arena, &all.children) = tag_test(arena, tag);
	return model_operand_text(arena, &(struct operand){.kind = OPERAND_TAG, .tag = &all});
}

/* Keeps new_name() from giving this name. Returns how often it has been asked for. */
static size_t reserve_name(struct draft *made, const char *kind, const char *name)
{
	size_t *uses = hash_table_add_name(made->arena, &made->taken,
					   arena_printf(made->arena, "%s %s", kind, name),
					   arena_new(made->arena, size_t, 1));

	return ++*uses;
}

/* Reserves the names that the active policy contributes to the result. */
static void take_active_names(struct draft *made)
{
	const struct merge_plan *plan = made->plan;
	const struct policy *active = made->active;

	reserve_name(made, "group", POLICY_INTERNET);
	for (size_t i = 0; policy_nth_group(active, i); i++)
		reserve_name(made, "group", group_name(policy_nth_group(active, i)));
	for (size_t i = 0; i < active->tiers.nr; i++)
		if (made->graph->only_missing || merge_keeps_tier(plan, i))
			reserve_name(made, "tier", active->tiers.items[i]->name);
	for (size_t i = 0; i < active->nr_rules; i++)
		if (made->graph->only_missing ||
		    (plan->joins_tier && merge_keeps_rule(plan, active->rules[i])))
			reserve_name(made, "rule", active->rules[i]->name);
}

/* Returns a valid and new name of a "group", "tier" or "rule". It resembles `wanted`. */
static const char *new_name(struct draft *made, const char *kind, const char *wanted)
{
	const bool odd = !isalnum((unsigned char)wanted[0]) || strncmp(wanted, "dfw", 3) == 0 ||
			 strcmp(wanted, "any") == 0 || strcmp(wanted, "any-vport") == 0 ||
			 is_prefix(wanted);
	char *base = arena_printf(made->arena, "%s%.*s", odd ? "x-" : "", MAX_WANTED_NAME, wanted);
	const char *name;
	size_t uses;

	for (char *at = base; *at; at++)
		if (!isalnum((unsigned char)*at) && !strchr("_.-", *at))
			*at = '_';
	do {
		uses = reserve_name(made, kind, base);
		if (uses == 1)
			return base;
		name = arena_printf(made->arena, "%s-%zu", base, uses);
	} while (reserve_name(made, kind, name) > 1);
	return name;
}

/* ---- Groups ---------------------------------------------------------------------------------- */

/* Returns a text that is equal for equal members, whether suggested or in canonical form. */
static const char *members_key(struct arena *arena, const struct string_list *members)
{
	struct string_list texts = {};

	list_for_each (member, members) {
		const char *text = *member;

		if (begins_with(text, "vport ") && name_valid(text + strlen("vport "))) {
			text = vport_selector(arena, text + strlen("vport "));
		} else if (begins_with(text, "only tag ")) {
			const char *tags = text + strlen("only tag ");

			text = arena_printf(
				arena, strchr(tags, ' ') ? "not tag not (%s)" : "not tag not %s",
				tags);
		}
		*list_push(arena, &texts) = text;
	}
	return strings_joined(arena, &texts, "\n");
}

static bool has_runtime_members(const struct draft *made, const struct group *group)
{
	list_for_each (name, &made->plan->with_members)
		if (policy_members_target(made->active, *name, NULL) == group)
			return true;
	return false;
}

/* Notes the groups that new rules can use: those whose members are all in the operator's text. */
static void take_active_groups(struct draft *made)
{
	list_for_each (item, &made->active->groups) {
		struct group *group = *item;
		struct string_list members = {};

		if (group->built_in || begins_with(group->name, OWN_PREFIX) ||
		    file_is_followed(group->place.file) ||
		    policy_tier_of_name(made->active, group->name) ||
		    has_runtime_members(made, group))
			continue;
		for (size_t i = 0; i < group_size(group); i++)
			*list_push(made->arena, &members) =
				model_operand_text(made->arena, group_operand(group, i));
		hash_table_add_name(made->arena, &made->active_groups,
				    members_key(made->arena, &members), group);
	}
}

/* Returns a group's definition, on as few lines as its members need. */
static const char *group_definition(struct arena *arena, const char *name,
				    const struct string_list *members)
{
	const char *line = strings_joined(arena, members, ", ");
	struct string_list lines = {};

	if (members->nr <= 1 || strlen(name) + strlen(line) <= MEMBERS_WIDTH)
		return arena_printf(arena, "group %s { %s }\n", name, line);
	list_for_each (member, members) {
		const char **last = lines.nr ? &lines.items[lines.nr - 1] : NULL;

		if (last && strlen(*last) + strlen(*member) <= MEMBERS_WIDTH)
			*last = arena_printf(arena, "%s, %s", *last, *member);
		else
			*list_push(arena, &lines) = *member;
	}
	return arena_printf(arena, "group %s {\n\t%s\n}\n", name,
			    strings_joined(arena, &lines, "\n\t"));
}

static bool names_clients(const char *name)
{
	return strstr(name, "-clients");
}

/* A group named TIER-... belongs to that tier and to its editor. Returns a name that does not. */
static const char *outside_of_tiers(const struct draft *made, const char *wanted)
{
	char *name = arena_strdup(made->arena, wanted);

	for (char *dash = name; (dash = strchr(dash, '-')); dash++) {
		const char *tier = arena_printf(made->arena, "tier %.*s", (int)(dash - name), name);

		if (hash_table_find_name(&made->taken, tier))
			*dash = '_';
	}
	return name;
}

/* Returns the name of the group with these members, and defines the group at its first use. The
 * same clients share one group. Other new groups are not reused, as their names would mislead. */
static const char *define_group(struct draft *made, const char *wanted,
				const struct string_list *members)
{
	struct arena *arena = made->arena;
	const char *key = members_key(arena, members);
	const char *use = arena_printf(arena, "%s\n%s", names_clients(wanted) ? "" : wanted, key);
	const struct group *existing = hash_table_find_name(&made->active_groups, key);
	const char *name = hash_table_find_name(&made->group_names, use);

	if (name)
		return name;
	if (existing)
		return arena_strdup(arena, existing->name);
	name = new_name(made, "group", outside_of_tiers(made, wanted));
	*list_push(arena, &made->groups) =
		group_definition(arena, quoted_if_needed(arena, name), members);
	return hash_table_add_name(arena, &made->group_names, use, (void *)name);
}

static struct string_list tag_selectors(struct arena *arena, const struct node_group *group)
{
	struct string_list members = {};

	list_for_each (tags, &group->tags)
		*list_push(arena, &members) = tags_selector(arena, tags);
	return members;
}

/* Like define_group(), for a group that overlaps the others. */
static const char *define_last_group(struct draft *made, const char *wanted,
				     const struct string_list *members)
{
	const size_t nr_before = made->groups.nr;
	const char *name = define_group(made, wanted, members);

	if (made->groups.nr > nr_before)
		*list_push(made->arena, &made->last_groups) = made->groups.items[--made->groups.nr];
	return name;
}

/* Defines a group of the vports that have the tags of `group`, but other names. */
static const char *define_other_names(struct draft *made, const struct node_group *group)
{
	struct string_list members = tag_selectors(made->arena, group);

	list_for_each (pattern, &group->patterns)
		add_text(made, &members, "not %s", vport_selector(made->arena, *pattern));
	return define_last_group(made, arena_printf(made->arena, "other-than-%s", group->name),
				 &members);
}

/* Returns the members `vport "PATTERN", ..., only tag TAGS`. */
static struct string_list patterns_within_tags(struct draft *made, const struct node_group *group)
{
	struct arena *arena = made->arena;
	struct string_list members = {}, spellings = {};

	list_for_each (pattern, &group->patterns)
		*list_push(arena, &members) = vport_selector(arena, *pattern);
	list_for_each (tags, &group->tags)
		*list_push(arena, &spellings) = tags_selector(arena, tags) + strlen("tag ");
	add_text(made, &members, "only tag %s", strings_joined(arena, &spellings, " or "));
	return members;
}

/* Whether all members and all selectors of the group have this value of the tag, or lack it. */
static bool is_common_tag(const struct node_group *group, struct string_entry tag)
{
	list_for_each (member, &group->members)
		if (!streq(string_map_get(&(*member)->end.tags, tag.key), tag.value))
			return false;
	list_for_each (tags, &group->tags)
		if (!streq(string_map_get(tags, tag.key), tag.value))
			return false;
	return true;
}

/* Returns the selector of the grouping tags that the group's vports have in common, or NULL. */
static const char *confining_tags(struct draft *made, const struct node_group *group)
{
	struct string_map common = {};
	bool has_value = false;

	list_for_each (key, &made->graph->keys) {
		const struct string_entry tag = {
			*key, string_map_get(&group->members.items[0]->end.tags, *key)};

		if (!is_common_tag(group, tag))
			continue;
		*list_push(made->arena, &common) = tag;
		if (tag.value)
			has_value = true;
	}
	if (!has_value || made->graph->vports.nr > MAX_VPORTS_FOR_ONLY)
		return NULL;
	return tags_selector(made->arena, &common);
}

/* Without this, a vport that `members` lists by name would keep its rights when it is retagged. */
static void confine_to_tags(struct draft *made, const struct node_group *group,
			    struct string_list *members)
{
	const char *tags = confining_tags(made, group);

	if (tags)
		add_text(made, members, "only %s", tags);
}

/* A pattern never selects a vport without the tags, since a guest's owner may choose its name. */
static struct string_list selectors_of_group(struct draft *made, const struct node_group *group)
{
	struct arena *arena = made->arena;
	struct string_list members = tag_selectors(arena, group);

	if (group->patterns.nr && members.nr && !group->listed.nr && !group->excepted.nr &&
	    made->graph->vports.nr <= MAX_VPORTS_FOR_ONLY)
		return patterns_within_tags(made, group);
	list_for_each (vport, &group->listed)
		*list_push(arena, &members) = vport_selector(arena, (*vport)->end.name);
	list_for_each (vport, &group->excepted)
		add_text(made, &members, "not %s", vport_selector(arena, (*vport)->end.name));
	if (group->patterns.nr)
		add_text(made, &members, "not %s", define_other_names(made, group));
	if (group->listed.nr)
		confine_to_tags(made, group, &members);
	return members;
}

static const char *name_of_group(struct draft *made, const struct node_group *group)
{
	const char **name = &made->names_by_id[group->id];

	if (group->members.items[0]->policy_group)
		return group->name;
	if (!*name) {
		const struct string_list members = selectors_of_group(made, group);

		*name = define_group(made, group->name, &members);
	}
	return *name;
}

/* ---- Sources and destinations ---------------------------------------------------------------- */

struct side_text {
	struct string_list members;
	const char *label; /* for the rule's name; NULL unless there is a single member */
	bool wide;	   /* it has addresses that were not seen */
	bool inherited;	   /* VMs of later applications will be part of it */
	bool by_address;   /* the label is made of an address, such as host-192.0.2.1 */
};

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
			 quoted_if_needed(made->arena, name_of_group(made, *group)));
	if (scope->tag.key || scope->excepted.nr)
		add_group_to_side(made, text, define_last_group(made, wanted, &members));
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
			add_group_to_side(made, &text, name_of_group(made, *group));
	/* Wrap each single vport in a group. In a tier with `applied-to`, a bare `vport` selector
	 * would match only that tier's vports. */
	list_for_each (vport, &side->nodes) {
		const char *name = (*vport)->end.name;
		struct string_list member = {};

		*list_push(made->arena, &member) = vport_selector(made->arena, name);
		if ((*vport)->group)
			confine_to_tags(made, (*vport)->group, &member);
		add_group_to_side(made, &text, define_group(made, name, &member));
	}
	if (text.members.nr <= MAX_INLINE)
		return text;
	named.inherited = text.inherited;
	add_group_to_side(made, &named, define_group(made, wanted, &text.members));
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

		set_add(arena, &result, *count > MAX_ADDRESSES ? subnet : *address);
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
		if (!subnets || set_has(subnets, subnet_around(made->arena, *scanner, 48)))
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
		add_text(made, &fqdn, "fqdn %s", in_quotes(arena, end->name));
		add_group_to_side(made, &text, define_group(made, end->name, &fqdn));
	}
	if (!addresses.nr)
		return text;
	list_for_each (address, &addresses)
		set_add(arena, &subnets, subnet_around(arena, *address, 48));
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
	add_group_to_side(made, &text, define_group(made, wanted, &addresses));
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

static struct side_text text_of_side(struct draft *made, const struct rule_side *side,
				     const char *wanted)
{
	if (side->inside && side->addresses.nr)
		return literal_text(made, side);
	if (side->inside)
		return inside_text(made, side, wanted);
	return outside_text(made, side, wanted);
}

/* ---- Rules ----------------------------------------------------------------------------------- */

static const char *direction_of(const struct derived_rule *rule)
{
	if (!rule->from.inside || rule->forwarding == FORWARDS_IN)
		return " in";
	if (!rule->to.inside || rule->forwarding == FORWARDS_OUT)
		return " out";
	return "";
}

static const char *wanted_rule_name(struct arena *arena, const char *from, const char *to,
				    const char *service)
{
	if (from && to)
		return arena_printf(arena, "%.25s-to-%.25s", from, to);
	if (from)
		return arena_printf(arena, "%.30s-%s", from, service);
	if (to && streq(to, service))
		return arena_printf(arena, "clients-to-%s", to);
	if (to)
		return arena_printf(arena, "%.20s-to-%s", service, to);
	return service;
}

/* Returns a word for the rule's services, for use in names. */
static const char *services_label(struct arena *arena, const struct derived_rule *rule)
{
	const char *first = rule->services.items[0];

	if (strncmp(first, "protocol ", 9) == 0)
		first += 9;
	if (rule->services.nr > 1)
		return arena_printf(arena, "%s-etc", first);
	return first;
}

/* Returns `wanted`, or if that is taken, a name that also has the service. */
static const char *telling_name(const struct draft *made, const char *kind, const char *wanted,
				const char *service)
{
	if (strstr(wanted, service) ||
	    !hash_table_find_name(&made->taken, arena_printf(made->arena, "%s %s", kind, wanted)))
		return wanted;
	return arena_printf(made->arena, "%s-%s", wanted, service);
}

static void explain_dynamic_ports(struct draft *made, const struct derived_rule *rule,
				  struct string_list *warnings)
{
	struct name_set titles = {};

	list_for_each (edge, &rule->edges) {
		const struct dynamic_service *service = (*edge)->dynamic;
		const char *title = service ? service->title : "an unknown service";

		if ((!service && !(*edge)->in_range) || set_has(&titles, title))
			continue;
		set_add(made->arena, &titles, title);
		if (service && !service->low)
			add_text(made, warnings,
				 "a helper opens the ports of %s, unless it is encrypted", title);
		else
			add_text(made, warnings, "opens the dynamic ports of %s", title);
	}
}

/* Adds what lint asks of a rule for a multicast protocol, whose `value` is as in struct traffic. If
 * the rule has one of its addresses, it gets the others of that IP version: OSPF changes them with
 * its designated router. Otherwise it says that it does without them. */
static void settle_multicast(struct arena *arena, struct name_set *destinations, uint32_t value)
{
	bool has_v4 = false, has_v6 = false;
	const char *address;

	for (size_t n = 0; (address = multicast_address_of(value, n)); n++) {
		if (set_has(destinations, address) && strchr(address, ':'))
			has_v6 = true;
		else if (set_has(destinations, address))
			has_v4 = true;
	}
	for (size_t n = 0; (address = multicast_address_of(value, n)); n++) {
		if (!has_v4 && !has_v6)
			set_add(arena, destinations, arena_printf(arena, "not %s", address));
		else if (strchr(address, ':') ? has_v6 : has_v4)
			set_add(arena, destinations, address);
	}
}

/* Returns the text of the rule's destinations, which begins with `members`. */
static const char *with_multicast(struct arena *arena, const struct derived_rule *rule,
				  const struct string_list *members)
{
	struct name_set destinations = {};

	if (!rule->to.inside)
		return strings_joined(arena, members, ", ");
	list_for_each (member, members)
		set_add(arena, &destinations, *member);
	list_for_each (edge, &rule->edges) {
		const struct flow_log_row *row = (*edge)->row;
		uint32_t value = DFW_L4_OTHER + (uint8_t)protocol_parse(row->path.proto);

		/* A named service may have its TCP port for UDP, too. */
		if (row->path.dport && (streq(row->path.proto, "udp") || row->service))
			value = DFW_L4_UDP + row->path.dport;
		settle_multicast(arena, &destinations, value);
	}
	return strings_joined(arena, &destinations.names, ", ");
}

static void explain_unseen_ways(struct draft *made, const struct derived_rule *rule,
				struct string_list *warnings)
{
	struct name_set titles = {};

	list_for_each (edge, &rule->edges)
		if ((*edge)->two_way)
			set_add(made->arena, &titles, (*edge)->two_way->title);
	if (titles.names.nr)
		add_text(made, warnings, "both directions are needed for %s",
			 strings_joined(made->arena, &titles.names, ", "));
}

/* Whether the rule is for a protocol between equals, within one group. */
static bool is_among_equals(const struct derived_rule *rule, const char *from, const char *to)
{
	list_for_each (edge, &rule->edges)
		if ((*edge)->two_way)
			return from && streq(from, to);
	return false;
}

/* The operator chooses a missing rule by its name, which must therefore tell what it allows. */
static const char *missing_rule_name(struct arena *arena, const char *from, const char *to,
				     const char *service)
{
	char *name = arena_printf(arena, "%s-to-%s-%s", string_or(from, "clients"),
				  string_or(to, "servers"), service);
	const size_t length = strlen(name);

	for (char *at = name; (at = strchr(at, ' '));)
		*at = '-';
	if (length <= MAX_WANTED_NAME)
		return name;
	return arena_printf(arena, "%.*s-%08x", MAX_WANTED_NAME - 9, name,
			    (uint32_t)hash_bytes(0, name, length));
}

static const char *name_for_rule(struct draft *made, const struct derived_rule *rule,
				 const char *from, const char *to, const char *service)
{
	struct arena *arena = made->arena;
	const char *name;

	if (rule->forwarding == FORWARDS_IN)
		to = arena_printf(arena, "behind-%s", string_or(to, "routers"));
	else if (rule->forwarding == FORWARDS_OUT)
		from = arena_printf(arena, "behind-%s", string_or(from, "routers"));
	if (made->graph->only_missing) {
		if (!to && rule->to.addresses.nr == 1)
			to = rule->to.addresses.items[0];
		return missing_rule_name(arena, from, to, service);
	}
	/* Leave a generated "-clients" group out of the rule's name, to avoid names such as
	 * web-clients-to-web. */
	if (from && names_clients(from))
		from = NULL;
	if (is_among_equals(rule, from, to))
		name = arena_printf(arena, "among-%s", to);
	else
		name = wanted_rule_name(arena, from, to, service);
	return telling_name(made, "rule", name, service);
}

/* Proposes the rule's name, and defines its groups. */
static struct suggested_rule describe_rule(struct draft *made, const struct derived_rule *rule)
{
	struct arena *arena = made->arena;
	const char *service = services_label(arena, rule);
	const struct side_text to =
		text_of_side(made, &rule->to, arena_printf(arena, "%s-servers", service));
	const char *server =
		to.label && !to.by_address && !strstr(to.label, "-servers") ? to.label : service;
	const char *clients =
		telling_name(made, "group", arena_printf(arena, "%s-clients", server), service);
	const struct side_text from = text_of_side(made, &rule->from, clients);
	struct suggested_rule described = {
		.name = name_for_rule(made, rule, from.label, to.label, service),
		.from = strings_joined(arena, &from.members, ", "),
		.to = with_multicast(arena, rule, &to.members),
		.pairs = rule->pairs,
		.seen_pairs = rule->seen_pairs,
	};
	struct string_list services = {};
	bool wide = from.wide || to.wide;

	list_for_each (text, &rule->services) {
		*list_push(arena, &services) =
			strchr(*text, ' ') ? *text : quoted_if_needed(arena, *text);
		if (strstr(*text, "-65535") || strstr(*text, "protocol icmp"))
			wide = true;
	}
	list_for_each (edge, &rule->edges)
		if ((*edge)->in_whole_service)
			wide = true;
	described.service = strings_joined(arena, &services, ", ");
	explain_dynamic_ports(made, rule, &described.warnings);
	explain_unseen_ways(made, rule, &described.warnings);
	if (from.inherited || to.inherited)
		add_text(made, &described.warnings, "later VMs inherit it");
	if (rule->vague)
		add_text(made, &described.warnings, "the flow log lacks its peers or ports");
	if (rule->kind == EDGE_MULTICAST && !is_router_protocol(rule->edges.items[0]))
		add_text(made, &described.warnings, "reaches every VM on the network");
	if (rule->kind == EDGE_ONE_WAY)
		add_text(made, &described.warnings, "never answered");
	if (wide || rule->kind == EDGE_DHCP || rule->seen_pairs < rule->pairs)
		add_text(made, &described.warnings, "wider than the traffic");
	if (rule->sole_reporter)
		add_text(made, &described.warnings, "not confirmed: reported only by host %s",
			 rule->sole_reporter);
	return described;
}

/* A router may take every address for its own, so that `not` and its group would exclude them all.
 * Returns the unicast addresses without those of the rule's routers, on any of their NICs. */
static const char *addresses_behind(struct draft *made, const struct derived_rule *rule)
{
	struct node_list routers = rule_side_nodes(made->arena, &rule->to);
	struct name_set members = {}, vms = {};
	char text[PREFIX_TEXT_LEN];

	set_add(made->arena, &members, UNICAST_ADDRESSES);
	list_for_each (router, &routers)
		if (!(*router)->end.gone)
			set_add(made->arena, &vms, (*router)->vm_id);
	list_for_each (nic, &made->graph->vports) {
		const struct policy_vport *vport = (*nic)->vport;

		if (!set_has(&vms, (*nic)->vm_id))
			continue;
		for (size_t i = 0; i < vport->nr_addresses; i++)
			if (!addr_is_link_local6(&vport->addresses[i]))
				set_add(made->arena, &members,
					arena_printf(made->arena, "not %s",
						     addr_format(&vport->addresses[i], text)));
		for (size_t i = 0; i < vport->nr_prefixes; i++)
			if (vport->prefixes[i].bits == DFW_ADDR_BITS)
				set_add(made->arena, &members,
					arena_printf(
						made->arena, "not %s",
						addr_format(&vport->prefixes[i].address, text)));
	}
	return strings_joined(made->arena, &members.names, ", ");
}

/* Confines the rule to the routers, and keeps it from opening their own ports. */
static void make_forwarding(struct draft *made, const struct derived_rule *rule,
			    struct rule_text *text)
{
	struct suggested_rule *described = &text->described;

	if (rule->forwarding == FORWARDS_IN) {
		text->applied_to = described->to;
		described->to = addresses_behind(made, rule);
		add_text(made, &described->warnings,
			 "forwarded; it must exclude each address of the router");
	} else {
		text->applied_to = described->from;
		described->from = ALL_ADDRESSES;
		add_text(made, &described->warnings, "forwarded");
	}
}

/* Returns the groups of the vports that send the multicast of this edge's protocol. */
static const char *senders_of_protocol(struct draft *made, const struct traffic_edge *like)
{
	struct name_set names = {};

	list_for_each (item, &made->graph->edges) {
		const struct traffic_edge *edge = *item;

		if (edge->kind == EDGE_MULTICAST && edge->service == like->service &&
		    edge->from->group)
			set_add(made->arena, &names,
				quoted_if_needed(made->arena,
						 name_of_group(made, edge->from->group)));
	}
	if (!names.names.nr)
		return NULL;
	return strings_joined(made->arena, &names.names, ", ");
}

/* A client may get a public address before dfw knows it as that of a vport. */
static bool serves_public_addresses(const struct draft *made, const struct derived_rule *rule)
{
	list_for_each (edge, &rule->edges)
		if (is_public_address((*edge)->row->path.from.name) ||
		    is_public_address((*edge)->row->path.to.name))
			return true;
	list_for_each (node, &made->graph->vports) {
		const struct policy_vport *vport = (*node)->vport;

		for (size_t i = 0; vport && i < vport->nr_addresses; i++)
			if (addr_is_v4(&vport->addresses[i]) &&
			    address_is_internet(&vport->addresses[i]))
				return true;
	}
	return false;
}

/* A DHCP client has no address yet, so no group can name it. Its profile allows its own end. */
static void add_dhcp_texts(struct draft *made, const struct derived_rule *rule,
			   struct rule_text requests, struct rule_texts *texts)
{
	const char *clients = "any";
	struct rule_text replies = requests;

	if (!serves_public_addresses(made, rule))
		clients = "any, not " POLICY_INTERNET;
	requests.direction = " in";
	requests.applied_to = requests.described.to;
	requests.described.name = "dhcp-requests";
	requests.described.from = clients;
	if (string_list_has(&rule->services, "dhcp"))
		requests.described.to =
			arena_printf(made->arena, "%s, 255.255.255.255", requests.described.to);
	if (string_list_has(&rule->services, "dhcp6"))
		requests.described.to =
			arena_printf(made->arena, "%s, ff02::1:2", requests.described.to);
	*list_push(made->arena, texts) = requests;

	replies.direction = " out";
	replies.described.name = "dhcp-replies";
	replies.described.to = clients;
	*list_push(made->arena, texts) = replies;
}

/* Adds the rules in the policy language that a derived one takes, with names that may clash. */
static void add_rule_texts(struct draft *made, const struct derived_rule *rule,
			   struct rule_texts *texts)
{
	struct rule_text text = {
		.derived = rule,
		.described = describe_rule(made, rule),
		.direction = direction_of(rule),
	};

	list_for_each (edge, &rule->edges)
		if (!(*edge)->original)
			text.described.flows += MIN((*edge)->row->flows, MAX_FLOWS_OF_ROW);
	if (rule->kind == EDGE_DHCP) {
		add_dhcp_texts(made, rule, text, texts);
		return;
	}
	if (rule->forwarding)
		make_forwarding(made, rule, &text);
	else if (is_router_protocol(rule->edges.items[0]))
		text.applied_to = senders_of_protocol(made, rule->edges.items[0]);
	*list_push(made->arena, texts) = text;
}

const char *rule_text_line(struct arena *arena, const struct rule_text *text)
{
	const struct suggested_rule *rule = &text->described;
	const char *line = arena_printf(
		arena, "%s: allow%s from %s to %s service %s%s",
		quoted_if_needed(arena, rule->name), text->direction, rule->from, rule->to,
		rule->service, text->derived->private_addresses ? " private-addresses" : "");

	if (!text->applied_to)
		return line;
	return arena_printf(arena, "%s applied-to %s", line, text->applied_to);
}

/* Writes a rule below its evidence, and adds it to the result. */
static void write_suggested_rule(struct draft *made, struct string_list *out, struct rule_text text)
{
	const struct derived_rule *rule = text.derived;
	struct suggested_rule described = text.described;
	int64_t first = UINT32_MAX, last = 0;
	char first_text[32], last_text[32];
	const char *shadowed;

	described.name = new_name(made, "rule", described.name);
	shadowed = string_map_get(&made->plan->shadowed,
				  arena_printf(made->arena, "%s/%s", made->tier, described.name));
	if (shadowed)
		*list_push(made->arena, &described.warnings) = shadowed;
	described.enabled = (rule->recommended && !shadowed) ||
			    patterns_match(&made->arguments->enable, described.name);
	if (patterns_match(&made->arguments->disable, described.name))
		described.enabled = false;
	list_for_each (edge, &rule->edges) {
		first = MIN(first, (*edge)->row->first);
		last = MAX(last, (*edge)->row->last);
	}
	if (rule->sole_reporter && rule->kind == EDGE_ANSWERED)
		made->nr_unconfirmed += rule->edges.nr;
	if (described.enabled && rule->kind == EDGE_ANSWERED)
		made->result->flows += described.flows;
	*list_push(made->arena, &made->result->rules) = described;

	add_text(made, out, "\t# %llu flow%s, ", (unsigned long long)described.flows,
		 described.flows == 1 ? "" : "s");
	if (rule->kind != EDGE_DHCP)
		add_text(made, out, "%llu of %llu pairs seen, ",
			 (unsigned long long)rule->seen_pairs, (unsigned long long)rule->pairs);
	add_text(made, out, "%.16s to %.16s UTC", time_text(first, first_text),
		 time_text(last, last_text));
	list_for_each (warning, &described.warnings)
		add_text(made, out, "; %s", *warning);

	text.described = described;
	add_text(made, out, "\n\t%s%s", described.enabled ? "" : "# ",
		 rule_text_line(made->arena, &text));
	add_text(made, out, "%s\n",
		 made->plan->joins_tier && !text.applied_to ? made->selection : "");
}

/* Writes the rule that allows all ports within each application: as a comment, unless it was asked
 * for. */
static void write_ring_fence(struct draft *made, struct string_list *out)
{
	const bool is_wanted = made->graph->ring_fence;
	struct string_list keys = {};

	list_for_each (key, &made->graph->application_keys)
		*list_push(made->arena, &keys) = quoted_if_needed(made->arena, *key);
	if (!keys.nr)
		return;
	add_text(made, out,
		 "\t# All ports within each application, also those that only a restart uses%s\n",
		 is_wanted ? "" : "; see --ring-fence");
	add_text(made, out, "\t%s%s: allow from any-vport to any-vport same %s",
		 is_wanted ? "" : "# ", new_name(made, "rule", "ring"),
		 strings_joined(made->arena, &keys, ", "));
	add_text(made, out, "%s\n", made->plan->joins_tier ? made->selection : "");
}

/* Returns the rules, in a new tier unless they join an existing one. */
static const char *tier_text(struct draft *made)
{
	const bool new_tier = !made->plan->joins_tier;
	struct rule_texts texts = {};
	struct string_list out = {};

	if (new_tier) {
		made->tier = new_name(made, "tier", "seen");
		add_text(made, &out, "tier %s%s {\n", made->tier, made->selection);
	} else {
		made->tier = made->active->tiers.items[made->plan->nr_tiers_before - 1]->name;
	}
	list_for_each (rule, &made->graph->rules)
		add_rule_texts(made, rule, &texts);
	list_for_each (text, &texts)
		write_suggested_rule(made, &out, *text);
	write_ring_fence(made, &out);
	if (!made->plan->all_vports || made->plan->open_end)
		add_text(made, &out,
			 "\t%s: drop from " ALL_ADDRESSES " to " ALL_ADDRESSES " log%s\n",
			 new_name(made, "rule", "rest"), new_tier ? "" : made->selection);
	if (new_tier)
		add_text(made, &out, "}\n");
	return strings_joined(made->arena, &out, "");
}

/* Adds the group's vports outside the selection to the members of an `applied-to`. */
static void add_unselected(struct draft *made, struct string_list *members,
			   const struct node_group *group)
{
	const char *name = group->members.items[0]->policy_group;
	const struct group *existing = name ? policy_group(made->active, name) : NULL;
	struct string_list unselected = {};

	list_for_each (vport, &group->members)
		if (!(*vport)->selected && !name_is_machine((*vport)->end.name))
			*list_push(made->arena, &unselected) =
				vport_selector(made->arena, (*vport)->end.name);
	if (unselected.nr == group->members.nr) {
		if (existing && !existing->has_addresses && !existing->excepts_addresses) {
			*list_push(made->arena, members) = quoted_if_needed(made->arena, name);
			return;
		}
		/* Its exceptions must not affect the other members. */
		if (group->excepted.nr || group->patterns.nr ||
		    (group->listed.nr && confining_tags(made, group))) {
			*list_push(made->arena, members) =
				quoted_if_needed(made->arena, name_of_group(made, group));
			return;
		}
		unselected = selectors_of_group(made, group);
	}
	list_for_each (member, &unselected)
		*list_push(made->arena, members) = *member;
}

/* The suggested policy drops by default. If the active one allows by default, returns rules that
 * keep allowing the traffic of the existing vports outside the selection. */
static const char *unsegmented_text(struct draft *made)
{
	static const struct {
		const char *name, *text;
	} rules[DFW_DIRECTIONS] = {
		[DFW_IN] = {"open-in", "allow in to " ALL_ADDRESSES},
		[DFW_OUT] = {"open-out", "allow out from " ALL_ADDRESSES},
	};
	const struct default_rule *defaults = made->active->defaults;
	const bool untiered = made->plan->untiered;
	struct string_list members = {}, out = {};
	bool allows[DFW_DIRECTIONS];
	const char *others;

	for (int i = 0; i < DFW_DIRECTIONS; i++)
		allows[i] = defaults[i].given && defaults[i].action == DFW_ACTION_ALLOW;
	list_for_each (group, &made->graph->groups)
		add_unselected(made, &members, *group);
	if (!members.nr || (!allows[DFW_IN] && !allows[DFW_OUT]))
		return "";
	others = arena_printf(made->arena, " applied-to %s",
			      strings_joined(made->arena, &members, ",\n\t\t"));
	add_text(made, &out,
		 "# These VMs were not selected and stay open. Any other VM gets the default.\n");
	if (!untiered)
		add_text(made, &out, "tier %s%s {\n", new_name(made, "tier", "unsegmented"),
			 others);
	for (int i = 0; i < DFW_DIRECTIONS; i++) {
		if (!allows[i])
			continue;
		add_text(made, &out, "\t%s: %s%s", new_name(made, "rule", rules[i].name),
			 rules[i].text, untiered ? others : "");
		add_text(made, &out, "%s\n", defaults[i].log ? " log" : "");
	}
	if (!untiered)
		add_text(made, &out, "}\n");
	return strings_joined(made->arena, &out, "");
}

/* ---- What got no rule ------------------------------------------------------------------------ */

/* Sums up the source's probes that concern the selection. */
static struct probing_source probes_of(struct arena *arena, const struct traffic_node *source)
{
	_cleanup_arena_ struct arena scratch = {};
	struct probing_source probes = {.source = source->end.name};
	struct hash_table targets = {}, ports = {};

	list_for_each (item, &source->edges) {
		const struct traffic_edge *edge = *item;
		const bool probe = edge->kind == EDGE_UNANSWERED || edge->kind == EDGE_SCAN_HIT ||
				   (edge->kind == EDGE_DENIED && source->scans);

		if (edge->from != source || !probe || (!source->selected && !edge->to->selected))
			continue;
		if (++*counter_of(&scratch, &targets, edge->to->id, 0, 0) == 1)
			probes.targets++;
		if (++*counter_of(&scratch, &ports, edge->service, 0, 0) == 1)
			probes.ports++;
		if (edge->kind == EDGE_SCAN_HIT)
			probes.answered++;
		if (probes.example)
			continue;
		probes.example =
			arena_printf(arena, "%s %s", edge->to->end.name, edge->row->path.proto);
		if (edge->row->path.dport)
			probes.example =
				arena_printf(arena, "%s/%u", probes.example, edge->row->path.dport);
	}
	return probes;
}

static void list_probes(struct draft *made)
{
	list_for_each (item, &made->graph->nodes) {
		const struct traffic_node *node = *item;
		const struct probing_source probes = probes_of(made->arena, node);
		const bool one_address =
			node->end.kind == END_KIND_ADDRESS && !strchr(node->end.name, '/');

		if (node->scans && one_address && made->scanners.nr < MAX_LISTED)
			*list_push(made->arena, &made->scanners) = node->end.name;
		if (probes.targets && node->scans)
			*list_push(made->arena, &made->result->scanners) = probes;
		else if (probes.targets)
			*list_push(made->arena, &made->result->unanswered) = probes;
	}
}

/* Returns the command that sets the vport's wanted tags, or NULL. It may be pasted into a shell, so
 * it has only plain words. */
static const char *tagging_command(struct arena *arena, const struct traffic_node *vport)
{
	const char *name = vport->nics.nr > 1 ? vport->vm : vport->end.name;
	const char *options = "";

	list_for_each (tag, &vport->wanted_tags)
		if (name_valid(tag->key) && name_valid(tag->value))
			options = arena_printf(arena, "%s --tag +%s=%s", options, tag->key,
					       tag->value);
	if (!options[0] || !name_valid(name))
		return NULL;
	return arena_printf(arena, "dfwctl vport set %s%s", name, options);
}

static void list_odd_vports(struct draft *made)
{
	struct node_list selected = {};

	list_for_each (item, &made->graph->vports) {
		const struct traffic_node *vport = *item;
		const char *group = made->names_by_id[vport->group->id];

		if (vport->selected)
			*list_push(made->arena, &selected) = *item;
		if (vport != first_nic(vport) &&
		    streq(vport->tag_problem, first_nic(vport)->tag_problem))
			continue;
		if (name_is_machine(vport->end.name))
			continue;
		if (vport->tag_problem && (vport->selected || group))
			*list_push(made->arena, &made->result->odd_vports) =
				(struct odd_vport){vport->end.name, vport->tag_problem,
						   tagging_command(made->arena, vport), group};
	}
	made->result->vports = (uint32_t)selected.nr;
	made->result->vms = (uint32_t)count_vms(&selected);
}

static void write_list_comment(struct draft *made, struct string_list *out, const char *title,
			       const struct string_list *lines)
{
	for (size_t i = 0; i < MIN(lines->nr, MAX_LISTED); i++)
		add_text(made, out, "# %s: %s\n", title, on_one_line(made->arena, lines->items[i]));
	if (lines->nr > MAX_LISTED)
		add_text(made, out, "# %s: %zu more, see --json\n", title, lines->nr - MAX_LISTED);
}

static void write_probes(struct draft *made, struct string_list *out, const char *title,
			 const struct probing_source_list *sources)
{
	struct string_list lines = {};

	list_for_each (probes, sources)
		add_text(made, &lines,
			 "%s (targets: %u, ports: %u, answers: %u), for example to %s",
			 probes->source, probes->targets, probes->ports, probes->answered,
			 probes->example);
	write_list_comment(made, out, title, &lines);
}

/* Returns the comment above the rules. It names the hosts and flows that the rules lack. */
static const char *head_text(struct draft *made)
{
	const struct policy_suggestion *result = made->result;
	struct string_list out = {}, odd = {}, commands = {};
	struct string_list machines = {};
	char since[32];

	add_text(made, &out,
		 "# Generated from %llu answered flows. All other traffic%s is dropped.\n",
		 (unsigned long long)result->flows,
		 made->plan->all_vports ? "" : " of the selected vports");
	add_text(made, &out, "# The vports are grouped by %s.\n",
		 on_one_line(made->arena, result->sum_by));
	if (made->plan->nr_rules_before)
		add_text(made, &out,
			 "# The existing rules above take precedence, whether they deny or "
			 "allow.\n");
	if (made->plan->open_end)
		add_text(made, &out,
			 "# These rules override the platform's defaults, even those that deny.\n");
	if (result->coverage.since)
		add_text(made, &out, "# The flow history starts at %s.\n",
			 time_text(result->coverage.since, since));
	write_list_comment(made, &out, "Incomplete", &result->coverage.notes);
	list_for_each (node, &made->graph->vports)
		if (name_is_machine((*node)->end.name))
			*list_push(made->arena, &machines) = (*node)->end.name;
	write_list_comment(made, &out, "Outside, filtered only at their peers", &machines);
	if (made->graph->nr_gone)
		add_text(made, &out, "# %zu flow log rows of deleted vports have no rule.\n",
			 made->graph->nr_gone);
	write_probes(made, &out, "Scanner, no rule", &result->scanners);
	write_probes(made, &out, "Unanswered, no rule", &result->unanswered);
	list_for_each (vport, &result->odd_vports)
		add_text(made, &odd, "%s (%s)", vport->name, vport->problem);
	write_list_comment(made, &out, "Missing or odd tags", &odd);
	list_for_each (vport, &result->odd_vports)
		if (vport->command)
			*list_push(made->arena, &commands) = vport->command;
	write_list_comment(made, &out, "Suggested tags", &commands);
	return strings_joined(made->arena, &out, "");
}

/* ---- The whole suggestion -------------------------------------------------------------------- */

static const char *grouping_text(const struct segmentation *graph)
{
	if (graph->keys.nr)
		return arena_printf(graph->arena, "tag:%s",
				    strings_joined(graph->arena, &graph->keys, ","));
	if (graph->grouping == GROUP_BY_POLICY)
		return "group";
	if (graph->grouping == GROUP_BY_VPORT)
		return "vport";
	return "name";
}

void write_vport_groups(const struct segmentation *graph, struct policy_suggestion *result)
{
	struct arena *arena = graph->arena;
	struct hash_table names = {};

	result->text = "";
	result->sum_by = grouping_text(graph);
	result->keys = graph->all_keys;
	list_for_each (item, &graph->groups) {
		struct vport_group group = {.name = (*item)->name,
					    .vms = (uint32_t)(*item)->nr_vms};

		list_for_each (member, &(*item)->members) {
			*list_push(arena, &group.vports) = (*member)->end.name;
			if (name_is_machine((*member)->end.name))
				group.vms--;
		}
		while (hash_table_add_name(arena, &names, group.name, *item) != *item)
			group.name =
				arena_printf(arena, "%s-%s", group.name, group.vports.items[0]);
		*list_push(arena, &result->groups) = group;
	}
}

int write_suggestion(const struct segmentation *graph, const struct merge_plan *plan,
		     const struct suggest_arguments *arguments, struct policy_suggestion *result)
{
	struct arena *arena = graph->arena;
	struct draft made = {
		.arena = arena,
		.graph = graph,
		.plan = plan,
		.active = plan->draft.policy,
		.arguments = arguments,
		.result = result,
		.selection = plan->confined ? " applied-to any-vport" : "",
		.names_by_id = arena_new(arena, const char *, graph->last_id + 1),
	};
	struct merged_policy merged = {};
	struct suggested_texts texts;
	const char *tier;
	int r;

	if (plan->selection.nr)
		made.selection = arena_printf(arena, " applied-to %s",
					      strings_joined(arena, &plan->selection, ", "));
	result->sum_by = grouping_text(graph);
	result->keys = graph->all_keys;
	take_active_names(&made);
	take_active_groups(&made);
	list_probes(&made);
	tier = tier_text(&made);
	list_odd_vports(&made);
	if (made.nr_unconfirmed)
		add_text(&made, &result->coverage.notes,
			 "%zu flow log rows are reported only by a host without those vports; "
			 "their rules are commented out",
			 made.nr_unconfirmed);
	if (plan->hidden_by)
		add_text(&made, &result->coverage.notes,
			 "these rules have no effect on the platform's guests, since %s decides "
			 "first; before it, they would bypass an inspection or a denial",
			 plan->hidden_by);
	result->coverage.complete = result->coverage.notes.nr == 0;

	texts.last = unsegmented_text(&made);
	list_for_each (line, &made.last_groups)
		*list_push(arena, &made.groups) = *line;
	texts.groups = strings_joined(arena, &made.groups, "");
	texts.rules = arena_printf(arena, "%s%s", head_text(&made), tier);
	r = merge_suggestion(arena, plan, &texts, &merged);
	result->bundle = merged.bundle;
	result->text = merged.text;
	return r;
}

struct missing_texts describe_missing_rules(const struct segmentation *graph,
					    const struct merge_plan *plan, const bool *is_wanted,
					    struct policy_suggestion *result)
{
	struct arena *arena = graph->arena;
	struct draft made = {
		.arena = arena,
		.graph = graph,
		.plan = plan,
		.active = plan->draft.policy,
		.result = result,
		.names_by_id = arena_new(arena, const char *, graph->last_id + 1),
	};
	struct missing_texts texts = {};

	result->sum_by = grouping_text(graph);
	result->keys = graph->all_keys;
	take_active_names(&made);
	take_active_groups(&made);
	list_probes(&made);
	texts.tier = new_name(&made, "tier", "added");
	for (size_t i = 0; i < graph->rules.nr; i++)
		if (!is_wanted || is_wanted[i])
			add_rule_texts(&made, &graph->rules.items[i], &texts.rules);
	list_for_each (text, &texts.rules)
		text->described.name = new_name(&made, "rule", text->described.name);
	list_odd_vports(&made);
	list_for_each (line, &made.last_groups)
		*list_push(arena, &made.groups) = *line;
	texts.groups = strings_joined(arena, &made.groups, "");
	return texts;
}
