// SPDX-License-Identifier: GPL-2.0
/* Runs the flow log: schedules the scans of the flow tables, hands batches and queries to a helper
 * thread, and counts all that could not be logged.
 *
 * A batch is the flows that were summed in memory since the last write to the database. The helper
 * thread writes it and answers the queries, so that dfwd's event loop does not wait for the
 * disk. */
#include <fcntl.h>
#include <pthread.h>
#include <sys/resource.h>

#include "ops/flows/flow_log.h"
#include "ops/rpc/server.h"
#include "common/base/clock.h"
#include "common/base/hash.h"
#include "common/base/log.h"
#include "libdfw/control/lost_records.h"
#include "loader/flowlog/flow_log.h"
#include "loader/flowlog/query.h"

#define SCAN_NS	      (2 * SECOND_NS)
#define LONGEST_PAUSE (10 * SECOND_NS) /* the longest pause between two scans */
#define SPARSE_NS     35000000LL       /* what each vport with few flows adds to that pause */
#define STEP_NS	      3000000LL	       /* average scanning time per tick of dfwd's loop */
#define ROUND_STEP_NS 25000000LL       /* a round also makes a record of each flow */
#define CREDIT_MAX    (50 * STEP_NS)
#define WRITE_NS      (60 * SECOND_NS)
#define RETRY_NS      (10 * SECOND_NS) /* after a write that has failed */
#define EXPIRE_NS     (3600 * SECOND_NS)
#define FRESH_NS      (2 * SECOND_NS)	/* how long a query waits for a fresh scan */
#define CONTINUE_NS   (600 * SECOND_NS) /* how long a second page is kept */
#define TIMEOUT_NS    (12 * SECOND_NS)
/* a downtime of dfwd from this length on is reported as a gap */
#define AWAY_NS		 (30 * SECOND_NS)
#define EARLY_AGGREGATES 32768 /* a batch of this size is written early */
#define CLOSE_MS	 3000
#define MAX_UNTRUSTED	 4
#define COPY_EVENTS	 (HEARS(DFW_EVENT_FLOW_COPIED) | HEARS(DFW_EVENT_FLOW_MERGED))

#define TOO_SLOW "cannot read the flow log: the disk is too slow, or the host too busy"

/* This file of the run directory exists while a crash would lose records. */
#define UNWRITTEN_MARK "flows.unwritten"

struct flow_log_query {
	struct flow_log_request request;
	struct arena arena; /* holds the strings and lists of `request` */
	struct control_call *call;
	uint64_t asked_ns;
	bool untrusted;
	bool in_job;
	bool replied; /* once it is set, the helper thread abandons the query */
	bool done;
	struct flow_log_pages pages;
	char error[256]; /* why there are none */
};

/* A unit of work for the helper thread, which owns all members until it sets `done`. */
struct flow_log_job {
	pthread_t thread;
	bool done;
	struct batch *batch;
	struct flow_db database;
	bool expires;
	bool stored, wrote;
	uint64_t began_ns;
	/* what the log has missed, not yet recorded in the database */
	struct loss losses[NR_LOSSES];
	int64_t fresh[NR_LOSSES]; /* the losses that arose during this job */
	int64_t batch_began;
	char trouble[256];
	struct scan_marks *marks;  /* the scan position to save, or NULL */
	char marks_path[PATH_MAX]; /* the file for its logged flows */
	int marks_error;	   /* why that file is not written, or 0 */
	struct cluster_copy cluster;
	struct flow_log_query *queries[MAX_QUERIES];
	size_t nr_queries;
};

static const struct instance *instance_of(const struct flow_log *log)
{
	return log->scan.realised->instance;
}

/* ---- The helper thread ----------------------------------------------------------------------- */

static void job_loses(struct flow_log_job *job, enum flow_log_loss reason, int64_t count)
{
	loss_add(&job->losses[reason], (struct loss){count, job->batch_began, job->database.now});
	job->fresh[reason] += count;
}

/* Opens the database. After a reboot, its last write is the only record of when dfwd last ran. */
static int open_job_database(struct flow_log_job *job)
{
	struct loss *away = &job->losses[LOSS_AWAY];

	if (flow_db_open(&job->database) < 0)
		return -1;
	if (away->count && !away->since) {
		away->since = sooner_of(job->database.until, away->until);
		away->since = MAX(away->since, 1);
		away->count += away->until - away->since;
		job->fresh[LOSS_AWAY] += away->until - away->since;
	}
	return 0;
}

