// SPDX-License-Identifier: GPL-2.0
/* `dfw-follow --check`, --setup, --confirm and --undo on a simulated node of Proxmox VE. The test
 * supplies the node's addresses, and plays systemctl and the tools that list rules. */
#define PER_PROCESS thread_local
#include <ifaddrs.h>
#include <netdb.h>

#include "ops/status/followers.h"
#include "common/base/arena.h"
#include "selftests/support/dfwd_ctl.h"
#include "selftests/support/world/world.h"

#define PVE	     "/etc/dfw/pve"
#define SERVICE_FILE "/etc/default/dfw-follow-proxmox"
#define NIC(mac)     "net0: virtio=02:00:00:00:77:0" mac ",bridge=br0"

#define text(...) arena_printf(&arena, __VA_ARGS__)

static struct arena arena;
static const char *listed_rules = "";

static struct {
	bool firewall_runs;   /* the unit pve-firewall */
	bool other_is_masked; /* proxmox-firewall, which is enabled but stopped */
	bool follower_enabled;
	const char *failing_verb;
} systemd;

static bool systemctl(const char *verb, const char *unit)
{
	if (streq(verb, systemd.failing_verb))
		return false;
	if (streq(verb, "is-active"))
		return streq(unit, "pve-firewall") && systemd.firewall_runs;
	if (streq(unit, "proxmox-firewall") && CHECK(!streq(verb, "start"))) {
		if (streq(verb, "mask") || streq(verb, "unmask"))
			systemd.other_is_masked = streq(verb, "mask");
		return !streq(verb, "is-enabled") || !systemd.other_is_masked;
	}
	if (streq(verb, "is-enabled"))
		return false;
	if (streq(verb, "start") && CHECK_TEXT(unit, "pve-firewall"))
		systemd.firewall_runs = true;
	if (streq(verb, "mask") && CHECK_TEXT(unit, "pve-firewall"))
		systemd.firewall_runs = false;
	if (streq(unit, "dfw-follow@proxmox"))
		systemd.follower_enabled = streq(verb, "enable");
	return true;
}

REPLACE(posix_spawnp, int, pid_t *pid, const char *file, void *actions, void *options,
	char *const *words, char *const *environment)
{
	if (streq(file, "systemctl"))
		file = systemctl(words[1], words[3]) ? "true" : "false";
	return REAL(posix_spawnp)(pid, file, actions, options, words, environment);
}

REPLACE(popen, FILE *, const char *command UNUSED, const char *mode)
{
	return REAL(popen)(text("echo '%s'", listed_rules), mode);
}

static struct sockaddr *socket_address(const char *address)
{
	struct addrinfo *found = NULL;
	void *copy;

	CHECK(getaddrinfo(address, NULL, &(struct addrinfo){.ai_flags = AI_NUMERICHOST}, &found) ==
	      0);
	copy = memcpy(arena_new(&arena, struct sockaddr_in6, 1), found->ai_addr, found->ai_addrlen);
	freeaddrinfo(found);
	return copy;
}

REPLACE(getifaddrs, int, struct ifaddrs **all)
{
	static const char *const addresses[][2] = {
		{"fe80::10", "ffff::"},
		{"2001:db8:1::10", "ffff:ffff:ffff::"},
		{"203.0.113.10", "255.255.255.128"},
		{"192.0.2.10", "255.255.255.0"},
	};

	*all = NULL;
	for (size_t i = 0; i < ARRAY_SIZE(addresses); i++) {
		struct ifaddrs *entry = arena_new(&arena, struct ifaddrs, 1);

		*entry = (struct ifaddrs){.ifa_next = *all,
					  .ifa_name = text("br0"),
					  .ifa_addr = socket_address(addresses[i][0]),
					  .ifa_netmask = socket_address(addresses[i][1])};
		*all = entry;
	}
	return 0;
}

REPLACE(freeifaddrs, void, struct ifaddrs *all UNUSED)
{
}

static bool ends(pid_t follower, const char *output, int wanted_status, const char *wanted)
{
	int status = -1;

	waitpid(follower, &status, 0);
	read_printed(output);
	return or_show(status == W_EXITCODE(wanted_status, 0) && has_words(printed, wanted),
		       wanted);
}

/* Runs dfw-follow to its end, and compares its exit status and its output. */
static bool follow(const char *words, int status, const char *wanted)
{
	return ends(spawn_words("dfw-follow", text("proxmox %s", words), PRINTED_FILE),
		    PRINTED_FILE, status, wanted);
}

