// SPDX-License-Identifier: GPL-2.0
/* The books of the parts, and the questions about pods that all stages ask. */
#include "parts.h"

/* ---- Parts ----------------------------------------------------------------------------------- */

const char *kube_topic(const char *kind, const char *name, char topic[TOPIC_LEN])
{
	snprintf(topic, TOPIC_LEN, "%.320s %.*s", kind, (int)(TOPIC_LEN - 2 - strnlen(kind, 320)),
		 name);
	return topic;
}

void kube_redo(struct translation *t, enum kube_stage stage, const char *name)
{
	json_object_set(t->due[stage], name, json_true());
}

bool kube_reads(struct translation *t, const char *kind, const char *name)
{
	char topic[TOPIC_LEN];

	json_put_within(t->reads, t->part, kube_topic(kind, name, topic), json_true());
	return json_put_within(t->readers, topic, t->part, json_true());
}

void kube_wake(struct translation *t, const char *kind, const char *name)
{
	char topic[TOPIC_LEN];

	EACH_MEMBER (part, json_object_get(t->readers, kube_topic(kind, name, topic)))
		kube_redo(t, (enum kube_stage)(KEY_OF(part)[0] - 'a'), KEY_OF(part) + 1);
}

void kube_put(struct translation *t, const char *kind, const char *name, json_t *object)
{
	char title[TOPIC_LEN];

	json_object_set(t->objects, kube_topic(kind, name, title),
			json_object_size(object) ? object : json_null());
	json_decref(object);
}

static int by_key_text(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}

json_t *kube_sorted_keys(const json_t *object)
{
	_cleanup_free_ const char **keys = calloc(json_object_size(object) + 1, sizeof(*keys));
	json_t *list = json_array();
	size_t nr = 0;

	if (!keys)
		abort();
	EACH_MEMBER (value, object)
		keys[nr++] = KEY_OF(value);
	qsort(keys, nr, sizeof(*keys), by_key_text);
	for (size_t i = 0; i < nr; i++)
		json_array_append_new(list, json_string(keys[i]));
	return list;
}

/* ---- Pods and their addresses ---------------------------------------------------------------- */

json_t *kube_pod_at(const struct translation *t, const char *key, char namespace[TOPIC_LEN])
{
	const size_t length = strcspn(key, "/");

	snprintf(namespace, TOPIC_LEN, "%.*s", (int)length, key);
	return JSON_AT(t->store, "pods", namespace, key + length + !!key[length]);
}

/* The API may still give an address to a pod that has ended, while the next one has it. */
static bool address_is_stale(const struct translation *t, const json_t *pod, const char *network,
			     const char *address)
{
	const bool ends = json_is_true(json_object_get(pod, "ends"));
	char place[TOPIC_LEN];

	if (JSON_AT(t->attached, json_text(pod, "key"), network))
		return false;
	if (json_object_get(t->taken, kube_topic(network, address, place)))
		return true;
	EACH_MEMBER (other, ends ? json_object_get(t->holders, place) : NULL)
		if (!json_is_true(json_object_get(other, "ends")))
			return true;
	return ends && member_is(pod, "node", t->node);
}

json_t *kube_addresses(const struct translation *t, const json_t *pod, const char *network)
{
	json_t *all = JSON_AT(t->claims, json_text(pod, "key"), network);
	_cleanup_json_ json_t *list = json_array();

	EACH_ELEMENT (address, all)
		if (!address_is_stale(t, pod, network, json_string_value(address)))
			json_array_append(list, address);
	/* Many groups keep the list, so they share it. */
	return json_incref(json_equal(list, all) ? all : list);
}

json_t *kube_holder(struct translation *t, const char *address)
{
	char place[TOPIC_LEN];
	json_t *holder = NULL;

	kube_reads(t, POD_NETWORK, address);
	EACH_MEMBER (pod, json_object_get(t->holders, kube_topic(POD_NETWORK, address, place)))
		if (!address_is_stale(t, pod, POD_NETWORK, address) &&
		    (!holder || strcmp(KEY_OF(pod), json_text(holder, "key")) < 0))
			holder = pod;
	return holder;
}
