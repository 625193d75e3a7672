// SPDX-License-Identifier: GPL-2.0
/* Runs an operation for a user: checks the role and the arguments, and redacts the result.
 *
 * An editor's view is the part of the policy that it may read. */
#include "server/access/access.h"
#include "server/access/admission.h"
#include "libdfw/control/audit_log.h"
#include "ops/audit/audit.h"
#include "ops/policy/policy_records.h"
#include "ops/policy/revisions.h"
#include "ops/vports/vport_records.h"
#include "common/base/clock.h"
#include "server/access/confine.h"
#include "server/access/redact.h"
#include "server/access/rights.h"
#include "ops/rpc/sandbox_report.h"

#define SCOPE_NS 5000000000ULL /* a stream reads the editor's scope again after this time */

/* The part of a list that an editor has asked for. It is cut out after the redaction, so that other
 * tenants' elements do not count. */
struct list_window {
	size_t skip;
	size_t left; /* elements that are still wanted */
	bool at_end;
	/* Keep only the elements whose JSON contains this text; NULL keeps all. The search runs
	 * after the redaction, or an editor could use it to guess the hidden parts. */
	const char *match;
};

/* The state of one API call while it is checked, run and redacted. */
struct user_call {
	/* the caller's original context, with its `each` callback */
	const struct dfw_context *given;
	const struct operation *row;
	const struct api_user *user;
	bool editor;
	/* the call is being run again with all of the editor's vports, because the first attempt
	 * read too few of them to fill the requested page */
	bool is_repeated;
	struct scope scope;
	uint64_t read_ns; /* when the scope was read, by CLOCK_MONOTONIC */
	struct list_window window;
};

/* Whether the user's role may call the operation at all. */
static bool role_may_call(const struct api_user *user, const struct operation *row)
{
	const struct right *right = right_find(row->name);

	if (!right)
		return false;
	switch (user->role) {
	case USER_OPERATOR:
		return true;
	case USER_VIEWER:
		return !row->writes && !right->secret;
	case USER_EDITOR:
		return right->editor;
	default:
		return false;
	}
}

/* Whether the operation writes, and the user may only read on this host. */
static bool is_read_only_here(const struct api_user *user, const struct operation *row)
{
	return row->writes && user->read_only;
}

struct string_list access_operations(struct arena *arena, const struct api_user *user)
{
	struct string_list names = {};

	for (size_t i = 0; i < nr_operations; i++)
		if (operations[i]->help && role_may_call(user, operations[i]) &&
		    !is_read_only_here(user, operations[i]))
			*list_push(arena, &names) = operations[i]->name;
	return names;
}

/* ---- Results --------------------------------------------------------------------------------- */

/* Removes an argument, and returns its number; 0 if it is missing. */
static size_t take_number(json_t *arguments, const char *key)
{
	const size_t number = (size_t)json_number(arguments, key);

	json_object_del(arguments, key);
	return number;
}

/* Removes the pagination arguments from the request, so that they can be applied after
 * redaction. */
static struct list_window take_window(json_t *arguments)
{
	static const char *const limits[] = {"most", "last", "count"};
	struct list_window window = {.left = SIZE_MAX,
				     .at_end = json_object_get(arguments, "last")};

	window.skip = take_number(arguments, "skip");
	for (size_t i = 0; i < ARRAY_SIZE(limits); i++) {
		const size_t limit = take_number(arguments, limits[i]);

		if (limit)
			window.left = limit;
	}
	return window;
}

/* Returns the elements whose JSON contains the text, which may be NULL, as a new array. */
static json_t *matching_elements(const json_t *all, const char *match)
{
	json_t *kept = must_have(json_array()), *element;
	size_t i;

	json_array_foreach (all, i, element) {
		_cleanup_free_ char *text = NULL;

		if (match)
			text = must_have(json_dumps(element, JSON_COMPACT));
		if (!match || strstr(text, match))
			json_array_append(kept, element);
	}
	return kept;
}

/* Returns the elements within the window, as a new array. */
static json_t *cut_window(const struct list_window *window, const json_t *list)
{
	_cleanup_json_ json_t *all = matching_elements(list, window->match);
	const size_t nr = json_array_size(all);
	json_t *kept = must_have(json_array());
	size_t first = window->skip;

	if (window->at_end && nr > window->left)
		first = nr - window->left;
	for (size_t i = first; i < nr && i - first < window->left; i++)
		json_array_append(kept, json_array_get(all, i));
	return kept;
}

