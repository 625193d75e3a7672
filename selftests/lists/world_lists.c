// SPDX-License-Identifier: GPL-2.0
/* Checks long lists of members by their effect on packets: random changes against a plain table of
 * the members. */
#include <sys/random.h>

#include <dfw/list.h>
#include <dfw/maps.h>

#include "common/base/addr.h"
#include "libdfw/pins/view.h"
#include "selftests/support/dfwd_ctl.h"
#include "common/base/file.h"
#include "common/base/hash.h"
#include "selftests/support/classifier/random.h"

#define LIST_FILE "/etc/dfw/list"

enum { A, B, C, BLOCKED, GROUPS };
enum { FIRST_PEER = 16, PEERS = 16, MEMBERS = 2 * (PEERS + 6), PORTS = 7 };

static const char *const group_names[GROUPS] = {"a", "b", "c", "dfw-blocked"};

/* ---- The twin -------------------------------------------------------------------------------- */

/* The peers from `first` on, of one family. */
struct span {
	bool v6;
	int first, free_bits;
};

static struct {
	bool in[GROUPS][MEMBERS];
	int ballast[GROUPS]; /* so many further addresses, which send nothing */
	struct span named;   /* by the policy, in both families */
	bool has_c;	     /* the policy has that group */
	int tagged;	     /* the peer that a tagged vport has; 0: none */
} twin;

/* Each peer, then four prefixes of four peers, then two of eight. */
static struct span span_of_member(int member)
{
	const int n = member / 2, bits = n < PEERS ? 0 : n < PEERS + 4 ? 2 : 3;

	return (struct span){member & 1, FIRST_PEER + (n << bits) % PEERS, bits};
}

static void print_span(FILE *out, struct span span)
{
	fprintf(out, span.v6 ? "fd77::%x/%d" : "10.77.0.%d/%d", span.first,
		(span.v6 ? 128 : 32) - span.free_bits);
}

static bool span_has(struct span span, int peer)
{
	return peer >> span.free_bits == span.first >> span.free_bits;
}

static bool is_in(int group, int peer, bool v6)
{
	for (int i = v6; i < MEMBERS; i += 2)
		if (twin.in[group][i] && span_has(span_of_member(i), peer))
			return true;
	return false;
}

static bool twin_allows(int peer, bool v6, int port)
{
	const bool a = is_in(A, peer, v6), b = is_in(B, peer, v6), c = is_in(C, peer, v6);
	const bool named = span_has(twin.named, peer), tagged = !v6 && peer == twin.tagged;
	const bool by_port[PORTS] = {
		true, a, !b, a || c || named, named && !a, tagged && !b, a && !b && !tagged};

	return !is_in(BLOCKED, peer, v6) && by_port[port - 1];
}

static bool agrees(void)
{
	for (int i = 0; i < 2 * PEERS * PORTS; i++) {
		struct conversation c = {.vm = 1,
					 .peer = FIRST_PEER + i / 2 % PEERS,
					 .v6 = i & 1,
					 .peer_port =
						 7, /* so that flows from earlier steps go on */
					 .vm_port = (uint16_t)(1 + i / 2 / PEERS)};

		if (datagram(&c, true, 8) == twin_allows(c.peer, c.v6, c.vm_port))
			continue;
		printf("# peer %d, IPv%d, port %d\n", c.peer, c.v6 ? 6 : 4, c.vm_port);
		return false;
	}
	return true;
}

/* ---- Random changes -------------------------------------------------------------------------- */

static bool changes_policy(void)
{
	FILE *file = fopen(POLICY_FILE, "we");

	twin.named = span_of_member((int)below(MEMBERS) & ~1);
	twin.has_c = below(4);
	if (!twin.has_c) {
		memset(twin.in[C], 0, sizeof(twin.in[C]));
		twin.ballast[C] = 0;
	}
	fputs("group named { ", file);
	print_span(file, twin.named);
	fputs(", ", file);
	print_span(file, (struct span){true, twin.named.first, twin.named.free_bits});
	fprintf(file, " }\ngroup a { }\ngroup b { vport nobody }\n%s\n",
		twin.has_c ? "group c { }\ngroup all { a, c, named }" : "group all { a, named }");
	fputs("r1: allow in service udp 1\n"
	      "r2: allow in from a service udp 2\n"
	      "r3: allow in from not b service udp 3\n"
	      "r4: allow in from all service udp 4\n"
	      "group rest { named, not a }\n"
	      "r5: allow in from rest service udp 5\n"
	      "group few { a, not b, not tag app=web }\n"
	      "r7: allow in from few service udp 7\n"
	      "r6: allow in from tag app=web, not b service udp 6\n",
	      file);
	fclose(file);
	return does("policy apply " POLICY_FILE);
}

