/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_SYNC_H
#define SYNC_SYNC_H

#include "sync/ancestry.h"
#include "sync/env.h"

/*
 * One host of the distributed firewall as a state machine. docs/dev/sync-design.md lists the
 * invariants. The order of calls is:
 *
 *	sync_new; sync_restore for each record on disk; sync_vport_add for each local vport;
 *	sync_log_load for each entry on disk; sync_log_trust; sync_start;
 *	then sync_on_message for each message, and sync_tick at sync_next.
 *
 * Functions return 0 or a negative errno. Times are milliseconds of any clock of the caller.
 *
 * This state machine is called the core. It acts through the callbacks of struct sync_env. Each
 * vport has one owner, which replicates its flows to peers. A move migrates a vport: the source
 * offers it, and the destination claims it, that is, takes ownership.
 *
 * Hosts first prepare (compile) a generation, and then flip to it (activate it).
 *
 * A log entry's name is its hash.
 */

struct sync;

/* The sizes of a stream of flow changes. The simulator makes them small, so that a few flows reach
 * each of them. */
struct stream_limits {
	uint32_t frame_bytes; /* enough for one flow, and at most WIRE_FRAME */
	uint32_t window;      /* frames without an acknowledgement, 1 to 32 */
	/* How many more tombstones than flows a vport keeps: for its peers, and during a pull. */
	uint32_t peer_tombstones, pull_tombstones;
};

struct sync_config {
	uint32_t host;	      /* this host's id from its certificate, 1 .. 2^24 - 1 */
	uint32_t incarnation; /* counts the starts of this host's dfwsyncd */
	/* Where this run starts numbering its registry entries; below 2^30. It must differ between
	 * two runs with the same incarnation, so that the reuse is detected. */
	uint32_t base_version;
	const char *name;
	const char *site; /* NULL or "": none; must outlive the core */
	const char *address;
	const char *const *seeds; /* addresses to contact for joining; must outlive the core */
	size_t nr_seeds;
	/* how many other hosts keep a copy of each vport's flows, 0..2 */
	uint32_t replicas;
	uint32_t min_age_ms;		    /* replica hosts get only flows of at least this age */
	uint64_t replica_capacity;	    /* most flows that this host keeps for others */
	const struct stream_limits *limits; /* NULL: the usual ones; must outlive the core */
	bool writer; /* this host writes the policy until the log names a writer */
	/* restored from a backup: publish nothing, and take no vport, until
	 * sync_reclaim_entries() */
	bool restored;
};

/* Counters since the start. Every drop and refusal shows here. */
#define SYNC_COUNTERS(X)                                                                         \
	X(malformed, "messages that could not be decoded")                                       \
	X(too_new, "messages of a version that this host cannot read")                           \
	X(unknown, "TLVs of unknown types, skipped")                                             \
	X(no_memory, "messages not applied for lack of memory")                                  \
	X(crowded, "hosts and registry entries beyond the limits, refused")                      \
	X(fenced, "writes below the epoch, refused")                                             \
	X(not_owner, "flows from a host that does not own the vport, refused")                   \
	X(no_space, "frames refused for lack of space")                                          \
	X(gaps, "frames that came too early")                                                    \
	X(resyncs, "streams started or restarted")                                               \
	X(stale_flows, "outdated changes of flows, refused")                                     \
	X(shared, "flows made or changed by another member of a share group")                    \
	X(tombstones_dropped, "tombstones dropped for lack of space during a pull")              \
	X(flows_maybe_ended, "flows from a replica host that may have ended already, not taken") \
	X(buried, "killed flows that a member of a share group still reported, refused")         \
	X(share_full, "members of a share group, or half-open flows, beyond the limits")         \
	X(ledger_errors, "records that could not be written to disk")                            \
	X(stood_down, "vports given up because a higher epoch exists")                           \
	X(reclaimed, "vports claimed back from another host, because their VM runs here")        \
	X(flows_lost, "vports that have arrived without their flows")                            \
	X(bad_objects, "policy objects that could not be kept, or of a wrong hash")              \
	X(log_refused, "entries of the cluster log that were malformed, forged or too many")     \
	X(forged_entries, "entries that their origin has not signed, or may not write, refused") \
	X(unknown_origins, "entries of hosts whose certificate is not known yet, put off")

