// SPDX-License-Identifier: GPL-2.0
#include "api/model/reasons.h"
#include "clock.h"
#include "ctl/cli/client.h"
#include "ctl/cli/columns.h"
#include "top_sample.h"

#define NS_PER_SECOND 1000000000.0

/* ---- Rows ------------------------------------------------------------------------------------ */

void top_sample_free(struct top_sample *sample)
{
	for (size_t i = 0; i < sample->nr; i++)
		for (size_t k = 0; k < TOP_TEXTS; k++)
			free(sample->rows[i].texts[k]);
	free(sample->rows);
	*sample = (struct top_sample){};
}

/* Adds a row for the item, with the view's texts. They are untrusted, and could hold terminal
 * escapes. Returns 1 if the sample is full. */
static int add_top_row(struct top_sample *sample, const json_t *item,
		       const uint64_t numbers[TOP_NUMBERS])
{
	struct top_row row = {.time_ns = sample->time_ns};
	bool whole = true;
	char end[END_TEXT_LEN];

	sample->more = sample->nr == TOP_MAX_ROWS;
	if (sample->more || ARRAY_GROW(&sample->rows, sample->nr, &sample->capacity, 64) < 0)
		return 1;
	memcpy(row.numbers, numbers, sizeof(row.numbers));
	for (size_t i = 0; i < TOP_TEXTS && sample->view->texts[i].title; i++) {
		const char *key = sample->view->texts[i].key;

		row.texts[i] = strdup(sample->view->texts[i].address ? end_text(item, key, end)
				       : json_text(item, key)
					       ?: json_text(sample->part, key)
					       ?: json_text_or(sample->entry, key, "-"));
		whole &= row.texts[i] != NULL;
		hide_controls(row.texts[i]);
	}
	for (size_t i = 0; !whole && i < TOP_TEXTS; i++)
		free(row.texts[i]);
	if (whole)
		sample->rows[sample->nr++] = row;
	return !whole;
}

/* ---- Views ----------------------------------------------------------------------------------- */

static uint64_t count_at(const json_t *item, const char *key)
{
	const json_t *legs = json_object_get(item, key);
	const json_int_t count =
		json_number(item, key) + json_number(legs, "orig") + json_number(legs, "reply");

	return count > 0 ? (uint64_t)count : 0;
}

static int take_vport_row(json_t *vport, void *sample)
{
	uint64_t numbers[] = {count_at(vport, "flows"), count_at(vport, "packets"),
			      count_at(vport, "bytes"), 0};
	const json_t *drop;
	size_t i;

	json_array_foreach (json_object_get(vport, "drops"), i, drop)
		numbers[3] += count_at(drop, "packets");
	return add_top_row(sample, vport, numbers);
}

static int take_drop_rows(json_t *vport, void *data)
{
	struct top_sample *sample = data;
	json_t *drop;
	size_t i;

	sample->part = vport;
	json_array_foreach (json_object_get(vport, "drops"), i, drop) {
		const uint64_t packets = count_at(drop, "packets");
		const uint32_t reason = reason_parse(json_text(drop, "reason"));

		json_object_set_new(drop, "meaning", json_string(reason_texts[reason].help));
		add_top_row(sample, drop, (uint64_t[TOP_NUMBERS]){packets, packets});
	}
	return 0;
}

static int take_rule_rows(json_t *vport, void *data)
{
	struct top_sample *sample = data;
	const json_t *rule;
	size_t i;

	sample->part = vport;
	json_array_foreach (json_object_get(vport, "rules"), i, rule) {
		const bool hit = json_is_integer(json_object_get(rule, "last_hit_ms"));

		add_top_row(sample, rule,
			    (uint64_t[]){count_at(rule, "packets"), count_at(rule, "bytes"),
					 count_at(rule, "packets"),
					 hit ? count_at(rule, "last_hit_ms") : UINT64_MAX});
	}
	return 0;
}

