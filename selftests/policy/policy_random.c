// SPDX-License-Identifier: GPL-2.0
/*
 * Compares the compiled tables with a loop over the rules, on random policies, vports and packets.
 * The loop follows the definition of the language and shares no code with policy/. The comparison
 * repeats after random changes: group members come and go at run time, and vports come, go, and
 * change their tags and addresses. Usage: policy_random [SEED [POLICIES]]
 */
#include <inttypes.h>
#include <netinet/in.h>

#include "common/base/addr.h"
#include "selftests/support/check.h"
#include "selftests/support/policy_files.h"
#include "selftests/support/classifier/random.h"
#include "common/base/util.h"
#include "policy/analyse/lookup.h"
#include "policy/compile/evaluate.h"
#include "selftests/support/classifier/in_place.h"

/* ---- Random numbers -------------------------------------------------------------------------- */

static bool chance(uint32_t percent)
{
	return below(100) < percent;
}

/* ---- A policy, as the definition has it ------------------------------------------------------ */

enum { MAX_GROUPS = 6, MAX_SERVICES = 5, MAX_TIERS = 3, MAX_RULES = 12, MAX_VPORTS = 8 };
enum { MAX_MEMBERS = 12, MAX_ELEMENTS = 512, MAX_NODES = 16384 };

struct tag {
	enum { TAG_PRESENT, TAG_EQUALS, TAG_NOT, TAG_AND, TAG_OR } kind;
	int key;
	int value;
	const char *pattern; /* in place of the value; NULL: none */
	struct tag *left;
	struct tag *right;
};

/* One item of a rule's `from`, `to` or `applied-to`, or of a group. */
struct operand {
	enum { ANY, ANY_VPORT, PREFIX, VPORT, TAG, GROUP, RANGE } kind;
	bool negated;
	struct dfw_addr address;
	struct dfw_addr last; /* RANGE: its end */
	uint32_t bits;
	const char *pattern;
	struct tag *tag;
	int group;
	const struct operands *within; /* in a rule: the applied-to of its tier */
};

struct operands {
	struct operand list[4];
	int nr;
};

struct item {
	enum { ITEM_ANY, PORTS, ICMP, PROTOCOL, SERVICE } kind;
	int protocol;
	bool all; /* ports or types */
	int low, high;
	bool all_sources;
	int source_low, source_high;
	bool any_code;
	int type, code;
	int service;
};

struct items {
	struct item list[3];
	int nr;
};

struct rule {
	int action;    /* enum dfw_action */
	int direction; /* -1: both */
	struct operands from, to, applied;
	struct items services;
	struct {
		int nr; /* 0: any */
		uint32_t low[2], high[2];
	} fields[DFW_FIELDS];
};

#define FIELD_ROW(key, keyword, bits, ...) {keyword, bits},
static const struct {
	const char *keyword;
	uint32_t bits;
} field_rows[] = {DFW_MATCH_FIELDS(FIELD_ROW){}};

static struct {
	struct operands groups[MAX_GROUPS];
	int nr_groups;
	struct {
		int group;
		struct operand prefix;
	} members[MAX_MEMBERS]; /* at run time */
	int nr_members;
	struct items services[MAX_SERVICES];
	int nr_services;
	struct rule rules[MAX_TIERS][MAX_RULES];
	int nr_rules[MAX_TIERS];
	struct operands confined[MAX_TIERS];
	int nr_tiers;
} model;

struct random_vport {
	const char *name;
	struct policy_tag tags[2];
	int tag_values[2]; /* -1: the vport has no such tag */
	struct dfw_addr addresses[3];
	int nr_addresses;
	bool here;
	bool ambiguous;
};

static struct random_vport vports[MAX_VPORTS];
static int nr_vports;

static const char *const vport_names[MAX_VPORTS] = {"web-1", "web-2", "db-1", "db-2",
						    "lb",    "web-x", "a.b",  "d"};
static const char *const keys[] = {"app", "example.org/tier"};
static const char *const values[] = {"web", "w*", ""};
static const char *const value_patterns[] = {"w*", "*", "*e*", "w*x", "*b"};
static const char *const patterns[] = {"*",    "web-*", "db-?", "web-1", "*-1",
				       "none", "?",	"*b*",	"w*-?"};
static const char *const prefixes[] = {
	"0.0.0.0/0",
	"10.0.0.0/8",
	"10.0.0.0/16",
	"10.0.0.0/24",
	"10.0.0.4/30",
	"10.0.0.5",
	"10.0.0.6",
	"10.0.1.0/24",
	"10.128.0.0/9",
	"224.0.0.0/4",
	"::/0",
	"::/64",
	"::/80",
	"2001:db8::/32",
	"2001:db8::/64",
	"2001:db8::5",
	"2001:db8:0:1::/64",
	"ff00::/8",
	"128.0.0.0/1",
	"255.255.255.255",
};
static const char *const ranges[][2] = {
	{"10.0.0.5", "10.0.0.7"},	   {"10.0.0.6", "10.0.1.0"},
	{"10.0.1.1", "10.0.1.254"},	   {"10.0.0.4", "10.0.0.4"},
	{"10.127.0.0", "127.255.255.255"}, {"128.0.0.0", "255.255.255.255"},
	{"2001:db8::3", "2001:db8::5"},	   {"::1", "::3"},
	{"::fffe:0:0", "::1:0:0:0"},
};
static const char *const hosts[] = {
	"10.0.0.4",	   "10.0.0.5",	 "10.0.0.6",	"10.0.0.7",    "10.0.1.0",
	"10.0.1.255",	   "10.127.0.1", "10.128.0.0",	"224.0.0.1",   "1.2.3.4",
	"255.255.255.255", "0.0.0.0",	 "2001:db8::5", "2001:db8::6", "2001:db8:0:1::",
	"2001:db9::",	   "::",	 "::1",		"ff02::1",     "128.0.0.0",
	"127.255.255.255",
};

/* ---- Making one ------------------------------------------------------------------------------ */

static struct tag tag_pool[4096];
static size_t nr_tags;

static struct tag *random_tag(int depth)
{
	struct tag *tag = &tag_pool[nr_tags++ % ARRAY_SIZE(tag_pool)];

	*tag = (struct tag){
		.kind = below(depth ? 5 : 2), .key = (int)below(2), .value = (int)below(3)};
	if (chance(30))
		tag->pattern = value_patterns[below(ARRAY_SIZE(value_patterns))];
	if (tag->kind >= TAG_NOT)
		tag->left = random_tag(depth - 1);
	if (tag->kind >= TAG_AND)
		tag->right = random_tag(depth - 1);
	return tag;
}

/* `groups` groups may be named. A group names only earlier groups, to avoid cycles. */
static struct operand random_operand(int groups, bool in_group, bool vports_only)
{
	struct operand operand = {0};