/* Closes the database after an error, and explains that in `text`. */
static void give_database_up(struct flow_log_job *job, char text[256])
{
	struct flow_db *database = &job->database;
	const char *reason = "no memory";

	if (flow_db_is_damaged(database)) {
		job_loses(job, LOSS_DAMAGED, 1);
		database->begun = database->now;
		reason = "is damaged; it is put aside, and the flow log begins anew";
	} else if (database->error == -ENOSPC) {
		reason = "database or disk is full";
	} else if (database->error == -EPROTO) {
		reason = "has the format of another release; run that release, or remove the file";
	} else if (database->error < 0) {
		reason = strerror(-database->error);
	}
	snprintf(text, 256, "%s: %s", FLOW_DB_FILE, reason);
	flow_db_close(database);
	database->error = 0;
}

/* Counts the flows of a batch that is not stored. */
static void count_unwritten(struct flow_log_job *job)
{
	int64_t flows = 0;

	for (const struct aggregate *aggregate = job->batch->first; aggregate;
	     aggregate = aggregate->next)
		flows += aggregate->flows;
	/* Count at least one loss: a batch without new flows still has byte counts of older
	 * ones. */
	if (job->batch->first)
		job_loses(job, LOSS_UNWRITTEN, MAX(flows, 1));
}

static bool job_is_empty(const struct flow_log_job *job)
{
	bool any = job->batch->first;

	for (int i = 0; i < NR_LOSSES; i++)
		any |= job->losses[i].count != 0;
	for (uint32_t slot = 0; job->marks && slot < DFW_MAX_VPORTS; slot++)
		any |= job->marks->slots[slot].flows.nr != 0;
	return !any;
}

/* Logged flows that are older than the database would let the next dfwd count bytes again. So they
 * are removed first: after a crash in between, it reports a gap. */
static bool write_job(struct flow_log_job *job)
{
	if (open_job_database(job) < 0)
		return false;
	unlink(job->marks_path);
	if (flow_db_write(&job->database, job->batch, job->losses, job->marks, job->expires) < 0)
		return false;
	if (job->marks)
		job->marks_error = scan_marks_write_flows(job->marks, job->marks_path);
	return true;
}

static void *run_job(void *data)
{
	struct flow_log_job *job = data;
	struct flow_db *database = &job->database;
	const bool needs_upkeep = (job->expires || job->marks || database->is_final) &&
				  access(database->path, F_OK) == 0;
	const bool idle = job_is_empty(job) && !needs_upkeep;

	/* On Linux, this lowers the priority of the calling thread only. On a busy host, a query
	 * would then run into its timeout. */
	if (!job->nr_queries)
		setpriority(PRIO_PROCESS, 0, 10);
	job->wrote = !idle && write_job(job);
	job->stored = idle || job->wrote;
	if (job->stored) {
		memset(job->losses, 0, sizeof(job->losses));
		for (int i = 0; i < NR_LOSSES; i++)
			job->fresh[i] += database->overflows[i];
	} else {
		give_database_up(job, job->trouble);
		count_unwritten(job);
	}
	for (size_t i = 0; i < job->nr_queries; i++) {
		struct flow_log_query *query = job->queries[i];

		if (database->db || open_job_database(job) == 0)
			query->pages = flow_log_answer(database, &job->cluster, &query->request,
						       job->losses, job->trouble, &query->replied);
		if (query->pages.asked)
			continue;
		give_database_up(job, query->error);
		memcpy(job->trouble, query->error, sizeof(job->trouble));
	}
	flow_db_close(database);
	policy_free(job->cluster.policy);
	arena_free(&job->batch->arena);
	__atomic_store_n(&job->done, true, __ATOMIC_RELEASE);
	return NULL;
}

/* ---- Jobs ------------------------------------------------------------------------------------ */

static int copy_vports_for_job(void *data)
{
	struct flow_log *log = data;
	bool replays = false;

	batch_find_late_peers(log->job->batch, log->scan.realised);
	for (size_t i = 0; i < log->job->nr_queries; i++)
		if (log->job->queries[i]->request.change)
			replays = true;
	if (log->job->nr_queries)
		cluster_copy_take(&log->job->cluster, &log->job->batch->arena, log->scan.realised,
				  replays);
	return 0;
}

