// SPDX-License-Identifier: GPL-2.0
/*
 * The analyses skip the pairs of VMs that no rule tells apart. This test compares them with a slow
 * twin that looks up every pair, in random estates that are large enough for that to matter.
 * Usage: policy_estates [SEED [ESTATES]]
 */
#include <netinet/in.h>

#include "common/base/addr.h"
#include "policy/analyse/diff.h"
#include "policy/analyse/lint.h"
#include "policy/analyse/lookup.h"
#include "policy/analyse/matrix.h"
#include "selftests/support/classifier/random.h"
#include "selftests/support/check.h"
#include "selftests/support/policy_files.h"

#define APPS	   100
#define VMS	   (3 * APPS)
#define NETWORKS   8			/* 172.16.N.0/24 */
#define ENDS	   (VMS + NETWORKS + 1) /* the last address is in no network */
#define ZONES	   (ZONE_FIRST_NAMED + APPS)
#define RULES	   (4 * APPS)
#define ASSERTIONS 40
#define FIRST_PORT 20
#define PORTS	   5 /* no rule names the last one */

#define text(...)   arena_printf(&arena, __VA_ARGS__)
#define PICK(words) (words)[below(ARRAY_SIZE(words))]

static struct arena arena;
static struct policy_vport vports[VMS];
static struct dfw_addr addresses[ENDS];
static const char *const tiers[] = {"web", "app", "db"}, *const environments[] = {"dev", "prod"};

/* A policy, with the deciding rule of each VM for each peer and port. */
static struct side {
	struct policy *policy;
	struct compiled *tables;
	const struct dfw_rule_info *rule[DFW_DIRECTIONS][VMS][ENDS][PORTS];
} before, after;

/* `tag app=aN`, or with a negative `app` all VMs of the environment or the tier. */
static struct selection {
	int app, tier, environment;
} asserted[ASSERTIONS][2];
static struct {
	bool denies, same_app;
	int port;
} claims[ASSERTIONS];

static struct {
	size_t open, closed, changes, holding, broken, shadowed;
} seen;

/* ---- Estates --------------------------------------------------------------------------------- */

static void make_vports(void)
{
	for (int i = 0; i < ENDS; i++) {
		struct policy_tag *tags = arena_new(&arena, struct policy_tag, 3);

		if (i >= VMS) {
			addr_parse(text("172.16.%d.9", i - VMS), &addresses[i]);
			continue;
		}
		addr_parse(text("10.%d.0.%d", i % 2, 1 + i / 2), &addresses[i]);
		tags[0] = (struct policy_tag){"app", text("a%d", i / 3)};
		tags[1] = (struct policy_tag){"tier", tiers[i % 3]};
		tags[2] = (struct policy_tag){"env", environments[i / 3 % 2]};
		vports[i] = (struct policy_vport){text("vm%d", i), tags, 3,
						  &addresses[i],   1,	 .here = true};
	}
}

static struct selection random_selection(bool is_wide)
{
	struct selection selection = {(int)below(APPS), (int)below(4) - 1, -1};

	if (is_wide) {
		selection.app = -1;
		selection.environment = (int)below(3) - 1;
	}
	return selection;
}

static bool selects(struct selection selection, int vm)
{
	return (selection.app < 0 || selection.app == vm / 3) &&
	       (selection.tier < 0 || selection.tier == vm % 3) &&
	       (selection.environment < 0 || selection.environment == vm / 3 % 2);
}

static const char *selection_text(struct selection selection)
{
	const char *words = selection.app < 0 ? "tag app" : text("tag app=a%d", selection.app);

	if (selection.tier >= 0)
		words = text("%s and tier=%s", words, tiers[selection.tier]);
	if (selection.environment >= 0)
		words = text("%s and env=%s", words, environments[selection.environment]);
	return words;
}

static const char *random_peer(void)
{
	if (one_in(4))
		return text("172.16.%d.0/24", (int)below(NETWORKS));
	if (one_in(20))
		return text("10.%d.0.0/16", (int)below(2));
	return selection_text(random_selection(one_in(8)));
}