	do
		operand.kind = below(6);
	while ((operand.kind == GROUP && groups == 0) || (in_group && operand.kind < PREFIX) ||
	       (vports_only && (operand.kind == PREFIX || operand.kind == GROUP)));
	if (groups && !vports_only && chance(30))
		operand.kind = GROUP;
	if (operand.kind == GROUP)
		operand.group = (int)below((uint32_t)groups);
	if (operand.kind == PREFIX)
		prefix_parse(prefixes[below(ARRAY_SIZE(prefixes))], &operand.address,
			     &operand.bits);
	if (operand.kind == PREFIX && chance(25)) {
		const char *const *range = ranges[below(ARRAY_SIZE(ranges))];

		operand.kind = RANGE;
		addr_parse(range[0], &operand.address);
		addr_parse(range[1], &operand.last);
	}
	if (operand.kind == VPORT)
		operand.pattern = patterns[below(ARRAY_SIZE(patterns))];
	if (operand.kind == TAG)
		operand.tag = random_tag(2);
	operand.negated = operand.kind >= PREFIX && chance(in_group ? 50 : 20);
	return operand;
}

static struct operands random_operands(int groups, bool in_group, bool vports_only)
{
	struct operands operands = {.nr = 1};

	if (in_group && chance(90))
		operands.nr += (int)below(4);
	else if (!in_group && chance(40))
		operands.nr += (int)below(3);
	for (int i = 0; i < operands.nr; i++)
		operands.list[i] = random_operand(groups, in_group, vports_only);
	/* A group has at least one member. */
	if (in_group)
		operands.list[below((uint32_t)operands.nr)].negated = false;
	for (int i = 0; i < operands.nr; i++)
		if (operands.list[i].negated && operands.list[i].pattern == patterns[0])
			operands.list[i].kind = ANY_VPORT;
	return operands;
}

/* Whether the operand has vports and no addresses, also in its exceptions. */
static bool only_vports(const struct operand *operand)
{
	for (int i = 0; operand->kind == GROUP && i < model.groups[operand->group].nr; i++)
		if (!only_vports(&model.groups[operand->group].list[i]))
			return false;
	return operand->kind != PREFIX && operand->kind != RANGE;
}

static struct operands random_applied(void)
{
	struct operands operands = random_operands(0, false, true);

	for (int i = 0; i < model.nr_groups; i++) {
		const struct operand group = {.kind = GROUP, .group = i, .negated = chance(20)};

		if (only_vports(&group) && chance(50))
			operands.list[0] = group;
	}
	return operands;
}

static const int edges[] = {0, 1, 22, 53, 79, 80, 81, 443, 1023, 1024, 65534, 65535};

static int random_edge(void)
{
	return edges[below(ARRAY_SIZE(edges))];
}

static void random_range(int *low, int *high)
{
	*low = random_edge();
	*high = chance(50) ? *low : random_edge();
	if (*low > *high) {
		int swap = *low;

		*low = *high;
		*high = swap;
	}
}

static struct item random_item(int services)
{
	static const int with_ports[] = {IPPROTO_TCP, IPPROTO_UDP, IPPROTO_SCTP};
	static const int without[] = {IPPROTO_GRE, IPPROTO_ESP, 200, 136};
	struct item item = {0};
	uint32_t dice = below(100);

	item.kind = dice < 5	? ITEM_ANY
		    : dice < 60 ? PORTS
		    : dice < 75 ? ICMP
		    : dice < 85 ? PROTOCOL
				: SERVICE;
	if (item.kind == SERVICE && services == 0)
		item.kind = PORTS;
	item.all = chance(20);
	item.all_sources = chance(88);
	random_range(&item.low, &item.high);
	random_range(&item.source_low, &item.source_high);
	item.type = (int)below(3) * 8;
	item.code = (int)below(3);
	item.any_code = chance(50);
	if (item.kind == PORTS)
		item.protocol = with_ports[below(chance(80) ? 2 : 3)];
	if (item.kind == ICMP)
		item.protocol = chance(50) ? IPPROTO_ICMP : IPPROTO_ICMPV6;
	if (item.kind == PROTOCOL)
		item.protocol = without[below(4)];
	if (item.kind == SERVICE)
		item.service = (int)below((uint32_t)services);
	return item;
}

static struct items random_items(int services)
{
	struct items items = {.nr = 1 + (chance(40) ? (int)below(3) : 0)};

	for (int i = 0; i < items.nr; i++)
		items.list[i] = random_item(services);
	return items;
}

static uint32_t random_field_value(int field)
{
	const uint32_t nr = 1U << field_rows[field].bits;

	return (chance(80) ? nr - 2 + below(5) : below(nr)) % nr;
}

static struct rule random_rule(void)
{
	struct rule rule = {.direction = chance(40) ? -1 : (int)below(2)};

	rule.action = chance(20) ? DFW_ACTION_PASS : DFW_ACTION_ALLOW + (int)below(3);
	if (chance(70))
		rule.from = random_operands(model.nr_groups, false, false);
	if (chance(70))
		rule.to = random_operands(model.nr_groups, false, false);
	if (chance(25))
		rule.applied = random_applied();
	if (chance(60))
		rule.services = random_items(model.nr_services);
	for (int i = 0; i < DFW_FIELDS; i++) {
		rule.fields[i].nr = chance(25) ? 1 + (int)below(2) : 0;
		for (int j = 0; j < rule.fields[i].nr; j++) {
			uint32_t one = random_field_value(i);
			uint32_t other = chance(50) ? one : random_field_value(i);

			rule.fields[i].low[j] = one < other ? one : other;
			rule.fields[i].high[j] = one < other ? other : one;
		}
	}
	return rule;
}

static bool is_delegated(int tier)
{
	return tier % 2 == 0;
}

static void random_model(void)
{
	memset(&model, 0, sizeof(model));
	nr_tags = 0;
	for (int nr = (int)below(MAX_GROUPS + 1); model.nr_groups < nr; model.nr_groups++)
		model.groups[model.nr_groups] = random_operands(model.nr_groups, true, false);
	for (int nr = (int)below(MAX_SERVICES + 1); model.nr_services < nr; model.nr_services++)
		model.services[model.nr_services] = random_items(model.nr_services);
	model.nr_tiers = 1 + (int)below(MAX_TIERS);
	for (int tier = 0; tier < model.nr_tiers; tier++) {
		if (chance(30))
			model.confined[tier] = random_applied();
		model.nr_rules[tier] = (int)below(MAX_RULES + 1);
		for (int i = 0; i < model.nr_rules[tier]; i++) {
			struct rule *rule = &model.rules[tier][i];

			*rule = random_rule();
			for (size_t k = 0; is_delegated(tier) && k < ARRAY_SIZE(rule->from.list);
			     k++) {
				rule->from.list[k].within = &model.confined[tier];
				rule->to.list[k].within = &model.confined[tier];
			}
		}
	}
}

