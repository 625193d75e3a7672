// SPDX-License-Identifier: GPL-2.0
/* Searches for a counterexample among the addresses that vports may come to have. No tables exist
 * for these, so the rules are read directly.
 *
 * A verdict depends only on the packet's two ends. An end is a class of vports with a class of
 * addresses, and comes down to two sets of rules: those that match it as their local end, and
 * those of the other side that match it as their peer. Ends with equal sets are merged.
 *
 * The values that `same` and `different` compare do not split the classes. Instead each pair of
 * ends is tried in every relation that their vports have, see tag_relations.h.
 *
 * In a large fleet these are too many. So a first search has only a wildcard for the addresses that
 * are not given, which matches whatever is worst for the assertion. As a rule that proves it. */
#include "policy/analyse/learning.h"
#include "common/base/addr.h"
#include "common/base/sorted.h"
#include "policy/analyse/class_index.h"
#include "policy/compile/comparison.h"
#include "policy/compile/compile.h"

#define STEPS_PER_RECEIVER 16 /* at least, for each address */

#define PIN_ADVICE "`dfwctl vport set VPORT --pin`"
#define TOO_MANY_CASES                                                                           \
	"there are too many cases of learning to check; put the addresses that rules name into " \
	"the group " POLICY_RESERVED ", or end the learning by " PIN_ADVICE

/* Ascending indices into learning_search.rules. Equal sets have equal pointers. */
struct rule_set {
	LIST_OF(uint32_t);
};

struct indexed_rule {
	const struct rule *rule;
	size_t variant;
	struct dfw_rule_info *info; /* made when first needed */
};

struct possible_end {
	const struct equivalent_vports *vport; /* NULL for a machine outside */
	const struct equivalent_addresses *address;
	const struct equivalent_vports
		*learner; /* the vport that has learned the address, or NULL */
	bool is_unlisted; /* the vport does not have the address, so another may have learned it */
	const struct rule_set *local; /* NULL if no rules are asked at this end */
	const struct rule_set *as_peer;
	/* those of `as_peer` that match only if their comparison holds between the two vports */
	const struct rule_set *comparing;
	/* those that are `pass` rules and compare a third vport, so that they may match or not */
	const struct rule_set *uncertain;
	/* A packet needs two vports and two addresses. These say that the end stands for one. */
	bool has_one_vport, has_one_address;
};

struct possible_ends {
	LIST_OF(struct possible_end);
	struct hash_table by_key;
};

/* The senders or the receivers. */
struct packet_side {
	enum dfw_direction direction;
	struct possible_ends ends;
	bool *local_rules; /* by rule: some end has it in `local` */
	bool *peer_rules;  /* likewise in `as_peer` */
};

struct learning_search {
	const struct learning_proof *proof;
	struct counterexample *search;
	struct arena *arena;
	const struct equivalent_vports *receiver; /* the only one, or NULL */
	const struct u32_list *numbers;		  /* of the rules in the assertion's scope */
	LIST_OF(struct indexed_rule) rules;	  /* those rules */
	struct hash_table sets;
	struct rule_set next;		    /* the set that is being made */
	const struct policy_vport *unknown; /* a selected vport whose rules are unknown */
	struct tuple_pair breaking;	    /* the values of the counterexample's vports */
	bool needs_addresses; /* a wildcard has met a `pass`, which has no worst case */
};

/* Returns the set that was made in learning->next, and empties that. */
static const struct rule_set *finish_set(struct learning_search *learning)
{
	static const struct rule_set empty;
	const size_t nr = learning->next.nr, bytes = nr * sizeof(uint32_t);
	struct rule_set *set;

	if (!nr)
		return &empty;
	learning->next.nr = 0;
	set = hash_table_find(&learning->sets, learning->next.items, bytes);
	if (set)
		return set;
	learning->search->work -= (int64_t)bytes;
	set = arena_new(learning->arena, struct rule_set, 1);
	list_set_storage(set, arena_copy(learning->arena, learning->next.items, bytes), nr);
	set->nr = nr;
	return hash_table_add(learning->arena, &learning->sets, set->items, bytes, set);
}

/* ---- Matching -------------------------------------------------------------------------------- */

/* An address with its owners, or a vport alone, to be compared with the rules of any variant. */
struct matcher {
	struct learning_search *learning;
	const struct equivalent_addresses *address;
	const struct equivalent_vports *const *owners;
	size_t nr_owners;
	struct arena arena;
	struct evaluator evaluator;
	struct subject *subject;
};

