// SPDX-License-Identifier: GPL-2.0
/* Resolves a parsed policy's names, checks it as a whole, and adds the built-in rules.
 *
 * A definition is a group or a service. */
#include <errno.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/addr.h"
#include "policy/followed.h"
#include "policy/identity_tags.h"
#include "policy/language/build.h"
#include "common/base/hash_table.h"
#include "policy/language/parser.h"
#include "policy/language/traffic.h"
#include "common/base/util.h"

struct resolver {
	struct parser *parser;
	struct policy *policy;
	struct hash_table services;
	struct hash_table traffic; /* by traffic_key() */
	/* The definitions being walked, for the message about a cycle. */
	const char *path[MODEL_MAX_NESTING + 1];
	size_t path_len;
	bool too_deep; /* already reported; do not repeat it for each enclosing definition */
};

/* ---- Names ----------------------------------------------------------------------------------- */

static void twice(struct resolver *resolver, const struct place *place, const char *what,
		  const char *name, const struct place *first)
{
	parser_error(resolver->parser, place, "%s '%s' is defined twice, first at %s", what, name,
		     parser_place_text(resolver->parser, first));
}

#define ADD_NAMES(resolver, what, names, definitions)                                              \
	for (size_t i = 0; i < (definitions)->nr; i++) {                                           \
		typeof(*(definitions)->items) definition = (definitions)->items[i], first;         \
                                                                                                   \
		first = hash_table_add_name(&(resolver)->policy->arena, (names), definition->name, \
					    definition);                                           \
		if (first != definition)                                                           \
			twice((resolver), &definition->place, (what), definition->name,            \
			      &first->place);                                                      \
	}

static void add_names(struct resolver *resolver)
{
	struct policy *policy = resolver->policy;
	struct hash_table tiers = {0}, profiles = {0};

	ADD_NAMES(resolver, "group", &policy->groups_by_name, &policy->groups)
	ADD_NAMES(resolver, "service", &resolver->services, &policy->services)
	ADD_NAMES(resolver, "profile", &profiles, &policy->profiles)
	if (!resolver->parser->implicit_tier) {
		ADD_NAMES(resolver, "tier", &tiers, &policy->tiers)
	}
	for (size_t i = 0; i < policy->groups.nr; i++)
		policy->groups.items[i]->index = i;
	for (size_t i = 0; i < policy->tiers.nr; i++)
		policy->tiers.items[i]->index = i;
}

/* Parses a built-in service when the policy first uses it, so a user's service hides the built-in
 * service of the same name. Returns NULL if there is none. */
static struct service *add_built_in_service(struct resolver *resolver, const char *name)
{
	const struct built_in_service *known = built_in_services;
	struct policy *policy = resolver->policy;
	size_t nr = policy->services.nr;
	struct service *service;
	char *text;

	while (known->name && strcmp(known->name, name) != 0)
		known++;
	if (!known->name)
		return NULL;
	text = arena_printf(&policy->arena, "service %s { %s }", name, known->text);
	text_read(resolver->parser, "built-in", text, strlen(text), NULL);
	service = policy->services.items[nr];
	service->built_in = true;
	return hash_table_add_name(&policy->arena, &resolver->services, service->name, service);
}

#define MEMBERS	    "tag " POLICY_HOST "=" POLICY_HOST_MEMBER
#define STRICT	    "tag " POLICY_QUARANTINE "=" QUARANTINE_STRICT "*"
#define STRICT_PEER "tag " POLICY_HELD "=" QUARANTINE_STRICT
#define AT_VMS	    " applied-to not tag " POLICY_HOST "\n"

/* Adds the built-in tier and its groups, parsed like a user's file. A policy cannot override them
 * or reuse their names.
 *
 * On the VM's side of a rule, `any` means only the VM's own addresses, so the quarantine rules also
 * name 0.0.0.0/0 and ::/0. quarantine-out comes first, so it holds even for a VM with a management
 * address. Hosts have their own management rule, because a host often lies in a management prefix,
 * and that must not allow all its outgoing connections. The cluster's ports come before the blocked
 * addresses, so that `unblock` always reaches every host. A copy in a rehearsal has the address of
 * its original, so it must reach only other copies, even where a router leads to production.
 *
 * The peers of a quarantined VM drop its traffic, too. Hosts do not, so that no VM's address splits
 * the cluster. add_exceptions() replaces the two rules that are named for the forensics. */