static bool host_taken(const struct dfw_addr *addr)
{
	for (int i = 0; i < nr_vports; i++)
		for (int j = 0; j < vports[i].nr_addresses; j++)
			if (memcmp(&vports[i].addresses[j], addr, sizeof(*addr)) == 0)
				return true;
	return false;
}

static void random_tags(struct random_vport *vport)
{
	for (int key = 0; key < 2; key++)
		vport->tag_values[key] = chance(60) ? (int)below(3) : -1;
}

static void random_addresses(struct random_vport *vport)
{
	vport->nr_addresses = 0;
	for (uint32_t wanted = below(4); wanted > 0; wanted--) {
		struct dfw_addr addr;

		addr_parse(hosts[below(ARRAY_SIZE(hosts))], &addr);
		if (!host_taken(&addr))
			vport->addresses[vport->nr_addresses++] = addr;
	}
}

static void random_vport(void)
{
	struct random_vport *vport = &vports[nr_vports];
	int name = 0;

	/* The first name that nobody has. */
	for (int i = 0; i < nr_vports; i++)
		if (strcmp(vports[i].name, vport_names[name]) == 0) {
			name++;
			i = -1;
		}
	*vport = (struct random_vport){
		.name = vport_names[name], .here = chance(70), .ambiguous = chance(15)};
	nr_vports++;
	random_tags(vport);
	random_addresses(vport);
}

static void random_vports(void)
{
	int nr = (int)below(MAX_VPORTS + 1);

	for (nr_vports = 0; nr_vports < nr;)
		random_vport();
}

/* ---- Writing it down ------------------------------------------------------------------------- */

static void write_tag(FILE *out, const struct tag *tag)
{
	switch (tag->kind) {
	case TAG_PRESENT:
		fprintf(out, "%s", keys[tag->key]);
		break;
	case TAG_EQUALS:
		fprintf(out, tag->pattern ? "%s=%s" : "%s=\"%s\"", keys[tag->key],
			tag->pattern ?: values[tag->value]);
		break;
	case TAG_NOT:
		fprintf(out, "not (");
		write_tag(out, tag->left);
		fprintf(out, ")");
		break;
	case TAG_AND:
	case TAG_OR:
		fprintf(out, "(");
		write_tag(out, tag->left);
		fprintf(out, tag->kind == TAG_AND ? ") and (" : ") or (");
		write_tag(out, tag->right);
		fprintf(out, ")");
		break;
	}
}

static void write_operands(FILE *out, const struct operands *operands)
{
	for (int i = 0; i < operands->nr; i++) {
		const struct operand *operand = &operands->list[i];
		char text[PREFIX_TEXT_LEN];

		if (i > 0)
			fputs(", ", out);
		if (operand->negated)
			fputs("not ", out);
		switch (operand->kind) {
		case ANY:
			fprintf(out, "any");
			break;
		case ANY_VPORT:
			fprintf(out, "any-vport");
			break;
		case PREFIX:
			fprintf(out, "%s", prefix_format(&operand->address, operand->bits, text));
			break;
		case RANGE:
			fprintf(out, "%s-", addr_format(&operand->address, text));
			fprintf(out, "%s", addr_format(&operand->last, text));
			break;
		case VPORT:
			fprintf(out, "vport \"%s\"", operand->pattern);
			break;
		case TAG:
			fprintf(out, "tag ");
			write_tag(out, operand->tag);
			break;
		case GROUP:
			fprintf(out, "group g%d", operand->group);
			break;
		}
	}
}

static void write_items(FILE *out, const struct items *items)
{
	for (int i = 0; i < items->nr; i++) {
		const struct item *item = &items->list[i];

		fprintf(out, "%s", i ? ", " : "");
		switch (item->kind) {
		case ITEM_ANY:
			fprintf(out, "any");
			break;
		case PORTS:
			fprintf(out, "%s",
				item->protocol == IPPROTO_TCP	? "tcp"
				: item->protocol == IPPROTO_UDP ? "udp"
								: "sctp");
			if (!item->all)
				fprintf(out, " %d-%d", item->low, item->high);
			if (!item->all_sources)
				fprintf(out, " from-port %d-%d", item->source_low,
					item->source_high);
			break;
		case ICMP:
			fprintf(out, "%s", item->protocol == IPPROTO_ICMP ? "icmp" : "icmp6");
			if (!item->all)
				fprintf(out, " %d", item->type);
			if (!item->all && !item->any_code)
				fprintf(out, "/%d", item->code);
			break;
		case PROTOCOL:
			fprintf(out, "protocol %d", item->protocol);
			break;
		case SERVICE:
			fprintf(out, "s%d", item->service);
			break;
		}
	}
}

static void write_fields(FILE *out, const struct rule *rule)
{
	for (int i = 0; i < DFW_FIELDS; i++)
		for (int j = 0; j < rule->fields[i].nr; j++)
			fprintf(out, "%s%s %u-%u", j ? "" : " ", j ? "," : field_rows[i].keyword,
				rule->fields[i].low[j], rule->fields[i].high[j]);
}

static void write_model(FILE *out)
{
	static const char *const actions[] = {"", "allow", "drop", "reject", "pass"};

	for (int tier = 0; tier < model.nr_tiers; tier++) {
		fprintf(out, "tier t%d%s", tier, is_delegated(tier) ? " delegated" : "");
		if (model.confined[tier].nr)
			fputs(" applied-to ", out);
		write_operands(out, &model.confined[tier]);
		fprintf(out, " {\n");
		for (int i = 0; i < model.nr_rules[tier]; i++) {
			const struct rule *rule = &model.rules[tier][i];

			fprintf(out, "\tr%d: %s%s", i, actions[rule->action],
				rule->direction < 0	    ? ""
				: rule->direction == DFW_IN ? " in"
							    : " out");
			fprintf(out, rule->from.nr ? " from " : "");
			write_operands(out, &rule->from);
			fprintf(out, rule->to.nr ? " to " : "");
			write_operands(out, &rule->to);
			fprintf(out, rule->services.nr ? " service " : "");
			write_items(out, &rule->services);
			write_fields(out, rule);
			fprintf(out, rule->applied.nr ? " applied-to " : "");
			write_operands(out, &rule->applied);
			fprintf(out, "\n");
		}
		fprintf(out, "}\n");
	}
	/* Define groups after their use, since the order of definitions is free. */
	for (int i = 0; i < model.nr_groups; i++) {
		fprintf(out, "group g%d { ", i);
		write_operands(out, &model.groups[i]);
		fprintf(out, " }\n");
	}
	for (int i = 0; i < model.nr_services; i++) {
		fprintf(out, "service s%d { ", i);
		write_items(out, &model.services[i]);
		fprintf(out, " }\n");
	}
}

/* ---- The definition -------------------------------------------------------------------------- */

static bool is_v4(const struct dfw_addr *addr)
{
	return addr_is_v4(addr);
}

static bool addr_equal(const struct dfw_addr *a, const struct dfw_addr *b)
{
	return memcmp(a, b, sizeof(*a)) == 0;
}

