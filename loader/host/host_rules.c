// SPDX-License-Identifier: GPL-2.0
/* Translates the incoming rules of a vport that protects the host into nftables chains. */
#include <arpa/inet.h>

#include "libdfw/model/policy/policy_members.h"
#include "loader/guards/guard_tables.h"
#include "common/base/addr.h"
#include "loader/host/host_rules.h"
#include "policy/compile/comparison.h"
#include "policy/compile/evaluate.h"
#include "policy/compile/vport_bitmaps.h"
#include "common/base/ranges.h"

#define MEMBERS_MAX 16384 /* a larger group would take nft too long to load */

/* Addresses are numbers of 128 bits, with IPv4 mapped into IPv6. */
#define LAST_ADDRESS (~(number)0)
#define FIRST_IP4    ((number)0xffff << 32)
#define LAST_IP4     (FIRST_IP4 | UINT32_MAX)

/* Where in a rule an operand that selects vports appears: in the destination, or in the source of a
 * rule that allows or denies. That decides which addresses it stands for. */
enum position {
	IN_DESTINATION, /* any address of the host, if it selects the host's vport */
	IN_PERMISSION,	/* the addresses of the selected vports */
	IN_DENIAL,	/* those, and the addresses whose owner is uncertain */
	WITHOUT_VPORTS, /* none */
	POSITIONS,
};

struct translation {
	FILE *file;
	struct arena *arena;
	struct realised *realised;
	const struct policy *policy;
	struct policy_vport own;
	struct listing listing;			 /* the vports of all hosts; read on demand */
	const struct ranges **groups[POSITIONS]; /* each group's addresses; computed on demand */
	const struct ranges *ip4, *ip6;
};

/* ---- Addresses ------------------------------------------------------------------------------- */

static void add_set(struct translation *t, struct ranges *set, const struct ranges *other)
{
	list_for_each (range, other)
		ranges_add(t->arena, set, range->low, range->high);
}

static void add_address_prefix(struct translation *t, struct ranges *set,
			       const struct dfw_addr *address, uint32_t bits)
{
	const number host_bits = bits < DFW_ADDR_BITS ? LAST_ADDRESS >> bits : 0;
	const number low = addr_number(address);

	/* An IPv6 prefix such as ::/0 contains no IPv4 address. */
	if (bits < DFW_V4_PREFIX_BITS)
		add_set(t, set,
			ranges_both(t->arena, t->ip6, ranges_of(t->arena, low, low | host_bits)));
	else
		ranges_add(t->arena, set, low, low | host_bits);
}

static void list_all_vports(struct translation *t)
{
	const struct vports *local = t->realised->vports;
	const struct vport_spec **specs = arena_new(t->arena, const struct vport_spec *, local->nr);

	for (size_t i = 0; i < local->nr; i++)
		specs[i] = local->list[i]->spec;
	if (inventory_list(&t->listing, t->realised->policy, specs, local->nr,
			   &t->realised->remote) < 0)
		out_of_memory();
}

static void add_peer_addresses(struct translation *t, struct ranges *set,
			       const struct policy_vport *vport)
{
	if (!vports_meet(vport, &t->own))
		return;
	for (size_t i = 0; i < vport->nr_addresses; i++)
		if (vport_keeps(vport, i))
			add_address_prefix(t, set, &vport->addresses[i], DFW_ADDR_BITS);
	for (size_t i = 0; i < vport->nr_prefixes; i++)
		add_address_prefix(t, set, &vport->prefixes[i].address, vport->prefixes[i].bits);
}

static void add_selected_vports(struct translation *t, struct ranges *set,
				const struct operand *selector, enum position position)
{
	if (!t->listing.vports)
		list_all_vports(t);
	for (size_t i = 0; i < t->listing.nr; i++) {
		const struct policy_vport *vport = &t->listing.vports[i];
		bool selected = position == IN_DENIAL;

		if (!vport->ambiguous)
			selected = vport_meant(&(struct vport_query){.vport = vport}, selector);
		if (selected)
			add_peer_addresses(t, set, vport);
	}
}

