// SPDX-License-Identifier: GPL-2.0
/* Computes the scope of an editor (a tenant of the API): its tiers, groups, services, tags and
 * vports. An object is marked visible if the editor may read and use it. It is marked foreign if
 * the rest of the policy depends on it, so that the editor must not change it.
 *
 * A tier is confined if its applied-to limits it to some vports. */
#include "ops/policy/revisions.h"
#include "libdfw/model/vports/guest_identity.h"
#include "libdfw/store/vports.h"
#include "policy/address_list.h"
#include "server/access/scope.h"
#include "policy/compile/vport_bitmaps.h"
#include "policy/identity_tags.h"
#include "policy/language/words.h"

ENUM_DEFINE(scope_kind, [SCOPE_GROUP] = "group", [SCOPE_SERVICE] = "service", [SCOPE_TIER] = "tier",
	    [SCOPE_TAG_KEY] = "key");

void scope_free(struct scope *scope)
{
	draft_free(&scope->draft);
	db_close(&scope->db);
	arena_free(&scope->arena);
	*scope = (struct scope){.user = scope->user};
}

struct scope_object *scope_find(const struct scope *scope, enum scope_kind kind, const char *name)
{
	if (!name)
		return NULL;
	return hash_table_find_name(&scope->objects_by_name[kind], name);
}

/* Returns the object, and adds it if it is new. `name` must last as long as the scope. */
static struct scope_object *find_or_add(struct scope *scope, enum scope_kind kind, const char *name)
{
	struct scope_object *object = scope_find(scope, kind, name);

	if (object)
		return object;
	object = arena_new(&scope->arena, struct scope_object, 1);
	*object = (struct scope_object){.kind = kind, .name = name};
	*list_push(&scope->arena, &scope->objects) = object;
	return hash_table_add_name(&scope->arena, &scope->objects_by_name[kind], name, object);
}

const struct scope_object *scope_declaration(const struct scope *scope, enum scope_kind kind,
					     const char *name)
{
	const struct scope_object *object = scope_find(scope, kind, name);

	if (object && (object->node || object->tier))
		return object;
	return NULL;
}

/* Whether the name begins with one of the editor's tiers and a dash. */
static bool is_named_for_editor(const struct scope *scope, const char *name)
{
	const struct tier *tier;

	if (!name || !scope->draft.policy)
		return false;
	tier = policy_tier_of_name(scope->draft.policy, name);
	return tier && scope_find(scope, SCOPE_TIER, tier->name)->is_own_tier;
}

bool scope_owns(const struct scope *scope, enum scope_kind kind, const char *name)
{
	const struct scope_object *object = scope_find(scope, kind, name);

	if (kind == SCOPE_TIER)
		return object && object->is_own_tier;
	if (!is_named_for_editor(scope, name) || strchr(name, MEMBERS_FEED))
		return false;
	/* An editor must not redefine a built-in service: that would shadow it in all tiers,
	 * including dfw's own. */
	if (kind == SCOPE_SERVICE && service_is_built_in(name))
		return false;
	list_for_each (test, &scope->loose_tests)
		if (kind == SCOPE_TAG_KEY && tag_test_has_key(*test, name))
			return false;
	return !object || !object->foreign;
}

bool scope_sees(const struct scope *scope, enum scope_kind kind, const char *name)
{
	const struct scope_object *object = scope_declaration(scope, kind, name);

	return object && object->visible;
}

enum mark { MARK_VISIBLE, MARK_FOREIGN };

static void mark_object(struct scope *scope, enum mark mark, struct scope_object *object);

static void mark_tag_keys(struct scope *scope, enum mark mark, const struct tag_expr *expression)
{
	if (expression->nocase && mark == MARK_FOREIGN)
		*list_push(&scope->arena, &scope->loose_tests) = expression;
	if (expression->key)
		mark_object(scope, mark, find_or_add(scope, SCOPE_TAG_KEY, expression->key));
	list_for_each (child, &expression->children)
		mark_tag_keys(scope, mark, *child);
}

/* Records the editor's tag keys that appear in `expression`, a tag selector that somebody else has
 * written for the confined tier `tier`. If that tier turns out to apply to a vport of the editor,
 * protect_borrowed_keys() makes these keys read-only. */
