// SPDX-License-Identifier: GPL-2.0
/* No routine command erases a colleague's work: files and drift, loaded lists, lost and void
 * denials, and the base and the owner of a change. Each refusal is checked by a packet. */
#include "server/access/access.h"
#include "selftests/cluster/bundles.h"
#include "selftests/support/dfwd_ctl.h"

#define text(...)  arena_printf(&arena, __VA_ARGS__)
#define LIST_FILE  "/etc/dfw/list"
#define APPLY	   "policy apply " POLICY_FILE
#define FORCED	   " --force=lost-denial"
#define OTHER_FILE "/etc/dfw/other.txt"

#define SITE "group office { 10.9.0.0/16 }\nweb: allow in service tcp 443\ndefault out allow\n"

static struct arena arena;
static json_t *last_reply;

static bool accepts(const char *policy)
{
	return writes(POLICY_FILE, policy) && does(APPLY);
}

static bool refuses(const char *policy, const char *wanted)
{
	return writes(POLICY_FILE, policy) && fails(APPLY, 2, wanted);
}

static int generation(void)
{
	return (int)number_of("-j status", "generation");
}

/* Calls an operation as a user of the API, who is the editor of tier acme if that is its name. */
static bool calls(const char *name, const char *operation, json_t *arguments)
{
	struct api_user user = {.name = name, .role = USER_OPERATOR, .id = name};

	if (streq(name, "acme")) {
		user.role = USER_EDITOR;
		user.tiers = (struct string_list){.items = &name, .nr = 1};
	}
	json_decref(TAKE_PTR(last_reply));
	access_call(&(struct dfw_context){.instance = "t"}, &user, operation, arguments,
		    &last_reply);
	return json_object_get(last_reply, "result");
}

static bool was_refused(const char *code, const char *wanted)
{
	const char *error = json_text_or(last_reply, "error", "done");

	if (streq(json_text(last_reply, "code"), code) && has_words(error, wanted))
		return true;
	printf("# the reply: %s: %s\n", json_text_or(last_reply, "code", "-"), error);
	return false;
}

static bool adds_rule(const char *user, const char *rule, int confirm_s)
{
	json_t *arguments = json_pack("{s:s, s:b}", "rule", rule, "first", true);

	if (confirm_s)
		json_object_set_new(arguments, "confirm_s", json_integer(confirm_s));
	return calls(user, "rule-add", arguments);
}

static bool edits_to(const char *policy)
{
	json_t *edit = json_bundle("p.dfw", json_string(policy));

	json_object_set_new(edit, "base", json_integer(generation()));
	return calls("bob", "policy-edit", edit);
}

