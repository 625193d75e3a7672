// SPDX-License-Identifier: GPL-2.0
/*
 * Tests assertions and the commands of a pipeline. Random assertions are held against the datapath:
 * no packet may contradict one that holds, and the example of a broken one must break it.
 * Usage: world_assert [FIRST_SEED [SEEDS]]
 */
#include "common/base/addr.h"
#include "selftests/support/dfwd_ctl.h"
#include "common/encoding/record.h"
#include "selftests/support/classifier/random.h"
#include "selftests/support/world/world.h"

#define text(...)   arena_printf(&arena, __VA_ARGS__)
#define PICK(array) ((array)[below(ARRAY_SIZE(array))])

#define VPORTS	"/etc/dfw/vports"
#define OFFLINE POLICY_FILE " --vports " VPORTS
#define GROUPS	"group web { tag app=web }\ngroup db { tag app=db }\n"
#define SITE \
	GROUPS "default in drop\ndefault out allow\npg: allow from web to db service postgres\n"
#define PROMISES \
	"assert allow from web to db service postgres\nassert drop from tag env=test to db\n"
#define STEERS(options) "s: allow in service tcp 80 mirror ids0 inspect ips " options "\n"
#define PLAIN		"p: allow in service tcp\n"
#define FLEET                                                                                     \
	"web1 --mac 02:00:00:00:00:0a --ip 10.0.0.1 --tag app=web\nweb2 --mac 02:00:00:00:00:0b " \
	"--ip 10.0.0.2 --tag app=web\n"                                                           \
	"db1 --mac 02:00:00:00:00:0c --ip 10.0.0.3 --tag app=db\nlab --mac 02:00:00:00:00:0d "    \
	"--ip 10.1.0.0/24 --tag env=test\n"

static struct arena arena;

static const struct {
	const char *name, *policy;
	int status;
	const char *wanted, *more_vports;
} cases[] = {
	{"one end is enough to drop", SITE PROMISES, 0, ":6: `assert allow*holds*:7:*holds", ""},
	{"a direction asks only that end", SITE "assert drop out from tag env=test to db", 1,
	 "allowed at lab by default out", ""},
	{"the two ends may share a denial",
	 GROUPS "default allow\na: drop out service tcp 0-99\nb: reject in service tcp "
		"100-65535\nassert drop from web to db service tcp",
	 0, "holds", ""},
	{"both ends must allow", "a: drop out from vport web2\n" SITE PROMISES, 1,
	 "from web2 (10.0.0.2) to db1 (10.0.0.3), tcp 5432; dropped at web2 by default/a", ""},
	{"a single packet is found",
	 SITE PROMISES "a: allow from 10.1.0.77 service udp 9 from-port 7 dscp 3", 1,
	 "lab (10.1.0.77)*udp 9 from-port 7 dscp 3;*at db1 by default/a", ""},
	{"so is a single minute", SITE PROMISES "a: allow schedule \"sun 03:00-03:01\"", 1,
	 "on sun 03:00-03:01;", ""},
	{"an allowance ends", "a: allow for 2h\nassert allow", 1, "after 2h; dropped", ""},
	{"a rule that has ended does not count",
	 SITE PROMISES "a: allow until \"2001-01-01 00:00\"", 0, "holds", ""},
	{"the VLAN may change on the way",
	 "a: allow out vlan 5\nb: allow in vlan 0\nassert drop from vport web1 to vport db1", 1,
	 "vlan 5, arriving in vlan 0", ""},
	{"two vports of one kind talk", GROUPS "default allow\nassert drop from web to web", 1,
	 "from web1*to web2", ""},
	{"a host name may lead anywhere",
	 "a: allow out to fqdn a.example.org\nassert drop to 8.8.8.8", 1, "if its host name", ""},
	{"but a public one not to private addresses",
	 "a: allow out to fqdn a.example.org\nassert drop to 10.0.0.0/8", 0, "holds", ""},
	{"a denied host name may lead anywhere, too",
	 "default allow\na: drop out to fqdn a.example.org\nassert allow to 8.8.8.8", 1,
	 "dropped at * by default/a, if its host name", ""},
	{"but is taken for public", "a: drop out to fqdn a.example.org\n" SITE PROMISES, 0, "holds",
	 ""},
	{"a VM without SpoofGuard forges", SITE PROMISES "profile open { guard-address off }", 1,
	 "x (10.0.0.1)*x can use any address",
	 "x --mac 02:00:00:00:00:0e --ip 10.2.0.1 --tag env=test --profile open"},
	{"a VM receives packets for addresses that it does not list",
	 SITE PROMISES "a: allow to 10.0.0.255", 1, "to db1 (10.0.0.255)*does not list", ""},
	{"so a denial at the sender is not enough",
	 GROUPS "default allow\na: drop out from tag env=test to db\n" PROMISES, 1, "does not list",
	 ""},
	{"unless it covers every destination",
	 GROUPS "default allow\na: drop out from tag env=test\n" PROMISES, 0, ":6:*db` holds", ""},
	{"each address space is tested", "a: allow in to vport x\nassert drop", 1,
	 "to x (10.0.0.1)", "x --mac 02:00:00:00:00:0e --ip 10.0.0.1 --network acme"},
	{"a misspelt tag fails", SITE "assert drop from tag env=tset to db", 1,
	 "describes no packet", ""},
	{"so does a service of the other IP version", SITE "assert allow to db service icmp6", 1,
	 "describes no packet", ""},
	{"JSON has assertions",
	 "{\"assertions\": [{\"action\": \"allow\", \"to\": [{\"vport\": \"db1\"}]}]}", 1,
	 "`assert allow to vport db1` is broken", ""},
	{"`assert` is still a name",
	 "group assert { vport db1 }\nassert: drop to assert\nassert drop\n to assert", 0, "holds",
	 ""},
	{"the internet has the public addresses",
	 "allow out to internet\nassert allow to 8.8.8.0/24", 0, "holds", ""},
	{"but neither the private ones nor those of vports",
	 "allow out to internet\nassert drop out to 192.168.0.0/16, 8.8.8.8", 0, "holds",
	 "x --mac 02:00:00:00:00:0e --ip 8.8.8.8"},
	{"a policy's own group of that name comes first",
	 "group internet { 9.9.9.9 }\nallow out to internet\nassert drop to 8.8.8.8", 0, "holds",
	 ""},
	{"`not any-vport` is all other addresses",
	 "allow out to not any-vport\nassert allow to 10.9.0.1\nassert drop out to 10.0.0.1", 0,
	 "holds*holds", ""},
	{"`only tag` intersects",
	 "group only { vport \"*1\", only tag app=web }\nallow from only\n"
	 "assert allow from vport web1 to 8.8.8.8\nassert drop from vport web2, vport db1",
	 0, "holds*holds", ""},
	{"rules need no name, however they are indented",
	 "tier t { drop\n\t\t\t\t\t\t\t\t\t\t\tservice ssh\na: drop service udp\n  allow\n    "
	 "service tcp }\n"
	 "assert drop service ssh\nassert drop service http",
	 1, "holds*by t/allow-", ""},
	{"a rule's options are refused", "assert drop log", 2, "1:1: an assertion takes only", ""},
	{"so are other actions", "assert pass", 2, "1:1: an assertion is", ""},
	{"and host names", "assert drop to fqdn a.org", 2, "cannot have host names", ""},
	{"and a vport that is listed twice", SITE, 2, "db1 is listed twice",
	 "db1 --mac 02:00:00:00:00:0e"},
};

