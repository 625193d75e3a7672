/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_MODEL_GUEST_IDENTITY_H
#define DFW_MODEL_GUEST_IDENTITY_H

/*
 * Tells whose drops, events and flows a record has. A name, a MAC and even a platform's id can each
 * go to another tenant's guest. So a NIC is the same only while it keeps its first MAC, and either
 * its platform's id or, without a platform, its vport's uuid.
 */

#include <stdint.h>

#define GUEST_IDENTITY_LEN 17 /* hexadecimal, with the NUL */

struct vport_spec;

/* Returns a hash of these, which is never 0. `vm_id` may be NULL, and `mac` "". */
uint64_t guest_identity(const uint8_t uuid[16], const char *vm_id, const char *mac);
/* Likewise, for the guest that has the vport now. */
uint64_t guest_identity_of_spec(const struct vport_spec *spec);
/* Writes an identity as events have it, and returns `text`. */
const char *guest_identity_format(uint64_t identity, char text[GUEST_IDENTITY_LEN]);

#endif
