// SPDX-License-Identifier: GPL-2.0
/* Rolls a policy out in two phases: all hosts prepare it, and then activate it. */
#include <errno.h>

#include "sync/core.h"

/* Policy generations: prepared everywhere, then flipped; see P1-P5 in
 * docs/sync-design.md. */

#define TIMEOUT_MS 5000	 /* the writer waits this long for all hosts to prepare */
#define STUCK_MS   20000 /* after this the next generation may replace it */
#define RETRY_MS   1000
/* The writer contacts hosts that have not reported: first after REMIND_MS, then at doubling
 * intervals up to REMIND_LAST, and REMIND_MAX hosts at a time. */
#define REMIND_MS   150
#define REMIND_LAST 8000
#define REMIND_MAX  8

/* ---- The manifest that is followed ----------------------------------------------------------- */

static uint32_t newest(const struct manifest *manifest)
{
	if (manifest->prepared.number > manifest->active.number)
		return manifest->prepared.number;
	return manifest->active.number;
}

static int compare(uint32_t a, uint32_t b)
{
	if (a < b)
		return -1;
	return a > b;
}

/* Invariant P1: below 0 when `a` is older than `b`. */
static int manifest_order(const struct manifest *a, const struct manifest *b)
{
	if (a->term != b->term)
		return compare(a->term, b->term);
	if (newest(a) != newest(b))
		return compare(newest(a), newest(b));
	return compare(a->active.number, b->active.number);
}

static bool generation_equal(const struct generation *a, const struct generation *b)
{
	return a->number == b->number && a->nr_objects == b->nr_objects &&
	       !memcmp(a->objects, b->objects, a->nr_objects * sizeof(a->objects[0]));
}

static bool manifest_equal(const struct manifest *a, const struct manifest *b)
{
	return a->term == b->term && generation_equal(&a->active, &b->active) &&
	       generation_equal(&a->prepared, &b->prepared);
}

/* Is the manifest newer than ours? If two writers took the same term, the higher host
 * id wins. A writer that was restored may give a number a second time. */
static bool follows(const struct policy_state *policy, const struct manifest *manifest,
		    uint32_t writer)
{
	if (manifest->term == policy->manifest.term && writer != policy->writer)
		return writer > policy->writer;
	return manifest_order(manifest, &policy->manifest) >= 0 &&
	       !manifest_equal(manifest, &policy->manifest);
}

/* Follows the manifest. Returns a negative errno if it could not be saved. In that case it is still
 * followed, unless `kept` is set. */
static int follow_manifest(struct sync *sync, const struct manifest *manifest, uint32_t writer,
			   bool kept)
{
	struct policy_state *policy = &sync->policy;
	int r;

	r = sync->env->policy_keep(sync->env->data, manifest, writer);
	if (r < 0) {
		if (r == -ERANGE)
			sync->counters.malformed++;
		if (kept || r == -ERANGE)
			return r;
		sync->counters.ledger_errors++;
	}
	policy->manifest = *manifest;
	policy->writer = writer;
	policy->retry_ms = sync->now;
	policy->flip_ms = sync->now + TIMEOUT_MS;
	policy->stuck_ms = sync->now + STUCK_MS;
	policy->reminding_ms = REMIND_MS;
	policy->remind_ms = sync->now + REMIND_MS;
	wake(sync, sync->now);
	return r;
}

static int publish_manifest(struct sync *sync)
{
	uint8_t value[ENTRY_VALUE_MAX];
	uint16_t nr;
	int r;

	r = manifest_encode(&sync->policy.manifest, value, &nr);
	if (r < 0)
		return r;
	return registry_put(&sync->registry, ENTRY_POLICY, (struct uuid){0}, 0,
			    (struct slice){value, nr});
}

/* Saves to disk first, since no host could repair a manifest that the writer forgot. */
static int write_manifest(struct sync *sync, const struct manifest *manifest)
{
	int r = follow_manifest(sync, manifest, sync->config.host, true);

	if (r < 0)
		return r;
	return publish_manifest(sync);
}

void policy_on_entry(struct sync *sync, const struct entry *entry)
{
	struct policy_state *policy = &sync->policy;
	uint32_t writer = entry->origin->host;
	struct manifest manifest;

	if (entry->kind == ENTRY_HOST) {
		if (sync->env->host_changed)
			sync->env->host_changed(sync->env->data);
		if (policy->manifest.prepared.number && policy->is_writer)
			wake(sync, sync->now);
		return;
	}
	if (entry->deleted)
		return;
	if (manifest_decode(entry_value(entry), &manifest)) {
		sync->counters.malformed++;
		return;
	}
	if (sync->env->policy_writer && !sync->env->policy_writer(sync->env->data, writer)) {
		sync->counters.foreign_writers++;
		return;
	}
	if (!follows(policy, &manifest, writer)) {
		if (writer != policy->writer)
			sync->counters.foreign_writers++;
		return;
	}
	/* Here a full disk costs only the next boot's last good generation. */
	if (follow_manifest(sync, &manifest, writer, false) != -ERANGE)
		policy->is_writer = false;
}

