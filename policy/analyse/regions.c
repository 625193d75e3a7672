// SPDX-License-Identifier: GPL-2.0
/* Partitions addresses and ports into joint classes: sets that neither of two policies tells apart.
 * A region is a prefix, a host name or a port range with its joint class. Address regions nest, and
 * the innermost one decides.
 *
 * Each compiled policy also has classes of its own: numbers for the values that its rules treat
 * alike. */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include <dfw/name.h>

#include "common/base/addr.h"
#include "policy/compile/compile.h"
#include "policy/analyse/regions.h"
#include "common/base/sorted.h"

const struct value_protocol value_protocols[VALUE_PROTOCOLS] = {
	{"tcp", DFW_L4_TCP, DFW_L4_UDP - 1, DFW_L4_SOURCE_TCP},
	{"udp", DFW_L4_UDP, DFW_L4_SCTP - 1, DFW_L4_SOURCE_UDP},
	{"sctp", DFW_L4_SCTP, DFW_L4_ICMP - 1, DFW_L4_SOURCE_SCTP},
	{"icmp", DFW_L4_ICMP, DFW_L4_ICMP6 - 1, 0},
	{"icmp6", DFW_L4_ICMP6, DFW_L4_OTHER - 1, 0},
	{"protocol", DFW_L4_OTHER, DFW_L4_SOURCE_TCP - 1, 0},
};

/* ---- Joint classes --------------------------------------------------------------------------- */

/* Finds or adds the joint class that has the `classes` and `names` of `like`. */
static uint32_t joint_class(struct arena *arena, struct joint_classes *joint,
			    const struct joint_class *like)
{
	uint32_t id;

	if (hash_table_number(arena, &joint->by_classes, like,
			      sizeof(like->classes) + sizeof(like->names), &id))
		*list_push(arena, joint) = *like;
	return id;
}

static struct class_subset new_subset(struct arena *arena, size_t nr_slots)
{
	const struct class_index index = {.arena = arena, .nr_slots = nr_slots};

	return (struct class_subset){.index = arena_copy(arena, &index, sizeof(index))};
}

static struct class_subset subset_of(struct arena *arena, const struct joint_classes *joint,
				     struct u32_list members)
{
	struct class_subset subset = new_subset(arena, 2);

	numbers_normalise(&members);
	subset.members = members;
	list_for_each (class, &members)
		class_index_add(subset.index, joint->items[*class].classes, 0);
	return subset;
}

struct class_subset regions_subset(const struct regions *regions, struct arena *arena,
				   struct u32_list classes)
{
	return subset_of(arena, &regions->address_classes, classes);
}

/* ---- Addresses ------------------------------------------------------------------------------- */

struct region_elements {
	LIST_OF(struct compiled_address);
	struct arena *arena;
};

static int take_element(void *data, const struct dfw_addr *address, uint32_t bits, uint32_t class)
{
	struct region_elements *elements = data;

	*list_push(elements->arena, elements) = (struct compiled_address){*address, bits, class};
	return 0;
}

/* Returns 0 for IPv6, 1 for IPv4, and 2 for the pseudo-addresses of host names (<dfw/name.h>). A
 * prefix never contains addresses of another family. */
static int family_of(const struct dfw_addr *address, uint32_t bits)
{
	if (bits >= DFW_V4_PREFIX_BITS && addr_is_v4(address))
		return 1;
	if (bits >= DFW_NAME_BITS && (address->bytes[0] << 8 | address->bytes[1]) == DFW_NAME_FIRST)
		return 2;
	return 0;
}

/* Orders prefixes like address_space_each(): IPv6 first, by address, and outer before inner
 * ones. */
static int compare_prefixes(const void *left, const void *right)
{
	const struct compiled_address *a = left, *b = right;
	int order = family_of(&a->address, a->prefix_bits) - family_of(&b->address, b->prefix_bits);

	if (order == 0)
		order = memcmp(&a->address, &b->address, sizeof(a->address));
	if (order != 0)
		return order;
	return (int)a->prefix_bits - (int)b->prefix_bits;
}

static bool region_holds(const struct region *outer, const struct dfw_addr *address, uint32_t bits)
{
	return outer->bits <= bits &&
	       family_of(&outer->address, outer->bits) == family_of(address, bits) &&
	       prefix_has(&outer->address, outer->bits, address);
}

