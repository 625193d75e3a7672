// SPDX-License-Identifier: GPL-2.0
/*
 * Runs the datapath in the kernel by BPF_PROG_RUN. For each drop reason that a frame can cause, a
 * crafted frame must raise that counter. Other tests check which frames XDP handles. BPF_PROG_RUN
 * cannot put a VLAN tag in the skb; selftests/netns covers that.
 *
 * Usage: prog_run [OBJECT]; the default is the object in DFW_BUILD (build)
 */
#include <arpa/inet.h>
#include <errno.h>
#include <grp.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <bpf/bpf.h>
#include <bpf/libbpf.h>
#include <linux/pkt_cls.h>

#include <dfw/change.h>
#include <dfw/event.h>
#include <dfw/exchange.h>
#include <dfw/maps.h>
#include <dfw/path.h>
#include <dfw/vport.h>
#include <dfw/reason.h>
#include <dfw/ruleset.h>

#include "selftests/support/check.h"
#include "common/base/clock.h"
#include "bpf/dfw_xdp.skel.h"
#include "selftests/datapath/kernel_datapath.h"
#include "selftests/support/policy_files.h"
#include "selftests/support/native_bpf/spoilers.h"

enum { VPORT_VM, VPORT_TIGHT, VPORT_UNREADY, VPORT_FLOODED, NR_VPORTS };

#define VM_MAC	{0x02, 0, 0, 0, 0, 0x02}
#define VM_V4	{[10] = 0xff, 0xff, 10, 0, 0, 2}
#define PEER_V4 {[10] = 0xff, 0xff, 10, 1, 0, 1}
#define VM_ADDRESSES                    \
	{VM_V4}, {{0xfd, 0, [15] = 2}}, \
	{{0xfe, 0x80, [15] = 2}}

static const struct side vm = {VM_MAC, {10, 0, 0, 2}, {0xfd, 0, [15] = 2}};
static const struct side peer = {{0x02, 0, 0, 0, 0, 0x01}, {10, 1, 0, 1}, {0xfd, 1, [15] = 1}};
static const struct side stranger = {{0x02, 0, 0, 0, 0, 0x09}, {10, 1, 0, 9}, {0xfd, 1, [15] = 9}};
static const struct side link_vm = {VM_MAC, {0}, {0xfe, 0x80, [15] = 2}};
static const struct side link_peer = {
	{0x02, 0, 0, 0, 0, 0x01}, {10, 0, 0, 1}, {0xfe, 0x80, [15] = 1}};
static const struct side everyone = {
	{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}, {255, 255, 255, 255}, {0xff, 2, [15] = 1}};

static const char policy_text[] =
	"profile tight {\n max-flows 1\n new-per-second 3\n reject-per-second 1\n}\n"
	"profile flooded {\n max-half-open 8\n}\n"
	"default in drop\ndefault out drop\n"
	"telnet: drop out service tcp 23\n"
	"smtp: reject out service tcp 25, udp 25\n"
	"limited: allow in service udp 6000 limit 1/second burst 1\n"
	"by-source: allow in service udp 6001 limit 1/second burst 1 per source\n"
	"at-most-one: allow out service udp 6002 max-flows 1\n"
	"killed: allow out service udp 6003 on-change kill\n"
	"outwards: allow out\n"
	"web: allow in service tcp 80, udp 5000, sctp 9, icmp-echo, icmp6-echo\n";

static const char policy_with_names[] =
	"profile tight {}\nprofile flooded {}\ndefault out drop\n"
	"ask: allow out to 10.1.0.1 service dns\n"
	"named: allow out to fqdn a.b service tcp 8443 server-name private-addresses\n";

static const char *const names[] = {
#define REASON_NAME(symbol, field, name, help, advice) name,
	DFW_REASONS(REASON_NAME)
#undef REASON_NAME
};

static uint32_t slot;
static bool seen[DFW_REASON_COUNT];

static void use_vport(uint32_t vport)
{
	uint32_t ifindex = LOOPBACK;

	slot = vport;
	must(bpf_map_update_elem(fd_of("port_slots"), &ifindex, &slot, BPF_ANY) == 0, "port_slots");
}

/* ---- Frames ---------------------------------------------------------------------------------- */

static struct dfw_direction_counters read_counters(uint32_t direction)
{
	struct dfw_direction_counters sum = {}, *each = calloc((size_t)nr_cpus, sizeof(*each));
	int outer = fd_of("counters"), fd;
	uint32_t id;

	must(each && bpf_map_lookup_elem(outer, &slot, &id) == 0, "counters");
	fd = bpf_map_get_fd_by_id(id);
	must(fd >= 0 && bpf_map_lookup_elem(fd, &direction, each) == 0, "counters");
	for (int cpu = 0; cpu < nr_cpus; cpu++)
		for (size_t i = 0; i < DFW_REASON_COUNT; i++) {
			((struct dfw_reason_counter *)&sum)[i].packets +=
				((struct dfw_reason_counter *)&each[cpu])[i].packets;
			((struct dfw_reason_counter *)&sum)[i].bytes +=
				((struct dfw_reason_counter *)&each[cpu])[i].bytes;
		}
	close(fd);
	free(each);
	return sum;
}

static uint8_t answer[8192]; /* the frame as the program left it */

static int run(uint32_t direction, const struct frame *f, uint32_t gso_segs)
{
	struct __sk_buff ctx = {.gso_segs = gso_segs, .gso_size = gso_segs ? 1000 : 0};
	LIBBPF_OPTS(bpf_test_run_opts, options, .data_in = f->bytes,
		    .data_size_in = (uint32_t)f->len, .data_out = answer,
		    .data_size_out = sizeof(answer), .ctx_in = &ctx, .ctx_size_in = sizeof(ctx),
		    .repeat = 1);
	int r = bpf_prog_test_run_opts(program[direction], &options);

	if (r < 0)
		printf("# BPF_PROG_RUN: %s\n", strerror(-r));
	return r < 0 ? r : (int)options.retval;
}

static int action_of(const char *reason)
{
	if (strcmp(reason, "rejected") == 0 || strcmp(reason, "syn-challenge") == 0 ||
	    strcmp(reason, "dns-name") == 0 || strstr(reason, "-server-name"))
		return TC_ACT_REDIRECT;
	return strcmp(reason, "passed") == 0 ? TC_ACT_UNSPEC : TC_ACT_SHOT;
}

/* Checks that only the counter of `reason` grows, and that it grows by `segments`. */
static void expect_segments(uint32_t direction, const struct frame *f, const char *reason,
			    uint32_t segments)
{
	struct dfw_direction_counters before = read_counters(direction), after;
	const struct dfw_reason_counter *then = (void *)&before, *now = (void *)&after;
	int action = run(direction, f, segments > 1 ? segments : 0);
	const char *found = "none";
	unsigned int times = 0;

	after = read_counters(direction);
	for (size_t i = 0; i < DFW_REASON_COUNT; i++)
		if (now[i].packets != then[i].packets) {
			found = names[i];
			seen[i] = true;
			times++;
			CHECK(now[i].packets - then[i].packets == segments);
		}
	CHECK(times == 1);
	CHECK_TEXT(found, reason);
	CHECK(action == action_of(reason));
}

static void expect(uint32_t direction, const struct frame *f, const char *reason)
{
	expect_segments(direction, f, reason, 1);
}

static enum dfw_reason send_frame(enum dfw_direction direction, const struct frame *f)
{
	struct dfw_direction_counters before = read_counters(direction), after;
	const struct dfw_reason_counter *then = (void *)&before, *now = (void *)&after;
	int action = run(direction, f, 0);
	enum dfw_reason reason = 0;

	after = read_counters(direction);
	while (reason < DFW_REASON_COUNT && now[reason].packets == then[reason].packets)
		reason++;
	if (CHECK(reason < DFW_REASON_COUNT)) {
		seen[reason] = true;
		CHECK(action == action_of(names[reason]));
	}
	return reason;
}

