// SPDX-License-Identifier: GPL-2.0
/* A connection between two vports appears in the flow log twice, as a row at its source and a row
 * at its destination. This file joins such rows, so that the connection counts once. A multicast
 * packet likewise counts once, however many vports have received it. */
#include "ops/flows/flow_log.h"
#include "common/base/hash_table.h"
#include "ops/flows/naming.h"
#include "common/base/sorted.h"

#define MAX_NAMES 8 /* maximum number of rule names, and of host names, in a row */

struct row_pointers {
	LIST_OF(const struct gathered_row *);
};

struct joint_row {
	const char *key;
	/* its flows and bytes are those counted at the destination */
	struct flow_log_row row;
	uint64_t sent_flows, sent_bytes;   /* as counted at the source */
	struct row_pointers counted, sent; /* the rows that make up row.flows and sent_flows */
	struct hash_table receivers, blocked_at;
};

struct join {
	struct arena *arena; /* allocates the result */
	struct arena *scratch;
	struct hash_table by_key;
	/* the key_of_path() of each row that a destination has reported */
	struct hash_table arrived;
	LIST_OF(struct joint_row *) rows;
};

static const char *key_of_end(struct arena *arena, const struct traffic_end *end)
{
	return arena_printf(arena, "%s %d%d%d %s", enum_name(&type_traffic_end_kind, end->kind),
			    !end->inside, !end->gone, end->foreign, end->name);
}

static struct traffic_end destination_end(const struct traffic_path *path)
{
	return (struct traffic_end){.kind = END_KIND_ADDRESS, .name = path->dst};
}

static const char *key_of_row(struct arena *arena, const char *path, const struct reported_row *row)
{
	return arena_printf(arena, "%s%d", path, row->verdict == TRAFFIC_DENIED);
}

/* Returns a key that is the same for the source's and the destination's row of a connection. Their
 * networks may differ, so it includes only the address space: "acme" of "acme/db". The key also
 * breaks ties in sorting. */
static const char *key_of_path(struct arena *arena, const struct traffic_path *path)
{
	const char *network = string_or(path->network, POLICY_DEFAULT_NETWORK);
	const char *port = "many";
	struct traffic_end to = path->to;

	/* A source does not know which vport has a shared address at present. */
	if (path->dst)
		to = destination_end(path);
	if (path->dport)
		port = arena_printf(arena, "%u", path->dport);
	else if (path->icmp_type.set)
		port = arena_printf(arena, "icmp %lld", (long long)path->icmp_type.value);
	return arena_printf(arena, "%.*s\n%s\n%s\n%s\n%s\n", (int)strcspn(network, "/"), network,
			    path->proto, port, key_of_end(arena, &path->from),
			    key_of_end(arena, &to));
}

/* Finds or creates the joined row for a reported one. Denied traffic has a row of its own, while
 * allowed traffic shares one with traffic that passed in monitor mode. */
static struct joint_row *find_joint_row(struct join *join, const char *path,
					const struct gathered_row *gathered)
{
	const struct reported_row *row = &gathered->row;
	const char *key = key_of_row(join->scratch, path, row);
	struct joint_row *joint = hash_table_find_name(&join->by_key, key);

	if (joint)
		return joint;
	joint = arena_new(join->scratch, struct joint_row, 1);
	joint->key = key;
	joint->row = (struct flow_log_row){
		.path = row->path,
		.verdict = row->verdict,
		.first = row->first,
		.after = gathered->after,
		.passes_elsewhere = gathered->passes_elsewhere,
	};
	if (row->path.multicast)
		joint->row.path.to = destination_end(&row->path);
	*list_push(join->scratch, &join->rows) = joint;
	return hash_table_add_name(join->scratch, &join->by_key, key, joint);
}

static void add_name(struct arena *arena, struct string_list *names, const char *name)
{
	if (name && name[0] && names->nr < MAX_NAMES && !string_list_has(names, name))
		*list_push(arena, names) = name;
}

/* Adds the row's host to `reported_by`. If any host saw a reply, that list has only the hosts that
 * saw one. */
static void add_reporter(struct arena *arena, struct flow_log_row *sum,
			 const struct gathered_row *gathered)
{
	if (gathered->row.answered && !sum->answered) {
		sum->answered = true;
		sum->reported_by.nr = 0;
	}
	if (gathered->row.answered == sum->answered)
		add_name(arena, &sum->reported_by, gathered->reporter->host);
}

static void add_receiver(struct arena *arena, struct joint_row *joint,
			 const struct gathered_row *gathered)
{
	const struct reported_row *row = &gathered->row;
	const char *name = row->path.to.name;
	uint32_t number;

	if ((uint64_t)row->flows > joint->row.flows) {
		joint->row.flows = (uint64_t)row->flows;
		joint->counted.nr = 0;
		*list_push(arena, &joint->counted) = gathered;
	}
	joint->row.bytes = MAX(joint->row.bytes, (uint64_t)row->bytes);
	if (!row->path.to.gone &&
	    hash_table_number(arena, &joint->receivers, name, strlen(name), &number))
		*list_push(arena, &joint->row.receivers) = name;
}

