// SPDX-License-Identifier: GPL-2.0
/* The operation `rules`: the active rules with their hits, for one vport or summed over all. Hits
 * can be summed because a rule has the same id on every vport. */
#include <time.h>

#include "libdfw/store/members.h"
#include "common/base/addr.h"
#include "libdfw/model/policy/policy_members.h"
#include "libdfw/pins/event_text.h"
#include "libdfw/pins/flow_records.h"
#include "libdfw/pins/view_pins.h"
#include "libdfw/store/vports.h"
#include "common/base/hash_table.h"
#include "ops/rpc/instance.h"
#include "ops/policy/rules.h"
#include "ops/rpc/stream.h"
#include "ops/policy/revisions.h"
#include "policy/compile/membership.h"
#include "policy/followed.h"
#include "policy/identity_tags.h"
#include "policy/language/model.h"

static json_t *encode_rate(const void *value)
{
	const double rate = *(const double *)value;

	if (rate >= 0 && rate <= UINT32_MAX && rate == (uint32_t)rate)
		return json_integer((uint32_t)rate);
	return json_real(rate);
}

static const char *decode_rate(const json_t *json, struct arena *arena, void *value)
{
	return type_real.decode(json, arena, value);
}

const struct value_type type_flow_rate_limit = {
	.kind = TYPE_SCALAR,
	.size = sizeof(double),
	.json_types = IS_NUMBER,
	.encode = encode_rate,
	.decode = decode_rate,
};
OPTIONAL_DEFINE(flow_rate_limit);
ENUM_DEFINE(dfw_on_change, [DFW_ON_CHANGE_REVALIDATE] = "revalidate", [DFW_ON_CHANGE_KEEP] = "keep",
	    [DFW_ON_CHANGE_KILL] = "kill");
OPTIONAL_DEFINE(dfw_on_change);

static json_t *encode_sparsely(const void *value)
{
	const struct active_rule_list *rules = value;
	json_t *array = must_have(json_array());

	list_for_each (rule, rules)
		json_array_append_new(array, value_encode_request(&type_active_rule, rule));
	return array;
}

static const char *decode_sparse(const json_t *json, struct arena *arena, void *value)
{
	if (record_decode(active_rule_list, json, arena, value) < 0)
		return "must be a list of rules";
	return NULL;
}

static void detach_sparse(struct arena *arena, void *value)
{
	value_copy(&type_active_rule_list, arena, value, value);
}

const struct value_type type_sparse_rules = {
	.kind = TYPE_SCALAR,
	.size = sizeof(struct active_rule_list),
	.json_types = IS_ARRAY,
	.encode = encode_sparsely,
	.decode = decode_sparse,
	.detach = detach_sparse,
};

RECORD_DEFINE(rules_arguments, RULES_ARGUMENTS_FIELDS);
RECORD_DEFINE(vport_rule_details, VPORT_RULE_DETAILS_FIELDS);
RECORD_DEFINE(active_rule, ACTIVE_RULE_FIELDS);
RECORD_DEFINE(host_rules_arguments, HOST_RULES_ARGUMENTS_FIELDS);
RECORD_DEFINE(rule_section, RULE_SECTION_FIELDS);

/* ---- Sums ------------------------------------------------------------------------------------ */

/* One sum for each rule and direction, in the order in which they were first added. */
struct rule_sums {
	struct arena *arena;
	struct hash_table by_id[DFW_DIRECTIONS];
	LIST_OF(struct active_rule *) list;
};

/* Adds the counters of `hits` to the sum, and keeps the later of their last hits. */
static void add_hits(struct active_rule *sum, const struct active_rule *hits)
{
	sum->packets = add_saturating(sum->packets, hits->packets);
	sum->bytes = add_saturating(sum->bytes, hits->bytes);
	sum->flows = add_saturating(sum->flows, hits->flows);
	if (!hits->last_hit_ms.set)
		return;
	if (!sum->last_hit_ms.set || hits->last_hit_ms.value < sum->last_hit_ms.value)
		sum->last_hit_ms = hits->last_hit_ms;
}

