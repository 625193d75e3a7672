// SPDX-License-Identifier: GPL-2.0
/*
 * Compares lint, diff and the prover with a twin that uses no compiled table. Each field of a
 * packet has a few values, named by letters, and each clause lists the letters that it matches. So
 * the twin can try every packet at every time.
 *
 * Usage: policy_twin [SEED [POLICIES]]
 */
#include <netinet/in.h>

#include "common/base/addr.h"
#include "common/base/util.h"
#include "libdfw/model/policy/zones.h"
#include "policy/analyse/diff.h"
#include "policy/analyse/lint.h"
#include "policy/analyse/prove.h"
#include "policy/analyse/tenant_values.h"
#include "policy/followed.h"
#include "selftests/support/classifier/random.h"
#include "selftests/support/check.h"
#include "selftests/support/policy_files.h"

/* ---- Packets and clauses --------------------------------------------------------------------- */

enum { LOCAL, PEER, SERVICE, DSCP, TIME, FIELDS };

/* The vport lists the first addresses. Only an inbound denial matches the others. */
#define OWN_ADDRESSES 3
static const char *const locals[] = {"10.0.0.1", "10.0.0.2", "fd00::1", "10.9.9.9", "fd09::1"};
static const char *const peers[] = {"8.8.8.0", "8.8.8.1",   "8.8.8.2",	"8.8.8.3",
				    "9.9.9.9", "2600:1::1", "2600:2::1"};
static const struct {
	uint8_t protocol;
	uint16_t port;
} services[] = {{IPPROTO_TCP, 1},  {IPPROTO_TCP, 2},	{IPPROTO_TCP, 2},   {IPPROTO_TCP, 3},
		{IPPROTO_TCP, 4},  {IPPROTO_UDP, 1},	{IPPROTO_UDP, 2},   {IPPROTO_ICMP, 0},
		{IPPROTO_ICMP, 0}, {IPPROTO_ICMP, 0},	{IPPROTO_GRE, 0},   {IPPROTO_ESP, 0},
		{IPPROTO_SCTP, 1}, {IPPROTO_ICMPV6, 0}, {IPPROTO_ICMPV6, 0}};

#define MAX_CLAUSES 16

/* The first clause of each field matches all its values. */
static const struct clause {
	const char *text;
	const char *values;
} clauses[FIELDS][MAX_CLAUSES] = {
	[LOCAL] = {{"any", "abcde"},
		   {"10.0.0.1", "a"},
		   {"10.0.0.0/30", "ab"},
		   {"10.0.0.2, fd00::1", "bc"}},
	[PEER] = {{"any", "abcdefg"},
		  {"8.8.8.0/30", "abcd"},
		  {"8.8.8.0/31", "ab"},
		  {"8.8.8.2/31", "cd"},
		  {"8.8.8.1-8.8.8.2", "bc"},
		  {"8.8.8.3, 2600:1::1", "df"},
		  {"0.0.0.0/0", "abcde"},
		  {"::/0", "fg"},
		  {"not 8.8.8.0/31", "cdefg"},
		  {"8.8.8.0/30, not 8.8.8.1", "acd"}},
	[SERVICE] = {{"", "abcdefghijklmno"},
		     {"service tcp", "abcde"},
		     {"service tcp 1-2", "abc"},
		     {"service tcp 2-3", "bcd"},
		     {"service tcp 2", "bc"},
		     {"service tcp 2 from-port 7", "b"},
		     {"service tcp 1, udp 1", "af"},
		     {"service udp", "fg"},
		     {"service icmp", "hij"},
		     {"service icmp 3", "hi"},
		     {"service icmp 3/1, icmp6 128", "hn"},
		     {"service protocol gre, sctp 1", "km"}},
	[DSCP] = {{"", "abc"}, {"dscp 0", "a"}, {"dscp 0-62", "ab"}, {"dscp 1-63", "bc"}},
	/* Saturday, Sunday and the other days, within 30 days and after them. */
	[TIME] = {{"", "abcdef"},
		  {"schedule \"sat\"", "ad"},
		  {"schedule \"sat, sun\"", "abde"},
		  {"schedule \"mon-sat\"", "acdf"},
		  {"for 30d", "abc"},
		  {"for 30d schedule \"sun\"", "b"}},
};

