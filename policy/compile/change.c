// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "addr.h"
#include "compile.h"
#include "util.h"

/*
 * Changes memberships in tables that are already compiled. An address joins and leaves sets, and so
 * gets another class. If that class is new, each rule set gets a row for it. docs/design.md
 * explains why no packet sees half of a change.
 */

/* If more vports change, a full compile is cheaper. */
#define MAX_VPORTS 256

void compiled_changes_free(struct compiled_changes *changes)
{
	free(changes->rows.items);
	free(changes->v4.items);
	free(changes->addresses.items);
	*changes = (struct compiled_changes){};
}

/* ---- Classes and sets ------------------------------------------------------------------------ */

/* Builds the rows of the new classes, from class `first` on. */
static int add_classes(struct compiled *compiled, size_t first, struct row_changes *changes)
{
	const struct address_space *space = &compiled->compiler->addresses;
	uint64_t bits[DFW_MAX_CHUNKS * DFW_CHUNK_WORDS];
	int r = 0;

	for (size_t i = first; i < space->classes.nr && r == 0; i++)
		for (size_t j = 0; j < compiled->nr_rulesets && r == 0; j++) {
			changes->ruleset = j;
			r = ruleset_add_class(&compiled->rulesets[j], space->classes.items[i], bits,
					      changes);
		}
	compiled->nr_address_classes = (uint32_t)space->classes.nr;
	return r;
}

static bool asked_at_both_ends(const struct compiler *compiler, const struct set_changes *sets)
{
	bool remote = false, local = false;

	for (size_t i = 0; i < sets->nr_join; i++) {
		remote |= compiler->address_sets.items[sets->join[i]].remote;
		local |= compiler->address_sets.items[sets->join[i]].local;
	}
	for (size_t i = 0; i < sets->nr_leave; i++) {
		remote |= compiler->address_sets.items[sets->leave[i]].remote;
		local |= compiler->address_sets.items[sets->leave[i]].local;
	}
	return remote && local;
}

static bool is_v4_prefix(const struct dfw_addr *address, uint32_t bits)
{
	return bits >= DFW_V4_PREFIX_BITS && bits < DFW_ADDR_BITS && addr_is_v4(address);
}

/* A packet looks up two addresses, one after the other. If one membership changes several elements,
 * the packet could see one old and one new element. That is harmless unless rules test both
 * ends. */
static int change_address_sets(struct compiled *compiled, const struct dfw_addr *address,
			       uint32_t bits, const struct set_changes *sets,
			       struct compiled_changes *changes)
{
	struct compiler *compiler = compiled->compiler;
	size_t before = changes->addresses.nr + changes->v4.nr;
	int r = address_space_change(&compiler->addresses, address, bits, sets,
				     &changes->addresses);

	if (r == 0 && is_v4_prefix(address, bits))
		r = v4_tree_change(&compiler->v4, &compiler->addresses, address, bits, &changes->v4,
				   &compiler->scratch);
	show_v4_tree(compiler);
	if (r == 0 && changes->addresses.nr + changes->v4.nr - before > 1 &&
	    asked_at_both_ends(compiler, sets))
		return -ENOTSUP;
	return r;
}

static int change_member(struct compiled *compiled, const struct policy_member *member, bool in,
			 struct compiled_changes *changes)
{
	const struct compiled_group *group = &compiled->compiler->groups[member->group->index];
	const struct set_list *sets = &group->sets;
	const struct set_changes change = {
		.join = sets->items,
		.nr_join = in ? sets->nr : 0,
		.leave = sets->items,
		.nr_leave = in ? 0 : sets->nr,
	};

	/* A group's first address changes which vports its rules apply to. */
	if (!group->has_addresses)
		return -ENOTSUP;
	if (!sets->nr)
		return 0;
	return change_address_sets(compiled, &member->address, member->prefix_bits, &change,
				   changes);
}

size_t compiled_tombstones(const struct compiled *compiled)
{
	return compiled->compiler->addresses.graves.nr;
}