static void print_ballast(FILE *file, int nr)
{
	for (int i = nr; i-- > 0;)
		fprintf(file, "100.64.%d.%d ; SBL%d\n", i / 200, i % 200, i);
}

static bool changes_members(int group)
{
	enum { ADD, DEL, REPLACE } how = below(3);
	static const int ballasts[] = {0, 0, 0, 0, 0, 0, 600, 4500};
	const int ballast = ballasts[below(ARRAY_SIZE(ballasts))];
	const int most = below(3) ? 2 * PEERS : MEMBERS, share = group == BLOCKED ? 16 : 5;
	_cleanup_free_ char *command =
		host_text("group %s %s --force --file " LIST_FILE "%s", how == DEL ? "del" : "add",
			  group_names[group], how == REPLACE ? " --replace" : "");
	FILE *file = fopen(LIST_FILE, "we");
	bool empty;

	for (int i = 0; i < MEMBERS; i++) {
		const bool chosen = how == DEL ? twin.in[group][i] && below(3)
					       : i < most && !below((uint32_t)share);

		if (chosen || how == REPLACE)
			twin.in[group][i] = chosen && how != DEL;
		if (chosen)
			print_span(file, span_of_member(i));
		fputs(chosen ? "\n" : "", file);
	}
	print_ballast(file, how == DEL ? twin.ballast[group] : ballast);
	if (how != ADD || ballast > twin.ballast[group])
		twin.ballast[group] = how == DEL ? 0 : ballast;
	empty = ftell(file) == 0;
	if (empty && how == REPLACE) {
		print_ballast(file, twin.ballast[group] = 1);
		empty = false;
	}
	fclose(file);
	return empty || does(command);
}

static bool changes_vport(void)
{
	_cleanup_free_ char *command = NULL;

	twin.tagged = twin.tagged ? 0 : FIRST_PEER + (int)below(PEERS);
	command = host_text("vport add late --dev tap2 --mac 02:00:00:00:99:09 --ip 10.77.0.%d "
			    "--tag app=web",
			    twin.tagged);
	return does(twin.tagged ? command : "vport del late");
}

static bool changes_something(void)
{
	const int choice = (int)below(20), group = (int)below(GROUPS);

	if (choice < 2)
		return changes_policy();
	if (choice < 5)
		return changes_vport();
	if (choice == 5)
		return dfwd_restarts();
	if (choice == 6)
		return poll(NULL, 0, 1500) == 0 && does("status --drift");
	return (group == C && !twin.has_c) || changes_members(group);
}

static bool counts_agree(void)
{
	for (int group = 0; group < GROUPS; group++) {
		_cleanup_free_ char *command = host_text("-j group show %s", group_names[group]);
		_cleanup_json_ json_t *shown = NULL;
		size_t nr = (size_t)twin.ballast[group] + (group == B);

		for (int i = 0; i < MEMBERS; i++)
			nr += twin.in[group][i];
		if ((group != C || twin.has_c) &&
		    (!does(command) || json_array_size(shown = json_within(printed)) != nr))
			return false;
	}
	return true;
}

static void test_random(void)
{
	TEST("packets are decided as a plain table of members says, after each random change")
	{
		CHECK(changes_policy());
		for (int step = 0; step < (check_quickly() ? 30 : 80) && check_state.ok; step++)
			if (!CHECK(changes_something() && agrees()))
				printf("# step %d\n", step);
		CHECK(counts_agree());
	}
}

/* ---- The kernel's list ----------------------------------------------------------------------- */

/* Returns the id of the array with the list's nodes, or 0. */
static uint32_t list_id(void)
{
	char path[PATH_MAX];
	_cleanup_close_ int outer = bpf_obj_get(pin_path(host->instance, "addr_list", path));
	uint32_t id = 0;

	bpf_map_lookup_elem(outer, &(uint32_t){0}, &id);
	return id;
}

