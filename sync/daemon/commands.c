// SPDX-License-Identifier: GPL-2.0
/* Dispatches operations to their handlers in dfwsyncd, and audits those that write. */
#include <errno.h>
#include <string.h>

#include "api/ops/problems.h"
#include "api/ops/vport_view.h"
#include "api/pins/event_text.h"
#include "clock.h"
#include "file.h"
#include "json.h"
#include "log.h"
#include "sync/daemon/commands.h"
#include "sync/daemon/counters.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/forward.h"
#include "sync/daemon/policy_relay.h"
#include "sync/daemon/status.h"
#include "sync/daemon/tokens.h"

/* ---- status ---------------------------------------------------------------------------------- */

/* Returns why this host does not follow the cluster, or NULL. */
static const char *decisions_error(const struct syncd *d)
{
	if (d->recovery.step != RECOVERY_NONE)
		return d->recovery.waits_for;
	if (generations_error(d))
		return generations_error(d);
	if (d->group_changes.error[0])
		return d->group_changes.error;
	if (d->log.error[0])
		return d->log.error;
	return NULL;
}

static int report_host(struct syncd *d, struct control_call *call, struct arena *arena,
		       const struct empty *arguments)
{
	const struct member_health health = {
		.version = DFW_VERSION,
		.starts = d->cluster.incarnation,
		.uptime_ms = d->loop.now_ms - d->started_ms,
		.dfwd = dfwd_connected(d),
		.dfwd_silent = dfwd_is_silent(d),
		.secrets = secrets_readable(d->instance, arena),
		.free_bytes = file_system_free(d->disk.dir),
	};
	const struct member_report report = {
		.health = health,
		.error = decisions_error(d),
		.flipped = d->generations.flipped,
		.flipped_ago_us = generations_flipped_ago_us(d),
		.clock_ms = (int64_t)event_time_us(monotonic_ns()) / 1000,
	};

	(void)arguments;
	control_result(host, call, &report);
	return 0;
}
SYNCD_SERVES(host, report_host);

/* ---- cluster-* ------------------------------------------------------------------------------- */

static int syncd_cluster_reload(struct syncd *d, struct control_call *call, const json_t *arguments)
{
	(void)arguments;
	cluster_reload(d);
	control_done(call, NULL);
	return 0;
}

/* Answered when it is done: cluster_leave keeps the call. */
static int syncd_leave_now(struct syncd *d, struct control_call *call, const json_t *arguments)
{
	(void)arguments;
	return cluster_leave(d, call);
}

/* ---- vport-list ------------------------------------------------------------------------------ */

static int run_cluster_vport_list(struct syncd *d, struct control_call *call,
				  const json_t *arguments)
{
	_cleanup_arena_ struct arena arena = {};
	struct registry_query query;
	json_t *vports;
	int r = cluster_ready(d);

	if (r == 0)
		r = record_decode(registry_query, arguments, &arena, &query);
	if (r < 0)
		return r;
	if (query.host && !cluster_host_find(d, query.host))
		return fail(-EINVAL, "there is no host \"%s\" in the cluster", query.host);
	vports = remote_list(d, &query);
	if (!vports)
		return fail_errno(-ENOMEM, "vport-list");
	control_done(call,
		     json_pack("{s:s, s:o}", "host", d->cluster.config.name, "vports", vports));
	return 0;
}

/* ---- ask ------------------------------------------------------------------------------------- */

#define ASK_MS	     5000
#define ASK_WRITE_MS 25000 /* less than CLIENT_REPLY_MS */

static void on_answers(void *call, json_t *answers)
{
	control_done(call, json_pack("{s:o}", "answers", answers));
}

/* Returns how long another host may take for the operation, which may be NULL. */
static int64_t ask_timeout_ms(const struct operation *operation)
{
	if (!operation)
		return ASK_MS;
	if (operation->writes && operation->route != ROUTE_ALL)
		return ASK_WRITE_MS;
	return operation->timeout_ms ? operation->timeout_ms : ASK_MS;
}

/* The arguments are a request (queries.h), plus the name of the "host" to ask. Without it, all
 * other hosts are asked. Replies {"answers"}, as in query_gather(). */
