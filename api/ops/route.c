// SPDX-License-Identifier: GPL-2.0
/* Takes an operation to the hosts that its row names, and merges their answers. */
#include "api/control/control.h"
#include "api/control/error_code.h"
#include "api/control/request.h"
#include "api/pins/view_pins.h"
#include "instance.h"
#include "proxied.h"
#include "operation.h"

enum dfw_status status_of(int r)
{
	switch (-r) {
	case 0:
		return DFW_DONE;
	case EINVAL:
	case EEXIST:
	case EMSGSIZE:
	case ENOLINK:
		return DFW_WRONG_INPUT;
	case ECONNREFUSED:
	case ECONNRESET:
	case ENOTCONN:
	case ETIMEDOUT:
		return DFW_UNREACHABLE;
	case EHOSTUNREACH:
		return DFW_INCOMPLETE;
	default:
		return DFW_FAILED;
	}
}

static void add_missing(const struct dfw_context *context, const char *host, enum error_code code,
			const char *why)
{
	_cleanup_json_ json_t *entry = json_pack("{s:s?, s:s}", "host", host, "error", why);
	const json_t *known;
	size_t i;

	if (!json_object_get(context->reply, "missing"))
		json_object_set_new(context->reply, "missing", json_array());
	json_array_foreach (json_object_get(context->reply, "missing"), i, known)
		if (json_equal(json_object_get(known, "host"), json_object_get(entry, "host")))
			return;
	reply_set_code(entry, code);
	json_array_append(json_object_get(context->reply, "missing"), entry);
}

void reply_lacks(const struct dfw_context *context, const char *host, const char *why)
{
	add_missing(context, host, ERROR_OTHER, why);
}

struct dfw_context context_at(const struct dfw_context *context, const json_t *answers)
{
	struct dfw_context at = *context;

	at.host = json_text(json_array_get(answers, 0), "host");
	at.local = !at.host;
	return at;
}

/* ---- This host ------------------------------------------------------------------------------- */

int daemon_fail(const struct dfw_context *context, int daemon, int r)
{
	const char *name = daemon_name(daemon), *instance = context->instance;

	if (r == -ECONNREFUSED)
		return fail(r, "%s of instance '%s' does not run", name, instance);
	if (r == -EPERM || r == -EACCES)
		return fail(-EPERM, "not allowed to talk to %s of instance '%s': run this as root",
			    name, instance);
	if (r == -ENOTCONN && daemon == DFWD && refusal_fail(instance, r))
		return r;
	json_object_set_new(context->reply, "daemon", json_string(name));
	switch (-r) {
	case ECONNRESET:
		return fail(r, "%s of instance '%s' ended before it answered", name, instance);
	case ENOTCONN:
		return fail(r,
			    "%s of instance '%s' runs but accepts no connection: is it starting?",
			    name, instance);
	case ETIMEDOUT:
		return fail(r,
			    "%s of instance '%s' runs but does not answer; it may or may not have "
			    "carried out the command",
			    name, instance);
	case EBADMSG:
		return fail(r, "the answer of %s is not understood: do the versions differ?", name);
	case EMSGSIZE:
		return fail(r, "the request is longer than %d MiB", CONTROL_MAX_BYTES >> 20);
	default:
		return fail(r, "cannot talk to %s of instance '%s': %s", name, instance,
			    strerror(-r));
	}
}

/* Turns a reply as in control.h into *result or a failure. */
static int take_daemon_reply(const struct dfw_context *context, int daemon, const json_t *reply,
			     json_t **result)
{
	const json_t *status = json_object_get(reply, "status");
	json_t *errors = json_object_get(reply, "errors");
	int r;

	if (!json_is_integer(status))
		return daemon_fail(context, daemon, -EBADMSG);
	if (json_integer_value(status) == DFW_DONE) {
		*result = json_incref(json_object_get(reply, "result"));
		return 0;
	}
	json_object_set_new(context->reply, "daemon", json_string(daemon_name(daemon)));
	if (errors)
		json_object_set(context->reply, "errors", errors);
	r = json_integer_value(status) == DFW_WRONG_INPUT ? -EINVAL : -EIO;
	return fail(error_code_errno(reply_code(reply), r), "%s",
		    json_text_or(reply, "error", "failed, and the daemon gave no reason"));
}

int daemon_call(const struct dfw_context *context, int daemon, const char *request,
		json_t *arguments, json_t **result)
{
	_cleanup_json_ json_t *reply = NULL;
	int r = daemon_request(context->instance, daemon, request, arguments, &reply);

	if (r < 0)
		return daemon_fail(context, daemon, r);
	return take_daemon_reply(context, daemon, reply, result);
}

