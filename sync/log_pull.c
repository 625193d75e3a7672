// SPDX-License-Identifier: GPL-2.0
/* Replicates the cluster log, the signed log of operators' changes. Each host reports its head,
 * one hash over all its entries. A host that sees an unknown head pulls the entries that it lacks
 * from that host, in pages.
 *
 * An entry travels as one line of text. Its name is its hash, and its parents are the earlier
 * entries that it refers to. A head is advertised to all hosts in the registry, but only by the
 * author of an entry, or if no other host covers it by advertising the same. */
#include <errno.h>

#include "sync/core.h"

#define COMPARE_MS  1000
#define RETRY_MS    100 /* after a pull has failed */
#define STALL_MS    250 /* a page that takes longer lets another pull begin */
#define ANNOUNCE_MS 100 /* the longest interval between the heads that an author advertises */
/* A head is advertised after it has been uncovered for this long, plus a random time, so that the
 * first host spares the others. The sum is below the 2 s for which a dying host is suspect. */
#define UNCOVERED_MS	   200
#define JITTER_PER_HOST_MS 20
#define JITTER_MAX_MS	   1500
#define BEHIND_MS	   5000	 /* further delay for a host that has more to pull */
#define REPULL_MS	   10000 /* a host whose head stays different is asked again after this */
/* How long a starting host waits to meet another. It is longer than other hosts take to rediscover
 * a host that they considered dead. */
#define ALONE_MS   15000
#define MEET_MS	   500	/* after meeting the first host: time allowed to learn of the others */
#define LEARN_MS   3000 /* further time allowed for their entries to arrive */
#define PAGE_BYTES (256U << 10)
/* A pull ends after this many bytes of refused lines. Each such line is charged an extra 1 KiB. */
#define BAD_BYTES    (64U << 10)
#define HOST_KEY_LEN 16

static const char *host_key(uint32_t host, char key[HOST_KEY_LEN])
{
	snprintf(key, HOST_KEY_LEN, "%u", host);
	return key;
}

static void compare_at(struct sync *sync, int64_t at)
{
	sync->log.compare_ms = sooner_of(sync->log.compare_ms, at);
	wake(sync, at);
}

/* ---- Serving --------------------------------------------------------------------------------- */

int sync_log_page(const struct sync *sync, const struct page_request *request, struct arena *arena,
		  struct entries_page *page)
{
	const struct entries *set = &sync->log.set;
	const size_t shared = entries_shared(set, request->marks);
	size_t at = set->nr, bytes = 0;

	*page = (struct entries_page){};
	if (request->after) {
		const struct log_entry *last = dict_get(&set->names, request->after);

		if (!last)
			return -EAGAIN;
		do
			at--;
		while (set->items[at] != last);
	}
	while (at > shared && bytes < PAGE_BYTES) {
		at--;
		*list_push(arena, &page->lines) = set->items[at]->line;
		bytes += set->items[at]->bytes;
	}
	if (at > shared)
		page->more_after = set->items[at]->hex_name;
	return 0;
}

/* ---- Pulling --------------------------------------------------------------------------------- */

/* Returns the pull from `host` that is in progress, or a free slot if `host` is 0. Returns NULL if
 * there is none. */
static struct log_pull *find_pull(struct log_state *log, uint32_t host)
{
	for (size_t i = 0; i < LOG_PULLS_MAX; i++)
		if (log->pulls[i].host == host)
			return &log->pulls[i];
	return NULL;
}

static void forget_pull(struct log_pull *pull)
{
	list_for_each (entry, &pull->fetched)
		log_entry_free(*entry);
	free(pull->fetched.items);
	dict_clear(&pull->received);
	dict_clear(&pull->parents);
	*pull = (struct log_pull){};
}

static void fail_pull(struct sync *sync, struct log_pull *pull)
{
	forget_pull(pull);
	compare_at(sync, sync->now + RETRY_MS);
}

/* Adds all pulled entries to the log in one step, so that this host never acts on only a part of
 * another host's log. */
static void finish_pull(struct sync *sync, struct log_pull *pull)
{
	struct log_state *log = &sync->log;
	char key[HOST_KEY_LEN];

	if (sync_log_add(sync, pull->fetched.items, pull->fetched.nr) < 0)
		sync->counters.log_refused++;
	*dict_ensure(&log->pulled, host_key(pull->host, key), free) =
		(struct pulled){pull->head, sync->now + REPULL_MS};
	/* The head that has led to a useless pull may be outdated. */
	if (!pull->fetched.nr)
		sync_ask_report(sync, pull->host);
	forget_pull(pull);
	compare_at(sync, sync->now);
}