#define ISOLATED SITE "assert drop from tag env=test to db\n"
#define FEED	 "group feed { }\n"
#define VPORT_X	 "x --mac 02:00:00:00:00:0e "

/* Without a reason, the assertion holds. */
static const struct {
	const char *name, *policy, *more_vports, *reason;
} doubts[] = {
	{"a receiver in monitor mode", ISOLATED,
	 VPORT_X "--ip 10.0.0.9 --tag app=db --mode monitor", "x is in monitor mode"},
	{"a sender whose profile monitors", ISOLATED "profile m { monitor on }",
	 VPORT_X "--ip 10.0.0.9 --tag env=test --profile m", "x is in monitor mode"},
	{"one that enforces all the same", ISOLATED "profile m { monitor on }",
	 VPORT_X "--ip 10.0.0.9 --tag env=test --profile m --mode enforce", NULL},
	{"a bystander in monitor mode", ISOLATED, VPORT_X "--ip 10.0.0.9 --mode monitor", NULL},
	{"a VM that has yet to learn", ISOLATED "profile l { learn-addresses on }",
	 VPORT_X "--tag env=test --profile l", NULL},
	{"one that may learn more", ISOLATED "profile l { learn-addresses on }",
	 VPORT_X "--ip 10.0.0.9 --tag env=test --profile l", NULL},
	{"a sender that may learn an allowed address", ISOLATED "admin: allow from 10.7.0.1 to db",
	 VPORT_X "--tag env=test", "from x (10.7.0.1)*by default/admin*dfw-reserved*--pin"},
	{"the same address, reserved",
	 ISOLATED "admin: allow from 10.7.0.1 to db\ngroup dfw-reserved { 10.7.0.0/24 }",
	 VPORT_X "--tag env=test", NULL},
	{"an allowed address that is given", ISOLATED "admin: allow from 10.0.0.1 to db",
	 VPORT_X "--tag env=test", NULL},
	{"a VM in monitor mode that has yet to learn", SITE "assert drop from vport x to db",
	 VPORT_X "--mode monitor", "x is in monitor mode"},
	{"a VM that may learn a feed's address",
	 SITE FEED "allow from feed to db\nassert drop from vport x to db", VPORT_X,
	 "group feed may get members"},
	{"a learning bystander", ISOLATED "profile l { learn-addresses on }", VPORT_X "--profile l",
	 NULL},
	{"a forged source and an unlisted destination",
	 "default allow\n" GROUPS "a: drop from tag env=test to db\nassert drop from tag env=test "
	 "to db\nprofile open { guard-address off }",
	 VPORT_X "--ip 10.2.0.1 --tag env=test --profile open", "x can send from any address"},
	{"a sender in another address space", ISOLATED,
	 VPORT_X "--ip 10.9.0.1 --tag env=test --network lab",
	 "x and db1 are in different address spaces"},
	{"all senders in another one", SITE "assert drop from vport x to db",
	 VPORT_X "--ip 10.9.0.1 --network lab", "different address spaces"},
	{"a joined zone", SITE "assert drop from network lab to db",
	 VPORT_X "--ip 10.9.0.1 --network default/lab:v", NULL},
	{"a bystander in another address space", ISOLATED, VPORT_X "--ip 10.9.0.1 --network lab",
	 NULL},
	{"a feed of allowed sources", ISOLATED FEED "a: allow in from feed", "",
	 "group feed may get"},
	{"a feed of allowed destinations", ISOLATED FEED "a: allow in to feed", "",
	 "group feed may get"},
	{"a feed of exceptions", FEED "a: drop from not feed\nb: allow from vport lab\n" ISOLATED,
	 "", "group feed may get"},
	{"a feed in the assertion", SITE FEED "assert allow from feed to db", "",
	 "group feed may get"},
	{"a feed that a rule allows",
	 SITE FEED "a: allow from feed to db\nassert allow from feed to db", "",
	 "group feed may get"},
	{"a feed that an `assert allow` must fear",
	 FEED "a: drop from feed\n" SITE "assert allow from web to db service postgres", "",
	 "group feed may get"},
	{"a feed behind the denial",
	 ISOLATED FEED "a: drop from tag env=test to db\nb: allow in from feed", "", NULL},
	{"a feed for other vports", ISOLATED FEED "a: allow in from feed to web", "", NULL},
	{"a feed that denies", ISOLATED FEED "a: drop from feed", "", NULL},
};

