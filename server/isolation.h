/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SERVER_ISOLATION_H
#define DFW_SERVER_ISOLATION_H

/* Keeps the keys of the certificate authorities from dfw-api, although parts of it run as root. No
 * process that reads a client's bytes can open them. The functions return 0 or fail(). */

/* Moves the server's main process into a mount namespace of its own. */
int enter_own_mounts(void);
/* Hides the folders of keys and the sockets of other services, and drops needless capabilities.
 * Call it after enter_own_mounts(), once the server has read its own TLS key. */
int isolate_server(const char *instance);

/* Hides the folders of keys again if they have been replaced, as by `dfwctl restore`. This also
 * protects the connections that are open. */
int hide_key_folders(const char *instance);

/* For the process of a connection: forbids it to change the mounts that hide the keys, and to open
 * files that dfw-api does not need. `console` is a descriptor of the web console's folder, or
 * -1. */
int isolate_connection(const char *instance, int console);

/* Whether the kernel supports Landlock, without which isolate_connection() cannot restrict file
 * access. */
bool kernel_has_landlock(void);

#endif
