/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_PACKED_TAGS_H
#define DFW_PACKED_TAGS_H

/* The description of a vport that other hosts get, its entry, must fit into one datagram. So its
 * tags are packed: each key and each value with its NUL, and all of that compressed (RFC 1951, with
 * a preset dictionary). The record of its VM is compressed with the tags as its dictionary. */

#include <jansson.h>
#include <stddef.h>
#include <stdint.h>

/* bytes of all tags before compression; '"' and '\' count twice, as in JSON */
#define TAGS_UNPACKED_MAX 4096
#define VPORT_ENTRY_MAX	  1000 /* bytes of a whole entry */
#define TAGS_PACKED_MAX	  750  /* bytes of the compressed tags within an entry */

/* Packs a JSON object of tags. Returns the number of bytes, -EINVAL, -EMSGSIZE or -ENOMEM. */
int tags_pack(json_t *tags, uint8_t packed[TAGS_PACKED_MAX]);
/* Unpacks tags into NUL-terminated keys and values. Returns their size, -EBADMSG or -ENOMEM. */
int tags_unpack(const uint8_t *packed, size_t nr, char texts[TAGS_UNPACKED_MAX]);

/* Packs the "record" of a vport that has these tags. Returns the number of bytes, which is 0 for an
 * empty record; -EMSGSIZE or -ENOMEM. */
int vm_record_pack(const json_t *record, const json_t *tags, uint8_t packed[VPORT_ENTRY_MAX]);
/* Unpacks it into a new reference. Returns 0, -EBADMSG or -ENOMEM. */
int vm_record_unpack(const uint8_t *packed, size_t nr, const json_t *tags, json_t **record);

struct vport_spec;
/* Checks that the vport's entry fits, with a reserve for the quarantine tag and a few learned
 * addresses, and has no control character. The size is not checked if the entry has not grown since
 * `before`, which may be NULL. Returns 0 or fail(). */
int spec_check_entry(const struct vport_spec *spec, const struct vport_spec *before);
/* Whether the entry has space for one more learned address. */
bool spec_entry_takes_address(const struct vport_spec *spec);
/* Whether it has space for the vport as it is, with its record and all learned addresses. */
bool spec_entry_fits(const struct vport_spec *spec);

#endif
