// SPDX-License-Identifier: GPL-2.0
/* Turns the store into the vports and the policy of one node: the pods and the frame. */
#include "api/model/vport.h"
#include "parts.h"
#include "log.h"

#define LEARNS	   "k8s-learns" /* the profile of a NIC without IPAM */
#define NODE_GROUP "k8s-node"

/* ---- Pods ------------------------------------------------------------------------------------ */

json_t *kube_pod_of(const json_t *store, const json_t *nic)
{
	const char *namespace = json_text_or(nic, "namespace", "");
	const char *name = json_text_or(nic, "pod", ""), *uid = json_text_or(nic, "uid", "");
	json_t *pod = JSON_AT(store, "pods", namespace, name);

	/* The runtime knows a static pod by the UID that its mirror names. */
	if (pod && JSON_AT(store, "namespaces", "", namespace) &&
	    (!uid[0] || member_is(pod, "uid", uid) || member_is(pod, "mirror", uid)))
		return pod;
	fail(-ENOENT, "the API server has not told of the pod %s/%s", namespace, name);
	return NULL;
}

/* Enters the pod's claims, or removes them if `pod` is NULL. Other holders may lose or regain. */
static void hold_addresses(struct translation *t, const char *key, json_t *pod)
{
	EACH_MEMBER (list, json_object_get(t->claims, key))
		EACH_ELEMENT (address, list) {
			const char *network = KEY_OF(list), *text = json_string_value(address);
			const bool attached = kube_lists(JSON_AT(t->attached, key, network), text);
			char place[TOPIC_LEN];

			json_put_within(t->holders, kube_topic(network, text, place), key, pod);
			json_put_within(t->taken, place, key, attached ? pod : NULL);
			EACH_MEMBER (other, json_object_get(t->holders, place))
				kube_redo(t, STAGE_POD, KEY_OF(other));
			kube_wake(t, network, text);
		}
}

static void claim_addresses(struct translation *t, const char *key, const json_t *addresses)
{
	EACH_MEMBER (list, addresses)
		if (json_array_size(list))
			json_put_within(t->claims, key, KEY_OF(list), list);
}

static void attach_nic(struct translation *t, const char *key, const json_t *nic)
{
	json_t *own;

	if (!kube_pod_of(t->store, nic)) {
		failure_forget();
		return;
	}
	own = json_member(json_member(t->attached, key, json_object),
			  json_text_or(nic, "network", POD_NETWORK), json_array);
	EACH_ELEMENT (address, json_object_get(nic, "ips"))
		if (json_is_string(address))
			json_array_append(own, address);
}

/* Takes in a change of the pod, or of its namespace, its VM or its NICs. */
static void index_pod(struct translation *t, const char *key)
{
	char namespace[TOPIC_LEN];
	json_t *pod = kube_pod_at(t, key, namespace);
	const bool lives = JSON_AT(pod, "addresses", POD_NETWORK);
	const bool had_pods = json_object_get(t->locals, namespace);
	bool local;

	hold_addresses(t, key, NULL);
	json_object_del(t->claims, key);
	json_object_del(t->attached, key);
	EACH_MEMBER (nic, pod ? json_object_get(t->nics_of, key) : NULL)
		attach_nic(t, key, nic);
	/* The node knows a NIC's addresses first. Without IPAM, only a guest can report them. */
	if (lives && json_text(pod, "vm"))
		claim_addresses(t, key,
				JSON_AT(t->store, "virtualmachineinstances", namespace,
					json_text(pod, "vm"), "addresses"));
	claim_addresses(t, key, json_object_get(pod, "addresses"));
	claim_addresses(t, key, json_object_get(t->attached, key));
	hold_addresses(t, key, pod);
	kube_redo(t, STAGE_POD, key);

	/* A pod counts from the moment that it is scheduled, so its rules precede its NIC. */
	local = json_object_get(t->attached, key) || (lives && member_is(pod, "node", t->node));
	if (json_put_within(t->locals, namespace, key, local ? pod : NULL) || local) {
		kube_redo(t, STAGE_LOCAL, key);
		kube_wake(t, "locals", "");
	}
	if (json_object_get(t->nics_of, key))
		kube_redo(t, STAGE_LOCAL, key);
	if (had_pods != !!json_object_get(t->locals, namespace))
		kube_redo(t, STAGE_NAMESPACE, namespace);
	pod = json_object_get(pod, "host_ports") ? pod : NULL;
	if (json_put_within(t->hosted, namespace, key, pod) || pod)
		kube_redo(t, STAGE_WAYS, namespace);
}

