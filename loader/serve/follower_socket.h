/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWD_FOLLOWER_SOCKET_H
#define DFWD_FOLLOWER_SOCKET_H

#include "ops/rpc/server.h"

/* Decides whether a request on the followers' socket may run. This is the `admit` callback of
 * struct rpc_service. */
int admit_follower(const struct control_call *call);

/* Creates the followers' folders in `run_dir`, and listens at their socket. Returns 0 or fail(). */
int follower_socket_open(struct rpc_socket *socket, const char *run_dir);
/* Removes these folders with their files. Returns 0 or a negative errno. */
int follower_folders_remove(const char *run_dir);

#endif
