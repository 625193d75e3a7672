// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "addr.h"
#include "ask.h"
#include "json.h"
#include "ctl/cli/output.h"
#include "reasons.h"
#include "rule_names.h"
#include "top_sample.h"
#include "api/pins/view.h"
#include "api/pins/view_json.h"
#include "api/pins/view_pins.h"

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

/* The new row, whose texts are to be set; NULL: no memory, or too many. */
static struct top_row *new_row(struct top_sample *sample)
{
	if (sample->nr == TOP_MAX_ROWS) {
		sample->more = true;
		return NULL;
	}
	if (ARRAY_GROW(&sample->rows, sample->nr, &sample->capacity, 64) < 0)
		return NULL;
	sample->rows[sample->nr] = (struct top_row){.time_ns = sample->time_ns};
	return &sample->rows[sample->nr++];
}

/* Names are untrusted, and could hold terminal escapes. */
static __attribute__((format(printf, 3, 4))) void set_text(struct top_row *row, size_t place,
							   const char *format, ...)
{
	va_list arguments;
	char *text = NULL;

	va_start(arguments, format);
	if (vasprintf(&text, format, arguments) < 0)
		text = NULL;
	va_end(arguments);
	for (char *letter = text; letter && *letter; letter++)
		if ((unsigned char)*letter < ' ' || *letter == 127)
			*letter = '?';
	row->texts[place] = text;
}

/* ---- Reading this host ----------------------------------------------------------------------- */

typedef int read_vport(const char *instance, const char *vport, struct top_sample *sample);

static int each_vport(const char *instance, struct top_sample *sample, read_vport *read)
{
	char **names = NULL;
	size_t nr = 0;
	int r = view_vports(instance, &names, &nr);

	for (size_t i = 0; i < nr && r == 0; i++) {
		r = read(instance, names[i], sample);
		if (r == -ENOENT)
			r = 0; /* it was deleted meanwhile */
	}
	names_free(names, nr);
	return r;
}

static int read_vport_row(const char *instance, const char *vport, struct top_sample *sample)
{
	struct dfw_direction_counters counters[DFW_DIRECTIONS];
	struct view_vport found;
	struct top_row *row;
	int r = view_vport(instance, vport, &found);

	if (r == 0)
		r = view_counters(instance, vport, counters);
	if (r < 0)
		return r;
	row = new_row(sample);
	if (!row)
		return 0;
	set_text(row, 0, "%s", vport);
	row->numbers[0] = found.state.flows > 0 ? (uint64_t)found.state.flows : 0;
	for (int direction = 0; direction < DFW_DIRECTIONS; direction++) {
		const struct dfw_reason_counter *each = (const void *)&counters[direction];

		row->numbers[1] += each[DFW_REASON_PASSED].packets;
		row->numbers[2] += each[DFW_REASON_PASSED].bytes;
		for (size_t i = DFW_REASON_PASSED + 1; i < DFW_REASON_COUNT; i++)
			row->numbers[3] += each[i].packets;
	}
	return 0;
}

static int sample_vports(const char *instance, struct top_sample *sample)
{
	return each_vport(instance, sample, read_vport_row);
}

static int read_drop_rows(const char *instance, const char *vport, struct top_sample *sample)
{
	struct dfw_direction_counters counters[DFW_DIRECTIONS];
	int r = view_counters(instance, vport, counters);

	for (int direction = 0; direction < DFW_DIRECTIONS && r == 0; direction++) {
		const struct dfw_reason_counter *each = (const void *)&counters[direction];

		for (size_t i = DFW_REASON_PASSED + 1; i < DFW_REASON_COUNT; i++) {
			struct top_row *row = each[i].packets ? new_row(sample) : NULL;

			if (!row)
				continue;
			set_text(row, 0, "%s", vport);
			set_text(row, 1, "%s", direction_name(direction));
			set_text(row, 2, "%s", reason_texts[i].name);
			set_text(row, 3, "%s", reason_texts[i].help);
			row->numbers[0] = row->numbers[1] = each[i].packets;
		}
	}
	return r;
}

static int read_drops(const char *instance, struct top_sample *sample)
{
	return each_vport(instance, sample, read_drop_rows);
}

