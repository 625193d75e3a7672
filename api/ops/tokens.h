/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_TOKENS_H
#define DFW_OPS_TOKENS_H

#include "api/model/tokens.h"
#include "operation.h"

/* Sets *known to {"tokens": {id: record}, "operator", "informed"}, as this host has them. With an
 * `id`, a cluster's other records are left out. "operator": this host may change the cluster.
 * "informed": it has had the time to hear of revocations since its start. A record has "void" if
 * its host is revoked. Returns 0 or as dfw_run(). */
int tokens_read(const char *instance, const char *id, json_t **known);

/* Returns "valid", "expired" or "void". */
const char *token_state(const json_t *record);

#endif
