/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_VPORT_TEXT_H
#define SYNC_DAEMON_VPORT_TEXT_H

#include <jansson.h>

#include "sync/messages.h"

/* Converts a vport between the registry's form and dfwd's JSON: "name", the fields of <vport.h>,
 * "attached", "ready", "held", "open". */

/* Encodes a vport for the registry. Returns 0, -EINVAL if it is malformed, or -EMSGSIZE. */
int vport_from_json(const json_t *json, uint8_t value[ENTRY_VALUE_MAX], uint16_t *nr);
/* Decodes a registry value into JSON, and adds "uuid" and "epoch" so that dfwd can create the
 * vport. Errors: -EBADMSG, -ENOMEM. */
int vport_to_json(struct uuid vport, uint64_t epoch, struct slice value, json_t **json);

/* Whether the encoded vport is open, that is, passes traffic unfiltered. */
bool vport_value_is_open(struct slice slice);
bool vport_has_learned_addresses(struct slice slice);

#endif
