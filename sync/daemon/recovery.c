// SPDX-License-Identifier: GPL-2.0
/*
 * Lets a host that was restored from a backup catch up with its cluster. The other hosts still have
 * the signed registry entries that it published after the backup. It takes them back before it
 * publishes anything. See "Recovery" in docs/dev/sync-design.md.
 */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "ops/cluster/cluster_log_records.h"
#include "common/base/dict.h"
#include "common/base/log.h"
#include "sync/daemon/control.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/vports/vport_text.h"
#include "common/base/uuid.h"

#define POLL_MS	  250
#define RETRY_MS  2000
#define ANSWER_MS 3000
#define SEARCH_MS 10000 /* time within which peers rediscover a host that they considered dead */

/* Records what the recovery is waiting for, for `status`. `detail` may be "". */
static void wait_for(struct syncd *d, const char *what, const char *detail)
{
	snprintf(d->recovery.waits_for, sizeof(d->recovery.waits_for),
		 "it was restored, and blocks its VMs until it has caught up: %s%.200s; see "
		 "`dfwctl restore --help`",
		 what, detail);
}

/* ---- The age of a backup --------------------------------------------------------------------- */

static struct sync_origin own_entries(const struct syncd *d)
{
	return sync_origin(d->cluster.sync, d->cluster.host);
}

/* Saves the last registry version that this host has published, from which a recovery tells which
 * entries are newer than the backup. No fsync is needed: if the write is lost, a recovery merely
 * takes more entries from the cluster. */
static void write_published(struct syncd *d)
{
	const uint64_t version = sync_version(d->cluster.sync, d->cluster.host);
	int r;

	if (version == d->recovery.saved_version)
		return;
	d->recovery.saved_version = version;
	r = sync_db_set(d->disk.db, DB_NO_SYNC, SYNC_PUBLISHED, DB_INT(version));
	if (r < 0)
		log_errno(r, "cannot save this host's registry version");
}

/* ---- Merging --------------------------------------------------------------------------------- */

struct merge {
	struct syncd *d;
	struct arena arena;
	DICT_OF(uint64_t) epochs; /* each vport's epoch in the ledger, by uuid */
	struct string_set listed; /* the uuids of all of this host's entries */
	struct recovered_vports result;
	int error;
};

static void merge_free(struct merge *merge)
{
	dict_clear(&merge->epochs);
	dict_clear(&merge->listed);
	arena_free(&merge->arena);
}

static void note_epoch(void *data, const struct ledger *record)
{
	struct merge *merge = data;
	char uuid[UUID_TEXT_LEN];

	*dict_ensure(&merge->epochs, uuid_format(record->vport.bytes, uuid), free) = record->epoch;
}

static uint64_t epoch_in_ledger(const struct merge *merge, const char *uuid)
{
	const uint64_t *epoch = dict_get(&merge->epochs, uuid);

	return epoch ? *epoch : 0;
}

/* Whether another host has claimed the vport in `epoch` or later. */
static bool has_moved_away(const struct syncd *d, struct uuid id, uint64_t epoch)
{
	const uint64_t highest = sync_vport_epoch(d->cluster.sync, id);

	return highest && highest >= epoch && epoch_host(highest) != d->cluster.host;
}

/* Recovers a vport from a registry entry that is newer than the backup. The ledger gets the entry's
 * epoch, so that the vport continues as after a reboot. */
static int take_entry(struct merge *merge, const struct sync_vport *entry)
{
	const struct ledger record = {
		.vport = entry->vport, .epoch = entry->epoch, .role = VPORT_ACTIVE};
	struct syncd *d = merge->d;
	char uuid[UUID_TEXT_LEN];
	json_t *description;
	int r;

	uuid_format(entry->vport.bytes, uuid);
	string_set_add(&merge->listed, uuid);
	if (entry->version <= d->recovery.saved_version || !entry->description.nr ||
	    has_moved_away(d, entry->vport, entry->epoch))
		return 0;
	if (epoch_in_ledger(merge, uuid) < entry->epoch) {
		r = ledger_write(d->disk.db, &record);
		if (r < 0)
			return r;
	}
	r = vport_to_json(entry->vport, entry->epoch, entry->description, &description);
	if (r < 0)
		return r;
	if (json_array_append_new(merge->result.vports, description) < 0)
		return -ENOMEM;
	return 0;
}

