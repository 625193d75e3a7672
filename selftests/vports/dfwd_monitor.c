// SPDX-License-Identifier: GPL-2.0
/* Monitor mode, by its effect on packets and records. vm2 enforces, and is the control. */
#include "selftests/support/dfwd_ctl.h"
#include "selftests/vports/dfwd_xdp.h"

#define RULES                                           \
	"profile watched { monitor on }\n"              \
	"profile narrow { max-half-open 16 }\n"         \
	"web: allow in service tcp 80 on-change keep\n" \
	"one: allow in service tcp 81 max-flows 1\n"    \
	"no: reject in service tcp 23\n"                \
	"loud: drop in service tcp 24 log on-change keep\n"

/* Returns the packets of vm1 that would have been dropped for the reason, or -1. */
static json_int_t spared(const char *direction, const char *reason)
{
	_cleanup_json_ json_t *list = does("-j stats vm1") ? json_within(printed) : NULL;
	const json_t *counters = json_object_get(json_array_get(list, 0), direction), *one;
	size_t i;

	json_array_foreach (json_object_get(counters, "would_drop"), i, one)
		if (strcmp(json_text(one, "reason"), reason) == 0)
			return json_number(one, "packets");
	return counters ? 0 : -1;
}

static bool forged_passes(int vm)
{
	struct side ends[] = {dual_side(vm), dual_side(20)};
	struct frame f;

	ends[0].ip4[3] = 99;
	f = frame_ip(&ends[0], &ends[1], false, IPPROTO_UDP);
	frame_udp(&f, 1000, 53, 8);
	return frame_passes(vm, false, &f);
}

static struct conversation allowed = {.vm = 1, .vm_port = 80}, denied = {.vm = 1, .vm_port = 24};

static void test_packets(void)
{
	TEST("a denied connection passes, and is counted once, however often it is decided")
	{
		CHECK(!reaches(20, 2, 24) && handshake(&denied) && handshake(&allowed));
		CHECK(goes_on(&denied) && enforces(RULES "x: allow in service tcp 1\n"));
		CHECK(goes_on(&denied) && goes_on(&denied) && spared("in", "rule") == 1);
		CHECK(shows("-j stats vm1", "[{'in': {'dropped': {'packets': 0}}}]"));
		CHECK(soon_shows("drops --vport vm1", "would drop: rule"));
		CHECK(shows("flow list --vport vm1", "would drop: "));
	}
	TEST("a connection that a new policy denies goes on, and is counted once")
	{
		struct conversation c = {.vm = 1, .vm_port = 1};

		CHECK(handshake(&c) && enforces(RULES) && goes_on(&c) && goes_on(&c));
		CHECK(spared("in", "default") == 1);
	}
	TEST("a connection whose start was not seen is counted once")
	{
		struct conversation c = {.vm = 1, .vm_port = 80, .peer_port = 40000}, other = c;

		other.vm = 2;
		CHECK(goes_on(&c) && goes_on(&c) && !goes_on(&other));
		CHECK(spared("in", "tcp-no-flow") == 1 && spared("out", "tcp-no-flow") == 0);
	}
	TEST("rejects, limits, guards, blocks and bad headers drop nothing")
	{
		for (int vm = 1; vm <= 2; vm++) {
			struct conversation first = {.vm = vm, .vm_port = 81}, bad = {.vm = vm};
			struct frame syn = tcp_frame(vm, true, new_syn(23));

			CHECK((device_verdict(host->taps[vm], true, &syn) == PASSES_ON) ==
			      (vm == 1));
			CHECK(handshake(&first) && reaches(20, vm, 81) == (vm == 1));
			CHECK(forged_passes(vm) == (vm == 1));
			CHECK(segment(&bad, true, TH_SYN | TH_FIN, 0) == (vm == 1));
		}
		CHECK(spared("in", "rejected") == 1 && spared("in", "rule-limit") == 1);
		CHECK(spared("out", "source-address") == 1 && spared("in", "tcp-flags") == 1);
		CHECK(does("block 10.77.0.30") && reaches(30, 1, 80) && !reaches(30, 2, 80));
	}
	TEST("a flood of SYNs is not challenged")
	{
		int passed = 0;

		CHECK(does("vport set vm1 --profile narrow"));
		for (int i = 0; i < 100; i++)
			passed += reaches(21, 1, 80);
		CHECK(passed == 100 && spared("in", "syn-challenge") > 0);
		CHECK(does("vport set vm1 --profile default"));
	}
	TEST("an uplink's XDP program drops nothing")
	{
		CHECK(does("uplink add up0 --hook generic"));
		CHECK(xdp_verdict(2, new_syn(25)) == XDP_DROP);
		CHECK(xdp_verdict(1, new_syn(25)) == XDP_PASS);
		CHECK(does("uplink del up0"));
	}
}

