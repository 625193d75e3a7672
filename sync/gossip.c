// SPDX-License-Identifier: GPL-2.0
/* The queue of updates that are piggybacked on messages, each a bounded number of times.
 *
 * Such an update is called a rumour. There is one queue, or level, for each number of times that a
 * rumour has been sent. */
#include "sync/gossip.h"

/* A packet counts as full after this many rumours did not fit: the next one may be shorter. */
#define MISFITS 3

void gossip_init(struct gossip *gossip, const struct sync_env *env)
{
	gossip->env = env;
	for (size_t i = 0; i < GOSSIP_SENT_MAX; i++)
		gossip->heads[i].prev = gossip->heads[i].next = &gossip->heads[i];
	gossip_set_members(gossip, 1);
}

void gossip_set_members(struct gossip *gossip, size_t nr)
{
	uint32_t digits = 0;

	/* ceil(log10(n + 1)) is the number of decimal digits of n. */
	for (size_t rest = nr; rest; rest /= 10)
		digits++;
	gossip->limit = 4 * (digits ? digits : 1);
}

static void link_at(struct gossip *gossip, struct rumour *rumour, uint8_t sent)
{
	struct rumour *head = &gossip->heads[sent];

	rumour->sent = sent;
	rumour->prev = head->prev;
	rumour->next = head;
	head->prev->next = rumour;
	head->prev = rumour;
}

static void unlink_rumour(struct rumour *rumour)
{
	rumour->prev->next = rumour->next;
	rumour->next->prev = rumour->prev;
	rumour->prev = rumour->next = NULL;
}

void gossip_forget(struct gossip *gossip, struct rumour *rumour)
{
	if (!rumour->next)
		return;
	unlink_rumour(rumour);
	gossip->nr--;
}

/* In a storm (a thousand hosts start at once) the most often sent rumour is evicted first.
 * Anti-entropy makes up for it. */
static void forget_oldest(struct gossip *gossip)
{
	for (size_t level = GOSSIP_SENT_MAX; level-- > 0;) {
		struct rumour *head = &gossip->heads[level];

		if (head->next != head) {
			gossip_forget(gossip, head->next);
			return;
		}
	}
}

void gossip_tell(struct gossip *gossip, struct rumour *rumour)
{
	gossip_forget(gossip, rumour);
	if (gossip->nr == GOSSIP_QUEUE_MAX)
		forget_oldest(gossip);
	link_at(gossip, rumour, 0);
	gossip->nr++;
	gossip->fresh |= rumour->kind == RUMOUR_ENTRY;
}

static void fill_packet(struct gossip *gossip, struct writer *packet)
{
	struct rumour *sent[WIRE_DATAGRAM / WIRE_TLV_HEADER];
	size_t nr = 0, misfits = 0;

	for (uint32_t level = 0; level < gossip->limit && misfits < MISFITS; level++) {
		struct rumour *head = &gossip->heads[level];

		for (struct rumour *at = head->next; at != head && misfits < MISFITS;
		     at = at->next) {
			if (gossip->put[at->kind](packet, at))
				sent[nr++] = at;
			else
				misfits++;
		}
	}

	/* Move the sent rumours to their next level only now. Otherwise the loop above would meet
	 * them again, and put them into the packet twice. */
	for (size_t i = 0; i < nr; i++) {
		uint8_t level = (uint8_t)(sent[i]->sent + 1);

		/* A new entry that was piggybacked on a probe stays at the front of the queue,
		 * since the next gossip round must still send it to the host with the next id. */
		if (gossip->fresh && sent[i]->kind == RUMOUR_ENTRY && sent[i]->sent == 0)
			continue;
		unlink_rumour(sent[i]);
		if (level < gossip->limit)
			link_at(gossip, sent[i], level);
		else
			gossip->nr--;
	}
}

void gossip_send(struct gossip *gossip, uint32_t to, struct writer *packet)
{
	if (gossip->nr)
		fill_packet(gossip, packet);
	gossip->env->send(gossip->env->data, to, packet->begin, writer_used(packet));
}

void gossip_send_seed(struct gossip *gossip, const char *address, struct writer *packet)
{
	if (gossip->nr)
		fill_packet(gossip, packet);
	gossip->env->send_seed(gossip->env->data, address, packet->begin, writer_used(packet));
}
