// SPDX-License-Identifier: GPL-2.0
/* Puts the tenants' parts into the operator's model, before its names are resolved.
 *
 * A part replaces its tier's rules. Of the operator's groups and services "TIER-...", only those
 * stay that are still used. The operator's text cannot use what a part defines, so no tenant can
 * change its meaning or break it. */
#include "policy/language/parser.h"
#include "policy/followed.h"
#include "policy/language/words.h"
#include "common/base/util.h"

/* A group or a service. */
struct definition {
	struct group *group;
	struct service *service;
	bool is_kept;
};

/* The groups, or the services, by name. */
struct definitions {
	struct hash_table of_operator;
	struct hash_table of_tenants;
};

struct composer {
	struct parser *parser;
	struct policy *policy;
	struct definitions groups, services;
	LIST_OF(const struct definition *) unvisited; /* kept, but their members are not yet */
	bool for_operator;			      /* the operator's text uses them */
};

/* ---- Reading a part -------------------------------------------------------------------------- */

static void check_owner(struct parser *parser, const struct tier *tier, const char *name,
			const struct place *place)
{
	if (policy_tier_of_name(parser->policy, name) != tier)
		parser_error(parser, place, "the name '%s' does not belong to tier %s", name,
			     tier->name);
}

/* Whether the file has added one block for the tier, and otherwise only groups and services. */
static bool has_form_of_part(const struct parser *parser, const struct policy *before,
			     const struct tier *tier)
{
	const struct policy *policy = parser->policy;

	for (int i = 0; i < DFW_DIRECTIONS; i++)
		if (policy->defaults[i].given != before->defaults[i].given)
			return false;
	if (parser->implicit_tier || policy->profiles.nr != before->profiles.nr)
		return false;
	return policy->tiers.nr == before->tiers.nr + 1 &&
	       streq(policy->tiers.items[before->tiers.nr]->name, tier->name);
}

static void read_part(struct parser *parser, struct tier *tier, const char *file,
		      typeof(parser_file) *read)
{
	struct policy *policy = parser->policy;
	const struct policy before = *policy;
	const struct place start = {.file = file, .line = 1, .column = 1};

	read(parser, NULL, file, &start);
	if (has_form_of_part(parser, &before, tier)) {
		const struct tier *content = policy->tiers.items[before.tiers.nr];

		tier->rules = content->rules;
		tier->part_node = content->node;
		tier->delegated |= content->delegated;
	} else {
		parser_error(
			parser, &start,
			"this part must have the tier %s, and besides only groups and services",
			tier->name);
	}
	policy->tiers.nr = before.tiers.nr;
	parser->implicit_tier = NULL;
	list_for_each (rule, &tier->rules)
		(*rule)->tier = tier;
	for (size_t i = before.groups.nr; i < policy->groups.nr; i++)
		check_owner(parser, tier, policy->groups.items[i]->name,
			    &policy->groups.items[i]->place);
	for (size_t i = before.services.nr; i < policy->services.nr; i++)
		check_owner(parser, tier, policy->services.items[i]->name,
			    &policy->services.items[i]->place);
}

/* ---- Followers ------------------------------------------------------------------------------- */

/* The tenants' parts must build alike on all hosts. So if a follower, which is local to this one,
 * takes a name that a tenant uses, the error is the follower's. */

/* Checks a group or a service. `followed` has the places of the followers' earlier ones. */
static void check_beside_followers(struct parser *parser, struct hash_table *followed,
				   const char *name, struct place *place)
{
	struct policy *policy = parser->policy;
	const struct place *rival = hash_table_find_name(followed, name);
	const struct tier *owner;

	if (file_is_followed(place->file))
		hash_table_add_name(&policy->arena, followed, name, place);
	if (!tenant_of_file(place->file))
		return;
	owner = hash_table_find_name(&policy->tiers_by_name, name)
			?: policy_tier_of_name(policy, name);
	if (!rival && file_is_followed(owner->place.file))
		rival = &owner->place;
	if (rival)
		parser_error(parser, rival, "this collides with '%s' of a tenant's part", name);
}

/* The tenants' names must have passed check_owner(). */
static void check_followers_names(struct parser *parser)
{
	struct hash_table groups = {}, services = {};

	list_for_each (group, &parser->policy->groups)
		check_beside_followers(parser, &groups, (*group)->name, &(*group)->place);
	list_for_each (service, &parser->policy->services)
		check_beside_followers(parser, &services, (*service)->name, &(*service)->place);
}

static void index_tiers(struct policy *policy, bool of_followers)
{
	list_for_each (tier, &policy->tiers)
		if (file_is_followed((*tier)->place.file) == of_followers)
			hash_table_add_name(&policy->arena, &policy->tiers_by_name, (*tier)->name,
					    *tier);
}

/* ---- The operator's definitions that stay ---------------------------------------------------- */

static void keep_definition(struct composer *composer, struct definition *definition)
{
	if (!definition || definition->is_kept)
		return;
	definition->is_kept = true;
	*list_push(&composer->policy->arena, &composer->unvisited) = definition;
}

static void use_name(struct composer *composer, const struct definitions *all, const char *name,
		     const struct place *place)
{
	struct definition *of_operator = hash_table_find_name(&all->of_operator, name);
	const bool is_of_tenant = hash_table_find_name(&all->of_tenants, name);

	if (composer->for_operator && is_of_tenant && !of_operator)
		parser_error(composer->parser, place,
			     "'%s' belongs to a tenant's part, so the operator's cannot use it",
			     name);
	if (composer->for_operator || !is_of_tenant)
		keep_definition(composer, of_operator);
}

