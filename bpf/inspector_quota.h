/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_INSPECTOR_QUOTA_H
#define DFW_BPF_INSPECTOR_QUOTA_H

#include "bpf/parse/checksum.h"
#include "bpf/track/track.h"

/*
 * Bounds the memory that an inspector spends on reassembling one vport's TCP connections. Suricata
 * has one pool for all, and does not say who uses it. So the datapath charges a vport for all that
 * the inspector may have kept, see DFW_INSPECTED_QUOTA.
 *
 *	quota_charge	for a segment that is about to go to the inspector
 *	quota_refund	for one that has come back
 *	quota_sweep	for the sessions that the inspector has forgotten
 *
 * Invariants:
 *   - A window's `charged` is the sum of its sessions' charges.
 *   - Only an intact segment that the inspector has passed lowers a charge or shortens its time.
 *   - A session does not end with dfw's flow, since the inspector's does not.
 */

#define SESSION_BYTES  8192 /* the smallest buffers of both directions, and their rounding */
#define SEGMENT_BYTES  64   /* the record of a segment, or of a gap */
#define DATAGRAM_BYTES 65535
#define MAX_SYN_BYTES  2048 /* the smallest buffer */
/* New connections stop here, so that the open ones can finish. */
#define QUOTA_FOR_NEW (DFW_INSPECTED_QUOTA / 4 * 3)
/* Suricata takes up to ten seconds to find a flow that has timed out. */
#define RELEASE_DELAY_S	 15
#define SWEEP_INTERVAL_S 10

static __always_inline bool session_is_closed(const struct dfw_session *session)
{
	return session->halves[DFW_IN].has_ended && session->halves[DFW_OUT].has_ended;
}

static __always_inline __s32 session_timeout_s(const struct dfw_session *session)
{
	return session_is_closed(session) ? DFW_INSPECTOR_CLOSED_S : DFW_INSPECTOR_IDLE_S;
}

static __always_inline __u32 segment_payload(const struct packet *p)
{
	return p->headers.l4_bytes - p->headers.tcp_header_bytes;
}

/* A first fragment stands for the later ones, which have no ports by which to find the session. */
static __always_inline __u32 segment_max_payload(const struct packet *p)
{
	return p->flags & PACKET_FRAGMENT_FIRST ? DATAGRAM_BYTES : segment_payload(p);
}

/* Returns the session with its lock taken, or NULL. */
static __always_inline struct dfw_session *session_hold(const struct dfw_session_key *key)
{
	struct dfw_session *session = bpf_map_lookup_elem(&inspected_sessions, key);

	if (!session || lock_take(&session->lock, key_fingerprint(&key->flow)) != LOCK_TAKEN)
		return NULL;
	return session;
}

static __always_inline void session_add(const struct dfw_session_key *key,
					struct dfw_window *window, __u32 now_s)
{
	/* It looks idle, so that its first segment starts it. */
	struct dfw_session session = {.sent_s = now_s, .passed_s = now_s - DFW_INSPECTOR_IDLE_S};

	session.lock = key_fingerprint(&key->flow);
	if (bpf_map_update_elem(&inspected_sessions, key, &session, BPF_NOEXIST) == 0)
		__sync_fetch_and_add(&window->charged, SESSION_BYTES);
}

/* Whether this segment may make the inspector reassemble the connection anew. */
static __always_inline bool session_may_be_forgotten(const struct packet *p,
						     const struct dfw_session *session, __u32 now_s,
						     __u32 outages)
{
	if (session_is_closed(session) && !segment_max_payload(p))
		return false;
	return session->outages != outages ||
	       (__s32)(now_s - session->passed_s) >= session_timeout_s(session);
}

/* The charge stays, in case the inspector has forgotten nothing. */
static __always_inline void half_start(struct dfw_session_half *half, __u32 seq)
{
	*half = (struct dfw_session_half){.start = seq, .end = seq, .charged = half->charged};
}

/* Reassembly begins at the latest behind all that the tracker has seen before this segment. */
static __always_inline void session_start(const struct packet *p, const struct dfw_flow *flow,
					  struct dfw_session *session)
{
	const __u32 from = p->direction == flow->initiator ? DFW_ORIG : DFW_REPLY;
	__u32 length = segment_payload(p);

	if (p->headers.tcp_flags & TCP_FIN)
		length++;
	half_start(&session->halves[p->direction & 1], flow->legs[from & 1].end - length);
	half_start(&session->halves[~p->direction & 1], flow->legs[!from].end);
}

/* Returns by how much a segment with payload may enlarge what the inspector keeps. */
static __always_inline __u32 segment_cost(const struct packet *p,
					  const struct dfw_session_half *half)
{
	const __u32 bytes = segment_max_payload(p) + p->headers.segments * SEGMENT_BYTES;
	__u32 gap = 0;

	if (half->is_past_depth)
		return 0;
	if (p->headers.tcp_seq == half->end)
		return bytes;
	/* The buffer includes what is still missing. Before the start, that is unknown. */
	if (half->charged < DFW_INSPECTOR_DEPTH) {
		const __u32 rest = DFW_INSPECTOR_DEPTH - half->charged;

		if (seq_before(p->headers.tcp_seq, half->start))
			gap = rest;
		else if (seq_after(p->headers.tcp_seq, half->end))
			gap = p->headers.tcp_seq - half->end;
		if (gap > rest)
			gap = rest;
	}
	return bytes + gap + SEGMENT_BYTES;
}

/* Returns false if the segment exceeds the quota. */
static __always_inline bool half_charge(const struct packet *p, struct dfw_session_half *half,
					struct dfw_window *window)
{
	const __u32 end = p->headers.tcp_seq + segment_payload(p);
	const __u32 bytes = segment_cost(p, half);

