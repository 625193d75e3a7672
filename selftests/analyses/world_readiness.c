// SPDX-License-Identifier: GPL-2.0
/* Holds `vport readiness` against really enforcing. Three VMs with random habits run in monitor
 * mode amid their neighbours' noise, and get random settings and rules. A VM must be "ready"
 * exactly if it then loses nothing.
 *
 * world_readiness [FIRST SEED [SEEDS]] */
#define PER_PROCESS thread_local
#include "common/base/arena.h"
#include "selftests/support/dfwd_ctl.h"
#include "selftests/support/world/world.h"

#define VMS	   3
#define HABITS	   2
#define PORTS	   3
#define FIRST_PORT 5000
#define PROFILES   "profile server { guard-dhcp off }\nprofile router { guard-address off }\n"

enum habit_kind {
	SERVES,
	CALLS,
	PUSHES,
	SECOND_ADDRESS,
	SECOND_SOURCE,
	SECOND_MAC,
	LEASES,
	NR_KINDS
};

static struct habit {
	enum habit_kind kind;
	uint16_t port;
	bool v6;
} habits[VMS + 1][HABITS];

static const struct side everyone = {{255, 255, 255, 255, 255, 255}, {255, 255, 255, 255}, {}};
static unsigned int seed, random_state, nr_ready, nr_harmed;
static struct arena arena;
#define text(...) arena_printf(&arena, __VA_ARGS__)

static int draw(int choices)
{
	return (rand_r(&random_state) >> 8) % choices;
}

/* Each seed has other MACs, or its vports would inherit the flow log of the last ones. */
static struct side side_of(int vm)
{
	struct side side = dual_side(vm);

	put16(side.mac + 2, (uint16_t)seed);
	return side;
}

static bool sends(int vm, bool to_vm, const struct side *own, bool v6, struct tcp_fields fields)
{
	const struct side ends[] = {*own, dual_side(20)};
	struct frame f = frame_ip(&ends[to_vm], &ends[!to_vm], v6, IPPROTO_TCP);

	fields.window = 1000;
	frame_tcp(&f, &fields);
	return frame_passes(vm, to_vm, &f);
}

static bool shakes_hands(int vm, bool to_vm, const struct side *own, bool v6, uint16_t port)
{
	const uint16_t client = new_syn(0).source;
	const struct tcp_fields syn = {.source = client, .destination = port, .flags = TH_SYN};
	const struct tcp_fields answer = {
		.source = port, .destination = client, .ack = 1, .flags = TH_SYN | TH_ACK};
	const struct tcp_fields ack = {
		.source = client, .destination = port, .seq = 1, .ack = 1, .flags = TH_ACK};

	return sends(vm, to_vm, own, v6, syn) && sends(vm, !to_vm, own, v6, answer) &&
	       sends(vm, to_vm, own, v6, ack);
}

/* The server speaks first on a connection that is older than the vport, to a client behind NAT. */
static bool pushes(int vm, const struct side *own, const struct habit *habit)
{
	const struct tcp_fields push = {
		.source = habit->port, .destination = 20000, .seq = 1, .ack = 1, .flags = TH_ACK};
	const struct tcp_fields ack = {
		.source = 20000, .destination = habit->port, .seq = 1, .ack = 1, .flags = TH_ACK};

	return sends(vm, false, own, habit->v6, push) && sends(vm, true, own, habit->v6, ack) &&
	       sends(vm, false, own, habit->v6, push);
}

static bool announces(int vm, const struct side *own)
{
	struct frame f = frame_ethernet(own, &everyone, 0x0806);

	frame_arp(&f, 1, own->mac, own->ip4, everyone.mac, own->ip4);
	return device_passes(host->taps[vm], false, &f);
}

static bool sends_udp(int vm, bool to_vm, struct frame f, uint16_t source, uint16_t destination)
{
	frame_udp(&f, source, destination, 300);
	return frame_passes(vm, to_vm, &f);
}

static bool hears_discover(int vm)
{
	const struct side nobody = {.mac = {2, 9}};

	return sends_udp(vm, true, frame_ip(&nobody, &everyone, false, IPPROTO_UDP), 68, 67);
}

static bool works(int vm, const struct habit *habit, bool reconnects)
{
	struct side own = side_of(vm);

	switch (habit->kind) {
	case PUSHES:
		return pushes(vm, &own, habit) &&
		       (!reconnects || shakes_hands(vm, true, &own, habit->v6, habit->port));
	case SECOND_ADDRESS:
		own.ip4[3] += 100;
		return announces(vm, &own) && shakes_hands(vm, true, &own, false, habit->port);
	case SECOND_SOURCE:
		own.ip4[3] += 100;
		return shakes_hands(vm, false, &own, false, habit->port);
	case SECOND_MAC:
		own.mac[1] = 1;
		return shakes_hands(vm, false, &own, habit->v6, habit->port);
	case LEASES:
		return hears_discover(vm) &&
		       sends_udp(vm, false, frame_ip(&own, &everyone, false, IPPROTO_UDP), 67, 68);
	default:
		return shakes_hands(vm, habit->kind == SERVES, &own, habit->v6, habit->port);
	}
}

