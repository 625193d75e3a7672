// SPDX-License-Identifier: GPL-2.0
/* Defines the records of a trace: its arguments, and its hops, frames and steps. */
#include "ops/trace/trace.h"

ENUM_DEFINE(
	traced_verdict, [TRACED_DROP] = "drop", [TRACED_REJECT] = "reject", [TRACED_PASS] = "pass");
RECORD_DEFINE(trace_arguments, TRACE_ARGUMENTS_FIELDS);
RECORD_DEFINE(traced_flow, TRACED_FLOW_FIELDS);
RECORD_DEFINE(traced_end, TRACED_END_FIELDS);
RECORD_DEFINE(trace_step, TRACE_STEP_FIELDS);
RECORD_DEFINE(traced_frame, TRACED_FRAME_FIELDS);
RECORD_DEFINE(traced_name, TRACED_NAME_FIELDS);
RECORD_DEFINE(trace_hop, TRACE_HOP_FIELDS);
RECORD_DEFINE(host_trace_arguments, HOST_TRACE_ARGUMENTS_FIELDS);
RECORD_DEFINE(host_trace_result, HOST_TRACE_RESULT_FIELDS);