static const char *random_rule(bool is_shared)
{
	static const char *const actions[] = {"allow", "allow", "allow", "drop"};
	const char *own = selection_text(random_selection(is_shared));
	const int port = FIRST_PORT + (int)below(PORTS - 2);
	const char *service = text("service tcp %d-%d", port, port + (int)below(2));

	if (is_shared && one_in(4))
		return text("%s from tag app to tag app same app %s", PICK(actions), service);
	if (one_in(3))
		return text("%s from %s to %s %s", PICK(actions), own,
			    selection_text(random_selection(is_shared)), service);
	if (one_in(2))
		return text("%s in from %s to %s %s", PICK(actions), random_peer(), own, service);
	return text("%s out from %s to %s %s", PICK(actions), own, random_peer(), service);
}

static const char *random_assertions(void)
{
	const char *lines = "";

	for (int i = 0; i < ASSERTIONS; i++) {
		claims[i].denies = !one_in(5);
		claims[i].same_app = one_in(4);
		claims[i].port = (int)below(PORTS);
		for (int end = 0; end < 2; end++)
			asserted[i][end] = random_selection(claims[i].same_app || one_in(2));
		lines = text("%sassert %s from %s to %s %s service tcp %d\n", lines,
			     claims[i].denies ? "drop" : "allow", selection_text(asserted[i][0]),
			     selection_text(asserted[i][1]), claims[i].same_app ? "same app" : "",
			     FIRST_PORT + claims[i].port);
	}
	return lines;
}

static void look_up_all(struct side *side, enum dfw_direction direction, int vm)
{
	const struct compiled_ruleset *ruleset =
		&side->tables->rulesets[side->tables->vports[vm].ruleset[direction]];
	struct policy_packet packet = {
		.local = addresses[vm], .local_is_own = true, .protocol = IPPROTO_TCP};

	for (int peer = 0; peer < ENDS; peer++)
		for (int port = 0; port < PORTS; port++) {
			packet.remote = addresses[peer];
			packet.destination_port = (uint16_t)(FIRST_PORT + port);
			side->rule[direction][vm][peer][port] =
				&ruleset->rules[compiled_lookup(side->tables, ruleset, &packet)];
		}
}

static void make_side(struct side *side, const char *const *rules, const char *rest)
{
	struct policy_errors errors = {};
	struct memory_stream stream;

	memory_stream_open(&stream);
	for (int i = 0; i < RULES; i++)
		fprintf(stream.out, "r%d: %s\n", i, rules[i]);
	fputs(rest, stream.out);
	side->policy = must_parse(memory_stream_close(&stream, &arena));
	if (!side->policy || policy_compile(side->policy, vports, VMS, &side->tables, &errors) < 0)
		abort();
	for (int vm = 0; vm < VMS; vm++) {
		look_up_all(side, DFW_IN, vm);
		look_up_all(side, DFW_OUT, vm);
	}
}

static void make_estate(uint64_t seed)
{
	const char *rules[RULES], *rest;

	random_state = seed * 0x9e3779b97f4a7c15UL;
	make_vports();
	for (int i = 0; i < RULES; i++)
		rules[i] = random_rule(one_in(RULES / 4));
	rest = text("default in drop\ndefault out %s\n%s", seed % 2 ? "allow" : "drop",
		    random_assertions());
	make_side(&before, rules, rest);
	for (int i = 0; i < 10; i++)
		rules[below(RULES)] = random_rule(i == 0);
	make_side(&after, rules, rest);
}

static void free_estate(void)
{
	compiled_free(before.tables);
	compiled_free(after.tables);
	policy_free(before.policy);
	policy_free(after.policy);
	arena_free(&arena);
}

static bool passes(int from, int to, int port)
{
	return (from >= VMS || before.rule[DFW_OUT][from][to][port]->action == DFW_ACTION_ALLOW) &&
	       (to >= VMS || before.rule[DFW_IN][to][from][port]->action == DFW_ACTION_ALLOW);
}

/* ---- The analyses ---------------------------------------------------------------------------- */

