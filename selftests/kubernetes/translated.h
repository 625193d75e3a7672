/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_TRANSLATED_H
#define SELFTESTS_TRANSLATED_H

/* Takes objects of Kubernetes all the way to the compiled tables of the node "here". */

#include "addr.h"
#include "api/model/bundle.h"
#include "api/model/vport.h"
#include "follow/follow.h"
#include "follow/kube_translate.h"

#define MOST_VPORTS 32

struct translated {
	json_t *objects;
	struct policy *policy; /* NULL: it is not valid */
	struct compiled *compiled;
	struct vport_spec *specs[MOST_VPORTS];
	struct policy_vport vports[MOST_VPORTS];
	size_t nr_vports;
};

/* `list` has objects with their "kind". Those of the kind Card stand for calls of dfw-cni. */
static inline json_t *translate_list(const json_t *list)
{
	_cleanup_json_ json_t *store = json_object(), *cards = json_object();

	EACH_ELEMENT (object, list) {
		const char *kind = json_text_or(object, "kind", "");
		char id[32];

		for (size_t i = 0; i < KUBE_RESOURCES; i++) {
			json_t *objects = json_member(store, kube_resources[i].name, json_object);

			if (strcmp(kube_resources[i].kind, kind) == 0)
				kube_store(objects, &kube_resources[i], object, false);
		}
		snprintf(id, sizeof(id), "card%zu", object_at);
		if (strcmp(kind, "Card") == 0 && json_object_size(cards) < MOST_VPORTS &&
		    (!json_object_get(object, "network") ||
		     kube_network_valid(json_text_or(object, "network", ""))))
			json_object_set(cards, id, object);
	}
	return kube_translate(store, cards, "here");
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

			if (spec_set_name(spec, KEY_OF(object)) < 0 || spec_read(spec, vport) < 0 ||
			    spec_add_tag(spec, FOLLOW_TAG, KUBE_FOLLOWER) < 0 ||
			    spec_quarantine(spec, json_text(vport, "fault")) < 0)
				return;
			spec_settle(spec);
			t->vports[t->nr_vports - 1] = vport_of_spec(spec);
		}
	EACH_MEMBER (list, JSON_AT(t->objects, "node", "members"))
		EACH_ELEMENT (address, list) {
			if (ARRAY_GROW(&members, nr, &capacity, 16) < 0)
				abort();
			members[nr] = (struct policy_member){policy_group(t->policy, KEY_OF(list)),
							     .prefix_bits = DFW_ADDR_BITS,
							     .space = DFW_SPACE_ALL};
			nr += members[nr].group &&
			      addr_parse(json_string_value(address), &members[nr].address) == 0;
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
