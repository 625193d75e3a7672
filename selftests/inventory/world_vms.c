// SPDX-License-Identifier: GPL-2.0
/* What is said of a VM holds for all its NICs, and for no other VM. Only h0 is an operator host. */
#define PER_PROCESS thread_local
#include "server/access/access.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"

#define text(...) arena_printf(&arena, __VA_ARGS__)
#define SPREAD_MS 3000
#define STRANGER  200

static struct arena arena;

struct nic {
	const char *name;
	int number, host;
	uint32_t device;
};

/* Runs a command, and lets all hosts hear of it. */
static bool runs(int h, const char *command)
{
	bool is_done;

	on(h);
	is_done = does(command);
	poll(NULL, 0, SPREAD_MS);
	return is_done;
}

static struct nic plug(int h, const char *name, const char *options)
{
	static int last = 10;
	struct nic nic = {.name = name, .number = ++last, .host = h};

	on(h);
	nic.device = kernel_add_device(text("nic%d", last));
	CHECK(runs(h, text("vport add %1$s --dev nic%2$d --mac 02:00:00:00:77:%2$02x --ip "
			   "10.77.0.%2$d %3$s",
			   name, last, options)));
	return nic;
}

static void remove_nic(struct nic nic)
{
	on(nic.host);
	kernel_remove_device(nic.device);
	poll(NULL, 0, 100);
	CHECK(runs(nic.host, text("vport del %s", nic.name)));
}

static bool passes_on(struct nic nic, uint16_t port)
{
	const struct side from = dual_side(STRANGER), to = dual_side(nic.number);
	const struct tcp_fields syn = new_syn(port);
	struct frame frame = frame_ip(&from, &to, false, IPPROTO_TCP);

	frame_tcp(&frame, &syn);
	frame_done(&frame);
	on(nic.host);
	return device_passes(nic.device, true, &frame);
}

static bool is_open(struct nic nic)
{
	return passes_on(nic, 7000);
}

/* Returns the result of a call of the API on h0, or NULL. An editor has the tier "acme". */
static json_t *api_calls(enum user_role role, const char *operation, const char *arguments)
{
	const char *tier = "acme";
	const struct api_user user = {
		.name = tier, .role = role, .tiers = {.items = &tier, .nr = 1}, .id = tier};
	char *json = arena_strdup(&arena, arguments);
	json_t *reply = NULL;

	for (char *quote = json; (quote = strchr(quote, '\''));)
		*quote = '"';
	on(0);
	access_call(&(struct dfw_context){.instance = "t"}, &user, operation,
		    json_loads(json, 0, NULL), &reply);
	poll(NULL, 0, SPREAD_MS);
	return json_object_get(arena_take_json(&arena, reply), "result");
}

static json_t *api_sets(const char *arguments)
{
	return api_calls(USER_OPERATOR, "vport-set", arguments);
}

static bool has_shape(const json_t *result, const char *wanted)
{
	_cleanup_free_ char *json = json_dumps(result, JSON_COMPACT);

	return json && or_show(has_json(json, wanted), json);
}

static bool editor_quarantines(const char *name)
{
	return api_calls(USER_EDITOR, "quarantine", text("{'name':'%s'}", name));
}

