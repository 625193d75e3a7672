// SPDX-License-Identifier: GPL-2.0
/* Links siblings in rings, which bpf/track/siblings.h searches for a packet's flow. */
#include "libdfw/model/vports/vm.h"
#include "common/base/arena.h"
#include "policy/followed.h"
#include "loader/change/siblings.h"

struct sibling {
	const char *guest;
	struct vport *vport;
};

/* Returns a text that is equal for siblings: the NICs of a VM in one address space, or the vports
 * that a tag links. Returns NULL for a vport without a device, since any host of the cluster can
 * send one here, with tags and flows of its choice. */
static const char *guest_of_vport(struct arena *arena, const struct vport *vport)
{
	const struct vport_spec *spec = vport->spec;
	const char *tag = tags_get(spec->tags, spec->nr_tags, SIBLINGS_TAG);

	if (!vport->ifindex || spec_is_host(spec))
		return NULL;
	if (tag)
		return arena_printf(arena, "tag %s", tag);
	return arena_printf(arena, "%llx %s", (unsigned long long)spec->spaces[0],
			    vm_nic_of_spec(arena, spec).vm_id);
}

static int by_guest(const void *left, const void *right)
{
	const struct sibling *a = left, *b = right;

	return strcmp(a->guest, b->guest);
}

static void link_to(struct vports *vports, struct vport *vport, const struct vport *next)
{
	const uint32_t link = next == vport ? 0 : next->slot + 1;
	struct dfw_vport_config config;

	if (vport->config.next_sibling == link)
		return;
	config = vport->config;
	config.next_sibling = link;
	if (switches_write(vports->object, vport, &config) < 0)
		vports->linked_changes = 0;
}

void siblings_link(struct vports *vports)
{
	_cleanup_arena_ struct arena arena = {};
	LIST_OF(struct sibling) all = {};

	if (vports->linked_changes == vports->changes)
		return;
	vports->linked_changes = vports->changes;
	for (size_t i = 0; i < vports->nr; i++) {
		struct vport *vport = vports->list[i];
		const char *guest = guest_of_vport(&arena, vport);

		if (guest)
			*list_push(&arena, &all) = (struct sibling){guest, vport};
		else
			link_to(vports, vport, vport);
	}
	list_sort(&all, by_guest);
	for (size_t i = 0, first = 0; i < all.nr; i++) {
		const bool is_last = i + 1 == all.nr || by_guest(&all.items[i], &all.items[i + 1]);

		link_to(vports, all.items[i].vport, all.items[is_last ? first : i + 1].vport);
		if (is_last)
			first = i + 1;
	}
}
