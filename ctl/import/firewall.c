// SPDX-License-Identifier: GPL-2.0
#include "firewall.h"

#include <stdarg.h>
#include <string.h>

#include "json.h"

void firewall_free(struct firewall *firewall)
{
	for (size_t i = 0; i < firewall->groups.nr; i++)
		json_decref(firewall->groups.items[i]->tag);
	arena_free(&firewall->arena);
}

const char *import_text(struct firewall *firewall, const char *format, ...)
{
	va_list values;
	char *text;

	va_start(values, format);
	text = arena_vprintf(&firewall->arena, format, values);
	va_end(values);
	return text;
}

void remark(struct firewall *firewall, const char *place, const char *format, ...)
{
	_cleanup_(arena_free) struct arena scratch = {};
	va_list values;
	char *text;

	va_start(values, format);
	text = arena_vprintf(&scratch, format, values);
	va_end(values);
	for (size_t i = 0; i < firewall->remarks.nr; i++) {
		const struct remark *said = &firewall->remarks.items[i];

		if (strcmp(said->place, place) == 0 && strcmp(said->text, text) == 0)
			return;
	}
	*list_push(&firewall->arena, &firewall->remarks) = (struct remark){
		arena_strdup(&firewall->arena, place), arena_strdup(&firewall->arena, text)};
}

struct import_chain *chain_find(const struct firewall *firewall, const char *table,
				const char *name)
{
	for (size_t i = 0; i < firewall->chains.nr; i++) {
		struct import_chain *chain = firewall->chains.items[i];

		if (strcmp(chain->table, table) == 0 && strcmp(chain->name, name) == 0)
			return chain;
	}
	return NULL;
}

struct import_chain *chain_add(struct firewall *firewall, const char *table, const char *name,
			       uint8_t families)
{
	struct import_chain *chain = chain_find(firewall, table, name);

	if (chain)
		return chain;
	chain = arena_alloc(&firewall->arena, sizeof(*chain));
	*chain = (struct import_chain){
		.table = import_text(firewall, "%s", table),
		.name = import_text(firewall, "%s", name),
		.place = "",
		.families = families,
	};
	*list_push(&firewall->arena, &firewall->chains) = chain;
	return chain;
}

struct import_group *group_find(const struct firewall *firewall, const char *name)
{
	for (size_t i = 0; i < firewall->groups.nr; i++)
		if (strcmp(firewall->groups.items[i]->name, name) == 0)
			return firewall->groups.items[i];
	return NULL;
}

struct import_group *group_add(struct firewall *firewall, const char *name)
{
	struct import_group *group = group_find(firewall, name);

	if (group)
		return group;
	group = arena_alloc(&firewall->arena, sizeof(*group));
	group->name = import_text(firewall, "%s", name);
	*list_push(&firewall->arena, &firewall->groups) = group;
	return group;
}

void group_enter(struct firewall *firewall, struct import_group *group, const char *addresses,
		 bool excluded)
{
	struct set_entry entry = {.excluded = excluded};

	if (addresses_parse(addresses, &entry.family, &entry.range) == 0)
		*list_push(&firewall->arena, &group->entries) = entry;
	else if (!group->unsaid)
		group->unsaid = import_text(firewall, "%s in the set %s", addresses, group->name);
}

static int widest_first(const void *left, const void *right)
{
	const struct set_entry *a = left, *b = right;
	number x = a->range.high - a->range.low, y = b->range.high - b->range.low;

	return x == y ? a->excluded - b->excluded : (x < y) - (x > y);
}

/* Removes `holes` from `set`, and empties `holes`. */
static void cut_out(struct arena *arena, struct ranges *set, struct ranges *holes)
{
	ranges_tidy(set);
	ranges_tidy(holes);
	*set = *ranges_both(arena, set, ranges_others(arena, holes, ~(number)0));
	holes->nr = 0;
}

