// SPDX-License-Identifier: GPL-2.0
/* Checks the flow log in a cluster, and its users: the dry run and `policy suggest`.
 * It begins on a Friday. */
#define PER_PROCESS thread_local
#include <sys/stat.h>

#include "ops/rpc/operation.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"

#define DATABASE "/var/lib/dfw/t/flows.db"
#define OTHER	 "/etc/dfw/other.dfw"
#define DAY	 86400
#define GROUPS	 "group office { 10.77.0.16/28 }\ngroup backend { tag app=db }\n"
#define RULES	 "closed: drop in service tcp 7009\ntelnet: drop in to backend service tcp 23\n"
#define ASKS_ONLY(timeout) \
	"profile default { timeout udp-new " timeout " }\ndefault in drop\ndefault out allow\n"
#define SHORT_NAMES "profile default { timeout other-replied 20s }\n"
#define RESOLVER    "dns: allow out to 10.77.0.53 service udp 53\n"
#define OPEN	    GROUPS RULES RESOLVER SHORT_NAMES "default allow\n"
#define NEEDED                                                                                     \
	GROUPS "a: allow service tcp 7000, 5432, 22, 9000-9999, udp 53\nb: allow in service udp\n" \
	       "default drop\n"

/* Host N has the vport vmN+1, until vm1 moves. */
static void on_host_of(int vm)
{
	on(vm == VM ? home : vm - 1);
}

static void passes_seconds(int seconds)
{
	poll(NULL, 0, seconds * 1000);
}

static void moves_clocks(int seconds)
{
	on(0);
	does("flow history");
	for (int i = 0; i < HOSTS; i++) {
		on(i);
		world->clock_offset_s += seconds;
	}
	passes_seconds(3);
	on(0);
}

static void passes_days(int days)
{
	moves_clocks(days * DAY);
}

static bool enforces_everywhere(const char *policy)
{
	on(0);
	return writes(POLICY_FILE, policy) && does("policy apply --wait 30 " POLICY_FILE);
}

/* The VM connects to the peer. */
static bool calls(struct conversation *c)
{
	on_host_of(c->vm);
	return segment(c, false, TH_SYN, 0) && segment(c, true, TH_SYN | TH_ACK, 0) &&
	       segment(c, false, TH_ACK, 0);
}

#define TOLD_AT_ONCE 21 /* the first event, and the datapath's LAPSED_EVENTS_BURST */

/* The VM makes so many connections with the same ports, and resets each. */
static bool calls_again(struct conversation *c, int times)
{
	bool passes = true;

	for (int i = 0; i < times; i++)
		passes &= calls(c) && segment(c, false, TH_RST | TH_ACK, 0);
	return passes;
}

#define MORE_THAN_TOLD (TOLD_AT_ONCE + 1)

/* vm3 connects to this port from more ports than the datapath tells of at once. */
static bool calls_from_many(struct conversation *each, uint16_t port)
{
	bool passes = true;

	for (int i = 0; i < MORE_THAN_TOLD; i++) {
		each[i] = (struct conversation){
			.vm = 3, .peer = 20, .vm_port = (uint16_t)(9100 + i), .peer_port = port};
		passes &= calls(&each[i]);
	}
	return passes;
}

static bool resets_many(struct conversation *each)
{
	bool passes = true;

	for (int i = 0; i < MORE_THAN_TOLD; i++)
		passes &= segment(&each[i], false, TH_RST | TH_ACK, 0);
	return passes;
}

#define SCANNED_PORTS 100

/* vm2 sends a datagram to this port from each of many ports. Returns how many pass. */
static int scans(uint16_t port)
{
	struct conversation c = {.vm = 2, .peer = 20, .vm_port = 30000, .peer_port = port};
	int passed = 0;

	for (int i = 0; i < SCANNED_PORTS; i++, c.vm_port++)
		passed += datagram(&c, false, 8);
	return passed;
}

static bool is_called(int peer, int vm, uint16_t port)
{
	on_host_of(vm);
	return handshake(&(struct conversation){.vm = vm, .peer = peer, .vm_port = port});
}

/* A connection between two VMs passes the vports of both. */
static bool vm_calls_vm(int from, int to, uint16_t port)
{
	struct conversation c = {.vm = from, .peer = to, .peer_port = port};

	if (!calls(&c))
		return false;
	on_host_of(to);
	return handshake(&(struct conversation){
		.vm = to, .peer = from, .vm_port = port, .peer_port = c.vm_port});
}

#define API_NAME "\003api\007example\003org"

/* The VM looks up a name of that length, and gets 10.77.0.80. */
static bool looks_up(int vm, const char *name)
{
	uint8_t message[] = "\x12\x34\x01\0\0\x01\0\0\0\0\0\0" API_NAME "\0\0\x01\0\x01"
			    "\xc0\x0c\0\x01\0\x01\0\0\0\x05\0\x04\x0a\x4d\x00\x50";
	struct conversation c = {.vm = vm, .peer = 53, .peer_port = 53};
	bool passes = true;

	memcpy(message + 12, name, sizeof(API_NAME));
	on_host_of(vm);
	for (int answer = 0; answer < 2; answer++) {
		const size_t bytes = sizeof(message) - 1 - (answer ? 0 : 16);
		struct frame f = conversation_frame(&c, answer, IPPROTO_UDP);

		message[2] |= answer << 7;
		message[7] = (uint8_t)answer;
		frame_udp(&f, answer ? 53 : c.vm_port, answer ? c.vm_port : 53, bytes);
		memcpy(f.bytes + f.len - bytes, message, bytes);
		passes &= frame_passes(vm, answer, &f);
	}
	return passes;
}

/* Does the flow log with these options have just these rows? */
static bool has_rows(const char *options, const char *rows)
{
	_cleanup_free_ char *command = host_text("-j flow history %s", options);
	_cleanup_free_ char *wanted = host_text("{'rows':[%s]}", rows);

	return shows(command, wanted);
}