static void add_run_time_members(struct translation *t, struct ranges *set,
				 const struct group *group, enum position position)
{
	const struct group_members *members = &t->realised->members;

	for (size_t i = 0; i < members->nr_groups; i++) {
		const struct packed_list *list = &members->groups[i].list;
		uint64_t space;

		if (policy_members_target(t->policy, members->groups[i].name, &space) != group ||
		    list->nr > MEMBERS_MAX)
			continue;
		if (space != DFW_SPACE_ALL && !vport_in_space(&t->own, space))
			continue;
		packed_for_each (member, list)
			if (!member->until || position == IN_DENIAL || position == WITHOUT_VPORTS)
				add_address_prefix(t, set, &member->address, member->bits);
	}
}

static const struct ranges *group_addresses(struct translation *t, const struct group *group,
					    enum position position);

static void add_operand(struct translation *t, struct ranges *set, const struct operand *operand,
			enum position position)
{
	struct model_prefix prefix;

	switch (operand->kind) {
	case OPERAND_ANY:
		ranges_add(t->arena, set, 0, LAST_ADDRESS);
		break;
	case OPERAND_GROUP:
		add_set(t, set, group_addresses(t, operand->group, position));
		break;
	case OPERAND_PREFIX:
		for (size_t n = 0; !operand->fqdn && operand_prefix(operand, n, &prefix); n++)
			add_address_prefix(t, set, &prefix.address, prefix.bits);
		break;
	default:
		if (position == WITHOUT_VPORTS)
			break;
		if (position != IN_DESTINATION)
			add_selected_vports(t, set, operand, position);
		else if (vport_meant(&(struct vport_query){.vport = &t->own}, operand))
			ranges_add(t->arena, set, 0, LAST_ADDRESS);
	}
}

/* Returns the set without the addresses of the list's negated operands. */
static const struct ranges *without_exceptions(struct translation *t, struct ranges *set,
					       const struct operand_list *list,
					       enum position position)
{
	static const enum position negated[POSITIONS] = {
		[IN_DESTINATION] = IN_DESTINATION,
		[IN_PERMISSION] = IN_DENIAL,
		[IN_DENIAL] = IN_PERMISSION,
		[WITHOUT_VPORTS] = WITHOUT_VPORTS,
	};
	struct ranges exceptions = {};

	list_for_each (operand, list)
		if (operand->negated)
			add_operand(t, &exceptions, operand, negated[position]);
	ranges_tidy(set);
	ranges_tidy(&exceptions);
	return ranges_both(t->arena, set, ranges_others(t->arena, &exceptions, LAST_ADDRESS));
}

static const struct ranges *group_addresses(struct translation *t, const struct group *group,
					    enum position position)
{
	const struct ranges **known = &t->groups[position][group->index];
	struct ranges *set;

	if (*known)
		return *known;
	set = arena_new(t->arena, struct ranges, 1);
	add_run_time_members(t, set, group, position);
	list_for_each (operand, &group->members)
		add_operand(t, set, operand, position);
	*known = without_exceptions(t, set, &group->exceptions, position);
	if ((*known)->nr > MEMBERS_MAX)
		*known = arena_new(t->arena, struct ranges, 1);
	return *known;
}

/* A list that is empty, or has only negated operands, starts from `any`. */
static const struct ranges *list_addresses(struct translation *t, const struct operand_list *list,
					   enum position position)
{
	struct ranges *set = arena_new(t->arena, struct ranges, 1);
	bool only_excludes = true;

	list_for_each (operand, list) {
		if (operand->negated)
			continue;
		only_excludes = false;
		add_operand(t, set, operand, position);
	}
	if (only_excludes)
		ranges_add(t->arena, set, 0, LAST_ADDRESS);
	return without_exceptions(t, set, list, position);
}

/* Returns the sources for which the rule's `same` and `different` hold. */
static const struct ranges *compared_addresses(struct translation *t, const struct rule *rule)
{
	struct ranges *set = arena_new(t->arena, struct ranges, 1);
	struct vport_query query = {.known = arena_alloc(t->arena, t->policy->groups.nr)};

	if (!t->listing.vports)
		list_all_vports(t);
	for (size_t i = 0; i < t->listing.nr; i++) {
		bool matches = rule_denies(rule);

		query.vport = &t->listing.vports[i];
		memset(query.known, 0, t->policy->groups.nr);
		if (!query.vport->ambiguous)
			matches = comparison_matches(rule, &t->own, query.vport) &&
				  vport_meant_by_list(&query, &rule->from);
		if (matches)
			add_peer_addresses(t, set, query.vport);
	}
	list_for_each (operand, &rule->from)
		if (rule_denies(rule) && !operand->negated)
			add_operand(t, set, operand, WITHOUT_VPORTS);
	ranges_tidy(set);
	return set;
}

