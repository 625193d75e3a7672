// SPDX-License-Identifier: GPL-2.0
/* Handles VMs that run in launcher pods, as KubeVirt's do. A hypervisor's tap comes and goes with
 * its VM, but a launcher's device exists before a migration is announced, and after it has ended.
 * At these times the device has a standby vport, which is the pod's own:
 *
 *			before		during		after		after a failure
 *	source pod	the VM's	the VM's	standby		the VM's
 *	target pod	standby		the VM's, held	the VM's	standby
 *
 * This file exchanges the two, so that nic.c and dfwsyncd see a device that comes or goes.
 *
 * With IPAM each pod has new addresses. A bridged guest gets them only when it next asks the pod's
 * DHCP server, usually at a reboot. Until then it uses those of an earlier pod, which the IPAM
 * regards as free. So the VM's vport has the addresses that the guest uses, and those of its pod
 * are only an offer (FOLLOW_OFFER_TAG). Once dfwd has learned one, it replaces the former. */
#include "ops/cluster/migration_records.h"
#include "common/base/clock.h"
#include "libdfw/model/vports/vm.h"
#include "follow/core/vports.h"

static const struct vport_info *find_anywhere(struct vport_pass *pass, const char *id)
{
	const struct vport_info *vport = dict_get(&pass->here->by_id, id);

	if (vport)
		return vport;
	return dict_get(&vports_elsewhere(pass)->by_id, id);
}

/* ---- Restarts -------------------------------------------------------------------------------- */

const char *launcher_vm(const struct vport_task *task)
{
	const struct string_map *tags = task->nic->wanted.settings.tags;

	return tags ? string_map_get(tags, FOLLOW_VM_TAG) : NULL;
}

bool launcher_succeeds(const struct vport_task *task, const struct vport_info *holder)
{
	const struct wanted_vport *wanted = &task->nic->wanted;
	const struct vport_status *status = &holder->status;
	const char *id = string_or(wanted->standby_for, wanted->id);
	vport_vm_id_storage vm_id;

	if (!wanted->in_launcher && !wanted->standby_for)
		return false;
	if (!status->cluster.lost && !status->cluster.ended && status->state != VPORT_STATE_UNKNOWN)
		return false;
	vm_id_of_nic(task->pass->follow->reader->name, id, launcher_vm(task), vm_id);
	return streq(status->settings.vm_id, vm_id) &&
	       !streq(existing_id(task->pass->here, holder), id);
}

/* ---- Exchanging the vports ------------------------------------------------------------------- */

/* Returns the vport of another id that has the NIC's device, or NULL. */
static struct vport_info *find_occupant(const struct vport_task *task)
{
	dict_for_each (vport, &task->pass->here->by_id)
		if (vport != task->vport && vport->status.attached &&
		    streq(vport->status.settings.dev, task->nic->wanted.settings.dev))
			return vport;
	return NULL;
}

static int remove_standby(const struct vport_task *task, const struct vport_info *standby)
{
	const struct vport_info *vm = find_anywhere(task->pass, task->nic->wanted.id);
	const bool vm_is_closed = vm && existing_quarantine(vm) == OPERATORS_QUARANTINE;
	int r;

	if (existing_quarantine(standby) == OPERATORS_QUARANTINE && !vm_is_closed)
		return fail(-EBUSY, "its VM cannot arrive while vport %s is in quarantine",
			    standby->name);
	r = follow_block_device(task->pass->follow, standby->status.settings.dev);
	if (r < 0)
		return r;
	return existing_delete(task->pass, standby);
}

static int detach_vm(const struct vport_task *task, const struct vport_info *vport)
{
	const struct vport_name_arguments same = {vport->name};
	int r = follow_block_device(task->pass->follow, vport->status.settings.dev);
	const char *why;

	if (r < 0)
		return r;
	r = existing_detach(task->pass, vport);
	if (r == 0)
		return 0;
	why = arena_strdup(task->arena, failure_text(r));
	if (r != -ECONNREFUSED && follow_command(task->pass->follow, vport_read_back, &same) == 0)
		return fail(r, "%s", why);
	/* The target may take the vport so soon that it cannot be read back. */
	task->pass->must_repeat = true;
	return VPORT_NOT_NEEDED;
}

