// SPDX-License-Identifier: GPL-2.0
/* Rolls a policy out in two phases, each an entry of the cluster log: all hosts prepare (compile)
 * it, and then activate it. The manifest, which names the writer and the two policies, is computed
 * from the log. */
#include <errno.h>

#include "sync/core.h"

#define TIMEOUT_MS 5000	 /* the writer waits this long for all hosts to prepare */
#define STUCK_MS   20000 /* a rollout that is stuck this long may be replaced by the next */
#define RETRY_MS   1000
/* other operator hosts wait this long for the writer to give an orphan a new number */
#define STAND_IN_MS 3000
/* how long to wait for other hosts' entries, after a revocation has invalidated an entry about the
 * policy */
#define VOIDED_MS 3000
/* The writer contacts hosts that have not reported: first after REMIND_MS, then at doubling
 * intervals up to REMIND_LAST. */
#define REMIND_MS   150
#define REMIND_LAST 8000

static bool is_writer(const struct sync *sync)
{
	const uint32_t writer = sync_manifest(sync)->writer;

	if (!writer)
		return sync->config.writer;
	return writer == sync->config.host;
}

/* Starts the timers of a rollout, if the manifest has changed. */
static void notice_manifest(struct sync *sync)
{
	struct policy_state *policy = &sync->policy;

	if (manifest_equal(&policy->followed, sync_manifest(sync)))
		return;
	policy->followed = *sync_manifest(sync);
	policy->retry_ms = sync->now;
	policy->flip_ms = sync->now + TIMEOUT_MS;
	policy->stuck_ms = sync->now + STUCK_MS;
	policy->reminding_ms = REMIND_MS;
	policy->remind_ms = sync->now + REMIND_MS;
}

/* Returns the generation that is being rolled out, unless a revoked host has prepared it. */
static struct generation trusted_preparation(const struct sync *sync)
{
	const struct log_entry *entry = sync->log.ancestry.preparation;
	const struct sync_env *env = sync->env;

	if (!entry || (env->host_revoked && env->host_revoked(env->data, entry->host)))
		return (struct generation){};
	return entry->policy.generation;
}

/* ---- Following the log ----------------------------------------------------------------------- */

/* Schedules a retry after the error `r`. -EINPROGRESS needs none, since sync_policy_continue() will
 * be called. */
static void put_off(struct sync *sync, int r)
{
	if (r != -EINPROGRESS)
		sync->policy.retry_ms = sync->now + RETRY_MS;
}

/* Prepares the entry's generation. Returns true when it is ready to be activated. */
static bool prepare_generation(struct sync *sync, const struct log_entry *entry)
{
	const struct generation *generation = &entry->policy.generation;
	struct policy_state *policy = &sync->policy;
	uint32_t nr;
	int r;

	if (generation_equal(&policy->prepared, generation))
		return true;
	if (!sync->env->object_get(sync->env->data, &generation->object, &nr)) {
		objects_fetch(sync, entry);
		policy->retry_ms = policy->fetch_ms;
		return false;
	}
	r = sync->env->policy_prepare(sync->env->data, generation);
	if (r < 0) {
		put_off(sync, r);
		return false;
	}
	policy->prepared = *generation;
	return true;
}

/* Activates the prepared generation. If that fails, the generation is prepared again, since the
 * datapath may have restarted and lost it. */
static void flip_to_prepared(struct sync *sync)
{
	struct policy_state *policy = &sync->policy;
	int r = sync->env->policy_flip(sync->env->data, policy->prepared.number);

	if (r == 0) {
		policy->active = policy->prepared;
		return;
	}
	if (r != -EINPROGRESS)
		policy->prepared = (struct generation){};
	put_off(sync, r);
}

/* Whether the datapath enforces a newer policy than the log knows, and must keep it for now. This
 * host may have lost the policy's log entry, through a damaged or full disk, or because a revoked
 * host compacted the log. It reverts to the log's policy only when it knows that the other hosts
 * lack the entry too. */
