// SPDX-License-Identifier: GPL-2.0
/* Connects the cluster log, the replicated and signed log of operators' changes, to this host's
 * keys, disk and network. The log itself is part of the cluster's state machine (sync/sync.h).
 *
 * The entries are stored in a table of sync.db, and an entry's name is its hash. A seal is made
 * first, and the CA then signs a trust bundle with its name. */
#include <errno.h>

#include <sodium.h>

#include "libdfw/model/policy/bundle.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "sync/daemon/control.h"
#include "sync/daemon/daemon.h"

#define REWRITE_MS 5000
/* the request `cluster-log-list` shows at most this many group members per entry */
#define LISTED_MAX 10
#define BASE64	   sodium_base64_VARIANT_ORIGINAL

#define NO_SPACE_TEXT  "the cluster log takes no entry: it is full"
#define NO_NUMBER_TEXT "a host has used up the cluster log's numbers: revoke that host"

/* Keeps the text for `dfwctl cluster status`. Of a series of errors, only the first is logged. */
static void note_log_error(struct cluster_log *log, const char *text)
{
	if (!log->error[0])
		log_error("%s", text);
	snprintf(log->error, sizeof(log->error), "%s", text);
}

/* ---- Storage --------------------------------------------------------------------------------- */

static void load_line(void *data, const char *line, bool applied)
{
	struct syncd *d = data;

	if (sync_log_load(d->cluster.sync, line) < 0)
		d->log.rewrite = true;
	if (applied)
		dict_clear(&d->log.set->changed);
}

static void read_log(struct syncd *d)
{
	struct cluster_log *log = &d->log;

	if (disk_log_each(&d->disk, load_line, d) < 0)
		log->rewrite = true;
	log->unmarked = dict_size(&log->set->changed) > 0;
	if (log->rewrite)
		log_error("the cluster log is damaged; lost entries are fetched from other hosts");
}

/* Checks and returns `r`, the result of a write to the log's table. After a failure, schedules a
 * rewrite of the whole table from memory. */
static int check_written(struct cluster_log *log, int r)
{
	char text[sizeof(log->error)];

	if (r == 0)
		return 0;
	log->rewrite = true;
	snprintf(text, sizeof(text), "cannot write the cluster log: %s", strerror(-r));
	note_log_error(log, text);
	return r;
}

int cluster_log_save(void *data, const struct string_list *lines)
{
	struct syncd *d = data;
	const int r = disk_log_append(&d->disk, lines);

	d->log.unsaved |= r < 0;
	d->log.unmarked |= dict_size(&d->log.set->changed) > 0;
	loop_wake(&d->loop, d->loop.now_ms);
	return check_written(&d->log, r);
}

int cluster_log_check_saved(const struct syncd *d)
{
	if (!d->log.unsaved)
		return 0;
	return fail(-EIO, "the change is enforced but not saved, so a restart may undo it: %s",
		    d->log.error);
}

static int rewrite_log(struct syncd *d)
{
	_cleanup_arena_ struct arena arena = {};
	struct string_list lines = {};

	list_for_each (entry, d->log.set)
		*list_push(&arena, &lines) = (*entry)->line;
	return disk_log_replace(&d->disk, &lines);
}

/* Called when dfwd has applied all logged changes of address groups. Only then is the table
 * rewritten without the entries that were dropped from memory. So the removal of a group's member
 * stays on disk until dfwd has carried it out. */
void cluster_log_mark_applied(struct syncd *d)
{
	struct cluster_log *log = &d->log;

	log->rewrite |= log->written_drops != log->set->drops;
	if (log->unmarked && !log->rewrite)
		check_written(log, disk_log_mark_applied(&d->disk));
	log->unmarked = false;
	if (!log->rewrite || d->loop.now_ms < log->rewrite_ms)
		return;
	log->rewrite_ms = d->loop.now_ms + REWRITE_MS;
	if (check_written(log, rewrite_log(d)) < 0)
		return;
	log->rewrite = false;
	log->unsaved = false;
	log->written_drops = log->set->drops;
	log->error[0] = '\0';
}

/* ---- Signatures ------------------------------------------------------------------------------ */

char *cluster_log_sign(void *data, const char *text)
{
	char signature[sodium_base64_ENCODED_LEN(OPERATOR_SIGNATURE_MAX, BASE64)];
	uint8_t bytes[OPERATOR_SIGNATURE_MAX];
	const size_t nr = operator_sign(data, text, strlen(text), bytes);

	return must_have(
		strdup(sodium_bin2base64(signature, sizeof(signature), bytes, nr, BASE64)));
}

