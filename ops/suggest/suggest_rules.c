// SPDX-License-Identifier: GPL-2.0
/* Turns a derived rule into the clauses of one or two rules, with its name and its warnings. */
#include "common/base/addr.h"
#include "common/base/hash.h"
#include "libdfw/pins/view.h"
#include "ops/suggest/segmentation_labels.h"
#include "ops/suggest/suggest_draft.h"
#include "policy/analyse/lookup.h"
#include "policy/analyse/multicast.h"
#include "policy/language/words.h"

#define UNICAST_ADDRESSES "1.0.0.0-223.255.255.255, 2000::/3, fc00::/7"
/* caps a row's flow count, so that no host's report can overflow a sum */
#define MAX_FLOWS_OF_ROW (1ULL << 40)

static const char *direction_of(const struct derived_rule *rule)
{
	if (!rule->from.inside || rule->forwarding == FORWARDS_IN)
		return " in";
	if (!rule->to.inside || rule->forwarding == FORWARDS_OUT)
		return " out";
	return "";
}

static const char *wanted_rule_name(struct arena *arena, const char *from, const char *to,
				    const char *service)
{
	if (from && to)
		return arena_printf(arena, "%.25s-to-%.25s", from, to);
	if (from)
		return arena_printf(arena, "%.30s-%s", from, service);
	if (to && streq(to, service))
		return arena_printf(arena, "clients-to-%s", to);
	if (to)
		return arena_printf(arena, "%.20s-to-%s", service, to);
	return service;
}

/* Returns a word for the rule's services, for use in names. */
static const char *services_label(struct arena *arena, const struct derived_rule *rule)
{
	const char *first = rule->services.items[0];

	if (strncmp(first, "protocol ", 9) == 0)
		first += 9;
	if (rule->services.nr > 1)
		return arena_printf(arena, "%s-etc", first);
	return first;
}

/* Returns `wanted`, or if that is taken, a name that also has the service. */
static const char *telling_name(const struct draft *made, const char *kind, const char *wanted,
				const char *service)
{
	if (strstr(wanted, service) ||
	    !hash_table_find_name(&made->taken, arena_printf(made->arena, "%s %s", kind, wanted)))
		return wanted;
	return arena_printf(made->arena, "%s-%s", wanted, service);
}

static void explain_dynamic_ports(struct draft *made, const struct derived_rule *rule,
				  struct string_list *warnings)
{
	struct name_set titles = {};

	list_for_each (edge, &rule->edges) {
		const struct dynamic_service *service = (*edge)->dynamic;
		const char *title = service ? service->title : "an unknown service";

		if ((!service && !(*edge)->in_range) || suggest_set_has(&titles, title))
			continue;
		suggest_set_add(made->arena, &titles, title);
		if (service && !service->low)
			add_text(made, warnings,
				 "a helper opens the ports of %s, unless it is encrypted", title);
		else
			add_text(made, warnings, "opens the dynamic ports of %s", title);
	}
}

/* Adds what lint asks of a rule for a multicast protocol, whose `value` is as in struct traffic. If
 * the rule has one of its addresses, it gets the others of that IP version: OSPF changes them with
 * its designated router. Otherwise it says that it does without them. */
static void settle_multicast(struct arena *arena, struct name_set *destinations, uint32_t value)
{
	bool has_v4 = false, has_v6 = false;
	const char *address;

	for (size_t n = 0; (address = multicast_address_of(value, n)); n++) {
		if (suggest_set_has(destinations, address) && strchr(address, ':'))
			has_v6 = true;
		else if (suggest_set_has(destinations, address))
			has_v4 = true;
	}
	for (size_t n = 0; (address = multicast_address_of(value, n)); n++) {
		if (!has_v4 && !has_v6)
			suggest_set_add(arena, destinations,
					arena_printf(arena, "not %s", address));
		else if (strchr(address, ':') ? has_v6 : has_v4)
			suggest_set_add(arena, destinations, address);
	}
}

