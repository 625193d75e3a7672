// SPDX-License-Identifier: GPL-2.0
/* Makes and ends the channel to one peer, and sends on it, if need be after a handshake. */
#include "sync/secure/channel.h"

#define QUEUE_MAX    8 /* datagrams that wait for a session, per host */
#define QUEUE_MS     2000
#define RETRY_MAX_MS 3000

#define EXPIRE_MESSAGES (1ULL << 32)

/* ---- State ----------------------------------------------------------------------------------- */

void channel_wake(struct channels *channels, struct channel *channel, int64_t at)
{
	if (at < channel->next_ms)
		channel->next_ms = at;
	if (at < channels->next_ms)
		channels->next_ms = at;
}

/* ---- Slots: from an index to its session ----------------------------------------------------- */

/* Returns an index, or 0 if all slots are taken. Its high bits are random, so an old index of the
 * slot does not match. */
static uint32_t channel_slot_take(struct channels *channels, struct channel *channel)
{
	const uint32_t random = randombytes_random();

	for (uint32_t i = 0; i < SLOTS; i++) {
		uint32_t index = (random & ~(SLOTS - 1)) | ((random + i) & (SLOTS - 1));
		struct slot *slot = &channels->slots[index & (SLOTS - 1)];

		if (slot->index || !index)
			continue;
		*slot = (struct slot){channel, NULL, index};
		return index;
	}
	return 0;
}

struct slot *channel_slot_find(struct channels *channels, uint32_t index)
{
	struct slot *slot = &channels->slots[index & (SLOTS - 1)];

	if (index && slot->index == index)
		return slot;
	return NULL;
}

static void slot_free(struct channels *channels, uint32_t index)
{
	struct slot *slot = channel_slot_find(channels, index);

	if (slot)
		*slot = (struct slot){};
}

/* ---- Channels: made and ended ---------------------------------------------------------------- */

void channel_drop_session(struct channels *channels, struct session **session)
{
	if (!*session)
		return;
	slot_free(channels, (*session)->ours);
	sodium_memzero(*session, sizeof(**session));
	free(*session);
	*session = NULL;
}

void handshake_reset(struct channels *channels, struct handshake *handshake)
{
	slot_free(channels, handshake->index);
	tls_free(handshake->tls);
	*handshake = (struct handshake){.made_ms = channels->now};
}

void handshake_drop(struct channels *channels, struct handshake **handshake)
{
	if (*handshake)
		handshake_reset(channels, *handshake);
	free(TAKE_PTR(*handshake));
}

static void drop_oldest_waiting(struct channel *channel)
{
	struct waiting *oldest = STAILQ_FIRST(&channel->queue);

	STAILQ_REMOVE_HEAD(&channel->queue, next);
	channel->nr_queue--;
	free(oldest);
}

void channel_close(struct channels *channels, struct channel *channel)
{
	channel_drop_session(channels, &channel->current);
	channel_drop_session(channels, &channel->previous);
	channel_drop_session(channels, &channel->next);
	handshake_drop(channels, &channel->handshake);
	handshake_drop(channels, &channel->accepted);
	while (channel->nr_queue)
		drop_oldest_waiting(channel);
	channel->unanswered_ms = channel->ack_ms = channel->frames_ack_ms = NEVER;
}

void channel_drop(struct channels *channels, struct channel **channel)
{
	if (!*channel)
		return;
	channel_close(channels, *channel);
	free((*channel)->certificate);
	free((*channel)->renewed);
	sodium_memzero(&(*channel)->pair_key, sizeof((*channel)->pair_key));
	free(TAKE_PTR(*channel));
}

void channel_free(struct channels *channels, struct channel *channel)
{
	for (size_t i = 0; i < CONTENDERS_MAX; i++)
		channel_drop(channels, &channel->contenders[i]);
	channel_drop(channels, &channel);
}

struct channel *channel_new(uint32_t host, const char *address)
{
	struct channel *channel = calloc(1, sizeof(*channel));

	if (!channel)
		return NULL;
	channel->host = host;
	STAILQ_INIT(&channel->queue);
	strncpy(channel->address, address, sizeof(channel->address) - 1);
	channel->retry_ms = channel->unanswered_ms = channel->ack_ms = channel->frames_ack_ms =
		NEVER;
	channel->poll_ms = channel->challenged_ms = NEVER;
	channel->wanted_ms = channel->gap_ms = channel->trust_bundle_sent_ms = INT64_MIN / 2;
	channel->proven = channel->claimed = (struct rate){.tokens = HOST_BURST};
	channel->next_ms = NEVER;
	return channel;
}

struct channel *channel_get(struct channels *channels, uint32_t host)
{
	struct channel *channel = hostmap_find(&channels->map, host);

	if (channel)
		return channel;
	if (channels->map.nr >= CHANNELS_MAX) {
		channels->counters.no_space++;
		return NULL;
	}
	channel = channel_new(host, "");
	if (channel && hostmap_insert(&channels->map, host, channel) < 0) {
		free(channel);
		channel = NULL;
	}
	if (!channel)
		channels->counters.no_memory++;
	return channel;
}

