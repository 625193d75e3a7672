// SPDX-License-Identifier: GPL-2.0
/*
 * Keeps the members of groups, pod by pod. A search answers one of these questions in a network:
 *
 *   {peer, only}          the addresses of the selected pods that are no vports here
 *   {ports, only, local}  the pods on this node that have these named ports
 *   {ports, peers}        the selected pods on any node that have them
 *
 * A name stands for another number at each pod. So each number has a group of its own, whose name
 * ends in a suffix such as "-tcp80". The search adds these to its question:
 *
 *   name      of the group, without a suffix
 *   found     {suffix: {key: [address]}}
 *   suffixes  those that have a group
 *   weight    the number of members, rounded up to a power of 2
 */
#include "addr.h"
#include "parts.h"

#define MEMBER_BYTES 16 /* the price of a member, in bytes of rules */
#define MOST_NUMBERS 64 /* that one namespace's pods can add to a rule of others */

/* ---- Selectors ------------------------------------------------------------------------------- */

bool kube_selects(const json_t *selector, const json_t *object)
{
	const json_t *tags = json_object_get(object, "tags");

	EACH_ELEMENT (requirement, selector) {
		const char *value = json_text(tags, json_text(requirement, "key"));
		const json_t *values = json_object_get(requirement, "values");

		if ((value && (!values || kube_lists(values, value))) ==
		    json_is_true(json_object_get(requirement, "not")))
			return false;
	}
	return tags;
}

static bool takes_namespace(const struct translation *t, const json_t *peer, const char *name)
{
	return kube_selects(json_object_get(peer, "namespaces"),
			    JSON_AT(t->store, "namespaces", "", name));
}

bool kube_takes_pod(const struct translation *t, const json_t *peer, const json_t *pod)
{
	return pod && kube_selects(json_object_get(peer, "pods"), pod) &&
	       takes_namespace(t, peer, json_text(pod, "namespace"));
}

static bool cidr_has(const json_t *cidr, const char *text)
{
	struct dfw_addr prefix, address;
	uint32_t bits;

	return prefix_parse(json_string_value(cidr), &prefix, &bits) == 0 &&
	       addr_parse(text, &address) == 0 && prefix_has(&prefix, bits, &address);
}

static bool peer_takes(const struct translation *t, const json_t *peer, struct kube_end end)
{
	const json_t *nodes = json_object_get(peer, "nodes");

	if (json_object_get(peer, "pods"))
		return kube_takes_pod(t, peer, end.pod);
	EACH_MEMBER (node, nodes && !end.pod ? JSON_AT(t->store, "nodes", "") : NULL)
		if (kube_lists(json_object_get(node, "addresses"), end.address) &&
		    kube_selects(nodes, node))
			return true;
	EACH_ELEMENT (exception, json_object_get(peer, "except"))
		if (cidr_has(exception, end.address))
			return false;
	return json_text(peer, "cidr") && cidr_has(json_object_get(peer, "cidr"), end.address);
}

bool kube_takes_peer(const struct translation *t, const json_t *rule, struct kube_end end)
{
	EACH_ELEMENT (peer, json_object_get(rule, "peers"))
		if (peer_takes(t, peer, end))
			return true;
	return !json_object_get(rule, "peers");
}

json_int_t kube_named_number(const json_t *port, const json_t *pod, const char *protocol)
{
	if (!json_text(port, "name") ||
	    (json_text(port, "protocol") && !member_is(port, "protocol", protocol)))
		return 0;
	return json_number(JSON_AT(pod, "ports", json_text(port, "name")), protocol);
}

/* ---- Searches -------------------------------------------------------------------------------- */

/* Returns {suffix: [address]} for the pod's ports that the question names, or NULL. */
static json_t *named_ports_of(const struct translation *t, const json_t *search, const json_t *pod)
{
	const bool local = JSON_AT(t->locals, json_text(pod, "namespace"), json_text(pod, "key"));
	_cleanup_json_ json_t *all = NULL, *selected = NULL;
	json_t *suffixes = NULL;

	if (!local && json_object_get(search, "local"))
		return NULL;
	all = kube_addresses(t, pod, json_text(search, "network"));
	selected = json_array();
	EACH_ELEMENT (address, all)
		if (kube_takes_peer(t, search, (struct kube_end){json_string_value(address), pod}))
			json_array_append(selected, address);
	/* The rule is ready before the pod has an address. */
	if (!json_array_size(selected) &&
	    !(local && kube_takes_peer(t, search, (struct kube_end){"", pod})))
		return NULL;
	EACH_ELEMENT (port, json_object_get(search, "ports"))
		EACH_MEMBER (own, JSON_AT(pod, "ports", json_text_or(port, "name", ""))) {
			char suffix[32];

			snprintf(suffix, sizeof(suffix), "-%.4s%lld", KEY_OF(own),
				 json_integer_value(own));
			if (kube_named_number(port, pod, KEY_OF(own)))
				json_object_set(suffixes = suffixes ?: json_object(), suffix,
						selected);
		}
	return suffixes;
}

static json_t *answer_of_pod(const struct translation *t, const json_t *search, const json_t *pod)
{
	const char *network = json_text(search, "network");

	if (!json_object_get(search, "peer"))
		return named_ports_of(t, search, pod);
	if (!kube_takes_pod(t, json_object_get(search, "peer"), pod) ||
	    JSON_AT(t->attached, json_text(pod, "key"), network) ||
	    !JSON_AT(t->claims, json_text(pod, "key"), network))
		return NULL;
	return json_pack("{s:o}", "", kube_addresses(t, pod, network));
}