/* Decodes the entry's signature into `bytes`. The result is empty if it is malformed. */
static struct slice signature_of(const struct log_entry *entry,
				 uint8_t bytes[OPERATOR_SIGNATURE_MAX])
{
	const size_t length = (size_t)(entry->text - 1 - entry->signature);
	size_t nr;

	if (sodium_base642bin(bytes, OPERATOR_SIGNATURE_MAX, entry->signature, length, NULL, &nr,
			      NULL, BASE64) != 0)
		nr = 0;
	return (struct slice){bytes, (uint16_t)nr};
}

bool cluster_log_verify(void *data, const struct log_entry *entry)
{
	uint8_t bytes[OPERATOR_SIGNATURE_MAX];

	if (entry->host > HOST_ID_MAX || entry->serial <= 0)
		return false;
	return operator_verify(data, entry->host, (uint64_t)entry->serial, entry->text,
			       strlen(entry->text), signature_of(entry, bytes)) == 0;
}

/* Fails if a saved entry is in no seal, and its signature has a format that cannot be read. It
 * would otherwise be dropped as void, which might end a block. Without a seal, none is dropped. */
static int check_signature_formats(const struct entries *set)
{
	_cleanup_arena_ struct arena arena = {};
	uint8_t bytes[OPERATOR_SIGNATURE_MAX];
	struct hash_table sealed = {};
	bool has_seal = false;

	list_for_each (entry, set) {
		if (!seals_have(&set->seals, &(*entry)->name))
			continue;
		has_seal = true;
		list_for_each (parent, &(*entry)->parents)
			hash_table_add_name(&arena, &sealed, *parent, *entry);
	}
	list_for_each (entry, set) {
		if (!has_seal || (*entry)->type == LOG_SEAL ||
		    hash_table_find_name(&sealed, (*entry)->hex_name))
			continue;
		if (operator_signature_is_unknown(signature_of(*entry, bytes)))
			return fail(-EPROTO,
				    "the cluster log has an entry of host %s whose signature this "
				    "release cannot read: "
				    "go back to the previous release, and run `dfwctl cluster "
				    "renew` on the CA's host",
				    (*entry)->where);
	}
	return 0;
}

/* ---- Entries --------------------------------------------------------------------------------- */

void cluster_log_on_event(void *data, enum log_event event, const struct log_entry *entry)
{
	struct syncd *d = data;
	const struct generation *generation = &entry->policy.generation;
	char at[32];

	switch (event) {
	case LOG_EVENT_VOIDED:
		log_warning(
			"a decision of host %s (%s, at %s) is void: it came after its revocation",
			entry->where, entry->kind, time_text(entry->time, at));
		break;
	case LOG_EVENT_ORPHANED:
		log_warning(
			"the policy has forked: generation %u of host %s is not active, and is "
			"kept as generation %u",
			generation->number, entry->where,
			ancestry_find(sync_ancestry(d->cluster.sync), &generation->object)->number);
		break;
	case LOG_EVENT_NO_SPACE:
		note_log_error(&d->log, NO_SPACE_TEXT);
		break;
	case LOG_EVENT_NO_NUMBER:
		log_error(NO_NUMBER_TEXT);
		break;
	}
}

int cluster_log_fail(int r)
{
	switch (r) {
	case -EPERM:
		return fail(r, "only an operator host may decide for the cluster");
	case -E2BIG:
		return fail(r, NO_SPACE_TEXT);
	case -ERANGE:
		return fail(r, NO_NUMBER_TEXT);
	default:
		return fail_errno(r, "cannot append to the cluster log");
	}
}

int cluster_log_append(struct syncd *d, const char *kind, const char *key, const char *who,
		       json_t *content)
{
	_cleanup_json_ json_t *owned = content;
	const int r = sync_log_append(d->cluster.sync, &(struct log_change){kind, key, who, owned});

	if (r < 0)
		return cluster_log_fail(r);
	return 0;
}

bool cluster_log_may_record(const struct syncd *d)
{
	return sync_log_may_record(d->cluster.sync);
}

const struct entry_dict *cluster_log_records(const struct syncd *d, const char *kind)
{
	if (!d->log.set)
		return NULL;
	return dict_get(&d->log.set->records, kind);
}

bool cluster_log_caught_up(const struct syncd *d)
{
	return sync_log_status(d->cluster.sync).caught_up;
}

/* ---- Trust ----------------------------------------------------------------------------------- */

/* Saves the seal that was made for the next trust bundle. It must survive a restart, since the CA
 * may sign that bundle while dfwsyncd is not running. */
