// SPDX-License-Identifier: GPL-2.0
/* Sorted sets of IP prefixes: search, comparison and merging. */
#include <endian.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/addr.h"
#include "common/base/arena.h"
#include "common/base/log.h"
#include "common/base/prefix_list.h"
#include "common/base/sorted.h"
#include "common/base/util.h"

#define KEY_BYTES 17 /* the sort key: one byte of prefix length, then the address */

/* A long list is packed into one JSON string: the differences between successive addresses, as
 * numbers in base 32. NEW_LENGTH and a number set the prefix length of the items that follow. */
#define DIGIT_BITS  5
#define DIGITS	    (1 << DIGIT_BITS)
#define MOST_DIGITS 26
#define MORE_DIGIT  '<' /* the digit 0, if more digits follow */
#define LAST_DIGIT  '_' /* the digit 0, as the last digit of a number */
#define NEW_LENGTH  '/'
#define NEW_UNIT    '.' /* like NEW_LENGTH, and the differences then count whole prefixes */

/* ---- Order ----------------------------------------------------------------------------------- */

static uint64_t half_of_address(const struct group_prefix *prefix, size_t half)
{
	uint64_t word;

	memcpy(&word, prefix->address.bytes + half * sizeof(word), sizeof(word));
	return be64toh(word);
}

static inline bool sorts_before(const struct group_prefix *a, const struct group_prefix *b)
{
	if ((uint8_t)a->bits != (uint8_t)b->bits)
		return (uint8_t)a->bits < (uint8_t)b->bits;
	if (half_of_address(a, 0) != half_of_address(b, 0))
		return half_of_address(a, 0) < half_of_address(b, 0);
	return half_of_address(a, 1) < half_of_address(b, 1);
}

static uint8_t key_byte(const struct group_prefix *prefix, size_t n)
{
	if (n)
		return prefix->address.bytes[n - 1];
	return (uint8_t)prefix->bits;
}

/* Copies the items to `to`, ordered by byte n of their keys. Equal ones keep their order. */
static void sort_by_byte(const struct group_prefix *from, size_t nr, size_t n,
			 struct group_prefix *to)
{
	uint32_t next[UINT8_MAX + 2] = {};

	for (size_t i = 0; i < nr; i++)
		next[key_byte(&from[i], n) + 1]++;
	for (size_t i = 1; i <= UINT8_MAX; i++)
		next[i] += next[i - 1];
	for (size_t i = 0; i < nr; i++)
		to[next[key_byte(&from[i], n)]++] = from[i];
}

/* Sorts by the bytes from `first` on that are set in `differ`. The result is in `items`. */
static void sort_part(struct group_prefix *items, size_t nr, const struct group_prefix *differ,
		      size_t first, struct group_prefix *spare)
{
	struct group_prefix *sides[2] = {items, spare};
	bool side = false;

	for (size_t n = KEY_BYTES; n-- > first;)
		if (key_byte(differ, n)) {
			sort_by_byte(sides[side], nr, n, sides[!side]);
			side = !side;
		}
	if (side)
		memcpy(items, spare, nr * sizeof(*items));
}

/* Returns whether the list is sorted. *differ gets the bits in which its items differ. */
static bool scan_items(const struct prefix_list *list, struct group_prefix *differ)
{
	uint64_t halves[2] = {};
	bool in_order = true;

	for (size_t i = 1; i < list->nr; i++) {
		const struct group_prefix *item = &list->items[i];

		in_order = in_order && sorts_before(item - 1, item);
		differ->bits |= item->bits ^ item[-1].bits;
		halves[0] |= htobe64(half_of_address(item, 0) ^ half_of_address(item - 1, 0));
		halves[1] |= htobe64(half_of_address(item, 1) ^ half_of_address(item - 1, 1));
	}
	memcpy(&differ->address, halves, sizeof(halves));
	return in_order;
}

/* A radix sort over the bytes that differ. The first such byte splits the list into parts that fit
 * the processor's cache. */