#define PACKETS (ARRAY_SIZE(locals) * ARRAY_SIZE(peers) * ARRAY_SIZE(services) * 3 * 6)

/* For each field, the number of its value. */
static uint8_t packets[PACKETS][FIELDS];

static void make_packets(void)
{
	for (size_t packet = 0; packet < PACKETS; packet++) {
		size_t rest = packet;

		for (int field = 0; field < FIELDS; field++) {
			packets[packet][field] = rest % strlen(clauses[field]->values);
			rest /= strlen(clauses[field]->values);
		}
	}
}

/* Lint and diff also count the packets that mix IPv4 and IPv6. The prover does not. */
static bool has_one_family(const uint8_t *packet)
{
	const bool is_v6 = strchr(peers[packet[PEER]], ':');

	if (is_v6 != (strchr(locals[packet[LOCAL]], ':') != NULL))
		return false;
	return services[packet[SERVICE]].protocol != (is_v6 ? IPPROTO_ICMP : IPPROTO_ICMPV6);
}

/* ---- Policies -------------------------------------------------------------------------------- */

#define RULES	   8
#define DEFAULT	   RULES /* the index of the default rule */
#define NO_RULE	   (-1)
#define ASSERTIONS 12

struct twin_rule {
	const char *action;
	bool logs;
	bool covers_foreign;
	const struct clause *clauses[FIELDS];
	uint32_t values[FIELDS]; /* a bit for each */
};

struct twin {
	bool is_inbound;
	int second_tier; /* its first rule */
	struct twin_rule rules[RULES + 1];
	struct twin_rule assertions[ASSERTIONS];
	const char *text;
	struct policy *policy;
	struct compiled *compiled;
};

static struct arena arena;
static struct dfw_addr addresses[OWN_ADDRESSES];
static const struct policy_vport vport = {
	.name = "vm", .addresses = addresses, .nr_addresses = ARRAY_SIZE(addresses), .here = true};

static void set_clause(struct twin_rule *rule, int field, uint32_t number)
{
	rule->clauses[field] = &clauses[field][number];
	rule->values[field] = 0;
	for (const char *letter = rule->clauses[field]->values; *letter; letter++)
		rule->values[field] |= 1U << (*letter - 'a');
}

static struct twin_rule draw_rule(const struct twin *twin, uint32_t nr_actions)
{
	static const char *const actions[] = {"allow", "drop", "allow", "reject", "pass"};
	struct twin_rule rule = {.action = actions[below(nr_actions)]};

	for (int field = 0; field < FIELDS; field++) {
		uint32_t number = below(MAX_CLAUSES);

		set_clause(&rule, field, clauses[field][number].text ? number : 0);
	}
	if (twin->is_inbound) {
		set_clause(&rule, LOCAL, 0);
		rule.covers_foreign = streq(rule.action, "drop") || streq(rule.action, "reject");
	}
	return rule;
}

static void draw_twin(struct twin *twin)
{
	twin->is_inbound = one_in(2);
	twin->second_tier = (int)below(RULES);
	for (int i = 0; i < RULES; i++) {
		twin->rules[i] = draw_rule(twin, 5);
		twin->rules[i].logs = one_in(6) && !streq(twin->rules[i].action, "pass");
	}
	twin->rules[DEFAULT] = draw_rule(twin, 4);
	for (int i = 0; i < ASSERTIONS; i++) {
		twin->assertions[i] = draw_rule(twin, 2);
		set_clause(&twin->assertions[i], TIME, 0);
	}
}