static int read_rule_rows(const char *instance, const char *vport, struct top_sample *sample)
{
	uint64_t now = monotonic_ns();
	int r = 0;

	for (int direction = 0; direction < DFW_DIRECTIONS && r == 0; direction++) {
		_cleanup_free_ struct view_rule *rules = NULL;
		struct dfw_ruleset header;
		size_t nr = 0;

		r = view_rules(instance, vport, direction, &rules, &nr, &header);
		for (size_t i = 0; r == 0 && i < nr; i++) {
			int64_t ago = rule_last_hit_ms(&rules[i], now);
			struct top_row *row = new_row(sample);

			if (!row)
				break;
			set_text(row, 0, "%.*s", (int)sizeof(rules[i].info.name),
				 rules[i].info.name);
			set_text(row, 1, "%s", action_name(rules[i].info.action));
			set_text(row, 2, "%s", direction_name(direction));
			set_text(row, 3, "%s", vport);
			row->numbers[0] = row->numbers[2] = rules[i].hits.packets;
			row->numbers[1] = rules[i].hits.bytes;
			row->numbers[3] = ago < 0 ? UINT64_MAX : (uint64_t)ago;
		}
	}
	return r;
}

static int sample_rules(const char *instance, struct top_sample *sample)
{
	return each_vport(instance, sample, read_rule_rows);
}

struct flow_reading {
	struct top_sample *sample;
	struct rule_names *names;
	const char *vport;
};

static int read_flow(const struct view_flow *flow, void *data)
{
	const struct flow_reading *reading = data;
	const struct flow_ends ends = flow_ends(flow);
	char text[ENDPOINT_TEXT_LEN], protocol[16];
	struct top_row *row = new_row(reading->sample);

	if (!row)
		return 1;
	set_text(row, 0, "%s", reading->vport);
	set_text(row, 1, "%s", protocol_name(flow->key.protocol, protocol));
	set_text(row, 2, "%s", endpoint_text(ends.source, ends.source_port, text));
	set_text(row, 3, "%s", endpoint_text(ends.destination, ends.destination_port, text));
	set_text(row, 4, "%s", flow_state_name(flow->flow.state));
	set_text(row, 5, "%s", rule_name(reading->names, flow->flow.rule, flow->flow.generation));
	for (int leg = 0; leg < DFW_LEGS; leg++) {
		row->numbers[0] += flow->flow.legs[leg].packets;
		row->numbers[1] += flow->flow.legs[leg].bytes;
	}
	row->numbers[2] = (uint64_t)flow->age_ms;
	return 0;
}

static int read_flows(const char *instance, struct top_sample *sample)
{
	struct flow_reading reading = {.sample = sample, .names = rule_names_new(instance)};
	const struct flow_filter all = {};
	char **names = NULL;
	size_t nr = 0;
	int r = reading.names ? view_vports(instance, &names, &nr) : -ENOMEM;

	for (size_t i = 0; i < nr && r == 0; i++) {
		reading.vport = names[i];
		rule_names_of(reading.names, names[i]);
		r = view_flows(instance, names[i], &all, read_flow, &reading);
		if (r == -ENOENT)
			r = 0;
	}
	names_free(names, nr);
	rule_names_free(reading.names);
	return r < 0 ? r : 0;
}

/* ---- Answers of other hosts ------------------------------------------------------------------ */

static void take_vports(const json_t *answer, const char *host, struct top_sample *sample)
{
	const json_t *vport, *drop;
	size_t i, k;

	json_array_foreach (answer, i, vport) {
		struct top_row *row = new_row(sample);

		if (!row)
			return;
		set_text(row, 0, "%s", host);
		set_text(row, 1, "%s", json_text(vport, "vport"));
		row->numbers[0] = (uint64_t)json_number(vport, "flows");
		row->numbers[1] = (uint64_t)json_number(vport, "packets");
		row->numbers[2] = (uint64_t)json_number(vport, "bytes");
		json_array_foreach (json_object_get(vport, "drops"), k, drop)
			row->numbers[3] += (uint64_t)json_number(drop, "packets");
	}
}

static const char *meaning_of(const char *reason)
{
	for (size_t i = 0; reason && i < DFW_REASON_COUNT; i++)
		if (strcmp(reason_texts[i].name, reason) == 0)
			return reason_texts[i].help;
	return "?";
}

static void take_drops(const json_t *answer, const char *host, struct top_sample *sample)
{
	const json_t *vport, *drop;
	size_t i, k;

	json_array_foreach (answer, i, vport) {
		json_array_foreach (json_object_get(vport, "drops"), k, drop) {
			struct top_row *row = new_row(sample);

			if (!row)
				return;
			set_text(row, 0, "%s", host);
			set_text(row, 1, "%s", json_text(vport, "vport"));
			set_text(row, 2, "%s", json_text(drop, "direction"));
			set_text(row, 3, "%s", json_text(drop, "reason"));
			set_text(row, 4, "%s", meaning_of(json_text(drop, "reason")));
			row->numbers[0] = row->numbers[1] = (uint64_t)json_number(drop, "packets");
		}
	}
}