static void add_first_tier(struct resolver *resolver)
{
	static const char text[] =
		"group " POLICY_MANAGEMENT " { }\n"
		"group " POLICY_BLOCKED " { }\n"
		"tier " POLICY_FIRST_TIER " {\n"
		"quarantine-strict-out: drop out from any, 0.0.0.0/0, ::/0 applied-to " STRICT "\n"
		"quarantine-strict-in: drop in to any, 0.0.0.0/0, ::/0 applied-to " STRICT "\n"
		"peer-strict-out: drop out to " STRICT_PEER AT_VMS
		"forensics: allow from not " POLICY_BLOCKED " applied-to tag " POLICY_QUARANTINE
		"=" QUARANTINE_USUAL "*, not tag " DOUBT_TAG ", not tag " REHEARSAL_TAG "\n"
		"quarantine-out: drop out from any, 0.0.0.0/0, ::/0 applied-to "
		"tag " POLICY_QUARANTINE "\n"
		"rehearsal: drop out from any, 0.0.0.0/0, ::/0 to not tag " REHEARSAL_TAG
		", not 224.0.0.0/4, not 255.255.255.255, not ff00::/8 applied-to tag " REHEARSAL_TAG
		"\n"
		"management: allow from " POLICY_MANAGEMENT ", not tag " POLICY_HELD AT_VMS
		"management-host: allow from " POLICY_MANAGEMENT " to any-vport applied-to "
		"tag " POLICY_HOST "\n"
		"quarantine-in: drop in to any, 0.0.0.0/0, ::/0 applied-to tag " POLICY_QUARANTINE
		"\n"
		"sync-out: allow out service dfw-sync applied-to tag " POLICY_HOST "\n"
		"sync-in: allow in service dfw-sync applied-to " MEMBERS "\n"
		"etcd-out: allow out service etcd, etcd-peer applied-to " MEMBERS "\n"
		"etcd-in: allow in from " MEMBERS " service etcd, etcd-peer applied-to " MEMBERS
		"\n"
		"blocked-in: drop in from " POLICY_BLOCKED "\n"
		"blocked-out: drop out to " POLICY_BLOCKED "\n"
		"blocked-vm-in: drop in to " POLICY_BLOCKED "\n"
		"blocked-vm-out: drop out from " POLICY_BLOCKED "\n"
		"peer-strict-in: drop in from " STRICT_PEER AT_VMS "peer-forensics: pass" AT_VMS
		"peer-quarantine-in: drop in from tag " POLICY_HELD AT_VMS
		"peer-quarantine-out: drop out to tag " POLICY_HELD AT_VMS "}\n";
	struct policy *policy = resolver->policy;
	size_t groups = policy->groups.nr;

	text_read(resolver->parser, "built-in", text, strlen(text), NULL);
	policy->first = policy->tiers.items[--policy->tiers.nr];
	for (size_t i = groups; i < policy->groups.nr; i++)
		policy->groups.items[i]->built_in = true;
}

/* Whether `wanted` is `name` plus a number. "web1" is more likely a vport than a typo for the group
 * "web", which would match too much. */
static bool is_name_with_number(const char *wanted, const char *name)
{
	size_t len = strlen(name);

	return strncmp(wanted, name, len) == 0 && wanted[len] &&
	       strspn(wanted + len, "0123456789-_") == strlen(wanted + len);
}

static void walk_group(struct resolver *resolver, struct group *group, const struct place *place);

/* Defines the group `internet` at its first use, so that other policies do not pay for it. */
static struct group *add_internet(struct resolver *resolver, const struct place *use)
{
	static const char text[] = "group " POLICY_INTERNET " { " INTERNET_MEMBERS " }";
	struct policy *policy = resolver->policy;
	const size_t index = policy->groups.nr;
	struct group *group;

	text_read(resolver->parser, "built-in", text, strlen(text), NULL);
	group = policy->groups.items[index];
	group->index = index;
	group->built_in = true;
	walk_group(resolver, group, use);
	return hash_table_add_name(&policy->arena, &policy->groups_by_name, group->name, group);
}

static bool find_group(struct resolver *resolver, struct operand *operand)
{
	struct suggestion suggestion = {.wanted = operand->name};
	const struct policy *policy = resolver->policy;
	char mean[SUGGESTION_TEXT_LEN];

	operand->group = hash_table_find_name(&policy->groups_by_name, operand->name);
	if (!operand->group && streq(operand->name, POLICY_INTERNET))
		operand->group = add_internet(resolver, &operand->place);
	if (operand->group)
		return true;
	for (size_t i = 0; i < policy->groups.nr && !parser_errors_full(resolver->parser); i++)
		suggestion_offer(&suggestion, policy->groups.items[i]->name);
	if (!name_valid(operand->name) ||
	    strspn(operand->name, "0123456789.-") == strlen(operand->name))
		parser_error(resolver->parser, &operand->place,
			     "'%.80s' is not a group, address or prefix", operand->name);
	else if (strcmp(operand->name, "any") == 0 || strcmp(operand->name, "any-vport") == 0)
		parser_error(resolver->parser, &operand->place,
			     "there is no group '%s', without quotes it would be a keyword",
			     operand->name);
	else if (suggestion.best && is_name_with_number(operand->name, suggestion.best))
		parser_error(resolver->parser, &operand->place,
			     "unknown group '%s'; the vport of that name is written 'vport %s'",
			     operand->name, operand->name);
	else
		parser_error(resolver->parser, &operand->place, "unknown group '%s'%s",
			     operand->name, suggestion_text(&suggestion, mean));
	return false;
}

