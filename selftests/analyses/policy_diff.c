// SPDX-License-Identifier: GPL-2.0
/*
 * Tests pairs of random policies. policy_diff() is checked against every packet of a small space,
 * decided by both tables. policy_lint() is checked against the same packets, and against the policy
 * without the rule.
 *
 * Usage: policy_diff [SEED [PAIRS]], or policy_diff FILE FILE [N], which times two ClassBench rule
 * sets, the second with one rule in N changed.
 */
#include <inttypes.h>
#include <netinet/in.h>
#include <time.h>

#include "common/base/addr.h"
#include "selftests/support/check.h"
#include "policy/analyse/diff.h"
#include "policy/analyse/lint.h"
#include "policy/language/words.h"
#include "selftests/support/policy_files.h"
#include "selftests/support/classifier/rulegen.h"
#include "common/base/util.h"
#include "policy/analyse/lookup.h"

static struct rulegen generator, steering_generator;

static uint32_t below(uint32_t limit)
{
	return rulegen_below(&generator, limit);
}

/* ---- Random policies ------------------------------------------------------------------------- */

static const char *const places[] = {
	"10.0.0.0/30", "10.0.0.1",
	"10.0.0.2",    "10.0.0.4/31",
	"10.0.0.5",    "10.0.0.0/29",
	"0.0.0.0/0",   "224.0.0.0/4",
	"::/0",	       "2001:db8::/126",
	"2001:db8::1", "2001:db8::2/127",
	"vport a",     "tag app=x",
	"any-vport",   "g1",
	"g2",	       "any",
	"10.0.0.6/31", "10.0.0.1-10.0.0.6",
	"tag app=*",
};
static const char *const services[] = {
	"tcp 1",
	"tcp 2-3",
	"tcp 1, 3",
	"tcp",
	"udp 2",
	"tcp 1, udp 1",
	"tcp 2 from-port 2-3",
	"icmp",
	"icmp 8",
	"icmp 3/1",
	"icmp6 128",
	"protocol gre",
	"sctp 1",
	"any",
	"tcp 1 from-port 2, icmp 8",
};
static const char *const actions[] = {"allow", "drop", "reject", "pass"};
static const char *const steerings[] = {" mirror m", " inspect m", " inspect m first 1K",
					" inspect m fail open"};

#define MAX_LINES 24

struct text {
	char groups[2][160];
	char rules[MAX_LINES][240];
	int nr_rules;
	int second_tier;      /* the rule that begins it */
	const char *confined; /* the first tier's applied-to, or "" */
	bool left_out[MAX_LINES];
	const char *defaults[2];
};

static void make_end(char *text, const char *word)
{
	static const char *const forms[] = {" %s %s", " %s %s, %s", " %s not %s", " %s %s, not %s"};
	uint32_t form = below(8) ? 0 : below(4);
	const char *first, *second;

	if (below(4) == 0)
		return;
	/* There is no "not any". */
	do {
		first = places[below(ARRAY_SIZE(places))];
		second = places[below(ARRAY_SIZE(places))];
	} while (form && (strcmp(first, "any") == 0 || strcmp(second, "any") == 0));
	text += strlen(text);
	snprintf(text, 80, forms[form], word, first, second);
}

/* Every other seed has rules with match fields. They tell apart the values 0, 1 and all others. */
static bool with_fields;

static void make_fields(char *text)
{
	static const char *const forms[] = {" %s 0", " %s 1", " %s 0-1", " %s 0, 2-%u", " %s 1-%u"};

	for (const struct header_field *field = match_fields; with_fields && field->key; field++)
		if (below(3) == 0)
			snprintf(text + strlen(text), 30, forms[below(ARRAY_SIZE(forms))],
				 field->keyword, (1U << field->bits) - 1);
}

/* Returns the end of a rule's line from its `mirror` or `inspect` on, which may be empty. */
static char *steering_in(const char *line)
{
	char *clause = strstr(line, " mirror");

	if (!clause)
		clause = strstr(line, " inspect");
	if (clause)
		return clause;
	return strchr(line, '\0');
}

