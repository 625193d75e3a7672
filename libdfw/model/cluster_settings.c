// SPDX-License-Identifier: GPL-2.0
/* Converts this host's cluster settings to and from the JSON of cluster.json. */
#include "libdfw/model/cluster_settings.h"

static json_t *encode_store(const void *value)
{
	const struct string_list *urls = value;

	if (urls->nr == 0)
		return json_string("local");
	return json_pack("{s:o}", "etcd", record_encode(string_list, urls));
}

static const char *decode_store(const json_t *json, struct arena *arena, void *value)
{
	struct string_list *urls = value;

	if (streq(json_string_value(json), "local"))
		return NULL;
	record_decode(string_list, json_object_get(json, "etcd"), arena, urls);
	if (urls->nr == 0 || urls->nr > CLUSTER_ETCD_URLS_MAX)
		return "must be \"local\", or an object whose member \"etcd\" has 1 to 8 URLs";
	return NULL;
}

static void detach_store(struct arena *arena, void *value)
{
	value_copy(&type_string_list, arena, value, value);
}

const struct value_type type_store_urls = {
	.kind = TYPE_SCALAR,
	.size = sizeof(struct string_list),
	.json_types = IS_STRING | IS_OBJECT,
	.encode = encode_store,
	.decode = decode_store,
	.detach = detach_store,
};

RECORD_DEFINE(cluster_settings, CLUSTER_SETTINGS_FIELDS);