int prefix_list_sort(struct prefix_list *list)
{
	struct group_prefix differ = {}, *sorted;
	size_t top = 0, nr = 0;

	if (scan_items(list, &differ))
		return 0;
	sorted = calloc(list->nr, sizeof(*sorted));
	if (!sorted)
		return -ENOMEM;
	while (top + 1 < KEY_BYTES && !key_byte(&differ, top))
		top++;
	sort_by_byte(list->items, list->nr, top, sorted);
	for (size_t begin = 0, end = 0; begin < list->nr; begin = end) {
		while (end < list->nr &&
		       key_byte(&sorted[end], top) == key_byte(&sorted[begin], top))
			end++;
		sort_part(&sorted[begin], end - begin, &differ, top + 1, list->items);
		for (size_t i = begin; i < end; i++)
			if (i + 1 == end || sorts_before(&sorted[i], &sorted[i + 1]))
				sorted[nr++] = sorted[i];
	}
	free(list->items);
	*list = (struct prefix_list){sorted, nr, list->nr};
	return 0;
}

/* ---- Searching ------------------------------------------------------------------------------- */

bool prefix_sorts_before(const struct group_prefix *a, const struct group_prefix *b)
{
	return sorts_before(a, b);
}

/* Returns the first index from `low` to `high` whose item does not sort before the prefix. */
static size_t bisect(const struct prefix_list *list, size_t low, size_t high,
		     const struct group_prefix *prefix)
{
	return LOWER_BOUND(i, low, high, sorts_before(&list->items[i], prefix));
}

struct group_prefix *prefix_list_seek(const struct prefix_list *list, size_t *at,
				      const struct group_prefix *prefix)
{
	size_t high = *at;

	/* Lists that are compared are mostly equal, so try the next item first. */
	if (high + 1 < list->nr && list->items[high + 1].bits == prefix->bits &&
	    memcmp(&list->items[high + 1].address, &prefix->address, sizeof(prefix->address)) == 0)
		return &list->items[++*at];
	for (size_t step = 1; high < list->nr && sorts_before(&list->items[high], prefix);
	     step *= 2) {
		*at = high + 1;
		high += step;
	}
	*at = bisect(list, *at, high < list->nr ? high : list->nr, prefix);
	if (*at < list->nr && !sorts_before(prefix, &list->items[*at]))
		return &list->items[*at];
	return NULL;
}

const struct group_prefix *prefix_list_covering(const struct prefix_list *list,
						const struct dfw_addr *address,
						const struct prefix_list *except)
{
	size_t at = 0, except_at = 0;

	while (at < list->nr) {
		struct group_prefix wanted = {.address = *address, .bits = list->items[at].bits};
		const struct group_prefix next_length = {.bits = wanted.bits + 1};
		const struct group_prefix *found;

		addr_mask(&wanted.address, wanted.bits);
		found = prefix_list_seek(list, &at, &wanted);
		if (found && prefix_has(&found->address, found->bits, address) &&
		    !(except && prefix_list_seek(except, &except_at, found)))
			return found;
		prefix_list_seek(list, &at, &next_length);
	}
	return NULL;
}

const struct group_prefix *prefix_list_overlapping(const struct prefix_list *list,
						   const struct group_prefix *prefix)
{
	const struct group_prefix *cover = prefix_list_covering(list, &prefix->address, NULL);
	struct group_prefix first = *prefix;
	size_t at = 0;

	if (cover)
		return cover;
	for (first.bits++; first.bits <= DFW_ADDR_BITS; first.bits++) {
		prefix_list_seek(list, &at, &first);
		if (at < list->nr &&
		    prefix_has(&prefix->address, prefix->bits, &list->items[at].address))
			return &list->items[at];
	}
	return NULL;
}

