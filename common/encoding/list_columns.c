// SPDX-License-Identifier: GPL-2.0
/* Joins the columns of an address list that form one range or network. A column that may widen an
 * address is either used or refused. */
#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "common/base/addr.h"
#include "common/base/arena.h"
#include "common/base/log.h"
#include "common/base/util.h"
#include "common/base/word_list.h"
#include "common/encoding/list_columns.h"

#define DIGITS "0123456789"

/* The words of which the names of columns consist. */
#define HOST_WORDS	"ip ipv4 ipv6 v4 v6 ipaddress address addr"
#define NETWORK_WORDS	"cidr prefix network net netblock subnet range"
#define FIRST_WORDS	"start first from begin low min"
#define LAST_WORDS	"end last to stop high max"
#define LENGTH_WORDS	"mask netmask length len bits"
#define SIZE_WORDS	"size hosts addresses ips"
#define UNRELATED_WORDS "src source dst dest destination gateway port asn id score confidence"

/* ---- Values ---------------------------------------------------------------------------------- */

static size_t count_in(const char *text, size_t bytes, char wanted)
{
	size_t nr = 0;

	for (size_t i = 0; i < bytes; i++)
		if (text[i] == wanted)
			nr++;
	return nr;
}

bool list_resembles_address(const char *text)
{
	const size_t decimal = strspn(text, DIGITS "."), hex = strspn(text, DIGITS "abcdefABCDEF:");
	const size_t dots = count_in(text, decimal, '.');

	if (memmem(text, hex, "::", 2) || count_in(text, hex, ':') == 7)
		return true;
	if (!isdigit((unsigned char)*text) || (dots > 3 && isalpha((unsigned char)text[decimal])))
		return false;
	return dots >= 3 || (dots && text[decimal] == '/');
}

bool list_may_be_length(const char *address, const char *number)
{
	char text[2 * LIST_NAME_BYTES];
	struct dfw_addr first;
	uint32_t bits;

	snprintf(text, sizeof(text), "%.100s/%.100s", address, number);
	return prefix_parse(text, &first, &bits) == 0 && bits < DFW_ADDR_BITS;
}

int list_netmask_length(const char *word)
{
	struct in_addr mask;
	uint32_t hosts;

	if (inet_pton(AF_INET, word, &mask) != 1)
		return 0;
	hosts = ~ntohl(mask.s_addr);
	if (hosts & (hosts + 1))
		return 0;
	return __builtin_popcount(mask.s_addr);
}

/* A string or a number as text. It is empty for other values. */
struct cell {
	char text[LIST_NAME_BYTES];
};

static struct cell cell_of(const json_t *value)
{
	struct cell cell = {};

	if (json_is_number(value))
		snprintf(cell.text, sizeof(cell.text), "%.15g", json_number_value(value));
	else if (json_is_string(value))
		snprintf(cell.text, sizeof(cell.text), "%s", json_string_value(value));
	return cell;
}

static bool is_single_address(const char *text)
{
	struct dfw_addr address;

	return addr_parse(text, &address) == 0;
}

static bool is_same_family(const char *a, const char *b)
{
	return !strchr(a, ':') == !strchr(b, ':');
}

bool list_may_widen(const char *address, const json_t *other)
{
	const struct cell cell = cell_of(other);

	if (is_single_address(cell.text))
		return is_same_family(address, cell.text) && !streq(address, cell.text);
	return list_may_be_length(address, cell.text + strspn(cell.text, "/"));
}

/* ---- Names ----------------------------------------------------------------------------------- */

struct name_words {
	bool host, network, first, last, length, size, unrelated;
	bool other; /* a word of none of the lists */
};

