// SPDX-License-Identifier: GPL-2.0
#include <sodium.h>

#include "api/model/state_file.h"
#include "json.h"
#include "log.h"
#include "sync/daemon/daemon.h"

#define STAND_IN_MS 3000 /* another operator waits this long for the writer's entry */
#define FETCH_MS    250
#define FETCH_TRIES 40

static json_int_t entry_number(const json_t *entry, const char *key)
{
	const json_int_t number = json_number(json_object_get(entry, "content"), key);

	return number > 0 && number <= UINT32_MAX ? number : 0;
}

static const char *entry_text(const json_t *entry, const char *key)
{
	return json_text_or(json_object_get(entry, "content"), key, "");
}

/* The generation has the number 0 if the entry names no policy. */
static struct generation generation_of_entry(const json_t *entry)
{
	struct generation generation = {.nr_objects = 1};
	const char *object = entry_text(entry, "object");

	if (strlen(object) == DIGEST_TEXT_LEN - 1 &&
	    sodium_hex2bin(generation.objects[0].bytes, sizeof(generation.objects[0]), object,
			   strlen(object), NULL, NULL, NULL) == 0)
		generation.number = (uint32_t)entry_number(entry, "generation");
	return generation;
}

json_t *stored_bundle(struct syncd *d, const struct generation *generation)
{
	uint32_t nr;
	const uint8_t *bytes = generation->nr_objects
				       ? disk_object_get(&d->disk, &generation->objects[0], &nr)
				       : NULL;

	return bytes ? json_loadb((const char *)bytes, nr, JSON_ALLOW_NUL, NULL) : NULL;
}

uint32_t next_generation_number(const struct syncd *d)
{
	struct manifest manifest;
	uint32_t writer, number;

	sync_policy_manifest(d->cluster.sync, &manifest, &writer);
	number = manifest.active.number > manifest.prepared.number ? manifest.active.number
								   : manifest.prepared.number;
	number = number > d->ancestry.highest ? number : d->ancestry.highest;
	/* A cluster's first generation is above those that the host had on its own. */
	return (number > d->generations.dfwd_last || number ? number : d->generations.dfwd_last) +
	       1;
}

/* ---- Which policy holds ---------------------------------------------------------------------- */

/* Invariant P7, for qsort: the policy that holds comes first. */
static int by_rank(const void *left, const void *right)
{
	const json_t *a = *(json_t *const *)left, *b = *(json_t *const *)right;

	if (entry_number(a, "term") != entry_number(b, "term"))
		return entry_number(a, "term") < entry_number(b, "term") ? 1 : -1;
	if (entry_number(a, "generation") != entry_number(b, "generation"))
		return entry_number(a, "generation") < entry_number(b, "generation") ? 1 : -1;
	return strcmp(entry_text(b, "applied_at"), entry_text(a, "applied_at"))
		       ?: strcmp(entry_text(b, "object"), entry_text(a, "object"));
}

static json_t *ranked_policies(const struct entries *set)
{
	_cleanup_free_ json_t **entries = calloc(set->nr + 1, sizeof(json_t *));
	json_t *policies = json_array();
	size_t nr = 0;

	for (size_t i = 0; entries && i < set->nr; i++)
		if (strcmp(json_text(set->list[i].json, "kind"), "policy") == 0 &&
		    generation_of_entry(set->list[i].json).number)
			entries[nr++] = set->list[i].json;
	if (nr)
		qsort(entries, nr, sizeof(json_t *), by_rank);
	for (size_t i = 0; i < nr; i++)
		json_array_append(policies, entries[i]);
	return policies;
}

static bool has_policy_entry(const struct ancestry *ancestry, const char *object)
{
	const json_t *entry;
	size_t i;

	json_array_foreach (ancestry->policies, i, entry)
		if (entry_number(entry, "term") && strcmp(entry_text(entry, "object"), object) == 0)
			return true;
	return false;
}

/* Is the entry the parent of `child`? Where the parent is unknown, the numbers decide. */
static bool precedes(const struct ancestry *ancestry, const json_t *entry, const json_t *child)
{
	const char *previous = entry_text(child, "previous");

	return strcmp(entry_text(entry, "object"), previous) == 0 ||
	       (entry_number(entry, "generation") < entry_number(child, "generation") &&
		!has_policy_entry(ancestry, previous));
}

