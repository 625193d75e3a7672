// SPDX-License-Identifier: GPL-2.0
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "ask.h"
#include "api/control/control.h"
#include "ctl/cli/instance.h"
#include "json.h"
#include "ctl/cli/output.h"
#include "api/model/rule_sums.h"
#include "rules_cluster.h"
#include "ctl/cli/value.h"
#include "api/pins/view.h"
#include "api/pins/view_json.h"
#include "api/pins/view_pins.h"

/* With `sum`, each host adds up the hits of its vports, because an answer's size is limited. */
static json_t *rules_question(const char *vport, bool sum)
{
	return json_pack("{s:s*, s:b}", "vport", vport, "sum", sum);
}

/* ---- One vport ------------------------------------------------------------------------------- */

enum exit_status rules_elsewhere(const struct invocation *call, const char *vport, json_t **rules)
{
	_cleanup_json_ json_t *answers = NULL;
	enum exit_status status =
		ask_hosts(call, NULL, "rules", rules_question(vport, false), &answers);
	const json_t *answer;
	size_t i;

	*rules = NULL;
	json_array_foreach (answers, i, answer) {
		json_t *found = json_array_get(json_object_get(answer, "answer"), 0);

		if (found && !*rules)
			*rules = json_incref(json_object_get(found, "rules"));
	}
	if (*rules)
		return EXIT_DONE;
	if (status == EXIT_DONE) {
		complain("there is no vport '%s' in the cluster", vport);
		status = EXIT_INPUT;
	}
	return status;
}

/* ---- Sums ------------------------------------------------------------------------------------ */

static void add_answers(json_t *sums, const json_t *answers)
{
	json_t *answer, *vport, *rule;
	size_t i, j, k;

	json_array_foreach (answers, i, answer)
		json_array_foreach (json_object_get(answer, "answer"), j, vport)
			json_array_foreach (json_object_get(vport, "rules"), k, rule)
				rule_sums_add(sums, rule);
}

static int add_direction(const struct invocation *call, const char *vport, int direction,
			 const struct policy *policy, json_t *sums)
{
	_cleanup_free_ struct view_rule *rules = NULL;
	struct dfw_ruleset header;
	size_t nr = 0;
	int r = view_rules(call->instance, vport, direction, &rules, &nr, &header);

	for (size_t i = 0; i < nr && r == 0; i++) {
		_cleanup_free_ char *text = NULL;
		_cleanup_json_ json_t *rule = NULL;

		if (policy)
			policy_rule_text(policy, rules[i].info.id, &text);
		rule = rule_to_json(direction, i, &rules[i], text, monotonic_ns());
		if (rule)
			rule_sums_add(sums, rule);
	}
	return r;
}

/* The vports of this host, read from the kernel. */
static enum exit_status add_ours(const struct invocation *call, const char *vport,
				 const struct policy *policy, json_t *sums)
{
	char **names = NULL;
	size_t nr = 0;
	enum exit_status status = select_vports(call, vport, &names, &nr);

	for (size_t i = 0; i < nr && status == EXIT_DONE; i++) {
		for (int direction = 0; direction < DFW_DIRECTIONS; direction++) {
			int r = add_direction(call, names[i], direction, policy, sums);

			if (r < 0 && !vport_vanished(vport, r))
				status = view_failed(call, names[i], r);
		}
	}
	names_free(names, nr);
	return status;
}

/* ---- In the order of the policy -------------------------------------------------------------- */

/* A rule that no vport has. */
static json_t *idle_sum(const struct policy *policy, const struct policy_rule *rule, int direction)
{
	_cleanup_free_ char *text = NULL;

	policy_rule_text(policy, rule->id, &text);
	return json_pack("{s:s, s:I, s:o, s:s, s:s?, s:b, s:i, s:i, s:i, s:n, s:i}", "direction",
			 direction_name(direction), "id", (json_int_t)rule->id, "name",
			 json_sprintf("%s/%s", rule->tier, rule->name), "action",
			 action_name(rule->action), "text", text, "default", false, "packets", 0,
			 "bytes", 0, "flows", 0, "last_hit_ms", "vports", 0);
}

/* Takes the entries out of `sums` in the policy's order. The defaults and the rules of other
 * generations come last. */
static json_t *in_policy_order(json_t *sums, const struct policy *policy)
{
	json_t *list = json_array(), *sum;
	struct policy_rule rule;
	char key[RULE_SUM_KEY_LEN];
	const char *left;

	for (size_t i = 0; policy && policy_nth_rule(policy, i, &rule); i++) {
		for (int direction = 0; direction < DFW_DIRECTIONS; direction++) {
			rule_sum_key(direction_name(direction), rule.id, key);
			sum = json_object_get(sums, key);
			if (sum)
				json_array_append(list, sum);
			else if (rule.asked[direction])
				json_array_append_new(list, idle_sum(policy, &rule, direction));
			json_object_del(sums, key);
		}
	}
	json_object_foreach (sums, left, sum)
		json_array_append(list, sum);
	return list;
}

/* ---- Hits that are no longer in a kernel ----------------------------------------------------- */