/* Gives half of the allow rules a new steering clause, and the others none. */
static void set_steering(char *line)
{
	const uint32_t choice = rulegen_below(&steering_generator, 2 * ARRAY_SIZE(steerings));

	*steering_in(line) = '\0';
	if (begins_with(line, "allow") && choice < ARRAY_SIZE(steerings))
		strcat(line, steerings[choice]);
}

static void make_rule(char *text)
{
	static const char *const directions[] = {" in", " out", ""};

	strcpy(text, actions[below(8) ? below(3) : 3]);
	strcat(text, directions[below(3)]);
	make_end(text, "from");
	make_end(text, "to");
	if (below(4)) {
		strcat(text, " service ");
		strcat(text, services[below(ARRAY_SIZE(services))]);
	}
	make_fields(text);
	set_steering(text);
}

static void make_group(char *text)
{
	static const char *const members[] = {"10.0.0.0/30",	  "10.0.0.5",	     "vport b",
					      "tag app=x",	  "2001:db8::2/127", "10.0.0.1",
					      "10.0.0.2-10.0.0.5"};
	const char *first = members[below(ARRAY_SIZE(members))];
	const char *second = members[below(ARRAY_SIZE(members))];

	if (below(2))
		snprintf(text, 160, "{ %s, %s }", first, second);
	else
		snprintf(text, 160, "{ %s, %s, not %s }", first, second,
			 members[below(ARRAY_SIZE(members))]);
}

static void make_text(struct text *text)
{
	memset(text, 0, sizeof(*text));
	make_group(text->groups[0]);
	make_group(text->groups[1]);
	text->nr_rules = (int)below(MAX_LINES - 4);
	for (int i = 0; i < text->nr_rules; i++)
		make_rule(text->rules[i]);
	text->second_tier = (int)below((uint32_t)text->nr_rules + 1);
	text->confined = below(3)   ? ""
			 : below(2) ? "applied-to tag app=x"
				    : "applied-to not vport b";
	text->defaults[0] = actions[below(3)];
	text->defaults[1] = actions[below(3)];
}

/* Changes a line or two, as an operator would. */
static void edit_text(struct text *text)
{
	char saved[240];
	int one, other;

	for (uint32_t changes = below(3) + 1; changes && text->nr_rules; changes--) {
		one = (int)below((uint32_t)text->nr_rules);
		other = (int)below((uint32_t)text->nr_rules);
		switch (below(6)) {
		case 0:
			memmove(text->rules[one], text->rules[one + 1],
				(size_t)(text->nr_rules - one - 1) * sizeof(text->rules[0]));
			text->nr_rules--;
			break;
		case 1:
			memmove(text->rules[one + 1], text->rules[one],
				(size_t)(text->nr_rules - one) * sizeof(text->rules[0]));
			text->nr_rules++;
			make_rule(text->rules[one]);
			break;
		case 2:
			memcpy(saved, text->rules[one], sizeof(saved));
			memmove(text->rules[one], text->rules[other], sizeof(saved));
			memcpy(text->rules[other], saved, sizeof(saved));
			break;
		case 3:
			make_group(text->groups[below(2)]);
			break;
		case 4:
			text->second_tier = one;
			break;
		default:
			make_rule(text->rules[one]);
		}
	}
}

static struct policy *parse(const struct text *text)
{
	struct policy_errors errors = {};
	struct policy *policy = NULL;
	char *whole = NULL;
	size_t bytes;
	FILE *out = open_memstream(&whole, &bytes);

	if (!out)
		abort();
	fprintf(out,
		"group g1 %s\ngroup g2 %s\nprofile router { guard-address off }\ntier one %s {\n",
		text->groups[0], text->groups[1], text->confined);
	for (int i = 0; i <= text->nr_rules; i++) {
		if (i == text->second_tier)
			fputs("}\ntier two {\n", out);
		if (i < text->nr_rules && !text->left_out[i])
			fprintf(out, "r%d: %s\n", i, text->rules[i]);
	}
	fprintf(out, "}\ndefault in %s\ndefault out %s\n", text->defaults[0], text->defaults[1]);
	fclose(out);
	if (parse_text(whole, &policy, &errors) < 0) {
		printf("%s", whole);
		policy_errors_print(&errors, stdout);
	}
	policy_errors_free(&errors);
	free(whole);
	return policy;
}

