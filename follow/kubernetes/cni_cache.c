// SPDX-License-Identifier: GPL-2.0
/* Finds the NICs of pods that have started without dfw. containerd, CRI-O and Multus keep the
 * result of each CNI ADD in libcni's cache. Reading that needs no privilege, and a pod cannot
 * change it, as it can its own interfaces. */
#include <glob.h>
#include <sodium.h>

#include "libdfw/model/vports/links.h"
#include "common/system/cni_result.h"
#include "follow/kubernetes/cni_cache.h"
#include "follow/kubernetes/decode.h"
#include "common/base/file.h"

#define CACHED_BYTES (4U << 20) /* a file also has the pod's annotations */

static const char *cached_argument(const json_t *cached, const char *key)
{
	const json_t *pair;
	size_t i;

	json_array_foreach (JSON_AT(cached, "cniArgs"), i, pair)
		if (streq(json_string_value(json_array_get(pair, 0)), key))
			return json_string_value(json_array_get(pair, 1));
	return NULL;
}

/* Returns the entry of dfw-cni in the configuration with which the NIC was made, or NULL. */
static const json_t *cached_entry(struct arena *arena, const json_t *cached)
{
	const char *encoded = TEXT_AT(cached, "config");
	size_t bytes = strlen(encoded), i;
	char *text = arena_new(arena, char, bytes + 1);
	const json_t *config, *plugin;

	if (sodium_base642bin((unsigned char *)text, bytes, encoded, bytes, NULL, &bytes, NULL,
			      sodium_base64_VARIANT_ORIGINAL) < 0)
		return NULL;
	config = arena_take_json(arena, platform_json_parse(text, bytes));
	json_array_foreach (JSON_AT(config, "plugins"), i, plugin)
		if (streq(TEXT_AT(plugin, "type"), "dfw-cni"))
			return plugin;
	return NULL;
}

static const char *mac_in_pod(const json_t *result, const char *name)
{
	const json_t *interface;
	size_t i;

	json_array_foreach (JSON_AT(result, "interfaces"), i, interface)
		if (*TEXT_AT(interface, "sandbox") && streq(TEXT_AT(interface, "name"), name))
			return json_text(interface, "mac");
	return NULL;
}

/* A result also lists bridges, and the devices of the bandwidth plugin. */
static bool find_node_end(const json_t *result, struct link_event *end)
{
	const json_t *interface;
	size_t i, found = 0;

	json_array_foreach (JSON_AT(result, "interfaces"), i, interface) {
		const char *name = TEXT_AT(interface, "name");
		struct link_event link;

		if (*TEXT_AT(interface, "sandbox") || !device_name_valid(name) ||
		    links_find(name, &link) < 0)
			continue;
		if (streq(link.kind, "veth") || streq(link.kind, "netkit")) {
			*end = link;
			found++;
		}
	}
	return found == 1;
}

bool cni_cache_decode(struct arena *arena, const json_t *cached, struct kube_nic *nic)
{
	const json_t *result = JSON_AT(cached, "result"), *entry = cached_entry(arena, cached);
	const char *interface = TEXT_AT(cached, "ifName"), *network = json_text(entry, "network");
	_cleanup_json_ json_t *request = NULL;
	struct link_event link = {};

	if (!network && streq(interface, "eth0"))
		network = POD_NETWORK;
	/* This fails if a required text is NULL. */
	request = json_pack("{s:s, s:s, s:s, s:s, s:s*, s:s, s:s*, s:s*, s:[], s:[], s:[]}",
			    "container", json_text(cached, "containerId"), "interface", interface,
			    "namespace", cached_argument(cached, "K8S_POD_NAMESPACE"), "pod",
			    cached_argument(cached, "K8S_POD_NAME"), "uid",
			    cached_argument(cached, "K8S_POD_UID"), "network", network, "mac",
			    mac_in_pod(result, interface), "profile", json_text(entry, "profile"),
			    "ips", "cidrs", "node_ips");
	if (!request || !find_node_end(result, &link))
		return false;
	if (cni_result_addresses(request, result) < 0 ||
	    record_decode(kube_nic, request, arena, nic) < 0)
		return false;
	/* Calico's result has no MAC. A routed pod shares no segment, so its vport needs none. */
	if (!*nic->mac && link.on != LINK_ALONE)
		return false;
	nic->dev = arena_strdup(arena, link.name);
	nic->ifindex = link.ifindex;
	return true;
}

struct kube_nic_list cni_cache_read(struct arena *arena, const char *folder)
{
	struct kube_nic_list nics = {};
	glob_t files = {};

	/* Multus comes first, since only its files have the configurations that it delegates to. */
	glob(arena_printf(arena, "%s/{multus/,}results/*", folder), GLOB_BRACE, NULL, &files);
	for (size_t i = 0; i < files.gl_pathc; i++) {
		_cleanup_json_ json_t *cached = NULL;
		_cleanup_free_ char *text = NULL;
		struct kube_nic nic;
		size_t bytes;

		if (file_read(files.gl_pathv[i], CACHED_BYTES, &text, &bytes) < 0)
			continue;
		cached = platform_json_parse(text, bytes);
		if (cni_cache_decode(arena, cached, &nic))
			*list_push(arena, &nics) = nic;
	}
	globfree(&files);
	return nics;
}
