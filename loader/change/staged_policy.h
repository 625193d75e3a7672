/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_STAGED_POLICY_H
#define DFW_LOADER_STAGED_POLICY_H

#include "api/ops/stage.h"
#include "loader/state/listener.h"
#include "policy/policy.h"

struct realised;

/*
 * A staged policy runs beside the active one and decides nothing. The datapath checks each
 * packet that may begin a flow against both, and counts disagreements by peer and service; see
 * <dfw/staged_policy.h>. This module keeps the rules' names and some sample packets. The staged
 * policy is saved in policy/staged.json and survives a restart.
 */

/* in the state directory: a bundle, see bundle.h */
#define STAGED_POLICY_FILE "policy/staged.json"

extern const struct listener listener_staged_policy; /* its part is a struct realised */

/* Stages a policy in place of any previous one. Policy errors return -EINVAL and fill *errors. The
 * bundle comes in parts, since requests from other hosts are short.
 * The parts come in order. Then a request without a text stages or discards them. -EBUSY: another
 * sender's bundle is arriving. */
int staged_policy_part(struct realised *realised, const struct stage_part_arguments *request,
		       struct policy_errors *errors);
/* Takes a part of any other large request. The last one sets *bundle to the whole request.
 * `untrusted`: the part comes from a host that is no operator, and displaces no operator's. */
int staged_policy_gather(const struct request_part *part, bool untrusted, json_t **bundle);
/* Fills the zeroed *report for this host, unsorted. -EINVAL: there is no staged policy. */
int staged_policy_report(struct realised *realised, struct arena *arena,
			 struct stage_report *report, struct policy_errors *errors);
/* Loads a policy beside the active and the staged one for a moment, and adds to *ending the flows
 * that an apply would end. */
int staged_policy_dry_run(struct realised *realised, struct arena *arena, const json_t *bundle,
			  struct ending_flows *ending, struct policy_errors *errors);
/* Returns 1, or 0 if there was no staged policy. */
int staged_policy_discard(struct realised *realised);

#endif
