/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_ENV_H
#define SYNC_ENV_H

#include <stddef.h>
#include <stdint.h>

#include "sync/log_entry.h"

/* The interface through which the core, the cluster's state machine, reaches the network, the disk
 * and the datapath.
 *
 * A move migrates a vport: the source offers it, and the destination claims it, that is, takes
 * ownership. If the VM arrives unannounced, its new host pulls the flows. To hold a vport is to
 * block its traffic. */

/* An epoch is the fencing token for the ownership of a vport. It is a counter that rises with each
 * change of owner, with the owner's host id in the low bits, so no two hosts can take the same
 * epoch. */
#define EPOCH_HOST_BITS 24

static inline uint32_t epoch_host(uint64_t epoch)
{
	return (uint32_t)(epoch & ((1U << EPOCH_HOST_BITS) - 1));
}

/* The epoch that `host` takes when it raises the counter of `epoch` by `steps`. */
static inline uint64_t epoch_next(uint64_t epoch, uint32_t steps, uint32_t host)
{
	return ((epoch >> EPOCH_HOST_BITS) + steps) << EPOCH_HOST_BITS | host;
}

/* The counter's high bits count how often an owner has reclaimed the vport of its running VM from
 * another host. */
#define EPOCH_ROUND_BIT 40

static inline uint64_t epoch_round(uint64_t epoch)
{
	return epoch >> EPOCH_ROUND_BIT;
}

/* A flow's version has the daemon's restart count from this bit up, and a counter of changes below
 * it. */
#define VERSION_INCARNATION_BIT 33

/* This host's role for a vport. Values are on disk: append, never renumber. */
enum vport_role {
	VPORT_NONE = 0,
	VPORT_ACTIVE = 1, /* the owner, whose datapath filters the VM's traffic */
	/* has offered the vport to `peer`; drops all until a claim or a rollback */
	VPORT_HANDOVER = 2,
	VPORT_RELEASED = 3, /* another host owns it: epochs below `epoch` are refused */
	VPORT_REPLICA = 4,  /* a replica host's copy of the flows, not in the datapath */
	VPORT_PREPARED = 5, /* destination of a move: the vport exists, but blocks traffic */
	/* destination: has exactly the flows that the source's offer described */
	VPORT_COMPLETE = 6,
	VPORT_PULLING = 7,  /* destination of an unannounced move */
	VPORT_OFFERING = 8, /* in the ledger only: owner, may have offered it to `peer` */
};

/* A vport's ownership record on disk. The role is either a state (ACTIVE, HANDOVER, RELEASED), or
 * an intent that is written before a migration: OFFERING on the source, PREPARED on the
 * destination. An intent has the source's epoch. */
struct ledger {
	struct uuid vport;
	uint64_t epoch;
	uint64_t move;
	uint32_t peer;
	uint32_t role; /* enum vport_role */
};

/* Why a move ended or stalled. Values are on the wire. */
enum move_result {
	MOVE_OK = 0,
	MOVE_NOT_YET = 1, /* the destination still lacks flow changes: keep sending */
	MOVE_NO_SPACE = 2,
	MOVE_REFUSED = 3,  /* the datapath refuses, or the VM is still here */
	MOVE_UNKNOWN = 4,  /* no such move here (restarted, or aborted) */
	MOVE_FENCED = 5,   /* a higher epoch is known */
	MOVE_MISMATCH = 6, /* the two hosts' flows differ in number or hash */
	MOVE_CLAIMED = 7,  /* too late: the destination owns the vport */
	MOVE_DISK = 8,	   /* the ledger could not be written */
	MOVE_TIMEOUT = 9,
	MOVE_PEER_DEAD = 10,
	MOVE_NO_STATE = 11, /* no host has the flows */
	MOVE_ABORTED = 12,  /* by command */
	/* The destination lacks the policy. The source detects this itself, so it is never sent. */
	MOVE_NO_POLICY = 13,
	MOVE_NO_INSPECTOR = 14, /* the vport's rules need an inspector that does not work */
	MOVE_VM_STAYS = 15,	/* the owner has refused a pull; never sent */
	MOVE_RESULTS
};

#define MOVE_REASON_MAX 600 /* bytes of the text that explains a refusal */

/* How the datapath imports a flow from another member of a share group. */
enum share_how {
	SHARE_MAKE,    /* creates the flow; if its key exists, the higher incarnation wins */
	SHARE_JOIN,    /* merges it into the member's flow (<dfw/merge.h>), unless that has ended */
	SHARE_REPLACE, /* replaces the member's flow, which is an earlier flow of that key */
};

#define LOG_PAGE_MS 5000