static int free_device_for_vm(const struct vport_task *task, const struct vport_info *standby)
{
	const struct wanted_vport *wanted = &task->nic->wanted;
	const bool arrives = wanted->place == GUEST_ELSEWHERE;
	const struct registry_query any = {.selection.most = 1};
	struct follow *follow = task->pass->follow;
	int r = 0;

	/* A new vport would release the VM from a quarantine that only the cluster knows of. */
	if (!task->vport && (arrives || standby) && follow->host &&
	    follow_command(follow, registry_list, &any) < 0)
		return fail(-EBUSY, "its VM's vport cannot be found: dfwsyncd does not answer");
	/* At a VM's start the standby vport itself becomes the VM's, see find_predecessor(). */
	if (!standby || (!arrives && !find_anywhere(task->pass, wanted->id)))
		return 0;
	if (task->vport && task->vport->status.attached)
		r = detach_vm(task, task->vport);
	if (r != 0)
		return r;
	return remove_standby(task, standby);
}

int launcher_free_device(const struct vport_task *task)
{
	struct vport_info *occupant = find_occupant(task);
	const char *id;

	if (task->nic->wanted.in_launcher)
		return free_device_for_vm(task, occupant);
	if (!occupant)
		return 0;
	id = existing_id(task->pass->here, occupant);
	if (streq(id, task->nic->wanted.standby_for) || dict_has(&task->pass->departed, id))
		return detach_vm(task, occupant);
	return 0;
}

/* ---- Addresses ------------------------------------------------------------------------------- */

static bool lists_overlap(const struct string_list *one, const struct string_list *other)
{
	list_for_each (item, one)
		if (string_list_has(other, *item))
			return true;
	return false;
}

bool launcher_must_be_closed(const struct vport_task *task)
{
	const struct wanted_vport *wanted = &task->nic->wanted;
	const struct vport_info *vm = find_anywhere(task->pass, wanted->standby_for);

	if (!vm)
		return false;
	return existing_quarantine(vm) == OPERATORS_QUARANTINE ||
	       lists_overlap(wanted->settings.macs, &vm->status.settings.macs) ||
	       lists_overlap(wanted->settings.ips, &vm->status.settings.ips);
}

static bool has_family_of(const struct string_list *addresses, const char *address)
{
	list_for_each (one, addresses)
		if (!strchr(*one, ':') == !strchr(address, ':'))
			return true;
	return false;
}

/* Adds the addresses of those families that the pod has, and that `ips` lacks so far. */
static void fill_families(const struct vport_task *task, struct string_list *ips,
			  const struct string_list *addresses)
{
	const struct string_list before = *ips;

	list_for_each (address, addresses)
		if (has_family_of(task->nic->wanted.settings.ips, *address) &&
		    !has_family_of(&before, *address))
			strings_add(task->arena, ips, *address);
}

/* Returns the addresses that the VM's vport shows the guest to use. */
static struct string_list *ips_in_use(const struct vport_task *task, const struct vport_info *vm)
{
	const struct vport_settings written = existing_platform_settings(task->arena, vm);
	char *offer = arena_strdup(task->arena, string_or(existing_tag(vm, FOLLOW_OFFER_TAG), ""));
	struct string_list *ips = strings_new(task->arena);

	while (offer) {
		const char *address = strsep(&offer, "+");

		if (string_list_has(&vm->status.learned_ips, address))
			strings_add(task->arena, ips, address);
	}
	fill_families(task, ips, &written.ips);
	return ips;
}

/* Returns the vport that knows best what the guest uses, or NULL. The guest may reboot on the
 * source while its memory is copied. */
static const struct vport_info *find_vms_vport(const struct vport_task *task,
					       const struct vport_info *own)
{
	const struct wanted_vport *wanted = &task->nic->wanted;
	const struct vport_info *source = NULL;

	if (!wanted->in_launcher)
		return NULL;
	if (wanted->place == GUEST_ELSEWHERE)
		source = dict_get(&vports_elsewhere(task->pass)->by_id, wanted->id);
	if (source)
		return source;
	/* At the VM's start, and after a migration into another namespace, the id changes. */
	if (own && existing_tag(own, FOLLOW_VM_TAG))
		return own;
	return NULL;
}

