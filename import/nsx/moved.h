/* SPDX-License-Identifier: GPL-2.0 */
#ifndef IMPORT_NSX_MOVED_H
#define IMPORT_NSX_MOVED_H

/* A VM that leaves vSphere leaves NSX's groups, so the VMs that remain would drop it. Its addresses
 * therefore go into further criteria of each group, which an import ignores. */

#include "import/firewall.h"
#include "policy/policy.h"

struct nsx_moved {
	json_t *bodies;		    /* one or more PATCHes of the root; in the firewall's arena */
	struct string_map left_out; /* by a group's path: why NSX would refuse it */
	size_t nr_groups;	    /* those that it writes */
	struct string_list other_roots; /* they have groups to write, too */
};

/* Removes these criteria from the groups that read_nsx_json() has collected. */
void nsx_forget_moved(struct firewall *firewall);
/* Gives the groups below `root`, such as "/infra", the addresses of those VMs that they select.
 * Returns 0 or fail(). */
int nsx_write_moved(struct firewall *firewall, const char *root, const struct policy_vport *vms,
		    size_t nr_vms, struct nsx_moved *result);

#endif
