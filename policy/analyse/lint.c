// SPDX-License-Identifier: GPL-2.0
/* Finds rules that are shadowed, redundant or probably mistaken.
 *
 * A rule is "used" if it decides some packet, and "needed" if some packet would be treated
 * differently without it. The search for such a packet fixes one packet field (level) at a time. A
 * row stands for values of that field which no rule tells apart. `guard-dns` is the filter that
 * lets a vport query only the host names that its rules allow. */
#include <errno.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>

#include "policy/analyse/boxes.h"
#include "policy/compile/compile.h"
#include "policy/followed.h"
#include "policy/analyse/lint.h"
#include "policy/analyse/lookup.h"
#include "policy/analyse/multicast.h"
#include "policy/analyse/queries.h"
#include "common/base/sorted.h"
#include "policy/analyse/local_peers.h"
#include "policy/analyse/tenant_values.h"
#include "policy/analyse/unaddressed.h"
#include "common/base/util.h"
#include "policy/language/words.h"

/* The budget of steps for all searches: a few seconds. One rule gets only 1/RULE_SHARE of what
 * remains, since a rule that thousands of others overlap could use it all up. */
#define MAX_WORK   1000000000UL
#define RULE_SHARE 64

const char *const lint_kind_names[LINT_KINDS] = {
	[LINT_NEVER] = "never",
	[LINT_SHADOWED] = "shadowed",
	[LINT_REDUNDANT] = "redundant",
	[LINT_CONFLICT] = "conflict",
	[LINT_WIDE] = "wide",
	[LINT_EMPTY] = "empty",
	[LINT_NAMELESS] = "nameless",
	[LINT_DNS] = "dns",
	[LINT_RESOLVER] = "resolver",
	[LINT_TENANT] = "tenant",
	[LINT_NO_ADDRESS] = "no-address",
	[LINT_BYPASS] = "bypass",
	[LINT_MULTICAST] = "multicast",
	[LINT_NAT] = "nat",
};

/* The results for one rule, over all vports. */
struct rule_record {
	const struct rule *rule; /* NULL in the record of the default rules */
	bool matches;		 /* it matches some packet */
	bool used;		 /* it decides some packet */
	bool needed;		 /* some packet would be decided differently without it */
	bool wide;
	/* it is the first rule that allows some DNS query under `guard-dns` */
	bool asks;
	/* a port for encrypted DNS that the rule opens to any address, so that `guard-dns` can be
	 * evaded; or NULL */
	const struct word *evades;
	bool unsure;			       /* the search for `used` or `needed` gave up */
	const struct dfw_rule_info *hidden_by; /* a single rule that hides all of it */
	const struct dfw_rule_info *conflict;
	const struct dfw_rule_info *bypass; /* it allows what this rule is meant to inspect */
	/* for a rule that closes some vports: a later rule for all vports that would allow some of
	 * their traffic */
	const struct dfw_rule_info *hides;
	bool only_to_vports; /* its `to` names no address */
	/* a vport on which the rule's host names cannot work, since it has no trusted resolver */
	const char *lacks_resolver;
};

/* The vports that use a rule set. */
struct users {
	enum dfw_direction direction;
	bool any_address; /* one of these vports treats every local address as its own */
	bool foreign;	  /* one of these vports may receive packets for addresses not its own */
	/* for each address class: whether one of these vports owns an address in it */
	bool *own;
};

struct linter {
	const struct policy *policy;
	const struct compiled *compiled;
	const struct policy_vport *vports;
	struct policy_lint *out;
	struct arena arena;
	struct regions regions;
	struct rule_record *records; /* one for each rule, in order, and one for the defaults */
	struct hash_table record_by_id;
	struct users *users; /* for each rule set, a summary of the vports that use it */
	bool *every_class;   /* for each address class: whether it contains any address */
	size_t nr_vports;
	const struct policy_member *members;
	size_t nr_members;
	struct boxes boxes; /* the rule set being checked; the search uses its arena, too */
	size_t work, dns_work;
	bool has_names; /* a rule of the policy has host names */
	/* for each profile: a vport whose DNS queries are all refused, or NULL */
	const char **mute;
};

/* ---- Searches -------------------------------------------------------------------------------- */

/* The first pass finds the rules that decide a packet. The second finds which of them make a
 * difference. */
enum lint_query {
	QUERY_USED,
	QUERY_NEEDED,
};

/* How the values that two rules match in one dimension overlap. */
struct meeting {
	bool meet;
	bool first_more;
	bool second_more;
};

#define MAX_MEETINGS 65536

struct known_meeting {
	uint32_t columns[2];
	const struct box_dimension *dimension;
	struct meeting meeting;
};

/* Searches for a packet that proves a rule used or needed. It goes level by level through the rows
 * that the rule accepts. */
struct seeker {
	struct linter *linter;
	struct boxes *boxes;
	struct rule_record **records; /* indexed by the rule's number in `boxes` */
	enum lint_query query;
	bool is_foreign; /* the packets are for addresses that the vport does not list */
	enum box_protocol protocol;
	uint32_t rule;
	struct hash_table seen; /* lists that were searched in vain; in boxes->scratch */
	struct box_list *all[BOX_PROTOCOLS];
	/* the rules that match each service; NULL: not computed yet */
	struct box_list **of_service[BOX_PROTOCOLS];
	struct box_list *lists[BOX_LEVELS + 1];
	struct box_list *filtered[BOX_LEVELS + 1];
	struct box_parts parts[BOX_LEVELS];
	bool *on_way;
	struct known_meeting *meetings;
	size_t nr_meetings;
	size_t left; /* steps left for this rule */
	bool gave_up;
};

static unsigned int seeker_keep(const struct seeker *seeker)
{
	if (seeker->query == QUERY_NEEDED)
		return 2;
	return 1;
}

/* Whether the rule sees these packets only because a denial covers every address of its vports.
 * That does not count as a use, or no denial could ever be shadowed by an allowance. */
static bool is_widened(const struct seeker *seeker, uint32_t rule)
{
	const struct rule_record *record = seeker->records[rule];

	return seeker->is_foreign && record->only_to_vports && rule_denies(record->rule);
}

/* Charges `work` steps. Returns false if this rule's budget or the total is used up. */
static bool seeker_spend(struct seeker *seeker, size_t work)
{
	size_t *left = &seeker->linter->work;

	*left -= MIN(work, *left);
	seeker->left -= MIN(work, seeker->left);
	return *left > 0 && seeker->left > 0;
}

/* Returns the deciding rule for a packet that all rules of the list accept, ignoring `left_out`.
 * Marks in `on_way` the rules that the packet visits. */
