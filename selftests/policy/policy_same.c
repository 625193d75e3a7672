// SPDX-License-Identifier: GPL-2.0
/*
 * Tests `same` and `different`. The slow twin of a random policy has a rule or an assertion for
 * each pair of vports instead. Usage: policy_same [SEED [POLICIES]], or policy_same fleet
 */
#include <netinet/in.h>

#include "common/base/addr.h"
#include "common/base/hash.h"
#include "policy/analyse/diff.h"
#include "policy/analyse/lint.h"
#include "policy/analyse/lookup.h"
#include "policy/analyse/prove.h"
#include "policy/compile/evaluate.h"
#include "policy/followed.h"
#include "selftests/support/classifier/in_place.h"
#include "selftests/support/classifier/random.h"
#include "selftests/support/check.h"
#include "selftests/support/policy_files.h"

#define text(...)   arena_printf(&arena, __VA_ARGS__)
#define PICK(array) (array)[below(ARRAY_SIZE(array))]

#define VPORTS	   6
#define ASSERTIONS 6
#define ALL	   "from any-vport to any-vport "

static struct arena arena; /* also owns the policies and the tables */

static void release_policy(void *policy)
{
	policy_free(policy);
}

static void release_tables(void *tables)
{
	compiled_free(tables);
}

static struct policy *parsed(const char *source)
{
	struct policy *policy = must_have(must_parse(source));

	arena_on_free(&arena, release_policy, policy);
	return policy;
}

static struct compiled *tables_of(struct compile_input input)
{
	struct policy_errors errors = {};
	struct compiled *tables = NULL;

	CHECK_EQ(policy_compile_with(input.policy, input.vports, input.nr_vports, input.members,
				     input.nr_members, &tables, &errors),
		 0);
	arena_on_free(&arena, release_tables, must_have(tables));
	return tables;
}

static struct assertion_result_list prove(struct compile_input input, struct proof_facts facts)
{
	const struct compile_inputs variants = {LIST_ITEMS(&input, 1)};
	struct assertion_result_list results = {};
	struct policy_errors errors = {};

	CHECK_EQ(policy_prove(&variants, &facts, &arena, &results, &errors), 0);
	return results;
}

/* Makes the vport vN with an address of each family. `tags` is like "app=a env=b". */
static struct policy_vport new_vport(size_t n, const char *tags)
{
	struct dfw_addr *addresses = arena_new(&arena, struct dfw_addr, 2);
	LIST_OF(struct policy_tag) list = {};

	for (char *tag = strtok(text("%s", tags), " "); tag; tag = strtok(NULL, " ")) {
		const char *key = strsep(&tag, "=");

		*list_push(&arena, &list) = (struct policy_tag){key, tag};
	}
	addr_parse(text("10.0.%zu.%zu", n / 200, n % 200 + 1), &addresses[0]);
	addr_parse(text("fd00::%zx", n + 1), &addresses[1]);
	return (struct policy_vport){text("v%zu", n), list.items, list.nr,
				     addresses,	      2,	  .here = true};
}

static void let_learn(struct policy_vport *vport)
{
	vport->only_learned = vport->learns_by_default = true;
	vport->nr_learned = vport->nr_addresses;
}

static bool is_only_member(const void *data, const struct group *group,
			   const struct dfw_addr *address)
{
	const struct policy_member *member = data;

	return member && member->group == group &&
	       memcmp(&member->address, address, sizeof(*address)) == 0;
}

/* Whether vport 0 takes HTTP from the peer. The tables and the evaluator must agree. */
static bool admits(struct compile_input input, const struct compiled *tables, size_t peer)
{
	const struct connection_end from = {input.vports[peer].addresses, &input.vports[peer], 999};
	const struct connection_end to = {input.vports->addresses, input.vports, 80};
	const struct policy_packet packet = {*to.address, *from.address, true,
					     IPPROTO_TCP, 999,		 .destination_port = 80};
	const struct compiled_ruleset *ruleset = &tables->rulesets[tables->vports->ruleset[DFW_IN]];
	struct evaluator evaluator = {input.policy, is_only_member, .data = input.members};
	const bool allowed = ruleset->rules[compiled_lookup(tables, ruleset, &packet)].action ==
			     DFW_ACTION_ALLOW;

	CHECK_EQ(evaluate_packet(&evaluator, DFW_IN, &from, &to).allowed, allowed);
	return allowed;
}

/* ---- The twin -------------------------------------------------------------------------------- */

