// SPDX-License-Identifier: GPL-2.0
/* rules: the active rules with their hits, of one vport or summed over all. A rule is one rule
 * wherever it is realised, since its id is stable. */
#include <time.h>

#include "addr.h"
#include "api/control/control.h"
#include "api/model/policy_members.h"
#include "api/pins/event_text.h"
#include "api/pins/view_json.h"
#include "api/pins/view_pins.h"
#include "groups.h"
#include "instance.h"
#include "operation.h"

#define SUM_KEY_LEN 32

/* ---- Sums ------------------------------------------------------------------------------------ */

/* Returns `key`, the rule's key in an object of sums. */
static const char *sum_key(const json_t *rule, char key[SUM_KEY_LEN])
{
	snprintf(key, SUM_KEY_LEN, "%.3s %lld", json_text_or(rule, "direction", ""),
		 json_number(rule, "id"));
	return key;
}

/* Adds the counters of `hits` to the sum, and keeps the later of their last hits. */
static void add_to_sum(json_t *sum, const json_t *hits, json_t *last_hit_ms)
{
	const json_t *last = json_object_get(sum, "last_hit_ms");

	json_add_number(sum, hits, "packets");
	json_add_number(sum, hits, "bytes");
	json_add_number(sum, hits, "flows");
	if (json_is_integer(last_hit_ms) &&
	    (!json_is_integer(last) || json_integer_value(last_hit_ms) < json_integer_value(last)))
		json_object_set(sum, "last_hit_ms", last_hit_ms);
}

/* Adds a vport's rule, or a host's sum, to the object `sums`. */
static void sum_rule(json_t *sums, const json_t *rule)
{
	const json_t *vports = json_object_get(rule, "vports");
	char key[SUM_KEY_LEN];
	json_t *sum = json_object_get(sums, sum_key(rule, key));

	if (!sum) {
		sum = json_pack("{s:O, s:O, s:O, s:O, s:O?, s:O?, s:b, s:i, s:i, s:i, s:n}",
				"direction", json_object_get(rule, "direction"), "id",
				json_object_get(rule, "id"), "name", json_object_get(rule, "name"),
				"action", json_object_get(rule, "action"), "text",
				json_object_get(rule, "text"), "left_s",
				json_object_get(rule, "left_s"), "default",
				json_is_true(json_object_get(rule, "default")), "packets", 0,
				"bytes", 0, "flows", 0, "last_hit_ms");
		json_object_set_new(sums, key, sum);
	}
	add_to_sum(sum, rule, json_object_get(rule, "last_hit_ms"));
	json_object_set_new(sum, "vports",
			    json_integer(json_number(sum, "vports") +
					 (vports ? json_integer_value(vports) : 1)));
}

/* ---- One host -------------------------------------------------------------------------------- */

struct rule_reading {
	const struct dfw_context *context;
	const struct policy *policy; /* gives the texts; NULL: there are none */
	json_t *sums;		     /* NULL: each vport is listed */
	json_t *result;
	struct inventory inventory;
	struct policy_member *members; /* NULL: no rule is left out */
	size_t nr_members;
	bool skips_idle;
};

/* Frees the inventory and the members. */
static void rule_reading_free(struct rule_reading *reading)
{
	inventory_free(&reading->inventory);
	free(reading->members);
}

/* Sets the rule's "text" and "left_s", if the policy has the rule. All that a default says is in
 * the kernel. */
static void add_rule_text(const struct policy *policy, json_t *rule)
{
	_cleanup_free_ char *text = NULL;
	struct policy_rule known;
	const int64_t now = time(NULL);
	const bool ends = policy &&
			  policy_find_rule(policy, (uint32_t)json_number(rule, "id"), &known) &&
			  known.end < INT64_MAX;

	json_object_set_new(rule, "left_s",
			    ends ? json_integer(known.end > now ? known.end - now : 0)
				 : json_null());
	if (policy && policy_rule_text(policy, (uint32_t)json_number(rule, "id"), &text) == 0)
		json_object_set_new(rule, "text", json_string(text));
	else if (json_is_true(json_object_get(rule, "default")))
		json_object_set_new(
			rule, "text",
			json_sprintf("%s %s%s", json_text(rule, "name"), json_text(rule, "action"),
				     json_is_true(json_object_get(rule, "log")) ? " log" : ""));
}

#define MAX_LOCAL_PREFIXES (DFW_VPORT_ADDRESSES + 3)