static uint32_t seeker_follow(const struct seeker *seeker, const struct box_list *list,
			      uint32_t left_out, bool *on_way)
{
	uint32_t next = 0;

	for (uint32_t i = 0; i < list->nr; i++) {
		uint32_t rule = list->rules[i];

		if (rule < next || rule == left_out)
			continue;
		if (on_way)
			on_way[i] = true;
		if (boxes_rule(seeker->boxes, rule)->action != DFW_ACTION_PASS)
			return rule;
		next = boxes_next_tier(seeker->boxes, rule);
	}
	return list->rules[list->nr - 1];
}

/* Whether two rules treat a packet and its flow alike. */
static bool same_effect(const struct boxes *boxes, uint32_t first, uint32_t second)
{
	const struct dfw_rule_info *a = boxes_rule(boxes, first), *b = boxes_rule(boxes, second);
	const uint8_t felt =
		DFW_RULE_LOG | DFW_RULE_STATELESS | DFW_RULE_LIMIT_SOURCE | DFW_RULE_HELPERS;

	/* Rules with limits always differ: each has its own counter. */
	return boxes->outcomes[first] == boxes->outcomes[second] && a->on_change == b->on_change &&
	       !((a->flags ^ b->flags) & felt) &&
	       !memcmp(a->helpers, b->helpers, sizeof(a->helpers)) && !a->max_flows &&
	       !b->max_flows && !a->new_flows && !b->new_flows;
}

/* Compares the rows that two rules accept: whether they overlap, and whether each has rows that the
 * other lacks. */
static struct meeting meet_columns(const struct box_dimension *dimension,
				   const struct box_column *a, const struct box_column *b)
{
	uint32_t i = 0, j = 0, both = 0, only_a, only_b, neither;

	while (i < a->nr && j < b->nr) {
		uint32_t row = a->rows[i], other = b->rows[j];

		if (row == other)
			both++;
		if (row <= other)
			i++;
		if (other <= row)
			j++;
	}
	only_a = a->nr - both;
	only_b = b->nr - both;
	neither = dimension->nr_rows - both - only_a - only_b;
	if (a->inverted && b->inverted)
		return (struct meeting){neither, only_b, only_a};
	if (a->inverted)
		return (struct meeting){only_b, neither, both};
	if (b->inverted)
		return (struct meeting){only_a, both, neither};
	return (struct meeting){both, only_a, only_b};
}

static struct meeting meet(struct seeker *seeker, const struct box_dimension *dimension,
			   uint32_t first, uint32_t second)
{
	uint32_t columns[2] = {dimension->column_of[first], dimension->column_of[second]};
	struct known_meeting *known =
		&seeker->meetings[(columns[0] * 2654435761U ^ columns[1] * 40503U ^
				   (uint32_t)(dimension - &seeker->boxes->services[0]) * 7919U) %
				  seeker->nr_meetings];
	const struct box_column *a = &dimension->columns[columns[0]];
	const struct box_column *b = &dimension->columns[columns[1]];

	if (known->dimension == dimension && known->columns[0] == columns[0] &&
	    known->columns[1] == columns[1])
		return known->meeting;
	seeker_spend(seeker, (a->nr + b->nr) / 4);
	*known = (struct known_meeting){
		{columns[0], columns[1]}, dimension, meet_columns(dimension, a, b)};
	return known->meeting;
}

static const struct box_column *column_of(const struct box_dimension *dimension, uint32_t rule)
{
	return &dimension->columns[dimension->column_of[rule]];
}

/* Whether two rules share a row. Also returns true if the check would be slow. */
static bool may_meet(const struct box_dimension *dimension, uint32_t before, uint32_t rule)
{
	const struct box_column *column = column_of(dimension, rule);

	for (uint32_t i = 0; i < column->nr && i < 8 && !column->inverted; i++)
		if (box_accepts(dimension, column->rows[i], before))
			return true;
	return column->inverted || column->nr > 8;
}

/* Keeps the rules that overlap the examined rule on the remaining levels. The result is empty if an
 * earlier rule decides all of its remaining packets. */
static void filter_list(struct seeker *seeker, enum box_level level, const struct box_list *from,
			struct box_list *to)
{
	bool passes = false;

	to->nr = to->nr_first = 0;
	for (uint32_t i = 0; i < from->nr; i++) {
		uint32_t rule = from->rules[i];
		bool meets = true, covers = true;

		if (rule > seeker->rule && seeker->query == QUERY_USED)
			break;
		/* A quick test first: most rules differ in their addresses. */
		if (!may_meet(&seeker->boxes->local, rule, seeker->rule) ||
		    (level <= BOX_REMOTE && !may_meet(&seeker->boxes->remote, rule, seeker->rule)))
			continue;
		for (enum box_level below = level; below < seeker->boxes->last && meets; below++) {
			struct meeting meeting = meet(
				seeker, boxes_dimension(seeker->boxes, seeker->protocol, below),
				rule, seeker->rule);

			meets = meeting.meet;
			covers &= !meeting.second_more;
		}
		if (!meets)
			continue;
		to->rules[to->nr++] = rule;
		passes |= boxes_rule(seeker->boxes, rule)->action == DFW_ACTION_PASS;
		if (!covers || passes || rule == seeker->rule)
			continue;
		if (rule < seeker->rule)
			to->nr = 0;
		break;
	}
	to->nr_first = to->nr;
}

/* Answers the query after the last level, where the list holds the rules that match one
 * packet. */
static bool shown_by_packet(struct seeker *seeker, const struct box_list *list, uint32_t place)
{
	uint32_t decides, instead;
	bool on_way;

	memset(seeker->on_way, 0, list->nr * sizeof(*seeker->on_way));
	decides = seeker_follow(seeker, list, REGION_NONE, seeker->on_way);
	on_way = seeker->on_way[place];
	if (seeker->query == QUERY_USED) {
		for (uint32_t i = 0; i < list->nr; i++)
			if (seeker->on_way[i] && !is_widened(seeker, list->rules[i]))
				seeker->records[list->rules[i]]->used = true;
		return on_way;
	}
	if (!on_way)
		return false;
	instead = seeker_follow(seeker, list, seeker->rule, NULL);
	return instead != decides && !same_effect(seeker->boxes, decides, instead);
}

/* Returns the rule's index in the list, or list->nr if it is absent. */
static uint32_t place_of_rule(const struct box_list *list, uint32_t rule)
{
	const uint32_t at = (uint32_t)LOWER_BOUND(i, 0, list->nr, list->rules[i] < rule);

	if (at < list->nr && list->rules[at] == rule)
		return at;
	return list->nr;
}

/* Whether the later rules would treat every packet as the examined rule does. */
static bool all_alike(const struct seeker *seeker, const struct box_list *list, uint32_t place)
{
	const struct dfw_rule_info *info = boxes_rule(seeker->boxes, seeker->rule);

	if (info->action == DFW_ACTION_PASS)
		return false;
	for (uint32_t i = place + 1; i < list->nr; i++) {
		const struct dfw_rule_info *other = boxes_rule(seeker->boxes, list->rules[i]);

		if (other->action != DFW_ACTION_PASS &&
		    !same_effect(seeker->boxes, seeker->rule, list->rules[i]))
			return false;
	}
	return true;
}