static void put_guest(const char *node, int id, const char *configuration)
{
	const char *folder = text(PVE "/nodes/%s/qemu-server", node);

	CHECK(directory_make(folder, 0700) == 0);
	CHECK(writes(text("%s/%d.conf", folder, id), text("%s\n", configuration)));
	CHECK(writes(text(PVE "/firewall/%d.fw", id),
		     "[OPTIONS]\nenable: 1\n[RULES]\nIN ACCEPT -p tcp -dport 7000\n"));
}

/* Guest 101 runs, and the other guests of this node are stopped. */
static void make_node(void)
{
	CHECK(directory_make(PVE "/firewall", 0700) == 0);
	CHECK(writes(PVE "/firewall/cluster.fw",
		     "[OPTIONS]\nenable: 1\n[ALIASES]\nlocal_network 192.0.2.0/24\n"));
	put_guest("here", 101, "name: ant\n" NIC("1") ",firewall=1");
	put_guest("here", 102, "name: bee\n" NIC("2"));
	put_guest("other", 109, NIC("9"));
	host->taps[1] = kernel_add_device("tap101i0");
	CHECK(writes(SERVICE_FILE, text("# a remark\nINSTANCE\n INSTANCE='t'\n"
					"SETTINGS=\"folder=%s" PVE "  node=here rules=guests\"\n",
					host->folder)));
}

static void test_usage(void)
{
	TEST("options that contradict each other, and wrong times and settings, are refused")
	{
		static const char *const wrong[] = {"--once --print",
						    "--odd",
						    "--undo --confirm",
						    "--confirm 5s",
						    "--confined --once",
						    "--confined --guest 1",
						    "--confined --take-ownership"};
		static const char *const times[] = {"=soon", " 1500ms", " 2d"};
		static const char *const settings[] = {"addresses=some", "max-nics=0", "max-nics=x",
						       "max-pool-guests=0", "max-pool-guests=x"};

		for (size_t i = 0; i < ARRAY_SIZE(wrong); i++)
			CHECK(follow(wrong[i], 2, "usage"));
		for (size_t i = 0; i < ARRAY_SIZE(times); i++)
			CHECK(follow(text("--setup --confirm%s", times[i]), 2, "from 1s to 1d"));
		for (size_t i = 0; i < ARRAY_SIZE(settings); i++)
			CHECK(follow(text("--once %s", settings[i]), 1, ": give"));
		CHECK(follow("--setup folder=/nowhere", 1, "/nowhere"));
		CHECK(follow("--check folder=/nowhere", 1, "/nowhere"));
		CHECK(writes(SERVICE_FILE, "INSTANCE=t\nSETTINGS=colour=red\n"));
		CHECK(follow("--once", 2, SERVICE_FILE "*colour"));
	}
}

static void test_check(void)
{
	TEST("--check tells what becomes of each device, and changes nothing")
	{
		kernel_add_device("tap555i0");
		kernel_add_device_of("veth556i0", "veth", 0);
		kernel_add_device_of("fwbr101i0", "bridge", 0);
		kernel_add_device_of("ovs0", "openvswitch", 0);
		CHECK(follow("--check", 0, "br0 the node stays unfiltered*up0 a port of a bridge"));
		CHECK(has_words(printed, "tap555i0 would be blocked*veth556i0 the node*ovs0 Open"));
		CHECK(has_words(printed,
				"(ant) would be filtered*(bee) stays unfiltered*none found"));
		CHECK(!strstr(printed, "fwbr") && !strstr(printed, "tap109"));
		CHECK(follow("--check rules=all", 0, "br0 the node's rules would hold"));
		CHECK(shows("-j vport list", "[]"));
	}
	TEST("--check names a copied MAC, a faulty NIC, and a rule that does not translate")
	{
		put_guest("here", 103, NIC("1") ",firewall=1");
		put_guest("here", 104, "net0: virtio=odd,bridge=br0");
		CHECK(writes(PVE "/firewall/103.fw", "[OPTIONS]\nenable: 1\n[RULES]\nIN ODD\n"));
		CHECK(follow("--check", 0, "tap103i0*has the MAC of 101*not translate*103.fw:4"));
		CHECK(strstr(printed, "104"));
		put_guest("here", 103, "");
		put_guest("here", 104, "");
	}
	TEST("--check tells forwards to the node from forwards to guests")
	{
		static const char *const cases[][2] = {
			{"-j REDIRECT --to-ports 8006", "differs"},
			{"tcp dport 443 redirect to :8006", "differs"},
			{"-j DNAT --to-destination :8006", "differs"},
			{"dnat to 192.0.2.10:8006", "differs"},
			{"dnat to 127.0.0.1:8006", "differs"},
			{"dnat ip to 198.51.100.1:80", "judge the translated packets"},
			{"dnat ip6 to [2001:db8::1]:80", "judge the translated packets"},
			{"-j MASQUERADE", "judge its packets before"},
			{"-j SNAT --to 192.0.2.1", "judge its packets before"},
			{"oif up0 masquerade", "judge its packets before"},
			{"oif up0 snat to 192.0.2.1", "judge its packets before"},
		};

		for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
			listed_rules = cases[i][0];
			CHECK(follow("--check rules=all", 0, cases[i][1]));
		}
		listed_rules = cases[0][0];
		CHECK(follow("--check", 0, "8006 stays as it is"));
	}
}

