// SPDX-License-Identifier: GPL-2.0
/* Evaluates groups, name patterns and tag expressions to sets of vports. */
#include <fnmatch.h>
#include <string.h>

#include "policy/tag_values.h"
#include "common/base/util.h"
#include "policy/compile/vport_bitmaps.h"
#include "policy/identity_tags.h"
#include "policy/machine_tags.h"

#define MATCH_STEPS 32 /* the fixed cost of matching a pattern, in steps of the compiler */

static void index_in(struct arena *arena, struct hash_table *index, const char *key, size_t vport)
{
	struct vport_indices *list = hash_table_find_name(index, key);

	if (!list)
		list = hash_table_add_name(arena, index, key,
					   arena_new(arena, struct vport_indices, 1));
	*list_push(arena, list) = (uint32_t)vport;
}

static void index_tag(struct vport_bitmaps *vports, const char *key, size_t vport)
{
	index_in(vports->arena, &vports->by_tag, key, vport);
}

/* Indexes the vport by "KEY=VALUE". Most vports share these texts, so only a new one is stored. */
static void index_tag_value(struct vport_bitmaps *vports, const char *key, const char *value,
			    size_t vport)
{
	struct vport_indices *list = NULL;
	char text[2 * TAG_VALUE_BYTES];

	if (strlen(key) + strlen("=") + strlen(value) < sizeof(text)) {
		strcpy(stpcpy(stpcpy(text, key), "="), value);
		list = hash_table_find_name(&vports->by_tag, text);
	}
	if (list)
		*list_push(vports->arena, list) = (uint32_t)vport;
	else
		index_tag(vports, arena_printf(vports->arena, "%s=%s", key, value), vport);
}

/* Returns the name of the vport's n-th network, or NULL after the last. Untagged packets without a
 * network are in the default one, but a machine outside is only in one that it was given. */
static const char *nth_network(const struct policy_vport *vport, size_t n)
{
	if (n < vport->nr_networks)
		return vport->networks[n].name;
	for (size_t i = 0; i < vport->nr_networks; i++)
		if (!vport->networks[i].vlan)
			return NULL;
	if (n != vport->nr_networks || vport_is_machine(vport))
		return NULL;
	return POLICY_DEFAULT_NETWORK;
}

/* Indexes the vport by its networks and their address spaces. These keys begin with '=', which no
 * tag does. */
static void index_networks(struct vport_bitmaps *vports, size_t vport)
{
	struct arena *arena = vports->arena;
	struct policy_network buffer;
	const char *name;

	if (!vports->items[vport].nr_networks && !vport_is_machine(&vports->items[vport]))
		index_tag(vports, "=" POLICY_DEFAULT_NETWORK, vport);
	else
		for (size_t n = 0; (name = nth_network(&vports->items[vport], n)); n++) {
			index_tag(vports, arena_printf(arena, "=%s", name), vport);
			name = network_selected_as(name, &buffer);
			if (name == buffer.name)
				index_tag(vports, arena_printf(arena, "=%s", name), vport);
			index_tag(vports,
				  arena_printf(arena, "=%.*s", (int)strcspn(name, "/"), name),
				  vport);
		}
}

const struct policy_vport *vport_bitmaps_init(struct vport_bitmaps *vports, struct arena *arena,
					      const struct policy *policy,
					      const struct policy_vport *items, size_t nr)
{
	*vports = (struct vport_bitmaps){
		.arena = arena,
		.items = items,
		.nr = nr,
		.words = (nr + 63) / 64,
		.groups = arena_new(arena, uint64_t *, policy->groups.nr),
		.real = arena_new(arena, uint64_t, (nr + 63) / 64),
	};
	for (size_t i = 0; i < nr; i++) {
		const struct policy_vport *vport = &items[i];

		if (hash_table_add_name(arena, &vports->by_name, vport->name, (void *)vport) !=
			    vport &&
		    strcmp(vport->name, POLICY_AMBIGUOUS_NAME) != 0)
			return vport;
		index_networks(vports, i);
		if (!vport_is_machine(vport))
			bitmap_set(vports->real, i);
		vports->aliases |= strchr(vport->name, POLICY_ALIAS) != NULL;
		for (size_t j = 0; j < vport->nr_tags; j++) {
			const struct policy_tag *tag = &vport->tags[j];
			char value[TAG_VALUE_BYTES];

			index_tag_value(vports, tag->key, tag->value, i);
			index_tag(vports, tag->key, i);
			for (const char *rest = tag_values(tag->value);
			     tag_next_value(&rest, value);)
				index_tag_value(vports, tag->key, value, i);
		}
	}
	return NULL;
}

