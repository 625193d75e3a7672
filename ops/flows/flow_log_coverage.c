// SPDX-License-Identifier: GPL-2.0
/* Finds the periods and hosts that are missing from the result of a flow log query, and writes a
 * message for each. */
#include "libdfw/model/policy/bundle.h"
#include "ops/cluster/removed_hosts.h"
#include "common/base/duration.h"
#include "ops/flows/flow_log.h"

static const char *format_time(struct arena *arena, int64_t seconds)
{
	return time_text(seconds, arena_alloc(arena, 32));
}

/* Begins the entry of a host, to which add_note() and add_gap() then refer. */
static void add_host(struct arena *arena, struct flow_log_coverage *coverage, const char *host,
		     int64_t since)
{
	*list_push(arena, &coverage->hosts) = (struct host_coverage){.host = host, .since = since};
	coverage->since = MAX(coverage->since, since);
}

static void add_note(struct arena *arena, struct flow_log_coverage *coverage, const char *note)
{
	const char *host = coverage->hosts.items[coverage->hosts.nr - 1].host;

	if (host)
		note = arena_printf(arena, "host %s: %s", host, note);
	*list_push(arena, &coverage->notes) = note;
}

static void add_gap(struct arena *arena, struct flow_log_coverage *coverage,
		    struct flow_log_gap gap, const char *note)
{
	*list_push(arena, &coverage->hosts.items[coverage->hosts.nr - 1].gaps) = gap;
	add_note(arena, coverage, note);
}

static void add_reported_gap(struct arena *arena, struct flow_log_coverage *coverage,
			     struct flow_log_gap gap)
{
#define WORDS_OF_LOSS(symbol, name, words) words,
	static const char *const words[] = {FLOW_LOG_LOSSES(WORDS_OF_LOSS)};

	if (gap.reason >= NR_LOSSES)
		gap.reason = LOSS_UNSEEN;
	add_gap(arena, coverage, gap,
		arena_printf(arena, "%llu %s (%s to %s)", (unsigned long long)gap.count,
			     words[gap.reason], format_time(arena, gap.since),
			     format_time(arena, gap.until)));
}

static void describe_host(struct arena *arena, struct flow_log_coverage *coverage,
			  const struct host_report *host, int64_t wanted_s)
{
	const struct flow_log_report *report = &host->report;
	const int64_t wanted_since = report->now - wanted_s;

	add_host(arena, coverage, host->host, report->since);
	if (wanted_since < report->since) {
		const struct flow_log_gap gap = {LOSS_YOUNG, wanted_since, report->since,
						 (uint64_t)(report->since - wanted_since)};

		add_gap(arena, coverage, gap,
			arena_printf(arena, "the flow log begins only at %s",
				     format_time(arena, report->since)));
	}
	if (report->error[0])
		add_note(arena, coverage, report->error);
	for (size_t i = 0; i < report->gaps.nr && i < (size_t)NR_LOSSES * MAX_GAPS; i++)
		add_reported_gap(arena, coverage, report->gaps.items[i]);
	if (host->refused)
		add_gap(arena, coverage,
			(struct flow_log_gap){.reason = LOSS_UNTRUE, .count = host->refused},
			arena_printf(arena, "%llu of its rows cannot be true, and are left out",
				     (unsigned long long)host->refused));
}

void describe_coverage(const struct dfw_context *context, struct arena *arena,
		       struct gathered_log *log, int64_t wanted_s)
{
	const json_t *missing;
	size_t i;

	list_for_each (host, &log->hosts)
		describe_host(arena, &log->coverage, *host, wanted_s);
	json_array_foreach (json_object_get(context->reply, "missing"), i, missing) {
		const char *host = json_text_or(missing, "host", "(all others)");

		add_host(arena, &log->coverage, arena_strdup(arena, host), 0);
		add_gap(arena, &log->coverage, (struct flow_log_gap){.reason = LOSS_SILENT},
			arena_printf(arena, "its flows are missing: %s",
				     json_text_or(missing, "error", "?")));
	}
}

void describe_removed_hosts(const char *instance, struct arena *arena,
			    struct flow_log_coverage *coverage, int64_t wanted_s)
{
	struct flow_log_gap gap = {.reason = LOSS_REMOVED, .since = time(NULL) - wanted_s};
	const struct dfw_context here = {.instance = instance,
					 .reply = arena_take_json(arena, json_object())};
	const struct log_list_arguments query = {.kind = "host"};
	struct listed_decision_list entries;
	struct removed_host_list removed;

	/* Ignore a failure: if dfwsyncd is down, the result already reports all other hosts as
	 * missing. */
	if (operation_invoke(cluster_log_list, &here, arena, &query, &entries) < 0)
		return;
	removed = removed_hosts_in(arena, &entries);
	list_for_each (host, &removed) {
		gap.until = time_parse_us(host->at) / 1000000;
		if (gap.until < gap.since)
			continue;
		add_host(arena, coverage, host->name, 0);
		add_gap(arena, coverage, gap,
			arena_printf(arena,
				     "its flows are missing: it was removed from the cluster at %s",
				     format_time(arena, gap.until)));
	}
}

void reply_lacks_removed_hosts(const struct dfw_context *context,
			       const struct host_coverage_list *hosts)
{
	list_for_each (host, hosts)
		list_for_each (gap, &host->gaps)
			if (gap->reason == LOSS_REMOVED)
				reply_lacks_coded(context, host->host, CODED(HOST_REMOVED),
						  "its flow log has gone with it");
}