/* ---- Preparing and flipping ------------------------------------------------------------------ */

/* Sets when to try again. */
static void put_off(struct sync *sync, int r)
{
	if (r != -EINPROGRESS)
		sync->policy.retry_ms = sync->now + RETRY_MS;
}

static bool is_prepared(const struct policy_state *policy, const struct generation *generation)
{
	return policy->prepared == generation->number &&
	       digest_equal(&policy->prepared_object, &generation->objects[0]);
}

static bool is_realised(const struct policy_state *policy, const struct generation *generation)
{
	return policy->active == generation->number &&
	       digest_equal(&policy->active_object, &generation->objects[0]);
}

/* True when the generation is ready to be flipped to. */
static bool prepare_generation(struct sync *sync, const struct generation *generation)
{
	struct policy_state *policy = &sync->policy;
	int r;

	if (is_prepared(policy, generation))
		return true;
	for (size_t i = 0; i < generation->nr_objects; i++) {
		uint32_t nr;

		if (!sync->env->object_get(sync->env->data, &generation->objects[i], &nr)) {
			objects_fetch(sync, &generation->objects[i], generation->number);
			policy->retry_ms = policy->fetch_ms;
			return false;
		}
	}
	r = sync->env->policy_prepare(sync->env->data, generation);
	if (r < 0) {
		put_off(sync, r);
		return false;
	}
	policy->prepared = generation->number;
	policy->prepared_object = generation->objects[0];
	return true;
}

/* A flip that fails begins again with preparing: the datapath may have restarted. */
static void flip_generation(struct sync *sync, uint32_t generation)
{
	struct policy_state *policy = &sync->policy;
	int r = sync->env->policy_flip(sync->env->data, generation);

	if (r == 0) {
		policy->active = generation;
		policy->active_object = policy->prepared_object;
		return;
	}
	if (r != -EINPROGRESS)
		policy->prepared = 0;
	put_off(sync, r);
}

static void follow_store(struct sync *sync)
{
	struct policy_state *policy = &sync->policy;
	const struct manifest *manifest = &policy->manifest;
	uint32_t prepared = policy->prepared, active = policy->active;

	if (!is_realised(policy, &manifest->active) && prepare_generation(sync, &manifest->active))
		flip_generation(sync, manifest->active.number);
	if (is_realised(policy, &manifest->active) && manifest->prepared.number)
		prepare_generation(sync, &manifest->prepared);
	if ((prepared != policy->prepared || active != policy->active ||
	     !digest_equal(&sync->info.object, &policy->active_object)) &&
	    host_info_publish(sync))
		sync->counters.no_memory++;
}

/* The writer does not wait for unproven hosts. */
static bool waited_for(const struct sync *sync, uint32_t host)
{
	const struct sync_env *env = sync->env;

	return members_alive(&sync->members, host) &&
	       (!env->host_proven || env->host_proven(env->data, host));
}

/* Has the host reported the generation that the manifest asks for? */
static bool reported(const struct sync *sync, uint32_t host)
{
	const struct manifest *manifest = &sync->policy.manifest;
	struct host_info info;

	if (sync_host_info(sync, host, &info))
		return false;
	if (manifest->prepared.number)
		return info.prepared == manifest->prepared.number;
	return info.active == manifest->active.number;
}

bool policy_lags_on(const struct sync *sync, uint32_t host)
{
	struct host_info info;
	uint32_t active = sync_host_info(sync, host, &info) ? 0 : info.active;

	return active < sync->policy.manifest.active.number &&
	       (!sync->policy.active || active < sync->policy.active);
}

static bool all_reported(const struct sync *sync)
{
	const struct hostmap *map = &sync->members.map;

	/* A host that has just started does not know the live members yet. */
	if (sync->now < sync->ready_ms)
		return false;
	for (size_t i = 0; i < map->nr; i++)
		if (waited_for(sync, map->hosts[i]) && !reported(sync, map->hosts[i]))
			return false;
	return true;
}

/* Invariant P5: a rumour may miss a host. A comparison with the writer then delivers the manifest,
 * or the host's report. */
static void remind_tick(struct sync *sync)
{
	struct policy_state *policy = &sync->policy;
	const struct hostmap *map = &sync->members.map;
	size_t reminded = 0, begin;

	if (!policy->is_writer || policy->remind_ms == INT64_MAX)
		return;
	if (sync->now < policy->remind_ms) {
		wake(sync, policy->remind_ms);
		return;
	}
	begin = map->nr ? random_below(sync->env, map->nr) : 0;
	for (size_t i = 0; i < map->nr && reminded < REMIND_MAX; i++) {
		uint32_t host = map->hosts[(begin + i) % map->nr];

		if (!waited_for(sync, host) || reported(sync, host))
			continue;
		antientropy_contact(sync, host, NULL);
		reminded++;
	}
	policy->remind_ms = INT64_MAX;
	if (reminded && policy->reminding_ms <= REMIND_LAST) {
		policy->remind_ms = sync->now + policy->reminding_ms;
		policy->reminding_ms *= 2;
		wake(sync, policy->remind_ms);
	}
}