static void index_lower_tag(struct vport_bitmaps *vports, const struct policy_tag *tag,
			    size_t vport)
{
	struct arena *arena = vports->arena;
	const char *key = arena_lower(arena, tag->key), *whole = arena_lower(arena, tag->value);
	char value[TAG_VALUE_BYTES];

	index_in(arena, &vports->by_lower_tag, key, vport);
	index_in(arena, &vports->by_lower_tag, arena_printf(arena, "=%s", whole), vport);
	for (const char *rest = tag_values(whole); tag_next_value(&rest, value);)
		index_in(arena, &vports->by_lower_tag, arena_printf(arena, "=%s", value), vport);
}

/* Returns the vports that may match a test with `nocase`, or NULL: those with its value, or else
 * those with its key, or else all. */
static const struct vport_indices *find_tag_nocase(struct vport_bitmaps *vports,
						   const struct tag_expr *test)
{
	const bool has_key = !strchr(test->key, '*');
	const char *text = has_key ? test->key : "=";

	for (size_t i = 0; !vports->has_lower_tags && i < vports->nr; i++) {
		index_in(vports->arena, &vports->by_lower_tag, "=", i);
		for (size_t j = 0; j < vports->items[i].nr_tags; j++)
			index_lower_tag(vports, &vports->items[i].tags[j], i);
	}
	vports->has_lower_tags = true;
	/* Many keys have the value "yes". */
	if (test->value && !test->pattern && !(has_key && streq(test->value, "yes")))
		text = arena_printf(vports->arena, "=%s", test->value);
	return hash_table_find_name(&vports->by_lower_tag, arena_lower(vports->arena, text));
}

/* A vport's name has '_' where that of its VM has a dot. */
static char *spell_as_vport(char *name)
{
	for (char *dot = name; (dot = strchr(dot, '.'));)
		*dot = '_';
	return name;
}

static void index_original(struct vport_bitmaps *vports, const char *name, size_t vport)
{
	struct arena *arena = vports->arena;

	index_in(arena, &vports->by_lower_vm, arena_lower(arena, name), vport);
	if (strchr(name, '.'))
		index_in(arena, &vports->by_lower_vm, spell_as_vport(arena_lower(arena, name)),
			 vport);
}

/* Returns the NICs of the VMs with this name in any case, or NULL. */
static const struct vport_indices *find_vm_nocase(struct vport_bitmaps *vports, const char *name)
{
	for (size_t i = 0; !vports->has_lower_vms && i < vports->nr; i++) {
		char *lower = arena_lower(vports->arena, vport_vm_name(&vports->items[i]));
		const char *machine = vport_machine_name(&vports->items[i]);
		const char *original = vport_original_name(&vports->items[i]);

		*strchrnul(lower, POLICY_ALIAS) = '\0';
		index_in(vports->arena, &vports->by_lower_vm, lower, i);
		if (machine && strcasecmp(machine, lower) != 0)
			index_in(vports->arena, &vports->by_lower_vm,
				 arena_lower(vports->arena, machine), i);
		if (original)
			index_original(vports, original, i);
	}
	vports->has_lower_vms = true;
	return hash_table_find_name(&vports->by_lower_vm, arena_lower(vports->arena, name));
}

static uint64_t *new_bitmap(struct vport_bitmaps *vports)
{
	return arena_alloc(vports->arena, vports->words * sizeof(uint64_t));
}

