/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWD_POLICY_QUEUE_H
#define DFWD_POLICY_QUEUE_H

/* Queues the requests that bring a new policy. The policy is parsed and compiled in a sandboxed
 * child process (common/system/sandbox.h). Meanwhile the request's task is suspended, and dfwd
 * serves other requests. An attempt is one run of the request's handler, which is repeated once the
 * child has answered.
 *
 * A change of vports or group members makes the compilation start over. Once that has happened
 * several times, these changes are deferred until the request has ended. Quarantines, blocked
 * addresses, rollbacks and migrations are never deferred.
 *
 * A long update of a group waits here, too, while a helper thread prepares it. So does a change
 * of vports or members, while a sandbox checks its denials. */

#include "ops/rpc/server.h"
#include "common/system/loop.h"
#include "common/system/sandbox.h"

struct policies;

struct policy_queue {
	struct loop *loop;
	const struct policies *policies;
	/* Runs the call's handler, and ends the call unless its task is suspended. */
	void (*attempt)(struct control_call *call);
	struct queued_call *first;  /* in the order of arrival */
	size_t nr;		    /* those that bring a policy */
	uint64_t waited_ns;	    /* during an attempt: how long its call has been in the queue */
	struct list_intake *intake; /* during an attempt: what was prepared for it, or NULL */
	/* A cluster rolls a new policy out in several requests. This holds what the latest one has
	 * parsed and compiled, so that the next compiles again only if the input has changed. */
	struct sandbox_task rollout;
	uint64_t rollout_expires_ns;
};

/* Attempts a call at once, or queues it if it brings a policy. Returns 0, or fail() if the queue or
 * the user's share of it is full. */
int policy_queue_submit(struct policy_queue *queue, struct control_call *call);
/* Whether changes of the compiler's input should wait, unless they are urgent. */
bool policy_queue_defers_changes(const struct policy_queue *queue);
/* Called in each iteration of the event loop. Attempts the calls whose turn has come. */
void policy_queue_turn(struct policy_queue *queue);
/* Fails the queued calls of one service, or all of them if it is NULL, at the next turn. */
void policy_queue_cancel(struct policy_queue *queue, const struct rpc_service *service);

#endif