/* ---- Every packet ---------------------------------------------------------------------------- */

static struct dfw_addr space[18];
static size_t nr_space;

static struct dfw_addr address(const char *text)
{
	struct dfw_addr parsed;

	if (addr_parse(text, &parsed) < 0)
		abort();
	return parsed;
}

static void make_space(void)
{
	static const char *const others[] = {
		"10.0.1.0",    "224.0.0.5",   "2001:db8::", "2001:db8::1",
		"2001:db8::2", "2001:db8::3", "fe80::1"};

	for (int i = 0; i < 9; i++) {
		space[nr_space] = address("10.0.0.0");
		space[nr_space++].bytes[15] = (uint8_t)i;
	}
	for (size_t i = 0; i < ARRAY_SIZE(others); i++)
		space[nr_space++] = address(others[i]);
}

#define MAX_PACKETS (64 << 2 * DFW_FIELDS)

/* Repeats the packets for each combination of match fields. Returns their new number. */
static size_t vary_fields(struct policy_packet *packets, size_t nr)
{
	for (size_t i = 0; i < nr; i++)
		packets[i].fields = dfw_fields_word(0);
	for (uint32_t row = 0, shift = 16; with_fields && match_fields[row].key; row++) {
		const size_t values = match_fields[row].bits > 1 ? 3 : 2;

		shift -= row == DFW_FIELD_VLAN ? 0 : match_fields[row].bits;
		for (size_t i = nr; i < values * nr; i++) {
			packets[i] = packets[i % nr];
			if (row == DFW_FIELD_VLAN)
				packets[i].vlan = (uint16_t)(i / nr);
			else
				packets[i].fields |= (uint16_t)(i / nr << shift);
		}
		nr *= values;
	}
	return nr;
}

/* The packets of all services and match fields, between the same two addresses. */
static size_t make_services(struct policy_packet *packets)
{
	static const uint8_t with_ports[] = {IPPROTO_TCP, IPPROTO_UDP, IPPROTO_SCTP};
	static const uint16_t types[] = {0x800, 0x801, 0x301, 0x300, 0x8000};
	size_t nr = 0;

	for (size_t i = 0; i < ARRAY_SIZE(with_ports); i++)
		for (int port = 0; port < (i == 0 ? 20 : 4); port++)
			packets[nr++] = (struct policy_packet){
				.protocol = with_ports[i],
				.destination_port = (uint16_t)(port % 5),
				.source_port = (uint16_t)(port / 5 + 1),
			};
	for (size_t i = 0; i < ARRAY_SIZE(types) * 2; i++)
		packets[nr++] = (struct policy_packet){
			.protocol = i & 1 ? IPPROTO_ICMP : IPPROTO_ICMPV6,
			.icmp_type = (uint8_t)(types[i / 2] >> 8),
			.icmp_code = (uint8_t)types[i / 2],
		};
	packets[nr++] = (struct policy_packet){.protocol = IPPROTO_GRE};
	packets[nr++] = (struct policy_packet){.protocol = IPPROTO_ESP};
	return vary_fields(packets, nr);
}

static bool prefixes_hold(const struct diff_prefixes *prefixes, const struct dfw_addr *wanted)
{
	int innermost = -1;
	bool in = prefixes->all;

	for (size_t i = 0; i < prefixes->nr; i++) {
		const struct diff_prefix *prefix = &prefixes->items[i];
		bool v4 = prefix->bits >= DFW_V4_PREFIX_BITS && addr_is_v4(&prefix->address);
		struct dfw_addr masked = *wanted;

		addr_mask(&masked, prefix->bits);
		if (v4 == addr_is_v4(wanted) && (int)prefix->bits > innermost &&
		    memcmp(&masked, &prefix->address, sizeof(masked)) == 0) {
			innermost = (int)prefix->bits;
			in = !prefix->out;
		}
	}
	return in;
}

