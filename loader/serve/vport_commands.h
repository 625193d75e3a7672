/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWD_VPORT_COMMANDS_H
#define DFWD_VPORT_COMMANDS_H

struct dfwd;
struct vport_target;

/* Checks the condition of a write (If-Match, RFC 9110 13.1.1), if any. Returns 0 or fail(). */
int vport_check_etag(const struct dfwd *d, const struct vport_target *target);

#endif
