// SPDX-License-Identifier: GPL-2.0
/* Maintains encrypted sessions with all other hosts: hands each packet and each timer to the part
 * that it concerns. */
#include "sync/secure/channel.h"

#define ACK_MS	 500 /* longest delay of an acknowledgement */
#define SWEEP_MS 10000

#define REKEY_MESSAGES (1ULL << 30)

/* ---- Inside the seal ------------------------------------------------------------------------- */

#define DATAGRAM_HEAD 5

static_assert(SESSION_HEAD + DATAGRAM_HEAD + WIRE_DATAGRAM + SESSION_MAC <= CHANNEL_PACKET_MAX,
	      "a datagram fits");
static_assert(SESSION_HEAD + FRAME_HEAD + WIRE_FRAME + SESSION_MAC <= CHANNEL_FRAME_MAX,
	      "a frame fits");
static_assert(TRUST_BUNDLE_MAX <= WIRE_FRAME, "a trust bundle fits a frame");

/* ---- Receiving ------------------------------------------------------------------------------- */

/* The peer has received our datagrams up to `seen`. */
static void on_acked(struct channels *channels, struct channel *channel,
		     const struct session *session, uint32_t seen)
{
	channel->heard_ms = channels->now;
	if (session != channel->current || seen == channel->acked)
		return;
	channel->acked = seen;
	if (channel->only_silent || channel->unanswered_ms <= channels->now - SILENT_MS)
		channels->congested_until_ms = channels->now + WANTED_MS;
	if (channel->only_silent) {
		handshake_drop(channels, &channel->handshake);
		channel->attempts = 0;
		channel->only_silent = false;
	}
	if ((int32_t)(seen - channel->to_answer) >= 0)
		channel->unanswered_ms = NEVER;
	else
		channel_expect_answer(channels, channel);
}

static void receive_in(struct channels *channels, struct channel *channel, struct session *session,
		       struct reader *reader)
{
	uint32_t seen;
	uint8_t kind;

	get_u8(reader, &kind);
	get_u32(reader, &seen);
	if (reader->bad) {
		channels->counters.malformed++;
		return;
	}
	on_acked(channels, channel, session, seen);
	channels->counters.datagrams_received++;
	if (kind != KIND_EMPTY && channel->ack_ms == NEVER) {
		channel->ack_ms = channels->now + (kind == KIND_ASK ? 0 : ACK_MS);
		channel_wake(channels, channel, channel->ack_ms);
	}
	switch (kind) {
	case KIND_EMPTY:
		break;
	case KIND_DATA:
		channel->talks_until_ms = channels->now + CONTENDER_MS;
		channels->user.on_datagram(channels->user.data, channel->host, reader->at,
					   reader_left(reader));
		break;
	case KIND_ASK:
		if (channel->current)
			channel_send_in(channels, channel, channel->current, KIND_EMPTY, NULL, 0);
		break;
	case KIND_FRAMES_ACK:
		frames_on_ack(channels, channel, reader);
		break;
	case KIND_FRAMES_POLL:
		frames_send_ack(channels, channel, false);
		break;
	case KIND_VERSION:
		channel_on_version(channels, channel, reader);
		break;
	case KIND_TRUST_BUNDLE:
		channel_on_trust_bundle_frame(channels, channel, reader);
		break;
	case KIND_CERTIFICATE:
		channel_on_certificate(channels, reader);
		break;
	case KIND_CLONE:
		contender_on_clone_notice(channels, channel, reader);
		break;
	case KIND_LEAVING:
		channel_on_leaving(channels, channel);
		break;
	default:
		channels->counters.unknown_type++;
	}
}

/* Decrypts a message. The peer's first message in a new session makes that session current. */
static struct session *open_message(struct channels *channels, enum plane plane, uint8_t *packet,
				    size_t nr, struct channel **channel, struct reader *reader)
{
	struct session_head head;
	struct session *session;
	struct slot *slot;
	int r;

	if (session_head_read(&head, packet, nr) < 0) {
		channels->counters.truncated++;
		return NULL;
	}
	if (head.tag != channels->gate.tag) {
		channels->counters.wrong_cluster++;
		return NULL;
	}
	slot = channel_slot_find(channels, head.index);
	if (!slot || !slot->session) {
		channels->counters.no_session++;
		return NULL;
	}
	session = slot->session;
	if (channel_session_outlived(channels, session)) {
		channels->counters.expired++;
		return NULL;
	}
	r = session_open(session, plane, packet, nr);
	if (r < 0) {
		if (r == -EALREADY)
			channels->counters.replayed++;
		if (r == -EBADMSG)
			channels->counters.forged++;
		return NULL;
	}
	*channel = slot->channel;
	reader_init(reader, packet + SESSION_HEAD, (size_t)r);
	if (session == (*channel)->next) {
		(*channel)->next = NULL;
		/* A later attempt goes on, since it may carry a newer certificate. */
		if ((*channel)->handshake && !(*channel)->handshake->tls)
			handshake_drop(channels, &(*channel)->handshake);
		channel_learn_address(channels, *channel, (*channel)->next_address);
		channel_use_session(channels, *channel, session, (*channel)->next_incarnation);
	}
	if (!(*channel)->incumbent)
		return session;
	contender_on_message(channels, *channel);
	return NULL;
}

