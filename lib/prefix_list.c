// SPDX-License-Identifier: GPL-2.0
#include <endian.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "addr.h"
#include "log.h"
#include "prefix_list.h"
#include "util.h"

#define KEY_BYTES   17 /* the length, then the address */
#define FIRST_COUNT 'G'

/* ---- Order ----------------------------------------------------------------------------------- */

static uint64_t half_of_address(const struct group_prefix *prefix, size_t half)
{
	uint64_t word;

	memcpy(&word, prefix->address.bytes + half * sizeof(word), sizeof(word));
	return be64toh(word);
}

static bool sorts_before(const struct group_prefix *a, const struct group_prefix *b)
{
	if ((uint8_t)a->bits != (uint8_t)b->bits)
		return (uint8_t)a->bits < (uint8_t)b->bits;
	if (half_of_address(a, 0) != half_of_address(b, 0))
		return half_of_address(a, 0) < half_of_address(b, 0);
	return half_of_address(a, 1) < half_of_address(b, 1);
}

static uint8_t key_byte(const struct group_prefix *prefix, size_t n)
{
	return n ? prefix->address.bytes[n - 1] : (uint8_t)prefix->bits;
}

/* Copies the items to `to`, ordered by byte n of their keys. Equal ones keep their order. */
static void sort_by_byte(const struct prefix_list *list, size_t n, struct group_prefix *to)
{
	size_t next[UINT8_MAX + 2] = {};

	for (size_t i = 0; i < list->nr; i++)
		next[key_byte(&list->items[i], n) + 1]++;
	for (size_t i = 1; i <= UINT8_MAX; i++)
		next[i] += next[i - 1];
	for (size_t i = 0; i < list->nr; i++)
		to[next[key_byte(&list->items[i], n)]++] = list->items[i];
}

/* A radix sort over the bytes that differ: four passes for IPv4. qsort() takes ten times longer. */
int prefix_list_sort(struct prefix_list *list)
{
	_cleanup_free_ struct group_prefix *spare = NULL;
	struct group_prefix differ = {}, *sorted;
	bool in_order = true;
	size_t nr = 0;

	for (size_t i = 1; i < list->nr; i++) {
		const struct group_prefix *item = &list->items[i];

		in_order = in_order && sorts_before(item - 1, item);
		differ.bits |= item->bits ^ list->items->bits;
		for (size_t k = 0; k < sizeof(differ.address); k++)
			differ.address.bytes[k] |=
				item->address.bytes[k] ^ list->items->address.bytes[k];
	}
	if (in_order)
		return 0;
	spare = calloc(list->nr, sizeof(*spare));
	if (!spare)
		return -ENOMEM;
	list->capacity = list->nr;
	for (size_t n = KEY_BYTES; n-- > 0;) {
		if (!key_byte(&differ, n))
			continue;
		sort_by_byte(list, n, spare);
		sorted = spare;
		spare = list->items;
		list->items = sorted;
	}
	for (size_t i = 0; i < list->nr; i++)
		if (i + 1 == list->nr || sorts_before(&list->items[i], &list->items[i + 1]))
			list->items[nr++] = list->items[i];
	list->nr = nr;
	return 0;
}

/* ---- Searching ------------------------------------------------------------------------------- */

