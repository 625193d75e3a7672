// SPDX-License-Identifier: GPL-2.0
/*
 * Tests `mirror` and `inspect` in user space, with a clock that the test moves. The test plays the
 * devices: it keeps the frames that are sent to them, and decides which ones come back, and when.
 * steering/steering.sh has the same on real devices.
 */
#include "selftests/support/check.h"
#include "common/base/util.h"
#include "selftests/support/native_bpf/host_datapath.h"
#include "selftests/support/native_bpf/frames.h"
#include "selftests/support/policy_active.h"

#define VM_MAC {2, 0, 0, 0, 0, 2}
#define TAG    77

enum { MIRROR = 1, TO_VM, FROM_VM, VPORT = HOST_IFINDEX };

static const struct side vm = {VM_MAC, {10, 0, 0, 2}, {0xfd, 0, [15] = 2}};
static const struct side peer = {{2, 0, 0, 0, 0, 1}, {10, 0, 0, 1}, {0xfd, 0, [15] = 1}};
static const struct hosted_vport vport = {
	.name = "vm",
	.macs = {{VM_MAC, {0}}},
	.nr_macs = 1,
	.addresses = {{{[10] = 0xff, 0xff, 10, 0, 0, 2}}, {{0xfd, 0, [15] = 2}}},
	.nr_addresses = 2,
	.vlans = {7},
	.nr_vlans = 1,
};

/* ---- Devices --------------------------------------------------------------------------------- */

/* A frame that a device has got, with all tags in its bytes. */
struct sent {
	struct frame frame;
	uint32_t ifindex;
	uint32_t mark;
	uint64_t flags;
};

static struct {
	struct sent list[2 * DFW_INSPECTION_WINDOW];
	size_t nr;
} queue;
static struct sent copy, delivery; /* the last frames for the mirror and for the vport */
static size_t nr_copies, nr_deliveries;

static struct sent sent_of(const context_t *skb, uint32_t ifindex, uint64_t flags)
{
	struct sent sent = {.ifindex = ifindex, .mark = skb->mark, .flags = flags};

	frame_add(&sent.frame, skb->bytes, skb->len);
	if (skb->vlan_present)
		frame_tag(&sent.frame, ETH_P_8021Q, (uint16_t)skb->vlan_tci);
	return sent;
}

static long transmit(const context_t *original, uint32_t ifindex, __u64 flags)
{
	context_t skb = *original;

	if (ifindex == MIRROR) {
		copy = sent_of(original, ifindex, flags);
		nr_copies++;
		return 0;
	}
	if (ifindex == VPORT) {
		delivery = sent_of(original, ifindex, flags);
		nr_deliveries++;
		return 0;
	}
	skb.bytes = NULL;
	skb.ifindex = ifindex;
	host_skb_put(&skb, original->bytes, original->len, original->len);
	if (dfw_ips_out(&skb) == TC_ACT_UNSPEC && queue.nr < ARRAY_SIZE(queue.list))
		queue.list[queue.nr++] = sent_of(&skb, ifindex, flags);
	host_skb_drop(&skb);
	return 0;
}

/* Makes an skb of a received frame. The kernel strips the outer tag. */
static context_t skb_of(const struct frame *f, uint32_t ifindex)
{
	context_t skb = {.ifindex = ifindex};

	host_skb_put(&skb, f->bytes, (uint32_t)f->len, (uint32_t)f->len);
	bpf_skb_vlan_pop(&skb);
	return skb;
}

static void comes_back(const struct sent *sent)
{
	context_t skb = skb_of(&sent->frame, sent->ifindex == TO_VM ? FROM_VM : TO_VM);

	CHECK(dfw_ips_in(&skb) == TC_ACT_SHOT);
	host_skb_drop(&skb);
}

static bool is_probe(const struct sent *sent)
{
	return get16(sent->frame.bytes + 12) == DFW_PROBE_ETHERTYPE;
}

enum inspector { PASSES, BLOCKS, LOSES_ALL };

/* Lets the inspector work off its queue. Returns the number of packets that reach the vport. */
static size_t inspect(enum inspector inspector)
{
	const size_t before = nr_deliveries;

	for (size_t i = 0; i < queue.nr; i++)
		if (inspector == PASSES || (inspector == BLOCKS && is_probe(&queue.list[i])))
			comes_back(&queue.list[i]);
	queue.nr = 0;
	return nr_deliveries - before;
}

static const struct sent *last_sent(void)
{
	return &queue.list[queue.nr ? queue.nr - 1 : 0];
}

static uint32_t inner_tag(void)
{
	return get16(last_sent()->frame.bytes + 18);
}

static struct dfw_steered_device *device(uint32_t ifindex)
{
	return host_map_lookup(&steered_devices, &ifindex);
}

/* ---- Packets --------------------------------------------------------------------------------- */

static struct dfw_vport_config *config(void)
{
	return vport_config(0, current.generation & 1);
}

static void steer(const char *rule, struct dfw_steering steering)
{
	const uint32_t id = policy_rule_id("t", rule);

	steering.mirror = MIRROR;
	steering.inspector[DFW_IN] = TO_VM;
	steering.inspector[DFW_OUT] = FROM_VM;
	host_map_update(&steered_rules, &id,
			&(struct dfw_steered_rule){.present = steering, .next = steering}, BPF_ANY);
}

