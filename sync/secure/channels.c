// SPDX-License-Identifier: GPL-2.0
/* Maintains encrypted sessions with all other hosts: handshakes, rekeying and flow control.
 *
 * A channel is the state kept for one peer. It carries small datagrams, which may be lost, and a
 * stream of large, ordered frames. When a second address claims an id, we challenge the known
 * address with a handshake, and refuse the newcomer if that is answered.
 *
 * The channel to such a second address is called a contender, and the established channel is the
 * incumbent. A seed is an address that this host contacts to join the cluster. */
#include <errno.h>
#include <sodium.h>
#include <stdlib.h>
#include <sys/queue.h>

#include "common/base/util.h"

#include "sync/hostmap.h"
#include "sync/secure/address.h"
#include "sync/secure/channels.h"
#include "sync/secure/tls.h"
#include "common/base/rate.h"

#define SLOT_BITS 14 /* sizes the table of sessions and handshakes: three per host, and spares */
#define SLOTS	  (1U << SLOT_BITS)
#define SEEDS_MAX 64

#define QUEUE_MAX	 8 /* datagrams that wait for a session, per host */
#define QUEUE_MS	 2000
#define RETRY_MS	 300 /* a handshake's retry, doubled from the third time on */
#define RETRY_MAX_MS	 3000
#define FINISHED_REPEATS 2     /* before the handshake begins anew */
#define WANTED_MS	 10000 /* a handshake is retried this long after the last attempt to send */
#define ACK_MS		 500   /* longest delay of an acknowledgement */
/* without an ACK for this long, the peer is down or has lost the session */
#define SILENT_MS     2500
#define FRAME_ACK_MS  20
#define FRAME_ACK_NR  8 /* received frames that trigger an immediate ACK */
#define FRAME_POLL_MS 1000
#define FRAME_LOST_MS 5000
#define GAP_MS	      50 /* least interval between reports of a gap */
#define PUSH_MS	      20 /* retry interval while the network takes no frames */
#define SWEEP_MS      10000
#define SPREAD_MS     200 /* a trust bundle is sent to SPREAD_NR hosts this often */
#define SPREAD_NR     8
#define TELL_AGAIN_MS 2000 /* minimum interval between repeats to the same host */

#define CONTENDERS_MAX 4    /* other addresses that claim one host's id */
#define SEEDS_FIRST_MS 2500 /* after a start, the seeds have this long to answer */
#define CHALLENGE_MS   5000 /* the known address has this long to answer */
/* a second machine with a host's id is forgotten after this much silence */
#define CONTENDER_MS 15000
#define LEAVING_MS   3000 /* a machine that has left may still answer this long */
#define FAREWELL_MS  250  /* a machine that leaves says so this often */

/* Rate limits for handshakes that need signature checks. Each known host has its own buckets; all
 * unauthenticated peers share one. */
#define UNAUTHENTICATED_RATE  100 /* handshakes per second */
#define UNAUTHENTICATED_BURST 1000
#define HOST_RATE	      2
#define HOST_BURST	      8

#define REKEY_MESSAGES	(1ULL << 30)
#define EXPIRE_MESSAGES (1ULL << 32)

/* ---- Inside the seal ------------------------------------------------------------------------- */

/* A datagram is: u8 kind, u32 low bits of the highest counter received, the rest. A frame is: u8
 * kind, u64 stream, u32 sequence, the rest. Never renumber. */
enum message_kind {
	KIND_EMPTY = 0,	      /* only the acknowledgement */
	KIND_DATA = 1,	      /* a message of the layer above */
	KIND_ASK = 2,	      /* acknowledge at once */
	KIND_FRAMES_ACK = 3,  /* u64 stream, u32 next expected sequence, u8 gap */
	KIND_FRAMES_POLL = 4, /* u64 stream: asks for KIND_FRAMES_ACK */
	KIND_VERSION = 5,     /* u64 version of the trust bundle, u64 its hash */
	KIND_TRUST_BUNDLE = 6,
	KIND_CERTIFICATE = 7, /* the receiver's renewed certificate */
	KIND_CLONE = 8,	      /* the receiver is a clone of the host at this address */
	KIND_LEAVING = 9,     /* the sending machine leaves the cluster */
};

#define DATAGRAM_HEAD 5
#define FRAME_HEAD    13
#define CONTROL_MAX   1100

_Static_assert(SESSION_HEAD + DATAGRAM_HEAD + WIRE_DATAGRAM + SESSION_MAC <= CHANNEL_PACKET_MAX,
	       "a datagram fits");
_Static_assert(SESSION_HEAD + FRAME_HEAD + WIRE_FRAME + SESSION_MAC <= CHANNEL_FRAME_MAX,
	       "a frame fits");
_Static_assert(TRUST_BUNDLE_MAX <= WIRE_FRAME, "a trust bundle fits a frame");

/* ---- State ----------------------------------------------------------------------------------- */

struct waiting {
	STAILQ_ENTRY(waiting) next;
	int64_t since_ms;
	size_t nr;
	uint8_t bytes[];
};

/*
 * A handshake in progress. The host that begins it is the TLS client.
 *
 *	client -> server	SECURE_HANDSHAKE
 *	server -> client	SECURE_TRUST_BUNDLE, if the client has an older one
 *	server -> client	SECURE_ANSWER; the client now has the session, as `next`
 *	client -> server	SECURE_FINISHED; the server uses the session
 *	server -> client	any message in the session; the client uses it too
 *
 * So no data can overtake the handshake. Only the client retries.
 */
struct handshake {
	struct tls *tls; /* NULL once it has finished or failed */
	uint32_t index;	 /* its slot, while it has `tls` */
	/* Our SECURE_ANSWER or SECURE_FINISHED. `nr` is 0 if there is none to send. */
	uint8_t packet[CHANNEL_PACKET_MAX];
	size_t nr;
	int64_t made_ms;
	uint32_t repeats;
};

struct channel {
	uint32_t host; /* 0: a seed address, whose host id is not known yet */
	char address[WIRE_TEXT_LEN];
	bool address_announced; /* the address came from the host's own handshake */
	uint32_t incarnation;
	uint64_t stamp;			 /* anti-replay counter of the peer's last handshake */
	uint64_t trust_bundle;		 /* version of the peer's trust bundle */
	uint64_t trust_hash;		 /* its hash */
	int64_t trust_bundle_sent_ms;	 /* when we last sent it our trust bundle */
	struct certificate *certificate; /* NULL before the first handshake */
	struct certificate *renewed;	 /* a renewed certificate to deliver to the peer */
	struct pair_key pair_key;
	struct rate proven, claimed; /* for offers with its MAC, and for those without */

	/* `next` is a session whose handshake we began. We use it only once the peer has. */
	struct session *current, *previous, *next;
	/* The peer's restart count and address, which are adopted once it sends in `next`. */
	uint32_t next_incarnation;
	char next_address[WIRE_TEXT_LEN];

	/* The handshake that we began. */
	struct handshake *handshake;
	uint32_t attempts;
	bool only_silent; /* the peer's silence is the only reason for it */
	int64_t retry_ms;
	int64_t wanted_ms;	    /* last attempt to send */
	struct handshake *accepted; /* the handshake that the peer began */
	STAILQ_HEAD(, waiting) queue;
	size_t nr_queue;

	uint32_t to_answer;    /* low bits of our last message counter that awaits an ACK */
	uint32_t acked;	       /* low bits of the last counter that the peer acknowledged */
	int64_t unanswered_ms; /* since when we await an acknowledgement, or INT64_MAX */
	int64_t ask_ms;
	int64_t ack_ms; /* when to acknowledge */
	int64_t heard_ms;