static void test_node(void)
{
	TEST("the management network is that of the node's address in the cluster, or of its "
	     "successor")
	{
		static const char *const cases[][2] = {{"203.0.113.10", "203.0.113.0/25"},
						       {"203.0.113.99", "203.0.113.0/25"},
						       {"2001:db8:1::99", "2001:db8:1::/48"}};

		CHECK(writes(PVE "/firewall/cluster.fw", "[OPTIONS]\nenable: 1\n"));
		for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
			CHECK(writes(
				PVE "/.members",
				text("{\"nodelist\": {\"here\": {\"ip\": \"%s\"}}}", cases[i][0])));
			CHECK(follow("--print rules=all", 0, cases[i][1]));
			CHECK(!strstr(printed, "192.0.2.0/24"));
		}
		CHECK(unlink(PVE "/.members") == 0 &&
		      follow("--print rules=all", 0, "only the set `management` may log in"));
		CHECK(!strstr(printed, "192.0.2.0/24"));
	}
	TEST("a device that the node's rules name gets a vport, unless it is a port or a guest's")
	{
		CHECK(writes(PVE "/nodes/here/host.fw",
			     "[RULES]\nIN ACCEPT -i up0\nIN ACCEPT -i br0\nIN ACCEPT -i later0\n"
			     "IN ACCEPT -i tap555i0\nIN ACCEPT -i veth556i0\n"));
		CHECK(follow("--print rules=all", 0, "\"dev\": \"later0\""));
		CHECK(!strstr(printed, "\"dev\": \"up0") && !strstr(printed, "\"dev\": \"tap555") &&
		      !strstr(printed, "\"dev\": \"veth556"));
		CHECK(unlink(PVE "/nodes/here/host.fw") == 0);
	}
	TEST("the daemon logs each warning once")
	{
		const pid_t daemon = spawn_words("dfw-follow", "proxmox", "/etc/dfw/daemon.log");
		const char *rules = "[OPTIONS]\nenable: 1\n[RULES]\n";

		for (int i = 0; i < 3; i++) {
			rules = text("%sIN ODD%d\n", rules, i);
			CHECK(writes(PVE "/firewall/101.fw", rules));
			poll(NULL, 0, 12000);
		}
		kill(daemon, SIGTERM);
		CHECK(ends(daemon, "/etc/dfw/daemon.log", 0, "101.fw:4*101.fw:6"));
		CHECK(!has_words(printed, "101.fw:4*101.fw:4") && follow("--leave", 0, ""));
		put_guest("here", 101, "name: ant\n" NIC("1") ",firewall=1");
	}
}