static void test_doubts(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(doubts); i++)
		TEST(text("%s: %s", doubts[i].name, doubts[i].reason ? "unproven" : "it holds"))
		{
			CHECK(writes(POLICY_FILE, doubts[i].policy) &&
			      writes(VPORTS, text(FLEET "%s", doubts[i].more_vports)));
			if (doubts[i].reason)
				CHECK(shows("-j policy test " OFFLINE,
					    "[{'outcome':'unproven'}]") &&
				      fails("policy test --strict " OFFLINE, 1,
					    text("is unproven: *%s", doubts[i].reason)));
			else
				CHECK(shows("policy test --strict " OFFLINE, "holds"));
		}
}

static void test_without_daemon(void)
{
	static const char tidy[] =
		"# a  site\ngroup a { 10.0.0.1, 10.0.0.2 } # two\n\ntier t {\n\tr: allow from "
		"a\n\t\tcomment \"x;  \\\"#{\"\n\ts: drop\n}\nassert drop\n\tto a\n";

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
		TEST(cases[i].name)
		{
			CHECK(writes(POLICY_FILE, cases[i].policy) &&
			      writes(VPORTS, text(FLEET "%s", cases[i].more_vports)));
			CHECK(fails("policy test " OFFLINE, cases[i].status, cases[i].wanted));
		}
	TEST("trace takes a policy file, and a prefix")
	{
		CHECK(writes(POLICY_FILE, SITE PROMISES) && writes(VPORTS, FLEET));
		CHECK(shows("trace --exit-code --from web1 --to db1 5432 --policy " OFFLINE,
			    "allowed at db1 by default/pg"));
		CHECK(fails("trace --exit-code --from 10.0.0.0/8 --to db1 5432 --policy " OFFLINE,
			    1, "by default/pg*dropped at db1 by default in"));
		CHECK(fails("trace --from nobody --to db1 5432 --policy " OFFLINE, 2, "no vport"));
	}
	TEST("trace with a policy file shows the steering, and fmt keeps it")
	{
		CHECK(writes(
			POLICY_FILE,
			"a: allow in   mirror ids0  inspect ips first 1024K\ndefault out allow"));
		CHECK(writes(VPORTS, FLEET) && does("policy fmt " POLICY_FILE));
		CHECK(shows("trace --from web1 --to db1 5432 --policy " OFFLINE,
			    "by default out; allowed at db1 by default/a (mirror ids0 inspect ips "
			    "first 1M)"));
	}
	TEST("fmt keeps comments and strings, and has nothing to do the second time")
	{
		CHECK(writes(
			POLICY_FILE,
			"\n # a  site \r\n group a{10.0.0.1 ,10.0.0.2}# two\n\n\ntier t{r:allow   "
			"from a\n          comment \"x;  \\\"#{\";s: drop};\nassert drop\n to a"));
		CHECK(fails("policy fmt --check " POLICY_FILE, 1, "p.dfw"));
		CHECK(shows("policy fmt " POLICY_FILE, "p.dfw"));
		CHECK(does("policy fmt --check " POLICY_FILE));
		read_printed(POLICY_FILE);
		CHECK(or_show(streq(printed, tidy), "the formatted file"));
		CHECK(writes(POLICY_FILE, "tier {") &&
		      fails("policy fmt " POLICY_FILE, 2, ":1:6:"));
	}
}

