// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "cluster_questions.h"
#include "api/control/control.h"
#include "dfwd.h"
#include "api/pins/drop_log.h"
#include "api/pins/event_text.h"
#include "flows.h"
#include "json.h"
#include "loader/realise/drift.h"
#include "loader/state/vports.h"
#include "api/model/state_file.h"
#include "log.h"
#include "api/model/rule_sums.h"
#include "trace.h"
#include "api/pins/view_json.h"
#include "api/pins/view_pins.h"
#include "api/pins/view_survey.h"

#define MAX_DROPS 5000 /* in one answer */
#define MAX_FLOWS 5000 /* in one answer; a narrower filter finds the others */

/* ---- Rules of a vport ------------------------------------------------------------------------ */

struct vport_rules {
	struct view_rule *list[DFW_DIRECTIONS];
	size_t nr[DFW_DIRECTIONS];
};

static void vport_rules_free(struct vport_rules *rules)
{
	for (int direction = 0; direction < DFW_DIRECTIONS; direction++)
		free(rules->list[direction]);
}

static int vport_rules_read(const struct dfwd *d, const char *vport, struct vport_rules *rules)
{
	*rules = (struct vport_rules){};
	for (int direction = 0; direction < DFW_DIRECTIONS; direction++) {
		struct dfw_ruleset header;
		int r = view_rules(d->instance.name, vport, direction, &rules->list[direction],
				   &rules->nr[direction], &header);

		if (r < 0)
			return r;
	}
	return 0;
}

/* "tier/name", or "#" and the id in hex when the rule is gone. */
static void name_rule(const struct vport_rules *rules, uint32_t id, char *name, size_t capacity)
{
	for (int direction = 0; direction < DFW_DIRECTIONS; direction++) {
		for (size_t i = 0; i < rules->nr[direction]; i++) {
			const struct dfw_rule_info *info = &rules->list[direction][i].info;

			if (info->id != id)
				continue;
			snprintf(name, capacity, "%.*s", (int)sizeof(info->name), info->name);
			return;
		}
	}
	snprintf(name, capacity, "#%08x", id);
}

/* ---- flow-find, flow-kill -------------------------------------------------------------------- */

struct flow_search {
	const struct dfwd *d;
	struct vport_rules rules;
	bool rules_read; /* rules are read only when the vport has a matching flow */
	const char *vport;
	json_t *flows;
	size_t max;
	bool more;
};

static int add_asked_flow(const struct view_flow *flow, void *data)
{
	struct flow_search *search = data;
	char rule[DFW_RULE_NAME_LEN + 1];
	json_t *json;

	if (json_array_size(search->flows) == search->max) {
		search->more = true;
		return 1;
	}
	if (!search->rules_read) {
		int r = vport_rules_read(search->d, search->vport, &search->rules);

		search->rules_read = true;
		if (r < 0)
			return r;
	}
	name_rule(&search->rules, flow->flow.rule, rule, sizeof(rule));
	json = flow_to_json(flow, search->vport, rule);
	return json_array_append_new(search->flows, json) < 0 ? -ENOMEM : 0;
}

static int search_vport(const struct vport *vport, const struct flow_filter *filter,
			struct flow_search *search)
{
	int r;

	search->vport = vport->spec->name;
	search->rules = (struct vport_rules){};
	search->rules_read = false;
	r = view_flows(search->d->instance.name, search->vport, filter, add_asked_flow, search);
	vport_rules_free(&search->rules);
	return r < 0 ? fail_errno(r, "vport %s: cannot read its flows", search->vport) : 0;
}

int cluster_flow_find(struct dfwd *d, const struct link_packet *packet, struct cluster_reply *reply)
{
	_cleanup_json_ json_t *flows = json_array();
	json_int_t max = json_number(packet->json, "most");
	struct flow_search search = {
		.d = d,
		.flows = flows,
		.max = max > 0 && max < MAX_FLOWS ? (size_t)max : MAX_FLOWS,
	};
	const char *vport = json_text(packet->json, "vport");
	struct flow_filter filter;
	int r = flows_read_filter(packet->json, &filter);

	for (size_t i = 0; i < d->vports.nr && r == 0 && !search.more; i++)
		if (!vport || strcmp(vport, d->vports.list[i]->spec->name) == 0)
			r = search_vport(d->vports.list[i], &filter, &search);
	if (r == 0)
		reply->text = json_pack("{s:O, s:b}", "flows", flows, "more", search.more);
	return r;
}