static bool seek(struct seeker *seeker, enum box_level level, const struct box_list *all);

/* Narrows the list to a row, and searches the next level. The first level's results are the same
 * for all rules, and are cached. */
static bool seek_row(struct seeker *seeker, enum box_level level, const struct box_list *list,
		     uint32_t row)
{
	struct box_list **kept =
		level == BOX_SERVICE && row < seeker->boxes->services[seeker->protocol].nr_rows
			? &seeker->of_service[seeker->protocol][row]
			: NULL;
	struct box_list *next = seeker->lists[level + 1];

	if (kept && *kept)
		return seek(seeker, level + 1, *kept);
	boxes_narrow(seeker->boxes, seeker->protocol, level, list, row, seeker_keep(seeker), next);
	seeker_spend(seeker, list->nr);
	if (kept)
		*kept = arena_copy(&seeker->boxes->arena, next, box_list_bytes(next));
	return seek(seeker, level + 1, next);
}

static bool seek_rows(struct seeker *seeker, enum box_level level, const struct box_list *list)
{
	const struct box_dimension *dimension =
		boxes_dimension(seeker->boxes, seeker->protocol, level);
	const struct box_column *column = column_of(dimension, seeker->rule);
	struct box_parts *parts = &seeker->parts[level];
	bool shown = false;

	if (!column->inverted && column->nr <= 32) {
		for (uint32_t i = 0; i < column->nr && !shown && !seeker->gave_up; i++)
			shown = seek_row(seeker, level, list, column->rows[i]);
		return shown;
	}
	seeker_spend(seeker, boxes_part(dimension, list, parts));
	for (uint32_t part = 0; part < parts->nr && !shown && !seeker->gave_up; part++)
		if ((part || parts->rows_of_first) &&
		    box_accepts(dimension, parts->row[part], seeker->rule))
			shown = seek_row(seeker, level, list, parts->row[part]);
	return shown;
}

/* Searches for a packet which proves that the rule is used, or needed. Returns true at the first
 * one. */
static bool seek(struct seeker *seeker, enum box_level level, const struct box_list *all)
{
	struct box_list *list = seeker->filtered[level];
	uint32_t place, number;
	uint64_t key[2];

	filter_list(seeker, level, all, list);
	seeker_spend(seeker, all->nr);
	place = place_of_rule(list, seeker->rule);
	if (place == list->nr)
		return false;
	if (level == seeker->boxes->last)
		return shown_by_packet(seeker, list, place);
	if (seeker->query == QUERY_NEEDED && all_alike(seeker, list, place))
		return false;
	if (seeker->query == QUERY_USED && place == 0)
		return true;
	if (!seeker_spend(seeker, 16 + list->nr / 4)) {
		seeker->gave_up = true;
		return false;
	}
	list->level = level;
	box_list_key(list, key);
	return hash_table_number(&seeker->boxes->scratch, &seeker->seen, key, sizeof(key),
				 &number) &&
	       seek_rows(seeker, level, list);
}

/* ---- Rules by themselves --------------------------------------------------------------------- */

static bool accepts_all(const struct box_dimension *dimension, uint32_t rule)
{
	return column_of(dimension, rule)->inverted && !column_of(dimension, rule)->nr;
}

static bool accepts_none(const struct box_dimension *dimension, uint32_t rule)
{
	return !column_of(dimension, rule)->inverted && !column_of(dimension, rule)->nr;
}

static bool box_matches(const struct boxes *boxes, uint32_t rule)
{
	if (accepts_none(&boxes->time, rule) || accepts_none(&boxes->remote, rule) ||
	    accepts_none(&boxes->local, rule))
		return false;
	for (int i = 0; i < BOX_PROTOCOLS; i++)
		if (!accepts_none(&boxes->services[i], rule) &&
		    !accepts_none(&boxes->sources[i], rule))
			return true;
	return false;
}

/* Whether the rule matches every remote address and every service. Match fields do not count:
 * the sender chooses a DSCP, and a VLAN may lead anywhere. */
static bool is_wide(const struct boxes *boxes, uint32_t rule)
{
	bool wide = accepts_all(&boxes->remote, rule);

	for (int i = 0; i < BOX_PROTOCOLS; i++)
		wide &= accepts_all(&boxes->services[i], rule) &&
			accepts_all(&boxes->sources[i], rule);
	return wide;
}

/* Compares two rules on all levels but `ignored`, which may be BOX_LEVELS. */
static struct meeting meet_on_levels(struct seeker *seeker, uint32_t first, uint32_t second,
				     enum box_level ignored)
{
	const struct boxes *boxes = seeker->boxes;
	struct meeting all = {};

	for (enum box_level level = BOX_REMOTE; level < boxes->last; level++) {
		const struct meeting one =
			meet(seeker, boxes_dimension(boxes, BOX_TCP, level), first, second);

		if (level == ignored)
			continue;
		if (!one.meet)
			return (struct meeting){};
		all.first_more |= one.first_more;
		all.second_more |= one.second_more;
	}
	for (int i = 0; i < BOX_PROTOCOLS; i++) {
		struct meeting service = meet(seeker, &boxes->services[i], first, second);
		struct meeting source = meet(seeker, &boxes->sources[i], first, second);

		all.meet |= service.meet && source.meet;
		all.first_more |= service.first_more || source.first_more;
		all.second_more |= service.second_more || source.second_more;
	}
	return all;
}

/* Whether the earlier rule has the action of the later one, and its `mirror` and `inspect` if it
 * has any. */
static bool does_as_much(const struct boxes *boxes, uint32_t earlier, uint32_t later)
{
	return boxes->outcomes[later] == boxes->outcomes[earlier] ||
	       boxes->outcomes[later] == boxes_rule(boxes, earlier)->action;
}

/* Looks for an earlier rule that hides this rule completely or conflicts with it. */
static void look_back(struct seeker *seeker, uint32_t rule)
{
	const struct dfw_rule_info *info = boxes_rule(seeker->boxes, rule);
	struct rule_record *record = seeker->records[rule];

	for (uint32_t before = 0; before < rule; before++) {
		const struct dfw_rule_info *other = boxes_rule(seeker->boxes, before);
		struct meeting meeting;

		if (other->action == DFW_ACTION_PASS || info->action == DFW_ACTION_PASS ||
		    !seeker->records[before]->used ||
		    (record->used && does_as_much(seeker->boxes, before, rule)))
			continue;
		/* A host name could resolve to any address; that alone is not reported as a
		 * conflict. */
		if (record->used && (info->flags ^ other->flags) & DFW_RULE_NAMES &&
		    !accepts_all(&seeker->boxes->remote, before) &&
		    !accepts_all(&seeker->boxes->remote, rule))
			continue;
		if (!may_meet(&seeker->boxes->remote, before, rule) ||
		    !may_meet(&seeker->boxes->local, before, rule))
			continue;
		if (!seeker_spend(seeker, 8))
			return;
		meeting = meet_on_levels(seeker, before, rule, BOX_LEVELS);
		if (!meeting.meet)
			continue;
		if (!record->used && !meeting.second_more) {
			record->hidden_by = other;
			return;
		}
		if (record->used && meeting.first_more && meeting.second_more) {
			record->conflict = other;
			return;
		}
	}
}

