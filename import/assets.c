// SPDX-License-Identifier: GPL-2.0
/* Turns the rows of an inventory's export into names, tags and addresses, and notes which columns
 * it has left out. */
#include <ctype.h>

#include "import/assets.h"
#include "import/asset_cells.h"
#include "import/nsx/spelling.h"
#include "import/rvtools.h"
#include "import/vport_rows.h"
#include "common/base/addr.h"
#include "common/base/dict.h"
#include "common/base/hash_table.h"
#include "common/base/log.h"
#include "common/base/word_list.h"
#include "libdfw/model/vports/tag_syntax.h"
#include "libdfw/model/vports/vport.h"
#include "policy/language/model.h"
#include "policy/tag_values.h"
#include "libdfw/model/policy/tag_spellings.h"

#define PLAIN_KEY "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-.:/"

/* A form of file whose columns need no options. */
struct asset_format {
	bool (*matches)(const struct table_rows *rows);
	void (*prepare)(struct arena *arena, struct table_rows *rows,
			struct asset_columns *columns);
	void (*describe)(struct arena *arena, json_t *cells, struct asset *asset);
};

static const struct asset_format rvtools_format = {rvtools_is_sheet, rvtools_prepare,
						   rvtools_describe};
static const struct asset_format vports_format = {vport_rows_match, vport_rows_prepare,
						  vport_rows_describe};

struct asset_reader {
	struct arena *arena;
	const char *file;
	const struct asset_columns *columns;
	const struct table_row *row;
	const struct asset_format *format; /* NULL: an ordinary table */
	struct string_set found;	   /* the wanted columns that some row has */
	struct string_set lacking;	   /* those that some row has not, not even as a null */
	struct string_set used;		   /* the rows' own members, as they spell them */
	struct string_set used_in_part;	   /* those of them that are objects with further members */
};

static __attribute__((format(printf, 2, 3))) int refuse_row(const struct asset_reader *reader,
							    const char *format, ...)
{
	const char *fault;
	va_list arguments;

	va_start(arguments, format);
	fault = arena_vprintf(reader->arena, format, arguments);
	va_end(arguments);
	return fail(-EINVAL, "%s:%u: %s", reader->file, reader->row->line, fault);
}

/* ---- Cells ----------------------------------------------------------------------------------- */

/* The values of one column in one row. */
struct asset_cell {
	const char *column;
	bool exists;
	bool is_spelt_right;	   /* the whole path was there, not only a null on its way */
	struct string_list values; /* none of them is empty */
};

static int take_scalar(const struct asset_reader *reader, const json_t *value,
		       struct asset_cell *cell)
{
	const char *text = json_string_value(value);

	if (json_is_integer(value))
		text = arena_printf(reader->arena, "%lld", (long long)json_integer_value(value));
	else if (json_is_real(value))
		text = arena_printf(reader->arena, "%.15g", json_real_value(value));
	else if (json_is_boolean(value))
		text = json_is_true(value) ? "true" : "false";
	if (!text)
		return refuse_row(
			reader,
			"%.64s is not a text; for an object, name a member, as in %.64s.name",
			cell->column, cell->column);
	cell->exists = cell->is_spelt_right = true;
	text = tag_trim(reader->arena, text);
	if (text[0])
		*list_push(reader->arena, &cell->values) = text;
	return 0;
}

static int follow_path(struct asset_reader *reader, json_t *value, const char *path,
		       struct asset_cell *cell);

static int follow_member(struct asset_reader *reader, json_t *object, const char *path,
			 struct asset_cell *cell)
{
	const char *key, *chosen = NULL;
	json_t *member;

