// SPDX-License-Identifier: GPL-2.0
/*
 * Tests `dfwctl report`, and the diffs in the audit log. Each cell of a random policy is held
 * against the datapath, and against the proof of `assert drop` between its zones.
 * Usage: world_report [FIRST_SEED [SEEDS]]
 */
#include "common/base/addr.h"
#include "libdfw/control/audit_diff.h"
#include "ops/report/report.h"
#include "selftests/daemons/dfwd_ctl.h"
#include "selftests/support/classifier/random.h"
#include "selftests/support/world/world.h"

#define text(...)   arena_printf(&arena, __VA_ARGS__)
#define PICK(array) ((array)[below(ARRAY_SIZE(array))])

#define VPORTS	"/etc/dfw/vports"
#define OFFLINE POLICY_FILE " --vports " VPORTS
#define GROUPS                                                                            \
	"group web { tag app=web }\ngroup db { tag app=db }\ngroup lab { tag app=lab }\n" \
	"profile default { syn-challenge off }\nprofile open { guard-address off }\n"     \
	"group mixed { 10.77.0.0/24, not web }\n"
#define SITE \
	GROUPS "default in drop\ndefault out allow\npg: allow from web to db service postgres\n"
#define FLEET                                                                  \
	"web1 --mac 02:00:00:00:00:0a --ip 10.77.0.1 --tag app=web,env=test\n" \
	"db1 --mac 02:00:00:00:00:0b --ip 10.77.0.2 --tag app=db,env=prod\n"   \
	"web2 --mac 02:00:00:00:00:0c --ip 10.77.0.3 --tag app=web,env=prod\n"
#define LAB "lab1 --mac 02:00:00:00:00:0d --tag app=lab "

static struct arena arena;
static struct segmentation_report report;

static bool reports(const char *options)
{
	return does(text("-j report %s", options)) &&
	       record_decode(segmentation_report, arena_take_json(&arena, json_within(printed)),
			     &arena, &report) == 0;
}

static bool reports_files(const char *policy, const char *vports)
{
	return writes(POLICY_FILE, policy) && writes(VPORTS, vports) && reports(OFFLINE);
}

static const struct report_cell *cell_of(const char *from, const char *to)
{
	static const struct report_cell none = {.state = CELL_EMPTY};

	list_for_each (cell, &report.cells)
		if (streq(cell->from, from) && (!cell->to || streq(cell->to, to)))
			return cell;
	return &none;
}

static const char *cell_text(const char *from, const char *to)
{
	const struct report_cell *cell = cell_of(from, to);
	const char *words = enum_name(&type_cell_state, cell->state);

	list_for_each (service, &cell->services) {
		words = text("%s; %s by %s", words, service->ports,
			     strings_joined(&arena, &service->rules, ", "));
		if (service->flows.set)
			words = text("%s: %d", words, (int)service->flows.value);
	}
	if (cell->doubt)
		words = text("%s; %s", words, enum_name(&type_cell_doubt, cell->doubt));
	return words;
}

/* ---- From files ------------------------------------------------------------------------------ */