int compiled_each_address(const struct compiled *compiled,
			  int (*each)(void *data, const struct dfw_addr *address,
				      uint32_t prefix_bits, uint32_t class),
			  void *data)
{
	return address_space_each(&compiled->compiler->addresses, each, data);
}

/* ---- Vports: differences --------------------------------------------------------------------- */

static bool same_text(const char *a, const char *b)
{
	return a == b || (a && b && strcmp(a, b) == 0);
}

static bool same_vport(const struct policy_vport *a, const struct policy_vport *b)
{
	if (a->here != b->here || a->doubted != b->doubted || a->ceded != b->ceded ||
	    a->nr_tags != b->nr_tags || a->nr_addresses != b->nr_addresses ||
	    a->nr_prefixes != b->nr_prefixes || !same_text(a->profile, b->profile) ||
	    (a->nr_prefixes &&
	     memcmp(a->prefixes, b->prefixes, a->nr_prefixes * sizeof(*a->prefixes)) != 0))
		return false;
	for (size_t i = 0; i < a->nr_tags; i++)
		if (strcmp(a->tags[i].key, b->tags[i].key) != 0 ||
		    strcmp(a->tags[i].value, b->tags[i].value) != 0)
			return false;
	return a->nr_addresses == 0 ||
	       memcmp(a->addresses, b->addresses, a->nr_addresses * sizeof(*a->addresses)) == 0;
}

/* A vport that is new, changed or gone (`now` is NULL). */
struct difference {
	struct vport_copy *was;
	const struct policy_vport *now;
	size_t ruleset[DFW_DIRECTIONS];
};

struct differences {
	struct difference items[MAX_VPORTS];
	size_t nr;
	const struct policy_vport **sorted; /* the new list of vports, by name */
	struct vport_copy **was;	    /* for each: its old copy, NULL if it is new */
};

static void differences_free(struct differences *differences)
{
	free(differences->sorted);
	free(differences->was);
}

static int compare_vports(const void *a, const void *b)
{
	const struct policy_vport *left = *(const struct policy_vport *const *)a;
	const struct policy_vport *right = *(const struct policy_vport *const *)b;

	return strcmp(left->name, right->name);
}

static int sort_vports(struct differences *differences, const struct policy_vport *vports,
		       size_t nr)
{
	bool sorted = true;

	differences->sorted = calloc(nr + 1, sizeof(struct policy_vport *));
	differences->was = calloc(nr + 1, sizeof(struct vport_copy *));
	if (!differences->sorted || !differences->was)
		return -ENOMEM;
	for (size_t i = 0; i < nr; i++) {
		differences->sorted[i] = &vports[i];
		sorted &= i == 0 || strcmp(vports[i - 1].name, vports[i].name) < 0;
	}
	if (!sorted)
		qsort(differences->sorted, nr, sizeof(*differences->sorted), compare_vports);
	/* Duplicate names are an error; let the compiler report it. */
	for (size_t i = 1; i < nr && !sorted; i++)
		if (strcmp(differences->sorted[i - 1]->name, differences->sorted[i]->name) == 0)
			return -ENOTSUP;
	return 0;
}

static int note_difference(struct differences *differences, struct vport_copy *was,
			   const struct policy_vport *now)
{
	if (was && now && same_vport(&was->vport, now))
		return 0;
	/* A vport's prefix affects the addresses inside it, which needs a full compile. So does an
	 * address of several vports. */
	if (differences->nr == MAX_VPORTS ||
	    (was && (was->vport.nr_prefixes || was->vport.ceded)) ||
	    (now && (now->nr_prefixes || now->ceded)))
		return -ENOTSUP;
	differences->items[differences->nr++] = (struct difference){.was = was, .now = now};
	return 0;
}

static int find_differences(const struct compiler *compiler, const struct policy_vport *vports,
			    size_t nr, struct differences *differences)
{
	size_t was = 0, now = 0;
	int r = sort_vports(differences, vports, nr);

	while (r == 0 && (was < compiler->nr_copies || now < nr)) {
		struct vport_copy *copy = was < compiler->nr_copies ? compiler->copies[was] : NULL;
		const struct policy_vport *vport = now < nr ? differences->sorted[now] : NULL;
		int order = !copy ? 1 : !vport ? -1 : strcmp(copy->vport.name, vport->name);

		if (order == 0)
			differences->was[now] = copy;
		r = note_difference(differences, order <= 0 ? copy : NULL,
				    order >= 0 ? vport : NULL);
		was += order <= 0;
		now += order >= 0;
	}
	return r;
}

