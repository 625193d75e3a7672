// SPDX-License-Identifier: GPL-2.0
/* Describes how a vport names its device: by the device's name or by the VM's MACs. */
#include <string.h>

#include <dfw/mac.h>

#include "loader/state/guest_devices.h"

void device_key_set(struct device_key *key, const struct vport_spec *spec)
{
	memset(key, 0, sizeof(*key));
	/* Ignore a device name that was found by MAC: another guest may have that name by now. */
	if (!spec->found)
		strcpy(key->name, spec->dev);
	key->stable = spec_names_device(spec);
	key->is_followed = spec_follower(spec);
	key->nr_macs = (uint8_t)spec->nr_macs;
	for (size_t i = 0; i < spec->nr_macs; i++)
		memcpy(key->macs[i], spec->macs[i].bytes, sizeof(key->macs[i]));
}

/* Counts the MACs of `part` that `key` has, too. Virtual MACs such as VRRP's identify no device,
 * and count only if `shared` is set. */
static size_t common_macs(const struct device_key *key, const struct device_key *part, bool shared)
{
	size_t nr = 0;

	for (size_t i = 0; i < part->nr_macs; i++)
		for (size_t k = 0; k < key->nr_macs; k++)
			if (memcmp(part->macs[i], key->macs[k], sizeof(key->macs[k])) == 0) {
				if (shared || !mac_shared_beside(part->macs[i], part->macs[0]))
					nr++;
				break;
			}
	return nr;
}

bool device_keys_meet(const struct device_key *a, const struct device_key *b)
{
	return (a->name[0] && a->stable && strcmp(a->name, b->name) == 0) ||
	       common_macs(a, b, false);
}

bool device_key_covers(const struct device_key *key, const struct device_key *part)
{
	return (!part->stable || strcmp(key->name, part->name) == 0) &&
	       common_macs(key, part, true) == part->nr_macs;
}

bool device_key_matches(const struct device_key *key, const struct link_event *link)
{
	const bool of_libvirt = link_shows_guest(link);

	for (size_t i = 0; i < key->nr_macs && i < DFW_VPORT_MACS; i++)
		if (link_has_guest(link, key->macs[i]))
			return true;
	return (key->stable || !of_libvirt) && strncmp(key->name, link->name, DEVICE_NAME_LEN) == 0;
}
