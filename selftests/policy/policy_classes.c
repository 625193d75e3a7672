// SPDX-License-Identifier: GPL-2.0
/* The classes of addresses and ports stay small and distinct, whoever writes the rules. */
#include "selftests/support/check.h"
#include "policy/compile/compile.h"
#include "selftests/support/policy_files.h"
#include "common/base/util.h"

#define HASH_BITS 128
#define SETS	  (HASH_BITS + 1)

/* Compiles `nr` rules that `write_rule` prints. Returns how many set numbers the classes store. */
static size_t stored_sets(void (*write_rule)(FILE *out, unsigned int n, unsigned int nr),
			  unsigned int nr)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_policy_ struct policy *policy = NULL;
	_cleanup_free_ char *text = NULL;
	const struct policy_vport vport = {.name = "vm", .here = true};
	struct compiled *compiled = NULL;
	size_t bytes, stored = 0;
	FILE *out = open_memstream(&text, &bytes);

	for (unsigned int n = 0; n < nr; n++)
		write_rule(out, n, nr);
	fclose(out);
	if (!CHECK(parse_files((struct policy_file[]){{"a.dfw", text, 0}, {0}}, &policy, &errors) ==
		   0) ||
	    !CHECK(policy_compile(policy, &vport, 1, &compiled, &errors) == 0))
		return 0;
	CHECK(compiled->compiler->addresses.classes.nr >= nr);
	list_for_each (class, &compiled->compiler->addresses.classes)
		stored += (*class)->nr_gained + (*class)->nr_lost;
	compiled_free(compiled);
	return stored;
}

static void write_range(FILE *out, unsigned int n, unsigned int nr)
{
	fprintf(out, "r%u: drop in from 2001:db8::%x-2001:db8::%x\n", n, 2 * n, 2 * (n + nr));
}

static void write_exception(FILE *out, unsigned int n, unsigned int nr)
{
	(void)nr;
	fprintf(out, "group g%u { ::/0, not 2001:db8::%x }; r%u: drop in from g%u\n", n, n, n, n);
}

/* Some sets, and the hash of their combination. */
struct subset {
	struct combination hash;
	bool has[SETS];
};

static bool hash_bit(const struct subset *subset, size_t bit)
{
	return subset->hash.halves[bit / 64] >> bit % 64 & 1;
}

/* Finds sets whose combination hashes like the empty one, by Gaussian elimination. */
static struct subset find_collision(const struct combination_key *key)
{
	static struct subset basis[HASH_BITS];

	for (uint32_t set = 0;; set++) {
		struct subset subset = {};
		size_t bit;

		subset.has[set] = true;
		combination_toggle(&subset.hash, key, set);
		for (bit = 0; bit < HASH_BITS; bit++) {
			if (!hash_bit(&subset, bit))
				continue;
			if (!hash_bit(&basis[bit], bit))
				break;
			subset.hash.halves[0] ^= basis[bit].hash.halves[0];
			subset.hash.halves[1] ^= basis[bit].hash.halves[1];
			for (size_t i = 0; i < SETS; i++)
				subset.has[i] ^= basis[bit].has[i];
		}
		if (bit == HASH_BITS)
			return subset;
		basis[bit] = subset;
	}
}

int main(void)
{
	TEST("four times the overlapping ranges take less than six times the memory")
	{
		CHECK(stored_sets(write_range, 800) < 6 * stored_sets(write_range, 200));
	}
	TEST("so do four times the groups with an exception")
	{
		CHECK(stored_sets(write_exception, 800) < 6 * stored_sets(write_exception, 200));
	}
	TEST("no choice of rules gives a port that they name the class of the unnamed ports")
	{
		const struct combination_key guess = combination_key_new();
		const struct subset chosen = find_collision(&guess);
		_cleanup_arena_ struct arena arena = {};
		struct range_list ranges[SETS] = {};
		struct dfw_l4_block table = {};
		struct value_classes classes;

		/* Each chosen set has the one value 0. */
		for (size_t i = 0; i < SETS; i++)
			if (chosen.has[i])
				list_push(&arena, &ranges[i])->high = 0;
		value_classes_build(&arena, &(struct value_sets){LIST_ITEMS(ranges, SETS)}, &table,
				    &classes);
		CHECK(table.classes[0] != 0 && table.classes[1] == 0);
	}
	return check_done();
}