static const struct {
	const char *name, *rules, *lab, *from, *to, *wanted;
} cases[] = {
	{"an open cell names its rules", "", "", "web", "db", "open; tcp 5432 by default/pg"},
	{"the way back is closed", "", "", "db", "web", "closed"},
	{"a lone vport has no path to itself", "", "", "db", "db", "empty"},
	{"a wide allowance is told by its exceptions", "a: drop out service smtp", "", "db",
	 "(internet)", "open; any except tcp 25 by default out"},
	{"a prefix may span both zones outside", "a: allow in from 8.0.0.0/6 service ssh", "",
	 "(outside)", "db", "open; tcp 22 by default/a"},
	{"a timed rule hides no other", "a: allow in service ssh for 1h\nb: allow in service ssh",
	 "", "(internet)", "db", "open; tcp 22 by default/a, default/b"},
	{"a host name leads to the internet",
	 "a: allow out to fqdn a.example.org service http\nb: drop out", "", "db", "(internet)",
	 "open; tcp 80 by default/a"},
	{"a VM that has learned nothing yet has its rules", "a: allow from lab to db service ssh",
	 "", "lab", "db", "open; tcp 22 by default/a"},
	{"rules between tags hold beside learning", "", "", "lab", "db", "closed"},
	{"`same` opens a zone to itself", "a: allow from any-vport to any-vport same app", "",
	 "web", "web", "open; any by default/a"},
	{"and leaves the others closed", "a: allow from any-vport to any-vport same app", "", "lab",
	 "web", "closed"},
	{"a rule for an address does not hold beside learning", "a: allow in from 10.9.0.1", "",
	 "lab", "db", "unproven; learning"},
	{"unless that is reserved", "a: allow in from 10.9.0.1\ngroup dfw-reserved { 10.9.0.0/24 }",
	 "", "lab", "db", "closed"},
	{"monitor mode closes nothing", "", "--mode monitor", "db", "lab", "unproven; monitor"},
	{"a VM without SpoofGuard forges", "", "--ip 10.1.0.1 --profile open", "lab", "db",
	 "unproven; forgery"},
	{"a broadcast reaches a VM", "a: allow to 10.77.0.255", "", "db", "web",
	 "unproven; unlisted-address"},
	{"a feed may fill a group", "group feed {}\na: allow in from feed", "", "(internet)", "db",
	 "unproven; members"},
	{"a router may join address spaces", "", "--ip 10.1.0.1 --network acme", "lab", "db",
	 "unproven; address-spaces"},
};

static void test_files(void)
{
	const char *many = FLEET;

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
		TEST(cases[i].name)
		{
			CHECK(reports_files(text(SITE "%s\n", cases[i].rules),
					    text(FLEET LAB "%s\n", cases[i].lab)));
			CHECK_TEXT(cell_text(cases[i].from, cases[i].to), cases[i].wanted);
		}
	TEST("a large matrix lists a row's usual cell once")
	{
		for (int i = 1; i < 80; i++)
			many = text("%sx%d --mac 02:00:00:00:01:%02x --tag app=x%d\n", many, i, i,
				    i);
		CHECK(reports_files(SITE, many));
		CHECK(report.cells.nr < 5 * report.zones.nr);
		CHECK_TEXT(cell_text("web", "x7"), "closed");
		CHECK_TEXT(cell_text("web", "db"), "open; tcp 5432 by default/pg");
		CHECK(reports(OFFLINE " --only db"));
		CHECK_TEXT(cell_text("(others)", "db"), "open; tcp 5432 by default/pg");
	}
	TEST("wrong arguments are refused")
	{
		CHECK(fails("report --by ap " OFFLINE, 2, "no vport has the tag"));
		CHECK(fails("report --only bd " OFFLINE, 2, "no zone"));
		CHECK(fails("report " POLICY_FILE, 2, "--vports"));
	}
}

/* ---- Random policies ------------------------------------------------------------------------- */

static const char *random_policy(void)
{
	static const char *const actions[] = {"allow", "drop", "pass", "allow"}, *const ways[] = {
											 "", "",
											 "in",
											 "out"};
	static const char *const ends[] = {
		"any",	  "web",      "db",    "lab",	       "tag env=test", "any-vport",
		"not db", "internet", "mixed", "10.77.0.2/31", "10.77.0.20",   "10.77.0.0/16"};
	static const char *const comparisons[] = {"same app", "same env", "different env"};
	static const char *const services[] = {"21", "22", "23", "21-22", "21-23", "21-23"};
	const char *policy =
		text(GROUPS "default in drop\ndefault out %s\ntier a {\n", actions[below(2)]);

	for (int i = 0; i < 2; i++)
		policy =
			text("%sc%d: %s %s from any-vport to any-vport %s service tcp %s\n", policy,
			     i, PICK(actions), PICK(ways), PICK(comparisons), PICK(services));
	for (int i = 0; i < 10; i++)
		policy = text("%sr%d: %s %s from %s to %s service tcp %s\n%s", policy, i,
			      PICK(actions), PICK(ways), PICK(ends), PICK(ends), PICK(services),
			      i == 4 ? "}\ntier b {\n" : "");
	return text("%srest: drop service udp, sctp, icmp, icmp6\n}\n", policy);
}

