// SPDX-License-Identifier: GPL-2.0
/* flow-history: joins the hosts' flow logs. loader/flowlog/ keeps them. */
#include "flow_log.h"

#include "addr.h"
#include "api/control/request.h"
#include "api/model/bundle.h"
#include "api/pins/view.h"
#include "flow_log_gaps.h"
#include "instance.h"
#include "naming.h"

#define USUAL_RETENTION_S (30 * 86400LL) /* the default of history-days */
#define USUAL_ROWS	  10000
#define MAX_RULES	  8 /* that a row names */
#define MAX_HOSTS	  8 /* likewise */
#define PATIENCE_MS	  15000

/* ---- The hosts' answers ---------------------------------------------------------------------- */

/* Whether the argument is absent, or one of the words between bars. */
static bool is_one_of(const json_t *arguments, const char *name, const char *words)
{
	const char *word = json_text(arguments, name), *at = word ? strstr(words, word) : NULL;

	return !word ||
	       (at && at > words && !strchr(word, '|') && at[-1] == '|' && at[strlen(word)] == '|');
}

/* Whether the row's member is this text. */
static bool row_has(const json_t *row, const char *key, const char *text)
{
	return strcmp(json_text_or(row, key, ""), text) == 0;
}

/* Returns the end at which the row's host has seen the traffic. */
static const json_t *reporting_end(const json_t *row)
{
	return json_object_get(row, row_has(row, "side", "in") ? "to" : "from");
}

/* Whether a host can have written the row. Its members are then used without a check. */
static bool is_history_row(const json_t *row, const char *sum_by)
{
	static const char *const counts[] = {"flows", "bytes", "first", "last"};
	const char *inside = sum_by[0] == 't'	? "|vport|tag|"
			     : sum_by[0] == 'g' ? "|vport|group|"
						: "|vport|";
	bool good =
		protocol_parse(json_text_or(row, "proto", "")) >= 0 &&
		(uint64_t)json_number(row, "dport") <= UINT16_MAX && json_text(row, "verdict") &&
		is_one_of(row, "verdict", "|allowed|denied|monitored|") && json_text(row, "side") &&
		is_one_of(row, "side", "|in|out|") && json_object_get(reporting_end(row), "inside");

	for (int i = 0; i < 2; i++) {
		const json_t *end = json_object_get(row, i ? "to" : "from");

		good = good && json_text(end, "kind") && json_text(end, "name") &&
		       is_one_of(end, "kind",
				 json_object_get(end, "inside") ? inside
								: "|group|name|address|outside|");
	}
	for (size_t i = 0; i < ARRAY_SIZE(counts); i++)
		good = good && json_number(row, counts[i]) >= 0;
	return good;
}

/* A host calls itself "". */
static json_t *with_own_host(json_t *row, const char *host)
{
	for (int i = 0; i < 2; i++) {
		json_t *end = json_object_get(row, i ? "to" : "from");

		if (json_text_or(end, "host", "?")[0] == '\0' &&
		    json_object_set_new(end, "host", json_string(host)) < 0)
			json_object_del(end, "host");
	}
	return json_object_set_new(row, "host", json_string(host ?: "")) < 0 ? NULL : row;
}

/* Parses each entry's answer into its "history". Returns how the vports are summed: as this host
 * has chosen, so that no other host can make the rest disagree. */
static const char *parse_history_answers(const char *instance, json_t *answers)
{
	_cleanup_free_ char *own = own_host_name(instance);
	const char *sum_by = NULL;
	json_t *entry;
	size_t i;

	json_array_foreach (answers, i, entry) {
		json_object_set_new(
			entry, "history",
			json_loads(json_text_or(json_object_get(entry, "answer"), "text", ""), 0,
				   NULL)
				?: json_null());
		if (!sum_by || (own && row_has(entry, "host", own)))
			sum_by = json_text(json_object_get(entry, "history"), "sum_by") ?: sum_by;
	}
	return sum_by ?: "vport";
}

/* Implements operation_merge. The result has "rows", "more", "sum_by" and "keys", and in "hosts"
 * the rest of each answer by the host's name. There "untrue" counts the rows that are dropped. */