static void test_names(void)
{
	TEST("tags, mode and readiness take the name of a VM, or of one NIC")
	{
		const struct nic first = plug(1, "web", ""), second = plug(1, "web:1", "--vm web");

		CHECK(runs(0, "vport set web --tag +role=web"));
		CHECK(passes_on(first, 80));
		CHECK(passes_on(second, 80));
		CHECK(fails("vport set web --nic --tag -role", 2, "belongs to VM web"));
		CHECK(runs(0, "vport set web --nic --tag +role=none"));
		CHECK(!passes_on(first, 80));
		CHECK(passes_on(second, 80));
		CHECK(runs(0, "vport set web --mode monitor"));
		CHECK(shows("-j vport readiness web", "web:1"));
		CHECK(runs(0, "vport set web:1 --mode enforce"));
		CHECK(passes_on(first, 22));
		CHECK(!passes_on(second, 22));
		CHECK(fails("vport set web --tag a=b --ip 10.77.0.99", 2, "one NIC"));
	}
	TEST("a new NIC gets the tags and the mode of its VM, unless it has its own")
	{
		plug(1, "app", "--tag role=web");
		CHECK(passes_on(plug(1, "app:1", "--vm app"), 80));
		CHECK(!passes_on(plug(1, "app:2", "--vm app --tag role=db"), 80));
		CHECK(runs(0, "vport set app --mode monitor"));
		CHECK(passes_on(plug(1, "app:3", "--vm app"), 22));
	}
	TEST("one value of several is added or removed, and the change is printed")
	{
		const struct nic nic = plug(1, "both", "--tag role=db");

		CHECK(runs(0, "vport set both --add-value role=web"));
		CHECK(or_show(strstr(printed, "-role=db +role=db;web"), "vport set"));
		CHECK(passes_on(nic, 80));
		CHECK(runs(0, "vport set both --remove-value role=web"));
		CHECK(shows("-j vport show both", "{'tags':{'role':'db'}}"));
		CHECK(!passes_on(nic, 80));
	}
	TEST("a NIC gets the tags of a VM that is stopped")
	{
		CHECK(runs(1, "vport add off --mac 02:00:00:00:78:01 --tag role=web"));
		CHECK(passes_on(plug(1, "off:1", "--vm off"), 80));
	}
	TEST("a NIC stays with its VM if it has only the id, or if a list omits that")
	{
		struct nic nic;

		plug(1, "mail", "--vm-id pve/10");
		nic = plug(1, "spare", "--vm-id pve/10");
		CHECK(runs(1, "vport set mail --tag role=web"));
		CHECK(passes_on(nic, 80));
		CHECK(writes(
			POLICY_FILE,
			text("spare --dev nic%1$d --mac 02:00:00:00:77:%1$02x --ip 10.77.0.%1$d",
			     nic.number)));
		CHECK(runs(1, "vport apply " POLICY_FILE));
		CHECK(is_open(nic));
		CHECK(runs(1, "quarantine mail"));
		CHECK(!is_open(nic));
	}
	TEST("an ambiguous name is refused, and an id decides")
	{
		const struct nic one = plug(0, "twin", "--vm-id pve/1");
		const struct nic other = plug(1, "twin-2", "--vm twin --vm-id pve/2");

		on(0);
		CHECK(fails("quarantine twin", 2, "ambiguous*pve/1, pve/2"));
		CHECK(fails("vport set twin --mode monitor", 2, "ambiguous"));
		CHECK(fails("vport readiness twin", 2, "ambiguous"));
		CHECK(runs(0, "quarantine pve/2"));
		CHECK(is_open(one));
		CHECK(!is_open(other));
		CHECK(!is_open(plug(1, "twin-2:1", "--vm twin")));
	}
	TEST("only --force takes a vport from the device of a running VM")
	{
		const struct nic nic = plug(0, "busy", "");

		CHECK(writes(POLICY_FILE, "[]"));
		CHECK(fails("vport apply --prune " POLICY_FILE, 2, "--force=running-vm"));
		CHECK(writes(POLICY_FILE, text("busy --mac 02:00:00:00:77:%02x", nic.number)));
		CHECK(fails("vport apply " POLICY_FILE, 2, "--force=running-vm"));
		CHECK(fails("vport set busy --dev other0", 2, "--force=running-vm"));
		CHECK(!passes_on(nic, 22));
		CHECK(runs(0, "vport apply --force=running-vm " POLICY_FILE));
		CHECK(passes_on(nic, 22));
	}
}

