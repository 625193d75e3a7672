// SPDX-License-Identifier: GPL-2.0
/* `import nsx --verify`: draws flows for each rule, and compares the evaluator's verdicts on them
 * with those of the imported policy. */
#include <sys/param.h>

#include "import/nsx/verify.h"
#include "common/base/addr.h"
#include "common/base/hash.h"
#include "common/base/log.h"
#include "import/document.h"
#include "import/nsx/evaluate.h"
#include "import/nsx/spelling.h"
#include "libdfw/model/policy/zones.h"
#include "policy/analyse/lookup.h"
#include "policy/language/model.h"

#define MAX_FLOWS	60000
#define MAX_TRIED_RULES 30000000 /* flows times rules: the evaluator's work */
#define MIN_RULE_FLOWS	4
#define MAX_OUTSIDE	4096
#define MAX_DIFFERENCES 1000
#define SOME_PORT	40000
#define INVENTED_V4	0xc6120000 /* 198.18.0.0/15, for VMs without a known address */

struct packets {
	LIST_OF(struct policy_packet);
};

struct indices {
	LIST_OF(size_t);
};

struct nsx_verifier {
	struct arena *arena;
	struct nsx_export export;
	struct nsx_evaluator evaluator;
	LIST_OF(struct nsx_end) ends;
	struct hash_table addresses; /* those of the ends, as text */
	struct indices vport_of_end; /* for the ends that are VMs, which come first */
	LIST_OF(struct policy_vport) vports;
	struct packets all_services;
	struct policy *policy;
	struct compiled *compiled;
	uint64_t draws;
	struct verification *result;
	size_t nr_wider, nr_narrower, nr_unknown;
};

static size_t draw(struct nsx_verifier *verifier, size_t limit)
{
	return (size_t)(hash_mix(++verifier->draws) % limit);
}

/* ---- Ends ------------------------------------------------------------------------------------ */

/* Returns false if another end has the address. */
static bool add_end(struct nsx_verifier *verifier, struct dfw_addr address, const struct nsx_vm *vm)
{
	const char *text = addr_format(&address, arena_alloc(verifier->arena, ADDR_TEXT_LEN));
	const struct nsx_end end = {address, vm, verifier->ends.nr};

	if (!addr_is_unicast(&address) || hash_table_find_name(&verifier->addresses, text))
		return false;
	hash_table_add_name(verifier->arena, &verifier->addresses, text, verifier);
	*list_push(verifier->arena, &verifier->ends) = end;
	return true;
}

static void add_vm(struct nsx_verifier *verifier, const struct nsx_vm *vm)
{
	struct arena *arena = verifier->arena;
	const struct string_map tags = nsx_tags_of(&verifier->export, vm);
	struct dfw_addr *addresses = arena_new(arena, struct dfw_addr, vm->ips.nr + 1);
	struct policy_tag *own = arena_new(arena, struct policy_tag, tags.nr + 1);
	struct policy_vport vport = {
		.name = arena_printf(arena, "vm%zu", verifier->vports.nr),
		.vm = vm->spelt,
		.tags = own,
		.addresses = addresses,
		.here = true,
	};

	list_for_each (tag, &tags)
		own[vport.nr_tags++] = (struct policy_tag){tag->key, tag->value};
	for (size_t i = 0; i < MIN(vm->ips.nr, DFW_VPORT_ADDRESSES); i++) {
		addr_parse(vm->ips.items[i], &addresses[vport.nr_addresses]);
		if (add_end(verifier, addresses[vport.nr_addresses], vm))
			vport.nr_addresses++;
	}
	for (size_t n = verifier->vports.nr + 1; !vport.nr_addresses; n++) {
		addresses[0] = address_of_number(INVENTED_V4 + n, false);
		if (add_end(verifier, addresses[0], vm))
			vport.nr_addresses++;
	}
	while (verifier->vport_of_end.nr < verifier->ends.nr)
		*list_push(arena, &verifier->vport_of_end) = verifier->vports.nr;
	*list_push(arena, &verifier->vports) = vport;
}