struct sync_counters {
#define SYNC_COUNTER(name, help) uint64_t name;
	SYNC_COUNTERS(SYNC_COUNTER)
#undef SYNC_COUNTER
};

struct sync *sync_new(const struct sync_config *config, const struct sync_env *env, int64_t now_ms);
void sync_free(struct sync *sync);

/* Restores one ledger record. A vport that was active stays active in the same epoch once it is
 * added. */
int sync_restore(struct sync *sync, const struct ledger *ledger);
/* Publishes the certificate that verifies this host's entries. Call it before sync_start and with
 * each new key. */
int sync_certificate(struct sync *sync, struct slice certificate);
/* Call it after all vports are added. Publishes them, and voids the entries of earlier starts. */
void sync_start(struct sync *sync);
/* For a core that was made with `restored`: forgets the entries that other hosts have kept of this
 * one. Go on as with a new core: sync_restore, sync_vport_add, sync_start. */
void sync_reclaim_entries(struct sync *sync);

void sync_tick(struct sync *sync, int64_t now_ms);
int64_t sync_next(const struct sync *sync);
/* Handles a received datagram or bulk frame. The transport has authenticated `from`. */
void sync_on_message(struct sync *sync, int64_t now_ms, uint32_t from, const void *bytes,
		     size_t nr);

/* Leaves the cluster and removes this host's vports from the registry. Tick for a second more. */
void sync_leave(struct sync *sync);
/* If peers know an incarnation of this host that is not below the current one, returns it; else 0.
 * The caller must then restart the core with a higher one, or peers will refuse its replication
 * streams. */
uint32_t sync_previous_incarnation(const struct sync *sync);

const struct sync_counters *sync_counters(const struct sync *sync);

/* ---- Members and registry, to read ----------------------------------------------------------- */

/* Calls `each` for every known host but this one. */
void sync_each_member(const struct sync *sync,
		      void (*each)(void *data, const struct member_record *member), void *data);
/* Looks up one host. -ENOENT: unknown. */
int sync_member(const struct sync *sync, uint32_t host, struct member_record *member);
size_t sync_alive(const struct sync *sync); /* including this host */
/* A hash of membership and registry. It is equal on two hosts that are in sync. */
uint64_t sync_hash(const struct sync *sync);

struct sync_vport {
	struct uuid vport;
	uint32_t host;
	uint64_t epoch;
	uint64_t version; /* of the registry entry; the high 32 bits are its host's incarnation */
	struct slice description;
	uint32_t duplicate; /* another host on which the VM runs too; 0: none */
	bool contested;	    /* another host has an entry for it, or a tombstone */
	bool ended;	    /* a later owner has removed the vport, so this entry will go soon */
};
/* Looks up a vport's owner in the registry. If this host gave the vport away and the registry is
 * behind, names the host that claimed it. -ENOENT: no owner. */
int sync_vport_find(const struct sync *sync, struct uuid vport, struct sync_vport *found);
/* Calls `each` with the owner's entry of every vport in the registry, local ones too. */
void sync_each_vport(const struct sync *sync,
		     void (*each)(void *data, const struct sync_vport *vport), void *data);
/* Like sync_each_vport(), for the vports of this name. It looks at no others. */
void sync_each_vport_named(const struct sync *sync, const char *name,
			   void (*each)(void *data, const struct sync_vport *vport), void *data);
/* Calls `each` with every vport entry of one host, whoever owns the vport now. */
void sync_each_vport_of(const struct sync *sync, uint32_t host,
			void (*each)(void *data, const struct sync_vport *vport), void *data);
/* Returns the highest epoch in which a host has an entry for the vport, or 0. */
uint64_t sync_vport_epoch(const struct sync *sync, struct uuid vport);
/* Returns the version up to which all entries of the host are here, or 0. */
uint64_t sync_version(const struct sync *sync, uint32_t host);
/* A summary of the registry entries that one host has published. It is equal on any two hosts that
 * have the same vport entries from that host. */
