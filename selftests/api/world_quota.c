// SPDX-License-Identifier: GPL-2.0
/* Checks that each tenant has a share of the limits, and that what one tenant uses up, or fails to
 * build, concerns no other. VM 1 is acme's, and VM 2 is bolt's. */
#include <dfw/maps.h>

#include "server/access/access.h"
#include "libdfw/model/policy/bundle.h"
#include "libdfw/model/state_file.h"
#include "ops/policy/revisions.h"
#include "libdfw/pins/view_pins.h"
#include "policy/language/model.h"
#include "selftests/cluster/bundles.h"
#include "selftests/support/dfwd_ctl.h"
#include "selftests/support/world/world.h"

#define text(...) arena_printf(&arena, __VA_ARGS__)

#define WEB "web: allow in service tcp 80\n"

static struct arena arena;

/* Calls an operation as the editor of a tier. `printed` gets the reply. */
static bool editor_calls(const char *tier, const char *operation, json_t *arguments)
{
	const struct api_user user = {
		.name = tier, .role = USER_EDITOR, .tiers = {.items = &tier, .nr = 1}, .id = "0"};
	_cleanup_json_ json_t *reply = NULL;
	const enum dfw_status status = access_call(&(struct dfw_context){.instance = "t"}, &user,
						   operation, arguments, &reply);

	free(printed);
	printed = json_dumps(reply, JSON_COMPACT);
	return status == DFW_DONE;
}

static const char *tier_text(const char *tier, const char *rules)
{
	return text("tier %s applied-to tag tenant=%s {\n" WEB "%s}\n", tier, tier, rules);
}

static bool editor_applies(const char *tier, const char *groups, const char *rules)
{
	json_t *view = json_sprintf("%s\n%s", groups, tier_text(tier, rules));
	json_t *arguments = json_bundle("p.dfw", view);

	/* The denials that fill a share stand after an allowance. */
	json_object_set_new(arguments, "force", json_pack("[s]", "void-denial"));
	return editor_calls(tier, "policy-apply", arguments);
}

static bool acme_exceeds(const char *limit)
{
	return or_show(has_words(printed, text("tier acme: *its share*(limit %s)", limit)), limit);
}

static const char *site(const char *acme_rules, const char *more)
{
	return text("default in drop\ntier infra {\nssh: allow in service tcp 22\n}\n%s%s%s",
		    tier_text("acme", acme_rules), tier_text("bolt", ""), more);
}

/* Applies the operator's text in place of both tenants' parts. */
static bool resets(const char *policy)
{
	return writes(POLICY_FILE, policy) &&
	       does("policy apply --reclaim acme --reclaim bolt " ANYWAY " " POLICY_FILE);
}

/* Repeats a text, with the numbers from 1 to `nr` in place of each '@'. */
static const char *repeat(int nr, const char *pattern)
{
	_cleanup_free_ char *all = NULL;
	size_t bytes;
	FILE *out = open_memstream(&all, &bytes);

	for (int i = 1; i <= nr; i++)
		for (const char *at = pattern; *at; at++) {
			if (*at == '@')
				fprintf(out, "%d", i);
			else
				fputc(*at, out);
		}
	fclose(out);
	return arena_strdup(&arena, all);
}

#define RANGES(nr) repeat(nr, "r@: drop in from 2001:@::1-2001:@::fffe\n") /* 30 prefixes each */
#define VLANS(nr)  repeat(nr, "v@: drop in vlan @\n")
#define DSCPS(nr)  repeat(nr, "d@: drop in dscp @\n")
#define FOUR_PATTERNS(x)                                                                   \
	"p: allow out to fqdn \"*." x ".pay.test\", fqdn \"*." x ".p*.test\", fqdn \"*." x \
	".pa*.test\", fqdn \"*." x ".pay*.test\"\n"