static bool ranges_hold(const struct diff_ranges *ranges, uint32_t value)
{
	for (size_t i = 0; i < ranges->nr; i++)
		if (value >= ranges->items[i].low && value <= ranges->items[i].high)
			return true;
	return ranges->all;
}

static bool change_holds(const struct diff_change *change, uint32_t vport,
			 enum dfw_direction direction, const struct policy_packet *packet)
{
	uint32_t type = (uint32_t)packet->icmp_type << 8 | packet->icmp_code, value, source = 0;
	bool concerned = false;

	for (size_t i = 0; i < change->vports.nr; i++)
		concerned |= change->vports.items[i] == vport;
	switch (packet->protocol) {
	case IPPROTO_TCP:
		value = DFW_L4_TCP + packet->destination_port;
		source = DFW_L4_SOURCE_TCP + packet->source_port;
		break;
	case IPPROTO_UDP:
		value = DFW_L4_UDP + packet->destination_port;
		source = DFW_L4_SOURCE_UDP + packet->source_port;
		break;
	case IPPROTO_SCTP:
		value = DFW_L4_SCTP + packet->destination_port;
		source = DFW_L4_SOURCE_SCTP + packet->source_port;
		break;
	case IPPROTO_ICMP:
		value = DFW_L4_ICMP + type;
		break;
	case IPPROTO_ICMPV6:
		value = DFW_L4_ICMP6 + type;
		break;
	default:
		value = DFW_L4_OTHER + packet->protocol;
	}
	return concerned && change->direction == direction && change->own == packet->local_is_own &&
	       prefixes_hold(&change->remote, &packet->remote) &&
	       prefixes_hold(&change->local, &packet->local) &&
	       ranges_hold(&change->services, value) && ranges_hold(&change->sources, source) &&
	       ranges_hold(&change->fields,
			   DFW_L4_FIELDS + dfw_fields_value(packet->fields, packet->vlan));
}

static void tell(const struct policy_vport *vport, enum dfw_direction direction,
		 const struct policy_packet *packet, const struct dfw_rule_info *const *rules)
{
	char local[ADDR_TEXT_LEN], remote[ADDR_TEXT_LEN];

	printf("# %s %s local %s%s remote %s protocol %d ports %d -> %d type %d/%d: %s, then %s\n",
	       vport->name, direction == DFW_IN ? "in" : "out", addr_format(&packet->local, local),
	       packet->local_is_own ? " (own)" : "", addr_format(&packet->remote, remote),
	       packet->protocol, packet->source_port, packet->destination_port, packet->icmp_type,
	       packet->icmp_code, rules[0]->name, rules[1]->name);
}

static void show_changes(const struct policy_diff *diff)
{
	for (size_t i = 0; i < diff->changes.nr; i++) {
		const struct diff_change *change = diff->changes.items[i];

		printf("#   %s %s, local ", change->direction == DFW_IN ? "in" : "out",
		       change->own ? "own" : "foreign");
		diff_prefixes_write(&change->local, NULL, stdout);
		printf(" remote ");
		diff_prefixes_write(&change->remote, NULL, stdout);
		printf(" service ");
		diff_ranges_write(&change->services, NULL, stdout);
		printf(" from-port ");
		diff_ranges_write(&change->sources, NULL, stdout);
		printf(" fields ");
		diff_fields_write(&change->fields, stdout);
		printf(": %s -> %s on %zu vports\n", change->before->name, change->after->name,
		       change->vports.nr);
	}
}

static const char *steering_of(const struct text *text, const struct dfw_rule_info *rule)
{
	if (rule->flags & DFW_RULE_DEFAULT || begins_with(rule->name, POLICY_FIRST_TIER))
		return "";
	return steering_in(text->rules[atoi(strchr(rule->name, '/') + 2)]);
}

static struct text pair_texts[2];