static void test_counts(void)
{
	TEST("a connection between two VMs counts once, on every host")
	{
		CHECK(enforces_everywhere(OPEN) && does("vport set vm1 --tag app=web"));
		on(1);
		CHECK(adds_vport(2, "--tag app=db"));
		on(2);
		CHECK(adds_vport(3, "--tag app=web"));
		passes_seconds(2);
		CHECK(vm_calls_vm(1, 2, 5432) && vm_calls_vm(1, 2, 5432) &&
		      vm_calls_vm(3, 2, 5432));
		for (int i = 0; i < HOSTS; i++) {
			on(i);
			CHECK(has_rows(
				"--port 5432",
				"{'from':{'kind':'vport','name':'vm1'},'to':{'name':'vm2'},"
				"'service':'postgresql','verdict':'allowed','answered':true,"
				"'flows':2,'bytes':240,'rules':['default in','default out']},"
				"{'from':{'name':'vm3'},'flows':1}"));
			passes_seconds(5);
		}
		CHECK(has_rows("--port 7000", "{'rules':['default/all']}")); /* a removed rule */
		CHECK(shows("-j flow history", "{'complete':true,'notes':[]}"));
		CHECK(shows("flow history", "vm1 vm2 tcp 5432 (postgresql) allowed 2 240 Fri"));
	}
	TEST("a first packet that only its destination denies is one denied row")
	{
		struct conversation c = {.vm = 1, .peer = 2, .peer_port = 23};

		on(0);
		CHECK(segment(&c, false, TH_SYN, 0));
		on(1);
		CHECK(!reaches(1, 2, 23));
		CHECK(has_rows("--port 23",
			       "{'verdict':'denied','flows':1,'rules':['default/telnet']}"));
		CHECK(has_rows("--port 23 --verdict allowed", ""));
	}
	TEST("rows are summed by tag and group, and the outside by group and host name")
	{
		CHECK(is_called(20, 3, 22) && is_called(21, 3, 22) && is_called(40, 3, 22));
		CHECK(looks_up(3, API_NAME) &&
		      calls(&(struct conversation){.vm = 3, .peer = 80, .peer_port = 443}));
		CHECK(has_rows("--by tag:app --port 5432",
			       "{'from':{'kind':'tag','name':'web','inside':true},"
			       "'to':{'name':'db'},'flows':3}"));
		CHECK(has_rows("--by group --only vm3 --port 5432",
			       "{'from':{'name':'vm3'},'to':{'kind':'group','name':'backend'}}"));
		CHECK(has_rows("--outside group --port 22",
			       "{'from':{'kind':'group','name':'office'},'flows':2},"
			       "{'from':{'kind':'outside'},'flows':1}"));
		CHECK(has_rows("--addr 10.77.0.40",
			       "{'from':{'kind':'address','name':'10.77.0.40'}}"));
		CHECK(has_rows("--port 443", "{'to':{'kind':'name','name':'api.example.org'}}"));
		CHECK(shows("flow history --port 443", "api.example.org (10.77.0.80)"));
		CHECK(has_rows("--tag app=db --port 22", "") && has_rows("--network other", ""));
		CHECK(shows("-j flow history --by tag --port 5432",
			    "{'sum_by':'tag:app','keys':['app'],'rows':[{'from':{'vports':2}}]}"));
		CHECK(has_rows("--only vm3 --port 5432",
			       "{'from':{'host':'h2'},'to':{'host':'h1'}}"));
		CHECK(fails("flow history --by colour", 2, "tag:KEY"));
	}
	TEST("the flow history takes the filters of `drops`, and dates")
	{
		CHECK(has_rows("--from vm3 --to vm2", "{'dport':5432,'flows':1}"));
		CHECK(has_rows("--from vm2", "") && has_rows("--to 10.77.0.40", ""));
		CHECK(has_rows("--from 10.77.0.40 --addr vm3", "{'dport':22}"));
		CHECK(has_rows("--vport vm3 --port https", "{'dport':443}"));
		CHECK(has_rows("--vport vm1 --port https", ""));
		CHECK(has_rows("--service https --tag app=web,app=web", "{'dport':443}"));
		CHECK(has_rows("--service https --tag app=web,env=test", ""));
		CHECK(has_rows("--rule telnet", "{'dport':23}") && has_rows("--rule t/telnet", ""));
		CHECK(fails("flow history --vport nosuch", 2, "no vport") &&
		      fails("flow history --from nosuch", 2, "no vport"));
		CHECK(fails("flow history --port nosuch", 2, "not a service"));
		CHECK(has_rows("--port 443 --since 2001-01-01 --until 2099-01-01", "{'flows':1}"));
		CHECK(has_rows("--port 443 --until 2001-01-01T12:00", ""));
		CHECK(shows("drops --since 2001-01-01 --host h1", "telnet"));
		CHECK(shows("-j drops --until 2001-01-01", "[]") &&
		      shows("-j drops --port 23 --host h2", "[]"));
	}
	TEST("a long-lived flow counts once, and its bytes when they pass; it keeps its host name")
	{
		struct conversation c = {.vm = 3, .peer = 80, .peer_port = 8443};

		CHECK(calls(&c));
		world_is_sleepy = true;
		passes_seconds(40);
		moves_clocks(600);
		world_is_sleepy = check_quickly();
		CHECK(has_rows("--port 8443 --since 1m", ""));
		on(2);
		CHECK(goes_on(&c));
		CHECK(has_rows("--port 8443 --since 1m",
			       "{'to':{'name':'api.example.org'},'flows':0,'bytes':100}"));
		CHECK(has_rows("--port 8443", "{'flows':1,'bytes':220}"));
		CHECK(has_rows("--port 8443 --since 1h --until 5m", "{'flows':1,'bytes':120}"));
	}
}