/* Returns the index of the list's root in the kernel. */
static uint32_t list_root(void)
{
	_cleanup_close_ int map = bpf_map_get_fd_by_id(list_id());
	struct dfw_list_node node = {};

	bpf_map_lookup_elem(map, &(uint32_t){0}, &node);
	return node.words[0];
}

/* Gives all addresses one list class, as another tool might. */
static bool tampers(uint32_t class)
{
	_cleanup_close_ int map = bpf_map_get_fd_by_id(list_id());
	const struct dfw_list_node leaf = {
		.nr = 1, .key_words = 4, .is_leaf = 1, .words[DFW_LIST_WORDS - 1] = class};
	const uint32_t root = list_root();

	return bpf_map_update_elem(map, &root, &leaf, BPF_EXIST) == 0;
}

/* Returns the key of the pair of class 0 and the list class of the addresses that only h has. */
static struct dfw_addr pair_of_h(void)
{
	struct dfw_addr key;

	dfw_pair_address(0, hash_bytes(0, "h", 1) % DFW_LIST_SINGLE, &key);
	return key;
}

static bool passes_from(const struct dfw_addr *address)
{
	const struct side vm = dual_side(1);
	struct side peer = dual_side(23);
	struct frame f;

	memcpy(peer.ip6, address, sizeof(*address));
	f = frame_ip(&peer, &vm, true, IPPROTO_UDP);
	frame_udp(&f, 7, 80, 8);
	return frame_passes(1, true, &f);
}

/* Whether the active tables have this key in addr_exact. */
static bool is_exact_key(const struct dfw_addr *key)
{
	char path[PATH_MAX];
	_cleanup_close_ int outer = bpf_obj_get(pin_path(host->instance, "addr_exact", path));
	bool found = false;

	for (uint32_t tables = 0, id, class; tables < DFW_MAX_TABLES; tables++) {
		_cleanup_close_ int map = -1;

		if (bpf_map_lookup_elem(outer, &tables, &id) == 0)
			map = bpf_map_get_fd_by_id(id);
		found |= map >= 0 && bpf_map_lookup_elem(map, key, &class) == 0;
	}
	return found;
}

static bool blocks_ballast(int nr, const char *more, const char *wanted)
{
	FILE *file = fopen(LIST_FILE, "we");

	print_ballast(file, nr);
	fputs(more, file);
	fclose(file);
	return shows("-j block --replace --file " LIST_FILE, wanted);
}

#define WEB_OR_H(port)                             \
	"group h { }\ngroup web { tag app=web }\n" \
	"r: allow in from h service udp " port "\ns: allow in from web service udp 80\n"