/* ---- Sending --------------------------------------------------------------------------------- */

bool channel_session_outlived(const struct channels *channels, const struct session *session)
{
	int64_t expire_ms = channels->rekey_ms / 2 * 3;

	return channels->now - session->made_ms > expire_ms ||
	       session->sent[PLANE_DATAGRAM] >= EXPIRE_MESSAGES ||
	       session->sent[PLANE_BULK] >= EXPIRE_MESSAGES;
}

/* The initiator of a session rekeys it. The responder does so only if the initiator is late. */
static bool wants_new_keys(const struct channels *channels, const struct session *session)
{
	int64_t grace_ms = session->begun_here ? 0 : channels->rekey_ms / 10;
	uint64_t grace_messages = session->begun_here ? 0 : channels->rekey_messages / 10;

	return channels->now - session->made_ms > channels->rekey_ms + grace_ms ||
	       session->sent[PLANE_DATAGRAM] > channels->rekey_messages + grace_messages ||
	       session->sent[PLANE_BULK] > channels->rekey_messages + grace_messages;
}

struct session *channel_sending_session(struct channels *channels, struct channel *channel)
{
	channel->wanted_ms = channels->now;
	if (channel->current && channel_session_outlived(channels, channel->current))
		channel_drop_session(channels, &channel->current);
	if (!channel->current || wants_new_keys(channels, channel->current))
		handshake_begin(channels, channel);
	return channel->current;
}

/* Late answers mean that the hosts are overloaded, and further handshakes would keep them so. */
static bool channel_is_congested(const struct channels *channels)
{
	return channels->now < channels->congested_until_ms;
}

int64_t channel_patience_ms(const struct channels *channels)
{
	return channel_is_congested(channels) ? WANTED_MS : SILENT_MS;
}

void channel_expect_answer(struct channels *channels, struct channel *channel)
{
	channel->unanswered_ms = channels->now;
	channel->ask_ms = channels->now + channel_patience_ms(channels) / 2;
	channel_wake(channels, channel, channel->ask_ms);
}

void channel_send_in(struct channels *channels, struct channel *channel, struct session *session,
		     enum message_kind kind, const void *bytes, size_t nr)
{
	uint8_t *packet = channels->packet;
	struct writer writer;
	size_t length;

	writer_init(&writer, packet + SESSION_HEAD,
		    CHANNEL_PACKET_MAX - SESSION_HEAD - SESSION_MAC);
	put_u8(&writer, (uint8_t)kind);
	put_u32(&writer, (uint32_t)session->highest[PLANE_DATAGRAM]);
	put_bytes(&writer, bytes, nr);
	length = session_seal(session, PLANE_DATAGRAM, packet, writer_used(&writer));
	channels->counters.datagrams_sent++;
	channel->ack_ms = NEVER;
	/* A bare acknowledgement is not acknowledged. */
	if (kind != KIND_EMPTY) {
		channel->to_answer = (uint32_t)session->sent[PLANE_DATAGRAM];
		if (channel->unanswered_ms == NEVER)
			channel_expect_answer(channels, channel);
	}
	channels->env.transmit(channels->env.data, channel->address, packet, length);
}

static void queue_bytes(struct channels *channels, struct channel *channel, const void *bytes,
			size_t nr)
{
	struct waiting *waiting;

	if (channel->nr_queue >= QUEUE_MAX) {
		drop_oldest_waiting(channel);
		channels->counters.no_space++;
	}
	waiting = malloc(sizeof(*waiting) + nr);
	if (!waiting) {
		channels->counters.no_memory++;
		return;
	}
	waiting->since_ms = channels->now;
	waiting->nr = nr;
	memcpy(waiting->bytes, bytes, nr);
	STAILQ_INSERT_TAIL(&channel->queue, waiting, next);
	channel->nr_queue++;
}

void channel_flush_queue(struct channels *channels, struct channel *channel)
{
	while (channel->nr_queue) {
		const struct waiting *first = STAILQ_FIRST(&channel->queue);

		if (channels->now - first->since_ms <= QUEUE_MS)
			channel_send_in(channels, channel, channel->current, KIND_DATA,
					first->bytes, first->nr);
		drop_oldest_waiting(channel);
	}
}

void channel_send_or_queue(struct channels *channels, struct channel *channel, const void *bytes,
			   size_t nr)
{
	struct session *session;

	if (!channel->address[0]) {
		channels->counters.no_route++;
		return;
	}
	session = channel_sending_session(channels, channel);
	if (session)
		channel_send_in(channels, channel, session, KIND_DATA, bytes, nr);
	else
		queue_bytes(channels, channel, bytes, nr);
}