/* Adds one rule's hits to the sums. They come from one vport, or are already summed over a host. */
static void sum_rule(struct rule_sums *sums, const struct active_rule *rule)
{
	struct hash_table *by_id = &sums->by_id[rule->direction];
	struct active_rule *sum = hash_table_find(by_id, &rule->id, sizeof(rule->id));
	const uint32_t vports = rule->vports.set ? (uint32_t)rule->vports.value : 1;

	if (sum) {
		add_hits(sum, rule);
		sum->vports.value += vports;
		return;
	}
	sum = arena_new(sums->arena, struct active_rule, 1);
	record_copy(active_rule, sums->arena, sum, rule);
	sum->details = (struct vport_rule_details){};
	sum->vports = SOME_I64(vports);
	sum->since_ms = 0;
	hash_table_add(sums->arena, by_id, &sum->id, sizeof(sum->id), sum);
	*list_push(sums->arena, &sums->list) = sum;
}

/* ---- One host -------------------------------------------------------------------------------- */

struct rule_reading {
	const struct dfw_context *context;
	const struct policy *policy; /* supplies the rules' texts; may be NULL */
	/* where hits are summed over vports; NULL: list each vport separately */
	struct rule_sums *sums;
	struct arena *arena;
	struct rule_section_list *result;
	struct db *db;
	struct group_members added;
	/* the group members added at run time, needed to hide rules that cannot match; NULL: show
	 * all rules */
	struct policy_member *members;
	size_t nr_members;
	bool skips_idle;
};

static void rule_reading_free(struct rule_reading *reading)
{
	db_close(&reading->db);
	group_members_close(&reading->added);
	free(reading->members);
}

static enum dfw_on_change written_on_change(const struct dfw_rule_info *info)
{
	if (info->on_change == DFW_ON_CHANGE_KEEP_UNMATCHED)
		return DFW_ON_CHANGE_KEEP;
	return info->on_change == DFW_ON_CHANGE_SUSPEND ? DFW_ON_CHANGE_REVALIDATE
							: info->on_change;
}

/* Describes a rule in the kernel, without its text. */
static struct active_rule describe_rule(struct arena *arena, enum dfw_direction direction,
					size_t slot, const struct view_rule *pinned)
{
	const struct dfw_rule_info *info = &pinned->info;
	const double rate = (double)info->new_flows / MAX(info->limit_seconds, 1);
	const enum dfw_on_change on_change = written_on_change(info);
	const uint64_t now_ns = monotonic_ns();
	struct active_rule rule = {
		.direction = direction,
		.id = info->id,
		.name = arena_copy(arena, info->name, strnlen(info->name, sizeof(info->name))),
		.action = info->action,
		.is_default = info->flags & DFW_RULE_DEFAULT,
		.packets = pinned->hits.packets,
		.bytes = pinned->hits.bytes,
		.flows = pinned->hits.flows,
		.details.slot = SOME_I64(slot),
		.details.on_change = arena_copy(arena, &on_change, sizeof(on_change)),
		.details.log = SOME_BOOLEAN(info->flags & DFW_RULE_LOG),
		.details.stateless = SOME_BOOLEAN(info->flags & DFW_RULE_STATELESS),
		.details.max_flows = SOME_I64(info->max_flows),
		.details.new_per_second = arena_copy(arena, &rate, sizeof(rate)),
	};

	if (pinned->hits.last_hit_ns)
		rule.last_hit_ms =
			SOME_I64((now_ns - MIN(pinned->hits.last_hit_ns, now_ns)) / 1000000);
	return rule;
}

/* Sets the rule's `text` and `left_s` from the policy, which may be NULL. The text of a default
 * needs no policy. */
static void add_rule_text(struct arena *arena, const struct policy *policy,
			  struct active_rule *rule)
{
	_cleanup_free_ char *text = NULL;
	struct policy_rule known;
	const int64_t now = time(NULL);

