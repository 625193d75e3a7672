// SPDX-License-Identifier: GPL-2.0
/* Serves the requests of followers. A follower (dfw-follow) keeps vports and policy in sync with a
 * platform such as Kubernetes or Proxmox VE. It may list the cluster's vports, run live migrations
 * to this host, and change its own policy files. */
#include "api/ops/policy_follow.h"
#include "sync/daemon/control.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/followers.h"
#include "word_list.h"

int syncd_admit_follower(const struct control_call *call)
{
	const json_t *arguments = call->request->arguments;
	const char *name = call->operation->name;
	struct syncd *d = call->daemon;

	if (word_listed("follower-publish migrate-status migrate-wait registry-list", name))
		return 0;
	if (streq(name, "migrate-begin") &&
	    streq(json_text(arguments, "to"), d->cluster.config.name))
		return 0;
	if (streq(name, "migrate-rollback") &&
	    vports_find_name(d, json_text_or(arguments, "vport", "")))
		return 0;
	return fail(-EACCES, "%s is closed to followers, at least with these arguments", name);
}

/* ---- follower-publish ------------------------------------------------------------------------ */

static void pass_reply_back(const struct control_call *publication, const struct rpc_reply *reply)
{
	control_reply(publication->sender, reply);
}

/* Called when dfwd has merged the follower's files into the active policy. Publishes the result to
 * the cluster. */
static void on_files_merged(void *data, int status, const struct dfwd_reply *reply)
{
	struct control_call *call = data;
	struct syncd *d = call->daemon;
	const struct control_call origin = {.service = d->control.service,
					    .daemon = d,
					    .respond = pass_reply_back,
					    .sender = call};
	struct rpc_request request = {.command = operation_policy_publish.name};
	_cleanup_arena_ struct arena arena = {};
	struct policy_write_arguments whole;

	if (!reply) {
		control_failed(call, "dfwd of this host has gone");
		return;
	}
	if (status < 0) {
		control_reply(call, &reply->envelope);
		return;
	}
	whole = *dfwd_result(follower_merge, reply);
	request.by = whole.who = arena_strdup(&arena, string_or(call->audited.entry.who, "?"));
	request.arguments =
		arena_take_json(&arena, value_encode_request(&type_policy_write_arguments, &whole));
	control_passed_on(call);
	rpc_serve(&origin, &request);
}

static int publish_followed_files(struct syncd *d, struct control_call *call, struct arena *arena,
				  const struct policy_follow_arguments *arguments)
{
	const int r = dfwd_call(d, follower_merge, arguments, on_files_merged, call);

	(void)arena;
	if (r < 0)
		return fail_errno(r, "cannot ask dfwd");
	return 0;
}
SYNCD_SERVES(follower_publish, publish_followed_files);