/* Replaces the result under `key` by its visible part. */
static void redact_member(const struct user_call *call, json_t *object, const char *key)
{
	json_t *visible = redact_json(&call->scope, call->row->signature().result,
				      json_object_get(object, key));

	if (json_object_set_new(object, key, visible) < 0)
		json_object_del(object, key);
}

/* Redacts the reply's result, or each host's answer if the operation does not merge them. */
static void redact_result(const struct user_call *call, json_t *reply)
{
	json_t *result = json_object_get(reply, "result");

	if (!result)
		return;
	if (call->row->route != ROUTE_ALL || call->row->merge) {
		redact_member(call, reply, "result");
		return;
	}
	for (size_t i = 0; i < json_array_size(result); i++)
		redact_member(call, json_array_get(result, i), "answer");
}

/* Redacts the reply's members other than the result, and paginates the result. */
static void finish_editors_reply(const struct user_call *call, json_t *reply)
{
	const json_t *result = json_object_get(reply, "result");
	const char *key;
	json_t *member;
	void *next;

	json_object_foreach_safe (reply, next, key, member)
		if (!word_listed("status result code about error errors daemon missing", key))
			json_object_del(reply, key);
	redact_errors(&call->scope, reply);
	if (json_is_array(result))
		json_object_set_new(reply, "result", cut_window(&call->window, result));
}

/* Returns the type of the values that an operation streams to the `each` callback: the elements of
 * its result list, or else warnings about hosts that may hold up a policy change. */
static const struct value_type *streamed_type(const struct operation *row)
{
	if (operation_returns_array(row))
		return row->signature().result->element;
	return &type_host_blocker;
}

/* The streaming callback: redacts one element, and passes it to the caller's own callback. */
static int pass_element(json_t *element, void *data)
{
	_cleanup_json_ json_t *visible = NULL;
	struct user_call *call = data;
	const struct dfw_context *caller = call->given;
	/* Not one packet may reach an editor that was captured after its vport left the scope. */
	const bool has_packets = element && call->row == OPERATION(capture);
	int r;

	if (call->editor && operation_returns_array(call->row) &&
	    (has_packets || monotonic_ns() >= call->read_ns + SCOPE_NS)) {
		r = scope_read_active(&call->scope, caller->instance);
		if (r < 0)
			return r;
		call->read_ns = monotonic_ns();
	}
	if (!element)
		return caller->each(element, caller->data);
	visible = redact_json(&call->scope, streamed_type(call->row), element);
	if (!visible)
		return 0;
	r = caller->each(visible, caller->data);
	if (r != 0 || json_text(visible, "note"))
		return r;
	call->window.left--;
	return call->window.left == 0;
}

/* ---- The call -------------------------------------------------------------------------------- */

/* The functions of struct policy_view follow. This one reads the scope again if somebody has
 * changed the policy meanwhile. */
static int read_editors_view(void *data, struct arena *arena, struct policy_generation *base,
			     struct policy_bundle *texts, struct string_list *tiers)
{
	struct user_call *call = data;
	struct scope *scope = &call->scope;
	const char *text = NULL;
	unsigned int active;
	int r = revisions_active(call->given->instance, &active);

	if (r == 0 && active != scope->saved.policy.generation)
		r = scope_read_active(scope, call->given->instance);
	if (r == 0)
		r = scope_view_text(scope, arena, &text);
	if (r < 0)
		return r;
	*base = scope->saved;
	*texts = bundle_of_text(arena, "policy.dfw", text);
	list_for_each (object, &scope->objects)
		if ((*object)->is_own_tier)
			*list_push(arena, tiers) = (*object)->name;
	return 0;
}

static int merge_editors_view(void *data, const struct dfw_context *context, struct arena *arena,
			      const struct policy_bundle *texts, struct policy_bundle *whole)
{
	const struct user_call *call = data;

	return scope_merge(context, &call->scope, arena, texts, whole);
}

static int admit_editors_parts(void *data, struct arena *arena, const struct policy_bundle *whole,
			       struct edited_tier *largest, struct string_list *warnings)
{
	const struct user_call *call = data;

	return admit_policy(&call->scope, arena, whole, largest, warnings);
}