static void test_changes(void)
{
	TEST("a policy may come before its vports, with a warning")
	{
		CHECK(dfwd_start() && enforces(SITE PROMISES));
		CHECK(strstr(printed, "describes no packet") &&
		      shows("doctor", "describes no packet"));
		CHECK(adds_vport(1, "--tag app=web") && adds_vport(2, "--tag app=db") &&
		      adds_vport(3, "--tag env=test"));
		CHECK(does("policy test") && does("status"));
	}
	TEST("the dry run of a tag names the assertion that it would break")
	{
		CHECK(shows("vport set vm3 --tag +app=web --dry-run", "env=test to db` is broken"));
		CHECK(shows("vport set vm3 --tag a=b --dry-run", "describes no packet"));
		CHECK(does("vport set vm3 --tag +a=b --dry-run") && !strstr(printed, "assert"));
	}
	TEST("the outputs of -j can be tested")
	{
		CHECK(does("-j policy show") && writes(POLICY_FILE, printed));
		CHECK(does("-j vport list") && writes(VPORTS, printed));
		CHECK(shows("policy test " OFFLINE, "postgres` holds*to db` holds"));
	}
	TEST("no write of an operator breaks an assertion, unless it is forced")
	{
		CHECK(writes(POLICY_FILE, SITE PROMISES "a: allow service ssh\n"));
		CHECK(shows("policy apply --dry-run " POLICY_FILE, "is broken"));
		CHECK(fails("policy apply " POLICY_FILE, 2, "is broken*by default/a*--force"));
		CHECK(does("policy stage " POLICY_FILE) && fails("stage promote", 2, "is broken"));
		CHECK(fails("rule add allow service ssh", 2, "is broken"));
		CHECK(fails("rule del pg", 2, "is broken"));
		CHECK(!reaches(3, 2, 22) && does("stage discard"));
		CHECK(shows("policy apply --force " POLICY_FILE, "is broken") && reaches(3, 2, 22));
	}
	TEST("a rollback is never refused")
	{
		CHECK(enforces(SITE PROMISES) && does("policy rollback") && reaches(3, 2, 22));
	}
	TEST("a block and a quarantine break no assertion and cause no lint, but trace sees them")
	{
		static const char *const incidents[][2] = {
			{"block --force 10.77.0.1", "unblock 10.77.0.1"},
			{"quarantine vm2", "unquarantine vm2"}};

		for (size_t i = 0; i < ARRAY_SIZE(incidents); i++) {
			CHECK(enforces(SITE PROMISES) && does(incidents[i][0]) &&
			      !reaches(1, 2, 5432));
			CHECK(does("policy test --strict") && does("policy lint --exit-code"));
			CHECK(dfwctl("status") >= 0 && !strstr(printed, "is broken"));
			CHECK(shows("trace --from 10.77.0.1/32 --to vm2 5432", "dropped at*dfw/"));
			CHECK(enforces("a: drop service telnet\n" SITE PROMISES) &&
			      does(incidents[i][1]));
		}
	}
	TEST("monitor mode makes an assertion unproven, which refuses no change")
	{
		CHECK(does("vport set vm2 --mode monitor") && reaches(3, 2, 22));
		CHECK(fails("policy test --strict", 1, "is unproven: vm2 is in monitor mode"));
		CHECK(enforces(SITE PROMISES) && shows("status", "is unproven"));
		CHECK(does("vport set vm2 --mode enforce") && does("flow kill --force") &&
		      does("policy test --strict"));
	}
	TEST("so does a kept flow, if the assertion describes it")
	{
		CHECK(enforces(SITE "a: allow service ssh on-change keep\n") && reaches(1, 2, 22));
		CHECK(enforces(SITE PROMISES) && does("policy test --strict"));
		CHECK(enforces(SITE "a: allow service ssh on-change keep\n") && reaches(3, 2, 22));
		CHECK(enforces(SITE PROMISES) && strstr(printed, "is unproven"));
		CHECK(fails("policy test --strict", 1, "is unproven: vm*`on-change keep`"));
		CHECK(does("flow kill --vport vm3") && does("flow kill --vport vm2") &&
		      does("policy test --strict"));
	}
	TEST("status reports what a tag breaks, and an urgent rule can still be added")
	{
		CHECK(does("status") && does("vport set vm1 --tag app=web,env=test"));
		CHECK(fails("status", 1, "is broken: from vm1*by default/pg"));
		CHECK(shows("rule add drop service telnet", "is broken"));
		CHECK(enforces(SITE PROMISES "a: drop service ftp\n") &&
		      strstr(printed, "is broken"));
		CHECK(writes(POLICY_FILE, SITE PROMISES "assert drop to db\n") &&
		      fails("policy apply " POLICY_FILE, 2, "`assert drop to db` is broken"));
	}
	TEST("trace asks the active policy about a prefix")
	{
		CHECK(shows("trace --from 10.77.0.0/24 --to vm2 5432",
			    "by default/pg*by default in"));
	}
	TEST("rules and trace show the steering, and the diff a change of it alone")
	{
		CHECK(enforces(STEERS("first 1M") PLAIN) &&
		      shows("rules", "mirror ids0 inspect ips first 1M"));
		CHECK(shows("trace --from 10.77.0.20 --to vm2 80",
			    "mirror ids0 inspect ips first 1M"));
		CHECK(writes(POLICY_FILE, STEERS("first 1024K") PLAIN));
		CHECK(shows("policy diff active " POLICY_FILE, "no effect on traffic"));
		CHECK(writes(POLICY_FILE, STEERS("fail open") PLAIN));
		CHECK(shows("policy apply --dry-run " POLICY_FILE,
			    "tcp 80*allowed by default/s (mirror ids0 inspect ips first 1M); then "
			    "allowed by "
			    "default/s (mirror ids0 inspect ips fail open)"));
	}
	TEST("a plain rule that takes a steering rule's flows is found, and one after it is no "
	     "fault")
	{
		CHECK(does("policy lint") && !strstr(printed, "default/s"));
		CHECK(writes(POLICY_FILE, PLAIN STEERS("first 1M")));
		CHECK(shows("policy diff active " POLICY_FILE,
			    "first 1M); then allowed by default/p"));
		CHECK(shows("policy lint " POLICY_FILE, "default/s*fully shadowed by default/p"));
		CHECK(writes(POLICY_FILE, "p: allow in from 10.0.0.0/8 service tcp\n" STEERS("")));
		CHECK(shows("policy lint " POLICY_FILE, "default/s*partly shadowed by default/p"));
		CHECK(shows("rule add --first allow in service ssh inspect ips first 2048",
			    "first 2K"));
	}
	TEST("lint names the rule that lets traffic get around an inspector, until a denial "
	     "follows")
	{
		CHECK(writes(POLICY_FILE, STEERS("") "w: allow in to 10.0.0.0/8 service tcp\n"));
		CHECK(shows("policy lint " POLICY_FILE, "bypass*default/s*default/w lets"));
		CHECK(writes(POLICY_FILE, STEERS("") "default in allow\n"));
		CHECK(shows("policy lint " POLICY_FILE, "bypass*default/s*default in lets"));
		CHECK(writes(POLICY_FILE, STEERS("") "w: allow in to 10.0.0.0/8 service udp\n"));
		CHECK(does("policy lint --exit-code " POLICY_FILE));
		CHECK(writes(POLICY_FILE,
			     STEERS("") "d: drop in service tcp 80\ndefault in allow\n"));
		CHECK(does("policy lint --exit-code " POLICY_FILE));
		CHECK(writes(POLICY_FILE, PLAIN "d: drop in service tcp 80\ndefault in allow\n"));
		CHECK(shows("policy lint " POLICY_FILE,
			    "default/d*fully shadowed by default/p, except"));
	}
	TEST("lint and trace exit with 1 on request")
	{
		CHECK(enforces(SITE) && does("policy lint --exit-code"));
		CHECK(enforces(SITE "a: allow from web to db service postgres") &&
		      does("policy lint"));
		CHECK(fails("policy lint --exit-code", 1, "shadowed"));
		CHECK(does("trace --exit-code --from vm1 --to vm2 5432") &&
		      does("trace --from vm1 --to vm2 22"));
		CHECK(fails("trace --exit-code --from vm1 --to vm2 22", 1, "default in"));
	}
}

