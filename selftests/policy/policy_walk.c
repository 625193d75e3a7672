// SPDX-License-Identifier: GPL-2.0
/*
 * A random walk through all of policy/analyse/. It draws policies from the whole language, and
 * fleets with each kind of vport, and takes every word of lint, diff, proofs and matrix.
 *
 * Usage: policy_walk [FIRST..LAST [-v]]
 */
#include "common/base/addr.h"
#include "common/base/json.h"
#include "libdfw/model/policy/zones.h"
#include "libdfw/model/vports/networks.h"
#include "policy/analyse/diff.h"
#include "policy/analyse/lint.h"
#include "policy/analyse/matrix.h"
#include "policy/followed.h"
#include "selftests/support/policy_files.h"
#include "selftests/support/walks.h"

#define MAX_VPORTS 5
#define NOW	   1800000000

static struct arena arena;

static const char *draw(const char *pattern)
{
	return walk_expand(&arena, pattern);
}

/* ---- Fleets ---------------------------------------------------------------------------------- */

static struct policy_vport vports[MAX_VPORTS];
static uint32_t nr_vports;

static struct dfw_addr address_of(const char *text)
{
	struct dfw_addr address = {};

	CHECK_EQ(addr_parse(text, &address), 0);
	return address;
}

static void draw_addresses(struct policy_vport *vport, uint32_t number)
{
	static const char *const networks[] = {"10.0.0.", "fd00::", "10.0.1.", "fe80::"};
	struct dfw_addr *addresses = arena_new(&arena, struct dfw_addr, ARRAY_SIZE(networks));
	struct policy_prefix *prefix = arena_new(&arena, struct policy_prefix, 1);

	for (size_t i = 0; i < ARRAY_SIZE(networks); i++)
		if (one_in(4) == (i > 0))
			addresses[vport->nr_addresses++] =
				address_of(arena_printf(&arena, "%s%u", networks[i], number));
	vport->addresses = addresses;
	if (one_in(5))
		vport->nr_learned = below((uint32_t)vport->nr_addresses + 1);
	prefix->address = address_of(draw("<10.0.0.0|10.0.2.0|fd00::|fe80::>"));
	prefix->bits = AMONG(120, 126, 128);
	vport->prefixes = prefix;
	vport->nr_prefixes = one_in(5);
	vport->only_learned = vport->nr_learned == vport->nr_addresses && !vport->nr_prefixes;
	vport->learns_by_default = vport->only_learned && one_in(2);
	vport->ambiguous = one_in(30);
	vport->lost_addresses = vport->nr_addresses && one_in(30);
}

static void draw_networks(struct policy_vport *vport)
{
	struct policy_network *networks = arena_new(&arena, struct policy_network, 2);
	uint64_t *spaces = arena_new(&arena, uint64_t, 2);

	strcpy(networks[0].name, draw("<lan|red/lan|local/lan>"));
	networks[1] = (struct policy_network){10, "blue/lan"};
	for (size_t i = 0; i < 2; i++)
		spaces[i] = network_space(networks[i].name, draw("h<1|2>"));
	vport->networks = networks;
	vport->spaces = spaces;
	vport->nr_networks = vport->nr_spaces = AMONG(1, 1, 2);
}

static void draw_fleet(void)
{
	const char *platform = draw("<|||proxmox|proxmox|incus|kubernetes|docker>");
	const bool has_networks = one_in(4), has_profiles = one_in(2);

	nr_vports = 2 + below(MAX_VPORTS - 1);
	for (uint32_t i = 0; i < nr_vports; i++) {
		LIST_OF(struct policy_tag) tags = {};

		if (!one_in(5))
			*list_push(&arena, &tags) = (struct policy_tag){"app", draw("<web|db>")};
		if (streq(platform, "incus") || streq(platform, "docker"))
			*list_push(&arena, &tags) = (struct policy_tag){CONTAINER_TAG "name", "c"};
		if (*platform)
			*list_push(&arena, &tags) = (struct policy_tag){FOLLOW_TAG, platform};
		if (!one_in(4))
			*list_push(&arena, &tags) = (struct policy_tag){"env", draw("<a|b|c>")};
		vports[i] = (struct policy_vport){.name = arena_printf(&arena, "vm%u", i + 1),
						  .tags = tags.items,
						  .nr_tags = tags.nr,
						  .here = true};
		if (has_profiles && one_in(2))
			vports[i].profile = "other";
		draw_addresses(&vports[i], i + 1);
		if (has_networks && !one_in(3))
			draw_networks(&vports[i]);
	}
}