/* Starts with new flows and an inspector that has seen nothing. */
static void begin(struct dfw_steering steering)
{
	host_put_vport(0, 0, 0, 0);
	enforce_for(&vport, "default in drop\ndefault out drop\ntier t {\n"
			    "  web: allow in service tcp 80, udp 80\n"
			    "  other: allow in service udp 81\n"
			    "  bare: allow in service udp 82 stateless\n}\n");
	config()->flags |= DFW_VPORT_STEERED;
	config()->steering_tag = TAG;
	host_map_clear(*(struct host_map **)&inspection_windows);
	host_map_clear(&inspected_sessions);
	for (uint32_t ifindex = 0; ifindex <= FROM_VM; ifindex++) {
		const uint32_t others[] = {[TO_VM] = FROM_VM, [FROM_VM] = TO_VM};

		host_map_update(&steered_devices, &ifindex,
				&(struct dfw_steered_device){.other = others[ifindex]}, BPF_ANY);
	}
	steer("web", steering);
	queue.nr = nr_copies = nr_deliveries = 0;
}

/* Sends a frame. Returns "inspected", or the reason that is counted for it. */
static const char *send_frame(enum dfw_direction direction, struct frame f)
{
	const struct dfw_direction_counters before = *host_counters(0, direction);
	const struct dfw_reason_counter *then = (const void *)&before;
	const struct dfw_reason_counter *now = (void *)host_counters(0, direction);
	context_t skb = skb_of(&f, VPORT);
	const int action = host_run(0, direction, &skb);
	const struct sent after = sent_of(&skb, VPORT, 0);

	if (action == TC_ACT_REDIRECT)
		transmit(&skb, skb.redirect_ifindex, skb.redirect_flags);
	host_skb_drop(&skb);
	if (action == TC_ACT_REDIRECT)
		return "inspected";
	if (after.mark || after.frame.len != f.len ||
	    memcmp(after.frame.bytes, f.bytes, f.len) != 0)
		return "changed";
	for (uint32_t i = 0; i < DFW_REASON_COUNT; i++)
		if (now[i].packets != then[i].packets &&
		    (i == DFW_REASON_PASSED) == (action == TC_ACT_UNSPEC))
			return host_reason_names[i];
	return "not counted";
}

static struct frame udp(enum dfw_direction direction, uint16_t port, size_t bytes)
{
	struct frame f;

	if (direction == DFW_IN) {
		f = frame_ip(&peer, &vm, false, 17);
		frame_udp(&f, 40000, port, bytes);
	} else {
		f = frame_ip(&vm, &peer, false, 17);
		frame_udp(&f, port, 40000, bytes);
	}
	frame_done(&f);
	return f;
}

static const char *ask(uint16_t port, size_t bytes)
{
	return send_frame(DFW_IN, udp(DFW_IN, port, bytes));
}

static const char *answer(uint16_t port, size_t bytes)
{
	return send_frame(DFW_OUT, udp(DFW_OUT, port, bytes));
}

static const char *segment(enum dfw_direction direction, uint8_t flags, uint32_t seq, uint32_t ack,
			   size_t bytes)
{
	const struct tcp_fields in = {40000, 80, seq, ack, flags, 60000, .bytes = bytes};
	const struct tcp_fields out = {80, 40000, seq, ack, flags, 60000, .bytes = bytes};
	struct frame f;

	if (direction == DFW_IN) {
		f = frame_ip(&peer, &vm, true, 6);
		frame_tcp(&f, &in);
	} else {
		f = frame_ip(&vm, &peer, true, 6);
		frame_tcp(&f, &out);
	}
	frame_done(&f);
	return send_frame(direction, f);
}

/* Whether the frame is `f` behind these many tags, of which the outer one is the vport's. */
static bool is_tagged(const struct sent *sent, const struct frame *f, size_t nr_tags)
{
	const size_t tag_bytes = nr_tags * VLAN_BYTES;

	if (nr_tags && get32(sent->frame.bytes + 12) != (0x81000000 | TAG))
		return false;
	return sent->frame.len == f->len + tag_bytes &&
	       memcmp(sent->frame.bytes, f->bytes, 12) == 0 &&
	       memcmp(sent->frame.bytes + 12 + tag_bytes, f->bytes + 12, f->len - 12) == 0;
}

/* ---- Tests ----------------------------------------------------------------------------------- */

#define MIRRORS	   DFW_STEERING_MIRRORS
#define INSPECTS   DFW_STEERING_INSPECTS
#define FAILS_OPEN (DFW_STEERING_INSPECTS | DFW_STEERING_FAILS_OPEN)

static void test_mirror(void)
{
	TEST("a mirror gets both directions of its rule's flows with one tag, and no other flow")
	{
		const struct frame reply = udp(DFW_OUT, 80, 20);

		begin((struct dfw_steering){.flags = MIRRORS});
		for (int i = 0; i < 3; i++) {
			CHECK_TEXT(ask(80, 10), "passed");
			CHECK_TEXT(answer(80, 20), "passed");
			CHECK_TEXT(ask(81, 10), "passed");
			CHECK_TEXT(answer(81, 10), "passed");
		}
		CHECK_TEXT(ask(83, 10), "default");
		CHECK(nr_copies == 6 && device(MIRROR)->sent == 6 && is_tagged(&copy, &reply, 1));
	}
	TEST("a new clause reaches an open flow")
	{
		steer("other", (struct dfw_steering){.flags = MIRRORS});
		CHECK_TEXT(ask(81, 10), "passed");
		CHECK(nr_copies == 7);
		host_map_clear(*(struct host_map **)&steered_rules);
		CHECK_TEXT(ask(81, 10), "passed");
		CHECK(nr_copies == 7);
	}
	TEST("a stateless rule's later fragments are mirrored, too")
	{
		const struct frame whole = udp(DFW_IN, 82, 200);

		begin((struct dfw_steering){});
		steer("bare", (struct dfw_steering){.flags = MIRRORS});
		CHECK_TEXT(send_frame(DFW_IN, frame_fragment(&whole, 0, 104, true, 5)), "passed");
		CHECK_TEXT(send_frame(DFW_IN, frame_fragment(&whole, 104, 104, false, 5)),
			   "passed");
		CHECK(nr_copies == 2);
	}
}

