// SPDX-License-Identifier: GPL-2.0
/* Parses and formats the set of VLANs of a trunk port. */
#include <ctype.h>

#include "common/base/log.h"
#include "common/base/util.h"
#include "libdfw/model/vports/vlans.h"

/* Reads an id, and moves *text behind it. 0: there is no valid id. */
static uint32_t take_vlan_id(const char **text)
{
	uint32_t id = 0;

	while (isdigit((unsigned char)**text) && id <= DFW_VLAN_LAST)
		id = id * 10 + (uint32_t)(*(*text)++ - '0');
	return id <= DFW_VLAN_LAST ? id : 0;
}

int vlans_parse(const char *text, bool add, struct dfw_vlans *vlans)
{
	do {
		uint32_t first = take_vlan_id(&text), last = first;

		if (*text == '-') {
			text++;
			last = take_vlan_id(&text);
		}
		if (!first || last < first || (*text && *text != ','))
			return -EINVAL;
		for (uint32_t id = first; id <= last; id++) {
			vlans->words[id / 64] &= ~(1ULL << id % 64);
			vlans->words[id / 64] |= (uint64_t)add << id % 64;
		}
	} while (*text++);
	return 0;
}

uint16_t vlans_next(const struct dfw_vlans *vlans, uint16_t after)
{
	for (uint32_t id = after + 1U; id <= DFW_VLAN_LAST; id = (id | 63) + 1) {
		const uint64_t rest = vlans->words[id / 64] >> id % 64;

		if (rest)
			return (uint16_t)(id + (uint32_t)__builtin_ctzll(rest));
	}
	return 0;
}

uint32_t vlans_count(const struct dfw_vlans *vlans)
{
	uint32_t nr = 0;

	for (size_t i = 0; i < ARRAY_SIZE(vlans->words); i++)
		nr += (uint32_t)__builtin_popcountll(vlans->words[i]);
	return nr;
}

/* Returns '+' or '-' for an entry that changes the set, and else 0. */
static char vlan_entry_sign(const json_t *entry)
{
	const char *text = json_string_value(entry);

	return text && (text[0] == '+' || text[0] == '-') ? text[0] : 0;
}

int vlans_read(const json_t *list, struct dfw_vlans *vlans)
{
	const bool changes = vlan_entry_sign(json_array_get(list, 0));
	struct dfw_vlans read = changes ? *vlans : (struct dfw_vlans){};
	const json_t *entry;
	size_t i;

	if (!json_is_array(list))
		return fail(-EINVAL, "vlans: must be a list");
	json_array_foreach (list, i, entry) {
		const char sign = vlan_entry_sign(entry);
		char number[24];
		const char *text = json_string_value(entry) ?: number;

		snprintf(number, sizeof(number), "%" JSON_INTEGER_FORMAT,
			 json_integer_value(entry));
		if (!sign == changes)
			return fail(-EINVAL,
				    "vlans: +VALUE and -VALUE change single entries, plain "
				    "values replace the list: use one of the two");
		if (vlans_parse(text + changes, sign != '-', &read) < 0)
			return fail(
				-EINVAL,
				"vlans \"%s\": a VLAN id is a number from 1 to 4094, and a range "
				"is like 10-20",
				text);
	}
	*vlans = read;
	return 0;
}

json_t *vlans_to_json(const struct dfw_vlans *vlans)
{
	const bool ranges = vlans_count(vlans) > VLANS_FEW;
	json_t *list = json_array();
	uint16_t first, last = 0;

	while ((first = vlans_next(vlans, last))) {
		for (last = first; ranges && vlans_next(vlans, last) == last + 1;)
			last++;
		if (json_array_append_new(list, first == last
							? json_integer(first)
							: json_sprintf("%u-%u", first, last)) < 0) {
			json_decref(list);
			return NULL;
		}
	}
	return list;
}
