// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <string.h>

#include "api/ops/operation.h"
#include "json.h"
#include "log.h"
#include "sync/daemon/commands.h"
#include "sync/daemon/counters.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/forward.h"
#include "sync/daemon/policy_relay.h"
#include "sync/daemon/status.h"

/* ---- status ---------------------------------------------------------------------------------- */

static int run_syncd_status(struct syncd *d, struct control_call *call, const json_t *arguments)
{
	const char *state = d->cluster.sync	      ? "member"
			    : d->cluster.waits_for[0] ? "waiting"
						      : "none";

	(void)arguments;
	control_done(call, json_pack("{s:s, s:s, s:i, s:I, s:b, s:s, s:s?}", "instance",
				     d->instance, "version", DFW_VERSION, "pid", (int)getpid(),
				     "uptime_ms", (json_int_t)(d->loop.now_ms - d->started_ms),
				     "dfwd", dfwd_connected(d), "cluster", state, "waits_for",
				     d->cluster.waits_for[0] ? d->cluster.waits_for : NULL));
	return 0;
}

static int syncd_host(struct syncd *d, struct control_call *call, const json_t *arguments)
{
	(void)arguments;
	control_done(call, json_pack("{s:s, s:I, s:I, s:b, s:I, s:s?, s:I}", "version", DFW_VERSION,
				     "starts", (json_int_t)d->cluster.incarnation, "uptime_ms",
				     (json_int_t)(d->loop.now_ms - d->started_ms), "dfwd",
				     dfwd_connected(d), "flipped_ago_us",
				     (json_int_t)generations_flipped_ago_us(d), "error",
				     generations_error(d), "flipped",
				     (json_int_t)d->generations.flipped));
	return 0;
}

/* ---- cluster-* ------------------------------------------------------------------------------- */

static int syncd_cluster_takeover(struct syncd *d, struct control_call *call,
				  const json_t *arguments)
{
	struct manifest manifest;
	uint32_t writer;
	int r = cluster_ready(d);

	(void)arguments;
	if (r < 0)
		return r;
	if (!(d->cluster.identity->certificate.roles & ROLE_OPERATOR)) {
		return fail(
			-EPERM,
			"only a host that is an operator may write the policy: others would not "
			"follow this one");
	}
	r = sync_policy_take_over(d->cluster.sync);
	if (r == -EOPNOTSUPP) {
		return fail(-EINVAL, "the policy store is shared: every host may write it");
	}
	if (r < 0)
		return fail_errno(r, "cannot become the writer");
	sync_policy_manifest(d->cluster.sync, &manifest, &writer);
	log_notice("this host is the writer of the policy, term %u", manifest.term);
	control_done(call, json_pack("{s:s, s:I, s:I}", "writer", d->cluster.config.name, "term",
				     (json_int_t)manifest.term, "generation",
				     (json_int_t)manifest.active.number));
	return 0;
}

static int syncd_cluster_reload(struct syncd *d, struct control_call *call, const json_t *arguments)
{
	(void)arguments;
	cluster_reload(d);
	control_done(call, NULL);
	return 0;
}

/* Answered when it is done: cluster_leave keeps the call. */
static int syncd_cluster_leave(struct syncd *d, struct control_call *call, const json_t *arguments)
{
	(void)arguments;
	return cluster_leave(d, call);
}

/* ---- vport-list ------------------------------------------------------------------------------ */

static int run_cluster_vport_list(struct syncd *d, struct control_call *call,
				  const json_t *arguments)
{
	json_t *all;
	int r = cluster_ready(d);

	if (r < 0)
		return r;
	all = json_is_true(json_object_get(arguments, "open")) ? remote_open(d) : remote_all(d);
	if (!all)
		return fail_errno(-ENOMEM, "vport-list");
	control_done(call, json_pack("{s:s, s:o}", "host", d->cluster.config.name, "vports", all));
	return 0;
}

/* ---- ask ------------------------------------------------------------------------------------- */

#define ASK_MS	     5000
#define ASK_WRITE_MS 25000 /* less than CLIENT_REPLY_MS */

struct asking {
	struct syncd *d;
	struct control_call *call;
	json_t *answers;
	uint32_t host; /* 0: all */
};

/* A dead host is not asked, but the result shows that its answer is missing. */
static void add_down(void *data, const struct member_record *member)
{
	const struct asking *asking = data;
	char name[WIRE_TEXT_LEN];

	if (member->state == MEMBER_DEAD && (!asking->host || asking->host == member->host))
		json_array_append_new(asking->answers,
				      json_pack("{s:s, s:I, s:s, s:b}", "host",
						cluster_host_name(asking->d, member->host, name),
						"id", (json_int_t)member->host, "error", "is down",
						"down", true));
}

