/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_ETAG_H
#define DFW_ETAG_H

/* Conditional writes, as with If-Match of RFC 9110. The process that changes a vport or the policy
 * checks the condition, so no other write comes between. */

#include "common/encoding/record.h"

#define ETAG_LEN    20
#define ETAG_ABSENT "none" /* as a condition: the object does not exist */

/* Writes the ETag that GET gives this object, with its quotes, and returns it. "" for NULL. */
const char *etag_of(const json_t *object, char tag[ETAG_LEN]);
/* Checks the condition `match` against the current object `present`, which is NULL if it does not
 * exist. `match` is NULL (no condition), a list of ETags, "*" or ETAG_ABSENT. Returns 0, or
 * -ECANCELED by fail(). */
int etag_check(const char *match, const json_t *present);

/* Returns the part of a vport's JSON that its ETag covers: the fields that an operator has set.
 * `vport` comes from spec_to_json() or vport-show. NULL: no memory. */
json_t *vport_object(const json_t *vport);
/* Returns the object of /vms/NAME: the name or id of a VM, and what an operator has set for it. */
json_t *vm_object(const char *name, const struct string_map *settings);
/* Removes the members that the field table `record` hides from tenants. A tenant's ETag must not
 * depend on them: it would never match, and guessing ETags would reveal their values. */
void etag_narrow_to_tenant(json_t *object, const struct value_type *record);

#endif