static void write_address(FILE *file, number address)
{
	char text[INET6_ADDRSTRLEN];
	uint8_t bytes[16];

	for (size_t i = 0; i < sizeof(bytes); i++)
		bytes[i] = (uint8_t)(address >> (120 - 8 * i));
	if (address >= FIRST_IP4 && address <= LAST_IP4)
		fputs(inet_ntop(AF_INET, bytes + 12, text, sizeof(text)), file);
	else
		fputs(inet_ntop(AF_INET6, bytes, text, sizeof(text)), file);
}

/* ---- Rules ----------------------------------------------------------------------------------- */

/* The part of a rule for one address family. */
struct family_rule {
	const struct ranges *family, *from, *to;
	const char *verdict;
};

static void write_address_match(const struct translation *t, const struct ranges *family,
				const char *field, const struct ranges *set)
{
	if (ranges_equal(set, family))
		return;
	fprintf(t->file, "%s %s { ", family == t->ip4 ? "ip" : "ip6", field);
	list_for_each (range, set) {
		write_address(t->file, range->low);
		if (range->high != range->low) {
			fputc('-', t->file);
			write_address(t->file, range->high);
		}
		fputs(", ", t->file);
	}
	fputs("} ", t->file);
}

static void begin_rule(const struct translation *t, const struct family_rule *rule)
{
	fprintf(t->file, "\t\tmeta nfproto %s ", rule->family == t->ip4 ? "ipv4" : "ipv6");
	write_address_match(t, rule->family, "saddr", rule->from);
	write_address_match(t, rule->family, "daddr", rule->to);
}

/* Returns those of the `values` that lie between `base` and `base + last`, with `base` subtracted
 * from each. */
static struct ranges values_from(const struct translation *t, const struct range_list *values,
				 uint32_t base, uint32_t last)
{
	struct ranges set = {};

	list_for_each (range, values)
		if (range->high >= base && range->low <= base + last)
			ranges_add(t->arena, &set, MAX(range->low, base) - base,
				   MIN(range->high - base, last));
	return set;
}

static void write_value_match(FILE *file, const char *field, const struct ranges *set)
{
	fprintf(file, "%s { ", field);
	list_for_each (range, set) {
		fprintf(file, "%u", (unsigned int)range->low);
		if (range->high != range->low)
			fprintf(file, "-%u", (unsigned int)range->high);
		fputs(", ", file);
	}
	fputs("} ", file);
}

/* A struct traffic holds ports, ICMP types and protocol numbers in one number space, in which each
 * protocol has the range from `base` to `base + last`. This table gives nft's match expressions for
 * each range. "@th,0,16" reads the first two bytes of an ICMP header, its type and code. */
static const struct service_match {
	uint32_t base, last;
	const char *destination, *source;
} service_matches[] = {
	{DFW_L4_TCP, UINT16_MAX, "tcp dport", "tcp sport"},
	{DFW_L4_UDP, UINT16_MAX, "udp dport", "udp sport"},
	{DFW_L4_SCTP, UINT16_MAX, "sctp dport", "sctp sport"},
	{DFW_L4_ICMP, UINT16_MAX, "meta l4proto 1 @th,0,16", NULL},
	{DFW_L4_ICMP6, UINT16_MAX, "meta l4proto 58 @th,0,16", NULL},
	{DFW_L4_OTHER, UINT8_MAX, "meta l4proto", NULL},
};

static void write_service(const struct translation *t, const struct family_rule *rule,
			  const struct traffic *traffic, const struct service_match *match)
{
	const struct ranges values = values_from(t, &traffic->values, match->base, match->last);
	struct ranges sources = {};

	if (!values.nr)
		return;
	if (match->source && !traffic->any_source)
		sources = values_from(t, &traffic->sources, DFW_L4_SOURCE_TCP + match->base,
				      match->last);
	begin_rule(t, rule);
	write_value_match(t->file, match->destination, &values);
	if (sources.nr)
		write_value_match(t->file, match->source, &sources);
	fputs(rule->verdict, t->file);
}