/* Counts the addresses of a prefix. 2^128 wraps to 0, as does the sum of its parts. */
static unsigned __int128 prefix_size(uint32_t bits)
{
	if (!bits)
		return 0;
	return (unsigned __int128)1 << (DFW_ADDR_BITS - bits);
}

/* Lists the prefixes that are regions even if no policy names them: each whole address family, so
 * that every address is in a region, and the vports' prefixes, which separate own from foreign
 * addresses. */
static void take_borders(const struct regions *regions, struct region_elements *borders)
{
	const struct compiled *compiled = regions->compiled[0];
	const struct dfw_addr v6 = {}, v4 = {.bytes = {[10] = 0xff, 0xff}};

	take_element(borders, &v6, 0, 0);
	take_element(borders, &v4, DFW_V4_PREFIX_BITS, 0);
	for (size_t i = 0; i < compiled->nr_vports; i++) {
		const struct policy_vport *vport = &regions->vports[compiled->vports[i].vport];

		for (size_t k = 0; k < vport->nr_prefixes && vport_in_space(vport, regions->space);
		     k++)
			take_element(borders, &vport->prefixes[k].address, vport->prefixes[k].bits,
				     0);
	}
	qsort(borders->items, borders->nr, sizeof(*borders->items), compare_prefixes);
}

/* Adds a region. `said` has each policy's table entry for the prefix; for NULL, the class of the
 * enclosing region applies. */
static void add_region(struct regions *regions, const struct compiled_address *prefix,
		       const struct compiled_address *const *said)
{
	size_t index = regions->addresses.nr;
	struct region *region = list_push(&regions->arena, &regions->addresses), *items;
	uint32_t around = index ? (uint32_t)index - 1 : REGION_NONE, classes[2] = {};

	items = regions->addresses.items;
	while (around != REGION_NONE &&
	       !region_holds(&items[around], &prefix->address, prefix->prefix_bits))
		around = items[around].around;
	for (size_t i = 0; i < 2; i++) {
		if (said[i])
			classes[i] = said[i]->class;
		else if (around != REGION_NONE)
			classes[i] = regions->address_classes.items[items[around].class].classes[i];
		else
			classes[i] = 0;
	}
	region->size = prefix_size(prefix->prefix_bits);
	if (around != REGION_NONE)
		items[around].size -= region->size;
	region->address = prefix->address;
	region->bits = prefix->prefix_bits;
	region->around = around;
	region->class = joint_class(&regions->arena, &regions->address_classes,
				    &(struct joint_class){.classes = {classes[0], classes[1]}});
}

/* Subtracts IPv4 from the IPv6 prefix that encloses it: the tables look up IPv4 in a separate
 * tree. */
static void leave_out_v4(struct regions *regions)
{
	struct dfw_addr v4 = {};
	size_t innermost = 0;

	v4.bytes[10] = v4.bytes[11] = 0xff;
	for (size_t i = 0; i < regions->addresses.nr; i++) {
		const struct region *region = &regions->addresses.items[i];
		struct dfw_addr masked = v4;

		addr_mask(&masked, region->bits);
		if (region->bits < DFW_V4_PREFIX_BITS &&
		    memcmp(&masked, &region->address, sizeof(masked)) == 0)
			innermost = i;
	}
	regions->addresses.items[innermost].size -= prefix_size(DFW_V4_PREFIX_BITS);
}

#define SORTED_LISTS 5

/* Builds the address regions by merging sorted lists: both policies' entries for all address
 * spaces, their entries for this space, and the result of take_borders(). */