	/* Frames to the peer. */
	uint64_t stream;
	uint32_t sequence;
	uint32_t frames_acked;
	int64_t progress_ms;
	int64_t poll_ms;
	bool bulk_wanted; /* a caller got -EAGAIN */
	bool trust_bundle_due;
	/* Frames from the peer. */
	uint64_t reading;
	uint32_t expected;
	uint32_t unacked_frames;
	int64_t frames_ack_ms;
	int64_t gap_ms;

	/* Clone detection: a contender is a channel to another address that claims the same host
	 * id. It carries no data. */
	struct channel *contenders[CONTENDERS_MAX];
	struct channel *incumbent; /* in a contender: the established channel for that host id */
	int64_t challenged_ms;	   /* when this second machine proved its key, or NEVER */
	bool clone;
	char gossiped
		[WIRE_TEXT_LEN]; /* in an incumbent: the host's address, as other hosts tell it */
	/* The peer has left the cluster. Until this time, its answers do not cause a contender to
	 * be refused. */
	int64_t gone_ms;
	/* The peer has sent data, so until this time we assume that it does not regard us as a
	 * clone. */
	int64_t talks_until_ms;

	int64_t next_ms;
};

struct slot {
	struct channel *channel;
	struct session *session; /* NULL: a handshake */
	uint32_t index;		 /* the session index that messages carry; 0: the slot is free */
};

struct channels {
	struct identity identity;
	uint32_t incarnation;
	uint32_t stamps;
	uint32_t streams;
	char address[WIRE_TEXT_LEN];
	int64_t rekey_ms;
	uint64_t rekey_messages;
	struct channels_env env;
	struct channels_user user;
	struct gate gate;
	struct channel_counters counters;
	struct hostmap map;
	struct channel *seeds[SEEDS_MAX];
	uint32_t seed_hosts[SEEDS_MAX]; /* the host that last answered at each seed */
	size_t nr_seeds;
	int64_t started_ms;
	int64_t congested_until_ms; /* WANTED_MS after the last answer that came too late */
	struct slot slots[SLOTS];
	struct rate unauthenticated;
	size_t spread; /* index of the next host to get the trust bundle */
	int64_t spread_ms;
	int64_t sweep_ms;
	int64_t farewell_ms; /* when to send KIND_LEAVING, or NEVER */
	/* If a peer reports this host as a clone: the address of the original machine. */
	char original[WIRE_TEXT_LEN];
	int64_t original_ms;
	int64_t now;
	int64_t next_ms;
	uint8_t packet[CHANNEL_PACKET_MAX];
	struct trust_bundle received; /* space for one that is being checked */
};

#define NEVER INT64_MAX

static void wake_channel(struct channels *channels, struct channel *channel, int64_t at)
{
	if (at < channel->next_ms)
		channel->next_ms = at;
	if (at < channels->next_ms)
		channels->next_ms = at;
}

/* ---- Slots: from an index to its session ----------------------------------------------------- */

/* Returns an index, or 0 if all slots are taken. Its high bits are random, so an old index of the
 * slot does not match. */
static uint32_t slot_take(struct channels *channels, struct channel *channel)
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

static struct slot *slot_find(struct channels *channels, uint32_t index)
{
	struct slot *slot = &channels->slots[index & (SLOTS - 1)];

	if (index && slot->index == index)
		return slot;
	return NULL;
}

static void slot_free(struct channels *channels, uint32_t index)
{
	struct slot *slot = slot_find(channels, index);

	if (slot)
		*slot = (struct slot){};
}

/* ---- Channels: made and ended ---------------------------------------------------------------- */

static void drop_session(struct channels *channels, struct session **session)
{
	if (!*session)
		return;
	slot_free(channels, (*session)->ours);
	sodium_memzero(*session, sizeof(**session));
	free(*session);
	*session = NULL;
}

static void reset_handshake(struct channels *channels, struct handshake *handshake)
{
	slot_free(channels, handshake->index);
	tls_free(handshake->tls);
	*handshake = (struct handshake){.made_ms = channels->now};
}

static void drop_handshake(struct channels *channels, struct handshake **handshake)
{
	if (*handshake)
		reset_handshake(channels, *handshake);
	free(TAKE_PTR(*handshake));
}

static void drop_oldest_waiting(struct channel *channel)
{
	struct waiting *oldest = STAILQ_FIRST(&channel->queue);

	STAILQ_REMOVE_HEAD(&channel->queue, next);
	channel->nr_queue--;
	free(oldest);
}

/* Drops all keys and queues. The peer's handshake counter and certificate stay, to detect
 * replays. */
static void close_channel(struct channels *channels, struct channel *channel)
{
	drop_session(channels, &channel->current);
	drop_session(channels, &channel->previous);
	drop_session(channels, &channel->next);
	drop_handshake(channels, &channel->handshake);
	drop_handshake(channels, &channel->accepted);
	while (channel->nr_queue)
		drop_oldest_waiting(channel);
	channel->unanswered_ms = channel->ack_ms = channel->frames_ack_ms = NEVER;
}

static void drop_channel(struct channels *channels, struct channel **channel)
{
	if (!*channel)
		return;
	close_channel(channels, *channel);
	free((*channel)->certificate);
	free((*channel)->renewed);
	sodium_memzero(&(*channel)->pair_key, sizeof((*channel)->pair_key));
	free(TAKE_PTR(*channel));
}

static void free_channel(struct channels *channels, struct channel *channel)
{
	for (size_t i = 0; i < CONTENDERS_MAX; i++)
		drop_channel(channels, &channel->contenders[i]);
	drop_channel(channels, &channel);
}

static struct channel *new_channel(uint32_t host, const char *address)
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

/* Finds or creates a host's channel. On failure, counts the error and returns NULL. */
static struct channel *get_channel(struct channels *channels, uint32_t host)
{
	struct channel *channel = hostmap_find(&channels->map, host);

	if (channel)
		return channel;
	if (channels->map.nr >= CHANNELS_MAX) {
		channels->counters.no_space++;
		return NULL;
	}
	channel = new_channel(host, "");
	if (channel && hostmap_insert(&channels->map, host, channel) < 0) {
		free(channel);
		channel = NULL;
	}
	if (!channel)
		channels->counters.no_memory++;
	return channel;
}

/* ---- Sending --------------------------------------------------------------------------------- */

static bool outlived(const struct channels *channels, const struct session *session)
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

static void begin_handshake(struct channels *channels, struct channel *channel);

/* The session to send in, or NULL; begins a handshake where one is needed. */
static struct session *sending_session(struct channels *channels, struct channel *channel)
{
	channel->wanted_ms = channels->now;
	if (channel->current && outlived(channels, channel->current))
		drop_session(channels, &channel->current);
	if (!channel->current || wants_new_keys(channels, channel->current))
		begin_handshake(channels, channel);
	return channel->current;
}

/* Late answers mean that the hosts are overloaded, and further handshakes would keep them so. */
static bool is_congested(const struct channels *channels)
{
	return channels->now < channels->congested_until_ms;
}

/* How long a peer may be silent before a handshake begins. */
static int64_t patience_ms(const struct channels *channels)
{
	return is_congested(channels) ? WANTED_MS : SILENT_MS;
}

static void expect_answer(struct channels *channels, struct channel *channel)
{
	channel->unanswered_ms = channels->now;
	channel->ask_ms = channels->now + patience_ms(channels) / 2;
	wake_channel(channels, channel, channel->ask_ms);
}