static const char *operands_of_zone(const char *zone)
{
	if (streq(zone, "(outside)"))
		return "not internet, not any-vport";
	return streq(zone, "(internet)") ? "internet" : zone;
}

static unsigned int nr_cells[CELL_EMPTY + 1], nr_needless_doubts;

static void compare_with_assertions(void)
{
	static const char *const labs[] = {"", "", "--ip 10.77.0.16/28", "--profile open",
					   "--ip 10.77.0.20 --profile open"};
	static const char *const zones[] = {"(internet)", "(outside)", "db", "lab", "web"};
	const char *policy = random_policy();
	const size_t nr = ARRAY_SIZE(zones);

	for (size_t i = 0; i < nr * nr; i++)
		policy = text("%sassert drop from %s to %s\n", policy,
			      operands_of_zone(zones[i / nr]), operands_of_zone(zones[i % nr]));
	CHECK(reports_files(policy, text(FLEET LAB "%s\n", PICK(labs))));
	CHECK_EQ(report.assertions.nr, nr * nr);
	read_printed(POLICY_FILE);
	for (size_t i = 0; i < report.assertions.nr; i++) {
		const struct assertion_result *result = &report.assertions.items[i];
		const enum cell_state state = cell_of(zones[i / nr], zones[i % nr])->state;
		const bool holds = result->outcome <= ASSERTION_HOLDS;

		nr_cells[state]++;
		if (state != CELL_UNPROVEN)
			CHECK(or_show(holds == (state != CELL_OPEN),
				      assertion_result_text(&arena, result)));
		else if (holds)
			nr_needless_doubts++;
	}
}

/* An address of each kind that the random rules tell apart. */
static const struct machine {
	const char *zone, *address;
	int vm;
} machines[] = {
	{"web", "10.77.0.1", 1},	{"db", "10.77.0.2", 2},
	{"web", "10.77.0.3", 3},	{"web", "fd77::1", 1},
	{"db", "fd77::2", 2},		{"web", "fd77::3", 3},
	{"(outside)", "10.77.0.20", 0}, {"(outside)", "10.77.0.21", 0},
	{"(outside)", "10.77.1.1", 0},	{"(outside)", "10.1.1.1", 0},
	{"(outside)", "fd77::20", 0},	{"(internet)", "8.8.8.8", 0},
	{"(internet)", "2600::1", 0},
};

static struct side side_of_machine(const struct machine *machine)
{
	struct side side = host_side(machine->vm);
	struct dfw_addr address;

	addr_parse(machine->address, &address);
	memcpy(side.ip6, address.bytes, 16);
	memcpy(side.ip4, address.bytes + 12, 4);
	return side;
}

static bool syn_arrives(const struct machine *from, const struct machine *to, uint16_t port)
{
	struct side sender = side_of_machine(from), receiver = side_of_machine(to);
	struct frame f = frame_ip(&sender, &receiver, strchr(from->address, ':'), IPPROTO_TCP);
	struct tcp_fields syn = new_syn(port);

	frame_tcp(&f, &syn);
	frame_done(&f);
	return (!from->vm || device_passes(host->taps[from->vm], false, &f)) &&
	       (!to->vm || device_passes(host->taps[to->vm], true, &f));
}

static bool any_syn_arrives(const struct report_cell *cell, uint16_t port)
{
	const struct machine *end = machines + ARRAY_SIZE(machines);

	for (const struct machine *from = machines; from < end; from++)
		for (const struct machine *to = machines; to < end; to++)
			if (streq(from->zone, cell->from) && streq(to->zone, cell->to) &&
			    from->vm != to->vm &&
			    !strchr(from->address, ':') == !strchr(to->address, ':') &&
			    syn_arrives(from, to, port))
				return true;
	return false;
}