/* `after` is the name of the last entry of the previous page, or NULL. */
static void ask_page(struct sync *sync, struct log_pull *pull, const char *after)
{
	uint8_t marks[LOG_MARKS_BYTES];
	const struct page_request request = {entries_marks(&sync->log.set, marks), after};

	pull->asked_ms = sync->now;
	if (sync->env->log_fetch(sync->env->data, pull->host, &request) < 0)
		fail_pull(sync, pull);
}

/* Keeps a received entry until the pull is complete, if it is valid and new. Returns false if it is
 * refused. Entries arrive newest first, since an older entry may be valid only as the parent of a
 * newer one. */
static bool receive_line(struct sync *sync, struct log_pull *pull, const char *line)
{
	_cleanup_entry_ struct log_entry *entry = log_entry_read(line, strlen(line));
	const struct entries *set = &sync->log.set;
	bool is_parent;

	if (!entry || dict_has(&pull->received, entry->hex_name))
		return false;
	is_parent = dict_has(&pull->parents, entry->hex_name) ||
		    dict_has(&set->parents, entry->hex_name);
	if (!dict_has(&set->names, entry->hex_name) && !log_entry_counts(sync, entry, is_parent))
		return false;
	string_set_add(&pull->received, entry->hex_name);
	if (!entries_lack(set, entry))
		return true;
	if (seals_have(&set->seals, &entry->name)) {
		sync_log_add_seal(sync, TAKE_PTR(entry));
		return true;
	}
	list_for_each (parent, &entry->parents)
		string_set_add(&pull->parents, *parent);
	*list_push(NULL, &pull->fetched) = TAKE_PTR(entry);
	return true;
}

static void receive_page(struct sync *sync, struct log_pull *pull, const struct entries_page *page)
{
	list_for_each (line, &page->lines) {
		if (pull->is_outdated || pull->bad_bytes >= BAD_BYTES)
			return;
		if (receive_line(sync, pull, *line)) {
			pull->good_bytes += strlen(*line);
		} else {
			pull->bad_bytes += strlen(*line) + 1024;
			sync->counters.log_refused++;
		}
	}
}

/* Handles a page of another host's log; NULL means that the request has failed. Every page but the
 * last must be full, and only a few entries may be invalid or repeated. So a malicious host can
 * neither exhaust our memory nor keep a pull going indefinitely. */
void sync_log_on_page(struct sync *sync, int64_t wall, uint32_t from,
		      const struct entries_page *page)
{
	struct log_pull *pull = find_pull(&sync->log, from);
	bool is_last, is_full, is_too_large;
	size_t before;

	advance(sync, wall);
	if (!pull)
		return;
	if (!page) {
		fail_pull(sync, pull);
		return;
	}
	before = pull->good_bytes + pull->bad_bytes;
	receive_page(sync, pull, page);
	is_last = !page->more_after || pull->bad_bytes >= BAD_BYTES;
	is_full = pull->good_bytes + pull->bad_bytes >= before + PAGE_BYTES;
	is_too_large = pull->fetched.nr > (size_t)2 * LOG_ENTRIES_MAX ||
		       pull->good_bytes > (size_t)2 * LOG_BYTES_MAX;
	if (pull->is_outdated) {
		forget_pull(pull);
		compare_at(sync, sync->now);
	} else if (is_too_large || (!is_last && !is_full)) {
		fail_pull(sync, pull);
	} else if (is_last) {
		finish_pull(sync, pull);
	} else {
		ask_page(sync, pull, page->more_after);
	}
}

/* Returns false if a pull from that host runs already, or too many others do. */
static bool begin_pull(struct sync *sync, uint32_t host)
{
	struct log_pull *pull = find_pull(&sync->log, 0);
	struct host_info info = {};

	if (!pull || find_pull(&sync->log, host))
		return false;
	sync_host_info(sync, host, &info);
	*pull = (struct log_pull){.host = host, .head = info.head};
	ask_page(sync, pull, NULL);
	return true;
}

/* Returns when all running pulls count as stalled. One pull at a time is enough while its pages
 * arrive, but a host that does not answer must not hold up a policy. */