static bool in_prefix(const struct operand *operand, const struct dfw_addr *addr)
{
	struct dfw_addr masked = *addr;
	bool v4 = is_v4(&operand->address) && operand->bits >= DFW_V4_PREFIX_BITS;

	addr_mask(&masked, operand->bits);
	return v4 == is_v4(addr) && addr_equal(&masked, &operand->address);
}

static bool glob(const char *pattern, const char *name)
{
	if (*pattern == '*')
		return glob(pattern + 1, name) || (*name && glob(pattern, name + 1));
	if (!*pattern || !*name)
		return *pattern == *name;
	return (*pattern == '?' || *pattern == *name) && glob(pattern + 1, name + 1);
}

static bool tag_holds(const struct tag *tag, const struct random_vport *vport)
{
	switch (tag->kind) {
	case TAG_PRESENT:
		return vport->tag_values[tag->key] >= 0;
	case TAG_EQUALS:
		if (tag->pattern)
			return vport->tag_values[tag->key] >= 0 &&
			       glob(tag->pattern, values[vport->tag_values[tag->key]]);
		return vport->tag_values[tag->key] == tag->value;
	case TAG_NOT:
		return !tag_holds(tag->left, vport);
	case TAG_AND:
		return tag_holds(tag->left, vport) && tag_holds(tag->right, vport);
	case TAG_OR:
		return tag_holds(tag->left, vport) || tag_holds(tag->right, vport);
	}
	return false;
}

static bool owns(const struct random_vport *vport, const struct dfw_addr *addr)
{
	for (int i = 0; i < vport->nr_addresses; i++)
		if (addr_equal(&vport->addresses[i], addr))
			return true;
	return false;
}

/* One end of a packet, or a vport alone. */
struct end {
	const struct dfw_addr *addr;	  /* NULL: none */
	const struct random_vport *vport; /* its owner; NULL: none */
	bool remote;
	/* true: an ambiguous address counts as every vport's, as in a denial; false: as none's */
	bool ambiguous_matches;
};

static bool operand_matches(const struct operand *operand, struct end end);
static bool list_matches(const struct operands *operands, struct end end);

/* Whether an operand without `not` matches the end. */
static bool is_included(const struct operands *operands, struct end end)
{
	for (int i = 0; i < operands->nr; i++)
		if (!operands->list[i].negated && operand_matches(&operands->list[i], end))
			return true;
	return false;
}

/* Whether an operand with `not` excludes the end. An exclusion takes an ambiguous address the other
 * way round, so that the doubt still counts against the packet. */
static bool is_excluded(const struct operands *operands, struct end end)
{
	end.ambiguous_matches = !end.ambiguous_matches;
	for (int i = 0; i < operands->nr; i++)
		if (operands->list[i].negated && operand_matches(&operands->list[i], end))
			return true;
	return false;
}

static bool group_matches(int group, struct end end)
{
	bool in = is_included(&model.groups[group], end);

	for (int i = 0; end.addr && i < model.nr_members; i++)
		in |= model.members[i].group == group &&
		      in_prefix(&model.members[i].prefix, end.addr);
	return in && !is_excluded(&model.groups[group], end);
}

static bool operand_matches(const struct operand *operand, struct end end)
{
	if (operand->kind == GROUP)
		return group_matches(operand->group, end);
	if (operand->kind == PREFIX)
		return end.addr && in_prefix(operand, end.addr);
	if (operand->kind == RANGE)
		return end.addr && is_v4(end.addr) == is_v4(&operand->address) &&
		       memcmp(&operand->address, end.addr, sizeof(*end.addr)) <= 0 &&
		       memcmp(end.addr, &operand->last, sizeof(*end.addr)) <= 0;
	if (operand->kind == ANY && end.remote)
		return true;
	if (!end.vport || (end.remote && end.vport->ambiguous))
		return end.vport && end.ambiguous_matches;
	if ((operand->kind == VPORT || operand->kind == TAG) && operand->within &&
	    !list_matches(operand->within, (struct end){.vport = end.vport}))
		return false;
	if (operand->kind == VPORT)
		return glob(operand->pattern, end.vport->name);
	if (operand->kind == TAG)
		return tag_holds(operand->tag, end.vport);
	return true;
}

/* A list that is empty, or has only exclusions, starts from `any`. */
static bool list_matches(const struct operands *operands, struct end end)
{
	static const struct operand any = {.kind = ANY};
	bool has_inclusions = false;

	if (is_excluded(operands, end))
		return false;
	for (int i = 0; i < operands->nr; i++)
		has_inclusions |= !operands->list[i].negated;
	if (has_inclusions)
		return is_included(operands, end);
	return operand_matches(&any, end);
}

static struct end remote_end(const struct dfw_addr *addr, bool ambiguous_matches)
{
	struct end end = {addr, NULL, true, ambiguous_matches};

	for (int i = 0; i < nr_vports; i++)
		if (owns(&vports[i], addr))
			end.vport = &vports[i];
	return end;
}

static struct end local_end(const struct dfw_addr *addr, const struct random_vport *vport)
{
	return (struct end){.addr = addr,
			    .vport = owns(vport, addr) || vport->nr_addresses == 0 ? vport : NULL};
}

static bool items_match(const struct items *items, const struct policy_packet *packet);

static bool item_matches(const struct item *item, const struct policy_packet *packet)
{
	if (item->kind == ITEM_ANY)
		return true;
	if (item->kind == SERVICE)
		return items_match(&model.services[item->service], packet);
	if (item->protocol != packet->protocol)
		return false;
	if (item->kind == PORTS)
		return (item->all || (packet->destination_port >= item->low &&
				      packet->destination_port <= item->high)) &&
		       (item->all_sources || (packet->source_port >= item->source_low &&
					      packet->source_port <= item->source_high));
	if (item->kind == ICMP)
		return item->all || (packet->icmp_type == item->type &&
				     (item->any_code || packet->icmp_code == item->code));
	return true;
}

static bool items_match(const struct items *items, const struct policy_packet *packet)
{
	for (int i = 0; i < items->nr; i++)
		if (item_matches(&items->list[i], packet))
			return true;
	return items->nr == 0;
}

static bool asks_fields(const struct rule *rule)
{
	for (int i = 0; i < DFW_FIELD_VLAN; i++)
		if (rule->fields[i].nr)
			return true;
	return false;
}

static bool field_matches(const struct rule *rule, int i, uint32_t value)
{
	bool in = rule->fields[i].nr == 0;

	for (int j = 0; j < rule->fields[i].nr; j++)
		in |= value >= rule->fields[i].low[j] && value <= rule->fields[i].high[j];
	return in;
}