static uint32_t zone_of(int end, int vms_per_zone)
{
	return end < VMS ? ZONE_FIRST_NAMED + (uint32_t)(end / vms_per_zone) : ZONE_OUTSIDE;
}

static unsigned int ports_of_cell(struct matrix_cell cell)
{
	unsigned int ports = 0;

	list_for_each (opening, &cell.open)
		for (uint32_t port = 0; port < PORTS; port++)
			if (opening->low <= FIRST_PORT + port && FIRST_PORT + port <= opening->high)
				ports |= 1U << port;
	return ports;
}

/* The twin has too few outside addresses to tell what else is open there. */
static void compare_cell(const struct matrix_result *result, uint32_t from, uint32_t to,
			 unsigned int wanted)
{
	const unsigned int ports = ports_of_cell(matrix_cell_at(result, from, to));

	if (from == ZONE_OUTSIDE || to == ZONE_OUTSIDE)
		CHECK_EQ(ports & wanted, wanted);
	else
		CHECK_EQ(ports, wanted);
	*(wanted ? &seen.open : &seen.closed) += 1;
}

static void compare_matrix(int vms_per_zone)
{
	struct compile_input input = {before.policy, vports, .nr_vports = VMS};
	struct matrix_question question = {.nr_zones = zone_of(VMS - 1, vms_per_zone) + 1};
	unsigned int(*wanted)[ZONES] = arena_alloc(&arena, ZONES * sizeof(*wanted));
	struct policy_errors errors = {};
	struct matrix_result result = {};

	for (int vm = 0; vm < VMS; vm++)
		*list_push(&arena, &question.zones) = zone_of(vm, vms_per_zone);
	if (!CHECK_EQ(policy_matrix(&(struct compile_inputs){LIST_ITEMS(&input, 1)},
				    &(struct proof_facts){}, &question, &arena, &result, &errors),
		      0) ||
	    !CHECK(matrix_result_is_valid(&result, question.nr_zones)))
		return;
	for (int from = 0; from < ENDS; from++)
		for (int to = 0; to < ENDS; to++)
			for (int port = 0; port < PORTS; port++)
				if (from != to && MIN(from, to) < VMS && passes(from, to, port))
					wanted[zone_of(from, vms_per_zone)]
					      [zone_of(to, vms_per_zone)] |= 1U << port;
	for (uint32_t from = ZONE_OUTSIDE; from < question.nr_zones; from++)
		for (uint32_t to = ZONE_OUTSIDE; to < question.nr_zones; to++)
			compare_cell(&result, from, to, wanted[from][to]);
}

static bool is_listed(const struct diff_prefixes *prefixes, const struct dfw_addr *address)
{
	bool in = prefixes->all;

	list_for_each (prefix, prefixes)
		if (addr_is_v4(&prefix->address) &&
		    prefix_has(&prefix->address, prefix->bits, address))
			in = !prefix->out;
	return in;
}

static bool has_port(const struct diff_ranges *ranges, uint32_t port)
{
	list_for_each (range, ranges)
		if (range->low <= port && port <= range->high)
			return true;
	return ranges->all;
}

typedef uint8_t packet_marks[DFW_DIRECTIONS][VMS][ENDS];

static void mark_change(const struct diff_change *change, packet_marks marks)
{
	uint8_t ports = 0;

	for (uint32_t port = 0; port < PORTS; port++)
		if (has_port(&change->services, FIRST_PORT + port))
			ports |= (uint8_t)(1U << port);
	for (int peer = 0; peer < ENDS && change->own; peer++)
		if (is_listed(&change->remote, &addresses[peer]))
			list_for_each (vm, &change->vports)
				marks[change->direction][*vm][peer] |= ports;
}

static uint8_t changed_ports(int direction, int vm, int peer)
{
	uint8_t ports = 0;

	for (int port = 0; port < PORTS; port++)
		if (before.rule[direction][vm][peer][port]->action !=
		    after.rule[direction][vm][peer][port]->action)
			ports |= (uint8_t)(1U << port);
	return ports;
}