static void note_borrowed_keys(struct scope *scope, const struct tier *tier,
			       const struct tag_expr *expression)
{
	struct scope_object *key;

	list_for_each (child, &expression->children)
		note_borrowed_keys(scope, tier, *child);
	if (expression->nocase && !tier_is_delegated(tier))
		*list_push(&scope->arena, &scope->loose_tests) = expression;
	if (!is_named_for_editor(scope, expression->key))
		return;
	key = find_or_add(scope, SCOPE_TAG_KEY, expression->key);
	list_for_each (known, &key->used_within)
		if (*known == tier)
			return;
	if (key->used_within.nr == 0)
		*list_push(&scope->arena, &scope->borrowed_keys) = key;
	*list_push(&scope->arena, &key->used_within) = tier;
}

static void mark_operands(struct scope *scope, enum mark mark, const struct operand_list *operands)
{
	list_for_each (operand, operands) {
		if (operand->kind == OPERAND_GROUP)
			mark_object(scope, mark, find_or_add(scope, SCOPE_GROUP, operand->name));
		if (operand->kind != OPERAND_TAG)
			continue;
		if (mark == MARK_FOREIGN && operand->within)
			note_borrowed_keys(scope, operand->within, operand->tag);
		else
			mark_tag_keys(scope, mark, operand->tag);
	}
}

static void mark_services(struct scope *scope, enum mark mark, const struct item_list *items)
{
	list_for_each (item, items)
		if (item->kind == ITEM_SERVICE)
			mark_object(scope, mark, find_or_add(scope, SCOPE_SERVICE, item->name));
}

static void mark_rule(struct scope *scope, enum mark mark, const struct rule *rule)
{
	mark_operands(scope, mark, &rule->from);
	mark_operands(scope, mark, &rule->to);
	mark_operands(scope, mark, &rule->applied_to);
	mark_services(scope, mark, &rule->services);
	for (size_t i = 0; i < rule_nr_compared(rule); i++) {
		const struct tag_expr tag = rule_compared_tag(rule, i);

		if (mark == MARK_FOREIGN && tier_is_delegated(rule->tier))
			note_borrowed_keys(scope, rule->tier, &tag);
		else
			mark_tag_keys(scope, mark, &tag);
	}
}

/* Marks an object, and all that its declaration uses. */
static void mark_object(struct scope *scope, enum mark mark, struct scope_object *object)
{
	bool *marked = mark == MARK_VISIBLE ? &object->visible : &object->foreign;

	if (*marked)
		return;
	*marked = true;
	if (object->group) {
		mark_operands(scope, mark, &object->group->members);
		mark_operands(scope, mark, &object->group->exceptions);
	}
	if (object->service)
		mark_services(scope, mark, &object->service->items);
	if (!object->tier)
		return;
	mark_operands(scope, mark, &object->tier->applied_to);
	list_for_each (rule, &object->tier->rules)
		mark_rule(scope, mark, *rule);
}

/* Marks a declared object and all that it uses. */
static void mark_declaration(struct scope *scope, struct scope_object *object)
{
	const bool is_tier = object->kind == SCOPE_TIER;

	if (object->is_own_tier || (!is_tier && is_named_for_editor(scope, object->name))) {
		mark_object(scope, MARK_VISIBLE, object);
		/* Groups and tags in a tier's applied-to are read-only, or the editor could extend
		 * the tier to other vports. */
		if (is_tier)
			mark_operands(scope, MARK_FOREIGN, &object->tier->applied_to);
		/* Nor may it take traffic out of an operator's `mirror` or `inspect`. */
		if (is_tier && tier_steers(object->tier))
			mark_object(scope, MARK_FOREIGN, object);
		return;
	}
	mark_object(scope, MARK_FOREIGN, object);
	if (!is_tier && begins_with(object->name, SHARED_PREFIX))
		mark_object(scope, MARK_VISIBLE, object);
}

static struct scope_object *declare(struct scope *scope, enum scope_kind kind, const char *name,
				    const struct syntax_node *node)
{
	struct scope_object *object = find_or_add(scope, kind, name);

	object->node = node;
	return object;
}

static void classify_objects(struct scope *scope)
{
	const struct policy *policy = scope->draft.policy;
	size_t nr_declared;

	list_for_each (group, &policy->groups)
		if (!(*group)->built_in)
			declare(scope, SCOPE_GROUP, (*group)->name, (*group)->node)->group = *group;
	list_for_each (one, &policy->services)
		if (!(*one)->built_in)
			declare(scope, SCOPE_SERVICE, (*one)->name, (*one)->node)->service = *one;
	list_for_each (tier, &policy->tiers) {
		struct scope_object *object =
			declare(scope, SCOPE_TIER, (*tier)->name, (*tier)->node);

		object->tier = *tier;
		object->is_own_tier =
			editor_has_tier(&scope->user->tiers, &scope->user->networks, *tier);
	}
	nr_declared = scope->objects.nr;
	for (size_t i = 0; i < nr_declared; i++)
		mark_declaration(scope, scope->objects.items[i]);
	list_for_each (assertion, &policy->assertions)
		mark_rule(scope, MARK_FOREIGN, *assertion);
}

