// SPDX-License-Identifier: GPL-2.0
/*
 * Fuzzes the decoder of typed records, with the types of all operations. An input is an operation's
 * name, a newline, and JSON, which is decoded both as its arguments and as its result. Whatever is
 * accepted must survive a copy, and must be accepted again once it has been encoded.
 * Bytes that are no JSON are decoded as the binary form of the result.
 */
#include "ops/rpc/operation.h"
#include "common/encoding/codec.h"

static bool sees_short_names(const void *data, int kind, const char *name)
{
	(void)data, (void)kind;
	return strlen(name) < 4;
}

static const struct audience tenant = {.role = VISIBLE_TO_TENANT, .may_see = sees_short_names};

struct binary {
	const struct value_type *type;
	void *value;
};

static void code_binary(struct codec *codec, void *data)
{
	const struct binary *binary = data;

	codec_record(codec, binary->type, binary->value);
}

/* Returns the JSON of a value in its binary form, or NULL if that is refused. */
static json_t *json_of_binary(const struct value_type *type, const struct encoded *message)
{
	_cleanup_arena_ struct arena arena = {};
	struct binary binary = {type, arena_alloc(&arena, type->size)};

	if (codec_decode(code_binary, &binary, message, &arena, 256 << 20) < 0)
		return NULL;
	return value_encode(type, binary.value, NULL);
}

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
	struct encoded message = {};
	char *rest = text;
	const struct operation *operation = operation_find(strsep(&rest, "\n"));

	if (!operation || !rest)
		return -1;
	log_set_level(LOG_CRIT);
	message.data = (uint8_t *)data + (rest - text);
	message.bytes = bytes - (size_t)(rest - text);
	json = json_loads(rest, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
	if (!json)
		json = json_of_binary(operation->signature().result, &message);
	if (!json)
		return 0;
	try_type(operation->signature().arguments, json, NULL);
	try_type(operation->signature().arguments, json, &tenant);
	try_type(operation->signature().result, json, NULL);
	return 0;
}