/* One call on its way. `name` is this host's, or NULL outside a cluster. */
struct routing {
	const struct dfw_context *context;
	const struct operation *operation;
	json_t *arguments;
	const char *name;
	json_t *answers;
};

/* Runs an operation in this process, or else lets dfwd read the pins. */
static int run_in_caller(const struct routing *call, json_t **answer)
{
	const struct dfw_context *context = call->context;
	const struct operation *operation = call->operation;
	_cleanup_json_ json_t *reply = NULL;
	int r = operation->run(context, call->arguments, answer);

	if (r == 0 || !context->local || context->remote ||
	    !operation_is_proxied(operation->name) ||
	    (r != -EPERM && access(DFW_BPFFS "/dfw", X_OK) == 0) ||
	    daemon_request(context->instance, DFWD, operation->name, json_incref(call->arguments),
			   &reply) < 0 ||
	    !json_object_get(reply, "result"))
		return r;
	failure_forget();
	json_decref(TAKE_PTR(*answer));
	return take_daemon_reply(context, DFWD, reply, answer);
}

/* Runs the operation on this host, and adds its answer. */
static int answer_here(const struct routing *call)
{
	const struct operation *operation = call->operation;
	const bool in_syncd =
		operation->runner == IN_DFWSYNCD ||
		(operation->runner == IN_EITHER && in_cluster(call->context->instance));
	const json_int_t begin_us = (json_int_t)(monotonic_ns() / 1000);
	_cleanup_json_ json_t *answer = NULL;
	const int daemon = in_syncd ? DFWSYNCD : DFWD;
	int r = operation->runner == IN_CALLER ? run_in_caller(call, &answer)
					       : daemon_call(call->context, daemon, operation->name,
							     json_incref(call->arguments), &answer);
	const json_int_t end_us = (json_int_t)(monotonic_ns() / 1000);

	if (r < 0)
		return r;
	r = json_array_append_new(call->answers,
				  json_pack("{s:s?, s:o, s:I, s:I}", "host", call->name, "answer",
					    answer ? TAKE_PTR(answer) : json_object(), "took_us",
					    end_us - begin_us, "at_us", end_us));
	if (r < 0)
		return -ENOMEM;
	return 0;
}

/* ---- Other hosts ----------------------------------------------------------------------------- */

/* Asks `host`, or all other hosts if it is NULL. *entries is as in query_gather(). */
static int ask_through_dfwsyncd(const struct routing *call, const char *host, json_t **entries)
{
	json_t *request = json_pack("{s:s, s:O, s:s*}", "command", call->operation->name,
				    "arguments", call->arguments, "host", host);
	_cleanup_json_ json_t *result = NULL;
	int r = daemon_call(call->context, DFWSYNCD, "ask", request, &result);

	*entries = json_incref(json_object_get(result, "answers"));
	return r;
}

/* Returns why the entry has no answer. */
static const char *entry_error(const json_t *entry)
{
	return json_text_or(entry, "error", "gave no reason");
}

/* Notes in the reply that the host's entry has no answer. */
static void add_unanswered(const struct routing *call, const char *host, const json_t *entry)
{
	const bool is_down = json_number(entry, "status") == -EHOSTDOWN;

	add_missing(call->context, host, is_down ? ERROR_HOST_DOWN : ERROR_OTHER,
		    entry_error(entry));
}

/* Adds the answers of all hosts. One host's failure is the call's only if no other has answered. */
static int answer_everywhere(const struct routing *call)
{
	const int here = call->context->others ? 0 : answer_here(call);
	_cleanup_free_ char *why = here < 0 ? strdup(failure_text(here)) : NULL;
	_cleanup_json_ json_t *entries = NULL;
	json_t *entry;
	size_t i;
	int r;

	/* Hosts differ in the members of groups, so a write may be valid for the others. */
	if (here == -EPERM || here == -ENOMEM || (here == -EINVAL && !call->operation->writes))
		return here;
	r = ask_through_dfwsyncd(call, NULL, &entries);
	if (r < 0)
		reply_lacks(call->context, NULL, failure_text(r));
	json_array_foreach (entries, i, entry)
		if (json_object_get(entry, "answer"))
			json_array_append(call->answers, entry);
	if (here < 0 && !json_array_size(call->answers))
		return fail(here, "%s", why ?: "no memory");
	json_array_foreach (entries, i, entry)
		if (!json_object_get(entry, "answer"))
			add_unanswered(call, json_text(entry, "host"), entry);
	if (here < 0)
		reply_lacks(call->context, call->name, why ?: "no memory");
	return json_sort_by(call->answers, "host");
}