static void test_changes(void)
{
	TEST("a restart or a crash of dfwd neither loses flows nor counts them again")
	{
		CHECK(is_called(20, 2, 9001));
		passes_seconds(5);
		dfwd_end(SIGTERM);
		CHECK(is_called(20, 2, 9001) && dfwd_start() && is_called(20, 2, 9001));
		passes_seconds(5);
		CHECK(dfwd_restarts() && has_rows("--port 9001", "{'flows':3}"));
	}
	TEST("a VM that moves has one flow log")
	{
		CHECK(is_called(20, 1, 9002) && say(until(ready_to_leave)) &&
		      is_called(20, 1, 9002));
		passes_seconds(1);
		CHECK(is_called(20, 1, 9002));
		poll(NULL, 0, 100);
		CHECK(say(finish_move()) && is_called(20, 1, 9002));
		/* With many new flows, the count of flows alone cannot tell which have migrated. */
		for (int i = 0; i < 20; i++)
			CHECK(is_called(20, 1, 9012));
		CHECK(has_rows("--port 9002", "{'to':{'name':'vm1'},'flows':4}"));
		on(2);
		CHECK(has_rows("--port 9002", "{'flows':4,'reported_by':['h0','h1']}"));
	}
	TEST("a deleted VM keeps its last flows and its tags, and gets them back under a new name")
	{
		CHECK(is_called(20, 3, 9003) && does("vport del vm3"));
		CHECK(has_rows("--port 9003", "{'to':{'name':'vm3','gone':true},'flows':1}"));
		CHECK(has_rows("--port 9003 --by tag:app", "{'to':{'name':'web'}}"));
		CHECK(does("vport add vm3 --mac 02:00:00:00:78:03"));
		CHECK(has_rows("--port 9003", "{'to':{'name':'vm3','gone':true}}"));
		CHECK(does("vport del vm3") &&
		      does("vport add shop --dev tap3 --ip 10.77.0.3 --mac 02:00:00:00:77:03 "
			   "--tag app=web"));
		passes_seconds(2);
		CHECK(has_rows("--port 5432 --only shop", "{'from':{'name':'shop'},'flows':1}"));
	}
	TEST("an address names a vport only within its address space")
	{
		on(0);
		CHECK(does("vport set vm2 --network acme/db") &&
		      does("vport set shop --network acme/web"));
		passes_seconds(2);
		CHECK(vm_calls_vm(3, 2, 9008) && is_called(2, 1, 9008));
		CHECK(has_rows("--port 9008 --network acme",
			       "{'from':{'name':'shop'},'network':'acme/db','flows':1}"));
		CHECK(has_rows("--port 9008 --network default", "{'from':{'name':'10.77.0.2'}}"));
		on(0);
		CHECK(does("vport set vm2 --network -acme/db") &&
		      does("vport set shop --network -acme/web"));
		passes_seconds(2);
	}
	TEST("a host that is away is named, and the other end still has its connections")
	{
		syncd_end(2, SIGKILL);
		on(0);
		CHECK(fails("-j flow history --port 5432 --only shop", 4,
			    "{'complete':false,'rows':[{'flows':1}]}") &&
		      strstr(printed, "h2"));
		on(2);
		syncd_start(2);
		on(0);
		CHECK(until(sees_all));
	}
}

static bool dry_run_shows(const char *policy, const char *option, const char *wanted)
{
	_cleanup_free_ char *command = host_text("%s policy apply --dry-run " OTHER, option);

	on(0);
	return writes(OTHER, policy) && shows(command, wanted);
}

#define PAYS "pay: allow out to fqdn \"*.example.org\" service tcp 443, 8443 private-addresses\n"

/* Returns the malloc'd text of a suggestion. */
static char *suggested_text(const char *options)
{
	_cleanup_free_ char *command = host_text("-j policy suggest %s", options);
	_cleanup_json_ json_t *result = does(command) ? json_within(printed) : NULL;

	return strdup(json_text_or(result, "text", ""));
}

/* Asks one host, as only the API can. */
static bool suggests_for_db(const char *asked)
{
	_cleanup_json_ json_t *reply = NULL;

	return dfw_call(&(struct dfw_context){.instance = "t", .host = asked}, "policy-suggest",
			json_pack("{s:[s]}", "ends", "db"), &reply) == DFW_DONE;
}

static void test_users(void)
{
	TEST("the dry run tells that a change would have blocked the backup of last Sunday")
	{
		passes_days(2);
		CHECK(is_called(30, 2, 873) && does("flow history") &&
		      does("flow kill --local --port 873"));
		passes_days(3);
		CHECK(dry_run_shows(NEEDED PAYS, "",
				    "would have blocked past traffic: FROM*10.77.0.30 vm2 tcp 873 "
				    "(rsync) 1 Sun*drop by default in"));
		CHECK(dry_run_shows(NEEDED PAYS, "-j", "{'past':[{'dport':873}]}"));
		CHECK(dry_run_shows(NEEDED PAYS "c: allow in service rsync\n", "",
				    "no recorded traffic would have been blocked"));
	}
	TEST("it follows schedules and host names")
	{
		CHECK(dry_run_shows(NEEDED PAYS "c: allow in service rsync schedule \"sun\"\n",
				    "-j", "{'past':[]}"));
		CHECK(dry_run_shows(NEEDED PAYS "c: allow in service rsync schedule \"mon-sat\"\n",
				    "-j", "{'past':[{'dport':873}]}"));
		CHECK(dry_run_shows(
			NEEDED "c: allow in service rsync\n"
			       "pay: allow out to fqdn \"*.example.net\"\n",
			"-j", "{'past':[{'from':{'name':'shop'},'dport':443},{'dport':8443}]}"));
	}
	TEST("`policy suggest` uses days of all hosts, tags and names, and blocks none of it")
	{
		_cleanup_free_ char *text = NULL;

		CHECK(shows("policy suggest", "group web { tag app=web }"));
		text = suggested_text("");
		CHECK(or_show(
			has_words(text,
				  "# 4 flows*from web to backend service postgresql, tcp 9008") &&
				has_words(text, "allow in from office to backend service rsync") &&
				has_words(text, "group office { 10.77.0.16/28 }") &&
				has_words(
					text,
					"to api.example.org service https, * private-addresses") &&
				!strstr(text, "service telnet"),
			"policy suggest"));
		CHECK(dry_run_shows(text, "-j", "{'past':[]}"));
		CHECK(shows("policy suggest --since 1d", "Generated from 0 "));
	}
	TEST("a suggestion knows the vports of the hosts that it asks, and no others")
	{
		on(1);
		CHECK(shows("policy suggest --local --only db", "applied-to tag app=db"));
		on(2);
		CHECK(fails("policy suggest --local --only db", 2, "selection"));
		on(0);
		CHECK(suggests_for_db("h1") && !suggests_for_db("h2"));
	}
	TEST("a suggestion for some vports binds only those")
	{
		static const char *const actives[] = {OPEN, GROUPS "tier seen {\n" RULES
								   "}\ndefault allow\n"};

		for (size_t i = 0; i < ARRAY_SIZE(actives); i++) {
			_cleanup_free_ char *text = NULL, *twice = NULL;

			CHECK(enforces_everywhere(actives[i]) &&
			      shows("policy suggest --only db", "applied-to tag app=db"));
			text = suggested_text("--only db");
			CHECK(dry_run_shows(text, "-j", "{'past':[]}") &&
			      enforces_everywhere(text));
			CHECK(vm_calls_vm(3, 2, 5432) && !is_called(3, 2, 5433) &&
			      is_called(2, 3, 5433));
			/* A second suggestion takes no name of the first. */
			twice = suggested_text("--only db");
			CHECK(dry_run_shows(twice, "", ""));
		}
		CHECK(fails("policy suggest --only nobody", 2, "selection") &&
		      enforces_everywhere(OPEN));
	}
	TEST("a suggestion for a group keeps the traffic of all its vports")
	{
		static const char active[] = "group web { tag app=web }\n"
					     "group both { tag app=web, tag app=db }\n" OPEN;
		_cleanup_free_ char *text = NULL;

		CHECK(enforces_everywhere(active) &&
		      shows("policy suggest --by group --only both", "applied-to both"));
		text = suggested_text("--by group --only both");
		CHECK(dry_run_shows(text, "-j", "{'past':[]}") && enforces_everywhere(OPEN));
	}
	TEST("a flow that its sender's host has denied gets a rule that holds on both hosts")
	{
		CHECK(enforces_everywhere("default drop\n") && !vm_calls_vm(2, 3, 179));
		passes_seconds(3);
		on(0);
		CHECK(does("policy suggest --by vport --only vm2 --apply --wait 30 --enable "
			   "vm2-to-*-bgp"));
		CHECK(vm_calls_vm(2, 3, 179) && vm_calls_vm(3, 2, 179));
		on(0);
		CHECK(writes(POLICY_FILE, OPEN) &&
		      does("policy apply --force=lost-denial --wait 30 " POLICY_FILE));
	}
}