static void test_way_back(void)
{
	TEST("a packet leaves with two tags, and comes back to its side of the vport without them")
	{
		for (int trunk = 0; trunk < 2; trunk++) {
			begin((struct dfw_steering){.flags = INSPECTS});
			for (int way = 0; way < DFW_DIRECTIONS; way++) {
				struct frame f = udp(way, 80, 30);

				if (trunk)
					frame_tag(&f, ETH_P_8021Q, 0xa007);
				CHECK_TEXT(send_frame(way, f), "inspected");
				CHECK(last_sent()->ifindex == (way == DFW_IN ? TO_VM : FROM_VM));
				CHECK(is_tagged(last_sent(), &f, 2));
				CHECK(inspect(PASSES) == 1 && is_tagged(&delivery, &f, 0));
				CHECK(delivery.mark == DFW_MARK_PASS);
				CHECK(delivery.flags == (way == DFW_IN ? 0 : BPF_F_INGRESS));
			}
			CHECK(device(TO_VM)->sent == 1 && device(TO_VM)->returned == 1);
		}
	}
	TEST("a frame comes back only soon, with two tags, and to the vport that still has the tag")
	{
		struct sent sent, other;

		begin((struct dfw_steering){.flags = INSPECTS});
		CHECK_TEXT(ask(80, 10), "inspected");
		other = sent = *last_sent();
		other.frame.bytes[15]++;
		comes_back(&other);
		other = sent;
		other.ifindex = FROM_VM;
		comes_back(&other);
		other = (struct sent){udp(DFW_IN, 80, 10), .ifindex = TO_VM};
		comes_back(&other);
		frame_tag(&other.frame, ETH_P_8021Q, TAG);
		comes_back(&other);
		config()->steering_tag++;
		comes_back(&sent);
		config()->steering_tag--;
		host_now_ns += 3 * NS_PER_SECOND;
		comes_back(&sent);
		CHECK(nr_deliveries == 0 && device(TO_VM)->lost + device(FROM_VM)->lost == 6);
		host_now_ns -= 3 * NS_PER_SECOND;
		comes_back(&sent);
		CHECK(nr_deliveries == 1);
	}
	TEST("a vport in monitor mode is mirrored, but not inspected")
	{
		begin((struct dfw_steering){.flags = INSPECTS | MIRRORS});
		config()->flags |= DFW_VPORT_MONITOR;
		CHECK_TEXT(ask(80, 10), "passed");
		CHECK(nr_copies == 1 && queue.nr == 0);
	}
	TEST("a transparent vport's packet that fails a check is still mirrored")
	{
		begin((struct dfw_steering){.flags = DFW_STEERING_MIRRORS});
		CHECK_TEXT(segment(DFW_IN, TH_ACK, 1, 1, 10), "tcp-no-flow");
		config()->profile.flags |= DFW_PROFILE_TRANSPARENT;
		CHECK_TEXT(segment(DFW_IN, TH_ACK, 1, 1, 10), "passed");
		CHECK(nr_copies == 1);
	}
	TEST("...and is dropped if any rule of the vport inspects")
	{
		config()->flags |= DFW_VPORT_INSPECTED;
		CHECK_TEXT(segment(DFW_IN, TH_ACK, 1, 1, 10), "tcp-no-flow");
	}
}

/* Sends a packet every tenth of a second, and returns the verdict of the last. */
static const char *ask_for(uint64_t seconds, enum inspector inspector)
{
	const char *verdict = NULL;

	for (uint64_t i = 0; i < 10 * seconds; i++) {
		inspect(inspector);
		host_now_ns += NS_PER_SECOND / 10;
		verdict = ask(80, 10);
	}
	return verdict;
}

static void test_outages(void)
{
	TEST("without dfwd, fail closed notices an outage and its end, and keeps the inner tag")
	{
		uint32_t tag;

		begin((struct dfw_steering){.flags = INSPECTS});
		CHECK_TEXT(ask_for(2, PASSES), "inspected");
		tag = inner_tag();
		CHECK_TEXT(ask_for(2, LOSES_ALL), "inspector-down");
		CHECK_TEXT(ask_for(1, PASSES), "inspected");
		CHECK(inner_tag() == tag);
	}
	TEST("fail open passes meanwhile, and then gives both directions one new inner tag")
	{
		uint32_t tag;

		begin((struct dfw_steering){.flags = FAILS_OPEN});
		CHECK_TEXT(ask_for(2, PASSES), "inspected");
		tag = inner_tag();
		CHECK_TEXT(ask_for(2, LOSES_ALL), "passed");
		CHECK_TEXT(ask_for(1, PASSES), "inspected");
		CHECK(inner_tag() != tag);
		tag = inner_tag();
		CHECK_TEXT(answer(80, 10), "inspected");
		CHECK(inner_tag() == tag);
	}
	TEST("an inspector that blocks every packet does not count as down")
	{
		begin((struct dfw_steering){.flags = FAILS_OPEN});
		CHECK_TEXT(ask_for(5, BLOCKS), "inspected");
		CHECK(nr_deliveries == 0);
	}
	TEST("...nor does one that is so slow that its probes are late")
	{
		begin((struct dfw_steering){.flags = FAILS_OPEN});
		for (size_t i = 0; i < 50; i++) {
			host_now_ns += NS_PER_SECOND / 10;
			CHECK_TEXT(ask(80, 10), "inspected");
			comes_back(last_sent());
		}
	}
	TEST("a missing inspector, or a vport without a tag, fails as the rule says")
	{
		const uint32_t ifindex = TO_VM;

		begin((struct dfw_steering){.flags = INSPECTS});
		config()->steering_tag = 0;
		CHECK_TEXT(ask(80, 10), "inspector-down");
		config()->steering_tag = TAG;
		bpf_map_delete_elem(&steered_devices, &ifindex);
		CHECK_TEXT(ask(80, 10), "inspector-down");
		steer("web", (struct dfw_steering){.flags = FAILS_OPEN});
		CHECK_TEXT(ask(80, 10), "passed");
	}
}