int scope_read(struct scope *scope, const struct policy_bundle *bundle)
{
	int r;

	scope_free(scope);
	r = draft_open(&scope->draft, bundle);
	if (r < 0)
		return r;
	scope->whole = scope->draft.bundle;
	classify_objects(scope);
	return 0;
}

/* ---- Other tenants' parts -------------------------------------------------------------------- */

/* Whether the editor's parts may share an object with another tenant's, or such a part decides at
 * all vports. A part that does not build may lack such an object. */
static bool touches_other_parts(const struct scope *scope)
{
	list_for_each (one, &scope->objects) {
		const struct scope_object *object = *one;
		const struct tier *tier = policy_tier_of_name(scope->draft.policy, object->name);

		if (object->tier && object->tier->has_part && !tier_is_confined(object->tier))
			return true;
		if (object->used_within.nr || (object->is_own_tier && object->tier->fault))
			return true;
		if (tier && (object->visible || scope_owns(scope, SCOPE_TIER, tier->name)) &&
		    !scope_owns(scope, object->kind, object->name))
			return true;
	}
	return false;
}

struct policy_bundle scope_needed_parts(struct arena *arena, const struct scope *scope,
					const struct policy_bundle *whole)
{
	const struct string_list tenants = bundle_tenants(arena, whole);
	struct string_list own = {};

	if (touches_other_parts(scope))
		return *whole;
	list_for_each (tier, &tenants)
		if (scope_owns(scope, SCOPE_TIER, *tier))
			*list_push(arena, &own) = *tier;
	return bundle_only_parts(arena, whole, &own);
}

/* Whether another tenant's text may use a name "TIER-..." of the editor, even by an escape. */
static bool is_mentioned_by_others(struct scope *scope, const struct policy_bundle *whole)
{
	list_for_each (object, &scope->objects) {
		const char *prefix = arena_printf(&scope->arena, "%s-", (*object)->name);

		for (size_t i = 0; (*object)->is_own_tier && i < whole->files.nr; i++) {
			const struct bundle_file *file = &whole->files.items[i];
			const char *tier = tenant_of_file(file->name);

			if (tier && !scope_owns(scope, SCOPE_TIER, tier) &&
			    (strstr(file->text, prefix) || strchr(file->text, '\\')))
				return true;
		}
	}
	return false;
}

int scope_read_own(struct scope *scope, const struct policy_bundle *whole)
{
	_cleanup_arena_ struct arena arena = {};
	/* The operator's text tells which tiers are the editor's. */
	struct policy_bundle needed = bundle_of_operator(&arena, whole);

	if (needed.files.nr == whole->files.nr || scope_read(scope, &needed) < 0 ||
	    touches_other_parts(scope) || is_mentioned_by_others(scope, whole))
		return scope_read(scope, whole);
	needed = scope_needed_parts(&arena, scope, whole);
	if (scope_read(scope, &needed) < 0 || touches_other_parts(scope))
		return scope_read(scope, whole);
	record_copy(policy_bundle, &scope->arena, &scope->whole, whole);
	return 0;
}

/* ---- Vports ---------------------------------------------------------------------------------- */

struct vport_sorting {
	struct scope *scope;
	const struct tier **tiers; /* the editor's tiers that have applied-to; NULL-terminated */
	size_t limit;		   /* see scope_read_first() */
};

/* Returns one of the editor's tiers whose applied-to selects the vport, or NULL. */
static const struct tier *editors_tier_at(const struct vport_sorting *sorting,
					  const struct policy_vport *vport)
{
	const struct tier **tier = sorting->tiers;

	while (*tier && !tier_selects_vport(*tier, vport))
		tier++;
	return *tier;
}

/* Whether the vport would be the editor's if it had only this network. */
static bool is_editors_in(const struct vport_sorting *sorting, struct policy_vport vport,
			  struct policy_network network)
{
	network.vlan = 0;
	vport.networks = &network;
	vport.nr_networks = 1;
	if (editor_has_network(&sorting->scope->user->networks, network.name))
		return true;
	/* A doubtful guest shows the tags of a VM that may be another tenant's. */
	return !vport_doubt(&vport) && editors_tier_at(sorting, &vport);
}

