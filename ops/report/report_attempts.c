// SPDX-License-Identifier: GPL-2.0
/* Asks the report's policy about the denied flows of the log: it may allow them by now, or deny
 * them on purpose. A row that sums up a zone is asked for the zone's first vport. */
#include "common/base/addr.h"
#include "libdfw/pins/view.h"
#include "ops/report/reporting.h"
#include "ops/suggest/blocked.h"

#define MAX_ATTEMPTS 20000 /* further ones count as still denied */
#define CLIENT_PORT  50000

struct attempt_end {
	const struct policy_vport *vport; /* NULL: it is outside */
	struct dfw_addr address;
};

struct attempt {
	struct zone_traffic *traffic;
	struct attempt_end from, to;
	size_t first_query, nr_queries;
};

static bool has_family(const struct attempt_end *end, bool is_v4)
{
	return addr_is_v4(&end->address) == is_v4 && !addr_is_link_local6(&end->address);
}

/* Returns false if the end has no known address of this family. */
static bool read_attempt_end(const struct reported_vport *own, const struct traffic_path *path,
			     const struct traffic_end *logged, bool is_v4, struct attempt_end *end)
{
	*end = (struct attempt_end){};
	if (!logged->inside)
		return addr_parse(string_or(path->address, logged->name), &end->address) == 0 &&
		       has_family(end, is_v4);
	if (!own)
		return false;
	end->vport = own->vport;
	for (size_t i = 0; i < own->vport->nr_addresses; i++) {
		end->address = own->vport->addresses[i];
		if (has_family(end, is_v4))
			return true;
	}
	return false;
}

static bool read_attempt(bool is_v4, struct attempt *attempt)
{
	const struct traffic_path *path = &attempt->traffic->row->path;

	if (streq(path->proto, is_v4 ? "icmp6" : "icmp"))
		return false;
	return read_attempt_end(attempt->traffic->sender, path, &path->from, is_v4,
				&attempt->from) &&
	       read_attempt_end(attempt->traffic->receiver, path, &path->to, is_v4, &attempt->to);
}

static void ask_at_end(struct reporting *work, struct packet_queries *queries,
		       struct attempt *attempt, enum dfw_direction direction)
{
	const bool in = direction == DFW_IN;
	const struct traffic_path *path = &attempt->traffic->row->path;
	const struct attempt_end *local = in ? &attempt->to : &attempt->from;
	const struct attempt_end *remote = in ? &attempt->from : &attempt->to;
	const struct traffic_end *peer = in ? &path->from : &path->to;

	if (!local->vport || vport_is_machine(local->vport))
		return;
	*list_push(work->arena, queries) = (struct packet_query){
		.vport = (size_t)(local->vport - work->inputs.analysis.variants.items[0].vports),
		.direction = direction,
		.packet = {.local = local->address,
			   .remote = remote->address,
			   .local_is_own = true,
			   .space = vport_space(local->vport, 0),
			   .protocol = (uint8_t)protocol_parse(path->proto),
			   .source_port = CLIENT_PORT,
			   .destination_port = path->dport,
			   .icmp_type = (uint8_t)path->icmp_type.value,
			   .fields = dfw_fields_word(0)},
		.name = peer->kind == END_KIND_NAME ? peer->name : "",
	};
	attempt->nr_queries++;
}

/* A tenant must not learn of the operator's assertions. */
static bool is_intended(const struct reporting *work, const struct attempt *attempt,
			const struct packet_query *query)
{
	if (work->context->view)
		return false;
	return query->denial ||
	       blocked_find_assertion(&work->inputs.analysis.variants.items[0], attempt->from.vport,
				      attempt->to.vport, query);
}

static void judge_attempt(const struct reporting *work, const struct packet_queries *queries,
			  const struct attempt *attempt)
{
	struct zone_traffic *traffic = attempt->traffic;

	traffic->is_denied = !attempt->nr_queries;
	for (size_t i = 0; i < attempt->nr_queries; i++) {
		const struct packet_query *query = &queries->items[attempt->first_query + i];

		if (query->is_allowed)
			continue;
		traffic->is_denied = true;
		traffic->is_intended |= is_intended(work, attempt, query);
	}
}

/* A flood from unknown addresses is not held against the named zones. */
static bool counts_for_zone(const struct traffic_end *end, uint32_t zone)
{
	if (end->inside)
		return !end->gone;
	return !streq(end->name, "(many)") || zone < ZONE_FIRST_NAMED;
}

int reporting_judge_attempts(struct reporting *work)
{
	struct analysis *analysis = &work->inputs.analysis;
	struct packet_queries queries = {};
	LIST_OF(struct attempt) attempts = {};
	int r;

	list_for_each (traffic, &work->traffic) {
		const struct traffic_path *path = &traffic->row->path;
		struct attempt attempt = {traffic, .first_query = queries.nr};

		traffic->is_denied = traffic->row->verdict != TRAFFIC_ALLOWED && !path->multicast &&
				     counts_for_zone(&path->from, traffic->from) &&
				     counts_for_zone(&path->to, traffic->to);
		if (!traffic->is_denied || attempts.nr == MAX_ATTEMPTS ||
		    !(read_attempt(true, &attempt) || read_attempt(false, &attempt)))
			continue;
		ask_at_end(work, &queries, &attempt, DFW_OUT);
		ask_at_end(work, &queries, &attempt, DFW_IN);
		*list_push(work->arena, &attempts) = attempt;
	}
	if (!queries.nr)
		return 0;
	r = analysis_decide(analysis, work->arena, &queries);
	if (r < 0)
		return analysis_report_errors(work->context, r, &analysis->errors);
	list_for_each (attempt, &attempts)
		judge_attempt(work, &queries, attempt);
	return 0;
}