static bool find_service(struct resolver *resolver, struct service_item *item)
{
	struct suggestion suggestion = {.wanted = item->name};
	const struct policy *policy = resolver->policy;
	char mean[SUGGESTION_TEXT_LEN];

	item->service = hash_table_find_name(&resolver->services, item->name);
	if (!item->service)
		item->service = add_built_in_service(resolver, item->name);
	if (item->service)
		return true;
	for (size_t i = 0; i < policy->services.nr && !parser_errors_full(resolver->parser); i++)
		suggestion_offer(&suggestion, policy->services.items[i]->name);
	for (const struct built_in_service *known = built_in_services; known->name; known++)
		suggestion_offer(&suggestion, known->name);
	if (!suggestion.best && word_value(protocol_words, item->name) >= 0)
		parser_error(resolver->parser, &item->place,
			     "unknown service '%s', the protocol is written 'protocol %s'",
			     item->name, item->name);
	else
		parser_error(resolver->parser, &item->place, "unknown service '%.80s'%s",
			     item->name, suggestion_text(&suggestion, mean));
	return false;
}

/* ---- Nesting --------------------------------------------------------------------------------- */

/* Steps into a definition. Returns false when it must not be walked: known already, a cycle, or too
 * deep. */
static bool enter_definition(struct resolver *resolver, const char *what, enum walk *walk,
			     const char *name, const struct place *place)
{
	size_t used = 0, start = 0;
	char cycle[512] = "";

	if (*walk == WALK_DONE || resolver->too_deep)
		return false;
	if (*walk == WALK_OPEN) {
		while (strcmp(resolver->path[start], name) != 0)
			start++;
		for (size_t i = start; i < resolver->path_len && used < sizeof(cycle); i++)
			used += (size_t)snprintf(cycle + used, sizeof(cycle) - used, "%s -> ",
						 resolver->path[i]);
		parser_error(resolver->parser, place, "%s '%s' contains itself: %s%s", what, name,
			     cycle, name);
		return false;
	}
	if (resolver->path_len == MODEL_MAX_NESTING) {
		parser_error(resolver->parser, place, "%ss contain each other more than %d deep",
			     what, MODEL_MAX_NESTING);
		resolver->too_deep = true;
		return false;
	}
	*walk = WALK_OPEN;
	resolver->path[resolver->path_len++] = name;
	return true;
}

/* Finishes a definition, and checks the depth of nesting below it. enter_definition() can miss an
 * excess, since it does not descend into definitions that were already visited. */
static void leave_definition(struct resolver *resolver, const char *what, enum walk *walk,
			     const struct place *place, unsigned int nesting)
{
	*walk = WALK_DONE;
	resolver->path_len--;
	if (nesting > MODEL_MAX_NESTING && !resolver->too_deep) {
		parser_error(resolver->parser, place, "%ss contain each other more than %d deep",
			     what, MODEL_MAX_NESTING);
		resolver->too_deep = true;
	}
}

/* A prefix shorter than this counts as a part of the internet, not as one specific network. */
#define SPECIFIC_PREFIX_BITS 8

/* Whether the operand is `any`, `any-vport`, a prefix such as 0.0.0.0/0, or a group with one. */
static bool operand_is_unspecific(const struct operand *operand)
{
	struct model_prefix prefix;

	if (operand->kind == OPERAND_GROUP)
		return operand->group && operand->group->is_unspecific;
	for (size_t i = 0; operand_prefix(operand, i, &prefix); i++) {
		if (addr_is_v4(&prefix.address))
			prefix.bits -= DFW_V4_PREFIX_BITS;
		if (prefix.bits < SPECIFIC_PREFIX_BITS)
			return true;
	}
	return operand->kind == OPERAND_ANY || operand->kind == OPERAND_ANY_VPORT;
}