static void build_region_addresses(struct regions *regions)
{
	struct region_elements lists[SORTED_LISTS];
	size_t next[SORTED_LISTS] = {};

	for (size_t i = 0; i < SORTED_LISTS; i++)
		lists[i] = (struct region_elements){.arena = &regions->scratch};
	take_borders(regions, &lists[4]);
	for (size_t i = 0; i < 4; i++)
		if (regions->compiled[i % 2])
			address_space_each(&regions->compiled[i % 2]->compiler->addresses,
					   i < 2 ? DFW_SPACE_ALL : regions->space, take_element,
					   &lists[i]);
	for (;;) {
		const struct compiled_address *said[3] = {}, *first = NULL;

		for (size_t i = 0; i < SORTED_LISTS; i++)
			if (next[i] < lists[i].nr &&
			    (!first || compare_prefixes(&lists[i].items[next[i]], first) < 0))
				first = &lists[i].items[next[i]];
		if (!first)
			break;
		for (size_t i = 0; i < SORTED_LISTS; i++)
			while (next[i] < lists[i].nr &&
			       compare_prefixes(&lists[i].items[next[i]], first) == 0)
				said[i < 4 ? i % 2 : 2] = &lists[i].items[next[i]++];
		if (family_of(&first->address, first->prefix_bits) == 2)
			break; /* names come last */
		add_region(regions, first, said);
	}
	leave_out_v4(regions);
	list_for_each (region, &regions->addresses) {
		unsigned __int128 *size = &regions->address_classes.items[region->class].size;

		if (__builtin_add_overflow(*size, region->size, size))
			*size = ~(unsigned __int128)0;
	}
}

static void index_addresses(struct regions *regions)
{
	struct joint_class *classes = regions->address_classes.items;
	struct u32_list occurring = {};

	for (uint32_t i = 0; i < regions->addresses.nr; i++) {
		const struct region *region = &regions->addresses.items[i];

		*list_push(&regions->arena, &classes[region->class].regions) = i;
		if (region->size)
			*list_push(&regions->arena, &occurring) = region->class;
	}
	regions->every_address = regions_subset(regions, &regions->arena, occurring);
}

/* ---- Names of hosts -------------------------------------------------------------------------- */

/* The distinct host names and patterns (`fqdn` operands) of both policies. */
struct host_names {
	struct arena *arena;
	struct hash_table by_text; /* finds an operand by its name in lower case */
	LIST_OF(const struct operand *);
	LIST_OF(const struct operand *) wild; /* those with any wildcard */
	/* those with a wildcard other than a leading "*." */
	LIST_OF(const struct operand *) wildcarded;
};

/* Copies the name to `key` in lower case, and returns its length. */
static size_t fqdn_key(const char *name, char key[DFW_NAME_MAX + 3])
{
	size_t length = 0;

	for (; name[length]; length++)
		key[length] = (char)tolower((unsigned char)name[length]);
	key[length] = '\0';
	return length;
}

/* Returns false if the name is there already. */
static bool names_add_one(struct host_names *names, const struct operand *operand)
{
	char text[DFW_NAME_MAX + 3];
	const size_t length = fqdn_key(operand->fqdn, text);

	if (hash_table_find(&names->by_text, text, length))
		return false;
	hash_table_add(names->arena, &names->by_text, arena_copy(names->arena, text, length),
		       length, (void *)operand);
	*list_push(names->arena, names) = operand;
	return true;
}

static void names_add_list(struct host_names *names, const struct operand_list *list)
{
	list_for_each (operand, list) {
		if (operand->kind != OPERAND_PREFIX || !operand->fqdn ||
		    !names_add_one(names, operand))
			continue;
		if (strchr(operand->fqdn, '*'))
			*list_push(names->arena, &names->wild) = operand;
		if (fqdn_inner_wildcard(operand->fqdn))
			*list_push(names->arena, &names->wildcarded) = operand;
	}
}

/* Intersects two patterns for a single DNS label: "a*" and "*b" give "a*b". Returns NULL if they
 * are disjoint. */
static const char *common_label(struct arena *arena, const char *a, const char *b)
{
	const char *x = strchr(a, '*'), *y = strchr(b, '*'), *head = a, *both = b;

	if (x && y) {
		if (y - b > x - a)
			head = b;
		both = arena_printf(arena, "%.*s%s", (int)strcspn(head, "*"), head,
				    strlen(y) > strlen(x) ? y : x);
	} else if (y) {
		both = a;
	}
	if (policy_name_covers(a, both) && policy_name_covers(b, both))
		return both;
	return NULL;
}

