/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_SECURE_CHANNELS_H
#define SYNC_SECURE_CHANNELS_H

#include "sync/secure/gate.h"

/*
 * A host's encrypted channels to all others: handshakes, sessions, rekeying, limits, the bulk
 * plane's window, and the spread of the trust bundle. The caller supplies the network and the
 * clock, so all of this runs in tests and under the fuzzer.
 *
 * An address is a text of at most WIRE_TEXT_LEN - 1 bytes, in the form that its host announces.
 */

struct channels;

#define CHANNELS_MAX	   4096 /* peer hosts */
#define CHANNEL_PACKET_MAX 1280 /* bytes in an encrypted packet of the datagram plane */
#define CHANNEL_FRAME_MAX  (WIRE_FRAME + 64)
#define CHANNEL_WINDOW	   32	  /* bulk frames under way to one host */
#define CHANNEL_REKEY_MS   600000 /* keys of this age are replaced */
#define CHANNEL_EXPIRE_MS  900000 /* keys of this age are refused */

/* Every drop and refusal shows here, by name. */
#define CHANNEL_COUNTERS(X)                                                                    \
	X(datagrams_sent, "datagrams sent")                                                    \
	X(datagrams_received, "datagrams received and taken")                                  \
	X(frames_sent, "bulk frames sent")                                                     \
	X(frames_received, "bulk frames received and taken")                                   \
	X(handshakes_begun, "handshakes that this host began")                                 \
	X(sessions, "sessions made, including those that replace old keys")                    \
	X(truncated, "messages too short for their type, dropped")                             \
	X(oversized, "messages above the size limit, dropped")                                 \
	X(unknown_type, "messages of unknown types, dropped")                                  \
	X(other_protocol, "messages of a release with another protocol version, dropped")      \
	X(wrong_cluster, "messages of another cluster, dropped")                               \
	X(forged, "messages whose seal is wrong, dropped")                                     \
	X(malformed, "authentic messages that cannot be decoded, dropped")                     \
	X(replayed, "messages that were here before, or are too old to tell, dropped")         \
	X(no_session, "messages of a session that is not here, dropped")                       \
	X(expired, "messages of a session that is over, dropped")                              \
	X(bad_certificate, "handshakes with a certificate that no trusted CA signed, refused") \
	X(bad_signature, "handshakes that the certified key did not sign, refused")            \
	X(tls_failed, "handshakes that TLS ended for another reason")                          \
	X(revoked, "handshakes of revoked hosts or keys, refused")                             \
	X(expired_certificates, "handshakes with a certificate that has expired, refused")     \
	X(clones, "messages from a second machine with a host's id, dropped")                  \
	X(misdirected, "handshakes meant for another host, or that name this one, refused")    \
	X(unasked, "answers to handshakes that this host did not begin, dropped")              \
	X(stale_handshakes, "handshakes older than one seen from the same host, dropped")      \
	X(early_handshakes, "handshakes of unknown hosts before the seeds' answers, dropped")  \
	X(flooded, "handshakes beyond the rate that is served, dropped")                       \
	X(no_space, "messages and handshakes dropped because a table or a queue is full")      \
	X(no_route, "messages for hosts of unknown address, dropped")                          \
	X(silent_routes, "connections given up since nothing sent there was answered")         \
	X(frames_out_of_order, "bulk frames that are not the next of their stream, dropped")   \
	X(frames_lost, "bulk frames sent and given up, since their stream broke")              \
	X(trust_bundles_followed, "newer trust bundles taken over")                            \
	X(trust_bundles_refused,                                                               \
	  "trust bundles refused: signed by no trusted key, or of another cluster")            \
	X(renewals_refused, "renewed certificates for this host that do not fit it, refused")  \
	X(no_memory, "messages dropped for lack of memory")

struct channel_counters {
#define CHANNEL_COUNTER(name, help) uint64_t name;
	CHANNEL_COUNTERS(CHANNEL_COUNTER)
#undef CHANNEL_COUNTER
};

/* The network. None of these may call back into the channels. */
struct channels_env {
	void *data;

	/* Sends a datagram. False: there is no connection yet; channels_way_open will follow. */
	bool (*transmit)(void *data, const char *address, const void *packet, size_t nr);
	/* `push` sends a bulk frame from frame_new, and takes ownership of it. It returns false if
	 * there is no space; then nothing is sent. */
	void *(*frame_new)(void *data, size_t nr);
	bool (*push)(void *data, const char *address, void *frame, size_t nr);
	/* The address has not answered, so its connection may lead to the wrong peer. */
	void (*silent)(void *data, const char *address);
	/* The channels will send to the address soon: connect to it. `incarnation` is from the
	 * verified offer of the host there, or 0. */
	void (*wanted)(void *data, const char *address, uint32_t incarnation);
};

/* The layer above. Its `on_` callbacks may send, and the first two may also forget a host. Nothing
 * else may call back into the channels. */
struct channels_user {
	void *data;

