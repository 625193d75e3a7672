/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_DROPS_H
#define DFW_OPS_DROPS_H

/* The records of the operation `drops`, which reads the hosts' drop logs. */

#include "ops/flows/filter.h"

#define DROPS_ARGUMENTS_FIELDS(F)                                                              \
	F(filter_arguments, filter, TENANT, "", .embedded = true)                              \
	F(boolean, numeric, TENANT, "leave out the names of vports and services")              \
	F(optional_string, reason, TENANT, "only for this reason")                             \
	F(u64, ago_ms, TENANT, "only drops that are not older than this")                      \
	F(u64, before_ms, TENANT, "only drops that are older than this")                       \
	F(u64, last, TENANT, "only the newest so many")                                        \
	F(boolean, hides, TENANT,                                                              \
	  "leave out harmless drops. The reply counts them in \"hidden\", and the drops that " \
	  "came too fast to be recorded in \"left_out\"")                                      \
	F(boolean, copies, TENANT,                                                             \
	  "list a multicast packet once for each vport that has dropped it")                   \
	F(boolean, advice, TENANT, "add advice to each drop")
RECORD_DECLARE(drops_arguments, DROPS_ARGUMENTS_FIELDS);

#define DROP_COUNTS_FIELDS(F)                                               \
	F(u64, left_out, VIEWER, "drops that came too fast to be recorded") \
	F(u64, hidden, VIEWER, "harmless drops that are not listed")
RECORD_DECLARE(drop_counts, DROP_COUNTS_FIELDS);

#define DROP_BATCH_FIELDS(F)                                                     \
	F(logged_drop_list, drops, VIEWER, "the host's drops, the oldest first") \
	F(drop_counts, unlisted, VIEWER, "", .embedded = true)                   \
	F(boolean, more, VIEWER, "older drops match, too")
RECORD_DECLARE(drop_batch, DROP_BATCH_FIELDS);

OPERATION_DECLARE(drops, drops_arguments, logged_drop_list);
OPERATION_DECLARE(host_drops, drops_arguments, drop_batch);

#endif
