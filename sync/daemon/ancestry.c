// SPDX-License-Identifier: GPL-2.0
/* Finds the current policy and its ancestors in the cluster log, and makes this host follow it. */
#include <sodium.h>

#include "api/model/state_file.h"
#include "json.h"
#include "log.h"
#include "sync/daemon/daemon.h"
#include "util.h"

#define STAND_IN_MS 3000 /* another operator waits this long for the writer's entry */
#define FETCH_MS    250
#define FETCH_TRIES 40

/* Returns a term, generation or host id of the entry's content, or 0 if it is out of range. */
static uint32_t entry_number(const struct log_entry *entry, const char *key)
{
	const json_int_t number = json_number(entry->content, key);

	if (number < 0 || number > UINT32_MAX)
		return 0;
	return (uint32_t)number;
}

static const char *entry_text(struct arena *arena, const struct log_entry *entry, const char *key)
{
	return arena_strdup(arena, json_text_or(entry->content, key, ""));
}

/* Appends an entry of the kind "policy" to `policies`, unless it names no valid generation. */
static void add_policy(struct ancestry *ancestry, const struct log_entry *entry)
{
	struct arena *arena = &ancestry->arena;
	struct logged_policy policy = {
		.term = entry_number(entry, "term"),
		.generation = {.number = entry_number(entry, "generation"), .nr_objects = 1},
		.object = entry_text(arena, entry, "object"),
		.previous = entry_text(arena, entry, "previous"),
		.applied_at = entry_text(arena, entry, "applied_at"),
		.host = (uint32_t)entry->host,
		.where = arena_strdup(arena, entry->where),
	};
	struct digest *hash = &policy.generation.objects[0];

	if (!policy.generation.number || strlen(policy.object) != DIGEST_TEXT_LEN - 1)
		return;
	if (sodium_hex2bin(hash->bytes, sizeof(*hash), policy.object, DIGEST_TEXT_LEN - 1, NULL,
			   NULL, NULL) != 0)
		return;
	if (entry->who)
		policy.who = arena_strdup(arena, entry->who);
	*list_push(arena, &ancestry->policies) = policy;
}

json_t *stored_bundle(struct syncd *d, const struct generation *generation)
{
	uint32_t nr;
	const uint8_t *bytes = generation->nr_objects
				       ? disk_object_get(&d->disk, &generation->objects[0], &nr)
				       : NULL;

	if (!bytes)
		return NULL;
	return json_loadb((const char *)bytes, nr, JSON_ALLOW_NUL, NULL);
}

uint32_t next_generation_number(const struct syncd *d)
{
	struct manifest manifest;
	uint32_t writer, number;

	sync_policy_manifest(d->cluster.sync, &manifest, &writer);
	number = MAX(manifest.active.number, manifest.prepared.number);
	number = MAX(number, d->ancestry.highest);
	/* A cluster's first generation is above those that the host had on its own. */
	if (!number)
		number = d->generations.dfwd_last;
	return number + 1;
}

/* ---- Which policy holds ---------------------------------------------------------------------- */

/* Invariant P7: the highest term wins, and then the highest generation. The winner sorts first. */
static int by_rank(const void *left, const void *right)
{
	const struct logged_policy *a = left, *b = right;

	if (a->term != b->term)
		return COMPARE(b->term, a->term);
	if (a->generation.number != b->generation.number)
		return COMPARE(b->generation.number, a->generation.number);
	if (!streq(a->applied_at, b->applied_at))
		return strcmp(b->applied_at, a->applied_at);
	return strcmp(b->object, a->object);
}

static struct logged_policy *find_policy(const struct ancestry *ancestry, const char *object)
{
	return table_find_name(&ancestry->by_object, object);
}

static bool has_policy_entry(const struct ancestry *ancestry, const char *object)
{
	return find_policy(ancestry, object) != NULL;
}

