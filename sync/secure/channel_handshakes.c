// SPDX-License-Identifier: GPL-2.0
/* Answers, repeats and finishes the handshakes of channels. */
#include "sync/secure/channel.h"

#define FINISHED_REPEATS 2 /* before the handshake begins anew */

#define SEEDS_FIRST_MS 2500 /* after a start, the seeds have this long to answer */

/* Gives the peer's flight to TLS, and makes the reply the handshake's packet. */
static int reply_to_flight(struct channels *channels, struct handshake *handshake,
			   struct slice flight, enum secure_type type)
{
	struct writer writer;
	int r;

	writer_init(&writer, handshake->packet + GATE_HEADROOM, CHANNEL_PACKET_MAX - GATE_BYTES);
	put_u32(&writer, 0); /* the peer's index is in its flight */
	r = tls_exchange(handshake->tls, flight, &writer);
	if (r < 0)
		return r;
	memcpy(writer.begin, &tls_peer(handshake->tls)->index, sizeof(uint32_t));
	handshake->nr = gate_seal(&channels->gate, type, handshake->packet, writer_used(&writer));
	return 0;
}

static void transmit_finished(struct channels *channels, struct channel *channel)
{
	handshake_retry_after(channels, channel, RETRY_MS);
	channels->env.transmit(channels->env.data, channel->next_address,
			       channel->handshake->packet, channel->handshake->nr);
}

void handshake_retry(struct channels *channels, struct channel *channel)
{
	struct handshake *handshake = channel->handshake;

	if (handshake->nr && channel->next && handshake->repeats < FINISHED_REPEATS) {
		/* Either our last flight was lost, or the server's first message in the session. */
		handshake->repeats++;
		transmit_finished(channels, channel);
		channel_send_in(channels, channel, channel->next, KIND_ASK, NULL, 0);
	} else if (channels->now - channel->wanted_ms > WANTED_MS) {
		handshake_drop(channels, &channel->handshake);
	} else {
		handshake_try(channels, channel);
	}
}

/* Returns false if out of memory. */
static bool learn_certificate(struct channels *channels, struct channel *channel,
			      const struct certificate *certificate)
{
	if (!channel->certificate)
		channel->certificate = malloc(sizeof(*certificate));
	if (!channel->certificate) {
		channels->counters.no_memory++;
		return false;
	}
	*channel->certificate = *certificate;
	return true;
}

void channel_learn_address(struct channels *channels, struct channel *channel, const char *address)
{
	channel_set_address(channels, channel, address);
	channel->address_announced = true;
}

void channel_use_session(struct channels *channels, struct channel *channel,
			 struct session *session, uint32_t incarnation)
{
	bool restarted = incarnation != channel->incarnation;

	channel_drop_session(channels, &channel->previous);
	channel->previous = channel->current;
	channel->current = session;
	if (restarted) {
		/* The peer has lost its sessions and streams. */
		channel_drop_session(channels, &channel->previous);
		if (frames_under_way(channel) || channel->stream)
			frames_new_stream(channels, channel);
		channel->incarnation = incarnation;
		channel->challenged_ms = NEVER;
	}
	channels->counters.sessions++;
	channel->attempts = 0;
	channel->only_silent = false;
	channel->acked = channel->to_answer = 0;
	channel->unanswered_ms = NEVER;
	channel->heard_ms = channels->now;
	channel_flush_queue(channels, channel);
	channel_catch_up(channels, channel);
	/* The established host is alive, so any other machine that answers for its id now is a
	 * clone. */
	for (size_t i = 0; i < CONTENDERS_MAX; i++)
		if (channel->contenders[i] && channel->contenders[i]->current)
			channel_send_in(channels, channel->contenders[i],
					channel->contenders[i]->current, KIND_ASK, NULL, 0);
	/* Leave on_bulk_ready to the tick, since a message is still being parsed here. */
	channel_wake(channels, channel, channels->now);
}

static bool has_certificate(const struct channel *channel, struct slice bytes)
{
	return channel && channel->certificate && channel->certificate->nr == bytes.nr &&
	       memcmp(channel->certificate->bytes, bytes.bytes, bytes.nr) == 0;
}

/* Checks an offer and gets its certificate. `host` is the channel of the id that it names, or NULL.
 * The rate limit comes before the first costly step: parsing a new certificate, or else checking
 * the signatures. A replay is not charged to the host. */
