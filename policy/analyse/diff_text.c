// SPDX-License-Identifier: GPL-2.0
/* Writes the differences between two policies as text. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/addr.h"
#include "policy/analyse/diff.h"
#include "policy/language/model.h"
#include "policy/analyse/regions.h"
#include "common/base/util.h"
#include "policy/language/words.h"

/* ---- Addresses ------------------------------------------------------------------------------- */

/* Whether the prefix covers all of IPv4 or all of IPv6. */
static bool is_family(const struct diff_prefix *prefix)
{
	return !prefix->out && !prefix->fqdn &&
	       (prefix->bits == 0 ||
		(prefix->bits == DFW_V4_PREFIX_BITS && addr_is_v4(&prefix->address)));
}

void diff_prefixes_write(const struct diff_prefixes *prefixes, const struct diff_words *words,
			 FILE *out)
{
	char text[PREFIX_TEXT_LEN];
	size_t families = 0, excepted = 0, written = 0;

	for (size_t i = 0; i < prefixes->nr; i++) {
		families += is_family(&prefixes->items[i]);
		if (prefixes->items[i].out && !prefixes->items[i].fqdn)
			excepted++;
	}
	if (prefixes->all || families == 2) {
		fputs("any", out);
		written++;
	}
	if (words && written && excepted >= words->max && families + excepted == prefixes->nr) {
		fprintf(out, " except %zu addresses or prefixes", excepted);
		return;
	}
	for (size_t i = 0; i < prefixes->nr; i++) {
		const struct diff_prefix *prefix = &prefixes->items[i];
		const char *name;

		if (families == 2 && is_family(prefix))
			continue;
		if (words && written == words->max) {
			fprintf(out, " and %zu more", prefixes->nr - i);
			return;
		}
		if (written++)
			fputs(", ", out);
		if (prefix->out)
			fputs("not ", out);
		prefix_format(&prefix->address, prefix->bits, text);
		name = words ? words->address(words->data, text) : NULL;
		if (prefix->fqdn)
			fprintf(out, "fqdn %s", prefix->fqdn);
		if (prefix->fqdn && prefix->at)
			fputs(" at ", out);
		if (prefix->fqdn && !prefix->at)
			continue;
		if (name)
			fprintf(out, "%s (%s)", name, text);
		else
			fputs(text, out);
	}
}

/* ---- Services -------------------------------------------------------------------------------- */

static void write_numbers(const struct diff_range *range, uint32_t low, FILE *out)
{
	fprintf(out, "%" PRIu32, range->low - low);
	if (range->high != range->low)
		fprintf(out, "-%" PRIu32, range->high - low);
}

/* Writes ICMP types and codes: "8", "3/4", "3/1-3". A range that begins or ends within a type is
 * split there. */
static void write_type_range(const struct diff_range *range, uint32_t low, FILE *out)
{
	uint32_t first = range->low - low, last = range->high - low;
	bool more = false;

	while (first <= last) {
		uint32_t end = first | 255, type = first >> 8;

		end = MIN(end, last);
		if (more)
			fputs(", ", out);
		if ((first & 255) == 0 && (end & 255) == 255) {
			while (end + 256 <= last)
				end += 256;
			fprintf(out, "%" PRIu32, type);
			if (end >> 8 != type)
				fprintf(out, "-%" PRIu32, end >> 8);
		} else {
			fprintf(out, "%" PRIu32 "/%" PRIu32, type, first & 255);
			if (end != first)
				fprintf(out, "-%" PRIu32, end & 255);
		}
		more = true;
		first = end + 1;
	}
}

static void write_protocols(const struct diff_range *range, uint32_t low, FILE *out)
{
	for (uint32_t number = range->low - low; number <= range->high - low; number++) {
		const char *name = word_name(protocol_words, (int)number);

		if (number != range->low - low)
			fputs(", ", out);
		if (range->high - range->low > 3) {
			write_numbers(range, low, out);
			return;
		}
		if (name)
			fputs(name, out);
		else
			fprintf(out, "%" PRIu32, number);
	}
}

static size_t protocol_of(uint32_t value)
{
	for (size_t i = 0; i < VALUE_PROTOCOLS; i++)
		if (value <= value_protocols[i].high)
			return i;
	return VALUE_PROTOCOLS;
}

void diff_ranges_write(const struct diff_ranges *ranges, const struct diff_words *words, FILE *out)
{
	size_t last = VALUE_PROTOCOLS;

	if (ranges->all) {
		fputs("any", out);
		return;
	}
	for (size_t i = 0; i < ranges->nr; i++) {
		const struct diff_range *range = &ranges->items[i];
		size_t index = protocol_of(range->low);
		const struct value_protocol *protocol = &value_protocols[index % VALUE_PROTOCOLS];
		const char *name;

		if (words && i == words->max) {
			fprintf(out, " and %zu more", ranges->nr - i);
			return;
		}
		if (i)
			fputs(", ", out);
		if (index == VALUE_PROTOCOLS) { /* source ports */
			write_numbers(range, range->low - (range->low - DFW_L4_SOURCE_TCP) % 65536,
				      out);
			continue;
		}
		if (index != last)
			fputs(protocol->name, out);
		if (range->low == protocol->low && range->high == protocol->high) {
			last = index;
			continue;
		}
		if (index != last)
			fputs(" ", out);
		last = index;
		if (protocol->source_low)
			write_numbers(range, protocol->low, out);
		else if (protocol->low == DFW_L4_OTHER)
			write_protocols(range, protocol->low, out);
		else
			write_type_range(range, protocol->low, out);
		if (words && protocol->source_low && range->low == range->high)
			name = words->port(words->data, protocol->name, range->low - protocol->low);
		else
			name = NULL;
		if (name)
			fprintf(out, " (%s)", name);
	}
}