static bool note_known_word(struct name_words *words, const char *word)
{
	const struct {
		const char *list;
		bool *found;
	} lists[] = {
		{HOST_WORDS, &words->host},	      {NETWORK_WORDS, &words->network},
		{FIRST_WORDS, &words->first},	      {LAST_WORDS, &words->last},
		{LENGTH_WORDS, &words->length},	      {SIZE_WORDS, &words->size},
		{UNRELATED_WORDS, &words->unrelated},
	};

	for (size_t i = 0; i < ARRAY_SIZE(lists); i++) {
		if (word_listed(lists[i].list, word)) {
			*lists[i].found = true;
			return true;
		}
	}
	return false;
}

/* A word may also be two known ones, as "startip" and "prefixlen" are. */
static void note_word(struct name_words *words, const char *word)
{
	if (note_known_word(words, word))
		return;
	for (int split = 2; split < (int)strlen(word) && split <= (int)strlen("network"); split++) {
		struct name_words both = *words;
		char head[LIST_NAME_BYTES];

		snprintf(head, sizeof(head), "%.*s", split, word);
		if (note_known_word(&both, head) && note_known_word(&both, word + split)) {
			*words = both;
			return;
		}
	}
	words->other = true;
}

/* A word ends at a character that is no letter or digit, or before a capital. */
static struct name_words words_of(const char *name)
{
	struct name_words words = {};
	char word[LIST_NAME_BYTES];
	size_t nr = 0;

	for (const unsigned char *at = (const unsigned char *)name; *at; at++) {
		const bool ends_word = !isalnum(at[1]) || (islower(*at) && isupper(at[1]));

		if (!isalnum(*at))
			continue;
		if (nr + 1 < sizeof(word))
			word[nr++] = (char)tolower(*at);
		if (!ends_word)
			continue;
		word[nr] = '\0';
		note_word(&words, word);
		nr = 0;
	}
	return words;
}

enum list_column_kind list_column_kind(const char *name)
{
	const struct name_words words = words_of(name);
	const bool is_understood = !words.other && !words.unrelated;
	const bool is_bound = words.first || words.last;

	if (words.length && is_understood && !is_bound)
		return LIST_COLUMN_LENGTH;
	if (words.size)
		return LIST_COLUMN_SIZE;
	if (words.unrelated && !is_bound && !words.length)
		return LIST_COLUMN_UNRELATED;
	if (!is_understood || words.length)
		return LIST_COLUMN_UNKNOWN;
	if (words.first)
		return LIST_COLUMN_FIRST;
	if (words.last)
		return LIST_COLUMN_LAST;
	/* Beside an address, a number in a column "prefix" or "cidr" is its length. */
	if (strcasecmp(name, "prefix") == 0 || strcasecmp(name, "cidr") == 0)
		return LIST_COLUMN_LENGTH;
	return LIST_COLUMN_UNKNOWN;
}

bool list_column_has_addresses(const char *name)
{
	const struct name_words words = words_of(name);
	const enum list_column_kind kind = list_column_kind(name);

	if (kind == LIST_COLUMN_FIRST)
		return true;
	return (words.host || words.network) && !words.length && !words.size &&
	       kind != LIST_COLUMN_LAST;
}

bool list_column_is_network(const char *name)
{
	const struct name_words words = words_of(name);

	return words.network && !words.host;
}

bool list_column_is_understood(const char *name)
{
	const struct name_words words = words_of(name);

	return !words.other && !words.unrelated;
}

/* ---- Fields ---------------------------------------------------------------------------------- */

static bool parse_field(char *text, struct list_field *field)
{
	char *dots = strstr(text, ".."), *slash = strrchr(text, '/');
	const char *other = "";

	if (dots) {
		field->form = LIST_FIELD_RANGE;
		other = dots + 2;
		*dots = '\0';
	} else if (slash) {
		other = slash + 1;
		field->form = streq(other, "host") ? LIST_FIELD_HOST : LIST_FIELD_NETWORK;
		*slash = '\0';
	}
	if (!*text || strlen(text) >= LIST_NAME_BYTES || strlen(other) >= LIST_NAME_BYTES)
		return false;
	strcpy(field->name, text);
	strcpy(field->other, other);
	return field->form == LIST_FIELD_PLAIN || *other;
}