/* Hosts answer at different times, so a flow's age is its clock. */
static int take_flow_row(json_t *flow, void *data)
{
	struct top_sample *sample = data;

	sample->time_ns = count_at(flow, "age_ms") * 1000000;
	return add_top_row(sample, flow,
			   (uint64_t[TOP_NUMBERS]){count_at(flow, "packets"),
						   count_at(flow, "bytes"),
						   count_at(flow, "age_ms")});
}

/* clang-format off */
#define HOST	  {"HOST", "host", false}
#define TEXT(title, key) {title, key, false}
const struct top_view top_views[TOP_VIEWS] = {
	{"vports", {HOST, TEXT("VPORT", "vport")}, 2,
	 {{"FLOWS", TOP_COUNT}, {"PKT/S", TOP_PER_S}, {"BIT/S", TOP_BITS}, {"DROP/S", TOP_PER_S}},
	 "host-counters", .take = take_vport_row},
	{"flows",
	 {HOST, TEXT("VPORT", "vport"), TEXT("PROTO", "proto"), {"SOURCE", "src", true},
	  {"DESTINATION", "dst", true}, TEXT("STATE", "state"), TEXT("RULE", "rule")}, 5,
	 {{"PKT/S", TOP_PER_S}, {"BIT/S", TOP_BITS}, {"AGE", TOP_AGO_MS}},
	 "flow-list", .take = take_flow_row},
	{"rules",
	 {HOST, TEXT("RULE", "name"), TEXT("ACTION", "action"), TEXT("DIR", "direction"),
	  TEXT("VPORT", "vport")}, 5,
	 {{"PKT/S", TOP_PER_S}, {"BIT/S", TOP_BITS}, {"PACKETS", TOP_COUNT}, {"LAST", TOP_AGO_MS}},
	 "host-rules", .take = take_rule_rows},
	{"drops",
	 {HOST, TEXT("VPORT", "vport"), TEXT("DIR", "direction"), TEXT("REASON", "reason"),
	  TEXT("MEANING", "meaning")}, 4,
	 {{"DROP/S", TOP_PER_S}, {"DROPS", TOP_COUNT}},
	 "host-counters", .take = take_drop_rows},
};
/* clang-format on */

struct top_view top_view_for(size_t index, bool hosts)
{
	struct top_view view = top_views[index];

	/* Hosts send the sums of their vports' rules. */
	if (hosts && view.take == take_rule_rows)
		view.texts[--view.names].title = NULL;
	if (!hosts) {
		memmove(view.texts, view.texts + 1, sizeof(view.texts) - sizeof(*view.texts));
		view.texts[TOP_TEXTS - 1].title = NULL;
		view.names--;
	}
	while (view.nr_texts < TOP_TEXTS && view.texts[view.nr_texts].title)
		view.nr_texts++;
	view.nr_columns = view.nr_texts;
	for (size_t i = 0; i < TOP_NUMBERS; i++)
		view.nr_columns += view.numbers[i].title != NULL;
	return view;
}

/* Reads the rows. Many rows of this host are taken as they come, and not from the result. */
static enum exit_status read_top_rows(const struct invocation *call, bool hosts,
				      struct top_sample *sample)
{
	const struct top_view *view = sample->view;
	_cleanup_json_ json_t *reply = NULL, *answers = NULL;
	struct dfw_context context = context_of(call);
	json_t *part, *arguments = NULL;
	enum exit_status status;
	size_t i, k;

	if (view->take == take_flow_row)
		arguments = given_arguments(call, view->operation);
	else if (view->take == take_rule_rows)
		arguments = json_pack("{s:b, s:b}", "sum", hosts, "brief", true);
	context.local = !hosts;
	context.each = view->take == take_flow_row || !hosts ? view->take : NULL;
	context.data = sample;
	ctl_call(&context, view->operation, arguments, &reply);
	forget_missing_hosts();
	status = take_call_reply(call, reply, &answers);
	json_array_foreach (answers, i, sample->entry) {
		sample->time_ns = count_at(sample->entry, "at_us") * 1000;
		sample->clustered = json_text(sample->entry, "host");
		json_array_foreach (json_object_get(sample->entry, "answer"), k, part)
			view->take(part, sample);
	}
	return status;
}

