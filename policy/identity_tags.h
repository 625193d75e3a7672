/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_POLICY_IDENTITY_TAGS_H
#define DFW_POLICY_IDENTITY_TAGS_H

/* The tags that say who a VM is, or may be. libdfw/model/vports/identity.h weighs the evidence. */

#include "policy/policy.h"

/* The guest's SMBIOS UUID, in lower case, if its platform's id is something else. */
#define UUID_TAG "dfw-uuid"
/* A hash of the untrusted users of the platform who may edit the guest. */
#define OWNERS_TAG "dfw-owners"
/* The name of the VM that this one may be, or is a copy of. Rules that name it select both. */
#define ORIGINAL_TAG "dfw-original"
/* The vport is a copy's, and is kept apart from production, in the address space below. */
#define REHEARSAL_TAG		 "dfw-rehearsal"
#define POLICY_REHEARSAL_NETWORK "dfw-rehearsal"

/*
 * The vport has the tags of a VM that it may be, but only for their denials. Its addresses are
 * ambiguous, and no rule that allows it by a selector applies to it. With the value DOUBT_CLOSED it
 * has the rules of a quarantine.
 */
#define DOUBT_TAG    "dfw-doubt"
#define DOUBT_OPEN   "yes"
#define DOUBT_CLOSED "closed"

static inline const char *vport_doubt(const struct policy_vport *vport)
{
	return tags_get(vport->tags, vport->nr_tags, DOUBT_TAG);
}

static inline const char *vport_original_name(const struct policy_vport *vport)
{
	return tags_get(vport->tags, vport->nr_tags, ORIGINAL_TAG);
}

#endif
