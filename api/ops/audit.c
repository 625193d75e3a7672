// SPDX-License-Identifier: GPL-2.0
/* audit: the changes on all hosts, as one log. */
#include <dirent.h>
#include <limits.h>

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

/* Appends the matching entries of the copies that this host keeps for others, each with "of". */
static void read_copies(const struct dfw_context *context, const json_t *arguments, json_t *copies)
{
	_cleanup_json_ json_t *done = json_object();
	char path[PATH_MAX];
	DIR *folder = opendir(state_path(context->instance, NULL, path));
	size_t bytes_left = REMOTE_BYTES / 2;

	for (struct dirent *file; folder && (file = readdir(folder));) {
		struct audit_search search = begin_audit_search(arguments, false, copies);
		const size_t first = json_array_size(copies);
		char *log = file->d_name, *end = strrchr(log, 'l');

		/* A log has one or two files: NAME.log and NAME.log.1. */
		if (strncmp(log, AUDIT_COPY, strlen(AUDIT_COPY)) != 0 || !end)
			continue;
		end[-1] = '\0';
		if (json_object_get(done, log) || json_object_set_new(done, log, json_true()) < 0)
			continue;
		search.bytes_left = bytes_left;
		audit_each(context->instance, log, consider_audited, &search);
		bytes_left = search.bytes_left;
		for (size_t k = first; k < json_array_size(copies); k++)
			json_object_set_new(json_array_get(copies, k), "of",
					    json_string(log + strlen(AUDIT_COPY)));
	}
	if (folder)
		closedir(folder);
}

/* Reads this host's logs: {"entries", "more", "copies"}. */
static int read_host_audit(const struct dfw_context *context, const json_t *arguments,
			   json_t **result)
{
	_cleanup_json_ json_t *found = json_array(), *entries = json_array();
	_cleanup_json_ json_t *copies = json_array();
	char path[PATH_MAX];
	bool more = false;

	if (access(state_path(context->instance, NULL, path), F_OK) < 0 && errno == ENOENT)
		return fail(-EIO, "there is no instance '%s'", context->instance);
	for (int failed = json_is_true(json_object_get(arguments, "failed")); failed < 2;
	     failed++) {
		struct audit_search search = begin_audit_search(arguments, context->remote, found);
		int r = audit_each(context->instance, failed ? AUDIT_FAILURES : AUDIT_CHANGES,
				   consider_audited, &search);

		if (r == -EACCES)
			return fail(-EPERM, "not allowed to read the audit log: run this as root");
		if (r < 0)
			return fail_errno(r, "cannot read the audit log");
		more |= search.more;
	}
	for (size_t i = json_array_size(found); i--;)
		json_array_append(entries, json_array_get(found, i));
	if (!json_is_true(json_object_get(arguments, "failed")))
		read_copies(context, arguments, copies);
	*result = json_pack("{s:O, s:b, s:O}", "entries", entries, "more", more, "copies", copies);
	return *result ? json_sort_by(entries, "time") : -ENOMEM;
}

/* Returns the element of `answers` for the host, or NULL. */
static const json_t *answer_of_host(const json_t *answers, const char *host)
{
	const json_t *entry;
	size_t i;

	json_array_foreach (answers, i, entry)
		if (strcmp(json_text_or(entry, "host", ""), host) == 0)
			return entry;
	return NULL;
}

/* Every host has the history of decisions. It stands in for the logs of absent hosts.
 * Returns those decisions as an answer without a host. */
