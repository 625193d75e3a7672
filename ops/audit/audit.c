// SPDX-License-Identifier: GPL-2.0
/* Searches the audit log of each host, and joins what they find into one log.
 *
 * Each host has one audit log for changes and one for failed requests, and keeps copies of other
 * hosts' changes. */
#include <limits.h>

#include "libdfw/control/audit_log.h"
#include "libdfw/control/request.h"
#include "libdfw/model/state_format.h"
#include "libdfw/pins/event_text.h"
#include "libdfw/pins/view_pins.h"
#include "ops/audit/audit.h"
#include "ops/cluster/cluster_records.h"
#include "ops/cluster/removed_hosts.h"
#include "common/base/hash_table.h"
#include "ops/rpc/instance.h"
#include "ops/rpc/stream.h"

#define REMOTE_BYTES	(3 << 20)   /* of one log's entries, in a reply to another host */
#define SHARED_BYTES	(3 << 19)   /* the same for all hosts together, if all are asked */
#define LEAST_BYTES	(64 << 10)  /* each host may send this much of a log in any case */
#define FEW_ACTIONS	200	    /* a search for up to these is exempt from SHARED_BYTES */
#define BATCH_BYTES	(256 << 10) /* a batch of decoded entries has up to twice this */
#define SUBMIT_ATTEMPTS 5

RECORD_DEFINE(audit_arguments, AUDIT_ARGUMENTS_FIELDS);
RECORD_DEFINE(audit_action, AUDIT_ACTION_FIELDS);
RECORD_DEFINE(host_audit, HOST_AUDIT_FIELDS);

/* ---- Lines ----------------------------------------------------------------------------------- */

/* `text` is the entry's JSON, or NULL. */
static struct audit_line line_of(struct arena *arena, const struct audit_entry *entry,
				 const char *text)
{
	_cleanup_json_ json_t *json = NULL;
	_cleanup_free_ char *encoded = NULL;

	if (!text) {
		json = record_encode(audit_entry, entry);
		text = encoded = must_have(json_dumps(json, JSON_COMPACT));
	}
	return (struct audit_line){
		.time = arena_strdup(arena, entry->time),
		.operation = arena_strdup(arena, entry->operation),
		.text = arena_strdup(arena, text),
	};
}

static struct audit_entry entry_of(struct arena *arena, const struct audit_line *line)
{
	_cleanup_json_ json_t *json = json_loads(line->text, JSON_ALLOW_NUL, NULL);
	struct audit_entry entry;

	record_decode(audit_entry, json, arena, &entry);
	entry.host = string_or(line->host, "");
	entry.copy_on = string_or(line->copy_on, "");
	return entry;
}

/* Decodes the batch of sorted lines that begins at *next, and advances *next. A batch ends at a
 * pause between actions if it can. Otherwise the action under way becomes two. */
static struct audit_action_list next_actions(struct arena *arena, const struct audit_lines *lines,
					     size_t *next)
{
	struct audit_entry_list entries = {};

	for (size_t bytes = 0; *next < lines->nr && bytes / 2 < BATCH_BYTES; ++*next) {
		const struct audit_entry entry = entry_of(arena, &lines->items[*next]);

		if (bytes >= BATCH_BYTES && audit_is_pause(&entries.items[entries.nr - 1], &entry))
			break;
		*list_push(arena, &entries) = entry;
		bytes += strlen(lines->items[*next].text);
	}
	return audit_actions_of(arena, &entries);
}

static size_t count_actions(const struct audit_lines *lines)
{
	size_t nr = 0;

	for (size_t next = 0; next < lines->nr;) {
		_cleanup_arena_ struct arena batch = {};

		nr += next_actions(&batch, lines, &next).nr;
	}
	return nr;
}

/* ---- One host's logs ------------------------------------------------------------------------- */

struct audit_search {
	struct arena *arena;
	const struct audit_arguments *arguments;
	char since[EVENT_TIME_LEN]; /* the oldest timestamp wanted; "": no limit */
	char before[EVENT_TIME_LEN];
	struct audit_lines found; /* the newest first */
	size_t nr_counted; /* the entries that were found when the actions were last counted */
	size_t bytes_left;
	bool more; /* further entries match, but exceed the size limit */
};