static void test_list(void)
{
	uint32_t id = 0;

	TEST("--replace changes the differences, and outlasts a single entry with a time")
	{
		CHECK(enforces("r: allow in service tcp 80\n"));
		/* This ends the single entries of the random steps. */
		CHECK(does("block --list list --replace 10.77.0.20 --force=lost-denial"));
		CHECK(blocks_ballast(1000, "10.77.0.20\n", "{'members':1001}") && dfwd_restarts());
		CHECK(does("block 10.77.0.21 --for 2s"));
		id = list_id();
		CHECK(blocks_ballast(990, "10.77.0.21\n10.77.0.22\n",
				     "{'added':2,'removed':11,'members':993}"));
		CHECK(blocks_ballast(990, "10.77.0.21\n10.77.0.22\n",
				     "{'added':0,'removed':0,'members':993}"));
		poll(NULL, 0, 4000);
		CHECK(reaches(20, 1, 80) && !reaches(21, 1, 80) && !reaches(22, 1, 80));
		CHECK(shows("audit", "in all)"));
	}
	TEST("neither that nor a policy writes the list anew")
	{
		CHECK(enforces("r: allow in from 10.0.0.0/8, 100.64.1.0/24 service tcp 80\n"));
		CHECK(does("policy rollback") && id && list_id() == id);
		CHECK(dfwd_restarts() && reaches(20, 1, 80) && !reaches(21, 1, 80));
	}
	TEST("a wrong or empty list replaces nothing")
	{
		CHECK(writes(LIST_FILE, "; nothing\n") &&
		      fails("block --replace --file " LIST_FILE, 2, "no address is given"));
		CHECK(writes(LIST_FILE, "10.77.0.20\n<html>\n") &&
		      fails("block --replace --file " LIST_FILE, 2, "list:2: '<html>'"));
		CHECK(fails("block --replace --follow", 2, "mutually exclusive"));
		CHECK(fails("group add nosuch --replace 10.0.0.1", 2, "nosuch"));
		CHECK(reaches(20, 1, 80) && !reaches(21, 1, 80));
	}
	TEST("a changed element is drift, an unknown list class is denied, and a policy repairs it")
	{
		CHECK(does("status --drift") && tampers(0) && reaches(21, 1, 80));
		CHECK(tampers(77) && !reaches(22, 1, 80));
		CHECK(fails("status --drift", 1, "classes of addresses"));
		CHECK(enforces("s: allow in service tcp 80\n") && does("status --drift"));
		CHECK(!reaches(21, 1, 80) && tampers(0));
		CHECK(dfwd_restarts() && !reaches(21, 1, 80) && reaches(20, 1, 80));
	}
	TEST("a packet that has the key of a pair as its address is in no group")
	{
		const struct dfw_addr key = pair_of_h();
		struct dfw_addr member;

		CHECK(enforces("group h { }\nr: allow in from h service udp 80\n"));
		CHECK(does("group add h fd77::117") && addr_parse("fd77::117", &member) == 0);
		CHECK(is_exact_key(&key) && passes_from(&member) && !passes_from(&key));
	}
	TEST("a vport that has the key of a pair as its address gives the pair no rights")
	{
		const struct dfw_addr key = pair_of_h();
		char text[ADDR_TEXT_LEN], command[160];
		struct dfw_addr member;

		CHECK(enforces(WEB_OR_H("81")) && addr_parse("fd77::117", &member) == 0);
		snprintf(command, sizeof(command), "vport set vm1 --tag app=web --ip +%s",
			 addr_format(&key, text));
		CHECK(does(command) && !passes_from(&member));
		CHECK(enforces(WEB_OR_H("82")) && !passes_from(&member));
		CHECK(enforces(WEB_OR_H("80")) && passes_from(&member));
	}
	TEST("a staged policy, a trace and a dry run know the list")
	{
		CHECK(enforces("group g { }\nr: allow in from g service tcp 80\n"));
		CHECK(does("group add g 10.77.0.23") && reaches(23, 1, 80));
		CHECK(shows("trace 80 --from 10.77.0.23 --to vm1", "default/r"));
		CHECK(dfwctl("trace 80 --from 10.77.0.21 --to vm1") >= 0 &&
		      strstr(printed, "blocked-in"));
		CHECK(writes(POLICY_FILE, "group g { }\nr: allow in from not g service tcp 80\n"));
		CHECK(does("policy stage " POLICY_FILE) && does("group add g 10.77.0.24"));
		poll(NULL, 0, 2000);
		CHECK(reaches(24, 1, 80) && shows("stage report", "10.77.0.24"));
		CHECK(does("stage discard"));
	}
	TEST("the kernel's list is freed with its last address")
	{
		/* New groups end the members that are kept for a rollback under their names. */
		CHECK(writes(POLICY_FILE, "group a { }\ngroup b { }\ngroup c { }\ngroup h { }\n"
					  "group g { }\nr: allow in from g service tcp 80\n"));
		CHECK(does("policy apply --force=lost-denial " POLICY_FILE));
		CHECK(does("group del g 10.77.0.23 10.77.0.24"));
		CHECK(does("block --list list --replace 10.77.0.20/30") && list_id() &&
		      !reaches(21, 1, 80));
		CHECK(does("unblock 10.77.0.20/30"));
		poll(NULL, 0, 2000);
		CHECK(!list_id() && does("block --list list --replace 10.77.0.20/30") &&
		      !reaches(21, 1, 80));
	}
	TEST("a list of prefixes is replaced by one switch of the root")
	{
		const uint32_t root = list_root();

		CHECK(does("block --list list --replace 10.77.0.32/30 fd77::30/126"));
		/* The list is one leaf, so each change appends one node. */
		CHECK_EQ(list_root(), root + 1);
	}
	TEST("a range joins, is blocked and is excepted, and `group show` and trace say so")
	{
		CHECK(enforces("group g { }\ngroup few { g, not 10.77.0.27-10.77.0.28 }\n"
			       "group all { few }\nr: allow in from all service tcp 80\n"));
		CHECK(writes(LIST_FILE, "10.77.0.25-10.77.0.30 ; SBL1\n") &&
		      does("group add g --file " LIST_FILE) && does("block 10.77.0.29-10.77.0.29"));
		for (int peer = 24; peer < 32; peer++)
			CHECK(reaches(peer, 1, 80) == (peer == 25 || peer == 26 || peer == 30));
		CHECK(shows("group show few", "g policy*not 10.77.0.27-10.77.0.28 policy"));
		CHECK(shows("group show all", "10.77.0.30 group*not 10.77.0.27*not 10.77.0.28"));
		CHECK(shows("-j trace 80 --from 10.77.0.26 --to vm1",
			    "[{'frames':[{'source':{'groups':['g','few','all']}}]}]"));
		CHECK(dfwctl("-j trace 80 --from 10.77.0.27 --to vm1") >= 0 &&
		      has_json(printed, "[{'frames':[{'source':{'groups':['g']}}]}]"));
		CHECK(fails("block 10.77.0.9-10.77.0.8", 2, "runs backwards"));
		CHECK(does("group del g 10.77.0.25-10.77.0.30") && !reaches(25, 1, 80));
	}
}

