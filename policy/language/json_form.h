/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_JSON_FORM_H
#define POLICY_JSON_FORM_H

/* The JSON form of a policy, see dfw-policy(5). Each F() line describes one field; the C structs,
 * the JSON writer and the schema are generated from them. A tenant may see all fields, since it
 * only ever gets its own view of the policy. */

#include "policy/language/model.h"
#include "common/encoding/record.h"

/* a string that is written as a JSON number if it has only digits */
TYPE_DECLARE(form_value, const char *);
LIST_DECLARE(form_value);
/* a nested tag expression, kept as raw JSON because a record type cannot be recursive */
TYPE_DECLARE(form_inner_tag, json_t *);
LIST_DECLARE(form_inner_tag);
TYPE_DECLARE(form_action, enum dfw_action);
TYPE_DECLARE(form_direction, enum rule_direction);
TYPE_DECLARE(form_on_change, enum dfw_on_change);
MAP_DECLARE(boolean);

#define FORM_TAG_FIELDS(F)                                                                   \
	F(string, key, TENANT, "the key of a tag", .omit_empty = true)                       \
	F(optional_string, value, TENANT, "its value; missing: any", .omit_empty = true)     \
	F(string, pattern, TENANT, "its value, with * for any letters", .omit_empty = true)  \
	F(boolean, nocase, TENANT, "key and value match in any case", .omit_empty = true)    \
	F(form_inner_tag, negated, TENANT, "an expression that must not hold", .key = "not", \
	  .omit_empty = true)                                                                \
	F(form_inner_tag_list, all_of, TENANT, "all of these must hold", .key = "and",       \
	  .omit_empty = true)                                                                \
	F(form_inner_tag_list, any_of, TENANT, "one of these must hold", .key = "or",        \
	  .omit_empty = true)
RECORD_DECLARE(form_tag, FORM_TAG_FIELDS);

#define FORM_OPERAND_FIELDS(F)                                                               \
	F(boolean, any, TENANT, "every address", .omit_empty = true)                         \
	F(boolean, any_vport, TENANT, "every vport", .omit_empty = true)                     \
	F(string, fqdn, TENANT, "a host name, or a pattern of them", .omit_empty = true)     \
	F(string, address, TENANT, "an address, a prefix or a range", .omit_empty = true)    \
	F(string, vport, TENANT, "a vport's name, or a pattern of them", .omit_empty = true) \
	F(string, vm, TENANT, "a VM's name, or a pattern of them", .omit_empty = true)       \
	F(boolean, nocase, TENANT, "`vm` matches in any case", .omit_empty = true)           \
	F(string, network, TENANT, "the vports of a network", .omit_empty = true)            \
	F(form_tag, tag, TENANT, "the vports with such tags", .omit_empty = true)            \
	F(string, group, TENANT, "the members of a group", .omit_empty = true)               \
	F(boolean, negated, TENANT, "it is an exception", .key = "not", .omit_empty = true)
RECORD_DECLARE(form_operand, FORM_OPERAND_FIELDS);

#define FORM_ITEM_FIELDS(F)                                                                      \
	F(boolean, any, TENANT, "all traffic", .omit_empty = true)                               \
	F(string, service, TENANT, "the name of a service", .omit_empty = true)                  \
	F(form_value, protocol, TENANT, "an IP protocol, by name or number", .omit_empty = true) \
	F(form_value_list, ports, TENANT, "destination ports, or ranges LOW-HIGH",               \
	  .omit_empty = true)                                                                    \
	F(form_value_list, types, TENANT, "ICMP types, or TYPE/CODE", .omit_empty = true)        \
	F(form_value_list, source_ports, TENANT, "source ports, or ranges", .omit_empty = true)  \
	F(string, helper, TENANT, "the helper that finds data connections", .omit_empty = true)
RECORD_DECLARE(form_item, FORM_ITEM_FIELDS);

