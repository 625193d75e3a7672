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
	bool is_quarantined;
	struct vport *vport;
};

struct sibling_tags {
	DICT_OF(char); /* by the result of vm_and_space() */
};

/* Any pod can claim to belong to a VM of KubeVirt. Only the ids of its NICs tell the guest itself.
 * Returns "" for other platforms. */
static const char *instance_of_vm(struct arena *arena, const struct vport_spec *spec)
{
	const char *id = tags_get(spec->tags, spec->nr_tags, FOLLOW_ID_TAG);

	if (!id || !streq(tags_get(spec->tags, spec->nr_tags, FOLLOW_TAG), KUBE_FOLLOWER))
		return "";
	return arena_printf(arena, "%.*s", (int)followed_guest_length(id), id);
}

/* Returns NULL for a vport without a device, since any host of the cluster can send one here, with
 * tags and flows of its choice. */
static const char *vm_and_space(struct arena *arena, const struct vport *vport)
{
	const struct vport_spec *spec = vport->spec;

	if (!vport->ifindex || spec_is_host(spec))
		return NULL;
	return arena_printf(arena, "%llx %s %s", (unsigned long long)spec->spaces[0],
			    vm_nic_of_spec(arena, spec).vm_id, instance_of_vm(arena, spec));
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

/* A guest's quarantined NICs come last. They form a ring of their own, since the others would
 * otherwise go on with their addresses. */
static int by_ring(const void *left, const void *right)
{
	const struct sibling *a = left, *b = right;
	const int order = strcmp(a->guest, b->guest);

	if (order)
		return order;
	return COMPARE(a->is_quarantined, b->is_quarantined);
}

/* `isolated` is a quarantined NIC of the guest, or NULL. Returns whether the vport may have lost
 * the use of another NIC's addresses. */
static bool link_to(struct vports *vports, struct vport *vport, const struct vport *next,
		    const struct vport *isolated)
{
	const uint32_t former = vport->config.next_sibling;
	struct dfw_vport_config config;
	const uint32_t link = next == vport ? 0 : next->slot + 1;
	const uint32_t isolated_link = isolated ? isolated->slot + 1 : 0;

	if (former == link && vport->config.isolated_sibling == isolated_link)
		return false;
	config = vport->config;
	config.next_sibling = link;
	config.isolated_sibling = isolated_link;
	if (switches_write(vports->object, vport, &config) < 0)
		vports->linked_changes = 0;
	return isolated ||
	       (former && vports->slots[former - 1] && vports->slots[former - 1]->ifindex);
}

/* Links the ring from `first` to before `end`. `after` is the vport at `end`, or NULL. */
static bool link_ring(struct vports *vports, const struct sibling *first, const struct sibling *end,
		      const struct sibling *after)
{
	const struct vport *isolated = NULL;
	bool has_parted = false;

	if (after && streq(after->guest, first->guest))
		isolated = after->vport;
	for (const struct sibling *one = first; one < end; one++) {
		const struct sibling *next = one + 1 < end ? one + 1 : first;

		has_parted |= link_to(vports, one->vport, next->vport, isolated);
	}
	return has_parted;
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
			*list_push(&arena, &all) =
				(struct sibling){guest, spec_is_quarantined(vport->spec), vport};
		else
			has_parted |= link_to(vports, vport, vport, NULL);
	}
	list_sort(&all, by_ring);
	for (size_t end = 1, first = 0; end <= all.nr; end++) {
		const struct sibling *after = end < all.nr ? &all.items[end] : NULL;

		if (after && by_ring(&all.items[first], after) == 0)
			continue;
		has_parted |= link_ring(vports, &all.items[first], all.items + end, after);
		first = end;
	}
	/* A flow from a former sibling's address may have passed under the active revision. */
	r = has_parted ? revision_bump(realised) : 0;
	if (r < 0)
		log_errno(r, "flows may go on from the address of a former sibling");
}
