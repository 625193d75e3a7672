// SPDX-License-Identifier: GPL-2.0
/* The command `vm import`, which takes the tags of VMs, and machines outside, from an inventory. */
#include <ctype.h>

#include "ctl/cli/client.h"
#include "ctl/cli/options.h"
#include "ctl/cli/output.h"
#include "ctl/commands/vports/machine.h"
#include "common/base/hash_table.h"
#include "ctl/commands/vports/inventory_file.h"
#include "import/nsx/spelling.h"
#include "libdfw/model/vports/settings.h"
#include "policy/machine_tags.h"
#include "ops/vports/vms.h"
#include "ctl/commands/vports/vport.h"
#include "ctl/cli/remote.h"
#include "libdfw/model/policy/tag_spellings.h"
#include "ops/rpc/instance.h"

#define MAX_ERRORS 20 /* further ones are only counted */

#define RETAGGED_VM_FIELDS(F)                                     \
	F(string, name, OPERATOR, "name of the VM")               \
	F(string, id, OPERATOR, "its id")                         \
	F(string_map, before, OPERATOR, "the tags that it loses") \
	F(string_map, after, OPERATOR, "the tags that it gets")
RECORD_DECLARE(retagged_vm, RETAGGED_VM_FIELDS);
RECORD_DEFINE(retagged_vm, RETAGGED_VM_FIELDS);

#define IMPORTED_ASSETS_FIELDS(F)                                                      \
	F(boolean, changed, OPERATOR, "false: all was like this already")              \
	F(boolean, dry_run, OPERATOR, "true: nothing was changed", .omit_empty = true) \
	F(u32, rows, OPERATOR, "the number of rows in the file")                       \
	F(retagged_vm_list, vms, OPERATOR, "the VMs whose tags change")                \
	F(machine_change_list, machines, OPERATOR, "the machines outside that change") \
	F(string_list, notes, OPERATOR, "what was not used; dfwctl prints them on stderr")
COMMAND_RESULT_DECLARE(imported_assets, IMPORTED_ASSETS_FIELDS);
RECORD_DEFINE(imported_assets, IMPORTED_ASSETS_FIELDS);

/* The VMs that a name or an id may mean. */
struct vm_matches {
	LIST_OF(const struct vm_info *);
};

struct vm_import {
	const struct invocation *call;
	struct arena *arena;
	const char *file;
	struct hash_table vms_by_name;	  /* struct vm_matches, by name and by id */
	struct hash_table vms_by_stem;	  /* struct vm_info, also of those that are gone */
	struct hash_table vms_by_mac;	  /* struct vm_info */
	struct hash_table vms_by_machine; /* struct vm_info, by the machine that each is or was */
	struct hash_table machines_by_name;
	struct hash_table assets_by_id; /* the row for each VM or machine */
	size_t nr_errors;
	size_t nr_vms_with_addresses;
	struct string_list kept_tags;	    /* the platforms' tags whose cells are empty */
	struct string_list without_address; /* the VMs of another hypervisor that are left out */
	struct string_list finished;	    /* those that have moved in for good */
	struct string_list namesakes; /* the VMs that are called like a machine, and are another */
	struct vm_set_arguments vms;
	struct imported_assets result;
};

/* ---- Reading --------------------------------------------------------------------------------- */

/* Reads the values of an option: KEY=COLUMN, or a COLUMN that is its own key. */
static struct string_map given_tag_columns(const struct vm_import *import, const char *option)
{
	struct string_map columns = {};
	const char *value;

	for (size_t n = 0; (value = given_nth(import->call, option, n)); n++) {
		char *column = arena_strdup(import->arena, value);
		const char *key = strsep(&column, "=");

		*list_push(import->arena, &columns) =
			(struct string_entry){key, string_or(column, key)};
	}
	return columns;
}

static enum exit_status read_inventory_file(const struct vm_import *import, struct assets *assets)
{
	_cleanup_policy_ struct policy *policy =
		remote_api_in_use() ? NULL : policy_enforced(import->call->instance, 0);
	const struct tag_spellings spellings = tag_spellings_of(import->arena, policy);
	struct asset_columns columns = {
		.spellings = &spellings,
		.name = given_value(import->call, "--name"),
		.tags = given_tag_columns(import, "--tag"),
		.lists = given_tag_columns(import, "--list"),
		.network = given_value(import->call, "--network"),
	};
	const char *column;

	for (size_t n = 0; (column = given_nth(import->call, "--ip", n)); n++)
		*list_push(import->arena, &columns.ips) = column;
	for (size_t n = 0; (column = given_nth(import->call, "--mac", n)); n++)
		*list_push(import->arena, &columns.macs) = column;
	return inventory_file_read(import->arena, import->file, &columns, assets);
}

