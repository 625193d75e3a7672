// SPDX-License-Identifier: GPL-2.0
/* Turns a sheet of RVTools into the rows of an ordinary inventory. */
#include "import/rvtools.h"
#include "common/base/addr.h"
#include "common/base/util.h"
#include "import/asset_cells.h"
#include "import/nsx/spelling.h"
#include "libdfw/model/vports/tag_syntax.h"

#define NAME_COLUMN "VM"
#define MAC_COLUMN  "Mac Address"

/* Older versions have only the last of these. */
static const char *const address_columns[] = {"Primary IP Address", "IPv4 Address", "IPv6 Address",
					      "IP Address"};

/* Returns the column's header as the sheet spells it, in any case, or NULL. */
static const char *header_of(json_t *cells, const char *column)
{
	const char *header;
	json_t *cell;

	json_object_foreach (cells, header, cell)
		if (strcasecmp(header, column) == 0 && json_is_string(cell))
			return header;
	return NULL;
}

bool rvtools_is_sheet(const struct table_rows *rows)
{
	return rows->nr && header_of(rows->items[0].cells, NAME_COLUMN) &&
	       header_of(rows->items[0].cells, "Powerstate");
}

/* Excel translates the word when it saves the sheet as CSV. */
static bool is_true(json_t *cells, const char *column)
{
	static const char *const words[] = {"true", "wahr", "vrai", "verdadero", "vero", "waar"};
	const char *header = header_of(cells, column);

	for (size_t i = 0; header && i < ARRAY_SIZE(words); i++)
		if (strcasecmp(json_text(cells, header), words[i]) == 0)
			return true;
	return false;
}

/* Any other text that is no address is left for the reader to refuse. */
static bool is_useless(const char *text)
{
	struct dfw_addr address;

	if (addr_parse(text, &address) < 0)
		return strcasecmp(text, "unknown") == 0;
	return !asset_address_is_usable(text);
}

static void tidy_addresses(struct arena *arena, json_t *cells, const char *column)
{
	struct string_list kept = {};

	for (char *rest = arena_strdup(arena, json_text_or(cells, column, "")); rest;) {
		const char *word = strsep(&rest, ", ");

		if (word[0] && !is_useless(word))
			*list_push(arena, &kept) = word;
	}
	json_object_set_new(cells, column, json_string(strings_joined(arena, &kept, ",")));
}

void rvtools_prepare(struct arena *arena, struct table_rows *rows, struct asset_columns *columns)
{
	json_t *first = rows->items[0].cells;
	const char *names = header_of(first, NAME_COLUMN), *macs = header_of(first, MAC_COLUMN);
	struct string_list addresses = {};
	size_t nr_kept = 0;

	for (size_t i = 0; i < ARRAY_SIZE(address_columns); i++)
		if (header_of(first, address_columns[i]))
			*list_push(arena, &addresses) = header_of(first, address_columns[i]);
	columns->name = string_or(columns->name, names);
	if (!columns->ips.nr)
		columns->ips = addresses;
	if (!columns->macs.nr && macs)
		*list_push(arena, &columns->macs) = macs;
	list_for_each (row, rows) {
		if (is_true(row->cells, "Template") || is_true(row->cells, "SRM Placeholder"))
			continue;
		list_for_each (header, &addresses)
			tidy_addresses(arena, row->cells, *header);
		rows->items[nr_kept++] = *row;
	}
	rows->nr = nr_kept;
}

void rvtools_describe(struct arena *arena, json_t *cells, struct asset *asset)
{
	const char *server = asset_cell_text(cells, "VI SDK Server");
	const char *id = asset_cell_text(cells, "VM ID");
	const char *power = tag_trim(arena, string_or(asset_cell_text(cells, "Powerstate"), ""));

	asset->source = SOURCE_RVTOOLS;
	if (server)
		asset->source = arena_printf(arena, SOURCE_RVTOOLS ":%.48s",
					     nsx_spell_name(arena, tag_trim(arena, server)));
	if (id)
		asset->id = arena_printf(arena, "vsphere/%.64s", tag_trim(arena, id));
	asset->is_stopped = strcasecmp(power, "poweredOn") != 0;
	asset->is_from_hypervisor = true;
	/* Other sheets, such as vSnapshot, list only some VMs. */
	for (size_t i = 0; i < ARRAY_SIZE(address_columns); i++)
		if (header_of(cells, address_columns[i]))
			asset->is_of_export = true;
}
