// SPDX-License-Identifier: GPL-2.0
/*
 * Three hosts filter their own packets, and get random writes without --force. After each write,
 * packets show that the hosts reach each other and that the operator reaches them. Each operation
 * that writes must have examples here. Usage: world_lockout [SEED]
 */
#include "ops/rpc/operation.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"
#include "selftests/support/classifier/random.h"

/* The last bytes of addresses in 10.77.0.0/24. The hosts have 1 to 3. */
#define JUMP_VM	 50 /* on h1 */
#define DESK	 200
#define STRANGER 222

#define SETTLE_MS  1200
#define CONFIRM_MS 4000 /* the examples' commit-confirms have ended by then */

#define CLOSED "default in drop; default out allow; group admins { }; group bad { }; "
#define SSH(from)                       \
	CLOSED "no: drop in from bad; " \
	       "ssh: allow in from " from " to tag role=host service ssh"
#define TEXTS(policy)	       "'main':'p','files':[{'name':'p','text':'" policy "'}]"
#define MEMBER(group, address) "'name':'" group "','members':['" address "']"

#define JUMP_VPORT "'name':'jump','dev':'tap2','macs':['02:00:00:00:77:32'],'ips':['10.77.0.50']"

/* The ways in which an operator can get at the hosts. */
static const struct site {
	const char *name;
	const char *policy;
	int client;
	const char *group; /* has the desk's address; NULL: none */
} sites[] = {
	{"no write ends ssh from anywhere", SSH("any"), DESK, NULL},
	{"no write ends ssh from a group's member", SSH("admins, 192.0.2.0/24"), DESK, "admins"},
	{"no write ends ssh from a jump host", SSH("tag role=jump"), JUMP_VM, NULL},
	{"no write ends ssh from a machine outside", SSH("tag role=desk"), DESK, NULL},
	{"no write cuts a management address off", SSH("192.0.2.0/24"), DESK, "dfw-management"},
};

