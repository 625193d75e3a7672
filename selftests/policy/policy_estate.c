// SPDX-License-Identifier: GPL-2.0
/*
 * Tests that a rule set costs what its own rules cost, in random estates: applications of all
 * sizes, large groups, `same`, and several tiers. The slow twin has a reference for each class, and
 * is compiled anew after each change. Usage: policy_estate [SEED [ESTATES]]
 */
#include <inttypes.h>
#include <netinet/in.h>

#include "common/base/addr.h"
#include "common/base/util.h"
#include "policy/analyse/lookup.h"
#include "policy/compile/row_index.h"
#include "policy/language/model.h"
#include "selftests/support/classifier/random.h"
#include "selftests/support/check.h"
#include "selftests/support/policy_files.h"

#define text(...) arena_printf(&arena, __VA_ARGS__)

#define TEAMS	     7
#define FIRST_PORT   1000
#define PORTS_OF_APP 4

enum { APP, ROLE, ENV, TEAM, QUARANTINE, TAGS };

static struct arena arena;

static struct estate {
	uint32_t nr_apps;
	size_t nr;
	struct policy_vport *vms;
	struct policy *policy;
} estate;

static struct {
	int extended, in_place, compiled_again, partitions, exceptions;
} totals;

/* ---- Estates --------------------------------------------------------------------------------- */

static struct dfw_addr v4(uint32_t first, uint32_t rest)
{
	return (struct dfw_addr){{[10] = 0xff,
				  0xff,
				  (uint8_t)first,
				  (uint8_t)(rest >> 16),
				  (uint8_t)(rest >> 8),
				  (uint8_t)rest}};
}

static uint32_t random_port(void)
{
	return FIRST_PORT + below(PORTS_OF_APP * estate.nr_apps);
}

/* The first applications are much larger than the last. */
static uint32_t random_app(void)
{
	return below(one_in(4) ? 1 + below(4) : estate.nr_apps);
}

static void tag_randomly(struct policy_vport *vm)
{
	struct policy_tag *tags = arena_new(&arena, struct policy_tag, TAGS);
	const uint32_t app = random_app();

	tags[APP] = (struct policy_tag){"app", text("a%u", app)};
	tags[ROLE] = (struct policy_tag){"role", text("r%u", below(3))};
	tags[ENV] = (struct policy_tag){"env", text("e%u", below(3))};
	tags[TEAM] = (struct policy_tag){"team", text("t%u", app % TEAMS)};
	tags[QUARANTINE] = (struct policy_tag){POLICY_QUARANTINE, "yes"};
	vm->tags = tags;
	vm->nr_tags = one_in(50) ? TAGS : QUARANTINE;
}

static void write_app(FILE *out, uint32_t n)
{
	const uint32_t low = random_port();

	fprintf(out, "a%u-users: allow in from 172.16.%u.0/%u to a%u service tcp %u\n", n,
		below(64) * 4, AMONG(22, 24, 26), n, random_port());
	fprintf(out, "a%u-own: allow from a%u to tag app=a%u and role=r1 service tcp %u-%u\n", n, n,
		n, low, low + below(6));
	fprintf(out, "a%u-calls: allow from a%u to a%u service tcp %u\n", n, n,
		below(estate.nr_apps), random_port());
	if (one_in(8))
		fprintf(out, "a%u-out: allow out from a%u to outside%u service tcp from-port %u\n",
			n, n, below(4), random_port());
	if (one_in(8))
		fprintf(out, "a%u-stage: drop from a%u to a%u service tcp %u different env\n", n, n,
			n, random_port());
}

static struct policy *random_policy(void)
{
	struct memory_stream stream;
	FILE *out = memory_stream_open(&stream);

