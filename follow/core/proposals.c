// SPDX-License-Identifier: GPL-2.0
/* Proposes vports for `dfwctl vport adopt`. They get their names and addresses by the same rules as
 * the follower's own vports, but belong to the operator. */
#include <ctype.h>

#include "libdfw/model/vports/vm.h"
#include "follow/core/vports.h"

static void print_option(const char *option, const char *value)
{
	printf(" %s ", option);
	for (const char *at = value; *at; at++) {
		if (iscntrl((unsigned char)*at))
			putchar('?');
		else if (strchr(" \"'\\#", *at))
			printf("\\%c", *at);
		else
			putchar(*at);
	}
}

static void print_options(const char *option, const struct string_list *values)
{
	for (size_t i = 0; i < strings_size(values); i++)
		print_option(option, values->items[i]);
}

/* The networks come last, so that `vport adopt --network` can replace them. */
static void print_proposal(struct arena *arena, const char *name,
			   const struct vport_update *settings)
{
	fputs(name, stdout);
	print_options("--mac", settings->macs);
	print_options("--ip", settings->ips);
	print_options("--shared-ip", settings->shared_ips);
	list_for_each (tag, settings->tags)
		print_option("--tag", arena_printf(arena, "%s=%s", tag->key, tag->value));
	list_for_each (vlan, settings->vlans)
		print_option("--vlan", vlan->text);
	if (has_text(settings->profile) && !streq(settings->profile, DEFAULT_PROFILE))
		print_option("--profile", settings->profile);
	if (!device_is_found_by_mac(settings->dev))
		print_option("--dev", settings->dev);
	print_option("--vm", settings->vm);
	print_option("--vm-id", settings->vm_id);
	print_options("--network", settings->networks);
	putchar('\n');
}

/* Enters a proposal into the index, so that no later one gets its name, MAC or addresses. */
static void reserve_proposal(struct vport_index *index, const char *name,
			     const struct vport_update *settings)
{
	struct vport_info *vport = arena_new(&index->arena, struct vport_info, 1);

	vport->name = name;
	strings_extend(&index->arena, &vport->status.settings.macs, settings->macs);
	strings_extend(&index->arena, &vport->status.settings.ips, settings->ips);
	strings_extend(&index->arena, &vport->status.settings.networks, settings->networks);
	vport_index_add(index, vport);
}

static void warn_of_proposal(const struct nic *nic, const char *text)
{
	if (text)
		printf("# %.*s: %.*s\n", (int)strcspn(nic->object, "\n"), nic->object,
		       (int)strcspn(text, "\n"), text);
}

int nic_propose(struct vport_pass *pass, const struct nic *nic)
{
	struct vport_task task = {.pass = pass, .arena = &pass->arena, .nic = nic};
	struct vport_update settings = nic->wanted.settings;
	const char *mac = first_mac(&settings), *name;
	vport_vm_id_storage vm_id;

	if (!mac || !has_text(settings.dev) || nic->wanted.place == GUEST_ELSEWHERE)
		return 0;
	if (nic->same_mac)
		warn_of_proposal(nic, "another NIC has the same MAC, and only one gets a vport");
	if (dict_has(&pass->here->by_mac, mac) || dict_has(&vports_elsewhere(pass)->by_mac, mac))
		return 0;
	warn_of_proposal(nic, nic->wanted.fault);
	warn_of_proposal(nic, nic->warning);
	warn_of_proposal(nic, remove_taken_addresses(&task, NULL, &settings));
	name = vport_task_choose_name(&task);
	vm_id_of_nic(pass->follow->reader->name, nic->wanted.id, NULL, vm_id);
	settings.vm_id = vm_id;
	if (!settings.tags)
		settings.tags = arena_new(task.arena, struct string_map, 1);
	print_proposal(task.arena, name, &settings);
	reserve_proposal(pass->here, name, &settings);
	return 0;
}
