// SPDX-License-Identifier: GPL-2.0
/* Writes pcapng (draft-ietf-opsawg-pcapng, sections 3 and 4), because libpcap cannot write
 * comments. Numbers are in host byte order, which the first block declares. */
#include <pcap/pcap.h>

#include "addr.h"
#include "capture.h"
#include "duration.h"
#include "json.h"
#include "util.h"

#include <dfw/event.h>

#define SECTION_HEADER	  0x0a0d0d0a
#define INTERFACE	  1
#define ENHANCED_PACKET	  6
#define BYTE_ORDER_MAGIC  0x1a2b3c4d
#define LINKTYPE_ETHERNET 1
#define OPTION_COMMENT	  1

#define BLOCK_BYTES 1024

/* The body of a block. write_block() adds the type and the two lengths. */
struct block {
	size_t bytes;
	uint8_t body[BLOCK_BYTES];
};

static void block_append(struct block *block, const void *data, size_t bytes)
{
	size_t padded = (bytes + 3) & ~(size_t)3;

	if (block->bytes + padded > sizeof(block->body))
		return;
	memset(block->body + block->bytes, 0, padded);
	memcpy(block->body + block->bytes, data, bytes);
	block->bytes += padded;
}

static void put32(struct block *block, uint32_t value)
{
	block_append(block, &value, sizeof(value));
}

static void put_option(struct block *block, uint16_t code, const char *text)
{
	const uint16_t head[2] = {code, (uint16_t)strlen(text)};

	block_append(block, head, sizeof(head));
	block_append(block, text, head[1]);
	put32(block, 0); /* the end of the options */
}

static void write_block(FILE *file, uint32_t type, const struct block *block)
{
	const uint32_t bytes = (uint32_t)block->bytes + 12, head[2] = {type, bytes};

	fwrite(head, sizeof(head), 1, file);
	fwrite(block->body, 1, block->bytes, file);
	fwrite(&bytes, sizeof(bytes), 1, file);
}

static void write_capture_head(FILE *file)
{
	const uint16_t version[2] = {1, 0}, link[2] = {LINKTYPE_ETHERNET, 0};
	const int64_t unknown = -1;
	struct block section = {}, interface = {};

	put32(&section, BYTE_ORDER_MAGIC);
	block_append(&section, version, sizeof(version));
	block_append(&section, &unknown, sizeof(unknown));
	write_block(file, SECTION_HEADER, &section);
	block_append(&interface, link, sizeof(link));
	put32(&interface, DFW_EVENT_FRAME_BYTES);
	write_block(file, INTERFACE, &interface);
}

static void write_packet(FILE *file, const json_t *drop)
{
	const uint64_t time = (uint64_t)time_parse_us(json_text(drop, "time"));
	uint8_t frame[DFW_EVENT_FRAME_BYTES];
	size_t captured = hex_parse(json_text(drop, "frame"), frame, sizeof(frame));
	struct block block = {};
	char comment[300];

	snprintf(comment, sizeof(comment), "vport=%s direction=%s reason=%s rule=\"%s\"",
		 json_text(drop, "vport"), json_text(drop, "direction"), json_text(drop, "reason"),
		 json_text_or(drop, "rule", ""));
	put32(&block, 0); /* the interface */
	put32(&block, (uint32_t)(time >> 32));
	put32(&block, (uint32_t)time);
	put32(&block, (uint32_t)captured);
	put32(&block, (uint32_t)json_number(drop, "frame_bytes"));
	block_append(&block, frame, captured);
	put_option(&block, OPTION_COMMENT, comment);
	write_block(file, ENHANCED_PACKET, &block);
}

enum exit_status capture_write(const char *path, const json_t *drops)
{
	bool standard = strcmp(path, "-") == 0;
	FILE *file = standard ? stdout : fopen(path, "we");
	const json_t *drop;
	bool failed;
	size_t i;

	if (!file)
		return complain_failure("%s: %s", path, strerror(errno));
	write_capture_head(file);
	json_array_foreach (drops, i, drop)
		write_packet(file, drop);
	failed = fflush(file) != 0 || ferror(file);
	if (!standard)
		failed |= fclose(file) != 0;
	return failed ? complain_failure("cannot write %s", path) : EXIT_DONE;
}

enum exit_status capture_read(const char *path, capture_each *each, void *data)
{
	char error[PCAP_ERRBUF_SIZE];
	FILE *file = strcmp(path, "-") == 0 ? stdin : fopen(path, "re");
	pcap_t *capture = file ? pcap_fopen_offline(file, error) : NULL;
	const bool ethernet = capture && pcap_datalink(capture) == DLT_EN10MB;
	struct pcap_pkthdr *head;
	const u_char *frame;
	int r = PCAP_ERROR;

	if (!file)
		return complain_input("%s: %s", path, strerror(errno));
	while (ethernet && (r = pcap_next_ex(capture, &head, &frame)) == 1)
		if (each(frame, head->caplen, head->caplen < head->len, data))
			break;
	if (capture && !ethernet)
		complain("%s: was not captured on an Ethernet device", path);
	else if (r == PCAP_ERROR)
		complain("%s: is not a capture of tcpdump or Wireshark, or is truncated: %s", path,
			 capture ? pcap_geterr(capture) : error);
	if (capture)
		pcap_close(capture);
	else
		fclose(file);
	return r == PCAP_ERROR ? EXIT_INPUT : EXIT_DONE;
}
