// SPDX-License-Identifier: GPL-2.0
/* Shortens the identities in the audit log and the policy history to the names of people. */
#include "ctl/cli/user_names.h"

struct identity {
	const char *name;
	size_t name_bytes;
	const char *token; /* "" for a local user */
};

static struct identity identity_of(const char *who)
{
	const char *host = strrchr(who, '@');
	const char *slash = host ? strchr(host, '/') : NULL;

	if (!slash)
		return (struct identity){who, strlen(who), ""};
	return (struct identity){who, (size_t)(host - who), slash + 1};
}

static bool are_namesakes(struct identity a, struct identity b)
{
	return a.name_bytes == b.name_bytes && memcmp(a.name, b.name, a.name_bytes) == 0 &&
	       !streq(a.token, b.token);
}

const char *user_name(struct arena *arena, const struct string_list *users, const char *who)
{
	const struct identity user = identity_of(string_or(who, "-"));
	const char *name = arena_printf(arena, "%.*s", (int)user.name_bytes, user.name);

	list_for_each (other, users)
		if (user.token[0] && are_namesakes(user, identity_of(*other)))
			return arena_printf(arena, "%s (%s)", name, user.token);
	return name;
}