static void test_shares(void)
{
	/* With 512 tenants the shares are so small that they are reached quickly. */
	const char *crowd = repeat(510, "tier t@ applied-to vport t@ { }\n");
	const char *quota_of_bolt = NULL;

	TEST("an editor sees the own use and share, and no other")
	{
		CHECK(resets(site("", crowd)) && editor_applies("bolt", "", RANGES(2)));
		CHECK(editor_calls("bolt", "quota", NULL) && !strstr(printed, "acme"));
		quota_of_bolt = arena_strdup(&arena, printed);
		CHECK(!editor_calls("bolt", "quota", json_pack("{s:s}", "tier", "acme")));
		CHECK(shows("quota bolt", "range-prefixes* 60 *1792"));
	}
	TEST("a refusal names the tier and the limit")
	{
		CHECK(!editor_applies("acme", "", RANGES(60)) && acme_exceeds("range-prefixes"));
		CHECK(!editor_applies("acme", "", repeat(3000, "# a comment\n")) &&
		      acme_exceeds("text-bytes"));
		CHECK(!editor_applies("acme", "", text("%s%s", VLANS(70), DSCPS(63))) &&
		      acme_exceeds("field-classes"));
		CHECK(!editor_applies("acme", "",
				      FOUR_PATTERNS("a") "q: drop out to fqdn \"*.test\"\n") &&
		      acme_exceeds("name-matches"));
	}
	TEST("a tenant that uses its share changes nothing for the others")
	{
		CHECK(editor_applies("acme", "", RANGES(59)));
		CHECK(editor_calls("bolt", "quota", NULL) && streq(printed, quota_of_bolt));
		CHECK(editor_applies("bolt", "", RANGES(59)));
	}
	TEST("an added member costs an entry for each group that contains it")
	{
		_cleanup_json_ json_t *members = json_array();
		const char *groups =
			text("group acme-a { }\n%s", repeat(200, "group acme-g@ { acme-a }\n"));

		for (int i = 0; i < 200; i++)
			json_array_append_new(members, json_sprintf("10.1.%d.0/24", i));
		CHECK(editor_applies("acme", groups, repeat(200, "r@: drop in from acme-g@\n")));
		CHECK(!editor_calls(
			      "acme", "group-add",
			      json_pack("{s:s, s:O}", "name", "acme-a", "members", members)) &&
		      acme_exceeds("entries"));
		CHECK(editor_calls("acme", "group-add",
				   json_pack("{s:s, s:O}", "name", "acme-g1", "members", members)));
	}
	TEST("the operator may exceed a share, and the editor then cannot raise that use")
	{
		CHECK(resets(site(RANGES(70), crowd)));
		CHECK(!editor_applies("acme", "", RANGES(71)) && acme_exceeds("range-prefixes"));
		CHECK(editor_applies("acme", "", text("%sx: drop in service tcp 9\n", RANGES(69))));
	}
}

#define SHARED_GROUP "group shared-all { tag all }\n"

static bool acme_tags(const char *key, const char *value)
{
	return editor_calls("acme", "vport-set",
			    json_pack("{s:s, s:{s:s?}}", "name", "vm1", "tag_changes", key, value));
}

/* A dry run that gives vm1, and perhaps vm3, a tag with so many values. */
static bool acme_may_tag(int nr_values, bool both)
{
	json_t *vms = json_pack("[{s:s, s:{s:s}}]", "name", "vm1", "tag_changes", "acme-k",
				repeat(nr_values, "a@;"));

	if (both)
		json_array_append_new(vms, json_pack("{s:s, s:{s:s}}", "name", "vm3", "tag_changes",
						     "acme-k", repeat(nr_values, "b@;")));
	return editor_calls("acme", "vm-set", json_pack("{s:o, s:b}", "vms", vms, "dry_run", true));
}

static bool acme_matches_patterns(int nr)
{
	return editor_applies("acme", text("group acme-g {\n%s}", repeat(nr, "tag acme-k=*x@\n")),
			      "r: drop in from acme-g\n");
}