static void receive_datagram(struct channels *channels, uint8_t *packet, size_t nr)
{
	struct channel *channel;
	struct session *session;
	struct reader reader;

	session = open_message(channels, PLANE_DATAGRAM, packet, nr, &channel, &reader);
	if (session)
		receive_in(channels, channel, session, &reader);
}

bool channels_open_gate(struct channels *channels, uint8_t *packet, size_t nr, struct reader *plain)
{
	const int r = gate_open(&channels->gate, packet, nr, plain);

	if (r == -EMSGSIZE)
		channels->counters.truncated++;
	else if (r == -EXDEV)
		channels->counters.wrong_cluster++;
	else if (r < 0)
		channels->counters.forged++;
	return r == 0;
}

static void receive_gated(struct channels *channels, uint8_t *packet, size_t nr)
{
	uint8_t type = packet[0];
	struct reader plain;

	if (!channels_open_gate(channels, packet, nr, &plain))
		return;
	if (type == SECURE_HANDSHAKE)
		handshake_on_offer(channels, &plain);
	else if (type == SECURE_ANSWER || type == SECURE_FINISHED)
		handshake_on_flight(channels, type, &plain);
	else if (!channel_within_rate(channels, NULL))
		return;
	else if (type == SECURE_CERTIFICATE)
		channel_on_certificate(channels, &plain);
	else if (channels_trust_bundle(channels, plain.at, reader_left(&plain)) == 0)
		channels->user.on_trust_bundle(channels->user.data,
					       &channels->identity.trust_bundle);
}

/* Returns the packet's type, or 0 if its length or version is wrong. */
static uint8_t type_of(struct channels *channels, const uint8_t *packet, size_t nr, size_t longest)
{
	if (nr < 2) {
		channels->counters.truncated++;
		return 0;
	}
	if (nr > longest) {
		channels->counters.oversized++;
		return 0;
	}
	if (packet[1] != TRANSPORT_VERSION) {
		channels->counters.other_protocol++;
		return 0;
	}
	if (!packet[0])
		channels->counters.unknown_type++;
	return packet[0];
}

static void advance_clock(struct channels *channels, int64_t now)
{
	if (now > channels->now)
		channels->now = now;
}

void channels_receive(struct channels *channels, int64_t now, void *packet, size_t nr)
{
	advance_clock(channels, now);
	switch (type_of(channels, packet, nr, CHANNEL_PACKET_MAX)) {
	case 0:
		break;
	case SECURE_HANDSHAKE:
	case SECURE_ANSWER:
	case SECURE_FINISHED:
	case SECURE_CERTIFICATE:
	case SECURE_TRUST_BUNDLE:
		receive_gated(channels, packet, nr);
		break;
	case SECURE_DATAGRAM:
		receive_datagram(channels, packet, nr);
		break;
	default:
		channels->counters.unknown_type++;
	}
}

static void receive_frame(struct channels *channels, uint8_t *frame, size_t nr)
{
	struct channel *channel;
	struct reader reader;
	uint32_t sequence;
	uint64_t stream;
	uint8_t kind;

	if (!open_message(channels, PLANE_BULK, frame, nr, &channel, &reader))
		return;
	get_u8(&reader, &kind);
	get_u64(&reader, &stream);
	get_u32(&reader, &sequence);
	if (reader.bad) {
		channels->counters.malformed++;
		return;
	}
	channel->heard_ms = channels->now;
	if (!frames_in_order(channels, channel, stream, sequence))
		return;
	channels->counters.frames_received++;
	if (kind == KIND_DATA)
		channels->user.on_frame(channels->user.data, channel->host, reader.at,
					reader_left(&reader));
	else if (kind == KIND_TRUST_BUNDLE)
		channel_on_trust_bundle_frame(channels, channel, &reader);
	else
		channels->counters.unknown_type++;
}

