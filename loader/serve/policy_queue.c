// SPDX-License-Identifier: GPL-2.0
/* Holds the requests whose policy a sandbox is compiling, and limits how many do so at once.
 *
 * A call is a request that awaits its reply. A generation's rollout in a cluster takes three
 * requests to each host: probe, prepare and activate. The writer checks it before it prepares. */
#include "loader/serve/policy_queue.h"
#include "libdfw/model/errors.h"
#include "libdfw/model/policy/policy_members.h"
#include "ops/rpc/link.h"
#include "ops/policy/policy_diff.h"
#include "ops/policy/policy_records.h"
#include "ops/policy/preflight.h"
#include "loader/lists/list_intake.h"
#include "loader/change/policies.h"
#include "loader/serve/group_commands.h"
#include "common/base/word_list.h"
#include "common/system/sandbox.h"
#include "ops/policy/policy_follow.h"
#include "common/base/clock.h"

#define MAX_QUEUED 64 /* calls of one kind */
#define RESERVED   8  /* the last places, which users of the API do not get */
#define USER_SHARE 8  /* the most for one user of the API; only one once half are taken */

#define INTAKE_POLL_MS 5

/* How long the sandbox of a cluster's generation waits for the next step of its rollout. */
#define ROLLOUT_WAIT_NS (10 * SECOND_NS)

/* No call waits for one of another kind, so a viewer's dry runs never delay an apply. */
enum call_kind {
	CALL_DRY_RUN,
	CALL_PROBE, /* another host asks whether this one can parse a policy */
	CALL_APPLY,
	CALL_ROLLOUT, /* the steps of a cluster's generation, which must keep their order */
	/* a change of vports or groups, postponed because such changes keep restarting a
	 * compilation */
	CALL_DEFERRED,
	CALL_LIST,  /* a long update of a group, which a helper thread prepares */
	CALL_CHECK, /* a change of vports or groups, whose check of denials may take long */
	CALL_NOT_QUEUED,
};

static const size_t max_running[] = {
	[CALL_DRY_RUN] = 1,  [CALL_PROBE] = 1, [CALL_APPLY] = 2, [CALL_ROLLOUT] = 1,
	[CALL_DEFERRED] = 1, [CALL_LIST] = 1,  [CALL_CHECK] = 4};

struct queued_call {
	struct queued_call *next;
	enum call_kind kind;
	const char *user; /* the API user who sent it; NULL for root, a follower and dfwsyncd */
	bool cancelled;
	uint64_t arrived_ns;
	struct control_call *call;
	const struct rpc_service *service;
	struct rpc_request request; /* a copy in `arena` */
	struct arena arena;
	struct sandbox_task task;
	struct list_intake *intake; /* of a CALL_LIST that has begun */
};

static enum call_kind kind_of_call(const struct operation *operation)
{
	if (operation == OPERATION(policy_flows) || operation == OPERATION(policy_try))
		return CALL_DRY_RUN;
	if (operation == OPERATION(policy_probe) || operation == OPERATION(policy_probe_delta))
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
	if (call->operation == OPERATION(link_policy_flip))
		return queue->policies->prepared.saved.author.cause.kind == CHANGE_ROLLBACK;
	if (call->operation != OPERATION(policy_write) && !call->operation->link_only)
		return false;
	return change_cause_decode(json_text(call->request->arguments, "cause")).kind ==
	       CHANGE_ROLLBACK;
}

/* ---- Shares ---------------------------------------------------------------------------------- */

/* Returns the name of the API's user who has sent the call, or NULL. */
static const char *user_of_call(const struct control_call *call)
{
	if (call->operation == OPERATION(link_policy_check))
		return json_text(call->request->arguments, "user");
	return call->request->user;
}

static bool has_place(const struct policy_queue *queue, const struct control_call *call,
		      enum call_kind kind)
{
	const char *user = user_of_call(call);
	size_t nr_of_kind = 0, nr_of_user = 0;

	for (const struct queued_call *queued = queue->first; queued; queued = queued->next) {
		if (queued->kind != kind)
			continue;
		nr_of_kind++;
		if (streq(queued->user, user))
			nr_of_user++;
	}
	if (!user)
		return nr_of_kind < MAX_QUEUED;
	if (nr_of_user == 0)
		return nr_of_kind < MAX_QUEUED - RESERVED;
	return nr_of_kind < MAX_QUEUED / 2 && nr_of_user < USER_SHARE;
}

static bool have_same_share(const struct queued_call *a, const struct queued_call *b)
{
	return a->user && a->kind == b->kind && streq(a->user, b->user);
}

