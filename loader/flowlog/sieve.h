/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_SIEVE_H
#define DFW_LOADER_SIEVE_H

/* Selects the aggregates that a change of the policy may block, for a dry run. */

#include "loader/flowlog/database.h"
#include "ops/flows/flow_log_records.h"

struct sieve {
	LIST_OF(struct sieve_entry {
		const struct suspect_traffic *traffic;
		struct hash_table vports;
		LIST_OF(struct policy_prefix) peers;
	});
};

/* The result points into `suspects`. */
struct sieve sieve_make(struct arena *arena, const struct suspect_traffic_list *suspects);
/* `vport` and `peer` are the present vports at the aggregate's ends, or NULL. */
bool sieve_takes(const struct sieve *sieve, const struct stored_aggregate *sum,
		 const struct logged_vport *vport, const struct logged_vport *peer,
		 bool is_multicast);

#endif