/* The packet is in one change when its verdict or steering changes, and otherwise in none. */
static bool right(const struct compiled *const *compiled, const struct policy_vport *vports,
		  const struct policy_diff *diff, uint32_t vport, enum dfw_direction direction,
		  const struct policy_packet *packet, size_t *changed)
{
	const struct dfw_rule_info *rules[2];
	size_t wanted, found = 0;
	bool named = true;

	for (size_t i = 0; i < 2; i++) {
		const struct compiled_ruleset *ruleset =
			&compiled[i]->rulesets[compiled[i]->vports[vport].ruleset[direction]];

		rules[i] = &ruleset->rules[compiled_lookup(compiled[i], ruleset, packet)];
	}
	wanted = rules[0]->action != rules[1]->action ||
		 !streq(steering_of(&pair_texts[0], rules[0]),
			steering_of(&pair_texts[1], rules[1]));
	*changed += wanted;
	for (size_t i = 0; i < diff->changes.nr; i++) {
		const struct diff_change *change = diff->changes.items[i];

		if (!change_holds(change, vport, direction, packet))
			continue;
		found++;
		named = strcmp(change->before->name, rules[0]->name) == 0 &&
			strcmp(change->after->name, rules[1]->name) == 0;
	}
	if (found == wanted && named)
		return true;
	printf("# in %zu changes, not %zu%s\n", found, wanted, named ? "" : ", of other rules");
	tell(&vports[vport], direction, packet, rules);
	return false;
}

static bool is_own(const struct policy_vport *vport, const struct dfw_addr *local)
{
	for (size_t i = 0; i < vport->nr_addresses; i++)
		if (memcmp(&vport->addresses[i], local, sizeof(*local)) == 0)
			return true;
	return vport->nr_addresses == 0;
}

static bool all_right(const struct compiled *const *compiled, const struct policy_vport *vports,
		      const struct policy_diff *diff, size_t *changed)
{
	struct policy_packet packets[MAX_PACKETS];
	size_t nr = make_services(packets);
	const uint32_t step = with_fields ? (uint32_t)nr / 10 + 1 : 1;

	for (uint32_t vport = 0; vport < compiled[0]->nr_vports; vport++)
		for (size_t i = 0; i < DFW_DIRECTIONS * nr_space * nr_space; i++) {
			enum dfw_direction direction = i & 1 ? DFW_OUT : DFW_IN;
			const struct dfw_addr *local = &space[i / 2 % nr_space];
			bool own = is_own(&vports[vport], local);

			/* SpoofGuard drops it before the rules see it. */
			/* Without SpoofGuard, each source address is the VM's own. */
			own |= direction == DFW_OUT && vports[vport].profile;
			if (direction == DFW_OUT && !own)
				continue;
			/* With match fields there are many more changes, so a sample must do. */
			for (size_t j = with_fields ? below(step) : 0; j < nr; j += step) {
				packets[j].local = *local;
				packets[j].remote = space[i / 2 / nr_space];
				packets[j].local_is_own = own;
				if (!right(compiled, vports, diff, vport, direction, &packets[j],
					   changed))
					return false;
			}
		}
	return true;
}

/* ---- Pairs ----------------------------------------------------------------------------------- */

static struct compiled *compile(const struct policy *policy, const struct policy_vport *vports,
				size_t nr)
{
	struct policy_errors errors = {};
	struct compiled *compiled = NULL;

	if (policy && policy_compile(policy, vports, nr, &compiled, &errors) < 0)
		policy_errors_print(&errors, stdout);
	policy_errors_free(&errors);
	return compiled;
}

/* Vports with and without addresses, one of them a router. */
#define NR_VPORTS 4

static const struct policy_vport *make_vports(void)
{
	static const struct policy_tag tags[] = {{"app", "x"}};
	static struct dfw_addr own[5];
	static const struct policy_vport vports[NR_VPORTS] = {
		{.name = "a", .addresses = own, .nr_addresses = 3, .here = true},
		{.name = "b", .tags = tags, .nr_tags = 1, .here = true},
		{.name = "c",
		 .tags = tags,
		 .nr_tags = 1,
		 .addresses = &own[3],
		 .nr_addresses = 1,
		 .here = true},
		{.name = "d",
		 .addresses = &own[4],
		 .nr_addresses = 1,
		 .profile = "router",
		 .here = true},
	};

	own[0] = address("10.0.0.1");
	own[1] = address("10.0.0.5");
	own[2] = address("2001:db8::1");
	own[3] = address("10.0.0.2");
	own[4] = address("10.0.0.6");
	return vports;
}