/* Returns the text of the rule's destinations, which begins with `members`. */
static const char *with_multicast(struct arena *arena, const struct derived_rule *rule,
				  const struct string_list *members)
{
	struct name_set destinations = {};

	if (!rule->to.inside)
		return strings_joined(arena, members, ", ");
	list_for_each (member, members)
		suggest_set_add(arena, &destinations, *member);
	list_for_each (edge, &rule->edges) {
		const struct flow_log_row *row = (*edge)->row;
		uint32_t value = DFW_L4_OTHER + (uint8_t)protocol_parse(row->path.proto);

		/* A named service may have its TCP port for UDP, too. */
		if (row->path.dport && (streq(row->path.proto, "udp") || row->service))
			value = DFW_L4_UDP + row->path.dport;
		settle_multicast(arena, &destinations, value);
	}
	return strings_joined(arena, &destinations.names, ", ");
}

static void explain_unseen_ways(struct draft *made, const struct derived_rule *rule,
				struct string_list *warnings)
{
	struct name_set titles = {};

	list_for_each (edge, &rule->edges)
		if ((*edge)->two_way)
			suggest_set_add(made->arena, &titles, (*edge)->two_way->title);
	if (titles.names.nr)
		add_text(made, warnings, "both directions are needed for %s",
			 strings_joined(made->arena, &titles.names, ", "));
}

/* Whether the rule is for a protocol between equals, within one group. */
static bool is_among_equals(const struct derived_rule *rule, const char *from, const char *to)
{
	list_for_each (edge, &rule->edges)
		if ((*edge)->two_way)
			return from && streq(from, to);
	return false;
}

/* The operator chooses a missing rule by its name, which must therefore tell what it allows. */
static const char *missing_rule_name(struct arena *arena, const char *from, const char *to,
				     const char *service)
{
	char *name = arena_printf(arena, "%s-to-%s-%s", string_or(from, "clients"),
				  string_or(to, "servers"), service);
	const size_t length = strlen(name);

	for (char *at = name; (at = strchr(at, ' '));)
		*at = '-';
	if (length <= MAX_WANTED_NAME)
		return name;
	return arena_printf(arena, "%.*s-%08x", MAX_WANTED_NAME - 9, name,
			    (uint32_t)hash_bytes(0, name, length));
}

static const char *name_for_rule(struct draft *made, const struct derived_rule *rule,
				 const char *from, const char *to, const char *service)
{
	struct arena *arena = made->arena;
	const char *name;

	if (rule->forwarding == FORWARDS_IN)
		to = arena_printf(arena, "behind-%s", string_or(to, "routers"));
	else if (rule->forwarding == FORWARDS_OUT)
		from = arena_printf(arena, "behind-%s", string_or(from, "routers"));
	if (made->graph->only_missing) {
		if (!to && rule->to.addresses.nr == 1)
			to = rule->to.addresses.items[0];
		return missing_rule_name(arena, from, to, service);
	}
	/* Leave a generated "-clients" group out of the rule's name, to avoid names such as
	 * web-clients-to-web. */
	if (from && suggest_names_clients(from))
		from = NULL;
	if (is_among_equals(rule, from, to))
		name = arena_printf(arena, "among-%s", to);
	else
		name = wanted_rule_name(arena, from, to, service);
	return telling_name(made, "rule", name, service);
}

