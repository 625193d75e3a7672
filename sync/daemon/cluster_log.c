// SPDX-License-Identifier: GPL-2.0
/* The cluster log: signs and verifies entries, keeps them on disk, and pulls them from other
 * hosts. */
#include <errno.h>
#include <time.h>

#include <sodium.h>

#include "api/model/bundle.h"
#include "json.h"
#include "log.h"
#include "sync/daemon/control.h"
#include "sync/daemon/daemon.h"

#define LOOK_MS	     1000
#define PULL_MS	     5000  /* the timeout for one page */
#define SEAL_MS	     3000  /* the wait for the seal of a new trust bundle */
#define REPULL_MS    10000 /* a host whose head stays different is asked again after this */
#define ALONE_MS     15000 /* longer than other hosts take to find one that was dead (M4) */
#define MEET_MS	     500   /* from meeting one host until the others are known */
#define PAUSE_MAX_MS 60000 /* between tries of a record that the cluster log refuses */
#define REWRITE_MS   5000
#define PAGE_BYTES   (256U << 10)
#define BAD_BYTES    (64U << 10) /* refused lines that end a pull; each counts 1 KiB more */
#define CLOCK_SHIFT  18		 /* from the ceiling of terms to that of clocks */
#define LISTED_MAX   10		 /* members of an entry in cluster-log-list */
#define BASE64	     sodium_base64_VARIANT_ORIGINAL

static void note_log_error(struct cluster_log *log, int r, const char *what)
{
	if (!log->error[0])
		log_errno(r, "%s", what);
	snprintf(log->error, sizeof(log->error), "%s: %s", what,
		 r == -E2BIG ? "it is full" : strerror(-r));
}

/* ---- Storage --------------------------------------------------------------------------------- */

static void load_line(void *data, const char *line, bool applied)
{
	struct cluster_log *log = data;
	struct log_entry *entry = log_entry_read(line, strlen(line));

	if (!entry || entries_add(&log->set, entry, time(NULL)) < 0)
		log->rewrite = true;
	if (applied)
		dict_clear(&log->set.changed);
}

static void read_log(struct syncd *d)
{
	struct cluster_log *log = &d->log;

	if (disk_log_each(&d->disk, load_line, log) < 0)
		log->rewrite = true;
	log->unmarked = dict_size(&log->set.changed);
	if (log->rewrite)
		log_error("the cluster log is damaged; lost entries are fetched from other hosts");
}

/* Entries that cannot be written stay in memory, and reach other hosts all the same. */
static void check_written(struct cluster_log *log, int r)
{
	if (r == 0)
		return;
	log->rewrite = true;
	note_log_error(log, r, "cannot write the cluster log");
}

static int rewrite_log(struct syncd *d)
{
	const struct entries *set = &d->log.set;
	_cleanup_arena_ struct arena arena = {};
	struct string_list lines = {};

	for (size_t i = 0; i < set->nr; i++)
		*list_push(&arena, &lines) = set->items[i]->line;
	return disk_log_replace(&d->disk, &lines);
}

/* The table is rewritten only here: a removal must not leave it before dfwd has made it. */
void cluster_log_mark_applied(struct syncd *d)
{
	struct cluster_log *log = &d->log;
	int r;

	if (log->unmarked && !log->rewrite)
		check_written(log, disk_log_mark_applied(&d->disk));
	log->unmarked = false;
	if (!log->rewrite || d->loop.now_ms < log->rewrite_ms)
		return;
	log->rewrite_ms = d->loop.now_ms + REWRITE_MS;
	r = rewrite_log(d);
	log->rewrite = r < 0;
	if (r < 0)
		note_log_error(log, r, "cannot write the cluster log");
	else
		log->error[0] = '\0';
}

/* Adds the entries, the last one first, and sets them to NULL. Returns 0, or the last error of
 * entries_add(). */
