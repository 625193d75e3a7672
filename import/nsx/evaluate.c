// SPDX-License-Identifier: GPL-2.0
/* The slow twin of the translation: tries each rule of NSX on a flow, in turn. */
#include "import/nsx/evaluate.h"
#include "common/base/addr.h"
#include "common/base/util.h"

/* Whom a group is asked about. A scope holds VMs, so their addresses do not count there. */
struct subject_end {
	const struct nsx_end *end;
	bool is_scope;
	unsigned int depth;
};

static enum nsx_truth truth_of(bool holds)
{
	if (holds)
		return NSX_YES;
	return NSX_NO;
}

static enum nsx_truth negation_of(enum nsx_truth truth)
{
	if (truth == NSX_MAYBE)
		return truth;
	return truth_of(truth == NSX_NO);
}

/* With these three values, "and" is the minimum, and "or" the maximum. */
static enum nsx_truth both(enum nsx_truth a, enum nsx_truth b)
{
	if (a < b)
		return a;
	return b;
}

static enum nsx_truth either(enum nsx_truth a, enum nsx_truth b)
{
	if (a > b)
		return a;
	return b;
}

static const char *nth_text(const json_t *list, size_t n)
{
	return string_or(json_string_value(json_array_get(list, n)), "");
}

/* ---- Groups ---------------------------------------------------------------------------------- */

static enum nsx_truth range_has(const char *text, struct subject_end who)
{
	const bool is_v4 = addr_is_v4(&who.end->address);
	const number value = addr_number(&who.end->address) & (is_v4 ? UINT32_MAX : ~(number)0);
	struct number_range range;
	uint8_t family;

	if (!text || addresses_parse(text, &family, &range) < 0)
		return NSX_MAYBE;
	return truth_of(!who.is_scope && family == family_bit(!is_v4) && range.low <= value &&
			value <= range.high);
}

static bool compares(const char *operator, const char * text, const char *wanted)
{
	const size_t length = strlen(wanted);

	if (streq(operator, "CONTAINS"))
		return strcasestr(text, wanted) != NULL;
	if (streq(operator, "STARTSWITH"))
		return strncasecmp(text, wanted, length) == 0;
	if (streq(operator, "ENDSWITH"))
		return strlen(text) >= length &&
		       strcasecmp(text + strlen(text) - length, wanted) == 0;
	return strcasecmp(text, wanted) == 0;
}

static bool has_tag(const struct nsx_vm *vm, const char *operator, const char * value)
{
	const char *bar = strchr(value, '|'), *wanted = value;
	size_t scope_length = 0, i;
	const json_t *tag;

	if (bar) {
		scope_length = (size_t)(bar - value);
		wanted = bar + 1;
	}
	json_array_foreach (json_object_get(vm->json, "tags"), i, tag) {
		const char *scope = json_text_or(tag, "scope", "");

		if (scope_length &&
		    (strlen(scope) != scope_length || strncasecmp(scope, value, scope_length) != 0))
			continue;
		if (!wanted[0] || compares(operator, json_text_or(tag, "tag", ""), wanted))
			return true;
	}
	return false;
}

static enum nsx_truth condition_holds(const json_t *condition, const struct nsx_vm *vm)
{
	const char *operator= json_text(condition, "operator"), *key = json_text(condition, "key");
	const char *value = json_text_or(condition, "value", "");
	const json_t *guest = json_object_get(vm->json, "guest_info");
	bool holds;

	if (!word_listed("EQUALS NOTEQUALS CONTAINS STARTSWITH ENDSWITH", operator) ||
	    !streq(json_text_or(condition, "scope_operator", "EQUALS"), "EQUALS"))
		return NSX_MAYBE;
	if (streq(key, "Tag"))
		holds = has_tag(vm, operator, value);
	else if (streq(key, "Name"))
		holds = compares(operator, vm->name, value);
	else if (streq(key, "OSName"))
		holds = compares(operator, json_text_or(guest, "os_name", ""), value);
	else if (streq(key, "ComputerName"))
		holds = compares(operator, json_text_or(guest, "computer_name", ""), value);
	else
		return NSX_MAYBE;
	return truth_of(holds != streq(operator, "NOTEQUALS"));
}