static bool inspects(const struct rule_record *record)
{
	return record->rule && record->rule->inspector;
}

/* Whether `first` matches all that `second` does, apart from the local address. */
static bool covers_traffic(struct seeker *seeker, uint32_t first, uint32_t second)
{
	const struct meeting meeting = meet_on_levels(seeker, first, second, BOX_LOCAL);

	return meeting.meet && !meeting.second_more;
}

/* Whether a rule before `allowing` denies or inspects all that this has in common with `rule`. */
static bool is_intercepted(struct seeker *seeker, uint32_t rule, uint32_t allowing)
{
	for (uint32_t before = 0; before < allowing && seeker_spend(seeker, 8); before++) {
		const struct rule_record *record = seeker->records[before];

		if ((!rule_denies(record->rule) && !inspects(record)) ||
		    meet(seeker, &seeker->boxes->local, before, allowing).second_more)
			continue;
		if (covers_traffic(seeker, before, rule) ||
		    covers_traffic(seeker, before, allowing))
			return true;
	}
	return false;
}

/* `inspect` allows, so it matches only the addresses that a vport lists. Looks for a later rule
 * that allows the same traffic to the VM's other addresses, uninspected. */
static void find_bypass(struct seeker *seeker, uint32_t rule)
{
	const struct boxes *boxes = seeker->boxes;
	struct rule_record *record = seeker->records[rule];

	seeker->left = seeker->linter->work / RULE_SHARE;
	for (uint32_t later = rule + 1; later < boxes->end[0] && !record->bypass; later++) {
		const struct dfw_rule_info *info = boxes_rule(boxes, later);

		if (info->action != DFW_ACTION_ALLOW || inspects(seeker->records[later]) ||
		    !box_matches(boxes, later))
			continue;
		if (!seeker_spend(seeker, 8))
			return;
		if (meet_on_levels(seeker, rule, later, BOX_LOCAL).meet &&
		    !is_intercepted(seeker, rule, later))
			record->bypass = info;
	}
}

static bool closes_some_vports(const struct rule *rule)
{
	return rule_denies(rule) && rule_acts_as_default(rule) &&
	       (rule->applied_to.nr || rule->tier->applied_to.nr);
}

/* Whether the rule allows particular services, and is not confined to some vports. */
static bool is_shared_rule(const struct rule_record *record)
{
	const struct rule *rule = record->rule;

	return record->used && rule->action == DFW_ACTION_ALLOW && rule->services.nr &&
	       !rule->applied_to.nr && !rule->tier->applied_to.nr;
}

/* Whether one of the rules before `end` matches all that `rule` does. */
static bool is_covered_before(struct seeker *seeker, uint32_t end, uint32_t rule)
{
	for (uint32_t before = 0; before < end; before++) {
		const struct meeting meeting = meet_on_levels(seeker, before, rule, BOX_LEVELS);

		if (!seeker_spend(seeker, 8) || (meeting.meet && !meeting.second_more))
			return true;
	}
	return false;
}

/* Looks for a shared rule that these vports lose to the rule that closes them. */
static void find_hidden_rule(struct seeker *seeker, uint32_t closing)
{
	struct rule_record *record = seeker->records[closing];

	seeker->left = seeker->linter->work / RULE_SHARE;
	for (uint32_t later = closing + 1; later + 1 < seeker->boxes->end[0] && !record->hides;
	     later++)
		if (is_shared_rule(seeker->records[later]) && box_matches(seeker->boxes, later) &&
		    !is_covered_before(seeker, closing, later))
			record->hides = boxes_rule(seeker->boxes, later);
}

/* Finds out whether one rule is used, or needed, unless another rule set has shown that already. */
static void ask_rule(struct seeker *seeker, uint32_t rule)
{
	struct rule_record *record = seeker->records[rule];
	bool *answer = seeker->query == QUERY_USED ? &record->used : &record->needed;
	bool shown = false;

	if (*answer ||
	    (seeker->query == QUERY_NEEDED && !record->used && !is_widened(seeker, rule)))
		return;
	seeker->rule = rule;
	seeker->left = seeker->linter->work / RULE_SHARE;
	seeker->gave_up = false;
	for (int i = 0; i < BOX_PROTOCOLS && !shown && !seeker->gave_up; i++) {
		const struct boxes *boxes = seeker->boxes;

		seeker->protocol = (enum box_protocol)i;
		if (!accepts_none(&boxes->services[i], rule) &&
		    !accepts_none(&boxes->sources[i], rule))
			shown = seek_rows(seeker, BOX_SERVICE, seeker->all[i]);
		seeker->seen = (struct hash_table){};
		arena_free(&seeker->boxes->scratch);
	}
	*answer |= shown;
	record->unsure |= !*answer && (seeker->gave_up || seeker->linter->regions.timeline.cut ||
				       (seeker->linter->regions.cut && seeker->boxes->names[0]));
}

static void ask_rules(struct seeker *seeker, enum dfw_direction direction)
{
	for (uint32_t rule = 0; rule + 1 < seeker->boxes->end[0]; rule++) {
		struct rule_record *record = seeker->records[rule];

		if (seeker->is_foreign && seeker->query == QUERY_NEEDED && record->used &&
		    record->only_to_vports && inspects(record))
			find_bypass(seeker, rule);
		if (!box_matches(seeker->boxes, rule))
			continue;
		if (is_widened(seeker, rule)) {
			if (seeker->query == QUERY_NEEDED)
				ask_rule(seeker, rule);
			continue;
		}
		record->matches = true;
		record->wide |= direction == DFW_IN && record->rule->action == DFW_ACTION_ALLOW &&
				is_wide(seeker->boxes, rule);
		ask_rule(seeker, rule);
		seeker->left = seeker->linter->work / RULE_SHARE;
		if (seeker->query == QUERY_NEEDED && !record->hidden_by && !record->conflict)
			look_back(seeker, rule);
		if (seeker->query == QUERY_NEEDED && !seeker->is_foreign &&
		    closes_some_vports(record->rule))
			find_hidden_rule(seeker, rule);
	}
}

/* ---- Rule sets ------------------------------------------------------------------------------- */