struct sync_origin {
	uint64_t version;
	uint64_t checksum;
};
struct sync_origin sync_origin(const struct sync *sync, uint32_t host);
/* Has another host had the same members and registry since this start? */
bool sync_in_step(const struct sync *sync);
/* Asks a host for its report, which in a large cluster may be minutes old. */
void sync_ask_report(struct sync *sync, uint32_t host);
/* Reads a host's report or its registry entry, whichever is newer. Returns -ENOENT if the entry has
 * not arrived. */
int sync_host_info(const struct sync *sync, uint32_t host, struct host_info *info);
/* Returns the site of a host, which may be this one; "" if it has none, or has not told it yet. */
const char *sync_site(const struct sync *sync, uint32_t host);
/* Returns this host's own report. */
const struct host_info *sync_own_info(const struct sync *sync);

/* Encodes the unsaved members and registry entries of other hosts, for storage on disk. Returns the
 * length, or 0 if nothing is left. With `anew` everything counts as unsaved. */
size_t sync_save(struct sync *sync, bool anew, uint8_t bytes[WIRE_FRAME]);
/* Loads a frame that sync_save() produced before a restart. Call it for each frame in order, right
 * after sync_start. Returns 0, or the error of the first part that was refused. */
int sync_load(struct sync *sync, const void *bytes, size_t nr);

/* ---- Vports and flows ------------------------------------------------------------------------ */

/* Adds a local vport. `description` is the encoded vport.
 *   - A vport that is restored, or new in the cluster, is active at once.
 *   - If another host owns it, this is an unannounced move. The vport denies until its flows are
 *     pulled. With `strict` only sync_move_insist() activates it without them.
 *   - If a move has prepared the vport, this call activates it.
 * Passes on the errors of vport_prepare, such as -ENOSPC. */
int sync_vport_add(struct sync *sync, struct uuid vport, struct slice description, bool strict);
/* Removes a local vport whose VM is gone for good. While a former owner still lists it, its record
 * stays in the ledger, and the caller removes it again before each sync_start() (R14). */
void sync_vport_remove(struct sync *sync, struct uuid vport);
/* Drops that record, unless it is still needed. */
void sync_forget_removal(struct sync *sync, struct uuid vport, uint64_t epoch);

enum vport_role sync_vport_role(const struct sync *sync, struct uuid vport, uint64_t *epoch);

/* Prefetches up to SYNC_PREFETCH flows that the caller is about to report. */
#define SYNC_PREFETCH 16
void sync_flow_prefetch(const struct sync *sync, struct uuid vport,
			const struct dfw_flow_key *const *keys, size_t nr);

/* Sets the time. Call it before a batch of reports. */
void sync_clock(struct sync *sync, int64_t now_ms);

/* Whether the vport's flows are replicated to any peer, or are about to be. If not, flows need not
 * be reported. When that changes, all flows must be reported (sync_scan_begin). */
bool sync_vport_followed(const struct sync *sync, struct uuid vport);

/* Reports a new or changed flow. -ESTALE: the version is not above the known one. -ENOENT: the
 * vport is not active here. */
int sync_flow_update(struct sync *sync, struct uuid vport, const struct flow_record *record);
/* Like sync_flow_update, but the replica hosts may learn of light traffic later (sync/flows.h). */
int sync_flow_update_lazily(struct sync *sync, struct uuid vport, const struct flow_record *record);
int sync_flow_remove(struct sync *sync, struct uuid vport, const struct dfw_flow_key *key,
		     uint64_t version);

/* Returns the time since the flow's last reported packet, or UINT64_MAX for an unknown flow. */
uint64_t sync_flow_idle_ms(const struct sync *sync, struct uuid vport,
			   const struct dfw_flow_key *key);

/* Reports a flow that a command killed. In a share group it ends on all members for good.
 * `incarnation` is the datapath's count of the reuses of the flow's key. */
int sync_flow_kill(struct sync *sync, struct uuid vport, const struct dfw_flow_key *key,
		   uint64_t incarnation, uint64_t version);