static void test_drift(void)
{
	const char *incident = "incident: drop in from 10.77.0.20";

	TEST("a file does not undo an edit, and the refusal shows it")
	{
		CHECK(enforces(SITE) && does("policy diff --exit-code") && reaches(20, 1, 443));
		CHECK(does(text("rule add %s --first", incident)));
		CHECK(refuses(SITE "# new\n", "+ default/incident: drop in from 10.77.0.20*"
					      "policy show*--force=undone-work"));
		CHECK(fails(APPLY " --dry-run", 2, "incident") &&
		      fails(APPLY " --force", 2, "incident"));
		CHECK(does("policy stage " POLICY_FILE) && fails("stage promote", 2, "incident"));
		CHECK(does("stage discard") && !reaches(20, 1, 443));
		CHECK(fails("policy diff --exit-code", 1, "incident") && does("policy diff"));
		CHECK(fails("policy diff active " POLICY_FILE " --exit-code", 1, "undo*incident"));
	}
	TEST("it outlasts a restart, and more edits than the history keeps")
	{
		for (int i = 0; i < 60; i++)
			CHECK(does("rule add x: allow in service tcp 1") && does("rule del x"));
		CHECK(dfwd_restarts() && fails("policy diff --exit-code", 1, "incident"));
		CHECK(!strstr(printed, "web"));
	}
	TEST("a file that has the edit, under any name, passes and owns it from then on")
	{
		CHECK(accepts("mine: drop in from 10.77.0.20\n" SITE) && !reaches(20, 1, 443));
		CHECK(does("policy diff --exit-code") && accepts(SITE) && reaches(20, 1, 443));
	}
	TEST("so does the output of `policy show`, and only once as a new generation")
	{
		CHECK(does(text("rule add %s --first", incident)) && does("policy show"));
		CHECK(accepts(text("%s", printed)) && shows(APPLY, "unchanged"));
		CHECK(does("policy diff --exit-code") && accepts(SITE));
	}
	TEST("so does a file with a comment on the edit, or with a wider rule or member")
	{
		CHECK(does("rule add allow 8080/tcp") &&
		      does(text("rule add %s --first", incident)));
		CHECK(refuses("d: drop in from 10.77.0.21\n" SITE
			      "allow in service tcp 8080 comment \"t\"\n",
			      "+ default/incident"));
		CHECK(!strstr(printed, "8080"));
		CHECK(accepts("d: drop in from 10.77.0.16/28\n" SITE
			      "allow in service tcp 8080 comment \"t\"\n"));
		CHECK(accepts(SITE) && has_words(printed, "removes*1 denial*default/d: drop"));
		CHECK(edits_to(
			"group office { 10.9.0.0/16, 10.8.0.1 }\nweb: allow in service tcp 443\n"
			"default out allow\n"));
		CHECK(accepts("group office { 10.8.0.0/15 }\nweb: allow in service tcp 443\n"
			      "default out allow\n"));
		CHECK(accepts(SITE) && !strstr(printed, "removes"));
	}
	TEST("one refusal has all findings, and the word for edits waives no denial")
	{
		const char *rules =
			"d: drop in from g service ssh\na: allow in from g\ndefault allow\n";

		CHECK(enforces(text("group g { 10.77.0.20, 10.77.0.21 }\n%s", rules)));
		CHECK(does("rule add trial: allow in from 10.9.0.1"));
		CHECK(refuses(
			text("group g { 10.77.0.20 }\n%sv: drop in from 10.77.0.20 service http\n",
			     rules),
			"+ default/trial*undone-work*10.77.0.21*default/d*lost-denial*"
			"default/v*void-denial"));
		CHECK(fails(APPLY " --force=undone-work,void-denial", 2, "default/d") &&
		      !reaches(21, 1, 22));
		CHECK(enforces(SITE));
	}
	TEST("removals, members, moves and defaults are edits, too")
	{
		CHECK(does("rule del web") && refuses(SITE, "- default/web") &&
		      !reaches(20, 1, 443));
		CHECK(does(APPLY FORCED) && reaches(20, 1, 443));
		CHECK(edits_to("group office { 10.8.0.0/16 }\nweb: allow in service tcp 443\n"));
		CHECK(refuses(SITE, "- group office { 10.9.0.0/16 }*- default out allow*+ group"));
		CHECK(enforces(SITE "d: drop in from 10.77.0.20\n"));
		CHECK(edits_to("d: drop in from 10.77.0.20\n" SITE));
		CHECK(refuses(SITE "d: drop in from 10.77.0.20\n",
			      "~ default/d*before default/web"));
	}
	TEST("an edit that has ended or lapsed is no drift")
	{
		CHECK(enforces(SITE) && does(text("rule add %s for 5s --first", incident)));
		CHECK(refuses(SITE, "incident"));
		poll(NULL, 0, 7000);
		CHECK(accepts(SITE) && does(text("rule add %s --first --confirm 5s", incident)));
		poll(NULL, 0, 7000);
		CHECK(accepts(SITE "# 2\n"));
	}
	TEST("a file that has lapsed or was rolled back has not taken the edits over")
	{
		CHECK(does(text("rule add %s --first", incident)));
		CHECK(writes(POLICY_FILE, text("%s\n" SITE "# 3\n", incident)));
		CHECK(does(APPLY " --confirm 5s"));
		poll(NULL, 0, 7000);
		CHECK(refuses(SITE, "incident") && does(APPLY FORCED) && does("policy rollback"));
		CHECK(fails(APPLY, 2, "incident") && !reaches(20, 1, 443));
	}
	TEST("a rollback takes one's own last denial away, but no colleague's, and no earlier one")
	{
		int file;

		CHECK(enforces(SITE) && does(text("rule add %s --first", incident)));
		CHECK(does("policy rollback") && reaches(20, 1, 443));
		file = generation();
		CHECK(adds_rule("bob", incident, 0) && fails("policy rollback", 2, "incident"));
		CHECK(does("rule add allow in service tcp 1"));
		CHECK(fails(text("policy rollback %d", file), 2, "incident") &&
		      !reaches(20, 1, 443));
		CHECK(does(text("policy rollback %d" FORCED, file)) && reaches(20, 1, 443));
	}
	TEST("it does not revive an allowance, or end the denial of added members")
	{
		const int file = enforces(SITE "# 1\n") ? generation() : 0;

		CHECK(accepts(SITE) && calls("bob", "rule-del", json_pack("{s:s}", "rule", "web")));
		CHECK(fails(text("policy rollback %d", file), 2, "- default/web*undone-work"));
		CHECK(!reaches(20, 1, 443) && enforces(SITE));
		CHECK(accepts("group bad { }\nd: drop in from bad\n" SITE) &&
		      does("group add bad 10.77.0.20"));
		CHECK(fails("policy rollback", 2, "removed group bad") && !reaches(20, 1, 443));
		CHECK(does("group del bad 10.77.0.20") && does("policy rollback"));
	}
	TEST("a tenant's file does not undo the operator's rule in its tier")
	{
		const char *view =
			"tier acme applied-to tag app=acme { a: allow in service ssh }\n";
		json_t *file = arena_take_json(&arena, json_bundle("p.dfw", json_string(view)));

		CHECK(enforces("tier acme applied-to tag app=acme { }\ndefault allow\n"));
		CHECK(does("token add acme --role editor --tier acme"));
		CHECK(calls("acme", "policy-apply", json_incref(file)));
		CHECK(does(text("rule add %s --tier acme --first", incident)));
		CHECK(!calls("acme", "policy-apply", json_incref(file)));
		CHECK(was_refused("lost-denial", "+ acme/incident"));
		CHECK(refuses("default allow\n", "removed tier*acme/incident"));
		json_object_set_new(file, "force", json_pack("[s]", "lockout"));
		CHECK(!calls("acme", "policy-apply", json_incref(file)) &&
		      was_refused("forbidden", "force"));
		json_object_set_new(file, "force", json_pack("[s]", "lost-denial"));
		CHECK(calls("acme", "policy-apply", json_incref(file)));
		CHECK(does("token revoke acme") && does(APPLY " --reclaim acme"));
	}
}