	for (uint32_t n = 0; n < estate.nr_apps; n++)
		fprintf(out, "group a%u { tag app=a%u }\n", n, n);
	for (uint32_t n = 0; n < 4; n++)
		fprintf(out, "group outside%u { 172.16.0.0/16, 10.0.0.0/8, not a%u }\n", n, n);
	fputs("tier infra {\n"
	      "watch: allow from tag role=r2 to any-vport service tcp 1000\n"
	      "dev: drop from tag env=e0 to tag env=e1 service tcp 1001-1100\n",
	      out);
	for (uint32_t n = 0; n < TEAMS; n++)
		fprintf(out, "t%u: pass from tag team=t%u to tag team=t%u service tcp 1020-%u\n", n,
			n, n, 20 + random_port());
	fputs("high: reject in from 172.16.0.0/17 service tcp 1050-60000, icmp-echo\n"
	      "}\ntier apps {\n"
	      "peers: allow from tag role=r0 to tag role=r1 service tcp 1002-1010 same app\n"
	      "apart: drop from any-vport to tag role=r2 service tcp 1011-1030 different app\n"
	      "others: allow from tag role=r1 to any-vport service tcp 1031 same env different "
	      "app\n",
	      out);
	for (uint32_t n = 0; n < estate.nr_apps; n++)
		write_app(out, n);
	fputs("}\ndefault in drop\ndefault out drop\n", out);
	return must_parse(memory_stream_close(&stream, &arena));
}

/* One VM in `here_one_in` is on this host. */
static void make_estate(size_t nr_vms, uint32_t here_one_in)
{
	estate = (struct estate){.nr_apps = (uint32_t)nr_vms / 4, .nr = nr_vms};
	estate.vms = arena_new(&arena, struct policy_vport, nr_vms);
	for (uint32_t n = 0; n < nr_vms; n++) {
		const struct dfw_addr address = v4(10, n);

		estate.vms[n] = (struct policy_vport){
			.name = text("vm%u", n),
			.addresses = arena_copy(&arena, &address, sizeof(address)),
			.nr_addresses = 1,
			.here = n == 0 || one_in(here_one_in),
		};
		tag_randomly(&estate.vms[n]);
	}
	estate.policy = random_policy();
}

static void free_estate(void)
{
	policy_free(estate.policy);
	arena_free(&arena);
}

/* The options count only while the policy is compiled or its tables are changed. */
static struct compiled *compile(enum row_form form, bool fixed)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	struct compiled *tables;

	estate.policy->options = (struct compile_options){.fixed = fixed, .row_form = form};
	if (policy_compile(estate.policy, estate.vms, estate.nr, &tables, &errors) < 0)
		abort();
	return tables;
}

/* ---- Rows ------------------------------------------------------------------------------------ */

/* No rule set here has more than one chunk of rules. */
static struct dfw_row_chunk bits_of(const struct compiled_ruleset *ruleset, struct dfw_row_ref row)
{
	if (row_has_every_rule(&row))
		return (struct dfw_row_chunk){{UINT64_MAX, UINT64_MAX}};
	if (!dfw_row_spans(&row))
		return (struct dfw_row_chunk){};
	return ruleset->chunks[dfw_row_chunk_index(&row, 0, 0)];
}

/* Whether each class has the twin's row, by a lookup and in the listing. `in_twin` has the twin's
 * number of each class, or is NULL if they are the same. */
static bool rows_agree(const struct compiled_ruleset *ruleset, const struct compiled_ruleset *twin,
		       enum dfw_dimension dimension, uint32_t nr_classes, const uint32_t *in_twin)
{
	_cleanup_arena_ struct arena scratch = {};
	const struct row_listing listing = ruleset_list_rows(&scratch, ruleset, dimension);
	size_t next = 0;

	totals.partitions += listing.partition != NULL;
	totals.exceptions += ruleset->header.nr_buckets[dimension] && listing.exceptions.nr;
	for (uint32_t class = 0; class < nr_classes; class ++) {
		const struct dfw_row_ref row = ruleset_row_ref(ruleset, dimension, class);
		const struct dfw_row_chunk bits = bits_of(ruleset, row);
		const struct dfw_row_chunk wanted = bits_of(
			twin, ruleset_row_ref(twin, dimension, in_twin ? in_twin[class] : class));
		const struct dfw_row_ref *listed =
			&listing.part_rows[listing.partition ? listing.partition->part_of[class]
							     : 0];

		if (next < listing.exceptions.nr && listing.exceptions.items[next].class == class)
			listed = &listing.exceptions.items[next++].row;
		if (memcmp(&bits, &wanted, sizeof(bits)) != 0 ||
		    memcmp(listed, &row, sizeof(row)) != 0)
			return false;
	}
	return true;
}

