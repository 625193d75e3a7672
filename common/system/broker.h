/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BROKER_H
#define DFW_BROKER_H

/* Lets a process without privileges read a fixed set of root's files. A privileged child, the
 * broker, opens them and passes the descriptors. It never looks at their content.
 *
 * In a process that has started no broker, the functions use the process's own rights. With a
 * broker they are not thread-safe, and they end the process if the broker is gone. */

#include <sys/stat.h>

/* Starts the broker, which ends with its parent. `patterns` is a NULL-terminated list of the
 * glob(7) patterns that it serves. Their folders must not be writable by the parent's later user.
 * The child first calls `confine`, and ends if that fails. Returns 0 or fail(). */
int broker_start(const char *const *patterns, int (*confine)(void));

/* Opens a regular file for reading. `flags` are further flags of open(2), which a broker ignores.
 * Returns the descriptor or a negative errno, which is -EACCES if no pattern matches. */
int broker_open(const char *path, int flags);

/* Connects `fd` to the Unix socket at `path`, whose own mode must allow that. Returns 0 or a
 * negative errno. */
int broker_connect(int fd, const char *path);

typedef int (*broker_visitor)(const char *path, const struct stat *status, void *data);

/* Calls `each` for the files and folders that match one of the patterns, in sorted order. Returns
 * 0, a negative errno, or the first negative result of `each`. */
int broker_list(const char *pattern, broker_visitor each, void *data);

/* A broker can also be a service of its own, which connects its clients to the Unix sockets of
 * another user. Its clients never wait for it. */

/* Listens at `address`, and connects each client to the stream socket that it asks for, if that
 * matches `pattern` and is no symbolic link. Returns only by fail(). */
int broker_serve_connections(const char *address, const char *pattern);
/* Asks the broker at `address` for a connection to the socket at `path`. Returns a descriptor for
 * broker_take_connection(), which becomes readable with the reply, or a negative errno. */
int broker_ask_connection(const char *address, const char *path);
/* Returns the non-blocking connection, -EAGAIN before the reply, or another negative errno. */
int broker_take_connection(int request);

#endif