static struct audit_search begin_search(struct arena *arena,
					const struct audit_arguments *arguments, size_t max_bytes)
{
	struct audit_search search = {
		.arena = arena, .arguments = arguments, .bytes_left = max_bytes};
	const int64_t now_us = event_time_us(monotonic_ns());

	if (arguments->max_bytes && arguments->max_bytes < max_bytes)
		search.bytes_left = arguments->max_bytes;
	if (arguments->ago_ms > 0 && arguments->ago_ms < now_us / 1000)
		event_time(now_us - arguments->ago_ms * 1000, search.since);
	if (arguments->before_ms > 0)
		event_time(now_us - MIN(arguments->before_ms, now_us / 1000) * 1000, search.before);
	return search;
}

/* Whether the search can stop. An action is the set of entries that one user command has left, so
 * the wanted actions are complete once a further one is found. Actions are counted only when the
 * number of entries has doubled, which keeps the search linear. */
static bool has_enough_actions(struct audit_search *search)
{
	const uint64_t wanted = search->arguments->last;
	_cleanup_arena_ struct arena scratch = {};
	struct audit_lines lines = {};

	if (!wanted || search->found.nr <= wanted || search->found.nr < 2 * search->nr_counted)
		return false;
	search->nr_counted = search->found.nr;
	for (size_t i = search->found.nr; i > 0; i--)
		*list_push(&scratch, &lines) = search->found.items[i - 1];
	return count_actions(&lines) > wanted;
}

/* Adds an entry to the search if it matches. Returns false if the search has enough. */
static bool consider_entry(const struct audit_entry *entry, const char *text, void *data)
{
	struct audit_search *search = data;
	const struct audit_arguments *arguments = search->arguments;
	const size_t bytes = strlen(text);

	/* An entry that is too old does not end the search: the clock may have jumped. */
	if (strcmp(entry->time, search->since) < 0 ||
	    (search->before[0] && strcmp(entry->time, search->before) >= 0) ||
	    !begins_with(string_or(entry->who, ""), arguments->who) ||
	    !strstr(text, arguments->match))
		return true;
	if (!begins_with(entry->operation, arguments->operation) &&
	    !begins_with(audit_action_name(entry), arguments->operation))
		return true;
	if (bytes > search->bytes_left) {
		search->more = true;
		return false;
	}
	search->bytes_left -= bytes;
	*list_push(search->arena, &search->found) = line_of(search->arena, entry, text);
	return !has_enough_actions(search);
}

static int compare_times(const void *a, const void *b)
{
	const struct audit_line *left = a, *right = b;
	const int order = strcmp(left->time, right->time);

	if (order != 0)
		return order;
	return strcmp(string_or(left->host, ""), string_or(right->host, ""));
}

/* Adds the matching entries that this host keeps for other hosts, each with its `host`. */
static void search_copies(struct db *db, struct arena *arena,
			  const struct audit_arguments *arguments, struct host_audit *result)
{
	const struct string_list hosts = saved_audit_hosts(db, arena);
	size_t bytes_left = REMOTE_BYTES / 2;

	list_for_each (host, &hosts) {
		struct audit_search search = begin_search(arena, arguments, bytes_left);

		saved_audit_each(db, (struct audit_log){.host = *host}, search.since,
				 string_or(arguments->match, ""), consider_entry, &search);
		bytes_left = search.bytes_left;
		list_for_each (line, &search.found) {
			line->host = *host;
			*list_push(arena, &result->copies) = entry_of(arena, line);
		}
		if (search.more)
			*list_push(arena, &result->more_copies) = *host;
		*list_push(arena, &result->kept) =
			(struct string_entry){*host, saved_audit_last_copy(db, arena, *host)};
	}
}

/* Whether the search could have found some of the lost entries. A gap without a user may be
 * anybody's. */
static bool gap_matters(const struct audit_search *search, const struct audit_gap *gap)
{
	const uint64_t wanted = search->arguments->last;
	const char *since = search->since;

	if (wanted && search->found.nr > wanted)
		since = search->found.items[search->found.nr - 1].time;
	if (strcmp(gap->until, since) < 0)
		return false;
	if (search->before[0] && strcmp(gap->since, search->before) >= 0)
		return false;
	return !gap->who[0] || begins_with(gap->who, search->arguments->who);
}