static bool tables_agree(const struct compiled *tables, const struct compiled *twin)
{
	const uint32_t nr = tables->nr_address_classes;
	const uint32_t nr_classes[DFW_DIMENSIONS] = {
		nr, nr, nr, twin->nr_l4_classes, twin->nr_source_classes, 1};
	uint32_t *in_twin = arena_new(&arena, uint32_t, nr);

	/* Under `different` the twin has other sets, but it lists the same addresses. */
	if (tables->nr_exact != twin->nr_exact || tables->nr_prefixes4 != twin->nr_prefixes4)
		return false;
	for (size_t i = 0; i < twin->nr_exact; i++)
		in_twin[tables->exact[i].class] = twin->exact[i].class;
	for (size_t i = 0; i < twin->nr_prefixes4; i++)
		in_twin[tables->prefixes4[i].class] = twin->prefixes4[i].class;
	for (size_t i = 0; i < twin->nr_rulesets; i++)
		for (enum dfw_dimension dimension = 0; dimension < DFW_DIMENSIONS; dimension++)
			if (!rows_agree(&tables->rulesets[i], &twin->rulesets[i], dimension,
					nr_classes[dimension],
					dimension < DFW_DIM_L4 ? in_twin : NULL))
				return false;
	return tables->nr_rulesets == twin->nr_rulesets;
}

static bool forms_agree(void)
{
	struct compiled *twin = compile(ROWS_BY_CLASS, true);
	struct compiled *tables = compile(AMONG(ROWS_SMALLEST, ROWS_BY_PART), one_in(2));
	const bool agree = tables_agree(tables, twin);

	compiled_free(tables);
	compiled_free(twin);
	return agree;
}

/* ---- Changes --------------------------------------------------------------------------------- */

static struct policy_packet random_packet(const struct policy_vport *vm)
{
	struct policy_packet packet = {
		.local = vm->addresses[0],
		.remote = v4(172, 16 << 16 | below(1 << 16)),
		.local_is_own = !one_in(10),
		.protocol = one_in(20) ? IPPROTO_ICMP : IPPROTO_TCP,
		.icmp_type = 8,
		.source_port = (uint16_t)random_port(),
		.destination_port = (uint16_t)random_port(),
	};

	if (!one_in(3))
		packet.remote = v4(10, below((uint32_t)estate.nr));
	return packet;
}

static uint32_t rule_of(const struct compiled *tables, const struct compiled_vport *vm,
			enum dfw_direction direction, const struct policy_packet *packet)
{
	const struct compiled_ruleset *ruleset = &tables->rulesets[vm->ruleset[direction]];

	return ruleset->rules[compiled_lookup(tables, ruleset, packet)].id;
}

/* Few random packets match a narrow rule, so most get the port of one of the VM's rules. */
static bool verdicts_agree(const struct compiled *tables, const struct compiled *twin,
			   const struct compiled_vport *wanted)
{
	const struct policy_vport *vm = &estate.vms[wanted->vport];
	struct compiled_vport fit = {};

	if (compiled_fit_vports(tables, vm, 1, &fit) < 0)
		return false;
	for (int n = 0; n < 300; n++) {
		const enum dfw_direction direction = below(DFW_DIRECTIONS);
		const struct compiled_ruleset *rules = &twin->rulesets[wanted->ruleset[direction]];
		struct policy_packet packet = random_packet(vm);

		policy_rule_example(estate.policy,
				    rules->rules[below(rules->header.nr_rules + 1)].id, &packet);
		packet.destination_port += AMONG(0, 0, 1, 5);
		if (rule_of(tables, &fit, direction, &packet) !=
		    rule_of(twin, wanted, direction, &packet))
			return false;
	}
	return true;
}

static bool equals_new_compile(const struct compiled *tables)
{
	const struct compile_options options = estate.policy->options;
	struct compiled *twin = compile(ROWS_BY_CLASS, true);
	bool agree = true;

	estate.policy->options = options;
	for (size_t i = 0; i < twin->nr_vports && agree; i++)
		agree = verdicts_agree(tables, twin, &twin->vports[i]);
	compiled_free(twin);
	return agree;
}

