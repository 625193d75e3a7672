// SPDX-License-Identifier: GPL-2.0
/* The periods of the console's charts must add up to the rows of `flow history`. */
#include "ops/flows/flow_log.h"
#include "selftests/support/check.h"

#define STEP_S 300

static struct arena arena;
static struct host_report reporter;
static unsigned int random_state = 1;

static int draw(int choices)
{
	return (rand_r(&random_state) >> 8) % choices;
}

/* Adds a row as a host reports it with periods, and without. The bits of `kind` tell rows apart. */
static void add_row(int kind, struct gathered_rows *split, struct gathered_rows *whole)
{
	struct gathered_row sum = {.reporter = &reporter};

	sum.row = (struct reported_row){
		.path.from = {.kind = END_KIND_VPORT, .name = "a", .inside = true},
		.path.to = {.kind = END_KIND_VPORT, .name = kind & 1 ? "b" : "c", .inside = true},
		.path.proto = "udp",
		.path.dst = kind & 2 ? "239.0.0.1" : NULL,
		.path.multicast = kind & 2,
		.side = kind & 4 ? DFW_IN : DFW_OUT,
		.answered = kind & 8,
		.verdict = kind / 16,
	};
	for (int period = draw(3); period < 4; period += 1 + draw(3)) {
		struct gathered_row part = sum;

		part.row.first = (int64_t)period * STEP_S;
		part.row.flows = draw(50);
		sum.row.flows += part.row.flows;
		*list_push(&arena, split) = part;
	}
	*list_push(&arena, whole) = sum;
}

static bool counts_agree(void)
{
	struct gathered_rows split = {}, whole = {};
	uint64_t flows[TRAFFIC_MONITORED + 1] = {}, more = 0;
	struct flow_log_period_list periods;
	struct flow_log_row_list rows;

	for (int kind = 0; kind < 16 * (TRAFFIC_MONITORED + 1); kind++)
		if (!draw(4))
			add_row(kind, &split, &whole);
	rows = join_flow_log("none", &arena, &whole, NULL, SIZE_MAX, &more);
	periods = count_periods(&arena, &split, &(struct flow_log_arguments){.step_s = STEP_S});
	list_for_each (row, &rows)
		flows[row->verdict] += row->flows;
	list_for_each (period, &periods) {
		flows[TRAFFIC_ALLOWED] -= period->allowed;
		flows[TRAFFIC_MONITORED] -= period->monitored;
		flows[TRAFFIC_DENIED] -= period->denied;
	}
	arena_free(&arena);
	return !flows[TRAFFIC_ALLOWED] && !flows[TRAFFIC_MONITORED] && !flows[TRAFFIC_DENIED];
}

int main(void)
{
	TEST("each verdict has the same flows, in whichever periods the two ends have logged them")
	{
		for (int round = 0; round < 200 && check_state.ok; round++)
			CHECK(counts_agree());
	}
	return check_done();
}