static const char *const keys[] = {"app", "env"};

static const struct end {
	const char *text;
	const char *roles;    /* those that it selects */
	const char *excluded; /* what the twin must exclude, since vports may share addresses */
} ends[] = {
	{"any-vport", "wd", ""},      {"any-vport", "wd", ""},
	{"tag role=w", "w", ""},      {"db", "d", ""},
	{"db, tag role=w", "wd", ""}, {"any-vport, not db", "w", ", not db"},
	{"rest", "w", ", not db"},
};

static const struct clause {
	const char *text;
	const char *keys; /* for each key: '=' if it is after `same`, '!' if after `different` */
} clauses[] = {
	{"same app", "=-"},	      {"same env, app", "=="},		{"different env", "-!"},
	{"different app, env", "!!"}, {"same env different app", "!="}, {"", "--"},
};

struct statement {
	const char *action, *rest;
	struct end from, to;
	struct clause clause;
};

struct world {
	struct policy_vport vports[VPORTS];
	const char *head;
	struct statement rules[2][2], assertions[ASSERTIONS];
	size_t first_twin[ASSERTIONS + 1]; /* the index of each assertion's first twin */
};

static const char *value_of(const struct policy_vport *vport, const char *key)
{
	return string_or(tags_get(vport->tags, vport->nr_tags, key), "");
}

static bool means_pair(const struct statement *one, const struct policy_vport *from,
		       const struct policy_vport *to)
{
	bool same = true, different = !strchr(one->clause.keys, '!');

	if (!strstr(one->from.roles, value_of(from, "role")) ||
	    !strstr(one->to.roles, value_of(to, "role")))
		return false;
	for (size_t i = 0; i < ARRAY_SIZE(keys); i++) {
		const char *a = value_of(from, keys[i]), *b = value_of(to, keys[i]);

		if (one->clause.keys[i] != '-' && (!*a || !*b))
			return streq(one->action, "drop") || streq(one->action, "reject");
		if (one->clause.keys[i] == '=' && !strpbrk(a, b))
			same = false;
		if (one->clause.keys[i] == '!' && !strpbrk(a, b))
			different = true;
	}
	return same && different;
}

/* Writes a rule, or without a name an assertion. Returns the number of lines. */
static size_t write_statement(FILE *out, const struct world *world, const char *name,
			      const struct statement *one, bool is_twin)
{
	size_t nr = 0;

	if (!is_twin) {
		fprintf(out, "%s %s from %s to %s %s %s\n", name ? text("%s:", name) : "assert",
			one->action, one->from.text, one->to.text, one->clause.text, one->rest);
		return 1;
	}
	for (size_t from = 0; from < VPORTS; from++) {
		for (size_t to = 0; to < VPORTS; to++) {
			if (!means_pair(one, &world->vports[from], &world->vports[to]))
				continue;
			fprintf(out, "%s %s from vport v%zu%s to vport v%zu%s %s\n",
				name ? text("%s%zu:", name, nr) : "assert", one->action, from,
				one->from.excluded, to, one->to.excluded, one->rest);
			nr++;
		}
	}
	return nr;
}

static struct compile_input input_of(struct world *world, bool is_twin)
{
	struct memory_stream stream;
	FILE *out = memory_stream_open(&stream);

	fputs(world->head, out);
	for (size_t tier = 0; tier < ARRAY_SIZE(world->rules); tier++) {
		fprintf(out, "tier t%zu {\n", tier);
		write_statement(out, world, "a", &world->rules[tier][0], is_twin);
		write_statement(out, world, "b", &world->rules[tier][1], is_twin);
		fputs("}\n", out);
	}
	for (size_t i = 0; i < ASSERTIONS; i++)
		world->first_twin[i + 1] =
			world->first_twin[i] +
			write_statement(out, world, NULL, &world->assertions[i], is_twin);
	return (struct compile_input){parsed(memory_stream_close(&stream, &arena)), world->vports,
				      .nr_vports = VPORTS};
}

/* ---- Random policies ------------------------------------------------------------------------- */

static struct policy_vport random_vport(size_t n)
{
	static const char *const apps[] = {"app=a", "app=a",   "app=b", "app=b",
					   "app=c", "app=a;b", ""};
	static const char *const envs[] = {"env=p", "env=p", "env=p", "env=q", "env=q", "env="};

	return new_vport(n, text("%s %s role=%s", PICK(apps), PICK(envs), one_in(2) ? "w" : "d"));
}