/* Whether the VM is visible from the space in which the object lies. */
static bool is_in_space(const json_t *object, const struct nsx_vm *vm)
{
	const char *path = json_text_or(object, "path", ""), *end = strstr(path, "/infra/");
	const char *vpcs = strstr(path, "/vpcs/");

	if (vpcs)
		end = strchr(vpcs + strlen("/vpcs/"), '/');
	if (!begins_with(path, "/orgs/") || !end)
		return true;
	list_for_each (segment, &vm->segments)
		if (strncmp(*segment, path, (size_t)(end - path) + 1) == 0)
			return true;
	return false;
}

static enum nsx_truth path_has(struct nsx_evaluator *evaluator, const char *path,
			       struct subject_end who);
static enum nsx_truth expression_has(struct nsx_evaluator *evaluator, const json_t *group,
				     const json_t *list, struct subject_end who);

static enum nsx_truth criterion_has(struct nsx_evaluator *evaluator, const json_t *group,
				    const json_t *item, struct subject_end who)
{
	const json_t *addresses = json_object_get(item, "ip_addresses");
	const json_t *paths = json_object_get(item, "paths");
	const json_t *ids = json_object_get(item, "external_ids");
	const struct nsx_vm *vm = who.end->vm;
	enum nsx_truth truth = NSX_NO;

	if (json_object_get(item, "expressions"))
		return expression_has(evaluator, group, json_object_get(item, "expressions"), who);
	for (size_t i = 0; i < json_array_size(addresses); i++)
		truth = either(truth, range_has(nth_text(addresses, i), who));
	for (size_t i = 0; i < json_array_size(paths); i++)
		truth = either(truth, path_has(evaluator, nth_text(paths, i), who));
	if (addresses || paths)
		return truth;
	if (!nsx_text_is(item, "member_type", "VirtualMachine"))
		return NSX_MAYBE;
	if (!vm || !is_in_space(group, vm))
		return NSX_NO;
	for (size_t i = 0; i < json_array_size(ids); i++)
		if (streq(nth_text(ids, i), json_text(vm->json, "external_id")))
			return NSX_YES;
	if (ids)
		return NSX_NO;
	return condition_holds(item, vm);
}

static enum nsx_truth expression_has(struct nsx_evaluator *evaluator, const json_t *group,
				     const json_t *list, struct subject_end who)
{
	enum nsx_truth any = NSX_NO, all = NSX_YES;

	if (++who.depth > NSX_MAX_NESTING)
		return NSX_MAYBE;
	for (size_t i = 0; i < json_array_size(list); i += 2) {
		all = both(all, criterion_has(evaluator, group, json_array_get(list, i), who));
		if (nsx_text_is(json_array_get(list, i + 1), "conjunction_operator", "AND"))
			continue;
		any = either(any, all);
		all = NSX_YES;
	}
	return any;
}

static enum nsx_truth segment_has(const json_t *segment, struct subject_end who)
{
	const struct nsx_vm *vm = who.end->vm;
	enum nsx_truth truth =
		truth_of(vm && string_list_has(&vm->segments, json_text(segment, "path")));
	const json_t *subnet;
	size_t i;

	json_array_foreach (json_object_get(segment, "subnets"), i, subnet) {
		const char *gateway = json_text(subnet, "gateway_address");

		truth = either(truth, range_has(json_text_or(subnet, "network", gateway), who));
	}
	json_array_foreach (json_object_get(segment, "ip_addresses"), i, subnet)
		truth = either(truth, range_has(string_or(json_string_value(subnet), ""), who));
	return truth;
}

static enum nsx_truth object_has(struct nsx_evaluator *evaluator, const char *path,
				 struct subject_end who)
{
	const json_t *segment = nsx_find(evaluator->export, "Segment", path);
	const json_t *group = nsx_find(evaluator->export, "Group", path);
	const json_t *expression = json_object_get(group, "expression");