static void matcher_end(struct matcher *matcher)
{
	matcher->learning->search->work -= (int64_t)matcher->evaluator.steps;
	arena_free(&matcher->arena);
}
#define _cleanup_matcher_ _cleanup_(matcher_end)

static bool matcher_accepts(struct matcher *matcher, size_t variant,
			    const struct operand_list *list, bool in_denial)
{
	const struct policy *policy = matcher->learning->proof->tables[variant]->compiler->policy;
	struct evaluator *evaluator = &matcher->evaluator;

	if (evaluator->policy != policy) {
		evaluator->policy = policy;
		evaluator->has_member = equivalence_has_member;
		evaluator->data = matcher->address;
		evaluator->steps += 16;
		matcher->subject =
			evaluate_subject(&matcher->arena, evaluator,
					 matcher->address ? &matcher->address->example : NULL);
		for (size_t i = 0; i < matcher->nr_owners; i++)
			evaluate_add_owner(&matcher->arena, matcher->subject,
					   matcher->owners[i]->example);
	}
	evaluator->steps++;
	return evaluate_operands(matcher->subject, list, in_denial);
}

static bool depends_on_address(const struct learning_search *learning, size_t variant,
			       const struct operand_list *list)
{
	return operands_depend_on_address(learning->proof->tables[variant], list);
}

/* Whether the end is a wildcard, and this side of the rule tells its addresses apart. */
static bool is_left_open(const struct learning_search *learning, const struct possible_end *end,
			 const struct indexed_rule *one, enum dfw_direction direction)
{
	return end->address->is_wildcard &&
	       depends_on_address(learning, one->variant, rule_side(one->rule, direction));
}

/* Returns `matches`, or for a wildcard the worst that this side of the rule can do. */
static bool match_wildcard(struct learning_search *learning, const struct possible_end *end,
			   uint32_t index, enum dfw_direction direction, bool matches)
{
	const struct indexed_rule *one = &learning->rules.items[index];

	if (!is_left_open(learning, end, one, direction))
		return matches;
	learning->needs_addresses |= one->rule->action == DFW_ACTION_PASS;
	return rule_denies(one->rule) != rule_denies(learning->search->assertion);
}

/* Returns the vport's rules whose local end may match at some address. */
static const struct rule_set *rules_of_vport(struct learning_search *learning,
					     const struct equivalent_vports *vport,
					     enum dfw_direction direction)
{
	_cleanup_matcher_ struct matcher matcher = {learning, .owners = &vport, .nr_owners = 1};
	const size_t variant = vport->origin.variant;
	const struct u32_list own =
		variant_rules_of(&matcher.arena, learning->proof->rules, vport, direction);

	list_for_each (number, &own) {
		const struct rule *rule = learning->proof->rules->list.items[*number].rule;
		const struct operand_list *local = rule_side(rule, direction);
		const uint32_t i = numbers_find(learning->numbers, *number);

		/* A vport with rules outside the scope is an end only by a wildcard. */
		if (i == CLASS_INDEX_NONE ||
		    !matcher_accepts(&matcher, variant, &rule->tier->applied_to, false) ||
		    !matcher_accepts(&matcher, variant, &rule->applied_to, false))
			continue;
		if (depends_on_address(learning, variant, local) ||
		    matcher_accepts(&matcher, variant, local, false))
			*list_push(learning->arena, &learning->next) = i;
	}
	return finish_set(learning);
}

/* Returns those of the vport's rules that match the end's address, as an own or a foreign one. */
static const struct rule_set *match_as_local(struct learning_search *learning,
					     const struct rule_set *rules,
					     const struct possible_end *end,
					     enum dfw_direction direction, bool is_own)
{
	_cleanup_matcher_ struct matcher own = {learning, end->address, &end->vport,
						.nr_owners = 1};
	_cleanup_matcher_ struct matcher foreign = {learning, .address = end->address};
	const struct learning_proof *proof = learning->proof;
	const size_t variant = end->vport->origin.variant;

	list_for_each (index, rules) {
		const struct rule *rule = learning->rules.items[*index].rule;
		const struct operand_list *local = rule_side(rule, direction);
		bool matches = !is_own && depends_on_address(learning, variant, local) &&
			       matcher_accepts(&foreign, variant, local, false);

		if (is_own || rule_covers_foreign(rule, direction))
			matches |= matcher_accepts(&own, variant, local, false);
		matches = match_wildcard(learning, end, *index, direction, matches);
		if (proof->assume(proof->data, rule, direction, NULL, matches))
			*list_push(learning->arena, &learning->next) = *index;
	}
	return finish_set(learning);
}