static struct proof_facts draw_facts(void)
{
	struct proof_facts facts = {.is_offline = one_in(3)};

	if (one_in(10))
		*list_push(&arena, &facts.unlisted) = "vm1";
	if (one_in(8))
		*list_push(&arena, &facts.modes) =
			(typeof(*facts.modes.items)){"vm2", draw("<monitor|enforce>")};
	while (one_in(4)) {
		struct kept_flow *flow = list_push(&arena, &facts.kept);

		*flow = (struct kept_flow){.vport = "vm1", .local = address_of("10.0.0.1")};
		flow->inbound = one_in(2);
		flow->remote = address_of(draw("<10.0.0.2|10.9.9.9|8.8.8.8>"));
		flow->protocol = AMONG(1, 6, 6, 17, 47, 58, 132);
		flow->port = AMONG(22, 53, 80);
	}
	return facts;
}

/* ---- Policies -------------------------------------------------------------------------------- */

#define VPORTS \
	"<tag app=<web|db>|tag app=<web|db>|vport vm<1|2>|vport \"vm*\"|tag app and not env=a>"
#define PREFIX                                                                                   \
	"<10.0.0.<1|2|0/30|0/24|0/8>|10.0.0.2-10.0.0.9|8.8.8.<8|0/24>|0.0.0.0/0|::/0|fd00::<1|/" \
	"64>|"                                                                                   \
	"224.0.0.<251|0/4>>"
#define NAME	"fqdn \"<a.test|*.test|*.a.test|b*.test|b.example>\""
#define OPERAND "<" VPORTS "|" VPORTS "|" PREFIX "|<one|two|feed|internet|any-vport|network lan>>"
#define END	"<||||not |any, not >" OPERAND "<|||, <|not >" OPERAND ">"
#define SERVICE                                                                               \
	"<tcp <22|80|443|22-80|1-1023|65535>|tcp <22|80>|<tcp|udp|sctp>|udp <53|5353|53-54>|" \
	"<tcp 80|udp> from-port <7|1024-65535>|icmp<|6><| 3| 3/1| 4/255| 8>|protocol "        \
	"<gre|46|50|51|254>|"                                                                 \
	"<dns|ftp|sip>>"
#define SERVICES " <|service " SERVICE "|service " SERVICE ", " SERVICE "> "
#define TIMES                                                                        \
	"<for 30d|until \"20<20|30>-01-01 00:00\"|schedule \"<sat|mon-fri|sat, sun>" \
	"<| 02:00-04:00| 22:00-03:00>\">"
#define CONDITION \
	"<dscp <0|46|1-63>|vlan <10|10-20>|dscp 8 vlan 20|<same|different> <env|app|env, app>>"
#define ALLOWANCE                                                                             \
	"<stateless|on-change keep|max-flows 5|limit 5/second|mirror ids|inspect ips<| fail " \
	"open>>"
#define SETTINGS                    \
	"{ <||learn-addresses on,>" \
	" <||||guard-address off,> <|||guard-dns on,> <|||||||monitor on> }"

#define COMPARISON \
	"from <any-vport|" VPORTS "> to <any-vport|" VPORTS "> <same|different> <env|env|app>"
#define ACTION "<allow|allow|drop|pass> "
#define SSH    " <||service tcp 22> "