/* Returns a pattern for the names that both patterns cover, or NULL. */
static const char *common_name(struct arena *arena, const char *a, const char *b)
{
	const char *x = strrchr(a, '.'), *y = strrchr(b, '.'), *label, *rest;

	if (strcmp(a, "*") == 0 || strcmp(b, "*") == 0)
		return strcmp(a, "*") == 0 ? b : a;
	if (!x || !y) {
		if (x || y)
			return NULL;
		return common_label(arena, a, b);
	}
	label = common_label(arena, x + 1, y + 1);
	if (label)
		rest = common_name(arena, arena_printf(arena, "%.*s", (int)(x - a), a),
				   arena_printf(arena, "%.*s", (int)(y - b), b));
	else
		rest = NULL;
	if (!rest)
		return NULL;
	return arena_printf(arena, "%s.%s", rest, label);
}

#define MAX_NAME_PAIRS 200000

/* Two patterns may overlap in part if one has an inner wildcard, as in "api-*.example.org". Adds a
 * pattern for each overlap. Returns false if there are too many pairs to try. */
static bool names_add_overlaps(struct host_names *names, struct arena *scratch)
{
	size_t left = MAX_NAME_PAIRS;

	for (size_t i = 0; i < names->nr; i++) {
		const char *fqdn = names->items[i]->fqdn;

		for (size_t k = 0; fqdn_inner_wildcard(fqdn) && k < names->wild.nr; k++) {
			const char *both = common_name(scratch, fqdn, names->wild.items[k]->fqdn);
			struct operand *overlap;

			if (!left--)
				return false;
			if (!both || strlen(both) >= DFW_NAME_MAX)
				continue;
			overlap = arena_new(names->arena, struct operand, 1);
			overlap->fqdn = arena_printf(names->arena, "%s", both);
			overlap->address = policy_name_address(both, false);
			names_add_one(names, overlap);
		}
	}
	return true;
}

static void names_add_policy(struct host_names *names, const struct policy *policy)
{
	for (size_t i = 0; i < policy->groups.nr; i++)
		names_add_list(names, &policy->groups.items[i]->members);
	for (size_t i = 0; i < policy->nr_rules; i++) {
		names_add_list(names, &policy->rules_by_id[i]->from);
		names_add_list(names, &policy->rules_by_id[i]->to);
	}
}

/* Finds the classes of a host name in one policy: its own, and those of the wildcard patterns that
 * cover it. */
static void classes_of_name(const struct host_names *names, const struct operand *name,
			    const struct compiled *compiled, uint32_t classes[REGION_NAMES])
{
	char key[DFW_NAME_MAX + 3], *dot = key + 1;
	size_t nr = 0;

	fqdn_key(name->fqdn, key);
	if (key[0] == '*' && key[1] == '.')
		dot++;
	for (size_t i = 0; i < names->wildcarded.nr && nr < REGION_NAMES; i++) {
		const struct operand *pattern = names->wildcarded.items[i];

		if (pattern == name || !policy_name_covers(pattern->fqdn, key))
			continue;
		classes[nr] = address_space_class(&compiled->compiler->addresses, DFW_SPACE_ALL,
						  &pattern->address);
		if (classes[nr] != 0)
			nr++;
	}
	while (nr < REGION_NAMES) {
		if (name)
			classes[nr] = address_space_class(&compiled->compiler->addresses,
							  DFW_SPACE_ALL, &name->address);
		else
			classes[nr] = 0;
		if (classes[nr] != 0)
			nr++;
		dot = strchr(dot, '.');
		if (!dot)
			break;
		dot[-1] = '*';
		name = hash_table_find(&names->by_text, dot - 1, strlen(dot) + 1);
		dot++;
	}
}

/* Returns a number that is equal for classes of names that use the same slots. */
static uint64_t used_slots(const struct joint_class *named)
{
	uint64_t used = 0;

	for (size_t i = 0; i < 2; i++)
		for (size_t k = 0; k < REGION_NAMES; k++)
			used = used << 1 | (named->names[i][k] != 0);
	return used;
}

static void add_name(struct regions *regions, const struct host_names *names,
		     const struct operand *name)
{
	struct joint_classes *all = &regions->address_classes;
	const size_t nr_before = all->nr;
	struct joint_class named = {};
	struct region *region;

	for (size_t i = 0; i < 2 && regions->compiled[i]; i++)
		classes_of_name(names, name, regions->compiled[i], named.names[i]);
	if (!named.names[0][0] && !named.names[1][0])
		return;
	region = list_push(&regions->arena, &regions->addresses);
	*region = (struct region){name->address, DFW_ADDR_BITS, REGION_NONE, 0, 1, name->fqdn};
	region->class = joint_class(&regions->arena, all, &named);
	if (region->class < nr_before)
		return;
	*list_push(&regions->arena, &regions->names.members) = region->class;
	class_index_add(regions->names.index, (const uint32_t *)named.names, used_slots(&named));
}

