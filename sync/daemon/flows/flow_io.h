/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FLOW_IO_H
#define DFW_FLOW_IO_H

#include <stddef.h>
#include <stdint.h>

#include <dfw/change.h>
#include <dfw/exchange.h>
#include <dfw/tombstone.h>

#include "libdfw/pins/flow_table.h"
#include "sync/messages.h"

/* Transfers flows between the kernel's tables and the records that hosts replicate. Requests are
 * batched in a memory-mapped array of cells, which the BPF program `exchange` executes. All
 * descriptors come from dfwd, so no capability is needed. */

/* Converts a flow to a record; times become ages. The caller sets epoch and version. */
void flow_to_record(const struct dfw_flow_key *key, const struct dfw_flow *flow, bool half_open,
		    uint64_t now_ns, struct flow_record *record);
/* Converts a record to a flow. Returns -EBADMSG if no datapath could have written the record. With
 * FLOW_RESYNC the TCP windows may be out of date. The flow's age then restarts, so that it may
 * relearn them, within bounds, for the profile's `resync` time. */
int flow_from_record(const struct flow_record *record, uint64_t now_ns, struct dfw_flow *flow);

/* ---- The program `exchange` ------------------------------------------------------------------ */

struct flow_exchange {
	int program; /* descriptor of the BPF program; closed with the exchange */
	struct dfw_exchange *cells;
	size_t nr;   /* number of requests in `cells` that wait for flow_exchange_flush */
	size_t left; /* after a flush: the first `left` slots have failed every retry */
	uint32_t slot;
	bool has_backlog; /* the last run has reported DFW_EXCHANGE_BACKLOG */
	/* Failed requests since the caller last cleared these counters. */
	uint64_t refused;
	uint64_t full;
	uint64_t failed; /* no memory, or the program could not be run */
	/* The local addresses of flows that were refused because the vport does not own them. */
	struct dfw_addr foreign[DFW_EXCHANGE_MAX];
	size_t nr_foreign;
};

/* Takes the descriptor of the program, and maps the array. */
int flow_exchange_open(struct flow_exchange *exchange, int program, int array);
void flow_exchange_close(struct flow_exchange *exchange);

/* Queues the insert of a flow into the vport at `slot`, or its removal (FLOW_GONE). Call
 * flow_exchange_flush before relying on the result. Returns -EBADMSG like flow_from_record. */
int flow_exchange_put(struct flow_exchange *exchange, uint32_t slot,
		      const struct flow_record *record, uint64_t now_ns);
/* Like flow_exchange_put, but merges the record into an existing flow, and never creates one. It is
 * for an active vport that shares its flows with others, as in a VRRP pair. */
int flow_exchange_join(struct flow_exchange *exchange, uint32_t slot,
		       const struct flow_record *record, uint64_t now_ns);
/* Runs the queued requests. If their events have crowded the datapath's ring, it then waits up to
 * 0.2 s for dfwd to read them. Returns 0, or a negative errno if some requests have failed. */
int flow_exchange_flush(struct flow_exchange *exchange);

struct wanted_flow {
	struct dfw_flow_key key;
	bool known_only; /* a connection that was never collected counts as gone */
};

/* Reads the flows of at most DFW_EXCHANGE_MAX keys into `cells`. Each `result` is DONE (`flow` is
 * valid), NONE (the flow is gone) or BUSY (it is still flagged as changed; try again). */
int flow_exchange_collect(struct flow_exchange *exchange, uint32_t slot,
			  const struct wanted_flow *wanted, size_t nr);

/* ---- Tombstones ------------------------------------------------------------------------------ */

/* Calls `each` for every unexpired entry of the map `tombstones`. Returns 0 or a negative errno. */
int tombstones_read(int map, uint64_t now_ns,
		    void (*each)(void *data, const struct dfw_tombstone_key *key,
				 uint32_t incarnation),
		    void *data);

/* ---- The ring of changes --------------------------------------------------------------------- */

/* A ring reader that can stop early. libbpf's reader runs until the ring is empty. */
struct change_ring {
	int fd; /* readable when the ring has records; closed with the ring */
	size_t bytes;
	unsigned long *consumer;
	const unsigned long *producer;
	const uint8_t *data;
	const uint64_t *losses; /* mapped; counts changes lost to a full ring */
};

int change_ring_open(struct change_ring *ring, int fd, int losses);
void change_ring_close(struct change_ring *ring);
/* Calls `each` for at most `max` waiting records. Returns how many it read. */
size_t change_ring_read(struct change_ring *ring, size_t max,
			void (*each)(void *data, const struct dfw_change *change), void *data);
uint64_t change_ring_losses(const struct change_ring *ring);

#endif