	if (segment)
		return segment_has(segment, who);
	if (!group)
		return range_has(path, who);
	if (json_array_size(json_object_get(group, "extended_expression")) ||
	    json_object_get(group, "members") || json_object_get(group, "vm_members"))
		return NSX_MAYBE;
	if (!json_array_size(expression) && begins_with(path, "/orgs/") &&
	    strstr(nsx_name(group), "PROJECT-"))
		return truth_of(who.end->vm && is_in_space(group, who.end->vm));
	return expression_has(evaluator, group, expression, who);
}

static enum nsx_truth path_has(struct nsx_evaluator *evaluator, const char *path,
			       struct subject_end who)
{
	struct arena *arena = &evaluator->export->firewall->arena;
	uint8_t *known = hash_table_find_name(&evaluator->known, path);

	if (!known)
		known = hash_table_add_name(arena, &evaluator->known, path,
					    arena_alloc(arena, 2 * evaluator->nr_ends));
	known += who.end->index;
	if (who.is_scope)
		known += evaluator->nr_ends;
	if (!*known) {
		*known = NSX_MAYBE; /* for a group that contains itself */
		*known = (uint8_t)object_has(evaluator, path, who);
	}
	return (enum nsx_truth) * known;
}

static enum nsx_truth list_has(struct nsx_evaluator *evaluator, const json_t *list,
			       struct subject_end who)
{
	enum nsx_truth truth = truth_of(nsx_is_any(list));

	for (size_t i = 0; i < json_array_size(list) && truth != NSX_YES; i++)
		truth = either(truth, path_has(evaluator, nth_text(list, i), who));
	return truth;
}

enum nsx_truth nsx_list_has(struct nsx_evaluator *evaluator, const json_t *list,
			    const struct nsx_end *end)
{
	return list_has(evaluator, list, (struct subject_end){.end = end});
}

/* ---- Services -------------------------------------------------------------------------------- */

static bool ports_have(const json_t *ports, unsigned int port)
{
	for (size_t i = 0; i < json_array_size(ports); i++) {
		char *rest;
		const unsigned long low = strtoul(nth_text(ports, i), &rest, 10);
		const unsigned long high = *rest == '-' ? strtoul(rest + 1, NULL, 10) : low;

		if (low <= port && port <= high)
			return true;
	}
	return !json_array_size(ports);
}

static bool field_has(const json_t *entry, const char *key, unsigned int value)
{
	return !json_object_get(entry, key) || nsx_number(entry, key) == value;
}

static enum nsx_truth entries_have(const struct nsx_evaluator *evaluator, const json_t *owner,
				   const struct policy_packet *packet, unsigned int depth);

static enum nsx_truth service_has(const struct nsx_evaluator *evaluator, const char *path,
				  const struct policy_packet *packet, unsigned int depth)
{
	const json_t *service = nsx_find(evaluator->export, "Service", path);

	if (!service || depth > NSX_MAX_NESTING)
		return NSX_MAYBE;
	return entries_have(evaluator, service, packet, depth + 1);
}

static enum nsx_truth entry_has(const struct nsx_evaluator *evaluator, const json_t *entry,
				const struct policy_packet *packet, unsigned int depth)
{
	const char *type = json_text(entry, "resource_type"), *alg = json_text_or(entry, "alg", "");
	const bool is_udp = nsx_text_is(entry, "l4_protocol", "UDP") || strstr(alg, "UDP") ||
			    strstr(alg, "BROADCAST") || streq(alg, "TFTP");

	if (json_text(entry, "nested_service_path"))
		return service_has(evaluator, json_text(entry, "nested_service_path"), packet,
				   depth);
	if (streq(type, "IGMPTypeServiceEntry"))
		return truth_of(packet->protocol == IPPROTO_IGMP);
	if (streq(type, "IPProtocolServiceEntry"))
		return truth_of(packet->protocol == nsx_number(entry, "protocol_number"));
	if (streq(type, "ICMPTypeServiceEntry"))
		return truth_of(packet->protocol ==
					icmp_protocol(nsx_text_is(entry, "protocol", "ICMPv6")) &&
				field_has(entry, "icmp_type", packet->icmp_type) &&
				field_has(entry, "icmp_code", packet->icmp_code));
	if (!word_listed("L4PortSetServiceEntry ALGTypeServiceEntry", type))
		return NSX_MAYBE;
	return truth_of(
		packet->protocol == (is_udp ? IPPROTO_UDP : IPPROTO_TCP) &&
		ports_have(json_object_get(entry, "destination_ports"), packet->destination_port) &&
		ports_have(json_object_get(entry, "source_ports"), packet->source_port));
}