static int merge_history_answers(const struct dfw_context *context, const json_t *arguments,
				 json_t *answers, json_t **result)
{
	const char *chosen = parse_history_answers(context->instance, answers);
	const char *asked = json_text_or(arguments, "sum_by", "vport");
	const char *sum_by = strcmp(asked, "tag") == 0 ? chosen : asked;
	_cleanup_json_ json_t *all =
		json_pack("{s:[], s:{}, s:s}", "rows", "hosts", "sum_by", sum_by);
	json_t *entry, *item;
	json_int_t more = 0;
	size_t i, k;

	json_array_foreach (answers, i, entry) {
		const char *host = json_text(entry, "host");
		json_t *answer = json_object_get(entry, "history");
		json_int_t untrue = 0;

		if (!row_has(answer, "sum_by", sum_by)) {
			reply_lacks(
				context, host,
				json_text(answer, "sum_by")
					? "knows other tags, and has chosen another key: try again"
					: "its answer is not understood");
			continue;
		}
		if (json_array_size(json_object_get(answer, "keys")))
			json_object_set(all, "keys", json_object_get(answer, "keys"));
		json_array_foreach (json_object_get(answer, "rows"), k, item)
			if (!is_history_row(item, sum_by))
				untrue++;
			else
				more += json_array_append(json_object_get(all, "rows"),
							  with_own_host(item, host)) < 0;
		more += (uint32_t)json_number(answer, "more");
		if (json_object_set_new(answer, "untrue", json_integer(untrue)) < 0 ||
		    json_object_set(json_object_get(all, "hosts"), host ?: "", answer) < 0)
			return -ENOMEM;
	}
	if (json_object_set_new(all, "more", json_integer(more)) < 0)
		return -ENOMEM;
	*result = TAKE_PTR(all);
	return 0;
}

/* Returns the vport at which the row's host claims to have seen it. NULL: a sum, or deleted. */
static const char *reporting_vport(const json_t *row)
{
	const json_t *end = reporting_end(row);

	return row_has(end, "kind", "vport") && !json_object_get(end, "gone") &&
			       !json_object_get(row, "former")
		       ? json_text(end, "name")
		       : NULL;
}

/* Drops the rows about vports that have always been on other hosts. If this host's dfwd is down,
 * the result names it as missing, and the rows stay. Returns 0 or -ENOMEM. */
static int drop_foreign_rows(const char *instance, json_t *found)
{
	_cleanup_json_ json_t *reply = json_object(), *names = json_object(), *kept = json_array();
	_cleanup_json_ json_t *firsts = NULL;
	_cleanup_free_ char *own = own_host_name(instance);
	json_t *row;
	size_t i;

	json_array_foreach (json_object_get(found, "rows"), i, row)
		if (own && !row_has(row, "host", own) && reporting_vport(row))
			json_object_set_new(names, reporting_vport(row), json_true());
	if (!json_object_size(names) ||
	    dfw_run(&(struct dfw_context){.instance = instance, .reply = reply},
		    OPERATION(first_hosts), json_pack("{s:O}", "vports", names), &firsts) < 0) {
		failure_forget();
		return 0;
	}
	json_array_foreach (json_object_get(found, "rows"), i, row) {
		const char *host = json_text(row, "host");
		const json_t *hosts = json_object_get(firsts, reporting_vport(row) ?: "");
		json_t *answer = json_object_get(json_object_get(found, "hosts"), host);

		if (hosts && !json_object_get(hosts, "*") && !json_object_get(hosts, host) &&
		    strcmp(host, own) != 0)
			json_object_set_new(answer, "untrue",
					    json_integer(json_number(answer, "untrue") + 1));
		else if (json_array_append(kept, row) < 0)
			return -ENOMEM;
	}
	return json_object_set(found, "rows", kept) < 0 ? -ENOMEM : 0;
}

/* ---- Gaps ------------------------------------------------------------------------------------ */

/* Writes a time that another host has given, and returns it. */
static const char *history_time(json_int_t seconds, char text[32])
{
	return time_text(seconds < 0 ? 0 : sooner_of(seconds, UINT32_MAX), text);
}

/* Adds a gap to an element of "hosts", and its sentence to the notes. Takes the references of both.
 * `gap` may be NULL. */
static void add_gap(json_t *host, json_t *notes, json_t *gap, json_t *sentence)
{
	const char *name = json_text(host, "host");

	json_array_append_new(json_object_get(host, "gaps"), gap);
	json_array_append_new(notes,
			      json_sprintf("%s%s%s%s", name ? "host " : "", name ?: "",
					   name ? ": " : "", json_string_value(sentence) ?: "?"));
	json_decref(sentence);
}