static bool all_works(int vm, bool reconnects)
{
	for (int i = 0; i < HABITS; i++)
		if (!works(vm, &habits[vm][i], reconnects))
			return false;
	return true;
}

static bool hears_noise(int vm)
{
	const struct side routers = {{1, 0, 0x5e, 0, 0, 22}, {224, 0, 0, 22}, {0xff, 2, [15] = 22}};
	const struct side neighbour = {{2, 9}, {10, 77, 0, 30}, {0xfe, 0x80, [15] = 30}};
	const struct side other = dual_side(31);
	struct frame igmp = frame_ip(&neighbour, &routers, false, IPPROTO_IGMP);
	struct frame mld = frame_ip(&neighbour, &routers, true, IPPROTO_ICMPV6);

	igmp.bytes[igmp.l3 + 8] = mld.bytes[mld.l3 + 7] = 1;
	frame_add(&igmp, (uint8_t[8]){0x22, 0, 0xdd, 0xff}, 8);
	memcpy(frame_extension(&mld, 0, 1) + 2, (uint8_t[]){5, 2, 0, 0, 1, 0}, 6);
	frame_icmp(&mld, 143, 0, 0, 16);
	return frame_passes(vm, true, &igmp) && frame_passes(vm, true, &mld) &&
	       hears_discover(vm) &&
	       sends_udp(vm, true, frame_ip(&neighbour, &routers, true, IPPROTO_UDP), 546, 547) &&
	       sends_udp(vm, true, frame_ip(&neighbour, &other, false, IPPROTO_UDP), 99, 99);
}

static const char *name_of(int vm)
{
	return text("s%uv%d", seed, vm);
}

static const char *mac_of(int vm, int number)
{
	return text("02:0%d:%02x:%02x:77:0%d", number, seed >> 8 & 255, seed & 255, vm);
}

static void start_vm(int vm)
{
	CHECK(does(text("vport add %1$s --dev tap%2$d --mac %3$s --ip 10.77.0.%2$d --ip fd77::%2$d "
			"--mode monitor",
			name_of(vm), vm, mac_of(vm, 0))));
	for (int i = 0; i < HABITS; i++) {
		habits[vm][i].kind = draw(NR_KINDS);
		habits[vm][i].port = (uint16_t)(FIRST_PORT + draw(PORTS));
		habits[vm][i].v6 = draw(2);
	}
	CHECK(hears_noise(vm) && all_works(vm, false));
}

/* Gives the vport the setting that a habit needs. */
static void mend(int vm, const struct habit *habit)
{
	const char *set = text("vport set %s", name_of(vm));

	if (habit->kind == SECOND_SOURCE && draw(2))
		CHECK(does(text("%s --profile router", set)));
	else if (habit->kind == SECOND_ADDRESS || habit->kind == SECOND_SOURCE)
		CHECK(does(text("%s --ip +10.77.0.10%d", set, vm)));
	/* Only now does the flow log get the traffic of these two. */
	else if (habit->kind == SECOND_MAC)
		CHECK(does(text("%s --mac +%s", set, mac_of(vm, 1))) && works(vm, habit, false));
	else if (habit->kind == LEASES)
		CHECK(does(text("%s --profile server", set)) && works(vm, habit, false));
}

static const char *draw_policy(void)
{
	const char *policy = PROFILES;

	for (int i = 0; i < 2 * PORTS; i++)
		if (draw(4))
			policy = text("%sr%d: allow %s service tcp %d\n", policy, i,
				      i % 2 ? "in" : "out", FIRST_PORT + i / 2);
	if (draw(3))
		policy = text("%sask: allow in to 255.255.255.255 service udp 67\n", policy);
	if (draw(3))
		policy = text("%sanswer: allow out service udp 68\n", policy);
	return text("%sdefault drop\n", policy);
}

static void judge_vm(int vm, const char *policy)
{
	const char *report;
	bool is_unharmed;

	CHECK(does(text("-j vport set %s --mode enforce --dry-run", name_of(vm))));
	report = text("%s", printed);
	CHECK(does(text("vport set %s --mode enforce", name_of(vm))));
	is_unharmed = all_works(vm, true);
	if (is_unharmed)
		nr_ready++;
	else
		nr_harmed++;
	if (!CHECK(has_json(report, text("{'applications':[{'state':'%s'}]}",
					 is_unharmed ? "ready" : "not ready"))))
		printf("# %s, habits %d and %d:\n%s%s\n", name_of(vm), habits[vm][0].kind,
		       habits[vm][1].kind, policy, report);
	CHECK(does(text("vport del %s", name_of(vm))));
}

