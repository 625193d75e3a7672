/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_ETCD_ETCD_H
#define SYNC_ETCD_ETCD_H

#include "http_client.h"
#include "sync/messages.h"

/*
 * The shared policy store on etcd v3; see "etcd" in docs/sync-design.md. It implements the core's
 * policy_commit and object_want, and reports the store's manifest. Functions return 0 or a negative
 * errno, and never block.
 */

struct etcd;

#define ETCD_OBJECT_MAX	 (16U << 20)
#define ETCD_CHUNK	 (512U << 10)
#define ETCD_GENERATIONS 16 /* kept in the store */

struct etcd_config {
	struct http_config http;
	/* Prefix of the cluster's keys. It ends in '/', and has at most RECORD_PREFIX_MAX bytes. */
	const char *prefix;
	/* A file of mode 0600 that holds USER:PASSWORD, or NULL. Read once. */
	const char *password_file;
	uint32_t host;
	uint64_t (*random)(void *data);
	void *data; /* passed to all callbacks */

	/* Signs a record: at most RECORD_SIGNATURE_MAX bytes, in any form that `verify` knows. */
	int (*sign)(void *data, const void *bytes, size_t nr, uint8_t *signature,
		    uint16_t *signature_nr);
	/* Returns 0, -ENOKEY if the writer is not known yet, or another error for a forgery. */
	int (*verify)(void *data, uint32_t writer, const void *bytes, size_t nr,
		      struct slice signature);

	/* Objects of this host, as in struct sync_env. */
	const uint8_t *(*object_get)(void *data, const struct digest *name, uint32_t *nr);
	int (*object_put)(void *data, const struct digest *name, const uint8_t *bytes, uint32_t nr);

	/* To the core, from within etcd_serve: sync_policy_learn, _committed, _object. */
	void (*learned)(void *data, uint64_t revision, const struct manifest *manifest,
			uint32_t writer);
	void (*committed)(void *data, int result);
	void (*object_came)(void *data);

	/* A store's identity is a number; an older store has a lower one.
	 *   - `names`: this host assigns an identity to a store that has none.
	 *   - `reads` (may be NULL) gets the store that this host reads now, or 0.
	 *   - `others_read` (may be NULL) returns the lowest store that other hosts read, or 0. */
	bool names;
	void (*reads)(void *data, uint64_t store);
	uint64_t (*others_read)(void *data);
};

/* All are counted from the start. */
#define ETCD_COUNTERS(X)                                                             \
	X(requests, "requests sent")                                                 \
	X(unreachable, "requests that found no connection, or lost it")              \
	X(timeouts, "requests that were not answered in time")                       \
	X(refused, "requests that etcd answered with an error")                      \
	X(denied, "requests refused for a wrong password or missing rights")         \
	X(bad_answers, "answers that are unexpected or cut short")                   \
	X(oversized, "answers longer than allowed")                                  \
	X(foreign, "answers of an etcd that holds another store")                    \
	X(failovers, "times that another endpoint was taken")                        \
	X(reads, "times that the manifest was read")                                 \
	X(watches, "watches that became active")                                     \
	X(compacted, "watches that ended because their revision was compacted")      \
	X(lost_events, "changes of the manifest that no watch reported")             \
	X(rewinds, "times that the store's revision was lower than before")          \
	X(bad_records, "records of a manifest that could not be decoded")            \
	X(too_new, "records that only a newer version can read")                     \
	X(bad_signatures, "records whose signature is wrong")                        \
	X(unknown_writers, "records of a writer that is not known here")             \
	X(conflicts, "writes that failed because the manifest had changed")          \
	X(unknown_writes, "writes whose outcome is unknown")                         \
	X(bad_objects, "objects of a wrong hash or size, or that could not be kept") \
	X(objects_put, "objects written")                                            \
	X(objects_got, "objects read")                                               \
	X(pruned, "old generations deleted")

struct etcd_counters {
#define ETCD_COUNTER(name, help) uint64_t name;
	ETCD_COUNTERS(ETCD_COUNTER)
#undef ETCD_COUNTER
};

struct etcd_status {
	const char *endpoint; /* in use now */
	bool reachable;	      /* its last answer was valid */
	bool watching;
	int64_t since_ms;  /* when `reachable` last changed */
	uint64_t revision; /* the manifest's revision, 0: there is none */
	const char *error; /* the last one, "" when there was none since it is reachable */
};

/* Errors are logged. */
int etcd_open(const struct etcd_config *config, int64_t now_ms, struct etcd **etcd);
void etcd_close(struct etcd *etcd);

/* Call etcd_serve when the descriptor is readable, and at etcd_next. */
int etcd_fd(const struct etcd *etcd);
void etcd_serve(struct etcd *etcd, int64_t now_ms);
int64_t etcd_next(const struct etcd *etcd);

/* Begins a write, or returns -EBUSY if one is under way. `committed` gets 0, or:
 *   - -EAGAIN: the revision had changed.
 *   - -ENOENT: an object is not on this host.
 *   - -EHOSTUNREACH: nothing was sent.
 *   - -ENOSPC, -EACCES, -EINVAL: etcd refused the write.
 *   - -ETIMEDOUT: the outcome is unknown. */
int etcd_commit(struct etcd *etcd, uint64_t revision, const struct manifest *next);
/* Fetches and stores an object, then calls `object_came`. A failure is silent. Only the latest
 * request is remembered. */
void etcd_want(struct etcd *etcd, const struct digest *name);
/* Lists the store's generations as last read, newest first, and schedules a new read. */
void etcd_list(struct etcd *etcd,
	       void (*each)(void *data, const struct generation *generation, uint32_t writer),
	       void *data);

const struct etcd_counters *etcd_counters(const struct etcd *etcd);
struct etcd_status etcd_status(const struct etcd *etcd);

#endif