/* Reports a tombstone, the datapath's note that a command has ended the flows with this key up to
 * `incarnation`. This covers flows that were ended while no daemon was listening. Call it before
 * the vport's flows are reported; repeats are harmless. -ENOENT: the vport is not active here, or
 * in no share group. */
int sync_flow_tombstone(struct sync *sync, struct uuid vport, const struct dfw_flow_key *key,
			uint64_t incarnation);

/* A scan recovers from lost changes. Between these two calls the caller reports every flow of an
 * active vport. Unchanged flows stay as they are. sync_scan_end removes the flows that were not
 * reported, with `version`. */
int sync_scan_begin(struct sync *sync, struct uuid vport);
int sync_scan_end(struct sync *sync, struct uuid vport, uint64_t version);

/* Returns the share group of a local vport, or "". */
const char *sync_vport_share(const struct sync *sync, struct uuid vport);

/* Sums up a vport's flows on this host, owned or copied. -ENOENT: unknown vport. */
struct sync_flows {
	uint64_t count;
	uint64_t hash;
	/* how many of `count` are half-open */
	uint64_t half_open;
	/* how many of `half_open` are not connections, but cached data such as DNS names */
	uint64_t notes;
};
int sync_flows(const struct sync *sync, struct uuid vport, struct sync_flows *flows);

/* Why a peer's copy of a vport's flows does not complete. */
enum copy_fault {
	COPY_PROCEEDS,
	COPY_NO_SPACE,
	COPY_RESTARTS, /* it starts over again and again */
	COPY_STALLS,   /* the peer has long acknowledged nothing */
};

/* How far a peer of a vport is behind. */
struct sync_lag {
	uint32_t peer;
	uint64_t changes;
	int64_t ms;	/* age of the oldest change it has not acknowledged */
	bool safe;	/* a migration to it could pause the VM now: at most 50 ms behind */
	bool shares;	/* has a member of the vport's share group */
	uint8_t status; /* enum flows_status of its last answer */
	enum copy_fault fault;
};
/* Fills up to `capacity` elements. Returns the number of peers. */
size_t sync_lag(const struct sync *sync, struct uuid vport, struct sync_lag *lag, size_t capacity);

/* Reports that `bulk` accepts frames for the host again. The core also retries by itself. */
void sync_bulk_ready(struct sync *sync, int64_t now_ms, uint32_t host);

/* ---- Moves ----------------------------------------------------------------------------------- */

/* A destination refuses a move if the platform makes no device for the VM in this time. */
#define MOVE_NO_DEVICE_MS 120000

struct move_options {
	bool strict;
	/* The platform migrates the VM whatever dfw answers, so no timeout may refuse the move. */
	bool has_begun;
};
/* Source: begins a move. It replaces one to the same host, or to a host that has failed. -ENOENT:
 * not active here. -EALREADY: another move is under way. -EHOSTUNREACH: `to` is not alive. Other
 * errors come from writing the intent to the ledger. */
int sync_move_begin(struct sync *sync, struct uuid vport, uint32_t to, struct move_options options);
/* Source: call it once the VM is paused. Blocks the vport's traffic, collects the last changes and
 * offers the vport. -EAGAIN: the destination is not prepared yet. After an error of the datapath
 * nothing has changed. After 0 the datapath may still fail to pause: then the vport continues here,
 * and move_event reports it. */
int sync_move_pause(struct sync *sync, struct uuid vport);
/* Completes a vport_pause that returned -EINPROGRESS. All changes must have been reported. */
void sync_vport_paused(struct sync *sync, int64_t now_ms, struct uuid vport, int result);
/* Completes a vport_activate that returned -EINPROGRESS. */
void sync_vport_activated(struct sync *sync, int64_t now_ms, struct uuid vport, uint64_t epoch);
/* Source: the VM continues here. move_event reports the outcome. -ENOENT: no move. */
int sync_move_rollback(struct sync *sync, struct uuid vport);
/* Destination: the VM runs here, as a command or its first RARP, GARP or NA shows. The vport
 * becomes active as soon as its flows are here. -ENOENT: neither prepared nor known. */
