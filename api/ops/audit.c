// SPDX-License-Identifier: GPL-2.0
/* audit: the changes on all hosts, as one log. */
#include "api/control/audit_log.h"
#include "api/pins/event_text.h"
#include "api/pins/view_pins.h"
#include "instance.h"
#include "operation.h"

#define REMOTE_BYTES (3 << 20) /* the limit for each log, in an answer to another host */

struct audit_search {
	const json_t *arguments;
	char since[EVENT_TIME_LEN]; /* "": from the beginning */
	json_t *found;		    /* the newest first */
	size_t left, bytes_left;
	bool more; /* entries were left out for their size */
};

/* Whether the entry's member `key` begins with the argument of that name, if that is given. */
static bool begins_as_asked(const json_t *entry, const json_t *arguments, const char *key)
{
	const char *wanted = json_text_or(arguments, key, "");

	return strncmp(json_text_or(entry, key, ""), wanted, strlen(wanted)) == 0;
}

/* Adds the entry to the search if it matches. Returns 1 if the search has enough. */
static int consider_audited(json_t *entry, void *data)
{
	struct audit_search *search = data;
	const json_t *arguments = search->arguments;
	_cleanup_free_ char *text = NULL;
	size_t bytes;

	/* An entry that is too old does not end the search: the clock may have jumped. */
	if (strcmp(json_text_or(entry, "time", ""), search->since) < 0 ||
	    !begins_as_asked(entry, arguments, "who") ||
	    !begins_as_asked(entry, arguments, "operation"))
		return 0;
	text = json_compact(entry, &bytes);
	if (!text || !strstr(text, json_text_or(arguments, "match", "")))
		return 0;
	if (bytes > search->bytes_left)
		return search->more = true;
	search->bytes_left -= bytes;
	json_array_append(search->found, entry);
	return --search->left == 0;
}

/* Returns a search that appends to `found`. `remote`: another host has asked. */
static struct audit_search begin_audit_search(const json_t *arguments, bool remote, json_t *found)
{
	const int64_t now_us = event_time_us(monotonic_ns());
	const json_int_t ago_ms = json_number(arguments, "ago_ms");
	struct audit_search search = {.arguments = arguments,
				      .found = found,
				      .left = (size_t)json_number(arguments, "last") ?: SIZE_MAX,
				      .bytes_left = remote ? REMOTE_BYTES : SIZE_MAX};

	if (ago_ms > 0 && ago_ms < now_us / 1000)
		event_time(now_us - ago_ms * 1000, search.since);
	return search;
}

/* Reads this host's two logs: {"entries", "more"}. */
static int read_host_audit(const struct dfw_context *context, const json_t *arguments,
			   json_t **result)
{
	_cleanup_json_ json_t *found = json_array(), *entries = json_array();
	bool more = false;

	if (!instance_exists(context->instance))
		return fail(-EIO, "there is no instance '%s'", context->instance);
	for (int failed = json_is_true(json_object_get(arguments, "failed")); failed < 2;
	     failed++) {
		struct audit_search search = begin_audit_search(arguments, context->remote, found);
		int r = audit_each(context->instance, failed, consider_audited, &search);

		if (r == -EACCES)
			return fail(-EPERM, "not allowed to read the audit log: run this as root");
		if (r < 0)
			return fail_errno(r, "cannot read the audit log");
		more |= search.more;
	}
	for (size_t i = json_array_size(found); i--;)
		json_array_append(entries, json_array_get(found, i));
	*result = json_pack("{s:O, s:b}", "entries", entries, "more", more);
	return *result ? json_sort_by(entries, "time") : -ENOMEM;
}

/* Joins the hosts' entries by time, and keeps the newest. */
static int merge_audits(const struct dfw_context *context, const json_t *arguments, json_t *answers,
			json_t **result)
{
	const size_t last = (size_t)json_number(arguments, "last") ?: SIZE_MAX;
	_cleanup_json_ json_t *all = join_by_time(answers, "entries");
	json_t *entry;
	size_t i;

	json_array_foreach (answers, i, entry)
		if (json_is_true(json_object_get(json_object_get(entry, "answer"), "more")))
			reply_lacks(context, json_text(entry, "host"),
				    "sent only its newest entries: narrow the search");
	*result = json_array();
	json_array_foreach (all, i, entry)
		if (json_array_size(all) - i <= last)
			json_array_append(*result, entry);
	return all ? 0 : -ENOMEM;
}

static const struct field audit_arguments[] = {
	{"last", IS_INTEGER, "only the newest so many"},
	{"ago_ms", IS_INTEGER, "only entries that are not older than this"},
	{"who", IS_STRING, "only entries whose \"who\" begins so"},
	{"operation", IS_STRING, "only entries whose \"operation\" begins so"},
	{"match", IS_STRING, "only entries whose JSON contains this text"},
	{"failed", IS_BOOLEAN, "only requests that failed or were refused"},
};

static const struct field audit_fields[] = {
	{"time", IS_STRING, "time of the request by the clock of its host, RFC 3339, UTC"},
	{"host", IS_STRING, "the host that carried it out or refused it, in a cluster"},
	{"who", IS_STRING | OR_NULL,
	 "the user as USER@HOST, as the asking host names it; null: dfw itself, or not known"},
	{"from", IS_STRING | OR_NULL, "the asking host, by its certificate; null: the same host"},
	{"operation", IS_STRING, "name of the operation"},
	{"arguments", IS_OBJECT, "its arguments, each cut to 1 KiB, without the texts of a policy"},
	{"outcome", IS_STRING, "\"done\", \"refused\" or \"failed\""},
	{"error", IS_STRING | OR_NULL, "unless it was done: the reason"},
	{"generation", IS_INTEGER, "the policy generation that it made"},
};

const struct operation operation_audit = {
	.name = "audit",
	.help = "the changes on all hosts, with their users and times",
	ARGUMENTS(audit_arguments),
	.returns = "An array of objects, the oldest first:",
	.returns_array = true,
	RESULT(audit_fields),
	.costly = true,
	.route = ROUTE_ALL,
	.asker = ANY_HOST,
	.run = read_host_audit,
	.merge = merge_audits,
};