/* Lists the local addresses that the vport's packets can have, and returns their number. */
static size_t list_local_prefixes(const struct dfw_vport_config *config, int direction,
				  struct policy_prefix prefixes[MAX_LOCAL_PREFIXES])
{
	static const char *const all[] = {"0.0.0.0/0", "::/0", NULL};
	static const char *const groups[] = {"224.0.0.0/4", "255.255.255.255", "ff00::/8", NULL};
	const bool routes =
		!config->nr_addresses || !(config->profile.flags & DFW_PROFILE_GUARD_ADDRESS);
	size_t nr;
	uint32_t bits;

	for (nr = 0; nr < config->nr_addresses && nr < DFW_VPORT_ADDRESSES; nr++)
		prefixes[nr] = (struct policy_prefix){
			config->addresses[nr], config->address_bits[nr] ?: DFW_ADDR_BITS, {}};
	for (const char *const *text = routes ? all : groups;
	     *text && (routes || direction == DFW_IN); text++)
		if (prefix_parse(*text, &prefixes[nr].address, &bits) == 0)
			prefixes[nr++].bits = (uint8_t)bits;
	return nr;
}

/* The kernel gives every vport the rules that name addresses at the local end. Clears the ids of
 * those that name none of this vport's and have no hits. Only dfwd knows the management
 * addresses. */
static void clear_foreign_rules(const struct rule_reading *reading, const char *vport,
				int direction, struct view_rule *rules, size_t nr)
{
	const uint32_t management = policy_rule_id(POLICY_FIRST_TIER, "management");
	const uint32_t of_host = policy_rule_id(POLICY_FIRST_TIER, "management-host");
	struct policy_prefix prefixes[MAX_LOCAL_PREFIXES];
	struct group_query query = {.prefixes = prefixes,
				    .members = reading->members,
				    .nr_members = reading->nr_members};
	_cleanup_free_ bool *groups = NULL;
	struct view_vport view;

	/* This host's vports come first. */
	for (size_t i = 0; reading->members && !query.vport && i < reading->inventory.nr; i++)
		if (strcmp(reading->inventory.vports[i].name, vport) == 0)
			query.vport = &reading->inventory.vports[i];
	if (!query.vport || view_vport(reading->context->instance, vport, &view) < 0)
		return;
	query.nr_prefixes = list_local_prefixes(&view.config, direction, prefixes);
	groups = policy_groups_of(reading->policy, &query);
	for (size_t i = 0; groups && i < nr; i++)
		if (!rules[i].hits.packets && rules[i].info.id != management &&
		    rules[i].info.id != of_host &&
		    !policy_rule_concerns(reading->policy, rules[i].info.id, direction, &query,
					  groups))
			rules[i].info.id = 0;
}

/* Adds the vport's rules to the sums, or {"vport", "rules"} to the result. */
static int read_rules_of_vport(const char *instance, const char *vport, void *data)
{
	const struct rule_reading *reading = data;
	_cleanup_json_ json_t *part = NULL;

	/* One vport is always read: only the kernel has the defaults. */
	if (reading->skips_idle && json_object_size(reading->sums) &&
	    vport_has_no_hits(instance, vport))
		return 0;
	part = json_pack("{s:s, s:[]}", "vport", vport, "rules");
	for (int direction = 0; direction < DFW_DIRECTIONS; direction++) {
		_cleanup_free_ struct view_rule *rules = NULL;
		struct dfw_ruleset header;
		size_t nr = 0;
		int r = view_rules(instance, vport, direction, &rules, &nr, &header);

		if (r < 0)
			return r;
		clear_foreign_rules(reading, vport, direction, rules, nr);
		for (size_t i = 0; i < nr; i++) {
			_cleanup_json_ json_t *rule = NULL;

			if (!rules[i].info.id)
				continue;
			rule = rule_to_json(direction, i, &rules[i]);
			if (reading->sums) {
				sum_rule(reading->sums, rule);
				continue;
			}
			add_rule_text(reading->policy, rule);
			json_array_append(json_object_get(part, "rules"), rule);
		}
	}
	return reading->sums ? 0 : result_add(reading->context, reading->result, part);
}

/* Returns [{"vport", "rules"}]. With "sum" there is one part, since an answer's size is limited.
 * For all vports, a last part {"history"} has the hits that the kernel has forgotten. */
