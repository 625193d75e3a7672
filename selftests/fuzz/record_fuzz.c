// SPDX-License-Identifier: GPL-2.0
/*
 * Fuzzes the decoder of typed records, with the types of all operations. An input is an operation's
 * name, a newline, and JSON, which is decoded both as its arguments and as its result. Whatever is
 * accepted must survive a copy, and must be accepted again once it has been encoded.
 */
#include "api/ops/operation.h"

static bool sees_short_names(const void *data, int kind, const char *name)
{
	(void)data, (void)kind;
	return strlen(name) < 4;
}

static const struct audience tenant = {.role = VISIBLE_TO_TENANT, .may_see = sees_short_names};

static void try_type(const struct value_type *type, const json_t *json,
		     const struct audience *author)
{
	_cleanup_arena_ struct arena first = {};
	_cleanup_arena_ struct arena second = {};
	_cleanup_json_ json_t *encoded = NULL;
	_cleanup_json_ json_t *copied = NULL;
	void *value = arena_alloc(&first, type->size);
	void *copy = arena_alloc(&second, type->size);

	if (value_decode(type, json, author, &first, value) < 0)
		return;
	encoded = value_encode(type, value, NULL);
	json_decref(value_encode(type, value, &tenant));
	value_copy(type, &second, copy, value);
	arena_free(&first);
	copied = value_encode(type, copy, NULL);
	if (!json_equal(encoded, copied))
		abort();
	if (value_decode(type, encoded, NULL, &second, copy) < 0) {
		fprintf(stderr, "the encoder's output is refused: %s\n", failure_text(-EINVAL));
		abort();
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
	_cleanup_free_ char *text = must_have(strndup((const char *)data, bytes));
	_cleanup_json_ json_t *json = NULL;
	char *rest = text;
	const struct operation *operation = operation_find(strsep(&rest, "\n"));

	if (operation && rest)
		json = json_loads(rest, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
	if (!json)
		return -1;
	log_set_level(LOG_CRIT);
	try_type(operation->signature().arguments, json, NULL);
	try_type(operation->signature().arguments, json, &tenant);
	try_type(operation->signature().result, json, NULL);
	return 0;
}