static void take_rules(const json_t *answer, const char *host, struct top_sample *sample)
{
	const json_t *vport, *rule;
	size_t i, k;

	json_array_foreach (answer, i, vport) {
		json_array_foreach (json_object_get(vport, "rules"), k, rule) {
			const json_t *ago = json_object_get(rule, "last_hit_ms");
			struct top_row *row = new_row(sample);

			if (!row)
				return;
			set_text(row, 0, "%s", host);
			set_text(row, 1, "%s", json_text(rule, "name"));
			set_text(row, 2, "%s", json_text(rule, "action"));
			set_text(row, 3, "%s", json_text(rule, "direction"));
			row->numbers[0] = row->numbers[2] = (uint64_t)json_number(rule, "packets");
			row->numbers[1] = (uint64_t)json_number(rule, "bytes");
			row->numbers[3] = json_is_integer(ago) ? (uint64_t)json_integer_value(ago)
							       : UINT64_MAX;
		}
	}
}

static void set_end(struct top_row *row, size_t place, const json_t *flow, const char *address,
		    const char *port)
{
	char text[ENDPOINT_TEXT_LEN];
	struct dfw_addr addr;

	set_text(row, place, "%s",
		 addr_parse(json_text(flow, address), &addr) < 0
			 ? "?"
			 : endpoint_text(&addr, (uint16_t)json_number(flow, port), text));
}

static uint64_t both_ways(const json_t *flow, const char *what)
{
	const json_t *legs = json_object_get(flow, what);

	return (uint64_t)(json_number(legs, "orig") + json_number(legs, "reply"));
}

static void take_flows(const json_t *answer, const char *host, struct top_sample *sample)
{
	const json_t *flow;
	size_t i;

	sample->more |= json_is_true(json_object_get(answer, "more"));
	json_array_foreach (json_object_get(answer, "flows"), i, flow) {
		struct top_row *row = new_row(sample);

		if (!row)
			return;
		set_text(row, 0, "%s", host);
		set_text(row, 1, "%s", json_text(flow, "vport"));
		set_text(row, 2, "%s", json_text(flow, "proto"));
		set_end(row, 3, flow, "src", "sport");
		set_end(row, 4, flow, "dst", "dport");
		set_text(row, 5, "%s", json_text(flow, "state"));
		set_text(row, 6, "%s", json_text(flow, "rule"));
		row->numbers[0] = both_ways(flow, "packets");
		row->numbers[1] = both_ways(flow, "bytes");
		row->numbers[2] = (uint64_t)json_number(flow, "age_ms");
	}
}

static int ask_them(const struct top_view *view, const struct invocation *call, const char *host,
		    struct top_sample *sample)
{
	_cleanup_json_ json_t *answers = NULL;
	const json_t *answer;
	size_t i;

	ask_hosts(call, host, view->question, json_pack("{s:b}", "sum", true), &answers);
	json_array_foreach (answers, i, answer) {
		sample->time_ns = (uint64_t)json_number(answer, "at_us") * 1000;
		view->take(json_object_get(answer, "answer"), json_text(answer, "host"), sample);
	}
	return answers ? 0 : -EHOSTUNREACH;
}

/* ---- Views ----------------------------------------------------------------------------------- */

#define OF_VPORTS                                                                \
	{                                                                        \
		{"FLOWS", TOP_COUNT}, {"PKT/S", TOP_PER_S}, {"BIT/S", TOP_BITS}, \
		{                                                                \
			"DROP/S", TOP_PER_S                                      \
		}                                                                \
	}
#define OF_FLOWS                                           \
	{                                                  \
		{"PKT/S", TOP_PER_S}, {"BIT/S", TOP_BITS}, \
		{                                          \
			"AGE", TOP_AGO_MS                  \
		}                                          \
	}
#define OF_RULES                                                                   \
	{                                                                          \
		{"PKT/S", TOP_PER_S}, {"BIT/S", TOP_BITS}, {"PACKETS", TOP_COUNT}, \
		{                                                                  \
			"LAST", TOP_AGO_MS                                         \
		}                                                                  \
	}
#define OF_DROPS                           \
	{                                  \
		{"DROP/S", TOP_PER_S},     \
		{                          \
			"DROPS", TOP_COUNT \
		}                          \
	}

const struct top_view top_views[TOP_VIEWS] = {
	{"vports", {"VPORT"}, 1, OF_VPORTS, .read = sample_vports},
	{"flows",
	 {"VPORT", "PROTO", "SOURCE", "DESTINATION", "STATE", "RULE"},
	 4,
	 OF_FLOWS,
	 .read = read_flows},
	{"rules", {"RULE", "ACTION", "DIR", "VPORT"}, 4, OF_RULES, .read = sample_rules},
	{"drops", {"VPORT", "DIR", "REASON", "MEANING"}, 3, OF_DROPS, .read = read_drops},
};

