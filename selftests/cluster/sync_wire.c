// SPDX-License-Identifier: GPL-2.0
#include <errno.h>

#include "common/base/util.h"
#include "selftests/support/classifier/random.h"
#include "selftests/support/check.h"
#include "sync/messages.h"

static struct reader first_tlv(const void *bytes, size_t nr, uint16_t *type)
{
	struct reader reader, value = {0};

	reader_init(&reader, bytes, nr);
	if (!tlv_next(&reader, type, &value))
		value.bad = true;
	return value;
}

static struct flow_record some_flow(bool v6)
{
	struct flow_record record = {
		.key = {.local_port = 1, .remote_port = 65535, .vlan = 4094, .protocol = 6},
		.epoch = 0x0123456789abcdef,
		.version = UINT64_MAX,
		.idle_ms = 1,
		.age_ms = 1ULL << 40,
		.rule = 0xdeadbeef,
		.generation = 7,
		.state = DFW_FLOW_TCP_FIN_WAIT,
		.initiator = DFW_OUT,
		.scale = {14, 0},
		.leg_flags = {DFW_LEG_SYN | DFW_LEG_FIN, DFW_LEG_RESYNC},
		.flags = FLOW_RESYNC,
		.incarnation = 0x87654321,
	};

	memset(record.legs, 0x5a, sizeof(record.legs));
	memset(&record.key.local, v6 ? 0x20 : 0, 10);
	memset(&record.key.remote, v6 ? 0x30 : 0, 10);
	for (size_t i = 10; i < 16; i++)
		record.key.local.bytes[i] = record.key.remote.bytes[i] = i < 12 ? 0xff : (uint8_t)i;
	return record;
}

/* Tests the wire format. */
static uint8_t bytes[WIRE_DATAGRAM];
static struct writer writer;
static uint16_t type;

static void reads_back(void)
{
	TEST("a message reads back as it was written")
	{
		struct member_record out = {.host = 5,
					    .state = 1,
					    .incarnation = 1ULL << 33,
					    .by = 9,
					    .address = "tcp://[2001:db8::1]:7946"};
		struct member_record in;

		writer_init(&writer, bytes, sizeof(bytes));
		CHECK(put_member_record(&writer, &out));
		CHECK(get_member_record(first_tlv(bytes, writer_used(&writer), &type), &in) == 0);
		CHECK(type == MESSAGE_MEMBER);
		CHECK(in.host == 5 && in.state == 1 && in.incarnation == 1ULL << 33 && in.by == 9);
		CHECK(!strcmp(in.address, out.address));
	}
}

/* Each of these decodes a message's value, and encodes it again into `writer`. */
#define RECODER(number, symbol, name)                                                     \
	static bool recode_##name(struct reader value)                                    \
	{                                                                                 \
		struct name message;                                                      \
                                                                                          \
		return get_##name(value, &message) == 0 && put_##name(&writer, &message); \
	}
#define ALL_MESSAGES(M) MESSAGES(M) M(7, DIGEST, digest_message)
ALL_MESSAGES(RECODER)

/* Offers each beginning of random bytes, mostly zeros. Returns whether one is a message. */
static bool try_decoder(bool (*recode)(struct reader value))
{
	uint8_t given[100];

	for (size_t i = 0; i < sizeof(given); i++)
		given[i] = one_in(4) ? AMONG(1, 1, 2, 'a', 255) : 0;
	for (size_t nr = 0; nr <= sizeof(given); nr++) {
		struct reader value;

		reader_init(&value, given, nr);
		writer_init(&writer, bytes, sizeof(bytes));
		if (!recode(value))
			continue;
		CHECK_EQ(writer_used(&writer), WIRE_TLV_HEADER + nr);
		CHECK_EQ(memcmp(bytes + WIRE_TLV_HEADER, given, nr), 0);
		return true;
	}
	return false;
}

