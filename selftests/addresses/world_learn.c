// SPDX-License-Identifier: GPL-2.0
/*
 * Checks who gets an address that no operator has given. The VMs and a machine on the wire answer
 * dfwd's ARP and ND queries through the datapath. vm1 and vm2 learn addresses, and vm3 does not.
 * An address is written as its last byte, and is 10.77.0.N or fd77::N.
 */
#include <sqlite3.h>

#include "selftests/support/dfwd_ctl.h"
#include "selftests/support/world/world.h"

#define WIRE  0
#define PROXY 9 /* answers broadcasts on the wire for a station that does not exist */

enum { ARP_REQUEST = 1, ARP_REPLY = 2, SOLICITATION = 135, ADVERTISEMENT = 136 };

static const struct side everyone = {
	{255, 255, 255, 255, 255, 255}, {255, 255, 255, 255}, {0xff, 2, [15] = 1}};

static bool v6;
static uint16_t vlan;	   /* the VLAN of all machines' frames */
static bool has[10][256];  /* by machine and address: it answers for the address */
static int announced[256]; /* by address: dfwd's announcements to the network */
static int asked[256];	   /* by address: dfwd's queries to vm1 */
static struct frame unanswered[256];
static size_t nr_unanswered;

/* ---- The network ----------------------------------------------------------------------------- */

/* Returns the machine's MAC with another address, or with none. */
static struct side using(int machine, int address)
{
	struct side side = address ? dual_side(address) : (struct side){};

	memcpy(side.mac, dual_side(machine).mac, sizeof(side.mac));
	return side;
}

static bool passes(int vm, bool to_vm, struct frame frame)
{
	frame_done(&frame);
	if (vlan)
		frame_tag(&frame, 0x8100, vlan);
	return device_passes(host->taps[vm], to_vm, &frame);
}

/* Builds an ARP reply or a neighbour advertisement. */
static struct frame reply(struct side from, struct side to)
{
	struct frame frame =
		v6 ? frame_ip(&from, &to, true, 58) : frame_ethernet(&from, &to, 0x0806);

	if (!v6) {
		frame_arp(&frame, ARP_REPLY, from.mac, from.ip4, to.mac, to.ip4);
		return frame;
	}
	frame.bytes[frame.l3 + 7] = 255;
	frame_icmp(&frame, ADVERTISEMENT, 0, 0x20000000, 0);
	frame_add(&frame, from.ip6, 16);
	frame_add(&frame, (uint8_t[]){2, 1}, 2);
	frame_add(&frame, from.mac, 6);
	return frame;
}

/* Builds an ARP probe, or the solicitation of duplicate address detection. */
static struct frame probe(int vm, int address)
{
	const struct side from = using(vm, 0), target = dual_side(address);
	const struct side group = {{0x33, 0x33, 0xff, 0, 0, (uint8_t)address},
				   {},
				   {0xff, 2, [11] = 1, 0xff, 0, 0, (uint8_t)address}};
	struct frame frame = frame_ethernet(&from, &everyone, 0x0806);

	frame_arp(&frame, ARP_REQUEST, from.mac, from.ip4, (uint8_t[6]){}, target.ip4);
	if (!v6)
		return frame;
	frame = frame_ip(&from, &group, true, 58);
	frame.bytes[frame.l3 + 7] = 255;
	frame_icmp(&frame, SOLICITATION, 0, 0, 0);
	frame_add(&frame, target.ip6, 16);
	return frame;
}

struct query {
	struct side from;
	const uint8_t *to;
	int address;
	bool announces;
};

static struct query read_query(const struct frame *frame, size_t l3)
{
	const uint8_t *packet = frame->bytes + l3;
	struct query query = {.to = frame->bytes};

	memcpy(query.from.mac, frame->bytes + 6, 6);
	if (v6) {
		memcpy(query.from.ip6, packet[8] ? packet + 8 : everyone.ip6, 16);
		query.address = packet[63];
		query.announces = packet[40] == ADVERTISEMENT;
	} else {
		memcpy(query.from.ip4, packet + 14, 4);
		query.address = packet[27];
		query.announces = memcmp(packet + 14, packet + 24, 4) == 0;
	}
	return query;
}