static void walk_operand(struct resolver *resolver, struct group *group, struct operand *operand)
{
	const struct group direct = {.has_addresses = operand->kind == OPERAND_PREFIX,
				     .has_vports = operand->kind != OPERAND_PREFIX,
				     .has_names = operand->fqdn != NULL,
				     .has_public_names =
					     operand->fqdn && policy_name_is_public(operand->fqdn)};
	const struct group *inner = &direct;

	if (operand->kind == OPERAND_GROUP) {
		if (!find_group(resolver, operand))
			return;
		walk_group(resolver, operand->group, &operand->place);
		inner = operand->group;
	}
	if (operand->negated) {
		group->excepts_addresses |= inner->has_addresses;
		group->excepts_vports |= inner->has_vports;
	} else {
		group->has_addresses |= inner->has_addresses;
		group->has_vports |= inner->has_vports;
	}
	group->excepts_addresses |= inner->excepts_addresses;
	group->excepts_vports |= inner->excepts_vports;
	group->has_names |= inner->has_names;
	group->has_public_names |= inner->has_public_names;
	group->has_internal_names |=
		inner->has_internal_names || (inner->has_names && !inner->has_public_names);
	if (!operand->negated && operand_is_unspecific(operand))
		group->is_unspecific = true;
	if (group->nesting < inner->nesting)
		group->nesting = inner->nesting;
	/* A host name could resolve to an excepted address and so override the exception, see
	 * check_names(). */
	if (inner->has_names && group->exceptions.nr)
		parser_error(resolver->parser, &operand->place,
			     "group '%s': host names cannot be combined with 'not'", group->name);
}

static void walk_group(struct resolver *resolver, struct group *group, const struct place *place)
{
	if (!enter_definition(resolver, "group", &group->walk, group->name, place))
		return;
	/* An empty group gets its addresses at run time. */
	group->has_addresses = group->members.nr == 0;
	for (size_t i = 0; i < group->members.nr; i++)
		walk_operand(resolver, group, &group->members.items[i]);
	for (size_t i = 0; i < group->exceptions.nr; i++)
		walk_operand(resolver, group, &group->exceptions.items[i]);
	group->nesting++;
	leave_definition(resolver, "group", &group->walk, &group->place, group->nesting);
}

static void add_traffic(struct resolver *resolver, struct traffic *traffic,
			const struct service_item *item)
{
	int r = traffic_add(&resolver->policy->arena, traffic, item);

	if (r == -E2BIG)
		parser_error(resolver->parser, &item->place,
			     "there are helpers for too many ports: a rule has %d such ranges at "
			     "most, of 256 ports each",
			     DFW_HELPER_PORTS);
	else if (r < 0)
		parser_error(resolver->parser, &item->place,
			     "this pairs destination and source ports of its protocol differently "
			     "from the earlier items; write a rule for each");
}

static void walk_service(struct resolver *resolver, struct service *service,
			 const struct place *place)
{
	if (!enter_definition(resolver, "service", &service->walk, service->name, place))
		return;
	if (service->items.nr == 0)
		parser_error(resolver->parser, &service->place,
			     "service '%s' is empty, a service needs at least one item",
			     service->name);
	for (size_t i = 0; i < service->items.nr; i++) {
		struct service_item *item = &service->items.items[i];

		if (item->kind == ITEM_SERVICE) {
			if (!find_service(resolver, item))
				continue;
			walk_service(resolver, item->service, &item->place);
			if (item->service->walk != WALK_DONE)
				continue;
			if (service->nesting < item->service->nesting)
				service->nesting = item->service->nesting;
		}
		add_traffic(resolver, &service->traffic, item);
	}
	traffic_finish(&resolver->policy->arena, &service->traffic);
	service->nesting++;
	leave_definition(resolver, "service", &service->walk, &service->place, service->nesting);
}

/* ---- Rules ----------------------------------------------------------------------------------- */

static void resolve_operands(struct resolver *resolver, struct operand_list *list)
{
	for (size_t i = 0; i < list->nr; i++)
		if (list->items[i].kind == OPERAND_GROUP)
			find_group(resolver, &list->items[i]);
}

static bool operand_has_names(const struct operand *operand)
{
	if (operand->kind == OPERAND_GROUP)
		return operand->group && operand->group->has_names;
	return operand->kind == OPERAND_PREFIX && operand->fqdn;
}

static bool operand_has_public_names(const struct operand *operand)
{
	if (operand->kind == OPERAND_GROUP)
		return operand->group && operand->group->has_public_names;
	return operand_has_names(operand) && policy_name_is_public(operand->fqdn);
}

/* The datapath looks up an address and each of its names separately, and takes the first rule that
 * matches any of them. That would be wrong for a negated name and for a `pass` rule. */
static void check_names(struct resolver *resolver, struct rule *rule,
			const struct operand_list *list)
{
	for (size_t i = 0; i < list->nr; i++) {
		const struct operand *operand = &list->items[i];
		const bool names = operand_has_names(operand);

		rule->names |= names;
		if (rule->action == DFW_ACTION_ALLOW && !rule->private_addresses)
			rule->public_only |= operand_has_public_names(operand);
		if (names && (operand->negated || rule->action == DFW_ACTION_PASS))
			parser_error(
				resolver->parser, &operand->place,
				"rule '%s': host names cannot be combined with 'not' or 'pass'",
				rule->name);
	}
}