static void index_vm(struct vm_import *import, const char *name, const struct vm_info *vm)
{
	struct arena *arena = import->arena;
	struct vm_matches *matches = hash_table_add_name(arena, &import->vms_by_name, name,
							 arena_new(arena, struct vm_matches, 1));

	*list_push(arena, matches) = vm;
}

static void index_origin(struct vm_import *import, struct vm_info *vm)
{
	const char *machine = string_map_get(&vm->in_force.tags, MACHINE_TAG);
	struct arena *arena = import->arena;

	if (machine)
		hash_table_add_name(arena, &import->vms_by_machine, machine, vm);
	list_for_each (setting, &vm->settings) {
		struct string_list macs = {};

		if (streq(setting->setting, "macs"))
			macs = list_items(arena, setting->value);
		list_for_each (mac, &macs)
			hash_table_add_name(arena, &import->vms_by_mac, *mac, vm);
	}
}

/* Returns a name in lower case, and without a domain. */
static const char *stem_of(struct arena *arena, const char *name)
{
	char *stem = arena_copy(arena, name, strcspn(name, "."));

	for (char *letter = stem; *letter; letter++)
		*letter = (char)tolower((unsigned char)*letter);
	return stem;
}

/* `current` waits for the VMs that other hosts have only just got. */
static enum exit_status read_vms(struct vm_import *import, bool current)
{
	struct vm_info_list vms, gone = {};
	enum exit_status status =
		command_invoke(vm_list, import->call, import->arena,
			       &(struct vm_list_arguments){.current = current}, &vms);

	if (status == EXIT_DONE && current)
		status = command_invoke(vm_list, import->call, import->arena,
					&(struct vm_list_arguments){.gone = true}, &gone);
	if (status != EXIT_DONE)
		return status;
	/* A VM that is missing from the list would be taken for a machine outside. */
	if (answer_was_incomplete())
		return command_error("the list of VMs is incomplete; nothing was changed");
	import->vms_by_name = (struct hash_table){};
	list_for_each (vm, &vms) {
		index_vm(import, vm->id, vm);
		index_vm(import, vm->name, vm);
		index_origin(import, vm);
		hash_table_add_name(import->arena, &import->vms_by_stem,
				    stem_of(import->arena, vm->name), vm);
	}
	list_for_each (vm, &gone)
		hash_table_add_name(import->arena, &import->vms_by_stem,
				    stem_of(import->arena, vm->name), vm);
	return EXIT_DONE;
}

static enum exit_status read_fleet(struct vm_import *import, const struct assets *assets)
{
	struct machine_info_list machines;
	enum exit_status status = read_vms(import, false);

	if (status == EXIT_DONE)
		status = command_invoke(machine_list, import->call, import->arena, NULL, &machines);
	if (status != EXIT_DONE)
		return status;
	list_for_each (info, &machines)
		hash_table_add_name(import->arena, &import->machines_by_name, info->machine.name,
				    info);
	list_for_each (asset, assets)
		if (!hash_table_find_name(&import->vms_by_name, asset->name) &&
		    !hash_table_find_name(&import->machines_by_name,
					  machine_plain_name(asset->name)))
			return read_vms(import, true);
	return EXIT_DONE;
}

/* ---- Planning -------------------------------------------------------------------------------- */

static __attribute__((format(printf, 3, 4))) void refuse_asset(struct vm_import *import,
							       const struct asset *asset,
							       const char *format, ...)
{
	va_list arguments;

	if (++import->nr_errors > MAX_ERRORS)
		return;
	va_start(arguments, format);
	print_error("%s:%u: %s", import->file, asset->line,
		    arena_vprintf(import->arena, format, arguments));
	va_end(arguments);
}

/* Whether no earlier row has described the same VM or machine. */
static bool is_first_row(struct vm_import *import, const struct asset *asset, const char *id)
{
	const struct asset *first =
		hash_table_add_name(import->arena, &import->assets_by_id, id, (void *)asset);

	if (first != asset)
		refuse_asset(import, asset, "line %u describes \"%s\" already", first->line, id);
	return first == asset;
}

/* Returns the value that a tag has without an operator's setting, or NULL. */
static const char *platforms_value(const struct vm_info *vm, const char *setting_name)
{
	list_for_each (setting, &vm->settings) {
		if (setting->vport || !streq(setting->setting, setting_name))
			continue;
		return streq(setting->source, SOURCE_OPERATOR) ? setting->overrides
							       : setting->value;
	}
	return NULL;
}

