/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_BACKUP_H
#define DFWCTL_BACKUP_H

#include "ctl/cli/command.h"

/* Checks that the backup has a CA that this host's cluster trusts. Unless `only_checks`, makes it
 * this host's standby copy. Prints any error. */
enum exit_status backup_take_standby(const struct invocation *call, const char *file,
				     bool only_checks);

#endif
