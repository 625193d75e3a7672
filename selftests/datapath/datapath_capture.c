// SPDX-License-Identifier: GPL-2.0
/* Tests what the datapath copies into a capture. libpcap is the twin of its filter. */
#include "selftests/support/check.h"
#include "selftests/support/native_bpf/talks.h"
#include "bpf/capture.h"
#include "selftests/support/classifier/random.h"
#include "common/base/util.h"

/* libpcap and the kernel both have a struct bpf_insn. */
#define bpf_insn pcap_insn
#include <pcap/pcap.h>

#define INDEX 5

static struct dfw_capture *capture;
static struct dfw_captured copy;
static uint8_t copied_frame[sizeof(((struct frame *)0)->bytes)];

static void see_record(const void *bytes)
{
	const struct dfw_captured *record = bytes;

	/* The ring of events comes here, too. */
	if (memcmp(record->vport, "captured", sizeof("captured")) != 0)
		return;
	copy = *record;
	memcpy(copied_frame, record->frame, record->captured);
}

static void begin(const char *policy)
{
	struct dfw_vport_config *config;

	enforce(policy);
	config = vport_config(0, current.generation & 1);
	config->flags |= DFW_VPORT_CAPTURED;
	config->captures = 1 << INDEX;
	strcpy(config->name, "captured");
	*capture = (struct dfw_capture){.until_ns = UINT64_MAX,
					.filter = {{BPF_RET | BPF_K, .constant = UINT32_MAX}}};
}

/* Runs a frame, and returns how many of its bytes were copied. Like the kernel, this takes a VLAN
 * tag out of the frame first. */
static uint32_t captured_of(struct frame f)
{
	const struct frame whole = f;
	context_t skb = {0};

	if (get16(f.bytes + 12) == ETH_P_8021Q) {
		skb.vlan_present = true;
		skb.vlan_proto = bpf_htons(ETH_P_8021Q);
		skb.vlan_tci = get16(f.bytes + 14);
		f.len -= VLAN_BYTES;
		memmove(f.bytes + 12, f.bytes + 16, f.len - 12);
	}
	copy.captured = 0;
	host_skb_put(&skb, f.bytes, (uint32_t)f.len, (uint32_t)f.len);
	host_run(0, memcmp(f.bytes + 6, vm.mac, 6) == 0 ? DFW_OUT : DFW_IN, &skb);
	host_skb_drop(&skb);
	CHECK(!copy.captured || copy.frame_bytes == whole.len);
	CHECK(memcmp(copied_frame, whole.bytes, copy.captured) == 0);
	return copy.captured;
}

static struct frame datagram(const struct side *from, bool v6, uint16_t port, size_t bytes)
{
	struct frame f = frame_ip(from, from == &vm ? &peer : &vm, v6, PROTOCOL_UDP);

	frame_udp(&f, 4000, port, bytes);
	for (size_t i = 0; i < bytes; i++)
		f.bytes[f.len - 1 - i] = (uint8_t)below(256);
	frame_done(&f);
	return f;
}

static struct frame tagged(struct frame f, uint16_t tci)
{
	frame_tag(&f, ETH_P_8021Q, tci);
	return f;
}

/* Returns how many of some random frames the program accepts, after comparing each with libpcap. */
static int accepted_by(const struct pcap_insn *program, size_t length)
{
	int nr_accepted = 0;

	memcpy(capture->filter, program, length * sizeof(*program));
	for (int i = 0; i < 200; i++) {
		struct frame f =
			datagram(below(2) ? &vm : &peer, below(2), 52 + below(3), below(600));
		uint32_t wanted;

		/* The filter does not see the outer tag. */
		if (below(3) == 0)
			f = tagged(f, 0x2000 + below(3));
		wanted = bpf_filter(program, f.bytes, (uint32_t)f.len, (uint32_t)f.len);
		if (get16(f.bytes + 12) == ETH_P_8021Q || below(3) == 0)
			f = tagged(f, 9);
		CHECK(captured_of(f) == MIN(wanted, f.len));
		if (wanted)
			nr_accepted++;
	}
	return nr_accepted;
}