static void check_applied_to(struct resolver *resolver, const struct operand_list *list)
{
	for (size_t i = 0; i < list->nr; i++) {
		const struct operand *operand = &list->items[i];

		if (operand->kind == OPERAND_PREFIX)
			parser_error(
				resolver->parser, &operand->place,
				"applied-to names vports, by group, name or tag, not addresses");
		else if (operand->kind == OPERAND_GROUP && operand->group &&
			 operand->group->walk == WALK_DONE && !operand->group->has_vports)
			parser_error(resolver->parser, &operand->place,
				     "applied-to names vports, and group '%s' has none in it",
				     operand->name);
		else if (operand_has_exceptions(operand) && operand->group->excepts_addresses)
			parser_error(
				resolver->parser, &operand->place,
				"applied-to names vports, and group '%s' excepts addresses: except "
				"the vports by name or tag",
				operand->name);
	}
}

static bool may_name_addresses(const struct operand *operand)
{
	if (operand->kind == OPERAND_GROUP)
		return operand->group &&
		       (operand->group->has_addresses || operand->group->excepts_addresses);
	return operand->kind == OPERAND_ANY || operand->kind == OPERAND_PREFIX;
}

static void check_compared_end(struct resolver *resolver, const struct rule *rule,
			       const struct operand_list *list, const char *word)
{
	const char *clause = rule->same.nr ? "same" : "different";
	bool selects = false;

	list_for_each (operand, list) {
		selects |= !operand->negated;
		if (!may_name_addresses(operand))
			continue;
		parser_error(
			resolver->parser, &operand->place,
			"'%s' compares tags, so '%s' must select only vports: write any-vport, "
			"a tag, or a group of vports without addresses",
			clause, word);
		return;
	}
	if (!selects)
		parser_error(resolver->parser, &rule->place,
			     "'%s' compares tags, so '%s' must select only vports: begin it with "
			     "'%s any-vport'",
			     clause, word, word);
}

static void check_comparison(struct resolver *resolver, const struct rule *rule)
{
	if (!rule_compares(rule))
		return;
	check_compared_end(resolver, rule, &rule->from, "from");
	check_compared_end(resolver, rule, &rule->to, "to");
}

static void resolve_services(struct resolver *resolver, struct rule *rule)
{
	const uint64_t key = traffic_key(rule);
	struct arena *arena = &resolver->policy->arena;
	struct traffic *traffic;
	bool known = true;

	for (size_t i = 0; i < rule->services.nr; i++) {
		struct service_item *item = &rule->services.items[i];

		if (item->kind != ITEM_SERVICE)
			continue;
		/* A built-in service is parsed at its first use, and must be resolved then. */
		if (find_service(resolver, item))
			walk_service(resolver, item->service, &item->place);
		else
			known = false;
	}
	if (!known)
		return;
	/* The usual case is one named service. Share its traffic, which may be large. */
	if (rule->services.nr == 1 && rule->services.items[0].kind == ITEM_SERVICE) {
		rule->traffic = &rule->services.items[0].service->traffic;
		return;
	}
	rule->traffic = hash_table_find(&resolver->traffic, &key, sizeof(key));
	if (rule->traffic)
		return;
	traffic = arena_alloc(arena, sizeof(*traffic));
	if (key)
		hash_table_add(arena, &resolver->traffic, arena_copy(arena, &key, sizeof(key)),
			       sizeof(key), traffic);
	traffic->any = rule->services.nr == 0;
	for (size_t i = 0; i < rule->services.nr; i++)
		add_traffic(resolver, traffic, &rule->services.items[i]);
	traffic_finish(arena, traffic);
	rule->traffic = traffic;
}

static void check_server_name(struct resolver *resolver, const struct rule *rule)
{
	const struct traffic *traffic = rule->traffic;
	const char *needs = NULL;
	bool names = rule->to.nr;

	for (size_t i = 0; i < rule->to.nr; i++)
		names &= operand_has_names(&rule->to.items[i]);
	if (rule->action != DFW_ACTION_ALLOW || rule->direction != RULE_OUT || rule->stateless)
		needs = "'allow out', without 'stateless'";
	else if (!names)
		needs = "host names, or groups of host names, and nothing else after 'to'";
	else if (traffic && (traffic->any || traffic->others.nr || traffic->helpers[0].kind ||
			     traffic->ports[PORTS_UDP].given || traffic->ports[PORTS_SCTP].given))
		needs = "services of TCP alone, without helpers";
	if (needs)
		parser_error(resolver->parser, &rule->place, "rule '%s': server-name needs %s",
			     rule->name, needs);
}