/* Rules of the whole language seldom meet, so most rules of a policy share one theme. */
static const struct theme {
	const char *rule, *assertion;
} themes[] = {
	{ACTION "<|in|out> " COMPARISON SSH, COMPARISON SSH},
	{ACTION "<|in|out> <" COMPARISON "|<from|to> " END ">", "from " VPORTS " to " VPORTS},
	{ACTION "<from|to> <|any, not ><feed|one|two>" SSH,
	 "from <vport vm1|one|8.8.8.8> to " VPORTS},
	{"<allow <|private-addresses>|drop> out to <" NAME
	 "|names|fqdn \"<a*|*b|ab*|a*b|*>.<a*|*a|a>.test\">" SSH,
	 "from " VPORTS " to <internet|10.0.0.0/8|vport vm1>"},
	{"<allow inspect ips|allow inspect ips|allow|drop> in <|from 8.8.8.8> <|to " VPORTS ">" SSH,
	 "in to " VPORTS},
	{ACTION "<in|out> " SSH TIMES " <|for <1|2|3>h>", "<in to|out from> " VPORTS SSH},
	{ACTION "<in|out> service " SERVICE " <|" CONDITION ">",
	 "<in to|out from> vport vm1 service " SERVICE},
	{"<allow|drop> <from|to> tag <app|app-web|\"pod:a\"|\"k8s:<node|class|pod>\"|\"label:a\"|"
	 "\"container:name\"|dfw-a><|=web|=yes|=\"w*\">",
	 "from " PREFIX " to " VPORTS},
	{"<allow <|private-addresses> <|server-name>|drop> out to " NAME " service tcp 443",
	 "out from " VPORTS},
	{ACTION "<in from|out to> " PREFIX "<|, not " PREFIX ">", "from " VPORTS " to " END},
};
static const struct theme *theme; /* NULL: none */

static const char *draw_ends(void)
{
	const char *from = one_in(3) ? "" : draw("from " END);
	const char *to = one_in(3) ? "" : draw("to " END);

	return arena_printf(&arena, "%s %s %s", draw("<||in|out>"), from, to);
}

static const char *draw_rule(void)
{
	const char *action = draw("<allow|allow|allow " ALLOWANCE "|drop|drop log|reject|pass>");
	const char *ends = draw_ends();

	if (theme && !one_in(4))
		return draw(theme->rule);
	if (one_in(8))
		return draw("allow out to <8.8.8.8|vport vm1> service dns");
	if (one_in(20))
		return draw("allow out to " NAME " service tcp <22|443> server-name");
	if (one_in(7))
		ends = draw("out to " NAME "<||, <" NAME "|" PREFIX ">>");
	return arena_printf(&arena, "%s %s %s", action, ends,
			    draw(SERVICES "<|||" CONDITION "> <||||" TIMES "> "
					  "<||||||||disabled|applied-to " VPORTS ">"));
}

static const char *draw_assertion(void)
{
	const char *action = draw("<allow|drop|drop>");
	const char *ends = one_in(2) ? draw_ends() : draw("from " VPORTS " to " VPORTS);

	if (theme && !one_in(4))
		return arena_printf(&arena, "assert %s %s", action, draw(theme->assertion));
	return arena_printf(&arena, "assert %s %s %s", action, ends,
			    draw(SERVICES "<|||" CONDITION ">"));
}

static const char *const outline[] = {
	"group feed { <||10.0.2.0/24> }",
	"group names { " NAME "<|, 8.8.8.8> }",
	"<|group <" PVE_REGISTERED_TAGS "|" PVE_FREE_TAGS
	"> { <tag <app|app-web|app-db|env>|8.8.8.8> }>",
	"group one { <" VPORTS "|" PREFIX "><|, <|not ><feed|" PREFIX ">> }",
	"group two { <one|" VPORTS ">, <not " VPORTS "|only tag env=a|" PREFIX "> }",
	"profile default <{}|" SETTINGS ">",
	"profile other " SETTINGS,
	"default in <drop|drop|reject|allow>",
	"default out <drop|allow>",
	"tier first {",
	"RULE",
	"RULE",
	"RULE",
	"}",
	"tier second <||applied-to " VPORTS "> {",
	"RULE",
	"RULE",
	"RULE",
	"}",
	"ASSERT",
	"ASSERT",
	"ASSERT",
	"ASSERT",
};

struct version {
	const char *lines[ARRAY_SIZE(outline)];
	struct policy *policy;
	struct compiled *compiled;
	struct policy_member member;
};

static const char *draw_line(size_t line)
{
	if (streq(outline[line], "ASSERT"))
		return draw_assertion();
	if (!streq(outline[line], "RULE"))
		return draw(outline[line]);
	if (one_in(5))
		return "";
	return arena_printf(&arena, "r%zu: %s", line, draw_rule());
}

static const char *long_tier; /* the same in both versions; mostly empty */

/* Returns a tier whose rules fill more than one chunk of a bitmap. */
static const char *draw_long_tier(void)
{
	struct memory_stream text;
	FILE *out = memory_stream_open(&text);

	fputs("tier long {\n", out);
	for (uint32_t i = DFW_CHUNK_RULES + below(100); i; i--)
		fprintf(out, "l%u: %s service tcp %u\n", i, draw("<allow|drop> in <|from 8.8.8.8>"),
			2000 + i % 70);
	fputs("}\n", out);
	return memory_stream_close(&text, &arena);
}

