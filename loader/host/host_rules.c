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

#define FIELD_DSCP 0
static_assert(DFW_FIELDS == 2, "each match field needs a translation");
#define LAST_DSCP   63
#define MEMBERS_MAX 16384 /* a larger group would take nft too long to load */

/* Addresses are numbers of 128 bits, with IPv4 mapped into IPv6. */
#define LAST_ADDRESS (~(number)0)
#define FIRST_IP4    ((number)0xffff << 32)
#define LAST_IP4     (FIRST_IP4 | UINT32_MAX)

/* Where in a rule an operand appears. That decides which addresses it stands for if it selects
 * vports, and whether doubt narrows or widens it. */
enum position {
	IN_PERMISSION, /* a source: the addresses of the selected vports */
	IN_DENIAL,     /* those, and the addresses whose owner is uncertain */
	/* any address of the host, if it selects the host's vport */
	IN_PERMITTED_DESTINATION,
	IN_DENIED_DESTINATION,
	/* no vport's addresses */
	IN_PERMISSION_WITHOUT_VPORTS,
	IN_DENIAL_WITHOUT_VPORTS,
	POSITIONS,
};

/* A group's addresses in one position. */
struct known_group {
	const struct ranges *addresses; /* NULL: not computed yet */
	bool is_inexact;
};

struct translation {
	FILE *file;
	struct arena *arena;
	struct realised *realised;
	const struct policy *policy;
	struct policy_vport own;
	struct listing listing; /* the vports of all hosts; read on demand */
	struct known_group *groups[POSITIONS];
	const struct ranges *ip4, *ip6;
	bool is_inexact; /* the present rule has host names, or a group above MEMBERS_MAX */
	const struct rule *inexact_rule; /* the first such rule */
};

static bool doubt_widens(enum position position)
{
	return position == IN_DENIAL || position == IN_DENIED_DESTINATION ||
	       position == IN_DENIAL_WITHOUT_VPORTS;
}

static bool is_destination(enum position position)
{
	return position == IN_PERMITTED_DESTINATION || position == IN_DENIED_DESTINATION;
}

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

#define GAP_ORDERS (DFW_ADDR_BITS + 1)

/* Returns the logarithm of the gap before the range i. A gap with an address of the host has the
 * highest order: most hosts have their operators and cluster members nearby. */
static unsigned int gap_order(const struct translation *t, const struct ranges *set, size_t i)
{
	const number low = set->items[i - 1].high, high = set->items[i].low;
	const uint64_t upper_half = (uint64_t)((high - low) >> 64);

	for (size_t k = 0; k < t->own.nr_addresses; k++) {
		const number own = addr_number(&t->own.addresses[k]);

		if (own > low && own < high)
			return GAP_ORDERS - 1;
	}
	if (upper_half)
		return 127 - (unsigned int)__builtin_clzll(upper_half);
	return 63 - (unsigned int)__builtin_clzll((uint64_t)(high - low));
}

/* Fills the smallest gaps of a tidy set, until it has at most MEMBERS_MAX ranges. */
static void fill_gaps(const struct translation *t, struct ranges *set)
{
	size_t nr_gaps[GAP_ORDERS] = {}, nr = set->nr;
	unsigned int first_kept = 0;

	for (size_t i = 1; i < set->nr; i++)
		nr_gaps[gap_order(t, set, i)]++;
	while (nr > MEMBERS_MAX)
		nr -= nr_gaps[first_kept++];
	nr = 1;
	for (size_t i = 1; i < set->nr; i++) {
		if (gap_order(t, set, i) < first_kept)
			set->items[nr - 1].high = set->items[i].high;
		else
			set->items[nr++] = set->items[i];
	}
	set->nr = nr;
}

/* Widens or empties a tidy set that is too large for nft. Returns false if it has emptied it. */
static bool fit_set(struct translation *t, struct ranges *set, enum position position)
{
	if (set->nr <= MEMBERS_MAX)
		return true;
	t->is_inexact = true;
	if (doubt_widens(position))
		fill_gaps(t, set);
	else
		set->nr = 0;
	return set->nr > 0;
}

/* A long list is fitted in parts, so that it needs little memory. */
static void add_members(struct translation *t, struct ranges *set, const struct packed_list *list,
			enum position position)
{
	struct ranges members = {};

	packed_for_each (member, list) {
		if (!member->until || doubt_widens(position))
			add_address_prefix(t, &members, &member->address, member->bits);
		if (members.nr < 4 * MEMBERS_MAX)
			continue;
		ranges_tidy(&members);
		if (!fit_set(t, &members, position))
			return;
	}
	ranges_tidy(&members);
	fit_set(t, &members, position);
	add_set(t, set, &members);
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