bool rule_has_tcp_port(const struct rule *rule, uint32_t port)
{
	for (size_t i = 0; rule->traffic && i < rule->traffic->values.nr; i++)
		if (rule->traffic->values.items[i].low <= DFW_L4_TCP + port &&
		    rule->traffic->values.items[i].high >= DFW_L4_TCP + port)
			return true;
	return false;
}

static bool may_have_editor(const struct tier *tier)
{
	return tier_is_confined(tier) && !file_is_followed(tier->place.file) &&
	       !streq(tier->name, POLICY_FORENSICS);
}

#define HTTPS_PORT 443

/* The name in QUIC is encrypted. So a rule with `server-name` for HTTPS implies a rule that rejects
 * QUIC, which makes clients use TCP at once. */
static void add_quic_rule(struct resolver *resolver, struct rule *rule)
{
	struct arena *arena = &resolver->policy->arena;
	struct rule *quic = arena_copy(arena, rule, sizeof(*rule));
	struct service_item *item;

	quic->name = arena_printf(arena, "%s.quic", rule->name);
	quic->action = DFW_ACTION_REJECT;
	quic->on_change = DFW_ON_CHANGE_REVALIDATE;
	quic->server_name = quic->limit_per_source = false;
	quic->private_addresses = false;
	quic->limit = quic->limit_seconds = quic->burst = quic->max_flows = 0;
	quic->mirror = quic->inspector = NULL;
	quic->first_bytes = 0;
	quic->fail_open = false;
	quic->services = (struct item_list){};
	item = list_push(arena, &quic->services);
	*item = (struct service_item){.kind = ITEM_PROTOCOL, .protocol = IPPROTO_UDP};
	*list_push(arena, &item->destinations) = (struct range){HTTPS_PORT, HTTPS_PORT};
	resolve_services(resolver, quic);
	rule->implies = *list_push(arena, &resolver->policy->implied) = quic;
}

/* Whether the rule makes its destinations trusted DNS resolvers. A resolver decides which addresses
 * the `fqdn` rules cover, so only an operator may name one, and only on purpose: the rule must name
 * both the DNS service and the servers. Tiers with `applied-to` and those from dfw-follow do not
 * count, since tenants may write them. The exception is the follower's own tier for the cluster's
 * DNS. */
static bool names_resolver(const struct rule *rule)
{
	const bool by_operator = file_is_followed(rule->place.file)
					 ? streq(rule->tier->name, FOLLOWED_RESOLVERS)
					 : !rule->tier->applied_to.nr;
	const bool allows_dns = rule->action == DFW_ACTION_ALLOW && rule->direction != RULE_IN &&
				rule->traffic && rule->traffic->names_dns;
	bool has_destination = false;

	/* DNS answers are read only on tracked flows, so the rule must be stateful. It must have no
	 * host names, or a DNS answer could appoint another resolver. */
	if (!by_operator || !allows_dns || rule->stateless || rule->names)
		return false;
	for (size_t i = 0; i < rule->to.nr; i++) {
		if (rule->to.items[i].negated)
			continue;
		if (operand_is_unspecific(&rule->to.items[i]))
			return false;
		has_destination = true;
	}
	return has_destination;
}

/* A comparison selects by tags, which machines outside have too. */
static void include_machines(const struct rule *rule, struct operand_list *end)
{
	list_for_each (operand, end)
		if (operand->kind == OPERAND_ANY_VPORT)
			operand->with_machines = rule_compares(rule);
}

static void resolve_rule(struct resolver *resolver, struct rule *rule)
{
	struct parser *parser = resolver->parser;

	resolve_operands(resolver, &rule->from);
	resolve_operands(resolver, &rule->to);
	resolve_operands(resolver, &rule->applied_to);
	check_names(resolver, rule, &rule->from);
	check_names(resolver, rule, &rule->to);
	check_applied_to(resolver, &rule->applied_to);
	check_comparison(resolver, rule);
	include_machines(rule, &rule->from);
	include_machines(rule, &rule->to);
	resolve_services(resolver, rule);
	rule->resolver = !rule->disabled && names_resolver(rule);
	if (rule->server_name)
		check_server_name(resolver, rule);
	if (rule->private_addresses && (!rule->names || rule->action != DFW_ACTION_ALLOW))
		parser_error(parser, &rule->place,
			     "rule '%s': private-addresses needs 'allow' and host names",
			     rule->name);
	if (rule->action != DFW_ACTION_ALLOW && (rule->limit || rule->max_flows))
		parser_error(parser, &rule->place,
			     "rule '%s': %s counts flows, so it requires 'allow'", rule->name,
			     rule->limit ? "limit" : "max-flows");
	if (rule->stateless && rule->max_flows)
		parser_error(parser, &rule->place,
			     "rule '%s': a stateless rule creates no flows for max-flows to count",
			     rule->name);
}

