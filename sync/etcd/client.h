/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_ETCD_CLIENT_H
#define SYNC_ETCD_CLIENT_H

/* Types and functions that are private to the etcd client. */

#include "sync/etcd/etcd.h"
#include "sync/etcd/message.h"
#include "sync/etcd/record.h"

/*
 * One job runs at a time, as a chain of requests. After a failed request the job restarts at the
 * next endpoint, so each job must be idempotent.
 */
enum job { JOB_NONE, JOB_LOGIN, JOB_COMMIT, JOB_READ, JOB_WANT, JOB_HISTORY, JOB_PRUNE, JOBS };

#define JOB_BIT(job) (1U << (job))
#define UNNAMED_MAX  (2 * GENERATION_OBJECTS)
#define HISTORY_MAX  (4 * ETCD_GENERATIONS)
#define KEY_LEN	     ETCD_KEY_MAX

typedef void etcd_answered(struct etcd *etcd, const struct etcd_answer *answer);

struct watch {
	struct http_call *call; /* NULL: none */
	size_t endpoint;
	bool created;
	bool changed; /* something happened that no read has seen yet */
	bool over;
	unsigned int failures;
	int64_t begun_ms;
	int64_t retry_ms;
};

struct commit {
	bool wanted;   /* until `committed` is called */
	bool prepared; /* the record is made */
	bool sent;     /* the swap may have reached etcd */
	uint64_t revision;
	struct manifest next;
	uint8_t record[RECORD_MAX];
	uint16_t nr;
	uint32_t rounds; /* counts the searches for the objects */
	size_t tries;	 /* without having sent the swap */
	size_t object;	 /* index of the current object */
	uint32_t put;	 /* a bit for each object that this commit uploaded */
	uint32_t offset; /* in the current object */
	void (*uploaded)(struct etcd *etcd);
	int64_t deadline_ms;
};

struct want {
	bool wanted;
	struct digest next; /* asked for last */
	struct digest name; /* being fetched */
	uint8_t *bytes;
	uint32_t nr, total;
	size_t tries;
};

struct history {
	struct generation generation;
	uint32_t writer;
};

struct etcd {
	struct etcd_config config;
	char prefix[RECORD_PREFIX_MAX + 1];
	char *user, *password; /* NULL: none */
	bool logged_in;
	bool unproven; /* nothing was done with this token yet */
	struct http *http;
	int64_t now_ms;

	/* the endpoint */
	size_t endpoint;
	uint64_t store;	  /* identity of the store that is read; 0: not known */
	bool reads_store; /* the pending request reads the store's identity */
	bool naming;
	size_t foreign_answers; /* consecutive answers from another store */
	bool reported;		/* reachability has been logged */
	bool reachable;
	int64_t since_ms;
	unsigned int failures; /* in a row */
	int64_t retry_ms;
	char error[ETCD_ERROR_LEN + 64];

	/* the job */
	enum job job;
	unsigned int due; /* JOB_BIT of each pending job */
	struct http_call *call;
	etcd_answered *answered;
	bool swapping; /* the request that is under way is the swap */

	/* the store's content */
	uint64_t store_revision; /* the revision of the whole store */
	uint64_t revision;	 /* the revision of the manifest */
	uint8_t record[RECORD_MAX];
	uint16_t record_nr;	  /* 0: none, or too long to be one */
	struct manifest manifest; /* last reported to the core */
	bool periodic;		  /* the timer, not the watch, caused this read */
	int64_t read_ms;

	struct watch watch;
	struct commit commit;
	struct want want;
	struct history history[HISTORY_MAX];
	size_t nr_history;
	bool prune;
	struct digest unnamed[UNNAMED_MAX]; /* objects uploaded for writes that lost a race */
	size_t nr_unnamed;
	struct etcd_counters counters;
};

/* ---- jobs.c: requests, endpoints and their errors -------------------------------------------- */

/* Posts the next request of the job; takes the reference of `request`, NULL: no memory. */
void job_post(struct etcd *etcd, const char *path, json_t *request, etcd_answered *answered);
/* The job is done. */
void job_end(struct etcd *etcd);
/* Fails the request. The job restarts at the next endpoint. */
void job_fail(struct etcd *etcd, uint64_t *counter, const char *text);
void want_job(struct etcd *etcd, enum job job);
/* Returns the pause in ms after that many failures in a row. */
int64_t backoff(struct etcd *etcd, unsigned int failures);
void key_of(const struct etcd *etcd, char key[KEY_LEN], const char *format, ...)
	__attribute__((format(printf, 3, 4)));
void commit_end(struct etcd *etcd, int result);
void watch_end(struct etcd *etcd);

/* watch.c */
void watch_serve(struct etcd *etcd);
int64_t watch_next(const struct etcd *etcd);

/* objects.c */
void object_keys(const struct etcd *etcd, const struct digest *name, char key[KEY_LEN],
		 char end[KEY_LEN]);
/* Uploads the commit's objects that the store lacks, then calls `uploaded`. */
void upload_begin(struct etcd *etcd, void (*uploaded)(struct etcd *etcd));
void download_begin(struct etcd *etcd);
/* After a failed write: schedules deleting its objects, unless a generation names them. */
void upload_void(struct etcd *etcd);
void history_begin(struct etcd *etcd);
void prune_begin(struct etcd *etcd);

#endif