/* Lets a VM get other tags, or come to this host. Returns as compiled_change_vports(). */
static int change_randomly(struct compiled *tables)
{
	_cleanup_(compiled_changes_free) struct compiled_changes extension = {}, changes = {};
	struct policy_vport *vm = &estate.vms[below((uint32_t)estate.nr)];
	const struct policy_vport before = *vm;
	struct policy_vport after = *vm;
	int r = 0;

	after.here |= !one_in(4);
	if (one_in(2))
		tag_randomly(&after);
	if (after.here && compiled_fit_vports(tables, &after, 1, &(struct compiled_vport){}) < 0) {
		r = compiled_extend(tables, &after, 1, estate.vms, estate.nr, &extension);
		totals.extended += r == 0;
	}
	*vm = after;
	if (r < 0)
		return r;
	return compiled_change_vports(tables, &(struct vports_change){&before, 1, vm, 1}, &changes);
}

static bool follows_changes(void)
{
	const enum row_form form = AMONG(ROWS_SMALLEST, ROWS_BY_PART);
	struct compiled *tables = compile(form, false);
	bool agree = true;

	for (int round = 1; round <= 24 && agree; round++) {
		const int r = change_randomly(tables);

		if (r == 0) {
			totals.in_place++;
			agree = round % 4 || equals_new_compile(tables);
			continue;
		}
		totals.compiled_again++;
		compiled_free(tables);
		tables = compile(form, false);
		agree = r == -ENOSPC || r == -ENOTSUP;
	}
	compiled_free(tables);
	return agree;
}

/* ---- Sizes ----------------------------------------------------------------------------------- */

/* Returns the bytes of references and partitions for each rule set, with all VMs on one host. */
static size_t bytes_of_a_ruleset(size_t nr_vms, enum row_form form)
{
	struct compiled *tables;
	size_t bytes;

	random_state = 1;
	make_estate(nr_vms, 1);
	tables = compile(form, false);
	bytes = tables->nr_class_parts * sizeof(*tables->class_parts);
	for (size_t i = 0; i < tables->nr_rulesets; i++)
		bytes += tables->rulesets[i].nr_refs * sizeof(struct dfw_row_ref);
	bytes /= tables->nr_rulesets;
	printf("# %zu VMs: %zu rule sets of %zu bytes, %zu partitions\n", nr_vms,
	       tables->nr_rulesets, bytes, tables->nr_partitions);
	compiled_free(tables);
	free_estate();
	return bytes;
}

int main(int argc, char **argv)
{
	const uint64_t first = argc > 1 ? strtoull(argv[1], NULL, 0) : 1;
	uint64_t nr = check_quickly() ? 8 : 40;

	if (argc > 1)
		nr = argc > 2 ? strtoull(argv[2], NULL, 0) : 1;
	TEST("each class has the row of the twin, and each packet its rule, also after changes")
	{
		for (uint64_t seed = first; seed < first + nr; seed++) {
			random_state = seed * 0x9e3779b97f4a7c15ULL + 1;
			make_estate(AMONG(40, 200, 600), AMONG(5, 20));
			if (!CHECK(forms_agree() && follows_changes()))
				printf("# seed %" PRIu64 "\n", seed);
			free_estate();
		}
		printf("# %d changes in place, %d with new rule sets; %d compiled again\n",
		       totals.in_place, totals.extended, totals.compiled_again);
		CHECK(nr < 8 || (totals.partitions > 0 && totals.exceptions > 0));
		CHECK(nr < 8 || totals.extended > 4 * totals.compiled_again);
	}
	TEST("5,000 VMs on a host compile, and a rule set takes less than twice that of 1,000")
	{
		const size_t small = bytes_of_a_ruleset(1000, ROWS_SMALLEST);

		CHECK(bytes_of_a_ruleset(5000, ROWS_SMALLEST) < 2 * small);
		CHECK(bytes_of_a_ruleset(1000, ROWS_BY_CLASS) > 4 * small);
	}
	return check_done();
}
