// SPDX-License-Identifier: GPL-2.0
/* Turns a sheet of RVTools into the rows of an ordinary inventory. */
#include "import/rvtools.h"
#include "common/base/addr.h"
#include "common/base/util.h"
#include "import/nsx/spelling.h"

#define NAME_COLUMN "VM"
#define MAC_COLUMN  "Mac Address"

/* Older versions have only the last of these. */
static const char *const address_columns[] = {"Primary IP Address", "IPv4 Address", "IPv6 Address",
					      "IP Address"};

bool rvtools_is_sheet(const struct table_rows *rows)
{
	return rows->nr && json_text(rows->items[0].cells, NAME_COLUMN) &&
	       json_text(rows->items[0].cells, "Powerstate");
}

/* Excel translates the word when it saves the sheet as CSV. */
static bool is_true(const json_t *cells, const char *column)
{
	static const char *const words[] = {"true", "wahr", "vrai", "verdadero", "vero", "waar"};

	for (size_t i = 0; i < ARRAY_SIZE(words); i++)
		if (strcasecmp(json_text_or(cells, column, ""), words[i]) == 0)
			return true;
	return false;
}

static bool is_link_local(const char *text)
{
	struct dfw_addr address;

	return begins_with(text, "169.254.") ||
	       (addr_parse(text, &address) == 0 && addr_is_link_local6(&address));
}

static void tidy_addresses(struct arena *arena, json_t *cells, const char *column)
{
	struct string_list kept = {};

	for (char *rest = arena_strdup(arena, json_text_or(cells, column, "")); rest;) {
		const char *word = strsep(&rest, ", ");

		if (word[0] && strcasecmp(word, "unknown") != 0 && !is_link_local(word))
			*list_push(arena, &kept) = word;
	}
	json_object_set_new(cells, column, json_string(strings_joined(arena, &kept, ",")));
}

void rvtools_prepare(struct arena *arena, struct table_rows *rows, struct asset_columns *columns)
{
	const bool chooses_addresses = !columns->ips.nr;
	size_t nr_kept = 0;

	columns->name = string_or(columns->name, NAME_COLUMN);
	for (size_t i = 0; chooses_addresses && i < ARRAY_SIZE(address_columns); i++)
		if (json_text(rows->items[0].cells, address_columns[i]))
			*list_push(arena, &columns->ips) = address_columns[i];
	if (!columns->macs.nr && json_text(rows->items[0].cells, MAC_COLUMN))
		*list_push(arena, &columns->macs) = MAC_COLUMN;
	list_for_each (row, rows) {
		const char *name = json_text_or(row->cells, NAME_COLUMN, "");

		if (is_true(row->cells, "Template") || is_true(row->cells, "SRM Placeholder"))
			continue;
		if (name[0])
			json_object_set_new(row->cells, NAME_COLUMN,
					    json_string(nsx_spell_name(arena, name)));
		for (size_t i = 0; i < ARRAY_SIZE(address_columns); i++)
			if (json_text(row->cells, address_columns[i]))
				tidy_addresses(arena, row->cells, address_columns[i]);
		rows->items[nr_kept++] = *row;
	}
	rows->nr = nr_kept;
}