/* Returns whether the pod's entries have changed. `pod` is NULL if it is gone. */
static bool search_pod(const struct translation *t, json_t *search, const char *key,
		       const json_t *pod)
{
	_cleanup_json_ json_t *answer = pod ? answer_of_pod(t, search, pod) : NULL;
	json_t *found = json_object_get(search, "found"), *pods;
	bool changed = false;
	const char *suffix;
	void *next;

	json_object_foreach_safe (found, next, suffix, pods)
		if (!json_object_get(answer, suffix))
			changed |= json_put_within(found, suffix, key, NULL);
	EACH_MEMBER (addresses, answer)
		changed |= json_put_within(found, KEY_OF(addresses), key, addresses);
	return changed;
}

void kube_place_pod(struct translation *t, const char *key)
{
	char namespace[TOPIC_LEN];
	const json_t *pod = kube_pod_at(t, key, namespace);

	for (int own = 0; own < 2; own++)
		EACH_MEMBER (search, json_object_get(t->scopes, own ? namespace : ""))
			if (search_pod(t, search, key, pod))
				kube_redo(t, STAGE_MEMBERS, KEY_OF(search));
}

/* Charges one more number to a namespace of these pods. If none has room, it warns. */
static bool admit_number(json_t *counts, const json_t *pods, json_t *warnings)
{
	_cleanup_json_ json_t *keys = kube_sorted_keys(pods);
	char namespace[TOPIC_LEN] = "";

	EACH_ELEMENT (key, keys) {
		const char *text = json_string_value(key);
		json_int_t count;

		snprintf(namespace, sizeof(namespace), "%.*s", (int)strcspn(text, "/"), text);
		count = json_number(counts, namespace);
		json_object_set_new(counts, namespace, json_integer(count + 1));
		if (count < MOST_NUMBERS)
			return true;
	}
	if (!json_array_size(warnings))
		json_array_append_new(
			warnings, json_sprintf("the pods of namespace %s give a named port more "
					       "than %d numbers: rules do not match the others",
					       namespace, MOST_NUMBERS));
	return false;
}

void kube_write_members(struct translation *t, const char *name)
{
	json_t *search = json_object_get(t->searches, name), *members = json_object();
	_cleanup_json_ json_t *all = kube_sorted_keys(json_object_get(search, "found"));
	_cleanup_json_ json_t *suffixes = json_array(), *counts = json_object();
	const bool shared = json_object_get(search, "ports") && !json_object_get(search, "only");
	json_t *warnings = json_array();
	json_int_t weight = 1, nr = 0;

	if (json_object_get(search, "peer"))
		json_member(members, name, json_array);
	EACH_ELEMENT (suffix, all) {
		const json_t *pods = JSON_AT(search, "found", json_string_value(suffix));
		char group[GROUP_NAME_LEN + 32];

		if (shared && !admit_number(counts, pods, warnings))
			continue;
		snprintf(group, sizeof(group), "%s%s", name, json_string_value(suffix));
		EACH_MEMBER (addresses, pods)
			json_array_extend(json_member(members, group, json_array), addresses);
		nr += (json_int_t)json_array_size(json_object_get(members, group));
		if (json_string_length(suffix))
			json_array_append(suffixes, suffix);
	}
	while (weight < nr)
		weight *= 2;
	if (weight != json_number(search, "weight") ||
	    !json_equal(suffixes, json_object_get(search, "suffixes")))
		kube_wake(t, "group", name);
	json_object_set_new(search, "weight", json_integer(weight));
	json_object_set(search, "suffixes", suffixes);
	kube_put(t, "group", name,
		 json_pack("{s:o, s:o}", "members", members, "warnings", warnings));
}

static void begin_search(struct translation *t, json_t *search, const char *name)
{
	const json_t *all =
		json_object_get(search, "local") ? t->locals : JSON_AT(t->store, "pods");
	const json_t *peer = json_object_get(search, "peer");
	const char *only = json_text(search, "only");

	json_object_set_new(search, "name", json_string(name));
	json_object_set_new(search, "found", json_object());
	json_object_set(t->searches, name, search);
	json_put_within(t->scopes, only ?: "", name, search);
	EACH_MEMBER (pod, only ? json_object_get(all, only) : NULL)
		search_pod(t, search, json_text(pod, "key"), pod);
	EACH_MEMBER (pods, only ? NULL : all)
		EACH_MEMBER (pod, !peer || takes_namespace(t, peer, KEY_OF(pods)) ? pods : NULL)
			search_pod(t, search, json_text(pod, "key"), pod);
	kube_write_members(t, name);
}

const json_t *kube_search(struct translation *t, json_t *question)
{
	char name[GROUP_NAME_LEN] = "k8s-";
	const json_t *search;

	kube_digest(question, name + strlen(name));
	if (!json_object_get(t->searches, name))
		begin_search(t, question, name);
	json_decref(question);
	search = json_object_get(t->searches, name);
	if (kube_reads(t, "group", name))
		t->left -= MEMBER_BYTES * (long)json_number(search, "weight");
	return search;
}

void kube_end_search(struct translation *t, const char *name)
{
	json_put_within(t->scopes, json_text_or(json_object_get(t->searches, name), "only", ""),
			name, NULL);
	json_object_del(t->searches, name);
	kube_put(t, "group", name, NULL);
}
