// SPDX-License-Identifier: GPL-2.0
/* Holds what `wave export` writes against the limits of NSX. */
#include "common/base/addr.h"
#include "common/base/json.h"
#include "import/nsx/moved.h"
#include "selftests/support/check.h"

static struct firewall firewall;
static json_t *objects;
static struct nsx_moved result;

static void begin(void)
{
	firewall_free(&firewall);
	firewall = (struct firewall){};
	objects = arena_take_json(&firewall.arena,
				  json_pack("[{s:s, s:s, s:[{s:s, s:s}]}]", "resource_type",
					    "VirtualMachine", "display_name", "web1", "tags",
					    "scope", "app", "tag", "web"));
}

/* Adds a group that selects the moved VM, and a rule that has it as its source. */
static json_t *add_group(const char *root, const char *id)
{
	const char *path = import_text(&firewall, "%s/domains/default/groups/%s", root, id);
	json_t *group = json_pack("{s:s, s:s, s:s, s:[{s:s, s:s, s:s, s:s, s:s}]}", "resource_type",
				  "Group", "id", id, "path", path, "expression", "resource_type",
				  "Condition", "member_type", "VirtualMachine", "key", "Tag",
				  "operator", "EQUALS", "value", "app|web");

	json_array_append_new(objects, group);
	json_array_append_new(objects, json_pack("{s:s, s:[{s:[s]}]}", "resource_type",
						 "SecurityPolicy", "rules", "source_groups", path));
	return group;
}

static void add_alternative(json_t *group, json_t *criterion)
{
	json_t *expression = json_object_get(group, "expression");

	json_array_append_new(expression, json_pack("{s:s}", "conjunction_operator", "OR"));
	json_array_append_new(expression, criterion);
}

/* The VM has one IPv6 address, and `nr_ipv4` others. */
static void export(const char *root, size_t nr_ipv4)
{
	struct dfw_addr *addresses = arena_new(&firewall.arena, struct dfw_addr, nr_ipv4 + 1);
	const struct policy_vport vm = {"web1", &(struct policy_tag){"app", "web"}, 1, addresses,
					.nr_addresses = nr_ipv4 + 1};

	for (size_t i = 0; i < nr_ipv4; i++)
		CHECK_EQ(addr_parse(import_text(&firewall, "10.0.%zu.%zu", i / 250, i % 250 + 1),
				    &addresses[i]),
			 0);
	CHECK_EQ(addr_parse("2001:db8::1", &addresses[nr_ipv4]), 0);
	read_nsx_json(&firewall, "estate", objects);
	CHECK_EQ(nsx_write_moved(&firewall, root, &vm, 1, &result), 0);
}

static json_t *children_of(const json_t *json)
{
	return json_object_get(json, "children");
}

static json_t *groups_in(size_t body)
{
	return children_of(json_array_get(children_of(json_array_get(result.bodies, body)), 0));
}

static json_t *first_written(void)
{
	return json_object_get(json_array_get(groups_in(0), 0), "Group");
}

/* Returns the numbers of addresses in the group's criteria, as text. */
static const char *sizes_in(const json_t *group)
{
	const char *text = "";
	const json_t *item;
	size_t i;

	json_array_foreach (json_object_get(group, "expression"), i, item)
		if (json_object_get(item, "ip_addresses"))
			text = import_text(&firewall, "%s %zu", text,
					   json_array_size(json_object_get(item, "ip_addresses")));
	return text;
}

static bool is_left_out(const char *id, const char *reason)
{
	list_for_each (group, &result.left_out)
		if (streq(basename(group->key), id))
			return strstr(group->value, reason);
	return false;
}

static json_t *static_members(size_t nr)
{
	json_t *ids = json_array();

	for (size_t i = 0; i < nr; i++)
		json_array_append_new(ids, json_sprintf("id-%zu", i));
	return json_pack("{s:s, s:s, s:o}", "resource_type", "ExternalIDExpression", "member_type",
			 "VirtualMachine", "external_ids", ids);
}

int main(void)
{
	TEST("a criterion has one family and at most 4,000 addresses, and the next export replaces "
	     "it")
	{
		_cleanup_json_ json_t *written = nullptr;

		begin();
		add_group("/infra", "web");
		export("/infra", 4001);
		written = json_incref(first_written());
		CHECK_TEXT(sizes_in(written), " 4000 1 1");
		begin();
		json_object_update(add_group("/infra", "web"), written);
		export("/infra", 2);
		CHECK_TEXT(sizes_in(first_written()), " 2 1");
		CHECK_EQ(json_array_size(json_object_get(first_written(), "expression")), 5);
	}
	TEST("the groups that NSX would refuse are left out, each with its reason")
	{
		json_t *excluded;

		begin();
		json_object_set_new(add_group("/infra", "plain"), "_protection",
				    json_string("NOT_PROTECTED"));
		json_object_set_new(add_group("/infra", "held"), "_protection",
				    json_string("REQUIRE_OVERRIDE"));
		json_object_set_new(add_group("/infra", "system"), "_system_owned", json_true());
		add_alternative(add_group("/infra", "fits"), static_members(498));
		add_alternative(add_group("/infra", "full"), static_members(499));
		excluded = add_group("/infra", "excluded");
		add_alternative(excluded,
				json_pack("{s:s, s:[O]}", "resource_type", "PathExpression",
					  "paths",
					  json_object_get(add_group("/infra", "inner"), "path")));
		json_array_append_new(objects, json_pack("{s:s, s:[O]}", "resource_type",
							 "PolicyExcludeList", "members",
							 json_object_get(excluded, "path")));
		export("/infra", 1);
		CHECK_EQ(json_array_size(groups_in(0)), 2);
		CHECK(is_left_out("held", "protects"));
		CHECK(is_left_out("system", "owns"));
		CHECK(is_left_out("full", "static members"));
		CHECK(is_left_out("excluded", "exclusion list"));
		CHECK(is_left_out("inner", "exclusion list"));
	}
	TEST("a request to a Global Manager has at most 1,000 objects, and a further one the rest")
	{
		begin();
		for (int i = 0; i < 1000; i++)
			add_group("/global-infra", import_text(&firewall, "g%d", i));
		export("/global-infra", 1);
		CHECK_EQ(json_array_size(result.bodies), 2);
		CHECK_LT(json_array_size(groups_in(0)), 999);
		CHECK_EQ(json_array_size(groups_in(0)) + json_array_size(groups_in(1)), 1000);
	}
	firewall_free(&firewall);
	return check_done();
}