static void test_filters(void)
{
	static const char *const expressions[] = {
		"udp port 53",
		"ip6 and src net fd00::/16 and not dst port 54",
		"vlan 1 and udp dst portrange 53-60",
		"ether src 02:00:00:00:00:02 and len > 300",
		"ether[11:4] & 0xffff00 = 0x810000",
		"udp[400] >= 128",
		"(udp[8] * udp[9] + udp[10] - udp[11]) / (udp[12] & 3) % 7 > 2",
		"((udp[8] << (udp[9] & 63)) ^ -udp[10:2] | udp[12:4] >> (udp[16] & 63)) & 16 != 0",
		"udp[udp[8]:2] % (udp[9] & 1) = 0",
	};
	pcap_t *pcap = pcap_open_dead(DLT_EN10MB, 500);

	TEST("a filter selects and truncates as libpcap does")
	{
		begin("default in allow; default out allow");
		for (size_t i = 0; i < 2 * ARRAY_SIZE(expressions); i++) {
			struct bpf_program program;
			int nr;

			if (!CHECK(pcap_compile(pcap, &program, expressions[i / 2], i % 2, 0) == 0))
				continue;
			nr = accepted_by(program.bf_insns, program.bf_len);
			if (!CHECK(nr > 0 && nr < 200))
				printf("# %s accepts %d\n", expressions[i / 2], nr);
			pcap_freecode(&program);
		}
	}
	pcap_close(pcap);
	TEST("a filter reads the outer tag and the direction at the kernel's offsets")
	{
		const struct frame in = datagram(&peer, false, 53, 99),
				   out = datagram(&vm, false, 53, 9);

		capture->filter[0] =
			(struct dfw_filter_instruction){.code = BPF_LD | BPF_B | BPF_ABS};
		capture->filter[1] = (struct dfw_filter_instruction){.code = BPF_RET | BPF_A};
		capture->filter[0].constant = SKF_AD_OFF + SKF_AD_VLAN_TAG;
		CHECK(captured_of(tagged(in, 77)) == 77);
		capture->filter[0].constant = SKF_AD_OFF + SKF_AD_VLAN_TAG_PRESENT;
		CHECK(captured_of(tagged(in, 77)) == 1 && captured_of(in) == 0);
		capture->filter[0].constant = SKF_AD_OFF + SKF_AD_PKTTYPE;
		CHECK(captured_of(in) == 4 && captured_of(out) == 0);
	}
	TEST("random bytes as a filter end, and read nothing outside the frame")
	{
		for (int i = 0; i < 3000; i++) {
			for (size_t k = 0; k < DFW_FILTER_LENGTH; k++)
				capture->filter[k] = (struct dfw_filter_instruction){
					below(256), below(4), below(256), below(200) - 50};
			captured_of(datagram(&peer, false, 53, below(100)));
		}
		capture->filter[0] =
			(struct dfw_filter_instruction){BPF_JMP | BPF_JA, .constant = -1};
		CHECK(captured_of(datagram(&peer, false, 53, 10)) == 0);
	}
}

static void test_selection(void)
{
	const char *policy = "dns: allow in service udp 53; no: reject in service udp 54\n"
			     "default in drop; default out drop";
	const struct frame allowed = datagram(&peer, false, 53, 20);
	const struct frame denied = datagram(&peer, false, 55, 20);

	TEST("frames of each length are copied whole, also those of an established flow")
	{
		struct frame reply = frame_ip(&vm, &peer, false, PROTOCOL_UDP);

		frame_udp(&reply, 53, 4000, 20);
		frame_done(&reply);
		begin(policy);
		CHECK(captured_of(allowed) && captured_of(reply));
		CHECK(copy.reason == DFW_REASON_PASSED && copy.direction == DFW_OUT);
		for (size_t bytes = 0; bytes < 3200; bytes++)
			CHECK(captured_of(datagram(&peer, false, 53, bytes)) == 42 + bytes);
		CHECK(copy.reason == DFW_REASON_PASSED && copy.direction == DFW_IN);
	}
	TEST("a rejected frame is copied before it becomes the answer")
	{
		CHECK(captured_of(datagram(&peer, true, 54, 20)) == 82);
		CHECK(copy.reason == DFW_REASON_REJECTED);
	}
	TEST("a capture by rule gets only that rule's packets")
	{
		CHECK(captured_of(allowed) && copy.rule);
		capture->rule = copy.rule;
		CHECK(captured_of(allowed) && !captured_of(denied));
	}
	TEST("a tenant gets no dropped frame that was meant for others")
	{
		struct frame flooded = allowed, broadcast = denied;

		flooded.bytes[5] ^= 0x40;
		memset(broadcast.bytes, 0xff, 6);
		begin(policy);
		CHECK(captured_of(flooded) && captured_of(broadcast));
		CHECK(captured_of(tagged(allowed, 7)));
		capture->for_tenant = true;
		CHECK(!captured_of(flooded) && !captured_of(broadcast));
		CHECK(!captured_of(tagged(allowed, 7)));
		CHECK(captured_of(denied) && captured_of(datagram(&vm, false, 9, 20)));
	}
	TEST("a full ring counts the loss, and a lease that is over ends the capture")
	{
		begin(policy);
		host_ring_full = true;
		CHECK(!captured_of(allowed) && capture->lost == 1 && capture->copied == 0);
		host_ring_full = false;
		CHECK(captured_of(allowed) && capture->copied == 1);
		capture->until_ns = host_now_ns;
		CHECK(!captured_of(allowed) && capture->lost == 1);
	}
}

int main(void)
{
	host_begin();
	host_put_vport(0, 0, 0, 100);
	host_now_ns = NS_PER_SECOND;
	host_ring_seen = see_record;
	host_map_put_inner(&capture_rings, INDEX, host_map_make(BPF_MAP_TYPE_RINGBUF, 0, 0, 1));
	capture = host_map_lookup(&captures, &(uint32_t){INDEX});
	test_filters();
	test_selection();
	compiled_free(current.compiled);
	policy_free(current.policy);
	return check_done();
}
