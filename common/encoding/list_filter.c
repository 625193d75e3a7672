// SPDX-License-Identifier: GPL-2.0
/* Selects the entries of an address list by the conditions of --where. */
#include <fnmatch.h>

#include "common/base/log.h"
#include "common/encoding/list_reader.h"

int list_filter_parse(struct list_file *file)
{
	for (const char *rest = file->where; rest && *rest; file->nr_conditions++) {
		struct list_condition *next = &file->conditions[file->nr_conditions];
		int end = 0;

		if (file->nr_conditions < ARRAY_SIZE(file->conditions))
			sscanf(rest, " %63[^=,]=%255[^,]%n", next->field, next->pattern, &end);
		if (!end || (rest[end] && rest[end] != ','))
			return fail(-EINVAL, "--where takes 1 to 8 conditions FIELD=PATTERN");
		rest += end + strspn(rest + end, ",");
	}
	return 0;
}

/* Whether the value, or an element of it, matches one of the pattern's alternatives. */
static bool condition_accepts(struct list_condition condition, const json_t *json)
{
	const char *value = json_string_value(json);
	char scalar[LIST_WORD_BYTES] = "";

	for (size_t i = 0; i < json_array_size(json); i++)
		if (condition_accepts(condition, json_array_get(json, i)))
			return true;
	if (json_is_number(json) || json_is_boolean(json)) {
		json_dumpb(json, scalar, sizeof(scalar) - 1,
			   JSON_ENCODE_ANY | JSON_REAL_PRECISION(15));
		value = scalar;
	}
	for (char *rest = condition.pattern; value && rest;)
		if (fnmatch(strsep(&rest, "|"), value, FNM_CASEFOLD) == 0)
			return true;
	return false;
}

unsigned int list_conditions_met(const struct list_file *file, const json_t *object)
{
	unsigned int met = 0;

	for (unsigned int n = 0; n < file->nr_conditions; n++)
		if (condition_accepts(file->conditions[n],
				      json_object_get(object, file->conditions[n].field)))
			met |= 1U << n;
	return met;
}

bool list_filter_accepts(const struct list_file *file, unsigned int met)
{
	return met == (1U << file->nr_conditions) - 1;
}