	json_object_foreach (object, key, member) {
		const char *rest = asset_path_after(path, key);

		/* The column "app" is not on the way to the column "app.kubernetes.io/name". */
		if (!rest || (*rest && json_is_string(member)))
			continue;
		if (chosen)
			return refuse_row(reader, "%.64s may mean \"%.64s\" or \"%.64s\"",
					  cell->column, chosen, key);
		chosen = key;
	}
	if (!chosen)
		return 0;
	member = json_object_get(object, chosen);
	if (object == reader->row->cells) {
		string_set_add(&reader->used, chosen);
		if (json_object_size(member) > 1 || json_object_size(json_array_get(member, 0)) > 1)
			string_set_add(&reader->used_in_part, chosen);
	}
	return follow_path(reader, member, asset_path_after(path, chosen), cell);
}

static int follow_path(struct asset_reader *reader, json_t *value, const char *path,
		       struct asset_cell *cell)
{
	json_t *element;
	size_t i;

	if (json_is_null(value) || (json_is_array(value) && !json_array_size(value))) {
		cell->exists = true;
		cell->is_spelt_right |= !*path;
		return 0;
	}
	json_array_foreach (value, i, element) {
		const int r = follow_path(reader, element, path, cell);

		if (r < 0)
			return r;
	}
	if (json_is_array(value))
		return 0;
	if (*path)
		return follow_member(reader, value, path, cell);
	return take_scalar(reader, value, cell);
}

static int read_asset_cell(struct asset_reader *reader, const char *column, struct asset_cell *cell)
{
	int r;

	*cell = (struct asset_cell){.column = column};
	r = follow_member(reader, reader->row->cells, column, cell);
	if (cell->is_spelt_right)
		string_set_add(&reader->found, column);
	if (!cell->exists)
		string_set_add(&reader->lacking, column);
	return r;
}

/* Reads a cell with one value at most. *value is "" if the cell is empty, and NULL without one. */
static int read_single_cell(struct asset_reader *reader, const char *column, const char **value)
{
	struct asset_cell cell;
	const int r = read_asset_cell(reader, column, &cell);

	if (r < 0)
		return r;
	if (cell.values.nr > 1)
		return refuse_row(reader, "%.64s has several values", column);
	*value = cell.exists ? strings_joined(reader->arena, &cell.values, "") : NULL;
	return 0;
}

/* Splits each value at any of the separators, and trims the pieces. */
static struct string_list split_values(struct arena *arena, const struct string_list *values,
				       const char *separators)
{
	struct string_list pieces = {};

	list_for_each (value, values)
		for (char *rest = arena_strdup(arena, *value); rest;) {
			const char *piece = tag_trim(arena, strsep(&rest, separators));

			if (piece[0])
				*list_push(arena, &pieces) = piece;
		}
	return pieces;
}

/* ---- Addresses ------------------------------------------------------------------------------- */

/* An inventory writes the address of an interface with its subnet's length. */
static int take_asset_address(const struct asset_reader *reader, const char *text,
			      struct asset *asset)
{
	const char *slash = strchrnul(text, '/');
	struct dfw_addr address, subnet;
	unsigned long length = DFW_ADDR_BITS;
	char *end = (char *)slash;

	if (addr_parse(arena_copy(reader->arena, text, (size_t)(slash - text)), &address) < 0)
		return refuse_row(reader, "\"%.64s\" is not an IP address", text);
	if (*slash && isdigit((unsigned char)slash[1]))
		length = MIN(strtoul(slash + 1, &end, 10), UINT8_MAX) +
			 (addr_is_v4(&address) ? DFW_V4_PREFIX_BITS : 0);
	if (*end || length > DFW_ADDR_BITS)
		return refuse_row(reader, "\"%.64s\" has an invalid length", text);
	subnet = address;
	addr_mask(&subnet, (uint32_t)length);
	if (length < DFW_ADDR_BITS - 1 && memcmp(&subnet, &address, sizeof(address)) == 0)
		return refuse_row(reader, "%.64s is a whole subnet; put it into a group", text);
	string_list_add(reader->arena, &asset->ips,
			addr_format(&address, arena_alloc(reader->arena, ADDR_TEXT_LEN)));
	if (asset->ips.nr > DFW_VPORT_ADDRESSES)
		return refuse_row(reader, "there are more than %d addresses", DFW_VPORT_ADDRESSES);
	return 0;
}

