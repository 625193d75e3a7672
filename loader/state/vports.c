// SPDX-License-Identifier: GPL-2.0
/* Keeps the list of this host's vports. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "libdfw/pins/view_pins.h"
#include "loader/state/guest_devices.h"
#include "loader/hooks/attach.h"
#include "loader/kernel/maps.h"
#include "loader/kernel/vport_maps.h"
#include "common/base/log.h"
#include "common/base/sorted.h"
#include "common/base/uuid.h"
#include "loader/state/vports.h"
#include "loader/state/rule_stats.h"
#include "libdfw/pins/view.h"
#include "libdfw/pins/view_device.h"

/* ---- The list -------------------------------------------------------------------------------- */

static struct vport *next_vport(const struct vports *vports, struct vport_search *search)
{
	if (!vport_index_next(&vports->index, search))
		return NULL;
	return vports->slots[search->number];
}

struct vport *vports_find(const struct vports *vports, const char *name)
{
	struct vport_search search = {.key = key_of_name(name)};
	struct vport *vport;

	while ((vport = next_vport(vports, &search)))
		if (strcmp(vport->spec->name, name) == 0)
			return vport;
	return NULL;
}

struct vport *vports_find_uuid(const struct vports *vports, const uint8_t uuid[16])
{
	struct vport_search search = {.key = key_of_uuid(uuid)};
	struct vport *vport;

	while ((vport = next_vport(vports, &search)))
		if (memcmp(vport->spec->uuid, uuid, 16) == 0)
			return vport;
	return NULL;
}

struct vport *vports_find_uuid_text(const struct vports *vports, const char *text)
{
	uint8_t uuid[16];

	if (uuid_parse(text, uuid) < 0)
		return NULL;
	return vports_find_uuid(vports, uuid);
}

struct vport *vports_find_device(const struct vports *vports, const char *device)
{
	struct vport_search search = {.key = key_of_name(device)};
	struct vport *vport;

	while ((vport = next_vport(vports, &search)))
		if (strcmp(vport->spec->dev, device) == 0)
			return vport;
	return NULL;
}

static bool has_other_tap(const struct vport *vport, uint32_t ifindex)
{
	char name[DEVICE_NAME_LEN];

	return vport->ifindex && vport->ifindex != ifindex && links_name(vport->ifindex, name);
}

/* Returns the vport whose name sorts first, so that lookups do not depend on the order of
 * insertion. */
static struct vport *first_by_name(struct vport *first, struct vport *vport)
{
	if (first && strcmp(first->spec->name, vport->spec->name) < 0)
		return first;
	return vport;
}

struct vport *vports_find_owner(const struct vports *vports, const struct link_event *link)
{
	struct vport_search by_mac = {.key = key_of_mac(link->mac)};
	struct vport_search by_name = {.key = key_of_name(link->name)};
	struct vport *vport, *owner = NULL, *named = NULL;

	while ((vport = next_vport(vports, &by_name)))
		if (spec_is_named(vport->spec, link))
			named = first_by_name(named, vport);
	/* The tap of a copy shows the MAC of its original. */
	if (named && spec_is_rehearsed(named->spec))
		return named;
	while (link_shows_guest(link) && (vport = next_vport(vports, &by_mac)))
		if (spec_is_tap(vport->spec, link) && !has_other_tap(vport, link->ifindex))
			owner = first_by_name(owner, vport);
	return owner ? owner : named;
}

const char *vports_await(const struct vports *vports, const struct link_event *link)
{
	if (link->unfit || uplinks_find(vports->uplinks, link->name))
		return NULL;
	return migrated_of_device(&vports->migrated, link);
}

struct vport *vports_find_ifindex(const struct vports *vports, uint32_t ifindex)
{
	struct vport_search search = {.key = key_of_ifindex(ifindex)};
	struct vport *vport;

	while ((vport = next_vport(vports, &search)))
		if (vport->ifindex == ifindex)
			return vport;
	return NULL;
}