static int read_host_rules(const struct dfw_context *context, const json_t *arguments,
			   json_t **result)
{
	const bool brief = json_is_true(json_object_get(arguments, "brief"));
	const bool summed = json_is_true(json_object_get(arguments, "sum"));
	const char *vport = json_text(arguments, "vport"), *key;
	_cleanup_policy_ struct policy *policy =
		brief ? NULL : policy_enforced(context->instance, 0);
	_cleanup_json_ json_t *sums = summed ? json_object() : NULL, *rules = json_array();
	_cleanup_json_ json_t *history = NULL;
	_cleanup_(rule_reading_free) struct rule_reading reading = {.context = context,
								    .policy = policy,
								    .sums = sums,
								    .result = *result =
									    json_array()};
	struct dfw_context lenient = *context;
	json_t *sum;
	int r;

	reading.skips_idle = summed && json_is_true(json_object_get(arguments, "only_hits"));
	if (policy && !reading.skips_idle &&
	    inventory_of_host(context->instance, &reading.inventory) == 0)
		reading.members = policy_members(&reading.inventory.members, NULL, policy,
						 &reading.nr_members);
	/* In a cluster the sums of a vport come from each host that has it. */
	lenient.remote |= summed && in_cluster(context->instance);
	r = each_asked_vport(&lenient, vport, read_rules_of_vport, &reading);
	/* Formatting a rule is slow, so it is done once for a sum, not for each vport. */
	json_object_foreach (sums, key, sum) {
		add_rule_text(policy, sum);
		json_array_append(rules, sum);
	}
	if (summed)
		json_array_append_new(*result, json_pack("{s:O}", "rules", rules));
	if (!vport && !brief &&
	    state_json(context->instance, CONTROL_RULE_HITS_FILE, &history) == 0)
		json_array_append_new(
			*result, json_pack("{s:O}", "history", json_object_get(history, "rules")));
	return r;
}

/* ---- All hosts ------------------------------------------------------------------------------- */

/* Starts the sums with the policy's rules, so that they have its order, and lack no rule. */
static void sum_policy(json_t *sums, const struct policy *policy)
{
	struct policy_rule rule;

	for (size_t i = 0; policy && policy_nth_rule(policy, i, &rule); i++) {
		for (int direction = 0; direction < DFW_DIRECTIONS; direction++) {
			_cleanup_json_ json_t *idle =
				json_pack("{s:s, s:I, s:o, s:s, s:i}", "direction",
					  direction_name(direction), "id", (json_int_t)rule.id,
					  "name", json_sprintf("%s/%s", rule.tier, rule.name),
					  "action", action_name(rule.action), "vports", 0);

			if (!rule.asked[direction])
				continue;
			add_rule_text(policy, idle);
			sum_rule(sums, idle);
		}
	}
}

/* Returns the time since `then`, which is in milliseconds since 1970 by any host's clock. */
static json_int_t history_ago_ms(json_int_t then)
{
	const json_int_t now = event_time_us(monotonic_ns()) / 1000;

	return then >= 0 && then < now ? now - then : 0;
}

/* Adds an entry of a host's CONTROL_RULE_HITS_FILE, if its rule has a sum. */
static void sum_forgotten(json_t *sums, const json_t *rule)
{
	const json_t *gone = json_object_get(rule, "gone");
	const json_int_t since = history_ago_ms(json_number(rule, "since"));
	const json_int_t last = json_number(gone, "last_hit");
	_cleanup_json_ json_t *hit = last ? json_integer(history_ago_ms(last)) : NULL;
	char key[SUM_KEY_LEN];
	json_t *sum = json_object_get(sums, sum_key(rule, key));

	add_to_sum(sum, gone, hit);
	if (since > json_number(sum, "since_ms"))
		json_object_set_new(sum, "since_ms", json_integer(since));
}

/* Calls `add` for each element of the member `key` in the parts of the hosts' answers. */
static void sum_answers(json_t *sums, const json_t *answers, const char *key,
			void (*add)(json_t *sums, const json_t *rule))
{
	const json_t *entry, *part, *rule;
	size_t i, j, k;

	json_array_foreach (answers, i, entry)
		json_array_foreach (json_object_get(entry, "answer"), j, part)
			json_array_foreach (json_object_get(part, key), k, rule)
				add(sums, rule);
}

/* Lists each rule once, with its hits on all vports, or on `vport` wherever it has been. */
static int list_rule_sums(const struct dfw_context *context, const json_t *arguments,
			  json_t **result)
{
	const bool only_hits = json_is_true(json_object_get(arguments, "only_hits"));
	const json_int_t unused_ms = json_number(arguments, "unused_ms");
	const char *vport = json_text(arguments, "vport");
	_cleanup_policy_ struct policy *policy =
		vport ? NULL : policy_enforced(context->instance, 0);
	_cleanup_json_ json_t *answers = NULL, *sums = json_object();
	int r = dfw_run(
		context, OPERATION(host_rules),
		json_pack("{s:s?, s:b, s:b}", "vport", vport, "sum", true, "only_hits", only_hits),
		&answers);
	const char *key;
	json_t *sum;

	sum_policy(sums, policy);
	sum_answers(sums, answers, "rules", sum_rule);
	sum_answers(sums, answers, "history", sum_forgotten);
	*result = json_array();
	json_object_foreach (sums, key, sum) {
		const json_t *hit = json_object_get(sum, "last_hit_ms");

		if (only_hits)
			json_object_del(sum, "vports");
		if (json_number(sum, "since_ms") >= unused_ms &&
		    (!json_is_integer(hit) || json_integer_value(hit) >= unused_ms))
			json_array_append(*result, sum);
	}
	return r;
}

