/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_CLIENT_REQUEST_H
#define DFW_CLIENT_REQUEST_H

#include <jansson.h>
#include <sys/types.h>

/* Sends requests to the control sockets of dfwd and dfwsyncd. */

#define CLIENT_CONNECT_MS 2000
#define CLIENT_REPLY_MS	  30000 /* the timeout; time in which dfwd is busy does not count */

struct acting_user;

enum daemon_id {
	DFWD,
	DFWSYNCD,
};

/* The parts of the run directory that a follower (dfw-follow) needs. dfwd's socket for followers
 * has a folder of its own, so that a container can mount it read-only. */
#define FOLLOWER_RUN_FOLDER    "follow"
#define FOLLOWER_SOCKET_FOLDER "follow-socket"
#define FOLLOWER_SOCKET	       FOLLOWER_SOCKET_FOLDER "/dfwd.sock"

/* While this is set, requests to dfwd go to its socket for followers. */
extern bool calls_as_follower;

/* Writes "/run/dfw/INSTANCE/FILE" to `path`, which has PATH_MAX bytes, and returns it. */
const char *run_path(const char *instance, const char *file, char *path);

/* "dfwd" or "dfwsyncd". */
const char *daemon_name(enum daemon_id daemon);

/* Returns 1 if the instance's daemon runs, 0 if not, or -EPERM. Never blocks. */
int daemon_running(const char *instance, enum daemon_id daemon);
/* Returns the pid that the daemon has or last had, or 0. */
pid_t daemon_pid(const char *instance, enum daemon_id daemon);
/* Returns the CPU time of a process in microseconds, or 0 if it is unknown. */
int64_t process_cpu_us(pid_t pid);

/* Sends a request and waits for the whole *reply. Takes the reference of `arguments` (may be NULL).
 * Errors: -ECONNREFUSED: the daemon is not running; -ENOTCONN: connecting timed out; -ETIMEDOUT: no
 * answer in time; -ECONNRESET: the daemon exited; -EPERM; -EBADMSG: the reply is malformed;
 * -EMSGSIZE: the request is too long. */
int daemon_request(const char *instance, enum daemon_id daemon, const char *command,
		   json_t *arguments, json_t **reply);
/* Likewise for a user of the API, who gets only a share of dfwd's queues. */
int daemon_request_as(const struct acting_user *user, const char *instance, enum daemon_id daemon,
		      const char *command, json_t *arguments, json_t **reply);
/* If not 0, a shorter timeout for daemon_request(), which also runs while the daemon is busy. */
extern long daemon_hurry_ms;

/* A connected nanomsg socket of that protocol to a socket file of the daemon, or a negative errno
 * as above. Receiving times out after a fraction of a second. */
int daemon_socket(const char *instance, enum daemon_id daemon, int protocol, const char *file);

/* Sleeps for `ms` milliseconds. */
void sleep_ms(long ms);

#endif