static void run_seed(void)
{
	const char *policy;

	random_state = seed;
	CHECK(enforces(draw(2) ? PROFILES "default allow\n" : PROFILES "default drop\n"));
	for (int vm = 1; vm <= VMS; vm++) {
		start_vm(vm);
		poll(NULL, 0, 300);
		CHECK(does("flow history"));
		for (int i = 0; i < HABITS; i++)
			if (draw(4))
				mend(vm, &habits[vm][i]);
	}
	policy = draw_policy();
	CHECK(enforces(policy));
	poll(NULL, 0, 500);
	if (!draw(5))
		CHECK(dfwd_restarts());
	for (int vm = 1; vm <= VMS; vm++)
		judge_vm(vm, policy);
	arena_free(&arena);
}

/* The server speaks first on a connection of the VM that is older than its vport. */
static bool is_answered(int vm, uint16_t client, uint16_t server)
{
	const struct side own = side_of(vm);
	const struct tcp_fields answer = {
		.source = server, .destination = client, .seq = 1, .ack = 1, .flags = TH_ACK};
	const struct tcp_fields ack = {
		.source = client, .destination = server, .seq = 1, .ack = 1, .flags = TH_ACK};

	return sends(vm, true, &own, false, answer) && sends(vm, false, &own, false, ack);
}

static void test_old_connections(void)
{
	const struct side own = side_of(1);

	TEST("an old connection gets a rule only if its server has a known port")
	{
		CHECK(enforces("default allow\n"));
		kernel_device("tap1")->received = 1;
		CHECK(adds_vport(1, "--tag app=old --mode monitor"));
		CHECK(is_answered(1, 871, 2049));
		CHECK(is_answered(1, 49200, 50355));
		CHECK(soon_shows("flow history --vport vm1", "tcp 49200 (guessed)"));
		CHECK(shows("policy suggest --only vm1",
			    "an unknown server*allow out*service nfs"));
		CHECK(!strstr(printed, "tcp 49200"));
	}
	TEST("readiness judges a guessed connection in the direction that a rule names")
	{
		CHECK(enforces("allow out service nfs\ndefault out allow\n"));
		CHECK(shows("-j vport readiness vm1", "{'applications':[{'flows':1,'past':1}]}"));
		CHECK(enforces("allow out service nfs, glusterfs\n"));
		CHECK(shows("-j vport readiness vm1",
			    "{'applications':[{'state':'start unseen'}]}"));
	}
	TEST("an adopted application is not seen to start until it renews its old connections")
	{
		CHECK(shakes_hands(1, false, &own, false, 24007));
		CHECK(shows("vport readiness vm1", "Never seen to start: "));
		CHECK(shakes_hands(1, false, &own, false, 2049));
		CHECK(soon_shows("-j vport readiness vm1",
				 "{'applications':[{'start_seen':true,'state':'ready'}]}"));
	}
	TEST("a VM that has had its vport from its first frame is seen to start")
	{
		kernel_add_device("tap5");
		CHECK(adds_vport(5, "--tag app=new --mode monitor"));
		CHECK(shows("-j vport readiness vm5", "{'applications':[{'start_seen':true}]}"));
	}
}

static void test_late_reply(void)
{
	TEST("a reply to a foreign source stops counting once the vport has that address")
	{
		const struct tcp_fields syn = {.source = 40000, .destination = 80, .flags = TH_SYN};
		const struct tcp_fields answer = {
			.source = 80, .destination = 40000, .ack = 1, .flags = TH_SYN | TH_ACK};
		struct side own = side_of(2);

		own.ip4[3] = 102;
		CHECK(enforces("default allow\n"));
		CHECK(adds_vport(2, "--mode monitor"));
		CHECK(sends(2, false, &own, false, syn));
		/* A new policy makes the reply check the flow's addresses again. */
		CHECK(enforces("allow out service http\ndefault allow\n"));
		CHECK(sends(2, true, &own, false, answer));
		CHECK(soon_shows("drops --vport vm2",
				 "vm2*out*source-address*vm2*in*source-address"));
		CHECK(shows("-j vport readiness vm2", "{'applications':[{'state':'not ready'}]}"));
		CHECK(does("vport set vm2 --ip +10.77.0.102"));
		CHECK(shows("-j vport readiness vm2", "{'applications':[{'state':'ready'}]}"));
	}
}

int main(int argc, char **argv)
{
	const unsigned int first = argc > 1 ? (unsigned int)atoi(argv[1]) : 1;
	unsigned int nr = check_quickly() ? 12 : 200;

	if (argc > 2)
		nr = (unsigned int)atoi(argv[2]);
	host_begin();
	TEST("a VM is ready exactly if enforcing takes nothing from it")
	{
		CHECK(dfwd_start());
		for (seed = first; seed < first + nr && check_state.ok; seed++)
			run_seed();
		printf("# seeds %u to %u: %u unharmed, %u harmed\n", first, seed - 1, nr_ready,
		       nr_harmed);
		CHECK(nr < 10 || (nr_ready && nr_harmed));
	}
	seed = 0;
	test_old_connections();
	test_late_reply();
	return host_end();
}
