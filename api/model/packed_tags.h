/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_PACKED_TAGS_H
#define DFW_PACKED_TAGS_H

/* A vport's entry in the cluster is one datagram, so its tags are packed: each key and each value
 * with its NUL, and all of that compressed (RFC 1951, with a preset dictionary). */

#include <jansson.h>
#include <stddef.h>
#include <stdint.h>

#define TAGS_UNPACKED_MAX 4096 /* bytes; '"' and '\' count twice, as in JSON */
#define VPORT_ENTRY_MAX	  1000 /* bytes */
#define TAGS_PACKED_MAX	  750  /* the rest of an entry is for the name and the addresses */

/* Packs an object of texts. Returns the number of bytes, -EINVAL, -EMSGSIZE or -ENOMEM. */
int tags_pack(json_t *tags, uint8_t packed[TAGS_PACKED_MAX]);
/* Returns the number of bytes in `texts`, of which the last is a NUL; or -EBADMSG or -ENOMEM. */
int tags_unpack(const uint8_t *packed, size_t nr, char texts[TAGS_UNPACKED_MAX]);

struct vport_spec;
/* Returns 0, or fail() if the vport's entry would lack space for a quarantine and a few learned
 * addresses. A change from `before`, which may be NULL, passes if it adds nothing. A control
 * character never passes. */
int spec_check_entry(const struct vport_spec *spec, const struct vport_spec *before);

#endif