static bool test_pair(size_t *changed)
{
	const struct policy_vport *vports = make_vports();
	struct text *texts = pair_texts;
	struct policy *policies[2];
	struct compiled *compiled[2];
	struct policy_diff *diff = NULL;
	bool ok;

	make_text(&texts[0]);
	texts[1] = texts[0];
	if (below(4))
		edit_text(&texts[1]);
	else
		make_text(&texts[1]);
	for (int i = 0; i < texts[1].nr_rules; i += 2)
		set_steering(texts[1].rules[i]);
	for (size_t i = 0; i < 2; i++) {
		policies[i] = parse(&texts[i]);
		compiled[i] = compile(policies[i], vports, NR_VPORTS);
	}
	ok = compiled[0] && compiled[1] &&
	     policy_diff(compiled[0], compiled[1], vports, &diff) == 0 && !diff->cut &&
	     all_right((const struct compiled *const *)compiled, vports, diff, changed);
	if (!ok) {
		for (size_t i = 0; i < 2; i++) {
			printf("# g1 %s, g2 %s, tier two from r%d, defaults %s %s\n",
			       texts[i].groups[0], texts[i].groups[1], texts[i].second_tier,
			       texts[i].defaults[0], texts[i].defaults[1]);
			for (int j = 0; j < texts[i].nr_rules; j++)
				printf("#   r%d: %s\n", j, texts[i].rules[j]);
		}
		if (diff)
			show_changes(diff);
	}
	policy_diff_free(diff);
	for (size_t i = 0; i < 2; i++) {
		compiled_free(compiled[i]);
		policy_free(policies[i]);
	}
	return ok;
}

/* ---- Lint ------------------------------------------------------------------------------------ */

enum use {
	UNUSED,
	USED_FOR_OTHERS, /* a denial, and only for addresses that its vport does not list */
	USED,
};

/* Which rules decide a packet of the space: used[i] is that of r<i>. */
static void find_used(const struct compiled *compiled, const struct policy_vport *vports,
		      enum use *used)
{
	struct policy_packet packets[MAX_PACKETS];
	size_t nr = make_services(packets);

	for (size_t i = 0; i < NR_VPORTS * DFW_DIRECTIONS * nr_space * nr_space; i++) {
		size_t vport = i % NR_VPORTS, rest = i / NR_VPORTS;
		enum dfw_direction direction = rest & 1 ? DFW_OUT : DFW_IN;
		const struct compiled_ruleset *ruleset =
			&compiled->rulesets[compiled->vports[vport].ruleset[direction]];
		const struct dfw_addr *local = &space[rest / 2 % nr_space];
		bool own = is_own(&vports[vport], local) ||
			   (direction == DFW_OUT && vports[vport].profile);

		for (size_t j = 0; j < nr && (own || direction == DFW_IN); j++) {
			enum use *use;
			uint32_t rule;

			packets[j].local = *local;
			packets[j].remote = space[rest / 2 / nr_space];
			packets[j].local_is_own = own;
			rule = compiled_lookup(compiled, ruleset, &packets[j]);
			if (rule == ruleset->header.nr_rules)
				continue;
			use = &used[atoi(strchr(ruleset->rules[rule].name, '/') + 2)];
			if (own || ruleset->rules[rule].action == DFW_ACTION_ALLOW)
				*use = USED;
			else if (*use == UNUSED)
				*use = USED_FOR_OTHERS;
		}
	}
}