static enum nsx_truth entries_have(const struct nsx_evaluator *evaluator, const json_t *owner,
				   const struct policy_packet *packet, unsigned int depth)
{
	enum nsx_truth truth = NSX_NO;
	const json_t *entry;
	size_t i;

	json_array_foreach (json_object_get(owner, "service_entries"), i, entry)
		truth = either(truth, entry_has(evaluator, entry, packet, depth));
	json_array_foreach (json_object_get(owner, "children"), i, entry)
		if (json_object_get(entry, "ServiceEntry"))
			truth = either(truth,
				       entry_has(evaluator, json_object_get(entry, "ServiceEntry"),
						 packet, depth));
	return truth;
}

static enum nsx_truth services_have(const struct nsx_evaluator *evaluator, const json_t *rule,
				    const struct policy_packet *packet)
{
	const json_t *paths = json_object_get(rule, "services");
	enum nsx_truth truth = entries_have(evaluator, rule, packet, 0);

	if (nsx_is_any(paths) && json_array_size(json_object_get(rule, "service_entries")))
		return truth;
	if (nsx_is_any(paths))
		return NSX_YES;
	for (size_t i = 0; i < json_array_size(paths); i++)
		truth = either(truth, service_has(evaluator, nth_text(paths, i), packet, 0));
	return truth;
}

/* A flow here has no payload, and nobody has asked DNS for its destination. */
static enum nsx_truth profiles_have(const struct nsx_evaluator *evaluator, const json_t *paths)
{
	enum nsx_truth truth = truth_of(nsx_is_any(paths));

	for (size_t i = 0; i < json_array_size(paths) && truth != NSX_YES; i++) {
		const json_t *profile =
			nsx_find(evaluator->export, "PolicyContextProfile", nth_text(paths, i));
		const json_t *first = json_array_get(json_object_get(profile, "attributes"), 0);

		if (!nsx_text_is(first, "key", "DOMAIN_NAME"))
			truth = NSX_MAYBE;
	}
	return truth;
}

/* ---- Times ----------------------------------------------------------------------------------- */

static int minute_of(const char *text)
{
	const char *colon = strchr(text, ':');

	return (int)(strtol(text, NULL, 10) % 25 * 60 +
		     (colon ? strtol(colon + 1, NULL, 10) % 60 : 0));
}

/* Returns the seconds from that day and hour until now. */
static time_t time_since(time_t now, const char *date, const char *hour)
{
	struct tm day = {};

	strptime(date, "%m/%d/%Y", &day);
	return now - timegm(&day) - 60 * (time_t)minute_of(hour);
}

static enum nsx_truth week_has(const json_t *scheduler, time_t now)
{
	static const char *const names[] = {"SUNDAY",	"MONDAY", "TUESDAY", "WEDNESDAY",
					    "THURSDAY", "FRIDAY", "SATURDAY"};
	const json_t *days = json_object_get(scheduler, "days"), *interval;
	const json_t *intervals = json_object_get(scheduler, "time_interval");
	const struct tm today = *gmtime(&now);
	const int minute = today.tm_hour * 60 + today.tm_min;
	bool has_day = !json_array_size(days), has_minute = !json_array_size(intervals);
	size_t i;

	for (i = 0; i < json_array_size(days); i++)
		has_day |= streq(nth_text(days, i), names[today.tm_wday]);
	json_array_foreach (intervals, i, interval) {
		const int start = minute_of(json_text_or(interval, "start_interval", ""));
		const int end = minute_of(json_text_or(interval, "end_interval", ""));

		if (end <= start)
			return NSX_MAYBE;
		has_minute |= start <= minute && minute < end;
	}
	return truth_of(has_day && has_minute);
}