static bool acme_nests_shared_group(int nr)
{
	const char *groups = text(SHARED_GROUP "%s", repeat(nr, "group acme-@ { shared-all }\n"));

	return editor_applies("acme", groups, repeat(nr, "r@: drop in from acme-@\n"));
}

static void test_hidden_costs(void)
{
	const char *crowd = repeat(510, "tier t@ applied-to vport t@ { }\n");
	const char *many_values = text("%sa;b;c;d;e;f;g;h;i;j;k;l;m;n;o", repeat(99, "@;"));

	TEST("a disabled rule counts, since the parser expands it")
	{
		const char *rule = "r@: drop in from 2001:@::1-2001:@::fffe disabled\n";

		CHECK(resets(site("", text("%s" SHARED_GROUP, crowd))));
		CHECK(editor_applies("acme", "", repeat(59, rule)));
		CHECK(!editor_applies("acme", "", repeat(60, rule)) &&
		      acme_exceeds("range-prefixes"));
	}
	TEST("an editor's tags leave the operator space on the vport")
	{
		CHECK(editor_applies("acme", "", "") && acme_tags("acme-k", many_values));
		CHECK(!acme_tags("acme-more", many_values) && acme_exceeds("tag-bytes"));
		CHECK(acme_tags("acme-more", "short") && acme_tags("acme-more", NULL));
	}
	TEST("a pattern costs a match for each value of the tier's vports")
	{
		CHECK(acme_matches_patterns(50));
		CHECK(!acme_matches_patterns(1550) && acme_exceeds("compile-steps"));
		CHECK(acme_tags("acme-k", NULL) && acme_matches_patterns(1550));
		CHECK(!acme_tags("acme-k", many_values) && acme_exceeds("compile-steps"));
	}
	TEST("the tags of several VMs in one call count together")
	{
		int nr_values = 4;

		CHECK(adds_vport(3, "--tag tenant=acme") && acme_may_tag(1, true));
		while (nr_values < 72 && acme_may_tag(nr_values + 4, false))
			nr_values += 4;
		CHECK(acme_may_tag(nr_values, false));
		CHECK(!acme_may_tag(nr_values, true) && acme_exceeds("compile-steps"));
		CHECK(does("vport del vm3"));
	}
	TEST("a shared group's vports cost entries in each group that contains it")
	{
		for (int i = 1; i <= 9; i++)
			CHECK(does(text("vport add far%d --dev far%d --mac 02:00:00:00:7a:0%d "
					"--tag all=1 %s",
					i, i, i, repeat(10, text("--ip=10.8.%d.@ ", i)))));
		CHECK(acme_nests_shared_group(40));
		CHECK(!acme_nests_shared_group(400) && acme_exceeds("entries"));
		for (int i = 1; i <= 9; i++)
			CHECK(does(text("vport del far%d", i)));
	}
	TEST("a tier has a share of timed rules")
	{
		const char *rule = "r@: drop in schedule \"mon\"\n";

		CHECK(editor_applies("acme", "", repeat(256, rule)));
		CHECK(!editor_applies("acme", "", repeat(257, rule)) &&
		      acme_exceeds("timed-rules"));
	}
	TEST("a tier cannot make the hosts compile each second by rules that end")
	{
		CHECK(!editor_applies("acme", "", repeat(9, "r@: drop in for 360@s\n")) &&
		      acme_exceeds("rule-ends"));
		CHECK(editor_applies("acme", "", repeat(20, "r@: drop in for @h\n")));
		CHECK(editor_applies("acme", "", repeat(8, "r@: drop in for 360@s\n")));
	}
	TEST("...nor by equal lifetimes that begin a second apart")
	{
		const char *rule = "s@: drop in for 1h\n";

		for (int nr = 1; nr <= 8; nr++) {
			CHECK(editor_applies("acme", "", repeat(nr, rule)));
			poll(NULL, 0, 1000);
		}
		CHECK(!editor_applies("acme", "", repeat(9, rule)) && acme_exceeds("rule-ends"));
	}
}