static void ask_wire(int vm, const struct query *query)
{
	const bool to_all = query->to[0] & 1;

	if (query->announces)
		announced[query->address]++;
	else if (has[WIRE][query->address] && (to_all || query->to[5] == 254))
		passes(vm, true, reply(using(WIRE, query->address), query->from));
	else if (has[PROXY][query->address] && to_all)
		passes(vm, true, reply(using(PROXY, query->address), query->from));
}

/* dfwd asks the network from a VM's MAC, and a VM from the MAC of its tap. */
static void deliver(const struct frame *frame)
{
	const struct strict look =
		strict_look(frame->bytes, frame->len, &(struct strict_options){});
	const struct query query = read_query(frame, look.l3);
	const int sender = query.from.mac[5];

	if (!CHECK(!look.wrong) || look.v6 != v6 || look.vlan != vlan)
		return;
	if (query.from.mac[0] == 2) {
		if (CHECK(device_passes(host->taps[sender], false, frame)))
			ask_wire(sender, &query);
		return;
	}
	if (sender == (int)host->taps[1])
		asked[query.address]++;
	for (int vm = 1; vm <= TAPS; vm++)
		if ((int)host->taps[vm] == sender && has[vm][query.address])
			passes(vm, false, reply(using(vm, query.address), query.from));
}

static void note_frame(const void *bytes, size_t nr)
{
	if (!CHECK(nr_unanswered < ARRAY_SIZE(unanswered)))
		return;
	unanswered[nr_unanswered] = (struct frame){};
	frame_add(&unanswered[nr_unanswered++], bytes, nr);
}

static void live(int ms)
{
	for (; ms > 0; ms -= 50) {
		poll(NULL, 0, 50);
		for (size_t i = 0; i < nr_unanswered; i++)
			deliver(&unanswered[i]);
		nr_unanswered = 0;
	}
}

/* ---- The VMs --------------------------------------------------------------------------------- */

static bool passes_between(int vm, int address, bool to_vm)
{
	const struct side ends[] = {using(vm, address), dual_side(WIRE)};
	const struct tcp_fields syn = new_syn(80);
	struct frame frame = frame_ip(&ends[to_vm], &ends[!to_vm], v6, IPPROTO_TCP);

	frame_tcp(&frame, &syn);
	return passes(vm, to_vm, frame);
}

static bool sends(int vm, int address)
{
	return passes_between(vm, address, false);
}

static bool owns(int vm, int address)
{
	_cleanup_free_ char *command = host_text("-j vport show vm%d", vm);
	_cleanup_free_ char *text = host_text(v6 ? "\"fd77::%x\"" : "\"10.77.0.%d\"", address);

	return does(command) && strstr(printed, text);
}

/* The VM configures an address, and announces it. Returns whether it may then use it. */
static bool takes(int vm, int address)
{
	bool is_owner;

	has[vm][address] = true;
	passes(vm, false, reply(using(vm, address), everyone));
	live(1200); /* dfwd logs only one refusal a second */
	is_owner = owns(vm, address);
	has[vm][address] = is_owner;
	CHECK(!is_owner || sends(vm, address));
	return is_owner;
}

static bool has_logged(const char *words)
{
	read_printed(host->log);
	return has_words(printed, words) && truncate(host->log, 0) == 0;
}

/* Begins with two new vports that have this in their profile. */
static void begin(const char *settings, const char *options)
{
	_cleanup_free_ char *policy =
		host_text("profile learns { learn-addresses on\n%s }\ndefault in drop\n"
			  "default out drop\nweb: allow service tcp 80, udp 80\n",
			  settings);
	_cleanup_free_ char *all_options = host_text("--profile learns %s", options);

	memset(has, 0, sizeof(has));
	memset(announced, 0, sizeof(announced));
	memset(asked, 0, sizeof(asked));
	host_asks("vport-del", json_pack("{s:s}", "name", "vm1"));
	host_asks("vport-del", json_pack("{s:s}", "name", "vm2"));
	CHECK(applies(policy) && adds_vport(1, all_options) && adds_vport(2, all_options));
}

static const char *in_family(const char *name)
{
	static char text[128];

	snprintf(text, sizeof(text), "IPv%d: %s", v6 ? 6 : 4, name);
	return text;
}

