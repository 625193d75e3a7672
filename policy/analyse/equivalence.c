// SPDX-License-Identifier: GPL-2.0
/* Sorts vports by the selectors that mean them, and addresses by the lists that name them. */
#include "policy/analyse/equivalence.h"
#include "common/base/addr.h"
#include "common/base/hash.h"
#include "policy/analyse/lookup.h"
#include "policy/compile/compile.h"
#include "policy/identity_tags.h"

/* A prefix, and what has it: a list of operands, a group at run time, or vports. */
struct named_prefix {
	unsigned __int128 first, last;
	bool is_v4;
	bool negated;
	const struct operand_list *list;
	const struct group *group;
	struct equivalent_vports *owner;
};

struct class_search {
	struct arena *out;
	struct arena *scratch;
	const struct compile_input *input;
	struct vport_bitmaps *bitmaps; /* of the variant that is being read */
	uint64_t *signatures;	       /* by vport: a hash of the selectors that mean it */
	LIST_OF(struct named_prefix) prefixes;
	LIST_OF(const struct named_prefix *) open; /* those around `next`, the outermost first */
	unsigned __int128 next;			   /* the first address without a class */
	struct hash_table by_signature;
	struct equivalence found;
};

static struct named_prefix *add_named_prefix(struct class_search *search,
					     const struct dfw_addr *address, uint32_t bits)
{
	struct named_prefix *prefix = list_push(search->scratch, &search->prefixes);

	*prefix =
		(struct named_prefix){.first = addr_number(address), .is_v4 = addr_is_v4(address)};
	prefix->last = prefix->first;
	if (bits < DFW_ADDR_BITS)
		prefix->last |= ~(unsigned __int128)0 >> bits;
	return prefix;
}

/* ---- The policy ------------------------------------------------------------------------------ */

static void read_selector(struct class_search *search, const struct operand *operand)
{
	const uint64_t *selected = vport_bitmap_of(search->bitmaps, operand);
	const size_t nr = search->input->nr_vports;

	for (size_t i = 0; (i = next_set_bit(selected, i, nr)) < nr; i++)
		search->signatures[i] += hash_mix((uintptr_t)operand);
}

static void read_operand_list(struct class_search *search, const struct operand_list *list)
{
	struct model_prefix named;

	list_for_each (operand, list) {
		if (operand_is_selector(operand) || operand->kind == OPERAND_ANY_VPORT)
			read_selector(search, operand);
		for (size_t n = 0; !operand->fqdn && operand_prefix(operand, n, &named); n++) {
			struct named_prefix *prefix =
				add_named_prefix(search, &named.address, named.bits);

			prefix->list = list;
			prefix->negated = operand->negated;
		}
	}
}

static void read_rule_operands(struct class_search *search, const struct rule *rule)
{
	read_operand_list(search, &rule->from);
	read_operand_list(search, &rule->to);
	read_operand_list(search, &rule->applied_to);
	tag_relations_add_rule(search->found.relations, rule);
}

static void read_variant(struct class_search *search, const struct policy *policy)
{
	vport_bitmaps_init(search->bitmaps, search->out, policy, search->input->vports,
			   search->input->nr_vports);
	list_for_each (group, &policy->groups) {
		read_operand_list(search, &(*group)->members);
		read_operand_list(search, &(*group)->exceptions);
	}
	list_for_each (tier, &policy->tiers)
		read_operand_list(search, &(*tier)->applied_to);
	list_for_each (rule, &policy->first->rules)
		read_rule_operands(search, *rule);
	for (size_t i = 0; i < policy->nr_rules; i++)
		read_rule_operands(search, policy->rules[i]);
	list_for_each (assertion, &policy->assertions)
		read_rule_operands(search, *assertion);
}

/* ---- Vports ---------------------------------------------------------------------------------- */

static bool is_hosts_own(const struct policy_vport *vport)
{
	return tags_get(vport->tags, vport->nr_tags, POLICY_HOST);
}

static bool is_learner(const struct policy_vport *vport, const struct vport_origin *origin)
{
	if (vport->ambiguous || is_hosts_own(vport))
		return false;
	if (!origin->compiled)
		return vport->learns_by_default;
	return origin->compiled->profile.flags & DFW_PROFILE_LEARN;
}

static void add_given_addresses(struct class_search *search, const struct policy_vport *vport,
				struct equivalent_vports *class)
{
	size_t nr_given = vport->nr_addresses;

	/* A stopped VM loses its learned addresses to whoever uses them. */
	if (class->learns || (vport->ambiguous && !is_hosts_own(vport)))
		nr_given -= vport->nr_learned;
	for (size_t i = 0; i < nr_given; i++)
		if (i >= DFW_VPORT_ADDRESSES || !(vport->lost_addresses & 1U << i))
			add_named_prefix(search, &vport->addresses[i], DFW_ADDR_BITS)->owner =
				class;
	for (size_t i = 0; i < vport->nr_prefixes; i++)
		add_named_prefix(search, &vport->prefixes[i].address, vport->prefixes[i].bits)
			->owner = class;
}