static struct statement random_statement(const char *action)
{
	static const char *const rests[] = {"",		  "", "", "in", "out", "service tcp 80",
					    "service ssh"};

	return (struct statement){action, PICK(rests), PICK(ends), PICK(ends), PICK(clauses)};
}

static struct world random_world(void)
{
	static const char *const actions[] = {"allow", "allow", "allow", "drop", "reject", "pass"};
	static const char *const verdicts[] = {"drop", "drop", "allow"};
	struct world world = {
		.head = text("group db { tag role=d }\ngroup rest { tag role, not db }\n"
			     "default in %s\ndefault out %s\n",
			     PICK(verdicts), PICK(verdicts))};

	for (size_t i = 0; i < VPORTS; i++)
		world.vports[i] = random_vport(i);
	for (size_t i = 0; i < 4; i++)
		world.rules[i / 2][i % 2] = random_statement(PICK(actions));
	for (size_t i = 0; i < ASSERTIONS; i++)
		world.assertions[i] = random_statement(PICK(verdicts));
	return world;
}

/* The last two vports share a prefix, which has the addresses of the first three. */
static void share_prefix(struct world *world)
{
	static struct policy_prefix prefix = {.bits = DFW_V4_PREFIX_BITS + 30};

	addr_parse("10.0.0.0", &prefix.address);
	for (size_t i = VPORTS - 2; i < VPORTS; i++) {
		world->vports[i].prefixes = &prefix;
		world->vports[i].nr_prefixes = 1;
	}
}

static struct {
	int in_place, compiled_again, doubted_in_vain;
	int outcomes[ASSERTION_BROKEN + 1];
} totals;

static void compare_tables(struct world *world, const struct compiled *tables)
{
	struct policy_diff *diff;

	CHECK_EQ(policy_diff(tables, tables_of(input_of(world, true)), world->vports, &diff), 0);
	CHECK_EQ(diff->changes.nr, 0);
	CHECK(!diff->cut);
	policy_diff_free(diff);
}

/* Gives a vport other tags. Returns whether the tables could follow in place. */
static bool retag(struct world *world, struct compiled *tables, size_t n)
{
	const struct policy_vport before = world->vports[n], tagged = random_vport(n);
	struct policy_vport *after = &world->vports[n], present[VPORTS];
	struct compiled_changes changes = {};
	int r = 0;

	memcpy(present, world->vports, sizeof(present));
	after->tags = tagged.tags;
	after->nr_tags = tagged.nr_tags;
	if (after->here)
		r = compiled_fit_vports(tables, after, 1, &tables->vports[n]);
	if (r == -ENOENT) {
		r = compiled_extend(tables, after, 1, present, VPORTS, &changes);
		compiled_changes_free(&changes);
		if (r == 0)
			r = compiled_fit_vports(tables, after, 1, &tables->vports[n]);
	}
	if (r == 0)
		r = compiled_change_vports(tables, &(struct vports_change){&before, 1, after, 1},
					   &changes);
	compiled_changes_free(&changes);
	return r == 0;
}

static void check_rules(void)
{
	struct world world = random_world();
	const struct compile_input input = input_of(&world, false);
	struct compiled *tables;

	/* Then even these few vports exclude their own values from a union. */
	if (one_in(2))
		policy_use_parts((struct policy *)input.policy);
	tables = tables_of(input);
	for (size_t peer = 1; peer < VPORTS; peer++)
		admits(input, tables, peer);
	if (one_in(3))
		share_prefix(&world);
	for (size_t i = 1 + below(VPORTS); i < VPORTS; i++)
		world.vports[i].here = false;
	tables = tables_of(input);
	compare_tables(&world, tables);
	for (int round = 0; round < 4; round++) {
		if (retag(&world, tables, below(VPORTS))) {
			totals.in_place++;
			compare_tables(&world, tables);
		} else {
			totals.compiled_again++;
			tables = tables_of(input);
		}
	}
}