static void plan_vm(struct vm_import *import, const struct asset *asset, const struct vm_info *vm)
{
	struct retagged_vm retagged = {.name = vm->name, .id = vm->id};
	struct vm_change change = {.name = vm->id};
	struct arena *arena = import->arena;

	if (!is_first_row(import, asset, vm->id))
		return;
	if (asset->ips.nr || (asset->network && asset->network[0]))
		import->nr_vms_with_addresses++;
	list_for_each (tag, &asset->tags) {
		const char *setting = arena_printf(arena, SETTING_TAG "%s", tag->key);
		const char *before = string_map_get(&vm->in_force.tags, tag->key);
		const char *after = string_or(tag->value, platforms_value(vm, setting));

		if (!tag->value && after && !string_map_get(&vm->by_operator, setting)) {
			*list_push(arena, &import->kept_tags) =
				arena_printf(arena, "%s=%s of %s", tag->key, after, vm->name);
			continue;
		}
		*list_push(arena, &change.tag_changes) = *tag;
		if (before && after && streq(before, after))
			continue;
		if (before)
			*list_push(arena, &retagged.before) =
				(struct string_entry){tag->key, before};
		if (after)
			*list_push(arena, &retagged.after) = (struct string_entry){tag->key, after};
	}
	if (change.tag_changes.nr)
		*list_push(arena, &import->vms.vms) = change;
	if (retagged.before.nr || retagged.after.nr)
		*list_push(arena, &import->result.vms) = retagged;
}

/* Returns all tags of a machine that NSX describes. Of a stopped VM, it knows only the own ones. */
static struct string_map *whole_tags(struct arena *arena, const struct asset *asset,
				     const struct machine *machine)
{
	struct string_map *tags = arena_new(arena, struct string_map, 1);

	list_for_each (tag, &machine->tags)
		if (!asset->ips.nr && begins_with(tag->key, NSX_TAG_PREFIX))
			*list_push(arena, tags) = *tag;
	list_for_each (tag, &asset->tags)
		settings_put(arena, tags, tag->key, tag->value);
	return tags;
}

/* Returns the machine's addresses after the row. Its primary one leaves those of other NICs. */
static struct string_list *addresses_after(struct arena *arena, const struct asset *asset,
					   const struct machine *machine)
{
	struct string_list *ips = arena_new(arena, struct string_list, 1);

	list_for_each (ip, &machine->ips)
		if (asset->has_only_primary_ip && machine->ips.nr > 1)
			string_list_add(arena, ips, *ip);
	list_for_each (ip, &asset->ips)
		string_list_add(arena, ips, *ip);
	return ips;
}

static struct machine_edit edit_of_machine(struct vm_import *import, struct asset *asset,
					   const struct machine *machine)
{
	struct arena *arena = import->arena;
	struct machine_edit edit = {
		.settings = {.name = machine->name, .network = asset->network},
		.place = arena_printf(arena, "%s:%u", import->file, asset->line),
	};

	if (asset->has_all_tags)
		edit.settings.tags = whole_tags(arena, asset, machine);
	else
		edit.settings.tag_changes = asset->tags;
	if (asset->has_ips)
		edit.settings.ips = addresses_after(arena, asset, machine);
	if (asset->macs.nr)
		edit.settings.macs = &asset->macs;
	return edit;
}

static void plan_machine(struct vm_import *import, struct asset *asset)
{
	struct arena *arena = import->arena;
	const char *name = machine_plain_name(asset->name);
	const struct machine_info *exists = hash_table_find_name(&import->machines_by_name, name);
	const struct machine machine = exists ? exists->machine : (struct machine){.name = name};
	const bool is_unknown = !exists && !asset->ips.nr && !asset->macs.nr;
	const struct vm_info *alike = NULL;

	/* MACs tell a machine from a VM with a similar name. */
	if (!asset->macs.nr)
		alike = hash_table_find_name(&import->vms_by_stem, stem_of(arena, asset->name));
	if (!machine.ips.nr && !asset->ips.nr && asset->is_from_hypervisor)
		*list_push(arena, &import->without_address) = asset->name;
	if (!given(import->call, "--outside") && exists)
		refuse_asset(import, asset, "%s is a machine outside, which needs --outside", name);
	else if (alike && !exists && !alike->vports.nr)
		refuse_asset(
			import, asset,
			"VM %s has no vport: if it is gone for good, run `dfwctl vm forget %s`",
			alike->name, alike->id);
	else if (alike && !exists)
		refuse_asset(import, asset,
			     "there is no VM \"%1$.80s\", but one called %2$s: write that name, "
			     "or " POLICY_MACHINE "%1$.80s for a machine outside",
			     asset->name, alike->name);
	else if (!given(import->call, "--outside"))
		refuse_asset(import, asset, "there is no VM \"%.80s\"", asset->name);
	else if (is_unknown && !asset->is_from_hypervisor)
		refuse_asset(import, asset,
			     "there is no VM \"%.80s\", and a machine outside needs an address",
			     asset->name);
	else if (!is_unknown &&
		 is_first_row(import, asset, arena_printf(arena, POLICY_MACHINE "%s", name)))
		*list_push(arena, &import->vms.machines) = edit_of_machine(import, asset, &machine);
}

