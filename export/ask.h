/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_EXPORT_ASK_H
#define DFW_EXPORT_ASK_H

#include "common/base/util.h"

/*
 * The protocol between the two processes of an exporter. The worker has the network and no
 * privileges; the monitor has privileges and no network. The worker sends a request, a line of
 * text, and gets a text back. The monitor answers only the requests in its table. So a
 * compromised worker can read the firewall, but not change it.
 */

#define ASK_REQUEST_LEN	 512	    /* the longest request, with its NUL */
#define ASK_ANSWER_BYTES (64 << 20) /* the largest answer */

struct monitor_request {
	const char *name; /* the first word of the line */
	/* `rest` is the text after the name, or "". *text is malloc'd. Returns 0 or a negative
	 * errno. */
	int (*answer)(const char *instance, const char *rest, char **text, size_t *bytes);
};

/* For the monitor: answers until the worker is gone, then returns 0. A request without a name ends
 * the table.
 * While `is_stuck` holds, the watchdog of systemd is not fed. */
int export_ask_serve(int fd, const char *instance, const struct monitor_request *requests,
		     bool (*is_stuck)(void));

/* For the worker: asks one request at a time. *text is malloc'd and NUL-terminated. Returns 0,
 * the answer's negative errno, or -EPIPE if the monitor is gone. */
int export_ask(int fd, const char *request, char **text, size_t *bytes);

#endif