/* Adds the edges of each address, prefix and range that occurs anywhere in `json`. */
static void add_outside_ends(struct nsx_verifier *verifier, const json_t *json)
{
	const size_t nr_outside = verifier->ends.nr - verifier->vport_of_end.nr;
	struct number_range range;
	const json_t *part;
	const char *key;
	uint8_t family;
	size_t i;

	json_array_foreach (json, i, part)
		add_outside_ends(verifier, part);
	json_object_foreach ((json_t *)json, key, part)
		add_outside_ends(verifier, part);
	if (!json_is_string(json) || nr_outside >= MAX_OUTSIDE ||
	    addresses_parse(json_string_value(json), &family, &range) < 0)
		return;
	add_end(verifier, address_of_number(range.low - 1, family == FAMILY_V6), NULL);
	add_end(verifier, address_of_number(range.low, family == FAMILY_V6), NULL);
	add_end(verifier, address_of_number(range.high, family == FAMILY_V6), NULL);
	add_end(verifier, address_of_number(range.high + 1, family == FAMILY_V6), NULL);
}

static void add_ends(struct nsx_verifier *verifier)
{
	static const char *const kinds[] = {"SecurityPolicy", "Rule", "Group", "Segment"};
	_cleanup_json_ json_t *strangers = json_pack("[s, s]", "203.0.113.9", "2001:db8:ffff::9");

	list_for_each (vm, &verifier->export.vms)
		add_vm(verifier, *vm);
	add_outside_ends(verifier, strangers);
	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
		add_outside_ends(verifier, nsx_objects(&verifier->export, kinds[i]));
}

/* ---- Services -------------------------------------------------------------------------------- */

static void add_ports(struct nsx_verifier *verifier, struct policy_packet packet, const char *range,
		      struct packets *packets)
{
	const char *dash = strchr(range, '-');
	const unsigned long low = strtoul(range, NULL, 10);
	const unsigned long high = dash ? strtoul(dash + 1, NULL, 10) : low;
	const unsigned long edges[] = {low, high, low, high, low - 1, high + 1};

	for (size_t i = 0; i < ARRAY_SIZE(edges); i++) {
		packet.destination_port = (uint16_t)edges[i];
		if (packet.destination_port)
			*list_push(verifier->arena, packets) = packet;
	}
}

static void add_entries(struct nsx_verifier *verifier, const json_t *owner, unsigned int depth,
			struct packets *packets);

static void add_entry(struct nsx_verifier *verifier, const json_t *entry, unsigned int depth,
		      struct packets *packets)
{
	const json_t *ports = json_object_get(entry, "destination_ports"), *range;
	const char *source =
		json_string_value(json_array_get(json_object_get(entry, "source_ports"), 0));
	const char *nested = json_text(entry, "nested_service_path");
	struct policy_packet packet = {
		.protocol = nsx_text_is(entry, "l4_protocol", "UDP") ? IPPROTO_UDP : IPPROTO_TCP,
		.source_port = source ? (uint16_t)strtoul(source, NULL, 10) : SOME_PORT,
		.destination_port = SOME_PORT,
		.icmp_type = (uint8_t)nsx_number(entry, "icmp_type"),
		.icmp_code = (uint8_t)nsx_number(entry, "icmp_code"),
	};
	size_t i;

	if (nested && depth < NSX_MAX_NESTING / 4)
		add_entries(verifier, nsx_find(&verifier->export, "Service", nested), depth + 1,
			    packets);
	if (nsx_text_is(entry, "resource_type", "ICMPTypeServiceEntry"))
		packet.protocol = icmp_protocol(nsx_text_is(entry, "protocol", "ICMPv6"));
	if (json_object_get(entry, "protocol_number"))
		packet.protocol = (uint8_t)nsx_number(entry, "protocol_number");
	json_array_foreach (ports, i, range)
		add_ports(verifier, packet, string_or(json_string_value(range), ""), packets);
	if (!json_array_size(ports) && !nested)
		*list_push(verifier->arena, packets) = packet;
}

static void add_entries(struct nsx_verifier *verifier, const json_t *owner, unsigned int depth,
			struct packets *packets)
{
	const struct json_list entries =
		nsx_parts(&verifier->export, owner, "service_entries", "ServiceEntry");

	list_for_each (entry, &entries)
		add_entry(verifier, *entry, depth, packets);
}

static struct packets services_of(struct nsx_verifier *verifier, const json_t *rule)
{
	struct packets packets = {};
	const json_t *path;
	size_t i;