static void on_answers(void *data, json_t *answers)
{
	_cleanup_free_ struct asking *asking = data;

	asking->answers = answers;
	if (!asking->host && asking->d->cluster.sync)
		sync_each_member(asking->d->cluster.sync, add_down, asking);
	control_done(asking->call, json_pack("{s:o}", "answers", answers));
}

/* The arguments are a request (queries.h), plus "host": a name, or null for all active hosts; or
 * "others": all but this one. Replies with their answers, and lists the hosts that are down. */
static int run_ask(struct syncd *d, struct control_call *call, const json_t *arguments)
{
	const char *host = json_text(arguments, "host");
	_cleanup_json_ json_t *down = json_array();
	struct asking *asking;
	uint32_t id = 0;
	int r = cluster_ready(d);

	if (r < 0)
		return r;
	if (host) {
		id = cluster_host_find(d, host);
		if (!id) {
			return fail(-EINVAL, "there is no host \"%s\" in the cluster", host);
		}
	}
	asking = calloc(1, sizeof(*asking));
	if (!asking)
		return fail_errno(-ENOMEM, "ask");
	*asking = (struct asking){.d = d, .call = call, .answers = down, .host = id};
	if (id)
		sync_each_member(d->cluster.sync, add_down, asking);
	if (json_array_size(down)) {
		on_answers(asking, json_incref(down));
		return 0;
	}
	r = query_gather(d, json_object_get(arguments, "others") ? QUERY_OTHERS : (int64_t)id,
			 json_deep_copy(arguments),
			 json_object_get(arguments, "command") ? ASK_WRITE_MS : ASK_MS, on_answers,
			 asking);
	if (r == 0)
		return 0;
	free(asking);
	return fail_errno(r, "cannot ask the hosts");
}

/* Replies {"host"}: the owner of "vport"; null for this host, or if there is none. */
static int run_locate(struct syncd *d, struct control_call *call, const json_t *arguments)
{
	const uint32_t host = forward_owner(d, arguments);
	char name[WIRE_TEXT_LEN];

	control_done(call,
		     json_pack("{s:s?}", "host", host ? cluster_host_name(d, host, name) : NULL));
	return 0;
}

/* ---- The table ------------------------------------------------------------------------------- */

#define CALLER(name)
#define DFWD	       CALLER
#define DFWSYNCD(name) extern const struct operation operation_##name;
#define EITHER	       DFWSYNCD
#include "api/ops/list.h"

static const struct syncd_command {
	const char *name;
	int (*run)(struct syncd *d, struct control_call *call, const json_t *arguments);
	const struct operation *operation;
} commands[] = {
#define CALLER(name)
#define DFWD	       CALLER
#define DFWSYNCD(name) {.run = syncd_##name, .operation = &operation_##name},
#define EITHER	       DFWSYNCD
#include "api/ops/list.h"
	{.name = "locate", .run = run_locate},
	{.name = "status", .run = run_syncd_status},
	{.name = "vport-list", .run = run_cluster_vport_list},
	{.name = "ask", .run = run_ask},
};

/* Logs an error and returns NULL if there is no such command. */
static const struct syncd_command *find_command(const json_t *request)
{
	const char *name = json_text(request, "command");

	for (size_t i = 0; i < ARRAY_SIZE(commands); i++)
		if (name &&
		    strcmp(commands[i].name ?: operation_request(commands[i].operation), name) == 0)
			return &commands[i];
	fail(-EINVAL, "there is no command \"%s\"", name ? name : "");
	return NULL;
}

int syncd_command_run(struct syncd *d, struct control_call *call, const json_t *request)
{
	const json_t *arguments = json_object_get(request, "arguments");
	const struct syncd_command *command = find_command(request);
	const struct operation *operation = command ? command->operation : NULL;
	const char *vport = json_text_or(arguments, "vport", "");
	uint32_t owner = 0;

	if (!command || (operation && operation_check(operation, arguments) < 0))
		return -EINVAL;
	/* The destination of a migration has a status of its own. */
	if (operation && operation->route == ROUTE_OWNER &&
	    !(operation == &operation_migrate_status && vports_find_name(d, vport)))
		owner = forward_owner(d, arguments);
	return owner ? forward_command(d, owner, call, operation_request(operation), arguments)
		     : command->run(d, call, arguments);
}

int command_run_here(struct syncd *d, struct control_call *call, const json_t *request)
{
	const struct syncd_command *command = find_command(request);

	return command ? command->run(d, call, json_object_get(request, "arguments")) : -EINVAL;
}
