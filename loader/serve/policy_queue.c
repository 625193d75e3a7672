// SPDX-License-Identifier: GPL-2.0
/* Holds the requests whose policy a sandbox is compiling, and limits how many do so at once. */
#include "policy_queue.h"
#include "api/model/errors.h"
#include "api/ops/link.h"
#include "api/ops/policy_diff.h"
#include "api/ops/policy_records.h"
#include "api/ops/preflight.h"
#include "loader/change/policies.h"
#include "sandbox.h"
#include "api/ops/policy_follow.h"
#include "clock.h"

#define MAX_QUEUED 64 /* calls of one kind */

/* No call waits for one of another kind, so a viewer's dry runs never delay an apply. */
enum call_kind {
	CALL_DRY_RUN,
	CALL_PROBE, /* another host asks whether this one can parse a policy */
	CALL_APPLY,
	CALL_ROLLOUT, /* the steps of a cluster's generation, which must keep their order */
	CALL_NOT_QUEUED,
};

static const size_t max_running[] = {
	[CALL_DRY_RUN] = 1, [CALL_PROBE] = 1, [CALL_APPLY] = 2, [CALL_ROLLOUT] = 1};

struct queued_call {
	struct queued_call *next;
	enum call_kind kind;
	bool cancelled;
	uint64_t arrived_ns;
	struct control_call *call;
	const struct rpc_service *service;
	struct rpc_request request; /* a copy in `arena` */
	struct arena arena;
	struct sandbox_task task;
};

static enum call_kind kind_of_call(const struct operation *operation)
{
	if (operation == OPERATION(policy_flows))
		return CALL_DRY_RUN;
	if (operation == OPERATION(policy_probe))
		return CALL_PROBE;
	if (operation == OPERATION(policy_write) || operation == OPERATION(follower_write) ||
	    operation == OPERATION(link_policy_check))
		return CALL_APPLY;
	if (operation == OPERATION(link_policy_prepare) || operation == OPERATION(link_policy_flip))
		return CALL_ROLLOUT;
	return CALL_NOT_QUEUED;
}

/* A rollback is never suspended: it goes on even if its policy does not compile. */
static bool call_is_rollback(const struct policy_queue *queue, const struct control_call *call)
{
	const json_t *arguments = call->request->arguments;

	if (call->operation == OPERATION(policy_write))
		return cause_is_rollback(json_text(arguments, "cause"));
	if (call->operation == OPERATION(link_policy_flip))
		return cause_is_rollback(queue->policies->prepared.cause);
	return call->operation->link_only &&
	       cause_is_rollback(json_text(json_object_get(arguments, "bundle"), "cause"));
}

int policy_queue_submit(struct policy_queue *queue, struct control_call *call)
{
	const enum call_kind kind = kind_of_call(call->operation);
	const bool overtakes = kind == CALL_APPLY && call_is_rollback(queue, call);
	struct queued_call **last = &queue->first, *queued;
	size_t nr_of_kind = 0;

	if (kind == CALL_NOT_QUEUED || overtakes || !sandbox_enabled()) {
		queue->attempt(call);
		return 0;
	}
	for (; *last; last = &(*last)->next)
		if ((*last)->kind == kind)
			nr_of_kind++;
	if (nr_of_kind == MAX_QUEUED)
		return fail_with(CODED(BUSY));
	*last = queued = must_have(malloc(sizeof(*queued)));
	*queued = (struct queued_call){
		.kind = kind,
		.arrived_ns = monotonic_ns(),
		.call = call,
		.service = call->service,
		.task.interrupt = queue->loop->epoll,
		.task.limits = queue->policies->instance->config.compiler,
		.task.must_finish = kind != CALL_DRY_RUN,
	};
	record_copy(rpc_request, &queued->arena, &queued->request, call->request);
	call->request = &queued->request;
	queue->nr++;
	return 0;
}

/* A child's socket only has to wake the loop, which then calls policy_queue_turn(). */
static void wake_loop(void *data, uint32_t events)
{
	(void)data, (void)events;
}

/* Does what is due for a call, and returns whether it has ended. */
static bool advance_call(struct policy_queue *queue, struct queued_call *queued)
{
	struct sandbox_task *task = &queued->task;

	failure_forget();
	if (queued->cancelled) {
		control_failed_errno(queued->call, fail_with(CODED(BUSY)));
		return true;
	}
	if (task->awaited && !sandbox_task_step(task))
		return false;
	sandbox_task_enter(task);
	if (call_is_rollback(queue, queued->call))
		sandbox_task_commit();
	queue->waited_ns = monotonic_ns() - queued->arrived_ns;
	queue->attempt(queued->call);
	queue->waited_ns = 0;
	sandbox_task_leave();
	return !task->awaited;
}

static bool advance_and_watch(struct policy_queue *queue, struct queued_call *queued)
{
	struct pollfd child;

	if (queued->task.awaited)
		loop_remove(queue->loop, sandbox_task_pollfd(&queued->task).fd);
	if (advance_call(queue, queued))
		return true;
	/* If this fails, dfwd's ticks still wake the loop. */
	child = sandbox_task_pollfd(&queued->task);
	loop_add(queue->loop, child.fd, (uint32_t)child.events, wake_loop, NULL);
	return false;
}

void policy_queue_turn(struct policy_queue *queue)
{
	size_t nr_running[ARRAY_SIZE(max_running)] = {};
	struct queued_call **link = &queue->first;

	while (*link) {
		struct queued_call *queued = *link;
		const bool is_due =
			queued->cancelled || nr_running[queued->kind] < max_running[queued->kind];

		/* A call that ends still counts, so that other work comes before the next one. */
		nr_running[queued->kind]++;
		if (!is_due || !advance_and_watch(queue, queued)) {
			link = &queued->next;
			continue;
		}
		*link = queued->next;
		queue->nr--;
		sandbox_task_free(&queued->task);
		arena_free(&queued->arena);
		free(queued);
		loop_wake(queue->loop, queue->loop->now_ms);
	}
}

void policy_queue_cancel(struct policy_queue *queue, const struct rpc_service *service)
{
	for (struct queued_call *queued = queue->first; queued; queued = queued->next)
		if (!service || queued->service == service)
			queued->cancelled = true;
}