static void test_window(void)
{
	TEST("a vport has at most a window of packets at a slow inspector, even with fail open")
	{
		begin((struct dfw_steering){.flags = FAILS_OPEN});
		for (int i = 0; i < DFW_INSPECTION_WINDOW; i++)
			CHECK_TEXT(ask(80, 10), "inspected");
		CHECK_TEXT(ask(80, 10), "inspector-busy");
		CHECK_TEXT(answer(80, 10), "inspected");
		CHECK(inspect(PASSES) == DFW_INSPECTION_WINDOW + 1);
		CHECK_TEXT(ask(80, 10), "inspected");
	}
	TEST("a GSO frame that is larger than the window is dropped, and sends no probe")
	{
		const struct frame f = udp(DFW_IN, 80, DFW_INSPECTION_WINDOW + 1);
		context_t skb = skb_of(&f, VPORT);

		begin((struct dfw_steering){.flags = INSPECTS});
		skb.gso_size = 1;
		skb.gso_type = GSO_UDP_SEGMENTS;
		skb.ip_summed = CHECKSUM_UNNECESSARY;
		CHECK(host_run(0, DFW_IN, &skb) == TC_ACT_SHOT && queue.nr == 0);
		CHECK(host_counters(0, DFW_IN)->inspector_busy.packets > DFW_INSPECTION_WINDOW);
		host_skb_drop(&skb);
	}
	TEST("a guest's frame that looks like a probe acknowledges nothing")
	{
		struct sent probe, forged;

		begin((struct dfw_steering){.flags = INSPECTS});
		for (int i = 0; i <= DFW_INSPECTION_WINDOW; i++)
			ask(80, 10);
		probe = forged = *last_sent();
		frame_tag(&forged.frame, ETH_P_8021Q, 1);
		frame_tag(&forged.frame, ETH_P_8021Q, TAG);
		comes_back(&forged);
		CHECK_TEXT(ask(80, 10), "inspector-busy");
		comes_back(&probe);
		CHECK_TEXT(ask(80, 10), "inspected");
	}
	TEST("packets that the inspector blocks do not use the window up")
	{
		begin((struct dfw_steering){.flags = INSPECTS});
		for (int i = 0; i < 10 * DFW_INSPECTION_WINDOW; i++) {
			CHECK_TEXT(ask(80, 10), "inspected");
			inspect(BLOCKS);
		}
	}
	TEST("a full window opens again after its probes were lost")
	{
		begin((struct dfw_steering){.flags = INSPECTS});
		for (int i = 0; i <= DFW_INSPECTION_WINDOW; i++)
			ask(80, 10);
		inspect(LOSES_ALL);
		CHECK_TEXT(ask(80, 10), "inspector-busy");
		CHECK_TEXT(ask_for(1, PASSES), "inspected");
	}
}

/* Opens a connection with this sequence number, and returns its inner tag. */
static uint32_t connects(uint32_t seq)
{
	uint32_t tag;

	CHECK_TEXT(segment(DFW_IN, TH_SYN, seq, 0, 0), "inspected");
	tag = inner_tag();
	CHECK_TEXT(segment(DFW_OUT, TH_SYN | TH_ACK, 0, seq + 1, 0), "inspected");
	CHECK(inner_tag() == tag);
	CHECK_TEXT(segment(DFW_IN, TH_ACK, seq + 1, 1, 0), "inspected");
	CHECK(inspect(PASSES) == 3);
	return tag;
}

static void test_first(void)
{
	uint32_t tag = 0;

	TEST("only payload that has come back counts towards `first`")
	{
		begin((struct dfw_steering){.flags = INSPECTS, .first_bytes = 1000});
		tag = connects(100);
		for (int i = 0; i < 10; i++) {
			CHECK_TEXT(segment(DFW_IN, TH_ACK, 101, 1, 999), "inspected");
			inspect(BLOCKS);
		}
		CHECK_TEXT(segment(DFW_IN, TH_ACK, 101, 1, 999), "inspected");
		inspect(PASSES);
		CHECK_TEXT(segment(DFW_OUT, TH_ACK, 1, 1100, 1), "inspected");
		inspect(PASSES);
		CHECK_TEXT(segment(DFW_IN, TH_ACK, 1100, 2, 10), "passed");
		CHECK_TEXT(ask(80, 10), "inspected");
	}
	TEST("the next connection on those ports is inspected again, with another inner tag")
	{
		CHECK_TEXT(segment(DFW_IN, TH_RST, 1110, 0, 0), "passed");
		inspect(PASSES);
		CHECK(connects(500000) != tag);
		CHECK_TEXT(segment(DFW_IN, TH_ACK, 500001, 1, 10), "inspected");
	}
	TEST("a SYN in the middle of a connection does not change its inner tag")
	{
		tag = inner_tag();
		CHECK_TEXT(segment(DFW_IN, TH_SYN, 900000, 0, 0), "inspected");
		CHECK_TEXT(segment(DFW_IN, TH_ACK, 500011, 1, 10), "inspected");
		CHECK(inner_tag() == tag);
	}
}