static void build_region_names(struct regions *regions)
{
	struct host_names names = {.arena = &regions->arena};

	regions->first_named = regions->address_classes.nr;
	regions->first_name_region = regions->addresses.nr;
	regions->names = new_subset(&regions->arena, 2 * REGION_NAMES);
	for (size_t i = 0; i < 2 && regions->compiled[i]; i++)
		names_add_policy(&names, regions->compiled[i]->compiler->policy);
	regions->cut |= !names_add_overlaps(&names, &regions->scratch);
	for (size_t i = 0; i < names.nr; i++)
		add_name(regions, &names, names.items[i]);
}

/* ---- Values ---------------------------------------------------------------------------------- */

static uint32_t value_class_of(const struct compiled *compiled, uint32_t value)
{
	if (!compiled)
		return 0;
	return compiled->l4[value / DFW_L4_BLOCK].classes[value % DFW_L4_BLOCK];
}

/* Whether the `nr` values after this one have its class. */
static bool class_continues(const struct compiled *compiled, uint32_t value, uint32_t nr)
{
	const uint32_t *classes;

	if (!compiled)
		return true;
	classes = (const uint32_t *)compiled->l4 + value;
	return memcmp(classes, classes + 1, nr * sizeof(*classes)) == 0;
}

/* Returns the last value of the region that begins at `value`, at most `high`. Most regions have
 * thousands of values, so the search begins with long steps. */
static uint32_t value_region_end(const struct regions *regions, uint32_t value, uint32_t high)
{
	for (uint32_t step = 4096; step > 0; step /= 8)
		while (value + step <= high && class_continues(regions->compiled[0], value, step) &&
		       class_continues(regions->compiled[1], value, step))
			value += step;
	return value;
}

/* Adds the regions from `low` to `high`, and lists their classes in `classes`. */
static void build_range(struct regions *regions, uint32_t low, uint32_t high,
			struct u32_list *classes)
{
	struct arena *arena = &regions->value_arena;

	while (low <= high) {
		const struct joint_class like = {
			.classes = {value_class_of(regions->compiled[0], low),
				    value_class_of(regions->compiled[1], low)}};
		struct value_region *region = list_push(arena, &regions->values);

		region->low = low;
		region->high = value_region_end(regions, low, high);
		low = region->high + 1;
		region->class = joint_class(arena, &regions->value_classes, &like);
		*list_push(arena, &regions->value_classes.items[region->class].regions) =
			(uint32_t)regions->values.nr - 1;
		*list_push(arena, classes) = region->class;
	}
}

static void build_region_values(struct regions *regions)
{
	struct u32_list services[BOX_PROTOCOLS] = {}, sources[BOX_PROTOCOLS] = {}, fields = {};
	struct joint_classes *classes = &regions->value_classes;
	struct arena *arena = &regions->value_arena;

	for (size_t i = 0; i < VALUE_PROTOCOLS; i++)
		build_range(regions, value_protocols[i].low, value_protocols[i].high,
			    &services[MIN(i, BOX_PORTLESS)]);
	for (size_t i = 0; i < BOX_PORTLESS; i++)
		build_range(regions, value_protocols[i].source_low,
			    value_protocols[i].source_low + 65535, &sources[i]);
	build_range(regions, DFW_L4_FIELDS, DFW_L4_FIELDS + DFW_KNOWN_VALUES - 1, &fields);
	/* A packet without a source port has class 0. */
	*list_push(arena, &sources[BOX_PORTLESS]) =
		joint_class(arena, classes, &(struct joint_class){});
	for (size_t i = 0; i < BOX_PROTOCOLS; i++) {
		regions->services[i] = subset_of(arena, classes, services[i]);
		regions->sources[i] = subset_of(arena, classes, sources[i]);
	}
	regions->fields = subset_of(arena, classes, fields);
}

/* ---- Both ------------------------------------------------------------------------------------ */

