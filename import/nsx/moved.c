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

/* The limits of NSX. */
constexpr size_t MAX_ADDRESSES = 4000;	   /* in one criterion; some releases take 6,000 */
constexpr size_t MAX_STATIC_MEMBERS = 500; /* of a group */
constexpr size_t MAX_OBJECTS = 5000;	   /* in one PATCH */
constexpr size_t MAX_GLOBAL_OBJECTS = 1000;

/* ---- The criterion --------------------------------------------------------------------------- */

static bool is_own_criterion(const json_t *criterion)
{
	const char *id = json_text_or(criterion, "id", "");

	return streq(id, CRITERION_ID) || begins_with(id, CRITERION_ID "-");
}

static bool has_criterion(const json_t *group)
{
	const json_t *criterion;
	size_t i;

	json_array_foreach (json_object_get(group, "expression"), i, criterion)
		if (is_own_criterion(criterion))
			return true;
	return false;
}

/* Also removes the OR before each, or else that behind it. */
static void remove_criteria(json_t *group)
{
	json_t *expression = json_object_get(group, "expression");

	for (size_t at = json_array_size(expression); at-- > 0;) {
		if (!is_own_criterion(json_array_get(expression, at)))
			continue;
		json_array_remove(expression, at);
		json_array_remove(expression, at ? at - 1 : 0);
	}
}

/* Appends an empty criterion, the group's `nr`th of dfw, and returns its array of addresses. */
static json_t *add_criterion(json_t *group, unsigned int nr)
{
	json_t *expression = json_object_get(group, "expression"), *addresses = json_array();
	json_t *id = nr > 1 ? json_sprintf(CRITERION_ID "-%u", nr) : json_string(CRITERION_ID);

	if (!json_is_array(expression))
		json_object_set_new(group, "expression", expression = json_array());
	if (json_array_size(expression))
		json_array_append_new(expression, json_pack("{s:s, s:s}", "resource_type",
							    "ConjunctionOperator",
							    "conjunction_operator", "OR"));
	json_array_append_new(expression, must_have(json_pack("{s:s, s:o, s:o}", "resource_type",
							      "IPAddressExpression", "id", id,
							      "ip_addresses", addresses)));
	return addresses;
}

/* A criterion takes the addresses of only one family. */
static void add_criteria(json_t *group, const struct string_list *addresses)
{
	json_t *of_family[2] = {};
	unsigned int nr = 0;

	list_for_each (address, addresses) {
		const bool v6 = strchr(*address, ':');

		if (!of_family[v6] || json_array_size(of_family[v6]) == MAX_ADDRESSES)
			of_family[v6] = add_criterion(group, ++nr);
		json_array_append_new(of_family[v6], json_string(*address));
	}
}

/* Counts the expressions of addresses, and the members that are given by a path or an id. */
static size_t count_static_members(const json_t *expression)
{
	const json_t *item;
	size_t i, nr = 0;

	json_array_foreach (expression, i, item) {
		if (json_object_get(item, "ip_addresses") || json_object_get(item, "mac_addresses"))
			nr++;
		nr += json_array_size(json_object_get(item, "paths"));
		nr += json_array_size(json_object_get(item, "external_ids"));
		nr += count_static_members(json_object_get(item, "expressions"));
	}
	return nr;
}