/* A request for a page of another host's cluster log, the signed log of operators' changes. */
struct page_request {
	struct slice marks; /* which entries the requester has, see entries_marks() */
	const char *after;  /* the name of the previous page's last entry; NULL: the first page */
};

struct entries_page {
	struct string_list lines; /* the newest entry first */
	const char *more_after;	  /* `after` for the next request; NULL: this page is the last */
};

/* What has happened to an entry of the cluster log. */
enum log_event {
	LOG_EVENT_VOIDED,   /* it is dropped, since its author was revoked before making it */
	LOG_EVENT_ORPHANED, /* its policy has lost after a split brain, and has got a new number */
	LOG_EVENT_NO_SPACE, /* it is refused, since the log is full */
	/* it is refused, since its timestamp, writer's term or policy number exceeds the allowed
	 * maximum */
	LOG_EVENT_NO_NUMBER,
};

/*
 * The callbacks through which the core acts. All get `data`. None may call back into the core,
 * except that `vport_pause` may report the last changes by sync_flow_update and sync_flow_remove.
 */
struct sync_env {
	void *data;

	uint64_t (*random)(void *data);
	/* Returns the milliseconds since 1970. */
	int64_t (*real_time_ms)(void *data);

	/* Sends a datagram of at most WIRE_DATAGRAM bytes without blocking. It may be lost,
	 * duplicated or reordered. The session layer encrypts and authenticates it. */
	void (*send)(void *data, uint32_t to, const void *bytes, size_t nr);
	/* Like `send`, to the host at a seed's address. */
	void (*send_seed)(void *data, const char *address, const void *bytes, size_t nr);
	/* Sends a frame of at most WIRE_FRAME bytes, in order. Returns 0, or -EAGAIN until
	 * sync_bulk_ready reports new credit. Accepted frames are lost if the peer dies. */
	int (*bulk)(void *data, uint32_t to, const void *bytes, size_t nr);

	/* Writes an ownership record durably. Returns 0 or a negative errno. */
	int (*ledger_write)(void *data, const struct ledger *ledger);
	void (*ledger_drop)(void *data, struct uuid vport);

	/* The datapath of a vport. */
	/* Destination: checks for space and a policy, then attaches the vport and holds it. Returns
	 * 0 or a negative errno. -ENOSPC: no space. -EHOSTUNREACH: an inspector does not work.
	 * -EINPROGRESS: the core must ask again. */
	int (*vport_prepare)(void *data, struct uuid vport, struct slice description,
			     uint64_t flows);
	/* Destination, optional: why vport_prepare has failed, and what cures that; or NULL. */
	const char *(*vport_refusal)(void *data, struct uuid vport);
	/* Destination, optional: passes the vport's configuration as of the handover, which
	 * vport_activate must apply. An empty description cancels it. */
	void (*vport_final)(void *data, struct uuid vport, struct slice description);
	/* Source: holds the vport, then reports all pending changes (after a restart, all flows).
	 * Returns 0 or a negative errno. -EINPROGRESS: sync_vport_paused follows. */
	int (*vport_pause)(void *data, struct uuid vport);
	/* Activates the vport with the flows from flow_apply. With `resync`, their TCP windows may
	 * be out of date. Returns 0 if it is active, or -EINPROGRESS if sync_vport_activated
	 * follows. After any other error the vport drops all packets. */
	int (*vport_activate)(void *data, struct uuid vport, uint64_t epoch, bool resync);
	/* Another host has the vport, or the move failed. Blocks its traffic, discards its flows,
	 * and removes it as soon as it has no device. */
	void (*vport_release)(void *data, struct uuid vport);
	/* How many flows the datapath has. */
	uint64_t (*vport_flows)(void *data, struct uuid vport);
	/* Destination: may the VM have exchanged packets here that the datapath has not seen? */
	bool (*vport_missed_packets)(void *data, struct uuid vport);
	/* Whether the vport is held although its VM has already sent unfiltered packets here. The
	 * ownership record on disk may then be stale. */
	bool (*vport_stranded)(void *data, struct uuid vport);
	/* Returns the last epoch in which the vport was active since it was created here. If
	 * there is none, the value matches no epoch. */
	uint64_t (*vport_epoch)(void *data, struct uuid vport);
	/* Is the vport active now? */
	bool (*vport_active)(void *data, struct uuid vport);
	/* Has the VM left this host? Decides whether the vport is given up. */
	bool (*vport_gone)(void *data, struct uuid vport);
	/* Destination: has the VM sent on the held vport, even if that is not reported yet? */
	bool (*vport_seen)(void *data, struct uuid vport);
	/* Destination: does the vport await a live migration, even one unknown to the core? */
	bool (*vport_expected)(void *data, struct uuid vport);
	/* Optional: does the datapath not answer, so that vport_gone may be out of date? */
	bool (*datapath_silent)(void *data);
	/* Source: do changes of its flows go unreported at present? */
	bool (*vport_unwatched)(void *data, struct uuid vport);
	/* Adds, changes or removes (FLOW_GONE) one flow of a prepared or pulled vport. */
	void (*flow_apply)(void *data, struct uuid vport, const struct flow_record *record);
	/* Imports another member's news of a flow into an active vport of a share group.
	 *   - FLOW_GONE ends the flow, unless its incarnation is higher than the record's.
	 *   - FLOW_KILLED leaves a tombstone that outlasts this core and refuses incarnations up to
	 *     this one.
	 *   - SHARE_JOIN may raise the flow's incarnation. Later reports carry the new incarnation.
	 * The core may call this during a report. The next report's version must be above the
	 * record's. */
	void (*flow_share)(void *data, struct uuid vport, const struct flow_record *record,
			   enum share_how how);
	/* Destination: does the datapath hold all flows from flow_apply? Returns 0, -ENOSPC if they
	 * did not fit, or another negative errno if some were refused or failed. */
	int (*flows_held)(void *data, struct uuid vport);
	/* A move has ended or stalled. For logs, hooks and `migrate status`. */
	void (*move_event)(void *data, struct uuid vport, enum move_result result);