static void reloads(const char *configuration)
{
	host_configure(configuration);
	kill(host->dfwd, SIGHUP);
	passes_seconds(3);
}

static int zone_changes;

/* Replaces the function of the C library, to count its calls. */
void tzset(void)
{
	zone_changes++;
}

static void test_harm(void)
{
	TEST("the helper thread leaves the time zone alone, by which dfwd reads schedules")
	{
		int before;

		CHECK(enforces_everywhere(
			"a: allow service tcp 1 schedule \"sun Asia/Tokyo\"\n" OPEN));
		/* The main thread reads the schedules at each full minute. */
		if (time(NULL) % 60 > 50)
			passes_seconds(12);
		before = zone_changes;
		CHECK(before && has_rows("--by group --port 1", "") && zone_changes == before);
	}
	TEST("less than a week of history is complete for no dry run and no suggestion")
	{
		CHECK(dry_run_shows("t: drop in service udp 515\n" OPEN, "",
				    "no recorded*the flow history starts at 2*"
				    "incomplete: host h0: the flow log begins only at 2"));
		CHECK(dry_run_shows("t: drop in service udp 515\n" OPEN, "-j",
				    "{'past_complete':false,'past_hosts':[{'host':'h0','gaps':"
				    "[{'reason':'young'}]},{},{}]}"));
		CHECK(shows("policy suggest",
			    "# Incomplete: host h1: the flow log begins only at"));
		CHECK(shows("-j policy suggest", "{'complete':false}") &&
		      shows("-j policy suggest --since 1d", "{'complete':true}"));
		CHECK(shows("-j flow history --since 6d", "{'complete':false}") &&
		      shows("-j flow history --since 4d", "{'complete':true}"));
		passes_days(2);
		CHECK(dry_run_shows("t: drop in service udp 515\n" OPEN, "-j",
				    "{'past_complete':true}"));
	}
	TEST("a dry run and a suggestion name a stateless rule that has had hits")
	{
		CHECK(enforces_everywhere("s: allow in service udp 514 stateless\n" OPEN));
		CHECK(dry_run_shows("s: drop in service udp 514\n" OPEN, "-j",
				    "{'past_complete':true}"));
		on(2);
		CHECK(datagram(&(struct conversation){.vm = 3, .peer = 20, .vm_port = 514}, true,
			       8));
		CHECK(dry_run_shows("s: drop in service udp 514\n" OPEN, "",
				    "incomplete: *default/s is stateless*(1 packets)"));
		CHECK(shows("policy suggest", "# Incomplete: the rule default/s is stateless"));
		CHECK(dry_run_shows("s: allow in service udp 514 stateless\n"
				    "t: drop in service udp 515\n" OPEN,
				    "-j", "{'past_complete':true}"));
		CHECK(enforces_everywhere(OPEN));
	}
	TEST("no host name and no tag becomes an address of a suggestion")
	{
		passes_seconds(25);
		CHECK(looks_up(3, "\003100\003100\003100\003100") &&
		      calls(&(struct conversation){.vm = 3, .peer = 80, .peer_port = 9100}));
		CHECK(shows("policy suggest", "to host-10.77.0.80 service") &&
		      !strstr(printed, "100.100"));
		on(0);
		CHECK(does("vport set vm2 --tag +version=1.2.3.4"));
		passes_seconds(2);
		CHECK(shows("policy suggest --by tag:version", "to x-1.2.3.4 service postgres") &&
		      !strstr(printed, "wider"));
	}
	TEST("all clients of a busy service keep their addresses")
	{
		for (int peer = 100; peer < 170; peer++)
			CHECK(is_called(peer, 3, 9102));
		CHECK(shows("-j flow history --addr 10.77.0.100", "{'complete':true,'rows':[{}]}"));
		CHECK(has_rows("--addr 10.77.0.169", "{'from':{'name':'10.77.0.169'}}"));
	}
	TEST("peers that are summed by prefix make a dry run incomplete, and a suggestion wider")
	{
		passes_days(1);
		on(2);
		reloads("[daemon]\nhistory-size = 4\n");
		for (int peer = 30; peer < 250; peer++)
			CHECK(is_called(peer, 3, 9101));
		CHECK(shows("-j flow history --port 9101", "{'complete':true}"));
		CHECK(shows("-j flow history --addr 10.77.0.100", "{'complete':false}"));
		reloads("");
		CHECK(dry_run_shows("t: drop in service udp 515\n" OPEN, "",
				    "incomplete: *flows were aggregated"));
		CHECK(shows("policy suggest",
			    "10.77.0.0/24, *wider than the traffic *from net-10.77.0.0 to web"));
	}
}

static off_t database_bytes(void)
{
	struct stat file = {};

	stat(DATABASE, &file);
	return file.st_size;
}

/* Sends datagrams from many addresses to many ports of vm3, which answers every other port. */
static bool floods(int nr)
{
	bool passes = true;

	for (int i = 0; i < nr; i++) {
		struct conversation c = {
			.vm = 3, .peer = 100 + i % 101, .vm_port = (uint16_t)(10000 + i % 150)};

		passes &= datagram(&c, true, 8) && (i % 2 || datagram(&c, false, 8));
	}
	return passes;
}