/* Returns false, and draws the faulty line again, if the language forbids what was drawn. */
static bool parse_version(struct version *version)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	const char *text = "";

	for (size_t i = 0; i < ARRAY_SIZE(outline); i++)
		text = arena_printf(&arena, "%s%s\n", text, version->lines[i]);
	text = arena_printf(&arena, "%s%s", text, long_tier);
	if (parse_text(text, &version->policy, &errors) == 0) {
		walk_text("policies", text);
		return true;
	}
	for (size_t i = 0; i < errors.nr; i++) {
		const size_t line = MIN((size_t)errors.list[i].line - 1, ARRAY_SIZE(outline) - 1);

		if (walks.is_verbose)
			printf("# refused: %s\n", errors.list[i].text);
		version->lines[line] = draw_line(line);
	}
	return false;
}

/* Draws a policy, or an edit of `earlier`. */
static void draw_version(struct version *version, const struct version *earlier)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};

	for (size_t i = 0; i < ARRAY_SIZE(outline); i++)
		version->lines[i] = earlier && !one_in(5) ? earlier->lines[i] : draw_line(i);
	for (int tries = 0; !parse_version(version); tries++)
		if (!CHECK_LT(tries, 100))
			exit(check_done());
	policy_set_time(version->policy, &host_zones, NOW, NOW);
	policy_select_all(version->policy);
	version->member = (struct policy_member){policy_group(version->policy, "feed"),
						 address_of(draw("<10.0.0.2|9.9.9.9|9.9.9.9>")),
						 128, DFW_SPACE_ALL};
	if (!CHECK_EQ(policy_compile_with(version->policy, vports, nr_vports, &version->member, 1,
					  &version->compiled, &errors),
		      0)) {
		policy_errors_print(&errors, stdout);
		exit(check_done());
	}
}

static void version_free(struct version *version)
{
	compiled_free(version->compiled);
	policy_free(version->policy);
}

/* ---- The analyses ---------------------------------------------------------------------------- */

static void run_lint(const struct version *version)
{
	struct policy_lint *lint = NULL;

	if (!CHECK_EQ(policy_lint(version->policy, version->compiled, vports, nr_vports,
				  &version->member, 1, &lint),
		      0))
		return;
	list_for_each (finding, &lint->findings) {
		unsigned int line = 0, column = 0;

		lint_place(finding, &line, &column);
		walk_text("lint", arena_printf(&arena, "%u:%u: %s %s: %s", line, column,
					       lint_kind_names[finding->kind], finding->name,
					       finding->text));
	}
	CHECK_EQ(lint->nr_unsure, 0);
	policy_lint_free(lint);
}

static const char *name_address(void *data, const char *address)
{
	(void)data;
	return streq(address, "10.0.0.1") ? "vm1" : NULL;
}

static const char *name_port(void *data, const char *protocol, uint32_t port)
{
	(void)data;
	return port % 2 ? NULL : protocol;
}

static void record_change(const struct diff_change *change)
{
	struct diff_words words = {.address = name_address, .port = name_port};
	_cleanup_free_ char *text = NULL;
	size_t bytes;
	FILE *out = must_have(open_memstream(&text, &bytes));

	CHECK_GT(change->vports.nr, 0);
	list_for_each (vport, &change->vports)
		fprintf(out, "%s ", vports[*vport].name);
	fprintf(out, "in %" PRIx64 ", %s to %s: ", change->space, change->before->name,
		change->after->name);
	diff_change_write(change, NULL, out);
	for (words.max = 1; words.max <= 3; words.max += 2) {
		fputs("; in short: ", out);
		diff_change_write(change, &words, out);
	}
	fclose(out);
	walk_text("diff", text);
}

