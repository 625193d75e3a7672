/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_TRANSLATED_H
#define SELFTESTS_TRANSLATED_H

/* Takes objects of Kubernetes all the way to the compiled tables of the node "here". */

#include "addr.h"
#include "api/model/bundle.h"
#include "api/model/vport.h"
#include "follow/kubernetes/parts.h"

#define MOST_VPORTS 32

struct translated {
	json_t *objects;
	struct policy *policy; /* NULL: it is not valid */
	struct compiled *compiled;
	struct vport_spec *specs[MOST_VPORTS];
	struct policy_vport vports[MOST_VPORTS];
	size_t nr_vports;
};

/* A follower without its API server and its loop. */
struct fed {
	json_t *store, *used, *nics, *changes, *objects;
	struct translation *translation;
	size_t nr;
};

static inline struct fed fed_new(void)
{
	struct fed fed = {
		json_object(), json_object(), json_object(), json_object(), json_object(), NULL, 0};

	for (size_t i = 0; i < KUBE_RESOURCES; i++)
		json_member(fed.store, kube_resources[i].name, json_object);
	fed.translation = kube_translation_new(fed.store, fed.nics, "here");
	return fed;
}

static inline void fed_free(struct fed *fed)
{
	kube_translation_free(fed->translation);
	json_decref(fed->store);
	json_decref(fed->used);
	json_decref(fed->nics);
	json_decref(fed->changes);
	json_decref(fed->objects);
}

/* The object has its "kind", and "gone" if it is deleted. The kind NIC stands for a call of
 * dfw-cni, and may have a number as its "id". A "class" becomes that of its pod. */
static inline void feed_object(struct fed *fed, json_t *object)
{
	const char *kind = json_text_or(object, "kind", "");
	const bool gone = json_is_true(json_object_get(object, "gone"));
	char id[32];

	for (size_t i = 0; i < KUBE_RESOURCES; i++) {
		const char *name = kube_resources[i].name;

		if (strcmp(kube_resources[i].kind, kind) == 0)
			kube_store(json_object_get(fed->store, name),
				   json_member(fed->used, name, json_object), &kube_resources[i],
				   object, gone, json_member(fed->changes, name, json_object));
	}
	snprintf(id, sizeof(id), "nic%zu", (size_t)json_number(object, "id") ?: fed->nr);
	fed->nr++;
	if (strcmp(kind, "NIC") != 0 || json_object_size(fed->nics) >= MOST_VPORTS ||
	    (json_object_get(object, "network") &&
	     !kube_network_valid(json_text_or(object, "network", ""))))
		return;
	if (json_object_get(object, "class"))
		json_object_set(object, "class",
				kube_class_of(fed->translation, object) ?: json_null());
	if (gone)
		json_object_del(fed->nics, id);
	else
		json_object_set(fed->nics, id, object);
	json_object_set(fed->changes, KUBE_NICS, json_true());
}

static inline void translate_fed(struct fed *fed)
{
	_cleanup_json_ json_t *objects = kube_translate(fed->translation, fed->changes);

	json_renew(&fed->changes);
	EACH_MEMBER (object, objects)
		if (json_is_null(object))
			json_object_del(fed->objects, KEY_OF(object));
		else
			json_object_set(fed->objects, KEY_OF(object), object);
}

/* Returns the objects in the order of their names, and the members as sets. */
static inline json_t *fed_objects(const struct fed *fed)
{
	_cleanup_json_ json_t *names = kube_sorted_keys(fed->objects);
	json_t *objects = json_object();

	EACH_ELEMENT (name, names) {
		json_t *object = json_copy(json_object_get(fed->objects, json_string_value(name)));
		json_t *sets = json_object();

		EACH_MEMBER (list, json_object_get(object, "members"))
			EACH_ELEMENT (address, list)
				json_put_within(sets, KEY_OF(list), json_string_value(address),
						address);
		json_object_set_new(object, "members", sets);
		json_object_set_new(objects, json_string_value(name), object);
	}
	return objects;
}

/* Translates the first `single` objects one by one, and the rest at once. */
static inline json_t *translate_list(const json_t *list, size_t single)
{
	_cleanup_(fed_free) struct fed fed = fed_new();

	EACH_ELEMENT (object, list) {
		feed_object(&fed, object);
		if (object_at < single)
			translate_fed(&fed);
	}
	translate_fed(&fed);
	return fed_objects(&fed);
}

