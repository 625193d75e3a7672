/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_VPORT_TEXT_H
#define SYNC_DAEMON_VPORT_TEXT_H

#include <jansson.h>

#include "sync/messages.h"

/* Converts a vport between the registry's form and dfwd's JSON: "name", the fields of <vport.h>,
 * "attached", "ready", "held", "open". */

/* Encodes a vport for the registry. Returns 0, -EINVAL if it is malformed, or -EMSGSIZE. */
int vport_from_json(const json_t *json, uint8_t value[ENTRY_VALUE_MAX], uint16_t *nr);

struct arena;
struct vport_info;
/* Decodes a registry value into *info, with its texts in `arena`. Errors: -EBADMSG, -ENOMEM. */
int vport_to_info(struct uuid vport, uint64_t epoch, struct slice value, struct arena *arena,
		  struct vport_info *info);
/* The same into JSON, from which dfwd can create the vport. It also has "uuid" and "epoch". */
int vport_to_json(struct uuid vport, uint64_t epoch, struct slice value, json_t **json);

#endif