static const char *rule_text(const struct twin *twin, const struct twin_rule *rule)
{
	const struct clause *const *its = rule->clauses;
	const char *logging = rule->logs ? " log" : "";
	const char *direction = "out", *from = its[LOCAL]->text, *to = its[PEER]->text;

	if (twin->is_inbound) {
		direction = "in";
		from = its[PEER]->text;
		to = its[LOCAL]->text;
	}
	return arena_printf(&arena, "%s%s %s from %s to %s %s %s %s", rule->action, logging,
			    direction, from, to, its[SERVICE]->text, its[DSCP]->text,
			    its[TIME]->text);
}

static void compile_twin(struct twin *twin)
{
	const char *text =
		arena_printf(&arena, "default %s\ntier a {\n", twin->rules[DEFAULT].action);
	const int64_t now = 1800000000;
	struct policy_errors errors = {};

	for (int i = 0; i < RULES; i++)
		text = arena_printf(&arena, "%s%sr%d: %s\n", text,
				    i == twin->second_tier ? "}\ntier b {\n" : "", i,
				    rule_text(twin, &twin->rules[i]));
	text = arena_printf(&arena, "%s}\n", text);
	for (int i = 0; i < ASSERTIONS; i++)
		text = arena_printf(&arena, "%sassert %s\n", text,
				    rule_text(twin, &twin->assertions[i]));
	twin->text = text;
	twin->policy = must_parse(text);
	if (!twin->policy)
		exit(EXIT_FAILURE);
	policy_set_time(twin->policy, &host_zones, now, now);
	policy_select_all(twin->policy);
	if (!CHECK_EQ(policy_compile(twin->policy, &vport, 1, &twin->compiled, &errors), 0))
		exit(check_done());
	policy_errors_free(&errors);
}

static void twin_free(struct twin *twin)
{
	if (!check_state.ok)
		printf("%s", twin->text);
	compiled_free(twin->compiled);
	policy_free(twin->policy);
}

/* Returns the index of the first rule that a text names. */
static int rule_in(const char *text)
{
	const char *name = strstr(text, "/r");

	return name ? atoi(name + 2) : DEFAULT;
}

static bool matches(const struct twin_rule *rule, const uint8_t *packet)
{
	for (int field = 0; field < FIELDS; field++)
		if (!(rule->values[field] >> packet[field] & 1))
			return false;
	return packet[LOCAL] < OWN_ADDRESSES || rule->covers_foreign;
}

/* Returns the deciding rule. If `used` is not NULL, marks it and each `pass` on the way. */
static int decide(const struct twin *twin, const uint8_t *packet, int left_out, bool *used)
{
	for (int i = 0; i < RULES; i++) {
		if (i == left_out || !matches(&twin->rules[i], packet))
			continue;
		if (used && packet[LOCAL] < OWN_ADDRESSES)
			used[i] = true;
		if (!streq(twin->rules[i].action, "pass"))
			return i;
		if (i >= twin->second_tier)
			break;
		i = twin->second_tier - 1;
	}
	return DEFAULT;
}

/* ---- Lint ------------------------------------------------------------------------------------ */

static bool covers(const struct twin_rule *outer, const struct twin_rule *inner)
{
	for (int field = 0; field < FIELDS; field++)
		if (inner->values[field] & ~outer->values[field])
			return false;
	return true;
}

static bool conflicts(const struct twin_rule *one, const struct twin_rule *other)
{
	for (int field = 0; field < FIELDS; field++)
		if (!(one->values[field] & other->values[field]))
			return false;
	return !streq(one->action, other->action) && !covers(one, other) && !covers(other, one);
}

/* Returns the first earlier rule that decides packets and has this relation to the rule. */
static int earlier_rule(const struct twin *twin, const bool *used, int rule,
			bool (*relation)(const struct twin_rule *, const struct twin_rule *))
{
	for (int i = 0; i < rule && !streq(twin->rules[rule].action, "pass"); i++)
		if (used[i] && !streq(twin->rules[i].action, "pass") &&
		    relation(&twin->rules[i], &twin->rules[rule]))
			return i;
	return DEFAULT;
}