static void test_limits(void)
{
	TEST("a connection whose ports are used again before a scan is logged")
	{
		struct conversation c = {.vm = 3, .peer = 20, .vm_port = 9005, .peer_port = 9010};

		passes_seconds(1);
		CHECK(calls_again(&c, 3));
		CHECK(has_rows("--local --port 9010", "{'flows':3,'bytes':480}"));
		/* Now the log remembers an earlier connection with these ports. */
		CHECK(calls_again(&c, 2));
		CHECK(has_rows("--local --port 9010", "{'flows':5,'bytes':800}"));
		CHECK(shows("-j flow history --local --since 1m", "{'complete':true}"));
	}
	TEST("a SYN that is repeated after the handshake is no lost flow")
	{
		struct conversation c = {.vm = 3, .peer = 20, .vm_port = 9005, .peer_port = 9015};
		struct conversation delayed = c;

		CHECK(calls(&c) && segment(&delayed, false, TH_SYN, 0));
		CHECK(has_rows("--local --port 9015", "{'flows':1}"));
		CHECK(shows("-j flow history --local --since 1m", "{'complete':true}"));
	}
	TEST("one that takes a live connection's place counts once, also across a scan")
	{
		struct conversation c = {.vm = 3, .peer = 20, .vm_port = 9005, .peer_port = 9016};

		CHECK(calls(&c));
		c.sent[0] = c.sent[1] = 1000000;
		CHECK(segment(&c, false, TH_SYN, 0));
		passes_seconds(1);
		CHECK(has_rows("--local --port 9016", "{'flows':1}"));
		CHECK(segment(&c, true, TH_SYN | TH_ACK, 0) && segment(&c, false, TH_ACK, 0));
		CHECK(has_rows("--local --port 9016", "{'flows':2}"));
		CHECK(shows("-j flow history --local --since 1m", "{'complete':true}"));
	}
	TEST("a refused one stays unanswered")
	{
		struct conversation c = {.vm = 3, .peer = 20, .vm_port = 9005, .peer_port = 9012};

		for (int i = 0; i < 2; i++)
			CHECK(segment(&c, false, TH_SYN, 0) &&
			      segment(&c, true, TH_RST | TH_ACK, 0));
		CHECK(has_rows("--local --port 9012", "{'flows':2,'answered':false}"));
	}
	TEST("many ports may be used again at once, if a scan has read their flows to the end")
	{
		struct conversation each[MORE_THAN_TOLD];

		CHECK(calls_from_many(each, 9013) && resets_many(each));
		passes_seconds(5);
		CHECK(calls_from_many(each, 9013) && resets_many(each));
		CHECK(has_rows("--local --port 9013", "{'flows':44,'bytes':7040}"));
		CHECK(dfwctl("status --local") >= 0 && !strstr(printed, "last bytes of flows"));
		CHECK(shows("-j flow history --local --since 1m", "{'complete':true}"));
	}
	TEST("if their last bytes came after that scan, the history and `status` say so")
	{
		struct conversation each[MORE_THAN_TOLD];

		CHECK(calls_from_many(each, 9014));
		passes_seconds(5);
		CHECK(resets_many(each) && calls_from_many(each, 9014) && resets_many(each));
		CHECK(has_rows("--local --port 9014", "{'flows':44,'bytes':7000}"));
		CHECK(shows("flow history --local --since 1m", "h2: 1 events were lost"));
		passes_seconds(2);
		CHECK(dfwctl("status --local") >= 0 && strstr(printed, "last bytes of flows"));
	}
	TEST("in a flood on one port, the flows that come and go between two scans are counted")
	{
		struct conversation c = {.vm = 3, .peer = 20, .vm_port = 9005, .peer_port = 9011};

		passes_seconds(1);
		CHECK(calls_again(&c, TOLD_AT_ONCE + 2));
		CHECK(shows("flow history --local --since 1m",
			    "h2: 1 flows ended before they were read"));
	}
	TEST("a full disk loses flows, which are counted, and the firewall goes on")
	{
		world->disk_full = true;
		CHECK(is_called(20, 3, 9006) && is_called(20, 3, 9006));
		CHECK(shows("flow history --local --port 9003",
			    "tcp 9003*disk is full*2 flows could not be stored"));
		CHECK(dfwctl("status --local") >= 0 &&
		      or_show(has_words(printed, "warning flow-log*lost 2 flows*disk is full*"
						 "flow log gap 2 flows could not be stored"),
			      "status"));
		world->disk_full = false;
		CHECK(is_called(20, 3, 9006) && has_rows("--local --port 9006", "{'flows':1}"));
		CHECK(strstr(printed, "2 flows could not be stored") &&
		      !strstr(printed, "is full"));
		CHECK(shows("-j status", "{'flow_log':{'error':null,'losses':{'unwritten':2}}}") &&
		      !strstr(printed, "flow-log"));
	}
	TEST("days of scans and floods stay within the size, and displace no other traffic")
	{
		on(2);
		dfwd_end(SIGTERM);
		host_configure("[daemon]\nhistory-size = 4\n");
		CHECK(dfwd_start());
		for (int day = 0; day < 3; day++) {
			passes_days(1);
			on(2);
			CHECK(floods(600) && vm_calls_vm(2, 3, 9004));
		}
		CHECK(shows("flow history --local", "(many)*incomplete: *were aggregated"));
		CHECK(database_bytes() > 0 && database_bytes() < 1 << 20);
		CHECK(has_rows("--local --port 9004", "{'from':{'name':'vm2'},'flows':3}"));
		CHECK(has_rows("--local --port 9003", "{'flows':1}"));
	}
	TEST("a neighbour's unanswered flow keeps its peer and port after such a flood")
	{
		const uint32_t tap = kernel_add_device("tap9");
		struct frame frame = conversation_frame(&(struct conversation){.vm = 9, .peer = 20},
							true, IPPROTO_UDP);

		frame_udp(&frame, 40000, 20001, 8);
		frame_done(&frame);
		CHECK(does("vport add vm9 --dev tap9 --mac 02:00:00:00:77:09 --ip 10.77.0.9"));
		passes_seconds(5);
		device_passes(tap, true, &frame);
		CHECK(soon_shows("flow history --local --port 20001", "10.77.0.20*vm9"));
		kernel_remove_device(tap);
		CHECK(does("vport del vm9"));
	}
	TEST("traffic is forgotten after 30 days")
	{
		passes_days(18);
		CHECK(has_rows("--port 9001", "{'flows':3}"));
		passes_days(2);
		CHECK(has_rows("--port 9001", "") && has_rows("--port 9004", "{'flows':3}"));
	}
	TEST("a damaged file is put aside, and the flow log begins anew")
	{
		on(2);
		CHECK(writes(DATABASE,
			     "This is no database, although it is long enough for a header."
			     "This is no database, although it is long enough for a header."));
		CHECK(is_called(20, 3, 9007) && shows("flow history --local", "set aside"));
		CHECK(is_called(20, 3, 9007) && has_rows("--local", "{'dport':9007,'flows':1}"));
		CHECK(access(DATABASE ".damaged", F_OK) == 0);
		CHECK(dry_run_shows(
			NEEDED, "",
			"incomplete: host h2: the flow log begins*h2: 1 damaged files"));
		CHECK(shows("doctor", "flow-log: host h2*was damaged"));
		on(2);
		CHECK(unlink(DATABASE ".damaged") == 0 && does("status") &&
		      !strstr(printed, "flow-log"));
	}
}

