// SPDX-License-Identifier: GPL-2.0
/* Collects the evidence of who a VM is. */
#include "libdfw/model/vports/vm_identity.h"
#include "libdfw/model/vports/fact_keys.h"
#include "libdfw/model/vports/vm.h"
#include "policy/followed.h"
#include "policy/identity_tags.h"

#define LIBVIRT_ID "libvirt/"

const char *identity_uuid_of_id(struct arena *arena, const char *id)
{
	if (!begins_with(id, LIBVIRT_ID))
		return nullptr;
	return identity_uuid(arena, id + strlen(LIBVIRT_ID));
}

static const char *tag_of(struct arena *arena, const struct vport_spec *spec, const char *key)
{
	const char *value = tags_get(spec->tags, spec->nr_tags, key);

	if (!value)
		return nullptr;
	return arena_strdup(arena, value);
}

/* Docker, Podman and the networks of pods derive a MAC from the address, which they reuse. */
static bool has_telling_macs(const struct vport_spec *spec)
{
	const char *follower = spec_follower(spec);

	if (streq(follower, KUBE_FOLLOWER))
		return tags_get(spec->tags, spec->nr_tags, FOLLOW_VM_TAG) != nullptr;
	return !streq(follower, "docker") && !streq(follower, "podman");
}

/* Only libvirt and Proxmox VE tell whether a guest is the operator's own. */
static const char *owners_of(struct arena *arena, const struct vport_spec *spec)
{
	const char *follower = spec_follower(spec);

	if (!follower || streq(follower, "libvirt"))
		return nullptr;
	if (streq(follower, PVE_FOLLOWER))
		return tag_of(arena, spec, OWNERS_TAG);
	return arena_strdup(arena, follower);
}

struct identity identity_of_spec(struct arena *arena, const struct vport_spec *spec)
{
	const struct vm_nic nic = vm_nic_of_spec(arena, spec);
	const struct vm_record record = vm_record_of(arena, spec);
	struct identity identity = {.id = vm_id_outside_rehearsal(arena, nic.vm_id),
				    .name = nic.vm,
				    .owners = owners_of(arena, spec)};

	identity.uuid =
		string_or(tag_of(arena, spec, UUID_TAG), identity_uuid_of_id(arena, identity.id));
	if (has_telling_macs(spec))
		identity.macs = list_items(arena, string_map_get(&record.platform, "macs"));
	return identity;
}

struct identity identity_of_facts(struct arena *arena, const struct facts *facts, const char *id)
{
	const struct string_map ids = facts_below(arena, facts, FACT_BOUND_ID);
	const struct string_map nics = facts_below(arena, facts, FACT_BOUND_NIC);
	struct identity identity = {.uuid = facts_value(facts, FACT_VM_UUID),
				    .owners = facts_value(facts, FACT_VM_OWNERS)};

	list_for_each (bound, &ids) {
		if (identity.id && !streq(bound->key, id))
			continue;
		identity.id = bound->key;
		identity.name = bound->value;
	}
	if (!identity.uuid)
		identity.uuid = identity_uuid_of_id(arena, identity.id);
	list_for_each (nic, &nics)
		if (!begins_with(nic->key, "id:"))
			*list_push(arena, &identity.macs) = nic->key;
	return identity;
}

const char *facts_doubt(const struct facts *facts)
{
	if (facts_value(facts, FACT_SETTLED))
		return nullptr;
	return facts_value(facts, FACT_DOUBT);
}