static void resolve_assertion(struct resolver *resolver, struct rule *assertion)
{
	resolve_operands(resolver, &assertion->from);
	resolve_operands(resolver, &assertion->to);
	check_names(resolver, assertion, &assertion->from);
	check_names(resolver, assertion, &assertion->to);
	check_comparison(resolver, assertion);
	include_machines(assertion, &assertion->from);
	include_machines(assertion, &assertion->to);
	resolve_services(resolver, assertion);
	if (assertion->names)
		parser_error(resolver->parser, &assertion->place,
			     "an assertion cannot have host names, whose addresses are not known");
}

static void resolve_rules(struct resolver *resolver)
{
	struct policy *policy = resolver->policy;
	LIST_OF(struct rule *) rules = {};

	for (size_t i = 0; i < policy->tiers.nr; i++)
		for (size_t j = 0; j < policy->tiers.items[i]->rules.nr; j++) {
			struct rule *rule = policy->tiers.items[i]->rules.items[j];

			resolve_rule(resolver, rule);
			rule->order = rules.nr;
			*list_push(&policy->arena, &rules) = rule;
		}
	policy->rules = rules.items;
	policy->nr_rules = rules.nr;
	for (size_t i = 0; i < rules.nr; i++)
		if (rules.items[i]->server_name && rule_has_tcp_port(rules.items[i], HTTPS_PORT))
			add_quic_rule(resolver, rules.items[i]);
}

/* Makes the rule that drops all traffic in place of a tenant's tier that exceeds a limit. It cannot
 * use `any`, which on the VM's side means only the VM's own addresses. So it borrows the list of
 * all addresses from the first built-in rule. */
static void add_closing_rule(struct resolver *resolver, struct tier *tier)
{
	struct policy *policy = resolver->policy;
	const struct operand_list everything = policy->first->rules.items[0]->from;

	tier->closing = arena_new(&policy->arena, struct rule, 1);
	*tier->closing = (struct rule){
		.name = "dfw-closed",
		.place = tier->place,
		.tier = tier,
		.action = DFW_ACTION_DROP,
		.from = everything,
		.to = everything,
	};
	resolve_rule(resolver, tier->closing);
	*list_push(&policy->arena, &policy->implied) = tier->closing;
}

static void check_tiers(struct resolver *resolver)
{
	const struct policy *policy = resolver->policy;
	const struct tier *implicit = resolver->parser->implicit_tier;

	for (size_t i = 0; implicit && i < policy->tiers.nr; i++) {
		const struct tier *tier = policy->tiers.items[i];

		if (tier == implicit || file_is_followed(tier->place.file))
			continue;
		parser_error(resolver->parser, &implicit->place,
			     "a rule is outside the tiers, but the policy has tiers: put it into "
			     "one, '%s' for example",
			     tier->name);
		break;
	}
	for (size_t i = 0, open = 0; i < policy->tiers.nr; i++) {
		struct tier *tier = policy->tiers.items[i];

		resolve_operands(resolver, &tier->applied_to);
		check_applied_to(resolver, &tier->applied_to);
		if (!tier->applied_to.nr && open++ == DFW_MAX_TIERS)
			parser_error(resolver->parser, &tier->place,
				     "a policy has at most %d tiers without applied-to",
				     DFW_MAX_TIERS);
		if (i == MODEL_MAX_TIERS)
			parser_error(resolver->parser, &tier->place,
				     "a policy has at most %d tiers", MODEL_MAX_TIERS);
	}
}

/* ---- The exceptions of a quarantine ---------------------------------------------------------- */

/* The tier itself is never reached, since a quarantine decides first. That holds in releases which
 * do not know it, too. */
static bool applies_to_quarantine(const struct tier *tier)
{
	const struct operand *operand = tier->applied_to.items;

	return tier->applied_to.nr == 1 && operand->kind == OPERAND_TAG && !operand->negated &&
	       streq(operand->tag->text, POLICY_QUARANTINE) && !tier->delegated && !tier->has_part;
}

static void check_exception(struct resolver *resolver, const struct rule *rule)
{
	const bool is_plain = !rule->applied_to.nr && !rule->names && !rule->times &&
			      !rule->stateless && !rule_compares(rule) && !rule_steers(rule) &&
			      rule->on_change == DFW_ON_CHANGE_REVALIDATE;

	if (rule->action != DFW_ACTION_ALLOW || !is_plain)
		parser_error(resolver->parser, &rule->place,
			     "rule '%s': an exception of a quarantine is an 'allow' without host "
			     "names, times, applied-to, same, different, stateless, on-change, "
			     "mirror or inspect",
			     rule->name);
	if (strlen(RULE_PEER_FORENSICS) + strlen(rule->name) > MODEL_MAX_NAME)
		parser_error(resolver->parser, &rule->place,
			     "rule '%s': the name of an exception has at most %zu characters",
			     rule->name, MODEL_MAX_NAME - strlen(RULE_PEER_FORENSICS));
}