/* Restarts dfwd with this configuration after so many seconds. */
static bool pauses_dfwd(int seconds, const char *configuration)
{
	dfwd_end(SIGTERM);
	host_configure(configuration);
	world_is_sleepy = true;
	passes_seconds(seconds);
	world_is_sleepy = check_quickly();
	return dfwd_start();
}

/* Does the flow log of this host have just these gaps? */
static bool has_gaps(const char *options, const char *gaps)
{
	_cleanup_free_ char *command = host_text("-j flow history --local %s", options);
	_cleanup_free_ char *wanted = host_text("{'complete':%s,'hosts':[{'gaps':[%s]}]}",
						gaps[0] ? "false" : "true", gaps);

	return shows(command, wanted);
}

static bool status_names(const char *words)
{
	dfwctl("status --local");
	return has_words(printed, words);
}

static void test_gaps(void)
{
	TEST("a time without a flow log stays a gap, also after a restart")
	{
		passes_days(1);
		on(1);
		CHECK(has_gaps("--since 1h", ""));
		reloads("[daemon]\nhistory-days = 0\n");
		CHECK(dry_run_shows(NEEDED, "-j",
				    "{'past_hosts':[{},{},{'host':'h1','since':null,"
				    "'gaps':[{'reason':'silent'}]}]}"));
		on(1);
		world->clock_offset_s += 600;
		reloads("");
		world->clock_offset_s -= 600;
		moves_clocks(600);
		on(1);
		CHECK(has_gaps("--since 1h", "{'reason':'off'}") && pauses_dfwd(1, ""));
		CHECK(has_gaps("--since 1h --until 5m", "{'reason':'off'}"));
		CHECK(has_gaps("--since 1h --until 30m", ""));
		CHECK(dry_run_shows(NEEDED, "", "incomplete: host h1: 6*was switched off (2"));
	}
	TEST("so does a time without dfwd, and a boot")
	{
		passes_days(1);
		on(1);
		CHECK(pauses_dfwd(40, "") && has_gaps("--since 1h", "{'reason':'away'}"));
		passes_days(1);
		on(1);
		CHECK(is_called(20, 2, 9200) && has_gaps("--since 1h", ""));
		dfwd_end(SIGKILL);
		CHECK(host_sql("/var/lib/dfw/t/flows.db", "DELETE FROM scan") && dfwd_start());
		CHECK(has_gaps("--since 1h", "{'reason':'away'}"));
	}
	TEST("a short pause of dfwd is a gap only if a flow was lost in it")
	{
		struct conversation c = {.vm = 2, .peer = 20, .vm_port = 9201};

		passes_days(1);
		CHECK(enforces_everywhere(
			GROUPS "profile default { timeout udp-new 2s }\ndefault allow\n"));
		on(1);
		CHECK(does("flow history --local"));
		dfwd_end(SIGTERM);
		CHECK(is_called(20, 2, 9201) && dfwd_start() && has_gaps("--since 1h", ""));
		dfwd_end(SIGTERM);
		CHECK(datagram(&c, true, 8));
		passes_seconds(3);
		/* This flow takes the place of the first. */
		CHECK(datagram(&c, true, 8) && dfwd_start() && has_gaps("--since 1h", ""));
		dfwd_end(SIGTERM);
		c.vm_port++;
		CHECK(calls_again(&c, TOLD_AT_ONCE + 2) && dfwd_start());
		CHECK(has_gaps("--since 1h", "{'reason':'unseen','count':1}"));
		CHECK(enforces_everywhere(OPEN));
	}
	TEST("a flow that expires before any scan is logged")
	{
		struct conversation c = {.vm = 2, .peer = 20, .vm_port = 9205, .peer_port = 40000};

		passes_days(1);
		CHECK(enforces_everywhere(
			GROUPS "profile default { timeout udp-new 1s }\ndefault allow\n"));
		on(1);
		for (int i = 0; i < 20; i++, c.peer_port++) {
			CHECK(datagram(&c, true, 8));
			poll(NULL, 0, 700);
		}
		CHECK(has_rows("--port 9205", "{'flows':20}") && has_gaps("--since 1h", ""));
		CHECK(enforces_everywhere(OPEN));
	}
	TEST("a flow that has expired does not return when its timeout rises")
	{
		struct conversation old = {.vm = 2, .peer = 20, .vm_port = 9206, .peer_port = 53};
		struct conversation live = {.vm = 2, .peer = 20, .vm_port = 9207, .peer_port = 53};

		CHECK(enforces_everywhere(GROUPS ASKS_ONLY("3s")));
		on(1);
		CHECK(datagram(&old, false, 8));
		poll(NULL, 0, 3050);
		CHECK(datagram(&live, false, 8));
		CHECK(enforces_everywhere(GROUPS ASKS_ONLY("1h")));
		on(1);
		poll(NULL, 0, 4000);
		CHECK(!datagram(&old, true, 8) && datagram(&live, true, 8));
		CHECK(enforces_everywhere(OPEN));
	}
	TEST("a crash that loses a denied packet is a gap, and `status` says so; a restart is not")
	{
		passes_days(1);
		on(1);
		CHECK(!is_called(20, 2, 7009) && pauses_dfwd(1, ""));
		CHECK(has_rows("--local --since 1h --port 7009", "{'flows':1}") && dfwd_restarts());
		CHECK(has_gaps("--since 1h", "") && !status_names("has crashed"));
		CHECK(!is_called(20, 2, 7009));
		passes_seconds(1);
		CHECK(dfwd_restarts() && has_gaps("--since 1h", "{'reason':'events'}"));
		CHECK(status_names("flow history*has crashed"));
	}
	TEST("so is a crash after a flow with unwritten bytes has left its table")
	{
		struct conversation killed = {.vm = 2, .peer = 20, .vm_port = 9213};
		struct conversation expired = {.vm = 2, .peer = 20, .vm_port = 9214};

		passes_days(1);
		on(1);
		CHECK(datagram(&killed, true, 8) && has_gaps("--since 1h", ""));
		CHECK(datagram(&killed, true, 8));
		passes_seconds(3);
		CHECK(does("flow kill --vport vm2 --port 9213"));
		passes_seconds(1);
		CHECK(dfwd_restarts() && has_gaps("--since 1h", "{'reason':'events'}"));
		passes_days(1);
		on(1);
		CHECK(datagram(&expired, true, 8) && has_gaps("--since 1h", ""));
		CHECK(datagram(&expired, true, 8));
		passes_seconds(55);
		CHECK(dfwd_restarts() && has_gaps("--since 1h", "{'reason':'away'}"));
		passes_days(1);
		on(1);
	}
	TEST("a flow that is killed between two scans has all its bytes")
	{
		struct conversation c = {.vm = 2, .peer = 20, .vm_port = 9202};

		CHECK(datagram(&c, true, 8) && datagram(&c, false, 8));
		CHECK(has_rows("--port 9202", "{'flows':1,'bytes':72}"));
		CHECK(datagram(&c, false, 972));
		CHECK(does("flow kill --vport vm2 --port 9202"));
		CHECK(has_rows("--port 9202", "{'flows':1,'bytes':1072}"));
	}
	TEST("so has one that a command or a quarantine ends before any scan")
	{
		struct conversation c = {.vm = 2, .peer = 20, .vm_port = 9203};

		passes_days(1);
		on(1);
		CHECK(datagram(&c, true, 8) && does("flow kill --vport vm2 --port 9203"));
		CHECK(has_rows("--port 9203", "{'flows':1,'bytes':36}"));
		c.vm_port = 9204;
		CHECK(handshake(&c) && does("quarantine vm2") && !goes_on(&c));
		CHECK(has_rows("--port 9204", "{'flows':1}") && does("unquarantine vm2"));
		CHECK(has_gaps("--since 1h", ""));
	}
	TEST("so has an unanswered one that a new policy denies, or makes stateless")
	{
		struct conversation denied = {.vm = 2, .peer = 20, .vm_port = 9208};
		struct conversation stateless = {.vm = 2, .peer = 20, .vm_port = 9209};

		CHECK(datagram(&denied, true, 8) && datagram(&stateless, true, 8));
		CHECK(enforces_everywhere("a: drop in service udp 9208\n"
					  "b: allow in service udp 9209 stateless\n" OPEN));
		on(1);
		CHECK(!datagram(&denied, true, 8) && datagram(&stateless, true, 8));
		CHECK(has_rows("--port 9208 --verdict allowed", "{'flows':1,'answered':false}"));
		CHECK(has_rows("--port 9209", "{'flows':1,'bytes':36}"));
		CHECK(has_gaps("--since 1h", "") && enforces_everywhere(OPEN));
		on(1);
	}
	TEST("so have all flows of a port scan that a quarantine or a stateless rule ends")
	{
		CHECK(scans(9210) == SCANNED_PORTS && does("quarantine vm2") && scans(9210) == 0);
		CHECK(has_rows("--port 9210 --verdict allowed", "{'flows':100,'bytes':3600}"));
		CHECK(does("unquarantine vm2") && scans(9211) == SCANNED_PORTS);
		CHECK(enforces_everywhere("a: allow out service udp 9211 stateless\n" OPEN));
		on(1);
		CHECK(scans(9211) == SCANNED_PORTS);
		CHECK(has_rows("--port 9211", "{'flows':100,'bytes':3600}"));
		CHECK(has_gaps("--since 1h", "") && enforces_everywhere(OPEN));
		on(1);
	}
	TEST("so has an unanswered SYN that a new attempt from the same port replaces")
	{
		struct conversation c = {.vm = 2, .peer = 20, .peer_port = 9212};

		CHECK(segment(&c, false, TH_SYN, 0) && segment(&c, false, TH_SYN, 0));
		CHECK(has_rows("--port 9212", "{'flows':2,'bytes':80}"));
		CHECK(has_gaps("--since 1h", ""));
	}
	TEST("a flow log that was deleted or shortened begins later")
	{
		passes_days(3);
		on(1);
		CHECK(is_called(20, 2, 9200) && has_gaps("--since 2d", ""));
		reloads("[daemon]\nhistory-days = 1\n");
		CHECK(is_called(20, 2, 9200) && has_gaps("--since 2d", "{'reason':'young'}"));
		reloads("");
		CHECK(shows("flow history --local --since 5d", "flow log begins only"));
		CHECK(unlink(DATABASE) == 0 && has_gaps("--since 1h", "{'reason':'young'}"));
	}
}