/* Joins the policies as the loop does, for objects that are in the order of their names. */
static inline json_t *joined_policy(const json_t *objects, const char *key)
{
	_cleanup_json_ json_t *groups = json_object(), *tiers = json_object();
	json_t *whole = json_pack("{s:[], s:[], s:[]}", "groups", "profiles", "tiers");
	int serial = 0;

	for (int order = 0; order <= KUBE_DEFAULT; order++)
		EACH_MEMBER (object, objects) {
			json_t *policy =
				json_object_get(object, key) ?: json_object_get(object, "policy");
			json_t *tier = json_array_get(json_object_get(policy, "tiers"), 0), *rules;
			const char *name = json_text(tier, "name");

			if (!tier || sooner_of(json_number(tier, "order"), KUBE_DEFAULT) != order)
				continue;
			json_array_extend(json_object_get(whole, "profiles"),
					  json_object_get(policy, "profiles"));
			EACH_ELEMENT (group, json_object_get(policy, "groups"))
				json_object_set(groups, json_text(group, "name"), group);
			if (!json_object_get(tiers, name))
				json_object_set_new(
					tiers, name,
					json_pack("{s:s, s:O, s:[]}", "name", name, "applied_to",
						  json_object_get(tier, "applied_to"), "rules"));
			rules = JSON_AT(tiers, name, "rules");
			EACH_ELEMENT (rule, json_object_get(tier, "rules")) {
				json_t *copy = json_copy(rule);

				if (strncmp(json_text(rule, "name"), "closed", 6) == 0)
					json_object_set_new(copy, "name",
							    json_sprintf("closed%d", serial++));
				json_array_append_new(rules, copy);
			}
		}
	EACH_MEMBER (group, groups)
		json_array_append(json_object_get(whole, "groups"), group);
	EACH_MEMBER (tier, tiers)
		json_array_append(json_object_get(whole, "tiers"), tier);
	return whole;
}

/* `key` is "policy" or "fallback". Prints the errors. */
static inline struct policy *parsed_policy(const json_t *objects, const char *key)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_json_ json_t *joined = joined_policy(objects, key);
	_cleanup_free_ char *text = json_dumps(joined, JSON_COMPACT);
	_cleanup_json_ json_t *bundle = bundle_of_text("policy", json_string(text));
	struct policy *policy = NULL;

	bundle_parse_texts(bundle, &policy, &errors);
	policy_errors_print(&errors, stdout);
	return policy;
}

/* Leaves `compiled` NULL if dfwd would refuse a vport. */
static inline void compile_translated(struct translated *t)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_free_ struct policy_member *members = NULL;
	size_t nr = 0, capacity = 0;

	EACH_MEMBER (object, t->objects)
		EACH_ELEMENT (vport, json_object_get(object, "vports")) {
			struct vport_spec *spec = t->specs[t->nr_vports++] = spec_new();

			if (spec_set_name(spec, json_text(vport, "id")) < 0 ||
			    spec_read(spec, vport) < 0 ||
			    spec_add_tag(spec, FOLLOW_TAG, KUBE_FOLLOWER) < 0 ||
			    spec_quarantine(spec, json_text(vport, "fault")) < 0)
				return;
			spec_derive_addresses(spec);
			t->vports[t->nr_vports - 1] = vport_of_spec(spec);
		}
	EACH_MEMBER (object, t->objects)
		EACH_MEMBER (list, json_object_get(object, "members"))
			EACH_MEMBER (address, list) {
				if (ARRAY_GROW(&members, nr, &capacity, 16) < 0)
					abort();
				members[nr] = (struct policy_member){
					policy_group(t->policy, KEY_OF(list)),
					.prefix_bits = DFW_ADDR_BITS, .space = DFW_SPACE_ALL};
				nr += members[nr].group && addr_parse(json_string_value(address),
								      &members[nr].address) == 0;
			}
	policy_compile_with(t->policy, t->vports, t->nr_vports, members, nr, &t->compiled, &errors);
}

static inline void translated_free(struct translated *t)
{
	compiled_free(t->compiled);
	policy_free(t->policy);
	for (size_t i = 0; i < t->nr_vports; i++)
		spec_free(t->specs[i]);
	json_decref(t->objects);
	*t = (struct translated){};
}

#endif