static const struct tag_tuples *values_of_end(const struct possible_end *end)
{
	if (!end->vport)
		return NULL;
	return end->vport->values;
}

/* When a rule matches an address that its operands accept. One of these conditions suffices. */
struct peer_condition {
	bool always;
	bool by_own_values;   /* if its comparison holds for the end's vport */
	bool by_other_values; /* if it holds for another owner of the address */
};

static struct peer_condition find_condition(struct matcher *matcher, const struct indexed_rule *one,
					    const struct possible_end *end,
					    enum dfw_direction direction)
{
	const struct rule *rule = one->rule;
	const struct operand_list *operands = rule_side(rule, direction);
	struct peer_condition condition = {};

	if (rule_denies(rule))
		condition.always =
			evaluate_is_member(&matcher->evaluator, &end->address->example, operands);
	for (size_t i = 0; i < matcher->nr_owners; i++) {
		const struct equivalent_vports *owner = matcher->owners[i];
		_cleanup_matcher_ struct matcher alone = {matcher->learning, .owners = &owner,
							  .nr_owners = 1};

		if (!matcher_accepts(&alone, one->variant, operands, rule_denies(rule)))
			continue;
		if (owner->example->ambiguous ||
		    !comparison_peer_values(rule, owner->example).is_complete)
			condition.always |= rule_denies(rule);
		else if (!end->is_unlisted && owner->values == values_of_end(end))
			condition.by_own_values = true;
		else
			condition.by_other_values = true;
	}
	return condition;
}

/* The sets of a possible_end while they are made. */
struct conditional_rules {
	struct rule_set comparing, uncertain;
};

/* Whether a rule with `same` or `different` may match the end, whose address its operands accept.
 * A third vport is taken to have the values that are worst for the assertion. */
static bool match_comparison(struct matcher *matcher, uint32_t index,
			     const struct possible_end *end, enum dfw_direction direction,
			     struct conditional_rules *found)
{
	const struct learning_search *learning = matcher->learning;
	const struct indexed_rule *one = &learning->rules.items[index];
	const struct peer_condition condition = find_condition(matcher, one, end, direction);
	const bool is_adverse = rule_denies(one->rule) != rule_denies(learning->search->assertion);

	if (condition.by_other_values && one->rule->action == DFW_ACTION_PASS) {
		*list_push(&matcher->arena, &found->uncertain) = index;
		return true;
	}
	if (condition.always || (condition.by_other_values && is_adverse))
		return true;
	if (condition.by_own_values)
		*list_push(&matcher->arena, &found->comparing) = index;
	return condition.by_own_values;
}

static const struct rule_set *intern_set(struct learning_search *learning,
					 const struct rule_set *set)
{
	list_for_each (index, set)
		*list_push(learning->arena, &learning->next) = *index;
	return finish_set(learning);
}

/* Gives the end those of the other side's rules that match it as their peer. */
static void match_as_peer(struct learning_search *learning, const struct rule_set *rules,
			  struct possible_end *end, enum dfw_direction direction)
{
	const struct equivalent_addresses *address = end->address;
	_cleanup_matcher_ struct matcher matcher = {learning, address, address->owners.items,
						    .nr_owners = address->owners.nr};
	const struct learning_proof *proof = learning->proof;
	struct conditional_rules conditional = {};

	if (end->learner) {
		matcher.owners = &end->learner;
		matcher.nr_owners = 1;
	}
	list_for_each (index, rules) {
		const struct indexed_rule *one = &learning->rules.items[*index];
		bool matches =
			matcher_accepts(&matcher, one->variant, rule_side(one->rule, direction),
					rule_denies(one->rule));

		if (is_left_open(learning, end, one, direction))
			matches = match_wildcard(learning, end, *index, direction, matches);
		else if (matches && rule_compares(one->rule))
			matches = match_comparison(&matcher, *index, end, direction, &conditional);
		if (proof->assume(proof->data, one->rule, !direction, &address->example, matches))
			*list_push(learning->arena, &learning->next) = *index;
	}
	end->as_peer = finish_set(learning);
	end->comparing = intern_set(learning, &conditional.comparing);
	end->uncertain = intern_set(learning, &conditional.uncertain);
}

/* ---- Ends ------------------------------------------------------------------------------------ */

/* Adds the end, or merges it with one that has the same rules. Until `as_peer` is known, they must
 * also agree in all that it depends on. */
