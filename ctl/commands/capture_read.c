// SPDX-License-Identifier: GPL-2.0
/* Reads Ethernet captures in pcap (draft-ietf-opsawg-pcap) and pcapng
 * (draft-ietf-opsawg-pcapng). */
#include <errno.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "capture.h"
#include "ctl/cli/input.h"
#include "util.h"

#define LONGEST (256U << 20) /* file size in bytes */

#define PCAP_MAGIC	  0xa1b2c3d4
#define PCAP_NS_MAGIC	  0xa1b23c4d
#define PCAPNG_MAGIC	  0x0a0d0d0a
#define BYTE_ORDER_MAGIC  0x1a2b3c4d
#define INTERFACE	  1
#define SIMPLE_PACKET	  3
#define ENHANCED_PACKET	  6
#define LINKTYPE_ETHERNET 1

struct capture_reading {
	const uint8_t *bytes;
	size_t nr;
	bool swapped; /* written on a machine of the other byte order */
	capture_each *each;
	void *data;
};

static uint32_t capture_number(const struct capture_reading *reading, size_t at)
{
	uint32_t value;

	memcpy(&value, reading->bytes + at, sizeof(value));
	return reading->swapped ? __builtin_bswap32(value) : value;
}

static uint16_t link_type(const struct capture_reading *reading, size_t at)
{
	uint16_t value;

	memcpy(&value, reading->bytes + at, sizeof(value));
	return reading->swapped ? __builtin_bswap16(value) : value;
}

static bool has_bytes(const struct capture_reading *reading, size_t at, size_t bytes)
{
	return at <= reading->nr && bytes <= reading->nr - at;
}

static int deliver_packet(const struct capture_reading *reading, size_t at, size_t captured,
			  size_t whole)
{
	return has_bytes(reading, at, captured) ? reading->each(reading->bytes + at, captured,
								captured < whole, reading->data)
						: -EBADMSG;
}

static int read_pcap(const struct capture_reading *reading)
{
	int r = 0;

	if (!has_bytes(reading, 0, 24) ||
	    (capture_number(reading, 20) & 0xffff) != LINKTYPE_ETHERNET)
		return -ENOTSUP;
	for (size_t at = 24; r == 0 && has_bytes(reading, at, 16);
	     at += 16 + capture_number(reading, at + 8))
		r = deliver_packet(reading, at + 16, capture_number(reading, at + 8),
				   capture_number(reading, at + 12));
	return r;
}

static int read_block(const struct capture_reading *reading, size_t at, size_t bytes)
{
	switch (capture_number(reading, at)) {
	case INTERFACE:
		return bytes >= 20 && link_type(reading, at + 8) == LINKTYPE_ETHERNET ? 0
										      : -ENOTSUP;
	case SIMPLE_PACKET:
		return bytes < 16 ? -EBADMSG
				  : deliver_packet(reading, at + 12,
						   capture_number(reading, at + 8) < bytes - 16
							   ? capture_number(reading, at + 8)
							   : bytes - 16,
						   capture_number(reading, at + 8));
	case ENHANCED_PACKET:
		return bytes < 32 || capture_number(reading, at + 20) > bytes - 32
			       ? -EBADMSG
			       : deliver_packet(reading, at + 28, capture_number(reading, at + 20),
						capture_number(reading, at + 24));
	}
	return 0;
}

static int read_pcapng(struct capture_reading *reading)
{
	size_t at = 0, bytes;
	int r = 0;

	for (; r == 0 && has_bytes(reading, at, 12); at += bytes) {
		if (capture_number(reading, at) == PCAPNG_MAGIC) {
			reading->swapped = false;
			reading->swapped = capture_number(reading, at + 8) != BYTE_ORDER_MAGIC;
		}
		bytes = capture_number(reading, at + 4);
		if (bytes < 12 || bytes % 4 || !has_bytes(reading, at, bytes))
			return -EBADMSG;
		r = read_block(reading, at, bytes);
	}
	return r;
}

static int read_capture(struct capture_reading *reading)
{
	uint32_t magic = has_bytes(reading, 0, 4) ? capture_number(reading, 0) : 0;

	if (magic == PCAPNG_MAGIC)
		return read_pcapng(reading);
	reading->swapped = magic != PCAP_MAGIC && magic != PCAP_NS_MAGIC;
	magic = reading->swapped ? __builtin_bswap32(magic) : magic;
	return magic == PCAP_MAGIC || magic == PCAP_NS_MAGIC ? read_pcap(reading) : -EBADMSG;
}

enum exit_status capture_read(const char *path, capture_each *each, void *data)
{
	struct capture_reading reading = {.each = each, .data = data};
	_cleanup_free_ char *bytes = NULL;
	enum exit_status status = input_read(path, LONGEST, &bytes, &reading.nr);
	int r;

	if (status != EXIT_DONE)
		return status;
	reading.bytes = (const uint8_t *)bytes;
	r = read_capture(&reading);
	if (r >= 0)
		return EXIT_DONE;
	complain("%s: %s", path,
		 r == -EBADMSG	 ? "is not a capture of tcpdump or Wireshark, or is truncated"
		 : r == -ENOTSUP ? "was not captured on an Ethernet device"
				 : strerror(-r));
	return r == -EBADMSG || r == -ENOTSUP ? EXIT_INPUT : EXIT_FAILED;
}