/* ---- At random ------------------------------------------------------------------------------- */

#define ASSERTIONS 12

/* The first of each IP version belong to VMs 1 to 3. */
static const char *const addresses[] = {"10.77.0.1", "10.77.0.2", "10.77.0.3", "10.77.0.20",
					"fd77::1",   "fd77::2",	  "fd77::3",   "fd77::20"};
static const char *const probes[] = {"tcp 22", "tcp 80", "tcp 81",
				     "udp 53", "udp 80", "udp 53 from-port 7"};

/* A text, and a bit for each of `addresses` or `probes` that it covers. */
static const struct choice {
	const char *text;
	unsigned int covers;
} ends[] = {{"any", 0xff},	    {"any", 0xff},
	    {"web", 0x11},	    {"db", 0x22},
	    {"tag env=test", 0x55}, {"any-vport", 0x77},
	    {"not db", 0xdd},	    {"10.77.0.2/31", 0x06},
	    {"10.77.0.20", 0x08},   {"fd77::/64, not web", 0xe0},
	    {"10.77.0.0/16", 0x0f}},
  services[] = {{"tcp, udp", 0x3f},	     {"tcp 22", 0x01}, {"tcp 22-80", 0x03},
		{"tcp 80-90, udp 80", 0x16}, {"udp 53", 0x28}, {"udp from-port 7", 0x20}};

