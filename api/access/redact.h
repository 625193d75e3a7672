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

/* Writes the error of an editor's reply, and those of its missing hosts, anew from their codes and
 * the arguments that the editor may see. */
void redact_errors(const struct scope *scope, json_t *reply);

#endif