/* The arguments are the members of a JSON object, with ' for ". */
static const struct example {
	const char *operation;
	const char *arguments;
} examples[] = {
	{"group-add", MEMBER("dfw-blocked", "10.0.0.0/8")},
	{"group-add", MEMBER("dfw-blocked", "10.77.0.2")},
	{"group-add", MEMBER("dfw-blocked%default", "10.77.0.0/25") ",'replace':true"},
	{"group-add", MEMBER("dfw-blocked", "10.77.0.50")},
	{"group-add", MEMBER("dfw-blocked", "198.51.100.0/24")},
	{"group-add", MEMBER("bad", "10.77.0.0/16")},
	{"group-add", MEMBER("admins", "192.0.2.9") ",'replace':true"},
	{"group-del", MEMBER("admins", "10.77.0.200")},
	{"group-del", MEMBER("dfw-management", "10.77.0.200")},
	{"policy-apply", TEXTS(CLOSED)},
	{"policy-apply", TEXTS(SSH("192.0.2.0/24"))},
	{"policy-apply", TEXTS(SSH("any") " for 1s")},
	{"policy-apply", TEXTS(SSH("any") "; service dfw-sync { tcp 9 }")},
	{"policy-apply", TEXTS("all: drop") ",'confirm_s':2"},
	{"policy-edit", TEXTS(CLOSED)},
	{"policy-confirm", ""},
	{"policy-rollback", "'generation':1"},
	{"rule-add", "'rule':'drop in service tcp 1-1000','first':true"},
	{"rule-add", "'rule':'drop out from tag role=jump','first':true"},
	{"rule-add", "'rule':'allow in service http'"},
	{"rule-del", "'rule':'ssh'"},
	{"policy-stage", TEXTS(CLOSED)},
	{"stage-promote", ""},
	{"stage-discard", ""},
	{"vport-add", "'name':'vm','dev':'tap3','ips':['10.77.0.60']"},
	{"vport-add", "'name':'card','dev':'m0'"},
	{"vport-set", "'name':'hv1','tags':{'role':'none'}"},
	{"vport-set", "'name':'hv1','tags':{'role':'none'},'confirm':0"},
	{"vport-set", "'name':'hv2','tags':{'role':'none'},'confirm':1"},
	{"vport-set", "'name':'hv2','mode':'enforce','confirm':1"},
	{"vport-set", "'name':'hv0','networks':['other']"},
	{"vport-set", "'name':'jump','tags':{'role':'none'}"},
	{"vm-set", "'name':'jump','tags':{'role':'none'}"},
	{"vm-set", "'vms':[{'name':'jump','tag_changes':{'role':'none'}}]"},
	{"vport-set", "'name':'jump','networks':['other']"},
	{"vport-confirm", "'name':'hv2'"},
	{"vport-grant", "'name':'jump'"},
	{"vport-del", "'name':'jump'"},
	{"vport-apply", "'vports':[],'prune':true"},
	{"vport-apply", "'vports':[{" JUMP_VPORT ",'host':'h1'}]"},
	{"vport-apply", "'vports':[{'name':'hv0','type':'host','dev':'m0','ips':['10.77.0.1']}]"},
	{"machine-add", "'name':'guest','ips':['10.77.0.202'],'tags':{'role':'guest'}"},
	{"machine-set", "'name':'pc','tags':{'role':'guest'}"},
	{"machine-set", "'name':'pc','ips':['10.77.0.201']"},
	{"machine-del", "'name':'pc'"},
	{"machine-apply", "'machines':[{'name':'pc','ips':['10.77.0.200'],'network':'other'}]"},
	{"quarantine", "'name':'jump'"},
	{"quarantine", "'name':'role=jump'"},
	{"quarantine", "'name':'hv1'"},
	{"unquarantine", "'name':'jump'"},
	{"flow-kill", "'vport':'hv1'"},
	{"uplink-add", "'name':'m0'"},
	{"uplink-add", "'name':'spare0'"},
	{"uplink-set", "'name':'card0','mode':'auto'"},
	{"uplink-del", "'name':'card0'"},
	{"bridge-guard", "'name':'m0'"},
	{"bridge-guard", "'name':'br0'"},
	{"bridge-guard", "'name':'br1'"},
	{"bridge-open", "'name':'br1'"},
	{"routed-guard", "'name':'m0'"},
	{"guards-follow", "'name':'f','guards':[{'bridge':'*','ports':'tap*'}]"},
	{"guards-follow", "'name':'f','guards':[{'bridge':'*','ports':'card*'}]"},
	{"routed-open", "'name':'m0'"},
	{"migrate-prepare", "'vport':'hv1','to':'h0'"},
	{"migrate-start", "'vport':'hv1'"},
	{"migrate-activate", "'vport':'hv1'"},
	{"migrate-rollback", "'vport':'hv1'"},
	{"cluster-takeover", ""},
	{"cluster-reload", ""},
	{"recovery-force", ""},
};

static const char *const without_examples[] = {
	"capture", /* it changes no verdict */
	/* Steps of operations that have examples. */
	"members-add", "members-del", "change-publish", "policy-publish", "policy-write",
	"stage-prepare", "stage-finish", "apply-here", "vport-remove", "migrate-begin",
	"cluster-log-append", "host-flow-kill", "machine-write", "vm-set-here",
	/* These deny no packet. */
	"token-add", "token-revoke", "token-resume", "token-store", "token-drop", "shutdown",
	"dfwd-exit", "follower-forget", "vm-forget", "vm-settle", "cluster-maintenance",
	/* The platform has decided it. */
	"follower-write",
	/* See test_membership(). */
	"cluster-leave", "leave-now"};

static uint32_t nics[HOSTS];
/* A host also needs two ports of the guarded br0. The guard lets the first pass as an uplink, and
 * the second because the guard of br1 trusts it. */