static void use_groups(struct composer *composer, const struct operand_list *operands)
{
	list_for_each (operand, operands)
		if (operand->kind == OPERAND_GROUP)
			use_name(composer, &composer->groups, operand->name, &operand->place);
}

static void use_services(struct composer *composer, const struct item_list *items)
{
	list_for_each (item, items)
		if (item->kind == ITEM_SERVICE)
			use_name(composer, &composer->services, item->name, &item->place);
}

static void visit_tier(struct composer *composer, const struct tier *tier)
{
	if (composer->for_operator)
		use_groups(composer, &tier->applied_to);
	if (tier->has_part == composer->for_operator)
		return;
	list_for_each (rule, &tier->rules) {
		use_groups(composer, &(*rule)->from);
		use_groups(composer, &(*rule)->to);
		use_groups(composer, &(*rule)->applied_to);
		use_services(composer, &(*rule)->services);
	}
}

/* Keeps all that is used by the operator's part, or by the tenants' parts. */
static void keep_used(struct composer *composer)
{
	list_for_each (tier, &composer->policy->tiers)
		visit_tier(composer, *tier);
	while (composer->unvisited.nr) {
		const struct definition *next = composer->unvisited.items[--composer->unvisited.nr];

		if (next->service) {
			use_services(composer, &next->service->items);
			continue;
		}
		use_groups(composer, &next->group->members);
		use_groups(composer, &next->group->exceptions);
	}
}

static void add_definition(struct composer *composer, struct definitions *all, const char *name,
			   const char *file, struct definition *definition)
{
	const struct tier *tier = policy_tier_of_name(composer->policy, name);
	struct arena *arena = &composer->policy->arena;

	if (tenant_of_file(file)) {
		hash_table_add_name(arena, &all->of_tenants, name, definition);
		return;
	}
	hash_table_add_name(arena, &all->of_operator, name, definition);
	if (!tier || !tier->has_part || file_is_followed(file) ||
	    (definition->service && service_is_built_in(name)))
		keep_definition(composer, definition);
}

static void drop_replaced_definitions(struct parser *parser)
{
	struct policy *policy = parser->policy;
	struct composer composer = {.parser = parser, .policy = policy, .for_operator = true};
	const size_t nr = policy->groups.nr + policy->services.nr;
	struct definition *all = arena_new(&policy->arena, struct definition, nr), *next = all;

	list_for_each (group, &policy->groups) {
		next->group = *group;
		add_definition(&composer, &composer.groups, (*group)->name, (*group)->place.file,
			       next++);
	}
	list_for_each (service, &policy->services) {
		next->service = *service;
		add_definition(&composer, &composer.services, (*service)->name,
			       (*service)->place.file, next++);
	}
	list_for_each (assertion, &policy->assertions) {
		use_groups(&composer, &(*assertion)->from);
		use_groups(&composer, &(*assertion)->to);
		use_services(&composer, &(*assertion)->services);
	}
	keep_used(&composer);

	composer.for_operator = false;
	for (size_t i = 0; i < nr; i++)
		if (tenant_of_file(all[i].group ? all[i].group->place.file
						: all[i].service->place.file))
			keep_definition(&composer, &all[i]);
	keep_used(&composer);

	policy->groups.nr = policy->services.nr = 0;
	for (size_t i = 0; i < nr; i++) {
		if (all[i].is_kept && all[i].group)
			policy->groups.items[policy->groups.nr++] = all[i].group;
		else if (all[i].is_kept)
			policy->services.items[policy->services.nr++] = all[i].service;
	}
}

void compose_tenant_parts(struct parser *parser, typeof(parser_file) *read)
{
	struct policy *policy = parser->policy;

	if (!parser->parts.nr || parser->implicit_tier)
		return;
	index_tiers(policy, false);
	list_for_each (part, &parser->parts) {
		struct tier *tier =
			hash_table_find_name(&policy->tiers_by_name, tenant_of_file(part->file));

		if (!tier)
			continue;
		tier->has_part = true;
		tier->rules.nr = 0;
		part->may_close = tier_is_confined(tier);
		if (part->fault[0])
			tier->fault = arena_strdup(&policy->arena, part->fault);
		else
			read_part(parser, tier, part->file, read);
	}
	index_tiers(policy, true);
	if (!parser->errors->nr && !parser->errors->nr_unreported)
		check_followers_names(parser);
	/* Resolving names now could blame an innocent part for a name that is defined twice. */
	if (parser->errors->nr)
		parser->incomplete = true;
	drop_replaced_definitions(parser);
}

bool blame_tenant_parts(const struct tenant_parts *parts, const struct policy_errors *errors)
{
	bool found = false;

	for (size_t i = 0; i < errors->nr; i++) {
		const struct policy_error *error = &errors->list[i];

		list_for_each (part, parts) {
			if (!part->may_close || part->fault[0] || !streq(part->file, error->file))
				continue;
			snprintf(part->fault, sizeof(part->fault), "%s:%u:%u: %s", error->file,
				 error->line, error->column, error->text);
			found = true;
		}
	}
	return found;
}

const struct tier *policy_new_fault(const struct policy *before, const struct policy *after)
{
	list_for_each (tier, &after->tiers) {
		const struct tier *old =
			hash_table_find_name(&before->tiers_by_name, (*tier)->name);

		if ((*tier)->fault && (!old || !old->fault))
			return *tier;
	}
	return NULL;
}
