// SPDX-License-Identifier: GPL-2.0
/* Finds the Kubernetes Services through which a pod could reach an endpoint that the operator's
 * policy denies to it. Its vport sees only the Service's address, so the follower closes them.
 *
 * A call's source port and DSCP are not known here, nor the host names of an endpoint outside the
 * cluster. A denial that tests these counts for all calls. */
#include "common/base/addr.h"
#include "loader/host/proposed_state.h"
#include "loader/services/endpoint_denials.h"
#include "policy/followed.h"

struct target {
	struct peer peer;
	uint16_t port;
	bool is_outside;
};

struct target_list {
	LIST_OF(struct target);
};

struct denial_search {
	struct arena scratch;
	struct proposed_state whole;
	struct proposed_state own; /* with `own_policy` */
	struct policy own_policy;  /* a shallow copy with only the operator's tiers */
	struct tier no_tier;
	size_t followed_index;		    /* of the follower's first tier */
	LIST_OF(const struct rule *) rules; /* the operator's denials of outgoing connections */
	LIST_OF(const struct vport_spec *) pods;
};

static void select_own_tiers(struct denial_search *search, const struct policy *policy)
{
	struct policy *own = &search->own_policy;

	*own = *policy;
	own->first = &search->no_tier;
	own->tiers = (typeof(own->tiers)){};
	search->followed_index = SIZE_MAX;
	list_for_each (tier, &policy->tiers) {
		if (file_is_followed((*tier)->place.file)) {
			search->followed_index = MIN(search->followed_index, (*tier)->index);
			continue;
		}
		*list_push(&search->scratch, &own->tiers) = *tier;
		list_for_each (rule, &(*tier)->rules)
			if (rule_denies(*rule) && (*rule)->direction != RULE_IN)
				*list_push(&search->scratch, &search->rules) = *rule;
	}
}

static const char *follower_id(const struct vport_spec *spec)
{
	const struct policy_vport vport = vport_of_spec(spec);

	for (size_t i = 0; i < vport.nr_tags; i++)
		if (streq(vport.tags[i].key, FOLLOW_ID_TAG))
			return vport.tags[i].value;
	return "";
}

static void select_pods(struct denial_search *search, const struct vports *vports, const char *only)
{
	for (size_t i = 0; i < vports->nr; i++) {
		const struct vport_spec *spec = vports->list[i]->spec;
		const bool is_in_pod_network =
			proposed_peer_space(&(struct peer){.local = spec}) == DFW_SPACE_DEFAULT;

		if (streq(spec_follower(spec), KUBE_FOLLOWER) && is_in_pod_network &&
		    (!only || streq(only, follower_id(spec))))
			*list_push(&search->scratch, &search->pods) = spec;
	}
}

static bool is_late(const struct denial_search *search, const struct rule *rule)
{
	return rule->tier->index > search->followed_index;
}

/* Returns the rule that decides a pod's connection, or NULL for a default. See struct doubts for
 * `from_rule`. */
static const struct rule *deciding_rule(struct proposed_state *state, const struct vport_spec *pod,
					const struct target *target, size_t from_rule)
{
	const struct policy_vport vport = vport_of_spec(pod);
	struct peer client = {.local = pod};
	const struct rule *rule = NULL;

	for (size_t i = 0; i < vport.nr_addresses; i++)
		if (addr_is_v4(&vport.addresses[i]) == addr_is_v4(&target->peer.address))
			client.address = vport.addresses[i];
	state->evaluator.doubts = (struct doubts){true, from_rule, .names = target->is_outside};
	proposed_admits(state, DFW_OUT, &client, &target->peer, target->port, &rule);
	return rule;
}

/* Whether the datapath applies this test of the header to the calls of the Service itself. */
static bool tests_frontends(struct denial_search *search, const struct vport_spec *pod,
			    const struct rule *denial, const struct target_list *frontends)
{
	if (!rule_tests_header(denial))
		return false;
	list_for_each (frontend, frontends)
		if (deciding_rule(&search->own, pod, frontend, denial->order) != denial)
			return false;
	return true;
}

/* Returns the operator's rule that denies the endpoint, or NULL. */
static const struct rule *denial_of_endpoint(struct denial_search *search,
					     const struct vport_spec *pod,
					     const struct target *endpoint,
					     const struct target_list *frontends)
{
	const struct rule *rule = deciding_rule(&search->own, pod, endpoint, 0);

	while (rule && rule_denies(rule) && tests_frontends(search, pod, rule, frontends))
		rule = deciding_rule(&search->own, pod, endpoint, rule->order + 1);
	if (!rule || !rule_denies(rule))
		return NULL;
	if (is_late(search, rule) &&
	    deciding_rule(&search->whole, pod, endpoint, rule->order) != rule)
		return NULL;
	return rule;
}

