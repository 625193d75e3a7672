// SPDX-License-Identifier: GPL-2.0
/*
 * Keeps copies of VMs apart from their originals.
 *
 * A copy in a rehearsal gets a VM id and an address space of its own, and dfwd lends it its
 * original's settings. A guest that boots with the id of one that runs elsewhere is a duplicate.
 * It is kept apart in the same way, but closed. Both may have their original's MAC, even on its
 * host, so their vports know their devices only by name.
 */
#include <time.h>

#include "common/base/hash.h"
#include "follow/core/vports.h"
#include "libdfw/model/vports/identity.h"
#include "libdfw/model/vports/links.h"
#include "libdfw/model/vports/vm.h"

#define REHEARSAL_SUFFIX "rehearsal"
/* When the guest was first taken for a duplicate, in seconds since 1970. */
#define DUPLICATE_TAG "dfw-duplicate"

/* If the first VM ends so soon after the second began, it was a failover whose news was late. */
static constexpr time_t FAILOVER_S = 60;

/* ---- Ids, devices and networks --------------------------------------------------------------- */

const char *follow_copy_id(struct arena *arena, const char *id, const char *suffix)
{
	const int length = (int)followed_guest_length(id);

	return arena_printf(arena, "%.*s%c%s%s", length, id, VM_ID_OF_COPY,
			    string_or(suffix, REHEARSAL_SUFFIX), id + length);
}

bool follow_rehearses_on(const char *bridges, const char *bridge)
{
	_cleanup_arena_ struct arena arena = {};

	return bridges && has_text(bridge) &&
	       string_list_has(strings_split(&arena, bridges), bridge);
}

/* Selectors know the network of a copy by the name that it has outside the rehearsal. */
static const char *rehearsed_network(struct arena *arena, const char *network)
{
	const char *equals = strchr(network, '='), *name = equals ? equals + 1 : network;
	struct policy_network buffer;
	char *inner = arena_strdup(arena, network_selected_as(name, &buffer));

	if (strchr(inner, '/'))
		*strchr(inner, '/') = ':';
	return arena_printf(arena, "%.*s" POLICY_REHEARSAL_NETWORK "/%s", (int)(name - network),
			    network, inner);
}

static struct string_list *rehearsed_networks(struct arena *arena, const struct string_list *given)
{
	struct string_list *networks = strings_new(arena);
	bool has_untagged = false;

	for (size_t i = 0; i < strings_size(given); i++) {
		has_untagged |= !strchr(given->items[i], '=');
		strings_add(arena, networks, rehearsed_network(arena, given->items[i]));
	}
	if (!has_untagged)
		strings_add(arena, networks, rehearsed_network(arena, POLICY_DEFAULT_NETWORK));
	return networks;
}

/* Returns false if the NIC can have no vport yet, since libvirt has not named its tap. */
static bool set_apart(struct vport_pass *pass, struct nic *nic)
{
	struct wanted_vport *wanted = &nic->wanted;
	const char *dev = wanted->settings.dev;

	wanted->settings.networks = rehearsed_networks(&pass->arena, wanted->settings.networks);
	wanted->migrates = wanted->may_have_migrated = false;
	if (!device_is_found_by_mac(dev))
		return true;
	wanted->ifindex = has_text(dev) ? links_index(dev) : 0;
	return wanted->ifindex != 0;
}

/* ---- The bridge of a rehearsal --------------------------------------------------------------- */

struct port_search {
	struct vport_pass *pass;
	const struct string_set *copies; /* the devices of all copies */
	uint32_t bridge;
	const char *foreign; /* a port that may lead to production */
};

/* Proxmox VE may put a firewall bridge between a guest's device and the guest's bridge. */
static bool is_of_copy(const struct port_search *search, const char *port)
{
	struct arena *arena = &search->pass->arena;
	unsigned int guest, nic;

	if (sscanf(port, "fwpr%up%u", &guest, &nic) != 2)
		return dict_has(search->copies, port);
	return dict_has(search->copies, arena_printf(arena, "tap%ui%u", guest, nic)) ||
	       dict_has(search->copies, arena_printf(arena, "veth%ui%u", guest, nic));
}

/* A guard blocks the device of a guest that the follower has yet to hear of. */
static bool is_blocked(const struct vport_pass *pass, const char *port)
{
	dict_for_each (vport, &pass->here->by_name)
		if (vport->status.attached && streq(vport->status.settings.dev, port))
			return false;
	return device_is_guarded(pass->follow, port);
}

static void note_port(const struct link_event *link, void *data)
{
	struct port_search *search = data;

	if (link->bridge == search->bridge && !search->foreign && !is_of_copy(search, link->name) &&
	    !is_blocked(search->pass, link->name))
		search->foreign = arena_strdup(&search->pass->arena, link->name);
}

/* No rule can tell a copy from its original on one wire, since both have the same addresses.
 * Returns "" if only copies are on the bridge, or else why a copy must not use it. */
static const char *check_bridge(struct vport_pass *pass, const struct string_set *copies,
				const char *bridge)
{
	struct port_search search = {pass, copies, .bridge = 0};
	struct link_event link;

	if (links_find(bridge, &link) == 0 && streq(link.kind, "bridge"))
		search.bridge = link.ifindex;
	if (!search.bridge || links_list(note_port, &search) < 0)
		search.foreign = "its network";
	if (!search.foreign)
		return "";
	return arena_printf(
		&pass->arena,
		"it is marked for a rehearsal, but %s may lead to production: give it a "
		"bridge of its own, or name a separate one in the follower's rehearsal=",
		search.foreign);
}

