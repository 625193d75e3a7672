/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_CLUSTER_RECOVER_H
#define DFWCTL_CLUSTER_RECOVER_H

#include "ctl/cli/command.h"

/* For `doctor`: prints where `cluster recover` would work after the loss of each site, and what
 * would be lost. Prints nothing unless this host has a site, and there is another. */
void cluster_recover_foresee(const struct invocation *call);

#endif