static void compare_proofs(struct world *world, bool learns)
{
	const struct assertion_result_list own =
		prove(input_of(world, false), (struct proof_facts){});
	const struct assertion_result_list twins =
		prove(input_of(world, true), (struct proof_facts){});

	for (size_t i = 0; i < ASSERTIONS; i++) {
		const enum assertion_outcome outcome = own.items[i].outcome;
		enum assertion_outcome worst = ASSERTION_EMPTY;

		for (size_t k = world->first_twin[i]; k < world->first_twin[i + 1]; k++)
			worst = MAX(worst, twins.items[k].outcome);
		totals.outcomes[worst]++;
		if (learns && outcome > worst && outcome == ASSERTION_UNPROVEN)
			totals.doubted_in_vain++;
		else if (learns &&
			 worst == ASSERTION_EMPTY) /* a class may pair a vport with itself */
			CHECK_LE(outcome, ASSERTION_HOLDS);
		else
			CHECK_EQ(outcome, worst);
	}
}

static void check_assertions(void)
{
	struct world world = random_world();

	if (one_in(4))
		share_prefix(&world);
	compare_proofs(&world, false);
	for (size_t i = 0; i < VPORTS; i++) {
		if (one_in(5) || world.vports[i].nr_prefixes)
			continue;
		world.vports[i].nr_addresses = 0;
		let_learn(&world.vports[i]);
	}
	compare_proofs(&world, true);
}

static void for_seeds(uint64_t first, uint64_t nr, void (*check)(void))
{
	for (uint64_t seed = first; seed < first + nr; seed++) {
		random_state = hash_mix(seed) | 1;
		check();
		arena_free(&arena);
	}
}

/* ---- Single cases ---------------------------------------------------------------------------- */

static bool is_refused(const char *source, const char *wanted)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_policy_ struct policy *policy = NULL;

	return parse_text(source, &policy, &errors) < 0 && strstr(errors.list[0].text, wanted);
}

/* Whether the policy has these words after a way through both of its forms. */
static bool is_written(const char *source, const char *wanted)
{
	_cleanup_free_ char *json = NULL, *written = NULL;

	CHECK_EQ(policy_to_json(parsed(source), &json), 0);
	CHECK_EQ(policy_to_text(parsed(json), &written), 0);
	return parsed(written) && strstr(written, wanted);
}

static void test_language(void)
{
	TEST("both forms keep the clauses")
	{
		CHECK(is_written("allow different c same a,\n b " ALL,
				 ALL "same a, b different c\n"));
		CHECK(is_written("assert drop " ALL "service icmp different a",
				 "different a service icmp"));
		CHECK(is_written("allow " ALL "same tier, \"k8s:x\", vlan",
				 "\"tier\", \"k8s:x\", vlan"));
		CHECK(is_written("allow " ALL "same network different same",
				 "\"network\" different same"));
	}
	TEST("`same` and `different` remain names")
	{
		CHECK(is_written(
			"group same { tag same, tag different=same }\nservice same { tcp 1 }\n"
			"tier same { same: allow from same, network same to tag not different "
			"service same applied-to vport same mirror same }",
			"from same, network same to tag not different service same"));
	}
	TEST("both ends must select only vports")
	{
		CHECK(is_refused("allow to any-vport same a", "'from' must select only vports"));
		CHECK(is_refused("allow from tag a to any same a", "'to' must select only"));
		CHECK(is_refused("drop from tag a to not tag b different a",
				 "'to' must select only"));
		CHECK(is_refused("assert drop from tag a, ::1 to tag a same a",
				 "must select only"));
		CHECK(is_refused("group g { tag a, ::1 }\nallow from g to g same a",
				 "must select only"));
		CHECK(is_refused("group g { }\nallow from g to g same a", "must select only"));
	}
	TEST("wrong keys are refused")
	{
		CHECK(is_refused("allow " ALL "same", "expected a name"));
		CHECK(is_refused("allow " ALL "same a=b", "without values"));
		CHECK(is_refused("allow " ALL "same a different a", "compared twice"));
		CHECK(is_refused("allow " ALL "same a same b", "appears twice"));
		CHECK(is_refused("allow " ALL "same a, b, c, d, e, f, g, h, i", "at most 8"));
	}
}

/* Returns which of five peers vport 0 admits: an equal one, another application, an equal one of
 * another tenant, an ambiguous one, and an equal one whose address has joined the group g. */
static const char *admitted(const char *rules)
{
	struct policy_vport vports[] = {new_vport(0, "app=a t=1"), new_vport(1, "app=a t=1"),
					new_vport(2, "app=b t=1"), new_vport(3, "app=a t=2"),
					new_vport(4, "app=a t=1"), new_vport(5, "app=a")};
	const struct policy *policy = parsed(text("group g { tag t }\n%s", rules));
	const struct policy_member member = {policy_group(policy, "g"), *vports[5].addresses,
					     DFW_ADDR_BITS, DFW_SPACE_ALL};
	const struct compile_input input = {policy, vports, ARRAY_SIZE(vports), &member, 1};
	char *marks = text("-----");

	vports[4].ambiguous = true;
	for (size_t peer = 1; peer < ARRAY_SIZE(vports); peer++)
		if (admits(input, tables_of(input), peer))
			marks[peer - 1] = '+';
	return marks;
}

