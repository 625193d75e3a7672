// SPDX-License-Identifier: GPL-2.0
/* The second day: a site enforces its policy, and `policy suggest` adds what a new application
 * lacks. Each verdict is that of packets, at the sender and at the receiver.
 *
 *	world_missing [SEED [POLICIES]] */
#define TAPS 8
#include "common/base/arena.h"
#include "selftests/support/dfwd_ctl.h"

enum { DNS = 1, MONITOR, PROXY, SHOP, CRM, WIKI, LIBRARY, ROUTER, OUTSIDER = 20, BEHIND = 30 };

static const char *const apps[] = {NULL,  "dns",  "monitor", "proxy", "shop",
				   "crm", "wiki", "library", "router"};
static unsigned int seed;
static struct arena arena;
#define text(...) arena_printf(&arena, __VA_ARGS__)

static bool is_vm(int machine)
{
	return machine < OUTSIDER;
}

/* Opens a connection through the vports of both ends. */
static bool gets_through(int from, int to, uint16_t port)
{
	struct conversation out = {.vm = from, .peer = to, .peer_port = port};
	struct conversation in = {.vm = to, .peer = from, .vm_port = port};

	if (is_vm(from) && !segment(&out, false, TH_SYN, 0))
		return false;
	in.peer_port = out.vm_port;
	if (is_vm(to) && !handshake(&in))
		return false;
	return !is_vm(from) ||
	       (segment(&out, true, TH_SYN | TH_ACK, 0) && segment(&out, false, TH_ACK, 0));
}

/* Each call gives the VMs other MACs, so that they inherit no flow log. */
static bool adds_app(int vm, const char *options)
{
	static int number;

	number++;
	return does(text(
		"vport add vm%1$d --dev tap%1$d --ip 10.77.0.%1$d --mac 02:00:00:01:%2$02x:%3$02x "
		"--mac 02:00:00:00:77:0%1$d --tag app=%4$s,env=prod %5$s",
		vm, number >> 8, number & 255, apps[vm], options));
}

static void retire(int first, int last)
{
	for (int vm = first; vm <= last; vm++)
		CHECK(does(text("vport del vm%d", vm)));
}

static bool applies_text(const char *options)
{
	_cleanup_json_ json_t *result = NULL;

	if (!does(text("-j policy suggest %s", options)))
		return false;
	result = json_within(printed);
	return enforces(json_text(result, "text"));
}

static bool lacks(const char *command, const char *words)
{
	return does(command) && or_show(!strstr(printed, words), command);
}

static bool has_state(int vm, const char *state)
{
	return soon_shows(text("-j vport readiness vm%d", vm),
			  text("{'applications':[{'state':'%s'}]}", state));
}

static void first_day(void)
{
	CHECK(dfwd_start() && enforces("default allow\n"));
	for (int vm = DNS; vm <= WIKI; vm++)
		CHECK(adds_app(vm, ""));
	for (int vm = DNS; vm <= WIKI; vm++) {
		CHECK(vm == DNS || gets_through(vm, DNS, 53));
		CHECK(vm == MONITOR || gets_through(MONITOR, vm, 9100));
	}
	CHECK(gets_through(PROXY, SHOP, 443) && gets_through(SHOP, CRM, 5432));
	CHECK(applies_text(""));
}