static void test_quarantines(void)
{
	TEST("a quarantine closes one NIC, or all and the later ones")
	{
		const struct nic first = plug(1, "db-a", "--vm db"),
				 second = plug(1, "db-b", "--vm db");

		CHECK(shows("quarantine db-b", "db-a of the same VM"));
		CHECK(is_open(first));
		CHECK(!is_open(second));
		CHECK(runs(0, "quarantine db"));
		CHECK(!is_open(first));
		CHECK(!is_open(plug(1, "db-c", "--vm db")));
		CHECK(fails("unquarantine db-b", 2, "whole VM"));
		CHECK(runs(1, "unquarantine db"));
		CHECK(is_open(second));
		CHECK(is_open(plug(0, "db-d", "--vm db")));
	}
	TEST("a plain host's quarantine needs no dfwsyncd, outlives the vport, and meets a reused "
	     "id")
	{
		struct nic nic = plug(1, "old", "--vm-id pve/3");

		syncd_end(1, SIGKILL);
		CHECK(does("quarantine old"));
		CHECK(!is_open(nic));
		remove_nic(nic);
		CHECK(dfwd_restarts());
		syncd_start(1);
		on(2);
		CHECK(soon_shows("status", "VM old (pve/3); no vport"));
		nic = plug(2, "new", "--vm-id pve/3");
		CHECK(!is_open(nic));
		CHECK(shows("status", "new has this id now"));
		remove_nic(nic);
		CHECK(fails("unquarantine old", 1, "operator host"));
		CHECK(runs(0, "unquarantine old"));
		CHECK(is_open(plug(2, "newer", "--vm-id pve/3")));
	}
	TEST("the command reaches the VM from a host that has only a copy of its vport")
	{
		const struct nic nic = plug(1, "mover", "");

		CHECK(runs(1, "migrate prepare mover --to h0 --wait 20"));
		on(0);
		CHECK(does("quarantine mover"));
		CHECK(!is_open(nic));
		CHECK(runs(0, "unquarantine mover"));
		CHECK(is_open(nic));
		CHECK(runs(1, "migrate rollback mover"));
	}
	TEST("a VM is quarantined and released while its host is away")
	{
		const struct nic nic = plug(1, "far", "");

		syncd_end(1, SIGKILL);
		on(0);
		CHECK(fails("quarantine far", 4, "h1"));
		on(1);
		syncd_start(1);
		CHECK(soon_shows("vport show far", "quarantined"));
		CHECK(!is_open(nic));
		syncd_end(1, SIGKILL);
		on(0);
		CHECK(fails("unquarantine far", 4, "h1"));
		on(1);
		syncd_start(1);
		CHECK(soon_shows("vport show far", "enforcing"));
		CHECK(is_open(nic));
	}
}

static void test_namesakes(void)
{
	TEST("a guest stays in quarantine if its next vport is added by hand")
	{
		struct nic nic = plug(1, "wiki", "--vm-id pve/11");

		CHECK(runs(0, "quarantine wiki"));
		remove_nic(nic);
		nic = plug(2, "wiki", "");
		CHECK(!is_open(nic));
		CHECK(runs(0, "unquarantine wiki"));
		CHECK(is_open(nic));
	}
	TEST("the release of a later VM of the same name leaves the first in quarantine")
	{
		const struct nic first = plug(1, "ftp", "");
		struct nic later;

		CHECK(runs(0, "quarantine ftp"));
		later = plug(2, "ftp-2", "--vm ftp --vm-id pve/12");
		CHECK(runs(0, "unquarantine pve/12"));
		CHECK(is_open(later));
		CHECK(!is_open(first));
		CHECK(runs(0, "unquarantine manual/ftp"));
		CHECK(is_open(first));
	}
	TEST("such a later VM gets a quarantine of its own")
	{
		const struct nic first = plug(1, "git", "");
		struct nic later;

		CHECK(runs(0, "quarantine git"));
		later = plug(2, "git-2", "--vm git --vm-id pve/13");
		CHECK(runs(0, "quarantine pve/13"));
		CHECK(runs(0, "unquarantine manual/git"));
		CHECK(is_open(first));
		CHECK(!is_open(later));
	}
	TEST("an editor's quarantine spares another's later VM of that name")
	{
		plug(1, "bait", "--vm ldap --vm-id pve/14 --tag app=acme");
		CHECK(editor_quarantines("ldap"));
		CHECK(is_open(plug(2, "ldap", "")));
	}
	TEST("the NICs that only a name or the tag of siblings links are named")
	{
		plug(1, "erp", "--tag dfw-siblings=7");
		plug(1, "erp:1", "");
		plug(1, "storage", "--tag dfw-siblings=7");
		CHECK(shows("quarantine erp", "erp:1 of the same VM*storage of the same VM"));
	}
}