static void send_in(struct channels *channels, struct channel *channel, struct session *session,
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
			expect_answer(channels, channel);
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

static void flush_queue(struct channels *channels, struct channel *channel)
{
	while (channel->nr_queue) {
		const struct waiting *first = STAILQ_FIRST(&channel->queue);

		if (channels->now - first->since_ms <= QUEUE_MS)
			send_in(channels, channel, channel->current, KIND_DATA, first->bytes,
				first->nr);
		drop_oldest_waiting(channel);
	}
}

static void send_or_queue(struct channels *channels, struct channel *channel, const void *bytes,
			  size_t nr)
{
	struct session *session;

	if (!channel->address[0]) {
		channels->counters.no_route++;
		return;
	}
	session = sending_session(channels, channel);
	if (session)
		send_in(channels, channel, session, KIND_DATA, bytes, nr);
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
		send_or_queue(channels, channel, bytes, nr);
}

/* ---- Frames ---------------------------------------------------------------------------------- */

static uint32_t under_way(const struct channel *channel)
{
	return channel->sequence - channel->frames_acked;
}

/* Abandons the stream and its unacknowledged frames. The peer sees the new stream's number. */
static void new_stream(struct channels *channels, struct channel *channel)
{
	channels->counters.frames_lost += under_way(channel);
	channel->stream = (uint64_t)channels->incarnation << 32 | ++channels->streams;
	channel->sequence = channel->frames_acked = 0;
	channel->poll_ms = NEVER;
}

static void frame_sent(struct channels *channels, struct channel *channel)
{
	channels->counters.frames_sent++;
	if (under_way(channel) == 0)
		channel->progress_ms = channels->now;
	channel->sequence++;
	if (channel->poll_ms == NEVER) {
		channel->poll_ms = channels->now + FRAME_POLL_MS;
		wake_channel(channels, channel, channel->poll_ms);
	}
}

static int send_frame(struct channels *channels, struct channel *channel, enum message_kind kind,
		      const void *bytes, size_t nr)
{
	struct session *session;
	struct writer writer;
	uint8_t *frame;
	size_t length;

	if (!channel->address[0])
		return -EHOSTUNREACH;
	session = sending_session(channels, channel);
	if (!session || under_way(channel) >= CHANNEL_WINDOW)
		return -EAGAIN;
	if (!channel->stream)
		new_stream(channels, channel);
	frame = channels->env.frame_new(channels->env.data,
					SESSION_HEAD + FRAME_HEAD + nr + SESSION_MAC);
	if (!frame)
		return -ENOMEM;
	writer_init(&writer, frame + SESSION_HEAD, FRAME_HEAD + nr);
	put_u8(&writer, (uint8_t)kind);
	put_u64(&writer, channel->stream);
	put_u32(&writer, channel->sequence);
	put_bytes(&writer, bytes, nr);
	length = session_seal(session, PLANE_BULK, frame, writer_used(&writer));
	if (!channels->env.push(channels->env.data, channel->address, frame, length))
		return -EAGAIN;
	frame_sent(channels, channel);
	return 0;
}

int channels_bulk(struct channels *channels, uint32_t to, const void *bytes, size_t nr)
{
	struct channel *channel = hostmap_find(&channels->map, to);
	int r;

	if (nr > WIRE_FRAME)
		return -EMSGSIZE;
	if (!channel)
		return -EHOSTUNREACH;
	r = send_frame(channels, channel, KIND_DATA, bytes, nr);
	if (r == -EAGAIN) {
		channel->bulk_wanted = true;
		wake_channel(channels, channel, channels->now + PUSH_MS);
	}
	return r;
}

static void bulk_ready(struct channels *channels, struct channel *channel)
{
	if (!channel->bulk_wanted || under_way(channel) >= CHANNEL_WINDOW || !channel->current)
		return;
	channel->bulk_wanted = false;
	channels->user.on_bulk_ready(channels->user.data, channel->host);
}

static void send_frames_ack(struct channels *channels, struct channel *channel, bool gap)
{
	struct writer writer;
	uint8_t bytes[16];

	channel->frames_ack_ms = NEVER;
	channel->unacked_frames = 0;
	if (!channel->current)
		return;
	writer_init(&writer, bytes, sizeof(bytes));
	put_u64(&writer, channel->reading);
	put_u32(&writer, channel->expected);
	put_u8(&writer, gap);
	send_in(channels, channel, channel->current, KIND_FRAMES_ACK, bytes, writer_used(&writer));
}

static void on_frames_ack(struct channels *channels, struct channel *channel, struct reader *reader)
{
	uint32_t expected;
	uint64_t stream;
	uint8_t gap;

	get_u64(reader, &stream);
	get_u32(reader, &expected);
	get_u8(reader, &gap);
	if (reader->bad) {
		channels->counters.malformed++;
		return;
	}
	/* Ignore acknowledgements of other streams, unless an older one reports a gap. */
	if (!channel->stream || (stream != channel->stream && !(gap && stream < channel->stream)))
		return;
	if (stream != channel->stream) {
		/* The peer missed the first frame of the current stream. */
		if (under_way(channel))
			new_stream(channels, channel);
	} else if (expected - channel->frames_acked <= under_way(channel)) {
		if (expected != channel->frames_acked)
			channel->progress_ms = channels->now;
		channel->frames_acked = expected;
		if (gap && under_way(channel))
			new_stream(channels, channel);
	}
	if (!under_way(channel))
		channel->poll_ms = NEVER;
	bulk_ready(channels, channel);
}

static void tell_gap(struct channels *channels, struct channel *channel)
{
	channels->counters.frames_out_of_order++;
	if (channels->now - channel->gap_ms < GAP_MS)
		return;
	channel->gap_ms = channels->now;
	send_frames_ack(channels, channel, true);
}

/* Whether the frame is the next one. A stream begins with its frame 0. */
static bool stream_in_order(struct channels *channels, struct channel *channel, uint64_t stream,
			    uint32_t sequence)
{
	if (stream > channel->reading && sequence == 0) {
		channel->reading = stream;
		channel->expected = 0;
	}
	if (stream != channel->reading || sequence != channel->expected) {
		tell_gap(channels, channel);
		return false;
	}
	channel->expected++;
	channel->unacked_frames++;
	if (channel->unacked_frames >= FRAME_ACK_NR) {
		send_frames_ack(channels, channel, false);
	} else if (channel->frames_ack_ms == NEVER) {
		channel->frames_ack_ms = channels->now + FRAME_ACK_MS;
		wake_channel(channels, channel, channel->frames_ack_ms);
	}
	return true;
}

static void poll_frames(struct channels *channels, struct channel *channel)
{
	if (!under_way(channel)) {
		channel->poll_ms = NEVER;
		return;
	}
	if (channels->now - channel->progress_ms >= FRAME_LOST_MS) {
		new_stream(channels, channel);
		bulk_ready(channels, channel);
		return;
	}
	channel->poll_ms = channels->now + FRAME_POLL_MS;
	if (channel->current)
		send_in(channels, channel, channel->current, KIND_FRAMES_POLL, &channel->stream,
			sizeof(channel->stream));
}

/* ---- Trust bundle and certificates ----------------------------------------------------------- */

/* Whether the peer may lack our trust bundle, or one of its rivals. */
static bool trust_differs(const struct channels *channels, const struct channel *channel)
{
	return channel->trust_hash != channels->identity.trust_bundle.hash;
}

/* Returns false if there is no space for it now. */
static bool send_signed_bundle(struct channels *channels, struct channel *channel,
			       const uint8_t *bytes, size_t nr)
{
	if (nr > CONTROL_MAX)
		return send_frame(channels, channel, KIND_TRUST_BUNDLE, bytes, nr) != -EAGAIN;
	send_in(channels, channel, channel->current, KIND_TRUST_BUNDLE, bytes, nr);
	return true;
}

static void send_trust_bundle(struct channels *channels, struct channel *channel)
{
	const struct trust_bundle *trust_bundle = &channels->identity.trust_bundle;
	bool is_sent = true;

	channel->trust_bundle_due = false;
	if (!channel->current || !trust_differs(channels, channel) ||
	    channels->now - channel->trust_bundle_sent_ms < TELL_AGAIN_MS)
		return;
	channel->trust_bundle_sent_ms = channels->now;
	for (size_t i = 0; i < trust_bundle->nr_rivals && is_sent; i++) {
		const struct trust_rival *rival = &trust_bundle->rivals[i];

		is_sent = send_signed_bundle(channels, channel,
					     trust_bundle->rival_bytes + rival->at, rival->nr);
	}
	if (is_sent && send_signed_bundle(channels, channel, trust_bundle->bytes, trust_bundle->nr))
		return;
	channel->trust_bundle_due = true;
	channel->trust_bundle_sent_ms = INT64_MIN / 2;
	wake_channel(channels, channel, channels->now + FRAME_POLL_MS);
}

static void send_version(struct channels *channels, struct channel *channel)
{
	const struct trust_bundle *trust_bundle = &channels->identity.trust_bundle;
	const uint64_t words[] = {trust_bundle->version, trust_bundle->hash};

	send_in(channels, channel, channel->current, KIND_VERSION, words, sizeof(words));
}

/* Sends the peer a newer trust bundle or its renewed certificate, if it lacks them. */
static void catch_up(struct channels *channels, struct channel *channel)
{
	send_trust_bundle(channels, channel);
	if (!channel->renewed)
		return;
	if (channel->certificate->serial >= channel->renewed->serial) {
		free(channel->renewed);
		channel->renewed = NULL;
	} else if (channel->current) {
		send_in(channels, channel, channel->current, KIND_CERTIFICATE,
			channel->renewed->bytes, channel->renewed->nr);
	}
}

/* The trust bundle must admit the certificate, and no higher serial of the host may be known. */
static int check_certificate(const struct channels *channels, const struct channel *channel,
			     const struct certificate *certificate)
{
	int r = trust_bundle_admits(&channels->identity.trust_bundle, certificate);

	if (r == 0 && channel && channel->certificate &&
	    certificate->serial < channel->certificate->serial)
		r = -EKEYREVOKED;
	if (r == 0 && trust_bundle_expires(&channels->identity.trust_bundle, certificate))
		r = -EKEYEXPIRED;
	return r;
}

static bool admitted(const struct channels *channels, const struct channel *channel)
{
	return channel->certificate && check_certificate(channels, NULL, channel->certificate) == 0;
}

/* Cuts off the hosts that the trust bundle no longer admits, and spreads it to the others. */
static void follow_trust_bundle(struct channels *channels)
{
	for (size_t i = 0; i < channels->map.nr; i++) {
		struct channel *channel = channels->map.values[i];

		if (channel->certificate && !admitted(channels, channel))
			close_channel(channels, channel);
	}
	channels->spread_ms = channels->now;
	channels->next_ms = sooner_of(channels->next_ms, channels->spread_ms);
}

/* Merges a verified trust bundle into ours, if it is signed by a key that we trust. */
static int take_trust_bundle(struct channels *channels, const struct trust_bundle *trust_bundle)
{
	struct trust_bundle *own = &channels->identity.trust_bundle;
	int r;

	if (!trust_bundle_believes(own, trust_bundle)) {
		r = trust_bundle_follows(own, trust_bundle);
		if (r != -ESTALE)
			channels->counters.trust_bundles_refused++;
		return r;
	}
	r = trust_bundle_merge(own, trust_bundle);
	if (r == 0)
		return -ESTALE;
	if (r < 0) {
		channels->counters.no_memory++;
		return r;
	}
	channels->counters.trust_bundles_followed++;
	follow_trust_bundle(channels);
	return 0;
}

static void on_trust_bundle_frame(struct channels *channels, struct channel *channel,
				  struct reader *reader)
{
	struct trust_bundle *trust_bundle = &channels->received;
	int r = trust_bundle_open(trust_bundle, reader->at, reader_left(reader));

	if (r < 0) {
		channels->counters.trust_bundles_refused++;
		return;
	}
	r = take_trust_bundle(channels, trust_bundle);
	if ((r == 0 || r == -ESTALE) && trust_bundle->version > channel->trust_bundle) {
		channel->trust_bundle = trust_bundle->version;
		channel->trust_hash = trust_bundle->hash;
	}
	if (r == 0)
		channels->user.on_trust_bundle(channels->user.data,
					       &channels->identity.trust_bundle);
	/* Acknowledge the trust bundle, unless it has just cut off its sender. */
	if (channel->current)
		send_version(channels, channel);
}

static void on_version(struct channels *channels, struct channel *channel, struct reader *reader)
{
	uint64_t version, hash;

	get_u64(reader, &version);
	get_u64(reader, &hash);
	if (reader->bad) {
		channels->counters.malformed++;
		return;
	}
	channel->trust_bundle = version;
	channel->trust_hash = hash;
	send_trust_bundle(channels, channel);
	if (version > channels->identity.trust_bundle.version && channel->current)
		send_version(channels, channel);
}

/* Sends the trust bundle to a few hosts at a time, until all have confirmed it. */
static void spread_trust_bundle(struct channels *channels)
{
	size_t reported = 0, left = 0, last = 0;

	for (size_t i = 0; i < channels->map.nr; i++) {
		struct channel *channel =
			channels->map.values[(channels->spread + i) % channels->map.nr];

		if (!channel->current || !trust_differs(channels, channel))
			continue;
		left++;
		if (reported == SPREAD_NR ||
		    channels->now - channel->trust_bundle_sent_ms < TELL_AGAIN_MS)
			continue;
		send_trust_bundle(channels, channel);
		last = i;
		reported++;
	}
	if (channels->map.nr)
		channels->spread = (channels->spread + last + 1) % channels->map.nr;
	channels->spread_ms = left ? channels->now + SPREAD_MS : NEVER;
}

/* New handshakes bring our new certificate to the other hosts. */
static void renew_sessions(struct channels *channels)
{
	for (size_t i = 0; i < channels->map.nr; i++) {
		struct channel *channel = channels->map.values[i];

		if (!channel->current && !channel->handshake && !channel->accepted)
			continue;
		/* One that is in progress has the previous certificate. */
		drop_handshake(channels, &channel->handshake);
		channel->wanted_ms = channels->now;
		begin_handshake(channels, channel);
	}
}

/* Accepts a renewed certificate if a trusted CA key issued it for our host id and key. */
static void on_certificate(struct channels *channels, struct reader *reader)
{
	struct certificate *own = &channels->identity.certificate, renewed;

	if (certificate_open(&renewed, reader->at, reader_left(reader)) < 0 ||
	    renewed.host != own->host || !public_key_equal(&renewed.key, &own->key) ||
	    trust_bundle_admits(&channels->identity.trust_bundle, &renewed) < 0) {
		channels->counters.renewals_refused++;
		return;
	}
	if (renewed.serial <= own->serial)
		return;
	*own = renewed;
	channels->user.on_renewed(channels->user.data, own);
	renew_sessions(channels);
}

/* A member with an old trust bundle may not know the CA key that certified us. The trust bundle
 * needs no session, since it is signed. */
static void offer_trust_bundle(struct channels *channels, const char *address)
{
	const struct trust_bundle *trust_bundle = &channels->identity.trust_bundle;
	uint8_t *packet = channels->packet;
	size_t nr;

	if (trust_bundle->nr > CONTROL_MAX) {
		packet = channels->env.frame_new(channels->env.data, trust_bundle->nr + GATE_BYTES);
		if (!packet) {
			channels->counters.no_memory++;
			return;
		}
	}
	memcpy(packet + GATE_HEADROOM, trust_bundle->bytes, trust_bundle->nr);
	nr = gate_seal(&channels->gate, SECURE_TRUST_BUNDLE, packet, trust_bundle->nr);
	if (packet != channels->packet)
		channels->env.push(channels->env.data, address, packet, nr);
	else
		channels->env.transmit(channels->env.data, address, packet, nr);
}

/* Anyone who knows the cluster's id gets through the gate, so costly checks are rate limited.
 * `of_host` is a bucket of the host that a message claims to be from, or NULL. */
static bool within_rate(struct channels *channels, struct rate *of_host)
{
	const uint64_t now_ns = (uint64_t)channels->now * 1000000;
	bool serves;

	if (of_host)
		serves = rate_take(of_host, now_ns, HOST_RATE, HOST_BURST);
	else
		serves = rate_take(&channels->unauthenticated, now_ns, UNAUTHENTICATED_RATE,
				   UNAUTHENTICATED_BURST);
	if (!serves)
		channels->counters.flooded++;
	return serves;
}

/* A host that was restored or offline may present an outdated certificate for a key that is still
 * valid. It cannot get a session, so send it the newer certificate without one. */
static void offer_renewal(struct channels *channels, const struct channel *channel,
			  const struct offer *offer, const struct certificate *offered)
{
	const struct certificate *newest = channel->renewed ?: channel->certificate;

	if (!newest || newest->serial <= offered->serial ||
	    !public_key_equal(&newest->key, &offered->key) ||
	    check_certificate(channels, channel, offered) == 0 ||
	    check_certificate(channels, channel, newest) < 0 || !within_rate(channels, NULL) ||
	    offer_verify(offer, offered) < 0)
		return;
	if (offer->trust_bundle < channels->identity.trust_bundle.version)
		offer_trust_bundle(channels, offer->address);
	memcpy(channels->packet + GATE_HEADROOM, newest->bytes, newest->nr);
	channels->env.transmit(
		channels->env.data, offer->address, channels->packet,
		gate_seal(&channels->gate, SECURE_CERTIFICATE, channels->packet, newest->nr));
}

/* ---- Contenders: a second address for one id (invariant I3 in docs/dev/sync-design.md)
 * -------------------------------------------- */

static bool is_elsewhere(const struct channel *channel, const char *address)
{
	return channel && channel->address[0] && strcmp(channel->address, address) != 0;
}

static struct channel *find_contender(const struct channel *channel, const char *address)
{
	for (size_t i = 0; channel && i < CONTENDERS_MAX; i++)
		if (channel->contenders[i] && strcmp(channel->contenders[i]->address, address) == 0)
			return channel->contenders[i];
	return NULL;
}

/* Gives the channel another address. A contender from there is the same machine, and would be
 * refused as its own clone, so it is dropped. */
static void set_address(struct channels *channels, struct channel *channel, const char *address)
{
	snprintf(channel->address, sizeof(channel->address), "%s", address);
	for (size_t i = 0; i < CONTENDERS_MAX; i++)
		if (channel->contenders[i] &&
		    streq(channel->contenders[i]->address, channel->address))
			drop_channel(channels, &channel->contenders[i]);
}

/* Returns the channel for `host` at `address`: the established one, or a contender if the address
 * differs. On failure, counts the error and returns NULL. */
static struct channel *get_channel_at(struct channels *channels, uint32_t host, const char *address)
{
	struct channel *channel = get_channel(channels, host),
		       *contender = find_contender(channel, address);
	char canonical[WIRE_TEXT_LEN];

	if (!is_elsewhere(channel, address))
		return channel;
	if (address_canonical(address, canonical) < 0) {
		channels->counters.malformed++;
		return NULL;
	}
	for (size_t i = 0; !contender && i < CONTENDERS_MAX; i++) {
		if (channel->contenders[i])
			continue;
		contender = channel->contenders[i] = new_channel(host, address);
		if (contender) {
			contender->incumbent = channel;
			contender->heard_ms = channels->now;
		}
	}
	if (!contender)
		channels->counters.no_space++;
	return contender;
}

static bool incumbent_answered(const struct channel *contender)
{
	const struct session *session = contender->incumbent->current;

	return session && session->made_ms >= contender->challenged_ms &&
	       session->made_ms >= contender->incumbent->gone_ms;
}

/* Whether the contender's certificate is missing, no longer valid, or older than the incumbent's.
 * Such a contender must not take over the host id. */
static bool is_superseded(const struct channels *channels, const struct channel *contender)
{
	return !contender->certificate ||
	       check_certificate(channels, contender->incumbent, contender->certificate) < 0;
}

/* Whether a contender that we have refused as a clone gets another chance. It does if gossip gives
 * its address for the host, and the incumbent has stopped answering: the incumbent may have left
 * the cluster without our hearing of it. */
static bool deserves_retrial(const struct channel *contender)
{
	const struct channel *incumbent = contender->incumbent;

	return contender->clone && incumbent->attempts >= 2 &&
	       streq(incumbent->gossiped, contender->address);
}

/* A second machine with a known host's id has used its session, which proves that it has the key
 * and is alive. */
static void on_contender_message(struct channels *channels, struct channel *contender)
{
	struct channel *incumbent = contender->incumbent;

	contender->heard_ms = channels->now;
	if (deserves_retrial(contender)) {
		contender->clone = false;
		contender->challenged_ms = NEVER;
	}
	if (contender->challenged_ms == NEVER) {
		contender->challenged_ms = incumbent->wanted_ms = channels->now;
		begin_handshake(channels, incumbent);
		wake_channel(channels, incumbent, channels->now + CHALLENGE_MS);
	} else if (!contender->clone && incumbent_answered(contender)) {
		contender->clone = true;
		if (channels->user.on_clone)
			channels->user.on_clone(channels->user.data, contender->host,
						contender->address);
	}
	channels->counters.clones += contender->clone;
	if (contender->current)
		send_in(channels, contender, contender->current,
			contender->clone ? KIND_CLONE : KIND_EMPTY, incumbent->address,
			contender->clone ? strlen(incumbent->address) : 0);
}

/* Hands a host id to a second machine that claims it, if the known address has not answered the
 * challenge. Returns the time of the next check. */
static int64_t tick_contenders(struct channels *channels, struct channel *channel)
{
	int64_t next = NEVER;

	for (size_t i = 0; i < CONTENDERS_MAX; i++) {
		struct channel *contender = channel->contenders[i];

		if (!contender || contender->challenged_ms == NEVER || contender->clone ||
		    incumbent_answered(contender) || is_superseded(channels, contender))
			continue;
		if (channels->now < contender->challenged_ms + CHALLENGE_MS) {
			next = sooner_of(next, contender->challenged_ms + CHALLENGE_MS);
			continue;
		}
		close_channel(channels, channel);
		channel->stamp = contender->stamp;
		channel->wanted_ms = channels->now;
		set_address(channels, channel, contender->address);
		begin_handshake(channels, channel);
		/* Any further machines that claim this host id must now challenge the new
		 * address. */
		for (size_t j = 0; j < CONTENDERS_MAX; j++)
			if (channel->contenders[j])
				channel->contenders[j]->challenged_ms = NEVER;
	}
	return next;
}

/* Handles a peer's notice that it leaves. Gossip cannot be used for this: it tracks host ids, so a
 * clone that other hosts accept would refute the departure. */
static void on_leaving(struct channels *channels, struct channel *channel)
{
	channel->gone_ms = channels->now + LEAVING_MS;
	for (size_t i = 0; i < CONTENDERS_MAX; i++) {
		if (!channel->contenders[i])
			continue;
		channel->contenders[i]->clone = false;
		channel->contenders[i]->challenged_ms = NEVER;
	}
}

/* Tells all peers that this machine is leaving, and begins a handshake with those that have no
 * session. If a second machine has our host id, a peer that missed the notice would go on refusing
 * it as a clone. */
static void say_farewell(struct channels *channels)
{
	channels->farewell_ms = channels->now + FAREWELL_MS;
	for (size_t i = 0; i < channels->map.nr; i++) {
		struct channel *channel = channels->map.values[i];
		struct session *session = sending_session(channels, channel);

		if (session)
			send_in(channels, channel, session, KIND_LEAVING, NULL, 0);
	}
}

void channels_leave(struct channels *channels)
{
	channels->farewell_ms = channels->next_ms = channels->now;
}

/* Whether to believe a peer that calls this host a clone. An ordinary member is believed only while
 * no third host is talking to us (invariant I3 in docs/dev/sync-design.md). */
static bool is_credible(const struct channels *channels, const struct channel *teller)
{
	if (teller->certificate && teller->certificate->roles & ROLE_OPERATOR)
		return true;
	for (size_t i = 0; i < channels->map.nr; i++) {
		const struct channel *other = channels->map.values[i];

		if (other != teller && other->talks_until_ms > channels->now)
			return false;
	}
	return true;
}

static void on_clone_notice(struct channels *channels, const struct channel *teller,
			    const struct reader *reader)
{
	const uint32_t self = channels_host(channels);
	const bool known = channels_clone(channels, self);
	char text[WIRE_TEXT_LEN] = "", canonical[WIRE_TEXT_LEN];

	if (reader_left(reader) < sizeof(text))
		memcpy(text, reader->at, reader_left(reader));
	if (address_canonical(text, canonical) < 0) {
		channels->counters.malformed++;
		return;
	}
	if (!is_credible(channels, teller))
		return;
	strcpy(channels->original, canonical);
	channels->original_ms = channels->now;
	if (!known && channels->user.on_clone)
		channels->user.on_clone(channels->user.data, self, canonical);
}

const char *channels_clone(const struct channels *channels, uint32_t host)
{
	const struct channel *channel = hostmap_find(&channels->map, host);

	if (host == channels_host(channels)) {
		if (channels->original[0] && channels->now - channels->original_ms < CONTENDER_MS)
			return channels->original;
		return NULL;
	}
	for (size_t i = 0; channel && i < CONTENDERS_MAX; i++)
		if (channel->contenders[i] && channel->contenders[i]->clone)
			return channel->contenders[i]->address;
	return NULL;
}

/* ---- Handshakes ------------------------------------------------------------------------------ */

static void refuse_handshake(struct channels *channels, int r)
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
	case EPROTONOSUPPORT:
		counters->other_protocol++;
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

static int start_tls(struct channels *channels, struct channel *channel,
		     struct handshake *handshake, enum tls_role role)
{
	struct tls_parameters own = {.incarnation = channels->incarnation,
				     .trust_bundle = channels->identity.trust_bundle.version,
				     .trust_hash = channels->identity.trust_bundle.hash};

	reset_handshake(channels, handshake);
	own.index = handshake->index = slot_take(channels, channel);
	if (!own.index)
		return -ENOSPC;
	strcpy(own.address, channels->address);
	handshake->tls = tls_new(role, &channels->identity, &own);
	if (!handshake->tls)
		return -EPROTO;
	return 0;
}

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

/* Returns the key for the MACs of offers to and from a host, or NULL. */
static const struct pair_key *pair_key_of(struct channels *channels, struct channel *channel)
{
	const struct certificate *certificate = channel->certificate;

	if (!certificate && channel->host && channels->user.certificate_of)
		certificate = channels->user.certificate_of(channels->user.data, channel->host);
	if (!certificate)
		return NULL;
	return pair_key_update(&channel->pair_key, &channels->identity, &certificate->key);
}

/* Each attempt is a new handshake, so answers to earlier attempts are dropped. */
static void transmit_handshake(struct channels *channels, struct channel *channel)
{
	struct offer offer = {
		.target = channel->host,
		.mac_key = pair_key_of(channels, channel),
		.stamp = (uint64_t)channels->incarnation << 32 | ++channels->stamps,
		.trust_bundle = channels->identity.trust_bundle.version,
	};
	uint8_t hello[CHANNEL_PACKET_MAX], *packet = channels->packet;
	struct writer writer;
	int r = start_tls(channels, channel, channel->handshake, TLS_CLIENT);

	writer_init(&writer, hello, sizeof(hello));
	if (r == 0)
		r = tls_exchange(channel->handshake->tls, (struct slice){}, &writer);
	if (r < 0) {
		refuse_handshake(channels, r);
		reset_handshake(channels, channel->handshake);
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

static void retry_after(struct channels *channels, struct channel *channel, int64_t pause_ms)
{
	if (pause_ms > RETRY_MAX_MS || is_congested(channels))
		pause_ms = RETRY_MAX_MS;
	channel->retry_ms = channels->now + pause_ms;
	wake_channel(channels, channel, channel->retry_ms);
}

static void transmit_finished(struct channels *channels, struct channel *channel)
{
	retry_after(channels, channel, RETRY_MS);
	channels->env.transmit(channels->env.data, channel->next_address,
			       channel->handshake->packet, channel->handshake->nr);
}

static void try_handshake(struct channels *channels, struct channel *channel)
{
	uint32_t doubled = channel->attempts > 2 ? channel->attempts - 2 : 0;
	int64_t pause = RETRY_MS << (doubled < 8 ? doubled : 8);

	/* After two unanswered attempts, tell the transport that its connection may lead to the
	 * wrong peer: another one may have the address by now, or pretend to. */
	if (channel->attempts >= 2)
		channels->env.silent(channels->env.data, channel->address);
	channel->attempts++;
	retry_after(channels, channel, pause);
	channels->env.wanted(channels->env.data, channel->address, 0);
	transmit_handshake(channels, channel);
}

static void begin_handshake(struct channels *channels, struct channel *channel)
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
	try_handshake(channels, channel);
}

static void retry_handshake(struct channels *channels, struct channel *channel)
{
	struct handshake *handshake = channel->handshake;

	if (handshake->nr && channel->next && handshake->repeats < FINISHED_REPEATS) {
		/* Either our last flight was lost, or the server's first message in the session. */
		handshake->repeats++;
		transmit_finished(channels, channel);
		send_in(channels, channel, channel->next, KIND_ASK, NULL, 0);
	} else if (channels->now - channel->wanted_ms > WANTED_MS) {
		drop_handshake(channels, &channel->handshake);
	} else {
		try_handshake(channels, channel);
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

static void learn_address(struct channels *channels, struct channel *channel, const char *address)
{
	set_address(channels, channel, address);
	channel->address_announced = true;
}

/* Makes the session current. The previous session only receives from now on. */
static void use_session(struct channels *channels, struct channel *channel, struct session *session,
			uint32_t incarnation)
{
	bool restarted = incarnation != channel->incarnation;

	drop_session(channels, &channel->previous);
	channel->previous = channel->current;
	channel->current = session;
	if (restarted) {
		/* The peer has lost its sessions and streams. */
		drop_session(channels, &channel->previous);
		if (under_way(channel) || channel->stream)
			new_stream(channels, channel);
		channel->incarnation = incarnation;
		channel->challenged_ms = NEVER;
	}
	channels->counters.sessions++;
	channel->attempts = 0;
	channel->only_silent = false;
	channel->acked = channel->to_answer = 0;
	channel->unanswered_ms = NEVER;
	channel->heard_ms = channels->now;
	flush_queue(channels, channel);
	catch_up(channels, channel);
	/* The established host is alive, so any other machine that answers for its id now is a
	 * clone. */
	for (size_t i = 0; i < CONTENDERS_MAX; i++)
		if (channel->contenders[i] && channel->contenders[i]->current)
			send_in(channels, channel->contenders[i], channel->contenders[i]->current,
				KIND_ASK, NULL, 0);
	/* Leave on_bulk_ready to the tick, since a message is still being parsed here. */
	wake_channel(channels, channel, channels->now);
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
	struct channel *sender =
		is_elsewhere(host, offer->address) ? find_contender(host, offer->address) : host;
	const bool known = has_certificate(sender, offer->certificate);
	const bool stale = sender && offer->stamp <= sender->stamp;
	struct rate *bucket = sender ? &sender->claimed : NULL;
	int r;

	if (sender && offer_has_mac(offer, pair_key_of(channels, sender)))
		bucket = &sender->proven;
	if (known) {
		*certificate = *sender->certificate;
	} else if (!within_rate(channels, stale ? NULL : bucket)) {
		return false;
	} else if (certificate_read(certificate, offer->certificate.bytes, offer->certificate.nr) <
			   0 ||
		   certificate->host != offer->host) {
		channels->counters.malformed++;
		return false;
	}
	if (host)
		offer_renewal(channels, host, offer, certificate);
	r = check_certificate(channels, sender, certificate);
	if (r < 0) {
		refuse_handshake(channels, r);
		return false;
	}
	/* A host that lost its disk restarts its anti-replay counter, with a new certificate. */
	if (stale && !(sender->certificate && certificate->serial > sender->certificate->serial)) {
		channels->counters.stale_handshakes++;
		return false;
	}
	if (known && !within_rate(channels, bucket))
		return false;
	r = offer_verify(offer, certificate);
	refuse_handshake(channels, r);
	return r == 0;
}

/* Sends our answer once, as soon as there is a connection for it. */
static void transmit_answer(struct channels *channels, struct handshake *accepted)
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
		r = start_tls(channels, channel, channel->accepted, TLS_SERVER);
	if (r == 0)
		r = reply_to_flight(channels, channel->accepted, offer->client_hello,
				    SECURE_ANSWER);
	if (r == 0 && !streq(tls_peer(channel->accepted->tls)->address, offer->address))
		r = -EBADMSG;
	if (r < 0) {
		refuse_handshake(channels, r);
		drop_handshake(channels, &channel->accepted);
		return;
	}
	channels->env.wanted(channels->env.data, offer->address, (uint32_t)(offer->stamp >> 32));
	if (offer->trust_bundle < channels->identity.trust_bundle.version)
		offer_trust_bundle(channels, offer->address);
	transmit_answer(channels, channel->accepted);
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

static void on_offer(struct channels *channels, struct reader *plain)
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
	channel = get_channel_at(channels, offer.host, offer.address);
	if (!channel || !learn_certificate(channels, channel, &certificate))
		return;
	channel->stamp = offer.stamp;
	if (!channel->address[0])
		learn_address(channels, channel, offer.address);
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
	return get_channel_at(channels, certificate->host, address);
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
		r = check_certificate(channels, known, &certificate);
	*peer = *tls_peer(handshake->tls);
	*channel = r == 0 ? who_answered(channels, asked, &certificate, peer->address) : NULL;
	if (!*channel || !learn_certificate(channels, *channel, &certificate)) {
		refuse_handshake(channels, r);
		drop_session(channels, &session);
		reset_handshake(channels, handshake);
		return NULL;
	}
	/* The session inherits the handshake's slot, since the peer puts that index in its
	 * messages. */
	*slot_find(channels, session->ours) = (struct slot){*channel, session, session->ours};
	handshake->index = 0;
	tls_free(TAKE_PTR(handshake->tls));
	session->tag = channels->gate.tag;
	session->made_ms = channels->now;
	(*channel)->trust_bundle = peer->trust_bundle;
	(*channel)->trust_hash = peer->trust_hash;
	learn_address(channels, *channel, peer->address);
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
		drop_handshake(channels, &channel->handshake);
		channel->handshake = TAKE_PTR(asked->handshake);
		channel->wanted_ms = channels->now;
	}
	if (!channel->incumbent)
		hand_over_queue(asked, channel);
	drop_session(channels, &channel->next);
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

	drop_handshake(channels, &accepted);
	if (!session)
		return;
	use_session(channels, channel, session, peer.incarnation);
	send_in(channels, channel, session, KIND_ASK, NULL, 0);
}

static bool has_index(const struct handshake *handshake, uint32_t index)
{
	return handshake && handshake->index == index;
}

static void on_flight(struct channels *channels, enum secure_type type, struct reader *plain)
{
	const struct slot *slot;
	struct slice flight;
	uint32_t index;

	get_u32(plain, &index);
	flight = (struct slice){plain->at, (uint16_t)reader_left(plain)};
	slot = slot_find(channels, index);
	if (!slot && type == SECURE_ANSWER)
		channels->congested_until_ms = channels->now + WANTED_MS;
	if (slot && type == SECURE_ANSWER && has_index(slot->channel->handshake, index))
		on_handshake_answer(channels, slot->channel, flight);
	else if (slot && type == SECURE_FINISHED && has_index(slot->channel->accepted, index))
		on_handshake_finished(channels, slot->channel, flight);
	else
		channels->counters.unasked++;
}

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
		drop_handshake(channels, &channel->handshake);
		channel->attempts = 0;
		channel->only_silent = false;
	}
	if ((int32_t)(seen - channel->to_answer) >= 0)
		channel->unanswered_ms = NEVER;
	else
		expect_answer(channels, channel);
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
		wake_channel(channels, channel, channel->ack_ms);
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
			send_in(channels, channel, channel->current, KIND_EMPTY, NULL, 0);
		break;
	case KIND_FRAMES_ACK:
		on_frames_ack(channels, channel, reader);
		break;
	case KIND_FRAMES_POLL:
		send_frames_ack(channels, channel, false);
		break;
	case KIND_VERSION:
		on_version(channels, channel, reader);
		break;
	case KIND_TRUST_BUNDLE:
		on_trust_bundle_frame(channels, channel, reader);
		break;
	case KIND_CERTIFICATE:
		on_certificate(channels, reader);
		break;
	case KIND_CLONE:
		on_clone_notice(channels, channel, reader);
		break;
	case KIND_LEAVING:
		on_leaving(channels, channel);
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
	slot = slot_find(channels, head.index);
	if (!slot || !slot->session) {
		channels->counters.no_session++;
		return NULL;
	}
	session = slot->session;
	if (outlived(channels, session)) {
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
			drop_handshake(channels, &(*channel)->handshake);
		learn_address(channels, *channel, (*channel)->next_address);
		use_session(channels, *channel, session, (*channel)->next_incarnation);
	}
	if (!(*channel)->incumbent)
		return session;
	on_contender_message(channels, *channel);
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
		on_offer(channels, &plain);
	else if (type == SECURE_ANSWER || type == SECURE_FINISHED)
		on_flight(channels, type, &plain);
	else if (!within_rate(channels, NULL))
		return;
	else if (type == SECURE_CERTIFICATE)
		on_certificate(channels, &plain);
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
	if (!stream_in_order(channels, channel, stream, sequence))
		return;
	channels->counters.frames_received++;
	if (kind == KIND_DATA)
		channels->user.on_frame(channels->user.data, channel->host, reader.at,
					reader_left(&reader));
	else if (kind == KIND_TRUST_BUNDLE)
		on_trust_bundle_frame(channels, channel, &reader);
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
		begin_handshake(channels, channel);
	} else if (channel->handshake) {
		transmit_handshake(channels, channel);
	}
}

