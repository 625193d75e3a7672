// SPDX-License-Identifier: GPL-2.0
/* Adds the run-time members of groups to a parsed policy. */
#include <stdlib.h>

#include "common/base/addr.h"
#include "common/base/util.h"
#include "libdfw/model/vports/networks.h"
#include "policy/followed.h"
#include "policy/language/model.h"
#include "libdfw/model/valid_names.h"
#include "libdfw/model/policy/policy_members.h"

uint64_t policy_members_space(const char *name)
{
	const char *zone = strchr(name, MEMBERS_ZONE);

	return zone ? network_space(zone + 1, NULL) : DFW_SPACE_ALL;
}

/* Whether the text may follow a group's name. Feeds are named like instances. */
static bool suffix_valid(const char *suffix)
{
	if (*suffix == MEMBERS_FEED)
		return instance_name_valid(suffix + 1);
	return !*suffix || (*suffix == MEMBERS_ZONE && policy_network_valid(suffix + 1));
}

bool policy_members_are_blocks(const char *name)
{
	const size_t length = strlen(POLICY_BLOCKED);

	return strncmp(name, POLICY_BLOCKED, length) == 0 && suffix_valid(name + length);
}

/* Returns the character before MEMBERS_LOADED in the name of a loaded list, or NULL. */
static const char *find_loaded_mark(const char *name)
{
	const char *mark = strchr(name, MEMBERS_FEED), *rest;

	if (strchr(name, MEMBERS_ZONE) &&
	    !network_is_in(strchr(name, MEMBERS_ZONE) + 1, NETWORK_LOCAL))
		mark = strrchr(name, '/');
	if (!mark || !begins_with(mark + 1, MEMBERS_LOADED))
		return NULL;
	rest = mark + 1 + strlen(MEMBERS_LOADED);
	if (*rest && *rest != '-')
		return NULL;
	return mark;
}

const char *policy_members_list(const char *name)
{
	const char *mark = find_loaded_mark(name), *rest;

	if (!mark)
		return NULL;
	rest = mark + 1 + strlen(MEMBERS_LOADED);
	if (*rest == '-')
		rest++;
	return rest;
}

bool policy_members_are_loaded(const char *name)
{
	return find_loaded_mark(name) != NULL;
}

const char *policy_members_feed(const char *name)
{
	const char *mark = strchr(name, MEMBERS_FEED);

	if (!mark || policy_members_are_loaded(name))
		return NULL;
	return mark + 1;
}

const char *policy_members_loaded(struct arena *arena, const char *name, const char *list)
{
	const char *zone = strchr(name, MEMBERS_ZONE);
	const char *loaded;

	if (strchr(name, MEMBERS_FEED) || policy_members_are_loaded(name))
		return NULL;
	loaded = arena_printf(arena, "%s%c" MEMBERS_LOADED "%s%s", name, zone ? '/' : MEMBERS_FEED,
			      list[0] ? "-" : "", list);
	if (zone && (!policy_members_are_loaded(loaded) || !suffix_valid(loaded + (zone - name))))
		return NULL;
	return loaded;
}

const char *policy_members_single(struct arena *arena, const char *name)
{
	const char *mark = find_loaded_mark(name);

	return mark ? arena_copy(arena, name, (size_t)(mark - name)) : name;
}

bool policy_members_belong_to(const char *name, const char *single)
{
	return streq(name, single) ||
	       (begins_with(name, single) && find_loaded_mark(name) == name + strlen(single));
}

const struct group *policy_members_target(const struct policy *policy, const char *name,
					  uint64_t *space)
{
	const size_t length = strcspn(name, (const char[]){MEMBERS_ZONE, MEMBERS_FEED, '\0'});
	char group[DFW_RULE_NAME_LEN];
	const struct group *target;

	if (!policy || length >= sizeof(group) || !suffix_valid(name + length))
		return NULL;
	if (space)
		*space = policy_members_space(name);
	memcpy(group, name, length);
	group[length] = '\0';
	target = policy_group(policy, group);
	if (target && group_is_internet(target))
		return NULL;
	return target;
}

const struct group *policy_members_group(const struct policy *policy, const char *name,
					 const struct policy_vport *vport)
{
	uint64_t space;
	const struct group *group = policy_members_target(policy, name, &space);

	if (group && (space == DFW_SPACE_ALL || vport_in_space(vport, space)))
		return group;
	return NULL;
}

struct policy_member *policy_members(const struct group_members *members, const json_t *management,
				     const struct policy *policy, size_t *nr)
{
	size_t most = json_array_size(management), i;
	struct policy_member *list;
	const json_t *entry;

	for (i = 0; i < members->nr_groups; i++)
		most += members->groups[i].list.nr;
	*nr = 0;
	list = calloc(most + 1, sizeof(*list));
	if (!list)
		return NULL;
	json_array_foreach (management, i, entry) {
		list[*nr].group = policy_group(policy, POLICY_MANAGEMENT);
		list[*nr].space = DFW_SPACE_DEFAULT;
		if (prefix_parse(json_string_value(entry), &list[*nr].address,
				 &list[*nr].prefix_bits) == 0)
			(*nr)++;
	}
	for (i = 0; i < members->nr_groups; i++) {
		uint64_t space = DFW_SPACE_ALL;
		const struct group *group =
			policy_members_target(policy, members->groups[i].name, &space);

		if (!group)
			continue;
		packed_for_each (member, &members->groups[i].list)
			list[(*nr)++] =
				(struct policy_member){group, member->address, member->bits, space};
	}
	return list;
}

struct policy_member *policy_compiled_members(const json_t *management, const struct policy *policy,
					      size_t *nr)
{
	return policy_members(&(struct group_members){}, management, policy, nr);
}

bool policy_members_are_followed(const struct policy *policy, const char *name)
{
	const struct group *group = policy_members_target(policy, name, NULL);

	return group && file_is_followed(group->place.file);
}