/* Returns an empty bitmap, which the next call with this level reuses. */
static uint64_t *scratch_bitmap(struct vport_bitmaps *vports, size_t level)
{
	while (vports->scratch.nr <= level) {
		uint64_t *bits = new_bitmap(vports);

		*list_push(vports->arena, &vports->scratch) = bits;
	}
	return memset(vports->scratch.items[level], 0, vports->words * sizeof(uint64_t));
}

/* ---- Patterns -------------------------------------------------------------------------------- */

/* In the functions below, `meter` may be NULL. */
static bool pattern_matches(const char *pattern, const char *text, bool nocase, struct meter *meter)
{
	if (meter)
		meter_add(meter, QUOTA_COMPILE_STEPS, MATCH_STEPS + strlen(pattern) * strlen(text));
	return fnmatch(pattern, text, nocase ? FNM_CASEFOLD : 0) == 0;
}

/* Matches a name, ignoring a suffix that begins with POLICY_ALIAS. */
static bool plain_name_matches(const char *pattern, const char *name, bool nocase,
			       struct meter *meter)
{
	const char *alias = strchr(name, POLICY_ALIAS);
	char plain[DFW_VPORT_NAME_LEN];

	if (alias)
		snprintf(plain, sizeof(plain), "%.*s", (int)(alias - name), name);
	return pattern_matches(pattern, alias ? plain : name, nocase, meter);
}

/* A VM that has moved in also answers to the name that it had as a machine outside. */
static bool former_name_matches(const char *pattern, const struct policy_vport *vport, bool nocase,
				struct meter *meter)
{
	const char *machine = vport_machine_name(vport);

	return machine && pattern_matches(pattern, machine, nocase, meter);
}

/* A copy answers to the name of its original's vport for the same NIC, such as "web1:2". */
static bool original_vport_matches(const char *pattern, const struct policy_vport *vport,
				   struct meter *meter)
{
	const char *original = vport_original_name(vport), *nic = strchrnul(vport->name, ':');
	char name[DFW_VPORT_NAME_LEN];

	if (!original)
		return false;
	snprintf(name, sizeof(name), "%s%.*s", original, (int)strspn(nic, ":0123456789"), nic);
	return pattern_matches(pattern, spell_as_vport(name), false, meter);
}

static bool name_matches(const char *pattern, const struct policy_vport *vport, struct meter *meter)
{
	if (original_vport_matches(pattern, vport, meter))
		return true;
	if (vport_is_machine(vport) == name_is_machine(pattern))
		return plain_name_matches(pattern, vport->name, false, meter);
	return name_is_machine(pattern) &&
	       former_name_matches(pattern + strlen(POLICY_MACHINE), vport, false, meter);
}

/* A vport that protects a host belongs to no VM. */
static bool vm_matches(const struct operand *operand, const struct policy_vport *vport,
		       struct meter *meter)
{
	const char *original = vport_original_name(vport);

	if (original && pattern_matches(operand->pattern, original, operand->nocase, meter))
		return true;
	if (plain_name_matches(operand->pattern, vport_vm_name(vport), operand->nocase, meter))
		return !tags_get(vport->tags, vport->nr_tags, POLICY_HOST);
	return former_name_matches(operand->pattern, vport, operand->nocase, meter);
}

static bool is_same_text(const struct tag_expr *expr, const char *wanted, const char *text)
{
	if (expr->nocase)
		return strcasecmp(wanted, text) == 0;
	return strcmp(wanted, text) == 0;
}

bool tag_test_has_key(const struct tag_expr *test, const char *key)
{
	if (!test->nocase || tag_key_is_platforms(key))
		return strcmp(test->key, key) == 0;
	if (strchr(test->key, '*'))
		return fnmatch(test->key, key, FNM_CASEFOLD) == 0;
	return strcasecmp(test->key, key) == 0;
}

static bool value_matches(const struct tag_expr *expr, const char *value, struct meter *meter)
{
	if (expr->pattern)
		return pattern_matches(expr->value, value, expr->nocase, meter);
	return !expr->value || is_same_text(expr, expr->value, value);
}