void channels_receive_frame(struct channels *channels, int64_t now, void *frame, size_t nr)
{
	advance_clock(channels, now);
	switch (type_of(channels, frame, nr, CHANNEL_FRAME_MAX)) {
	case 0:
		break;
	case SECURE_FRAME:
		receive_frame(channels, frame, nr);
		break;
	case SECURE_TRUST_BUNDLE:
		receive_gated(channels, frame, nr);
		break;
	default:
		channels->counters.unknown_type++;
	}
}

/* ---- Ways ------------------------------------------------------------------------------------ */

static void way_open(struct channels *channels, struct channel *channel, uint32_t incarnation)
{
	/* The peer has restarted, so the session is useless. */
	if (incarnation && channel->current && channel->incarnation &&
	    incarnation > channel->incarnation) {
		channel->wanted_ms = channels->now;
		handshake_begin(channels, channel);
	} else if (channel->handshake) {
		handshake_transmit(channels, channel);
	}
}

void channels_way_open(struct channels *channels, const char *address, uint32_t host,
		       uint32_t incarnation)
{
	struct channel *channel = hostmap_find(&channels->map, host);

	channel = contender_find(channel, address) ?: channel;
	if (channel && channel->accepted)
		handshake_transmit_answer(channels, channel->accepted);
	if (channel && strcmp(channel->address, address) == 0)
		way_open(channels, channel, incarnation);
	for (size_t i = 0; i < channels->nr_seeds; i++)
		if (strcmp(channels->seeds[i]->address, address) == 0)
			way_open(channels, channels->seeds[i], 0);
}

static size_t find_seed(struct channels *channels, const char *address)
{
	size_t i = 0;

	while (i < channels->nr_seeds && strcmp(channels->seeds[i]->address, address) != 0)
		i++;
	return i;
}

void channels_send_seed(struct channels *channels, const char *address, const void *bytes,
			size_t nr)
{
	size_t i = find_seed(channels, address);
	struct channel *channel;

	if (nr > WIRE_DATAGRAM || strlen(address) >= WIRE_TEXT_LEN) {
		channels->counters.oversized++;
		return;
	}
	if (strcmp(address, channels->address) == 0)
		return;
	if (i == channels->nr_seeds) {
		if (i == SEEDS_MAX) {
			channels->counters.no_space++;
			return;
		}
		channels->seeds[i] = channel_new(0, address);
		if (!channels->seeds[i]) {
			channels->counters.no_memory++;
			return;
		}
		channels->seed_hosts[i] = 0;
		channels->nr_seeds++;
	}
	/* Use the channel of the host that was last at this address, as long as it answers. */
	channel = hostmap_find(&channels->map, channels->seed_hosts[i]);
	if (!channel || !channel->current || channel->attempts >= 2 ||
	    strcmp(channel->address, address) != 0)
		channel = channels->seeds[i];
	channel_send_or_queue(channels, channel, bytes, nr);
}

int channels_peer(struct channels *channels, uint32_t host, const char *address)
{
	struct channel *channel, *contender;

	if (host == channels->identity.certificate.host)
		return 0;
	if (!host || host > HOST_ID_MAX || strlen(address) >= WIRE_TEXT_LEN)
		return -EINVAL;
	channel = channel_get(channels, host);
	if (!channel)
		return -ENOSPC;
	strcpy(channel->gossiped, address);
	/* If two machines claim one host id, our own challenge decides between them, not gossip. */
	contender = contender_find(channel, address);
	if (strcmp(channel->address, address) == 0 ||
	    (contender && contender->challenged_ms != NEVER))
		return 0;
	/* The address from the host's own handshake wins while the host answers there. */
	if (channel->address_announced && channel->current && channel->attempts < 2)
		return 0;
	channel_set_address(channels, channel, address);
	channel->address_announced = false;
	channel->gone_ms = 0;
	return 0;
}

void channels_forget(struct channels *channels, uint32_t host)
{
	struct channel *channel = hostmap_find(&channels->map, host);

	/* Keep the channel for its anti-replay counter, so that old handshakes stay invalid. */
	if (!channel)
		return;
	channel_close(channels, channel);
	channel->gone_ms = channels->now + LEAVING_MS;
	/* The machine that has left may have been the clone, so let the refused machines try
	 * again. */
	for (size_t i = 0; i < CONTENDERS_MAX; i++)
		channel_drop(channels, &channel->contenders[i]);
}

/* ---- Identity -------------------------------------------------------------------------------- */

