// SPDX-License-Identifier: GPL-2.0
/* Finds the files of a policy's bundle by their names. */
#include "texts.h"
#include "hash_table.h"
#include "util.h"

RECORD_DEFINE(bundle_file, BUNDLE_FILE_FIELDS);
RECORD_DEFINE(policy_bundle, POLICY_BUNDLE_FIELDS);

/* Removes "//" and "./" in place. ".." stays, because the component before it may be a link. */
static void shorten(char *path)
{
	char *to = path;

	for (const char *from = path; *from; from++) {
		const bool begins_part = from == path || from[-1] == '/';

		if (begins_part && from[0] == '.' && from[1] == '/')
			from++;
		else if (*from != '/' || from == path || !begins_part)
			*to++ = *from;
	}
	*to = '\0';
}

char *bundle_resolve(const char *from, const char *name)
{
	const char *slash = from ? strrchr(from, '/') : NULL;
	char *resolved;

	if (!slash || name[0] == '/')
		resolved = strdup(name);
	else if (asprintf(&resolved, "%.*s/%s", (int)(slash - from), from, name) < 0)
		resolved = NULL;
	if (resolved)
		shorten(resolved);
	return resolved;
}

const char *bundle_path(struct arena *arena, const char *from, const char *name)
{
	_cleanup_free_ char *path = must_have(bundle_resolve(from, name));

	return arena_strdup(arena, path);
}

void bundle_index(struct arena *arena, const struct policy_bundle *bundle, struct hash_table *index)
{
	list_for_each (file, &bundle->files)
		table_add_name(arena, index, bundle_path(arena, NULL, file->name), file);
}