int list_fields_parse(const char *text, struct list_fields *fields)
{
	_cleanup_free_ char *copy = must_have(strdup(text));

	*fields = (struct list_fields){};
	for (char *rest = copy; rest;) {
		struct list_field field = {};

		if (fields->nr == LIST_FIELDS_MAX || !parse_field(strsep(&rest, ","), &field) ||
		    list_fields_find(fields, field.name))
			return fail(
				-EINVAL,
				"--field takes 1 to %d different fields, each NAME, FIRST..LAST, "
				"NAME/LENGTH or NAME/host",
				LIST_FIELDS_MAX);
		fields->items[fields->nr++] = field;
	}
	return 0;
}

struct list_field *list_fields_find(struct list_fields *fields, const char *name)
{
	for (size_t i = 0; i < fields->nr; i++)
		if (streq(fields->items[i].name, name))
			return &fields->items[i];
	return NULL;
}

/* ---- Rows ------------------------------------------------------------------------------------ */

/* A column of a row that holds an address. */
struct entry {
	json_t *row;
	struct list_fields *fields;
	const char *name;
	struct cell address;
	struct list_fault *fault;
};

/* The phrase follows the entry's address, and names another column. */
static bool refuse(const struct entry *entry, const char *phrase, const char *other)
{
	snprintf(entry->fault->value, sizeof(entry->fault->value), "%s", entry->address.text);
	snprintf(entry->fault->phrase, sizeof(entry->fault->phrase), "%s '%.100s'", phrase, other);
	return false;
}

static bool refuse_as_unclear(const struct entry *entry, const char *other)
{
	snprintf(entry->fault->value, sizeof(entry->fault->value), "%s", entry->address.text);
	snprintf(entry->fault->phrase, sizeof(entry->fault->phrase),
		 "may form a range or a network with the column '%2$.60s': say which, by --field "
		 "%1$.60s..%2$.60s for a range, %1$.60s/%2$.60s for a length or a netmask, or "
		 "%1$.60s/host for neither",
		 entry->name, other);
	return false;
}

static void set_cell(json_t *row, const char *name, json_t *value)
{
	if (json_object_set_new_nocheck(row, name, value) < 0)
		out_of_memory();
}

/* Keeps the second column of an entry from being read as an entry of its own. */
static void use_up(const struct entry *entry, const char *other)
{
	struct list_field *field = list_fields_find(entry->fields, other);

	if (field)
		field->is_used = true;
	set_cell(entry->row, other, json_null());
}

static bool join_range(const struct entry *entry, const char *other)
{
	const struct cell last = cell_of(json_object_get(entry->row, other));
	char text[2 * LIST_NAME_BYTES];
	struct addr_range range;

	snprintf(text, sizeof(text), "%s-%s", entry->address.text, last.text);
	if (!is_single_address(last.text) || addr_range_parse(text, &range))
		return refuse(entry, "forms no range with the value of the column", other);
	set_cell(entry->row, entry->name, json_string_nocheck(text));
	use_up(entry, other);
	return true;
}

static bool join_network(const struct entry *entry, const char *other)
{
	const struct cell length = cell_of(json_object_get(entry->row, other));
	const int mask_bits = list_netmask_length(length.text);
	char text[2 * LIST_NAME_BYTES];
	struct dfw_addr first;
	uint32_t bits;

	if (mask_bits && is_same_family(entry->address.text, length.text))
		snprintf(text, sizeof(text), "%s/%d", entry->address.text, mask_bits);
	else
		snprintf(text, sizeof(text), "%s/%s", entry->address.text,
			 length.text + strspn(length.text, "/"));
	if (prefix_parse(text, &first, &bits) < 0)
		return refuse_as_unclear(entry, other);
	set_cell(entry->row, entry->name, json_string_nocheck(text));
	use_up(entry, other);
	return true;
}

