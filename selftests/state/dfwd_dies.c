// SPDX-License-Identifier: GPL-2.0
/*
 * dfwd dies at each call that changes the kernel or the disk, and starts again. No forbidden packet
 * ever passes, a connection survives, and each request takes effect fully or not at all.
 *
 * With DFW_KILL_STEP=7 dfwd dies only at every seventh call. DFW_KILL_FROM names the first of
 * these calls, or DFW_SEED draws it. `dfwd_dies NAME` runs only the scenarios whose names contain
 * NAME.
 */
#include "selftests/vports/dfwd_xdp.h"

/* Ports 7001 and 7002 show which policy is active at a vport. */
#define POLICY(port)                                                 \
	"default in drop\ndefault out allow\n"                       \
	"group web { tag role=web }\n"                               \
	"group friends { }\n"                                        \
	"tier t {\n"                                                 \
	"  all: allow in service tcp 7000, udp 7010, tcp " port "\n" \
	"  web: allow in to web service tcp 7003\n"                  \
	"  known: allow in from friends service tcp 7004\n"          \
	"}\n"
#define FORBIDDEN 7009

static const char *only; /* selects scenarios by name */
/* An upgrade makes many calls, so its step is larger. */
static unsigned int kill_step = 1, upgrade_step = 23, first_call = 1;

/* ---- The state, as packets and dfwd's own files show it -------------------------------------- */

enum state { BEFORE, AFTER, WRONG };

static enum state other(enum state state)
{
	return state == WRONG ? WRONG : state == AFTER ? BEFORE : AFTER;
}

struct scenario {
	const char *name;
	bool (*change)(void);
	bool (*undo)(void);
	enum state (*by_packets)(void);
	enum state (*by_files)(void);
};

/* Returns the JSON that a query of state.db yields, or NULL. */
static json_t *stored(const char *query)
{
	_cleanup_free_ char *path = host_text("/var/lib/dfw/%s/state.db", host->instance);

	return json_loads(string_or(host_sql(path, "%s", query), ""), 0, NULL);
}

static json_t *listed(int vm)
{
	_cleanup_free_ char *query =
		host_text("SELECT entry FROM vports WHERE handle = 'vm%d'", vm);

	return stored(query);
}

static bool add(void)
{
	return host_asks("vport-add", host_vport(3));
}

static bool del(void)
{
	return host_asks("vport-del", json_pack("{s:s}", "name", "vm3"));
}

/* A device without a vport passes everything. */
static enum state added_by_packets(void)
{
	if (opens(3, FORBIDDEN))
		return BEFORE;
	return !host->dfwd || opens(3, 7000) ? AFTER : WRONG;
}

static enum state added_by_files(void)
{
	_cleanup_json_ json_t *vport = listed(3);

	return vport ? AFTER : BEFORE;
}

static enum state deleted_by_packets(void)
{
	return other(added_by_packets());
}

static enum state deleted_by_files(void)
{
	return other(added_by_files());
}

static bool tag(void)
{
	return host_asks("vport-set",
			 json_pack("{s:s,s:{s:s}}", "name", "vm2", "tags", "role", "web"));
}

static bool untag(void)
{
	return host_asks("vport-set", json_pack("{s:s,s:{}}", "name", "vm2", "tags"));
}

static enum state tagged_by_packets(void)
{
	return opens(2, 7003) ? AFTER : BEFORE;
}

static enum state tagged_by_files(void)
{
	_cleanup_json_ json_t *vport = listed(2);

	return json_object_size(json_object_get(vport, "tags")) ? AFTER : BEFORE;
}

/* Gives VM 2 a second address. */
static bool readdress(void)
{
	return host_asks("vport-set", json_pack("{s:s,s:[s,s]}", "name", "vm2", "ips", "10.77.0.2",
						"10.77.0.202"));
}

static bool address(void)
{
	return host_asks("vport-set", json_pack("{s:s,s:[s]}", "name", "vm2", "ips", "10.77.0.2"));
}

static enum state readdressed_by_packets(void)
{
	const struct side wire = host_side(0);
	struct side vm = host_side(2);
	struct frame f;

	vm.ip4[3] = 202;
	f = frame_ip(&wire, &vm, false, 17);
	frame_udp(&f, 1000, 7010, 10);
	frame_done(&f);
	return device_passes(host->taps[2], true, &f) ? AFTER : BEFORE;
}