static void add_gap(struct audit_gap **sum, struct audit_gap *gap)
{
	if (!*sum) {
		*sum = gap;
		return;
	}
	if (!streq((*sum)->who, gap->who))
		(*sum)->who = "";
	if (strcmp(gap->since, (*sum)->since) < 0)
		(*sum)->since = gap->since;
	if (strcmp(gap->until, (*sum)->until) > 0)
		(*sum)->until = gap->until;
	(*sum)->count += gap->count;
}

/* Adds the matching entries of one of this host's own logs to `lines`, and says in `result` what is
 * missing. Returns 0 or fail(). */
static int search_log(const struct dfw_context *context, struct arena *arena,
		      const struct audit_arguments *arguments, struct db *db, struct audit_log log,
		      struct audit_lines *lines, struct host_audit *result)
{
	/* A log exceeds its size a little until it is trimmed. */
	struct audit_search search = begin_search(
		arena, arguments, context->remote ? REMOTE_BYTES : 2 * AUDIT_CHANGES_BYTES);
	const struct audit_gap_list gaps = saved_audit_gaps(db, arena, log);
	int r = saved_audit_each(db, log, search.since, string_or(arguments->match, ""),
				 consider_entry, &search);

	if (r < 0)
		return fail_errno(r, "cannot read the audit log");
	for (size_t i = search.found.nr; i > 0; i--)
		*list_push(arena, lines) = search.found.items[i - 1];
	result->more |= search.more;
	list_for_each (gap, &gaps)
		if (gap_matters(&search, gap))
			add_gap(&result->gap, gap);
	return 0;
}

/* Adds this host's own entries to `lines`, and fills the rest of `result`. */
static int search_here(const struct dfw_context *context, struct arena *arena,
		       const struct audit_arguments *arguments, struct audit_lines *lines,
		       struct host_audit *result)
{
	const struct audit_log changes = {.host = ""}, failures = {.host = "", .failures = true};
	_cleanup_db_ struct db *db = NULL;
	int r;

	r = instance_check_state(context->instance);
	if (r < 0)
		return r;
	r = state_db_read(context->instance, &db);
	if (r == -ENOENT)
		return 0;
	if (r < 0)
		return r;
	r = search_log(context, arena, arguments, db, failures, lines, result);
	if (r < 0 || arguments->failed)
		return r;
	search_copies(db, arena, arguments, result);
	return search_log(context, arena, arguments, db, changes, lines, result);
}

static int search_host(const struct dfw_context *context, struct arena *arena,
		       const struct audit_arguments *arguments, struct host_audit *result)
{
	struct audit_lines lines = {};
	const int r = search_here(context, arena, arguments, &lines, result);

	list_sort(&lines, compare_times);
	list_for_each (line, &lines)
		*list_push(arena, &result->entries) = entry_of(arena, line);
	return r;
}
OPERATION_RUNS(host_audit, search_host);

/* ---- The whole cluster ----------------------------------------------------------------------- */

static bool has_answered(const struct host_audit_answers *answers, const char *host)
{
	list_for_each (answer, answers)
		if (streq(string_or(answer->origin.host, ""), host))
			return true;
	return false;
}

/* Returns an entry of the cluster log in the form of the audit log. */
static struct audit_entry entry_of_decision(struct arena *arena,
					    const struct listed_decision *decision)
{
	json_t *details = arena_take_json(arena, must_have(json_object()));

	json_object_update(details, decision->content);
	json_object_del(details, "certificate");
	if (decision->key && decision->key[0])
		json_object_set_new(details, "key", json_string(decision->key));
	return (struct audit_entry){
		.time = arena_printf(arena, "%.19s.000000Z", decision->at),
		.who = decision->who,
		.operation = arena_printf(arena, "log-%s", decision->kind),
		.arguments = details,
		.outcome = AUDIT_DONE,
		.host = decision->where,
	};
}

/* Returns this host's copy of the cluster log. Without dfwsyncd it is empty, and the reply lacks
 * all other hosts anyway. */
static struct listed_decision_list read_decisions(const char *instance, struct arena *arena)
{
	const struct dfw_context own = {.instance = instance,
					.reply = arena_take_json(arena, json_object())};
	struct listed_decision_list decisions;

	operation_invoke(cluster_log_list, &own, arena, NULL, &decisions);
	return decisions;
}

/* Adds the decisions of the hosts that have not answered. A new host may have answered by the name
 * of a removed one. */