static void test_products(void)
{
	TEST("one tenant's VLANs and another's code points do not multiply into a refusal")
	{
		CHECK(resets(site("", "")) && editor_applies("acme", "", VLANS(300)));
		CHECK(editor_applies("bolt", "", DSCPS(63)) && does("status"));
		CHECK(reaches(20, 1, 80) && reaches(20, 2, 80) && !reaches(20, 2, 81));
	}
	TEST("two tenants and the operator each have their patterns for one name")
	{
		CHECK(resets(site("", "tier last {\n" FOUR_PATTERNS("a") "}\n")));
		CHECK(editor_applies("acme", "", FOUR_PATTERNS("a*")));
		CHECK(editor_applies("bolt", "", FOUR_PATTERNS("*a")));
	}
	TEST("...but not on one vport")
	{
		CHECK(writes(POLICY_FILE,
			     site(FOUR_PATTERNS("a*"),
				  "tier last {\n" FOUR_PATTERNS(
					  "a") "}\n"
					       "tier wide applied-to tag tenant {\n" FOUR_PATTERNS(
						       "*a") "}\n")));
		CHECK(fails("policy apply " POLICY_FILE, 2, "acme: *vm1*name-matches"));
	}
}

static void test_closing(void)
{
	const char *heavy =
		text("%s%s", repeat(300, "v@: drop in vlan @ applied-to tag heavy\n"), DSCPS(63));
	struct conversation own = {.vm = 1, .peer = 20, .vm_port = 80};
	struct conversation other = {.vm = 2, .peer = 20, .vm_port = 80};

	TEST("a tier that does not build closes its vports, and no others")
	{
		CHECK(resets(site(heavy, "")) && handshake(&own) && handshake(&other));
		CHECK(adds_vport(3, "--tag tenant=acme --tag heavy=1"));
		CHECK(!goes_on(&own) && !reaches(20, 3, 80) && goes_on(&other));
		CHECK(reaches(20, 1, 22) && soon_shows("drops", "acme/dfw-closed"));
		CHECK(fails("status", 1, "tier-closed*tier acme*16384 combinations"));
	}
	TEST("the others still change their rules, and dfwd restarts")
	{
		CHECK(editor_applies("bolt", "", "x: allow in service tcp 81\n"));
		CHECK(dfwd_restarts() && reaches(20, 2, 81) && !reaches(20, 1, 80));
		CHECK(does("policy apply --dry-run " POLICY_FILE) && does("rules vm1"));
		CHECK(dfwctl("policy lint " POLICY_FILE) >= 0);
	}
	TEST("the tier opens when the cause is gone")
	{
		CHECK(does("vport del vm3") && reaches(20, 1, 80));
		CHECK(dfwctl("status") >= 0 && !strstr(printed, "tier-closed"));
	}
	TEST("a policy that would close a tier is refused, also by the dry run")
	{
		CHECK(writes(POLICY_FILE, site(text("%s%s", VLANS(300), DSCPS(63)), "")));
		CHECK(fails("policy apply --dry-run " POLICY_FILE, 2, "acme: *16384 combinations"));
		CHECK(fails("policy apply " POLICY_FILE, 2, "acme: *16384 combinations"));
	}
}

static void test_history(void)
{
	TEST("a busy editor displaces only the own generations")
	{
		unsigned int own = 0;

		CHECK(resets(site("", "")) && revisions_active("t", &own) == 0);
		for (int port = 1; port <= POLICY_REVISIONS_KEPT + 1; port++)
			CHECK(editor_applies("acme", "",
					     text("x: allow in service tcp %d\n", port)));
		CHECK(fails(text("policy show %u", own + 1), 2, "does not have it"));
		CHECK(does(text("policy rollback --part acme %u", own)));
		CHECK(!reaches(20, 1, POLICY_REVISIONS_KEPT + 1) && reaches(20, 1, 80));
	}
}

