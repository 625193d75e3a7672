// SPDX-License-Identifier: GPL-2.0
/* Appends the facts that dfwd has written to the cluster log, or has an operator host do so. Gives
 * dfwd each record that changes in the log. */
#include <inttypes.h>
#include <time.h>

#include "ops/vports/inventory_sync.h"
#include "sync/daemon/control.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/log/old_machines.h"

#define KEY_DIGITS     16
#define RETRY_MS       2000
#define SUBMIT_MS      10000
#define OFFER_AGAIN_MS 60000
/* A removal that hides nothing is kept this long, for a host that is cut off but not yet missed. */
#define REMOVALS_KEPT_MS (INT64_C(24) * 3600 * 1000)
/* The inventory's share of the log. It has that room even if other entries fill the log. */
#define INVENTORY_BYTES_MAX (LOG_BYTES_MAX / 8)

/* ---- The hosts ------------------------------------------------------------------------------- */

struct host_survey {
	struct syncd *d;
	bool has_absent;
	LIST_OF(uint32_t) operators; /* the live ones; malloc'd */
};

static void survey_host(void *data, const struct member_record *member)
{
	struct host_survey *survey = data;

	if (signatures_revoked(survey->d, member->host))
		return;
	survey->has_absent |= member->state != MEMBER_ALIVE;
	if (member->state < MEMBER_DEAD && signatures_operator(survey->d, member->host))
		*list_push(NULL, &survey->operators) = member->host;
}

static void survey_free(struct host_survey *survey)
{
	free(survey->operators.items);
}

static struct host_survey survey_hosts(struct syncd *d)
{
	struct host_survey survey = {.d = d};

	sync_each_member(d->cluster.sync, survey_host, &survey);
	return survey;
}

/* The log of a restored or new host is incomplete at first, and so is any during a pull. An entry
 * that cannot be read may have any record. */
static bool log_is_whole(const struct syncd *d)
{
	const struct sync_log_status status = sync_log_status(d->cluster.sync);

	return status.informed && status.caught_up && !d->recovery.pending &&
	       !d->inventory.unreadable[0];
}

/* ---- Reading the log ------------------------------------------------------------------------- */

/* A revoked host will not replace its entry, which is then ignored on all hosts alike. */
static void note_unreadable(struct syncd *d, const struct log_entry *logged)
{
	if (cluster_bans(d, logged->host))
		return;
	snprintf(d->inventory.unreadable, sizeof(d->inventory.unreadable),
		 "the cluster log has an unreadable change of VMs by host %.64s: "
		 "change any VM on that host, or revoke it",
		 logged->where);
}

static void read_facts(struct indexed_entry *entry, const struct log_entry *logged)
{
	const char *text = json_text_or(logged->content, "facts", "");

	entry->is_unreadable = facts_parse_packed(&entry->arena, text, &entry->facts) < 0;
	if (entry->is_unreadable)
		entry->facts = (struct facts){};
}

static void index_entries(struct syncd *d, const char *kind)
{
	struct logged_inventory *inventory = &d->inventory;

	dict_for_each (logged, cluster_log_records(d, kind)) {
		struct indexed_entry *entry = dict_get(&inventory->index.entries, logged->hex_name);

		if (!entry && logged->content) {
			entry = fact_index_begin(&inventory->index, logged);
			entry->is_old = streq(kind, OLD_MACHINES_KIND);
			if (entry->is_old)
				old_machines_read(&entry->arena, logged, &entry->facts);
			else
				read_facts(entry, logged);
			fact_index_add(&inventory->index, entry);
			inventory->has_had_entries = true;
			inventory->has_old_facts |= entry->is_old;
		}
		if (entry)
			entry->is_current = true;
		if (entry && entry->is_unreadable)
			note_unreadable(d, logged);
	}
}

static void update_index(struct syncd *d)
{
	struct logged_inventory *inventory = &d->inventory;
	struct fact_index *index = &inventory->index;

	if (inventory->indexed_at == d->log.set->record_changes + 1)
		return;
	inventory->indexed_at = d->log.set->record_changes + 1;
	inventory->unreadable[0] = '\0';
	index_entries(d, INVENTORY_KIND);
	index_entries(d, OLD_MACHINES_KIND);
	dict_for_each (entry, &index->entries) {
		if (entry->is_current)
			entry->is_current = false;
		else
			fact_index_remove(index, dict_key(entry));
	}
	dict_for_each_key (id, &index->changed) {
		fact_index_count(index, id);
		string_set_add(&inventory->in.unsent, id);
	}
	dict_clear(&index->changed);
}