static struct frame udp(const struct side *from, const struct side *to, uint16_t source,
			uint16_t destination)
{
	struct frame f = frame_ip(from, to, false, 17);

	frame_udp(&f, source, destination, 20);
	frame_done(&f);
	return f;
}

static struct frame tcp(bool out, uint16_t local, uint16_t remote, uint8_t flags, uint32_t seq,
			uint32_t ack, size_t bytes)
{
	const struct tcp_fields fields = {.source = out ? local : remote,
					  .destination = out ? remote : local,
					  .seq = seq,
					  .ack = ack,
					  .flags = flags,
					  .window = 1000,
					  .bytes = bytes};
	struct frame f = frame_ip(out ? &vm : &peer, out ? &peer : &vm, false, 6);

	frame_tcp(&f, &fields);
	frame_done(&f);
	return f;
}

/* Begins flows to a service, each from a new port, until a limit stops one. Returns that port. A
 * bucket refills meanwhile, so the number of flows depends on the machine's speed. */
static uint16_t expect_limit(uint32_t direction, uint8_t protocol, uint16_t service,
			     const char *reason)
{
	static uint16_t port = 30000;
	const bool out = direction == DFW_OUT;
	const char *found = "";

	for (int i = 0; i < 32 && strcmp(found, reason) != 0; i++) {
		const uint16_t source = ++port;
		const struct frame f =
			protocol == 6 ? tcp(out, out ? source : service, out ? service : source,
					    TH_SYN, 1, 0, 0)
				      : udp(out ? &vm : &peer, out ? &peer : &vm, source, service);

		found = names[send_frame(direction, &f) % DFW_REASON_COUNT];
	}
	CHECK_TEXT(found, reason);
	return port;
}

static struct frame sctp(bool out, uint32_t tag, uint8_t chunk, const void *value, size_t bytes)
{
	struct frame f = frame_ip(out ? &vm : &peer, out ? &peer : &vm, false, 132);

	frame_sctp(&f, out ? 2000 : 9, out ? 9 : 2000, tag);
	frame_chunk(&f, chunk, 0, value, bytes);
	frame_done(&f);
	return f;
}

static struct frame icmp(const struct side *from, const struct side *to, bool v6, uint8_t type,
			 const uint8_t *target)
{
	struct frame f = frame_ip(from, to, v6, v6 ? 58 : 1);

	f.bytes[f.l3 + (v6 ? 7 : 8)] = 255;
	frame_icmp(&f, type, 0, 0x10001, type == 134 ? 8 : 0);
	if (target)
		frame_add(&f, target, 16);
	frame_done(&f);
	return f;
}

static struct frame arp(const struct side *from, const uint8_t *sender_ip, uint16_t operation)
{
	struct frame f = frame_ethernet(from, &everyone, 0x0806);

	frame_arp(&f, operation, from->mac, sender_ip, peer.mac, peer.ip4);
	return f;
}

/* ---- The reasons ----------------------------------------------------------------------------- */

static void test_link(void)
{
	struct frame f;

	TEST("link layer: truncated, ethertype, llc, vlan, MACs")
	{
		f = arp(&vm, vm.ip4, 1);
		f.len -= 4;
		expect(DFW_OUT, &f, "truncated");
		f = frame_ethernet(&vm, &peer, 0x88cc);
		frame_add(&f, NULL, 46);
		expect(DFW_OUT, &f, "ethertype");
		f = frame_ethernet(&vm, &peer, 38);
		frame_add(&f, NULL, 46);
		expect(DFW_OUT, &f, "llc");
		f = udp(&vm, &peer, 1, 2);
		frame_tag(&f, 0x8100, 5);
		expect(DFW_OUT, &f, "vlan");
		f = udp(&vm, &peer, 1, 2);
		frame_tag(&f, 0x8100, 0); /* a priority, not a VLAN */
		expect(DFW_OUT, &f, "passed");
		frame_tag(&f, 0x8100, 0);
		expect(DFW_OUT, &f, "vlan");
		f = udp(&stranger, &peer, 1, 2);
		expect(DFW_OUT, &f, "source-mac");
		f = udp(&vm, &vm, 1, 2);
		expect(DFW_IN, &f, "own-mac");
		f = udp(&peer, &stranger, 1, 2);
		expect(DFW_IN, &f, "destination-mac");
	}
	TEST("addresses: source-address, own-address, martian, land")
	{
		struct side other = vm, own = peer;

		other.ip4[3] = 99;
		f = udp(&other, &peer, 1, 2);
		expect(DFW_OUT, &f, "source-address");
		memcpy(own.ip4, vm.ip4, 4);
		f = udp(&own, &peer, 1, 2);
		memcpy(f.bytes, vm.mac, 6);
		expect(DFW_IN, &f, "own-address");
		f = udp(&own, &vm, 1, 2);
		expect(DFW_IN, &f, "land");
		own.ip4[0] = 127;
		f = udp(&own, &vm, 1, 2);
		expect(DFW_IN, &f, "martian");
	}
	TEST("arp, arp-spoof, nd, nd-spoof, router-advertisement, dhcp-server")
	{
		f = arp(&vm, vm.ip4, 1);
		expect(DFW_OUT, &f, "passed");
		f = arp(&vm, vm.ip4, 7);
		expect(DFW_OUT, &f, "arp");
		f = arp(&vm, peer.ip4, 1);
		expect(DFW_OUT, &f, "arp-spoof");
		f = icmp(&link_peer, &link_vm, true, 135, link_vm.ip6);
		expect(DFW_IN, &f, "passed");
		f.bytes[f.l3 + 7] = 64;
		expect(DFW_IN, &f, "nd");
		f = icmp(&link_peer, &link_vm, true, 135, link_peer.ip6);
		expect(DFW_IN, &f, "for-others");
		f = icmp(&link_vm, &link_peer, true, 136, link_peer.ip6);
		expect(DFW_OUT, &f, "nd-spoof");
		f = icmp(&link_vm, &everyone, true, 134, NULL);
		expect(DFW_OUT, &f, "router-advertisement");
		f = udp(&vm, &peer, 67, 68);
		expect(DFW_OUT, &f, "dhcp-server");
	}
}

static void test_network(void)
{
	static const uint8_t route[4] = {131, 3, 4, 0};
	struct frame f, whole;

	TEST("ip-header, ip-length, ip-checksum, ip-option, extension, protocol")
	{
		f = udp(&vm, &peer, 1, 2);
		f.bytes[14] = 0x44;
		expect(DFW_OUT, &f, "ip-header");
		f = udp(&vm, &peer, 1, 2);
		put16(f.bytes + 16, 2000);
		expect(DFW_OUT, &f, "ip-length");
		f = udp(&vm, &peer, 1, 2);
		f.bytes[24] ^= 1;
		expect(DFW_OUT, &f, "ip-checksum");
		f = frame_ip(&vm, &peer, false, 17);
		frame_options4(&f, route, sizeof(route));
		frame_udp(&f, 1, 2, 8);
		frame_done(&f);
		expect(DFW_OUT, &f, "ip-option");
		f = frame_ip(&vm, &peer, true, 17);
		frame_extension(&f, 60, 1);
		frame_extension(&f, 0, 1);
		frame_udp(&f, 1, 2, 8);
		frame_done(&f);
		expect(DFW_OUT, &f, "extension");
		f = frame_ip(&vm, &peer, true, 59);
		frame_add(&f, NULL, 8);
		frame_done(&f);
		expect(DFW_OUT, &f, "protocol");
	}
	TEST("fragment, fragment-orphan, fragment-overlap")
	{
		whole = frame_ip(&vm, &peer, false, 17);
		frame_udp(&whole, 1, 2, 992);
		frame_done(&whole);
		f = frame_fragment(&whole, 0, 201, true, 1);
		expect(DFW_OUT, &f, "fragment");
		f = frame_fragment(&whole, 200, 200, true, 2);
		expect(DFW_OUT, &f, "fragment-orphan");
		f = frame_fragment(&whole, 0, 200, true, 2);
		expect(DFW_OUT, &f, "passed");
		f = frame_fragment(&whole, 200, 200, true, 2);
		expect(DFW_OUT, &f, "passed");
		f = frame_fragment(&whole, 392, 200, true, 2);
		expect(DFW_OUT, &f, "fragment-overlap");
	}
	TEST("l4-header, l4-checksum, port-zero, tcp-flags")
	{
		f = udp(&vm, &peer, 1, 2);
		put16(f.bytes + 38, 7);
		expect(DFW_OUT, &f, "l4-header");
		f = udp(&vm, &peer, 1, 2);
		f.bytes[f.len - 1] ^= 1;
		expect(DFW_OUT, &f, "l4-checksum");
		f = udp(&vm, &peer, 1, 0);
		expect(DFW_OUT, &f, "port-zero");
		f = tcp(true, 1, 2, TH_SYN | TH_FIN, 1, 0, 0);
		expect(DFW_OUT, &f, "tcp-flags");
	}
}