/* ---- Vports ---------------------------------------------------------------------------------- */

/* Returns a name that tells the pod. The loop makes it unique. */
static json_t *name_of_nic(const json_t *nic)
{
	char name[DFW_VPORT_NAME_LEN];
	const bool first = member_is(nic, "network", POD_NETWORK);

	snprintf(name, sizeof(name), "%.16s:%.30s%s%.15s", json_text_or(nic, "namespace", ""),
		 json_text_or(nic, "pod", ""), first ? "" : ":",
		 first ? "" : json_text_or(nic, "interface", ""));
	for (char *at = name; *at; at++)
		if (!strchr("abcdefghijklmnopqrstuvwxyz0123456789:-", *at))
			*at = '_';
	return json_string(name);
}

static json_t *vport_of_nic(const struct translation *t, const char *id, const json_t *nic)
{
	const char *network = json_text_or(nic, "network", POD_NETWORK);
	const json_t *pod = kube_pod_of(t->store, nic);
	json_t *ips = json_object_get(nic, "ips"), *tags = json_object();
	json_t *macs = json_pack("[s]", json_text_or(nic, "mac", ""));
	json_t *vport = json_pack(
		"{s:s, s:o, s:s, s:s, s:o, s:O*, s:o, s:s, s:[], s:i}", "id", id, "name",
		name_of_nic(nic), "place", "here", "dev", json_text_or(nic, "dev", ""), "macs",
		macs, "ips", ips, "tags", tags, "profile",
		json_text_or(nic, "profile", json_array_size(ips) ? DEFAULT_PROFILE : LEARNS),
		"networks", "adopt", 0);

	/* Each secondary network is an address space, since tenants may use the same addresses. */
	if (strcmp(network, POD_NETWORK) != 0) {
		char space[GROUP_NAME_LEN] = "k8s-";

		kube_digest(json_object_get(nic, "network"), space + strlen(space));
		json_array_append_new(json_object_get(vport, "networks"), json_string(space));
		/* Any pod can say that it migrates, and an adopted connection may have begun at
		 * either end. In the pod network that would lead around ClusterNetworkPolicy. */
		if (json_is_true(json_object_get(pod, "migrates")))
			json_object_set_new(vport, "adopt", json_integer(ADOPT_SECONDS));
	}
	if (pod) {
		const char *namespace = json_text(pod, "namespace");

		json_object_update(tags, JSON_AT(t->store, "namespaces", "", namespace, "tags"));
		json_object_update(tags, json_object_get(pod, "tags"));
		json_object_set_new(tags, NETWORK_TAG, json_string(network));
		json_object_set_new(tags, CLASS_TAG, json_string(json_text(nic, "class")));
		EACH_ELEMENT (mac, JSON_AT(t->store, "virtualmachineinstances", namespace,
					   json_text_or(pod, "vm", ""), "macs",
					   json_text_or(nic, "interface", "")))
			if (!kube_lists(macs, json_string_value(mac)))
				json_array_append(macs, mac);
	} else {
		json_object_set_new(vport, "fault", json_string(failure_text(-ENOENT)));
		failure_forget();
	}
	return vport;
}

static bool network_has_policies(const struct translation *t, const char *namespace,
				 const char *network)
{
	EACH_MEMBER (policy, JSON_AT(t->store, "multi-networkpolicies", namespace))
		if (JSON_AT(policy, "networks", network))
			return true;
	return strcmp(network, POD_NETWORK) == 0 && json_object_get(t->store, "networkpolicies");
}

static void write_local_pod(struct translation *t, const char *key)
{
	char namespace[TOPIC_LEN];
	const json_t *pod = kube_pod_at(t, key, namespace);
	_cleanup_json_ json_t *ids = kube_sorted_keys(json_object_get(t->nics_of, key));
	json_t *object = json_object();

	pod = JSON_AT(t->locals, namespace, key) ? pod : NULL;
	kube_classify(t, key, namespace, pod);
	EACH_ELEMENT (id, ids)
		json_array_append_new(
			json_member(object, "vports", json_array),
			vport_of_nic(t, json_string_value(id),
				     JSON_AT(t->nics_of, key, json_string_value(id))));
	EACH_MEMBER (list, json_object_get(pod, "addresses"))
		if (json_array_size(list) && !json_is_true(json_object_get(pod, "ends")) &&
		    !JSON_AT(t->attached, key, KEY_OF(list)) &&
		    network_has_policies(t, namespace, KEY_OF(list)))
			json_array_append_new(
				json_member(object, "warnings", json_array),
				json_sprintf("pod %s is not filtered in the network %s: chain "
					     "dfw-cni there, and start the pod again",
					     key, KEY_OF(list)));
	kube_put(t, "pod", key, object);
}