int cluster_flow_kill(struct dfwd *d, const struct link_packet *packet, struct cluster_reply *reply)
{
	return flows_kill_matching(&d->vports, packet->json, &reply->text);
}

/* ---- drops ----------------------------------------------------------------------------------- */

static int add_asked_drop(const struct drop_record *record, void *list)
{
	return json_array_append_new(list, drop_json(record)) < 0 ? -ENOMEM : 0;
}

int cluster_drops(struct dfwd *d, const struct link_packet *packet, struct cluster_reply *reply)
{
	json_int_t last = json_number(packet->json, "last"),
		   ago = json_number(packet->json, "ago_ms");
	struct drop_filter filter = {
		.vport = json_text(packet->json, "vport"),
		.rule = json_text(packet->json, "rule"),
		.reason = json_text(packet->json, "reason"),
		.since_us = ago > 0 ? event_time_us(monotonic_ns()) - ago * 1000 : 0,
		.last = last > 0 && last < MAX_DROPS ? (size_t)last : MAX_DROPS,
		.hides = json_is_true(json_object_get(packet->json, "hides")),
	};
	_cleanup_json_ json_t *drops = json_array();
	struct unlisted_drops unlisted = {};
	char path[PATH_MAX];
	int r = flows_read_filter(packet->json, &filter.flow);

	snprintf(path, sizeof(path), "%s/" DROP_LOG_FILE, d->instance.run_dir);
	if (r == 0)
		r = drop_log_read(path, &filter, add_asked_drop, drops, &unlisted);
	if (r == 0)
		reply->text = json_pack("{s:O, s:I, s:I}", "drops", drops, "left_out",
					(json_int_t)unlisted.left_out, "hidden",
					(json_int_t)unlisted.hidden);
	return r;
}

/* ---- counters -------------------------------------------------------------------------------- */

static json_t *drop_counts(const struct survey_vport *vport)
{
	json_t *drops = json_array();

	for (int direction = 0; direction < DFW_DIRECTIONS; direction++) {
		const struct dfw_reason_counter *each = (const void *)&vport->counters[direction];

		for (size_t i = DFW_REASON_PASSED + 1; i < DFW_REASON_COUNT; i++)
			if (each[i].packets)
				json_array_append_new(drops,
						      json_pack("{s:s, s:s, s:I}", "direction",
								direction_name(direction), "reason",
								reason_name(i), "packets",
								(json_int_t)each[i].packets));
	}
	return drops;
}

static json_t *counts(const struct survey_vport *vport)
{
	const struct dfw_reason_counter *in = &vport->counters[DFW_IN].passed;
	const struct dfw_reason_counter *out = &vport->counters[DFW_OUT].passed;

	return json_pack("{s:s, s:I, s:I, s:I, s:o}", "vport", vport->name, "flows",
			 (json_int_t)vport->state.flows, "packets",
			 (json_int_t)(in->packets + out->packets), "bytes",
			 (json_int_t)(in->bytes + out->bytes), "drops", drop_counts(vport));
}

int cluster_counters(struct dfwd *d, const struct link_packet *packet, struct cluster_reply *reply)
{
	_cleanup_free_ struct survey_vport *vports = NULL;
	size_t nr = 0;
	int r = view_survey(d->instance.name, &vports, &nr);

	(void)packet;
	reply->text = json_array();
	for (size_t i = 0; i < nr && r == 0; i++)
		r = json_array_append_new(reply->text, counts(&vports[i])) < 0 ? -ENOMEM : 0;
	return r < 0 ? fail_errno(r, "cannot read the counters") : 0;
}

/* ---- rules ----------------------------------------------------------------------------------- */

static json_t *rules_json(const struct dfwd *d, const struct vport_rules *rules)
{
	json_t *list = json_array();

	for (int direction = 0; direction < DFW_DIRECTIONS; direction++) {
		for (size_t i = 0; i < rules->nr[direction]; i++) {
			const struct view_rule *rule = &rules->list[direction][i];
			_cleanup_free_ char *text = NULL;

			if (d->realised.policy)
				policy_rule_text(d->realised.policy, rule->info.id, &text);
			json_array_append_new(
				list, rule_to_json(direction, i, rule, text, monotonic_ns()));
		}
	}
	return list;
}