/* ---- Vports: their rules --------------------------------------------------------------------- */

/* As match_vports() in compile.c, for one vport. */
struct vport_match {
	bool in;
	bool out;
	bool has_addresses;
};

static struct vport_match match_vport(const struct compiler *compiler,
				      const struct vport_query *query,
				      const struct operand_list *list)
{
	struct vport_match match = {};
	bool all = true;

	for (size_t i = 0; i < list->nr; i++) {
		const struct operand *operand = &list->items[i];

		all &= operand->negated;
		if (operand->negated)
			match.out |= vport_meant(query, operand);
		else
			match.in |= vport_meant(query, operand);
		match.has_addresses |=
			!operand->negated && operand_has_addresses(compiler, operand);
	}
	match.in |= all;
	return match;
}

/* Like add_entries() in compile.c. Returns whether the rule applies to the vport. *entry receives
 * the ENTRY_* flags. */
static bool rule_entry(const struct compiler *compiler, const struct vport_query *query,
		       const struct rule *rule, enum dfw_direction direction, uint32_t *entry)
{
	bool has_addresses = vport_has_addresses(query->vport);
	struct vport_match match;

	if (rule->direction == (direction == DFW_IN ? RULE_OUT : RULE_IN))
		return false;
	match = match_vport(compiler, query, &rule->applied_to);
	if (!match.in || match.out)
		return false;
	match = match_vport(compiler, query,
			    operands_of(rule, direction == DFW_IN ? END_TO : END_FROM));
	*entry = (match.in ? ENTRY_OWN : 0) | (match.out ? ENTRY_NOT : 0);
	return (match.in && !match.out) || (match.has_addresses && (has_addresses || !match.out));
}

/* Finds the existing rule set with the vport's rules of one direction, or returns -ENOTSUP. */
static int find_ruleset(const struct compiler *compiler, const struct vport_query *query,
			enum dfw_direction direction, size_t *ruleset)
{
	_cleanup_free_ uint32_t *entries = calloc(compiler->nr_rules + 1, sizeof(*entries));
	uint32_t entry;
	const struct rule_list *list;
	size_t nr = 0;

	if (!entries)
		return -ENOMEM;
	for (size_t i = 0; i < compiler->nr_rules; i++)
		if (rule_entry(compiler, query, compiler->rules[i], direction, &entry))
			entries[nr++] = (uint32_t)i << ENTRY_SHIFT | entry;
	list = find_list(compiler, entries, nr, direction, !vport_has_addresses(query->vport));
	if (!list)
		return -ENOTSUP;
	*ruleset = list->index;
	return 0;
}

static int find_rulesets(const struct compiler *compiler, struct difference *difference)
{
	_cleanup_free_ unsigned char *known = calloc(compiler->policy->groups.nr + 1, 1);
	const struct vport_query query = {.vport = difference->now, .known = known};
	int r = known ? 0 : -ENOMEM;

	for (int direction = 0; direction < DFW_DIRECTIONS && r == 0; direction++)
		r = find_ruleset(compiler, &query, (enum dfw_direction)direction,
				 &difference->ruleset[direction]);
	return r;
}

/* ---- Vports: whether they fit ---------------------------------------------------------------- */

static bool vport_has_address(const struct policy_vport *vport, const struct dfw_addr *address)
{
	for (size_t i = 0; vport && i < vport->nr_addresses; i++)
		if (memcmp(&vport->addresses[i], address, sizeof(*address)) == 0)
			return true;
	return false;
}