/* Explains why the only host that was asked has no answer. */
static int host_fail(const struct routing *call, const char *host, const json_t *entry)
{
	const json_int_t status = json_number(entry, "status");

	if (status == -EINVAL || status == -EACCES || status == -EIO) {
		json_object_set_new(call->context->reply, "daemon", json_string("dfwsyncd"));
		if (status == -EINVAL)
			return fail(-EINVAL, "%s", entry_error(entry));
		return fail(error_code_errno(reply_code(json_object_get(entry, "reply")), -EIO),
			    "host %s: %s", host, entry_error(entry));
	}
	add_unanswered(call, host, entry);
	return fail(-EHOSTUNREACH, "no answer from host %s%s", host,
		    call->operation->writes && status == -ETIMEDOUT
			    ? "; it may or may not have carried out the command"
			    : "");
}

/* Adds the answer of one other host. A write that fails there is reported as if it had failed here,
 * with all its error lines. */
static int answer_there(const struct routing *call, const char *host)
{
	const struct operation *operation = call->operation;
	_cleanup_json_ json_t *entries = NULL, *unused = NULL;
	json_t *entry, *failure;
	int r = ask_through_dfwsyncd(call, host, &entries);

	if (r < 0)
		return r;
	entry = json_array_get(entries, 0);
	failure = json_object_get(entry, "reply");
	if (failure && operation->writes && operation->route != ROUTE_ALL)
		return take_daemon_reply(call->context, DFWSYNCD, failure, &unused);
	if (!json_object_get(entry, "answer"))
		return host_fail(call, host, entry);
	if (json_array_append(call->answers, entry) < 0)
		return -ENOMEM;
	return 0;
}

/* Adds the answer of the vport's owner. */
static int answer_at_owner(const struct routing *call, const char *vport)
{
	_cleanup_json_ json_t *found = NULL;
	int r;

	if (!vport || vport_is_here(call->context->instance, vport))
		return answer_here(call);
	r = daemon_call(call->context, DFWSYNCD, "locate", json_pack("{s:s}", "vport", vport),
			&found);
	if (r == -ECONNREFUSED)
		return fail(r, "vport %s is not on this host, and %s", vport, failure_text(r));
	if (r < 0)
		return r;
	/* A lost host cannot delete its vport, so this host does that for all. */
	if (json_is_true(json_object_get(found, "lost")) &&
	    strcmp(call->operation->name, "vport-del") == 0) {
		struct routing removal = *call;

		removal.operation =
			&(struct operation){.name = "vport-remove", .runner = IN_DFWSYNCD};
		return answer_here(&removal);
	}
	if (json_text(found, "host"))
		return answer_there(call, json_text(found, "host"));
	return answer_here(call);
}

/* Adds the answers of the hosts that the context and the row choose. */
static int collect_answers(const struct routing *call)
{
	const struct dfw_context *context = call->context;
	const struct operation *operation = call->operation;
	const char *vport = operation->vport ? json_text(call->arguments, operation->vport) : NULL;
	/* dfwsyncd passes these on by itself, also for the callers of dfw_move_*(). */
	const bool passed_on =
		operation->route == ROUTE_WRITER ||
		(operation->route == ROUTE_OWNER && operation->runner == IN_DFWSYNCD);

	if (context->local && call->name && passed_on &&
	    !(vport && vport_is_here(context->instance, vport)))
		return fail(-EINVAL, "--local: %s concerns other hosts", vport ?: "the policy");
	if (operation->allowed_hosts == NO_OTHER_HOST || context->local)
		return answer_here(call);
	if (context->host) {
		if (call->name && strcmp(context->host, call->name) == 0)
			return answer_here(call);
		return answer_there(call, context->host);
	}
	if (!call->name || operation->route == ROUTE_HERE || passed_on)
		return answer_here(call);
	if (operation->route == ROUTE_ALL && !vport)
		return answer_everywhere(call);
	return answer_at_owner(call, vport);
}

/* Runs the operation where it belongs, and appends each host's entry to `answers`. */
static int run_on_hosts(const struct dfw_context *context, const struct operation *operation,
			const json_t *arguments, json_t *answers)
{
	_cleanup_json_ json_t *checked = must_have(operation_arguments(operation, arguments));
	_cleanup_free_ char *name = own_host_name(context->instance);
	const struct routing call = {context, operation, checked, name, answers};
	int r = operation_check(operation, arguments);

	json_object_del(context->reply, "daemon");
	json_object_del(context->reply, "errors");
	if (r < 0)
		return r;
	return collect_answers(&call);
}

/* Decodes the result in a host's entry. If that fails, notes the host as missing and returns NULL,
 * so that one faulty host cannot spoil the answers of the others. */
static void *decode_answer(const struct dfw_context *context, const struct operation *operation,
			   const json_t *entry, struct arena *arena)
{
	const struct value_type *type = operation->signature().result;
	void *result = arena_alloc(arena, type->size);
	int r = value_decode(type, json_object_get(entry, "answer"), NULL, arena, result);

	if (r == 0)
		return result;
	reply_lacks(context, json_text(entry, "host"),
		    arena_printf(arena, "its answer is malformed: %s", failure_text(r)));
	return NULL;
}