static int read_asset_addresses(struct asset_reader *reader, const char *column,
				struct asset *asset)
{
	struct asset_cell cell;
	int r = read_asset_cell(reader, column, &cell);
	const struct string_list texts = split_values(reader->arena, &cell.values, ",; \r\n");

	asset->has_ips |= cell.exists;
	for (size_t i = 0; i < texts.nr && r == 0; i++)
		r = take_asset_address(reader, texts.items[i], asset);
	return r;
}

static int read_asset_macs(struct asset_reader *reader, const char *column, struct asset *asset)
{
	struct asset_cell cell;
	const int r = read_asset_cell(reader, column, &cell);
	const struct string_list texts = split_values(reader->arena, &cell.values, ",; \r\n");
	uint8_t mac[6];

	if (r < 0)
		return r;
	list_for_each (text, &texts) {
		if (mac_parse(*text, mac) < 0)
			return refuse_row(reader, "\"%.64s\" is not a MAC", *text);
		string_list_add(reader->arena, &asset->macs,
				mac_format(mac, arena_alloc(reader->arena, MAC_TEXT_LEN)));
	}
	return 0;
}

/* ---- Tags ------------------------------------------------------------------------------------ */

/* An empty value removes the tag. */
static int add_asset_tag(const struct asset_reader *reader, struct asset *asset, const char *key,
			 const char *value)
{
	struct string_entry parsed;
	const int r = tag_parse(reader->arena, key, value, &parsed);

	if (r < 0)
		return refuse_row(reader, "%s", failure_text(r));
	key = parsed.key;
	value = parsed.value;
	if (begins_with(key, OWN_PREFIX))
		return refuse_row(reader, "the tag %.64s belongs to dfw itself", key);
	if (asset->tags.nr == SPEC_TAGS)
		return refuse_row(reader, "there are more than %d tags", SPEC_TAGS);
	list_for_each (tag, &asset->tags)
		if (streq(tag->key, key))
			return refuse_row(reader, "the tag %.64s is given twice", key);
	*list_push(reader->arena, &asset->tags) = (struct string_entry){key, *value ? value : NULL};
	return 0;
}

static int read_asset_tag(struct asset_reader *reader, const struct string_entry *source,
			  bool is_list, struct asset *asset)
{
	struct asset_cell cell;
	const int r = read_asset_cell(reader, source->value, &cell);

	if (r < 0 || !cell.exists)
		return r;
	if (is_list)
		cell.values = split_values(reader->arena, &cell.values, ",");
	return add_asset_tag(reader, asset, source->key,
			     strings_joined(reader->arena, &cell.values, TAG_VALUE_SEPARATOR));
}

/* Reads the column "tags": an object, or texts as in "app=web,env=prod". */
static int read_whole_tags(struct asset_reader *reader, const char *column, json_t *tags,
			   struct asset *asset)
{
	struct asset_cell cell = {.column = column};
	const char *key;
	json_t *value;
	int r = 0;

	json_object_foreach (tags, key, value) {
		cell.values.nr = 0;
		r = follow_path(reader, value, "", &cell);
		if (r == 0)
			r = add_asset_tag(
				reader, asset, key,
				strings_joined(reader->arena, &cell.values, TAG_VALUE_SEPARATOR));
		if (r < 0)
			return r;
	}
	if (json_is_object(tags))
		return 0;
	r = follow_path(reader, tags, "", &cell);
	cell.values = split_values(reader->arena, &cell.values, ",");
	for (size_t i = 0; i < cell.values.nr && r == 0; i++) {
		char *rest = arena_strdup(reader->arena, cell.values.items[i]);

		key = strsep(&rest, "=");
		if (!rest)
			return refuse_row(reader,
					  "\"%.64s\" is not KEY=VALUE; for such labels, give "
					  "--list KEY=%.64s",
					  key, column);
		r = add_asset_tag(reader, asset, key, rest);
	}
	return r;
}

