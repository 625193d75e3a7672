/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_LOGGED_FLOWS_H
#define DFW_LOADER_LOGGED_FLOWS_H

/*
 * Remembers for one vport how many bytes of each flow are in some host's flow log, so that a scan
 * adds only the rest. As in reported_flows.h, that amount grows by this host's scans, and by the
 * counts that another host's copy of the flow brings. This table is much smaller, since every host
 * keeps one, and it is saved with each write of the database instead of each event.
 */

#include <stddef.h>
#include <stdint.h>

#include <dfw/event.h>

#define LOGGED_FLOWS_MAX 196608

enum logged_state {
	LOGGED_UNREAD, /* only a merge is known: the flow itself may be new */
	LOGGED_READ,   /* this host or another one has logged its start */
	/* likewise, but it is a copy of an open connection, whose creation time may still change */
	LOGGED_COPIED,
};

struct logged_flow {
	uint64_t id; /* a hash of the flow's key, never 0 */
	uint64_t bytes;
	uint32_t
		created_cs; /* the lower bits; a flow that began later has taken this one's place */
	uint8_t state;	    /* enum logged_state */
	uint8_t is_seen;    /* it stays at the end of this scan */
	uint8_t is_copy;    /* another host has sent the flow since the last scan */
	uint8_t zero;
};

/* A hash table with linear probing. A zeroed struct is empty. */
struct logged_flows {
	struct logged_flow *places; /* a free one has the id 0 */
	uint32_t capacity;	    /* a power of two */
	uint32_t nr;
};

/* `salt` must be random, so that an attacker cannot cause collisions. */
uint64_t logged_flow_id(uint64_t salt, const struct dfw_flow_key *key);
/* Returns NULL if the table lacks the id. The result is valid until the table's next change. */
struct logged_flow *logged_flows_find(const struct logged_flows *flows, uint64_t id);
/* Stores a flow in place of any with its id. False: there is no room or memory. */
bool logged_flows_put(struct logged_flows *flows, const struct logged_flow *flow);
/* Accounts for a DFW_EVENT_FLOW_COPIED or a DFW_EVENT_FLOW_MERGED of the flow with this id. */
void logged_flows_take_copy(struct logged_flows *flows, uint64_t id, const struct dfw_event *event);
/* Forgets the flows that are not marked as seen, and removes that mark from the others. */
void logged_flows_end_scan(struct logged_flows *flows);
/* Fills an empty table. Returns false if there is no memory. */
bool logged_flows_copy(struct logged_flows *copy, const struct logged_flows *flows);
void logged_flows_clear(struct logged_flows *flows);

#endif