static void test_new_application(void)
{
	TEST("a later VM inherits the shared services, and nothing else")
	{
		first_day();
		CHECK(adds_app(LIBRARY, "--mode monitor"));
		CHECK(gets_through(LIBRARY, DNS, 53) && gets_through(MONITOR, LIBRARY, 9100));
		CHECK(has_state(LIBRARY, "ready"));
		CHECK(!gets_through(LIBRARY, CRM, 5432) && !gets_through(PROXY, LIBRARY, 443));
		CHECK(!gets_through(WIKI, LIBRARY, 443) && !gets_through(SHOP, LIBRARY, 22));
		CHECK(gets_through(LIBRARY, OUTSIDER, 25));
	}
	TEST("what only monitor mode lets pass gets its rule, and denied traffic only an offer")
	{
		CHECK(soon_shows(
			"policy suggest --tag app=library --missing",
			"Added;*service smtp*Not added;*library-prod-to-crm-prod-postgresql:"
			"*at the receiver by default*shop-prod-to-library-prod-ssh:"));
		CHECK(shows("policy suggest --only library --apply", "Proven: 1 of 5*generation"));
		CHECK(!gets_through(LIBRARY, CRM, 5432) && !gets_through(PROXY, LIBRARY, 443));
		CHECK(lacks("policy show", "Summary"));
	}
	TEST("the text for review also has a front end's call, but no other denied flow")
	{
		CHECK(shows("policy suggest --tag app=library",
			    "proxy-prod-to-library-prod-https: allow"));
		CHECK(!strstr(printed, "wiki-prod-to-library-prod-https: allow"));
		CHECK(!strstr(printed, "ssh: allow") &&
		      !strstr(printed, "crm-prod-postgresql: allow"));
	}
	TEST("a VM is not ready until each denial at the other end is allowed or dismissed")
	{
		CHECK(shows("-j vport readiness vm7",
			    "{'applications':[{'state':'not ready','denied':4}]}"));
		CHECK(does("policy suggest --only vm7 --apply --enable proxy-* --enable "
			   "*-postgresql"));
		CHECK(shows("vport readiness vm7", "not ready*other end denies*vm6 vm7 tcp 443"));
		CHECK(does("policy suggest --only vm7 --apply --dismiss *"));
		CHECK(has_state(LIBRARY, "ready") && does("vport set vm7 --mode enforce"));
		CHECK(gets_through(LIBRARY, CRM, 5432) && gets_through(PROXY, LIBRARY, 443));
		CHECK(gets_through(LIBRARY, OUTSIDER, 25) && gets_through(LIBRARY, DNS, 53));
		CHECK(!gets_through(WIKI, LIBRARY, 443) && !gets_through(SHOP, LIBRARY, 22));
		CHECK(does("policy lint --exit-code") && does("policy test --strict"));
	}
	TEST("dismissed traffic gets no offer, and a rule against an assertion is not applied")
	{
		CHECK(shows("policy suggest --missing",
			    "Denied on purpose*vm6 to vm7*assert drop"));
		CHECK(fails("policy suggest --missing --enable wiki-*", 2, "no suggested rule"));
		CHECK(fails("policy suggest --from vm6 --to vm7 --service tcp/443 --apply", 1,
			    "is broken*nothing was changed"));
		CHECK(!gets_through(WIKI, LIBRARY, 443));
		CHECK(does("policy suggest --from vm6 --to 10.77.0.7 --service tcp/444 --apply"));
		CHECK(gets_through(WIKI, LIBRARY, 444));
		CHECK(fails("policy suggest --from vm6 --to vm7 --service tcp", 2, "not one port"));
		CHECK(fails("policy suggest --from vm6 --to none --service gre", 2, "not a vport"));
	}
	TEST("a summary replaces the last one")
	{
		CHECK(applies_text("--only library") && does("policy suggest --only library"));
		CHECK(strstr(printed, "Summary") &&
		      !strstr(strstr(printed, "Summary") + 1, "Summary"));
	}
	TEST("a scan is set apart, even from a pattern for all rules")
	{
		for (uint16_t port = 100; port < 105; port++)
			CHECK(!gets_through(OUTSIDER + 1, LIBRARY, port));
		CHECK(soon_shows("policy suggest --only vm7 --apply --enable *",
				 "Scanners*10.77.0.21"));
		CHECK(!gets_through(OUTSIDER + 1, LIBRARY, 100));
		CHECK(shows("policy suggest --only vm7 --missing --not-scanner 10.77.*",
			    "Not added;*host-10.77.0.21-to-library-prod-tcp-100:"));
	}
	TEST("a retagged VM gets no rule for what it did under its old tags")
	{
		CHECK(does("vport set vm4 --tag app=shop,env=test"));
		CHECK(does("policy suggest --only vm4 --apply") && !gets_through(SHOP, CRM, 5432));
		CHECK(does("vport set vm4 --tag app=shop,env=prod") &&
		      gets_through(SHOP, CRM, 5432));
	}
	TEST("a retired application leaves no rule for the next VM with its tags")
	{
		retire(LIBRARY, LIBRARY);
		CHECK(shows("policy suggest --prune --apply", "Removed*the group library-prod"));
		CHECK(lacks("policy show", "library") && does("policy lint --exit-code"));
		CHECK(adds_app(LIBRARY, "") && !gets_through(PROXY, LIBRARY, 443));
		CHECK(gets_through(PROXY, SHOP, 443) && gets_through(LIBRARY, DNS, 53));
	}
	TEST("pruning shortens lists, and keeps the denials with their groups")
	{
		CHECK(enforces("group old { tag app=old }\ngroup bad { tag app=bad }\n"
			       "group shop { tag app=shop }\ngroup both { old, shop }\n"
			       "no: drop from bad\na: allow from old, bad, both to tag app=crm "
			       "service ssh\n"));
		CHECK(does("policy suggest --prune --apply") && lacks("policy show", "old"));
		CHECK(shows("policy show", "no: drop from bad a: allow from both to"));
		CHECK(gets_through(SHOP, CRM, 22) && !gets_through(WIKI, CRM, 22));
	}
	TEST("lint names a tier's last rule if it hides a shared one")
	{
		static const char policy[] =
			"tier own applied-to tag app=library { %s\n"
			"rest: drop from 0.0.0.0/0, ::/0 to 0.0.0.0/0, ::/0 }\n"
			"tier all { dns: allow from any-vport to tag app=dns service dns }\n";

		CHECK(enforces(text(policy, "")));
		CHECK(shows("policy lint", "own/rest*hides the shared rule all/dns"));
		CHECK(enforces(text(policy, "dns: allow to tag app=dns service dns")));
		CHECK(lacks("policy lint", "hides"));
	}
}