void channels_way_open(struct channels *channels, const char *address, uint32_t host,
		       uint32_t incarnation)
{
	struct channel *channel = hostmap_find(&channels->map, host);

	channel = find_contender(channel, address) ?: channel;
	if (channel && channel->accepted)
		transmit_answer(channels, channel->accepted);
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
		channels->seeds[i] = new_channel(0, address);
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
	send_or_queue(channels, channel, bytes, nr);
}

int channels_peer(struct channels *channels, uint32_t host, const char *address)
{
	struct channel *channel, *contender;

	if (host == channels->identity.certificate.host)
		return 0;
	if (!host || host > HOST_ID_MAX || strlen(address) >= WIRE_TEXT_LEN)
		return -EINVAL;
	channel = get_channel(channels, host);
	if (!channel)
		return -ENOSPC;
	strcpy(channel->gossiped, address);
	/* If two machines claim one host id, our own challenge decides between them, not gossip. */
	contender = find_contender(channel, address);
	if (strcmp(channel->address, address) == 0 ||
	    (contender && contender->challenged_ms != NEVER))
		return 0;
	/* The address from the host's own handshake wins while the host answers there. */
	if (channel->address_announced && channel->current && channel->attempts < 2)
		return 0;
	set_address(channels, channel, address);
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
	close_channel(channels, channel);
	channel->gone_ms = channels->now + LEAVING_MS;
	/* The machine that has left may have been the clone, so let the refused machines try
	 * again. */
	for (size_t i = 0; i < CONTENDERS_MAX; i++)
		drop_channel(channels, &channel->contenders[i]);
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
		follow_trust_bundle(channels);
	if (renewed)
		renew_sessions(channels);
	return 0;
}

