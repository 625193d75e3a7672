// SPDX-License-Identifier: GPL-2.0
/* Judges the facts that the daemons tell. */
#include <limits.h>
#include <stdarg.h>
#include <sys/stat.h>

#include "api/control/request.h"
#include "api/model/bundle.h"
#include "api/pins/view.h"
#include "instance.h"
#include "preflight.h"
#include "problems.h"

#define DAY_S		   86400
#define EXPIRES_SOON_S	   (60 * DAY_S)
#define API_EXPIRES_SOON_S (14 * DAY_S) /* later than ACME clients renew */
#define LAGS_AFTER_MS	   15000
#define REPORTED_MAX	   100 /* problems of one kind in the report for another host */

#define PROBLEM_KIND(id, ...) [PROBLEM_##id] = {__VA_ARGS__},
const struct problem_kind problem_kinds[NR_PROBLEMS] = {PROBLEMS(PROBLEM_KIND)};

void add_problem(struct findings at, enum problem problem, const char *format, ...)
{
	const struct problem_kind *kind = &problem_kinds[problem];
	va_list arguments;
	char text[1024];

	va_start(arguments, format);
	vsnprintf(text, sizeof(text), format, arguments);
	va_end(arguments);
	for (char *end = text; (end = strchr(end, '\n'));)
		*end = ' ';
	json_array_append_new(at.list,
			      json_pack("{s:s, s:s, s:s?, s:s?, s:o, s:s}", "name", kind->name,
					"severity", kind->is_error ? "error" : "warning", "host",
					at.host, "subject", at.subject, "text",
					json_string(text) ?: json_string(kind->name), "advice",
					kind->advice));
}

/* Returns NR_PROBLEMS for an unknown name. */
static enum problem kind_of(const json_t *problem)
{
	const char *name = json_text_or(problem, "name", "");
	enum problem kind = 0;

	while (kind < NR_PROBLEMS && strcmp(problem_kinds[kind].name, name) != 0)
		kind++;
	return kind;
}

static bool is_on_host(const json_t *problem, const char *host)
{
	return strcmp(json_text_or(problem, "host", ""), host ? host : "") == 0;
}

bool problems_have(const json_t *list, enum problem kind, const char *host)
{
	const json_t *problem;
	size_t i;

	json_array_foreach (list, i, problem)
		if (is_on_host(problem, host) && kind_of(problem) == kind)
			return true;
	return false;
}

/* Returns the place of the vport or device that the member `key` names. */
static struct findings about(struct findings at, const json_t *object, const char *key)
{
	at.subject = json_text_or(object, key, "?");
	return at;
}

/* ---- A host ---------------------------------------------------------------------------------- */

json_t *secrets_readable(const char *instance)
{
	static const char *const secrets[] = {"cluster/host.key", "ca/ca.key"};
	json_t *list = json_array();
	char path[PATH_MAX];
	struct stat file;

	for (size_t i = 0; i < ARRAY_SIZE(secrets); i++)
		if (stat(state_path(instance, secrets[i], path), &file) == 0 &&
		    file.st_mode & (S_IRGRP | S_IROTH))
			json_array_append_new(
				list,
				json_sprintf("the mode of %s lets other users read it", path));
	return list;
}

/* `followers` is that member of a status, or NULL. */
static void judge_followers(struct findings at, const json_t *followers)
{
	const json_t *follower, *warning;
	size_t i, k;

	json_array_foreach (followers, i, follower) {
		const json_int_t lag_ms = json_number(follower, "lag_ms");

		at.subject = json_text_or(follower, "name", "?");
		if (!json_is_true(json_object_get(follower, "running")))
			add_problem(at, PROBLEM_FOLLOWER_DOWN,
				    "its follower has not run for %lld s, so changes do not arrive",
				    lag_ms / 1000);
		else if (lag_ms >= LAGS_AFTER_MS || json_is_true(json_object_get(follower, "away")))
			add_problem(at, PROBLEM_FOLLOWER_LAG, "its follower is %lld s behind: %s",
				    lag_ms / 1000, json_text_or(follower, "why", "?"));
		json_array_foreach (json_object_get(follower, "warnings"), k, warning)
			add_problem(at, PROBLEM_FOLLOWER_WARNING, "%s: %s",
				    json_text_or(warning, "object", "?"),
				    json_text_or(warning, "text", "?"));
	}
}

/* `expires` is in seconds since 1970, or 0 if dfw-api does not run. */
static void judge_api_certificate(struct findings at, json_int_t expires)
{
	const json_int_t now = time(NULL);
	char text[32];

	if (expires && expires <= now)
		add_problem(at, PROBLEM_API_EXPIRED, "the certificate of its API has expired");
	else if (expires && expires < now + API_EXPIRES_SOON_S)
		add_problem(at, PROBLEM_API_EXPIRES, "the certificate of its API expires at %s",
			    time_text(expires, text));
}

