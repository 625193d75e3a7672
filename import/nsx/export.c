// SPDX-License-Identifier: GPL-2.0
/* Collects the objects of NSX from answers of its Policy API: the whole tree of
 * /policy/api/v1/infra, lists of single kinds and their pages, or a file that nests such lists. */
#include <fnmatch.h>

#include "import/nsx/export.h"
#include "import/nsx/spelling.h"
#include "common/base/addr.h"
#include "common/base/dict.h"
#include "common/base/util.h"

#define PAGES	  "(pages)"
#define LISTS_VMS "virtual_machines"
/* The resource types that only hold other objects. The hierarchical API's begin with "Child". */
#define CONTAINERS "Infra GlobalInfra Domain OrgRoot Org Project Vpc"

/* The resource types that count, and the JSON keys of lists whose objects may omit theirs. A
 * request that creates objects has no paths: `folder` is where they get theirs, below /infra. */
static const struct nsx_kind {
	const char *name;
	const char *key;
	const char *folder;
} kinds[] = {
	{"SecurityPolicy", "security_policies", NULL},
	{"Rule", "rules", NULL},
	{"Group", "groups", "domains/default/groups"},
	{"Service", "services", "services"},
	{"Segment", "segments", "segments"},
	{"SegmentPort", "segment_ports", NULL},
	{"VirtualMachine", LISTS_VMS, NULL},
	{"VirtualNetworkInterface", "vifs", NULL},
	{"PolicyContextProfile", "context_profiles", "context-profiles"},
	{"PolicyFirewallScheduler", "firewall_schedulers", "firewall-schedulers"},
	{"GatewayPolicy", "gateway_policies", NULL},
	{"RedirectionPolicy", "redirection_policies", NULL},
	{"PolicyExcludeList", "exclude_list", NULL},
};

/* ---- Fields ---------------------------------------------------------------------------------- */

bool nsx_text_is(const json_t *object, const char *key, const char *wanted)
{
	return strcasecmp(json_text_or(object, key, ""), wanted) == 0;
}

bool nsx_flag(const json_t *object, const char *key, bool wanted)
{
	const json_t *value = json_object_get(object, key);

	return nsx_text_is(object, key, wanted ? "true" : "false") ||
	       (json_is_boolean(value) && json_is_true(value) == wanted);
}

json_int_t nsx_number(const json_t *object, const char *key)
{
	const char *text = json_text(object, key);

	if (text)
		return strtoll(text, NULL, 10);
	return json_number(object, key);
}

const char *nsx_name(const json_t *object)
{
	const char *id = json_text_or(object, "id", json_text_or(object, "path", "?"));

	return json_text_or(object, "display_name", id);
}

bool nsx_is_any(const json_t *list)
{
	for (size_t i = 0; i < json_array_size(list); i++)
		if (!strcasecmp(string_or(json_string_value(json_array_get(list, i)), ""), "ANY"))
			return true;
	return !list || json_is_null(list) || (json_is_array(list) && !json_array_size(list));
}

const char *nsx_tenant_of(struct arena *arena, const char *path)
{
	return string_or(nsx_vpc_of(arena, path), nsx_project_of(arena, path));
}

bool nsx_space_is_known(const char *path)
{
	static const char *const spaces[] = {"/infra", "/global-infra", "/orgs/*/projects/*/infra",
					     "/orgs/*/projects/*/vpcs/*"};

	if (!path || fnmatch("/*", path, FNM_PATHNAME) == 0)
		return true;
	for (size_t i = 0; i < ARRAY_SIZE(spaces); i++)
		if (fnmatch(spaces[i], path, FNM_PATHNAME | FNM_LEADING_DIR) == 0)
			return true;
	return false;
}

/* ---- Reading --------------------------------------------------------------------------------- */

static const struct nsx_kind *kind_named(const char *name)
{
	/* These are a VPC's segments. */
	if (streq(name, "VpcSubnet"))
		name = "Segment";
	if (streq(name, "VpcSubnetPort"))
		name = "SegmentPort";
	for (size_t i = 0; name && i < ARRAY_SIZE(kinds); i++)
		if (streq(kinds[i].name, name))
			return &kinds[i];
	return NULL;
}

static const char *kind_of_list(const char *key)
{
	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
		if (streq(kinds[i].key, key))
			return kinds[i].name;
	return NULL;
}

/* Returns the path of a container that is an organisation, a project or a VPC, or else `outer`. */
static const char *space_within(struct firewall *firewall, const json_t *json, const char *outer)
{
	const char *type = json_text_or(json, "target_type", json_text(json, "resource_type"));
	const char *id = json_text_or(json, "id", "?");

	if (streq(type, "Org"))
		return import_text(firewall, "/orgs/%s", id);
	if (streq(type, "Project"))
		return import_text(firewall, "%s" NSX_PROJECTS "%s",
				   *outer ? outer : "/orgs/default", id);
	if (streq(type, "Vpc"))
		return import_text(firewall, "%s" NSX_VPCS "%s", outer, id);
	return outer;
}