static void init_seeker(struct seeker *seeker)
{
	struct linter *linter = seeker->linter;
	struct boxes *boxes = seeker->boxes;
	const struct compiled_ruleset *ruleset = boxes->rulesets[0];
	const uint32_t nr = ruleset->header.nr_rules;

	seeker->records = arena_new(&boxes->arena, struct rule_record *, nr + 1);
	for (uint32_t i = 0; i < nr; i++)
		seeker->records[i] = hash_table_find(&linter->record_by_id, &ruleset->rules[i].id,
						     sizeof(ruleset->rules[i].id));
	seeker->records[nr] = &linter->records[linter->policy->nr_rules];
	seeker->on_way = arena_new(&boxes->arena, bool, boxes->nr_rules);
	/* Size the cache of rule overlaps by the number of rules. There may be hundreds of small
	 * rule sets, and clearing a large table for each would be slow. */
	seeker->nr_meetings = 256;
	while (seeker->nr_meetings < MAX_MEETINGS && seeker->nr_meetings < 64 * (size_t)nr * nr)
		seeker->nr_meetings *= 2;
	seeker->meetings = arena_new(&boxes->arena, struct known_meeting, seeker->nr_meetings);
	for (enum box_protocol i = 0; i < BOX_PROTOCOLS; i++) {
		seeker->all[i] = boxes_new_list(boxes);
		seeker->of_service[i] =
			arena_new(&boxes->arena, struct box_list *, boxes->services[i].nr_rows + 1);
		boxes_all(boxes, i, seeker_keep(seeker), seeker->all[i]);
	}
	for (size_t level = 0; level <= BOX_LEVELS; level++) {
		seeker->lists[level] = boxes_new_list(boxes);
		seeker->filtered[level] = boxes_new_list(boxes);
		if (level < BOX_LEVELS)
			boxes_init_parts(boxes, &seeker->parts[level]);
	}
}

static void lint_ruleset(struct linter *linter, size_t index, enum lint_query query, bool own)
{
	const struct users *users = &linter->users[index];
	const struct box_locals locals = {
		own && !users->any_address ? users->own : linter->every_class, own};
	struct seeker seeker = {
		.linter = linter, .boxes = &linter->boxes, .query = query, .is_foreign = !own};

	boxes_init(seeker.boxes, &linter->regions, &linter->compiled->rulesets[index], NULL,
		   &locals);
	init_seeker(&seeker);
	ask_rules(&seeker, users->direction);
	boxes_free(seeker.boxes);
}

static void find_users(struct linter *linter)
{
	const struct compiled *compiled = linter->compiled;
	const struct joint_classes *classes = &linter->regions.address_classes;
	struct arena *arena = &linter->regions.arena;

	linter->every_class = arena_new(arena, bool, classes->nr);
	for (size_t i = 0; i < classes->nr; i++)
		linter->every_class[i] = classes->items[i].size != 0;
	linter->users = arena_new(arena, struct users, compiled->nr_rulesets + 1);
	for (size_t i = 0; i < compiled->nr_vports; i++) {
		const struct compiled_vport *vport = &compiled->vports[i];
		const struct policy_vport *given = &linter->vports[vport->vport];
		struct own_regions own;

		if (!vport_in_space(given, linter->regions.space))
			continue;
		regions_own(&linter->regions, given, arena, &own);
		for (int direction = 0; direction < DFW_DIRECTIONS; direction++) {
			struct users *users = &linter->users[vport->ruleset[direction]];
			const bool any_address = owns_every_address(given, vport, direction);

			if (!users->own)
				users->own = arena_new(arena, bool, classes->nr);
			users->direction = direction;
			users->any_address |= any_address;
			users->foreign |= direction == DFW_IN && !any_address;
			for (size_t j = 0; j < own.nr; j++)
				users->own[own.items[j].class] |= own.items[j].size != 0;
		}
	}
}

static void lint_rulesets(struct linter *linter, enum lint_query query)
{
	find_users(linter);
	for (size_t i = 0; i < linter->compiled->nr_rulesets; i++) {
		const struct users *users = &linter->users[i];

		if (!users->own || !linter->compiled->rulesets[i].header.nr_rules)
			continue;
		lint_ruleset(linter, i, query, true);
		if (users->foreign)
			lint_ruleset(linter, i, query, false);
	}
}

/* ---- Resolvers ------------------------------------------------------------------------------- */

static void mark_rules_with_names(struct linter *linter, const struct compiled_ruleset *ruleset,
				  const char *vport)
{
	for (uint32_t i = 0; i < ruleset->header.nr_rules; i++) {
		const struct dfw_rule_info *info = &ruleset->rules[i];
		struct rule_record *record;

		if (!(info->flags & DFW_RULE_NAMES))
			continue;
		record = hash_table_find(&linter->record_by_id, &info->id, sizeof(info->id));
		record->lacks_resolver = vport;
	}
}

/* Finds the rules with names that apply to a vport without a trusted resolver. */
static void lint_resolvers(struct linter *linter)
{
	const struct compiled *compiled = linter->compiled;
	bool *marked = arena_new(&linter->arena, bool, compiled->nr_rulesets + 1);

	for (size_t i = 0; i < linter->policy->nr_rules; i++)
		if (!linter->policy->rules[i]->disabled)
			linter->has_names |= linter->policy->rules[i]->names;
	for (size_t i = 0; i < compiled->nr_vports; i++) {
		const struct compiled_vport *vport = &compiled->vports[i];
		const struct compiled_ruleset *out = &compiled->rulesets[vport->ruleset[DFW_OUT]];

		if (out->rules[0].next_resolver != DFW_NO_RESOLVER)
			continue;
		for (int direction = 0; direction < DFW_DIRECTIONS; direction++) {
			const size_t index = vport->ruleset[direction];

			if (!marked[index])
				mark_rules_with_names(linter, &compiled->rulesets[index],
						      linter->vports[vport->vport].name);
			marked[index] = true;
		}
	}
}

/* A shadowed rule still has an effect if it makes its destination a trusted resolver. */
static bool only_names_resolver(const struct linter *linter, const struct rule_record *record)
{
	const bool denied = record->hidden_by && record->hidden_by->action != DFW_ACTION_ALLOW;

	return linter->has_names && record->rule->resolver && !record->used && !denied;
}

/* ---- guard-dns ------------------------------------------------------------------------------- */

/* A callback of policy_queries_times(): records that the rule allows a DNS query. */
static void note_granted(void *data, uint32_t id)
{
	const struct linter *linter = data;
	struct rule_record *record = hash_table_find(&linter->record_by_id, &id, sizeof(id));

	record->asks = true;
}

/* Finds the rules that let these vports use encrypted DNS at arbitrary addresses. `root` is ::/0 or
 * 0.0.0.0/0. */
