/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_ACCESS_CONFINE_H
#define DFW_ACCESS_CONFINE_H

#include "libdfw/model/vports/vm.h"
#include "server/access/scope.h"

/* Keeps the call of an editor (a tenant) within its scope, the tiers and vports that it manages.
 * Refuses arguments that reach beyond the scope, and narrows those that would otherwise cover other
 * tenants. The operation must be open to editors, and `arguments` must have passed
 * operation_check(). Returns 0, or a negative errno by fail() or forbid(). */
int confine_arguments(const struct scope *scope, const struct operation *row, json_t *arguments);

#endif