static void take_object(struct firewall *firewall, const struct nsx_kind *kind, json_t *object,
			const char *space)
{
	const char *id = json_text(object, "id"), *folder = kind->folder;
	const bool is_in_vpc = strstr(space, NSX_VPCS);

	if (*space && streq(kind->name, "SecurityPolicy"))
		folder = "domains/default/security-policies";
	if (folder && is_in_vpc)
		folder = basename(folder);
	if (folder && id && !json_text(object, "path"))
		json_object_set_new(
			object, "path",
			json_sprintf("%s%s/%s/%s", space, is_in_vpc ? "" : "/infra", folder, id));
	json_array_append(json_object_get(firewall->nsx, kind->name), object);
}

/* `listed` is the type of the objects that state none. `space` is the path of the project or VPC
 * that contains them, or "". */
static void collect(struct firewall *firewall, const char *file, json_t *json, const char *listed,
		    const char *space)
{
	const char *type = json_text(json, "resource_type"), *key;
	const struct nsx_kind *kind = kind_named(string_or(type, listed));
	/* The "rules" of a load balancer are none of the firewall. */
	const bool is_container =
		!type || begins_with(type, "Child") || word_listed(CONTAINERS, type);
	json_t *value;
	size_t i;

	json_array_foreach (json, i, value)
		collect(firewall, file, value, listed, space);
	if (!json_is_object(json) || nsx_flag(json, "marked_for_delete", true))
		return;
	if (json_is_array(json_object_get(json, "results"))) {
		json_array_append_new(json_object_get(firewall->nsx, PAGES),
				      json_pack("{s:s, s:O}", "file", file, "page", json));
		collect(firewall, file, json_object_get(json, "results"), listed, space);
		return;
	}
	if (kind)
		take_object(firewall, kind, json, space);
	if (kind && streq(kind->name, "Segment"))
		collect(firewall, file, json_object_get(json, "children"), NULL, space);
	if (kind)
		return;
	space = space_within(firewall, json, space);
	json_object_foreach (json, key, value) {
		if (is_container && streq(key, LISTS_VMS))
			json_object_set_new(firewall->nsx, key, json_true());
		collect(firewall, file, value, is_container ? kind_of_list(key) : NULL, space);
	}
}

int read_nsx_json(struct firewall *firewall, const char *file, const json_t *root)
{
	if (!firewall->nsx) {
		firewall->nsx = must_have(json_pack("{s:[]}", PAGES));
		for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
			json_object_set_new(firewall->nsx, kinds[i].name, json_array());
	}
	collect(firewall, printable_text(firewall, file), (json_t *)root, NULL, "");
	return 0;
}

/* ---- Pages ----------------------------------------------------------------------------------- */

/* The pages of the lists of one resource type. Only a list's first page is sure to have its length,
 * and only the last may lack a cursor. */
struct paged_lists {
	const char *file; /* one with a page that is known to be a part; NULL: there is none */
	LIST_OF(json_int_t) lengths;
	struct hash_table objects;
};

static const char *identity_of(struct arena *arena, const json_t *object)
{
	const char *id = json_text_or(object, "external_id", json_text(object, "path"));

	if (!id)
		return arena_printf(arena, "%p", (const void *)object);
	return arena_printf(arena, "%s %s", json_text_or(object, "owner_vm_id", ""), id);
}

/* Returns "" for a page with several types. */
static const char *type_of_page(const json_t *results)
{
	const char *type = json_text_or(json_array_get(results, 0), "resource_type", "");

	for (size_t i = 1; i < json_array_size(results); i++)
		if (!streq(type, json_text_or(json_array_get(results, i), "resource_type", "")))
			return "";
	return type;
}

static void count_page(struct arena *arena, struct paged_lists *lists, const json_t *entry)
{
	const json_t *page = json_object_get(entry, "page");
	const json_t *results = json_object_get(page, "results"), *object;
	const json_int_t length = nsx_number(page, "result_count");
	bool is_known = false;
	size_t i;

	if (length && length <= (json_int_t)json_array_size(results))
		return;
	if (length || (json_text_or(page, "cursor", "")[0] && json_array_size(results)))
		lists->file = json_text(entry, "file");
	list_for_each (known, &lists->lengths)
		if (*known == length)
			is_known = true;
	if (length && !is_known)
		*list_push(arena, &lists->lengths) = length;
	json_array_foreach (results, i, object)
		hash_table_add_name(arena, &lists->objects, identity_of(arena, object), lists);
}