static void save_next_seal(struct syncd *d)
{
	int r = sync_db_set(d->disk.db, DB_URGENT, SYNC_NEXT_SEAL, DB_TEXT(d->log.next_seal->line));

	if (r < 0)
		log_errno(r, "cannot save the seal");
}

/* Loads the seal that save_next_seal() has saved. Its signature needs no check, since the seal is
 * used only if a trust bundle contains its hash. */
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

static_assert(TRUST_BUNDLE_RIVALS < LOG_SEALS_MAX, "each rival may have a seal");

static struct seals seals_of(const struct trust_bundle *bundle)
{
	struct seals seals = {.nr = 1 + bundle->nr_rivals};

	memcpy(seals.names[0].bytes, bundle->seal, sizeof(bundle->seal));
	for (size_t i = 0; i < bundle->nr_rivals; i++)
		memcpy(seals.names[1 + i].bytes, bundle->rivals[i].seal, sizeof(bundle->seal));
	return seals;
}

/* Returns a number that grows with each revocation. */
static int64_t sum_revocations(const struct trust_bundle *bundle)
{
	int64_t sum = 0;

	for (size_t i = 0; i < bundle->nr_revoked; i++) {
		const struct revocation *one = &bundle->revoked[i];
		const int64_t nr_hosts =
			MIN(one->last, HOST_ID_MAX) - MIN(one->host, HOST_ID_MAX) + 1;

		sum += nr_hosts * (int64_t)MIN(one->below, (uint64_t)UINT32_MAX);
	}
	return sum;
}

static void purge_hosts(struct syncd *d)
{
	struct hostmap *certificates = &d->signatures.certificates;

	sync_purge(d->cluster.sync);
	for (size_t i = certificates->nr; i > 0; i--)
		if (trust_bundle_purges(&d->cluster.identity->trust_bundle,
					certificates->hosts[i - 1]))
			free(hostmap_take(certificates, i - 1));
}

/* Passes the current trust bundle and certificate to the state machine, which then checks again
 * which entries are valid. */
static void follow_trust(struct syncd *d)
{
	const struct identity *identity = d->cluster.identity;
	const struct trust_bundle *bundle = &identity->trust_bundle;
	struct cluster_log *log = &d->log;
	struct log_entry *seal = NULL;

	log->trust = (struct log_trust){
		.version = bundle->version,
		.serial = identity->certificate.serial,
		.is_operator = signatures_operator(d, d->cluster.host),
		.revocations = sum_revocations(bundle),
		.seals = seals_of(bundle),
	};
	log->trust_hash = bundle->hash;
	if (log->next_seal && seals_have(&log->trust.seals, &log->next_seal->name))
		seal = TAKE_PTR(log->next_seal);
	sync_log_trust(d->cluster.sync, &log->trust, seal);
	purge_hosts(d);
	loop_wake(&d->loop, d->loop.now_ms);
}

/* Serves the request `cluster-log-seal`: makes the seal for the next trust bundle, and replies with
 * its name. The reply has no name if this host may lack valid entries, because it has not caught up
 * with the other hosts or lacks the current seal. */
static int make_seal(struct syncd *d, struct control_call *call, struct arena *arena,
		     const struct log_seal_arguments *arguments)
{
	struct cluster_log *log = &d->log;
	struct sync_log_status status;
	struct log_seal seal = {};
	int r = 0;

	(void)arena;
	status = sync_log_status(d->cluster.sync);
	seal.learns = !status.caught_up && (!arguments->force || status.is_starting);
	log_entry_free(TAKE_PTR(log->next_seal));
	if (!seal.learns)
		r = sync_log_make_seal(d->cluster.sync, arguments->revoked, &log->next_seal);
	if (r < 0 && r != -ENOENT)
		return fail_errno(r, "cannot make the seal");
	if (log->next_seal) {
		save_next_seal(d);
		seal.name = log->next_seal->hex_name;
	}
	control_result(cluster_log_seal, call, &seal);
	return 0;
}
SYNCD_SERVES(cluster_log_seal, make_seal);

/* ---- Pages between hosts --------------------------------------------------------------------- */

static void on_page(void *data, const struct query *query, json_t *answer)
{
	_cleanup_arena_ struct arena arena = {};
	const struct entries_page *received = NULL;
	struct syncd *d = data;
	struct entries_page page;
	struct log_page decoded;

	if (!d->cluster.sync)
		return;
	if (query_status(query) == 0 && record_decode(log_page, answer, &arena, &decoded) == 0) {
		page = (struct entries_page){decoded.lines, decoded.more_after};
		received = &page;
	}
	sync_log_on_page(d->cluster.sync, d->loop.now_ms, query_host(query), received);
	loop_wake(&d->loop, d->loop.now_ms);
}