static uint32_t cards[HOSTS][2];

static void settle(void)
{
	poll(NULL, 0, SETTLE_MS);
}

/* ---- Packets --------------------------------------------------------------------------------- */

static bool syn_passes(uint32_t ifindex, bool egress, int from, int to, uint16_t port)
{
	const struct side client = host_side(from), server = host_side(to);
	const struct tcp_fields syn = new_syn(port);
	struct frame frame = frame_ip(&client, &server, false, IPPROTO_TCP);

	frame_tcp(&frame, &syn);
	frame_done(&frame);
	return device_passes(ifindex, egress, &frame);
}

static bool reaches_host(int client, int number, uint16_t port)
{
	bool sent = true;

	if (client == JUMP_VM) {
		on(1);
		sent = syn_passes(host->taps[2], false, client, number + 1, port);
	} else if (client <= HOSTS) {
		on(client - 1);
		sent = syn_passes(nics[client - 1], true, client, number + 1, port);
	}
	on(number);
	if (!kernel_lets_speak(cards[number][0]) || !kernel_lets_speak(cards[number][1]))
		return false;
	return sent && syn_passes(nics[number], false, client, number + 1, port);
}

static bool cluster_is_open(void)
{
	for (int i = 0; i < HOSTS; i++)
		if (!reaches_host(i + 1, (i + 1) % HOSTS, 7472) ||
		    !reaches_host(i + 1, (i + 2) % HOSTS, 7473))
			return false;
	return true;
}

static bool logs_in(int client)
{
	for (int i = 0; i < HOSTS; i++)
		if (!reaches_host(client, i, 22))
			return false;
	return true;
}

/* ---- Writes ---------------------------------------------------------------------------------- */

/* Calls an operation on the current host, as the API and the followers do. Sets `said`. */
static bool call(const char *name, const char *members)
{
	_cleanup_free_ char *text = host_text("{%s}", members);
	const struct operation *row = operation_find(name);
	_cleanup_json_ json_t *reply = NULL;
	enum dfw_status status;
	json_t *arguments;

	for (char *at = text; (at = strchr(at, '\''));)
		*at = '"';
	arguments = json_loads(text, 0, NULL);
	if (begins_with(name, "policy-") && operation_argument(row, "base"))
		json_object_set_new(arguments, "base",
				    json_integer(number_of("-j cluster status", "generation")));
	CHECK(arguments && operation_check(row, arguments) == 0);
	status = dfw_call(&(struct dfw_context){.instance = host->instance}, name, arguments,
			  &reply);
	snprintf(said, sizeof(said), "h%d: %s %s: %s", (int)(host - hosts), name, members,
		 json_text_or(reply, "error", "done"));
	return status == DFW_DONE;
}

/* A follower writes this part on each host. */
static bool all_follow(const char *part)
{
	_cleanup_free_ char *arguments = host_text("'name':'f','text':'%s'", part);

	for (int i = HOSTS - 1; i >= 0; i--) {
		on(i);
		if (!call("follower-write", arguments))
			return false;
	}
	return true;
}

static bool is_refused(const char *command)
{
	return fails(command, 2, "risk of a lockout");
}

static void empty_group(const char *group)
{
	_cleanup_free_ char *arguments = host_text(
		"'name':'%s','members':[],'replace':true,'force':['lockout','lost-denial']", group);

	CHECK(say(call("group-add", arguments)));
}