static void test_rights(void)
{
	TEST("a plain host neither quarantines nor releases another's VM by claiming its id")
	{
		const struct nic victim = plug(1, "victim", "--vm-id pve/4");

		plug(2, "forged", "--vm-id pve/4");
		CHECK(runs(2, "quarantine forged"));
		CHECK(is_open(victim));
		CHECK(runs(0, "quarantine victim"));
		CHECK(runs(2, "unquarantine forged"));
		CHECK(!is_open(victim));
		remove_nic(victim);
		poll(NULL, 0, 10000);
		CHECK(!is_open(plug(0, "victim", "--vm-id pve/4")));
	}
	TEST("a vport that migrates in with the tag closes no other")
	{
		const struct nic victim = plug(0, "target", "--vm-id pve/5");
		const struct nic sent = plug(2, "sent", "--vm-id pve/5 --tag dfw-quarantine=yes");

		CHECK(runs(2, "migrate prepare sent --to h0 --wait 20"));
		CHECK(does("migrate start sent"));
		kernel_remove_device(sent.device);
		on(0);
		kernel_add_device(text("nic%d", sent.number));
		CHECK(runs(0, "migrate activate sent"));
		CHECK(shows("vport show sent", "quarantined"));
		CHECK(is_open(victim));
	}
	TEST("an editor quarantines its own NICs only")
	{
		const struct nic own = plug(1, "shop-a", "--vm shop --vm-id pve/6 --tag app=acme");
		const struct nic namesake = plug(1, "shop", "--vm-id pve/7");
		const struct nic inside = plug(1, "router", "--tag app=acme");
		const struct nic outside = plug(1, "router:1", "--vm router --tag app=other");

		CHECK(!editor_quarantines("pve/7"));
		CHECK(editor_quarantines("shop"));
		CHECK(!is_open(own));
		CHECK(is_open(namesake));
		CHECK(editor_quarantines("router"));
		CHECK(!is_open(inside));
		CHECK(is_open(outside));
	}
}

static void test_api(void)
{
	TEST("the API's tags take the name or id of a VM, or one NIC")
	{
		const struct nic first = plug(1, "blog", ""),
				 second = plug(1, "blog:1", "--vm blog");

		CHECK(has_shape(api_sets("{'name':'blog','tags':{'role':'web'},'dry_run':true}"),
				"{'vports':['blog','blog:1']}"));
		CHECK(!api_sets("{'name':'blog','tags':{'role':'web'},'ips':['10.77.0.99']}"));
		CHECK(!passes_on(first, 80));
		CHECK(api_sets("{'name':'blog','nic':true,'tags':{'role':'web'}}"));
		CHECK(passes_on(first, 80));
		CHECK(!passes_on(second, 80));
		CHECK(has_shape(api_sets("{'name':'blog','tags':{'role':'web'}}"),
				"{'changed':true}"));
		CHECK(passes_on(second, 80));
		CHECK(api_sets("{'name':'manual/blog','tag_changes':{'role':null}}"));
		CHECK(!passes_on(first, 80));
		CHECK(!passes_on(second, 80));
	}
	TEST("so do its mode and its confirmation")
	{
		struct nic second;

		plug(1, "forge", "");
		second = plug(1, "forge:1", "--vm forge");
		CHECK(api_sets("{'name':'forge','mode':'monitor'}"));
		CHECK(passes_on(second, 22));
		CHECK(api_sets("{'name':'forge','mode':'enforce','confirm':10}"));
		CHECK(api_calls(USER_OPERATOR, "vport-confirm", "{'name':'forge'}"));
		poll(NULL, 0, 10000);
		CHECK(!passes_on(second, 22));
	}
	TEST("the API refuses an ambiguous name, and an editor tags only its own NICs")
	{
		plug(1, "crm", "--vm crm --vm-id pve/30 --tag app=acme");
		plug(1, "crm:1", "--vm crm --vm-id pve/30 --tag app=other");
		plug(1, "crm:2", "--vm crm --vm-id pve/30 --tag app=acme");
		plug(1, "crm-2", "--vm crm --vm-id pve/31");
		CHECK(!api_sets("{'name':'crm','mode':'monitor'}"));
		CHECK(!api_calls(USER_EDITOR, "vport-set",
				 "{'name':'crm','tag_changes':{'acme-x':'1'}}"));
		CHECK(api_calls(USER_EDITOR, "vport-set",
				"{'name':'crm:2','tag_changes':{'acme-x':'1'}}"));
		CHECK(shows("-j vport show crm:2", "{'tags':{'acme-x':'1'}}"));
		CHECK(does("vport show crm:1") && !strstr(printed, "acme-x"));
		CHECK(!api_calls(USER_EDITOR, "vport-set",
				 "{'name':'pve/31','tag_changes':{'acme-x':'1'}}"));
	}
}

int main(void)
{
	world_is_sleepy = true;
	TEST("three hosts make a cluster")
	{
		CHECK(say(make_cluster()));
		CHECK(writes(POLICY_FILE,
			     "default drop\ntier base {\nall: allow in service tcp 7000\n"
			     "web: allow in to tag role=web service tcp 80\n}\n"
			     "tier acme applied-to tag app=acme { }\n"));
		CHECK(runs(0, "policy apply " POLICY_FILE));
	}
	test_names();
	test_quarantines();
	test_namesakes();
	test_rights();
	test_api();
	return cluster_end();
}