/* Sends a datagram from each of many ports and addresses to the vport in `slot`. */
static void call_often(uint32_t slot, uint32_t calls)
{
	for (uint32_t i = 0; i < calls; i++) {
		struct side caller = peer;
		struct frame f;
		context_t skb;

		caller.ip4[2] = (uint8_t)(1 + i / 50000);
		f = frame_ip(&caller, &vm, false, 17);
		frame_udp(&f, (uint16_t)(1024 + i % 50000), 80, 10);
		frame_done(&f);
		skb = skb_of(&f, VPORT + slot);
		if (CHECK(host_run(slot, DFW_IN, &skb) == TC_ACT_REDIRECT))
			transmit(&skb, skb.redirect_ifindex, skb.redirect_flags);
		host_skb_drop(&skb);
		inspect(BLOCKS);
		host_now_ns += NS_PER_SECOND / 10000;
	}
}

static void test_inner_tags(void)
{
	TEST("a neighbour's 80,000 flows change neither a flow's inner tag nor its count")
	{
		uint32_t tag;

		begin((struct dfw_steering){.flags = INSPECTS, .first_bytes = 1000});
		host_put_vport(1, 0, 0, 0);
		host_twin(current.generation & 1, 0, 1);
		vport_config(1, current.generation & 1)->steering_tag = TAG + 1;
		tag = connects(100);
		CHECK_TEXT(segment(DFW_IN, TH_ACK, 101, 1, 999), "inspected");
		inspect(PASSES);
		call_often(1, 80000);
		CHECK_TEXT(segment(DFW_IN, TH_ACK, 1100, 1, 1), "inspected");
		CHECK(inner_tag() == tag && inspect(PASSES) == 1);
		CHECK_TEXT(segment(DFW_IN, TH_ACK, 1101, 1, 1), "passed");
	}
	TEST("a new SYN on live ports has a tag of its own, and the live connection keeps its tag")
	{
		for (uint64_t first = 0; first <= 1000; first += 1000) {
			uint32_t live, new;

			begin((struct dfw_steering){.flags = INSPECTS, .first_bytes = first});
			live = connects(100);
			CHECK_TEXT(segment(DFW_IN, TH_SYN, 900000, 0, 0), "inspected");
			new = inner_tag();
			CHECK(new != live);
			CHECK_TEXT(segment(DFW_IN, TH_ACK, 101, 1, 10), "inspected");
			CHECK(inner_tag() == live && inspect(PASSES) == 2);
			CHECK(connects(900000) == new);
			CHECK_TEXT(segment(DFW_IN, TH_ACK, 900001, 1, 10), "inspected");
			CHECK(inner_tag() == new);
		}
	}
	TEST("...and is inspected although the live connection has passed `first`")
	{
		begin((struct dfw_steering){.flags = INSPECTS, .first_bytes = 1000});
		connects(100);
		CHECK_TEXT(segment(DFW_IN, TH_ACK, 101, 1, 1000), "inspected");
		inspect(PASSES);
		CHECK_TEXT(segment(DFW_IN, TH_ACK, 1101, 1, 1), "passed");
		connects(900000);
		CHECK_TEXT(segment(DFW_IN, TH_ACK, 900001, 1, 10), "inspected");
	}
	TEST("...and its payload does not count towards `first` of a blocked connection")
	{
		begin((struct dfw_steering){.flags = INSPECTS, .first_bytes = 1000});
		connects(100);
		CHECK_TEXT(segment(DFW_IN, TH_SYN, 900000, 0, 1000), "inspected");
		CHECK(inspect(PASSES) == 1);
		CHECK_TEXT(segment(DFW_IN, TH_ACK, 101, 1, 10), "inspected");
	}
	TEST("all fragments of a datagram have the tag of its flow")
	{
		const struct frame whole = udp(DFW_IN, 80, 200);
		uint32_t tag;

		begin((struct dfw_steering){.flags = INSPECTS});
		CHECK_TEXT(send_frame(DFW_IN, frame_fragment(&whole, 0, 104, true, 5)),
			   "inspected");
		tag = inner_tag();
		CHECK_TEXT(send_frame(DFW_IN, frame_fragment(&whole, 104, 104, false, 5)),
			   "inspected");
		CHECK(inner_tag() == tag);
	}
	TEST("the connection after a killed one has another tag")
	{
		const struct dfw_flow_key key = {.local = vport.addresses[1],
						 .remote = {{0xfd, 0, [15] = 1}},
						 .local_port = 80,
						 .remote_port = 40000,
						 .protocol = 6};
		uint32_t tag;

		begin((struct dfw_steering){.flags = INSPECTS});
		tag = connects(100);
		CHECK(host_sweep(0, DFW_SWEEP_KILL, &key) == 1);
		host_now_ns += NS_PER_SECOND / 10;
		CHECK(connects(900000) != tag);
	}
}

