// SPDX-License-Identifier: GPL-2.0
/* Finds the tiers, groups, services, tags and vports of an editor. */
#include "api/ops/revisions.h"
#include "api/ops/naming.h"
#include "scope.h"
#include "policy/compile/vport_bitmaps.h"
#include "policy/language/words.h"

#define OBJECT_KEY_LEN (sizeof("service ") + SPEC_TAG_BYTES)
#define SHARED_PREFIX  "shared-"
#define FOLLOWED       "/dfw-follow/" /* a platform writes these files */

static const char *const sections[][2] = {
	{"groups", "group"}, {"services", "service"}, {"tiers", "tier"}};

/* Writes "KIND NAME" to `text`, and returns it. */
static const char *object_key(const char *kind, const char *name, char text[OBJECT_KEY_LEN])
{
	snprintf(text, OBJECT_KEY_LEN, "%s %s", kind, name ?: "");
	return text;
}

bool among_words(const char *list, const char *word)
{
	for (size_t length; list && *list; list += length + (list[length] == ' ')) {
		length = strcspn(list, " ");
		if (length == strlen(word) && strncmp(list, word, length) == 0)
			return true;
	}
	return false;
}

/* Whether the text begins with the prefix. */
static bool has_beginning(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

void scope_free(struct scope *scope)
{
	json_decref(scope->saved);
	policy_free(scope->policy);
	json_decref(scope->model);
	json_decref(scope->declared);
	json_decref(scope->tiers);
	json_decref(scope->foreign);
	json_decref(scope->visible);
	json_decref(scope->vports);
	*scope = (struct scope){.user = scope->user};
}

json_t *scope_declaration(const struct scope *scope, const char *kind, const char *name)
{
	char object[OBJECT_KEY_LEN];

	return json_object_get(scope->declared, object_key(kind, name, object));
}

/* Whether the name begins with one of the editor's tiers and a dash. The longest tier decides, so
 * "a-b-web" belongs to the tier "a-b", and not to "a". */
static bool is_named_for_editor(const struct scope *scope, const char *name)
{
	if (!name || has_beginning(name, OWN_PREFIX) || has_beginning(name, SHARED_PREFIX))
		return false;
	for (size_t length = strnlen(name, MODEL_MAX_NAME); length; length--) {
		char tier[MODEL_MAX_NAME + 1];

		snprintf(tier, sizeof(tier), "%.*s", (int)length, name);
		if ((name[length] == '-' || !name[length]) &&
		    scope_declaration(scope, "tier", tier))
			return name[length] && json_object_get(scope->tiers, tier);
	}
	return false;
}

bool scope_owns(const struct scope *scope, const char *kind, const char *name)
{
	char object[OBJECT_KEY_LEN];

	if (strcmp(kind, "tier") == 0)
		return name && json_object_get(scope->tiers, name);
	/* A definition would hide the built-in service from everybody, the tier dfw included. */
	for (size_t i = 0; name && strcmp(kind, "service") == 0 && built_in_services[i].name; i++)
		if (strcmp(built_in_services[i].name, name) == 0)
			return false;
	return is_named_for_editor(scope, name) &&
	       !json_object_get(scope->foreign, object_key(kind, name, object));
}

bool scope_sees(const struct scope *scope, const char *kind, const char *name)
{
	char object[OBJECT_KEY_LEN];

	return json_object_get(scope->visible, object_key(kind, name, object)) &&
	       json_object_get(scope->declared, object);
}

/* It and mark_object() call each other. */
static int mark_used(const struct scope *scope, json_t *set, json_t *value);

/* Adds an object to the set, and all that its declaration uses. Returns 0 or -ENOMEM. */
static int mark_object(const struct scope *scope, json_t *set, const char *kind, const char *name)
{
	char object[OBJECT_KEY_LEN];

	if (json_object_get(set, object_key(kind, name, object)))
		return 0;
	if (json_object_set_new(set, object, json_true()) < 0)
		return -ENOMEM;
	return mark_used(scope, set, json_object_get(scope->declared, object));
}

/* Adds the groups, services and keys of tags that a piece of the model names. */
static int mark_used(const struct scope *scope, json_t *set, json_t *value)
{
	const char *key;
	json_t *inner;
	int r = 0;
	size_t i;

	json_array_foreach (value, i, inner)
		r = r ?: mark_used(scope, set, inner);
	json_object_foreach (value, key, inner)
		if (json_is_string(inner) && among_words("group service key", key))
			r = r ?: mark_object(scope, set, key, json_string_value(inner));
		else
			r = r ?: mark_used(scope, set, inner);
	return r;
}

/* Whether the network is one of the editor's, or lies in one of the editor's address spaces. */
static bool is_editors_network(const struct scope *scope, const char *network)
{
	list_for_each (given, &scope->user->networks)
		if (network_is_in(network, *given))
			return true;
	return false;
}

/* Whether the token names the tier, or the tier is confined to the editor's networks. */
static bool is_editors_tier(const struct scope *scope, const struct tier *tier)
{
	size_t networks = 0;

	if (has_beginning(tier->place.file ?: "", FOLLOWED))
		return false;
	if (string_list_has(&scope->user->tiers, tier->name))
		return true;
	for (size_t i = 0; i < tier->applied_to.nr; i++) {
		const struct operand *operand = &tier->applied_to.items[i];

		if (operand->negated)
			continue;
		if (operand->kind != OPERAND_NETWORK ||
		    !is_editors_network(scope, operand->pattern))
			return false;
		networks++;
	}
	return networks;
}

/* Puts a declaration's uses into the two sets. A tier's confinement is never the editor's. */
static int sort_declaration(struct scope *scope, const char *kind, json_t *declaration)
{
	const char *name = json_text_or(declaration, "name", "");
	const bool tier = strcmp(kind, "tier") == 0;

	if (tier ? json_object_get(scope->tiers, name) != NULL : is_named_for_editor(scope, name))
		return mark_object(scope, scope->visible, kind, name)
			       ?: mark_used(scope, scope->foreign,
					    json_object_get(declaration, "applied_to"));
	return mark_object(scope, scope->foreign, kind, name)
		       ?: !tier && has_beginning(name, SHARED_PREFIX)
			  ? mark_object(scope, scope->visible, kind, name)
			  : 0;
}

/* Fills the sets from the model. Returns 0 or -ENOMEM. */
static int sort_model(struct scope *scope)
{
	char object[OBJECT_KEY_LEN];
	json_t *one;
	int r = 0;
	size_t k;

	for (size_t i = 0; i < ARRAY_SIZE(sections); i++)
		json_array_foreach (json_object_get(scope->model, sections[i][0]), k, one)
			r |= json_object_set(
				scope->declared,
				object_key(sections[i][1], json_text(one, "name"), object), one);
	for (size_t i = 0; i < scope->policy->tiers.nr; i++)
		if (is_editors_tier(scope, scope->policy->tiers.items[i]))
			r |= json_object_set_new(scope->tiers, scope->policy->tiers.items[i]->name,
						 json_true());
	for (size_t i = 0; i < ARRAY_SIZE(sections); i++)
		json_array_foreach (json_object_get(scope->model, sections[i][0]), k, one)
			r |= sort_declaration(scope, sections[i][1], one);
	return r ? -ENOMEM : 0;
}

int scope_read(struct scope *scope, json_t *saved, struct policy_errors *errors)
{
	_cleanup_free_ char *text = NULL;
	int r;

	scope_free(scope);
	scope->saved = json_incref(saved);
	r = bundle_parse_texts(bundle_meant(saved), &scope->policy, errors)
		    ?: policy_to_json(scope->policy, &text);
	if (r < 0)
		return r;
	scope->model = json_loads(text, 0, NULL);
	scope->declared = json_object();
	scope->tiers = json_object();
	scope->foreign = json_object();
	scope->visible = json_object();
	scope->vports = json_object();
	return scope->model ? sort_model(scope) : -ENOMEM;
}

json_t *scope_rest(const struct scope *scope)
{
	json_t *rest = json_deep_copy(scope->model);

	for (size_t i = 0; i < ARRAY_SIZE(sections); i++) {
		json_t *list = json_object_get(rest, sections[i][0]);

		for (size_t k = json_array_size(list); k--;) {
			json_t *one = json_array_get(list, k);

			if (scope_owns(scope, sections[i][1], json_text(one, "name")) &&
			    json_object_del(one, "rules") < 0)
				json_array_remove(list, k);
		}
	}
	return rest;
}

/* ---- Vports ---------------------------------------------------------------------------------- */

/* Whether the tier is confined to the vport. The compiler selects in the same way. */
static bool is_confined_to(const struct tier *tier, const struct vport_query *query)
{
	bool in = false, only_negated = true;

	for (size_t i = 0; i < tier->applied_to.nr; i++) {
		const struct operand *operand = &tier->applied_to.items[i];
		const bool meant = vport_meant(query, operand);

		if (operand->negated && meant)
			return false;
		in |= meant;
		only_negated &= operand->negated;
	}
	return in || only_negated;
}

struct vport_sorting {
	struct scope *scope;
	const struct tier **tiers; /* the editor's confined ones, up to a NULL */
	unsigned char *known;	   /* for struct vport_query */
};

/* Returns one of the editor's tiers that is confined to the vport, or NULL. */
static const struct tier *editors_tier_at(const struct vport_sorting *sorting,
					  const struct policy_vport *vport)
{
	const struct tier **tier = sorting->tiers;

	memset(sorting->known, 0, sorting->scope->policy->groups.nr);
	while (*tier && !is_confined_to(*tier, &(struct vport_query){vport, sorting->known}))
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
	return is_editors_network(sorting->scope, network.name) || editors_tier_at(sorting, &vport);
}

/* Adds a vport to scope->vports. A trunk must be the editor's in each of its networks. Returns 0 or
 * -ENOMEM. */
static int scope_add_vport(const struct vport_spec *spec, void *data)
{
	const struct policy_vport vport = vport_of_spec(spec);
	const struct vport_sorting *sorting = data;
	struct scope *scope = sorting->scope;
	bool own = true, untagged = false;
	json_t *tags;

	for (size_t i = 0; i < spec->nr_networks; i++) {
		own = own && is_editors_in(sorting, vport, spec->networks[i]);
		untagged |= !spec->networks[i].vlan;
	}
	if (own && !untagged)
		own = is_editors_in(sorting, vport,
				    (struct policy_network){.name = POLICY_DEFAULT_NETWORK});
	/* A host's vport is never the editor's. A tier has to name it, and not just its network. */
	if (spec->type[0] ? !is_editors_in(sorting, vport, (struct policy_network){.name = "?"})
			  : !own && spec->nr_networks > untagged)
		scope->overlapping_tier =
			scope->overlapping_tier ?: editors_tier_at(sorting, &vport);
	/* Requests go by name, so all vports of one name must be the editor's. */
	own &= !spec->type[0] && !json_is_false(json_object_get(scope->vports, spec->name));
	tags = own ? json_object() : json_false();
	for (size_t i = 0; own && i < spec->nr_tags; i++)
		json_object_set_new(tags, spec->tags[i].key, json_string(spec->tags[i].value));
	return json_object_set_new(scope->vports, spec->name, tags) < 0 ? -ENOMEM : 0;
}

/* Fills scope->vports. Returns 0 or a negative errno. */
static int sort_vports(struct scope *scope, const char *instance)
{
	const struct policy *policy = scope->policy;
	_cleanup_free_ const struct tier **tiers =
		calloc(policy->tiers.nr + 1, sizeof(struct tier *));
	_cleanup_free_ unsigned char *known = malloc(policy->groups.nr + 1);

	if (!tiers || !known)
		return -ENOMEM;
	for (size_t i = 0, nr = 0; i < policy->tiers.nr; i++)
		if (policy->tiers.items[i]->applied_to.nr &&
		    scope_owns(scope, "tier", policy->tiers.items[i]->name))
			tiers[nr++] = policy->tiers.items[i];
	return naming_each_vport(instance, scope_add_vport,
				 &(struct vport_sorting){scope, tiers, known});
}

bool scope_has_vport(const struct scope *scope, const char *name)
{
	return name && json_is_object(json_object_get(scope->vports, name));
}

int scope_read_active(struct scope *scope, const char *instance)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_json_ json_t *saved = NULL;
	int r = revisions_whole_base(instance, &saved);

	if (r < 0)
		return r;
	r = scope_read(scope, saved, &errors) ?: sort_vports(scope, instance);
	if (r == 0)
		return 0;
	scope_free(scope);
	return fail(-EIO, "cannot read the policy and the vports: %s", strerror(-r));
}
