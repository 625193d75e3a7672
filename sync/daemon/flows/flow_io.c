// SPDX-License-Identifier: GPL-2.0
/* Converts flows between kernel entries and replication records, and transfers them in batches. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include <bpf/bpf.h>

#include <dfw/merge.h>

#include "common/base/arena.h"
#include "sync/daemon/flows/flow_io.h"
#include "common/base/util.h"

#define NS_PER_MS 1000000ULL
#define NS_PER_S  1000000000ULL
#define DAY_S	  86400
#define MS_PER_CS 10

#define PROTOCOL_TCP	  6
#define PROTOCOL_SCTP	  132
#define PROTOCOL_RESERVED 255

/* Another host may claim any age. A century still fits into nanoseconds. */
#define MAX_AGE_MS (100 * 365 * 86400000ULL)

#define MAX_SCALE    14
#define START_PROBED 0x80 /* in a record's `start`: DFW_FLOW_PROBED */
#define LEG_FLAGS    0x7f

/* ---- Records --------------------------------------------------------------------------------- */

/* Returns the time since the flow's last packet. The datapath's clock is coarse and may be slightly
 * ahead. */
static uint64_t idle_ms(const struct dfw_flow *flow, uint64_t now_ns)
{
	int64_t ns = (int64_t)(now_ns - flow->last_seen_ns);

	return ns > 0 ? (uint64_t)ns / NS_PER_MS : 0;
}

/* Whether this is an FTP, SIP or DNS connection whose payload a helper parses. The receiving host
 * decides that again by its own rules, and resumes the parsing. */
static bool is_control(const struct dfw_flow_key *key, const struct dfw_flow *flow)
{
	uint16_t port = flow->initiator == DFW_OUT ? key->remote_port : key->local_port;

	switch (flow->flags >> DFW_FLOW_HELPER_SHIFT) {
	case DFW_HELPER_FTP:
	case DFW_HELPER_SIP:
	case DFW_HELPER_DNS:
		return port == dfw_asked_port(flow);
	}
	return false;
}

/* An address learned from DNS (bpf/names/dns.h) has last_seen_ns in the future, by its time to
 * live. A record cannot hold such a time, so it carries the seconds in the unused packet
 * counter. */
static bool is_known_address(const struct dfw_flow_key *key)
{
	return key->protocol == PROTOCOL_RESERVED && key->vlan & DFW_KEY_EXPECTED;
}

static uint64_t seconds_to_live(const struct dfw_flow *flow, uint64_t now_ns)
{
	int64_t ns = (int64_t)(flow->last_seen_ns - now_ns);

	return ns > 0 ? (uint64_t)ns / NS_PER_S : 0;
}

void flow_to_record(const struct dfw_flow_key *key, const struct dfw_flow *flow, bool half_open,
		    uint64_t now_ns, struct flow_record *record)
{
	bool control = is_control(key, flow);

	record->key = *key;
	record->idle_ms = idle_ms(flow, now_ns);
	record->age_ms = (uint64_t)dfw_flow_age_cs(flow, now_ns) * MS_PER_CS;
	record->rule = flow->rule;
	record->generation = flow->generation;
	record->state = flow->state;
	record->initiator = flow->initiator;
	record->scale[DFW_ORIG] = flow->orig_scale;
	record->scale[DFW_REPLY] = flow->reply_scale;
	for (int leg = 0; leg < DFW_LEGS; leg++)
		record->leg_flags[leg] = flow->leg_flags[leg] & LEG_FLAGS;
	record->flags = (uint8_t)((half_open ? FLOW_HALF_OPEN : 0) |
				  (control ? 0 : flow->flags & FLOW_HELPER));
	record->start = flow->start;
	if (flow->flags & DFW_FLOW_PROBED)
		record->start |= START_PROBED;
	record->incarnation = flow->incarnation;
	memcpy(record->legs, flow->legs, sizeof(record->legs));
	if (control)
		record->legs[DFW_ORIG].saved = 0;
	if (is_known_address(key))
		record->legs[DFW_ORIG].packets = seconds_to_live(flow, now_ns);
}