static int keep_entries(struct syncd *d, struct log_entry **entries, size_t nr)
{
	struct cluster_log *log = &d->log;
	_cleanup_arena_ struct arena arena = {};
	struct string_list lines = {};
	int r = 0;

	for (size_t i = nr; i-- > 0;) {
		const char *line = arena_strdup(&arena, entries[i]->line);
		const size_t before = log->set.nr;
		const int added = entries_add(&log->set, TAKE_PTR(entries[i]), time(NULL));

		if (added < 0)
			r = added;
		if (added > 0)
			*list_push(&arena, &lines) = line;
		log->rewrite |= added > 0 && log->set.nr <= before;
	}
	if (lines.nr) {
		check_written(log, disk_log_append(&d->disk, &lines));
		loop_wake(&d->loop, d->loop.now_ms);
	}
	log->unmarked |= dict_size(&log->set.changed) > 0;
	if (r < 0)
		note_log_error(log, r, "the cluster log takes no entry");
	return r;
}

/* ---- Signatures ------------------------------------------------------------------------------ */

/* Has a host signed the entry that is an operator now? */
static bool is_signed_entry(const struct syncd *d, const struct log_entry *entry)
{
	const char *signature = entry->signature;
	const char *text = entry->text;
	const json_int_t serial = entry->serial;
	uint8_t bytes[OPERATOR_SIGNATURE_MAX];
	size_t nr;

	return entry->host <= HOST_ID_MAX && serial > 0 &&
	       sodium_base642bin(bytes, sizeof(bytes), signature, (size_t)(text - 1 - signature),
				 NULL, &nr, NULL, BASE64) == 0 &&
	       operator_verify(d, SIGNED_HISTORY, (uint32_t)entry->host, (uint64_t)serial, text,
			       strlen(text), (struct slice){bytes, (uint16_t)nr}) == 0;
}

uint32_t cluster_log_ceiling(const struct syncd *d)
{
	const uint64_t version = d->cluster.identity->trust_bundle.version;

	return version < 15000 ? (1U << 28) + ((uint32_t)version << 18) : UINT32_MAX - 1;
}

/* Invariant L9: refuse terms and clocks above the limit, so that no host can exhaust them. */
static bool is_below_ceiling(const struct syncd *d, const struct log_entry *entry)
{
	const json_t *content = entry->content;
	const int64_t ceiling = cluster_log_ceiling(d);

	return entry->clock <= ceiling << CLOCK_SHIFT && json_number(content, "term") <= ceiling &&
	       json_number(content, "generation") <= ceiling;
}

static bool is_the_seal(const struct cluster_log *log, const struct log_entry *entry)
{
	return entry && digest_equal(&entry->name, &log->set.seal);
}

/* Returns a number that grows with each revocation, or 0 until the seal has voided entries. */
static json_int_t sealed_revocations(const struct syncd *d)
{
	const struct trust_bundle *bundle = &d->cluster.identity->trust_bundle;
	json_int_t sum = 0;

	for (size_t i = 0; d->log.has_seal && i < bundle->nr_revoked; i++)
		sum += bundle->revoked[i].below < UINT32_MAX ? (json_int_t)bundle->revoked[i].below
							     : UINT32_MAX;
	return sum;
}

/* Invariants L2 and L8: an entry counts if an operator has signed it, or the seal lists it.
 * `is_parent`: an entry that counts has this one as a parent. */
static bool entry_counts(const struct syncd *d, const struct log_entry *entry, bool is_parent)
{
	const struct cluster_log *log = &d->log;
	const json_t *content = entry->content;
	const json_int_t writer = json_number(content, "writer");

	if (is_the_seal(log, entry) || dict_has(&log->sealed, entry->hex_name))
		return true;
	if (!is_below_ceiling(d, entry))
		return false;
	if (!log->has_seal)
		return is_parent || is_signed_entry(d, entry);
	/* Its author may have dropped entries that only a thief has overruled. */
	if (entry->type == LOG_CHECKPOINT &&
	    json_number(content, "revocations") != sealed_revocations(d))
		return false;
	return entry->type != LOG_SEAL && !cluster_bans(d, (uint32_t)writer) &&
	       is_signed_entry(d, entry);
}

