// SPDX-License-Identifier: GPL-2.0
/*
 * NSX's side of waves_random.sh. Each command but the first reads an estate from stdin.
 *
 *	nsx_side draw SEED		prints an estate
 *	nsx_side change SEED VM		prints it with other tags for that VM; fails if dfw
 *					cannot import that exactly
 *	nsx_side export MOVED DELETED	prints what NSX exports once these sets of VMs have left
 *	nsx_side machine VM		prints the name of the VM's machine
 *	nsx_side judge MOVED		prints "FROM TO PORT open|closed" for each connection that
 *					has an end at a moved VM
 */
#include "selftests/support/nsx_judge.h"

static bool has_moved(const struct judged_end *end, uint32_t moved)
{
	return end->vm != STRANGER && moved & 1u << end->vm;
}

/* Nothing filters the ends that have not moved. */
static void print_verdict(struct judge *judge, size_t from, size_t to, uint16_t port,
			  uint32_t moved)
{
	enum nsx_truth leaves = NSX_YES, arrives = NSX_YES;
	const char *verdict = "open";

	if (has_moved(&judge->ends[from], moved))
		leaves = judge_verdict(judge, from, to, port, true);
	if (has_moved(&judge->ends[to], moved))
		arrives = judge_verdict(judge, from, to, port, false);
	if (leaves == NSX_NO || arrives == NSX_NO)
		verdict = "closed";
	else if (leaves == NSX_MAYBE || arrives == NSX_MAYBE)
		return;
	printf("%s %s %u %s\n", judge->ends[from].address, judge->ends[to].address, port, verdict);
}

static void print_verdicts(struct judge *judge, uint32_t moved)
{
	for (size_t from = 0; from < judge->nr; from++)
		for (size_t to = 0; to < judge->nr; to++) {
			const struct judged_end *one = &judge->ends[from],
						*other = &judge->ends[to];

			if (one->vm == other->vm ||
			    (!has_moved(one, moved) && !has_moved(other, moved)))
				continue;
			for (size_t i = 0; i < ARRAY_SIZE(estate_ports); i++)
				print_verdict(judge, from, to, estate_ports[i], moved);
		}
}

static int print_estate(const json_t *objects)
{
	json_dumpf(objects, stdout, JSON_COMPACT);
	return estate_is_imported_exactly(objects) ? EXIT_SUCCESS : EXIT_FAILURE;
}

int main(int argc, char **argv)
{
	const uint32_t first = argc > 2 ? (uint32_t)atol(argv[2]) : 0;
	const uint32_t second = argc > 3 ? (uint32_t)atol(argv[3]) : 0;
	_cleanup_arena_ struct arena arena = {};
	_cleanup_judge_ struct judge judge = {};
	json_t *estate;

	random_state = first * 0x9e3779b97f4a7c15ULL + 1;
	if (streq(argv[1], "draw"))
		return print_estate(estate_draw_exact(&arena));
	estate = arena_take_json(&arena, must_have(json_loadf(stdin, 0, NULL)));
	if (streq(argv[1], "change"))
		return print_estate(estate_changed(&arena, estate, (int)second));
	if (streq(argv[1], "export"))
		return json_dumpf(estate_export(&arena, estate, NULL, first, second), stdout, 0);
	judge_begin(&judge, estate, 0);
	if (streq(argv[1], "machine"))
		puts(judge_machine(&judge, &arena, (int)first));
	else
		print_verdicts(&judge, first);
	return EXIT_SUCCESS;
}
