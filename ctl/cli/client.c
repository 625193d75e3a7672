// SPDX-License-Identifier: GPL-2.0
#include "client.h"
#include "api/ops/operation.h"
#include "complain.h"
#include "output.h"
#include "value.h"

/* Sets an argument, if the row has it, to a word that has passed `check`. NULL: a switch. */
static void set_argument(json_t *arguments, const struct field *field, value_check *check,
			 const char *word)
{
	const bool ms = field && strcmp(field->name + strlen(field->name) - 2, "ms") == 0;
	json_t *value;

	if (!field)
		return;
	if (field->type & IS_BOOLEAN)
		value = json_boolean(!word || strcmp(word, "on") == 0);
	else if (check == check_duration)
		value = json_integer(duration_value_ms(word) / (ms ? 1 : 1000));
	else if (check == check_seconds)
		value = json_integer((json_int_t)(seconds_value(word) * (ms ? 1000 : 1)));
	else if (field->type & IS_INTEGER && is_number(word))
		value = json_integer((json_int_t)number_value(word));
	else
		value = json_string_nocheck(word);
	if (!(field->type & IS_ARRAY))
		json_object_set_new(arguments, field->name, value);
	else if (json_object_get(arguments, field->name))
		json_array_append_new(json_object_get(arguments, field->name), value);
	else
		json_object_set_new(arguments, field->name, json_pack("[o]", value));
}

/* Returns the argument that an option sets, or NULL. */
static const struct field *argument_of_option(const struct operation *row,
					      const struct option_spec *spec)
{
	static const char *const units[] = {"", "_ms", "_s"};
	const struct field *field = NULL;
	char name[64];

	for (size_t i = 0; i < ARRAY_SIZE(units) && !field; i++) {
		snprintf(name, sizeof(name), "%s%s", spec->key ?: spec->name + 2, units[i]);
		for (char *dash = name; (dash = strchr(dash, '-'));)
			*dash = '_';
		field = operation_argument(row, name);
	}
	return field;
}

json_t *given_arguments(const struct invocation *call, const char *operation)
{
	const struct operation *row = operation_find(operation);
	const struct argument_spec *own = &call->command->argument;
	json_t *arguments = json_object();

	for (size_t i = 0; i < call->nr_options; i++)
		set_argument(arguments, argument_of_option(row, call->options[i].spec),
			     call->options[i].spec->check, call->options[i].value);
	for (size_t i = 0; i < call->nr_arguments; i++)
		set_argument(arguments,
			     own->key ? operation_argument(row, own->key) : row->arguments,
			     own->check, call->arguments[i]);
	return arguments;
}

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

	ctl_call(&context, name, arguments, &reply);
	return take_call_reply(call, reply, result);
}

enum exit_status call_command(const struct invocation *call, json_t **result)
{
	const char *name = call->command->operation;

	return call_operation(call, name, given_arguments(call, name), result);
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