#define FORM_LIMIT_FIELDS(F)                                                    \
	F(u32, per_second, TENANT, "new flows in a second", .omit_empty = true) \
	F(u32, per_minute, TENANT, "new flows in a minute", .omit_empty = true) \
	F(u32, per_hour, TENANT, "new flows in an hour", .omit_empty = true)    \
	F(u32, burst, TENANT, "new flows at once", .omit_empty = true)          \
	F(boolean, per_source, TENANT, "each source address has its own limit", .omit_empty = true)
RECORD_DECLARE(form_limit, FORM_LIMIT_FIELDS);

#define FORM_INSPECT_FIELDS(F)                                                                     \
	F(string, name, TENANT, "the inspector")                                                   \
	F(form_value, first, TENANT,                                                               \
	  "the bytes of each flow that it gets, such as \"1M\"; missing: all", .omit_empty = true) \
	F(string, fail, TENANT, "\"open\" or \"closed\"; missing: closed", .omit_empty = true)
RECORD_DECLARE(form_inspect, FORM_INSPECT_FIELDS);

/* The values that a rule accepts in each header field, such as DSCP and VLAN. */
struct form_matches {
	struct form_value_list values[DFW_FIELDS];
};
TYPE_DECLARE(form_matches, struct form_matches);

#define FORM_RULE_FIELDS(F)                                                                       \
	F(string, name, TENANT, "its name")                                                       \
	F(form_action, action, TENANT, "what it does with a packet")                              \
	F(form_direction, direction, TENANT, "missing: both", .omit_empty = true)                 \
	F(form_operand_list, from, TENANT, "the sources; missing: any", .omit_empty = true)       \
	F(form_operand_list, to, TENANT, "the destinations; missing: any", .omit_empty = true)    \
	F(string_list, same, TENANT, "tags with equal values at both ends", .omit_empty = true)   \
	F(string_list, different, TENANT, "tags of which one must differ", .omit_empty = true)    \
	F(form_item_list, service, TENANT, "the services; missing: any", .omit_empty = true)      \
	F(form_matches, matches, TENANT, "", .embedded = true)                                    \
	F(form_operand_list, applied_to, TENANT, "the vports that it applies to",                 \
	  .omit_empty = true)                                                                     \
	F(boolean, server_name, TENANT, "it checks the TLS or HTTP server name",                  \
	  .omit_empty = true)                                                                     \
	F(boolean, private_addresses, TENANT, "its public names may have private addresses",      \
	  .omit_empty = true)                                                                     \
	F(boolean, log, TENANT, "it logs its verdicts", .omit_empty = true)                       \
	F(boolean, stateless, TENANT, "it tracks no flows", .omit_empty = true)                   \
	F(boolean, disabled, TENANT, "it never matches", .omit_empty = true)                      \
	F(form_on_change, on_change, TENANT, "what a new policy does to its flows",               \
	  .omit_empty = true)                                                                     \
	F(form_limit, limit, TENANT, "its rate limit", .omit_empty = true)                        \
	F(u32, max_flows, TENANT, "the limit of its concurrent flows", .omit_empty = true)        \
	F(string, mirror, TENANT, "the device that gets a copy of its flows", .omit_empty = true) \
	F(form_inspect, inspect, TENANT, "the inspector that must pass its flows",                \
	  .omit_empty = true)                                                                     \
	F(string, until, TENANT, "when it ends", .omit_empty = true)                              \
	F(string, duration, TENANT, "how long it lasts", .key = "for", .omit_empty = true)        \
	F(string, schedule, TENANT, "the hours in which it holds", .omit_empty = true)            \
	F(optional_string, comment, TENANT, "its comment", .omit_empty = true)
RECORD_DECLARE(form_rule, FORM_RULE_FIELDS);

