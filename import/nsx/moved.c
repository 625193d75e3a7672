// SPDX-License-Identifier: GPL-2.0
/* Writes the addresses of the VMs that have moved into their groups, for NSX's hierarchical API. */
#include "import/nsx/moved.h"
#include "common/base/addr.h"
#include "common/base/log.h"
#include "import/nsx/writer.h"
#include "policy/compile/vport_bitmaps.h"
#include "policy/language/model.h"

#define CRITERION_ID "dfw-moved"
#define DOMAINS	     "/domains/"

/* ---- The criterion --------------------------------------------------------------------------- */

/* Returns its index in the group's expression, or else the expression's length. */
static size_t find_criterion(const json_t *expression)
{
	size_t at = 0;

	while (at < json_array_size(expression) &&
	       !streq(json_text(json_array_get(expression, at), "id"), CRITERION_ID))
		at++;
	return at;
}

static bool has_criterion(const json_t *group)
{
	const json_t *expression = json_object_get(group, "expression");

	return find_criterion(expression) < json_array_size(expression);
}

/* Also removes the OR before it, or else that behind it. */
static void remove_criterion(json_t *group)
{
	json_t *expression = json_object_get(group, "expression");
	const size_t at = find_criterion(expression);

	if (json_array_remove(expression, at) == 0)
		json_array_remove(expression, at ? at - 1 : 0);
}

static void add_criterion(json_t *group, const struct string_list *addresses)
{
	json_t *expression = json_object_get(group, "expression");

	if (!json_is_array(expression))
		json_object_set_new(group, "expression", expression = json_array());
	if (json_array_size(expression))
		json_array_append_new(expression, json_pack("{s:s, s:s}", "resource_type",
							    "ConjunctionOperator",
							    "conjunction_operator", "OR"));
	json_array_append_new(expression,
			      json_pack("{s:s, s:s, s:o}", "resource_type", "IPAddressExpression",
					"id", CRITERION_ID, "ip_addresses",
					record_encode(string_list, addresses)));
}

void nsx_forget_moved(struct firewall *firewall)
{
	json_t *group;
	size_t i;

	json_array_foreach (json_object_get(firewall->nsx, "Group"), i, group)
		remove_criterion(group);
}

/* ---- The groups ------------------------------------------------------------------------------ */

struct moved_group {
	const json_t *json;
	const char *name; /* in the translation; NULL: it is no rule's end, or selects no VMs */
	bool had_criterion;
};

struct moved_groups {
	LIST_OF(struct moved_group);
};

static void note_ends(struct nsx_writer *writer, const json_t *rule, struct string_set *paths)
{
	static const char *const keys[] = {"source_groups", "destination_groups"};
	const json_t *path;
	size_t i;

	for (size_t k = 0; k < ARRAY_SIZE(keys); k++)
		json_array_foreach (json_object_get(rule, keys[k]), i, path)
			if (nsx_find(&writer->export, "Group", json_string_value(path)))
				string_set_add(paths, json_string_value(path));
}

/* Addresses count only as sources and destinations, and NSX refuses them in some other uses. */
static void translate_ends(struct nsx_writer *writer, struct moved_groups *groups)
{
	static const char *const kinds[] = {"SecurityPolicy", "GatewayPolicy"};
	_cleanup_dict_ struct string_set paths = {};
	const json_t *section;
	size_t i;

	for (size_t k = 0; k < ARRAY_SIZE(kinds); k++) {
		json_array_foreach (nsx_objects(&writer->export, kinds[k]), i, section) {
			const struct json_list rules = nsx_rules_of(&writer->export, section);

			list_for_each (rule, &rules)
				note_ends(writer, *rule, &paths);
		}
	}
	list_for_each (one, groups) {
		const char *path = json_text_or(one->json, "path", "");
		const struct nsx_group *group =
			dict_remove(&paths, path) ? nsx_group(writer, path) : NULL;

		if (group && group->selects_vms)
			one->name = group->name;
	}
}