/* Joins the entry with the column that its name and the others' point to, if there is one. */
static bool join_by_names(const struct entry *entry)
{
	const bool is_first = list_column_kind(entry->name) == LIST_COLUMN_FIRST;
	const char *name, *length = NULL;
	json_t *value;

	json_object_foreach (entry->row, name, value) {
		const struct cell cell = cell_of(value);
		enum list_column_kind kind;

		if (!cell.text[0] || streq(name, entry->name))
			continue;
		kind = list_column_kind(name);
		if (is_first && kind == LIST_COLUMN_LAST &&
		    is_same_family(entry->address.text, cell.text))
			return join_range(entry, name);
		/* A column "prefix" may also hold the whole prefix in which the address lies. */
		if (!length && kind == LIST_COLUMN_LENGTH && !strchr(cell.text + 1, '/'))
			length = name;
	}
	if (length && is_single_address(entry->address.text))
		return join_network(entry, length);
	return true;
}

/* Whether the value, in a column of this name, may be the number of a network's addresses. */
static bool may_be_size(const struct entry *entry, const char *name, const json_t *value)
{
	const struct cell cell = cell_of(value);

	if (!cell.text[0] || cell.text[strspn(cell.text, DIGITS)] || streq(cell.text, "1"))
		return false;
	return list_column_kind(name) == LIST_COLUMN_SIZE || list_column_is_network(entry->name);
}

/* Checks an entry that has remained a single address. */
static bool check_single(const struct entry *entry)
{
	const char *name;
	json_t *value;
	bool has_last = false; /* an empty one, as in a range of one address */

	json_object_foreach (entry->row, name, value) {
		const bool may_widen = list_may_widen(entry->address.text, value) ||
				       may_be_size(entry, name, value);

		if (!cell_of(value).text[0] && list_column_kind(name) == LIST_COLUMN_LAST)
			has_last = true;
		if (may_widen && list_column_kind(name) != LIST_COLUMN_UNRELATED)
			return refuse_as_unclear(entry, name);
	}
	if (!has_last && list_column_kind(entry->name) == LIST_COLUMN_FIRST)
		return refuse(entry, "begins a range, but no last address belongs to the column",
			      entry->name);
	return true;
}

static bool join_entry(const struct entry *entry, const struct list_field *field)
{
	switch (field->form) {
	case LIST_FIELD_RANGE:
		return join_range(entry, field->other);
	case LIST_FIELD_NETWORK:
		return join_network(entry, field->other);
	case LIST_FIELD_HOST:
		return true;
	case LIST_FIELD_PLAIN:
		break;
	}
	/* A last address or a netmask is left to the column to which it belongs. */
	if (list_column_kind(entry->name) == LIST_COLUMN_LAST || words_of(entry->name).length)
		return true;
	return join_by_names(entry);
}

/* Returns the field of a column that holds an address, and fills in its entry; otherwise NULL. */
static const struct list_field *begin_entry(struct entry *entry, const char *name,
					    const json_t *value)
{
	static const struct list_field any = {.form = LIST_FIELD_PLAIN};

	if (!list_resembles_address(string_or(json_string_value(value), "")))
		return NULL;
	entry->name = name;
	entry->address = cell_of(value);
	if (!entry->fields->nr)
		return &any;
	return list_fields_find(entry->fields, name);
}

bool list_row_join(json_t *row, struct list_fields *fields, struct list_fault *fault)
{
	struct entry entry = {.row = row, .fields = fields, .fault = fault};
	const struct list_field *field;
	const char *name;
	json_t *value;

	json_object_foreach (row, name, value) {
		field = begin_entry(&entry, name, value);
		if (field && !join_entry(&entry, field))
			return false;
	}
	json_object_foreach (row, name, value) {
		field = begin_entry(&entry, name, value);
		if (field && field->form == LIST_FIELD_PLAIN &&
		    is_single_address(entry.address.text) && !check_single(&entry))
			return false;
	}
	return true;
}