static void add_to_joint_row(struct arena *arena, struct joint_row *joint,
			     const struct gathered_row *gathered)
{
	const struct reported_row *row = &gathered->row;
	struct flow_log_row *sum = &joint->row;
	const char *vport = row->side == DFW_IN ? row->path.to.name : row->path.from.name;
	uint32_t number;

	if (gathered->after &&
	    hash_table_number(arena, &joint->blocked_at, vport, strlen(vport), &number))
		*list_push(arena, &sum->blocked_at) = vport;
	if (row->path.address && row->last >= sum->last)
		sum->path.address = row->path.address;
	/* Name the vport that has had a shared address last. */
	if (sum->path.dst && !sum->path.multicast && row->side == DFW_IN && row->last > sum->last)
		sum->path.to = row->path.to;
	if (row->path.network && (row->side == DFW_IN || !sum->path.network))
		sum->path.network = row->path.network;
	if (row->verdict == TRAFFIC_MONITORED)
		sum->verdict = TRAFFIC_MONITORED;
	if (!row->guessed && row->answered)
		sum->guessed = false;
	else if (row->guessed && !sum->answered)
		sum->guessed = true;
	sum->first = MIN(sum->first, row->first);
	sum->last = MAX(sum->last, row->last);
	if (row->side == DFW_IN && row->path.multicast) {
		add_receiver(arena, joint, gathered);
	} else if (row->side == DFW_IN || row->verdict == TRAFFIC_DENIED) {
		/* A packet is denied at only one end, so the denials of both ends add up. */
		sum->flows = add_saturating(sum->flows, (uint64_t)row->flows);
		sum->bytes = add_saturating(sum->bytes, (uint64_t)row->bytes);
		*list_push(arena, &joint->counted) = gathered;
	} else {
		*list_push(arena, &joint->sent) = gathered;
		joint->sent_flows = add_saturating(joint->sent_flows, (uint64_t)row->flows);
		joint->sent_bytes = add_saturating(joint->sent_bytes, (uint64_t)row->bytes);
	}
	add_reporter(arena, sum, gathered);
	list_for_each (rule, &row->rules)
		add_name(arena, &sum->rules, *rule);
}

/* An unanswered packet may have been denied at its destination, so the destination's row replaces
 * that of the source. Multicast that has passed somewhere needs no answer. */
static bool destination_knows_better(const struct join *join, const char *path,
				     const struct reported_row *row)
{
	const struct joint_row *passed;

	if (row->answered || row->verdict == TRAFFIC_DENIED ||
	    !hash_table_find_name(&join->arrived, path))
		return false;
	passed = hash_table_find_name(&join->by_key, key_of_row(join->scratch, path, row));
	return !passed || !passed->row.path.multicast;
}

/* Adds the rows that were seen at one side. The destinations (DFW_IN) must come first. */
static void join_side(struct join *join, const struct gathered_rows *rows, enum dfw_direction side)
{
	list_for_each (gathered, rows) {
		const struct reported_row *row = &gathered->row;
		const char *path;

		if (row->side != side)
			continue;
		path = key_of_path(join->scratch, &row->path);
		if (side == DFW_OUT && !gathered->after &&
		    destination_knows_better(join, path, row))
			continue;
		if (side == DFW_IN)
			hash_table_add_name(join->scratch, &join->arrived, path, gathered);
		add_to_joint_row(join->arena, find_joint_row(join, path, gathered), gathered);
	}
}

/* Source and destination have counted the same connections. Take the larger count, since either may
 * have missed some. */
static void finish_joint_row(struct joint_row *joint)
{
	if (joint->sent_flows > joint->row.flows) {
		joint->row.flows = joint->sent_flows;
		joint->counted = joint->sent;
	}
	joint->row.bytes = MAX(joint->row.bytes, joint->sent_bytes);
	list_sort(&joint->row.receivers, compare_strings);
	/* Clamp the times, which come from other hosts, to a range that gmtime() can handle. */
	joint->row.first = MIN(joint->row.first, (int64_t)UINT32_MAX);
	joint->row.last = MIN(joint->row.last, (int64_t)UINT32_MAX);
}

/* Orders by flows, the most first. */
static int compare_joint_rows(const void *a, const void *b)
{
	const struct joint_row *left = *(void *const *)a, *right = *(void *const *)b;

	if (left->row.flows != right->row.flows)
		return COMPARE(right->row.flows, left->row.flows);
	return strcmp(left->key, right->key);
}