static void test_untidy_input(void)
{
	TEST("a range with blanks is blocked whole, but not by a dry run")
	{
		CHECK(!twin.tagged || changes_vport()); /* deletes the vport of the random steps */
		CHECK(enforces("r: allow in service tcp 80\n"));
		CHECK(writes(LIST_FILE, "10.77.0.40 - 10.77.0.47\n"));
		CHECK(shows("block --dry-run --file " LIST_FILE, "dry run*1 blocked") &&
		      reaches(47, 1, 80));
		CHECK(does("block --file " LIST_FILE) && !reaches(47, 1, 80) && reaches(48, 1, 80));
	}
	TEST("a list with the VM's own network is refused, and loads with --except")
	{
		CHECK(fails("block --list list --replace 10.0.0.0/8", 2,
			    "vport vm1 (10.77.0.1, by 10.0.0.0/8)"));
		CHECK(shows("-j block 10.0.0.0/8 --dry-run --force",
			    "{'covered':[{'vport':'vm1'}]}"));
		CHECK(fails("block --list list --replace 10.77.0.1 --except 10.0.0.0/8", 2,
			    "leaves no address"));
		CHECK(!reaches(47, 1, 80) && reaches(48, 1, 80));
		CHECK(does("block --list list --replace 10.0.0.0/8 --except 10.77.0.1 --except "
			   "10.77.0.44/30 "
			   "--force=lost-denial"));
		CHECK(reaches(47, 1, 80) && !reaches(48, 1, 80));
	}
	TEST("a vport that comes under a block is reported, and does not stop the list's refresh")
	{
		CHECK(does("block --list list --replace 10.77.0.2/31"));
		CHECK(does("status") && !strstr(printed, "is blocked"));
		CHECK(adds_vport(2, "") &&
		      fails("status", 1, "address-blocked: vm2*10.77.0.2 is blocked"));
		CHECK(does("block --list list --replace 10.77.0.2/31 10.77.0.47") &&
		      !reaches(47, 1, 80));
	}
	TEST("a NUL or an open quote does not cut a file of vports or of rules short")
	{
		static const char text[] = "vm1 --dev tap1\n\0vm2 --dev tap2\n";

		CHECK(file_replace(LIST_FILE, text, sizeof(text) - 1) == 0);
		CHECK(fails("vport apply --prune " LIST_FILE, 2, "list:2:*NUL"));
		CHECK(fails("import nft " LIST_FILE, 2, "list:2:*NUL"));
		CHECK(writes(LIST_FILE, "vm3 --tag 'a=b --profile strict\n"));
		CHECK(fails("vport apply " LIST_FILE, 2, "not closed*list:1:"));
	}
	TEST("nor does a comment that ends with CR; and an empty file of vports is refused")
	{
		CHECK(writes(LIST_FILE, "\xef\xbb\xbf# VMs\rvm7 --mac 02:00:00:00:99:07\r"));
		CHECK(shows("vport apply --dry-run " LIST_FILE, "+ vm7"));
		CHECK(writes(LIST_FILE, "default drop # all\rfrom"));
		CHECK(fails("policy check " LIST_FILE, 2, "list:2:"));
		CHECK(fails("policy apply " LIST_FILE, 2, "list:2:"));
		CHECK(writes(LIST_FILE, "\r\n"));
		CHECK(fails("vport apply --prune " LIST_FILE, 2, "the file is empty"));
	}
}