static json_t *absent_decisions(const struct dfw_context *context, const json_t *arguments,
				const json_t *answers)
{
	_cleanup_json_ json_t *unused = json_object(), *history = NULL, *found = json_array();
	const struct dfw_context own = {.instance = context->instance, .reply = unused};
	struct audit_search search = begin_audit_search(arguments, false, found);
	bool enough = context->local || context->host || !in_cluster(context->instance) ||
		      json_is_true(json_object_get(arguments, "failed")) ||
		      dfw_run(&own, OPERATION(history_list), NULL, &history) < 0;

	for (size_t i = json_array_size(history); !enough && i--;) {
		const json_t *decision = json_array_get(history, i);
		const char *host = json_text_or(decision, "where", "?");
		_cleanup_json_ json_t *entry = NULL;

		/* Entries that only tidy the history up have no author. */
		if (answer_of_host(answers, host) || !json_text(decision, "who"))
			continue;
		entry = json_pack("{s:o, s:O, s:n, s:s+, s:o, s:s, s:s}", "time",
				  json_sprintf("%.19s.000000Z", json_text_or(decision, "at", "")),
				  "who", json_object_get(decision, "who"), "from", "operation",
				  "history-", json_text_or(decision, "kind", "?"), "arguments",
				  json_copy(json_object_get(decision, "content")) ?: json_object(),
				  "outcome", "done", "host", host);
		json_object_del(json_object_get(entry, "arguments"), "certificate");
		json_object_set(json_object_get(entry, "arguments"), "key",
				json_object_get(decision, "key"));
		enough = entry && consider_audited(entry, &search);
	}
	json_sort_by(found, "time");
	return json_pack("{s:{s:O}}", "answer", "entries", found);
}

/* Adds the entry's identity to the object `seen`. Returns whether it is new. */
static bool is_first_seen(json_t *seen, const char *host, const json_t *entry)
{
	char key[256];

	snprintf(key, sizeof(key), "%s %s %s", host, json_text_or(entry, "time", ""),
		 json_text_or(entry, "operation", ""));
	return !json_object_get(seen, key) && json_object_set_new(seen, key, json_true()) == 0;
}

/* Returns the copied changes that their own hosts have not sent, as an answer without a host. */
static json_t *absent_changes(const json_t *answers)
{
	_cleanup_json_ json_t *seen = json_object(), *found = json_array();
	json_t *answer, *entry;
	size_t i, k;

	json_array_foreach (answers, i, answer)
		json_array_foreach (json_object_get(json_object_get(answer, "answer"), "entries"),
				    k, entry)
			is_first_seen(seen, json_text_or(answer, "host", ""), entry);
	json_array_foreach (answers, i, answer)
		json_array_foreach (json_object_get(json_object_get(answer, "answer"), "copies"), k,
				    entry) {
			if (!json_text(entry, "of") ||
			    !is_first_seen(seen, json_text(entry, "of"), entry))
				continue;
			json_object_set(entry, "host", json_object_get(entry, "of"));
			json_object_set(entry, "copy_on", json_object_get(answer, "host"));
			json_object_del(entry, "of");
			json_array_append(found, entry);
		}
	json_sort_by(found, "time");
	return json_pack("{s:{s:O}}", "answer", "entries", found);
}

/* Joins the hosts' entries by time, and keeps the newest. */
static int merge_audits(const struct dfw_context *context, const json_t *arguments, json_t *answers,
			json_t **result)
{
	const size_t last = (size_t)json_number(arguments, "last") ?: SIZE_MAX;
	_cleanup_json_ json_t *all = NULL;
	json_t *entry;
	size_t i;

	json_array_foreach (json_object_get(context->reply, "missing"), i, entry)
		json_object_set_new(
			entry, "error",
			json_sprintf("%s; its changes are shown from another host's copy, "
				     "which may lack the last ones",
				     json_text_or(entry, "error", "?")));
	if (!context->local && !context->host)
		json_array_append_new(answers, absent_changes(answers));
	json_array_append_new(answers, absent_decisions(context, arguments, answers));
	all = join_by_time(answers, "entries");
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
	{"copy_on", IS_STRING,
	 "only if that host has not sent it: the host whose copy this is from"},
	{"who", IS_STRING | OR_NULL,
	 "the user as USER@HOST, or NAME@HOST/TOKEN for a user of the API, as the asking host "
	 "names it; null: dfw itself, or not known"},
	{"from", IS_STRING | OR_NULL, "the asking host, by its certificate; null: the same host"},
	{"operation", IS_STRING,
	 "name of the operation; history-KIND for a decision of a host that does not answer"},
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

static const struct field keep_arguments[] = {{"entries", IS_ARRAY | REQUIRED, NULL}};

const struct operation operation_audit_keep = {.name = "audit-keep",
					       ARGUMENTS(keep_arguments),
					       .costly = true,
					       .asker = ANY_HOST,
					       .runner = IN_DFWD};