/* ---- A whole change -------------------------------------------------------------------------- */

/* A set that includes the last protocol comes from a rule for any service, so it is written as "any
 * except ...". */
static void write_diff_services(const struct diff_ranges *services, const struct diff_words *words,
				FILE *out)
{
	_cleanup_free_ struct diff_range *items =
		calloc(services->nr + VALUE_PROTOCOLS, sizeof(*items));
	struct diff_ranges gaps = {.items = items};
	uint32_t next = 0;

	if (!items || services->all || !services->nr ||
	    services->items[services->nr - 1].high != value_protocols[VALUE_PROTOCOLS - 1].high) {
		diff_ranges_write(services, words, out);
		return;
	}
	for (size_t i = 0; i < services->nr; next = services->items[i++].high + 1)
		while (next < services->items[i].low) {
			uint32_t high = value_protocols[protocol_of(next)].high;

			high = high < services->items[i].low ? high : services->items[i].low - 1;
			items[gaps.nr++] = (struct diff_range){next, high};
			next = high + 1;
		}
	fputs("any", out);
	if (gaps.nr)
		fputs(" except ", out);
	diff_ranges_write(&gaps, words, out);
}

void diff_change_write(const struct diff_change *change, const struct diff_words *words, FILE *out)
{
	const bool in = change->direction == DFW_IN;

	if (change->when[0])
		fprintf(out, "%s: ", change->when);
	fputs(in ? "from " : "to ", out);
	diff_prefixes_write(&change->remote, words, out);
	if (!change->own)
		fputs(", for multicast, broadcast or routing", out);
	if (!change->local.all) {
		if (change->own)
			fputs(in ? ", to " : ", from ", out);
		else
			fputs(" to ", out);
		diff_prefixes_write(&change->local, words, out);
	}
	fputs(", service ", out);
	write_diff_services(&change->services, words, out);
	if (!change->sources.all) {
		fputs(" from-port ", out);
		diff_ranges_write(&change->sources, words, out);
	}
	if (!change->fields.all) {
		fputs(", ", out);
		diff_fields_write(&change->fields, out);
	}
}

/* ---- Match fields ---------------------------------------------------------------------------- */

#define FIELD_VALUES_MAX (1 << DFW_VLAN_BITS) /* the number of values of the widest field */

/* The conditions on the fields before the current one: for each, the values that were chosen. */
struct fields_writer {
	FILE *out;
	bool chosen[DFW_FIELDS][FIELD_VALUES_MAX];
	bool more;
};

static void write_chosen(struct fields_writer *writer)
{
	const char *before = writer->more ? " or " : "";

	writer->more = true;
	for (int row = 0; row < DFW_FIELDS; row++) {
		const uint32_t nr = 1U << match_fields[row].bits;
		const bool *chosen = writer->chosen[row];
		const char *comma = "";

		if (!memchr(chosen, false, nr))
			continue;
		fprintf(writer->out, "%s%s ", before, match_fields[row].keyword);
		before = " ";
		for (struct diff_range range = {}; range.low < nr; range.low = ++range.high) {
			if (!chosen[range.low])
				continue;
			while (range.high + 1 < nr && chosen[range.high + 1])
				range.high++;
			fputs(comma, writer->out);
			write_numbers(&range, 0, writer->out);
			comma = ", ";
		}
	}
}

/* Writes the conditions on match_fields[row] and the later fields. `in` flags each of the `size`
 * combinations of their values. Values of this field are listed together if they agree in all later
 * fields. */
static void write_fields_from(struct fields_writer *writer, int row, const bool *in, size_t size)
{
	bool done[FIELD_VALUES_MAX] = {};

	if (row == DFW_FIELDS) {
		write_chosen(writer);
		return;
	}
	size >>= match_fields[row].bits;
	for (uint32_t value = 0; value < 1U << match_fields[row].bits; value++) {
		bool *chosen = writer->chosen[row];

		if (done[value])
			continue;
		for (uint32_t other = 0; other < 1U << match_fields[row].bits; other++) {
			chosen[other] = memcmp(&in[other * size], &in[value * size], size) == 0;
			done[other] |= chosen[other];
		}
		if (memchr(&in[value * size], true, size))
			write_fields_from(writer, row + 1, &in[value * size], size);
	}
}

void diff_fields_write(const struct diff_ranges *fields, FILE *out)
{
	if (fields->all) {
		fputs("any", out);
	} else {
		bool in[DFW_KNOWN_VALUES] = {};

		for (size_t i = 0; i < fields->nr; i++)
			memset(&in[fields->items[i].low - DFW_L4_FIELDS], true,
			       fields->items[i].high - fields->items[i].low + 1);
		write_fields_from(&(struct fields_writer){.out = out}, 0, in, sizeof(in));
	}
}