static bool admits_offer(struct channels *channels, struct channel *host, const struct offer *offer,
			 struct certificate *certificate)
{
	struct channel *sender = channel_is_elsewhere(host, offer->address)
					 ? contender_find(host, offer->address)
					 : host;
	const bool known = has_certificate(sender, offer->certificate);
	const bool stale = sender && offer->stamp <= sender->stamp;
	struct rate *bucket = sender ? &sender->claimed : NULL;
	int r;

	if (sender && offer_has_mac(offer, handshake_pair_key(channels, sender)))
		bucket = &sender->proven;
	if (known) {
		*certificate = *sender->certificate;
	} else if (!channel_within_rate(channels, stale ? NULL : bucket)) {
		return false;
	} else if (certificate_read(certificate, offer->certificate.bytes, offer->certificate.nr) <
			   0 ||
		   certificate->host != offer->host) {
		channels->counters.malformed++;
		return false;
	}
	if (host)
		channel_offer_renewal(channels, host, offer, certificate);
	r = channel_check_certificate(channels, sender, certificate);
	if (r < 0) {
		handshake_refuse(channels, r);
		return false;
	}
	/* A host that lost its disk restarts its anti-replay counter, with a new certificate. */
	if (stale && !(sender->certificate && certificate->serial > sender->certificate->serial)) {
		channels->counters.stale_handshakes++;
		return false;
	}
	if (known && !channel_within_rate(channels, bucket))
		return false;
	r = offer_verify(offer, certificate);
	handshake_refuse(channels, r);
	return r == 0;
}

void handshake_transmit_answer(struct channels *channels, struct handshake *accepted)
{
	if (accepted->nr &&
	    channels->env.transmit(channels->env.data, tls_peer(accepted->tls)->address,
				   accepted->packet, accepted->nr))
		accepted->nr = 0;
}

static void answer_offer(struct channels *channels, struct channel *channel,
			 const struct offer *offer)
{
	int r = -ENOSPC;

	/* If our last answer has not arrived, it may have gone to a previous machine at that
	 * address. */
	if (channel->accepted)
		channels->env.silent(channels->env.data, offer->address);
	else
		channel->accepted = calloc(1, sizeof(*channel->accepted));
	if (channel->accepted)
		r = handshake_start_tls(channels, channel, channel->accepted, TLS_SERVER);
	if (r == 0)
		r = reply_to_flight(channels, channel->accepted, offer->client_hello,
				    SECURE_ANSWER);
	if (r == 0 && !streq(tls_peer(channel->accepted->tls)->address, offer->address))
		r = -EBADMSG;
	if (r < 0) {
		handshake_refuse(channels, r);
		handshake_drop(channels, &channel->accepted);
		return;
	}
	channels->env.wanted(channels->env.data, offer->address, (uint32_t)(offer->stamp >> 32));
	if (offer->trust_bundle < channels->identity.trust_bundle.version)
		channel_offer_trust_bundle(channels, offer->address);
	handshake_transmit_answer(channels, channel->accepted);
}

/* Whether an unknown host at this address must wait for the seeds' answers. The first machine to
 * present a host id keeps it, so a clone could otherwise displace the host that has invited us. */
static bool must_wait_for_seeds(const struct channels *channels, const char *address)
{
	bool any_unanswered = false;

	if (channels->now - channels->started_ms >= SEEDS_FIRST_MS)
		return false;
	for (size_t i = 0; i < channels->nr_seeds; i++) {
		if (streq(channels->seeds[i]->address, address))
			return false;
		if (!channels->seed_hosts[i])
			any_unanswered = true;
	}
	return any_unanswered;
}

void handshake_on_offer(struct channels *channels, struct reader *plain)
{
	const uint32_t self = channels_host(channels);
	struct certificate certificate;
	struct channel *channel;
	struct offer offer;

	if (offer_read(&offer, plain) < 0) {
		channels->counters.malformed++;
		return;
	}
	if (offer.host == self || (offer.target && offer.target != self)) {
		channels->counters.misdirected++;
		return;
	}
	channel = hostmap_find(&channels->map, offer.host);
	if (!channel && must_wait_for_seeds(channels, offer.address)) {
		channels->counters.early_handshakes++;
		return;
	}
	if (!admits_offer(channels, channel, &offer, &certificate))
		return;
	channel = channel_get_at(channels, offer.host, offer.address);
	if (!channel || !learn_certificate(channels, channel, &certificate))
		return;
	channel->stamp = offer.stamp;
	if (!channel->address[0])
		channel_learn_address(channels, channel, offer.address);
	answer_offer(channels, channel, &offer);
}