/* A user's calls of one kind run one at a time. */
static bool waits_for_own_call(const struct policy_queue *queue, const struct queued_call *call)
{
	for (const struct queued_call *queued = queue->first; queued != call; queued = queued->next)
		if (have_same_share(queued, call))
			return true;
	return false;
}

/* Users take turns: when a call ends, its user's other calls move to the end of the queue. */
static void pass_turn(struct queued_call *ended)
{
	struct queued_call *moved = NULL, **moved_end = &moved, **link = &ended->next;

	while (*link) {
		struct queued_call *queued = *link;

		if (!have_same_share(queued, ended)) {
			link = &queued->next;
			continue;
		}
		*link = TAKE_PTR(queued->next);
		*moved_end = queued;
		moved_end = &queued->next;
	}
	*link = moved;
}

/* ---- Deferred changes ------------------------------------------------------------------------ */

bool policy_queue_defers_changes(const struct policy_queue *queue)
{
	for (const struct queued_call *queued = queue->first; queued; queued = queued->next)
		if (sandbox_task_is_starved(&queued->task))
			return true;
	return false;
}

/* Whether a request to add or change a vport sets the quarantine tag, which is how a follower
 * quarantines a vport. */
static bool sets_quarantine(const json_t *arguments)
{
	return json_text(json_object_get(arguments, "tags"), POLICY_QUARANTINE) ||
	       json_text(json_object_get(arguments, "tag_changes"), POLICY_QUARANTINE);
}

/* Whether a change that the cluster distributes affects only group members, and neither blocked
 * addresses nor API tokens. */
static bool changes_only_members(const json_t *change)
{
	const json_t *updates = json_object_get(change, "groups"), *update;
	size_t i;

	json_array_foreach (updates, i, update)
		if (policy_members_are_blocks(json_text_or(update, "group", "")))
			return false;
	return json_array_size(updates) > 0 && !json_is_object(json_object_get(change, "tokens"));
}

/* Whether the call changes the compiler's input, and is not urgent. */
static bool may_be_deferred(const struct control_call *call)
{
	const json_t *arguments = call->request->arguments;
	const char *name = call->operation->name;

	if (word_listed("members-add members-del", name))
		return !policy_members_are_blocks(json_text_or(arguments, "name", ""));
	if (word_listed("vport-add vport-set vm-set-here", name))
		return !sets_quarantine(arguments);
	if (call->operation == OPERATION(link_change))
		return changes_only_members(arguments);
	return word_listed("apply-here link-remote-vports link-inventory vport-del", name);
}

/* Whether the call may ask the diff, for which a block or a quarantine must not wait. */
static bool may_be_checked(const struct control_call *call)
{
	const json_t *arguments = call->request->arguments;
	const json_t *given = json_object_get(arguments, "force");
	const char *name = call->operation->name;
	struct force force = {};

	if (word_listed("members-add members-del members-compare", name)) {
		if (policy_members_are_blocks(json_text_or(arguments, "name", "")))
			return false;
	} else if (!word_listed("vport-set vm-set-here apply-here machine-write membership-check",
				name)) {
		return false;
	}
	if (given && record_decode(force, given, NULL, &force) < 0)
		return false;
	return !is_waived_by_name(force, CHECK_LOST_DENIAL) && !sets_quarantine(arguments);
}

static void run_deferred(struct policy_queue *queue, struct control_call *call)
{
	/* Check the permission again: the vport or group may have changed owner while the call
	 * waited. */
	const int r = call->service->admit(call);

	if (r < 0)
		control_failed_errno(call, r);
	else
		queue->attempt(call);
}

/* Unlinks and frees a call that has ended. */
static void remove_call(struct policy_queue *queue, struct queued_call **link)
{
	struct queued_call *queued = *link;

	pass_turn(queued);
	*link = queued->next;
	if (queued->kind < CALL_DEFERRED)
		queue->nr--;
	list_intake_free(queued->intake);
	sandbox_task_free(&queued->task);
	arena_free(&queued->arena);
	free(queued);
	loop_wake(queue->loop, queue->loop->now_ms);
}

/* Returns the operation whose earlier calls must have run before this one, or NULL. A migration or
 * a recovery relies on the news of other hosts' vports, and a policy on the members of its groups.
 * Changes from the cluster log keep their order. */
