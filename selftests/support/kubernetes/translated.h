/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_TRANSLATED_H
#define SELFTESTS_TRANSLATED_H

/* Takes objects of Kubernetes all the way to the compiled tables of the node "here". */

#include "common/base/addr.h"
#include "libdfw/model/policy/bundle.h"
#include "libdfw/model/vports/vport.h"
#include "follow/kubernetes/translate.h"
#include "selftests/cluster/bundles.h"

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
	struct kube_store *store;
	struct translation *translation;
	DICT_OF(json_t) objects;
	size_t nr;
};

static inline struct fed fed_new(void)
{
	struct kube_store *store = must_have(calloc(1, sizeof(*store)));

	store->has_pod_network = true;
	return (struct fed){.store = store, .translation = kube_translation_new(store, "here")};
}

static inline void fed_free(struct fed *fed)
{
	kube_translation_free(fed->translation);
	kube_store_free(fed->store);
	free(fed->store);
	dict_clear(&fed->objects);
}

/* The object has its "kind", and "gone" if it is deleted. The kind NIC stands for a call of
 * dfw-cni, and may have a number as its "id". A "class" becomes that of its pod. */
static inline void feed_object(struct fed *fed, json_t *object)
{
	const char *kind = json_text_or(object, "kind", "");
	const bool gone = json_is_true(json_object_get(object, "gone"));
	_cleanup_arena_ struct arena arena = {};
	struct kube_nic nic;
	char id[32];

	for (size_t i = 0; i < KUBE_KINDS; i++)
		if (streq(kube_resources[i].kind, kind))
			kube_table_put(&fed->store->tables[i], &kube_resources[i], object, gone);
	snprintf(id, sizeof(id), "nic%zu", (size_t)json_number(object, "id") ?: fed->nr);
	fed->nr++;
	if (!streq(kind, "NIC") || dict_size(&fed->store->nics) >= MOST_VPORTS ||
	    record_decode(kube_nic, object, &arena, &nic) < 0)
		return;
	if (!*nic.network)
		nic.network = POD_NETWORK;
	else if (!kube_network_valid(nic.network))
		return;
	if (nic.class)
		nic.class = kube_class_of(fed->translation, &nic);
	kube_store_nic(fed->store, id, gone ? NULL : &nic);
}

static inline void release_object(void *object)
{
	json_decref(object);
}

/* Keeps the object as JSON, with the members as sets. */
static inline void keep_object(void *data, const char *name, const struct follow_object *object)
{
	struct fed *fed = data;
	json_t *json;

	dict_remove(&fed->objects, name);
	if (!object)
		return;
	json = record_encode(follow_object, object);
	list_for_each (group, &object->members) {
		json_t *set = json_object();

		list_for_each (address, &group->value)
			json_object_set_new(set, *address, json_string(*address));
		json_object_set_new(JSON_AT(json, "members"), group->key, set);
	}
	dict_put_owned(&fed->objects, name, json, release_object);
}

static inline void translate_fed(struct fed *fed)
{
	kube_translate(fed->translation, keep_object, fed);
}

/* Returns the objects in the order of their names. */
static inline json_t *fed_objects(const struct fed *fed)
{
	_cleanup_arena_ struct arena arena = {};
	const struct string_list names = dict_sorted_keys(&arena, &fed->objects);
	json_t *objects = json_object();

	list_for_each (name, &names)
		json_object_set(objects, *name, dict_get(&fed->objects, *name));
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
	const struct policy_bundle *bundle = BUNDLE("policy", text);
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