static enum nsx_truth is_scheduled(const struct nsx_evaluator *evaluator, const json_t *section)
{
	const char *path = json_text_or(section, "scheduler_path", "");
	const json_t *scheduler = nsx_find(evaluator->export, "PolicyFirewallScheduler", path);
	const bool is_once = nsx_flag(scheduler, "recurring", false);
	const char *first = json_text_or(scheduler, "start_date", "");
	const char *last = json_text_or(scheduler, "end_date", "");
	const char *start = "", *end = "24:00";

	if (!path[0])
		return NSX_YES;
	if (!scheduler)
		return NSX_MAYBE;
	if (is_once) {
		start = json_text_or(scheduler, "start_time", start);
		end = json_text_or(scheduler, "end_time", end);
	}
	if (first[0] && time_since(evaluator->now, first, start) < 0)
		return NSX_NO;
	if (last[0] && time_since(evaluator->now, last, end) >= 0)
		return NSX_NO;
	if (is_once)
		return NSX_YES;
	return week_has(scheduler, evaluator->now);
}

/* ---- Rules ----------------------------------------------------------------------------------- */

static enum nsx_truth side_has(struct nsx_evaluator *evaluator, const json_t *rule,
			       const char *groups, const char *excluded, const struct nsx_end *end)
{
	const enum nsx_truth truth = nsx_list_has(evaluator, json_object_get(rule, groups), end);

	if (nsx_flag(rule, excluded, true))
		return negation_of(truth);
	return truth;
}

static enum nsx_truth rule_matches(struct nsx_evaluator *evaluator,
				   const struct nsx_placed_rule *placed,
				   const struct nsx_flow *flow, bool at_source)
{
	const struct subject_end own = {nsx_flow_end(flow, at_source), .is_scope = true};
	const json_t *rule = placed->rule, *scope = json_object_get(placed->section, "scope");
	enum nsx_truth truth =
		side_has(evaluator, rule, "destination_groups", "destinations_excluded", flow->to);

	if (truth != NSX_NO)
		truth = both(truth, side_has(evaluator, rule, "source_groups", "sources_excluded",
					     flow->from));
	if (truth == NSX_NO || nsx_text_is(rule, "direction", at_source ? "IN" : "OUT") ||
	    nsx_text_is(rule, "ip_protocol", addr_is_v4(&flow->to->address) ? "IPV6" : "IPV4") ||
	    !is_in_space(placed->section, own.end->vm))
		return NSX_NO;
	if (nsx_is_any(scope))
		scope = json_object_get(rule, "scope");
	truth = both(truth, list_has(evaluator, scope, own));
	truth = both(truth, services_have(evaluator, rule, &flow->service));
	truth = both(truth, profiles_have(evaluator, json_object_get(rule, "profiles")));
	return both(truth, is_scheduled(evaluator, placed->section));
}

static enum nsx_truth is_excluded(struct nsx_evaluator *evaluator, const struct nsx_end *end)
{
	enum nsx_truth truth = NSX_NO;
	const json_t *list;
	size_t i;

	json_array_foreach (nsx_objects(evaluator->export, "PolicyExcludeList"), i, list) {
		const json_t *members = json_object_get(list, "members");

		if (json_array_size(members))
			truth = either(truth,
				       list_has(evaluator, members,
						(struct subject_end){end, .is_scope = true}));
	}
	return truth;
}

enum nsx_truth nsx_passes_at(struct nsx_evaluator *evaluator, const struct nsx_flow *flow,
			     bool at_source)
{
	const enum nsx_truth excluded = is_excluded(evaluator, nsx_flow_end(flow, at_source));
	bool has_jumped = false;

	if (excluded != NSX_NO)
		return excluded;
	list_for_each (placed, &evaluator->rules) {
		enum nsx_truth truth;

		if (has_jumped && nsx_text_is(placed->section, "category", "Environment"))
			continue;
		truth = rule_matches(evaluator, placed, flow, at_source);
		if (truth == NSX_MAYBE)
			return truth;
		if (truth == NSX_YES && nsx_text_is(placed->rule, "action", "JUMP_TO_APPLICATION"))
			has_jumped = true;
		else if (truth == NSX_YES)
			return truth_of(nsx_text_is(placed->rule, "action", "ALLOW"));
	}
	/* A real NSX always has a last rule, which the files lack. */
	return NSX_MAYBE;
}