static void diagnose_missing_pages(struct firewall *firewall, const struct paged_lists *lists)
{
	unsigned long long wanted = 0;

	list_for_each (length, &lists->lengths)
		wanted += (unsigned long long)*length;
	if (lists->file && !wanted)
		diagnose(
			firewall, RANK_WIDER, lists->file,
			"has a page of a longer list, whose first page is missing: give all pages");
	else if (lists->objects.nr < wanted)
		diagnose(firewall, RANK_WIDER, lists->file,
			 "has a page of a list of %llu objects, of which the files have %zu: give "
			 "all pages",
			 wanted, (size_t)lists->objects.nr);
}

static void check_pages(struct firewall *firewall)
{
	_cleanup_arena_ struct arena arena = {};
	LIST_OF(struct paged_lists *) all = {};
	struct hash_table by_type = {};
	const json_t *entry;
	size_t i;

	json_array_foreach (json_object_get(firewall->nsx, PAGES), i, entry) {
		const char *type =
			type_of_page(json_object_get(json_object_get(entry, "page"), "results"));
		struct paged_lists *lists = hash_table_find_name(&by_type, type);

		if (!lists) {
			lists = hash_table_add_name(&arena, &by_type, type,
						    arena_new(&arena, struct paged_lists, 1));
			*list_push(&arena, &all) = lists;
		}
		count_page(&arena, lists, entry);
	}
	list_for_each (lists, &all)
		diagnose_missing_pages(firewall, *lists);
}

/* ---- Links ----------------------------------------------------------------------------------- */

const json_t *nsx_objects(const struct nsx_export *export, const char *kind)
{
	return json_object_get(export->firewall->nsx, kind);
}

const json_t *nsx_find(const struct nsx_export *export, const char *kind, const char *path)
{
	char key[1024];

	if (!path || (size_t)snprintf(key, sizeof(key), "%s %s", kind, path) >= sizeof(key))
		return NULL;
	return hash_table_find_name(&export->by_path, key);
}

struct json_list nsx_parts(const struct nsx_export *export, const json_t *object, const char *key,
			   const char *kind)
{
	struct arena *arena = &export->firewall->arena;
	struct json_list parts = {};
	const json_t *part;
	size_t i;

	json_array_foreach (json_object_get(object, key), i, part)
		*list_push(arena, &parts) = part;
	json_array_foreach (json_object_get(object, "children"), i, part)
		if (json_object_get(part, kind) && !nsx_flag(part, "marked_for_delete", true))
			*list_push(arena, &parts) = json_object_get(part, kind);
	return parts;
}

struct json_list nsx_rules_of(const struct nsx_export *export, const json_t *section)
{
	struct json_list rules = nsx_parts(export, section, "rules", "Rule");
	const struct json_list *apart =
		hash_table_find_name(&export->rules_by_parent, json_text_or(section, "path", "?"));

	for (size_t i = 0, own = rules.nr; apart && !own && i < apart->nr; i++)
		*list_push(&export->firewall->arena, &rules) = apart->items[i];
	return rules;
}

/* Warns if two objects have the same path, but differ in the field `content`. */
static void index_paths(struct nsx_export *export, const char *kind, const char *content)
{
	struct firewall *firewall = export->firewall;
	json_t *object;
	size_t i;

	json_array_foreach (nsx_objects(export, kind), i, object) {
		const char *path = json_text(object, "path");
		const json_t *own = json_object_get(object, content), *first;

		if (!path)
			continue;
		first = hash_table_add_name(&firewall->arena, &export->by_path,
					    import_text(firewall, "%s %s", kind, path), object);
		if (own && json_object_get(first, content) &&
		    !json_equal(own, json_object_get(first, content)))
			diagnose(firewall, RANK_WIDER, path,
				 "is the path of two objects that differ, and the first stands for "
				 "both");
	}
}

static void index_rules(struct nsx_export *export)
{
	struct arena *arena = &export->firewall->arena;
	const json_t *rule;
	size_t i;

	json_array_foreach (nsx_objects(export, "Rule"), i, rule) {
		struct json_list *rules = hash_table_add_name(
			arena, &export->rules_by_parent, json_text_or(rule, "parent_path", ""),
			arena_new(arena, struct json_list, 1));

		*list_push(arena, rules) = rule;
	}
}

/* Of the VMs whose names dfw spells alike, the first one that runs gets that name. */
static void spell_vms(struct nsx_export *export)
{
	struct arena *arena = &export->firewall->arena;
	struct hash_table owners = {};

	list_for_each (vm, &export->vms) {
		(*vm)->spelt = nsx_spell_name(arena, (*vm)->name);
		if (!nsx_text_is((*vm)->json, "power_state", "VM_STOPPED"))
			hash_table_add_name(arena, &owners, (*vm)->spelt, *vm);
	}
	list_for_each (vm, &export->vms)
		if (hash_table_add_name(arena, &owners, (*vm)->spelt, *vm) != *vm)
			(*vm)->spelt = nsx_spell_namesake(
				arena, (*vm)->spelt,
				json_text_or((*vm)->json, "external_id", (*vm)->name));
}