static int64_t history_ago_ms(int64_t then)
{
	struct timespec now;
	int64_t ago;

	clock_gettime(CLOCK_REALTIME, &now);
	ago = (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000 - then;
	return ago > 0 ? ago : 0; /* another host's clock */
}

static void add_forgotten(json_t *sum, const json_t *rule)
{
	const json_t *gone = json_object_get(rule, "gone");
	int64_t since = history_ago_ms(json_number(rule, "since")),
		last = json_number(gone, "last_hit");
	_cleanup_json_ json_t *hit =
		last ? json_pack("{s:I}", "last_hit_ms", (json_int_t)history_ago_ms(last)) : NULL;

	json_add_number(sum, gone, "packets");
	json_add_number(sum, gone, "bytes");
	json_add_number(sum, gone, "flows");
	if (hit)
		rule_sum_add_last_hit(sum, hit);
	if (since > json_number(sum, "since_ms"))
		json_object_set_new(sum, "since_ms", json_integer((json_int_t)since));
}

/* `history` is a list of a host, see CONTROL_RULE_HITS_FILE. */
static void add_rule_history(json_t *list, const json_t *history)
{
	_cleanup_json_ json_t *by_key = json_object();
	json_t *sum;
	const json_t *rule;
	char key[RULE_SUM_KEY_LEN];
	size_t i;

	json_array_foreach (list, i, sum) {
		rule_sum_key(json_text(sum, "direction"), json_number(sum, "id"), key);
		json_object_set(by_key, key, sum);
	}
	json_array_foreach (history, i, rule) {
		const char *direction = json_text(rule, "direction");

		if (!direction)
			continue;
		rule_sum_key(direction, json_number(rule, "id"), key);
		sum = json_object_get(by_key, key);
		if (sum)
			add_forgotten(sum, rule);
	}
}

static void add_histories(const struct invocation *call, const json_t *answers, json_t *list)
{
	_cleanup_json_ json_t *ours = NULL;
	const json_t *answer, *part;
	size_t i, k;

	json_array_foreach (answers, i, answer)
		json_array_foreach (json_object_get(answer, "answer"), k, part)
			add_rule_history(list, json_object_get(part, "history"));
	if (!answers && state_json(call->instance, CONTROL_RULE_HITS_FILE, &ours) == 0)
		add_rule_history(list, json_object_get(ours, "rules"));
}

/* Keeps the rules that are at least `ms` old and had no hit in that time. Takes the reference. */
static json_t *unused(json_t *list, int64_t ms)
{
	json_t *kept = json_array(), *sum;
	size_t i;

	json_array_foreach (list, i, sum) {
		const json_t *hit = json_object_get(sum, "last_hit_ms");

		if (json_number(sum, "since_ms") >= ms &&
		    (!json_is_integer(hit) || json_integer_value(hit) >= ms))
			json_array_append(kept, sum);
	}
	json_decref(list);
	return kept;
}

static enum exit_status print_sums(const struct invocation *call, const json_t *sums)
{
	static const struct column columns[] = {
		COLUMN("DIR"),	     COLUMN("RULE"),	COLUMN("ACTION"),
		NUMBERS("PACKETS"),  NUMBERS("BYTES"),	NUMBERS("FLOWS"),
		NUMBERS("LAST HIT"), NUMBERS("VPORTS"), COLUMN("TEXT"),
	};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);
	char quantity[QUANTITY_TEXT_LEN], ago[DURATION_TEXT_LEN];
	const json_t *sum;
	size_t i;

	if (!table)
		return no_memory();
	json_array_foreach (sums, i, sum) {
		const json_t *hit = json_object_get(sum, "last_hit_ms");
		const char *text = json_text(sum, "text");

		table_cell(table, COLOR_NONE, "%s", json_text(sum, "direction"));
		table_cell(table, COLOR_BOLD, "%s", json_text(sum, "name"));
		table_cell(table, action_color(json_text(sum, "action")), "%s",
			   json_text(sum, "action"));
		table_cell(table, COLOR_NONE, "%s",
			   quantity_text((uint64_t)json_number(sum, "packets"), quantity));
		table_cell(table, COLOR_NONE, "%s",
			   quantity_text((uint64_t)json_number(sum, "bytes"), quantity));
		table_cell(table, COLOR_NONE, "%s",
			   quantity_text((uint64_t)json_number(sum, "flows"), quantity));
		table_cell(table, COLOR_NONE, "%s",
			   duration_text(json_is_integer(hit) ? json_integer_value(hit) : -1, ago));
		table_cell(table, COLOR_NONE, "%" JSON_INTEGER_FORMAT, json_number(sum, "vports"));
		table_cell(table, COLOR_NONE, "%s", text ? text : "-");
	}
	return finish_table(table);
}

enum exit_status rules_summed(const struct invocation *call, const char *vport,
			      const struct policy *policy)
{
	_cleanup_json_ json_t *answers = NULL, *sums = json_object(), *list = NULL;
	const char *quiet = given_value(call, "--unused");
	enum exit_status status, printed;

	if (!sums)
		return no_memory();
	if (in_cluster(call->instance)) {
		status = ask_hosts(call, NULL, "rules", rules_question(vport, true), &answers);
		if (!answers)
			return status;
		add_answers(sums, answers);
	} else {
		status = add_ours(call, vport, policy, sums);
		if (status != EXIT_DONE)
			return status;
	}
	list = in_policy_order(sums, vport ? NULL : policy);
	if (!vport)
		add_histories(call, answers, list);
	if (quiet)
		list = unused(list, duration_value_ms(quiet));
	printed = call->json ? print_json(json_incref(list)) : print_sums(call, list);
	return printed != EXIT_DONE ? printed : status;
}