/* Returns the channel of the host that answered. Until now a seed was known only by its address. */
static struct channel *who_answered(struct channels *channels, struct channel *asked,
				    const struct certificate *certificate, const char *address)
{
	if (certificate->host == channels->identity.certificate.host ||
	    (asked->host && asked->host != certificate->host)) {
		channels->counters.misdirected++;
		return NULL;
	}
	if (asked->host)
		return asked;
	for (size_t i = 0; i < channels->nr_seeds; i++)
		if (channels->seeds[i] == asked)
			channels->seed_hosts[i] = certificate->host;
	return channel_get_at(channels, certificate->host, address);
}

static void hand_over_queue(struct channel *from, struct channel *to)
{
	if (from == to)
		return;
	STAILQ_CONCAT(&to->queue, &from->queue);
	to->nr_queue += from->nr_queue;
	from->nr_queue = 0;
}

/* Gives the peer's last flight to TLS. Returns the new session, and sets *channel to the host that
 * TLS has authenticated. On failure, counts the error and returns NULL. */
static struct session *finish_tls(struct channels *channels, struct channel **channel,
				  struct handshake *handshake, struct slice flight,
				  struct tls_parameters *peer)
{
	struct session *session = calloc(1, sizeof(*session));
	struct channel *asked = *channel, *known = asked;
	struct certificate certificate;
	int r = -ENOSPC;

	if (session)
		r = reply_to_flight(channels, handshake, flight, SECURE_FINISHED);
	if (r == 0)
		r = tls_finish(handshake->tls, session, &certificate);
	if (r == 0 && !asked->host)
		known = hostmap_find(&channels->map, certificate.host);
	if (r == 0)
		r = channel_check_certificate(channels, known, &certificate);
	*peer = *tls_peer(handshake->tls);
	*channel = r == 0 ? who_answered(channels, asked, &certificate, peer->address) : NULL;
	if (!*channel || !learn_certificate(channels, *channel, &certificate)) {
		handshake_refuse(channels, r);
		channel_drop_session(channels, &session);
		handshake_reset(channels, handshake);
		return NULL;
	}
	/* The session inherits the handshake's slot, since the peer puts that index in its
	 * messages. */
	*channel_slot_find(channels, session->ours) =
		(struct slot){*channel, session, session->ours};
	handshake->index = 0;
	tls_free(TAKE_PTR(handshake->tls));
	session->tag = channels->gate.tag;
	session->made_ms = channels->now;
	(*channel)->trust_bundle = peer->trust_bundle;
	(*channel)->trust_hash = peer->trust_hash;
	channel_learn_address(channels, *channel, peer->address);
	return session;
}

static void on_handshake_answer(struct channels *channels, struct channel *asked,
				struct slice flight)
{
	struct channel *channel = asked;
	struct tls_parameters peer;
	struct session *session = finish_tls(channels, &channel, asked->handshake, flight, &peer);

	if (!session)
		return;
	if (channel != asked) {
		handshake_drop(channels, &channel->handshake);
		channel->handshake = TAKE_PTR(asked->handshake);
		channel->wanted_ms = channels->now;
	}
	if (!channel->incumbent)
		hand_over_queue(asked, channel);
	channel_drop_session(channels, &channel->next);
	channel->next = session;
	channel->next_incarnation = peer.incarnation;
	strcpy(channel->next_address, peer.address);
	transmit_finished(channels, channel);
}

static void on_handshake_finished(struct channels *channels, struct channel *channel,
				  struct slice flight)
{
	struct handshake *accepted = TAKE_PTR(channel->accepted);
	struct tls_parameters peer;
	struct session *session = finish_tls(channels, &channel, accepted, flight, &peer);

	handshake_drop(channels, &accepted);
	if (!session)
		return;
	channel_use_session(channels, channel, session, peer.incarnation);
	channel_send_in(channels, channel, session, KIND_ASK, NULL, 0);
}

static bool has_index(const struct handshake *handshake, uint32_t index)
{
	return handshake && handshake->index == index;
}

void handshake_on_flight(struct channels *channels, enum secure_type type, struct reader *plain)
{
	const struct slot *slot;
	struct slice flight;
	uint32_t index;

	get_u32(plain, &index);
	flight = (struct slice){plain->at, (uint16_t)reader_left(plain)};
	slot = channel_slot_find(channels, index);
	if (!slot && type == SECURE_ANSWER)
		channels->congested_until_ms = channels->now + WANTED_MS;
	if (slot && type == SECURE_ANSWER && has_index(slot->channel->handshake, index))
		on_handshake_answer(channels, slot->channel, flight);
	else if (slot && type == SECURE_FINISHED && has_index(slot->channel->accepted, index))
		on_handshake_finished(channels, slot->channel, flight);
	else
		channels->counters.unasked++;
}