/* Parses the translation of the groups that rules have as their ends. Returns 0 or fail(). */
static int parse_groups(struct firewall *firewall, struct moved_groups *groups,
			struct policy **policy)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_(document_free) struct document document = {};
	_cleanup_free_ char *text = NULL, *error = NULL;
	struct nsx_writer writer = {firewall, &document, .export = nsx_export_of(firewall)};
	const json_t *json;
	size_t i;

	if (!writer.export.lists_vms)
		return fail(-EINVAL, "give the list of VMs as a file, too");
	json_array_foreach (nsx_objects(&writer.export, "Group"), i, json)
		*list_push(&firewall->arena, groups) =
			(struct moved_group){json, .had_criterion = has_criterion(json)};
	if (!groups->nr)
		return fail(-EINVAL, "the files have no groups of NSX");
	nsx_forget_moved(firewall);
	document_begin(&document, firewall);
	nsx_survey_vms(&writer);
	translate_ends(&writer, groups);
	text = document_text(&document, &error);
	if (!text)
		return fail(-EINVAL, "%s",
			    string_or(firewall->refusal,
				      string_or(error, "the groups cannot be translated")));
	if (document_parse((const char *[]){text, NULL}, policy, &errors) < 0)
		return fail(-EINVAL, "the groups cannot be translated");
	return 0;
}

static struct string_list addresses_of(struct vport_bitmaps *vms, const struct policy *policy,
				       const char *name)
{
	const struct operand operand = {.kind = OPERAND_GROUP,
					.group = (struct group *)policy_group(policy, name)};
	const uint64_t *members = vport_bitmap_of(vms, &operand);
	_cleanup_dict_ struct string_set texts = {};
	char text[ADDR_TEXT_LEN];

	for (size_t i = next_set_bit(members, 0, vms->nr); i < vms->nr;
	     i = next_set_bit(members, i + 1, vms->nr))
		for (size_t k = 0; k < vms->items[i].nr_addresses; k++)
			string_set_add(&texts, addr_format(&vms->items[i].addresses[k], text));
	return dict_sorted_keys(vms->arena, &texts);
}

/* ---- The body -------------------------------------------------------------------------------- */

/* Returns the array for the groups of a domain. A reference leaves the domain itself unchanged. */
static json_t *children_of_domain(json_t *body, const char *domain)
{
	json_t *references = json_object_get(body, "children"), *reference;
	size_t i;

	json_array_foreach (references, i, reference)
		if (streq(json_text(reference, "id"), domain))
			return json_object_get(reference, "children");
	reference = must_have(json_pack("{s:s, s:s, s:s, s:[]}", "resource_type",
					"ChildResourceReference", "id", domain, "target_type",
					"Domain", "children"));
	json_array_append_new(references, reference);
	return json_object_get(reference, "children");
}

static void write_group(struct arena *arena, const json_t *json,
			const struct string_list *addresses, const char *root,
			struct nsx_moved *result)
{
	const char *path = json_text_or(json, "path", ""), *domain = strstr(path, DOMAINS);
	const char *own_root = arena_copy(arena, path, domain ? (size_t)(domain - path) : 0);
	json_t *group;

	if (!domain || nsx_flag(json, "_system_owned", true))
		return;
	if (!streq(own_root, root)) {
		string_list_add(arena, &result->other_roots, own_root);
		return;
	}
	domain += strlen(DOMAINS);
	group = must_have(json_deep_copy(json));
	json_object_del(group, "children");
	if (addresses->nr)
		add_criterion(group, addresses);
	json_array_append_new(
		children_of_domain(result->body, arena_copy(arena, domain, strcspn(domain, "/"))),
		json_pack("{s:s, s:o}", "resource_type", "ChildGroup", "Group", group));
	result->nr_groups++;
}

int nsx_write_moved(struct firewall *firewall, const char *root, const struct policy_vport *vms,
		    size_t nr_vms, struct nsx_moved *result)
{
	_cleanup_policy_ struct policy *policy = NULL;
	struct arena *arena = &firewall->arena;
	struct moved_groups groups = {};
	struct vport_bitmaps bitmaps;
	const int r = parse_groups(firewall, &groups, &policy);

	if (r < 0)
		return r;
	if (vport_bitmaps_init(&bitmaps, arena, policy, vms, nr_vms))
		return fail(-EINVAL, "two vports have the same name: see `dfwctl status`");
	*result = (struct nsx_moved){
		.body = arena_take_json(arena, must_have(json_pack("{s:s, s:[]}", "resource_type",
								   "Infra", "children")))};
	list_for_each (group, &groups) {
		struct string_list addresses = {};

		if (group->name)
			addresses = addresses_of(&bitmaps, policy, group->name);
		if (addresses.nr || group->had_criterion)
			write_group(arena, group->json, &addresses, root, result);
	}
	return 0;
}
