/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_LINK_H
#define SYNC_DAEMON_LINK_H

#include "api/control/sync_link.h"

struct syncd;

/* dfwsyncd's end of the link to dfwd: <sync_link.h> has the protocol. dfwd may be away at any time;
 * requests under way then end with -ECONNRESET. */

/* The result of a request. `status` is 0 or a negative errno. `packet` is dfwd's answer, or NULL if
 * the link broke. */
typedef void dfwd_answer(void *data, int status, const struct link_packet *packet);

/* An unsolicited message from dfwd, and its handler. */
struct dfwd_notice {
	const char *name; /* NULL: the end of the list */
	void (*run)(struct syncd *d, const struct link_packet *packet);
};

struct dfwd_link {
	int listener;
	const struct dfwd_notice *notices;
	void (*lost)(struct syncd *d);
	struct sync_link link;
	bool watches_capacity;
	uint64_t last_id;
	int64_t heard_ms;		   /* when dfwd's last packet came */
	int64_t pinged_ms;		   /* when a ping was sent after that; 0: none was */
	struct dfwd_request *first, *last; /* unanswered, in order */
};

/* Call it before privileges are dropped. `lost` is called when dfwd has gone. */
int dfwd_link_open(struct syncd *d, const struct dfwd_notice *notices,
		   void (*lost)(struct syncd *d));
void dfwd_link_close(struct syncd *d);
/* Ends the connection. dfwd makes a new one. */
void dfwd_link_break(struct syncd *d);
/* Once in each turn of the loop. */
void dfwd_link_turn(struct syncd *d);

bool dfwd_connected(const struct syncd *d);
/* Whether dfwd is connected, but has answered nothing for about five seconds. */
bool dfwd_is_silent(const struct syncd *d);

/* Sends `request`, {"request": NAME, ...}, and takes its reference. The caller keeps the
 * descriptors. Unless this returns an error, `answer` (may be NULL) is called once, later.
 * -ENOTCONN: dfwd is not connected. */
int dfwd_request(struct syncd *d, json_t *request, const int *fds, size_t nr_fds,
		 dfwd_answer *answer, void *data);
/* Like dfwd_request, with `text` attached as a memfd. */
int dfwd_request_text(struct syncd *d, json_t *request, const json_t *text, dfwd_answer *answer,
		      void *data);

#endif