/* Records the vport in the scope, and whether it is the editor's (`own`). Requests identify vports
 * by name, so if several have the same name, all of them must be the editor's. */
static void remember_vport(struct scope *scope, const struct vport_spec *spec, bool own)
{
	struct scope_vport *vport = scope_find_vport(scope, spec->name);
	struct arena *arena = &scope->arena;

	if (!vport) {
		vport = arena_new(arena, struct scope_vport, 1);
		*vport = (struct scope_vport){.name = arena_strdup(arena, spec->name), .own = true};
		hash_table_add_name(arena, &scope->vports_by_name, vport->name, vport);
		*list_push(arena, &scope->vports) = vport;
	}
	vport->own = vport->own && own;
	*list_push(arena, &vport->identities) = guest_identity_format(
		guest_identity_of_spec(spec), arena_alloc(arena, GUEST_IDENTITY_LEN));
	vport->tags.nr = 0;
	for (size_t i = 0; vport->own && i < spec->nr_tags; i++)
		*list_push(arena, &vport->tags) = (struct string_entry){
			.key = arena_strdup(arena, spec->tags[i].key),
			.value = arena_strdup(arena, spec->tags[i].value),
		};
}

/* If somebody else's tier applies to this vport of the editor, makes the tag keys that the tier
 * uses read-only. The editor could otherwise change that tier's verdicts by retagging. */
static void protect_borrowed_keys(const struct scope *scope, const struct policy_vport *vport)
{
	list_for_each (key, &scope->borrowed_keys)
		list_for_each (tier, &(*key)->used_within)
			if (tier_selects_vport(*tier, vport))
				(*key)->foreign = true;
}

/* Adds a vport to the scope. A trunk is the editor's only if it is so in each of its networks. */
static void scope_add_vport(const struct vport_sorting *sorting, const struct vport_spec *spec)
{
	const struct policy_vport vport = vport_of_spec(spec);
	struct scope *scope = sorting->scope;
	const bool is_host = spec->type[0];
	bool own = true, untagged = false, is_trunk = false, may_overlap;

	for (size_t i = 0; i < spec->nr_networks; i++) {
		own = own && is_editors_in(sorting, vport, spec->networks[i]);
		if (spec->networks[i].vlan)
			is_trunk = true;
		else
			untagged = true;
	}
	if (own && !untagged)
		own = is_editors_in(sorting, vport,
				    (struct policy_network){.name = POLICY_DEFAULT_NETWORK});
	/* A vport that protects the host itself never belongs to an editor. A tier applies to such
	 * a vport only if it selects it explicitly, not merely by network. */
	if (is_host)
		may_overlap = !is_editors_in(sorting, vport, (struct policy_network){.name = "?"});
	else
		may_overlap = is_trunk && !own;
	if (may_overlap && !scope->overlapping_tier)
		scope->overlapping_tier = editors_tier_at(sorting, &vport);
	if (own)
		protect_borrowed_keys(scope, &vport);
	remember_vport(scope, spec, own && !is_host);
}

static int add_selected(const struct vport_sorting *sorting,
			const struct vport_selection *selection)
{
	_cleanup_cursor_ struct vport_cursor cursor =
		store_select_vports(sorting->scope->db, selection);
	size_t nr = 0;

	for (; vport_cursor_next(&cursor); nr++)
		if (cursor.liveness != LIVENESS_ENDED)
			scope_add_vport(sorting, cursor.spec);
	if (selection->limit && nr == selection->limit)
		sorting->scope->is_partial = true;
	return cursor.query.error;
}

/* Whether all operands of the tier's applied-to are negated. The tier then applies to all vports
 * but those. */
static bool names_only_exceptions(const struct tier *tier)
{
	list_for_each (operand, &tier->applied_to)
		if (!operand->negated)
			return false;
	return true;
}

/* Adds the vports that may be the editor's, and all others that have the name of one of them. */
static int add_candidates(const struct vport_sorting *sorting)
{
	_cleanup_selection_ struct vport_selection candidates = {}, namesakes = {};
	_cleanup_transaction_ struct db_transaction snapshot = {};
	struct scope *scope = sorting->scope;
	int r = db_begin(scope->db, DB_READ, &snapshot);

	if (r < 0)
		return r;
	list_for_each (network, &scope->user->networks)
		select_by_network(&candidates, *network);
	for (const struct tier **tier = sorting->tiers; *tier; tier++) {
		select_by_operands(&candidates, scope->draft.policy, &(*tier)->applied_to);
		if (names_only_exceptions(*tier))
			candidates.all = true;
	}
	candidates.limit = sorting->limit;
	r = add_selected(sorting, &candidates);
	if (r < 0)
		return r;
	list_for_each (vport, &scope->vports)
		if (store_count_named(scope->db, (*vport)->name) != 1)
			select_by_name(&namesakes, (*vport)->name);
	return add_selected(sorting, &namesakes);
}