int channels_trust_bundle(struct channels *channels, const void *bytes, size_t nr)
{
	const int r = trust_bundle_open(&channels->received, bytes, nr);

	if (r == 0)
		return take_trust_bundle(channels, &channels->received);
	channels->counters.trust_bundles_refused++;
	return r;
}

int channels_renew(struct channels *channels, const struct certificate *certificate)
{
	struct channel *channel;

	if (certificate->host == channels->identity.certificate.host)
		return 0;
	channel = get_channel(channels, certificate->host);
	if (!channel)
		return -ENOSPC;
	if (!channel->renewed)
		channel->renewed = malloc(sizeof(*certificate));
	if (!channel->renewed)
		return -ENOMEM;
	*channel->renewed = *certificate;
	if (channel->certificate)
		catch_up(channels, channel);
	return 0;
}

/* ---- Time ------------------------------------------------------------------------------------ */

static void on_silence(struct channels *channels, struct channel *channel)
{
	int64_t since = channels->now - channel->unanswered_ms;

	if (since >= patience_ms(channels)) {
		channel->unanswered_ms = NEVER;
		if (!channel->handshake) {
			begin_handshake(channels, channel);
			channel->only_silent = true;
		}
		return;
	}
	channel->ask_ms = channel->unanswered_ms + patience_ms(channels);
	if (channel->current)
		send_in(channels, channel, channel->current, KIND_ASK, NULL, 0);
}