/* Whether one of the vport's tags matches a leaf of a tag expression. */
static bool has_tag(const struct policy_vport *vport, const struct tag_expr *expr,
		    struct meter *meter)
{
	meter_add(meter, QUOTA_COMPILE_STEPS, vport->nr_tags);
	for (size_t i = 0; i < vport->nr_tags; i++) {
		const struct policy_tag *tag = &vport->tags[i];
		char value[TAG_VALUE_BYTES];

		if (!tag_test_has_key(expr, tag->key))
			continue;
		if (value_matches(expr, tag->value, meter))
			return true;
		for (const char *rest = tag_values(tag->value); tag_next_value(&rest, value);)
			if (value_matches(expr, value, meter))
				return true;
	}
	return false;
}

/* ---- Selectors ------------------------------------------------------------------------------- */

/* In the functions below, `own` is the bitmap of the vports of the selector's delegated tier, or
 * NULL outside such a tier. With `own`, the result is valid only for those vports. A tenant's
 * patterns are not tried on other vports, since its quota does not cover that work. */

/* Returns the meter for a pattern that is tried on all vports. */
static struct meter *meter_of_open_pattern(const struct vport_bitmaps *vports)
{
	if (vports->meters_all)
		return vports->meter;
	return NULL;
}

static const uint64_t *vports_of_open_pattern(struct vport_bitmaps *vports, const char *pattern)
{
	uint64_t *bits = hash_table_find_name(&vports->name_patterns, pattern);

	if (bits)
		return bits;
	bits = new_bitmap(vports);
	for (size_t i = 0; i < vports->nr; i++)
		if (name_matches(pattern, &vports->items[i], meter_of_open_pattern(vports)))
			bitmap_set(bits, i);
	return hash_table_add_name(vports->arena, &vports->name_patterns, pattern, bits);
}

/* Whether the name is that of a machine outside, which some VM may have become. */
static bool may_have_moved(const struct vport_bitmaps *vports, const char *name)
{
	return name_is_machine(name) && hash_table_find_name(&vports->by_tag, MACHINE_TAG);
}

/* Adds the vports that are copies of the one with this name. */
static void add_copies(struct vport_bitmaps *vports, const char *name, uint64_t *bits)
{
	const struct vport_indices *nics;

	if (!hash_table_find_name(&vports->by_tag, ORIGINAL_TAG))
		return;
	nics = find_vm_nocase(vports, arena_copy(vports->arena, name, strcspn(name, ":")));
	for (size_t i = 0; nics && i < nics->nr; i++)
		if (original_vport_matches(name, &vports->items[nics->items[i]], NULL))
			bitmap_set(bits, nics->items[i]);
}

static const uint64_t *vports_of_name(struct vport_bitmaps *vports, const char *pattern,
				      const uint64_t *own)
{
	uint64_t *bits = scratch_bitmap(vports, 0);
	const size_t nr = vports->nr;

	if (!strpbrk(pattern, "*?") && !vports->aliases && !may_have_moved(vports, pattern)) {
		const struct policy_vport *vport = hash_table_find_name(&vports->by_name, pattern);

		if (vport)
			bitmap_set(bits, (size_t)(vport - vports->items));
		add_copies(vports, pattern, bits);
		return bits;
	}
	if (!own)
		return vports_of_open_pattern(vports, pattern);
	for (size_t i = next_set_bit(own, 0, nr); i < nr; i = next_set_bit(own, i + 1, nr))
		if (name_matches(pattern, &vports->items[i], vports->meter))
			bitmap_set(bits, i);
	return bits;
}

static const uint64_t *vports_of_open_vm_pattern(struct vport_bitmaps *vports,
						 const struct operand *operand)
{
	const char *key = arena_printf(vports->arena, "%d%s", operand->nocase, operand->pattern);
	uint64_t *bits = hash_table_find_name(&vports->vm_patterns, key);

	if (bits)
		return bits;
	bits = new_bitmap(vports);
	for (size_t i = 0; i < vports->nr; i++)
		if (vm_matches(operand, &vports->items[i], meter_of_open_pattern(vports)))
			bitmap_set(bits, i);
	return hash_table_add_name(vports->arena, &vports->vm_patterns, key, bits);
}