/* Adds a gap of a host's answer. */
static void add_reported_gap(json_t *host, json_t *notes, const json_t *gap)
{
#define WORDS_OF_LOSS(symbol, name, words) words,
	static const char *const words[] = {FLOW_LOG_LOSSES(WORDS_OF_LOSS)};
	static const char *const names[] = {FLOW_LOG_LOSSES(FLOW_LOG_LOSS_NAME)};
	const json_int_t count = json_number(gap, "count");
	char since[32], until[32];
	size_t n = 0;

	while (n < NR_LOSSES && !row_has(gap, "reason", names[n]))
		n++;
	history_time(json_number(gap, "since"), since);
	history_time(json_number(gap, "until"), until);
	add_gap(host, notes,
		json_pack("{s:s, s:s, s:s, s:I}", "reason", names[n < NR_LOSSES ? n : LOSS_UNSEEN],
			  "since", since, "until", until, "count", count),
		json_sprintf("%lld %s (%s to %s)", count, words[n < NR_LOSSES ? n : LOSS_UNSEEN],
			     since, until));
}

/* Returns the element of "hosts" for an answer. The host should remember `wanted_s` seconds. */
static json_t *host_coverage(const char *name, const json_t *answer, json_int_t wanted_s,
			     json_t *notes)
{
	const json_int_t start = (uint32_t)json_number(answer, "since"),
			 wanted = (json_int_t)(uint32_t)json_number(answer, "now") - wanted_s,
			 untrue = json_number(answer, "untrue");
	char since[32], text[32];
	json_t *host = json_pack("{s:s?, s:s, s:[]}", "host", name[0] ? name : NULL, "since",
				 history_time(start, since), "gaps");
	const json_t *gap;
	size_t i;

	if (wanted < start)
		add_gap(host, notes,
			json_pack("{s:s, s:s, s:s, s:I}", "reason", "young", "since",
				  history_time(wanted, text), "until", since, "count",
				  start - wanted),
			json_sprintf("the flow log begins only at %s", since));
	if (json_text(answer, "error"))
		add_gap(host, notes, NULL, json_incref(json_object_get(answer, "error")));
	json_array_foreach (json_object_get(answer, "gaps"), i, gap)
		if (i < (size_t)NR_LOSSES * MAX_GAPS)
			add_reported_gap(host, notes, gap);
	if (untrue)
		add_gap(host, notes, json_pack("{s:s, s:I}", "reason", "untrue", "count", untrue),
			json_sprintf("%lld of its rows cannot be true, and are left out", untrue));
	return host;
}

int describe_coverage(json_t *found, const json_t *missing, json_int_t wanted_s)
{
	_cleanup_json_ json_t *hosts = json_array(), *notes = json_array();
	const char *name, *since = NULL;
	json_t *item, *host;
	size_t i;

	json_object_foreach (json_object_get(found, "hosts"), name, item) {
		host = host_coverage(name, item, wanted_s, notes);
		if (json_array_append_new(hosts, host) < 0)
			return -ENOMEM;
		if (strcmp(json_text(host, "since"), since ?: "") > 0)
			since = json_text(host, "since");
	}
	json_array_foreach (missing, i, item) {
		host = json_pack("{s:s, s:n, s:[]}", "host",
				 json_text_or(item, "host", "(all others)"), "since", "gaps");
		if (json_array_append_new(hosts, host) < 0)
			return -ENOMEM;
		add_gap(host, notes, json_pack("{s:s}", "reason", "silent"),
			json_sprintf("its flows are missing: %s",
				     json_text_or(item, "error", "?")));
	}
	return json_object_update_new(found, json_pack("{s:s?, s:O, s:O}", "since", since, "hosts",
						       hosts, "notes", notes)) < 0
		       ? -ENOMEM
		       : 0;
}

/* A host that is revoked or forgotten takes its flow history along. Adds a gap for each one that
 * was removed in the last `wanted_s` seconds. */