static bool differ(const struct text *one, const struct text *other)
{
	const struct policy_vport *vports = make_vports();
	struct policy *policies[2] = {parse(one), parse(other)};
	struct compiled *compiled[2] = {compile(policies[0], vports, NR_VPORTS),
					compile(policies[1], vports, NR_VPORTS)};
	struct policy_diff *diff = NULL;
	bool differs = policy_diff(compiled[0], compiled[1], vports, &diff) < 0 || diff->changes.nr;

	policy_diff_free(diff);
	for (size_t i = 0; i < 2; i++) {
		compiled_free(compiled[i]);
		policy_free(policies[i]);
	}
	return differs;
}

static bool found(const struct policy_lint *lint, enum lint_kind kind, int rule)
{
	for (size_t i = 0; i < lint->findings.nr; i++) {
		const struct lint_finding *finding = &lint->findings.items[i];

		if (finding->kind == kind && strchr(finding->name, '/') &&
		    atoi(strchr(finding->name, '/') + 2) == rule)
			return true;
	}
	return false;
}

static bool rule_right(const struct text *text, const struct policy_lint *lint, int rule,
		       enum use use)
{
	bool unused = found(lint, LINT_NEVER, rule) || found(lint, LINT_SHADOWED, rule);
	bool passes = strncmp(text->rules[rule], "pass", 4) == 0;
	struct text without = *text;

	if (!passes && use != USED_FOR_OTHERS && unused == (use == USED)) {
		printf("# r%d is said to be %s\n", rule, unused ? "unused" : "used");
		return false;
	}
	without.left_out[rule] = true;
	if (unused || differ(text, &without) != found(lint, LINT_REDUNDANT, rule))
		return true;
	printf("# r%d is wrongly said to be %s\n", rule,
	       found(lint, LINT_REDUNDANT, rule) ? "redundant" : "needed");
	return false;
}

static bool test_lint(void)
{
	const struct policy_vport *vports = make_vports();
	struct policy_lint *lint = NULL;
	struct compiled *compiled;
	struct policy *policy;
	enum use used[MAX_LINES] = {};
	struct text text;
	bool ok;

	make_text(&text);
	policy = parse(&text);
	compiled = compile(policy, vports, NR_VPORTS);
	ok = compiled && policy_lint(policy, compiled, vports, NR_VPORTS, NULL, 0, &lint) == 0 &&
	     !lint->nr_unsure;
	if (ok)
		find_used(compiled, vports, used);
	for (int i = 0; i < text.nr_rules && ok; i++)
		ok = rule_right(&text, lint, i, used[i]);
	for (int i = 0; i < text.nr_rules && !ok; i++)
		printf("#   %s/r%d: %s\n", i < text.second_tier ? "one" : "two", i, text.rules[i]);
	if (!ok)
		printf("# g1 %s, g2 %s, defaults %s %s\n", text.groups[0], text.groups[1],
		       text.defaults[0], text.defaults[1]);
	policy_lint_free(lint);
	compiled_free(compiled);
	policy_free(policy);
	return ok;
}

static void test_random(uint64_t seed, size_t pairs)
{
	size_t changed = 0;

	make_space();
	TEST("a packet is in one change when its verdict changes, and in none otherwise")
	{
		for (size_t i = 0; i < pairs; i++) {
			rulegen_seed(&generator, seed + i);
			rulegen_seed(&steering_generator, ~(seed + i));
			with_fields = (seed + i) & 1;
			if (CHECK(test_pair(&changed)))
				continue;
			printf("# policy_diff %" PRIu64 " 1\n", seed + i);
			break;
		}
		CHECK(changed > pairs);
	}
	TEST("lint says that all but some vports is the whole internet")
	{
		static const char *const rules[] = {
			"allow in from not tag app=x service ssh",
			"allow to not vport a service ssh",
			"allow in from any-vport, not tag app=x service ssh",
			"allow in from any, not tag app=x service ssh",
			"allow in from tag not app=x service ssh",
			"allow in to not tag app=x service ssh",
			"allow in from not 10.0.0.0/8 service ssh",
			"reject in from not tag app=x service ssh"};

		for (size_t i = 0; i < ARRAY_SIZE(rules); i++) {
			struct text text = {.groups = {"{}", "{}"},
					    .nr_rules = 1,
					    .confined = "",
					    .defaults = {"drop", "drop"}};
			struct policy_lint *lint = NULL;
			struct compiled *compiled;
			struct policy *policy;

			snprintf(text.rules[0], sizeof(text.rules[0]), "%s", rules[i]);
			policy = parse(&text);
			compiled = compile(policy, make_vports(), NR_VPORTS);
			CHECK(compiled &&
			      policy_lint(policy, compiled, make_vports(), NR_VPORTS, NULL, 0,
					  &lint) == 0 &&
			      found(lint, LINT_WIDE, 0) == (i < 2));
			policy_lint_free(lint);
			compiled_free(compiled);
			policy_free(policy);
		}
	}
	TEST("a rule is shadowed when it decides no packet, redundant when none changes without it")
	{
		for (size_t i = 0; i < pairs; i++) {
			rulegen_seed(&generator, seed + i);
			rulegen_seed(&steering_generator, ~(seed + i));
			with_fields = (seed + i) & 1;
			if (CHECK(test_lint()))
				continue;
			printf("# policy_diff %" PRIu64 " 1\n", seed + i);
			break;
		}
	}
}

