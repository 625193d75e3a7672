// SPDX-License-Identifier: GPL-2.0
/*
 * Networks and monitor mode in a cluster.
 *
 *     acme:  vm1 on h0, with a connection     web, 10.77.0.9, on h1
 *     beta:  vm2 on h0                        desk, 10.77.0.9, on h2
 */
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"

#define PEER 9
#define BASE           \
	POLICY("7001") \
	"profile bare { guard-mac off; guard-address off }\n"
#define RULES	  BASE "www: allow in from tag app=web service tcp 80\n"
#define NEXT	  BASE "www: allow in from tag app=desk service tcp 80\n"
#define NEXT_FILE "/etc/dfw/next.dfw"

static struct conversation www = {.vm = 1, .peer = PEER, .vm_port = 80};

/* Adds a running VM with the peer's address. */
static bool adds_peer(int number, const char *name, const char *network)
{
	_cleanup_free_ char *command =
		host_text("vport add %1$s --dev tap3 --mac 02:00:00:00:79:0%2$d --ip 10.77.0.9 "
			  "--tag app=%1$s --network %3$s",
			  name, number, network);

	on(number);
	return does(command);
}

/* Whether the peer is a web server to vm1, and none to vm2. */
static bool tenants_are_apart(void)
{
	on(home);
	if (!soon_reaches(PEER, 1, 80, true))
		return false;
	on(0);
	return !reaches(PEER, 2, 80) && reaches(PEER, 2, 7000);
}

/* Sends a datagram between the VM 10.77.0.5 behind tap3 and its peer, on a VLAN. */
static bool gate_passes(struct conversation *c, bool to_vm, uint16_t vlan, const uint8_t *data,
			size_t bytes)
{
	struct frame f = conversation_frame(c, to_vm, IPPROTO_UDP);

	if (to_vm)
		frame_udp(&f, c->peer_port, c->vm_port, bytes);
	else
		frame_udp(&f, c->vm_port, c->peer_port, bytes);
	memcpy(f.bytes + f.len - bytes, data, bytes);
	frame_done(&f);
	frame_tag(&f, 0x8100, vlan);
	return device_passes(host->taps[3], to_vm, &f);
}

/* The VM looks up example.org, and gets 10.77.0.80. */
static bool gate_resolves(uint16_t vlan)
{
	uint8_t message[] = "\x12\x34\x01\0\0\x01\0\0\0\0\0\0\007example\003org\0\0\x01\0\x01"
			    "\xc0\x0c\0\x01\0\x01\0\0\0\x3c\0\x04\x0a\x4d\0\x50";
	struct conversation c = {.vm = 5, .peer = 53, .peer_port = 53};
	const size_t answer_bytes = sizeof(message) - 1;

	if (!gate_passes(&c, false, vlan, message, answer_bytes - 16))
		return false;
	message[2] |= 0x80;
	message[7] = 1;
	return gate_passes(&c, true, vlan, message, answer_bytes);
}

static bool gate_reaches_named(uint16_t vlan)
{
	struct conversation c = {.vm = 5, .peer = 80, .peer_port = 7};

	return gate_passes(&c, false, vlan, (const uint8_t *)"x", 1);
}