static void add_possible_end(struct learning_search *learning, struct possible_ends *ends,
			     const struct possible_end *end)
{
	uintptr_t key[6] = {(uintptr_t)end->local,
			    (uintptr_t)end->as_peer, [5] = (uintptr_t)values_of_end(end)};
	struct possible_end *known;
	uint32_t id;

	if (end->as_peer) {
		key[2] = addr_is_v4(&end->address->example);
		key[3] = (uintptr_t)end->comparing;
		key[4] = (uintptr_t)end->uncertain;
	} else {
		key[2] = (uintptr_t)end->address;
		key[3] = (uintptr_t)end->learner;
		key[4] = end->is_unlisted;
	}
	learning->search->work -= 8;
	if (hash_table_number(learning->arena, &ends->by_key, key, sizeof(key), &id)) {
		learning->search->work -= (int64_t)(sizeof(key) + sizeof(*end));
		*list_push(learning->arena, ends) = *end;
	}
	known = &ends->items[id];
	known->has_one_vport &= end->has_one_vport && known->vport == end->vport;
	known->has_one_address &= end->has_one_address && known->address == end->address;
}

/* Whether the assertion means the vport with this address. Either may be NULL. */
static bool is_asserted(struct learning_search *learning, const struct packet_side *side,
			const struct equivalent_vports *vport,
			const struct equivalent_addresses *address)
{
	_cleanup_matcher_ struct matcher matcher = {learning, address, &vport,
						    .nr_owners = vport ? 1 : 0};
	const struct operand_list *asserted =
		rule_side(learning->search->assertion, side->direction);

	if (address && address->is_wildcard && depends_on_address(learning, 0, asserted))
		return true;
	return matcher_accepts(&matcher, 0, asserted, false);
}

static bool was_given(const struct equivalent_vports *vport,
		      const struct equivalent_addresses *address)
{
	list_for_each (owner, &address->owners)
		if (*owner == vport)
			return true;
	return false;
}

/* How a vport can be an end of the assertion's packets with an address that it does not have. */
struct unlisted_use {
	bool as_own, as_foreign;
	bool only_outside; /* no other vport has the address either */
};

/* The counterpart of add_forged_ends() and add_foreign_ends() in prove.c. */
static struct unlisted_use find_unlisted_use(const struct rule *assertion,
					     const struct equivalent_vports *vport,
					     enum dfw_direction direction)
{
	const struct compiled_vport *compiled = vport->origin.compiled;
	const bool is_guarded =
		vport->learns && compiled->profile.flags & DFW_PROFILE_GUARD_ADDRESS;
	const bool owns_all =
		!is_guarded && owns_every_address(vport->example, compiled, direction);

	if (!rule_denies(assertion))
		return (struct unlisted_use){.as_own = !vport->learns &&
						       !vport_has_addresses(vport->example),
					     .only_outside = true};
	if (direction == DFW_OUT)
		return (struct unlisted_use){.as_own = owns_all};
	if (assertion->direction == RULE_OUT)
		return (struct unlisted_use){.as_own = owns_all, .only_outside = true};
	/* Such a vport takes each destination for its own while it has no address. */
	if (vport->learns && vport->example->only_learned && !vport->example->learns_by_default)
		return (struct unlisted_use){.as_own = true, .as_foreign = !owns_all};
	return (struct unlisted_use){.as_own = owns_all, .as_foreign = !owns_all};
}

