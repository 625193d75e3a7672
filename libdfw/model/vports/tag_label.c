// SPDX-License-Identifier: GPL-2.0
/* Builds a label such as "crm/prod" from a vport's tag values, under which the flow log aggregates
 * vports. */
#include "libdfw/model/vports/tag_label.h"

#include <string.h>

#include "common/base/util.h"

const char *tag_value(const struct policy_vport *vport, const char *key, size_t length)
{
	for (size_t i = 0; i < vport->nr_tags; i++)
		if (strncmp(vport->tags[i].key, key, length) == 0 && !vport->tags[i].key[length])
			return vport->tags[i].value;
	return NULL;
}

const char *tag_label(struct arena *arena, const struct policy_vport *vport, const char *keys)
{
	const char *label = NULL, *key = keys;
	bool has_any = false;

	for (int i = 0; i < MAX_LABEL_KEYS; i++) {
		const size_t length = strcspn(key, ",");
		const char *value = tag_value(vport, key, length);
		const char *part = string_or(value, "-");

		has_any |= value != NULL;
		label = label ? arena_printf(arena, "%s/%s", label, part) : part;
		if (!key[length])
			break;
		key += length + 1;
	}
	return has_any ? label : NULL;
}

const char *const tag_application_keys[] = {"app", "application", NULL};

bool tag_names_application(const char *key)
{
	for (size_t i = 0; tag_application_keys[i]; i++)
		if (strcasecmp(key, tag_application_keys[i]) == 0)
			return true;
	return false;
}