void nsx_forget_moved(struct firewall *firewall)
{
	json_t *group;
	size_t i;

	json_array_foreach (json_object_get(firewall->nsx, "Group"), i, group)
		remove_criteria(group);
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

struct patch_writer {
	struct nsx_export export;
	const char *root;
	struct string_set excluded; /* the paths of the exclusion list's groups, and of theirs */
	size_t nr_objects;	    /* in the last body */
	struct nsx_moved *result;
};

static void note_excluded(struct patch_writer *writer, const json_t *paths, unsigned int depth)
{
	const json_t *path, *item;
	size_t i, k;

	json_array_foreach (paths, i, path) {
		const json_t *group = nsx_find(&writer->export, "Group", json_string_value(path));

		if (!group || depth > NSX_MAX_NESTING ||
		    !string_set_add(&writer->excluded, json_string_value(path)))
			continue;
		json_array_foreach (json_object_get(group, "expression"), k, item)
			note_excluded(writer, json_object_get(item, "paths"), depth + 1);
	}
}

/* Returns why NSX would refuse the changed group, and with it the whole request, or NULL. */
static const char *refusal_of(const struct patch_writer *writer, const json_t *group)
{
	const char *path = json_text_or(group, "path", "");

	if (nsx_flag(group, "_system_owned", true))
		return "NSX owns it";
	if (!streq(json_text_or(group, "_protection", "NOT_PROTECTED"), "NOT_PROTECTED"))
		return "another principal protects it";
	if (!strstr(path, DOMAINS))
		return "it is in a VPC, or otherwise in no domain";
	if (has_criterion(group) && dict_has(&writer->excluded, path))
		return "a group of the exclusion list can have no addresses";
	if (count_static_members(json_object_get(group, "expression")) > MAX_STATIC_MEMBERS)
		return "it would have more than 500 static members";
	return nullptr;
}

static void begin_body(struct patch_writer *writer)
{
	json_array_append_new(
		writer->result->bodies,
		must_have(json_pack("{s:s, s:[]}", "resource_type", "Infra", "children")));
	writer->nr_objects = 1;
}

static void append_group(struct patch_writer *writer, const char *domain, json_t *group)
{
	const size_t max = streq(writer->root, "/global-infra") ? MAX_GLOBAL_OBJECTS : MAX_OBJECTS;
	json_t *bodies = writer->result->bodies, *children;

	/* The group may need a reference to its domain. */
	if (writer->nr_objects + 2 > max)
		begin_body(writer);
	children = children_of_domain(json_array_get(bodies, json_array_size(bodies) - 1), domain);
	writer->nr_objects += json_array_size(children) ? 1 : 2;
	json_array_append_new(
		children, json_pack("{s:s, s:O}", "resource_type", "ChildGroup", "Group", group));
	writer->result->nr_groups++;
}

static void write_group(struct patch_writer *writer, const json_t *json,
			const struct string_list *addresses)
{
	struct arena *arena = &writer->export.firewall->arena;
	const char *path = json_text_or(json, "path", ""), *domain = strstr(path, DOMAINS),
		   *refusal;
	const char *own_root = domain ? arena_copy(arena, path, (size_t)(domain - path)) : nullptr;
	_cleanup_json_ json_t *group = must_have(json_deep_copy(json));

	json_object_del(group, "children");
	add_criteria(group, addresses);
	refusal = refusal_of(writer, group);
	if (refusal) {
		*list_push(arena, &writer->result->left_out) = (struct string_entry){
			printable_text(writer->export.firewall, path), refusal};
	} else if (!streq(own_root, writer->root)) {
		string_list_add(arena, &writer->result->other_roots, own_root);
	} else {
		domain += strlen(DOMAINS);
		append_group(writer, arena_copy(arena, domain, strcspn(domain, "/")), group);
	}
}

int nsx_write_moved(struct firewall *firewall, const char *root, const struct policy_vport *vms,
		    size_t nr_vms, struct nsx_moved *result)
{
	_cleanup_policy_ struct policy *policy = NULL;
	struct arena *arena = &firewall->arena;
	struct moved_groups groups = {};
	struct patch_writer writer = {.root = root, .result = result};
	struct vport_bitmaps bitmaps;
	const json_t *list;
	size_t i;
	const int r = parse_groups(firewall, &groups, &policy);

	if (r < 0)
		return r;
	if (vport_bitmaps_init(&bitmaps, arena, policy, vms, nr_vms))
		return fail(-EINVAL, "two vports have the same name: see `dfwctl status`");
	*result = (struct nsx_moved){.bodies = arena_take_json(arena, must_have(json_array()))};
	writer.export = nsx_export_of(firewall);
	json_array_foreach (nsx_objects(&writer.export, "PolicyExcludeList"), i, list)
		note_excluded(&writer, json_object_get(list, "members"), 0);
	begin_body(&writer);
	list_for_each (group, &groups) {
		struct string_list addresses = {};

		if (group->name)
			addresses = addresses_of(&bitmaps, policy, group->name);
		if (addresses.nr || group->had_criterion)
			write_group(&writer, group->json, &addresses);
	}
	dict_clear(&writer.excluded);
	return 0;
}
