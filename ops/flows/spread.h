/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_SPREAD_H
#define DFW_OPS_SPREAD_H

/* The operation that follows an intruder from VM to VM, through the flow log. */

#include "ops/flows/flow_log.h"

#define SPREAD_ARGUMENTS_FIELDS(F)                                                              \
	F(string_list, vms, VIEWER, "selectors of the VMs at which the walk begins",            \
	  .required = true)                                                                     \
	F(u64, ago_ms, VIEWER, "only traffic that is not older than this")                      \
	F(u64, before_ms, VIEWER, "only traffic that is older than this")                       \
	F(boolean, backwards, VIEWER, "find where it may have come from")                       \
	F(optional_string, service, VIEWER, "only flows to this service, written as in a rule") \
	F(boolean, brief, VIEWER, "leave `open` out")
RECORD_DECLARE(spread_arguments, SPREAD_ARGUMENTS_FIELDS);

#define SPREAD_STEP_FIELDS(F)                                                                     \
	F(string, name, VIEWER, "a VM, or else a deleted vport, a machine outside or an address") \
	F(optional_flow_log_time, time, VIEWER,                                                   \
	  "when it was reached at the earliest; backwards, when it called at the latest")         \
	F(optional_string, via, VIEWER, "the step before it; null: the walk begins here")         \
	F(optional_string, service, VIEWER, "the protocol and port between the two")
RECORD_DECLARE(spread_step, SPREAD_STEP_FIELDS);

#define SPREAD_RESULT_FIELDS(F)                                                               \
	F(spread_step_list, steps, VIEWER, "each end once, in the order of the walk")         \
	F(string_list, selection, VIEWER, "the VMs among them, as selectors")                 \
	F(string_list, open, VIEWER,                                                          \
	  "the VMs to which the rules let the first ones connect now; backwards, from which") \
	F(flow_log_coverage, coverage, VIEWER, "", .embedded = true)
RECORD_DECLARE(spread_result, SPREAD_RESULT_FIELDS);
OPERATION_DECLARE(flow_spread, spread_arguments, spread_result);

#endif