static void add_absent_decisions(struct arena *arena, const struct audit_arguments *arguments,
				 const struct listed_decision_list *decisions,
				 const struct host_audit_answers *answers, struct audit_lines *all)
{
	const struct removed_host_list removed = removed_hosts_in(arena, decisions);
	struct audit_search search = begin_search(arena, arguments, SIZE_MAX);

	for (size_t i = decisions->nr; i > 0; i--) {
		const struct listed_decision *decision = &decisions->items[i - 1];
		const struct audit_entry entry = entry_of_decision(arena, decision);
		const bool is_absent = !has_answered(answers, entry.host) ||
				       removed_hosts_have(&removed, (uint32_t)decision->host);
		_cleanup_json_ json_t *json = NULL;
		_cleanup_free_ char *text = NULL;
		const size_t nr_found = search.found.nr;
		bool wants_more;

		/* Skip the cluster log's housekeeping entries, which have no author. */
		if (!is_absent || !entry.who)
			continue;
		/* Applying a policy logs a "prepare" entry and an activation. Show only the
		 * activation. */
		if (streq(decision->kind, "prepare"))
			continue;
		json = record_encode(audit_entry, &entry);
		text = must_have(json_dumps(json, JSON_COMPACT));
		wants_more = consider_entry(&entry, text, &search);
		if (search.found.nr > nr_found)
			search.found.items[nr_found].host = entry.host;
		if (!wants_more)
			break;
	}
	list_for_each (line, &search.found)
		*list_push(arena, all) = *line;
}

/* Adds the entry's identity to the set `seen`. Returns whether it is new. */
static bool remember_entry(struct arena *arena, struct hash_table *seen,
			   const struct audit_line *entry)
{
	char *key = arena_printf(arena, "%s %s %s", string_or(entry->host, ""), entry->time,
				 entry->operation);

	return hash_table_add_name(arena, seen, key, key) == key;
}

/* Adds audit entries that are known only from other hosts' copies. */
static void add_absent_changes(struct arena *arena, const struct host_audit_answers *answers,
			       struct audit_lines *all)
{
	_cleanup_arena_ struct arena scratch = {};
	struct hash_table seen = {};

	list_for_each (entry, all)
		remember_entry(&scratch, &seen, entry);
	list_for_each (answer, answers)
		list_for_each (copy, &answer->result->copies) {
			struct audit_line line = line_of(arena, copy, NULL);

			line.host = arena_strdup(arena, copy->host);
			line.copy_on = arena_strdup(arena, string_or(answer->origin.host, ""));
			if (*line.host && remember_entry(&scratch, &seen, &line))
				*list_push(arena, all) = line;
		}
}

static void explain_missing_hosts(const struct dfw_context *context)
{
	json_t *missing;
	size_t i;

	json_array_foreach (json_object_get(context->reply, "missing"), i, missing)
		json_object_set_new(
			missing, "error",
			json_sprintf("%s; its changes are shown from another host's copy, "
				     "which may lack the last ones",
				     json_text_or(missing, "error", "?")));
}

struct audit_action_list audit_list(const struct dfw_context *context, struct arena *arena,
				    const struct audit_lines *lines, uint64_t last)
{
	const size_t nr = last ? count_actions(lines) : 0;
	struct audit_action_list result = {};
	size_t skip = nr - MIN(nr, last);

	for (size_t next = 0; next < lines->nr;) {
		_cleanup_arena_ struct arena batch = {};
		const struct audit_action_list actions = next_actions(&batch, lines, &next);

		list_for_each (action, &actions) {
			if (skip)
				skip--;
			else if (stream_item(audit_action, context, arena, &result, action) != 0)
				return result;
		}
	}
	return result;
}

static const char *gap_text(struct arena *arena, const struct audit_gap *gap)
{
	const char *entries = "entries";

	if (gap->since[0])
		entries = arena_printf(arena, "%llu entries from %.19sZ",
				       (unsigned long long)gap->count, gap->since);
	return arena_printf(arena,
			    "its audit log is incomplete: for lack of space it has lost %s until "
			    "%.19sZ%s%s; its journal may have them",
			    entries, gap->until, gap->who[0] ? ", all of " : "", gap->who);
}