/* Returns the checked tier POLICY_FORENSICS, or NULL. */
static const struct tier *find_forensics(struct resolver *resolver)
{
	list_for_each (item, &resolver->policy->tiers) {
		const struct tier *tier = *item;

		if (!streq(tier->name, POLICY_FORENSICS) || file_is_followed(tier->place.file))
			continue;
		if (!applies_to_quarantine(tier))
			parser_error(resolver->parser, &tier->place,
				     "this tier is the operator's, and must begin with `tier "
				     "%s applied-to tag %s`",
				     POLICY_FORENSICS, POLICY_QUARANTINE);
		list_for_each (rule, &tier->rules)
			check_exception(resolver, *rule);
		return tier;
	}
	return nullptr;
}

static struct operand_list with_operand(struct arena *arena, const struct operand_list *list,
					const struct operand *last)
{
	struct operand_list longer = {};

	list_for_each (operand, list)
		*list_push(arena, &longer) = *operand;
	*list_push(arena, &longer) = *last;
	return longer;
}

/* Returns the built-in rule that stands for an exception at the place of `slot`. At the VM it
 * allows, except blocked addresses. At a peer it leaves the verdict to the peer's own rules. */
static struct rule *make_exception(struct arena *arena, const struct rule *slot,
				   const struct rule *exception)
{
	static const enum rule_direction opposite[] = {[RULE_IN] = RULE_OUT, [RULE_OUT] = RULE_IN};
	struct rule *rule = arena_copy(arena, exception, sizeof(*exception));

	rule->name = arena_printf(arena, "%s.%s", slot->name, exception->name);
	rule->node = slot->node;
	rule->tier = slot->tier;
	rule->order = slot->order;
	rule->action = slot->action;
	rule->applied_to = slot->applied_to;
	if (slot->action == DFW_ACTION_ALLOW) {
		rule->from = with_operand(arena, &exception->from, slot->from.items);
		rule->to = with_operand(arena, &exception->to, slot->from.items);
		return rule;
	}
	if (rule->direction == RULE_IN || rule->direction == RULE_OUT)
		rule->direction = opposite[rule->direction];
	rule->log = rule->resolver = rule->limit_per_source = false;
	rule->limit = rule->limit_seconds = rule->burst = rule->max_flows = 0;
	return rule;
}

static void add_exceptions(struct resolver *resolver)
{
	const struct tier *forensics = find_forensics(resolver);
	struct policy *policy = resolver->policy;
	const struct tier built_in = *policy->first;

	policy->first->rules = (typeof(built_in.rules)){};
	list_for_each (slot, &built_in.rules) {
		if (!strstr((*slot)->name, "forensics")) {
			*list_push(&policy->arena, &policy->first->rules) = *slot;
			continue;
		}
		for (size_t i = 0; forensics && i < forensics->rules.nr; i++)
			if (!forensics->rules.items[i]->disabled && !resolver->parser->errors->nr)
				*list_push(&policy->arena, &policy->first->rules) = make_exception(
					&policy->arena, *slot, forensics->rules.items[i]);
	}
}

void policy_resolve(struct parser *parser)
{
	struct policy *policy = parser->policy;
	struct resolver resolver = {.parser = parser, .policy = policy};

	add_first_tier(&resolver);
	add_names(&resolver);
	for (size_t i = 0; i < policy->groups.nr; i++)
		walk_group(&resolver, policy->groups.items[i], &policy->groups.items[i]->place);
	check_tiers(&resolver);
	resolver.too_deep = false;
	for (size_t i = 0; i < policy->services.nr; i++)
		walk_service(&resolver, policy->services.items[i],
			     &policy->services.items[i]->place);
	resolve_rules(&resolver);
	list_for_each (assertion, &policy->assertions)
		resolve_assertion(&resolver, *assertion);
	for (size_t i = 0; i < policy->first->rules.nr; i++)
		resolve_rule(&resolver, policy->first->rules.items[i]);
	add_exceptions(&resolver);
	list_for_each (tier, &policy->tiers)
		if (may_have_editor(*tier))
			add_closing_rule(&resolver, *tier);
	assign_rule_ids(parser);
	check_wildcards(parser);
	check_steering(parser);
	if (parser->errors->nr > 0 || parser->errors->nr_unreported > 0)
		return;
	confine_selectors(policy);
}