void judge_devices(struct findings at, const json_t *status)
{
	const json_t *one, *history = json_object_get(status, "flow_log");
	size_t i;

	if (json_text(status, "not_realised"))
		add_problem(at, PROBLEM_NOT_REALISED, "its kernel lacks the wanted state: %s",
			    json_text(status, "not_realised"));
	if (json_is_true(json_object_get(status, "offload_unchecked")))
		add_problem(at, PROBLEM_OFFLOAD_UNCHECKED,
			    "its kernel hides offload metadata, so a guest can evade some rules");
	if (json_text(history, "error"))
		add_problem(at, PROBLEM_FLOW_LOG,
			    "its flow log is not kept, and has lost %lld flows: %s",
			    json_number(json_object_get(history, "losses"), "unwritten"),
			    json_text(history, "error"));
	else if (json_text(history, "damaged"))
		add_problem(at, PROBLEM_FLOW_LOG,
			    "its flow log was damaged, and has begun anew; the old one is %s",
			    json_text(history, "damaged"));
	json_array_foreach (json_object_get(status, "open"), i, one)
		add_problem(about(at, one, "vport"), PROBLEM_VPORT_OPEN, "%s",
			    json_text_or(one, "why", "?"));
	json_array_foreach (json_object_get(status, "blocked_vports"), i, one)
		add_problem(about(at, one, "vport"), PROBLEM_VPORT_BLOCKED,
			    "it drops everything: dfwd is not attached to %s",
			    json_text_or(one, "dev", "?"));
	json_array_foreach (json_object_get(status, "held"), i, one)
		add_problem(about(at, one, "vport"), PROBLEM_VPORT_BLOCKED,
			    "it denies everything: %s", json_text_or(one, "why", "?"));
	json_array_foreach (json_object_get(status, "monitoring"), i, one)
		add_problem((struct findings){at.list, at.host, json_string_value(one) ?: "?"},
			    PROBLEM_VPORT_MONITORING, "it is in monitor mode, and drops nothing");
	json_array_foreach (json_object_get(status, "blocked_hosts"), i, one)
		add_problem(at, PROBLEM_HOST_BLOCKED, "host %s at %s is blocked by `block %s`",
			    json_text_or(one, "name", "?"), json_text_or(one, "address", "?"),
			    json_text_or(one, "block", "?"));
	json_array_foreach (json_object_get(status, "rule_gaps"), i, one)
		add_problem(about(at, one, "vport"), PROBLEM_RULE_GAP, "%s",
			    json_text_or(one, "text", "?"));
	json_array_foreach (json_object_get(status, "unguarded"), i, one)
		if (!json_is_true(json_object_get(one, "blocked")))
			add_problem(about(at, one, "device"), PROBLEM_UNGUARDED,
				    "it has no vport: nothing is enforced there");
	json_array_foreach (json_object_get(status, "guards"), i, one)
		if (json_text(one, "fault"))
			add_problem(about(at, one, "name"), PROBLEM_GUARD, "%s",
				    json_text(one, "fault"));
	judge_followers(at, json_object_get(status, "followers"));
	judge_drift(at, status);
	judge_api_certificate(at, json_number(status, "api_certificate_expires"));
}

/* `host` may have "free_bytes" and "secrets". */
static void judge_disk(struct findings at, const json_t *host)
{
	const json_t *secret;
	size_t i;

	if (json_object_get(host, "free_bytes") &&
	    json_number(host, "free_bytes") < DISK_FULL_BYTES)
		add_problem(at, PROBLEM_DISK_FULL,
			    "its disk is full or read-only, so it can save no policy and no vport");
	json_array_foreach (json_object_get(host, "secrets"), i, secret)
		add_problem(at, PROBLEM_SECRET, "%s", json_string_value(secret) ?: "?");
}

/* ---- The cluster ----------------------------------------------------------------------------- */

/* Judges a host's certificate, and whether it has a clone. */
static void judge_identity(struct findings at, const json_t *host)
{
	const json_t *certificate = json_object_get(host, "certificate");
	const json_int_t expires = json_number(certificate, "expires"), now = time(NULL);
	char text[32];

	if (json_text(host, "clone"))
		add_problem(at, PROBLEM_CLONE, "a second machine, at %s, has its identity",
			    json_text(host, "clone"));
	if (json_is_true(json_object_get(certificate, "expired")) || (expires && expires <= now))
		add_problem(at, PROBLEM_CERTIFICATE_EXPIRED,
			    "its certificate has expired, and needs `dfwctl cluster renew %s`",
			    at.host);
	else if (expires && expires < now + EXPIRES_SOON_S)
		add_problem(at, PROBLEM_CERTIFICATE_EXPIRES, "its certificate expires at %s",
			    time_text(expires, text));
}