static bool fields_match(const struct rule *rule, uint16_t word)
{
	if (word == DFW_FIELDS_UNKNOWN)
		return !asks_fields(rule) || rule->action != DFW_ACTION_ALLOW;
	for (int i = 0; i < DFW_FIELD_VLAN; word = (uint16_t)(word << field_rows[i++].bits))
		if (!field_matches(rule, i, (uint32_t)word >> (16 - field_rows[i].bits)))
			return false;
	return true;
}

static bool rule_matches(const struct rule *rule, const struct random_vport *vport,
			 enum dfw_direction direction, const struct policy_packet *packet)
{
	const struct operands *remote = direction == DFW_IN ? &rule->from : &rule->to;
	const struct operands *local = direction == DFW_IN ? &rule->to : &rule->from;
	const bool denies = rule->action == DFW_ACTION_DROP || rule->action == DFW_ACTION_REJECT;
	const bool denies_vport =
		denies && direction == DFW_IN &&
		list_matches(local, (struct end){.addr = &packet->local, .vport = vport});

	return (rule->direction < 0 || rule->direction == (int)direction) &&
	       list_matches(&rule->applied, (struct end){.vport = vport}) &&
	       list_matches(remote, remote_end(&packet->remote, denies)) &&
	       (denies_vport || list_matches(local, local_end(&packet->local, vport))) &&
	       items_match(&rule->services, packet) && fields_match(rule, packet->fields) &&
	       field_matches(rule, DFW_FIELD_VLAN, packet->vlan);
}

/* The name of the rule that decides. */
static void decide(const struct random_vport *vport, enum dfw_direction direction,
		   const struct policy_packet *packet, char *name, size_t capacity)
{
	for (int tier = 0; tier < model.nr_tiers; tier++) {
		if (!list_matches(&model.confined[tier], (struct end){.vport = vport}))
			continue;
		for (int i = 0; i < model.nr_rules[tier]; i++) {
			const struct rule *rule = &model.rules[tier][i];

			if (!rule_matches(rule, vport, direction, packet))
				continue;
			if (rule->action == DFW_ACTION_PASS &&
			    (packet->fields != DFW_FIELDS_UNKNOWN || !asks_fields(rule)))
				break;
			snprintf(name, capacity, "t%d/r%d", tier, i);
			return;
		}
	}
	snprintf(name, capacity, "default %s", direction == DFW_IN ? "in" : "out");
}

/* ---- Comparing ------------------------------------------------------------------------------- */

static uint16_t random_port_number(void)
{
	return (uint16_t)(chance(80) ? (uint32_t)random_edge() : below(65536));
}

static struct policy_packet random_packet(const struct random_vport *vport)
{
	static const uint8_t protocols[] = {
		IPPROTO_TCP,	IPPROTO_TCP, IPPROTO_UDP, IPPROTO_UDP, IPPROTO_SCTP, IPPROTO_ICMP,
		IPPROTO_ICMPV6, IPPROTO_GRE, IPPROTO_ESP, 200,	       136,	     255};
	struct policy_packet packet = {
		.protocol = protocols[below(ARRAY_SIZE(protocols))],
		.source_port = random_port_number(),
		.destination_port = random_port_number(),
		.icmp_type = (uint8_t)(chance(80) ? below(3) * 8 : below(256)),
		.icmp_code = (uint8_t)(chance(80) ? below(3) : below(256)),
	};
	uint32_t fields = 0;

	packet.vlan = (uint16_t)random_field_value(DFW_FIELD_VLAN);
	for (int i = 0; i < DFW_FIELD_VLAN; i++)
		fields = fields << field_rows[i].bits | random_field_value(i);
	packet.fields = chance(90) ? dfw_fields_word(fields) : DFW_FIELDS_UNKNOWN;
	addr_parse(hosts[below(ARRAY_SIZE(hosts))], &packet.remote);
	addr_parse(hosts[below(ARRAY_SIZE(hosts))], &packet.local);
	if (vport->nr_addresses && chance(60))
		packet.local = vport->addresses[below((uint32_t)vport->nr_addresses)];
	packet.local_is_own = owns(vport, &packet.local);
	return packet;
}

static void print_failure(const char *text, const struct random_vport *vport,
			  enum dfw_direction direction, const struct policy_packet *packet,
			  const char *is, const char *wanted)
{
	char local[ADDR_TEXT_LEN], remote[ADDR_TEXT_LEN];

	printf("%s", text);
	for (int i = 0; i < nr_vports; i++) {
		printf("# vport %s%s:", vports[i].name, vports[i].ambiguous ? ", ambiguous" : "");
		for (int key = 0; key < 2; key++)
			if (vports[i].tag_values[key] >= 0)
				printf(" %s=%s", keys[key], values[vports[i].tag_values[key]]);
		for (int j = 0; j < vports[i].nr_addresses; j++)
			printf(" %s", addr_format(&vports[i].addresses[j], local));
		printf("\n");
	}
	printf("# vport %s %s local %s remote %s protocol %d port %d -> %d icmp %d/%d fields %04x: "
	       "%s, not "
	       "%s\n",
	       vport->name, direction == DFW_IN ? "in" : "out", addr_format(&packet->local, local),
	       addr_format(&packet->remote, remote), packet->protocol, packet->source_port,
	       packet->destination_port, packet->icmp_type, packet->icmp_code, packet->fields, is,
	       wanted);
}

static bool compare(const char *text, const struct compiled *compiled, int nr_packets)
{
	for (size_t i = 0; i < compiled->nr_vports; i++) {
		const struct random_vport *vport = &vports[compiled->vports[i].vport];

		for (int n = 0; n < nr_packets; n++) {
			enum dfw_direction direction = (enum dfw_direction)below(2);
			const struct policy_packet packet = random_packet(vport);
			const struct compiled_ruleset *ruleset =
				&compiled->rulesets[compiled->vports[i].ruleset[direction]];
			uint32_t rule = compiled_lookup(compiled, ruleset, &packet);
			char wanted[32];

			decide(vport, direction, &packet, wanted, sizeof(wanted));
			if (strcmp(ruleset->rules[rule].name, wanted) == 0)
				continue;
			print_failure(text, vport, direction, &packet, ruleset->rules[rule].name,
				      wanted);
			return false;
		}
	}
	return true;
}

/* ---- Changing -------------------------------------------------------------------------------- */

static struct policy_vport list[MAX_VPORTS];
static struct policy_member members[MAX_MEMBERS];

static void list_random_vports(void)
{
	memset(list, 0, sizeof(list));
	for (int i = 0; i < nr_vports; i++) {
		struct random_vport *vport = &vports[i];

		for (int key = 0; key < 2; key++)
			if (vport->tag_values[key] >= 0)
				vport->tags[list[i].nr_tags++] = (struct policy_tag){
					keys[key], values[vport->tag_values[key]]};
		list[i].name = vport->name;
		list[i].tags = vport->tags;
		list[i].addresses = vport->addresses;
		list[i].nr_addresses = (size_t)vport->nr_addresses;
		list[i].here = vport->here;
		list[i].ambiguous = vport->ambiguous;
	}
}