static void test_new_addresses(void)
{
	TEST(in_family(
		"an announced address is learned and announced again, if the profile allows"))
	{
		begin("", "");
		CHECK(!passes(1, false, reply(using(1, 100), everyone)));
		CHECK(takes(1, 100) && announced[100] == 1 && has_logged("vm1: learned address"));
		CHECK(passes_between(1, 100, true) && !sends(2, 100) && !takes(3, 101));
	}
	TEST(in_family("an address of a dropped packet is learned only if the VM answers for it"))
	{
		has[1][102] = has[1][103] = true;
		CHECK(!sends(1, 102) && !passes_between(1, 103, true) && !sends(1, 104));
		live(1000);
		CHECK(owns(1, 102) && owns(1, 103) && asked[104] && !owns(1, 104));
	}
	TEST(in_family("a VM gets no address of a machine on the wire, but one of a stale proxy"))
	{
		has[WIRE][105] = has[PROXY][106] = true;
		CHECK(!takes(1, 105) && has_logged("is not learned: 02:00:00:00:77:fe has it"));
		CHECK(!sends(1, 105) && !announced[105] && takes(1, 106));
	}
	TEST(in_family("nor one that another vport was given, although that VM is silent"))
	{
		CHECK(!takes(1, 3) && has_logged("it belongs to vport vm3") && sends(3, 3));
		CHECK(!takes(1, 0xc5) && has_logged("it belongs to vport vm3"));
	}
	TEST(in_family(
		"a VM that has probed an address may use it at once, unless it is another's"))
	{
		static const int addresses[] = {107, 105, 3, 0xc6, 100};

		for (size_t i = 0; i < ARRAY_SIZE(addresses); i++)
			CHECK(passes(2, false, probe(2, addresses[i])));
		passes(2, true, reply(using(WIRE, 105), everyone));
		CHECK(!passes(3, false, probe(3, 108)));
		live(1000);
		CHECK(!owns(2, 107));
		for (size_t i = 0; i < ARRAY_SIZE(addresses); i++)
			CHECK(sends(2, addresses[i]) == (addresses[i] == 107));
		live(500);
		CHECK(owns(2, 107));
	}
	TEST(in_family("a learned address moves only when its VM no longer answers for it"))
	{
		CHECK(!takes(2, 100) && has_logged("it belongs to vport vm1") && sends(1, 100));
		has[1][100] = false;
		CHECK(takes(2, 100) && has_logged("which vport vm1 does not have any more"));
		CHECK(!owns(1, 100) && !sends(1, 100));
	}
	TEST(in_family("a silent VM's address in the host's neighbour table is learned"))
	{
		_cleanup_free_ char *table = host_text("%s/neighbours", host->folder);

		CHECK(writes(table, "10.77.0.120 02:00:00:00:77:01\nfd77::78 02:00:00:00:77:01\n"));
		begin("", "");
		has[1][120] = has[1][121] = true;
		live(2000);
		CHECK(owns(1, 120) && !owns(1, 121) && unlink(table) == 0);
	}
}

static void test_without_guard(void)
{
	TEST(in_family("without guard-address, addresses are learned while everything passes"))
	{
		begin("guard-address off", "");
		has[1][100] = has[1][101] = true;
		CHECK(passes(1, false, reply(using(1, 100), everyone)));
		CHECK(sends(1, 101) && sends(1, 102));
		live(1000);
		CHECK(owns(1, 100) && owns(1, 101) && !owns(1, 102) && !announced[100]);
	}
	TEST(in_family("such a VM may use another machine's address, but does not get it"))
	{
		has[WIRE][105] = true;
		CHECK(!takes(1, 105) && sends(1, 105) && !takes(2, 100) && owns(1, 100));
	}
	TEST(in_family("its rules hold for every address, unless one is configured"))
	{
		CHECK(!passes_between(1, 106, true));
		CHECK(does("vport set vm1 --ip -10.77.0.1 --ip -fd77::1") && owns(1, 100));
		CHECK(passes_between(1, 106, true));
	}
	TEST(in_family("a router is asked for few of its sources"))
	{
		int nr_asked = 0;

		for (int address = 130; address < 160; address++)
			CHECK(sends(1, address));
		live(500);
		for (int address = 130; address < 160; address++)
			nr_asked += asked[address] > 0;
		CHECK(nr_asked > 0 && nr_asked < 5);
	}
	TEST(in_family("a learned address still gets UDP in multicast frames"))
	{
		const struct side from = dual_side(WIRE);
		struct side to = using(1, 100);
		struct frame frame;

		to.mac[0] = 3;
		frame = frame_ip(&from, &to, v6, IPPROTO_UDP);
		frame_udp(&frame, 40000, 80, 8);
		CHECK(owns(1, 100) && passes(1, true, frame));
	}
	TEST(in_family("an address that fails over to another host ends, unless the VM defends it"))
	{
		has[1][101] = false;
		CHECK(passes(1, true, reply(using(WIRE, 100), everyone)));
		CHECK(passes(1, true, reply(using(WIRE, 101), everyone)));
		live(4000);
		CHECK(owns(1, 100) && !owns(1, 101));
	}
	TEST(in_family("addresses that were learned without a guard do not pass a later one"))
	{
		CHECK(takes(2, 110) && does("vport set vm2 --tag a=b") && owns(2, 110));
		CHECK(does("vport set vm2 --profile default") && sends(2, 2) && !sends(2, 110));
	}
}