static bool state_fits(uint8_t state, uint8_t protocol)
{
	switch (state) {
	case DFW_FLOW_TCP_SYN_SENT ... DFW_FLOW_TCP_CLOSED:
		return protocol == PROTOCOL_TCP;
	case DFW_FLOW_UDP_NEW ... DFW_FLOW_UDP_STREAM:
		return protocol == 17;
	case DFW_FLOW_ICMP_NEW ... DFW_FLOW_ICMP_REPLIED:
		return protocol == 1 || protocol == 58;
	case DFW_FLOW_SCTP_INIT ... DFW_FLOW_SCTP_CLOSED:
		return protocol == PROTOCOL_SCTP;
	case DFW_FLOW_OTHER_NEW ... DFW_FLOW_OTHER_REPLIED:
		return protocol != PROTOCOL_TCP;
	}
	return false;
}

/* Returns the right edge of the sender's window, without the slack from an earlier mark_resync().
 * Slack must not accumulate: after 128 times it would wrap, and put the edge behind the sender. */
static uint32_t offered_end(const struct dfw_leg *sender, const struct dfw_leg *receiver)
{
	uint32_t max = merge_sequence(sender->end, receiver->ack + receiver->max_window);

	return (int32_t)(sender->max_end - max) > 0 ? max : sender->max_end;
}

#define RESYNC_IDLE_NS (100 * NS_PER_MS) /* well above the error of the datapath's clock */

/* Widens the tracked TCP windows by DFW_RESYNC_WINDOW, since the endpoints may have sent more after
 * the flow was copied. The flow was last seen before its new creation time, which tells the
 * datapath that it has not begun to resynchronise. */
static void mark_resync(struct dfw_flow *flow, uint64_t now_ns)
{
	for (int leg = 0; leg < DFW_LEGS; leg++) {
		if (!(flow->leg_flags[leg] & DFW_LEG_SYN))
			continue;
		flow->leg_flags[leg] |= DFW_LEG_RESYNC;
		flow->legs[leg].max_end =
			offered_end(&flow->legs[leg], &flow->legs[!leg]) + DFW_RESYNC_WINDOW;
	}
	flow->created_cs = dfw_centiseconds(now_ns);
	if (now_ns - flow->last_seen_ns < RESYNC_IDLE_NS)
		flow->last_seen_ns = now_ns - RESYNC_IDLE_NS;
}

static void take_start(struct dfw_flow *flow, uint8_t recorded)
{
	const uint8_t start = recorded & ~START_PROBED;

	if (start > DFW_START_GUESSED)
		return;
	flow->start = start;
	if (recorded & START_PROBED)
		flow->flags |= DFW_FLOW_PROBED;
}

int flow_from_record(const struct flow_record *record, uint64_t now_ns, struct dfw_flow *flow)
{
	if (!state_fits(record->state, record->key.protocol) || record->initiator > DFW_OUT ||
	    record->scale[DFW_ORIG] > MAX_SCALE || record->scale[DFW_REPLY] > MAX_SCALE ||
	    (record->leg_flags[DFW_ORIG] | record->leg_flags[DFW_REPLY]) & ~LEG_FLAGS ||
	    record->incarnation > FLOW_INCARNATION_MAX || record->key.zero)
		return -EBADMSG;
	*flow = (struct dfw_flow){
		.last_seen_ns = now_ns - record->idle_ms * NS_PER_MS,
		.rule = record->rule,
		.incarnation = (uint32_t)record->incarnation,
		.state = record->state,
		.initiator = record->initiator,
		.flags = record->flags & FLOW_HELPER,
		.orig_scale = record->scale[DFW_ORIG],
		.reply_scale = record->scale[DFW_REPLY],
		.created_cs = dfw_centiseconds(now_ns) -
			      (int64_t)(MIN(record->age_ms, MAX_AGE_MS) / MS_PER_CS),
	};
	memcpy(flow->leg_flags, record->leg_flags, sizeof(flow->leg_flags));
	memcpy(flow->legs, record->legs, sizeof(flow->legs));
	if (is_known_address(&record->key)) {
		if (record->legs[DFW_ORIG].packets > DAY_S)
			return -EBADMSG;
		flow->last_seen_ns += record->legs[DFW_ORIG].packets * NS_PER_S;
		flow->legs[DFW_ORIG].packets = 0;
	}
	if (record->key.protocol == PROTOCOL_TCP)
		take_start(flow, record->start);
	if (record->flags & FLOW_RESYNC && record->key.protocol == PROTOCOL_TCP)
		mark_resync(flow, now_ns);
	return 0;
}

