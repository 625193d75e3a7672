// SPDX-License-Identifier: GPL-2.0
/* Reads the counters that `top` shows, computes their rates, and sorts the rows. */
#include "libdfw/model/reasons.h"
#include "ops/policy/rules.h"
#include "ops/status/stats.h"
#include "common/base/clock.h"
#include "ctl/cli/client.h"
#include "ctl/cli/columns.h"
#include "ctl/commands/top_sample.h"
#include "common/base/util.h"

#define NS_PER_SECOND 1000000000.0

/* ---- Rows ------------------------------------------------------------------------------------ */

void top_sample_free(struct top_sample *sample)
{
	arena_free(&sample->texts);
	free(sample->items);
	*sample = (struct top_sample){};
}

/* Adds a row. `texts` are those of the view's columns in top_views, after HOST. They are untrusted,
 * and could hold terminal escapes. */
static void add_top_row(struct top_sample *sample, const char *const *texts,
			const uint64_t numbers[TOP_NUMBERS])
{
	struct top_row row = {.time_ns = sample->time_ns};

	sample->more = sample->nr == TOP_MAX_ROWS;
	if (sample->more)
		return;
	memcpy(row.numbers, numbers, sizeof(row.numbers));
	for (size_t i = 0; i < TOP_TEXTS && sample->view->texts[i].title; i++) {
		const char *text = sample->host;

		if (!streq(sample->view->texts[i].title, "HOST"))
			text = *texts++;
		row.texts[i] = arena_strdup(&sample->texts, string_or(text, "-"));
		hide_controls(row.texts[i]);
	}
	*list_push(NULL, sample) = row;
}

/* ---- Views ----------------------------------------------------------------------------------- */

static void take_vport_row(struct top_sample *sample, const void *item)
{
	const struct vport_totals *vport = item;
	uint64_t drops = 0;

	list_for_each (drop, &vport->drops)
		drops += drop->packets;
	add_top_row(sample, &vport->vport,
		    (uint64_t[]){vport->flows, vport->passed.packets, vport->passed.bytes, drops});
}

static void take_drop_rows(struct top_sample *sample, const void *item)
{
	const struct vport_totals *vport = item;

	list_for_each (drop, &vport->drops) {
		const struct reason_text *reason = &reason_texts[drop->reason];
		const char *texts[] = {vport->vport, direction_name(drop->direction), reason->name,
				       reason->help};

		add_top_row(sample, texts, (uint64_t[TOP_NUMBERS]){drop->packets, drop->packets});
	}
}

static void take_rule_rows(struct top_sample *sample, const void *item)
{
	const struct rule_section *section = item;

	list_for_each (rule, &section->rules) {
		const char *texts[] = {rule->name, action_name(rule->action),
				       direction_name(rule->direction), section->vport};
		uint64_t last_hit_ms = UINT64_MAX;

		if (rule->last_hit_ms.set)
			last_hit_ms = (uint64_t)MAX(rule->last_hit_ms.value, 0);
		add_top_row(sample, texts,
			    (uint64_t[]){rule->packets, rule->bytes, rule->packets, last_hit_ms});
	}
}

/* Adds a flow's row. The flow's age serves as the timestamp for its rates. The local clock would
 * distort them, since hosts answer at different times. */
static void take_flow_row(struct top_sample *sample, const void *item)
{
	const struct active_flow *flow = item;
	const uint64_t age_ms = (uint64_t)MAX(flow->age_ms, 0);
	char source[END_TEXT_LEN], destination[END_TEXT_LEN];
	const char *texts[] = {
		flow->vport,
		flow->tuple.proto,
		source_text(&flow->tuple, &flow->names, source),
		destination_text(&flow->tuple, &flow->names, destination),
		flow_state_name(flow->state),
		flow->rule,
	};

	sample->host = flow->host;
	sample->time_ns = age_ms * 1000000;
	add_top_row(sample, texts,
		    (uint64_t[TOP_NUMBERS]){both_legs(&flow->packets), both_legs(&flow->bytes),
					    age_ms});
}