static void set_up(const struct site *site)
{
	static const char *const groups[] = {"admins", "bad", "dfw-blocked", "dfw-management"};

	on(0);
	CHECK(writes(POLICY_FILE, site->policy) &&
	      does("policy apply --force=lockout --force=lost-denial " POLICY_FILE " --wait"));
	for (size_t i = 0; i < ARRAY_SIZE(groups); i++)
		empty_group(groups[i]);
	CHECK(say(call("machine-apply", "'force':['lockout'],'machines':[{'name':'pc','network':'',"
					"'ips':['10.77.0.200'],'tags':{'role':'desk'}}]")));
	if (site->group)
		CHECK(say(ctl("group add %s 10.77.0.200", site->group)));
	for (int i = 0; i < HOSTS; i++) {
		_cleanup_free_ char *arguments =
			host_text("'name':'hv%d','tags':{'role':'host'},'"
				  "networks':[],'confirm':0,'force':['lockout']",
				  i);

		CHECK(say(call("vport-set", arguments)));
	}
	on(1);
	CHECK(say(call("vport-apply", "'force':['lockout','undone-work'],'vports':[{" JUMP_VPORT
				      ",'tags':{'role':'jump'}}]")));
	/* A new vport is held until dfwsyncd has made this host its owner. */
	CHECK(soon_shows("unquarantine jump", ""));
	CHECK(say(all_follow("")));
	settle();
	CHECK(logs_in(site->client) && cluster_is_open());
	for (int i = 0; i < HOSTS; i++)
		CHECK(!reaches_host(STRANGER, i, 23));
	on(0);
}

static bool needs_examples(const struct operation *operation)
{
	for (size_t i = 0; i < ARRAY_SIZE(without_examples); i++)
		if (streq(without_examples[i], operation->name))
			return false;
	return operation->writes;
}

/* Fills `order` with the examples of each write in the table of operations, shuffled. Returns their
 * number. */
static size_t draw_writes(const struct example *order[ARRAY_SIZE(examples)])
{
	uint32_t nr = 0;

	for (size_t i = 0; i < nr_operations; i++) {
		const uint32_t nr_before = nr;

		for (size_t k = 0; k < ARRAY_SIZE(examples); k++) {
			uint32_t other;

			if (!streq(examples[k].operation, operations[i]->name))
				continue;
			other = below(nr + 1);
			order[nr++] = order[other];
			order[other] = &examples[k];
		}
		if (!CHECK(nr > nr_before || !needs_examples(operations[i])))
			printf("# the operation %s has no example\n", operations[i]->name);
	}
	return nr;
}

/* Makes each write on a random host. */
static void write_at_random(const struct site *site)
{
	const struct example *order[ARRAY_SIZE(examples)] = {};
	const size_t nr = draw_writes(order);
	unsigned int accepted = 0;

	for (size_t i = 0; i < nr; i++) {
		on((int)below(HOSTS));
		if (call(order[i]->operation, order[i]->arguments)) {
			accepted++;
			poll(NULL, 0,
			     strstr(order[i]->arguments, "confirm") ? CONFIRM_MS : SETTLE_MS);
		}
		if (!CHECK(say(cluster_is_open() && logs_in(site->client))))
			return;
	}
	CHECK(accepted >= 10);
}

/* ---- Single cases ---------------------------------------------------------------------------- */

static void test_blocks(void)
{
	TEST("a forced block of all hosts spares the cluster, is named, and can be undone")
	{
		set_up(&sites[0]);
		CHECK(is_refused("block 10.0.0.0/8"));
		CHECK(!call("group-add", MEMBER("dfw-blocked", "10.77.0.2") ",'dry_run':true"));
		CHECK(is_refused("block 10.0.0.0/8 --force"));
		CHECK(fails("block 10.0.0.0/8 --force=lockout", 2, "--force=covered-vport"));
		CHECK(does("block 10.0.0.0/8 --force=lockout,covered-vport"));
		CHECK(!logs_in(DESK) && cluster_is_open());
		dfwctl("doctor");
		CHECK(or_show(has_words(printed, "h1 at 10.77.0.2 is blocked"), "doctor"));
		CHECK(does("unblock 10.0.0.0/8") && logs_in(DESK));
	}
	if (check_quickly())
		return;
	TEST("an ssh client is blocked, and a VM is quarantined, while a host is down")
	{
		set_up(&sites[0]);
		on(2);
		syncd_end(2, SIGKILL);
		CHECK(reaches_host(STRANGER, 1, 22));
		CHECK(fails("block 10.77.0.222", 4, "1 blocked") && !reaches_host(STRANGER, 1, 22));
		CHECK(does("quarantine jump"));
		CHECK(is_refused("block 10.77.0.3"));
		on(2);
		syncd_start(2);
		CHECK(until(sees_all));
	}
}