static bool is_needed(const struct twin *twin, int rule)
{
	for (size_t i = 0; i < PACKETS; i++) {
		const struct twin_rule *with, *without;

		if (!matches(&twin->rules[rule], packets[i]))
			continue;
		with = &twin->rules[decide(twin, packets[i], NO_RULE, NULL)];
		without = &twin->rules[decide(twin, packets[i], rule, NULL)];
		if (!streq(with->action, without->action) || with->logs != without->logs)
			return true;
	}
	return false;
}

static const char *with_finding(const char *text, enum lint_kind kind, int rule, int cause)
{
	if (cause == DEFAULT)
		return arena_printf(&arena, "%sr%d %s; ", text, rule, lint_kind_names[kind]);
	return arena_printf(&arena, "%sr%d %s r%d; ", text, rule, lint_kind_names[kind], cause);
}

static const char *expected_findings(const struct twin *twin)
{
	bool used[RULES] = {};
	const char *text = "";

	for (size_t i = 0; i < PACKETS; i++)
		decide(twin, packets[i], NO_RULE, used);
	for (int i = 0; i < RULES; i++) {
		const int conflict = earlier_rule(twin, used, i, conflicts);
		const struct twin_rule *rule = &twin->rules[i];

		if (!used[i]) {
			text = with_finding(text, LINT_SHADOWED, i,
					    earlier_rule(twin, used, i, covers));
			continue;
		}
		if (!is_needed(twin, i))
			text = with_finding(text, LINT_REDUNDANT, i, DEFAULT);
		if (conflict != DEFAULT)
			text = with_finding(text, LINT_CONFLICT, i, conflict);
		if (twin->is_inbound && streq(rule->action, "allow") &&
		    rule->clauses[PEER] == clauses[PEER] &&
		    rule->clauses[SERVICE] == clauses[SERVICE])
			text = with_finding(text, LINT_WIDE, i, DEFAULT);
	}
	return text;
}

static void compare_lint(const struct twin *twin)
{
	struct policy_lint *lint = NULL;
	const char *text = "";

	if (!CHECK_EQ(policy_lint(twin->policy, twin->compiled, &vport, 1, NULL, 0, &lint), 0))
		return;
	list_for_each (finding, &lint->findings)
		text = with_finding(text, finding->kind, rule_in(finding->name),
				    rule_in(finding->text));
	CHECK_TEXT(text, expected_findings(twin));
	CHECK_EQ(lint->nr_unsure, 0);
	policy_lint_free(lint);
}

/* ---- Diff ------------------------------------------------------------------------------------ */

/* Returns the values of TIME that a text such as "on sat, sun, outside sat" allows. */
static uint32_t times_in(const char *when)
{
	static const struct {
		const char *holds, *fails;
		uint32_t values; /* an octal digit for each side of the 30 days */
	} conditions[] = {{"on sat, sun", "outside sat, sun", 033},
			  {"on sat", "outside sat", 011},
			  {"on sun", "outside sun", 022},
			  {"on mon-sat", "outside mon-sat", 055},
			  {"for 30d", "after 30d", 007}};
	char *rest = arena_strdup(&arena, when);
	uint32_t values = 077;

	for (size_t i = 0; i < ARRAY_SIZE(conditions); i++) {
		char *holds = strstr(rest, conditions[i].holds);
		char *fails = strstr(rest, conditions[i].fails);

		if (holds) {
			values &= conditions[i].values;
			*holds = ' ';
		}
		if (fails) {
			values &= ~conditions[i].values;
			*fails = ' ';
		}
	}
	return values;
}