/* Whether the query need not wait for a scan any longer. */
static bool query_is_ready(const struct flow_log *log, const struct flow_log_query *query)
{
	return query && !query->in_job && !query->replied &&
	       ((!log->scanning && log->scan.until_ns > query->asked_ns) ||
		monotonic_ns() - query->asked_ns > FRESH_NS);
}

static void count_loss(struct flow_log *log, enum flow_log_loss reason, struct loss loss)
{
	loss_add(&log->unstored[reason], loss);
	log->totals[reason] += loss.count;
}

static void mark_unwritten(struct flow_log *log)
{
	_cleanup_close_ int fd = -1;
	char path[PATH_MAX];

	if (log->is_irreplaceable)
		return;
	log->is_irreplaceable = true;
	fd = open(run_dir_path(instance_of(log), UNWRITTEN_MARK, path),
		  O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	if (fd < 0)
		log_errno(-errno, "%s", path);
}

static void end_job(struct flow_log *log)
{
	struct flow_log_job *job = TAKE_PTR(log->job);
	char path[PATH_MAX];

	if (job->stored && !log->is_irreplaceable)
		unlink(run_dir_path(instance_of(log), UNWRITTEN_MARK, path));
	for (int i = 0; i < NR_LOSSES; i++) {
		loss_add(&log->unstored[i], job->losses[i]);
		log->totals[i] += job->fresh[i];
	}
	log->written = job->wrote ? job->database.now : job->database.begun;
	if (job->trouble[0])
		log->write_ns = monotonic_ns() + RETRY_NS;
	for (size_t i = 0; i < job->nr_queries; i++)
		job->queries[i]->done = true;
	if (job->trouble[0] && strcmp(job->trouble, log->trouble) != 0)
		log_warning("the flow log is not kept: %s", job->trouble);
	else if (!job->trouble[0] && log->trouble[0])
		log_notice("the flow log is kept again");
	memcpy(log->trouble, job->trouble, sizeof(log->trouble));
	if (job->marks_error < 0)
		log_errno(job->marks_error, "cannot write %s", job->marks_path);
	scan_marks_free(job->marks);
	free(job->batch);
	free(job);
}

/* Hands the batch and the ready queries to a new helper thread. Without memory they wait. */
static void begin_job(struct flow_log *log)
{
	const struct instance *instance = instance_of(log);
	_cleanup_free_ struct flow_log_job *new = calloc(1, sizeof(*new));
	_cleanup_free_ struct batch *next = calloc(1, sizeof(*next));
	struct flow_log_job *job = new;
	const uint64_t now = monotonic_ns();

	if (!job || !next)
		return;
	log->job = TAKE_PTR(new);
	log->job_ns = now;
	log->write_ns = now + WRITE_NS;
	job->expires = now >= log->expire_ns;
	if (job->expires)
		log->expire_ns = now + EXPIRE_NS;
	scan_leave_batch(&log->scan);
	scanners_leave_batch(&log->scanners, log->scan.batch);
	job->batch = log->scan.batch;
	next->salt = job->batch->salt;
	log->scan.batch = TAKE_PTR(next);
	log->is_irreplaceable = false;
	if (!instance->detached && log->scan.done_ns)
		job->marks = scan_mark(&log->scan);
	if (job->marks)
		job->marks->events_lost = log->events_lost;
	job->database.is_final = log->is_closing;
	run_dir_path(instance, MARKED_FLOWS_FILE, job->marks_path);
	state_dir_path(instance, FLOW_DB_FILE, job->database.path);
	job->database.days = instance->config.history_days;
	job->database.max_bytes = (int64_t)instance->config.history_size << 20;
	job->database.now = time(NULL);
	job->database.begun = log->written;
	job->began_ns = now;
	job->batch_began = sooner_of(log->batch_began, job->database.now);
	log->batch_began = job->database.now;
	memcpy(job->losses, log->unstored, sizeof(job->losses));
	memset(log->unstored, 0, sizeof(log->unstored));
	for (int i = 0; i < NR_LOSSES; i++) {
		loss_add(&job->losses[i],
			 (struct loss){job->batch->losses[i], job->batch_began, job->database.now});
		log->totals[i] += job->batch->losses[i];
	}
	for (size_t i = 0; i < MAX_QUERIES; i++)
		if (query_is_ready(log, log->queries[i])) {
			log->queries[i]->in_job = true;
			job->queries[job->nr_queries++] = log->queries[i];
		}
	if (arena_try(copy_vports_for_job, log) == 0 &&
	    pthread_create(&job->thread, NULL, run_job, job) == 0)
		return;
	strcpy(job->trouble, "no memory for a thread");
	count_unwritten(job);
	arena_free(&job->batch->arena);
	end_job(log);
}

/* Returns whether no helper thread runs now. */
static bool reap_job(struct flow_log *log)
{
	if (log->job && __atomic_load_n(&log->job->done, __ATOMIC_ACQUIRE)) {
		pthread_join(log->job->thread, NULL);
		end_job(log);
	}
	return !log->job;
}

static bool is_enabled(const struct flow_log *log)
{
	return log->scan.batch && instance_of(log)->config.history_days;
}

/* Starts the scans anew if the flow log was switched on or off. Flows that begin while it is off
 * are not counted as missed. */
static void follow_switch(struct flow_log *log)
{
	const bool on = is_enabled(log);

	if (on != log->scan.logs) {
		scan_close(&log->scan);
		log->scanning = false;
		log->scan.until_ns = log->scan.done_ns = 0;
		log->scan.logs = on;
	}
	if (!on)
		log->scan.since_ns = monotonic_ns();
}

/* Counts the time while the flow log is switched off, and the lost events while it is on. */
static void count_missed(struct flow_log *log)
{
	const uint64_t lost = log->scan.realised->events->losses;
	const bool on = is_enabled(log);
	const int64_t now = on && !log->off_at ? 0 : time(NULL);

	if (on && lost > log->events_lost)
		log->scan.batch->losses[LOSS_EVENTS] += (int64_t)(lost - log->events_lost);
	log->events_lost = lost;
	if (log->off_at && now > log->off_at)
		count_loss(log, LOSS_OFF, (struct loss){now - log->off_at, log->off_at, now});
	else if (!on && !log->off_at)
		count_loss(log, LOSS_OFF, (struct loss){1, now, now});
	log->off_at = on ? 0 : now;
}

static void step_scan(struct flow_log *log)
{
	const uint64_t began_ns = monotonic_ns();
	const bool over =
		scan_step(&log->scan, began_ns + (log->scan.is_round ? ROUND_STEP_NS : STEP_NS));
	const uint64_t now = monotonic_ns();
	const int64_t took_ns = (int64_t)(now - log->scan_ns);

	log->credit_ns -= sooner_of((int64_t)(now - began_ns), log->credit_ns);
	if (!over)
		return;
	log->scan_ns += SCAN_NS + (uint64_t)sooner_of(3 * took_ns + log->scan.nr_sparse * SPARSE_NS,
						      LONGEST_PAUSE);
	log->scanning = false;
}

bool flow_log_hurry(struct flow_log *log)
{
	bool waits = false;

	if (!log->scanning || log->credit_ns < STEP_NS || !log->scan.logs || !is_enabled(log))
		return false;
	for (size_t i = 0; i < MAX_QUERIES; i++)
		waits |= log->queries[i] && !log->queries[i]->in_job;
	if (waits)
		step_scan(log);
	return waits;
}

static bool scan_is_due(const struct flow_log *log)
{
	if (flow_round_is_due(log->scan.realised->events, &log->scan.round))
		return true;
	if (!log->scan.logs)
		return false;
	for (size_t i = 0; i < MAX_QUERIES; i++)
		if (log->queries[i] && !log->queries[i]->in_job &&
		    log->queries[i]->asked_ns >= log->scan.until_ns)
			return true;
	return monotonic_ns() >= log->scan_ns;
}

/* Ordinary gaps, as while dfwd is stopped, are left to the queries. */
static void note_losses(struct flow_log *log)
{
	const int64_t lost =
		log->totals[LOSS_UNSEEN] + log->totals[LOSS_UNWRITTEN] + log->totals[LOSS_FULL];

	if (lost > log->noted_losses)
		lost_records_note(instance_of(log)->name, SCAN_LOSS_SOURCE,
				  (uint64_t)(lost - log->noted_losses),
				  "`dfwctl flow history` names the gaps");
	else if (log->scan.nr_untold)
		lost_records_note(instance_of(log)->name, SCAN_LOSS_SOURCE, 0,
				  "the last bytes of flows are missing; `dfwctl flow history` "
				  "names the gaps");
	log->noted_losses = lost;
	log->scan.nr_untold = 0;
}

void flow_log_tick(struct flow_log *log)
{
	bool ready = false;

	if (!log->scan.batch)
		return;
	reap_job(log);
	count_missed(log);
	note_losses(log);
	follow_switch(log);
	if (!log->scanning && scan_is_due(log)) {
		/* The events of copies must come before the scan that finds those flows. */
		events_consume_waiting(log->scan.realised->events);
		scan_begin(&log->scan);
		log->scan_ns = monotonic_ns();
		log->scanning = true;
	}
	log->credit_ns = sooner_of(log->credit_ns + STEP_NS, CREDIT_MAX);
	if (log->scanning)
		step_scan(log);
	if (!log->scan.logs)
		return;
	scanners_tick(&log->scanners, log->scan.batch, log->scan.realised);
	for (size_t i = 0; i < MAX_QUERIES; i++)
		ready |= query_is_ready(log, log->queries[i]);
	if (!log->job && (ready || log->scan.batch->aggregates.nr >= EARLY_AGGREGATES ||
			  (!log->scanning && monotonic_ns() >= log->write_ns)))
		begin_job(log);
	reap_job(log);
}

struct flow_log_status flow_log_status(const struct flow_log *log, struct arena *arena)
{
	const struct instance *instance = instance_of(log);
	struct flow_log_status status = {.days = instance->config.history_days};
	const char *trouble = log->trouble;
	char path[PATH_MAX];

	if (log->job && monotonic_ns() - log->job->began_ns > WRITE_NS)
		trouble = "the disk is too slow";
	if (is_enabled(log) && trouble[0])
		status.error = arena_strdup(arena, trouble);
	if (access(state_dir_path(instance, FLOW_DB_FILE ".damaged", path), F_OK) == 0)
		status.damaged = arena_strdup(arena, path);
	status.lost = lost_records_recent(instance->name, arena);
	status.scanners = scanners_list(&log->scanners, arena, log->scan.realised);
	for (int i = 0; i < NR_LOSSES && log->scan.batch; i++)
		*list_push(arena, &status.losses) = (struct u64_entry){
			enum_name(&type_flow_log_loss, i),
			(uint64_t)(log->totals[i] + log->scan.batch->losses[i]),
		};
	return status;
}

/* ---- Queries --------------------------------------------------------------------------------- */

static void free_query(struct flow_log_query **query)
{
	if (!*query)
		return;
	if (!(*query)->replied)
		control_failed((*query)->call, "dfwd is stopping");
	arena_free(&(*query)->arena);
	free((*query)->pages.asked);
	free((*query)->pages.second);
	free(TAKE_PTR(*query));
}

/* Keeps an answered query, with the request for its second page. */
static void keep_second_page(struct flow_log *log, struct flow_log_query *query)
{
	free_query(&log->continued);
	free(TAKE_PTR(query->pages.asked));
	query->request.query.page = SOME_I64(query->pages.second_place);
	query->request.shared_bytes = 0;
	log->continued = query;
}

static bool asks_for_second_page(const struct flow_log *log, const struct flow_log_request *request)
{
	return log->continued && record_equal(flow_log_request, &log->continued->request, request);
}

int flow_log_ask(struct flow_log *log, const struct flow_log_request *request, bool untrusted,
		 struct control_call **call)
{
	struct flow_log_query *query, **place = NULL;
	size_t nr_untrusted = 0;

	if (!is_enabled(log))
		return with_code(CODED(RECORDS_LOST),
				 fail(-EIO, "no flow log is kept: history-days is 0"));
	/* Nobody waits again for a disk that hangs. */
	if (log->job && monotonic_ns() - log->job->began_ns > 2 * TIMEOUT_NS)
		return fail(-EIO, TOO_SLOW);
	if (asks_for_second_page(log, request)) {
		control_result(host_flow_log, TAKE_PTR(*call),
			       &(struct packed_report){log->continued->pages.second});
		free_query(&log->continued);
		return 0;
	}
	for (size_t i = 0; i < MAX_QUERIES; i++) {
		if (log->queries[i] && log->queries[i]->untrusted)
			nr_untrusted++;
		if (!log->queries[i] && !place)
			place = &log->queries[i];
	}
	if (!place || (untrusted && nr_untrusted >= MAX_UNTRUSTED))
		return fail(-EBUSY, "too many queries about the flow log wait: try again");
	query = must_have(malloc(sizeof(*query)));
	*query = (struct flow_log_query){
		.call = TAKE_PTR(*call),
		.asked_ns = monotonic_ns(),
		.untrusted = untrusted,
	};
	record_copy(flow_log_request, &query->arena, &query->request, request);
	*place = query;
	return 0;
}

static void reply_to_query(const struct flow_log_query *query)
{
	if (!query->done)
		control_failed_errno(query->call, fail(-EBUSY, TOO_SLOW));
	else if (!query->pages.asked)
		control_failed_errno(query->call,
				     fail(-EIO, "cannot read the flow log: %s", query->error));
	else
		control_result(host_flow_log, query->call,
			       &(struct packed_report){query->pages.asked});
}

void flow_log_send_replies(struct flow_log *log)
{
	if (log->continued && monotonic_ns() - log->continued->asked_ns > CONTINUE_NS)
		free_query(&log->continued);
	for (size_t i = 0; i < MAX_QUERIES; i++) {
		struct flow_log_query *query = log->queries[i];

		if (!query || (!query->done && monotonic_ns() - query->asked_ns < TIMEOUT_NS))
			continue;
		if (!query->replied)
			reply_to_query(query);
		__atomic_store_n(&query->replied, true, __ATOMIC_RELAXED);
		if (query->done && query->pages.second)
			keep_second_page(log, TAKE_PTR(log->queries[i]));
		else if (query->done || !query->in_job)
			free_query(&log->queries[i]);
	}
}

/* ---- The listener ---------------------------------------------------------------------------- */

/* Continues where the previous dfwd has stopped. The datapath's counters tell how many flows were
 * missed meanwhile. After a long pause, with new counters, or without the logged flows, the whole
 * time is a gap. */
static void resume_flow_log(struct flow_log *log, struct scan_marks *marks, int64_t wall)
{
	const uint64_t away_ns = monotonic_ns() - marks->until_ns;
	const int64_t away = MAX((int64_t)(away_ns / SECOND_NS), 1);
	char path[PATH_MAX];
	const int r = scan_marks_read_flows(
		marks, run_dir_path(instance_of(log), MARKED_FLOWS_FILE, path));

	if (r == 0)
		log->scan.salt = marks->salt;
	log->scan.since_ns = log->scan.done_ns = marks->until_ns;
	log->batch_began = wall - away;
	if (marks->events_lost < log->events_lost) {
		lost_records_note(instance_of(log)->name, SCAN_LOSS_SOURCE,
				  log->events_lost - marks->events_lost,
				  "events were lost while dfwd did not read them");
		log->events_lost = marks->events_lost;
	}
	if (r < 0 || away_ns > AWAY_NS || !log->scan.realised->object->reopened)
		count_loss(log, LOSS_AWAY, (struct loss){away, wall - away, wall});
}

/* Reports the records that the previous dfwd had only in memory when it ended. */
static void report_crash(struct flow_log *log, int64_t wall)
{
	const int64_t since = sooner_of(log->batch_began, wall - (int64_t)(WRITE_NS / SECOND_NS));

	count_loss(log, LOSS_EVENTS, (struct loss){1, since, wall});
	lost_records_note(instance_of(log)->name, SCAN_LOSS_SOURCE, 0,
			  "dfwd or its host has crashed before the last minute was stored");
}

static int open_flow_log(void *part)
{
	struct flow_log *log = part;
	const struct instance *instance = instance_of(log);
	const uint64_t now = monotonic_ns();
	const int64_t wall = time(NULL);
	const struct object *object = log->scan.realised->object;
	char path[PATH_MAX];
	const bool exists = access(state_dir_path(instance, FLOW_DB_FILE, path), F_OK) == 0;
	bool was_cut_off = false;

	log->scan.batch = calloc(1, sizeof(*log->scan.batch));
	if (!log->scan.batch)
		return fail(-ENOMEM, "no memory for the flow log");
	log->scan.salt = log->scan.batch->salt = hash_mix(now);
	log->batch_began = log->written = wall;
	log->events_lost = log->scan.realised->events->losses;
	if (exists)
		log->scan.marks =
			flow_db_resume(path, !object->reopened && !object->joins, &was_cut_off);
	if (log->scan.marks)
		resume_flow_log(log, log->scan.marks, wall);
	else if (exists)
		count_loss(log, LOSS_AWAY, (struct loss){1, 0, wall});
	was_cut_off |= access(run_dir_path(instance, UNWRITTEN_MARK, path), F_OK) == 0;
	if (was_cut_off && is_enabled(log))
		report_crash(log, wall);
	log->scan.slot = DFW_MAX_VPORTS;
	log->scan.logs = true;
	log->write_ns = now + WRITE_NS;
	log->expire_ns = now + WRITE_NS;
	return 0;
}

static void on_flow_log_event(void *part, const struct event_view *view)
{
	struct flow_log *log = part;
	bool is_irreplaceable = false;

	if (!is_enabled(log))
		return;
	if (HEARS(view->event->type) & COPY_EVENTS)
		scan_take_copy(&log->scan, view->event);
	else if (view->event->type == DFW_EVENT_FLOW_CLOSED)
		is_irreplaceable = scan_take_end(&log->scan, view);
	else
		is_irreplaceable = scan_take_drop(&log->scan, view);
	if (is_irreplaceable)
		mark_unwritten(log);
}

/* The datapath reports the ends that the flow log needs without being asked. */
static uint32_t wanted_flow_events(void)
{
	return COPY_EVENTS;
}

/* After a crash, the next dfwd reads again what was not written. But the flow table no longer
 * tells the last bytes of a vport that has left, or the first counts of one that has arrived. */
static void write_soon(struct flow_log *log)
{
	if (is_enabled(log))
		mark_unwritten(log);
	log->write_ns = MIN(log->write_ns, MAX(monotonic_ns(), log->job_ns + (uint64_t)SECOND_NS));
}

/* Scans have skipped the vport so far, and its first flows may be older than the last one. So
 * another scan precedes the write, or the next dfwd would take them for logged. */
static void on_vport_arrives(void *part, const struct vport *vport __attribute__((unused)))
{
	struct flow_log *log = part;

	if (!log->scanning)
		log->scan_ns = 0;
	write_soon(log);
}

static void on_vport_leaves(void *part, const struct vport *vport)
{
	struct flow_log *log = part;

	if (!log->scan.batch)
		return;
	follow_switch(log);
	scan_leaving_vport(&log->scan, vport);
	write_soon(log);
}

static bool await_job(struct flow_log *log)
{
	for (int ms = 0; !reap_job(log) && ms < CLOSE_MS; ms++)
		usleep(1000);
	if (log->job)
		log_warning("the last flows are not in the flow log: the disk is too slow");
	return !log->job;
}

static void close_flow_log(void *part)
{
	struct flow_log *log = part;
	bool idle;

	for (size_t i = 0; i < MAX_QUERIES; i++)
		if (log->queries[i])
			__atomic_store_n(&log->queries[i]->replied, true, __ATOMIC_RELAXED);
	idle = log->scan.batch && await_job(log);
	log->is_closing = true;
	if (idle && is_enabled(log) && (log->scan.until_ns || log->is_irreplaceable))
		begin_job(log);
	scan_close(&log->scan);
	dict_clear(&log->scanners.suspects);
	if (!idle || !await_job(log))
		return;
	for (size_t i = 0; i < MAX_QUERIES; i++)
		free_query(&log->queries[i]);
	free_query(&log->continued);
	arena_free(&log->scan.batch->arena);
	free(TAKE_PTR(log->scan.batch));
}

const struct listener listener_flow_log = {
	.types = HEARS(DFW_EVENT_DROP) | HEARS(DFW_EVENT_VERDICT) | HEARS(DFW_EVENT_FLOW_CLOSED) |
		 COPY_EVENTS,
	.open = open_flow_log,
	.wants = wanted_flow_events,
	.take = on_flow_log_event,
	.vport_arrives = on_vport_arrives,
	.vport_leaves = on_vport_leaves,
	.close = close_flow_log,
};
