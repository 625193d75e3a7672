/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_POLICY_FOLLOWED_H
#define DFW_POLICY_FOLLOWED_H

#include <string.h>

#include "policy/policy.h"

/* A follower keeps its tiers in two virtual files of the policy: FOLLOWED_FOLDER "NAME", and the
 * same name with the suffix FOLLOWED_LAST. */
#define FOLLOWED_FOLDER "/dfw-follow/"
#define FOLLOWED_LAST	".last"
/* With the follower's name, the tier that drops all traffic in place of a part that does not
 * build. */
#define FOLLOWED_CLOSED "dfw-closed-"

/* The only tier of a follower whose rules can name trusted resolvers. */
#define FOLLOWED_RESOLVERS "k8s-resolvers"

#define KUBE_FOLLOWER "kubernetes"
#define PVE_FOLLOWER  "proxmox"

#define FOLLOWED_NO_EDIT   "dfw-follow writes %s: change it on its platform"
#define FOLLOWED_IP_ADVICE "if this guest is a clone, give it its own address on its platform"

#define FOLLOW_TAG    "dfw-follow" /* marks a follower's vports; its value is the follower's name */
#define FOLLOW_ID_TAG "dfw-id"
/* A vport with this tag is attached to its named device only if the device's ifindex equals the
 * tag's value, and not to a later device that reuses the name. */
#define FOLLOW_IFINDEX_TAG "dfw-ifindex"
/* The name of a VM that gets other ids at each start. Its quarantine goes by that name. */
#define FOLLOW_VM_TAG "dfw-vm"
/* The addresses that the platform would give to the guest if it asked, joined by '+'. The vport
 * learns them once the guest uses them, whatever its profile. Until then they belong to nobody. */
#define FOLLOW_OFFER_TAG "dfw-offer"
/* The platform's own cluster, if its guests' ids are unique only there. */
#define FOLLOW_CLUSTER_TAG "dfw-cluster"
/* While the platform migrates the guest: "out" at its source, and "in" at a target that has not
 * known it before. */
#define FOLLOW_MIGRATION_TAG "dfw-migration"
/* Some of the guest's labels are no tags, since no rule tests them. */
#define FOLLOW_LABELS_TAG "dfw-labels"
/* A user of the platform whom the operator does not trust may edit the guest. */
#define FOLLOW_OWNED_TAG "dfw-owned"
/* Vports of one host with the same value of this tag are siblings. */
#define SIBLINGS_TAG "dfw-siblings"

/* The prefixes of a container's tags. The first is for labels, which the container's owner or its
 * image sets. The second is for facts that the container engine reports. */
#define LABEL_TAG     "label:"
#define CONTAINER_TAG "container:"
#define PROJECT_TAG   "project:" /* for the settings of a project of Incus */

/* These groups list tags of Proxmox VE for `policy lint`. A guest's owner cannot set the registered
 * tags. If the second group exists, the owner can set only the tags in it. */
#define PVE_REGISTERED_TAGS "pve-registered-tags"
/* The first one of a follower that writes no rules, beside which the operator may define it. */
#define PVE_DATACENTER_TAGS "pve-datacenter-tags"
#define PVE_FREE_TAGS	    "pve-free-tags"

/* This value of the tag POLICY_QUARANTINE says that a follower has begun the quarantine, and will
 * end it. An operator's `quarantine` replaces it. */
#define FOLLOW_FAULT "fault"

/* Returns the length of the start of a FOLLOW_ID_TAG that identifies the guest. */
static inline size_t followed_guest_length(const char *id)
{
	return strcspn(id, "/.");
}

/* Whether the tag's key is that of a label, which a follower withholds unless it is needed. */
static inline bool tag_is_label(const char *key)
{
	return strncmp(key, LABEL_TAG, strlen(LABEL_TAG)) == 0 ||
	       strncmp(key, PROJECT_TAG, strlen(PROJECT_TAG)) == 0;
}

/* Whether a follower writes the file of this name, which may be NULL. */
static inline bool file_is_followed(const char *name)
{
	return name && strncmp(name, FOLLOWED_FOLDER, strlen(FOLLOWED_FOLDER)) == 0;
}

#endif
