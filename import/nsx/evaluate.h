/* SPDX-License-Identifier: GPL-2.0 */
#ifndef IMPORT_NSX_EVALUATE_H
#define IMPORT_NSX_EVALUATE_H

/*
 * Decides a flow as the distributed firewall of NSX does, by walking the exported objects. It is
 * slow and plain, and shares no logic with the translation, so that it can judge that.
 *
 * It follows the NSX Administration Guide (groups, categories, "Applied To", projects, the
 * exclusion list) and the schema of the Policy API. It has not been compared with a real NSX.
 */

#include <time.h>

#include "import/nsx/export.h"
#include "policy/policy.h"

/* One end of a flow. */
struct nsx_end {
	struct dfw_addr address;
	const struct nsx_vm *vm; /* NULL: it is no VM of the export */
	size_t index;		 /* distinct for each end, and below nsx_evaluator.nr_ends */
};

struct nsx_flow {
	const struct nsx_end *from, *to;
	struct policy_packet service; /* its protocol, and its ports or ICMP type */
};

/* Returns the flow's source, or else its destination. */
static inline const struct nsx_end *nsx_flow_end(const struct nsx_flow *flow, bool source)
{
	if (source)
		return flow->from;
	return flow->to;
}

/* NSX_MAYBE: that depends on something that the files or the flow do not tell. */
enum nsx_truth { NSX_NO = 1, NSX_MAYBE, NSX_YES };

struct nsx_placed_rule {
	const json_t *section, *rule;
};

struct nsx_evaluator {
	const struct nsx_export *export;
	size_t nr_ends;
	time_t now;
	LIST_OF(struct nsx_placed_rule) rules; /* in the order in which NSX tries them */
	struct hash_table known;	       /* by a group's path: what is known of each end */
};

/* The result lives in the arena of the export's firewall. */
struct nsx_evaluator nsx_evaluator_of(const struct nsx_export *export, size_t nr_ends, time_t now);
/* Whether one of a rule's sources or destinations has the end. */
enum nsx_truth nsx_list_has(struct nsx_evaluator *evaluator, const json_t *list,
			    const struct nsx_end *end);
/* Whether the flow passes the NIC of its source, or else of its destination. That must be a VM. */
enum nsx_truth nsx_passes_at(struct nsx_evaluator *evaluator, const struct nsx_flow *flow,
			     bool at_source);

#endif
