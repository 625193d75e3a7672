// SPDX-License-Identifier: GPL-2.0
/* Links siblings in rings, which bpf/track/siblings.h searches for a packet's flow. */
#include "libdfw/model/vports/vm.h"
#include "common/base/arena.h"
#include "common/base/dict.h"
#include "common/base/log.h"
#include "policy/followed.h"
#include "loader/change/siblings.h"
#include "loader/realise/realise.h"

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
 * vports that a tag links. The tag of one such NIC counts for those that have none. Quarantined
 * NICs are apart from the others, which would otherwise go on with their addresses. */
static const char *guest_of_vport(struct arena *arena, const struct sibling_tags *tags,
				  const struct vport *vport)
{
	const char *vm = vm_and_space(arena, vport), *tag;
	const char *side = spec_is_quarantined(vport->spec) ? "quarantined" : "free";

	if (!vm)
		return NULL;
	tag = string_or(siblings_tag(vport), dict_get(tags, vm));
	if (tag)
		return arena_printf(arena, "%s tag %s", side, tag);
	return arena_printf(arena, "%s %s", side, vm);
}

static int by_guest(const void *left, const void *right)
{
	const struct sibling *a = left, *b = right;

	return strcmp(a->guest, b->guest);
}

/* Returns whether the vport's ring may have lost a vport that has a device. */
static bool link_to(struct vports *vports, struct vport *vport, const struct vport *next)
{
	const uint32_t link = next == vport ? 0 : next->slot + 1;
	const uint32_t former = vport->config.next_sibling;
	struct dfw_vport_config config;

	if (former == link)
		return false;
	config = vport->config;
	config.next_sibling = link;
	if (switches_write(vports->object, vport, &config) < 0)
		vports->linked_changes = 0;
	return former && vports->slots[former - 1] && vports->slots[former - 1]->ifindex;
}

void siblings_link(struct realised *realised)
{
	struct vports *vports = realised->vports;
	_cleanup_arena_ struct arena arena = {};
	_cleanup_dict_ struct sibling_tags tags = {};
	LIST_OF(struct sibling) all = {};
	bool has_parted = false;
	int r;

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
			has_parted |= link_to(vports, vport, vport);
	}
	list_sort(&all, by_guest);
	for (size_t i = 0, first = 0; i < all.nr; i++) {
		const bool is_last = i + 1 == all.nr || by_guest(&all.items[i], &all.items[i + 1]);

		has_parted |= link_to(vports, all.items[i].vport,
				      all.items[is_last ? first : i + 1].vport);
		if (is_last)
			first = i + 1;
	}
	/* A flow from a former sibling's address may have passed under the active revision. */
	r = has_parted ? revision_bump(realised) : 0;
	if (r < 0)
		log_errno(r, "flows may go on from the address of a former sibling");
}
