// SPDX-License-Identifier: GPL-2.0
/* Checks the vport that protects a lone host: its addresses, its commit-confirm, and which changes
 * are refused as a lockout. The host is 10.77.0.100 on m0. */
#include "libdfw/model/vports/vport.h"
#include "common/base/arena.h"
#include "selftests/support/dfwd_ctl.h"

#define text(...) arena_printf(&arena, __VA_ARGS__)

#define OWN	  100
#define CLOSED	  "default in drop\ndefault out allow\n"
#define SSH(from) "ssh: allow in from " from " service ssh\n"
#define MAC	  "--mac 02:00:00:00:00:01"
#define RISK	  "risk of a lockout: "

extern bool world_is_sleepy; /* see selftests/support/world/world.h */

static struct arena arena;
static struct device *nic;

static bool reaches_host(int client, uint16_t port)
{
	const struct side from = host_side(client), to = host_side(OWN);
	const struct tcp_fields syn = new_syn(port);
	struct frame frame = frame_ip(&from, &to, false, IPPROTO_TCP);

	frame_tcp(&frame, &syn);
	frame_done(&frame);
	return device_passes(nic->ifindex, false, &frame);
}

static void wait_seconds(int seconds)
{
	world_is_sleepy = seconds > 5;
	poll(NULL, 0, 1000 * seconds);
	world_is_sleepy = false;
}

static void set_address(struct device *device, int index, const char *address)
{
	strcpy(device->addresses[index], address);
	kernel_announce_device(device);
	wait_seconds(1);
}

static bool has_address(const char *vport, const char *address)
{
	return does(text("-j vport show %s", vport)) && strstr(printed, text("\"%s\"", address));
}

static void test_adding(void)
{
	static const char *const refusals[][2] = {
		{"--type host --dev up0", "up0 is a port of br0"},
		{"--type host --dev m0 " MAC, "takes no --mac"},
		{"--type host --dev m0 --vlan 5", "takes no --mac"},
		{"--type host --dev m0 --share s", "takes no --mac"},
		{"--dev tap3 " MAC " --confirm 5", "only in `vport set --mode enforce`"},
		{"--dev tap3 " MAC " --tag dfw-host=alone", "dfw-host"},
	};

	TEST("a host's vport needs the device that has the addresses, and no setting of a VM")
	{
		for (size_t i = 0; i < ARRAY_SIZE(refusals); i++)
			CHECK(fails(text("vport add hv %s", refusals[i][0]), 2, refusals[i][1]));
	}
	TEST("it falls back to monitor mode unless it is confirmed in time")
	{
		CHECK(enforces(CLOSED SSH("any")));
		CHECK(does("vport add hv --type host --dev m0 --confirm 4"));
		wait_seconds(3);
		CHECK(reaches_host(20, 22) && !reaches_host(20, 23));
		wait_seconds(3);
		CHECK(reaches_host(20, 23) && shows("vport show hv", "monitoring"));
		CHECK(does("vport set hv --mode enforce --confirm 2") && does("vport confirm hv"));
		wait_seconds(4);
		CHECK(!reaches_host(20, 23));
	}
	TEST("status fails while its device has another name, or is a port of a bridge")
	{
		CHECK(does("status"));
		strcpy(nic->name, "m0np0");
		kernel_announce_device(nic);
		CHECK(soon_ends_with("status", 1, "host-open: hv: *m0 does not exist"));
		strcpy(nic->name, "m0");
		nic->bridge = if_nametoindex("br0");
		kernel_announce_device(nic);
		CHECK(soon_ends_with("status", 1, "host-open: hv: *m0 is a port of br0"));
		nic->bridge = 0;
		kernel_announce_device(nic);
		CHECK(soon_shows("status", "hv protects m0"));
	}
	TEST("other changes need no confirmation, but a return from monitor mode does")
	{
		CHECK(does("vport set hv --tag role=host") && does("vport set hv --mode monitor"));
		CHECK(reaches_host(20, 23) && does("vport set hv --mode enforce"));
		CHECK(!reaches_host(20, 23));
		wait_seconds(HOST_CONFIRM_SECONDS + 3);
		CHECK(reaches_host(20, 23) && does("vport set hv --mode enforce --confirm 0"));
		CHECK(fails("quarantine hv --force", 2, "quarantine"));
	}
}

