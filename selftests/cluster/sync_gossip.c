// SPDX-License-Identifier: GPL-2.0
/* Tests the queue of rumours. Anti-entropy would hide its faults in a whole cluster. */
#include "selftests/support/check.h"
#include "sync/gossip.h"

#define RUMOURS (GOSSIP_QUEUE_MAX + 1)

static struct gossip gossip;
static struct rumour rumours[RUMOURS];
static unsigned int sent[RUMOURS], capacity; /* rumours that still fit into the packet */

static bool put_rumour(struct writer *writer, const struct rumour *rumour)
{
	(void)writer;
	if (!capacity)
		return false;
	capacity--;
	sent[rumour - rumours]++;
	return true;
}

static void lose_packet(void *data, uint32_t to, const void *bytes, size_t nr)
{
	(void)data;
	(void)to;
	(void)bytes;
	(void)nr;
}

static void send_packets(int packets, unsigned int each)
{
	uint8_t bytes[WIRE_DATAGRAM];
	struct writer packet;

	memset(sent, 0, sizeof(sent));
	while (packets--) {
		capacity = each;
		packet_begin(&packet, bytes, sizeof(bytes));
		gossip_send(&gossip, 1, &packet);
	}
}

int main(void)
{
	static const struct sync_env env = {.send = lose_packet};

	gossip_init(&gossip, &env);
	gossip.put[RUMOUR_MEMBER] = put_rumour;
	TEST("a rumour is sent four times for each digit of the number of members, once a packet")
	{
		for (unsigned int members = 9, times = 4; members < 1000;
		     members = members * 10 + 9) {
			gossip_set_members(&gossip, members);
			gossip_tell(&gossip, &rumours[0]);
			send_packets(1, 10);
			CHECK(sent[0] == 1);
			send_packets(20, 10);
			CHECK(sent[0] == times - 1 && gossip.nr == 0);
			times += 4;
		}
	}
	TEST("the least often sent rumour goes first, and a forgotten one is not sent")
	{
		gossip_tell(&gossip, &rumours[0]);
		send_packets(2, 1);
		gossip_tell(&gossip, &rumours[1]);
		send_packets(2, 1);
		CHECK(sent[0] == 0 && sent[1] == 2);
		gossip_forget(&gossip, &rumours[1]);
		send_packets(1, 10);
		CHECK(sent[0] == 1 && sent[1] == 0);
	}
	TEST("a full queue loses the most often sent rumour")
	{
		for (size_t i = 1; i < RUMOURS; i++)
			gossip_tell(&gossip, &rumours[i]);
		CHECK(gossip.nr == GOSSIP_QUEUE_MAX && !rumours[0].next && rumours[1].next);
	}
	return check_done();
}