static void test_confirmation(void)
{
	TEST("a setup that nobody confirms is undone at its deadline, and its daemon ends")
	{
		const time_t begin = time(NULL);
		pid_t daemon;

		CHECK(follow("--confirm", 1, "no setup") && follow("--await-confirmation", 0, ""));
		CHECK(follow("--setup --confirm 5s", 0, "Keep dfw-follow running*is undone in"));
		CHECK(opens(1, 7000) && !opens(1, 7001));
		daemon = spawn_words("dfw-follow", "proxmox", "/etc/dfw/daemon.log");
		CHECK(follow("--await-confirmation", 0, "no longer follows"));
		CHECK(time(NULL) >= begin + 5 && opens(1, 7001) && shows("-j vport list", "[]"));
		CHECK(ends(daemon, "/etc/dfw/daemon.log", 0, "has been undone"));
		CHECK(follow("--confirm", 1, "has been undone"));
	}
	TEST("a confirmed setup stays, and its repetition needs no confirmation")
	{
		CHECK(follow("--setup", 0, "is undone in") && follow("--setup", 0, "is undone in"));
		CHECK(follow("--confirm -v", 0, "confirmed") &&
		      follow("--await-confirmation", 0, ""));
		CHECK(follow("--setup", 0, "dfw follows") && !strstr(printed, "undone"));
		CHECK(!opens(1, 7001) && follow("--undo", 0, "") && opens(1, 7001));
	}
	TEST("nor does the setup of a follower that is in use")
	{
		CHECK(follow("--once", 0, "") && follow("--setup", 0, "dfw follows"));
		CHECK(!strstr(printed, "undone"));
		CHECK(follow("--undo", 0, "") && shows("-j vport list", "[]"));
	}
	TEST("the undo at the deadline waits for a dfwd that is away")
	{
		pid_t timer;

		CHECK(follow("--setup --confirm=1s", 0, ""));
		dfwd_end(SIGTERM);
		timer = spawn_words("dfw-follow", "proxmox --await-confirmation", "/etc/dfw/timer");
		poll(NULL, 0, 3000);
		CHECK(dfwd_start() && !opens(1, 7001));
		CHECK(ends(timer, "/etc/dfw/timer", 0, "cannot undo*no longer follows"));
		CHECK(opens(1, 7001));
	}
}