	if (bytes && window->charged + bytes > DFW_INSPECTED_QUOTA)
		return false;
	if (seq_after(end, half->end))
		half->end = end;
	half->charged += bytes;
	__sync_fetch_and_add(&window->charged, bytes);
	return true;
}

/* Charges the TCP segment of p->scratch.steering to `window`, which is the vport's at the device
 * `ifindex`. `outages` are that device's. Returns whether the segment may go to the inspector. */
static __always_inline bool quota_charge(const struct packet *p, const struct dfw_flow *flow,
					 struct dfw_window *window, __u32 ifindex, __u32 outages)
{
	const struct dfw_session_key key = {p->key, ifindex, p->scratch.steering.tag,
					    p->scratch.steering.flow_tag};
	const __u32 now_s = p->now_ns / NS_PER_SECOND;
	struct dfw_session *session;
	bool fits;

	if (!bpf_map_lookup_elem(&inspected_sessions, &key)) {
		if (p->headers.tcp_flags & TCP_RST)
			return true;
		if (window->charged >= QUOTA_FOR_NEW)
			return false;
		/* A flood of SYNs from outside must not use the quota up, so only their rate and
		 * size bound them. A client repeats a lost SYN without data (RFC 7413 4.2.2). */
		if (p->headers.tcp_flags & TCP_SYN)
			return segment_max_payload(p) <= MAX_SYN_BYTES;
		session_add(&key, window, now_s);
	}
	session = session_hold(&key);
	/* Vports that have filled the map together must not stop the others. */
	if (!session)
		return true;
	if (session_may_be_forgotten(p, session, now_s, outages)) {
		session_start(p, flow, session);
		session->passed_s = now_s;
		session->outages = outages;
	}
	fits = !segment_max_payload(p) ||
	       half_charge(p, &session->halves[p->direction & 1], window);
	if (fits)
		session->sent_s = now_s;
	lock_free(&session->lock);
	return fits;
}

static __always_inline void session_uncharge(const struct dfw_session_key *key, __s64 bytes)
{
	const struct dfw_window_key of_vport = {key->ifindex, key->tag};
	struct dfw_window *window = bpf_map_lookup_elem(&inspection_windows, &of_vport);

	/* A window that was evicted has begun at zero again. */
	if (window && window->charged >= bytes)
		__sync_fetch_and_add(&window->charged, -bytes);
}

/* Takes note of a segment that the inspector has accepted. */
static __always_inline void session_advance(const struct packet *p,
					    const struct dfw_session_key *key,
					    struct dfw_session *session)
{
	struct dfw_session_half *half = &session->halves[p->direction & 1];
	const __u32 seq = p->headers.tcp_seq, payload = segment_payload(p);
	const bool is_last = !seq_before(seq + payload, half->end);

	session->passed_s = context_now_ns() / NS_PER_SECOND;
	if (p->headers.tcp_flags & TCP_RST) {
		if (is_last && !payload) {
			session->halves[DFW_IN].has_ended = true;
			session->halves[DFW_OUT].has_ended = true;
		}
		return;
	}
	if (p->headers.tcp_flags & TCP_FIN && is_last)
		half->has_ended = true;
	if (payload && !half->is_past_depth && seq_after(seq, half->start + DFW_INSPECTOR_DEPTH)) {
		session_uncharge(key, half->charged);
		half->charged = 0;
		half->is_past_depth = true;
	}
}

/* Takes note of a TCP segment that has come back. The numbers are those of its session's key. */
DFW_STEP int quota_refund(context_t *ctx, struct packet *p, __u32 ifindex, __u32 tag,
			  __u32 flow_tag)
{
	struct dfw_session_key key = {.ifindex = ifindex, .tag = tag, .flow_tag = flow_tag};
	struct dfw_session *session;

	if (!p || p->headers.tcp_flags & TCP_SYN || !checksum_ok(ctx, p))
		return 0;
	key.flow = p->key;
	session = session_hold(&key);
	if (!session)
		return 0;
	if (!session_is_closed(session))
		session_advance(p, &key, session);
	lock_free(&session->lock);
	return 0;
}

static __always_inline bool session_has_expired(const struct dfw_session *session, __u32 now_s)
{
	return (__s32)(now_s - session->sent_s) > session_timeout_s(session) + RELEASE_DELAY_S;
}

static __always_inline void session_expire(const struct dfw_session_key *key,
					   struct dfw_session *session, __u32 now_s)
{
	if (!lock_try(&session->lock, key_fingerprint(&key->flow)))
		return;
	if (!session_has_expired(session, now_s)) {
		lock_free(&session->lock);
		return;
	}
	session_uncharge(key, (__s64)SESSION_BYTES + session->halves[DFW_IN].charged +
				      session->halves[DFW_OUT].charged);
	lock_store(&session->lock, 0);
	bpf_map_delete_elem(&inspected_sessions, key);
}

static long sweep_each_session(void *map __attribute__((unused)), const void *found, void *session,
			       void *data)
{
	const struct dfw_session_key key = *(const struct dfw_session_key *)found;
	const __u32 now_s = *(const __u32 *)data;

	if (!session_has_expired(session, now_s))
		return 0;
	preemption_disable();
	session_expire(&key, session, now_s);
	preemption_enable();
	return 0;
}

/* Removes the expired sessions of all vports, if that is due since `*swept_s`. */
static __always_inline void quota_sweep(__u32 *swept_s)
{
	__u32 now_s = context_now_ns() / NS_PER_SECOND;

	if ((__s32)(now_s - *swept_s) < SWEEP_INTERVAL_S)
		return;
	*swept_s = now_s;
	bpf_for_each_map_elem(&inspected_sessions, sweep_each_session, &now_s, 0);
}

#endif