void group_settle(struct arena *arena, struct import_group *group)
{
	struct ranges holes[2] = {};

	if (!group->entries.nr)
		return;
	qsort(group->entries.items, group->entries.nr, sizeof(struct set_entry), widest_first);
	for (size_t i = 0; i < group->entries.nr; i++) {
		const struct set_entry *entry = &group->entries.items[i];
		bool v6 = entry->family == FAMILY_V6;

		if (!entry->excluded && holes[v6].nr)
			cut_out(arena, &group->addresses[v6], &holes[v6]);
		ranges_add(arena, entry->excluded ? &holes[v6] : &group->addresses[v6],
			   entry->range.low, entry->range.high);
	}
	for (size_t i = 0; i < 2; i++)
		cut_out(arena, &group->addresses[i], &holes[i]);
	group->entries.nr = 0;
}

/* ---- Conditions ------------------------------------------------------------------------------ */

static const struct import_match everything = {.families = FAMILIES};

static uint8_t family_of_field(enum match_field field)
{
	if (field == MATCH_SOURCE4 || field == MATCH_DESTINATION4)
		return FAMILY_V4;
	return field == MATCH_SOURCE6 || field == MATCH_DESTINATION6 ? FAMILY_V6 : 0;
}

number field_highest(enum match_field field)
{
	if (family_of_field(field))
		return family_of_field(field) == FAMILY_V4 ? UINT32_MAX : ~(number)0;
	return field == MATCH_PROTOCOL ? UINT8_MAX : UINT16_MAX;
}

static bool is_all(enum match_field field, const struct ranges *set)
{
	return set->nr == 1 && set->items[0].low == 0 && set->items[0].high == field_highest(field);
}

/* Whether the group's members are unknown now. Such a group cannot be intersected with a set. */
static bool opaque(const struct import_group *group)
{
	return group && (group->tag || group->changes);
}

static bool asks_side(const struct import_match *match, size_t side)
{
	return match->groups[side] || match->fields[address_field(side, 0)] ||
	       match->fields[address_field(side, 1)];
}

static void both_groups(const struct import_match *a, const struct import_match *b, size_t side,
			struct import_match *both)
{
	const struct import_match *one = asks_side(a, side) ? a : b;
	bool same = a->groups[side] == b->groups[side] && a->not_group[side] == b->not_group[side];

	both->groups[side] = NULL;
	if (same || !asks_side(a, side) || !asks_side(b, side)) {
		both->groups[side] = one->groups[side];
		both->not_group[side] = one->not_group[side];
	} else if (opaque(a->groups[side]) || opaque(b->groups[side])) {
		both->unsaid = "two sets of addresses at once";
	}
}

bool match_both(struct firewall *firewall, const struct import_match *a,
		const struct import_match *b, struct import_match *both)
{
	*both = (struct import_match){.families = a->families & b->families,
				      .unsaid = a->unsaid ? a->unsaid : b->unsaid};
	for (enum match_field field = 0; field < MATCH_FIELDS; field++) {
		const struct ranges *x = a->fields[field], *y = b->fields[field];
		uint8_t family = family_of_field(field);

		if (family && !(both->families & family))
			continue;
		both->fields[field] = x && y ? ranges_both(&firewall->arena, x, y) : x ? x : y;
		if (!both->fields[field] || both->fields[field]->nr)
			continue;
		if (!family)
			return false;
		both->families &= ~family;
	}
	for (enum match_field field = 0; field < MATCH_FIELDS; field++)
		if (family_of_field(field) && !(both->families & family_of_field(field)))
			both->fields[field] = NULL;
	for (size_t side = 0; side < 2; side++)
		both_groups(a, b, side, both);
	return both->families;
}