static void test_flows(void)
{
	static const uint8_t init[16] = {1, 2, 3, 4, 0, 1, 0, 0, 0, 4, 0, 4, 0, 0, 0, 1};
	struct frame f, g;

	TEST("tcp: no-flow, window, ack, rst, state")
	{
		f = tcp(true, 4000, 80, TH_ACK, 1, 1, 0);
		expect(DFW_OUT, &f, "tcp-no-flow");
		f = tcp(true, 4000, 80, TH_SYN, 1000, 0, 0);
		expect(DFW_OUT, &f, "passed");
		f = tcp(false, 4000, 80, TH_ACK, 5000, 1, 10);
		expect(DFW_IN, &f, "tcp-state");
		f = tcp(false, 4000, 80, TH_SYN | TH_ACK, 5000, 1001, 0);
		expect(DFW_IN, &f, "passed");
		f = tcp(true, 4000, 80, TH_ACK, 1001, 5001, 0);
		expect(DFW_OUT, &f, "passed");
		f = tcp(true, 4000, 80, TH_ACK, 1001 + 100000, 5001, 1);
		expect(DFW_OUT, &f, "tcp-window");
		f = tcp(true, 4000, 80, TH_ACK, 1001, 5002, 1);
		expect(DFW_OUT, &f, "tcp-ack");
		f = tcp(false, 4000, 80, TH_RST, 5001 + 100000, 0, 0);
		expect(DFW_IN, &f, "tcp-rst");
		f = tcp(false, 4000, 80, TH_RST, 5001, 0, 0);
		expect(DFW_IN, &f, "passed");
	}
	TEST("sctp-chunk, sctp-no-flow, sctp-tag")
	{
		f = sctp(true, 0, 1, init, 3);
		expect(DFW_OUT, &f, "sctp-chunk");
		f = sctp(true, 7, 0, NULL, 16);
		expect(DFW_OUT, &f, "sctp-no-flow");
		f = sctp(true, 0, 1, init, 16);
		expect(DFW_OUT, &f, "passed");
		f = sctp(false, 99, 2, init, 16);
		expect(DFW_IN, &f, "sctp-tag");
	}
	TEST("icmp-type, icmp-no-flow, icmp-error")
	{
		f = icmp(&peer, &vm, false, 5, NULL);
		expect(DFW_IN, &f, "icmp-type");
		f = icmp(&peer, &vm, false, 0, NULL);
		expect(DFW_IN, &f, "icmp-no-flow");
		g = udp(&vm, &peer, 4001, 4002);
		f = frame_error(&peer, &vm, 3, 3, 0, &g);
		expect(DFW_IN, &f, "icmp-error");
		expect(DFW_OUT, &g, "passed");
		expect(DFW_IN, &f, "passed");
	}
	TEST("a GSO frame counts as its segments")
	{
		f = frame_ip(&vm, &peer, false, 6);
		g = tcp(true, 4003, 80, TH_SYN, 1, 0, 0);
		expect(DFW_OUT, &g, "passed");
		g = tcp(false, 4003, 80, TH_SYN | TH_ACK, 9, 2, 0);
		expect(DFW_IN, &g, "passed");
		g = tcp(true, 4003, 80, TH_ACK, 2, 10, 900);
		expect_segments(DFW_OUT, &g, "passed", 3);
	}
}

static void test_rules(void)
{
	struct frame f, g;

	TEST("rule, default, rejected, reject-limit, reject-silent")
	{
		f = tcp(true, 4100, 23, TH_SYN, 1, 0, 0);
		expect(DFW_OUT, &f, "rule");
		f = tcp(false, 4100, 23, TH_SYN, 1, 0, 0);
		expect(DFW_IN, &f, "default");
		f = tcp(true, 4100, 25, TH_SYN, 1, 0, 0);
		expect(DFW_OUT, &f, "rejected");
		f = udp(&vm, &peer, 4100, 25);
		expect(DFW_OUT, &f, "rejected");
		f = udp(&vm, &everyone, 4100, 25);
		expect(DFW_OUT, &f, "reject-silent");
		use_vport(VPORT_TIGHT);
		expect_limit(DFW_OUT, 17, 25, "reject-limit");
		use_vport(VPORT_VM);
	}
	TEST("rule-limit, source-limit, flow-limit, rate-limit")
	{
		expect_limit(DFW_IN, 17, 6000, "rule-limit");
		expect_limit(DFW_IN, 17, 6001, "source-limit");
		g = udp(&stranger, &vm, 5200, 6001);
		expect(DFW_IN, &g, "passed");

		use_vport(VPORT_TIGHT);
		for (uint16_t port = 0; port < 2; port++) {
			f = tcp(true, 5300 + port, 7000, TH_SYN, 1000, 0, 0);
			expect(DFW_OUT, &f, "passed");
			f = tcp(false, 5300 + port, 7000, TH_SYN | TH_ACK, 5000, 1001, 0);
			expect(DFW_IN, &f, port == 0 ? "passed" : "flow-limit");
		}
		expect_limit(DFW_OUT, 17, 7000, "rate-limit");
		use_vport(VPORT_VM);
	}
	TEST("syn-challenge, syn-proven: the number in the answer, and no other, proves its sender")
	{
		const struct __attribute__((packed)) {
			uint8_t ip[34];
			__be16 ports[2];
			__be32 seq, ack;
			uint8_t offset, flags;
		} *asked = (const void *)answer;
		uint16_t port;

		use_vport(VPORT_FLOODED);
		port = expect_limit(DFW_IN, 6, 80, "syn-challenge");
		CHECK(asked->flags == TH_ACK && asked->ports[0] == htons(80) &&
		      asked->ports[1] == htons(port));
		g = tcp(false, 80, port, TH_RST, ntohl(asked->ack) + 1, 0, 0);
		expect(DFW_IN, &g, "tcp-no-flow");
		port = expect_limit(DFW_IN, 6, 80, "syn-challenge");
		g = tcp(false, 80, port, TH_RST, ntohl(asked->ack), 0, 0);
		expect(DFW_IN, &g, "syn-proven");
		f = tcp(false, 80, port, TH_SYN, 1, 0, 0);
		expect(DFW_IN, &f, "passed");
		use_vport(VPORT_VM);
	}
	TEST("flow-killed, not-ready; a device without a vport is dropped")
	{
		uint32_t ifindex = LOOPBACK;

		f = udp(&vm, &peer, 5600, 6003);
		expect(DFW_OUT, &f, "passed");
		flip(3);
		expect(DFW_OUT, &f, "flow-killed");
		use_vport(VPORT_UNREADY);
		expect(DFW_OUT, &f, "not-ready");
		must(bpf_map_delete_elem(fd_of("port_slots"), &ifindex) == 0, "port_slots");
		CHECK(run(DFW_OUT, &f, 0) == TC_ACT_SHOT);
		use_vport(VPORT_VM);
	}
}

/* ---- Watched and held vports ----------------------------------------------------------------- */

