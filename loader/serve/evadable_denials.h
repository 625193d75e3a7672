/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_EVADABLE_DENIALS_H
#define DFW_LOADER_EVADABLE_DENIALS_H

#include "common/encoding/record.h"

struct policy_vport;
struct realised;

/* Describes, by rule, the operator's denials that an owner of a guest on this host can evade. */
struct string_map evadable_denials_list(const struct realised *realised, struct arena *arena);
/* Returns the keys whose change from `before` to `after` is one that an owner can make, and would
 * take the vport of Proxmox VE out of such a denial. Each has that rule's name. */
struct string_map evadable_denials_keep_tags(const struct realised *realised, struct arena *arena,
					     const struct policy_vport *vport,
					     const struct string_map *before,
					     const struct string_map *after);

#endif