static bool arrives(int sender, const char *from, int receiver, const char *to, const char *service)
{
	const char *source = strstr(service, "from-port ");
	struct tcp_fields syn = new_syn((uint16_t)atoi(service + 4));
	struct side sides[] = {host_side(sender), host_side(receiver)};
	struct frame f;

	for (int i = 0; i < 2; i++) {
		struct dfw_addr address;

		addr_parse(i ? to : from, &address);
		memcpy(sides[i].ip6, address.bytes, 16);
		memcpy(sides[i].ip4, address.bytes + 12, 4);
	}
	if (source)
		syn.source = (uint16_t)atoi(source + strlen("from-port "));
	f = frame_ip(&sides[0], &sides[1], strchr(from, ':'),
		     *service == 't' ? IPPROTO_TCP : IPPROTO_UDP);
	if (*service == 't')
		frame_tcp(&f, &syn);
	else
		frame_udp(&f, syn.source, syn.destination, 4);
	frame_done(&f);
	return (!sender || device_passes(host->taps[sender], false, &f)) &&
	       (!receiver || device_passes(host->taps[receiver], true, &f));
}

static bool example_arrives(const json_t *packet)
{
	const json_t *from = json_object_get(packet, "from"), *to = json_object_get(packet, "to");

	return arrives(atoi(json_text_or(from, "vport", "vm0") + 2), json_text(from, "address"),
		       atoi(json_text_or(to, "vport", "vm0") + 2), json_text(to, "address"),
		       json_text(packet, "service"));
}

struct claim {
	bool allows;
	struct choice from, to, service;
};

/* Sends the probes that the claim covers. Returns their number, or -1 if one contradicts it. */
static int count_confirming(const struct claim *claim)
{
	int nr = 0;

	for (int i = 0; i < 64 * (int)ARRAY_SIZE(probes); i++) {
		const int from = i % 8, to = i / 8 % 8, probe = i / 64;

		if (from == to || from / 4 != to / 4 ||
		    !(claim->from.covers >> from & claim->to.covers >> to &
		      claim->service.covers >> probe & 1))
			continue;
		if (arrives((from + 1) % 4, addresses[from], (to + 1) % 4, addresses[to],
			    probes[probe]) != claim->allows)
			return -1;
		nr++;
	}
	return nr;
}

/* Whether a probe that the claim denies reaches one of its VMs at an unlisted address. */
static bool arrives_unlisted(const struct claim *claim)
{
	static const char *const unlisted[] = {"10.77.0.20", "10.77.9.9", "10.77.0.2", "fd77::20"};

	if (claim->allows || strpbrk(claim->to.text, ".:"))
		return false;
	for (int i = 0; i < 8 * 3 * 4 * (int)ARRAY_SIZE(probes); i++) {
		const int from = i % 8, vm = i / 8 % 3, probe = i / 96;
		const char *to = unlisted[i / 24 % 4];

		if (from % 4 != vm && (from >= 4) == (strchr(to, ':') != NULL) &&
		    claim->from.covers >> from & claim->to.covers >> vm &
			    claim->service.covers >> probe & 1 &&
		    arrives((from + 1) % 4, addresses[from], vm + 1, to, probes[probe]))
			return true;
	}
	return false;
}