static void describe_removed_hosts(const char *instance, json_t *found, json_int_t wanted_s)
{
	_cleanup_json_ json_t *reply = NULL, *seen = json_object();
	const json_t *entry;
	char start[32];
	size_t i;

	history_time(time(NULL) - wanted_s, start);
	/* Without dfwsyncd, all other hosts are named as missing anyway. */
	if (daemon_request(instance, DFWSYNCD, "history-list", json_pack("{s:s}", "kind", "host"),
			   &reply) < 0)
		return;
	json_array_foreach (json_object_get(reply, "result"), i, entry) {
		const json_t *record = json_object_get(entry, "content");
		const char *id = json_text_or(entry, "key", "");
		const char *at = json_text_or(entry, "at", "");
		json_t *host;

		if (!record || row_has(record, "state", "admitted") || json_object_get(seen, id))
			continue;
		json_object_set_new(seen, id, json_true());
		if (strcmp(at, start) < 0)
			continue;
		host = json_pack("{s:s, s:n, s:[]}", "host", json_text_or(record, "name", "?"),
				 "since", "gaps");
		add_gap(host, json_object_get(found, "notes"),
			json_pack("{s:s, s:s, s:s}", "reason", "removed", "since", start, "until",
				  at),
			json_sprintf("its flows are missing: it was removed from the cluster at %s",
				     at));
		json_array_append_new(json_object_get(found, "hosts"), host);
	}
}

/* ---- Asking ---------------------------------------------------------------------------------- */

/* Returns 0, or -EINVAL by fail() for a wrong value. */
static int check_history_arguments(const json_t *arguments)
{
	const char *sum_by = json_text_or(arguments, "sum_by", ""),
		   *addr = json_text(arguments, "addr");
	const json_t *end;
	struct dfw_addr address;
	uint32_t bits;
	size_t i;

	if (!is_one_of(arguments, "sum_by", "|vport|tag|group|") &&
	    (strncmp(sum_by, "tag:", 4) != 0 || !sum_by[4]))
		return fail(-EINVAL, "\"%s\" is not one of vport, tag, tag:KEY and group", sum_by);
	if (!is_one_of(arguments, "outside", "|address|named|group|"))
		return fail(-EINVAL, "the outside is summed by address, named or group");
	if (!is_one_of(arguments, "verdict", "|allowed|denied|monitored|"))
		return fail(-EINVAL, "a verdict is allowed, denied or monitored");
	if (addr && prefix_parse(addr, &address, &bits) < 0)
		return fail(-EINVAL, "\"%s\" is not an address or a prefix", addr);
	if (json_text(arguments, "proto") && protocol_parse(json_text(arguments, "proto")) < 0)
		return fail(-EINVAL, "\"%s\" is not a protocol", json_text(arguments, "proto"));
	if (json_number(arguments, "ago_ms") < 0 || json_number(arguments, "before_ms") < 0 ||
	    json_number(arguments, "limit") < 0 || (uint64_t)json_number(arguments, "port") > 65535)
		return fail(-EINVAL, "a time, a limit or a port is out of range");
	json_array_foreach (json_object_get(arguments, "ends"), i, end)
		if (!json_is_string(end))
			return fail(-EINVAL, "\"ends\" must be an array of names");
	return 0;
}

int gather_flow_log(const struct dfw_context *context, json_t *arguments, json_int_t least_s,
		    json_t **result)
{
	_cleanup_json_ json_t *given = arguments, *found = NULL;
	const json_int_t ago_ms = json_number(given, "ago_ms");
	int r = check_history_arguments(given)
			?: dfw_run(context, OPERATION(host_flow_log), json_incref(given), &found);

	if (r == 0)
		r = drop_foreign_rows(context->instance, found)
			    ?: describe_coverage(found, json_object_get(context->reply, "missing"),
						 ago_ms ? ago_ms / 1000 : least_s);
	if (r == 0 && !context->local && !context->host && in_cluster(context->instance))
		describe_removed_hosts(context->instance, found,
				       ago_ms ? ago_ms / 1000 : USUAL_RETENTION_S);
	*result = r == 0 ? TAKE_PTR(found) : NULL;
	return r;
}

/* ---- Both ends of a connection --------------------------------------------------------------- */

/* Returns a text that is the same for the rows of both ends. Their networks may differ within an
 * address space. */