static void test_copies(void)
{
	TEST("neither a copy nor a packet of a mirror's tunnel is copied, but other traffic is")
	{
		const struct dfw_tunnel_end end = {vport.addresses[0], 80, PROTOCOL_UDP};
		const struct frame whole = udp(DFW_IN, 80, 200);
		context_t skb = skb_of(&whole, VPORT);

		begin((struct dfw_steering){.flags = MIRRORS});
		steer("other", (struct dfw_steering){.flags = MIRRORS});
		CHECK_TEXT(ask(80, 10), "passed");
		skb.mark = copy.mark;
		CHECK(host_run(0, DFW_IN, &skb) == TC_ACT_UNSPEC && nr_copies == 1);
		host_skb_drop(&skb);
		host_map_update(&mirror_tunnels, &end, &(uint32_t){MIRROR}, BPF_ANY);
		CHECK_TEXT(send_frame(DFW_IN, frame_fragment(&whole, 0, 104, true, 5)), "passed");
		CHECK_TEXT(send_frame(DFW_IN, frame_fragment(&whole, 104, 104, false, 5)),
			   "passed");
		CHECK(nr_copies == 1);
		CHECK_TEXT(ask(81, 10), "passed");
		CHECK(nr_copies == 2);
	}
}

/* Lets a frame of dfwd come back that has left by the device for packets from the VM. */
static void dfwd_hears(enum dfw_probe_kind kind)
{
	const struct dfw_inspector_probe probe = {.sent = kind,
						  .source_prefix = bpf_htons(DFW_PROBE_PREFIX)};
	struct sent sent = {.ifindex = FROM_VM};

	frame_add(&sent.frame, &probe, sizeof(probe));
	comes_back(&sent);
}

static void fill_inspector(void)
{
	dfwd_hears(DFW_PROBE_PLAIN);
	for (int i = 0; i <= DFW_MAX_REFUSED_SYNS; i++)
		dfwd_hears(DFW_PROBE_BEFORE_SYN);
}

static void test_new_flows(void)
{
	TEST("a full inspector that fails closed keeps its flows, and gets no new one")
	{
		begin((struct dfw_steering){.flags = INSPECTS});
		connects(100);
		fill_inspector();
		CHECK_TEXT(ask(80, 10), "inspector-down");
		CHECK_TEXT(segment(DFW_IN, TH_ACK, 101, 1, 10), "inspected");
	}
	TEST("it fails open until it takes a SYN again, or until dfwd is gone")
	{
		uint32_t tag;

		begin((struct dfw_steering){.flags = FAILS_OPEN});
		CHECK_TEXT(ask(80, 10), "inspected");
		tag = inner_tag();
		fill_inspector();
		CHECK_TEXT(ask_for(2, PASSES), "passed");
		dfwd_hears(DFW_PROBE_SYN);
		CHECK_TEXT(ask(80, 10), "inspected");
		CHECK(inner_tag() != tag);
		fill_inspector();
		CHECK_TEXT(ask_for(11, PASSES), "inspected");
	}
	TEST("a vport's new inspected flows are limited, also with fail open, and no others")
	{
		const struct dfw_window_key key = {TO_VM, TAG};
		struct dfw_window *window;

		begin((struct dfw_steering){.flags = FAILS_OPEN});
		config()->flags |= DFW_VPORT_INSPECTED;
		bpf_map_delete_elem(&steered_rules, &(uint32_t){policy_rule_id("t", "other")});
		connects(100);
		window = host_map_lookup(&inspection_windows, &key);
		window->bucket_ns +=
			DFW_INSPECTED_BURST * (NS_PER_SECOND / DFW_INSPECTED_PER_SECOND);
		CHECK_TEXT(ask(80, 10), "inspector-busy");
		CHECK_TEXT(ask(80, 10), "inspector-busy");
		CHECK_TEXT(ask(81, 10), "passed");
		CHECK_TEXT(segment(DFW_IN, TH_ACK, 101, 1, 10), "inspected");
		host_now_ns += NS_PER_SECOND / DFW_INSPECTED_PER_SECOND;
		CHECK_TEXT(ask(80, 10), "inspected");
	}
}

static struct dfw_window *account(void)
{
	return host_map_lookup(&inspection_windows, &(struct dfw_window_key){TO_VM, TAG});
}

#define SESSION_BYTES 8192
#define SEGMENT_BYTES 64
#define QUOTA_FOR_NEW (1536 << 20)
/* The charge for a segment of 1,000 bytes. */
#define KB (1000 + SEGMENT_BYTES)

/* Sends so many segments of 1,000 bytes, which the VM acknowledges. Returns the next `seq`. */
static uint32_t upload(uint32_t seq, unsigned int segments, enum inspector inspector)
{
	for (unsigned int i = 0; i < segments; i++, seq += 1000) {
		CHECK_TEXT(segment(DFW_IN, TH_ACK, seq, 1, 1000), "inspected");
		CHECK_TEXT(segment(DFW_OUT, TH_ACK, 1, seq + 1000, 0), "inspected");
		inspect(inspector);
	}
	return seq;
}

static uint32_t begin_upload(uint32_t flags, unsigned int segments)
{
	const uint32_t near_wrap = UINT32_MAX - 5000;

	begin((struct dfw_steering){.flags = flags});
	connects(near_wrap);
	return upload(near_wrap + 1, segments, PASSES);
}

static int64_t charged_after(unsigned int seconds)
{
	host_now_ns += seconds * NS_PER_SECOND;
	ask(80, 10);
	inspect(PASSES);
	return account()->charged;
}