/* ---- Order ----------------------------------------------------------------------------------- */

/* Removes and returns the first object with the lowest sequence number. */
static const json_t *take_first(struct json_list *list)
{
	const json_t *first;
	size_t at = 0;

	for (size_t i = 1; i < list->nr; i++) {
		const json_t *one = list->items[i], *best = list->items[at];
		const char *key = "sequence_number";

		if (nsx_number(one, key) == nsx_number(best, key))
			key = "internal_sequence_number";
		if (nsx_number(one, key) < nsx_number(best, key))
			at = i;
	}
	first = list->items[at];
	memmove(&list->items[at], &list->items[at + 1], (--list->nr - at) * sizeof(*list->items));
	return first;
}

static void place_rules(struct nsx_evaluator *evaluator, const json_t *section)
{
	struct arena *arena = &evaluator->export->firewall->arena;
	struct json_list rules = nsx_rules_of(evaluator->export, section);
	const char *rest = json_text_or(section, "connectivity_preference",
					json_text_or(section, "connectivity_strategy", "NONE"));
	const bool rest_drops = strstr(rest, "ALLOWLIST") || strstr(rest, "WHITELIST");

	while (rules.nr) {
		const json_t *rule = take_first(&rules);

		if (!nsx_flag(rule, "disabled", true) && !nsx_flag(rule, "marked_for_delete", true))
			*list_push(arena, &evaluator->rules) =
				(struct nsx_placed_rule){section, rule};
	}
	if (!streq(rest, "NONE"))
		*list_push(arena, &evaluator->rules) = (struct nsx_placed_rule){
			section, arena_take_json(arena, json_pack("{s:s}", "action",
								  rest_drops ? "DROP" : "ALLOW"))};
}

static void place_sections(struct nsx_evaluator *evaluator, const char *category, const char *space,
			   bool defaults)
{
	struct json_list sections = {};
	const json_t *section;
	size_t i;

	json_array_foreach (nsx_objects(evaluator->export, "SecurityPolicy"), i, section) {
		const char *path = json_text_or(section, "path", "");
		const bool is_default = nsx_text_is(section, "category", "Application") &&
					(nsx_flag(section, "is_default", true) ||
					 nsx_text_is(section, "id", "default-layer3-section"));

		if (!begins_with(path, "/global-infra/") && !begins_with(path, "/orgs/"))
			path = "/infra/";
		else if (strstr(path, "/vpcs/"))
			path = "/vpcs/";
		if (nsx_text_is(section, "category", category) && begins_with(path, space) &&
		    is_default == defaults)
			*list_push(&evaluator->export->firewall->arena, &sections) = section;
	}
	while (sections.nr)
		place_rules(evaluator, take_first(&sections));
}

struct nsx_evaluator nsx_evaluator_of(const struct nsx_export *export, size_t nr_ends, time_t now)
{
	static const char *const categories[] = {"Emergency", "Infrastructure", "Environment",
						 "Application", ""};
	struct nsx_evaluator evaluator = {export, nr_ends, .now = now};

	for (size_t i = 0; i < ARRAY_SIZE(categories); i++) {
		place_sections(&evaluator, categories[i], "/global-infra/", false);
		place_sections(&evaluator, categories[i], "/infra/", false);
		place_sections(&evaluator, categories[i], "/orgs/", false);
		place_sections(&evaluator, categories[i], "/vpcs/", false);
	}
	place_sections(&evaluator, "Application", "/vpcs/", true);
	place_sections(&evaluator, "Application", "/orgs/", true);
	place_sections(&evaluator, "Application", "/global-infra/", true);
	place_sections(&evaluator, "Application", "/infra/", true);
	return evaluator;
}
