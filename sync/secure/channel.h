/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_SECURE_CHANNEL_H
#define SYNC_SECURE_CHANNEL_H

/* The state of channels.h, and what its files call of each other.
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

#define RETRY_MS  300	/* a handshake's retry, doubled from the third time on */
#define WANTED_MS 10000 /* a handshake is retried this long after the last attempt to send */
/* without an ACK for this long, the peer is down or has lost the session */
#define SILENT_MS     2500
#define FRAME_POLL_MS 1000
#define PUSH_MS	      20 /* retry interval while the network takes no frames */

#define CONTENDERS_MAX 4 /* other addresses that claim one host's id */
/* a second machine with a host's id is forgotten after this much silence */
#define CONTENDER_MS 15000
#define LEAVING_MS   3000 /* a machine that has left may still answer this long */

#define UNAUTHENTICATED_BURST 1000
#define HOST_BURST	      8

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

#define FRAME_HEAD 13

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

/* ---- channel.c ------------------------------------------------------------------------------- */

void channel_wake(struct channels *channels, struct channel *channel, int64_t at);
struct slot *channel_slot_find(struct channels *channels, uint32_t index);
void channel_drop_session(struct channels *channels, struct session **session);
void handshake_reset(struct channels *channels, struct handshake *handshake);
void handshake_drop(struct channels *channels, struct handshake **handshake);
/* Drops all keys and queues. The peer's handshake counter and certificate stay, to detect
 * replays. */
void channel_close(struct channels *channels, struct channel *channel);
void channel_drop(struct channels *channels, struct channel **channel);
void channel_free(struct channels *channels, struct channel *channel);
struct channel *channel_new(uint32_t host, const char *address);
/* Finds or creates a host's channel. On failure, counts the error and returns NULL. */
struct channel *channel_get(struct channels *channels, uint32_t host);
bool channel_session_outlived(const struct channels *channels, const struct session *session);
/* The session to send in, or NULL; begins a handshake where one is needed. */
struct session *channel_sending_session(struct channels *channels, struct channel *channel);
/* How long a peer may be silent before a handshake begins. */
int64_t channel_patience_ms(const struct channels *channels);
void channel_expect_answer(struct channels *channels, struct channel *channel);
void channel_send_in(struct channels *channels, struct channel *channel, struct session *session,
		     enum message_kind kind, const void *bytes, size_t nr);
void channel_flush_queue(struct channels *channels, struct channel *channel);
void channel_send_or_queue(struct channels *channels, struct channel *channel, const void *bytes,
			   size_t nr);
void handshake_refuse(struct channels *channels, int r);
int handshake_start_tls(struct channels *channels, struct channel *channel,
			struct handshake *handshake, enum tls_role role);
/* Returns the key for the MACs of offers to and from a host, or NULL. */
const struct pair_key *handshake_pair_key(struct channels *channels, struct channel *channel);
/* Each attempt is a new handshake, so answers to earlier attempts are dropped. */
void handshake_transmit(struct channels *channels, struct channel *channel);
void handshake_retry_after(struct channels *channels, struct channel *channel, int64_t pause_ms);
void handshake_try(struct channels *channels, struct channel *channel);
void handshake_begin(struct channels *channels, struct channel *channel);

/* ---- channel_frames.c ------------------------------------------------------------------------ */

uint32_t frames_under_way(const struct channel *channel);
/* Abandons the stream and its unacknowledged frames. The peer sees the new stream's number. */
void frames_new_stream(struct channels *channels, struct channel *channel);
int frames_send(struct channels *channels, struct channel *channel, enum message_kind kind,
		const void *bytes, size_t nr);
void frames_bulk_ready(struct channels *channels, struct channel *channel);
void frames_send_ack(struct channels *channels, struct channel *channel, bool gap);
void frames_on_ack(struct channels *channels, struct channel *channel, struct reader *reader);
/* Whether the frame is the next one. A stream begins with its frame 0. */
bool frames_in_order(struct channels *channels, struct channel *channel, uint64_t stream,
		     uint32_t sequence);
void frames_poll(struct channels *channels, struct channel *channel);

/* ---- channel_trust.c ------------------------------------------------------------------------- */

