// SPDX-License-Identifier: GPL-2.0
/*
 * Compares the proof of assertions beside learning with a slow twin, on random policies. The twin
 * hands out the free addresses in every way, and proves each such fleet from its compiled tables,
 * with all addresses given. Usage: policy_learning [SEED [POLICIES]]
 */
#include "common/base/addr.h"
#include "common/base/hash.h"
#include "policy/analyse/prove.h"
#include "selftests/support/classifier/random.h"
#include "selftests/support/check.h"
#include "selftests/support/policy_files.h"

#define VPORTS	    3
#define LEARNERS    2 /* the first vports */
#define ASSERTIONS  24
#define PICK(words) (words)[below(ARRAY_SIZE(words))]

/* One of each class, and a second where two VMs may be in it. 10.0.2.0/24 is reserved. */
static const char *const free_addresses[] = {"10.0.0.1", "10.0.1.1", "10.0.1.2", "10.0.3.1"};

static const char *random_end(struct arena *arena)
{
	static const char *const operands[] = {
		"tag app=a", "tag app=b",   "tag app=c",   "tag app=a", "tag app=b", "any-vport",
		"10.0.0.1",  "10.0.1.0/24", "10.0.2.0/24", "mixed",	"feed"};
	const char *first = PICK(operands);

	if (one_in(8))
		return "any";
	if (one_in(8))
		return arena_printf(arena, "not %s", first);
	if (one_in(5))
		return arena_printf(arena, "%s, %s%s", first, one_in(2) ? "not " : "",
				    PICK(operands));
	return first;
}

static const char *random_rule(struct arena *arena, const char *action)
{
	static const char *const directions[] = {"", "", "", "in", "out"};
	static const char *const services[] = {"", "service tcp 80", "service tcp 22"};

	return arena_printf(arena, "%s %s from %s to %s %s\n", action, PICK(directions),
			    random_end(arena), random_end(arena), PICK(services));
}

static const char *random_policy(struct arena *arena)
{
	static const char *const verdicts[] = {"drop", "drop", "allow"};
	static const char *const actions[] = {"drop", "allow", "allow", "pass"};
	const char *text = arena_printf(arena,
					"profile learns { learn-addresses on }\ngroup feed { }\n"
					"group dfw-reserved { 10.0.2.0/24 }\n"
					"group mixed { 10.0.1.0/24, tag app=a, not tag app=b }\n"
					"default in %s\ndefault out %s\n",
					PICK(verdicts), PICK(verdicts));

	for (int tier = 0; tier < 2; tier++) {
		text = arena_printf(arena, "%stier t%d {\n", text, tier);
		for (int i = 0; i < 3; i++)
			text = arena_printf(arena, "%sr%d: %s", text, i,
					    random_rule(arena, PICK(actions)));
		text = arena_printf(arena, "%s}\n", text);
	}
	for (int i = 0; i < ASSERTIONS; i++)
		text = arena_printf(arena, "%sassert %s", text, random_rule(arena, PICK(verdicts)));
	return text;
}

/* ---- Fleets ---------------------------------------------------------------------------------- */

struct fleet {
	struct policy_vport vports[VPORTS];
	struct dfw_addr addresses[VPORTS][2 + ARRAY_SIZE(free_addresses)];
};

static void give(struct fleet *fleet, size_t vport, const char *address)
{
	CHECK_EQ(addr_parse(address, &fleet->addresses[vport][fleet->vports[vport].nr_addresses++]),
		 0);
}

/* Each vport has an address of each family that no rule names. */
static struct fleet *new_fleet(struct arena *arena)
{
	static const struct policy_tag tags[] = {{"app", "a"}, {"app", "b"}, {"app", "c"}};
	struct fleet *fleet = arena_new(arena, struct fleet, 1);

	for (size_t i = 0; i < VPORTS; i++) {
		fleet->vports[i] = (struct policy_vport){.name = tags[i].value,
							 .tags = &tags[i],
							 .nr_tags = 1,
							 .addresses = fleet->addresses[i],
							 .here = true};
		give(fleet, i, arena_printf(arena, "10.9.9.%zu", i + 1));
		give(fleet, i, arena_printf(arena, "fd09::%zu", i + 1));
	}
	return fleet;
}