static enum state readdressed_by_files(void)
{
	_cleanup_json_ json_t *vport = listed(2);

	return json_array_size(json_object_get(vport, "ips")) == 2 ? AFTER : BEFORE;
}

static bool policy_b(void)
{
	return applies(POLICY("7002"));
}

static bool policy_a(void)
{
	return applies(POLICY("7001"));
}

static enum state policy_by_packets(void)
{
	const bool a1 = opens(1, 7001), b1 = opens(1, 7002), a2 = opens(2, 7001),
		   b2 = opens(2, 7002);

	return a1 != a2 || b1 != b2 || a1 == b1 ? WRONG : b1 ? AFTER : BEFORE;
}

static bool befriend(void)
{
	return host_asks("members-add",
			 json_pack("{s:s,s:[s]}", "name", "friends", "members", "10.77.0.254"));
}

static bool part(void)
{
	return host_asks("members-del",
			 json_pack("{s:s,s:[s]}", "name", "friends", "members", "10.77.0.254"));
}

static enum state friends_by_packets(void)
{
	const bool one = opens(1, 7004), two = opens(2, 7004);

	return one != two ? WRONG : one ? AFTER : BEFORE;
}

static enum state parted_by_packets(void)
{
	return other(friends_by_packets());
}

/* An uplink has two filters or links, and an XDP program. */
static bool uplink(void)
{
	return host_asks("uplink-add", json_pack("{s:s,s:s}", "name", "up0", "mode", "generic"));
}

static bool no_uplink(void)
{
	return host_asks("uplink-del", json_pack("{s:s}", "name", "up0"));
}

/* Does XDP drop a forbidden SYN, and leave the connection alone? */
static bool xdp_decides(void)
{
	return xdp_verdict(1, new_syn(FORBIDDEN)) == XDP_DROP && connection_goes_on() &&
	       xdp_verdict(1, next_segment(true, 0)) == XDP_PASS;
}

/* XDP may leave any frame to the vport, but it must never contradict the vport. */
static bool xdp_agrees(void)
{
	static const uint16_t ports[] = {7001, 7002, 7003, 7004, FORBIDDEN};
	enum xdp_action verdict;

	for (size_t i = 0; i < ARRAY_SIZE(ports); i++) {
		verdict = xdp_verdict(2, new_syn(ports[i]));
		if (verdict != XDP_PASS && (verdict != XDP_DROP || opens(2, ports[i])))
			return false;
	}
	return xdp_verdict(1, next_segment(true, 0)) == XDP_PASS;
}

static enum state uplink_by_packets(void)
{
	const uint32_t up0 = if_nametoindex("up0");
	uint32_t ids[16];
	const uint32_t in = device_programs(up0, false, ids, 16),
		       out = device_programs(up0, true, ids, 16);

	if (in == 1 && out == 1 && xdp_decides())
		return AFTER;
	/* A half-attached uplink is harmless, but the next start must complete it. */
	return host->dfwd && (in || out || xdp_program()) ? WRONG : BEFORE;
}

static enum state uplink_by_files(void)
{
	_cleanup_json_ json_t *list = stored("SELECT value FROM settings WHERE key = 'uplinks'");

	return json_array_size(list) ? AFTER : BEFORE;
}

static enum state no_uplink_by_packets(void)
{
	return other(uplink_by_packets());
}

static enum state no_uplink_by_files(void)
{
	return other(uplink_by_files());
}

static bool guard(void)
{
	return host_asks("bridge-guard", json_pack("{s:s,s:[s]}", "name", "br0", "trust", "up0"));
}

static bool no_guard(void)
{
	return host_asks("bridge-open", json_pack("{s:s}", "name", "br0"));
}

/* On the real kernel, the VM asks for the wire's MAC. killed.sh sets the variables. */
static bool bridge_lets_speak(int vm)
{
	_cleanup_free_ char *command =
		host_text("ip netns exec \"$DFW_VM%d\" sh -c 'ip neigh flush to $DFW_WIRE; "
			  "ping -c 1 -W 0.5 $DFW_WIRE >/dev/null; "
			  "ip neigh show to $DFW_WIRE | grep -q lladdr'",
			  vm);

	return host->real ? system(command) == 0 : kernel_lets_speak(host->taps[vm]);
}

