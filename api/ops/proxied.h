/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_PROXIED_H
#define DFW_OPS_PROXIED_H

#include <stdbool.h>
#include <string.h>

/* Whether dfwd runs this operation for a local caller that cannot read the pins. Reading them takes
 * CAP_SYS_ADMIN, which a follower in a container does without. */
static inline bool operation_is_proxied(const char *name)
{
	return strcmp(name, "vport-list") == 0 || strcmp(name, "vport-read-back") == 0;
}

#endif