void audit_merge(const struct dfw_context *context, struct arena *arena,
		 const struct host_audit_answers *answers, struct audit_lines *all)
{
	const bool asks_all_hosts = !context->local && !context->host;

	explain_missing_hosts(context);
	list_for_each (answer, answers) {
		const char *origin = arena_strdup(arena, string_or(answer->origin.host, ""));

		list_for_each (entry, &answer->result->entries) {
			struct audit_line *line = list_push(arena, all);

			*line = line_of(arena, entry, NULL);
			line->host = origin;
		}
		if (answer->result->gap)
			reply_lacks_coded(context, string_or(answer->origin.host, "localhost"),
					  CODED(RECORDS_LOST),
					  gap_text(arena, answer->result->gap));
		if (answer->result->more)
			reply_lacks_coded(context, answer->origin.host, CODED(TRUNCATED),
					  "sent only its newest entries: narrow the search");
		list_for_each (host, &answer->result->more_copies)
			if (asks_all_hosts && !has_answered(answers, *host))
				reply_lacks_coded(context, *host, CODED(TRUNCATED),
						  "has older entries, too: narrow the search");
	}
	if (asks_all_hosts)
		add_absent_changes(arena, answers, all);
	list_sort(all, compare_times);
}

/* Returns the time from which the answer claims to be complete: that of the search, or that of the
 * newest action that `last` leaves out. */
static const char *complete_since(struct arena *arena, const struct audit_arguments *arguments,
				  const struct audit_lines *lines)
{
	const size_t nr = arguments->last ? count_actions(lines) : 0;
	size_t skip = nr - MIN(nr, arguments->last);

	for (size_t next = 0; skip;) {
		_cleanup_arena_ struct arena batch = {};
		const struct audit_action_list actions = next_actions(&batch, lines, &next);

		if (skip <= actions.nr)
			return arena_strdup(arena, actions.items[skip - 1].entry.time);
		skip -= actions.nr;
	}
	return arena_strdup(arena, begin_search(arena, arguments, 0).since);
}

/* `since` may have a fraction of a second that `until` lacks, so only whole seconds count. */
static void name_former_host(const struct dfw_context *context, struct arena *arena,
			     const char *host, const char *since, const char *until)
{
	if (strncmp(until, since, strlen("2026-01-31T12:34:56")) < 0)
		return;
	if (context->host && !streq(context->host, host))
		return;
	reply_lacks_coded(context, host, CODED(RECORDS_LOST),
			  arena_printf(arena,
				       "was a member until %.19sZ; copies of its log lack its "
				       "failed requests, and may lack changes",
				       until));
}

/* Names the hosts that were members in the time of the answer, and that nobody can ask any more.
 * Of one that has left by itself, only its copies tell. */
static void name_former_hosts(const struct dfw_context *context, struct arena *arena,
			      const char *since, const struct listed_decision_list *decisions,
			      const struct host_audit_answers *answers)
{
	const struct removed_host_list removed = removed_hosts_in(arena, decisions);

	list_for_each (host, &removed)
		name_former_host(context, arena, host->name, since, host->at);
	list_for_each (answer, answers)
		list_for_each (kept, &answer->result->kept)
			if (!has_answered(answers, kept->key))
				name_former_host(context, arena, kept->key, since, kept->value);
}

/* Returns the number of other live hosts, but at least 1. */
static size_t count_other_hosts(const char *instance)
{
	_cleanup_arena_ struct arena arena = {};
	const struct dfw_context own = {.instance = instance,
					.reply = arena_take_json(&arena, json_object())};
	struct cluster_certificates cluster;
	size_t nr = 0;

	operation_invoke(cluster_certificates, &own, &arena, NULL, &cluster);
	for (size_t i = 1; i < cluster.hosts.nr; i++)
		if (cluster.hosts.items[i].alive)
			nr++;
	return MAX(nr, 1);
}

/* Asks the other hosts of the context, which share the limit on the size. */
static int search_others(const struct dfw_context *context, struct arena *arena,
			 struct audit_arguments arguments, struct host_audit_answers *answers)
{
	const size_t bytes = MIN(arguments.max_bytes ?: SHARED_BYTES, SHARED_BYTES);
	struct dfw_context others = *context;
	int r;

	others.others = true;
	if (!context->host && (!arguments.last || arguments.last > FEW_ACTIONS))
		arguments.max_bytes =
			MAX(bytes / count_other_hosts(context->instance), MIN(bytes, LEAST_BYTES));
	r = operation_gather(host_audit, &others, arena, &arguments, answers);
	reply_needs_all_hosts(context);
	return r;
}