static void tick_channel(struct channels *channels, struct channel *channel)
{
	int64_t now = channels->now;

	if (channel->handshake && now >= channel->retry_ms)
		retry_handshake(channels, channel);
	if (now >= channel->ack_ms) {
		channel->ack_ms = NEVER;
		if (channel->current)
			send_in(channels, channel, channel->current, KIND_EMPTY, NULL, 0);
	}
	if (channel->unanswered_ms != NEVER && now >= channel->ask_ms)
		on_silence(channels, channel);
	if (now >= channel->frames_ack_ms)
		send_frames_ack(channels, channel, false);
	if (now >= channel->poll_ms)
		poll_frames(channels, channel);
	if (channel->trust_bundle_due)
		send_trust_bundle(channels, channel);
	bulk_ready(channels, channel);

	channel->next_ms = tick_contenders(channels, channel);
	if (channel->handshake)
		channel->next_ms = sooner_of(channel->next_ms, channel->retry_ms);
	channel->next_ms = sooner_of(channel->next_ms, channel->ack_ms);
	if (channel->unanswered_ms != NEVER)
		channel->next_ms = sooner_of(channel->next_ms, channel->ask_ms);
	channel->next_ms = sooner_of(channel->next_ms, channel->frames_ack_ms);
	channel->next_ms = sooner_of(channel->next_ms, channel->poll_ms);
	if (channel->trust_bundle_due)
		channel->next_ms = sooner_of(channel->next_ms, now + FRAME_POLL_MS);
	if (channel->bulk_wanted && channel->current && under_way(channel) < CHANNEL_WINDOW)
		channel->next_ms = sooner_of(channel->next_ms, now + PUSH_MS);
}