static void change_config(uint32_t vport, uint32_t switches, uint64_t epoch)
{
	for (uint32_t bank = 0; bank < DFW_BANKS; bank++) {
		uint32_t index = vport * DFW_BANKS + bank, zero = 0, id;
		struct dfw_vport_config config;
		int fd;

		must(bpf_map_lookup_elem(fd_of("configs"), &index, &id) == 0, "configs");
		fd = bpf_map_get_fd_by_id(id);
		must(fd >= 0 && bpf_map_lookup_elem(fd, &zero, &config) == 0, "config");
		config.flags = (config.flags & ~(uint32_t)DFW_VPORT_SWITCHES) | switches;
		config.epoch = epoch;
		must(bpf_map_update_elem(fd, &zero, &config, BPF_ANY) == 0, "config");
		close(fd);
	}
}

static void set_switches(uint32_t vport, uint32_t switches)
{
	change_config(vport, switches, 0);
}

static struct dfw_change changes[16];
static size_t nr_changes, nr_seen;

static int on_change(void *context, void *record, size_t bytes)
{
	(void)context;
	if (bytes == sizeof(changes[0]) && nr_changes < 16)
		memcpy(&changes[nr_changes++], record, bytes);
	return 0;
}

static int on_event(void *context, void *record, size_t bytes)
{
	const struct dfw_event *event = record;

	(void)context;
	(void)bytes;
	nr_seen += event->type == DFW_EVENT_SEEN && memcmp(event->mac, vm.mac, 6) == 0;
	return 0;
}

static void read_ring(const char *name, ring_buffer_sample_fn each)
{
	struct ring_buffer *ring = ring_buffer__new(fd_of(name), each, NULL, NULL);

	must(ring, name);
	nr_changes = nr_seen = 0;
	ring_buffer__consume(ring);
	ring_buffer__free(ring);
}

/* Runs the first `nr` entries of `exchange` as user nobody, with the descriptors but no
 * capability. */
static int run_exchange(uint32_t vport, uint32_t nr)
{
	const struct dfw_exchange_request request = {.slot = vport, .nr = nr};
	uint8_t packet[64] = {};
	LIBBPF_OPTS(bpf_test_run_opts, options, .data_in = packet, .data_size_in = sizeof(packet),
		    .repeat = 1);
	int fd = bpf_program__fd(bpf_object__find_program_by_name(object, "dfw_exchange"));
	int status;
	pid_t child;

	memcpy(packet, &request, sizeof(request));
	fflush(stdout);
	child = fork();
	if (child == 0) {
		int r = setgroups(0, NULL) || setresgid(65534, 65534, 65534) ||
					setresuid(65534, 65534, 65534)
				? -EPERM
				: bpf_prog_test_run_opts(fd, &options);

		_exit(r < 0 ? 255 : (int)options.retval);
	}
	must(child > 0 && waitpid(child, &status, 0) == child && WIFEXITED(status), "exchange");
	return WEXITSTATUS(status);
}

/* Returns the number of the vport's confirmed flows. */
static int64_t flows_of(uint32_t vport)
{
	const struct dfw_vport_state state = state_of(vport);

	return dfw_vport_count(&state, DFW_KIND_LIVE, DFW_KIND_ENDED);
}

/* Takes or releases the lock of a flow, as another CPU would. */
static void hold_flow(const struct dfw_flow_key *key, bool holds)
{
	_cleanup_close_ int fd = inner_of("flows", VPORT_VM);
	struct dfw_flow flow;

	must(bpf_map_lookup_elem(fd, key, &flow) == 0, "a flow");
	flow.lock &= ~DFW_LOCK_HELD;
	if (holds)
		flow.lock |= DFW_LOCK_HELD;
	must(bpf_map_update_elem(fd, key, &flow, BPF_EXIST) == 0, "a lock");
}

/* Kills a flow as dfwd does. */
static int kill_flow(const struct dfw_flow_key *key)
{
	const struct dfw_sweep_request kill = {.slot = VPORT_VM, .op = DFW_SWEEP_KILL, .key = *key};
	int sweep = bpf_program__fd(bpf_object__find_program_by_name(object, "dfw_sweep"));
	uint8_t packet[64] = {};
	LIBBPF_OPTS(bpf_test_run_opts, options, .data_in = packet, .data_size_in = sizeof(packet),
		    .repeat = 1);

	memcpy(packet, &kill, sizeof(kill));
	must(bpf_prog_test_run_opts(sweep, &options) == 0, "sweep");
	return (int)options.retval;
}

static void test_put(struct dfw_exchange *cells)
{
	struct dfw_exchange put = {.op = DFW_EXCHANGE_PUT,
				   .key = {.local = {VM_V4},
					   .remote = {PEER_V4},
					   .local_port = 7200,
					   .remote_port = 7000,
					   .protocol = 17},
				   .flow = {.state = DFW_FLOW_UDP_REPLIED,
					    .initiator = DFW_OUT,
					    .generation = 1,
					    .on_change = DFW_ON_CHANGE_KEEP,
					    .last_seen_ns = UINT64_MAX / 2}};
	int64_t before = flows_of(VPORT_VM);
	struct frame f = udp(&peer, &vm, 7000, 7200);

	TEST("a vport that is not held refuses writes")
	{
		cells[0] = put;
		CHECK(run_exchange(VPORT_VM, 1) == 0 && cells[0].result == DFW_EXCHANGE_REFUSED);
		expect(DFW_IN, &f, "default");
	}
	set_switches(VPORT_VM, DFW_VPORT_HELD);
	TEST("a held vport accepts the flow of a neighbour's BFD echoes")
	{
		struct dfw_exchange echo = put;

		echo.key.local = echo.key.remote;
		echo.key.local_port = echo.key.remote_port = 3785;
		cells[0] = echo;
		CHECK(run_exchange(VPORT_VM, 1) == 1);
		cells[0] = (struct dfw_exchange){.key = echo.key, .op = DFW_EXCHANGE_REMOVE};
		CHECK(run_exchange(VPORT_VM, 1) == 1);
	}
	TEST("a held vport accepts only flows that contain one of its addresses")
	{
		cells[0] = cells[1] = cells[2] = put;
		cells[1].key.local.bytes[15] = 9;
		cells[2].flow.state = DFW_FLOW_STATES;
		CHECK(run_exchange(VPORT_VM, 3) == 1 && cells[0].result == DFW_EXCHANGE_DONE);
		CHECK(cells[1].result == DFW_EXCHANGE_FOREIGN);
		CHECK(cells[2].result == DFW_EXCHANGE_REFUSED);
		CHECK(flows_of(VPORT_VM) == before + 1);
		cells[0] = put;
		CHECK(run_exchange(VPORT_VM, 1) == 1 && flows_of(VPORT_VM) == before + 1);
	}
	set_switches(VPORT_VM, 0);
	TEST("a flow that was put passes packets, decided by the active policy")
	{
		expect(DFW_IN, &f, "passed");
		cells[0] = (struct dfw_exchange){.key = put.key};
		CHECK(run_exchange(VPORT_VM, 1) == 1);
		CHECK(cells[0].flow.generation == 1 && cells[0].flow.rule != 0);
		CHECK(cells[0].flow.on_change == DFW_ON_CHANGE_REVALIDATE);
	}
	TEST("a flow that was put passes nothing that the policy forbids")
	{
		struct frame g = udp(&peer, &vm, 23, 7201);

		set_switches(VPORT_VM, DFW_VPORT_HELD);
		cells[0] = put;
		cells[0].key.local_port = 7201;
		cells[0].key.remote_port = 23;
		cells[0].key.protocol = 17;
		cells[0].flow.initiator = DFW_IN;
		CHECK(run_exchange(VPORT_VM, 1) == 1);
		set_switches(VPORT_VM, 0);
		expect(DFW_IN, &g, "default");
		CHECK(flows_of(VPORT_VM) == before + 1);
	}
	TEST("flows can be removed from a held vport, but not from a live one")
	{
		cells[0] = (struct dfw_exchange){.key = put.key, .op = DFW_EXCHANGE_REMOVE};
		CHECK(run_exchange(VPORT_VM, 1) == 0 && cells[0].result == DFW_EXCHANGE_REFUSED);
		set_switches(VPORT_VM, DFW_VPORT_HELD);
		CHECK(run_exchange(VPORT_VM, 1) == 1 && flows_of(VPORT_VM) == before);
		CHECK(run_exchange(VPORT_VM, 1) == 0 && cells[0].result == DFW_EXCHANGE_NONE);
		set_switches(VPORT_VM, 0);
	}
}