static void test_limits(void)
{
	TEST("after five moves an address waits a moment, and then moves without a new "
	     "announcement")
	{
		begin("", "");
		for (int moves = 0; moves <= 5; moves++) {
			CHECK(takes(1 + moves % 2, 110));
			has[1 + moves % 2][110] = false;
		}
		has[1][110] = true;
		passes(1, false, reply(using(1, 110), everyone));
		live(1000);
		CHECK(owns(2, 110));
		CHECK(has_logged("5 times within 180 s, and stays with vm2"));
		live(2000);
		CHECK(owns(1, 110));
	}
	TEST("a VM at its limit of addresses gets another only when it has given one up")
	{
		begin("max-learned 2", "");
		CHECK(takes(1, 111) && takes(1, 112));
		CHECK(!takes(1, 113) && has_logged("is not learned: it has 2 learned ones"));
		live(4000);
		CHECK(owns(1, 111) && owns(1, 112));
		has[1][111] = false;
		CHECK(!takes(1, 113));
		live(4000);
		CHECK(!owns(1, 111) && owns(1, 112) && takes(1, 113));
	}
	TEST("too many addresses cost only the surplus, also in a flood, and `status` says so")
	{
		begin("max-learned 28", "");
		for (int address = 10; address < 38; address++) {
			has[1][address] = true;
			passes(1, false, reply(using(1, address), everyone));
			live(100);
		}
		live(500);
		CHECK(has_logged("learned address 10.77.0.37"));
		has[1][40] = has[1][41] = true;
		for (int turn = 0; turn < 120; turn++) {
			for (int packet = 0; packet < 4; packet++)
				CHECK(!passes_between(1, 40 + packet, true));
			live(50);
		}
		CHECK(!has_logged("has ended"));
		CHECK(sends(1, 10));
		CHECK(fails("status", 1, "has learned 28 addresses, and has no room"));
	}
	TEST("an address ends after `learned-seconds` without an answer, and not before")
	{
		begin("learned-seconds 16", "");
		CHECK(takes(1, 114) && takes(1, 115));
		has[1][115] = false;
		live(2000);
		CHECK(!asked[115]);
		live(11000);
		CHECK(owns(1, 115) && asked[115]);
		live(5000);
		CHECK(!owns(1, 115) && has_logged("10.77.0.115 has ended") && owns(1, 114));
	}
}

/* A DHCP server sends vm1 an offer (2) or an acknowledgement (5). */
static bool leases(int address, uint8_t message)
{
	return passes(1, true, dhcp_frame(dual_side(WIRE), using(1, address), message));
}