static void cut_messages(void)
{
#define RECODER_NAME(number, symbol, name) recode_##name,
	static bool (*const recoders[])(struct reader value) = {ALL_MESSAGES(RECODER_NAME)};

	TEST("each decoder takes only whole messages, which its encoder writes again as they were")
	{
		for (size_t i = 0; i < ARRAY_SIZE(recoders); i++) {
			int nr_taken = 0;

			for (int round = 0; round < 300 && check_state.ok; round++)
				nr_taken += try_decoder(recoders[i]);
			CHECK_GT(nr_taken, 50);
		}
	}
}

static void newer_messages(void)
{
	TEST("a newer version's message with more fields reads as ours")
	{
		struct ping in;
		uint8_t *begin;

		writer_init(&writer, bytes, sizeof(bytes));
		begin = tlv_begin(&writer, MESSAGE_PING);
		put_u32(&writer, 1);
		put_u32(&writer, 2);
		put_u64(&writer, 3); /* an unknown field */
		tlv_end(&writer, begin);
		CHECK(get_ping(first_tlv(bytes, writer_used(&writer), &type), &in) == 0);
		CHECK(in.sequence == 1 && in.target == 2);
	}
}

static void newer_packets(void)
{
	TEST("a packet of another protocol version is told from a broken one")
	{
		struct reader reader;

		CHECK(packet_open(&reader, (uint8_t[]){0, PROTOCOL_VERSION}, 2) == 0);
		CHECK(packet_open(&reader, (uint8_t[]){0, PROTOCOL_VERSION + 1}, 2) == -EPROTO);
		CHECK(packet_open(&reader, (uint8_t[]){1, 1}, 2) == -EPROTO); /* another protocol */
		CHECK(packet_open(&reader, (uint8_t[]){0}, 1) == -EBADMSG);
	}
}

static void no_space(void)
{
	TEST("a message that does not fit is not written at all")
	{
		struct ping ping = {1, 2};
		size_t before;

		writer_init(&writer, bytes, 20);
		CHECK(put_ping(&writer, &ping));
		before = writer_used(&writer);
		CHECK(!put_ping(&writer, &ping));
		CHECK(writer_used(&writer) == before && !writer.full);
	}
}

static void wrong_texts(void)
{
	TEST("texts with control characters, or too long, are refused")
	{
		char text[WIRE_TEXT_LEN];
		struct reader reader;

		reader_init(&reader,
			    "\x02"
			    "a\x1b",
			    3);
		get_text(&reader, text);
		CHECK(reader.bad);
		memset(bytes, 'a', sizeof(bytes));
		bytes[0] = WIRE_TEXT_LEN;
		reader_init(&reader, bytes, sizeof(bytes));
		get_text(&reader, text);
		CHECK(reader.bad);
	}
}

static void valid_texts(void)
{
	TEST("texts are UTF-8 without control characters, in its shortest form, or are refused")
	{
		static const struct {
			const char *text;
			bool valid;
		} texts[] = {
			{"web-1", true},
			{"z\xc3\xbcrich", true},
			{"\xe2\x82\xac", true},
			{"\xf0\x9f\x94\xa5 wall", true},
			{"\xf4\x8f\xbf\xbf", true},
			{"", true},
			{"\xff\xfe", false},
			{"a\x80", false},
			{"\xc3", false},
			{"\xc3(", false},
			{"\xe2\x82", false},
			{"\xc0\xaf", false},
			{"\xe0\x80\xaf", false},
			{"\xed\xa0\x80", false},
			{"\xf4\x90\x80\x80", false},
			{"\xc2\x9b"
			 "31m",
			 false},
			{"\x1b[31m", false},
			{"\x7f", false},
		};

		for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++)
			if (!CHECK(text_valid(texts[i].text, strlen(texts[i].text)) ==
				   texts[i].valid))
				printf("# text %zu\n", i);
	}
}

