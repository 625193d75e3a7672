// SPDX-License-Identifier: GPL-2.0
#include <stdlib.h>

#include "addr.h"
#include "policy_members.h"

struct member_listing {
	const struct policy *policy;
	struct policy_member *members;
	size_t nr;
};

/* Appends the member to the struct member_listing, if the policy has its group. */
static int list_member(void *data, const char *group, const struct group_prefix *prefix)
{
	struct member_listing *listing = data;
	const struct group *known = policy_group(listing->policy, group);

	if (known)
		listing->members[listing->nr++] =
			(struct policy_member){known, prefix->address, prefix->bits};
	return 0;
}

struct policy_member *policy_members(const struct group_members *members, const json_t *management,
				     const struct policy *policy, size_t *nr)
{
	struct member_listing listing = {
		.policy = policy,
		.members = calloc(members->nr + json_array_size(management) + 1,
				  sizeof(*listing.members)),
	};
	const json_t *entry;
	size_t i;

	*nr = 0;
	if (!listing.members)
		return NULL;
	json_array_foreach (management, i, entry) {
		struct group_prefix prefix = {};

		if (prefix_parse(json_string_value(entry), &prefix.address, &prefix.bits) == 0)
			list_member(&listing, POLICY_MANAGEMENT, &prefix);
	}
	members_each(members, NULL, list_member, &listing);
	*nr = listing.nr;
	return listing.members;
}