int sync_move_activate(struct sync *sync, struct uuid vport);
/* Like sync_move_activate, if the platform says that the VM runs here. While the vport has its
 * device, it then becomes active after MOVE_PATIENCE_MS at the latest: without its owner's consent
 * and without its flows if need be, even in a strict move. That lapses without a device. */
#define MOVE_PATIENCE_MS 10000
int sync_move_insist(struct sync *sync, struct uuid vport);

/* Where a move stands. M(enumerator, name) */
#define MOVE_PHASES(M)                                                                        \
	M(NONE, "none")                                                                       \
	M(PREPARING, "preparing")     /* source: the destination is asked */                  \
	M(PRECOPY, "precopy")	      /* source: copies the flows while the VM runs */        \
	M(PAUSING, "pausing")	      /* source: blocks traffic, collects the last changes */ \
	M(OFFERED, "offered")	      /* source: passive; the destination lacks flows */      \
	M(HANDED_OVER, "handed-over") /* source: passive; the destination has all flows */    \
	/* source: takes the vport back */                                                    \
	M(ROLLING_BACK, "rolling-back")                                                       \
	/* destination: receives flows, blocks traffic */                                     \
	M(ARRIVING, "arriving")                                                               \
	M(READY, "staged")    /* destination: has all flows, may be activated */              \
	M(PULLING, "pulling") /* destination: the VM is here, its flows are not */

enum move_phase {
#define MOVE_PHASE_ENUM(symbol, name) PHASE_##symbol,
	MOVE_PHASES(MOVE_PHASE_ENUM)
#undef MOVE_PHASE_ENUM
};

struct sync_move {
	enum move_phase phase;
	uint32_t peer;	     /* the other host, 0: none, or not known */
	uint32_t silent;     /* the host whose silence holds the move up, or 0 */
	const char *refusal; /* the other host's reason, or NULL; valid until the next message */
	bool strict;
	bool insists;	  /* destination: see sync_move_insist() */
	bool lacks_flows; /* destination: has claimed the vport without all its flows */
	bool copied;	  /* destination: has all flows of the source, as they were a moment ago */
	bool leaves;	  /* source: another host awaits the VM, or says that it has it */
	bool offer_uncertain; /* source: has restarted, and may never have offered the vport */
};
/* Destination: gives up a prepared vport without asking its source. Does nothing once the vport is
 * handed over, or its VM is here. */
void sync_move_decline(struct sync *sync, struct uuid vport);
/* Reads the progress of a vport's migration. Returns -ENOENT for an unknown vport. */
int sync_move_status(const struct sync *sync, struct uuid vport, struct sync_move *status);

/* Drops all records of the hosts that `host_purged` of the environment names. */
void sync_purge(struct sync *sync);

/* ---- The cluster log ------------------------------------------------------------------------- */

/* What the CA's trust bundle and this host's certificate mean for the cluster log. */
struct log_trust {
	uint64_t version;    /* of the trust bundle */
	uint64_t serial;     /* of the certificate */
	bool is_operator;    /* this host may append entries */
	int64_t revocations; /* a number that grows with each revocation */
	struct seals seals;  /* they list the valid entries of revoked hosts */
};

/* An entry to append to the cluster log. With a `key` it sets a key-value record: the newest entry
 * of that kind and key wins, and an entry without content deletes the record. An entry without a
 * key is kept only while it is among the newest. */
struct log_change {
	const char *kind, *key;
	const char *who; /* "USER@HOST", or NULL */
	const json_t *content;
};

/* Returns the cluster log's set of entries. The caller may change only two of its fields: it sets
 * `seals` before the first sync_log_load(), and removes from `changed` the address group members
 * that it has handled. */
struct entries *sync_log(struct sync *sync);
/* Adds a saved entry without checking its signature. Returns 0, -EBADMSG or -E2BIG. */
int sync_log_load(struct sync *sync, const char *line);
/* Checks again which entries are valid, after the trust bundle or this host's certificate has
 * changed. `seal` is an entry that `trust` names, or NULL if the caller lacks it; the core takes
 * ownership. */
void sync_log_trust(struct sync *sync, const struct log_trust *trust, struct log_entry *seal);

