/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SERVER_INHERITED_H
#define DFW_SERVER_INHERITED_H

/* What an editor sees of a rule that is not its own, but decides at its vports. */

#include "ops/policy/rules.h"
#include "server/access/scope.h"

/* Whether the rule is a default, or in a tier that is not another tenant's. */
bool inherited_is_providers(const struct scope *scope, const struct active_rule *rule);
/* If the rule is inherited, writes its text anew, without what concerns other tenants. */
void inherited_rewrite(const struct scope *scope, struct arena *arena, struct active_rule *rule);

#endif
