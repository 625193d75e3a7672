/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_NSX_ESTATE_H
#define SELFTESTS_NSX_ESTATE_H

/*
 * Draws an estate of NSX from random_state, as the objects of its Policy API. VM N, from 1 on, has
 * the id "idN". Its NIC K has the MAC 02:00:00:00:77+K:N and the address 10.77.K.N.
 */
#include "common/base/json.h"
#include "common/base/util.h"
#include "selftests/support/classifier/random.h"

#define ESTATE_GROUPS  10
#define ESTATE_PROJECT "/orgs/default/projects/shop/infra"
#define ONE_OF(...) \
	one_of((const char *[]){__VA_ARGS__}, ARRAY_SIZE(((const char *[]){__VA_ARGS__})))

static const uint16_t estate_ports[] = {22, 80, 443, 5432};

static inline const char *one_of(const char *const *texts, size_t nr)
{
	return texts[below((uint32_t)nr)];
}

static inline const char *estate_scope(void)
{
	return ONE_OF("env", "Env", "app", "dfw-zone", "cost;center", "");
}

static inline const char *estate_tag(void)
{
	return ONE_OF("prod", "PROD", "preprod", "test", "ci-41", "Web Server", "a,b");
}

static inline json_t *estate_vm(unsigned int n)
{
	json_t *tags = json_array();

	for (uint32_t i = below(4); i > 0; i--)
		json_array_append_new(tags, json_pack("{s:s, s:s}", "scope", estate_scope(), "tag",
						      estate_tag()));
	return json_pack("{s:s, s:o, s:o, s:o, s:{s:s}}", "resource_type", "VirtualMachine",
			 "external_id", json_sprintf("id%u", n), "display_name",
			 json_sprintf("%s%u%s", ONE_OF("web", "DB-", "db ", "shop"), n,
				      ONE_OF("", ".prod", "_prod", ".corp.example")),
			 "tags", tags, "guest_info", "os_name",
			 ONE_OF("Microsoft Windows Server 2019 (64-bit)", "Debian GNU/Linux 12"));
}

static inline void estate_add_nic(json_t *objects, unsigned int vm, unsigned int nic,
				  const char *segment)
{
	_cleanup_json_ json_t *id = json_sprintf("port%u-%u", vm, nic);

	json_array_append_new(
		objects,
		json_pack("{s:s, s:o, s:O, s:o, s:[{s:[o, s]}]}", "resource_type",
			  "VirtualNetworkInterface", "owner_vm_id", json_sprintf("id%u", vm),
			  "lport_attachment_id", id, "mac_address",
			  json_sprintf("02:00:00:00:%02x:%02x", 0x77 + nic, vm), "ip_address_info",
			  "ip_addresses", json_sprintf("10.77.%u.%u", nic, vm), "fe80::1"));
	json_array_append_new(objects,
			      json_pack("{s:s, s:s, s:{s:O}}", "resource_type", "SegmentPort",
					"parent_path", segment, "attachment", "id", id));
}

/* The last groups belong to the project. */
static inline json_t *estate_group_path(unsigned int n)
{
	return json_sprintf("%s/domains/default/groups/g%u",
			    n + 2 >= ESTATE_GROUPS ? ESTATE_PROJECT : "/infra", n);
}

static inline json_t *estate_condition(void)
{
	const char *operator=
		ONE_OF("EQUALS", "EQUALS", "NOTEQUALS", "CONTAINS", "STARTSWITH", "ENDSWITH");
	const char *key = ONE_OF("Tag", "Tag", "Tag", "Name", "OSName"), *scope = estate_scope();
	json_t *value;

	if (streq(key, "Name"))
		value = json_string(ONE_OF("db", "db ", ".prod", "_prod", "WEB1", "shop2.prod"));
	else if (streq(key, "OSName"))
		value = json_string(ONE_OF("windows server", "Debian", "Debian GNU/Linux 12"));
	else if (scope[0])
		value = json_sprintf("%s|%s", scope,
				     below(4) ? estate_tag() : ONE_OF("", "ci-", "b S"));
	else
		value = json_string(estate_tag());
	return json_pack("{s:s, s:s, s:s, s:s, s:o}", "resource_type", "Condition", "member_type",
			 "VirtualMachine", "key", key, "operator", operator, "value", value);
}

static inline json_t *estate_conjunction(const char *word)
{
	return json_pack("{s:s, s:s}", "resource_type", "ConjunctionOperator",
			 "conjunction_operator", word);
}