static bool waits_for_lost_entry(const struct sync *sync)
{
	const struct generation *enforced = &sync->policy.active;
	const struct generation prepared = trusted_preparation(sync);
	const struct log_state *log = &sync->log;

	if (enforced->number < log->ancestry.manifest.active.number ||
	    ancestry_find(&log->ancestry, &enforced->object))
		return false;
	/* Keep the enforced policy if it is the one being rolled out: the writer will activate it
	 * again. */
	if (generation_equal(enforced, &prepared))
		return true;
	if (!log->voided_ms)
		return !log->informed;
	/* Limit the wait, since a compromised host could keep us from ever catching up. */
	if (sync->now >= log->voided_ms + VOIDED_MS && !sync_log_lacks_sealed(sync))
		return false;
	return !log->caught_up;
}

/* Whether this host enforces the log's active policy, or the log has none. */
static bool has_active_policy(const struct sync *sync)
{
	const struct generation *active = &sync_manifest(sync)->active;

	return !active->number || generation_equal(&sync->policy.active, active);
}

static void report_generations(struct sync *sync)
{
	const struct policy_state *policy = &sync->policy;
	const struct host_info *report = sync_own_info(sync);
	const bool has_flipped = !generation_equal(&report->active, &policy->active);

	if (!has_flipped && generation_equal(&report->prepared, &policy->prepared))
		return;
	/* Other hosts rely on this one having at least the generation that they know of. */
	if (has_flipped && policy->active.number <= report->active.number)
		host_info_publish(sync, false);
	else
		host_report_update(sync);
	/* The writer is waiting for this report. */
	members_report_to(&sync->members, sync_manifest(sync)->writer);
}

static void follow_log(struct sync *sync)
{
	const struct ancestry *ancestry = &sync->log.ancestry;

	if (!has_active_policy(sync)) {
		if (waits_for_lost_entry(sync))
			sync->policy.retry_ms = sync->now + RETRY_MS / 4;
		else if (prepare_generation(sync, ancestry->activation))
			flip_to_prepared(sync);
	}
	if (has_active_policy(sync) && ancestry->preparation)
		prepare_generation(sync, ancestry->preparation);
	report_generations(sync);
}

void sync_policy_realised(struct sync *sync, int64_t wall, const struct generation *generation)
{
	sync->policy.prepared = sync->policy.active = *generation;
	sync_policy_continue(sync, wall);
	if (sync->started)
		report_generations(sync);
}

void sync_policy_continue(struct sync *sync, int64_t wall)
{
	advance(sync, wall);
	sync->policy.retry_ms = sync->now;
	wake(sync, sync->now);
}

void sync_policy_set_hung(struct sync *sync, int64_t wall, bool is_hung)
{
	struct host_info *report = &sync->members.self.report;

	if (!sync->started || is_hung == (report->misses_from != 0))
		return;
	advance(sync, wall);
	report->misses_from = is_hung ? sync->log.ancestry.highest + 1 : 0;
	host_info_publish(sync, false);
	wake(sync, sync->now);
}

bool rollout_lags_on(const struct sync *sync, uint32_t host)
{
	const struct ancestry *ancestry = &sync->log.ancestry;
	const uint32_t own = sync->policy.active.number;
	struct host_info info = {};

	sync_host_info(sync, host, &info);
	/* The number of a policy from another cluster means nothing. */
	if (!ancestry_find(ancestry, &info.active.object) &&
	    !generation_equal(&info.active, &sync->policy.active))
		info.active.number = 0;
	return info.active.number < ancestry->manifest.active.number &&
	       (!own || info.active.number < own);
}

/* ---- The writer ------------------------------------------------------------------------------ */

/* Whether the writer waits for this host's report. It waits only for live hosts whose certificate
 * is known, since any other may be forged. */
static bool waited_for(const struct sync *sync, uint32_t host)
{
	const struct sync_env *env = sync->env;

	return members_alive(&sync->members, host) &&
	       (!env->host_proven || env->host_proven(env->data, host));
}