static void add_vms(struct nsx_export *export)
{
	struct arena *arena = &export->firewall->arena;
	const json_t *json;
	size_t i;

	json_array_foreach (nsx_objects(export, "VirtualMachine"), i, json) {
		struct nsx_vm *vm = arena_new(arena, struct nsx_vm, 1);
		const char *id = json_text(json, "external_id");

		*vm = (struct nsx_vm){.json = json, .name = nsx_name(json)};
		/* Overlapping pages repeat a VM. */
		if (id && hash_table_add_name(arena, &export->vms_by_id, id, vm) != vm)
			continue;
		hash_table_add_name(arena, &export->vms_by_name, vm->name, vm);
		*list_push(arena, &export->vms) = vm;
	}
	spell_vms(export);
	export->lists_vms = export->vms.nr || json_object_get(export->firewall->nsx, LISTS_VMS);
}

static void add_vm_addresses(struct arena *arena, struct nsx_vm *vm, const json_t *texts)
{
	const json_t *text;
	size_t i;

	json_array_foreach (texts, i, text) {
		struct dfw_addr address;

		if (addr_parse(string_or(json_string_value(text), ""), &address) < 0 ||
		    !addr_is_unicast(&address) || addr_is_link_local6(&address) ||
		    begins_with(json_string_value(text), "169.254."))
			continue;
		string_list_add(arena, &vm->ips,
				addr_format(&address, arena_alloc(arena, ADDR_TEXT_LEN)));
	}
}

/* Returns the paths of the segments, by the ids of their ports' attachments. */
static struct hash_table index_attachments(const struct nsx_export *export)
{
	struct hash_table segments = {};
	const json_t *port;
	size_t i;

	json_array_foreach (nsx_objects(export, "SegmentPort"), i, port) {
		const char *id = json_text(json_object_get(port, "attachment"), "id");

		if (id && json_text(port, "parent_path"))
			hash_table_add_name(&export->firewall->arena, &segments, id,
					    (void *)json_text(port, "parent_path"));
	}
	return segments;
}

static void add_interface(struct arena *arena, struct nsx_vm *vm, const json_t *nic,
			  const struct hash_table *segments)
{
	const json_t *info;
	size_t i;

	if (json_text(nic, "mac_address"))
		string_list_add(arena, &vm->macs,
				arena_lower(arena, json_text(nic, "mac_address")));
	json_array_foreach (json_object_get(nic, "ip_address_info"), i, info)
		add_vm_addresses(arena, vm, json_object_get(info, "ip_addresses"));
	string_list_add(
		arena, &vm->segments,
		hash_table_find_name(segments, json_text_or(nic, "lport_attachment_id", "")));
}

static void add_interfaces(struct nsx_export *export)
{
	const struct hash_table segments = index_attachments(export);
	const json_t *nic;
	size_t i;

	json_array_foreach (nsx_objects(export, "VirtualNetworkInterface"), i, nic) {
		struct nsx_vm *vm = hash_table_find_name(&export->vms_by_id,
							 json_text_or(nic, "owner_vm_id", ""));

		if (vm)
			add_interface(&export->firewall->arena, vm, nic, &segments);
	}
}

/* The VMs have all that counts of these objects, which are a quarter of an export's memory. */
static void free_interfaces(struct firewall *firewall)
{
	const json_t *entry;
	size_t i;

	json_array_foreach (json_object_get(firewall->nsx, PAGES), i, entry)
		json_array_clear(json_object_get(json_object_get(entry, "page"), "results"));
	json_array_clear(json_object_get(firewall->nsx, "VirtualNetworkInterface"));
}

static struct nsx_export link_objects(struct firewall *firewall)
{
	struct nsx_export export = {.firewall = firewall};

	check_pages(firewall);
	index_paths(&export, "Group", "expression");
	index_paths(&export, "Service", "service_entries");
	index_paths(&export, "Segment", "subnets");
	index_paths(&export, "SecurityPolicy", "category");
	index_paths(&export, "PolicyContextProfile", "attributes");
	index_paths(&export, "PolicyFirewallScheduler", "time_interval");
	index_rules(&export);
	add_vms(&export);
	add_interfaces(&export);
	free_interfaces(firewall);
	return export;
}

struct nsx_export nsx_export_of(struct firewall *firewall)
{
	if (!firewall->nsx_export) {
		firewall->nsx_export = arena_new(&firewall->arena, struct nsx_export, 1);
		*firewall->nsx_export = link_objects(firewall);
	}
	return *firewall->nsx_export;
}