	/* At most WIRE_DATAGRAM bytes; may be lost, doubled or out of order (never replayed by an
	 * unauthenticated peer). */
	void (*on_datagram)(void *data, uint32_t from, const void *bytes, size_t nr);
	/* At most WIRE_FRAME bytes; in order; those of a peer that restarts or cannot be reached
	 * may be lost. */
	void (*on_frame)(void *data, uint32_t from, const void *bytes, size_t nr);
	/* channels_bulk() said -EAGAIN for `to`, and there is space again. */
	void (*on_bulk_ready)(void *data, uint32_t to);
	/* A newer trust bundle or a rival has been taken. Save the result. */
	void (*on_trust_bundle)(void *data, const struct trust_bundle *trust_bundle);
	/* A newer certificate for this host's key has been taken. Save it. */
	void (*on_renewed)(void *data, const struct certificate *certificate);
	/* A second machine with the id `host` is at `address`. That may be this host's own id. May
	 * be NULL. */
	void (*on_clone)(void *data, uint32_t host, const char *address);
	/* Returns a host's certificate from the registry, or NULL. May itself be NULL. */
	const struct certificate *(*certificate_of)(void *data, uint32_t host);
};

struct channels_config {
	const struct identity *identity; /* is copied */
	uint32_t incarnation;		 /* counts the starts of this host's dfwsyncd */
	const char *address;		 /* announced to other hosts, as "10.0.0.1:7472" */
	struct channels_user user;
	int64_t rekey_ms;	 /* rekey after this time; 0: CHANNEL_REKEY_MS */
	uint64_t rekey_messages; /* rekey after this many messages on one plane; 0: 2^30 */
};

/* Creates the channels, with a copy of `env`. Returns NULL if out of memory, or if the address is
 * too long. */
struct channels *channels_new(const struct channels_config *config, const struct channels_env *env,
			      int64_t now_ms);
void channels_free(struct channels *channels);

/* Call it at channels_next, and often enough to keep the clock roughly right for sends. */
void channels_tick(struct channels *channels, int64_t now_ms);
int64_t channels_next(const struct channels *channels);

/* Decrypt a received message in place and handle it. */
void channels_receive(struct channels *channels, int64_t now_ms, void *packet, size_t nr);
void channels_receive_frame(struct channels *channels, int64_t now_ms, void *frame, size_t nr);
/* Reports a connection to the host at `address`, and sends the messages that waited for it.
 * `incarnation` is that host's number of starts, or 0 if unknown. */
void channels_way_open(struct channels *channels, const char *address, uint32_t host,
		       uint32_t incarnation);

void channels_send(struct channels *channels, uint32_t to, const void *bytes, size_t nr);
void channels_send_seed(struct channels *channels, const char *address, const void *bytes,
			size_t nr);
/* Sends a frame on the ordered bulk plane. Returns 0, -EAGAIN or -EHOSTUNREACH, like
 * xport_bulk(). */
int channels_bulk(struct channels *channels, uint32_t to, const void *bytes, size_t nr);

int channels_peer(struct channels *channels, uint32_t host, const char *address);
/* Closes the session with a host that has left or is forgotten. */
void channels_forget(struct channels *channels, uint32_t host);
/* Tells each peer from now on that this machine leaves, so that a machine which the peer refuses as
 * its clone can take its place. */
void channels_leave(struct channels *channels);
/* Copies this host's new key, certificate or trust bundle. Sessions continue and are renewed one by
 * one. -EXDEV: another cluster's identity. -EINVAL: another host's. */
int channels_identity(struct channels *channels, const struct identity *identity);
/* Takes a signed trust bundle, and spreads it. Errors as trust_bundle_follows(); -ESTALE only if it
 * brings nothing new. */
int channels_trust_bundle(struct channels *channels, const void *bytes, size_t nr);
/* Hands a certificate that the CA has renewed to its host. */
int channels_renew(struct channels *channels, const struct certificate *certificate);

struct channel_counters *channels_counters(struct channels *channels);
const struct gate *channels_gate(const struct channels *channels);
/* Decrypts a message outside a session. Counts it and returns false if it is refused. */
bool channels_open_gate(struct channels *channels, uint8_t *packet, size_t nr,
			struct reader *plain);
uint32_t channels_host(const struct channels *channels);

/* Returns the address of a clone of `host`, or NULL. For this host's own id: the address of the
 * machine that other hosts take for the original. */
const char *channels_clone(const struct channels *channels, uint32_t host);
/* Returns the certificate from a host's last handshake, or NULL. */
const struct certificate *channels_certificate(const struct channels *channels, uint32_t host);
/* Returns the time since the last message from a host, or -1 if there is no session with it. */
int64_t channels_heard_ms(const struct channels *channels, uint32_t host);

/* Calls `each` with every known address of a host that is not revoked. An address of two hosts
 * comes twice. */
void channels_each_address(const struct channels *channels,
			   void (*each)(void *data, const char *address), void *data);

#endif