static void find_evasions(struct linter *linter, const struct requester *requester,
			  const struct region *root)
{
	static const struct word ports[] = {{"TLS", 853}, {"HTTPS", 443}};
	const struct joint_class *classes = linter->regions.address_classes.items;
	const struct compiled_ruleset *ruleset =
		&linter->compiled->rulesets[requester->key.rulesets[0][DFW_OUT]];

	for (const struct word *port = ports; port < ports + ARRAY_SIZE(ports); port++) {
		const struct policy_packet packet = {.local_is_own = true,
						     .protocol = IPPROTO_TCP,
						     .source_port = 49152,
						     .destination_port = (uint16_t)port->value,
						     .fields = dfw_fields_word(0)};
		const struct dfw_rule_info *info = &ruleset->rules[lookup_classes(
			linter->compiled, ruleset, &packet, classes[root->class].classes[0],
			classes[requester->key.local].classes[0])];
		struct rule_record *record =
			hash_table_find(&linter->record_by_id, &info->id, sizeof(info->id));

		if (info->action == DFW_ACTION_ALLOW)
			(record ?: &linter->records[linter->policy->nr_rules])->evades = port;
	}
}

static void note_mute(struct linter *linter, const struct policy_vport *vport)
{
	for (size_t i = 0; i < linter->policy->profiles.nr; i++)
		if (strcmp(linter->policy->profiles.items[i]->name,
			   string_or(vport->profile, "default")) == 0)
			linter->mute[i] = string_or(linter->mute[i], vport->name);
}

static void lint_queries(struct linter *linter)
{
	const struct regions *regions = &linter->regions;
	size_t *work = &linter->dns_work;
	struct requesters all = {
		.regions = &linter->regions, .work = work, .granted = note_granted, .data = linter};
	bool *asks = arena_new(&linter->regions.arena, bool, linter->nr_vports + 1);
	const struct region *v4 = regions->addresses.items;
	uint64_t rows[TIMELINE_MAX_WORDS];

	policy_queries_find_requesters(&all);
	while (v4->around != REGION_NONE || !v4->bits)
		v4++;
	for (size_t i = 0; i < all.list.nr && *work; i++) {
		const struct requester *requester = &all.list.items[i];
		bool any = false;

		for (size_t name = 0; name < all.nr_names; name++)
			any |= policy_queries_times(&all, requester, 0, name, rows);
		for (size_t k = 0; k < requester->vports.nr; k++)
			asks[requester->vports.items[k]] |= any;
		find_evasions(linter, requester, regions->addresses.items);
		find_evasions(linter, requester, v4);
	}
	for (size_t i = 0; i < all.list.nr && *work; i++)
		for (size_t k = 0; k < all.list.items[i].vports.nr; k++)
			if (!asks[all.list.items[i].vports.items[k]])
				note_mute(linter,
					  &linter->vports[all.list.items[i].vports.items[k]]);
	/* If the analysis is incomplete, assume that each rule with host names allows a query. */
	for (size_t i = 0;
	     i < linter->policy->nr_rules && (!*work || (regions->cut && all.list.nr)); i++)
		if (linter->records[i].rule->names)
			linter->records[i].asks = true;
}

/* ---- Findings -------------------------------------------------------------------------------- */

__attribute__((format(printf, 5, 6))) static void add_finding(struct linter *linter,
							      enum lint_kind kind,
							      const struct place *place,
							      const char *name, const char *format,
							      ...)
{
	struct arena *arena = &linter->out->arena;
	va_list arguments;

	/* The operator cannot edit the rules that dfw-follow writes, but can add a trusted resolver
	 * for them, and can edit a ClusterNetworkPolicy. */
	if (place && file_is_followed(place->file) && kind != LINT_RESOLVER && kind != LINT_TENANT)
		return;
	va_start(arguments, format);
	*list_push(arena, &linter->out->findings) =
		(struct lint_finding){kind, place, name, arena_vprintf(arena, format, arguments)};
	va_end(arguments);
}

/* Whether a `from` or `to` list only excludes vports. It then matches all external addresses,
 * too. */
static bool excludes_only_vports(const struct operand_list *list)
{
	for (size_t i = 0; i < list->nr; i++) {
		const struct operand *operand = &list->items[i];

		if (!operand->negated || operand->kind == OPERAND_PREFIX ||
		    (operand->kind == OPERAND_GROUP && operand->group->has_addresses))
			return false;
	}
	return list->nr > 0;
}

static void report_unknown_peers(struct linter *linter, const struct rule *rule, const char *name)
{
	for (int in = 1; in >= 0 && rule->action == DFW_ACTION_ALLOW; in--)
		if (rule->direction != (in ? RULE_OUT : RULE_IN) &&
		    excludes_only_vports(in ? &rule->from : &rule->to))
			add_finding(
				linter, LINT_WIDE, &rule->place, name,
				"`%s not` includes the whole internet, not only the other vports: "
				"write `%s any-vport, not`, or `any, not` if that is meant",
				in ? "from" : "to", in ? "from" : "to");
}

/* Warns of `server-name` on a protocol in which the server speaks first, or other data precede the
 * TLS ClientHello. */
static void lint_server_name(struct linter *linter, const struct rule *rule, const char *name)
{
	static const struct word ports[] = {
		{"FTP", 21},	 {"SSH", 22},	 {"SMTP", 25},	       {"POP3", 110},
		{"IMAP", 143},	 {"LDAP", 389},	 {"SMTP", 587},	       {"SQL Server", 1433},
		{"MySQL", 3306}, {"XMPP", 5222}, {"PostgreSQL", 5432}, {"an HTTP proxy", 3128},
	};

	for (size_t i = 0; i < ARRAY_SIZE(ports); i++)
		if (rule_has_tcp_port(rule, (uint32_t)ports[i].value)) {
			add_finding(
				linter, LINT_NAMELESS, &rule->place, name,
				"%s (tcp %d) begins with no hello, so server-name finds no name",
				ports[i].name, ports[i].value);
			return;
		}
}

static void tell_evasion(struct linter *linter, const struct rule_record *record,
			 const struct place *place, const char *name)
{
	if (record->evades)
		add_finding(linter, LINT_DNS, place, name,
			    "it allows tcp %d to any address, so DNS over %s evades guard-dns",
			    record->evades->value, record->evades->name);
}

/* Whether a denial decides no packet for the addresses that its vports list, and is still in its
 * right place: it is for their other addresses alone, or follows an `inspect` rule. */
static bool guards_other_addresses(const struct linter *linter, const struct rule_record *record)
{
	const struct dfw_rule_info *hiding = record->hidden_by;

	if (record->used || !record->needed)
		return false;
	if (!record->matches)
		return true;
	return hiding &&
	       inspects(hash_table_find(&linter->record_by_id, &hiding->id, sizeof(hiding->id)));
}