/* An address that moves between vports, or that two vports claim, needs a full compile. */
static bool addresses_fit(const struct compiler *compiler, const struct differences *differences,
			  const struct difference *difference)
{
	const struct policy_vport *was = difference->was ? &difference->was->vport : NULL;

	for (size_t i = 0; difference->now && i < difference->now->nr_addresses; i++) {
		const struct dfw_addr *address = &difference->now->addresses[i];

		if (vport_has_address(was, address))
			continue;
		if (address_space_owned(&compiler->addresses, address))
			return false;
		for (const struct difference *other = differences->items; other < difference;
		     other++)
			if (vport_has_address(other->now, address))
				return false;
	}
	return true;
}

static int fit_differences(const struct compiler *compiler, struct differences *differences)
{
	int r = 0;

	for (size_t i = 0; i < differences->nr && r == 0; i++) {
		struct difference *difference = &differences->items[i];

		if (!addresses_fit(compiler, differences, difference))
			return -ENOTSUP;
		if (difference->now && difference->now->here)
			r = find_rulesets(compiler, difference);
	}
	return r;
}

static const struct difference *difference_of(const struct differences *differences,
					      const struct policy_vport *vport)
{
	for (size_t i = 0; i < differences->nr; i++)
		if (differences->items[i].now == vport)
			return &differences->items[i];
	return NULL;
}

static int compare_compiled_vports(const void *a, const void *b)
{
	const struct compiled_vport *left = a, *right = b;

	return (left->vport > right->vport) - (left->vport < right->vport);
}

/* Builds the compiled_vport of each local vport, as a full compile would. */
static int list_fit(const struct compiler *compiler, const struct differences *differences,
		    const struct policy_vport *vports, size_t nr, struct compiled_vport **fit,
		    size_t *nr_fit)
{
	_cleanup_free_ struct compiled_vport *list = calloc(nr + 1, sizeof(*list));
	size_t used = 0;

	if (!list)
		return -ENOMEM;
	for (size_t i = 0; i < nr; i++) {
		const struct policy_vport *vport = differences->sorted[i];
		const struct difference *difference;
		const size_t *ruleset;

		if (!vport->here)
			continue;
		difference = difference_of(differences, vport);
		ruleset = difference ? difference->ruleset : differences->was[i]->ruleset;
		list[used].vport = (size_t)(vport - vports);
		memcpy(list[used].ruleset, ruleset, sizeof(list[used].ruleset));
		if (profile_complete(compiler->policy, vport->profile, &list[used].profile) < 0)
			return -ENOTSUP;
		used++;
	}
	qsort(list, used, sizeof(*list), compare_compiled_vports);
	*fit = TAKE_PTR(list);
	*nr_fit = used;
	return 0;
}

int compiled_fit_vports(const struct compiled *compiled, const struct policy_vport *vports,
			size_t nr, struct compiled_vport **fit, size_t *nr_fit)
{
	_cleanup_(differences_free) struct differences differences = {};
	int r = find_differences(compiled->compiler, vports, nr, &differences);

	if (r == 0)
		r = fit_differences(compiled->compiler, &differences);
	return r < 0 ? r : list_fit(compiled->compiler, &differences, vports, nr, fit, nr_fit);
}

/* ---- Changing -------------------------------------------------------------------------------- */

/* The sets of a vport's addresses, sorted. A vport that is NULL has none. */
static struct set_list find_sets(struct compiler *compiler, const struct policy_vport *vport)
{
	const struct vport_query query = {
		vport, arena_alloc(&compiler->scratch, compiler->policy->groups.nr)};
	struct set_list sets = {};

	for (uint32_t i = 0; vport && i < compiler->address_sets.nr; i++) {
		const struct address_set *set = &compiler->address_sets.items[i];

		if (set->with_vports && set->doubt == vport->doubted &&
		    vport_meant(&query, set->operand))
			*list_push(&compiler->scratch, &sets) = i;
	}
	return sets;
}

/* The items of `a` that are not in `b`. Both lists are sorted. */
static struct set_list subtract_sets(struct arena *arena, const struct set_list *a,
				     const struct set_list *b)
{
	struct set_list rest = {};

	for (size_t i = 0, at = 0; i < a->nr; i++) {
		while (at < b->nr && b->items[at] < a->items[i])
			at++;
		if (at == b->nr || b->items[at] != a->items[i])
			*list_push(arena, &rest) = a->items[i];
	}
	return rest;
}