static void on_own_entry(void *data, const struct sync_vport *entry)
{
	struct merge *merge = data;

	if (merge->error == 0)
		merge->error = take_entry(merge, entry);
}

/* Goes through the vports from the backup. Releases those that another host has taken over since,
 * and adds those that the cluster no longer lists to result.unknown. */
static void find_lost_vports(struct merge *merge)
{
	struct syncd *d = merge->d;
	const bool cluster_is_newer = own_entries(d).version > d->recovery.saved_version;

	for (size_t i = 0; i < d->vports.nr; i++) {
		const struct local_vport *vport = d->vports.list[i];
		const char *uuid = json_text(vport->json, "uuid");

		if (has_moved_away(d, vport->id, epoch_in_ledger(merge, uuid))) {
			d->cluster.env.ledger_drop(d, vport->id);
			if (!json_is_true(json_object_get(vport->json, "released")))
				datapath_release(d, vport->id);
		} else if (cluster_is_newer && !dict_has(&merge->listed, uuid)) {
			*list_push(&merge->arena, &merge->result.unknown) =
				arena_strdup(&merge->arena, uuid);
		}
	}
}

static void begin_publishing(struct syncd *d)
{
	d->recovery.step = RECOVERY_PUBLISH;
	sync_reclaim_entries(d->cluster.sync);
	vports_start(d);
	remote_resend(d);
	sync_start(d->cluster.sync);
	d->recovery.merged_version = own_entries(d).version;
}

static void on_merged(void *data, int status, const struct dfwd_reply *reply)
{
	struct syncd *d = data;
	struct recovery *recovery = &d->recovery;
	struct recovery_progress progress = {};
	const char *failure = NULL;

	recovery->asking = false;
	if (recovery->step != RECOVERY_MERGE || d->cluster.leave_ms)
		return;
	if (status == 0)
		progress = *dfwd_result(link_recovery_vports, reply);
	if (status < 0)
		failure = strerror(-status);
	else if (progress.failures.nr && !recovery->forced)
		failure = progress.failures.items[0];
	if (failure) {
		wait_for(d, "", failure);
		recovery->next_ms = d->loop.now_ms + RETRY_MS;
		return;
	}
	/* If dfwd has yet to report some changed vports, which it does after this reply, repeat the
	 * merge before publishing anything. */
	if (!progress.reported)
		return;
	record_copy(string_list, &recovery->arena, &recovery->failures, &progress.failures);
	begin_publishing(d);
}

static int ask_dfwd_to_merge(struct syncd *d)
{
	_cleanup_(merge_free) struct merge merge = {.d = d};

	merge.result.vports = arena_take_json(&merge.arena, must_have(json_array()));
	merge.error = ledger_each(d->disk.db, note_epoch, &merge);
	sync_each_vport_of(d->cluster.sync, d->cluster.host, on_own_entry, &merge);
	if (merge.error < 0)
		return merge.error;
	find_lost_vports(&merge);
	return dfwd_call(d, link_recovery_vports, &merge.result, on_merged, d);
}

/* ---- The end --------------------------------------------------------------------------------- */

/* Returns what dfwd still lacks of the cluster's state, or NULL. */
static const char *missing_in_dfwd(const struct syncd *d)
{
	if (!cluster_log_caught_up(d))
		return "the cluster's decisions";
	if (generations_behind(d, sync_own_info(d->cluster.sync)))
		return "the cluster's policy";
	if (dict_size(&d->group_changes.sent) || dict_size(&d->group_changes.retries) ||
	    d->group_changes.recount || d->group_changes.repeat || dict_size(&d->log.set->changed))
		return "the blocks and the members of groups";
	if (d->remote.changed || d->remote.under_way ||
	    (!d->saved_registry.whole && sync_alive(d->cluster.sync) > 1))
		return "the vports of other hosts";
	return NULL;
}

static void on_ended(void *data, int status, const struct dfwd_reply *reply)
{
	struct syncd *d = data;

	(void)reply;
	d->recovery.asking = false;
	if (status < 0) {
		wait_for(d, "dfwd cannot end the recovery: ", strerror(-status));
		return;
	}
	d->recovery.pending = false;
}