static void test_sources(void)
{
	TEST("a lease of DHCP is learned, and dfwd does not disturb the client's own probes")
	{
		CHECK(leases(116, 2) && leases(117, 5));
		live(1000);
		CHECK(!owns(1, 116) && owns(1, 117) && !takes(2, 117));
		live(10000);
		CHECK(owns(1, 117) && !asked[117] && !announced[117]);
	}
	TEST("a new lease that was used and given up goes to the next VM at once")
	{
		begin("", "");
		CHECK(leases(122, 5));
		live(1000);
		CHECK(takes(1, 122));
		CHECK(!takes(2, 122));
		has[1][122] = false;
		CHECK(takes(2, 122));
	}
	TEST("the address of a machine outside is learned from a lease, but not from its use")
	{
		begin("", "");
		CHECK(does("machine add nas --ip 10.77.0.123"));
		CHECK(!takes(1, 123) && has_logged("it belongs to machine/nas"));
		CHECK(leases(123, 5));
		live(1000);
		CHECK(owns(1, 123) && fails("status", 1, "machine nas: vport vm1 has 10.77.0.123"));
		CHECK(does("machine del nas"));
	}
	TEST("without guard-address, a forged lease gives a VM no address")
	{
		begin("guard-address off", "");
		CHECK(leases(116, 5));
		live(1000);
		CHECK(!owns(1, 116) && takes(1, 116));
	}
	TEST("a trunk's address outlasts a restart, after which dfwd searches for its VLAN")
	{
		begin("learned-seconds 8", "--vlan 10-100");
		vlan = 90;
		has[WIRE][119] = true;
		CHECK(takes(1, 118) && announced[118] == 1 && !takes(1, 119));
		CHECK(dfwd_restarts() && sends(1, 118));
		live(14000);
		CHECK(owns(1, 118));
	}
}

/* ---- The default ----------------------------------------------------------------------------- */

/* Begins with a vm1 of which only the MAC is known. */
static void begin_plain(const char *policy)
{
	begin("", "");
	CHECK(does("vport del vm1"));
	CHECK(does("vport del vm2"));
	CHECK(applies(policy));
	CHECK(does("vport add vm1 --dev tap1 --mac 02:00:00:00:77:01 --tag env=test"));
}

/* Restarts dfwd with its vports as release 0.6 has stored them. */
static void upgrade(void)
{
	_cleanup_free_ char *path = host_text("/var/lib/dfw/%s/state.db", host->instance);
	sqlite3 *db;

	dfwd_end(SIGTERM);
	CHECK_EQ(sqlite3_open(path, &db), SQLITE_OK);
	CHECK_EQ(sqlite3_exec(db,
			      "UPDATE vports SET entry = json_remove(entry, '$.learns_by_default')",
			      NULL, NULL, NULL),
		 SQLITE_OK);
	sqlite3_close(db);
	CHECK(dfwd_start());
}

static void test_default(void)
{
	TEST("a vport without an address learns, with its guard, also after a restart")
	{
		begin_plain("default allow");
		CHECK(dfwd_restarts());
		CHECK(!sends(1, 140));
		CHECK(takes(1, 140));
		CHECK(shows("-j vport list", "[{'name':'vm1','learned_ips':['10.77.0.140']},{}]"));
	}
	TEST("an allowance for its tag opens only the addresses that it has learned")
	{
		begin_plain("allow in to tag env=test\ndefault in drop\ndefault out allow");
		CHECK(!passes_between(1, 140, true));
		CHECK(takes(1, 140));
		CHECK(passes_between(1, 140, true));
	}
	TEST("`learn-addresses off` lets it use any address")
	{
		begin_plain("profile default { learn-addresses off }\ndefault allow");
		CHECK(sends(1, 140));
		CHECK(!takes(1, 140));
		CHECK(fails("vport set vm1 --learn", 2, "learn-addresses off"));
	}
	TEST("a vport of release 0.6 stays as it was, with a warning, until it is told to learn")
	{
		begin_plain("default allow");
		upgrade();
		CHECK(does("vport set vm1 --tag +a=b"));
		CHECK(sends(1, 141));
		CHECK(shows("status", "release 0.6 has made it without an address"));
		CHECK(does("vport set vm1 --learn"));
		CHECK(!sends(1, 141));
		CHECK(takes(1, 141));
	}
	TEST("a reserved address is not learned, even after a probe")
	{
		begin_plain("group dfw-reserved { 10.77.0.142, tag env=test }\ndefault allow");
		CHECK(passes(1, false, probe(1, 142)));
		live(1000);
		CHECK(!sends(1, 142));
		CHECK(!takes(1, 142));
		CHECK(has_logged("it is in the group dfw-reserved"));
		CHECK(takes(1, 143));
	}
	TEST("beside a denial by tag, an address begins no flow before it is learned")
	{
		begin_plain("drop from tag env=test to vport vm3\ndefault allow");
		has[1][144] = has[1][145] = true;
		CHECK(passes(1, false, probe(1, 144)));
		live(1000);
		CHECK(!sends(1, 144));
		CHECK(!passes_between(1, 145, true));
		live(1000);
		CHECK(sends(1, 144));
		CHECK(passes_between(1, 145, true));
		CHECK(shows("drops", "address-pending"));
	}
	TEST("a new address never waits for room, although the VM keeps its last twenty")
	{
		v6 = true;
		begin_plain("default allow");
		for (int day = 0; day < 50; day++) {
			has[1][20 + day] = false;
			CHECK(takes(1, 40 + day));
			live(3000);
		}
		CHECK(sends(1, 70));
		v6 = false;
	}
	TEST("an address fails over although its previous VM gives it up a moment late")
	{
		begin("", "");
		CHECK(takes(1, 146));
		has[2][146] = true;
		passes(2, false, reply(using(2, 146), everyone));
		live(200);
		has[1][146] = false;
		live(2000);
		CHECK(owns(2, 146));
	}
}