/* ---- Trace, diff, assertions and the report -------------------------------------------------- */

enum { FIRST_PROBE = 64, PROBES = 16, SPACES = 3, ENTRIES = 3 }; /* odd probes are IPv6 */

#define text(...)  arena_printf(&arena, __VA_ARGS__)
#define OTHER_FILE "/etc/dfw/other.dfw"
#define FROM_G	   "r: allow in from g service tcp 80\n"

static struct arena arena;
/* The members of g: everywhere, in the network of vm1, and in that of vm2. */
static struct entry {
	bool v6;
	int first, last;
} entries[SPACES][ENTRIES];

static const char *peer_text(int peer, bool v6)
{
	return text(v6 ? "fd77::%x" : "10.77.0.%d", peer);
}

static const char *probe_text(int probe)
{
	return peer_text(FIRST_PROBE + probe / 2, probe & 1);
}

static bool is_entered(int probe, int vm)
{
	const int peer = FIRST_PROBE + probe / 2;

	for (int i = 0; i < 2 * ENTRIES; i++) {
		const struct entry *entry = &entries[i < ENTRIES ? 0 : vm][i % ENTRIES];

		if (entry->v6 == (probe & 1) && entry->first <= peer && peer <= entry->last)
			return true;
	}
	return false;
}

static bool replaces_entries(int space)
{
	static const char *const options[SPACES] = {"", "--network default", "--network acme"};
	FILE *file = fopen(LIST_FILE, "we");

	for (struct entry *entry = entries[space]; entry < entries[space] + ENTRIES; entry++) {
		const int first = FIRST_PROBE + (int)below(PROBES / 2), bits = (int)below(3);
		const struct span span = {one_in(2), first >> bits << bits, bits};

		if (one_in(2)) {
			*entry = (struct entry){span.v6, first, first + (int)below(3)};
			fprintf(file, "%s-%s", peer_text(first, span.v6),
				peer_text(entry->last, span.v6));
		} else {
			*entry = (struct entry){span.v6, span.first, span.first + (1 << bits) - 1};
			print_span(file, span);
		}
		fputs("\n", file);
	}
	print_ballast(file, one_in(3) ? 4500 : 0);
	fclose(file);
	return does(text("group add g --replace --file " LIST_FILE " %s", options[space]));
}

/* Writes a policy with a zone for each probe, and the rules. */
static bool writes_zones(const char *path, const char *rules)
{
	const char *zones = "group g { }\n";

	for (int probe = 0; probe < PROBES; probe++)
		zones = text("%sgroup p%d { %s }\n", zones, probe, probe_text(probe));
	return writes(path, text("%sb: drop in from 100.64.0.0/10\n"
				 "far: drop in from 10.77.0.72/29, fd77::48/125\n%s",
				 zones, rules));
}

/* Returns a rule or an assertion for each probe at each VM. Number `wrong` has the other action. */
static const char *spelt_out(const char *keyword, int wrong)
{
	const char *lines = "";

	for (int i = 0; i < 2 * PROBES; i++) {
		const bool allows = is_entered(i / 2, 1 + i % 2) != (i == wrong);

		lines = text("%s%s %s in from %s to vport vm%d service tcp 80\n", lines, keyword,
			     allows ? "allow" : "drop", probe_text(i / 2), 1 + i % 2);
	}
	return lines;
}

static bool assertions_agree(void)
{
	const int wrong = (int)below(2 * PROBES);

	return writes_zones(OTHER_FILE, text(FROM_G "%s", spelt_out("assert", -1))) &&
	       does("policy test --strict " OTHER_FILE) &&
	       writes_zones(OTHER_FILE, text(FROM_G "%s", spelt_out("assert", wrong))) &&
	       fails("policy test " OTHER_FILE, 1, "is broken");
}