static bool lists_port(const struct report_cell *cell, int port)
{
	list_for_each (service, &cell->services) {
		int low = -1, high = -1;

		if (sscanf(service->ports, "tcp %d-%d", &low, &high) == 1)
			high = low;
		if (streq(service->ports, "tcp") || (low <= port && port <= high))
			return true;
	}
	return false;
}

static void compare_with_packets(void)
{
	CHECK(enforces(random_policy()));
	CHECK(reports(""));
	read_printed(POLICY_FILE);
	list_for_each (cell, &report.cells)
		for (uint16_t port = 21; port <= 24; port++)
			CHECK(or_show(lists_port(cell, port) == any_syn_arrives(cell, port),
				      text("%s to %s, %d", cell->from, cell->to, port)));
}

/* ---- Diffs ----------------------------------------------------------------------------------- */

static const char *random_lines(void)
{
	static const char *const lines[] = {"\n", "}\n", "first\n", "second\n", "third\n", "x"};
	const char *all = "";

	for (int left = (int)below(12); left > 0; left--)
		all = text("%s%s", all, PICK(lines));
	return all;
}

static struct audit_entry entry_of_change(const char *before, const char *after)
{
	const struct dated_policy old = {.bundle = bundle_of_text(&arena, "old", before)};
	const struct policy_bundle new = bundle_of_text(&arena, "p", after);
	_cleanup_audit_ struct audited_request audited = {};
	struct audit_entry entry;

	audit_add_diff(&audited, NULL, &old, &new);
	record_copy(audit_entry, &arena, &entry, &audited.entry);
	return entry;
}

static const char *patched(const char *lines, struct audit_entry entry)
{
	list_for_each (hunk, &entry.changes) {
		const char *removed = string_or(hunk->before, ""), *at = lines;

		for (int line = atoi(hunk->setting + strlen("p:")); line > 1; line--)
			at = strchr(at, '\n') + 1;
		if (!begins_with(at, removed))
			return "does not apply";
		lines = text("%.*s%s%s", (int)(at - lines), lines, string_or(hunk->after, ""),
			     at + strlen(removed));
	}
	return lines;
}

static void test_diffs(void)
{
	TEST("a diff turns the old text into the new one")
	{
		for (int i = 0; i < 1000; i++) {
			const char *before = random_lines(), *after = random_lines();

			CHECK_TEXT(patched(before, entry_of_change(before, after)), after);
		}
	}
	TEST("a long diff fits into a request to another host, and says that it is cut")
	{
		const char *huge = memset(arena_alloc(&arena, 100001), '\1', 100000);
		const struct audit_entry entry = entry_of_change(huge, huge + 1);
		_cleanup_json_ json_t *json = record_encode(audit_entry, &entry);

		CHECK(json_dumpb(json, NULL, 0, JSON_COMPACT) < 26000);
		CHECK(strstr(entry.changes.items[entry.changes.nr - 1].setting, "exceeds"));
	}
}

/* ---- With dfwd ------------------------------------------------------------------------------- */