static bool loads(const char *command, const char *list, const char *wanted)
{
	return writes(LIST_FILE, list) && shows(text("%s --file " LIST_FILE, command), wanted);
}

static void test_loaded_lists(const char *where)
{
	const char *replace = text("block %s --replace", where);

	TEST(text("--replace %s replaces the list of its file, and spares all else", where))
	{
		CHECK(enforces("default allow\n") && does(text("block %s 10.77.0.20", where)));
		CHECK(writes(OTHER_FILE, "10.77.0.22\n"));
		CHECK(shows(text("block %s --file " OTHER_FILE, where), "2 blocked in total"));
		CHECK(loads(text("block %s", where), "10.77.0.21\n10.77.0.22\n",
			    "4 blocked in total"));
		CHECK(loads(replace, "10.77.0.23\n10.77.0.24/31\n",
			    "2 added, 2 removed, 4 in total"));
		CHECK(!reaches(20, 1, 80) && reaches(21, 1, 80) && !reaches(22, 1, 80));
		CHECK(shows("block list", "10.77.0.23*file list") && !strstr(printed, "dfw-file"));
		CHECK(shows("block list", "10.77.0.22*file other-txt"));
	}
	TEST("a list has the name that it is given, or that of its file without a date")
	{
		CHECK(writes("/etc/dfw/l-2027-01-08", "10.77.0.40\n") &&
		      writes("/etc/dfw/l-2027-01-09", "10.77.0.41\n"));
		CHECK(does(text("%s --file /etc/dfw/l-2027-01-08", replace)) &&
		      !reaches(40, 1, 80));
		CHECK(does(text("%s --file /etc/dfw/l-2027-01-09", replace)) && reaches(40, 1, 80));
		CHECK(does(text("%s --list l- 10.77.0.42", replace)) && reaches(41, 1, 80));
		CHECK(fails(text("%s --list a/b 10.77.0.42", replace), 2, "list: a name"));
		CHECK(does(text("unblock %s 10.77.0.42", where)) && !reaches(23, 1, 80));
	}
	TEST("unblock removes an entry of either kind")
	{
		CHECK(does(text("block %s 10.77.0.23", where)));
		CHECK(does(text("unblock %s 10.77.0.23 10.77.0.20", where)));
		CHECK(reaches(23, 1, 80) && reaches(20, 1, 80));
		CHECK(fails(text("unblock %s 10.77.0.25", where), 2, "part of 10.77.0.24/31"));
	}
	TEST("a forced replacement removes the single entries, too, but no other list")
	{
		CHECK(does(text("block %s 10.77.0.27", where)));
		CHECK(loads(text("%s" FORCED, replace), "10.77.0.26\n",
			    "1 added, 2 removed, 2 in total"));
		CHECK(reaches(27, 1, 80) && !reaches(22, 1, 80));
		CHECK(does(text("unblock %s 10.77.0.22 10.77.0.26", where)));
	}
	TEST("the first list takes over its own earlier version")
	{
		CHECK(does(text("block %s 10.77.0.30 10.77.0.31 10.77.0.32 10.77.0.33", where)));
		CHECK(loads(replace, "10.77.0.30\n10.77.0.31\n10.77.0.32\n", "keeps 1 member"));
		CHECK(loads(replace, "10.77.0.30\n", "2 removed, 2 in total") &&
		      reaches(31, 1, 80));
		CHECK(!reaches(33, 1, 80) && does(text("unblock %s 10.77.0.30 10.77.0.33", where)));
	}
}

