/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_CHALLENGE_H
#define DFW_BPF_CHALLENGE_H

#include "bpf/track/table.h"
#include "bpf/verdict.h"

/*
 * A SYN flood must not evict half-open flows faster than a handshake takes. During a flood, an
 * allowed SYN does not pass until its sender has shown that it exists. The challenge is an ACK of
 * data that was never sent. A real sender answers with a RST that carries our number (RFC 9293
 * 3.10.7.3), and repeats its SYN. Linux repeats it at once (a reset in SYN-SENT before any
 * retransmission shortens the timer), other systems after their first timeout.
 *
 * The number is a keyed hash of the connection's ends and the time, so a challenge needs no state.
 * Only proven senders are remembered, for a while. A half-open server would send the same plain ACK
 * (RFC 9293 3.5.1, figure 9; RFC 5961 4), so NATs and firewalls accept it. Unlike a SYN proxy, this
 * needs no translation of sequence numbers.
 *
 * Invariants:
 *   - A forged source cannot become proven: it would have to guess 32 bits of a keyed hash.
 *   - At most `max-half-open` / CHALLENGE_SECONDS unproven SYNs a second begin half-open flows,
 *     with a burst of CHALLENGE_BURST. So a handshake has seconds to finish before it is evicted. A
 *     finished handshake returns its token, so a busy server challenges nobody.
 *   - The sender of a signed SYN (TCP-MD5, TCP-AO) ignores the unsigned challenge. Such SYNs have
 *     an extra budget of half that rate and burst. It is limited, since anyone can add the option.
 *   - A SYN that the rules deny is dropped, not challenged.
 */

#define CHALLENGE_SECONDS    4 /* a flood needs this long to replace all half-open flows */
#define CHALLENGE_BURST(max) ((max) / 2)
#define CHALLENGE_SLOT_SHIFT 33 /* a challenge is valid for 8.6 to 17.2 s */
#define PROVEN_SECONDS	     60

struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 1);
	__type(key, __u32);
	__type(value, struct dfw_secrets);
} secrets SEC(".maps");

/* A host-wide cache of the senders that have answered a challenge. Forged sources never get in, so
 * a spoofed flood evicts nobody. Real senders at other vports can evict an entry, so each vport
 * also keeps private copies of its latest entries in its own state. */
struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, DFW_MAX_PROVEN);
	__type(key, __u32);
	__type(value, struct dfw_proven);
} proven SEC(".maps");

static __always_inline __u64 rotate_left(__u64 word, int bits)
{
	return word << bits | word >> (64 - bits);
}

static __always_inline void sip_round(__u64 *v)
{
	v[0] += v[1];
	v[2] += v[3];
	v[1] = rotate_left(v[1], 13) ^ v[0];
	v[3] = rotate_left(v[3], 16) ^ v[2];
	v[0] = rotate_left(v[0], 32) + v[3];
	v[2] += v[1];
	v[3] = rotate_left(v[3], 21) ^ v[0];
	v[1] = rotate_left(v[1], 17) ^ v[2];
	v[2] = rotate_left(v[2], 32);
}

/* Returns the challenge's number: SipHash-2-4 (Aumasson and Bernstein 2012) of 43 bytes, which are
 * the flow's key and three bytes of the time slot. */
static __always_inline __u32 challenge_number(const struct dfw_secrets *secret,
					      const struct dfw_flow_key *key, __u64 slot)
{
	const __u64 *words = (const __u64 *)key;
	__u64 v[4] = {
		secret->syn[0] ^ 0x736f6d6570736575ULL,
		secret->syn[1] ^ 0x646f72616e646f6dULL,
		secret->syn[0] ^ 0x6c7967656e657261ULL,
		secret->syn[1] ^ 0x7465646279746573ULL,
	};

	static_assert(sizeof(*key) == 5 * sizeof(__u64), "the key is hashed by words");
	for (int i = 0; i < 6; i++) {
		__u64 word = i < 5 ? words[i] : (slot & 0xffffff) | (sizeof(*key) + 3ULL) << 56;

		v[3] ^= word;
		sip_round(v);
		sip_round(v);
		v[0] ^= word;
	}
	v[2] ^= 0xff;
	for (int i = 0; i < 4; i++)
		sip_round(v);
	return (__u32)(v[0] ^ v[1] ^ v[2] ^ v[3]);
}

static __always_inline struct dfw_secrets *challenge_secret(void)
{
	__u32 zero = 0;

	return bpf_map_lookup_elem(&secrets, &zero);
}

#define PROVEN_TIME(ns) ((__u32)((ns) >> 30))

/* Hashes the sender's address. The upper 32 bits select its entry in the caches of proven senders,
 * and the lower 32 bits are stored there as its fingerprint. */
