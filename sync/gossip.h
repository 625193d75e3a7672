/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_GOSSIP_H
#define SYNC_GOSSIP_H

#include "sync/env.h"
#include "common/base/util.h"

/*
 * The queue of rumours. Each is sent a bounded number of times, the least often sent first. A
 * rumour holds no bytes: it is a list node inside a member or an entry. That object is encoded when
 * it is sent, so a rumour always carries the latest state.
 */

enum rumour_kind { RUMOUR_MEMBER = 0, RUMOUR_ENTRY = 1, RUMOUR_KINDS };

struct rumour {
	struct rumour *prev;
	struct rumour *next; /* NULL: not queued */
	uint8_t kind;
	uint8_t sent;
};

#define GOSSIP_SENT_MAX	 64
#define GOSSIP_QUEUE_MAX 400

struct gossip {
	const struct sync_env *env;
	struct rumour heads[GOSSIP_SENT_MAX]; /* one queue per number of transmissions */
	size_t nr;
	uint32_t limit; /* transmissions per rumour */
	bool fresh;	/* a new registry entry is queued, so the next gossip round starts early */
	/* Writes a rumour as one TLV; false: no space. */
	bool (*put[RUMOUR_KINDS])(struct writer *writer, const struct rumour *rumour);
};

void gossip_init(struct gossip *gossip, const struct sync_env *env);
/* Sets the transmissions per rumour for a cluster of `nr` hosts: 4 * ceil(log10(nr + 1)), as in
 * SWIM section 4.1 with the factor of HashiCorp's memberlist. */
void gossip_set_members(struct gossip *gossip, size_t nr);
void gossip_tell(struct gossip *gossip, struct rumour *rumour);
void gossip_forget(struct gossip *gossip, struct rumour *rumour);

/* Has some rumour never been sent? */
static inline bool gossip_has_unsent(const struct gossip *gossip)
{
	return gossip->heads[0].next != &gossip->heads[0];
}

/* Begins a packet that is small enough to be sent as a datagram. */
static inline struct writer datagram_begin(uint8_t bytes[WIRE_DATAGRAM])
{
	struct writer packet;

	packet_begin(&packet, bytes, WIRE_DATAGRAM);
	return packet;
}

/* Fills the rest of the packet with rumours and sends it. */
void gossip_send(struct gossip *gossip, uint32_t to, struct writer *packet);
void gossip_send_seed(struct gossip *gossip, const char *address, struct writer *packet);

static inline bool host_is_purged(const struct sync_env *env, uint32_t host)
{
	return env->host_purged && env->host_purged(env->data, host);
}

static inline uint64_t random_below(const struct sync_env *env, uint64_t below)
{
	return env->random(env->data) % below;
}

#endif