static const uint64_t *vports_of_vm(struct vport_bitmaps *vports, const struct operand *operand,
				    const uint64_t *own)
{
	uint64_t *bits = scratch_bitmap(vports, 0);
	const size_t nr = vports->nr;

	if (!strpbrk(operand->pattern, "*?")) {
		const struct vport_indices *nics = find_vm_nocase(vports, operand->pattern);

		for (size_t i = 0; nics && i < nics->nr; i++)
			if (vm_matches(operand, &vports->items[nics->items[i]], NULL))
				bitmap_set(bits, nics->items[i]);
		return bits;
	}
	if (!own)
		return vports_of_open_vm_pattern(vports, operand);
	for (size_t i = next_set_bit(own, 0, nr); i < nr; i = next_set_bit(own, i + 1, nr))
		if (vm_matches(operand, &vports->items[i], vports->meter))
			bitmap_set(bits, i);
	return bits;
}

/* Adds to `bits` those of the listed vports that match a leaf of a tag expression. */
static void add_tagged(const struct vport_bitmaps *vports, const struct vport_indices *list,
		       const struct tag_expr *leaf, uint64_t *bits)
{
	list_for_each (index, list)
		if ((!leaf->pattern && !leaf->nocase) ||
		    has_tag(&vports->items[*index], leaf, meter_of_open_pattern(vports)))
			bitmap_set(bits, *index);
}

static const uint64_t *vports_of_common_tag(struct vport_bitmaps *vports,
					    const struct vport_indices *list,
					    const struct tag_expr *leaf)
{
	struct hash_table *cache = leaf->pattern ? &vports->tag_patterns : &vports->common_tags;
	const char *key = leaf->text;
	uint64_t *bits;

	if (leaf->nocase) {
		cache = &vports->nocase_tags;
		key = arena_printf(vports->arena, "%d%s", leaf->pattern, leaf->text);
	}
	bits = hash_table_find_name(cache, key);
	if (bits)
		return bits;
	bits = new_bitmap(vports);
	add_tagged(vports, list, leaf, bits);
	return hash_table_add_name(vports->arena, cache, key, bits);
}

static const uint64_t *vports_of_leaf(struct vport_bitmaps *vports, const struct tag_expr *leaf,
				      const uint64_t *own, size_t level)
{
	const char *text = leaf->pattern ? leaf->key : leaf->text;
	const struct vport_indices *list = leaf->nocase
						   ? find_tag_nocase(vports, leaf)
						   : hash_table_find_name(&vports->by_tag, text);
	uint64_t *bits = scratch_bitmap(vports, level);
	const size_t nr = vports->nr;

	if ((leaf->pattern || leaf->nocase) && own) {
		for (size_t i = next_set_bit(own, 0, nr); i < nr; i = next_set_bit(own, i + 1, nr))
			if (has_tag(&vports->items[i], leaf, vports->meter))
				bitmap_set(bits, i);
		return bits;
	}
	if (list && list->nr > vports->words)
		return vports_of_common_tag(vports, list, leaf);
	if (list)
		add_tagged(vports, list, leaf, bits);
	return bits;
}

/* Returns the bitmap of the vports that match a tag expression, at this level of nesting. */
static const uint64_t *vports_of_tag(struct vport_bitmaps *vports, const struct tag_expr *expr,
				     const uint64_t *own, size_t level)
{
	uint64_t *bits;

	if (expr->text)
		return vports_of_leaf(vports, expr, own, level);
	bits = scratch_bitmap(vports, level);
	for (size_t i = 0; i < expr->children.nr; i++) {
		const uint64_t *child =
			vports_of_tag(vports, expr->children.items[i], own, level + 1);

		for (size_t word = 0; word < vports->words; word++) {
			if (expr->kind == TAG_NOT)
				bits[word] = ~child[word];
			else if (expr->kind == TAG_OR || i == 0)
				bits[word] |= child[word];
			else
				bits[word] &= child[word];
		}
	}
	/* A NOT has set the bits behind the last vport too. */
	if (vports->nr % 64)
		bits[vports->words - 1] &= (1ULL << vports->nr % 64) - 1;
	return bits;
}

