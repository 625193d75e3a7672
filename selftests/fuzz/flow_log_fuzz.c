// SPDX-License-Identifier: GPL-2.0
/* Fuzzes the reader of a host's answer about the flow log. Two hosts give the input. */
#include <stdint.h>
#include <stdlib.h>

#include "ops/flows/flow_log.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	_cleanup_arena_ struct arena arena = {};
	struct packed_report report = {arena_copy(&arena, data, size)};
	struct host_flow_log_answer items[] = {{{.host = "a"}, &report}, {{}, &report}};
	const struct host_flow_log_answers answers = {items, ARRAY_SIZE(items)};
	const struct dfw_context context = {.instance = "no-such-instance",
					    .reply = arena_take_json(&arena, json_object())};
	struct flow_log_result result = {};
	struct gathered_log log;

	log_set_level(LOG_CRIT);
	log = unpack_reports(&context, &arena, "tag", &answers);
	describe_coverage(&context, &arena, &log, WEEK_S);
	result.coverage = log.coverage;
	result.rows = join_flow_log(context.instance, &arena, &log.rows, NULL, 3, &result.more);
	result.periods =
		count_periods(&arena, &log.rows, &(struct flow_log_arguments){.step_s = 300});
	if (result.rows.nr > 3)
		abort();
	json_decref(record_encode(flow_log_result, &result));
	return 0;
}
