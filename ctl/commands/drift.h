/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_DRIFT_H
#define DFWCTL_DRIFT_H

#include "ctl/cli/command.h"

/* Has each host compare its kernel with its policy. Returns EXIT_FAILED on a difference. */
enum exit_status print_drift(const struct invocation *call);

#endif