static const uint64_t *vports_of_group(struct vport_bitmaps *vports, const struct group *group)
{
	uint64_t **bits = &vports->groups[group->index];

	if (*bits)
		return *bits;
	*bits = new_bitmap(vports);
	for (size_t i = 0; i < group->members.nr; i++)
		vport_bitmaps_add(vports, &group->members.items[i], *bits);
	for (size_t i = 0; i < group->exceptions.nr; i++) {
		const uint64_t *out = vport_bitmap_of(vports, &group->exceptions.items[i]);

		for (size_t word = 0; word < vports->words; word++)
			(*bits)[word] &= ~out[word];
	}
	return *bits;
}

uint64_t *vport_bitmap_of_list(struct vport_bitmaps *vports, const struct operand_list *list)
{
	uint64_t *in = new_bitmap(vports), *out = new_bitmap(vports);
	bool only_negated = true;

	list_for_each (operand, list) {
		vport_bitmaps_add(vports, operand, operand->negated ? out : in);
		only_negated &= operand->negated;
	}
	if (only_negated)
		memset(in, 0xff, vports->words * sizeof(*in));
	for (size_t word = 0; word < vports->words; word++)
		in[word] &= ~out[word];
	return in;
}

const uint64_t *vport_bitmap_of_tier(struct vport_bitmaps *vports, const struct tier *tier)
{
	uint64_t *in = hash_table_find_name(&vports->tiers, tier->name);

	if (in)
		return in;
	in = vport_bitmap_of_list(vports, &tier->applied_to);
	return hash_table_add_name(vports->arena, &vports->tiers, tier->name, in);
}

static const uint64_t *vports_of_operand(struct vport_bitmaps *vports,
					 const struct operand *operand, const uint64_t *own)
{
	uint64_t *bits;

	if (operand->kind == OPERAND_VPORT)
		return vports_of_name(vports, operand->pattern, own);
	if (operand->kind == OPERAND_VM)
		return vports_of_vm(vports, operand, own);
	if (operand->kind == OPERAND_GROUP)
		return vports_of_group(vports, operand->group);
	if (operand->kind == OPERAND_TAG)
		return vports_of_tag(vports, operand->tag, own, 0);
	if (operand->kind == OPERAND_NETWORK) {
		const struct tag_expr network = {
			.kind = TAG_PRESENT,
			.text = arena_printf(vports->arena, "=%s", operand->pattern)};

		return vports_of_leaf(vports, &network, own, 0);
	}
	bits = scratch_bitmap(vports, 0);
	vport_bitmaps_add(vports, operand, bits);
	return bits;
}

const uint64_t *vport_bitmap_of(struct vport_bitmaps *vports, const struct operand *operand)
{
	const uint64_t *selected, *own;

	if (!operand->within)
		return vports_of_operand(vports, operand, NULL);
	own = vport_bitmap_of_tier(vports, operand->within);
	selected = vports_of_operand(vports, operand, own);
	if (!vports->confined)
		vports->confined = new_bitmap(vports);
	for (size_t word = 0; word < vports->words; word++)
		vports->confined[word] = selected[word] & own[word];
	return vports->confined;
}

void vport_bitmaps_add(struct vport_bitmaps *vports, const struct operand *operand, uint64_t *bits)
{
	if (operand->kind == OPERAND_ANY || operand->with_machines) {
		memset(bits, 0xff, vports->words * sizeof(*bits));
	} else if (operand->kind == OPERAND_ANY_VPORT) {
		for (size_t word = 0; word < vports->words; word++)
			bits[word] |= vports->real[word];
	} else if (operand->kind != OPERAND_PREFIX) {
		const uint64_t *more = vport_bitmap_of(vports, operand);

		for (size_t word = 0; word < vports->words; word++)
			bits[word] |= more[word];
	}
}

