// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "api/ops/instance.h"
#include "api/ops/operation.h"
#include "client.h"
#include "complain.h"
#include "output.h"
#include "util.h"

/* Prints each line of a failure's text. `command` is its prefix, or NULL. */
static void complain_lines(const char *command, const char *text)
{
	for (size_t length; *text; text += length + (text[length] == '\n')) {
		length = strcspn(text, "\n");
		complain("%s%s%.*s", command ?: "", command ? ": " : "", (int)length, text);
	}
}

enum exit_status complain_failure(int r)
{
	log_set_level(LOG_INFO);
	if (r < 0)
		complain_lines(NULL, failure_text(r));
	return (enum exit_status)status_of(r);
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

enum exit_status daemon_failed(const char *instance, enum daemon_id daemon, const char *command,
			       int error)
{
	_cleanup_json_ json_t *reply = json_object();

	log_set_level(LOG_CRIT);
	error = daemon_fail(&(struct dfw_context){.instance = instance, .reply = reply}, daemon,
			    error);
	log_set_level(LOG_INFO);
	complain_lines(json_object_size(reply) ? command : NULL, failure_text(error));
	return (enum exit_status)status_of(error);
}

int client_request(const char *instance, const char *command, json_t *arguments, json_t **reply)
{
	return daemon_request(instance, DFWD, command, arguments, reply);
}

enum exit_status client_failed(const char *instance, const char *command, int error)
{
	return daemon_failed(instance, DFWD, command, error);
}

/* "errors" holds whole lines, each with its position in a file. "error" is the summary. */
static enum exit_status reply_failed(enum daemon_id daemon, const char *command,
				     const json_t *reply)
{
	const json_t *errors = json_object_get(reply, "errors"), *line;
	const char *error = json_text(reply, "error");
	size_t i;

	json_array_foreach (errors, i, line)
		complain_line(json_is_string(line) ? json_string_value(line) : "?");
	if (error)
		complain("%s: %s", command, error);
	else if (json_array_size(errors) == 0)
		complain("%s: failed, and %s gave no reason", command, daemon_name(daemon));
	return json_number(reply, "status") == EXIT_INPUT ? EXIT_INPUT : EXIT_FAILED;
}

static enum exit_status take_daemon_answer(const struct invocation *call, enum daemon_id daemon,
					   int r, const json_t *reply, json_t **result)
{
	if (r < 0)
		return daemon_failed(call->instance, daemon, call->command->name, r);
	if (json_number(reply, "status") != EXIT_DONE)
		return reply_failed(daemon, call->command->name, reply);
	*result = json_incref(json_object_get(reply, "result"));
	return EXIT_DONE;
}

static enum exit_status call_daemon(const struct invocation *call, enum daemon_id daemon,
				    const char *command, json_t *arguments, json_t **result)
{
	_cleanup_json_ json_t *reply = NULL;
	int r = daemon_request(call->instance, daemon, command, arguments, &reply);

	return take_daemon_answer(call, daemon, r, reply, result);
}

enum exit_status client_answer(const struct invocation *call, int r, const json_t *reply,
			       json_t **result)
{
	return take_daemon_answer(call, DFWD, r, reply, result);
}

enum exit_status sync_answer(const struct invocation *call, int r, const json_t *reply,
			     json_t **result)
{
	return take_daemon_answer(call, DFWSYNCD, r, reply, result);
}

enum exit_status client_call(const struct invocation *call, const char *command, json_t *arguments,
			     json_t **result)
{
	return call_daemon(call, DFWD, command, arguments, result);
}

enum exit_status sync_call(const struct invocation *call, const char *command, json_t *arguments,
			   json_t **result)
{
	return call_daemon(call, DFWSYNCD, command, arguments, result);
}

int sync_request(const char *instance, const char *command, json_t *arguments, json_t **reply)
{
	return daemon_request(instance, DFWSYNCD, command, arguments, reply);
}