/* Judges a host that is not known to be down. */
static void judge_living_host(struct findings at, const json_t *host)
{
	const json_int_t offset_ms = json_number(host, "clock_offset_ms");
	const json_int_t behind = json_number(host, "behind");
	const bool self = json_is_true(json_object_get(host, "self"));
	const char *error = json_text(host, "error");

	if (json_is_false(json_object_get(host, "dfwd")) && !self)
		add_problem(at, PROBLEM_DFWD_DOWN,
			    "its dfwd does not run, so it follows no change");
	if (json_is_true(json_object_get(host, "dfwd_silent")) && !self)
		add_problem(at, PROBLEM_DFWD_SILENT,
			    "its dfwd does not answer, so it follows no change");
	if (behind)
		add_problem(at, PROBLEM_LAG, "it enforces another policy than the cluster's%s%s",
			    error ? ": " : "", error ?: "");
	else if (json_is_true(json_object_get(host, "history_lags")))
		add_problem(at, PROBLEM_LAG, "it lacks decisions of the cluster, such as blocks");
	else if (error && json_object_get(host, "version"))
		add_problem(at, PROBLEM_LAG, "it cannot follow the cluster: %s", error);
	if (!json_object_get(host, "version"))
		add_problem(at, PROBLEM_HOST_SILENT,
			    "its dfwsyncd does not answer, so its state is unknown");
	if (llabs(offset_ms) > CLOCK_DIFFERS_MS)
		add_problem(at, PROBLEM_CLOCK, "its clock is %lld s %s the other hosts'",
			    (llabs(offset_ms) + 500) / 1000, offset_ms > 0 ? "ahead of" : "behind");
	if (!self)
		judge_disk(at, host);
}

/* Judges the "hosts" of cluster-status. */
static void judge_hosts(json_t *list, const json_t *hosts)
{
	size_t i, members = 0, operators = 0;
	const json_t *host;
	bool known = true;

	json_array_foreach (hosts, i, host) {
		const struct findings at = {list, json_text_or(host, "host", "?"), NULL};
		const json_t *certificate = json_object_get(host, "certificate");
		const char *state = json_text_or(host, "state", "");

		if (strcmp(state, "left") == 0 || json_is_true(json_object_get(host, "revoked")))
			continue;
		members++;
		operators += json_is_true(json_object_get(certificate, "operator"));
		known &= json_is_object(certificate);
		judge_identity(at, host);
		if (strcmp(state, "dead") == 0)
			add_problem(
				at, PROBLEM_HOST_DOWN,
				"it is down or cut off, and follows no change%s",
				json_is_true(json_object_get(host, "writer"))
					? "; it writes the policy, see `dfwctl cluster takeover`"
					: "");
		else
			judge_living_host(at, host);
	}
	if (known && members > 1 && operators < 2)
		add_problem(
			(struct findings){.list = list}, PROBLEM_ONE_OPERATOR,
			"only one host is an operator: without it nobody can change the policy");
}

/* A host is not told why others refuse it, and the CA may have declared its certificate expired. */
static void judge_isolation(struct findings here, const json_t *hosts)
{
	const json_t *host;
	size_t i, down = 0;

	json_array_foreach (hosts, i, host) {
		const char *state = json_text_or(host, "state", "");

		if (json_is_true(json_object_get(host, "self")) ||
		    json_is_true(json_object_get(host, "revoked")) || strcmp(state, "left") == 0)
			continue;
		if (strcmp(state, "dead") != 0)
			return;
		down++;
	}
	if (down)
		add_problem(here, PROBLEM_ISOLATED,
			    "it reaches no other host; if they run, it is cut off, or its "
			    "certificate has "
			    "expired (`dfwctl cluster renew %s`) or was revoked",
			    here.host);
}

