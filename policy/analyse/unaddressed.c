// SPDX-License-Identifier: GPL-2.0
/* Finds the vports that a denial cannot recognise as peers, since they have no known address. */
#include "common/base/addr.h"
#include "policy/compile/vport_bitmaps.h"
#include "policy/followed.h"
#include "policy/analyse/unaddressed.h"

#define MAX_STEPS (16 << 20) /* dfwd matches tenants' patterns here, in its own thread */

struct peer_search {
	const struct policy *policy;
	struct arena *arena;
	struct vport_bitmaps vports;
	uint64_t *selected, *excluded, *reported;
	struct unaddressed_peers found;
};

/* A link-local address does not count, since a VM has one whatever else it uses. */
bool vport_lacks_address(const struct policy_vport *vport)
{
	for (size_t i = 0; i < vport->nr_addresses; i++)
		if (!addr_is_link_local6(&vport->addresses[i]))
			return false;
	for (size_t i = 0; i < vport->nr_prefixes; i++)
		if (!addr_is_link_local6(&vport->prefixes[i].address))
			return false;
	return true;
}

/* Such a VM cannot use an address before its vport has it. */
static bool learns_before_use(const struct policy *policy, const struct policy_vport *vport)
{
	const uint32_t both = DFW_PROFILE_LEARN | DFW_PROFILE_GUARD_ADDRESS;
	struct dfw_profile profile;

	return profile_of_vport(policy, vport, &profile) == 0 && (profile.flags & both) == both;
}

static void search_peers(struct peer_search *search, const struct rule *rule,
			 const struct operand_list *peers)
{
	const size_t nr = search->vports.nr, bytes = search->vports.words * sizeof(uint64_t);

	memset(search->selected, 0, bytes);
	memcpy(search->excluded, search->reported, bytes);
	list_for_each (operand, peers) {
		if (operand->negated)
			vport_bitmaps_add(&search->vports, operand, search->excluded);
		else if (operand->kind != OPERAND_ANY)
			vport_bitmaps_add(&search->vports, operand, search->selected);
	}
	for (size_t word = 0; word < search->vports.words; word++)
		search->selected[word] &= ~search->excluded[word];
	for (size_t i = 0; (i = next_set_bit(search->selected, i, nr)) < nr; i++) {
		bitmap_set(search->reported, i);
		*list_push(search->arena, &search->found.list) =
			(struct unaddressed_peer){search->vports.items[i].name, rule};
	}
}

static int search_denials(void *data)
{
	struct peer_search *search = data;

	for (size_t i = 0; i < search->policy->nr_rules; i++) {
		const struct rule *rule = search->policy->rules[i];
		const bool denies =
			rule->action == DFW_ACTION_DROP || rule->action == DFW_ACTION_REJECT;

		if (!denies || rule->disabled || rule_end(rule) <= search->policy->now ||
		    file_is_followed(rule->place.file))
			continue;
		if (rule->direction != RULE_OUT)
			search_peers(search, rule, &rule->from);
		if (rule->direction != RULE_IN)
			search_peers(search, rule, &rule->to);
	}
	return 0;
}

struct unaddressed_peers unaddressed_peers(struct arena *arena, const struct policy *policy,
					   const struct policy_vport *vports, size_t nr)
{
	struct meter meter = {.stop_at.of[QUOTA_COMPILE_STEPS] = MAX_STEPS};
	struct peer_search search = {.policy = policy, .arena = arena};
	LIST_OF(struct policy_vport) lacking = {};

	for (size_t i = 0; i < nr; i++)
		if (vport_lacks_address(&vports[i]) && !learns_before_use(policy, &vports[i]))
			*list_push(arena, &lacking) = vports[i];
	if (lacking.nr == 0)
		return search.found;
	vport_bitmaps_init(&search.vports, arena, policy, lacking.items, lacking.nr);
	search.vports.meter = &meter;
	search.selected = arena_new(arena, uint64_t, search.vports.words);
	search.excluded = arena_new(arena, uint64_t, search.vports.words);
	search.reported = arena_new(arena, uint64_t, search.vports.words);
	if (arena_try(search_denials, &search) < 0 && !meter.stopped)
		out_of_memory();
	search.found.incomplete = meter.stopped;
	return search.found;
}
