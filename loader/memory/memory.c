// SPDX-License-Identifier: GPL-2.0
#include <pthread.h>
#include <sys/resource.h>

#include <dfw/api.h>

#include "clock.h"
#include "hash.h"
#include "json.h"
#include "log.h"
#include "memory.h"
#include "question.h"

#define TOUR_NS	      (2 * SECOND_NS)
#define LONGEST_PAUSE (10 * SECOND_NS) /* after a long tour */
#define STEP_NS	      3000000LL	       /* the work in one tick, on average */
#define MOST_CREDIT   (50 * STEP_NS)
#define WRITE_NS      (60 * SECOND_NS)
#define RETRY_NS      (10 * SECOND_NS) /* after a write that has failed */
#define EXPIRE_NS     (3600 * SECOND_NS)
#define FRESH_NS      (2 * SECOND_NS) /* a question waits so long for a tour */
#define PATIENCE_NS   (12 * SECOND_NS)
#define AWAY_NS	      (30 * SECOND_NS) /* a shorter pause counts only by its lost flows */
#define EARLY_TALKS   32768	       /* so many sums are written before their time */
#define CLOSE_MS      3000
#define MAX_UNTRUSTED 4
/* In the run directory: the tour_marks up to which the flows are on disk. */
#define STORED_FILE "flows.stored"

struct memory_question {
	json_t *arguments;
	struct memory_asker asker;
	uint64_t asked_ns;
	bool untrusted;
	bool in_job;
	bool replied; /* the helper thread reads it */
	bool done;
	char *answer; /* NULL: see `error` */
	char error[256];
};

/* Until `done`, all of it belongs to the helper thread. */
struct memory_job {
	pthread_t thread;
	bool done;
	struct batch *batch;
	struct archive archive;
	bool expires;
	bool stored, wrote;
	uint64_t began_ns;
	struct loss losses[NR_LOSSES]; /* that are not on disk */
	int64_t fresh[NR_LOSSES];      /* the counts that the job itself has added */
	int64_t batch_began;
	char trouble[256];
	char stored_path[PATH_MAX];
	struct tour_marks *marks; /* NULL: the batch ends within a tour */
	struct cluster_copy cluster;
	struct memory_question *questions[MAX_QUESTIONS];
	size_t nr_questions;
};

static const struct instance *instance_of_memory(const struct memory *memory)
{
	return memory->tour.realised->instance;
}

/* ---- The helper thread ----------------------------------------------------------------------- */

static void job_loses(struct memory_job *job, enum memory_loss reason, int64_t count)
{
	loss_add(&job->losses[reason], (struct loss){count, job->batch_began, job->archive.now});
	job->fresh[reason] += count;
}

/* After a boot, only the file knows when dfwd ran last. */
static int open_job_archive(struct memory_job *job)
{
	struct loss *away = &job->losses[LOSS_AWAY];

	if (archive_open(&job->archive) < 0)
		return -1;
	if (away->count && !away->since) {
		away->since = sooner_of(job->archive.until, away->until);
		away->since = away->since < 1 ? 1 : away->since;
		away->count += away->until - away->since;
		job->fresh[LOSS_AWAY] += away->until - away->since;
	}
	return 0;
}

/* Closes the archive after an error, and explains that in `text`. */
static void give_archive_up(struct memory_job *job, char text[256])
{
	struct archive *archive = &job->archive;

	job_loses(job, LOSS_DAMAGED, archive->damaged);
	archive->begun = archive->damaged ? archive->now : archive->begun;
	snprintf(text, 256, "%s: %s%s", ARCHIVE_FILE,
		 archive->error[0] ? archive->error : "no memory",
		 archive->damaged ? "; it is put aside, and the history begins anew" : "");
	archive_close(archive);
	archive->error[0] = '\0';
	archive->damaged = false;
}

/* Counts the flows of a batch that is not stored. */
static void count_unwritten(struct memory_job *job)
{
	int64_t flows = 0;

	for (const struct talk *talk = job->batch->first; talk; talk = talk->next)
		flows += talk->flows;
	job_loses(job, LOSS_UNWRITTEN, flows ?: job->batch->first != NULL);
}

static bool job_is_empty(const struct memory_job *job)
{
	bool any = job->batch->first;

	for (int i = 0; i < NR_LOSSES; i++)
		any |= job->losses[i].count != 0;
	return !any;
}