/* Is the entry the parent of `child`? Where the parent is unknown, the numbers decide. */
static bool precedes(const struct ancestry *ancestry, const struct logged_policy *entry,
		     const struct logged_policy *child)
{
	if (streq(entry->object, child->previous))
		return true;
	return entry->generation.number < child->generation.number &&
	       !has_policy_entry(ancestry, child->previous);
}

/* All entries count, not only each writer's latest: a restored writer repeats an old term. */
static uint64_t highest_takeover(const struct entries *set)
{
	uint64_t highest = 0;

	for (size_t i = 0; i < set->nr; i++) {
		const struct log_entry *entry = set->items[i];
		const uint64_t rank = (uint64_t)entry_number(entry, "term") << 32 |
				      (uint64_t)entry_number(entry, "writer");

		if (entry->type == LOG_TAKEOVER && rank > highest)
			highest = rank;
	}
	return highest;
}

/* Follows the parents from the current revision, and marks all other policies as orphaned. Entries
 * without a term come last, and give an orphaned policy its new number, if that is free. */
static void number_policies(struct ancestry *ancestry)
{
	const struct logged_policy *child = NULL;
	struct hash_table taken = {};

	list_for_each (entry, &ancestry->policies) {
		struct logged_policy *policy = find_policy(ancestry, entry->object);
		const uint32_t *number = &entry->generation.number;

		if (!entry->term) {
			if (!policy || policy->number_now ||
			    table_find(&taken, number, sizeof(*number)))
				continue;
		} else if (entry != policy) {
			continue;
		} else if (child && !precedes(ancestry, entry, child)) {
			policy->orphaned = true;
			continue;
		} else {
			child = entry;
		}
		policy->number_now = *number;
		table_add(&ancestry->arena, &taken, number, sizeof(*number), policy);
	}
}

static void trace_ancestry(struct ancestry *ancestry, const struct entries *set)
{
	arena_free(&ancestry->arena);
	memset(&ancestry->policies, 0, sizeof(ancestry->policies));
	ancestry->by_object = (struct hash_table){};
	ancestry->changes = set->policy_changes;
	ancestry->highest = 0;
	ancestry->takeover = highest_takeover(set);
	for (size_t i = 0; i < set->nr; i++)
		if (set->items[i]->type == LOG_POLICY)
			add_policy(ancestry, set->items[i]);
	list_sort(&ancestry->policies, by_rank);
	list_for_each (entry, &ancestry->policies) {
		ancestry->highest = MAX(ancestry->highest, entry->generation.number);
		if (entry->term)
			table_add_name(&ancestry->arena, &ancestry->by_object, entry->object,
				       entry);
	}
	number_policies(ancestry);
}

static const struct logged_policy *current_revision(const struct ancestry *ancestry)
{
	if (!ancestry->policies.nr || !ancestry->policies.items[0].term)
		return NULL;
	return &ancestry->policies.items[0];
}

bool ancestry_has(const struct syncd *d, const struct digest *object)
{
	char text[DIGEST_TEXT_LEN];
	const struct logged_policy *policy = find_policy(&d->ancestry, digest_format(object, text));
	struct manifest manifest;
	uint32_t writer;

	sync_policy_manifest(d->cluster.sync, &manifest, &writer);
	return digest_equal(object, &manifest.active.objects[0]) || (policy && !policy->orphaned);
}

struct policy_fork_list ancestry_forks(const struct syncd *d, struct arena *arena)
{
	const struct logged_policy *current = current_revision(&d->ancestry);
	struct policy_fork_list forks = {};

	if (!current)
		return forks;
	list_for_each (policy, &d->ancestry.policies) {
		const uint32_t number = policy->number_now;

		if (!policy->orphaned || (number && number < current->generation.number))
			continue;
		*list_push(arena, &forks) = (struct policy_fork){
			.generation = {.set = number != 0, .value = number},
			.was = policy->generation.number,
			.host = policy->where,
			.who = policy->who,
			.applied_at = policy->applied_at,
			.object = policy->object,
		};
	}
	return forks;
}

