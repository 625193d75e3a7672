// SPDX-License-Identifier: GPL-2.0
/* Turns the vports of another cluster into the rows of an ordinary inventory. */
#include "import/vport_rows.h"
#include "common/base/json.h"
#include "import/asset_cells.h"
#include "libdfw/model/vports/vm.h"
#include "policy/identity_tags.h"
#include "policy/language/model.h"

bool vport_rows_match(const struct table_rows *rows)
{
	return rows->nr && json_is_array(json_object_get(rows->items[0].cells, "learned_ips")) &&
	       json_text(rows->items[0].cells, "state");
}

static bool has_flag(const json_t *cells, const char *flag)
{
	return json_is_true(json_object_get(cells, flag));
}

/* A trunk, whose entries are VLAN=NAME, counts as a NIC in its first network. */
static const char *first_network(const json_t *cells)
{
	const char *entry =
		json_string_value(json_array_get(json_object_get(cells, "networks"), 0));
	const char *equals = entry ? strchr(entry, '=') : nullptr;

	if (equals)
		return equals + 1;
	return string_or(entry, "");
}

static json_t *all_addresses(const json_t *cells)
{
	static const char *const lists[] = {"ips", "shared_ips", "learned_ips"};
	json_t *addresses = must_have(json_array()), *address;
	size_t i;

	for (size_t n = 0; n < ARRAY_SIZE(lists); n++)
		json_array_foreach (json_object_get(cells, lists[n]), i, address)
			if (asset_address_is_usable(string_or(json_string_value(address), "")))
				json_array_append(addresses, address);
	return addresses;
}

static json_t *tags_without_own(const json_t *cells)
{
	json_t *tags = must_have(json_object()), *value;
	const char *key;

	json_object_foreach (json_object_get(cells, "tags"), key, value)
		if (!begins_with(key, OWN_PREFIX))
			json_object_set(tags, key, value);
	return tags;
}

void vport_rows_prepare(struct arena *arena, struct table_rows *rows, struct asset_columns *columns)
{
	size_t nr_kept = 0;

	columns->name = "vm";
	columns->network = "network";
	columns->ips = columns->macs = (struct string_list){};
	*list_push(arena, &columns->ips) = "ips";
	*list_push(arena, &columns->macs) = "macs";
	list_for_each (row, rows) {
		json_t *cells = row->cells;
		const struct vm_nic nic = vm_nic_of_json(arena, cells);
		const char *network = first_network(cells);
		const json_t *tags = json_object_get(cells, "tags");

		if (streq(json_text(cells, "type"), TYPE_HOST) || has_flag(cells, "ended") ||
		    network_is_in(network, NETWORK_LOCAL) || json_text(tags, REHEARSAL_TAG))
			continue;
		json_object_set_new(cells, "vm", json_string(nic.vm));
		json_object_set_new(cells, "vm_id", json_string(nic.vm_id));
		json_object_set_new(cells, "quarantined", json_boolean(nic.quarantined));
		json_object_set_new(cells, "doubtful", json_boolean(json_text(tags, DOUBT_TAG)));
		json_object_set_new(cells, "network", json_string(network));
		json_object_set_new(cells, "ips", all_addresses(cells));
		json_object_set_new(cells, "tags", tags_without_own(cells));
		rows->items[nr_kept++] = *row;
	}
	rows->nr = nr_kept;
}

void vport_rows_describe(struct arena *, json_t *cells, struct asset *asset)
{
	asset->source = SOURCE_CLUSTER;
	asset->id = json_text(cells, "vm_id");
	asset->uuid = nullptr; /* that column is the vport's */
	asset->is_quarantined = has_flag(cells, "quarantined");
	asset->is_retired = has_flag(cells, "doubtful");
	asset->is_stopped = has_flag(cells, "vm_stopped") || has_flag(cells, "no_carrier") ||
			    !has_flag(cells, "attached");
	asset->is_from_hypervisor = asset->is_of_export = true;
}