static void *run_memory_job(void *data)
{
	struct memory_job *job = data;
	struct archive *archive = &job->archive;
	const bool idle = job_is_empty(job) && (!job->expires || access(archive->path, F_OK));

	setpriority(PRIO_PROCESS, 0, 10); /* Linux sets it for this thread alone. */
	job->wrote = !idle && open_job_archive(job) == 0 &&
		     archive_write(archive, job->batch, job->losses, job->expires) == 0;
	job->stored = idle || job->wrote;
	if (job->stored) {
		memset(job->losses, 0, sizeof(job->losses));
		for (int i = 0; i < NR_LOSSES; i++)
			job->fresh[i] += archive->crowded[i];
	} else {
		give_archive_up(job, job->trouble);
		count_unwritten(job);
	}
	if (job->stored && job->marks)
		file_replace(job->stored_path, job->marks, TOUR_MARKS_BYTES(job->marks->nr));
	for (size_t i = 0; i < job->nr_questions; i++) {
		struct memory_question *question = job->questions[i];

		if (archive->db || open_job_archive(job) == 0)
			question->answer =
				question_answer(archive, &job->cluster, question->arguments,
						job->losses, job->trouble, &question->replied);
		if (question->answer)
			continue;
		give_archive_up(job, question->error);
		memcpy(job->trouble, question->error, sizeof(job->trouble));
	}
	archive_close(archive);
	policy_free(job->cluster.policy);
	arena_free(&job->batch->arena);
	__atomic_store_n(&job->done, true, __ATOMIC_RELEASE);
	return NULL;
}

/* ---- Jobs ------------------------------------------------------------------------------------ */

static int copy_cluster_for_job(void *data)
{
	struct memory *memory = data;

	cluster_copy_take(&memory->job->cluster, &memory->job->batch->arena, memory->tour.realised);
	return 0;
}

/* Whether the question need not wait for a tour any longer. */
static bool question_is_ripe(const struct memory *memory, const struct memory_question *question)
{
	return question && !question->in_job && !question->replied &&
	       ((!memory->touring && memory->tour.until_ns > question->asked_ns) ||
		monotonic_ns() - question->asked_ns > FRESH_NS);
}

static void memory_loses(struct memory *memory, enum memory_loss reason, struct loss loss)
{
	loss_add(&memory->unstored[reason], loss);
	memory->totals[reason] += loss.count;
}

static void end_memory_job(struct memory *memory)
{
	struct memory_job *job = TAKE_PTR(memory->job);

	for (int i = 0; i < NR_LOSSES; i++) {
		loss_add(&memory->unstored[i], job->losses[i]);
		memory->totals[i] += job->fresh[i];
	}
	memory->written = job->wrote ? job->archive.now : job->archive.begun;
	if (job->trouble[0])
		memory->write_ns = monotonic_ns() + RETRY_NS;
	for (size_t i = 0; i < job->nr_questions; i++)
		job->questions[i]->done = true;
	if (job->trouble[0] && strcmp(job->trouble, memory->trouble) != 0)
		log_warning("the history of flows is not kept: %s", job->trouble);
	else if (!job->trouble[0] && memory->trouble[0])
		log_notice("the history of flows is kept again");
	memcpy(memory->trouble, job->trouble, sizeof(memory->trouble));
	free(job->marks);
	free(job->batch);
	free(job);
}

/* Hands the batch and the ripe questions to a new helper thread. Without memory they wait. */
static void begin_memory_job(struct memory *memory)
{
	const struct instance *instance = instance_of_memory(memory);
	_cleanup_free_ struct memory_job *new = calloc(1, sizeof(*new));
	_cleanup_free_ struct batch *next = calloc(1, sizeof(*next));
	struct memory_job *job = new;
	const uint64_t now = monotonic_ns();

	if (!job || !next)
		return;
	memory->job = TAKE_PTR(new);
	memory->write_ns = now + WRITE_NS;
	job->expires = now >= memory->expire_ns;
	if (job->expires)
		memory->expire_ns = now + EXPIRE_NS;
	tour_leave_batch(&memory->tour);
	job->batch = memory->tour.batch;
	next->salt = job->batch->salt;
	memory->tour.batch = TAKE_PTR(next);
	if (!memory->touring && !instance->detached && memory->tour.until_ns)
		job->marks = tour_mark(&memory->tour);
	if (job->marks)
		job->marks->events_lost = memory->events_lost;
	run_dir_path(instance, STORED_FILE, job->stored_path);
	state_dir_path(instance, ARCHIVE_FILE, job->archive.path);
	job->archive.days = instance->config.history_days;
	job->archive.max_bytes = (int64_t)instance->config.history_size << 20;
	job->archive.now = time(NULL);
	job->archive.begun = memory->written;
	job->began_ns = now;
	job->batch_began = sooner_of(memory->batch_began, job->archive.now);
	memory->batch_began = job->archive.now;
	memcpy(job->losses, memory->unstored, sizeof(job->losses));
	memset(memory->unstored, 0, sizeof(memory->unstored));
	for (int i = 0; i < NR_LOSSES; i++) {
		loss_add(&job->losses[i],
			 (struct loss){job->batch->losses[i], job->batch_began, job->archive.now});
		memory->totals[i] += job->batch->losses[i];
	}
	for (size_t i = 0; i < MAX_QUESTIONS; i++)
		if (question_is_ripe(memory, memory->questions[i])) {
			memory->questions[i]->in_job = true;
			job->questions[job->nr_questions++] = memory->questions[i];
		}
	if ((!job->nr_questions || arena_try(copy_cluster_for_job, memory) == 0) &&
	    pthread_create(&job->thread, NULL, run_memory_job, job) == 0)
		return;
	strcpy(job->trouble, "no memory for a thread");
	count_unwritten(job);
	arena_free(&job->batch->arena);
	end_memory_job(memory);
}

