// SPDX-License-Identifier: GPL-2.0
/* Runs an operation for a user: checks the role and the arguments, and filters the result. */
#include "access.h"
#include "addr.h"
#include "api/control/audit_log.h"
#include "api/model/tokens.h"
#include "api/ops/trace.h"
#include "api/ops/revisions.h"
#include "api/ops/naming.h"
#include "api/pins/view.h"
#include "clock.h"
#include "scope.h"
#include "policy/language/model.h"
#include "prefix_list.h"
#include "rights.h"

#define SCOPE_NS      5000000000ULL /* a stream reads the editor's scope again after this time */
#define COMMENT_BYTES 1024	    /* every host keeps it in the history */
#define ENDS_BYTES    16384	    /* half of a request between hosts */
#define MEMBERS_MOST  32768	    /* added to an editor's groups; all groups share a limit */

/* One call on its way. */
struct guarded {
	const struct dfw_context *given; /* with the caller's `each` */
	const struct operation *row;
	const struct right *right;
	const struct api_user *user;
	bool editor;
	struct scope scope;
	const char *request; /* an editor's arguments, as JSON */
	uint64_t read_ns;
	size_t skip; /* elements that the editor wants to leave out first */
	size_t left; /* elements that the editor still wants */
};

/* Whether the role may call the row at all. */
static bool role_may_call(const struct api_user *user, const struct operation *row)
{
	const struct right *right = row ? right_find(row->name) : NULL;

	if (!right || user->role == USER_OPERATOR)
		return right;
	if (user->role == USER_VIEWER)
		return !row->writes && !right->secret;
	return user->role == USER_EDITOR && right->concern != NO_EDITOR;
}

/* Whether the row writes, and the user cannot do that on this host. */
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

/* ---- An editor's arguments ------------------------------------------------------------------- */

/* Whether the editor may name this end of a packet. Other vports' names would tell their
 * addresses. A trace may also have a host name, unless a vport has that name. */
static bool may_name_end(const struct guarded *call, const char *text)
{
	struct dfw_addr address;
	uint32_t bits;

	return scope_has_vport(&call->scope, text) ||
	       (!scope_find_vport(&call->scope, text) &&
		(prefix_parse(text, &address, &bits) == 0 ||
		 (call->right->needed && strchr(text, '.') && policy_name_valid(text))));
}

/* Whether the argument's value lies within the editor's scope. */
static bool is_within_scope(const struct guarded *call, const char *key, const json_t *value)
{
	const char *text = json_string_value(value);
	const struct scope *scope = &call->scope;

	if (strcmp(key, "vport") == 0 ||
	    (strcmp(key, "name") == 0 && call->right->concern == ABOUT_VPORTS))
		return scope_has_vport(scope, text);
	if (strcmp(key, "name") == 0)
		return text && scope_sees(scope, SCOPE_GROUP, text) &&
		       (!call->row->writes || scope_owns(scope, SCOPE_GROUP, text));
	if (among_words("addr from to", key))
		return text && may_name_end(call, text);
	/* A number would be an earlier generation, with all tiers. */
	if (call->row == OPERATION(policy_diff))
		return strcmp(key, "after") == 0 ? json_is_object(value)
						 : text && strcmp(text, "active") == 0;
	return true;
}

/* Reads a service in the editor's view. The operation reads it in the whole policy, whose errors
 * would suggest hidden names. Returns 0 or fail(). */
static int check_editors_service(const struct scope *scope, const char *text)
{
	_cleanup_policy_ struct policy *service = NULL;
	_cleanup_json_ json_t *view = NULL;

	/* A policy in the JSON form has no view, and leaves the built-in services. */
	if (scope_view(scope, &view) < 0)
		failure_forget();
	return naming_service_in(
		json_text(json_array_get(json_object_get(view, "files"), 0), "text"), text,
		&service);
}

/* Turns "tags" into "tag_changes", so that other tags stay even if they change meanwhile. Refuses
 * keys that are not the editor's: the rest of the policy may give rights by them. */