/* Without a witness, the tokens end in the whole cluster. dfwd keeps them as suspended ones. */
static int settle_tokens(struct syncd *d, struct recovery_summary *summary)
{
	struct recovery *recovery = &d->recovery;

	summary->doubts_tokens = !recovery->has_witness || !recovery->agreed;
	recovery->doubts_tokens =
		summary->doubts_tokens && !signatures_operator(d, d->cluster.host);
	if (!summary->doubts_tokens || recovery->doubts_tokens)
		return 0;
	return tokens_revoke_all(d);
}

static int ask_dfwd_to_end(struct syncd *d)
{
	const struct recovery *recovery = &d->recovery;
	const uint32_t generation = sync_own_info(d->cluster.sync)->active.number;
	_cleanup_arena_ struct arena arena = {};
	struct recovery_summary summary = {};
	struct string_list report;
	int r;

	record_copy(string_list, &arena, &report, &recovery->failures);
	if (generation != recovery->backup_generation)
		*list_push(&arena, &report) =
			arena_printf(&arena, "policy: generation %u; the backup had %u", generation,
				     recovery->backup_generation);
	if (d->log.set->nr > recovery->backup_entries)
		*list_push(&arena, &report) =
			arena_printf(&arena,
				     "later decisions, such as blocks and tokens: %zu; see `dfwctl "
				     "audit`",
				     d->log.set->nr - recovery->backup_entries);
	if (recovery->forced)
		*list_push(&arena, &report) = "--force has ended the wait for other "
					      "hosts: later changes may be lost";
	summary.sentences = report;
	r = settle_tokens(d, &summary);
	if (r < 0)
		return r;
	return dfwd_call(d, link_recovery_end, &summary, on_ended, d);
}

/* ---- Comparing with the other hosts ---------------------------------------------------------- */

static int compare_registries(struct syncd *d, struct control_call *call, struct arena *arena,
			      const struct recovery_compare_arguments *arguments)
{
	const struct sync_origin known = sync_origin(d->cluster.sync, arguments->origin);
	const struct registry_comparison result = {
		.version = (int64_t)known.version,
		.checksum = (int64_t)known.checksum,
		.own_version = (int64_t)sync_version(d->cluster.sync, d->cluster.host),
		.restored = d->recovery.pending,
		.doubts_tokens = d->recovery.doubts_tokens,
		.withholds = recovery_withholds(&d->recovery),
	};

	(void)arena;
	control_result(recovery_compare, call, &result);
	return 0;
}
SYNCD_SERVES(recovery_compare, compare_registries);

/* Whether the exchange of entries with a host is complete for the present step. */
static bool is_in_step_with(const struct syncd *d, uint32_t host,
			    const struct registry_comparison *answer)
{
	const struct sync_origin own = own_entries(d);
	const uint64_t version = (uint64_t)answer->version;
	const uint64_t theirs = (uint64_t)answer->own_version;

	/* Compare with each host: one that relays our entries cannot forge any, but could omit
	 * some. */
	if (d->recovery.step == RECOVERY_FETCH)
		return version == own.version && (uint64_t)answer->checksum == own.checksum;
	return version >= d->recovery.merged_version &&
	       sync_version(d->cluster.sync, host) >= theirs;
}

static void count_member(void *count, const struct member_record *member)
{
	(void)member;
	++*(size_t *)count;
}

/* Whether this host knows another member, or has no seed address at which to find one. A backup
 * from just after the join may have a seed address, but no member yet. */
static bool knows_members(const struct syncd *d)
{
	size_t count = 0;

	sync_each_member(d->cluster.sync, count_member, &count);
	return count || !d->cluster.config.nr_seeds;
}

/* Whether the other hosts' answers show that the present step of the recovery is complete. */
static bool hosts_agree(struct syncd *d, const json_t *answers)
{
	const char *absent = NULL;
	_cleanup_arena_ struct arena arena = {};
	struct query_outcome_list outcomes;
	bool any_intact = false;

	d->recovery.has_witness = false;
	if (record_decode(query_outcome_list, answers, &arena, &outcomes) < 0)
		return false;
	list_for_each (response, &outcomes) {
		const char *name = response->host;
		struct registry_comparison answer;

		if (response->status == -EHOSTDOWN) {
			absent = name;
			continue;
		}
		if (!response->answer ||
		    record_decode(registry_comparison, response->answer, &arena, &answer) < 0 ||
		    !is_in_step_with(d, response->id, &answer)) {
			wait_for(d, "it is not in step with host ", name);
			return false;
		}
		if (!answer.restored)
			any_intact = true;
		if (!answer.restored && !answer.doubts_tokens)
			d->recovery.has_witness = true;
		if (d->recovery.step == RECOVERY_PUBLISH && answer.withholds)
			absent = name;
	}
	if (any_intact)
		return sync_in_step(d->cluster.sync);
	if (absent) {
		wait_for(d, "it waits for host ", absent);
		return false;
	}
	return knows_members(d) && d->loop.now_ms >= d->recovery.search_ms;
}

