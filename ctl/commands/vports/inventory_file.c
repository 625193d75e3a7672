// SPDX-License-Identifier: GPL-2.0
/* Reads the file of an inventory, for `vm import` and for the analyses that need no dfwd. */
#include "ctl/commands/vports/inventory_file.h"
#include "common/base/hash_table.h"
#include "common/base/json.h"
#include "ctl/cli/input.h"
#include "ctl/cli/output.h"
#include "import/nsx/spelling.h"
#include "libdfw/model/vports/machines.h"
#include "libdfw/model/vports/vm.h"
#include "policy/machine_tags.h"

enum exit_status inventory_file_read(struct arena *arena, const char *file,
				     const struct asset_columns *columns, struct assets *assets)
{
	_cleanup_free_ char *text = NULL;
	size_t bytes;
	const enum exit_status status = input_read(file, TABLE_FILE_MAX_BYTES, &text, &bytes);
	int r;

	if (status != EXIT_DONE)
		return status;
	log_set_level(LOG_CRIT); /* keep fail() from printing each step of the error */
	r = assets_read(arena, file, text, bytes, columns, assets);
	log_set_level(LOG_INFO);
	if (r < 0)
		return input_error("%s; nothing was changed", failure_text(r));
	return EXIT_DONE;
}

/* ---- Rows beside a list of vports ------------------------------------------------------------ */

struct listed_nics {
	LIST_OF(json_t *);
};

/* Returns the NICs of each VM by its name, its id, its MACs and the machine that it is. */
static struct hash_table index_vms(struct arena *arena, json_t *vports)
{
	struct hash_table vms = {};
	json_t *vport, *mac;
	size_t i, k;

	json_array_foreach (vports, i, vport) {
		const char *machine = json_text(json_object_get(vport, "tags"), MACHINE_TAG);
		struct listed_nics *nics;
		struct vm_nic nic;

		if (!json_text(vport, "name"))
			continue;
		nic = vm_nic_of_json(arena, vport);
		nics = hash_table_add_name(arena, &vms, nic.vm_id,
					   arena_new(arena, struct listed_nics, 1));
		*list_push(arena, nics) = vport;
		hash_table_add_name(arena, &vms, nic.vm, nics);
		if (machine)
			hash_table_add_name(arena, &vms, arena_strdup(arena, machine), nics);
		json_array_foreach (json_object_get(vport, "macs"), k, mac)
			hash_table_add_name(
				arena, &vms,
				machine_spell_mac(arena, string_or(json_string_value(mac), "")),
				nics);
	}
	return vms;
}

static const struct listed_nics *find_vm(const struct hash_table *vms, const struct asset *asset)
{
	list_for_each (mac, &asset->macs) {
		const struct listed_nics *nics = hash_table_find_name(vms, *mac);

		if (nics)
			return nics;
	}
	return hash_table_find_name(vms, asset->name);
}

static void change_tags(json_t *vport, const struct asset *asset)
{
	json_t *tags = json_object_get(vport, "tags");

	if (!tags)
		json_object_set_new(vport, "tags", tags = json_object());
	list_for_each (tag, &asset->tags) {
		if (tag->value)
			json_object_set_new(tags, tag->key, json_string(tag->value));
		else
			json_object_del(tags, tag->key);
	}
}

static bool has_address(const struct listed_nics *nics)
{
	list_for_each (vport, nics)
		if (json_array_size(json_object_get(*vport, "ips")) ||
		    json_array_size(json_object_get(*vport, "learned_ips")))
			return true;
	return false;
}

/* A row with MACs describes the VM as the machine that it has been. */
static void describe_vm(const struct listed_nics *nics, const struct asset *asset)
{
	list_for_each (vport, nics) {
		change_tags(*vport, asset);
		if (asset->macs.nr)
			json_object_set_new(json_object_get(*vport, "tags"), MACHINE_TAG,
					    json_string(machine_plain_name(asset->name)));
	}
	if (asset->macs.nr && !has_address(nics))
		json_object_set_new(nics->items[0], "learned_ips",
				    record_encode(string_list, &asset->ips));
}

/* `names` has those of the earlier entries. */
static json_t *machine_entry(struct arena *arena, struct asset *asset, struct hash_table *names)
{
	struct machine_import imported = {.source = asset->source,
					  .retired = asset->is_retired,
					  .quarantined = asset->is_quarantined};
	const char *name = machine_plain_name(asset->name);
	json_t *entry;

	if (hash_table_add_name(arena, names, name, asset) != asset) {
		imported.vm = name;
		name = nsx_spell_namesake(arena, name, asset_identity(asset));
	}
	entry = must_have(json_pack("{s:s, s:o, s:o}", "name",
				    arena_printf(arena, POLICY_MACHINE "%s", name), "ips",
				    record_encode(string_list, &asset->ips), "imported",
				    record_encode(machine_import, &imported)));
	change_tags(entry, asset);
	if (asset->network && asset->network[0])
		json_object_set_new(entry, "network", json_string(asset->network));
	return entry;
}

enum exit_status inventory_file_join(struct arena *arena, const char *file, json_t *vports)
{
	const struct hash_table vms = index_vms(arena, vports);
	struct hash_table names = {};
	struct assets assets;
	const enum exit_status status =
		inventory_file_read(arena, file, &(struct asset_columns){}, &assets);

	if (status != EXIT_DONE)
		return status;
	list_for_each (asset, &assets) {
		const struct listed_nics *nics = find_vm(&vms, asset);

		if (nics)
			describe_vm(nics, asset);
		else if (asset->ips.nr)
			json_array_append_new(vports, machine_entry(arena, asset, &names));
		else if (!asset->is_from_hypervisor && !asset->is_of_export && !asset->macs.nr &&
			 !asset->has_ips)
			return input_error("%s:%u: --vports has no VM \"%.80s\", and a machine "
					   "outside needs an address",
					   file, asset->line, asset->name);
	}
	return EXIT_DONE;
}