/* ---- The manifest ---------------------------------------------------------------------------- */

/* Raises *term and *writer to the cluster log's highest. Returns whether the cluster log has that
 * one. */
static bool highest_writer(const struct syncd *d, uint32_t *term, uint32_t *writer)
{
	const uint64_t highest = d->ancestry.takeover;

	if (highest < ((uint64_t)*term << 32 | *writer))
		return false;
	*term = (uint32_t)(highest >> 32);
	*writer = (uint32_t)highest;
	return true;
}

/* Invariant P6. A generation that the cluster log lacks may be newer: its entry is on its way. */
static bool is_overruled(const struct ancestry *ancestry, const struct manifest *manifest)
{
	const struct logged_policy *current = current_revision(ancestry);
	char object[DIGEST_TEXT_LEN];

	digest_format(&manifest->active.objects[0], object);
	if (!current || strcmp(object, current->object) == 0)
		return false;
	if (!manifest->active.number || has_policy_entry(ancestry, object))
		return true;
	if (current->term != manifest->term)
		return current->term > manifest->term;
	return current->generation.number > manifest->active.number;
}

/* Invariant P10: may the manifest come from a host after its revocation? */
static bool is_doubted(const struct syncd *d, uint32_t writer)
{
	return d->log.voided_ms || (d->log.has_seal && cluster_bans(d, writer));
}

static void follow_ancestry(struct syncd *d)
{
	const struct logged_policy *current = current_revision(&d->ancestry);
	struct manifest manifest, next;
	uint32_t writer, next_writer;
	bool overruled;

	sync_policy_manifest(d->cluster.sync, &manifest, &writer);
	next = manifest;
	next_writer = writer;
	overruled = is_overruled(&d->ancestry, &manifest);
	if (current && is_doubted(d, writer) &&
	    (cluster_log_caught_up(d) ||
	     (d->loop.now_ms >= d->log.voided_ms + STAND_IN_MS && !cluster_log_lacks_sealed(d)))) {
		next = (struct manifest){.active = current->generation};
		next_writer = 0;
		overruled = manifest.prepared.number ||
			    next.active.number != manifest.active.number ||
			    !digest_equal(&next.active.objects[0], &manifest.active.objects[0]);
		d->log.voided_ms = 0;
	}
	if (overruled)
		next.active = current->generation;
	highest_writer(d, &next.term, &next_writer);
	if (current && current->term > next.term) {
		next.term = current->term;
		next_writer = current->host;
	}
	if (!overruled && next.term == manifest.term && next_writer == writer)
		return;
	if (next.prepared.number <= next.active.number || next.term != manifest.term ||
	    next_writer != writer)
		next.prepared = (struct generation){};
	sync_policy_adopt(d->cluster.sync, d->loop.now_ms, &next, next_writer);
	loop_wake(&d->loop, d->loop.now_ms);
}

/* ---- Recording ------------------------------------------------------------------------------- */

/* Appends the manifest's active policy to the cluster log, in the term in which it was written. */
static void record_policy(struct syncd *d, const struct manifest *manifest, uint32_t writer,
			  const char *object)
{
	_cleanup_json_ json_t *bundle = stored_bundle(d, &manifest->active);
	json_int_t term = json_number(bundle, "term");

	if (!bundle)
		return;
	if (term <= 0 || term >= manifest->term)
		term = MAX(manifest->term, 1U);
	cluster_log_append(d, "policy", NULL, json_text(bundle, "who"),
			   json_pack("{s:I, s:I, s:I, s:s, s:O*, s:O*, s:O*, s:O*}", "writer",
				     (json_int_t)writer, "term", term, "generation",
				     (json_int_t)manifest->active.number, "object", object,
				     "previous", json_object_get(bundle, "previous"), "applied_at",
				     json_object_get(bundle, "applied_at"), "cause",
				     json_object_get(bundle, "cause"), "comment",
				     json_object_get(bundle, "comment")));
}

