// SPDX-License-Identifier: GPL-2.0
/* Finds, compares and replaces the files and the parts of a bundle. */
#include "common/base/hash.h"
#include "policy/edit/texts.h"
#include "common/base/hash_table.h"
#include "policy/followed.h"
#include "common/base/util.h"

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
		hash_table_add_name(arena, index, bundle_path(arena, NULL, file->name), file);
}

/* ---- Parts ----------------------------------------------------------------------------------- */

static const char *part_of_file(const struct bundle_file *file)
{
	return string_or(tenant_of_file(file->name), OPERATOR_PART);
}

static struct bundle_file *find_part(const struct policy_bundle *bundle, const char *tier)
{
	list_for_each (file, &bundle->files)
		if (streq(tenant_of_file(file->name), tier))
			return file;
	return NULL;
}

const char *bundle_part_text(const struct policy_bundle *bundle, const char *tier)
{
	const struct bundle_file *file = find_part(bundle, tier);

	return file ? file->text : NULL;
}

void bundle_set_part(struct arena *arena, struct policy_bundle *bundle, const char *tier,
		     const char *text)
{
	struct bundle_file *file = find_part(bundle, tier);

	if (!file)
		file = list_push(arena, &bundle->files);
	*file = (struct bundle_file){arena_printf(arena, TENANT_FOLDER "%s", tier), text};
}

struct string_list bundle_tenants(struct arena *arena, const struct policy_bundle *bundle)
{
	struct string_list tiers = {};

	list_for_each (file, &bundle->files)
		if (tenant_of_file(file->name))
			*list_push(arena, &tiers) = tenant_of_file(file->name);
	return tiers;
}

struct policy_bundle bundle_of_operator(struct arena *arena, const struct policy_bundle *bundle)
{
	struct policy_bundle own = {.main = bundle->main};

	list_for_each (file, &bundle->files)
		if (!tenant_of_file(file->name))
			*list_push(arena, &own.files) = *file;
	return own;
}

static int by_file_name(const void *left, const void *right)
{
	const struct bundle_file *a = left, *b = right;

	return strcmp(a->name, b->name);
}

struct policy_bundle bundle_take_parts(struct arena *arena, const struct policy_bundle *base,
				       const struct policy_bundle *from,
				       const struct string_list *parts)
{
	struct policy_bundle all =
		bundle_of_operator(arena, string_list_has(parts, OPERATOR_PART) ? from : base);
	struct bundle_file_list tenants = {};

	list_for_each (file, &base->files)
		if (tenant_of_file(file->name) && !string_list_has(parts, part_of_file(file)))
			*list_push(arena, &tenants) = *file;
	list_for_each (file, &from->files)
		if (tenant_of_file(file->name) && string_list_has(parts, part_of_file(file)))
			*list_push(arena, &tenants) = *file;
	list_sort(&tenants, by_file_name);
	list_for_each (file, &tenants)
		*list_push(arena, &all.files) = *file;
	return all;
}

struct policy_bundle bundle_with_tenants(struct arena *arena, const struct policy_bundle *base,
					 const struct policy_bundle *from)
{
	const struct string_list tenants = bundle_tenants(arena, from);

	return bundle_take_parts(arena, base, from, &tenants);
}

struct policy_bundle bundle_only_parts(struct arena *arena, const struct policy_bundle *bundle,
				       const struct string_list *parts)
{
	struct policy_bundle only = bundle_with_tenants(arena, bundle, bundle);

	list_for_each (file, &only.files) {
		const char *tier = tenant_of_file(file->name);

		if (tier && !string_list_has(parts, tier))
			file->text = arena_printf(arena, "tier \"%s\" {}\n", tier);
	}
	return only;
}

uint64_t bundle_part_version(const struct policy_bundle *bundle, const char *part)
{
	uint64_t hash = 0;

	list_for_each (file, &bundle->files)
		if (streq(part_of_file(file), part) && !file_is_followed(file->name))
			hash = hash_bytes(hash, file->text, strlen(file->text) + 1) | 1;
	return hash & INT64_MAX; /* JSON's integers are signed */
}

struct string_list bundle_changed_parts(struct arena *arena, const struct policy_bundle *a,
					const struct policy_bundle *b)
{
	struct hash_table in_a = {}, in_b = {};
	struct string_list parts = {};

	if (bundle_part_version(a, OPERATOR_PART) != bundle_part_version(b, OPERATOR_PART))
		*list_push(arena, &parts) = OPERATOR_PART;
	list_for_each (file, &a->files)
		hash_table_add_name(arena, &in_a, file->name, (void *)file->text);
	list_for_each (file, &b->files) {
		hash_table_add_name(arena, &in_b, file->name, file);
		if (tenant_of_file(file->name) &&
		    !streq(hash_table_find_name(&in_a, file->name), file->text))
			*list_push(arena, &parts) = part_of_file(file);
	}
	list_for_each (file, &a->files)
		if (tenant_of_file(file->name) && !hash_table_find_name(&in_b, file->name))
			*list_push(arena, &parts) = part_of_file(file);
	return parts;
}