static void tell_linted_rule(struct linter *linter, const struct rule_record *record)
{
	const struct rule *rule = record->rule;
	const struct place *place = &rule->place;
	const char *name = arena_printf(&linter->out->arena, "%s/%s", rule->tier->name, rule->name);
	const struct timeline *timeline = &linter->regions.timeline;
	uint64_t rows[TIMELINE_MAX_WORDS];
	char end[UTC_TEXT_LEN];
	const char *when;

	if (rule->disabled)
		return;
	if (rule->server_name)
		lint_server_name(linter, rule, name);
	if (rule_end(rule) <= linter->policy->now) {
		add_finding(linter, LINT_NEVER, place, name, "it has ended at %s",
			    utc_text(rule_end(rule), end));
		return;
	}
	if (record->lacks_resolver)
		add_finding(linter, LINT_RESOLVER, place, name,
			    "its host names get no addresses, since no rule names a resolver for "
			    "%s: " RESOLVER_ADVICE,
			    record->lacks_resolver);
	if (record->asks && !record->used && !record->unsure) {
		add_finding(linter, LINT_DNS, place, name,
			    "it decides no packet, and only lets its names pass guard-dns");
		return;
	}
	if (guards_other_addresses(linter, record))
		return;
	if (!record->matches && !(rule->times && timeline->cut)) {
		add_finding(linter, LINT_NEVER, place, name, "no packet matches it");
		return;
	}
	if (!record->matches || (record->unsure && !record->needed))
		linter->out->nr_unsure++;
	if (!record->matches || (!record->used && record->unsure))
		return;
	if (only_names_resolver(linter, record))
		return;
	if (!record->used) {
		add_finding(linter, LINT_SHADOWED, place, name, "fully shadowed by %s%s",
			    record->hidden_by ? record->hidden_by->name
					      : "a combination of earlier rules",
			    record->needed ? ", except for addresses that no vport lists" : "");
		return;
	}
	if (record->bypass)
		add_finding(
			linter, LINT_BYPASS, place, name,
			"%s lets this traffic reach a VM uninspected, at an address that its vport "
			"does not list: follow this rule by one that drops the same traffic",
			record->bypass->name);
	if (record->hides)
		add_finding(
			linter, LINT_CONFLICT, place, name,
			"it hides the shared rule %s from its vports: move that rule before it, "
			"or deny its traffic by a rule of its own",
			record->hides->name);
	/* The default of some vports is no more redundant or wide than that of the policy. */
	if (rule_acts_as_default(rule) && (rule->applied_to.nr || rule->tier->applied_to.nr)) {
		tell_evasion(linter, record, place, name);
		return;
	}
	if (!record->needed && !record->unsure && !record->asks && !rule->resolver)
		add_finding(linter, LINT_REDUNDANT, place, name,
			    "later rules give the same verdict");
	if (record->conflict)
		add_finding(linter, LINT_CONFLICT, place, name, "partly shadowed by %s (%s)",
			    record->conflict->name,
			    word_name(action_words, record->conflict->action));
	report_unknown_peers(linter, rule, name);
	tell_evasion(linter, record, place, name);
	if (!record->wide)
		return;
	timeline_rows(timeline, 0, rule->id, true, rows);
	when = timeline_text(timeline, rows, &linter->work, &linter->arena);
	add_finding(linter, LINT_WIDE, place, name,
		    "%s%sit allows inbound traffic from any address to any service", when,
		    when[0] ? ": " : "");
}

/* Whether the group has an address, from the policy or from run time. */
static bool group_has_address(const struct group *group, const struct policy_member *members,
			      size_t nr)
{
	for (size_t i = 0; i < nr; i++)
		if (members[i].group == group)
			return true;
	for (size_t i = 0; i < group->members.nr; i++) {
		const struct operand *member = &group->members.items[i];

		if (member->kind == OPERAND_PREFIX ||
		    (member->kind == OPERAND_GROUP &&
		     group_has_address(member->group, members, nr)))
			return true;
	}
	return false;
}

static void lint_groups(struct linter *linter)
{
	const struct policy *policy = linter->policy;
	struct vport_bitmaps vports;

	vport_bitmaps_init(&vports, &linter->arena, policy, linter->vports, linter->nr_vports);
	for (size_t i = 0; i < policy->groups.nr; i++) {
		struct group *group = policy->groups.items[i];
		const struct operand operand = {.kind = OPERAND_GROUP, .group = group};

		if (!group->built_in &&
		    !group_has_address(group, linter->members, linter->nr_members) &&
		    !vport_bitmaps_any(&vports, &operand))
			add_finding(linter, LINT_EMPTY, &group->place, group->name,
				    "the group has neither an address nor a vport");
	}
}

static void lint_unaddressed(struct linter *linter)
{
	const struct unaddressed_peers peers = unaddressed_peers(&linter->arena, linter->policy,
								 linter->vports, linter->nr_vports);

	list_for_each (peer, &peers.list)
		add_finding(linter, LINT_NO_ADDRESS, &peer->rule->place,
			    arena_printf(&linter->out->arena, "%s/%s", peer->rule->tier->name,
					 peer->rule->name),
			    "%s has no known address, so no denial matches it as a peer",
			    peer->vport);
	if (peers.incomplete)
		linter->out->nr_unsure++;
}

static void lint_multicast(struct linter *linter)
{
	const struct multicast_gaps gaps = multicast_gaps(&linter->arena, linter->policy);

	list_for_each (gap, &gaps)
		add_finding(linter, LINT_MULTICAST, &gap->rule->place,
			    arena_printf(&linter->out->arena, "%s/%s", gap->rule->tier->name,
					 gap->rule->name),
			    "it does not pass the multicast of %s: add %s to its destinations, or "
			    "exclude with `not` what it does not need",
			    gap->protocol, gap->addresses);
}

static void lint_local_peers(struct linter *linter)
{
	const struct local_peers pairs =
		local_peers(&linter->arena, linter->policy, linter->vports, linter->nr_vports);

	list_for_each (pair, &pairs.list)
		add_finding(
			linter, LINT_NAT, &pair->rule->place,
			arena_printf(&linter->out->arena, "%s/%s", pair->rule->tier->name,
				     pair->rule->name),
			"it does not match between %s and %s: behind NAT, as with Docker, labels "
			"and tags count only within one bridge of one host; select the "
			"hosts' addresses",
			pair->local, pair->other);
}

/* Whether a tier that tenants write, directly or through a platform, comes after this one. */
static bool precedes_tenant(const struct policy *policy, const struct tier *tier)
{
	for (size_t i = tier->index + 1; i < policy->tiers.nr; i++)
		if (tier_is_confined(policy->tiers.items[i]))
			return true;
	return false;
}