int cluster_log_fetch(void *data, uint32_t host, const struct page_request *request)
{
	char marks[2 * LOG_MARKS_BYTES + 1];
	const struct log_fetch_arguments arguments = {.marks = marks, .after = request->after};

	sodium_bin2hex(marks, sizeof(marks), request->marks.bytes, request->marks.nr);
	return query_ask(
		data, host,
		query_request("cluster-log-fetch", record_encode(log_fetch_arguments, &arguments)),
		LOG_PAGE_MS, on_page, data);
}

static int send_page(struct syncd *d, struct control_call *call, struct arena *arena,
		     const struct log_fetch_arguments *arguments)
{
	uint8_t marks[LOG_MARKS_BYTES];
	struct page_request request = {.marks.bytes = marks, .after = arguments->after};
	struct entries_page page;
	size_t nr;
	int r;

	/* The marks are hashes that tell which entries the requester already has. If they are
	 * malformed, it gets all entries. */
	if (sodium_hex2bin(marks, sizeof(marks), arguments->marks, strlen(arguments->marks), NULL,
			   &nr, NULL) == 0)
		request.marks.nr = (uint16_t)nr;
	r = sync_log_page(d->cluster.sync, &request, arena, &page);
	if (r < 0)
		return fail(r, "a checkpoint has ended that entry");
	control_result(cluster_log_fetch, call, &((struct log_page){page.lines, page.more_after}));
	return 0;
}
SYNCD_SERVES(cluster_log_fetch, send_page);

/* ---- Start and stop -------------------------------------------------------------------------- */

int cluster_log_start(struct syncd *d)
{
	int r;

	d->log.set = sync_log(d->cluster.sync);
	d->log.set->seals = seals_of(&d->cluster.identity->trust_bundle);
	read_log(d);
	r = check_signature_formats(d->log.set);
	if (r < 0)
		return r;
	read_next_seal(d);
	follow_trust(d);
	return 0;
}

void cluster_log_turn(struct syncd *d)
{
	const struct identity *identity = d->cluster.identity;
	const struct cluster_log *log = &d->log;

	if (!d->cluster.sync)
		return;
	if (log->trust_hash != identity->trust_bundle.hash ||
	    log->trust.serial != identity->certificate.serial)
		follow_trust(d);
}

void cluster_log_stop(struct syncd *d)
{
	log_entry_free(d->log.next_seal);
	d->log = (struct cluster_log){};
}

/* ---- Commands -------------------------------------------------------------------------------- */

static int append_decision(struct syncd *d, struct control_call *call, struct arena *arena,
			   const struct log_append_arguments *arguments)
{
	const char *kind = arguments->kind;
	int r;

	(void)arena;
	if (log_entry_type_of(kind) != LOG_OTHER)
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

/* Returns a shortened copy of a change of an address group, for listing. It has only the first
 * LISTED_MAX members, and the total number in "count". */
static json_t *shorten_members(struct arena *arena, const struct log_entry *entry)
{
	_cleanup_prefixes_ struct prefix_list members = {};
	json_t *copy = json_copy((json_t *)entry->content);

	members_entry_unpack(entry, &members);
	members.nr = MIN(members.nr, LISTED_MAX);
	json_object_set_new(copy, "members", json_string(members_text(arena, &members)));
	json_object_set_new(copy, "count", json_integer((json_int_t)entry->members.nr));
	return copy;
}

static struct listed_decision describe_entry(struct arena *arena, const struct log_entry *entry)
{
	char at[32];
	struct listed_decision decision = {
		.name = entry->hex_name,
		.clock = entry->clock,
		.host = entry->host,
		.serial = entry->serial,
		.where = entry->where,
		.who = entry->who,
		.at = arena_strdup(arena, time_text(entry->time, at)),
		.kind = entry->kind,
		.key = entry->key,
		.content = (json_t *)entry->content,
	};

	if (entry->type == LOG_MEMBERS)
		decision.content = arena_take_json(arena, shorten_members(arena, entry));
	return decision;
}

static int list_decisions(struct syncd *d, struct control_call *call, struct arena *arena,
			  const struct log_list_arguments *arguments)
{
	const struct entries *set = d->log.set;
	const char *kind = arguments->kind;
	struct listed_decision_list list = {};

	for (size_t i = 0; i < set->nr; i++)
		if (!kind || strcmp(set->items[i]->kind, kind) == 0)
			*list_push(arena, &list) = describe_entry(arena, set->items[i]);
	control_result(cluster_log_list, call, &list);
	return 0;
}
SYNCD_SERVES(cluster_log_list, list_decisions);