static void test_ports_used_again(struct dfw_exchange *cells)
{
	const struct dfw_flow_key key = {.local = {VM_V4},
					 .remote = {PEER_V4},
					 .local_port = 7210,
					 .remote_port = 7000,
					 .protocol = 6};
	struct frame f = udp(&vm, &peer, 7210, 7000);

	TEST("the end of a closed connection on the old host spares the running VM's new one")
	{
		set_switches(VPORT_VM, DFW_VPORT_HELD | DFW_VPORT_COPIED);
		expect(DFW_OUT, &f, "passed");
		cells[0] = (struct dfw_exchange){
			.key = key, .op = DFW_EXCHANGE_PUT, .flow.state = DFW_FLOW_TCP_ESTABLISHED};
		CHECK(run_exchange(VPORT_VM, 1) == 1);
		cells[0].op = DFW_EXCHANGE_REMOVE;
		cells[0].flow.state = DFW_FLOW_TCP_TIME_WAIT;
		CHECK(run_exchange(VPORT_VM, 1) == 0 && cells[0].result == DFW_EXCHANGE_NONE);
	}
	TEST("...but an open connection that is killed there ends here, too")
	{
		cells[0].flow.state = DFW_FLOW_TCP_ESTABLISHED;
		CHECK(run_exchange(VPORT_VM, 1) == 1);
		set_switches(VPORT_VM, 0);
	}
}

/* Returns the life of the vport's flow with this key, or -1 if there is none. */
static int64_t incarnation_of(struct dfw_exchange *cells, const struct dfw_flow_key *key)
{
	cells[0] = (struct dfw_exchange){.key = *key};
	return run_exchange(VPORT_VM, 1) == 1 ? (int64_t)cells[0].flow.incarnation : -1;
}

static bool takes(struct dfw_exchange *cells, struct dfw_exchange what, uint32_t incarnation)
{
	what.flow.incarnation = incarnation;
	cells[0] = what;
	return run_exchange(VPORT_VM, 1) == 1;
}

/* `put` is a flow of the vport that does not exist now. */
static void test_tombstones(struct dfw_exchange *cells, struct dfw_exchange put)
{
	struct frame f = udp(&vm, &peer, 7302, 7000), g = udp(&peer, &vm, 7000, 7302);
	const struct dfw_exchange join = {
		.key = put.key, .op = DFW_EXCHANGE_JOIN, .flow = put.flow};
	const struct dfw_exchange end = {.key = put.key, .op = DFW_EXCHANGE_REMOVE};
	struct dfw_exchange killed = end;

	killed.killed = 1;
	put.key.local_port = killed.key.local_port = 7302;
	TEST("a killed flow gets a tombstone even if unwatched: copies of it are refused, a later "
	     "flow is not")
	{
		expect(DFW_OUT, &f, "passed");
		expect(DFW_IN, &g, "passed");
		CHECK(incarnation_of(cells, &put.key) == 0);
		set_switches(VPORT_VM, DFW_VPORT_SHARED);
		CHECK(kill_flow(&put.key) == 1 && incarnation_of(cells, &put.key) == -1);
		set_switches(VPORT_VM, DFW_VPORT_WATCHED | DFW_VPORT_SHARED);
		CHECK(!takes(cells, put, 0) && cells[0].result == DFW_EXCHANGE_NONE);
		CHECK(takes(cells, put, 1) && incarnation_of(cells, &put.key) == 1);
		read_ring("changes", on_change);
		CHECK(kill_flow(&put.key) == 1 && !takes(cells, put, 1));
		read_ring("changes", on_change);
		CHECK(nr_changes == 1 && changes[0].kind == DFW_CHANGE_KILLED &&
		      changes[0].incarnation == 1);
		expect(DFW_OUT, &f, "passed");
		CHECK(incarnation_of(cells, &put.key) == 2);
	}
	TEST("...an end elsewhere spares a newer flow, and leaves a tombstone even for an unknown "
	     "flow")
	{
		CHECK(!takes(cells, killed, 1) && incarnation_of(cells, &put.key) == 2);
		killed.half_open = 1;
		CHECK(takes(cells, killed, 2) && incarnation_of(cells, &put.key) == -1);
		CHECK(!takes(cells, killed, 6));
		expect(DFW_OUT, &f, "passed");
		CHECK(incarnation_of(cells, &put.key) == 7);
		CHECK(takes(cells, killed, 7));
	}
	TEST("...a join raises the life, and never lowers it")
	{
		put.key = join.key;
		CHECK(takes(cells, put, 0) && takes(cells, join, 3));
		CHECK(incarnation_of(cells, &put.key) == 3 && !takes(cells, join, 2) &&
		      incarnation_of(cells, &put.key) == 3);
		CHECK(!takes(cells, end, 2) && takes(cells, end, 3) && takes(cells, put, 3));
		CHECK(takes(cells, end, 3));
	}
	TEST("...in another epoch the vport has none of these tombstones")
	{
		put.key = killed.key;
		change_config(VPORT_VM, DFW_VPORT_WATCHED | DFW_VPORT_SHARED, 9);
		CHECK(takes(cells, put, 0) && kill_flow(&put.key) == 1);
		change_config(VPORT_VM, DFW_VPORT_WATCHED | DFW_VPORT_SHARED, 0);
	}
}

