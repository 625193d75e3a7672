/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SUGGESTION_MERGE_H
#define DFW_SUGGESTION_MERGE_H

/*
 * Merges suggested rules into the texts of the active policy. The result has these properties:
 *
 *   - All rules up to the last one that can deny a packet stay unchanged, and come before the
 *     suggested rules. So do the tiers of dfw-follow, which can get such a rule at any time. So a
 *     suggestion never opens what an explicit rule denies, whatever the vports and the time.
 *     The rule `rest` of an earlier suggestion counts as a default, not as such a rule.
 *   - A follower's last file has the platform's defaults. The suggestion goes before it and takes
 *     their place, unless they inspect traffic or a denial follows them.
 *   - No default allows. A vport that no rule covers is closed.
 *   - A suggestion for all vports replaces the remaining rules, which only allow or pass. A
 *     suggestion for a selection goes before them, and the other vports keep their verdicts. It
 *     replaces those that apply to the same selection.
 *   - A policy that uses host names keeps its trusted resolvers, and gets no new ones. Otherwise
 *     any server that a VM has asked on port 53 could redefine the names in the existing rules.
 *   - Groups, services, profiles and the tenants' parts stay.
 */

#include "libdfw/model/policy/bundle.h"
#include "policy/edit/draft.h"

/* The active policy, and the position of the suggested rules in it. */
struct merge_plan {
	struct policy_draft draft;
	struct string_list with_members; /* saved_members_names(); set by the caller */
	/* The caller also sets these: the members of the new `applied-to`, and lint's texts about
	 * the suggested rules that are shadowed, by "tier/rule". */
	struct string_list selection;
	struct string_map shadowed;
	bool all_vports;
	/* the policy uses host names, so the new rules need a tier with `applied-to`: a DNS rule
	 * there does not make its server a trusted resolver */
	bool confined;
	size_t nr_tiers_before; /* tiers that begin before the suggested rules */
	size_t nr_rules_before;
	size_t nr_rules_fixed; /* those of them up to the last denial */
	/* the include of a platform's defaults, if they come after the suggested rules; or NULL */
	const struct syntax_node *open_end;
	const char *hidden_by; /* the file of such defaults, if they come first; or NULL */
	bool joins_tier;       /* the rules go into the last of those tiers, not into a new one */
	bool untiered;	       /* that tier is the implicit one of rules outside any tier */
};

/* The parts of a suggestion, as whole lines of the policy language. */
struct suggested_texts {
	const char *groups;
	const char *rules; /* a tier, or bare rules if the plan has `joins_tier` */
	const char *last;  /* goes after all other rules; bare rules if the plan has `untiered` */
};

/* Fills in a zeroed plan for the bundle `active`. The caller frees the plan, also after an error.
 * Returns 0, -ENOMEM, or -EINVAL by fail(). */
int merge_plan_make(const struct policy_bundle *active, bool all_vports, struct merge_plan *plan);
/* Frees the plan's members. */
void merge_plan_free(struct merge_plan *plan);
/* Whether the merged policy still has this rule of the active one. */
bool merge_keeps_rule(const struct merge_plan *plan, const struct rule *rule);
/* Whether the merged policy still has the tier with this index. */
bool merge_keeps_tier(const struct merge_plan *plan, size_t index);

/* The active policy with the suggestion. */
struct merged_policy {
	struct policy_bundle bundle;
	const char *text; /* the whole policy as the text of one file */
};

/* Fills *merged from the arena. Returns 0, or fail() if it exceeds a limit of the language. */
int merge_suggestion(struct arena *arena, const struct merge_plan *plan,
		     const struct suggested_texts *texts, struct merged_policy *merged);

/* ---- Missing rules, which change no other rule ----------------------------------------------- */

/* A rule that goes directly before the one that denies its traffic. */
struct placed_rule {
	const struct rule *denial; /* of the plan's policy; NULL: a default */
	const char *text;	   /* one line, without a newline */
};

struct policy_additions {
	const char *groups; /* whole lines */
	LIST_OF(struct placed_rule) rules;
	struct string_list assertions; /* each one line, without a newline */
	const char *tier;	       /* the name of a new tier, if one is needed */
};

/* Whether the operator may put a rule before this denial, which is not so in a tenant's tier, nor
 * in a follower's apart from a platform's defaults. */
bool merge_can_precede(const struct rule *denial);
/* Returns the denial, or NULL for a default, before which a rule for `denial` goes. Denials with
 * the same result need the rule only once. */
const struct rule *merge_place_of(const struct merge_plan *plan, const struct rule *denial);
/* Like merge_suggestion(), with these additions. */
int merge_additions(struct arena *arena, const struct merge_plan *plan,
		    const struct policy_additions *additions, struct merged_policy *merged);
/* Like merge_suggestion(), with these changes of the plan's texts. */
int merge_splices(struct arena *arena, const struct merge_plan *plan, struct splices *splices,
		  struct merged_policy *merged);
/* Whether an earlier suggestion has ended with this rule. */
bool is_suggested_rest(const struct rule *rule);

#endif