static void test_addresses(void)
{
	TEST("it has the addresses of its device, and keeps a lost one for a minute")
	{
		set_address(nic, 1, "fd77::64");
		CHECK(has_address("hv", "10.77.0.100") && has_address("hv", "fd77::64"));
		CHECK(!has_address("hv", "10.88.0.1") && strstr(printed, "alone"));
		CHECK(does("vport set hv --tag role=other"));
		set_address(nic, 1, "");
		wait_seconds(55);
		CHECK(has_address("hv", "fd77::64"));
		wait_seconds(8);
		CHECK(!has_address("hv", "fd77::64") && has_address("hv", "10.77.0.100"));
		CHECK(!reaches_host(20, 23));
	}
	TEST("a vport on all devices has the other devices' addresses, but no link-local ones")
	{
		set_address(kernel_device("m1"), 1, "fe80::1");
		CHECK(does("vport add rest --type host --dev * --confirm 0"));
		CHECK(has_address("rest", "10.88.0.1") && !has_address("rest", "10.77.0.100"));
		CHECK(!has_address("rest", "fe80::1"));
	}
	TEST("a lost address ends at once when another vport has it")
	{
		set_address(nic, 1, "10.77.0.101");
		set_address(nic, 1, "");
		set_address(kernel_device("m1"), 1, "10.77.0.101");
		wait_seconds(2);
		CHECK(has_address("rest", "10.77.0.101") && !has_address("hv", "10.77.0.101"));
		CHECK(does("vport del rest"));
	}
}

/* A change from one policy to another, and the words of its refusal. NULL: it is accepted. */
static const struct {
	const char *before, *after, *refusal;
} changes[] = {
	{SSH("10.77.0.20"), "",
	 "the default would deny connections from 10.77.0.20 to port 22 of hv. *--confirm 2m"},
	{SSH("10.77.0.20"), "no: drop in service tcp 1-100\n" SSH("any"), "rule default/no would"},
	{SSH("10.77.0.20"), SSH("10.77.0.0/24"), NULL},
	{SSH("10.77.0.20, 10.77.0.21"), SSH("10.77.0.20"), "from 10.77.0.21 to"},
	{SSH("10.77.0.20, fd77::14"), SSH("10.77.0.20"), NULL}, /* the host lacks IPv6 */
	{SSH("10.9.0.0/16"), SSH("10.9.224.0/19"), NULL},
	{SSH("10.9.0.0/16"), SSH("10.8.0.0/16"), "from 10.9.0.0/16 to"},
	{SSH("10.77.0.20-10.77.0.22"), SSH("10.77.0.20/31"), "from 10.77.0.22 to"},
	{SSH("any"), SSH("10.77.0.0/24"), "from 0.0.0.0/0 to"},
	{SSH("any"), SSH("not 10.77.0.0/24"), "from 10.77.0.0/24 to"},
	{SSH("not 10.9.0.0/16"), SSH("10.77.0.0/24"), "from 0.0.0.0/0 to"},
	{SSH("10.9.0.0/16, not 10.9.0.1"), SSH("10.9.0.0/16, not 10.9.0.2"), NULL},
	{"group a { b }\ngroup b { 10.77.0.20 }\n" SSH("a"), "", "from 10.77.0.20 to"},
	{SSH("tag role=jump"), "", "from the vports that `ssh` selects to"},
	{SSH("tag role=jump"), SSH("10.77.0.1"), NULL},
	{SSH("tag role=jump"), SSH("any") "no: drop out applied-to vport vm1\n", "rule default/no"},
	{SSH("tag role=stopped"), "", NULL},
	{SSH("10.77.0.20"), "ssh: allow in service ssh for 1h\n", "at some later time"},
	{SSH("10.77.0.20"), "ssh: allow in service ssh schedule \"mon-sat\"\n", "port 22 of hv"},
	{SSH("10.77.0.20"), "ssh: allow in service ssh stateless\nno: drop out\n", "default/no"},
	{SSH("10.77.0.20"), "ssh: allow in service ssh stateless\n", NULL},
	{SSH("10.77.0.20"), "profile default { monitor on }\n",
	 "port 22 of hv"}, /* it has a mode */
	{"web: allow in service http\n", "", NULL},
	{"ssh: allow in service ssh disabled\n", "", NULL},
	{"ssh: allow in service ssh applied-to vport vm1\n", "", NULL},
	{"no: drop in from 10.77.0.20\n" SSH("10.77.0.20"), "", NULL},
};

static bool forces(const char *policy)
{
	return writes(POLICY_FILE, policy) &&
	       does("policy apply --force=lockout,empty-policy " POLICY_FILE);
}

static bool is_refused(const char *command, const char *words)
{
	return fails(command, 2, text(RISK "*%s", words));
}

static bool refuses_policy(const char *policy, const char *words)
{
	return writes(POLICY_FILE, policy) && is_refused("policy apply " POLICY_FILE, words);
}

