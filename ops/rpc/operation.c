// SPDX-License-Identifier: GPL-2.0
/* Describes operations, and validates their arguments. */
#include "ops/rpc/operation.h"

const char *operation_audit_name(const struct operation *operation)
{
	return operation->audited_as ?: operation->name;
}

bool operation_returns_array(const struct operation *operation)
{
	return operation->signature().result->kind == TYPE_LIST;
}

const char *operation_returns(const struct operation *operation)
{
	if (operation->returns)
		return operation->returns;
	if (operation_returns_array(operation))
		return "An array of objects:";
	return "An object:";
}

json_t *operation_encode_arguments(const struct operation *operation, const void *arguments)
{
	if (!arguments)
		return NULL;
	return value_encode_request(operation->signature().arguments, arguments);
}

unsigned int operation_argument(const struct operation *operation, const char *name)
{
	const struct record_field *field = field_find(operation->signature().arguments, name);

	if (!field)
		return 0;
	return type_json_types(field->type);
}

/* Returns 0 if the arguments can be decoded, or -EINVAL by fail(). */
static int check_record(const struct operation *operation, const json_t *arguments)
{
	const struct value_type *type = operation->signature().arguments;
	const struct audience author = {.role = VISIBLE_TO_OPERATOR};
	_cleanup_arena_ struct arena arena = {};

	return value_decode(type, arguments, &author, &arena, arena_alloc(&arena, type->size));
}

int operation_check(const struct operation *operation, const json_t *arguments)
{
	const char *name;
	json_t *value;

	if (arguments && !json_is_object(arguments))
		return fail_invalid("the arguments must be an object");
	json_object_foreach ((json_t *)arguments, name, value)
		if (!operation_argument(operation, name))
			return fail_invalid("%s has no argument \"%s\"", operation->name, name);
	return as_invalid(check_record(operation, arguments));
}

json_t *operation_arguments(const struct operation *operation, const json_t *members)
{
	json_t *arguments = json_object(), *value;
	const char *name;

	json_object_foreach ((json_t *)members, name, value)
		if (operation_argument(operation, name) && !json_is_null(value))
			json_object_set(arguments, name, value);
	return arguments;
}