/* Has the host reported the generation that the manifest asks for? */
static bool reported(const struct sync *sync, uint32_t host)
{
	const struct manifest *manifest = sync_manifest(sync);
	struct host_info info;

	if (sync_host_info(sync, host, &info))
		return false;
	if (manifest->prepared.number)
		return generation_equal(&info.prepared, &manifest->prepared);
	return generation_equal(&info.active, &manifest->active);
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

/* Whether the host has hung since before this rollout, or still lacks the previous policy. */
static bool is_known_slow(const struct sync *sync, struct member *member)
{
	struct host_info info = {};

	sync_host_info(sync, member->host, &info);
	if (generation_equal(&info.active, &sync_manifest(sync)->active))
		member->is_late = false;
	if (info.misses_from && info.misses_from <= sync_manifest(sync)->prepared.number)
		return true;
	return member->is_late;
}

static bool awaits_a_host(struct sync *sync)
{
	const struct hostmap *map = &sync->members.map;

	if (sync->now < sync->ready_ms)
		return true;
	for (size_t i = 0; i < map->nr; i++)
		if (waited_for(sync, map->hosts[i]) && !reported(sync, map->hosts[i]) &&
		    !is_known_slow(sync, map->values[i]))
			return true;
	return false;
}

static void note_late_hosts(struct sync *sync)
{
	const struct hostmap *map = &sync->members.map;

	for (size_t i = 0; i < map->nr; i++) {
		struct member *member = map->values[i];

		member->is_late = waited_for(sync, member->host) && !reported(sync, member->host);
	}
}

void rollout_on_host(struct sync *sync)
{
	if (sync_manifest(sync)->prepared.number && is_writer(sync))
		wake(sync, sync->now);
}

/* Starts an anti-entropy exchange with hosts that have not reported the generation, in case gossip
 * was lost. The exchange tells the host that the writer has new log entries, or brings the host's
 * report to the writer. */
static void remind_tick(struct sync *sync)
{
	struct policy_state *policy = &sync->policy;
	const struct hostmap *map = &sync->members.map;
	size_t reminded = 0;

	if (policy->remind_ms == INT64_MAX)
		return;
	if (sync->now < policy->remind_ms) {
		wake(sync, policy->remind_ms);
		return;
	}
	for (size_t i = 0; i < map->nr; i++) {
		const uint32_t host = map->hosts[i];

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

/* Activates the prepared generation once all hosts have it, or the wait for them has ended. */
static void activate_tick(struct sync *sync)
{
	const struct log_entry *entry = sync->log.ancestry.preparation;
	struct policy_state *policy = &sync->policy;
	int64_t at = policy->write_ms;

	if (!entry || !generation_equal(&policy->prepared, &entry->policy.generation))
		return;
	if (awaits_a_host(sync))
		at = higher_ms(at, policy->flip_ms);
	if (sync->now < at) {
		wake(sync, at);
		return;
	}
	note_late_hosts(sync);
	if (sync_log_append_policy(sync, LOG_ACTIVATE, &entry->policy, entry->who) < 0) {
		policy->write_ms = sync->now + RETRY_MS;
		wake(sync, policy->write_ms);
	}
}

static bool has_object(const struct sync *sync, const struct generation *generation)
{
	uint32_t nr;

	return sync->env->object_get(sync->env->data, &generation->object, &nr) != NULL;
}

int sync_policy_propose(struct sync *sync, struct policy_content policy, const char *who,
			bool is_rollback)
{
	const struct manifest *manifest = sync_manifest(sync);
	const bool is_preparing = manifest->prepared.number != 0;

	notice_manifest(sync);
	if (!is_writer(sync))
		return -EPERM;
	if (is_preparing && sync->now < sync->policy.stuck_ms && !is_rollback)
		return -EAGAIN;
	if (policy.generation.number <= sync->log.ancestry.highest)
		return -EINVAL;
	if (!has_object(sync, &policy.generation))
		return -ENOENT;
	policy.term = MAX(manifest->term, 1U);
	policy.previous = manifest->active.object;
	/* Hosts prepare a new generation only once they enforce the active one. A rollback must not
	 * wait for an unfinished rollout, so in that case it skips the prepare phase and is
	 * activated at once. */
	if (is_rollback && (is_preparing || !has_active_policy(sync) || !all_reported(sync)))
		return sync_log_append_policy(sync, LOG_ACTIVATE, &policy, who);
	return sync_log_append_policy(sync, LOG_PREPARE, &policy, who);
}

int sync_policy_inherit(struct sync *sync, struct policy_content policy, const char *who)
{
	const struct ancestry *ancestry = &sync->log.ancestry;

	if (!policy.generation.number || !ancestry->activation)
		return -EINVAL;
	list_for_each (other, &ancestry->policies)
		if (other->activation->policy.generation.number <= policy.generation.number)
			return -EINVAL;
	policy.term = 1;
	return sync_log_append_policy(sync, LOG_ACTIVATE, &policy, who);
}

/* Makes this host the writer. It adopts any rollout in progress: the previous writer may have
 * activated that policy just before it failed, and have told the user so. */
int sync_policy_take_over(struct sync *sync)
{
	const struct policy_content takeover = {.term = sync_manifest(sync)->term + 1,
						.generation = trusted_preparation(sync)};

	return sync_log_append_policy(sync, LOG_TAKEOVER, &takeover, NULL);
}

/* ---- Orphans --------------------------------------------------------------------------------- */

/* Returns the oldest policy that has lost after a split brain and has no new number, or NULL. */
static const struct log_entry *unnumbered_orphan(const struct ancestry *ancestry)
{
	const struct log_entry *found = NULL;

	list_for_each (policy, &ancestry->policies)
		if (!policy->number)
			found = policy->activation;
	return found;
}

/* Keeps an orphaned policy available, under a number above all others. */
static void renumber_tick(struct sync *sync)
{
	const struct log_entry *orphan = unnumbered_orphan(&sync->log.ancestry);
	struct policy_state *policy = &sync->policy;
	struct policy_content renumbered;

	if (!orphan) {
		policy->orphaned_ms = 0;
		return;
	}
	if (!policy->orphaned_ms)
		policy->orphaned_ms = sync->now;
	if (!sync_log_may_record(sync))
		return;
	/* The writer renumbers the orphan as soon as it has the entries of all live hosts. After
	 * STAND_IN_MS any operator host does so, even without them, since a compromised host could
	 * keep it from ever catching up. */
	if (sync->now < policy->orphaned_ms + STAND_IN_MS &&
	    !(is_writer(sync) && sync->log.caught_up))
		return;
	renumbered = (struct policy_content){
		.term = orphan->policy.term,
		.generation = {sync->log.ancestry.highest + 1, orphan->policy.generation.object},
	};
	if (sync_log_append_policy(sync, LOG_RENUMBER, &renumbered, NULL) == 0 &&
	    sync->env->log_event)
		sync->env->log_event(sync->env->data, LOG_EVENT_ORPHANED, orphan);
}

/* ---- Ticks ----------------------------------------------------------------------------------- */

void rollout_tick(struct sync *sync)
{
	struct policy_state *policy = &sync->policy;

	if (!sync->started)
		return;
	notice_manifest(sync);
	if (sync->now >= policy->retry_ms) {
		policy->retry_ms = INT64_MAX;
		follow_log(sync);
	}
	if (has_active_policy(sync))
		sync->log.voided_ms = 0;
	if (is_writer(sync)) {
		activate_tick(sync);
		remind_tick(sync);
	}
	renumber_tick(sync);
	wake(sync, policy->retry_ms);
}

void rollout_init(struct sync *sync)
{
	sync->policy.flip_ms = sync->policy.retry_ms = sync->policy.remind_ms = INT64_MAX;
	sync->policy.write_ms = sync->now;
}