const struct top_view top_hosts_views[TOP_VIEWS] = {
	{"vports", {"HOST", "VPORT"}, 2, OF_VPORTS, .question = "counters", .take = take_vports},
	{"flows",
	 {"HOST", "VPORT", "PROTO", "SOURCE", "DESTINATION", "STATE", "RULE"},
	 5,
	 OF_FLOWS,
	 .question = "flow-find",
	 .take = take_flows},
	{"rules",
	 {"HOST", "RULE", "ACTION", "DIR"},
	 4,
	 OF_RULES,
	 .question = "rules",
	 .take = take_rules},
	{"drops",
	 {"HOST", "VPORT", "DIR", "REASON", "MEANING"},
	 4,
	 OF_DROPS,
	 .question = "counters",
	 .take = take_drops},
};

static struct {
	const char *filter;
	unsigned int names; /* the number of the view's name columns */
	unsigned int texts;
	unsigned int column;
	int sign;
} order; /* qsort() and bsearch() pass no context */

/* ---- Rates ----------------------------------------------------------------------------------- */

static int compare_row_names(const void *a, const void *b)
{
	const struct top_row *left = a, *right = b;

	for (unsigned int i = 0; i < order.names; i++) {
		int by_text = strcmp(left->texts[i] ? left->texts[i] : "",
				     right->texts[i] ? right->texts[i] : "");

		if (by_text)
			return by_text;
	}
	return 0;
}

static void rate_row(const struct top_view *view, struct top_row *row,
		     const struct top_row *previous)
{
	double seconds = previous ? (double)(row->time_ns - previous->time_ns) / NS_PER_SECOND : 0;

	for (size_t i = 0; i < TOP_NUMBERS; i++) {
		double now = (double)row->numbers[i],
		       then = previous ? (double)previous->numbers[i] : now;

		switch (view->numbers[i].unit) {
		case TOP_PER_S:
		case TOP_BITS:
			/* A row that is new in this sample counts from 0. */
			row->values[i] = seconds > 0 && now > then ? (now - then) / seconds : 0;
			if (view->numbers[i].unit == TOP_BITS)
				row->values[i] *= 8;
			break;
		default:
			row->values[i] = now;
		}
	}
}

static void sort_names(struct top_sample *sample)
{
	if (sample->nr)
		qsort(sample->rows, sample->nr, sizeof(*sample->rows), compare_row_names);
}

int top_read(const struct top_view *view, const struct invocation *call, const char *host,
	     const struct top_sample *before, struct top_sample *sample)
{
	struct top_sample previous = *before;
	int r;

	*sample = (struct top_sample){.time_ns = monotonic_ns()};
	r = view->read ? view->read(call->instance, sample) : ask_them(view, call, host, sample);
	order.names = view->names;
	sort_names(&previous);
	for (size_t i = 0; i < sample->nr; i++)
		rate_row(view, &sample->rows[i],
			 previous.nr ? bsearch(&sample->rows[i], previous.rows, previous.nr,
					       sizeof(*previous.rows), compare_row_names)
				     : NULL);
	return r;
}

/* ---- Sorting --------------------------------------------------------------------------------- */

static bool row_holds(const struct top_row *row)
{
	if (!order.filter || !order.filter[0])
		return true;
	for (size_t i = 0; i < TOP_TEXTS; i++)
		if (row->texts[i] && strcasestr(row->texts[i], order.filter))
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
	if (order.column < order.texts) {
		int by_text = strcmp(left->texts[order.column] ? left->texts[order.column] : "",
				     right->texts[order.column] ? right->texts[order.column] : "");

		return by_text ? order.sign * by_text : compare_row_names(a, b);
	}
	/* The largest first. */
	difference = right->values[order.column - order.texts] -
		     left->values[order.column - order.texts];
	return difference > 0 ? order.sign : difference < 0 ? -order.sign : compare_row_names(a, b);
}

size_t top_arrange(const struct top_view *view, struct top_sample *sample, const char *filter,
		   unsigned int column, bool reverse)
{
	size_t nr = 0;

	order.filter = filter;
	order.names = view->names;
	order.texts = 0;
	while (order.texts < TOP_TEXTS && view->texts[order.texts])
		order.texts++;
	order.column = column;
	order.sign = reverse ? -1 : 1;
	if (column >= order.texts && view->numbers[column - order.texts].unit == TOP_AGO_MS)
		order.sign = -order.sign;
	if (sample->nr)
		qsort(sample->rows, sample->nr, sizeof(*sample->rows), compare_top_rows);
	while (nr < sample->nr && row_holds(&sample->rows[nr]))
		nr++;
	return nr;
}