/* ---- Appending ------------------------------------------------------------------------------- */

static bool is_full(const struct syncd *d)
{
	return d->inventory.index.bytes >= INVENTORY_BYTES_MAX;
}

/* Returns the facts that the log lacks. The ids of new records for which it has no room go to
 * `refused`. */
static struct facts select_news(struct syncd *d, struct arena *arena, struct facts *offered,
				json_t *refused)
{
	const struct fact_index *index = &d->inventory.index;
	struct facts news = {}, record;

	facts_sort_by_record(offered);
	while (facts_next_record(offered, &record)) {
		_cleanup_arena_ struct arena scratch = {};
		const char *id = record.items->record;
		const struct facts logged = fact_index_record(index, &scratch, id);

		if (!logged.nr && is_full(d)) {
			json_array_append_new(refused, json_string(id));
			continue;
		}
		string_set_add(&d->inventory.in.unsent, id);
		list_for_each (fact, &record)
			if (!facts_cover(&logged, fact))
				*list_push(arena, &news) = *fact;
	}
	return news;
}

static int append_under_new_key(struct syncd *d, json_t *content)
{
	char key[KEY_DIGITS + 1];
	const int r = token_random(key, KEY_DIGITS);

	if (r == 0)
		return cluster_log_append(d, INVENTORY_KIND, key, NULL, content);
	json_decref(content);
	return r;
}

static const char *packed(struct arena *arena, const struct facts *facts)
{
	return facts_pack(arena, facts_format(arena, facts));
}

/* Makes one entry. It replaces an earlier one only if this host is sure to know the latest. */
static int append_facts(struct syncd *d, struct arena *arena, const struct facts *news,
			const struct host_survey *hosts)
{
	const struct fact_index *index = &d->inventory.index;
	const int64_t expired = hosts->has_absent ? 0 : time(NULL) * 1000 - REMOVALS_KEPT_MS;
	const struct indexed_entry *replaced = NULL;
	struct facts all = {};
	const char *text;

	if (sync_log_status(d->cluster.sync).informed && !d->recovery.pending)
		replaced = fact_index_choose(index, d->cluster.host);
	if (replaced) {
		facts_append(arena, &all, news);
		fact_index_restate(index, arena, replaced, expired, &all);
		text = packed(arena, &all);
		if (strlen(text) <= FACTS_PACKED_MAX)
			return cluster_log_append(d, INVENTORY_KIND, replaced->key, NULL,
						  json_pack("{s:s}", "facts", text));
	}
	return append_under_new_key(d, json_pack("{s:s}", "facts", packed(arena, news)));
}

static int publish_facts(struct syncd *d, const char *text, json_t *refused)
{
	_cleanup_(survey_free) struct host_survey hosts = survey_hosts(d);
	_cleanup_arena_ struct arena arena = {};
	struct facts offered = {}, news;
	int r = facts_parse(&arena, text, &offered);

	if (r < 0)
		return r;
	update_index(d);
	news = select_news(d, &arena, &offered, refused);
	if (!news.nr)
		return 0;
	return append_facts(d, &arena, &news, &hosts);
}

/* Whether an entry of this release has the fact. */
static bool is_restated(const struct fact_index *index, const struct fact *fact)
{
	list_for_each (part, dict_get(&index->records, fact->record))
		list_for_each (other, &part->facts)
			if (!part->entry->is_old && fact_is(other, fact))
				return true;
	return false;
}

/* Migrates the entries of release 0.8. They are signed, so sync.db cannot rewrite them. */
static void restate_old_entries(struct syncd *d)
{
	_cleanup_(survey_free) struct host_survey hosts = survey_hosts(d);
	const struct fact_index *index = &d->inventory.index;
	_cleanup_arena_ struct arena arena = {};
	struct facts live = {}, news = {};

	d->inventory.has_old_facts = false;
	dict_for_each (entry, &index->entries)
		if (entry->is_old)
			fact_index_restate(index, &arena, entry, 0, &live);
	list_for_each (fact, &live)
		if (!is_restated(index, fact))
			*list_push(&arena, &news) = *fact;
	if (news.nr)
		append_facts(d, &arena, &news, &hosts);
}

/* ---- From dfwd to the log -------------------------------------------------------------------- */