/* Device 3 has no vport. */
static enum state guarded_by_packets(void)
{
	return !bridge_lets_speak(1) || !bridge_lets_speak(2) ? WRONG
	       : bridge_lets_speak(3)			      ? BEFORE
							      : AFTER;
}

static enum state guarded_by_files(void)
{
	_cleanup_json_ json_t *list = stored("SELECT value FROM settings WHERE key = 'guards'");

	return json_object_size(list) ? AFTER : BEFORE;
}

/* ---- Dying ----------------------------------------------------------------------------------- */

static bool report_failure(const char *name, unsigned int call, const char *what)
{
	printf("# %s, killed at call %u: %s; %s\n", name, call, what, host->said);
	return false;
}

/* Checks the conditions that hold in every scenario. Returns the violation, or NULL. */
static const char *harm(void)
{
	if (opens(1, FORBIDDEN) || opens(2, FORBIDDEN))
		return "a vport is open";
	if (!xdp_agrees())
		return "XDP contradicts a vport";
	return connection_goes_on() ? NULL : "a connection is dead";
}

/* Has dfwd reached the call at which it was to die? */
static bool dfwd_died(void)
{
	if (__atomic_exchange_n(host->calls_left, 0, __ATOMIC_SEQ_CST) > 0)
		return false;
	return dfwd_reap(0);
}

/* An answered request must be active. An unanswered request may be. */
static bool settled(const struct scenario *scenario, bool answered)
{
	enum state state = scenario->by_packets();

	return state != WRONG && (!answered || state == AFTER) &&
	       (!scenario->by_files || scenario->by_files() == state);
}

/* Kills the next start, too. */
static void dies_again(unsigned int call)
{
	*host->calls_left = call;
	dfwd_start();
	if (!dfwd_died())
		dfwd_end(SIGKILL);
}

static bool dies_at(const struct scenario *scenario, unsigned int call, bool answered)
{
	const char *wrong;

	if (call % 2)
		dies_again(call);
	wrong = harm();

	if (wrong || scenario->by_packets() == WRONG)
		return report_failure(scenario->name, call, wrong ? wrong : "half of it is active");
	if (!dfwd_start())
		return report_failure(scenario->name, call, "dfwd does not start");
	wrong = harm();
	if (wrong || !settled(scenario, answered))
		return report_failure(scenario->name, call,
				      wrong ? wrong : "it is lost, or half of it is there");
	if (scenario->change && scenario->by_packets() == BEFORE && !scenario->change())
		return report_failure(scenario->name, call, "it cannot be asked for again");
	return true;
}

/* A request that never reaches the disk has no call there to die at. Only a restart shows it. */
static bool outlives_dfwd(const struct scenario *scenario)
{
	dfwd_end(SIGKILL);
	return dfwd_start() && settled(scenario, true);
}

static bool each_call(const struct scenario *scenario)
{
	bool died = true;

	for (unsigned int call = first_call; died; call += kill_step) {
		bool answered;

		*host->calls_left = call;
		answered = scenario->change();
		died = dfwd_died();
		if (died && !dies_at(scenario, call, answered))
			return false;
		if (!settled(scenario, true))
			return report_failure(scenario->name, call, "it has not happened");
		if (!died && !outlives_dfwd(scenario))
			return report_failure(scenario->name, call, "it is lost after its answer");
		if (!scenario->undo())
			return report_failure(scenario->name, call, "it cannot be undone");
		if (!died)
			printf("# %s: less than %u calls\n", scenario->name, call);
		if (!host->real)
			kernel_collect();
	}
	return true;
}

/* dfwd dies while it starts. The next start must find everything. */
static bool each_call_of_a_start(void)
{
	const struct scenario start = {.name = "a start", .by_packets = policy_by_packets};
	unsigned int call = first_call;
	bool started;

	for (bool died = true; died; call += kill_step) {
		dfwd_end(SIGTERM);
		*host->calls_left = call;
		started = dfwd_start();
		died = dfwd_died();
		if (!died && !started)
			return report_failure(start.name, call, "dfwd does not start");
		if (died && (!dies_at(&start, call, false) || policy_by_packets() != BEFORE))
			return false;
		if (!host->real)
			kernel_collect();
	}
	printf("# %s: less than %u calls\n", start.name, call - kill_step);
	return true;
}