static void check_bridges(struct vport_pass *pass)
{
	_cleanup_dict_ struct string_set copies = {};
	_cleanup_dict_ struct {
		DICT_OF(const char);
	} faults = {};

	dict_for_each (nic, &pass->nics)
		if (nic->wanted.rehearsed && has_text(nic->wanted.settings.dev))
			string_set_add(&copies, nic->wanted.settings.dev);
	dict_for_each (vport, &pass->here->by_name)
		if (existing_tag(vport, REHEARSAL_TAG) && has_text(vport->status.settings.dev))
			string_set_add(&copies, vport->status.settings.dev);
	dict_for_each (nic, &pass->nics) {
		const char *bridge = nic->wanted.unmarked_bridge;

		if (!bridge || nic->closed_for ||
		    (nic->wanted.place == GUEST_ELSEWHERE && !nic_runs_here(nic)))
			continue;
		if (!dict_has(&faults, bridge))
			dict_put(&faults, bridge, check_bridge(pass, &copies, bridge));
		if (has_text(dict_get(&faults, bridge)))
			nic->closed_for = dict_get(&faults, bridge);
	}
}

/* ---- Duplicates ------------------------------------------------------------------------------ */

/* Returns the vport of the NIC's VM if that runs on another host, which is known to be up. */
static const struct vport_info *find_first_vm(struct vport_pass *pass, const struct nic *nic)
{
	const struct vport_info *other = dict_get(&vports_elsewhere(pass)->by_id, nic->wanted.id);
	const struct identity both = {.id = nic->wanted.id, .id_lasts = true};
	enum presence presence = PRESENCE_DEFINED;

	if (!other)
		return nullptr;
	if (other->status.cluster.lost || other->status.state == VPORT_STATE_UNKNOWN)
		presence = PRESENCE_LOST;
	else if (other->status.attached && !other->status.held)
		presence = PRESENCE_RUNS_TOO;
	return identity_judge(&both, presence, &both) == IDENTITY_COPY ? other : nullptr;
}

/* dfwd re-creates the vport of a VM that has been here before, and holds it. */
static bool may_be_duplicate(const struct vport_pass *pass, const struct nic *nic)
{
	const struct vport_info *own = dict_get(&pass->here->by_id, nic->wanted.id);
	const struct follow *follow = pass->follow;

	if (!follow->host || !nic->wanted.was_booted || nic->wanted.place == GUEST_ELSEWHERE)
		return false;
	if (follow->runs_anyway || (!follow->one_guest && !nic_runs_here(nic)))
		return false;
	return !own || (own->status.held && !dict_has(&follow->vports.with_device, own->name) &&
			!existing_is_expected(follow, own));
}

/* Turns the NIC into a duplicate if it is one. Returns whether it is. */
static bool mark_duplicate(struct vport_pass *pass, struct nic *nic)
{
	const char *host = pass->follow->host, *dev = nic->wanted.settings.dev;
	struct arena *arena = &pass->arena;
	const char *suffix =
		arena_printf(arena, "%08x", (uint32_t)hash_bytes(0, host, strlen(host)));
	const char *id = follow_copy_id(arena, nic->wanted.id, suffix);
	const struct vport_info *closed = dict_get(&pass->here->by_id, id);
	const struct vport_info *first = find_first_vm(pass, nic);
	const time_t now = time(nullptr);
	time_t since = now;

	if (closed && (closed->status.attached || first))
		since = atoll(string_or(existing_tag(closed, DUPLICATE_TAG), "0"));
	if (!first && (!closed || !closed->status.attached))
		return false;
	if (!first && now - since < FAILOVER_S && device_is_guarded(pass->follow, dev))
		return existing_delete(pass, closed) < 0;
	pass->follow->vports.awaits_other_host |= now - since < FAILOVER_S;
	nic->duplicate_since = since;
	nic->closed_for =
		arena_printf(arena,
			     "it is a duplicate of a VM that %s: stop it, and start it in a "
			     "rehearsal or once the "
			     "original has stopped",
			     first ? arena_printf(arena, "runs on host %s", first->status.host)
				   : "ran beside it");
	nic->wanted.id = id;
	nic->wanted.name = arena_printf(arena, "%.50s-duplicate", nic->wanted.name);
	nic->wanted.rehearsed = true;
	return true;
}

/* ---- A pass ---------------------------------------------------------------------------------- */

void copies_assign(struct vport_pass *pass)
{
	LIST_OF(struct nic *) copies = {};

	dict_for_each (nic, &pass->nics)
		if (nic->wanted.rehearsed || may_be_duplicate(pass, nic))
			*list_push(&pass->arena, &copies) = nic;
	list_for_each (copy, &copies) {
		struct nic *nic = *copy;
		const char *id = nic->wanted.id;
		const bool is_duplicate = may_be_duplicate(pass, nic) && mark_duplicate(pass, nic);

		if (!is_duplicate && !nic->wanted.rehearsed)
			continue;
		dict_remove(&pass->nics, id);
		if (set_apart(pass, nic))
			dict_put(&pass->nics, nic->wanted.id, nic);
	}
	if (copies.nr)
		check_bridges(pass);
}

void copies_mark(const struct vport_task *task, struct vport_update *settings)
{
	const struct nic *nic = task->nic;
	struct arena *arena = task->arena;

	if (!nic->wanted.rehearsed)
		return;
	tags_add(arena, settings->tags, REHEARSAL_TAG, "yes");
	if (nic->duplicate_since)
		tags_add(arena, settings->tags, DUPLICATE_TAG,
			 arena_printf(arena, "%lld", (long long)nic->duplicate_since));
	/* A platform whose ids are numbers has given the copy one of its own. */
	if (!vm_id_is_rehearsed(settings->vm_id))
		settings->vm_id = arena_printf(arena, "%.53s%c" REHEARSAL_SUFFIX, settings->vm_id,
					       VM_ID_OF_COPY);
}
