// SPDX-License-Identifier: GPL-2.0
/* Gives the addresses of a guest as a whole to one of its NICs.
 *
 * The platform does not say which NIC is meant, and the order of NICs changes with each plug. So
 * the addresses go to the first NIC only once, and then stay with it. If the guest has other NICs,
 * their vports remember that in IP_OWNER_TAG, also while that NIC is unplugged. */
#include "common/base/addr.h"
#include "follow/core/vports.h"

struct guest_nics {
	struct vport_pass *pass;
	const struct follow_object *object;
	LIST_OF(struct nic *);
};

/* Returns the NIC's vport on any host, or NULL. */
static const struct vport_info *vport_of_nic(struct vport_pass *pass, const struct nic *nic)
{
	const struct vport_info *vport = dict_get(&pass->here->by_id, nic->wanted.id);

	if (vport)
		return vport;
	return dict_get(&vports_elsewhere(pass)->by_id, nic->wanted.id);
}

/* Returns the part of the NIC's id that follows the guest's. */
static const char *key_of_nic(const struct nic *nic)
{
	const char *rest = nic->wanted.id + followed_guest_length(nic->wanted.id);

	return *rest ? rest + 1 : rest;
}

static bool has_address(const struct string_list *addresses, const char *text)
{
	struct dfw_addr wanted, listed;
	uint32_t wanted_bits, listed_bits;

	if (prefix_parse(text, &wanted, &wanted_bits) < 0)
		return false;
	list_for_each (address, addresses)
		if (prefix_parse(*address, &listed, &listed_bits) == 0 &&
		    listed_bits == wanted_bits && memcmp(&listed, &wanted, sizeof(listed)) == 0)
			return true;
	return false;
}

/* Returns the first address that is valid, or NULL. */
static const char *first_valid(const struct string_list *addresses)
{
	list_for_each (address, addresses)
		if (has_address(addresses, *address))
			return *address;
	return NULL;
}

static struct nic *nic_with_key(const struct guest_nics *guest, const char *key)
{
	list_for_each (nic, guest)
		if (streq(key_of_nic(*nic), key))
			return *nic;
	return NULL;
}

/* Returns the key of the NIC that has, or had, the guest's addresses; or NULL. An unplugged NIC
 * loses its claim once the guest is given other addresses. */
static const char *find_owner(const struct guest_nics *guest)
{
	const struct string_list *given = &guest->object->ips;

	list_for_each (nic, guest) {
		const struct vport_info *vport = vport_of_nic(guest->pass, *nic);
		const char *tag = vport ? existing_tag(vport, IP_OWNER_TAG) : NULL;
		const char *key = tag ? strchr(tag, '@') : NULL;

		if (!key)
			continue;
		if (nic_with_key(guest, key + 1) ||
		    has_address(given, arena_copy(&guest->pass->arena, tag, (size_t)(key - tag))))
			return key + 1;
	}
	list_for_each (nic, guest) {
		const struct vport_info *vport = vport_of_nic(guest->pass, *nic);

		list_for_each (address, given)
			if (vport && has_address(&vport->status.settings.ips, *address))
				return key_of_nic(*nic);
	}
	return NULL;
}

static void assign_addresses(const struct guest_nics *guest)
{
	const struct follow_object *object = guest->object;
	const char *key = find_owner(guest), *address = first_valid(&object->ips);
	struct nic *owner = nic_with_key(guest, key);
	struct arena *arena = &guest->pass->arena;

	if (!key || (owner && owner->wanted.has_own_ips)) {
		owner = dict_get(&guest->pass->nics, object->first_nic);
		key = owner ? key_of_nic(owner) : NULL;
	}
	if (owner) {
		owner->wanted.settings.ips = strings_new(arena);
		strings_extend(arena, owner->wanted.settings.ips, &object->ips);
		owner->wanted.learning_profile = NULL;
	} else if (key) {
		guest->items[0]->warning = arena_printf(
			arena,
			"no NIC has its address %.64s, which belongs to the unplugged NIC %.64s: "
			"remove the address, or give it to one NIC",
			object->ips.items[0], key);
	} else {
		guest->items[0]->warning = arena_printf(
			arena, "no NIC has its address %.64s: remove it, or give it to one NIC",
			object->ips.items[0]);
	}
	if (!key || !address || (owner && guest->nr == 1))
		return;
	list_for_each (nic, guest)
		(*nic)->ip_owner = arena_printf(arena, "%s@%s", address, key);
}

void guest_addresses_assign(struct vport_pass *pass)
{
	dict_for_each (object, &pass->follow->objects) {
		struct guest_nics guest = {.pass = pass, .object = &object->given};

		if (object->given.ips.nr == 0 || object->given.vports.nr == 0)
			continue;
		list_for_each (wanted, &object->given.vports)
			*list_push(&pass->arena, &guest) = dict_get(&pass->nics, wanted->id);
		assign_addresses(&guest);
	}
}
