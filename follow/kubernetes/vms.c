// SPDX-License-Identifier: GPL-2.0
/* Decides which pod gets the vports of a KubeVirt VM. Any pod can copy a launcher's labels and
 * owner, but only KubeVirt can change the status of the VirtualMachineInstance. It sets:
 *
 *   - activePods, with all pods that name the instance as their controller;
 *   - nodeName, once the first pod is ready;
 *   - migrationState with both pods' names, once the target pod is ready;
 *   - nodeName again, once the guest runs on the target; or else migrationState.failed.
 *
 * A VM that migrates into another namespace or cluster has a second instance there, whose
 * migrationState names the first. That one has its nodeName from the start, so only `completed`
 * tells where the guest runs. */
#include "follow/kubernetes/steps.h"

const struct kube_vm *kube_vm_of(const struct translation *t, const struct kube_pod *pod)
{
	const struct kube_vm *vm = dict_get(kube_vms(t->store, pod->namespace), pod->vm);

	if (!vm || !streq(vm->uid, pod->vm_uid))
		return NULL;
	return vm;
}

/* Returns the latest pod of this node that has got the VM and still has a device, or NULL. */
static const struct kube_pod *find_incumbent(const struct translation *t, const struct kube_vm *vm)
{
	const struct kube_nic *latest = NULL;

	dict_for_each (nic, &t->store->nics)
		if (nic->launcher.got_vm && streq(nic->launcher.vm_uid, vm->uid) &&
		    (!latest || nic->ifindex > latest->ifindex))
			latest = nic;
	return latest ? kube_pod_of(t->store, latest) : NULL;
}

static bool may_be_launcher(const struct kube_pod *pod, const struct kube_vm *vm)
{
	return strcmp(pod->created, vm->created) >= 0 &&
	       (vm->pods.nr == 0 || keyed_find(&vm->pods, pod->uid));
}

/* If several pods may be the first launcher, nothing tells which of them runs the guest. */
static bool has_rival(struct translation *t, const struct kube_pod *pod, const struct kube_vm *vm)
{
	dict_for_each (other, kube_pods(t->store, pod->namespace)) {
		const bool is_former_source = other->finished && *vm->target_pod;
		const bool claims = vm->pods.nr > 0 || kube_vm_of(t, other) == vm;

		if (other != pod && claims && !is_former_source && streq(other->node, pod->node) &&
		    may_be_launcher(other, vm))
			return true;
	}
	return false;
}

static bool is_first_launcher(struct translation *t, const struct kube_pod *pod,
			      const struct kube_vm *vm)
{
	const struct kube_pod *incumbent = find_incumbent(t, vm);

	if (incumbent)
		return incumbent == pod;
	return may_be_launcher(pod, vm) && !has_rival(t, pod, vm);
}

/* Whether the instance has got its guest from another instance, or waits for it. */
static bool is_receiver(const struct kube_vm *vm)
{
	return *vm->source_uid && !streq(vm->source_uid, vm->uid);
}

static bool has_sent_its_guest(const struct kube_vm *vm)
{
	return *vm->target_uid && !streq(vm->target_uid, vm->uid) && vm->completed && !vm->failed;
}

/* Whether the VM runs in the pod, or migrates into it. */
static bool pod_has_vm(struct translation *t, const struct kube_pod *pod, const struct kube_vm *vm)
{
	const char *name = strchr(pod->key, '/') + 1;
	const bool runs_on_node = streq(pod->node, vm->node);

	if (has_sent_its_guest(vm))
		return false;
	if (is_receiver(vm))
		return streq(name, vm->target_pod) && !vm->failed;
	if (streq(pod->node, vm->target_node))
		return streq(name, vm->target_pod) && (runs_on_node || !vm->failed);
	if (runs_on_node && *vm->source_pod)
		return streq(name, vm->source_pod);
	return runs_on_node && is_first_launcher(t, pod, vm);
}

static const struct kube_vm *vm_of_launcher(const struct translation *t, const struct kube_pod *pod,
					    const struct kube_launcher *launcher)
{
	const struct kube_vm *vm = dict_get(kube_vms(t->store, pod->namespace), launcher->vm);

	if (vm && streq(vm->uid, launcher->vm_uid))
		return vm;
	return kube_vm_of(t, pod);
}

static struct kube_launcher identify_launcher(struct translation *t, const struct kube_pod *pod,
					      const struct kube_nic *nic)
{
	const struct kube_vm *own = vm_of_launcher(t, pod, &nic->launcher);
	struct kube_launcher launcher = nic->launcher;

	dict_for_each (vm, kube_vms(t->store, pod->namespace))
		if (streq(vm->target_pod, nic->pod) && streq(vm->target_node, pod->node))
			return (struct kube_launcher){dict_key(vm), vm->uid,
						      pod_has_vm(t, pod, vm)};
	if (!own)
		return launcher;
	if (!streq(launcher.vm_uid, own->uid))
		launcher = (struct kube_launcher){.vm = pod->vm, .vm_uid = own->uid};
	if (pod_has_vm(t, pod, own))
		launcher.got_vm = true;
	return launcher;
}

bool kube_note_launchers(struct translation *t)
{
	bool changed = false;

	dict_for_each (nic, &t->store->nics) {
		const struct kube_pod *pod = kube_pod_of(t->store, nic);
		struct kube_nic noted = *nic;

		if (!pod || !kube_vms(t->store, pod->namespace))
			continue;
		noted.launcher = identify_launcher(t, pod, nic);
		changed |= kube_store_nic(t->store, dict_key(nic), &noted);
	}
	return changed;
}