/* ---- The whole ------------------------------------------------------------------------------- */

static void write_frame(struct translation *t, const char *name)
{
	_cleanup_json_ json_t *own = kube_sorted_keys(t->node_ips), *all = json_copy(own);
	json_t *node = kube_tier_policy(
		KUBE_NODE, json_pack("[{s:s, s:[]}]", "name", NODE_GROUP, "members"),
		json_pack("[{s:s, s:s, s:s, s:[{s:s}], s:o}]", "name", "probes", "action", "allow",
			  "direction", "in", "from", "group", NODE_GROUP, "applied_to",
			  kube_selected_vports(NULL, POD_NETWORK)));
	json_t *rest = kube_tier_policy(KUBE_DEFAULT, json_array(),
					kube_rules_for_all("not-isolated", "allow", NULL));
	json_t *members = json_pack("{s:O, s:[], s:[]}", NODE_GROUP, own, ALL_NODES_4, ALL_NODES_6);

	kube_reads(t, "nodes", "");
	json_object_set_new(
		rest, "profiles",
		json_pack("[{s:s, s:{s:b}}]", "name", LEARNS, "flags", "learn-addresses", 1));
	EACH_MEMBER (one, JSON_AT(t->store, "nodes", ""))
		json_array_extend(all, json_object_get(one, "addresses"));
	EACH_ELEMENT (address, all)
		json_array_append(json_object_get(members, strchr(json_string_value(address), ':')
								   ? ALL_NODES_6
								   : ALL_NODES_4),
				  address);
	kube_put(t, "node", name, json_pack("{s:o, s:o}", "policy", node, "members", members));
	kube_put(t, "default of", name, json_pack("{s:o}", "policy", rest));
}

/* Adds the keys of the pods whose NICs have changed. */
static void take_nics(struct translation *t, json_t *keys)
{
	_cleanup_json_ json_t *before = json_copy(t->nics_of), *ips = json_copy(t->node_ips);

	json_object_clear(t->nics_of);
	json_object_clear(t->node_ips);
	EACH_MEMBER (nic, t->nics) {
		char key[TOPIC_LEN];

		snprintf(key, sizeof(key), "%.64s/%.256s", json_text_or(nic, "namespace", ""),
			 json_text_or(nic, "pod", ""));
		json_put_within(t->nics_of, key, KEY_OF(nic), nic);
		if (strcmp(json_text_or(nic, "network", POD_NETWORK), POD_NETWORK) == 0)
			EACH_ELEMENT (address, json_object_get(nic, "node_ips"))
				json_object_set(t->node_ips, json_string_value(address),
						json_true());
	}
	for (int now = 0; now < 2; now++)
		EACH_MEMBER (nics, now ? t->nics_of : before)
			if (!json_equal(nics,
					json_object_get(now ? before : t->nics_of, KEY_OF(nics)))) {
				json_object_set(keys, KEY_OF(nics), json_true());
				kube_redo(t, STAGE_LOCAL, KEY_OF(nics));
			}
	if (!json_equal(ips, t->node_ips))
		kube_wake(t, "nodes", "");
}

/* Makes the parts due that these objects concern, and adds the keys of their pods. */
static void take_resource(struct translation *t, const char *resource, const char *namespace,
			  const json_t *names, json_t *keys)
{
	const json_t *pods = json_object_get(t->store, "pods");
	char key[TOPIC_LEN];

	if (strcmp(resource, "pods") == 0) {
		EACH_MEMBER (name, names) {
			snprintf(key, sizeof(key), "%.64s/%.256s", namespace, KEY_OF(name));
			json_object_set(keys, key, json_true());
		}
	} else if (strcmp(resource, "namespaces") == 0) {
		EACH_MEMBER (name, names)
			EACH_MEMBER (pod, json_object_get(pods, KEY_OF(name)))
				json_object_set(keys, json_text(pod, "key"), json_true());
	} else if (strcmp(resource, "virtualmachineinstances") == 0) {
		EACH_MEMBER (pod, json_object_get(pods, namespace))
			if (json_object_get(names, json_text_or(pod, "vm", "")))
				json_object_set(keys, json_text(pod, "key"), json_true());
	} else if (strcmp(resource, "nodes") == 0) {
		kube_wake(t, "nodes", "");
	} else if (strcmp(resource, "services") == 0 || strcmp(resource, "endpointslices") == 0) {
		kube_redo(t, STAGE_WAYS, namespace);
	} else if (strcmp(resource, "clusternetworkpolicies") == 0) {
		json_object_set_new(t->clusters, "list",
				    kube_in_precedence(JSON_AT(t->store, resource, ""), NULL));
		kube_wake(t, "clusters", "");
		EACH_MEMBER (name, names)
			kube_redo(t, STAGE_CLUSTER, KEY_OF(name));
	} else {
		kube_wake(t, "policies", namespace);
		kube_redo(t, STAGE_NAMESPACE, namespace);
	}
}

