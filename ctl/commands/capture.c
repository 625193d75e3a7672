// SPDX-License-Identifier: GPL-2.0
/* Writes pcapng (draft-ietf-opsawg-pcapng, sections 3 and 4), because libpcap cannot write
 * comments. Numbers are in host byte order, which the first block declares. */
#include <pcap/pcap.h>

#include "addr.h"
#include "capture.h"
#include "duration.h"
#include "util.h"

#include <dfw/event.h>

#define SECTION_HEADER	  0x0a0d0d0a
#define INTERFACE	  1
#define ENHANCED_PACKET	  6
#define BYTE_ORDER_MAGIC  0x1a2b3c4d
#define LINKTYPE_ETHERNET 1
#define OPTION_COMMENT	  1

#define PADDED(bytes) (((bytes) + 3) & ~(size_t)3)

/* Writes a block. The `bytes` of its body are a multiple of 4. */
static void write_block(FILE *file, uint32_t type, const void *body, size_t bytes)
{
	const uint32_t head[2] = {type, (uint32_t)bytes + 12};

	fwrite(head, sizeof(head), 1, file);
	fwrite(body, 1, bytes, file);
	fwrite(&head[1], sizeof(head[1]), 1, file);
}

static void write_capture_head(FILE *file)
{
	const struct {
		uint32_t magic;
		uint16_t version[2];
		int64_t bytes; /* length of the section; -1: unknown */
	} section = {BYTE_ORDER_MAGIC, {1, 0}, -1};
	const struct {
		uint16_t link_type, reserved;
		uint32_t snap_bytes;
	} interface = {LINKTYPE_ETHERNET, 0, DFW_EVENT_FRAME_BYTES};

	write_block(file, SECTION_HEADER, &section, sizeof(section));
	write_block(file, INTERFACE, &interface, sizeof(interface));
}

/* Writes an Enhanced Packet Block: the frame, a comment option, and the end-of-options marker. */
static void write_packet(FILE *file, const struct logged_drop *drop)
{
	const uint64_t time = (uint64_t)time_parse_us(drop->head.time);
	char comment[300];
	struct {
		uint32_t interface, time_high, time_low, captured, bytes;
		uint8_t rest[PADDED(DFW_EVENT_FRAME_BYTES) + 4 + PADDED(sizeof(comment)) + 4];
	} body = {.time_high = (uint32_t)(time >> 32),
		  .time_low = (uint32_t)time,
		  .bytes = drop->frame_bytes};
	uint16_t option[2] = {OPTION_COMMENT};
	uint8_t *at;

	snprintf(comment, sizeof(comment), "vport=%s direction=%s reason=%s rule=\"%s\"",
		 drop->head.vport, event_packet_direction_text(&drop->packet), drop->packet.reason,
		 string_or(drop->packet.rule, ""));
	option[1] = (uint16_t)strlen(comment);
	body.captured = (uint32_t)hex_parse(drop->frame, body.rest, DFW_EVENT_FRAME_BYTES);
	at = mempcpy(body.rest + PADDED(body.captured), option, sizeof(option));
	memcpy(at, comment, option[1]);
	write_block(file, ENHANCED_PACKET, &body,
		    (size_t)(at - (uint8_t *)&body) + PADDED(option[1]) + 4);
}

enum exit_status capture_write(const char *path, const struct logged_drop_list *drops)
{
	bool standard = strcmp(path, "-") == 0;
	FILE *file = standard ? stdout : fopen(path, "we");
	bool failed;

	if (!file)
		return command_error("%s: %s", path, strerror(errno));
	write_capture_head(file);
	list_for_each (drop, drops)
		write_packet(file, drop);
	failed = fflush(file) != 0 || ferror(file);
	if (!standard)
		failed |= fclose(file) != 0;
	if (failed)
		return command_error("cannot write %s", path);
	return EXIT_DONE;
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
		return input_error("%s: %s", path, strerror(errno));
	while (ethernet && (r = pcap_next_ex(capture, &head, &frame)) == 1)
		if (each(frame, head->caplen, head->caplen < head->len, data))
			break;
	if (capture && !ethernet)
		print_error("%s: was not captured on an Ethernet device", path);
	else if (r == PCAP_ERROR)
		print_error("%s: is not a capture of tcpdump or Wireshark, or is truncated: %s",
			    path, capture ? pcap_geterr(capture) : error);
	if (capture)
		pcap_close(capture);
	else
		fclose(file);
	if (r == PCAP_ERROR)
		return EXIT_INPUT;
	return EXIT_DONE;
}