static bool is_column(const char *name, const char *member)
{
	const char *rest = name ? asset_path_after(name, member) : NULL;

	return rest && !*rest;
}

/* Uses a column that no option has named, by its own name. */
static int read_plain_column(struct asset_reader *reader, const char *column, struct asset *asset)
{
	json_t *value = json_object_get(reader->row->cells, column);
	const char *key = column;

	string_set_add(&reader->used, column);
	if (!reader->columns->ips.nr && (is_column("ip", column) || is_column("ips", column)))
		return read_asset_addresses(reader, column, asset);
	if (!reader->columns->network && is_column("network", column))
		return read_single_cell(reader, column, &asset->network);
	if (is_column("nics", column) && json_is_array(value)) {
		asset->source = SOURCE_NSX;
		asset->is_from_hypervisor = asset->has_all_tags = asset->is_of_export = true;
		return read_asset_macs(reader, "nics.mac", asset);
	}
	if (is_column("macs", column) && json_is_array(value))
		return read_asset_macs(reader, column, asset);
	/* `machine list -j` also tells a machine's state. */
	if (streq(column, "imported") && json_is_object(value)) {
		asset->is_retired = json_is_true(json_object_get(value, "retired"));
		asset->is_quarantined = json_is_true(json_object_get(value, "quarantined"));
		return 0;
	}
	if (json_is_array(json_object_get(reader->row->cells, "ips")) &&
	    (json_is_array(json_object_get(reader->row->cells, "macs")) ||
	     json_is_object(json_object_get(reader->row->cells, "imported"))) &&
	    word_listed("wave guest conflict", column))
		return 0;
	if (is_column("tags", column))
		return read_whole_tags(reader, column, value, asset);
	if (column[strspn(column, PLAIN_KEY)] || json_is_object(value))
		return refuse_row(
			reader,
			"the column \"%.64s\" cannot be a tag as it is; choose the tags by "
			"--tag KEY=COLUMN",
			column);
	if (reader->columns->spellings)
		key = tag_spellings_key(reader->columns->spellings, column);
	return read_asset_tag(reader, &(struct string_entry){key, column}, false, asset);
}

/* ---- Rows ------------------------------------------------------------------------------------ */

static const char *name_column(const struct asset_columns *columns)
{
	return string_or(columns->name, "name");
}

/* Lists the columns that the options name. */
static struct string_list wanted_columns(struct arena *arena, const struct asset_columns *columns)
{
	struct string_list wanted = {};

	string_list_add(arena, &wanted, name_column(columns));
	string_list_add(arena, &wanted, columns->network);
	list_for_each (column, &columns->ips)
		string_list_add(arena, &wanted, *column);
	list_for_each (column, &columns->macs)
		string_list_add(arena, &wanted, *column);
	list_for_each (source, &columns->tags)
		string_list_add(arena, &wanted, source->value);
	list_for_each (source, &columns->lists)
		string_list_add(arena, &wanted, source->value);
	return wanted;
}

static int read_plain_columns(struct asset_reader *reader, const struct string_list *wanted,
			      struct asset *asset)
{
	const char *key;
	json_t *value;

	json_object_foreach (reader->row->cells, key, value) {
		bool is_wanted = false;
		int r;

		list_for_each (column, wanted)
			if (asset_path_after(*column, key))
				is_wanted = true;
		if (is_wanted)
			continue;
		r = read_plain_column(reader, key, asset);
		if (r < 0)
			return r;
	}
	return 0;
}

static int read_unnamed_columns(struct asset_reader *reader, const struct string_list *wanted,
				struct asset *asset)
{
	if (!reader->format)
		return read_plain_columns(reader, wanted, asset);
	if (reader->format != &vports_format)
		return 0;
	asset->has_all_tags = true;
	return read_whole_tags(reader, "tags", json_object_get(reader->row->cells, "tags"), asset);
}