static void test_both_directions(void)
{
	TEST("protocols between equals, and those that call back, get both directions")
	{
		retire(DNS, LIBRARY);
		CHECK(enforces("default allow\n"));
		for (int vm = 1; vm <= 4; vm++)
			CHECK(adds_app(vm, ""));
		CHECK(gets_through(1, 2, 7788) && gets_through(1, 3, 25672));
		CHECK(gets_through(4, 2, 111) && gets_through(4, 2, 2049));
		CHECK(gets_through(4, 3, 2049) && gets_through(3, 4, 40001) &&
		      gets_through(4, 1, 2049));
		CHECK(applies_text("--by tag:app"));
		CHECK(gets_through(2, 1, 7788) && !gets_through(2, 1, 7787));
		CHECK(gets_through(3, 1, 4369) && gets_through(1, 3, 4369) &&
		      gets_through(3, 1, 25672));
		CHECK(gets_through(2, 4, 111) && gets_through(2, 4, 45000) &&
		      !gets_through(2, 4, 22));
		CHECK(gets_through(3, 4, 45000) && !gets_through(3, 4, 111) &&
		      !gets_through(1, 4, 45000));
	}
	TEST("the way back comes with a missing rule that is chosen")
	{
		CHECK(!gets_through(3, 2, 179));
		CHECK(soon_shows("policy suggest --by tag:app --missing",
				 "vm2 to vm3*not seen yet"));
		CHECK(does("policy suggest --by tag:app --apply") && !gets_through(2, 3, 179));
		CHECK(does("policy suggest --by tag:app --apply --enable proxy-to-monitor-bgp"));
		CHECK(gets_through(2, 3, 179) && gets_through(3, 2, 179));
	}
}

/* A connection from `from` to `to` enters the router and leaves it again. */
static bool is_forwarded(int from, int to, uint16_t port)
{
	const struct side router = dual_side(ROUTER);
	const uint16_t client = new_syn(0).source;
	const struct tcp_fields steps[] = {
		{.source = client, .destination = port, .flags = TH_SYN},
		{.source = port, .destination = client, .ack = 1, .flags = TH_SYN | TH_ACK},
		{.source = client, .destination = port, .seq = 1, .ack = 1, .flags = TH_ACK},
	};
	struct side peer = dual_side(from), behind = dual_side(to);

	memcpy(behind.mac, router.mac, sizeof(router.mac));
	for (size_t i = 0; i < ARRAY_SIZE(steps); i++) {
		const bool to_vm = steps[i].source == client;
		struct frame f = to_vm ? frame_ip(&peer, &behind, false, IPPROTO_TCP)
				       : frame_ip(&behind, &peer, false, IPPROTO_TCP);
		struct tcp_fields fields = steps[i];

		fields.window = 1000;
		frame_tcp(&f, &fields);
		if (!frame_passes(ROUTER, to_vm, &f))
			return false;
	}
	return true;
}

