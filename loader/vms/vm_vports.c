// SPDX-License-Identifier: GPL-2.0
/* Finds the NICs that a VM has on this host. */
#include "loader/vms/vm_vports.h"
#include "libdfw/store/vports.h"
#include "loader/state/vports.h"

struct vm_vports vm_vports_of(const struct vport_editor *editor, struct arena *arena,
			      const char *vm_id, const char *except)
{
	_cleanup_selection_ struct vport_selection selection = {.only_own = true};
	_cleanup_cursor_ struct vport_cursor cursor = {};
	struct vm_vports found = {};

	select_by_vm(&selection, vm_id);
	cursor = store_select_vports(editor->instance->db, &selection);
	while (vport_cursor_next(&cursor)) {
		struct vport *vport = vports_find(editor->vports, cursor.spec->name);

		if (vport && !spec_is_host(vport->spec) && !streq(vport->spec->name, except) &&
		    streq(vm_nic_of_spec(arena, vport->spec).vm_id, vm_id))
			*list_push(arena, &found) = vport;
	}
	return found;
}

bool vm_vport_is_old_copy(const struct vport *vport)
{
	return vport->returned && vport->spec->released;
}

/* Any host can send a vport here, but none with a device. */
bool vm_vport_is_trusted(const struct vport *vport)
{
	if (vm_vport_is_old_copy(vport))
		return false;
	return vport->ifindex || (!vport->spec->arriving && !EPOCH_HAS_MOVED(vport->spec->epoch));
}

struct vm_record vm_record_of_vports(struct arena *arena, const struct vm_vports *vports)
{
	struct vm_record_list speaking = {}, others = {};

	list_for_each (vport, vports)
		*list_push(arena, vm_vport_is_trusted(*vport) ? &speaking : &others) =
			vm_record_of(arena, (*vport)->spec);
	return vm_record_of_nics(arena, speaking.nr ? &speaking : &others, true);
}
