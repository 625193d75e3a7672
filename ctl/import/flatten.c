// SPDX-License-Identifier: GPL-2.0
/* Chains that jump and return, as one list in which the first match decides. */
#include <errno.h>
#include <string.h>

#include "firewall.h"

#define MAX_DECISIONS 20000
#define MAX_STEPS     1000000
#define MAX_JUMPS     32

/* The position where a chain resumes after the called chain returns. */
struct chain_frame {
	const struct import_chain *chain;
	size_t next;
	const struct chain_frame *parent;
	unsigned int depth;
};

/* A rule that affects later decisions: it only logs, or drops packets above a limit. */
struct pending {
	struct import_match match;
	const struct import_rule *rule;
	bool limits;
	bool said;
};

struct chain_walk {
	struct firewall *firewall;
	const struct import_chain *base;
	uint8_t state;
	struct decisions *list;
	LIST_OF(struct pending) pending;
	size_t steps;
	bool too_much;
};

enum outcome {
	GOES_ON, /* some packets are still undecided */
	DECIDED,
};

static bool lies_within(struct firewall *firewall, const struct import_match *inner,
			const struct import_match *outer)
{
	struct import_match both;

	return !outer->unsaid && match_both(firewall, inner, outer, &both) &&
	       match_equal(&both, inner);
}

static void limit_by(struct decision *decision, const struct import_rule *rule)
{
	if (rule->max_flows)
		decision->max_flows = rule->max_flows;
	else
		decision->limit = rule->limit;
}

static void add_decision(struct chain_walk *walk, struct decision decision)
{
	if (walk->list->nr >= MAX_DECISIONS) {
		walk->too_much = true;
		return;
	}
	for (size_t i = 0; i < walk->pending.nr; i++) {
		struct pending *pending = &walk->pending.items[i];
		struct import_match both;

		if (pending->limits && decision.verdict != VERDICT_ACCEPT)
			continue;
		if (lies_within(walk->firewall, &decision.match, &pending->match)) {
			decision.log |= pending->rule->log;
			if (pending->limits)
				limit_by(&decision, pending->rule);
			pending->said = true;
		} else if (pending->limits &&
			   match_both(walk->firewall, &decision.match, &pending->match, &both)) {
			struct decision part = decision;

			part.match = both;
			limit_by(&part, pending->rule);
			pending->said = true;
			*list_push(&walk->firewall->arena, walk->list) = part;
		}
	}
	*list_push(&walk->firewall->arena, walk->list) = decision;
}

static enum outcome walk_chain(struct chain_walk *walk, const struct chain_frame *frame,
			       const struct import_match *under);

/* Follows returning packets through the calling chains, down to the base chain's policy. */
static void finish_chain(struct chain_walk *walk, const struct chain_frame *frame,
			 const struct import_match *under)
{
	for (; frame; frame = frame->parent)
		if (walk_chain(walk, frame, under) == DECIDED)
			return;
	add_decision(walk, (struct decision){.match = *under,
					     .verdict = walk->base->drops ? VERDICT_DROP
									  : VERDICT_ACCEPT});
}

static void jump(struct chain_walk *walk, const struct chain_frame *frame,
		 const struct import_rule *rule, const struct import_match *under,
		 enum outcome *outcome)
{
	const struct import_chain *target =
		chain_find(walk->firewall, frame->chain->table, rule->target);
	struct chain_frame inner = {.chain = target, .parent = frame, .depth = frame->depth + 1};

	*outcome = GOES_ON;
	if (!target || inner.depth > MAX_JUMPS) {
		remark(walk->firewall, rule->place, "left out: there is no chain %s", rule->target);
		return;
	}
	if (rule->verdict == VERDICT_GOTO)
		inner.parent = frame->parent;
	*outcome = walk_chain(walk, &inner, under);
	if (rule->verdict == VERDICT_GOTO && *outcome == GOES_ON) {
		finish_chain(walk, frame->parent, under);
		*outcome = DECIDED;
	}
}

/* Handles a return. If its condition is unsaid, the packets are dropped: it is unknown whether the
 * rest of the chain or a caller decides them. */
static void give_back(struct chain_walk *walk, const struct chain_frame *frame,
		      const struct import_rule *rule, const struct import_match *match)
{
	if (!match->unsaid) {
		finish_chain(walk, frame->parent, match);
		return;
	}
	add_decision(walk,
		     (struct decision){.match = *match, .verdict = VERDICT_DROP, .rule = rule});
}

