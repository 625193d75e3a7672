// SPDX-License-Identifier: GPL-2.0
/* Finds the sources (addresses, prefixes or sets of vports) from which a policy lets operators log
 * in to the hosts. Each source is represented by a few sample addresses. */
#include <errno.h>

#include "common/base/addr.h"
#include "libdfw/model/policy/policy_members.h"
#include "policy/compile/comparison.h"
#include "policy/compile/vport_bitmaps.h"
#include "loader/host/ssh_sources.h"

#define LONG_LIST   64 /* a longer list, such as a country's prefixes, counts as one source */
#define SAMPLE_BITS 3
static_assert(1 << SAMPLE_BITS == SOURCE_SAMPLES, "a prefix has a part for each sample");

struct source_search {
	struct proposed_state *state;
	struct ssh_sources *sources;
	bool *visited; /* for each group of the policy: whether it was expanded already */
	enum source_origin origin;
	bool from_anywhere;
	const struct rule *comparing; /* the rule being read, if it has `same` or `different` */
	const struct peer *hosts;
	size_t nr_hosts;
};

void ssh_sources_free(struct ssh_sources *sources)
{
	free(sources->items);
}

static void add_source(struct source_search *search, struct ssh_source *source)
{

	if (!source->nr_samples)
		return;
	source->origin = search->origin;
	*list_push(NULL, search->sources) = *source;
}

static void add_sample(struct ssh_source *source, struct dfw_addr address)
{
	if (source->nr_samples < SOURCE_SAMPLES)
		source->samples[source->nr_samples++] = address;
}

/* Returns an address in one of the equal parts of a prefix, away from the edges of that part. */
static struct dfw_addr sample_of_prefix(const struct dfw_addr *prefix, uint32_t bits, uint32_t part)
{
	struct dfw_addr address = *prefix;

	for (uint32_t bit = bits; bit < DFW_ADDR_BITS; bit++) {
		const uint32_t offset = bit - bits;
		const bool set = offset < SAMPLE_BITS ? part >> offset & 1 : bit % 2;

		if (set)
			address.bytes[bit / 8] |= 0x80 >> bit % 8;
	}
	return address;
}

static void add_prefix(struct source_search *search, const struct dfw_addr *prefix, uint32_t bits)
{
	const uint32_t parts = bits == DFW_ADDR_BITS ? 1 : SOURCE_SAMPLES;
	struct ssh_source source = {};

	for (uint32_t part = 0; part < parts; part++)
		add_sample(&source, sample_of_prefix(prefix, bits, part));
	prefix_format(prefix, bits, source.name);
	add_source(search, &source);
}

static void add_prefix_text(struct source_search *search, const char *text)
{
	struct dfw_addr prefix;
	uint32_t bits;

	if (prefix_parse(text, &prefix, &bits) == 0)
		add_prefix(search, &prefix, bits);
}

/* `owner` names the group or rule that has the list. */
static void add_prefix_list(struct source_search *search, const struct prefix_list *list,
			    const char *owner)
{
	struct ssh_source source = {};

	if (list->nr <= LONG_LIST) {
		for (size_t i = 0; i < list->nr; i++)
			add_prefix(search, &list->items[i].address, list->items[i].bits);
		return;
	}
	for (size_t i = 0; i < SOURCE_SAMPLES; i++) {
		const struct group_prefix *item = &list->items[i * list->nr / SOURCE_SAMPLES];

		add_sample(&source, sample_of_prefix(&item->address, item->bits, 0));
	}
	snprintf(source.name, sizeof(source.name), "the addresses of %s", owner);
	add_source(search, &source);
}

/* Like add_prefix_list(). Of a long list it unpacks only some evenly spread members. */
static void add_members(struct source_search *search, const struct packed_list *members,
			const char *owner)
{
	const size_t nr = MIN(members->nr, (size_t)SOURCE_SAMPLES * LONG_LIST);
	_cleanup_prefixes_ struct prefix_list some = {};

	for (size_t i = 0; i < nr; i++)
		*list_push(NULL, &some) = packed_list_item(members, i * members->nr / nr);
	add_prefix_list(search, &some, owner);
}

static bool compares_with_host(const struct source_search *search, const struct policy_vport *vport)
{
	for (size_t i = 0; i < search->nr_hosts; i++) {
		const struct policy_vport host = proposed_peer_vport(&search->hosts[i]);

		if (comparison_matches(search->comparing, &host, vport))
			return true;
	}
	return false;
}

static void sample_vport(const struct source_search *search, struct ssh_source *source,
			 const struct operand *selector, const struct policy_vport *vport)
{
	if (!vport_meant(&(struct vport_query){.vport = vport}, selector))
		return;
	if (search->comparing && !compares_with_host(search, vport))
		return;
	for (size_t i = 0; i < vport->nr_addresses; i++)
		if (!addr_is_link_local6(&vport->addresses[i]))
			add_sample(source, vport->addresses[i]);
}

/* Only running VMs count, since nobody logs in from a stopped one. */
static void add_vports(struct source_search *search, const struct operand *selector,
		       const char *owner)
{
	const struct vports *local = search->state->editor->vports;
	const struct remote_vports *remote = &search->state->editor->realised->remote;
	const struct machine_set *machines = proposed_machines(search->state);
	struct ssh_source source = {};

	for (size_t i = 0; i < machine_set_size(machines); i++)
		sample_vport(search, &source, selector, &machines->vports.items[i]->vport);
	for (size_t i = 0; i < local->nr && source.nr_samples < SOURCE_SAMPLES; i++) {
		const struct policy_vport vport = vport_of_spec(local->list[i]->spec);

		if (vport_has_device(local->list[i]))
			sample_vport(search, &source, selector, &vport);
	}
	for (size_t i = 0; i < remote->nr && source.nr_samples < SOURCE_SAMPLES; i++)
		if (remote->list[i]->liveness == LIVENESS_DEVICE && !remote->list[i]->lost)
			sample_vport(search, &source, selector, &remote->list[i]->vport);
	snprintf(source.name, sizeof(source.name), "the vports that `%s` selects", owner);
	add_source(search, &source);
}