static unsigned int nr_held[2], nr_broken[2];

static bool agrees_with_packets(void)
{
	static const char *const actions[] = {"allow", "drop", "pass"}, *const ways[] = {"", "in",
											 "out"};
	const char *policy = text(
		GROUPS
		"profile default { syn-challenge off }\ndefault in %s\ndefault out %s\ntier a {\n",
		actions[below(2)], actions[one_in(4)]);
	struct claim claims[ASSERTIONS];
	const json_t *results;

	for (int i = 0; i < 10; i++)
		policy = text("%sr%d: %s %s from %s to %s service %s\n%s", policy, i, PICK(actions),
			      PICK(ways), PICK(ends).text, PICK(ends).text, PICK(services).text,
			      i == 4 ? "}\ntier b {\n" : "");
	policy = text("%s}\n", policy);
	for (struct claim *claim = claims; claim < claims + ASSERTIONS; claim++) {
		*claim = (struct claim){one_in(2), PICK(ends), PICK(ends), PICK(services)};
		policy = text("%sassert %s from %s to %s service %s\n", policy,
			      actions[!claim->allows], claim->from.text, claim->to.text,
			      claim->service.text);
	}
	if (!writes(POLICY_FILE, policy) ||
	    !does("policy apply --force=assertion,void-denial,lost-denial " POLICY_FILE) ||
	    dfwctl("-j policy test") > 1)
		return false;
	results = arena_take_json(&arena, json_within(printed));
	for (size_t i = 0; i < ASSERTIONS; i++) {
		const json_t *result = json_array_get(results, i);
		bool agrees;

		if (streq(json_text(result, "outcome"), "broken")) {
			agrees = example_arrives(json_object_get(result, "packet")) !=
				 claims[i].allows;
			nr_broken[claims[i].allows]++;
		} else if (streq(json_text(result, "outcome"), "holds")) {
			agrees = count_confirming(&claims[i]) >= 0 && !arrives_unlisted(&claims[i]);
			nr_held[claims[i].allows]++;
		} else {
			agrees = count_confirming(&claims[i]) == 0;
		}
		if (!agrees) {
			read_printed(POLICY_FILE);
			return or_show(false, text("%s: %s", json_text(result, "assertion"),
						   json_text_or(result, "text", "")));
		}
	}
	return true;
}

static bool lint_says(const char *policy, const char *wanted)
{
	return writes(POLICY_FILE, policy) && shows("policy lint " OFFLINE, wanted);
}

static void test_analysis_of_files(void)
{
	TEST("lint and diff need no daemon, and do not take a feed's group for empty")
	{
		CHECK(writes(VPORTS, FLEET) && writes("/etc/dfw/old", SITE));
		CHECK(lint_says(SITE "b: allow from web to db service postgres", "shadowed"));
		CHECK(lint_says(SITE FEED "f: allow in from feed, vport web1 to db service ssh",
				"nothing found"));
		CHECK(shows("policy diff /etc/dfw/old " OFFLINE,
			    "db1, to the VM*web1*group feed*by default/f"));
		CHECK(fails("policy lint " POLICY_FILE, 3, "with --vports"));
	}
	TEST("lint names the multicast addresses that a rule lacks")
	{
		CHECK(lint_says("allow service ptp", "PTP: add 224.0.1.129, ff0e::181 to"));
		CHECK(lint_says("allow to 224.0.0.5 service protocol 89",
				"OSPF: add 224.0.0.6 to"));
		CHECK(lint_says("allow to 224.0.0.18 service vrrp", "nothing found"));
		CHECK(lint_says("allow to any, 224.0.0.0/4, ff00::/8 service ospf, mdns",
				"nothing found"));
		CHECK(lint_says("allow from 10.0.0.0/8 to 224.0.0.18 service vrrp",
				"nothing found"));
		CHECK(lint_says("allow to any-vport, not 224.0.0.18, not ff02::12 service vrrp",
				"nothing found"));
		CHECK(lint_says("allow service udp 1-9999", "nothing found"));
	}
}

/* Returns the rule that `trace` advises, or "". */
static const char *rule_from_trace(const char *packet)
{
	const char *rule;

	dfwctl(text("trace %s", packet));
	rule = string_or(strstr(printed, "`allow"), "`") + 1;
	return text("%.*s", (int)strcspn(rule, "`"), rule);
}

