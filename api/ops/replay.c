// SPDX-License-Identifier: GPL-2.0
/* Judges the remembered traffic by the tables of two policies, with the vports of today. */
#include <netinet/in.h>

#include <dfw/name.h>

#include "addr.h"
#include "api/model/zones.h"
#include "api/pins/view.h"
#include "flow_log.h"
#include "naming.h"
#include "policy/analyse/lookup.h"
#include "policy/language/model.h"

#define MAX_PAST 1000 /* rows of the result */

/* A remembered first packet at a vport. */
struct replayed {
	size_t vport; /* in the inventory */
	enum dfw_direction direction;
	struct policy_packet packet;
	const char *name;
	struct dfw_addr names[DFW_NAME_MATCHES];
	size_t nr_names;
	const struct policy *policy;
	int64_t time;
};

/* Notes a name of the policy that covers the flow's. */
static void match_replayed_name(const char *fqdn, const struct dfw_addr *address, void *data)
{
	struct replayed *one = data;

	for (size_t i = 0; i < one->nr_names; i++)
		if (memcmp(&one->names[i], address, sizeof(*address)) == 0)
			return;
	if (one->nr_names < ARRAY_SIZE(one->names) && policy_name_covers(fqdn, one->name))
		one->names[one->nr_names++] = *address;
}

/* A schedule counts as it would have then. A rule that has ended is gone. */
static bool held_then(uint32_t id, void *data)
{
	const struct replayed *one = data;
	const struct rule *rule = policy_rule_by_id(one->policy, id);
	struct tm local;

	if (!rule || !rule->times)
		return true;
	if (rule_end(rule) <= time(NULL) || !rule->times->schedule.nr)
		return rule_end(rule) > time(NULL);
	host_zones.local(rule->times->schedule_zone, one->time, &local);
	return schedule_includes(rule->times, &local);
}

/* Returns the rule that decides the packet. */
static const struct dfw_rule_info *replay_by(const struct replayed_policy *by, struct replayed *one)
{
	const struct compiled_ruleset *ruleset =
		&by->compiled->rulesets[by->compiled->vports[one->vport].ruleset[one->direction]];

	one->policy = by->policy;
	one->nr_names = 0;
	if (one->name[0]) {
		policy_each_name(by->policy, match_replayed_name, one);
		for (size_t i = 0; i < by->policy->nr_rules; i++) {
			const struct operand_list *to = &by->policy->rules[i]->to;

			for (size_t k = 0; by->policy->rules[i]->names && k < to->nr; k++)
				if (to->items[k].kind == OPERAND_PREFIX && to->items[k].fqdn)
					match_replayed_name(to->items[k].fqdn,
							    &to->items[k].address, one);
		}
	}
	return &ruleset->rules[lookup_with_names(by->compiled, ruleset, &one->packet, one->names,
						 one->nr_names, held_then, one)];
}

/* Replaces an address that the vport no longer has by its first one of that family. */
static void follow_renumbering(const struct policy_vport *vport, struct dfw_addr *address)
{
	const struct dfw_addr *first = NULL;

	for (size_t i = 0; i < vport->nr_prefixes; i++)
		if (prefix_has(&vport->prefixes[i].address, vport->prefixes[i].bits, address))
			return;
	for (size_t i = vport->nr_addresses; i-- > 0;) {
		const struct dfw_addr *own = &vport->addresses[i];

		if (memcmp(own, address, sizeof(*own)) == 0)
			return;
		if (addr_is_v4(own) == addr_is_v4(address) &&
		    addr_is_link_local6(own) == addr_is_link_local6(address))
			first = own;
	}
	*address = first ? *first : *address;
}

/* Reads a host's row. Returns false if a vport of it no longer exists. */
static bool read_replayed(const struct inventory *inventory, const json_t *places,
			  struct naming *naming, const json_t *row, struct replayed *one)
{
	const bool out = strcmp(json_text(row, "side"), "out") == 0;
	const json_t *sample = json_object_get(row, "sample");
	const json_t *own = json_object_get(row, out ? "from" : "to");
	const json_t *other = json_object_get(row, out ? "to" : "from");
	const json_t *place = json_object_get(places, json_text(own, "name"));
	const json_t *peer = json_object_get(places, json_text(other, "name"));
	const bool inside = json_object_get(other, "inside");
	struct policy_packet *packet = &one->packet;