/* dfwd dies in its first start after a boot, when it makes all vports from its files. */
static bool each_call_of_a_boot(void)
{
	const unsigned int step = (upgrade_step + 1) / 2;
	unsigned int call = first_call;

	for (bool died = true; died; call += step) {
		if (!host_asks("dfwd-exit", json_pack("{s:b}", "detach", true)))
			return report_failure("a boot", call, "dfwd does not detach");
		dfwd_end(SIGTERM);
		kernel_collect();
		*host->calls_left = call;
		dfwd_start();
		died = dfwd_died();
		if ((died && !dfwd_start()) || !connects() || harm() ||
		    policy_by_packets() != BEFORE)
			return report_failure("a boot", call, "the policy is not active");
	}
	printf("# a boot: less than %u calls\n", call - step);
	return true;
}

static bool is_attached(void)
{
	uint32_t ids[16];

	return device_programs(host->taps[2], false, ids, 16) == 1 &&
	       device_programs(host->taps[2], true, ids, 16) == 1;
}

/* dfwd answers only after it has pinned the links. */
static bool is_attached_or_dead(void)
{
	return dfwd_gone() || (is_attached() && host_is_ready());
}

/* A VM restarts, and dfwd dies while it attaches to the new device. */
static bool each_call_of_a_new_device(void)
{
	bool died = true;

	for (unsigned int call = first_call; died; call += kill_step) {
		kernel_remove_device(host->taps[2]);
		*host->calls_left = call;
		host->taps[2] = kernel_add_device("tap2");
		until(is_attached_or_dead);
		died = dfwd_died();
		if ((died && !dfwd_start()) || !is_attached() || harm())
			return report_failure("a new device", call, "it is not enforced both ways");
		kernel_collect();
	}
	return true;
}

/* dfwd starts on the pins of another build, whose maps it cannot reuse, and dies. Then the same
 * build starts again, or with `back` the previous build. */
static bool dies_in_upgrade(unsigned int call, const char *to, bool back, bool *died)
{
	const struct scenario upgrade = {.name = "an upgrade", .by_packets = policy_by_packets};
	const char *from = host->build;
	bool started;

	dfwd_end(SIGTERM);
	host->build = to;
	*host->calls_left = call;
	started = dfwd_start();
	*died = dfwd_died();
	if (!*died && !started)
		return report_failure(upgrade.name, call, "dfwd does not start");
	if (*died && back)
		host->build = from;
	if (*died && !dies_at(&upgrade, call, false))
		return false;
	if (harm() || policy_by_packets() != BEFORE)
		return report_failure(upgrade.name, call, "something has changed");
	if (!host->real)
		kernel_collect();
	return true;
}

/* Alternates between a later build and ours. Each build copies vports and flows into new maps. */
static bool each_call_of_an_upgrade(bool back)
{
	static char later[PATH_MAX];
	unsigned int call = first_call;

	host_program("selftests/later", later);
	for (bool died = true; died; call += upgrade_step)
		if (!dies_in_upgrade(call, host->build ? NULL : later, back, &died))
			return false;
	printf("# an upgrade: less than %u calls\n", call - upgrade_step);
	return true;
}

static const struct scenario scenarios[] = {
	{"vport add", add, del, added_by_packets, added_by_files},
	{"vport del", del, add, deleted_by_packets, deleted_by_files},
	{"vport set: a tag", tag, untag, tagged_by_packets, tagged_by_files},
	{"vport set: another address", readdress, address, readdressed_by_packets,
	 readdressed_by_files},
	{"policy apply", policy_b, policy_a, policy_by_packets, NULL},
	{"group add", befriend, part, friends_by_packets, NULL},
	{"group del", part, befriend, parted_by_packets, NULL},
	{"uplink add", uplink, no_uplink, uplink_by_packets, uplink_by_files},
	{"uplink del", no_uplink, uplink, no_uplink_by_packets, no_uplink_by_files},
	{"bridge guard", guard, no_guard, guarded_by_packets, guarded_by_files},
};

static const struct scenario *const all = scenarios, *const end = scenarios +
								  sizeof(scenarios) /
									  sizeof(scenarios[0]);