/* Whether `trace` and `rules` would name the groups that the definition gives each address. */
static bool groups_agree(const struct policy *policy)
{
	bool good = true;

	for (size_t i = 0; i < ARRAY_SIZE(hosts) && good; i++) {
		struct policy_prefix prefix = {.bits = DFW_ADDR_BITS};
		struct group_query query = {
			NULL, &prefix, 1, members, (size_t)model.nr_members, 0, DFW_SPACE_ALL};
		_cleanup_free_ bool *holds = NULL;
		struct end end;

		addr_parse(hosts[i], &prefix.address);
		end = remote_end(&prefix.address, false);
		end.remote = false;
		query.vport = end.vport ? &list[end.vport - vports] : NULL;
		holds = policy_groups_of(policy, &query);
		for (int group = 0; group < model.nr_groups && good; group++)
			good = holds && holds[group] == group_matches(group, end);
		if (!good)
			printf("# the groups of %s are wrong\n", hosts[i]);
	}
	return good;
}

static bool has_model_member(const void *data, const struct group *group,
			     const struct dfw_addr *address)
{
	(void)data;
	if (group_built_in(group))
		return false;
	for (int i = 0; i < model.nr_members; i++)
		if (model.members[i].group == strtol(group_name(group) + 1, NULL, 10) &&
		    in_prefix(&model.members[i].prefix, address))
			return true;
	return false;
}

/* Whether evaluate_packet() finds the rule that the definition finds. */
static bool evaluation_agrees(const char *text, const struct policy *policy)
{
	struct evaluator evaluator = {.policy = policy, .has_member = has_model_member};

	list_random_vports();
	for (int n = 0; n < 50 * nr_vports; n++) {
		const struct random_vport *vport = &vports[n % nr_vports];
		const enum dfw_direction direction = (enum dfw_direction)below(2);
		struct policy_packet packet = random_packet(vport);
		const struct random_vport *peer = remote_end(&packet.remote, false).vport;
		struct connection_end local = {.address = &packet.local,
					       .vport = &list[n % nr_vports]};
		struct connection_end remote = {.address = &packet.remote,
						.vport = peer ? &list[peer - vports] : NULL};
		struct connection_end *source = direction == DFW_IN ? &remote : &local;
		struct connection_end *destination = direction == DFW_IN ? &local : &remote;
		struct evaluation result = {};
		struct policy_rule rule;
		char is[32], wanted[32];

		if (!packet.local_is_own)
			continue;
		packet.protocol = IPPROTO_TCP;
		packet.fields = dfw_fields_word(0);
		packet.vlan = 0;
		source->port = packet.source_port;
		destination->port = packet.destination_port;
		result = evaluate_packet(&evaluator, direction, source, destination);
		if (policy_find_rule(policy, result.rule_id, &rule))
			snprintf(is, sizeof(is), "%s/%s", rule.tier, rule.name);
		else
			snprintf(is, sizeof(is), "default %s", direction == DFW_IN ? "in" : "out");
		decide(vport, direction, &packet, wanted, sizeof(wanted));
		if (strcmp(is, wanted) != 0) {
			print_failure(text, vport, direction, &packet, is, wanted);
			return false;
		}
	}
	return true;
}

static struct policy_member member_of(const struct policy *policy, int i)
{
	char name[8];

	snprintf(name, sizeof(name), "g%d", model.members[i].group);
	return (struct policy_member){policy_group(policy, name), model.members[i].prefix.address,
				      model.members[i].prefix.bits, DFW_SPACE_ALL};
}

/* The elements, and the nodes of IPv4 prefixes, as the kernel would have them. */
struct elements {
	struct compiled_address items[MAX_ELEMENTS];
	size_t nr;
	size_t nr_nodes;
	struct dfw_v4_node nodes[MAX_NODES]; /* last, since few of them are used */
};

static void copy_elements(struct elements *to, const struct elements *from)
{
	memcpy(to, from,
	       offsetof(struct elements, nodes) + from->nr_nodes * sizeof(from->nodes[0]));
}

static void take_elements(struct elements *elements, const struct compiled *compiled)
{
	elements->nr = 0;
	for (size_t i = 0; i < compiled->nr_exact; i++)
		elements->items[elements->nr++] = compiled->exact[i];
	for (size_t i = 0; i < compiled->nr_prefixes; i++)
		elements->items[elements->nr++] = compiled->prefixes[i];
	if (compiled->nr_v4_nodes > MAX_NODES)
		abort();
	elements->nr_nodes = compiled->nr_v4_nodes;
	memcpy(elements->nodes, compiled->v4_nodes,
	       compiled->nr_v4_nodes * sizeof(elements->nodes[0]));
}

/* Applies one change. Returns false if it does not fit the current elements. */
static bool write_element(struct elements *elements, const struct address_change *change)
{
	size_t at = 0;

	while (at < elements->nr && (elements->items[at].prefix_bits != change->prefix_bits ||
				     !addr_equal(&elements->items[at].address, &change->address)))
		at++;
	if ((at < elements->nr) != change->was_listed ||
	    (change->was_listed && elements->items[at].class != change->previous))
		return false;
	if (!change->listed) {
		elements->items[at] = elements->items[--elements->nr];
		return true;
	}
	if (at == MAX_ELEMENTS)
		abort();
	if (at == elements->nr)
		elements->nr++;
	elements->items[at] =
		(struct compiled_address){change->address, change->prefix_bits, change->class};
	return true;
}

static uint32_t node_class(const struct elements *elements, const struct dfw_addr *addr)
{
	uint32_t v4, at;

	memcpy(&v4, addr->bytes + 12, sizeof(v4));
	v4 = ntohl(v4);
	at = v4 >> 20;
	for (int shift = 16; shift >= 0; shift -= 4) {
		at = elements->nodes[at].entries[v4 >> shift & 15];
		if (!(at & DFW_V4_CHILD))
			break;
		at &= ~DFW_V4_CHILD;
	}
	return at;
}

/* By the kernel's steps: an element of the address itself, a node of IPv4, the longest prefix of
 * IPv6. */
static uint32_t element_class(const struct elements *elements, const struct dfw_addr *addr)
{
	const struct compiled_address *best = NULL;

	for (size_t i = 0; i < elements->nr; i++) {
		struct dfw_addr masked = *addr;

		addr_mask(&masked, elements->items[i].prefix_bits);
		if (addr_equal(&masked, &elements->items[i].address) &&
		    (!best || best->prefix_bits < elements->items[i].prefix_bits))
			best = &elements->items[i];
	}
	if (is_v4(addr) && (!best || best->prefix_bits != DFW_ADDR_BITS))
		return node_class(elements, addr);
	return best ? best->class : 0;
}

enum { WATCHED = 24 };

/* Packets whose verdicts are watched while elements are written one after the other. */
struct watch {
	struct policy_packet packets[WATCHED];
	const struct compiled_ruleset *rulesets[WATCHED];
	uint32_t before[WATCHED];
	int nr;
};

