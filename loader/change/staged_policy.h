/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_STAGED_POLICY_H
#define DFW_LOADER_STAGED_POLICY_H

#include <jansson.h>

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
 * The parts come in order, each as {"sender": an id, "offset", "bytes": total size, "text"}. Then
 * {"sender", "stage": true} stages the bundle; false discards it. -EBUSY: another sender's bundle
 * is arriving. */
int staged_policy_part(struct realised *realised, const json_t *part, struct policy_errors *errors);
/* Takes such a part of the policy of a dry run. The last one sets *bundle.
 * `untrusted`: the part comes from a host that is no operator, and displaces no other's. */
int staged_policy_gather(const json_t *part, bool untrusted, json_t **bundle);
/* Returns the result of the operation stage-report, unsorted. -EINVAL: there is no staged
 * policy. */
int staged_policy_report(struct realised *realised, json_t **report, struct policy_errors *errors);
/* Loads a policy beside the active and the staged one for a moment. Adds to `result` the "flows"
 * that an apply would end, and their number, "ends". */
int staged_policy_dry_run(struct realised *realised, const json_t *bundle, json_t *result,
			  struct policy_errors *errors);
/* Returns 1, or 0 if there was no staged policy. */
int staged_policy_discard(struct realised *realised);

#endif