static void add_vport_ends(struct learning_search *learning, struct packet_side *side,
			   const struct equivalent_vports *vport)
{
	const struct rule *assertion = learning->search->assertion;
	const enum dfw_direction direction = side->direction;
	const bool is_named = is_asserted(learning, side, vport, NULL);
	const struct rule_set *rules = NULL;
	struct unlisted_use use = {};

	if (direction == DFW_IN && learning->receiver && vport != learning->receiver)
		return;
	if (!is_named && !depends_on_address(learning, 0, rule_side(assertion, direction)))
		return;
	/* Its profile is unknown too, so it may be able to forge addresses. */
	if (learning->receiver && !vport->origin.compiled && !vport_is_machine(vport->example))
		learning->unknown = vport->example;
	if (is_named && vport->origin.compiled)
		use = find_unlisted_use(assertion, vport, direction);
	if (rule_has_direction(assertion, direction) && !vport_is_machine(vport->example))
		rules = rules_of_vport(learning, vport, direction);
	list_for_each (address, &learning->proof->classes.addresses) {
		const bool is_given = was_given(vport, address);
		const bool may_learn = vport->learns && address->is_learnable;
		struct possible_end end = {vport, address, .has_one_vport = vport->members.nr == 1,
					   .has_one_address = address->is_single};

		if (learning->search->work-- < 0)
			return;
		if (!(is_given || may_learn || use.as_own || use.as_foreign) ||
		    !is_asserted(learning, side, vport, address))
			continue;
		if (rules && !vport->origin.compiled) {
			learning->unknown = vport->example;
			return;
		}
		if (rules)
			end.local = match_as_local(learning, rules, &end, direction, true);
		end.learner = may_learn ? vport : NULL;
		if (is_given || may_learn)
			add_possible_end(learning, &side->ends, &end);
		if ((is_given && end.has_one_vport) || (use.only_outside && address->owners.nr))
			continue;
		end.learner = NULL;
		end.is_unlisted = !use.only_outside;
		if (use.as_own)
			add_possible_end(learning, &side->ends, &end);
		if (use.as_foreign && rules) {
			end.local = match_as_local(learning, rules, &end, direction, false);
			add_possible_end(learning, &side->ends, &end);
		}
	}
}

static void flag_rules(bool *marks, const struct rule_set *rules)
{
	for (size_t i = 0; rules && i < rules->nr; i++)
		marks[rules->items[i]] = true;
}

/* Lists the side's ends with their local rules. */
static void list_possible_ends(struct learning_search *learning, struct packet_side *side)
{
	const struct equivalence *classes = &learning->proof->classes;

	list_for_each (vport, &classes->vports)
		if (!(*vport)->example->ambiguous && learning->search->work >= 0)
			add_vport_ends(learning, side, *vport);
	list_for_each (address, &classes->addresses) {
		const struct possible_end outside = {.address = address,
						     .has_one_address = address->is_single};

		if (!address->owners.nr && is_asserted(learning, side, NULL, address))
			add_possible_end(learning, &side->ends, &outside);
	}
	side->local_rules = arena_new(learning->arena, bool, learning->rules.nr + 1);
	list_for_each (end, &side->ends)
		flag_rules(side->local_rules, end->local);
}

/* Returns an end for each way in which the rules may see the address once it is learned. */
static struct possible_ends *list_learners(struct learning_search *learning,
					   const struct rule_set *rules,
					   const struct equivalent_addresses *address,
					   enum dfw_direction direction)
{
	struct possible_ends *learners = arena_new(learning->arena, struct possible_ends, 1);

	list_for_each (vport, &learning->proof->classes.vports) {
		struct possible_end end = {.address = address, .learner = *vport};

		if (!(*vport)->learns || learning->search->work < 0)
			continue;
		match_as_peer(learning, rules, &end, direction);
		add_possible_end(learning, learners, &end);
	}
	return learners;
}

/* Gives the side's ends their `as_peer`. An unlisted address gets one for each possible owner. */
static void add_peer_rules(struct learning_search *learning, struct packet_side *side,
			   const struct packet_side *other)
{
	const struct equivalence *classes = &learning->proof->classes;
	struct possible_ends **learners =
		arena_new(learning->arena, struct possible_ends *, classes->addresses.nr);
	struct possible_ends complete = {};
	const struct rule_set *rules;

	for (uint32_t i = 0; i < learning->rules.nr; i++)
		if (other->local_rules[i])
			*list_push(learning->arena, &learning->next) = i;
	rules = finish_set(learning);
	for (size_t i = 0; i < side->ends.nr && learning->search->work >= 0; i++) {
		struct possible_end end = side->ends.items[i];
		struct possible_ends **of_address =
			&learners[end.address - classes->addresses.items];

		match_as_peer(learning, rules, &end, side->direction);
		add_possible_end(learning, &complete, &end);
		if (!end.is_unlisted || !end.address->is_learnable)
			continue;
		if (!*of_address)
			*of_address = list_learners(learning, rules, end.address, side->direction);
		list_for_each (learned, *of_address) {
			end.learner = learned->learner;
			end.as_peer = learned->as_peer;
			end.uncertain = learned->uncertain;
			add_possible_end(learning, &complete, &end);
		}
	}
	side->ends = complete;
	side->peer_rules = arena_new(learning->arena, bool, learning->rules.nr + 1);
	list_for_each (end, &side->ends)
		flag_rules(side->peer_rules, end->as_peer);
}

static bool has_allowance(const struct learning_search *learning, const struct possible_end *end,
			  enum dfw_direction direction)
{
	const struct policy *policy = learning->proof->tables[0]->compiler->policy;