static int64_t stalled_ms(const struct sync *sync)
{
	int64_t at = sync->now;

	for (size_t i = 0; i < LOG_PULLS_MAX; i++)
		if (sync->log.pulls[i].host)
			at = higher_ms(at, sync->log.pulls[i].asked_ms + STALL_MS);
	return at;
}

/* ---- Comparing heads ------------------------------------------------------------------------- */

void log_pull_update_head(struct sync *sync)
{
	struct log_state *log = &sync->log;

	if (log->hashed_at == log->set.changes)
		return;
	log->hashed_at = log->set.changes;
	memmove(log->heads + 1, log->heads, sizeof(log->heads) - sizeof(log->heads[0]));
	log->heads[0] = entries_head(&log->set);
	log->uncovered_ms = 0;
	if (sync->started)
		host_report_update(sync);
}

/* Whether a host with this head has no entry that this one lacks. */
static bool is_known_head(const struct log_state *log, const struct digest *head)
{
	for (size_t i = 0; i < LOG_HEADS; i++)
		if (digest_equal(head, &log->heads[i]))
			return true;
	return digest_is_zero(head);
}

struct head_scan {
	uint32_t living;    /* how many other hosts are alive, */
	uint32_t unheard;   /* how many of those may have entries that were not pulled yet, */
	uint32_t differing; /* and how many may be asked now */
	uint32_t chosen;    /* a random host of those that may be asked; 0: none */
	bool is_covered;    /* another host advertises our head */
};

static bool advertises_our_head(const struct sync *sync, const struct member *member)
{
	struct host_info info;

	return member->state == MEMBER_ALIVE &&
	       host_info_published(sync, member->host, &info) == 0 && !info.head_is_covered &&
	       digest_equal(&info.head, &sync->log.heads[0]);
}

static void scan_head(struct sync *sync, struct member *member, struct head_scan *scan)
{
	const struct sync_env *env = sync->env;
	const uint32_t host = member->host;
	struct log_state *log = &sync->log;
	const struct pulled *pulled;
	char key[HOST_KEY_LEN];
	struct host_info info;

	if (member->state >= MEMBER_DEAD)
		return;
	if (env->host_admitted && !env->host_admitted(env->data, host))
		return;
	scan->living++;
	scan->is_covered = scan->is_covered || advertises_our_head(sync, member);
	/* The member's next report may come only after we have forgotten that head. */
	if (!member->report.head_is_covered)
		member->report.head_is_covered = is_known_head(log, &member->report.head);
	if (sync_host_info(sync, host, &info) < 0) {
		scan->unheard++;
		return;
	}
	if (info.head_is_covered || is_known_head(log, &info.head))
		return;
	pulled = dict_get(&log->pulled, host_key(host, key));
	if (!pulled || !digest_equal(&pulled->head, &info.head))
		scan->unheard++;
	else if (sync->now < pulled->again_ms)
		return;
	if (find_pull(log, host))
		return;
	/* Choose among the candidates at random (reservoir sampling), so that a host that never
	 * answers cannot keep us from pulling from the others. */
	scan->differing++;
	if (random_below(env, scan->differing) == 0)
		scan->chosen = host;
}

static void judge_progress(struct sync *sync, const struct head_scan *scan)
{
	struct log_state *log = &sync->log;

	if (scan->living)
		log->alone_ms = sooner_of(log->alone_ms, sync->now + MEET_MS);
	if (sync->now < log->alone_ms)
		compare_at(sync, log->alone_ms);
	log->caught_up = !scan->unheard && sync->now >= log->alone_ms;
	if (!log->caught_up)
		return;
	/* Having caught up proves nothing until our registry has matched a peer's. Before that, the
	 * other hosts' heads may be outdated ones that were loaded from our disk. */
	if (scan->living)
		log->informed |= sync->in_step;
	else
		log->informed |= dict_size(dict_get(&log->set.records, "host")) <= 1;
}

