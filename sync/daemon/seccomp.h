/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_SECCOMP_H
#define SYNC_DAEMON_SECCOMP_H

/* Restricts all threads to the system calls for sockets, the daemon's files and map descriptors.
 * Other calls fail with EPERM. The process cannot run a program, create or inspect a process, or
 * gain a privilege. Returns 0 or a negative errno. */
int seccomp_install(void);

#endif