	if (!end->local || policy->defaults[direction].action == DFW_ACTION_ALLOW)
		return true;
	list_for_each (index, end->local)
		if (learning->rules.items[*index].rule->action == DFW_ACTION_ALLOW)
			return true;
	return false;
}

/* Removes the local rules that match no end of the other side, so that more ends merge. */
static void remove_idle_rules(struct learning_search *learning, struct packet_side *side,
			      const struct packet_side *other)
{
	struct possible_ends merged = {};

	list_for_each (end, &side->ends) {
		if (end->local) {
			list_for_each (index, end->local)
				if (other->peer_rules[*index])
					*list_push(learning->arena, &learning->next) = *index;
			end->local = finish_set(learning);
		}
		if (rule_denies(learning->search->assertion) &&
		    !has_allowance(learning, end, side->direction)) {
			end->local = end->as_peer = finish_set(learning); /* it denies all alike */
			end->comparing = end->uncertain = end->as_peer;
		}
		add_possible_end(learning, &merged, end);
	}
	side->ends = merged;
}

/* ---- Pairs ----------------------------------------------------------------------------------- */

static const struct dfw_rule_info *info_of_rule(struct arena *arena, struct indexed_rule *one)
{
	if (one->info)
		return one->info;
	one->info = arena_new(arena, struct dfw_rule_info, 1);
	one->info->id = one->rule->id;
	one->info->action = one->rule->action;
	snprintf(one->info->name, sizeof(one->info->name), "%s/%s", one->rule->tier->name,
		 one->rule->name);
	return one->info;
}

static bool set_has_rule(const struct rule_set *set, uint32_t index)
{
	const size_t at = LOWER_BOUND(i, 0, set->nr, set->items[i] < index);

	return at < set->nr && set->items[at] == index;
}

/* One case of a pair of ends. */
struct pair_case {
	struct tuple_pair values;
	uint32_t choices;    /* bit n: the n-th uncertain rule matches */
	uint32_t nr_choices; /* how many such rules have been met */
};

#define MAX_CHOICES 30 /* the work runs out long before that many are tried */

static bool holds_in_case(const struct rule *rule, const struct pair_case *one)
{
	const struct compared_values from = comparison_values(rule, one->values.from->example);
	const struct compared_values to = comparison_values(rule, one->values.to->example);

	return comparison_holds(rule, &from, &to);
}

static bool matches_in_case(const struct learning_search *learning, uint32_t index,
			    const struct possible_end *peer, struct pair_case *one)
{
	if (set_has_rule(peer->comparing, index))
		return holds_in_case(learning->rules.items[index].rule, one);
	if (set_has_rule(peer->uncertain, index) && one->nr_choices < MAX_CHOICES)
		return one->choices >> one->nr_choices++ & 1;
	return true;
}

/* Hands the search the rules of one end that match the other, and its default. */
static void add_common_rules(struct learning_search *learning, enum dfw_direction direction,
			     const struct possible_end *local, const struct possible_end *peer,
			     struct pair_case *pair)
{
	const struct rule_set *of_peer = peer->as_peer;
	const struct vport_origin *origin = &local->vport->origin;
	const struct compiled_ruleset *ruleset =
		&learning->proof->tables[origin->variant]
			 ->rulesets[origin->compiled->ruleset[direction]];
	struct counterexample *search = learning->search;
	size_t at = 0;

	search->work -= (int64_t)(local->local->nr + of_peer->nr);
	list_for_each (index, local->local) {
		struct indexed_rule *one = &learning->rules.items[*index];

		while (at < of_peer->nr && of_peer->items[at] < *index)
			at++;
		if (at < of_peer->nr && of_peer->items[at] == *index &&
		    matches_in_case(learning, *index, peer, pair))
			*list_push(&search->arena, &search->rules[0]) =
				(struct path_rule){info_of_rule(&search->arena, one), one->rule,
						   .direction = direction};
	}
	*list_push(&search->arena, &search->rules[0]) = (struct path_rule){
		&ruleset->rules[ruleset->header.nr_rules], .direction = direction};
}

