// SPDX-License-Identifier: GPL-2.0
/* Defines the message that describes a change of group members or API tokens, and waits until all
 * hosts have applied such a change. */
#include <time.h>

#include "ops/groups/changes.h"
#include "common/base/clock.h"

ENUM_DEFINE(
	expiry_kept, [KEEP_LATER] = "later", [KEEP_PERMANENT] = "permanent", [KEEP_NONE] = "none");
ENUM_DEFINE(group_presence, [GROUP_PRESENT] = "present", [GROUP_ABSENT] = "absent",
	    [GROUP_MAY_RETURN] = "may-return");
RECORD_DEFINE(member_addition, MEMBER_ADDITION_FIELDS);
RECORD_DEFINE(group_update, GROUP_UPDATE_FIELDS);
RECORD_DEFINE(state_change, STATE_CHANGE_FIELDS);
RECORD_DEFINE(group_outcome, GROUP_OUTCOME_FIELDS);
RECORD_DEFINE(change_outcome, CHANGE_OUTCOME_FIELDS);
RECORD_DEFINE(published_change, PUBLISHED_CHANGE_FIELDS);
RECORD_DEFINE(awaited_change, AWAITED_CHANGE_FIELDS);
RECORD_DEFINE(change_progress, CHANGE_PROGRESS_FIELDS);

const struct operation operation_change_publish = {
	.name = "change-publish",
	.signature = signature_of_change_publish,
	.writes = true,
	.runner = IN_DFWSYNCD,
	.cluster_only = true,
};

const struct operation operation_change_await = {
	.name = "change-await",
	.signature = signature_of_change_await,
	.route = ROUTE_ALL,
	.allowed_hosts = OPERATOR_HOST,
	.runner = IN_DFWSYNCD,
	.cluster_only = true,
};

/* Returns the hosts that have not applied the change yet. Hosts that fail are listed as missing in
 * the context's reply. */
static struct string_list poll_hosts(const struct dfw_context *context, struct arena *arena,
				     const struct awaited_change *awaited)
{
	struct change_await_answers answers;
	struct string_list pending = {};
	int r = operation_gather(change_await, context, arena, awaited, &answers);

	if (r < 0)
		reply_lacks(context, NULL, failure_text(r));
	list_for_each (answer, &answers)
		if (answer->result->pending)
			*list_push(arena, &pending) = answer->origin.host;
	return pending;
}

void wait_for_change(const struct dfw_context *context, struct awaited_change awaited,
		     uint64_t timeout_ms)
{
	const uint64_t end_ns = monotonic_ns() + timeout_ms * 1000000;
	_cleanup_arena_ struct arena arena = {};
	struct string_list pending;

	awaited.now = time(NULL);
	do {
		arena_free(&arena);
		pending = poll_hosts(context, &arena, &awaited);
		awaited.now = 0;
	} while (pending.nr && monotonic_ns() < end_ns);
	list_for_each (host, &pending)
		reply_lacks_coded(context, *host, CODED(HOST_LAGS),
				  "has not applied the change yet");
}
