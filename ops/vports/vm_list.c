// SPDX-License-Identifier: GPL-2.0
/* Lists the VMs of the cluster, and says where each of their settings comes from. */
#include "common/base/dict.h"
#include "libdfw/model/vports/vm.h"
#include "libdfw/model/vports/vm_identity.h"
#include "ops/policy/revisions.h"
#include "ops/vports/vms.h"
#include "ops/vports/vport_view.h"
#include "policy/followed.h"
#include "libdfw/store/vm_facts.h"
#include "libdfw/store/vports.h"
#include "ops/rpc/instance.h"
#include "ops/status/vport_lag.h"
#include "libdfw/control/request.h"
#include "policy/identity_tags.h"

RECORD_DEFINE(vm_setting, VM_SETTING_FIELDS);
RECORD_DEFINE(vm_settings, VM_SETTINGS_FIELDS);
RECORD_DEFINE(vm_info, VM_INFO_FIELDS);
RECORD_DEFINE(vm_list_arguments, VM_LIST_ARGUMENTS_FIELDS);
RECORD_DEFINE(vm_show_arguments, VM_SHOW_ARGUMENTS_FIELDS);

static json_t *json_of_vport(struct arena *arena, const struct vport_info *vport)
{
	return arena_take_json(arena, record_encode(vport_info, vport));
}

static const char *overridden_value(const struct vm_overrides *overrides, const char *key)
{
	list_for_each (override, overrides)
		if (streq(override->key, key))
			return override->platforms;
	return NULL;
}

struct vm_setting_list vm_settings_of_vport(struct arena *arena, const struct vport_info *vport)
{
	const char *follower = string_map_get(&vport->status.settings.tags, FOLLOW_TAG);
	const json_t *json = json_of_vport(arena, vport);
	const struct vm_record record = vm_record_of_json(arena, json);
	const struct string_map in_force = settings_read(arena, json);
	const struct vm_overrides overrides = vm_record_overrides(arena, &record);
	struct vm_setting_list list = {};

	list_for_each (entry, &in_force) {
		struct vm_setting setting = {
			.setting = entry->key, .value = entry->value, .source = SOURCE_OPERATOR};
		const bool is_operators = vm_record_get(&record, entry->key);

		if (!is_operators && streq(entry->key, "profile") &&
		    streq(entry->value, DEFAULT_PROFILE))
			continue;
		if (follower && !is_operators)
			setting.source = follower;
		if (!is_operators && record.origin &&
		    string_map_get(&record.origin->settings, entry->key))
			setting.source =
				arena_printf(arena, POLICY_MACHINE "%s", record.origin->machine);
		if (!is_operators && record.original &&
		    string_map_get(&record.original->settings, entry->key))
			setting.source = SOURCE_ORIGINAL;
		if (follower)
			setting.overrides = overridden_value(&overrides, entry->key);
		if (setting_is_nics(entry->key) ||
		    (record.version && string_map_get(&record.nic, entry->key)))
			setting.vport = vport->name;
		*list_push(arena, &list) = setting;
	}
	return list;
}

/* ---- vm-list --------------------------------------------------------------------------------- */

struct listed_nics {
	LIST_OF(const struct vport_info *);
	struct vm_nic first;
	bool is_selected;
	bool is_partial; /* the VM has further NICs, which the caller must not see */
};

static size_t count_equal(const struct vm_setting_list *list, const struct vm_setting *setting)
{
	size_t nr = 0;

	list_for_each (other, list)
		if (record_equal(vm_setting, other, setting))
			nr++;
	return nr;
}

/* A setting that all NICs have from the same source is listed once, and without a vport. */
static struct vm_setting_list merge_settings(struct arena *arena, const struct listed_nics *nics)
{
	struct vm_setting_list *each = arena_new(arena, struct vm_setting_list, nics->nr);
	struct vm_setting_list shared = {}, single = {};

	for (size_t i = 0; i < nics->nr; i++)
		each[i] = vm_settings_of_vport(arena, nics->items[i]);
	for (size_t i = 0; i < nics->nr; i++) {
		list_for_each (setting, &each[i]) {
			struct vm_setting one = *setting;
			size_t nr = 0;

			for (size_t k = 0; k < nics->nr; k++)
				nr += count_equal(&each[k], setting);
			if (nr < nics->nr)
				one.vport = nics->items[i]->name;
			if (one.vport || i == 0)
				*list_push(arena, one.vport ? &single : &shared) = one;
		}
	}
	list_for_each (setting, &single)
		*list_push(arena, &shared) = *setting;
	return shared;
}

/* Returns the settings that are in force on all the NICs. */
static struct string_map common_settings(struct arena *arena, const struct listed_nics *nics)
{
	struct string_map common = settings_read(arena, json_of_vport(arena, nics->items[0]));

	for (size_t i = 1; i < nics->nr; i++) {
		const struct string_map own =
			settings_read(arena, json_of_vport(arena, nics->items[i]));

		for (size_t k = common.nr; k > 0; k--)
			if (!streq(string_map_get(&own, common.items[k - 1].key),
				   common.items[k - 1].value))
				settings_put(arena, &common, common.items[k - 1].key, NULL);
	}
	return common;
}