	if (policy && policy_find_rule(policy, rule->id, &known) && known.end < INT64_MAX)
		rule->left_s = SOME_I64(MAX(known.end, now) - now);
	if (policy && policy_rule_text(policy, rule->id, &text) == 0)
		rule->text = arena_strdup(arena, text);
	else if (rule->is_default)
		rule->text = arena_printf(arena, "%s %s%s", rule->name, action_name(rule->action),
					  rule->details.log.value ? " log" : "");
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

/* The rules for quarantined peers are loaded in advance, and stay until the next compile. */
static bool is_for_held_peers(const struct policy *policy, uint32_t id)
{
	const struct rule *rule = policy_rule_by_id(policy, id);

	return rule && rule_is_built_in_as(rule, RULE_PEER);
}

/* Rules with literal local addresses are loaded for every vport. Hides those that match none of
 * this vport's addresses and have no hits, by clearing their ids. The built-in management rules are
 * never hidden, since only dfwd knows their addresses. */
static void clear_foreign_rules(const struct rule_reading *reading, const struct vport_spec *spec,
				int direction, struct view_rule *rules, size_t nr)
{
	const uint32_t management = policy_rule_id(POLICY_FIRST_TIER, "management");
	const uint32_t of_host = policy_rule_id(POLICY_FIRST_TIER, "management-host");
	struct policy_prefix prefixes[MAX_LOCAL_PREFIXES];
	const struct policy_vport vport = vport_of_spec(spec);
	struct group_query query = {.vport = &vport,
				    .prefixes = prefixes,
				    .members = reading->members,
				    .nr_members = reading->nr_members};
	_cleanup_arena_ struct arena arena = {};
	_cleanup_free_ bool *groups = NULL;
	struct u32_list ids = {};
	struct view_vport view;

	if (view_vport(reading->context->instance, spec->name, &view) < 0)
		return;
	query.nr_prefixes = list_local_prefixes(&view.config, direction, prefixes);
	for (size_t i = 0; i < nr; i++)
		*list_push(&arena, &ids) = rules[i].info.id;
	groups = policy_local_groups_of(reading->policy, &query, &ids, direction);
	for (size_t i = 0; i < nr; i++)
		if (!rules[i].hits.packets && rules[i].info.id != management &&
		    rules[i].info.id != of_host &&
		    (is_for_held_peers(reading->policy, rules[i].info.id) ||
		     !policy_rule_concerns(reading->policy, rules[i].info.id, direction, &query,
					   groups)))
			rules[i].info.id = 0;
}

/* A doubtful guest has the denials of its original's tenant, but may be another tenant's. */
static bool is_borrowed_from_tenant(const struct policy *policy, const struct vport_spec *spec,
				    uint32_t id)
{
	const struct rule *rule;

	if (!spec || !tags_get(spec->tags, spec->nr_tags, DOUBT_TAG))
		return false;
	rule = policy_rule_by_id(policy, id);
	return rule && tier_is_delegated(rule->tier);
}

/* Adds the vport's rules to the sums, or as a section to the result. */
static int read_rules_of_vport(const char *instance, const char *vport, void *data)
{
	const struct rule_reading *reading = data;
	_cleanup_arena_ struct arena scratch = {};
	_cleanup_spec_ struct vport_spec *spec = NULL;
	struct rule_section section = {.vport = vport};

	/* Read at least one vport, even an idle one, since only the kernel has the default
	 * rules. */
	if (reading->skips_idle && reading->sums->list.nr && vport_has_no_hits(instance, vport))
		return 0;
	if (reading->members)
		store_get_vport(reading->db, vport, &spec);
	for (int direction = 0; direction < DFW_DIRECTIONS; direction++) {
		_cleanup_free_ struct view_rule *rules = NULL;
		struct dfw_ruleset header;
		size_t nr = 0;
		int r = view_rules(instance, vport, direction, &rules, &nr, &header);

		if (r < 0)
			return r;
		if (spec)
			clear_foreign_rules(reading, spec, direction, rules, nr);
		for (size_t i = 0; i < nr; i++) {
			struct active_rule rule;

			if (!rules[i].info.id || rules[i].info.dormant)
				continue;
			if (reading->sums &&
			    is_borrowed_from_tenant(reading->policy, spec, rules[i].info.id))
				continue;
			rule = describe_rule(&scratch, direction, i, &rules[i]);
			if (reading->sums) {
				sum_rule(reading->sums, &rule);
				continue;
			}
			add_rule_text(&scratch, reading->policy, &rule);
			*list_push(&scratch, &section.rules) = rule;
		}
	}
	if (reading->sums)
		return 0;
	return stream_item(rule_section, reading->context, reading->arena, reading->result,
			   &section);
}

/* Adds the section with the hits of deleted vports, and those from before a reboot. Another host
 * knows the age of the rules that have neither hits nor vports here. */
static void add_stored_hits(const struct rule_reading *reading, const struct rule_sums *sums)
{
	_cleanup_db_ struct db *db = NULL;
	struct stored_hits_list saved, *told;

	if (state_db_read(reading->context->instance, &db) < 0 ||
	    saved_hits_read(db, reading->arena, &saved) < 0)
		return;
	told = &list_push(reading->arena, reading->result)->stored;
	list_for_each (hits, &saved) {
		hits->now = (struct hit_counts){};
		if (!reading->context->remote || hits->gone.packets ||
		    hash_table_find(&sums->by_id[hits->direction], &hits->id, sizeof(hits->id)))
			*list_push(reading->arena, told) = *hits;
	}
}

/* Whether each host has the rule in its own policy. */
static bool is_shared_rule(const struct policy *policy, uint32_t id)
{
	struct policy_rule rule;

	return policy && policy_find_rule(policy, id, &rule) && !file_is_followed(rule.file);
}

/* Formatting a rule is slow, so it is done once for a sum, and by the asker if that can. */
static void add_sums(const struct rule_reading *reading, bool is_of_all_vports)
{
	struct rule_section *section = list_push(reading->arena, reading->result);

	list_for_each (sum, &reading->sums->list) {
		if (!is_of_all_vports || !is_shared_rule(reading->policy, (*sum)->id))
			add_rule_text(reading->arena, reading->policy, *sum);
		*list_push(reading->arena, &section->rules) = **sum;
	}
}

/* Reads the rules of this host's vports. Other hosts ask for their sum, which is much smaller. */
static int read_host_rules(const struct dfw_context *context, struct arena *arena,
			   const struct host_rules_arguments *arguments,
			   struct rule_section_list *result)
{
	_cleanup_(rule_reading_free) struct rule_reading reading = {
		.context = context,
		.arena = arena,
		.result = result,
	};
	_cleanup_policy_ struct policy *policy = NULL;
	struct rule_sums sums = {.arena = arena};
	struct dfw_context lenient = *context;
	int r;