static uint32_t verdict(const struct watch *watch, int i, const struct compiled *compiled,
			const struct elements *elements)
{
	return lookup_classes(compiled, watch->rulesets[i], &watch->packets[i],
			      element_class(elements, &watch->packets[i].remote),
			      element_class(elements, &watch->packets[i].local));
}

static void begin_watch(struct watch *watch, const struct compiled *compiled,
			const struct elements *elements)
{
	watch->nr = 0;
	for (int i = 0; i < WATCHED && compiled->nr_vports; i++) {
		size_t at = below((uint32_t)compiled->nr_vports);
		const struct random_vport *vport = &vports[compiled->vports[at].vport];

		watch->packets[i] = random_packet(vport);
		watch->rulesets[i] =
			&compiled->rulesets[compiled->vports[at].ruleset[below(DFW_DIRECTIONS)]];
		watch->before[i] = verdict(watch, i, compiled, elements);
		watch->nr++;
	}
}

/* Applies the n-th change. Changes of nodes come first. */
static bool write_nth(struct elements *elements, const struct compiled_changes *changes, size_t n)
{
	const struct v4_change *change = &changes->v4.items[n];
	uint32_t *entry;

	if (n >= changes->v4.nr)
		return write_element(elements, &changes->addresses.items[n - changes->v4.nr]);
	entry = &elements->nodes[change->node].entries[change->entry];
	if (*entry != change->previous)
		return false;
	*entry = change->value;
	return true;
}

/* Writes the changes. At every moment each packet must get either its old or its new verdict. */
static bool write_changes(struct elements *elements, const struct compiled *compiled,
			  const struct compiled_changes *changes, const struct watch *watch)
{
	static struct elements previous, after;
	size_t nr = changes->addresses.nr + changes->v4.nr;

	if (compiled->nr_v4_nodes > MAX_NODES)
		abort();
	/* New nodes are not reachable yet. */
	if (changes->v4.nr)
		memcpy(&elements->nodes[changes->v4.first_new],
		       &compiled->v4_nodes[changes->v4.first_new],
		       (compiled->nr_v4_nodes - changes->v4.first_new) *
			       sizeof(elements->nodes[0]));
	elements->nr_nodes = compiled->nr_v4_nodes;
	copy_elements(&previous, elements);
	for (size_t i = 0; i < nr; i++)
		if (!write_nth(elements, changes, i)) {
			printf("# change %zu does not fit\n", i);
			return false;
		}
	copy_elements(&after, elements);
	for (size_t i = 0; i < nr; i++) {
		write_nth(&previous, changes, i);
		/* 0.0.0.0/0 causes thousands of changes. A sample is enough. */
		if (nr > 64 && i % (nr / 32))
			continue;
		for (int k = 0; k < watch->nr; k++) {
			uint32_t now = verdict(watch, k, compiled, &previous);

			if (now == watch->before[k] || now == verdict(watch, k, compiled, &after))
				continue;
			printf("# between change %zu and the next a packet is decided by %" PRIu32
			       "\n",
			       i, now);
			return false;
		}
	}
	return true;
}

static bool elements_fit(const struct elements *elements, const struct compiled *compiled)
{
	for (size_t i = 0; i < compiled->nr_vports; i++) {
		const struct random_vport *vport = &vports[compiled->vports[i].vport];

		for (int n = 0; n < 20; n++) {
			const struct policy_packet packet = random_packet(vport);
			const struct compiled_ruleset *ruleset =
				&compiled->rulesets[compiled->vports[i].ruleset[DFW_IN]];

			if (lookup_classes(compiled, ruleset, &packet,
					   element_class(elements, &packet.remote),
					   element_class(elements, &packet.local)) !=
			    compiled_lookup(compiled, ruleset, &packet))
				return false;
		}
	}
	return true;
}

static bool members_changed; /* since the compile, so that new sets would get the old ones */

static int compile_anew(const struct policy *policy, struct compiled **compiled,
			struct elements *elements)
{
	struct policy_errors errors;
	int r;

	members_changed = false;
	compiled_free(*compiled);
	list_random_vports();
	for (int i = 0; i < model.nr_members; i++)
		members[i] = member_of(policy, i);
	r = policy_compile_with(policy, list, (size_t)nr_vports, members, (size_t)model.nr_members,
				compiled, &errors);
	policy_errors_print(&errors, stdout);
	policy_errors_free(&errors);
	if (r == 0)
		take_elements(elements, *compiled);
	return r;
}

static size_t in_place, anew, vports_in_place, extended;

static int change_member(const struct policy *policy, struct compiled *compiled, bool in, int i,
			 struct compiled_changes *changes)
{
	const struct policy_member member = member_of(policy, i);
	int r = set_member_change(compiled, &member, in, changes);

	members_changed = true;
	if (!in)
		model.members[i] = model.members[--model.nr_members];
	return r;
}

/* A group has a member once. */
static bool is_member(int nr, int group, const struct operand *prefix)
{
	for (int i = 0; i < nr; i++)
		if (model.members[i].group == group &&
		    model.members[i].prefix.bits == prefix->bits &&
		    addr_equal(&model.members[i].prefix.address, &prefix->address))
			return true;
	return false;
}

static int random_member_change(const struct policy *policy, struct compiled *compiled,
				struct compiled_changes *changes)
{
	int nr = model.nr_members, group;
	struct operand prefix = {.kind = PREFIX};

	if (model.nr_groups == 0)
		return 0;
	if (nr && (nr == MAX_MEMBERS || chance(45)))
		return change_member(policy, compiled, false, (int)below((uint32_t)nr), changes);
	do {
		group = (int)below((uint32_t)model.nr_groups);
		prefix_parse(chance(50) ? prefixes[below(ARRAY_SIZE(prefixes))]
					: hosts[below(ARRAY_SIZE(hosts))],
			     &prefix.address, &prefix.bits);
	} while (is_member(nr, group, &prefix));
	model.members[model.nr_members].group = group;
	model.members[model.nr_members++].prefix = prefix;
	return change_member(policy, compiled, true, nr, changes);
}

static void random_vport_change(void)
{
	int i = nr_vports ? (int)below((uint32_t)nr_vports) : 0;

	switch (below(5)) {
	case 0:
		if (nr_vports < MAX_VPORTS)
			random_vport();
		break;
	case 1:
		if (nr_vports)
			vports[i] = vports[--nr_vports];
		break;
	case 2:
		if (nr_vports)
			random_addresses(&vports[i]);
		break;
	default:
		if (nr_vports)
			random_tags(&vports[i]);
	}
}

/* Adds the rule sets that list[i] lacks. No verdict of the others may change meanwhile. */
static int extend(struct compiled *compiled, size_t i, const struct vports_change *change,
		  struct elements *elements, struct watch *watch)
{
	_cleanup_(compiled_changes_free) struct compiled_changes changes = {};
	size_t watched[WATCHED];
	int r;