static void test_allowed_lists(void)
{
	TEST("whom the first list of an allowance drops from its earlier version is out")
	{
		CHECK(enforces("group old { }\ngroup new { }\na: allow in from old, new\n"));
		CHECK(does("group add old 10.77.0.20 10.77.0.21") && reaches(21, 1, 80));
		CHECK(loads("group add old --replace", "10.77.0.20\n", "1 removed, 1 in total"));
		CHECK(reaches(20, 1, 80) && !reaches(21, 1, 80));
	}
	TEST("a single entry beside an unrelated list, or beside a later one, stays")
	{
		CHECK(does("group add new 10.77.0.22") && does("group add old 10.77.0.23"));
		CHECK(loads("group add new --replace", "10.77.0.24\n", "keeps 1 member"));
		CHECK(loads("group add old --replace", "10.77.0.25\n", "keeps 1 member"));
		CHECK(reaches(22, 1, 80) && reaches(23, 1, 80) && !reaches(20, 1, 80));
	}
	TEST("the list of an allowance replaces its earlier version under another name")
	{
		CHECK(does("group add old --replace --list renamed 10.77.0.25 10.77.0.26"));
		CHECK(does("group add old --replace --list renamed 10.77.0.26") &&
		      reaches(26, 1, 80));
		CHECK(!reaches(25, 1, 80));
	}
	TEST("a renamed group does not take its added members from an allowance unasked")
	{
		CHECK(refuses("group older { }\ngroup new { }\na: allow in from older, new\n",
			      "removed group old: rule default/a*undone-work"));
		CHECK(does(APPLY " --force=undone-work") && !reaches(26, 1, 80));
	}
}

