/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_DATAPATH_H
#define SYNC_DAEMON_DATAPATH_H

#include <jansson.h>
#include <sys/queue.h>

#include <dfw/maps.h>

#include "sync/daemon/flows/flow_io.h"
#include "sync/env.h"

struct link_packet;
struct local_vport;
struct syncd;

/*
 * The core's interface to the datapath of this host's vports. Privileged operations are requests to
 * dfwd over the link. Flows are read and written directly, through the descriptors that dfwd hands
 * over at hello. The invariants:
 *
 *   - If the core does not call a vport active, the kernel holds it or dfwd was asked to.
 *   - No change goes unseen: a vport is first watched, then activated, then scanned.
 *   - The core gets each TCP connection that stays open for MIN_AGE_MS, and each UDP flow that is
 *     more than an answered query.
 *   - The core's record of a UDP flow lags behind its last packet by at most FLOW_DEFER_MS.
 *   - In a move or a share group the core gets all flows and changes at once, and a scan finds
 *     those that were left out before.
 *
 * A watched vport reports its flow changes through a ring buffer, and a scan reads its whole flow
 * table.
 */

#define MIN_AGE_MS 2000 /* replica hosts get only flows of at least this age */
#define RING_MS	   10	/* changes wait this long to be batched */
/* The batching delay while the ring reports only connections that open and close. At this delay it
 * has room for 450,000 connections a second. */
#define RING_LAZY_MS 50
#define OPENED_HINTS (1 << 16)

enum watch_state {
	WATCH_OFF = 0,
	WATCH_ASKED = 1,
	WATCH_ON = 2,
};

enum pause_state {
	PAUSE_NONE = 0,
	PAUSE_WANTED = 1, /* the hold request must still be sent to dfwd */
	PAUSE_ASKED = 2,
	PAUSE_HELD = 3,	 /* the vport drops new packets, but some may still be in flight */
	PAUSE_QUIET = 4, /* no packet is in flight, so the flows are final */
};

enum prepare_state {
	PREPARE_NONE = 0,
	PREPARE_WANTED = 1, /* it goes into the next request */
	PREPARE_ASKED = 2,
	PREPARE_DONE = 3, /* dfwd has answered, and its status is in `prepared` */
};

#define PREPARE_AT_ONCE 64 /* vports in one request, during which dfwd does nothing else */

/* A FIFO of the keys of flows whose changes must be read from the kernel. */
struct key_queue {
	struct queued_key *keys;
	size_t begin, end, capacity;
	/* keys dequeued so far, which is also the serial number of the first queued key */
	uint32_t dropped;
};

/* Requests that are repeated until dfwd grants them. */
enum retried_request { RETRY_MAPS, RETRY_WATCH, RETRY_HOLD, RETRY_ACTIVATE, RETRIES };

struct retry {
	int status;	 /* the status of the last refusal; 0: none */
	int64_t wait_ms; /* doubles with each refusal */
	int64_t due_ms;
};

/* A vport of this host, or one that is about to arrive. */
struct datapath_vport {
	struct uuid id;
	uint32_t slot; /* its index in the kernel's maps; DFW_MAX_VPORTS: not known */
	uint32_t maps; /* dfwd changes this number when it replaces the maps */
	bool here;     /* dfwd has reported that the vport exists on this host */
	bool attached;
	bool went; /* offered to another host, and its device has disappeared since */
	bool held;
	bool missed_packets; /* its VM sent packets before the filter was attached */
	bool seen;	     /* the vport is held, but its VM has sent packets, so it runs here */
	bool asks;	     /* newly added, and held until the cluster confirms its ownership */
	bool arriving;	     /* created for an incoming migration */
	/* this host has given it up, but keeps it held while its device exists */
	bool released;
	bool returned; /* the vport had migrated away, and its VM is back */
	/* a follower's guest has got this device while it still ran on a live host */
	bool migrates_live;
	bool copied; /* dfwd was told that all its flows are here */

	uint64_t was_active; /* last active epoch, according to dfwd; 1: none */

	/* The epoch of an activation that dfwd has not confirmed yet; 0: none. */
	uint64_t epoch;
	uint32_t source; /* the host that it comes from, or 0 */
	bool activate_asked;
	bool runs, lacks_flows, resync; /* as in link-vport-activate */
	json_t *final; /* the vport's configuration from the source of its migration, or NULL */
	json_t *first; /* likewise, from the start of the migration */
	bool release_wanted, release_asked;