static size_t count_findings(const char *source, const struct policy_vport *vports,
			     enum lint_kind kind)
{
	const struct compile_input input = {parsed(source), vports, .nr_vports = 2};
	struct policy_lint *lint;
	size_t nr = 0;

	CHECK_EQ(policy_lint(input.policy, tables_of(input), vports, 2, NULL, 0, &lint), 0);
	list_for_each (finding, &lint->findings)
		if (finding->kind == kind)
			nr++;
	policy_lint_free(lint);
	return nr;
}

static void test_doubts(void)
{
	struct policy_vport pods[] = {
		new_vport(0, FOLLOW_TAG "=kubernetes pod:app=a k8s:namespace=n app=a env=p"),
		new_vport(1, FOLLOW_TAG "=kubernetes pod:app=a k8s:namespace=n app=b env=p")};
	const struct compile_input input = {
		parsed("assert drop " ALL "different app\nassert drop " ALL "same app"), pods,
		.nr_vports = 2};

	TEST("an ambiguous address, or one that has joined a group, has no values")
	{
		CHECK_TEXT(admitted("allow from g to g same app"), "+-+--");
		CHECK_TEXT(admitted("default allow\ndrop from g to g different app"), "+-+--");
	}
	TEST("a delegated tier cannot probe the tags of other vports")
	{
		CHECK_TEXT(admitted("tier t applied-to tag t=1 { allow " ALL "same app }"),
			   "+-+-+");
		CHECK_TEXT(
			admitted("tier t delegated applied-to tag t=1 { allow " ALL "same app }"),
			"+----");
		CHECK_TEXT(admitted("default allow\ntier t delegated applied-to tag t=1 { drop " ALL
				    "different app }"),
			   "+----");
	}
	TEST("lint warns of a tag that a tenant controls")
	{
		CHECK_EQ(count_findings("allow " ALL "same \"pod:app\"", pods, LINT_TENANT), 1);
		CHECK_EQ(count_findings("allow " ALL "same \"k8s:namespace\"", pods, LINT_TENANT),
			 0);
	}
	TEST("lint finds that a wider ring shadows a narrower one")
	{
		CHECK_EQ(count_findings("allow " ALL "same env\nallow " ALL "same app", pods,
					LINT_SHADOWED),
			 1);
		CHECK_EQ(count_findings("allow " ALL "same app\nallow " ALL "same env", pods,
					LINT_SHADOWED),
			 0);
	}
	TEST("a kept flow is a doubt only between vports that the assertion pairs")
	{
		const struct policy_vport three[] = {pods[0], pods[1], new_vport(2, "app=a")};
		struct kept_flow flow = {"v0",	      true, *pods[0].addresses, *pods[1].addresses,
					 IPPROTO_TCP, 80};
		const struct assertion_result_list results =
			prove((struct compile_input){input.policy, three, .nr_vports = 3},
			      (struct proof_facts){.kept = {.items = &flow, .nr = 1}});

		CHECK_EQ(results.items[0].outcome, ASSERTION_UNPROVEN);
		CHECK_EQ(results.items[1].outcome, ASSERTION_HOLDS);
	}
	TEST("so is a border between networks, also for lint")
	{
		pods[1].networks = &(struct policy_network){.name = "local/b"};
		pods[1].spaces = &(uint64_t){77};
		pods[1].nr_networks = pods[1].nr_spaces = 1;
		CHECK_EQ(prove(input, (struct proof_facts){}).items[0].outcome, ASSERTION_UNPROVEN);
		CHECK_EQ(prove(input, (struct proof_facts){}).items[1].outcome, ASSERTION_EMPTY);
		CHECK_EQ(count_findings("allow " ALL "same env", pods, LINT_NAT), 1);
		CHECK_EQ(count_findings("allow " ALL "same app", pods, LINT_NAT), 0);
	}
}

/* ---- A fleet --------------------------------------------------------------------------------- */

#define FLEET	     10000
#define APPLICATIONS 1000
#define RING	     "ring: allow " ALL "same app, env\n"