/* Returns whether no helper thread runs now. */
static bool reap_memory_job(struct memory *memory)
{
	if (memory->job && __atomic_load_n(&memory->job->done, __ATOMIC_ACQUIRE)) {
		pthread_join(memory->job->thread, NULL);
		end_memory_job(memory);
	}
	return !memory->job;
}

static bool memory_is_on(const struct memory *memory)
{
	return memory->tour.batch && instance_of_memory(memory)->config.history_days;
}

/* While the history is switched off, no flow is due. */
static void stop_touring(struct memory *memory)
{
	if (memory->tour.until_ns || memory->tour.marks)
		tour_close(&memory->tour);
	memory->touring = false;
	memory->tour.until_ns = 0;
	memory->tour.since_ns = monotonic_ns();
}

/* Counts the time while the history is switched off, and the lost events while it is on. */
static void count_missed(struct memory *memory)
{
	const uint64_t lost = memory->tour.realised->events->losses;
	const bool on = memory_is_on(memory);
	const int64_t now = on && !memory->off_at ? 0 : time(NULL);

	if (on && lost > memory->events_lost)
		memory->tour.batch->losses[LOSS_EVENTS] += (int64_t)(lost - memory->events_lost);
	memory->events_lost = lost;
	if (memory->off_at && now > memory->off_at)
		memory_loses(memory, LOSS_OFF,
			     (struct loss){now - memory->off_at, memory->off_at, now});
	else if (!on && !memory->off_at)
		memory_loses(memory, LOSS_OFF, (struct loss){1, now, now});
	memory->off_at = on ? 0 : now;
}

static void step_tour(struct memory *memory)
{
	const uint64_t began_ns = monotonic_ns();
	const bool over = tour_step(&memory->tour, began_ns + STEP_NS);
	const uint64_t now = monotonic_ns();
	const int64_t took_ns = (int64_t)(now - memory->tour_ns);

	memory->credit_ns -= sooner_of((int64_t)(now - began_ns), memory->credit_ns);
	if (!over)
		return;
	memory->tour_ns += TOUR_NS + (uint64_t)sooner_of(3 * took_ns, LONGEST_PAUSE);
	memory->touring = false;
}

bool memory_hurry(struct memory *memory)
{
	bool waits = false;

	if (!memory->touring || memory->credit_ns < STEP_NS || !memory_is_on(memory))
		return false;
	for (size_t i = 0; i < MAX_QUESTIONS; i++)
		waits |= memory->questions[i] && !memory->questions[i]->in_job;
	if (waits)
		step_tour(memory);
	return waits;
}

void memory_tick(struct memory *memory)
{
	bool asked = false, ripe = false;

	reap_memory_job(memory);
	count_missed(memory);
	if (!memory_is_on(memory)) {
		stop_touring(memory);
		return;
	}
	for (size_t i = 0; i < MAX_QUESTIONS; i++)
		asked |= memory->questions[i] && !memory->questions[i]->in_job &&
			 memory->questions[i]->asked_ns >= memory->tour.until_ns;
	if (!memory->touring && (asked || monotonic_ns() >= memory->tour_ns)) {
		tour_begin(&memory->tour);
		memory->tour_ns = monotonic_ns();
		memory->touring = true;
	}
	memory->credit_ns = sooner_of(memory->credit_ns + STEP_NS, MOST_CREDIT);
	if (memory->touring)
		step_tour(memory);
	for (size_t i = 0; i < MAX_QUESTIONS; i++)
		ripe |= question_is_ripe(memory, memory->questions[i]);
	if (!memory->job && (ripe || memory->tour.batch->talks.nr >= EARLY_TALKS ||
			     (!memory->touring && monotonic_ns() >= memory->write_ns)))
		begin_memory_job(memory);
	reap_memory_job(memory);
}