/* Sees to it that some host advertises our head, and that this one advertises no outdated head. */
static void keep_head_advertised(struct sync *sync, bool is_covered)
{
	const uint64_t jitter_ms =
		MIN(JITTER_PER_HOST_MS * sync_alive(sync), (size_t)JITTER_MAX_MS);
	const bool advertises = !sync->info.head_is_covered;
	struct log_state *log = &sync->log;
	int64_t at;

	if (advertises && digest_equal(&sync->info.head, &log->heads[0]))
		return;
	if (is_covered) {
		log->uncovered_ms = 0;
		if (advertises)
			host_info_publish(sync, true);
		return;
	}
	if (!log->uncovered_ms)
		log->uncovered_ms =
			sync->now + UNCOVERED_MS + (int64_t)random_below(sync->env, jitter_ms);
	at = log->uncovered_ms;
	if (!log->caught_up)
		at += BEHIND_MS;
	if (sync->now < at)
		compare_at(sync, at);
	else
		host_info_publish(sync, false);
}

static void compare_heads(struct sync *sync)
{
	const struct hostmap *members = &sync->members.map;
	struct log_state *log = &sync->log;
	struct head_scan scan = {};

	log->compared_ms = sync->now;
	log->compare_ms = sync->now + COMPARE_MS;
	for (size_t i = 0; i < members->nr; i++)
		scan_head(sync, members->values[i], &scan);
	judge_progress(sync, &scan);
	if (sync->started && !log->has_appended)
		keep_head_advertised(sync, scan.is_covered);
	if (log->expected && begin_pull(sync, log->expected))
		log->expected = 0;
	if (!scan.chosen)
		return;
	if (sync->now >= stalled_ms(sync))
		begin_pull(sync, scan.chosen);
	compare_at(sync, higher_ms(stalled_ms(sync), sync->now + RETRY_MS));
}

/* Whether the host has entries to pull, or can no longer advertise a head. */
static bool needs_prompt_comparison(const struct sync *sync, uint32_t host)
{
	const struct member *member = members_find(&sync->members, host);
	struct host_info info;

	if (!member || sync_host_info(sync, host, &info) < 0)
		return false;
	if (member->state != MEMBER_ALIVE)
		return true;
	return !info.head_is_covered && !is_known_head(&sync->log, &info.head);
}

/* Schedules a comparison of heads, after another host has changed. A comparison looks at every
 * host, so the larger the cluster, the longer it is delayed to batch such changes. */
void log_pull_on_host(struct sync *sync, uint32_t host)
{
	int64_t pause_ms = (int64_t)sync_alive(sync) / 32;

	if (!needs_prompt_comparison(sync, host))
		pause_ms *= 32;
	compare_at(sync, higher_ms(sync->now, sync->log.compared_ms + pause_ms));
}

void sync_log_expect(struct sync *sync, uint32_t host)
{
	if (!members_find(&sync->members, host))
		return;
	sync->log.expected = host;
	compare_at(sync, sync->now);
}

struct sync_log_status sync_log_status(const struct sync *sync)
{
	const struct log_state *log = &sync->log;

	return (struct sync_log_status){
		.head = log->heads[0],
		.has_seal = log->has_seal,
		.caught_up = log->caught_up,
		.informed = log->informed,
		.is_starting = sync->now < log->alone_ms + LEARN_MS,
	};
}

/* ---- Ticks ----------------------------------------------------------------------------------- */

void log_pull_tick(struct sync *sync)
{
	log_pull_update_head(sync);
	if (sync->now >= sync->log.compare_ms)
		compare_heads(sync);
	wake(sync, sync->log.compare_ms);
}

void log_pull_announce(struct sync *sync)
{
	struct log_state *log = &sync->log;

	log_pull_update_head(sync);
	if (!sync->started || !log->has_appended)
		return;
	if (sync->now < log->announce_ms) {
		wake(sync, log->announce_ms);
		return;
	}
	/* Each announcement costs all hosts a signature to check, so they are rarer in a large
	 * cluster. */
	log->announce_ms = sync->now + sooner_of(10 * (int64_t)sync_alive(sync), ANNOUNCE_MS);
	log->has_appended = false;
	host_info_publish(sync, false);
}

void log_pull_init(struct sync *sync)
{
	struct log_state *log = &sync->log;

	log->compare_ms = log->compared_ms = log->announce_ms = sync->now;
	/* A host without seeds knows of no other that it could wait for. */
	if (sync->config.nr_seeds)
		log->alone_ms = sync->now + ALONE_MS;
	else
		log->alone_ms = sync->now - LEARN_MS;
}

void log_pull_free(struct sync *sync)
{
	for (size_t i = 0; i < LOG_PULLS_MAX; i++)
		forget_pull(&sync->log.pulls[i]);
	dict_clear(&sync->log.pulled);
}