void channels_send(struct channels *channels, uint32_t to, const void *bytes, size_t nr)
{
	struct channel *channel = hostmap_find(&channels->map, to);

	if (nr > WIRE_DATAGRAM)
		channels->counters.oversized++;
	else if (!channel)
		channels->counters.no_route++;
	else
		channel_send_or_queue(channels, channel, bytes, nr);
}

void handshake_refuse(struct channels *channels, int r)
{
	struct channel_counters *counters = &channels->counters;

	switch (-r) {
	case EKEYREVOKED:
		counters->revoked++;
		break;
	case EKEYEXPIRED:
		counters->expired_certificates++;
		break;
	case EBADE:
		counters->bad_signature++;
		break;
	case EXDEV:
		counters->wrong_cluster++;
		break;
	case EKEYREJECTED:
		counters->bad_certificate++;
		break;
	case EPROTO:
		counters->tls_failed++;
		break;
	case ENOSPC:
		counters->no_space++;
		break;
	case EBADMSG:
		counters->malformed++;
		break;
	}
}

int handshake_start_tls(struct channels *channels, struct channel *channel,
			struct handshake *handshake, enum tls_role role)
{
	struct tls_parameters own = {.incarnation = channels->incarnation,
				     .trust_bundle = channels->identity.trust_bundle.version,
				     .trust_hash = channels->identity.trust_bundle.hash};

	handshake_reset(channels, handshake);
	own.index = handshake->index = channel_slot_take(channels, channel);
	if (!own.index)
		return -ENOSPC;
	strcpy(own.address, channels->address);
	handshake->tls = tls_new(role, &channels->identity, &own);
	if (!handshake->tls)
		return -EPROTO;
	return 0;
}

const struct pair_key *handshake_pair_key(struct channels *channels, struct channel *channel)
{
	const struct certificate *certificate = channel->certificate;

	if (!certificate && channel->host && channels->user.certificate_of)
		certificate = channels->user.certificate_of(channels->user.data, channel->host);
	if (!certificate)
		return NULL;
	return pair_key_update(&channel->pair_key, &channels->identity, &certificate->key);
}

void handshake_transmit(struct channels *channels, struct channel *channel)
{
	struct offer offer = {
		.target = channel->host,
		.mac_key = handshake_pair_key(channels, channel),
		.stamp = (uint64_t)channels->incarnation << 32 | ++channels->stamps,
		.trust_bundle = channels->identity.trust_bundle.version,
	};
	uint8_t hello[CHANNEL_PACKET_MAX], *packet = channels->packet;
	struct writer writer;
	int r = handshake_start_tls(channels, channel, channel->handshake, TLS_CLIENT);

	writer_init(&writer, hello, sizeof(hello));
	if (r == 0)
		r = tls_exchange(channel->handshake->tls, (struct slice){}, &writer);
	if (r < 0) {
		handshake_refuse(channels, r);
		handshake_reset(channels, channel->handshake);
		return;
	}
	strcpy(offer.address, channels->address);
	offer.client_hello = (struct slice){hello, (uint16_t)writer_used(&writer)};
	writer_init(&writer, packet + GATE_HEADROOM, CHANNEL_PACKET_MAX - GATE_BYTES);
	offer_write(&offer, &channels->identity, &writer);
	channels->counters.handshakes_begun++;
	channels->env.transmit(
		channels->env.data, channel->address, packet,
		gate_seal(&channels->gate, SECURE_HANDSHAKE, packet, writer_used(&writer)));
}

void handshake_retry_after(struct channels *channels, struct channel *channel, int64_t pause_ms)
{
	if (pause_ms > RETRY_MAX_MS || channel_is_congested(channels))
		pause_ms = RETRY_MAX_MS;
	channel->retry_ms = channels->now + pause_ms;
	channel_wake(channels, channel, channel->retry_ms);
}

void handshake_try(struct channels *channels, struct channel *channel)
{
	uint32_t doubled = channel->attempts > 2 ? channel->attempts - 2 : 0;
	int64_t pause = RETRY_MS << (doubled < 8 ? doubled : 8);

	/* After two unanswered attempts, tell the transport that its connection may lead to the
	 * wrong peer: another one may have the address by now, or pretend to. */
	if (channel->attempts >= 2)
		channels->env.silent(channels->env.data, channel->address);
	channel->attempts++;
	handshake_retry_after(channels, channel, pause);
	channels->env.wanted(channels->env.data, channel->address, 0);
	handshake_transmit(channels, channel);
}

void handshake_begin(struct channels *channels, struct channel *channel)
{
	channel->only_silent = false;
	if (channel->handshake || !channel->address[0] ||
	    strcmp(channel->address, channels->address) == 0)
		return;
	if (channel->host && trust_bundle_bans(&channels->identity.trust_bundle, channel->host))
		return;
	channel->handshake = calloc(1, sizeof(*channel->handshake));
	if (!channel->handshake) {
		channels->counters.no_memory++;
		return;
	}
	channel->attempts = 0;
	handshake_try(channels, channel);
}

uint32_t channels_host(const struct channels *channels)
{
	return channels->identity.certificate.host;
}