static void compare_diff(const struct twin *before)
{
	_cleanup_(twin_free) struct twin after = *before;
	/* For each two rules, the times at which a verdict changes from one to the other. */
	uint32_t expected[RULES + 1][RULES + 1] = {}, reported[RULES + 1][RULES + 1] = {};
	struct policy_diff *diff = NULL;

	for (int i = 0; i < RULES; i++)
		if (one_in(3))
			after.rules[i] = draw_rule(&after, 5);
	compile_twin(&after);
	for (size_t i = 0; i < PACKETS; i++) {
		const int old = decide(before, packets[i], NO_RULE, NULL);
		const int new = decide(&after, packets[i], NO_RULE, NULL);

		if (!streq(before->rules[old].action, after.rules[new].action))
			expected[old][new] |= 1U << packets[i][TIME];
	}
	if (!CHECK_EQ(policy_diff(before->compiled, after.compiled, &vport, &diff), 0))
		return;
	list_for_each (change, &diff->changes) {
		const int old = rule_in((*change)->before->name),
			  new = rule_in((*change)->after->name);
		uint32_t times = times_in((*change)->when);

		if (strstr((*change)->when, "at times"))
			times &= expected[old][new];
		CHECK_NE(times, 0);
		reported[old][new] |= times;
	}
	for (int old = 0; old <= RULES; old++)
		for (int new = 0; new <= RULES; new ++)
			CHECK_EQ(reported[old][new], expected[old][new]);
	CHECK(!diff->cut);
	policy_diff_free(diff);
}

/* ---- The prover ------------------------------------------------------------------------------ */

static size_t nr_outcomes[ASSERTION_BROKEN + 1];

/* A kept flow tells only its addresses, protocol and destination port. */
static bool is_of_flow(const uint8_t *packet, const uint8_t *kept)
{
	return packet[LOCAL] == kept[LOCAL] && packet[PEER] == kept[PEER] &&
	       services[packet[SERVICE]].protocol == services[kept[SERVICE]].protocol &&
	       services[packet[SERVICE]].port == services[kept[SERVICE]].port;
}

/* `is_unenforced`: any packet may get around the rules. */
static void compare_result(const struct twin *twin, const struct twin_rule *assertion,
			   const struct assertion_result *result, const uint8_t *kept,
			   bool is_unenforced)
{
	const bool allows = streq(assertion->action, "allow");
	enum assertion_outcome outcome = ASSERTION_EMPTY;
	uint32_t breaking_times[RULES + 1] = {};
	const struct example_packet *example = result->packet;

	for (size_t i = 0; i < PACKETS; i++) {
		int rule;

		if (!matches(assertion, packets[i]) || !has_one_family(packets[i]))
			continue;
		rule = decide(twin, packets[i], NO_RULE, NULL);
		if (outcome == ASSERTION_EMPTY)
			outcome = ASSERTION_HOLDS;
		if (outcome == ASSERTION_HOLDS && !allows &&
		    (is_unenforced || is_of_flow(packets[i], kept)))
			outcome = ASSERTION_UNPROVEN;
		if (streq(twin->rules[rule].action, "allow") != allows) {
			outcome = ASSERTION_BROKEN;
			breaking_times[rule] |= 1U << packets[i][TIME];
		}
	}
	nr_outcomes[outcome]++;
	if (!CHECK_EQ(result->outcome, outcome))
		printf("# assert %s: %s\n", result->assertion, string_or(result->text, ""));
	if (example && !strstr(example->when, "at times")) {
		const int rule = rule_in(twin->is_inbound ? example->to.rule : example->from.rule);

		CHECK_NE(times_in(example->when), 0);
		CHECK_EQ(times_in(example->when) & ~breaking_times[rule], 0);
	}
}