	uint8_t prepare; /* enum prepare_state */
	uint64_t expected_flows;
	int prepared;
	char *refusal; /* dfwd's reason if `prepared` is an error, or NULL */
	int64_t prepared_ms;
	int64_t left_over_ms; /* when to release it as left over from a move; 0: never */

	uint8_t pause; /* enum pause_state */
	uint8_t watch; /* enum watch_state */
	bool leaves;   /* as dfwd has reported it, or was told since */
	bool compared; /* the kernel's flow count differed, and a scan was requested */
	bool maps_asked;
	/* read-only descriptors; -1: not open */
	int flows_map, notes_map, queues_map, state_map;

	uint64_t version;      /* highest flow version assigned or received */
	uint64_t changes_lost; /* the kernel's count of its changes that the ring has lost */
	bool scan_wanted, scanning;
	int64_t scan_ms; /* earliest start of the scan */
	struct flow_walk walk;
	struct key_queue urgent;  /* flows whose state has changed */
	struct key_queue touched; /* flows that have only seen traffic */
	struct key_queue opened;  /* TCP connections that are younger than MIN_AGE_MS */
	bool eager;		  /* a move or a share group needs all its flows without delay */
	/* since the last scan began, a flow or its traffic was not reported to the core */
	bool omits;
	int64_t refresh_ms; /* when a scan must report its UDP traffic; 0: there was none */
	/* Flows that could not be removed because another CPU had locked them. No changes are
	 * collected until they are gone. */
	struct key_queue unended;

	struct retry retries[RETRIES];

	int8_t result; /* enum move_result of the last event of a move, -1: none */

	/* Flows that could not be put into the kernel since the vport was prepared. */
	uint64_t full, refused, failed;
	/* The local addresses of imported flows that the kernel refused because the vport did not
	 * own the address. */
	struct dfw_addr *foreign;
	size_t nr_foreign, foreign_capacity;

	bool is_busy;
	LIST_ENTRY(datapath_vport) busy;
};

struct datapath {
	struct datapath_vport **vports; /* sorted by id */
	size_t nr_vports;
	/* The vports that may have work to do. The event loop skips all others. */
	LIST_HEAD(, datapath_vport) busy;
	struct datapath_vport *by_slot[DFW_MAX_VPORTS];
	struct flow_exchange exchange;
	struct dfw_exchange collected[DFW_EXCHANGE_MAX];
	struct change_ring ring;
	/* Finds a closing connection in its vport's queue `opened`: maps the hash of the flow key
	 * to the serial number in that queue. After a hash collision the connection is not found,
	 * and is merely read from the kernel needlessly. */
	uint32_t opened_hints[OPENED_HINTS];
	int64_t refresh_ms; /* no vport's `refresh_ms` is earlier; 0: none has one */
	size_t nr_eager;    /* the number of vports with `eager` set */
	/* descriptor of the map that remembers flows which a command has ended (killed) */
	int tombstones;
	bool open; /* the exchange buffer, ring and tombstone map are open */
	/* `tombstones` must be read, since the ring may have lost a kill */
	bool tombstones_wanted;
	bool adding;		/* the core is adding a vport that dfwd already has */
	bool endpoints_changed; /* dfwd lacks the members' present names and addresses */
	int64_t endpoints_ms;	/* earliest time to send them to dfwd */
	struct uuid preparing[PREPARE_AT_ONCE]; /* the vports of the pending request to dfwd */
	size_t nr_preparing;
	bool member_reported; /* dfwd knows that this host is a member */
	uint64_t losses;      /* the ring's count of losses, as last read */
	int64_t ring_ms;      /* when to read the ring next; 0: when it is readable */
	uint64_t reports;     /* number of flow versions assigned */
	uint64_t turns;	      /* how often a vport has been processed */
	/* retries to end a flow that another CPU held */
	uint64_t flow_end_retries;
	/* flows from other members of share groups that the kernel did not take */
	uint64_t not_shared;
	/* records of flows that were left out of a move, since the vport lacks their address */
	uint64_t foreign_flows;
};

void datapath_init(struct syncd *d);
void datapath_close(struct syncd *d);
/* Called once per event loop iteration, before the core's tick. */
void datapath_turn(struct syncd *d);

/* Called when the core starts and stops. */
void datapath_start(struct syncd *d);
void datapath_stop(struct syncd *d);