/* Judges the result of cluster-status, which may be NULL. */
static void judge_cluster(struct findings here, const json_t *cluster)
{
	const struct findings at = {.list = here.list};
	const json_t *etcd = json_object_get(cluster, "etcd"), *one;
	size_t i;

	judge_hosts(at.list, json_object_get(cluster, "hosts"));
	judge_isolation(here, json_object_get(cluster, "hosts"));
	if (json_number(cluster, "void_tokens"))
		add_problem(at, PROBLEM_VOID_TOKENS,
			    "tokens are void, since the host that added them was revoked or "
			    "forgotten: %lld",
			    json_number(cluster, "void_tokens"));
	if (json_text(cluster, "clone_of"))
		add_problem(here, PROBLEM_CLONE, "it is a clone of the machine at %s",
			    json_text(cluster, "clone_of"));
	if (json_is_false(json_object_get(etcd, "reachable")))
		add_problem(here, PROBLEM_ETCD,
			    "etcd does not answer, so the policy cannot change: %s",
			    json_text_or(etcd, "error", "?"));
	json_array_foreach (json_object_get(cluster, "forks"), i, one)
		add_problem(
			at, PROBLEM_FORK,
			"two hosts have written a policy at once; that of %s on host %s has lost",
			json_text_or(one, "who", "somebody"), json_text_or(one, "host", "?"));
	json_array_foreach (json_object_get(cluster, "duplicates"), i, one)
		add_problem(
			at, PROBLEM_DUPLICATE, "the VM of vport %s runs on the hosts %s and %s",
			json_text_or(one, "vport", "?"),
			json_string_value(json_array_get(json_object_get(one, "hosts"), 0)) ?: "?",
			json_string_value(json_array_get(json_object_get(one, "hosts"), 1)) ?: "?");
	if (json_number(cluster, "conflicts"))
		add_problem(at, PROBLEM_CONFLICT,
			    "vports claim the name or an address of another one: %lld",
			    json_number(cluster, "conflicts"));
	if (json_number(cluster, "oversized_vports"))
		add_problem(here, PROBLEM_OVERSIZED,
			    "vports have more tags or addresses than other hosts can be told, so "
			    "rules there may miss them: %lld",
			    json_number(cluster, "oversized_vports"));
	if (json_number(cluster, "lost_vports"))
		add_problem(at, PROBLEM_LOST_VPORTS,
			    "vports of hosts that are down are still in their groups: %lld",
			    json_number(cluster, "lost_vports"));
}

/* ---- The reports of other hosts -------------------------------------------------------------- */

static void add_reported(json_t *report, enum problem kind, const char *subject, const char *text)
{
	json_array_append_new(report,
			      json_pack("{s:s, s:s?, s:s}", "name", problem_kinds[kind].name,
					"subject", subject, "text", text));
}

json_t *problems_report(const json_t *problems, bool warnings)
{
	size_t i, counts[NR_PROBLEMS] = {};
	json_t *report = json_array();
	const json_t *problem;
	char text[64];

	json_array_foreach (problems, i, problem) {
		const enum problem kind = kind_of(problem);

		if (kind == NR_PROBLEMS || (!warnings && !problem_kinds[kind].is_error))
			continue;
		if (++counts[kind] <= REPORTED_MAX)
			add_reported(report, kind, json_text(problem, "subject"),
				     json_text(problem, "text"));
	}
	for (enum problem kind = 0; kind < NR_PROBLEMS; kind++) {
		if (counts[kind] <= REPORTED_MAX)
			continue;
		snprintf(text, sizeof(text), "`dfwctl doctor` there lists %zu more",
			 counts[kind] - REPORTED_MAX);
		add_reported(report, kind, NULL, text);
	}
	return json_pack("{s:o}", "problems", report);
}

/* A host can report only about itself, and chooses neither severity nor advice. A kind that only a
 * newer release knows counts as an error. */
static void take_report(struct findings at, const json_t *report)
{
	size_t i, counts[NR_PROBLEMS] = {};
	const json_t *problem;

	json_array_foreach (json_object_get(report, "problems"), i, problem) {
		enum problem kind = kind_of(problem);

		if (kind == NR_PROBLEMS)
			kind = PROBLEM_UNCHECKED;
		at.subject = json_text(problem, "subject");
		if (counts[kind]++ <= REPORTED_MAX)
			add_problem(at, kind, "%s", json_text_or(problem, "text", "?"));
	}
}

/* A host without a report is an error. `entry` has the reason, as "status" and "error". */
static void judge_missing_report(struct findings at, const json_t *entry)
{
	static const enum problem causes[] = {PROBLEM_HOST_DOWN, PROBLEM_HOST_SILENT,
					      PROBLEM_DFWD_DOWN, PROBLEM_DFWD_SILENT};

	for (size_t i = 0; i < ARRAY_SIZE(causes); i++)
		if (problems_have(at.list, causes[i], at.host))
			return;
	if (json_number(entry, "status") == -ETIMEDOUT)
		add_problem(at, PROBLEM_DFWD_SILENT,
			    "its dfwd does not answer, so it follows no change");
	else
		add_problem(at, PROBLEM_UNCHECKED, "the state of its kernel is unknown: %s",
			    json_text_or(entry, "error", "?"));
}