static void classify_vports(struct class_search *search, const struct vport_origin *origins,
			    uint64_t space)
{
	struct hash_table by_key = {};

	for (size_t i = 0; i < search->input->nr_vports; i++) {
		const struct policy_vport *vport = &search->input->vports[i];
		struct equivalent_vports class = {vport, origins[i],
						  .learns = is_learner(vport, &origins[i])};
		const struct compiled_vport *compiled = class.origin.compiled;
		const struct tag_tuple *tuple = tag_relations_tuple(search->found.relations, vport);
		const uint64_t traits[] = {tuple->keys_hash,
					   class.learns,
					   compiled ? compiled->profile.flags : UINT64_MAX,
					   vport->ambiguous,
					   vport_doubt(vport) != NULL,
					   vport_is_machine(vport),
					   vport->only_learned,
					   vport->learns_by_default,
					   vport_has_addresses(vport)};
		const uint64_t key[] = {
			hash_bytes(0, traits, sizeof(traits)), search->signatures[i],
			vport->nr_prefixes ? (uintptr_t)tuple->items : 0, class.origin.variant};
		uint32_t id;

		if (!vport_in_space(vport, space))
			continue;
		class.index = (uint32_t)search->found.vports.nr;
		class.traits = key[0];
		if (hash_table_number(search->scratch, &by_key, key, sizeof(key), &id))
			*list_push(search->out, &search->found.vports) =
				arena_copy(search->out, &class, sizeof(class));
		search->found.of_vport[i] = id;
		*list_push(search->out, &search->found.vports.items[id]->members) = vport;
		add_given_addresses(search, vport, search->found.vports.items[id]);
	}
	list_for_each (class, &search->found.vports)
		(*class)->values = tag_relations_set(search->found.relations,
						     (*class)->members.items, (*class)->members.nr);
}

/* ---- Addresses ------------------------------------------------------------------------------- */

/* Adds the borders of the families, and of the addresses that are private or not unicast. */
static void add_borders(struct class_search *search)
{
	static const char *const borders[] = {
		"::/0",		  "::/8",	 "fc00::/7",	       "fe80::/9",
		"ff00::/8",	  "0.0.0.0/0",	 "0.0.0.0/8",	       "10.0.0.0/8",
		"100.64.0.0/10",  "127.0.0.0/8", "169.254.0.0/16",     "172.16.0.0/12",
		"192.168.0.0/16", "224.0.0.0/4", "255.255.255.255/32", "2000::/3"};
	struct dfw_addr address;
	uint32_t bits;

	for (size_t i = 0; i < ARRAY_SIZE(borders); i++)
		if (prefix_parse(borders[i], &address, &bits) == 0)
			add_named_prefix(search, &address, bits);
}

/* Whether the open prefix says something about the address. ::/0 does not include IPv4. */
static bool tells_about(const struct named_prefix *prefix, const struct dfw_addr *address)
{
	return (prefix->list || prefix->group || prefix->owner) &&
	       prefix->is_v4 == addr_is_v4(address);
}

uint64_t equivalence_list_key(const struct operand_list *list, bool negated)
{
	return hash_word(hash_mix((uintptr_t)list), negated);
}

/* Each variant has its own groups, so they are known by name. */
uint64_t equivalence_group_key(const struct group *group)
{
	return hash_bytes(0, group->name, strlen(group->name));
}

static void add_once(struct arena *arena, struct u32_list *classes, uint32_t class)
{
	if (!classes->nr || classes->items[classes->nr - 1] != class)
		*list_push(arena, classes) = class;
}

static void add_named_class(struct class_search *search, uint64_t key, uint32_t class)
{
	struct u32_list *classes = hash_table_find(&search->found.named, &key, sizeof(key));

	if (!classes)
		classes = hash_table_add(search->out, &search->found.named,
					 arena_copy(search->out, &key, sizeof(key)), sizeof(key),
					 arena_new(search->out, struct u32_list, 1));
	add_once(search->out, classes, class);
}

static void add_address_class(struct class_search *search, struct equivalent_addresses class)
{
	const struct dfw_addr *example = &class.example;

	class.index = (uint32_t)search->found.addresses.nr;
	list_for_each (open, &search->open) {
		const struct named_prefix *prefix = *open;

		if (!tells_about(prefix, example))
			continue;
		if (prefix->list)
			add_named_class(search, equivalence_list_key(prefix->list, prefix->negated),
					class.index);
		if (prefix->owner) {
			*list_push(search->out, &class.owners) = prefix->owner;
			add_once(search->out, &prefix->owner->given, class.index);
			class.traits += hash_mix(prefix->owner->traits);
		}
		if (prefix->group) {
			*list_push(search->out, &class.groups) = prefix->group;
			add_named_class(search, equivalence_group_key(prefix->group), class.index);
		}
	}
	class.is_learnable = !class.owners.nr && addr_is_unicast(example) &&
			     !policy_reserves_address(search->input->policy, example);
	class.traits = hash_word(class.traits, class.is_learnable);
	*list_push(search->out, &search->found.addresses) = class;
}

