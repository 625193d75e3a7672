// SPDX-License-Identifier: GPL-2.0
/* Decides a connection without compiling the policy. The test policy_random compares the
 * result with the definition of the language. */
#include <errno.h>
#include <netinet/in.h>
#include <stdlib.h>

#include "common/base/addr.h"
#include "policy/compile/comparison.h"
#include "policy/compile/doubt.h"
#include "policy/compile/evaluate.h"
#include "common/base/util.h"
#include "policy/compile/vport_bitmaps.h"
#include "policy/language/words.h"

struct cached_group {
	/* whether `matches` is valid; both are indexed by `in_denial`, see operand_matches() */
	bool known[2];
	bool matches[2];
};

struct asked_groups {
	struct arena *arena;
	struct hash_table by_index;
};

struct subject {
	struct evaluator *evaluator;
	const struct dfw_addr *address; /* NULL for `applied-to`, which selects only vports */
	const struct policy_vport *vport;
	bool ambiguous;		     /* it is not known which vport has the address */
	struct cached_group *groups; /* the cached result for each group, or NULL */
	struct asked_groups *asked;  /* instead, for a subject that meets only a few */
	LIST_OF(const struct policy_vport *) sharers; /* further vports that have the address */
};

struct subjects {
	struct subject vport, local, remote;
	struct cached_group *cache;
	bool is_doubtful; /* the vport has DOUBT_TAG */
};

static void subjects_free(struct subjects *subjects)
{
	free(subjects->cache);
}

static void subjects_init(struct subjects *subjects, struct evaluator *evaluator,
			  const struct connection_end *local, const struct connection_end *remote)
{
	const size_t nr = evaluator->policy->groups.nr;
	const bool ambiguous = remote->vport && remote->vport->ambiguous;
	struct cached_group *cache = must_have(calloc(3 * nr, sizeof(*cache)));

	*subjects = (struct subjects){
		.vport = {evaluator, NULL, local->vport, false, .groups = cache},
		.local = {evaluator, local->address, local->vport, false, .groups = cache + nr},
		.remote = {evaluator, remote->address, remote->vport, ambiguous,
			   .groups = cache + 2 * nr},
		.cache = cache,
		.is_doubtful = local->vport && vport_doubt(local->vport),
	};
}

struct subject *evaluate_subject(struct arena *arena, struct evaluator *evaluator,
				 const struct dfw_addr *address)
{
	struct subject *subject = arena_new(arena, struct subject, 1);

	subject->evaluator = evaluator;
	subject->address = address;
	subject->asked = arena_new(arena, struct asked_groups, 1);
	subject->asked->arena = arena;
	return subject;
}

void evaluate_add_owner(struct arena *arena, struct subject *subject,
			const struct policy_vport *vport)
{
	subject->ambiguous |= vport->ambiguous;
	if (subject->vport)
		*list_push(arena, &subject->sharers) = vport;
	else
		subject->vport = vport;
}

static bool group_matches(const struct subject *subject, const struct group *group, bool in_denial);

static bool has_address_alone(const struct subject *subject)
{
	const struct policy_vport *vport = subject->vport;

	return vport && subject->address && !subject->ambiguous &&
	       addr_listed(vport->addresses, vport->nr_addresses, subject->address);
}

/* `in_denial` says that a match would help to deny the packet. If the owner of the address is
 * uncertain, a vport selector matches exactly in that case, so that the rule fails closed. */
static bool operand_matches(const struct subject *subject, const struct operand *operand,
			    bool in_denial)
{
	struct model_prefix prefix;

	subject->evaluator->steps++;
	switch (operand->kind) {
	case OPERAND_ANY:
		return true;
	case OPERAND_GROUP:
		return group_matches(subject, operand->group, in_denial);
	case OPERAND_PREFIX:
		if (operand->fqdn && subject->address && subject->evaluator->doubts.names)
			return in_denial;
		for (size_t n = 0; subject->address && operand_prefix(operand, n, &prefix); n++)
			if (prefix_has(&prefix.address, prefix.bits, subject->address))
				return true;
		return false;
	default:
		if (operand_is_held(operand) && !has_address_alone(subject))
			return false;
		if (subject->ambiguous)
			return in_denial;
		list_for_each (sharer, &subject->sharers)
			if (vport_meant(&(struct vport_query){.vport = *sharer}, operand))
				return true;
		return subject->vport &&
		       vport_meant(&(struct vport_query){.vport = subject->vport}, operand);
	}
}