/* Signs and appends an entry. Even if it cannot be written to disk, it still reaches other hosts.
 * Returns 0, -EPERM if this host is no operator, -E2BIG if the log is full, -ERANGE if the entries'
 * timestamps have reached their limit, or -EBADMSG if the entry is malformed or too long. */
int sync_log_append(struct sync *sync, const struct log_change *change);
/* Whether this host may append entries of its own accord: only an operator, and with growing pauses
 * after a refusal. */
bool sync_log_may_record(const struct sync *sync);
/* Makes the seal for the next trust bundle, without appending it. `revoked` is the host that this
 * bundle revokes, or 0. -ENOENT: this host lacks the present seal, so it may lack valid entries. */
int sync_log_make_seal(struct sync *sync, uint32_t revoked, struct log_entry **seal);

struct sync_log_status {
	struct digest head; /* one hash over all entries */
	bool has_seal;	    /* this host has the seal that the trust bundle names */
	bool caught_up;	    /* it has all entries of all live hosts */
	bool informed;	    /* it has once caught up with another host, or there is none */
	bool is_starting;   /* it has only just started, and may not have met the others yet */
};
struct sync_log_status sync_log_status(const struct sync *sync);

/* Answers another host's request for a page of the cluster log. The page is valid until the log
 * changes. -EAGAIN: the log was compacted, and no longer has the entry request->after. */
int sync_log_page(const struct sync *sync, const struct page_request *request, struct arena *arena,
		  struct entries_page *page);
/* Takes the untrusted answer to log_fetch. `page` is NULL if the request has failed. */
void sync_log_on_page(struct sync *sync, int64_t now_ms, uint32_t from,
		      const struct entries_page *page);
/* Fetches new log entries from the host at once. Call it when that host is known to have just
 * appended one. */
void sync_log_expect(struct sync *sync, uint32_t host);

/* ---- Policy ---------------------------------------------------------------------------------- */

/* Returns what the cluster log says about the policy. It is valid until the log changes. */
const struct ancestry *sync_ancestry(const struct sync *sync);

static inline const struct manifest *sync_manifest(const struct sync *sync)
{
	return &sync_ancestry(sync)->manifest;
}

/* Begins to roll out a new generation; the core sets its term and its predecessor. `who` is
 * "USER@HOST" or NULL. Returns 0, an error of the disk or of sync_log_append(), or:
 *   - -EPERM: this host is not the writer.
 *   - -EAGAIN: the previous generation is still being prepared.
 *   - -EINVAL: the number is not above all known ones.
 *   - -ENOENT: the object is not here.
 * A rollback never gets -EAGAIN: it replaces the generation that is being rolled out. */
int sync_policy_propose(struct sync *sync, struct policy_content policy, const char *who,
			bool is_rollback);
/* Enters a policy that the founding host had before the cluster existed. Returns -EINVAL unless its
 * number is below all in the log, or an error of the disk or of sync_log_append(). */
int sync_policy_inherit(struct sync *sync, struct policy_content policy, const char *who);
/* Makes this host the writer, in a new term. Returns an error of the disk or of
 * sync_log_append(). */
int sync_policy_take_over(struct sync *sync);

/* Reports the generation that the datapath enforces (number 0: none). Call it after the core or
 * dfwd has started, and after a flip that the log no longer asks for. No other generation then
 * counts as prepared. */
void sync_policy_realised(struct sync *sync, int64_t now_ms, const struct generation *generation);
/* Asks `host`, or any if it is 0, for the object of an earlier generation. Does nothing while that
 * of the active or the prepared one is fetched. Call it again until object_get has the object. */
void sync_policy_fetch(struct sync *sync, int64_t now_ms, const struct digest *name, uint32_t host);
/* Reports that a policy_prepare or policy_flip that returned -EINPROGRESS has finished. */
void sync_policy_continue(struct sync *sync, int64_t now_ms);
/* Tells the other hosts whether the datapath hangs, so that no rollout waits for it. */
void sync_policy_set_hung(struct sync *sync, int64_t now_ms, bool is_hung);

#endif