		if (policy_members_target(t->policy, members->groups[i].name, &space) != group)
			continue;
		if (space != DFW_SPACE_ALL && !vport_in_space(&t->own, space))
			continue;
		add_members(t, set, list, position);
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
		/* A name stands only for the remote end, whose addresses nftables cannot know. */
		if (operand->fqdn && !is_destination(position)) {
			t->is_inexact = true;
			if (doubt_widens(position))
				ranges_add(t->arena, set, 0, LAST_ADDRESS);
		}
		for (size_t n = 0; !operand->fqdn && operand_prefix(operand, n, &prefix); n++)
			add_address_prefix(t, set, &prefix.address, prefix.bits);
		break;
	default:
		if (position == IN_PERMISSION_WITHOUT_VPORTS ||
		    position == IN_DENIAL_WITHOUT_VPORTS)
			break;
		if (!is_destination(position))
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
		[IN_PERMISSION] = IN_DENIAL,
		[IN_DENIAL] = IN_PERMISSION,
		[IN_PERMITTED_DESTINATION] = IN_DENIED_DESTINATION,
		[IN_DENIED_DESTINATION] = IN_PERMITTED_DESTINATION,
		[IN_PERMISSION_WITHOUT_VPORTS] = IN_DENIAL_WITHOUT_VPORTS,
		[IN_DENIAL_WITHOUT_VPORTS] = IN_PERMISSION_WITHOUT_VPORTS,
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
	struct known_group *known = &t->groups[position][group->index];
	const bool was_inexact = t->is_inexact;

	if (!known->addresses) {
		struct ranges *fitted = arena_new(t->arena, struct ranges, 1);
		struct ranges set = {};

		t->is_inexact = false;
		add_run_time_members(t, &set, group, position);
		list_for_each (operand, &group->members)
			add_operand(t, &set, operand, position);
		add_set(t, fitted, without_exceptions(t, &set, &group->exceptions, position));
		fit_set(t, fitted, position);
		*known = (struct known_group){fitted, t->is_inexact};
	}
	t->is_inexact = was_inexact || known->is_inexact;
	return known->addresses;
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
			add_operand(t, set, operand, IN_DENIAL_WITHOUT_VPORTS);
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
	struct ranges dscp; /* empty: any */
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

static void begin_rule(const struct translation *t, const struct family_rule *rule)
{
	fprintf(t->file, "\t\tmeta nfproto %s ", rule->family == t->ip4 ? "ipv4" : "ipv6");
	write_address_match(t, rule->family, "saddr", rule->from);
	write_address_match(t, rule->family, "daddr", rule->to);
	if (rule->dscp.nr)
		write_value_match(t->file, rule->family == t->ip4 ? "ip dscp" : "ip6 dscp",
				  &rule->dscp);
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

/* Writes the rule with this verdict. With `widens`, it matches whatever is in doubt. Returns
 * whether something was, for lack of host names or of room. */
static bool write_rule(struct translation *t, const struct rule *rule, bool widens,
		       const char *verdict)
{
	struct family_rule part = {
		.dscp = values_from(t, &rule->fields[FIELD_DSCP], 0, LAST_DSCP),
		.verdict = verdict,
	};

	t->is_inexact = false;
	part.to = list_addresses(t, &rule->to,
				 widens ? IN_DENIED_DESTINATION : IN_PERMITTED_DESTINATION);
	if (!part.to->nr)
		return t->is_inexact;
	part.from = list_addresses(t, &rule->from, widens ? IN_DENIAL : IN_PERMISSION);
	if (rule_compares(rule))
		part.from = ranges_both(t->arena, part.from, compared_addresses(t, rule));
	part.family = t->ip4;
	write_family_rule(t, part, rule->traffic);
	part.family = t->ip6;
	write_family_rule(t, part, rule->traffic);
	return t->is_inexact;
}

/* `before_allowance`: a later rule of its tier allows something. */
static void translate_rule(struct translation *t, const struct rule *rule, bool before_allowance)
{
	const struct range_list *vlans = &rule->fields[DFW_FIELD_VLAN];

	if (rule->server_name || (vlans->nr && !values_from(t, vlans, 0, 0).nr))
		return;
	if (!write_rule(t, rule, rule_denies(rule), verdict_of(rule->action)))
		return;
	if (!t->inexact_rule)
		t->inexact_rule = rule;
	/* A packet that should perhaps have left the tier must not meet that allowance. */
	if (rule->action == DFW_ACTION_PASS && before_allowance)
		write_rule(t, rule, true, GUARD_DROP);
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
		int end = i, last_allowance = 0;

		for (; end < nr && rules[end]->tier == tier; end++)
			if (rules[end]->action == DFW_ACTION_ALLOW)
				last_allowance = end;
		fprintf(t->file, "\tchain " HOST_RULES_CHAIN "_tier%zu {\n", slot, nr_tiers);
		for (; i < end; i++)
			translate_rule(t, rules[i], i < last_allowance);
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

const struct rule *host_rules_write(FILE *file, struct realised *realised,
				    const struct policy *policy, const struct vport *vport)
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
		t.groups[i] = arena_new(&arena, struct known_group, policy->groups.nr);
	nr_tiers = translate_tiers(&t, vport->slot);
	listing_free(&t.listing);

	fprintf(file, "\tchain " HOST_RULES_CHAIN " {\n%s", vport->slot, link_control);
	if (vport->config.profile.flags & DFW_PROFILE_ALLOW_DHCP)
		fputs(dhcp_replies, file);
	for (size_t i = 0; i < nr_tiers; i++)
		fprintf(file, "\t\tjump " HOST_RULES_CHAIN "_tier%zu\n", vport->slot, i);
	fprintf(file, "\t\t%s\t}\n", verdict_of(policy->defaults[DFW_IN].action));
	return t.inexact_rule;
}