#define FORM_ASSERTION_FIELDS(F)                                                                \
	F(form_action, action, TENANT, "\"allow\" or \"drop\"")                                 \
	F(form_direction, direction, TENANT, "missing: from end to end", .omit_empty = true)    \
	F(form_operand_list, from, TENANT, "the sources; missing: any", .omit_empty = true)     \
	F(form_operand_list, to, TENANT, "the destinations; missing: any", .omit_empty = true)  \
	F(string_list, same, TENANT, "tags with equal values at both ends", .omit_empty = true) \
	F(string_list, different, TENANT, "tags of which one must differ", .omit_empty = true)  \
	F(form_item_list, service, TENANT, "the services; missing: any", .omit_empty = true)    \
	F(form_matches, matches, TENANT, "", .embedded = true)                                  \
	F(optional_string, comment, TENANT, "its comment", .omit_empty = true)
RECORD_DECLARE(form_assertion, FORM_ASSERTION_FIELDS);

#define FORM_GROUP_FIELDS(F)                \
	F(string, name, TENANT, "its name") \
	F(form_operand_list, members, TENANT, "its members, and then its exceptions")
RECORD_DECLARE(form_group, FORM_GROUP_FIELDS);

#define FORM_SERVICE_FIELDS(F)              \
	F(string, name, TENANT, "its name") \
	F(form_item_list, items, TENANT, "its protocols and ports", .omit_empty = true)
RECORD_DECLARE(form_service, FORM_SERVICE_FIELDS);

#define FORM_PROFILE_FIELDS(F)                                                     \
	F(string, name, TENANT, "its name")                                        \
	F(boolean_map, flags, TENANT, "the switches that it sets")                 \
	F(u64_map, limits, TENANT, "the limits that it sets")                      \
	F(optional_string_list, ethertypes, TENANT, "the EtherTypes that pass",    \
	  .omit_empty = true)                                                      \
	F(string, resync, TENANT, "how long migrated TCP flows may resynchronise", \
	  .omit_empty = true)                                                      \
	F(string_map, timeouts, TENANT, "durations, by the state of a flow")
RECORD_DECLARE(form_profile, FORM_PROFILE_FIELDS);

#define FORM_TIER_FIELDS(F)                                                           \
	F(string, name, TENANT, "its name")                                           \
	F(boolean, delegated, TENANT, "its selectors match only its own vports",      \
	  .omit_empty = true)                                                         \
	F(form_operand_list, applied_to, TENANT, "the vports that it is confined to", \
	  .omit_empty = true)                                                         \
	F(form_rule_list, rules, TENANT, "its rules, in their order")
RECORD_DECLARE(form_tier, FORM_TIER_FIELDS);

#define FORM_DEFAULT_FIELDS(F)                                           \
	F(form_action, action, TENANT, "the verdict if no rule matches") \
	F(boolean, log, TENANT, "it logs its verdicts", .omit_empty = true)
RECORD_DECLARE(form_default, FORM_DEFAULT_FIELDS);

#define FORM_DEFAULTS_FIELDS(F)                                         \
	F(form_default, in, TENANT, "towards a VM", .omit_empty = true) \
	F(form_default, out, TENANT, "from a VM", .omit_empty = true)
RECORD_DECLARE(form_defaults, FORM_DEFAULTS_FIELDS);

#define POLICY_MODEL_FIELDS(F)                                              \
	F(form_group_list, groups, TENANT, "the groups")                    \
	F(form_service_list, services, TENANT, "the services")              \
	F(form_profile_list, profiles, TENANT, "the profiles")              \
	F(form_tier_list, tiers, TENANT, "the tiers, with their rules")     \
	F(form_defaults, defaults, TENANT, "the default of each direction") \
	F(form_assertion_list, assertions, VIEWER, "the assertions", .omit_empty = true)
RECORD_DECLARE(policy_model, POLICY_MODEL_FIELDS);

/* Returns the JSON form of a policy. It points into the arena and into the policy. */
struct policy_model policy_json_form(struct arena *arena, const struct policy *policy);

#endif