static void flow_reads_back(void)
{
	TEST("a flow reads back, IPv4 and IPv6, within FLOW_RECORD_BYTES")
	{
		for (int v6 = 0; v6 < 2; v6++) {
			struct flow_record out = some_flow(v6), in;
			struct reader reader;
			uint64_t sequence;

			writer_init(&writer, bytes, FLOW_RECORD_BYTES);
			CHECK(put_flow_record(&writer, &out, 77));
			reader_init(&reader, bytes, writer_used(&writer));
			CHECK(get_flow_record(&reader, &in, &sequence));
			CHECK(sequence == 77 && !memcmp(&in, &out, sizeof(in)));
			CHECK(!get_flow_record(&reader, &in, &sequence) && !reader.bad);
		}
	}
}

/* Decodes a flow whose mask has these bits, each with that number. Damages the key if asked to. */
static bool decodes_flow(uint64_t mask, uint64_t number, bool bad_key)
{
	struct flow_record record = some_flow(true);
	struct reader reader;
	uint64_t sequence;

	writer_init(&writer, bytes, sizeof(bytes));
	put_varint(&writer, 1);
	put_flow_key(&writer, &record.key);
	put_varint(&writer, mask);
	for (; mask; mask &= mask - 1)
		put_varint(&writer, number);
	if (bad_key)
		bytes[1]++;
	reader_init(&reader, bytes, writer_used(&writer));
	return get_flow_record(&reader, &record, &sequence) && !reader_left(&reader);
}

static void unknown_attributes(void)
{
	TEST("unknown numbers of a flow are skipped; a bad key, or too large a number, is refused")
	{
		const uint64_t state = 1 << 6, incarnation = 1 << 27;

		CHECK(decodes_flow(1 | 1ULL << 40 | 1ULL << 63, UINT64_MAX, false));
		CHECK(decodes_flow(state, 1, false) && !decodes_flow(state, 1, true));
		CHECK(!decodes_flow(state, DFW_FLOW_STATES, false) &&
		      !decodes_flow(state, 257, false));
		CHECK(decodes_flow(incarnation, FLOW_INCARNATION_MAX, false));
		CHECK(!decodes_flow(incarnation, FLOW_INCARNATION_MAX + 1ULL, false));
	}
	TEST("the longest flow fits FLOW_RECORD_BYTES and reads back, unless it is cut short")
	{
		struct flow_record out, in;
		struct reader reader;

		memset(&out, 0xff, sizeof(out));
		out.key.zero = 0;
		writer_init(&writer, bytes, FLOW_RECORD_BYTES - WIRE_VARINT);
		put_flow(&writer, &out);
		for (size_t nr = 0; nr <= writer_used(&writer); nr++) {
			reader_init(&reader, bytes, nr);
			get_flow(&reader, &in);
			CHECK(reader.bad == (nr < writer_used(&writer)));
		}
		CHECK(!writer.full && !memcmp(&in, &out, sizeof(in)));
	}
}

static void digest_order(void)
{
	TEST("digest lines out of order are refused")
	{
		struct digest_message message = {
			.last = 100, .nr = 2, .lines = {{.host = 5}, {.host = 4}}};

		writer_init(&writer, bytes, sizeof(bytes));
		put_digest_message(&writer, &message);
		CHECK(get_digest_message(first_tlv(bytes, writer_used(&writer), &type), &message) ==
		      -EBADMSG);
	}
}

static void full_digest(void)
{
	TEST("a full digest fits a datagram")
	{
		static struct digest_message message = {.last = 1000000, .nr = DIGEST_LINES};

		packet_begin(&writer, bytes, sizeof(bytes));
		CHECK(put_digest_message(&writer, &message));
	}
}

int main(void)
{
	reads_back();
	cut_messages();
	newer_messages();
	newer_packets();
	no_space();
	wrong_texts();
	valid_texts();
	flow_reads_back();
	unknown_attributes();
	digest_order();
	full_digest();
	return check_done();
}