static void test_shared(struct dfw_exchange *cells)
{
	struct frame f = udp(&vm, &peer, 7300, 7000), g = udp(&peer, &vm, 7000, 7300);
	struct dfw_exchange known = {.op = DFW_EXCHANGE_JOIN}, other;
	int64_t before = flows_of(VPORT_VM);

	set_switches(VPORT_VM, DFW_VPORT_WATCHED | DFW_VPORT_SHARED);
	read_ring("changes", on_change);
	TEST("in a share group a flow is reported from its first packet on, and collected")
	{
		expect(DFW_OUT, &f, "passed");
		read_ring("changes", on_change);
		CHECK(nr_changes == 1 && changes[0].kind == DFW_CHANGE_STATE &&
		      changes[0].key.local_port == 7300);
		cells[0] = (struct dfw_exchange){.key = changes[0].key};
		CHECK(run_exchange(VPORT_VM, 1) == 1 && cells[0].half_open == 1);
		known.key = changes[0].key;
		known.flow = cells[0].flow;
	}
	TEST("...it moves to the confirmed ones when another member has seen the answer")
	{
		known.flow.state = DFW_FLOW_UDP_REPLIED;
		known.flow.legs[DFW_REPLY].packets = 9;
		cells[0] = known;
		CHECK(run_exchange(VPORT_VM, 1) == 1 && flows_of(VPORT_VM) == before + 1);
		cells[0] = (struct dfw_exchange){.key = known.key};
		CHECK(run_exchange(VPORT_VM, 1) == 1 && cells[0].half_open == 0);
		CHECK(cells[0].flow.state == DFW_FLOW_UDP_REPLIED &&
		      cells[0].flow.legs[DFW_ORIG].packets == 1 &&
		      cells[0].flow.legs[DFW_REPLY].packets == 9);
		expect(DFW_IN, &g, "passed");
	}
	TEST("...an update that knows less changes nothing")
	{
		known.flow.state = DFW_FLOW_UDP_NEW;
		known.flow.legs[DFW_REPLY].packets = 0;
		cells[0] = known;
		CHECK(run_exchange(VPORT_VM, 1) == 1 && flows_of(VPORT_VM) == before + 1);
		cells[0] = (struct dfw_exchange){.key = known.key};
		CHECK(run_exchange(VPORT_VM, 1) == 1);
		/* On a slow machine the flow has become a stream. */
		CHECK(cells[0].flow.state >= DFW_FLOW_UDP_REPLIED &&
		      cells[0].flow.legs[DFW_REPLY].packets == 10);
	}
	TEST("...a join makes no flow, a put does; its packet is decided by the active policy")
	{
		other = known;
		other.key.local_port = 7301;
		other.flow.state = DFW_FLOW_UDP_REPLIED;
		cells[0] = other;
		CHECK(run_exchange(VPORT_VM, 1) == 0 && cells[0].result == DFW_EXCHANGE_NONE);
		other.op = DFW_EXCHANGE_PUT;
		cells[0] = other;
		CHECK(run_exchange(VPORT_VM, 1) == 1 && flows_of(VPORT_VM) == before + 2);
		cells[0] = (struct dfw_exchange){.key = other.key};
		CHECK(run_exchange(VPORT_VM, 1) == 1 && cells[0].flow.generation == 0);
		g = udp(&peer, &vm, 7000, 7301);
		expect(DFW_IN, &g, "passed");
		cells[0] = (struct dfw_exchange){.key = other.key};
		CHECK(run_exchange(VPORT_VM, 1) == 1 && cells[0].flow.generation != 0);
	}
	TEST("...a flow without an address of the vport is refused")
	{
		cells[0] = other;
		cells[0].key.local.bytes[15] = 9;
		CHECK(run_exchange(VPORT_VM, 1) == 0 && cells[0].result == DFW_EXCHANGE_FOREIGN);
	}
	TEST("...and a flow that ends elsewhere ends here")
	{
		cells[0] = (struct dfw_exchange){.key = known.key, .op = DFW_EXCHANGE_REMOVE};
		cells[1] = (struct dfw_exchange){.key = other.key, .op = DFW_EXCHANGE_REMOVE};
		CHECK(run_exchange(VPORT_VM, 2) == 2 && flows_of(VPORT_VM) == before);
		g = udp(&peer, &vm, 7000, 7300);
		expect(DFW_IN, &g, "default");
	}
	set_switches(VPORT_VM, DFW_VPORT_WATCHED | DFW_VPORT_SHARED);
	test_tombstones(cells, other);
	read_ring("changes", on_change);
	set_switches(VPORT_VM, 0);
}

static void expect_change(uint32_t kind)
{
	read_ring("changes", on_change);
	CHECK(nr_changes == 1 && changes[0].kind == kind);
}

static void expect_segment(bool out, uint8_t flags, uint32_t seq, uint32_t ack, size_t bytes)
{
	struct frame f = tcp(out, 7150, 80, flags, seq, ack, bytes);

	expect(out ? DFW_OUT : DFW_IN, &f, "passed");
}

static void test_uncollected(struct dfw_exchange *cells)
{
	TEST("short connections on one port report only that they open and close")
	{
		for (int i = 0; i < 2; i++) {
			expect_segment(true, TH_SYN, 100, 0, 0);
			expect_segment(false, TH_SYN | TH_ACK, 500, 101, 0);
			expect_segment(true, TH_ACK, 101, 501, 0);
			expect_change(DFW_CHANGE_OPENED);
			expect_segment(true, TH_RST, 101, 0, 0);
			expect_change(DFW_CHANGE_CLOSED);
		}
	}
	TEST("a connection that outlives its RST is reported as open again")
	{
		expect_segment(true, TH_ACK, 101, 501, 10);
		expect_segment(false, TH_ACK, 501, 111, 0);
		expect_change(DFW_CHANGE_OPENED);
	}
	TEST("a connection is known once it is collected, and then reports each change")
	{
		cells[0] = (struct dfw_exchange){.key = changes[0].key, .known_only = 1};
		cells[1] = (struct dfw_exchange){.key = changes[0].key};
		cells[2] = cells[0];
		CHECK(run_exchange(VPORT_VM, 3) == 2 && cells[0].result == DFW_EXCHANGE_NONE);
		expect_segment(true, TH_RST, 111, 0, 0);
		expect_change(DFW_CHANGE_STATE);
		expect_segment(true, TH_SYN, 9000, 0, 0);
		expect_change(DFW_CHANGE_STATE);
		CHECK(kill_flow(&cells[0].key) == 1);
	}
}

static void test_watched(void)
{
	struct dfw_exchange *cells = mmap(NULL, DFW_EXCHANGE_MAX * sizeof(*cells),
					  PROT_READ | PROT_WRITE, MAP_SHARED, fd_of("exchange"), 0);
	struct frame f, g;

	must(cells != MAP_FAILED, "exchange");
	read_ring("changes", on_change);
	TEST("an unwatched vport reports no flows")
	{
		CHECK(nr_changes == 0);
	}
	set_switches(VPORT_VM, DFW_VPORT_WATCHED);
	f = udp(&vm, &peer, 7100, 7000);
	g = udp(&peer, &vm, 7000, 7100);
	TEST("a UDP flow is reported when it is answered, and once more when it becomes a stream")
	{
		expect(DFW_OUT, &f, "passed");
		read_ring("changes", on_change);
		CHECK(nr_changes == 0);
		expect(DFW_IN, &g, "passed");
		expect(DFW_OUT, &f, "passed");
		expect_change(DFW_CHANGE_CLOSED);
		/* After two seconds the flow becomes a stream, and then keeps that state. */
		usleep(2100000);
		expect(DFW_IN, &g, "passed");
		read_ring("changes", on_change);
		CHECK(nr_changes == 1 && changes[0].slot == VPORT_VM &&
		      changes[0].kind == DFW_CHANGE_OPENED && changes[0].key.local_port == 7100);
	}
	TEST("collecting a flow needs only the descriptors; then it is reported again")
	{
		cells[0] = (struct dfw_exchange){.key = changes[0].key};
		cells[1] = (struct dfw_exchange){.key = changes[0].key, .result = 9};
		cells[1].key.local_port++;
		CHECK(run_exchange(VPORT_VM, 2) == 1);
		CHECK(cells[0].result == DFW_EXCHANGE_DONE);
		CHECK(cells[0].flow.state == DFW_FLOW_UDP_STREAM);
		CHECK(cells[0].flow.legs[DFW_ORIG].packets == 2);
		CHECK(cells[1].result == DFW_EXCHANGE_NONE);
		expect(DFW_OUT, &f, "passed");
		read_ring("changes", on_change);
		CHECK(nr_changes == 1 && changes[0].kind == DFW_CHANGE_TOUCHED);
	}
	TEST("an ended flow is reported and gone; a flow that another CPU holds is reported as "
	     "busy")
	{
		const struct dfw_flow_key key = changes[0].key;

		hold_flow(&key, true);
		CHECK(kill_flow(&key) == -EBUSY);
		read_ring("changes", on_change);
		CHECK(nr_changes == 0 && run_exchange(VPORT_VM, 1) == 0 &&
		      cells[0].result == DFW_EXCHANGE_BUSY);
		hold_flow(&key, false);
		CHECK(kill_flow(&key) == 1);
		read_ring("changes", on_change);
		CHECK(nr_changes == 1 && changes[0].kind == DFW_CHANGE_KILLED);
		CHECK(run_exchange(VPORT_VM, 1) == 0 && cells[0].result == DFW_EXCHANGE_NONE);
	}
	test_uncollected(cells);
	test_shared(cells);
	TEST("a held vport drops everything, and reports once that its VM sends")
	{
		const uint64_t begin_ns = monotonic_ns();

		set_switches(VPORT_VM, DFW_VPORT_HELD);
		read_ring("events", on_event);
		expect(DFW_IN, &g, "moving");
		read_ring("events", on_event);
		CHECK(nr_seen == 0);
		expect(DFW_OUT, &f, "moving");
		expect(DFW_OUT, &f, "moving");
		read_ring("events", on_event);
		/* A slow machine sends the second frame after the report's pause. */
		CHECK(nr_seen == 1 ||
		      (nr_seen == 2 && monotonic_ns() - begin_ns >= SECOND_NS / 10));
		set_switches(VPORT_VM, 0);
		expect(DFW_OUT, &f, "passed");
	}
	test_put(cells);
	test_ports_used_again(cells);
	munmap(cells, DFW_EXCHANGE_MAX * sizeof(*cells));
}