static void test_tools(void)
{
	TEST("an address has the rights of its own network's vport")
	{
		on(0);
		CHECK(writes(POLICY_FILE, RULES) && does("policy apply --wait 30 " POLICY_FILE));
		CHECK(does("vport set vm1 --network acme") && adds_vport(2, "--network beta"));
		CHECK(adds_peer(1, "web", "acme") && adds_peer(2, "desk", "beta"));
		CHECK(tenants_are_apart() && does("flow kill --port 80") && handshake(&www));
	}
	TEST("equal tuples of two address spaces are two connections")
	{
		struct conversation out = {.vm = 1, .peer = 2, .vm_port = 4000, .peer_port = 7000};
		struct conversation in = {.vm = 2, .peer = 1, .vm_port = 7000, .peer_port = 4000};

		CHECK(segment(&out, false, TH_SYN, 0) && segment(&in, true, TH_SYN, 0));
		CHECK(shows("-j flow list --pairs --port 4000",
			    "[{'src_name':'vm1','destination':null},{'"
			    "dst_name':'vm2','source':null}]"));
	}
	TEST("the dry run and a staged policy judge each packet in its network")
	{
		poll(NULL, 0, 2000); /* dfwd hears of desk */
		CHECK(writes(NEXT_FILE, NEXT));
		CHECK(shows("-j policy apply --dry-run " NEXT_FILE,
			    "{'flows':[{'vport':'vm1','dport':80}]}"));
		CHECK(does("policy stage " NEXT_FILE) && !reaches(PEER, 2, 80) && goes_on(&www));
		CHECK(soon_shows("stage report", "vm2 in desk") && strstr(printed, " web "));
		CHECK(does("stage promote") && soon_reaches(PEER, 2, 80, true));
		CHECK(!reaches(PEER, 1, 80) && !goes_on(&www));
		CHECK(does("policy apply --wait 30 " POLICY_FILE) && tenants_are_apart());
	}
	TEST("a vport joins no share group of another tenant")
	{
		CHECK(does("vport set web --share routers"));
		CHECK(soon_shows("-j vport show web", "{'share':'routers'}"));
		poll(NULL, 0, 2000); /* dfwd hears of it */
		CHECK(fails("vport set vm2 --share routers", 2, "another address space"));
		CHECK(does("vport set vm1 --share routers"));
		CHECK(fails("vport set vm1 --network beta", 2, "another address space"));
		CHECK(does("vport set vm1 --network acme/back") &&
		      does("vport set vm1 --network acme"));
		CHECK(does("vport set vm1 --share=") && does("vport set web --share="));
	}
	TEST("status names a prefix that denials by group miss")
	{
		on(0);
		CHECK(does("vport add gate --dev tap3 --mac 02:00:00:00:77:05 --ip 10.77.0.0/24 "
			   "--vlan 10,20 --network acme"));
		CHECK(shows("-j status", "{'rule_gaps':[]}"));
		CHECK(does("vport set gate --profile bare"));
		CHECK(fails("status", 1, "rule-gap*gate*overlaps its prefix 10.77.0.0/24"));
		CHECK(does("vport set gate --ip 10.78.0.0/24 --network acme --network 20=beta"));
		CHECK(shows("-j status", "{'rule_gaps':[]}"));
	}
	TEST("a DNS answer opens its address only on the VLANs of its address space")
	{
		CHECK(does("rule add dns: allow out to 10.77.0.53 service udp 53 --wait 30"));
		CHECK(does("rule add named: allow out to fqdn example.org service udp 7 "
			   "private-addresses --wait 30"));
		CHECK(does("rule add unnamed: drop out service udp 7 --wait 30"));
		CHECK(does("vport set gate --ip 10.77.0.5 --vlan 10,20,30 --network acme "
			   "--network 20=beta --network 30=beta/back"));
		CHECK(soon_shows("vport show gate", "enforcing"));
		CHECK(!gate_reaches_named(20) && gate_resolves(30));
		CHECK(gate_reaches_named(20) && gate_reaches_named(30) && !gate_reaches_named(10));
		CHECK(gate_resolves(10) && gate_reaches_named(10));
		CHECK(does("vport del gate") &&
		      does("policy apply --wait 30 " ANYWAY " " POLICY_FILE));
	}
	TEST("lint takes the same address in two networks for two")
	{
		CHECK(writes(NEXT_FILE, RULES "no: reject in from tag app=desk service tcp 80\n"));
		dfwctl("policy lint " NEXT_FILE);
		CHECK(or_show(!strstr(printed, "default/no"), "lint"));
		CHECK(writes(NEXT_FILE, RULES "no: reject in from 10.77.0.9 service tcp 80 "
					      "applied-to network acme\n"));
		dfwctl("policy lint " NEXT_FILE);
		CHECK(or_show(strstr(printed, "default/no"), "lint"));
	}
}