static __always_inline __u64 sender_hash(const struct packet *p)
{
	struct dfw_flow_key name = {.remote = p->key.remote};

	return flow_hash(&name);
}

/* Returns the sender's entry in the host-wide cache `proven`. The index also depends on the vport,
 * so a sender must prove itself to each vport separately. */
static __always_inline struct dfw_proven *common_proof(const struct packet *p, __u64 hash)
{
	__u32 index = ((hash >> 32) + p->slot) % DFW_MAX_PROVEN;

	return bpf_map_lookup_elem(&proven, &index);
}

static __always_inline struct dfw_proven *own_proof(struct dfw_vport_state *state, __u64 hash)
{
	return &state->proven[(hash >> 32) % DFW_OWN_PROVEN];
}

static __always_inline bool proof_holds(const struct dfw_proven *proof, __u64 hash, __u64 now_ns)
{
	return proof->sender == (__u32)hash && (__s32)(proof->until - PROVEN_TIME(now_ns)) > 0;
}

static __always_inline bool challenge_proven(const struct packet *p, struct dfw_vport_state *state)
{
	const __u64 hash = sender_hash(p);
	const struct dfw_proven *common;

	if (proof_holds(own_proof(state, hash), hash, p->now_ns))
		return true;
	common = common_proof(p, hash);
	return common && proof_holds(common, hash, p->now_ns);
}

static __always_inline void remember_proof(const struct packet *p)
{
	const __u64 hash = sender_hash(p);
	struct dfw_proven *common = common_proof(p, hash), *own;
	struct dfw_vport_state *state = vport_state(p->slot);

	if (!common || !state)
		return;
	own = own_proof(state, hash);
	own->sender = (__u32)hash;
	own->until = PROVEN_TIME(p->now_ns + PROVEN_SECONDS * NS_PER_SECOND) + 1;
	*common = *own;
}

/* Must the sender of this allowed SYN be challenged? If so, sets p->decision.challenge. If not,
 * charges the SYN to the rate limit, unless `ahead`: this is an early check in XDP, and tc will
 * charge it. */
DFW_STEP bool challenge_due(struct packet *p, const struct dfw_vport_config *config, bool ahead)
{
	struct dfw_vport_state *state;
	__u64 due;
	struct dfw_secrets *secret;
	__u32 max;

	if (!p || !config || p->direction != DFW_IN || p->key.protocol != PROTOCOL_TCP ||
	    !(config->profile.flags & DFW_PROFILE_SYN_CHALLENGE))
		return false;
	state = vport_state(p->slot);
	max = config->profile.max_half_open;
	if (!state || max < 2 * CHALLENGE_SECONDS)
		return false;
	due = bucket_due(state->bucket_syn_ns, p->now_ns, max / CHALLENGE_SECONDS,
			 CHALLENGE_BURST(max));
	if (due) {
		if (!ahead)
			state->bucket_syn_ns = due;
		return false;
	}
	if (challenge_proven(p, state))
		return false;
	if (!ahead && p->headers.tcp_signed &&
	    bucket_take(&state->bucket_signed_ns, p->now_ns, max / CHALLENGE_SECONDS / 2,
			CHALLENGE_BURST(max) / 2))
		return false;
	secret = challenge_secret();
	if (!secret)
		return false;
	p->decision.challenge =
		challenge_number(secret, &p->key, p->now_ns >> CHALLENGE_SLOT_SHIFT);
	return true;
}

/* Refunds the SYN's rate limit token when an inbound handshake completes. */
static __always_inline void challenge_finished(const struct packet *p,
					       const struct dfw_vport_config *config)
{
	struct dfw_vport_state *state = vport_state(p->slot);
	__u32 max = config->profile.max_half_open;

	if (state && max >= 2 * CHALLENGE_SECONDS && state->bucket_syn_ns > p->now_ns)
		state->bucket_syn_ns -= NS_PER_SECOND / (max / CHALLENGE_SECONDS);
}

/* Is this RST, which belongs to no flow, the answer to a challenge? Then its sender is proven. */
DFW_STEP bool challenge_answered(struct packet *p, const struct dfw_vport_config *config)
{
	struct dfw_secrets *secret;
	__u64 slot;

	if (!p || !config || p->direction != DFW_IN || p->key.protocol != PROTOCOL_TCP ||
	    (p->headers.tcp_flags & (TCP_SYN | TCP_RST)) != TCP_RST ||
	    !(config->profile.flags & DFW_PROFILE_SYN_CHALLENGE))
		return false;
	secret = challenge_secret();
	if (!secret)
		return false;
	slot = p->now_ns >> CHALLENGE_SLOT_SHIFT;
	if (p->headers.tcp_seq != challenge_number(secret, &p->key, slot) &&
	    p->headers.tcp_seq != challenge_number(secret, &p->key, slot - 1))
		return false;
	remember_proof(p);
	return true;
}

#endif