void channel_send_trust_bundle(struct channels *channels, struct channel *channel);
/* Sends the peer a newer trust bundle or its renewed certificate, if it lacks them. */
void channel_catch_up(struct channels *channels, struct channel *channel);
/* The trust bundle must admit the certificate, and no higher serial of the host may be known. */
int channel_check_certificate(const struct channels *channels, const struct channel *channel,
			      const struct certificate *certificate);
bool channel_admitted(const struct channels *channels, const struct channel *channel);
/* Cuts off the hosts that the trust bundle no longer admits, and spreads it to the others. */
void channel_follow_trust_bundle(struct channels *channels);
/* Merges a verified trust bundle into ours, if it is signed by a key that we trust. */
int channel_take_trust_bundle(struct channels *channels, const struct trust_bundle *trust_bundle);
void channel_on_trust_bundle_frame(struct channels *channels, struct channel *channel,
				   struct reader *reader);
void channel_on_version(struct channels *channels, struct channel *channel, struct reader *reader);
/* Sends the trust bundle to a few hosts at a time, until all have confirmed it. */
void channel_spread_trust_bundle(struct channels *channels);
/* New handshakes bring our new certificate to the other hosts. */
void channel_renew_sessions(struct channels *channels);
/* Accepts a renewed certificate if a trusted CA key issued it for our host id and key. */
void channel_on_certificate(struct channels *channels, struct reader *reader);
/* A member with an old trust bundle may not know the CA key that certified us. The trust bundle
 * needs no session, since it is signed. */
void channel_offer_trust_bundle(struct channels *channels, const char *address);
/* Anyone who knows the cluster's id gets through the gate, so costly checks are rate limited.
 * `of_host` is a bucket of the host that a message claims to be from, or NULL. */
bool channel_within_rate(struct channels *channels, struct rate *of_host);
/* A host that was restored or offline may present an outdated certificate for a key that is still
 * valid. It cannot get a session, so send it the newer certificate without one. */
void channel_offer_renewal(struct channels *channels, const struct channel *channel,
			   const struct offer *offer, const struct certificate *offered);

/* ---- channel_contenders.c -------------------------------------------------------------------- */

bool channel_is_elsewhere(const struct channel *channel, const char *address);
struct channel *contender_find(const struct channel *channel, const char *address);
/* Gives the channel another address. A contender from there is the same machine, and would be
 * refused as its own clone, so it is dropped. */
void channel_set_address(struct channels *channels, struct channel *channel, const char *address);
/* Returns the channel for `host` at `address`: the established one, or a contender if the address
 * differs. On failure, counts the error and returns NULL. */
struct channel *channel_get_at(struct channels *channels, uint32_t host, const char *address);
/* A second machine with a known host's id has used its session, which proves that it has the key
 * and is alive. */
void contender_on_message(struct channels *channels, struct channel *contender);
/* Hands a host id to a second machine that claims it, if the known address has not answered the
 * challenge. Returns the time of the next check. */
int64_t contenders_tick(struct channels *channels, struct channel *channel);
/* Handles a peer's notice that it leaves. Gossip cannot be used for this: it tracks host ids, so a
 * clone that other hosts accept would refute the departure. */
void channel_on_leaving(struct channels *channels, struct channel *channel);
/* Tells all peers that this machine is leaving, and begins a handshake with those that have no
 * session. If a second machine has our host id, a peer that missed the notice would go on refusing
 * it as a clone. */
void channel_say_farewell(struct channels *channels);
void contender_on_clone_notice(struct channels *channels, const struct channel *teller,
			       const struct reader *reader);

/* ---- channel_handshakes.c -------------------------------------------------------------------- */

void handshake_retry(struct channels *channels, struct channel *channel);
void channel_learn_address(struct channels *channels, struct channel *channel, const char *address);
/* Makes the session current. The previous session only receives from now on. */
void channel_use_session(struct channels *channels, struct channel *channel,
			 struct session *session, uint32_t incarnation);
/* Sends our answer once, as soon as there is a connection for it. */
void handshake_transmit_answer(struct channels *channels, struct handshake *accepted);
void handshake_on_offer(struct channels *channels, struct reader *plain);
void handshake_on_flight(struct channels *channels, enum secure_type type, struct reader *plain);

#endif