static int change_address(struct compiled *compiled, const struct dfw_addr *address,
			  const struct set_list *join, const struct set_list *leave,
			  struct compiled_changes *changes)
{
	const struct set_changes change = {join->items, join->nr, leave->items, leave->nr};

	if (join->nr == 0 && leave->nr == 0)
		return 0;
	return change_address_sets(compiled, address, DFW_ADDR_BITS, &change, changes);
}

static int change_compiled_vport(struct compiled *compiled, const struct difference *difference,
				 struct compiled_changes *changes)
{
	struct compiler *compiler = compiled->compiler;
	const struct policy_vport *was = difference->was ? &difference->was->vport : NULL;
	const struct policy_vport *now = difference->now;
	const struct set_list were = find_sets(compiler, was), are = find_sets(compiler, now);
	const struct set_list join = subtract_sets(&compiler->scratch, &are, &were), none = {};
	const struct set_list leave = subtract_sets(&compiler->scratch, &were, &are);
	int r = 0;

	for (size_t i = 0; was && i < was->nr_addresses && r == 0; i++) {
		const bool stays = vport_has_address(now, &was->addresses[i]);

		r = change_address(compiled, &was->addresses[i], stays ? &join : &none,
				   stays ? &leave : &were, changes);
	}
	for (size_t i = 0; now && i < now->nr_addresses && r == 0; i++)
		if (!vport_has_address(was, &now->addresses[i]))
			r = change_address(compiled, &now->addresses[i], &are, &none, changes);
	if (r == 0 && was)
		own_addresses(&compiler->addresses, was, false);
	if (r == 0 && now)
		own_addresses(&compiler->addresses, now, true);
	return r;
}

/* A change of the tables: members come or go, vports differ, or tombstones are purged. */
struct table_change {
	struct compiled *compiled;
	struct compiled_changes *changes;
	const struct policy_member *members;
	size_t nr_members;
	bool in;
	const struct difference *vports;
	size_t nr_vports;
	size_t max_purged;
};

static int make_table_change(void *data)
{
	const struct table_change *change = data;
	struct compiled *compiled = change->compiled;
	struct compiled_changes *changes = change->changes;
	struct compiler *compiler = compiled->compiler;
	const size_t nr_classes = compiler->addresses.classes.nr;
	int r;

	*changes = (struct compiled_changes){.v4.first_new = compiler->v4.nr};
	r = address_space_purge(&compiler->addresses, change->max_purged, &changes->addresses);
	for (size_t i = 0; i < change->nr_members + change->nr_vports && r == 0; i++) {
		r = change->members
			    ? change_member(compiled, &change->members[i], change->in, changes)
			    : change_compiled_vport(compiled, &change->vports[i], changes);
		arena_free(&compiler->scratch);
	}
	return r < 0 ? r : add_classes(compiled, nr_classes, &changes->rows);
}

int compiled_change_members(struct compiled *compiled, const struct policy_member *members,
			    size_t nr, bool in, struct compiled_changes *changes)
{
	struct table_change change = {compiled, changes, .members = members, .nr_members = nr,
				      .in = in};

	return arena_try(make_table_change, &change);
}

int compiled_purge(struct compiled *compiled, size_t max, struct compiled_changes *changes)
{
	struct table_change change = {compiled, changes, .max_purged = max};

	return arena_try(make_table_change, &change);
}

/* Replaces the copies of the vports that have changed. */
static int renew_copies(struct compiler *compiler, const struct differences *differences, size_t nr)
{
	_cleanup_free_ struct vport_copy **copies = calloc(nr + 1, sizeof(*copies));
	bool failed = !copies;

	for (size_t i = 0; i < nr && !failed; i++) {
		const struct difference *difference =
			difference_of(differences, differences->sorted[i]);

		copies[i] = difference ? copy_vport(difference->now) : differences->was[i];
		failed = !copies[i];
		if (difference && !failed)
			memcpy(copies[i]->ruleset, difference->ruleset, sizeof(copies[i]->ruleset));
	}
	for (size_t i = 0; i < nr && failed && copies; i++)
		if (difference_of(differences, differences->sorted[i]))
			free(copies[i]);
	if (failed)
		return -ENOMEM;
	for (size_t i = 0; i < differences->nr; i++)
		free(differences->items[i].was);
	free(compiler->copies);
	compiler->copies = TAKE_PTR(copies);
	compiler->nr_copies = nr;
	return 0;
}