/* NetBox numbers its objects. In a spreadsheet, a column "id" alone may number the rows. */
static void describe_netbox_row(struct arena *arena, json_t *cells, struct asset *asset)
{
	static const char *const signs[] = {"status", "url", "primary_ip", "primary_ip4"};
	const json_t *id = asset_find_cell(cells, "id");
	const long long serial = json_is_string(id) ? strtoll(json_string_value(id), nullptr, 10)
						    : json_integer_value(id);

	for (size_t i = 0; serial > 0 && !asset->id && i < ARRAY_SIZE(signs); i++) {
		if (!asset_find_cell(cells, signs[i]))
			continue;
		asset->source = SOURCE_NETBOX;
		asset->id = arena_printf(arena, SOURCE_NETBOX "/%lld", serial);
		asset->is_of_export = true;
	}
}

static void describe_asset(const struct asset_reader *reader, struct asset *asset)
{
	json_t *cells = reader->row->cells;

	asset->uuid = string_or(asset_cell_text(cells, "VM UUID"), asset_cell_text(cells, "uuid"));
	if (reader->format)
		reader->format->describe(reader->arena, cells, asset);
	else if (streq(asset->source, SOURCE_NSX))
		asset->uuid = string_map_get(&asset->tags, NSX_TAG_ID);
	else
		describe_netbox_row(reader->arena, cells, asset);
	if (asset->uuid)
		asset->uuid = arena_lower(reader->arena, tag_trim(reader->arena, asset->uuid));
}

static int read_asset(struct asset_reader *reader, const struct string_list *wanted,
		      struct asset *asset)
{
	const struct asset_columns *columns = reader->columns;
	int r = read_single_cell(reader, name_column(columns), &asset->name);

	if (r < 0)
		return r;
	if (!asset->name || !asset->name[0])
		return refuse_row(reader, "the row has no name in the column \"%.64s\"; see --name",
				  name_column(columns));
	asset->line = reader->row->line;
	asset->source = SOURCE_TABLE;
	if (columns->network)
		r = read_single_cell(reader, columns->network, &asset->network);
	for (size_t i = 0; i < columns->ips.nr && r == 0; i++)
		r = read_asset_addresses(reader, columns->ips.items[i], asset);
	for (size_t i = 0; i < columns->macs.nr && r == 0; i++)
		r = read_asset_macs(reader, columns->macs.items[i], asset);
	for (size_t i = 0; i < columns->tags.nr && r == 0; i++)
		r = read_asset_tag(reader, &columns->tags.items[i], false, asset);
	for (size_t i = 0; i < columns->lists.nr && r == 0; i++)
		r = read_asset_tag(reader, &columns->lists.items[i], true, asset);
	if (r == 0 && !columns->tags.nr && !columns->lists.nr)
		r = read_unnamed_columns(reader, wanted, asset);
	describe_asset(reader, asset);
	asset->has_only_primary_ip = reader->format == &rvtools_format && !columns->macs.nr;
	/* A hypervisor knows no address of a stopped VM, which still has those that it had. */
	if (asset->is_from_hypervisor && !asset->ips.nr)
		asset->has_ips = false;
	return r;
}

static struct string_list list_unused(struct asset_reader *reader, const struct table_rows *rows)
{
	_cleanup_dict_ struct string_set listed = {};
	struct string_list unused = {};
	const char *key;
	json_t *value;

	list_for_each (row, rows)
		json_object_foreach (row->cells, key, value) {
			if (!string_set_add(&listed, key))
				continue;
			if (!dict_has(&reader->used, key))
				*list_push(reader->arena, &unused) = key;
			else if (dict_has(&reader->used_in_part, key))
				*list_push(reader->arena, &unused) =
					arena_printf(reader->arena, "the rest of %s", key);
		}
	return unused;
}

static bool have_equal_tags(const struct asset *a, const struct asset *b)
{
	list_for_each (tag, &a->tags)
		if (!streq(tag->value, string_map_get(&b->tags, tag->key)))
			return false;
	return a->tags.nr == b->tags.nr;
}

