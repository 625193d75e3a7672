// SPDX-License-Identifier: GPL-2.0
/*
 * Tests `dfwctl report`, and the diffs in the audit log. Each cell of a random policy is held
 * against the datapath, and against the proof of `assert drop` between its zones.
 * Usage: world_report [FIRST_SEED [SEEDS]]
 */
#include "common/base/addr.h"
#include "libdfw/control/audit_diff.h"
#include "ops/report/report.h"
#include "selftests/support/dfwd_ctl.h"
#include "selftests/support/classifier/random.h"
#include "selftests/support/world/world.h"
#include "selftests/support/recorded.h"

#define text(...)   arena_printf(&arena, __VA_ARGS__)
#define PICK(array) ((array)[below(ARRAY_SIZE(array))])

#define VPORTS	"/etc/dfw/vports"
#define OFFLINE POLICY_FILE " --vports " VPORTS
#define GROUPS                                                                              \
	"group web { tag app=web }\ngroup db { tag app=db }\ngroup lab { tag app=lab }\n"   \
	"profile default { syn-challenge off }\nprofile open { guard-address off }\n"       \
	"group mixed { 10.77.0.0/24, not web }\ngroup near { 10.77.0.0/23, fd77::/64, not " \
	"10.77.0.20 }\n"
#define SITE \
	GROUPS "default in drop\ndefault out allow\npg: allow from web to db service postgres\n"
#define FLEET                                                                  \
	"web1 --mac 02:00:00:00:00:0a --ip 10.77.0.1 --tag app=web,env=test\n" \
	"db1 --mac 02:00:00:00:00:0b --ip 10.77.0.2 --tag app=db,env=prod\n"   \
	"web2 --mac 02:00:00:00:00:0c --ip 10.77.0.3 --tag app=web,env=prod\n"
#define SCHOOL                                                                                  \
	"group pupils { 10.5.0.0/16 }\ngroup staff { 10.6.0.0/24, fd06::/64 }\ngroup school { " \
	"pupils, staff }\n"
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
			return cell->like ? cell_of(cell->like, to) : cell;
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
	{"a group of addresses is a zone", SCHOOL "a: allow in from staff to db service ssh", "",
	 "staff", "db", "open; tcp 22 by default/a"},
	{"also if no rule names it", SCHOOL "a: allow in from staff to db service ssh", "",
	 "pupils", "db", "closed"},
	{"and the other addresses lack its rights",
	 SCHOOL "a: allow in from staff to db service ssh", "", "(outside)", "db", "closed"},
	{"a wider group has the rights of those in it",
	 SCHOOL "a: allow in from staff to db service ssh", "", "school", "db",
	 "open; tcp 22 by default/a"},
	{"unless it leaves them out",
	 SCHOOL "group rest { school, not staff }\na: allow in from staff to db service ssh", "",
	 "rest", "db", "closed"},
	{"a group of all addresses does not empty the internet",
	 "group all { 0.0.0.0/0, ::/0 }\na: allow in from all to db service ssh", "", "(internet)",
	 "db", "open; tcp 22 by default/a"},
	{"a public /8 is a zone", "group wide { 8.0.0.0/8, 2000::/8 }", "", "wide", "db", "closed"},
	{"a shorter prefix is none", "group wide { 2000::/7 }", "", "wide", "db", "empty"},
	{"a group of a VM's addresses is not called closed", "group routed { 10.1.0.0/30 }",
	 "--ip 10.1.0.0/28", "routed", "db", "empty"},
	{"a host name may lead into a group",
	 "group partner { 8.8.8.0/24 }\na: allow out to fqdn a.example.org service http\nb: drop "
	 "out",
	 "", "db", "partner", "unproven; members"},
	{"a tag does not pass for a group",
	 "group x { 10.5.0.0/16 }\na: allow in from x to db service ssh",
	 "--ip 10.1.0.1\nx1 --mac 02:00:00:00:00:0e --ip 10.1.0.2 --tag app=x", "app=x", "db",
	 "closed"},
	{"a router may join address spaces", "", "--ip 10.1.0.1 --network acme", "lab", "db",
	 "unproven; address-spaces"},
};

/* Leaves out the style, the time and the version. */
static void record_page(FILE *out)
{
	char *rest = strstr(printed, "<article>");

	while (rest && *rest) {
		const char *line = strsep(&rest, "\n");

		if (!strstr(line, "<dt>Created") && !strstr(line, "<footer>"))
			fprintf(out, "> %s\n", line);
	}
}