static bool breaks_with_values(struct learning_search *learning, const struct possible_end *from,
			       const struct possible_end *to, struct tuple_pair values)
{
	struct counterexample *search = learning->search;
	struct pair_case one = {.values = values};

	if (rule_compares(search->assertion) && !holds_in_case(search->assertion, &one))
		return false;
	for (; one.choices < 1U << one.nr_choices && search->work-- >= 0; one.choices++) {
		one.nr_choices = 0;
		search->rules[0].nr = 0;
		if (from->local)
			add_common_rules(learning, DFW_OUT, from, to, &one);
		if (to->local)
			add_common_rules(learning, DFW_IN, to, from, &one);
		if (search->rules[0].nr && counterexample_find(search))
			return true;
	}
	return false;
}

/* Sets learning->breaking if it returns true. */
static bool breaks_assertion(struct learning_search *learning, const struct possible_end *from,
			     const struct possible_end *to)
{
	struct counterexample *search = learning->search;
	const struct tuple_pairs *pairs;

	search->is_v4 = addr_is_v4(&from->address->example);
	if (search->is_v4 != addr_is_v4(&to->address->example) ||
	    (from->vport == to->vport && from->has_one_vport && to->has_one_vport) ||
	    (from->address == to->address && from->has_one_address && to->has_one_address))
		return false;
	pairs = tag_relations_between(learning->proof->classes.relations, values_of_end(from),
				      values_of_end(to), &search->work);
	list_for_each (values, pairs) {
		learning->breaking = *values;
		if (breaks_with_values(learning, from, to, *values))
			return true;
	}
	return false;
}

/* Names one of the end's vports. It has these values and is not `other`, if there is such a one. */
static const char *name_vport(const struct learning_search *learning,
			      const struct possible_end *end, const struct tag_tuple *values,
			      const char *other)
{
	if (!end->vport)
		return NULL;
	list_for_each (vport, &end->vport->members)
		if ((*vport)->name != other &&
		    tag_relations_tuple(learning->proof->classes.relations, *vport) == values)
			return (*vport)->name;
	return end->vport->example->name;
}

static struct example_end describe_possible_end(struct arena *out, const struct possible_end *end,
						const char *vport)
{
	return (struct example_end){
		.vport = vport,
		.address = addr_format(&end->address->example, arena_alloc(out, ADDR_TEXT_LEN)),
	};
}

static const char *describe_doubt(const struct learning_search *learning,
				  const struct possible_end *from, const struct possible_end *to,
				  struct arena *out)
{
	const char *sender = name_vport(learning, from, learning->breaking.from, NULL);
	const char *receiver = name_vport(learning, to, learning->breaking.to, sender);
	struct example_packet packet = {.from = describe_possible_end(out, from, sender),
					.to = describe_possible_end(out, to, receiver)};
	struct assertion_result result = {.packet = &packet};

	counterexample_describe(learning->search, out, &result);
	return arena_printf(
		out,
		"learning may break it: %s. Change that rule, put the addresses that it "
		"names into the group " POLICY_RESERVED ", or end the learning by " PIN_ADVICE,
		result.text);
}

static const char *search_classes(const struct learning_proof *proof,
				  const struct u32_list *numbers,
				  const struct equivalent_vports *receiver,
				  struct counterexample *search, struct arena *out)
{
	_cleanup_arena_ struct arena arena = {};
	struct learning_search learning = {proof, search, &arena, receiver, .numbers = numbers};
	struct packet_side senders = {.direction = DFW_OUT}, receivers = {.direction = DFW_IN};

	list_for_each (number, numbers) {
		const struct variant_rule *one = &proof->rules->list.items[*number];

		*list_push(&arena, &learning.rules) =
			(struct indexed_rule){one->rule, .variant = one->variant};
	}
	list_possible_ends(&learning, &senders);
	list_possible_ends(&learning, &receivers);
	if (learning.unknown)
		return arena_printf(out, "the host of %s has not sent its followers' rules",
				    learning.unknown->name);
	add_peer_rules(&learning, &senders, &receivers);
	add_peer_rules(&learning, &receivers, &senders);
	remove_idle_rules(&learning, &senders, &receivers);
	remove_idle_rules(&learning, &receivers, &senders);
	list_for_each (from, &senders.ends)
		for (size_t i = 0; i < receivers.ends.nr && search->work-- >= 0; i++)
			if (breaks_assertion(&learning, from, &receivers.ends.items[i]))
				return describe_doubt(&learning, from, &receivers.ends.items[i],
						      out);
	if (search->work < 0 || learning.needs_addresses)
		return TOO_MANY_CASES;
	return NULL;
}

/* Replaces the addresses that are not given by a wildcard for each family. Their examples are
 * public, since more host names may resolve to those. */