static void test_host(void)
{
	TEST("it tells the used services and rules from the unused")
	{
		CHECK(enforces(SITE "admin: allow from web to db service ssh\n"));
		CHECK(syn_arrives(&machines[0], &machines[1], 5432));
		CHECK(soon_shows("flow history", "5432"));
		CHECK(reports(""));
		CHECK_TEXT(cell_text("web", "db"),
			   "open; tcp 22 by default/admin: 0; tcp 5432 by default/pg: 1");
		CHECK_EQ(report.unused_rules.nr, 1);
		CHECK(shows("report", "Unused rules*default/admin"));
	}
	TEST("the audit log and the report have each change's diff")
	{
		CHECK(enforces(SITE "vendor: allow in service tcp 3389\n"));
		CHECK(shows("audit --csv --last 1", "- admin: allow*+ vendor: allow"));
		CHECK(!strstr(printed, "postgres"));
		CHECK(shows("report", "<del>-admin: *<ins>+vendor: "));
	}
	TEST("so has a change that is taken back for lack of confirmation")
	{
		CHECK(does("rule del vendor --confirm 1s"));
		CHECK(soon_shows("audit --operation policy-revert", "+ vendor: allow"));
	}
	TEST("a flow that has outlived its rule leaves the cell unproven")
	{
		CHECK(enforces(SITE "old: allow from db to web on-change keep\n"));
		CHECK(syn_arrives(&machines[1], &machines[0], 7));
		CHECK(enforces(SITE));
		CHECK(reports(""));
		CHECK_TEXT(cell_text("db", "web"), "unproven; kept-flow");
	}
	TEST("a monitored VM is listed")
	{
		CHECK(does("vport set vm2 --mode monitor"));
		CHECK(shows("report", ">only monitored<*vm2"));
		CHECK(does("vport set vm2 --mode enforce --force"));
	}
	TEST("a VM with two NICs counts once, and one command for several VMs is one change")
	{
		size_t nr_changes, nr_vms;
		char findings[64];

		CHECK(reports(""));
		nr_vms = report.nr_vms;
		CHECK(does("vport add twin --mac 02:00:00:00:99:01 --ip 10.99.0.1 --tag app=twin"));
		CHECK(does("vport add twin:1 --vm twin --mac 02:00:00:00:99:02 --ip 10.99.0.2"));
		CHECK(reports(""));
		CHECK_EQ(report.nr_vms, nr_vms + 1);
		nr_changes = report.changes.nr;
		CHECK(does("vport set twin --mode monitor"));
		CHECK(reports(""));
		snprintf(findings, sizeof(findings), "<b>%zu</b>findings on VMs",
			 report.vms.nr - 1);
		CHECK(shows("report", findings));
		CHECK(shows("report --by app", "twin<small>1 VM<"));
		CHECK(does("vport add lone --mac 02:00:00:00:99:03 --ip 10.99.0.3 --tag app=twin"));
		CHECK(does("vport set app=twin --mode enforce --force"));
		CHECK(reports(""));
		CHECK_EQ(report.changes.nr, nr_changes + 3);
		CHECK(shows("report", "For lone, twin"));
		CHECK(does("vport del twin:1") && does("vport del twin") && does("vport del lone"));
	}
	TEST("tags and texts cannot become markup, or pass for the internet")
	{
		CHECK(does("vport set vm1 --tag +x=<script>&"));
		CHECK(does("vport set vm2 --tag +x=(internet)"));
		CHECK(enforces(SITE "a: drop comment \"<script>\"\nassert drop from db to web "
				    "comment \"<script>\"\n"));
		CHECK(shows("report --by x", "&#60;script&#62;&#38;*x=(internet)"));
		CHECK(!strstr(printed, "<script"));
	}
}

int main(int argc, char **argv)
{
	int first = 1, seeds = 20;

	if (argc > 1)
		first = atoi(argv[1]);
	if (argc > 2)
		seeds = atoi(argv[2]);
	random_state = (uint64_t)first * 0x9e3779b97f4a7c15ULL + 1;
	world_is_sleepy = true;
	host_begin();
	test_files();
	test_diffs();
	TEST("a cell is closed only if its assertion holds, and open only if it does not")
	{
		for (int i = 0; i < 2 * seeds; i++)
			compare_with_assertions();
		printf("# %u closed, %u open, %u unproven, of which %u hold\n",
		       nr_cells[CELL_CLOSED], nr_cells[CELL_OPEN], nr_cells[CELL_UNPROVEN],
		       nr_needless_doubts);
		CHECK(nr_cells[CELL_OPEN] > 0);
		CHECK(nr_cells[CELL_CLOSED] > 4 * nr_needless_doubts);
	}
	TEST("three VMs get vports")
	{
		CHECK(dfwd_start());
		CHECK(adds_vport(1, "--tag app=web,env=test"));
		CHECK(adds_vport(2, "--tag app=db,env=prod"));
		CHECK(adds_vport(3, "--tag app=web,env=prod"));
	}
	test_host();
	TEST("a cell lists a port exactly if the datapath lets it through")
	{
		for (int i = 0; i < seeds; i++)
			compare_with_packets();
	}
	arena_free(&arena);
	return host_end();
}