/* All entries count, not only each writer's latest: a restored writer repeats an old term. */
static uint64_t highest_takeover(const struct entries *set)
{
	uint64_t highest = 0;

	for (size_t i = 0; i < set->nr; i++) {
		const json_t *entry = set->list[i].json;
		const uint64_t rank = (uint64_t)entry_number(entry, "term") << 32 |
				      (uint64_t)entry_number(entry, "writer");

		if (entry_is_kind(entry, "takeover") && rank > highest)
			highest = rank;
	}
	return highest;
}

/* Follows the line from the policy that holds. Entries without a term come last, and give a lost
 * policy its new number. */
static void trace_ancestry(struct ancestry *ancestry, const struct entries *set)
{
	_cleanup_json_ json_t *taken = json_object();
	json_t *entry, *last = NULL;
	size_t i;

	json_decref(ancestry->policies);
	json_decref(ancestry->line);
	json_decref(ancestry->lost);
	ancestry->policies = ranked_policies(set);
	ancestry->line = json_object();
	ancestry->lost = json_object();
	ancestry->changes = set->policy_changes;
	ancestry->highest = 0;
	ancestry->takeover = highest_takeover(set);
	json_array_foreach (ancestry->policies, i, entry) {
		const char *object = entry_text(entry, "object");
		const json_int_t number = entry_number(entry, "generation");
		json_t *lost = json_object_get(ancestry->lost, object);
		char key[24];

		snprintf(key, sizeof(key), "%" JSON_INTEGER_FORMAT, number);
		ancestry->highest =
			number > ancestry->highest ? (uint32_t)number : ancestry->highest;
		if (!entry_number(entry, "term")) {
			if (!lost || json_number(lost, "generation") || json_object_get(taken, key))
				continue;
			json_object_set_new(lost, "generation", json_integer(number));
		} else if (lost || json_object_get(ancestry->line, object)) {
			continue;
		} else if (last && !precedes(ancestry, entry, last)) {
			json_object_set_new(ancestry->lost, object,
					    json_pack("{s:O}", "entry", entry));
			continue;
		} else {
			json_object_set_new(ancestry->line, object, json_integer(number));
			last = entry;
		}
		json_object_set_new(taken, key, json_true());
	}
}

static const json_t *current_revision(const struct ancestry *ancestry)
{
	const json_t *first = json_array_get(ancestry->policies, 0);

	return entry_number(first, "term") ? first : NULL;
}

bool ancestry_has(const struct syncd *d, const struct digest *object)
{
	char text[DIGEST_TEXT_LEN];
	struct manifest manifest;
	uint32_t writer;

	sync_policy_manifest(d->cluster.sync, &manifest, &writer);
	return digest_equal(object, &manifest.active.objects[0]) ||
	       json_object_get(d->ancestry.line, digest_format(object, text));
}

struct policy_fork_list ancestry_forks(const struct syncd *d, struct arena *arena)
{
	const json_int_t active = entry_number(current_revision(&d->ancestry), "generation");
	struct policy_fork_list forks = {};
	json_t *lost;
	const char *object;

	json_object_foreach (d->ancestry.lost, object, lost) {
		const json_t *entry = json_object_get(lost, "entry");
		const json_int_t number = json_number(lost, "generation");

		if (number && number < active)
			continue;
		*list_push(arena, &forks) = (struct policy_fork){
			.generation = {.set = number != 0, .value = number},
			.was = entry_number(entry, "generation"),
			.host = json_text_or(entry, "where", "?"),
			.who = json_text(entry, "who"),
			.applied_at = entry_text(entry, "applied_at"),
			.object = object,
		};
	}
	return forks;
}

/* ---- The manifest ---------------------------------------------------------------------------- */

/* Raises *term and *writer to the history's highest. Returns whether the history has that one. */
static bool highest_writer(const struct syncd *d, uint32_t *term, uint32_t *writer)
{
	const uint64_t highest = d->ancestry.takeover;

	if (highest < ((uint64_t)*term << 32 | *writer))
		return false;
	*term = (uint32_t)(highest >> 32);
	*writer = (uint32_t)highest;
	return true;
}

/* Invariant P6. A generation that the history lacks may be newer: its entry is on its way. */
static bool is_overruled(const struct ancestry *ancestry, const struct manifest *manifest)
{
	const json_t *current = current_revision(ancestry);
	char object[DIGEST_TEXT_LEN];

	digest_format(&manifest->active.objects[0], object);
	if (!current || strcmp(object, entry_text(current, "object")) == 0)
		return false;
	if (!manifest->active.number || has_policy_entry(ancestry, object))
		return true;
	if (entry_number(current, "term") != manifest->term)
		return entry_number(current, "term") > manifest->term;
	return entry_number(current, "generation") > manifest->active.number;
}