/* Whether one of the negated operands matches. */
static bool is_excluded(const struct subject *subject, const struct operand_list *list,
			bool in_denial)
{
	for (size_t i = 0; i < list->nr; i++)
		if (list->items[i].negated && operand_matches(subject, &list->items[i], !in_denial))
			return true;
	return false;
}

static struct cached_group *cache_of_group(const struct subject *subject, const struct group *group)
{
	struct asked_groups *asked = subject->asked;
	struct cached_group *cached;

	if (!asked)
		return &subject->groups[group->index];
	cached = hash_table_find(&asked->by_index, &group->index, sizeof(group->index));
	if (cached)
		return cached;
	return hash_table_add(asked->arena, &asked->by_index, &group->index, sizeof(group->index),
			      arena_new(asked->arena, struct cached_group, 1));
}

static bool group_matches(const struct subject *subject, const struct group *group, bool in_denial)
{
	const struct evaluator *evaluator = subject->evaluator;
	struct cached_group *cached = cache_of_group(subject, group);
	bool included;

	if (cached->known[in_denial])
		return cached->matches[in_denial];
	included =
		subject->address && evaluator->has_member(evaluator->data, group, subject->address);
	for (size_t i = 0; i < group->members.nr && !included; i++)
		included = operand_matches(subject, &group->members.items[i], in_denial);
	cached->matches[in_denial] =
		included && !is_excluded(subject, &group->exceptions, in_denial);
	cached->known[in_denial] = true;
	return cached->matches[in_denial];
}

/* A list that is empty, or has only negated operands, starts from `any`. */
bool evaluate_operands(const struct subject *subject, const struct operand_list *list,
		       bool in_denial)
{
	bool included = true;

	for (size_t i = 0; i < list->nr; i++) {
		if (list->items[i].negated)
			continue;
		included = operand_matches(subject, &list->items[i], in_denial);
		if (included)
			break;
	}
	return included && !is_excluded(subject, list, in_denial);
}

static uint32_t l4_value(const struct evaluator *evaluator, uint16_t port)
{
	if (evaluator->protocol == IPPROTO_UDP)
		return DFW_L4_UDP + port;
	return (evaluator->protocol == IPPROTO_SCTP ? DFW_L4_SCTP : DFW_L4_TCP) + port;
}

/* Leaves the fields of the IP header aside. */
static bool rule_covers_service(const struct rule *rule, enum dfw_direction direction,
				uint32_t value)
{
	const struct range_list *vlans = &rule->fields[DFW_FIELD_VLAN];
	const enum rule_direction opposite = direction == DFW_IN ? RULE_OUT : RULE_IN;

	if (rule->direction == opposite || rule->server_name)
		return false;
	if (vlans->nr && !range_list_has(vlans, 0))
		return false;
	return rule->traffic->any || range_list_has(&rule->traffic->values, value);
}

static bool rule_covers_fields(const struct rule *rule, uint16_t fields)
{
	for (int i = 0; i < DFW_FIELD_VLAN; i++) {
		uint32_t value = 0;

		if (dfw_fields_known(fields))
			value = match_field_value(&match_fields[i], fields);
		if (rule->fields[i].nr && !range_list_has(&rule->fields[i], value))
			return false;
	}
	return true;
}

bool rule_tests_header(const struct rule *rule)
{
	for (int i = 0; i < DFW_FIELD_VLAN; i++)
		if (rule->fields[i].nr)
			return true;
	return !rule->traffic->any_source;
}

bool rule_covers_incoming_port(const struct rule *rule, uint16_t port)
{
	return rule_covers_service(rule, DFW_IN, DFW_L4_TCP + port) &&
	       rule_covers_fields(rule, DFW_FIELDS_UNKNOWN);
}