struct flow_log_row_list join_flow_log(const char *instance, struct arena *arena,
				       const struct gathered_rows *rows,
				       const enum traffic_verdict *verdict, size_t limit,
				       uint64_t *more)
{
	_cleanup_naming_ struct naming naming = {.instance = instance};
	_cleanup_arena_ struct arena scratch = {};
	struct join join = {.arena = arena, .scratch = &scratch};
	struct flow_log_row_list result = {};

	join_side(&join, rows, DFW_IN);
	join_side(&join, rows, DFW_OUT);
	list_for_each (joint, &join.rows)
		finish_joint_row(*joint);
	list_sort(&join.rows, compare_joint_rows);
	list_for_each (joint, &join.rows) {
		struct flow_log_row row = (*joint)->row;
		const char *service;

		if (verdict && row.verdict != *verdict)
			continue;
		if (result.nr == limit) {
			(*more)++;
			continue;
		}
		service = naming_port(&naming, row.path.proto, row.path.dport);
		if (service)
			row.service = arena_strdup(arena, service);
		*list_push(arena, &result) = row;
	}
	return result;
}

/* ---- Periods --------------------------------------------------------------------------------- */

/* Returns a key that is equal for a host's rows that differ only in their period. */
static const char *key_of_series(struct arena *arena, struct hash_table *counts,
				 const struct gathered_row *gathered)
{
	const struct reported_row *row = &gathered->row;
	const char *key = arena_printf(arena, "%s%s %s %d %d %d", key_of_path(arena, &row->path),
				       row->path.to.name, string_or(gathered->reporter->host, ""),
				       row->side, row->verdict, row->answered);
	/* The receivers of multicast have a row each, even if a tag gives them one name. */
	size_t *nr = hash_table_add_name(arena, counts,
					 arena_printf(arena, "%s %lld", key, (long long)row->first),
					 arena_new(arena, size_t, 1));

	return arena_printf(arena, "%s %zu", key, (*nr)++);
}

/* Returns the rows as a query without periods would. parts[i] gets those that row i sums. */
static struct gathered_rows sum_over_periods(struct arena *arena, const struct gathered_rows *rows,
					     struct row_pointers *parts)
{
	struct hash_table numbers = {}, counts = {};
	struct gathered_rows sums = {};

	list_for_each (gathered, rows) {
		const char *key = key_of_series(arena, &counts, gathered);
		uint32_t i;

		if (hash_table_number(arena, &numbers, key, strlen(key), &i))
			*list_push(arena, &sums) = *gathered;
		else
			sums.items[i].row.flows +=
				MIN(gathered->row.flows, INT64_MAX - sums.items[i].row.flows);
		*list_push(arena, &parts[i]) = gathered;
	}
	return sums;
}

struct period_counts {
	struct arena *arena;
	uint32_t step_s;
	struct hash_table numbers;
	struct flow_log_period_list periods;
};

static void count_in_period(struct period_counts *counts, const struct reported_row *row,
			    enum traffic_verdict verdict)
{
	int64_t *start = arena_new(counts->arena, int64_t, 1);
	uint64_t *flows;
	uint32_t i;

	*start = MIN(row->first, (int64_t)UINT32_MAX) / counts->step_s * counts->step_s;
	if (hash_table_number(counts->arena, &counts->numbers, start, sizeof(*start), &i))
		*list_push(counts->arena, &counts->periods) =
			(struct flow_log_period){.start = *start};
	if (verdict == TRAFFIC_ALLOWED)
		flows = &counts->periods.items[i].allowed;
	else if (verdict == TRAFFIC_MONITORED)
		flows = &counts->periods.items[i].monitored;
	else
		flows = &counts->periods.items[i].denied;
	*flows = add_saturating(*flows, (uint64_t)row->flows);
}

static int compare_periods(const void *a, const void *b)
{
	const struct flow_log_period *left = a, *right = b;

	return COMPARE(left->start, right->start);
}

/* The two ends may log a connection in different periods, so joining each period by itself would
 * count it twice. */
struct flow_log_period_list count_periods(struct arena *arena, struct gathered_rows *rows,
					  const struct flow_log_arguments *query)
{
	_cleanup_arena_ struct arena scratch = {};
	struct row_pointers *parts = arena_new(&scratch, struct row_pointers, rows->nr + 1);
	const struct gathered_rows sums = sum_over_periods(&scratch, rows, parts);
	struct period_counts counts = {.arena = arena, .step_s = query->step_s};
	struct join join = {.arena = &scratch, .scratch = &scratch};

	join_side(&join, &sums, DFW_IN);
	join_side(&join, &sums, DFW_OUT);
	list_for_each (joint, &join.rows) {
		const enum traffic_verdict verdict = (*joint)->row.verdict;

		if (query->verdict && verdict != *query->verdict)
			continue;
		finish_joint_row(*joint);
		list_for_each (sum, &(*joint)->counted)
			list_for_each (part, &parts[*sum - sums.items])
				count_in_period(&counts, &(*part)->row, verdict);
	}
	list_sort(&counts.periods, compare_periods);
	return counts.periods;
}