/* Keys that will not be used any more do not stay in memory. */
static void sweep_channel(struct channels *channels, struct channel *channel)
{
	struct session **sessions[] = {&channel->current, &channel->previous, &channel->next};

	for (size_t i = 0; i < ARRAY_SIZE(sessions); i++)
		if (*sessions[i] && outlived(channels, *sessions[i]))
			drop_session(channels, sessions[i]);
	if (channel->accepted && channels->now - channel->accepted->made_ms > WANTED_MS)
		drop_handshake(channels, &channel->accepted);
	for (size_t i = 0; i < CONTENDERS_MAX; i++)
		if (channel->contenders[i] &&
		    channels->now - channel->contenders[i]->heard_ms > CONTENDER_MS)
			drop_channel(channels, &channel->contenders[i]);
}

static void free_purged_channels(struct channels *channels)
{
	for (size_t i = channels->map.nr; i > 0; i--)
		if (trust_bundle_purges(&channels->identity.trust_bundle,
					channels->map.hosts[i - 1]))
			free_channel(channels, hostmap_take(&channels->map, i - 1));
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
		spread_trust_bundle(channels);
	if (channels->now >= channels->farewell_ms)
		say_farewell(channels);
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
		free_channel(channels, channels->map.values[i]);
	for (size_t i = 0; i < channels->nr_seeds; i++)
		free_channel(channels, channels->seeds[i]);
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

uint32_t channels_host(const struct channels *channels)
{
	return channels->identity.certificate.host;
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
	if (channel->certificate && !admitted(channels, channel))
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
