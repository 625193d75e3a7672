/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_CONTROL_ATTACHMENTS_H
#define DFW_CONTROL_ATTACHMENTS_H

/*
 * A request to a daemon of the same host may carry its long strings as attachments. A policy's text
 * has megabytes, and escaping and unescaping it as JSON would take as long as parsing the policy.
 *
 *   JSON NUL STRING NUL STRING ...
 *
 * In the JSON, each attached string is replaced by "\u0000". A message without attachments is plain
 * JSON. That is all that passes between hosts.
 */

#include <jansson.h>

#define ATTACHMENT_MIN_BYTES (64 << 10)

/* Returns the message for `json` in malloc'd memory, which has a NUL after its *bytes bytes. */
char *attachments_dump(const json_t *json, size_t *bytes);
/* Parses a message. Returns a new reference, or NULL if the message is malformed. */
json_t *attachments_load(const char *message, size_t bytes);

#endif