/* ---- Large ones ------------------------------------------------------------------------------ */

static double cpu_ms(void)
{
	struct timespec now;

	clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &now);
	return (double)now.tv_sec * 1e3 + (double)now.tv_nsec / 1e6;
}

static int compare_large(const char *const *files, size_t every)
{
	const struct policy_vport vport = {.name = "p", .here = true};
	struct policy *policies[2] = {};
	struct compiled *compiled[2];
	struct policy_diff *diff = NULL;
	struct policy_lint *lint = NULL;
	size_t kinds[LINT_KINDS] = {};
	double start;

	for (size_t i = 0; i < 2; i++) {
		_cleanup_free_ struct rulegen_rule *rules = NULL;
		_cleanup_free_ char *text = NULL;
		size_t nr = 0;

		if (rulegen_read(files[i], &rules, &nr) < 0)
			return EXIT_FAILURE;
		rulegen_seed(&generator, every);
		for (size_t j = 0; i && every && j < nr / every; j++)
			rules[below((uint32_t)nr)] = rules[below((uint32_t)nr)];
		if (rulegen_text(rules, nr, &text) == 0)
			policies[i] = must_parse(text);
		compiled[i] = compile(policies[i], &vport, 1);
		if (!compiled[i])
			return EXIT_FAILURE;
	}
	start = cpu_ms();
	if (policy_diff(compiled[0], compiled[1], &vport, &diff) < 0)
		return EXIT_FAILURE;
	printf("%zu changes%s, %.0f ms of CPU\n", diff->changes.nr, diff->cut ? " and more" : "",
	       cpu_ms() - start);
	if (diff->changes.nr < 40)
		show_changes(diff);
	policy_diff_free(diff);
	start = cpu_ms();
	if (policy_lint(policies[1], compiled[1], &vport, 1, NULL, 0, &lint) < 0)
		return EXIT_FAILURE;
	for (size_t i = 0; i < lint->findings.nr; i++)
		kinds[lint->findings.items[i].kind]++;
	for (size_t i = 0; i < LINT_KINDS; i++)
		printf("%s %zu, ", lint_kind_names[i], kinds[i]);
	printf("unsure %zu, %.0f ms of CPU\n", lint->nr_unsure, cpu_ms() - start);
	policy_lint_free(lint);
	for (size_t i = 0; i < 2; i++) {
		compiled_free(compiled[i]);
		policy_free(policies[i]);
	}
	return EXIT_SUCCESS;
}

int main(int argc, char **argv)
{
	if (argc > 2 && strchr(argv[1], '.'))
		return compare_large((const char *const *)argv + 1,
				     argc > 3 ? strtoul(argv[3], NULL, 0) : 0);
	test_random(argc > 1 ? strtoull(argv[1], NULL, 0) : 1, argc > 2 ? strtoull(argv[2], NULL, 0)
							       : check_quickly() ? 6
										 : 15);
	return check_done();
}