static void test_pinning(void)
{
	TEST("--pin makes the learned addresses given ones, and --learn undoes that")
	{
		begin_plain("default allow");
		CHECK(fails("vport set vm1 --pin", 2, "has not learned an address yet"));
		CHECK(takes(1, 150));
		CHECK(shows("vport set vm1 --pin", "learns no other address"));
		CHECK(shows("-j vport show vm1", "{'ips':['10.77.0.150'],'learned_ips':[]}"));
		CHECK(!takes(1, 151));
		CHECK(does("vport set vm1 --learn"));
		CHECK(sends(1, 150));
		CHECK(takes(1, 151));
	}
	TEST("--pin takes a VM's name, and leaves out its unused NIC")
	{
		begin_plain("default allow");
		CHECK(does("vport add vm2 --dev tap2 --mac 02:00:00:00:77:02 --vm vm1"));
		CHECK(takes(2, 158));
		CHECK(shows("vport set vm1 --pin", "vm1 has no address to pin"));
		CHECK(shows("-j vport show vm2", "{'ips':['10.77.0.158']}"));
		CHECK(takes(1, 159));
	}
	TEST("the first --ip replaces the learned addresses, and --ip + keeps them")
	{
		begin_plain("default allow");
		CHECK(takes(1, 152));
		CHECK(does("vport set vm1 --ip +10.77.0.153"));
		CHECK(sends(1, 152));
		CHECK(does("vport set vm1 --learn"));
		CHECK(does("vport set vm1 --ip 10.77.0.153"));
		CHECK(!sends(1, 152));
	}
}

static void test_readiness(void)
{
	TEST("readiness names a router, but neither a late FIN nor an address that has ended")
	{
		const struct side inner = using(1, 161), server = dual_side(WIRE);
		struct frame frame = frame_ip(&inner, &server, false, IPPROTO_TCP);
		struct tcp_fields fin = new_syn(80);

		begin_plain("default allow");
		CHECK(does("vport set vm1 --mode monitor"));
		CHECK(takes(1, 160));
		CHECK(does("vport set vm1 --forget all"));
		fin.flags = 0x11;
		frame_tcp(&frame, &fin);
		CHECK(passes(1, false, frame));
		CHECK(sends(1, 162));
		live(3000);
		CHECK(shows("vport readiness",
			    "not ready*10.77.0.162*a router needs*guard-address off"));
		CHECK(!has_words(printed, "source-address  10.77.0.161"));
		CHECK(!has_words(printed, "arp-spoof"));
		CHECK(shows("drops --verbose", "a router needs"));
		CHECK(shows("drops", "a router needs"));
	}
}

int main(void)
{
	world_sends_frame = note_frame;
	host_begin();
	if (!dfwd_start() || !adds_vport(3, "--ip 10.77.0.192/28 --ip fd77::c0/124"))
		host_fail("no dfwd");
	test_readiness();
	test_default();
	test_pinning();
	v6 = true;
	test_new_addresses();
	test_without_guard();
	v6 = false;
	test_new_addresses();
	test_without_guard();
	test_limits();
	test_sources();
	return host_end();
}