static bool diff_agrees(void)
{
	const int wrong = (int)below(2 * PROBES);

	return writes_zones(OTHER_FILE, spelt_out("", -1)) &&
	       shows("-j policy diff active " OTHER_FILE, "{'changes':[]}") &&
	       writes_zones(OTHER_FILE, spelt_out("", wrong)) &&
	       shows("-j policy diff active " OTHER_FILE, "{'changes':[{'direction':'in'}]}");
}

static bool report_agrees(void)
{
	_cleanup_json_ json_t *report = does("-j report") ? json_within(printed) : NULL;
	const json_t *cell;
	int nr = 0, probe, vm;
	size_t i;

	json_array_foreach (json_object_get(report, "cells"), i, cell) {
		const char *ends = text("%s %s", json_text(cell, "from"), json_text(cell, "to"));

		if (sscanf(ends, "p%d z%d", &probe, &vm) == 2)
			nr += streq(json_text(cell, "state"), "open") == is_entered(probe, vm);
	}
	return or_show(nr == 2 * PROBES, "report");
}

/* A trace of an address runs the datapath, and one of a prefix asks the policy. */
static bool trace_agrees(int probe, int vm)
{
	const char *command =
		text("trace --exit-code 80 --to vm%d --from %s", vm, probe_text(probe));
	const bool in = is_entered(probe, vm);
	struct conversation c = {vm, FIRST_PROBE + probe / 2, probe & 1, .vm_port = 80};

	return segment(&c, true, TH_SYN, 0) == in && fails(command, !in, "") &&
	       fails(text("%s/%d", command, c.v6 ? 128 : 32), !in, "");
}

static void test_analyses(void)
{
	TEST("trace, diff, assertions and the report agree with a slow loop over a list's entries")
	{
		CHECK(does("block --list list --replace 192.0.2.1") &&
		      does("vport set vm1 --tag app=z1"));
		CHECK(does("vport set vm2 --tag app=z2 --network acme"));
		CHECK(writes_zones(POLICY_FILE, FROM_G) && does("policy apply " POLICY_FILE));
		CHECK(replaces_entries(1) && replaces_entries(2));
		for (int step = 0; step < (check_quickly() ? 3 : 20) && check_state.ok; step++) {
			CHECK(replaces_entries(step % SPACES));
			CHECK(assertions_agree());
			CHECK(diff_agrees());
			CHECK(report_agrees());
			for (int i = 0; i < 4; i++)
				CHECK(trace_agrees((int)below(PROBES), 1 + i % 2));
		}
	}
	arena_free(&arena);
}

static void test_expiry(void)
{
	for (int ballast = 0; ballast <= 4500; ballast += 4500)
		TEST(ballast ? "...also in a long list"
			     : "a permanent prefix within, beside or around a timed one outlasts "
			       "it")
		{
			FILE *file = fopen(LIST_FILE, "we");

			print_ballast(file, ballast);
			fputs("10.77.0.80/29\n10.77.0.93\n10.77.0.96/30\n", file);
			fclose(file);
			CHECK(enforces("r: allow in service tcp 80\n"));
			CHECK(does("block --list list --replace 10.77.0.82/31 10.77.0.88/30 "
				   "10.77.0.92/31"));
			CHECK(does("block --for 3s --file " LIST_FILE));
			CHECK(!reaches(80, 1, 80) && !reaches(99, 1, 80));
			poll(NULL, 0, 5000);
			for (int peer = 80; peer < 100; peer++)
				CHECK(reaches(peer, 1, 80) !=
				      (peer / 2 == 41 || (peer >= 88 && peer < 94)));
		}
}

int main(void)
{
	host_begin();
	if (getrandom(&random_state, sizeof(random_state), 0) < 0)
		host_fail("getrandom");
	random_state |= 1;
	TEST("dfwd starts, and takes a vport")
	{
		CHECK(dfwd_start() && enforces("default in drop\n") && adds_vport(1, ""));
	}
	test_random();
	test_list();
	test_untidy_input();
	test_analyses();
	test_expiry();
	return host_end();
}