json_t *memory_status(const struct memory *memory)
{
	static const char *const names[] = {MEMORY_LOSSES(MEMORY_LOSS_NAME)};
	const struct instance *instance = instance_of_memory(memory);
	const char *error = memory->job && monotonic_ns() - memory->job->began_ns > WRITE_NS
				    ? "the disk is too slow"
				    : memory->trouble;
	json_t *losses = json_object();
	char path[PATH_MAX];

	state_dir_path(instance, ARCHIVE_FILE ".damaged", path);
	for (int i = 0; i < NR_LOSSES && memory->tour.batch; i++)
		json_object_set_new(
			losses, names[i],
			json_integer(memory->totals[i] + memory->tour.batch->losses[i]));
	return json_pack("{s:I, s:s?, s:s?, s:o}", "days",
			 (json_int_t)instance->config.history_days, "error",
			 memory_is_on(memory) && error[0] ? error : NULL, "damaged",
			 access(path, F_OK) == 0 ? path : NULL, "losses", losses);
}

/* Returns false without memory. */
static bool add_first_host(json_t *hosts, const json_t *names, const char *name, const char *host,
			   uint64_t epoch)
{
	if (!json_object_get(names, name))
		return true;
	if (!json_object_get(hosts, name))
		json_object_set_new(hosts, name, json_object());
	return json_object_set_new(json_object_get(hosts, name),
				   EPOCH_HAS_MOVED(epoch) ? "*" : host, json_true()) == 0;
}

json_t *memory_first_hosts(const struct memory *memory, const json_t *names)
{
	const struct remote_vports *remote = &memory->tour.realised->remote;
	const struct vports *vports = memory->tour.realised->vports;
	_cleanup_json_ json_t *hosts = json_object();
	bool good = true;

	for (size_t i = 0; i < remote->nr; i++)
		good &= add_first_host(hosts, names, remote->list[i]->vport.name,
				       remote->list[i]->host ?: "*", remote->list[i]->epoch);
	for (size_t i = 0; i < vports->nr; i++)
		good &= add_first_host(hosts, names, vports->list[i]->spec->name, "",
				       vports->list[i]->spec->epoch);
	return good ? TAKE_PTR(hosts) : NULL;
}

/* ---- Questions ------------------------------------------------------------------------------- */

int memory_ask(struct memory *memory, const json_t *arguments, bool untrusted,
	       struct memory_asker *asker)
{
	struct memory_question *question, **place = NULL;
	size_t nr_untrusted = 0;

	if (!memory_is_on(memory))
		return fail(-EIO, "no history of flows is kept: history-days is 0");
	for (size_t i = 0; i < MAX_QUESTIONS; i++) {
		nr_untrusted += memory->questions[i] && memory->questions[i]->untrusted;
		place = place ?: memory->questions[i] ? NULL : &memory->questions[i];
	}
	if (!place || (untrusted && nr_untrusted >= MAX_UNTRUSTED))
		return fail(-EBUSY,
			    "too many questions about the history of flows wait: try again");
	question = malloc(sizeof(*question));
	if (!question)
		return -ENOMEM;
	*question = (struct memory_question){.arguments = json_deep_copy(arguments),
					     .asker = *asker,
					     .asked_ns = monotonic_ns(),
					     .untrusted = untrusted};
	if (arguments && !question->arguments) {
		free(question);
		return -ENOMEM;
	}
	*place = question;
	asker->waits = true;
	return 0;
}

static void free_memory_question(struct memory_question **question)
{
	json_decref((*question)->arguments);
	free((*question)->answer);
	free(TAKE_PTR(*question));
}

json_t *memory_next_reply(struct memory *memory, struct memory_asker *asker)
{
	json_t *reply = NULL;

	for (size_t i = 0; i < MAX_QUESTIONS && !reply; i++) {
		struct memory_question *question = memory->questions[i];

		if (!question ||
		    (!question->done && monotonic_ns() - question->asked_ns < PATIENCE_NS))
			continue;
		/* As one string, a long answer costs dfwd and dfwsyncd little time. */
		if (!question->replied && question->done && question->answer)
			reply = json_pack("{s:i, s:{s:o}}", "status", DFW_DONE, "result", "text",
					  json_string_nocheck(question->answer));
		else if (!question->replied)
			reply = json_pack("{s:i, s:s+}", "status", DFW_FAILED, "error",
					  "cannot read the history of flows: ",
					  question->done ? question->error
							 : "the disk is too slow");
		*asker = question->asker;
		__atomic_store_n(&question->replied, true, __ATOMIC_RELAXED);
		if (question->done || !question->in_job)
			free_memory_question(&memory->questions[i]);
	}
	return reply;
}