static bool rule_covers_source_port(const struct rule *rule, uint32_t value)
{
	return rule->traffic->any_source ||
	       range_list_has(&rule->traffic->sources, DFW_L4_SOURCE_TCP + value);
}

static bool rule_is_active(const struct evaluator *evaluator, const struct rule *rule)
{
	if (rule->disabled)
		return false;
	if (!evaluator->worst_time || !rule->times)
		return !rule->off;
	return rule_denies(rule) && rule_end(rule) > evaluator->policy->now;
}

static bool local_end_matches(const struct subjects *subjects, const struct rule *rule,
			      enum dfw_direction direction)
{
	const struct operand_list *local = direction == DFW_IN ? &rule->to : &rule->from;

	if (subjects->is_doubtful &&
	    rule_gives_right(subjects->vport.evaluator->policy, rule, direction))
		return false;
	return evaluate_operands(&subjects->vport, &rule->tier->applied_to, false) &&
	       evaluate_operands(&subjects->vport, &rule->applied_to, false) &&
	       evaluate_operands(&subjects->local, local, false);
}

bool evaluate_is_member(struct evaluator *evaluator, const struct dfw_addr *address,
			const struct operand_list *list)
{
	_cleanup_arena_ struct arena arena = {};

	list_for_each (operand, list)
		if (operand->kind == OPERAND_GROUP && !operand->negated &&
		    group_matches(evaluate_subject(&arena, evaluator, address), operand->group,
				  true))
			return true;
	return false;
}

static bool remote_end_matches(const struct subjects *subjects, const struct rule *rule,
			       const struct operand_list *end)
{
	const struct subject *remote = &subjects->remote;
	_cleanup_free_ unsigned char *known = NULL;

	if (!evaluate_operands(remote, end, rule_denies(rule)))
		return false;
	if (!rule_compares(rule))
		return true;
	if (rule_denies(rule) &&
	    (remote->ambiguous || evaluate_is_member(remote->evaluator, remote->address, end)))
		return true;
	if (!remote->vport || remote->ambiguous)
		return false;
	known = must_have(calloc(remote->evaluator->policy->groups.nr, 1));
	return vport_meant_by_list(&(struct vport_query){remote->vport, known}, end) &&
	       comparison_matches(rule, subjects->vport.vport, remote->vport);
}

static bool is_in_doubt(const struct evaluator *evaluator, const struct rule *rule)
{
	return evaluator->doubts.header && rule_tests_header(rule);
}

static bool rule_covers_ports(const struct evaluator *evaluator, const struct rule *rule,
			      enum dfw_direction direction, uint16_t source, uint16_t destination)
{
	if (!rule_covers_service(rule, direction, l4_value(evaluator, destination)))
		return false;
	if (!is_in_doubt(evaluator, rule))
		return rule_covers_fields(rule, evaluator->fields) &&
		       rule_covers_source_port(rule, l4_value(evaluator, source));
	if (rule_denies(rule))
		return rule->order >= evaluator->doubts.from_rule;
	return rule->action == DFW_ACTION_PASS;
}

/* Returns the rule of the tier that decides, or NULL if the packet goes on to the next tier. */
static const struct rule *match_tier(const struct subjects *subjects, const struct tier *tier,
				     enum dfw_direction direction, uint16_t source_port,
				     uint16_t destination_port)
{
	struct evaluator *evaluator = subjects->vport.evaluator;
	bool may_have_passed = false;

	for (size_t i = 0; i < tier->rules.nr; i++) {
		const struct rule *rule = tier->rules.items[i];
		const struct operand_list *remote = direction == DFW_IN ? &rule->from : &rule->to;

		evaluator->steps++;
		if (!rule_is_active(evaluator, rule) ||
		    !rule_covers_ports(evaluator, rule, direction, source_port, destination_port))
			continue;
		if (!local_end_matches(subjects, rule, direction) ||
		    !remote_end_matches(subjects, rule, remote))
			continue;
		if (rule_denies(rule) || (rule->action == DFW_ACTION_ALLOW && !may_have_passed))
			return rule;
		if (!is_in_doubt(evaluator, rule))
			return NULL;
		/* A denial counts in the rest of this tier, and in the later ones. */
		may_have_passed = true;
	}
	return NULL;
}