static void test_lost_denials(void)
{
	TEST("a VM does not leave a denial by a change of its tags")
	{
		CHECK(enforces("group lab { tag env=test }\nd: drop in from lab\ndefault allow\n"));
		CHECK(does("vport set vm2 --tag env=test") && !reaches(2, 1, 80));
		CHECK(fails("vport set vm2 --tag env=dev", 2,
			    "from vm2 (10.77.0.2) to vm1*rule default/d*lost-denial"));
		CHECK(writes(LIST_FILE, "name,env\nvm2,dev\n"));
		CHECK(fails("vm import " LIST_FILE, 2, "vm2*rule default/d") && !reaches(2, 1, 80));
		CHECK(does("vport set vm2 --tag env=test,owner=ann"));
		CHECK(does("vport set vm2 --tag env=dev" FORCED) && reaches(2, 1, 80));
	}
	TEST("nor by its own rules' scope, an exclusion or a comparison")
	{
		static const char *const rules[] = {
			"tier t applied-to tag env=dev { d: drop in service ssh }",
			"d: drop in from 10.77.0.0/24, not tag env=prod",
			"d: drop from any-vport to any-vport different env",
		};

		CHECK(does("vport set vm1 --tag env=prod"));
		for (size_t i = 0; i < ARRAY_SIZE(rules); i++) {
			CHECK(enforces(text("%s\ndefault allow\n", rules[i])));
			CHECK(fails("vport set vm2 --tag env=prod", 2, "vm2*rule */d"));
			CHECK(does(text("vport set vm2 --tag env=dev,owner=o%zu", i)));
		}
	}
	TEST("it may if another denial, or the vport at the other end, stops the same packets")
	{
		CHECK(enforces("a: drop from tag env=dev to tag env=prod\n"
			       "b: drop from tag env=test to tag env=prod\ndefault allow\n"));
		CHECK(does("vport set vm2 --tag env=test") &&
		      fails("vport set vm2 --tag env=x", 2, "default/b"));
		CHECK(enforces("b: drop from tag env=test to tag env=prod\ndefault out allow\n"));
		CHECK(does("vport set vm2 --tag env=dev") && !reaches(2, 1, 80));
	}
	TEST("it may if the defaults go on denying, as no allowance could admit that traffic")
	{
		const char *rules = "d: drop from tag env=dev to vport vm1 service ssh\n"
				    "a: allow in from 10.9.0.1 service ssh\n"
				    "w: allow service tcp 80\ndefault out allow\n";

		CHECK(enforces(text("%sb: allow from tag env=prod service ssh\n", rules)));
		CHECK(fails("vport set vm2 --tag env=prod", 2, "vm2*rule default/d"));
		CHECK(enforces(rules) && does("vport set vm2 --tag env=prod") &&
		      !reaches(2, 1, 22));
		CHECK(does("vport set vm2 --tag env=dev"));
	}
	TEST("...in whichever way the denial names the peer of that allowance")
	{
		static const char *const peers[] = {"outer", "10.77.0.1", "listed", "not vport vm2",
						    "any-vport"};
		const char *rules = "group inner { vport \"vm1*\" }\ngroup outer { inner }\n"
				    "group listed { vport none }\n"
				    "d: drop from tag env=dev to %s service ssh\n"
				    "b: allow from tag env=prod to vport %s service ssh\n";

		CHECK(enforces(text(rules, "outer", "vm1")) && does("group add listed 10.77.0.1"));
		for (size_t i = 0; i < ARRAY_SIZE(peers); i++) {
			CHECK(enforces(text(rules, peers[i], "vm1")));
			CHECK(fails("vport set vm2 --tag env=prod", 2, "vm2*rule default/d"));
			CHECK(enforces(text(rules, peers[i], "none")));
			CHECK(does("vport set vm2 --tag env=prod") && !reaches(2, 1, 22));
			CHECK(does("vport set vm2 --tag env=dev"));
		}
		CHECK(does("group del listed 10.77.0.1" FORCED));
	}
	TEST("a machine does not leave a denial, either")
	{
		CHECK(enforces("d: drop in from tag env=test\ndefault allow\n"));
		CHECK(does("machine add m --ip 10.77.0.40 --tag env=test") && !reaches(40, 1, 80));
		CHECK(fails("machine set m --tag env=dev", 2, "machine/m*rule default/d"));
		CHECK(fails("machine set m --ip 10.77.0.41", 2,
			    "machine/m (10.77.0.40)*rule default/d"));
		CHECK(fails("machine del m", 2, "machine/m*rule default/d") && !reaches(40, 1, 80));
		CHECK(does("machine del m" FORCED) && reaches(40, 1, 80));
	}
	TEST("a new exception does not free a denied address")
	{
		CHECK(enforces(
			"group bad { 10.77.0.21 }\ngroup ok { }\ngroup admins { }\n"
			"d: drop in from bad, not ok\ns: drop in from not admins service ssh\n"
			"default allow\n"));
		CHECK(does("group add bad 10.77.0.22") && does("group add ok 10.77.0.30"));
		CHECK(fails("group add ok 10.77.0.16/29", 2, "10.77.0.2*rule default/d"));
		CHECK(!reaches(22, 1, 80) && does("group add admins 10.77.0.30") &&
		      reaches(30, 1, 22));
		CHECK(does("group del bad 10.77.0.22") && reaches(22, 1, 80));
	}
	TEST("a group that allowances use, too, does not shrink unasked")
	{
		const char *rules = "d: drop in from guests service ssh\na: allow in from guests\n"
				    "default allow\n";

		CHECK(enforces(text("group guests { 10.77.0.20/30, tag env=dev }\n%s", rules)));
		CHECK(does("group add guests 10.77.0.30"));
		CHECK(fails("group del guests 10.77.0.30", 2, "10.77.0.30*rule default/d"));
		CHECK(refuses(text("group guests { 10.77.0.20/31, tag env=dev }\n%s", rules),
			      "10.77.0.2*rule default/d"));
		CHECK(refuses(text("group guests { 10.77.0.20/30 }\n%s", rules), "from vm2"));
		CHECK(!reaches(23, 1, 22) && !reaches(30, 1, 22));
		CHECK(accepts(text("group guests { 10.77.0.16/29, vport vm2 }\n%s", rules)));
	}
	TEST("a file may shrink a group that only denials use, but not drop added members")
	{
		const char *rule = "d: drop in from bad\ndefault allow\n";

		CHECK(enforces(text("group bad { 10.77.0.20, 10.77.0.21 }\n%s", rule)));
		CHECK(accepts(text("group bad { 10.77.0.20 }\n%s", rule)) && reaches(21, 1, 80));
		CHECK(does("group add bad 10.77.0.22"));
		CHECK(refuses("group worse { 10.77.0.20 }\nd: drop in from worse\ndefault allow\n",
			      "removed group*bad"));
		CHECK(!reaches(22, 1, 80) && does("group del bad 10.77.0.22") && does(APPLY));
	}
	TEST("a service does not shrink unasked either, if allowances use it, too")
	{
		const char *denial =
			"service all { admin }\nd: drop in service all\ndefault allow\n";
		const char *both = text("a: allow in from 10.9.0.1 service admin\n%s", denial);

		CHECK(enforces(text("service admin { tcp 22, tcp 23 }\n%s", both)));
		CHECK(refuses(text("service admin { tcp 23 }\n%s", both), "tcp 22*rule default/d"));
		CHECK(!reaches(20, 1, 22) &&
		      accepts(text("service admin { tcp 21-23 }\n%s", both)));
		CHECK(accepts(text("service admin { tcp 21-23 }\n%s", denial)));
		CHECK(accepts(text("service admin { tcp 23 }\n%s", denial)) && reaches(20, 1, 22));
	}
}