	if (members_changed)
		return -ENOTSUP;
	for (int k = 0; k < watch->nr; k++)
		watched[k] = (size_t)(watch->rulesets[k] - compiled->rulesets);
	r = compiled_extend(compiled, &list[i], 1, change->before, change->nr_before, &changes);
	if (r < 0)
		return r;
	for (int k = 0; k < watch->nr; k++)
		watch->rulesets[k] = &compiled->rulesets[watched[k]];
	if (!write_changes(elements, compiled, &changes, watch))
		return -EIO;
	for (int k = 0; k < watch->nr; k++)
		if (verdict(watch, k, compiled, elements) != watch->before[k])
			return -EIO;
	extended++;
	return 0;
}

/* Gives the change all vports, so that those which stay must cancel out. */
static int change_vports(struct compiled *compiled, struct compiled_changes *changes,
			 struct elements *elements, struct watch *watch)
{
	static struct random_vport old[MAX_VPORTS];
	static struct policy_vport before[MAX_VPORTS];
	struct vports_change change = {before, (size_t)nr_vports, list, 0};
	int r = 0;

	memcpy(old, vports, sizeof(old));
	for (int i = 0; i < nr_vports; i++) {
		before[i] = list[i];
		before[i].name = old[i].name;
		before[i].tags = old[i].tags;
		before[i].addresses = old[i].addresses;
	}
	random_vport_change();
	list_random_vports();
	change.nr_after = (size_t)nr_vports;
	free(compiled->vports);
	compiled->vports = calloc(MAX_VPORTS, sizeof(*compiled->vports));
	if (!compiled->vports)
		abort();
	compiled->nr_vports = 0;
	for (size_t i = 0; i < change.nr_after && r == 0; i++) {
		struct compiled_vport *fit = &compiled->vports[compiled->nr_vports];

		if (!list[i].here)
			continue;
		fit->vport = i;
		compiled->nr_vports++;
		r = compiled_fit_vports(compiled, &list[i], 1, fit);
		if (r == -ENOENT)
			r = extend(compiled, i, &change, elements, watch)
				    ?: compiled_fit_vports(compiled, &list[i], 1, fit);
	}
	r = r ?: compiled_change_vports(compiled, &change, changes);
	vports_in_place += r == 0;
	return r;
}

static bool change_once(const char *text, const struct policy *policy, struct compiled **compiled,
			struct elements *elements)
{
	struct compiled_changes changes = {};
	struct watch watch;
	bool good;
	int r;

	begin_watch(&watch, *compiled, elements);
	if (chance(45)) {
		r = random_member_change(policy, *compiled, &changes);
	} else {
		r = change_vports(*compiled, &changes, elements, &watch);
	}
	if (r == -ENOTSUP || r == -ENOSPC) {
		anew++;
		good = compile_anew(policy, compiled, elements) == 0;
	} else {
		in_place++;
		good = r == 0 && write_changes(elements, *compiled, &changes, &watch);
	}
	compiled_changes_free(&changes);
	if (good && r == 0 && chance(10)) {
		begin_watch(&watch, *compiled, elements);
		good = compiled_purge(*compiled, 2, &changes) == 0 &&
		       write_changes(elements, *compiled, &changes, &watch);
		compiled_changes_free(&changes);
	}
	return good && compare(text, *compiled, 30) && elements_fit(elements, *compiled);
}

static bool change(const char *text, const struct policy *policy, struct compiled **compiled)
{
	static struct elements elements;
	int nr = 0;

	take_elements(&elements, *compiled);
	while (nr < 12 && change_once(text, policy, compiled, &elements))
		nr++;
	if (nr < 12)
		printf("# after %d changes\n", nr + 1);
	for (int i = 0; i < model.nr_members; i++)
		members[i] = member_of(policy, i);
	return nr == 12 && groups_agree(policy);
}

/* ---- Running --------------------------------------------------------------------------------- */

/* Returns the policy itself, or its round trip through JSON or text, depending on the seed. */
static struct policy *reformed(struct policy *policy, uint64_t seed)
{
	struct policy *again;
	char *form = NULL;

	if (seed % 3 == 0)
		return policy;
	if ((seed % 3 == 1 ? policy_to_json(policy, &form) : policy_to_text(policy, &form)) < 0)
		abort();
	again = must_parse(form);
	free(form);
	policy_free(policy);
	return again;
}

/* 1: as the definition says, 0: not so, -1: no policy (a rule pairs ports in a way one rule cannot
 * say). */
static int run(uint64_t seed)
{
	struct policy_errors errors;
	struct compiled *compiled = NULL;
	struct policy *policy;
	char *text = NULL;
	size_t bytes;
	FILE *out = open_memstream(&text, &bytes);
	int result;

	random_state = seed * 0x9e3779b97f4a7c15ULL + 1;
	random_model();
	random_vports();
	write_model(out);
	fclose(out);
	list_random_vports();

	result = parse_text(text, &policy, &errors);
	if (result < 0) {
		result = -1;
		for (size_t i = 0; i < errors.nr; i++)
			if (!strstr(errors.list[i].text, "pairs destination"))
				result = 0;
	} else {
		policy_errors_free(&errors);
		policy = reformed(policy, seed);
		members_changed = false;
		if (policy && seed % 2)
			policy_use_parts(policy);
		result = policy &&
			 policy_compile(policy, list, (size_t)nr_vports, &compiled, &errors) == 0 &&
			 compare(text, compiled, 200) && change(text, policy, &compiled) &&
			 evaluation_agrees(text, policy);
	}
	if (result == 0) {
		printf("# seed %" PRIu64 "\n", seed);
		policy_errors_print(&errors, stdout);
	}
	compiled_free(compiled);
	policy_free(policy);
	policy_errors_free(&errors);
	free(text);
	return result;
}

int main(int argc, char **argv)
{
	uint64_t first = argc > 1 ? strtoull(argv[1], NULL, 0) : 1;
	uint64_t nr = argc > 2		? strtoull(argv[2], NULL, 0)
		      : argc > 1	? 1
		      : check_quickly() ? 100
					: 400;
	uint64_t refused = 0, wrong = 0;

	TEST("the first rule that matches by the definition is the one the tables find, and after "
	     "changes")
	{
		for (uint64_t seed = first; seed < first + nr && wrong < 3; seed++) {
			int result = run(seed);

			wrong += result == 0;
			refused += result < 0;
		}
		printf("# seeds %" PRIu64 " to %" PRIu64 ", %" PRIu64
		       " policies not expressible; %zu changes in place, %zu compiled anew\n",
		       first, first + nr - 1, refused, in_place, anew);
		CHECK(wrong == 0);
		CHECK(nr < 100 || refused < nr / 3);
		CHECK(nr < 100 || in_place > nr);
		CHECK(nr < 100 || (vports_in_place > 0 && extended > nr / 4));
	}
	return check_done();
}