static int confine_tags(const struct dfw_context *context, const struct scope *scope,
			json_t *arguments)
{
	const struct scope_vport *vport = scope_find_vport(scope, json_text(arguments, "name"));
	_cleanup_json_ json_t *present = record_encode(string_map, &vport->tags);
	json_t *tags = json_object_get(arguments, "tags"), *value;
	_cleanup_json_ json_t *changes = json_object();
	const char *key;

	json_object_foreach (tags ? present : NULL, key, value)
		if (!json_object_get(tags, key) && strncmp(key, "dfw-", strlen("dfw-")) != 0)
			json_object_set_new(changes, key, json_null());
	json_object_foreach (tags, key, value)
		if (!json_equal(value, json_object_get(present, key)))
			json_object_set(changes, key, value);
	json_object_update(changes, json_object_get(arguments, "tag_changes"));
	json_object_foreach (changes, key, value)
		if (!scope_owns(scope, SCOPE_TAG_KEY, key))
			return forbid(context,
				      "the tag %.64s is not yours: an editor sets only tags "
				      "\"TIER-...\" that the rest of the policy does not use%s",
				      key,
				      tags ? "; `--tag +K=V`, or \"tag_changes\", keeps the others"
					   : "");
	json_object_del(arguments, "tags");
	return json_object_set(arguments, "tag_changes", changes) < 0 ? -ENOMEM : 0;
}

/* Asks the flow log for the editor's vports, each alone. Sums would include other vports. */
static void confine_ends(const struct scope *scope, json_t *arguments)
{
	json_t *asked = json_object_get(arguments, "ends"), *ends = json_array(), *value;
	size_t i;

	json_array_foreach (asked, i, value)
		if (scope_has_vport(scope, json_string_value(value)))
			json_array_append(ends, value);
	if (!json_array_size(ends))
		list_for_each (vport, &scope->vports)
			if ((*vport)->own)
				json_array_append_new(ends, json_string((*vport)->name));
	/* The result is filtered anyway, so a list that is too long for other hosts is left out. */
	if (json_dumpb(ends, NULL, 0, JSON_COMPACT) > ENDS_BYTES)
		json_array_clear(ends);
	json_object_set_new(arguments, "ends", ends);
	json_object_del(arguments, "sum_by");
	json_object_del(arguments, "outside");
}

/* Keeps an editor from using up the members that the operator's blocks need, too. */
static int check_editors_members(const struct dfw_context *context, const struct scope *scope,
				 const json_t *arguments)
{
	const char *replaced = json_is_true(json_object_get(arguments, "replace"))
				       ? json_text(arguments, "name")
				       : "";
	_cleanup_prefixes_ struct prefix_list given = {};
	_cleanup_json_ json_t *groups = NULL;
	int r = prefix_list_read(&given, json_object_get(arguments, "members"), MEMBERS_MOST)
			?: dfw_run(context, OPERATION(group_list), NULL, &groups);
	json_int_t nr = (json_int_t)given.nr;
	const json_t *group;
	size_t i;

	json_array_foreach (groups, i, group)
		if (scope_owns(scope, SCOPE_GROUP, json_text(group, "name")) &&
		    strcmp(json_text(group, "name"), replaced) != 0)
			nr += json_number(group, "added");
	return r
		       ?: nr > MEMBERS_MOST
			  ? forbid(context, "an editor's groups have at most %d added members",
				   MEMBERS_MOST)
			  : 0;
}

