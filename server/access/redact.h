/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_ACCESS_REDACT_H
#define DFW_ACCESS_REDACT_H

/* Removes from results and messages what a user must not see. */

#include "server/access/scope.h"

/* Returns the part of a value that scope->user may see, as a new reference; NULL if all of it is
 * hidden. It may change *value, and allocate from `arena`. For an editor, call scope_read_active()
 * first; other roles need only scope->user. */
json_t *redact_value(const struct scope *scope, const struct value_type *type, struct arena *arena,
		     void *value);
/* Like redact_value(), for JSON. If the JSON does not match `type`, only an operator gets it.
 * It may change `json`. */
json_t *redact_json(const struct scope *scope, const struct value_type *type, json_t *json);

/* Rewrites the error messages in a reply to an editor, including those about hosts that did not
 * answer. Each is rebuilt from its error code and the arguments that the editor may see. */
void redact_errors(const struct scope *scope, json_t *reply);

#endif