static const struct operation *prerequisite_of(const struct operation *next)
{
	const struct operation *const about_vports[] = {
		OPERATION(link_remote_vports), OPERATION(link_vport_watch),
		OPERATION(link_vport_maps),    OPERATION(link_vports_prepare),
		OPERATION(link_vport_hold),    OPERATION(link_vport_quiet),
		OPERATION(link_vport_copied),  OPERATION(link_vport_activate),
		OPERATION(link_vport_release), OPERATION(link_recovery_vports),
		OPERATION(link_recovery_end),
	};

	if (next == OPERATION(link_change) || kind_of_call(next) == CALL_ROLLOUT)
		return OPERATION(link_change);
	for (size_t i = 0; i < ARRAY_SIZE(about_vports); i++)
		if (next == about_vports[i])
			return OPERATION(link_remote_vports);
	return NULL;
}

/* Runs the queued calls of dfwsyncd on which its next one relies. Other changes from the cluster
 * log may overtake a long one, since dfwsyncd sends none that concerns the same members. */
static void keep_link_in_order(struct policy_queue *queue, const struct operation *next)
{
	const struct operation *prerequisite = prerequisite_of(next);
	struct queued_call **link = &queue->first;

	while (prerequisite && *link) {
		const bool is_overtaken = (*link)->kind == CALL_LIST && next == prerequisite;

		if ((*link)->cancelled || (*link)->call->operation != prerequisite ||
		    is_overtaken) {
			link = &(*link)->next;
			continue;
		}
		queue->intake = (*link)->intake;
		queue->attempt((*link)->call);
		queue->intake = NULL;
		failure_forget();
		remove_call(queue, link);
	}
}

/* ---- Submitting ------------------------------------------------------------------------------ */

static void append_call(struct policy_queue *queue, struct control_call *call, enum call_kind kind)
{
	struct queued_call **last = &queue->first, *queued;

	while (*last)
		last = &(*last)->next;
	*last = queued = must_have(malloc(sizeof(*queued)));
	*queued = (struct queued_call){
		.kind = kind,
		.arrived_ns = monotonic_ns(),
		.call = call,
		.service = call->service,
		.task.interrupt = queue->loop->epoll,
		.task.limits = queue->policies->instance->config.compiler,
		.task.must_finish = kind != CALL_DRY_RUN,
		.task.only_checks = kind == CALL_CHECK,
	};
	record_copy(rpc_request, &queued->arena, &queued->request, call->request);
	call->request = &queued->request;
	queued->user = user_of_call(call);
	if (kind < CALL_DEFERRED)
		queue->nr++;
}

/* A cluster's rollback replaces the generation that is being compiled. */
static void cancel_rollout(struct policy_queue *queue)
{
	for (struct queued_call *queued = queue->first; queued; queued = queued->next)
		if (queued->kind == CALL_ROLLOUT)
			queued->cancelled = true;
}

int policy_queue_submit(struct policy_queue *queue, struct control_call *call)
{
	enum call_kind kind = kind_of_call(call->operation);
	const bool overtakes = kind == CALL_APPLY && call_is_rollback(queue, call);

	keep_link_in_order(queue, call->operation);
	if (may_be_checked(call) && has_place(queue, call, CALL_CHECK))
		kind = CALL_CHECK;
	if (policy_queue_defers_changes(queue) && may_be_deferred(call) &&
	    has_place(queue, call, CALL_DEFERRED))
		kind = CALL_DEFERRED;
	if (overtakes || !sandbox_enabled())
		kind = CALL_NOT_QUEUED;
	if (group_call_is_long(call))
		kind = CALL_LIST;
	if (kind == CALL_NOT_QUEUED) {
		queue->attempt(call);
		return 0;
	}
	if (!has_place(queue, call, kind))
		return fail_with(CODED(BUSY));
	if (call->operation == OPERATION(link_policy_prepare) && call_is_rollback(queue, call))
		cancel_rollout(queue);
	append_call(queue, call, kind);
	return 0;
}

/* ---- Running --------------------------------------------------------------------------------- */

/* A child's socket only has to wake the loop, which then calls policy_queue_turn(). */
static void wake_loop(void *data, uint32_t events)
{
	(void)data, (void)events;
}

/* After the probe, check or prepare step of a rollout, keeps the sandbox's results, so that the
 * next step need not parse and compile the policy again. */
static void keep_for_next_step(struct policy_queue *queue, struct sandbox_task *task,
			       const struct operation *step)
{
	if (kind_of_call(step) != CALL_PROBE && step != OPERATION(link_policy_check) &&
	    step != OPERATION(link_policy_prepare))
		return;
	sandbox_task_free(&queue->rollout);
	sandbox_task_hand_over(task, &queue->rollout);
	queue->rollout_expires_ns = monotonic_ns() + ROLLOUT_WAIT_NS;
}

