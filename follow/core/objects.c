// SPDX-License-Identifier: GPL-2.0
/* The objects that a reader has put. Each is checked alone, so a bad one harms no other. */
#include <fcntl.h>
#include <sys/stat.h>

#include <dfw/api.h>

#include "api/model/bundle.h"
#include "arena.h"
#include "loop.h"

#define OBJECT_WARNINGS 10 /* more would hide those of other objects */

const char *follow_setting(const struct follow *follow, const char *key, const char *otherwise)
{
	const char *value = json_text(follow->settings, key);

	return value && *value ? value : otherwise;
}

const char *follow_instance(const struct follow *follow)
{
	return follow->instance;
}

void follow_wake_on(struct follow *follow, int fd)
{
	follow->wake_fd = fd;
}

void follow_wake_in(struct follow *follow, long ms)
{
	if (ms >= 0 && ms < follow->wake_ms)
		follow->wake_ms = ms;
}

void follow_limit_nics(struct follow *follow, size_t max)
{
	follow->vports.max_nics = max;
}

/* As dfw_call(), which may take long, and ends with the usual level of the log. */
static enum dfw_status follow_ask(const struct follow *follow, bool local, const char *operation,
				  json_t *arguments, json_t **reply)
{
	const struct dfw_context context = {.instance = follow->instance, .local = local};
	const enum dfw_status status = dfw_call(&context, operation, arguments, reply);

	log_set_level(follow->log_level);
	if (follow->lock >= 0)
		futimens(follow->lock, NULL);
	return status;
}

bool follow_all_vports(const struct follow *follow, json_t **vports)
{
	_cleanup_json_ json_t *reply = NULL;
	const enum dfw_status status = follow_ask(follow, false, "vport-list", NULL, &reply);

	*vports = json_incref(json_object_get(reply, "result"));
	return status == DFW_DONE;
}

/* Whether the reply says that the request is faulty as a policy, or too large. */
static bool is_excess(const json_t *reply)
{
	const char *text = json_text_or(reply, "error", "");

	return json_array_size(json_object_get(reply, "errors")) ||
	       strstr(text, "different rule sets") || strstr(text, strerror(ENOMEM));
}

int follow_call(const struct follow *follow, const char *operation, json_t *arguments,
		json_t **result)
{
	/* Only these must see the other hosts. */
	const bool everywhere =
		strncmp(operation, "policy-", 7) == 0 || strncmp(operation, "migrate-", 8) == 0;
	_cleanup_json_ json_t *reply = NULL;
	const enum dfw_status status =
		follow_ask(follow, !everywhere, operation, arguments, &reply);
	const char *detail = json_string_value(json_array_get(json_object_get(reply, "errors"), 0));

	if (!json_object_get(reply, "result"))
		return fail(status == DFW_UNREACHABLE ? -ECONNREFUSED
			    : is_excess(reply)	      ? -E2BIG
						      : -EINVAL,
			    "%s", detail ?: json_text_or(reply, "error", "no memory"));
	if (result)
		*result = json_incref(json_object_get(reply, "result"));
	return 0;
}

/* Returns the text of a policy in the JSON form, malloc'd; or NULL after fail(). */
static char *follow_policy_text(const json_t *policy)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_free_ char *json = json_dumps(policy, JSON_COMPACT);
	_cleanup_json_ json_t *bundle = bundle_of_text("policy", json_string(json));
	_cleanup_policy_ struct policy *parsed = NULL;
	char *text = NULL;

	if (!bundle || bundle_parse_texts(bundle, &parsed, &errors) < 0 ||
	    policy_to_text(parsed, &text) < 0)
		fail(-EINVAL, "%s", errors.nr ? errors.list[0].text : "no memory");
	return text;
}

/* Cuts a text of policy_to_text() into its blocks. `tiers` are those of its JSON form. */
static json_t *cut_policy_text(const char *text, const json_t *tiers)
{
	json_t *definitions = must_have(json_object()), *parts = must_have(json_array());
	const char *end;
	int r = 0;

	for (; (end = strstr(text, "\n}\n\n")); text = end + 4) {
		const json_t *tier = json_array_get(tiers, json_array_size(parts));
		const size_t head = strcspn(text, "\n") + 1;

		if (strncmp(text, "tier ", 5) != 0)
			r |= json_object_setn_new(definitions, text, head,
						  json_stringn(text, (size_t)(end + 4 - text)));
		else
			r |= json_array_append_new(
				parts,
				json_pack("{s:s, s:I, s:s%, s:s%}", "name", json_text(tier, "name"),
					  "order", json_number(tier, "order"), "head", text, head,
					  "rules", text + head, (size_t)(end + 1 - text) - head));
	}
	return must_have(
		r < 0 ? NULL : json_pack("{s:o, s:o}", "definitions", definitions, "tiers", parts));
}