	if (!arguments->brief)
		reading.policy = policy = policy_enforced(context->instance, 0);
	if (arguments->sum) {
		reading.sums = &sums;
		reading.skips_idle = arguments->only_hits;
		/* In a cluster, every host is asked for the hits of a vport, so it is no error if
		 * this host does not have that vport. */
		lenient.remote |= in_cluster(context->instance);
	}
	if (policy && !reading.skips_idle && state_db_read(context->instance, &reading.db) == 0 &&
	    saved_members_read(reading.db, &reading.added) == 0)
		reading.members = policy_members(&reading.added, NULL, policy, &reading.nr_members);
	r = each_asked_vport(&lenient, arguments->vport, read_rules_of_vport, &reading);
	if (arguments->sum)
		add_sums(&reading, !arguments->vport);
	if (!arguments->vport && !arguments->brief)
		add_stored_hits(&reading, &sums);
	return r;
}
OPERATION_RUNS(host_rules, read_host_rules);

/* ---- All hosts ------------------------------------------------------------------------------- */

/* Starts the sums with the policy's rules, so that they have its order, and lack no rule. */
static void sum_policy(struct rule_sums *sums, const struct policy *policy)
{
	struct policy_rule rule;

	for (size_t i = 0; policy && policy_nth_rule(policy, i, &rule); i++) {
		struct active_rule idle = {
			.id = rule.id,
			.name = arena_printf(sums->arena, "%s/%s", rule.tier, rule.name),
			.action = rule.action,
			.vports = SOME_I64(0),
		};

		add_rule_text(sums->arena, policy, &idle);
		for (int direction = 0; direction < DFW_DIRECTIONS; direction++) {
			idle.direction = direction;
			if (rule.asked[direction])
				sum_rule(sums, &idle);
		}
	}
}

/* Returns the time since `then`, which is in milliseconds since 1970 by any host's clock. */
static int64_t ms_since(int64_t then)
{
	const int64_t now = event_time_us(monotonic_ns()) / 1000;

	if (then < 0 || then >= now)
		return 0;
	return now - then;
}

/* Adds the hits that a host's kernel no longer has, if their rule still exists. */
static void sum_stored(struct rule_sums *sums, const struct stored_hits *stored)
{
	struct active_rule *sum =
		hash_table_find(&sums->by_id[stored->direction], &stored->id, sizeof(stored->id));
	const int64_t since_ms = ms_since(stored->since);
	struct active_rule hits = {
		.packets = stored->gone.packets,
		.bytes = stored->gone.bytes,
		.flows = stored->gone.flows,
	};

	if (!sum)
		return;
	if (stored->gone.last_hit)
		hits.last_hit_ms = SOME_I64(ms_since(stored->gone.last_hit));
	add_hits(sum, &hits);
	sum->since_ms = MAX(sum->since_ms, since_ms);
}

/* A denial holds whether or not anyone tries, so it is never unused. */
static bool is_unused_for(const struct active_rule *rule, int64_t ms)
{
	if (rule->action != DFW_ACTION_ALLOW)
		return false;
	return rule->since_ms >= ms && (!rule->last_hit_ms.set || rule->last_hit_ms.value >= ms);
}

/* Lists each rule once, with its hits on all vports, or on one vport wherever it has been. */
static int list_rule_sums(const struct dfw_context *context, struct arena *arena,
			  const struct rules_arguments *arguments, struct active_rule_list *result)
{
	const struct host_rules_arguments request = {
		.vport = arguments->vport,
		.sum = true,
		.only_hits = arguments->only_hits,
	};
	_cleanup_policy_ struct policy *policy = NULL;
	struct rule_sums sums = {.arena = arena};
	struct host_rules_answers answers;
	int r = operation_gather(host_rules, context, arena, &request, &answers);

	if (r < 0)
		return r;
	if (arguments->unused_ms.set)
		reply_needs_all_hosts(context);
	if (!arguments->vport)
		policy = policy_enforced(context->instance, 0);
	sum_policy(&sums, policy);
	list_for_each (answer, &answers)
		list_for_each (section, answer->result)
			list_for_each (rule, &section->rules)
				sum_rule(&sums, rule);
	list_for_each (answer, &answers)
		list_for_each (section, answer->result)
			list_for_each (stored, &section->stored)
				sum_stored(&sums, stored);
	list_for_each (sum, &sums.list) {
		if (!(*sum)->text)
			add_rule_text(arena, policy, *sum);
		if (arguments->only_hits)
			(*sum)->vports = (struct optional_i64){};
		if (!arguments->unused_ms.set || is_unused_for(*sum, arguments->unused_ms.value))
			*list_push(arena, result) = **sum;
	}
	return 0;
}

/* Lists one vport's rules from its host, or else each rule with its hits summed over all hosts. */
static int read_active_rules(const struct dfw_context *context, struct arena *arena,
			     const struct rules_arguments *arguments,
			     struct active_rule_list *result)
{
	const struct host_rules_arguments request = {.vport = arguments->vport};
	struct dfw_context whole = *context;
	struct rule_section_list sections;
	int r;