/* Proposes the rule's name, and defines its groups. */
static struct suggested_rule describe_rule(struct draft *made, const struct derived_rule *rule)
{
	struct arena *arena = made->arena;
	const char *service = services_label(arena, rule);
	const struct side_text to =
		suggest_text_of_side(made, &rule->to, arena_printf(arena, "%s-servers", service));
	const char *server =
		to.label && !to.by_address && !strstr(to.label, "-servers") ? to.label : service;
	const char *clients =
		telling_name(made, "group", arena_printf(arena, "%s-clients", server), service);
	const struct side_text from = suggest_text_of_side(made, &rule->from, clients);
	struct suggested_rule described = {
		.name = name_for_rule(made, rule, from.label, to.label, service),
		.from = strings_joined(arena, &from.members, ", "),
		.to = with_multicast(arena, rule, &to.members),
		.pairs = rule->pairs,
		.seen_pairs = rule->seen_pairs,
	};
	struct string_list services = {};
	bool wide = from.wide || to.wide;

	list_for_each (text, &rule->services) {
		*list_push(arena, &services) =
			strchr(*text, ' ') ? *text : quoted_if_needed(arena, *text);
		if (strstr(*text, "-65535") || strstr(*text, "protocol icmp"))
			wide = true;
	}
	list_for_each (edge, &rule->edges)
		if ((*edge)->in_whole_service)
			wide = true;
	described.service = strings_joined(arena, &services, ", ");
	explain_dynamic_ports(made, rule, &described.warnings);
	explain_unseen_ways(made, rule, &described.warnings);
	if (from.inherited || to.inherited)
		add_text(made, &described.warnings, "later VMs inherit it");
	if (rule->only_deleted)
		add_text(made, &described.warnings, "used only by deleted VMs");
	if (rule->vague)
		add_text(made, &described.warnings, "the flow log lacks its peers or ports");
	if (rule->kind == EDGE_MULTICAST && !is_router_protocol(rule->edges.items[0]))
		add_text(made, &described.warnings, "reaches every VM on the network");
	if (rule->kind == EDGE_ONE_WAY)
		add_text(made, &described.warnings, "never answered");
	if (wide || rule->kind == EDGE_DHCP || rule->seen_pairs < rule->pairs)
		add_text(made, &described.warnings, "wider than the traffic");
	if (rule->sole_reporter)
		add_text(made, &described.warnings, "not confirmed: reported only by host %s",
			 rule->sole_reporter);
	return described;
}

/* A router may take every address for its own, so that `not` and its group would exclude them all.
 * Returns the unicast addresses without those of the rule's routers, on any of their NICs. */
static const char *addresses_behind(struct draft *made, const struct derived_rule *rule)
{
	struct node_list routers = rule_side_nodes(made->arena, &rule->to);
	struct name_set members = {}, vms = {};
	char text[PREFIX_TEXT_LEN];

	suggest_set_add(made->arena, &members, UNICAST_ADDRESSES);
	list_for_each (router, &routers)
		if (!(*router)->end.gone)
			suggest_set_add(made->arena, &vms, (*router)->vm_id);
	list_for_each (nic, &made->graph->vports) {
		const struct policy_vport *vport = (*nic)->vport;

		if (!suggest_set_has(&vms, (*nic)->vm_id))
			continue;
		for (size_t i = 0; i < vport->nr_addresses; i++)
			if (!addr_is_link_local6(&vport->addresses[i]))
				suggest_set_add(
					made->arena, &members,
					arena_printf(made->arena, "not %s",
						     addr_format(&vport->addresses[i], text)));
		for (size_t i = 0; i < vport->nr_prefixes; i++)
			if (vport->prefixes[i].bits == DFW_ADDR_BITS)
				suggest_set_add(
					made->arena, &members,
					arena_printf(
						made->arena, "not %s",
						addr_format(&vport->prefixes[i].address, text)));
	}
	return strings_joined(made->arena, &members.names, ", ");
}

/* Confines the rule to the routers, and keeps it from opening their own ports. */
static void make_forwarding(struct draft *made, const struct derived_rule *rule,
			    struct rule_text *text)
{
	struct suggested_rule *described = &text->described;

	if (rule->forwarding == FORWARDS_IN) {
		text->applied_to = described->to;
		described->to = addresses_behind(made, rule);
		add_text(made, &described->warnings,
			 "forwarded; it must exclude each address of the router");
	} else {
		text->applied_to = described->from;
		described->from = ALL_ADDRESSES;
		add_text(made, &described->warnings, "forwarded");
	}
}