static int count_entry(const void *key UNUSED, const void *value UNUSED, void *nr)
{
	++*(int *)nr;
	return 0;
}

static int count_limits(int vm)
{
	_cleanup_close_ int map = bpf_obj_get(text("/sys/fs/bpf/dfw/t/vports/vm%d/limits", vm));
	int nr = 0;

	CHECK(map_each(map, count_entry, &nr) == 0);
	return nr;
}

static bool acme_has_one_limit(void)
{
	return count_limits(1) == 1;
}

static bool connects_to(int vm, uint16_t port)
{
	return handshake(&(struct conversation){.vm = vm, .peer = 20, .vm_port = port});
}

static bool datagram_from(int source, int vm)
{
	struct side peer = dual_side(20), own = dual_side(vm);
	struct frame frame;

	peer.ip4[2] = (uint8_t)(1 + source / 250);
	peer.ip4[3] = (uint8_t)(1 + source % 250);
	frame = frame_ip(&peer, &own, false, IPPROTO_UDP);
	frame_udp(&frame, new_syn(0).source, 5000, 8);
	return frame_passes(vm, true, &frame);
}

#define ONE_FLOW   "one: allow in service tcp 5000 max-flows 1\n"
#define PER_SOURCE "each: allow in service udp 5000 limit 1/hour burst 1 per source\n"

static void test_limit_maps(void)
{
	TEST("a rule's count of flows outlasts the growth of its map, and former rules are swept")
	{
		const char *many = repeat(600, "m@: allow in service tcp @ max-flows 5\n");

		CHECK(editor_applies("acme", "", ONE_FLOW));
		CHECK(connects_to(1, 5000) && !connects_to(1, 5000));
		CHECK(editor_applies("acme", "", text(ONE_FLOW "%s", many)));
		CHECK(reaches(20, 1, 500) && reaches(20, 1, 600) && !connects_to(1, 5000));
		CHECK(count_limits(1) == 3 && count_limits(2) == 0);
		CHECK(editor_applies("acme", "", ONE_FLOW) && until(acme_has_one_limit));
		CHECK(!connects_to(1, 5000));
	}
	TEST("a new vport does not inherit the counts of the one that had its slot")
	{
		for (int i = 0; i < 2; i++)
			CHECK(adds_vport(3, "--tag tenant=acme") && connects_to(3, 5000) &&
			      !connects_to(3, 5000) && does("vport del vm3"));
	}
	TEST("a flood of sources fills no map, and evicts no bucket of a neighbour")
	{
		const int nr = check_quickly() ? 100 : 4 * DFW_LIMIT_SOURCES;

		CHECK(editor_applies("acme", "", PER_SOURCE) &&
		      editor_applies("bolt", "", PER_SOURCE));
		CHECK(datagram_from(0, 2) && !datagram_from(0, 2));
		for (int i = 0; i < nr && check_state.ok; i++)
			CHECK(datagram_from(i, 1));
		CHECK(!datagram_from(0, 2) && datagram_from(1, 2));
	}
}

/* Counts the lines of dfwd's log that have these words. */
static int count_logged(const char *words)
{
	int nr = 0;

	read_printed(host->log);
	for (char *rest = printed, *line; (line = strsep(&rest, "\n"));)
		nr += has_words(line, words);
	return nr;
}

/* The VM at the third tap announces a new address, from the MAC of VM `vm`. */
static void claim_address(int vm, uint8_t last_byte)
{
	const struct side own = dual_side(vm), all = {.mac = {255, 255, 255, 255, 255, 255}};
	const uint8_t address[4] = {10, 77, 0, last_byte}, nobody[6] = {};
	struct frame frame = frame_ethernet(&own, &all, 0x0806);

	frame_arp(&frame, 1, own.mac, address, nobody, address);
	frame_passes(3, false, &frame);
}

/* The new vport has another MAC, or the flow log would take it for the same VM. */
static bool replaces_vm3(void)
{
	return does("vport del vm3") &&
	       does("vport add heir --dev tap3 --mac 02:00:00:00:77:09 --ip 10.77.0.9 "
		    "--profile learns");
}