static char *path_of_row(const json_t *row)
{
	const char *network = json_text_or(row, "network", POLICY_DEFAULT_NETWORK);
	_cleanup_json_ json_t *parts = json_pack(
		"[s%, O, O?, O?]", network, strcspn(network, "/"), json_object_get(row, "proto"),
		json_object_get(row, "dport"), json_object_get(row, "icmp_type"));

	for (int i = 0; i < 2; i++) {
		const json_t *end = json_object_get(row, i ? "to" : "from");

		json_array_append_new(parts, json_sprintf("%s %d%d %s", json_text(end, "kind"),
							  !json_object_get(end, "inside"),
							  !json_object_get(end, "gone"),
							  json_text(end, "name")));
	}
	return json_array_size(parts) == 6 ? json_dumps(parts, JSON_COMPACT) : NULL;
}

/* Adds row[key] to sum[name], without an overflow. */
static void add_row_count(json_t *sum, const char *name, const json_t *row, const char *key)
{
	json_int_t total;

	if (__builtin_add_overflow(json_number(sum, name), json_number(row, key), &total))
		total = INT64_MAX;
	json_object_set_new(sum, name, json_integer(total));
}

/* Appends a string that the list lacks, up to the size `most`. */
static void add_unique_text(json_t *list, json_t *text, size_t most)
{
	bool is_new = json_string_length(text) && json_array_size(list) < most;
	const json_t *known;
	size_t i;

	json_array_foreach (list, i, known)
		is_new &= !json_equal(known, text);
	if (is_new)
		json_array_append(list, text);
}

/* Once a host has seen an answer, only such hosts vouch for the joint row. */
static void add_reporter(json_t *joint, const json_t *row)
{
	const bool answered = json_is_true(json_object_get(row, "answered")),
		   before = json_is_true(json_object_get(joint, "answered"));

	if (answered > before)
		json_object_set_new(joint, "answered", json_true());
	if (answered < before || !json_string_length(json_object_get(row, "host")))
		return;
	if (answered > before || !json_object_get(joint, "reported_by"))
		json_object_set_new(joint, "reported_by", json_array());
	add_unique_text(json_object_get(joint, "reported_by"), json_object_get(row, "host"),
			MAX_HOSTS);
}

/* Adds a host's row to the joint one. "flows" and "bytes" get the counts of the destinations, and
 * two more members those of the sources. Only one end can deny a packet, so those are added. */
static void add_to_joint_row(json_t *joint, const json_t *row)
{
	static const char *const copied[] = {"from", "to", "proto", "dport", "icmp_type", "after"};
	const bool in = row_has(row, "side", "in"), adds = in || row_has(row, "verdict", "denied");
	json_t *rule;
	size_t k;

	if (!json_object_size(joint)) {
		for (size_t i = 0; i < ARRAY_SIZE(copied); i++)
			json_object_set(joint, copied[i], json_object_get(row, copied[i]));
		json_object_update_new(joint,
				       json_pack("{s:s, s:b, s:I, s:[]}", "verdict",
						 json_text(row, "verdict"), "answered", false,
						 "first", json_number(row, "first"), "rules"));
	}
	if (json_text(row, "address") && json_number(row, "last") >= json_number(joint, "last"))
		json_object_set(joint, "address", json_object_get(row, "address"));
	if (json_text(row, "network") && (in || !json_text(joint, "network")))
		json_object_set(joint, "network", json_object_get(row, "network"));
	if (row_has(row, "verdict", "monitored"))
		json_object_set(joint, "verdict", json_object_get(row, "verdict"));
	add_reporter(joint, row);
	if (json_number(row, "first") < json_number(joint, "first"))
		json_object_set(joint, "first", json_object_get(row, "first"));
	if (json_number(row, "last") > json_number(joint, "last"))
		json_object_set(joint, "last", json_object_get(row, "last"));
	add_row_count(joint, adds ? "flows" : "sent flows", row, "flows");
	add_row_count(joint, adds ? "bytes" : "sent bytes", row, "bytes");
	json_array_foreach (json_object_get(row, "rules"), k, rule)
		add_unique_text(json_object_get(joint, "rules"), rule, MAX_RULES);
}

/* Both ends have counted the same connections. The larger count has missed fewer. */
static void finish_joint_row(struct naming *naming, json_t *row)
{
	static const char *const counts[][2] = {{"flows", "sent flows"}, {"bytes", "sent bytes"}};
	const char *service =
		naming_port(naming, json_text(row, "proto"), json_number(row, "dport"));
	char text[32];

	for (int i = 0; i < 2; i++) {
		const json_int_t got = json_number(row, counts[i][0]),
				 sent = json_number(row, counts[i][1]);
		const char *time = i ? "last" : "first";

		json_object_set_new(row, counts[i][0], json_integer(got > sent ? got : sent));
		json_object_del(row, counts[i][1]);
		json_object_set_new(row, time,
				    json_string(time_text((uint32_t)json_number(row, time), text)));
	}
	if (service)
		json_object_set_new(row, "service", json_string(service));
}