/* The member changes its own flow log. */
static bool forges(const char *statements)
{
	return does("flow history --local") && host_sql(DATABASE, "%s", statements);
}

/* Has the last suggestion a rule that ends so, either active or as a comment? */
static bool suggests(const char *end, bool active)
{
	const char *line = strstr(printed, end);

	while (line && line > printed && line[-1] != '\t')
		line--;
	return or_show(line && (*line != '#') == active, end);
}

static void test_forgery(void)
{
	TEST("a row names the hosts that report it")
	{
		on(0);
		CHECK(does("vport set vm2 --tag app=db"));
		passes_seconds(2);
		CHECK(vm_calls_vm(3, 2, 9304) && is_called(20, 3, 9301));
		on(0);
		CHECK(has_rows("--port 9304", "{'reported_by':['h1','h2']}"));
		CHECK(has_rows("--port 9301", "{'reported_by':['h2']}"));
		CHECK(does("policy suggest --since 1h") && suggests("tcp 9301\n", true));
	}
	TEST("a member's row about a vport that it has never had is dropped and counted")
	{
		on(2);
		CHECK(forges("UPDATE sums SET vport = (SELECT id FROM vports WHERE name = 'vm2')"
			     " WHERE port = 9301"));
		on(0);
		CHECK(shows("-j flow history --port 9301 --since 1h",
			    "{'rows':[],'complete':false,'hosts':[{},{},{'host':'h2','gaps':"
			    "[{'reason':'untrue','count':1}]}]}"));
	}
	TEST("no sum of such rows gets a rule, nor a connection that its destination does not "
	     "confirm")
	{
		struct conversation c = {.vm = 3, .peer = 2, .peer_port = 9302};

		/* vm2 gets the SYN, and does not answer. */
		CHECK(calls(&c));
		on(1);
		CHECK(reaches(3, 2, 9302));
		on(0);
		for (int by = 0; by < 2; by++) {
			CHECK(does(by ? "policy suggest --since 1h --by group"
				      : "policy suggest --since 1h --by tag:app"));
			CHECK(suggests("tcp 9304\n", true) && !strstr(printed, "tcp 9301") &&
			      suggests("tcp 9302\n", false));
			CHECK(strstr(printed, "not confirmed: reported only by host h2"));
		}
	}
	TEST("a VM that is added anew on another host keeps its flow log")
	{
		CHECK(is_called(20, 3, 9303) && does("vport del shop"));
		passes_seconds(2);
		on(0);
		CHECK(does("vport add shop --dev tap3 --ip 10.77.0.3 --mac 02:00:00:00:77:03"));
		passes_seconds(2);
		CHECK(has_rows("--port 9303", "{'to':{'name':'shop','host':'h0'},'flows':1}"));
		CHECK(does("vport del shop"));
		passes_seconds(2);
		on(2);
		CHECK(does("vport add shop --dev tap3 --ip 10.77.0.3 --mac 02:00:00:00:77:03 "
			   "--tag app=web"));
		passes_seconds(2);
	}
}