static void test_router(void)
{
	TEST("what a router forwards opens none of its own ports, and it becomes ready")
	{
		CHECK(enforces("profile router { guard-address off }\ndefault allow\n"));
		CHECK(adds_app(ROUTER, "--profile router --mode monitor"));
		CHECK(is_forwarded(OUTSIDER, BEHIND, 443) &&
		      gets_through(OUTSIDER + 2, ROUTER, 443));
		CHECK(soon_shows("flow history --vport vm8", "vm8 (foreign address)"));
		CHECK(applies_text("--by tag:app") && has_state(ROUTER, "ready"));
		CHECK(does("vport set vm8 --mode enforce"));
		CHECK(is_forwarded(OUTSIDER, BEHIND, 443) &&
		      gets_through(OUTSIDER + 2, ROUTER, 443));
		CHECK(!gets_through(OUTSIDER, ROUTER, 443) && !is_forwarded(OUTSIDER, BEHIND, 22));
		retire(ROUTER, ROUTER);
	}
}

/* Returns the number of the first four VMs that pass the multicast or broadcast of `vm`. */
static int floods(int vm, struct side to, uint8_t protocol, uint16_t source, uint16_t port)
{
	const struct side from = dual_side(vm);
	int nr = 0;

	for (int at = DNS; at <= SHOP; at++) {
		struct frame f = frame_ip(&from, &to, false, protocol);

		frame_udp(&f, source, port, 300);
		if (frame_passes(at, at != vm, &f))
			nr++;
	}
	return nr;
}

static bool is_closed(const char *from, const char *to)
{
	_cleanup_json_ json_t *report = does("-j report") ? json_within(printed) : NULL;
	const json_t *cell;
	size_t i;

	json_array_foreach (json_object_get(report, "cells"), i, cell)
		if (streq(json_text(cell, "from"), from) && streq(json_text(cell, "to"), to))
			return streq(json_text(cell, "state"), "closed");
	return false;
}

static void test_closed_site(void)
{
	const struct side routers = {{1, 0, 0x5e, 0, 0, 18}, {224, 0, 0, 18}, {}};
	const struct side everyone = {{255, 255, 255, 255, 255, 255}, {255, 255, 255, 255}, {}};
	const uint8_t vrrp = 112;

	TEST("with a DHCP server and VRRP, the suggested rules are proven to close the others")
	{
		retire(DNS, SHOP);
		CHECK(enforces("profile server { guard-dhcp off }\ndefault allow\n"));
		for (int vm = DNS; vm <= SHOP; vm++)
			CHECK(adds_app(vm, vm == DNS ? "--profile server" : ""));
		CHECK(does("vport set vm3 --tag app=balancer,env=prod"));
		CHECK(floods(DNS, everyone, IPPROTO_UDP, 67, 68) == 4);
		CHECK(floods(PROXY, routers, vrrp, 1, 1) == 4);
		CHECK(applies_text("--by tag:app"));
		CHECK(floods(DNS, everyone, IPPROTO_UDP, 67, 68) == 4);
		CHECK(floods(PROXY, routers, vrrp, 1, 1) == 1);
		CHECK(is_closed("(internet)", "dns") && is_closed("(internet)", "balancer"));
		CHECK(is_closed("(internet)", "shop") && is_closed("balancer", "shop"));
		CHECK(does("vport set vm1 --profile default"));
		CHECK(does("vport set vm3 --tag app=proxy,env=prod"));
	}
}

static void test_untidy_tags(void)
{
	TEST("a VM that a group lists by its name loses those rights with its tags")
	{
		CHECK(enforces("default allow\n"));
		retire(DNS, SHOP);
		for (int vm = DNS; vm <= CRM; vm++)
			CHECK(adds_app(vm, ""));
		for (int vm = SHOP; vm <= CRM; vm++)
			CHECK(does(text("vport set vm%d --tag app=tool", vm)));
		CHECK(gets_through(SHOP, DNS, 8080) && gets_through(CRM, MONITOR, 8443));
		CHECK(applies_text("") && shows("policy show", "vport \"vm4\""));
		CHECK(gets_through(SHOP, DNS, 8080) && !gets_through(CRM, DNS, 8080));
		CHECK(does("vport set vm4 --tag app=game") && !gets_through(SHOP, DNS, 8080));
	}
	TEST("replicas with a role are one group, even without an environment or a common name")
	{
		CHECK(enforces("default allow\n"));
		retire(SHOP, CRM);
		CHECK(adds_app(SHOP, "") && adds_app(CRM, ""));
		for (int vm = DNS; vm <= PROXY; vm++)
			CHECK(does(text("vport set vm%d --tag +role=web", vm)));
		for (int vm = SHOP; vm <= CRM; vm++)
			CHECK(does(text("vport set vm%d --tag app=tool,role=db", vm)));
		CHECK(gets_through(SHOP, CRM, 5432) && gets_through(CRM, SHOP, 5432));
		CHECK(lacks("policy suggest", "vport \"vm4\""));
		retire(SHOP, CRM);
		CHECK(adds_app(SHOP, ""));
	}
}

