// SPDX-License-Identifier: GPL-2.0
/*
 * Drops random packets, applies the rule that `drops -v` advises for each, and sends it again. Also
 * checks how drops, history and suggestion treat multicast and shared addresses.
 *
 *	world_advice [SEED [PACKETS]]
 */
#include "common/base/addr.h"
#include "selftests/support/dfwd_ctl.h"

#define PROFILE "profile default { guard-dhcp off }\n"
#define VRRP	112

struct probe {
	const char *source, *destination;
	uint8_t protocol;
	uint16_t port;
	int sender, receiver; /* for the MACs */
};

static unsigned int seed;

static size_t below(size_t limit)
{
	return (size_t)rand_r(&seed) % limit;
}

static struct side side_at(int number, const char *text)
{
	struct side side = host_side(number);
	struct dfw_addr address = {};

	addr_parse(text, &address);
	memcpy(side.ip6, address.bytes, 16);
	memcpy(side.ip4, address.bytes + 12, 4);
	if (side.ip4[3] == 255)
		memset(side.mac, 0xff, 6);
	else if (side.ip6[0] == 0xff)
		memcpy(side.mac, (uint8_t[]){0x33, 0x33, 0, 0, 0, side.ip4[3]}, 6);
	else if (side.ip4[0] >= 224)
		memcpy(side.mac, (uint8_t[]){1, 0, 0x5e, 0, 0, side.ip4[3]}, 6);
	return side;
}

static bool passes_at(int vm, struct probe probe)
{
	const struct side from = side_at(probe.sender, probe.source),
			  to = side_at(probe.receiver, probe.destination);
	const bool v6 = strchr(probe.source, ':'), ping6 = v6 && probe.protocol == IPPROTO_ICMP;
	struct frame frame = frame_ip(&from, &to, v6, ping6 ? IPPROTO_ICMPV6 : probe.protocol);
	const struct tcp_fields syn = new_syn(probe.port);

	if (probe.protocol == IPPROTO_TCP)
		frame_tcp(&frame, &syn);
	else if (probe.protocol == IPPROTO_UDP)
		frame_udp(&frame, probe.port + 1, probe.port, 20);
	else if (probe.protocol == IPPROTO_ICMP)
		frame_icmp(&frame, v6 ? 128 : 8, 0, (uint32_t)probe.port << 16, 8);
	else
		frame_add(&frame, NULL, 24);
	return frame_passes(vm, vm != probe.sender, &frame);
}

/* Returns the number of vports that let the packet pass. */
static int floods(struct probe probe)
{
	int nr = 0;

	for (int vm = 1; vm <= 3; vm++)
		if (passes_at(vm, probe))
			nr++;
	return nr;
}

/* Replaces all rules by the one that is advised for the last drop. */
static bool follows_advice(void)
{
	_cleanup_free_ char *policy = NULL;
	const char *rule;

	poll(NULL, 0, 1000); /* of the world's clock */
	if (!shows(below(2) ? "drops -v --last 1" : "drops -v --numeric --last 1", "`allow "))
		return false;
	rule = strstr(printed, "`allow ") + 1;
	policy = host_text(PROFILE "advised: %.*s\ndefault drop\n", (int)strcspn(rule, "`"), rule);
	return or_show(enforces(policy), policy);
}

/* Each number gives another peer, so that no earlier advice covers the packet. */
static bool advice_helps(int number)
{
	static const uint8_t protocols[] = {IPPROTO_UDP, IPPROTO_ICMP, IPPROTO_GRE, VRRP,
					    IPPROTO_PIM, 200,	       IPPROTO_TCP};
	/* own, shared, routed, and multicast or broadcast */
	static const char *const locals[2][6] = {
		{"10.77.0.3", "10.77.0.200", "192.0.2.1", "224.0.0.18", "255.255.255.255",
		 "10.77.0.255"},
		{"fd77::3", "fd77::200", "2001:db8::1", "ff02::12", "ff05::3", "ff02::1"}};
	const bool v6 = below(2), out = below(3) == 0;
	const uint8_t protocol = protocols[below(ARRAY_SIZE(protocols))];
	const char *local = locals[v6][below(protocol == IPPROTO_TCP ? 3 : 6)];
	_cleanup_free_ char *peer =
		host_text(v6 ? "fd78::%d:%d" : "10.78.%d.%d", number / 200, number % 200 + 1);
	struct probe probe = {peer, local, protocol, (uint16_t)(1000 + below(60000)), 20, 3};

	if (out)
		probe = (struct probe){locals[v6][below(2)], peer, protocol, probe.port, 3, 20};
	if (!passes_at(3, probe) && follows_advice() && passes_at(3, probe))
		return true;
	printf("# %s to %s, protocol %u\n", probe.source, probe.destination, protocol);
	return false;
}

static bool applies_suggestion(void)
{
	_cleanup_json_ json_t *result = does("-j policy suggest") ? json_within(printed) : NULL;

	return result && enforces(json_text(result, "text"));
}

