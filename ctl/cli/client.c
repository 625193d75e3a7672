// SPDX-License-Identifier: GPL-2.0
/* Turns a command line into the call of an operation, and prints the errors of the reply. */
#include "ctl/cli/client.h"
#include "ops/rpc/operation.h"
#include "common/base/dict.h"
#include "ctl/cli/error_output.h"
#include "ctl/cli/output.h"
#include "common/system/sandbox.h"
#include "ctl/cli/value.h"

/* Converts a command-line word that has passed `check` to the JSON value of the argument `name`.
 * `types` has the allowed bits of enum json_types. `word` is NULL for a flag. */
static json_t *argument_value(const char *name, unsigned int types, value_check *check,
			      const char *word)
{
	const size_t length = strlen(name);
	const bool in_ms = length >= 2 && streq(name + length - 2, "ms");
	const int unit_ms = in_ms ? 1 : 1000;

	if (types & IS_BOOLEAN)
		return json_true();
	if (check == check_duration || check == check_time)
		return json_integer(age_value_ms(word) / unit_ms);
	if (check == check_seconds)
		return json_integer((json_int_t)(seconds_value(word) * 1000) / unit_ms);
	if (types & IS_INTEGER && is_number(word))
		return json_integer((json_int_t)number_value(word));
	return json_string_nocheck(word);
}

/* Sets or extends the argument `name`. Returns false if the operation has no such argument. */
static bool set_argument(json_t *arguments, const struct operation *row, const char *name,
			 value_check *check, const char *word)
{
	const unsigned int types = operation_argument(row, name);
	json_t *value;

	if (!types)
		return false;
	value = argument_value(name, types, check, word);
	if (!(types & IS_ARRAY))
		json_object_set_new(arguments, name, value);
	else if (json_object_get(arguments, name))
		json_array_append_new(json_object_get(arguments, name), value);
	else
		json_object_set_new(arguments, name, json_pack("[o]", value));
	return true;
}

static void set_option(json_t *arguments, const struct operation *row,
		       const struct option_spec *spec, const char *word)
{
	static const char *const units[] = {"", "_ms", "_s"};
	char name[64];

	for (size_t i = 0; i < ARRAY_SIZE(units); i++) {
		snprintf(name, sizeof(name), "%s%s", string_or(spec->key, spec->name + 2),
			 units[i]);
		for (char *dash = name; (dash = strchr(dash, '-'));)
			*dash = '_';
		if (set_argument(arguments, row, name, spec->check, word))
			return;
	}
}

/* Returns the name of the operation's first argument, or "". */
static const char *first_argument(const struct operation *row)
{
	const struct record_field *field = row->signature().arguments->fields();

	while (field->embedded)
		field = field->type->fields();
	return string_or(field_key(field), "");
}

json_t *given_arguments(const struct invocation *call, const char *operation)
{
	const struct operation *row = operation_find(operation);
	const struct argument_spec *own = &call->command->argument;
	const struct force force = given_force(call);
	json_t *arguments = json_object();

	for (size_t i = 0; i < call->nr_options; i++)
		if (!call->options[i].spec->checks)
			set_option(arguments, row, call->options[i].spec, call->options[i].value);
	if (force.checks && operation_argument(row, "force"))
		json_object_set_new(arguments, "force", record_encode(force, &force));
	for (size_t i = 0; i < call->nr_arguments; i++)
		set_argument(arguments, row, string_or(own->key, first_argument(row)), own->check,
			     call->arguments[i]);
	return arguments;
}

/* Like value_decode(), but leaves it to the caller to print the error. */
static int decode_quietly(const struct value_type *type, const json_t *json, struct arena *arena,
			  void *value)
{
	int r;

	log_set_level(LOG_CRIT);
	r = value_decode(type, json, NULL, arena, value);
	log_set_level(LOG_INFO);
	return r;
}

enum exit_status given_record(const struct invocation *call, const struct operation *row,
			      struct arena *arena, void *arguments)
{
	_cleanup_json_ json_t *json = given_arguments(call, row->name);
	int r = decode_quietly(row->signature().arguments, json, arena, arguments);