static void test_slot_reuse(void)
{
	const struct frame to_heir = tcp_frame(9, true, new_syn(6101));

	TEST("a vport's last events keep its name, although another gets its slot at once")
	{
		CHECK(resets("profile learns { learn-addresses on }\n"
			     "early: drop in service tcp 6100 log\nlate: drop in log\n"));
		for (int i = 0; i < 3; i++) {
			CHECK(adds_vport(3, "") && !reaches(20, 3, 6100) && replaces_vm3());
			CHECK(!device_passes(host->taps[3], true, &to_heir));
			CHECK(soon_shows("drops --vport heir", ":6101") &&
			      !strstr(printed, ":6100"));
			CHECK(soon_shows("flow history --by vport --only heir", "late") &&
			      !strstr(printed, "early"));
			CHECK(shows("rules heir", "early drop 0 0 *late drop 1 "));
			CHECK(does("vport del heir"));
		}
		CHECK(count_logged("vport=vm3 *dport=6100") == 3);
		CHECK(shows("drops --vport vm3", ":6100") &&
		      shows("flow history --by vport --only vm3", "early"));
	}
	TEST("...nor does the other learn an address that the first has claimed")
	{
		CHECK(adds_vport(3, "--profile learns"));
		poll(NULL, 0, 100);
		claim_address(3, 100);
		poll(NULL, 0, 100);
		CHECK(replaces_vm3());
		poll(NULL, 0, 100);
		claim_address(9, 101);
		CHECK(soon_shows("vport show heir", "10.77.0.101") &&
		      !strstr(printed, "10.77.0.100"));
		CHECK(does("vport del heir"));
	}
}

static void test_floods(void)
{
	TEST("a flood hides no drop record and no logged verdict of the vport 32 slots on")
	{
		CHECK(resets("default in drop log\n"));
		for (int slot = 2; slot < 32; slot++)
			CHECK(does(text("vport add idle%d --dev idle%d --mac 02:00:00:00:78:%02x",
					slot, slot, slot)));
		CHECK(adds_vport(3, ""));
		for (int i = 0; i < 300; i++)
			CHECK(!reaches(20, 1, 6000));
		for (uint16_t port = 6001; port <= 6003; port++)
			CHECK(!reaches(20, 3, port));
		CHECK(soon_shows("drops --vport vm3", "6001*6002*6003"));
		CHECK(count_logged("vport=vm3 *dport=600") == 3);
	}
	TEST("a flood of requests keeps no audit line out of the log")
	{
		for (int i = 0; i < 600; i++)
			json_decref(
				host_request("vport-del", json_pack("{s:s}", "name", "nobody")));
		CHECK(count_logged("audit: *nobody") == 600);
	}
}

static uint64_t events_lost(void)
{
	_cleanup_close_ int map = bpf_obj_get("/sys/fs/bpf/dfw/t/event_losses");
	uint64_t sum = 0;

	percpu_sum(map, 0, &sum, sizeof(sum));
	return sum;
}

static void test_many_vports(void)
{
	TEST("a tier gets fewer classes where they would enlarge the rule sets of many vports")
	{
		const char *rules = repeat(4200, "r@: drop in from 2001:@::1\n");

		CHECK(resets(site("", "")) && editor_applies("acme", "", rules));
		CHECK(editor_applies("acme", "", ""));
		for (int i = 0; i < 256; i++)
			CHECK(does(text("vport add off%d --dev off%d --mac 02:00:00:00:79:%02x", i,
					i, i)));
		CHECK(!editor_applies("acme", "", rules) && acme_exceeds("classes"));
		CHECK(shows("quota acme", " classes* 4096*field-classes"));
		CHECK(shows("quota acme", "assured-classes* 2048"));
	}
}