static struct equivalence with_wildcards(struct arena *arena, const struct equivalence *classes)
{
	static const struct dfw_addr examples[] = {{{[10] = 0xff, 0xff, 1, 0, 0, 1}},
						   {{0x20, [15] = 1}}};
	struct equivalence coarse = {.relations = classes->relations, .vports = classes->vports};

	list_for_each (address, &classes->addresses)
		if (address->owners.nr)
			*list_push(arena, &coarse.addresses) = *address;
	for (size_t i = 0; i < ARRAY_SIZE(examples); i++)
		*list_push(arena, &coarse.addresses) = (struct equivalent_addresses){
			.example = examples[i], .is_wildcard = true, .is_learnable = true};
	return coarse;
}

/* `receiver` is NULL, or the one class in ends[DFW_IN] if there are no senders. */
static const char *search_scope(const struct learning_proof *proof, struct counterexample *search,
				const struct u32_list *ends,
				const struct equivalent_vports *receiver, struct arena *out)
{
	_cleanup_arena_ struct arena arena = {};
	const struct learning_scope scope = learning_scope_find(
		&arena, &proof->classes, proof->rules, search->assertion, ends, &search->work);
	const size_t nr_ends = ends[DFW_OUT].nr + STEPS_PER_RECEIVER * ends[DFW_IN].nr;
	struct learning_proof exact = *proof, coarse = *proof;

	exact.classes = scope.classes;
	coarse.classes = with_wildcards(&arena, &scope.classes);
	/* It would use up the work of the other assertions in vain. */
	if ((int64_t)(nr_ends * coarse.classes.addresses.nr) > search->work)
		return TOO_MANY_CASES;
	if (!search_classes(&coarse, &scope.rules, receiver, search, &arena))
		return NULL;
	return search_classes(&exact, &scope.rules, receiver, search, out);
}

/* Whether each receiver that the assertion means has rules of its own. */
static bool has_filtered_receivers(const struct learning_proof *proof, const struct rule *assertion,
				   const struct u32_list *receivers)
{
	_cleanup_arena_ struct arena arena = {};
	struct evaluator evaluator = {.policy = proof->tables[0]->compiler->policy};

	if (!rule_has_direction(assertion, DFW_IN) ||
	    operands_depend_on_address(proof->tables[0], &assertion->to))
		return false;
	/* It means all addresses outside, or none. */
	if (evaluate_operands(evaluate_subject(&arena, &evaluator, NULL), &assertion->to, false))
		return false;
	list_for_each (class, receivers)
		if (!proof->classes.vports.items[*class]->origin.compiled)
			return false;
	return true;
}

/* Whether each receiver's own rules deny all that the assertion describes, as they usually do. That
 * needs only the few kinds of senders that they tell apart. */
static bool receivers_deny_all(const struct learning_proof *proof, struct counterexample *search,
			       const struct u32_list *receivers)
{
	const size_t nr_classes = proof->classes.vports.nr + proof->classes.addresses.nr;
	const struct rule *assertion = search->assertion;
	_cleanup_arena_ struct arena arena = {};
	struct rule inbound = *assertion;
	bool denies = true;

	if (!rule_denies(assertion) || !has_filtered_receivers(proof, assertion, receivers) ||
	    (int64_t)(STEPS_PER_CLASS * receivers->nr * nr_classes) > search->work / 2)
		return false;
	inbound.direction = RULE_IN;
	search->assertion = &inbound;
	for (size_t i = 0; i < receivers->nr && denies; i++) {
		const struct u32_list ends[DFW_DIRECTIONS] = {
			[DFW_IN] = {.items = &receivers->items[i], .nr = 1}};

		denies = !search_scope(proof, search, ends,
				       proof->classes.vports.items[receivers->items[i]], &arena);
	}
	search->assertion = assertion;
	return denies;
}

const char *learning_find_doubt(const struct learning_proof *proof, struct counterexample *search,
				struct arena *out)
{
	_cleanup_arena_ struct arena arena = {};
	struct u32_list ends[DFW_DIRECTIONS];

	if (!proof->classes.vports.nr)
		return NULL;
	if (search->work < 0)
		return TOO_MANY_CASES;
	ends[DFW_IN] = learning_scope_ends(&arena, &proof->classes, proof->rules, search->assertion,
					   DFW_IN);
	if (receivers_deny_all(proof, search, &ends[DFW_IN]))
		return NULL;
	ends[DFW_OUT] = learning_scope_ends(&arena, &proof->classes, proof->rules,
					    search->assertion, DFW_OUT);
	return search_scope(proof, search, ends, NULL, out);
}