static bool is_editors_view_current(void *data, const struct policy_generation *saved)
{
	const struct user_call *call = data;
	_cleanup_scope_ struct scope earlier = {.user = call->user};
	const char *then, *now;

	if (scope_read_own(&earlier, &generation_in_force(saved)->bundle) < 0 ||
	    scope_view_text(&earlier, &earlier.arena, &then) < 0 ||
	    scope_view_text(&call->scope, &earlier.arena, &now) < 0)
		return false;
	return streq(then, now);
}

static bool is_editors_vport(void *data, const char *name)
{
	const struct user_call *call = data;

	return scope_has_vport(&call->scope, name);
}

static bool view_has_rule(void *data, const char *name)
{
	const struct user_call *call = data;

	return scope_may_see(&call->scope, REF_OWN_RULE, name);
}

/* For a call of `vport-list` that asks for one page, returns how many of the editor's vports must
 * be read to fill that page. Otherwise returns 0, which means all of them. */
static size_t vports_for_page(const struct operation *row, const json_t *arguments)
{
	_cleanup_arena_ struct arena arena = {};
	struct vport_list_arguments page;

	if (row != OPERATION(vport_list) ||
	    record_decode(vport_list_arguments, arguments, &arena, &page) < 0)
		return 0;
	if (page.match || page.select.nr || page.on || page.most <= 0 || page.skip < 0 ||
	    page.skip > INT32_MAX - page.most)
		return 0;
	return (size_t)(page.skip + page.most);
}

/* Whether the call must be repeated with all vports: only the first few were read for the editor's
 * scope, and they did not fill the requested page. */
static bool is_page_short(const struct user_call *call, const json_t *arguments,
			  const json_t *reply)
{
	const json_t *page = json_object_get(reply, "result");

	return call->scope.is_partial && page &&
	       json_array_size(page) < (size_t)json_number(arguments, "most");
}

static bool is_dry_run(const struct operation *row, const json_t *given)
{
	return operation_argument(row, "dry_run") &&
	       json_is_true(json_object_get(given, "dry_run"));
}

/* An editor may waive only the checks that guard against its own slips. */
static int check_editors_force(const json_t *given)
{
	const json_t *json = json_object_get(given, "force");
	struct force force = {};

	if (json && record_decode(force, json, NULL, &force) < 0)
		return as_invalid(-EINVAL);
	if (force.checks & ~(uint32_t)(CHECK_LOST_DENIAL | CHECK_VOID_DENIAL | CHECK_UNDONE_WORK))
		return forbid("an editor can force only lost-denial, void-denial and undone-work");
	return 0;
}

/* Returns 0 if the call may run, or fail(). */
static int admit_call(const struct dfw_context *context, struct user_call *call, const char *name,
		      const json_t *given, json_t *arguments)
{
	int r;

	if (!call->row)
		return fail_invalid("there is no operation \"%.64s\"", name ?: "");
	if (!right_find(name))
		return forbid("%s is closed to the API", name);
	if (!role_may_call(call->user, call->row))
		return forbid("the role %s cannot call %s",
			      enum_name(&type_user_role, call->user->role), name);
	if (is_read_only_here(call->user, call->row) && !is_dry_run(call->row, given))
		return forbid("this is not an operator host, so its API is read-only: use the API "
			      "of an operator host");
	if (!arguments)
		return -ENOMEM;
	call->read_ns = monotonic_ns();
	r = operation_check(call->row, given);
	/* Without streaming, `watch` would buffer events without limit, and outlive the user's
	 * token. */
	if (r == 0 && call->row == OPERATION(watch) && !context->each)
		return fail_invalid("watch needs a stream: GET /api/v1/events");
	if (r == 0 && call->editor)
		r = check_editors_force(given);
	if (r < 0 || !call->editor)
		return r;
	if (call->is_repeated)
		r = scope_read_active(&call->scope, context->instance);
	else
		r = scope_read_first(&call->scope, context->instance,
				     vports_for_page(call->row, arguments));
	if (r < 0)
		return r;
	/* vport-list is already restricted to the editor's vports, so it can paginate by itself. */
	if (call->row != OPERATION(vport_list))
		call->window = take_window(arguments);
	if (call->row == OPERATION(audit)) {
		call->window.match = json_text(given, "match");
		/* Without a text to search for, each host can stop after the wanted actions. */
		if (!call->window.match && call->window.at_end)
			json_object_set(arguments, "last", json_object_get(given, "last"));
	}
	return confine_arguments(&call->scope, call->row, arguments);
}