struct evaluation evaluate_packet(struct evaluator *evaluator, enum dfw_direction direction,
				  const struct connection_end *source,
				  const struct connection_end *destination)
{
	_cleanup_(subjects_free) struct subjects subjects = {};
	const struct policy *policy = evaluator->policy;
	const struct rule *rule;

	if (direction == DFW_IN)
		subjects_init(&subjects, evaluator, destination, source);
	else
		subjects_init(&subjects, evaluator, source, destination);
	rule = match_tier(&subjects, policy->first, direction, source->port, destination->port);
	for (size_t i = 0; i < policy->tiers.nr && !rule; i++)
		rule = match_tier(&subjects, policy->tiers.items[i], direction, source->port,
				  destination->port);
	if (rule)
		return (struct evaluation){rule, rule->id, rule->action == DFW_ACTION_ALLOW};
	return (struct evaluation){.allowed =
					   policy->defaults[direction].action == DFW_ACTION_ALLOW};
}

bool evaluate_destination(struct evaluator *evaluator, const struct rule *rule,
			  const struct connection_end *destination)
{
	_cleanup_(subjects_free) struct subjects subjects = {};

	subjects_init(&subjects, evaluator, destination, &(struct connection_end){});
	return rule_covers_incoming_port(rule, destination->port) &&
	       local_end_matches(&subjects, rule, DFW_IN);
}

int evaluate_incoming_rules(struct evaluator *evaluator, const struct policy_vport *vport,
			    const struct rule **rules)
{
	_cleanup_(subjects_free) struct subjects subjects = {};
	const struct connection_end local = {.vport = vport}, remote = {};
	const struct policy *policy = evaluator->policy;
	const size_t nr_first = policy->first->rules.nr;
	int nr = 0;

	subjects_init(&subjects, evaluator, &local, &remote);
	for (size_t i = 0; i < nr_first + policy->nr_rules; i++) {
		const struct rule *rule =
			i < nr_first ? policy->first->rules.items[i] : policy->rules[i - nr_first];

		if (rule->direction != RULE_OUT && rule_is_active(evaluator, rule) &&
		    evaluate_operands(&subjects.vport, &rule->tier->applied_to, false) &&
		    evaluate_operands(&subjects.vport, &rule->applied_to, false))
			rules[nr++] = rule;
	}
	return nr;
}

bool evaluate_selects_addresses(const struct operand_list *operands)
{
	list_for_each (operand, operands) {
		if (operand->kind == OPERAND_ANY || operand->fqdn)
			continue;
		if (operand->kind != OPERAND_PREFIX || operand->range)
			return true;
		if (operand->prefix_bits > (addr_is_v4(&operand->address) ? DFW_V4_PREFIX_BITS : 0))
			return true;
	}
	return false;
}

/* Whether one end of a rule may be stricter with an address if a vport has it. A `pass` may lead to
 * a denial, or exempt from one. */
static bool may_be_stricter(const struct rule *rule, const struct operand_list *end)
{
	list_for_each (operand, end) {
		bool has_vports =
			operand_is_selector(operand) || operand->kind == OPERAND_ANY_VPORT;

		if (operand->kind == OPERAND_GROUP) {
			if (operand->group->excepts_vports)
				return true;
			has_vports = operand->group->has_vports;
		}
		if (has_vports &&
		    (rule->action == DFW_ACTION_PASS || operand->negated != rule_denies(rule)))
			return true;
	}
	return false;
}

bool evaluate_may_restrict(const struct policy *policy)
{
	for (size_t i = 0; i < policy->nr_rules; i++) {
		const struct rule *rule = policy->rules[i];

		if (rule->disabled)
			continue;
		if (rule->direction != RULE_OUT && may_be_stricter(rule, &rule->from))
			return true;
		if (rule->direction != RULE_IN && may_be_stricter(rule, &rule->to))
			return true;
	}
	return false;
}
