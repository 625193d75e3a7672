/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_HOST_SPEC_H
#define DFW_LOADER_HOST_SPEC_H

#include <stdint.h>

/* Completes the settings of a vport that filters the host's own traffic; see own_host.h. */

struct arena;
struct vport_editor;
struct vport_spec;
struct vports;

/* Checks the settings of any vport that is to be added, or to replace `old`, and sets its deadline
 * for a confirmation. A host's vport also gets its addresses and its tag. Returns 0 or fail(). */
int host_spec_prepare(const struct vport_editor *editor, const struct vport_spec *old,
		      struct vport_spec *spec);
/* Returns why a host's vport protects nothing on its device now. Otherwise, and for any other
 * vport, returns nullptr. */
const char *host_spec_fault(const struct vports *vports, struct arena *arena,
			    const struct vport_spec *spec);
/* Gives the spec the present MAC and addresses of its device, and its tag. An address that the
 * device has lost stays for a minute, unless another vport takes it. Returns 0 or fail(). */
int follow_host(const struct vport_editor *editor, struct vport_spec *spec);
/* Returns the value for the tag POLICY_HOST, which says whether this host is in a cluster. */
const char *host_tag_now(const struct vport_editor *editor);
/* Returns CLOCK_MONOTONIC in seconds, the clock for a vport's confirmation deadline. */
uint32_t confirm_clock_s(void);

#endif