int channels_identity(struct channels *channels, const struct identity *identity)
{
	struct identity *own = &channels->identity;
	const bool renewed = identity->certificate.serial != own->certificate.serial;
	int r;

	if (identity->certificate.host != own->certificate.host)
		return -EINVAL;
	/* The trust bundle on disk may lack what has arrived since. */
	r = trust_bundle_merge(&own->trust_bundle, &identity->trust_bundle);
	if (r < 0)
		return r;
	own->secret = identity->secret;
	own->certificate = identity->certificate;
	if (r > 0)
		channel_follow_trust_bundle(channels);
	if (renewed)
		channel_renew_sessions(channels);
	return 0;
}

int channels_trust_bundle(struct channels *channels, const void *bytes, size_t nr)
{
	const int r = trust_bundle_open(&channels->received, bytes, nr);

	if (r == 0)
		return channel_take_trust_bundle(channels, &channels->received);
	channels->counters.trust_bundles_refused++;
	return r;
}

int channels_renew(struct channels *channels, const struct certificate *certificate)
{
	struct channel *channel;

	if (certificate->host == channels->identity.certificate.host)
		return 0;
	channel = channel_get(channels, certificate->host);
	if (!channel)
		return -ENOSPC;
	if (!channel->renewed)
		channel->renewed = malloc(sizeof(*certificate));
	if (!channel->renewed)
		return -ENOMEM;
	*channel->renewed = *certificate;
	if (channel->certificate)
		channel_catch_up(channels, channel);
	return 0;
}

/* ---- Time ------------------------------------------------------------------------------------ */

static void on_silence(struct channels *channels, struct channel *channel)
{
	int64_t since = channels->now - channel->unanswered_ms;

	if (since >= channel_patience_ms(channels)) {
		channel->unanswered_ms = NEVER;
		if (!channel->handshake) {
			handshake_begin(channels, channel);
			channel->only_silent = true;
		}
		return;
	}
	channel->ask_ms = channel->unanswered_ms + channel_patience_ms(channels);
	if (channel->current)
		channel_send_in(channels, channel, channel->current, KIND_ASK, NULL, 0);
}

static void tick_channel(struct channels *channels, struct channel *channel)
{
	int64_t now = channels->now;

	if (channel->handshake && now >= channel->retry_ms)
		handshake_retry(channels, channel);
	if (now >= channel->ack_ms) {
		channel->ack_ms = NEVER;
		if (channel->current)
			channel_send_in(channels, channel, channel->current, KIND_EMPTY, NULL, 0);
	}
	if (channel->unanswered_ms != NEVER && now >= channel->ask_ms)
		on_silence(channels, channel);
	if (now >= channel->frames_ack_ms)
		frames_send_ack(channels, channel, false);
	if (now >= channel->poll_ms)
		frames_poll(channels, channel);
	if (channel->trust_bundle_due)
		channel_send_trust_bundle(channels, channel);
	frames_bulk_ready(channels, channel);

	channel->next_ms = contenders_tick(channels, channel);
	if (channel->handshake)
		channel->next_ms = sooner_of(channel->next_ms, channel->retry_ms);
	channel->next_ms = sooner_of(channel->next_ms, channel->ack_ms);
	if (channel->unanswered_ms != NEVER)
		channel->next_ms = sooner_of(channel->next_ms, channel->ask_ms);
	channel->next_ms = sooner_of(channel->next_ms, channel->frames_ack_ms);
	channel->next_ms = sooner_of(channel->next_ms, channel->poll_ms);
	if (channel->trust_bundle_due)
		channel->next_ms = sooner_of(channel->next_ms, now + FRAME_POLL_MS);
	if (channel->bulk_wanted && channel->current && frames_under_way(channel) < CHANNEL_WINDOW)
		channel->next_ms = sooner_of(channel->next_ms, now + PUSH_MS);
}

/* Keys that will not be used any more do not stay in memory. */
static void sweep_channel(struct channels *channels, struct channel *channel)
{
	struct session **sessions[] = {&channel->current, &channel->previous, &channel->next};

	for (size_t i = 0; i < ARRAY_SIZE(sessions); i++)
		if (*sessions[i] && channel_session_outlived(channels, *sessions[i]))
			channel_drop_session(channels, sessions[i]);
	if (channel->accepted && channels->now - channel->accepted->made_ms > WANTED_MS)
		handshake_drop(channels, &channel->accepted);
	for (size_t i = 0; i < CONTENDERS_MAX; i++)
		if (channel->contenders[i] &&
		    channels->now - channel->contenders[i]->heard_ms > CONTENDER_MS)
			channel_drop(channels, &channel->contenders[i]);
}