struct ordered_row {
	json_t *row;
	json_int_t flows;
	const char *key;
};

/* Orders by flows, the most first. */
static int compare_ordered_rows(const void *a, const void *b)
{
	const struct ordered_row *x = a, *y = b;

	return (x->flows < y->flows) - (x->flows > y->flows) ?: strcmp(x->key, y->key);
}

/* Returns the joint rows by a key. A first packet that has left its vport unanswered counts at its
 * destination, if that has seen any: there it may have been denied. */
static json_t *joint_rows_of(const json_t *rows)
{
	_cleanup_json_ json_t *joint = json_object(), *arrived = json_object();
	const json_t *row;
	size_t i;

	for (int in = 1; in >= 0; in--)
		json_array_foreach (rows, i, row) {
			const bool denied = row_has(row, "verdict", "denied");
			_cleanup_free_ char *path = NULL, *key = NULL;

			if (row_has(row, "side", "in") != in)
				continue;
			path = path_of_row(row);
			if (!path || (in && json_object_set_new(arrived, path, json_true()) < 0))
				return NULL;
			if (!in && !denied && !json_is_true(json_object_get(row, "answered")) &&
			    json_object_get(arrived, path))
				continue;
			if (asprintf(&key, "%s%d", path, denied) < 0) {
				key = NULL;
				return NULL;
			}
			if (!json_object_get(joint, key) &&
			    json_object_set_new(joint, key, json_object()) < 0)
				return NULL;
			add_to_joint_row(json_object_get(joint, key), row);
		}
	return TAKE_PTR(joint);
}

json_t *join_flow_log(const char *instance, const json_t *rows, const char *verdict, size_t limit,
		      json_int_t *more)
{
	_cleanup_naming_ struct naming naming = {.instance = instance};
	_cleanup_json_ json_t *joint = joint_rows_of(rows);
	_cleanup_free_ struct ordered_row *order =
		calloc(json_object_size(joint) + 1, sizeof(*order));
	json_t *row, *list = joint && order ? json_array() : NULL;
	const char *key;
	size_t nr = 0;

	if (!list)
		return NULL;
	json_object_foreach (joint, key, row) {
		if (verdict && !row_has(row, "verdict", verdict))
			continue;
		finish_joint_row(&naming, row);
		order[nr++] = (struct ordered_row){row, json_number(row, "flows"), key};
	}
	qsort(order, nr, sizeof(*order), compare_ordered_rows);
	for (size_t i = 0; i < nr; i++)
		*more += i >= limit || json_array_append(list, order[i].row) < 0;
	return list;
}

/* ---- The operations -------------------------------------------------------------------------- */

int read_flow_log(const struct dfw_context *context, const json_t *arguments, json_int_t least_s,
		  json_t **result)
{
	_cleanup_json_ json_t *found = NULL, *rows = NULL;
	json_int_t more;
	int r = gather_flow_log(context, json_copy((json_t *)arguments), least_s, &found);

	if (r < 0)
		return r;
	more = json_number(found, "more");
	rows = join_flow_log(context->instance, json_object_get(found, "rows"),
			     json_text(arguments, "verdict"),
			     (size_t)json_number(arguments, "limit") ?: USUAL_ROWS, &more);
	r = json_object_update_new(
		found, json_pack("{s:O, s:I, s:b}", "rows", rows, "more", more, "complete",
				 !more && !json_array_size(json_object_get(found, "notes"))));
	*result = r == 0 ? TAKE_PTR(found) : NULL;
	return r < 0 ? -ENOMEM : 0;
}

/* Runs flow-history. */
static int list_flow_history(const struct dfw_context *context, const json_t *arguments,
			     json_t **result)
{
	return read_flow_log(context, arguments, 0, result);
}