/* Invariant P10: may the manifest come from a host after its revocation? */
static bool is_doubted(const struct syncd *d, uint32_t writer)
{
	return d->history.voided_ms || (d->history.sealed && cluster_bans(d, writer));
}

static void follow_ancestry(struct syncd *d)
{
	const json_t *current = current_revision(&d->ancestry);
	struct manifest manifest, next;
	uint32_t writer, next_writer;
	bool overruled;

	sync_policy_manifest(d->cluster.sync, &manifest, &writer);
	next = manifest;
	next_writer = writer;
	overruled = is_overruled(&d->ancestry, &manifest);
	if (current && is_doubted(d, writer) &&
	    (history_caught_up(d) ||
	     (d->loop.now_ms >= d->history.voided_ms + STAND_IN_MS && !history_lacks_sealed(d)))) {
		next = (struct manifest){.active = generation_of_entry(current)};
		next_writer = 0;
		overruled = manifest.prepared.number ||
			    next.active.number != manifest.active.number ||
			    !digest_equal(&next.active.objects[0], &manifest.active.objects[0]);
		d->history.voided_ms = 0;
	}
	if (overruled)
		next.active = generation_of_entry(current);
	if (!d->cluster.config.etcd)
		highest_writer(d, &next.term, &next_writer);
	if (entry_number(current, "term") > next.term) {
		next.term = (uint32_t)entry_number(current, "term");
		next_writer = (uint32_t)json_number(current, "host");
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

/* Appends the manifest's active policy to the history, in the term in which it was written. */
static void record_policy(struct syncd *d, const struct manifest *manifest, uint32_t writer,
			  const char *object)
{
	_cleanup_json_ json_t *bundle = stored_bundle(d, &manifest->active);
	const json_int_t term = json_number(bundle, "term");

	if (!bundle)
		return;
	history_append(d, "policy", NULL, json_text(bundle, "who"),
		       json_pack("{s:I, s:I, s:I, s:s, s:O*, s:O*, s:O*, s:O*}", "writer",
				 (json_int_t)writer, "term",
				 term > 0 && term < manifest->term
					 ? term
					 : (json_int_t)(manifest->term ?: 1),
				 "generation", (json_int_t)manifest->active.number, "object",
				 object, "previous", json_object_get(bundle, "previous"),
				 "applied_at", json_object_get(bundle, "applied_at"), "cause",
				 json_object_get(bundle, "cause"), "comment",
				 json_object_get(bundle, "comment")));
}

/* Returns a lost policy that has no number yet, the oldest first. */
static const json_t *unnumbered_policy(const struct ancestry *ancestry)
{
	const json_t *found = NULL;
	const char *object;
	json_t *lost;

	json_object_foreach (ancestry->lost, object, lost)
		if (!json_number(lost, "generation"))
			found = json_object_get(lost, "entry");
	return found;
}

/* Invariant P8: a policy that has lost a fork stays available, under a new number. */
static void record_lost(struct syncd *d, const json_t *entry)
{
	const uint32_t number = next_generation_number(d);

	log_warning("the policy has forked: generation %" JSON_INTEGER_FORMAT " of host %s is not "
		    "active, and is kept as generation %u",
		    entry_number(entry, "generation"), json_text_or(entry, "where", "?"), number);
	history_append(d, "policy", NULL, NULL,
		       json_pack("{s:I, s:s, s:I}", "generation", (json_int_t)number, "object",
				 entry_text(entry, "object"), "was",
				 entry_number(entry, "generation")));
}

/* Adds the manifest's policy and writer to the history. The writer does so at once. Other operators
 * stand in for a writer that is lost. */
static void record_manifest(struct syncd *d)
{
	struct ancestry *ancestry = &d->ancestry;
	const json_t *lost = unnumbered_policy(ancestry);
	char object[DIGEST_TEXT_LEN], key[16];
	struct manifest manifest;
	uint32_t writer, term, recorded;
	bool policy, takeover;

	sync_policy_manifest(d->cluster.sync, &manifest, &writer);
	digest_format(&manifest.active.objects[0], object);
	term = manifest.term;
	recorded = writer;
	policy = manifest.active.number && !has_policy_entry(ancestry, object);
	takeover = term && !d->cluster.config.etcd && !highest_writer(d, &term, &recorded);
	if (is_doubted(d, writer) && (current_revision(ancestry) || cluster_bans(d, writer)))
		policy = takeover = false;
	if (!policy && !takeover && !lost) {
		ancestry->missing_ms = 0;
		return;
	}
	ancestry->missing_ms = ancestry->missing_ms ?: d->loop.now_ms;
	/* Not later than that: a stolen host can keep this one from catching up. */
	if (d->loop.now_ms < ancestry->missing_ms + STAND_IN_MS &&
	    !(writer == d->cluster.host && history_caught_up(d)) &&
	    !(policy &&
	      digest_equal(&d->generations.written.objects[0], &manifest.active.objects[0])))
		return;
	snprintf(key, sizeof(key), "%u", writer);
	if (takeover)
		history_append(d, "takeover", key, NULL,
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

	if (!d->ancestry.saved || json_object_size(d->ancestry.saved) > ENTRIES_POLICIES) {
		json_decref(d->ancestry.saved);
		d->ancestry.saved = json_object();
	}
	json_object_set_new(d->ancestry.saved, saved_key(generation, object, key), json_true());
}

static void on_generation_saved(void *data, int status, const struct link_packet *packet)
{
	struct syncd *d = data;

	d->ancestry.saving = false;
	if (status < 0 && packet)
		log_warning("`policy history` lacks a generation on this host: %s",
			    json_text_or(packet->json, "error", "dfwd gave no reason"));
}

/* Gives dfwd the generation, or fetches its object. Returns false if there is nothing to do. */
static bool save_generation(struct syncd *d, const json_t *entry, json_int_t number, bool lost)
{
	const struct generation generation = generation_of_entry(entry);
	const struct digest *object = &generation.objects[0];
	_cleanup_json_ json_t *bundle = NULL;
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
				  tries % 8 < 2 ? (uint32_t)json_number(entry, "host") : 0);
		d->ancestry.save_ms = d->loop.now_ms + FETCH_MS;
		return true;
	}
	/* Only a host that had it knows how a commit-confirm has ended. */
	if (!lost && json_object_get(bundle, "confirm"))
		return false;
	json_object_del(bundle, "confirm");
	json_object_set_new(bundle, "object", json_string(entry_text(entry, "object")));
	snprintf(cause, sizeof(cause), "lost in a fork: was %u on host %s", generation.number,
		 json_text_or(entry, "where", "?"));
	if (lost) {
		json_object_set_new(bundle, "cause", json_string(cause));
		json_object_set_new(bundle, "lost", json_integer(generation.number));
	}
	d->ancestry.saving =
		dfwd_request_text(
			d, json_pack("{s:s, s:I}", "request", "policy-save", "generation", number),
			bundle, on_generation_saved, d) == 0;
	return true;
}

/* Invariant P9: a host fetches the generations that it has missed among the newest 100. */
static void save_generations(struct syncd *d)
{
	struct ancestry *ancestry = &d->ancestry;
	const json_t *current = current_revision(ancestry), *entry;
	const struct generation active = generation_of_entry(current);
	size_t i;

	if (ancestry->saving || d->loop.now_ms < ancestry->save_ms || !dfwd_connected(d) ||
	    !digest_equal(&sync_own_info(d->cluster.sync)->object, &active.objects[0]))
		return;
	json_array_foreach (ancestry->policies, i, entry) {
		const char *object = entry_text(entry, "object");
		const json_t *lost = json_object_get(ancestry->lost, object);
		const json_int_t number = lost ? json_number(lost, "generation")
					       : json_number(ancestry->line, object);

		if (!entry_number(entry, "term") || !number || number == active.number ||
		    number + POLICY_REVISIONS_KEPT <= ancestry->highest ||
		    !save_generation(d, entry, number, lost))
			continue;
		loop_wake(&d->loop, ancestry->save_ms);
		return;
	}
	ancestry->save_ms = INT64_MAX;
}

/* ---- Turns ----------------------------------------------------------------------------------- */

static void update_ancestry(struct syncd *d)
{
	if (d->ancestry.changes == d->history.set.policy_changes)
		return;
	trace_ancestry(&d->ancestry, &d->history.set);
	d->ancestry.save_ms = 0;
}

void ancestry_turn(struct syncd *d)
{
	if (!d->cluster.sync)
		return;
	update_ancestry(d);
	follow_ancestry(d);
	if (history_may_record(d))
		record_manifest(d);
	update_ancestry(d);
	save_generations(d);
}

void ancestry_stop(struct syncd *d)
{
	json_decref(d->ancestry.policies);
	json_decref(d->ancestry.line);
	json_decref(d->ancestry.lost);
	json_decref(d->ancestry.saved);
	d->ancestry = (struct ancestry){};
}