static void compare_proofs(const struct twin *twin)
{
	struct compile_input input = {.policy = twin->policy, .vports = &vport, .nr_vports = 1};
	const struct compile_inputs variants = {LIST_ITEMS(&input, 1)};
	struct assertion_result_list results = {};
	struct policy_errors errors = {};
	struct proof_facts facts = {};
	struct kept_flow *flow = list_push(&arena, &facts.kept);
	const uint8_t *kept;

	do
		kept = packets[below(PACKETS)];
	while (!has_one_family(kept) || kept[LOCAL] >= OWN_ADDRESSES);
	*flow = (struct kept_flow){.vport = vport.name,
				   .inbound = twin->is_inbound,
				   .local = addresses[kept[LOCAL]],
				   .protocol = services[kept[SERVICE]].protocol,
				   .port = services[kept[SERVICE]].port};
	CHECK_EQ(addr_parse(peers[kept[PEER]], &flow->remote), 0);
	if (one_in(8))
		*list_push(&arena, &facts.unlisted) = vport.name;
	if (one_in(8))
		*list_push(&arena, &facts.modes) =
			(typeof(*facts.modes.items)){vport.name, "monitor"};
	CHECK_EQ(policy_prove(&variants, &facts, &arena, &results, &errors), 0);
	CHECK_EQ(results.nr, ASSERTIONS);
	for (size_t i = 0; i < results.nr; i++)
		compare_result(twin, &twin->assertions[i], &results.items[i], kept,
			       facts.unlisted.nr || facts.modes.nr);
	policy_errors_free(&errors);
}

/* ---- Lint's advice --------------------------------------------------------------------------- */

/* Checks how many findings of a kind a policy has. */
static void check_findings(const char *text, const struct policy_vport *vports, size_t nr_vports,
			   enum lint_kind kind, size_t expected)
{
	_cleanup_(twin_free) struct twin twin = {.text = text, .policy = must_parse(text)};
	struct policy_errors errors = {};
	struct policy_lint *lint = NULL;
	size_t nr = 0;

	if (!CHECK(twin.policy) ||
	    !CHECK_EQ(policy_compile(twin.policy, vports, nr_vports, &twin.compiled, &errors), 0) ||
	    !CHECK_EQ(policy_lint(twin.policy, twin.compiled, vports, nr_vports, NULL, 0, &lint),
		      0))
		exit(check_done());
	list_for_each (finding, &lint->findings)
		if (finding->kind == kind)
			nr++;
	CHECK_EQ(nr, expected);
	policy_lint_free(lint);
	policy_errors_free(&errors);
}

static void try_tenant_value(void)
{
	enum { PROXMOX = 1, KUBERNETES = 2, INCUS = 4, DOCKER = 8 };
	static const struct policy_tag guests[][2] = {
		{{FOLLOW_TAG, "proxmox"}, {PVE_IPAM_TAG, "yes"}},
		{{FOLLOW_TAG, "kubernetes"}, {"k8s:namespace", "x"}},
		{{FOLLOW_TAG, "incus"}, {CONTAINER_TAG "name", "x"}},
		{{FOLLOW_TAG, "docker"}, {CONTAINER_TAG "name", "y"}}};
	static const struct {
		const char *text;
		uint32_t chosen_on; /* the platforms on which a tenant chooses the value */
	} operands[] = {{"tag app=x", PROXMOX},
			{"tag \"pod:app\"=x", KUBERNETES},
			{"tag \"k8s:namespace\"=x", 0},
			{"tag \"label:app\"=x", INCUS | DOCKER},
			{"tag \"container:name\"=x", INCUS},
			{"vport vm", 0},
			{"vport \"*\"", 0},
			{"vport web", PROXMOX | INCUS},
			{"vport \"web*\"", PROXMOX | INCUS | KUBERNETES}};
	static const char *const forms[] = {
		"drop from %s\n", "drop to %s\n", "tier t applied-to %s {\ndrop\n}\n",
		"group g { %s }\ndrop from g\n", "group g { 10.0.0.0/8, not %s }\ndrop to g\n"};
	const uint32_t platforms = below(16), operand = below(ARRAY_SIZE(operands));
	struct policy_vport vports[1 + ARRAY_SIZE(guests)] = {vport};
	size_t nr = 1;

	for (size_t i = 0; i < ARRAY_SIZE(guests); i++)
		if (platforms >> i & 1)
			vports[nr++] = (struct policy_vport){.name = guests[i]->value,
							     .tags = guests[i],
							     .nr_tags = 2,
							     .here = true};
	check_findings(
		arena_printf(&arena, forms[below(ARRAY_SIZE(forms))], operands[operand].text),
		vports, nr, LINT_TENANT, (platforms & operands[operand].chosen_on) != 0);
}