/* ---- The listener ---------------------------------------------------------------------------- */

/* Returns the malloc'd marks of the previous dfwd, or NULL. */
static struct tour_marks *read_marks(const struct instance *instance)
{
	const struct tour_marks *marks;
	char path[PATH_MAX], *data;
	size_t bytes;

	if (file_read(run_dir_path(instance, STORED_FILE, path), TOUR_MARKS_BYTES(DFW_MAX_VPORTS),
		      &data, &bytes) < 0)
		return NULL;
	marks = (void *)data;
	if (bytes >= sizeof(*marks) && marks->nr <= DFW_MAX_VPORTS &&
	    bytes == TOUR_MARKS_BYTES(marks->nr) && marks->until_ns <= monotonic_ns())
		return (void *)data;
	free(data);
	return NULL;
}

/* The datapath's counts tell the losses of a pause, unless the datapath is new. */
static void resume_memory(struct memory *memory, const struct tour_marks *marks, int64_t wall)
{
	const uint64_t away_ns = monotonic_ns() - marks->until_ns;
	const int64_t away = (int64_t)(away_ns / SECOND_NS) ?: 1;

	memory->tour.since_ns = marks->until_ns;
	memory->batch_began = wall - away;
	if (marks->events_lost < memory->events_lost)
		memory->events_lost = marks->events_lost;
	if (away_ns > AWAY_NS || !memory->tour.realised->object->reopened)
		memory_loses(memory, LOSS_AWAY, (struct loss){away, wall - away, wall});
}

static int open_memory(void *part)
{
	struct memory *memory = part;
	const struct instance *instance = instance_of_memory(memory);
	const uint64_t now = monotonic_ns();
	const int64_t wall = time(NULL);
	char path[PATH_MAX];

	memory->tour.batch = calloc(1, sizeof(*memory->tour.batch));
	if (!memory->tour.batch)
		return fail(-ENOMEM, "no memory for the history of flows");
	memory->batch_began = memory->written = wall;
	memory->events_lost = memory->tour.realised->events->losses;
	memory->tour.marks = read_marks(instance);
	if (memory->tour.marks)
		resume_memory(memory, memory->tour.marks, wall);
	else if (access(state_dir_path(instance, ARCHIVE_FILE, path), F_OK) == 0)
		memory_loses(memory, LOSS_AWAY, (struct loss){1, 0, wall});
	memory->tour.batch->salt = hash_mix(now);
	memory->tour.slot = DFW_MAX_VPORTS;
	memory->write_ns = now + WRITE_NS;
	memory->expire_ns = now + WRITE_NS;
	return 0;
}

static void remember_drop(void *part, const struct event_view *view)
{
	struct memory *memory = part;

	if (memory_is_on(memory))
		tour_take_drop(&memory->tour, view);
}

static void remember_leaving(void *part, const struct vport *vport)
{
	struct memory *memory = part;

	if (memory_is_on(memory))
		tour_last_visit(&memory->tour, vport);
	else
		stop_touring(memory);
}

static bool await_memory_job(struct memory *memory)
{
	for (int ms = 0; !reap_memory_job(memory) && ms < CLOSE_MS; ms++)
		usleep(1000);
	if (memory->job)
		log_warning("the last flows are not in the history: the disk is too slow");
	return !memory->job;
}

static void close_memory(void *part)
{
	struct memory *memory = part;
	bool idle;

	for (size_t i = 0; i < MAX_QUESTIONS; i++)
		if (memory->questions[i])
			__atomic_store_n(&memory->questions[i]->replied, true, __ATOMIC_RELAXED);
	idle = memory->tour.batch && await_memory_job(memory);
	if (idle && memory_is_on(memory) && memory->tour.until_ns)
		begin_memory_job(memory);
	tour_close(&memory->tour);
	if (!idle || !await_memory_job(memory))
		return;
	for (size_t i = 0; i < MAX_QUESTIONS; i++)
		if (memory->questions[i])
			free_memory_question(&memory->questions[i]);
	arena_free(&memory->tour.batch->arena);
	free(TAKE_PTR(memory->tour.batch));
}

const struct listener listener_memory = {
	.types = HEARS(DFW_EVENT_DROP) | HEARS(DFW_EVENT_VERDICT),
	.open = open_memory,
	.take = remember_drop,
	.vport_leaves = remember_leaving,
	.close = close_memory,
};
