/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_TAG_LABEL_H
#define DFW_TAG_LABEL_H

#include "common/base/arena.h"
#include "policy/policy.h"

#define MAX_LABEL_KEYS 8

/* Returns the name under which the flow log aggregates the vport by the comma-separated tag `keys`:
 * "crm/prod" for "app,env", or "dns/-" if it lacks the second tag. NULL if it has none of them. */
const char *tag_label(struct arena *arena, const struct policy_vport *vport, const char *keys);

/* Returns the value of the tag whose key is the first `length` bytes of `key`, or NULL. */
const char *tag_value(const struct policy_vport *vport, const char *key, size_t length);

/* The keys of the tags that name a VM's application, in lower case, up to a NULL. The report, the
 * console and suggestions group VMs by them. */
extern const char *const tag_application_keys[];
/* Whether this is one of those keys, in any case. */
bool tag_names_application(const char *key);

#endif
