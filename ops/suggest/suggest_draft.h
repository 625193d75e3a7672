/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_SUGGEST_DRAFT_H
#define DFW_OPS_SUGGEST_DRAFT_H

/* A suggestion while it is being written, which the files that write it share. */

#include "ops/suggest/suggest_text.h"
#include "policy/language/model.h"

/* At the VM's end of a rule, `any` would leave out multicast and routed addresses. */
#define ALL_ADDRESSES	"0.0.0.0/0, ::/0"
#define MAX_WANTED_NAME 54

/* A set that keeps the order of insertion. It does not copy its strings. */
struct name_set {
	struct string_list names;
	struct hash_table table;
};

/* The suggestion while it is being written. */
struct draft {
	struct arena *arena;
	const struct segmentation *graph;
	const struct merge_plan *plan;
	const struct policy *active;
	const struct suggest_arguments *arguments;
	struct policy_suggestion *result;
	/* the clause " applied-to ..." for the new rules, or "" for all vports */
	const char *selection;
	const char *tier; /* the name of the tier that gets them */

	struct hash_table group_names; /* maps a wanted name and a members_key() to a name */
	const char **names_by_id;      /* of the graph's groups; NULL before the first use */
	struct hash_table taken;       /* maps "group web", "rule ssh", ... to its last suffix */
	struct string_list scanners;   /* their outside addresses */
	struct string_list groups;     /* the lines that define the new groups */
	/* those that overlap others; they come last, since the flow history shows each vport
	 * under the first group that contains it */
	struct string_list last_groups;
	struct hash_table active_groups; /* maps a members_key() to an operator's group */
	/* flow log rows that are reported only by a host that lacks their vports */
	size_t nr_unconfirmed;
};

#define add_text(made, list, ...) \
	(*list_push((made)->arena, list) = arena_printf((made)->arena, __VA_ARGS__))

struct side_text {
	struct string_list members;
	const char *label; /* for the rule's name; NULL unless there is a single member */
	bool wide;	   /* it has addresses that were not seen */
	bool inherited;	   /* VMs of later applications will be part of it */
	bool by_address;   /* the label is made of an address, such as host-192.0.2.1 */
};

/* ---- suggest_names.c ------------------------------------------------------------------------- */

/* Whether the set has the name. */
bool suggest_set_has(const struct name_set *set, const char *name);
/* Adds the name, unless the set has it. */
void suggest_set_add(struct arena *arena, struct name_set *set, const char *name);
/* Returns a quoted and escaped string of the policy language. */
const char *suggest_in_quotes(struct arena *arena, const char *text);
/* Reserves the names that the active policy contributes to the result. */
void suggest_take_active_names(struct draft *made);
/* Returns a valid and new name of a "group", "tier" or "rule". It resembles `wanted`. */
const char *suggest_new_name(struct draft *made, const char *kind, const char *wanted);
/* Notes the groups that new rules can use: those whose members are all in the operator's text. */
void suggest_take_active_groups(struct draft *made);
/* Whether this is the name of a generated group of clients. */
bool suggest_names_clients(const char *name);
/* Returns the name of the group with these members, and defines the group at its first use. The
 * same clients share one group. Other new groups are not reused, as their names would mislead. */
const char *suggest_define_group(struct draft *made, const char *wanted,
				 const struct string_list *members);
/* Like suggest_define_group(), for a group that overlaps the others. */
const char *suggest_define_last_group(struct draft *made, const char *wanted,
				      const struct string_list *members);
/* Returns the selector of the grouping tags that the group's vports have in common, or NULL. */
const char *suggest_confining_tags(struct draft *made, const struct node_group *group);
/* Confines the members to the group's tags, or a vport that they list by name would keep its rights
 * when it is retagged. */
void suggest_confine_to_tags(struct draft *made, const struct node_group *group,
			     struct string_list *members);
/* Returns the group's members. A pattern never selects a vport without the tags, since a guest's
 * owner may choose its name. */
struct string_list suggest_selectors_of_group(struct draft *made, const struct node_group *group);
/* Returns the name of the graph's group, and defines the group at its first use. */
const char *suggest_name_of_group(struct draft *made, const struct node_group *group);

/* ---- suggest_sides.c ------------------------------------------------------------------------- */

/* Returns the members of one end of a rule. If they are many, they become the group `wanted`. */
struct side_text suggest_text_of_side(struct draft *made, const struct rule_side *side,
				      const char *wanted);

/* ---- suggest_rules.c ------------------------------------------------------------------------- */

/* Adds the rules in the policy language that a derived one takes, with names that may clash. */
void suggest_add_rule_texts(struct draft *made, const struct derived_rule *rule,
			    struct rule_texts *texts);

#endif
