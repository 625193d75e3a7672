/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_VM_EDIT_H
#define DFW_OPS_VM_EDIT_H

/* Which requests of `vport-set` are about a whole VM. dfwd changes one vport at a time, so dfwctl
 * and the API repeat such a request for each NIC that vm_select() finds. */

#include <jansson.h>
#include <stdbool.h>

/* Whether the request sets something that a VM has as a whole: its tags, its mode, or whether it
 * learns its addresses. */
bool vm_edit_is_for_all_nics(const json_t *arguments);
/* Returns the key of an argument that cannot be the same for several NICs, or NULL. */
const char *vm_edit_find_nic_setting(const json_t *arguments);

#endif
