/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_PACKED_TAGS_H
#define DFW_PACKED_TAGS_H

/* A vport's entry in the cluster is one datagram. Tags that are many or long go into it packed:
 * each key and each value with its NUL, and all of that compressed (RFC 1950). */

#include <jansson.h>
#include <stddef.h>
#include <stdint.h>

#define TAGS_UNPACKED_MAX 8192 /* bytes */
#define TAGS_PACKED_MAX	  750  /* the rest of an entry is for the name and the addresses */

/* Packs an object of texts. Returns the number of bytes, -EINVAL, -EMSGSIZE or -ENOMEM. */
int tags_pack(json_t *tags, uint8_t packed[TAGS_PACKED_MAX]);
/* Returns the number of bytes in `texts`, of which the last is a NUL; or -EBADMSG or -ENOMEM. */
int tags_unpack(const uint8_t *packed, size_t nr, char texts[TAGS_UNPACKED_MAX]);

struct vport_spec;
/* Returns 0, or fail() if the vport's tags are too large for a cluster. */
int spec_check_packed_tags(const struct vport_spec *spec);

#endif
