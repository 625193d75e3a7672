/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_POLICY_MACHINE_TAGS_H
#define DFW_POLICY_MACHINE_TAGS_H

/* The tags that tie a VM to a machine outside. The value of each is the machine's name. */

#include "policy/policy.h"

/* The VM is that machine, so the rules that name the machine select it, too. */
#define MACHINE_TAG "dfw-machine"
/* The VM has that machine's MAC, but no wave has announced it. It is in quarantine. */
#define UNANNOUNCED_TAG "dfw-unannounced"

/* Returns the name of the machine outside that the vport's VM is or was, or NULL. */
static inline const char *vport_machine_name(const struct policy_vport *vport)
{
	return tags_get(vport->tags, vport->nr_tags, MACHINE_TAG);
}

#endif
