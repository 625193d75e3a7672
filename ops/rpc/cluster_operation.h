/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_CLUSTER_OPERATION_H
#define DFW_OPS_CLUSTER_OPERATION_H

/* Macros that define operations which run on all hosts. Compilation fails if such an operation is
 * missing from list.h. */

#include "ops/rpc/operation.h"

enum {
#define CLUSTER(process, name, role) list_h_has_CLUSTER_##process##_##name,
#define CALLER(name)
#define DFWD(name)
#define DFWSYNCD(name)
#include "ops/rpc/list.h"
};

#define CLUSTER_READS		    .allowed_hosts = ANY_HOST
#define CLUSTER_WRITES		    .allowed_hosts = OPERATOR_HOST, .writes = true
#define CLUSTER_IN_CALLER(symbol)   .run = stub_##symbol
#define CLUSTER_IN_DFWD(symbol)	    .runner = IN_DFWD
#define CLUSTER_IN_DFWSYNCD(symbol) .runner = IN_DFWSYNCD

/* Defines an operation that runs on all hosts. `process` is as in list.h, `effect` is READS or
 * WRITES, and `text` is the name with hyphens. Further members of struct operation may follow. It
 * needs OPERATION_JOINS() or OPERATION_MERGES(). */
#define CLUSTER_OPERATION(process, symbol, effect, text, summary, ...)                     \
	static_assert(list_h_has_CLUSTER_##process##_##symbol >= 0, "see ops/rpc/list.h"); \
	const struct operation operation_##symbol = {.name = text,                         \
						     .help = summary,                      \
						     .signature = signature_of_##symbol,   \
						     .route = ROUTE_ALL,                   \
						     .merge = merge_of_##symbol,           \
						     CLUSTER_##effect,                     \
						     CLUSTER_IN_##process(symbol),         \
						     __VA_ARGS__}

#endif