bool prefix_lists_meet(const struct prefix_list *few, const struct prefix_list *many)
{
	size_t at = 0;

	list_for_each (item, few)
		if (prefix_list_seek(many, &at, item))
			return true;
	return false;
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
	if (list->nr + more <= list->capacity)
		return 0;
	return resize_prefixes(list, list->nr + list->nr / 2 + more);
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

	if (more->nr && (!end || sorts_before(&list->items[end - 1], &more->items[0]))) {
		memcpy(&list->items[end], more->items, more->nr * sizeof(*more->items));
		list->nr += more->nr;
		return;
	}
	for (size_t i = 0; i < more->nr; i++) {
		struct group_prefix *there = prefix_list_seek(list, &at, &more->items[i]);

		if (there)
			*there = more->items[i];
		else
			missing++;
	}
	list->nr += missing;
	/* Insert the new items from the back, so that each old item moves only once. Those before
	 * `end` have not moved yet. */
	for (size_t i = more->nr; missing && i-- > 0;) {
		size_t step = 1;

		while (step < end && !sorts_before(&list->items[end - step], &more->items[i]))
			step *= 2;
		at = bisect(list, step < end ? end - step : 0, end, &more->items[i]);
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

void prefix_list_change(struct prefix_list *list, const struct prefix_list *changes, bool in)
{
	if (!in) {
		prefix_list_remove(list, changes);
		return;
	}
	if (prefix_list_reserve(list, changes->nr) < 0)
		out_of_memory();
	prefix_list_put(list, changes);
}

/* Appends the parts of the prefix that are in no hole. */
static int push_remainder(struct prefix_list *list, struct group_prefix prefix,
			  const struct prefix_list *holes)
{
	const bool is_v4 = addr_is_v4(&prefix.address);
	const uint32_t bit = prefix.bits;
	bool has_hole = false;

	for (size_t i = 0; i < holes->nr; i++) {
		const struct group_prefix *hole = &holes->items[i];

		if (hole->bits <= prefix.bits &&
		    prefix_has(&hole->address, hole->bits, &prefix.address))
			return 0;
		has_hole |= prefix_has(&prefix.address, prefix.bits, &hole->address);
	}
	if (!has_hole)
		return prefix_list_push(list, &prefix);
	prefix.bits++;
	if (push_remainder(list, prefix, holes) < 0)
		return -ENOMEM;
	prefix.address.bytes[bit / 8] |= (uint8_t)(0x80 >> bit % 8);
	/* The v4-mapped half of an IPv6 prefix would stand for all of IPv4. */
	if (addr_is_v4(&prefix.address) != is_v4)
		return 0;
	return push_remainder(list, prefix, holes);
}

int prefix_list_subtract(struct prefix_list *list, const struct prefix_list *holes, size_t max)
{
	_cleanup_prefixes_ struct prefix_list whole = *list;

	*list = (struct prefix_list){};
	for (size_t i = 0; i < whole.nr; i++) {
		if (push_remainder(list, whole.items[i], holes) < 0)
			return -ENOMEM;
		if (list->nr > max)
			return -E2BIG;
	}
	return 0;
}

/* ---- JSON ------------------------------------------------------------------------------------ */

/* Writes the number's digits, the lowest first. Returns the end of the text. */
static char *pack_number(char *text, unsigned __int128 number)
{
	for (; number >= DIGITS; number >>= DIGIT_BITS)
		*text++ = (char)(MORE_DIGIT + (int)(number % DIGITS));
	*text = (char)(LAST_DIGIT + (int)number);
	return text + 1;
}

/* Returns the malloc'd text, or NULL without memory. `mark` is NEW_LENGTH or NEW_UNIT. */
static char *pack_list(const struct prefix_list *list, char mark)
{
	char *text = malloc(list->nr * (3 + MOST_DIGITS) + 1), *end = text;
	unsigned __int128 before = 0;

	if (!text)
		return NULL;
	for (size_t i = 0; i < list->nr; i++) {
		const struct group_prefix *item = &list->items[i];
		unsigned __int128 address = addr_number(&item->address);

		if (i == 0 || item->bits != item[-1].bits) {
			*end++ = mark;
			end = pack_number(end, item->bits);
			if (mark == NEW_UNIT)
				before = 0;
		}
		if (mark == NEW_UNIT && item->bits)
			address >>= DFW_ADDR_BITS - item->bits;
		end = pack_number(end, address - before);
		before = address;
	}
	*end = '\0';
	return text;
}

char *prefix_list_pack(const struct prefix_list *list)
{
	_cleanup_free_ char *roomy = pack_list(list, NEW_UNIT);

	return roomy ? strdup(roomy) : NULL;
}

static json_t *packed_json(const struct prefix_list *list)
{
	_cleanup_free_ char *text = pack_list(list, NEW_LENGTH);

	return text ? json_string_nocheck(text) : NULL;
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
		nr += *text == NEW_LENGTH || *text == NEW_UNIT ? (size_t)-1 : *text >= LAST_DIGIT;
	return nr;
}

/* The place in a packed list, and the item before it. */
struct unpacking {
	const char *at, *end;
	uint32_t bits;
	uint32_t unit_bits; /* the differences count in units of 1 << unit_bits */
	unsigned __int128 address;
};

/* Parses a number that pack_number() wrote. Returns false if it is malformed. */
static bool unpack_number(struct unpacking *from, unsigned __int128 *number)
{
	*number = 0;
	for (int i = 0; i < MOST_DIGITS && from->at < from->end; i++) {
		const char letter = *from->at++;
		const bool last = letter >= LAST_DIGIT;
		const unsigned int digit =
			(unsigned int)(letter - (last ? LAST_DIGIT : MORE_DIGIT));

		if (digit >= DIGITS)
			break;
		*number |= (unsigned __int128)digit << (i * DIGIT_BITS);
		if (last)
			return true;
	}
	return false;
}

/* Parses the next item. Returns false if it is malformed. */
static bool unpack_item(struct unpacking *from)
{
	const char mark = *from->at;
	unsigned __int128 number;

	if (mark == NEW_LENGTH || mark == NEW_UNIT) {
		from->at++;
		if (!unpack_number(from, &number) || number > DFW_ADDR_BITS)
			return false;
		from->bits = (uint32_t)number;
		from->unit_bits = 0;
	}
	if (mark == NEW_UNIT) {
		from->unit_bits = (DFW_ADDR_BITS - from->bits) % DFW_ADDR_BITS;
		from->address = 0;
	}
	if (!unpack_number(from, &number))
		return false;
	from->address += number << from->unit_bits;
	return from->bits == DFW_ADDR_BITS || from->address << from->bits == 0;
}

int prefix_list_unpack(struct prefix_list *list, const char *text, size_t bytes, size_t max)
{
	struct unpacking from = {text, text + bytes, .bits = DFW_ADDR_BITS};

	for (size_t nr = 0; from.at < from.end; nr++) {
		if (!unpack_item(&from))
			return -EINVAL;
		if (nr == max)
			return -E2BIG;
		if (prefix_list_push(list, &(struct group_prefix){addr_of_number(from.address),
								  .bits = from.bits}) < 0)
			return -ENOMEM;
	}
	return 0;
}

int prefix_list_push_text(struct prefix_list *list, const char *text, const char **fault)
{
	struct group_prefix item = {};
	struct addr_range range;
	int r = prefix_parse(text, &item.address, &item.bits);

	if (r == 0)
		return prefix_list_push(list, &item);
	if (strchr(text, '-'))
		*fault = addr_range_parse(text, &range);
	else if (r == -EDOM)
		*fault = "is not an address or prefix: bits are set beyond its prefix length";
	else if (r == -ERANGE)
		*fault = "is not an address or prefix: its prefix length is too long";
	else
		*fault = "is not an address or prefix";
	for (r = *fault ? -EINVAL : 0;
	     r == 0 && addr_range_next(&range, &item.address, &item.bits);)
		r = prefix_list_push(list, &item);
	return r;
}

int prefix_list_read(struct prefix_list *list, const json_t *json, size_t max)
{
	int r = prefix_list_unpack(list, json_string_value(json) ?: "", json_string_length(json),
				   max);

	if (r == -EINVAL)
		return fail(-EINVAL, "address %zu of the packed list is wrong", list->nr + 1);
	for (size_t i = 0; i < json_array_size(json) && r == 0; i++) {
		const char *given = json_string_value(json_array_get(json, i)) ?: "", *fault = NULL;

		r = prefix_list_push_text(list, given, &fault);
		if (fault)
			return fail(-EINVAL, "\"%s\" %s", given, fault);
		if (r == 0 && list->nr > max)
			r = -E2BIG;
	}
	if (r == -E2BIG)
		return fail(-EINVAL, "a list has at most %zu addresses", max);
	if (r < 0)
		return fail_errno(-ENOMEM, "cannot read the list");
	if (prefix_list_sort(list) < 0)
		return fail_errno(-ENOMEM, "cannot sort the list");
	return 0;
}
