/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_RULE_EDIT_H
#define DFW_RULE_EDIT_H

/* Adds or removes one rule in the texts of a bundle (<bundle.h>). All other bytes of a text stay. A
 * JSON file keeps its order and its indentation. */

#include "bundle.h"

struct rule_edit {
	/* A rule in the language, with or without "NAME:". For removal also NAME or TIER/NAME. */
	const char *rule;
	const char *tier;	    /* NULL: the last tier; for removal, any */
	const char *before, *after; /* the name of the neighbour; both NULL: the end of the tier */
	bool first;		    /* the start of the tier */
	unsigned int number;	    /* a rule without a name becomes rule-NUMBER, or a higher one */

	/* The results. The caller frees both texts. */
	char *name;   /* TIER/NAME */
	char *text;   /* the rule as policy_rule_text() gives it */
	bool changed; /* false: the policy has this rule already */
};

/* Both change `bundle` in place. They return 0; -EINVAL, with *errors filled or by fail(); or
 * -ENOMEM. After an error the bundle must not be used. */
int rule_edit_add(json_t *bundle, struct rule_edit *edit, struct policy_errors *errors);
/* Like rule_edit_add, but removes the rule. */
int rule_edit_remove(json_t *bundle, struct rule_edit *edit, struct policy_errors *errors);

#endif