/* Lists the rules of a vport as its owner has them, or sums. */
static int list_active_rules(const struct dfw_context *context, const json_t *arguments,
			     json_t **result)
{
	const char *vport = json_text(arguments, "vport");
	_cleanup_json_ json_t *parts = NULL;
	struct dfw_context whole = *context;
	int r;

	whole.each = NULL;
	if (vport && json_object_get(arguments, "unused_ms"))
		return fail(-EINVAL, "rules: --unused applies to the whole policy: omit the vport");
	if (!vport || json_is_true(json_object_get(arguments, "hits")))
		return list_rule_sums(&whole, arguments, result);
	r = dfw_run(&whole, OPERATION(vport_rules), json_pack("{s:s}", "vport", vport), &parts);
	*result = json_incref(json_object_get(json_array_get(parts, 0), "rules"));
	return r < 0 || *result ? r : fail(-EINVAL, "there is no vport '%s' in the cluster", vport);
}

static const struct field host_rules_arguments[] = {
	{"vport", IS_STRING, "only this vport"},
	{"sum", IS_BOOLEAN, "add up the hits of the vports"},
	{"brief", IS_BOOLEAN, "leave out texts and history"},
	{"only_hits", IS_BOOLEAN, "with sum: the counts of vports are not needed"},
};

static const struct field rules_arguments[] = {
	{"vport", IS_STRING, "the rules of this vport; else each rule of the policy once"},
	{"hits", IS_BOOLEAN, "with vport: add the hits on all hosts that have the vport"},
	{"unused_ms", IS_INTEGER, "only rules that are at least this old, and had no hit since"},
	{"only_hits", IS_BOOLEAN, "leave out the field vports, which takes long to count"},
};

static const struct field rules_fields[] = {
	{"direction", IS_STRING, "\"in\": to the VM, \"out\": from it"},
	{"slot", IS_INTEGER,
	 "index in the order of rules of that direction, from 0; the default is the last"},
	{"id", IS_INTEGER, "stable id: it stays when rules around it come and go"},
	{"name", IS_STRING, "\"tier/name\", or \"default in\", \"default out\""},
	{"action", IS_STRING, "allow, drop, reject or pass"},
	{"text", IS_STRING | OR_NULL,
	 "the rule in the language; null when dfwd's copy of the policy is not there"},
	{"left_s", IS_INTEGER | OR_NULL,
	 "seconds until it ends by `for` or `until`; 0: it has ended; null: it stays"},
	{"packets", IS_INTEGER, "packets that it decided, including all packets of its flows"},
	{"bytes", IS_INTEGER, "their IP bytes"},
	{"flows", IS_INTEGER, "flows it allowed"},
	{"last_hit_ms", IS_INTEGER | OR_NULL, "time since the last of these packets; null: never"},
	{"on_change", IS_STRING, "revalidate, keep or kill"},
	{"log", IS_BOOLEAN, "true: verdicts are logged"},
	{"stateless", IS_BOOLEAN, "true: it makes no flows"},
	{"default", IS_BOOLEAN, "true: it applies when no rule matches"},
	{"max_flows", IS_INTEGER, "limit on its active flows, 0: none"},
	{"new_per_second", IS_NUMBER, "limit on its new flows, 0: none"},
	{"vports", IS_INTEGER, "with --hits: how many vports have it"},
	{"since_ms", IS_INTEGER, "upper bound of the rule's age; without VPORT only"},
};

const struct operation operation_host_rules = {
	.name = "host-rules",
	ARGUMENTS(host_rules_arguments),
	.route = ROUTE_ALL,
	.asker = ANY_HOST,
	.patience_ms = 15000, /* thousands of vports take seconds */
	.run = read_host_rules,
};

const struct operation operation_vport_rules = {
	.name = "vport-rules",
	ARGUMENTS(host_rules_arguments),
	.route = ROUTE_OWNER,
	.vport = "vport",
	.asker = ANY_HOST,
	.patience_ms = 15000,
	.run = read_host_rules,
};

const struct operation operation_rules = {
	.name = "rules",
	.help = "the active rules, read back from the kernel, with hits",
	ARGUMENTS(rules_arguments),
	.returns =
		"An array of objects. Without VPORT, or with --hits, they have the field vports, "
		"and lack slot, on_change, log, stateless and the limits:",
	RESULT_ARRAY(rules_fields),
	.run = list_active_rules,
};
