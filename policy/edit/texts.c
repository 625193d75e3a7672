// SPDX-License-Identifier: GPL-2.0
/* Finds the files of a policy's bundle by their names. */
#include "texts.h"
#include "hash_table.h"
#include "util.h"

RECORD_DEFINE(bundle_file, BUNDLE_FILE_FIELDS);
RECORD_DEFINE(policy_bundle, POLICY_BUNDLE_FIELDS);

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
