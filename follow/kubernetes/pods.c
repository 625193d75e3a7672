// SPDX-License-Identifier: GPL-2.0
/* Tracks which pod has which address, and which pods are on this node. A pod claims the addresses
 * that are reported for it. When an address is reused, several pods may claim it for a while. */
#include "follow/kubernetes/steps.h"

#define ADDRESS_KEY_LEN 448

const char *kube_namespace_in(struct translation *t, const char *key)
{
	return arena_copy(&t->scratch, key, strcspn(key, "/"));
}

const struct kube_pod *kube_pod_at(struct translation *t, const char *key)
{
	return dict_get(kube_pods(t->store, kube_namespace_in(t, key)), strchr(key, '/') + 1);
}

bool kube_is_local(const struct translation *t, const struct kube_pod *pod)
{
	return dict_get_inner(&t->local_pods, pod->namespace, pod->key) != NULL;
}

/* ---- Addresses ------------------------------------------------------------------------------- */

static const char *address_key(const char *network, const char *address, char key[ADDRESS_KEY_LEN])
{
	snprintf(key, ADDRESS_KEY_LEN, "%.320s %.100s", network, address);
	return key;
}

static const struct pod_addresses *addresses_of(const struct translation *t, const char *key)
{
	static const struct pod_addresses none;
	const struct pod_addresses *addresses = dict_get(&t->addresses, key);

	return addresses ? addresses : &none;
}

bool kube_is_attached(const struct translation *t, const struct kube_pod *pod, const char *network)
{
	return kube_list_at(&addresses_of(t, pod->key)->attached, network) != NULL;
}

const struct string_list *kube_claims(const struct translation *t, const struct kube_pod *pod,
				      const char *network)
{
	static const struct string_list none;
	const struct string_list *claims =
		kube_list_at(&addresses_of(t, pod->key)->claimed, network);

	return claims ? claims : &none;
}

/* The API may still give an address to a pod that has ended, while the next pod has it already. */
bool kube_claim_is_stale(const struct translation *t, const struct kube_pod *pod,
			 const char *network, const char *address)
{
	char where[ADDRESS_KEY_LEN];

	if (kube_is_attached(t, pod, network))
		return false;
	if (dict_has(&t->attached, address_key(network, address, where)))
		return true;
	if (!pod->terminating)
		return false;
	dict_for_each (other, dict_get(&t->holders, where))
		if (!other->terminating)
			return true;
	return streq(pod->node, t->node);
}

const struct kube_pod *kube_holder(struct translation *t, const char *address)
{
	const struct kube_pod *holder = NULL;
	char where[ADDRESS_KEY_LEN];

	kube_depend(t, TOPIC_ADDRESS, address);
	dict_for_each (pod, dict_get(&t->holders, address_key(POD_NETWORK, address, where))) {
		if (kube_claim_is_stale(t, pod, POD_NETWORK, address))
			continue;
		if (!holder || strcmp(pod->key, holder->key) < 0)
			holder = pod;
	}
	return holder;
}

/* Sets dicts[outer][key] to `pod`, or removes the entry if `pod` is NULL. Returns false only if
 * there was nothing to remove. */
static bool update_pod_dicts(struct pod_dicts *dicts, const char *outer, const char *key,
			     const struct kube_pod *pod)
{
	if (!pod)
		return dict_remove_inner(dicts, outer, key);
	dict_put_counted(dict_inner(dicts, outer), key, pod);
	return true;
}

/* Registers the addresses that a pod claims, or removes them if `pod` is NULL. Other pods with the
 * same address may lose or regain it. */
static void register_claims(struct translation *t, const char *key, const struct kube_pod *pod)
{
	const struct pod_addresses *addresses = addresses_of(t, key);
	char where[ADDRESS_KEY_LEN];

	list_for_each (network, &addresses->claimed) {
		const bool are_attached =
			strings_size(kube_list_at(&addresses->attached, network->key)) > 0;

		list_for_each (address, &network->value) {
			address_key(network->key, *address, where);
			update_pod_dicts(&t->holders, where, key, pod);
			if (pod && are_attached)
				string_sets_add(&t->attached, where, key);
			else
				dict_remove_inner(&t->attached, where, key);
			dict_for_each_key (other, dict_get(&t->holders, where))
				kube_schedule(t, PHASE_POD, other);
			if (streq(network->key, POD_NETWORK))
				kube_invalidate(t, TOPIC_ADDRESS, *address);
		}
	}
}

static void override_claims(struct string_lists *claims,
			    const struct followed_addresses_map *source)
{
	list_for_each (network, source)
		if (network->value.nr > 0)
			*string_lists_at(claims, network->key) = network->value;
}

/* Without IPAM, only the VM's status has its addresses. With IPAM, both it and the pod's status
 * name those of the latest pod. After a migration the guest may not use these, and another may. */
static void claim_for_vm(struct arena *arena, struct string_lists *claims,
			 const struct kube_pod *pod, const struct kube_vm *vm)
{
	list_for_each (nic, &vm->nics) {
		if (!nic->network)
			continue;
		if (strings_size(kube_list_at(&pod->addresses, nic->network)) == 0)
			strings_extend(arena, string_lists_at(claims, nic->network), &nic->ips);
		else if (pod->migration && !nic->behind_nat)
			dict_remove(claims, nic->network);
	}
}