static void test_charges(void)
{
	uint32_t seq;

	TEST("a vport is charged for the data of both directions, and for what is missing in it")
	{
		seq = begin_upload(INSPECTS, 10);
		segment(DFW_OUT, TH_ACK, 1, seq, 1000);
		CHECK(account()->charged == SESSION_BYTES + 11 * KB);
		segment(DFW_IN, TH_ACK, seq + 3000, 1, 1000);
		CHECK(account()->charged == SESSION_BYTES + 12 * KB + 3000 + SEGMENT_BYTES);
	}
	TEST("...until the connection has been idle for ten minutes")
	{
		CHECK(charged_after(610) > 0 && charged_after(10) == 0);
		CHECK(host_map_count(&inspected_sessions) == 0);
		seq = begin_upload(INSPECTS, 1);
		charged_after(500);
		upload(seq, 1, BLOCKS);
		CHECK(charged_after(500) == SESSION_BYTES + 2 * KB);
	}
	TEST("a handshake that is not completed costs nothing")
	{
		begin((struct dfw_steering){.flags = INSPECTS});
		CHECK_TEXT(segment(DFW_IN, TH_SYN, 100, 0, 0), "inspected");
		CHECK_TEXT(segment(DFW_OUT, TH_SYN | TH_ACK, 0, 101, 0), "inspected");
		CHECK_TEXT(segment(DFW_IN, TH_RST, 101, 0, 0), "inspected");
		CHECK(account()->charged == 0);
		CHECK_TEXT(segment(DFW_IN, TH_SYN, 9000, 0, 2049), "inspector-busy");
	}
	TEST("a gap costs no more than the rest of the depth")
	{
		segment(DFW_IN, TH_ACK, begin_upload(INSPECTS, 950) + 50000, 1, 1000);
		CHECK(account()->charged ==
		      SESSION_BYTES + DFW_INSPECTOR_DEPTH + KB + SEGMENT_BYTES);
	}
	TEST("a first fragment costs as much as the largest segment")
	{
		struct frame f = frame_ip(&peer, &vm, true, PROTOCOL_TCP);

		seq = begin_upload(INSPECTS, 0);
		frame_tcp(&f, &(struct tcp_fields){40000, 80, seq, 1, TH_ACK, 60000, .bytes = 500});
		frame_done(&f);
		CHECK_TEXT(send_frame(DFW_IN, frame_fragment(&f, 0, 104, true, 5)), "inspected");
		CHECK(account()->charged > 65535);
	}
	TEST("a repeated segment of a forgotten connection costs a whole buffer")
	{
		seq = begin_upload(INSPECTS, 3);
		CHECK(charged_after(700) == 0);
		CHECK_TEXT(segment(DFW_IN, TH_ACK, seq - 2000, 1, 1000), "inspected");
		CHECK(account()->charged > DFW_INSPECTOR_DEPTH);
	}
	TEST("a long connection is charged again if its inspector may have forgotten it")
	{
		seq = begin_upload(INSPECTS, 1030);
		for (int i = 0; i < 3; i++) {
			CHECK(charged_after(590) == SESSION_BYTES);
			seq = upload(seq, 1, PASSES);
		}
		charged_after(600);
		seq = upload(seq, 2, PASSES);
		CHECK(account()->charged == SESSION_BYTES + 2 * KB);
		seq = upload(seq, 1030, PASSES);
		device(TO_VM)->outages++;
		upload(seq, 3, PASSES);
		CHECK(account()->charged == SESSION_BYTES + 3 * KB);
	}
}

static void test_refunds(void)
{
	uint32_t seq;

	TEST("the charge for a direction ends when the inspector has passed data beyond its depth")
	{
		seq = upload(begin_upload(INSPECTS, 1020), 10, BLOCKS);
		segment(DFW_IN, TH_ACK, seq, 1, 0);
		CHECK(charged_after(0) >= 1030 * KB);
		upload(seq, 5, PASSES);
		CHECK(account()->charged == SESSION_BYTES);
	}
	TEST("a damaged RST does not end it, and neither does an old one")
	{
		segment(DFW_IN, TH_RST, begin_upload(INSPECTS, 1), 0, 0);
		queue.list[queue.nr - 1].frame.bytes[last_sent()->frame.len - 1] ^= 1;
		CHECK(inspect(PASSES) == 1 && charged_after(30) > 0);
		seq = begin_upload(INSPECTS, 1);
		segment(DFW_IN, TH_ACK, seq, 1, 1000);
		segment(DFW_IN, TH_RST, seq, 0, 0);
		CHECK(inspect(PASSES) == 2 && charged_after(30) > 0);
	}
	TEST("...nor one with data, nor a FIN that data has overtaken")
	{
		segment(DFW_IN, TH_RST, begin_upload(INSPECTS, 1), 0, 10);
		CHECK(inspect(PASSES) == 1 && charged_after(30) > 0);
		seq = begin_upload(INSPECTS, 1);
		segment(DFW_IN, TH_ACK, seq, 1, 1000);
		segment(DFW_IN, TH_FIN | TH_ACK, seq, 1, 0);
		segment(DFW_OUT, TH_FIN | TH_ACK, 1, seq, 0);
		CHECK(inspect(PASSES) == 3 && charged_after(30) > 0);
	}
	TEST("a late ACK does not reopen a closed connection, but late data does")
	{
		for (size_t bytes = 0; bytes <= 1; bytes++) {
			seq = begin_upload(INSPECTS, 1);
			segment(DFW_IN, TH_RST, seq, 0, 0);
			CHECK(inspect(PASSES) == 1 && charged_after(15) > 0);
			segment(DFW_OUT, TH_ACK, 1, seq, 0);
			inspect(PASSES);
			CHECK_TEXT(segment(DFW_OUT, TH_ACK, 1, seq, bytes), "inspected");
			CHECK(inspect(PASSES) == 1 && (charged_after(30) > 0) == (bytes > 0));
		}
	}
	TEST("a connection's charge ends soon after the inspector has passed both FINs, or a RST")
	{
		for (enum inspector inspector = PASSES; inspector <= BLOCKS; inspector++) {
			const int64_t left = inspector == PASSES ? 0 : SESSION_BYTES + KB;

			seq = begin_upload(INSPECTS, 1);
			segment(DFW_IN, TH_FIN | TH_ACK, seq, 1, 0);
			CHECK(inspect(PASSES) == 1 && charged_after(40) > 0);
			segment(DFW_OUT, TH_FIN | TH_ACK, 1, seq + 1, 0);
			inspect(inspector);
			CHECK(charged_after(20) > 0 && charged_after(10) == left);
			segment(DFW_IN, TH_RST, begin_upload(INSPECTS, 1), 0, 0);
			inspect(inspector);
			CHECK(charged_after(30) == left);
		}
	}
}