static void add_group(struct source_search *search, const struct group *group);

static void add_operands(struct source_search *search, const struct operand_list *operands,
			 const char *owner)
{
	_cleanup_prefixes_ struct prefix_list prefixes = {};

	list_for_each (operand, operands) {
		struct model_prefix prefix;

		if (operand->negated || operand->fqdn)
			continue;
		if (operand->kind == OPERAND_ANY)
			search->from_anywhere = true;
		else if (operand->kind == OPERAND_GROUP)
			add_group(search, operand->group);
		else if (operand->kind != OPERAND_PREFIX)
			add_vports(search, operand, owner);
		for (size_t n = 0; operand_prefix(operand, n, &prefix); n++) {
			const struct group_prefix item = {.address = prefix.address,
							  .bits = prefix.bits};

			if (prefix_list_push(&prefixes, &item) < 0)
				out_of_memory();
		}
	}
	add_prefix_list(search, &prefixes, owner);
}

static void add_group(struct source_search *search, const struct group *group)
{
	const struct group_members *members = &search->state->editor->realised->members;
	const struct policy *policy = search->state->evaluator.policy;

	if (search->visited[group->index])
		return;
	search->visited[group->index] = true;
	add_operands(search, &group->members, group->name);
	for (size_t i = 0; i < members->nr_groups; i++)
		if (policy_members_target(policy, members->groups[i].name, NULL) == group)
			add_members(search, &members->groups[i].list, group->name);
}

static void add_management(struct source_search *search)
{
	const json_t *entry;
	size_t i;

	search->origin = SOURCE_OF_CONFIGURATION;
	json_array_foreach (proposed_config(search->state)->management, i, entry)
		add_prefix_text(search, json_string_value(entry));
	search->origin = SOURCE_OF_MANAGEMENT_GROUP;
	add_group(search, policy_group(search->state->evaluator.policy, POLICY_MANAGEMENT));
	search->origin = SOURCE_OF_RULE;
}

/* `any` stands for the Internet and for the hosts' own subnets, taken as /24 or /64. */
static void add_anywhere(struct source_search *search, const struct peer *hosts, size_t nr)
{
	_cleanup_prefixes_ struct prefix_list subnets = {};

	for (size_t i = 0; i < nr; i++) {
		struct group_prefix subnet = {.address = hosts[i].address, .bits = 64};

		if (addr_is_v4(&subnet.address))
			subnet.bits = DFW_V4_PREFIX_BITS + 24;
		addr_mask(&subnet.address, subnet.bits);
		if (prefix_list_push(&subnets, &subnet) < 0)
			out_of_memory();
	}
	if (prefix_list_sort(&subnets) < 0)
		out_of_memory();
	add_prefix_list(search, &subnets, "the hosts' subnets");
	add_prefix_text(search, "0.0.0.0/0");
	add_prefix_text(search, "2000::/3");
}

static bool allows_ssh(struct proposed_state *state, const struct rule *rule,
		       const struct peer *hosts, size_t nr)
{
	if (rule->action != DFW_ACTION_ALLOW || !rule_covers_incoming_port(rule, SSH_PORT))
		return false;
	for (size_t i = 0; i < nr; i++)
		if (proposed_rule_applies(state, rule, &hosts[i], SSH_PORT))
			return true;
	return false;
}

static bool only_excludes(const struct operand_list *operands)
{
	for (size_t i = 0; i < operands->nr; i++)
		if (!operands->items[i].negated)
			return false;
	return true;
}

/* Such a rule means only a part of its groups, so they count as visited for it alone. */
static void add_compared_sources(struct source_search search, const struct rule *rule)
{
	const size_t nr_groups = search.state->evaluator.policy->groups.nr;
	_cleanup_free_ bool *visited = must_have(calloc(nr_groups, sizeof(*visited)));

	search.visited = visited;
	search.comparing = rule;
	add_operands(&search, &rule->from, rule->name);
}

void ssh_sources_find(struct ssh_sources *sources, struct proposed_state *state,
		      const struct peer *hosts, size_t nr)
{
	const struct policy *policy = state->evaluator.policy;
	_cleanup_free_ bool *visited = must_have(calloc(policy->groups.nr, sizeof(*visited)));
	struct source_search search = {.state = state,
				       .sources = sources,
				       .visited = visited,
				       .hosts = hosts,
				       .nr_hosts = nr};

	add_management(&search);
	for (size_t i = 0; i < policy->nr_rules; i++) {
		const struct rule *rule = policy->rules[i];

		if (rule->disabled || !allows_ssh(state, rule, hosts, nr))
			continue;
		if (only_excludes(&rule->from))
			search.from_anywhere = true;
		if (rule_compares(rule))
			add_compared_sources(search, rule);
		else
			add_operands(&search, &rule->from, rule->name);
	}
	if (search.from_anywhere || policy->defaults[DFW_IN].action == DFW_ACTION_ALLOW)
		add_anywhere(&search, hosts, nr);
}