	add_entries(verifier, rule, 0, &packets);
	json_array_foreach (json_object_get(rule, "services"), i, path)
		add_entries(verifier,
			    nsx_find(&verifier->export, "Service", json_string_value(path)), 0,
			    &packets);
	return packets;
}

static void add_all_services(struct nsx_verifier *verifier)
{
	struct packets *all = &verifier->all_services;

	*list_push(verifier->arena, all) = (struct policy_packet){
		.protocol = IPPROTO_TCP, .source_port = SOME_PORT, .destination_port = SOME_PORT};
	list_for_each (placed, &verifier->evaluator.rules) {
		const struct packets own = services_of(verifier, placed->rule);

		list_for_each (packet, &own)
			*list_push(verifier->arena, all) = *packet;
	}
}

/* ---- Comparing ------------------------------------------------------------------------------- */

static const struct dfw_rule_info *deciding_rule(const struct nsx_verifier *verifier,
						 const struct nsx_flow *flow, bool at_source)
{
	const struct nsx_end *own = nsx_flow_end(flow, at_source);
	const struct compiled *compiled = verifier->compiled;
	const struct compiled_vport *vport =
		&compiled->vports[verifier->vport_of_end.items[own->index]];
	const struct compiled_ruleset *ruleset =
		&compiled->rulesets[vport->ruleset[at_source ? DFW_OUT : DFW_IN]];
	struct policy_packet packet = flow->service;

	packet.local = own->address;
	packet.remote = nsx_flow_end(flow, !at_source)->address;
	packet.local_is_own = true;
	packet.fields = dfw_fields_word(0);
	return &ruleset->rules[compiled_lookup(compiled, ruleset, &packet)];
}

static const char *end_text(struct arena *arena, const struct nsx_end *end)
{
	char address[ADDR_TEXT_LEN];

	addr_format(&end->address, address);
	if (!end->vm)
		return arena_strdup(arena, address);
	return arena_printf(arena, "%s (%s)", end->vm->spelt, address);
}

static void note_difference(struct nsx_verifier *verifier, const struct nsx_flow *flow,
			    bool at_source, const struct dfw_rule_info *info)
{
	struct arena *arena = verifier->arena;
	const struct rule *rule = policy_rule_by_id(verifier->policy, info->id);
	const struct policy_packet *service = &flow->service;
	const bool is_wider = info->action == DFW_ACTION_ALLOW;
	const bool has_ports = service->protocol == IPPROTO_TCP || service->protocol == IPPROTO_UDP;
	size_t *nr = is_wider ? &verifier->nr_wider : &verifier->nr_narrower;
	const char *what = arena_printf(arena, "protocol %u", service->protocol);

	if (++*nr > MAX_DIFFERENCES)
		return;
	if (has_ports)
		what = arena_printf(arena, "%s %u",
				    service->protocol == IPPROTO_TCP ? "tcp" : "udp",
				    service->destination_port);
	*list_push(arena, &verifier->result->differences) = (struct verdict_mismatch){
		.passes = is_wider ? WIDER_IS_POLICY : WIDER_IS_ORIGINAL,
		.flow = arena_printf(arena, "%s to %s, %s, at the %s", end_text(arena, flow->from),
				     end_text(arena, flow->to), what,
				     at_source ? "source" : "destination"),
		.rule = rule ? arena_printf(arena, "%s/%s", rule->tier->name, rule->name)
			     : "default",
	};
}

/* Each end is compared by itself, since only one of them may have moved. */
static void compare_at(struct nsx_verifier *verifier, const struct nsx_flow *flow, bool at_source)
{
	const enum nsx_truth passes = nsx_passes_at(&verifier->evaluator, flow, at_source);
	const struct dfw_rule_info *info = deciding_rule(verifier, flow, at_source);

	if (passes == NSX_MAYBE) {
		verifier->nr_unknown++;
		return;
	}
	verifier->result->flows++;
	if (passes == NSX_YES)
		verifier->result->passed++;
	if ((passes == NSX_YES) != (info->action == DFW_ACTION_ALLOW))
		note_difference(verifier, flow, at_source, info);
}

static void compare_flow(struct nsx_verifier *verifier, const struct nsx_flow *flow)
{
	const bool is_v6 = !addr_is_v4(&flow->to->address);

	if (addr_is_v4(&flow->from->address) == is_v6 || flow->from->vm == flow->to->vm ||
	    flow->service.protocol == icmp_protocol(!is_v6))
		return;
	if (flow->from->vm)
		compare_at(verifier, flow, true);
	if (flow->to->vm)
		compare_at(verifier, flow, false);
}