/* Whether the newest drop at this port is called a reply to a flow from the peer 20. */
static bool is_reply_at(uint16_t port, bool wanted)
{
	_cleanup_free_ char *command = host_text("-j drops --port %u --last 1", port);
	_cleanup_free_ char *request =
		host_text("[{'request':{'src':'10.77.0.20','dst':'10.77.0.1','dport':%u}}]", port);

	poll(NULL, 0, 1000);
	return shows(command, "[{'vport':'vm1'}]") &&
	       or_show(wanted ? has_json(printed, request) : !strstr(printed, "request"), command);
}

static void test_replies(void)
{
	struct conversation stream = {.vm = 1, .peer = 20, .vm_port = 7301};
	struct conversation session = {.vm = 1, .peer = 20, .vm_port = 7302};

	TEST("each dropped reply of a connection that the policy has cut names that connection")
	{
		CHECK(enforces(PROFILE "default allow\n") && handshake(&session));
		CHECK(datagram(&stream, true, 10) && datagram(&stream, false, 10));
		CHECK(enforces(PROFILE "default drop\n"));
		for (int i = 0; i < 2; i++) {
			CHECK(!datagram(&stream, false, 10) && is_reply_at(7301, true));
			CHECK(!segment(&session, false, TH_ACK, 10) && is_reply_at(7302, true));
		}
		CHECK(shows("drops -v --port 7301", "open it again") && !strstr(printed, "`allow"));
	}
	TEST("the flow log has no attempt of the server to reach the client's port")
	{
		CHECK(shows("flow history --to vm1", "7301*denied"));
		CHECK(does("-j flow history --from vm1 --to 10.77.0.20") &&
		      or_show(!strstr(printed, "denied"), "flow history"));
	}
	TEST("the client's packets, and a new connection on the same ports, are no replies")
	{
		CHECK(!datagram(&stream, true, 10) && is_reply_at(7301, false));
		CHECK(!segment(&session, false, TH_SYN, 0) && is_reply_at(7302, false));
	}
}

/* Compares rules with a policy that drops everything. `wanted` is for the change at vm1. */
static bool other_end_is(const char *rules, const char *wanted)
{
	_cleanup_free_ char *policy = host_text(PROFILE "%s\ndefault drop\n", rules);

	CHECK(writes(POLICY_FILE, policy) &&
	      shows("-j policy diff active " POLICY_FILE, "changes"));
	return or_show(wanted ? has_words(printed, wanted) : !strstr(printed, "other_end"), rules);
}

static void test_other_end(void)
{
#define TO_VM1 "a: allow in from 10.77.0.2 to vport vm1 service tcp 80, tcp 81\n"
	TEST("a diff says that the other end denies all, some or none of what one end allows")
	{
		CHECK(enforces(PROFILE "default drop\n"));
		CHECK(other_end_is(TO_VM1, "other_end*vm2*default out*total\": true"));
		CHECK(other_end_is("allow out from vport vm1 to 10.77.0.2",
				   "other_end*vm2*default in*total\": true"));
		CHECK(other_end_is(TO_VM1 "allow out to vport vm1 service tcp 81",
				   "other_end*vm2*total\": false"));
		CHECK(other_end_is("allow from 10.77.0.2 to vport vm1 service tcp 80", NULL));
	}
	TEST("it is not called closed if a machine outside, or another source port, gets through")
	{
		CHECK(other_end_is("allow in from 10.77.0.0/24 to vport vm1", "total\": false"));
		CHECK(other_end_is(TO_VM1 "allow out to 10.77.0.1 service tcp 80 from-port 999",
				   "total\": false"));
		CHECK(other_end_is("allow in from 10.77.0.20 to vport vm1", NULL));
	}
}

/* One VM is adopted before the other, and the log is written in between. */
static void test_early_multicast(void)
{
	const struct probe advert = {"10.77.0.5", "224.0.0.18", VRRP, 0, 2, 0};

	TEST("a VM receives multicast before its own address and the sender's are known")
	{
		CHECK(enforces(PROFILE "default allow\n"));
		CHECK(does("vport del vm1"));
		CHECK(does("vport del vm2"));
		CHECK(does("vport add early --dev tap1 --mac 02:00:00:00:77:01 --mode monitor"));
		CHECK(passes_at(1, advert));
		CHECK(shows("flow history --proto vrrp", "10.77.0.5"));
		CHECK(adds_vport(2, "--ip 10.77.0.5 --tag app=late"));
		CHECK(passes_at(2, advert));
		CHECK(does("vport set early --ip 10.77.0.1"));
	}
	TEST("the suggestion names the sender's vport alone")
	{
		CHECK(shows("policy suggest", "app=late"));
		CHECK(or_show(!strstr(printed, "10.77.0.5"), "the suggestion"));
	}
	TEST("a rule for the multicast address makes the receiver ready")
	{
		CHECK(enforces(PROFILE "allow to 224.0.0.18\ndrop service vrrp\ndefault allow\n"));
		CHECK(shows("-j vport readiness", "{'applications':[{'multicast':0}]}"));
	}
}