/* Returns the groups of the vports that send the multicast of this edge's protocol. */
static const char *senders_of_protocol(struct draft *made, const struct traffic_edge *like)
{
	struct name_set names = {};

	list_for_each (item, &made->graph->edges) {
		const struct traffic_edge *edge = *item;

		if (edge->kind == EDGE_MULTICAST && edge->service == like->service &&
		    edge->from->group)
			suggest_set_add(
				made->arena, &names,
				quoted_if_needed(made->arena,
						 suggest_name_of_group(made, edge->from->group)));
	}
	if (!names.names.nr)
		return NULL;
	return strings_joined(made->arena, &names.names, ", ");
}

/* A client may get a public address before dfw knows it as that of a vport. */
static bool serves_public_addresses(const struct draft *made, const struct derived_rule *rule)
{
	list_for_each (edge, &rule->edges)
		if (is_public_address((*edge)->row->path.from.name) ||
		    is_public_address((*edge)->row->path.to.name))
			return true;
	list_for_each (node, &made->graph->vports) {
		const struct policy_vport *vport = (*node)->vport;

		for (size_t i = 0; vport && i < vport->nr_addresses; i++)
			if (addr_is_v4(&vport->addresses[i]) &&
			    address_is_internet(&vport->addresses[i]))
				return true;
	}
	return false;
}

/* A DHCP client has no address yet, so no group can name it. Its profile allows its own end. */
static void add_dhcp_texts(struct draft *made, const struct derived_rule *rule,
			   struct rule_text requests, struct rule_texts *texts)
{
	const char *clients = "any";
	struct rule_text replies = requests;

	if (!serves_public_addresses(made, rule))
		clients = "any, not " POLICY_INTERNET;
	requests.direction = " in";
	requests.applied_to = requests.described.to;
	requests.described.name = "dhcp-requests";
	requests.described.from = clients;
	if (string_list_has(&rule->services, "dhcp"))
		requests.described.to =
			arena_printf(made->arena, "%s, 255.255.255.255", requests.described.to);
	if (string_list_has(&rule->services, "dhcp6"))
		requests.described.to =
			arena_printf(made->arena, "%s, ff02::1:2", requests.described.to);
	*list_push(made->arena, texts) = requests;

	replies.direction = " out";
	replies.described.name = "dhcp-replies";
	replies.described.to = clients;
	*list_push(made->arena, texts) = replies;
}

void suggest_add_rule_texts(struct draft *made, const struct derived_rule *rule,
			    struct rule_texts *texts)
{
	struct rule_text text = {
		.derived = rule,
		.described = describe_rule(made, rule),
		.direction = direction_of(rule),
	};

	list_for_each (edge, &rule->edges)
		if (!(*edge)->original)
			text.described.flows += MIN((*edge)->row->flows, MAX_FLOWS_OF_ROW);
	if (rule->kind == EDGE_DHCP) {
		add_dhcp_texts(made, rule, text, texts);
		return;
	}
	if (rule->forwarding)
		make_forwarding(made, rule, &text);
	else if (is_router_protocol(rule->edges.items[0]))
		text.applied_to = senders_of_protocol(made, rule->edges.items[0]);
	*list_push(made->arena, texts) = text;
}

const char *rule_text_line(struct arena *arena, const struct rule_text *text)
{
	const struct suggested_rule *rule = &text->described;
	const char *line = arena_printf(
		arena, "%s: allow%s from %s to %s service %s%s",
		quoted_if_needed(arena, rule->name), text->direction, rule->from, rule->to,
		rule->service, text->derived->private_addresses ? " private-addresses" : "");

	if (!text->applied_to)
		return line;
	return arena_printf(arena, "%s applied-to %s", line, text->applied_to);
}
