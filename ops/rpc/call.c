// SPDX-License-Identifier: GPL-2.0
/* The table of all operations, and dfw_call(), which calls one by its name. */
#include "ops/rpc/operation.h"
#include "common/system/sandbox.h"

#define CALLER(name) extern const struct operation operation_##name;
#define DFWD	     CALLER
#define DFWSYNCD     CALLER
#include "ops/rpc/list.h"

const struct operation *const operations[] = {
#define CALLER(name) &operation_##name,
#define DFWD	     CALLER
#define DFWSYNCD     CALLER
#include "ops/rpc/list.h"
};
const size_t nr_operations = ARRAY_SIZE(operations);

const struct operation *operation_find(const char *name)
{
	for (size_t i = 0; name && i < nr_operations; i++)
		if (strcmp(operations[i]->name, name) == 0)
			return operations[i];
	return NULL;
}

enum dfw_status dfw_call(const struct dfw_context *context, const char *name, json_t *arguments,
			 json_t **reply)
{
	const struct operation unknown = {.name = name ?: ""};

	sandbox_forget_failure();
	return operation_call(context, operation_find(name) ?: &unknown, arguments, reply);
}