/* Adds the problems of the cluster and of the other hosts. Returns as dfw_run(). */
static int ask_cluster(const struct dfw_context *context, struct findings here, bool warnings)
{
	_cleanup_json_ json_t *cluster = NULL, *reports = NULL;
	const json_t *entry;
	size_t i;
	int r = dfw_run(context, OPERATION(cluster_status), NULL, &cluster);

	if (r < 0)
		return r;
	judge_cluster(here, cluster);
	r = daemon_call(context, DFWSYNCD, "ask",
			json_pack("{s:s, s:{s:b}}", "command", "host-problems", "arguments",
				  "warnings", warnings),
			&reports);
	json_array_foreach (json_object_get(reports, "answers"), i, entry) {
		const struct findings at = {here.list, json_text_or(entry, "host", "?"), NULL};

		if (json_object_get(entry, "answer"))
			take_report(at, json_object_get(entry, "answer"));
		else
			judge_missing_report(at, entry);
	}
	return r;
}

/* ---- All problems ---------------------------------------------------------------------------- */

/* `error` is the result of a request to this host's dfwsyncd. */
static void judge_dfwsyncd(struct findings here, int error)
{
	const char *why = failure_text(error);
	enum problem kind = PROBLEM_DFWSYNCD_DOWN;

	if (error == -ETIMEDOUT || error == -ENOTCONN) {
		kind = PROBLEM_DFWSYNCD_SILENT;
		why = "its dfwsyncd does not answer";
	} else if (error == -EIO) {
		kind = PROBLEM_NOT_JOINED;
	}
	add_problem(here, kind,
		    "%s, so this host gets no policies, vports or flows from the cluster", why);
}

json_t *problems_find(const char *instance, const json_t *status, enum problem_scope scope)
{
	_cleanup_json_ json_t *reply = json_object();
	_cleanup_json_ json_t *own =
		json_pack("{s:O*, s:o*}", "free_bytes", json_object_get(status, "free_bytes"),
			  "secrets", secrets_readable(instance));
	const struct dfw_context context = {.instance = instance, .reply = reply};
	_cleanup_free_ char *name = own_host_name(instance);
	const struct findings here = {json_array(), name, NULL};
	const long hurry_ms = daemon_hurry_ms;
	int r = 0;

	judge_devices(here, status);
	judge_disk(here, own);
	daemon_hurry_ms = STATUS_TIMEOUT_MS;
	if (name && daemon_running(instance, DFWSYNCD) == 0)
		r = daemon_fail(&context, DFWSYNCD, -ECONNREFUSED);
	else if (name && scope != PROBLEMS_OF_HOST)
		r = ask_cluster(&context, here, scope == PROBLEMS_OF_ALL);
	daemon_hurry_ms = hurry_ms;
	if (r < 0)
		judge_dfwsyncd(here, r);
	json_sort_by(here.list, "host");
	json_sort_by(here.list, "name");
	json_sort_by(here.list, "severity");
	return here.list;
}

/* ---- The slower checks ----------------------------------------------------------------------- */

void judge_drift(struct findings at, const json_t *host)
{
	const json_t *one, *drifted = json_object_get(host, "drifted");
	_cleanup_json_ json_t *listed = json_object();
	size_t i;

	if (!json_array_size(drifted))
		return;
	json_array_foreach (at.list, i, one)
		if (is_on_host(one, at.host) &&
		    (kind_of(one) == PROBLEM_VPORT_OPEN || kind_of(one) == PROBLEM_DRIFT))
			json_object_set_new(listed, json_text_or(one, "subject", ""), json_true());
	json_array_foreach (drifted, i, one)
		if (!json_object_get(listed, json_text_or(one, "vport", "?")))
			add_problem(about(at, one, "vport"), PROBLEM_DRIFT, "%s",
				    json_text_or(one, "what", "?"));
}

void judge_uplink(struct findings at, const json_t *uplink)
{
	const json_t *one;
	const char *vport;

	if (json_text(uplink, "why") &&
	    strcmp(json_text_or(uplink, "obstacle", ""), obstacle_name(DFW_OBSTACLE_OFF)) != 0)
		add_problem(about(at, uplink, "name"), PROBLEM_FAST_PATH, "no fast path: %s",
			    json_text(uplink, "why"));
	json_object_foreach (json_object_get(uplink, "excluded"), vport, one)
		add_problem((struct findings){at.list, at.host, vport}, PROBLEM_FAST_PATH,
			    "no fast path: %s", json_text_or(one, "why", "?"));
}