int compiled_change_vports(struct compiled *compiled, const struct policy_vport *vports, size_t nr,
			   struct compiled_changes *changes)
{
	struct compiler *compiler = compiled->compiler;
	_cleanup_(differences_free) struct differences differences = {};
	int r = find_differences(compiler, vports, nr, &differences);
	struct table_change change = {compiled, changes, .vports = differences.items,
				      .nr_vports = differences.nr};

	*changes = (struct compiled_changes){};
	if (r == 0)
		r = fit_differences(compiler, &differences)
			    ?: arena_try(make_table_change, &change);
	return r < 0 ? r : renew_copies(compiler, &differences, nr);
}

/* ---- One more vport -------------------------------------------------------------------------- */

/* The place of the first copy that does not sort before the name. */
static size_t place_of_copy(const struct compiler *compiler, const char *name)
{
	size_t low = 0, high = compiler->nr_copies;

	while (low < high) {
		size_t middle = (low + high) / 2;

		if (strcmp(compiler->copies[middle]->vport.name, name) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static bool is_taken(const struct compiler *compiler, const struct dfw_addr *address)
{
	for (size_t i = 0; i < compiler->vport_prefixes.nr; i++) {
		const struct policy_prefix *prefix = &compiler->vport_prefixes.items[i];
		struct dfw_addr masked = *address;

		addr_mask(&masked, prefix->bits);
		if (memcmp(&masked, &prefix->address, sizeof(masked)) == 0)
			return true;
	}
	return address_space_owned(&compiler->addresses, address);
}

int compiled_fit_new_vport(const struct compiled *compiled, const struct policy_vport *vport,
			   struct compiled_vport *fit)
{
	const struct compiler *compiler = compiled->compiler;
	size_t place = place_of_copy(compiler, vport->name);
	struct difference difference = {.now = vport};
	int r;

	*fit = (struct compiled_vport){};
	if (place < compiler->nr_copies &&
	    strcmp(compiler->copies[place]->vport.name, vport->name) == 0)
		return -ENOTSUP;
	for (size_t i = 0; i < vport->nr_addresses; i++)
		if (is_taken(compiler, &vport->addresses[i]))
			return -ENOTSUP;
	if (vport->nr_prefixes ||
	    profile_complete(compiler->policy, vport->profile, &fit->profile) < 0)
		return -ENOTSUP;
	r = find_rulesets(compiler, &difference);
	memcpy(fit->ruleset, difference.ruleset, sizeof(fit->ruleset));
	return r;
}

static int insert_copy(struct compiler *compiler, const struct policy_vport *vport,
		       const struct compiled_vport *fit)
{
	_cleanup_free_ struct vport_copy *copy = copy_vport(vport);
	size_t place = place_of_copy(compiler, vport->name), nr = compiler->nr_copies;
	struct vport_copy **copies =
		copy ? realloc(compiler->copies, (nr + 1) * sizeof(struct vport_copy *)) : NULL;

	if (!copies)
		return -ENOMEM;
	memcpy(copy->ruleset, fit->ruleset, sizeof(copy->ruleset));
	memmove(&copies[place + 1], &copies[place], (nr - place) * sizeof(struct vport_copy *));
	copies[place] = TAKE_PTR(copy);
	compiler->copies = copies;
	compiler->nr_copies++;
	return 0;
}

int compiled_add_vport(struct compiled *compiled, const struct policy_vport *vport,
		       const struct compiled_vport *fit, struct compiled_changes *changes)
{
	const struct difference difference = {.now = vport};
	struct table_change change = {compiled, changes, .vports = &difference, .nr_vports = 1};

	return arena_try(make_table_change, &change) ?: insert_copy(compiled->compiler, vport, fit);
}