static void on_compared(void *data, json_t *answers)
{
	_cleanup_json_ json_t *owned = answers;
	struct syncd *d = data;
	struct recovery *recovery = &d->recovery;

	recovery->asking = false;
	if (recovery->step == RECOVERY_NONE)
		return;
	recovery->agreed = hosts_agree(d, owned);
}

/* ---- Steps ----------------------------------------------------------------------------------- */

int syncd_recovery_force(struct syncd *d, struct control_call *call, const json_t *arguments)
{
	(void)arguments;
	d->recovery.forced = d->recovery.pending;
	control_done(call, NULL);
	return 0;
}

/* Sends the next request. Returns 0, -EAGAIN if there is none yet, or another negative errno. */
static int ask_next(struct syncd *d)
{
	struct recovery *recovery = &d->recovery;
	const bool agreed = recovery->agreed || recovery->forced;
	const char *missing;

	if (recovery->step == RECOVERY_FETCH && agreed) {
		recovery->step = RECOVERY_MERGE;
		recovery->agreed = false;
		/* All live hosts have answered, so the registry counts as complete without the
		 * usual wait. */
		d->saved_registry.whole_ms = d->loop.now_ms;
	}
	if (recovery->step == RECOVERY_MERGE)
		return ask_dfwd_to_merge(d);
	if (!agreed) {
		query_gather(
			d, QUERY_OTHERS,
			query_request("recovery-compare",
				      json_pack("{s:I}", "origin", (json_int_t)d->cluster.host)),
			ANSWER_MS, on_compared, d);
		return 0;
	}
	missing = missing_in_dfwd(d);
	if (!missing || recovery->forced)
		return ask_dfwd_to_end(d);
	wait_for(d, "it lacks ", missing);
	/* Compare with the other hosts again afterwards: if they vanish meanwhile, the cluster log
	 * would wrongly count as up to date. */
	recovery->agreed = false;
	return -EAGAIN;
}

void recovery_turn(struct syncd *d)
{
	struct recovery *recovery = &d->recovery;
	int r;

	if (!d->cluster.sync || d->cluster.leave_ms)
		return;
	if (!recovery_withholds(recovery))
		write_published(d);
	if (recovery->step == RECOVERY_NONE || recovery->asking)
		return;
	if (!recovery->pending) {
		if (recovery_withholds(recovery))
			begin_publishing(d);
		recovery->step = RECOVERY_NONE;
		recovery->forced = false;
		log_notice("this host has caught up after its restore");
		return;
	}
	if (d->loop.now_ms >= recovery->next_ms) {
		recovery->next_ms = d->loop.now_ms + POLL_MS;
		recovery->asking = true;
		r = ask_next(d);
		if (r < 0)
			recovery->asking = false;
		if (r < 0 && r != -EAGAIN)
			wait_for(d, "a step has failed: ", strerror(-r));
	}
	loop_wake(&d->loop, recovery->next_ms);
}

void recovery_start(struct syncd *d)
{
	struct recovery *recovery = &d->recovery;

	if (!recovery->pending)
		return;
	recovery->step = RECOVERY_FETCH;
	recovery->agreed = false;
	recovery->saved_version = sync_db_number(d->disk.db, SYNC_PUBLISHED);
	recovery->search_ms = d->loop.now_ms + SEARCH_MS;
	recovery->backup_generation = d->generations.enforced.number;
	wait_for(d, "it looks for the other hosts", "");
}

void recovery_stop(struct syncd *d)
{
	d->recovery.step = RECOVERY_NONE;
	d->recovery.failures = (struct string_list){};
	arena_free(&d->recovery.arena);
}