/* ---- The program `exchange` ------------------------------------------------------------------ */

#define TRIES 5
/* retry delay, doubled each time, for the kernel to refill its memory pools */
#define TRY_AGAIN_US 200

#define BACKLOG_POLLS	400
#define BACKLOG_POLL_US 500

int flow_exchange_open(struct flow_exchange *exchange, int program, int array)
{
	void *cells = mmap(NULL, DFW_EXCHANGE_MAX * sizeof(*exchange->cells),
			   PROT_READ | PROT_WRITE, MAP_SHARED, array, 0);

	*exchange = (struct flow_exchange){.program = program};
	if (cells == MAP_FAILED)
		return -errno;
	exchange->cells = cells;
	return 0;
}

void flow_exchange_close(struct flow_exchange *exchange)
{
	if (exchange->cells)
		munmap(exchange->cells, DFW_EXCHANGE_MAX * sizeof(*exchange->cells));
	cleanup_close(&exchange->program);
	*exchange = (struct flow_exchange){.program = -1};
}

static int run_exchange(struct flow_exchange *exchange)
{
	const struct dfw_exchange_request request = {.slot = exchange->slot,
						     .nr = (uint32_t)exchange->nr};
	uint8_t packet[64] = {}; /* dummy input: the kernel requires at least an Ethernet header */
	LIBBPF_OPTS(bpf_test_run_opts, options, .data_in = packet, .data_size_in = sizeof(packet),
		    .repeat = 1);
	int r, try = 0;

	memcpy(packet, &request, sizeof(request));
	do
		r = bpf_prog_test_run_opts(exchange->program, &options);
	while ((r == -EINTR || r == -EAGAIN) && ++try < TRIES);
	exchange->has_backlog = r == 0 && options.retval & DFW_EXCHANGE_BACKLOG;
	return r;
}

/* A run without requests only tells whether the backlog is still there. */
static void await_reader(struct flow_exchange *exchange)
{
	for (int i = 0; exchange->has_backlog && i < BACKLOG_POLLS; i++) {
		usleep(BACKLOG_POLL_US);
		run_exchange(exchange);
	}
}

static void note_foreign(struct flow_exchange *exchange, const struct dfw_exchange *cell)
{
	if (cell->op == DFW_EXCHANGE_REMOVE)
		return;
	if (exchange->nr_foreign < ARRAY_SIZE(exchange->foreign))
		exchange->foreign[exchange->nr_foreign++] = cell->key.local;
	else
		exchange->refused++;
}

/* Keeps the requests that are worth a retry, and counts the other failures. */
static void keep_unfinished(struct flow_exchange *exchange)
{
	size_t kept = 0;

	for (size_t i = 0; i < exchange->nr; i++) {
		switch (exchange->cells[i].result) {
		case DFW_EXCHANGE_BUSY:
		case DFW_EXCHANGE_NO_MEMORY:
			exchange->cells[kept++] = exchange->cells[i];
			break;
		case DFW_EXCHANGE_FULL:
			exchange->full++;
			break;
		case DFW_EXCHANGE_FOREIGN:
			note_foreign(exchange, &exchange->cells[i]);
			break;
		case DFW_EXCHANGE_REFUSED:
			exchange->refused++;
			break;
		}
	}
	exchange->nr = kept;
}

