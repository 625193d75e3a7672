// SPDX-License-Identifier: GPL-2.0
/* Holds the import of random NSX estates against the evaluator. Usage: import_nsx [SEED [COUNT]] */
#include "import/nsx/verify.h"
#include "import/assets.h"
#include "import/nsx/inventory.h"
#include "import/nsx/spelling.h"
#include "selftests/support/nsx_estate.h"
#include "selftests/support/check.h"

#define VMS 12

static char *imported(struct firewall *firewall, const json_t *objects)
{
	_cleanup_free_ char *error = NULL;
	char *policy;

	*firewall = (struct firewall){};
	read_nsx_json(firewall, "estate", objects);
	policy = write_policy(firewall, &error);
	if (!policy)
		printf("# %s\n", string_or(error, "no policy"));
	return policy;
}

#define PROJECT "/orgs/default/projects/x"
#define VPC	PROJECT "/vpcs/v"

static void add_attached_vm(json_t *objects, const char *name, const char *address,
			    const char *port_type, const char *segment)
{
	json_array_append_new(objects,
			      json_pack("{s:s, s:s, s:s}", "resource_type", "VirtualMachine",
					"display_name", name, "external_id", name));
	json_array_append_new(objects, json_pack("{s:s, s:s, s:s, s:[{s:[s]}]}", "resource_type",
						 "VirtualNetworkInterface", "owner_vm_id", name,
						 "lport_attachment_id", name, "ip_address_info",
						 "ip_addresses", address));
	json_array_append_new(objects, json_pack("{s:s, s:s, s:{s:s}}", "resource_type", port_type,
						 "parent_path", segment, "attachment", "id", name));
}

static void add_section_for_all(json_t *objects, const char *path, const char *action)
{
	json_array_append_new(
		objects, json_pack("{s:s, s:s, s:s, s:s, s:[{s:s, s:s}]}", "resource_type",
				   "SecurityPolicy", "id", basename(path), "path", path, "category",
				   "Application", "rules", "id", "r", "action", action));
}

static bool has_warned(const struct firewall *firewall)
{
	list_for_each (diagnostic, &firewall->diagnostics)
		if (diagnostic->rank < RANK_APPROXIMATE && !streq(diagnostic->place, "--verify") &&
		    !strstr(diagnostic->text, "DHCP"))
			return true;
	return false;
}

static bool agrees(struct firewall *firewall, const char *policy)
{
	const struct verification *result = nsx_verify(firewall, policy);

	if (result && result->differences.nr)
		printf("# %s: %s\n", result->differences.items[0].flow,
		       result->differences.items[0].rule);
	return result && result->flows > 1000 && !result->differences.nr;
}

/* The policy was imported before these VMs existed. */
static bool agrees_on_later_vms(const json_t *objects, const char *policy)
{
	_cleanup_(firewall_free) struct firewall firewall = {};
	_cleanup_json_ json_t *more = json_copy((json_t *)objects);

	for (unsigned int n = VMS + 1; n < VMS + 5; n++)
		json_array_append_new(more,
				      json_pack("{s:s, s:o, s:o, s:[{s:s, s:s}]}", "resource_type",
						"VirtualMachine", "external_id",
						json_sprintf("id%u", n), "display_name",
						json_sprintf("%s%u", ONE_OF("Web", "dB"), n),
						"tags", "scope", ONE_OF("ENV", "new", ""), "tag",
						ONE_OF("Prod", "CI-42", "TEST")));
	read_nsx_json(&firewall, "estate", more);
	return agrees(&firewall, policy);
}

static bool inventory_is_read_back(struct firewall *firewall)
{
	const struct nsx_export export = nsx_export_of(firewall);
	const char *text = nsx_inventory_text(&export);
	struct assets assets;

	if (assets_read(&firewall->arena, "inventory", text, strlen(text),
			&(struct asset_columns){}, &assets) < 0 ||
	    assets.nr != VMS)
		return false;
	for (size_t i = 0; i < VMS; i++) {
		const struct string_map tags = nsx_tags_of(&export, export.vms.items[i]);

		list_for_each (tag, &tags)
			if (!streq(string_map_get(&assets.items[i].tags, tag->key), tag->value))
				return false;
		if (assets.items[i].ips.nr != ((i + 1) % 3 ? 1U : 2U))
			return false;
	}
	return true;
}

static json_t *condition(const char *member_type, const char *key)
{
	return json_pack("{s:s, s:s, s:s, s:s, s:s}", "resource_type", "Condition", "member_type",
			 member_type, "key", key, "operator", "EQUALS", "value", "web");
}

