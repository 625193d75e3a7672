/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_DFWD_DNS_H
#define SELFTESTS_DFWD_DNS_H

/* A VM of the current host, and its resolver at 10.77.0.53. */
#include <arpa/inet.h>

#include "selftests/support/dfwd_ctl.h"

static uint16_t dns_ttl = 4096; /* of the answers, in seconds */

/* Sends the query for a name, or the answer with that address. Returns whether it passes. */
static inline bool dns_passes(struct conversation *c, const char *name, const char *address)
{
	static const uint8_t record[] = {0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4};
	uint8_t message[300] = {0, 1, address ? 0x81 : 1, 0, 0, 1, 0, !!address};
	struct frame f = conversation_frame(c, address, IPPROTO_UDP);
	size_t bytes = 12;
	uint32_t verdict;

	for (size_t length; *name; name += length + !!name[length], bytes += length) {
		length = strcspn(name, ".");
		message[bytes++] = (uint8_t)length;
		memcpy(&message[bytes], name, length);
	}
	message[bytes + 2] = message[bytes + 4] = 1; /* type A, class IN */
	bytes += 5;
	if (address) {
		memcpy(&message[bytes], record, sizeof(record));
		put16(&message[bytes + 8], dns_ttl);
		inet_pton(AF_INET, address, &message[bytes + sizeof(record)]);
		bytes += sizeof(record) + 4;
	}
	frame_udp(&f, address ? 53 : c->vm_port, address ? c->vm_port : 53, bytes);
	memcpy(f.bytes + f.len - bytes, message, bytes);
	frame_done(&f);
	/* Only a refusal is redirected. */
	verdict = device_verdict(host->taps[c->vm], address, &f);
	return verdict == PASSES_ON || verdict == 0;
}

/* Does the query pass? */
static inline bool asks(int vm, const char *name)
{
	return dns_passes(&(struct conversation){.vm = vm, .peer = 53}, name, NULL);
}

/* Do the query and its answer pass? */
static inline bool resolves(int vm, const char *name, const char *address)
{
	struct conversation c = {.vm = vm, .peer = 53};

	return dns_passes(&c, name, NULL) && dns_passes(&c, name, address);
}

#endif