/* vm3 asks 10.77.0.80 for that Host. Returns whether the request passes. */
static bool requests_host(const char *name, uint16_t port)
{
	_cleanup_free_ char *text = host_text("GET / HTTP/1.1\r\nHost: %s\r\n\r\n", name);
	struct conversation c = {.vm = 3, .peer = 80, .peer_port = port};
	struct frame f = conversation_frame(&c, false, IPPROTO_TCP);

	CHECK(calls(&c));
	frame_tcp(&f, &(struct tcp_fields){.source = c.vm_port,
					   .destination = port,
					   .seq = 1,
					   .ack = 1,
					   .flags = TH_ACK,
					   .window = 1000,
					   .bytes = (uint16_t)strlen(text)});
	memcpy(f.bytes + f.len - strlen(text), text, strlen(text));
	frame_done(&f);
	/* A reset is redirected. */
	return device_verdict(host->taps[3], false, &f) == PASSES_ON;
}

#define BY_NAME(name)                                                                              \
	"w: allow out to fqdn \"" name "\" service tcp 9400, 9403 server-name private-addresses\n" \
	"x: drop out service tcp 9400 comment \"nolint:conflict\"\n" OPEN

static void test_features(void)
{
	TEST("server names tell apart the hosts behind one address, also for a suggestion and a "
	     "replay")
	{
		passes_days(1);
		CHECK(enforces_everywhere(BY_NAME("*.example.org")));
		CHECK(looks_up(3, API_NAME) && looks_up(3, "\003cdn\007example\003org"));
		CHECK(requests_host("api.example.org", 9400) &&
		      requests_host("api.example.org", 9400));
		CHECK(requests_host("cdn.example.org", 9400) &&
		      !requests_host("evil.example", 9400));
		CHECK(has_rows("--port 9400 --verdict allowed",
			       "{'to':{'kind':'name','name':'api.example.org'},'flows':2},"
			       "{'to':{'name':'cdn.example.org'},'flows':1}"));
		CHECK(has_rows("--port 9400 --verdict denied", "{'to':{'name':'evil.example'}}"));
		CHECK(has_gaps("--since 1h", ""));
		CHECK(shows("policy suggest --since 1h",
			    "to api.example.org, cdn.example.org service tcp 9400") &&
		      !strstr(printed, "evil"));
		CHECK(dry_run_shows(BY_NAME("api.example.org"), "-j",
				    "{'past':[{'to':{'name':'cdn.example.org'},'flows':1}]}"));
	}
	TEST("a connection that has not shown its server name yet gets no rule")
	{
		CHECK(calls(&(struct conversation){.vm = 3, .peer = 80, .peer_port = 9403}));
		CHECK(shows("flow history --port 9403", "tcp 9403 unanswered"));
		CHECK(does("policy suggest --since 1h") && !strstr(printed, "tcp 9403"));
	}
	TEST("monitor mode's traffic is remembered as such, and gets a rule")
	{
		CHECK(enforces_everywhere(OPEN) && does("vport set vm2 --mode monitor"));
		CHECK(is_called(20, 2, 7009) && is_called(20, 2, 9401));
		CHECK(has_rows("--port 7009 --since 1h",
			       "{'verdict':'monitored','flows':1,'rules':['default/closed']}"));
		CHECK(has_rows("--port 9401", "{'verdict':'allowed'}"));
		CHECK(shows("policy suggest --since 1h",
			    "from office to backend service tcp 7009"));
		CHECK(does("vport set vm2 --mode enforce"));
	}
	TEST("a stopped VM that runs for a moment between two scans has its flows remembered")
	{
		on(2);
		for (int run = 0; run < 2; run++) {
			kernel_remove_device(host->taps[3]);
			passes_seconds(1);
			CHECK(has_rows("--port 9404", run ? "{'flows':1}" : ""));
			CHECK(does("flow history --local") && does("flow history --local"));
			host->taps[3] = kernel_add_device("tap3");
			CHECK(does("vport on --wait 10 tap3") && (run || is_called(20, 3, 9404)));
		}
	}
	TEST("networks with the same addresses have their own rows, and a replay tells them apart")
	{
		for (int i = 0; i < 2; i++) {
			on(2 * i);
			CHECK(does(i ? "vport add b2 --dev tap2 --ip 10.77.0.2 --mac "
				       "02:00:00:00:77:02 --network b"
				     : "vport add a2 --dev tap2 --ip 10.77.0.2 --mac "
				       "02:00:00:00:77:02 --network a"));
			for (int k = 0; k <= i; k++)
				CHECK(handshake(&(struct conversation){
					.vm = 2, .peer = 3, .vm_port = 9402}));
		}
		passes_seconds(2);
		CHECK(has_rows("--port 9402", "{'from':{'name':'10.77.0.3'},'to':{'name':'b2'},"
					      "'network':'b','flows':2},"
					      "{'to':{'name':'a2'},'network':'a','flows':1}"));
		CHECK(dry_run_shows("n: drop in service tcp 9402 applied-to network a\n" OPEN, "-j",
				    "{'past':[{'to':{'name':'a2'}}]}"));
	}
}

int main(void)
{
	world_is_sleepy = check_quickly();
	cluster_begin();
	test_counts();
	test_changes();
	test_users();
	test_harm();
	test_limits();
	test_gaps();
	test_forgery();
	test_features();
	return cluster_end();
}