/* Removes the entries that decode_answer() refuses. */
static void drop_malformed(const struct dfw_context *context, const struct operation *operation,
			   json_t *answers)
{
	for (size_t i = json_array_size(answers); i > 0; i--) {
		_cleanup_arena_ struct arena arena = {};

		if (!decode_answer(context, operation, json_array_get(answers, i - 1), &arena))
			json_array_remove(answers, i - 1);
	}
}

int dfw_run(const struct dfw_context *context, const struct operation *operation, json_t *arguments,
	    json_t **result)
{
	_cleanup_json_ json_t *given = arguments;
	_cleanup_json_ json_t *answers = must_have(json_array());
	int r = run_on_hosts(context, operation, given, answers);

	if (r < 0)
		return r;
	if (operation->route == ROUTE_ALL)
		drop_malformed(context, operation, answers);
	if (operation->merge) {
		_cleanup_json_ json_t *checked = operation_arguments(operation, given);

		return operation->merge(context, checked, answers, result);
	}
	if (operation->route == ROUTE_ALL)
		*result = TAKE_PTR(answers);
	else
		*result = json_incref(json_object_get(json_array_get(answers, 0), "answer"));
	return 0;
}

int invoke_row(const struct dfw_context *context, const struct operation *operation,
	       struct arena *arena, const void *arguments, void *result)
{
	const struct value_type *type = operation->signature().result;
	_cleanup_json_ json_t *json = NULL;
	int r = dfw_run(context, operation, operation_encode_arguments(operation, arguments),
			&json);

	value_clear(type, result);
	if (r < 0)
		return r;
	r = value_decode(type, json, NULL, arena, result);
	if (r < 0)
		return fail(-EBADMSG, "the answer to %s is malformed: %s", operation->name,
			    failure_text(r));
	return 0;
}

/* The layout of each struct NAME_answers. */
struct any_answers {
	struct any_answer {
		struct answer_origin origin;
		void *result;
	} *items;
	size_t nr;
};

int gather_row(const struct dfw_context *context, const struct operation *operation,
	       struct arena *arena, const void *arguments, void *answers)
{
	_cleanup_json_ json_t *request = operation_encode_arguments(operation, arguments);
	_cleanup_json_ json_t *entries = must_have(json_array());
	const int r = run_on_hosts(context, operation, request, entries);
	struct any_answers all = {
		.items = arena_new(arena, struct any_answer, json_array_size(entries))};
	const json_t *entry;
	size_t i;

	json_array_foreach (entries, i, entry) {
		const char *host = json_text(entry, "host");
		struct any_answer answer = {
			.origin.took_us = json_number(entry, "took_us"),
			.origin.at_us = json_number(entry, "at_us"),
			.result = decode_answer(context, operation, entry, arena),
		};

		if (host)
			answer.origin.host = arena_strdup(arena, host);
		if (answer.result)
			all.items[all.nr++] = answer;
	}
	memcpy(answers, &all, sizeof(all));
	if (r == 0 && !all.nr && !context->others)
		return fail(-EHOSTUNREACH, "no host has given a usable answer");
	return r;
}

enum dfw_status operation_call(const struct dfw_context *context, const struct operation *operation,
			       json_t *arguments, json_t **reply)
{
	const struct dfw_context own = {.instance = context->instance ?: DFW_DEFAULT_INSTANCE,
					.host = context->host,
					.local = context->local,
					.each = context->each,
					.data = context->data,
					.reply = *reply = json_object()};
	_cleanup_json_ json_t *given = arguments, *result = NULL;
	enum dfw_status status;
	int r;

	log_set_level(LOG_CRIT); /* fail() would print */
	failure_forget();
	if (!own.reply)
		r = -ENOMEM;
	else if (own.local && own.host)
		r = fail(-EINVAL, "--local and --host exclude each other");
	else if (operation->runner == IN_CALLER && !operation->run)
		r = fail(-EINVAL, "there is no operation \"%s\"", operation->name);
	else
		r = dfw_run(&own, operation, json_incref(given), &result);
	log_set_level(LOG_INFO);
	status = r == 0 && json_object_get(own.reply, "missing") ? DFW_INCOMPLETE : status_of(r);
	json_object_set_new(own.reply, "status", json_integer(status));
	reply_set_code(own.reply, error_code_of(r));
	if (r == 0)
		json_object_set_new(own.reply, "result", result ? TAKE_PTR(result) : json_object());
	else
		json_object_set_new(own.reply, "error", json_string_nocheck(failure_text(r)));
	return status;
}
