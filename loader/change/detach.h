/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_DETACH_H
#define DFW_LOADER_DETACH_H

#include "uplinks.h"

/* Ends enforcement and removes every trace of the instance in the kernel, and its run directory. */
int instance_detach(struct instance *instance, const struct vports *vports, struct uplinks *uplinks,
		    const struct policy *policy);

#endif