/* May a manifest be written now? */
static bool writable(struct sync *sync)
{
	const struct policy_state *policy = &sync->policy;

	if (sync->now < policy->write_ms)
		wake(sync, policy->write_ms);
	return sync->now >= policy->write_ms;
}

static void flip_tick(struct sync *sync)
{
	struct policy_state *policy = &sync->policy;
	struct manifest next = policy->manifest;
	int64_t at = policy->flip_ms;

	if (!next.prepared.number || !is_prepared(policy, &next.prepared))
		return;
	if (!policy->is_writer || !writable(sync))
		return;
	if (sync->now < at && !all_reported(sync)) {
		wake(sync, at);
		return;
	}
	next.active = next.prepared;
	next.prepared = (struct generation){0};
	if (write_manifest(sync, &next) < 0) {
		policy->write_ms = sync->now + RETRY_MS;
		wake(sync, policy->write_ms);
	}
}

void policy_tick(struct sync *sync)
{
	struct policy_state *policy = &sync->policy;

	if (!sync->started)
		return;
	if (sync->now >= policy->retry_ms) {
		policy->retry_ms = INT64_MAX;
		follow_store(sync);
	}
	flip_tick(sync);
	remind_tick(sync);
	wake(sync, policy->retry_ms);
}

void policy_init(struct sync *sync)
{
	sync->policy.is_writer = sync->config.writer;
	sync->policy.flip_ms = sync->policy.retry_ms = sync->policy.remind_ms = INT64_MAX;
}

int sync_policy_restore(struct sync *sync, const struct manifest *manifest, uint32_t writer)
{
	struct policy_state *policy = &sync->policy;

	if (sync->started)
		return -EINVAL;
	policy->manifest = *manifest;
	policy->writer = writer;
	policy->is_writer = writer == sync->config.host;
	policy->retry_ms = sync->now;
	policy->flip_ms = sync->now + TIMEOUT_MS;
	policy->stuck_ms = sync->now + STUCK_MS;
	return policy->is_writer ? publish_manifest(sync) : 0;
}

int sync_policy_take_over(struct sync *sync)
{
	struct manifest manifest = sync->policy.manifest;
	int r;

	manifest.term++;
	r = write_manifest(sync, &manifest);
	if (r < 0)
		return r;
	sync->policy.is_writer = true;
	return 0;
}

void sync_policy_adopt(struct sync *sync, int64_t wall, const struct manifest *manifest,
		       uint32_t writer)
{
	advance(sync, wall);
	follow_manifest(sync, manifest, writer, false);
	sync->policy.is_writer = writer == sync->config.host;
	if (sync->policy.is_writer && publish_manifest(sync))
		sync->counters.no_memory++;
}

void sync_policy_realised(struct sync *sync, int64_t wall, const struct generation *generation)
{
	struct policy_state *policy = &sync->policy;

	advance(sync, wall);
	policy->prepared = policy->active = generation->number;
	policy->prepared_object = policy->active_object = generation->objects[0];
	policy->retry_ms = sync->now;
	wake(sync, sync->now);
	if (sync->started && host_info_publish(sync))
		sync->counters.no_memory++;
}

void sync_policy_continue(struct sync *sync, int64_t wall)
{
	advance(sync, wall);
	sync->policy.retry_ms = sync->now;
	wake(sync, sync->now);
}

void sync_policy_manifest(const struct sync *sync, struct manifest *manifest, uint32_t *writer)
{
	*manifest = sync->policy.manifest;
	*writer = sync->policy.writer;
}

uint32_t sync_policy_active(const struct sync *sync)
{
	return sync->policy.active;
}

uint32_t sync_policy_prepared(const struct sync *sync)
{
	return sync->policy.prepared;
}

/* Whether some host has yet to prepare or activate the manifest's generation. */
static bool rollout_runs(const struct sync *sync)
{
	const struct policy_state *policy = &sync->policy;

	return policy->manifest.prepared.number || !is_realised(policy, &policy->manifest.active) ||
	       !all_reported(sync);
}

int sync_policy_propose(struct sync *sync, const struct generation *next, bool is_rollback)
{
	struct policy_state *policy = &sync->policy;
	struct manifest manifest = policy->manifest;
	uint32_t nr;

	if (!policy->is_writer)
		return -EPERM;
	if (manifest.prepared.number && sync->now < policy->stuck_ms && !is_rollback)
		return -EAGAIN;
	if (next->number <= newest(&manifest) || next->nr_objects > GENERATION_OBJECTS)
		return -EINVAL;
	for (size_t i = 0; i < next->nr_objects; i++)
		if (!sync->env->object_get(sync->env->data, &next->objects[i], &nr))
			return -ENOENT;
	/* A host prepares a generation only when it has the active one. A rollback must not wait
	 * for that, so it becomes the active one at once. */
	if (is_rollback && rollout_runs(sync))
		manifest = (struct manifest){.term = manifest.term, .active = *next};
	else
		manifest.prepared = *next;
	if (!manifest.term)
		manifest.term = 1;
	return write_manifest(sync, &manifest);
}