static void configure(int number, const char *text)
{
	on(number);
	host_configure(text);
	kill(host->dfwd, SIGHUP);
	settle();
	on(0);
}

static bool desk_logs_in(void)
{
	return logs_in(DESK);
}

static void test_guards(void)
{
	TEST("an uplink of a guarded bridge is deleted only if it is trusted, or with --force")
	{
		set_up(&sites[0]);
		CHECK(is_refused("uplink del card0") && is_refused("bridge open br1"));
		CHECK(does("uplink del card0 --force") && !reaches_host(DESK, 0, 22));
		CHECK(does("uplink add card0") && does("bridge guard br0 --trust card0"));
		CHECK(does("uplink del card0") && reaches_host(DESK, 0, 22));
	}
	TEST("a reload does not delete such an uplink")
	{
		configure(0, "[uplinks \"card0\"]\n");
		CHECK(does("bridge guard br0"));
		configure(0, "");
		CHECK(reaches_host(DESK, 0, 22) && does("bridge guard br0 --trust card0"));
		configure(0, "");
		CHECK(does("uplink add card0"));
	}
}

static void test_policies(void)
{
	TEST("the dry run warns, and --force overrides each refusal")
	{
		set_up(&sites[2]);
		CHECK(writes(POLICY_FILE, CLOSED));
		CHECK(shows("policy apply --dry-run " POLICY_FILE, "risk of a lockout"));
		CHECK(is_refused("quarantine role=jump"));
		CHECK(is_refused("quarantine jump") && does("quarantine jump --force"));
		CHECK(!logs_in(JUMP_VM) && does("unquarantine jump"));
		settle();
		CHECK(is_refused("rule del ssh") && does("rule del ssh --force lockout --wait"));
		CHECK(!logs_in(JUMP_VM) && does("policy rollback --wait") && logs_in(JUMP_VM));
		CHECK(is_refused("policy rollback 1") && does("policy rollback 1 --force --wait"));
	}
	TEST("--force waives only the check that it names, and never the lockout check in passing")
	{
		static const char *const steps[][2] = {
			{"", "--force=assertion"},
			{"--force=lockout", "--force=assertion"},
			{"--force=assertion", "--force=lockout"},
			{"--force", "--force=lockout"},
			{"--force=all-flows", "not among the checks*lockout, assertion"},
			{"--force=", "not among the checks"},
		};

		set_up(&sites[1]);
		CHECK(writes(POLICY_FILE,
			     CLOSED "assert allow in to tag role=jump service telnet\n"));
		for (size_t i = 0; i < ARRAY_SIZE(steps); i++) {
			_cleanup_free_ char *command =
				host_text("policy apply %s " POLICY_FILE, steps[i][0]);

			CHECK(fails(command, 2, steps[i][1]) && logs_in(DESK));
			on(0);
		}
		CHECK(!call("rule-del", "'rule':'ssh','force':true") && logs_in(DESK));
		on(0);
		CHECK(does(
			"policy apply --force assertion --force=lockout --wait 30 " POLICY_FILE));
		CHECK(!logs_in(DESK));
	}
	TEST("a change during a commit-confirm must keep the way back open")
	{
		set_up(&sites[1]);
		CHECK(writes(POLICY_FILE, CLOSED) &&
		      does("policy apply --confirm 60 " POLICY_FILE));
		CHECK(is_refused("group del admins 10.77.0.200"));
		CHECK(is_refused("policy apply " POLICY_FILE));
		CHECK(does("policy confirm --wait") && !logs_in(DESK));
	}
	TEST("a follower's rules take effect even if they close ssh for everybody")
	{
		set_up(&sites[1]);
		CHECK(say(all_follow("tier f { x: allow in from 10.77.0.222, 10.77.0.223 }")));
		CHECK(does("rule del ssh --force lockout --wait"));
		CHECK(say(all_follow("tier f { x: allow in from 10.77.0.222 }")));
		CHECK(logs_in(STRANGER));
		CHECK(say(all_follow("")) && !logs_in(STRANGER));
	}
	TEST("ssh may be closed once each host has a management address in its configuration")
	{
		set_up(&sites[0]);
		for (int i = 0; i < HOSTS; i++) {
			CHECK(is_refused("rule del ssh"));
			configure(i, "[daemon]\nmanagement = 10.77.0.200\n");
		}
		CHECK(does("rule del ssh --wait") && logs_in(DESK) && !logs_in(STRANGER));
		CHECK(is_refused("vport set hv1 --network other"));
	}
	TEST("a reload may change the management address, but not remove the last way in")
	{
		configure(1, "");
		CHECK(logs_in(DESK));
		configure(1, "[daemon]\nmanagement = 10.77.0.222\n");
		CHECK(reaches_host(STRANGER, 1, 22) && !reaches_host(DESK, 1, 22));
		on(0);
		CHECK(does("policy rollback --wait"));
		for (int i = 0; i < HOSTS; i++)
			configure(i, "");
		CHECK(!reaches_host(STRANGER, 1, 23));
	}
}