/* Checks and adapts an editor's arguments. Returns 0 or fail(). */
static int confine_arguments(const struct dfw_context *context, struct guarded *call,
			     json_t *arguments)
{
	const struct right *right = call->right;
	bool has_needed = !right->needed;
	const char *key;
	json_t *value;
	void *next;
	int r;

	if (json_string_length(json_object_get(arguments, "comment")) > COMMENT_BYTES)
		return forbid(context, "an editor's comment has at most %d bytes", COMMENT_BYTES);
	if (call->scope.overlapping_tier && call->row->writes &&
	    (right->concern == ABOUT_POLICY || right->concern == ABOUT_GROUPS))
		return forbid(context,
			      "tier %s also decides at a host, or at a trunk with other networks: "
			      "an operator must except that vport from the tier",
			      call->scope.overlapping_tier->name);
	call->skip = (size_t)json_number(arguments, "skip");
	json_object_del(arguments, "skip");
	json_object_foreach_safe (arguments, next, key, value) {
		if (!among_words(right->arguments, key) && json_is_false(value)) {
			json_object_del(arguments, key);
			continue;
		}
		if (!among_words(right->arguments, key))
			return forbid(context, "%s: an editor cannot give the argument \"%s\"",
				      right->operation, key);
		if (!is_within_scope(call, key, value))
			return forbid(context, "%s: there is no such object in your scope",
				      strcmp(key, "name") != 0	       ? key
				      : right->concern == ABOUT_VPORTS ? "vport"
								       : "group");
		if (among_words("service port", key) && json_is_string(value) &&
		    (r = check_editors_service(&call->scope, json_string_value(value))) < 0)
			return r;
		has_needed |= among_words(right->needed, key) &&
			      scope_has_vport(&call->scope, json_string_value(value));
		/* Other users' elements must not use up the number. */
		if (among_words("most last", key) || (strcmp(key, "count") == 0 && context->each)) {
			call->left = (size_t)json_integer_value(value) ?: SIZE_MAX;
			json_object_del(arguments, key);
		}
	}
	if (!has_needed)
		return forbid(context, "%s: an editor must name an own vport, by \"%s\"",
			      right->operation, right->needed);
	if (operation_argument(call->row, "who"))
		json_object_set_new(arguments, "who", json_sprintf("%s@", call->user->name));
	if (operation_argument(call->row, "ends"))
		confine_ends(&call->scope, arguments);
	if (call->row == OPERATION(group_add))
		return check_editors_members(context, &call->scope, arguments);
	return operation_argument(call->row, "tags")
		       ? confine_tags(context, &call->scope, arguments)
		       : 0;
}

/* ---- Results --------------------------------------------------------------------------------- */

/* Returns the part of a value that the rows of its type show to the caller, as a new reference.
 * Returns NULL if all of it is hidden, or if it is not of that type. */
static json_t *visible_value(const struct guarded *call, const struct value_type *type,
			     json_t *json)
{
	struct audience audience = {.role = VISIBLE_TO_VIEWER};
	_cleanup_arena_ struct arena arena = {};
	void *value = arena_alloc(&arena, type->size);

	if (call->user->role == USER_OPERATOR)
		return json_incref(json);
	if (call->editor)
		audience = (struct audience){VISIBLE_TO_TENANT, scope_may_see, &call->scope};
	if (value_decode(type, json, NULL, &arena, value) < 0)
		return NULL;
	return value_encode(type, value, &audience);
}

/* Replaces the result under `key` by its visible part. */
static void redact_member(const struct guarded *call, json_t *object, const char *key)
{
	json_t *visible =
		visible_value(call, call->row->signature().result, json_object_get(object, key));

	if (json_object_set_new(object, key, visible) < 0)
		json_object_del(object, key);
}

/* Redacts the reply's result, or each host's answer if the operation does not merge them. */
static void redact_result(const struct guarded *call, json_t *reply)
{
	json_t *result = json_object_get(reply, "result");

	if (!result || !call->row->signature)
		return;
	if (call->row->route != ROUTE_ALL || call->row->merge) {
		redact_member(call, reply, "result");
		return;
	}
	for (size_t i = 0; i < json_array_size(result); i++)
		redact_member(call, json_array_get(result, i), "answer");
}

/* Whether an element of the result is the editor's. */
static bool is_editors_element(const struct guarded *call, const json_t *element)
{
	const char *name = json_text(element, "name");
	const char *token = strrchr(json_text_or(element, "who", ""), '/');

	switch (call->right->concern) {
	case ABOUT_POLICY:
		return true;
	case ABOUT_PACKETS:
		return scope_has_vport(&call->scope, json_text(element, "vport")) ||
		       (json_text(element, "note") && json_object_size(element) == 1);
	case ABOUT_VPORTS:
		return scope_has_vport(&call->scope, name);
	case ABOUT_GROUPS:
		return json_text(element, "member") || scope_sees(&call->scope, SCOPE_GROUP, name);
	case ABOUT_RULES:
		return scope_has_rule(&call->scope, name);
	case ABOUT_CHANGES:
		return token && streq(call->user->id, token + 1);
	default:
		return false;
	}
}

/* Lets "ends" of a result of policy-diff count only the flows that it still lists, and gives each
 * change a text without addresses. */