struct view_device vport_examine(const struct vports *vports, struct device_probe *probe,
				 const struct vport *vport)
{
	struct link_event link;
	int r = -ENODEV;

	if (spec_has_all_devices(vport->spec)) {
		if (!probe->instance)
			device_probe_open(probe, vports->instance->name);
		return device_probe_vport(probe, vport->slot, vport->spec);
	}
	if (vport->ifindex)
		r = device_probe_get(probe, vport->ifindex, &link);
	else if (vport->attach_failed)
		r = links_find(vport->spec->dev, &link);

	if (r == -ENODEV)
		return (struct view_device){DEVICE_ABSENT, OPEN_NOT};
	if (r < 0)
		return (struct view_device){DEVICE_OPEN, OPEN_UNKNOWN};
	if (!probe->instance)
		device_probe_open(probe, vports->instance->name);
	if (spec_is_host(vport->spec))
		return device_probe_host(probe, &link);
	return device_probe_link(probe, &link);
}

/* Whether a new vport with `spec` replaces `vport`. That is possible only if both have the same
 * device, and dfwd has re-created `vport` for a VM that came back from another host. Once `vport`
 * is active, only an operator's command replaces it, not an incoming migration. */
static bool gives_way(const struct vport *vport, const struct vport_spec *spec)
{
	struct device_key own, other;

	if (!vport->returned || (spec->arriving && !vport->spec->released))
		return false;
	device_key_set(&own, vport->spec);
	device_key_set(&other, spec);
	return device_keys_meet(&own, &other);
}

struct vport *vports_find_replaced(const struct vports *vports, const struct vport_spec *spec)
{
	uint32_t keys[VPORT_KEYS];
	size_t nr = keys_of_spec(spec, 0, keys);

	for (size_t i = 0; i < nr; i++) {
		struct vport_search search = {.key = keys[i]};
		struct vport *vport;

		while ((vport = next_vport(vports, &search)))
			if (gives_way(vport, spec))
				return vport;
	}
	return NULL;
}

bool spec_is_same_guest(const struct vport_spec *spec, const struct vport_spec *old)
{
	bool same = !spec->nr_macs || !old->nr_macs;

	for (size_t i = 0; i < spec->nr_macs; i++)
		for (size_t k = 0; k < old->nr_macs; k++)
			same |= memcmp(&spec->macs[i], &old->macs[k], sizeof(old->macs[k])) == 0;
	return same && strcmp(spec->dev, old->dev) == 0;
}

struct vport *vports_find_described(const struct vports *vports, const struct vport_spec *spec)
{
	struct vport *vport = vports_find(vports, spec->name);

	if (!vport || !vport->spec->released || spec_follower(vport->spec))
		return vport;
	if (gives_way(vport, spec) && !spec_is_same_guest(spec, vport->spec))
		return NULL;
	return vport;
}

int vports_conflict(const struct vports *vports, const struct vport_spec *spec,
		    const struct vport *except)
{
	uint32_t keys[VPORT_KEYS];
	uint64_t space;
	int r = 0;

	if (uplinks_find(vports->uplinks, spec->dev))
		return fail(-EEXIST, "dev: %s is an uplink", spec->dev);
	for (size_t n = 0; conflicting_space(spec, n, &space); n++)
		for (size_t i = 0, nr = keys_of_spec(spec, space, keys); i < nr; i++) {
			struct vport_search search = {.key = keys[i]};
			const struct vport *vport;

			while (r == 0 && (vport = next_vport(vports, &search)))
				if (except ? vport != except : !gives_way(vport, spec))
					r = spec_conflict(spec, vport->spec);
		}
	return r;
}

bool vports_must_unlearn(const struct vports *vports, const struct vport_spec *spec)
{
	uint64_t space;

	for (size_t n = 0; conflicting_space(spec, n, &space); n++)
		for (size_t i = 0; i < spec->nr_addresses; i++) {
			struct vport_search search = {
				.key = key_of_address(space, &spec->addresses[i])};
			const struct vport *vport;

			while ((vport = next_vport(vports, &search)))
				if (spec_must_unlearn(vport->spec, spec))
					return true;
		}
	return false;
}

int vports_check_capacity(const struct vports *vports, size_t nr_new)
{
	if (vports->nr + nr_new <= DFW_MAX_VPORTS)
		return 0;
	return fail(-ENOSPC,
		    "a host can have at most %d vports: this one has %zu, so %zu more "
		    "cannot be added",
		    DFW_MAX_VPORTS, vports->nr, nr_new);
}

int vports_free_slot(const struct vports *vports, uint32_t *slot)
{
	const int r = vports_check_capacity(vports, 1);

	*slot = 0;
	while (r == 0 && vports->slots[*slot])
		(*slot)++;
	return r;
}