/* Returns the texts of one object's policy, or NULL after fail() if that is not valid alone. */
static json_t *texts_of_policy(const json_t *given)
{
	_cleanup_json_ json_t *policy = json_copy((json_t *)given), *tiers = json_array();
	_cleanup_free_ char *text = NULL;
	json_t *tier;
	size_t i;

	json_array_foreach (json_object_get(given, "tiers"), i, tier) {
		json_array_append_new(tiers, json_copy(tier));
		json_object_del(json_array_get(tiers, i), "order");
	}
	if (i && (json_array_size(tiers) != i || json_object_set(policy, "tiers", tiers) < 0))
		abort();
	text = follow_policy_text(policy);
	return text ? cut_policy_text(text, json_object_get(given, "tiers")) : NULL;
}

/* Enters the texts of the object's valid policy, and its costs, into the record. So a change of
 * another object does not read this one again. */
static void take_object_policy(json_t *record, const json_t *given)
{
	json_t *policy = json_object_get(given, "policy");
	json_t *fallback = json_object_get(given, "fallback");
	_cleanup_json_ json_t *closed = fallback ? texts_of_policy(fallback) : NULL;
	_cleanup_json_ json_t *texts = policy ? texts_of_policy(policy) : NULL;

	json_object_del(record, "fault");
	json_object_del(record, "reserved");
	if (policy && !texts) {
		json_object_set_new(
			record, "fault",
			json_sprintf("its rules are not valid: %s", failure_text(-EINVAL)));
		policy = closed ? fallback : NULL;
		texts = json_incref(closed);
	}
	if (policy && closed && !json_equal(policy, fallback))
		json_object_set_new(record, "reserved", follow_costs(fallback));
	json_object_set(record, "texts", texts ?: json_null());
	json_object_set(record, "closed", closed ?: json_null());
	json_object_set_new(record, "costs", policy ? follow_costs(policy) : json_null());
}

/* Returns the record of an object, which is kept from now on. NULL: no memory. */
static json_t *object_record(struct follow *follow, const char *name)
{
	if (!json_object_get(follow->objects, name))
		json_object_set_new(follow->objects, name, json_object());
	json_object_set(json_object_get(follow->objects, name), "kept", json_true());
	return json_object_get(follow->objects, name);
}

static bool same_member(const json_t *a, const json_t *b, const char *key)
{
	const json_t *one = json_object_get(a, key), *other = json_object_get(b, key);

	return one == other || json_equal(one, other);
}

void follow_put(struct follow *follow, const char *name, json_t *object)
{
	_cleanup_json_ json_t *given = object;
	json_t *record = object_record(follow, name);
	const json_t *before = json_object_get(record, "given");

	follow->vports.stale |= !given != !!json_object_get(record, "unread");
	if (!given) {
		json_object_set_new(record, "unread", json_string("it cannot be read"));
		return;
	}
	json_object_del(record, "unread");
	follow->vports.stale |= !same_member(before, given, "vports");
	follow->members.stale |= !same_member(before, given, "members");
	if (!same_member(before, given, "policy") || !same_member(before, given, "fallback")) {
		take_object_policy(record, given);
		follow->tiers.stale = true;
	}
	json_object_set(record, "given", given);
}

bool follow_unchanged(struct follow *follow, const char *name, json_t *inputs)
{
	json_t *record = object_record(follow, name);
	const bool same = json_equal(json_object_get(record, "inputs"), inputs);

	json_object_set_new(record, "inputs", inputs);
	return same;
}

void follow_remove(struct follow *follow, const char *name)
{
	const json_t *given = json_object_get(json_object_get(follow->objects, name), "given");

	follow->tiers.stale |= json_object_get(given, "policy") != NULL;
	follow->vports.stale |= json_object_get(given, "vports") != NULL;
	json_object_del(follow->objects, name);
}

void follow_sweep(struct follow *follow)
{
	const char *name;
	json_t *record;
	void *next;

	json_object_foreach_safe (follow->objects, next, name, record)
		if (json_object_del(record, "kept") < 0)
			follow_remove(follow, name);
}

static void add_warning(json_t *list, json_t *known, const char *object, const json_t *text)
{
	const char *words = json_string_value(text);

	if (words && !json_object_get(known, words))
		json_array_append_new(list,
				      json_pack("{s:s, s:s}", "object", object, "text", words));
	/* A fault of a shared file, "FILE:LINE: text", concerns many objects. */
	if (words && words[strcspn(words, " :")] == ':')
		json_object_set(known, words, json_true());
}

json_t *follow_warnings(const struct follow *follow)
{
	_cleanup_json_ json_t *known = json_object();
	json_t *list = json_array(), *record, *text;
	const char *name;
	size_t i;

	json_object_foreach (follow->vports.faults, name, record)
		json_array_append(list, record);
	json_object_foreach (follow->objects, name, record) {
		const size_t end = json_array_size(list) + OBJECT_WARNINGS;

		add_warning(list, known, name, json_object_get(record, "unread"));
		add_warning(list, known, name, json_object_get(record, "fault"));
		add_warning(list, known, name, json_object_get(record, "denial"));
		json_array_foreach (json_object_get(json_object_get(record, "given"), "warnings"),
				    i, text) {
			_cleanup_json_ json_t *more = NULL;

			if (json_array_size(list) == end)
				more = json_string(
					"it has more warnings: see `dfw-follow --print`");
			add_warning(list, known, name, more ?: text);
			if (more)
				break;
		}
	}
	return list;
}