static const struct vm_info *vm_with_mac(const struct vm_import *import, const struct asset *asset)
{
	list_for_each (mac, &asset->macs) {
		const struct vm_info *vm = hash_table_find_name(&import->vms_by_mac, *mac);

		if (vm)
			return vm;
	}
	return NULL;
}

/* Plans a row that describes a machine outside even if a VM has its name: it is one already, or it
 * runs on the other hypervisor. Returns false for any other row. */
static bool plan_original(struct vm_import *import, struct asset *asset)
{
	const struct machine_info *info =
		hash_table_find_name(&import->machines_by_name, asset->name);
	const struct vm_matches *vms = hash_table_find_name(&import->vms_by_name, asset->name);
	const bool runs_outside = asset->is_from_hypervisor && asset->macs.nr && asset->ips.nr;
	const bool is_namesake =
		info && vms && !(info->guest && streq(info->guest->id, vms->items[0]->id));

	if (!given(import->call, "--outside") || (!info && !runs_outside))
		return false;
	/* A row with nothing but tags may mean either. */
	if (is_namesake && !asset->ips.nr && !asset->is_from_hypervisor)
		return false;
	if (is_namesake)
		*list_push(import->arena, &import->namesakes) = vms->items[0]->id;
	plan_machine(import, asset);
	return true;
}

static void plan_asset(struct vm_import *import, struct asset *asset)
{
	const struct vm_matches *vms = hash_table_find_name(&import->vms_by_name, asset->name);
	const bool is_machine = hash_table_find_name(&import->machines_by_name, asset->name);
	const struct vm_info *moved = hash_table_find_name(&import->vms_by_machine, asset->name);
	const struct vm_info *copy = is_machine ? NULL : vm_with_mac(import, asset);

	/* The other hypervisor lists an original until it is deleted, with the tags that it had. */
	if (moved && !is_machine && asset->is_from_hypervisor) {
		*list_push(import->arena, &import->finished) = asset->name;
		return;
	}
	if (plan_original(import, asset))
		return;
	if (moved)
		plan_vm(import, asset, moved);
	else if (copy)
		plan_vm(import, asset, copy);
	else if (!vms)
		plan_machine(import, asset);
	else if (vms->nr > 1)
		refuse_asset(import, asset,
			     "several VMs are called %s: give an id, such as %s or %s", asset->name,
			     vms->items[0]->id, vms->items[1]->id);
	else if (is_machine)
		refuse_asset(import, asset,
			     "%1$s is a VM and a machine outside: write %2$s or " POLICY_MACHINE
			     "%1$s",
			     asset->name, vms->items[0]->id);
	else
		plan_vm(import, asset, vms->items[0]);
}

static enum exit_status plan_import(struct vm_import *import, const struct assets *assets)
{
	struct string_list *notes = &import->result.notes;
	struct arena *arena = import->arena;

	list_for_each (asset, assets)
		plan_asset(import, asset);
	if (import->nr_errors)
		return input_error("%zu of %zu rows are refused; nothing was changed",
				   import->nr_errors, assets->nr);
	import->result.rows = (uint32_t)assets->nr;
	if (assets->unused.nr)
		*list_push(arena, notes) =
			arena_printf(arena, "these columns are not used: %s",
				     strings_joined(arena, &assets->unused, ", "));
	if (import->without_address.nr)
		*list_push(arena, notes) = arena_printf(
			arena,
			"no rule knows these %zu VMs outside, since they have no address: %.400s",
			import->without_address.nr,
			strings_joined(arena, &import->without_address, ", "));
	if (import->finished.nr)
		*list_push(arena, notes) = arena_printf(
			arena,
			"these %zu rows are not used, since their VMs have moved in for good: "
			"%.400s",
			import->finished.nr, strings_joined(arena, &import->finished, ", "));
	if (import->namesakes.nr)
		*list_push(arena, notes) =
			arena_printf(arena,
				     "these VMs are not changed, since their rows describe "
				     "machines outside of the same name: %.400s",
				     strings_joined(arena, &import->namesakes, ", "));
	if (import->kept_tags.nr)
		*list_push(arena, notes) =
			arena_printf(arena, "an empty cell does not remove a platform's tag: %s",
				     strings_joined(arena, &import->kept_tags, ", "));
	if (import->nr_vms_with_addresses)
		*list_push(arena, notes) = arena_printf(
			arena, "the addresses and networks of VMs are not used (rows: %zu)",
			import->nr_vms_with_addresses);
	return EXIT_DONE;
}

