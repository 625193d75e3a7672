/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_ACCESS_REDACT_H
#define DFW_ACCESS_REDACT_H

/* Removes from results and messages what a user must not see. */

#include "scope.h"

/* Returns what the scope's user sees of a value, as a new reference; NULL if all of it is hidden.
 * It may change *value, and allocate from `arena`. Only an editor's scope must have been read. */
json_t *redact_value(const struct scope *scope, const struct value_type *type, struct arena *arena,
		     void *value);
/* Like redact_value(), for JSON. Only an operator sees JSON that is not of this type. */
json_t *redact_json(const struct scope *scope, const struct value_type *type, json_t *json);

/* Replaces the messages of a reply, a result or an element that name something outside the scope.
 * A name in `request`, the JSON of the editor's arguments, is no secret. That may be NULL. */
void redact_messages(const struct scope *scope, const char *request, json_t *value);

#endif
