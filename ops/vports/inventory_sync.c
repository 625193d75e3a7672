// SPDX-License-Identifier: GPL-2.0
/* Defines the requests that spread the inventory, and lets a command wait for its change. */
#include "ops/vports/inventory_sync.h"
#include "common/base/clock.h"
#include "libdfw/control/request.h"
#include "ops/cluster/cluster_records.h"
#include "ops/rpc/instance.h"

#define SPREAD_MS     5000
#define SPREAD_MS_MAX 60000 /* a large change gets 2 ms more for each record */
#define PAUSE_MS_MAX  200

RECORD_DEFINE(inventory_opening, INVENTORY_OPENING_FIELDS);
RECORD_DEFINE(inventory_digest, INVENTORY_DIGEST_FIELDS);
RECORD_DEFINE(inventory_delivery, INVENTORY_DELIVERY_FIELDS);
RECORD_DEFINE(inventory_receipt, INVENTORY_RECEIPT_FIELDS);
RECORD_DEFINE(inventory_fetch, INVENTORY_FETCH_FIELDS);
RECORD_DEFINE(unsent_facts, UNSENT_FACTS_FIELDS);
RECORD_DEFINE(submitted_facts, SUBMITTED_FACTS_FIELDS);
RECORD_DEFINE(refused_records, REFUSED_RECORDS_FIELDS);
RECORD_DEFINE(awaited_fact, AWAITED_FACT_FIELDS);
RECORD_DEFINE(fact_progress, FACT_PROGRESS_FIELDS);

const struct operation operation_inventory_submit = {
	.name = "inventory-submit",
	.signature = signature_of_inventory_submit,
	.large_request = true,
	.costly = true,
	.allowed_hosts = ANY_HOST,
	.runner = IN_DFWD,
};

const struct operation operation_inventory_may_decide = {
	.name = "inventory-may-decide",
	.signature = signature_of_inventory_may_decide,
	.runner = IN_DFWSYNCD,
	.cluster_only = true,
};

const struct operation operation_inventory_await = {
	.name = "inventory-await",
	.signature = signature_of_inventory_await,
	.allowed_hosts = ANY_HOST,
	.runner = IN_DFWSYNCD,
	.timeout_ms = 2000,
};

/* ---- Waiting --------------------------------------------------------------------------------- */

struct waiting {
	const struct dfw_context *context;
	struct arena *arena;
	const struct inventory_change *change;
	uint64_t end_ns;
	long pause_ms;
	bool has_asked;		   /* the other hosts, at least once */
	struct string_set settled; /* the hosts that need not be asked again */
	struct string_map lagging;
};

static const struct operation *await_operation(const struct waiting *waiting)
{
	return waiting->change->await ? waiting->change->await : &operation_inventory_await;
}

/* Returns false if the time is up. */
static bool pause_waiting(struct waiting *waiting)
{
	if (monotonic_ns() >= waiting->end_ns)
		return false;
	sleep_ms(waiting->pause_ms);
	waiting->pause_ms = MIN(waiting->pause_ms + waiting->pause_ms / 2 + 1, PAUSE_MS_MAX);
	return true;
}

static void add_lagging(struct waiting *waiting, const char *host, const char *why)
{
	*list_push(waiting->arena, &waiting->lagging) = (struct string_entry){
		arena_strdup(waiting->arena, host), arena_strdup(waiting->arena, why)};
}

/* A NULL `host` stands for all others. */
static void name_host(struct waiting *waiting, const char *host, const struct coded_error *error,
		      const char *why)
{
	const struct string_list *owners = &waiting->change->owners;
	const bool is_owner = host ? string_list_has(owners, host) : owners->nr > 0;

	if (is_owner || waiting->change->has_machines)
		reply_lacks_coded(waiting->context, host, error, why);
	else
		add_lagging(waiting, string_or(host, "*"), why);
}

/* Waits until the change is in this host's cluster log. Returns 0 or fail(). */
static int wait_here(struct waiting *waiting)
{
	const struct awaited_fact awaited = {waiting->change->fact};
	struct dfw_context here = *waiting->context;
	struct fact_progress progress;

	here.host = NULL;
	here.local = true;
	do {
		const int r = invoke_row(&here, await_operation(waiting), waiting->arena, &awaited,
					 &progress);

		if (r < 0)
			return r;
	} while (progress.pending && pause_waiting(waiting));
	if (progress.pending)
		return fail_quietly(-ETIMEDOUT, "the change has not entered the cluster log yet");
	return 0;
}

/* Returns whether the host needs more time. */
static bool judge_outcome(struct waiting *waiting, const struct query_outcome *outcome)
{
	const char *why = string_or(outcome->error, "gave no reason");
	struct fact_progress progress = {};
	bool is_silent;

	if (dict_has(&waiting->settled, outcome->host))
		return false;
	if (outcome->answer)
		record_decode(fact_progress, outcome->answer, waiting->arena, &progress);
	is_silent = outcome->status == -ETIME || (progress.pending && progress.dfwd_silent);
	/* A large change can keep a host too busy to answer. So only one that was silent from the
	 * start is given up. */
	if (is_silent && waiting->has_asked)
		return true;
	if (!is_silent && (progress.pending || outcome->status == -ETIMEDOUT))
		return true;
	string_set_add(&waiting->settled, outcome->host);
	if (outcome->answer && !is_silent)
		return false;
	if (outcome->answer)
		why = "its dfwd does not answer";
	if (outcome->excused)
		add_lagging(waiting, outcome->host, why);
	else if (outcome->status == -EHOSTDOWN)
		name_host(waiting, outcome->host, CODED(HOST_DOWN), outcome->error);
	else
		name_host(waiting, outcome->host, CODED(HOST_LAGS), why);
	return false;
}

static int wait_for_others(struct waiting *waiting)
{
	const struct awaited_fact awaited = {waiting->change->fact};
	const struct ask_arguments request = {
		.command = await_operation(waiting)->name,
		.arguments =
			arena_take_json(waiting->arena, record_encode(awaited_fact, &awaited))};
	struct query_outcome_list pending;

	waiting->pause_ms = 1;
	do {
		struct query_outcome_list outcomes;
		const int r = operation_invoke(ask, waiting->context, waiting->arena, &request,
					       &outcomes);

		if (r < 0)
			return r;
		pending = (struct query_outcome_list){};
		list_for_each (outcome, &outcomes)
			if (judge_outcome(waiting, outcome))
				*list_push(waiting->arena, &pending) = *outcome;
		waiting->has_asked = true;
	} while (pending.nr && pause_waiting(waiting));
	list_for_each (outcome, &pending)
		name_host(waiting, outcome->host, CODED(HOST_LAGS),
			  string_or(outcome->error, "has not applied the change yet"));
	return 0;
}

struct string_map inventory_wait(const struct dfw_context *context, struct arena *arena,
				 const struct inventory_change *change)
{
	const uint64_t limit_ms = MIN(SPREAD_MS + 2 * change->nr_records, (size_t)SPREAD_MS_MAX);
	struct waiting waiting = {.context = context,
				  .arena = arena,
				  .change = change,
				  .end_ns = monotonic_ns() + limit_ms * 1000000,
				  .pause_ms = 1};
	int r;

	if (!change->fact || context->local || !in_cluster(context->instance))
		return waiting.lagging;
	r = wait_here(&waiting);
	if (r == 0)
		r = wait_for_others(&waiting);
	if (r < 0)
		name_host(&waiting, NULL, CODED(HOST_LAGS), failure_text(r));
	failure_forget();
	dict_clear(&waiting.settled);
	return waiting.lagging;
}