static void test_policies(void)
{
	TEST("a policy is refused just if it takes ssh from a source that has it")
	{
		CHECK(adds_vport(1, "--tag role=jump"));
		CHECK(does("vport add off --dev none " MAC " --ip 10.77.0.9 --tag role=stopped"));
		for (size_t i = 0; i < ARRAY_SIZE(changes); i++) {
			const char *after = text(CLOSED "%s", changes[i].after);

			CHECK(forces(text(CLOSED "%s", changes[i].before)));
			if (!CHECK(changes[i].refusal ? refuses_policy(after, changes[i].refusal)
						      : enforces(after)))
				printf("# the change from %s", changes[i].before);
		}
	}
	TEST("a default that allows is a way in, too; a commit-confirm may close it")
	{
		CHECK(forces("default allow\n") && refuses_policy(CLOSED, "the default would"));
		CHECK(reaches_host(20, 22) && does("policy apply --confirm 1h " POLICY_FILE));
		CHECK(!reaches_host(20, 22) && does("policy confirm"));
	}
	TEST("a long list counts as one source, which may shrink but not vanish")
	{
		const char *list = "";

		for (int i = 1; i <= 80; i++)
			list = text("%s10.%d.0.1\n", list, 100 + i);
		CHECK(forces(text(CLOSED "group far {\n%s}\n" SSH("far"), list)));
		CHECK(refuses_policy(CLOSED, "from the addresses of far to"));
		CHECK(enforces(CLOSED SSH("10.128.0.0/9")));
	}
}

static void test_other_changes(void)
{
	TEST("a member with ssh is not removed or denied, unless it keeps another way in")
	{
		CHECK(forces(CLOSED "group admins { }\ngroup bad { }\n"
				    "no: drop in from bad\n" SSH("admins")));
		CHECK(does("group add admins 10.77.0.20 10.77.0.21"));
		CHECK(is_refused("group del admins 10.77.0.21",
				 "from 10.77.0.21 to *give --force"));
		CHECK(is_refused("group add bad 10.77.0.16/28", "rule default/no"));
		CHECK(is_refused("block 10.77.0.20", "rule dfw/blocked-in"));
		CHECK(does("group add bad 10.77.0.30") && does("group add admins 10.77.0.20/31"));
		CHECK(does("group del admins 10.77.0.21") && reaches_host(21, 22));
	}
	TEST("the host's own address is not blocked")
	{
		CHECK(is_refused("block 10.77.0.96/28",
				 "a block of 10.77.0.96/28 would cut off host hv at 10.77.0.100"));
		CHECK(does("block 10.77.0.96/28 --network other") && does("block 10.77.0.96/30"));
	}
	TEST("a management address allows any other change, but is not removed itself")
	{
		CHECK(does("group add dfw-management 10.77.0.40 --for 1h"));
		CHECK(refuses_policy(CLOSED, "at some later time"));
		CHECK(does("group add dfw-management 10.77.0.41") && enforces(CLOSED));
		CHECK(is_refused("group del dfw-management 10.77.0.41", "from 10.77.0.41 to"));
		CHECK(reaches_host(41, 22) && !reaches_host(20, 22));
		CHECK(does("group del dfw-management 10.77.0.40 10.77.0.41 --force"));
	}
	TEST("the only jump host keeps its tag, its address and its vport")
	{
		CHECK(enforces(CLOSED SSH("tag role=jump")) && reaches_host(1, 22));
		CHECK(is_refused("vport set vm1 --tag role=none", "the vports that `ssh` selects"));
		CHECK(is_refused("vport set vm1 --network other", ""));
		CHECK(is_refused("quarantine vm1", "") && is_refused("vport del vm1", ""));
		CHECK(does("vport set vm1 --tag role=jump --tag more=1") && does("vport del off"));
	}
	TEST("a profile does not end the host's monitor mode while nobody could log in")
	{
		CHECK(forces(CLOSED "profile default { monitor on }\n") && does("vport del hv"));
		CHECK(does("vport add hv --type host --dev m0 --confirm 0") &&
		      reaches_host(20, 22));
		CHECK(refuses_policy(CLOSED, "from everywhere to port 22 of hv"));
		CHECK(enforces(CLOSED SSH("10.77.0.20")) && !reaches_host(21, 22));
	}
}

int main(void)
{
	host_begin();
	kernel_add_device_of("m0", "veth", 0);
	kernel_add_device_of("m1", "veth", 0);
	nic = kernel_device("m0");
	strcpy(nic->addresses[0], "10.77.0.100");
	strcpy(kernel_device("m1")->addresses[0], "10.88.0.1");
	if (!dfwd_start())
		host_fail("no dfwd");
	test_adding();
	test_addresses();
	test_policies();
	test_other_changes();
	arena_free(&arena);
	return host_end();
}
