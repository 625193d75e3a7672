/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_RULESET_H
#define POLICY_RULESET_H

/* Builds the rule set of each list, and adds the rows of new classes to it. The functions may call
 * out_of_memory(). */

#include "policy/compile/partitions.h"

/* Fills in list->sets, once the list's rules have their conditions. */
void ruleset_list_sets(struct compiler *compiler, struct rule_list *list);
/* Appends to compiler->out the rule sets of the lists that have none yet. */
void rulesets_build(struct compiler *compiler);
void ruleset_rows_free(struct ruleset_rows *rows);

/* These give a new class its rows, and record them in *changes. The class must have its parts
 * already. They return 0, or -ENOSPC if the rule set has no room. */

/* For a class of addresses that is in these sets. `bits` is scratch for one row. */
int ruleset_add_class(struct compiled_ruleset *ruleset, uint32_t class, const struct set_list *sets,
		      uint64_t *bits, struct row_changes *changes);
/* For a class of values that the rules treat like the class `origin`. */
int ruleset_copy_class(struct compiled_ruleset *ruleset, enum dfw_dimension dimension,
		       uint32_t class, uint32_t origin, struct row_changes *changes);

/* Fills in out->rules, and what out->header says of them. It is in rule_infos.c. */
void rule_infos_build(const struct compiler *compiler, const struct rule_list *list,
		      struct compiled_ruleset *out);

#endif