void vports_reindex(struct vports *vports, const struct vport *vport)
{
	vport_index_set(&vports->index, vport->slot, vport->spec, vport->ifindex);
	vports->changes++;
}

void vports_touch(struct vports *vports, const struct vport *vport, bool save)
{
	slot_set_put(&vports->news.unsent, vport->slot, true);
	slot_set_put(&vports->news.unresolved, vport->slot, true);
	if (save)
		slot_set_put(&vports->news.unsaved, vport->slot, true);
}

/* Where the name belongs in the sorted list. */
static size_t index_of_vport(const struct vports *vports, const char *name)
{
	return LOWER_BOUND(i, 0, vports->nr, strcmp(vports->list[i]->spec->name, name) < 0);
}

int vports_insert(struct vports *vports, struct vport *vport)
{
	struct vport **list = realloc(vports->list, (vports->nr + 1) * sizeof(struct vport *));
	size_t index;

	if (!list)
		return fail_errno(-ENOMEM, "vport %s", vport->spec->name);
	vports->list = list;
	index = index_of_vport(vports, vport->spec->name);
	memmove(&list[index + 1], &list[index], (vports->nr - index) * sizeof(struct vport *));
	list[index] = vport;
	vports->nr++;
	vports->slots[vport->slot] = vport;
	vports_reindex(vports, vport);
	vports_touch(vports, vport, false);
	return 0;
}

void vports_take(struct vports *vports, struct vport *vport)
{
	const size_t index = index_of_vport(vports, vport->spec->name);
	char uuid[UUID_TEXT_LEN];

	if (vports->slots[vport->slot] != vport)
		return;
	memmove(&vports->list[index], &vports->list[index + 1],
		(--vports->nr - index) * sizeof(struct vport *));
	vports->slots[vport->slot] = NULL;
	vport_index_remove(&vports->index, vport->slot);
	vports->changes++;
	slot_set_put(&vports->uneven, vport->slot, false);
	slot_set_put(&vports->news.unsent, vport->slot, false);
	slot_set_put(&vports->news.unresolved, vport->slot, false);
	slot_set_put(&vports->news.unsaved, vport->slot, false);
	if (!vports->news.gone)
		vports->news.gone = json_array();
	if (json_array_append_new(vports->news.gone,
				  json_string(uuid_format(vport->spec->uuid, uuid))) < 0)
		vports->news.all = true;
}

void vport_remove(const struct vports *vports, struct vport *vport)
{
	if (vport->ifindex)
		detach_device(vports->hooks, vport);
	rule_stats_take(vports->object, vport);
	vport_destroy(vports->object, vport->spec->name, vport->slot);
	vport_free(vport);
}

/* ---- The vports after a change --------------------------------------------------------------- */

const struct dfw_profile default_profile = {
#define PROFILE_FLAG(symbol, name, on, help) ((on) ? DFW_PROFILE_##symbol : 0) |
	.flags = DFW_PROFILE_FLAGS(PROFILE_FLAG) 0,
#undef PROFILE_FLAG
	.max_flows = DFW_DEFAULT_MAX_FLOWS,
	.max_half_open = DFW_DEFAULT_MAX_HALF_OPEN,
	.reject_per_second = DFW_DEFAULT_REJECT_PER_SECOND,
	.max_fragments = DFW_DEFAULT_MAX_FRAGMENTS,
	.max_learned = DFW_DEFAULT_MAX_LEARNED,
	.learned_seconds = DFW_DEFAULT_LEARNED_SECONDS,
	.resync_seconds = DFW_DEFAULT_RESYNC_SECONDS,
	.timeouts_ns =
		{
#define STATE_TIMEOUT(symbol, name, seconds) [DFW_FLOW_##symbol] = (seconds) * 1000000000ULL,
			DFW_FLOW_STATES_LIST(STATE_TIMEOUT)
#undef STATE_TIMEOUT
		},
};

void wanted_free(struct wanted *wanted)
{
	for (size_t i = 0; i < wanted->nr; i++)
		spec_free(wanted->list[i].next);
	free(wanted->list);
}

