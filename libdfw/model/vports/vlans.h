/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LIB_VLANS_H
#define DFW_LIB_VLANS_H

#include <stdint.h>

#include <jansson.h>

#include <dfw/vport.h>

/* The VLANs of a trunk, as text and as JSON. */

/* Up to this many VLANs are listed one by one in JSON, without ranges. */
#define VLANS_FEW 8

/* Puts the VLANs of `text` into the set, or takes them out if `add` is false. The text has ids and
 * ranges, with commas between them: "10,20-29". Returns 0, or -EINVAL with the set undefined. */
int vlans_parse(const char *text, bool add, struct dfw_vlans *vlans);

/* Returns the lowest VLAN of the set above `after`; 0: there is none. */
uint16_t vlans_next(const struct dfw_vlans *vlans, uint16_t after);
/* Returns the number of VLANs in the set. */
uint32_t vlans_count(const struct dfw_vlans *vlans);

/* Reads an array of ids and of texts for vlans_parse, which replaces the set. Texts after "+" and
 * "-" change the set instead. Returns 0, or logs -EINVAL and changes nothing. */
int vlans_read(const json_t *list, struct dfw_vlans *vlans);
/* Returns an ascending array. An id is a number. A set of more than VLANS_FEW has its ranges as
 * texts, such as "2-4094". NULL: no memory. */
json_t *vlans_to_json(const struct dfw_vlans *vlans);

#endif