/* Whether the rows describe two NICs of one VM. They have the same name and ids. */
static bool is_further_nic(const struct asset *first, const struct asset *asset)
{
	const bool has_other_address =
		asset->ips.nr && !string_list_has(&first->ips, asset->ips.items[0]);

	return (has_other_address || asset->is_from_hypervisor) && have_equal_tags(first, asset) &&
	       streq(first->network, asset->network);
}

static void join_nics(struct arena *arena, struct assets *assets)
{
	struct hash_table by_name = {};
	size_t nr = 0;

	list_for_each (asset, assets) {
		const char *key =
			arena_printf(arena, "%s\n%s\n%s\n%s", asset->name, asset->source,
				     string_or(asset->uuid, ""), string_or(asset->id, ""));
		struct asset *first = hash_table_find_name(&by_name, key);

		if (!first || !is_further_nic(first, asset)) {
			assets->items[nr] = *asset;
			hash_table_add_name(arena, &by_name, key, &assets->items[nr++]);
			continue;
		}
		list_for_each (ip, &asset->ips)
			string_list_add(arena, &first->ips, *ip);
		list_for_each (mac, &asset->macs)
			string_list_add(arena, &first->macs, *mac);
		first->has_ips |= asset->has_ips;
		first->is_stopped &= asset->is_stopped;
		first->is_quarantined |= asset->is_quarantined;
	}
	assets->nr = nr;
}

/* Names in other scripts are spelt alike, so an asset that has nothing else is known by a hash. */
static void spell_name(struct arena *arena, struct asset *asset)
{
	asset->given_name = asset->name;
	if (strpbrk(asset->name, "/=") && !asset->is_of_export && !asset->is_from_hypervisor)
		return;
	asset->name = nsx_spell_name(arena, asset->name);
	if (!streq(asset->name, asset->given_name) && !asset->uuid && !asset->id && !asset->macs.nr)
		asset->id = nsx_spell_namesake(arena, "name", asset->given_name);
}

const char *asset_identity(const struct asset *asset)
{
	if (asset->uuid)
		return asset->uuid;
	if (asset->macs.nr)
		return asset->macs.items[0];
	return string_or(asset->id, asset->given_name);
}

static int read_assets(struct asset_reader *reader, const struct table_rows *rows,
		       struct assets *assets)
{
	const struct string_list wanted = wanted_columns(reader->arena, reader->columns);

	if (!rows->nr)
		return fail(-EINVAL, "%s: there are no rows", reader->file);
	list_for_each (row, rows) {
		int r;

		reader->row = row;
		r = read_asset(reader, &wanted, list_push(reader->arena, assets));
		if (r < 0)
			return r;
	}
	reader->row = rows->items;
	list_for_each (column, &wanted)
		if (!dict_has(&reader->found, *column) && dict_has(&reader->lacking, *column))
			return refuse_row(reader, "no row has the column \"%.64s\"", *column);
	if (!reader->format)
		assets->unused = list_unused(reader, rows);
	join_nics(reader->arena, assets);
	list_for_each (asset, assets)
		spell_name(reader->arena, asset);
	return 0;
}

int assets_read(struct arena *arena, const char *file, const char *text, size_t bytes,
		const struct asset_columns *columns, struct assets *assets)
{
	struct asset_columns chosen = *columns;
	struct asset_reader reader = {arena, file, .columns = &chosen};
	struct table_rows rows;
	int r = table_file_read(arena, file, text, bytes, string_or(columns->name, "name"), &rows);

	*assets = (struct assets){};
	if (r == 0 && rvtools_format.matches(&rows))
		reader.format = &rvtools_format;
	else if (r == 0 && !columns->name && vports_format.matches(&rows))
		reader.format = &vports_format;
	if (reader.format)
		reader.format->prepare(arena, &rows, &chosen);
	if (r == 0)
		r = read_assets(&reader, &rows, assets);
	dict_clear(&reader.found);
	dict_clear(&reader.lacking);
	dict_clear(&reader.used);
	dict_clear(&reader.used_in_part);
	return r;
}