static void test_advice(void)
{
	TEST("an advised rule is valid in a file, and opens both ends")
	{
		CHECK(enforces("default drop"));
		CHECK(enforces(rule_from_trace("--from vm1 --to vm2 udp 53")));
		CHECK(arrives(1, "10.77.0.1", 2, "10.77.0.2", "udp 53"));
		CHECK(!arrives(3, "10.77.0.3", 2, "10.77.0.2", "udp 53"));
		CHECK(enforces(rule_from_trace("--from vm1 --to 224.0.0.251 udp 5353")));
		CHECK(arrives(1, "10.77.0.1", 2, "224.0.0.251", "udp 5353"));
		CHECK(strstr(rule_from_trace("--from vm1 --to vm2 icmp-echo"), "service icmp 8"));
	}
	TEST("the datapath knows the internet, which takes no members")
	{
		CHECK(enforces("allow out to internet") &&
		      fails("group add internet 10.9.9.9", 2, "internet"));
		CHECK(does("trace --exit-code --from vm1 --to 8.8.8.8 https"));
		CHECK(fails("trace --exit-code --from vm1 --to 10.9.9.9 https", 1, "dropped"));
	}
	TEST("both nodes of a ucarp pair can have its MAC, but no ordinary one")
	{
		CHECK(does("vport set vm1 --mac +00:00:5e:00:00:07 --mac +00:00:5e:00:03:07"));
		CHECK(does("vport set vm2 --mac +00:00:5e:00:00:07"));
		CHECK(fails("vport set vm2 --mac +00:00:5e:00:03:07", 2, "belongs to"));
	}
	TEST("blocks are listed, with a reason in either spelling")
	{
		CHECK(does("block 192.0.2.1 --comment one") &&
		      does("block 192.0.2.2 --comment two"));
		CHECK(shows("block list", "192.0.2.1*one*192.0.2.2*two"));
		CHECK(does("unblock 192.0.2.1 192.0.2.2"));
	}
}

int main(int argc, char **argv)
{
	int first = 1, seeds = 40;

	if (argc > 1)
		first = atoi(argv[1]);
	if (argc > 2)
		seeds = atoi(argv[2]);
	world_is_sleepy = true;
	host_begin();
	test_without_daemon();
	test_doubts();
	test_analysis_of_files();
	test_changes();
	test_advice();
	TEST("a denial covers every address at its vport, and an allowance only the listed ones")
	{
		static const char *const others[] = {"10.88.0.1", "10.77.0.255", "255.255.255.255",
						     "224.0.0.1"};

		CHECK(does("vport set vm1 --tag app=web"));
		for (size_t i = 0; i < ARRAY_SIZE(others); i++) {
			CHECK(enforces(GROUPS "default allow\nno: drop from tag env=test to db\n"));
			CHECK(arrives(1, "10.77.0.1", 2, others[i], "udp 53"));
			CHECK(!arrives(3, "10.77.0.3", 2, others[i], "udp 53"));
			CHECK(arrives(3, "10.77.0.3", 1, others[i], "udp 53"));
			CHECK(enforces(
				GROUPS
				"default out allow\nyes: allow to db\nno: drop in service tcp\n"));
			CHECK(!arrives(1, "10.77.0.1", 2, others[i], "udp 53"));
		}
		CHECK(does("vport set vm1 --tag app=web,env=test"));
	}
	TEST("a ring follows the tags without an apply, and trace names them")
	{
		CHECK(enforces("ring: allow from any-vport to any-vport same ring\n"));
		CHECK(!arrives(1, "10.77.0.1", 2, "10.77.0.2", "udp 53"));
		CHECK(does("vport set vm1 --tag +ring=a"));
		CHECK(shows("trace --from vm1 --to vm2 80", "from vm1 (ring=a) to vm2 (no ring)"));
		CHECK(does("vport set vm2 --tag +ring=a"));
		CHECK(does("vport set vm3 --tag +ring=b"));
		CHECK(arrives(1, "10.77.0.1", 2, "10.77.0.2", "udp 53"));
		CHECK(!arrives(3, "10.77.0.3", 2, "10.77.0.2", "udp 53"));
		CHECK(does("vport set vm2 --tag +ring=b"));
		CHECK(!arrives(1, "10.77.0.1", 2, "10.77.0.2", "udp 53"));
		CHECK(arrives(3, "10.77.0.3", 2, "10.77.0.2", "udp 53"));
	}
	TEST("random assertions agree with the datapath")
	{
		for (int seed = first; seed < first + seeds; seed++) {
			random_state = (uint64_t)seed * 0x9e3779b97f4a7c15ULL + 1;
			CHECK(or_show(agrees_with_packets(), text("seed %d", seed)));
		}
		printf("# drop: %u held, %u broken; allow: %u held, %u broken\n", nr_held[0],
		       nr_broken[0], nr_held[1], nr_broken[1]);
		CHECK(nr_held[0] && nr_broken[0] && nr_held[1] && nr_broken[1]);
	}
	arena_free(&arena);
	return host_end();
}