/* ---- XDP ------------------------------------------------------------------------------------- */

#define UPLINK 77 /* ifindex, of no device: BPF_PROG_RUN redirects nothing */
#define VLAN   5  /* which the bridge takes off */

static struct dfw_xdp *xdp;

/* Loads the XDP program with the maps of the tc object. */
static void load_xdp(void)
{
	struct bpf_map *map;

	xdp = dfw_xdp__open();
	must(xdp, "dfw_xdp");
	xdp->rodata->uplink_ifindex = UPLINK;
	bpf_object__for_each_map(map, xdp->obj) if (!bpf_map__is_internal(map))
		must(bpf_map__reuse_fd(map, fd_of(bpf_map__name(map))) == 0, bpf_map__name(map));
	must(dfw_xdp__load(xdp) == 0, "dfw_xdp");
}

static void switch_paths(bool on)
{
	const struct dfw_xdp_lease state = {.until_ns = on ? UINT64_MAX : 0};
	uint32_t zero = 0;

	must(bpf_map_update_elem(fd_of("path_state"), &zero, &state, BPF_ANY) == 0, "path_state");
}

static void put_path(const uint8_t *mac, uint16_t vlan, uint64_t until_ns)
{
	struct dfw_path wanted = {.until_ns = until_ns, .slot = (uint16_t)slot};
	struct dfw_path_key key = {.ifindex = UPLINK, .vlan = vlan};

	memcpy(key.mac, mac, sizeof(key.mac));
	wanted.seal = dfw_path_seal(&key, &wanted);
	must(bpf_map_update_elem(fd_of("paths"), &key, &wanted, BPF_ANY) == 0, "paths");
}

static uint32_t answer_bytes;

static uint32_t run_xdp(const struct frame *f)
{
	LIBBPF_OPTS(bpf_test_run_opts, options, .data_in = f->bytes,
		    .data_size_in = (uint32_t)f->len, .data_out = answer,
		    .data_size_out = sizeof(answer), .repeat = 1);
	must(bpf_prog_test_run_opts(bpf_program__fd(xdp->progs.dfw_xdp), &options) == 0,
	     "BPF_PROG_RUN of dfw_xdp");
	answer_bytes = options.data_size_out;
	return options.retval;
}

static uint64_t way_count(enum dfw_outcome way)
{
	struct dfw_outcome_counters *each = calloc((size_t)nr_cpus, sizeof(*each));
	uint32_t index = 0;
	uint64_t sum = 0;

	must(each && bpf_map_lookup_elem(fd_of("path_outcomes"), &index, each) == 0,
	     "path_outcomes");
	for (int cpu = 0; cpu < nr_cpus; cpu++)
		sum += ((uint64_t *)&each[cpu])[way];
	free(each);
	return sum;
}

/* Checks the verdict and the counted way. No reason may be counted, except `reason` if XDP
 * decides. */
static void expect_way(const struct frame *f, uint32_t verdict, enum dfw_outcome way,
		       const char *reason)
{
	struct dfw_direction_counters before = read_counters(DFW_IN), after;
	const struct dfw_reason_counter *then = (void *)&before, *now = (void *)&after;
	uint64_t ways = way_count(way);

	CHECK(run_xdp(f) == verdict);
	CHECK(way_count(way) == ways + 1);
	after = read_counters(DFW_IN);
	for (size_t i = 0; i < DFW_REASON_COUNT; i++)
		CHECK(now[i].packets - then[i].packets ==
		      (reason && strcmp(reason, names[i]) == 0));
	if (verdict == XDP_PASS)
		CHECK(answer_bytes == f->len && memcmp(answer, f->bytes, f->len) == 0);
}

/* The vport must have DFW_VPORT_GUARDS_DNS. */
static void test_dns_guard(void)
{
	TEST("dns-name, dns-unreadable: a query for a name of no rule, and a response")
	{
		static const char query[] = "\0\5\1\0\0\1\0\0\0\0\0\0\2ab\0\0\1\0\1";
		struct frame f = udp(&vm, &peer, 4000, 53);

		memcpy(f.bytes + f.len - 20, query, 20);
		frame_done(&f);
		expect(DFW_OUT, &f, "dns-name");
		CHECK(answer[f.len - 17] == 0x83);
		f = udp(&vm, &peer, 4000, 53);
		f.bytes[f.len - 18] = 0x80;
		frame_done(&f);
		expect(DFW_OUT, &f, "dns-unreadable");
	}
}

static void expect_dns(bool out, const char *message, size_t bytes)
{
	struct frame f = frame_ip(out ? &vm : &peer, out ? &peer : &vm, false, 17);

	frame_udp(&f, out ? 4001 : 53, out ? 53 : 4001, bytes);
	memcpy(f.bytes + f.len - bytes, message, bytes);
	frame_done(&f);
	expect(out ? DFW_OUT : DFW_IN, &f, "passed");
}

static void expect_request(uint16_t port, const char *request, const char *reason)
{
	const size_t bytes = strlen(request);
	struct frame f = tcp(true, port, 8443, TH_SYN, 99, 0, 0);

	expect(DFW_OUT, &f, "passed");
	f = tcp(false, port, 8443, TH_SYN | TH_ACK, 499, 100, 0);
	expect(DFW_IN, &f, "passed");
	f = tcp(true, port, 8443, TH_ACK, 100, 500, bytes);
	memcpy(f.bytes + f.len - bytes, request, bytes);
	frame_done(&f);
	expect(DFW_OUT, &f, reason);
}

/* The vport must have DFW_VPORT_NAMES. */
static void test_server_names(void)
{
	TEST("other-server-name, no-server-name, hello-segment: requests to a resolved address")
	{
		static const char query[] = "\0\5\1\0\0\1\0\0\0\0\0\0\1a\1b\0\0\1\0\1";
		static const char response[] = "\0\5\201\0\0\1\0\1\0\0\0\0\1a\1b\0\0\1\0\1"
					       "\300\14\0\1\0\1\0\0\1\0\0\4\12\1\0\1";
		const struct frame syn = tcp(true, 4103, 8443, TH_SYN, 99, 0, 10);

		expect_dns(true, query, sizeof(query) - 1);
		expect_dns(false, response, sizeof(response) - 1);
		expect_request(4100, "GET / HTTP/1.1\r\nHost: a.b\r\n\r\n", "passed");
		expect_request(4101, "GET / HTTP/1.1\r\nHost: c.b\r\n\r\n", "other-server-name");
		expect_request(4102, "SSH-2.0-OpenSSH\r\n", "no-server-name");
		expect(DFW_OUT, &syn, "hello-segment");
	}
	TEST("dns-segment: a part of an answer overtakes its start")
	{
		struct frame f = tcp(true, 4104, 53, TH_SYN, 99, 0, 0);

		expect(DFW_OUT, &f, "passed");
		f = tcp(false, 4104, 53, TH_SYN | TH_ACK, 499, 100, 0);
		expect(DFW_IN, &f, "passed");
		f = tcp(true, 4104, 53, TH_ACK, 100, 500, 0);
		expect(DFW_OUT, &f, "passed");
		f = tcp(false, 4104, 53, TH_ACK, 510, 100, 10);
		expect(DFW_IN, &f, "dns-segment");
		f = tcp(false, 4104, 53, TH_ACK, 500, 100, 20);
		expect(DFW_IN, &f, "passed");
	}
}

