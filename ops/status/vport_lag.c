// SPDX-License-Identifier: GPL-2.0
/* Finds the hosts whose rules between tags miss a change of another host's vport, such as a learned
 * address.
 *
 * Each host reports the version of its own registry entries, and the sum of the versions that it
 * has of all living hosts. A host whose sum is below that of the own versions lacks an entry. The
 * goal does not rise during the wait, so steady changes raise no alarm. */
#include "ops/status/vport_lag.h"
#include "common/base/clock.h"
#include "libdfw/control/request.h"

#define SPREAD_NS      (5 * SECOND_NS) /* time for gossip, and for anti-entropy after it */
#define FIRST_PAUSE_MS 50

struct host_progress {
	const char *host;
	uint64_t received;
};

struct registry_progress {
	LIST_OF(struct host_progress) hosts;
	uint64_t published;
};

/* The sums may wrap around. */
static bool is_below(uint64_t sum, uint64_t other)
{
	return (int64_t)(sum - other) < 0;
}

static void add_progress(struct arena *arena, struct registry_progress *all, const char *host,
			 const struct member_report *report)
{
	all->published += (uint64_t)report->published;
	*list_push(arena, &all->hosts) =
		(struct host_progress){host, (uint64_t)report->received.value};
}

static struct registry_progress ask_for_progress(const struct dfw_context *context,
						 struct arena *arena, const char *own)
{
	const struct ask_arguments request = {.command = operation_host.name};
	struct registry_progress all = {};
	struct query_outcome_list outcomes;
	struct member_report report;

	operation_invoke(ask, context, arena, &request, &outcomes);
	list_for_each (outcome, &outcomes)
		if (record_decode(member_report, outcome->answer, arena, &report) == 0)
			add_progress(arena, &all, outcome->host, &report);
	if (operation_invoke(host, context, arena, NULL, &report) == 0)
		add_progress(arena, &all, own, &report);
	failure_forget();
	return all;
}

static bool all_members_work(const struct cluster_status *cluster)
{
	list_for_each (host, &cluster->hosts) {
		const bool works = host->health.dfwd && !host->health.dfwd_silent;

		if (member_belongs(host) && !works)
			return false;
	}
	return true;
}

struct string_list vport_lag_find_hosts(const struct dfw_context *context, struct arena *arena,
					const struct cluster_status *cluster)
{
	const uint64_t end_ns = monotonic_ns() + SPREAD_NS;
	struct string_list lagging = {};
	uint64_t goal = 0;

	if (cluster->hosts.nr < 2 || !all_members_work(cluster))
		return lagging;
	for (long pause_ms = FIRST_PAUSE_MS;; pause_ms = MIN(2 * pause_ms, 1000)) {
		const struct registry_progress all =
			ask_for_progress(context, arena, cluster->host);

		/* The goal falls when a host leaves. */
		if (!goal || is_below(all.published, goal))
			goal = all.published;
		lagging.nr = 0;
		list_for_each (one, &all.hosts)
			if (is_below(one->received, goal))
				*list_push(arena, &lagging) = one->host;
		if (!lagging.nr || monotonic_ns() >= end_ns)
			return lagging;
		sleep_ms(pause_ms);
	}
}

bool vport_lag_catch_up(const struct dfw_context *context, struct arena *arena)
{
	const uint64_t end_ns = monotonic_ns() + SPREAD_NS;
	uint64_t goal = 0;

	for (;; sleep_ms(FIRST_PAUSE_MS)) {
		const struct registry_progress all = ask_for_progress(context, arena, NULL);

		if (!goal || is_below(all.published, goal))
			goal = all.published;
		list_for_each (one, &all.hosts)
			if (!one->host && !is_below(one->received, goal))
				return true;
		if (monotonic_ns() >= end_ns)
			return false;
	}
}