static int add_asked_rules(const struct dfwd *d, const struct vport *vport, json_t *list)
{
	struct vport_rules rules;
	int r = vport_rules_read(d, vport->spec->name, &rules);

	if (r == 0)
		json_array_append_new(list, json_pack("{s:s, s:o}", "vport", vport->spec->name,
						      "rules", rules_json(d, &rules)));
	vport_rules_free(&rules);
	return r < 0 ? fail_errno(r, "vport %s: cannot read its rules", vport->spec->name) : 0;
}

/* Formatting a rule is slow, so it is done once per sum, not once per vport. */
static void add_texts(const struct dfwd *d, json_t *sums)
{
	const char *key;
	json_t *sum;

	json_object_foreach (sums, key, sum) {
		_cleanup_free_ char *text = NULL;

		if (d->realised.policy)
			policy_rule_text(d->realised.policy, (uint32_t)json_number(sum, "id"),
					 &text);
		if (text)
			json_object_set_new(sum, "text", json_string(text));
	}
}

static int sum_vport(const struct dfwd *d, const struct vport *vport, json_t *sums)
{
	struct vport_rules rules;
	int r = vport_rules_read(d, vport->spec->name, &rules);

	for (int direction = 0; direction < DFW_DIRECTIONS && r == 0; direction++) {
		for (size_t i = 0; i < rules.nr[direction]; i++) {
			_cleanup_json_ json_t *rule = rule_to_json(
				direction, i, &rules.list[direction][i], NULL, monotonic_ns());

			if (rule)
				rule_sums_add(sums, rule);
		}
	}
	vport_rules_free(&rules);
	return r < 0 ? fail_errno(r, "vport %s: cannot read its rules", vport->spec->name) : 0;
}

/* Adds the sums in the form of one vport that has all rules. */
static int add_sums(const struct dfwd *d, const char *vport, json_t *list)
{
	_cleanup_json_ json_t *sums = json_object();
	json_t *rules = json_array(), *sum;
	const char *key;
	int r = 0;

	for (size_t i = 0; i < d->vports.nr && r == 0; i++)
		if (!vport || strcmp(vport, d->vports.list[i]->spec->name) == 0)
			r = sum_vport(d, d->vports.list[i], sums);
	add_texts(d, sums);
	json_object_foreach (sums, key, sum)
		json_array_append(rules, sum);
	json_array_append_new(list, json_pack("{s:o}", "rules", rules));
	return r;
}

/* Hits that the kernel has forgotten. */
static void add_asked_history(const struct dfwd *d, json_t *list)
{
	_cleanup_json_ json_t *history = NULL;
	char path[PATH_MAX];

	snprintf(path, sizeof(path), "%s/" CONTROL_RULE_HITS_FILE, d->instance.state_dir);
	if (state_file_read(path, &history) == 0)
		json_array_append_new(
			list, json_pack("{s:O}", "history", json_object_get(history, "rules")));
}

int cluster_rules(struct dfwd *d, const struct link_packet *packet, struct cluster_reply *reply)
{
	const char *vport = json_text(packet->json, "vport");
	int r = 0;

	reply->text = json_array();
	if (json_is_true(json_object_get(packet->json, "sum")))
		r = add_sums(d, vport, reply->text);
	else
		for (size_t i = 0; i < d->vports.nr && r == 0; i++)
			if (!vport || strcmp(vport, d->vports.list[i]->spec->name) == 0)
				r = add_asked_rules(d, d->vports.list[i], reply->text);
	if (r == 0 && !vport)
		add_asked_history(d, reply->text);
	return r;
}

/* ---- trace ----------------------------------------------------------------------------------- */

int cluster_trace(struct dfwd *d, const struct link_packet *packet, struct cluster_reply *reply)
{
	const char *vport = json_text(packet->json, "vport");

	if (vport && vports_find(&d->vports, vport))
		return trace_run(&d->realised, packet->json, &reply->text);
	reply->text = json_object();
	return 0;
}

/* ---- drift ----------------------------------------------------------------------------------- */

int cluster_drift(struct dfwd *d, const struct link_packet *packet, struct cluster_reply *reply)
{
	(void)packet;
	return drift_check(&d->realised, &reply->text);
}
