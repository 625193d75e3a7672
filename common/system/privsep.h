/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_PRIVSEP_H
#define DFW_PRIVSEP_H

#include "common/base/util.h"

/* Privilege separation. The worker has the network and no privileges. The monitor has privileges,
 * and reads only the worker's messages. A message is a number and a text. */

/* Splits the process in two. The worker runs as the user `name`, or else as nobody. It
 * loses its groups and capabilities for good, and ends when the monitor ends. *fd leads to the
 * other process. Both inherit the open descriptors. *worker is set as by fork(2).
 * Returns 0, or fail(). */
int privsep_fork(const char *name, pid_t *worker, int *fd);

/* Sends a message of less than 4 GiB. Returns 0 or the socket's negative errno. */
int privsep_send(int fd, int number, const char *text, size_t bytes);
/* Waits for a message. *text is malloc'd and NUL-terminated. Returns 0, or -EPIPE if the other
 * process is gone. A text beyond `longest` bytes ends the link, with -EMSGSIZE. */
int privsep_receive(int fd, size_t longest, int *number, char **text, size_t *bytes);

#endif