	if (r == 0)
		return EXIT_DONE;
	print_error("%s", failure_text(r));
	return (enum exit_status)DFW_WRONG_INPUT;
}

enum exit_status decode_result(const struct value_type *type, const json_t *json,
			       struct arena *arena, void *result)
{
	int r = decode_quietly(type, json, arena, result);

	if (r == 0)
		return EXIT_DONE;
	return command_error("the answer is malformed, perhaps from another version: %s",
			     failure_text(r));
}

/* Prints each line of a failure's text. `command` is its prefix, or NULL. */
static void print_error_lines(const char *command, const char *text)
{
	while (*text) {
		const int length = (int)strcspn(text, "\n");

		if (command)
			print_error("%s: %.*s", command, length, text);
		else
			print_error("%.*s", length, text);
		text += length;
		if (*text == '\n')
			text++;
	}
}

volatile sig_atomic_t was_interrupted;

static void note_interrupt(int signal)
{
	(void)signal;
	was_interrupted = 1;
}

void catch_interrupts(void)
{
	const struct sigaction action = {.sa_handler = note_interrupt, .sa_flags = SA_RESTART};

	sigaction(SIGINT, &action, NULL);
	sigaction(SIGTERM, &action, NULL);
}

/* The hosts already reported as not answering, so that each is reported only once. */
static struct string_set lacking;

bool answer_was_incomplete(void)
{
	return dict_size(&lacking) > 0;
}

void note_incomplete_answer(void)
{
	string_set_add(&lacking, "");
}

void forget_missing_hosts(void)
{
	dict_clear(&lacking);
}

static void report_missing_hosts(const struct invocation *call, const json_t *missing)
{
	const json_t *entry;
	size_t i;

	json_array_foreach (missing, i, entry) {
		const char *host = json_text(entry, "host");

		if (string_set_add(&lacking, string_or(host, "")))
			print_error("%s: %s%s: %s", call->command->name,
				    host ? "host " : "the other hosts are missing",
				    string_or(host, ""), json_text(entry, "error"));
	}
}

static void report_hosts_in_maintenance(const struct invocation *call, json_t *hosts)
{
	static struct string_set reported;
	const json_t *why;
	const char *host;

	json_object_foreach (hosts, host, why)
		if (!dict_has(&lacking, host) && string_set_add(&reported, host))
			fprintf(stderr, "note: %s: host %s is in maintenance: %s\n",
				call->command->name, host, string_or(json_string_value(why), "?"));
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
	report_missing_hosts(call, json_object_get(reply, "missing"));
	report_hosts_in_maintenance(call, json_object_get(reply, "in_maintenance"));
	if (result)
		*result = json_incref(json_object_get(reply, "result"));
	if (json_object_get(reply, "result"))
		return EXIT_DONE;
	remember_code(reply);
	json_array_foreach (json_object_get(reply, "errors"), i, line)
		print_error_line(string_or(json_string_value(line), "?"));
	print_error_lines(json_object_get(reply, "daemon") ? call->command->name : NULL,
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

static enum exit_status call_row_at_server(const struct invocation *call,
					   const struct operation *row, struct arena *arena,
					   const void *arguments, void *result)
{
	_cleanup_json_ json_t *json = NULL;
	enum exit_status status =
		call_operation(call, row->name, operation_encode_arguments(row, arguments), &json);

	value_clear(row->signature().result, result);
	if (status != EXIT_DONE)
		return status;
	return decode_result(row->signature().result, json, arena, result);
}

enum exit_status call_row(const struct invocation *call, const struct operation *row,
			  struct arena *arena, const void *arguments, void *result)
{
	const struct dfw_context context = context_of(call);
	_cleanup_json_ json_t *reply = NULL;

	if (remote_api_in_use())
		return call_row_at_server(call, row, arena, arguments, result);
	sandbox_forget_failure();
	operation_call_typed(&context, row, arena, arguments, result, &reply);
	return take_call_reply(call, reply, NULL);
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
	if (json_is_array(result))
		return print_json_array(result);
	return print_json(json_incref(result));
}