static void mend_redacted_diff(json_t *diff)
{
	json_t *change;
	size_t i;

	json_array_foreach (json_object_get(diff, "changes"), i, change)
		json_object_set_new(change, "text",
				    json_sprintf("service %s, with some or all peers%s%s",
						 json_text_or(change, "service", "?"),
						 json_text(change, "when") ? ", " : "",
						 json_text_or(change, "when", "")));
	if (json_object_get(diff, "changes") && json_is_array(json_object_get(diff, "flows")))
		json_object_set_new(
			diff, "ends",
			json_integer((json_int_t)json_array_size(json_object_get(diff, "flows"))));
}

/* The steps of a trace put its members into words, so only those that stay may count. */
static void rewrite_trace_steps(json_t *redacted_hop)
{
	_cleanup_arena_ struct arena arena = {};
	struct trace_hop hop;

	record_decode(trace_hop, redacted_hop, &arena, &hop);
	for (size_t i = 0; i < hop.frames.nr; i++) {
		const struct trace_step_list steps =
			trace_steps(&arena, &hop, &hop.frames.items[i]);
		json_t *frame = json_array_get(json_object_get(redacted_hop, "frames"), i);

		json_object_set_new(frame, "steps", record_encode(trace_step_list, &steps));
	}
}

/* Takes from an element, or from a result that is an object, all that the role does not see. */
static void redact_by_role(const struct guarded *call, json_t *value)
{
	const char *key;
	json_t *inner;
	void *next;

	if (call->user->role != USER_OPERATOR)
		redact_frames(value);
	if (!call->editor)
		return;
	json_object_foreach_safe (value, next, key, inner)
		if (among_words(call->right->redacted, key))
			json_object_del(value, key);
	redact_messages(&call->scope, call->request, value);
	redact_foreign(&call->scope, right_find("policy-diff")->redacted,
		       json_object_get(value, "diff"));
	json_object_del(json_object_get(value, "arguments"), "main");
	mend_redacted_diff(json_object_get(value, "diff"));
	if (call->right->concern == ABOUT_POLICY || call->right->concern == ABOUT_CHANGES)
		return;
	redact_foreign(&call->scope, call->right->redacted, value);
	mend_redacted_diff(value);
	if (call->row == OPERATION(trace_packet))
		rewrite_trace_steps(value);
}

/* Implements the context's `each`. */
static int pass_element(json_t *element, void *data)
{
	_cleanup_json_ json_t *visible = NULL;
	struct guarded *call = data;

	if (call->editor && call->right->concern == ABOUT_PACKETS &&
	    monotonic_ns() >= call->read_ns + SCOPE_NS) {
		const int r = scope_read_active(&call->scope, call->given->instance);

		if (r < 0)
			return r;
		call->read_ns = monotonic_ns();
	}
	if (element && call->row->signature && operation_returns_array(call->row)) {
		visible = visible_value(call, call->row->signature().result->element, element);
		if (!visible)
			return 0;
		element = visible;
	}
	if (element && call->editor && !is_editors_element(call, element))
		return 0;
	redact_by_role(call, element);
	return call->given->each(element, call->given->data)
		       ?: element && !json_text(element, "note") && --call->left == 0;
}

/* Leaves in the reply only the elements and members that the role sees. */
static void filter_reply(struct guarded *call, bool newest, json_t *reply)
{
	json_t *result = json_object_get(reply, "result"), *kept, *element;
	_cleanup_json_ json_t *own = NULL;
	size_t i, nr;
	const char *key;
	void *next;

	json_object_foreach_safe (reply, next, key, element)
		if (call->editor &&
		    !among_words("status result error errors daemon missing code", key))
			json_object_del(reply, key);
	if (call->editor)
		redact_messages(&call->scope, call->request, reply);
	if (!json_is_array(result)) {
		redact_by_role(call, result);
		return;
	}
	own = json_array();
	kept = json_array();
	json_array_foreach (result, i, element)
		if (!call->editor || is_editors_element(call, element))
			json_array_append(own, element);
	nr = json_array_size(own);
	for (i = newest && nr > call->left ? nr - call->left : call->skip;
	     i < nr && json_array_size(kept) < call->left; i++) {
		redact_by_role(call, json_array_get(own, i));
		json_array_append(kept, json_array_get(own, i));
	}
	if (json_object_set_new(reply, "result", kept) < 0)
		json_object_del(reply, "result");
}

/* ---- The call -------------------------------------------------------------------------------- */