	whole.each = NULL;
	if (arguments->vport && arguments->unused_ms.set)
		return fail_invalid("rules: --unused applies to the whole policy: omit the vport");
	if (!arguments->vport || arguments->hits)
		return list_rule_sums(&whole, arena, arguments, result);
	r = operation_invoke(vport_rules, &whole, arena, &request, &sections);
	if (r < 0)
		return r;
	if (!sections.nr)
		return with_code(
			CODED(NO_VPORT, .vport = arguments->vport),
			fail(-EINVAL, "there is no vport '%s' in the cluster", arguments->vport));
	*result = sections.items[0].rules;
	return 0;
}

/* ---- The rules that an editor inherits ------------------------------------------------------- */

#define INHERITING_VPORTS_MAX 100 /* each takes a request */

/* Sums the rules of these vports. One whose host is away adds nothing. */
static void sum_rules_at(const struct dfw_context *context, const struct string_list *vports,
			 struct rule_sums *sums)
{
	for (size_t i = 0; i < MIN(vports->nr, INHERITING_VPORTS_MAX); i++) {
		const struct rules_arguments one = {.vport = vports->items[i]};
		_cleanup_arena_ struct arena scratch = {};
		struct active_rule_list rules = {};

		if (read_active_rules(context, &scratch, &one, &rules) < 0)
			failure_forget();
		list_for_each (rule, &rules)
			sum_rule(sums, rule);
	}
}

/* The sums of the whole cluster have other tenants' traffic, and their rules. So a rule that is not
 * the editor's counts only where it is at one of these vports, and with the hits there. */
static void mark_inherited(const struct dfw_context *context, struct arena *arena,
			   const struct rules_arguments *arguments, struct active_rule_list *rules)
{
	const struct policy_view *view = context->view;
	struct rule_sums own = {.arena = arena};

	if (!arguments->vport && !arguments->unused_ms.set)
		sum_rules_at(context, arguments->at, &own);
	list_for_each (rule, rules) {
		const struct active_rule *at_own =
			hash_table_find(&own.by_id[rule->direction], &rule->id, sizeof(rule->id));

		if (view->has_rule(view->data, rule->name) || (!at_own && !arguments->vport))
			continue;
		if (at_own)
			*rule = *at_own;
		rule->inherited = true;
	}
}

/* The hosts' answers decide where the defaults are among the sums, and other tenants' VMs affect
 * those. */
static void put_defaults_last(struct arena *arena, struct active_rule_list *rules)
{
	struct active_rule_list ordered = {};

	list_for_each (rule, rules)
		if (!rule->is_default)
			*list_push(arena, &ordered) = *rule;
	for (uint32_t direction = 0; direction < DFW_DIRECTIONS; direction++)
		list_for_each (rule, rules)
			if (rule->is_default && rule->direction == direction)
				*list_push(arena, &ordered) = *rule;
	*rules = ordered;
}

static int list_active_rules(const struct dfw_context *context, struct arena *arena,
			     const struct rules_arguments *arguments,
			     struct active_rule_list *result)
{
	const int r = read_active_rules(context, arena, arguments, result);

	if (r < 0 || !context->view || !arguments->at)
		return r;
	mark_inherited(context, arena, arguments, result);
	if (!arguments->vport || arguments->hits)
		put_defaults_last(arena, result);
	return 0;
}
OPERATION_RUNS(rules, list_active_rules);

const struct operation operation_host_rules = {
	.name = "host-rules",
	.signature = signature_of_host_rules,
	.route = ROUTE_ALL,
	.allowed_hosts = ANY_HOST,
	.timeout_ms = 15000, /* thousands of vports take seconds */
	.run = stub_host_rules,
};

const struct operation operation_vport_rules = {
	.name = "vport-rules",
	.signature = signature_of_vport_rules,
	.route = ROUTE_OWNER,
	.vport = "vport",
	.allowed_hosts = ANY_HOST,
	.timeout_ms = 15000,
	.run = stub_host_rules,
};

const struct operation operation_rules = {
	.name = "rules",
	.help = "the active rules, read back from the kernel, with hits",
	.signature = signature_of_rules,
	.returns =
		"An array of objects. Without VPORT, or with --hits, they have the field vports, "
		"and lack slot, on_change, log, stateless and the limits:",
	.run = stub_rules,
};