/* A rule for mDNS must list or exclude the multicast address of each IP version that it admits. */
static void try_multicast_rule(void)
{
	enum { V4 = 1, V6 = 2, BOTH = 3 };
	/* Each clause, with the versions whose address the rule may then lack. A rule that admits
	 * one version needs no other. */
	static const struct {
		const char *text;
		uint32_t versions;
	} parts[][5] = {{{"allow", BOTH},
			 {"allow in", BOTH},
			 {"allow log", BOTH},
			 {"allow out", 0},
			 {"drop", 0}},
			{{"", BOTH},
			 {"from 10.0.0.0/8", V4},
			 {"from fd00::/8", V6},
			 {"from not fd00::/8", BOTH},
			 {"from any-vport", BOTH}},
			{{"", BOTH},
			 {"to 224.0.0.0/24", 0},
			 {"to six", 0},
			 {"to six, 224.0.0.251", 0},
			 {"to any, not 224.0.0.251", V6}},
			{{"service udp 5353", BOTH},
			 {"service udp 5352-5353", BOTH},
			 {"service udp 53, 5353", BOTH},
			 {"service udp 5351-5353", 0},
			 {"service udp 5354", 0}}};
	const char *text = "group six { ff02::fb }\n";
	uint32_t lacking = BOTH;

	for (size_t i = 0; i < ARRAY_SIZE(parts); i++) {
		const uint32_t choice = below(ARRAY_SIZE(parts[i]));

		text = arena_printf(&arena, "%s %s", text, parts[i][choice].text);
		lacking &= parts[i][choice].versions;
	}
	check_findings(text, &vport, 1, LINT_MULTICAST, lacking != 0);
}

/* ---- Rounds ---------------------------------------------------------------------------------- */

static void set_seed(unsigned long seed)
{
	random_state = seed * 0x9e3779b97f4a7c15ULL | 1;
}

static void repeat(void (*round)(void), unsigned long first, unsigned long nr)
{
	for (unsigned long seed = first; seed < first + nr && check_state.ok; seed++) {
		set_seed(seed);
		round();
		arena_free(&arena);
	}
}

static void compare_each(void (*compare)(const struct twin *), unsigned long first,
			 unsigned long nr)
{
	for (unsigned long seed = first; seed < first + nr && check_state.ok; seed++) {
		struct twin twin = {};

		set_seed(seed);
		draw_twin(&twin);
		compile_twin(&twin);
		compare(&twin);
		twin_free(&twin);
		arena_free(&arena);
		if (!check_state.ok)
			printf("# policy_twin %lu 1\n", seed);
	}
}

int main(int argc, char **argv)
{
	const unsigned long seed = argc > 1 ? strtoul(argv[1], NULL, 0) : 1;
	const unsigned long nr = argc > 2 ? strtoul(argv[2], NULL, 0) : 100;

	make_packets();
	for (size_t i = 0; i < OWN_ADDRESSES; i++)
		CHECK_EQ(addr_parse(locals[i], &addresses[i]), 0);
	TEST("lint reports exactly the shadowed, redundant, conflicting and wide rules")
	{
		compare_each(compare_lint, seed, nr);
	}
	TEST("a diff names exactly the rules between which verdicts change, and the times")
	{
		compare_each(compare_diff, seed, nr);
	}
	TEST("an assertion holds unless a packet breaks it or may get around the rules")
	{
		compare_each(compare_proofs, seed, nr);
		CHECK_GE(nr_outcomes[ASSERTION_HOLDS], nr / 10);
		CHECK_GE(nr_outcomes[ASSERTION_UNPROVEN], nr / 10);
		CHECK_GE(nr_outcomes[ASSERTION_BROKEN], nr / 10);
	}
	TEST("lint names the selectors whose value a tenant of a present platform chooses")
	{
		repeat(try_tenant_value, seed, nr);
	}
	TEST("lint names the rules for a multicast protocol that lack one of its addresses")
	{
		repeat(try_multicast_rule, seed, nr);
	}
	return check_done();
}