/* Returns a bit for each assertion that is broken or unproven. */
static uint32_t find_failing(const struct policy *policy, const struct fleet *fleet)
{
	struct policy_member member = {policy_group(policy, "feed"), .prefix_bits = DFW_ADDR_BITS,
				       .space = DFW_SPACE_ALL};
	struct compile_input input = {policy, fleet->vports, VPORTS, &member, 1};
	const struct compile_inputs variants = {LIST_ITEMS(&input, 1)};
	_cleanup_arena_ struct arena arena = {};
	struct assertion_result_list results = {};
	struct policy_errors errors = {};
	uint32_t failing = 0;

	CHECK_EQ(addr_parse("10.0.3.1", &member.address), 0);
	CHECK_EQ(policy_prove(&variants, &(struct proof_facts){}, &arena, &results, &errors), 0);
	for (size_t i = 0; i < results.nr; i++)
		if (results.items[i].outcome != ASSERTION_HOLDS &&
		    results.items[i].outcome != ASSERTION_EMPTY)
			failing |= 1U << i;
	return failing;
}

/* The twin. It hands out `left` more addresses from `first` on; a packet has only two. */
static uint32_t find_failing_ever(const struct policy *policy, struct fleet *fleet, size_t first,
				  int left)
{
	uint32_t failing = find_failing(policy, fleet);

	for (size_t i = first; left && i < ARRAY_SIZE(free_addresses); i++) {
		for (size_t vport = 0; vport < LEARNERS; vport++) {
			give(fleet, vport, free_addresses[i]);
			failing |= find_failing_ever(policy, fleet, i + 1, left - 1);
			fleet->vports[vport].nr_addresses--;
		}
	}
	return failing;
}

/* ---- The comparison -------------------------------------------------------------------------- */

static struct {
	int holding, broken_by_learning, missed, doubted_in_vain;
} totals;

static void compare(uint64_t seed)
{
	_cleanup_arena_ struct arena arena = {};
	_cleanup_(cleanup_policy) struct policy *policy = NULL;
	struct fleet *fleet = new_fleet(&arena);
	uint32_t now, ever, beside_given, without_address;
	const char *text;

	random_state = hash_mix(seed) | 1;
	text = random_policy(&arena);
	policy = must_have(must_parse(text));
	now = find_failing(policy, fleet);
	ever = find_failing_ever(policy, fleet, 0, 2);
	for (size_t i = 0; i < LEARNERS; i++)
		fleet->vports[i].profile = "learns";
	beside_given = find_failing(policy, fleet);
	for (size_t i = 0; i < LEARNERS; i++) {
		fleet->vports[i].profile = NULL;
		fleet->vports[i].nr_addresses = 0;
		fleet->vports[i].only_learned = fleet->vports[i].learns_by_default = true;
	}
	without_address = find_failing(policy, fleet);

	totals.holding += ASSERTIONS - __builtin_popcount(ever);
	totals.broken_by_learning += __builtin_popcount(ever & ~now);
	totals.missed += __builtin_popcount(ever & ~(beside_given & without_address));
	totals.doubted_in_vain += __builtin_popcount(beside_given & ~ever);
	if (ever & ~(beside_given & without_address))
		printf("# seed %lu: twin %x, proofs %x and %x\n%s", seed, ever, beside_given,
		       without_address, text);
}

int main(int argc, char **argv)
{
	const uint64_t first = argc > 1 ? strtoull(argv[1], NULL, 0) : 1;
	const uint64_t nr = argc > 2 ? strtoull(argv[2], NULL, 0) : 6;

	TEST("no assertion holds that learning can break")
	{
		for (uint64_t seed = first; seed < first + nr; seed++)
			compare(seed);
		printf("# %d hold, %d only learning breaks, %d are doubted in vain\n",
		       totals.holding, totals.broken_by_learning, totals.doubted_in_vain);
		CHECK_EQ(totals.missed, 0);
		CHECK_GT(totals.broken_by_learning, 0);
	}
	/* Merged ends can pair a vport with itself, or give it an address as own and as foreign. */
	TEST("at least 49 in 50 of the others hold")
	{
		CHECK_GT(totals.holding, 0);
		CHECK_LE(totals.doubted_in_vain, totals.holding / 50);
	}
	return check_done();
}
