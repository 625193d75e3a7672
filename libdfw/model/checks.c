// SPDX-License-Identifier: GPL-2.0
/* Converts sets of waivable checks to and from their names. */
#include "libdfw/model/checks.h"
#include "common/base/util.h"

#define CHECK_INFO(symbol, name, help) {name, help},
const struct check_info check_infos[NR_CHECKS] = {CHECKS(CHECK_INFO)};

static uint32_t find_check(const char *name, size_t length)
{
	for (int i = 0; i < NR_CHECKS; i++)
		if (strlen(check_infos[i].name) == length &&
		    memcmp(check_infos[i].name, name, length) == 0)
			return 1U << i;
	return 0;
}

uint32_t checks_parse(const char *names)
{
	uint32_t checks = 0;

	for (;;) {
		const size_t length = strcspn(names, ",");
		const uint32_t check = find_check(names, length);

		if (!check)
			return 0;
		checks |= check;
		if (!names[length])
			return checks;
		names += length + 1;
	}
}

static struct string_list list_names(struct arena *arena, uint32_t checks)
{
	struct string_list names = {};

	for (int i = 0; i < NR_CHECKS; i++)
		if (checks & 1U << i)
			*list_push(arena, &names) = check_infos[i].name;
	return names;
}

const char *checks_text(struct arena *arena, uint32_t checks)
{
	const struct string_list names = list_names(arena, checks);

	return strings_joined(arena, &names, ", ");
}

static json_t *encode_force(const void *value)
{
	const struct force *force = value;
	_cleanup_arena_ struct arena arena = {};
	const struct string_list names = list_names(&arena, force->checks);

	if (!names.nr)
		return json_boolean(force->checks == CHECKS_UNNAMED);
	return record_encode(string_list, &names);
}

static const char *decode_force(const json_t *json, struct arena *arena, void *value)
{
	struct force *force = value;
	const json_t *name;
	size_t i;

	(void)arena;
	if (json_is_true(json))
		force->checks = CHECKS_UNNAMED;
	json_array_foreach (json, i, name) {
		const uint32_t check = find_check(string_or(json_string_value(name), ""),
						  json_string_length(name));

		if (!check)
			return "must list names of checks, such as \"lockout\"";
		force->checks |= check;
	}
	return NULL;
}

const struct value_type type_force = {
	.kind = TYPE_SCALAR,
	.size = sizeof(struct force),
	.json_types = IS_BOOLEAN | IS_ARRAY,
	.encode = encode_force,
	.decode = decode_force,
	.schema = "{\"items\": {\"type\": \"string\"}}",
};