/* Fills scope->vports. Returns 0 or a negative errno. */
static int sort_vports(struct scope *scope, const char *instance, size_t limit)
{
	const struct policy *policy = scope->draft.policy;
	_cleanup_free_ const struct tier **tiers =
		calloc(policy->tiers.nr + 1, sizeof(struct tier *));
	const int r = store_open_vports(instance, &scope->db);

	if (!scope->db)
		return r;
	if (!tiers)
		return -ENOMEM;
	for (size_t i = 0, nr = 0; i < policy->tiers.nr; i++)
		if (policy->tiers.items[i]->applied_to.nr &&
		    scope_owns(scope, SCOPE_TIER, policy->tiers.items[i]->name))
			tiers[nr++] = policy->tiers.items[i];
	return add_candidates(&(struct vport_sorting){scope, tiers, limit});
}

struct scope_vport *scope_find_vport(const struct scope *scope, const char *name)
{
	if (!name)
		return NULL;
	return hash_table_find_name(&scope->vports_by_name, name);
}

bool scope_has_vport(const struct scope *scope, const char *name)
{
	const struct scope_vport *vport = scope_find_vport(scope, name);

	return vport && vport->own;
}

bool scope_hides_vport(const struct scope *scope, const char *name)
{
	if (name_is_machine(name))
		return true;
	return !scope_has_vport(scope, name) && store_count_named(scope->db, name) != 0;
}

int scope_read_active(struct scope *scope, const char *instance)
{
	return scope_read_first(scope, instance, 0);
}

int scope_read_first(struct scope *scope, const char *instance, size_t limit)
{
	_cleanup_arena_ struct arena arena = {};
	struct policy_generation saved;
	int r = revisions_base(instance, &arena, &saved);

	if (r < 0)
		return r;
	r = scope_read_own(scope, &generation_in_force(&saved)->bundle);
	record_copy(policy_generation, &scope->arena, &scope->saved, &saved);
	if (r == 0)
		r = sort_vports(scope, instance, limit);
	if (r == 0)
		return 0;
	scope_free(scope);
	return fail(-EIO, "cannot read the policy and the vports: %s", strerror(-r));
}

/* ---- Names in results and arguments ---------------------------------------------------------- */

/* Writes the tier of "TIER/NAME" to `tier`, and returns it. */
static const char *tier_of_rule(const char *rule, char tier[MODEL_MAX_NAME + 1])
{
	snprintf(tier, MODEL_MAX_NAME + 1, "%.*s", (int)strcspn(rule, "/"), rule);
	return tier;
}

static bool is_own_rule(const struct scope *scope, const char *rule)
{
	char tier[MODEL_MAX_NAME + 1];

	return strchr(rule, '/') && scope_owns(scope, SCOPE_TIER, tier_of_rule(rule, tier));
}

/* Whether the editor may see the rule's name: it is the editor's own, or applies to all vports,
 * like a default. */
static bool is_known_rule(const struct scope *scope, const char *rule)
{
	char name[MODEL_MAX_NAME + 1];
	const struct scope_object *object =
		scope_declaration(scope, SCOPE_TIER, tier_of_rule(rule, name));

	return !strchr(rule, '/') || strcmp(name, POLICY_FIRST_TIER) == 0 ||
	       is_own_rule(scope, rule) || (object && !object->tier->applied_to.nr);
}

bool scope_may_see(const void *data, int kind, const char *name)
{
	const struct scope *scope = data;

	switch ((enum reference)kind) {
	case REF_VPORT:
		return scope_has_vport(scope, name);
	case REF_GROUP:
		return scope_sees(scope, SCOPE_GROUP, name);
	case REF_SERVICE:
		if (scope_declaration(scope, SCOPE_SERVICE, name))
			return scope_sees(scope, SCOPE_SERVICE, name);
		/* A part that was not parsed may declare it. */
		return !name || service_is_built_in(name) || is_named_for_editor(scope, name) ||
		       !policy_tier_of_name(scope->draft.policy, name);
	case REF_RULE:
		return is_known_rule(scope, name);
	case REF_TIER:
		return scope_owns(scope, SCOPE_TIER, name);
	case REF_OWN_RULE:
		return is_own_rule(scope, name);
	}
	return false;
}