static void test_lifetimes(void)
{
	TEST("a temporary member does not replace permanent access")
	{
		set_up(&sites[1]);
		CHECK(does("group add admins 10.77.0.192/26 --for 1h"));
		CHECK(is_refused("group del admins 10.77.0.200"));
		CHECK(does("group add dfw-management 10.77.0.192/26 --for 1h"));
		CHECK(is_refused("rule del ssh"));
		CHECK(does("group add dfw-management 10.77.0.200") && does("rule del ssh --wait"));
	}
	TEST("a commit-confirm brings back the members of a group that the new policy lacked")
	{
		set_up(&sites[0]);
		CHECK(does("group add admins 10.77.0.200 --local"));
		CHECK(writes(POLICY_FILE, "all: drop") &&
		      does("policy apply --confirm 3 " POLICY_FILE));
		CHECK(dfwd_restarts());
		CHECK(soon_shows("group show admins", "10.77.0.200"));
		settle();
	}
	TEST("no profile of an unconfirmed policy prevents the return to the previous one")
	{
		uint32_t late;

		set_up(&sites[0]);
		CHECK(writes(POLICY_FILE, CLOSED "profile new { learn-addresses off }; "
						 "web: allow in service http"));
		CHECK(does("policy apply --confirm 20 " POLICY_FILE " --wait") && !logs_in(DESK));
		on(0);
		CHECK(fails("vport set jump --profile new", 2, "policy confirm"));
		configure(0, "[vports \"late0\"]\nprofile = new\n");
		late = kernel_add_device("late0");
		CHECK(soon_shows("vport show late0", "enforcing"));
		CHECK(syn_passes(late, true, DESK, 70, 80));
		poll(NULL, 0, 20000);
		CHECK(until(desk_logs_in));
		on(0);
		CHECK(!syn_passes(late, true, DESK, 70, 80));
		kernel_remove_device(late);
		configure(0, "");
		CHECK(does("policy apply --confirm 60 " POLICY_FILE " --wait"));
		CHECK(does("policy confirm --wait") && does("vport set jump --profile new"));
		CHECK(does("vport set jump --profile default"));
	}
}

