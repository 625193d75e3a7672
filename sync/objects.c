// SPDX-License-Identifier: GPL-2.0
/* Fetches policy objects from other hosts, one at a time. An object holds the text of a policy
 * revision (a generation), and is accepted only if its hash matches its name. */
#include "sync/core.h"

#define RETRY_MS       1000
#define FETCH_FIRST_MS 250  /* first timeout for an answer; it doubles */
#define FETCH_LAST_MS  1000 /* longest timeout; the backoff helps when all hosts fetch at once */
#define CHUNK_BYTES    32768
#define OBJECT_MAX     (16U << 20)

/* Chooses a host that has the entry's policy, or else the entry's author. A host that has just
 * failed to answer comes last: it may be alive, but unreachable from here. */
static uint32_t holder(const struct sync *sync, const struct log_entry *entry)
{
	const struct generation *generation = &entry->policy.generation;
	const struct policy_state *policy = &sync->policy;
	uint32_t found = entry->host;

	for (size_t tries = 0; tries < 8; tries++) {
		uint32_t host = members_random(&sync->members);
		struct host_info info;

		if (!host || sync_host_info(sync, host, &info))
			continue;
		if (!generation_equal(&info.prepared, generation) &&
		    !generation_equal(&info.active, generation))
			continue;
		found = host;
		if (!policy->is_fetching || host != policy->fetch_from)
			break;
	}
	return found;
}

static void send_object_get(struct sync *sync)
{
	struct policy_state *policy = &sync->policy;
	uint8_t bytes[WIRE_DATAGRAM];
	struct writer packet = datagram_begin(bytes);

	put_object_get(&packet,
		       &(struct object_get){.name = policy->fetching, .offset = policy->nr});
	sync->env->send(sync->env->data, policy->fetch_from, bytes, writer_used(&packet));
	policy->fetch_ms = sync->now + (FETCH_FIRST_MS << policy->fetch_tries);
}

void objects_end_fetch(struct policy_state *policy)
{
	free(policy->bytes);
	policy->bytes = NULL;
	policy->nr = policy->total = 0;
	policy->is_fetching = false;
	policy->fetch_tries = 0;
}

static void fetch_object(struct sync *sync, const struct digest *name, uint32_t from)
{
	struct policy_state *policy = &sync->policy;

	if (policy->is_fetching && !digest_equal(&policy->fetching, name))
		objects_end_fetch(policy);
	if (policy->is_fetching && sync->now < policy->fetch_ms)
		return;
	/* Keep the bytes received so far: all holders have the same object. */
	if (policy->is_fetching && FETCH_FIRST_MS << policy->fetch_tries < FETCH_LAST_MS)
		policy->fetch_tries++;
	policy->is_fetching = true;
	policy->fetching = *name;
	policy->fetch_from = from;
	if (from && from != sync->config.host)
		send_object_get(sync);
	else
		policy->fetch_ms = sync->now + RETRY_MS;
}

/* Whether the fetch of this object last asked this host, and has gone unanswered for so long that
 * its backoff has reached the maximum. */
static bool keeps_silent(const struct policy_state *policy, const struct digest *name,
			 uint32_t host)
{
	return policy->is_fetching && digest_equal(&policy->fetching, name) &&
	       host == policy->fetch_from && FETCH_FIRST_MS << policy->fetch_tries >= FETCH_LAST_MS;
}

void objects_fetch(struct sync *sync, const struct log_entry *entry)
{
	const struct digest *name = &entry->policy.generation.object;
	const struct policy_state *policy = &sync->policy;
	uint32_t host;

	if (policy->is_fetching && sync->now < policy->fetch_ms &&
	    digest_equal(&policy->fetching, name))
		return;
	host = holder(sync, entry);
	/* A host that cannot compile the policy does not report it, but may have the object. */
	if (host == sync->config.host || keeps_silent(policy, name, host))
		host = members_random(&sync->members);
	fetch_object(sync, name, host);
}

void sync_policy_fetch(struct sync *sync, int64_t wall, const struct digest *name, uint32_t host)
{
	const struct manifest *manifest = &sync->log.ancestry.manifest;
	const struct policy_state *policy = &sync->policy;

	advance(sync, wall);
	if (policy->is_fetching && (digest_equal(&policy->fetching, &manifest->active.object) ||
				    digest_equal(&policy->fetching, &manifest->prepared.object)))
		return;
	fetch_object(sync, name,
		     members_alive(&sync->members, host) && host != sync->config.host
			     ? host
			     : members_random(&sync->members));
}

void objects_on_object_get(struct sync *sync, uint32_t from, const struct object_get *message)
{
	uint8_t bytes[CHUNK_BYTES + 128];
	struct writer packet;
	const uint8_t *object;
	uint32_t total, nr;

	object = sync->env->object_get(sync->env->data, &message->name, &total);
	if (!object || message->offset > total)
		return;
	nr = total - message->offset < CHUNK_BYTES ? total - message->offset : CHUNK_BYTES;
	packet_begin(&packet, bytes, sizeof(bytes));
	put_object(&packet, &(struct object){.name = message->name,
					     .offset = message->offset,
					     .total = total,
					     .data = {object + message->offset, (uint16_t)nr}});
	/* If the send window is full, the chunk is dropped, and the peer asks again. */
	if (writer_used(&packet) <= WIRE_DATAGRAM)
		sync->env->send(sync->env->data, from, bytes, writer_used(&packet));
	else
		sync->env->bulk(sync->env->data, from, bytes, writer_used(&packet));
}

void objects_on_object(struct sync *sync, uint32_t from, const struct object *message)
{
	struct policy_state *policy = &sync->policy;

	if (!policy->is_fetching || from != policy->fetch_from || message->offset != policy->nr ||
	    memcmp(&message->name, &policy->fetching, sizeof(message->name)) != 0 ||
	    message->total > OBJECT_MAX || message->data.nr > message->total - message->offset ||
	    (policy->bytes && message->total != policy->total))
		return;
	if (!policy->bytes) {
		policy->bytes = malloc(message->total + 1U);
		if (!policy->bytes) {
			sync->counters.no_memory++;
			return;
		}
		policy->total = message->total;
	}
	if (message->data.nr)
		memcpy(policy->bytes + policy->nr, message->data.bytes, message->data.nr);
	policy->nr += message->data.nr;
	policy->fetch_tries = 0;
	if (policy->nr < policy->total) {
		send_object_get(sync);
		return;
	}
	if (sync->env->object_put(sync->env->data, &policy->fetching, policy->bytes, policy->nr)) {
		sync->counters.bad_objects++;
		policy->retry_ms = sync->now + RETRY_MS;
	} else {
		policy->retry_ms = sync->now;
	}
	objects_end_fetch(policy);
	wake(sync, policy->retry_ms);
}
