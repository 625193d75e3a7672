/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_HOST_SPEC_H
#define DFW_LOADER_HOST_SPEC_H

#include <stdint.h>

/* Completes the settings of a vport that filters the host's own traffic; see own_host.h. */

struct vport_editor;
struct vport_spec;

/* Checks any spec that is to be added, or to replace `old`. Completes that of a host: its
 * addresses, its tag and its deadline. Returns 0 or fail(). */
int host_spec_prepare(const struct vport_editor *editor, const struct vport_spec *old,
		      struct vport_spec *spec);
/* Gives the spec the present MAC and addresses of its device, and its tag. An address that the
 * device has lost stays for a minute, unless another vport takes it. Returns 0 or fail(). */
int follow_host(const struct vport_editor *editor, struct vport_spec *spec);
/* Returns the value that the tag POLICY_HOST must have now. */
const char *host_tag_now(const struct vport_editor *editor);
/* Returns the clock of confirm_until_s. */
uint32_t confirm_clock_s(void);

#endif