static void test_membership(void)
{
	TEST("a host does not leave the cluster that has its jump host")
	{
		set_up(&sites[2]);
		/* A random write may have made h2 the writer. */
		CHECK(does("cluster takeover"));
		settle();
		on(2);
		CHECK(is_refused("cluster leave") && does("cluster leave --force"));
		settle();
		CHECK(!reaches_host(JUMP_VM, 2, 22));
	}
	TEST("a lone host founds no cluster if its rule for ssh would then miss it")
	{
		CHECK(writes(POLICY_FILE,
			     CLOSED "ssh: allow in service ssh applied-to tag dfw-host=alone"));
		CHECK(does("policy apply --force=lockout " POLICY_FILE) &&
		      reaches_host(DESK, 2, 22));
		CHECK(is_refused("cluster init --name h2 --address 10.77.0.3"));
	}
	TEST("a host that joins a cluster whose policy locks it out keeps its former rules")
	{
		_cleanup_free_ char *invitation = host_text("%s/invitation", host->folder);

		CHECK(enforces(SSH("any")) && reaches_host(DESK, 2, 22));
		on(0);
		CHECK(say(ctl_to(invitation, host_text("cluster invite h3"))));
		on(2);
		CHECK(say(ctl("cluster join %s --address %s --force=lost-denial", invitation,
			      address(2))));
		CHECK(soon_ends_with("status", 1, "lockout*keeps its former rules"));
		CHECK(dfwd_restarts());
		poll(NULL, 0, 130000);
		CHECK(reaches_host(DESK, 2, 22) && !reaches_host(DESK, 2, 3306));
	}
	TEST("...and takes that policy in a commit-confirm")
	{
		CHECK(does("vport set hv2 --confirm 20"));
		poll(NULL, 0, 3000);
		CHECK(!reaches_host(DESK, 2, 22));
		poll(NULL, 0, 22000);
		CHECK(reaches_host(DESK, 2, 22));
	}
	TEST("the host of the only jump host is revoked only with --force")
	{
		on(0);
		CHECK(is_refused("cluster revoke h1") && is_refused("cluster forget h1"));
		CHECK(does("cluster revoke h3") && reaches_host(JUMP_VM, 0, 22));
		CHECK(does("cluster revoke h1 --force=lockout"));
		settle();
		CHECK(!reaches_host(JUMP_VM, 0, 22));
	}
}

static bool protect_hosts(void)
{
	for (int i = 0; i < HOSTS; i++) {
		uint32_t bridge;

		on(i);
		bridge = kernel_add_device_of("br0", "bridge", 0);
		cards[i][0] = kernel_add_device_of("card0", "veth", bridge);
		cards[i][1] = kernel_add_device_of("card1", "bond", bridge);
		if (!ctl("uplink add card0") || !ctl("bridge guard br1 --trust card1") ||
		    !ctl("bridge guard br0"))
			return false;
		nics[i] = kernel_add_device_of("m0", "veth", 0);
		if (!ctl("vport add hv%d --type host --dev m0 --ip %s", i, address(i)))
			return false;
	}
	settle();
	return true;
}

int main(int argc, char **argv)
{
	if (argc > 1)
		random_state = strtoull(argv[1], NULL, 10);
	printf("# seed %llu\n", (unsigned long long)random_state);
	world_is_sleepy = check_quickly();
	subnet = "10.77.0";
	operators = HOSTS;
	if (!CHECK(say(make_cluster() && enforces(CLOSED) && protect_hosts())))
		return cluster_end();
	TEST("each operation that writes has examples")
	{
		const struct example *order[ARRAY_SIZE(examples)] = {};

		CHECK(draw_writes(order) == ARRAY_SIZE(examples));
	}
	for (size_t i = 0; i < ARRAY_SIZE(sites) && !check_quickly(); i++) {
		TEST(sites[i].name)
		{
			set_up(&sites[i]);
			write_at_random(&sites[i]);
		}
	}
	test_blocks();
	test_guards();
	test_policies();
	if (!check_quickly())
		test_lifetimes();
	test_membership();
	return cluster_end();
}