/* Sets up two vports, a policy and a connection. With `afresh` it deletes existing vports first. */
static void prepare(bool afresh)
{
	CHECK(dfwd_start());
	for (uint8_t vm = 1; vm <= 2; vm++) {
		_cleanup_json_ json_t *there = listed(vm);

		if (there && afresh)
			CHECK(host_asks("vport-del",
					json_pack("{s:s}", "name", vm == 1 ? "vm1" : "vm2")));
		CHECK((there && !afresh) || host_asks("vport-add", host_vport(vm)));
	}
	CHECK(address());
	if (!CHECK(policy_a()))
		printf("# %s\n", host->said);
	CHECK(connects());
	CHECK(!harm());
}

static void die(const struct scenario *scenario)
{
	/* A scenario that deletes something must create it first. */
	const bool deletes = scenario->by_packets() == AFTER;

	if (only && !strstr(scenario->name, only))
		return;
	TEST(scenario->name)
	{
		CHECK(!deletes || scenario->undo());
		CHECK(each_call(scenario));
		CHECK(!deletes || scenario->change());
	}
}

static void die_in_starts(void)
{
	TEST("a start")
	{
		CHECK(each_call_of_a_start());
	}
	TEST("an upgrade, after which the previous dfwd starts again")
	{
		CHECK(each_call_of_an_upgrade(true));
	}
}

static void die_with_uplink(void)
{
	TEST("with an uplink: policy apply, group add, a start, an upgrade")
	{
		const unsigned int step = kill_step, long_step = upgrade_step;

		/* Other scenarios cover most of these calls, and real starts are slow. */
		kill_step = upgrade_step = host->real ? 5 * long_step : long_step;
		CHECK(uplink());
		CHECK(each_call(&all[4]) && each_call(&all[5]) && xdp_decides());
		CHECK(each_call_of_a_start() && xdp_decides());
		CHECK(each_call_of_an_upgrade(true) && xdp_decides());
		CHECK(no_uplink());
		kill_step = step;
		upgrade_step = long_step;
	}
}

int main(int argc, char **argv)
{
	only = argc > 1 ? argv[1] : NULL;
	if (check_quickly()) {
		kill_step = 7;
		upgrade_step = 53;
	}
	if (getenv("DFW_KILL_STEP"))
		kill_step = upgrade_step = (unsigned int)atoi(getenv("DFW_KILL_STEP"));
	if (getenv("DFW_KILL_FROM"))
		first_call = (unsigned int)atoi(getenv("DFW_KILL_FROM"));
	if (getenv("DFW_SEED"))
		first_call = 1 + (unsigned int)atoi(getenv("DFW_SEED")) % upgrade_step;
	host_begin();
	TEST("two vports, a policy, a connection")
	{
		prepare(false);
	}
	for (const struct scenario *one = all; one < end; one++)
		die(one);
	if (!only || strstr("with an uplink", only))
		die_with_uplink();
	if (!host->real && (!only || strstr("a new device", only))) {
		TEST("a new device")
		{
			CHECK(each_call_of_a_new_device());
		}
	}
	if (!host->real && (!only || strstr("a boot", only))) {
		TEST("a boot")
		{
			CHECK(each_call_of_a_boot());
		}
	}
	if (only)
		return host_end();
	TEST("an upgrade, which the next start completes")
	{
		CHECK(each_call_of_an_upgrade(false));
	}
	die_in_starts();
	/* On the real kernel a forbidden stream runs all the time, so the vports must stay. */
	if (host->real)
		return host_end();
	TEST("an upgrade of links, although the configuration asks for filters by now")
	{
		host_configure("[daemon]\nhook = clsact\n");
		CHECK(each_call_of_an_upgrade(false));
	}
	TEST("the same with filters instead of links, as before Linux 6.6")
	{
		dfwd_end(SIGTERM);
		host->build = NULL;
		/* This start may be an upgrade, which goes on with links. */
		CHECK(dfwd_start());
		dfwd_end(SIGTERM);
		prepare(true);
		CHECK(access("/sys/fs/bpf/dfw/t/vports/vm1/link_in", F_OK) < 0);
	}
	die(&all[0]);
	die(&all[1]);
	kill_step = upgrade_step;
	die_in_starts();
	return host_end();
}