static void take_line_of_pages(const char *line, FILE *out)
{
	static const char *policy = "", *vports = "";
	const char *rest = line + strcspn(line, " ") + 1;

	if (begins_with(line, "policy ")) {
		policy = text("%s%s\n", policy, rest);
	} else if (begins_with(line, "vport ")) {
		vports = text("%s%s\n", vports, rest);
	} else {
		CHECK(writes(POLICY_FILE, policy));
		CHECK(writes(VPORTS, vports));
		CHECK(does(text("%s " OFFLINE, line)));
		record_page(out);
	}
}

static void test_files(void)
{
	const char *many = FLEET;

	TEST("the pages are as recorded")
	{
		check_recorded("selftests/data/reports", "pages", take_line_of_pages);
	}
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
		TEST(cases[i].name)
		{
			CHECK(reports_files(text(SITE "%s\n", cases[i].rules),
					    text(FLEET LAB "%s\n", cases[i].lab)));
			CHECK_TEXT(cell_text(cases[i].from, cases[i].to), cases[i].wanted);
		}
	TEST("a large matrix lists a row's usual cell once")
	{
		for (int i = 1; i < 120; i++)
			many = text("%sx%d --mac 02:00:00:00:01:%02x --tag app=x%d\n", many, i, i,
				    i);
		CHECK(reports_files(SITE, many));
		CHECK(report.cells.nr < 7 * report.zones.nr);
		CHECK_TEXT(cell_text("web", "x7"), "closed");
		CHECK_TEXT(cell_text("web", "db"), "open; tcp 5432 by default/pg");
		CHECK(reports(OFFLINE " --only db"));
		CHECK_TEXT(cell_text("(others)", "db"), "open; tcp 5432 by default/pg");
	}
	TEST("each of over 2,000 vports has its own zone")
	{
		struct memory_stream vports;

		memory_stream_open(&vports);
		for (int i = 1; i <= 2000; i++)
			fprintf(vports.out, "x%d --mac 02:00:00:01:%02x:%02x --ip 10.1.%d.%d\n", i,
				i / 256, i % 256, i / 256, i % 256);
		CHECK(writes(POLICY_FILE, "default drop\n"));
		CHECK(writes(VPORTS, memory_stream_close(&vports, &arena)));
		if (CHECK(reports(OFFLINE " --by vport")) && CHECK_EQ(report.zones.nr, 2002)) {
			CHECK_TEXT(report.zones.items[2001].name, "x2000");
			CHECK_TEXT(cell_text("x1999", "x2000"), "closed");
		}
	}
	TEST("zones share a row if each is open to all by a rule of its own")
	{
		struct memory_stream policy, vports;

		fputs("default in drop\ndefault out allow\nno: drop out from tag app=x7 to tag "
		      "app=x9\n",
		      memory_stream_open(&policy));
		memory_stream_open(&vports);
		for (int i = 1; i <= 500; i++) {
			fprintf(policy.out, "r%d: allow in to tag app=x%d service https\n", i, i);
			fprintf(vports.out,
				"x%d --mac 02:00:00:01:%02x:%02x --ip 10.1.%d.%d --tag app=x%d\n",
				i, i / 256, i % 256, i / 256, i % 256, i);
		}
		CHECK(reports_files(memory_stream_close(&policy, &arena),
				    memory_stream_close(&vports, &arena)));
		CHECK(report.cells.nr < 10 * report.zones.nr);
		CHECK_TEXT(cell_text("x7", "x8"), "open; tcp 443 by default out, default/r8");
		CHECK_TEXT(cell_text("x7", "x9"), "closed");
		CHECK_TEXT(cell_text("x7", "x7"), "empty");
		/* Each VM with the 499 others and, in both directions, the two zones outside. */
		CHECK(shows("report " OFFLINE, "<b>1</b>paths closed*<b>251499</b>paths open"));
	}
	TEST("the report lists a group's addresses")
	{
		CHECK(reports_files(SITE SCHOOL, FLEET));
		CHECK(shows("report " OFFLINE,
			    "<b>school</b>*10.5.0.0/16, 10.6.0.0/24, fd06::/64"));
	}
	TEST("wrong arguments are refused")
	{
		CHECK(fails("report --by ap " OFFLINE, 2, "no vport has the tag"));
		CHECK(fails("report --only bd " OFFLINE, 2, "no zone"));
		CHECK(fails("report --vports " VPORTS, 2, "--vports"));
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
		return "not internet, not any-vport, not mixed, not near";
	if (streq(zone, "mixed") || streq(zone, "near"))
		return text("%s, not any-vport", zone);
	return streq(zone, "(internet)") ? "internet" : zone;
}

static unsigned int nr_cells[CELL_EMPTY + 1], nr_needless_doubts;

static void compare_with_assertions(void)
{
	static const char *const labs[] = {"", "", "--ip 10.77.0.16/28", "--profile open",
					   "--ip 10.77.0.20 --profile open"};
	static const char *const zones[] = {"(internet)", "(outside)", "mixed", "near",
					    "db",	  "lab",       "web"};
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
	{"web", "10.77.0.1", 1},      {"db", "10.77.0.2", 2},	    {"web", "10.77.0.3", 3},
	{"web", "fd77::1", 1},	      {"db", "fd77::2", 2},	    {"web", "fd77::3", 3},
	{"mixed", "10.77.0.20", 0},   {"mixed", "10.77.0.21", 0},   {"near", "10.77.0.21", 0},
	{"near", "10.77.1.1", 0},     {"near", "fd77::20", 0},	    {"(outside)", "10.77.2.1", 0},
	{"(outside)", "10.1.1.1", 0}, {"(outside)", "fd78::20", 0}, {"(internet)", "8.8.8.8", 0},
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

static const char *denial_text(const char *from, const char *to)
{
	list_for_each (denial, &report.denials)
		if (streq(denial->from, from) && streq(denial->to, to))
			return strings_joined(&arena, &denial->services, ", ");
	return "none";
}

static bool is_new_denial(const char *from, const char *to)
{
	list_for_each (denial, &report.denials)
		if (streq(denial->from, from) && streq(denial->to, to))
			return denial->newest;
	return false;
}

static const char *change_text(const char *from, const char *to)
{
	const struct cell_change *change = cell_of(from, to)->draft;

	if (!change)
		return "none";
	return text("was %s; +%s; -%s", enum_name(&type_cell_state, change->was),
		    string_or(change->opens, ""), string_or(change->closes, ""));
}

static json_t *answer;

/* Runs an operation with a draft. `arguments` is JSON with single quotes. */
static bool asks(const char *operation, const char *draft, const char *arguments)
{
	_cleanup_json_ json_t *reply = NULL, *request = NULL;
	const struct policy_bundle bundle = bundle_of_text(&arena, "draft.dfw", draft);
	char *quoted = arena_strdup(&arena, arguments);

	for (char *at = quoted; (at = strchr(at, '\'')); at++)
		*at = '"';
	request = json_loads(quoted, 0, NULL);
	json_object_set_new(request, "policy", record_encode(policy_bundle, &bundle));
	if (dfw_call(&(struct dfw_context){.instance = host->instance}, operation,
		     TAKE_PTR(request), &reply) != DFW_DONE)
		return false;
	answer = arena_take_json(&arena, json_incref(json_object_get(reply, "result")));
	return true;
}

/* Returns the draft after this change of the path between two zones. */
static const char *changed(const char *draft, const char *change, const char *from, const char *to)
{
	if (!asks("report-path", draft,
		  text("{'change':'%s','sources':[%s],'destinations':[%s]}", change, from, to)))
		return "refused";
	return json_text_or(json_array_get(json_object_get(answer, "files"), 0), "text", "");
}

#define WEB "{'kind':'tag','name':'web'}"
#define DB  "{'kind':'tag','name':'db'}"

static void test_drafts(void)
{
	const struct machine pupil = {.address = "10.5.0.9"};

	TEST("a denied attempt is listed for each zone of its address")
	{
		CHECK(enforces(SITE SCHOOL));
		CHECK(!syn_arrives(&pupil, &machines[1], 443));
		CHECK(soon_shows("flow history", "443"));
		CHECK(reports(""));
		CHECK_TEXT(denial_text("pupils", "db"), "tcp 443");
		CHECK_TEXT(denial_text("school", "db"), "tcp 443");
		CHECK_TEXT(denial_text("(outside)", "db"), "none");
	}
	TEST("a draft tells what it opens and closes, and which denials it ends")
	{
		CHECK(writes(POLICY_FILE,
			     GROUPS SCHOOL "default in drop\ndefault out allow\na: allow in from "
					   "pupils to db service https\n"));
		CHECK(reports(POLICY_FILE));
		CHECK_TEXT(change_text("pupils", "db"), "was closed; +tcp 443; -");
		CHECK_TEXT(change_text("web", "db"), "was open; +; -tcp 5432");
		CHECK_TEXT(change_text("staff", "db"), "none");
		CHECK_TEXT(denial_text("pupils", "db"), "none");
		CHECK(shows("report " POLICY_FILE, "not applied*Compared with*pupils*tcp 443"));
		CHECK(!syn_arrives(&pupil, &machines[1], 443));
	}
	TEST("a denial stands although its port is open for another VM, until it is asserted")
	{
		const char *policy = SITE "a: allow from vport vm1 to db service tcp 7\n";

		CHECK(enforces(policy));
		CHECK(!syn_arrives(&machines[2], &machines[1], 7));
		CHECK(soon_shows("flow history --from vm3", "tcp 7"));
		CHECK(enforces(text("%sb: allow from db to web service tcp 8\n", policy)));
		CHECK(reports(""));
		CHECK_TEXT(denial_text("web", "db"), "tcp 7");
		CHECK(is_new_denial("web", "db"));
		CHECK(enforces(text("%sassert drop from vport vm3 to db service tcp 7\n", policy)));
		CHECK(reports(""));
		CHECK_TEXT(denial_text("web", "db"), "tcp 7");
		CHECK(!is_new_denial("web", "db"));
		CHECK(enforces(SITE SCHOOL));
	}
	TEST("those denied attempts are no use of the port")
	{
		const char *policy = SITE "a: allow from vport vm1 to db service tcp 7\n";

		CHECK(enforces(policy));
		CHECK(reports(""));
		CHECK(begins_with(cell_text("web", "db"), "open; tcp 7 by default/a: 0;"));
		CHECK_TEXT(changed(policy, "close-unused", WEB, DB), SITE);
		CHECK(enforces(SITE SCHOOL));
	}
	TEST("a draft that only names addresses changes no cell")
	{
		CHECK(writes(POLICY_FILE,
			     SITE SCHOOL "group guests { 10.8.0.0/16, 8.8.8.0/24 }\n"));
		CHECK(reports(POLICY_FILE));
		CHECK_TEXT(cell_text("db", "guests"), "open; any by default out: 0");
		list_for_each (cell, &report.cells)
			CHECK(!cell->draft);
	}
	TEST("a VM that no allowing rule selects is listed")
	{
		CHECK_EQ(report.without_rules.nr, 0);
		CHECK(writes(POLICY_FILE,
			     GROUPS "a: allow from web to any-vport\nb: drop to db\n"));
		CHECK(reports(POLICY_FILE));
		CHECK_TEXT(strings_joined(&arena, &report.without_rules, " "), "vm2");
	}
	TEST("closing a path deletes a rule that serves nothing else")
	{
		const char *policy = SITE "admin: allow from web to db service ssh\n";

		CHECK(enforces(policy));
		CHECK_TEXT(changed(policy, "close-unused", WEB, DB), SITE);
		CHECK_TEXT(changed(SITE, "close-unused", WEB, DB), "refused");
	}
	TEST("it denies what a wider rule opens, and nothing that is used or elsewhere")
	{
		const char *policy = GROUPS
			"default in drop\ndefault out allow\ntier t {\nall: allow from any-vport "
			"to any-vport service tcp 22, 5432, udp 100-200, ping, icmp 3/1, protocol "
			"gre, protocol esp\n}\n";

		CHECK(enforces(policy));
		CHECK(enforces(changed(policy, "close-unused", WEB, DB)));
		CHECK(!syn_arrives(&machines[0], &machines[1], 22));
		CHECK(syn_arrives(&machines[0], &machines[1], 5432));
		CHECK(syn_arrives(&machines[1], &machines[0], 22));
		CHECK(reports(""));
		CHECK_EQ(cell_of("web", "db")->services.nr, 1);
	}
	TEST("it closes a path that a default opens, apart from the named zones")
	{
		const char *policy = SITE "group partner { 8.8.8.0/24 }\n";

		CHECK(enforces(changed(policy, "close-unused", DB,
				       "{'kind':'outside','name':'(internet)'}")));
		CHECK(reports(""));
		CHECK_TEXT(cell_text("db", "(internet)"), "closed");
		CHECK_EQ(cell_of("db", "partner")->state, CELL_OPEN);
	}
	TEST("a service is used as a whole")
	{
		CHECK(enforces(SITE "names: allow from web to db service dns\n"));
		CHECK(syn_arrives(&machines[0], &machines[1], 53));
		CHECK(soon_shows("flow history", "dns"));
		CHECK_TEXT(changed(SITE "names: allow from web to db service dns\n", "close-unused",
				   WEB, DB),
			   "refused");
	}
	TEST("of a path that is open for anything, the used services stay")
	{
		CHECK(enforces(changed(GROUPS "default allow\n", "close-unused", WEB, DB)));
		CHECK(reports(""));
		CHECK_TEXT(cell_of("web", "db")->services.items[0].ports, "tcp 53");
		CHECK(strstr(cell_text("web", "db"), "udp 53"));
		CHECK(syn_arrives(&machines[0], &machines[1], 5432));
		CHECK(!syn_arrives(&machines[0], &machines[1], 5433));
	}
	TEST("a stateless rule's service is not known to be unused")
	{
		CHECK_TEXT(changed(SITE "s: allow from web to db service udp 9 stateless\n",
				   "close-unused", WEB, DB),
			   "refused");
	}
	TEST("a closed path can be asserted once, and an open one not at all")
	{
		const char *policy = changed(SITE SCHOOL, "assert-closed",
					     "{'kind':'group','name':'pupils'}", DB);

		CHECK_TEXT(policy,
			   SITE SCHOOL "assert drop from pupils, not any-vport to tag app=db\n");
		CHECK_TEXT(changed(policy, "assert-closed", "{'kind':'group','name':'pupils'}", DB),
			   "refused");
		CHECK_TEXT(changed(policy, "assert-closed", WEB, DB), "refused");
		CHECK_TEXT(changed(policy, "assert-closed", "{'kind':'tag','name':'bew'}", DB),
			   "refused");
	}
	TEST("a warning that holds for many rules appears once")
	{
		CHECK(writes(POLICY_FILE, SITE
			     "a: allow from lab service tcp 1\nb: allow from lab service tcp 2\nc: "
			     "allow from lab service tcp 3\nd: allow from lab service tcp 4\n"));
		CHECK(shows("policy lint " POLICY_FILE,
			    "default/a: *; likewise default/b, default/c, default/d"));
		CHECK(!strstr(printed, "default/b:"));
	}
}

/* Returns the cell's state and ports, and what the draft changes. */
static const char *summary_of(const char *from, const char *to)
{
	return text("%s / %s", cell_text(from, to), change_text(from, to));
}

/* The console gets each row's most common cell only once. */
static void compare_brief_draft(void)
{
	const char *draft = random_policy();
	struct segmentation_report whole, brief, active;

	CHECK(reports(""));
	active = report;
	CHECK(asks("report", draft, "{}"));
	CHECK_EQ(record_decode(segmentation_report, answer, &arena, &whole), 0);
	CHECK(asks("report", draft, "{'brief':true}"));
	CHECK_EQ(record_decode(segmentation_report, answer, &arena, &brief), 0);
	list_for_each (cell, &whole.cells) {
		const char *wanted;

		report = active;
		CHECK_EQ(cell_of(cell->from, cell->to)->state,
			 cell->draft ? cell->draft->was : cell->state);
		report = whole;
		wanted = summary_of(cell->from, cell->to);
		report = brief;
		CHECK_TEXT(summary_of(cell->from, cell->to), wanted);
	}
}

static void test_host(void)
{
	TEST("it tells the used services and rules from the unused")
	{
		CHECK(enforces(
			SITE "admin: allow from web to db service ssh\nno: drop service telnet\n"));
		CHECK(syn_arrives(&machines[0], &machines[1], 5432));
		CHECK(soon_shows("flow history", "5432"));
		CHECK(reports(""));
		CHECK_TEXT(cell_text("web", "db"),
			   "open; tcp 22 by default/admin: 0; tcp 5432 by default/pg: 1");
		CHECK_EQ(report.unused_rules.nr, 1);
		CHECK(shows("report", "Unused rules*default/admin"));
		CHECK(shows("rules --unused 0s", "default/admin"));
		CHECK(!strstr(printed, "default/no"));
	}
	TEST("the audit log and the report have each change's diff")
	{
		CHECK(enforces(SITE "vendor: allow in service tcp 3389\n"));
		CHECK(shows("audit --csv --last 1", "- admin: allow*+ vendor: allow"));
		CHECK(!strstr(printed, "postgres"));
		CHECK(shows("report", "<span class=dim>@ *<del>-admin: *<ins>+vendor: "));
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
	test_drafts();
	TEST("a cell lists a port exactly if the datapath lets it through")
	{
		for (int i = 0; i < seeds; i++)
			compare_with_packets();
	}
	TEST("a brief report of a draft has the cells of a whole one, and knows the active ones")
	{
		for (int i = 0; i < seeds / 4; i++)
			compare_brief_draft();
	}
	arena_free(&arena);
	return host_end();
}