static void test_hosts(void)
{
	TEST("a pattern gives its network to a vport")
	{
		on(0);
		host_configure("[vports \"tap3\"]\nprofile = bare\nnetwork = acme\n");
		CHECK(dfwd_restarts() && soon_reaches(PEER, 3, 80, true));
		on(1);
		CHECK(soon_shows("-j vport show tap3", "{'networks':['acme']}"));
		on(0);
		kernel_remove_device(host->taps[3]);
		CHECK(soon_ends_with("vport show tap3", 2, "no vport"));
		host_configure("[vports \"tap3\"]\nprofile = bare\nnetwork = beta\n");
		CHECK(dfwd_restarts());
		host->taps[3] = kernel_add_device("tap3");
		CHECK(soon_shows("vport show tap3", "enforcing"));
		CHECK(soon_reaches(PEER, 3, 7000, true) && !reaches(PEER, 3, 80));
	}
	TEST("a pattern's vport outlasts its device while it is in quarantine")
	{
		CHECK(does("quarantine tap3"));
		kernel_remove_device(host->taps[3]);
		poll(NULL, 0, 3000);
		host->taps[3] = kernel_add_device("tap3");
		poll(NULL, 0, 3000);
		CHECK(shows("vport show tap3", "quarantined") && !reaches(PEER, 3, 7000));
		CHECK(does("unquarantine tap3") && soon_reaches(PEER, 3, 7000, true));
	}
	TEST("networks hold while the other hosts are away, also after a restart")
	{
		poll(NULL, 0, 2000); /* dfwd saves their vports at its next tick */
		for (int i = 0; i < HOSTS; i++)
			syncd_end(i, SIGKILL);
		CHECK(dfwd_restarts() && does("vport set vm1 --tag any=change"));
		CHECK(tenants_are_apart());
	}
	TEST("a host that was away learns that two vports have changed their networks")
	{
		for (int i = 1; i < HOSTS; i++) {
			on(i);
			syncd_start(i);
		}
		CHECK(soon_shows("vport set desk --network gamma", ""));
		on(1);
		CHECK(soon_shows("vport set web --network beta", ""));
		on(0);
		CHECK(tenants_are_apart());
		syncd_start(0);
		CHECK(until(sees_all) && soon_reaches(PEER, 2, 80, true) && !reaches(PEER, 1, 80));
		CHECK(does("vport set web --network acme") && tenants_are_apart());
	}
	TEST("a VM moves with its network, its monitor mode and its connections")
	{
		struct conversation watched = {.vm = 1, .peer = PEER, .vm_port = 81};

		www = (struct conversation){.vm = 1, .peer = PEER, .vm_port = 80};
		CHECK(handshake(&www) && say(move()) && goes_on(&www) && tenants_are_apart());
		on(home);
		CHECK(does("vport set vm1 --mode monitor") && handshake(&watched));
		/* h2 takes the mode from h1 once it knows that the VM runs there. */
		poll(NULL, 0, 2000);
		CHECK(say(until(ready_to_leave)));
		unplug();
		CHECK(say(until(starts_to_leave)));
		on(++home);
		host->taps[VM] = kernel_add_device("tap1");
		CHECK(say(until(arrives)) && goes_on(&www) && goes_on(&watched));
		CHECK(shows("-j vport show vm1", "{'state':'monitoring','networks':['acme']}"));
		CHECK(does("vport set vm1 --mode enforce") && !goes_on(&watched) && goes_on(&www));
	}
	TEST("a local network is a space of its own on each host")
	{
		on(0);
		CHECK(does("vport set web --network local/nat"));
		CHECK(does("vport set desk --network local/nat"));
		CHECK(soon_shows("vport set vm1 --network local/nat", ""));
		on(1);
		CHECK(does("vport add near --dev tap2 --mac 02:00:00:00:77:02 --ip 10.77.0.2 "
			   "--network local/nat"));
		CHECK(soon_reaches(PEER, 2, 80, true));
		on(2);
		CHECK(soon_reaches(PEER, 1, 80, false) && reaches(PEER, 1, 7000));
		CHECK(shows("-j status --drift", "[{'drifted':[]},{'drifted':[]},{'drifted':[]}]"));
	}
	TEST("a block in a local network holds on each host and says so, unless it names a host")
	{
		on(0);
		CHECK(does("block --network local/nat --host h1 10.77.0.9 --force") &&
		      !strstr(printed, "each host"));
		on(2);
		CHECK(reaches(PEER, 1, 7000));
		on(1);
		CHECK(!reaches(PEER, 2, 80));
		on(0);
		CHECK(shows("block --network local/nat 10.77.0.9 --force", "each host"));
		on(2);
		CHECK(!reaches(PEER, 1, 7000));
	}
}

int main(void)
{
	world_is_sleepy = check_quickly();
	cluster_begin();
	test_tools();
	test_hosts();
	return cluster_end();
}