/* Imports two rules for the VMs that meet both criteria: one allows, and one drops. */
static char *imported_for_both(struct firewall *firewall, json_t *one, json_t *other)
{
	_cleanup_json_ json_t *objects = json_pack(
		"{s:[{s:s, s:[o, {s:s, s:s}, o]}], s:[{s:s, s:[s], s:[{s:s}, {s:s}]}]}", "groups",
		"path", "/both", "expression", one, "resource_type", "ConjunctionOperator",
		"conjunction_operator", "AND", other, "security_policies", "category",
		"Application", "scope", "/both", "rules", "action", "ALLOW", "action", "DROP");

	return imported(firewall, objects);
}

/* Whether the allowance is left out, and the denial is reported as one of all traffic. */
static bool leaves_out_both(json_t *one, json_t *other)
{
	_cleanup_(firewall_free) struct firewall firewall = {};
	_cleanup_free_ char *policy = imported_for_both(&firewall, one, other);

	list_for_each (diagnostic, &firewall.diagnostics)
		if (diagnostic->rank == RANK_BLOCKING)
			return policy && !strstr(policy, ": allow");
	return false;
}

int main(int argc, char **argv)
{
	const unsigned int first = argc > 1 ? (unsigned int)atoi(argv[1]) : 1;
	const unsigned int count = argc > 2 ? (unsigned int)atoi(argv[2]) : 10;

	TEST("the policy decides as NSX does, also for later VMs, unless the import has warned")
	{
		unsigned int nr_warned = 0;

		for (unsigned int seed = first; seed < first + count; seed++) {
			_cleanup_(firewall_free) struct firewall firewall = {};
			_cleanup_json_ json_t *objects = NULL;
			_cleanup_free_ char *policy = NULL;

			random_state = seed;
			objects = estate_draw(VMS, 6);
			policy = imported(&firewall, objects);
			if (has_warned(&firewall))
				nr_warned++;
			else if (!CHECK(policy && agrees(&firewall, policy) &&
					agrees_on_later_vms(objects, policy)))
				printf("# seed %u\n", seed);
			CHECK(inventory_is_read_back(&firewall));
		}
		printf("# %u of %u imports have warned\n", nr_warned, count);
		CHECK_LT(nr_warned, count / 4 + 1);
	}
	TEST("an AND with a criterion that is not translated selects nothing, with a warning")
	{
		_cleanup_(firewall_free) struct firewall firewall = {};
		_cleanup_json_ json_t *tag = condition("VirtualMachine", "Tag");
		_cleanup_json_ json_t *unknown = condition("VirtualMachine", "NodeType");
		_cleanup_json_ json_t *addresses =
			json_pack("{s:[{s:s, s:[s]}]}", "expressions", "resource_type",
				  "IPAddressExpression", "ip_addresses", "10.0.0.1");
		_cleanup_free_ char *policy = imported_for_both(
			&firewall, json_incref(tag), condition("VirtualMachine", "Name"));

		CHECK(policy && strstr(policy, ": allow"));
		CHECK(leaves_out_both(json_incref(tag), json_incref(unknown)));
		CHECK(leaves_out_both(json_incref(unknown), json_incref(tag)));
		CHECK(leaves_out_both(json_incref(tag), condition("Segment", "Tag")));
		CHECK(leaves_out_both(json_incref(tag), json_incref(addresses)));
		CHECK(leaves_out_both(json_incref(addresses), json_incref(tag)));
	}
	TEST("the evaluator keeps a VPC's rules to its VMs, as the import does")
	{
		_cleanup_(firewall_free) struct firewall firewall = {};
		_cleanup_json_ json_t *objects = json_array();
		_cleanup_free_ char *policy = nullptr;
		const struct verification *result;

		add_attached_vm(objects, "in", "10.0.0.1", "VpcSubnetPort", VPC "/subnets/s");
		add_attached_vm(objects, "out", "10.0.0.2", "SegmentPort",
				PROJECT "/infra/segments/s");
		add_section_for_all(objects, VPC "/security-policies/p", "ALLOW");
		add_section_for_all(objects, PROJECT "/infra/default-layer3-section", "DROP");
		policy = imported(&firewall, objects);
		result = nsx_verify(&firewall, policy);
		if (CHECK(result)) {
			CHECK_EQ(result->differences.nr, 0);
			CHECK_LT(0, result->passed);
			CHECK_LT(result->passed, result->flows);
		}
	}
	TEST("a wrong policy is found out")
	{
		_cleanup_(firewall_free) struct firewall firewall = {};
		_cleanup_json_ json_t *objects = NULL;
		const struct verification *result;

		random_state = 1;
		objects = estate_draw(VMS, 6);
		free(imported(&firewall, objects));
		result = nsx_verify(&firewall, "default allow\n");
		CHECK(result && result->differences.nr > 0 &&
		      result->differences.items[0].passes == WIDER_IS_POLICY);
	}
	return check_done();
}