int flow_exchange_flush(struct flow_exchange *exchange)
{
	/* A dfwd that has let the last wait run out must not hold up each batch. */
	const bool has_waited_in_vain = exchange->has_backlog;
	int r = 0;

	for (int try = 0; exchange->nr && try < TRIES && r == 0; try++) {
		if (try)
			usleep(TRY_AGAIN_US << try);
		r = run_exchange(exchange);
		if (r == 0)
			keep_unfinished(exchange);
	}
	exchange->failed += exchange->nr;
	exchange->left = exchange->nr;
	if (exchange->nr && r == 0)
		r = -ENOMEM;
	exchange->nr = 0;
	if (!has_waited_in_vain)
		await_reader(exchange);
	return r;
}

static int exchange_append(struct flow_exchange *exchange, uint32_t slot,
			   const struct flow_record *record, uint64_t now_ns,
			   enum dfw_exchange_op op)
{
	struct dfw_exchange *cell;
	int r = 0;

	if (exchange->nr == DFW_EXCHANGE_MAX || (exchange->nr && exchange->slot != slot))
		r = flow_exchange_flush(exchange);
	cell = &exchange->cells[exchange->nr];
	if (record->flags & FLOW_GONE) {
		cell->op = DFW_EXCHANGE_REMOVE;
		cell->flow.incarnation = (uint32_t)record->incarnation;
		cell->flow.state = record->state;
	} else {
		int bad = flow_from_record(record, now_ns, &cell->flow);

		if (bad < 0)
			return bad;
		cell->op = (uint8_t)op;
	}
	cell->key = record->key;
	cell->half_open = (record->flags & FLOW_HALF_OPEN) != 0;
	cell->killed = (record->flags & FLOW_KILLED) != 0;
	cell->result = DFW_EXCHANGE_NONE;
	exchange->slot = slot;
	exchange->nr++;
	return r;
}

int flow_exchange_put(struct flow_exchange *exchange, uint32_t slot,
		      const struct flow_record *record, uint64_t now_ns)
{
	return exchange_append(exchange, slot, record, now_ns, DFW_EXCHANGE_PUT);
}

int flow_exchange_join(struct flow_exchange *exchange, uint32_t slot,
		       const struct flow_record *record, uint64_t now_ns)
{
	return exchange_append(exchange, slot, record, now_ns, DFW_EXCHANGE_JOIN);
}

int flow_exchange_collect(struct flow_exchange *exchange, uint32_t slot,
			  const struct wanted_flow *wanted, size_t nr)
{
	int r = exchange->nr ? flow_exchange_flush(exchange) : 0;

	if (r < 0)
		return r;
	exchange->slot = slot;
	exchange->nr = nr;
	for (size_t i = 0; i < nr; i++) {
		exchange->cells[i].key = wanted[i].key;
		exchange->cells[i].known_only = wanted[i].known_only;
		exchange->cells[i].op = DFW_EXCHANGE_COLLECT;
		exchange->cells[i].half_open = 0;
		exchange->cells[i].result = DFW_EXCHANGE_BUSY;
	}
	r = run_exchange(exchange);
	exchange->nr = 0;
	return r;
}

/* ---- Tombstones ------------------------------------------------------------------------------ */

#define TOMBSTONES_PART 1024 /* entries per batch lookup; must exceed the size of a hash bucket */

struct tombstone_part {
	struct dfw_tombstone_key keys[TOMBSTONES_PART];
	struct dfw_tombstone tombstones[TOMBSTONES_PART];
	uint8_t index[sizeof(struct dfw_tombstone_key)]; /* the kernel's batch cursor */
};

