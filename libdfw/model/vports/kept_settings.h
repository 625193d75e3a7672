/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_KEPT_SETTINGS_H
#define DFW_KEPT_SETTINGS_H

#include "common/base/arena.h"
#include "libdfw/model/vports/vport.h"

/* Lists the operator's additions to a follower's vport, which the follower keeps. */
#define KEPT_TAG "dfw-kept"
/* Marks a follower's vport for which the platform gives only defaults, and no tags. */
#define DEFAULTS_TAG "dfw-defaults"

/* Returns the word of KEPT_TAG for a tag's key or an address. It is a hash, since the item may be
 * long or have blanks. Later releases must compute the same one. */
const char *kept_word(struct arena *arena, const char *item);
/* Lists the learned addresses in KEPT_TAG, if the vport is a follower's. Returns 0, or fail() if
 * they do not fit. */
int spec_keep_learned(struct vport_spec *spec);

#endif