static struct {
	const char *filter;
	const struct top_view *view;
	unsigned int column;
	int sign;
} order; /* qsort() and bsearch() pass no context */

/* ---- Rates ----------------------------------------------------------------------------------- */

static int compare_row_names(const void *a, const void *b)
{
	const struct top_row *left = a, *right = b;
	int by_text = 0;

	for (unsigned int i = 0; i < order.view->names && !by_text; i++)
		by_text = strcmp(left->texts[i], right->texts[i]);
	return by_text;
}

static void rate_row(const struct top_view *view, struct top_row *row,
		     const struct top_row *previous)
{
	double seconds = previous ? (double)(row->time_ns - previous->time_ns) / NS_PER_SECOND : 0;

	for (size_t i = 0; i < TOP_NUMBERS; i++) {
		const enum top_unit unit = view->numbers[i].unit;
		double now = (double)row->numbers[i],
		       then = previous ? (double)previous->numbers[i] : now;

		/* A row that is new in this sample counts from 0. */
		if (unit == TOP_PER_S || unit == TOP_BITS)
			now = seconds > 0 && now > then ? (now - then) / seconds : 0;
		row->values[i] = unit == TOP_BITS ? now * 8 : now;
	}
}

enum exit_status top_read(const struct top_view *view, const struct invocation *call, bool hosts,
			  struct top_sample *sample)
{
	_cleanup_(top_sample_free) struct top_sample previous = *sample;
	enum exit_status status;

	*sample = (struct top_sample){.view = view, .time_ns = monotonic_ns()};
	status = read_top_rows(call, hosts, sample);
	sample->time_ns = monotonic_ns();
	order.view = view;
	if (previous.nr)
		qsort(previous.rows, previous.nr, sizeof(*previous.rows), compare_row_names);
	for (size_t i = 0; i < sample->nr; i++)
		rate_row(view, &sample->rows[i],
			 previous.nr ? bsearch(&sample->rows[i], previous.rows, previous.nr,
					       sizeof(*previous.rows), compare_row_names)
				     : NULL);
	return status;
}

/* ---- Sorting --------------------------------------------------------------------------------- */

static bool row_holds(const struct top_row *row)
{
	for (size_t i = 0; i < order.view->nr_texts; i++)
		if (strcasestr(row->texts[i], order.filter))
			return true;
	return false;
}

static int compare_top_rows(const void *a, const void *b)
{
	const struct top_row *left = a, *right = b;
	bool left_holds = row_holds(left), right_holds = row_holds(right);
	double difference;

	if (left_holds != right_holds)
		return left_holds ? -1 : 1;
	if (order.column < order.view->nr_texts) {
		int by_text = strcmp(left->texts[order.column], right->texts[order.column]);

		return by_text ? order.sign * by_text : compare_row_names(a, b);
	}
	/* The largest first. */
	difference = right->values[order.column - order.view->nr_texts] -
		     left->values[order.column - order.view->nr_texts];
	return difference > 0 ? order.sign : difference < 0 ? -order.sign : compare_row_names(a, b);
}

size_t top_arrange(const struct top_view *view, struct top_sample *sample, const char *filter,
		   unsigned int column, bool reverse)
{
	size_t nr = 0;

	order.filter = filter;
	order.view = view;
	order.column = column;
	order.sign = reverse ? -1 : 1;
	if (column >= order.view->nr_texts &&
	    view->numbers[column - order.view->nr_texts].unit == TOP_AGO_MS)
		order.sign = -order.sign;
	if (sample->nr)
		qsort(sample->rows, sample->nr, sizeof(*sample->rows), compare_top_rows);
	while (nr < sample->nr && row_holds(&sample->rows[nr]))
		nr++;
	return nr;
}