/* Whether the pod's sandbox has been replaced, and this NIC is left over from the earlier one. */
static bool nic_is_replaced(const struct translation *t, const struct kube_pod *pod,
			    const struct kube_nic *nic)
{
	dict_for_each (other, dict_get(&t->nics_of, pod->key))
		if (streq(other->interface, nic->interface) && other->ifindex > nic->ifindex)
			return true;
	return false;
}

static const struct kube_vm_nic *find_vm_nic(const struct kube_vm *vm, const struct kube_nic *nic)
{
	list_for_each (one, &vm->nics)
		if (string_list_has(&one->interfaces, nic->interface))
			return one;
	return NULL;
}

static void add_guests_macs(struct arena *arena, struct string_list *macs,
			    const struct kube_vm_nic *guest)
{
	list_for_each (mac, &guest->macs)
		if (!string_list_has(macs, *mac))
			strings_add(arena, macs, *mac);
}

/* Whether the pod has run an instance of a VM that Kubernetes has given up, as it does with those
 * of a node that seems dead. The next instance needs the MACs and addresses. */
static bool runs_ended_instance(const struct translation *t, const struct kube_pod *pod,
				const struct kube_nic *nic)
{
	if (!nic->launcher.got_vm)
		return false;
	if (!pod)
		return true;
	return dict_has(kube_vms(t->store, pod->namespace), nic->launcher.vm) &&
	       !vm_of_launcher(t, pod, &nic->launcher);
}

void kube_describe_vm(struct translation *t, const struct kube_nic *nic, struct wanted_vport *vport)
{
	const struct kube_pod *pod = kube_pod_of(t->store, nic);
	const struct kube_vm *vm = pod ? vm_of_launcher(t, pod, &nic->launcher) : NULL;
	const struct kube_vm_nic *guest = vm ? find_vm_nic(vm, nic) : NULL;
	const bool is_secondary = !streq(nic->network, POD_NETWORK);
	const char *former_id = NULL;

	vport->is_replaced = runs_ended_instance(t, pod, nic);
	if (!guest)
		return;
	/* An address of the pod network is of no use on another node. */
	vport->offers_ips = is_secondary && !guest->behind_nat && nic->ips.nr > 0;
	if (is_receiver(vm))
		former_id = arena_printf(&t->scratch, "%s%s", vm->source_uid,
					 guest->id + strlen(vm->uid));
	if (!pod_has_vm(t, pod, vm) || nic_is_replaced(t, pod, nic)) {
		vport->standby_for = guest->id;
		if (former_id && (!vm->completed || vm->failed))
			vport->standby_for = former_id;
		/* The guest may boot before this node has seen nodeName. */
		if (!*vm->node && !former_id && is_first_launcher(t, pod, vm))
			add_guests_macs(&t->scratch, vport->settings.macs, guest);
		return;
	}
	vport->id = guest->id;
	vport->in_launcher = true;
	vport->former_id = former_id;
	if (former_id ? !vm->completed : !streq(pod->node, vm->node))
		vport->place = GUEST_ELSEWHERE;
	/* The pickup ignores a connection's direction, so it could bypass ClusterNetworkPolicy. */
	vport->never_adopts = !is_secondary;
	if (vport->offers_ips)
		vport->reported_ips = guest->ips;
	if (guest->bridged && guest->macs.nr > 0)
		vport->settings.macs = strings_new(&t->scratch);
	add_guests_macs(&t->scratch, vport->settings.macs, guest);
}

void kube_warn_of_rivals(struct translation *t, const struct kube_pod *pod)
{
	const struct kube_vm *vm = kube_vm_of(t, pod);

	if (vm && !is_receiver(vm) && streq(vm->node, pod->node) && !find_incumbent(t, vm) &&
	    may_be_launcher(pod, vm) && has_rival(t, pod, vm))
		kube_warn(t,
			  "several pods claim the VM %s, so none has its vports: delete the false "
			  "ones",
			  pod->vm);
}

const char *kube_vport_id(struct translation *t, const char *nic_id)
{
	const struct kube_nic *nic = dict_get(&t->store->nics, nic_id);
	struct wanted_vport vport = {.id = nic_id, .settings.macs = strings_new(&t->scratch)};

	if (nic)
		kube_describe_vm(t, nic, &vport);
	arena_free(&t->scratch);
	return vport.id;
}

void kube_write_vm(struct translation *t, const char *namespace, const char *name)
{
	const struct kube_vm *vm = dict_get(kube_vms(t->store, namespace), name);
	const char *key = arena_printf(&t->scratch, "%s/%s", namespace, name);
	struct follow_object object = {};

	if (vm && streq(vm->source_node, t->node) && !vm->failed)
		list_for_each (nic, &vm->nics)
			strings_add(&t->scratch, &object.departed, nic->id);
	if (vm && streq(vm->node, t->node))
		list_for_each (nic, &vm->nics)
			if (nic->unfiltered)
				strings_add(&t->scratch, &object.errors,
					    arena_printf(&t->scratch,
							 "its NIC %.64s is not filtered: dfw knows "
							 "only the networks `pod` and `multus`",
							 nic->unfiltered));
	kube_put(t, "VM", key, object.departed.nr > 0 || object.errors.nr > 0 ? &object : NULL);
}
