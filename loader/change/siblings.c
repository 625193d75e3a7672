// SPDX-License-Identifier: GPL-2.0
/* Links siblings in rings, which bpf/track/siblings.h searches for a packet's flow. */
#include "libdfw/model/vports/vm.h"
#include "common/base/arena.h"
#include "common/base/dict.h"
#include "policy/followed.h"
#include "loader/change/siblings.h"

struct sibling {
	const char *guest;
	struct vport *vport;
};

struct sibling_tags {
	DICT_OF(char); /* by the result of vm_and_space() */
};

/* Returns NULL for a vport without a device, since any host of the cluster can send one here, with
 * tags and flows of its choice. */
static const char *vm_and_space(struct arena *arena, const struct vport *vport)
{
	const struct vport_spec *spec = vport->spec;

	if (!vport->ifindex || spec_is_host(spec))
		return NULL;
	return arena_printf(arena, "%llx %s", (unsigned long long)spec->spaces[0],
			    vm_nic_of_spec(arena, spec).vm_id);
}

static const char *siblings_tag(const struct vport *vport)
{
	return tags_get(vport->spec->tags, vport->spec->nr_tags, SIBLINGS_TAG);
}

/* Returns NULL, or a text that is equal for siblings: the NICs of a VM in one address space, or the
 * vports that a tag links. The tag of one such NIC counts for those that have none. */
static const char *guest_of_vport(struct arena *arena, const struct sibling_tags *tags,
				  const struct vport *vport)
{
	const char *vm = vm_and_space(arena, vport), *tag;

	if (!vm)
		return NULL;
	tag = string_or(siblings_tag(vport), dict_get(tags, vm));
	if (tag)
		return arena_printf(arena, "tag %s", tag);
	return vm;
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
	_cleanup_dict_ struct sibling_tags tags = {};
	LIST_OF(struct sibling) all = {};

	if (vports->linked_changes == vports->changes)
		return;
	vports->linked_changes = vports->changes;
	for (size_t i = 0; i < vports->nr; i++) {
		const char *tag = siblings_tag(vports->list[i]);
		const char *vm = tag ? vm_and_space(&arena, vports->list[i]) : NULL;

		if (vm)
			dict_put(&tags, vm, arena_strdup(&arena, tag));
	}
	for (size_t i = 0; i < vports->nr; i++) {
		struct vport *vport = vports->list[i];
		const char *guest = guest_of_vport(&arena, &tags, vport);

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