static void test_xdp_kinds(void)
{
	struct frame f, plain = udp(&peer, &vm, 7400, 5000);

	TEST("XDP: a frame without a valid path passes")
	{
		switch_paths(false);
		expect_way(&plain, XDP_PASS, DFW_OUTCOME_OFF, NULL);
		switch_paths(true);
		expect_way(&plain, XDP_PASS, DFW_OUTCOME_UNLEARNT, NULL);
		put_path(vm.mac, 0, 1);
		expect_way(&plain, XDP_PASS, DFW_OUTCOME_UNLEARNT, NULL);
		put_path(vm.mac, 0, UINT64_MAX);
		f = arp(&peer, peer.ip4, 1);
		expect_way(&f, XDP_PASS, DFW_OUTCOME_GROUP, NULL);
		memcpy(f.bytes, vm.mac, 6);
		expect_way(&f, XDP_PASS, DFW_OUTCOME_ETHERTYPE, NULL);
		f = udp(&peer, &stranger, 7400, 5000);
		put_path(stranger.mac, 0, UINT64_MAX);
		expect_way(&f, XDP_PASS, DFW_OUTCOME_UNLEARNT, NULL);
	}
	TEST("XDP: any unusual frame passes untouched")
	{
		f = icmp(&peer, &vm, false, 8, NULL);
		expect_way(&f, XDP_PASS, DFW_OUTCOME_NOT_PLAIN, NULL);
		f = plain;
		f.bytes[f.len - 1] ^= 1;
		expect_way(&f, XDP_PASS, DFW_OUTCOME_NOT_PLAIN, NULL);
		f = plain;
		f.bytes[24] ^= 1;
		expect_way(&f, XDP_PASS, DFW_OUTCOME_NOT_PLAIN, NULL);
		f = plain;
		frame_tag(&f, 0x8100, 0);
		expect_way(&f, XDP_PASS, DFW_OUTCOME_TAGS, NULL);
		f = tcp(false, 7400, 7401, TH_ACK, 1, 1, 0);
		expect_way(&f, XDP_PASS, DFW_OUTCOME_UNDECIDED, NULL);
	}
	TEST("XDP: a frame that a rule may allow, log, reject or limit passes untouched")
	{
		expect_way(&plain, XDP_PASS, DFW_OUTCOME_UNDECIDED, NULL);
		f = udp(&peer, &vm, 7400, 6000);
		expect_way(&f, XDP_PASS, DFW_OUTCOME_UNDECIDED, NULL);
	}
	TEST("XDP: a frame that a rule denies is dropped and counted")
	{
		f = udp(&peer, &vm, 7400, 7400);
		expect_way(&f, XDP_DROP, DFW_OUTCOME_DROPPED, "default");
		f = tcp(false, 7400, 7401, TH_SYN, 1, 0, 0);
		expect_way(&f, XDP_DROP, DFW_OUTCOME_DROPPED, "default");
		use_vport(VPORT_UNREADY);
		put_path(vm.mac, 0, UINT64_MAX);
		expect_way(&f, XDP_PASS, DFW_OUTCOME_NOT_READY, NULL);
		use_vport(VPORT_VM);
		put_path(vm.mac, 0, UINT64_MAX);
		expect_way(&f, XDP_DROP, DFW_OUTCOME_DROPPED, "default");
	}
}

static void test_xdp_flows(void)
{
	struct frame f = udp(&vm, &peer, 7500, 7000), reply = udp(&peer, &vm, 7000, 7500);

	TEST("XDP: the packets of a flow pass, whether it is half-open or confirmed")
	{
		expect_way(&reply, XDP_DROP, DFW_OUTCOME_DROPPED, "default");
		expect(DFW_OUT, &f, "passed");
		expect_way(&reply, XDP_PASS, DFW_OUTCOME_UNDECIDED, NULL);
		expect(DFW_IN, &reply, "passed");
		expect_way(&reply, XDP_PASS, DFW_OUTCOME_UNDECIDED, NULL);
	}
	TEST("XDP: a frame is judged without the tag that the bridge takes off, and passes with it")
	{
		f = udp(&peer, &vm, 7400, 7400);
		frame_tag(&f, 0x8100, VLAN);
		frame_tag(&reply, 0x8100, VLAN);
		expect_way(&f, XDP_PASS, DFW_OUTCOME_UNLEARNT, NULL);
		put_path(vm.mac, VLAN, UINT64_MAX);
		expect_way(&f, XDP_DROP, DFW_OUTCOME_DROPPED, "default");
		expect_way(&reply, XDP_PASS, DFW_OUTCOME_UNDECIDED, NULL);
	}
}

static void test_xdp(void)
{
	load_xdp();
	test_xdp_kinds();
	test_xdp_flows();
	dfw_xdp__destroy(xdp);
}

int main(int argc, char **argv)
{
	static const struct dfw_addr addresses[] = {VM_ADDRESSES};
	const struct policy_vport vports[NR_VPORTS] = {
		{.name = "vm", .addresses = addresses, .nr_addresses = 3, .here = true},
		{.name = "tight", .profile = "tight", .here = true},
		{.name = "unready", .here = true},
		{.name = "flooded", .profile = "flooded", .here = true},
	};
	struct dfw_vport_config config = {
		.nr_macs = 1,
		.macs = {{VM_MAC, {0}}},
		.addresses = {VM_ADDRESSES},
		.nr_addresses = 3,
	};
	struct policy_errors errors = {};
	struct compiled *compiled = NULL;
	struct policy *policy;

	if (argc > 2) {
		fprintf(stderr, "usage: prog_run [OBJECT]\n");
		return 2;
	}
	if (geteuid() != 0) {
		printf("ok 1 - BPF_PROG_RUN # SKIP needs root\n1..1\n");
		return EXIT_SUCCESS;
	}
	policy = must_parse(policy_text);
	if (!policy || policy_compile(policy, vports, NR_VPORTS, &compiled, &errors) < 0) {
		policy_errors_print(&errors, stderr);
		return EXIT_FAILURE;
	}
	load_object(argc == 2 ? argv[1] : NULL);
	load_tables(compiled);
	for (uint32_t vport = 0; vport < NR_VPORTS; vport++) {
		config.flags = vport == VPORT_UNREADY ? 0 : DFW_VPORT_READY;
		load_vport(compiled, vport, config);
	}
	flip(2);
	use_vport(VPORT_VM);

	test_link();
	test_network();
	test_flows();
	test_rules();
	test_watched();
	test_spoiled(&vm, &peer, send_frame);
	test_xdp();

	compiled_free(compiled);
	policy_free(policy);
	policy = must_parse(policy_with_names);
	must(policy && policy_compile(policy, vports, NR_VPORTS, &compiled, &errors) == 0,
	     "the policy with names");
	load_tables(compiled);
	config.flags = DFW_VPORT_READY | DFW_VPORT_GUARDS_DNS | DFW_VPORT_NAMES;
	load_vport(compiled, VPORT_VM, config);
	use_vport(VPORT_VM);
	flip(1000);
	test_dns_guard();
	test_server_names();
	/* BPF_PROG_RUN cannot request offloads. datapath/offload.sh does that on a tap, and
	 * steering/steering.sh has the devices of an inspector. world_learn has pending
	 * addresses. */
	TEST("every reason that a frame can cause was seen by its name")
	{
		for (size_t i = 0; i < DFW_REASON_COUNT; i++)
			if (!seen[i] && i != DFW_REASON_NO_VPORT && i != DFW_REASON_FLOW_MEMORY &&
			    i != DFW_REASON_FLOW_BUSY && i != DFW_REASON_INTERNAL &&
			    i != DFW_REASON_OFFLOAD && i != DFW_REASON_INSPECTOR_DOWN &&
			    i != DFW_REASON_INSPECTOR_BUSY && i != DFW_REASON_ADDRESS_PENDING &&
			    i != DFW_REASON_ADOPTING) {
				CHECK(seen[i]);
				printf("# %s\n", names[i]);
			}
	}
	policy_errors_free(&errors);
	compiled_free(compiled);
	policy_free(policy);
	bpf_object__close(object);
	return check_done();
}