int tombstones_read(int map, uint64_t now_ns,
		    void (*each)(void *data, const struct dfw_tombstone_key *key,
				 uint32_t incarnation),
		    void *data)
{
	_cleanup_free_ struct tombstone_part *part = must_have(malloc(sizeof(*part)));
	bool begun = false;
	int r = 0;

	while (r == 0 || r == -EINTR) {
		uint32_t nr = TOMBSTONES_PART;

		r = bpf_map_lookup_batch(map, begun ? part->index : NULL, part->index, part->keys,
					 part->tombstones, &nr, NULL);
		if (r < 0 && r != -ENOENT)
			continue;
		begun = true;
		for (uint32_t i = 0; i < nr; i++)
			if (now_ns <
			    part->tombstones[i].set_ns + DFW_TOMBSTONE_SECONDS * 1000000000ULL)
				each(data, &part->keys[i], part->tombstones[i].incarnation);
	}
	if (r == -ENOENT)
		return 0;
	return r;
}

/* ---- The ring of changes --------------------------------------------------------------------- */

int change_ring_open(struct change_ring *ring, int fd, int losses)
{
	size_t page = (size_t)sysconf(_SC_PAGESIZE);
	void *at;

	*ring = (struct change_ring){.fd = fd, .bytes = DFW_CHANGES_BYTES};
	at = mmap(NULL, page, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	if (at == MAP_FAILED)
		return -errno;
	ring->consumer = at;
	/* The data is mapped twice, so that a record that wraps is contiguous. */
	at = mmap(NULL, page + 2 * ring->bytes, PROT_READ, MAP_SHARED, fd, (off_t)page);
	if (at == MAP_FAILED)
		return -errno;
	ring->producer = at;
	ring->data = (const uint8_t *)at + page;
	at = mmap(NULL, page, PROT_READ, MAP_SHARED, losses, 0);
	if (at == MAP_FAILED)
		return -errno;
	ring->losses = at;
	return 0;
}

void change_ring_close(struct change_ring *ring)
{
	size_t page = (size_t)sysconf(_SC_PAGESIZE);

	if (ring->consumer)
		munmap(ring->consumer, page);
	if (ring->producer)
		munmap((void *)ring->producer, page + 2 * ring->bytes);
	if (ring->losses)
		munmap((void *)ring->losses, page);
	cleanup_close(&ring->fd);
	*ring = (struct change_ring){.fd = -1};
}

size_t change_ring_read(struct change_ring *ring, size_t max,
			void (*each)(void *data, const struct dfw_change *change), void *data)
{
	unsigned long at = *ring->consumer, end;
	size_t nr = 0;

	end = __atomic_load_n(ring->producer, __ATOMIC_ACQUIRE);
	while (at < end && nr < max) {
		const uint32_t *header =
			(const uint32_t *)(const void *)(ring->data + (at & (ring->bytes - 1)));
		uint32_t length = __atomic_load_n(header, __ATOMIC_ACQUIRE);

		if (length & BPF_RINGBUF_BUSY_BIT)
			break;
		if (!(length & BPF_RINGBUF_DISCARD_BIT) && length == sizeof(struct dfw_change)) {
			each(data, (const void *)((const uint8_t *)header + BPF_RINGBUF_HDR_SZ));
			nr++;
		}
		length &= ~(uint32_t)(BPF_RINGBUF_BUSY_BIT | BPF_RINGBUF_DISCARD_BIT);
		at += (length + BPF_RINGBUF_HDR_SZ + 7) & ~7UL;
		__atomic_store_n(ring->consumer, at, __ATOMIC_RELEASE);
	}
	return nr;
}

uint64_t change_ring_losses(const struct change_ring *ring)
{
	return __atomic_load_n(ring->losses, __ATOMIC_RELAXED);
}