/* ---- Random policies ------------------------------------------------------------------------- */

#define RANDOM_VMS 3
#define PORTS	   2
#define FIRST_PORT 6100

static int below(int limit)
{
	return (rand_r(&seed) >> 8) % limit;
}

static const char *random_vms(void)
{
	return text("tag app=%s", apps[1 + below(RANDOM_VMS)]);
}

static const char *random_rules(void)
{
	static int number;
	const char *rules = "";

	for (int left = below(3); left; left--)
		rules = text("%sr%d: %s from %s to %s service tcp %d\n", rules, ++number,
			     below(3) ? "allow" : "drop", random_vms(), random_vms(),
			     FIRST_PORT + below(PORTS));
	if (below(6) == 0)
		rules = text("%sr%d: pass from %s\n", rules, ++number, random_vms());
	if (below(2))
		rules = text("%sr%d: drop to 0.0.0.0/0, ::/0 applied-to %s\n", rules, ++number,
			     random_vms());
	return rules;
}

static const char *random_policy(void)
{
	static const char *const defaults[] = {"", "default allow\n", "default out allow\n"};
	const char *policy = "";

	if (below(4) == 0)
		return text("%s%sdefault drop\n", random_rules(), random_rules());
	for (int left = 1 + below(3); left; left--)
		policy = text("%stier t%d%s {\n%s}\n", policy, left,
			      below(2) ? text(" applied-to %s", random_vms()) : "", random_rules());
	return text("%s%s", policy, below(2) ? "default drop\n" : defaults[1 + below(2)]);
}

struct verdicts {
	bool of[RANDOM_VMS + 1][RANDOM_VMS + 1][PORTS];
};

static struct verdicts probe_all(void)
{
	struct verdicts verdicts = {};

	for (int from = 1; from <= RANDOM_VMS; from++)
		for (int to = 1; to <= RANDOM_VMS; to++)
			for (int port = 0; from != to && port < PORTS; port++)
				verdicts.of[from][to][port] =
					gets_through(from, to, (uint16_t)(FIRST_PORT + port));
	return verdicts;
}

/* Returns whether the flow was denied before. */
static bool allow_random_flow(void)
{
	const char *policy = random_policy();
	const int from = 1 + below(RANDOM_VMS), port = below(PORTS);
	const int to = 1 + (from + below(RANDOM_VMS - 1)) % RANDOM_VMS;
	struct verdicts wanted, after;
	bool was_denied;

	CHECK(enforces(policy));
	wanted = probe_all();
	was_denied = !wanted.of[from][to][port];
	wanted.of[from][to][port] = true;
	CHECK(does(text("policy suggest --by tag:app --apply --force=lost-denial "
			"--from vm%d --to vm%d --service tcp/%d",
			from, to, FIRST_PORT + port)));
	after = probe_all();
	if (!CHECK(memcmp(&wanted, &after, sizeof(after)) == 0))
		printf("# vm%d to vm%d, port %d, under:\n%s", from, to, FIRST_PORT + port, policy);
	return was_denied;
}

int main(int argc, char **argv)
{
	const int usual = check_quickly() ? 25 : 400;
	const int policies = argc > 2 ? atoi(argv[2]) : usual;

	seed = argc > 1 ? (unsigned int)atoi(argv[1]) : 1;
	printf("# seed %u\n", seed);
	host_begin();
	test_new_application();
	test_both_directions();
	test_router();
	test_closed_site();
	test_untidy_tags();
	TEST("under any policy, a given flow then passes both ends, and no other verdict changes")
	{
		int nr_denied = 0;

		for (int i = 0; i < policies && check_state.ok; i++)
			if (allow_random_flow())
				nr_denied++;
		CHECK(nr_denied > 0);
	}
	arena_free(&arena);
	return host_end();
}
