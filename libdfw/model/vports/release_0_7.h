/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_MODEL_RELEASE_0_7_H
#define DFW_MODEL_RELEASE_0_7_H

/* Release 0.7 has no records of VMs. Its followers mark an operator's settings by hashes in two
 * tags, which this release reads in an upgrade, and writes only for the hosts of a mixed cluster.
 * Vports are in the form of spec_to_json(). */

#include "libdfw/model/vports/vm_record.h"

/* Returns a copy of a vport that has no "record", with one in place of the two tags. Returns any
 * other vport itself. The result is a new reference. */
json_t *release_0_7_convert(const json_t *vport);
/* Returns a copy of the vport's tags with the two, so that a follower of 0.7 keeps the operator's
 * settings. Returns NULL if it needs none. */
json_t *release_0_7_tags(const json_t *vport);
/* Whether this is the key of one of the two tags. */
bool release_0_7_has_tag(const char *key);

#endif