static void add_answer(struct arena *arena, struct host_audit_answers *answers, const char *host,
		       struct host_audit *result)
{
	struct host_audit_answer *items =
		arena_new(arena, struct host_audit_answer, answers->nr + 1);

	for (size_t i = 0; i < answers->nr; i++)
		items[i] = answers->items[i];
	items[answers->nr++] = (struct host_audit_answer){.origin.host = host, .result = result};
	answers->items = items;
}

static int search_cluster(const struct dfw_context *context, struct arena *arena,
			  const struct audit_arguments *arguments, struct audit_action_list *result)
{
	_cleanup_free_ char *name = own_host_name(context->instance);
	const bool asks_here = !context->host || streq(context->host, name);
	const bool asks_others = context->host ? !asks_here : name && !context->local;
	_cleanup_arena_ struct arena received = {};
	struct listed_decision_list decisions = {};
	struct host_audit_answers answers = {};
	struct audit_lines lines = {};
	struct host_audit own = {};
	int r = 0;

	if (asks_others)
		r = search_others(context, &received, *arguments, &answers);
	if (r == 0 && asks_here)
		r = search_here(context, arena, arguments, &lines, &own);
	if (r < 0 && !answers.nr)
		return r;
	if (r < 0)
		reply_lacks(context, name, failure_text(r));
	else if (asks_here)
		add_answer(arena, &answers, name, &own);
	list_for_each (line, &lines)
		line->host = name;
	if (name && !context->local)
		decisions = read_decisions(context->instance, arena);
	if (!context->host && !arguments->failed)
		add_absent_decisions(arena, arguments, &decisions, &answers, &lines);
	audit_merge(context, arena, &answers, &lines);
	if (name && !context->local)
		name_former_hosts(context, arena, complete_since(arena, arguments, &lines),
				  &decisions, &answers);
	arena_free(&received);
	*result = audit_list(context, arena, &lines, arguments->last);
	return 0;
}
OPERATION_RUNS(audit, search_cluster);

const struct operation operation_audit = {
	.name = "audit",
	.help = "the changes on all hosts, with their users and times",
	.signature = signature_of_audit,
	.returns = "An array with an object for each action, oldest first:",
	.run = stub_audit,
};

const struct operation operation_host_audit = {
	.name = "host-audit",
	.signature = signature_of_host_audit,
	.costly = true,
	.route = ROUTE_ALL,
	.allowed_hosts = ANY_HOST,
	.run = stub_host_audit,
};

const struct operation operation_audit_keep = {
	.name = "audit-keep",
	.signature = signature_of_audit_keep,
	.costly = true,
	.allowed_hosts = ANY_HOST,
	.runner = IN_DFWD,
};

/* ---- Entries of other programs --------------------------------------------------------------- */

const struct operation operation_audit_add = {
	.name = "audit-add",
	.signature = signature_of_audit_add,
	.runner = IN_DFWD,
};

/* Writes an entry to state.db unless dfwd runs. A dfwd that starts meanwhile waits for the lock. */
static int append_without_dfwd(const char *instance, const struct audit_entry *entry)
{
	_cleanup_close_ int lock = -1;
	_cleanup_db_ struct db *db = NULL;
	char directory[PATH_MAX];
	int r = state_db_lock(state_path(instance, NULL, directory), &lock);

	if (r < 0)
		return r;
	if (daemon_running(instance, DFWD) != 0)
		return -ENOTCONN;
	r = state_format_claim(directory);
	if (r == 0)
		r = state_db_open_locked(directory, &db);
	if (r < 0)
		return r;
	return saved_audit_append(db, entry);
}

void audit_submit(const char *instance, struct audit_entry *entry)
{
	const struct audit_batch batch = {.entries = {.items = entry, .nr = 1}};
	int r = -ENOTCONN;

	/* A dfwd that is starting accepts no connection yet. */
	for (int attempt = 0; r == -ENOTCONN && attempt < SUBMIT_ATTEMPTS; attempt++) {
		_cleanup_json_ json_t *reply = NULL;

		r = daemon_request(instance, DFWD, operation_audit_add.name,
				   record_encode(audit_batch, &batch), &reply);
		if (r == -ECONNREFUSED || r == -ECONNRESET)
			r = append_without_dfwd(instance, entry);
	}
	if (r < 0) {
		log_errno(r, "this entry of the audit log is not saved");
		audit_tell(entry);
	}
}