void regions_init(struct regions *regions, const struct compiled *first,
		  const struct compiled *second, const struct policy_vport *vports)
{
	*regions = (struct regions){.compiled = {first, second}, .vports = vports};
	timeline_init(&regions->timeline, first->compiler->policy,
		      second ? second->compiler->policy : NULL);
	build_region_values(regions);
}

uint64_t regions_space_after(const struct compiled *compiled, const struct policy_vport *vports,
			     uint64_t space)
{
	uint64_t next = DFW_SPACE_ALL;

	for (size_t i = 0; i < compiled->nr_vports; i++) {
		const struct policy_vport *vport = &vports[compiled->vports[i].vport];

		for (size_t k = 0; k < vport_nr_spaces(vport); k++)
			if (vport_space(vport, k) > space &&
			    (!next || vport_space(vport, k) < next))
				next = vport_space(vport, k);
	}
	return next;
}

bool regions_next_space(struct regions *regions)
{
	regions->space = regions_space_after(regions->compiled[0], regions->vports, regions->space);
	if (!regions->space)
		return false;
	arena_free(&regions->arena);
	memset(&regions->addresses, 0, sizeof(regions->addresses));
	regions->address_classes = (struct joint_classes){};
	build_region_addresses(regions);
	index_addresses(regions);
	arena_free(&regions->scratch);
	build_region_names(regions);
	return true;
}

void regions_free(struct regions *regions)
{
	arena_free(&regions->timeline.arena);
	arena_free(&regions->value_arena);
	arena_free(&regions->scratch);
	arena_free(&regions->arena);
}

/* ---- A vport's own addresses ----------------------------------------------------------------- */

static bool sorts_after(const struct region *region, const struct compiled_address *prefix)
{
	const struct compiled_address own = {region->address, region->bits, 0};

	return compare_prefixes(&own, prefix) > 0;
}

/* Returns the index of the innermost region that holds the prefix. */
static uint32_t find_region(const struct regions *regions, const struct dfw_addr *address,
			    uint32_t bits)
{
	const struct region *items = regions->addresses.items;
	const struct compiled_address wanted = {*address, bits, 0};
	const size_t next =
		LOWER_BOUND(i, 1, regions->addresses.nr, !sorts_after(&items[i], &wanted));
	uint32_t low = (uint32_t)next - 1;

	while (items[low].around != REGION_NONE && !region_holds(&items[low], address, bits))
		low = items[low].around;
	return low;
}

/* Whether this prefix lies strictly inside one of the vport's prefixes. */
static bool is_inner(const struct policy_vport *vport, const struct dfw_addr *address,
		     uint32_t bits)
{
	for (size_t i = 0; i < vport->nr_prefixes; i++)
		if (vport->prefixes[i].bits < bits &&
		    prefix_has(&vport->prefixes[i].address, vport->prefixes[i].bits, address))
			return true;
	return false;
}

static void add_own(const struct regions *regions, const struct dfw_addr *address, uint32_t bits,
		    struct arena *arena, struct own_regions *own)
{
	const struct region *items = regions->addresses.items;
	const uint32_t first = find_region(regions, address, bits), base = (uint32_t)own->nr;
	struct region *part = list_push(arena, own);

	*part = (struct region){*address,
				bits,
				REGION_NONE,
				items[first].class,
				bits < DFW_ADDR_BITS ? items[first].size : 1,
				NULL};
	for (uint32_t i = first + 1; bits < DFW_ADDR_BITS && i < regions->addresses.nr &&
				     region_holds(&items[first], &items[i].address, items[i].bits);
	     i++) {
		part = list_push(arena, own);
		*part = items[i];
		part->around += base - first;
	}
}

void regions_own(const struct regions *regions, const struct policy_vport *vport,
		 struct arena *arena, struct own_regions *own)
{
	*own = (struct own_regions){};
	for (size_t i = 0; i < vport->nr_addresses; i++)
		if (!is_inner(vport, &vport->addresses[i], DFW_ADDR_BITS))
			add_own(regions, &vport->addresses[i], DFW_ADDR_BITS, arena, own);
	for (size_t i = 0; i < vport->nr_prefixes; i++) {
		const struct policy_prefix prefix = vport->prefixes[i];

		if (!is_inner(vport, &prefix.address, prefix.bits))
			add_own(regions, &prefix.address, prefix.bits, arena, own);
	}
}