static struct indices ends_in(struct nsx_verifier *verifier, struct arena *arena,
			      const json_t *groups)
{
	struct indices ends = {};

	list_for_each (end, &verifier->ends)
		if (nsx_list_has(&verifier->evaluator, groups, end) != NSX_NO)
			*list_push(arena, &ends) = end->index;
	return ends;
}

/* Most draws are within the rule. The others are just outside of it. */
static const struct nsx_end *draw_end(struct nsx_verifier *verifier, const struct indices *members)
{
	if (members->nr && draw(verifier, 4))
		return &verifier->ends.items[members->items[draw(verifier, members->nr)]];
	return &verifier->ends.items[draw(verifier, verifier->ends.nr)];
}

static void try_rule(struct nsx_verifier *verifier, const json_t *rule, size_t nr_flows)
{
	_cleanup_arena_ struct arena scratch = {};
	const struct indices from =
		ends_in(verifier, &scratch, json_object_get(rule, "source_groups"));
	const struct indices to =
		ends_in(verifier, &scratch, json_object_get(rule, "destination_groups"));
	const struct packets own = services_of(verifier, rule);

	for (size_t i = 0; i < nr_flows; i++) {
		const struct packets *services =
			own.nr && draw(verifier, 8) ? &own : &verifier->all_services;
		struct nsx_flow flow = {.service = services->items[draw(verifier, services->nr)]};

		flow.from = draw_end(verifier, &from);
		flow.to = draw_end(verifier, &to);
		compare_flow(verifier, &flow);
	}
}

static int compile_policy(struct nsx_verifier *verifier, const char *text, time_t now)
{
	struct policy_errors errors = {};
	int r = document_parse((const char *[2]){text}, &verifier->policy, &errors);

	if (r == 0) {
		policy_set_time(verifier->policy, &host_zones, 0, now);
		r = policy_compile(verifier->policy, verifier->vports.items, verifier->vports.nr,
				   &verifier->compiled, &errors);
	}
	if (r < 0)
		fail(-EIO, "--verify: %s", errors.nr ? errors.list[0].text : strerror(-r));
	policy_errors_free(&errors);
	return r;
}

static void compare_all(struct nsx_verifier *verifier, struct firewall *firewall)
{
	const size_t nr_rules = MAX(verifier->evaluator.rules.nr, 1);
	const size_t all_pairs = verifier->ends.nr * verifier->ends.nr * verifier->all_services.nr;
	const size_t nr_flows = MIN(MIN(MAX_FLOWS, 2 * all_pairs), MAX_TRIED_RULES / nr_rules);

	list_for_each (placed, &verifier->evaluator.rules)
		try_rule(verifier, placed->rule, MAX(nr_flows / nr_rules, MIN_RULE_FLOWS));
	if (verifier->nr_unknown)
		diagnose(firewall, RANK_NOTE, "--verify",
			 "%zu flows were left out, since the files do not tell NSX's verdict",
			 verifier->nr_unknown);
	if (verifier->nr_wider)
		diagnose(firewall, RANK_WIDER, "--verify", "%zu flows pass the policy alone",
			 verifier->nr_wider);
	if (verifier->nr_narrower)
		diagnose(firewall, RANK_NARROWER, "--verify", "%zu flows pass the original alone",
			 verifier->nr_narrower);
}

struct verification *nsx_verify(struct firewall *firewall, const char *policy)
{
	struct nsx_verifier verifier = {
		.arena = &firewall->arena,
		.export = nsx_export_of(firewall),
		.result = arena_new(&firewall->arena, struct verification, 1),
	};
	const time_t now = time(NULL);
	int r;

	if (!verifier.export.vms.nr) {
		fail(-EIO, "--verify: give the list of VMs as a file, too");
		return NULL;
	}
	add_ends(&verifier);
	verifier.evaluator = nsx_evaluator_of(&verifier.export, verifier.ends.nr, now);
	add_all_services(&verifier);
	r = compile_policy(&verifier, policy, now);
	if (r == 0)
		compare_all(&verifier, firewall);
	compiled_free(verifier.compiled);
	policy_free(verifier.policy);
	if (r < 0)
		return NULL;
	return verifier.result;
}
