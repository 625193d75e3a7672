// SPDX-License-Identifier: GPL-2.0
/* The table of operations, and the entry of libdfw. */
#include <dfw/maps.h>

#include "operation.h"

#define CALLER(name) extern const struct operation operation_##name;
#define DFWD	     CALLER
#define DFWSYNCD     CALLER
#define EITHER	     CALLER
#include "list.h"

const struct operation *const operations[] = {
#define CALLER(name) &operation_##name,
#define DFWD	     CALLER
#define DFWSYNCD     CALLER
#define EITHER	     CALLER
#include "list.h"
};
const size_t nr_operations = ARRAY_SIZE(operations);

const struct operation *operation_find(const char *name)
{
	for (size_t i = 0; name && i < nr_operations; i++)
		if (strcmp(operations[i]->name, name) == 0)
			return operations[i];
	return NULL;
}

const struct operation *operation_for_hosts(const char *request)
{
	for (size_t i = 0; request && i < nr_operations; i++)
		if (operations[i]->asker != NO_OTHER_HOST &&
		    strcmp(operation_request(operations[i]), request) == 0)
			return operations[i];
	return NULL;
}

enum dfw_status dfw_call(const struct dfw_context *context, const char *name, json_t *arguments,
			 json_t **reply)
{
	const struct dfw_context own = {.instance = context->instance ?: DFW_DEFAULT_INSTANCE,
					.host = context->host,
					.local = context->local,
					.each = context->each,
					.data = context->data,
					.reply = json_object()};
	const struct operation *operation = operation_find(name);
	_cleanup_json_ json_t *given = arguments, *result = NULL;
	enum dfw_status status;
	int r;

	log_set_level(LOG_CRIT); /* fail() would print */
	failure_forget();
	if (!own.reply)
		r = -ENOMEM;
	else if (own.local && own.host)
		r = fail(-EINVAL, "--local and --host exclude each other");
	else if (!operation)
		r = fail(-EINVAL, "there is no operation \"%s\"", name ?: "");
	else
		r = dfw_run(&own, operation, json_incref(given), &result);
	log_set_level(LOG_INFO);
	status = r == 0 && json_object_get(own.reply, "missing") ? DFW_INCOMPLETE : status_of(r);
	json_object_set_new(own.reply, "status", json_integer(status));
	if (r == 0)
		json_object_set_new(own.reply, "result", result ? TAKE_PTR(result) : json_object());
	else
		json_object_set_new(own.reply, "error", json_string_nocheck(failure_text(r)));
	*reply = own.reply;
	return status;
}