/* clang-format off */
#define HOST	  {"HOST", false}
#define TEXT(title) {title, false}
const struct top_view top_views[TOP_VIEWS] = {
	{"vports", {HOST, TEXT("VPORT")}, 2,
	 {{"FLOWS", TOP_COUNT}, {"PKT/S", TOP_PER_S}, {"BIT/S", TOP_BITS}, {"DROP/S", TOP_PER_S}},
	 "host-counters", &type_vport_totals, .take = take_vport_row},
	{"flows",
	 {HOST, TEXT("VPORT"), TEXT("PROTO"), {"SOURCE", true},
	  {"DESTINATION", true}, TEXT("STATE"), TEXT("RULE")}, 5,
	 {{"PKT/S", TOP_PER_S}, {"BIT/S", TOP_BITS}, {"AGE", TOP_AGO_MS}},
	 "flow-list", &type_active_flow, .take = take_flow_row},
	{"rules",
	 {HOST, TEXT("RULE"), TEXT("ACTION"), TEXT("DIR"),
	  TEXT("VPORT")}, 5,
	 {{"PKT/S", TOP_PER_S}, {"BIT/S", TOP_BITS}, {"PACKETS", TOP_COUNT}, {"LAST", TOP_AGO_MS}},
	 "host-rules", &type_rule_section, .take = take_rule_rows},
	{"drops",
	 {HOST, TEXT("VPORT"), TEXT("DIR"), TEXT("REASON"),
	  TEXT("MEANING")}, 4,
	 {{"DROP/S", TOP_PER_S}, {"DROPS", TOP_COUNT}},
	 "host-counters", &type_vport_totals, .take = take_drop_rows},
};
/* clang-format on */

struct top_view top_view_for(size_t index, bool hosts)
{
	struct top_view view = top_views[index];

	/* In a cluster each host sums a rule's hits over its vports, so drop the column VPORT. */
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
		if (view.numbers[i].title)
			view.nr_columns++;
	return view;
}

/* Adds the rows of an item of the view's result. Returns 1 if no further item is wanted. */
static int take_item(json_t *json, void *data)
{
	_cleanup_arena_ struct arena scratch = {};
	struct top_sample *sample = data;
	void *item = arena_alloc(&scratch, sample->view->item->size);

	if (sample->status == EXIT_DONE)
		sample->status = decode_result(sample->view->item, json, &scratch, item);
	if (sample->status != EXIT_DONE)
		return 1;
	sample->view->take(sample, item);
	return sample->more;
}

/* Reads the view's rows. Long local lists are streamed instead of being collected in the result. */
static enum exit_status read_top_rows(const struct invocation *call, bool hosts,
				      struct top_sample *sample)
{
	const struct top_view *view = sample->view;
	_cleanup_json_ json_t *reply = NULL, *answers = NULL;
	struct dfw_context context = context_of(call);
	const struct host_rules_arguments rules = {.sum = hosts, .brief = true};
	json_t *entry, *item, *arguments = NULL;
	enum exit_status status;
	size_t i, k;

	if (view->take == take_flow_row)
		arguments = given_arguments(call, view->operation);
	else if (view->take == take_rule_rows)
		arguments = operation_encode_arguments(&operation_host_rules, &rules);
	context.local = !hosts;
	if (view->take == take_flow_row || !hosts)
		context.each = take_item;
	context.data = sample;
	ctl_call(&context, view->operation, arguments, &reply);
	forget_missing_hosts();
	status = take_call_reply(call, reply, &answers);
	if (status != EXIT_DONE)
		return status;
	json_array_foreach (answers, i, entry) {
		sample->time_ns = (uint64_t)json_number(entry, "at_us") * 1000;
		sample->host = json_text(entry, "host");
		sample->clustered = sample->host != NULL;
		json_array_foreach (json_object_get(entry, "answer"), k, item)
			take_item(item, sample);
	}
	return sample->status;
}

static struct {
	const char *filter;
	const struct top_view *view;
	unsigned int column;
	int sign;
} order; /* parameters of the comparisons, since qsort() and bsearch() pass no context */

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

		/* The rate is 0 for a row that is new in this sample, or whose counter was
		 * reset. */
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
		qsort(previous.items, previous.nr, sizeof(*previous.items), compare_row_names);
	for (size_t i = 0; i < sample->nr; i++)
		rate_row(view, &sample->items[i],
			 previous.nr ? bsearch(&sample->items[i], previous.items, previous.nr,
					       sizeof(*previous.items), compare_row_names)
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
		return COMPARE(right_holds, left_holds);
	if (order.column < order.view->nr_texts) {
		int by_text = strcmp(left->texts[order.column], right->texts[order.column]);

		return by_text ? order.sign * by_text : compare_row_names(a, b);
	}
	/* Numbers sort in descending order. */
	difference = right->values[order.column - order.view->nr_texts] -
		     left->values[order.column - order.view->nr_texts];
	if (difference == 0)
		return compare_row_names(a, b);
	return order.sign * COMPARE(difference, 0);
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
		qsort(sample->items, sample->nr, sizeof(*sample->items), compare_top_rows);
	while (nr < sample->nr && row_holds(&sample->items[nr]))
		nr++;
	return nr;
}