int main(int argc, char **argv)
{
	const int usual = check_quickly() ? 30 : 200;
	const int packets = argc > 2 ? atoi(argv[2]) : usual;
	const struct probe discover = {"0.0.0.0", "255.255.255.255", IPPROTO_UDP, 67, 20, 0};
	const struct probe broadcast = {"10.77.0.1", "10.77.0.255", IPPROTO_UDP, 7001, 1, 0};
	const struct probe stream = {"10.77.0.20", "239.0.0.9", IPPROTO_UDP, 7002, 20, 0};

	seed = argc > 1 ? (unsigned int)atoi(argv[1]) : 1;
	printf("# seed %u\n", seed);
	host_begin();
	TEST("two of three vports share an address, and one has a name that needs quotes")
	{
		CHECK(dfwd_start() && enforces(PROFILE "default allow\n"));
		CHECK(adds_vport(1, "--tag app=client") &&
		      adds_vport(2, "--tag app=master --shared-ip 10.77.0.200"));
		CHECK(does("vport add log --dev tap3 --ip 10.77.0.3 --ip fd77::3 --mac "
			   "02:00:00:00:77:03 --shared-ip 10.77.0.200 --shared-ip fd77::200"));
	}
	TEST("a multicast or broadcast packet is one row of the history, apart from unicast")
	{
		CHECK(floods((struct probe){"10.77.0.2", "224.0.0.18", VRRP, 0, 2, 0}) == 3);
		CHECK(floods(broadcast) == 3 && floods(stream) == 3);
		CHECK(passes_at(
			1, (struct probe){"10.77.0.20", "10.77.0.1", IPPROTO_UDP, 7002, 20, 1}));
		CHECK(shows("-j flow history --proto vrrp",
			    "{'rows':[{'to':{'name':'224.0.0.18'},'flows':1,'receivers':['log','"
			    "vm1']}]}"));
		CHECK(shows("-j flow history --port 7001",
			    "{'rows':[{'to':{'name':'10.77.0.255'},'flows':1}]}"));
		CHECK(shows("-j flow history --port 7002",
			    "{'rows':[{'to':{'name':'239.0.0.9'},'flows':1},{'to':{'name':'vm1'},'"
			    "flows':1}]}"));
	}
	TEST("a flow to a shared address is one row, with the vport that has received it")
	{
		const struct probe request = {"10.77.0.1", "10.77.0.200", IPPROTO_UDP, 514, 1, 3};

		CHECK(passes_at(1, request) && passes_at(3, request));
		CHECK(shows("-j flow history --port 514",
			    "{'rows':[{'to':{'name':'log'},'dst':'10.77.0.200','flows':1}]}"));
	}
	TEST("the suggestion allows all that after a failover, but not at the vports' own "
	     "addresses")
	{
		const struct probe advertisement = {"10.77.0.3", "224.0.0.18", VRRP, 0, 3, 0};

		CHECK(applies_suggestion() && floods(broadcast) == 3 && floods(stream) == 3);
		CHECK(floods(advertisement) == 2 && !passes_at(1, advertisement));
		CHECK(floods((struct probe){"10.77.0.1", "224.0.0.18", VRRP, 0, 1, 0}) == 0);
		CHECK(passes_at(
			2, (struct probe){"10.77.0.1", "10.77.0.200", IPPROTO_UDP, 514, 1, 2}));
		CHECK(!passes_at(2,
				 (struct probe){"10.77.0.1", "10.77.0.2", IPPROTO_UDP, 514, 1, 2}));
	}
	TEST("each broadcast is one row of the drops, and its advice helps at all vports")
	{
		CHECK(floods(discover) == 0 && floods(discover) == 0);
		CHECK(soon_shows("-j drops --port 67 --last 2",
				 "[{'vport':'vm1','also_at':['vm2','log']},{'vport':'vm1','also_at'"
				 ":['vm2','log']}]"));
		CHECK(shows("-j drops --port 67 --vport vm2", "[{'vport':'vm2'},{'vport':'vm2'}]"));
		CHECK(follows_advice() && floods(discover) == 3);
	}
	TEST("a reply gets no rule as advice, but the first packet of its connection does")
	{
		struct conversation c = {.vm = 1, .peer = 20, .vm_port = 5432};

		CHECK(enforces(PROFILE "default allow\n") && handshake(&c));
		CHECK(enforces(PROFILE "default drop\n") && !segment(&c, false, TH_ACK, 10));
		CHECK(soon_shows("drops -v --last 1", "open it again") &&
		      !strstr(printed, "`allow"));
		CHECK(!reaches(20, 1, 5432) && follows_advice() && reaches(20, 1, 5432));
	}
	test_replies();
	test_other_end();
	test_early_multicast();
	TEST("the advised rule makes a random packet pass")
	{
		CHECK(enforces(PROFILE "default drop\n"));
		for (int i = 0; i < packets; i++)
			if (!CHECK(advice_helps(i)))
				break;
	}
	host_remove();
	return check_done();
}