static double processor_ms(void)
{
	return (double)clock() * 1000 / CLOCKS_PER_SEC;
}

/* Parses and compiles, and lowers *best_ms to the time taken. Returns the size of the tables. */
static size_t time_compile(const char *source, const struct policy_vport *vports, double *best_ms)
{
	const double start = processor_ms();
	_cleanup_policy_ struct policy *policy = must_parse(source);
	struct policy_errors errors = {};
	struct compiled *tables;
	size_t size;

	CHECK_EQ(policy_compile(policy, vports, FLEET, &tables, &errors), 0);
	*best_ms = MIN(*best_ms, processor_ms() - start);
	size = tables->nr_exact;
	for (size_t i = 0; i < tables->nr_rulesets; i++)
		size += tables->rulesets[i].nr_refs + tables->rulesets[i].nr_chunks;
	compiled_free(tables);
	return size;
}

static void compare_costs(struct policy_vport *vports, size_t nr_here)
{
	double own_ms = 1e9, twin_ms = 1e9;
	struct memory_stream stream;
	FILE *out = memory_stream_open(&stream);
	const char *twin;

	for (size_t i = 0; i < APPLICATIONS; i++) {
		const char *end = text("tag app=a%zu and env=e%zu", i, i % 3);

		fprintf(out, "r%zu: allow from %s to %s\n", i, end, end);
	}
	twin = memory_stream_close(&stream, &arena);
	for (size_t i = 0; i < FLEET; i++)
		vports[i].here = i < nr_here;
	for (int round = 0; round < 9; round++)
		CHECK_LE(time_compile(RING, vports, &own_ms), time_compile(twin, vports, &twin_ms));
	printf("# %zu vports here: %.1f ms, written out %.1f ms\n", nr_here, own_ms, twin_ms);
}

static void test_fleet(void)
{
	struct policy_vport *vports = arena_new(&arena, struct policy_vport, FLEET);

	for (size_t i = 0; i < FLEET; i++) {
		const size_t app = i % APPLICATIONS;

		vports[i] = new_vport(i, text("app=a%zu env=e%zu role=r%zu", app, app % 3, i % 3));
		let_learn(&vports[i]);
	}
	TEST("the tables of 1,000 applications are no larger than with a rule for each")
	{
		compare_costs(vports, 100);
		compare_costs(vports, FLEET);
	}
	TEST("assertions about them hold while all vports learn")
	{
		const struct policy *policy = parsed(
			"default out allow\n" RING
			"sql: allow from tag role=r0 to tag role=r1 same app service postgres\n"
			"assert drop " ALL "different env\nassert drop " ALL "different app\n"
			"assert allow " ALL "same app");
		const double start = processor_ms();
		const struct assertion_result_list results =
			prove((struct compile_input){policy, vports, .nr_vports = FLEET},
			      (struct proof_facts){});

		printf("# %.0f ms\n", processor_ms() - start);
		list_for_each (result, &results)
			CHECK_EQ(result->outcome, ASSERTION_HOLDS);
	}
	arena_free(&arena);
}

int main(int argc, char **argv)
{
	const uint64_t first = argc > 1 ? strtoull(argv[1], NULL, 0) : 1;
	const uint64_t nr = argc > 2 ? strtoull(argv[2], NULL, 0) : 25;

	if (argc > 1 && streq(argv[1], "fleet")) {
		test_fleet();
		return check_done();
	}
	test_language();
	test_doubts();
	TEST("random rules decide each packet as the written-out ones, also after a change of tags")
	{
		for_seeds(first, nr, check_rules);
		CHECK_GT(totals.in_place, 0);
		CHECK_GT(totals.compiled_again, 0);
	}
	TEST("random assertions have the outcome of the written-out ones, also beside learning")
	{
		for_seeds(first, nr, check_assertions);
		printf("# %d hold, %d are unproven, %d are broken, %d are doubted in vain\n",
		       totals.outcomes[ASSERTION_HOLDS], totals.outcomes[ASSERTION_UNPROVEN],
		       totals.outcomes[ASSERTION_BROKEN], totals.doubted_in_vain);
		CHECK_GT(totals.outcomes[ASSERTION_UNPROVEN], 0);
		CHECK_GT(totals.outcomes[ASSERTION_BROKEN], 0);
		CHECK_LT(totals.doubted_in_vain, totals.outcomes[ASSERTION_HOLDS] / 10);
	}
	arena_free(&arena);
	return check_done();
}