/* Takes the reference of `refused`. */
static void end_handing_on(struct syncd *d, const char *error, json_t *refused)
{
	struct logged_inventory *inventory = &d->inventory;

	inventory->out.is_busy = false;
	inventory->out.is_due = true;
	snprintf(inventory->out.error, sizeof(inventory->out.error), "%s%s",
		 error ? "changes of VMs on this host are not in the cluster log: " : "",
		 string_or(error, ""));
	json_decref(inventory->out.refused);
	inventory->out.refused = refused;
	if (error)
		inventory->out.retry_ms = d->loop.now_ms + RETRY_MS;
	else
		inventory->out.sent = inventory->out.serial;
	if (json_array_size(refused) && !inventory->out.offer_again_ms)
		inventory->out.offer_again_ms = d->loop.now_ms + OFFER_AGAIN_MS;
	loop_wake(&d->loop, d->loop.now_ms);
}

static void on_submitted(void *data, const struct query *query, json_t *answer)
{
	struct syncd *d = data;

	if (!d->inventory.out.is_busy)
		return;
	if (query_status(query) < 0) {
		d->inventory.out.attempts++;
		end_handing_on(d, query_error(query), NULL);
		return;
	}
	end_handing_on(d, NULL, json_incref(json_object_get(answer, "refused")));
}

static void submit_facts(struct syncd *d, const char *text)
{
	_cleanup_(survey_free) struct host_survey hosts = survey_hosts(d);
	_cleanup_arena_ struct arena arena = {};
	uint32_t host;
	int r;

	if (!hosts.operators.nr) {
		end_handing_on(d, "no operator host is alive", NULL);
		return;
	}
	host = hosts.operators
		       .items[(d->cluster.host + d->inventory.out.attempts) % hosts.operators.nr];
	r = query_ask(d, host,
		      query_request(operation_inventory_submit.name,
				    json_pack("{s:s}", "packed", facts_pack(&arena, text))),
		      SUBMIT_MS, on_submitted, d);
	if (r < 0)
		end_handing_on(d, strerror(-r), NULL);
}

static void on_fetched(void *data, int status, const struct dfwd_reply *reply)
{
	struct syncd *d = data;
	struct logged_inventory *inventory = &d->inventory;
	const struct unsent_facts *unsent;
	json_t *refused;
	int r;

	if (!d->cluster.sync || !inventory->out.is_busy)
		return;
	if (status < 0) {
		end_handing_on(d, reply ? reply->envelope.error : "its dfwd has gone", NULL);
		return;
	}
	unsent = dfwd_result(link_inventory_fetch, reply);
	inventory->out.serial = unsent->serial;
	if (!unsent->serial) {
		inventory->out.is_busy = false;
		inventory->out.error[0] = '\0';
	} else if (!signatures_operator(d, d->cluster.host)) {
		submit_facts(d, unsent->facts);
	} else {
		refused = json_array();
		r = publish_facts(d, unsent->facts, refused);
		end_handing_on(d, r < 0 ? failure_text(r) : NULL, refused);
	}
}

static void fetch_facts(struct syncd *d)
{
	struct logged_inventory *inventory = &d->inventory;
	struct inventory_fetch fetch = {.sent = inventory->out.sent};
	_cleanup_arena_ struct arena arena = {};

	fetch.retries =
		inventory->out.offer_again_ms && d->loop.now_ms >= inventory->out.offer_again_ms;
	if (inventory->out.is_busy || (!inventory->out.is_due && !fetch.retries))
		return;
	if (d->loop.now_ms < inventory->out.retry_ms) {
		loop_wake(&d->loop, inventory->out.retry_ms);
		return;
	}
	record_decode(string_list, inventory->out.refused, &arena, &fetch.refused);
	if (dfwd_call(d, link_inventory_fetch, &fetch, on_fetched, d) < 0)
		return;
	inventory->out.is_busy = true;
	inventory->out.is_due = false;
	inventory->out.sent = 0;
	if (fetch.retries)
		inventory->out.offer_again_ms =
			fetch.refused.nr ? d->loop.now_ms + OFFER_AGAIN_MS : 0;
}

static int note_unsent(struct syncd *d, struct control_call *call, struct arena *arena,
		       const struct empty *arguments)
{
	(void)arena, (void)arguments;
	d->inventory.out.is_due = true;
	control_done(call, NULL);
	return 0;
}
SYNCD_SERVES(link_inventory_unsent, note_unsent);

/* ---- From the log to dfwd -------------------------------------------------------------------- */

static void move_ids(struct string_set *from, struct string_set *to)
{
	dict_for_each_key (id, from)
		string_set_add(to, id);
	dict_clear(from);
}

static void note_dfwd_error(struct syncd *d, int status, const struct dfwd_reply *reply)
{
	struct logged_inventory *inventory = &d->inventory;

	snprintf(inventory->in.error, sizeof(inventory->in.error), "%s",
		 status < 0 && reply ? reply->envelope.error : "");
	if (status < 0)
		inventory->in.retry_ms = d->loop.now_ms + RETRY_MS;
	loop_wake(&d->loop, d->loop.now_ms);
}