static void begin_part(struct translation *t, int stage, const char *name)
{
	snprintf(t->part, sizeof(t->part), "%c%.400s", 'a' + stage, name);
	EACH_MEMBER (topic, json_object_get(t->reads, t->part)) {
		json_put_within(t->readers, KEY_OF(topic), t->part, NULL);
		json_object_set(t->unread, KEY_OF(topic), json_true());
	}
	json_object_del(t->reads, t->part);
}

json_t *kube_translate(struct translation *t, const json_t *changes)
{
	static void (*const stages[KUBE_STAGES])(struct translation *, const char *) = {
		[STAGE_POD] = kube_place_pod,
		[STAGE_LOCAL] = write_local_pod,
		[STAGE_MEMBERS] = kube_write_members,
		[STAGE_CLUSTER] = kube_write_cluster_policy,
		[STAGE_NAMESPACE] = kube_write_namespace,
		[STAGE_WAYS] = kube_find_ways,
		[STAGE_CALLERS] = kube_write_callers,
		[STAGE_CLASSES] = kube_find_classes,
		[STAGE_PAIR] = kube_judge_pair,
		[STAGE_CALLS] = kube_write_calls,
		[STAGE_FRAME] = write_frame,
	};
	_cleanup_json_ json_t *keys = json_object();

	t->objects = json_object();
	if (json_object_get(changes, KUBE_NICS))
		take_nics(t, keys);
	EACH_MEMBER (resource, changes)
		EACH_MEMBER (names, resource)
			take_resource(t, KEY_OF(resource), KEY_OF(names), names, keys);
	EACH_MEMBER (key, keys)
		index_pod(t, KEY_OF(key));
	for (int stage = 0; stage < KUBE_STAGES; stage++) {
		EACH_MEMBER (name, t->due[stage]) {
			begin_part(t, stage, KEY_OF(name));
			stages[stage](t, KEY_OF(name));
		}
		json_renew(&t->due[stage]);
	}
	EACH_MEMBER (topic, t->unread)
		if (strncmp(KEY_OF(topic), "group ", 6) == 0 &&
		    !json_object_get(t->readers, KEY_OF(topic)))
			kube_end_search(t, KEY_OF(topic) + 6);
	json_renew(&t->unread);
	return TAKE_PTR(t->objects);
}

struct translation *kube_translation_new(const json_t *store, const json_t *nics, const char *node)
{
	struct translation *t = calloc(1, sizeof(*t));

	if (!t)
		abort();
	*t = (struct translation){.store = store, .nics = nics, .node = node};
	json_t **const lasting[] = {&t->reads,	  &t->readers, &t->nics_of,  &t->node_ips,
				    &t->attached, &t->claims,  &t->holders,  &t->taken,
				    &t->locals,	  &t->hosted,  &t->searches, &t->scopes,
				    &t->clusters, &t->titles,  &t->ways,     &t->senders,
				    &t->classes,  &t->pairs,   &t->strays};

	t->owned = json_array();
	for (size_t i = 0; i < ARRAY_SIZE(lasting); i++)
		json_array_append_new(t->owned, *lasting[i] = json_object());
	for (int stage = 0; stage < KUBE_STAGES; stage++)
		t->due[stage] = json_object();
	t->unread = json_object();
	kube_redo(t, STAGE_FRAME, node);
	return t;
}

void kube_translation_free(struct translation *t)
{
	if (!t)
		return;
	for (int stage = 0; stage < KUBE_STAGES; stage++)
		json_decref(t->due[stage]);
	json_decref(t->unread);
	json_decref(t->owned);
	free(t);
}