/* Returns a bit for each vport and direction whose verdicts change. */
static uint32_t run_diff(const struct version *before, const struct version *after)
{
	struct policy_diff *diff = NULL;
	uint32_t changed = 0;

	if (!CHECK_EQ(policy_diff(before->compiled, after->compiled, vports, &diff), 0))
		return 0;
	list_for_each (change, &diff->changes) {
		record_change(*change);
		list_for_each (vport, &(*change)->vports)
			changed |= 1U << (*vport * DFW_DIRECTIONS + (*change)->direction);
	}
	list_for_each (queries, &diff->queries) {
		walk_text("queries", queries->refused ? "refused" : "passed");
		walk_text("queries", queries->when);
		list_for_each (vport, &queries->vports)
			walk_text("queries", vports[*vport].name);
		list_for_each (name, &queries->names)
			walk_text("queries", *name);
		list_for_each (name, &queries->except)
			walk_text("queries", arena_printf(&arena, "except %s", *name));
	}
	list_for_each (vport, &diff->resolvers)
		walk_text("resolvers", vports[*vport].name);
	CHECK(!diff->cut);
	policy_diff_free(diff);
	return changed;
}

/* Takes the reference of `json`. */
static void record_json(const char *topic, json_t *json)
{
	_cleanup_free_ char *text = json_dumps(json, JSON_COMPACT);

	walk_text(topic, text);
	json_decref(json);
}

static void run_proofs(const struct compile_inputs *variants, const struct proof_facts *facts)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	struct assertion_result_list results = {};

	CHECK_EQ(policy_prove(variants, facts, &arena, &results, &errors), 0);
	list_for_each (result, &results) {
		if (result->outcome == ASSERTION_BROKEN)
			CHECK(result->packet);
		record_json("proofs", record_encode(assertion_result, result));
	}
}

static void record_cells(const struct matrix_cell_list *cells)
{
	list_for_each (cell, cells) {
		CHECK_EQ(cell->state == CELL_OPEN, cell->open.nr > 0);
		record_json("matrix", record_encode(matrix_cell, cell));
	}
}

static void run_matrix(const struct compile_inputs *variants, const struct proof_facts *facts)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	struct matrix_question question = {.nr_zones = ZONE_FIRST_NAMED + 2};
	struct matrix_result result = {};

	for (uint32_t i = 0; i < nr_vports; i++)
		*list_push(&arena, &question.zones) =
			one_in(8) ? ZONE_OUTSIDE : ZONE_FIRST_NAMED + below(2);
	if (one_in(10))
		*list_push(&arena, &question.unenforced) = "vm1";
	if (one_in(30))
		question.nr_zones = 65;
	CHECK_EQ(policy_matrix(variants, facts, &question, &arena, &result, &errors), 0);
	record_cells(&result.cells);
	record_cells(&result.usual);
}

/* At times the last vport has another variant of the policy, or its rules are unknown. */
static void run_prover(const struct version *version)
{
	const struct proof_facts facts = draw_facts();
	struct policy_vport views[2][MAX_VPORTS];
	struct compile_input inputs[2];
	struct compile_inputs variants = {
		.items = inputs, .nr = AMONG(1, 1, 1, 2), .capacity = ARRAY_SIZE(inputs)};
	const uint32_t nr_first = variants.nr == 2 || one_in(15) ? nr_vports - 1 : nr_vports;

	for (size_t i = 0; i < variants.nr; i++) {
		memcpy(views[i], vports, sizeof(vports));
		for (uint32_t k = 0; k < nr_vports; k++)
			views[i][k].here = (k < nr_first) == (i == 0);
		inputs[i] = (struct compile_input){version->policy, views[i], nr_vports,
						   &version->member, 1};
	}
	run_proofs(&variants, &facts);
	run_matrix(&variants, &facts);
}

static void walk(uint64_t seed)
{
	struct version before = {}, after = {};
	uint32_t changed;

	theme = one_in(4) ? NULL : &themes[seed % ARRAY_SIZE(themes)];
	long_tier = seed % 100 == 0 ? draw_long_tier() : "";
	draw_fleet();
	draw_version(&before, NULL);
	draw_version(&after, &before);
	run_lint(&before);
	changed = run_diff(&before, &after);
	if (seed % 8 == 0) {
		CHECK_EQ(run_diff(&after, &before), changed);
		CHECK_EQ(run_diff(&after, &after), 0);
	}
	run_prover(&after);
	version_free(&before);
	version_free(&after);
	arena_free(&arena);
}

int main(int argc, char **argv)
{
	TEST("the analyses finish and are consistent, and their texts are as recorded")
	{
		check_walks("policy", walk, argc, argv);
	}
	return check_done();
}