static void compare_diff(void)
{
	packet_marks *marks = arena_alloc(&arena, sizeof(*marks));
	struct policy_diff *diff;
	size_t nr_wrong = 0;

	if (!CHECK_EQ(policy_diff(before.tables, after.tables, vports, &diff), 0))
		return;
	CHECK(!diff->cut);
	list_for_each (change, &diff->changes)
		mark_change(*change, *marks);
	for (int direction = 0; direction < DFW_DIRECTIONS; direction++)
		for (int vm = 0; vm < VMS; vm++)
			for (int peer = 0; peer < ENDS; peer++)
				if ((*marks)[direction][vm][peer] !=
				    changed_ports(direction, vm, peer))
					nr_wrong++;
	CHECK_EQ(nr_wrong, 0);
	seen.changes += diff->changes.nr;
	policy_diff_free(diff);
}

static bool has_breaking_pair(int n)
{
	for (int from = 0; from < VMS; from++)
		for (int to = 0; to < VMS; to++)
			if (from != to && selects(asserted[n][0], from) &&
			    selects(asserted[n][1], to) &&
			    (!claims[n].same_app || from / 3 == to / 3) &&
			    passes(from, to, claims[n].port) == claims[n].denies)
				return true;
	return false;
}

static void compare_assertions(void)
{
	struct compile_input input = {before.policy, vports, .nr_vports = VMS};
	struct assertion_result_list results = {};
	struct policy_errors errors = {};

	CHECK_EQ(policy_prove(&(struct compile_inputs){LIST_ITEMS(&input, 1)},
			      &(struct proof_facts){}, &arena, &results, &errors),
		 0);
	CHECK_EQ(results.nr, ASSERTIONS);
	for (int i = 0; i < (int)results.nr; i++) {
		const bool is_broken = has_breaking_pair(i);

		if (is_broken)
			CHECK_EQ(results.items[i].outcome, ASSERTION_BROKEN);
		else
			CHECK_LE(results.items[i].outcome, ASSERTION_HOLDS);
		*(is_broken ? &seen.broken : &seen.holding) += 1;
	}
}

/* A rule that decides one of the twin's packets is not shadowed. */
static void compare_lint(void)
{
	const struct dfw_rule_info *const *first = &before.rule[0][0][0][0];
	bool *decides = arena_new(&arena, bool, RULES);
	struct policy_lint *lint;

	for (size_t i = 0; i < sizeof(before.rule) / sizeof(*first); i++)
		if (!(first[i]->flags & DFW_RULE_DEFAULT))
			decides[atoi(first[i]->name + strlen("default/r"))] = true;
	if (!CHECK_EQ(policy_lint(before.policy, before.tables, vports, VMS, NULL, 0, &lint), 0))
		return;
	CHECK_EQ(lint->nr_unsure, 0);
	list_for_each (finding, &lint->findings) {
		if (finding->kind != LINT_SHADOWED && finding->kind != LINT_NEVER)
			continue;
		CHECK(!decides[atoi(finding->name + strlen("default/r"))]);
		seen.shadowed++;
	}
	policy_lint_free(lint);
}

int main(int argc, char **argv)
{
	const uint64_t first = argc > 1 ? strtoull(argv[1], NULL, 0) : 1;
	const uint64_t nr = argc > 2 ? strtoull(argv[2], NULL, 0) : 8;

	TEST("the matrix, the diff, the assertions and lint agree with a look at every pair")
	{
		for (uint64_t seed = first; seed < first + nr; seed++) {
			make_estate(seed);
			compare_matrix(3);
			compare_matrix(50);
			compare_diff();
			compare_assertions();
			compare_lint();
			free_estate();
		}
		printf("# %zu open and %zu closed cells, %zu changes, %zu assertions hold and %zu "
		       "are broken, %zu rules are shadowed\n",
		       seen.open, seen.closed, seen.changes, seen.holding, seen.broken,
		       seen.shadowed);
		CHECK(seen.open && seen.closed && seen.changes && seen.holding && seen.broken &&
		      seen.shadowed);
	}
	return check_done();
}
