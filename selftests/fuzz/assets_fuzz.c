// SPDX-License-Identifier: GPL-2.0
/* Fuzzes the reader of inventories, with the columns by their own names and with those of NetBox.
 * Each asset has a name, and its addresses are valid. */
#include <stdlib.h>
#include <string.h>

#include "common/base/addr.h"
#include "common/base/log.h"
#include "import/assets.h"

static void read_with(struct arena *arena, const char *text, size_t bytes,
		      const struct asset_columns *columns)
{
	struct dfw_addr address;
	struct assets assets;

	if (assets_read(arena, "inventory", text, bytes, columns, &assets) < 0)
		return;
	list_for_each (asset, &assets) {
		if (!asset->name[0] || !asset->line || asset->line > bytes)
			abort();
		list_for_each (ip, &asset->ips)
			if (addr_parse(*ip, &address) < 0)
				abort();
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
	_cleanup_arena_ struct arena arena = {};
	_cleanup_free_ char *text = must_have(calloc(1, bytes + 1));
	struct asset_columns csv = {}, json = {};

	log_set_level(LOG_CRIT);
	memcpy(text, data, bytes);
	read_with(&arena, text, bytes, &(struct asset_columns){});
	*list_push(&arena, &csv.tags) = (struct string_entry){"role", "role"};
	*list_push(&arena, &csv.lists) = (struct string_entry){"labels", "tags"};
	*list_push(&arena, &csv.ips) = "ip_address";
	read_with(&arena, text, bytes, &csv);
	*list_push(&arena, &json.tags) = (struct string_entry){"role", "role.slug"};
	*list_push(&arena, &json.tags) = (struct string_entry){"labels", "tags.slug"};
	*list_push(&arena, &json.ips) = "primary_ip4.address";
	read_with(&arena, text, bytes, &json);
	return 0;
}