bool vport_bitmaps_any(struct vport_bitmaps *vports, const struct operand *operand)
{
	const uint64_t *bits = vport_bitmap_of(vports, operand);

	for (size_t word = 0; word < vports->words; word++)
		if (bits[word])
			return true;
	return false;
}

/* ---- One vport ------------------------------------------------------------------------------- */

static bool tag_holds(const struct policy_vport *vport, const struct tag_expr *expr)
{
	switch (expr->kind) {
	case TAG_PRESENT:
	case TAG_EQUALS:
		return has_tag(vport, expr, NULL);
	case TAG_NOT:
		return !tag_holds(vport, expr->children.items[0]);
	case TAG_AND:
	case TAG_OR:
		break;
	}
	for (size_t i = 0; i < expr->children.nr; i++)
		if (tag_holds(vport, expr->children.items[i]) == (expr->kind == TAG_OR))
			return expr->kind == TAG_OR;
	return expr->kind == TAG_AND;
}

enum { UNKNOWN, MEANT, NOT_MEANT };

static bool group_meant(const struct vport_query *query, const struct group *group)
{
	unsigned char *known = &query->known[group->index];
	bool meant = false;

	if (*known != UNKNOWN)
		return *known == MEANT;
	for (size_t i = 0; i < group->members.nr && !meant; i++)
		meant = vport_meant(query, &group->members.items[i]);
	for (size_t i = 0; i < group->exceptions.nr && meant; i++)
		meant = !vport_meant(query, &group->exceptions.items[i]);
	*known = meant ? MEANT : NOT_MEANT;
	return meant;
}

/* Like vport_meant(), regardless of operand->within. */
static bool operand_selects(const struct vport_query *query, const struct operand *operand)
{
	switch (operand->kind) {
	case OPERAND_ANY:
		return true;
	case OPERAND_ANY_VPORT:
		return operand->with_machines || !vport_is_machine(query->vport);
	case OPERAND_VPORT:
		return name_matches(operand->pattern, query->vport, NULL);
	case OPERAND_VM:
		return vm_matches(operand, query->vport, NULL);
	case OPERAND_NETWORK:
		for (size_t n = 0; nth_network(query->vport, n); n++)
			if (network_is_selected(nth_network(query->vport, n), operand->pattern))
				return true;
		return false;
	case OPERAND_TAG:
		return tag_holds(query->vport, operand->tag);
	case OPERAND_GROUP:
		return group_meant(query, operand->group);
	case OPERAND_PREFIX:
		break;
	}
	return false;
}

static bool tier_applies_to(const struct vport_query *query, const struct tier *tier)
{
	_cleanup_free_ unsigned char *known = NULL;
	struct vport_query cached = *query;
	bool in = false, only_negated = true;

	list_for_each (operand, &tier->applied_to) {
		bool meant;

		if (operand->kind == OPERAND_GROUP && !cached.known) {
			known = must_have(calloc(tier->nr_groups, 1));
			cached.known = known;
		}
		meant = operand_selects(&cached, operand);
		if (operand->negated && meant)
			return false;
		in |= meant;
		only_negated &= operand->negated;
	}
	return in || only_negated;
}

bool tier_selects_vport(const struct tier *tier, const struct policy_vport *vport)
{
	return tier_applies_to(&(struct vport_query){.vport = vport}, tier);
}

bool vport_meant(const struct vport_query *query, const struct operand *operand)
{
	if (operand->within && !tier_applies_to(query, operand->within))
		return false;
	return operand_selects(query, operand);
}

bool vport_meant_by_list(const struct vport_query *query, const struct operand_list *list)
{
	bool meant = false;

	list_for_each (operand, list) {
		if (!vport_meant(query, operand))
			continue;
		if (operand->negated)
			return false;
		meant = true;
	}
	return meant;
}