/* A write that the role forbids never reaches a daemon, so this process audits it. */
static void audit_forbidden(const struct dfw_context *context, const char *name, json_t *arguments,
			    const json_t *reply)
{
	const struct rpc_request request = {.arguments = arguments,
					    .by = audit_user(context->user)};
	_cleanup_audit_ struct audited_request audited = audit_begin(name, &request);
	struct rpc_reply refusal;

	if (record_decode(rpc_reply, reply, &audited.arena, &refusal) == 0 &&
	    audit_end(&audited, &refusal)) {
		audit_tell(&audited.entry);
		audit_submit(context->instance, &audited.entry);
	}
}

/* Handles the failure of a sandbox, the unprivileged child process that works on untrusted policy
 * text. Replaces the reply by that error, unless the call is a write that may have taken effect. */
static enum dfw_status explain_failed_sandbox(const struct user_call *call, enum dfw_status status,
					      json_t *reply)
{
	const bool was_refused = status == DFW_FAILED || status == DFW_WRONG_INPUT;

	sandbox_report_failure(call->given->instance);
	if (call->row->writes && !was_refused)
		return status;
	json_object_clear(reply);
	json_object_set_new(reply, "status", json_integer(DFW_FAILED));
	reply_set_failure(reply, sandbox_check_call());
	return DFW_FAILED;
}

static enum dfw_status refuse_call(json_t *reply, int r)
{
	json_object_set_new(reply, "status", json_integer(status_of(r)));
	reply_set_failure(reply, r);
	return status_of(r);
}

/* Sets *reply to the refusal, or to the operation's reply with a redacted result. */
static enum dfw_status admit_and_run(struct dfw_context *context, struct user_call *call,
				     const char *name, const json_t *given, json_t **reply)
{
	_cleanup_json_ json_t *checked = call->row ? operation_arguments(call->row, given) : NULL;
	enum dfw_status status;
	int r;

	context->reply = *reply = json_object();
	log_set_level(LOG_CRIT); /* keep fail() from logging */
	failure_forget();
	r = admit_call(context, call, name, given, checked);
	log_set_level(LOG_INFO);
	if (r < 0)
		return refuse_call(*reply, r);
	json_decref(*reply);
	status = operation_call(context, call->row, json_incref(checked), reply);
	redact_result(call, *reply);
	return status;
}

/* ---- The entry ------------------------------------------------------------------------------- */

enum dfw_status access_call(const struct dfw_context *context, const struct api_user *user,
			    const char *name, json_t *arguments, json_t **reply)
{
	const struct acting_user acting = audit_api_user(user->name, user->id);
	struct dfw_context caller = *context, own;
	struct user_call call = {.given = &caller,
				 .row = operation_find(name),
				 .user = user,
				 .editor = user->role == USER_EDITOR,
				 .scope.user = user,
				 .window.left = SIZE_MAX};
	const struct policy_view view = {&call,
					 read_editors_view,
					 merge_editors_view,
					 admit_editors_parts,
					 is_editors_view_current,
					 is_editors_vport,
					 view_has_rule};
	_cleanup_json_ json_t *given = arguments;
	enum dfw_status status;

	caller.instance = caller.instance ?: DFW_DEFAULT_INSTANCE;
	caller.user = &acting;
	own = caller;
	own.each = caller.each ? pass_element : NULL;
	/* An editor's part of the audit log is searched and cut as a whole, after its redaction. */
	if (call.editor && call.row == OPERATION(audit))
		own.each = NULL;
	own.data = &call;
	own.view = call.editor ? &view : NULL;
	sandbox_forget_failure();
	sandbox_reuse(call.row != OPERATION(watch) && call.row != OPERATION(capture));
	status = admit_and_run(&own, &call, name, given, reply);
	if (is_page_short(&call, given, *reply)) {
		json_decref(*reply);
		call.is_repeated = true;
		status = admit_and_run(&own, &call, name, given, reply);
	}
	sandbox_reuse(false);
	if (sandbox_any_failed())
		status = explain_failed_sandbox(&call, status, *reply);
	if (call.editor)
		finish_editors_reply(&call, *reply);
	if (call.row && call.row->writes && reply_code(*reply) == ERROR_FORBIDDEN)
		audit_forbidden(&own, name, given, *reply);
	scope_free(&call.scope);
	return status;
}