static bool drops_all(const struct chain_walk *walk, const struct chain_frame *frame,
		      const struct import_rule *rule)
{
	const struct import_chain *chain;

	if (rule->verdict == VERDICT_DROP || rule->verdict == VERDICT_REJECT)
		return true;
	if (rule->verdict != VERDICT_JUMP && rule->verdict != VERDICT_GOTO)
		return false;
	chain = chain_find(walk->firewall, frame->chain->table, rule->target);
	for (size_t i = 0; chain && i < chain->rules.nr; i++) {
		const struct import_rule *inner = &chain->rules.items[i];

		if (inner->verdict == VERDICT_DROP || inner->verdict == VERDICT_REJECT)
			return !inner->matches.nr && (inner->states & walk->state);
		if (inner->verdict != VERDICT_NONE)
			return false;
	}
	return false;
}

static enum outcome walk_rule(struct chain_walk *walk, const struct chain_frame *frame,
			      const struct import_rule *rule, const struct import_match *match,
			      bool all)
{
	bool accepts = rule->verdict == VERDICT_ACCEPT;
	bool drops = (rule->limit.over || rule->max_flows || !rule->target) &&
		     drops_all(walk, frame, rule);
	/* A limiting rule either drops packets above the limit, or diverts those within it. In the
	 * second case the policy drops the excess, too. */
	bool limits = rule->max_flows || (rule->limit.rate && (rule->limit.over || !drops));
	enum outcome outcome = DECIDED;

	if (rule->verdict == VERDICT_NONE && !rule->log)
		return GOES_ON;
	if (rule->verdict == VERDICT_NONE || (limits && !accepts))
		*list_push(&walk->firewall->arena, &walk->pending) = (struct pending){
			.match = *match, .rule = rule, .limits = rule->verdict && limits};
	if (rule->verdict == VERDICT_NONE || (limits && drops))
		return GOES_ON;
	switch (rule->verdict) {
	case VERDICT_JUMP:
	case VERDICT_GOTO:
		jump(walk, frame, rule, match, &outcome);
		return all ? outcome : GOES_ON;
	case VERDICT_RETURN:
		if (!all)
			give_back(walk, frame, rule, match);
		return GOES_ON;
	default:
		break;
	}
	add_decision(walk, (struct decision){.match = *match,
					     .verdict = rule->verdict,
					     .log = rule->log,
					     .limit = accepts ? rule->limit : (struct limit){},
					     .rule = rule});
	return all ? DECIDED : GOES_ON;
}

static enum outcome walk_chain(struct chain_walk *walk, const struct chain_frame *frame,
			       const struct import_match *under)
{
	static const struct import_match everything = {.families = FAMILIES};
	struct import_match left = *under, rest; /* without the packets that have returned */
	enum outcome end = DECIDED;

	for (size_t i = frame->next; i < frame->chain->rules.nr; i++) {
		const struct import_rule *rule = &frame->chain->rules.items[i];
		const struct import_match *matches =
			rule->matches.nr ? rule->matches.items : &everything;
		struct chain_frame here = {frame->chain, i + 1, frame->parent, frame->depth};

		if (!(rule->states & walk->state))
			continue;
		for (size_t j = 0; j < (rule->matches.nr ? rule->matches.nr : 1); j++) {
			struct import_match match;
			bool all;

			if (++walk->steps > MAX_STEPS || walk->too_much) {
				walk->too_much = true;
				return DECIDED;
			}
			if (!match_both(walk->firewall, &left, &matches[j], &match))
				continue;
			all = match_equal(&match, &left) && !matches[j].unsaid;
			if (rule->verdict == VERDICT_RETURN && !all && !rule->limit.rate &&
			    match_rest(walk->firewall, &left, &match, &rest)) {
				left = rest;
				end = GOES_ON;
				all = !left.families;
			} else if (walk_rule(walk, &here, rule, &match, all) == DECIDED) {
				return end;
			}
			if (all && rule->verdict == VERDICT_RETURN)
				return GOES_ON;
		}
	}
	return GOES_ON;
}

int flatten(struct firewall *firewall, const struct import_chain *chain, uint8_t state,
	    struct decisions *list)
{
	const struct chain_frame frame = {.chain = chain};
	const struct import_match under = {.families = chain->families};
	struct chain_walk walk = {
		.firewall = firewall, .base = chain, .state = state, .list = list};

	if (walk_chain(&walk, &frame, &under) == GOES_ON)
		finish_chain(&walk, NULL, &under);
	for (size_t i = 0; i < walk.pending.nr && state == STATE_NEW; i++)
		if (!walk.pending.items[i].said)
			remark(firewall, walk.pending.items[i].rule->place,
			       "left out: no later rule matches the same packets, so %s",
			       walk.pending.items[i].rule->log ? "nothing is logged"
							       : "nothing is limited");
	if (walk.too_much)
		remark(firewall, chain->place,
		       "%s: its jumps and returns make too many rules (more than %d)", chain->name,
		       MAX_DECISIONS);
	return walk.too_much ? -E2BIG : 0;
}