/* Returns a lost policy that has no number yet, the oldest first. */
static const struct logged_policy *unnumbered_policy(const struct ancestry *ancestry)
{
	const struct logged_policy *found = NULL;

	list_for_each (policy, &ancestry->policies)
		if (policy->orphaned && !policy->number_now)
			found = policy;
	return found;
}

/* Invariant P8: a policy that has lost a fork stays available, under a new number. */
static void record_lost(struct syncd *d, const struct logged_policy *entry)
{
	const uint32_t number = next_generation_number(d);

	log_warning("the policy has forked: generation %u of host %s is not "
		    "active, and is kept as generation %u",
		    entry->generation.number, entry->where, number);
	cluster_log_append(d, "policy", NULL, NULL,
			   json_pack("{s:I, s:s, s:I}", "generation", (json_int_t)number, "object",
				     entry->object, "was", (json_int_t)entry->generation.number));
}

/* Adds the manifest's policy and writer to the cluster log. The writer does so at once. Other
 * operators stand in for a writer that is lost. */
static void record_manifest(struct syncd *d)
{
	struct ancestry *ancestry = &d->ancestry;
	const struct logged_policy *lost = unnumbered_policy(ancestry);
	char object[DIGEST_TEXT_LEN], key[16];
	struct manifest manifest;
	uint32_t writer, term, recorded;
	bool policy, takeover;

	sync_policy_manifest(d->cluster.sync, &manifest, &writer);
	digest_format(&manifest.active.objects[0], object);
	term = manifest.term;
	recorded = writer;
	policy = manifest.active.number && !has_policy_entry(ancestry, object);
	takeover = term && !highest_writer(d, &term, &recorded);
	if (is_doubted(d, writer) && (current_revision(ancestry) || cluster_bans(d, writer)))
		policy = takeover = false;
	if (!policy && !takeover && !lost) {
		ancestry->missing_ms = 0;
		return;
	}
	ancestry->missing_ms = ancestry->missing_ms ?: d->loop.now_ms;
	/* Not later than that: a stolen host can keep this one from catching up. */
	if (d->loop.now_ms < ancestry->missing_ms + STAND_IN_MS &&
	    !(writer == d->cluster.host && cluster_log_caught_up(d)) &&
	    !(policy &&
	      digest_equal(&d->generations.written.objects[0], &manifest.active.objects[0])))
		return;
	snprintf(key, sizeof(key), "%u", writer);
	if (takeover)
		cluster_log_append(d, "takeover", key, NULL,
				   json_pack("{s:I, s:I}", "term", (json_int_t)term, "writer",
					     (json_int_t)writer));
	if (policy)
		record_policy(d, &manifest, writer, object);
	else if (lost)
		record_lost(d, lost);
}

/* ---- dfwd's saved generations ---------------------------------------------------------------- */

#define SAVED_KEY_LEN (DIGEST_TEXT_LEN + 16)

static const char *saved_key(uint32_t generation, const struct digest *object,
			     char key[SAVED_KEY_LEN])
{
	char text[DIGEST_TEXT_LEN];

	snprintf(key, SAVED_KEY_LEN, "%u %s", generation, digest_format(object, text));
	return key;
}

void ancestry_saved(struct syncd *d, uint32_t generation, const struct digest *object)
{
	char key[SAVED_KEY_LEN];

	if (!d->ancestry.saved || json_object_size(d->ancestry.saved) > LOG_POLICIES) {
		json_decref(d->ancestry.saved);
		d->ancestry.saved = json_object();
	}
	json_object_set_new(d->ancestry.saved, saved_key(generation, object, key), json_true());
}