static void test_states(void)
{
	TEST("no command calls the vport enforcing, also after a restart")
	{
		CHECK(dfwd_restarts() && goes_on(&denied) && reaches(20, 1, 25));
		CHECK(shows("-j vport show vm1", "{'state': 'monitoring'}"));
		CHECK(shows("-j status", "{'monitoring': ['vm1']}"));
		CHECK(shows("status", "monitoring vport vm1 drops nothing"));
	}
	TEST("trace and the dry run know the mode")
	{
		CHECK(shows("-j trace --from 10.77.0.20 --to vm1 23",
			    "[{'frames': [{'verdict': 'pass', 'would_drop': true, "
			    "'reason': 'rejected'}]}]"));
		CHECK(shows("trace --from 10.77.0.20 --to vm1 80", "verdict pass"));
		CHECK(!strstr(printed, "would be dropped"));
		CHECK(does("flow kill --vport vm2") && writes(POLICY_FILE, "default in drop\n"));
		CHECK(shows("policy apply --dry-run " POLICY_FILE,
			    "10.77.0.254:*once it enforces"));
	}
	TEST("a quarantine holds in monitor mode")
	{
		CHECK(does("quarantine vm1") && !reaches(20, 1, 80) && !forged_passes(1));
		CHECK(does("unquarantine vm1") && reaches(20, 1, 25));
	}
	TEST("when the vport enforces, denied connections end and allowed ones go on")
	{
		CHECK(goes_on(&denied) && shows("vport set vm1 --mode enforce", "enforcing"));
		CHECK(!segment(&denied, true, TH_ACK, 10) && !segment(&denied, false, TH_ACK, 10));
		CHECK(goes_on(&allowed) && !reaches(20, 1, 25));
	}
	TEST("a profile sets the mode of the vports that have none")
	{
		CHECK(does("vport set vm1 --profile watched") && !reaches(20, 1, 25));
		CHECK(host_asks("vport-set", json_pack("{s:s, s:s}", "name", "vm1", "mode", "")));
		denied = (struct conversation){.vm = 1, .vm_port = 24};
		CHECK(handshake(&denied) &&
		      writes(POLICY_FILE, "profile watched { }\ndefault in drop\n"));
		CHECK(shows("policy apply --dry-run " POLICY_FILE, "10.77.0.254:"));
		CHECK(does("policy apply " POLICY_FILE) && !goes_on(&denied));
	}
	TEST("diff and the stage report tell of a profile that begins to monitor")
	{
		CHECK(writes(POLICY_FILE, "profile watched { monitor on }\ndefault in drop\n"));
		CHECK(shows("-j policy apply --dry-run " POLICY_FILE, "{'profiles':['vm1']}"));
		CHECK(shows("-j policy diff active " POLICY_FILE, "{'profiles':['vm1']}"));
		CHECK(shows("-j policy lint " POLICY_FILE, "{'findings':[]}"));
		CHECK(does("policy stage " POLICY_FILE) && !reaches(20, 1, 25));
		CHECK(shows("stage report", "vm1: the profile has different settings"));
		CHECK(does("stage promote") && reaches(20, 1, 25));
		CHECK(does("flow kill --vport vm1") && does("policy stage " POLICY_FILE));
		CHECK(shows("-j stage report", "{'profiles':[],'ends':0}") && reaches(20, 1, 25));
		CHECK(shows("-j stage report", "{'flows':[{'after':{'monitored':true}}]}"));
	}
	TEST("a staged end of monitor mode names the connections that it would end")
	{
		CHECK(does("flow kill --vport vm1"));
		CHECK(writes(POLICY_FILE, "profile watched { }\ndefault in drop\n"));
		CHECK(handshake(&(struct conversation){.vm = 1, .vm_port = 26}));
		CHECK(does("policy stage " POLICY_FILE));
		CHECK(shows("-j stage report", "{'flows':[{'dport':26}]}") && reaches(20, 1, 27));
	}
	TEST("a wrong mode changes nothing, and a new vport has no counts of the last one")
	{
		CHECK(!host_asks("vport-set", json_pack("{s:s, s:s}", "name", "vm1", "mode", "x")));
		CHECK(does("vport del vm1") && adds_vport(1, "") && spared("in", "rule") == 0);
	}
}

int main(void)
{
	host_begin();
	TEST("without a policy, only a vport in monitor mode passes")
	{
		CHECK(dfwd_start() && adds_vport(1, "--mode monitor --adopt 0"));
		CHECK(adds_vport(2, "--adopt 0") && reaches(20, 1, 80) && !reaches(20, 2, 80));
		CHECK(spared("in", "not-ready") == 1 && enforces(RULES));
	}
	test_packets();
	test_states();
	return host_end();
}