/* Compiles for the vports v0, which is bolt's, and v1 and onwards, which are acme's. */
static struct compiled *compile_crowd(const struct policy *policy, size_t nr_vports)
{
	static const struct policy_tag acme = {"tenant", "acme"}, bolt = {"tenant", "bolt"};
	struct policy_vport *vports = arena_new(&arena, struct policy_vport, nr_vports);
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	struct compiled *compiled;

	for (size_t i = 0; i < nr_vports; i++)
		vports[i] = (struct policy_vport){.name = text("v%zu", i),
						  .tags = i ? &acme : &bolt,
						  .nr_tags = 1,
						  .here = true};
	if (policy_compile_with(policy, vports, nr_vports, NULL, 0, &compiled, &errors) < 0)
		host_fail("the policy does not compile");
	return compiled;
}

static void test_classes_of_all(void)
{
	TEST("if the classes of all tenants are too many, only the tier with the most is closed")
	{
		const char *acme = text(
			"%s%s", repeat(4000, "r@: drop in from 2001:@::1 applied-to vport v1\n"),
			repeat(1400, "v@: drop from ::2 to ::2 applied-to vport v@\n"));
		const char *bolt = repeat(3000, "r@: drop in from 2002:@::1\n");
		const struct policy_bundle *bundle =
			BUNDLE("p.dfw", arena_printf(&arena, "%s%s", tier_text("acme", acme),
						     tier_text("bolt", bolt)));
		_cleanup_(policy_errors_free) struct policy_errors errors = {};
		_cleanup_policy_ struct policy *policy = NULL;
		struct compiled *few, *many;

		CHECK(bundle_parse(bundle, &policy, &errors) == 0);
		/* In their smallest form, these references would be far from the limit. */
		policy->options.row_form = ROWS_BY_CLASS;
		few = compile_crowd(policy, 10);
		many = compile_crowd(policy, 1400);
		CHECK(few->closed.nr == 0 && many->closed.nr == 1);
		CHECK(streq(many->closed.items[0].name, "acme"));
		CHECK(compiled_refuse_closing(many, few, &errors) == 0);
		CHECK(compiled_refuse_crowding(many, few, policy, (struct edited_tier){"bolt", 1},
					       &errors) == -EINVAL &&
		      streq(errors.list[0].file, "bolt") &&
		      strstr(errors.list[0].text, "limit classes"));
		compiled_free(few);
		compiled_free(many);
	}
}

static void test_whole_limits(void)
{
	TEST("a vport that fills the ring of events leaves space for its neighbour's")
	{
		uint64_t lost;

		dfwd_end(SIGKILL);
		for (int i = 0; i < 20000 && events_lost() < 100; i++) {
			CHECK(!reaches(20, 1, 6000));
			poll(NULL, 0, 4);
		}
		lost = events_lost();
		CHECK(lost > 0 && !reaches(20, 2, 6000) && events_lost() == lost);
		CHECK(dfwd_start());
	}
	TEST("the compiler stops at a tier that exceeds a pooled limit by itself, and names it")
	{
		const char *groups = text("group acme-a {\n%s}\n%s", repeat(4100, "10.0.0.1\n"),
					  repeat(4100, "group acme-g@ { acme-a }\n"));

		CHECK(writes(POLICY_FILE,
			     site(repeat(4100, "r@: drop in from acme-g@\n"), groups)));
		CHECK(fails("policy apply " POLICY_FILE, 2, "acme: *(limit entries)"));
	}
}

int main(void)
{
	host_begin();
	if (!dfwd_start() || !adds_vport(1, "--tag tenant=acme") ||
	    !adds_vport(2, "--tag tenant=bolt"))
		host_fail("no dfwd");
	test_shares();
	test_hidden_costs();
	test_products();
	test_closing();
	if (!check_quickly())
		test_history();
	test_limit_maps();
	test_slot_reuse();
	if (!check_quickly()) {
		test_floods();
		test_whole_limits();
		test_many_vports();
		test_classes_of_all();
	}
	arena_free(&arena);
	return host_end();
}