/* dfwd has connected, or has gone. */
void datapath_on_hello(struct syncd *d, const struct link_packet *packet);
void datapath_on_link_lost(struct syncd *d);
/* dfwd has reported a new or changed vport, or that one is gone. */
void datapath_on_vport(struct syncd *d, const struct local_vport *local);
void datapath_on_gone(struct syncd *d, struct uuid id);

/* Tells the core that the VM of one of dfwd's vports runs here, if it does. */
void datapath_add(struct syncd *d, const struct local_vport *vport);
/* Tells the core that the VM runs here, without checking. */
int datapath_here(struct syncd *d, const struct local_vport *vport, bool strict);

struct datapath_vport *datapath_find(const struct syncd *d, struct uuid id);

/* ---- collect.c: from the kernel to the core -------------------------------------------------- */

/* Marks the vport as busy, so that the event loop processes it until it has no work left. */
void datapath_wake(struct syncd *d, struct datapath_vport *vport);
/* Writes all pending flow changes from the core into the kernel. */
void datapath_flush(struct syncd *d);
/* Reads the ring into the queues. Returns the ms until it should be read again, or 0 if it was
 * empty. */
int collect_ring(struct syncd *d);
/* If `tombstones_wanted` is set, reads the kernel's map of flows that a command has ended, and
 * reports them to the core. */
void collect_tombstones(struct syncd *d);
struct dfw_flow_key key_queue_first(const struct key_queue *queue, uint32_t *incarnation);
/* Removes the first `nr` keys from the queue. */
void key_queue_drop(struct key_queue *queue, size_t nr);
/* Collects the changed flows that are due, or with `all` every queued one. */
void collect_due(struct syncd *d, struct datapath_vport *vport, bool all);
/* Requests the scans that are due for the traffic of UDP flows. */
void collect_refresh(struct syncd *d);
/* Is a scan under way, or due? */
bool collect_scans(const struct syncd *d, const struct datapath_vport *vport);
/* Runs the next part of the vport's scan. */
void collect_scan(struct syncd *d, struct datapath_vport *vport);
/* Reads the vport's map `state`. Returns 0 or a negative errno. */
int datapath_read_state(const struct datapath_vport *vport, struct dfw_vport_state *state);
/* Reports the half-open flows of a vport that is paused for a migration. */
int collect_half_open(struct syncd *d, struct datapath_vport *vport);
static inline size_t collect_queued(const struct datapath_vport *vport)
{
	return vport->urgent.end - vport->urgent.begin + vport->touched.end - vport->touched.begin +
	       vport->unended.end - vport->unended.begin;
}
/* Empties the queues, and ends the scan. */
void collect_forget(struct syncd *d, struct datapath_vport *vport);
/* Returns when the next queued flow changes must be collected. */
int64_t collect_next(const struct syncd *d, const struct datapath_vport *vport);

/* ---- The core's callbacks, see <sync/env.h>; `data` is the daemon ---------------------------- */

void datapath_ticked(void *data, struct uuid vport);
int datapath_prepare(void *data, struct uuid vport, struct slice description, uint64_t flows);
int datapath_pause(void *data, struct uuid vport);
void datapath_final(void *data, struct uuid vport, struct slice description);
int datapath_activate(void *data, struct uuid vport, uint64_t epoch, bool resync);
void datapath_release(void *data, struct uuid vport);
uint64_t datapath_flows(void *data, struct uuid vport);
bool datapath_missed_packets(void *data, struct uuid vport);
bool datapath_stranded(void *data, struct uuid vport);
uint64_t datapath_epoch(void *data, struct uuid vport);
bool datapath_active(void *data, struct uuid vport);
bool datapath_gone(void *data, struct uuid vport);
bool datapath_silent(void *data);
bool datapath_seen(void *data, struct uuid vport);
bool datapath_expected(void *data, struct uuid vport);
bool datapath_unwatched(void *data, struct uuid vport);
const char *datapath_refusal(void *data, struct uuid vport);
void datapath_flow_apply(void *data, struct uuid vport, const struct flow_record *record);
void datapath_flow_share(void *data, struct uuid vport, const struct flow_record *record,
			 enum share_how how);
int datapath_flows_held(void *data, struct uuid vport);

/* Removes a vport that was made for a cancelled migration, if the source fell silent before the
 * core took it. One that has its VM's device stays. */
void datapath_decline(struct syncd *d, struct uuid id);

#endif