int wanted_extend(struct wanted *wanted, const struct vports *vports, const struct slot_set *slots)
{
	struct wanted_vport *list = reallocarray(
		wanted->list, wanted->nr + (slots ? slots->nr : vports->nr) + 1, sizeof(*list));
	size_t nr = wanted->nr;

	if (!list)
		return fail_errno(-ENOMEM, "cannot list the vports");
	wanted->list = list;
	for (uint32_t i = slots ? slot_set_next(slots, 0) : 0;
	     i < (slots ? DFW_MAX_VPORTS : vports->nr);
	     i = slots ? slot_set_next(slots, i + 1) : i + 1) {
		struct vport *vport = slots ? vports->slots[i] : vports->list[i];

		if (vport != wanted->gone && !wanted_find(wanted, vport->spec->name))
			list[nr++] = (struct wanted_vport){.vport = vport, .spec = vport->spec};
	}
	wanted->nr = nr;
	wanted_sort(wanted);
	return 0;
}

void wanted_reduce(struct wanted *wanted)
{
	size_t kept = 0;

	for (size_t i = 0; i < wanted->nr; i++)
		if (!wanted->list[i].vport || wanted->list[i].spec != wanted->list[i].vport->spec)
			wanted->list[kept++] = wanted->list[i];
	wanted->nr = kept;
}

static int compare_wanted(const void *a, const void *b)
{
	const struct wanted_vport *left = a, *right = b;

	return strcmp(left->spec->name, right->spec->name);
}

void wanted_sort(struct wanted *wanted)
{
	qsort(wanted->list, wanted->nr, sizeof(*wanted->list), compare_wanted);
}

static int compare_name(const void *name, const void *entry)
{
	return strcmp(name, ((const struct wanted_vport *)entry)->spec->name);
}

struct wanted_vport *wanted_find(const struct wanted *wanted, const char *name)
{
	if (!wanted->nr)
		return NULL;
	return bsearch(name, wanted->list, wanted->nr, sizeof(*wanted->list), compare_name);
}

struct vport_spec *wanted_change(struct wanted_vport *wanted)
{
	if (!wanted->next)
		wanted->next = spec_copy(wanted->spec);
	wanted->spec = wanted->next;
	return wanted->next;
}

/* ---- Switches -------------------------------------------------------------------------------- */

/* How long a new vport is blocked while dfwsyncd checks whether another host has it. */
#define ANSWER_NS 3000000000ULL

/* Writes the vport's flags into its active config map in place. They are carried over when the
 * policy is next installed. */
int switches_write(const struct object *object, struct vport *vport,
		   const struct dfw_vport_config *next)
{
	_cleanup_close_ int map = vport_open_map(object, vport, "config");
	int r = map < 0 ? map : map_put(map, ONLY_KEY, next);

	if (r < 0)
		return fail_errno(r, "vport %s: cannot switch it", vport->spec->name);
	if (!(next->flags & DFW_VPORT_HELD)) {
		vport->held_ns = 0;
		vport->pulled = false;
	} else if (!(vport->config.flags & DFW_VPORT_HELD)) {
		vport->held_ns = monotonic_ns();
	}
	vport->config = *next;
	return 0;
}

int switches_set(const struct object *object, struct vport *vport, uint32_t on, uint32_t off)
{
	struct dfw_vport_config next = vport->config;

	if (on & DFW_VPORT_HELD && spec_is_host(vport->spec))
		return fail(-EINVAL, "vport %s is this host's own: it is never held",
			    vport->spec->name);
	next.flags = (next.flags | on) & ~off;
	if (next.flags == vport->config.flags)
		return 0;
	return switches_write(object, vport, &next);
}

void switches_hold_new(const struct object *object, bool cluster_member, struct vport *vport)
{
	if (!cluster_member || vport->spec->arriving || spec_is_host(vport->spec) ||
	    switches_set(object, vport, DFW_VPORT_HELD, 0) < 0)
		return;
	vport->answer_ns = monotonic_ns() + ANSWER_NS;
}

int switches_hold_restored(const struct vports *vports, struct vport *vport)
{
	if (!vports->restored || spec_is_host(vport->spec))
		return 0;
	/* Let an operator change the vport while its traffic is blocked, as after an unannounced
	 * migration. */
	vport->pulled = true;
	return switches_set(vports->object, vport, DFW_VPORT_HELD, DFW_VPORT_COPIED);
}

int switches_share(const struct object *object, struct vport *vport)
{
	bool shares = vport->spec->share[0];

	return switches_set(object, vport, shares ? DFW_VPORT_SHARED : 0,
			    shares ? 0 : DFW_VPORT_SHARED);
}