static int64_t wall_clock_ms(void)
{
	struct timespec now;

	clock_gettime(CLOCK_REALTIME, &now);
	return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* Takes the reference of `content`. */
static int sign_entry(struct syncd *d, const char *kind, const char *key, const char *who,
		      json_t *content, const struct string_set *parents, struct log_entry **entry)
{
	char at[32], signature[sodium_base64_ENCODED_LEN(OPERATOR_SIGNATURE_MAX, BASE64)];
	const int64_t now_ms = wall_clock_ms();
	uint8_t bytes[OPERATOR_SIGNATURE_MAX];
	_cleanup_json_ json_t *json = NULL;
	_cleanup_free_ char *text = NULL;
	json_t *names = json_array();

	dict_for_each_key (name, parents)
		json_array_append_new(names, json_string(name));
	json = json_pack("{s:o*, s:o, s:I, s:I, s:I, s:s, s:s?, s:s, s:s, s:s*}", "content",
			 content, "parents", names, "clock",
			 (json_int_t)entries_next_clock(&d->log.set, now_ms), "host",
			 (json_int_t)d->cluster.host, "serial",
			 (json_int_t)d->cluster.identity->certificate.serial, "where",
			 d->cluster.config.name, "who", who, "at", time_text(now_ms / 1000, at),
			 "kind", kind, "key", key);
	text = json_dumps(json, JSON_COMPACT | JSON_SORT_KEYS);
	if (!text)
		return fail_errno(-ENOMEM, "the cluster log");
	sodium_bin2base64(signature, sizeof(signature), bytes,
			  operator_sign(d, SIGNED_HISTORY, text, strlen(text), bytes), BASE64);
	*entry = log_entry_make(signature, text);
	if (!*entry)
		return fail_errno(-EBADMSG, "an entry of the kind \"%s\"", kind);
	return 0;
}

/* Takes the reference of `content`. */
static int append_entry(struct syncd *d, const char *kind, const char *key, const char *who,
			json_t *content, const struct string_set *parents)
{
	_cleanup_entry_ struct log_entry *entry = NULL;
	struct cluster_log *log = &d->log;
	int r = sign_entry(d, kind, key, who, content, parents, &entry);

	if (r < 0)
		return r;
	if (!signatures_operator(d, d->cluster.host))
		return fail(-EPERM, "only a host that is an operator may decide for the cluster");
	r = is_below_ceiling(d, entry) ? keep_entries(d, &entry, 1) : -ERANGE;
	log->pause_ms = r < 0 ? sooner_of(2 * log->pause_ms + LOOK_MS, PAUSE_MAX_MS) : 0;
	log->record_ms = d->loop.now_ms + log->pause_ms;
	if (r == -ERANGE)
		return fail(r, "a host has used up the cluster log's numbers: revoke that host");
	if (r < 0)
		return fail(r, "%s", log->error);
	return 0;
}

bool cluster_log_may_record(struct syncd *d)
{
	return signatures_operator(d, d->cluster.host) && d->loop.now_ms >= d->log.record_ms;
}

int cluster_log_append(struct syncd *d, const char *kind, const char *key, const char *who,
		       json_t *content)
{
	int r = cluster_ready(d);

	if (r == 0)
		return append_entry(d, kind, key, who, content, &d->log.set.heads);
	json_decref(content);
	return r;
}

const struct entry_dict *cluster_log_records(const struct syncd *d, const char *kind)
{
	return dict_get(&d->log.set.records, kind);
}

/* Invariant L2: without a seal, the entries of a revoked certificate need a valid child. */
static void vouch_for_heads(struct syncd *d)
{
	struct cluster_log *log = &d->log;

	if (log->has_seal || d->loop.now_ms < log->vouch_ms)
		return;
	log->vouch_ms = INT64_MAX;
	for (size_t i = 0; i < log->set.nr; i++) {
		const struct log_entry *entry = log->set.items[i];

		if (dict_has(&log->set.heads, entry->hex_name) && !is_signed_entry(d, entry)) {
			cluster_log_append(d, "merge", NULL, NULL, NULL);
			return;
		}
	}
}

static void make_checkpoint(struct syncd *d)
{
	_cleanup_dict_ struct string_set parents = {};
	json_t *content = entries_checkpoint(&d->log.set, time(NULL), &parents);

	json_object_set_new(content, "revocations", json_integer(sealed_revocations(d)));
	append_entry(d, "checkpoint", NULL, NULL, content, &parents);
}

/* ---- The seal (L8) --------------------------------------------------------------------------- */

static bool is_void_entry(void *data, const struct log_entry *entry)
{
	struct syncd *d = data;

	if (entry_counts(d, entry, true))
		return false;
	if (is_policy_entry(entry))
		d->log.voided_ms = d->loop.now_ms;
	if (entry->type != LOG_SEAL &&
	    !(entry->type == LOG_CHECKPOINT && is_signed_entry(d, entry)))
		log_warning(
			"a decision of host %s (%s, at %s) is void: it came after its revocation",
			entry->where, entry->kind, entry->at);
	return true;
}

/* Judges all entries again. Other hosts may have some that a void checkpoint has dropped here. */
static void apply_seal(struct syncd *d)
{
	struct cluster_log *log = &d->log;
	const size_t before = log->set.nr;
	char name[DIGEST_TEXT_LEN];
	const struct log_entry *seal =
		dict_get(&log->set.names, digest_format(&log->set.seal, name));

	log->has_seal = seal != NULL;
	dict_clear(&log->sealed);
	if (seal)
		list_for_each (parent, &seal->parents)
			string_set_add(&log->sealed, *parent);
	entries_drop(&log->set, seal ? is_void_entry : NULL, d, time(NULL));
	log->rewrite |= log->set.nr < before;
	log->caught_up = false;
	log->look_ms = d->loop.now_ms;
	dict_clear(&log->pulled);
	log->pull_is_void = true;
}

/* The CA may sign a trust bundle with this seal while dfwsyncd does not run. */
static void save_next_seal(struct syncd *d)
{
	int r = sync_db_set(d->disk.db, DB_URGENT, SYNC_NEXT_SEAL, DB_TEXT(d->log.next_seal->line));

	if (r < 0)
		log_errno(r, "cannot save the seal");
}

/* The entry counts only if the trust bundle has its name, which is its checksum. */
static void read_next_seal(struct syncd *d)
{
	_cleanup_query_ struct db_query query = sync_db_get(d->disk.db, SYNC_NEXT_SEAL);
	const char *line;

	if (!db_next(&query))
		return;
	line = db_text(&query, 0);
	d->log.next_seal = log_entry_read(line, strlen(line));
	if (!d->log.next_seal)
		log_errno(-EBADMSG, "cannot read the saved seal");
}

static void name_seal(struct syncd *d)
{
	const struct trust_bundle *bundle = &d->cluster.identity->trust_bundle;

	memcpy(d->log.set.seal.bytes, bundle->seal, sizeof(bundle->seal));
}

static void follow_trust(struct syncd *d)
{
	struct cluster_log *log = &d->log;
	const struct identity *identity = d->cluster.identity;
	const uint64_t trust = identity->trust_bundle.version + identity->certificate.serial;

	if (log->trust == trust)
		return;
	log->trust = trust;
	log->record_ms = log->pause_ms = 0;
	log->vouch_ms = d->loop.now_ms + SEAL_MS;
	name_seal(d);
	if (is_the_seal(log, log->next_seal))
		keep_entries(d, &log->next_seal, 1);
	apply_seal(d);
}

/* Does this host lack an entry that the seal names, although no later checkpoint has ended it? */
static bool is_missing(const struct cluster_log *log, const char *name)
{
	if (dict_has(&log->set.names, name))
		return false;
	list_for_each (checkpoint, &log->set.checkpoints) {
		const bool is_later = !dict_has(&log->sealed, checkpoint->entry->hex_name);

		if (is_later && !dict_has(&checkpoint->keeps, name))
			return false;
	}
	return true;
}

bool cluster_log_lacks_sealed(const struct syncd *d)
{
	dict_for_each_key (name, &d->log.sealed)
		if (is_missing(&d->log, name))
			return true;
	return false;
}

static int sign_seal(struct syncd *d, uint32_t revoked)
{
	_cleanup_dict_ struct string_set parents = {};
	struct cluster_log *log = &d->log;

	entries_seal(&log->set, revoked, wall_clock_ms(), &parents);
	/* Other hosts may have entries that this one has lost, and that only a seal keeps valid. */
	dict_for_each_key (name, &log->sealed)
		if (is_missing(log, name))
			string_set_add(&parents, name);
	return sign_entry(d, "seal", NULL, NULL, NULL, &parents, &log->next_seal);
}

/* Answers without a "name" if this host has not caught up, or lacks the last seal. In the second
 * case it may lack entries that only that seal keeps. */
static int make_seal(struct syncd *d, struct control_call *call, struct arena *arena,
		     const struct log_seal_arguments *arguments)
{
	struct cluster_log *log = &d->log;
	int r = cluster_ready(d);
	struct log_seal seal;
	bool learns;

	(void)arena;
	if (r < 0)
		return r;
	learns = !log->caught_up && (!arguments->force || d->loop.now_ms < log->alone_ms + SEAL_MS);
	log_entry_free(TAKE_PTR(log->next_seal));
	if (!learns && (log->has_seal || digest_equal(&log->set.seal, &(struct digest){})))
		r = sign_seal(d, arguments->revoked);
	if (r < 0)
		return r;
	seal = (struct log_seal){.learns = learns};
	if (log->next_seal) {
		save_next_seal(d);
		seal.name = log->next_seal->hex_name;
	}
	control_result(cluster_log_seal, call, &seal);
	return 0;
}
SYNCD_SERVES(cluster_log_seal, make_seal);

/* ---- Pulling --------------------------------------------------------------------------------- */

/* Keeps a line until the pull is whole, if it counts and is new. Returns false if it is refused.
 * Children come first, since they may vouch for their parents (L2). */
static bool stage_line(struct syncd *d, const json_t *line)
{
	_cleanup_entry_ struct log_entry *entry =
		log_entry_read(json_string_value(line), json_string_length(line));
	struct cluster_log *log = &d->log;
	bool is_parent;

	if (!entry || dict_has(&log->received, entry->hex_name))
		return false;
	is_parent = dict_has(&log->parents, entry->hex_name) ||
		    dict_has(&log->set.parents, entry->hex_name);
	if (!dict_has(&log->set.names, entry->hex_name) && !entry_counts(d, entry, is_parent))
		return false;
	string_set_add(&log->received, entry->hex_name);
	if (!entries_lack(&log->set, entry))
		return true;
	if (is_the_seal(log, entry)) {
		keep_entries(d, &entry, 1);
		apply_seal(d);
		return true;
	}
	list_for_each (parent, &entry->parents)
		string_set_add(&log->parents, *parent);
	*list_push(NULL, &log->staged) = TAKE_PTR(entry);
	return true;
}

static void forget_pull(struct cluster_log *log)
{
	list_for_each (entry, &log->staged)
		log_entry_free(*entry);
	free(log->staged.items);
	memset(&log->staged, 0, sizeof(log->staged));
	dict_clear(&log->received);
	dict_clear(&log->parents);
	log->good_bytes = log->bad_bytes = 0;
}

static const char *host_key(uint32_t host, char key[16])
{
	snprintf(key, 16, "%u", host);
	return key;
}

static void end_pull(struct syncd *d, bool whole)
{
	struct cluster_log *log = &d->log;
	const bool again = log->pull_is_void;
	char key[16];

	if (whole && !again) {
		if (keep_entries(d, log->staged.items, log->staged.nr) < 0)
			log->refused++;
		*dict_ensure(&log->pulled, host_key(log->pulling, key), free) =
			(struct pulled){log->pulling_head, d->loop.now_ms + REPULL_MS};
	}
	forget_pull(log);
	log->pulling = 0;
	log->look_ms = d->loop.now_ms + (whole || again ? 0 : LOOK_MS / 10);
	loop_wake(&d->loop, log->look_ms);
}

static query_done on_page;

/* `after` is the name of the last entry of the previous page, or NULL. */
static void ask_page(struct syncd *d, const char *after)
{
	uint8_t bytes[LOG_MARKS_BYTES];
	char hex[2 * LOG_MARKS_BYTES + 1];
	const struct slice marks = entries_marks(&d->log.set, bytes);
	const struct log_fetch_arguments arguments = {
		sodium_bin2hex(hex, sizeof(hex), marks.bytes, marks.nr), after};
	json_t *request =
		query_request("cluster-log-fetch", record_encode(log_fetch_arguments, &arguments));

	if (query_ask(d, d->log.pulling, request, PULL_MS, on_page, d) < 0)
		end_pull(d, false);
}

/* Invariant L4. Each page but the last must be full of entries that count and have not come yet. So
 * a host can neither fill this one's memory, nor hold it for longer than the cluster log is
 * large. */
static void on_page(void *data, const struct query *query, json_t *answer)
{
	struct syncd *d = data;
	struct cluster_log *log = &d->log;
	json_t *lines = json_object_get(answer, "lines"), *line;
	const char *after = json_text(answer, "more_after");
	const size_t before = log->good_bytes + log->bad_bytes;
	size_t i;

	json_array_foreach (lines, i, line) {
		if (log->pull_is_void || log->bad_bytes >= BAD_BYTES)
			break;
		if (stage_line(d, line)) {
			log->good_bytes += json_string_length(line);
		} else {
			log->bad_bytes += json_string_length(line) + 1024;
			log->refused++;
		}
	}
	if (query_status(query) < 0 || !json_is_array(lines) || log->pull_is_void ||
	    log->staged.nr > (size_t)2 * LOG_ENTRIES_MAX ||
	    log->good_bytes > (size_t)2 * LOG_BYTES_MAX)
		end_pull(d, false);
	else if (!after || log->bad_bytes >= BAD_BYTES)
		end_pull(d, true);
	else if (log->good_bytes + log->bad_bytes < before + PAGE_BYTES)
		end_pull(d, false);
	else
		ask_page(d, after);
}

/* Returns how many of the first entries the requester has, by its marks in hex. */
static size_t shared_with(const struct entries *set, const char *hex)
{
	uint8_t marks[LOG_MARKS_BYTES];
	size_t nr;

	if (sodium_hex2bin(marks, sizeof(marks), hex, strlen(hex), NULL, &nr, NULL) != 0)
		return 0;
	return entries_shared(set, (struct slice){marks, (uint16_t)nr});
}

/* Answers with the newest entries first. */
static int send_page(struct syncd *d, struct control_call *call, struct arena *arena,
		     const struct log_fetch_arguments *arguments)
{
	const struct entries *set = &d->log.set;
	const char *after = arguments->after;
	const size_t shared = shared_with(set, arguments->marks);
	size_t at = set->nr, bytes = 0;
	struct log_page page = {};

	if (after && !dict_has(&set->names, after))
		return fail(-EAGAIN, "a checkpoint has ended that entry");
	for (size_t i = 0; after && i < set->nr; i++)
		if (strncmp(set->items[i]->line, after, ENTRY_NAME_LEN) == 0)
			at = i;
	while (at > shared && bytes < PAGE_BYTES) {
		*list_push(arena, &page.lines) = set->items[--at]->line;
		bytes += strlen(set->items[at]->line);
	}
	if (at > shared)
		page.more_after = set->items[at]->hex_name;
	control_result(cluster_log_fetch, call, &page);
	return 0;
}
SYNCD_SERVES(cluster_log_fetch, send_page);

/* ---- Comparing heads ------------------------------------------------------------------------- */

static bool names_head(const struct host_info *info)
{
	return !digest_equal(&info->head, &(struct digest){});
}

bool cluster_log_lags(const struct syncd *d, const struct host_info *info)
{
	return names_head(info) && !digest_equal(&info->head, &d->log.heads[0]);
}

struct head_scan {
	struct syncd *d;
	uint32_t living, unheard; /* hosts */
	uint32_t differing, chosen;
};

static void scan_head(void *data, const struct member_record *member)
{
	struct head_scan *scan = data;
	const struct cluster_log *log = &scan->d->log;
	char key[16];
	struct host_info info;
	const struct pulled *pulled;

	if ((member->state != MEMBER_ALIVE && member->state != MEMBER_SUSPECT) ||
	    !signatures_proven(scan->d, member->host) || signatures_revoked(scan->d, member->host))
		return;
	scan->living++;
	if (sync_host_info(scan->d->cluster.sync, member->host, &info) < 0) {
		scan->unheard++;
		return;
	}
	for (size_t i = 0; i < CLUSTER_LOG_PREVIOUS_HEADS; i++)
		if (!names_head(&info) || digest_equal(&info.head, &log->heads[i]))
			return;
	pulled = dict_get(&log->pulled, host_key(member->host, key));
	if (!pulled || !digest_equal(&pulled->head, &info.head))
		scan->unheard++;
	else if (scan->d->loop.now_ms < pulled->again_ms)
		return;
	/* By chance, so that a host that never answers cannot keep this one from the others. */
	if (randombytes_uniform(++scan->differing) == 0)
		scan->chosen = member->host;
}

static void compare_heads(struct syncd *d)
{
	struct cluster_log *log = &d->log;
	struct head_scan scan = {.d = d};
	struct host_info info = {};

	log->look_ms = d->loop.now_ms + LOOK_MS;
	sync_each_member(d->cluster.sync, scan_head, &scan);
	if (scan.living)
		log->alone_ms = sooner_of(log->alone_ms, d->loop.now_ms + MEET_MS);
	if (d->loop.now_ms < log->alone_ms)
		log->look_ms = sooner_of(log->look_ms, log->alone_ms);
	log->caught_up = !scan.unheard && d->loop.now_ms >= log->alone_ms;
	/* Until the registry has matched a peer's, the heads may be those from this host's disk. */
	if (scan.living)
		log->informed |= log->caught_up && sync_in_step(d->cluster.sync);
	else
		log->informed |= log->caught_up && dict_size(cluster_log_records(d, "host")) <= 1;
	if (log->pulling || !(log->expected || scan.chosen))
		return;
	log->pulling = log->expected ?: scan.chosen;
	log->expected = 0;
	log->pull_is_void = false;
	sync_host_info(d->cluster.sync, log->pulling, &info);
	log->pulling_head = info.head;
	ask_page(d, NULL);
}

/* Each announcement costs all hosts a signature to check, so they are rarer in a large cluster. */
static void announce_head(struct syncd *d)
{
	struct cluster_log *log = &d->log;

	if (log->headed != log->set.changes) {
		log->headed = log->set.changes;
		memmove(log->heads + 1, log->heads, sizeof(log->heads) - sizeof(log->heads[0]));
		log->heads[0] = entries_head(&log->set);
	}
	if (digest_equal(&sync_own_info(d->cluster.sync)->head, &log->heads[0]))
		return;
	if (d->loop.now_ms < log->announce_ms) {
		loop_wake(&d->loop, log->announce_ms);
		return;
	}
	log->announce_ms = d->loop.now_ms + 10 * (int64_t)sync_alive(d->cluster.sync);
	sync_history_head(d->cluster.sync, &log->heads[0]);
	loop_wake(&d->loop, d->loop.now_ms);
}

bool cluster_log_caught_up(const struct syncd *d)
{
	return d->log.caught_up;
}

void cluster_log_on_host(void *data)
{
	struct syncd *d = data;

	d->log.look_ms = d->loop.now_ms;
}

void cluster_log_expect(struct syncd *d, uint32_t host)
{
	struct host_info info;

	if (sync_host_info(d->cluster.sync, host, &info) < 0 || !names_head(&info) ||
	    host == d->cluster.host)
		return;
	d->log.expected = host;
	cluster_log_on_host(d);
	loop_wake(&d->loop, d->loop.now_ms);
}

void cluster_log_turn(struct syncd *d)
{
	struct cluster_log *log = &d->log;

	if (!d->cluster.sync)
		return;
	follow_trust(d);
	announce_head(d);
	if (d->loop.now_ms >= log->look_ms)
		compare_heads(d);
	if (!cluster_log_may_record(d))
		return;
	vouch_for_heads(d);
	/* Only the author of the newest entry, so that one host makes it. */
	if (log->caught_up && entries_want_checkpoint(&log->set) &&
	    log->set.items[log->set.nr - 1]->host == d->cluster.host)
		make_checkpoint(d);
}

void cluster_log_start(struct syncd *d)
{
	struct cluster_log *log = &d->log;

	log->alone_ms = d->cluster.config.nr_seeds ? d->loop.now_ms + ALONE_MS : 0;
	name_seal(d);
	read_log(d);
	read_next_seal(d);
	follow_trust(d);
	log->headed = log->set.changes;
	log->heads[0] = entries_head(&log->set);
	sync_history_head(d->cluster.sync, &log->heads[0]);
}

void cluster_log_stop(struct syncd *d)
{
	struct cluster_log *log = &d->log;

	entries_free(&log->set);
	dict_clear(&log->pulled);
	dict_clear(&log->sealed);
	log_entry_free(log->next_seal);
	forget_pull(log);
	*log = (struct cluster_log){};
}

/* ---- Commands -------------------------------------------------------------------------------- */

static int append_decision(struct syncd *d, struct control_call *call, struct arena *arena,
			   const struct log_append_arguments *arguments)
{
	const char *kind = arguments->kind;
	int r;

	(void)arena;
	if (log_type_of(kind) != LOG_OTHER)
		return fail(-EINVAL, "kind: only dfwsyncd makes \"%s\" entries", kind);
	if (arguments->content && !json_is_object(arguments->content))
		return fail(-EINVAL, "content: the value has the wrong type");
	r = cluster_log_append(d, kind, arguments->key, arguments->who,
			       json_incref(arguments->content));
	if (r == 0)
		control_done(call, NULL);
	return r;
}
SYNCD_SERVES(cluster_log_append, append_decision);

/* Returns a copy of a change of a group that has only the first members, and their count. */
static json_t *shorten_members(const json_t *change)
{
	const char *members = json_text(change, "members");
	json_t *copy = json_copy((json_t *)change);
	size_t count = 1, bytes = 0;

	for (const char *at = members; *at; at++) {
		if (*at == ' ')
			count++;
		if (count <= LISTED_MAX)
			bytes++;
	}
	json_object_set_new(copy, "members", json_stringn(members, bytes));
	json_object_set_new(copy, "count", json_integer((json_int_t)count));
	return copy;
}

static struct listed_decision describe_entry(struct arena *arena, const struct log_entry *entry)
{
	struct listed_decision decision = {
		.name = entry->hex_name,
		.clock = entry->clock,
		.host = entry->host,
		.serial = entry->serial,
		.where = entry->where,
		.who = entry->who,
		.at = entry->at,
		.kind = entry->kind,
		.key = entry->key,
		.content = (json_t *)entry->content,
	};

	if (entry->type == LOG_MEMBERS)
		decision.content = arena_take_json(arena, shorten_members(entry->content));
	return decision;
}

static int list_decisions(struct syncd *d, struct control_call *call, struct arena *arena,
			  const struct log_list_arguments *arguments)
{
	const struct entries *set = &d->log.set;
	const char *kind = arguments->kind;
	struct listed_decision_list list = {};
	int r = cluster_ready(d);

	if (r < 0)
		return r;
	for (size_t i = 0; i < set->nr; i++)
		if (!kind || strcmp(set->items[i]->kind, kind) == 0)
			*list_push(arena, &list) = describe_entry(arena, set->items[i]);
	control_result(cluster_log_list, call, &list);
	return 0;
}
SYNCD_SERVES(cluster_log_list, list_decisions);