static void on_delivered(void *data, int status, const struct dfwd_reply *reply)
{
	struct syncd *d = data;
	struct logged_inventory *inventory = &d->inventory;

	note_dfwd_error(d, status, reply);
	if (status < 0) {
		move_ids(&inventory->in.pending, &inventory->in.unsent);
		return;
	}
	snprintf(inventory->in.warning, sizeof(inventory->in.warning), "%s",
		 string_or(dfwd_result(link_inventory, reply)->error, ""));
	if (!inventory->in.is_whole)
		move_ids(&inventory->in.pending, &inventory->in.unproven);
	dict_clear(&inventory->in.pending);
}

/* Any one command fits into a request, so dfwd saves it whole. */
static void deliver_records(struct syncd *d)
{
	struct logged_inventory *inventory = &d->inventory;
	struct inventory_delivery delivery = {.is_whole = log_is_whole(d), .is_full = is_full(d)};
	_cleanup_arena_ struct arena arena = {};
	struct memory_stream stream;
	struct string_list ids;
	FILE *out;

	if (delivery.is_whole)
		move_ids(&inventory->in.unproven, &inventory->in.unsent);
	if (dict_size(&inventory->in.pending) || !dict_size(&inventory->in.unsent))
		return;
	ids = dict_sorted_keys(&arena, &inventory->in.unsent);
	out = memory_stream_open(&stream);
	for (size_t i = 0; i < ids.nr && ftell(out) < FACTS_TEXT_MAX; i++) {
		_cleanup_arena_ struct arena scratch = {};
		const struct facts facts =
			fact_index_record(&inventory->index, &scratch, ids.items[i]);

		fputs(facts_format(&scratch, &facts), out);
		*list_push(&arena, &delivery.records) = ids.items[i];
	}
	delivery.facts = memory_stream_close(&stream, &arena);
	if (dfwd_call(d, link_inventory, &delivery, on_delivered, d) < 0)
		return;
	inventory->in.is_whole = delivery.is_whole;
	list_for_each (id, &delivery.records) {
		dict_remove(&inventory->in.unsent, *id);
		string_set_add(&inventory->in.pending, *id);
	}
}

/* dfwd needs only the records in which it differs from the log. */
static void on_opened(void *data, int status, const struct dfwd_reply *reply)
{
	struct syncd *d = data;
	struct logged_inventory *inventory = &d->inventory;

	if (inventory->step != INVENTORY_OPENING)
		return;
	note_dfwd_error(d, status, reply);
	inventory->step = status < 0 ? INVENTORY_CLOSED : INVENTORY_OPEN;
	if (status < 0)
		return;
	dict_clear(&inventory->in.unsent);
	dict_clear(&inventory->in.unproven);
	dict_for_each_key (id, &inventory->index.records)
		string_set_add(&inventory->in.unsent, id);
	list_for_each (record, &dfwd_result(link_inventory_open, reply)->records) {
		_cleanup_arena_ struct arena arena = {};
		const struct facts facts =
			fact_index_record(&inventory->index, &arena, record->key);

		if (facts_hash_logged(&facts) == strtoull(record->value, NULL, 16))
			dict_remove(&inventory->in.unsent, record->key);
		else
			string_set_add(&inventory->in.unsent, record->key);
	}
	inventory->out.is_due = true;
	inventory->out.offer_again_ms = d->loop.now_ms;
}

static void open_inventory(struct syncd *d)
{
	struct logged_inventory *inventory = &d->inventory;
	char cluster[UUID_TEXT_LEN];
	const struct inventory_opening opening = {
		.log = {uuid_format(d->cluster.identity->trust_bundle.cluster.bytes, cluster),
			d->cluster.config.name},
		.founds = d->cluster.host == 1 && !inventory->has_had_entries,
		.is_lost = inventory->is_lost,
	};

	if (dfwd_call(d, link_inventory_open, &opening, on_opened, d) == 0)
		inventory->step = INVENTORY_OPENING;
}

/* A log without a single entry about the inventory cannot mean that dfwd's records are void. The
 * first host of the cluster then restates them. */
static bool has_lost_records(const struct syncd *d)
{
	const struct logged_inventory *inventory = &d->inventory;
	const bool has_others =
		dict_size(&inventory->in.unsent) || dict_size(&inventory->in.unproven);

	return !inventory->has_had_entries && !inventory->is_lost && has_others &&
	       d->cluster.host == 1 && log_is_whole(d);
}