static void find_addresses(struct translation *t, const struct kube_pod *pod)
{
	_cleanup_counted_ struct pod_addresses *addresses = counted_new(struct pod_addresses);
	const struct kube_vm *vm = kube_vm_of(t, pod);
	struct arena *arena = counted_arena(addresses);
	struct string_lists attached = {}, claims = {};

	dict_for_each (nic, dict_get(&t->nics_of, pod->key)) {
		if (!kube_pod_of(t->store, nic))
			continue;
		counted_hold(arena, nic);
		strings_extend(arena, string_lists_at(&attached, nic->network), &nic->ips);
	}
	addresses->attached = kube_sorted_lists(arena, &attached);

	/* Later sources override earlier ones. The CNI plugin knows the addresses first. */
	counted_hold(arena, pod);
	override_claims(&claims, &pod->addresses);
	if (vm && !pod->finished) {
		counted_hold(arena, vm);
		claim_for_vm(arena, &claims, pod, vm);
	}
	override_claims(&claims, &addresses->attached);
	addresses->claimed = kube_sorted_lists(arena, &claims);
	dict_put_counted(&t->addresses, pod->key, addresses);
}

/* ---- Changes --------------------------------------------------------------------------------- */

/* A pod counts as local once it is scheduled to this node, so that its rules are ready before its
 * NIC appears. */
static bool belongs_here(const struct translation *t, const struct kube_pod *pod)
{
	return addresses_of(t, pod->key)->attached.nr > 0 ||
	       (!pod->finished && streq(pod->node, t->node));
}

/* The pods of a VM compete for its vports, also those that no longer name it as their owner. */
static void schedule_launchers(struct translation *t, const struct kube_pod *pod)
{
	if (!pod || !kube_vms(t->store, pod->namespace))
		return;
	dict_for_each (other, dict_get(&t->local_pods, pod->namespace))
		kube_schedule(t, PHASE_LOCAL, other->key);
}

void kube_index_pod(struct translation *t, const char *key)
{
	const char *namespace = kube_namespace_in(t, key);
	const struct kube_pod *pod = kube_pod_at(t, key), *local = NULL, *with_host_ports = NULL;
	const bool had_local_pods = dict_has(&t->local_pods, namespace);

	register_claims(t, key, NULL);
	dict_remove(&t->addresses, key);
	if (pod) {
		find_addresses(t, pod);
		register_claims(t, key, pod);
		if (belongs_here(t, pod))
			local = pod;
		if (pod->host_ports.nr > 0)
			with_host_ports = pod;
		if (kube_claims(t, pod, POD_NETWORK)->nr > 0 &&
		    !dict_has(&t->first_pods, pod->node)) {
			dict_put_counted(&t->first_pods, pod->node, addresses_of(t, key));
			kube_schedule(t, PHASE_NODES, "");
		}
	}
	kube_schedule(t, PHASE_POD, key);
	schedule_launchers(t, dict_get_inner(&t->local_pods, namespace, key));
	schedule_launchers(t, local);
	if (update_pod_dicts(&t->local_pods, namespace, key, local)) {
		kube_schedule(t, PHASE_LOCAL, key);
		kube_invalidate(t, TOPIC_LOCAL_PODS, "");
	}
	if (dict_has(&t->nics_of, key))
		kube_schedule(t, PHASE_LOCAL, key);
	if (had_local_pods != dict_has(&t->local_pods, namespace))
		kube_schedule(t, PHASE_NAMESPACE, namespace);
	if (update_pod_dicts(&t->with_host_ports, namespace, key, with_host_ports))
		kube_schedule(t, PHASE_FRONTENDS, namespace);
}

/* Notes the pods that have a NIC in `one` that `other` lacks. */
static void note_changed_nics(struct translation *t, const struct nic_dicts *one,
			      const struct nic_dicts *other, struct string_set *keys)
{
	dict_for_each (nics, one) {
		dict_for_each (nic, nics) {
			if (nic == dict_get_inner(other, dict_key(nics), dict_key(nic)))
				continue;
			string_set_add(keys, dict_key(nics));
			kube_schedule(t, PHASE_LOCAL, dict_key(nics));
		}
	}
}

void kube_index_nics(struct translation *t, struct string_set *keys)
{
	_cleanup_dict_ struct nic_dicts old_nics = t->nics_of;
	_cleanup_dict_ struct string_set old_node_ips = t->node_ips;

	t->nics_of = (struct nic_dicts){};
	t->node_ips = (struct string_set){};
	dict_for_each (nic, &t->store->nics) {
		const char *key = arena_printf(&t->scratch, "%s/%s", nic->namespace, nic->pod);

		dict_put_counted(dict_inner(&t->nics_of, key), dict_key(nic), nic);
		if (streq(nic->network, POD_NETWORK))
			list_for_each (address, &nic->node_ips)
				string_set_add(&t->node_ips, *address);
	}
	note_changed_nics(t, &old_nics, &t->nics_of, keys);
	note_changed_nics(t, &t->nics_of, &old_nics, keys);
	if (!dict_same_keys(&old_node_ips, &t->node_ips))
		kube_schedule(t, PHASE_NODES, "");
}