static void test_void_denials(void)
{
	TEST("a denial behind an allowance is refused, with the place where it works")
	{
		CHECK(enforces(SITE) && fails("rule add deny 443/tcp", 2, "--before default/web"));
		CHECK(fails("rule add drop in from 10.77.0.20", 2, "--before default/web"));
		CHECK(refuses(SITE "d: drop in from office service tcp 443\n",
			      "default/d*default/web"));
		CHECK(!edits_to(SITE "d: drop in from 10.77.0.20\n") &&
		      was_refused("void-denial", "web"));
		CHECK(reaches(20, 1, 443));
		CHECK(does("rule add drop in from 10.77.0.20 --before default/web") &&
		      !reaches(20, 1, 443));
		CHECK(does("rule add deny 443/tcp --force=void-denial"));
	}
	TEST("so is one that loses a part to an allowance which is no exception, unless that is "
	     "meant")
	{
		const char *denial = "d: drop in from 10.77.0.20";

		CHECK(enforces(SITE) &&
		      refuses(text(SITE "%s\n", denial), "tcp 443 from 10.77.0.20*a part"));
		CHECK(does(text("rule add %s --after web", denial)) && enforces(SITE));
		CHECK(accepts(text(SITE "%s comment \"nolint:conflict\"\n", denial)) &&
		      enforces(SITE));
		CHECK(accepts(
			text("tier a { web: allow in service https }\ntier b { %s }\n", denial)));
		CHECK(fails("rule add drop in from 10.77.0.21", 2, "--before a/web"));
	}
	TEST("an old gap does not stop an edit of its denial, and an import keeps its order")
	{
		const char *imported = "# Imported from x by dfwctl. Checksum 1.\n" SITE
				       "d: drop in from 10.77.0.20\n";

		CHECK(enforces(SITE "d: drop in from 10.77.0.20/31\n"));
		CHECK(accepts(SITE "d: drop in from 10.77.0.21\n") && accepts(imported));
		CHECK(refuses(text("%se: drop in from 10.77.0.22\n", imported), "default/e"));
	}
	TEST("a single block is refused within a management prefix, but not around it")
	{
		CHECK(does("group add dfw-management 10.77.0.48/30"));
		CHECK(fails("block 10.77.0.49", 2, "management address*--force=void-denial"));
		CHECK(does("block 10.77.0.48/29") && does("block 10.77.0.49 --force=void-denial"));
		CHECK(does("unblock 10.77.0.49 10.77.0.48/29") &&
		      does("group del dfw-management 10.77.0.48/30"));
	}
	TEST("it is also void if the allowance has all VMs that exist")
	{
		CHECK(enforces("a: allow in to vport \"vm*\" service ssh\ndefault allow\n"));
		CHECK(fails("rule add deny 22/tcp", 2, "--before default/a"));
	}
	TEST("a denial with exceptions, a catch-all and one that works at the sender all pass")
	{
		CHECK(enforces(SITE "s: allow in from office service ssh\n"
				    "v: allow in service tcp 81 for 1h\n"));
		CHECK(does("rule add deny 22/tcp") && does("rule add deny 81/tcp"));
		CHECK(does("rule add drop from vport vm2 to vport vm1 service tcp 443"));
		CHECK(does("rule add drop in log"));
	}
	TEST("an allowance that takes all packets of a denial is refused")
	{
		CHECK(enforces("d: drop in from 10.77.0.20 service ssh\n" SITE));
		CHECK(fails("rule add allow 22/tcp --first", 2, "default/d*--force=lost-denial"));
		CHECK(does("rule add allow 22/tcp") && !reaches(20, 1, 22) && reaches(21, 1, 22));
		CHECK(enforces("d: drop in service ssh\na: allow in\n"));
		CHECK(refuses("a: allow in\nd: drop in service ssh\n", "default/d*default/a"));
	}
	TEST("so is a group that grows until its allowance does, by a command or a file")
	{
		const char *rules = "a: allow in from staff\nd: drop in from 10.77.0.20\n";

		CHECK(enforces(text("group staff { 10.9.0.1 }\n%s", rules)));
		CHECK(fails("group add staff 10.77.0.16/28", 2, "default/d*default/a"));
		CHECK(fails("group add staff --replace 10.77.0.20", 2, "default/d*default/a"));
		CHECK(refuses(text("group staff { 10.77.0.0/24 }\n%s", rules),
			      "default/d*default/a"));
		CHECK(does("group add staff 10.77.0.21") && reaches(21, 1, 80) &&
		      !reaches(20, 1, 80));
		CHECK(does("group add staff 10.77.0.16/28" FORCED) && reaches(20, 1, 80));
	}
	TEST("a denial that has no effect already stops no change")
	{
		CHECK(does("group add staff 10.77.0.0/24"));
		CHECK(does("rule add allow in from 10.77.0.0/25 --first"));
	}
	TEST("the rule that passes packets on to a denial does not go unasked")
	{
		CHECK(enforces(
			"group far { }\n"
			"tier t { p: pass in from far; q: pass in from 10.77.0.21; a: allow }\n"
			"tier u { d: drop in from 10.77.0.20; e: drop in from 10.77.0.21 }\n"));
		CHECK(does("group add far 10.77.0.20 10.77.0.30") && !reaches(20, 1, 80));
		CHECK(fails("group del far 10.77.0.20", 2, "u/d*t/a") && !reaches(20, 1, 80));
		CHECK(fails("rule del t/q", 2, "u/e*t/a") && !reaches(21, 1, 80));
		CHECK(does("group del far 10.77.0.30") && does("rule del u/e") &&
		      does("rule del t/q"));
	}
}