/* Gives the addresses from search->next to `last`, if there are any, their class. */
static void classify_until(struct class_search *search, unsigned __int128 last)
{
	const bool is_single = last == search->next;
	unsigned __int128 number = is_single ? last : search->next + 1;
	struct dfw_addr example;
	uint64_t key[4] = {};
	uint32_t id;

	if (last < search->next)
		return;
	search->next = last + 1;
	for (size_t i = sizeof(example); i > 0; i--, number >>= 8)
		example.bytes[i - 1] = (uint8_t)number;
	list_for_each (prefix, &search->open) {
		const uintptr_t name[] = {(uintptr_t)(*prefix)->list, (*prefix)->negated,
					  (uintptr_t)(*prefix)->group, (uintptr_t)(*prefix)->owner};

		if (tells_about(*prefix, &example))
			key[0] += hash_bytes(0, name, sizeof(name));
	}
	key[1] = addr_is_v4(&example);
	key[2] = addr_is_unicast(&example);
	key[3] = dfw_address_is_private(&example) | address_is_internet(&example) << 1;
	if (hash_table_number(search->scratch, &search->by_signature, key, sizeof(key), &id))
		add_address_class(search,
				  (struct equivalent_addresses){
					  .example = example,
					  .is_single = is_single,
					  .traits = hash_bytes(0, &key[1], 3 * sizeof(*key))});
	else
		search->found.addresses.items[id].is_single = false;
}

static int by_first_and_size(const void *a, const void *b)
{
	const struct named_prefix *left = a, *right = b;

	if (left->first != right->first)
		return COMPARE(left->first, right->first);
	return COMPARE(right->last, left->last);
}

/* Gives all addresses before `end` their class. ::/0 stays open. */
static void classify_before(struct class_search *search, unsigned __int128 end)
{
	for (; search->open.items[search->open.nr - 1]->last < end; search->open.nr--)
		classify_until(search, search->open.items[search->open.nr - 1]->last);
	classify_until(search, end - 1);
}

static void classify_addresses(struct class_search *search, uint64_t space)
{
	const unsigned __int128 highest = ~(unsigned __int128)0;

	for (size_t i = 0; i < search->input->nr_members; i++) {
		const struct policy_member *member = &search->input->members[i];

		if (member->space == space || member->space == DFW_SPACE_ALL)
			add_named_prefix(search, &member->address, member->prefix_bits)->group =
				member->group;
	}
	add_borders(search);
	qsort(search->prefixes.items, search->prefixes.nr, sizeof(*search->prefixes.items),
	      by_first_and_size);
	list_for_each (prefix, &search->prefixes) {
		if (prefix->first)
			classify_before(search, prefix->first);
		*list_push(search->scratch, &search->open) = prefix;
	}
	classify_before(search, highest);
	classify_until(search, highest);
}

/* Each variant has its own groups, so they are compared by name. */
bool equivalence_has_member(const void *data, const struct group *group,
			    const struct dfw_addr *address)
{
	const struct equivalent_addresses *class = data;

	(void)address;
	list_for_each (joined, &class->groups)
		if (streq((*joined)->name, group->name))
			return true;
	return false;
}

struct equivalence equivalence_find(struct arena *arena, const struct compile_inputs *variants,
				    const struct vport_origin *origins, uint64_t space)
{
	_cleanup_arena_ struct arena scratch = {};
	const struct compile_input *input = &variants->items[0];
	struct class_search search = {.out = arena, .scratch = &scratch, .input = input};
	bool any_learns = false;

	for (size_t i = 0; i < input->nr_vports; i++)
		any_learns |= vport_in_space(&input->vports[i], space) &&
			      is_learner(&input->vports[i], &origins[i]);
	if (!any_learns)
		return search.found;
	search.found.of_vport = arena_new(arena, uint32_t, input->nr_vports);
	search.found.relations = arena_new(arena, struct tag_relations, 1);
	search.found.relations->arena = arena;
	search.signatures = arena_new(&scratch, uint64_t, input->nr_vports);
	search.found.all_vports = input->vports;
	search.found.bitmaps = arena_new(arena, struct vport_bitmaps, variants->nr);
	for (size_t i = 0; i < variants->nr; i++) {
		search.bitmaps = &search.found.bitmaps[i];
		read_variant(&search, variants->items[i].policy);
	}
	classify_vports(&search, origins, space);
	classify_addresses(&search, space);
	search.found.marks = arena_new(arena, struct equivalence_marks, 1);
	*search.found.marks = (struct equivalence_marks){
		.arena = arena,
		.of_vport = arena_new(arena, uint64_t, search.found.vports.nr),
		.of_address = arena_new(arena, uint64_t, search.found.addresses.nr)};
	return search.found;
}
