// SPDX-License-Identifier: GPL-2.0
/* Computes the identity by which records belong to a guest's NIC. */
#include <inttypes.h>

#include <sodium.h>

#include "common/base/addr.h"
#include "libdfw/model/vports/guest_identity.h"
#include "libdfw/model/vports/vm.h"

/* The hash is a cryptographic one, since a tenant may choose its MAC. */
uint64_t guest_identity(const uint8_t uuid[16], const char *vm_id, const char *mac)
{
	uint8_t hash[crypto_generichash_BYTES_MIN];
	crypto_generichash_state state;
	uint64_t identity;

	crypto_generichash_init(&state, NULL, 0, sizeof(hash));
	crypto_generichash_update(&state, (const uint8_t *)mac, strlen(mac) + 1);
	if (vm_id && vm_id[0] && !begins_with(vm_id, VM_MANUAL))
		crypto_generichash_update(&state, (const uint8_t *)vm_id, strlen(vm_id));
	else
		crypto_generichash_update(&state, uuid, 16);
	crypto_generichash_final(&state, hash, sizeof(hash));
	memcpy(&identity, hash, sizeof(identity));
	return le64toh(identity) | 1;
}

uint64_t guest_identity_of_spec(const struct vport_spec *spec)
{
	char mac[MAC_TEXT_LEN] = "";

	if (spec->nr_macs)
		mac_format(spec->macs[0].bytes, mac);
	return guest_identity(spec->uuid, spec->vm_id, mac);
}

const char *guest_identity_format(uint64_t identity, char text[GUEST_IDENTITY_LEN])
{
	snprintf(text, GUEST_IDENTITY_LEN, "%016" PRIx64, identity);
	return text;
}