/* Returns the value of FOLLOW_OFFER_TAG, with as many addresses as fit, or NULL for none. */
static const char *join_offer(struct arena *arena, struct string_list *offer)
{
	while (offer->nr > 0 && strlen(strings_joined(arena, offer, "+")) >= SPEC_TAG_BYTES)
		offer->nr--;
	return offer->nr > 0 ? strings_joined(arena, offer, "+") : NULL;
}

const char *launcher_choose_ips(struct vport_task *task, const struct vport_info *own,
				struct vport_update *settings)
{
	const struct wanted_vport *wanted = &task->nic->wanted;
	const struct vport_info *vm = find_vms_vport(task, own);
	struct string_list *used = vm ? ips_in_use(task, vm) : strings_new(task->arena);
	const size_t nr_known = used->nr;
	struct string_list offer = {};
	const char *warning = NULL;

	fill_families(task, used, &wanted->reported_ips);
	fill_families(task, used, wanted->settings.ips);
	settings->ips = strings_new(task->arena);
	for (size_t i = 0; i < used->nr; i++) {
		const char *address = used->items[i];
		const struct vport_info *holder = NULL;

		if (i >= nr_known)
			holder = find_address_holder(task, address);
		strings_add(task->arena, holder ? &offer : settings->ips, address);
		if (holder && wanted->in_launcher)
			warning = arena_printf(
				task->arena,
				"its VM cannot use ip %s while vport %s has it: restart either VM",
				address, holder->name);
	}
	list_for_each (address, wanted->settings.ips)
		if (!string_list_has(used, *address))
			strings_add(task->arena, &offer, *address);
	task->offer = join_offer(task->arena, &offer);
	return warning;
}

/* ---- The migration --------------------------------------------------------------------------- */

static bool needs_former_id(struct vport_pass *pass, const struct wanted_vport *wanted)
{
	const struct vport_info *here = dict_get(&pass->here->by_id, wanted->former_id);

	if (dict_has(&pass->here->by_id, wanted->id))
		return false;
	if (!here)
		return find_anywhere(pass, wanted->former_id) != NULL;
	return wanted->place == GUEST_ELSEWHERE || here->status.held || !here->status.attached;
}

/* Afterwards the NIC finds the vport by its device, and gives it the new id: see
 * find_predecessor(). */
void launchers_keep_former_ids(struct vport_pass *pass)
{
	LIST_OF(struct nic *) arriving = {};

	dict_for_each (nic, &pass->nics)
		if (nic->wanted.former_id && needs_former_id(pass, &nic->wanted))
			*list_push(&pass->arena, &arriving) = nic;
	list_for_each (nic, &arriving) {
		struct wanted_vport *wanted = &(*nic)->wanted;

		dict_remove(&pass->nics, wanted->id);
		wanted->id = wanted->former_id;
		dict_put(&pass->nics, wanted->id, *nic);
		if (wanted->place != GUEST_ELSEWHERE)
			pass->must_repeat = true;
	}
}

int launcher_renew_preparation(const struct vport_task *task)
{
	const struct wanted_vport *wanted = &task->nic->wanted;
	const struct vport_info *source =
		dict_get(&vports_elsewhere(task->pass)->by_id, wanted->id);
	struct follow *follow = task->pass->follow;
	const struct migrate_prepare_arguments prepare = {
		.vport = task->vport->name, .to = follow->host, .wait_ms = SOME_I64(0)};

	/* A restart of either host's dfwsyncd ends the preparation, but not the copy. */
	if (!source || !source->status.attached || existing_is_expected(follow, task->vport))
		return 0;
	return follow_command(follow, migrate_prepare, &prepare);
}

void launcher_note_loss(const struct vport_task *task)
{
	*dict_ensure(&task->pass->follow->vports.losses, task->nic->wanted.id, free) = UINT64_MAX;
}

int launcher_report_loss(const struct vport_task *task)
{
	uint64_t *until_ns = dict_get(&task->pass->follow->vports.losses, task->nic->wanted.id);

	if (!until_ns || *until_ns < monotonic_ns())
		return 0;
	if (task->nic->wanted.place != GUEST_ELSEWHERE)
		*until_ns = MIN(*until_ns, monotonic_ns() + ADOPT_SECONDS * SECOND_NS);
	return fail(-ECANCELED, "its VM migrates without its flows, addresses, mode and "
				"quarantine: no host in a cluster with this one has its vport");
}