static const char *tenant_value_of_rule(const struct policy *policy, struct tenant_values *values,
					const struct rule *rule)
{
	const bool restricts = rule->limit || rule->max_flows || rule->server_name;
	const struct operand_list *const lists[] = {&rule->from, &rule->to, &rule->applied_to};
	const bool denies = rule->action == DFW_ACTION_DROP || rule->action == DFW_ACTION_REJECT;

	for (size_t i = 0; i < ARRAY_SIZE(lists); i++) {
		const char *text = tenant_value_in(values, lists[i]);

		if (text)
			return text;
	}
	for (size_t i = 0; i < rule_nr_compared(rule); i++) {
		const char *text = tenant_value_of_key(values, rule, i);

		if (text)
			return text;
	}
	if (rule->names && denies)
		return "DNS answers, which a guest need not ask for: allow names, and deny the "
		       "rest";
	if (rule->names && restricts && !rule->tier->delegated &&
	    precedes_tenant(policy, rule->tier))
		return "DNS answers, which a guest need not ask for: a later tier can then allow "
		       "the flow without this rule's limits or server-name";
	if (rule->names && rule_steers(rule))
		return "DNS answers, which a guest need not ask for: a later rule can then allow "
		       "the flow without this rule's mirror or inspect";
	return NULL;
}

/* Reports a rule that identifies peers by addresses which a tenant could forge. Only the first is
 * reported, since the same setting fixes all such rules. */
static void lint_forged_peers(struct linter *linter, const struct tenant_values *values)
{
	list_for_each (tier, &linter->policy->tiers) {
		if (file_is_followed((*tier)->place.file) ||
		    strncmp((*tier)->name, OWN_PREFIX, strlen(OWN_PREFIX)) == 0)
			continue;
		list_for_each (rule, &(*tier)->rules) {
			if (!tenant_can_forge_peer(values, *rule))
				continue;
			add_finding(linter, LINT_TENANT, &(*rule)->place,
				    arena_printf(&linter->out->arena, "%s/%s", (*tier)->name,
						 (*rule)->name),
				    "like every rule that selects peers, it rests on addresses, "
				    "which a guest's owner can claim and forge: follow Proxmox VE "
				    "with addresses=ipam");
			return;
		}
	}
}

/* Finds the rules and tiers whose scope a tenant can enter or leave at will, for example by setting
 * a tag. Of the tiers that dfw-follow generates, only k8s-admin is meant to bind tenants. */
static void lint_tenant_values(struct linter *linter)
{
	struct tenant_values *values = tenant_values_new(&linter->arena, linter->policy,
							 linter->vports, linter->nr_vports);

	if (values)
		lint_forged_peers(linter, values);
	for (size_t i = 0; values && i < linter->policy->tiers.nr; i++) {
		const struct tier *tier = linter->policy->tiers.items[i];
		const char *text = tenant_value_in(values, &tier->applied_to);

		if (file_is_followed(tier->place.file) && !streq(tier->name, "k8s-admin"))
			continue;
		if (text)
			add_finding(linter, LINT_TENANT, &tier->place, tier->name,
				    "its applied-to rests on %s", text);
		list_for_each (rule, &tier->rules) {
			text = tenant_value_of_rule(linter->policy, values, *rule);
			if (text)
				add_finding(linter, LINT_TENANT, &(*rule)->place,
					    arena_printf(&linter->out->arena, "%s/%s", tier->name,
							 (*rule)->name),
					    "it rests on %s", text);
		}
	}
}

static void add_record(struct linter *linter, size_t index, const struct rule *rule)
{
	linter->records[index].rule = rule;
	linter->records[index].only_to_vports = true;
	list_for_each (operand, &rule->to)
		if (!operand->negated && operand_has_addresses(linter->compiled->compiler, operand))
			linter->records[index].only_to_vports = false;
	hash_table_add(&linter->arena, &linter->record_by_id, &rule->id, sizeof(rule->id),
		       &linter->records[index]);
}

static int lint_policy(void *data)
{
	struct linter *linter = data;
	const struct policy *policy = linter->policy;

	regions_init(&linter->regions, linter->compiled, NULL, linter->vports);
	linter->records =
		arena_new(&linter->arena, struct rule_record,
			  policy->nr_rules + 1 + policy->first->rules.nr + policy->implied.nr);
	for (size_t i = 0; i < policy->nr_rules; i++)
		add_record(linter, i, policy->rules[i]);
	/* The built-in and implied rules come last and are never reported. */
	for (size_t i = 0; i < policy->first->rules.nr; i++)
		add_record(linter, policy->nr_rules + 1 + i, policy->first->rules.items[i]);
	for (size_t i = 0; i < policy->implied.nr; i++)
		add_record(linter, policy->nr_rules + 1 + policy->first->rules.nr + i,
			   policy->implied.items[i]);
	while (regions_next_space(&linter->regions))
		lint_rulesets(linter, QUERY_USED);
	linter->mute = arena_new(&linter->arena, const char *, policy->profiles.nr + 1);
	while (regions_next_space(&linter->regions)) {
		lint_rulesets(linter, QUERY_NEEDED);
		lint_queries(linter);
	}
	lint_groups(linter);
	lint_unaddressed(linter);
	lint_local_peers(linter);
	lint_multicast(linter);
	lint_resolvers(linter);
	lint_tenant_values(linter);
	for (size_t i = 0; i < policy->profiles.nr; i++) {
		const struct profile *profile = policy->profiles.items[i];

		if (linter->mute[i])
			add_finding(linter, LINT_DNS, &profile->place, profile->name,
				    "guard-dns refuses every query of %s: none of its rules allows "
				    "a name",
				    linter->mute[i]);
	}
	for (size_t i = 0; i < policy->nr_rules; i++)
		tell_linted_rule(linter, &linter->records[i]);
	tell_evasion(linter, &linter->records[policy->nr_rules], &policy->defaults[DFW_OUT].place,
		     "default out");
	return 0;
}

int policy_lint(const struct policy *policy, const struct compiled *compiled,
		const struct policy_vport *vports, size_t nr_vports,
		const struct policy_member *members, size_t nr_members, struct policy_lint **lint)
{
	struct linter linter = {
		.policy = policy,
		.compiled = compiled,
		.vports = vports,
		.nr_vports = nr_vports,
		.members = members,
		.nr_members = nr_members,
		.out = calloc(1, sizeof(*linter.out)),
		.work = MAX_WORK,
		.dns_work = MAX_WORK,
	};
	int r = -ENOMEM;

	if (linter.out)
		r = arena_try(lint_policy, &linter);

	boxes_free(&linter.boxes);
	regions_free(&linter.regions);
	arena_free(&linter.arena);
	if (r < 0)
		policy_lint_free(TAKE_PTR(linter.out));
	*lint = linter.out;
	return r;
}

void policy_lint_free(struct policy_lint *lint)
{
	if (lint)
		arena_free(&lint->arena);
	free(lint);
}

const char *lint_place(const struct lint_finding *finding, unsigned int *line, unsigned int *column)
{
	*line = finding->place->line;
	*column = finding->place->column;
	return finding->place->file;
}