	*one = (struct replayed){
		.vport = (size_t)json_integer_value(place),
		.direction = out ? DFW_OUT : DFW_IN,
		.name = json_text_or(sample, "name", ""),
		.packet = {.local_is_own = json_is_true(json_object_get(sample, "own")),
			   .protocol = (uint8_t)protocol_parse(json_text(row, "proto")),
			   .source_port = (uint16_t)json_number(sample, "sport"),
			   .destination_port = (uint16_t)json_number(sample, "port"),
			   .icmp_type = (uint8_t)json_number(sample, "port"),
			   .fields = (uint16_t)json_number(sample, "fields"),
			   .vlan = json_number(sample, "vlan") & 0xfff}};
	if (!place || (inside && !peer) || json_object_get(own, "gone") ||
	    json_object_get(other, "gone") ||
	    addr_parse(json_text_or(sample, "local", ""), &packet->local) < 0 ||
	    addr_parse(json_text_or(sample, "remote", ""), &packet->remote) < 0)
		return false;
	if (packet->local_is_own)
		follow_renumbering(&inventory->vports[one->vport], &packet->local);
	if (inside)
		follow_renumbering(&inventory->vports[json_integer_value(peer)], &packet->remote);
	packet->space = vport_space(&inventory->vports[one->vport], 0);
	if (vport_nr_spaces(&inventory->vports[one->vport]) > 1) {
		naming_network(naming, json_text(own, "name"), packet->vlan);
		packet->space = naming->space;
	}
	return true;
}

/* Sets the row's "after" if the second policy would have blocked its first or its last packet. */
static bool would_have_blocked(const struct replayed_policy policies[2], struct replayed *one,
			       json_t *row)
{
	for (int last = 1; last >= 0; last--) {
		const struct dfw_rule_info *rule;

		one->time = (uint32_t)json_number(row, last ? "last" : "first");
		rule = replay_by(&policies[1], one);
		if (rule->action == DFW_ACTION_ALLOW ||
		    replay_by(&policies[0], one)->action != DFW_ACTION_ALLOW)
			continue;
		json_object_set_new(row, "after",
				    json_pack("{s:s, s:s}", "rule", rule->name, "action",
					      action_name(rule->action)));
		return true;
	}
	return false;
}

/* Whether the diff has packets that are allowed now, and denied then. */
static bool diff_denies_more(const json_t *diff)
{
	bool denies = !json_is_true(json_object_get(diff, "complete"));
	const json_t *change;
	size_t i;

	json_array_foreach (json_object_get(diff, "changes"), i, change)
		denies |= strcmp(json_text(json_object_get(change, "before"), "action"), "allow") ==
			  0;
	return denies;
}

/* Whether the diff may deny packets that the rule allows. Without a diff, it may. */
static bool may_deny_rule(const json_t *diff, const char *name)
{
	bool denies = !json_is_true(json_object_get(diff, "complete"));
	const json_t *change;
	size_t i;

	json_array_foreach (json_object_get(diff, "changes"), i, change)
		denies |= strncmp(json_text(json_object_get(change, "before"), "rule"), name,
				  DFW_RULE_NAME_LEN - 1) == 0;
	return denies;
}

