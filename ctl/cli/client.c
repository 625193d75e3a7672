// SPDX-License-Identifier: GPL-2.0
#include "client.h"
#include "complain.h"
#include "json.h"
#include "output.h"

/* Prints each line of a failure's text. `command` is its prefix, or NULL. */
static void complain_lines(const char *command, const char *text)
{
	for (size_t length; *text; text += length + (text[length] == '\n')) {
		length = strcspn(text, "\n");
		complain("%s%s%.*s", command ?: "", command ? ": " : "", (int)length, text);
	}
}

/* The hosts that an answer has lacked, each named once. */
static json_t *lacking;

bool answer_was_incomplete(void)
{
	return lacking;
}

void forget_missing_hosts(void)
{
	json_decref(TAKE_PTR(lacking));
}

static void complain_missing(const struct invocation *call, const json_t *missing)
{
	const json_t *entry;
	size_t i;

	json_array_foreach (missing, i, entry) {
		const char *host = json_text(entry, "host");

		lacking = lacking ?: json_object();
		if (!json_object_get(lacking, host ?: ""))
			complain("%s: %s%s: %s", call->command->name,
				 host ? "host " : "the other hosts are missing", host ?: "",
				 json_text(entry, "error"));
		json_object_set_new(lacking, host ?: "", json_true());
	}
}

struct dfw_context context_of(const struct invocation *call)
{
	const char *host = given_value(call, "--host");

	return (struct dfw_context){.instance = call->instance,
				    .host = host && strcmp(host, "all") != 0 ? host : NULL,
				    .local = given(call, "--local")};
}

enum exit_status take_call_reply(const struct invocation *call, const json_t *reply,
				 json_t **result)
{
	const json_t *line;
	size_t i;

	if (!reply)
		return no_memory();
	complain_missing(call, json_object_get(reply, "missing"));
	*result = json_incref(json_object_get(reply, "result"));
	if (*result)
		return EXIT_DONE;
	json_array_foreach (json_object_get(reply, "errors"), i, line)
		complain_line(json_string_value(line) ?: "?");
	complain_lines(json_object_get(reply, "daemon") ? call->command->name : NULL,
		       json_text_or(reply, "error", "failed"));
	return (enum exit_status)json_number(reply, "status");
}

enum exit_status call_operation(const struct invocation *call, const char *name, json_t *arguments,
				json_t **result)
{
	const struct dfw_context context = context_of(call);
	_cleanup_json_ json_t *reply = NULL;

	dfw_call(&context, name, arguments, &reply);
	return take_call_reply(call, reply, result);
}

enum exit_status run_operation(const struct invocation *call, json_t *arguments,
			       result_printer *print)
{
	_cleanup_json_ json_t *result = NULL;
	enum exit_status status =
		call_operation(call, call->command->operation, arguments, &result);

	if (status != EXIT_DONE)
		return status;
	if (!call->json)
		return print(call, result);
	return json_is_array(result) ? print_json_array(result) : print_json(json_incref(result));
}