static inline json_t *estate_criterion(unsigned int group, unsigned int nr_vms)
{
	switch (below(8)) {
	case 0:
		return json_pack("{s:s, s:[s]}", "resource_type", "IPAddressExpression",
				 "ip_addresses",
				 ONE_OF("10.77.0.0/30", "10.77.0.3-10.77.0.6", "10.77.0.200",
					"10.77.1.0/24"));
	case 1:
		return json_pack("{s:s, s:s, s:[o, s]}", "resource_type", "ExternalIDExpression",
				 "member_type", "VirtualMachine", "external_ids",
				 json_sprintf("id%u", 1 + below(nr_vms)), "deleted");
	case 2:
		return json_pack("{s:s, s:[o]}", "resource_type", "PathExpression", "paths",
				 group ? estate_group_path(below(group))
				       : json_string("/infra/segments/front"));
	case 3:
		return json_pack("{s:s, s:[o, o, o]}", "resource_type", "NestedExpression",
				 "expressions", estate_condition(), estate_conjunction("AND"),
				 estate_condition());
	default:
		return estate_condition();
	}
}

static inline json_t *estate_group(unsigned int n, unsigned int nr_vms)
{
	json_t *expression = json_pack("[o]", estate_criterion(n, nr_vms));

	while (below(3) == 0) {
		json_array_append_new(expression, estate_conjunction("OR"));
		json_array_append_new(expression, estate_criterion(n, nr_vms));
	}
	return json_pack("{s:s, s:o, s:o, s:o}", "resource_type", "Group", "id",
			 json_sprintf("g%u", n), "path", estate_group_path(n), "expression",
			 expression);
}

static inline json_t *estate_groups(unsigned int percent_any)
{
	if (below(100) < percent_any)
		return json_pack("[s]", "ANY");
	return json_pack("[o]", estate_group_path(below(ESTATE_GROUPS)));
}

static inline json_t *estate_rule(unsigned int n, bool may_jump)
{
	json_t *rule = json_pack("{s:o, s:i, s:s, s:s}", "id", json_sprintf("r%u", n),
				 "sequence_number", (int)(below(100) * 10 + n), "action",
				 ONE_OF("ALLOW", "ALLOW", "DROP", "REJECT"), "direction",
				 ONE_OF("IN_OUT", "IN_OUT", "IN", "OUT"));

	json_object_set_new(rule, "source_groups", estate_groups(25));
	json_object_set_new(rule, "destination_groups", estate_groups(25));
	json_object_set_new(rule, "scope", estate_groups(70));
	if (may_jump && below(4) == 0)
		json_object_set_new(rule, "action", json_string("JUMP_TO_APPLICATION"));
	if (below(8) == 0) {
		json_object_set_new(rule, "source_groups", estate_groups(0));
		json_object_set_new(rule, "sources_excluded", json_true());
	}
	if (below(4))
		json_object_set_new(
			rule, "service_entries",
			json_pack(
				"[{s:s, s:s, s:[o]}]", "resource_type", "L4PortSetServiceEntry",
				"l4_protocol", "TCP", "destination_ports",
				json_sprintf("%u", estate_ports[below(ARRAY_SIZE(estate_ports))])));
	return rule;
}

static inline json_t *estate_section(unsigned int n)
{
	const char *category = ONE_OF("Emergency", "Infrastructure", "Environment", "Application");
	const char *space = ONE_OF("/infra", "/infra", "/global-infra", ESTATE_PROJECT);
	json_t *rules = json_array();

	for (unsigned int i = below(3) + 1; i > 0; i--)
		json_array_append_new(rules, estate_rule(i, streq(category, "Environment")));
	return json_pack("{s:s, s:o, s:o, s:s, s:i, s:o, s:o}", "resource_type", "SecurityPolicy",
			 "id", json_sprintf("s%u", n), "path",
			 json_sprintf("%s/domains/default/security-policies/s%u", space, n),
			 "category", category, "sequence_number", (int)(below(100) * 100 + n),
			 "scope", estate_groups(85), "rules", rules);
}

/* Returns a new array of all objects. Each third VM has two NICs, and each fourth is in the
 * project. */
static inline json_t *estate_draw(unsigned int nr_vms, unsigned int nr_sections)
{
	json_t *objects =
		json_pack("[{s:s, s:s}, {s:s, s:s, s:s, s:i, s:[{s:s, s:s}]}]", "resource_type",
			  "Segment", "id", "front", "resource_type", "SecurityPolicy", "id",
			  "default-layer3-section", "category", "Application", "sequence_number", 0,
			  "rules", "id", "default", "action", ONE_OF("ALLOW", "DROP"));

	for (unsigned int vm = 1; vm <= nr_vms; vm++) {
		json_array_append_new(objects, estate_vm(vm));
		estate_add_nic(objects, vm, 0,
			       vm % 4 ? ONE_OF("/infra/segments/front", "/infra/segments/back")
				      : ESTATE_PROJECT "/segments/own");
		if (vm % 3 == 0)
			estate_add_nic(objects, vm, 1, "/infra/segments/back");
	}
	for (unsigned int n = 0; n < ESTATE_GROUPS; n++)
		json_array_append_new(objects, estate_group(n, nr_vms));
	for (unsigned int n = 0; n < nr_sections; n++)
		json_array_append_new(objects, estate_section(n));
	if (below(4) == 0)
		json_array_append_new(objects,
				      json_pack("{s:s, s:o}", "resource_type", "PolicyExcludeList",
						"members", estate_groups(0)));
	return objects;
}

#endif