/* Like advance_call(), for a CALL_LIST. */
static bool advance_list(struct policy_queue *queue, struct queued_call *queued)
{
	const bool begins = !queued->intake;
	const bool is_deferred =
		policy_queue_defers_changes(queue) && may_be_deferred(queued->call);

	if (begins)
		queued->intake = group_call_begin_intake(queued->call);
	if (queued->intake && (begins || is_deferred || !list_intake_is_done(queued->intake))) {
		loop_wake(queue->loop, queue->loop->now_ms + INTAKE_POLL_MS);
		return false;
	}
	failure_forget();
	queue->intake = queued->intake;
	run_deferred(queue, queued->call);
	queue->intake = NULL;
	return true;
}

/* Does what is due for a call, and returns whether it has ended. */
static bool advance_call(struct policy_queue *queue, struct queued_call *queued)
{
	const struct operation *operation = queued->call->operation;
	struct sandbox_task *task = &queued->task;

	failure_forget();
	if (queued->cancelled) {
		control_failed_errno(queued->call, fail_with(CODED(BUSY)));
		return true;
	}
	if (queued->kind == CALL_DEFERRED) {
		run_deferred(queue, queued->call);
		return true;
	}
	if (queued->kind == CALL_LIST)
		return advance_list(queue, queued);
	if (task->awaited && !sandbox_task_step(task))
		return false;
	if ((queued->kind == CALL_ROLLOUT || operation == OPERATION(link_policy_check)) &&
	    !task->awaited)
		sandbox_task_hand_over(&queue->rollout, task);
	sandbox_task_enter(task);
	if (call_is_rollback(queue, queued->call))
		sandbox_task_commit();
	queue->waited_ns = monotonic_ns() - queued->arrived_ns;
	queue->attempt(queued->call);
	queue->waited_ns = 0;
	sandbox_task_leave();
	if (task->awaited)
		return false;
	keep_for_next_step(queue, task, operation);
	return true;
}

static bool advance_and_watch(struct policy_queue *queue, struct queued_call *queued)
{
	struct pollfd child;

	if (queued->task.awaited)
		loop_remove(queue->loop, sandbox_task_pollfd(&queued->task).fd);
	if (advance_call(queue, queued))
		return true;
	if (!queued->task.awaited)
		return false;
	/* If this fails, dfwd's ticks still wake the loop. */
	child = sandbox_task_pollfd(&queued->task);
	loop_add(queue->loop, child.fd, (uint32_t)child.events, wake_loop, NULL);
	return false;
}

static bool must_wait(const struct policy_queue *queue, const struct queued_call *queued)
{
	if (queued->kind == CALL_DEFERRED)
		return policy_queue_defers_changes(queue);
	/* A write to another part restarts a compilation, too. A confirmation cannot wait. */
	if (queued->kind == CALL_APPLY && policy_queue_defers_changes(queue) &&
	    !json_number(queued->request.arguments, "confirms"))
		return true;
	return waits_for_own_call(queue, queued);
}

static bool is_call_running(const struct queued_call *queued)
{
	return queued->task.awaited || queued->intake;
}

void policy_queue_turn(struct policy_queue *queue)
{
	size_t nr_running[ARRAY_SIZE(max_running)] = {};
	struct queued_call **link = &queue->first;

	if (monotonic_ns() >= queue->rollout_expires_ns)
		sandbox_task_free(&queue->rollout);
	for (const struct queued_call *queued = queue->first; queued; queued = queued->next)
		if (is_call_running(queued))
			nr_running[queued->kind]++;
	while (*link) {
		struct queued_call *queued = *link;
		const bool is_running = is_call_running(queued);
		const bool may_run = nr_running[queued->kind] < max_running[queued->kind] &&
				     !must_wait(queue, queued);
		const bool is_due = is_running || may_run || queued->cancelled;

		/* Count the call as running even if it ends at once, so that the event loop does
		 * other work before it starts further calls of this kind. */
		if (is_due && !is_running)
			nr_running[queued->kind]++;
		if (is_due && advance_and_watch(queue, queued))
			remove_call(queue, link);
		else
			link = &queued->next;
	}
}

void policy_queue_cancel(struct policy_queue *queue, const struct rpc_service *service)
{
	sandbox_task_free(&queue->rollout);
	for (struct queued_call *queued = queue->first; queued; queued = queued->next)
		if (!service || queued->service == service)
			queued->cancelled = true;
}