bool match_rest(struct firewall *firewall, const struct import_match *all,
		const struct import_match *part, struct import_match *rest)
{
	size_t differ = 0;
	uint8_t family = 0; /* the family of the addresses that differ */

	*rest = *all;
	for (enum match_field field = 0; field < MATCH_FIELDS; field++) {
		const struct ranges *x = all->fields[field], *y = part->fields[field];

		if (!y || (x && ranges_equal(x, y)))
			continue;
		differ++;
		family = family_of_field(field);
		y = ranges_others(&firewall->arena, y, field_highest(field));
		rest->fields[field] = x ? ranges_both(&firewall->arena, x, y) : y;
		if (!rest->fields[field]->nr)
			rest->families &= family ? ~family : 0;
	}
	/* The other family is either wholly in `part`, or not at all. */
	if (!differ || family)
		rest->families &= ~(part->families & ~family);
	else if (part->families != all->families)
		return false;
	for (size_t side = 0; side < 2; side++) {
		if (all->groups[side] == part->groups[side])
			continue;
		if (opaque(part->groups[side]))
			return false;
		rest->groups[side] = NULL;
	}
	return differ <= 1 && !part->unsaid;
}

bool match_equal(const struct import_match *a, const struct import_match *b)
{
	for (enum match_field field = 0; field < MATCH_FIELDS; field++) {
		const struct ranges *x = a->fields[field], *y = b->fields[field];

		if (!x != !y || (x && !ranges_equal(x, y)))
			return false;
	}
	return a->families == b->families && !a->unsaid == !b->unsaid &&
	       memcmp(a->groups, b->groups, sizeof(a->groups)) == 0 &&
	       memcmp(a->not_group, b->not_group, sizeof(a->not_group)) == 0;
}

struct import_match match_back(const struct import_match *match)
{
	struct import_match back = *match;

	for (size_t side = 0; side < 2; side++) {
		back.fields[address_field(side, 0)] = match->fields[address_field(!side, 0)];
		back.fields[address_field(side, 1)] = match->fields[address_field(!side, 1)];
		back.groups[side] = match->groups[!side];
		back.not_group[side] = match->not_group[!side];
	}
	back.fields[MATCH_SOURCE_PORT] = match->fields[MATCH_DESTINATION_PORT];
	back.fields[MATCH_DESTINATION_PORT] = match->fields[MATCH_SOURCE_PORT];
	return back;
}

/* ---- Conditions of a rule -------------------------------------------------------------------- */

static void narrow_rule(struct firewall *firewall, struct import_rule *rule,
			const struct import_match *by)
{
	size_t nr = 0;

	if (!rule->matches.nr)
		*list_push(&firewall->arena, &rule->matches) = everything;
	for (size_t i = 0; i < rule->matches.nr; i++) {
		struct import_match both;

		if (match_both(firewall, &rule->matches.items[i], by, &both))
			rule->matches.items[nr++] = both;
	}
	if (!nr)
		rule_never(rule);
	else
		rule->matches.nr = nr;
}

void rule_never(struct import_rule *rule)
{
	rule->states = 0;
}

void rule_field(struct firewall *firewall, struct import_rule *rule, enum match_field field,
		const struct ranges *set, bool negated)
{
	struct import_match by = everything;

	if (negated)
		set = ranges_others(&firewall->arena, set, field_highest(field));
	if (!is_all(field, set))
		by.fields[field] = set;
	narrow_rule(firewall, rule, &by);
}

void rule_range(struct firewall *firewall, struct import_rule *rule, enum match_field field,
		number low, number high, bool negated)
{
	struct ranges *set = arena_alloc(&firewall->arena, sizeof(*set));

	ranges_add(&firewall->arena, set, low, high);
	rule_field(firewall, rule, field, set, negated);
}

void rule_family(struct firewall *firewall, struct import_rule *rule, uint8_t families)
{
	struct import_match by = {.families = families};

	narrow_rule(firewall, rule, &by);
}

void rule_addresses(struct firewall *firewall, struct import_rule *rule, bool destination,
		    uint8_t families, const struct ranges *sets, bool negated)
{
	rule_family(firewall, rule, families);
	for (size_t i = 0; i < 2; i++)
		if (families & (i ? FAMILY_V6 : FAMILY_V4))
			rule_field(firewall, rule, address_field(destination, i), &sets[i],
				   negated);
}