static int run_ask(struct syncd *d, struct control_call *call, const json_t *arguments)
{
	const char *host = json_text(arguments, "host");
	const struct operation *operation = operation_for_hosts(json_text(arguments, "command"));
	int64_t id = QUERY_OTHERS;
	int r = cluster_ready(d);

	if (r < 0)
		return r;
	if (host)
		id = cluster_host_find(d, host);
	if (host && !id)
		return fail(-EINVAL, "there is no host \"%s\" in the cluster", host);
	r = query_gather(d, id, json_deep_copy(arguments), ask_timeout_ms(operation), on_answers,
			 call);
	if (r < 0)
		return fail_errno(r, "cannot ask the hosts");
	return 0;
}

/* Replies {"host", "lost"}: the owner of "vport"; null for this host, or if there is none. */
static int run_locate(struct syncd *d, struct control_call *call, const json_t *arguments)
{
	const uint32_t host = forward_owner(d, arguments);
	char name[WIRE_TEXT_LEN];
	int r = cluster_ready(d);

	if (r == 0)
		control_done(call, json_pack("{s:s?, s:b}", "host",
					     host ? cluster_host_name(d, host, name) : NULL, "lost",
					     host && remote_host_lost(d, host)));
	return r;
}

/* ---- The table ------------------------------------------------------------------------------- */

typedef int syncd_function(struct syncd *d, struct control_call *call, const json_t *arguments);

/* The function for each of `operations`; NULL: dfwsyncd does not run it. */
static syncd_function *const functions[] = {
#define CALLER(name)   NULL,
#define DFWD	       CALLER
#define DFWSYNCD(name) syncd_##name,
#define EITHER	       DFWSYNCD
#include "api/ops/list.h"
};

/* Runs the n-th of `operations`, which writes, and records it in the audit log. */
static int run_writing(struct syncd *d, struct control_call *call, size_t n, const json_t *request)
{
	struct control_call *audited =
		audit_call(d, call, operation_audit_name(operations[n]), request);
	int r;

	if (!audited)
		return -ENOMEM;
	r = functions[n](d, audited, json_object_get(request, "arguments"));
	if (r < 0)
		control_failed_errno(audited, r);
	return 0;
}

/* Runs the operation of this request. `may_forward`: at the vport's owner, if its row says so. */
static int run_listed(struct syncd *d, struct control_call *call, const json_t *request,
		      bool may_forward)
{
	const char *name = json_text_or(request, "command", "");
	const json_t *arguments = json_object_get(request, "arguments");

	for (size_t i = 0; i < nr_operations; i++) {
		const struct operation *operation = operations[i];
		uint32_t owner = 0;

		if (!functions[i] || strcmp(operation->name, name) != 0)
			continue;
		if (operation_check(operation, arguments) < 0)
			return -EINVAL;
		/* The destination of a migration has a status of its own. */
		if (may_forward && operation->route == ROUTE_OWNER &&
		    !(operation == OPERATION(migrate_status) &&
		      vports_find_name(d, json_text(arguments, "vport"))))
			owner = forward_owner(d, arguments);
		if (owner)
			return forward_command(d, owner, call, request);
		if (operation->writes)
			return run_writing(d, call, i, request);
		return functions[i](d, call, arguments);
	}
	return fail(-EINVAL, "there is no command \"%s\"", name);
}

int syncd_command_run(struct syncd *d, struct control_call *call, const json_t *request)
{
	/* These serve libdfw's routing, and are no operations. */
	static const struct {
		const char *name;
		syncd_function *run;
	} own[] = {
		{"ask", run_ask}, {"locate", run_locate}, {"vport-list", run_cluster_vport_list}};

	/* A request to other hosts names its user. */
	if (strcmp(json_text_or(request, "command", ""), "ask") == 0)
		json_object_set(json_object_get(request, "arguments"), "by",
				json_object_get(request, "by"));
	for (size_t i = 0; i < ARRAY_SIZE(own); i++)
		if (strcmp(own[i].name, json_text_or(request, "command", "")) == 0)
			return own[i].run(d, call, json_object_get(request, "arguments"));
	return run_listed(d, call, request, true);
}

int command_run_here(struct syncd *d, struct control_call *call, const json_t *request)
{
	return run_listed(d, call, request, false);
}