/* Returns the packets of all hosts by the rule's id, as a text. NULL: a host does not tell them. */
static json_t *packets_by_rule(const struct dfw_context *context)
{
	_cleanup_json_ json_t *reply = json_object(), *rules = NULL, *packets = json_object();
	struct dfw_context own = *context;
	const json_t *rule;
	char id[24];
	size_t i;

	own.reply = reply;
	if (dfw_run(&own, OPERATION(rules), NULL, &rules) < 0 ||
	    json_object_get(reply, "missing")) {
		failure_forget();
		return NULL;
	}
	json_array_foreach (rules, i, rule) {
		snprintf(id, sizeof(id), "%lld", json_number(rule, "id"));
		if (json_number(rule, "packets") &&
		    json_object_set_new(
			    packets, id,
			    json_integer(json_number(packets, id) +
					 (json_number(rule, "packets") & (INT64_MAX >> 2)))) < 0)
			return NULL;
	}
	return TAKE_PTR(packets);
}

void note_stateless_rules(const struct dfw_context *context, const struct policy *policy,
			  const json_t *diff, json_t *notes)
{
	_cleanup_json_ json_t *packets = NULL;
	bool asked = false;

	for (size_t i = 0; policy && i < policy->nr_rules; i++) {
		const struct rule *rule = policy->rules[i];
		char name[2 * (MODEL_MAX_NAME + 1)], id[24], hits[48] = "";

		if (!rule->stateless || rule->action != DFW_ACTION_ALLOW)
			continue;
		snprintf(name, sizeof(name), "%s/%s", rule->tier->name, rule->name);
		snprintf(id, sizeof(id), "%u", rule->id);
		if (!may_deny_rule(diff, name))
			continue;
		packets = asked ? packets : packets_by_rule(context);
		asked = true;
		if (packets)
			snprintf(hits, sizeof(hits), " (%lld packets)", json_number(packets, id));
		if (!packets || json_number(packets, id))
			json_array_append_new(notes, json_sprintf("the rule %s is stateless, so "
								  "its traffic is not remembered%s",
								  name, hits));
	}
}

/* A host without its history is no reason to fail a dry run, so it is only named. */
static json_t *gather_replayed(const struct dfw_context *context)
{
	_cleanup_json_ json_t *reply = json_object();
	struct dfw_context own = *context;
	json_t *found = NULL;
	int r;

	own.reply = reply;
	r = gather_flow_log(&own, json_pack("{s:b}", "samples", true), WEEK_S, &found);
	if (r < 0)
		found = json_pack("{s:[o], s:[]}", "notes", json_string_nocheck(failure_text(r)),
				  "hosts");
	failure_forget();
	return found;
}

int replay_flow_log(const struct dfw_context *context, const struct inventory *inventory,
		    const struct replayed_policy policies[2], json_t *result)
{
	_cleanup_json_ json_t *found = diff_denies_more(result)
					       ? gather_replayed(context)
					       : json_pack("{s:[], s:[]}", "notes", "hosts");
	_cleanup_json_ json_t *places = json_object(), *blocked = json_array();
	_cleanup_naming_ struct naming naming = {.instance = context->instance};
	json_t *notes = json_object_get(found, "notes"), *row, *past;
	json_int_t more = 0, gone = 0;
	struct replayed one;
	size_t i;

	for (i = 0; i < inventory->nr; i++)
		json_object_set_new(places, inventory->vports[i].name, json_integer((json_int_t)i));
	json_array_foreach (json_object_get(found, "rows"), i, row)
		if (!read_replayed(inventory, places, &naming, row, &one))
			gone++;
		else if (would_have_blocked(policies, &one, row))
			more += json_array_append(blocked, row) < 0;
	past = join_flow_log(context->instance, blocked, NULL, MAX_PAST, &more);
	note_stateless_rules(context, policies[0].policy, result, notes);
	if (json_number(found, "more"))
		json_array_append_new(notes, json_sprintf("%lld rows were too many to be judged",
							  json_number(found, "more")));
	if (more)
		json_array_append_new(notes, json_sprintf("%lld more rows are left out", more));
	return json_object_update_new(result,
				      json_pack("{s:o, s:I, s:b, s:O, s:O?, s:O}", "past", past,
						"past_gone", gone, "past_complete",
						!json_array_size(notes), "past_notes", notes,
						"past_since", json_object_get(found, "since"),
						"past_hosts", json_object_get(found, "hosts"))) < 0
		       ? -ENOMEM
		       : 0;
}