static void free_purged_channels(struct channels *channels)
{
	for (size_t i = channels->map.nr; i > 0; i--)
		if (trust_bundle_purges(&channels->identity.trust_bundle,
					channels->map.hosts[i - 1]))
			channel_free(channels, hostmap_take(&channels->map, i - 1));
}

void channels_tick(struct channels *channels, int64_t now)
{
	bool sweep;

	advance_clock(channels, now);
	sweep = channels->now >= channels->sweep_ms;
	if (sweep) {
		channels->sweep_ms = channels->now + SWEEP_MS;
		free_purged_channels(channels);
	}
	if (channels->now >= channels->spread_ms)
		channel_spread_trust_bundle(channels);
	if (channels->now >= channels->farewell_ms)
		channel_say_farewell(channels);
	channels->next_ms = sooner_of(channels->sweep_ms, channels->spread_ms);
	channels->next_ms = sooner_of(channels->next_ms, channels->farewell_ms);
	for (size_t i = 0; i < channels->map.nr + channels->nr_seeds; i++) {
		struct channel *channel = i < channels->map.nr
						  ? channels->map.values[i]
						  : channels->seeds[i - channels->map.nr];

		if (sweep)
			sweep_channel(channels, channel);
		if (channels->now >= channel->next_ms)
			tick_channel(channels, channel);
		channels->next_ms = sooner_of(channels->next_ms, channel->next_ms);
	}
}

int64_t channels_next(const struct channels *channels)
{
	return channels->next_ms;
}

/* ---- Setup and teardown ---------------------------------------------------------------------- */

struct channels *channels_new(const struct channels_config *config, const struct channels_env *env,
			      int64_t now)
{
	struct channels *channels = calloc(1, sizeof(*channels));

	if (!channels || strlen(config->address) >= WIRE_TEXT_LEN) {
		free(channels);
		return NULL;
	}
	channels->identity = *config->identity;
	channels->incarnation = config->incarnation;
	strcpy(channels->address, config->address);
	channels->rekey_ms = config->rekey_ms ? config->rekey_ms : CHANNEL_REKEY_MS;
	channels->rekey_messages = config->rekey_messages ? config->rekey_messages : REKEY_MESSAGES;
	channels->env = *env;
	channels->user = config->user;
	channels->now = channels->started_ms = now;
	channels->unauthenticated.tokens = UNAUTHENTICATED_BURST;
	channels->spread_ms = channels->farewell_ms = NEVER;
	channels->sweep_ms = channels->next_ms = now + SWEEP_MS;
	gate_init(&channels->gate, &channels->identity.trust_bundle.cluster);
	return channels;
}

void channels_free(struct channels *channels)
{
	if (!channels)
		return;
	for (size_t i = 0; i < channels->map.nr; i++)
		channel_free(channels, channels->map.values[i]);
	for (size_t i = 0; i < channels->nr_seeds; i++)
		channel_free(channels, channels->seeds[i]);
	hostmap_free(&channels->map);
	secret_key_wipe(&channels->identity.secret);
	free(channels);
}

struct channel_counters *channels_counters(struct channels *channels)
{
	return &channels->counters;
}

const struct gate *channels_gate(const struct channels *channels)
{
	return &channels->gate;
}

const struct certificate *channels_certificate(const struct channels *channels, uint32_t host)
{
	const struct channel *channel = hostmap_find(&channels->map, host);

	if (!channel)
		return NULL;
	return channel->certificate;
}

int64_t channels_heard_ms(const struct channels *channels, uint32_t host)
{
	const struct channel *channel = hostmap_find(&channels->map, host);

	if (!channel || !channel->current)
		return -1;
	return channels->now - channel->heard_ms;
}

static void tell_addresses(const struct channels *channels, const struct channel *channel,
			   void (*each)(void *data, const char *address), void *data)
{
	if (channel->certificate && !channel_admitted(channels, channel))
		return;
	if (channel->address[0])
		each(data, channel->address);
	for (size_t i = 0; i < CONTENDERS_MAX; i++)
		if (channel->contenders[i])
			each(data, channel->contenders[i]->address);
}

void channels_each_address(const struct channels *channels,
			   void (*each)(void *data, const char *address), void *data)
{
	for (size_t i = 0; i < channels->map.nr; i++)
		tell_addresses(channels, channels->map.values[i], each, data);
	for (size_t i = 0; i < channels->nr_seeds; i++)
		tell_addresses(channels, channels->seeds[i], each, data);
}