/* Returns the first place from `low` to `high` whose item is not before the prefix. */
static size_t bisect(const struct prefix_list *list, size_t low, size_t high,
		     const struct group_prefix *prefix)
{
	while (low < high) {
		const size_t middle = low + (high - low) / 2;

		if (sorts_before(&list->items[middle], prefix))
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

struct group_prefix *prefix_list_seek(const struct prefix_list *list, size_t *at,
				      const struct group_prefix *prefix)
{
	size_t high = *at;

	for (size_t step = 1; high < list->nr && sorts_before(&list->items[high], prefix);
	     step *= 2) {
		*at = high + 1;
		high += step;
	}
	*at = bisect(list, *at, high < list->nr ? high : list->nr, prefix);
	return *at < list->nr && !sorts_before(prefix, &list->items[*at]) ? &list->items[*at]
									  : NULL;
}

static struct prefix_list slice_of(const struct prefix_list *list, size_t begin, size_t end)
{
	return (struct prefix_list){.items = begin < end ? &list->items[begin] : NULL,
				    .nr = end - begin};
}

struct prefix_list prefix_list_within(const struct prefix_list *list,
				      const struct dfw_addr *address, uint32_t bits)
{
	struct group_prefix border = {.address = *address, .bits = DFW_ADDR_BITS};
	const size_t begin = bisect(list, 0, list->nr, &border);
	size_t end = begin;

	for (uint32_t bit = bits; bit < DFW_ADDR_BITS; bit++)
		border.address.bytes[bit / 8] |= (uint8_t)(0x80 >> bit % 8);
	if (prefix_list_seek(list, &end, &border))
		end++;
	return slice_of(list, begin, end);
}

struct prefix_list prefix_list_part(const struct prefix_list *list, bool whole)
{
	const size_t first =
		bisect(list, 0, list->nr, &(struct group_prefix){.bits = DFW_ADDR_BITS});

	return whole ? slice_of(list, first, list->nr) : slice_of(list, 0, first);
}

/* ---- Changing -------------------------------------------------------------------------------- */

void prefix_list_free(struct prefix_list *list)
{
	free(list->items);
	*list = (struct prefix_list){};
}

static int resize_prefixes(struct prefix_list *list, size_t capacity)
{
	struct group_prefix *moved = reallocarray(list->items, capacity, sizeof(*moved));

	if (!moved)
		return -ENOMEM;
	list->items = moved;
	list->capacity = capacity;
	return 0;
}

int prefix_list_reserve(struct prefix_list *list, size_t more)
{
	return list->nr + more <= list->capacity
		       ? 0
		       : resize_prefixes(list, list->nr + list->nr / 2 + more);
}

int prefix_list_push(struct prefix_list *list, const struct group_prefix *prefix)
{
	if (list->nr == list->capacity && resize_prefixes(list, 2 * list->nr + 8) < 0)
		return -ENOMEM;
	list->items[list->nr++] = *prefix;
	return 0;
}

static void move_items(struct prefix_list *list, size_t to, size_t begin, size_t end)
{
	if (to != begin && begin < end)
		memmove(&list->items[to], &list->items[begin],
			(end - begin) * sizeof(*list->items));
}

void prefix_list_put(struct prefix_list *list, const struct prefix_list *more)
{
	size_t at = 0, end = list->nr, missing = 0;

	for (size_t i = 0; i < more->nr; i++) {
		struct group_prefix *there = prefix_list_seek(list, &at, &more->items[i]);

		if (there)
			*there = more->items[i];
		else
			missing++;
	}
	list->nr += missing;
	/* From the end, so that each item moves once. Those before `end` have not moved yet. */
	for (size_t i = more->nr; missing && i-- > 0;) {
		at = bisect(list, 0, end, &more->items[i]);
		if (at < end && !sorts_before(&more->items[i], &list->items[at]))
			continue;
		move_items(list, at + missing, at, end);
		list->items[at + --missing] = more->items[i];
		end = at;
	}
}

void prefix_list_cut(struct prefix_list *list, size_t nr)
{
	list->nr = nr;
	if (nr < list->capacity / 2)
		resize_prefixes(list, nr + 1);
}

void prefix_list_remove(struct prefix_list *list, const struct prefix_list *gone)
{
	size_t at = 0, unmoved = 0, removed = 0;

	for (size_t i = 0; i < gone->nr; i++) {
		if (!prefix_list_seek(list, &at, &gone->items[i]))
			continue;
		move_items(list, unmoved - removed++, unmoved, at);
		unmoved = ++at;
	}
	move_items(list, unmoved - removed, unmoved, list->nr);
	prefix_list_cut(list, list->nr - removed);
}

int prefix_list_subtract(const struct prefix_list *all, const struct prefix_list *known,
			 struct prefix_list *rest)
{
	for (size_t i = 0, at = 0; i < all->nr; i++)
		if (!prefix_list_seek(known, &at, &all->items[i]) &&
		    prefix_list_push(rest, &all->items[i]) < 0)
			return -ENOMEM;
	return 0;
}

/* ---- JSON ------------------------------------------------------------------------------------ */

static json_t *packed_json(const struct prefix_list *list)
{
	static const struct group_prefix zeros;
	_cleanup_free_ char *text = malloc(list->nr * (1 + 2 * KEY_BYTES));
	size_t used = 0;

	if (!text)
		return NULL;
	for (size_t i = 0; i < list->nr; i++) {
		const struct group_prefix *item = &list->items[i], *before = i ? item - 1 : &zeros;
		size_t n = 0;

		if (item->bits == before->bits && memcmp(&item->address, &before->address, 12) == 0)
			n = 13; /* most lists are IPv4 */
		while (n < KEY_BYTES && key_byte(item, n) == key_byte(before, n))
			n++;
		text[used++] = (char)(FIRST_COUNT + n);
		for (; n < KEY_BYTES; n++) {
			text[used++] = "0123456789abcdef"[key_byte(item, n) >> 4];
			text[used++] = "0123456789abcdef"[key_byte(item, n) & 15];
		}
	}
	return json_stringn_nocheck(text, used);
}

json_t *prefix_list_json(const struct prefix_list *list)
{
	char text[PREFIX_TEXT_LEN];
	json_t *array;

	if (list->nr > PREFIX_LIST_SHORT)
		return packed_json(list);
	array = json_array();
	for (size_t i = 0; i < list->nr; i++) {
		prefix_format(&list->items[i].address, list->items[i].bits, text);
		if (json_array_append_new(array, json_string(text)) < 0) {
			json_decref(array);
			return NULL;
		}
	}
	return array;
}

size_t prefix_list_packed(const json_t *json)
{
	size_t nr = 0;

	for (const char *text = json_string_value(json) ?: ""; *text; text++)
		nr += *text >= FIRST_COUNT && *text <= FIRST_COUNT + KEY_BYTES;
	return nr;
}

/* Returns the digit's value, or a negative number. */
static int digit_value(char digit)
{
	static const int8_t values[UINT8_MAX + 1] = {['0'] = 1, 2,  3,		4,  5,	6,  7,	8,
						     9,		10, ['a'] = 11, 12, 13, 14, 15, 16};

	return values[(uint8_t)digit] - 1;
}

/* Turns *item into the next one of the text. Returns the rest of the text; NULL: it is wrong. */
static const char *unpack_item(const char *text, struct group_prefix *item)
{
	struct dfw_addr masked;

	if (*text < FIRST_COUNT || *text > FIRST_COUNT + KEY_BYTES)
		return NULL;
	for (int n = *text++ - FIRST_COUNT; n < KEY_BYTES; n++, text += 2) {
		const int high = digit_value(text[0]), low = high < 0 ? -1 : digit_value(text[1]);

		if (low < 0)
			return NULL;
		if (n)
			item->address.bytes[n - 1] = (uint8_t)(high << 4 | low);
		else
			item->bits = (uint32_t)(high << 4 | low);
	}
	if (item->bits >= DFW_ADDR_BITS)
		return item->bits == DFW_ADDR_BITS ? text : NULL;
	masked = item->address;
	addr_mask(&masked, item->bits);
	return memcmp(&masked, &item->address, sizeof(masked)) == 0 ? text : NULL;
}

static int parse_item(const char *text, struct group_prefix *item)
{
	const int r = prefix_parse(text, &item->address, &item->bits);

	if (r == 0)
		return 0;
	return fail(-EINVAL, "\"%s\" is not an address or prefix%s", text,
		    r == -EDOM	   ? ": bits are set beyond its prefix length"
		    : r == -ERANGE ? ": its prefix length is too long"
				   : "");
}

int prefix_list_read(struct prefix_list *list, const json_t *json, size_t max)
{
	const char *text = json_string_value(json) ?: "", *end = text + json_string_length(json);
	struct group_prefix item = {};

	while (text < end || list->nr < json_array_size(json)) {
		if (list->nr == max)
			return fail(-EINVAL, "a list has at most %zu addresses", max);
		if (text < end && !(text = unpack_item(text, &item)))
			return fail(-EINVAL, "address %zu of the packed list is wrong",
				    list->nr + 1);
		if (json_is_array(json) &&
		    parse_item(json_string_value(json_array_get(json, list->nr)) ?: "", &item) < 0)
			return -EINVAL;
		if (prefix_list_push(list, &item) < 0)
			return fail_errno(-ENOMEM, "cannot read the list");
	}
	return prefix_list_sort(list) < 0 ? fail_errno(-ENOMEM, "cannot sort the list") : 0;
}