static void write_family_rule(const struct translation *t, struct family_rule rule,
			      const struct traffic *traffic)
{
	rule.from = ranges_both(t->arena, rule.from, rule.family);
	rule.to = ranges_both(t->arena, rule.to, rule.family);
	if (!rule.from->nr || !rule.to->nr)
		return;
	if (traffic->any) {
		begin_rule(t, &rule);
		fputs(rule.verdict, t->file);
		return;
	}
	for (size_t i = 0; i < ARRAY_SIZE(service_matches); i++)
		write_service(t, &rule, traffic, &service_matches[i]);
}

static const char *verdict_of(enum dfw_action action)
{
	switch (action) {
	case DFW_ACTION_ALLOW:
		return "accept\n";
	case DFW_ACTION_PASS:
		return "return\n";
	case DFW_ACTION_REJECT:
		return HOST_REJECT;
	default:
		return GUARD_DROP;
	}
}

static void translate_rule(struct translation *t, const struct rule *rule)
{
	const bool denies = rule->action == DFW_ACTION_DROP || rule->action == DFW_ACTION_REJECT;
	const struct ranges *to = list_addresses(t, &rule->to, IN_DESTINATION), *from;
	const char *verdict = verdict_of(rule->action);

	if (!to->nr || rule->server_name)
		return;
	for (int i = 0; i < DFW_FIELDS; i++)
		if (rule->fields[i].nr && !values_from(t, &rule->fields[i], 0, 0).nr)
			return;
	from = list_addresses(t, &rule->from, denies ? IN_DENIAL : IN_PERMISSION);
	if (rule_compares(rule))
		from = ranges_both(t->arena, from, compared_addresses(t, rule));
	write_family_rule(t, (struct family_rule){t->ip4, from, to, verdict}, rule->traffic);
	write_family_rule(t, (struct family_rule){t->ip6, from, to, verdict}, rule->traffic);
}

/* Writes a chain for each tier with rules for the vport. Returns their number. */
static size_t translate_tiers(struct translation *t, uint32_t slot)
{
	struct evaluator evaluator = {.policy = t->policy, .worst_time = true};
	const struct rule **rules = arena_new(t->arena, const struct rule *,
					      t->policy->first->rules.nr + t->policy->nr_rules);
	const int nr = evaluate_incoming_rules(&evaluator, &t->own, rules);
	size_t nr_tiers = 0;

	for (int i = 0; i < nr; nr_tiers++) {
		const struct tier *tier = rules[i]->tier;

		fprintf(t->file, "\tchain " HOST_RULES_CHAIN "_tier%zu {\n", slot, nr_tiers);
		for (; i < nr && rules[i]->tier == tier; i++)
			translate_rule(t, rules[i]);
		fputs("\t}\n", t->file);
	}
	return nr_tiers;
}

/* What the datapath passes without a rule, so that the host gets its addresses and neighbours. */
static const char link_control[] =
	"\t\ticmpv6 type { nd-neighbor-solicit, nd-neighbor-advert, nd-router-advert, "
	"mld-listener-query } accept\n"
	"\t\tip protocol 2 accept\n";
static const char dhcp_replies[] = "\t\tmeta nfproto ipv4 udp sport 67 udp dport 68 accept\n"
				   "\t\tip6 daddr fe80::/10 udp sport 547 udp dport 546 accept\n";

void host_rules_write(FILE *file, struct realised *realised, const struct policy *policy,
		      const struct vport *vport)
{
	_cleanup_arena_ struct arena arena = {};
	struct translation t = {.file = file,
				.arena = &arena,
				.realised = realised,
				.policy = policy,
				.own = vport_of_spec(vport->spec),
				.ip4 = ranges_of(&arena, FIRST_IP4, LAST_IP4)};
	size_t nr_tiers;

	t.ip6 = ranges_others(&arena, t.ip4, LAST_ADDRESS);
	for (size_t i = 0; i < POSITIONS; i++)
		t.groups[i] = arena_new(&arena, const struct ranges *, policy->groups.nr);
	nr_tiers = translate_tiers(&t, vport->slot);
	listing_free(&t.listing);

	fprintf(file, "\tchain " HOST_RULES_CHAIN " {\n%s", vport->slot, link_control);
	if (vport->config.profile.flags & DFW_PROFILE_ALLOW_DHCP)
		fputs(dhcp_replies, file);
	for (size_t i = 0; i < nr_tiers; i++)
		fprintf(file, "\t\tjump " HOST_RULES_CHAIN "_tier%zu\n", vport->slot, i);
	fprintf(file, "\t\t%s\t}\n", verdict_of(policy->defaults[DFW_IN].action));
}