static void describe_identity(struct arena *arena, struct vm_info *vm, const struct vport_info *nic)
{
	const struct string_map *tags = &nic->status.settings.tags;

	vm->uuid = string_or(string_map_get(tags, UUID_TAG), identity_uuid_of_id(arena, vm->id));
	vm->has_owners |= string_map_get(tags, OWNERS_TAG) != nullptr;
	if (string_map_get(tags, DOUBT_TAG))
		vm->may_be = string_or(string_map_get(tags, ORIGINAL_TAG), vm->name);
}

static struct vm_info describe_vm(struct arena *arena, const struct listed_nics *nics)
{
	struct vm_info vm = {
		.name = nics->first.vm, .id = nics->first.vm_id, .partial = nics->is_partial};
	json_t *json = arena_take_json(arena, must_have(json_pack("{s:{}}", "tags")));
	const struct string_map common = common_settings(arena, nics);
	struct vm_record_list records = {};

	list_for_each (nic, nics) {
		*list_push(arena, &vm.vports) = (*nic)->name;
		string_list_add(arena, &vm.hosts, (*nic)->status.host);
		describe_identity(arena, &vm, *nic);
		*list_push(arena, &records) = vm_record_of_json(arena, json_of_vport(arena, *nic));
		vm.version = MAX(vm.version, records.items[records.nr - 1].version);
	}
	settings_write(&common, json);
	record_decode(vm_settings, json, arena, &vm.in_force);
	vm.by_operator = vm_record_of_nics(arena, &records, true).vm;
	vm.settings = merge_settings(arena, nics);
	return vm;
}

static bool is_hidden_from_tenants(const char *key)
{
	const struct record_field *field = field_find(&type_vport_settings, key);

	return field && field->visibility != VISIBLE_TO_TENANT;
}

/* The keys of settings are data, so the table of fields cannot hide them. A value of the VM that a
 * tenant's NICs override may be meant for another tenant's NIC. */
static void narrow_to_tenant(struct arena *arena, struct vm_info *vm)
{
	struct vm_setting_list settings = {};
	struct string_map by_operator = {};

	list_for_each (setting, &vm->settings)
		if (!is_hidden_from_tenants(setting->setting))
			*list_push(arena, &settings) = *setting;
	list_for_each (setting, &settings) {
		const char *value = string_map_get(&vm->by_operator, setting->setting);

		if (!vm->partial || streq(value, setting->value))
			settings_put(arena, &by_operator, setting->setting, value);
	}
	vm->settings = settings;
	vm->by_operator = by_operator;
}

/* The registry may lack a change that was made a moment ago. It serves if the host is away. */
static void ask_owners(const struct dfw_context *context, struct arena *arena,
		       struct listed_nics *nics)
{
	list_for_each (nic, nics) {
		const struct vport_show_arguments arguments = {(*nic)->name};
		struct vport_details *shown = arena_new(arena, struct vport_details, 1);

		if (!(*nic)->status.host || (*nic)->status.cluster.lost)
			continue;
		if (operation_invoke(vport_show, context, arena, &arguments, shown) < 0) {
			failure_forget();
			continue;
		}
		shown->vport.status.host = (*nic)->status.host;
		if (streq(shown->vport.status.uuid, (*nic)->status.uuid))
			*nic = &shown->vport;
	}
}

/* dfwd has derived a later record than the registry has if the vport's host is away, or has only
 * just taken a change. */
static void take_derived(struct db *db, struct arena *arena, struct vport_info *vport)
{
	struct vport_status *status = &vport->status;
	const uint32_t version = status->record ? status->record->version : 0;
	json_t *entry;

	if (!status->host || store_get_newer_vport(db, arena, status->uuid, version, &entry) < 0)
		return;
	record_decode(vport_settings, entry, arena, &status->settings);
	record_decode(optional_vm_record, json_object_get(entry, "record"), arena, &status->record);
}

static struct vm_nic nic_of_vport(struct arena *arena, const struct vport_info *vport)
{
	const struct vm_nic nic = {.vport = vport->name,
				   .vm = vport->status.settings.vm,
				   .vm_id = vport->status.settings.vm_id};

	return vm_nic_complete(arena, nic);
}

static int by_name_and_id(const void *left, const void *right)
{
	const struct vm_info *a = left, *b = right;

	if (!streq(a->name, b->name))
		return strcmp(a->name, b->name);
	return strcmp(a->id, b->id);
}

/* Describes the VM with this name. If that is NULL, describes those that `only` asks for.
 * For an editor, only its own NICs exist. */