/* Implements policy_view.extract. The policy is read again if a change has lost a race. */
static int make_editors_view(void *data, const json_t *saved, json_t **view)
{
	struct guarded *call = data;

	if (json_number(saved, "generation") != json_number(call->scope.saved, "generation")) {
		int r = scope_read_active(&call->scope, call->given->instance);

		if (r < 0)
			return r;
	}
	return scope_view(&call->scope, view);
}

/* Implements policy_view.merge. */
static int merge_editors_view(void *data, const struct dfw_context *context, const json_t *view,
			      json_t **whole, const json_t **base)
{
	const struct guarded *call = data;

	*base = call->scope.saved;
	return scope_merge(context, &call->scope, view, whole);
}

/* Returns 0 if the call may run, or fail(). */
static int admit_call(const struct dfw_context *context, struct guarded *call, const char *name,
		      const json_t *given, json_t *arguments)
{
	int r;

	if (!call->row)
		return fail(-EINVAL, "there is no operation \"%.64s\"", name ?: "");
	if (!role_may_call(call->user, call->row))
		return call->right ? forbid(context, "the role %s cannot call %s",
					    enum_name(&type_user_role, call->user->role), name)
				   : forbid(context, "%s is closed to the API", name);
	if (is_read_only_here(call->user, call->row))
		return forbid(context, "this host is no operator of its cluster, so its API only "
				       "reads: use the API of an operator's host");
	if (!arguments)
		return -ENOMEM;
	call->read_ns = monotonic_ns();
	r = operation_check(call->row, given);
	/* It would gather events without a bound, and go on after the token's end. */
	if (r == 0 && call->row == OPERATION(watch) && !context->each)
		return fail(-EINVAL, "watch needs a stream: GET /api/v1/events");
	if (r < 0 || !call->editor)
		return r;
	return scope_read_active(&call->scope, context->instance)
		       ?: confine_arguments(context, call, arguments);
}

/* No daemon hears of a write that the role forbids, so this process records it. */
static void audit_forbidden(const char *instance, const char *name, json_t *arguments,
			    const json_t *reply)
{
	_cleanup_json_ json_t *request =
		json_pack("{s:O?, s:s}", "arguments", arguments, "by", audit_user());
	_cleanup_json_ json_t *entry = audit_begin(name, request);

	if (audit_end(entry, reply)) {
		audit_tell(entry);
		audit_append(instance, entry);
	}
}

enum dfw_status access_call(const struct dfw_context *context, const struct api_user *user,
			    const char *name, json_t *arguments, json_t **reply)
{
	struct dfw_context caller = *context, own;
	struct guarded call = {.given = &caller,
			       .row = operation_find(name),
			       .right = right_find(name),
			       .user = user,
			       .editor = user->role == USER_EDITOR,
			       .scope.user = user,
			       .left = SIZE_MAX};
	const struct policy_view view = {&call, make_editors_view, merge_editors_view};
	_cleanup_json_ json_t *given = arguments;
	_cleanup_json_ json_t *checked = call.row ? operation_arguments(call.row, given) : NULL;
	_cleanup_free_ char *request =
		call.editor && given ? json_dumps(given, JSON_COMPACT) : NULL;
	enum dfw_status status;
	int r;

	call.request = request;
	caller.instance = caller.instance ?: DFW_DEFAULT_INSTANCE;
	own = caller;
	own.each = caller.each ? pass_element : NULL;
	own.data = &call;
	own.reply = *reply = json_object();
	audit_act_as(user->name, user->id);
	log_set_level(LOG_CRIT); /* fail() would print */
	failure_forget();
	r = admit_call(&own, &call, name, given, checked);
	log_set_level(LOG_INFO);
	status = status_of(r);
	if (r < 0) {
		json_object_set_new(*reply, "status", json_integer(status));
		json_object_set_new(*reply, "error", json_string_nocheck(failure_text(r)));
	} else {
		json_decref(*reply);
		policy_view = call.editor ? &view : NULL;
		status = operation_call(&own, call.row, json_incref(checked), reply);
		policy_view = NULL;
		redact_result(&call, *reply);
		filter_reply(&call, json_object_get(given, "last"), *reply);
	}
	if (call.row && call.row->writes && reply_code(*reply) == ERROR_FORBIDDEN)
		audit_forbidden(own.instance, name, given, *reply);
	audit_act_as(NULL, NULL);
	scope_free(&call.scope);
	return status;
}