static void on_generation_saved(void *data, int status, const struct dfwd_reply *reply)
{
	struct syncd *d = data;

	d->ancestry.saving = false;
	if (status < 0 && reply)
		log_warning("`policy history` lacks a generation on this host: %s",
			    reply->envelope.error);
}

/* Gives dfwd the generation, or fetches its object. Returns false if there is nothing to do. */
static bool save_generation(struct syncd *d, const struct logged_policy *entry, json_int_t number,
			    bool lost)
{
	const struct generation generation = entry->generation;
	const struct digest *object = &generation.objects[0];
	_cleanup_json_ json_t *bundle = NULL;
	struct numbered_policy policy = {.generation = (uint32_t)number};
	char key[SAVED_KEY_LEN], cause[128];
	const json_t *state =
		json_object_get(d->ancestry.saved, saved_key((uint32_t)number, object, key));
	const json_int_t tries = json_integer_value(state);

	if (json_is_true(state) || tries == FETCH_TRIES)
		return false;
	ancestry_saved(d, (uint32_t)number, object);
	bundle = stored_bundle(d, &generation);
	if (!bundle) {
		json_object_set_new(d->ancestry.saved, key, json_integer(tries + 1));
		sync_policy_fetch(d->cluster.sync, d->loop.now_ms, object,
				  tries % 8 < 2 ? entry->host : 0);
		d->ancestry.save_ms = d->loop.now_ms + FETCH_MS;
		return true;
	}
	/* Only a host that had it knows how a commit-confirm has ended. */
	if (!lost && json_object_get(bundle, "confirm"))
		return false;
	json_object_del(bundle, "confirm");
	json_object_set_new(bundle, "object", json_string(entry->object));
	snprintf(cause, sizeof(cause), "lost in a fork: was %u on host %s", generation.number,
		 entry->where);
	if (lost) {
		json_object_set_new(bundle, "cause", json_string(cause));
		json_object_set_new(bundle, "lost", json_integer(generation.number));
	}
	policy.bundle = bundle;
	d->ancestry.saving = dfwd_call(d, link_policy_save, &policy, on_generation_saved, d) == 0;
	return true;
}

/* Invariant P9: a host fetches the generations that it has missed among the newest 100. */
static void save_generations(struct syncd *d)
{
	struct ancestry *ancestry = &d->ancestry;
	const struct logged_policy *current = current_revision(ancestry);

	if (!current || ancestry->saving || d->loop.now_ms < ancestry->save_ms ||
	    !dfwd_connected(d) ||
	    !digest_equal(&sync_own_info(d->cluster.sync)->object, &current->generation.objects[0]))
		return;
	list_for_each (entry, &ancestry->policies) {
		const struct logged_policy *policy = find_policy(ancestry, entry->object);
		int64_t number;

		if (!entry->term)
			continue;
		number = policy->number_now;
		if (!number || number == current->generation.number ||
		    number + POLICY_REVISIONS_KEPT <= ancestry->highest ||
		    !save_generation(d, entry, number, policy->orphaned))
			continue;
		loop_wake(&d->loop, ancestry->save_ms);
		return;
	}
	ancestry->save_ms = INT64_MAX;
}

/* ---- Turns ----------------------------------------------------------------------------------- */

static void update_ancestry(struct syncd *d)
{
	if (d->ancestry.changes == d->log.set.policy_changes)
		return;
	trace_ancestry(&d->ancestry, &d->log.set);
	d->ancestry.save_ms = 0;
}

void ancestry_turn(struct syncd *d)
{
	if (!d->cluster.sync)
		return;
	update_ancestry(d);
	follow_ancestry(d);
	if (cluster_log_may_record(d))
		record_manifest(d);
	update_ancestry(d);
	save_generations(d);
}

void ancestry_stop(struct syncd *d)
{
	arena_free(&d->ancestry.arena);
	json_decref(d->ancestry.saved);
	d->ancestry = (struct ancestry){};
}