static int describe_vms(const struct dfw_context *context, struct arena *arena, const char *name,
			const struct vm_list_arguments *only, struct vm_info_list *result)
{
	const struct string_list *ids = &only->ids;
	_cleanup_dict_ struct string_set wanted = {};
	_cleanup_dict_ DICT_OF(struct listed_nics) vms = {};
	const struct policy_view *view = context->view;
	struct vport_info_list vports;
	struct vm_selection named = {};
	_cleanup_db_ struct db *db = NULL;
	struct vm_nics known = {};
	int r = operation_invoke(vport_list, context, arena, NULL, &vports);

	if (r < 0)
		return r;
	if (!context->local && !context->host)
		store_open_vports(context->instance, &db);
	list_for_each (id, ids)
		string_set_add(&wanted, *id);
	list_for_each (vport, &vports) {
		struct listed_nics *nics;
		struct vm_nic nic;

		if (streq(vport->status.settings.type, TYPE_HOST))
			continue;
		nic = nic_of_vport(arena, vport);
		if (ids->nr && !dict_has(&wanted, nic.vm_id))
			continue;
		nics = dict_ensure(&vms, nic.vm_id, free);
		if (view && !view->has_vport(view->data, vport->name)) {
			nics->is_partial = true;
			continue;
		}
		if (!name || streq(name, nic.vm) || streq(name, nic.vm_id))
			take_derived(db, arena, vport);
		nics->is_selected |= !only->select.nr || vport_is_selected(vport, &only->select);
		*list_push(arena, &known) = nic;
		if (!nics->nr)
			nics->first = nic;
		*list_push(arena, nics) = vport;
	}
	if (name)
		r = as_invalid(vm_select(arena, &known, name, false, &named));
	if (r < 0)
		return r;
	if (name && !named.nics.nr)
		return fail_with(CODED(NO_VPORT, .vport = name));
	dict_for_each (nics, &vms) {
		_cleanup_arena_ struct arena scratch = {};
		struct vm_info vm;

		if (!nics->is_selected ||
		    (name && !streq(nics->first.vm_id, named.nics.items[0].vm_id)))
			continue;
		if (name)
			ask_owners(context, arena, nics);
		vm = describe_vm(&scratch, nics);
		if (view)
			narrow_to_tenant(&scratch, &vm);
		record_copy(vm_info, arena, list_push(arena, result), &vm);
	}
	list_sort(result, by_name_and_id);
	return 0;
}

/* A VM that has had several ids is listed under its latest. */
static struct vm_info describe_gone_vm(struct arena *arena, const struct facts *facts)
{
	json_t *json = arena_take_json(arena, must_have(json_pack("{s:{}}", "tags")));
	const struct vm_record record = vm_record_of_facts(arena, facts, NULL);
	const struct fact *latest = NULL;
	struct vm_info vm = {.by_operator = record.vm};

	list_for_each (fact, facts)
		if (fact->value && begins_with(fact->key, FACT_BOUND_ID) &&
		    (!latest || fact->clock > latest->clock))
			latest = fact;
	if (latest) {
		vm.id = latest->key + strlen(FACT_BOUND_ID);
		vm.name = latest->value;
	}
	settings_write(&record.vm, json);
	record_decode(vm_settings, json, arena, &vm.in_force);
	return vm;
}

static int list_gone_vms(const struct dfw_context *context, struct arena *arena,
			 struct vm_info_list *result)
{
	_cleanup_db_ struct db *db = NULL;
	_cleanup_query_ struct db_query query = {};
	struct facts facts;
	int r = instance_check_state(context->instance);

	if (r == 0)
		r = store_open_vports(context->instance, &db);
	if (r < 0 || !db || context->view)
		return r;
	query = saved_facts_all(db);
	while (saved_facts_next(&query, arena, &facts)) {
		_cleanup_arena_ struct arena scratch = {};

		if (facts_below(&scratch, &facts, FACT_BOUND_ID).nr &&
		    !vm_facts_vports(db, &scratch, &facts).nr)
			*list_push(arena, result) = describe_gone_vm(arena, &facts);
	}
	list_sort(result, by_name_and_id);
	return query.error;
}

static int list_vms(const struct dfw_context *context, struct arena *arena,
		    const struct vm_list_arguments *arguments, struct vm_info_list *result)
{
	if (arguments->gone && (arguments->ids.nr || arguments->select.nr))
		return fail_invalid("give either \"gone\", or \"ids\" and selectors");
	if (arguments->gone)
		return list_gone_vms(context, arena, result);
	if (arguments->current && in_cluster(context->instance) &&
	    !vport_lag_catch_up(context, arena))
		reply_lacks(context, NULL, "this host lacks the latest vports of other hosts");
	return describe_vms(context, arena, NULL, arguments, result);
}

OPERATION_RUNS(vm_list, list_vms);

const struct operation operation_vm_list = {
	.name = "vm-list",
	.help = "list the VMs, with the source of each setting",
	.signature = signature_of_vm_list,
	.run = stub_vm_list,
};

static int show_vm(const struct dfw_context *context, struct arena *arena,
		   const struct vm_show_arguments *arguments, struct vm_info *result)
{
	struct vm_info_list vms = {};
	const int r =
		describe_vms(context, arena, arguments->name, &(struct vm_list_arguments){}, &vms);

	if (r == 0)
		*result = vms.items[0];
	return r;
}
OPERATION_RUNS(vm_show, show_vm);

const struct operation operation_vm_show = {
	.name = "vm-show",
	.help = "show a VM's settings, and where each comes from",
	.signature = signature_of_vm_show,
	.run = stub_vm_show,
};
