/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FRAME_H
#define DFW_FRAME_H

/* Builds Ethernet frames that look as if an ordinary IP stack had sent them. */

#include <stddef.h>
#include <stdint.h>

#include <jansson.h>

#include <dfw/dry_run.h>

#include "policy/policy.h"

#define FRAME_MAX	 DFW_DRY_FRAME_BYTES
#define TCP_FLAG_LETTERS "FSRPAUEW" /* a letter for each TCP flag, lowest bit first */

#define ICMP_ECHO_REQUEST  8
#define ICMP6_ECHO_REQUEST 128

struct frame_spec {
	struct dfw_addr source;
	struct dfw_addr destination;
	/* protocol, ports and other header fields; the addresses in it are ignored */
	struct policy_packet service;
	uint8_t tcp_flags; /* as in the header: 1 FIN, 2 SYN, 4 RST, 8 PSH, 16 ACK, 32 URG */
	/* number of earlier packets in the connection, which determines the sequence numbers */
	uint8_t tcp_step;
	size_t bytes;	   /* length of the IP packet; raised to fit the headers */
	const char *query; /* UDP: a valid host name, for a DNS query as the payload; or NULL */
	uint16_t query_id;
	bool query_ip6; /* the query asks for AAAA instead of A records */
};

/* Writes the frame with correct checksums and dummy MACs. Returns its length, or 0 if it would
 * exceed FRAME_MAX. */
size_t frame_write(const struct frame_spec *spec, uint8_t frame[FRAME_MAX]);

/* Completes an offloaded TCP or UDP checksum. A capture on the sending host has only the sum of the
 * pseudo-header in that field. A wrong checksum stays wrong. */
void frame_finish_sum(uint8_t *frame, size_t bytes);

struct arena;
/* Returns the frame in hexadecimal, from the arena. */
const char *frame_hex(struct arena *arena, const uint8_t *frame, size_t bytes);

#endif