void rule_group(struct firewall *firewall, struct import_rule *rule, bool destination,
		struct import_group *group, bool negated)
{
	struct import_match by = {.families = FAMILIES};

	if (group->unsaid) {
		rule_unsaid(firewall, rule, group->unsaid);
		return;
	}
	group_settle(&firewall->arena, group);
	by.groups[destination] = group;
	by.not_group[destination] = negated;
	for (size_t i = 0; i < 2 && !opaque(group); i++) {
		enum match_field field = address_field(destination, i);
		const struct ranges *set = &group->addresses[i];

		if (negated)
			set = ranges_others(&firewall->arena, set, field_highest(field));
		by.fields[field] = is_all(field, set) ? NULL : set;
	}
	narrow_rule(firewall, rule, &by);
}

void rule_unsaid(struct firewall *firewall, struct import_rule *rule, const char *condition)
{
	struct import_match by = {.families = FAMILIES, .unsaid = condition};

	narrow_rule(firewall, rule, &by);
}

void rule_ports(struct firewall *firewall, struct import_rule *rule, enum match_field field,
		const char *text, bool negated)
{
	_cleanup_free_ char *list = must_have(strdup(text));
	struct ranges *set = arena_alloc(&firewall->arena, sizeof(*set));
	char *rest = list, *word;

	while ((word = strsep(&rest, ","))) {
		char *colon = strchr(word, ':');
		unsigned int low = 0, high = UINT16_MAX;

		if (colon)
			*colon++ = '\0';
		if ((*word && port_number(word, &low) < 0) ||
		    (colon ? *colon && port_number(colon, &high) < 0 : !*word) ||
		    (colon && high < low)) {
			rule_unsaid(firewall, rule, import_text(firewall, "the ports %s", text));
			return;
		}
		ranges_add(&firewall->arena, set, low, colon ? high : low);
	}
	ranges_tidy(set);
	rule_field(firewall, rule, field, set, negated);
}

#define FLAGS_SYN 0x02
#define FLAGS_ACK 0x10

/* Only SYN and ACK matter here: dfw passes other segments only as part of a connection. */
void rule_tcp_flags(struct firewall *firewall, struct import_rule *rule, uint8_t mask,
		    uint8_t value, bool negated)
{
	bool syn = ((FLAGS_SYN & mask) == value) != negated;
	bool ack = ((FLAGS_ACK & mask) == value) != negated;

	rule_range(firewall, rule, MATCH_PROTOCOL, 6, 6, false);
	rule->states &= (syn ? STATE_NEW : 0) | (ack ? STATE_ESTABLISHED : 0);
}

/* '+' and '*' at the end of a name stand for any letters. */
static bool name_fits(const char *pattern, const char *name)
{
	size_t nr = strlen(pattern);

	if (nr && (pattern[nr - 1] == '+' || pattern[nr - 1] == '*'))
		return strncmp(pattern, name, nr - 1) == 0;
	return strcmp(pattern, name) == 0;
}

void rule_interface(struct firewall *firewall, struct import_rule *rule, bool out, const char *name,
		    bool negated)
{
	const struct import_interface *known = NULL;
	bool have_own = false;

	for (size_t i = 0; i < firewall->interfaces.nr; i++) {
		const struct import_interface *interface = &firewall->interfaces.items[i];

		have_own |= interface->own;
		if (name_fits(name, interface->name))
			known = interface;
	}
	/* A VM's packets never use the loopback device. If the VM's own interface is known, they
	 * use no other. */
	if (strcmp(name, "lo") == 0 || (have_own && (!known || !known->own))) {
		if (!negated)
			rule_never(rule);
	} else if (known && known->own) {
		if (negated)
			rule_never(rule);
	} else if (known) {
		rule_addresses(firewall, rule, out, FAMILIES, known->addresses, negated);
	} else {
		rule_unsaid(firewall, rule,
			    import_text(firewall, "the interface %s%s", negated ? "is not " : "",
					name));
	}
}
