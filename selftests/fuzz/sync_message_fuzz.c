// SPDX-License-Identifier: GPL-2.0
/*
 * Fuzzes the core with messages from a stranger, and from the owner of a vport that is moving here.
 * Every decoder and every state machine must refuse or accept them, and still work.
 */
#include <errno.h>
#include <stdlib.h>

#include "selftests/support/native_bpf/idle_env.h"
#include "sync/hash.h"
#include "sync/sync.h"

static uint64_t world_random(void *data)
{
	return *(uint64_t *)data = sync_hash_mix(*(uint64_t *)data);
}

static void world_send(void *data, uint32_t to, const void *bytes, size_t nr)
{
	(void)data;
	(void)to;
	(void)bytes;
	if (nr > WIRE_DATAGRAM)
		abort();
}

static void world_send_seed(void *data, const char *address, const void *bytes, size_t nr)
{
	(void)address;
	world_send(data, 0, bytes, nr);
}

static int world_bulk(void *data, uint32_t to, const void *bytes, size_t nr)
{
	(void)data;
	(void)to;
	(void)bytes;
	if (nr > WIRE_FRAME)
		abort();
	return 0;
}

static int vport_prepare(void *data, struct uuid vport, struct slice description, uint64_t flows)
{
	(void)data;
	(void)vport;
	(void)description;
	return flows > 1000 ? -ENOSPC : 0;
}

static int vport_activate(void *data, struct uuid vport, uint64_t epoch, bool resync)
{
	(void)data;
	(void)vport;
	(void)resync;
	if (epoch_host(epoch) != 1)
		abort();
	return 0;
}

static int vport_pause(void *data, struct uuid vport)
{
	(void)data;
	return vport.bytes[2] & 1 ? -EINPROGRESS : 0;
}

static int flows_held(void *data, struct uuid vport)
{
	(void)data;
	(void)vport;
	return 0;
}

static bool vport_missed_packets(void *data, struct uuid vport)
{
	(void)data;
	return vport.bytes[1] & 2;
}

static bool vport_gone(void *data, struct uuid vport)
{
	(void)data;
	return vport.bytes[1] & 1;
}

static void flow_apply(void *data, struct uuid vport, const struct flow_record *record)
{
	(void)data;
	(void)vport;
	if (record->state >= DFW_FLOW_STATES)
		abort();
}

static void flow_share(void *data, struct uuid vport, const struct flow_record *record,
		       enum share_how how)
{
	(void)how;
	flow_apply(data, vport, record);
}

static const uint8_t *object_get(void *data, const struct digest *name, uint32_t *nr)
{
	(void)data;
	*nr = 5;
	return name->bytes[0] & 1 ? (const uint8_t *)"abcde" : NULL;
}

static int object_put(void *data, const struct digest *name, const uint8_t *bytes, uint32_t nr)
{
	(void)data;
	(void)name;
	(void)bytes;
	return nr % 2 ? -EBADMSG : 0;
}

static int policy_prepare(void *data, const struct generation *generation)
{
	(void)data;
	return generation->number % 2 ? 0 : -EINVAL;
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t nr);

/* The input is a series of messages: u8 sender, u16 length, bytes. Time passes between them. */
int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t nr)
{
	uint64_t random = 1;
	struct sync_env env = {
		.data = &random,
		.random = world_random,
		.send = world_send,
		.send_seed = world_send_seed,
		.bulk = world_bulk,
		.vport_prepare = vport_prepare,
		.vport_pause = vport_pause,
		.vport_activate = vport_activate,
		.vport_missed_packets = vport_missed_packets,
		.vport_stranded = vport_missed_packets,
		.vport_active = vport_missed_packets,
		.vport_seen = vport_gone,
		.vport_expected = vport_gone,
		.vport_unwatched = vport_gone,
		.vport_gone = vport_gone,
		.flow_apply = flow_apply,
		.flow_share = flow_share,
		.flows_held = flows_held,
		.object_get = object_get,
		.object_put = object_put,
		.policy_prepare = policy_prepare,
	};
	const struct sync_config config = {.host = 1,
					   .incarnation = 1,
					   .name = "a",
					   .address = "a",
					   .replicas = 1,
					   .replica_capacity = 100,
					   .writer = true};
	struct sync *sync = sync_new(&config, with_idle_callbacks(&env), 0);
	int64_t now = 0;

	if (!sync || sync_vport_add(sync, (struct uuid){{1}}, (struct slice){0}, false))
		abort();
	sync_start(sync);
	while (nr > 3) {
		uint32_t from = bytes[0];
		size_t length = bytes[1] | (size_t)bytes[2] << 8;

		bytes += 3;
		nr -= 3;
		length = length < nr ? length : nr;
		sync_on_message(sync, now, from, bytes, length);
		now += 300;
		sync_tick(sync, now);
		bytes += length;
		nr -= length;
	}
	sync_free(sync);
	return 0;
}