/* Returns the first of the operator's rules that denies one of the endpoints, or NULL. */
static const struct rule *first_denial(struct denial_search *search, const struct vport_spec *pod,
				       const struct target_list *endpoints,
				       const struct target_list *frontends)
{
	const struct rule *first = NULL;

	list_for_each (endpoint, endpoints) {
		const struct rule *rule = denial_of_endpoint(search, pod, endpoint, frontends);

		if (rule && (!first || rule->order < first->order))
			first = rule;
	}
	return first;
}

/* Notes the pod, unless the operator's own rules decide all of the Service's addresses. */
static void judge_pod(struct denial_search *search, struct arena *arena,
		      const struct vport_spec *pod, const struct rule *denial,
		      const struct target_list *frontends, struct service_denial *result)
{
	struct string_list *closed = is_late(search, denial) ? &result->late : &result->early;
	bool needs_rule = false;

	list_for_each (frontend, frontends) {
		const struct rule *rule = deciding_rule(&search->own, pod, frontend, SIZE_MAX);

		if (!rule || (is_late(search, rule) && !is_late(search, denial)))
			needs_rule = true;
		else if (!rule_denies(rule) && rule->order > denial->order && !result->conflict)
			result->conflict = arena_printf(
				arena, "%s/%s denies an endpoint to vport %s, but %s/%s allows",
				denial->tier->name, denial->name, pod->name, rule->tier->name,
				rule->name);
	}
	if (!needs_rule)
		return;
	*list_push(arena, closed) = arena_strdup(arena, follower_id(pod));
	if (!result->doubt && (denial->names || rule_tests_header(denial)))
		result->doubt = arena_printf(arena, "%s/%s", denial->tier->name, denial->name);
}

static struct target_list find_targets(struct denial_search *search,
				       const struct service_address_list *given)
{
	struct target_list targets = {};
	struct dfw_addr address;

	list_for_each (one, given)
		if (addr_parse(one->address, &address) == 0)
			*list_push(&search->scratch, &targets) = (struct target){
				proposed_find_peer(&search->own, DFW_SPACE_DEFAULT, &address),
				one->port, one->is_outside};
	return targets;
}

/* Spares the evaluation for each pod. All pods share one address space. */
static bool may_be_denied(struct denial_search *search, const struct target *endpoint)
{
	const struct peer any_pod = {};

	search->own.evaluator.doubts.names = endpoint->is_outside;
	list_for_each (rule, &search->rules)
		if (proposed_denial_names(&search->own, *rule, &any_pod, &endpoint->peer))
			return true;
	return false;
}

static struct service_denial judge_service(struct denial_search *search, struct arena *arena,
					   const struct service_port *service)
{
	const struct target_list all = find_targets(search, &service->endpoints);
	const struct target_list frontends = find_targets(search, &service->frontends);
	struct service_denial result = {.key = service->key};
	struct target_list endpoints = {};

	search->own.evaluator.protocol = (uint8_t)service->protocol;
	search->whole.evaluator.protocol = (uint8_t)service->protocol;
	list_for_each (endpoint, &all)
		if (may_be_denied(search, endpoint))
			*list_push(&search->scratch, &endpoints) = *endpoint;
	list_for_each (pod, &search->pods) {
		const struct rule *denial = first_denial(search, *pod, &endpoints, &frontends);

		if (denial)
			judge_pod(search, arena, *pod, denial, &frontends, &result);
	}
	return result;
}

void endpoint_denials_find(const struct vport_editor *editor, struct arena *arena,
			   const struct block_query *query, struct block_answer *answer)
{
	const struct policy *policy = editor->realised->policy;
	const struct proposed_change none = {};
	struct denial_search search = {
		.whole = {.editor = editor, .change = &none, .evaluator.policy = policy},
		.own = {.editor = editor, .change = &none, .evaluator.policy = &search.own_policy}};
	struct dfw_addr address;

	list_for_each (text, &query->addresses)
		if (addr_parse(*text, &address) == 0 &&
		    proposed_find_member(&search.whole, POLICY_BLOCKED, DFW_SPACE_DEFAULT, &address,
					 &(struct group_prefix){}))
			*list_push(arena, &answer->blocked) = *text;
	if (!policy)
		return;
	select_own_tiers(&search, policy);
	select_pods(&search, editor->vports, query->only);
	answer->has_rules = search.rules.nr > 0;
	list_for_each (service, &query->services) {
		const struct service_denial denial = judge_service(&search, arena, service);

		if (denial.early.nr > 0 || denial.late.nr > 0 || denial.conflict)
			*list_push(arena, &answer->denials) = denial;
	}
	arena_free(&search.scratch);
}