/* ---- Applying -------------------------------------------------------------------------------- */

static enum exit_status apply_import(struct vm_import *import)
{
	struct vm_set_result result;
	enum exit_status status;

	if (!import->vms.vms.nr && !import->vms.machines.nr)
		return EXIT_DONE;
	import->vms.brief = true;
	import->vms.dry_run = import->result.dry_run;
	import->vms.force = given_force(import->call);
	status = command_invoke(vm_set, import->call, import->arena, &import->vms, &result);
	if (status != EXIT_DONE)
		return status;
	import->result.changed = result.changed;
	import->result.machines = result.machines;
	vport_print_lagging(&result.lagging);
	return EXIT_DONE;
}

static void print_imported(const struct imported_assets *result)
{
	const char *verb = result->dry_run ? "would be changed" : "changed";

	list_for_each (vm, &result->vms) {
		printf("VM %s %s:", vm->name, verb);
		list_for_each (tag, &vm->before)
			printf(" -%s=%s", tag->key, tag->value);
		list_for_each (tag, &vm->after)
			printf(" +%s=%s", tag->key, tag->value);
		putchar('\n');
	}
	machine_changes_print(
		&(struct machine_outcome){.changes = result->machines, .dry_run = result->dry_run});
	printf("rows: %u; %s: VMs %zu, machines outside %zu\n", result->rows, verb, result->vms.nr,
	       result->machines.nr);
}

static enum exit_status run_vm_import(const struct invocation *call)
{
	_cleanup_arena_ struct arena arena = {};
	struct vm_import import = {call, &arena, given_argument(call),
				   .result.dry_run = given(call, "--dry-run")};
	struct assets assets;
	enum exit_status status;

	if (given(call, "--local"))
		return input_error("vm import: it always covers all hosts");
	status = read_inventory_file(&import, &assets);
	if (status == EXIT_DONE)
		status = read_fleet(&import, &assets);
	if (status == EXIT_DONE)
		status = plan_import(&import, &assets);
	if (status == EXIT_DONE)
		status = apply_import(&import);
	if (status != EXIT_DONE)
		return status;
	list_for_each (note, &import.result.notes)
		print_error("note: %s", *note);
	if (call->json)
		return print_json(record_encode(imported_assets, &import.result));
	print_imported(&import.result);
	return EXIT_DONE;
}

static const struct option_spec import_options[] = {
	TEXT_OPTION("--name", "COLUMN", "the column with the VM's name or id (\"name\")"),
	TEXT_OPTION("--tag", "KEY=COLUMN", "a tag, and the column with its value", .repeats = true),
	TEXT_OPTION("--list", "KEY=COLUMN", "likewise, for several values between commas",
		    .repeats = true),
	{.name = "--outside", .help = "a row that names no VM is a machine outside"},
	TEXT_OPTION("--ip", "COLUMN", "a column with the addresses of such a machine",
		    .repeats = true),
	TEXT_OPTION("--mac", "COLUMN", "a column with its MACs", .repeats = true),
	TEXT_OPTION("--network", "COLUMN", "the column with its network"),
	{.name = "--dry-run", .help = "only show what would change"},
	FORCE_OPTION(CHECK_LOCKOUT, CHECK_LOST_DENIAL),
};

const struct command vm_import_command = {
	.name = "vm import",
	.argument = FILE_ARGUMENT("CSV with a header, or JSON; -: the standard input"),
	OPTIONS(import_options),
	.help = "set the tags of many VMs, from an inventory",
	.details = "Each row sets the tags of one VM, and an empty cell removes a tag. Everything "
		   "else stays. If one row is refused, nothing is changed.\n"
		   "  name,app,env\n"
		   "  web1,shop,prod\n"
		   "Without --tag and --list, each column is a tag, except that \"tags\" has whole "
		   "tags such as app=web, and \"ip\", \"ips\" and \"network\" describe a machine "
		   "outside. JSON is an array or sequence of objects, or an API's pages with "
		   "\"results\", as from NetBox; a column such as role.slug leads into objects and "
		   "arrays.",
	.signature = signature_of_imported_assets,
	.anywhere = true,
	.run = run_vm_import,
};