static void test_undo(void)
{
	TEST("--undo restores the operator's vports, and keeps only the operator's quarantine")
	{
		CHECK(does("vport add one --dev tap101i0 --mac 02:00:00:00:77:01 --tag a=1"));
		CHECK(does("vport add two --dev tap102i0 --mac 02:00:00:00:77:02 --tag a=2"));
		CHECK(does("vport add own --dev tap3 --mac 02:00:00:00:77:03"));
		CHECK(follow("--setup --take-ownership", 0, "") && does("quarantine bee"));
		put_guest("here", 101, NIC("1") ",firewall=1,trunks=5000");
		CHECK(follow("--once", 0, "") && shows("vport show one", "dfw-quarantine"));
		CHECK(follow("--undo", 0, "") && does("vport del own"));
		CHECK(shows("-j vport show one", "{'tags':{'a':'1'}}") && !strstr(printed, "dfw-"));
		CHECK(shows("-j vport show bee", "{'tags':{'a':'2','dfw-quarantine':'yes'}}"));
		CHECK(does("vport del one") && does("unquarantine bee") && does("vport del bee"));
		put_guest("here", 101, NIC("1") ",firewall=1");
	}
	TEST("--undo restores the settings of a vport that runs under its guest's name")
	{
		kernel_remove_device(host->taps[1]);
		poll(NULL, 0, 2000);
		CHECK(does("vport add one --dev tap101i0 --mac 02:00:00:00:77:01 --tag a=1"));
		CHECK(follow("--setup --take-ownership", 0, ""));
		host->taps[1] = kernel_add_device("tap101i0");
		CHECK(soon_shows("-j vport show 101", "{'attached': true}") &&
		      follow("--undo", 0, ""));
		CHECK(shows("-j vport show 101", "{'tags':{'a':'1'}}") && !strstr(printed, "dfw-"));
		CHECK(does("vport del 101"));
	}
	TEST("with systemd, dfw leaves only after the platform's firewall has started again")
	{
		static const char *const verbs[] = {"unmask", "start", "disable"};

		CHECK(directory_make("/run/systemd/system", 0700) == 0);
		systemd.firewall_runs = true;
		systemd.failing_verb = "enable";
		CHECK(follow("--setup", 1, "systemctl enable"));
		CHECK(!strstr(printed, "dfw follows") && follow("--confirm", 1, "has failed"));
		systemd.failing_verb = NULL;
		CHECK(follow("--setup", 0, "") && systemd.follower_enabled);
		systemd.firewall_runs = false;
		for (size_t i = 0; i < ARRAY_SIZE(verbs); i++) {
			systemd.failing_verb = verbs[i];
			CHECK(follow("--undo", 1, verbs[i]) && !opens(1, 7001));
		}
		systemd.failing_verb = NULL;
		CHECK(follow("--undo", 0, "") && opens(1, 7001));
		CHECK(systemd.firewall_runs && !systemd.follower_enabled);
	}
	TEST("the platform's firewall is masked only if dfw does all of its work")
	{
		const char *service =
			text("INSTANCE=t\nSETTINGS=folder=%s" PVE " node=here", host->folder);

		listed_rules = "table inet proxmox-firewall";
		CHECK(follow("--setup", 0, "stays as it is") && systemd.firewall_runs);
		CHECK(writes(SERVICE_FILE, service) && does("vport set 101 --mode monitor"));
		CHECK(follow("--setup", 1, "101.net0*monitor mode") && systemd.firewall_runs);
		CHECK(follow("--confirm", 1, "has failed") && does("vport set 101 --mode enforce"));
		CHECK(!systemd.other_is_masked);
		CHECK(follow("--setup", 0, "has masked") && !systemd.firewall_runs);
		CHECK(systemd.other_is_masked);
	}
	TEST("--check and --setup ask for the inspector if a guest has an IPS")
	{
		put_guest("other", 109, NIC("9") ",firewall=1");
		CHECK(follow("--check", 0, "") && !strstr(printed, "inspector"));
		CHECK(writes(PVE "/firewall/109.fw", "[OPTIONS]\nenable: 1\nips: 1\n"));
		CHECK(follow("--check inspector=snort", 0, "guest 109*the inspector snort*ids.md"));
		CHECK(follow("--check inspector=a/b", 1, "inspector: give a name"));
		CHECK(follow("--setup", 0, "has masked*guest 109*the inspector ips"));
		CHECK(follow("--print", 0, "109.net0.out*inspect*ips*open"));
		CHECK(shows(text("import proxmox --inspector snort %s" PVE, host->folder),
			    "vport 109 {*allow out inspect snort fail open"));
		put_guest("other", 109, NIC("9"));
		CHECK(unlink(PVE "/firewall/109.fw") == 0);
		CHECK(follow("--setup", 0, "has masked") && !strstr(printed, "inspector"));
	}
	TEST("--undo refuses until the kernel shows that the platform's firewall filters each "
	     "guest")
	{
		static const char *const cases[][2] = {
			{"", "dfw stays*no rules"},
			{"table inet proxmox-firewall", "dfw stays*these guests: 101"},
			{"--physdev-in fwln+", "dfw stays*firewall bridge*: 101"},
		};

		for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
			listed_rules = cases[i][0];
			CHECK(follow("--undo", 1, cases[i][1]) && !opens(1, 7001));
		}
		listed_rules = "table bridge proxmox-firewall-guests { \"tap101i0\" }";
		CHECK(follow("--undo", 0, "") && opens(1, 7001));
	}
	TEST("--leave starts the platform's firewall, too")
	{
		CHECK(follow("--setup", 0, "has masked") && follow("--leave", 0, ""));
		CHECK(systemd.firewall_runs && follow("--undo", 0, ""));
		CHECK(!systemd.other_is_masked);
	}
	TEST("the service is not enabled for other settings than its own")
	{
		CHECK(follow("--setup rules=none", 0, "Keep") && !systemd.follower_enabled);
		CHECK(follow("--undo", 0, "") && follow("--undo", 0, ""));
	}
	TEST("no setup begins whose way back cannot be saved")
	{
		world->disk_stuck = true;
		CHECK(follow("--setup", 1, "proxmox") && opens(1, 7001));
		world->disk_stuck = false;
		dfwd_end(SIGTERM);
		CHECK(follow("--setup", 1, "dfwd") && follow("--leave", 1, "dfwd"));
		CHECK(dfwd_start() && opens(1, 7001));
	}
	TEST("a damaged record of the setup is named")
	{
		static const char *const tasks[] = {"--setup", "--confirm", "--undo",
						    "--await-confirmation"};

		for (size_t i = 0; i < ARRAY_SIZE(tasks); i++) {
			CHECK(writes(text("/var/lib/dfw/t/" FOLLOWER_SETUP_FILE, "proxmox"),
				     i % 2 ? "{" : "[]"));
			CHECK(follow(tasks[i], 1, "is damaged"));
		}
	}
}

int main(void)
{
	world_is_sleepy = true;
	host_begin();
	if (!dfwd_start() || !enforces("default in drop\n"))
		host_fail("no dfwd");
	test_usage();
	make_node();
	test_check();
	test_node();
	test_confirmation();
	test_undo();
	return host_end();
}