/* The last one is only for the hosts. */
static const struct field flow_history_arguments[] = {
	FLOW_LOG_ARGUMENTS,
	{"outside", IS_STRING,
	 "how ends outside are summed. \"address\": by host name, or else address; \"named\": by "
	 "the policy's first group, or else likewise; \"group\": like \"named\", but all addresses "
	 "are one end"},
	{"tag", IS_STRING, "only with a vport at either end that has this tag: K=V"},
	{"addr", IS_STRING, "only with this address or prefix at either end"},
	{"proto", IS_STRING, "only this IP protocol: a name or a number"},
	{"port", IS_INTEGER, "only to this port"},
	{"verdict", IS_STRING, "only \"allowed\", \"denied\" or \"monitored\""},
	{"limit", IS_INTEGER, "at most so many rows (10000)"},
	{"samples", IS_BOOLEAN, "only the traffic that a replay judges, each row with a packet"},
};

static const struct field flow_history_fields[] = {
	{"rows", IS_ARRAY, "a row for each pair of ends, service and verdict, most flows first"},
	{"rows[].from", IS_OBJECT, "the end that began"},
	{"rows[].from.kind", IS_STRING, "vport, tag, group, name (a host's), address or outside"},
	{"rows[].from.name", IS_STRING, "its name; for a tag, the value; \"(many)\" in a flood"},
	{"rows[].from.inside", IS_BOOLEAN, "only if it stands for vports"},
	{"rows[].from.gone", IS_BOOLEAN, "only for a vport that was deleted"},
	{"rows[].from.host", IS_STRING, "a vport's present host, in a cluster"},
	{"rows[].from.vports", IS_INTEGER, "for a tag: number of vports that have it now"},
	{"rows[].to", IS_OBJECT, "the other end, likewise"},
	{"rows[].network", IS_STRING, "the network, if the vport has one"},
	{"rows[].proto", IS_STRING, "protocol"},
	{"rows[].address", IS_STRING, "if an end is a host name: its address in a recent flow"},
	{"rows[].dport", IS_INTEGER, "destination port; missing for the many ports of a scan"},
	{"rows[].icmp_type", IS_INTEGER, "for ICMP, in place of dport"},
	{"rows[].service", IS_STRING, "the service that has this port"},
	{"rows[].verdict", IS_STRING,
	 "\"allowed\", \"denied\", or \"monitored\": only monitor mode has let some pass"},
	{"rows[].answered", IS_BOOLEAN, "true: the other end has answered at least once"},
	{"rows[].flows", IS_INTEGER,
	 "flows that began, one between two vports once; if denied, first packets"},
	{"rows[].bytes", IS_INTEGER, "IP bytes of both directions"},
	{"rows[].first", IS_STRING, "time of the first packet, RFC 3339, UTC"},
	{"rows[].last", IS_STRING, "time of the last packet"},
	{"rows[].rules", IS_ARRAY, "names of up to 8 rules that have decided, at both ends"},
	{"rows[].reported_by", IS_ARRAY,
	 "in a cluster: up to 8 hosts that report the row; if it is answered, those that say so"},
	{"sum_by", IS_STRING, "how the vports are summed, with the key that was chosen"},
	{"keys", IS_ARRAY, "if a key was chosen: the keys of all tags, the most useful first"},
	{"more", IS_INTEGER, "number of rows that are left out"},
	COVERAGE_FIELDS(""),
};

/* A vport's history stays on the hosts that it has left, so all hosts are asked. */
const struct operation operation_host_flow_log = {
	.name = "host-flow-log",
	ARGUMENTS(flow_history_arguments),
	.costly = true,
	.route = ROUTE_ALL,
	.asker = ANY_HOST,
	.runner = IN_DFWD,
	.patience_ms = PATIENCE_MS,
	.merge = merge_history_answers,
};

static const struct field first_hosts_arguments[] = {{"vports", IS_OBJECT, "their names as keys"}};

/* The result has an object for each of these vports that exists. Its key is the vport's host, ""
 * for this one, or "*" if the vport has ever moved. */
const struct operation operation_first_hosts = {
	.name = "first-hosts",
	ARGUMENTS(first_hosts_arguments),
	.runner = IN_DFWD,
};

const struct operation operation_flow_history = {
	.name = "flow-history",
	.help = "past and present traffic of all hosts, summed by ends and service",
	.arguments = flow_history_arguments,
	.nr_arguments = ARRAY_SIZE(flow_history_arguments) - 1,
	RESULT(flow_history_fields),
	.run = list_flow_history,
};
