// SPDX-License-Identifier: GPL-2.0
/* Finds the cells of a row by their headers, in any case. */
#include <ctype.h>

#include "common/base/addr.h"
#include "common/base/util.h"
#include "import/asset_cells.h"

static int folded(char character)
{
	return character == ' ' ? '_' : tolower((unsigned char)character);
}

const char *asset_path_after(const char *path, const char *member)
{
	for (; *member; member++, path++)
		if (folded(*path) != folded(*member))
			return nullptr;
	if (*path == '.' && path[1])
		return path + 1;
	return *path ? nullptr : path;
}

json_t *asset_find_cell(json_t *cells, const char *column)
{
	const char *header;
	json_t *cell;

	json_object_foreach (cells, header, cell)
		if (streq(asset_path_after(column, header), ""))
			return cell;
	return nullptr;
}

const char *asset_cell_text(json_t *cells, const char *column)
{
	const char *text = json_string_value(asset_find_cell(cells, column));

	return text && text[0] ? text : nullptr;
}

bool asset_address_is_usable(const char *text)
{
	struct dfw_addr address;

	return addr_parse(text, &address) == 0 && addr_is_unicast(&address) &&
	       !addr_is_link_local6(&address) && !begins_with(text, "169.254.");
}