static bool always(void)
{
	return true;
}

static void test_quota(void)
{
	const struct frame whole = udp(DFW_IN, 80, 200);
	uint32_t seq;

	TEST("near its quota a vport loses new connections, then data, also with fail open")
	{
		seq = begin_upload(FAILS_OPEN, 1);
		account()->charged = QUOTA_FOR_NEW - 1;
		CHECK_TEXT(segment(DFW_IN, TH_SYN, 900000, 0, 0), "inspected");
		seq = upload(seq, 2, PASSES);
		CHECK_TEXT(segment(DFW_IN, TH_SYN, 900000, 0, 0), "inspector-busy");
		account()->charged = DFW_INSPECTED_QUOTA - KB;
		seq = upload(seq, 1, PASSES);
		CHECK_TEXT(segment(DFW_IN, TH_ACK, seq, 1, 1), "inspector-busy");
		CHECK_TEXT(segment(DFW_OUT, TH_FIN | TH_ACK, 1, seq, 0), "inspected");
		CHECK_TEXT(ask(80, 10), "inspected");
		steer("web", (struct dfw_steering){.flags = INSPECTS | DFW_STEERING_NO_QUOTA});
		CHECK_TEXT(segment(DFW_IN, TH_ACK, seq, 1, 1), "inspected");
	}
	TEST("refused data does not prolong its connection's charge")
	{
		seq = begin_upload(INSPECTS, 1);
		account()->charged = DFW_INSPECTED_QUOTA;
		charged_after(500);
		CHECK_TEXT(segment(DFW_IN, TH_ACK, seq, 1, 1), "inspector-busy");
		CHECK(charged_after(200) < DFW_INSPECTED_QUOTA);
	}
	TEST("a connection for which the map has no room is still inspected")
	{
		seq = begin_upload(INSPECTS, 1);
		charged_after(700);
		host_insert_fails = always;
		upload(seq, 1, PASSES);
		host_insert_fails = NULL;
		CHECK(account()->charged == 0);
	}
	TEST("a vport's fragments have a rate limit")
	{
		begin_upload(INSPECTS, 0);
		CHECK_TEXT(send_frame(DFW_IN, frame_fragment(&whole, 0, 104, true, 5)),
			   "inspected");
		account()->fragments_ns +=
			DFW_INSPECTED_BURST * (NS_PER_SECOND / DFW_INSPECTED_PER_SECOND);
		CHECK_TEXT(send_frame(DFW_IN, frame_fragment(&whole, 104, 104, false, 5)),
			   "inspector-busy");
		CHECK_TEXT(ask(80, 10), "inspected");
	}
}

/* Returns whether this untagged segment of the inspector reaches the VM's peer in VLAN 7. */
static bool injects(uint8_t flags, uint32_t seq)
{
	struct frame f = frame_ip(&vm, &peer, false, PROTOCOL_TCP);
	struct sent sent = {.ifindex = FROM_VM};

	frame_tcp(&f, &(struct tcp_fields){80, 40000, seq, 101, flags, .bytes = 0});
	frame_done(&f);
	sent.frame = f;
	memset(sent.frame.bytes, 0x42, 12);
	frame_tag(&f, ETH_P_8021Q, 7);
	nr_deliveries = 0;
	comes_back(&sent);
	return nr_deliveries &&
	       CHECK(is_tagged(&delivery, &f, 0) && delivery.flags == BPF_F_INGRESS);
}

static void test_resets(void)
{
	TEST("an inspector's reset gets the MACs and the VLAN of the recent segment that it "
	     "answers")
	{
		struct frame syn = frame_ip(&peer, &vm, false, PROTOCOL_TCP);

		frame_tcp(&syn, &(struct tcp_fields){40000, 80, 100, 0, TH_SYN, 60000, .bytes = 0});
		frame_done(&syn);
		frame_tag(&syn, ETH_P_8021Q, 7);
		begin((struct dfw_steering){.flags = INSPECTS});
		CHECK(!injects(TH_RST, 0));
		CHECK_TEXT(send_frame(DFW_IN, syn), "inspected");
		CHECK(injects(TH_RST, 0) && !injects(TH_RST, 1) && !injects(TH_ACK, 0));
		host_now_ns += 3 * NS_PER_SECOND;
		CHECK(!injects(TH_RST, 0));
	}
}

int main(void)
{
	host_begin();
	host_now_ns = 1000 * NS_PER_SECOND;
	host_clone_redirect = transmit;
	test_mirror();
	test_way_back();
	test_outages();
	test_window();
	test_first();
	test_inner_tags();
	test_copies();
	test_new_flows();
	test_charges();
	test_refunds();
	test_quota();
	test_resets();
	compiled_free(current.compiled);
	policy_free(current.policy);
	return check_done();
}