static void test_vport_lists(void)
{
	const char *apply = "vport apply " LIST_FILE;

	TEST("a saved list does not undo a later mode or address, and a new copy takes them over")
	{
		CHECK(enforces("default out allow\n") && does("vport set vm1 --mode monitor"));
		CHECK(does("-j vport list --local") && writes(LIST_FILE, printed));
		CHECK(does("vport set vm1 --mode enforce") &&
		      fails(apply, 2, "vm1: mode*undone-work"));
		CHECK(does(text("%s --force=undone-work", apply)) && reaches(20, 1, 80) &&
		      does(apply));
		CHECK(does("vport set vm2 --ip +10.77.0.102") &&
		      fails(apply, 2, "vm2: ips*10.77.0.102"));
		CHECK(dfwd_restarts() && fails(apply, 2, "vm2: ips"));
		CHECK(does("vport set vm1 --mode enforce"));
		CHECK(does("-j vport list --local") && writes(LIST_FILE, printed) && does(apply));
		CHECK(!reaches(20, 1, 80));
	}
}

static json_t *with_countdown(int number)
{
	return json_pack("{s:i}", "countdown", number);
}

static void test_base_and_countdown(void)
{
	TEST("a write is refused if the policy has changed since its base")
	{
		int seen;

		CHECK(enforces(SITE "# 1\n") && accepts(SITE));
		seen = generation();
		CHECK(adds_rule("bob", "drop in from 10.77.0.20", 0));
		CHECK(fails(text("policy rollback %d --base %d", seen - 1, seen), 1,
			    "bob*in the meantime"));
		CHECK(fails(text(APPLY FORCED " --base %d", seen), 1, "bob*in the meantime"));
		CHECK(fails(text("rule add allow in --base %d", seen), 1, "bob*in the meantime"));
		CHECK(generation() == seen + 1 && !reaches(20, 1, 443));
		CHECK(does(text("policy rollback %d --base %d", seen, seen + 1)) &&
		      reaches(20, 1, 443));
	}
	TEST("a rollback during a countdown goes where its deadline would, and only once")
	{
		int tried;

		CHECK(adds_rule("ann", "allow in service tcp 81", 60));
		CHECK(adds_rule("ann", "allow in service tcp 82", 60) && reaches(20, 1, 81));
		tried = generation();
		CHECK(!calls("bob", "policy-rollback", with_countdown(tried - 1)));
		CHECK(calls("bob", "policy-rollback", with_countdown(tried)));
		CHECK(!reaches(20, 1, 81) && !reaches(20, 1, 82));
		CHECK(!calls("bob", "policy-rollback", with_countdown(tried)) &&
		      was_refused("stale", ""));
		CHECK(!calls("ann", "policy-rollback", json_object()) &&
		      was_refused("stale", "bob"));
		CHECK(generation() == tried + 1);
		CHECK(shows("policy history",
			    text("%d *not confirmed*%d *not confirmed", tried, tried - 1)));
	}
	TEST("after the deadline, nothing more is rolled back, and both changes are marked")
	{
		int tried;

		CHECK(adds_rule("ann", "allow in service tcp 81", 5));
		CHECK(adds_rule("ann", "allow in service tcp 82", 5));
		tried = generation();
		poll(NULL, 0, 7000);
		CHECK(!calls("ann", "policy-rollback", with_countdown(tried)));
		CHECK(!calls("ann", "policy-rollback", json_object()) &&
		      was_refused("stale", "deadline"));
		CHECK(generation() == tried && reaches(20, 1, 443));
		CHECK(shows(text("policy history %d", tried - 1), "not confirmed"));
	}
	TEST("nobody builds on a colleague's countdown, or confirms it unseen")
	{
		int tried;

		CHECK(adds_rule("ann", "allow in service tcp 81", 60));
		tried = generation();
		CHECK(!adds_rule("bob", "allow in service tcp 82", 60) &&
		      was_refused("unconfirmed", "ann"));
		CHECK(fails(APPLY FORCED, 2, "ann*awaiting confirmation"));
		CHECK(fails("policy confirm", 2, text("ann*--base %d", tried)));
		CHECK(does(text("policy confirm --base %d", tried)) && reaches(20, 1, 81));
		CHECK(shows(text("policy history %d", tried), "") &&
		      !strstr(printed, "not confirmed"));
	}
}

int main(void)
{
	host_begin();
	TEST("dfwd starts, and takes two vports")
	{
		CHECK(dfwd_start() && accepts(SITE) && adds_vport(1, "") && adds_vport(2, ""));
	}
	test_drift();
	test_loaded_lists("");
	test_loaded_lists("--network default");
	test_allowed_lists();
	test_lost_denials();
	test_void_denials();
	test_vport_lists();
	test_base_and_countdown();
	json_decref(last_reply);
	arena_free(&arena);
	return host_end();
}