	/* Policy objects, by hash. object_get returns NULL if the object is not here. object_put
	 * returns 0, -EBADMSG for a wrong hash, or -ENOSPC. */
	const uint8_t *(*object_get)(void *data, const struct digest *name, uint32_t *nr);
	int (*object_put)(void *data, const struct digest *name, const uint8_t *bytes, uint32_t nr);
	/* policy_prepare compiles a generation; policy_flip makes it active. Both return 0 or a
	 * negative errno. After -EINPROGRESS the core asks again at sync_policy_continue. */
	int (*policy_prepare)(void *data, const struct generation *generation);
	int (*policy_flip)(void *data, uint32_t generation);

	/* The cluster log. log_sign returns this host's signature of an entry's text, as a malloc'd
	 * string without spaces. log_verify tells whether an entry has the signature of its author,
	 * and that host is an operator now. */
	char *(*log_sign)(void *data, const char *text);
	bool (*log_verify)(void *data, const struct log_entry *entry);
	/* Durably appends the lines of new entries, all or none. Returns 0 or a negative errno. */
	int (*log_save)(void *data, const struct string_list *lines);
	/* Asks a host for the result of its sync_log_page(). Returns 0 or a negative errno. After 0
	 * the caller must call sync_log_on_page() once, within LOG_PAGE_MS. */
	int (*log_fetch)(void *data, uint32_t host, const struct page_request *request);
	/* For the daemon's log and status. May be NULL. */
	void (*log_event)(void *data, enum log_event event, const struct log_entry *entry);

	/* Sign and verify the `bytes` of a registry entry. If both are NULL, entries are unsigned.
	 * entry_verify returns 0, -ENOKEY if the origin's certificate is not known yet, or
	 * -EKEYREJECTED if the entry is forged or not allowed. */
	void (*entry_sign)(void *data, const void *bytes, size_t nr,
			   uint8_t signature[ENTRY_SIGNATURE]);
	int (*entry_verify)(void *data, uint32_t origin, const struct entry_record *record,
			    const void *bytes, size_t nr);
	/* Has a certificate proven that the host exists? NULL: all hosts count as proven. */
	bool (*host_proven)(void *data, uint32_t host);
	/* Whether the host is revoked, and so gets no gossip. If NULL, no host is. */
	bool (*host_revoked)(void *data, uint32_t host);
	/* Whether no record of that other host is to be kept (I7). If NULL, all are kept. */
	bool (*host_purged)(void *data, uint32_t host);
	/* Whether the host's certificate is known and still valid. If NULL, each one is. */
	bool (*host_admitted)(void *data, uint32_t host);
	/* Whether that certificate has the operator role. If NULL, each one has. */
	bool (*host_operator)(void *data, uint32_t host);

	/* Another host is new, or its state or address changed. May be NULL. */
	void (*member_changed)(void *data, const struct member_record *member);
	/* Another host's struct host_info has changed. May be NULL. */
	void (*host_changed)(void *data);
	/* A vport in the registry is new, changed or gone; one of this host too. May be NULL. */
	void (*vport_changed)(void *data, struct uuid vport);
	/* The core has processed a local vport. The vport's role, the state of its move, and
	 * whether its flows are replicated may have changed. May be NULL. */
	void (*vport_ticked)(void *data, struct uuid vport);
};

#endif