void inventory_log_turn(struct syncd *d)
{
	struct logged_inventory *inventory = &d->inventory;

	update_index(d);
	if (inventory->has_old_facts && log_is_whole(d) && cluster_log_may_record(d))
		restate_old_entries(d);
	if (!dfwd_connected(d))
		return;
	if (inventory->step == INVENTORY_OPEN && has_lost_records(d)) {
		inventory->is_lost = true;
		inventory->step = INVENTORY_CLOSED;
	}
	if (inventory->step == INVENTORY_OPEN)
		fetch_facts(d);
	if (d->loop.now_ms < inventory->in.retry_ms)
		loop_wake(&d->loop, inventory->in.retry_ms);
	else if (inventory->step == INVENTORY_CLOSED)
		open_inventory(d);
	else if (inventory->step == INVENTORY_OPEN)
		deliver_records(d);
}

void inventory_log_restart(struct syncd *d)
{
	d->inventory.step = INVENTORY_CLOSED;
	d->inventory.is_lost = false;
	d->inventory.in.retry_ms = d->inventory.out.retry_ms = 0;
	d->inventory.out.serial = d->inventory.out.sent = 0;
}

void inventory_log_stop(struct syncd *d)
{
	struct logged_inventory *inventory = &d->inventory;

	fact_index_free(&inventory->index);
	dict_clear(&inventory->in.unsent);
	dict_clear(&inventory->in.pending);
	dict_clear(&inventory->in.unproven);
	json_decref(inventory->out.refused);
	*inventory = (struct logged_inventory){};
}

/* ---- For commands ---------------------------------------------------------------------------- */

const char *inventory_log_error(const struct syncd *d)
{
	if (d->inventory.in.error[0])
		return d->inventory.in.error;
	if (d->inventory.out.error[0])
		return d->inventory.out.error;
	if (d->inventory.unreadable[0])
		return d->inventory.unreadable;
	return is_full(d) ? INVENTORY_IS_FULL : NULL;
}

/* Returns 0 if dfwd has the log's record, -EINPROGRESS, or fail(). */
static int check_delivered(struct syncd *d, const char *id)
{
	const struct logged_inventory *inventory = &d->inventory;
	const struct string_set *unsent = &inventory->in.unsent, *pending = &inventory->in.pending;
	const bool waits = dict_has(unsent, id) || dict_has(pending, id);

	if (!dfwd_connected(d))
		return fail_quietly(-EIO, "its dfwd does not run");
	if (inventory->in.error[0] && !dict_size(pending))
		return fail_quietly(-EIO, "%s", inventory->in.error);
	if (waits || inventory->step != INVENTORY_OPEN)
		return -EINPROGRESS;
	if (inventory->in.warning[0])
		return fail_quietly(-EIO, "%s", inventory->in.warning);
	return 0;
}

static int await_fact(struct syncd *d, struct control_call *call, struct arena *arena,
		      const struct awaited_fact *awaited)
{
	const char *from = call->request->from;
	struct fact_progress progress = {};
	struct facts given = {}, logged;
	int r = facts_parse(arena, awaited->fact, &given);

	if (r < 0 || given.nr != 1)
		return fail_invalid("fact: it is malformed");
	update_index(d);
	logged = fact_index_record(&d->inventory.index, arena, given.items->record);
	if (facts_cover(&logged, given.items))
		r = check_delivered(d, given.items->record);
	else if (!from && d->inventory.out.error[0] && !d->inventory.out.is_busy)
		r = fail_quietly(-EIO, "%s", d->inventory.out.error);
	else
		r = -EINPROGRESS;
	if (r == 0)
		r = cluster_log_check_saved(d);
	if (r < 0 && r != -EINPROGRESS)
		return r;
	progress.pending = r == -EINPROGRESS;
	progress.dfwd_silent = dfwd_is_silent(d);
	if (from && !call->request->untrusted && !facts_cover(&logged, given.items))
		sync_log_expect(d->cluster.sync, cluster_host_find(d, from));
	loop_wake(&d->loop, d->loop.now_ms);
	control_result(inventory_await, call, &progress);
	return 0;
}
SYNCD_SERVES(inventory_await, await_fact);

static int check_authority(struct syncd *d, struct control_call *call, struct arena *arena,
			   const struct empty *arguments)
{
	(void)arena, (void)arguments;
	if (!signatures_operator(d, d->cluster.host))
		return cluster_log_fail(-EPERM);
	control_done(call, NULL);
	return 0;
}
SYNCD_SERVES(inventory_may_decide, check_authority);
